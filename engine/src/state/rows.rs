//! Access to single rows: lookup by key in a checkpoint file, and loading and evicting cached rows.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;

use super::delta::for_each_row;
use super::snapshot::Snapshot;
use super::{Key, KeyedState};
use crate::api::value::Value;
use crate::grouping::java;
use crate::model::ids::KeyGroup;
use crate::state::values::decode_values;

/// A key and its group.
pub type GroupedKey = (KeyGroup, Key);

/// Encoded rows of a checkpoint file. `None` is a tombstone for a row of an earlier file.
#[derive(Clone, Debug, Default)]
pub struct FileRows(BTreeMap<GroupedKey, Option<Payload>>);

impl FileRows {
    /// Parses a file. Returns `None` if it is not a snapshot.
    pub fn parse(file: &Payload) -> Option<Self> {
        let snapshot = Snapshot::decode(file)?;
        let changed = snapshot.increment.as_ref().map_or(&[][..], |of| &of.changed);
        let mut rows = BTreeMap::new();
        for group in snapshot.groups.iter().chain(changed) {
            // Divide the group's logical size evenly among its rows.
            let weight = group.data.size() / u64::from(group.keys.max(1));
            for_each_row(&group.data, |key, row| {
                let row = row.map(|row| Payload::with_size(row, weight));
                rows.insert((group.group, key), row);
            })?;
        }
        Some(FileRows(rows))
    }

    /// Looks up a key. Returns `None` if the file does not contain it, and `Some(None)` for a
    /// tombstone.
    pub fn find(&self, key: &GroupedKey) -> Option<Option<&Payload>> {
        self.0.get(key).map(Option::as_ref)
    }
}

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

    /// Returns the key group of a key hash.
    pub fn group_of(&self, hash: i32) -> KeyGroup {
        KeyGroup(self.key_groups.group_of(hash))
    }

    /// Returns all keys that have a row.
    pub fn grouped_keys(&self) -> impl Iterator<Item = GroupedKey> {
        self.all_rows().map(|(group, key, _)| (group, key.to_vec()))
    }

    /// Returns the logical size of all rows in bytes.
    pub fn weight_of_rows(&self) -> u64 {
        self.all_rows().map(|(.., row)| self.weight(row)).sum()
    }
}

#[cfg(test)]
mod tests;
