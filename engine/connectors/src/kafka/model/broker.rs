//! State of a broker, and the requests that it serves.
//!
//! This is a model of Kafka without I/O or timers: callers pass in the time, and trigger background
//! work such as retention.

use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::planted::BugSwitches;
use stormglass_sim::sorted::SortedMap;

use crate::kafka::bugs;
use crate::kafka::model::error::{TopicError, TopicResult};
use crate::kafka::model::groups::{ConsumerGroup, OffsetAndMetadata};
use crate::kafka::model::log::{BatchError, ProducerBatch, TopicLog};
use crate::kafka::model::membership::{GroupMember, GroupMembers, OffsetCommitMode};
use crate::kafka::model::record::{Marker, ProducerIdentity, TopicPartition};
use crate::kafka::model::settings::{BrokerSettings, TimestampType, TopicSettings};
use crate::kafka::model::transactions::{Participant, TransactionState, Transactions};

/// All topics of a broker, with its producers, transactions and consumer groups.
///
/// Times are milliseconds since 1970 on the broker's clock. A request for a topic or partition that
/// does not exist fails with [`TopicError::UnknownTopicOrPartition`].
#[derive(Clone, Debug, Default)]
pub struct Topics {
    pub(super) settings: BrokerSettings,
    topics: SortedMap<SmolStr, Topic>,
    /// Number of topics ever created; the source of topic ids.
    topics_created: u64,
    /// State of the transaction coordinator.
    pub transactions: Transactions,
    groups: SortedMap<SmolStr, ConsumerGroup>,
    /// Planted bugs that are enabled in the model.
    pub planted: BugSwitches,
}

/// A topic: its settings and the logs of its partitions.
#[derive(Clone, Debug)]
pub struct Topic {
    /// Unique id, which differs from that of an earlier topic with the same name.
    pub id: u64,
    /// Settings, which may be changed at any time.
    pub settings: TopicSettings,
    partitions: Vec<TopicLog>,
}

impl Topic {
    /// Returns the number of partitions.
    pub const fn partitions(&self) -> u32 {
        self.partitions.len() as u32
    }
}

impl Topics {
    /// Creates a broker without topics.
    pub fn new(settings: BrokerSettings) -> Self {
        Topics { settings, ..Topics::default() }
    }

    /// Creates a topic.
    ///
    /// # Errors
    /// [`TopicError::TopicExists`] if the name is taken.
    pub fn create(
        &mut self,
        name: &SmolStr,
        partitions: u32,
        settings: TopicSettings,
        now: i64,
    ) -> TopicResult {
        if self.topics.contains_key(name) {
            return Err(TopicError::TopicExists);
        }
        self.topics_created += 1;
        let partitions = (0..partitions).map(|_| TopicLog::new(now)).collect();
        self.topics.insert(name.clone(), Topic { id: self.topics_created, settings, partitions });
        Ok(())
    }

    /// Deletes a topic with its records, and the offsets that groups have committed for it.
    ///
    /// # Errors
    /// If the topic does not exist.
    pub fn delete(&mut self, name: &SmolStr) -> TopicResult {
        self.topics.remove(name).ok_or(TopicError::UnknownTopicOrPartition)?;
        self.groups.values_mut().for_each(|group| group.forget_topic(name));
        Ok(())
    }

    /// Increases the number of partitions of a topic to `count`.
    ///
    /// # Errors
    /// If the topic does not exist, or already has at least `count` partitions.
    pub fn add_partitions(&mut self, name: &SmolStr, count: u32, now: i64) -> TopicResult {
        let partitions = &mut self.topic_mut(name)?.partitions;
        if count as usize <= partitions.len() {
            return Err(TopicError::InvalidPartitions);
        }
        partitions.resize_with(count as usize, || TopicLog::new(now));
        Ok(())
    }

    /// Returns the names of all topics.
    pub fn topic_names(&self) -> impl Iterator<Item = &SmolStr> {
        self.topics.keys()
    }

    /// Returns all consumer groups with their names.
    pub fn groups(&self) -> impl Iterator<Item = (&SmolStr, &ConsumerGroup)> {
        self.groups.iter()
    }

    /// Looks up a topic by name.
    ///
    /// # Errors
    /// If the topic does not exist.
    pub fn topic(&self, name: &SmolStr) -> TopicResult<&Topic> {
        self.topics.get(name).ok_or(TopicError::UnknownTopicOrPartition)
    }

    /// Returns a topic so that its settings can be changed.
    ///
    /// # Errors
    /// If the topic does not exist.
    pub fn topic_mut(&mut self, name: &SmolStr) -> TopicResult<&mut Topic> {
        self.topics.get_mut(name).ok_or(TopicError::UnknownTopicOrPartition)
    }

    /// Returns the log of a partition.
    ///
    /// # Errors
    /// If the topic or the partition does not exist.
    pub fn log(&self, partition: &TopicPartition) -> TopicResult<&TopicLog> {
        let log = self.topic(&partition.topic)?.partitions.get(partition.partition as usize);
        log.ok_or(TopicError::UnknownTopicOrPartition)
    }

    /// Like [`Topics::log`], by the id of the topic (KIP-516), so that no names are compared.
    pub(crate) fn log_by_id(&self, id: u64, partition: u32) -> Option<&TopicLog> {
        self.topics.values().find(|topic| topic.id == id)?.partitions.get(partition as usize)
    }

    /// Returns the log of a partition with its topic's settings, for replication.
    ///
    /// # Errors
    /// If the topic or the partition does not exist.
    pub fn log_mut(
        &mut self,
        partition: &TopicPartition,
    ) -> TopicResult<(&mut TopicLog, &TopicSettings)> {
        let Topic { partitions, settings, .. } = self.topic_mut(&partition.topic)?;
        let log = partitions.get_mut(partition.partition as usize);
        Ok((log.ok_or(TopicError::UnknownTopicOrPartition)?, settings))
    }

    /// Deletes all records before an offset (`None`: the log end), and returns the new log start
    /// offset.
    ///
    /// # Errors
    /// If the partition does not exist, the offset is beyond the end, or the cleanup policy does
    /// not include `delete`.
    pub fn delete_records(
        &mut self,
        partition: &TopicPartition,
        before: Option<u64>,
    ) -> TopicResult<u64> {
        match self.log_mut(partition)? {
            (log, settings) if settings.cleanup.delete => log.delete_records(before),
            _ => Err(TopicError::PolicyViolation),
        }
    }

    /// Registers a producer (`InitProducerId`). With a transactional id, fences the previous
    /// producer of that id and aborts its transaction. `timeout` is the producer's
    /// `transaction.timeout.ms`.
    pub fn init_producer(
        &mut self,
        transactional_id: Option<&SmolStr>,
        timeout: i64,
        now: i64,
    ) -> ProducerIdentity {
        let Some(id) = transactional_id else { return self.transactions.new_producer() };
        let producer = self.transactions.init_producer(id, timeout, now);
        self.write_markers(now);
        producer
    }

    /// Appends a batch, and adds the partition to the batch's transaction, if any. Returns the
    /// offset of the first record, and the log append time if it replaced the timestamps.
    ///
    /// # Errors
    /// If a record is not valid, or the producer's epoch or sequence number is not the next one.
    pub fn append(
        &mut self,
        partition: &TopicPartition,
        batch: &ProducerBatch,
        now: i64,
    ) -> Result<(u64, Option<i64>), BatchError> {
        if let (Some(id), Some((producer, _))) = (&batch.transaction, batch.producer) {
            self.log(partition)?;
            self.write_markers(now);
            let participant = Participant::Partition(partition.clone());
            match self.transactions.add(id, producer, participant, now) {
                // On a produce request this error is not fatal: the transaction can be aborted.
                Err(TopicError::ProducerFenced) => Err(TopicError::InvalidProducerEpoch)?,
                result => result?,
            }
        }
        let (log, settings) = self.log_mut(partition)?;
        let time = (settings.timestamps == TimestampType::LogAppendTime).then_some(now);
        Ok((log.append(batch, settings, now)?, time))
    }

    /// Adds a group's offset to a transaction. The offset takes effect when the transaction
    /// commits.
    ///
    /// # Errors
    /// If the producer was fenced, or the membership is outdated.
    pub fn append_offset(
        &mut self,
        transactional_id: &SmolStr,
        producer: ProducerIdentity,
        member: &GroupMember,
        partition: &TopicPartition,
        offset: impl Into<OffsetAndMetadata>,
        now: i64,
    ) -> TopicResult {
        self.write_markers(now);
        let participant = Participant::Group(member.group.clone());
        self.transactions.add(transactional_id, producer, participant, now)?;
        let group = self.groups.entry(member.group.clone()).or_default();
        group.members.validate_commit(member, partition, OffsetCommitMode::InTransaction)?;
        group.store_offset(Some(producer.id), partition.clone(), offset.into(), now);
        Ok(())
    }

    /// Appends the markers of all transactions that have ended. Kafka does so in the background, at
    /// the latest when a producer continues.
    pub fn write_markers(&mut self, now: i64) {
        for decided in core::mem::take(&mut self.transactions.decided) {
            let (producer, marker) = (decided.producer, decided.marker);
            for participant in decided.participants {
                match participant {
                    Participant::Partition(partition) => {
                        // A topic that was deleted needs no marker.
                        if let Ok((log, settings)) = self.log_mut(&partition) {
                            log.append_marker(producer, marker, settings, now);
                        }
                    }
                    Participant::Group(group) => {
                        let group = self.groups.entry(group).or_default();
                        group.complete_transaction(producer.id, marker == Marker::Commit);
                    }
                }
            }
        }
    }

    /// Returns the state and epoch of a transactional id.
    ///
    /// # Errors
    /// If no producer has used the id.
    pub fn transaction(&self, id: &SmolStr) -> TopicResult<(TransactionState, i16)> {
        self.transactions.describe(id).ok_or(TopicError::TransactionalIdNotFound)
    }

    /// Returns a consumer group, if it has ever had a member or an offset.
    pub fn group(&self, name: &SmolStr) -> Option<&ConsumerGroup> {
        self.groups.get(name)
    }

    /// Returns the members of a group, with the current numbers of partitions.
    pub fn members(&mut self, group: &SmolStr) -> &mut GroupMembers {
        let members = &mut self.groups.entry(group.clone()).or_default().members;
        let counts = self.topics.iter().map(|(name, topic)| (name.clone(), topic.partitions()));
        members.partition_counts = counts.collect();
        members.assigns_early = self.planted.has(bugs::ASSIGNED_BEFORE_REVOKED);
        members
    }

    /// Removes the group members that have timed out. Kafka has a timer for each.
    pub fn expire_members(&mut self, now: i64) {
        for group in Vec::from_iter(self.groups.keys().cloned()) {
            self.members(&group).expire(now);
        }
    }

    /// Commits an offset for a group.
    ///
    /// # Errors
    /// If the group rejects the member, for example because its generation is outdated.
    pub fn commit_offset(
        &mut self,
        member: &GroupMember,
        partition: &TopicPartition,
        offset: impl Into<OffsetAndMetadata>,
        now: i64,
    ) -> TopicResult {
        let group = self.groups.entry(member.group.clone()).or_default();
        group.members.validate_commit(member, partition, OffsetCommitMode::Direct)?;
        group.store_offset(None, partition.clone(), offset.into(), now);
        Ok(())
    }

    /// Deletes old segments. Kafka does so every `log.retention.check.interval.ms` (5 minutes).
    pub fn apply_retention(&mut self, now: i64) {
        let early = self.planted.has(bugs::SEGMENT_EXPIRES_EARLY);
        for Topic { partitions, settings, .. } in self.topics.values_mut() {
            partitions.iter_mut().for_each(|log| log.apply_retention(settings, early, now));
        }
    }

    /// Asserts the invariants of all logs after retention, if no setting has ever changed.
    pub(crate) fn assert_cleaned_up(&self, now: i64) {
        for Topic { partitions, settings, .. } in self.topics.values() {
            for log in partitions {
                log.assert_consistent();
                log.assert_rolled(settings);
                log.assert_trimmed(settings, now);
            }
        }
    }

    /// Compacts partitions that have enough dirty records. Kafka checks every
    /// `log.cleaner.backoff.ms` (15 seconds).
    pub fn compact(&mut self, now: i64) {
        let keeps_newest = !self.planted.has(bugs::NEWEST_RECORD_COMPACTED);
        let compacted = self.topics.values_mut().filter(|topic| topic.settings.cleanup.compact);
        for Topic { partitions, settings, .. } in compacted {
            partitions.iter_mut().for_each(|log| log.compact(settings, keeps_newest, now));
        }
    }

    /// Aborts transactions that have timed out. Kafka checks every
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms` (10 seconds).
    pub fn abort_expired_transactions(&mut self, now: i64) {
        self.transactions.expire(now);
        self.write_markers(now);
    }

    /// Removes the state of idle producers, unused transactional ids, and the expired offsets of
    /// empty groups. Kafka does so every 10 minutes, or every hour.
    pub fn forget_expired(&mut self, now: i64) {
        let cutoff = now.saturating_sub(self.settings.producer_expiration);
        for log in self.topics.values_mut().flat_map(|topic| &mut topic.partitions) {
            log.producers.retain(|_, producer| {
                producer.transaction_start.is_some() || producer.timestamp > cutoff
            });
        }
        self.transactions
            .forget_unused(now.saturating_sub(self.settings.transactional_id_expiration));
        const MILLIS_PER_MINUTE: i64 = 60_000;
        let retention = self.settings.offsets_retention.saturating_mul(MILLIS_PER_MINUTE);
        self.groups.values_mut().for_each(|group| group.expire(retention, now));
    }
}
