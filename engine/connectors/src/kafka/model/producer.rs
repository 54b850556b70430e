//! Model of a Kafka producer: batching, sequence numbers, and error states.
//!
//! Follows the Java client of Kafka 4.4.0. A rejected record makes the commit fail, but the
//! producer can abort and continue. Committing an outdated transaction, or adding offsets to it, is
//! fatal.

use alloc::vec;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;

use crate::kafka::model::broker::{Topic, Topics};
use crate::kafka::model::error::{TopicError, TopicResult};
use crate::kafka::model::log::{BatchError, ProducedRecords, ProducerBatch};
use crate::kafka::model::membership::GroupMember;
use crate::kafka::model::partitioner::partition_of;
use crate::kafka::model::record::{
    BATCH_OVERHEAD, Marker, ProducerIdentity, SharedRecords, TopicPartition, TopicRecord,
};
use crate::kafka::model::sequences;
use crate::kafka::model::settings::ProducerSettings;

/// A record with its destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingRecord {
    /// Name of the destination topic.
    pub topic: SmolStr,
    /// `None` lets the partitioner choose.
    pub partition: Option<u32>,
    /// The record to send.
    pub record: TopicRecord,
}

/// Location of an appended record (Kafka's `RecordMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentRecord {
    /// Partition to which the record was appended.
    pub partition: TopicPartition,
    /// Offset of the record in that partition.
    pub offset: u64,
    /// Timestamp of the record, which the broker may have replaced.
    pub timestamp: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
enum Phase {
    #[default]
    Uninitialized,
    /// Between two transactions.
    Ready,
    InTransaction,
    /// The transaction has failed and must be aborted.
    Abortable(TopicError),
    /// Fatal error: the producer must be replaced.
    Failed(TopicError),
}

/// A client that writes to topics, optionally with idempotence and transactions.
#[derive(Clone, Debug, Default)]
pub struct TopicProducer {
    settings: ProducerSettings,
    phase: Phase,
    identity: Option<ProducerIdentity>,
    /// Whether a record or an offset was sent in this transaction.
    has_sent: bool,
    sequences: SortedMap<TopicPartition, i32>,
    /// Per topic, the sticky partition for records without a key, and the bytes sent to it.
    sticky: SortedMap<SmolStr, (u32, u64)>,
}

/// A batch that is being filled. Each record is paired with its index in the argument of `send`.
struct PendingBatch {
    partition: TopicPartition,
    size: u64,
    limit: u64,
    records: Vec<(usize, TopicRecord)>,
}

impl TopicProducer {
    /// Creates a producer that has not contacted a broker yet.
    pub fn new(settings: ProducerSettings) -> Self {
        TopicProducer { settings, ..TopicProducer::default() }
    }

    fn is_transactional(&self) -> bool {
        !self.settings.transactional_id.is_empty()
    }

    const fn check_no_error(&self) -> TopicResult {
        match self.phase {
            Phase::Abortable(error) | Phase::Failed(error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the transactional id. Fails unless the producer has one and is in `phase`.
    fn transactional_id(&self, phase: Phase) -> TopicResult<SmolStr> {
        self.check_no_error()?;
        let id = &self.settings.transactional_id;
        let is_valid = self.phase == phase && !id.is_empty();
        is_valid.then(|| id.clone()).ok_or(TopicError::IllegalState)
    }

    /// Records a fatal error and returns it.
    fn fail<T>(&mut self, error: TopicError) -> TopicResult<T> {
        self.phase = Phase::Failed(error);
        Err(error)
    }

    /// Registers the transactional id, which fences an older producer with the same id.
    ///
    /// # Errors
    /// If the producer has no transactional id, or is already initialized.
    pub fn init(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        let id = self.transactional_id(Phase::Uninitialized)?;
        let timeout = self.settings.transaction_timeout;
        self.identity = Some(topics.init_producer(Some(&id), timeout, now));
        self.phase = Phase::Ready;
        Ok(())
    }

    /// Begins a transaction. The broker learns of it with the first record or offset.
    ///
    /// # Errors
    /// Unless the producer is transactional, initialized and between transactions.
    pub fn begin(&mut self) -> TopicResult {
        self.transactional_id(Phase::Ready)?;
        self.phase = Phase::InTransaction;
        Ok(())
    }

    /// Commits the transaction.
    ///
    /// # Errors
    /// If no transaction is open, an operation in it failed, it timed out, or the producer was
    /// fenced.
    pub fn commit(&mut self, topics: &mut Topics) -> TopicResult {
        self.end_transaction(topics, Marker::Commit)
    }

    /// Aborts the transaction, also after an error in it.
    ///
    /// # Errors
    /// If no transaction is open, or the producer was fenced.
    pub fn abort(&mut self, topics: &mut Topics) -> TopicResult {
        if let Phase::Abortable(_) = self.phase {
            self.phase = Phase::InTransaction;
        }
        self.end_transaction(topics, Marker::Abort)
    }

    fn end_transaction(&mut self, topics: &mut Topics, marker: Marker) -> TopicResult {
        let id = self.transactional_id(Phase::InTransaction)?;
        if let Some(identity) = self.identity
            && self.has_sent
        {
            match topics.transactions.end(&id, identity, marker) {
                Ok(next) => self.identity = Some(next),
                Err(error) => return self.fail(error),
            }
            self.sequences.clear();
        }
        (self.phase, self.has_sent) = (Phase::Ready, false);
        Ok(())
    }

    /// Closes the producer, and aborts any open transaction.
    pub fn close(mut self, topics: &mut Topics) {
        // An error means that there is no transaction to abort.
        let _ = self.abort(topics);
    }

    /// Adds a group's consumed offset to the transaction.
    ///
    /// # Errors
    /// If no transaction is open, the membership is outdated, the transaction timed out, or the
    /// producer was fenced.
    pub fn send_offset(
        &mut self,
        topics: &mut Topics,
        member: &GroupMember,
        partition: &TopicPartition,
        offset: u64,
        now: i64,
    ) -> TopicResult {
        let id = self.transactional_id(Phase::InTransaction)?;
        let identity = self.identity.ok_or(TopicError::IllegalState)?;
        self.has_sent = true;
        let error = match topics.append_offset(&id, identity, member, partition, offset, now) {
            Ok(()) => return Ok(()),
            Err(TopicError::UnknownMemberId | TopicError::IllegalGeneration) => {
                TopicError::CommitFailed
            }
            Err(error @ TopicError::FencedInstanceId) => error,
            Err(error) => return self.fail(error),
        };
        self.phase = Phase::Abortable(error);
        self.check_no_error()
    }

    /// Sends records, in as few batches as possible, and returns the result for each.
    ///
    /// # Errors
    /// The whole call fails if a transactional producer has no open transaction, or after an error
    /// in the transaction.
    pub fn send(
        &mut self,
        topics: &mut Topics,
        records: Vec<OutgoingRecord>,
        now: i64,
    ) -> TopicResult<Vec<Result<SentRecord, TopicError>>> {
        match self.check_no_error() {
            // These two errors are reported per record.
            Err(error @ (TopicError::ProducerFenced | TopicError::InvalidProducerEpoch)) => {
                return Ok(vec![Err(error); records.len()]);
            }
            result => result?,
        }
        self.prepare_send(topics, now)?;
        let mut results = vec![Err(TopicError::Timeout); records.len()];
        let mut batches = Vec::new();
        for (position, outgoing) in records.into_iter().enumerate() {
            let partitions = topics.topic(&outgoing.topic).map_or(0, Topic::partitions);
            if let Err(error) = self.accumulate(&mut batches, outgoing, position, partitions) {
                results[position] = Err(error);
                if self.is_transactional() {
                    self.phase = Phase::Abortable(error);
                }
            }
        }
        for batch in batches {
            self.send_batch(topics, batch, &mut results, now);
        }
        Ok(results)
    }

    /// Sends records that are stored elsewhere as one batch, and returns the offset of the first.
    pub(crate) fn send_shared(
        &mut self,
        topics: &mut Topics,
        partition: &TopicPartition,
        records: SharedRecords,
        now: i64,
    ) -> TopicResult<u64> {
        self.prepare_send(topics, now)?;
        self.has_sent = true;
        let count = (records.numbers.end - records.numbers.start) as usize;
        let appended = self.append(topics, partition, ProducedRecords::Shared(records), count, now);
        appended.map(|(offset, _)| offset).map_err(|failure| failure.error)
    }

    /// Checks that a transactional producer has an open transaction. Registers an idempotent one on
    /// first use.
    fn prepare_send(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        if self.is_transactional() {
            self.transactional_id(Phase::InTransaction)?;
        } else if self.settings.idempotent && self.identity.is_none() {
            self.identity = Some(topics.init_producer(None, 0, now));
        }
        Ok(())
    }

    /// Adds a record to the last batch of its partition, or to a new one if it does not fit.
    fn accumulate(
        &mut self,
        batches: &mut Vec<PendingBatch>,
        outgoing: OutgoingRecord,
        position: usize,
        partitions: u32,
    ) -> TopicResult {
        let OutgoingRecord { topic, partition, record } = outgoing;
        let single_size = BATCH_OVERHEAD + record.size(0, 0);
        if partition.unwrap_or(0) >= partitions {
            // Kafka's client waits for the partition's metadata until it times out.
            return Err(TopicError::Timeout);
        } else if single_size > self.settings.max_request_bytes {
            return Err(TopicError::RecordTooLarge);
        }
        self.has_sent = true;
        let limit = self.settings.batch_bytes;
        let by_key = record.key.as_ref().map(|key| partition_of(key, partitions));
        let chosen = partition.or(by_key);
        // Records without a key stick to one partition for `batch.size` bytes, or up to twice that
        // to fill a batch. Kafka then picks a random partition; this model picks the next one.
        let (sticky, sticky_bytes) = self.sticky.entry(topic.clone()).or_default();
        let mut target = TopicPartition { topic, partition: *sticky };
        let last = batches.iter().rfind(|batch| batch.partition == target);
        let is_full = last.is_none_or(|last| last.size >= last.limit);
        if *sticky_bytes >= limit && is_full || *sticky_bytes / 2 >= limit {
            (*sticky, *sticky_bytes) = ((*sticky + 1) % partitions, 0);
        }
        target.partition = chosen.unwrap_or(*sticky);
        let last = batches.iter_mut().rfind(|batch| batch.partition == target);
        let size = |last: &PendingBatch| {
            let (_, first) = &last.records[0];
            record.size(first.timestamp, last.records.len())
        };
        let added_bytes = match last.filter(|last| last.size + size(last) <= last.limit) {
            Some(last) => {
                let size = size(last);
                last.size += size;
                last.records.push((position, record));
                size
            }
            None => {
                let (limit, records) = (limit.max(single_size), vec![(position, record)]);
                batches.push(PendingBatch { partition: target, size: single_size, limit, records });
                single_size
            }
        };
        *sticky_bytes += if chosen.is_none() { added_bytes } else { 0 };
        Ok(())
    }

    /// Sends a batch, and stores each record's result at its index in `results`.
    fn send_batch(
        &mut self,
        topics: &mut Topics,
        PendingBatch { partition, records, .. }: PendingBatch,
        results: &mut [TopicResult<SentRecord>],
        now: i64,
    ) {
        let (positions, records): (Vec<usize>, Vec<TopicRecord>) = records.into_iter().unzip();
        let timestamps: Vec<i64> = records.iter().map(|record| record.timestamp).collect();
        let records = ProducedRecords::Owned(records);
        let appended = self.append(topics, &partition, records, timestamps.len(), now);
        for (index, (position, timestamp)) in positions.into_iter().zip(&timestamps).enumerate() {
            results[position] = match &appended {
                Ok((base_offset, append_time)) => Ok(SentRecord {
                    partition: partition.clone(),
                    offset: base_offset + index as u64,
                    timestamp: append_time.unwrap_or(*timestamp),
                }),
                // The specific error is reported only if exactly one record is invalid.
                Err(BatchError { error, records }) => Err(match &records[..] {
                    [] => *error,
                    [invalid] if *invalid == index => *error,
                    _ if records.contains(&index) => TopicError::InvalidRecord,
                    _ => TopicError::Kafka,
                }),
            };
        }
    }

    /// Sends one batch with `count` records, and applies the answer to the producer's state.
    /// Returns the first offset, and the broker's timestamp if it replaces those of the records.
    fn append(
        &mut self,
        topics: &mut Topics,
        partition: &TopicPartition,
        records: ProducedRecords,
        count: usize,
        now: i64,
    ) -> Result<(u64, Option<i64>), BatchError> {
        let sequence = self.sequences.get(partition).copied().unwrap_or(0);
        let producer = self.identity.map(|identity| (identity, sequence));
        let transaction = self.is_transactional().then(|| self.settings.transactional_id.clone());
        let appended =
            topics.append(partition, &ProducerBatch { producer, transaction, records }, now);
        match &appended {
            Ok(_) => {
                let next = sequences::increment_sequence(sequence, count);
                self.sequences.insert(partition.clone(), next);
            }
            Err(BatchError { error: error @ TopicError::InvalidPidMapping, .. }) => {
                self.phase = Phase::Failed(*error);
            }
            Err(failure) if self.is_transactional() => self.phase = Phase::Abortable(failure.error),
            // Bump the epoch, so that the gap in sequence numbers is harmless.
            Err(_) => {
                self.sequences.clear();
                if let Some(identity) = &mut self.identity {
                    identity.epoch = identity.epoch.saturating_add(1);
                }
            }
        }
        appended
    }
}
