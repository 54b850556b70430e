//! Buggify points of the engine are enabled by name, selected by the seed, and never violate an
//! invariant.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::planted::BuggifyPoint;
use stormglass_format::plan::Plan;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_topologies::Registry;

fn scenario_with(settings: &[&str]) -> Arc<Scenario> {
    let short = ["input.words.count=8000", "cluster.coordinators=3", "checkpoint.interval=300ms"];
    scenario("reference", &[&short, settings].concat())
}

fn fired(outcome: &RunOutcome) -> BTreeMap<&'static str, u64> {
    outcome.buggify_points.iter().copied().collect()
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_all_buggify_points_fire_and_break_nothing() {
    let mut all: BTreeMap<&str, u64> = BTreeMap::new();
    for backend in ["file", "log"] {
        let backend = format!("state.backend={backend}");
        let scenario = scenario_with(&[&backend, "buggify=100%"]);
        for seed in 0..4 {
            let outcome = setup(&scenario, seed).run();
            assert_passes(&outcome);
            for (name, times) in fired(&outcome) {
                *all.entry(name).or_default() += times;
            }
        }
    }
    let never: Vec<_> = BuggifyPoint::ALL.iter().filter(|event| all[event.name()] == 0).collect();
    assert!(never.is_empty(), "these never happen: {never:?} of {all:?}");
}

#[test]
fn the_seed_selects_the_enabled_buggify_points() {
    let scenario = scenario_with(&["buggify=25%"]);
    let drawn = |seed| setup(&scenario, seed).plan.buggify_points;
    let numbers: Vec<usize> = (0..40).map(|seed| drawn(seed).len()).collect();
    let mean = numbers.iter().sum::<usize>() as f64 / numbers.len() as f64;
    let all = BuggifyPoint::ALL.len() as f64;
    assert!((mean - all / 4.0).abs() < all / 10.0, "{numbers:?}");
    assert!(
        scenario_with(&[]).buggify.0 == 0
            && setup(&scenario_with(&[]), 1).plan.buggify_points.is_empty()
    );
}

#[test]
fn buggify_points_round_trip_through_a_plan() {
    let scenario = scenario_with(&["buggify=100%"]);
    let first = setup(&scenario, 3).run();
    let json = first.plan.to_json();
    assert!(json.contains("\"fetch-short\""), "{json}");
    let plan = Plan::from_json(&json, "plan.json").unwrap();
    let run = |plan| {
        let setup = Setup::with_plan(&scenario, &Registry::default(), &catalog::file, plan);
        setup.unwrap().run()
    };
    assert_eq!(run(plan).digest, first.digest);
    let mut fewer = Plan::from_json(&json, "plan.json").unwrap();
    fewer.buggify_points.retain(|event| *event != BuggifyPoint::FetchShort);
    let fewer = run(fewer);
    assert_ne!(fewer.digest, first.digest);
    assert!(!fired(&fewer).contains_key("fetch-short"));
    let wrong = json.replace("fetch-short", "fetch-shirt");
    let problem = Plan::from_json(&wrong, "plan.json").unwrap_err().to_string();
    assert!(problem.contains("fetch-short"), "{problem}");
}
