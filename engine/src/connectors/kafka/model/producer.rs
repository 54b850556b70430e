//! A producer: batches, sequence numbers, and what it may do after an error.
//!
//! After Kafka 4.4.0's Java client. A refused record makes the commit fail, but the producer can
//! abort and continue. To commit an outdated transaction, or add offsets to it, is fatal.

use alloc::vec;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::SortedMap;

use crate::connectors::kafka::model::broker::{Topic, Topics};
use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::groups::GroupMember;
use crate::connectors::kafka::model::log::{BatchRefusal, ProducerBatch};
use crate::connectors::kafka::model::partitioner::partition_of;
use crate::connectors::kafka::model::record::{
    BATCH_OVERHEAD, Marker, ProducerIdentity, TopicPartition, TopicRecord,
};
use crate::connectors::kafka::model::sequences;
use crate::connectors::kafka::model::settings::ProducerSettings;

/// Maximum size of a record with its batch in bytes: the default of `max.request.size`.
const MAX_REQUEST: u64 = 1 << 20;

/// A record with its destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingRecord {
    /// Name of the topic.
    pub topic: SmolStr,
    /// None: the partitioner chooses.
    pub partition: Option<u32>,
    /// What to send.
    pub record: TopicRecord,
}

/// Where a record was stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentRecord {
    /// Its partition.
    pub partition: TopicPartition,
    /// Its offset.
    pub offset: u64,
    /// Its timestamp, which the broker may have replaced.
    pub timestamp: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Started,
    /// Between two transactions.
    Ready,
    InTransaction,
    /// Only an abort helps.
    Abortable(TopicError),
    /// Only a new producer helps.
    Failed(TopicError),
}

/// A client that writes to topics.
#[derive(Clone, Debug)]
pub struct TopicProducer {
    settings: ProducerSettings,
    phase: Phase,
    identity: Option<ProducerIdentity>,
    /// Something was sent in this transaction.
    sent: bool,
    /// The next sequence number by partition.
    sequences: SortedMap<TopicPartition, i32>,
    /// By topic: where records without a key go, and bytes that went there.
    sticky: SortedMap<SmolStr, (u32, u64)>,
}

/// A batch that is being filled. Records have their positions in the call.
struct Draft {
    partition: TopicPartition,
    size: u64,
    limit: u64,
    records: Vec<(usize, TopicRecord)>,
}

impl TopicProducer {
    /// A producer that has not talked to a broker yet.
    pub fn new(settings: ProducerSettings) -> Self {
        let (sequences, sticky) = (SortedMap::new(), SortedMap::new());
        let phase = Phase::Started;
        TopicProducer { settings, phase, identity: None, sent: false, sequences, sticky }
    }

    fn is_transactional(&self) -> bool {
        !self.settings.transactional_id.is_empty()
    }

    const fn check(&self) -> TopicResult {
        match self.phase {
            Phase::Abortable(error) | Phase::Failed(error) => Err(error),
            _ => Ok(()),
        }
    }

    /// The transactional id, if the producer has one and is in this phase.
    fn transactional_id(&self, phase: Phase) -> TopicResult<SmolStr> {
        self.check()?;
        let id = &self.settings.transactional_id;
        let is_valid = self.phase == phase && !id.is_empty();
        is_valid.then(|| id.clone()).ok_or(TopicError::IllegalState)
    }

    /// After this error the producer cannot continue.
    fn fail<T>(&mut self, error: TopicError) -> TopicResult<T> {
        self.phase = Phase::Failed(error);
        Err(error)
    }

    /// Registers the transactional id, which fences an older producer with the same id. Fails if
    /// there is none, or if it was done before.
    pub fn init(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        let id = self.transactional_id(Phase::Started)?;
        let timeout = self.settings.transaction_timeout;
        self.identity = Some(topics.start_producer(Some(&id), timeout, now));
        self.phase = Phase::Ready;
        Ok(())
    }

    /// Begins a transaction. The broker learns of it with the first record or offset.
    pub fn begin(&mut self) -> TopicResult {
        self.transactional_id(Phase::Ready)?;
        self.phase = Phase::InTransaction;
        Ok(())
    }

    /// Commits the transaction. Fails if something in it has failed, if it timed out, or if the
    /// producer was fenced.
    pub fn commit(&mut self, topics: &mut Topics) -> TopicResult {
        self.end(topics, Marker::Commit)
    }

    /// Aborts the transaction, also after an error in it. Fails if the producer was fenced.
    pub fn abort(&mut self, topics: &mut Topics) -> TopicResult {
        if let Phase::Abortable(_) = self.phase {
            self.phase = Phase::InTransaction;
        }
        self.end(topics, Marker::Abort)
    }

    fn end(&mut self, topics: &mut Topics, how: Marker) -> TopicResult {
        let id = self.transactional_id(Phase::InTransaction)?;
        if let Some(identity) = self.identity.filter(|_| self.sent) {
            match topics.end_transaction(&id, identity, how) {
                Ok(next) => self.identity = Some(next),
                Err(error) => return self.fail(error),
            }
            self.sequences.clear();
        }
        (self.phase, self.sent) = (Phase::Ready, false);
        Ok(())
    }

    /// Ends the producer. An open transaction is aborted.
    pub fn close(mut self, topics: &mut Topics) {
        // An error means that there is no transaction to abort.
        let _ = self.abort(topics);
    }

    /// Adds the offset up to which a group has read to the transaction. Fails if the membership is
    /// outdated, the transaction timed out, or the producer was fenced.
    pub fn send_offset(
        &mut self,
        topics: &mut Topics,
        member: &GroupMember,
        offset: (&TopicPartition, u64),
        now: i64,
    ) -> TopicResult {
        let id = self.transactional_id(Phase::InTransaction)?;
        let identity = self.identity.ok_or(TopicError::IllegalState)?;
        self.sent = true;
        match topics.append_offset((&id, identity), member, offset, now) {
            Err(TopicError::UnknownMemberId | TopicError::IllegalGeneration) => {
                self.phase = Phase::Abortable(TopicError::CommitFailed);
                self.check()
            }
            Err(error) => self.fail(error),
            Ok(()) => Ok(()),
        }
    }

    /// Sends records, in as few batches as possible, and returns the result for each. Fails as a
    /// whole if no transaction is open, or after an error in it.
    pub fn send(
        &mut self,
        topics: &mut Topics,
        records: Vec<OutgoingRecord>,
        now: i64,
    ) -> TopicResult<Vec<Result<SentRecord, TopicError>>> {
        match self.check() {
            // These two are results of the records.
            Err(error @ (TopicError::ProducerFenced | TopicError::InvalidProducerEpoch)) => {
                return Ok(vec![Err(error); records.len()]);
            }
            checked => checked?,
        }
        if self.is_transactional() {
            self.transactional_id(Phase::InTransaction)?;
        } else if self.settings.idempotent && self.identity.is_none() {
            self.identity = Some(topics.start_producer(None, 0, now));
        }
        let mut results = vec![Err(TopicError::Timeout); records.len()];
        let mut drafts = Vec::new();
        for (position, outgoing) in records.into_iter().enumerate() {
            let partitions = topics.topic(&outgoing.topic).map_or(0, Topic::partitions);
            if let Err(error) = self.add(&mut drafts, outgoing, position, partitions) {
                results[position] = Err(error);
                if self.is_transactional() {
                    self.phase = Phase::Abortable(error);
                }
            }
        }
        for draft in drafts {
            self.send_batch(topics, draft, &mut results, now);
        }
        Ok(results)
    }

    /// Adds a record to the last batch of its partition, or to a new one if it does not fit.
    fn add(
        &mut self,
        drafts: &mut Vec<Draft>,
        outgoing: OutgoingRecord,
        position: usize,
        partitions: u32,
    ) -> TopicResult {
        let OutgoingRecord { topic, partition, record } = outgoing;
        let alone = BATCH_OVERHEAD + record.size(0, 0);
        if partition.unwrap_or(0) >= partitions {
            // Kafka's client waits for the partition, in vain.
            return Err(TopicError::Timeout);
        } else if alone > MAX_REQUEST {
            return Err(TopicError::RecordTooLarge);
        }
        self.sent = true;
        let limit = self.settings.batch_bytes;
        let by_key = record.key.as_ref().map(|key| partition_of(key, partitions));
        let chosen = partition.or(by_key);
        // Records without a key stay with one partition until `batch.size` bytes went there. Kafka
        // then draws the next partition; here it is the next one in order.
        let (sticky, bytes) = self.sticky.entry(topic.clone()).or_default();
        let mut to = TopicPartition { topic, partition: *sticky };
        let last = drafts.iter().rfind(|draft| draft.partition == to);
        let is_full = last.is_none_or(|last| last.size >= last.limit);
        if *bytes >= limit && is_full || *bytes / 2 >= limit {
            (*sticky, *bytes) = ((*sticky + 1) % partitions, 0);
        }
        to.partition = chosen.unwrap_or(*sticky);
        let last = drafts.iter_mut().rfind(|draft| draft.partition == to);
        let size = |last: &Draft| record.size(last.records[0].1.timestamp, last.records.len());
        let grown = match last.filter(|last| last.size + size(last) <= last.limit) {
            Some(last) => {
                let size = size(last);
                last.size += size;
                last.records.push((position, record));
                size
            }
            None => {
                let (limit, records) = (limit.max(alone), vec![(position, record)]);
                drafts.push(Draft { partition: to, size: alone, limit, records });
                alone
            }
        };
        *bytes += if chosen.is_none() { grown } else { 0 };
        Ok(())
    }

    fn send_batch(
        &mut self,
        topics: &mut Topics,
        Draft { partition, records, .. }: Draft,
        results: &mut [TopicResult<SentRecord>],
        now: i64,
    ) {
        let (positions, records): (Vec<usize>, Vec<TopicRecord>) = records.into_iter().unzip();
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let producer = self.identity.map(|identity| (identity, sequence));
        let transaction = self.is_transactional().then(|| self.settings.transactional_id.clone());
        let batch = ProducerBatch { producer, transaction, records };
        let appended = topics.append(&partition, &batch, now);
        for (number, (at, record)) in positions.into_iter().zip(&batch.records).enumerate() {
            results[at] = match &appended {
                Ok((first, time)) => Ok(SentRecord {
                    partition: partition.clone(),
                    offset: first + number as u64,
                    timestamp: time.unwrap_or(record.timestamp),
                }),
                // Only a single wrong record gets the reason.
                Err(BatchRefusal { error, records }) => Err(match &records[..] {
                    [] => *error,
                    [wrong] if *wrong == number => *error,
                    _ if records.contains(&number) => TopicError::InvalidRecord,
                    _ => TopicError::Kafka,
                }),
            };
        }
        match appended {
            Ok(_) => {
                let next = sequences::next(sequence, batch.records.len());
                self.sequences.insert(partition, next);
            }
            Err(refusal) if batch.transaction.is_some() => {
                self.phase = Phase::Abortable(refusal.error);
            }
            // A new epoch, so that the missing sequence numbers do no harm.
            Err(_) => {
                self.sequences.clear();
                if let Some(identity) = &mut self.identity {
                    identity.epoch = identity.epoch.saturating_add(1);
                }
            }
        }
    }
}
