//! Verdicts are correct at production scale. A few scenarios of each kind run by default;
//!
//!     STORMGLASS_PRODUCTION=200 cargo test --release -p stormglass-tests --test it -- \
//!         --include-ignored production
//!
//! runs 200 of each, and a quarter of that number with overload.

use std::ops::Range;

use stormglass_studies::planted_bugs;
use stormglass_tests::production::scenario;
use stormglass_tests::runs::{range_from_env, setup};
use stormglass_verdict::bottleneck::Bottleneck;

fn scenario_numbers(default: Range<u64>) -> Range<u64> {
    range_from_env("STORMGLASS_PRODUCTION", default)
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_jobs_that_keep_up_pass() {
    let check = |number| {
        let outcome = setup(&scenario(number, (5, 90), ""), number).run();
        (outcome.verdict.name() != "passed").then(|| format!("{number}: {:?}", outcome.findings))
    };
    let failures: Vec<String> = scenario_numbers(1..4).filter_map(check).collect();
    assert!(failures.is_empty(), "{}: {failures:#?}", failures.len());
}

#[test]
#[ignore = "slow: over ten seconds"]
fn overload_is_named_with_its_component() {
    let check = |number| {
        let setup = setup(&scenario(number, (120, 300), ""), number);
        let topology = setup.topology.clone();
        let outcome = setup.run();
        let named = match outcome
            .shortfall
            .filter(|rates| !rates.is_tolerable)
            .and_then(|rates| rates.bottleneck)
        {
            Some(Bottleneck::Task(task)) => &topology.component_of(task).name,
            _ => "none",
        };
        (named != "count").then(|| format!("{number}: {:?}", outcome.findings))
    };
    let failures: Vec<String> = scenario_numbers(0..8).step_by(4).filter_map(check).collect();
    assert!(failures.is_empty(), "{}: {failures:#?}", failures.len());
}

#[test]
fn a_planted_bug_is_found_after_a_crash() {
    let crash = "[[fault]]\nat = \"30%..80%\"\ncrash = { who = \"worker-of:words\" }";
    let (mut restored, mut failing) = (0, 0);
    for number in scenario_numbers(2..4) {
        let mut setup = setup(&scenario(number, (5, 90), crash), number);
        setup.bugs =
            vec![planted_bugs::find_engine_bug("restore-one-too-far").expect("it is planted")];
        let outcome = setup.run();
        if outcome.restored_checkpoints() > 0 {
            restored += 1;
            failing += u64::from(outcome.verdict.is_failure());
        }
    }
    println!("{failing} of {restored} that restored a checkpoint fail");
    assert!(failing * 10 >= restored * 9, "{failing} of {restored}");
}
