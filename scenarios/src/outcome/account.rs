//! The time account, which shows how tasks spent their time, and the identities: consistency checks
//! between a run's measurements.

use std::ops::Index;

use serde::{Serialize, Serializer};
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Names;

use super::instant;

/// What a task spends its time on. Each moment belongs to exactly one category.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Names)]
pub enum TimeUse {
    /// CPU time and blocking calls of tuples and timers.
    NewWork,
    /// Work that makes up for lost work. With acking, all work on a record that is read again.
    RepeatedWork,
    /// The synchronous phase of snapshots.
    Snapshots,
    /// Waiting for credit, a barrier, a service, a core, a disk or the first deployment.
    #[default]
    Waiting,
    /// From a failure of the task, or of one that restarts with it, until they run again.
    Down,
    /// Running, but without input to process.
    Idle,
}

impl TimeUse {
    /// The cost of faults, and of the protection against them.
    pub const OVERHEAD: [TimeUse; 3] = [TimeUse::RepeatedWork, TimeUse::Snapshots, TimeUse::Down];
}

/// Time of one or several tasks, by [`TimeUse`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TaskTime(pub [Span; 6]);

impl TaskTime {
    pub(crate) fn include(&mut self, other: &TaskTime) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, time)| *sum += time);
    }
    /// Returns the sum over all categories.
    pub fn total(&self) -> Span {
        self.0.iter().fold(Span::ZERO, |sum, time| sum + *time)
    }
    /// Returns a share of the total, in millionths.
    pub fn ppm(&self, usage: TimeUse) -> u64 {
        share_ppm(self[usage], self.total())
    }
    /// Returns the share of [`TimeUse::OVERHEAD`] in the total, in millionths.
    pub fn overhead_ppm(&self) -> u64 {
        TimeUse::OVERHEAD.iter().map(|usage| self.ppm(*usage)).sum()
    }
}

impl Index<TimeUse> for TaskTime {
    type Output = Span;
    fn index(&self, usage: TimeUse) -> &Span {
        &self.0[usage as usize]
    }
}

impl Serialize for TaskTime {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let keys = TimeUse::NAMES.iter().map(|name| name.replace('-', "_") + "_ns");
        to.collect_map(keys.zip(self.0.map(Span::as_nanos)))
    }
}

/// The time of one component's tasks, by activity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ComponentTime {
    /// Name of the component.
    pub component: String,
    /// The sum over its tasks.
    #[serde(flatten)]
    pub all: TaskTime,
    /// Each task, in order.
    pub by_task: Vec<TaskTime>,
}

/// How all tasks spent their time, over all deployments. If faults occur at a rate, it covers only
/// the fault phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TimeAccount {
    /// Start of the covered period.
    #[serde(rename = "from_ns", serialize_with = "instant")]
    pub from: Instant,
    /// End of the covered period.
    #[serde(rename = "until_ns", serialize_with = "instant")]
    pub until: Instant,
    /// One entry per component.
    pub components: Vec<ComponentTime>,
}

impl TimeAccount {
    /// Returns the length of the covered period.
    pub fn length(&self) -> Span {
        self.until.since(self.from)
    }
    /// Returns the component with the highest overhead, which counts as the job's overhead. A mean
    /// over all components would fall with every idle component that is added.
    pub fn costliest(&self) -> Option<&ComponentTime> {
        let components = self.components.iter();
        components.max_by_key(|time| (time.all.overhead_ppm(), time.all.ppm(TimeUse::NewWork)))
    }
    /// Returns the share of new work in the busiest component, in millionths.
    pub fn useful_ppm(&self) -> u64 {
        self.components.iter().map(|time| time.all.ppm(TimeUse::NewWork)).max().unwrap_or(0)
    }
}

/// A relation between two independent measurements. If one is violated, a number of the simulator
/// is wrong. That says nothing about the job, and is no part of the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Names)]
#[names(what = "an identity", plural = "identities")]
pub enum Identity {
    /// The work of a task fits into the time for which the simulator has kept its thread busy.
    SharesAddUp,
    /// Each triggered checkpoint is completed, aborted, or open at the leader.
    CheckpointsAddUp,
    /// An output that a fault has delayed lies within a recovery.
    DelaysLieInRecoveries,
    /// The simulator has reserved memory for the rows that have a declared size.
    HeldStateTakesMemory,
    /// No task works before its rows with a declared size can have been loaded.
    MovedStateTakesTime,
    /// Each record is used, filtered, pending, or lost by a named rule.
    RecordsAddUp,
}

/// Returns `part` divided by `whole`, in millionths.
pub(crate) fn share_ppm(part: Span, whole: Span) -> u64 {
    part.scale(1_000_000, whole.as_nanos().max(1)).as_nanos()
}
