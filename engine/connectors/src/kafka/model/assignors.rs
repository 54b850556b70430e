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
    /// Divides each topic into equal ranges. The first subscribers get one partition more.
    Range,
    /// Deals out all partitions in turn.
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
            (0..members.len()).filter(|at| members[*at].topics.contains(topic)).collect()
        };
        let subscribed = counts.iter().filter(|(topic, _)| !subscribers(topic).is_empty());
        let mut free: Vec<TopicPartition> = Vec::new();
        for (topic, count) in subscribed {
            let partition = |partition| TopicPartition { topic: topic.clone(), partition };
            free.extend((0..*count).map(partition));
        }
        let mut assigned: Vec<Vec<TopicPartition>> = vec![Vec::new(); members.len()];
        let quota = free.len() / members.len().max(1);
        if matches!(self, Assignor::Sticky | Assignor::CooperativeSticky) {
            let mut extra = free.len() % members.len().max(1);
            for (member, kept) in members.iter().zip(&mut assigned) {
                kept.extend(
                    member.previous.iter().filter(|partition| free.contains(partition)).cloned(),
                );
                kept.truncate(quota + extra.min(1));
                extra -= kept.len().saturating_sub(quota);
                free.retain(|partition| !kept.contains(partition));
            }
        }
        // The member whose turn it is.
        let mut next = 0;
        for partition in free {
            let mut candidates = subscribers(&partition.topic);
            let in_turn = candidates.partition_point(|at| *at < next);
            let chosen = match self {
                Assignor::Range => {
                    let (count, readers) = (counts[&partition.topic] as usize, candidates.len());
                    let range_start =
                        |rank: usize| count / readers * rank + rank.min(count % readers);
                    let started = (1..readers)
                        .take_while(|n| range_start(*n) <= partition.partition as usize);
                    candidates[started.count()]
                }
                Assignor::RoundRobin => candidates[in_turn % candidates.len()],
                Assignor::Sticky | Assignor::CooperativeSticky => {
                    // Members below the quota get partitions in turn, then the others get one each.
                    let emptiest = candidates.iter().copied().min_by_key(|at| assigned[*at].len());
                    candidates.rotate_left(in_turn);
                    let below = candidates.into_iter().find(|at| assigned[*at].len() < quota);
                    below.or(emptiest).expect("the topic has a subscriber")
                }
            };
            next = chosen + 1;
            assigned[chosen].push(partition);
        }
        if members
            .iter()
            .all(|member| member.topics.len() == 1 && member.topics == members[0].topics)
        {
            let is_fair = |own: &Vec<TopicPartition>| (quota..=quota + 1).contains(&own.len());
            assert!(assigned.iter().all(is_fair), "the readers of one topic share it evenly");
        }
        for (at, partitions) in assigned.iter_mut().enumerate() {
            partitions.cold_sort();
            if self == Assignor::CooperativeSticky {
                let owner = |partition: &_| {
                    members.iter().position(|member| member.previous.contains(partition))
                };
                partitions.retain(|partition| owner(partition).is_none_or(|owner| owner == at));
            }
        }
        assigned
    }
}
