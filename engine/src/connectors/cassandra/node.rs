//! A node of the distributed table: it has a replica of all rows, and takes any request.
//!
//! A worker asks any node, the coordinator of this request. That one asks all replicas, its own
//! among them, and answers when as many of them have answered as the consistency level says. What a
//! replica has not confirmed in time is kept for it as a hint, and sent again until it is
//! confirmed. A look-up answers with the latest write that it has found; if replicas differ, it
//! first has that one written to as many of them (read repair). The worker hears nothing of a
//! request that fails: it may take effect all the same.
//!
//! Each node also asks the others in turns whether their rows are the same, and takes over what it
//! lacks (repair). So a hint may be lost with its node.
//!
//! A replica confirms what is durable, and shows nothing else. Its rows lie in one file, which is
//! written anew for all writes that came meanwhile. One that has lost its disk has the rows of all
//! others before it confirms or shows anything (Cassandra's bootstrap).
//!
//! `updates` has counters and conditional writes. A batch is a write of several rows: each node has
//! all rows, so that a replica takes it whole.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{Event, Lane, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::cluster::{Cluster, TableCluster};
use crate::connectors::cassandra::model::rows::{LatestRows, RowKey};
use crate::message::table::{TableCall, TableReply, TableRequest, TableRequestId};
use crate::message::{Message, not_to};
use crate::model::files::Replicas;
use crate::observation::detail::Detail;
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::services::durable_value::KeptValue;

mod pending;
mod updates;

use pending::Pending;
use updates::{ConditionalWrite, Increments};

const MAIN: Lane = Lane(0);
/// CPU time to take a message.
const MESSAGE_CPU: Span = Span::micros(5);
/// How often a node looks for requests that were not answered in time.
const TICK: Span = Span::millis(100);

/// The number of requests whose answers nobody waits for, and of those for all rows.
const UNHEARD: u32 = 0;
const ALL: u32 = u32::MAX;

/// Who waits for an answer.
type Asker = (NodeId, TableRequestId);
/// Who waits until something is durable; and for which row it is to be told of ballots.
type Writer = (Asker, Option<RowKey>);

/// The process.
#[derive(Clone, Debug)]
pub struct TableNode {
    cluster: Arc<Cluster>,
    rows: KeptValue<LatestRows>,
    /// What came since the last write to the disk began, and who waits for it.
    next: (LatestRows, Vec<Writer>),
    /// Who waits for the write that is under way.
    writing: Vec<Writer>,
    /// Requests of this life so far.
    number: u32,
    /// Those that wait for replicas.
    requests: SortedMap<u32, Pending>,
    /// Conditional writes that wait for votes.
    conditional: SortedMap<u32, ConditionalWrite>,
    added: Increments,
    /// What each node has not confirmed.
    hints: Vec<LatestRows>,
    /// The nodes whose rows it needs since it has lost its own; none before it knows whether.
    lacks: Option<Replicas>,
    /// Whether all rows that it ever confirmed are durable.
    whole: bool,
    /// The node to compare with next, and when.
    peer: usize,
    compares: Instant,
}

impl TableNode {
    /// A node of this cluster's table.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        let nodes = cluster.table.as_ref().map_or(0, |table| table.nodes.len());
        TableNode {
            cluster,
            rows: KeptValue::new("table/rows", "table/rows.new"),
            next: Default::default(),
            writing: Vec::new(),
            number: 0,
            requests: SortedMap::new(),
            conditional: SortedMap::new(),
            added: Increments::default(),
            hints: alloc::vec![LatestRows::default(); nodes],
            lacks: None,
            whole: false,
            peer: 0,
            compares: Instant::ZERO,
        }
    }

    /// The rows that are durable.
    pub const fn rows(&self) -> &LatestRows {
        self.rows.get()
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        let cluster = Arc::clone(&self.cluster);
        let Some(table) = &cluster.table else { return };
        match event {
            Event::Start => {
                self.rows.start(cx);
                cx.set_timer(MAIN, TICK, 0);
            }
            Event::Disk { ticket, result } => {
                match self.rows.on_disk(ticket, result.as_ref(), cx) {
                    Ok(Some(_)) => self.confirm(cx),
                    Ok(None) => {}
                    Err(_) => cx.exit(),
                }
            }
            Event::Datagram { from, message } if self.rows.is_ready() => {
                cx.spend(MAIN, MESSAGE_CPU);
                self.look_for_rows(table, cx);
                match message {
                    Message::TableCall(call) => self.called(from, &call, table, cx),
                    Message::TableReply(reply) => self.answered(from, &reply, table, cx),
                    not_to!(table) => {}
                }
            }
            Event::Timer { .. } => {
                self.tick(table, cx);
                cx.set_timer(MAIN, TICK, 0);
            }
            _ => {}
        }
    }

    /// Finds out whether it has lost its disk: it has lived before, and there is no file.
    fn look_for_rows(&mut self, table: &TableCluster, cx: &mut Cx) {
        if self.lacks.is_none() {
            let is_lost = cx.incarnation() > 1 && self.rows().is_empty();
            let at = table.nodes.iter().position(|(node, _)| *node == cx.me());
            let others = all(table).without(at.unwrap_or_default() as u16);
            let lost = is_lost && !cx.bug(PlantedBug::EmptyReplicaAnswers);
            self.lacks = Some(if lost { others } else { Replicas::default() });
            self.whole = !lost;
        }
    }

    fn called(&mut self, from: NodeId, call: &TableCall, table: &TableCluster, cx: &mut Cx) {
        let asker = (from, call.request);
        match &call.what {
            TableRequest::Write(rows) => {
                let write = Pending::new(Some(asker), rows.clone(), table.settings.write);
                self.begin(write, table, cx);
            }
            TableRequest::Read(key) => {
                let read = Pending::new(Some(asker), LatestRows::default(), table.settings.read);
                self.begin(Pending { reads: Some(*key), ..read }, table, cx);
            }
            TableRequest::Keep(rows) => {
                self.next.0.merge(rows);
                self.next.1.push((asker, None));
                self.write(cx);
            }
            TableRequest::Fetch(key) if self.whole => {
                reply(asker, self.rows().only(key), cx);
            }
            TableRequest::Add(row, number, asked) if self.whole => {
                // The network may duplicate a request.
                if self.added.is_new((asker, *asked), cx.now()) {
                    cx.detail(&Detail::Increment {
                        request: (asker.0, asker.1, *asked),
                        incarnation: cx.incarnation(),
                        counter: *row,
                        number: *number,
                    });
                    self.add(asker, (*row, *number), table, cx);
                }
            }
            TableRequest::WriteIf { row, from, to } => {
                self.write_if(asker, *row, (from.clone(), Arc::clone(to)), table, cx);
            }
            TableRequest::Prepare(row, ballot) if self.whole => {
                self.vote(asker, (*row, *ballot), None, cx);
            }
            TableRequest::Accept(row, cell) if self.whole => {
                self.vote(asker, (*row, cell.written.timestamp), Some(cell), cx);
            }
            TableRequest::Fetch(_)
            | TableRequest::Add(..)
            | TableRequest::Prepare(..)
            | TableRequest::Accept(..) => {}
            TableRequest::All => reply(asker, self.rows().clone(), cx),
            TableRequest::Compare(print) => {
                if *print != self.rows().print() {
                    let what = TableRequest::Keep(self.rows().clone());
                    let life = cx.incarnation();
                    send(from, TableRequestId { life, number: UNHEARD }, what, cx);
                }
            }
        }
    }

    /// Asks all replicas that a request is for.
    fn begin(&mut self, mut pending: Pending, table: &TableCluster, cx: &mut Cx) {
        pending.until = cx.now() + table.settings.timeout;
        if pending.to == Replicas::default() {
            pending.to = all(table);
        }
        self.number += 1;
        let request = TableRequestId { life: cx.incarnation(), number: self.number };
        let what = |pending: &Pending| match pending.reads {
            Some(key) => TableRequest::Fetch(key),
            None => TableRequest::Keep(pending.rows.clone()),
        };
        let call = Arc::new(TableCall { request, what: what(&pending) });
        if pending.rows.iter().len() > 1 && cx.bug(PlantedBug::BatchInParts) {
            let to = (0..).zip(&table.nodes).filter(|(at, _)| pending.to.has(*at));
            for (_, (node, _)) in to {
                for (key, _) in pending.rows.iter() {
                    send(*node, request, TableRequest::Keep(pending.rows.only(key)), cx);
                }
            }
            self.requests.insert(self.number, pending);
            return;
        }
        for (at, (node, _)) in (0..).zip(&table.nodes) {
            if pending.to.has(at) {
                cx.send(*node, Message::TableCall(Arc::clone(&call)));
            }
        }
        self.requests.insert(self.number, pending);
    }

    /// A replica has answered.
    fn answered(&mut self, from: NodeId, reply: &TableReply, table: &TableCluster, cx: &mut Cx) {
        let TableRequestId { life, number } = reply.request;
        let mut nodes = (0..).zip(&table.nodes);
        let Some((at, _)) = nodes.find(|(_, (node, _))| *node == from) else { return };
        if number == ALL && life == cx.incarnation() {
            self.next.0.merge(&reply.rows);
            self.lacks = self.lacks.map(|lacks| lacks.without(at));
            return self.write(cx);
        }
        if life == cx.incarnation() && self.conditional.get(&number).is_some() {
            return self.voted((at, number), &reply.rows, table, cx);
        }
        let pending = self.requests.get_mut(&number).filter(|_| life == cx.incarnation());
        let Some(pending) = pending.filter(|pending| !pending.answered.has(at)) else { return };
        if pending.reads.is_some() {
            pending.found(&reply.rows, cx);
        }
        if pending.first {
            let Some(here) = self.requests.remove(&number) else { return };
            let everywhere = Pending::new(here.client, here.rows, here.level);
            return self.begin(everywhere, table, cx);
        }
        pending.answered = pending.answered.with(at);
        if pending.client.is_some() && table.is_enough(pending.level, pending.answered, cx.me()) {
            self.enough(number, table, cx);
        } else if pending.answered == pending.to {
            self.requests.remove(&number);
        }
    }

    /// Enough replicas have answered a request.
    fn enough(&mut self, number: u32, table: &TableCluster, cx: &mut Cx) {
        let Some(pending) = self.requests.get_mut(&number) else { return };
        let Some(client) = pending.client.take() else { return };
        if pending.reads.is_none() {
            let rows = if pending.repairs { pending.rows.clone() } else { LatestRows::default() };
            if pending.answered == pending.to {
                self.requests.remove(&number);
            }
            return reply(client, rows, cx);
        }
        let Some(read) = self.requests.remove(&number) else { return };
        if read.differ && !cx.bug(PlantedBug::ReadRepairSkipped) {
            let repair = Pending::new(Some(client), read.rows, read.level);
            return self.begin(Pending { repairs: true, ..repair }, table, cx);
        }
        reply(client, read.rows, cx);
    }

    /// Gives up on what was not answered in time, sends hints, and compares rows with another node.
    fn tick(&mut self, table: &TableCluster, cx: &mut Cx) {
        let now = cx.now();
        let is_over = |(number, of): (&u32, &Pending)| (of.until <= now).then_some(*number);
        let over: Vec<u32> = self.requests.iter().filter_map(is_over).collect();
        for pending in over.into_iter().filter_map(|number| self.requests.remove(&number)) {
            if pending.reads.is_some() {
                continue;
            }
            for (at, hint) in (0..).zip(&mut self.hints) {
                if pending.to.has(at) && !pending.answered.has(at) {
                    hint.merge(&pending.rows);
                }
            }
            if let Some(client) = pending.client.filter(|_| cx.bug(PlantedBug::HintCounts)) {
                reply(client, LatestRows::default(), cx);
            }
        }
        self.vote_again(table, cx);
        for at in 0..self.hints.len() {
            let mut rows = core::mem::take(&mut self.hints[at]);
            if !rows.is_empty() {
                if cx.bug(PlantedBug::HintStampedAnew) {
                    rows.restamp((cx.wall_clock().nanos() / 1_000) as i64);
                }
                let hint = Pending::new(None, rows, table.settings.write);
                self.begin(Pending { to: Replicas::one(at as u16), ..hint }, table, cx);
            }
        }
        if !self.rows.is_ready() {
            return;
        }
        self.look_for_rows(table, cx);
        for (at, (node, _)) in (0..).zip(&table.nodes) {
            if self.lacks.is_some_and(|lacks| lacks.has(at)) {
                let request = TableRequestId { life: cx.incarnation(), number: ALL };
                send(*node, request, TableRequest::All, cx);
            }
        }
        if self.whole && self.compares <= now {
            self.compares = now + table.settings.repair_interval;
            self.peer = (self.peer + 1) % table.nodes.len();
            let (node, _) = table.nodes[self.peer];
            if node != cx.me() {
                let request = TableRequestId { life: cx.incarnation(), number: UNHEARD };
                send(node, request, TableRequest::Compare(self.rows().print()), cx);
            }
        }
    }

    /// Writes what has come to the disk, unless it is busy.
    fn write(&mut self, cx: &mut Cx) {
        let has_all = self.lacks == Some(Replicas::default());
        if self.rows.is_writing() || !has_all || self.whole && self.next.1.is_empty() {
            return;
        }
        let (news, askers) = core::mem::take(&mut self.next);
        self.writing = askers;
        let mut rows = self.rows().clone();
        let changed = match cx.bug(PlantedBug::LastToArriveWins) {
            true => rows.overwrite(&news),
            false => rows.merge(&news),
        };
        match changed {
            true => self.rows.write(rows, cx),
            false => self.confirm(cx),
        }
    }

    /// What was written is durable.
    fn confirm(&mut self, cx: &mut Cx) {
        self.whole |= self.lacks == Some(Replicas::default());
        for (asker, row) in core::mem::take(&mut self.writing) {
            let ballots = row.map(|row| self.rows().ballots(&row));
            reply(asker, ballots.unwrap_or_default(), cx);
        }
        self.write(cx);
    }
}

/// All nodes of a table.
const fn all(table: &TableCluster) -> Replicas {
    Replicas((1 << table.nodes.len()) - 1)
}

fn send(to: NodeId, request: TableRequestId, what: TableRequest, cx: &mut Cx) {
    cx.send(to, Message::TableCall(Arc::new(TableCall { request, what })));
}

fn reply((to, request): Asker, rows: LatestRows, cx: &mut Cx) {
    cx.send(to, Message::TableReply(Arc::new(TableReply { request, rows })));
}
