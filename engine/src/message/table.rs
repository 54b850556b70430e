//! Messages between workers and the nodes of a distributed table, and among the nodes. All are
//! datagrams.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::value::Value;
use crate::connectors::cassandra::model::cell::StoredCell;
use crate::connectors::cassandra::model::rows::{LatestRows, RowKey, StorageKey};
use crate::model::codec::Encode;
use crate::model::ids::{ComponentId, Generation, TaskId};

/// Id of a request, unique for its sender.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode)]
pub struct TableRequestId {
    /// Generation of the sending worker, or incarnation of the sending node.
    pub epoch: u32,
    /// Sequence number within the epoch.
    pub number: u32,
}

/// A request to a table node.
#[derive(Debug, Encode)]
pub struct TableCall {
    /// Id of the request. A retry keeps its id.
    pub request: TableRequestId,
    pub operation: TableRequest,
}

/// An operation on a table node.
#[derive(Debug, Encode)]
pub enum TableRequest {
    /// From a worker: write rows.
    Write(LatestRows),
    /// From a worker: read a row.
    Read(StorageKey),
    /// From another node: store rows in this replica.
    Replicate(LatestRows),
    /// From another node: read this replica's version of a row.
    Fetch(StorageKey),
    /// From another node that has lost its disk: send all rows.
    FetchAll,
    /// From another node, with the fingerprint of its rows: send all rows if this replica's
    /// fingerprint differs.
    Compare(u64),
    /// From a worker: add a number to a counter. The last field counts earlier attempts, and is
    /// unchanged in a duplicate made by the network.
    Add(RowKey, i64, u32),
    /// From a worker: write a row if it has the expected value (compare-and-set).
    WriteIf {
        row: RowKey,
        /// Expected value; `None` if the row must not exist.
        from: Option<Arc<[u8]>>,
        /// The new value.
        to: Arc<[u8]>,
    },
    /// From another node (Paxos prepare): promise to ignore older ballots for a row, and return the
    /// accepted value.
    Prepare(RowKey, i64),
    /// From another node (Paxos accept): accept a value. Its timestamp is the ballot.
    Accept(RowKey, StoredCell),
}

/// A table node's reply. Without a reply, the outcome of the request is unknown.
#[derive(Debug, Encode)]
pub struct TableReply {
    /// Id of the request.
    pub request: TableRequestId,
    /// Requested rows, if they exist.
    pub rows: LatestRows,
}

/// Within a worker: the result of a table lookup.
#[derive(Debug, Encode)]
pub struct LookUpAnswer {
    /// Task that made the lookup.
    pub task: TaskId,
    pub generation: Generation,
    /// The sink that writes the table.
    pub table: ComponentId,
    pub key: Vec<Value>,
    /// Values of the row; `None` if it does not exist.
    pub values: Option<Vec<Value>>,
}
