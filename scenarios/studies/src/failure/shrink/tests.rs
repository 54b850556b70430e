use proptest::prelude::*;
use stormglass_format::scenario::Scenario;
use stormglass_format::units::rounded;
use stormglass_generators::DrawScenario;
use stormglass_scenarios::catalog;
use stormglass_sim::time::{Instant, Span};

use super::numbers::round_numbers_between;
use super::rounding::round_to_step;
use super::text::ScenarioKeys;

proptest! {
    #[test]
    fn numbers_get_smaller_and_rounder(floor in 0u64..10_000, more in 1u64..100_000) {
        let now = floor + more;
        let numbers = round_numbers_between(floor, now);
        prop_assert!(numbers.is_sorted());
        for n in numbers {
            prop_assert!(floor < n && n < now);
            prop_assert_eq!(rounded(n, 1), n);
        }
    }
}

#[test]
fn numbers_are_rounded_to_digits_and_instants_to_multiples() {
    for (n, digits, to) in
        [(0, 1, 0), (7, 1, 7), (13, 1, 10), (17, 1, 20), (98, 1, 100), (1_374, 2, 1_400)]
    {
        assert_eq!(rounded(n, digits), to, "{n} to {digits} digits");
    }
    let near = |ms: u64, step| round_to_step(Instant(ms * 1_000_000), step).nanos() / 1_000_000;
    assert_eq!(near(1_374, Span::secs(1)), 1_000);
    assert_eq!(near(1_674, Span::secs(1)), 2_000);
    assert_eq!(near(1_374, Span::millis(100)), 1_400);
    assert_eq!(near(400, Span::secs(1)), 1_000, "never at once");
}

/// Printing a scenario's keys and parsing them again preserves the settings that the seed drew.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_scenario_of_the_catalog_can_be_written_as_its_seed_has_it() {
    for name in catalog::list().iter().map(|entry| entry.name) {
        let scenario = catalog::load(name, &["input.partitions=3"]).expect("in the catalog");
        for seed in 0..6 {
            let drawn = scenario.drawn(seed);
            let text = ScenarioKeys::from_source(&drawn.origin).expect("it has a text").to_toml();
            let again = Scenario::parse(&text, "again.toml");
            let again = again.unwrap_or_else(|problem| panic!("{name}: {problem}\n{text}"));
            let mut expected = drawn;
            (expected.summary, expected.buggify.0) = (String::new(), 0);
            expected.faults.clear();
            expected.chaos.clear();
            expected.drew.clear();
            assert_eq!(again.drawn(seed), expected, "{text}");
        }
    }
}

#[test]
fn keys_are_set_and_taken_away() {
    let scenario = catalog::load("swarm", &[] as &[&str]).expect("in the catalog");
    let mut text = ScenarioKeys::from_source(&scenario.drawn(3).origin).expect("it has a text");
    text.set("cluster.workers", 1);
    text.set("a.b.c", "x");
    text.remove("phases");
    text.remove("no.such");
    let toml = text.to_toml();
    assert!(toml.starts_with("name = \"swarm\"\nguarantee = "), "{toml}");
    assert!(toml.contains("\ncluster.workers = 1\n") && toml.contains("\na.b.c = \"x\"\n"));
    assert!(!toml.contains("phases") && !toml.contains("chaos"), "{toml}");
}
