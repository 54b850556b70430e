use stormglass_format::scenario::{FaultSpec, InputSource};
use stormglass_generators::DrawScenario;
use stormglass_generators::faults;
use stormglass_inputs::records;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;
use stormglass_topologies::flights::Flight;

use super::*;

/// `load` relies on this.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_every_shipped_scenario_is_valid() {
    for entry in ENTRIES.iter().chain(BUGS).chain(FIGURES) {
        let scenario = Scenario::parse(entry.text, entry.name).and_then(jobs::validate);
        assert_eq!(
            scenario.unwrap_or_else(|problem| panic!("{problem}")),
            entry.scenario().unwrap()
        );
    }
}

#[test]
fn every_shipped_scenario_can_be_planned() {
    for entry in list() {
        let scenario = entry.scenario().unwrap_or_else(|problem| panic!("{problem}"));
        assert_eq!(scenario.name, entry.name);
        assert!(!scenario.summary.is_empty());
        let topology = scenario.topology(&Registry::default()).unwrap();
        assert_eq!(topology.name(), scenario.topology.name);
        let duration = match scenario.input.source {
            // The records come from another run.
            InputSource::Topic { .. } => Span::secs(40),
            _ => records::duration(&records::for_input(&scenario, 7, &file).unwrap()),
        };
        let plan = faults::plan(&scenario.drawn(7), &topology, 7, duration).unwrap();
        let certain = scenario.faults.iter().filter(|fault| fault.chance == FaultSpec::CERTAIN);
        let min_faults: u32 = certain.map(|fault| fault.times.min % u32::MAX).sum();
        assert!(plan.faults.len() >= min_faults as usize);
        assert_eq!(plan.operations.len(), scenario.drawn(7).operations.len());
    }
}

/// Settings are drawn before the topology is known.
#[test]
fn random_knobs_fit_every_shipped_topology() {
    for entry in list().iter().filter(|entry| entry.text.contains("random-knobs")) {
        let scenario = load(entry.name, &["random-knobs=100%"]).unwrap();
        for seed in 0..3 {
            let topology = scenario.drawn(seed).topology(&Registry::default());
            topology.unwrap_or_else(|problem| panic!("{problem}"));
        }
    }
}

#[test]
fn the_sizes_are_those_documented() {
    let size = |name: &str| {
        let log = records::for_input(&load(name, &[] as &[&str]).unwrap(), 1, &file).unwrap();
        (log.len(), log.partitions.len(), records::duration(&log).to_string())
    };
    assert_eq!(size("flight-delays"), (20_000, 4, "100s".to_string()));
    assert_eq!(size("reference"), (60_000, 4, "60s".to_string()));
    assert_eq!(size("word-count"), (20_000, 4, "20s".to_string()));
}

#[test]
fn every_shipped_row_is_a_flight() {
    let text = file("flights.csv").unwrap().into_text("flights.csv").unwrap();
    let rows = text.lines().skip(1);
    assert!(rows.clone().all(|row| Flight::parse(row).is_ok()));
    assert_eq!(rows.count(), 20_000);
}

#[test]
fn a_mistyped_name_gets_the_nearest() {
    let problem = load("wordcount", &[] as &[&str]).unwrap_err();
    insta::assert_snapshot!(problem, @r#"
    unknown scenario `wordcount`
    help: did you mean `word-count`?
    "#);
    let why = file("flight.csv").err().unwrap();
    assert_eq!(why, "there is no file `flight.csv`; did you mean `flights.csv`?");
}
