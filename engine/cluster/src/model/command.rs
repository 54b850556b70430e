//! Commands of the coordinators' replicated state machine, which change the job's metadata.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode, Reader, Sink};
use stormglass_api::ids::{CheckpointId, ComponentId, Generation, Partition, TaskId};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::model::checkpoint::CompletedCheckpoint;
use crate::model::files::{FileId, Replicas, SnapshotHandle};
use crate::model::state_transaction::TxState;
use crate::observation::RegisterOp;

/// Requested numbers of workers and executors. Operators change the goal, and schedulers follow it.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct PlacementGoal {
    /// Incremented on every change of the goal or of the cluster's members.
    pub version: u32,
    /// Number of workers to use; `None` for all but the spares.
    pub workers: Option<u16>,
    /// Number of executors by component. Unlisted components keep their initial number.
    pub executors: SortedMap<ComponentId, u16>,
}

/// A change of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Command {
    /// Starts a generation. Refused unless it directly follows the current one.
    Grant {
        /// The new generation.
        generation: Generation,
        /// Version of the goal that the assignment was made for.
        goal_version: u32,
        /// Outcome of the previous generation.
        ended: GenerationEnd,
        /// The workers, with their incarnations.
        workers: Vec<(NodeId, u32)>,
        /// The worker of each task.
        tasks: Vec<NodeId>,
        /// The executor of each task.
        executors: Vec<TaskId>,
    },
    /// Reserves the next checkpoint id. Refused unless the generation is current.
    Reserve {
        /// The generation that will take the checkpoint.
        generation: Generation,
    },
    /// Completes a checkpoint. Refused unless its generation is current and it is newer than every
    /// completed one.
    Complete(CompletedCheckpoint),
    /// Ends the job with a savepoint. Refused unless the savepoint is the latest and the generation
    /// is current.
    Stop {
        /// The generation that took the savepoint.
        generation: Generation,
        /// The savepoint.
        checkpoint: CheckpointId,
    },
    /// Moves the checkpoint spout to a new state. Refused unless the generation is current and the
    /// transition is valid.
    Step {
        /// The generation whose tasks did the step.
        generation: Generation,
        /// The checkpoint spout's new state.
        to: TxState,
        /// Snapshots of all tasks, if they have just prepared their state.
        parts: Vec<Arc<SnapshotHandle>>,
    },
    /// Adds a supervisor, so that its workers may be used.
    Join {
        /// Address of the supervisor.
        supervisor: NodeId,
    },
    /// Removes a supervisor, so that its workers are no longer used.
    Leave {
        /// Address of the supervisor.
        supervisor: NodeId,
    },
    /// Redistributes the topology (Storm's `rebalance`).
    Rebalance {
        /// Number of workers to use; `None` keeps the current setting.
        workers: Option<u16>,
        /// New number of executors for some components.
        executors: Vec<(ComponentId, u16)>,
    },
    /// Records the stores that now hold a file. Refused if no retained checkpoint or savepoint
    /// needs the file.
    SetReplicas {
        /// The file whose replicas have changed.
        id: FileId,
        /// The complete new set of stores.
        stores: Replicas,
    },
    /// Marks a checkpoint unreadable, so that the previous one is restored from now on. Refused
    /// unless the checkpoint is the latest and the reporting generation is current. The only
    /// remaining checkpoint is not dropped: see `Metadata::is_state_lost`.
    MarkUnreadable {
        /// The checkpoint that could not be restored.
        checkpoint: CheckpointId,
        /// Generation that could not restore the checkpoint.
        generation: Generation,
    },
    /// A client's operation on a register.
    Update {
        /// Number of the register.
        key: u16,
        /// The operation to apply.
        call: RegisterOp,
    },
    /// Records a failure of the current generation, which may have several before it is replaced.
    /// Refused if the generation is not current, or if the job has ended.
    Fail {
        /// Outcome of the failed generation.
        ended: GenerationEnd,
        /// Failure history, including this failure.
        failures: JobFailures,
    },
    /// Resumes the sources, or pauses them at their current offsets (Storm's `activate` and
    /// `deactivate`).
    Activate {
        /// Whether the sources read.
        active: bool,
    },
    /// Ends the topology for good, without a savepoint.
    Kill,
    /// Compare-and-set of a broker partition's leader and in-sync replicas (Kafka's
    /// `AlterPartition`). The answer is the resulting value.
    AlterPartition {
        /// The partition to change.
        partition: Partition,
        /// `None` for a partition that has never had a leader.
        expected: Option<LeaderAndIsr>,
        /// The value to store if the current one equals `expected`.
        new: LeaderAndIsr,
    },
    /// Like [`Command::Kill`], but the retained checkpoints are kept like savepoints.
    Cancel,
}

/// The leader and the in-sync replicas (ISR) of a broker partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct LeaderAndIsr {
    /// Leader epoch, which increases with each election.
    pub epoch: u32,
    /// Index of the leading broker.
    pub leader: u16,
    /// In-sync replicas, one bit per broker.
    pub in_sync: u16,
}

impl LeaderAndIsr {
    /// Returns the encoding, which fits into an [`Answer`].
    pub fn to_answer(self) -> u64 {
        u64::decode(&self.encode()).expect("the fields have eight bytes")
    }

    /// Decodes the result of [`LeaderAndIsr::to_answer`].
    pub fn from_answer(answer: u64) -> Self {
        LeaderAndIsr::decode(&answer.encode()).expect("the fields have eight bytes")
    }

    /// Whether the broker with this index is an in-sync replica.
    pub const fn is_in_sync(self, broker: usize) -> bool {
        self.in_sync >> broker & 1 == 1
    }

    /// Returns the leadership of a new partition: all brokers are in sync, and consecutive numbers
    /// have consecutive leaders.
    pub const fn initial(number: usize, brokers: usize) -> Self {
        LeaderAndIsr { epoch: 0, leader: (number % brokers) as u16, in_sync: (1 << brokers) - 1 }
    }

    /// Returns the next epoch with the `eligible` in-sync replicas, unless that is all of them. The
    /// last in-sync replicas stay, because no others have all committed records.
    pub fn without_others(self, eligible: u16) -> Option<Self> {
        let in_sync = self.in_sync & eligible;
        self.elect_from(in_sync).filter(|_| in_sync != self.in_sync)
    }

    /// Returns the next epoch with this in-sync set, unless it is empty. The leader stays if it is
    /// in the set, and else the next broker takes over.
    pub fn elect_from(self, in_sync: u16) -> Option<Self> {
        let mut candidates = (self.leader..u16::BITS as u16).chain(0..self.leader);
        let leader = candidates.find(|broker| in_sync >> broker & 1 == 1)?;
        Some(LeaderAndIsr { epoch: self.epoch + 1, leader, in_sync })
    }
}

/// Outcome of a generation, for the failure statistics.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct GenerationEnd {
    /// Whether the generation ran and then ended because of a failure.
    pub failed: bool,
    /// Running time of the generation that was not yet recorded in the metadata.
    pub running_time: Span,
}

/// A command with the client and sequence number that make it idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Request {
    /// The process that sent the request.
    pub client: NodeId,
    /// Increases with each request of the client, also across restarts.
    pub sequence: u64,
    /// The change to apply.
    pub command: Command,
}

/// Replicated state of the checkpoint spout.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TransactionProgress {
    /// The current transaction and its phase.
    pub state: TxState,
    /// Checkpoint id under which the latest transaction is or was prepared.
    pub version: CheckpointId,
}

impl Default for TransactionProgress {
    fn default() -> Self {
        TransactionProgress { state: TxState::INITIAL, version: CheckpointId(0) }
    }
}

/// Result that a client receives: the new value, id, generation or version; `None` if the request
/// was refused.
pub type Answer = Option<u64>;

/// Identifies a client's request, so that a retry is not applied twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct ClientRequestId {
    /// The process that sent the request.
    pub client: NodeId,
    /// Sequence number of the request. The high half holds the client's incarnation.
    pub sequence: u64,
}

/// Failure history of the job, as stored in the metadata.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct JobFailures {
    /// The generation that failed last; 0 if none has.
    pub generation: Generation,
    /// Delay between that failure and the restart; `None` if the job has failed for good.
    pub delay: Option<Span>,
    /// Number of failures in total or, with exponential delay, since the last backoff reset.
    pub count: u32,
    /// Times of the failures that the strategy still needs. Always includes the last failure.
    pub times: Vec<Instant>,
}

/// An empty history takes no bytes, so this must be the last field of the metadata.
impl Encode for JobFailures {
    fn put(&self, to: &mut impl Sink) {
        if self.generation > Generation(0) {
            (self.generation, self.delay, self.count).put(to);
            self.times.put(to);
        }
    }
}

impl Decode for JobFailures {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        if reader.0.is_empty() {
            return Some(JobFailures::default());
        }
        let (generation, delay) = Decode::take(reader)?;
        let (count, times) = Decode::take(reader)?;
        Some(JobFailures { generation, delay, count, times })
    }
}
