//! Verdicts with the numbers of production are right. A few scenarios of each kind run here;
//!
//!     STORMGLASS_PRODUCTION=200 cargo test --release -p stormglass-tests --test it production
//!
//! runs 200 of each, and a quarter of that number with overload.

use std::ops::Range;

use stormglass_scenarios::outcome::{Verdict, Why};
use stormglass_scenarios::studies::planted_bugs;
use stormglass_tests::production::scenario;
use stormglass_tests::runs::{numbers, setup};

fn scenarios(usual: Range<u64>) -> Range<u64> {
    numbers("STORMGLASS_PRODUCTION", usual)
}

#[test]
fn jobs_that_keep_up_hold() {
    let wrong = |number| {
        let outcome = setup(&scenario(number, (5, 90), ""), number).run();
        (outcome.verdict.name() != "holds").then(|| format!("{number}: {:?}", outcome.verdict))
    };
    let wrong: Vec<String> = scenarios(1..4).filter_map(wrong).collect();
    assert!(wrong.is_empty(), "{}: {wrong:#?}", wrong.len());
}

#[test]
fn overload_is_named_with_its_component() {
    let wrong = |number| {
        let setup = setup(&scenario(number, (120, 300), ""), number);
        let topology = setup.topology.clone();
        let outcome = setup.run();
        let named = match outcome.unjudged().map(|unjudged| &unjudged.why) {
            Some(Why::Overloaded { component, .. }) => &topology.component(*component).name,
            _ => "none",
        };
        (named != "count").then(|| format!("{number}: {:?}", outcome.verdict))
    };
    let wrong: Vec<String> = scenarios(0..8).step_by(4).filter_map(wrong).collect();
    assert!(wrong.is_empty(), "{}: {wrong:#?}", wrong.len());
}

#[test]
fn a_planted_bug_is_found_after_a_crash() {
    let crash = "[[fault]]\nat = \"30%..80%\"\ncrash = { who = \"worker-of:words\" }";
    let (mut restored, mut broken) = (0, 0);
    for number in scenarios(2..4) {
        let mut setup = setup(&scenario(number, (5, 90), crash), number);
        setup.bugs = vec![planted_bugs::bug("restore-one-too-far").expect("it is planted")];
        let outcome = setup.run();
        if outcome.restored_checkpoints() > 0 {
            restored += 1;
            broken += u64::from(matches!(outcome.verdict, Verdict::Broken { .. }));
        }
    }
    println!("{broken} of {restored} that restored a checkpoint are broken");
    assert!(broken * 10 >= restored * 9, "{broken} of {restored}");
}
