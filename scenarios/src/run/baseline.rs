//! The run without faults, against which the recovery time of a run is measured.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use stormglass_format::scenario::{Metric, RecoveryMechanism};
use stormglass_sim::time::Instant;

use super::{Run, Setup};
use crate::metrics::{ActiveFault, Baseline, FaultHistory, RecoveryMeasurement, Timeliness};
use crate::outcome::rows::RowRecording;
use crate::outcome::{RecoveryFacts, RecoveryTime, RestartFacts, UnknownRecovery};

impl Setup {
    /// Whether the caller or a threshold needs the recovery time.
    pub(super) fn needs_recovery_time(&self) -> bool {
        let mut thresholds = self.scenario.thresholds.iter();
        self.recovery_time
            || thresholds.any(|threshold| threshold.metric == Metric::RecoveryTimeMax)
            || self.submitted.iter().any(|other| other.setup.needs_recovery_time())
    }

    /// Returns the same job, input, seed and operations without faults and rare events.
    fn without_faults(mut self) -> Setup {
        self.plan.faults.clear();
        self.plan.rare_events.clear();
        for other in &mut self.submitted {
            other.setup = other.setup.clone().without_faults();
        }
        (self.rows, self.expected) = (RowRecording::None, Arc::default());
        (self.record_control_events, self.record_causes, self.record_history, self.fail_fast) =
            (false, false, false, false);
        self
    }
}

impl Run {
    /// Creates a run whose recovery time is measured. This first runs the job without faults.
    pub(super) fn with_baseline(setup: Setup) -> Run {
        if setup.plan.faults.is_empty() && setup.plan.rare_events.is_empty() {
            let mut run = Run::start(setup);
            run.for_each_topology(|run| {
                run.recovery_measurement = RecoveryMeasurement::WithoutFaults
            });
            return run;
        }
        let mut fault_free = Run::start(setup.clone().without_faults());
        fault_free.for_each_topology(|run| run.track_timeliness(None));
        let ran = catch_unwind(AssertUnwindSafe(|| while fault_free.advance(Instant::FAR) {}));
        let mut baselines = Vec::new();
        if ran.is_ok() {
            fault_free.for_each_topology(|run| baselines.push(run.take_baseline()));
        }
        drop(fault_free);
        let mut baselines = baselines.into_iter();
        let mut run = Run::start(setup);
        run.for_each_topology(|run| {
            run.recovery_measurement = match baselines.next() {
                Some(Ok(baseline)) => {
                    run.track_timeliness(Some(Arc::new(baseline)));
                    RecoveryMeasurement::On
                }
                Some(Err(why)) => RecoveryMeasurement::Impossible(why),
                None => RecoveryMeasurement::Impossible(UnknownRecovery::BaselineUnfinished),
            };
        });
        run
    }

    fn for_each_topology(&mut self, mut act: impl FnMut(&mut Run)) {
        act(self);
        (0..self.submitted.len()).for_each(|at| self.with_submitted(at, &mut act));
    }

    fn track_timeliness(&mut self, baseline: Option<Arc<Baseline>>) {
        let components = self.setup.topology.components().len();
        let timeliness = Timeliness::new(&self.setup.scenario, components, baseline);
        self.world.watcher_mut().metrics.timeliness = Some(Box::new(timeliness));
    }

    /// Takes the baseline that a finished run without faults has recorded.
    fn take_baseline(&mut self) -> Result<Baseline, UnknownRecovery> {
        if self.restarts().iter().any(|restart| restart.reason.is_failure()) {
            return Err(UnknownRecovery::BaselineRestarts);
        }
        if !self.has_finished() || self.overload_reason().is_some() {
            return Err(UnknownRecovery::BaselineUnfinished);
        }
        let recorded = self.world.watcher_mut().metrics.timeliness.take();
        let baseline = recorded.map(|recorded| recorded.into_baseline());
        baseline.filter(Baseline::has_outputs).ok_or(UnknownRecovery::BaselineSilent)
    }

    /// Whether the job has done all its work, or an operator has killed it.
    fn has_finished(&self) -> bool {
        self.complete_at.is_some() || self.world.watcher().checkers.killed_at().is_some()
    }

    pub(super) fn restarts(&self) -> Vec<RestartFacts> {
        let restarts = &self.world.watcher().metrics.restarts;
        restarts.facts(self.world.now(), |node| self.layout.name(node))
    }

    /// Returns the recoveries of the run and its recovery time.
    pub(super) fn recoveries(
        &self,
        restarts: &[RestartFacts],
    ) -> (Vec<RecoveryFacts>, RecoveryTime) {
        let faults = self.active_faults();
        let failed = restarts.iter().any(|restart| restart.reason.is_failure());
        let metrics = &self.world.watcher().metrics;
        let no_recoveries = |time| (Vec::new(), time);
        let timeliness = match (self.recovery_measurement, &metrics.timeliness) {
            (RecoveryMeasurement::Off, _) => return no_recoveries(RecoveryTime::NotMeasured),
            _ if faults.is_empty() && !failed => return no_recoveries(RecoveryTime::NoFaults),
            (RecoveryMeasurement::Impossible(why), _) => {
                return no_recoveries(RecoveryTime::Unknown(why));
            }
            (RecoveryMeasurement::On, Some(timeliness)) => timeliness,
            _ => return no_recoveries(RecoveryTime::Unknown(UnknownRecovery::BaselineRestarts)),
        };
        let restarting = restarts.last().is_some_and(|last| last.interrupted);
        let unfinished = match self.has_finished() {
            true if !restarting => None,
            true if metrics.restarts.job_ended() => Some(UnknownRecovery::JobEnded),
            _ => Some(UnknownRecovery::NotRecovered),
        };
        let history = FaultHistory {
            faults: &faults,
            restarts,
            restarts_stop: self.setup.scenario.recovery != RecoveryMechanism::ActiveReplication,
            finished: self.complete_at.unwrap_or(Instant::FAR),
            input_ended: Instant::ZERO + self.input_duration,
            ended: self.world.now(),
            unfinished,
        };
        let recoveries = history.recoveries(timeliness);
        let longest = recoveries.iter().map(RecoveryFacts::length).max().unwrap_or_default();
        (recoveries, unfinished.map_or(RecoveryTime::Known(longest), RecoveryTime::Unknown))
    }

    /// Returns the faults that took effect, in chronological order.
    fn active_faults(&self) -> Vec<ActiveFault> {
        let all = self.faults.iter().enumerate().filter(|(at, of)| self.took_effect(*at, of));
        let active = all.filter_map(|(index, state)| {
            let (at, (_, until)) = (state.resolved.as_ref()?.at, state.target_until?);
            Some(ActiveFault { number: index + 1, at, until })
        });
        let mut active: Vec<ActiveFault> = active.collect();
        active.sort_by_key(|fault| fault.at);
        active
    }
}
