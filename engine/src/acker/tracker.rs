//! What a source task keeps of its records where acking is used: its books, its acker, and what it
//! may read next.

use alloc::vec::Vec;

use super::Acker;
use super::pending::PendingRecords;
use crate::model::ids::{Partition, Root, TaskId};
use crate::observation::Observation;
use crate::observation::acking::Acking;
use crate::planted::PlantedBug;
use crate::task::links::Env;

/// It.
#[derive(Clone, Debug)]
pub(crate) struct Tracker {
    pub(crate) pending: PendingRecords,
    pub(crate) acker: Acker,
    /// The positions that the broker has said to be durable.
    pub(crate) kept: Vec<(Partition, u64)>,
    /// The fetch that is under way is for records that failed.
    again: bool,
    /// The partition that comes first if there is not room for all.
    first: usize,
}

impl Tracker {
    /// Everything below these positions is done, and durable.
    pub(crate) fn new(positions: &[Root]) -> Self {
        let pending = PendingRecords::new(positions);
        let kept = pending.positions();
        Tracker { pending, acker: Acker::new(), kept, again: false, first: 0 }
    }

    /// Whether the broker has said that these positions, or later ones, are durable.
    pub(crate) fn has_kept(&self, positions: &[(Partition, u64)]) -> bool {
        let is_kept = |next: &(Partition, u64)| {
            self.kept.iter().any(|(partition, kept)| *partition == next.0 && *kept >= next.1)
        };
        positions.iter().all(is_kept)
    }

    /// A record has failed. A planted bug takes one that was committed before for done.
    pub(crate) fn gave_up(&mut self, task: TaskId, root: Root, env: &mut Env) {
        let next = [(root.partition(), root.offset() + 1)];
        if self.has_kept(&next) && env.cx.bug(PlantedBug::CommittedNotRetried) {
            self.pending.finish(root);
            let told = Acking::Acked { task, generation: env.generation, root };
            env.cx.observe(Observation::Acking(told));
        }
    }

    /// Whether the fetch that is under way is for records that failed.
    pub(crate) fn reads_again(&self) -> bool {
        self.again
    }

    /// What to read next, and how much from each place: records that failed before new ones, and
    /// no more than may be under way. None if there is no room. A queue knows what is next.
    pub(crate) fn wanted(&mut self, positions: &[Root], env: &mut Env) -> Option<(Vec<Root>, u32)> {
        let settings = env.cluster.recovery.acking()?;
        let (cap, limit) = (settings.max_pending as usize, env.cluster.flow.fetch as usize);
        let (under_way, waiting) = (self.pending.under_way(), self.pending.waiting().len());
        let mut room = cap.saturating_sub(under_way).min(limit);
        if room < limit && env.cx.bug(PlantedBug::PendingUnlimited) {
            room = limit;
        }
        if env.cluster.medium.is_queue() {
            return (room > 0).then_some((Vec::new(), room as u32));
        }
        self.again = waiting > 0;
        if self.again && under_way + waiting >= cap && env.cx.bug(PlantedBug::CapBlocksRetries) {
            return None;
        }
        if self.again {
            let from: Vec<Root> = self.pending.waiting().take(room).collect();
            return (!from.is_empty()).then_some((from, 1));
        }
        if room >= positions.len() {
            return Some((positions.to_vec(), (room / positions.len()) as u32));
        }
        // Not one for each: take turns.
        self.first = (self.first + 1) % positions.len();
        let turns = positions.iter().cycle().skip(self.first);
        let from: Vec<Root> = turns.take(room).copied().collect();
        (!from.is_empty()).then_some((from, 1))
    }
}
