//! Tracks whether each record of a source task is in flight, waiting for a replay, or done.
//!
//! Follows Storm 2.8's `SpoutExecutor` (a record times out between one and two message timeouts
//! after it was read) and `KafkaSpout` (the position advances only to the lowest unfinished record,
//! and failed records are replayed before new ones).
//!
//! A `Root` identifies an input record by its partition and offset.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

use stormglass_api::ids::{Partition, Root};
use stormglass_sim::sorted::SortedMap;

use super::RotatingMap;

/// Tracks the records of a source task until they are acked.
#[derive(Clone, Debug)]
pub struct PendingRecords {
    /// Attempt number of each record in flight.
    in_flight: RotatingMap<Root, u16>,
    /// Records that failed and have not been read again.
    failed: BTreeSet<Root>,
    /// Last attempt number of each unfinished record that has failed at least once.
    attempts: BTreeMap<Root, u16>,
    /// For each partition: the lowest unfinished offset, and a done flag for each offset from there
    /// on.
    done: SortedMap<Partition, (u64, VecDeque<bool>)>,
}

impl PendingRecords {
    /// Creates a tracker in which all records below `positions` are done.
    pub fn new(positions: &[Root]) -> Self {
        let start_at = |root: &Root| (root.partition(), (root.offset(), VecDeque::new()));
        PendingRecords {
            in_flight: RotatingMap::new(2),
            failed: BTreeSet::new(),
            attempts: BTreeMap::new(),
            done: positions.iter().map(start_at).collect(),
        }
    }

    /// Records that a record was emitted or replayed. Returns its attempt number.
    pub fn on_emitted(&mut self, root: Root) -> u16 {
        // Attempt numbers wrap around to 1.
        let attempt = self.attempts.get(&root).map_or(1, |last| last % u16::MAX + 1);
        self.failed.remove(&root);
        self.in_flight.put(root, attempt);
        attempt
    }

    pub(crate) fn is_in_flight(&mut self, root: Root, attempt: u16) -> bool {
        self.in_flight.get_mut(&root).copied() == Some(attempt)
    }

    /// Marks a record as done. Returns false, and does nothing, if this attempt is not in flight.
    pub fn on_acked(&mut self, root: Root, attempt: u16) -> bool {
        if !self.is_in_flight(root, attempt) {
            return false;
        }
        self.in_flight.remove(&root);
        self.finish(root);
        true
    }

    /// Marks a record as done, so that it is not replayed.
    pub(crate) fn finish(&mut self, root: Root) {
        self.failed.remove(&root);
        self.attempts.remove(&root);
        if let Some((lowest, done_flags)) = self.done.get_mut(&root.partition())
            && root.offset() >= *lowest
        {
            let index = (root.offset() - *lowest) as usize;
            done_flags.resize(done_flags.len().max(index + 1), false);
            done_flags[index] = true;
            while done_flags.pop_front_if(|done| *done).is_some() {
                *lowest += 1;
            }
        }
    }

    /// Schedules a record for replay. Returns false, and does nothing, if this attempt is not in
    /// flight.
    pub fn on_failed(&mut self, root: Root, attempt: u16) -> bool {
        if !self.is_in_flight(root, attempt) {
            return false;
        }
        assert!(!self.failed.contains(&root), "a record in flight awaits no replay");
        self.in_flight.remove(&root);
        self.attempts.insert(root, attempt);
        self.failed.insert(root)
    }

    /// Advances time by one message timeout. Returns the records that timed out, which count as
    /// failed.
    pub fn rotate(&mut self) -> Vec<Root> {
        let expired = self.in_flight.rotate();
        assert!(
            expired.keys().all(|root| !self.failed.contains(root)),
            "a record that times out awaits no replay yet"
        );
        self.attempts.extend(expired.iter().map(|(root, number)| (*root, *number)));
        self.failed.extend(expired.keys());
        assert!(self.failed.len() <= self.attempts.len(), "a failed record has an attempt number");
        expired.into_keys().collect()
    }

    /// Returns the number of emitted records that are neither acked nor failed.
    pub fn in_flight_count(&self) -> usize {
        self.in_flight.len()
    }
    /// Returns the records that wait for a replay, lowest first.
    pub fn replay_queue(&self) -> impl ExactSizeIterator<Item = Root> {
        self.failed.iter().copied()
    }
    /// Whether a record has failed and has not been read again.
    pub fn awaits_replay(&self, root: Root) -> bool {
        self.failed.contains(&root)
    }
    /// Returns, for each partition, the offset below which all records are done.
    pub fn positions(&self) -> Vec<(Partition, u64)> {
        self.done.iter().map(|(partition, (lowest, _))| (*partition, *lowest)).collect()
    }
}

#[cfg(test)]
mod tests;
