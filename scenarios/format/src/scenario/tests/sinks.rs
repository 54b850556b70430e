//! Tests of the sinks' delivery modes and the guarantees that they support.

use stormglass_api::topology::{ComponentKind, Delivery};

use super::*;

#[test]
fn a_scenario_chooses_the_delivery_of_sinks() {
    let kind = |settings: &[&str]| {
        let scenario = examples::load("flight-delays", settings).unwrap();
        let topology = scenario.topology(&Registry::default()).unwrap();
        let ComponentKind::Sink(delivery) = topology.find("publish").unwrap().kind else {
            panic!("it is a sink")
        };
        delivery
    };
    assert_eq!(kind(&[]), Delivery::Transactional);
    assert_eq!(kind(&["topology.sinks.publish=idempotent"]), Delivery::Idempotent);
    let plain = ["topology.sinks.publish=plain", "guarantee=at-least-once"];
    assert_eq!(kind(&plain), Delivery::Plain);
}

#[test]
fn a_plain_sink_cannot_claim_exactly_once() {
    let error = wrong("[topology.sinks]\npublish = \"plain\"");
    assert!(error.contains("cannot guarantee exactly-once"), "{error}");
    assert!(error.contains("5 | publish = \"plain\""), "{error}");
    assert!(error.contains("set guarantee = \"at-least-once\""), "{error}");
}

#[test]
fn only_sinks_are_sinks() {
    let error = wrong("[topology.sinks]\ncount = \"plain\"");
    assert!(error.contains("`count` is not a sink"), "{error}");
    let error = wrong("[topology.sinks]\npublihs = \"plain\"");
    assert!(error.contains("has no component `publihs`"), "{error}");
    assert!(error.contains("did you mean `publish`?"), "{error}");
    let error = wrong("[topology.sinks]\npublish = \"transactionl\"");
    assert!(error.contains("did you mean `transactional`?"), "{error}");
}

#[test]
fn the_sink_system_has_limits_and_assumptions_have_names() {
    let error = wrong("[sink]\ntransaction-timeout = \"0s\"");
    assert!(error.contains("0s is out of range for `transaction-timeout`"), "{error}");
    let error = wrong("assume = [\"no-outage\"]");
    assert!(error.contains("`no-outage` is not an assumption"), "{error}");
    let scenario = with("assume = [\"outage-below-transaction-timeout\"]").unwrap();
    assert_eq!(scenario.assume, [Assumption::OutageBelowTransactionTimeout]);
}

#[test]
fn the_settings_of_batches_must_fit_the_sinks() {
    let check = |settings: &[&str]| {
        let scenario = examples::load("batches", settings);
        let topology = scenario.and_then(|scenario| scenario.topology(&Registry::default()));
        topology.map_or_else(|problem| problem.to_string(), |_| "fine".to_string())
    };
    assert_eq!(check(&["micro-batches.spout=opaque", "checkpoint.max-concurrent=3"]), "fine");
    let error = check(&["checkpoint.alignment=unaligned"]);
    assert!(error.contains("`totals` writes whole batches"), "{error}");
    let error = wrong("recovery = \"micro-batches\"\nmicro-batches.partition-persist = true");
    assert!(error.contains("has no plain or idempotent sink"), "{error}");
    let kinds = ["micro-batches.spout=opaque", "micro-batches.state=opaque"];
    let error = check(&[&kinds[..], &["recovery=checkpoints"]].concat());
    assert!(error.contains("set recovery = \"micro-batches\""), "{error}");
    let error = wrong("recovery = \"micro-batches\"\nmicro-batches.state = \"plain\"");
    assert!(error.contains("has no aggregating sink"), "{error}");
    let error = wrong("micro-batches.spout = \"plain\"");
    assert!(error.contains("`micro-batches` has no effect"), "{error}");
}
