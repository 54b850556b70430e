//! A consumer: where it starts, and what a poll returns.
//!
//! After Kafka 4.4.0's Java client.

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

/// Maximum of bytes that are fetched at once from a partition: `max.partition.fetch.bytes`.
const FETCH_BYTES: u64 = 1 << 20;
/// Milliseconds until a search for a position is repeated: `request.timeout.ms`.
const SEARCH_AGAIN: i64 = 30_000;

/// Where a consumer starts if it has no position, or one that does not exist: `auto.offset.reset`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ResetPolicy {
    /// At the beginning.
    Earliest,
    /// At the end.
    #[default]
    Latest,
    /// Nowhere: the poll fails.
    None,
    /// At the first record that is not older than this, in milliseconds. Without one there is no
    /// position, and the search is repeated after 30 seconds.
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
    /// `auto.commit.interval.ms`; none if the consumer does not commit by itself.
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
    /// Number of the topic when the position was found.
    topic_id: Option<u64>,
    offset: Option<u64>,
    /// There was an offset that does not exist, and the reset policy decides.
    is_lost: bool,
    /// No search for an offset before this time.
    search_at: i64,
    /// What was fetched and not returned yet, and where to continue afterwards.
    fetched: Option<(VecDeque<StoredRecord>, u64)>,
}

/// A client that reads topics, alone or as a member of a group.
#[derive(Clone, Debug)]
pub struct TopicConsumer {
    /// The settings.
    pub settings: ConsumerSettings,
    /// The membership, as far as the consumer knows it.
    pub member: Option<GroupMember>,
    /// In the order in which they are read.
    positions: Vec<Position>,
    commit_at: i64,
}

impl Position {
    const fn new(partition: TopicPartition, offset: Option<u64>) -> Self {
        let (topic_id, is_lost, search_at, fetched) = (None, false, i64::MIN, None);
        Position { partition, topic_id, offset, is_lost, search_at, fetched }
    }
}

impl TopicConsumer {
    /// A consumer that reads these partitions, without a group. Where there is no offset, the reset
    /// policy decides.
    pub fn assign(
        settings: ConsumerSettings,
        partitions: impl IntoIterator<Item = (TopicPartition, Option<u64>)>,
    ) -> Self {
        let all =
            partitions.into_iter().map(|(partition, offset)| Position::new(partition, offset));
        TopicConsumer { settings, member: None, positions: all.collect(), commit_at: i64::MAX }
    }

    /// A consumer that joins a group and reads what it gets there of these topics.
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
        TopicConsumer { settings, member: Some(member), positions: Vec::new(), commit_at }
    }

    /// Leaves the group. With automatic commits all that was returned counts as processed.
    pub fn close(self, topics: &mut Topics, now: i64) {
        if self.settings.auto_commit.is_some() {
            // Without a valid membership the records are read again by somebody else.
            let _ = self.commit(topics, now);
        }
        if let Some(member) = self.member {
            topics.leave_group(&member.group, &member.name, now);
        }
    }

    /// The partitions that it reads.
    pub fn assignment(&self) -> Vec<TopicPartition> {
        ascending(self.positions.iter().map(|position| position.partition.clone()))
    }

    /// Offset of the next record that it will return, if that is known.
    pub fn position(&self, partition: &TopicPartition) -> Option<u64> {
        self.positions.iter().find(|position| position.partition == *partition)?.offset
    }

    /// Commits all positions for the group. Fails if the membership is outdated.
    pub fn commit(&self, topics: &mut Topics, now: i64) -> TopicResult {
        let mut all = self.positions.iter().filter_map(|one| Some((&one.partition, one.offset?)));
        all.try_for_each(|offset| self.commit_offset(topics, offset, now))
    }

    /// Commits one offset for the group, also for a partition of another member.
    pub fn commit_offset(
        &self,
        topics: &mut Topics,
        offset: (&TopicPartition, u64),
        now: i64,
    ) -> TopicResult {
        let member = self.member.as_ref().ok_or(TopicError::IllegalState)?;
        topics.commit_offset(member, offset, now).map_err(|_| TopicError::CommitFailed)
    }

    /// Takes over the partitions from the group, and looks for missing positions.
    ///
    /// # Errors
    /// If a partition has no position and the reset policy is [`ResetPolicy::None`], or if the
    /// group has removed this member.
    pub fn update(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        self.rebalance(topics, now)?;
        if let Some(interval) = self.settings.auto_commit.filter(|_| now >= self.commit_at) {
            self.commit_at = now.saturating_add(interval);
            self.commit(topics, now)?;
        }
        let group = self.member.as_ref().and_then(|member| topics.group(&member.group));
        for position in self.positions.iter_mut().filter(|one| one.offset.is_none()) {
            let group = group.filter(|_| !position.is_lost);
            let committed = group.map_or(Ok(None), |group| group.position(&position.partition));
            // While a transaction holds an offset of the partition, there is no position.
            let (Ok(committed), Ok(log)) = (committed, topics.log(&position.partition)) else {
                continue;
            };
            let isolation = self.settings.isolation;
            position.offset = match self.settings.reset {
                _ if committed.is_some() => committed,
                ResetPolicy::Earliest => Some(log.range(isolation).start),
                ResetPolicy::Latest => Some(log.range(isolation).end),
                ResetPolicy::None if position.is_lost => Err(TopicError::OffsetOutOfRange)?,
                ResetPolicy::None => Err(TopicError::NoOffsetForPartition)?,
                ResetPolicy::ByDuration(_) if now < position.search_at => None,
                ResetPolicy::ByDuration(duration) => {
                    position.search_at = now + SEARCH_AGAIN;
                    log.find_time(now.saturating_sub(duration), isolation).map(|(offset, _)| offset)
                }
            };
            position.topic_id = topics.topic(&position.partition.topic).ok().map(|topic| topic.id);
        }
        Ok(())
    }

    /// Under the classic protocol a new generation takes all positions away. Under the newer one
    /// those of partitions that stay are kept, unless the topic was created again.
    fn rebalance(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        let Some(member) = &mut self.member else { return Ok(()) };
        let group = topics.group(&member.group).ok_or(TopicError::UnknownMemberId)?;
        let (generation, partitions) = group.assignment(&member.name)?;
        let is_new = core::mem::replace(&mut member.generation, generation) != generation;
        if is_new && self.settings.auto_commit.is_some() {
            self.commit(topics, now)?;
        }
        let is_kept = |one: &Position| match self.settings.protocol {
            GroupProtocol::Classic => !is_new,
            GroupProtocol::Consumer => {
                let id = topics.topic(&one.partition.topic).ok().map(|topic| topic.id);
                partitions.contains(&one.partition) && (one.offset.is_none() || one.topic_id == id)
            }
        };
        self.positions.retain(is_kept);
        for partition in partitions {
            if !self.positions.iter().any(|position| position.partition == partition) {
                self.positions.push(Position::new(partition, None));
            }
        }
        Ok(())
    }

    /// Returns the next records, at most `max.poll.records`. Each partition is read to the end of
    /// what was fetched before the next one. Fails like [`TopicConsumer::update`].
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
                // With room for one more, markers and removed records are passed over. What was
                // read to the end is the last in the next fetch.
                position.offset = Some(next);
                self.positions.push(position);
            } else {
                position.fetched = Some((records, next));
                self.positions.insert(0, position);
            }
        }
        self.fetch(topics);
        let partitions = self.positions.len();
        polled.sort_by_cached_key(|(partition, _)| place(partition, partitions));
        Ok(polled)
    }

    /// Fetches from the partitions of which everything was returned.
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
                Err(_) => (position.offset, position.is_lost) = (None, true),
            }
        }
    }
}

/// The place of a partition in the result of a poll: Kafka's client has them in a Java hash table.
fn place(partition: &TopicPartition, partitions: usize) -> u32 {
    let topic = hash_code(&Value::Str(partition.topic.clone())) as u32;
    let hash = partition.partition.wrapping_add(31).wrapping_mul(31).wrapping_add(topic);
    let size = (partitions * 4).div_ceil(3).next_power_of_two().max(16);
    (hash ^ (hash >> 16)) & (size as u32 - 1)
}
