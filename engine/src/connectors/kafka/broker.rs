//! The log broker: serves ranges of the input log by offset, and stores committed offsets.
//!
//! Each record is appended once, however often it is published, because producers number their
//! records (Kafka's idempotent producer, KIP-98). Records older than the retention are deleted; a
//! fetch for them returns the first retained offset (Kafka's `OFFSET_OUT_OF_RANGE`).
//!
//! The broker can also act as a database whose changes form the log (`change_capture`).

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::connectors::kafka::bugs;
use crate::connectors::postgres::change_capture::ChangeCapture;
use crate::message::console::{ConsoleMessage, ConsoleRequest};
use crate::message::fetch::{FETCH_WAIT, Fetch, Records};
use crate::message::{Message, not_to};
use crate::model::ids::Partition;
use crate::model::log::InputLog;
use crate::names::Probe;
use crate::observation::input::InputEvent;
use crate::observation::{Observation, Resource};
use crate::planted::RareEvent;
use crate::protocol::Cx;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

mod offsets;
mod replicas;

use offsets::OffsetStore;
use replicas::ReplicaManager;

/// Minimum time after which a waiting fetch checks again for committed records.
const COMMIT_WAIT: Span = Span::millis(30);

/// CPU time to serve a fetch.
const FETCH_CPU: Span = Span::micros(5);

/// The broker process. The log is part of its image. A record is readable on arrival or, with
/// several brokers, once it is committed.
#[derive(Clone, Debug)]
pub struct Broker {
    log: InputLog,
    fence: Fence,
    replies: Replies,
    /// Whether the last record of each partition has been served.
    drained: Vec<bool>,
    /// Committed offsets, if this broker stores them.
    offsets: Option<OffsetStore>,
    /// Replication state, if there are several brokers.
    replicas: Option<Box<ReplicaManager>>,
    /// Change capture state, if this broker is a database.
    changes: Option<Box<ChangeCapture>>,
    /// Time for which records are retained; forever if `None`.
    retention: Option<Span>,
    /// Number of duplicate publications detected so far, by partition.
    duplicates_seen: Vec<usize>,
    /// First offset left by trim requests, by partition.
    start_offsets: Vec<u64>,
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
    /// Creates a broker that serves this log.
    pub fn new(log: InputLog) -> Self {
        let drained = log.partitions.iter().map(|_| false).collect();
        let (fence, replies) = (Fence::new(Resource::Broker), Replies::default());
        Broker {
            start_offsets: log.partitions.iter().map(|_| 0).collect(),
            log,
            fence,
            replies,
            drained,
            offsets: None,
            replicas: None,
            changes: None,
            retention: None,
            duplicates_seen: Vec::new(),
            rewind_fault: None,
            waiting: SortedMap::new(),
        }
    }

    /// Sets the time after which records are deleted.
    #[must_use]
    pub fn with_retention(self, retention: Option<Span>) -> Self {
        Broker { retention, ..self }
    }

    /// Makes the broker store committed offsets in a file.
    #[must_use]
    pub fn with_offsets(self) -> Self {
        Broker { offsets: Some(OffsetStore::default()), ..self }
    }

    /// Makes the broker a database whose changes are the records.
    #[must_use]
    pub fn as_database(self) -> Self {
        let changes = Some(Box::new(ChangeCapture::new(self.log.clone())));
        Broker { changes, ..self }
    }

    /// Makes this the broker at `index` among the cluster's brokers.
    #[must_use]
    pub fn in_cluster(self, cluster: &Arc<Cluster>, index: usize) -> Self {
        let replicas = (cluster.brokers.len() > 1).then(|| ReplicaManager::new(cluster, index));
        Broker { replicas: replicas.map(Box::new), ..self }
    }

    /// Returns the number of a partition's records on this broker's disk. Returns `None` without
    /// replication, or while the broker is loading its file.
    pub fn durable_end(&self, partition: Partition) -> Option<u64> {
        self.replicas.as_ref()?.durable_end(partition)
    }

    /// Returns (partition, epoch, broker) for each in-sync replica of the partitions that this
    /// broker leads.
    pub fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        self.replicas.iter().flat_map(|replicas| replicas.in_sync())
    }

    /// Handles one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        if let Event::Start = event {
            self.fence.on_start(cx);
        }
        if let Event::Start = event
            && !self.log.repeats.is_empty()
            && cx.bug(bugs::PUBLISHED_TWICE)
        {
            self.log = self.log.with_duplicates();
        }
        if let Some(offsets) = &mut self.offsets {
            let failed = match &event {
                Event::Start => {
                    offsets.start(cx);
                    false
                }
                Event::Disk { ticket, result } => {
                    offsets.on_disk(*ticket, result.as_ref(), &mut self.replies, cx).is_err()
                }
                // Refuse connections until the offsets file is loaded.
                Event::Received { conn, .. } if !offsets.is_ready() => return cx.close(*conn),
                _ => false,
            };
            if failed {
                return cx.exit();
            }
        }
        if let Some(replicas) = &mut self.replicas {
            match &event {
                Event::Start => replicas.start(cx),
                Event::Disk { ticket, result }
                    if replicas.on_disk(*ticket, result.as_ref(), &self.log, cx).is_err() =>
                {
                    return cx.exit();
                }
                Event::Timer { timer, .. } if replicas.on_timer(*timer, &self.log, cx) => return,
                Event::Datagram { message: Message::Replicated(replicated), .. } => {
                    return replicas.on_replicated(replicated, &self.log, cx);
                }
                Event::Datagram { from, message } => {
                    return replicas.on_coordinator_reply(*from, message, &self.log, cx);
                }
                _ => {}
            }
        }
        if let Some(changes) = &mut self.changes {
            match &event {
                Event::Start => changes.start(cx),
                Event::Disk { ticket, result }
                    if changes.on_disk(*ticket, result.as_ref(), cx).is_err() =>
                {
                    return cx.exit();
                }
                Event::Received { conn, .. } if !changes.is_ready() => return cx.close(*conn),
                _ => {}
            }
            let is_own_timer =
                matches!(&event, Event::Timer { timer, .. } if changes.on_timer(*timer));
            if let Some(log) = changes.advance(cx) {
                self.log = log;
            }
            if is_own_timer {
                return;
            }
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
            Message::CommitOffsets(request) => {
                let admitted = self.fence.admits(request.generation, request.task, conn, cx);
                if let Some(offsets) = self.offsets.as_mut().filter(|_| admitted) {
                    offsets.on_request(request, conn, &self.log, &mut self.replies, cx);
                }
            }
            Message::Console(_)
            | Message::Replicated(_)
            | Message::Settle(_)
            | Message::File { .. }
            | not_to!(broker) => {}
        }
    }

    fn on_fetch(&mut self, fetch: &Arc<Fetch>, waited: bool, conn: ConnId, cx: &mut Cx) {
        if !self.fence.admits(fetch.generation, fetch.task, conn, cx) {
            return;
        }
        cx.spend(Lane(0), FETCH_CPU);
        let now = cx.elapsed();
        let limit = if cx.rare(RareEvent::FetchShort) { 1 } else { u64::from(fetch.limit) };
        let (mut ranges, mut gone) = (Vec::new(), Vec::new());
        for &(partition, from) in &fetch.from {
            self.count_duplicates(partition, cx);
            let start = self.log_start_offset(partition, now);
            if from < start {
                cx.probe(Probe::InputTrimmed);
                cx.observe(Observation::Input(InputEvent::Trimmed {
                    partition,
                    asked: from,
                    start,
                }));
                gone.push((partition, from, start));
                continue;
            }
            let from = self.apply_rewind(from, start, cx);
            let log = &self.log.partitions[usize::from(partition.0)];
            let replicated_end = self.replicas.as_ref().map(|of| of.readable(partition));
            let committed_end = self.changes.as_ref().map(|of| of.readable(partition));
            let readable = replicated_end.or(committed_end);
            let to = log.end_within(from, limit, now).min(readable.unwrap_or(u64::MAX));
            if from < to {
                assert!(from >= start, "no deleted record is served");
                assert!(to <= log.len(), "no record beyond the log is served");
                ranges.push((partition, from, to));
            }
            self.report_if_drained(partition, to, cx);
        }
        if ranges.is_empty() && gone.is_empty() && !waited {
            return self.delay_fetch(fetch, conn, cx);
        }
        let (task, generation, log) = (fetch.task, fetch.generation, self.log.clone());
        let lane = fetch.lane;
        let records = Records { task, generation, log, ranges, trimmed: gone, lane };
        self.replies.write(conn, Message::Records(Arc::new(records)), cx);
    }

    /// Delays a fetch until a record arrives in one of its partitions, or the maximum wait is over.
    fn delay_fetch(&mut self, fetch: &Arc<Fetch>, conn: ConnId, cx: &mut Cx) {
        let next = self.log.next_arrival(&fetch.from, cx.elapsed());
        let mut after = next.map_or(FETCH_WAIT, |next| next.min(FETCH_WAIT));
        if self.replicas.is_some() || self.changes.is_some() {
            after = after.max(COMMIT_WAIT);
        }
        let token = self.waiting.keys().last().map_or(0, |last| last + 1);
        self.waiting.insert(token, (Arc::clone(fetch), conn));
        cx.set_timer(Lane(0), after, token);
    }

    /// Returns the first retained offset of a partition.
    fn log_start_offset(&self, partition: Partition, now: Instant) -> u64 {
        let at = usize::from(partition.0);
        let cutoff = self.retention.and_then(|span| now.nanos().checked_sub(span.as_nanos()));
        let by_age = cutoff.map_or(0, |before| self.log.partitions[at].end_at(Instant(before)));
        by_age.max(self.start_offsets[at])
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
                for partition in (0..self.start_offsets.len() as u16).map(Partition) {
                    let at = usize::from(partition.0);
                    let end = self.log.partitions[at].end_at(now);
                    let start = end.saturating_sub(keep.into());
                    if start > self.log_start_offset(partition, now) {
                        self.start_offsets[at] = start;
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

    /// Counts the duplicate publications since the last call.
    fn count_duplicates(&mut self, partition: Partition, cx: &mut Cx) {
        let at = usize::from(partition.0);
        let Some(repeats) = self.log.repeats.get(at) else { return };
        let so_far = repeats.partition_point(|repeat| repeat.at <= cx.elapsed());
        self.duplicates_seen.resize(self.log.repeats.len(), 0);
        for _ in self.duplicates_seen[at]..so_far {
            cx.probe(Probe::RepeatRecognised);
        }
        self.duplicates_seen[at] = so_far;
    }

    fn report_if_drained(&mut self, partition: Partition, to: u64, cx: &mut Cx) {
        let at = usize::from(partition.0);
        if to == self.log.partitions[at].len() && !self.drained[at] {
            self.drained[at] = true;
            cx.observe(Observation::PartitionDrained { partition });
        }
    }
}
