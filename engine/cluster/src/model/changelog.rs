//! The compacted changelog of a task's state, with one increment per transaction.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::snapshot::Snapshot;

/// Minimum number of increments before compaction. The increments must also be four times as large
/// as the base state.
const COMPACTION_THRESHOLD: usize = 64;

/// A base state and the increments since.
#[derive(Clone, Debug)]
pub struct Changelog {
    /// The full state, followed by the increments in order.
    snapshots: Vec<Snapshot>,
    /// Encoded size of the full state.
    base_bytes: u64,
    /// Encoded size of the increments.
    increment_bytes: u64,
    /// Logical bytes per key in the full state; `None` to use the encoded size.
    pub key_weight: Option<u64>,
}

impl Default for Changelog {
    fn default() -> Self {
        Changelog::new(Snapshot::default(), None)
    }
}

impl Changelog {
    /// Creates a changelog whose base is the full snapshot `state`.
    pub fn new(state: Snapshot, key_weight: Option<u64>) -> Self {
        let base_bytes = state.encoded_size();
        Changelog { snapshots: alloc::vec![state], base_bytes, increment_bytes: 0, key_weight }
    }

    /// Appends an increment, and updates `key_weight` if one is given.
    pub fn add(&mut self, changes: &Snapshot, key_weight: Option<u64>) {
        self.key_weight = key_weight.or(self.key_weight);
        self.increment_bytes += changes.encoded_size();
        self.snapshots.push(changes.clone());
        if self.snapshots.len() > COMPACTION_THRESHOLD && self.increment_bytes > 4 * self.base_bytes
        {
            self.compact();
        }
    }

    /// Compacts the changelog and returns the latest state.
    pub fn compacted(&mut self) -> &Snapshot {
        if self.snapshots.len() > 1 {
            self.compact();
        }
        &self.snapshots[0]
    }

    fn compact(&mut self) {
        let parts = core::mem::take(&mut self.snapshots);
        let mut state = Snapshot::merge(parts).expect("the increments of one task fit");
        if let Some(weight) = self.key_weight {
            for group in Arc::make_mut(&mut state.groups) {
                group.data = group.data.clone().with_logical_size(weight * u64::from(group.keys));
            }
        }
        *self = Changelog::new(state, self.key_weight);
    }
}
