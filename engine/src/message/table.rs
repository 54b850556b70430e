//! Between workers and the nodes of a distributed table, and among these. All are datagrams.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::value::Value;
use crate::connectors::cassandra::model::cell::StoredCell;
use crate::connectors::cassandra::model::rows::{LatestRows, RowKey};
use crate::model::codec::Encode;
use crate::model::ids::{ComponentId, Generation, TaskId};

/// The number of a request of its sender.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode)]
pub struct TableRequestId {
    /// The generation of a worker, or the incarnation of a node.
    pub life: u32,
    /// The number of the request in that life.
    pub number: u32,
}

/// A request.
#[derive(Debug, Encode)]
pub struct TableCall {
    /// Which one. A request that is repeated keeps its number.
    pub request: TableRequestId,
    /// What is asked.
    pub what: TableRequest,
}

/// What is asked of a node.
#[derive(Debug, Encode)]
pub enum TableRequest {
    /// By a worker: to have rows written.
    Write(LatestRows),
    /// By a worker: what the table has of a row.
    Read(RowKey),
    /// By another node: to keep rows.
    Keep(LatestRows),
    /// By another node: what this one has of a row.
    Fetch(RowKey),
    /// By another node, which has lost its disk: all rows.
    All,
    /// By another node, whose rows have this fingerprint: all rows, if they have another one here.
    Compare(u64),
    /// By a worker: to have a number added to a counter. The last number says how often it has
    /// asked before: in a copy that the network makes it is the same.
    Add(RowKey, i64, u32),
    /// By a worker: to have a row written if it has a value now.
    WriteIf {
        /// The row.
        row: RowKey,
        /// The value that it must have; none if it must not be there.
        from: Option<Arc<[u8]>>,
        /// The new value.
        to: Arc<[u8]>,
    },
    /// By another node: to heed no older ballot for a row, and what was accepted.
    Prepare(RowKey, i64),
    /// By another node: to accept a value, whose timestamp is its ballot.
    Accept(RowKey, StoredCell),
}

/// An answer. Without it nobody knows what became of the request.
#[derive(Debug, Encode)]
pub struct TableReply {
    /// To which request.
    pub request: TableRequestId,
    /// The row that was asked for, if it is there.
    pub rows: LatestRows,
}

/// Within a worker: what the table has under a key.
#[derive(Debug, Encode)]
pub struct LookUpAnswer {
    /// The task that looked it up.
    pub task: TaskId,
    /// Its generation.
    pub generation: Generation,
    /// The sink that writes the table.
    pub table: ComponentId,
    /// The key.
    pub key: Vec<Value>,
    /// The values of the row; none if it is not there.
    pub values: Option<Vec<Value>>,
}
