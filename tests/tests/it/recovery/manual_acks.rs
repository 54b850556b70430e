//! Bolts that ack and fail their tuples explicitly, as Storm's rich bolts do.

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};

#[test]
fn a_failed_tuple_is_read_again_at_once() {
    for recovery in ["acking", "stateful-bolts", "replay"] {
        let recovery = format!("recovery={recovery}");
        let no_randomization = ["draw=[]", "buggify=0%", "random-knobs=0%"];
        let settings = [&no_randomization[..], &["input.words.count=2000", &recovery]].concat();
        let faulty = scenario("swarm-lookups", &settings);
        let fault_free = Scenario { chaos: vec![], ..(*faulty).clone() };
        let outcome = setup(&fault_free.into(), 3).run();
        assert_passes(&outcome);
        assert!(outcome.flow.replayed > 0, "{recovery}: no lookup has failed");
        // Failed tuples emitted nothing and are replayed well before the 3 s message timeout.
        assert_eq!(outcome.published["publish"], 2_000, "{recovery}");
        assert!(
            outcome.flow.latency.max < Span::millis(2_500),
            "{recovery}: {:?}",
            outcome.flow.latency
        );
    }
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_tuples_that_are_held_survive_crashes() {
    let scenario = scenario("swarm-lookups", &["input.words.count=2000"]);
    for seed in 0..15 {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        assert!(outcome.published["publish"] >= 2_000, "{:?}", outcome.published);
    }
}

#[test]
fn a_checkpoint_does_not_wait_for_acks() {
    let defaults = ["acking.message-timeout=30s", "acking.max-pending=10000"];
    let settings = [&["draw=[]", "recovery=checkpoints"][..], &defaults].concat();
    let scenario = catalog::load("swarm-lookups", &settings).unwrap();
    let text = scenario.topology(&Default::default()).unwrap_err().to_string();
    assert!(text.contains("`lookup` acks its tuples manually"), "{text}");
}
