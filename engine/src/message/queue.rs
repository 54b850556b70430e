//! Between sources and the queue broker.

use alloc::vec::Vec;

use crate::model::codec::Encode;
use crate::model::ids::{Generation, Root, TaskId};

/// Outcomes of records that a source has received from a queue.
#[derive(Debug, Encode)]
pub struct Settlement {
    /// The source task.
    pub task: TaskId,
    pub generation: Generation,
    /// Records that are done.
    pub acknowledged: Vec<Root>,
    /// Records that failed and are to be requeued.
    pub returned: Vec<Root>,
}
