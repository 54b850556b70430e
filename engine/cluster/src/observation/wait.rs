//! The events that a task waits for, which explain a job that stands still.

use stormglass_api::ids::{CheckpointId, Root, TaskId};
use stormglass_derive::Facts;

/// Each text continues "waits for".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Facts)]
pub enum Wait {
    #[text = "a worker to run on"]
    Deployment,
    #[text = "the coordinator to start it"]
    Start,
    #[text = "a restart, because its worker has lost a connection"]
    Restart,
    #[text = "the download of its state"]
    Download,
    #[text = "its service or its state to be recovered"]
    Recovery,
    #[text = "credit from {from|its output topics}"]
    Credit { from: Option<TaskId> },
    #[text = "the barrier of checkpoint {checkpoint:#} from {from}"]
    Barrier { checkpoint: CheckpointId, from: TaskId },
    #[text = "the rows of a look-up or of remote state"]
    Rows,
    #[text = "the store to confirm its snapshot for checkpoint {checkpoint:#}"]
    Upload { checkpoint: CheckpointId },
    #[text = "its service to accept {records:record}"]
    Acceptance { records: u32 },
    #[text = "its service to confirm the writes after checkpoint {after:#}"]
    Flush { after: CheckpointId },
    #[text = "{is_complete:its service to commit|the completion of} checkpoint {checkpoint:#}"]
    Commit { checkpoint: CheckpointId, is_complete: bool },
    #[text = "the order to commit the batch of checkpoint {checkpoint:#}"]
    BatchCommit { checkpoint: CheckpointId },
    #[text = "the answer to a fetch{next: from *|}"]
    Fetch { next: Option<Root> },
    #[text = "the acks of {pending:record}, with {failed} more to replay"]
    Acks { pending: u64, failed: u64 },
    #[text = "{is_stopped:the end of the job, having stopped for a savepoint|an activation}"]
    Operation { is_stopped: bool },
    #[text = "its thread, though it could work"]
    Thread,
}
