//! Access to single rows, to load and evict cached rows of remote state.

use alloc::vec::Vec;

use super::{Key, KeyedState};
use crate::grouping::java;
use crate::ids::KeyGroup;
use crate::state_table::values::decode_values;
use crate::value::Value;

/// A key together with its key group.
pub type GroupedKey = (KeyGroup, Key);

/// Decodes a row. Returns `None` if it is malformed.
pub fn decode_row(mut row: &[u8]) -> Option<Vec<Value>> {
    decode_values(&mut row).filter(|_| row.is_empty())
}

impl KeyedState {
    /// Inserts a row that is already stored remotely, without recording a change.
    pub fn load(&mut self, key: &[Value], row: Vec<Value>) {
        let changes = self.changes.take();
        self.select(java::deep_hash_code(key.iter()), key);
        (0..self.cells).zip(row).for_each(|(slot, value)| self.put(slot, value));
        self.changes = changes;
    }

    /// Evicts a row that is stored remotely, without recording a change. Returns false and keeps
    /// the row if it has timers, because only rows in memory are searched for timers.
    #[must_use]
    pub fn unload(&mut self, key: &[Value]) -> bool {
        self.select(java::deep_hash_code(key.iter()), key);
        if self.timers_cell().is_some_and(|slot| self.get(slot).is_some()) {
            return false;
        }
        let changes = self.changes.take();
        self.clear();
        self.changes = changes;
        true
    }

    /// Returns the key group for a key's hash, whichever task owns it.
    pub fn group_of(&self, hash: i32) -> KeyGroup {
        KeyGroup(self.key_groups.group_of(hash))
    }

    /// Returns all keys that have a row in memory, in unspecified order.
    pub fn grouped_keys(&self) -> impl Iterator<Item = GroupedKey> {
        self.all_rows().map(|(group, key, _)| (group, key.to_vec()))
    }

    /// Returns the logical size of all rows in bytes.
    pub fn weight_of_rows(&self) -> u64 {
        self.rows.weight(&self.sizes)
    }

    /// Lets [`KeyedState::weight_of_rows`] skip the rows that do not change from now on.
    pub fn cache_weights(&mut self) {
        self.rows.cache_weights(&self.sizes);
    }
}

#[cfg(test)]
mod tests;
