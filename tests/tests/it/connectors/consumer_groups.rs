//! The tasks of a spout read Kafka as members of a consumer group, which rebalances.

use std::sync::Arc;

use stormglass_cluster::probes::Probe;
use stormglass_connectors::kafka::bugs::ASSIGNED_BEFORE_REVOKED;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::assert_passes;
use stormglass_topologies::Registry;

const RECORDS: u64 = 600;
const JOB: &str = r#"
    name = "group"
    guarantee = "at-least-once"
    recovery = "acking"
    topology = { name = "word-count", parallelism = { words = 2 } }
    input = { rate = "50/s", partitions = 4, service = "events", words = { count = 600 } }

    [services.events]
    kind = "kafka"
    group = { session-timeout = "1s", max-poll-interval = "1s" }
"#;

const CONSUMER_PROTOCOL: &str = "services.events.group.protocol=consumer";
const PROTOCOLS: [&str; 3] = [
    "services.events.group.assignor=range",
    "services.events.group.assignor=cooperative-sticky",
    CONSUMER_PROTOCOL,
];
const PAUSE: &str = "fault=[{ at='40%', pause={ who='worker-of:words', for='2500ms' } }]";

fn prepare(settings: &[&str]) -> Result<Setup, String> {
    let scenario = Scenario::parse_with(JOB, "", settings).map_err(|error| error.to_string())?;
    let setup = Setup::new(&Arc::new(scenario), &Registry::default(), &catalog::file, 1);
    setup.map_err(|error| error.to_string())
}

/// Runs the job, which must pass and publish each record.
fn run(settings: &[&str]) -> RunOutcome {
    let outcome = prepare(&[&["acking.message-timeout=5s"], settings].concat()).unwrap().run();
    assert_passes(&outcome);
    assert!(outcome.published["publish"] >= RECORDS, "{settings:?}");
    outcome
}

fn hits(outcome: &RunOutcome, probe: Probe) -> u64 {
    outcome.probes.iter().find(|(name, _)| *name == probe.name()).unwrap().1
}

#[test]
fn members_that_keep_polling_stay_in_the_group() {
    for protocol in PROTOCOLS {
        let outcome = run(&[protocol]);
        assert!(hits(&outcome, Probe::PartitionsRevoked) > 0, "{protocol}: the second task joins");
        assert_eq!(hits(&outcome, Probe::PartitionsLost), 0, "{protocol}");
    }
}

#[test]
fn the_group_forms_again_after_a_worker_and_each_broker_have_crashed() {
    let faults = "fault=[{ at='20%', crash={ who='worker-of:words' } }, \
        { at='45%', crash={ who='events-1', down='500ms' } }, \
        { at='60%', crash={ who='events-2', down='500ms' } }, \
        { at='75%', crash={ who='events-3', down='500ms' } }]";
    for protocol in PROTOCOLS {
        let outcome = run(&[protocol, faults, "services.events.nodes=3"]);
        assert_eq!(outcome.effective_faults(), 4, "{protocol}");
    }
}

#[test]
fn a_paused_member_loses_its_partitions() {
    for protocol in PROTOCOLS {
        assert!(hits(&run(&[protocol, PAUSE]), Probe::PartitionsLost) > 0, "{protocol}");
    }
}

#[test]
fn at_most_once_a_rebalance_repeats_no_record() {
    for protocol in PROTOCOLS {
        let outcome = prepare(&[protocol, PAUSE, "guarantee=at-most-once"]).unwrap().run();
        assert_passes(&outcome);
        assert!(hits(&outcome, Probe::PartitionsLost) > 0, "{protocol}");
        assert!(outcome.published["publish"] <= RECORDS, "{protocol}");
    }
}

#[test]
fn a_member_that_stops_fetching_leaves_without_any_fault() {
    let idle = "operation=[{ at='30%', deactivate={} }, { at='70%', activate={} }]";
    for protocol in PROTOCOLS {
        assert!(hits(&run(&[protocol, idle]), Probe::PartitionsLost) > 0, "{protocol}");
    }
}

/// Stateful bolts ack at checkpoints, and the spout waits at `max-pending` until then.
#[test]
fn no_commit_is_accepted_if_acks_take_longer_than_the_poll_interval() {
    let slow = ["recovery=stateful-bolts", "checkpoint.interval=4s", "acking.max-pending=20"];
    let outcome = prepare(&slow).unwrap().run();
    assert!(hits(&outcome, Probe::OffsetCommitRefused) > 0);
    assert_ne!(outcome.verdict.name(), "passed");
}

#[test]
fn the_checker_finds_a_partition_that_is_assigned_before_it_is_revoked() {
    let mut setup = prepare(&[CONSUMER_PROTOCOL]).unwrap();
    setup.bugs.push(ASSIGNED_BEFORE_REVOKED);
    let verdict = format!("{:?}", setup.run().findings);
    assert!(verdict.contains("which it had assigned to"), "{verdict}");
}

#[test]
fn settings_that_cannot_work_are_refused() {
    let refused: [(&[&str], &str); 7] = [
        (&["recovery=changelog", "services.events.group.heartbeat-interval=2s"], "group.session"),
        (&["recovery=changelog", CONSUMER_PROTOCOL], "assigns whole tasks"),
        (&["recovery=changelog", "cluster.heartbeat-timeout=9s"], "sessions detect failures"),
        (&["recovery=micro-batches"], "Flink"),
        (&["recovery=replay"], "Flink"),
        (&["services.events.group.heartbeat-interval=1s"], "group.session-timeout"),
        (&[CONSUMER_PROTOCOL, PROTOCOLS[0]], "group.assignor"),
    ];
    for (settings, reason) in refused {
        let error = prepare(settings).map(drop).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
}

/// A backlog of 12 records for each task, of which 5 fill a poll interval.
const SLOW_RECORDS: &str = r#"
    name = "slow-records"
    recovery = "changelog"
    input = { rate = "1/s", partitions = 2, for = "40s", backlog = "24s", service = "events" }
    cluster.workers = 2
    services.events = { kind = "kafka", group.max-poll-interval = "5s" }

    [topology]
    name = "slow-records"
    vertices.read.tasks = 2
    vertices.label = { tasks = 2, inputs.read = "forward", wait = "1s" }
"#;

fn run_slow_records(settings: &[&str]) -> RunOutcome {
    let scenario = Scenario::parse_with(SLOW_RECORDS, "", settings).unwrap();
    stormglass_tests::runs::setup(&Arc::new(scenario), 1).run()
}

#[test]
fn with_changelogs_a_thread_leaves_only_if_its_records_outlast_the_poll_interval() {
    let cases: [(&[&str], bool); 6] = [
        (&["flow.fetch=4", "changelog.rebalance-pause=6s", "rescaled-from.read=1"], false),
        (&[], true),
        (&["changelog.commit-interval=0s"], true),
        (&["flow.fetch=4"], false),
        (&["flow.fetch=4", "changelog.commit-interval=8s"], false),
        (&["services.events.group.max-poll-interval=15s"], false),
    ];
    for (settings, leaves) in cases {
        let outcome = run_slow_records(settings);
        assert_passes(&outcome);
        let is_warned = outcome.warnings.iter().any(|warning| warning.name() == "group-left");
        assert_eq!(is_warned, leaves, "{settings:?}");
    }
}

#[test]
fn with_changelogs_a_record_that_outlasts_the_poll_interval_is_never_committed() {
    let outcome = run_slow_records(&["services.events.group.max-poll-interval=900ms"]);
    assert_eq!(outcome.published.values().sum::<u64>(), 0);
    let reason = format!("{:?}", outcome.inconclusive_reason());
    assert!(reason.contains("services.events.group.max-poll-interval="), "{reason}");
}

#[test]
fn with_changelogs_the_tasks_of_a_crashed_member_wait_for_the_end_of_its_session() {
    let crash = "fault=[{ at='20%', crash.who='worker-of:count' }]";
    for seconds in [4, 8] {
        let session = format!("services.events.group.session-timeout={seconds}s");
        let settings = ["recovery=changelog", "guarantee=exactly-once", crash, &session];
        let outcome = prepare(&settings).unwrap().run();
        assert_passes(&outcome);
        let downtime = outcome.restarts[0].downtime().as_secs_f64();
        assert!((downtime - f64::from(seconds)).abs() < 1.5, "{downtime}");
    }
}

#[test]
fn with_changelogs_any_task_may_leave_in_the_middle_of_a_poll() {
    let pauses = "fault=[{ on={ event='executed', nth='1..1500' }, times=9, \
        pause={ who='it', for='1200ms' } }]";
    let session = "services.events.group.session-timeout=6s";
    for standbys in ["changelog.standby-replicas=0", "changelog.standby-replicas=1"] {
        let settings = ["recovery=changelog", "guarantee=exactly-once", session, standbys, pauses];
        let outcome = prepare(&settings).unwrap().run();
        assert_passes(&outcome);
        assert!(hits(&outcome, Probe::PartitionsLost) > 3, "{standbys}");
    }
}
