//! Decides whether the seeds of a scenario can be [trials](crate::plan::Trial).

use stormglass_sim::time::Span;

use super::{
    FaultSpec, Generator, Guarantee, Hosting, InputSource, RecoveryMechanism, Scenario, TriggerSpec,
};

/// Shortest period over which the faults of a trial are spread.
const MIN_WINDOW: Span = Span::mins(2);
/// Number of checkpoint intervals over which they are spread at least.
const WINDOW_INTERVALS: u64 = 4;
/// Number of such periods that an input must last, so that trials save time.
const MIN_WINDOWS: u64 = 10;

impl Scenario {
    /// Returns the period over which the faults of a trial are spread.
    pub fn trial_window(&self) -> Span {
        let intervals = WINDOW_INTERVALS * u64::from(self.recovery.takes_checkpoints());
        MIN_WINDOW.max((self.checkpoint.interval + self.checkpoint.min_pause) * intervals)
    }

    /// Returns why the seeds cannot be trials, as a clause. `duration` is that of the input.
    pub fn why_no_trials(&self, duration: Span) -> Option<&'static str> {
        use RecoveryMechanism::{Acking, Checkpoints, MicroBatches};
        let checks_each_commit = match self.recovery {
            Checkpoints | MicroBatches => !self.checkpoint.are_off(),
            Acking => self.guarantee != Guarantee::AtMostOnce,
            _ => false,
        };
        let is_single = |generator: &Generator| {
            use Generator::{CommitSteps, Swarm, Systems};
            matches!(generator, Swarm { .. } | Systems { .. } | CommitSteps {})
        };
        let coordinators = self.cluster.coordinators;
        let obstacles = [
            (self.faults.is_empty() && self.chaos.is_empty(), "it has no faults"),
            (duration < self.trial_window() * MIN_WINDOWS, "its input is too short"),
            (self.input.backlog.is_some(), "it starts with a backlog"),
            (
                !self.faults.iter().all(can_move),
                "a fault has a fixed time, a rate, or a trigger without `since`",
            ),
            (
                !self.chaos.iter().all(|spec| is_single(&spec.generator)),
                "it has other `chaos` than `swarm`, `systems` and `commit-steps`",
            ),
            (
                self.draws_settings() || coordinators.min < coordinators.max,
                "its seeds draw different settings",
            ),
            (
                !self.thresholds.is_empty() || self.reference_runs,
                "thresholds and reference runs need the whole run",
            ),
            (!checks_each_commit, "its losses are checked only at the end of the input"),
            (self.hosting() != Hosting::None, "its code runs in other processes"),
        ];
        let first = obstacles.into_iter().find(|(applies, _)| *applies);
        first.map(|(_, reason)| reason).or(self.why_not_one_deployment())
    }

    /// Returns why a run involves more than one unchanging job, as a clause.
    pub(crate) fn why_not_one_deployment(&self) -> Option<&'static str> {
        if !self.operations.is_empty() || !self.rescaled_from.is_empty() {
            Some("it has operations")
        } else if !self.submissions.is_empty()
            || matches!(self.input.source, InputSource::Topic { .. })
        {
            Some("it runs beside another job")
        } else {
            None
        }
    }
}

/// Whether a fault keeps its meaning in a short part of the input.
fn can_move(spec: &FaultSpec) -> bool {
    let time = match &spec.when {
        TriggerSpec::At(time) => Some(time),
        TriggerSpec::On(on) => on.since.as_ref().filter(|_| on.checkpoint.is_none()),
    };
    time.is_some_and(|time| !time.is_absolute()) && spec.every.is_none() && spec.poisson.is_none()
}
