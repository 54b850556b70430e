//! Messages between tasks and the nodes of a distributed table, and among the nodes. All are
//! datagrams.

use alloc::sync::Arc;

use stormglass_api::codec::Encode;
use stormglass_cluster::message::service::MessageBody;

use crate::cassandra::model::cell::StoredCell;
use crate::cassandra::model::rows::{LatestRows, RowKey, StorageKey};

/// Id of a request, unique for its sender.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode)]
pub(super) struct TableRequestId {
    /// Incarnation of the sending node, or step of a task's look-up.
    pub(super) epoch: u32,
    /// Sequence number within the epoch.
    pub(super) number: u32,
}

#[derive(Clone, Debug, Encode)]
pub(super) struct TableCall {
    /// Id of the request. A retry keeps its id.
    pub(super) request: TableRequestId,
    pub(super) operation: TableRequest,
}

#[derive(Clone, Debug, Encode)]
pub(super) enum TableRequest {
    /// From a task: write rows.
    Write(LatestRows),
    /// From a task: read a row.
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
    /// From a task: add a number to a counter. The last field counts earlier attempts, and is
    /// unchanged in a duplicate made by the network.
    Add(RowKey, i64, u32),
    /// From a task: write a row if it has the expected value (compare-and-set).
    WriteIf {
        row: RowKey,
        /// Expected value; `None` if the row must not exist.
        from: Option<Arc<[u8]>>,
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
pub(super) struct TableReply {
    pub(super) request: TableRequestId,
    /// Requested rows, if they exist.
    pub(super) rows: LatestRows,
}

impl MessageBody for TableCall {
    fn size(&self) -> u64 {
        let length =
            |value: &Option<Arc<[u8]>>| value.as_ref().map_or(0, |value| value.len() as u64);
        8 + match &self.operation {
            TableRequest::Write(rows) | TableRequest::Replicate(rows) => rows.size(),
            TableRequest::WriteIf { from, to, .. } => 16 + length(from) + to.len() as u64,
            TableRequest::Accept(_, cell) => 27 + length(&cell.value),
            _ => 16,
        }
    }
}

impl MessageBody for TableReply {
    fn size(&self) -> u64 {
        8 + self.rows.size()
    }
}
