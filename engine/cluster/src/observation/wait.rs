//! What a blocked task is waiting for, which explains why a job makes no progress.

use stormglass_api::ids::{CheckpointId, Root, TaskId};
use stormglass_derive::Facts;

/// A reason why a task is blocked. Each text completes the phrase "waits for".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Facts)]
pub enum Wait {
    /// No worker currently runs the task.
    #[text = "a worker to run on"]
    Deployment,
    /// The task is ready, but the coordinator has not started the generation.
    #[text = "the coordinator to start it"]
    Start,
    /// The task's worker has lost a connection, and only a restart can replace it.
    #[text = "a restart, because its worker has lost a connection"]
    Restart,
    /// The task is downloading its snapshot.
    #[text = "the download of its state"]
    Download,
    /// The task's state or its service is still being recovered.
    #[text = "its service or its state to be recovered"]
    Recovery,
    /// The task is back-pressured: it has run out of flow-control credits.
    #[text = "credit from {from|its output topics}"]
    Credit {
        /// The downstream task that must grant credit; `None` if an output topic is full.
        from: Option<TaskId>,
    },
    /// The task is aligning checkpoint barriers.
    #[text = "the barrier of checkpoint {checkpoint:#} from {from}"]
    Barrier {
        /// The checkpoint that is being aligned.
        checkpoint: CheckpointId,
        /// An upstream task whose barrier is missing.
        from: TaskId,
    },
    /// The next batch needs rows from a look-up or from remote state.
    #[text = "the rows of a look-up or of remote state"]
    Rows,
    /// The store has not confirmed the upload of a snapshot.
    #[text = "the store to confirm its snapshot for checkpoint {checkpoint:#}"]
    Upload {
        /// The oldest checkpoint with an unconfirmed upload.
        checkpoint: CheckpointId,
    },
    /// A sink has too many records in flight.
    #[text = "its service to accept {records:record}"]
    Acceptance {
        /// Number of records that the service has not accepted yet.
        records: u32,
    },
    /// A sink's flush has not been confirmed.
    #[text = "its service to confirm the writes after checkpoint {after:#}"]
    Flush {
        /// The last checkpoint whose flush was confirmed.
        after: CheckpointId,
    },
    /// A sink has a pre-committed transaction.
    #[text = "{is_complete:its service to commit|the completion of} checkpoint {checkpoint:#}"]
    Commit {
        /// The checkpoint of the oldest such transaction.
        checkpoint: CheckpointId,
        /// Whether that checkpoint is complete, so that only the commit is missing.
        is_complete: bool,
    },
    /// A sink buffers a micro-batch until the coordinator orders its commit.
    #[text = "the order to commit the batch of checkpoint {checkpoint:#}"]
    BatchCommit {
        /// The checkpoint that ends the oldest buffered batch.
        checkpoint: CheckpointId,
    },
    /// With changelogs: no broker has answered the task's subscription to its topics.
    #[text = "the answer to its subscription"]
    Subscription,
    /// With changelogs: the task's oldest transaction is not durable.
    #[text = "{is_sent:the broker to confirm|the commit of} its transaction {number}"]
    Transaction {
        /// Number of the transaction within its task.
        number: u64,
        /// Whether the task has sent the transaction.
        is_sent: bool,
    },
    /// With changelogs: the task's topic has batches that the task has not received.
    #[text = "the broker to deliver the batches in its input topic"]
    Delivery,
    /// A source's fetch has not been answered.
    #[text = "the answer to a fetch{next: from *|}"]
    Fetch {
        /// The next record of one partition; `None` if the task tracks no positions.
        next: Option<Root>,
    },
    /// A source has records whose tuple trees are not complete.
    #[text = "the acks of {pending:record}, with {failed} more to replay"]
    Acks {
        /// Number of records in flight.
        pending: u64,
        /// Number of failed records that are queued for replay.
        failed: u64,
    },
    /// An operator's request has paused the source.
    #[text = "{is_stopped:the end of the job, having stopped for a savepoint|an activation}"]
    Operation {
        /// True after a stop with a savepoint, false after a deactivation.
        is_stopped: bool,
    },
    /// The task has work, but its executor thread has not run it yet.
    #[text = "its turn on the executor thread"]
    Thread,
}
