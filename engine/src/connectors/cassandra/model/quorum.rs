//! A table on several replicas, as a coordinator of Cassandra sees it.
//!
//! A write goes to all replicas. What one of them misses is kept as a hint, and delivered when it
//! is back. A read asks as many replicas as its consistency level says, and gives those the newest
//! of what they have (read repair).
//!
//! With a quorum for both, a read sees each write that succeeded. With less it may not, until the
//! hints are delivered. Counters of several replicas are not added up.

use alloc::vec::Vec;

use super::change::TableChange;
use super::replica::{LivePartition, TableReplica};

stormglass_sim::names! {
    /// How many replicas have to answer.
    Consistency, "a consistency level", "consistency levels":
    /// Any one.
    One = "one",
    /// More than half of them.
    Quorum = "quorum",
    /// Each.
    All = "all",
    /// More than half of those in the data centre of the node that is asked.
    LocalQuorum = "local-quorum",
}

impl Consistency {
    /// How many these are, of a number of replicas.
    pub const fn needed(self, replicas: usize) -> usize {
        match self {
            Consistency::One => 1,
            Consistency::Quorum | Consistency::LocalQuorum => replicas / 2 + 1,
            Consistency::All => replicas,
        }
    }
}

/// What a coordinator can expect of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplicaHealth {
    /// It answers.
    Up,
    /// It counts as up, but does not answer.
    Silent,
    /// It is known to be down.
    Down,
}

/// Why a request failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QuorumError {
    /// Too few replicas count as up: nothing was done.
    Unavailable,
    /// Too few replicas have answered. A write is on some replicas, and will come to the others.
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
    /// An empty table with this number of replicas.
    pub fn new(replicas: usize) -> Self {
        ReplicatedTable {
            replicas: (0..replicas).map(|_| TableReplica::new(true)).collect(),
            hints: (0..replicas).map(|_| Vec::new()).collect(),
        }
    }

    /// How many replicas have to answer, and those that do.
    ///
    /// # Errors
    /// If too few count as up.
    fn ask(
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
        let (needed, up) = self.ask(level, health)?;
        for (at, replica) in self.replicas.iter_mut().enumerate() {
            if up.contains(&at) {
                replica.apply(partition, changes.iter().cloned());
            } else {
                self.hints[at].push((partition.clone(), changes.to_vec()));
            }
        }
        if up.len() >= needed { Ok(()) } else { Err(QuorumError::TimedOut) }
    }

    /// Reads a partition at a second.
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
        let (needed, up) = self.ask(level, health)?;
        let Some(up) = up.get(..needed) else { return Err(QuorumError::TimedOut) };
        let mut newest = TableReplica::new(true);
        up.iter().for_each(|at| newest.merge(partition, &self.replicas[*at]));
        up.iter().for_each(|at| self.replicas[*at].merge(partition, &newest));
        Ok(newest.read(partition, now))
    }

    /// A replica is back: it gets what it has missed.
    pub fn deliver_hints(&mut self, replica: usize) {
        for (partition, changes) in core::mem::take(&mut self.hints[replica]) {
            self.replicas[replica].apply(&partition, changes);
        }
    }
}
