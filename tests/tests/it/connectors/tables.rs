//! Sinks write to a distributed table, and bolts read and update its rows.

use stormglass_tests::runs::{assert_passes, scenario, setup};

/// Whichever node is down or isolated, each lookup sees all acknowledged writes, and the replicas
/// converge soon.
#[test]
#[ignore = "slow: many or long runs"]
fn a_quorum_sees_what_a_quorum_wrote() {
    let outcome = setup(&scenario("table", &["input.words.count=2000"]), 1).run();
    assert_passes(&outcome);
    assert!(outcome.effective_faults() >= 3);
    for sink in ["publish", "seen", "tallied"] {
        assert!(outcome.published[sink] >= 2_000, "{sink}");
    }
}

/// With write numbers as timestamps an older generation never wins, so the rows match the oracle's.
#[test]
fn writes_that_are_repeated_after_a_restart_leave_the_same_rows() {
    let settings = [
        "recovery=checkpoints",
        "guarantee=exactly-once",
        "topology.settings.look-ups=false",
        "topology.settings.updates=false",
        "services.table.timestamps=number",
        "acking.message-timeout=30s",
        "acking.max-pending=10000",
        "input.words.count=2000",
    ];
    assert_passes(&setup(&scenario("table", &settings), 2).run());
}

/// The network duplicates requests, and the duplicate arrives after the worker's timeout.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_copy_that_comes_late_adds_nothing_to_a_counter() {
    let settings = [
        "input.words.count=2000",
        "fault=[{ at = '20%', duplicate-packets = { who = 'worker-1', ways = 'out', \
         share = '50%', late = '2s', for = '4s' } }]",
    ];
    let outcome = setup(&scenario("table", &settings), 1).run();
    assert_passes(&outcome);
    assert_eq!(outcome.effective_faults(), 1);
}

/// A bolt keeps prices in its state on its machine's disk, and that disk is lost.
#[test]
fn a_local_table_is_rebuilt_when_its_disk_is_lost() {
    let settings = [
        "state.backend=embedded",
        "input.words.count=4000",
        "fault=[{ at = '50%', wipe-and-rejoin = { who = 'worker-of:costs', down = '1s' } }]",
    ];
    let outcome = setup(&scenario("ad-clicks", &settings), 1).run();
    assert_passes(&outcome);
    assert_eq!(outcome.effective_faults(), 1);
}
