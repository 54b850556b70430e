use stormglass_engine::planted::PlantedBug;
use stormglass_format::{catalog, generate, input};
use stormglass_topologies::Registry;

use super::{ALL, Bug, BugSite, ExpectedCheck};

#[test]
fn every_engine_bug_is_in_the_matrix_once() {
    for &planted in PlantedBug::ALL {
        let rows = ALL.iter().filter(|bug| bug.site == BugSite::Bug(planted));
        let rows: Vec<&Bug> = rows.collect();
        assert!(matches!(rows[..], [bug] if bug.name == planted.name()), "{planted}: {rows:?}");
    }
}

#[test]
fn every_row_has_source_description_and_check() {
    for bug in ALL {
        assert!(!bug.source.is_empty() && !bug.description.is_empty(), "{bug:?}");
        assert!(!matches!(bug.checker, ExpectedCheck::Invariants([])), "{bug:?}");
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
        let log = scenario.input(7, &catalog::file).unwrap();
        scenario.topology(&Registry::default()).unwrap();
        generate::plan(&scenario.drawn(7), 7, input::duration(&log)).unwrap();
    }
}
