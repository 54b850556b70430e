//! Checkpoints in an object store.

use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::Cause;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, scenario, setup};

/// Throttled requests are retried until the checkpoint completes.
#[test]
fn a_limit_of_requests_delays_checkpoints() {
    let settings = ["fault=[]", "input.words.count=8000", "topology.parallelism.count=2"];
    let duration = |limit: &str| {
        let limit = format!("store.objects.requests={limit}");
        let settings = [&settings[..], &[&limit]].concat();
        let outcome = setup(&scenario("objects", &settings), 1).run();
        assert_passes(&outcome);
        outcome.checkpoints.duration.max
    };
    let (free, limited) = (duration("3500/s"), duration("10/s"));
    assert!(limited > free + Span::millis(500), "{free} without and {limited} with a limit");
}

/// A request limit under which no checkpoint can complete is overload, not an engine bug.
#[test]
fn too_few_requests_are_no_bug() {
    let settings = ["fault=[]", "input.words.count=4000", "store.objects.requests=5/s"];
    let outcome = setup(&scenario("objects", &settings), 1).run();
    let Some(why) = outcome.inconclusive_reason() else { panic!("{:?}", outcome.findings) };
    assert_eq!(why.cause, Cause::Overloaded, "{why:?}");
}

#[test]
fn an_object_store_is_one_service() {
    let wrong = catalog::load("objects", &["cluster.stores=2"]).unwrap_err().to_string();
    assert!(wrong.contains("a single service"), "{wrong}");
}
