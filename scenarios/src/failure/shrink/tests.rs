use proptest::prelude::*;
use stormglass_format::scenario::Scenario;
use stormglass_format::units::rounded;
use stormglass_sim::time::{Instant, Span};

use super::ddmin::ddmin;
use super::numbers::round_numbers_between;
use super::rounding::round_to_step;
use super::text::ScenarioKeys;
use crate::catalog;

/// Shrinks `0..count`. Returns the remaining elements and the number of lists tested.
fn shrink_range(count: u32, fails: impl Fn(&[u32]) -> bool) -> (Vec<u32>, usize) {
    let mut tested = 0;
    let left = ddmin((0..count).collect(), &mut |lists| {
        let found = lists.iter().position(|list| fails(list));
        tested += found.map_or(lists.len(), |at| at + 1);
        found
    });
    (left, tested)
}

#[test]
fn a_list_shrinks_to_what_matters() {
    assert_eq!(shrink_range(0, |_| true).0, [0u32; 0]);
    assert_eq!(shrink_range(21, |_| true), (vec![], 1), "nothing matters");
    assert_eq!(shrink_range(1, |list| !list.is_empty()).0, [0]);
    for one in 0..21 {
        let (left, tested) = shrink_range(21, |list| list.contains(&one));
        assert_eq!(left, [one]);
        assert!(tested <= 12, "{tested} lists for {one}");
    }
    assert_eq!(shrink_range(21, |list| list.contains(&3) && list.contains(&20)).0, [3, 20]);
    assert_eq!(shrink_range(8, |list| list.len() == 8).0.len(), 8, "all matter");
    // Any two of three elements cause the failure.
    let two = |list: &[u32]| list.iter().filter(|n| [2, 9, 15].contains(*n)).count() >= 2;
    assert_eq!(shrink_range(21, two).0.len(), 2);
}

#[test]
fn a_list_stays_as_it_is_when_nobody_tests_any_more() {
    let mut left = 3;
    let list = ddmin((0..64).collect(), &mut |lists| {
        left -= 1;
        (left > 0).then(|| lists.iter().position(|list| list.contains(&40))).flatten()
    });
    assert!(list.contains(&40) && (2..64).contains(&list.len()), "{list:?}");
}

proptest! {
    #[test]
    fn whatever_matters_together_is_found(
        count in 1u32..60,
        wanted in prop::collection::btree_set(0u32..60, 0..6),
    ) {
        let wanted: Vec<u32> = wanted.into_iter().filter(|n| *n < count).collect();
        let (left, _) = shrink_range(count, |list| wanted.iter().all(|n| list.contains(n)));
        prop_assert_eq!(left, wanted);
    }

    /// For any predicate, the result still fails and is 1-minimal.
    #[test]
    fn nothing_can_be_left_out_alone(
        count in 1u32..24,
        salt in any::<u64>(),
    ) {
        let mix = |hash: u64, n: &u32| (hash ^ u64::from(*n)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let hash = |list: &[u32]| list.iter().fold(salt, mix);
        let fails = |list: &[u32]| list.len() == count as usize || hash(list) >> 61 == 0;
        let (left, _) = shrink_range(count, fails);
        prop_assert!(fails(&left));
        for at in 0..left.len() {
            let mut without = left.clone();
            without.remove(at);
            prop_assert!(!fails(&without), "{left:?} does without its {at}-th");
        }
    }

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
fn every_scenario_of_the_catalog_can_be_written_as_its_seed_has_it() {
    for name in catalog::list().iter().map(|entry| entry.name) {
        let scenario = catalog::load(name, &["input.partitions=3"]).expect("in the catalog");
        for seed in 0..6 {
            let drawn = scenario.drawn(seed);
            let text = ScenarioKeys::from_source(&drawn.origin).expect("it has a text").to_toml();
            let again = Scenario::parse(&text, "again.toml");
            let again = again.unwrap_or_else(|problem| panic!("{name}: {problem}\n{text}"));
            let mut expected = drawn;
            (expected.summary, expected.rare_events.0) = (String::new(), 0);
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
