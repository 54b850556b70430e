//! A request that waits for replies from replicas.

use stormglass_cluster::context::Cx;
use stormglass_cluster::model::files::Replicas;
use stormglass_sim::time::Instant;

use super::ReplyTo;
use crate::cassandra::bugs;
use crate::cassandra::model::quorum::Consistency;
use crate::cassandra::model::rows::{LatestRows, StorageKey};

/// A read or write that this node coordinates.
#[derive(Clone, Debug, Default)]
pub(super) struct ReplicaRequest {
    /// Waiting worker; `None` after the reply and for a hint.
    pub(super) client: Option<ReplyTo>,
    pub(super) level: Consistency,
    /// Row to read; `None` for a write.
    pub(super) read_key: Option<StorageKey>,
    /// Rows to write, or the latest rows read so far.
    pub(super) rows: LatestRows,
    /// Whether the replicas returned different writes of the row.
    pub(super) has_mismatch: bool,
    /// Whether the reply includes the written rows, as for a read repair or a conditional write.
    pub(super) returns_rows: bool,
    /// Whether the write goes to this node first, and to all replicas once it is durable here.
    pub(super) is_local_first: bool,
    /// Replicas to contact; empty means all.
    pub(super) targets: Replicas,
    pub(super) replied: Replicas,
    pub(super) deadline: Instant,
}

impl ReplicaRequest {
    /// Creates a write of rows to all replicas.
    pub(super) fn new(client: Option<ReplyTo>, rows: LatestRows, level: Consistency) -> Self {
        ReplicaRequest { client, level, rows, ..ReplicaRequest::default() }
    }

    /// Merges a replica's reply to a read.
    pub(super) fn merge_reply(&mut self, rows: &LatestRows, cx: &mut Cx) {
        if self.replied == Replicas::default() {
            self.rows = rows.clone();
        } else if self.rows != *rows && !cx.bug(bugs::FIRST_ANSWER_COUNTS) {
            self.has_mismatch = true;
            self.rows.merge(rows);
        }
    }
}
