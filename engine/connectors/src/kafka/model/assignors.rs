//! Assignors, which distribute the partitions of topics among the members of a group.

use alloc::vec;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::units::Names;

use crate::kafka::model::record::TopicPartition;

/// An entry of `partition.assignment.strategy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Names)]
#[names(what = "an assignor", plural = "assignors")]
pub enum Assignor {
    /// Divides each topic into equal ranges. The first subscribers get one partition more. As in
    /// `RangeAssignor` of Kafka 4.4.
    Range,
    /// Assigns all partitions round-robin. As in `RoundRobinAssignor` of Kafka 4.4.
    RoundRobin,
    /// Balances the numbers of partitions, and moves as few as possible (KIP-54).
    Sticky,
    /// Like `Sticky`, but members keep their partitions during a rebalance. A partition that moves
    /// is revoked in one generation and assigned in the next (KIP-429).
    CooperativeSticky,
}

/// Topics that a member reads, and the partitions that it had, in ascending order.
pub(super) struct Subscription<'a> {
    pub(super) topics: &'a [SmolStr],
    pub(super) previous: &'a [TopicPartition],
}

impl Assignor {
    /// Returns the partitions of each member in ascending order. `counts` has the number of
    /// partitions of each topic.
    pub(super) fn assign(
        self,
        members: &[Subscription<'_>],
        counts: &SortedMap<SmolStr, u32>,
    ) -> Vec<Vec<TopicPartition>> {
        let subscribers = |topic: &SmolStr| -> Vec<usize> {
            (0..members.len()).filter(|index| members[*index].topics.contains(topic)).collect()
        };
        let subscribed = counts.iter().filter(|(topic, _)| !subscribers(topic).is_empty());
        let mut unassigned: Vec<TopicPartition> = Vec::new();
        for (topic, count) in subscribed {
            let partition = |partition| TopicPartition { topic: topic.clone(), partition };
            unassigned.extend((0..*count).map(partition));
        }
        let mut assigned: Vec<Vec<TopicPartition>> = vec![Vec::new(); members.len()];
        // Each member's even share of the partitions, rounded down.
        let quota = unassigned.len() / members.len().max(1);
        if matches!(self, Assignor::Sticky | Assignor::CooperativeSticky) {
            keep_previous(members, quota, &mut unassigned, &mut assigned);
        }
        // The next member in round-robin order.
        let mut next = 0;
        for partition in unassigned {
            let candidates = subscribers(&partition.topic);
            let next_candidate = candidates.partition_point(|index| *index < next);
            let chosen = match self {
                Assignor::Range => {
                    let count = counts[&partition.topic] as usize;
                    range_owner(&candidates, partition.partition as usize, count)
                }
                Assignor::RoundRobin => candidates[next_candidate % candidates.len()],
                Assignor::Sticky | Assignor::CooperativeSticky => {
                    sticky_owner(candidates, next_candidate, quota, &assigned)
                }
            };
            next = chosen + 1;
            assigned[chosen].push(partition);
        }
        let all_read_one_topic = members
            .iter()
            .all(|member| member.topics.len() == 1 && member.topics == members[0].topics);
        if all_read_one_topic {
            let is_fair = |share: &Vec<TopicPartition>| (quota..=quota + 1).contains(&share.len());
            assert!(assigned.iter().all(is_fair), "the readers of one topic share it evenly");
        }
        for (index, partitions) in assigned.iter_mut().enumerate() {
            partitions.cold_sort();
            if self == Assignor::CooperativeSticky {
                withhold_unrevoked(members, index, partitions);
            }
        }
        assigned
    }
}

/// Moves each member's previous partitions from `unassigned` to `assigned`, up to the quota.
fn keep_previous(
    members: &[Subscription<'_>],
    quota: usize,
    unassigned: &mut Vec<TopicPartition>,
    assigned: &mut [Vec<TopicPartition>],
) {
    // If the partitions do not divide evenly, this many members may keep one above the quota.
    let mut extra = unassigned.len() % members.len().max(1);
    for (member, retained) in members.iter().zip(assigned) {
        let available = member.previous.iter().filter(|partition| unassigned.contains(partition));
        retained.extend(available.cloned());
        retained.truncate(quota + extra.min(1));
        extra -= retained.len().saturating_sub(quota);
        unassigned.retain(|partition| !retained.contains(partition));
    }
}

/// Divides a topic's `count` partitions into one range per candidate, and returns the candidate
/// whose range contains `partition`.
fn range_owner(candidates: &[usize], partition: usize, count: usize) -> usize {
    let (length, longer_ranges) = (count / candidates.len(), count % candidates.len());
    let range_end = |rank: usize| length * (rank + 1) + longer_ranges.min(rank + 1);
    let last = candidates.len() - 1;
    candidates[(0..last).find(|rank| partition < range_end(*rank)).unwrap_or(last)]
}

/// Returns the first candidate below the quota, in round-robin order from `next_candidate`. If
/// there is none, returns the candidate with the fewest partitions.
fn sticky_owner(
    mut candidates: Vec<usize>,
    next_candidate: usize,
    quota: usize,
    assigned: &[Vec<TopicPartition>],
) -> usize {
    let emptiest = candidates.iter().copied().min_by_key(|index| assigned[*index].len());
    candidates.rotate_left(next_candidate);
    let below_quota = candidates.into_iter().find(|index| assigned[*index].len() < quota);
    below_quota.or(emptiest).expect("the topic has a subscriber")
}

/// Removes from the new `partitions` of member `index` those that another member must revoke first.
fn withhold_unrevoked(
    members: &[Subscription<'_>],
    index: usize,
    partitions: &mut Vec<TopicPartition>,
) {
    partitions.retain(|partition| {
        let owner = members.iter().position(|member| member.previous.contains(partition));
        owner.is_none_or(|owner| owner == index)
    });
}
