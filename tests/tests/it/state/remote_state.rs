//! Remote state backend: keyed state is in the stores and tasks cache few rows. The output is the
//! same as with any other backend.

use std::collections::BTreeMap;

use stormglass_engine::task::bugs::OUTDATED_ROWS_READ;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_clones_share_its_future, assert_passes, scenario, setup};
use stormglass_verdict::finding::Invariant;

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
        assert_passes(&outcome);
        for (name, hits) in &outcome.probes {
            *reached.entry(*name).or_insert(0) += hits;
        }
    }
    for probe in ["rows-awaited", "increment-taken", "files-merged"] {
        assert!(reached[probe] > 0, "{probe}: {reached:?}");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_fork_keeps_pending_state_requests() {
    assert_clones_share_its_future(&setup(&scenario("reference", SETTINGS), 3));
}

#[test]
fn stateful_bolts_read_their_committed_rows_from_the_stores() {
    let settings = [
        "recovery=stateful-bolts",
        "guarantee=at-least-once",
        "checkpoint.interval=200ms",
        "state={ backend = 'remote', cache = 3 }",
        "input={ rate = '150/s', words = { count = 900, vocabulary = 100 } }",
        "fault=[{ at = '30%', crash = { who = 'worker-of:count' } }]",
    ];
    let setup = setup(&scenario("word-count", &settings), 1);
    let outcome = setup.clone().run();
    assert_passes(&outcome);
    for name in ["rows-awaited", "increment-taken", "files-merged"] {
        assert!(outcome.probes.iter().any(|(probe, hits)| *probe == name && *hits > 0), "{name}");
    }
    let outdated = Setup { bugs: vec![OUTDATED_ROWS_READ], ..setup }.run();
    assert_eq!(outdated.violations()[0].invariant(), Invariant::RestoreLatest);
}
