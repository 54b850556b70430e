//! At-least-once checkpoints, which block no channel. Runs report the duplicates that this weaker
//! guarantee allows.

use stormglass_engine::task::bugs::RESTORE_ONE_TOO_FAR;
use stormglass_scenarios::catalog;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::Invariant;

/// Settings under which barriers arrive far apart, so that tuples pass between them.
const SETTINGS: [&str; 7] = [
    "guarantee=at-least-once",
    "checkpoint.mode=at-least-once",
    "checkpoint.interval=500ms",
    "input.words.count=8000",
    "network.latency=200us..50ms",
    "flow.flush=5ms",
    "flow.poll=5ms",
];

#[test]
fn crashes_show_duplicates_and_never_a_loss() {
    let scenario = scenario("word-count", &SETTINGS);
    let mut with_duplicates = 0;
    for seed in 0..8 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() > 0 && !outcome.restarts.is_empty());
        with_duplicates +=
            u32::from(outcome.duplicates.updates > 0 && outcome.duplicates.outputs > 0);
    }
    assert!(with_duplicates >= 2, "{with_duplicates} of 8 seeds showed what the mode cannot keep");
}

#[test]
fn without_barriers_between_them_tuples_count_once() {
    let exactly_once = SETTINGS.iter().filter(|setting| !setting.starts_with("checkpoint.mode"));
    let scenario = scenario("word-count", &exactly_once.copied().collect::<Vec<_>>());
    let outcome = setup(&scenario, 0).run();
    assert_passes(&outcome);
    assert_eq!(outcome.duplicates, Default::default(), "the claim is less than what is kept");
}

#[test]
fn a_loss_is_noticed_though_nobody_expects_values() {
    let scenario = scenario("word-count", &SETTINGS);
    let lost = (0..3).any(|seed| {
        let mut setup = setup(&scenario, seed);
        setup.bugs = vec![RESTORE_ONE_TOO_FAR];
        setup.run().violations().iter().any(|violation| violation.invariant() == Invariant::NoLoss)
    });
    assert!(lost, "a record that a source left out after a restore");
}

#[test]
fn the_mode_does_not_go_with_the_claim_of_exactly_once() {
    let error_text = |settings: &[&str]| {
        catalog::load("word-count", settings).expect_err("it makes no sense").to_string()
    };
    let text = error_text(&["checkpoint.mode=at-least-once"]);
    assert!(text.contains("set guarantee = \"at-least-once\""), "{text}");
    let text = error_text(&[
        "guarantee=at-least-once",
        "checkpoint.mode=at-least-once",
        "checkpoint.alignment=unaligned",
    ]);
    assert!(text.contains("set checkpoint.mode = \"exactly-once\""), "{text}");
    let text = error_text(&["checkpoint.aligned-timeout=1s"]);
    assert!(text.contains("set checkpoint.alignment = \"unaligned\""), "{text}");
}
