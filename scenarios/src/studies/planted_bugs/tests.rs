use stormglass_engine::planted::PlantedBug;
use stormglass_format::{catalog, generate, input};
use stormglass_topologies::Registry;

use super::{ALL, Bug, Checker, Plant};

#[test]
fn every_place_in_the_engine_is_in_the_matrix_once() {
    for &planted in PlantedBug::ALL {
        let rows = ALL.iter().filter(|bug| bug.plant == Plant::Bug(planted));
        let rows: Vec<&Bug> = rows.collect();
        assert!(matches!(rows[..], [bug] if bug.name == planted.name()), "{planted}: {rows:?}");
    }
}

#[test]
fn every_row_says_where_and_who() {
    for bug in ALL {
        assert!(!bug.source.is_empty() && !bug.story.is_empty(), "{bug:?}");
        assert!(!matches!(bug.checker, Checker::Invariants([])), "{bug:?}");
    }
}

#[test]
fn every_directed_scenario_can_be_planned_and_serves_a_bug() {
    for entry in catalog::of_bugs() {
        let scenario = entry.scenario().unwrap_or_else(|problem| panic!("{problem}"));
        assert_eq!(scenario.name, entry.name);
        assert!(!scenario.summary.is_empty());
        assert!(ALL.iter().any(|bug| bug.scenario == entry.name), "{} serves none", entry.name);
        assert!(catalog::list().iter().all(|shipped| shipped.name != entry.name));
        let log = scenario.input(7, &catalog::file).unwrap();
        scenario.topology(&Registry::default()).unwrap();
        generate::plan(&scenario.drawn(7), 7, input::duration(&log)).unwrap();
    }
}
