//! A replicated table, from the view of a Cassandra coordinator.
//!
//! A write is sent to all replicas. A write that a replica misses is stored as a hint and delivered
//! when the replica is back. A read queries the number of replicas that its consistency level
//! requires, and updates them with the newest data among them (read repair).
//!
//! If both use a quorum, a read sees every successful write. With a lower level it may miss writes
//! until the hints are delivered. Counters are not summed across replicas.

use alloc::vec::Vec;

use stormglass_sim::units::Names;

use super::change::TableChange;
use super::replica::{LivePartition, TableReplica};

/// Consistency level: the number of replicas that must reply.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a consistency level", plural = "consistency levels")]
pub enum Consistency {
    /// One replica.
    One,
    /// A majority of the replicas.
    Quorum,
    /// All replicas.
    All,
    /// A majority of the replicas in the data centre of the node that receives the request.
    LocalQuorum,
}

impl Consistency {
    /// Returns the number of replies that this level requires out of `replicas`.
    pub const fn needed(self, replicas: usize) -> usize {
        match self {
            Consistency::One => 1,
            Consistency::Quorum | Consistency::LocalQuorum => replicas / 2 + 1,
            Consistency::All => replicas,
        }
    }
}

/// State of a replica, as it affects a coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicaHealth {
    /// Replies to requests.
    Up,
    /// Considered up, but does not reply.
    Silent,
    /// Known to be down.
    Down,
}

/// Reason why a request failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QuorumError {
    /// Too few replicas are considered up. Nothing was written.
    Unavailable,
    /// Too few replicas replied. A write may be on some replicas, and reaches the others through
    /// hints.
    TimedOut,
}

/// A table with several replicas.
#[derive(Clone, Debug)]
pub struct ReplicatedTable<P, R> {
    replicas: Vec<TableReplica<P, R>>,
    /// For each replica, the changes that it has missed.
    hints: Vec<Vec<(P, Vec<TableChange<R>>)>>,
}

impl<P: Ord + Clone, R: Ord + Clone> ReplicatedTable<P, R> {
    /// Creates an empty table with this number of replicas.
    pub fn new(replicas: usize) -> Self {
        ReplicatedTable {
            replicas: (0..replicas).map(|_| TableReplica::new(true)).collect(),
            hints: (0..replicas).map(|_| Vec::new()).collect(),
        }
    }

    /// Returns the number of replies required, and the indexes of the replicas that reply.
    ///
    /// # Errors
    /// [`QuorumError::Unavailable`] if too few replicas are considered up.
    fn responders(
        &self,
        level: Consistency,
        health: &[ReplicaHealth],
    ) -> Result<(usize, Vec<usize>), QuorumError> {
        let needed = level.needed(self.replicas.len());
        if health.iter().filter(|of| **of != ReplicaHealth::Down).count() < needed {
            return Err(QuorumError::Unavailable);
        }
        let is_up = |at: &usize| health[*at] == ReplicaHealth::Up;
        Ok((needed, (0..self.replicas.len()).filter(is_up).collect()))
    }

    /// Changes a partition on all replicas that answer, and keeps hints for the others.
    ///
    /// # Errors
    /// If too few replicas answer.
    pub fn write(
        &mut self,
        partition: &P,
        changes: &[TableChange<R>],
        level: Consistency,
        health: &[ReplicaHealth],
    ) -> Result<(), QuorumError> {
        let (needed, up) = self.responders(level, health)?;
        for (at, replica) in self.replicas.iter_mut().enumerate() {
            if up.contains(&at) {
                replica.apply(partition, changes.iter().cloned());
            } else {
                self.hints[at].push((partition.clone(), changes.to_vec()));
            }
        }
        if up.len() >= needed { Ok(()) } else { Err(QuorumError::TimedOut) }
    }

    /// Reads a partition at second `now`, and repairs the replicas that were read.
    ///
    /// # Errors
    /// If too few replicas answer.
    pub fn read(
        &mut self,
        partition: &P,
        now: i64,
        level: Consistency,
        health: &[ReplicaHealth],
    ) -> Result<LivePartition<R>, QuorumError> {
        let (needed, up) = self.responders(level, health)?;
        let Some(up) = up.get(..needed) else { return Err(QuorumError::TimedOut) };
        let mut newest = TableReplica::new(true);
        up.iter().for_each(|at| newest.merge(partition, &self.replicas[*at]));
        up.iter().for_each(|at| self.replicas[*at].merge(partition, &newest));
        Ok(newest.read(partition, now))
    }

    /// Delivers the writes that a replica missed while it was unreachable.
    pub fn deliver_hints(&mut self, replica: usize) {
        for (partition, changes) in core::mem::take(&mut self.hints[replica]) {
            self.replicas[replica].apply(&partition, changes);
        }
    }
}
