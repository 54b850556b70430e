//! The in-memory table that holds a task's keyed state, and its snapshots by key group.
//!
//! A *cell* stores one declared state, and its *slot* is its index in a row. A key's row holds one
//! value for each declared cell. All rows are in one table, and a snapshot encodes only the rows
//! that changed since the previous one.
//!
//! Canonical encoding of a group: the number of keys as `u32`, then for each key in order its
//! values (`u16` count, then each value's encoding) and its row (in the same format, with null for
//! an unset cell). All integers are little-endian. The fingerprint of a group is the wrapping sum
//! of the `hash::checksum` of each encoded key with its row, so an oracle hashes only changes.
//!
//! A group's simulated size is that of its encoding, unless a cell declares a weight. Then it is
//! the sum of the weights of the set cells, plus the encodings of cells without a weight; the
//! weights include the keys.
//!
//! [`delta`] encodes the changes since an earlier encoding, [`operator`] holds state that belongs
//! to a task instead of a key, and [`rows`] handles individual rows. [`schema`] describes the
//! states in a snapshot and maps them to the declared ones. [`prefetch`] hides cache misses.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::ManuallyDrop;
use core::ops::Range;

use stormglass_sim::payload::Payload;
use stormglass_sim::units::Size;

use crate::codec::{Decode, Encode, Reader};
use crate::grouping::java;
use crate::ids::KeyGroup;
use crate::state::cell::Cell;
use crate::state::key_groups::KeyGroups;
use crate::value::{Value, clear_row, push_row, rows_equal};

pub mod delta;
mod keyed_table;
pub mod operator;
pub mod prefetch;
mod row_sizes;
pub mod rows;
pub mod schema;
mod splice;
#[cfg(test)]
mod tests;
mod timer_heap;
mod timer_queue;
mod timers;
pub mod values;

use delta::Keys;
use keyed_table::Table;
use row_sizes::RowSizes;
use schema::Mapping;
use timers::Timers;

/// A key: the values of the grouping fields.
pub type Key = Vec<Value>;

/// The cached encoding of one key group.
#[derive(Clone, Debug, Default)]
struct GroupCache {
    /// Last encoding of the group's rows; `None` if there is none.
    encoded: Option<Payload>,
    /// Whether the rows have changed since they were encoded.
    changed: bool,
}

/// Keyed state of one task: the key groups that it owns.
#[derive(Clone, Debug)]
pub struct KeyedState {
    first_group: u16,
    groups: Vec<GroupCache>,
    /// The last snapshot, unless a group was restored since.
    last_snapshot: Option<Arc<[GroupSnapshot]>>,
    rows: Table,
    key_groups: KeyGroups,
    cells: u16,
    /// Group of the current key, relative to `first_group`.
    current_group: u16,
    /// Position of the current key's row, if it has one.
    position: Option<usize>,
    /// The current key, with its hash in `hash`. Valid only if the key has no row.
    key: Key,
    hash: i32,
    sizes: RowSizes,
    /// Keys whose rows changed since the last `take_changes`; `None` unless changes are tracked.
    changes: Option<Keys>,
    /// Whether the current key is already in `changes`.
    is_change_noted: bool,
    /// `None` unless timers are declared.
    timers: Option<Timers>,
}

/// The encoded rows of one key group, or a delta of them.
#[derive(Clone, Debug, PartialEq, Eq, Encode)]
#[hot]
pub struct GroupSnapshot {
    /// The key group.
    pub group: KeyGroup,
    /// Number of keys in `data`.
    pub keys: u32,
    /// Canonical encoding of the group.
    pub data: Payload,
}

impl Decode for GroupSnapshot {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        let (group, keys, size) = Decode::take(reader)?;
        let data = values::group_payload(reader.bytes()?.to_vec()).with_logical_size(size);
        Some(GroupSnapshot { group, keys, data })
    }
}

/// Inserts a group's snapshot into a list that is sorted by key group.
pub fn insert_group(groups: &mut Vec<GroupSnapshot>, new: GroupSnapshot) {
    let index = groups.partition_point(|group| group.group < new.group);
    groups.insert(index, new);
}

impl KeyedState {
    /// Creates an empty state for the key groups in `range`, with `cells` cells per row.
    pub fn new(range: Range<u16>, key_groups: KeyGroups, cells: u16) -> Self {
        KeyedState {
            first_group: range.start,
            rows: Table::new(range.len(), cells),
            groups: range.map(|_| GroupCache::default()).collect(),
            last_snapshot: None,
            key_groups,
            cells,
            key: Key::new(),
            hash: 0,
            current_group: 0,
            position: None,
            sizes: RowSizes::Encoded,
            changes: None,
            is_change_noted: false,
            timers: None,
        }
    }

    /// Sets the simulated size of snapshots: `bytes_per_key`, or else the weights of the cells.
    #[must_use]
    pub fn with_sizes(mut self, bytes_per_key: Option<Size>, cells: &[Cell]) -> Self {
        self.sizes = match bytes_per_key {
            Some(Size(bytes)) => RowSizes::Key(bytes),
            None if cells.iter().any(|cell| cell.weight.is_some()) => RowSizes::Cells(cells.into()),
            None => RowSizes::Encoded,
        };
        self
    }

    /// Starts recording changed keys for [`KeyedState::take_changes`], discarding earlier records.
    pub fn track_changes(&mut self) {
        self.changes = Some(Keys::new());
        self.is_change_noted = false;
    }

    /// Returns the keys whose rows changed or were removed since the last call, sorted by group and
    /// key, without duplicates. Empty unless changes are tracked.
    pub fn take_changes(&mut self) -> Keys {
        self.is_change_noted = false;
        self.changes.as_mut().map(core::mem::take).unwrap_or_default()
    }

    /// Returns the number of keys that have a row.
    pub fn keys(&self) -> u64 {
        self.rows.len() as u64
    }

    /// Returns each key followed by its row. The order of keys is unspecified.
    pub fn values(&self) -> impl Iterator<Item = &[Value]> {
        self.rows.entries().flat_map(|(_, key, row)| [key, row])
    }

    /// Returns a key that has state but no timer, given the slot of the timer cell. Used to detect
    /// leaks.
    pub fn key_without_timer(&self, timer_slot: usize) -> Option<&[Value]> {
        let is_set = |value: &Value| *value != Value::Null;
        let mut rows = self.rows.entries().filter(|(.., row)| row.iter().any(is_set));
        rows.find(|(.., row)| !row.get(timer_slot).is_some_and(is_set)).map(|(_, key, _)| key)
    }

    /// Returns the row of any key of this task, if it has one.
    #[inline]
    pub fn row(&self, key: &[Value]) -> Option<&[Value]> {
        if let Some(position) = self.position.filter(|position| *position < self.rows.len())
            && rows_equal(self.rows.key(position), key)
        {
            return Some(self.rows.row(position));
        }
        Some(self.rows.row(self.rows.find(java::deep_hash_code(key.iter()), key)?))
    }

    /// Prefetches the rows of the keys with these hashes into the CPU cache, so that the cache
    /// misses overlap instead of stalling each tuple.
    #[inline(never)]
    pub fn prefetch(&mut self, hashes: impl Iterator<Item = i32>) {
        // A single miss has nothing to overlap with.
        if hashes.size_hint().1 != Some(1) {
            self.rows.prefetch(hashes);
        }
    }

    /// Returns a hash's key group relative to the task's first, or `None` if another task owns it.
    fn local_group(&self, hash: i32) -> Option<u16> {
        self.key_groups
            .group_of(hash)
            .checked_sub(self.first_group)
            .filter(|index| usize::from(*index) < self.groups.len())
    }

    /// Makes the key with this hash the current one and returns its group.
    ///
    /// # Panics
    /// If the key belongs to a group of another task.
    #[inline(always)]
    pub fn select(&mut self, hash: i32, key: &[Value]) -> KeyGroup {
        self.rows.advance_prefetcher();
        self.position = self.rows.find(hash, key);
        self.is_change_noted = false;
        self.current_group = match self.position {
            Some(position) => self.rows.group(position),
            None => self.store_key(hash, key),
        };
        KeyGroup(self.first_group + self.current_group)
    }

    /// Stores the current key, which is needed only because it has no row yet. Returns its group.
    #[inline(never)]
    fn store_key(&mut self, hash: i32, key: &[Value]) -> u16 {
        self.hash = hash;
        clear_row(&mut self.key);
        push_row(&mut self.key, key);
        let panic_not_owned =
            || panic!("key group {} belongs to another task", self.key_groups.group_of(hash));
        self.local_group(hash).unwrap_or_else(panic_not_owned)
    }

    /// Returns a key's row without changing the current key. The row is empty if the key has none,
    /// and `None` if another task owns the key.
    #[inline]
    pub fn peek(&self, hash: i32, key: &[Value]) -> Option<&[Value]> {
        self.local_group(hash)?;
        Some(self.rows.find(hash, key).map_or(&[], |position| self.rows.row(position)))
    }

    /// Returns the current key's value of a cell, or `None` if it is unset.
    #[inline(always)]
    pub fn get(&self, slot: u16) -> Option<&Value> {
        let position = self.position?;
        self.check_slot(slot);
        let value = self.rows.cell(position, slot);
        (!matches!(value, Value::Null)).then_some(value)
    }

    /// Like [`KeyedState::get`], but mutable, and marks the row as changed. Unlike
    /// [`KeyedState::update`], it does not remove a row that becomes empty.
    #[inline(always)]
    pub fn get_mut(&mut self, slot: u16) -> Option<&mut Value> {
        self.get(slot)?;
        let position = self.begin_write();
        Some(self.rows.cell_mut(position, slot))
    }

    /// Sets the current key's value of a cell.
    ///
    /// # Panics
    /// If the cell is not declared.
    #[inline(always)]
    pub fn put(&mut self, slot: u16, value: Value) {
        // See `Value::set`.
        let value = ManuallyDrop::new(value);
        self.check_slot(slot);
        let position = self.begin_write();
        self.rows.cell_mut(position, slot).set(ManuallyDrop::into_inner(value));
    }

    /// Marks the current key as changed, and returns the position of its row, which may be new.
    #[inline(always)]
    fn begin_write(&mut self) -> usize {
        self.groups[usize::from(self.current_group)].changed = true;
        match self.position {
            Some(position) if self.changes.is_none() => position,
            _ => self.prepare_write(),
        }
    }

    /// Records a change of the current key's row, creates the row if necessary, and returns its
    /// position.
    #[inline(never)]
    fn prepare_write(&mut self) -> usize {
        self.note_change();
        *self
            .position
            .get_or_insert_with(|| self.rows.insert(self.hash, self.current_group, &self.key))
    }

    #[inline(always)]
    fn check_slot(&self, slot: u16) {
        if slot >= self.cells {
            panic_undeclared(slot);
        }
    }

    /// Changes the current key's value of a cell in place; null means unset. A row whose cells are
    /// all null is removed.
    ///
    /// # Panics
    /// If the cell is not declared.
    #[inline]
    pub fn update(&mut self, slot: u16, change: &mut (impl FnMut(&mut Value) + ?Sized)) {
        self.check_slot(slot);
        let Some(position) = self.position else {
            return self.update_new(slot, &mut |value| change(value));
        };
        self.note_change();
        self.groups[usize::from(self.current_group)].changed = true;
        let cell = self.rows.cell_mut(position, slot);
        change(cell);
        if matches!(cell, Value::Null) {
            self.remove_if_empty(position);
        }
    }

    #[inline]
    fn remove_if_empty(&mut self, position: usize) {
        // Without a branch for each cell, because the CPU cannot predict which are set.
        if self
            .rows
            .row(position)
            .iter()
            .fold(true, |is_empty, cell| is_empty & matches!(cell, Value::Null))
        {
            self.clear();
        }
    }

    /// As [`KeyedState::update`], for a key without a row.
    #[inline(never)]
    fn update_new(&mut self, slot: u16, change: &mut dyn FnMut(&mut Value)) {
        let mut value = Value::Null;
        change(&mut value);
        if !matches!(value, Value::Null) {
            self.put(slot, value);
        }
    }

    /// Clears the current key's row, except for its timers.
    pub fn clear(&mut self) {
        if self.position.is_none() {
            return;
        }
        self.note_change();
        // A row with pending timers stays, and only its other cells are cleared.
        if let Some(slot) = self.timers_cell().filter(|slot| self.get(*slot).is_some()) {
            let rest = (0..self.cells).filter(|other| *other != slot);
            return rest.for_each(|other| self.put(other, Value::Null));
        }
        if let Some(position) = self.position.take() {
            self.groups[usize::from(self.current_group)].changed = true;
            // The key stays current, so copy it before its row is removed.
            self.hash = self.rows.hash(position);
            clear_row(&mut self.key);
            push_row(&mut self.key, self.rows.key(position));
            self.rows.remove(position);
        }
    }

    /// Records a change of the current key's row, if changes are tracked.
    #[inline]
    fn note_change(&mut self) {
        if self.changes.is_some() && !self.is_change_noted {
            self.insert_change();
        }
    }

    #[inline(never)]
    fn insert_change(&mut self) {
        let Some(changes) = &mut self.changes else { return };
        self.is_change_noted = true;
        let key = self.position.map_or(&self.key[..], |position| self.rows.key(position));
        changes.insert((KeyGroup(self.first_group + self.current_group), key.to_vec()));
    }

    /// Encodes the non-empty groups, in order. Unchanged groups share their encoding with the
    /// previous snapshot, and the whole list is shared if none has changed.
    pub fn snapshot(&mut self) -> Arc<[GroupSnapshot]> {
        if let Some(last) = &self.last_snapshot
            && !self.groups.iter().any(|group| group.changed)
        {
            return Arc::clone(last);
        }
        let changed = (0..=u16::MAX).zip(&self.groups).filter(|(_, group)| group.changed);
        self.rows.prefetch_changes(changed.map(|(index, _)| index));
        // Update the previous snapshot in place if nothing else refers to it.
        if let Some(mut last) = self.last_snapshot.take()
            && Arc::get_mut(&mut last).is_some_and(|last| self.update_snapshot(last))
        {
            return Arc::clone(self.last_snapshot.insert(last));
        }
        let mut snapshots = Vec::with_capacity(self.groups.len().min(self.rows.len()));
        for local_group in 0..self.groups.len() as u16 {
            match self.rows.key_count(local_group) {
                0 => self.groups[usize::from(local_group)] = GroupCache::default(),
                keys => {
                    let group = KeyGroup(self.first_group + local_group);
                    let data = self.encode(local_group);
                    snapshots.push(GroupSnapshot { group, keys, data });
                }
            }
        }
        Arc::clone(self.last_snapshot.insert(snapshots.into()))
    }

    /// Replaces the changed groups of a snapshot. Returns false if one is new or empty.
    fn update_snapshot(&mut self, snapshots: &mut [GroupSnapshot]) -> bool {
        (0..self.groups.len() as u16).all(|local_group| {
            if !self.groups[usize::from(local_group)].changed {
                return true;
            }
            let group = KeyGroup(self.first_group + local_group);
            let search = snapshots.binary_search_by_key(&group, |snapshot| snapshot.group);
            let (Ok(index), keys @ 1..) = (search, self.rows.key_count(local_group)) else {
                return false;
            };
            snapshots[index] = GroupSnapshot { group, keys, data: self.encode(local_group) };
            true
        })
    }

    /// Returns a group's encoding, from the cache unless its rows have changed.
    fn encode(&mut self, local_group: u16) -> Payload {
        let group = &self.groups[usize::from(local_group)];
        let last = match &group.encoded {
            Some(encoded) if !group.changed => return encoded.clone(),
            last => last.as_ref().map_or(&[][..], Payload::bytes),
        };
        let encoded = self.rows.encode(local_group, last);
        let encoded = self.apply_size(local_group, encoded);
        self.groups[usize::from(local_group)] =
            GroupCache { encoded: Some(encoded.clone()), changed: false };
        encoded
    }

    /// Gives a group's encoding the simulated size of its rows.
    fn apply_size(&self, local_group: u16, encoding: Payload) -> Payload {
        match &self.sizes {
            RowSizes::Encoded => encoding,
            sizes => encoding.with_logical_size(
                self.rows.rows_of(local_group).filter_map(|row| sizes.row_size(row)).sum(),
            ),
        }
    }

    /// Replaces the contents of a group with a snapshot whose rows have the declared cells.
    ///
    /// # Errors
    /// Returns false if another task owns the group, or the data is not a valid encoding of such
    /// rows.
    #[must_use]
    pub fn restore(&mut self, snapshot: &GroupSnapshot) -> bool {
        self.restore_rows(snapshot, None)
    }

    /// Like [`KeyedState::restore`], for a snapshot whose cells `mapping` converts to the declared
    /// ones.
    ///
    /// # Errors
    /// Returns false in the same cases as [`KeyedState::restore`].
    #[must_use]
    pub fn restore_mapped(&mut self, snapshot: &GroupSnapshot, mapping: &Mapping) -> bool {
        self.restore_rows(snapshot, Some(mapping).filter(|mapping| !mapping.is_identity()))
    }

    fn restore_rows(&mut self, snapshot: &GroupSnapshot, mapping: Option<&Mapping>) -> bool {
        let local_group = snapshot.group.0.checked_sub(self.first_group);
        let Some(local_group) =
            local_group.filter(|local_group| usize::from(*local_group) < self.groups.len())
        else {
            return false;
        };
        if !self.rows.decode(local_group, snapshot.data.bytes(), mapping) {
            return false;
        }
        // The snapshot can serve as the cached encoding only if its rows were not converted.
        let encoded =
            mapping.is_none().then(|| self.apply_size(local_group, snapshot.data.clone()));
        self.groups[usize::from(local_group)] = GroupCache { changed: encoded.is_none(), encoded };
        (self.position, self.last_snapshot) = (None, None);
        self.invalidate_timer_index();
        true
    }
}

#[cold]
#[inline(never)]
fn panic_undeclared(slot: u16) -> ! {
    panic!("state cell {slot} is not declared")
}
