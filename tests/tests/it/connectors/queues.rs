//! Spouts read from a queue that requires an acknowledgement for each record, and sinks publish to
//! another queue.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_topologies::Registry;

/// Records are redelivered after readers or the broker crash: none is lost, and some count twice.
#[test]
#[ignore = "slow: many or long runs"]
fn a_queue_delivers_each_record_until_it_is_acknowledged() {
    let kinds: [&[&str]; 4] = [
        &[],
        &["services.broker.queue.kind=quorum"],
        &[
            "services.broker.queue.single-active-consumer=true",
            "services.sink-system.remove-duplicates=true",
        ],
        &["recovery=stateful-bolts", "checkpoint.interval=1s"],
    ];
    let mut repeated = 0;
    for (seed, settings) in (0..).zip(kinds) {
        let outcome = setup(&scenario("queue", settings), seed).run();
        assert_passes(&outcome);
        assert!(outcome.effective_faults() >= 3, "{settings:?}");
        let published = outcome.published["publish"];
        let deduplicates = settings
            .iter()
            .any(|setting| setting.starts_with("services.sink-system.remove-duplicates"));
        assert!(!deduplicates || published <= 10_000, "{published}");
        repeated += published.saturating_sub(10_000);
    }
    assert!(repeated > 0, "nothing was delivered twice");
}

/// A short job whose worker and queue broker crash.
const SHORT: &str = r#"
    name = "short"
    topology.name = "word-count"
    input = { rate = "30/s", partitions = 3, service = "queues", words = { count = 180 } }
    services.queues.kind = "rabbitmq"
    checkpoint.interval = "500ms"
    fault = [
        { at = "30%", crash = { who = "queues", down = "500ms" } },
        { at = "60%", crash = { who = "worker-1" } },
    ]
"#;

const AT_LEAST_ONCE: &str = "guarantee=at-least-once";
const PUBLISHES: [&str; 3] =
    [AT_LEAST_ONCE, "topology.sinks.publish=plain", "topology.services.publish=queues"];

/// Runs the short job, which must pass. Returns the number of its outputs.
fn outputs(settings: &[&str]) -> u64 {
    let scenario = Arc::new(Scenario::parse_with(SHORT, "", settings).unwrap());
    let outcome = setup(&scenario, 1).run();
    assert_passes(&outcome);
    assert_eq!(outcome.effective_faults(), 2, "{settings:?}");
    outcome.published["publish"]
}

#[test]
fn with_checkpoints_each_record_of_a_queue_counts_once() {
    let kinds: [&[&str]; 4] = [
        &[],
        &["services.queues.queue.kind=quorum", "state.backend=log"],
        &["recovery=micro-batches"],
        &["recovery=micro-batches", "micro-batches.spout=transactional"],
    ];
    for settings in kinds {
        assert_eq!(outputs(settings), 180, "{settings:?}");
    }
    assert_eq!(outputs(&["rescaled-from.words=3"]), 180);
}

#[test]
fn records_of_a_queue_close_windows() {
    let windows = ["topology.name=page-views", "topology.settings.window=1s"];
    assert!(outputs(&windows) > 0);
    assert!(outputs(&[&windows[..], &["recovery=stateful-bolts", AT_LEAST_ONCE]].concat()) > 0);
}

#[test]
fn a_source_skips_dead_letters() {
    assert!(outputs(&["services.queues.queue.max-length=2"]) < 180);
}

#[test]
fn automatic_acks_deliver_no_record_twice() {
    assert!((1..=180).contains(&outputs(&["recovery=acking", "guarantee=at-most-once"])));
}

#[test]
fn one_broker_serves_the_source_and_the_sink_of_a_job_with_checkpoints() {
    assert!(outputs(&PUBLISHES) >= 180);
    let deduplicates = [&PUBLISHES[..], &["services.queues.remove-duplicates=true"]].concat();
    assert_eq!(outputs(&deduplicates), 180);
}

#[test]
fn queues_as_source_and_sink_work_with_backends_savepoints_and_micro_batches() {
    for setting in ["state.backend=embedded", "state.backend=remote", "recovery=micro-batches"] {
        assert!(outputs(&[&PUBLISHES[..], &[setting]].concat()) >= 180, "{setting}");
    }
    assert!(outputs(&[&PUBLISHES[..], &["rescaled-from.words=3"]].concat()) > 0);
}

#[test]
fn queues_refuse_what_real_ones_cannot_do() {
    for (settings, message) in [
        (&["recovery=changelog"][..], "this recovery mechanism needs a log"),
        (&["recovery=replay", AT_LEAST_ONCE], "this recovery mechanism needs a log"),
        (&["topology.services.publish=queues"], "it supports plain sinks"),
        (&["services.sink-system.kind=rabbitmq"], "it supports plain sinks"),
        (
            &["services.sink-system.kind=rabbitmq", "recovery=acking", "guarantee=at-most-once"],
            "a message again",
        ),
        (&["input.repeats=5%"], "does not recognise records that are published again"),
        (&["input.medium=topic"], "`medium`, not both"),
        (&["input.service=queus"], "did you mean `queues`?"),
    ] {
        let scenario = Scenario::parse_with(SHORT, "", settings);
        let topology = scenario.and_then(|scenario| scenario.topology(&Registry::default()));
        let wrong = topology.unwrap_err().to_string();
        assert!(wrong.contains(message), "{wrong}");
    }
}

/// A queue carries the output of one topology to another.
#[test]
fn a_sink_fills_the_queue_of_another_topology() {
    let text = r#"
        name = "second"
        guarantee = "at-least-once"
        recovery = "acking"
        topology.name = "word-count"
        services.broker.kind = "rabbitmq"
        [input.topic]
        from = "word-count"
        sink = "publish"
        settings = ["guarantee=at-least-once", "topology.sinks.publish=plain"]
        [[fault]]
        at = "50%"
        crash = { who = "broker", down = "2s" }
    "#;
    let scenario = Arc::new(Scenario::parse(text, "").unwrap());
    let setup = setup(&scenario, 1);
    let records = setup.log.len();
    let outcome = setup.run();
    assert_passes(&outcome);
    assert!(records > 0 && outcome.published["publish"] >= records);
}
