//! Keyed state, by key group.
//!
//! A key's row holds one value for each declared cell. Rows live in one table; only
//! the groups that changed since the last snapshot are encoded again.
//!
//! Canonical encoding of a group: the number of keys as `u32`, then for each key in order its
//! values (`u16` count, then each value's encoding) and its row (likewise, a cell never set is
//! null). All integers are little-endian. The fingerprint of a group is `hash::checksum` of that
//! encoding.
//!
//! Its logical size is that of the encoding, unless a cell has a weight: then it is the sum of the
//! weights of what is set, and of the encodings of cells without one; keys are in the weights.
//!
//! [`delta`] encodes what changed since another encoding was made; [`operator`] keeps what belongs
//! to a task instead of a key; [`rows`] has rows one by one; [`schema`] says which states a
//! snapshot holds, and how they fit the declared ones.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::payload::Payload;
use stormglass_sim::units::Size;

use crate::api::cell::Cell;
use crate::api::key_groups::KeyGroups;
use crate::api::value::Value;
use crate::grouping::java;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::KeyGroup;

pub mod backend;
pub(crate) mod changelog;
pub mod delta;
mod keyed_table;
pub mod operator;
pub mod rows;
pub mod schema;
pub mod snapshot;
#[cfg(test)]
mod tests;
mod timers;

use delta::Keys;
use keyed_table::Table;
use schema::Mapping;
use timers::Timers;

/// A key: the values of the grouping fields.
pub type Key = Vec<Value>;

/// What snapshots have of a key group.
#[derive(Clone, Debug, Default)]
struct Group {
    /// The last encoding of its rows; none if there were none.
    encoded: Option<Payload>,
    /// They changed since it was made.
    changed: bool,
}

/// The keyed state of one task: the groups that it owns.
#[derive(Clone, Debug)]
pub struct KeyedState {
    first: u16,
    groups: Vec<Group>,
    /// The last snapshot, unless a group was restored since.
    last: Option<Arc<[GroupSnapshot]>>,
    rows: Table,
    all: KeyGroups,
    cells: u16,
    /// The group of the current key, counted from `first`, and the position of its row.
    at: u16,
    position: Option<usize>,
    /// The current key and its hash, if it has no row.
    key: Key,
    hash: i32,
    /// What its rows weigh in snapshots.
    sizes: RowSizes,
    /// The keys whose rows changed since they were last asked for; none unless wanted.
    changes: Option<Keys>,
    /// The current key is among them.
    noted: bool,
    /// None unless timers are declared.
    timers: Option<Timers>,
}

/// The encoded part of one key group in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[hot]
pub struct GroupSnapshot {
    /// Which group.
    pub group: KeyGroup,
    /// How many keys it has.
    pub keys: u32,
    /// Its canonical encoding.
    pub data: Payload,
}

/// Puts the snapshot of a group among others, which are in the order of their groups.
pub fn insert_group(groups: &mut Vec<GroupSnapshot>, new: GroupSnapshot) {
    let at = groups.partition_point(|group| group.group < new.group);
    groups.insert(at, new);
}

impl KeyedState {
    /// Empty state for the key groups `range` of `all`, with rows of `cells` cells.
    pub fn new(range: Range<u16>, all: KeyGroups, cells: u16) -> Self {
        let (first, rows) = (range.start, Table::new(range.len(), cells));
        let groups = range.map(|_| Group::default()).collect();
        let (key, hash, at, position) = (Key::new(), 0, 0, None);
        let (sizes, changes, noted, timers) = (RowSizes::Encoded, None, false, None);
        KeyedState {
            first,
            groups,
            last: None,
            rows,
            all,
            cells,
            key,
            hash,
            at,
            position,
            sizes,
            changes,
            noted,
            timers,
        }
    }

    /// Sets the size of its snapshots: `a_key` bytes per key, or else what the cells of its rows
    /// say.
    #[must_use]
    pub fn weighing(mut self, a_key: Option<Size>, cells: &[Cell]) -> Self {
        self.sizes = match a_key {
            Some(Size(bytes)) => RowSizes::Key(bytes),
            None if cells.iter().any(|cell| cell.weight.is_some()) => RowSizes::Cells(cells.into()),
            None => RowSizes::Encoded,
        };
        self
    }

    /// From now on remembers which rows change.
    pub fn track_changes(&mut self) {
        self.changes = Some(Keys::new());
        self.noted = false;
    }

    /// The keys whose rows changed since the last call, in the order of groups and keys, each once.
    /// A row that is gone changed, too. Empty unless changes are tracked.
    pub fn take_changes(&mut self) -> Keys {
        self.noted = false;
        self.changes.as_mut().map(core::mem::take).unwrap_or_default()
    }

    /// Number of keys that have a row.
    pub fn keys(&self) -> u64 {
        self.rows.len() as u64
    }

    /// All keys and rows, in any order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &[Value]> {
        self.rows.entries().flat_map(|(_, key, row)| [key, row])
    }

    /// The row of any key of this task; none if it has none.
    pub fn row(&self, key: &[Value]) -> Option<&[Value]> {
        Some(self.rows.row(self.rows.find(java::deep_hash_code(key.iter()), key)?))
    }

    /// Reads the rows of the keys with these hashes into the processor's cache. It waits for all of
    /// them at once, where executing one tuple after the other would wait for each.
    #[inline(never)]
    pub(crate) fn prefetch(&self, hashes: impl Iterator<Item = i32>) {
        self.rows.prefetch(hashes);
    }

    /// The group of a hash, counted from the first one of the task; none if it is another task's.
    fn own_group(&self, hash: i32) -> Option<u16> {
        self.all.of(hash).checked_sub(self.first).filter(|at| usize::from(*at) < self.groups.len())
    }

    /// Makes the key with this hash the current one and returns its group.
    ///
    /// # Panics
    /// If the key belongs to a group of another task.
    #[inline(always)]
    pub fn select(&mut self, hash: i32, key: &[Value]) -> KeyGroup {
        self.position = self.rows.find(hash, key);
        self.noted = false;
        self.at = match self.position {
            Some(position) => self.rows.group(position),
            None => self.keep_key(hash, key),
        };
        KeyGroup(self.first + self.at)
    }

    /// Only a key that has no row yet is needed again. Returns its group.
    #[inline(never)]
    fn keep_key(&mut self, hash: i32, key: &[Value]) -> u16 {
        self.hash = hash;
        self.key.clear();
        self.key.extend_from_slice(key);
        let foreign = || panic!("key group {} belongs to another task", self.all.of(hash));
        self.own_group(hash).unwrap_or_else(foreign)
    }

    /// The row of any key, empty if it has none; none if the key belongs to another task. The
    /// current key stays.
    pub fn peek(&self, hash: i32, key: &[Value]) -> Option<&[Value]> {
        self.own_group(hash)?;
        Some(self.rows.find(hash, key).map_or(&[], |position| self.rows.row(position)))
    }

    /// The current key's value of a cell; none if it was never set.
    #[inline(always)]
    pub fn get(&self, slot: u16) -> Option<&Value> {
        let position = self.position?;
        self.check(slot);
        let value = self.rows.cell(position, slot);
        (!matches!(value, Value::Null)).then_some(value)
    }

    /// Sets the current key's value of a cell.
    ///
    /// # Panics
    /// If the cell is not declared.
    #[inline(always)]
    pub fn put(&mut self, slot: u16, value: Value) {
        self.check(slot);
        let position = match self.position {
            Some(position) if self.changes.is_none() => position,
            _ => self.row_to_change(),
        };
        self.groups[usize::from(self.at)].changed = true;
        self.rows.cell_mut(position, slot).set(value);
    }

    /// Notes that the current key's row changes, and makes it if there is none.
    #[inline(never)]
    fn row_to_change(&mut self) -> usize {
        self.note_change();
        *self.position.get_or_insert_with(|| self.rows.insert((self.hash, self.at), &self.key))
    }

    #[inline(always)]
    fn check(&self, slot: u16) {
        if slot >= self.cells {
            undeclared(slot);
        }
    }

    /// Hands out the current key's value of a cell, to be changed in place; null is none. A row of
    /// which nothing is left is gone.
    ///
    /// # Panics
    /// If the cell is not declared.
    pub fn update(&mut self, slot: u16, change: &mut dyn FnMut(&mut Value)) {
        self.check(slot);
        let Some(position) = self.position else {
            let mut value = Value::Null;
            change(&mut value);
            if !matches!(value, Value::Null) {
                self.put(slot, value);
            }
            return;
        };
        self.note_change();
        self.groups[usize::from(self.at)].changed = true;
        let row = self.rows.row_mut(position);
        change(&mut row[usize::from(slot)]);
        if row.iter().all(|value| matches!(value, Value::Null)) {
            self.clear();
        }
    }

    /// Forgets the current key's row, but for its timers.
    pub fn clear(&mut self) {
        if self.position.is_none() {
            return;
        }
        self.note_change();
        if let Some(slot) = self.timers_cell().filter(|slot| self.get(*slot).is_some()) {
            let rest = (0..self.cells).filter(|of| *of != slot);
            return rest.for_each(|of| self.put(of, Value::Null));
        }
        if let Some(position) = self.position.take() {
            self.groups[usize::from(self.at)].changed = true;
            (self.hash, self.key) = self.rows.remove(position);
        }
    }

    /// Notes that the current key's row changes, if somebody wants to know.
    #[inline]
    fn note_change(&mut self) {
        let Some(changes) = self.changes.as_mut().filter(|_| !self.noted) else { return };
        self.noted = true;
        let key = self.position.map_or(&self.key[..], |position| self.rows.key(position));
        changes.insert((KeyGroup(self.first + self.at), key.to_vec()));
    }

    /// Encodes the groups that are not empty, in order. Groups unchanged since the last call share
    /// their encoding with it, and so does the list if none has changed.
    pub fn snapshot(&mut self) -> Arc<[GroupSnapshot]> {
        if let Some(last) = &self.last
            && !self.groups.iter().any(|group| group.changed)
        {
            return Arc::clone(last);
        }
        let (mut all, mut scratch) =
            (Vec::with_capacity(self.groups.len().min(self.rows.len())), Vec::new());
        for at in 0..self.groups.len() as u16 {
            match self.rows.keys(at) {
                0 => self.groups[usize::from(at)] = Group::default(),
                keys => {
                    let (group, data) = (KeyGroup(self.first + at), self.encode(at, &mut scratch));
                    all.push(GroupSnapshot { group, keys, data });
                }
            }
        }
        Arc::clone(self.last.insert(all.into()))
    }

    fn encode(&mut self, at: u16, scratch: &mut Vec<u8>) -> Payload {
        let group = &self.groups[usize::from(at)];
        let last = match &group.encoded {
            Some(encoded) if !group.changed => return encoded.clone(),
            last => last.as_ref().map_or(&[][..], Payload::bytes),
        };
        scratch.clear();
        scratch.reserve(2 * last.len());
        self.rows.encode(at, last, scratch);
        let encoded = self.weigh(at, Payload::new(&scratch[..]));
        self.groups[usize::from(at)] = Group { encoded: Some(encoded.clone()), changed: false };
        encoded
    }

    /// An encoding of a group that weighs what its rows weigh.
    fn weigh(&mut self, at: u16, encoding: Payload) -> Payload {
        match &self.sizes {
            RowSizes::Encoded => encoding,
            sizes => encoding.weighed(self.rows.rows_of(at).filter_map(|row| sizes.of(row)).sum()),
        }
    }

    /// Replaces the contents of a group by a snapshot's, whose rows have the declared cells.
    ///
    /// # Errors
    /// False if the group is not this task's, or its data is not an encoding of such rows.
    #[must_use]
    pub fn restore(&mut self, snapshot: &GroupSnapshot) -> bool {
        self.restore_rows(snapshot, None)
    }

    /// As [`KeyedState::restore`], from rows with the cells that the mapping was made for.
    ///
    /// # Errors
    /// As there.
    #[must_use]
    pub fn restore_mapped(&mut self, snapshot: &GroupSnapshot, mapping: &Mapping) -> bool {
        self.restore_rows(snapshot, Some(mapping).filter(|mapping| !mapping.is_identity()))
    }

    fn restore_rows(&mut self, snapshot: &GroupSnapshot, mapping: Option<&Mapping>) -> bool {
        let at = snapshot.group.0.checked_sub(self.first);
        let Some(at) = at.filter(|at| usize::from(*at) < self.groups.len()) else { return false };
        if !self.rows.decode(at, snapshot.data.bytes(), mapping) {
            return false;
        }
        let encoded = mapping.is_none().then(|| self.weigh(at, snapshot.data.clone()));
        self.groups[usize::from(at)] = Group { changed: encoded.is_none(), encoded };
        (self.position, self.last) = (None, None);
        self.forget_timers();
        true
    }
}

#[cold]
#[inline(never)]
fn undeclared(slot: u16) -> ! {
    panic!("state cell {slot} is not declared")
}

/// What rows weigh in snapshots.
#[derive(Clone, Debug)]
enum RowSizes {
    /// Their bytes.
    Encoded,
    /// What the declared cells say, of which one has a weight.
    Cells(Arc<[Cell]>),
    /// Each the same.
    Key(u64),
}

impl RowSizes {
    /// The weight of a row; none if that is its bytes.
    fn of(&self, row: &[Value]) -> Option<u64> {
        match self {
            RowSizes::Encoded => None,
            RowSizes::Cells(cells) => {
                Some(cells.iter().zip(row).map(|(cell, value)| cell.size(value)).sum())
            }
            RowSizes::Key(bytes) => Some(*bytes),
        }
    }
}

/// Appends a row: the number of values as `u16`, then each one.
#[inline(always)]
pub(crate) fn encode_values(values: &[Value], out: &mut Vec<u8>) {
    out.extend_from_slice(&(values.len() as u16).to_le_bytes());
    for value in values {
        value.encode(out);
    }
}

pub(crate) fn decode_values(bytes: &mut &[u8]) -> Option<Vec<Value>> {
    let mut values = Vec::new();
    decode_onto(&mut values, bytes)?;
    Some(values)
}

/// Appends the values of a row, and says how many there are.
#[inline(always)]
fn decode_onto(values: &mut Vec<Value>, bytes: &mut &[u8]) -> Option<usize> {
    let (count, rest) = bytes.split_first_chunk::<2>()?;
    *bytes = rest;
    let count = usize::from(u16::from_le_bytes(*count));
    for _ in 0..count {
        Value::decode_with(bytes, |value| values.push(value))?;
    }
    Some(count)
}
