//! Model of a Kafka consumer: its group membership, its positions, offset reset, and polling.
//!
//! Follows the Java client of Kafka 4.4.0.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::grouping::java::hash_code;
use stormglass_api::value::Value;
use stormglass_cluster::cluster::topics_between_jobs::Isolation;
use stormglass_sim::sorted::ascending;

use crate::kafka::model::assignors::Assignor;
use crate::kafka::model::broker::Topics;
use crate::kafka::model::error::{TopicError, TopicResult};
use crate::kafka::model::membership::{GroupMember, GroupProtocol, JoinRequest, MemberSettings};
use crate::kafka::model::record::{StoredRecord, TopicPartition};

/// Maximum bytes per fetch from one partition: `max.partition.fetch.bytes`.
const FETCH_BYTES: u64 = 1 << 20;
/// Milliseconds until an offset lookup is retried: `request.timeout.ms`.
const LOOKUP_RETRY_MS: i64 = 30_000;
/// Milliseconds until a consumer notices new partitions: `metadata.max.age.ms`.
const METADATA_MAX_AGE_MS: i64 = 300_000;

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
    /// Settings that apply in a group.
    pub member: MemberSettings,
}

impl Default for ConsumerSettings {
    fn default() -> Self {
        ConsumerSettings {
            isolation: Isolation::ReadUncommitted,
            reset: ResetPolicy::default(),
            max_poll_records: 500,
            auto_commit: Some(5_000),
            member: MemberSettings::default(),
        }
    }
}

/// The read position in one assigned partition.
#[derive(Clone, Debug, Default)]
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

/// A call of the application's `ConsumerRebalanceListener`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AssignmentChange {
    /// The consumer has received new partitions.
    Assigned,
    /// The consumer gives partitions up, and can still commit their offsets.
    Revoked,
    /// The consumer is no longer a member, so others may already read its partitions.
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JoinState {
    /// The next poll sends a request to join.
    MustJoin,
    /// The consumer has joined, and waits for its partitions.
    Joined,
    Stable,
    /// Another member has taken over the instance id.
    Fenced,
}

/// A consumer's subscription and its state in the group.
#[derive(Clone, Debug)]
struct GroupClient {
    member: GroupMember,
    client_id: SmolStr,
    topics: Vec<SmolStr>,
    state: JoinState,
    last_poll_at: i64,
    next_metadata_at: i64,
}

/// A client that reads topics, alone or as a member of a group.
#[derive(Clone, Debug)]
pub struct TopicConsumer {
    /// The consumer's configuration.
    pub settings: ConsumerSettings,
    /// Assignment changes in order, for the application to consume.
    pub changes: Vec<(AssignmentChange, Vec<TopicPartition>)>,
    group: Option<GroupClient>,
    /// Positions, in the order in which their partitions are read.
    positions: Vec<Position>,
    next_commit_at: i64,
}

impl Position {
    fn new(partition: TopicPartition, offset: Option<u64>) -> Self {
        Position { partition, offset, next_lookup_at: i64::MIN, ..Position::default() }
    }
}

impl GroupClient {
    /// Makes the consumer rejoin after an error from the group, unless it was fenced.
    fn on_error(&mut self, error: TopicError) {
        let is_fenced = error == TopicError::FencedInstanceId;
        self.state = if is_fenced { JoinState::Fenced } else { JoinState::MustJoin };
        if error == TopicError::UnknownMemberId {
            self.member.id = SmolStr::default();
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
        let positions =
            partitions.into_iter().map(|(partition, offset)| Position::new(partition, offset));
        let (changes, positions) = (Vec::new(), positions.collect());
        TopicConsumer { settings, changes, group: None, positions, next_commit_at: i64::MAX }
    }

    /// Creates a consumer that subscribes to these topics. Its first poll joins the group.
    pub fn subscribe(
        settings: ConsumerSettings,
        group: SmolStr,
        client_id: SmolStr,
        topics: Vec<SmolStr>,
        now: i64,
    ) -> Self {
        let instance = settings.member.instance.clone();
        let group = GroupClient {
            member: GroupMember { group, instance, ..GroupMember::default() },
            client_id,
            topics,
            state: JoinState::MustJoin,
            last_poll_at: now,
            next_metadata_at: now + METADATA_MAX_AGE_MS,
        };
        let next_commit_at =
            settings.auto_commit.map_or(i64::MAX, |interval| now.saturating_add(interval));
        TopicConsumer { group: Some(group), next_commit_at, ..TopicConsumer::assign(settings, []) }
    }

    /// Returns the group membership as last seen by the consumer.
    pub fn member(&self) -> Option<&GroupMember> {
        self.group.as_ref().map(|group| &group.member)
    }

    /// Whether the consumer has not finished a rebalance.
    pub(crate) fn is_joining(&self) -> bool {
        self.group.as_ref().is_some_and(|group| group.state != JoinState::Stable)
    }

    /// Closes the consumer. With automatic commits, first commits all records returned so far.
    /// Unless it `leaves`, the group waits for the end of its session, as for a static member.
    pub fn close(self, topics: &mut Topics, leaves: bool, now: i64) {
        self.auto_commit(topics, now);
        if let Some(member) = self.member().filter(|member| leaves || member.instance.is_some()) {
            topics.members(&member.group).leave(member, now);
        }
    }

    fn auto_commit(&self, topics: &mut Topics, now: i64) {
        if self.settings.auto_commit.is_some() {
            // If the membership is outdated, another member reads the records again.
            let _ = self.commit(topics, now);
        }
    }

    /// Does the work of the client's background thread, every `heartbeat.interval.ms`: extends the
    /// session, or leaves the group if the last poll was more than `max.poll.interval.ms` ago.
    pub fn heartbeat(&mut self, topics: &mut Topics, now: i64) {
        let Some(group) = self.group.as_mut().filter(|group| !group.member.id.is_empty()) else {
            return;
        };
        let members = topics.members(&group.member.group);
        if now - group.last_poll_at > self.settings.member.max_poll_interval {
            members.leave(&group.member, now);
            return group.on_error(TopicError::UnknownMemberId);
        }
        match members.heartbeat(&group.member, now) {
            Err(TopicError::RebalanceInProgress) if group.state == JoinState::Joined => {}
            Err(error) => group.on_error(error),
            Ok(()) if now >= group.next_metadata_at => {
                group.next_metadata_at = now + METADATA_MAX_AGE_MS;
                if group.state == JoinState::Stable && members.is_assignment_outdated() {
                    group.state = JoinState::MustJoin;
                }
            }
            Ok(()) => {}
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

    /// Commits all positions for the group.
    ///
    /// # Errors
    /// As [`TopicConsumer::commit_offset`].
    pub fn commit(&self, topics: &mut Topics, now: i64) -> TopicResult {
        self.positions.iter().try_for_each(|position| match position.offset {
            Some(offset) => self.commit_offset(topics, &position.partition, offset, now),
            None => Ok(()),
        })
    }

    /// Commits one offset for the group, even for a partition of another member.
    ///
    /// # Errors
    /// If the consumer has no group, its membership is outdated or fenced, or the group is
    /// rebalancing.
    pub fn commit_offset(
        &self,
        topics: &mut Topics,
        partition: &TopicPartition,
        offset: u64,
        now: i64,
    ) -> TopicResult {
        match self.member().ok_or(TopicError::IllegalState)? {
            member if member.id.is_empty() => Err(TopicError::CommitFailed),
            member => {
                topics.commit_offset(member, partition, offset, now).map_err(|error| match error {
                    TopicError::FencedInstanceId | TopicError::RebalanceInProgress => error,
                    _ => TopicError::CommitFailed,
                })
            }
        }
    }

    /// Polls without returning records: continues a rebalance, commits automatically if due, and
    /// looks up missing positions.
    ///
    /// # Errors
    /// If a partition has no position and the reset policy is [`ResetPolicy::None`], or if the
    /// group refuses this member.
    pub fn update(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        self.rebalance(topics, now)?;
        if let Some(interval) = self.settings.auto_commit
            && now >= self.next_commit_at
        {
            self.next_commit_at = now.saturating_add(interval);
            self.auto_commit(topics, now);
        }
        let group = self.member().and_then(|member| topics.group(&member.group));
        for position in self.positions.iter_mut().filter(|position| position.offset.is_none()) {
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

    /// Does the next steps of a rebalance. With the classic protocol, a member first gives up all
    /// partitions, unless its assignors are cooperative.
    fn rebalance(&mut self, topics: &mut Topics, now: i64) -> TopicResult {
        self.heartbeat(topics, now);
        let Some(group) = &mut self.group else { return Ok(()) };
        group.last_poll_at = now;
        let mut settings = self.settings.member.clone();
        let is_classic = settings.protocol == GroupProtocol::Classic;
        match group.state {
            JoinState::Fenced => return Err(TopicError::FencedInstanceId),
            JoinState::Stable if is_classic => return Ok(()),
            JoinState::Stable | JoinState::Joined => {}
            JoinState::MustJoin => {
                let is_eager = settings.assignors.iter().any(|a| *a != Assignor::CooperativeSticky);
                if group.member.id.is_empty() {
                    self.give_up(AssignmentChange::Lost, self.assignment());
                } else if is_classic {
                    self.auto_commit(topics, now);
                    if is_eager {
                        self.give_up(AssignmentChange::Revoked, self.assignment());
                    }
                }
                if !is_classic {
                    settings.session_timeout = topics.settings.consumer_session_timeout;
                }
                let owned = self.assignment();
                let Some(group) = &mut self.group else { return Ok(()) };
                let GroupClient { member, client_id, topics: names, .. } = &*group;
                let join =
                    JoinRequest { id: &member.id, client_id, settings, topics: names, owned };
                group.member.id = topics.members(&member.group).join(join, now)?;
                group.state = JoinState::Joined;
            }
        }
        self.sync(topics, is_classic, now);
        Ok(())
    }

    /// Asks the group for the consumer's partitions, and applies the answer.
    fn sync(&mut self, topics: &mut Topics, is_classic: bool, now: i64) {
        let owned = self.assignment();
        let Some(group) = &mut self.group else { return };
        let (generation, assigned) =
            match topics.members(&group.member.group).sync(&group.member, &owned) {
                Ok(Some(answer)) => answer,
                Ok(None) => return,
                Err(error) => return group.on_error(error),
            };
        // The consumer protocol names topics by id, so a recreated topic is another one.
        let is_revoked = |position: &&Position| {
            let id = topics.topic(&position.partition.topic).ok().map(|topic| topic.id);
            !assigned.contains(&position.partition)
                || !is_classic && position.offset.is_some() && position.topic_id != id
        };
        let revoked =
            self.positions.iter().filter(is_revoked).map(|position| position.partition.clone());
        let revoked = ascending(revoked);
        group.member.generation = generation;
        // With the classic protocol, a member that revokes partitions must join again (KIP-429).
        let is_done = revoked.is_empty() || !is_classic;
        group.state = if is_done { JoinState::Stable } else { JoinState::MustJoin };
        if !is_classic && owned.iter().any(|partition| !assigned.contains(partition)) {
            self.auto_commit(topics, now);
        }
        self.give_up(AssignmentChange::Revoked, revoked);
        let retained = self.assignment();
        let added: Vec<_> =
            assigned.into_iter().filter(|partition| !retained.contains(partition)).collect();
        self.positions.extend(added.iter().map(|partition| Position::new(partition.clone(), None)));
        if !added.is_empty() {
            self.changes.push((AssignmentChange::Assigned, added));
        }
    }

    /// Drops the positions of these partitions, and records the change for the application.
    fn give_up(&mut self, change: AssignmentChange, partitions: Vec<TopicPartition>) {
        self.positions.retain(|position| !partitions.contains(&position.partition));
        if !partitions.is_empty() {
            self.changes.push((change, partitions));
        }
    }

    /// Returns the next records, at most `max.poll.records`. All fetched records of one partition
    /// are returned before those of the next.
    ///
    /// # Errors
    /// As [`TopicConsumer::update`].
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
        while let Some(index) =
            self.positions.iter().position(|position| position.fetched.is_some())
            && polled.len() < limit
        {
            let mut position = self.positions.remove(index);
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
        for position in self.positions.iter_mut().filter(|position| position.fetched.is_none()) {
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
    // `TopicPartition.hashCode`, in a table of at least 16 buckets that is at most 3/4 full.
    let hash = partition.partition.wrapping_add(31).wrapping_mul(31).wrapping_add(topic);
    let size = (partitions * 4).div_ceil(3).next_power_of_two().max(16);
    (hash ^ (hash >> 16)) & (size as u32 - 1)
}
