//! The audit catches each planted bug of the operators of the Rust API.

use stormglass_api::operators::bugs;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_verdict::finding::Invariant;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_each_is_caught_beside_a_sum_of_floats_a_tie_and_a_time_to_live() {
    let scenario = scenario("operators", &["input.generator.name=late"]);
    assert_passes(&setup(&scenario, 0).run());
    // Only micro-batches have batch windows, for which the matrix of bugs has another job.
    for &bug in bugs::ALL.iter().filter(|bug| **bug != bugs::BATCH_WINDOW_KEPT) {
        let violated = (0..4).find_map(|seed| {
            let outcome = Setup { bugs: vec![bug], ..setup(&scenario, seed) }.run();
            outcome.violations().first().map(|violation| violation.invariant())
        });
        assert_eq!(violated, Some(Invariant::OperatorEqualsSpecification), "{bug:?}");
    }
}
