//! Phases: the state of the engine's protocols at a point in time.
//!
//! Four protocols run concurrently ([`ProtocolKind`]), each in one [`Phase`] at a time.
//! [`ProtocolPhases`] holds the phase of each. Phases are derived from observations and injected
//! faults, never from the engine's own state.

use std::fmt;

use serde::{Serialize, Serializer};
use stormglass_sim::units::Names;

/// A protocol that runs concurrently with the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a protocol", plural = "protocols")]
pub enum ProtocolKind {
    /// Checkpointing, from the trigger until the last sink is notified of completion. If several
    /// checkpoints are in progress, the newest counts.
    Checkpoint,
    /// The transactions of all sinks.
    Sink,
    /// The job, from a failure until it has caught up.
    Recovery,
    /// Leadership of the coordinators.
    Leadership,
}

/// A state of a [`ProtocolKind`], in the order of protocols.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a phase", plural = "phases")]
pub enum Phase {
    /// No checkpoint is in progress.
    BetweenCheckpoints,
    /// The coordinator has triggered a checkpoint; no task has taken its snapshot.
    Triggered,
    /// Some tasks have taken their snapshot, others have not seen a barrier.
    BarriersTravelling,
    /// A task has one barrier and waits for others.
    Aligning,
    /// Every task has taken its snapshot; fewer than half have acknowledged.
    Uploading,
    /// At least half of the tasks have acknowledged.
    HalfAcknowledged,
    /// Every task has acknowledged; completion is not decided.
    AllAcknowledged,
    /// Completion is decided; some sink has not received it.
    CompletedNotNotified,
    /// No sink has a transaction that is pre-committed and not visible.
    SinksOpen,
    /// A sink's transaction is pre-committed; its checkpoint is not complete.
    PreCommitted,
    /// A transaction's checkpoint is complete; readers do not see the transaction.
    Committing,
    /// All tasks are running, and no backlog from a failure remains.
    Running,
    /// The first generation is being deployed.
    Deployment,
    /// A new generation is being deployed to replace one that has not failed.
    Rescale,
    /// A fault has made a worker unresponsive, and no worker is suspected yet.
    Detection,
    /// A worker is suspected, or the generation has failed; the next one is not decided.
    Rescheduling,
    /// A new generation is decided; some task has not restored its state yet.
    Restore,
    /// Sources have not yet passed the offsets that they had reached at the fault.
    Replay,
    /// The lag is higher than before the faults.
    CatchUp,
    /// The job has ended with a savepoint.
    /// Not drawn: the event `stopped` is the same step.
    JobEnded,
    /// There is no leader, or a candidate has a newer term.
    Election,
    /// A coordinator has the votes of a quorum but is not serving requests yet.
    ElectedNotServing,
    /// A leader is serving requests.
    Serving,
    /// The leader transfers leadership.
    Transferring,
    /// A joint membership configuration is in effect (Raft paper, section 6).
    MembershipChange,
    /// The leader sends a snapshot to a coordinator that has not installed it.
    SendingSnapshot,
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
    /// The phases at the start of a run.
    pub const INITIAL: ProtocolPhases = ProtocolPhases([
        Phase::BetweenCheckpoints,
        Phase::SinksOpen,
        Phase::Deployment,
        Phase::Election,
    ]);

    /// Returns the current phase of a protocol.
    pub const fn phase_of(self, protocol: ProtocolKind) -> Phase {
        self.0[protocol as usize]
    }
    /// Whether `phase` is the current phase of its protocol.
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
        to.collect_map(self.0.map(|phase| (phase.protocol().name(), phase.name())))
    }
}

/// The role of a process at a moment. Coordinators are leader, follower or candidate.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a part", plural = "parts")]
pub enum ProtocolRole {
    /// The coordinator that leads.
    Leader,
    /// A coordinator that does not lead.
    Follower,
    /// A coordinator that is a candidate in an election, or was elected and is not serving yet.
    Candidate,
    /// A worker.
    Worker,
    /// A supervisor.
    Supervisor,
    /// The log broker.
    Broker,
    /// A store of checkpoints.
    Store,
    /// The system to which sinks publish.
    SinkSystem,
    /// A client of the metadata.
    Client,
    /// The operator.
    Operator,
    /// A query client.
    QueryClient,
    /// A node of the distributed table.
    Table,
    /// A writer of files.
    Writer,
    /// A process of a named service.
    Service,
}
