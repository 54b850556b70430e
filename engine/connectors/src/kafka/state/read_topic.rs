//! The broker's side of a sink topic that another job reads.
//!
//! Sink topics normally store only record fingerprints. For this topic, the sink's producers also
//! write the record texts, in the same transactions. After each entry, a consumer of the model
//! fetches what has become readable, and the spouts of the other job get these records.
//!
//! The topic is *sealed* once it has ended, so that the other job sees the end of its input. *The
//! model* is `Topics`, a model of Kafka without I/O.

use alloc::collections::BTreeMap;
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::component::Record;
use stormglass_api::ids::Partition;
use stormglass_api::log::{InputLog, PartitionEnd, PartitionLog};
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_cluster::cluster::topics_between_jobs::PublishedTopic;
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::model::sink_output::TextRecord;
use stormglass_sim::time::{Instant, Span};

use crate::kafka::joined::{TopicContents, TopicCounts};
use crate::kafka::messages::{LostTransaction, TransactionalId};
use crate::kafka::model::broker::Topics;
use crate::kafka::model::log::TopicLog;
use crate::kafka::model::producer::{OutgoingRecord, TopicProducer};
use crate::kafka::model::record::{TopicPartition, TopicRecord};
use crate::kafka::model::settings::TopicSettings;

/// Name of the topic, which cannot collide with a sink's.
const TOPIC: SmolStr = SmolStr::new_static("$read");
/// Retention of tombstones. Kafka's `delete.retention.ms` is one day by default.
const DELETE_RETENTION_MS: i64 = 2_000;

#[derive(Clone, Debug)]
pub(crate) struct ReadTopic {
    settings: PublishedTopic,
    /// Consumer that reads from the start of the run.
    consumer: PartitionReaders,
    /// Reads a compacted topic from its beginning, once the other job starts.
    late_consumer: Option<PartitionReaders>,
    is_sealed: bool,
    /// By partition: the offsets and transactions of the records from the last stable offset on.
    unstable: Vec<VecDeque<(u64, TransactionalId)>>,
    /// Time of each commit in milliseconds.
    commits: BTreeMap<TransactionalId, i64>,
    /// Number of records of each transaction that timed out before its commit.
    lost: BTreeMap<TransactionalId, u32>,
    counts: TopicCounts,
}

/// A consumer of all partitions.
#[derive(Clone, Debug)]
struct PartitionReaders {
    positions: Vec<u64>,
    records: Vec<Vec<Record>>,
    /// Number of records left until the limit is reached.
    remaining: u64,
}

fn log_of(topics: &Topics, partition: usize) -> &TopicLog {
    let name = TopicPartition { topic: TOPIC, partition: partition as u32 };
    topics.log(&name).expect("no topic is deleted")
}

impl PartitionReaders {
    fn new(partitions: u16, limit: Option<u64>) -> Self {
        let (partitions, remaining) = (usize::from(partitions), limit.unwrap_or(u64::MAX));
        let (positions, records) = (vec![0; partitions], vec![Vec::new(); partitions]);
        PartitionReaders { positions, records, remaining }
    }

    /// Fetches the readable records, but none from the offsets `ends` on.
    fn poll(&mut self, topics: &Topics, isolation: Isolation, ends: Option<&[u64]>, now: Instant) {
        for (partition, position) in self.positions.iter_mut().enumerate() {
            let (log, end) =
                (log_of(topics, partition), ends.map_or(u64::MAX, |ends| ends[partition]));
            *position = log.range(isolation).start.max(*position);
            while let Ok((records, next)) = log.fetch(*position, isolation, u64::MAX)
                && next.min(end) > *position
            {
                for stored in records.iter().filter(|stored| stored.offset < end) {
                    if self.remaining == 0 {
                        *position = stored.offset;
                        return;
                    }
                    self.remaining -= 1;
                    let TopicRecord { value, headers, .. } = &stored.record;
                    // A tombstone has its text in its only header.
                    let text = value.as_deref().unwrap_or_else(|| headers[0].1.as_slice());
                    self.records[partition].push(Record::new(now, String::from_utf8_lossy(text)));
                }
                *position = next.min(end);
            }
        }
    }
}

impl ReadTopic {
    pub(super) fn new(settings: PublishedTopic, topics: &mut Topics) -> Self {
        let topic = TopicSettings {
            retention: -1,
            delete_retention: DELETE_RETENTION_MS,
            ..super::sink_topics::topic_settings(settings.compacted_until.is_some())
        };
        topics.create(&TOPIC, settings.partitions.into(), topic, 0).expect("names are unique");
        ReadTopic {
            settings,
            consumer: PartitionReaders::new(settings.partitions, settings.limit),
            late_consumer: None,
            is_sealed: false,
            unstable: vec![VecDeque::new(); settings.partitions.into()],
            commits: BTreeMap::new(),
            lost: BTreeMap::new(),
            counts: TopicCounts::default(),
        }
    }

    /// Whether the topic is compacted, and the other job has not started to read it.
    pub(super) const fn awaits_readers(&self) -> bool {
        self.settings.compacted_until.is_some() && self.late_consumer.is_none()
    }

    /// Sends records with a producer, which has begun `transaction` if there is one.
    pub(super) fn write(
        &mut self,
        producer: &mut TopicProducer,
        transaction: Option<TransactionalId>,
        records: &[TextRecord],
        topics: &mut Topics,
        now: i64,
    ) {
        if records.is_empty() {
            return;
        }
        let outgoing = records.iter().map(|TextRecord { partition, key, text, is_tombstone }| {
            let (key, text) = (key.as_ref().map(String::as_bytes), text.as_bytes());
            let mut record = TopicRecord::new(now, key, (!is_tombstone).then_some(text));
            if *is_tombstone {
                record.headers.push((String::from("text"), text.to_vec()));
            }
            OutgoingRecord { topic: TOPIC, partition: Some(*partition), record }
        });
        for sent in producer.send(topics, outgoing.collect(), now).expect("it is not fenced") {
            let sent = sent.expect("texts are valid records");
            let unstable = &mut self.unstable[sent.partition.partition as usize];
            unstable.extend(transaction.map(|id| (sent.offset, id)));
        }
    }

    /// Notes a request to commit transactions, of which the model has refused the `lost` ones.
    pub(super) fn on_commit(
        &mut self,
        ids: &[TransactionalId],
        lost: &[LostTransaction],
        now: i64,
    ) {
        self.lost.extend(lost.iter().map(|transaction| (transaction.id, transaction.records)));
        for id in ids.iter().filter(|id| !self.lost.contains_key(*id)) {
            self.commits.entry(*id).or_insert(now);
        }
    }

    /// Fetches the records that have become readable. If `seals` is set, the topic then ends,
    /// unless an open transaction hides a committed one.
    pub(super) fn advance(&mut self, topics: &Topics, seals: bool, now: i64) {
        self.count_stable(topics, now);
        if self.is_sealed {
            return;
        }
        let PublishedTopic { partitions, isolation, compacted_until, .. } = self.settings;
        let polled_at = Instant::ZERO + Span::millis(now.unsigned_abs());
        self.consumer.poll(topics, isolation, None, polled_at);
        let is_committed = |(_, id): &(u64, TransactionalId)| self.commits.contains_key(id);
        let seals = seals && !self.unstable.iter().flatten().any(is_committed);
        self.is_sealed = seals || self.consumer.remaining == 0;
        if compacted_until.is_some_and(|until| polled_at >= until || self.is_sealed) {
            let late =
                self.late_consumer.get_or_insert_with(|| PartitionReaders::new(partitions, None));
            late.poll(topics, isolation, Some(&self.consumer.positions), polled_at);
        }
    }

    /// Counts the records that the last stable offset has passed: as aborted, or as late if they
    /// became readable only after their commit.
    fn count_stable(&mut self, topics: &Topics, now: i64) {
        for (partition, unstable) in self.unstable.iter_mut().enumerate() {
            let Some(&(_, oldest)) = unstable.front() else { continue };
            let stable = log_of(topics, partition).range(Isolation::ReadCommitted).end;
            while let Some((_, id)) = unstable.pop_front_if(|(offset, _)| *offset < stable) {
                let Some(committed_at) = self.commits.get(&id) else {
                    self.counts.aborted += 1;
                    continue;
                };
                let wait = Span::millis((now - committed_at).unsigned_abs());
                if !wait.is_zero() && self.settings.isolation == Isolation::ReadCommitted {
                    self.counts.late += 1;
                    if wait > self.counts.longest_wait {
                        (self.counts.longest_wait, self.counts.waited_for) =
                            (wait, Some(oldest.task));
                    }
                }
            }
        }
    }

    /// Returns the records of a partition that the other job can fetch.
    fn readable(&self, partition: usize) -> &[Record] {
        match &self.late_consumer {
            Some(late) => &late.records[partition],
            None if self.awaits_readers() => &[],
            None => &self.consumer.records[partition],
        }
    }
}

/// A broker's replicas of the topic.
pub(crate) struct TopicReplicas<'a> {
    pub(crate) coordinator: &'a ReadTopic,
    /// Empty on a sole broker.
    pub(crate) partitions: Vec<&'a ReadTopic>,
}

impl TopicReplicas<'_> {
    /// Returns the replica that holds a partition.
    fn of(&self, partition: usize) -> &ReadTopic {
        self.partitions.get(partition).copied().unwrap_or(self.coordinator)
    }

    fn readable(&self, partition: usize) -> &[Record] {
        self.of(partition).readable(partition)
    }

    pub(crate) fn is_sealed(&self) -> bool {
        self.of(0).is_sealed && self.partitions.iter().all(|partition| partition.is_sealed)
    }

    pub(crate) fn has_records(&self, fetch: &Fetch) -> bool {
        fetch
            .from
            .iter()
            .any(|(partition, from)| *from < self.readable(partition.0.into()).len() as u64)
    }

    /// Returns the reply to a fetch, with at most `limit` records of each partition.
    pub(crate) fn reply(&self, fetch: &Fetch, limit: u64) -> Records {
        let settings = &self.coordinator.settings;
        let empty = PartitionLog::part(0, Vec::new(), PartitionEnd::Open);
        let (mut parts, mut ranges) = (vec![empty; settings.partitions.into()], Vec::new());
        for &(partition, from) in &fetch.from {
            // A replica may be behind the one that the task has read from before.
            let to = (from + limit).min(self.readable(partition.0.into()).len() as u64);
            if from < to {
                ranges.push((partition, from, to));
            }
        }
        // A replay of failed records names a partition several times.
        for (partition, part) in (0..).map(Partition).zip(&mut parts) {
            let wanted = fetch.from.iter().filter(|(other, _)| *other == partition);
            let offsets = wanted.map(|&(_, offset)| offset);
            let Some((first, last)) = offsets.clone().min().zip(offsets.max()) else { continue };
            let Some(rest) = self.readable(partition.0.into()).get(first as usize..) else {
                continue;
            };
            // Include one extra record, which the planted bug `next-read-again` reads.
            let records = &rest[..rest.len().min((last - first + limit) as usize + 1)];
            let has_ended = self.is_sealed() && records.len() == rest.len();
            let end = if has_ended { PartitionEnd::Sealed } else { PartitionEnd::Open };
            *part = PartitionLog::part(first, records.to_vec(), end);
        }
        let (partitions, is_unbounded) = (parts.into(), settings.is_endless);
        Records::reply(fetch, &InputLog { partitions, is_unbounded, ..InputLog::default() }, ranges)
    }

    /// Returns the records if the topic is sealed. `is_own` selects the transactions of its sink.
    pub(crate) fn contents(
        &self,
        is_own: impl Fn(&TransactionalId) -> bool,
    ) -> Option<TopicContents> {
        let ReadTopic { settings, lost, .. } = self.is_sealed().then_some(self.coordinator)?;
        let numbers = 0..usize::from(settings.partitions);
        let records = numbers.clone().map(|number| self.readable(number).to_vec()).collect();
        let consumed = numbers.map(|number| self.of(number).consumer.records[number].clone());
        let uncompacted = settings.compacted_until.map(|_| consumed.collect());
        let mut counts = self.coordinator.counts;
        for part in self.partitions.iter().map(|partition| partition.counts) {
            let (aborted, late) = (counts.aborted + part.aborted, counts.late + part.late);
            let slowest = if part.longest_wait > counts.longest_wait { part } else { counts };
            counts = TopicCounts { aborted, late, ..slowest };
        }
        let lost_by_sink = lost.iter().filter(|(id, _)| is_own(id));
        let lost = lost_by_sink.map(|(_, records)| u64::from(*records)).sum();
        let aborted = counts.aborted.saturating_sub(lost);
        let counts = TopicCounts { aborted, lost, ..counts };
        Some(TopicContents { records, uncompacted, counts })
    }
}
