//! Events that can trigger a fault.
//!
//! An `Observation` is something that a simulated process reports. The table below maps
//! observations to the event names that scenarios use. In the descriptions, `it` is the fault
//! target that stands for the reporting process.

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::{CheckpointStep, Observation};
use stormglass_cluster::raft::RaftPoint;
use stormglass_sim::node::IoStep;
use stormglass_sim::units::Names;

use crate::scenario::Role;

/// The checkpoint, generation and task to which an observation refers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct EventSubject {
    /// The checkpoint, if the observation concerns one.
    pub checkpoint: Option<CheckpointId>,
    /// The generation, if the observation concerns one.
    pub generation: Option<Generation>,
    /// The task, if the observation concerns one.
    pub task: Option<TaskId>,
}

/// Flags for the fields of [`EventSubject`] that observations of a kind can have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Named {
    pub checkpoint: bool,
    pub generation: bool,
    pub task: bool,
}

/// Declares the events, each with its name, the role of the reporting process, the observation, and
/// the observation's subject fields. `Broker` stands for any service.
macro_rules! events {
    ($($(#[$doc:meta])* $kind:ident = $name:literal, $role:ident: $what:path $(=> $inner:path)? {
        $($field:ident $(: $named:ident)?),* $(; $one:ident = $value:path)?
    },)+) => {
        /// Kinds of [`Observation`] that can trigger a fault. Events that begin with `raft-`
        /// are exact points of the protocol: a crash of `it` there happens before the next
        /// step.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
        #[names(what = "an event", plural = "events")]
        pub enum EventKind {
            $($(#[$doc])* #[name = $name] $kind,)+
            /// A process has read a file, for example during recovery. This event and the following
            /// ones need `by`.
            FileRead,
            /// A process has written to a file, which is not synced yet.
            FileWritten,
            /// A process has renamed or removed a file, and its directory is not synced yet.
            FileRenamed,
            /// A process has synced a file or its directory, and has sent the messages that waited
            /// for the sync.
            FileSynced,
            /// A process has sent a message, such as a reply.
            MessageSent,
        }

        impl EventKind {
            /// Returns the kind of an observation, or `None` if it cannot trigger a fault.
            #[inline(always)]
            pub const fn of(observation: &Observation) -> Option<EventKind> {
                match observation {
                    $(events!(@ $what $(=> $inner)? { $($one: $value,)? .. }) => {
                        Some(EventKind::$kind)
                    })+
                    _ => None,
                }
            }

            /// Returns the role of the process that reports such an observation. `None` for I/O
            /// events, which any process can report.
            pub const fn role(self) -> Option<Role> {
                match self {
                    $(EventKind::$kind => Some(Role::$role),)+
                    _ => None,
                }
            }

            /// Returns the subject fields that observations of this kind can have.
            pub fn named(self) -> Named {
                let mut all = Named::default();
                match self {
                    $(EventKind::$kind => { $(events!(= all, true, $field $($named)?);)* })+
                    _ => {}
                }
                all
            }
        }

        impl EventSubject {
            /// Extracts the subject of an observation that can trigger a fault.
            pub fn of(what: &Observation) -> EventSubject {
                let mut all = EventSubject::default();
                match *what {
                    $(events!(@ $what $(=> $inner)? {
                        $($field $(: $named)?,)* $($one: $value,)? ..
                    }) => { $(events!(= all, $field $($named)?);)* })+
                    _ => {}
                }
                all
            }
        }
    };
    // Internal rules: `=` sets a flag or a field of the subject, `@` matches an observation.
    (= $all:ident, true, $field:ident) => { $all.$field = true };
    (= $all:ident, true, $field:ident $named:ident) => { $all.$named = true };
    (= $all:ident, $field:ident) => { $all.$field = $field.into() };
    (= $all:ident, $field:ident $named:ident) => { $all.$named = $named.into() };
    (@ $what:path { $($fields:tt)* }) => { $what { $($fields)* } };
    (@ $what:path => $inner:path { $($fields:tt)* }) => { $what($inner { $($fields)* }) };
}

events! {
    /// A task executed one input.
    Executed = "executed", Worker: Observation::Executed { generation, task },
    /// A task took its snapshot for a checkpoint.
    Cut = "cut", Worker: Observation::Cut { checkpoint, generation, task },
    /// A task has sent its barriers.
    BarrierSent = "barrier-sent", Worker:
        Observation::Stepped { checkpoint, generation, task; step = CheckpointStep::BarrierSent },
    /// A task received the first barrier of a checkpoint and waits for the others.
    Aligning = "aligning", Worker:
        Observation::Stepped { checkpoint, generation, task; step = CheckpointStep::Aligning },
    /// A task is uploading its snapshot to the durable store.
    Uploading = "uploading", Worker:
        Observation::Stepped { checkpoint, generation, task; step = CheckpointStep::Uploading },
    /// A sink received the notification that a checkpoint is complete.
    Notified = "notified", Worker:
        Observation::Stepped { checkpoint, generation, task; step = CheckpointStep::Notified },
    /// A task started with the state of a checkpoint, or with none.
    Restored = "restored", Worker: Observation::Restored { checkpoint, generation, task },
    /// A worker process is up.
    WorkerStarted = "worker-started", Worker: Observation::WorkerStarted {},
    /// The coordinator suspects a worker.
    Suspected = "suspected", Coordinator: Observation::Suspected {},
    /// The coordinator decided on a new generation, that is, a new deployment of the job's tasks.
    Granted = "granted", Coordinator: Observation::Granted { restore: checkpoint, generation },
    /// Every task of a generation runs.
    Running = "running", Coordinator: Observation::Running { generation },
    /// A checkpoint was triggered.
    CheckpointTriggered = "checkpoint-triggered", Coordinator:
        Observation::CheckpointTriggered { checkpoint, generation },
    /// The coordinator accepted a task's acknowledgement.
    CheckpointAcked = "checkpoint-acked", Coordinator:
        Observation::CheckpointAcked { checkpoint, task },
    /// A checkpoint is complete.
    CheckpointCompleted = "checkpoint-completed", Coordinator:
        Observation::CheckpointCompleted { checkpoint, generation },
    /// A checkpoint was aborted.
    CheckpointAborted = "checkpoint-aborted", Coordinator:
        Observation::CheckpointAborted { checkpoint, generation },
    /// A generation failed because too many of its checkpoints failed.
    JobFailed = "job-failed", Coordinator: Observation::JobFailed { checkpoint, generation },
    /// The job has ended with a savepoint.
    Stopped = "stopped", Coordinator: Observation::Stopped { checkpoint, generation },
    /// A checkpoint is unreadable: no store has an intact copy of one of its files.
    /// Not drawn: it needs faults beyond the budget.
    CheckpointUnreadable = "checkpoint-unreadable", Coordinator:
        Observation::CheckpointUnreadable { checkpoint },
    /// A service learnt of a new generation.
    Fenced = "fenced", Broker: Observation::Fenced { generation },
    /// A sink task's transaction is durable at the sink system.
    PreCommitted = "pre-committed", Broker:
        Observation::PreCommitted { checkpoint, generation, task },
    /// An output became visible.
    Published = "published", Broker: Observation::Published { checkpoint, generation, task },
    /// A transaction timed out at the sink system.
    /// Not drawn: the run is then mostly inconclusive.
    TransactionExpired = "transaction-expired", Broker:
        Observation::TransactionExpired { checkpoint, generation, task },
    /// The checkpoint spout advances to the next state of a transaction.
    Stepped = "stepped", Coordinator:
        Observation::Acking => AckingEvent::Stepped { version: checkpoint, generation },
    /// A keyed task prepares a transaction, restores the state of one, or rolls one back.
    Versioned = "versioned", Worker:
        Observation::Acking => AckingEvent::Versioned { version: checkpoint, generation, task },
    /// A service refused an older generation.
    Refused = "refused", Broker: Observation::Refused { generation, task },
    /// A worker found that its generation is obsolete, and exits.
    ZombieExit = "zombie-exit", Worker: Observation::ZombieExit { generation },
    /// A coordinator has recovered its Raft state from disk.
    RaftRecovered = "raft-recovered", Coordinator: Observation::Raft => RaftPoint::Recovered {},
    /// A coordinator starts an election; its own vote is not durable yet.
    RaftCampaigned = "raft-campaigned", Coordinator: Observation::Raft => RaftPoint::Campaigned {},
    /// A coordinator granted its vote to another; it is not durable yet.
    RaftVoteGranted = "raft-vote-granted", Coordinator:
        Observation::Raft => RaftPoint::VoteGranted {},
    /// A quorum voted for a coordinator, which has not announced it yet.
    RaftElected = "raft-elected", Coordinator: Observation::Raft => RaftPoint::Elected {},
    /// A coordinator is no longer the leader.
    RaftSteppedDown = "raft-stepped-down", Coordinator:
        Observation::Raft => RaftPoint::SteppedDown {},
    /// An entry is in a coordinator's log; it is not durable yet.
    RaftAppended = "raft-appended", Coordinator: Observation::Raft => RaftPoint::Appended {},
    /// Entries were removed from a coordinator's log.
    RaftTruncated = "raft-truncated", Coordinator: Observation::Raft => RaftPoint::Truncated {},
    /// A coordinator's log is durable up to some entry; this is not reported yet.
    RaftPersisted = "raft-persisted", Coordinator: Observation::Raft => RaftPoint::Persisted {},
    /// A coordinator learnt that entries are committed; none of them is applied yet.
    RaftCommitted = "raft-committed", Coordinator: Observation::Raft => RaftPoint::Committed {},
    /// A new membership took effect at a coordinator.
    RaftMembershipChanged = "raft-membership-changed", Coordinator:
        Observation::Raft => RaftPoint::MembershipChanged {},
    /// A coordinator's log was replaced by a snapshot of its own.
    RaftCompacted = "raft-compacted", Coordinator: Observation::Raft => RaftPoint::Compacted {},
    /// A leader begins to send a snapshot.
    RaftSnapshotSent = "raft-snapshot-sent", Coordinator:
        Observation::Raft => RaftPoint::SnapshotSent {},
    /// A leader's snapshot replaced a coordinator's log; it is not durable yet.
    RaftSnapshotInstalled = "raft-snapshot-installed", Coordinator:
        Observation::Raft => RaftPoint::SnapshotInstalled {},
    /// A leader begins to transfer leadership.
    RaftTransferBegan = "raft-transfer-began", Coordinator:
        Observation::Raft => RaftPoint::TransferBegan {},
    /// A coordinator applies an entry of the log.
    Applied = "applied", Coordinator: Observation::Applied {},
    /// A new leader starts to serve.
    Leads = "leads", Coordinator: Observation::Leads {},
    /// The leader received a worker's heartbeat.
    Heard = "heard", Coordinator: Observation::Heard { generation },
    /// A client starts an operation on the metadata.
    Invoked = "invoked", Client: Observation::Invoked {},
    /// A client received the reply to its operation.
    Responded = "responded", Client: Observation::Responded {},
}

impl From<IoStep> for EventKind {
    fn from(step: IoStep) -> EventKind {
        match step {
            IoStep::Read => EventKind::FileRead,
            IoStep::Written => EventKind::FileWritten,
            IoStep::Renamed => EventKind::FileRenamed,
            IoStep::Synced => EventKind::FileSynced,
            IoStep::Sent => EventKind::MessageSent,
        }
    }
}

impl EventKind {
    /// Whether each task of some kind reports this event once per checkpoint (per generation for
    /// [`EventKind::Restored`]), so that triggers can count the remaining tasks.
    pub const fn is_once_per_task(self) -> bool {
        matches!(
            self,
            EventKind::Cut
                | EventKind::BarrierSent
                | EventKind::CheckpointAcked
                | EventKind::Notified
                | EventKind::PreCommitted
                | EventKind::Published
                | EventKind::Restored
        )
    }
}
