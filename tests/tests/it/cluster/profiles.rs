//! The profiles fail as Flink 2.3.0 and Storm 2.8.3 do. The comment of each test says what real
//! processes did. Flink was measured with a heartbeat timeout of 20 s, and is scaled to 50 s here.

use std::ops::Range;
use std::sync::Arc;

use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_verdict::checks::Warning;

const FLINK: &str = r#"
    guarantee = "at-least-once"
    topology.name = "word-count"
    topology.parallelism = { words = 3, count = 3, publish = 3 }
    topology.sinks.publish = "plain"
    input = { partitions = 3, rate = "1/s", words.count = 250 }
    checkpoint = { interval = "5s", timeout = "10min", tolerated-failures = 0 }
    cluster = { profile = "flink", workers = 3 }"#;

/// Twelve regions, four on each worker.
const REGIONS: &str = r#"
    guarantee = "at-least-once"
    topology.name = "regions"
    topology.vertices.read = { tasks = 12, cpu = "1ms" }
    topology.vertices.map = { tasks = 12, inputs.read = "forward", cpu = "1ms", sink = "plain" }
    input = { partitions = 12, rate = "2/s", for = "80s" }
    checkpoint = { interval = "5s", timeout = "10min" }
    cluster = { profile = "flink", workers = 4, spares = 1 }"#;

const STORM: &str = r#"
    guarantee = "at-least-once"
    recovery = "acking"
    acking.message-timeout = "10s"
    topology.name = "word-count"
    topology.parallelism = { words = 2, count = 2, publish = 2 }
    topology.sinks.publish = "plain"
    input = { partitions = 2, rate = "2/s", words.count = 400 }
    cluster = { profile = "storm", workers = 3, spares = 1 }"#;

const SPARE: &[&str] = &["cluster.workers=4", "cluster.spares=1"];
const STANDBY: &[&str] = &["cluster.coordinators=3"];

/// Runs a job with faults, of which the first begins at 20 s.
fn run(job: &str, faults: &str, settings: &[&str]) -> RunOutcome {
    let text = format!(
        "name = 'profile'\nphases.faults = '5%..90%'\nfault = [{{ at = '20s', {faults} }}]{job}"
    );
    let scenario = Scenario::parse_with(&text, "profile.toml", settings);
    let mut setup = setup(&Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}"))), 0);
    setup.record.control_events = true;
    setup.record.recovery_time = true;
    setup.run()
}

#[track_caller]
fn assert_recovers(outcome: &RunOutcome, restarts: usize, seconds: Range<f64>) {
    assert_passes(outcome);
    assert_eq!(outcome.restarts.len(), restarts, "{:?}", outcome.restarts);
    let time = outcome.recovery_time.known().expect("it has recovered").as_secs_f64();
    assert!(seconds.contains(&time), "{time} s");
}

fn why(outcome: &RunOutcome) -> Option<&Why> {
    outcome.inconclusive_reason().map(|reason| &reason.why)
}

fn differs(outcome: &RunOutcome) -> bool {
    outcome.warnings.iter().any(|warning| matches!(warning, Warning::ProfileDiffers { .. }))
}

/// Flink found a silent task manager by the heartbeat timeout, and restarted once.
#[test]
fn a_silent_machine_costs_the_heartbeat_timeout() {
    for timeout in [20.0, 50.0, 100.0] {
        let setting = format!("cluster.heartbeat-timeout={timeout}s");
        let fault = "crash-machine = { who = 'worker-1', down = 'forever' }";
        let outcome = run(FLINK, fault, &[SPARE, &[&setting]].concat());
        assert_recovers(&outcome, 1, timeout - 10.0..timeout + 5.0);
    }
}

/// Flink did not restart for a cut from the JobManager of half the timeout.
#[test]
fn a_short_isolation_fails_nothing() {
    let outcome = run(FLINK, "isolate = { who = 'worker-1', for = '20s' }", SPARE);
    assert_recovers(&outcome, 0, 20.0..30.0);
}

/// Flink stayed RUNNING through a cut of 75 s, and records flowed again at 112 s.
#[test]
fn a_cut_between_workers_stalls_the_job_for_longer_than_it_lasts() {
    let outcome = run(FLINK, "cut = { from = 'worker-1', to = 'worker-2', for = '75s' }", SPARE);
    assert_recovers(&outcome, 0, 95.0..115.0);
}

/// Flink's tasks failed at their heartbeat timeout. The standby took over when the session ended,
/// and all tasks restored the last checkpoint 1 to 10 s later.
#[test]
fn no_task_outlives_its_job_manager() {
    let outcome = run(FLINK, "crash = { who = 'leader', down = '10s' }", STANDBY);
    assert_recovers(&outcome, 1, 60.0..70.0);
    let is_timeout = |event: &Observation| matches!(event, Observation::LeaderTimedOut { .. });
    assert_eq!(outcome.control_events.iter().filter(|(_, event)| is_timeout(event)).count(), 3);
    assert!(outcome.warnings.contains(&Warning::HighAvailabilityAssumed));
}

/// Flink's only standby took over, while the leader stayed down.
#[test]
fn one_standby_is_enough() {
    let outcome =
        run(FLINK, "crash = { who = 'leader', down = 'forever' }", &["cluster.coordinators=2"]);
    assert_recovers(&outcome, 1, 60.0..70.0);
}

#[test]
fn without_high_availability_the_job_ends_with_its_job_manager() {
    let crash = "crash = { who = 'leader', down = '10s' }";
    assert_eq!(why(&run(FLINK, crash, &[])), Some(&Why::JobManagerLost));
    let restarted = run(FLINK, crash, &["cluster.high-availability=true"]);
    assert_recovers(&restarted, 1, 55.0..70.0);
    assert!(restarted.warnings.is_empty());
}

/// Flink's tasks failed during a pause beyond the heartbeat timeout, and restarted after it.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_paused_job_manager_keeps_its_session() {
    for settings in [STANDBY, &[]] {
        let pause =
            |time| run(FLINK, &format!("pause = {{ who = 'leader', for = '{time}' }}"), settings);
        assert_recovers(&pause("8s"), 0, 0.0..1.0);
        assert_recovers(&pause("55s"), 1, 55.0..59.0);
        assert!(differs(&pause("20s")), "Flink has a timeout of 10 s for some requests");
    }
}

#[test]
fn tasks_that_fail_during_a_pause_of_the_job_manager_use_an_attempt() {
    for coordinators in ["cluster.coordinators=1", "cluster.coordinators=3"] {
        let settings = [coordinators, "restart-strategy.fixed-delay.attempts=0"];
        let outcome = run(FLINK, "pause = { who = 'leader', for = '55s' }", &settings);
        assert!(matches!(why(&outcome), Some(Why::JobFailed { .. })), "{coordinators}");
    }
}

#[test]
fn a_sole_job_manager_loses_its_session_in_a_long_pause() {
    let settings = ["cluster.high-availability=true", "cluster.session-timeout=15s"];
    let outcome = run(FLINK, "pause = { who = 'leader', for = '30s' }", &settings);
    assert_recovers(&outcome, 1, 30.0..34.0);
}

#[test]
fn a_rebooted_machine_is_no_quicker_than_a_killed_process() {
    let seconds = |fault| run(FLINK, fault, &[]).recovery_time.known().unwrap().as_secs_f64();
    let killed = seconds("crash.who = 'worker-1'");
    assert!(seconds("crash-machine = { who = 'worker-1', down = '5s' }") > killed - 3.0);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_default_scheduler_waits_for_its_slots() {
    let lost = |down| format!("crash-machine = {{ who = 'worker-1', down = '{down}' }}");
    assert_recovers(&run(FLINK, &lost("400s"), &[]), 1, 400.0..410.0);
    let impatient = run(FLINK, &lost("400s"), &["restart-strategy.fixed-delay.attempts=1"]);
    assert!(matches!(why(&impatient), Some(Why::JobFailed { failures: 2, .. })));
    let stuck = run(FLINK, &lost("forever"), &[]);
    assert!(stuck.violations().is_empty() && why(&stuck).is_some());
    assert!(stuck.warnings.contains(&Warning::FlinkLacksSlots { left: 2, needed: 3 }));
}

#[test]
fn an_outage_beyond_the_transaction_timeout_has_a_warning() {
    let settings =
        ["topology.sinks.publish=transactional", "sink.transaction-timeout=30s", STANDBY[0]];
    let outcome = run(FLINK, "crash = { who = 'leader', down = '10s' }", &settings);
    assert_passes(&outcome);
    let is_expected =
        |warning: &Warning| matches!(warning, Warning::OutageExceedsTransactions { .. });
    assert!(outcome.warnings.iter().any(is_expected), "{:?}", outcome.warnings);
}

/// Flink's attempt numbers and its restart budget began anew under the new JobManager.
#[test]
fn a_new_job_manager_has_all_attempts_again() {
    let faults = "crash.who = 'worker-1' }, \
                  { at = '60s', crash = { who = 'leader', down = '9s' } }, \
                  { at = '160s', crash.who = 'worker-1'";
    let one_attempt = ["restart-strategy.fixed-delay={attempts=1,delay='25s'}", STANDBY[0]];
    assert_passes(&run(FLINK, faults, &one_attempt));
}

/// Flink counted a failure for each region with `fixed-delay` and `failure-rate`, and failed the
/// job for good. `exponential-delay` merged them, and the adaptive scheduler counted one.
#[test]
fn each_region_of_a_dead_worker_uses_an_attempt() {
    let gives_up = |settings: &[&str]| {
        let outcome = run(REGIONS, "crash.who = 'worker-1'", settings);
        assert_eq!(outcome.violations(), []);
        matches!(why(&outcome), Some(Why::JobFailed { failures: 4, .. }))
    };
    let three = "restart-strategy.fixed-delay={attempts=3,delay='25s'}";
    assert!(gives_up(&[three]));
    assert!(gives_up(&["restart-strategy.failure-rate.max-failures-per-interval=3"]));
    assert!(!gives_up(&["restart-strategy.fixed-delay.attempts=4"]));
    assert!(!gives_up(&["restart-strategy.exponential-delay.attempts-before-reset-backoff=1"]));
    assert!(!gives_up(&[three, "cluster.adaptive={}"]));
    assert!(!gives_up(&[three, "cluster.profile=catalog", "cluster.failover=region"]));
}

/// Flink ran on the remaining slots 13 to 15 s after it had dropped the worker. It scaled up at the
/// first checkpoints after the worker's return, without using an attempt.
#[test]
fn the_adaptive_scheduler_scales_down_and_up() {
    let fault = "crash-machine = { who = 'worker-1', down = '150s' }";
    let one_attempt = "restart-strategy.fixed-delay.attempts=1";
    let outcome = run(FLINK, fault, &["cluster.adaptive={}", one_attempt]);
    assert_recovers(&outcome, 2, 60.0..66.0);
    assert!((170.0..177.0).contains(&(outcome.restarts[1].began.nanos() as f64 / 1e9)));
    assert!(differs(&outcome));
    // Reactive mode does not wait to shrink, and waits a minute for more workers to grow.
    let outcome = run(FLINK, fault, &["cluster.adaptive.reactive=true", one_attempt]);
    assert_recovers(&outcome, 2, 50.0..55.0);
    assert!((230.0..237.0).contains(&(outcome.restarts[1].began.nanos() as f64 / 1e9)));
}

#[test]
fn generated_faults_spare_a_job_manager_without_a_standby() {
    let text = format!("name = 'profile'\nchaos = [{{ swarm = {{}} }}]{FLINK}");
    let scenario = Arc::new(Scenario::parse(&text, "profile.toml").unwrap());
    for seed in 0..50 {
        let plan = setup(&scenario, seed).plan;
        let mut fatal = plan.faults.iter().filter(|fault| fault.action.kind().kills());
        assert!(fatal.all(|fault| !fault.target.is_coordinator()), "seed {seed}");
    }
}

/// Storm's new supervisor adopted the workers, and no tuple failed.
#[test]
fn a_restarted_supervisor_adopts_its_workers_and_watches_them() {
    let restart = "crash = { who = 'supervisor-1', down = '2s' }";
    assert_recovers(&run(STORM, restart, &[]), 0, 0.0..0.1);
    let then_a_crash = format!("{restart} }}, {{ at = '60s', crash.who = 'worker-1'");
    assert_recovers(&run(STORM, &then_a_crash, &["cluster.spares=0"]), 1, 0.0..30.0);
}

/// Storm's supervisor started the worker with its tasks while Nimbus was down.
#[test]
fn only_a_move_of_tasks_needs_nimbus() {
    let without_nimbus = |fault| {
        let faults =
            format!("crash = {{ who = 'leader', down = '100s' }} }}, {{ at = '23s', {fault}");
        run(STORM, &faults, &[])
    };
    assert_recovers(&without_nimbus("crash.who = 'worker-1'"), 1, 3.0..30.0);
    let lost_machine = "crash-machine = { who = 'worker-1', down = 'forever' }";
    assert_recovers(&without_nimbus(lost_machine), 1, 97.0..130.0);
}

/// In Storm, one absence of 45 s blacklisted a supervisor for 30 minutes.
#[test]
fn a_supervisor_that_was_absent_gets_no_tasks_while_another_has_a_slot() {
    // The last fault costs a restart only if the third worker has replaced the first.
    let restarts = |absence| {
        let faults = format!(
            "crash = {{ who = 'supervisor-3', down = '{absence}' }} }}, \
             {{ at = '100s', crash-machine = {{ who = 'worker-1', down = 'forever' }} }}, \
             {{ at = '170s', crash.who = 'worker-3'"
        );
        let outcome = run(STORM, &faults, &["cluster.workers=4", "cluster.spares=2"]);
        assert_passes(&outcome);
        outcome.restarts.len()
    };
    assert_eq!((restarts("20s"), restarts("45s")), (2, 1));
}
