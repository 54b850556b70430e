//! Storm's blacklist, which keeps new tasks away from supervisors that are often absent. Follows
//! `BlacklistScheduler` and `DefaultBlacklistStrategy` of Storm 2.8, with their defaults.

use alloc::vec::Vec;

use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

/// Silence from which a supervisor is absent: ZooKeeper's session timeout of 20 s, less the start
/// of a JVM, which the simulation leaves out.
pub(crate) const ABSENT_AFTER: Span = Span::secs(15);
/// `blacklist.scheduler.tolerance.count`: the number of scheduling rounds that may not be missed.
const TOLERANCE_COUNT: usize = 3;
/// `blacklist.scheduler.tolerance.time.secs`: the period in which missed rounds are counted.
const TOLERANCE_TIME: Span = Span::secs(300);
/// `blacklist.scheduler.resume.time.secs`: the time for which a supervisor stays on the list.
const RESUME_TIME: Span = Span::secs(1_800);

#[derive(Clone, Debug, Default)]
pub(crate) struct Blacklist {
    /// Times of the recent scheduling rounds that each supervisor has missed.
    absences: SortedMap<MachineId, Vec<Instant>>,
    listed_until: SortedMap<MachineId, Instant>,
}

impl Blacklist {
    /// Counts a round that a supervisor has missed. Returns whether that puts it on the list.
    pub(crate) fn on_absent(&mut self, machine: MachineId, now: Instant) -> bool {
        let absences = self.absences.entry(machine).or_default();
        absences.retain(|time| now.since(*time) < TOLERANCE_TIME);
        absences.push(now);
        absences.len() >= TOLERANCE_COUNT
            && self.listed_until.insert(machine, now + RESUME_TIME).is_none()
    }

    pub(crate) fn expire(&mut self, now: Instant) {
        self.listed_until.retain(|_, until| now < *until);
    }

    pub(crate) fn contains(&self, worker: NodeId) -> bool {
        self.listed_until.contains_key(&worker.machine)
    }

    /// Removes the listed workers that have no tasks, as far as `needed` workers remain.
    pub(crate) fn filter(
        &self,
        workers: &mut Vec<NodeId>,
        needed: usize,
        has_tasks: impl Fn(NodeId) -> bool,
    ) {
        let mut surplus = workers.len().saturating_sub(needed);
        workers.retain(|worker| {
            let is_avoided = surplus > 0 && self.contains(*worker) && !has_tasks(*worker);
            surplus -= usize::from(is_avoided);
            !is_avoided
        });
    }
}
