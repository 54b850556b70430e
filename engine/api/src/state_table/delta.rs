//! Deltas of keyed state, and rows as entries of a local store.
//!
//! The delta of a key group is encoded as the number of keys (`u32`), then each key and its row in
//! key order, as in the canonical encoding. A deleted row is encoded as the count `0xffff`. In a
//! local store, an entry's key is the key group (`u16`, big-endian, so that a group is a range)
//! followed by the key's values. The entry's value is the row.
//!
//! A *delta* holds only the rows that have changed. A *local store* is the key-value storage engine
//! of an embedded state backend. The *logical size*, or weight, of a row is its simulated size,
//! which may differ from the size of its encoding.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::{GroupSnapshot, Key, KeyedState, RowSizes};
use crate::grouping::java;
use crate::ids::KeyGroup;
use crate::state_table::values::{decode_values, encode_values, group_payload};
use crate::storage_engine::{EntryChange, KeyRange, StoredEntry};
use crate::value::Value;

#[cfg(test)]
mod tests;

/// Cell count that marks a deleted row.
const TOMBSTONE: u16 = u16::MAX;

/// Ordered set of keys, each with its key group.
pub type Keys = BTreeSet<(KeyGroup, Key)>;

/// Merges encoded key groups and deltas. Only the keys are decoded, to order the rows.
#[derive(Clone, Debug, Default)]
pub struct GroupMerger {
    groups: SortedMap<KeyGroup, BTreeMap<Key, Vec<u8>>>,
}

impl GroupMerger {
    /// Replaces key groups by full snapshots. Returns `None` if one is malformed.
    #[must_use]
    pub fn apply_groups(&mut self, groups: &[GroupSnapshot]) -> Option<()> {
        groups.iter().try_for_each(|group| {
            let rows = self.groups.entry(group.group).or_default();
            rows.clear();
            merge_rows(rows, &group.data)
        })
    }

    /// Applies deltas of key groups. Returns `None` if one is malformed.
    #[must_use]
    pub fn apply_deltas(&mut self, changed: &[GroupSnapshot]) -> Option<()> {
        changed.iter().try_for_each(|group| {
            merge_rows(self.groups.entry(group.group).or_default(), &group.data)
        })
    }

    /// Applies the entries of a local store. Returns `None` if a key is malformed.
    #[must_use]
    pub fn apply_entries(&mut self, entries: &[StoredEntry]) -> Option<()> {
        entries.iter().try_for_each(|(key, row)| {
            let (group, mut rest) = key.split_first_chunk()?;
            let key = decode_values(&mut rest).filter(|_| rest.is_empty())?;
            let rows = self.groups.entry(KeyGroup(u16::from_be_bytes(*group))).or_default();
            rows.insert(key, row.clone());
            Some(())
        })
    }

    /// Returns the non-empty key groups in order, canonically encoded. Their logical size is the
    /// encoded size: the task that restores them recomputes it from its cells.
    pub fn finish(self) -> Vec<GroupSnapshot> {
        let non_empty = self.groups.into_iter().filter(|(_, rows)| !rows.is_empty());
        non_empty
            .map(|(group, rows)| {
                let keys = rows.len() as u32;
                let mut out = keys.to_le_bytes().to_vec();
                for (key, row) in rows {
                    encode_values(&key, &mut out);
                    out.extend_from_slice(&row);
                }
                GroupSnapshot { group, keys, data: group_payload(out) }
            })
            .collect()
    }
}

/// Applies an encoded key group or delta to `rows`. Returns `None` if it is malformed.
fn merge_rows(rows: &mut BTreeMap<Key, Vec<u8>>, data: &Payload) -> Option<()> {
    for_each_row(data, |key, row| match row {
        Some(row) => drop(rows.insert(key, row.to_vec())),
        None => drop(rows.remove(&key)),
    })
}

/// Calls `visit` for each row of an encoded key group or delta, in order, with `None` for a deleted
/// row. Returns `None` if the encoding is malformed.
pub fn for_each_row(data: &Payload, mut visit: impl FnMut(Key, Option<&[u8]>)) -> Option<()> {
    let (count, mut bytes) = data.bytes().split_first_chunk::<4>()?;
    for _ in 0..u32::from_le_bytes(*count) {
        let key = decode_values(&mut bytes)?;
        match bytes.strip_prefix(&TOMBSTONE.to_le_bytes()) {
            Some(rest) => {
                visit(key, None);
                bytes = rest;
            }
            None => {
                let before = bytes;
                decode_values(&mut bytes)?;
                visit(key, Some(&before[..before.len() - bytes.len()]));
            }
        }
    }
    bytes.is_empty().then_some(())
}

/// Returns the keys of a group's entries in a local store.
pub fn range_of(group: KeyGroup) -> KeyRange {
    let end = u32::from(group.0) + 1;
    // The last group ends at three bytes of `0xff`, which sort after every key.
    let end = u16::try_from(end).map_or(alloc::vec![0xff; 3], |end| end.to_be_bytes().to_vec());
    group.0.to_be_bytes().to_vec()..end
}

/// Converts encoded key groups or deltas to changes of a local store.
pub fn entry_changes(groups: &[GroupSnapshot]) -> Vec<EntryChange> {
    let mut changes = Vec::new();
    for GroupSnapshot { group, data, .. } in groups {
        let visited = for_each_row(data, |key, row| {
            changes.push(EntryChange { key: entry_key(*group, &key), value: row.map(Vec::from) });
        });
        assert!(visited.is_some(), "key groups in memory are well formed");
    }
    changes
}

fn entry_key(group: KeyGroup, key: &[Value]) -> Vec<u8> {
    let mut out = group.0.to_be_bytes().to_vec();
    encode_values(key, &mut out);
    out
}

fn entry_row(row: &[Value]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_values(row, &mut out);
    out
}

impl KeyedState {
    /// Returns the logical size of a row in bytes.
    pub fn weight(&self, row: &[Value]) -> u64 {
        self.sizes.weight(row)
    }

    /// Returns all rows with their groups and keys, in no particular order.
    pub fn all_rows(&self) -> impl Iterator<Item = (KeyGroup, &[Value], &[Value])> {
        self.rows
            .entries()
            .map(|(local_group, key, row)| (KeyGroup(self.first_group + local_group), key, row))
    }

    /// Encodes the current rows of `keys` as one delta per key group. The logical size of a delta
    /// is that of its rows.
    pub fn delta(&self, keys: &Keys) -> Vec<GroupSnapshot> {
        let mut groups: Vec<GroupSnapshot> = Vec::new();
        let mut keys = keys.iter().peekable();
        while let Some((group, _)) = keys.peek() {
            let group = *group;
            // The first four bytes are for the count, which is known only at the end.
            let (mut out, mut count, mut weight) = (alloc::vec![0; 4], 0_u32, 0);
            while let Some((_, key)) = keys.next_if(|(other, _)| *other == group) {
                count += 1;
                encode_values(key, &mut out);
                match self.row(key) {
                    Some(row) => {
                        encode_values(row, &mut out);
                        weight += self.weight(row);
                    }
                    None => out.extend_from_slice(&TOMBSTONE.to_le_bytes()),
                }
            }
            out[..4].copy_from_slice(&count.to_le_bytes());
            let data = group_payload(out);
            let data = match self.sizes {
                RowSizes::Encoded => data,
                _ => data.with_logical_size(weight),
            };
            groups.push(GroupSnapshot { group, keys: count, data });
        }
        groups
    }

    /// Applies deltas from another copy of the state. Returns false if one is malformed.
    #[must_use]
    pub fn apply_delta(&mut self, changed: &[GroupSnapshot]) -> bool {
        let is_valid = changed.iter().all(|group| self.apply_rows(group.data.bytes()).is_some());
        self.invalidate_timer_index();
        is_valid
    }

    /// Writes the rows of one encoded delta to the state. Returns `None` if it is malformed.
    fn apply_rows(&mut self, data: &[u8]) -> Option<()> {
        let (count, mut bytes) = data.split_first_chunk::<4>()?;
        for _ in 0..u32::from_le_bytes(*count) {
            let key = decode_values(&mut bytes)?;
            let row = match bytes.strip_prefix(&TOMBSTONE.to_le_bytes()) {
                Some(rest) => {
                    bytes = rest;
                    alloc::vec![Value::Null; usize::from(self.cells)]
                }
                None => decode_values(&mut bytes)?,
            };
            self.select(java::deep_hash_code(key.iter()), &key);
            for (slot, value) in (0..).zip(row) {
                self.update(slot, &mut |cell| *cell = value.clone());
            }
        }
        bytes.is_empty().then_some(())
    }

    /// Returns the current rows of `keys` as changes for a local store, and their logical size.
    pub fn changed_entries(&self, keys: &Keys) -> (Vec<EntryChange>, u64) {
        let mut weight = 0;
        let changes = keys.iter().map(|(group, key)| {
            let row = self.row(key);
            weight += row.map_or(0, |row| self.weight(row));
            EntryChange { key: entry_key(*group, key), value: row.map(entry_row) }
        });
        (changes.collect(), weight)
    }

    /// Returns all rows as entries of a local store, sorted by their bytes, and their logical size.
    pub fn entries(&self) -> (Vec<StoredEntry>, u64) {
        let (mut stored, mut weight) = (Vec::new(), 0);
        for (group, key, row) in self.all_rows() {
            stored.push((entry_key(group, key), entry_row(row)));
            weight += self.weight(row);
        }
        stored.sort_unstable();
        (stored, weight)
    }
}
