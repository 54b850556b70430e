//! The log broker: serves ranges of the input log by offset, and keeps the positions of readers.
//!
//! It appends a record once, however often it is published: producers number what they publish
//! (Kafka's idempotent producer, KIP-98). With a retention, records that are older than that are
//! gone; who asks for them is told what is the first that is kept (Kafka's `OFFSET_OUT_OF_RANGE`).
//!
//! In the place of a broker there can be a database, whose [`change_capture`] are its log.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::connectors::postgres::change_capture::Changes;
use crate::message::console::{Console, ConsoleRequest};
use crate::message::fetch::{FETCH_WAIT, Fetch, Records};
use crate::message::{Message, not_to};
use crate::model::ids::Partition;
use crate::model::log::InputLog;
use crate::names::Probe;
use crate::observation::input::InputEvent;
use crate::observation::{Observation, Resource};
use crate::planted::{PlantedBug, RareEvent};
use crate::protocol::Cx;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

mod offsets;
mod replicas;

use offsets::Offsets;
use replicas::Replicas;

/// What has arrived and is not committed yet may be after this time.
const COMMIT_WAIT: Span = Span::millis(30);

/// CPU time to serve a fetch.
const FETCH_CPU: Span = Span::micros(5);

/// The broker process. The log is part of its image. A record can be read from its arrival on, or,
/// where several brokers have copies, when it is committed.
#[derive(Clone, Debug)]
pub struct Broker {
    log: InputLog,
    fence: Fence,
    replies: Replies,
    /// Partitions whose last record was served.
    drained: Vec<bool>,
    /// Positions of readers, if it keeps them.
    offsets: Option<Offsets>,
    /// Its copies, if other brokers have some, too.
    replicas: Option<Box<Replicas>>,
    /// What it does as a database, if it is one.
    changes: Option<Box<Changes>>,
    /// How long it keeps records; for good if absent.
    retention: Option<Span>,
    /// By partition: what was published again so far.
    recognised: Vec<usize>,
    /// By partition: the first record that was not dropped on request.
    starts: Vec<u64>,
    rewound: Option<Rewound>,
    /// Fetches that wait for a record, by the number of their timer.
    waiting: SortedMap<u64, (Arc<Fetch>, ConnId)>,
}

/// Offsets are taken for older ones.
#[derive(Clone, Copy, Debug)]
struct Rewound {
    request: u32,
    records: u64,
    until: Instant,
    /// It has been noticed.
    told: bool,
}

impl Broker {
    /// A broker that holds this log.
    pub fn new(log: InputLog) -> Self {
        let drained = log.partitions.iter().map(|_| false).collect();
        let (fence, replies) = (Fence::new(Resource::Broker), Replies::default());
        Broker {
            starts: log.partitions.iter().map(|_| 0).collect(),
            log,
            fence,
            replies,
            drained,
            offsets: None,
            replicas: None,
            changes: None,
            retention: None,
            recognised: Vec::new(),
            rewound: None,
            waiting: SortedMap::new(),
        }
    }

    /// The same, with records that are gone after a while.
    #[must_use]
    pub fn with_retention(self, retention: Option<Span>) -> Self {
        Broker { retention, ..self }
    }

    /// The same, with a file in which the positions of readers are kept.
    #[must_use]
    pub fn with_offsets(self) -> Self {
        Broker { offsets: Some(Offsets::default()), ..self }
    }

    /// The same, as a database whose changes are the records.
    #[must_use]
    pub fn as_database(self) -> Self {
        let changes = Some(Box::new(Changes::new(self.log.clone())));
        Broker { changes, ..self }
    }

    /// The same, as one of a cluster's brokers: it has this place among them.
    #[must_use]
    pub fn among(self, cluster: &Arc<Cluster>, place: usize) -> Self {
        let replicas = (cluster.brokers.len() > 1).then(|| Replicas::new(cluster, place));
        Broker { replicas: replicas.map(Box::new), ..self }
    }

    /// Number of records of a partition that one of several brokers has on its disk; none while it
    /// reads that.
    pub fn kept(&self, partition: Partition) -> Option<u64> {
        self.replicas.as_ref()?.kept(partition)
    }

    /// Each replica that it counts as in sync: a partition that it leads, its epoch, and a broker.
    pub fn in_sync(&self) -> impl Iterator<Item = (Partition, u32, NodeId)> {
        self.replicas.iter().flat_map(|replicas| replicas.in_sync())
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        if let Event::Start = event {
            self.fence.started(cx);
        }
        if let Event::Start = event
            && !self.log.repeats.is_empty()
            && cx.bug(PlantedBug::PublishedTwice)
        {
            self.log = self.log.as_published();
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
                // The file comes first: who has not read it must not answer anybody.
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
                Event::Timer { timer, .. } if replicas.rang(*timer, &self.log, cx) => return,
                Event::Datagram { message: Message::Replicated(replicated), .. } => {
                    return replicas.heard(replicated, &self.log, cx);
                }
                Event::Datagram { from, message } => {
                    return replicas.answered(*from, message, &self.log, cx);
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
            let is_own = matches!(&event, Event::Timer { timer, .. } if changes.rang(*timer));
            if let Some(log) = changes.advance(cx) {
                self.log = log;
            }
            if is_own {
                return;
            }
        }
        if let Event::Posted { message: Message::Console(console) } = event {
            return self.console(console, cx);
        }
        let (conn, message) = match event {
            Event::Received { conn, message, .. } => (conn, message),
            Event::Timer { token, .. } => {
                let waiting = self.waiting.remove(&token);
                return waiting.into_iter().for_each(|(fetch, conn)| {
                    self.fetch(&fetch, true, conn, cx);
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
            Message::Fetch(fetch) => self.fetch(&fetch, false, conn, cx),
            Message::CommitOffsets(asked) => {
                let admitted = self.fence.admits(asked.generation, asked.task, conn, cx);
                if let Some(offsets) = self.offsets.as_mut().filter(|_| admitted) {
                    offsets.asked(asked, conn, &self.log, &mut self.replies, cx);
                }
            }
            Message::Console(_)
            | Message::Replicated(_)
            | Message::Settle(_)
            | Message::File { .. }
            | not_to!(broker) => {}
        }
    }

    fn fetch(&mut self, fetch: &Arc<Fetch>, waited: bool, conn: ConnId, cx: &mut Cx) {
        if !self.fence.admits(fetch.generation, fetch.task, conn, cx) {
            return;
        }
        cx.spend(Lane(0), FETCH_CPU);
        let now = cx.elapsed();
        let limit = if cx.rare(RareEvent::FetchShort) { 1 } else { u64::from(fetch.limit) };
        let (mut ranges, mut gone) = (Vec::new(), Vec::new());
        for &(partition, from) in &fetch.from {
            self.note_repeats(partition, cx);
            let start = self.start(partition, now);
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
            let from = self.rewind(from, start, cx);
            let log = &self.log.partitions[usize::from(partition.0)];
            let of_replicas = self.replicas.as_ref().map(|of| of.readable(partition));
            let of_changes = self.changes.as_ref().map(|of| of.readable(partition));
            let readable = of_replicas.or(of_changes);
            let to = log.end_within(from, limit, now).min(readable.unwrap_or(u64::MAX));
            if from < to {
                ranges.push((partition, from, to));
            }
            self.note_drained(partition, to, cx);
        }
        if ranges.is_empty() && gone.is_empty() && !waited {
            return self.wait(fetch, conn, cx);
        }
        let (task, generation, log) = (fetch.task, fetch.generation, self.log.clone());
        let lane = fetch.lane;
        let records = Records { task, generation, log, ranges, gone, lane };
        self.replies.write(conn, Message::Records(Arc::new(records)), cx);
    }

    /// Answers a fetch when a record arrives in one of its partitions.
    fn wait(&mut self, fetch: &Arc<Fetch>, conn: ConnId, cx: &mut Cx) {
        let next = self.log.next_arrival(&fetch.from, cx.elapsed());
        let mut after = next.map_or(FETCH_WAIT, |next| next.min(FETCH_WAIT));
        if self.replicas.is_some() || self.changes.is_some() {
            after = after.max(COMMIT_WAIT);
        }
        let number = self.waiting.keys().last().map_or(0, |last| last + 1);
        self.waiting.insert(number, (Arc::clone(fetch), conn));
        cx.set_timer(Lane(0), after, number);
    }

    /// The first record of a partition that is kept.
    fn start(&self, partition: Partition, now: Instant) -> u64 {
        let at = usize::from(partition.0);
        let kept = self.retention.and_then(|span| now.nanos().checked_sub(span.as_nanos()));
        let by_age = kept.map_or(0, |before| self.log.partitions[at].end_at(Instant(before)));
        by_age.max(self.starts[at])
    }

    /// Something came over the console.
    fn console(&mut self, console: Console, cx: &mut Cx) {
        let Console { number: request, request: what } = console;
        let now = cx.elapsed();
        match what {
            ConsoleRequest::Rewind { records, lasting } => {
                let (records, until) = (records.into(), now + lasting);
                self.rewound = Some(Rewound { request, records, until, told: false });
            }
            ConsoleRequest::Trim { keep } => {
                for partition in (0..self.starts.len() as u16).map(Partition) {
                    let at = usize::from(partition.0);
                    let end = self.log.partitions[at].end_at(now);
                    let start = end.saturating_sub(keep.into());
                    if start > self.start(partition, now) {
                        self.starts[at] = start;
                        let told = InputEvent::Truncated { request, partition, start };
                        cx.observe(Observation::Input(told));
                    }
                }
            }
        }
    }

    /// The offset that one is taken for.
    fn rewind(&mut self, from: u64, start: u64, cx: &mut Cx) -> u64 {
        let Some(rewound) = self.rewound.as_mut().filter(|of| cx.elapsed() < of.until) else {
            return from;
        };
        let back = from.saturating_sub(rewound.records).max(start);
        if back < from {
            cx.probe(Probe::FetchRewound);
            if !rewound.told {
                rewound.told = true;
                cx.observe(Observation::Input(InputEvent::Rewound { request: rewound.request }));
            }
        }
        back
    }

    /// What was published again since the last look.
    fn note_repeats(&mut self, partition: Partition, cx: &mut Cx) {
        let at = usize::from(partition.0);
        let Some(repeats) = self.log.repeats.get(at) else { return };
        let so_far = repeats.partition_point(|repeat| repeat.at <= cx.elapsed());
        self.recognised.resize(self.log.repeats.len(), 0);
        for _ in self.recognised[at]..so_far {
            cx.probe(Probe::RepeatRecognised);
        }
        self.recognised[at] = so_far;
    }

    fn note_drained(&mut self, partition: Partition, to: u64, cx: &mut Cx) {
        let at = usize::from(partition.0);
        if to == self.log.partitions[at].len() && !self.drained[at] {
            self.drained[at] = true;
            cx.observe(Observation::PartitionDrained { partition });
        }
    }
}
