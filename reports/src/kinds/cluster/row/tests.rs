use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_format::scenario::Role;
use stormglass_harness::campaign::tally::Tally;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_studies::planted_bugs;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Subject;

use super::*;

/// Runs ten virtual seconds of flights, with a crash and a planted bug that every restore reaches.
fn failed_run() -> (Setup, RunOutcome) {
    let settings =
        ["input.csv.limit=2000", "checkpoint.interval=500ms", "fault.4.slow-disk.for=1s"];
    let scenario = Arc::new(catalog::load("flight-delays", &settings).unwrap());
    let bug: PlantedBug = planted_bugs::find_engine_bug("restore-one-too-far").unwrap();
    let mut setup = Setup::new(&scenario, &Registry::default(), &catalog::file, 7).unwrap();
    setup.bugs.push(bug);
    (setup.clone(), setup.run())
}

fn row(setup: &Setup, outcome: &RunOutcome) -> RunRow {
    run_row(&Report::of_run(setup, outcome, ""), Obligations::default())
}

#[test]
fn a_row_is_one_line_and_its_counts_are_read_from_their_sum() {
    let (setup, outcome) = failed_run();
    let line = serde_json::to_string(&row(&setup, &outcome)).unwrap();
    assert!(line.starts_with(r#"{"scenario":"flight-delays","seed":"7","verdict":"failed","#));
    let mut tally = Tally::default();
    (0..3).for_each(|_| tally.add(&mut row(&setup, &outcome)));
    let sum = RunCounts::deserialize(&tally.counts).unwrap();
    assert_eq!(sum.coordinators, BTreeMap::from([(outcome.coordinators, 3)]));
    assert_eq!(sum.suspicions, 3 * outcome.detection.suspicions);
    assert_eq!(sum.restored_checkpoints.median(), Some(outcome.restored_checkpoints()));
}

#[test]
fn a_signature_has_invariant_and_component() {
    let (setup, mut outcome) = failed_run();
    let signature = |outcome: &RunOutcome| row(&setup, outcome).failure().unwrap().clone();
    let first = signature(&outcome);
    assert_eq!((first.invariant.as_str(), first.component.as_str()), ("legal-order", "flights"));
    outcome.findings.violations[0].subject = Subject::Role(Role::Worker);
    assert_eq!(signature(&outcome).component, "worker");
}
