//! Reports for checkers that do not fit into an [`Observation`](super::Observation).

use stormglass_sim::node::NodeId;

use crate::api::component::ComponentError;
use crate::api::time::LateTuple;
use crate::connectors::cassandra::model::rows::RowKey;
use crate::message::table::TableRequestId;
use crate::model::ids::{Child, Root, TaskId};

/// A report with a text or a row. Details are no part of a run's digest.
#[derive(Clone, Debug)]
pub enum Detail {
    /// The error of a spout or bolt. `TaskFailed` follows.
    Error {
        /// The task that fails.
        task: TaskId,
        /// Whether a timer or the answer to a look-up was executed, and no record or tuple.
        in_callback: bool,
        /// The error.
        error: ComponentError,
    },
    /// A bolt has met a tuple behind its watermark.
    Late {
        /// The task of the bolt.
        task: TaskId,
        /// The input that was executed, and the number of earlier reports about that input.
        execution: (Root, Child, u32),
        /// The tuple.
        tuple: LateTuple,
    },
    /// A node of the distributed table adds a number to a counter.
    Increment {
        /// The worker, its request, and the number of earlier attempts. A copy that the network
        /// has made is equal in all three.
        request: (NodeId, TableRequestId, u32),
        /// Incarnation of the node.
        incarnation: u32,
        /// The counter.
        counter: RowKey,
        /// The number.
        number: i64,
    },
}
