//! The catalog's `interval` scenario meets the assumptions of the formulas for the optimal
//! checkpoint interval. Useful work follows the exact formula, and the adaptive interval finds its
//! optimum.
//!
//! `stormglass sweep --figure work-by-interval` runs a longer version and plots it.

use std::sync::Arc;

use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::{Action, FaultSpec, Target, Time};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Between, Share};
use stormglass_studies::campaign::Next;
use stormglass_studies::sweep::facts::{Measure, SweepFacts};
use stormglass_studies::sweep::grid::{Grid, GridAxis};
use stormglass_studies::sweep::statistics::Summary;
use stormglass_studies::sweep::useful_work::{FormulaParameters, compare};
use stormglass_studies::sweep::{Sweep, SweepResults, SweepRun};
use stormglass_tests::runs::{assert_passes, scenario, setup};
use stormglass_topologies::Registry;

/// Parameters of the scenario in seconds: checkpoint cost, mean time between failures, and restart
/// time (ignoring about 0.2 ms).
const ASSUMPTIONS: FormulaParameters = FormulaParameters { cost: 1.0, mtbf: 20.0, restart: 1.0 };
/// Initial value of the adaptive interval, in seconds.
const INITIAL: f64 = 20.0;
/// Input rate in records per second.
const RATE: u64 = 10;

/// Returns the optimal interval in seconds.
fn best() -> f64 {
    ASSUMPTIONS.optimal_period()
}

/// Returns the setting for an input that lasts for about `failures` failures.
fn records(failures: u64) -> String {
    format!("input.words.count={}", failures * ASSUMPTIONS.mtbf as u64 * RATE)
}

/// Runs each seed with about `failures` failures, at a fixed interval or, for `None`, the adaptive
/// one.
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
        assert_passes(&outcome);
        outcome
    };
    (0..seeds).map(run).collect()
}

fn useful(runs: &[RunOutcome]) -> Vec<f64> {
    runs.iter().map(|outcome| outcome.time.useful_ppm() as f64 / 1e6).collect()
}

/// Runs about 500 failures at each of five intervals. Against the formula, the randomness of the
/// failures dominates, so four standard errors are allowed. Against the formula's model for the
/// same failures, only a failure's position within a record is random, so 0.003 is allowed. The
/// parabola through the middle points must peak within 15% of the exact optimum.
///
/// The model once exposed a bug: a store's reply waited for the next record on the task's thread.
/// Each checkpoint completed one record late, and each failure cost that much more.
#[test]
#[ignore = "slow: many seeds"]
fn useful_work_follows_the_exact_formula() {
    let base = catalog::load("interval", &[records(62)]).unwrap();
    assert_eq!(FormulaParameters::of(&base), Some(ASSUMPTIONS));
    let keys = "checkpoint.interval+checkpoint.adaptive.min+checkpoint.adaptive.max";
    let axes = vec![GridAxis::parse(&format!("{keys}=2.23s..20s:log5")).unwrap()];
    let sweep = Sweep::new(&base, Grid { axes }, 0..8).unwrap();
    let mut rows = Vec::new();
    let each = |run: SweepRun| {
        rows.push(run.row);
        Next::Continue
    };
    sweep.run(&Registry::default(), &|_, file| catalog::file(file), 2, &|_| true, each).unwrap();
    let swept = SweepResults::new(&sweep.grid, rows);
    let along = swept.along_first_axis();
    let compared = compare(ASSUMPTIONS, &along);
    for (result, (_, point)) in compared.iter().zip(&along) {
        assert_eq!(point.failed(), 0, "{result:?}");
        assert!(result.failures >= 225 && result.error < 0.03, "{result:?}");
        assert!(result.z_score() < 4.0, "{result:?}");
        let off = |facts: &SweepFacts| facts.useful_ppm as f64 - facts.model_ppm.unwrap() as f64;
        let off: Vec<f64> = point.runs.iter().map(|run| off(&run.facts) / 1e6).collect();
        let Summary { mean: off, error, .. } = Summary::of(&off);
        assert!(off.abs() < 0.003, "off the model by {off} +- {error}: {result:?}");
    }
    let [left, middle, right] = [1, 2, 3].map(|at| compared[at].measured);
    assert!(compared.iter().all(|point| point.measured <= middle), "{compared:?}");
    let steps = (left - right) / (2.0 * (left - 2.0 * middle + right));
    let found = compared[2].interval + steps * (compared[3].interval - compared[1].interval) / 2.0;
    assert!((found / best() - 1.0).abs() < 0.15, "{found} s instead of {} s", best());
    assert!(along.iter().all(|(_, point)| point.summary(Measure::UsefulWork).samples == 8));
}

/// Returns the interval in force at the 31st failure, in seconds.
fn interval_after_30_failures(outcome: &RunOutcome) -> Option<f64> {
    let mut failures = outcome.faults.iter().filter(|fault| fault.took_effect);
    let at = failures.nth(30)?.at?;
    let before = outcome.checkpoints.intervals.iter().rfind(|change| change.at < at);
    Some(before.map_or(INITIAL, |change| change.interval.as_secs_f64()))
}

/// Returns the fraction of intervals that are within 25% of the optimum.
fn share_near_optimum(intervals: &[f64]) -> f64 {
    let near = intervals.iter().filter(|interval| (*interval / best() - 1.0).abs() <= 0.25);
    near.count() as f64 / intervals.len() as f64
}

#[test]
#[ignore = "slow: many seeds"]
fn the_adaptive_interval_finds_the_optimum() {
    // With a mean of 48, fewer than one seed in 200 lacks a 31st failure.
    let runs = runs(None, 48, 20);
    let intervals: Vec<f64> = runs.iter().filter_map(interval_after_30_failures).collect();
    assert!(intervals.len() >= 18, "{} seeds had 31 failures", intervals.len());
    assert!(
        share_near_optimum(&intervals) >= 0.9,
        "{:.2} of {intervals:?}",
        share_near_optimum(&intervals)
    );
    // Control: an interval that stays far from the optimum does not count as near.
    for times in [1.0 / 3.0, 3.0] {
        assert_eq!(share_near_optimum(&[best() * times; 20]), 0.0);
    }
}

/// Over the same failures, starting with the first, the adaptive interval loses at most 1% of
/// useful work to the best fixed interval. An interval three times too short or too long loses much
/// more.
#[test]
#[ignore = "slow: many seeds"]
fn the_adaptive_interval_is_as_good_as_the_best_fixed_one() {
    let work = |fixed: Option<f64>| Summary::of(&useful(&runs(fixed, 100, 2))).mean;
    let best_work = work(Some(best()));
    let is_good = |work: f64| work >= best_work * 0.99;
    let adaptive = work(None);
    assert!(is_good(adaptive), "{adaptive:.4} of {best_work:.4}");
    for times in [1.0 / 3.0, 3.0] {
        let off = work(Some(best() * times));
        assert!(!is_good(off), "{times:.2} times the best interval: {off:.4} of {best_work:.4}");
    }
}

/// The statistics of the adaptive interval are in the replicated metadata. A new leader uses them
/// at once instead of starting from the configured interval.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_next_coordinator_knows_what_was_observed() {
    let mut scenario = (*scenario("interval", &["cluster.coordinators=3"])).clone();
    let (crash_time, down) =
        (Time::Share(Between::just(Share::percent(80))), Some(Between::just(Span::secs(5))));
    scenario.faults.push(FaultSpec::once(crash_time, Action::Crash { down }, Target::Leader));
    let scenario = Arc::new(scenario);
    for seed in 0..2 {
        let outcome = setup(&scenario, seed).recording(|record| record.control_events = true).run();
        assert_passes(&outcome);
        let mut after = outcome.control_events.iter().map(|(_, observation)| observation);
        let leaders =
            after.by_ref().filter(|observation| matches!(observation, Observation::Leads { .. }));
        assert_eq!(leaders.take(2).count(), 2, "the leader was lost");
        let next = after.find_map(|observation| match observation {
            Observation::IntervalChanged { interval } => Some(interval.as_secs_f64()),
            _ => None,
        });
        let next = next.expect("a new leader begins with what was set, and goes by what it knows");
        assert!((next / best() - 1.0).abs() < 0.35, "seed {seed}: {next} s");
    }
}
