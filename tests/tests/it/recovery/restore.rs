//! Tests that, under each recovery mechanism, state takes memory and its restore takes the manually
//! computed time.

use std::sync::Arc;

use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup};

const NEW_POD: &str = include_str!("../../../cases/restore/new-pod.toml");
const SCALE_OUT: &str = include_str!("../../../cases/restore/scale-out.toml");

/// Two tasks with 4 MB each, of which one is lost.
const CRASH: &str = "name = 'crash'
    guarantee = 'at-least-once'
    input = { rate = '4/s', partitions = 1, for = '10s' }
    cluster = { workers = 2, cores = 4, restore-bandwidth = '1MB/s' }
    fault = [{ at = '50%', crash.who = 'worker-of:total' }]
    [topology]
    name = 'crash'
    vertices.read = {}
    vertices.total = { tasks = 2, inputs.read = 'hash', state = '8MB' }";
const UNKEYED: &str = "topology.vertices.total.inputs.read=rebalance";

fn run(text: &str, settings: &[&str]) -> RunOutcome {
    let scenario = Scenario::parse_with(text, "restore.toml", settings).unwrap();
    let outcome = setup(&Arc::new(scenario), 0).run();
    assert_passes(&outcome);
    outcome
}

fn assert_takes(time: Span, seconds: f64, settings: &[&str]) {
    assert!((time.as_secs_f64() / seconds - 1.0).abs() < 0.1, "{time} with {settings:?}");
}

#[test]
fn each_mechanism_loads_at_the_restore_bandwidth_and_more_tasks_share_the_work() {
    for mechanism in ["checkpoints", "micro-batches", "stateful-bolts", "changelog"] {
        let recovery = format!("recovery={mechanism}");
        for (shape, seconds) in [(UNKEYED, 4.0), ("topology.parallelism.total=4", 2.0)] {
            let settings = [recovery.as_str(), shape];
            assert_takes(run(CRASH, &settings).restarts[0].restore, seconds, &settings);
        }
    }
}

#[test]
fn inline_snapshots_and_the_disk_of_a_broker_take_time() {
    let slow_disk =
        ["recovery=changelog", "cluster.restore-bandwidth=1GB/s", "disk.bandwidth=1MB/s"];
    for settings in [&["state.backend=memory"][..], &slow_disk[..]] {
        assert_takes(run(CRASH, settings).restarts[0].restore, 4.0, settings);
    }
}

#[test]
fn state_takes_memory_under_each_mechanism() {
    for mechanism in RecoveryMechanism::ALL {
        let recovery = format!("recovery={}", mechanism.name());
        let bytes = run(CRASH, &[&recovery, "fault=[]"]).resources.peak_memory_bytes;
        // At most three copies: the state, its snapshot, and the buffers of the store.
        assert!((7_900_000..24_100_000).contains(&bytes), "{bytes} with {recovery}");
    }
}

#[test]
#[ignore = "slow: 84 minutes of virtual time"]
fn a_changelog_of_200_gb_takes_its_time_unless_the_disk_is_kept() {
    assert_takes(run(NEW_POD, &["thresholds=[]"]).restarts[0].restore, 5_000.0, &[]);
    let kept = "fault=[{ at = '30%', crash-machine = { who = 'worker-1', down = '10s' } }]";
    assert!(run(NEW_POD, &[kept]).restarts[0].restore < Span::secs(1));
}

#[test]
fn rescales_deal_out_the_whole_state() {
    let operations = "operation=[{ at = '25s', upgrade.parallelism.total = 8 }, \
        { at = '65s', upgrade = { parallelism.total = 5, stop = 'cancel' } }]";
    for shape in ["state.incremental=false", "state.incremental=true", UNKEYED] {
        let outcome = run(SCALE_OUT, &[operations, shape]);
        for (index, seconds) in [(0, 5.0), (1, 8.0)] {
            let upgrade = &outcome.upgrades[index];
            assert_takes(upgrade.reading_at.unwrap().since(upgrade.at), seconds, &[shape]);
        }
    }
}

/// The changes of 10 s go to the broker, and from there to each standby.
#[test]
fn a_changelog_moves_the_declared_changes() {
    let changes = "topology.vertices.total.changes=1MB/s";
    for (shape, megabytes) in [(UNKEYED, 10.0), ("changelog.standby-replicas=1", 20.0)] {
        let outcome = run(CRASH, &["recovery=changelog", "fault=[]", changes, shape]);
        let moved = outcome.resources.network_bytes as f64 / 1e6;
        assert!((moved / megabytes - 1.0).abs() < 0.1, "{moved} MB with {shape}");
    }
}

#[test]
fn only_local_recovery_opens_the_copy_of_a_changelog() {
    let settings = ["recovery=changelog", "state.backend=log", "state.local-recovery=false"];
    assert_takes(run(CRASH, &settings).restarts[0].restore, 4.0, &settings);
    assert!(run(CRASH, &settings[..2]).restarts[0].restore < Span::secs(1));
}

#[test]
fn remote_rows_are_not_loaded_before_the_start() {
    assert!(run(CRASH, &["state.backend=remote"]).restarts[0].restore < Span::millis(100));
}

#[test]
fn a_large_commit_delays_no_heartbeat() {
    let settings = [
        "recovery=changelog",
        "fault=[]",
        "network.bandwidth=1MB/s",
        "topology.vertices.total.changes=1MB/s",
        "changelog={commit-interval='10s',standby-replicas=1}",
    ];
    assert!(run(CRASH, &settings).restarts.is_empty());
}
