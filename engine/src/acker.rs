//! Acking: tracks the tuple tree of each record in a single 64-bit value.
//!
//! Follows `Acker` and `RotatingMap` of Storm 2.8. Each tuple sent to a task is an edge of its
//! record's tree and has a pseudo-random id. The XOR of the ids of all sent and all acked edges is
//! 0 when no tuple is in flight. Sender and receiver both compute an edge's id, so it is not
//! transmitted.
//!
//! A `Root` identifies an input record by partition and offset, and a `Child` one of the tuples
//! derived from it. This file implements the acker. [`pending`] tracks a source task's unacked
//! records, and `tracker` combines the two.
//!
//! A replayed record starts a new tree: the attempt number is part of every id. A tree's acker runs
//! with the source task that read its record.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use stormglass_api::ids::{Child, Root, TaskId, Tree};
use stormglass_cluster::message::acking::Ack;
use stormglass_sim::hash::Mixer;
use stormglass_sim::sorted::SortedMap;

#[doc(hidden)]
pub mod bugs;
pub mod pending;
#[cfg(test)]
mod tests;
pub(crate) mod tracker;

/// Returns the id of the edge that carries tuple `child` from one task to another.
#[inline]
pub(crate) fn edge_id(root: Root, tree: Tree, child: Child, from: TaskId, to: TaskId) -> u64 {
    let mut mixer = Mixer::new();
    mixer.pair(root.0, u64::from(tree.0) << 32 | u64::from(child.0));
    mixer.word(u64::from(from.0) << 16 | u64::from(to.0));
    mixer.finish64()
}

/// A map whose entries expire after as many rotations as it has buckets.
#[derive(Clone, Debug)]
pub(crate) struct RotatingMap<K, V> {
    /// Newest bucket first.
    buckets: VecDeque<BTreeMap<K, V>>,
}

impl<K: Ord, V> RotatingMap<K, V> {
    pub(crate) fn new(buckets: usize) -> Self {
        assert!(buckets >= 2, "an entry survives at least one rotation");
        RotatingMap { buckets: (0..buckets).map(|_| BTreeMap::new()).collect() }
    }
    /// Inserts an entry into the newest bucket, which restarts its lifetime.
    pub(crate) fn put(&mut self, key: K, value: V) {
        self.remove(&key);
        self.buckets[0].insert(key, value);
    }
    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.buckets.iter_mut().find_map(|bucket| bucket.get_mut(key))
    }
    pub(crate) fn remove(&mut self, key: &K) -> Option<V> {
        self.buckets.iter_mut().find_map(|bucket| bucket.remove(key))
    }
    pub(crate) fn len(&self) -> usize {
        self.buckets.iter().map(BTreeMap::len).sum()
    }
    pub(crate) fn values(&self) -> impl Iterator<Item = &V> {
        self.buckets.iter().flat_map(BTreeMap::values)
    }
    /// Whether the next rotation drops any entry.
    pub(crate) fn has_expiring(&self) -> bool {
        self.buckets.back().is_some_and(|oldest| !oldest.is_empty())
    }
    /// Rotates the buckets and returns the expired entries.
    pub(crate) fn rotate(&mut self) -> BTreeMap<K, V> {
        let old = self.buckets.pop_back().unwrap_or_default();
        self.buckets.push_front(BTreeMap::new());
        old
    }
}

/// State of one tuple tree in the acker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct AckerEntry {
    /// XOR of all edge ids reported so far.
    ack_val: u64,
    /// Whether the spout's init message has arrived.
    has_init: bool,
    failed: bool,
}

/// Outcome of a tuple tree.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TreeVerdict {
    /// All tuples were acked.
    Acked,
    /// At least one tuple failed.
    Failed,
}

/// Tracks the tuple trees of one source task's records.
#[derive(Clone, Debug)]
pub struct Acker {
    /// Trees by record and attempt number.
    entries: RotatingMap<(Root, u16), AckerEntry>,
}

impl Default for Acker {
    fn default() -> Self {
        Self::new()
    }
}

impl Acker {
    /// Creates an acker. An entry expires silently at the third rotation after its first message.
    pub fn new() -> Self {
        Acker { entries: RotatingMap::new(3) }
    }

    /// Registers the edges that the spout sent for a record. Their acks may already have arrived.
    pub fn init(&mut self, root: Root, attempt: u16, edges: u64) -> Option<TreeVerdict> {
        self.update((root, attempt), |entry| {
            entry.ack_val ^= edges;
            entry.has_init = true;
        })
    }

    /// Acks a tuple. `edges` is the XOR of its own edge id and the ids of the tuples that it
    /// emitted.
    pub fn ack(&mut self, root: Root, attempt: u16, edges: u64) -> Option<TreeVerdict> {
        self.update((root, attempt), |entry| entry.ack_val ^= edges)
    }

    /// Fails a tuple. This is the only message that restarts the entry's lifetime.
    pub fn fail(&mut self, root: Root, attempt: u16) -> Option<TreeVerdict> {
        let key = (root, attempt);
        let entry = self.entries.remove(&key).unwrap_or_default();
        self.entries.put(key, AckerEntry { failed: true, ..entry });
        self.update(key, |_| {})
    }

    /// Changes the entry of a tree, creating it if needed. If that decides the tree's outcome,
    /// removes the entry and returns the outcome.
    fn update(
        &mut self,
        key: (Root, u16),
        change: impl FnOnce(&mut AckerEntry),
    ) -> Option<TreeVerdict> {
        if self.entries.get_mut(&key).is_none() {
            self.entries.put(key, AckerEntry::default());
        }
        let entry = self.entries.get_mut(&key)?;
        change(entry);
        if !entry.has_init {
            return None;
        }
        // A complete tree counts as acked, even if one of its tuples failed.
        let verdict = match (entry.ack_val == 0, entry.failed) {
            (true, _) => TreeVerdict::Acked,
            (false, true) => TreeVerdict::Failed,
            (false, false) => return None,
        };
        self.entries.remove(&key);
        Some(verdict)
    }

    /// Advances time by one rotation and drops the expired entries.
    pub fn rotate(&mut self) {
        self.entries.rotate();
    }

    /// Whether the next rotation drops any entry.
    pub(crate) fn has_expiring(&self) -> bool {
        self.entries.has_expiring()
    }

    /// Returns the number of initialized trees without an outcome.
    pub(crate) fn pending_trees(&self) -> u64 {
        self.entries.values().filter(|entry| entry.has_init).count() as u64
    }
}

/// Acks waiting to be sent, by source task.
#[derive(Clone, Debug, Default)]
pub(crate) struct AckBuffer {
    acks: SortedMap<TaskId, Vec<Ack>>,
}

impl AckBuffer {
    pub(crate) fn push(&mut self, ack: Ack) {
        assert!(ack.tree != Tree::NONE, "only a tuple of a tree is acked");
        self.acks.entry(ack.tree.source()).or_default().push(ack);
    }
    pub(crate) fn is_empty(&self) -> bool {
        self.acks.is_empty()
    }
    pub(crate) fn take(&mut self) -> SortedMap<TaskId, Vec<Ack>> {
        core::mem::take(&mut self.acks)
    }
}
