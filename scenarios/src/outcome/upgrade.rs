//! Facts about an upgrade: the old job, and the effect on each state.

use serde::Serialize;
use stormglass_api::topology::Topology;
use stormglass_format::scenario::{JobIdentity, Redeployment, StartFrom, StopMode};
use stormglass_sim::time::Instant;
use stormglass_sim::units::Names;

use super::RunOutcome;

/// One operation `upgrade`: the end of a deployment, and the start of the next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UpgradeFacts {
    /// How the old job was stopped.
    pub stop: StopMode,
    /// The state from which the new job starts.
    pub from: StartFrom,
    /// Whether the new job keeps the old job's id.
    pub job_id: JobIdentity,
    /// Time from which the old job could not recover.
    #[serde(rename = "failed_ns", serialize_with = "super::optional_instant")]
    pub failed_at: Option<Instant>,
    /// Time at which the old job had stopped.
    #[serde(rename = "stopped_ns", serialize_with = "super::instant")]
    pub stopped_at: Instant,
    /// Time at which the new job was submitted.
    #[serde(rename = "at_ns", serialize_with = "super::instant")]
    pub at: Instant,
    /// Time at which it read its first record.
    #[serde(rename = "reading_ns", serialize_with = "super::optional_instant")]
    pub reading_at: Option<Instant>,
    /// Time at which its tasks had caught up.
    #[serde(rename = "caught_up_ns", serialize_with = "super::optional_instant")]
    pub caught_up_at: Option<Instant>,
    /// Number of the savepoint or checkpoint whose state or offsets it starts from.
    pub savepoint: Option<u32>,
    /// Whether that is a savepoint, which can also be the last checkpoint.
    #[serde(skip)]
    pub is_from_savepoint: bool,
    /// Verdict on the old job, with its reason.
    pub verdict: String,
    /// Number of records that the old job was the first to read.
    pub records: u64,
    /// Number of records that were known as late when it ended.
    pub late: u64,
    /// Number of restarts of the old job, not counting earlier deployments.
    pub restarts: u64,
    /// Whether the new job could start.
    pub has_started: bool,
    /// The effect of the upgrade on each state.
    pub states: Vec<UpgradedState>,
}

/// One state of the old or of the new job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UpgradedState {
    /// Name of the component that has the state.
    pub component: String,
    /// Name of the state; `offsets` for a spout, and `outputs` for a sink.
    pub state: String,
    /// The effect of the upgrade on the state.
    pub effect: UpgradeEffect,
    /// Details; empty for a state that is kept.
    pub reason: String,
}

/// The effect of an upgrade on a state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Names)]
#[names(what = "an effect", plural = "effects")]
pub enum UpgradeEffect {
    /// The new job is not deployed.
    #[name = "refused at submission"]
    RefusedAtSubmission,
    /// No task can restore the state.
    #[name = "refused at task start"]
    RefusedAtTaskStart,
    /// Restored as it was saved.
    Kept,
    /// Converted from an older version.
    Migrated,
    /// Not in the savepoint.
    New,
    /// Not claimed by the new job, or left incomplete by a start that skips records.
    Lost,
    /// A spout has no offsets for a topic that the old job has read.
    Replayed,
    /// Restored, and updated again by replayed records.
    #[name = "counted twice"]
    CountedTwice,
    /// Restored, but interpreted with a different meaning.
    Mixed,
    /// Restored, but never accessed by the jar, which might access it with other input.
    Unknown,
    /// Set back to an earlier position, from which it catches up.
    Rewound,
    /// A sink gets outputs again that it has committed.
    Repeated,
    /// A drain has fired timers that would have waited for more records.
    #[name = "ended early"]
    EndedEarly,
}

impl UpgradeFacts {
    /// Returns the facts about an old job with this outcome, before a new one starts.
    pub(crate) fn new(
        how: Redeployment,
        stopped_at: Instant,
        at: Instant,
        old: &RunOutcome,
    ) -> Self {
        let before = |count: fn(&UpgradeFacts) -> u64| old.upgrades.iter().map(count).sum::<u64>();
        UpgradeFacts {
            stop: how.stop,
            from: how.from,
            job_id: how.job_id,
            stopped_at,
            at,
            failed_at: None,
            reading_at: None,
            caught_up_at: None,
            savepoint: None,
            is_from_savepoint: false,
            verdict: old.summary(),
            records: old.flow.records.saturating_sub(before(|facts| facts.records)),
            late: old.flow.late,
            restarts: old.restarts.len() as u64 - before(|facts| facts.restarts),
            has_started: false,
            states: Vec::new(),
        }
    }
}

impl RunOutcome {
    /// Returns the topology to which the events at a time refer, unless it is the last.
    pub fn old_topology_at(&self, at: Instant) -> Option<&Topology> {
        let index = self.upgrades.iter().position(|upgrade| at <= upgrade.at)?;
        Some(&self.old_topologies[index].topology)
    }
}

impl UpgradedState {
    pub(crate) fn new(component: &str, state: &str, effect: UpgradeEffect, reason: String) -> Self {
        UpgradedState { component: component.into(), state: state.into(), effect, reason }
    }
}

impl UpgradeEffect {
    /// Whether results are wrong without any error.
    pub const fn is_anomaly(self) -> bool {
        use UpgradeEffect::{CountedTwice, EndedEarly, Lost, Mixed, Repeated, Replayed};
        matches!(self, Lost | Replayed | CountedTwice | Mixed | Repeated | EndedEarly)
    }

    /// Whether the new job cannot start, at submission or when its tasks restore.
    pub const fn is_refusal(self) -> bool {
        matches!(self, UpgradeEffect::RefusedAtSubmission | UpgradeEffect::RefusedAtTaskStart)
    }
}
