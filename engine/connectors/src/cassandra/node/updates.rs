//! Read-modify-write operations: counters and conditional writes.
//!
//! **Counters:** each node has a shard of a counter, to which only that node adds. The counter is
//! the sum of all shards, so increments need no consensus. A shard is replicated once it is durable
//! on its own node.
//!
//! **Conditional writes** are ordered per row by Paxos ballots. The coordinating node asks the
//! replicas to promise to ignore older ballots. A majority reveals the last value that may have
//! been chosen. If that is the expected value, the node proposes the new one; otherwise it proposes
//! the same value again, so that the value it has read is stable. Once a majority accepts the
//! proposal, it is written to the row. A refused ballot is retried with a higher one after a random
//! wait that doubles with each refusal, so that writers of one row do not livelock.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_cluster::context::Cx;
use stormglass_cluster::model::files::Replicas;
use stormglass_sim::time::{Instant, Span};

use super::pending::ReplicaRequest;
use super::{ReplyTo, TableNode, reply};
use crate::cassandra::bugs;
use crate::cassandra::message::TableRequest;
use crate::cassandra::model::cell::{StoredCell, WriteTime};
use crate::cassandra::model::quorum::Consistency;
use crate::cassandra::model::rows::{LatestRows, RowKey, StorageKey};

/// Number of ballots per microsecond; each node has its own.
const BALLOTS_PER_MICRO: i64 = 16;

/// Maximum delay of a duplicated request (maximum segment lifetime, RFC 9293, 3.4.1).
const DEDUP_WINDOW: Span = Span::secs(120);

/// Recently received increments, by requester and attempt, for dropping network duplicates.
#[derive(Clone, Debug, Default)]
pub(super) struct SeenIncrements {
    known: BTreeSet<(ReplyTo, u32)>,
    /// Increments in order of arrival.
    recent: VecDeque<(Instant, (ReplyTo, u32))>,
}

impl SeenIncrements {
    /// Records an increment. Returns false if it duplicates an earlier one.
    pub(super) fn insert(&mut self, increment: (ReplyTo, u32), now: Instant) -> bool {
        let is_old = |(arrived_at, _): &mut (Instant, _)| now.since(*arrived_at) > DEDUP_WINDOW;
        while let Some((_, old)) = self.recent.pop_front_if(is_old) {
            self.known.remove(&old);
        }
        let is_new = self.known.insert(increment);
        if is_new {
            self.recent.push_back((now, increment));
        }
        is_new
    }
}

/// A conditional write that waits for votes.
#[derive(Clone, Debug)]
pub(super) struct ConditionalWrite {
    client: ReplyTo,
    row: RowKey,
    /// Expected value of the row, and the new value.
    change: (Option<Arc<[u8]>>, Arc<[u8]>),
    ballot: i64,
    /// Proposed value; `None` during the prepare phase.
    proposed: Option<StoredCell>,
    votes: Replicas,
    /// Accepted value with the highest ballot among the replies.
    newest: Option<StoredCell>,
    /// Higher ballot that a replica has promised, if this one was refused.
    refused: Option<i64>,
    /// Number of earlier ballots of this write that were refused.
    refusals: u32,
    deadline: Instant,
}

fn cell(timestamp: i64, value: Option<Arc<[u8]>>) -> StoredCell {
    StoredCell { written: WriteTime { timestamp, expires: None }, value }
}

impl TableNode {
    /// Returns this node's latest version of a partition, durable or not.
    fn latest(&self, key: StorageKey) -> LatestRows {
        let mut latest = self.rows.newest().select(&key);
        latest.merge(&self.queued_rows.select(&key));
        latest
    }

    /// Adds to this node's shard of a counter.
    pub(super) fn increment(&mut self, client: ReplyTo, counter: RowKey, amount: i64, cx: &mut Cx) {
        let me = self.table.index_of(cx.me()).unwrap_or_default();
        let mut rows = match cx.bug(bugs::COUNTER_UNLOCKED) {
            true => self.durable_rows().select(&counter.counter()),
            false => self.latest(counter.counter()),
        };
        rows.add(counter, me, amount);
        self.queued_rows.merge(&rows);
        let local = ReplicaRequest::new(Some(client), rows, self.table.settings.write);
        let targets = Replicas::one(me);
        self.send_to_replicas(ReplicaRequest { targets, is_local_first: true, ..local }, cx);
    }

    /// Starts a conditional write, which changes a row only if it has the expected value.
    pub(super) fn write_if(
        &mut self,
        client: ReplyTo,
        row: RowKey,
        change: (Option<Arc<[u8]>>, Arc<[u8]>),
        cx: &mut Cx,
    ) {
        let write = ConditionalWrite {
            client,
            row,
            change,
            ballot: 0,
            proposed: None,
            votes: Replicas::default(),
            newest: None,
            refused: None,
            refusals: 0,
            deadline: cx.now() + self.table.settings.timeout,
        };
        self.prepare(write, 0, cx);
    }

    /// Starts the prepare phase with a ballot higher than `above`.
    fn prepare(&mut self, write: ConditionalWrite, above: i64, cx: &mut Cx) {
        let now = (cx.wall_clock().nanos() / 1_000) as i64;
        // A ballot is the wall clock in microseconds, raised above all known ballots, with the
        // index of the node in its low bits to make it unique.
        let ballot = now.max(above.max(self.last_ballot) / BALLOTS_PER_MICRO + 1)
            * BALLOTS_PER_MICRO
            + i64::from(self.table.index_of(cx.me()).unwrap_or_default());
        self.last_ballot = ballot;
        let body = TableRequest::Prepare(write.row, ballot);
        let next = ConditionalWrite { ballot, proposed: None, newest: None, ..write };
        self.ask_for_votes(next, body, cx);
    }

    /// Sends a prepare or an accept to all nodes, and starts counting their votes.
    fn ask_for_votes(&mut self, write: ConditionalWrite, body: TableRequest, cx: &mut Cx) {
        self.last_request += 1;
        for (node, _) in &self.table.nodes {
            super::send(*node, self.last_request, body.clone(), cx);
        }
        let next = ConditionalWrite { votes: Replicas::default(), refused: None, ..write };
        self.conditional.insert(self.last_request, next);
    }

    /// Handles a Paxos prepare, or an accept if `proposal` is set. The reply carries the promise
    /// and the accepted value once they are durable; a reply with a higher promise is a refusal.
    pub(super) fn on_ballot(
        &mut self,
        reply_to: ReplyTo,
        row: RowKey,
        ballot: i64,
        proposal: Option<&StoredCell>,
        cx: &mut Cx,
    ) {
        let latest = self.latest(row.promise());
        let promised = latest.get(row.promise()).map_or(0, |cell| cell.written.timestamp);
        if ballot < promised {
            let mut rows = LatestRows::default();
            rows.write(row.promise(), cell(promised, None));
            return reply(reply_to, rows, cx);
        }
        // A duplicated prepare gets only one reply.
        if ballot == promised && proposal.is_none() {
            return;
        }
        self.queued_rows.write(row.promise(), cell(ballot, None));
        if let Some(accepted) = proposal {
            self.queued_rows.write(row.vote(), accepted.clone());
        }
        self.queued_waiters.push((reply_to, Some(row)));
        self.flush(cx);
    }

    /// Handles a replica's reply with its promised ballot and accepted value.
    pub(super) fn on_vote(&mut self, replica: u16, number: u32, rows: &LatestRows, cx: &mut Cx) {
        let Some(write) = self.conditional.get_mut(&number) else { return };
        let promised = rows.get(write.row.promise()).map_or(0, |cell| cell.written.timestamp);
        if promised != write.ballot {
            write.refused = write.refused.max(Some(promised));
            return;
        }
        write.votes = write.votes.with(replica);
        if write.proposed.is_none()
            && let Some(accepted) = rows.get(write.row.vote())
        {
            let known = write.newest.as_ref().map(|newest| newest.written.timestamp);
            let ignores_newer = known.is_some() && cx.bug(bugs::FIRST_BALLOT_COUNTS);
            if known < Some(accepted.written.timestamp) && !ignores_newer {
                write.newest = Some(accepted.clone());
            }
        }
        if !self.table.meets_consistency(Consistency::Quorum, write.votes, cx.me()) {
            return;
        }
        let Some(mut write) = self.conditional.remove(&number) else { return };
        // A majority has accepted the proposal: write it to the row.
        if let Some(chosen) = write.proposed {
            let mut rows = LatestRows::default();
            rows.write(write.row, chosen);
            let write = ReplicaRequest::new(Some(write.client), rows, self.table.settings.write);
            return self.send_to_replicas(ReplicaRequest { returns_rows: true, ..write }, cx);
        }
        // A majority has promised: propose the new value if the condition holds, and otherwise the
        // current one.
        let (from, to) = &write.change;
        let mut rows = LatestRows::default();
        if let Some(newest) = write.newest.take() {
            rows.write(write.row, newest);
        }
        rows.write_if(write.row, from.as_deref(), cell(write.ballot, Some(Arc::clone(to))));
        let value = rows.get(write.row).and_then(|cell| cell.value.clone());
        let proposal = cell(write.ballot, value);
        let body = TableRequest::Accept(write.row, proposal.clone());
        write.proposed = Some(proposal);
        self.ask_for_votes(write, body, cx);
    }

    /// Drops the conditional writes that timed out, and retries refused ones with random backoff.
    pub(super) fn retry_ballots(&mut self, cx: &mut Cx) {
        let now = cx.now();
        self.conditional.retain(|_, write| write.deadline > now);
        let refused = self.conditional.iter().filter_map(|(number, write)| {
            let promised = write.refused?;
            // The chance to retry at this tick is 1/2, and halves with each refusal.
            (cx.random().trailing_zeros() > write.refusals).then_some((*number, promised))
        });
        for (number, promised) in refused.collect::<Vec<_>>() {
            if let Some(mut write) = self.conditional.remove(&number) {
                write.refusals += 1;
                self.prepare(write, promised, cx);
            }
        }
    }
}
