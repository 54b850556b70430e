//! Control plane scenarios: leaders change and nodes restart, join and leave, without loss or
//! duplication. Campaigns run these scenarios over hundreds of seeds.

use std::collections::BTreeMap;

use stormglass_cluster::observation::Observation;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// Number of seeds, limited by the running time of the test.
const SEEDS: u64 = 30;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_metadata_stays_consistent_across_leader_changes() {
    let storm = scenario("coordinator-storm", &[]);
    let (mut changes, mut effective) = (Vec::new(), BTreeMap::<String, u64>::new());
    for seed in 0..SEEDS {
        let outcome = setup(&storm, seed).run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() > 0, "seed {seed} was never disturbed");
        assert!(outcome.leaders.answered > 0, "seed {seed} asked for nothing");
        changes.push(outcome.leaders.changes);
        for fault in &outcome.faults {
            *effective.entry(fault.planned.kind()).or_default() += u64::from(fault.took_effect);
        }
    }
    changes.sort_unstable();
    assert!(changes[changes.len() / 2] >= 3, "leaders hardly changed: {changes:?}");
    for (kind, seeds) in effective {
        assert!(seeds >= SEEDS / 10, "`{kind}` took effect {seeds} times only");
    }
}

#[test]
fn every_point_of_raft_is_survived() {
    let consensus = scenario("consensus", &[]);
    (0..SEEDS).for_each(|seed| assert_passes(&setup(&consensus, seed).run()));
}

#[test]
fn every_node_is_restarted_once() {
    let rolling = scenario("rolling-restart", &[]);
    let outcome = setup(&rolling, 1).run();
    assert_passes(&outcome);
    let targets: Vec<&str> = outcome.faults.iter().map(|fault| fault.target.0.as_str()).collect();
    let nodes = [
        "coordinator-1",
        "coordinator-2",
        "coordinator-3",
        "broker",
        "store",
        "sink-system",
        "supervisor-1",
        "supervisor-2",
        "supervisor-3",
        "supervisor-4",
    ];
    assert_eq!((targets, outcome.effective_faults()), (nodes.to_vec(), nodes.len()));
}

#[test]
fn workers_double_and_halve() {
    let elastic = scenario("elastic", &[]);
    for seed in 0..3 {
        let outcome = setup(&elastic, seed).recording(|record| record.control_events = true).run();
        assert_passes(&outcome);
        let granted =
            outcome.control_events.iter().filter_map(|(_, observation)| match observation {
                Observation::Granted { workers, .. } => Some(*workers),
                _ => None,
            });
        // Crashes and departures repeat a grant of the same size, and supervisors may join one by
        // one.
        let mut workers: Vec<u16> = granted.filter(|workers| [2, 4, 8].contains(workers)).collect();
        workers.dedup();
        assert_eq!(workers, [4, 8, 4, 2, 4], "seed {seed}");
    }
}
