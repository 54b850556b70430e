//! Remote state backend: keyed state is in the stores and tasks cache few rows. The output is the
//! same as with any other backend.

use std::collections::BTreeMap;

use stormglass_tests::runs::{assert_clones_share_its_future, assert_holds, scenario, setup};

const SETTINGS: &[&str] = &[
    "input.words.count=6000",
    "checkpoint.interval=300ms",
    "state.backend=remote",
    "state.cache=20",
];

#[test]
fn rows_are_asked_for_and_files_merged() {
    let scenario = scenario("reference", SETTINGS);
    let mut reached = BTreeMap::new();
    for seed in 0..4 {
        let outcome = setup(&scenario, seed).run();
        assert_holds(&outcome);
        for (name, hits) in &outcome.probes {
            *reached.entry(*name).or_insert(0) += hits;
        }
    }
    for probe in ["rows-awaited", "increment-taken", "files-merged"] {
        assert!(reached[probe] > 0, "{probe}: {reached:?}");
    }
}

#[test]
fn a_fork_keeps_pending_state_requests() {
    assert_clones_share_its_future(&setup(&scenario("reference", SETTINGS), 3));
}
