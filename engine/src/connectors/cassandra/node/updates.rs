//! Writes that depend on what is there: counters and conditional writes.
//!
//! **Counters:** each node has a share of a counter, to which it alone adds, and the counter is the
//! sum of all. So increments need no agreement. Other nodes get a share when it is durable here.
//!
//! **Conditional writes** have one order for each row, by ballots (Paxos). The node that is asked
//! has the replicas promise to heed no older ballot. A majority of them tells the last value that
//! can have been chosen. If it is the expected one, the node proposes the new value, else the same
//! again, so that what it has seen stays. When a majority has accepted the proposal, it is written
//! to the row. A ballot that is refused is followed by a higher one, after a random wait that
//! doubles with each refusal: otherwise writers of one row keep refusing each other.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::time::{Instant, Span};

use super::pending::Pending;
use super::{Asker, TableNode, reply};
use crate::cluster::TableCluster;
use crate::connectors::cassandra::model::cell::{StoredCell, WriteTime};
use crate::connectors::cassandra::model::quorum::Consistency;
use crate::connectors::cassandra::model::rows::{LatestRows, RowKey};
use crate::message::Message;
use crate::message::table::{TableCall, TableRequest, TableRequestId};
use crate::model::files::Replicas;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

/// Ballots of a microsecond: one for each node.
const BALLOTS: i64 = 16;

/// How late a copy of a request may come (RFC 9293, 3.4.1: how long a segment may live).
const LATEST_COPY: Span = Span::secs(120);

/// The increments that came of late: who asked for each, and how often before.
#[derive(Clone, Debug, Default)]
pub(super) struct Increments {
    known: BTreeSet<(Asker, u32)>,
    /// In the order in which they came.
    recent: VecDeque<(Instant, (Asker, u32))>,
}

impl Increments {
    /// Takes note of an increment. False if it is a copy of one that came before.
    pub(super) fn is_new(&mut self, one: (Asker, u32), now: Instant) -> bool {
        let is_old = |(came, _): &mut (Instant, _)| now.since(*came) > LATEST_COPY;
        while let Some((_, old)) = self.recent.pop_front_if(is_old) {
            self.known.remove(&old);
        }
        let is_new = self.known.insert(one);
        if is_new {
            self.recent.push_back((now, one));
        }
        is_new
    }
}

/// A conditional write that waits for votes.
#[derive(Clone, Debug)]
pub(super) struct ConditionalWrite {
    client: Asker,
    row: RowKey,
    /// The value that the row must have, and the new one.
    change: (Option<Arc<[u8]>>, Arc<[u8]>),
    ballot: i64,
    /// What is proposed; none while replicas promise.
    proposed: Option<StoredCell>,
    votes: Replicas,
    /// The value with the highest ballot that replicas have accepted.
    newest: Option<StoredCell>,
    /// A replica has promised to heed this ballot, which is newer.
    refused: Option<i64>,
    /// Number of its ballots that were refused before.
    refusals: u32,
    until: Instant,
}

fn cell(timestamp: i64, value: Option<Arc<[u8]>>) -> StoredCell {
    StoredCell { written: WriteTime { timestamp, expires: None }, value }
}

/// This node's place in the table.
fn place(table: &TableCluster, cx: &Cx) -> u16 {
    table.nodes.iter().position(|(node, _)| *node == cx.me()).unwrap_or_default() as u16
}

impl TableNode {
    /// What this node has of a row, durable or not.
    fn latest(&self, row: &RowKey) -> Option<&StoredCell> {
        let known = [self.rows.newest().get(row), self.next.0.get(row)];
        known.into_iter().flatten().max_by_key(|cell| cell.written.timestamp)
    }

    /// Adds to this node's share of a counter.
    pub(super) fn add(
        &mut self,
        client: Asker,
        (counter, number): (RowKey, i64),
        table: &TableCluster,
        cx: &mut Cx,
    ) {
        let me = place(table, cx);
        let share = counter.share(me);
        let last = match cx.bug(PlantedBug::CounterUnlocked) {
            true => self.rows().get(&share),
            false => self.latest(&share),
        };
        let (count, sum) = last.map_or((0, 0), |cell| (cell.written.timestamp, cell.number()));
        let sum = (sum + number).to_le_bytes();
        let mut rows = LatestRows::default();
        rows.write(share, cell(count + 1, Some(Arc::from(&sum[..]))));
        self.next.0.merge(&rows);
        let here = Pending::new(Some(client), rows, table.settings.write);
        self.begin(Pending { to: Replicas::one(me), first: true, ..here }, table, cx);
    }

    /// Writes a row if it has a value.
    pub(super) fn write_if(
        &mut self,
        client: Asker,
        row: RowKey,
        change: (Option<Arc<[u8]>>, Arc<[u8]>),
        table: &TableCluster,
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
            until: cx.now() + table.settings.timeout,
        };
        self.prepare(write, 0, table, cx);
    }

    /// Begins with a ballot that is newer than another one.
    fn prepare(&mut self, of: ConditionalWrite, than: i64, table: &TableCluster, cx: &mut Cx) {
        let now = (cx.wall_clock().nanos() / 1_000) as i64;
        let ballot = now.max(than / BALLOTS + 1) * BALLOTS + i64::from(place(table, cx));
        let what = TableRequest::Prepare(of.row, ballot);
        let of = ConditionalWrite { ballot, proposed: None, newest: None, ..of };
        self.ask_for_votes(of, what, table, cx);
    }

    fn ask_for_votes(
        &mut self,
        of: ConditionalWrite,
        what: TableRequest,
        table: &TableCluster,
        cx: &mut Cx,
    ) {
        self.number += 1;
        let request = TableRequestId { life: cx.incarnation(), number: self.number };
        let call = Arc::new(TableCall { request, what });
        for (node, _) in &table.nodes {
            cx.send(*node, Message::TableCall(Arc::clone(&call)));
        }
        let of = ConditionalWrite { votes: Replicas::default(), refused: None, ..of };
        self.conditional.insert(self.number, of);
    }

    /// Another node asks for a promise, or to accept a value. The answer shows both when they are
    /// durable; one with a newer promise is a refusal.
    pub(super) fn vote(
        &mut self,
        asker: Asker,
        (row, ballot): (RowKey, i64),
        accepts: Option<&StoredCell>,
        cx: &mut Cx,
    ) {
        let promised = self.latest(&row.promise()).map_or(0, |of| of.written.timestamp);
        if ballot < promised {
            let mut rows = LatestRows::default();
            rows.write(row.promise(), cell(promised, None));
            return reply(asker, rows, cx);
        }
        // A question that comes twice is answered once.
        if ballot == promised && accepts.is_none() {
            return;
        }
        self.next.0.write(row.promise(), cell(ballot, None));
        if let Some(accepted) = accepts {
            self.next.0.write(row.vote(), accepted.clone());
        }
        self.next.1.push((asker, Some(row)));
        self.write(cx);
    }

    /// A replica has answered what it has promised and accepted.
    pub(super) fn voted(
        &mut self,
        (at, number): (u16, u32),
        rows: &LatestRows,
        table: &TableCluster,
        cx: &mut Cx,
    ) {
        let Some(of) = self.conditional.get_mut(&number) else { return };
        let promised = rows.get(&of.row.promise()).map_or(0, |of| of.written.timestamp);
        if promised != of.ballot {
            of.refused = of.refused.max(Some(promised));
            return;
        }
        of.votes = of.votes.with(at);
        if of.proposed.is_none()
            && let Some(accepted) = rows.get(&of.row.vote())
        {
            let known = of.newest.as_ref().map(|newest| newest.written.timestamp);
            let ignores = known.is_some() && cx.bug(PlantedBug::FirstBallotCounts);
            if known < Some(accepted.written.timestamp) && !ignores {
                of.newest = Some(accepted.clone());
            }
        }
        if !table.is_enough(Consistency::Quorum, of.votes, cx.me()) {
            return;
        }
        let Some(mut of) = self.conditional.remove(&number) else { return };
        if let Some(chosen) = of.proposed {
            let mut rows = LatestRows::default();
            rows.write(of.row, chosen);
            let write = Pending::new(Some(of.client), rows, table.settings.write);
            return self.begin(Pending { repairs: true, ..write }, table, cx);
        }
        let (from, to) = &of.change;
        let value = of.newest.take().and_then(|newest| newest.value);
        let value = if value == *from { Some(Arc::clone(to)) } else { value };
        let proposal = cell(of.ballot, value);
        let what = TableRequest::Accept(of.row, proposal.clone());
        of.proposed = Some(proposal);
        self.ask_for_votes(of, what, table, cx);
    }

    /// Gives up what has waited for too long, and begins anew with what was refused.
    pub(super) fn vote_again(&mut self, table: &TableCluster, cx: &mut Cx) {
        let now = cx.now();
        self.conditional.retain(|_, of| of.until > now);
        let refused = self.conditional.iter().filter_map(|(at, of)| {
            let than = of.refused?;
            (cx.random().trailing_zeros() > of.refusals).then_some((*at, than))
        });
        for (number, than) in refused.collect::<Vec<_>>() {
            if let Some(of) = self.conditional.remove(&number) {
                self.prepare(ConditionalWrite { refusals: of.refusals + 1, ..of }, than, table, cx);
            }
        }
    }
}
