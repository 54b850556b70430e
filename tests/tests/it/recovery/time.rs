//! Recovery times and restarts of hand-picked jobs.

use std::sync::Arc;

use stormglass_format::scenario::{Scenario, UnknownRecovery};
use stormglass_scenarios::outcome::{RecoveryFacts, RecoveryTime, RunOutcome};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_verdict::finding::Finding;

const TOO_SHORT: &str = include_str!("../../../cases/recovery-too-short.toml");
const LARGE: &str = include_str!("../../../cases/job-200gb.toml");
const TOLLS: &str = include_str!("../../../cases/recovery-waits-for-checkpoint.toml");
/// A lightly loaded job in which faults may be injected at any time.
const SMALL: &str = r#"
    name = "small"
    topology.name = "word-count"
    input = { rate = "20/s", words = { count = 1_200 } }
    phases.faults = "0%..100%"
"#;
const CRASH: &str = "fault=[{ at = '30s', crash = { who = 'worker-of:count' } }]";

fn prepared(text: &str, settings: &[&str]) -> Setup {
    let scenario = Scenario::parse_with(text, "case.toml", settings);
    setup(&Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}"))), 0)
}

fn measured(text: &str, settings: &[&str]) -> RunOutcome {
    prepared(text, settings).recording(|record| record.recovery_time = true).run()
}

fn seconds(outcome: &RunOutcome) -> f64 {
    assert_passes(outcome);
    outcome.recovery_time.known().expect("it is known").as_secs_f64()
}

fn reasons(outcome: &RunOutcome) -> Vec<&'static str> {
    outcome.restarts.iter().map(|restart| restart.reason.name()).collect()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_crash_before_the_first_output_takes_as_long_with_any_sink() {
    for sink in ["transactional", "idempotent"] {
        let outcome = measured(TOO_SHORT, &[&format!("topology.sinks.publish={sink}")]);
        assert!((21.0..24.0).contains(&seconds(&outcome)), "{:#?}", outcome.recoveries);
        // Half-busy tasks repeat 19 s of input in about 10 s.
        let replay = outcome.recoveries[0].phases()[4];
        assert!(replay > Span::secs(9) && replay < Span::secs(12), "{replay}");
    }
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_machine_that_returns_restarts_the_job_unless_tasks_stay() {
    let (spread, stay) = (measured(LARGE, &[]), measured(LARGE, &["cluster.spread-tasks=false"]));
    assert_eq!(reasons(&spread), ["heartbeat-timeout", "spread"]);
    assert_eq!(reasons(&stay), ["heartbeat-timeout"]);
    // Half-busy tasks need the 20 lost minutes again, plus twice the restore time.
    assert!(seconds(&stay) > 1_500.0 && seconds(&spread) > seconds(&stay) + 300.0);
    assert!(!prepared(SMALL, &["cluster.profile=flink"]).scenario.cluster.spread_tasks);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_restore_lasts_until_changelogs_are_read() {
    let heavy = ["state.bytes-per-key=10MB", "network.bandwidth=1Gbit/s", "recovery=changelog"];
    let outcome = measured(SMALL, &[&heavy[..], &[CRASH]].concat());
    assert!(outcome.restarts[0].restore > Span::secs(2), "{:#?}", outcome.restarts);
    assert!(seconds(&outcome) >= outcome.restarts[0].downtime().as_secs_f64());
}

#[test]
fn a_restart_after_a_time_without_a_leader_is_reported_and_misses_a_threshold() {
    let faults = "fault=[{ at = '20s', crash = { who = 'leader', down = '12s' } }, \
                  { at = '22s', crash = { who = 'worker-of:count' } }]";
    let outcome = prepared(SMALL, &[faults, "thresholds=['recovery-time.max < 10s']"]).run();
    assert_eq!((reasons(&outcome), outcome.restarts[0].fault), (vec!["new-leader"], Some(2)));
    assert!(matches!(outcome.violations()[0].finding, Finding::ThresholdMissed { .. }));
}

#[test]
fn an_operation_restarts_the_job_and_is_no_fault() {
    let outcome = measured(SMALL, &["operation=[{ at = '20s', rebalance = { workers = 2 } }]"]);
    assert_eq!(reasons(&outcome), ["operation"]);
    assert_eq!(outcome.recovery_time, RecoveryTime::NoFaults);
}

#[test]
fn a_fault_without_a_restart_counts_as_far_as_it_delays_outputs() {
    let pause = "fault=[{ at = '30s', pause = { who = 'worker-of:count', for = '2s' } }]";
    let direct = measured(SMALL, &[pause, "topology.sinks.publish=idempotent"]);
    assert!(direct.restarts.is_empty() && (2.0..2.5).contains(&seconds(&direct)));
    let between_checkpoints = measured(SMALL, &[pause, "checkpoint.interval=20s"]);
    assert_eq!(between_checkpoints.recovery_time, RecoveryTime::Known(Span::ZERO));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_time_without_progress_is_stalled_and_a_plain_restart_is_not() {
    let cut = "cut = { from = 'worker-1', to = 'worker-2', for = '20s' }";
    let no_quorum = "crash = { who = 'leader', down = '20s' }";
    for (fault, sink, stalled) in [
        (cut, "transactional", 17.0..30.0),
        (cut, "idempotent", 17.0..30.0),
        (no_quorum, "transactional", 15.0..23.0),
        ("crash = { who = 'broker', down = '10s' }", "idempotent", 8.0..13.0),
        ("crash.who = 'worker-of:count'", "transactional", 0.0..0.001),
    ] {
        let outcome = measured(
            SMALL,
            &[
                &format!("fault=[{{ at = '15s', {fault} }}]"),
                &format!("topology.sinks.publish={sink}"),
                "network={ tcp-timeout = '15min', keepalive = '2h' }",
                "checkpoint={ interval = '2s', timeout = '10min' }",
            ],
        );
        let found = outcome.recoveries[0].phases()[RecoveryFacts::STALLED].as_secs_f64();
        assert!(stalled.contains(&found) && found < seconds(&outcome), "{fault}: {found} s");
    }
}

#[test]
fn an_old_fault_is_not_the_beginning_of_a_later_failure() {
    let faults = "fault=[{ at = '5s', pause = { who = 'worker-1', for = '10ms' } }, \
                  { at = '40s', crash = { who = 'sink-system', down = '2s' } }]";
    let outcome = measured(SMALL, &[faults]);
    assert!(seconds(&outcome) < 6.0, "{:#?}", outcome.recoveries);
}

#[test]
fn a_threshold_on_an_unknown_recovery_time_is_missed() {
    let gives_up = measured(SMALL, &[CRASH, "restart-strategy.none={}"]);
    assert_eq!(gives_up.recovery_time, RecoveryTime::Unknown(UnknownRecovery::NotRecovered));
    let query = r#"
        name = "silent"
        thresholds = ["recovery-time.max < 1h"]
        input = { rate = "20/s", words = { count = 1_200 } }
        topology.name = "nothing"
        topology.sql = """
            CREATE TABLE input (word STRING);
            SELECT word FROM input WHERE word = '' """
    "#;
    let outcome = prepared(query, &["fault=[{ at = '30s', crash = { who = 'worker-1' } }]"]).run();
    let why = UnknownRecovery::BaselineSilent;
    let finding = &outcome.violations()[0].finding;
    assert!(matches!(finding, Finding::ThresholdUnknown { why: found, .. } if *found == why));
}

/// Both cases once caused false alarms, which left such jobs without a baseline.
#[test]
fn files_that_fill_slowly_and_batches_that_are_read_late_pass() {
    assert_passes(&prepared(SMALL, &["input.medium=local-files"]).run());
    let late = ["recovery=micro-batches", "micro-batches.spout=transactional"];
    assert_passes(&prepared(SMALL, &[&late[..], &["checkpoint.interval=300s"]].concat()).run());
}

#[test]
fn measuring_changes_nothing_else_and_is_not_done_unasked() {
    let plain = prepared(SMALL, &[CRASH]).run();
    assert_eq!((plain.recovery_time, plain.recoveries.len()), (RecoveryTime::NotMeasured, 0));
    let (recovery_time, recoveries) = (RecoveryTime::NotMeasured, Vec::new());
    assert_eq!(RunOutcome { recovery_time, recoveries, ..measured(SMALL, &[CRASH]) }, plain);
}

/// Kills a worker of the toll gates at these times, with a checkpoint every 120 s.
fn tolls(kills: &[u64], setting: &str) -> RunOutcome {
    let kill = |at| format!("{{ at = '{at}s', crash.who = 'worker-of:total' }}");
    let faults = format!("fault=[{}]", Vec::from_iter(kills.iter().map(kill)).join(", "));
    let outcome = measured(TOLLS, &[&faults, "checkpoint.interval=120s", setting]);
    assert_passes(&outcome);
    outcome
}

#[test]
#[ignore = "slow: many or long runs"]
fn only_the_commit_wait_depends_on_the_sink() {
    let [transactional, idempotent] = ["transactional", "idempotent"]
        .map(|sink| tolls(&[126], &format!("topology.sinks.total-sink={sink}")));
    let wait = |outcome: &RunOutcome| outcome.recoveries[0].phases()[6].as_secs_f64();
    assert!(wait(&transactional) > 80.0 && wait(&idempotent) == 0.0);
    let caught_up = seconds(&transactional) - wait(&transactional);
    assert!((caught_up - seconds(&idempotent)).abs() < 2.0, "{:#?}", transactional.recoveries);
    assert!(transactional.restarts.len() > 3, "the dead worker keeps its slots");
    assert_eq!((transactional.detection.suspicions, transactional.detection.wrong), (1, 0));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_later_failover_of_flink_keeps_the_rhythm_of_commits() {
    let outcome = tolls(&[126, 280], "restart-strategy.fixed-delay={ attempts = 99 }");
    let waits = Vec::from_iter(outcome.recoveries.iter().map(|recovery| recovery.phases()[6]));
    assert!(waits[0] > Span::secs(80) && waits[1].is_zero(), "{:#?}", outcome.recoveries);
}

#[test]
fn only_a_single_chain_takes_a_checkpoint_right_after_its_first_failover() {
    for (exchange, waits) in [("forward", false), ("hash", true), ("rebalance", true)] {
        let job = format!(
            "name = 'one'
            input = {{ rate = '5/s', partitions = 1, for = '90s' }}
            checkpoint = {{ interval = '30s', timer = 'flink' }}
            fault = [{{ at = '40s', crash.who = 'worker-of:work' }}]
            topology.name = 'one'
            topology.vertices.read.tasks = 1
            topology.vertices.work = {{ tasks = 1, inputs.read = '{exchange}' }}"
        );
        let outcome = measured(&job, &[]);
        assert_eq!(outcome.checkpoints.completed, if waits { 4 } else { 5 }, "{exchange}");
    }
}
