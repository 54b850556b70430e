//! Phases: the state of the engine's protocols at a point in time.
//!
//! Four protocols run concurrently ([`ProtocolKind`]), each in one [`Phase`] at a time.
//! [`ProtocolPhases`] holds the phase of each. Phases are derived from observations and injected
//! faults, never from the engine's own state.

use std::fmt;

use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};

use crate::units::names;

names! {
    /// A protocol that runs concurrently with the others.
    ProtocolKind, "a protocol", "protocols":
    /// From the trigger of a checkpoint until the last sink has received its completion. Of several
    /// checkpoints in progress, the newest.
    Checkpoint = "checkpoint",
    /// The transactions of all sinks.
    Sink = "sink",
    /// The job, from a failure until it has caught up.
    Recovery = "recovery",
    /// Leadership of the coordinators.
    Leadership = "leadership",
}

names! {
    /// A state of a [`ProtocolKind`], in the order of protocols.
    Phase, "a phase", "phases":
    /// No checkpoint is in progress.
    BetweenCheckpoints = "between-checkpoints",
    /// The coordinator has triggered a checkpoint; no task has taken its snapshot.
    Triggered = "triggered",
    /// Some tasks have taken their snapshot, others have not seen a barrier.
    BarriersTravelling = "barriers-travelling",
    /// A task has one barrier and waits for others.
    Aligning = "aligning",
    /// Every task has taken its snapshot; fewer than half have acknowledged.
    Uploading = "uploading",
    /// At least half of the tasks have acknowledged.
    HalfAcknowledged = "half-acknowledged",
    /// Every task has acknowledged; completion is not decided.
    AllAcknowledged = "all-acknowledged",
    /// Completion is decided; some sink has not received it.
    CompletedNotNotified = "completed-not-notified",

    /// No sink has a transaction that is pre-committed and not visible.
    SinksOpen = "sinks-open",
    /// A sink's transaction is pre-committed; its checkpoint is not complete.
    PreCommitted = "pre-committed",
    /// A transaction's checkpoint is complete; readers do not see the transaction.
    Committing = "committing",

    /// Every task runs, and there is no backlog of a failure.
    Running = "running",
    /// The first generation is being deployed.
    Deployment = "deployment",
    /// A generation is being deployed that replaces one that had not failed.
    Rescale = "rescale",
    /// A fault has silenced a worker, and no worker is suspected.
    Detection = "detection",
    /// A worker is suspected, or the generation has failed; the next one is not decided.
    Decision = "decision",
    /// A new generation is decided; some task does not run with restored state.
    Restore = "restore",
    /// Sources have not passed the offsets that they had at the fault.
    Replay = "replay",
    /// The lag is higher than before the faults.
    CatchUp = "catch-up",
    /// The job has ended with a savepoint.
    JobEnded = "job-ended",

    /// There is no leader, or a candidate has a newer term.
    Election = "election",
    /// A coordinator has the votes of a quorum and does not serve yet.
    ElectedNotServing = "elected-not-serving",
    /// A leader serves.
    Serving = "serving",
    /// The leader transfers leadership.
    Transferring = "transferring",
    /// A joint membership is in force.
    MembershipChange = "membership-change",
    /// The leader sends a snapshot to a coordinator that has not installed it.
    SendingSnapshot = "sending-snapshot",
}

impl Phase {
    /// Returns the protocol to which the phase belongs.
    pub const fn protocol(self) -> ProtocolKind {
        let index = self as usize;
        if index < Phase::SinksOpen as usize {
            ProtocolKind::Checkpoint
        } else if index < Phase::Running as usize {
            ProtocolKind::Sink
        } else if index < Phase::Election as usize {
            ProtocolKind::Recovery
        } else {
            ProtocolKind::Leadership
        }
    }
}

/// The phase of each [`ProtocolKind`] at one point in time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ProtocolPhases([Phase; ProtocolKind::ALL.len()]);

impl ProtocolPhases {
    /// Phases at the start of a run.
    pub const INITIAL: ProtocolPhases = ProtocolPhases([
        Phase::BetweenCheckpoints,
        Phase::SinksOpen,
        Phase::Deployment,
        Phase::Election,
    ]);

    pub const fn phase_of(self, protocol: ProtocolKind) -> Phase {
        self.0[protocol as usize]
    }
    /// Whether the protocol of `phase` is in that phase.
    pub fn contains(self, phase: Phase) -> bool {
        self.phase_of(phase.protocol()) == phase
    }
    /// Returns the phase of each protocol, in the order of [`ProtocolKind`].
    pub const fn all(self) -> [Phase; ProtocolKind::ALL.len()] {
        self.0
    }
    /// Returns a copy in which the protocol of `phase` has entered that phase.
    #[must_use]
    pub fn with(mut self, phase: Phase) -> ProtocolPhases {
        self.0[phase.protocol() as usize] = phase;
        self
    }
}

impl fmt::Display for ProtocolPhases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.map(Phase::name).join(", "))
    }
}

impl Serialize for ProtocolPhases {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(Some(self.0.len()))?;
        for phase in self.0 {
            map.serialize_entry(phase.protocol().name(), phase.name())?;
        }
        map.end()
    }
}

names! {
    /// The role of a process at a moment. Coordinators are leader, follower or candidate.
    ProtocolRole, "a part", "parts":
    /// The coordinator that leads.
    Leader = "leader",
    /// A coordinator that does not lead.
    Follower = "follower",
    /// A coordinator that stands for election, or was elected and does not serve yet.
    Candidate = "candidate",
    /// A worker.
    Worker = "worker",
    /// A supervisor.
    Supervisor = "supervisor",
    /// The log broker.
    Broker = "broker",
    /// A store of checkpoints.
    Store = "store",
    /// The receiver of the sinks.
    Receiver = "receiver",
    /// A client of the metadata.
    Client = "client",
    /// The operator.
    Operator = "operator",
    /// A query client.
    QueryClient = "query-client",
    /// A node of the distributed table.
    Table = "table",
    /// A writer of files.
    Writer = "writer",
}
