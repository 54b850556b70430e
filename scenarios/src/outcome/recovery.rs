//! Restarts of a job, and its recoveries from faults.
//!
//! Every run lists its restarts. Recoveries need a second run, without faults, and are measured
//! only on request (see [`Setup::recovery_time`](crate::run::Setup::recovery_time)).

use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use stormglass_cluster::observation::{AbortReason, Suspicion};
use stormglass_format::budget::Name;
use stormglass_format::scenario::UnknownRecovery;
use stormglass_sim::time::{Instant, Span};

use super::{instant, span};

/// One restart: a generation after the first. Its phases follow one another from `began`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RestartFacts {
    /// The generation that the restart started.
    pub generation: u32,
    /// The cause of the restart.
    #[serde(flatten)]
    pub reason: RestartReason,
    /// The number of the fault that caused it, if one did.
    pub fault: Option<usize>,
    /// Id of the restored checkpoint; `None` if none was restored.
    pub checkpoint: Option<u32>,
    /// Time from the trigger of that checkpoint until the new generation was granted.
    #[serde(skip)]
    pub checkpoint_age: Option<Span>,
    /// Number of tasks that continued, if only some regions restarted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spared: Option<std::num::NonZeroU16>,
    /// Time of the failure, or of the decision for a planned restart.
    #[serde(rename = "began_ns", serialize_with = "instant")]
    pub began: Instant,
    /// Time until a coordinator detected the failure.
    #[serde(rename = "detection_ns", serialize_with = "span")]
    pub detection: Span,
    /// Time from detection until the new generation was granted.
    #[serde(rename = "rescheduling_ns", serialize_with = "span")]
    pub rescheduling: Span,
    /// Time from the grant until the last task had restored its state.
    #[serde(rename = "restore_ns", serialize_with = "span")]
    pub restore: Span,
    /// Time from the restore until all records read since the restored offsets were processed
    /// again.
    #[serde(rename = "replay_ns", serialize_with = "span")]
    pub replay: Span,
    /// Whether the next restart or the end of the run came before the end of the replay.
    pub interrupted: bool,
}

impl RestartFacts {
    /// Returns the time at which the new generation was granted.
    pub fn decided(&self) -> Instant {
        self.began + self.detection + self.rescheduling
    }
    /// Returns the time from the failure until all tasks had restored their state.
    pub fn downtime(&self) -> Span {
        self.detection + self.rescheduling + self.restore
    }
    /// Returns the time at which the replay ended.
    pub fn end(&self) -> Instant {
        self.began + self.downtime() + self.replay
    }
}

/// The cause of a job's restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RestartReason {
    /// The named worker was suspected to have failed, for this reason.
    Suspected(Name, Suspicion),
    /// More checkpoints failed than are tolerated, the last one for this reason.
    CheckpointFailed(AbortReason),
    /// The checkpoint to restore had no intact copy of one of its files.
    CheckpointUnreadable,
    /// A new leading coordinator did not find the job running on all its workers.
    NewLeader,
    /// An operator asked for other workers or executors.
    Operation,
    /// Workers had returned, and the tasks were spread over them (`cluster.spread-tasks`).
    Spread,
    /// The scheduler moved tasks away from busy workers.
    Load,
    /// No observation explains the restart, which violates the invariant `no-needless-restart`.
    Unexplained,
}

impl RestartReason {
    /// Returns the name under which reports list the reason, such as `new-leader`.
    pub const fn name(&self) -> &'static str {
        match self {
            RestartReason::Suspected(_, why) => why.name(),
            RestartReason::CheckpointFailed(_) => "checkpoint-failed",
            RestartReason::CheckpointUnreadable => "checkpoint-unreadable",
            RestartReason::NewLeader => "new-leader",
            RestartReason::Operation => "operation",
            RestartReason::Spread => "spread",
            RestartReason::Load => "load",
            RestartReason::Unexplained => "unexplained",
        }
    }

    /// Whether the job had failed, as opposed to a restart of a healthy job.
    pub const fn is_failure(&self) -> bool {
        use RestartReason::{Load, Operation, Spread, Unexplained};
        !matches!(self, Operation | Spread | Load | Unexplained)
    }
}

impl Serialize for RestartReason {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(None)?;
        map.serialize_entry("reason", self.name())?;
        match self {
            RestartReason::Suspected(worker, _) => map.serialize_entry("suspected", worker)?,
            RestartReason::CheckpointFailed(why) => {
                map.serialize_entry("aborted", why.name())?;
            }
            _ => {}
        }
        map.end()
    }
}

/// One recovery: from a fault until outputs are as timely as those of the same job without faults.
/// Faults and restarts that come before its end are part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryFacts {
    /// Number of the fault that started the recovery; `None` if it started with a restart that no
    /// fault caused.
    pub fault: Option<usize>,
    /// Time at which the recovery began. The stages follow from it without gaps.
    pub began: Instant,
    /// The generations that were started during it.
    pub generations: Vec<u32>,
    /// Durations of detection, rescheduling, restore, stall, replay, catch-up and commit wait, in
    /// chronological order and without gaps. A new stage begins whenever the job returns to an
    /// earlier phase, as with a further restart or a stall.
    pub stages: Vec<[Span; 7]>,
    /// Whether the input ended during the recovery. With more input it might have lasted longer.
    pub outlasts_input: bool,
    /// The reason, if the end of the recovery is unknown. Its phases then end with the run.
    pub unknown: Option<UnknownRecovery>,
}

impl RecoveryFacts {
    /// Index of the phase "stalled", in which the tasks are deployed, but no overdue record is
    /// processed and no overdue output is published.
    pub const STALLED: usize = 3;

    /// Returns the total time in each phase of the stages.
    pub fn phases(&self) -> [Span; 7] {
        std::array::from_fn(|phase| {
            self.stages.iter().fold(Span::ZERO, |sum, stage| sum + stage[phase])
        })
    }
    /// Returns each phase of each stage in order: its index (0 to 6), start and length.
    pub fn intervals(&self) -> impl Iterator<Item = (usize, Instant, Span)> {
        let phases = self.stages.iter().flat_map(|stage| stage.iter().enumerate());
        phases.scan(self.began, |from, (phase, length)| {
            Some((phase, std::mem::replace(from, *from + *length), *length))
        })
    }
    /// Returns the sum of all phases. This is the recovery time, unless `unknown` is set.
    pub fn length(&self) -> Span {
        self.phases().into_iter().fold(Span::ZERO, |sum, phase| sum + phase)
    }
    /// Returns the recovery time, or the reason why it is unknown.
    pub fn time(&self) -> RecoveryTime {
        self.unknown.map_or_else(|| RecoveryTime::Known(self.length()), RecoveryTime::Unknown)
    }
}

impl Serialize for RecoveryFacts {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(None)?;
        map.serialize_entry("fault", &self.fault)?;
        map.serialize_entry("began_ns", &self.began.nanos())?;
        map.serialize_entry("generations", &self.generations)?;
        let names = [
            "detection_ns",
            "rescheduling_ns",
            "restore_ns",
            "stalled_ns",
            "replay_ns",
            "catch_up_ns",
            "commit_wait_ns",
        ];
        for (name, phase) in names.into_iter().zip(self.phases()) {
            map.serialize_entry(name, &phase.as_nanos())?;
        }
        self.time().serialize_into(&mut map)?;
        map.serialize_entry("outlasts_input", &self.outlasts_input)?;
        map.end()
    }
}

/// The recovery time of a run, which is that of its longest recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryTime {
    /// The measurement was not requested.
    NotMeasured,
    /// No fault took effect, and the job did not fail.
    NoFaults,
    /// The time; zero if the faults neither stopped the job nor delayed an output.
    Known(Span),
    /// The time cannot be measured.
    Unknown(UnknownRecovery),
}

impl RecoveryTime {
    /// Returns the time if it is [`RecoveryTime::Known`].
    pub const fn known(self) -> Option<Span> {
        match self {
            RecoveryTime::Known(time) => Some(time),
            _ => None,
        }
    }

    /// Returns the reason if the time is [`RecoveryTime::Unknown`].
    pub const fn unknown(self) -> Option<UnknownRecovery> {
        match self {
            RecoveryTime::Unknown(why) => Some(why),
            _ => None,
        }
    }

    fn serialize_into<M: SerializeMap>(self, map: &mut M) -> Result<(), M::Error> {
        if self != RecoveryTime::NotMeasured {
            map.serialize_entry("recovery_time_ns", &self.known().map(Span::as_nanos))?;
        }
        self.unknown().map_or(Ok(()), |why| map.serialize_entry("recovery_time_unknown", &why))
    }
}

impl Serialize for RecoveryTime {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(None)?;
        self.serialize_into(&mut map)?;
        map.end()
    }
}
