//! The broker process, which hosts the [model](super::model) of Kafka.
//!
//! Simulated producers append the input to its `logs`, and sources fetch from them. Each record is
//! appended once, however often it is sent, because producers number their records (KIP-98).
//! Retention deletes old segments; a fetch for them returns the first retained offset (Kafka's
//! `OFFSET_OUT_OF_RANGE`). `offsets` has the consumer groups of the sources, and `replicas` keeps
//! several brokers in sync.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::node::{ConnId, Event, Lane, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::connectors::kafka::bugs;
use crate::message::acking::Offsets;
use crate::message::console::{ConsoleMessage, ConsoleRequest};
use crate::message::fetch::{FETCH_WAIT, Fetch, Records};
use crate::message::{Message, not_to};
use crate::model::ids::{Generation, Partition};
use crate::model::log::InputLog;
use crate::names::Probe;
use crate::observation::input::InputEvent;
use crate::observation::{Observation, Resource};
use crate::planted::RareEvent;
use crate::protocol::Cx;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

mod logs;
mod offsets;
mod replicas;

use logs::BrokerLogs;
use offsets::GroupCoordinator;
use replicas::{ReplicaManager, Replication};

/// Minimum time after which a waiting fetch checks again for committed records.
const COMMIT_WAIT: Span = Span::millis(30);

/// CPU time to serve a fetch.
const FETCH_CPU: Span = Span::micros(5);

/// The broker process. A record is readable on arrival or, with several brokers, once it is
/// committed.
#[derive(Clone, Debug)]
pub struct Broker {
    logs: BrokerLogs,
    fence: Fence,
    replies: Replies,
    /// Whether the last record of each partition has been served.
    drained: Vec<bool>,
    /// Consumer groups, if the brokers store offsets.
    groups: Option<GroupCoordinator>,
    /// Replication state, if there are several brokers.
    replicas: Option<Box<ReplicaManager>>,
    rewind_fault: Option<RewindFault>,
    /// Fetches that wait for a record, by timer token.
    waiting: SortedMap<u64, (Arc<Fetch>, ConnId)>,
}

/// A fault that serves fetches from `records` before the requested offset, until a deadline.
#[derive(Clone, Copy, Debug)]
struct RewindFault {
    request: u32,
    records: u64,
    until: Instant,
    /// Whether the first effect has been reported.
    is_reported: bool,
}

impl Broker {
    /// Creates the broker at `index` among the cluster's brokers. Records are deleted once they are
    /// older than `retention`.
    pub fn new(
        cluster: &Arc<Cluster>,
        index: usize,
        input: InputLog,
        retention: Option<Span>,
    ) -> Self {
        let (partitions, is_replicated) = (input.partitions.len(), cluster.brokers.len() > 1);
        let stores_offsets = cluster.recovery.acking().is_some();
        let logs = BrokerLogs::new(input, retention, is_replicated, stores_offsets);
        let replicas = || Box::new(ReplicaManager::new(cluster, index, logs.count()));
        Broker {
            replicas: is_replicated.then(replicas),
            logs,
            fence: Fence::new(Resource::Broker),
            replies: Replies::default(),
            drained: alloc::vec![false; partitions],
            groups: stores_offsets.then(|| GroupCoordinator::new(partitions)),
            rewind_fault: None,
            waiting: SortedMap::new(),
        }
    }

    /// Returns the end of a partition's records on this broker's disk. Returns `None` without
    /// replication, or while the broker is loading its logs.
    pub fn durable_end(&self, partition: Partition) -> Option<u64> {
        let is_known = self.replicas.is_some() && self.logs.is_ready();
        is_known.then(|| self.logs.durable_end(usize::from(partition.0)))
    }

    /// Returns (partition, epoch, broker) for each in-sync replica of the partitions that this
    /// broker leads.
    pub fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        self.replicas.iter().flat_map(|replicas| replicas.in_sync())
    }

    /// Handles one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match (&event, &mut self.replicas) {
            (Event::Start, _) => {
                self.fence.on_start(cx);
                if !self.logs.input().repeats.is_empty() && cx.bug(bugs::PUBLISHED_TWICE) {
                    self.logs.set_input(self.logs.input().with_duplicates());
                }
                self.logs.start(cx);
            }
            (Event::Disk { ticket, result }, replicas) => {
                match (self.logs.on_disk(*ticket, result.as_ref(), cx), replicas, &self.groups) {
                    (Err(_), ..) => return cx.exit(),
                    (Ok(true), Some(replicas), _) => replicas.on_durable(&mut self.logs, cx),
                    (Ok(true), None, Some(groups)) => {
                        let durable_end = self.logs.durable_end(groups.log);
                        self.logs.log_mut(groups.log).set_high_watermark(durable_end);
                    }
                    _ => {}
                }
                self.on_logs_changed(cx);
            }
            // Refuse connections until the logs are loaded. Other brokers repeat their messages.
            (Event::Received { conn, .. }, _) if !self.logs.is_ready() => return cx.close(*conn),
            (Event::Datagram { .. }, _) if !self.logs.is_ready() => return,
            (Event::Timer { timer, .. }, Some(replicas)) => {
                let is_handled = replicas.on_timer(*timer, &mut self.logs, cx);
                if is_handled {
                    return self.on_logs_changed(cx);
                }
            }
            (Event::Datagram { from, message }, Some(replicas)) => {
                if let Message::Service(envelope) = message
                    && let Some(message) = envelope.body::<Replication>()
                {
                    replicas.on_message(message, &mut self.logs, cx);
                } else {
                    replicas.on_controller_reply(*from, message, &mut self.logs, cx);
                }
                return self.on_logs_changed(cx);
            }
            _ => {}
        }
        if let Event::Posted { message: Message::Console(console) } = event {
            return self.on_console(console, cx);
        }
        let (conn, message) = match event {
            Event::Received { conn, message, .. } => (conn, message),
            Event::Timer { token, .. } => {
                let waiting = self.waiting.remove(&token);
                return waiting.into_iter().for_each(|(fetch, conn)| {
                    self.on_fetch(&fetch, true, conn, cx);
                });
            }
            Event::Closed { conn, .. } => return self.waiting.retain(|_, (_, of)| *of != conn),
            _ => return,
        };
        match message {
            Message::Fence { generation } => {
                self.fence.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
            }
            Message::Fetch(fetch) => self.on_fetch(&fetch, false, conn, cx),
            Message::CommitOffsets(request) => self.on_offsets_request(request, conn, cx),
            Message::Console(_) | Message::File { .. } | not_to!(broker) => {}
        }
    }

    /// Whether this broker leads one of its logs.
    fn is_leader(&self, at: usize) -> bool {
        self.replicas.as_ref().is_none_or(|replicas| replicas.is_leader(at))
    }

    /// Applies the offsets that are newly committed, and then lets the cleaner see them.
    fn on_logs_changed(&mut self, cx: &mut Cx) {
        let is_leader = self.groups.as_ref().is_some_and(|groups| self.is_leader(groups.log));
        if let Some(groups) = &mut self.groups {
            groups.advance(is_leader, &mut self.logs, &mut self.replies, cx);
        }
        self.clean_up_if_due(cx);
    }

    fn clean_up_if_due(&mut self, cx: &mut Cx) {
        if self.logs.is_ready() && self.logs.is_cleanup_due(cx.elapsed()) {
            (0..self.drained.len()).for_each(|at| self.receive_input(at, cx));
            self.logs.clean_up(cx);
        }
    }

    /// Appends the records that have arrived at a sole broker. This needs no timer, because nobody
    /// sees them before the next request. With several brokers, leaders append them as they arrive.
    fn receive_input(&mut self, at: usize, cx: &mut Cx) {
        if self.replicas.is_none() {
            self.logs.produce(at, cx);
        }
    }

    /// Handles a request for the group coordinator. Another broker closes the connection, so that
    /// the worker tries the next one (Kafka's `NOT_COORDINATOR`).
    fn on_offsets_request(&mut self, request: Arc<Offsets>, conn: ConnId, cx: &mut Cx) {
        let is_leader = self.groups.as_ref().is_some_and(|groups| self.is_leader(groups.log));
        let Some(groups) = self.groups.as_mut().filter(|_| is_leader) else {
            self.replies.forget(conn);
            return cx.close(conn);
        };
        // The coordinator of the job waits for only one broker to raise its fence.
        if self.fence.newest() > Generation(0) {
            self.fence.raise(groups.newest_generation(&self.logs).max(request.generation), cx);
        }
        if self.fence.admits(request.generation, request.task, conn, cx) {
            groups.on_request(request, conn, &mut self.logs, cx);
            self.logs.sync(cx);
            self.replicas.iter_mut().for_each(|replicas| replicas.on_appended(cx));
        }
    }

    fn on_fetch(&mut self, fetch: &Arc<Fetch>, waited: bool, conn: ConnId, cx: &mut Cx) {
        if !self.fence.admits(fetch.generation, fetch.task, conn, cx) {
            return;
        }
        cx.spend(Lane(0), FETCH_CPU);
        self.clean_up_if_due(cx);
        let limit = if cx.rare(RareEvent::FetchShort) { 1 } else { u64::from(fetch.limit) };
        let (mut ranges, mut gone) = (Vec::new(), Vec::new());
        for &(partition, from) in &fetch.from {
            let at = usize::from(partition.0);
            self.receive_input(at, cx);
            let Range { start, end } = self.logs.readable(at);
            if from < start {
                cx.probe(Probe::InputTrimmed);
                let event = InputEvent::Trimmed { partition, asked: from, start };
                cx.observe(Observation::Input(event));
                gone.push((partition, from, start));
                continue;
            }
            // An input partition has no gaps, and its offsets are those of the shared records.
            let from = self.apply_rewind(from, start, cx);
            let to = end.min(from + limit);
            if from < to {
                ranges.push((partition, from, to));
            }
            self.report_if_drained(partition, to, cx);
        }
        if ranges.is_empty() && gone.is_empty() && !waited {
            return self.delay_fetch(fetch, conn, cx);
        }
        let (task, generation, log) = (fetch.task, fetch.generation, self.logs.input().clone());
        let lane = fetch.lane;
        let records = Records { task, generation, log, ranges, trimmed: gone, lane };
        self.replies.write(conn, Message::Records(Arc::new(records)), cx);
    }

    /// Delays a fetch until a record arrives in one of its partitions, or the maximum wait is over.
    fn delay_fetch(&mut self, fetch: &Arc<Fetch>, conn: ConnId, cx: &mut Cx) {
        let next = self.logs.input().next_arrival(&fetch.from, cx.elapsed());
        let mut after = next.map_or(FETCH_WAIT, |next| next.min(FETCH_WAIT));
        if self.replicas.is_some() {
            after = after.max(COMMIT_WAIT);
        }
        let token = self.waiting.keys().last().map_or(0, |last| last + 1);
        self.waiting.insert(token, (Arc::clone(fetch), conn));
        cx.set_timer(Lane(0), after, token);
    }

    /// Handles a fault request from the console.
    fn on_console(&mut self, console: ConsoleMessage, cx: &mut Cx) {
        let ConsoleMessage { number: request, request: command } = console;
        let now = cx.elapsed();
        match command {
            ConsoleRequest::Rewind { records, duration: lasting } => {
                let (records, until) = (records.into(), now + lasting);
                self.rewind_fault =
                    Some(RewindFault { request, records, until, is_reported: false });
            }
            ConsoleRequest::Trim { keep } => {
                for at in 0..self.drained.len() {
                    self.receive_input(at, cx);
                    let (readable, name) = (self.logs.readable(at), self.logs.name(at).clone());
                    let start = readable.end.saturating_sub(keep.into());
                    if start > readable.start {
                        let deleted = self.logs.topics.delete_records(&name, Some(start));
                        let (partition, start) =
                            (Partition(at as u16), deleted.expect("the offset is readable"));
                        let event = InputEvent::Truncated { request, partition, start };
                        cx.observe(Observation::Input(event));
                    }
                }
            }
        }
    }

    /// Returns the offset from which a fetch is served, which is earlier during a rewind fault.
    fn apply_rewind(&mut self, from: u64, start: u64, cx: &mut Cx) -> u64 {
        let Some(fault) = self.rewind_fault.as_mut().filter(|of| cx.elapsed() < of.until) else {
            return from;
        };
        let back = from.saturating_sub(fault.records).max(start);
        if back < from {
            cx.probe(Probe::FetchRewound);
            if !fault.is_reported {
                fault.is_reported = true;
                cx.observe(Observation::Input(InputEvent::Rewound { request: fault.request }));
            }
        }
        back
    }

    fn report_if_drained(&mut self, partition: Partition, to: u64, cx: &mut Cx) {
        let at = usize::from(partition.0);
        if to == self.logs.input().partitions[at].len() && !self.drained[at] {
            self.drained[at] = true;
            cx.observe(Observation::PartitionDrained { partition });
        }
    }
}
