//! Topologies are deactivated, activated and killed while they run.

use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// An input of 12 s.
const SHORT: &str = "input.words.count=12000";

/// A worker crashes while the topology is inactive.
const INACTIVE: &[&str] = &[
    SHORT,
    "operation=[{ at = '20%', deactivate = {} }, { at = '70%', activate = {} }]",
    "fault=[{ at = '40%', crash = { who = 'worker-of:words' } }]",
];

#[test]
fn an_inactive_topology_reads_nothing_and_continues_later() {
    let outcome = setup(&scenario("reference", INACTIVE), 1).run();
    assert_passes(&outcome);
    assert_eq!((outcome.published["publish"], outcome.failovers().len()), (12_000, 1));
    assert!(outcome.flow.max_lag > 5_000, "it has read all the time: {}", outcome.flow.max_lag);
}

/// The output published before the kill remains, and nothing is added.
#[test]
fn a_killed_topology_ends_and_releases_what_it_had() {
    let killed = ["operation=[{ at = '50%', kill = {} }]", "fault=[]", SHORT];
    let outcome = setup(&scenario("reference", &killed), 1).run();
    assert_passes(&outcome);
    let published = outcome.published["publish"];
    assert!((1_000..6_000).contains(&published), "{published}");
}

/// Three topologies share the worker machines of a cluster.
#[test]
fn submitted_topologies_keep_their_guarantees_on_shared_machines() {
    let outcome = setup(&scenario("shared-cluster", &[]), 1).run();
    assert_passes(&outcome);
    let [views, killed] = &outcome.submitted[..] else { panic!("{:?}", outcome.submitted) };
    assert_eq!((views.records, views.killed), (10_000, None));
    assert!(killed.killed.is_some() && killed.records < 30_000, "{killed:?}");
    assert!(views.restarts > 0, "a machine that they share has failed");
}

/// No machine fails, so only the shared process can make the second topology restart.
#[test]
fn a_crash_of_a_shared_service_strikes_all_topologies() {
    let input = "input={ rate = '100/s', words.count = 600 }";
    let submit =
        format!("submit=[{{ scenario = 'word-count', at = '5%', settings = [\"{input}\"] }}]");
    let fault = "fault=[{ at = '60%', crash = { who = 'sink-system', down = '2s' } }]";
    let outcome = setup(&scenario("shared-cluster", &[input, &submit, fault]), 1).run();
    assert_passes(&outcome);
    assert!(!outcome.restarts.is_empty() && outcome.submitted[0].restarts > 0);
}

/// Runs a job that upserts in transactions into `db`, and one that upserts the same words at once
/// into `service`, where each takes `write_time`.
fn two_writers(service: &str, write_time: &str, rate: u32, faults: &str) -> RunOutcome {
    let submit = format!(
        "submit=[{{ scenario = 'word-count', at = '5%', settings = [\
         'services.{service}.kind=postgres', 'services.{service}.write-time={write_time}', \
         'topology.services.publish={service}', 'topology.sinks.publish=idempotent', \
         'input.rate={rate}/s', 'input.words.count={}'] }}]",
        6 * rate
    );
    let settings = [
        "topology={ name = 'word-count', upserts = ['publish'], services.publish = 'db' }",
        "services.db.kind=postgres",
        "input={ rate = '40/s', words.count = 240 }",
        "checkpoint.interval=500ms",
        &submit,
        faults,
    ];
    let outcome = setup(&scenario("word-count", &settings), 1).run();
    assert_passes(&outcome);
    outcome
}

/// The sink stalls between its checkpoint and its commit.
#[test]
fn a_prepared_transaction_holds_up_the_writes_of_another_job() {
    let pause = "fault=[{ on = { event = 'checkpoint-completed', since = '20%' }, \
        pause = { who = 'worker-of:publish', for = '2s' } }]";
    let has_waited = |service| {
        format!("{:?}", two_writers(service, "0s", 40, pause).warnings).contains("LockWait")
    };
    assert!(has_waited("db"));
    assert!(!has_waited("other"));
}

/// The machine has idle cores, so only the common thread of the server can delay the commits.
#[test]
fn the_load_of_one_job_delays_the_other() {
    let latency = |service| two_writers(service, "400ms", 2, "fault=[]").flow.latency.p50;
    assert!(latency("db") > latency("other") + Span::millis(100));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_deadlock_of_two_jobs_is_named_and_ends_with_a_restart() {
    let job = [
        "topology.upserts=['publish']",
        "services.sink-system={ kind = 'postgres', write-time = '20ms' }",
        "input={ rate = '40/s', words.count = 240 }",
    ];
    let submit = format!("submit=[{{ scenario = 'word-count', at = '0s', settings = {job:?} }}]");
    let mut settings = [&job[..], &[submit.as_str(), "fault=[]"]].concat();
    let stuck = setup(&scenario("word-count", &settings), 1).run();
    assert!(format!("{:?}", stuck.warnings).contains("LockNotReleased"));
    settings.push("checkpoint.tolerated-failures=0");
    assert_passes(&setup(&scenario("word-count", &settings), 1).run());
}

/// Runs a job with frequent checkpoints that writes to `out`, and one with rare ones that writes to
/// `service` and has these operations.
fn two_producers(service: &str, nodes: u16, operations: &str, faults: &str) -> RunOutcome {
    let job = |service: &str, interval: &str| {
        vec![
            format!("services.{service}={{ kind = 'kafka', nodes = {nodes} }}"),
            format!("topology.services.publish={service}"),
            format!("checkpoint.interval={interval}"),
            "input={ rate = '20/s', words.count = 160 }".into(),
            "sink={ transaction-timeout = '20s', rewrite-after = '2KiB' }".into(),
        ]
    };
    let other = format!("settings = {:?}, operation = [{operations}]", job(service, "3s"));
    let mut settings = job("out", "300ms");
    settings.push(format!("submit=[{{ scenario = 'word-count', at = '0s', {other} }}]"));
    settings.push(format!("fault=[{faults}]"));
    let settings = Vec::from_iter(settings.iter().map(String::as_str));
    let outcome = setup(&scenario("word-count", &settings), 1).run();
    assert_passes(&outcome);
    assert_eq!(outcome.published["publish"], 160);
    assert_eq!(format!("{:?}", outcome.warnings).contains("HeldBack"), service == "out");
    outcome
}

#[test]
fn an_open_transaction_hides_the_commits_of_another_job() {
    for nodes in [1, 3] {
        let latency = |service| two_producers(service, nodes, "", "").flow.latency.p50;
        assert!(latency("out") > latency("other") + Span::millis(500));
    }
}

#[test]
fn a_killed_job_blocks_its_topic_until_the_timeout_although_a_broker_crashes() {
    let crash = "{ at = '6s', crash = { who = 'out-1', down = '1s' } }";
    for nodes in [1, 3] {
        let outcome = two_producers("out", nodes, "{ at = '2500ms', kill = {} }", crash);
        assert!(outcome.flow.latency.p50 > Span::secs(12));
    }
}
