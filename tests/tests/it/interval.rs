//! The catalog's `interval` meets the assumptions of the formulas for the best interval between
//! checkpoints: useful work follows the exact one, and the adaptive interval finds its optimum.
//!
//! `stormglass sweep --figure work-by-interval` does the same at length, and draws it.

use std::sync::Arc;

use stormglass_engine::observation::Observation;
use stormglass_format::catalog;
use stormglass_format::scenario::{Action, FaultSpec, Target, Time};
use stormglass_format::units::{Between, Share};
use stormglass_scenarios::campaign::Next;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::studies::sweep::facts::{Measure, SweepFacts};
use stormglass_scenarios::studies::sweep::grid::{Grid, GridAxis};
use stormglass_scenarios::studies::sweep::statistics::mean;
use stormglass_scenarios::studies::sweep::work::{Assumptions, compare, fitted};
use stormglass_scenarios::studies::sweep::{Sweep, Swept};
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_holds, scenario, setup};
use stormglass_topologies::Registry;

/// Of the scenario, in seconds: what a checkpoint costs, the mean time between failures, what a
/// restart takes besides a fifth of a millisecond.
const ASSUMPTIONS: Assumptions = Assumptions { cost: 1.0, mtbf: 20.0, restart: 1.0 };
/// What the adaptive interval begins with, in seconds.
const INITIAL: f64 = 20.0;
/// Records a second of its input.
const RATE: u64 = 10;

/// The best interval in seconds.
fn best() -> f64 {
    ASSUMPTIONS.best()
}

/// So many records that there are about so many failures.
fn records(failures: u64) -> String {
    format!("input.words.count={}", failures * ASSUMPTIONS.mtbf as u64 * RATE)
}

/// Runs with about so many failures in each seed; at a fixed interval, or the adaptive one.
fn runs(fixed: Option<f64>, failures: u64, seeds: u64) -> Vec<RunOutcome> {
    let mut settings = vec![records(failures)];
    if let Some(interval) = fixed {
        for key in ["interval", "adaptive.min", "adaptive.max"] {
            settings.push(format!("checkpoint.{key}={}us", (interval * 1e6) as u64));
        }
    }
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let scenario = scenario("interval", &settings);
    let run = |seed| {
        let outcome = setup(&scenario, seed).run();
        assert_holds(&outcome);
        outcome
    };
    (0..seeds).map(run).collect()
}

fn useful(runs: &[RunOutcome]) -> Vec<f64> {
    runs.iter().map(|outcome| outcome.useful_work.ppm as f64 / 1e6).collect()
}

/// Some 250 failures at each of five intervals. Against the formula the failures' own chance is
/// what limits: four standard errors. Against the formula's model for the same failures hardly
/// anything is left to chance, only where in a record a failure strikes: three thousandths are
/// allowed. The curve through the five is highest within 15 % of the exact optimum.
///
/// The model found a bug: what a store answered waited for the next record on the task's thread, so
/// that a checkpoint was complete a record late, and every failure cost that much more.
#[test]
fn useful_work_follows_the_exact_formula() {
    let base = catalog::load("interval", &[records(62)]).unwrap();
    assert_eq!(Assumptions::of(&base), Some(ASSUMPTIONS));
    let keys = "checkpoint.interval+checkpoint.adaptive.min+checkpoint.adaptive.max";
    let axes = vec![GridAxis::parse(&format!("{keys}=2.23s..20s:log5")).unwrap()];
    let sweep = Sweep::new(&base, Grid { axes }, 0..4).unwrap();
    let mut rows = Vec::new();
    let each = |row| {
        rows.push(row);
        Next::Continue
    };
    sweep.run(&Registry::default(), &catalog::file, 2, &|_| true, each).unwrap();
    let swept = Swept::new(&sweep.grid, rows);
    let along = swept.along(0, &[]);
    let compared = compare(ASSUMPTIONS, &along);
    for (one, (_, point)) in compared.iter().zip(&along) {
        assert_eq!(point.failed(), 0, "{one:?}");
        assert!(one.failures >= 225 && one.error < 0.03, "{one:?}");
        assert!(one.errors() < 4.0, "{one:?}");
        let off = |facts: &SweepFacts| facts.useful_ppm as f64 - facts.model_ppm.unwrap() as f64;
        let off: Vec<f64> = point.runs.iter().map(|run| off(&run.facts) / 1e6).collect();
        let (off, error) = mean(&off);
        assert!(off.abs() < 0.003, "off the model by {off} +- {error}: {one:?}");
    }
    let (_, found) = fitted(&compared).unwrap();
    assert!((found / best() - 1.0).abs() < 0.15, "{found} s instead of {} s", best());
    assert!(along.iter().all(|(_, point)| point.summary(Measure::UsefulWork).samples == 4));
}

/// The interval in force when the 31st failure strikes, in seconds.
fn after_thirty(outcome: &RunOutcome) -> Option<f64> {
    let mut failures = outcome.faults.iter().filter(|fault| fault.took_effect);
    let at = failures.nth(30)?.at?;
    let before = outcome.checkpoints.intervals.iter().rfind(|change| change.at < at);
    Some(before.map_or(INITIAL, |change| change.interval.as_secs_f64()))
}

/// In which share of seeds an interval is within 25 % of the best one after 30 failures.
fn found(intervals: &[f64]) -> f64 {
    let near = intervals.iter().filter(|interval| (*interval / best() - 1.0).abs() <= 0.25);
    near.count() as f64 / intervals.len() as f64
}

#[test]
fn the_adaptive_interval_finds_the_optimum() {
    let runs = runs(None, 40, 20);
    let intervals: Vec<f64> = runs.iter().filter_map(after_thirty).collect();
    assert!(intervals.len() >= 18, "{} seeds had 31 failures", intervals.len());
    assert!(found(&intervals) >= 0.9, "{:.2} of {intervals:?}", found(&intervals));
    // An interval that nobody changes is never found to be near.
    for times in [1.0 / 3.0, 3.0] {
        assert_eq!(found(&[best() * times; 20]), 0.0);
    }
}

/// Over the same failures, from the first one on: it loses at most 1 % of useful work to the best
/// fixed interval. One that is three times too short or too long loses much more.
#[test]
fn the_adaptive_interval_is_as_good_as_the_best_fixed_one() {
    let work = |fixed: Option<f64>| mean(&useful(&runs(fixed, 100, 2))).0;
    let most = work(Some(best()));
    let is_good = |work: f64| work >= most * 0.99;
    let adaptive = work(None);
    assert!(is_good(adaptive), "{adaptive:.4} of {most:.4}");
    for times in [1.0 / 3.0, 3.0] {
        let off = work(Some(best() * times));
        assert!(!is_good(off), "{times:.2} times the best interval: {off:.4} of {most:.4}");
    }
}

/// What was observed is in the replicated metadata: the next leader goes by it at once, and does
/// not begin with the interval that was set.
#[test]
fn the_next_coordinator_knows_what_was_observed() {
    let mut scenario = (*scenario("interval", &["cluster.coordinators=3"])).clone();
    let (half, down) =
        (Time::Share(Between::just(Share::percent(80))), Some(Between::just(Span::secs(5))));
    scenario.faults.push(FaultSpec::once(half, Action::Crash { down }, Target::Leader));
    let scenario = Arc::new(scenario);
    for seed in 0..2 {
        let outcome = Setup { record: true, ..setup(&scenario, seed) }.run();
        assert_holds(&outcome);
        let mut after = outcome.story.iter().map(|(_, what)| what);
        let leaders = after.by_ref().filter(|what| matches!(what, Observation::Leads { .. }));
        assert_eq!(leaders.take(2).count(), 2, "the leader was lost");
        let next = after.find_map(|what| match what {
            Observation::IntervalChanged { interval } => Some(interval.as_secs_f64()),
            _ => None,
        });
        let next = next.expect("a new leader begins with what was set, and goes by what it knows");
        assert!((next / best() - 1.0).abs() < 0.35, "seed {seed}: {next} s");
    }
}
