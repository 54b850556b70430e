//! Micro-batches that add to tables: the guarantee of each combination of spout kind and state
//! kind.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_tests::runs::{assert_holds, scenario, setup};

/// Returns a scenario in which workers crash after sums are written and before the checkpoint
/// completes.
fn batches(spout: &str, state: &str, guarantee: &str) -> Arc<Scenario> {
    let kinds = format!("micro-batches={{ spout = \"{spout}\", state = \"{state}\" }}");
    scenario("batches", &[&kinds, &format!("guarantee={guarantee}")])
}

#[test]
#[ignore = "slow: a few seconds"]
fn the_kinds_of_spout_and_state_decide_whether_records_count_again() {
    let counted_again = |spout, state, guarantee| {
        let scenario = batches(spout, state, guarantee);
        let of_seed = |seed| {
            let outcome = setup(&scenario, seed).run();
            assert_holds(&outcome);
            outcome.duplicates.outputs
        };
        (0..6).map(of_seed).sum::<u64>()
    };
    for (spout, state) in
        [("transactional", "transactional"), ("transactional", "opaque"), ("opaque", "opaque")]
    {
        assert_eq!(counted_again(spout, state, "exactly-once"), 0, "{spout}, {state}");
    }
    for (spout, state) in [("transactional", "plain"), ("opaque", "plain"), ("plain", "opaque")] {
        assert!(counted_again(spout, state, "at-least-once") > 0, "{spout}, {state}");
    }
}
