//! A consumer: its positions, offset reset, and polling.
//!
//! Follows the Java client of Kafka 4.4.0.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::ascending;

use crate::api::value::Value;
use crate::connectors::kafka::model::broker::Topics;
use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::groups::{GroupMember, GroupProtocol};
use crate::connectors::kafka::model::log::Isolation;
use crate::connectors::kafka::model::record::{StoredRecord, TopicPartition};
use crate::grouping::java::hash_code;

/// Maximum bytes per fetch from one partition: `max.partition.fetch.bytes`.
const FETCH_BYTES: u64 = 1 << 20;
/// Milliseconds until an offset lookup is retried: `request.timeout.ms`.
const LOOKUP_RETRY_MS: i64 = 30_000;

/// Start position of a consumer whose offset is missing or out of range: `auto.offset.reset`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ResetPolicy {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    #[default]
    Latest,
    /// No reset: the poll fails.
    None,
    /// The first record that is at most this many milliseconds old. If there is none, the position
    /// stays unset and the lookup is retried after 30 seconds.
    ByDuration(i64),
}

/// Settings of a consumer, with Kafka's defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerSettings {
    /// `isolation.level`.
    pub isolation: Isolation,
    /// `auto.offset.reset`.
    pub reset: ResetPolicy,
    /// `max.poll.records`.
    pub max_poll_records: usize,
    /// `auto.commit.interval.ms`; `None` disables automatic commits.
    pub auto_commit: Option<i64>,
    /// `group.protocol`.
    pub protocol: GroupProtocol,
}

impl Default for ConsumerSettings {
    fn default() -> Self {
        ConsumerSettings {
            isolation: Isolation::ReadUncommitted,
            reset: ResetPolicy::default(),
            max_poll_records: 500,
            auto_commit: Some(5_000),
            protocol: GroupProtocol::default(),
        }
    }
}

#[derive(Clone, Debug)]
struct Position {
    partition: TopicPartition,
    /// Id of the topic at the time when the offset was determined.
    topic_id: Option<u64>,
    offset: Option<u64>,
    /// Whether the last offset was out of range, so that the reset policy applies.
    is_out_of_range: bool,
    /// Earliest time of the next offset lookup.
    next_lookup_at: i64,
    /// Records fetched but not yet returned, and the offset to fetch after them.
    fetched: Option<(VecDeque<StoredRecord>, u64)>,
}

/// A client that reads topics, alone or as a member of a group.
#[derive(Clone, Debug)]
pub struct TopicConsumer {
    pub settings: ConsumerSettings,
    /// Group membership as last seen by the consumer.
    pub member: Option<GroupMember>,
    /// Positions, in the order in which their partitions are read.
    positions: Vec<Position>,
    next_commit_at: i64,
}

impl Position {
    const fn new(partition: TopicPartition, offset: Option<u64>) -> Self {
        let (topic_id, is_lost, search_at, fetched) = (None, false, i64::MIN, None);
        Position {
            partition,
            topic_id,
            offset,
            is_out_of_range: is_lost,
            next_lookup_at: search_at,
            fetched,
        }
    }
}

impl TopicConsumer {
    /// Creates a consumer without a group that reads these partitions. The reset policy applies to
    /// partitions without an offset.
    pub fn assign(
        settings: ConsumerSettings,
        partitions: impl IntoIterator<Item = (TopicPartition, Option<u64>)>,
    ) -> Self {
        let all =
            partitions.into_iter().map(|(partition, offset)| Position::new(partition, offset));
        TopicConsumer { settings, member: None, positions: all.collect(), next_commit_at: i64::MAX }
    }

    /// Creates a consumer that joins a group and subscribes to these topics.
    pub fn join(
        settings: ConsumerSettings,
        topics: &mut Topics,
        (group, name): (&SmolStr, &SmolStr),
        subscription: &[SmolStr],
        now: i64,
    ) -> Self {
        let subscription = subscription.iter().cloned().collect();
        topics.join_group(group, name, settings.protocol, subscription);
        let commit_at =
            settings.auto_commit.map_or(i64::MAX, |interval| now.saturating_add(interval));
        let member = GroupMember { group: group.clone(), name: name.clone(), generation: 0 };
        TopicConsumer {
            settings,
            member: Some(member),
            positions: Vec::new(),
            next_commit_at: commit_at,
        }
    }

    /// Leaves the group. With automatic commits, first commits all records returned so far.
    pub fn close(self, topics: &mut Topics, now: i64) {
        if self.settings.auto_commit.is_some() {
            // If the membership is outdated, another member reads the records again.
            let _ = self.commit(topics, now);
        }
        if let Some(member) = self.member {
            topics.leave_group(&member.group, &member.name, now);
        }
    }

    /// Returns the assigned partitions in ascending order.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        ascending(self.positions.iter().map(|position| position.partition.clone()))
    }

    /// Returns the offset of the next record to be returned, if known.
    pub fn position(&self, partition: &TopicPartition) -> Option<u64> {
        self.positions.iter().find(|position| position.partition == *partition)?.offset
    }

    /// Commits all positions for the group. Fails if the membership is outdated.
    pub fn commit(&self, topics: &mut Topics, now: i64) -> TopicResult {
        let mut all = self.positions.iter().filter_map(|one| Some((&one.partition, one.offset?)));
        all.try_for_each(|offset| self.commit_offset(topics, offset, now))
    }

    /// Commits one offset for the group, even for a partition of another member.
    pub fn commit_offset(
        &self,
        topics: &mut Topics,
        offset: (&TopicPartition, u64),
        now: i64,
    ) -> TopicResult {
        let member = self.member.as_ref().ok_or(TopicError::IllegalState)?;
        topics.commit_offset(member, offset, now).map_err(|_| TopicError::CommitFailed)
    }

    /// Applies the group's current assignment, commits automatically if due, and looks up missing
    /// positions.
    ///
    /// # Errors
    /// If a partition has no position and the reset policy is [`ResetPolicy::None`], or if the
    /// group has removed this member.
    pub fn update(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        self.rebalance(topics, now)?;
        if let Some(interval) = self.settings.auto_commit.filter(|_| now >= self.next_commit_at) {
            self.next_commit_at = now.saturating_add(interval);
            self.commit(topics, now)?;
        }
        let group = self.member.as_ref().and_then(|member| topics.group(&member.group));
        for position in self.positions.iter_mut().filter(|one| one.offset.is_none()) {
            let group = group.filter(|_| !position.is_out_of_range);
            let committed =
                group.map_or(Ok(None), |group| group.committed_offset(&position.partition));
            // The position stays unset while an open transaction holds an offset of the partition.
            let (Ok(committed), Ok(log)) = (committed, topics.log(&position.partition)) else {
                continue;
            };
            let isolation = self.settings.isolation;
            position.offset = match self.settings.reset {
                _ if committed.is_some() => committed,
                ResetPolicy::Earliest => Some(log.range(isolation).start),
                ResetPolicy::Latest => Some(log.range(isolation).end),
                ResetPolicy::None if position.is_out_of_range => Err(TopicError::OffsetOutOfRange)?,
                ResetPolicy::None => Err(TopicError::NoOffsetForPartition)?,
                ResetPolicy::ByDuration(_) if now < position.next_lookup_at => None,
                ResetPolicy::ByDuration(duration) => {
                    position.next_lookup_at = now + LOOKUP_RETRY_MS;
                    log.offset_for_time(now.saturating_sub(duration), isolation)
                        .map(|(offset, _)| offset)
                }
            };
            position.topic_id = topics.topic(&position.partition.topic).ok().map(|topic| topic.id);
        }
        Ok(())
    }

    /// Applies the group's current assignment. With the classic protocol, a new generation discards
    /// all positions. With the consumer protocol, partitions that stay assigned keep theirs, unless
    /// the topic was recreated.
    fn rebalance(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        let Some(member) = &mut self.member else { return Ok(()) };
        let group = topics.group(&member.group).ok_or(TopicError::UnknownMemberId)?;
        let (generation, partitions) = group.assignment(&member.name)?;
        let is_new_generation =
            core::mem::replace(&mut member.generation, generation) != generation;
        if is_new_generation && self.settings.auto_commit.is_some() {
            self.commit(topics, now)?;
        }
        let is_retained = |position: &Position| match self.settings.protocol {
            GroupProtocol::Classic => !is_new_generation,
            GroupProtocol::Consumer => {
                let id = topics.topic(&position.partition.topic).ok().map(|topic| topic.id);
                partitions.contains(&position.partition)
                    && (position.offset.is_none() || position.topic_id == id)
            }
        };
        self.positions.retain(is_retained);
        for partition in partitions {
            if !self.positions.iter().any(|position| position.partition == partition) {
                self.positions.push(Position::new(partition, None));
            }
        }
        Ok(())
    }

    /// Returns the next records, at most `max.poll.records`. All fetched records of one partition
    /// are returned before those of the next. Fails like [`TopicConsumer::update`].
    pub fn poll(
        &mut self,
        topics: &mut Topics,
        now: i64,
    ) -> TopicResult<Vec<(TopicPartition, StoredRecord)>> {
        self.update(topics, now)?;
        if self.positions.iter().all(|position| position.fetched.is_none()) {
            self.fetch(topics);
        }
        let (mut polled, limit) = (Vec::new(), self.settings.max_poll_records);
        while let Some(at) = self.positions.iter().position(|one| one.fetched.is_some())
            && polled.len() < limit
        {
            let mut position = self.positions.remove(at);
            let (mut records, next) = position.fetched.take().unwrap_or_default();
            let count = records.len().min(limit - polled.len());
            for stored in records.drain(..count) {
                position.offset = Some(stored.offset + 1);
                polled.push((position.partition.clone(), stored));
            }
            if polled.len() < limit {
                // With room for another record, skip trailing markers and removed records. A
                // drained partition moves to the end of the fetch order.
                position.offset = Some(next);
                self.positions.push(position);
            } else {
                position.fetched = Some((records, next));
                self.positions.insert(0, position);
            }
        }
        self.fetch(topics);
        let partitions = self.positions.len();
        polled.sort_by_cached_key(|(partition, _)| hash_bucket(partition, partitions));
        Ok(polled)
    }

    /// Fetches from the partitions that have no buffered records.
    fn fetch(&mut self, topics: &Topics) {
        for position in self.positions.iter_mut().filter(|one| one.fetched.is_none()) {
            let (Some(from), Ok(log)) = (position.offset, topics.log(&position.partition)) else {
                continue;
            };
            match log.fetch(from, self.settings.isolation, FETCH_BYTES) {
                Ok((records, next)) if next > from => {
                    position.fetched = Some((records.into(), next));
                }
                Ok(_) => {}
                Err(_) => (position.offset, position.is_out_of_range) = (None, true),
            }
        }
    }
}

/// Returns the sort key of a partition in the result of a poll: its bucket in the Java `HashMap`
/// that Kafka's client uses.
fn hash_bucket(partition: &TopicPartition, partitions: usize) -> u32 {
    let topic = hash_code(&Value::Str(partition.topic.clone())) as u32;
    let hash = partition.partition.wrapping_add(31).wrapping_mul(31).wrapping_add(topic);
    let size = (partitions * 4).div_ceil(3).next_power_of_two().max(16);
    (hash ^ (hash >> 16)) & (size as u32 - 1)
}
