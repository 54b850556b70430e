//! Rescaling under faults: a savepoint or retained checkpoint is restored with a different
//! parallelism. State and outputs of both deployments must match the oracle for the whole input.

use std::sync::Arc;

use stormglass_engine::task::bugs::{ONE_STATE_PER_EXECUTOR, OPERATOR_STATE_LOST};
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// Returns the setting for an upgrade with these keys, halfway through the input.
fn upgrade(keys: &str) -> String {
    format!("operation=[{{ at = '50%', upgrade = {{ {keys} }} }}]")
}

/// Runs `word-count`, which begins with four tasks per component and must count each word once.
fn assert_counts_once(settings: &[&str], seed: u64) {
    let job =
        ["input.words.count=8000", "topology.parallelism={ words = 4, count = 4, publish = 4 }"];
    let outcome = setup(&scenario("word-count", &[&job[..], settings].concat()), seed).run();
    assert_passes(&outcome);
    assert!(outcome.effective_faults() > 0 && outcome.upgrades[0].savepoint.is_some());
    assert_eq!(outcome.published["publish"], 8_000);
}

#[test]
fn a_savepoint_of_four_tasks_is_restored_by_two_three_and_seven() {
    let all = [(4, 2, 4), (4, 3, 4), (4, 7, 4), (3, 4, 7), (2, 7, 3)];
    for (seed, (words, count, publish)) in (0..).zip(all) {
        let tasks = format!("words = {words}, count = {count}, publish = {publish}");
        assert_counts_once(&[&upgrade(&format!("parallelism = {{ {tasks} }}"))], seed);
    }
}

/// Airport boards, which use every kind of keyed state, operator list state and a broadcast map.
const BOARD: &str = r#"
name = "boards"
summary = "operator and broadcast state, restored by other numbers of tasks"
guarantee = "exactly-once"

[topology]
name = "flight-board"

[input]
partitions = 4
rate = "200/s"
csv = { file = "flights.csv", limit = 2000 }

[cluster]
workers = 3

[checkpoint]
interval = "1s"
timeout = "10s"

[[fault]]
at = "60%..70%"
crash = { who = "worker-of:board" }

[[fault]]
at = "72%..80%"
crash = { who = "worker-of:batch" }
"#;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_operator_lists_are_dealt_out_and_broadcast_maps_copied() {
    let all = [(2, 4, 4), (3, 2, 1), (1, 3, 2), (2, 7, 7), (2, 4, 3)];
    for (seed, (alerts, board, batch)) in (0..).zip(all) {
        let tasks = format!("alerts = {alerts}, board = {board}, batch = {batch}");
        let after = format!("topology.parallelism={{ {tasks} }}");
        let settings = ["rescaled-from={ alerts = 2, board = 4, batch = 4 }", after.as_str()];
        let boards = Scenario::parse_with(BOARD, "boards.toml", &settings).unwrap();
        let setup = setup(&Arc::new(boards), seed);
        let forgetful = Setup { bugs: vec![OPERATOR_STATE_LOST], ..setup.clone() };
        let outcome = setup.run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() > 0 && outcome.checkpoints.restored > 1);
        assert_eq!(forgetful.run().verdict.name(), "failed", "it is missed if it is not there");
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_retained_checkpoint_is_restored_by_other_numbers_of_tasks() {
    let log = ["state.backend=log", "state.incremental=true"];
    let file = ["state.backend=file", "state.incremental=true"];
    for (seed, state) in [(0, &[][..]), (1, &log[..]), (2, &file[..])] {
        for count in [2, 3, 7] {
            let cancel = upgrade(&format!("stop = 'cancel', parallelism.count = {count}"));
            let settings = ["checkpoint.interval=250ms", cancel.as_str()];
            assert_counts_once(&[state, &settings].concat(), seed);
        }
    }
}

const WITHOUT_CHECKPOINTS: [&[&str]; 4] = [
    &["recovery=changelog"],
    &["recovery=changelog", "changelog.standby-replicas=1"],
    &["recovery=active-replication"],
    &["recovery=stateful-bolts", "guarantee=at-least-once", "checkpoint.interval=300ms"],
];

/// Four tasks of `count`, which are too much for one thread.
fn busy_job(recovery: &[&str], settings: &[&str]) -> Setup {
    let job = [
        "input={ rate='60/s', words={ count=480, vocabulary=200, skew=0.0 } }",
        "topology.parallelism={ words = 1, count = 4, publish = 1 }",
        "topology.cpu.count=25ms",
        "fault=[]",
    ];
    setup(&scenario("word-count", &[&job[..], recovery, settings].concat()), 1)
}

#[test]
fn a_running_job_finishes_sooner_with_more_threads() {
    for recovery in WITHOUT_CHECKPOINTS {
        let narrow = busy_job(recovery, &["topology.executors.count=1"]).run();
        let rescaled = busy_job(recovery, &["rescaled-from.count=1"]).run();
        assert_passes(&rescaled);
        assert!(rescaled.ended < narrow.ended, "{recovery:?}");
    }
}

#[test]
fn state_follows_its_task_to_fewer_threads_despite_a_crash() {
    let crash = "fault=[{ at='50%..51%', crash.who='worker-of:count' }]";
    for recovery in WITHOUT_CHECKPOINTS {
        let mut job =
            busy_job(recovery, &["rescaled-from.count=4", "topology.executors.count=2", crash]);
        assert_passes(&job.clone().run());
        job.bugs.push(ONE_STATE_PER_EXECUTOR);
        assert_eq!(job.run().verdict.name(), "failed", "{recovery:?}");
    }
}
