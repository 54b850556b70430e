//! Rows one by one: those of a checkpoint's file, found by their keys, and those that a task has in
//! memory for a while.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;

use super::delta::each_row;
use super::snapshot::Snapshot;
use super::{Key, KeyedState, decode_values};
use crate::api::value::Value;
use crate::grouping::java;
use crate::model::ids::KeyGroup;

/// A key and its group.
pub type KeyName = (KeyGroup, Key);

/// The rows of a file, each in its encoding. One that is gone since the files before is none.
#[derive(Clone, Debug, Default)]
pub struct FileRows(BTreeMap<KeyName, Option<Payload>>);

impl FileRows {
    /// Those of a file's contents; none if it is not a snapshot.
    pub fn of(file: &Payload) -> Option<Self> {
        let snapshot = Snapshot::decode(file)?;
        let changed = snapshot.increment.as_ref().map_or(&[][..], |of| &of.changed);
        let mut rows = BTreeMap::new();
        for group in snapshot.groups.iter().chain(changed) {
            // What a group weighs it has from all of its rows.
            let weight = group.data.size() / u64::from(group.keys.max(1));
            each_row(&group.data, |key, row| {
                let row = row.map(|row| Payload::weighing(row, weight));
                rows.insert((group.group, key), row);
            })?;
        }
        Some(FileRows(rows))
    }

    /// What the file says of a key; none if it says nothing.
    pub fn find(&self, name: &KeyName) -> Option<Option<&Payload>> {
        self.0.get(name).map(Option::as_ref)
    }
}

/// The values of a row in its encoding.
pub fn decode_row(mut row: &[u8]) -> Option<Vec<Value>> {
    decode_values(&mut row).filter(|_| row.is_empty())
}

impl KeyedState {
    /// Takes a row in that has not changed: it is the same elsewhere.
    pub fn load(&mut self, key: &[Value], row: Vec<Value>) {
        let changes = self.changes.take();
        self.select(java::deep_hash_code(key.iter()), key);
        (0..self.cells).zip(row).for_each(|(slot, value)| self.put(slot, value));
        self.changes = changes;
    }

    /// Drops a row that is the same elsewhere. False, and nothing is done, if it has timers: they
    /// are found here alone.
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

    /// The group of a key with this hash.
    pub fn group_of(&self, hash: i32) -> KeyGroup {
        KeyGroup(self.all.of(hash))
    }

    /// The names of all keys that have a row.
    pub fn names(&self) -> impl Iterator<Item = KeyName> {
        self.all_rows().map(|(group, key, _)| (group, key.to_vec()))
    }

    /// What all rows weigh.
    pub fn weight_of_rows(&self) -> u64 {
        self.all_rows().map(|(.., row)| self.weight(row)).sum()
    }
}

#[cfg(test)]
mod tests;
