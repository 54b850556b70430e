//! The rows of a task: a table that finds a key by its hash, and lists the keys of each group in
//! order.
//!
//! Entries of all groups lie in one list, because a search then reads little memory; an
//! open-addressing index, never iterated, leads from a hash to an entry. The order by key is
//! brought up to date when a snapshot asks for it. Each entry knows where it lies in the encoding
//! of its group that was made last, so that the next one copies what did not change.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::schema::Mapping;
use super::{decode_onto, encode_values};
use crate::api::value::{Value, compare_keys, rank};
use crate::grouping::java;

/// The place in the index that leads nowhere.
const EMPTY: u32 = 0;

/// Keys and their rows.
///
/// Invariants: `index.len()` is a power of two, at least twice the number of entries, or zero;
/// `values` are `width` per entry; each of the first `listed` entries is in the order of its group,
/// unless that is stale.
#[derive(Clone, Debug)]
pub(super) struct Table {
    entries: Vec<Entry>,
    /// The key of each entry, then its row; nulls fill up what is shorter than others.
    values: Vec<Value>,
    width: usize,
    /// [`EMPTY`], or one past an entry's position, in as many bits as the places of the index have.
    /// The bits above are those of its [`spread`] hash: a search reads no other entry.
    index: Vec<u32>,
    /// Number of cells in a row.
    cells: usize,
    groups: Vec<Members>,
    listed: usize,
    /// Some group is stale.
    stale: bool,
}

/// The entries of a group.
#[derive(Clone, Debug, Default)]
struct Members {
    keys: u32,
    /// The [`rank`] of each key, and its position. The first `sorted` of them are in key order.
    order: Vec<(u32, u32)>,
    sorted: usize,
    /// One of them was removed, or has moved: they have to be listed again.
    stale: bool,
}

/// What there is to know of a key and its row.
#[derive(Clone, Debug)]
struct Entry {
    hash: i32,
    /// Its group, counted from the first one of the task.
    group: u16,
    /// Number of values in the key.
    key: u16,
    /// The bytes that the last encoding has of it; none if it has changed since.
    from: u32,
    len: u32,
}

impl Table {
    /// No rows, in this number of groups. Rows have `cells` cells.
    pub(super) fn new(groups: usize, cells: u16) -> Self {
        Table {
            entries: Vec::new(),
            values: Vec::new(),
            width: 0,
            index: Vec::new(),
            cells: cells.into(),
            groups: vec![Members::default(); groups],
            listed: 0,
            stale: false,
        }
    }

    /// Replaces the rows of a group by those of a canonical encoding, which have the declared
    /// cells, or those that the mapping was made for. False if it is no such encoding; the order of
    /// its keys is part of that. Then nothing has changed.
    pub(super) fn decode(&mut self, group: u16, data: &[u8], mapping: Option<&Mapping>) -> bool {
        let (mut entries, mut values) = (Vec::new(), Vec::new());
        if self.read(group, data, mapping, (&mut entries, &mut values)).is_none() {
            return false;
        }
        for position in (0..self.len()).rev() {
            if self.keys(group) == 0 {
                break;
            } else if self.group(position) == group {
                self.remove(position);
            }
        }
        let in_order = !self.stale;
        let first = self.len();
        self.groups[usize::from(group)].order.reserve(entries.len() + entries.len() / 4);
        // The other groups are likely to follow, and to be about as large.
        let others = if first == 0 { entries.len() * self.groups.len() } else { 0 };
        self.make_room(entries.len() + others.min(1 << 16));
        let width = entries.first().map_or(0, |entry| usize::from(entry.key) + self.cells);
        if first == 0 {
            self.width = width;
            self.values.reserve(self.entries.capacity() * width);
        }
        if width == self.width && entries.iter().all(|entry| entry.key == entries[0].key) {
            self.values.append(&mut values);
            entries.into_iter().for_each(|entry| self.add(entry));
        } else {
            let mut values = values.into_iter();
            for entry in entries {
                self.values.extend(values.by_ref().take(usize::from(entry.key) + self.cells));
                self.push(entry);
            }
        }
        if in_order {
            self.list();
            let members = &mut self.groups[usize::from(group)];
            members.sorted = members.order.len();
        }
        true
    }

    /// Reads the entries and values of an encoding.
    fn read(
        &self,
        group: u16,
        data: &[u8],
        mapping: Option<&Mapping>,
        (entries, values): (&mut Vec<Entry>, &mut Vec<Value>),
    ) -> Option<()> {
        let stored = mapping.map_or(self.cells, Mapping::stored);
        let (count, mut bytes) = data.split_first_chunk::<4>()?;
        let count = u32::from_le_bytes(*count) as usize;
        // A row takes two counts at least, and a value a byte: what says that it has more has less.
        entries.reserve(count.min(bytes.len() / 4));
        values.reserve((count * (1 + stored)).min(bytes.len()));
        let mut last = None;
        for _ in 0..count {
            let (from, start) = (data.len() - bytes.len(), values.len());
            let key = decode_onto(values, &mut bytes)?;
            if decode_onto(values, &mut bytes)? != stored {
                return None;
            }
            let mut len = data.len() - bytes.len() - from;
            if let Some(mapping) = mapping {
                let row = mapping.apply(&values[start + key..]);
                values.truncate(start + key);
                values.extend(row);
                len = 0;
            }
            let own = &values[start..start + key];
            if let Some(last) = last.replace(start..start + key) {
                compare_keys(&values[last], own).is_lt().then_some(())?;
            }
            let (hash, key) = (java::deep_hash_code(own.iter()), key as u16);
            entries.push(Entry { hash, group, key, from: from as u32, len: len as u32 });
        }
        bytes.is_empty().then_some(())
    }

    /// Number of keys.
    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Number of keys in a group.
    pub(super) fn keys(&self, group: u16) -> u32 {
        self.groups[usize::from(group)].keys
    }

    /// The group of the entry at a position.
    #[inline(always)]
    pub(super) fn group(&self, position: usize) -> u16 {
        self.entries[position].group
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
            if link ^ spread <= mask {
                let position = (link & mask).wrapping_sub(1);
                // Most keys have one value.
                let is_it = match key {
                    [value] => {
                        self.values[position.wrapping_mul(self.width)] == *value
                            && self.entries[position].key == 1
                    }
                    values => self.key(position) == values,
                };
                if is_it {
                    return Some(position);
                }
            }
            at = (at + 1) & mask;
        }
    }

    /// Reads the first entry that a search for each of these hashes would meet.
    #[inline(always)]
    pub(super) fn prefetch(&self, hashes: impl Iterator<Item = i32>) {
        let Some(mask) = self.index.len().checked_sub(1) else { return };
        let mut read = 0;
        for hash in hashes {
            let position = (self.index[spread(hash) & mask] as usize & mask).saturating_sub(1);
            let first = position.wrapping_mul(self.width);
            if let Some(entry) = self.entries.get(position)
                && let Some([key, .., cell]) =
                    self.values.get(first..first.wrapping_add(self.width))
            {
                read ^=
                    entry.key ^ u16::from(matches!(key, Value::Null) ^ matches!(cell, Value::Null));
            }
        }
        core::hint::black_box(read);
    }

    /// What the index has of an entry.
    fn link_to(&self, hash: i32, position: usize) -> u32 {
        (spread(hash) & !(self.index.len() - 1) | (position + 1)) as u32
    }

    /// The position of the entry that a link leads to.
    fn linked(&self, link: u32) -> usize {
        (link as usize & (self.index.len() - 1)) - 1
    }

    /// The positions of all keys with this hash.
    pub(super) fn with_hash(&self, hash: i32) -> impl Iterator<Item = usize> {
        let mask = self.index.len().wrapping_sub(1);
        let places =
            (0..self.index.len()).map(move |n| (spread(hash) & mask).wrapping_add(n) & mask);
        let found = places.map(|at| self.index[at]).take_while(|place| *place != EMPTY);
        let positions = found.map(|place| self.linked(place));
        positions.filter(move |position| self.entries[*position].hash == hash)
    }

    /// The key at a position.
    #[inline(always)]
    pub(super) fn key(&self, position: usize) -> &[Value] {
        &self.values[position * self.width..][..usize::from(self.entries[position].key)]
    }

    /// Where the row at a position begins among the values.
    #[inline(always)]
    fn start(&self, position: usize) -> usize {
        position * self.width + usize::from(self.entries[position].key)
    }

    /// The row at a position.
    #[inline(always)]
    pub(super) fn row(&self, position: usize) -> &[Value] {
        &self.values[self.start(position)..][..self.cells]
    }

    /// A cell of the row at a position.
    #[inline(always)]
    pub(super) fn cell(&self, position: usize, slot: u16) -> &Value {
        &self.values[self.start(position) + usize::from(slot)]
    }

    /// A cell of the row at a position, to be changed.
    #[inline(always)]
    pub(super) fn cell_mut(&mut self, position: usize, slot: u16) -> &mut Value {
        let at = self.start(position) + usize::from(slot);
        self.entries[position].len = 0;
        &mut self.values[at]
    }

    /// The row at a position, to be changed.
    pub(super) fn row_mut(&mut self, position: usize) -> &mut [Value] {
        let start = self.start(position);
        self.entries[position].len = 0;
        &mut self.values[start..][..self.cells]
    }

    /// All keys and rows with their groups, in no particular order.
    pub(super) fn entries(&self) -> impl Iterator<Item = (u16, &[Value], &[Value])> {
        (0..self.len()).map(|at| (self.group(at), self.key(at), self.row(at)))
    }

    /// The rows of a group, in no particular order.
    pub(super) fn rows_of(&mut self, group: u16) -> impl Iterator<Item = &[Value]> {
        self.list();
        self.groups[usize::from(group)].order.iter().map(|(_, at)| self.row(*at as usize))
    }

    /// Adds a key that is not there, with a row of nulls. Returns its position.
    pub(super) fn insert(&mut self, (hash, group): (i32, u16), key: &[Value]) -> usize {
        self.values.extend_from_slice(key);
        self.values.extend(core::iter::repeat_with(|| Value::Null).take(self.cells));
        self.push(Entry { hash, group, key: key.len() as u16, from: 0, len: 0 });
        self.len() - 1
    }

    /// Adds the entry of the last values, which may be more or fewer than those of others.
    fn push(&mut self, entry: Entry) {
        let (position, end) = (self.len(), usize::from(entry.key) + self.cells);
        match position {
            0 => self.width = end,
            _ if end > self.width => self.widen(end),
            _ if end < self.width => self.values.resize((position + 1) * self.width, Value::Null),
            _ => {}
        }
        self.make_room(1);
        self.add(entry);
    }

    /// Adds an entry whose values are in their place, and for which the index has room.
    #[inline(always)]
    fn add(&mut self, entry: Entry) {
        self.groups[usize::from(entry.group)].keys += 1;
        self.link(entry.hash, self.len());
        self.entries.push(entry);
    }

    /// Gives all entries more room.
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

    fn link(&mut self, hash: i32, position: usize) {
        let mask = self.index.len() - 1;
        let mut at = spread(hash) & mask;
        while self.index[at] != EMPTY {
            at = (at + 1) & mask;
        }
        self.index[at] = self.link_to(hash, position);
    }

    /// Makes room for more entries.
    fn make_room(&mut self, more: usize) {
        self.entries.reserve(more);
        let room = 2 * (self.len() + more);
        if self.index.len() < room {
            self.index = vec![EMPTY; room.next_power_of_two().max(8)];
            (0..self.len()).for_each(|position| self.link(self.entries[position].hash, position));
        }
    }

    /// Removes the entry at a position and returns its hash and key.
    pub(super) fn remove(&mut self, position: usize) -> (i32, Vec<Value>) {
        let (hash, key) = (self.entries[position].hash, self.key(position).to_vec());
        let last = self.len() - 1;
        self.unlink(position);
        if position != last {
            let place = self.place(last);
            self.index[place] = self.link_to(self.entries[last].hash, position);
        }
        for at in 0..self.width {
            self.values.swap(position * self.width + at, last * self.width + at);
        }
        self.values.truncate(last * self.width);
        self.groups[usize::from(self.entries[last].group)].stale = true;
        let members = &mut self.groups[usize::from(self.entries.swap_remove(position).group)];
        (members.keys, members.stale) = (members.keys - 1, true);
        (self.listed, self.stale) = (self.listed.min(last), true);
        if 8 * last + 64 < self.entries.capacity() {
            // Its memory was for those that are gone.
            self.entries.shrink_to_fit();
            self.values.shrink_to_fit();
            self.index = Vec::new();
            self.make_room(0);
        }
        (hash, key)
    }

    /// The place in the index that leads to an entry.
    fn place(&self, position: usize) -> usize {
        let mask = self.index.len() - 1;
        let mut at = spread(self.entries[position].hash) & mask;
        while self.linked(self.index[at]) != position {
            at = (at + 1) & mask;
        }
        at
    }

    /// Takes an entry out of the index: what lies behind it moves up as far as its hash allows.
    fn unlink(&mut self, position: usize) {
        let mask = self.index.len() - 1;
        let mut hole = self.place(position);
        let mut at = (hole + 1) & mask;
        while self.index[at] != EMPTY {
            let home = spread(self.entries[self.linked(self.index[at])].hash) & mask;
            if at.wrapping_sub(home) & mask >= at.wrapping_sub(hole) & mask {
                self.index[hole] = self.index[at];
                hole = at;
            }
            at = (at + 1) & mask;
        }
        self.index[hole] = EMPTY;
    }

    /// Lists all entries in their groups.
    fn list(&mut self) {
        let stale = core::mem::take(&mut self.stale);
        if stale {
            for members in self.groups.iter_mut().filter(|members| members.stale) {
                members.order.clear();
                members.sorted = 0;
            }
        }
        for position in if stale { 0 } else { self.listed }..self.len() {
            let group = usize::from(self.entries[position].group);
            if self.groups[group].stale || position >= self.listed {
                let member = (rank(self.key(position)), position as u32);
                self.groups[group].order.push(member);
            }
        }
        if stale {
            self.groups.iter_mut().for_each(|members| members.stale = false);
        }
        self.listed = self.len();
    }

    #[inline(never)]
    fn compare(&self, one: usize, other: usize) -> Ordering {
        compare_keys(self.key(one), self.key(other))
    }

    /// Brings the order of a group's keys up to date.
    fn sort(&mut self, group: usize) {
        self.list();
        let Members { order, sorted, .. } = &mut self.groups[group];
        let (mut order, known) = (core::mem::take(order), *sorted);
        let compare = |a: &(u32, u32), b: &(u32, u32)| {
            a.0.cmp(&b.0).then_with(|| self.compare(a.1 as usize, b.1 as usize))
        };
        if order.len() - known > 32 {
            // Keys are unique, so stability does not matter; this sort finds what is in order.
            order.sort_by(compare);
        } else {
            for new in known..order.len() {
                let own = order[new];
                let place = order[..new].partition_point(|other| compare(other, &own).is_lt());
                order.copy_within(place..new, place + 1);
                order[place] = own;
            }
        }
        (self.groups[group].sorted, self.groups[group].order) = (order.len(), order);
    }

    /// Appends the canonical encoding of a group to `out`, which is empty. `last` is the one that
    /// was made or taken in before, if there was one: what has not changed is copied from it.
    pub(super) fn encode(&mut self, group: u16, last: &[u8], out: &mut Vec<u8>) {
        self.sort(group.into());
        let Members { keys, order, .. } = &self.groups[usize::from(group)];
        out.extend_from_slice(&keys.to_le_bytes());
        // Neighbours that were neighbours before are copied together.
        let mut run = 0..0;
        for (_, at) in order {
            let entry = &mut self.entries[*at as usize];
            let last_from = entry.from as usize;
            let changed = entry.len == 0;
            if changed || last_from != run.end {
                out.extend_from_slice(&last[run]);
                run = last_from..last_from;
            }
            let from = out.len() + run.len();
            if changed {
                let values = &self.values[*at as usize * self.width..]
                    [..usize::from(entry.key) + self.cells];
                let (key, row) = values.split_at(usize::from(entry.key));
                encode_values(key, out);
                encode_values(row, out);
                run = 0..0;
                entry.len = (out.len() - from) as u32;
            } else {
                run.end += entry.len as usize;
            }
            entry.from = from as u32;
        }
        out.extend_from_slice(&last[run]);
    }
}

/// Neighbouring keys have neighbouring hashes: in the product all bits depend on all.
#[inline]
const fn spread(hash: i32) -> usize {
    ((hash as u32 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize
}
