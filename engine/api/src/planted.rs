//! Planted bugs, which prove that the checkers detect defects, and rare events.
//!
//! Each is one line in the engine: `cx.bug(bugs::NAME)` or `cx.rare(RareEvent::NAME)` returns true
//! where it takes effect. A bug is declared with `planted_bugs!` in the `bugs.rs` beside that line.
//! The matrix in `stormglass-scenarios` lists the bugs of all crates, and says how to catch each.

use alloc::vec::Vec;
use core::fmt;

use stormglass_sim::hash::Mixer;
use stormglass_sim::node::BugId;
use stormglass_sim::units::Names;

/// Declares one constant per planted bug, and `ALL`, which lists them.
///
/// ```
/// stormglass_api::planted_bugs! {
///     STALE_TASKS_KEPT = "stale-tasks-kept" from "STORM-3655":
///         "a worker keeps running tasks that were assigned to another worker",
/// }
/// assert_eq!(ALL[0].declaration.source, "STORM-3655");
/// ```
#[doc(hidden)]
#[macro_export]
macro_rules! planted_bugs {
    ($($bug:ident = $name:literal from $source:literal: $description:literal,)+) => {
        $(
            #[doc = $description]
            pub const $bug: $crate::planted::PlantedBug =
                $crate::planted::PlantedBug::new(&$crate::planted::BugDeclaration {
                    name: $name,
                    source: $source,
                    description: $description,
                });
        )+
        pub const ALL: &[$crate::planted::PlantedBug] = &[$($bug),+];
    };
}

/// A defect. It is off unless a run switches it on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PlantedBug {
    /// Hash of the name, computed at compile time.
    id: u64,
    pub declaration: &'static BugDeclaration,
}

#[derive(PartialEq, Eq, Debug)]
pub struct BugDeclaration {
    /// Name, as accepted by `--bug` and stored in cases.
    pub name: &'static str,
    /// Issue or commit of a system that had the bug, or the rule that it breaks.
    pub source: &'static str,
    /// Description in one clause, without a full stop.
    pub description: &'static str,
}

impl PlantedBug {
    pub const fn new(declaration: &'static BugDeclaration) -> Self {
        let (mut mixer, mut bytes) = (Mixer::new(), declaration.name.as_bytes());
        while let [byte, rest @ ..] = bytes {
            mixer.word(*byte as u64);
            bytes = rest;
        }
        PlantedBug { id: mixer.finish64(), declaration }
    }

    pub const fn name(self) -> &'static str {
        self.declaration.name
    }
}

impl BugId for PlantedBug {
    #[inline]
    fn id(self) -> u64 {
        self.id
    }
}

impl fmt::Debug for PlantedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A legal code path that is rarely taken. It is off unless a run enables it. A correct engine
/// keeps its invariants however often the path is taken.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a rare event", plural = "rare events")]
pub enum RareEvent {
    /// A broker answers a fetch with one record per partition.
    FetchShort,
    /// A task sends a batch before it is full or its flush interval is over.
    BatchLeavesEarly,
    /// A worker skips a heartbeat.
    HeartbeatSkipped,
    /// A task declines a checkpoint.
    PartDeclined,
    /// A task does not find its state on the local disk.
    LocalStateForgotten,
    /// A store fails to read a file, but can read it later.
    ReadRefused,
    /// The receiver is too busy to commit.
    CommitBusy,
    /// A checkpoint gets a tenth of its timeout.
    CheckpointHurried,
    /// The workers are notified twice that a checkpoint is complete.
    NoticeTwice,
    /// A leader transfers leadership when a checkpoint completes.
    LeadershipPassedOn,
    /// A coordinator compacts its log although it is short.
    LogCompactedEarly,
}

impl RareEvent {
    /// Returns the probability per opportunity, in millionths.
    pub const fn probability_ppm(self) -> u32 {
        match self {
            RareEvent::FetchShort | RareEvent::HeartbeatSkipped => 250_000,
            RareEvent::LocalStateForgotten
            | RareEvent::CommitBusy
            | RareEvent::NoticeTwice
            | RareEvent::ReadRefused => 200_000,
            RareEvent::BatchLeavesEarly
            | RareEvent::CheckpointHurried
            | RareEvent::LeadershipPassedOn => 100_000,
            RareEvent::LogCompactedEarly => 50_000,
            RareEvent::PartDeclined => 5_000,
        }
    }
}

/// Set of the planted bugs that are switched on, for code without a context, such as Raft.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BugSwitches {
    enabled: Vec<PlantedBug>,
    /// Whether the sites of planted bugs are reported even if the bug is off.
    reports_all: bool,
}

impl BugSwitches {
    pub const NONE: BugSwitches = BugSwitches { enabled: Vec::new(), reports_all: false };

    pub fn new(enabled: impl IntoIterator<Item = PlantedBug>) -> Self {
        BugSwitches { enabled: enabled.into_iter().collect(), reports_all: false }
    }
    /// Sets whether the sites of planted bugs are reported even if the bug is off.
    #[must_use]
    pub fn with_reports_all(self, reports_all: bool) -> Self {
        BugSwitches { reports_all, ..self }
    }
    #[must_use]
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.enabled.contains(&bug)
    }
    #[must_use]
    pub fn reports(&self, bug: PlantedBug) -> bool {
        self.reports_all || self.has(bug)
    }
    #[must_use]
    pub fn any(&self) -> bool {
        !self.enabled.is_empty()
    }
}
