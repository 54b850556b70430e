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
    assert!(error.contains("`count` is no sink"), "{error}");
    let error = wrong("[topology.sinks]\npublihs = \"plain\"");
    assert!(error.contains("has no component `publihs`"), "{error}");
    assert!(error.contains("did you mean `publish`?"), "{error}");
    let error = wrong("[topology.sinks]\npublish = \"transactionl\"");
    assert!(error.contains("did you mean `transactional`?"), "{error}");
}

#[test]
fn the_receiver_has_limits_and_assumptions_have_names() {
    let error = wrong("[sink]\ntransaction-timeout = \"0s\"");
    assert!(error.contains("0s is out of range for `transaction-timeout`"), "{error}");
    let error = wrong("assume = [\"no-outage\"]");
    assert!(error.contains("`no-outage` is not an assumption"), "{error}");
    let scenario = with("assume = [\"outage-below-transaction-timeout\"]").unwrap();
    assert_eq!(scenario.assume, [Assumption::OutageBelowTransactionTimeout]);
}

#[test]
fn an_aggregating_sink_claims_what_spout_and_state_can_keep() {
    let check = |settings: &[&str]| {
        let scenario = examples::load("batches", settings);
        let topology = scenario.and_then(|scenario| scenario.topology(&Registry::default()));
        topology.map_or_else(|problem| problem.to_string(), |_| "fine".to_string())
    };
    let batches = |spout: &str, state: &str, guarantee: &str| {
        check(&[
            &format!("micro-batches.spout={spout}"),
            &format!("micro-batches.state={state}"),
            &format!("guarantee={guarantee}"),
        ])
    };
    let kinds = ["transactional", "opaque", "plain"];
    let exact =
        [("transactional", "transactional"), ("transactional", "opaque"), ("opaque", "opaque")];
    for spout in kinds {
        for state in kinds {
            let loses = (spout, state) == ("opaque", "transactional");
            let once = batches(spout, state, "exactly-once");
            assert_eq!(once == "fine", exact.contains(&(spout, state)), "{spout}, {state}: {once}");
            let least = batches(spout, state, "at-least-once");
            assert_eq!(least == "fine", !loses, "{spout}, {state}: {least}");
        }
    }
    let error = batches("transactional", "plain", "exactly-once");
    assert!(error.contains("does not notice that a batch comes again"), "{error}");
    let kinds = ["micro-batches.spout=opaque", "micro-batches.state=opaque"];
    let error = check(&[&kinds[..], &["recovery=checkpoints"]].concat());
    assert!(error.contains("set recovery = \"micro-batches\""), "{error}");
    let error = wrong("recovery = \"micro-batches\"\nmicro-batches.state = \"plain\"");
    assert!(error.contains("has no aggregating sink"), "{error}");
    let error = wrong("micro-batches.spout = \"plain\"");
    assert!(error.contains("`micro-batches` has no effect"), "{error}");
}
