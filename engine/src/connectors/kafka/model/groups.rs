//! Consumer groups: members, who reads which partition, and committed offsets.

use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::{SortedMap, SortedSet, ascending};

use crate::connectors::kafka::model::error::{TopicError, TopicResult};
use crate::connectors::kafka::model::record::TopicPartition;

/// How the members of a group get their partitions: the `group.protocol` of the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// Each change of members takes all partitions away and assigns them anew.
    #[default]
    Classic,
    /// Only partitions that move are taken away.
    Consumer,
}

/// Who commits an offset for a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// Name of the group.
    pub group: SmolStr,
    /// Name of the member; empty for somebody who is no member.
    pub name: SmolStr,
    /// The generation of the group that the member knows. It rises with each change of members.
    pub generation: u32,
}

/// Partitions of a member, each with the generation since which the member has it.
type Assignment = SortedMap<TopicPartition, u32>;

#[derive(Clone, Copy, Debug)]
struct Committed {
    offset: u64,
    at: i64,
    /// Rises with each offset that the group receives.
    number: u64,
}

/// A consumer group.
#[derive(Clone, Debug, Default)]
pub struct ConsumerGroup {
    protocol: GroupProtocol,
    generation: u32,
    /// Topics and partitions by name of the member: Kafka orders by client id, not by arrival.
    members: SortedMap<SmolStr, (SortedSet<SmolStr>, Assignment)>,
    offsets: SortedMap<TopicPartition, Committed>,
    /// Offsets of open transactions, with the producer's id.
    pending: Vec<(u64, TopicPartition, Committed)>,
    received: u64,
    /// When the last member left.
    emptied: i64,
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
        self.emptied = now;
    }

    /// Shares out the partitions. Each subscriber of a topic gets a range of equal length, and the
    /// first ones get one more (Kafka's `RangeAssignor`). `count` is the number of partitions.
    pub(super) fn share_out(&mut self, count: impl Fn(&SmolStr) -> u32) {
        self.generation += 1;
        let topics =
            ascending(self.members.values().flat_map(|(topics, _)| topics.iter().cloned()));
        let mut all: Vec<_> = self.members.values_mut().collect();
        let take = |(_, assignment): &mut &mut (_, Assignment)| core::mem::take(assignment);
        let before: Vec<Assignment> = all.iter_mut().map(take).collect();
        for topic in topics {
            let subscribers =
                all.iter().filter(|(topics, _)| topics.contains(&topic)).count() as u32;
            let (each, rest) = (count(&topic) / subscribers, count(&topic) % subscribers);
            let (mut next, mut number) = (0, 0);
            let members = all.iter_mut().zip(&before);
            for (member, before) in members.filter(|(member, _)| member.0.contains(&topic)) {
                let end = next + each + u32::from(number < rest);
                for partition in next..end {
                    let partition = TopicPartition { topic: topic.clone(), partition };
                    let since = before.get(&partition).copied().unwrap_or(self.generation);
                    member.1.insert(partition, since);
                }
                (next, number) = (end, number + 1);
            }
        }
    }

    /// The group's generation and the partitions of a member. Fails if there is no such member.
    pub(super) fn assignment(&self, member: &SmolStr) -> TopicResult<(u32, Vec<TopicPartition>)> {
        let (_, partitions) = self.members.get(member).ok_or(TopicError::UnknownMemberId)?;
        Ok((self.generation, partitions.keys().cloned().collect()))
    }

    /// Whether somebody may set the offset of a partition, which may belong to another member.
    ///
    /// A classic group accepts only the latest generation. The newer protocol also accepts an older
    /// one for a partition that the member has had since then. Without a membership, offsets are
    /// accepted in a transaction, and otherwise only if the group has no members.
    pub(super) fn check(
        &self,
        by: &GroupMember,
        partition: &TopicPartition,
        in_transaction: bool,
    ) -> TopicResult {
        if by.name.is_empty() && (in_transaction || self.members.is_empty()) {
            return Ok(());
        }
        let (_, partitions) = self.members.get(&by.name).ok_or(TopicError::UnknownMemberId)?;
        let since = partitions.get(partition);
        let is_kept = self.protocol == GroupProtocol::Consumer
            && since.is_some_and(|since| *since <= by.generation);
        let is_valid = by.generation == self.generation || is_kept;
        is_valid.then_some(()).ok_or(TopicError::IllegalGeneration)
    }

    /// Sets an offset. That of a transaction counts when the producer commits.
    pub(super) fn receive(
        &mut self,
        producer: Option<u64>,
        partition: TopicPartition,
        offset: u64,
        at: i64,
    ) {
        self.received += 1;
        let new = Committed { offset, at, number: self.received };
        match producer {
            Some(producer) => self.pending.push((producer, partition, new)),
            None => {
                self.offsets.insert(partition, new);
            }
        }
    }

    /// Ends a transaction with offsets of the group. Offsets that the group has received since then
    /// are not replaced.
    pub(super) fn decide(&mut self, producer: u64, is_committed: bool) {
        let pending = core::mem::take(&mut self.pending).into_iter();
        let (decided, open): (Vec<_>, Vec<_>) = pending.partition(|(id, ..)| *id == producer);
        self.pending = open;
        for (_, partition, new) in decided.into_iter().filter(|_| is_committed) {
            let known = self.offsets.entry(partition).or_insert(new);
            if new.number > known.number {
                *known = new;
            }
        }
    }

    /// Where the group starts to read a partition, if it has committed an offset. Fails while an
    /// open transaction holds another one.
    pub(super) fn position(&self, partition: &TopicPartition) -> TopicResult<Option<u64>> {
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

    /// Forgets offsets if the group has had no members for the time of `retention`.
    pub(super) fn expire(&mut self, retention: i64, now: i64) {
        if self.members.is_empty() {
            let limit = now.saturating_sub(retention);
            self.offsets.retain(|_, committed| committed.at.max(self.emptied) > limit);
        }
    }
}
