//! Useful work as a function of the checkpoint interval: measurements compared with the analytical
//! formulas.
//!
//! The formulas (`stormglass_engine::coordinator::interval::formulas`) assume that failures are a
//! Poisson process, that a checkpoint stops the job for a fixed time and covers all earlier work,
//! and that a failure stops the job for a fixed time. [`FormulaParameters`] extracts these numbers
//! from a scenario. [`FormulaGap`] estimates two effects that the formulas ignore: work done while
//! a checkpoint is in progress is not covered by it, and downtime lasts longer than the restart
//! delay.

use serde::Serialize;
use stormglass_engine::coordinator::interval::formulas;
use stormglass_format::scenario::{Action, Role, Scenario};
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Instant;

use super::CellResults;
use super::facts::{Measure, SweepFacts};
use super::statistics::Summary;

#[cfg(test)]
mod tests;

/// Parameters of the formulas for a scenario, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct FormulaParameters {
    /// Longest time for which a checkpoint stops any component.
    pub cost: f64,
    /// The mean time between failures.
    pub mtbf: f64,
    /// Time for which a failure stops processing.
    pub restart: f64,
}

impl FormulaParameters {
    /// Extracts the parameters; `None` unless the scenario crashes workers as a Poisson process.
    pub fn of(scenario: &Scenario) -> Option<FormulaParameters> {
        let crashes = scenario.faults.iter().find(|fault| {
            fault.poisson.is_some()
                && matches!(fault.action, Action::Crash { .. })
                && fault.target.role() == Some(Role::Worker)
        })?;
        let costs = scenario.topology.snapshot_cpu.values();
        Some(FormulaParameters {
            cost: costs.max().map_or(0.0, |cost| cost.as_secs_f64()),
            mtbf: crashes.poisson?.as_secs_f64(),
            restart: scenario.cluster.restart_delay.as_secs_f64(),
        })
    }

    /// Returns the share of useful work at a checkpoint period, by the exact formula. No failures
    /// occur during a restart.
    pub fn useful_work(&self, period: f64) -> f64 {
        let restart = formulas::equivalent_restart(self.restart, self.mtbf);
        formulas::useful_work(period, self.cost, self.mtbf, restart)
    }

    /// Returns the optimal period by the exact formula.
    pub fn optimal_period(&self) -> f64 {
        formulas::optimum(self.cost, self.mtbf) + self.cost
    }
    /// Returns the optimal period by Young's formula (1974).
    pub fn young(&self) -> f64 {
        formulas::young(self.cost, self.mtbf) + self.cost
    }
    /// Returns the optimal period by Daly's higher-order formula (2006).
    pub fn daly(&self) -> f64 {
        formulas::daly(self.cost, self.mtbf) + self.cost
    }
}

/// Returns the useful work, in millionths, that the formula's model predicts for the actual failure
/// times of a run. `None` if the interval is not fixed or the formula does not apply.
pub(super) fn model_ppm(outcome: &RunOutcome, scenario: &Scenario) -> Option<u64> {
    let FormulaParameters { cost, restart, .. } = FormulaParameters::of(scenario)?;
    let fixed = scenario.checkpoint.adaptive.as_ref().is_none_or(|bounds| bounds.min == bounds.max);
    let interval = scenario.checkpoint.interval.as_secs_f64();
    if !fixed || interval <= cost {
        return None;
    }
    let available = outcome.time.length().as_secs_f64();
    let faults = outcome.faults.iter().filter_map(|fault| fault.at).map(Instant::as_secs_f64);
    let stops = faults.filter(|at| *at <= available).chain([available]);
    let mut resumed = 0.0;
    let mut checkpointed = 0.0;
    // Work counts as new when it is first done, even if the run ends before it is done again.
    let mut furthest = 0.0;
    for at in stops {
        if at >= resumed {
            let periods = libm::floor((at - resumed) / interval);
            let rest = at - resumed - periods * interval;
            checkpointed += periods * (interval - cost);
            furthest = libm::fmax(furthest, checkpointed + libm::fmin(rest, interval - cost));
            resumed = at + restart;
        }
    }
    (available > 0.0).then(|| libm::round(furthest / available * 1e6) as u64)
}

/// Measured and predicted useful work at one checkpoint interval.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct UsefulWorkComparison {
    /// Time between checkpoint triggers, in seconds.
    pub interval: f64,
    /// Total number of failures in all runs.
    pub failures: u64,
    /// The mean share of useful work over the runs.
    pub measured: f64,
    /// Standard error of `measured`.
    pub error: f64,
    /// Share of useful work by the exact formula.
    pub formula: f64,
    /// Mean share of useful work that the model predicts for the actual failure times of the runs.
    pub model: f64,
    /// Estimated causes of the difference between `formula` and `measured`.
    pub gap: FormulaGap,
}

/// Losses of useful work that the formula ignores. Each is a share of the total time, estimated
/// from the measurements.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct FormulaGap {
    /// Work done while the last checkpoint before a failure was in progress. This work is lost
    /// although its interval had ended.
    pub during_checkpoint: f64,
    /// Downtime beyond the restart delay.
    pub extra_downtime: f64,
}

impl UsefulWorkComparison {
    /// Returns the distance between measurement and formula, in standard errors.
    pub fn z_score(&self) -> f64 {
        libm::fabs(self.measured - self.formula) / self.error.max(1e-12)
    }
    /// Returns the formula's prediction minus the losses in `gap`.
    pub fn adjusted_formula(&self) -> f64 {
        self.formula - self.gap.during_checkpoint - self.gap.extra_downtime
    }
}

/// Compares the runs at each checkpoint interval with the formula.
pub fn compare(
    assumptions: FormulaParameters,
    points: &[(f64, &CellResults)],
) -> Vec<UsefulWorkComparison> {
    let compare_point = |(interval, point): &(f64, &CellResults)| {
        let facts = || point.runs.iter().map(|run| &run.facts);
        let Summary { mean: measured, error, .. } = point.summary(Measure::UsefulWork);
        let models: Vec<f64> =
            facts().filter_map(|facts| facts.model_ppm).map(|ppm| ppm as f64 / 1e6).collect();
        UsefulWorkComparison {
            interval: *interval,
            failures: facts().map(|facts| facts.faults).sum(),
            measured,
            error,
            formula: assumptions.useful_work(*interval),
            model: Summary::of(&models).mean,
            gap: estimate_gap(assumptions, *interval, &facts().collect::<Vec<_>>()),
        }
    };
    points.iter().map(compare_point).collect()
}

/// Estimates the losses that the formula ignores, from the checkpoint durations and downtimes of
/// the runs.
fn estimate_gap(
    assumptions: FormulaParameters,
    interval: f64,
    facts: &[&SweepFacts],
) -> FormulaGap {
    let FormulaParameters { cost, mtbf, restart } = assumptions;
    let medians = facts.iter().map(|run| run.checkpoint).map(|[_, p50, ..]| p50 as f64 / 1e9);
    let checkpoint_time = Summary::of(&Vec::from_iter(medians)).mean;
    let downtimes = || facts.iter().map(|run| run.downtime);
    let failures: u64 = downtimes().map(|(failures, _)| failures).sum();
    let total_downtime: f64 = downtimes().map(|(_, nanos)| nanos as f64 / 1e9).sum();
    // Each extra cost is paid once per failure cycle, and is weighted by the share of time that
    // would have been useful.
    let share = (interval - cost).max(0.0) / interval;
    let cycle = mtbf + restart;
    let extra_downtime = (total_downtime / failures.max(1) as f64 - restart).max(0.0);
    FormulaGap {
        during_checkpoint: (checkpoint_time - cost).max(0.0) * share / cycle,
        extra_downtime: extra_downtime * assumptions.useful_work(interval) / cycle,
    }
}
