//! Tests of parsing scenarios, and the helpers that the modules below share.

use stormglass_sim::time::Span;
use stormglass_sim::units::Between;
use stormglass_topologies::Registry;

use super::*;
use crate::schema::scenario_schema;
use crate::{examples, json};

mod actions;
mod alternatives;
mod control;
mod errors;
mod fault_lines;
mod interval;
mod operations;
mod restart;
mod settings;
mod sinks;
mod topology;
mod triggers;

/// Parses a scenario that consists of the required keys and `lines`.
fn with(lines: &str) -> Result<Scenario, Diagnostic> {
    let text = format!(
        "name = \"mine\"\ntopology.name = \"word-count\"\n\
         input = {{ rate = \"1k/s\", words = {{ count = 1000 }} }}\n{lines}"
    );
    let scenario = Scenario::parse(&text, "mine.toml")?;
    scenario.topology(&Registry::default())?;
    Ok(scenario)
}

/// Returns the error message for an invalid scenario with `lines`.
fn wrong(lines: &str) -> String {
    with(lines).unwrap_err().to_string()
}

#[test]
fn what_is_not_written_is_the_default() {
    let source = InputSource::words(1_000, 5_000, 1.0);
    let built = Scenario::new("mine", "word-count", Rate::per_second(1_000), source);
    assert_eq!(with(""), Ok(built.clone()));
    assert_eq!(built.check(), Ok(()));
}

#[test]
fn everything_can_be_written() {
    let scenario = with(
        r#"
        summary = "all of it"
        guarantee = "exactly-once"
        topology.parallelism.count = 8
        topology.cpu.count = "20us"
        topology.snapshot-cpu.count = "30ms"
        topology.max-parallelism = 16
        topology.sinks.publish = "idempotent"
        assume = ["outage-below-transaction-timeout"]
        thresholds = ["latency.p99 < 2s", "lag.max<=500", "throughput >= 1k/s"]
        [sink]
        transaction-timeout = "1min"
        rewrite-after = "64KiB"
        [cluster]
        profile = "storm"
        workers = 5
        slots = 2
        coordinators = "3..5"
        clients = 2
        cores = 3
        racks = 4
        zones = 2
        detector = "phi"
        phi-threshold = 12.5
        scheduler = "default"
        monitor-interval = "5s"
        restart-delay = "0s"
        [checkpoint]
        interval = "500ms"
        timeout = "1min"
        min-pause = "100ms"
        adaptive = { min = "200ms", max = "5min", hysteresis = "15%" }
        retained = 2
        [restart-strategy.exponential-delay]
        initial-backoff = "2s"
        backoff-multiplier = 2
        attempts-before-reset-backoff = 5
        [flow]
        flush = "5ms"
        batch = 10
        credits = 100
        poll = "1ms"
        fetch = 50
        [network]
        latency = "1ms..10ms"
        bandwidth = "1Gbit/s"
        loss = "0.1%"
        duplicate = "5ppm"
        tcp-timeout = "20s"
        keepalive = "40s"
        send-buffer = "16KiB"
        [disk]
        latency = "1ms"
        sync = "10ms"
        bandwidth = "100MB/s"
        [raft]
        election-timeout = "200ms..400ms"
        heartbeat = "40ms"
        append = "1KiB"
        inflight = "8KiB"
        chunk = "2KiB"
        snapshot-after = 50
        lease = true
        drift-bound = "25%"
        [clock]
        drift = "1%"
        offset = "5s"
        [phases]
        faults = "10%..90%"
        recovery = "2min"
        [[operation]]
        at = "30%..35%"
        rebalance = { workers = 8, executors = { count = 4 } }
        [[operation]]
        at = "40%"
        leave = { who = "supervisor-3" }
        [[operation]]
        at = "fault-phase"
        transfer = {}
        [[operation]]
        at = "1s"
        coordinators = { voters = [1, 2], learners = [3] }
        [[fault]]
        at = "10s"
        crash-machine = { who = "supervisor-5", down = "1s..2s" }
        [[fault]]
        on = { event = "raft-vote-granted", nth = "1..9" }
        times = 3
        crash = { who = "it", down = "1s" }
        [[fault]]
        at = "20%..30%"
        every = "2s..4s"
        chance = "60%"
        isolate = { who = "leader", for = "1s", ways = "out" }
        [[fault]]
        at = "fault-phase"
        times = "2..4"
        drift-clock = { who = "follower", by = "-10%..10%", for = "5s" }
        [[fault]]
        at = "fault-phase"
        poisson = "8s"
        step-clock = { who = "coordinator-2", by = "-10s..10s" }
        [[fault]]
        at = "fault-phase"
        slow-link = { from = "worker-of:count", to = "store", extra = "50ms", for = "3s" }
        "#,
    )
    .unwrap();
    insta::assert_snapshot!(json::to_pretty(&scenario));
    let again = Scenario::read(&scenario.write()).unwrap();
    assert_eq!(again, scenario, "what is written can be read");
}

#[test]
fn storm_has_its_own_defaults() {
    let lines = "cluster = { profile = \"storm\", heartbeat-timeout = \"20s\" }";
    let cluster = with(lines).unwrap().cluster;
    assert_eq!(cluster.heartbeat_timeout, Span::secs(20));
    assert_eq!(cluster.worker_start_timeout, Span::secs(120));
    assert_eq!(cluster.monitor_interval, Span::secs(10));
}

#[test]
fn targets_are_printed_as_they_are_read() {
    use stormglass_sim::units::Text;
    for text in [
        "worker",
        "worker-2",
        "store",
        "coordinator",
        "coordinator-1",
        "worker-of:a-b",
        "leader",
        "follower",
        "follower-2",
        "it",
        "operator",
    ] {
        assert_eq!(Target::parse(text).unwrap().to_string(), text);
    }
    assert_eq!(Target::parse("sink-system-1"), Target::parse("sink-system"));
    for event in EventKind::ALL {
        assert_eq!(EventKind::parse(event.name()), Ok(*event));
    }
}

#[test]
fn the_schema_knows_every_key() {
    let schema = scenario_schema(&Registry::default());
    let text = schema.to_string();
    for key in [
        "heartbeat-timeout",
        "min-pause",
        "slow-disk",
        "crash-machine",
        "checkpoint-acked",
        "max-parallelism",
        "exactly-once",
        "snapshot-after",
        "phi-threshold",
        "raft-vote-granted",
        "drift-clock",
        "rebalance",
        "adaptive",
        "poisson",
        "snapshot-cpu",
    ] {
        assert!(text.contains(&format!("\"{key}\"")), "{key}");
    }
    assert_eq!(schema["additionalProperties"], serde_json::json!(false));
    assert_eq!(schema["required"], serde_json::json!(["name", "topology", "input"]));
    let interval = &schema["properties"]["cluster"]["properties"]["heartbeat-interval"];
    insta::assert_snapshot!(serde_json::to_string_pretty(interval).unwrap(), @r#"
    {
      "default": "1s",
      "description": "Time between two heartbeats of a worker. Default 1s.",
      "examples": [
        "2s"
      ],
      "pattern": "^[0-9]+(\\.[0-9]+)? *(ns|us|ms|s|m|min|h|d)$",
      "type": "string"
    }
    "#);
}

proptest::proptest! {
    #[test]
    fn no_text_panics(text in ".{0,200}", setting in "[a-z.0-9=\" {}\\[\\]%]{0,30}") {
        let _ = Scenario::parse(&text, "odd.toml").map_err(|problem| problem.to_string());
        let _ = examples::load("reference", &[setting]).map_err(|problem| problem.to_string());
    }
}
