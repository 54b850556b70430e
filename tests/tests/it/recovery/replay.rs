//! Recovery by replay: the rebuilt state reflects the input within `replay.window`, and no record
//! in flight is lost.

use stormglass_api::component::Record;
use stormglass_api::log::InputLog;
use stormglass_engine::recovery::acking::bugs::WINDOW_NOT_REPLAYED;
use stormglass_scenarios::catalog;
use stormglass_sim::time::{Instant, Span};
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::Invariant;

fn settings(window: &str) -> [String; 5] {
    [
        "recovery=replay",
        "guarantee=at-least-once",
        "acking.message-timeout=6s",
        "input.words.count=8000",
        &format!("replay.window={window}"),
    ]
    .map(str::to_string)
}

fn seeds_losing_state(window: &str) -> u32 {
    let settings = settings(window);
    let scenario = scenario("word-count", &settings.each_ref().map(String::as_str));
    let mut lost = 0;
    for seed in 0..4 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        assert!(!outcome.restarts.is_empty() && outcome.published["publish"] >= 8_000);
        lost += u32::from(outcome.duplicates.lost > 0);
    }
    lost
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_window_as_long_as_the_input_gives_all_state_back() {
    assert_eq!(seeds_losing_state("1h"), 0);
    assert_eq!(seeds_losing_state("2s"), 4, "what came before the window is gone");
}

#[test]
fn a_window_ends_with_the_last_committed_record() {
    let record = |second| Record::new(Instant::ZERO + Span::secs(second), "");
    let log = InputLog::new(vec![[1, 2, 2, 5].map(record).to_vec()]);
    let before = |next, window| log.partitions[0].window_start(next, Span::secs(window));
    assert_eq!(
        [before(0, 9), before(4, 9), before(4, 3), before(4, 4), before(3, 1)],
        [0, 0, 3, 1, 1]
    );
}

#[test]
fn sources_that_begin_too_late_are_noticed() {
    let settings = settings("2s");
    let scenario = scenario("word-count", &settings.each_ref().map(String::as_str));
    let mut setup = setup(&scenario, 0);
    setup.bugs = vec![WINDOW_NOT_REPLAYED];
    let outcome = setup.run();
    assert_eq!(outcome.violations()[0].invariant(), Invariant::RestoreLatest);
}

#[test]
fn incompatible_replay_settings_are_rejected() {
    let error_text = |settings: &[&str]| {
        catalog::load("word-count", settings).expect_err("it makes no sense").to_string()
    };
    let text = error_text(&["recovery=replay"]);
    assert!(text.contains("processes some records twice after a failure"), "{text}");
    assert!(text.contains("set guarantee = \"at-least-once\""), "{text}");
    let text = error_text(&["replay.window=5s"]);
    assert!(text.contains("set recovery = \"replay\""), "{text}");
    let text = error_text(&["recovery=replay", "guarantee=at-least-once", "input.retention=5s"]);
    assert!(text.contains("write less than `input.retention`"), "{text}");
}
