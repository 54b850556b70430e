//! Brokers fail as real ones do. The measurements are of Kafka 4.4.0 with three brokers. For the
//! cuts its replica lag time was 10 s; its other timeouts were the defaults.

use std::ops::RangeInclusive;
use std::sync::Arc;

use stormglass_format::budget::{LossProof, Name};
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup};
use stormglass_topologies::Registry;
use stormglass_verdict::checks::Warning;
use stormglass_verdict::finding::Finding;

const JOB: &str = include_str!("../../../cases/progress/coordinator-is-cut-from-a-leader.toml");
const PLAIN: [&str; 2] = ["topology.sinks.publish=plain", "guarantee=at-least-once"];
const FENCED: &str = "fault=[{ at='40s', cut={ from='out-2', to='leader', for='75s' } }]";

fn run_seed(job: &str, settings: &[&str], seed: u64) -> RunOutcome {
    let scenario = Scenario::parse_with(job, "job.toml", settings);
    setup(&Arc::new(scenario.unwrap_or_else(|problem| panic!("{problem}"))), seed)
        .recording(|record| record.recovery_time = true)
        .run()
}

fn run(settings: &[&str]) -> RunOutcome {
    run_seed(JOB, settings, 0)
}

fn run_plain(settings: &[&str]) -> RunOutcome {
    run(&[&PLAIN, settings].concat())
}

fn out() -> Name {
    Name("out".into())
}

fn elections(outcome: &RunOutcome) -> u64 {
    let hits = outcome.probes.iter().find(|(probe, _)| *probe == "partition-taken-over");
    hits.map_or(0, |(_, hits)| *hits)
}

#[track_caller]
fn assert_recovers(outcome: &RunOutcome, seconds: RangeInclusive<u64>) {
    assert_passes(outcome);
    assert_eq!(outcome.restarts.len(), 0);
    let time = outcome.recovery_time.known().expect("the job recovers");
    assert!(Span::secs(*seconds.start()) <= time && time <= Span::secs(*seconds.end()), "{time}");
}

#[track_caller]
fn assert_stalls_like_kafka(outcome: &RunOutcome, service: &str, warning: &Warning) {
    assert_eq!(outcome.violations(), []);
    let proofs = &outcome.inconclusive_reason().expect("the job cannot finish").proofs;
    assert_eq!(proofs[..], [LossProof::Core { part: Name(service.into()) }]);
    assert!(outcome.warnings.contains(warning), "{:?}", outcome.warnings);
}

/// Kafka 4.4.0, with the same cut of 70 s: no leader changed, and readers saw the records on the
/// other broker only after the heal. The producer's next transaction waited as long.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_markers_wait_for_a_cut_between_brokers_to_heal() {
    for seed in 0..8 {
        let outcome = run_seed(JOB, &[], seed);
        assert_recovers(&outcome, 68..=74);
        assert_eq!(elections(&outcome), 0);
        assert_eq!(outcome.warnings, [Warning::KafkaMarkersWait { service: out() }]);
    }
}

/// Kafka 4.4.0: not even the transaction timeout ended the prepared transaction.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_permanent_cut_between_brokers_is_not_blamed_on_the_job() {
    let job = include_str!("../../../cases/progress/cut-between-brokers.toml");
    for seed in 0..8 {
        let warning = Warning::KafkaMarkersWait { service: out() };
        assert_stalls_like_kafka(&run_seed(job, &[], seed), "out", &warning);
    }
}

/// Kafka 4.4.0: each broker dropped the other from its in-sync sets after 1 to 1.5 times the lag
/// time, and plain writes with `acks=all` went on.
#[test]
fn plain_writes_go_on_when_the_in_sync_sets_have_shrunk() {
    let outcome = run_plain(&["services.out.replica-lag-time=10s"]);
    assert_recovers(&outcome, 9..=16);
    assert_eq!((elections(&outcome), &outcome.warnings[..]), (0, &[][..]));
}

/// Kafka 4.4.0, with the same cut of 75 s: the broker was fenced after 9 s but never stepped down,
/// and producers with `acks=all` stalled for 20 to 60 s.
#[test]
fn a_fenced_leader_holds_its_producers_until_their_requests_time_out() {
    let outcome = run(&[FENCED]);
    assert_recovers(&outcome, 30..=45);
    assert!(elections(&outcome) > 0);
}

/// Kafka 4.4.0: a producer with `acks=1` lost all 155 records of that cut.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_fenced_leader_accepts_and_loses_records_without_acks_from_all() {
    for acks in ["services.out.acks=1", "services.out.acks=0"] {
        let outcome = run_plain(&[FENCED, acks]);
        let finding = &outcome.violations()[0].finding;
        let Finding::AcknowledgedLost { outputs, .. } = finding else { panic!("{finding:?}") };
        assert_eq!(outcome.published["publish"] + outputs, 1_000);
    }
}

/// Checkpoints complete while the records wait for a dead follower, but they are not lost.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_records_that_are_replicated_late_are_not_lost() {
    let fault = "fault=[{ at='40s', crash={ who='out-3', down='20s' } }]";
    for acks in ["services.out.acks=1", "services.out.acks=0"] {
        assert_passes(&run_plain(&["services.out.partitions=1", fault, acks]));
    }
}

/// Kafka 4.4.0: consumers got no record and no error until the heal.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_fenced_leader_keeps_its_consumers() {
    let input = ["cluster.brokers=3", "topology.parallelism.words=3", "input.partitions=3"];
    let run_cut = |duration| {
        let cut = format!("cut={{ from='broker-2', to='leader', for='{duration}' }}");
        run(&[&input[..], &[&format!("fault=[{{ at='40s', {cut} }}]")]].concat())
    };
    let warning = Warning::KafkaConsumersWait { service: Name("broker".into()) };
    let outcome = run_cut("75s");
    assert_recovers(&outcome, 65..=80);
    assert!(outcome.warnings.contains(&warning));
    assert_stalls_like_kafka(&run_cut("forever"), "broker", &warning);
}

/// Kafka 4.4.0: a paused coordinator delayed a commit by 31 s, the client's request timeout.
#[test]
fn clients_wait_for_a_paused_leader_until_their_requests_time_out() {
    assert_recovers(&run(&["fault=[{ at='40s', pause={ who='out-1', for='75s' } }]"]), 28..=34);
}

/// Kafka 4.4.0, with a minimum of 2 and two brokers down: `acks=all` was refused, and the high
/// watermark stopped.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_nothing_is_committed_below_the_minimum_of_in_sync_replicas() {
    let faults = "fault=[{ at='40s', crash={ who='out-2', down='60s' } }, \
                  { at='40s', crash={ who='out-3', down='60s' } }]";
    assert_recovers(&run(&[faults]), 8..=12);
    let outcome = run(&[faults, "services.out.min-insync-replicas=2"]);
    assert_recovers(&outcome, 59..=65);
    let warning = Warning::KafkaLacksReplicas { service: out() };
    assert_eq!(outcome.warnings, std::slice::from_ref(&warning));
    let fault = "fault=[{ at='40s', crash={ who='out-2', down='forever' } }]";
    assert_stalls_like_kafka(&run(&[fault, "services.out.min-insync-replicas=3"]), "out", &warning);
    // A fenced broker cannot be in sync either.
    let fault = "fault=[{ at='40s', cut={ from='out-2', to='leader', for='forever' } }]";
    assert_stalls_like_kafka(&run(&[fault, "services.out.min-insync-replicas=3"]), "out", &warning);
}

/// The only in-sync replica needs the controller to take the others back.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_leader_without_replicas_and_controller_is_not_blamed_on_the_job() {
    let faults = "fault=[{ at='20s', crash={ who='out-1', down='30s' } }, \
                  { at='45s', cut={ from='out-2', to='leader', for='forever' } }]";
    let outcome = run(&["services.out.nodes=2", "services.out.min-insync-replicas=2", faults]);
    assert_stalls_like_kafka(&outcome, "out", &Warning::KafkaLacksReplicas { service: out() });
}

/// Predicted before it was measured with `tests/kafka/faults.py`. Kafka 4.4.0 took 8.5 s for the
/// follower, 20.7 s for the leader, and 9.8 s for the transaction coordinator.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_short_faults_take_as_long_as_in_kafka() {
    let pause =
        |who, time| format!("fault=[{{ at='40s', pause={{ who='{who}', for='{time}' }} }}]");
    assert_recovers(&run_plain(&["services.out.partitions=1", &pause("out-3", "30s")]), 7..=10);
    assert_recovers(&run_plain(&["services.out.partitions=1", &pause("out-2", "20s")]), 19..=22);
    assert_recovers(&run(&["fault=[{ at='40s', crash={ who='out-1', down='1s' } }]"]), 8..=12);
}

/// However soon a killed broker restarts, its partitions wait for the end of its session.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_session_timeout_decides_when_a_killed_leader_is_replaced() {
    for (down, timeout) in [(60, 4), (1, 20)] {
        let fault = format!("fault=[{{ at='40s', crash={{ who='out-2', down='{down}s' }} }}]");
        let session = format!("services.out.broker-session-timeout={timeout}s");
        assert_recovers(&run(&[&fault, &session]), timeout - 2..=timeout + 3);
    }
}

#[test]
fn a_failover_that_waits_for_the_coordinators_gets_a_warning() {
    let outcome = run(&["fault=[{ at='40s', crash={ who='out-2', down='30s' } }, \
                         { at='41s', pause={ who='leader', for='20s' } }]"]);
    assert_passes(&outcome);
    assert_eq!(outcome.warnings, [Warning::KafkaControllerShared { service: out() }]);
}

#[test]
fn an_orderly_stop_of_brokers_gets_a_warning() {
    let roll = "rolling-restart={ who='out', down='4s', every='20s', stop='orderly' }";
    let outcome = run(&[&format!("fault=[{{ at='40s', {roll} }}]")]);
    assert_passes(&outcome);
    assert_eq!(outcome.warnings, [Warning::KafkaShutsDown { service: out() }]);
}

#[test]
fn settings_that_kafka_refuses_or_ignores_are_refused() {
    for (settings, words) in [
        (&["services.out.acks=1"][..], "`acks` below \"all\""),
        (&["services.out.acks=1", "recovery=changelog"], "need `acks"),
        (&["services.out.min-insync-replicas=4"], "min-insync-replicas"),
        (
            &["services.out.nodes=1", "services.out.replica-lag-time=5s", "fault=[]"],
            "single broker",
        ),
    ] {
        let scenario = Scenario::parse_with(JOB, "job.toml", settings);
        let problem = scenario.and_then(|scenario| {
            let registry = Registry::default();
            Setup::new(&Arc::new(scenario), &registry, &catalog::file, 0).map(drop)
        });
        assert!(problem.unwrap_err().to_string().contains(words), "{settings:?}");
    }
}
