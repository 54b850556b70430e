//! Storm's commit protocol for stateful bolts is at-least-once: crashes cause duplicates but no
//! loss, and a fault-free run has neither.

use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, scenario, setup};

#[test]
#[ignore = "slow: a few seconds"]
fn medium_crashes_show_duplicates_and_no_loss() {
    let scenario = scenario("stateful-bolts", &["input.words.count=6000"]);
    let mut with_duplicates = 0;
    for seed in 0..8 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() > 1, "{:#?}", outcome.faults);
        assert!(outcome.checkpoints.completed > 3, "{:#?}", outcome.checkpoints);
        assert!(outcome.published["publish"] >= outcome.input.records);
        with_duplicates += u32::from(outcome.duplicates.updates > 0);
    }
    assert!(with_duplicates >= 2, "{with_duplicates} of 8 seeds count something twice");
}

#[test]
fn a_fault_free_run_counts_everything_once() {
    for max_pending in ["10000", "150"] {
        let settings = ["input.words.count=3000", &format!("acking.max-pending={max_pending}")]
            .map(str::to_string);
        let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
        let faulty = scenario("stateful-bolts", &settings);
        let fault_free = Scenario { faults: vec![], ..(*faulty).clone() };
        let outcome = setup(&fault_free.into(), 3).run();
        assert_passes(&outcome);
        assert_eq!(outcome.duplicates, Default::default());
        assert_eq!((outcome.flow.replayed, outcome.published["publish"]), (0, 3_000));
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn wide_trees_and_trees_that_end_are_followed_too() {
    let settings = [
        "recovery=stateful-bolts",
        "guarantee=at-least-once",
        "checkpoint.interval=1s",
        "acking.message-timeout=6s",
        "input.csv.limit=4000",
    ];
    let faulty = scenario("flight-delays", &settings);
    for seed in 0..4 {
        assert_passes(&setup(&faulty, seed).run());
    }
    let fault_free = Scenario { faults: vec![], ..(*faulty).clone() };
    let outcome = setup(&fault_free.into(), 3).run();
    assert_passes(&outcome);
    assert_eq!(outcome.duplicates, Default::default());
    assert_eq!(outcome.published["publish"], 8_000);
}

/// With acking alone no tuple is lost, but a crashed worker loses its own state.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_plain_bolts_lose_the_state_of_their_worker() {
    let settings = [
        "recovery=acking",
        "guarantee=at-least-once",
        "acking.message-timeout=6s",
        "input.words.count=8000",
    ];
    let scenario = scenario("word-count", &settings);
    let (mut lost, mut twice) = (0, 0);
    for seed in 0..8 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        assert!(outcome.published["publish"] >= 8_000);
        assert!(outcome.duplicates.lost < 8_000, "{:?}", outcome.duplicates);
        lost += u32::from(outcome.duplicates.lost > 0);
        twice += u32::from(outcome.duplicates.outputs > 0);
    }
    assert!(lost >= 4 && twice >= 4, "of 8 seeds {lost} lose state, {twice} repeat outputs");
}

/// Offsets are committed before processing, so a crash loses the records in flight and nothing is
/// repeated.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_at_most_once_loses_and_never_repeats() {
    let settings = ["recovery=acking", "guarantee=at-most-once", "input.words.count=8000"];
    let scenario = scenario("word-count", &settings);
    let mut lossy = 0;
    for seed in 0..8 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        let duplicates = outcome.duplicates;
        assert_eq!((duplicates.updates, duplicates.outputs), (0, 0));
        assert!(outcome.published["publish"] <= 8_000);
        lossy += u32::from(outcome.published["publish"] < 8_000);
    }
    assert!(lossy >= 4, "{lossy} of 8 seeds lose a record");
    let fault_free = Scenario { faults: vec![], ..(*scenario).clone() };
    let outcome = setup(&fault_free.into(), 3).run();
    assert_eq!((outcome.duplicates.lost, outcome.published["publish"]), (0, 8_000));
}
