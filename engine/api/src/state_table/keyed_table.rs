//! Hash table of a task's rows that can also list the keys of each key group in order.
//!
//! The entries of all groups share one vector, so that a lookup touches little memory. An
//! open-addressing index, which is never iterated, maps hashes to entries. Keys are sorted lazily,
//! when a snapshot is taken. Each entry records its byte range in the last encoding of its group,
//! so that the next encoding can copy unchanged rows.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::schema::Mapping;
use crate::grouping::java;
use crate::state_table::values::{decode_onto, encode_values};
use crate::value::{Value, compare_keys, needs_prefetch, prefetch, rank};

/// Marks an unused bucket of the index.
const EMPTY: u32 = 0;

/// Keys and their rows.
///
/// Invariants: `index.len()` is zero, or a power of two and at least twice the number of entries.
/// `values` has `width` elements per entry. Each of the first `listed` entries is in the `order` of
/// its group, unless that group is stale.
#[derive(Clone, Debug)]
pub(super) struct Table {
    entries: Vec<Entry>,
    /// The key of each entry followed by its row, padded with nulls to `width`.
    values: Vec<Value>,
    width: usize,
    /// Buckets: [`EMPTY`], or an entry's position plus one in the low `log2(index.len())` bits. The
    /// high bits are those of its [`spread`] hash, so that a lookup rarely reads another entry.
    index: Vec<u32>,
    cells: usize,
    groups: Vec<GroupEntries>,
    listed: usize,
    has_stale_group: bool,
}

#[derive(Clone, Debug, Default)]
struct GroupEntries {
    keys: u32,
    /// The [`rank`] of each key, and its position. The first `sorted` of them are in key order.
    order: Vec<(u32, u32)>,
    sorted: usize,
    /// Whether an entry was removed or moved, so that `order` must be rebuilt.
    is_stale: bool,
}

/// Metadata of a key and its row.
#[derive(Clone, Debug)]
struct Entry {
    hash: i32,
    /// Key group, relative to the task's first group.
    group: u16,
    key_len: u16,
    /// Offset of the entry in the last encoding of its group.
    encoded_offset: u32,
    /// Length of the entry in the last encoding; 0 if the row has changed since.
    encoded_len: u32,
}

impl Table {
    /// Creates an empty table with `groups` key groups and `cells` cells per row.
    pub(super) fn new(groups: usize, cells: u16) -> Self {
        Table {
            entries: Vec::new(),
            values: Vec::new(),
            width: 0,
            index: Vec::new(),
            cells: cells.into(),
            groups: vec![GroupEntries::default(); groups],
            listed: 0,
            has_stale_group: false,
        }
    }

    /// Replaces the rows of a group by those of a canonical encoding, converted by `mapping` if one
    /// is given. Returns false and changes nothing if the encoding is malformed or its keys are not
    /// sorted.
    pub(super) fn decode(&mut self, group: u16, data: &[u8], mapping: Option<&Mapping>) -> bool {
        let (mut entries, mut values) = (Vec::new(), Vec::new());
        if self.parse_group(group, data, mapping, &mut entries, &mut values).is_none() {
            return false;
        }
        for position in (0..self.len()).rev() {
            if self.key_count(group) == 0 {
                break;
            } else if self.group(position) == group {
                self.remove(position);
            }
        }
        let in_order = !self.has_stale_group;
        let first = self.len();
        self.groups[usize::from(group)].order.reserve(entries.len() + entries.len() / 4);
        // The other groups will probably be restored next and have a similar size.
        let others = if first == 0 { entries.len() * self.groups.len() } else { 0 };
        self.reserve(entries.len() + others.min(1 << 16));
        let width = entries.first().map_or(0, |entry| usize::from(entry.key_len) + self.cells);
        if first == 0 {
            self.width = width;
            self.values.reserve(self.entries.capacity() * width);
        }
        if width == self.width && entries.iter().all(|entry| entry.key_len == entries[0].key_len) {
            self.values.append(&mut values);
            entries.into_iter().for_each(|entry| self.push_unchecked(entry));
        } else {
            let mut values = values.into_iter();
            for entry in entries {
                self.values.extend(values.by_ref().take(usize::from(entry.key_len) + self.cells));
                self.push(entry);
            }
        }
        if in_order {
            self.update_group_lists();
            let members = &mut self.groups[usize::from(group)];
            members.sorted = members.order.len();
        }
        true
    }

    /// Reads the entries and values of an encoding.
    fn parse_group(
        &self,
        group: u16,
        data: &[u8],
        mapping: Option<&Mapping>,
        entries: &mut Vec<Entry>,
        values: &mut Vec<Value>,
    ) -> Option<()> {
        let stored = mapping.map_or(self.cells, Mapping::stored_cells);
        let (count, mut bytes) = data.split_first_chunk::<4>()?;
        let count = u32::from_le_bytes(*count) as usize;
        // A row takes at least 4 bytes and a value at least 1, which bounds a corrupted count.
        entries.reserve(count.min(bytes.len() / 4));
        values.reserve((count * (1 + stored)).min(bytes.len()));
        let mut previous_key = None;
        for _ in 0..count {
            let (from, start) = (data.len() - bytes.len(), values.len());
            let key_len = decode_onto(values, &mut bytes)?;
            if decode_onto(values, &mut bytes)? != stored {
                return None;
            }
            let mut len = data.len() - bytes.len() - from;
            if let Some(mapping) = mapping {
                let row = mapping.apply(&values[start + key_len..]);
                if row.iter().all(|cell| *cell == Value::Null) {
                    values.truncate(start);
                    continue;
                }
                values.truncate(start + key_len);
                values.extend(row);
                len = 0;
            }
            let current_key = &values[start..start + key_len];
            if let Some(last) = previous_key.replace(start..start + key_len) {
                compare_keys(&values[last], current_key).is_lt().then_some(())?;
            }
            let hash = java::deep_hash_code(current_key.iter());
            let (key_len, encoded_offset, encoded_len) = (key_len as u16, from as u32, len as u32);
            entries.push(Entry { hash, group, key_len, encoded_offset, encoded_len });
        }
        bytes.is_empty().then_some(())
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn key_count(&self, group: u16) -> u32 {
        self.groups[usize::from(group)].keys
    }

    #[inline(always)]
    pub(super) fn group(&self, position: usize) -> u16 {
        self.entries[position].group
    }

    pub(super) fn hash(&self, position: usize) -> i32 {
        self.entries[position].hash
    }

    /// The position of a key's entry.
    #[inline(always)]
    pub(super) fn find(&self, hash: i32, key: &[Value]) -> Option<usize> {
        let mask = self.index.len().checked_sub(1)?;
        let spread = spread(hash);
        let mut at = spread & mask;
        loop {
            let link = self.index[at] as usize;
            if link == EMPTY as usize {
                return None;
            }
            // True if the high bits, which come from the hash, are equal.
            if link ^ spread <= mask {
                let position = (link & mask).wrapping_sub(1);
                // Most keys have one value.
                let is_match = match key {
                    [value] => {
                        self.values[position.wrapping_mul(self.width)] == *value
                            && self.entries[position].key_len == 1
                    }
                    values => self.key(position) == values,
                };
                if is_match {
                    return Some(position);
                }
            }
            at = (at + 1) & mask;
        }
    }

    pub(super) fn has_many_lists(&self) -> bool {
        self.len() > 0 && needs_prefetch(self.len(), self.key_and_row(self.len() / 2))
    }

    fn key_and_row(&self, position: usize) -> &[Value] {
        &self.values[position * self.width..][..self.width]
    }

    /// Loads the first candidate entry of each hash into the CPU cache.
    #[inline(always)]
    pub(super) fn prefetch(&self, hashes: impl Iterator<Item = i32>) {
        let Some(mask) = self.index.len().checked_sub(1) else { return };
        if self.has_many_lists() {
            let positions = Vec::from_iter(hashes.filter_map(|hash| self.with_hash(hash).next()));
            return prefetch(positions.into_iter().map(|at| self.key_and_row(at)));
        }
        // Safe Rust has no prefetch instruction: read a little of each entry instead.
        let mut read = 0;
        for hash in hashes {
            let position = (self.index[spread(hash) & mask] as usize & mask).saturating_sub(1);
            let first = position.wrapping_mul(self.width);
            if let Some(entry) = self.entries.get(position)
                && let Some([key, .., cell]) =
                    self.values.get(first..first.wrapping_add(self.width))
            {
                read ^= entry.key_len
                    ^ u16::from(matches!(key, Value::Null) ^ matches!(cell, Value::Null));
            }
        }
        core::hint::black_box(read);
    }

    /// Returns the bucket value for an entry: the high bits of its hash, and its position.
    fn bucket_value(&self, hash: i32, position: usize) -> u32 {
        (spread(hash) & !(self.index.len() - 1) | (position + 1)) as u32
    }

    /// Returns the position of the entry that a bucket value refers to.
    fn position_in(&self, link: u32) -> usize {
        (link as usize & (self.index.len() - 1)) - 1
    }

    pub(super) fn with_hash(&self, hash: i32) -> impl Iterator<Item = usize> {
        let mask = self.index.len().wrapping_sub(1);
        let buckets =
            (0..self.index.len()).map(move |n| (spread(hash) & mask).wrapping_add(n) & mask);
        let links = buckets.map(|at| self.index[at]).take_while(|link| *link != EMPTY);
        let positions = links.map(|link| self.position_in(link));
        positions.filter(move |position| self.entries[*position].hash == hash)
    }

    #[inline(always)]
    pub(super) fn key(&self, position: usize) -> &[Value] {
        &self.values[position * self.width..][..usize::from(self.entries[position].key_len)]
    }

    #[inline(always)]
    fn row_start(&self, position: usize) -> usize {
        position * self.width + usize::from(self.entries[position].key_len)
    }

    #[inline(always)]
    pub(super) fn row(&self, position: usize) -> &[Value] {
        &self.values[self.row_start(position)..][..self.cells]
    }

    #[inline(always)]
    pub(super) fn cell(&self, position: usize, slot: u16) -> &Value {
        &self.values[self.row_start(position) + usize::from(slot)]
    }

    /// Returns a cell for writing, and marks its row as changed.
    #[inline(always)]
    pub(super) fn cell_mut(&mut self, position: usize, slot: u16) -> &mut Value {
        let at = self.row_start(position) + usize::from(slot);
        self.entries[position].encoded_len = 0;
        &mut self.values[at]
    }

    /// Returns a row for writing, and marks it as changed.
    pub(super) fn row_mut(&mut self, position: usize) -> &mut [Value] {
        let start = self.row_start(position);
        self.entries[position].encoded_len = 0;
        &mut self.values[start..][..self.cells]
    }

    /// All keys and rows with their groups, in no particular order.
    pub(super) fn entries(&self) -> impl Iterator<Item = (u16, &[Value], &[Value])> {
        (0..self.len()).map(|at| (self.group(at), self.key(at), self.row(at)))
    }

    /// The rows of a group, in no particular order.
    pub(super) fn rows_of(&mut self, group: u16) -> impl Iterator<Item = &[Value]> {
        self.update_group_lists();
        self.groups[usize::from(group)].order.iter().map(|(_, at)| self.row(*at as usize))
    }

    /// Inserts a new key with a row of nulls, and returns its position.
    pub(super) fn insert(&mut self, hash: i32, group: u16, key: &[Value]) -> usize {
        self.values.extend_from_slice(key);
        self.values.extend(core::iter::repeat_with(|| Value::Null).take(self.cells));
        self.push(Entry {
            hash,
            group,
            key_len: key.len() as u16,
            encoded_offset: 0,
            encoded_len: 0,
        });
        self.len() - 1
    }

    /// Adds the entry for the values just appended, padding them or widening the table as needed.
    fn push(&mut self, entry: Entry) {
        let (position, needed) = (self.len(), usize::from(entry.key_len) + self.cells);
        match position {
            0 => self.width = needed,
            _ if needed > self.width => self.widen(needed),
            _ if needed < self.width => {
                self.values.resize((position + 1) * self.width, Value::Null)
            }
            _ => {}
        }
        self.reserve(1);
        self.push_unchecked(entry);
    }

    /// Adds an entry whose values are already laid out. The index must have room.
    #[inline(always)]
    fn push_unchecked(&mut self, entry: Entry) {
        self.groups[usize::from(entry.group)].keys += 1;
        self.insert_bucket(entry.hash, self.len());
        self.entries.push(entry);
    }

    /// Increases the number of values per entry to `width`.
    #[cold]
    fn widen(&mut self, width: usize) {
        let new = self.values.split_off(self.len() * self.width);
        let mut old = core::mem::take(&mut self.values).into_iter();
        for entry in 1..=self.len() {
            self.values.extend(old.by_ref().take(self.width));
            self.values.resize(entry * width, Value::Null);
        }
        self.values.extend(new);
        self.width = width;
    }

    fn insert_bucket(&mut self, hash: i32, position: usize) {
        let mask = self.index.len() - 1;
        let mut at = spread(hash) & mask;
        while self.index[at] != EMPTY {
            at = (at + 1) & mask;
        }
        self.index[at] = self.bucket_value(hash, position);
    }

    /// Reserves capacity for `more` entries, rebuilding the index if necessary.
    fn reserve(&mut self, more: usize) {
        self.entries.reserve(more);
        let room = 2 * (self.len() + more);
        if self.index.len() < room {
            self.index = vec![EMPTY; room.next_power_of_two().max(8)];
            (0..self.len())
                .for_each(|position| self.insert_bucket(self.entries[position].hash, position));
        }
    }

    /// Removes the entry at a position and returns its hash and key.
    pub(super) fn remove(&mut self, position: usize) -> (i32, Vec<Value>) {
        let (hash, key) = (self.entries[position].hash, self.key(position).to_vec());
        let last = self.len() - 1;
        self.remove_bucket(position);
        if position != last {
            let bucket = self.bucket_of(last);
            self.index[bucket] = self.bucket_value(self.entries[last].hash, position);
        }
        for at in 0..self.width {
            self.values.swap(position * self.width + at, last * self.width + at);
        }
        self.values.truncate(last * self.width);
        self.groups[usize::from(self.entries[last].group)].is_stale = true;
        let members = &mut self.groups[usize::from(self.entries.swap_remove(position).group)];
        (members.keys, members.is_stale) = (members.keys - 1, true);
        (self.listed, self.has_stale_group) = (self.listed.min(last), true);
        if 8 * last + 64 < self.entries.capacity() {
            // Release the memory of removed entries.
            self.entries.shrink_to_fit();
            self.values.shrink_to_fit();
            self.index = Vec::new();
            self.reserve(0);
        }
        (hash, key)
    }

    fn bucket_of(&self, position: usize) -> usize {
        let mask = self.index.len() - 1;
        let mut at = spread(self.entries[position].hash) & mask;
        while self.position_in(self.index[at]) != position {
            at = (at + 1) & mask;
        }
        at
    }

    /// Removes an entry from the index by backward-shift deletion.
    fn remove_bucket(&mut self, position: usize) {
        let mask = self.index.len() - 1;
        let mut hole = self.bucket_of(position);
        let mut at = (hole + 1) & mask;
        while self.index[at] != EMPTY {
            let home = spread(self.entries[self.position_in(self.index[at])].hash) & mask;
            if at.wrapping_sub(home) & mask >= at.wrapping_sub(hole) & mask {
                self.index[hole] = self.index[at];
                hole = at;
            }
            at = (at + 1) & mask;
        }
        self.index[hole] = EMPTY;
    }

    /// Adds new entries to the `order` of their groups, and rebuilds that of stale groups.
    fn update_group_lists(&mut self) {
        let stale = core::mem::take(&mut self.has_stale_group);
        if stale {
            for members in self.groups.iter_mut().filter(|members| members.is_stale) {
                members.order.clear();
                members.sorted = 0;
            }
        }
        for position in if stale { 0 } else { self.listed }..self.len() {
            let group = usize::from(self.entries[position].group);
            if self.groups[group].is_stale || position >= self.listed {
                let member = (rank(self.key(position)), position as u32);
                self.groups[group].order.push(member);
            }
        }
        if stale {
            self.groups.iter_mut().for_each(|members| members.is_stale = false);
        }
        self.listed = self.len();
    }

    #[inline(never)]
    fn compare(&self, one: usize, other: usize) -> Ordering {
        compare_keys(self.key(one), self.key(other))
    }

    /// Brings the order of a group's keys up to date.
    fn sort(&mut self, group: usize) {
        self.update_group_lists();
        let GroupEntries { order, sorted, .. } = &mut self.groups[group];
        let (mut order, sorted_len) = (core::mem::take(order), *sorted);
        let compare = |&(a_rank, a): &(u32, u32), &(b_rank, b): &(u32, u32)| {
            a_rank.cmp(&b_rank).then_with(|| self.compare(a as usize, b as usize))
        };
        if order.len() - sorted_len > 32 {
            // Keys are unique, so stability does not matter, but this sort exploits sorted runs.
            order.sort_by(compare);
        } else {
            for new in sorted_len..order.len() {
                let member = order[new];
                let place = order[..new].partition_point(|other| compare(other, &member).is_lt());
                order.copy_within(place..new, place + 1);
                order[place] = member;
            }
        }
        (self.groups[group].sorted, self.groups[group].order) = (order.len(), order);
    }

    /// Writes the canonical encoding of a group to `out`, which must be empty. Unchanged rows are
    /// copied from `previous`, the encoding that was last produced or restored.
    pub(super) fn encode(&mut self, group: u16, previous: &[u8], out: &mut Vec<u8>) {
        self.sort(group.into());
        let GroupEntries { keys, order, .. } = &self.groups[usize::from(group)];
        if self.has_many_lists() {
            let changed = order
                .iter()
                .map(|(_, at)| *at as usize)
                .filter(|at| self.entries[*at].encoded_len == 0);
            prefetch(changed.map(|at| self.key_and_row(at)));
        }
        out.extend_from_slice(&keys.to_le_bytes());
        // Rows that are still adjacent are copied as one run.
        let mut run = 0..0;
        for (_, at) in order {
            let entry = &mut self.entries[*at as usize];
            let last_from = entry.encoded_offset as usize;
            let changed = entry.encoded_len == 0;
            if changed || last_from != run.end {
                out.extend_from_slice(&previous[run]);
                run = last_from..last_from;
            }
            let from = out.len() + run.len();
            if changed {
                let values = &self.values[*at as usize * self.width..]
                    [..usize::from(entry.key_len) + self.cells];
                let (key, row) = values.split_at(usize::from(entry.key_len));
                encode_values(key, out);
                encode_values(row, out);
                run = 0..0;
                entry.encoded_len = (out.len() - from) as u32;
            } else {
                run.end += entry.encoded_len as usize;
            }
            entry.encoded_offset = from as u32;
        }
        out.extend_from_slice(&previous[run]);
    }
}

/// Mixes a hash (Fibonacci hashing), because adjacent keys have adjacent hashes.
#[inline]
const fn spread(hash: i32) -> usize {
    ((hash as u32 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize
}
