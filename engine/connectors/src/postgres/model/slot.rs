//! Replication slots: the database's record of how far a subscriber has read.

use alloc::vec::Vec;

/// A logical replication slot. Positions are indexes of log entries, and never decrease.
#[derive(Clone, Debug)]
pub struct ReplicationSlot {
    /// First entry that a subscriber can still get (`confirmed_flush_lsn`).
    pub(crate) confirmed: usize,
    /// First entry that the database keeps for the slot (`restart_lsn`): the position of the last
    /// checkpoint that is confirmed.
    pub(crate) restart: usize,
    /// Positions of the checkpoints that `restart` has not reached yet, in increasing order.
    checkpoints: Vec<usize>,
}

impl ReplicationSlot {
    /// Creates a slot that starts at log entry `position`.
    pub const fn new(position: usize) -> ReplicationSlot {
        ReplicationSlot { confirmed: position, restart: position, checkpoints: Vec::new() }
    }

    /// Notes that the subscriber needs no entry before `position`.
    pub fn confirm(&mut self, position: usize) {
        self.confirmed = self.confirmed.max(position);
        let passed = self.checkpoints.partition_point(|at| *at <= self.confirmed);
        self.restart = self.checkpoints.drain(..passed).next_back().unwrap_or(self.restart);
    }

    pub(super) fn on_checkpoint(&mut self, position: usize) {
        self.checkpoints.push(position);
    }
}
