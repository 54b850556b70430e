//! Sweeps the checkpoint interval of any abstract job (`topology.vertices`), to show the trade-off
//! between overhead and recovery time. Chooses the intervals, input lengths and failure times.
//!
//! Real failures are too rare to wait for, so each run has exactly one, and an input that outlasts
//! the recovery. The seeds of a cell spread the failure evenly between two checkpoints. A short
//! fault-free run finds these checkpoints and their cost. Times are in seconds.

use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, RecoveryMechanism, Scenario, UnknownRecovery};
use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::account::{TaskTime, TimeUse};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;

use crate::campaign::{self, Next};
use crate::failover::{
    ATTEMPTS, FailoverStudy, FailureKind, MAX_LOAD, MAX_SECS, MIN_SYNC_TIME, checkpoint_time,
    completed_checkpoints, detection_period, longest_snapshot, peak_load, span, sync_time,
    with_fault,
};
use crate::sweep::facts::Measure;
use crate::sweep::grid::{Grid, GridAxis};
use crate::sweep::useful_work::FormulaParameters;
use crate::sweep::{Sweep, SweepRun};

/// Share of the time up to which a difference in cost does not matter.
pub const NEGLIGIBLE_COST: f64 = 0.01;
/// Interval from which a search starts if the job takes no checkpoints.
pub(crate) const FIRST_INTERVAL: f64 = 60.0;
const MAX_INTERVALS: usize = 8;
const MIN_INTERVAL: f64 = 0.1;
/// Factor by which the grid reaches beyond the intervals of interest.
const REACH: f64 = 4.0;
/// Maximum number of checkpoints during a recovery. More would not shorten it, and take long to
/// simulate.
const MAX_CHECKPOINTS: f64 = 40.0;
/// Minimum share of spare time that a job needs to catch up.
const MIN_SPARE: f64 = 0.01;
/// Time after its start in which a job settles.
const WARM_UP: f64 = 10.0;
/// Factor by which an input is longer than its estimate.
const MARGIN: f64 = 1.25;
/// Number of detection periods in which the checkpoint before a failure is chosen.
const CYCLES: f64 = 4.0;
/// Minimum number of simulated records in a run.
const MIN_RECORDS: f64 = 2_000.0;
/// Minimum number of simulated records for each task of the widest vertex.
const RECORDS_PER_TASK: f64 = 300.0;

/// Returns the time between two checkpoints or commits of changelogs; 0 if there are none.
pub fn interval(job: &Scenario) -> f64 {
    match job.recovery {
        RecoveryMechanism::Changelog => job.changelog.commit_interval.as_secs_f64(),
        _ => job.checkpoint.interval.as_secs_f64(),
    }
}

/// Returns the vertex whose tasks have the highest mean load, and that load.
pub fn busiest_vertex(job: &Scenario) -> (&str, f64) {
    let loads = job.vertex_flows().into_iter().map(|(name, flow)| (name, flow.load / flow.skew()));
    loads.max_by(|(_, a), (_, b)| a.total_cmp(b)).unwrap_or_default()
}

/// Returns the parameters for the best interval. The formulas are for a task that is always busy.
/// One with less load repeats less work, as if its failures were rarer.
pub fn formula(job: &Scenario, mtbf: Span) -> FormulaParameters {
    let load = busiest_vertex(job).1.clamp(1e-6, 1.0);
    FormulaParameters { cost: sync_time(job), mtbf: mtbf.as_secs_f64() / load, restart: 0.0 }
}

/// Returns a setting for the cost of a snapshot, if the job states none.
pub fn assumed_cost(job: &Scenario) -> Option<Override> {
    let is_free = longest_snapshot(job).is_zero();
    let key = ["topology", "snapshot-cpu", busiest_vertex(job).0];
    (is_free && job.recovery.takes_checkpoints()).then(|| Override::at(&key, span(MIN_SYNC_TIME)))
}

/// Returns the keys that set the interval of a job's mechanism, and the timeout that limits it.
///
/// # Errors
/// If the mechanism has no interval.
pub fn interval_keys(job: &Scenario) -> Result<(&'static str, Span), Diagnostic> {
    let transactions = job.sink.transaction_timeout;
    Ok(match job.recovery {
        RecoveryMechanism::Changelog => ("changelog.commit-interval", transactions),
        RecoveryMechanism::StatefulBolts => ("checkpoint.interval", job.acking.message_timeout),
        other if !other.takes_checkpoints() => {
            let message = format!("recovery = \"{}\" has no interval to vary", other.name());
            return Err(
                Diagnostic::new(&job.name, message).help("try --figure recovery-by-mechanism")
            );
        }
        _ if job.checkpoint.adaptive.is_none() => ("checkpoint.interval", transactions),
        _ => ("checkpoint.interval+checkpoint.adaptive.min+checkpoint.adaptive.max", transactions),
    })
}

impl FailoverStudy<'_> {
    /// Chooses logarithmically spaced intervals, around the job's own and the one that should cost
    /// least.
    ///
    /// # Errors
    /// If the job's mechanism has no interval, or the job does not keep up at any.
    pub fn intervals(&self, job: &Scenario, mtbf: Span) -> Result<GridAxis, Diagnostic> {
        let refusal = |message: String| Diagnostic::new(&job.name, message);
        let (keys, timeout) = interval_keys(job)?;
        let spare = 1.0 - peak_load(job);
        if spare < MIN_SPARE {
            let problem = refusal("the job has no time to catch up, at any interval".into());
            return Err(problem.help("lower `input.rate`, or let `advise` find more machines"));
        }
        let current = if interval(job) > 0.0 { interval(job) } else { FIRST_INTERVAL };
        // `best` is the optimum by Young's formula. From `cheap` on, the cost of snapshots is
        // negligible.
        let (best, cheap) = (formula(job, mtbf).young(), sync_time(job) / NEGLIGIBLE_COST);
        // The shortest interval must leave time to catch up and to complete each checkpoint.
        let shortest = (current.min(best).min(cheap) / REACH)
            .max(MARGIN * sync_time(job) / spare)
            .max(checkpoint_time(job) + job.checkpoint.min_pause.as_secs_f64())
            .max(self.downtime(job) / spare / MAX_CHECKPOINTS)
            .max(MIN_INTERVAL);
        let wanted = best.min(REACH * current.max(cheap)).max(REACH * shortest);
        let longest = (REACH * wanted).max(2.0 * current);
        let longest = longest.min(timeout.min(mtbf).as_secs_f64() / 2.0);
        let shortest = shortest.min(longest.max(current) / REACH);
        // Step away from the current interval by the smallest whole ratio that gives few enough
        // values.
        let mut ratio = 2.0;
        loop {
            let steps = |factor: f64| (libm::log2(factor) / libm::log2(ratio)).max(0.0) as i32;
            let powers = -steps(current / shortest)..=steps(longest / current);
            let values =
                powers.map(|power| multiple(current, libm::pow(ratio, power.into())).to_string());
            let values = Vec::from_iter(values);
            if values.len() <= MAX_INTERVALS {
                return GridAxis::new(keys, &values.join(","));
            }
            ratio += 1.0;
        }
    }

    /// Returns an estimate of the time from a failure until tasks run again.
    fn downtime(&self, job: &Scenario) -> f64 {
        let cluster = &job.cluster;
        let detection = match self.failure.kind {
            FailureKind::Process => {
                cluster.heartbeat_interval * u64::from(cluster.heartbeat_failures)
            }
            _ => cluster.heartbeat_timeout,
        };
        let scheduled = self.failure.wait(job).max(detection + cluster.restart_delay);
        scheduled.as_secs_f64() + self.restore_time(job)
    }

    /// Executes a sweep with one failure in each run. The shares of time in its rows are those of
    /// a job that has this failure once in each `mtbf`.
    ///
    /// # Errors
    /// If a run cannot be set up.
    pub fn sweep(
        &self,
        sweep: &Sweep,
        mtbf: Span,
        on_run: impl FnMut(SweepRun) -> Next,
    ) -> Result<(), Diagnostic> {
        let run = |number: u64| self.run_failure(sweep, number, mtbf);
        campaign::run(&run, self.jobs, 0..sweep.runs(), &|_| true, on_run)
    }

    /// Returns the share of the time that is lost, with failures halfway between two checkpoints.
    pub(crate) fn overhead(&self, job: &Scenario, mtbf: Span) -> Result<Option<f64>, Diagnostic> {
        let job = job.set_all(assumed_cost(job).as_slice())?;
        let sweep = Sweep::new(&job, Grid { axes: Vec::new() }, 0..1)?;
        Ok(Measure::Overhead.sample(&self.run_failure(&sweep, 0, mtbf)?.row.facts))
    }

    /// Executes run `number` of a sweep: first without faults to find the checkpoints, then with
    /// one failure. The input is lengthened if the recovery outlasts it.
    fn run_failure(&self, sweep: &Sweep, number: u64, mtbf: Span) -> Result<SweepRun, Diagnostic> {
        let seeds = sweep.runs_per_cell();
        let (cell, index) = ((number / seeds) as usize, number % seeds);
        let job = &*sweep.cells[cell].scenario;
        let pause = job.checkpoint.min_pause.as_secs_f64();
        let mut period = interval(job).max(checkpoint_time(job) + pause);
        let spare = 1.0 - peak_load(job) - sync_time(job) / period;
        // The position of the failure between two checkpoints, as a share of the period.
        let moment = (index as f64 + 0.5) / seeds as f64;
        let backlog =
            self.downtime(job) + peak_load(job) * (moment * period + checkpoint_time(job));
        let mut allowed = MARGIN * backlog / spare.max(1.0 - MAX_LOAD) + period + WARM_UP;
        // The first checkpoint includes all state.
        let baseline_input = WARM_UP + self.restore_time(job) + period;
        let scale = scale_for(job, baseline_input + period + allowed);
        let run = |job: Scenario| -> Result<SweepRun, Diagnostic> {
            let job = Arc::new(job.set_all(&[Override::new("scale", scale)])?);
            let mut setup =
                Setup::new(&job, self.registry, &catalog::file, sweep.seeds.start + index)?;
            setup.record.history = job.faults.is_empty();
            Ok(sweep.run_cell(setup, cell, !job.faults.is_empty()))
        };

        let baseline = run(with_fault(job, baseline_input, None)?)?;
        let checkpoints = completed_checkpoints(&baseline.outcome);
        let last = checkpoints.iter().rfind(|checkpoint| checkpoint.start < baseline_input);
        let never_saves = job.recovery.takes_checkpoints() && checkpoints.is_empty();
        if never_saves {
            return Ok(without_result(baseline, UnknownRecovery::BaselineUnfinished));
        }
        period = interval(job).max(last.map_or(0.0, |last| last.end - last.start + pause));
        let cycle = detection_period(job).as_secs_f64();
        let at = last.map_or(baseline_input, |last| last.end) + offset(moment, period, cycle);
        let mut attempts = 1..ATTEMPTS;
        loop {
            let mut failed = run(self.scenario_of(job, at, at + allowed.min(MAX_SECS))?)?;
            // A job that falls behind anyway is soon as late as without the failure.
            if failed.outcome.shortfall.is_some() {
                return Ok(without_result(failed, UnknownRecovery::BaselineUnfinished));
            }
            if let Some(why) = failed.outcome.recovery_time.unknown() {
                return Ok(without_result(failed, why));
            }
            if !failed.outcome.recoveries.iter().any(|recovery| recovery.outlasts_input) {
                let time = extrapolate(&baseline.outcome, period, &failed.outcome, mtbf);
                failed.row.facts.time_ppm = std::array::from_fn(|at| time.ppm(TimeUse::ALL[at]));
                failed.row.facts.accounted_ns = mtbf.as_nanos();
                return Ok(failed);
            }
            if attempts.next().is_none() {
                return Ok(without_result(failed, UnknownRecovery::NotRecovered));
            }
            allowed *= REACH;
        }
    }
}

/// Returns the time from a checkpoint to the failure. That comes at about the share `moment` of a
/// checkpoint `period`, and also of the detection's `cycle`: otherwise all seeds could have the
/// same detection time.
fn offset(moment: f64, period: f64, cycle: f64) -> f64 {
    let offset = moment * period;
    // Moments that are equally far from the middle move in opposite directions, keeping their mean.
    let shift = libm::remainder((moment - 0.5) * (cycle - period), cycle);
    if period > cycle || period == 0.0 {
        return if (0.0..period).contains(&(offset + shift)) { offset + shift } else { offset };
    }
    // The shift would leave so short a period, so choose the later period that comes nearest to it.
    let miss = |delay: &f64| libm::remainder(delay - shift, cycle).abs();
    let delays = (0..=(CYCLES * cycle / period) as u32).map(|periods| f64::from(periods) * period);
    offset + delays.min_by(|a, b| miss(a).total_cmp(&miss(b))).unwrap_or_default()
}

/// Returns a multiple of an interval. One that ends in odd milliseconds is rounded to two digits.
fn multiple(interval: f64, factor: f64) -> Span {
    let millis = libm::round(interval * factor * 1e3).max(1.0) as u64;
    let is_round = factor >= 1.0 || millis.is_multiple_of(5);
    let step = if is_round { 1 } else { 10_u64.pow(millis.ilog10().saturating_sub(1)) };
    Span::millis(millis.next_multiple_of(step))
}

/// Returns the number of real records that a simulated one stands for, in an input of this length.
fn scale_for(job: &Scenario, input: f64) -> u64 {
    let rates = job.topic_places().map(|topic| topic.settings.rate.as_per_second());
    let tasks = job.vertex_flows().values().map(|flow| flow.tasks).max().unwrap_or(1);
    let records = MIN_RECORDS.max(RECORDS_PER_TASK * f64::from(tasks));
    job.scale.unwrap_or((rates.fold(0.0, f64::max) * input / records) as u64).max(1)
}

/// Removes the recovery time and the shares of time from the row of a run.
fn without_result(mut run: SweepRun, why: UnknownRecovery) -> SweepRun {
    let facts = &mut run.row.facts;
    (facts.recovery, facts.recovery_unknown, facts.accounted_ns) = (None, Some(why), 0);
    run
}

/// Returns the time account of the component with the highest overhead, from one failure to the
/// next.
fn extrapolate(baseline: &RunOutcome, period: f64, failed: &RunOutcome, mtbf: Span) -> TaskTime {
    let input = baseline.input.duration.as_secs_f64();
    let periods = match baseline.checkpoints.completed {
        0 => input,
        completed => completed as f64 * period,
    };
    let pairs = baseline.time.components.iter().zip(&failed.time.components);
    let accounts = pairs.map(|(baseline, failed)| {
        // The mean of the tasks, since the sum of their times between failures can overflow.
        let mean = |sum: Span| sum.scale(1, baseline.by_task.len() as u64);
        let steady = |usage: TimeUse, measured: f64| {
            mean(baseline.all[usage]).scale(mtbf.as_nanos(), span(measured).as_nanos().max(1))
        };
        let (mut time, mut rest) = (TaskTime::default(), mtbf);
        for (usage, spent) in [
            (TimeUse::Down, mean(failed.all[TimeUse::Down])),
            (TimeUse::RepeatedWork, mean(failed.all[TimeUse::RepeatedWork])),
            (TimeUse::Snapshots, steady(TimeUse::Snapshots, periods)),
            (TimeUse::NewWork, steady(TimeUse::NewWork, input)),
            (TimeUse::Waiting, steady(TimeUse::Waiting, input)),
        ] {
            time.0[usage as usize] = spent.min(rest);
            rest = Span(rest.0.saturating_sub(spent.0));
        }
        time.0[TimeUse::Idle as usize] = rest;
        time
    });
    accounts.max_by_key(TaskTime::overhead_ppm).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_are_spread_over_the_detection_cycle_at_any_period() {
        for period in [2.0, 8.0, 10.0, 30.0, 60.0] {
            let offsets = [1.0, 3.0, 5.0].map(|sixths| offset(sixths / 6.0, period, 10.0));
            for (first, second) in [(0, 1), (1, 2), (0, 2)] {
                let distance = libm::remainder(offsets[first] - offsets[second], 10.0).abs();
                assert!(distance > 1.3, "{period}: {offsets:?}");
            }
            let age = offsets.iter().map(|offset| offset % period).sum::<f64>() / 3.0;
            assert!((age - period / 2.0).abs() < 1e-6, "{period}: {offsets:?}");
        }
    }
}
