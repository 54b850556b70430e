use std::sync::Arc;

use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::Registry;

use super::*;
use crate::sweep::SweepRow;

#[test]
fn assumptions_are_read_off_the_scenario() {
    let interval = catalog::load("interval", &[] as &[&str]).unwrap();
    let assumptions = FormulaParameters::of(&interval).unwrap();
    assert_eq!(assumptions, FormulaParameters { cost: 1.0, mtbf: 20.0, restart: 1.0 });
    assert!((assumptions.optimal_period() - 6.68).abs() < 0.01);
    assert!((assumptions.young() - 7.32).abs() < 0.01);
    assert!((assumptions.daly() - 6.68).abs() < 0.05);
    let other = catalog::load("word-count", &[] as &[&str]).unwrap();
    assert_eq!(FormulaParameters::of(&other), None);
}

/// The model uses the actual failure times, so randomness cannot cause a difference.
#[test]
fn a_run_follows_the_model_of_its_failures() {
    let settings = [
        "input.words.count=4000",
        "checkpoint.interval=7s",
        "checkpoint.adaptive.min=7s",
        "checkpoint.adaptive.max=7s",
    ];
    let scenario = Arc::new(catalog::load("interval", &settings).unwrap());
    let outcome = Setup::new(&scenario, &Registry::default(), &catalog::file, 1).unwrap().run();
    let facts = SweepFacts::of(&outcome, &scenario);
    let deviation = facts.useful_ppm.abs_diff(facts.model_ppm.unwrap());
    assert!(deviation < 10_000, "{facts:?}");
    // The model does not apply to an adaptive interval.
    let adaptive = Arc::new(catalog::load("interval", &["input.words.count=300"]).unwrap());
    assert_eq!(model_ppm(&outcome, &adaptive), None);
}

#[test]
fn what_is_measured_is_held_against_the_formula() {
    let assumptions = FormulaParameters { cost: 1.0, mtbf: 20.0, restart: 1.0 };
    let run = |useful_ppm, checkpoint: u64| SweepRow {
        cell: 0,
        at: Vec::new(),
        seed: 0,
        facts: SweepFacts {
            useful_ppm,
            model_ppm: Some(700_000),
            checkpoint: [1, checkpoint, checkpoint, checkpoint],
            downtime: (1, 3_000_000_000),
            faults: 7,
            ..SweepFacts::default()
        },
    };
    let second = 1_000_000_000;
    let point = CellResults {
        runs: vec![run(690_000, 3 * second), run(710_000, 3 * second)],
        ..CellResults::default()
    };
    let [compared] = compare(assumptions, &[(7.0, &point)])[..] else { panic!() };
    assert_eq!((compared.failures, compared.measured, compared.model), (14, 0.7, 0.7));
    assert!((compared.error - 0.01).abs() < 1e-12);
    assert!((compared.formula - 0.6818).abs() < 0.001, "{compared:?}");
    // Per 21 s failure cycle: 2 s of extra checkpoint time, of which 6/7 is work, and 2 s of extra
    // downtime.
    assert!((compared.gap.during_checkpoint - 2.0 * 6.0 / 7.0 / 21.0).abs() < 1e-9);
    assert!((compared.gap.extra_downtime - 2.0 * compared.formula / 21.0).abs() < 1e-9);
    assert!(compared.adjusted_formula() < compared.formula);
}
