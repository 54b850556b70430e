use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_format::scenario::Role;
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::{Cause, Verdict};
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

#[test]
fn a_row_is_read_as_it_was_written() {
    let (setup, outcome) = failed_run();
    let row = run_row(&outcome, &setup.scenario, &setup.topology);
    let to_line = |row: &RunRow| serde_json::to_string(row).unwrap() + "\n";
    let line = to_line(&row);
    assert_eq!(line.matches('\n').count(), 1);
    assert!(line.starts_with(r#"{"scenario":"flight-delays","seed":"7","verdict":"failed","#));
    let again: RunRow = serde_json::from_str(&line).unwrap();
    assert_eq!(again, row);
    assert_eq!(to_line(&again), line);
    let inconclusive = Some(InconclusiveSummary {
        cause: Cause::OutOfBudget.name().to_string(),
        reason: "outputs-destroyed".to_string(),
        why: "gone".to_string(),
        proofs: vec!["all of it".to_string()],
    });
    for (verdict, inconclusive) in [(Verdict::Passed, None), (Verdict::Inconclusive, inconclusive)]
    {
        let row = RunRow { verdict, inconclusive, violation: None, ..row.clone() };
        assert_eq!(serde_json::from_str::<RunRow>(&to_line(&row)).unwrap(), row);
    }
}

#[test]
fn a_signature_has_invariant_and_component() {
    let (setup, mut outcome) = failed_run();
    let signature = |outcome: &RunOutcome| {
        run_row(outcome, &setup.scenario, &setup.topology).failure().unwrap().clone()
    };
    let first = signature(&outcome);
    assert_eq!((first.invariant.as_str(), first.component.as_str()), ("legal-order", "flights"));
    outcome.findings.violations[0].subject = Subject::Role(Role::Worker);
    assert_eq!(signature(&outcome).component, "worker");
}
