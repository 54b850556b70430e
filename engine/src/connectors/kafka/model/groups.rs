//! Consumer groups: membership, partition assignment, and committed offsets.

use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::{SortedMap, SortedSet, ascending};

use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::record::TopicPartition;

/// Rebalance protocol of a group: the `group.protocol` of its members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// Every membership change revokes all partitions and reassigns them.
    #[default]
    Classic,
    /// Only partitions that move to another member are revoked.
    Consumer,
}

/// Identity under which an offset is committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    pub group: SmolStr,
    /// Name of the member; empty for a client that is not a member.
    pub name: SmolStr,
    /// Group generation last seen by the member. Generations increase with each membership change.
    pub generation: u32,
}

/// Partitions of a member, each with the generation in which it was assigned.
type Assignment = SortedMap<TopicPartition, u32>;

#[derive(Clone, Copy, Debug)]
struct CommittedOffset {
    offset: u64,
    committed_at: i64,
    /// Order of arrival among the group's offset commits.
    sequence: u64,
}

#[derive(Clone, Debug, Default)]
pub struct ConsumerGroup {
    protocol: GroupProtocol,
    generation: u32,
    /// Subscription and assignment by member name. Kafka orders members by client id, not by
    /// arrival.
    members: SortedMap<SmolStr, (SortedSet<SmolStr>, Assignment)>,
    offsets: SortedMap<TopicPartition, CommittedOffset>,
    /// Offsets of open transactions, with the producer's id.
    pending: Vec<(u64, TopicPartition, CommittedOffset)>,
    commits_received: u64,
    /// Time at which a member last left.
    last_left_at: i64,
}

impl ConsumerGroup {
    pub(super) fn join(
        &mut self,
        member: SmolStr,
        protocol: GroupProtocol,
        topics: SortedSet<SmolStr>,
    ) {
        if self.members.is_empty() {
            self.protocol = protocol;
        }
        self.members.insert(member, (topics, SortedMap::new()));
    }

    pub(super) fn leave(&mut self, member: &SmolStr, now: i64) {
        self.members.remove(member);
        self.last_left_at = now;
    }

    /// Starts a new generation and assigns partitions like Kafka's `RangeAssignor`: the subscribers
    /// of a topic get equal ranges, and the first ones get one more. `count` returns the number of
    /// partitions of a topic.
    pub(super) fn assign_partitions(&mut self, count: impl Fn(&SmolStr) -> u32) {
        self.generation += 1;
        let topics =
            ascending(self.members.values().flat_map(|(topics, _)| topics.iter().cloned()));
        let mut entries: Vec<_> = self.members.values_mut().collect();
        let take = |(_, assignment): &mut &mut (_, Assignment)| core::mem::take(assignment);
        let previous: Vec<Assignment> = entries.iter_mut().map(take).collect();
        for topic in topics {
            let subscribers =
                entries.iter().filter(|(topics, _)| topics.contains(&topic)).count() as u32;
            let (per_member, extra) = (count(&topic) / subscribers, count(&topic) % subscribers);
            let (mut next, mut index) = (0, 0);
            let members = entries.iter_mut().zip(&previous);
            for (member, before) in members.filter(|(member, _)| member.0.contains(&topic)) {
                let end = next + per_member + u32::from(index < extra);
                for partition in next..end {
                    let partition = TopicPartition { topic: topic.clone(), partition };
                    let since = before.get(&partition).copied().unwrap_or(self.generation);
                    member.1.insert(partition, since);
                }
                (next, index) = (end, index + 1);
            }
        }
    }

    /// Returns the group's generation and the partitions of a member. Fails if the member is
    /// unknown.
    pub(super) fn assignment(&self, member: &SmolStr) -> TopicResult<(u32, Vec<TopicPartition>)> {
        let (_, partitions) = self.members.get(member).ok_or(TopicError::UnknownMemberId)?;
        Ok((self.generation, partitions.keys().cloned().collect()))
    }

    /// Checks that `committer` may commit an offset for a partition, which may belong to another
    /// member.
    ///
    /// A classic group accepts only the latest generation. The consumer protocol also accepts an
    /// older generation if the member has owned the partition since then. Commits from non-members
    /// are accepted in a transaction, or if the group is empty.
    pub(super) fn validate_commit(
        &self,
        committer: &GroupMember,
        partition: &TopicPartition,
        in_transaction: bool,
    ) -> TopicResult {
        if committer.name.is_empty() && (in_transaction || self.members.is_empty()) {
            return Ok(());
        }
        let (_, partitions) =
            self.members.get(&committer.name).ok_or(TopicError::UnknownMemberId)?;
        let since = partitions.get(partition);
        let is_still_owned = self.protocol == GroupProtocol::Consumer
            && since.is_some_and(|since| *since <= committer.generation);
        let is_valid = committer.generation == self.generation || is_still_owned;
        is_valid.then_some(()).ok_or(TopicError::IllegalGeneration)
    }

    /// Stores an offset. With a `producer`, the offset is pending until its transaction commits.
    pub(super) fn store_offset(
        &mut self,
        producer: Option<u64>,
        partition: TopicPartition,
        offset: u64,
        at: i64,
    ) {
        self.commits_received += 1;
        let new = CommittedOffset { offset, committed_at: at, sequence: self.commits_received };
        match producer {
            Some(producer) => self.pending.push((producer, partition, new)),
            None => {
                self.offsets.insert(partition, new);
            }
        }
    }

    /// Commits or discards the pending offsets of a producer's transaction. Offsets that the group
    /// received later are not overwritten.
    pub(super) fn complete_transaction(&mut self, producer: u64, is_committed: bool) {
        let pending = core::mem::take(&mut self.pending).into_iter();
        let (decided, open): (Vec<_>, Vec<_>) = pending.partition(|(id, ..)| *id == producer);
        self.pending = open;
        for (_, partition, new) in decided.into_iter().filter(|_| is_committed) {
            let current = self.offsets.entry(partition).or_insert(new);
            if new.sequence > current.sequence {
                *current = new;
            }
        }
    }

    /// Returns the committed offset of a partition, if any. Fails while an open transaction has a
    /// pending offset for it.
    pub(super) fn committed_offset(&self, partition: &TopicPartition) -> TopicResult<Option<u64>> {
        if self.pending.iter().any(|(_, pending, _)| pending == partition) {
            return Err(TopicError::UnstableOffsetCommit);
        }
        Ok(self.offsets.get(partition).map(|committed| committed.offset))
    }

    /// The committed offsets.
    pub fn offsets(&self) -> impl Iterator<Item = (&TopicPartition, u64)> {
        self.offsets.iter().map(|(partition, committed)| (partition, committed.offset))
    }

    pub(super) fn forget_topic(&mut self, topic: &str) {
        self.offsets.retain(|partition, _| partition.topic != topic);
    }

    /// Removes offsets once the group has been empty, and the offsets unchanged, for `retention`
    /// milliseconds.
    pub(super) fn expire(&mut self, retention: i64, now: i64) {
        if self.members.is_empty() {
            let cutoff = now.saturating_sub(retention);
            self.offsets
                .retain(|_, committed| committed.committed_at.max(self.last_left_at) > cutoff);
        }
    }
}
