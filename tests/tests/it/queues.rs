//! Spouts read from a queue that requires an acknowledgement for each record, and sinks publish to
//! another queue.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_tests::runs::{assert_holds, scenario, setup};
use stormglass_topologies::Registry;

/// Records are redelivered after readers or the broker crash: none is lost, and some count twice.
#[test]
fn a_queue_delivers_each_record_until_it_is_acknowledged() {
    let kinds: [&[&str]; 4] = [
        &[],
        &["queue.kind=quorum"],
        &["queue.single-active-consumer=true", "sink.queue.remove-duplicates=true"],
        &["recovery=stateful-bolts", "checkpoint.interval=1s"],
    ];
    let mut repeated = 0;
    for (seed, settings) in (0..).zip(kinds) {
        let outcome = setup(&scenario("queue", settings), seed).run();
        assert_holds(&outcome);
        assert!(outcome.effective_faults() >= 3, "{settings:?}");
        let published = outcome.published["publish"];
        let deduplicates = settings.iter().any(|of| of.starts_with("sink.queue.remove-duplicates"));
        assert!(!deduplicates || published <= 10_000, "{published}");
        repeated += published.saturating_sub(10_000);
    }
    assert!(repeated > 0, "nothing was delivered twice");
}

#[test]
fn a_queue_needs_acks_and_plain_sinks() {
    for (name, setting, message) in [
        ("queue", "recovery=checkpoints", "waits for the acknowledgement"),
        ("queue", "topology.sinks.publish=idempotent", "which a queue does not have"),
        ("word-count", "sink.queue={}", "only acking waits"),
    ] {
        let scenario = catalog::load(name, &[setting]);
        let topology = scenario.and_then(|of| of.topology(&Registry::default()));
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
        [input]
        medium = "queue"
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
    assert_holds(&outcome);
    assert!(records > 0 && outcome.published["publish"] >= records);

    let wrong = Scenario::parse_with(text, "", &["recovery=checkpoints"]).unwrap_err();
    assert!(wrong.to_string().contains("waits for the acknowledgement"), "{wrong}");
}
