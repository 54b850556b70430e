use std::collections::BTreeSet;

use stormglass_generators::{DrawScenario, faults};
use stormglass_inputs::records;
use stormglass_scenarios::catalog;
use stormglass_sim::node::BugId;
use stormglass_topologies::Registry;

use super::{ALL, engine_bugs};

#[test]
fn no_two_bugs_have_the_same_id() {
    let ids: BTreeSet<u64> = engine_bugs().map(BugId::id).collect();
    assert_eq!(ids.len(), engine_bugs().count());
}

#[test]
fn every_bug_has_source_and_description() {
    for bug in engine_bugs().map(|bug| bug.declaration) {
        assert!(!bug.source.is_empty() && !bug.description.is_empty(), "{bug:?}");
    }
}

#[test]
fn every_directed_scenario_can_be_planned_and_serves_a_bug() {
    for entry in catalog::bug_scenarios() {
        let scenario = entry.scenario().unwrap_or_else(|problem| panic!("{problem}"));
        assert_eq!(scenario.name, entry.name);
        assert!(!scenario.summary.is_empty());
        assert!(ALL.iter().any(|bug| bug.scenario == entry.name), "{} serves none", entry.name);
        assert!(catalog::list().iter().all(|shipped| shipped.name != entry.name));
        let log = records::for_input(&scenario, 7, &catalog::file).unwrap();
        let topology = scenario.topology(&Registry::default()).unwrap();
        faults::plan(&scenario.drawn(7), &topology, 7, records::duration(&log)).unwrap();
    }
}
