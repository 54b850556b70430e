//! Parts of keyed state: what changed of a group, and rows as the entries of a local store.
//!
//! Encoding of the changes of a group: the number of keys as `u32`, then for each key in order its
//! values and its row, as in the canonical encoding; in the place of a row that is gone stands the
//! count `0xffff`. As an entry of a local store a row has for its key the group (`u16`, big-endian,
//! so that a group is a range) and the key's values, and for its value the row.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::{GroupSnapshot, Key, KeyedState, RowSizes, decode_values, encode_values};
use crate::api::value::Value;
use crate::grouping::java;
use crate::model::ids::KeyGroup;
use crate::state::backend::{EntryChange, KeyRange, StoredEntry};

#[cfg(test)]
mod tests;

/// In the place of a row's count: the row is gone.
const GONE: u16 = u16::MAX;

/// Names of rows: groups and keys, in order.
pub type Keys = BTreeSet<(KeyGroup, Key)>;

/// Encodings of key groups, laid one over the other: rows stay encoded, keys give the order.
#[derive(Clone, Debug, Default)]
pub struct Layers {
    groups: SortedMap<KeyGroup, BTreeMap<Key, Vec<u8>>>,
}

impl Layers {
    /// Lays whole groups over what is there. None if they are no encodings.
    #[must_use]
    pub fn lay(&mut self, groups: &[GroupSnapshot]) -> Option<()> {
        groups.iter().try_for_each(|group| {
            let rows = self.groups.entry(group.group).or_default();
            rows.clear();
            over(rows, &group.data)
        })
    }

    /// Lays changes of groups over what is there. None if they are no encodings.
    #[must_use]
    pub fn lay_changes(&mut self, changed: &[GroupSnapshot]) -> Option<()> {
        changed
            .iter()
            .try_for_each(|group| over(self.groups.entry(group.group).or_default(), &group.data))
    }

    /// Lays the entries of a local store over what is there. None if they are no rows.
    #[must_use]
    pub fn lay_entries(&mut self, entries: &[StoredEntry]) -> Option<()> {
        entries.iter().try_for_each(|(key, row)| {
            let (group, mut rest) = key.split_first_chunk()?;
            let key = decode_values(&mut rest).filter(|_| rest.is_empty())?;
            let rows = self.groups.entry(KeyGroup(u16::from_be_bytes(*group))).or_default();
            rows.insert(key, row.clone());
            Some(())
        })
    }

    /// The groups that are not empty, in order, in their canonical encoding. They weigh their
    /// bytes: what they weigh by their cells is known to who takes them in.
    pub fn finish(self) -> Vec<GroupSnapshot> {
        let full = self.groups.into_iter().filter(|(_, rows)| !rows.is_empty());
        full.map(|(group, rows)| {
            let keys = rows.len() as u32;
            let mut out = keys.to_le_bytes().to_vec();
            for (key, row) in rows {
                encode_values(&key, &mut out);
                out.extend_from_slice(&row);
            }
            GroupSnapshot { group, keys, data: Payload::new(out) }
        })
        .collect()
    }
}

fn over(rows: &mut BTreeMap<Key, Vec<u8>>, data: &Payload) -> Option<()> {
    each_row(data, |key, row| match row {
        Some(row) => drop(rows.insert(key, row.to_vec())),
        None => drop(rows.remove(&key)),
    })
}

/// Gives the rows of a group's encoding in order, whole or of changes; one that is gone is none.
/// None if it is no such encoding.
pub(super) fn each_row(data: &Payload, mut take: impl FnMut(Key, Option<&[u8]>)) -> Option<()> {
    let (count, mut bytes) = data.bytes().split_first_chunk::<4>()?;
    for _ in 0..u32::from_le_bytes(*count) {
        let key = decode_values(&mut bytes)?;
        match bytes.strip_prefix(&GONE.to_le_bytes()) {
            Some(rest) => {
                take(key, None);
                bytes = rest;
            }
            None => {
                let before = bytes;
                decode_values(&mut bytes)?;
                take(key, Some(&before[..before.len() - bytes.len()]));
            }
        }
    }
    bytes.is_empty().then_some(())
}

/// The entries of a group.
pub fn range_of(group: KeyGroup) -> KeyRange {
    let end = u32::from(group.0) + 1;
    // Behind the last group comes what no key begins with: three bytes of the highest value.
    let end = u16::try_from(end).map_or(alloc::vec![0xff; 3], |end| end.to_be_bytes().to_vec());
    group.0.to_be_bytes().to_vec()..end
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
    /// What a row weighs.
    pub(crate) fn weight(&self, row: &[Value]) -> u64 {
        self.sizes.of(row).unwrap_or_else(|| row.iter().map(Value::size).sum())
    }

    /// All rows with their groups and keys; in no particular order.
    pub(super) fn all_rows(&self) -> impl Iterator<Item = (KeyGroup, &[Value], &[Value])> {
        self.rows.entries().map(|(at, key, row)| (KeyGroup(self.first + at), key, row))
    }

    /// What has become of these rows, group by group, in the encoding of changes. It weighs what
    /// the rows weigh.
    pub fn delta(&self, keys: &Keys) -> Vec<GroupSnapshot> {
        let mut groups: Vec<GroupSnapshot> = Vec::new();
        let mut keys = keys.iter().peekable();
        while let Some((group, _)) = keys.peek() {
            let group = *group;
            let (mut out, mut count, mut weight) = (alloc::vec![0; 4], 0_u32, 0);
            while let Some((_, key)) = keys.next_if(|(other, _)| *other == group) {
                count += 1;
                encode_values(key, &mut out);
                match self.row(key) {
                    Some(row) => {
                        encode_values(row, &mut out);
                        weight += self.weight(row);
                    }
                    None => out.extend_from_slice(&GONE.to_le_bytes()),
                }
            }
            out[..4].copy_from_slice(&count.to_le_bytes());
            let data = Payload::new(out);
            let data = match self.sizes {
                RowSizes::Encoded => data,
                _ => data.weighed(weight),
            };
            groups.push(GroupSnapshot { group, keys: count, data });
        }
        groups
    }

    /// Takes what has become of rows elsewhere, in the encoding of changes. False if it is none.
    #[must_use]
    pub fn take_delta(&mut self, changed: &[GroupSnapshot]) -> bool {
        let taken = changed.iter().all(|group| self.take_rows(group.data.bytes()).is_some());
        self.forget_timers();
        taken
    }

    fn take_rows(&mut self, data: &[u8]) -> Option<()> {
        let (count, mut bytes) = data.split_first_chunk::<4>()?;
        for _ in 0..u32::from_le_bytes(*count) {
            let key = decode_values(&mut bytes)?;
            let row = match bytes.strip_prefix(&GONE.to_le_bytes()) {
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

    /// What has become of these rows, as changes of a local store, and what the rows weigh.
    pub fn changed_entries(&self, keys: &Keys) -> (Vec<EntryChange>, u64) {
        let mut weight = 0;
        let changes = keys.iter().map(|(group, key)| {
            let row = self.row(key);
            weight += row.map_or(0, |row| self.weight(row));
            EntryChange { key: entry_key(*group, key), value: row.map(entry_row) }
        });
        (changes.collect(), weight)
    }

    /// All rows as entries of a local store, in the order of the entries' bytes, and what they
    /// weigh.
    pub fn entries(&self) -> (Vec<StoredEntry>, u64) {
        let (mut all, mut weight) = (Vec::new(), 0);
        for (group, key, row) in self.all_rows() {
            all.push((entry_key(group, key), entry_row(row)));
            weight += self.weight(row);
        }
        all.sort_unstable();
        (all, weight)
    }
}
