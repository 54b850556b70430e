//! Tests of `[[draw]]` alternatives and randomised knobs.

use super::*;

/// A scenario with two choices.
const TEXT: &str = r#"
name = "choices"
topology.name = "word-count"
input = { rate = "1k/s", words = { count = 1_000 } }
cluster.workers = 3

[[draw]]
name = "interval"
one-of = [{ checkpoint.interval = "1s" }, { checkpoint = { interval = "3s", retained = 2 } }]

[[draw]]
name = "width"
one-of = [
    { label = "narrow", topology.parallelism.count = 2 },
    { label = "wide", topology.parallelism.count = 8, cluster.workers = 5 },
]
"#;

#[test]
fn each_seed_draws_one_of_each_and_all_are_drawn() {
    let scenario = Scenario::parse(TEXT, "choices.toml").unwrap();
    assert_eq!(scenario.checkpoint.interval, Span::secs(2), "nothing is drawn without a seed");
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..40 {
        let drawn = scenario.with_drawn_settings(seed);
        let (interval, retained) = (drawn.checkpoint.interval, drawn.checkpoint.retained);
        let (count, workers) = (drawn.topology.parallelism["count"], drawn.cluster.workers);
        assert_eq!(retained, if interval == Span::secs(3) { 2 } else { 1 });
        assert_eq!(workers, if count == 8 { 5 } else { 3 });
        assert_eq!(drawn.drew["width"], if count == 8 { "wide" } else { "narrow" });
        assert_eq!(drawn.with_drawn_settings(seed + 1), drawn, "what is drawn stays");
        seen.insert((drawn.drew["interval"].clone(), drawn.drew["width"].clone()));
    }
    let intervals: std::collections::BTreeSet<_> = seen.iter().map(|(i, _)| i.as_str()).collect();
    assert_eq!(intervals.into_iter().collect::<Vec<_>>(), ["1s", "3s, retained 2"]);
    assert_eq!(seen.len(), 4, "the choices are independent");
}

#[test]
fn what_a_person_sets_is_laid_over_what_is_drawn() {
    let set = ["checkpoint.interval=7s"];
    let scenario = Scenario::parse_with(TEXT, "choices.toml", &set).unwrap();
    for seed in 0..8 {
        assert_eq!(scenario.with_drawn_settings(seed).checkpoint.interval, Span::secs(7));
    }
}

#[test]
fn a_choice_that_makes_no_sense_is_refused_when_it_is_read() {
    let wrong = |from: &str, to: &str| {
        Scenario::parse(&TEXT.replace(from, to), "choices.toml").unwrap_err().to_string()
    };
    let unknown = wrong("retained = 2", "retaned = 2");
    assert!(unknown.contains("unknown key `retaned`"), "{unknown}");
    assert!(unknown.contains("did you mean `retained`?"), "{unknown}");
    let zero = wrong("cluster.workers = 5", "cluster.workers = 0");
    assert!(zero.contains("drawing 1s, wide: 0 is out of range for `workers`"), "{zero}");
    let all = TEXT.find("one-of = [{").zip(TEXT.find("} }]\n")).map(|(a, b)| &TEXT[a..b + 4]);
    let empty = wrong(all.unwrap(), "one-of = []");
    assert!(empty.contains("`one-of` is empty"), "{empty}");
}

/// Parses [`TEXT`] with randomised knobs enabled in `share` of all seeds.
fn with_knobs(share: &str, settings: &[&str]) -> Scenario {
    let text = format!("random-knobs = '{share}'{TEXT}");
    Scenario::parse_with(&text, "choices.toml", settings).unwrap()
}

#[test]
fn every_knob_value_is_drawn_by_some_seed() {
    let mut missing = std::collections::BTreeSet::new();
    for DrawSpec { name, one_of, .. } in DrawSpec::random_knobs() {
        missing.extend(one_of.into_iter().map(|alternative| (name.clone(), alternative.label)));
    }
    let scenario = with_knobs("50%", &[]);
    for seed in 0..60 {
        let drawn = scenario.with_drawn_settings(seed);
        assert!((8..28).contains(&drawn.drew.len()), "{:?}", drawn.drew);
        assert_eq!(drawn.with_drawn_settings(seed + 1), drawn, "what is drawn stays");
        drawn.drew.into_iter().for_each(|choice| _ = missing.remove(&choice));
    }
    assert!(missing.is_empty(), "{missing:?}");
}

#[test]
fn knob_values_replace_defaults_only_and_contradict_nothing() {
    let set = ["flow.batch=100", "cluster.detector=fixed", "checkpoint.timeout=400ms"];
    let (scenario, usual) = (with_knobs("100%", &set), with_knobs("0%", &set));
    for seed in 0..8 {
        let (drawn, usual) = (scenario.with_drawn_settings(seed), usual.with_drawn_settings(seed));
        assert_eq!(drawn.flow.batch, 100, "it is stated");
        assert_eq!(drawn.cluster.heartbeat_timeout, usual.cluster.heartbeat_timeout);
        let retained = if usual.checkpoint.retained == 2 { 2 } else { 3 };
        assert_eq!(drawn.checkpoint.retained, retained, "an alternative states it, or none");
        assert!(drawn.disk.sync < Span::millis(20), "no checkpoint would complete in time");
        assert_ne!(drawn.flow.flush, usual.flow.flush);
    }
}

#[test]
fn a_scenario_built_in_rust_has_no_random_knobs() {
    let built =
        Scenario { origin: SourceText::default(), draws: Vec::new(), ..with_knobs("1%", &[]) };
    let problem = built.check().unwrap_err().to_string();
    assert!(problem.contains("write the scenario in TOML"), "{problem}");
}

#[test]
fn a_change_in_rust_that_seeds_would_lose_is_an_error() {
    let mut scenario = Scenario::parse(TEXT, "choices.toml").unwrap();
    scenario.draws.pop();
    assert_eq!(scenario.check(), Ok(()));
    scenario.cluster.workers = 7;
    let problem = scenario.check().unwrap_err().to_string();
    assert!(problem.contains("`cluster` was changed in Rust"), "{problem}");
    assert_eq!(
        scenario.set("cluster.workers=7").unwrap().with_drawn_settings(0).cluster.workers,
        7
    );
}
