//! Commands that change the coordinators' metadata.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use crate::coordinator::restart::JobFailures;
use crate::model::checkpoint::Completed;
use crate::model::codec::{Decode, Encode};
use crate::model::files::{FileId, Part, Replicas};
use crate::model::ids::{CheckpointId, ComponentId, Generation, TaskId};
use crate::model::state_transaction::TxState;
use crate::observation::Call;

/// How the topology is to be spread. Operators change it; schedulers follow it.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Goal {
    /// Rises with every change of the goal or of the members.
    pub version: u32,
    /// Workers to use; none for as many as there are.
    pub workers: Option<u16>,
    /// Executors of components; the others have one for each task.
    pub executors: SortedMap<ComponentId, u16>,
}

/// A change of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Command {
    /// Start a generation. Refused unless it follows the current one.
    Grant {
        /// The new generation.
        generation: Generation,
        /// The version of the goal that it is made for.
        basis: u32,
        /// How the one before it ended.
        ended: GenerationEnd,
        /// The workers, with their incarnations.
        workers: Vec<(NodeId, u32)>,
        /// The worker of each task.
        tasks: Vec<NodeId>,
        /// The executor of each task.
        executors: Vec<TaskId>,
    },
    /// Take the next checkpoint id. Refused unless the generation is current.
    Reserve {
        /// The generation that will take the checkpoint.
        generation: Generation,
    },
    /// Declare a checkpoint complete. Refused unless its generation is current and it is newer than
    /// every completed one.
    Complete(Completed),
    /// The job has ended with a savepoint. Refused unless that is the latest, and the generation is
    /// current.
    Stop {
        /// The generation.
        generation: Generation,
        /// The savepoint.
        checkpoint: CheckpointId,
    },
    /// The checkpoint spout changes to a state. Refused unless the generation is current and the
    /// state follows the present one.
    Step {
        /// The generation whose tasks did the step.
        generation: Generation,
        /// The state.
        to: TxState,
        /// What all tasks keep, if they have just prepared it.
        parts: Vec<Arc<Part>>,
    },
    /// A supervisor's workers may be used.
    Join {
        /// The supervisor.
        supervisor: NodeId,
    },
    /// They may not be used any more.
    Leave {
        /// The supervisor.
        supervisor: NodeId,
    },
    /// Spread the topology anew (Storm's `rebalance`).
    Rebalance {
        /// Workers to use; none to leave that as it is.
        workers: Option<u16>,
        /// Executors of some components.
        executors: Vec<(ComponentId, u16)>,
    },
    /// These stores have a file now. Refused if no retained checkpoint needs it.
    Replicas {
        /// The file.
        id: FileId,
        /// Who has it.
        stores: Replicas,
    },
    /// A checkpoint cannot be read: restore the one before it from now on. Refused unless the
    /// generation that found it out is current, and it is the latest. The last one is not
    /// forgotten: see `Metadata::is_lost`.
    Condemn {
        /// The checkpoint.
        checkpoint: CheckpointId,
        /// The generation that could not restore it.
        generation: Generation,
    },
    /// A client's operation on a register.
    Update {
        /// The register.
        key: u16,
        /// What to do.
        call: Call,
    },
    /// The current generation has failed. Refused if it is another one, or has failed already, or
    /// if the job has ended.
    Fail {
        /// How it ended.
        ended: GenerationEnd,
        /// The failures so far, with this one.
        failures: JobFailures,
    },
    /// Sources read, or stop reading and keep their positions (Storm's `activate` and
    /// `deactivate`).
    Activate {
        /// Whether they read.
        active: bool,
    },
    /// End the topology for good, without a savepoint.
    Kill,
}

/// How a generation ended.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct GenerationEnd {
    /// Whether it ran, and was lost for the failure of a worker.
    pub failed: bool,
    /// How long it had run since the metadata was told last.
    pub ran: Span,
}

/// A command with the name that makes it idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Request {
    /// Who asks.
    pub client: NodeId,
    /// It rises with each request of the client, over all its lives.
    pub sequence: u64,
    /// What is asked.
    pub command: Command,
}

/// How far the checkpoint spout has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TransactionProgress {
    /// Its current state.
    pub state: TxState,
    /// The name under which the last transaction that was begun is prepared, or was.
    pub version: CheckpointId,
}

impl Default for TransactionProgress {
    fn default() -> Self {
        TransactionProgress { state: TxState::INITIAL, version: CheckpointId(0) }
    }
}

/// What a client receives, in a word: the new value, id, generation or version; none if refused.
pub type Answer = Option<u64>;

/// Which operation of which client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Asker {
    /// The client.
    pub client: NodeId,
    /// Its request; the life of the client is in the high half.
    pub sequence: u64,
}
