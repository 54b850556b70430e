//! Observations of checkpoint and input files in the durable store: corruption, cleanup and
//! throttling.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{CheckpointId, Generation, Partition, TaskId};
use stormglass_derive::Facts;
use stormglass_sim::node::NodeId;

/// An event about files of checkpoints.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum FileEvent {
    /// The leading coordinator learnt that a store has no intact copy of a file.
    #[text = "{store} has no intact copy of a file that {task} wrote for {checkpoint}"]
    Flawed {
        /// The store.
        store: NodeId,
        /// The checkpoint that the file was written for.
        checkpoint: CheckpointId,
        /// The task that wrote the file.
        task: TaskId,
    },
    /// A store removes files that no checkpoint needs, as the leading coordinator ordered.
    #[text = "removed {files:file} of checkpoints up to {up_to}, by order of {generation}"]
    Discarded {
        /// The newest checkpoint whose files the order covers.
        up_to: CheckpointId,
        /// The generation in which the order was given.
        generation: Generation,
        /// Number of files.
        files: u32,
    },
    /// An object store refuses a request because its rate limit is exceeded.
    #[text = "refused a request of {task} in {generation}: rate limit exceeded"]
    SlowedDown {
        /// The requesting task.
        task: TaskId,
        /// Generation of the task.
        generation: Generation,
    },
    /// The leading coordinator learnt that a store has no intact copy of a file of the input.
    #[text = "{store} has no intact copy of an input file of {partition}"]
    InputFlawed {
        /// The store.
        store: NodeId,
        /// The partition whose records the file holds.
        partition: Partition,
    },
}
