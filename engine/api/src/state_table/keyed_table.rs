//! Hash table of a task's rows that can also list the keys of each key group in order.
//!
//! The entries of all groups share one vector, so that a lookup touches little memory. An
//! open-addressing index, which is never iterated, maps hashes to entries. Each group lists its
//! members in the order of its last encoding, and then the new ones. The next encoding sorts only
//! those, and copies the bytes of unchanged rows. If few have changed, it hashes only those.
//!
//! An *entry* is a key with its row, identified by its *position* in that vector. A *member* is the
//! record of an entry in its group's list. A *link* is the value of a bucket of the index. The
//! *weight* of a row is its simulated size in bytes.

use alloc::vec;
use alloc::vec::Vec;

use stormglass_sim::hash::checksum;
use stormglass_sim::payload::Payload;

use super::prefetch::{FlatRows, ListPart, RowPrefetcher, has_many_lists};
use super::row_sizes::{RowSizes, UnweighedCell, WeightCache};
use super::schema::Mapping;
use super::splice::Splice;
use crate::grouping::java;
use crate::state_table::values::{decode_onto, encode_values_at};
use crate::value::{Value, compare_keys, prefetch, push_row, rank, subrank, truncate_row};

/// Marks an unused bucket of the index.
const EMPTY: u32 = 0;
/// Position of a member that is only in the last encoding.
const REMOVED: u32 = u32::MAX;
/// Marks a row that has changed since the last encoding.
const UNENCODED: u8 = 1;
/// Marks the cells that have changed or moved since their simulated sizes were cached: see
/// [`unweighed_mark`].
const UNWEIGHED: u8 = !UNENCODED;
/// A [`Splice`] is cheaper than rehashing a group if it has at least this many rows per changed
/// row.
const ROWS_PER_SPLICE: usize = 8;

/// Returns the bit of a cell in [`UNWEIGHED`]. Cells from the seventh on share a bit.
#[inline(always)]
fn unweighed_mark(slot: usize) -> u8 {
    2 << slot.min(6)
}

/// Keys and their rows.
///
/// Invariants: `index.len()` is zero, or a power of two and at least twice the number of entries.
/// `values` has `width` elements per entry. An entry and its member refer to each other.
#[derive(Clone, Debug)]
pub(super) struct Table {
    entries: Vec<Entry>,
    /// By entry: [`UNENCODED`] and [`UNWEIGHED`].
    changed: Vec<u8>,
    weights: WeightCache,
    /// The key of each entry followed by its row, padded with nulls to `width`.
    values: Vec<Value>,
    width: usize,
    /// Buckets: [`EMPTY`], or an entry's position plus one in the low `log2(index.len())` bits. The
    /// high bits are those of its [`spread`] hash, so that a lookup rarely reads another entry.
    index: Vec<u32>,
    cells: usize,
    groups: Vec<GroupEntries>,
    /// Buffer for merging the members of a group.
    spare: Vec<Member>,
    /// Prefetches rows ahead of the tuples of a batch, or ahead of a snapshot.
    prefetcher: RowPrefetcher,
}

/// The members of one key group.
#[derive(Clone, Debug, Default)]
struct GroupEntries {
    keys: u32,
    /// The first `sorted` members are in key order.
    members: Vec<Member>,
    sorted: usize,
    /// Fingerprint of the last encoding, if this table wrote it and has kept some of its rows.
    fingerprint: Option<u64>,
}

/// An entry as a part of its group's encoding.
#[derive(Clone, Copy, Debug, Default)]
struct Member {
    /// The [`rank`] and the [`subrank`] of the key.
    rank: u32,
    subrank: u64,
    /// Position of the entry, or [`REMOVED`].
    position: u32,
    /// Byte offset in the last encoding. Valid unless the row has changed.
    offset: u32,
    len: u32,
}

/// Metadata of a key and its row.
#[derive(Clone, Debug)]
struct Entry {
    hash: i32,
    /// Key group, relative to the task's first group.
    group: u16,
    key_len: u16,
    /// Index among the members of the group.
    member: u32,
}

impl Table {
    /// Creates an empty table with `groups` key groups and `cells` cells per row.
    pub(super) fn new(groups: usize, cells: u16) -> Self {
        Table {
            entries: Vec::new(),
            changed: Vec::new(),
            weights: WeightCache::default(),
            values: Vec::new(),
            width: 0,
            index: Vec::new(),
            cells: cells.into(),
            groups: vec![GroupEntries::default(); groups],
            spare: Vec::new(),
            prefetcher: RowPrefetcher::default(),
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
        // Remove the group's old rows. Go backwards, because a removal moves the last entry.
        for position in (0..self.len()).rev() {
            if self.key_count(group) == 0 {
                break;
            } else if self.group(position) == group {
                self.remove(position);
            }
        }
        let first = self.len();
        // The other groups will probably be restored next and have a similar size.
        let expected_entries = if first == 0 { entries.len() * self.groups.len() } else { 0 };
        self.reserve(entries.len() + expected_entries.min(1 << 16));
        let mut values = values.into_iter();
        for (entry, encoded) in entries {
            self.values.extend(values.by_ref().take(usize::from(entry.key_len) + self.cells));
            self.push(entry, encoded);
        }
        let group = &mut self.groups[usize::from(group)];
        (group.sorted, group.fingerprint) = (group.members.len(), None);
        true
    }

    /// Reads the entries and values of an encoding.
    fn parse_group(
        &self,
        group: u16,
        data: &[u8],
        mapping: Option<&Mapping>,
        entries: &mut Vec<(Entry, Member)>,
        values: &mut Vec<Value>,
    ) -> Option<()> {
        let stored_cells = mapping.map_or(self.cells, Mapping::stored_cells);
        let (count, mut bytes) = data.split_first_chunk::<4>()?;
        let count = u32::from_le_bytes(*count) as usize;
        // A row takes at least 4 bytes and a value at least 1, which bounds a corrupted count.
        entries.reserve(count.min(bytes.len() / 4));
        values.reserve((count * (1 + stored_cells)).min(bytes.len()));
        let mut previous_key = None;
        for _ in 0..count {
            let (from, start) = (data.len() - bytes.len(), values.len());
            let key_len = decode_onto(values, &mut bytes)?;
            if decode_onto(values, &mut bytes)? != stored_cells {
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
                // The converted row differs from its encoding; length 0 marks it as changed.
                len = 0;
            }
            let current_key = &values[start..start + key_len];
            // Keys must be strictly ascending.
            if let Some(last) = previous_key.replace(start..start + key_len) {
                compare_keys(&values[last], current_key).is_lt().then_some(())?;
            }
            let hash = java::deep_hash_code(current_key.iter());
            let entry = Entry { hash, group, key_len: key_len as u16, member: 0 };
            let (offset, len) = (from as u32, len as u32);
            entries.push((entry, Member { offset, len, ..Member::default() }));
        }
        bytes.is_empty().then_some(())
    }

    #[inline]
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

    #[inline]
    pub(super) fn hash(&self, position: usize) -> i32 {
        self.entries[position].hash
    }

    /// The position of a key's entry.
    #[inline(always)]
    pub(super) fn find(&self, hash: i32, key: &[Value]) -> Option<usize> {
        let mask = self.index.len().checked_sub(1)?;
        let spread = spread(hash);
        let mut bucket = spread & mask;
        loop {
            let link = self.index[bucket] as usize;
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
            bucket = (bucket + 1) & mask;
        }
    }

    #[inline(always)]
    pub(super) fn flat(&self) -> FlatRows<'_> {
        (&self.values, self.width)
    }

    /// Starts prefetching the rows for the key hashes of a batch.
    #[inline]
    pub(super) fn prefetch(&mut self, hashes: impl Iterator<Item = i32>) {
        let mut prefetcher = core::mem::take(&mut self.prefetcher);
        self.prefetch_with(&mut prefetcher, ListPart::Ends, hashes);
        self.prefetcher = prefetcher;
    }

    #[inline(always)]
    pub(super) fn advance_prefetcher(&mut self) {
        self.prefetcher.advance((&self.values, self.width));
    }

    /// Prefetches the likely entry of each hash. Rows with many lists are left to `prefetcher`.
    #[inline]
    pub(super) fn prefetch_with(
        &self,
        prefetcher: &mut RowPrefetcher,
        part: ListPart,
        hashes: impl Iterator<Item = i32>,
    ) {
        let Some(mask) = self.index.len().checked_sub(1) else { return };
        // Returns the position in the bucket `step` places after a hash's first. The XOR clears the
        // high bits only if the hashes match, so any other bucket yields a position beyond the
        // table.
        let candidate = |hash: i32, step: usize| {
            let link = self.index[spread(hash).wrapping_add(step) & mask] as usize;
            (link ^ spread(hash) & !mask).wrapping_sub(1)
        };
        if has_many_lists(self.flat(), self.len()) {
            let hashes = hashes.map(|hash| {
                prefetch(self.index.as_ptr().wrapping_add(spread(hash) & mask));
                hash as u32
            });
            return prefetcher.start_with(self.flat(), part, hashes, |hash| {
                // Few keys are beyond their third bucket.
                let bucket = |step| candidate(hash as i32, step);
                let position = bucket(0).min(bucket(1)).min(bucket(2)).min(self.len());
                prefetch(self.entries.as_ptr().wrapping_add(position));
                prefetch(self.changed.as_ptr().wrapping_add(position));
                Some(position)
            });
        }
        // Here `position` is one past the likely entry: prefetch that entry and both ends of its
        // values.
        for position in hashes.map(|hash| candidate(hash, 0).wrapping_add(1) & mask) {
            let end = self.values.as_ptr().wrapping_add(position.wrapping_mul(self.width));
            prefetch(self.entries.as_ptr().wrapping_add(position).wrapping_sub(1));
            prefetch(end.wrapping_sub(self.width));
            prefetch(end.wrapping_byte_sub(1));
        }
    }

    /// Starts prefetching the changed rows of the groups that will be encoded next.
    pub(super) fn prefetch_changes(&mut self, groups: impl Iterator<Item = u16> + Clone) {
        if has_many_lists(self.flat(), self.len()) {
            groups.clone().for_each(|group| self.sort_group(group));
            let members = groups.flat_map(|group| &self.groups[usize::from(group)].members);
            let positions = members.map(|member| member.position as usize);
            let changed = positions.filter(|position| self.changed[*position] & UNENCODED != 0);
            let changed =
                changed.inspect(|position| prefetch(self.entries.as_ptr().wrapping_add(*position)));
            self.prefetcher.start((&self.values, self.width), ListPart::All, changed);
        }
    }

    /// Returns the bucket value for an entry: the high bits of its hash, and its position.
    fn bucket_value(&self, hash: i32, position: usize) -> u32 {
        (spread(hash) & !(self.index.len() - 1) | (position + 1)) as u32
    }

    /// Returns the position of the entry that a bucket value refers to.
    #[inline]
    fn position_in(&self, link: u32) -> usize {
        (link as usize & (self.index.len() - 1)) - 1
    }

    /// The positions of all entries with a hash.
    #[inline]
    pub(super) fn with_hash(&self, hash: i32) -> impl Iterator<Item = usize> {
        let (mask, spread) = (self.index.len().wrapping_sub(1), spread(hash));
        let mut bucket = spread;
        core::iter::from_fn(move || {
            loop {
                let link = *self.index.get(bucket & mask).filter(|link| **link != EMPTY)?;
                bucket = bucket.wrapping_add(1);
                let position = self.position_in(link);
                if link as usize ^ spread <= mask && self.entries[position].hash == hash {
                    return Some(position);
                }
            }
        })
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
        let index = self.row_start(position) + usize::from(slot);
        self.changed[position] |= UNENCODED | unweighed_mark(slot.into());
        &mut self.values[index]
    }

    /// All keys and rows with their groups, in no particular order.
    pub(super) fn entries(&self) -> impl Iterator<Item = (u16, &[Value], &[Value])> {
        (0..self.len())
            .map(|position| (self.group(position), self.key(position), self.row(position)))
    }

    /// Returns the cells whose cached weights are out of date.
    fn unweighed_cells(&self) -> impl Iterator<Item = UnweighedCell<'_>> {
        let rows = self.changed.iter().enumerate().filter(|(_, marks)| **marks & UNWEIGHED != 0);
        rows.flat_map(move |(position, marks)| {
            let cells = self.row(position).iter().enumerate();
            let cells = cells.filter(move |(slot, _)| marks & unweighed_mark(*slot) != 0);
            cells.map(move |(slot, value)| UnweighedCell {
                index: position * self.cells + slot,
                slot,
                value,
            })
        })
    }

    /// Returns the sum of the weights of all rows. Visits only the cells without a cached weight.
    pub(super) fn weight(&self, sizes: &RowSizes) -> u64 {
        match sizes {
            RowSizes::Key(bytes) => bytes * self.len() as u64,
            _ => self.weights.total(sizes, self.len() * self.cells, self.unweighed_cells()),
        }
    }

    /// Updates the cached weights of the cells that have changed or moved.
    pub(super) fn cache_weights(&mut self, sizes: &RowSizes) {
        if !matches!(sizes, RowSizes::Key(_)) {
            let mut weights = core::mem::take(&mut self.weights);
            let rows = self.changed.iter().filter(|marks| **marks & UNWEIGHED != 0).count();
            let mut cells = Vec::with_capacity(rows);
            self.unweighed_cells().for_each(|cell| cells.push(cell));
            weights.update(sizes, self.len() * self.cells, &cells);
            self.weights = weights;
            self.changed.iter_mut().for_each(|marks| *marks &= !UNWEIGHED);
        }
    }

    /// The rows of a group, in no particular order.
    pub(super) fn rows_of(&self, group: u16) -> impl Iterator<Item = &[Value]> {
        let positions =
            self.groups[usize::from(group)].members.iter().map(|member| member.position);
        positions
            .filter(|position| *position != REMOVED)
            .map(|position| self.row(position as usize))
    }

    /// Inserts a new key with a row of nulls, and returns its position.
    pub(super) fn insert(&mut self, hash: i32, group: u16, key: &[Value]) -> usize {
        push_row(&mut self.values, key);
        self.values.extend(core::iter::repeat_with(|| Value::Null).take(self.cells));
        self.push(Entry { hash, group, key_len: key.len() as u16, member: 0 }, Member::default());
        self.len() - 1
    }

    /// Adds the entry for the values just appended, padding them or widening the table as needed.
    /// `encoded` is its position in the last encoding, and has length 0 if there is none.
    #[inline(always)]
    fn push(&mut self, entry: Entry, encoded: Member) {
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
        self.insert_bucket(entry.hash, position);
        let GroupEntries { keys, members, .. } = &mut self.groups[usize::from(entry.group)];
        *keys += 1;
        self.entries.push(Entry { member: members.len() as u32, ..entry });
        let key = &self.values[position * self.width..][..usize::from(entry.key_len)];
        members.push(Member {
            rank: rank(key),
            subrank: subrank(key),
            position: position as u32,
            ..encoded
        });
        self.changed.push(if encoded.len == 0 { UNENCODED | UNWEIGHED } else { UNWEIGHED });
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
        let mut bucket = spread(hash) & mask;
        while self.index[bucket] != EMPTY {
            bucket = (bucket + 1) & mask;
        }
        self.index[bucket] = self.bucket_value(hash, position);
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

    /// Removes the entry at a position. The last entry takes its place.
    pub(super) fn remove(&mut self, position: usize) {
        let (last, width) = (self.len() - 1, self.width);
        self.remove_bucket(position);
        self.remove_member(position);
        if position != last {
            let bucket = self.bucket_of(last);
            self.index[bucket] = self.bucket_value(self.entries[last].hash, position);
            let Entry { group, member, .. } = self.entries[last];
            self.groups[usize::from(group)].members[member as usize].position = position as u32;
            let (others, moved) = self.values.split_at_mut(last * width);
            others[position * width..][..width].swap_with_slice(moved);
        }
        truncate_row(&mut self.values, last * width);
        self.entries.swap_remove(position);
        self.changed[last] |= UNWEIGHED;
        self.changed.swap_remove(position);
        if 8 * last + 64 < self.entries.capacity() {
            // Release the memory of removed entries.
            self.entries.shrink_to_fit();
            self.values.shrink_to_fit();
            self.index = Vec::new();
            self.reserve(0);
        }
    }

    /// Removes an entry from its group. A sorted member is only marked as removed, which preserves
    /// the order.
    fn remove_member(&mut self, position: usize) {
        let Entry { group, member, .. } = self.entries[position];
        let (group, index) = (&mut self.groups[usize::from(group)], member as usize);
        group.keys -= 1;
        if group.keys == 0 {
            (group.sorted, group.fingerprint) = (0, None);
            group.members.clear();
            group.members.shrink_to(8);
        } else if index < group.sorted {
            group.members[index].position = REMOVED;
        } else {
            group.members.swap_remove(index);
            if let Some(moved) = group.members.get(index) {
                self.entries[moved.position as usize].member = member;
            }
        }
    }

    /// Returns the index of the bucket that refers to the entry at `position`.
    fn bucket_of(&self, position: usize) -> usize {
        let mask = self.index.len() - 1;
        let mut bucket = spread(self.entries[position].hash) & mask;
        while self.position_in(self.index[bucket]) != position {
            bucket = (bucket + 1) & mask;
        }
        bucket
    }

    /// Removes an entry from the index by backward-shift deletion.
    fn remove_bucket(&mut self, position: usize) {
        let mask = self.index.len() - 1;
        let mut hole = self.bucket_of(position);
        let mut bucket = (hole + 1) & mask;
        while self.index[bucket] != EMPTY {
            let home = spread(self.entries[self.position_in(self.index[bucket])].hash) & mask;
            // The entry may move back only if the hole lies between its home bucket and its current
            // one.
            if bucket.wrapping_sub(home) & mask >= bucket.wrapping_sub(hole) & mask {
                self.index[hole] = self.index[bucket];
                hole = bucket;
            }
            bucket = (bucket + 1) & mask;
        }
        self.index[hole] = EMPTY;
    }

    /// Sorts the members from `sorted` on, and merges them into the others.
    fn sort(&mut self, members: &mut [Member], mut sorted: usize) {
        let mut new = core::mem::take(&mut self.spare);
        let compare = |a: &Member, b: &Member| {
            let key = |member: &Member| self.key(member.position as usize);
            (a.rank, a.subrank).cmp(&(b.rank, b.subrank)).then_with(|| compare_keys(key(a), key(b)))
        };
        new.extend_from_slice(&members[sorted..]);
        new.sort_unstable_by(compare);
        // Merge from the highest key down, so that each old member moves only once.
        while let Some(member) = new.pop() {
            let place = members[..sorted].partition_point(|old| compare(old, &member).is_lt());
            members.copy_within(place..sorted, place + new.len() + 1);
            members[place + new.len()] = member;
            sorted = place;
        }
        assert!(members.is_sorted_by(|a, b| compare(a, b).is_lt()), "an encoding is canonical");
        self.spare = new;
    }

    /// Drops the removed members of a group, and sorts the others.
    fn sort_group(&mut self, group: u16) {
        let GroupEntries { keys, mut members, sorted, fingerprint } =
            core::mem::take(&mut self.groups[usize::from(group)]);
        let unsorted = members.len() - sorted;
        if unsorted > 0 || sorted != keys as usize {
            members.retain(|member| member.position != REMOVED);
            members.shrink_to(4 * members.len());
            self.sort(&mut members, keys as usize - unsorted);
            for (index, member) in members.iter().enumerate() {
                self.entries[member.position as usize].member = index as u32;
            }
        }
        self.groups[usize::from(group)] =
            GroupEntries { keys, sorted: members.len(), members, fingerprint };
    }

    /// Returns the canonical encoding of a group that has keys. Unchanged rows are copied from
    /// `previous`, the encoding that was last produced or restored.
    pub(super) fn encode(&mut self, group: u16, previous: &[u8]) -> Payload {
        self.sort_group(group);
        let GroupEntries { keys, mut members, fingerprint, .. } =
            core::mem::take(&mut self.groups[usize::from(group)]);
        let (mut out, digest) = match fingerprint.filter(|_| self.has_few_changes(&members)) {
            Some(digest) => self.splice(&mut members, Splice::new(previous, digest)),
            None => self.rewrite(&mut members, previous),
        };
        out.shrink_to(out.len() + out.len() / 2 + 256);
        self.groups[usize::from(group)] =
            GroupEntries { keys, sorted: members.len(), members, fingerprint: Some(digest) };
        Payload::with_fingerprint(out, digest)
    }

    #[inline]
    fn is_unencoded(&self, member: &Member) -> bool {
        self.changed[member.position as usize] & UNENCODED != 0
    }

    fn has_few_changes(&self, members: &[Member]) -> bool {
        let changes = members.iter().filter(|member| self.is_unencoded(member)).count();
        ROWS_PER_SPLICE * (changes + 1) <= members.len()
    }

    /// As [`Table::rewrite`], but hashes only the changes.
    fn splice(&mut self, members: &mut [Member], mut splice: Splice<'_>) -> (Vec<u8>, u64) {
        let keys = members.len() as u32;
        let mut members = members.iter_mut().peekable();
        while let Some(first) = members.next() {
            let (position, start) = (first.position as usize, splice.len() as u32);
            if self.is_unencoded(first) {
                self.changed[position] &= !UNENCODED;
                self.advance_prefetcher();
                splice.insert(self.key(position), self.row(position));
                first.len = splice.len() as u32 - start;
            } else {
                // Keep a run of unchanged rows that were adjacent in the last encoding, and update
                // their offsets.
                let mut end = first.offset + first.len;
                while let Some(next) =
                    members.next_if(|next| next.offset == end && !self.is_unencoded(next))
                {
                    next.offset = start + (end - first.offset);
                    end += next.len;
                }
                splice.keep(first.offset as usize..end as usize, self.key(position));
            }
            first.offset = start;
        }
        splice.finish(keys)
    }

    /// Returns the encoding of sorted members with its fingerprint, and updates their places.
    fn rewrite(&mut self, members: &mut [Member], previous: &[u8]) -> (Vec<u8>, u64) {
        let keys = members.len() as u32;
        let (mut out, mut end) =
            (vec![0; previous.len() + previous.len() / 4 + 64], size_of_val(&keys));
        out[..end].copy_from_slice(&keys.to_le_bytes());
        // Rows that are still adjacent are copied as one run.
        let mut run = 0..0;
        for member in &mut *members {
            let (position, last_start) = (member.position as usize, member.offset as usize);
            let is_changed = self.changed[position] & UNENCODED != 0;
            self.changed[position] &= !UNENCODED;
            if is_changed || last_start != run.end {
                if !run.is_empty() {
                    copy_before(end, &previous[run], &mut out);
                }
                run = last_start..last_start;
            }
            member.offset = end as u32;
            if is_changed {
                self.advance_prefetcher();
                end = encode_values_at(self.key(position), &mut out, end);
                end = encode_values_at(self.row(position), &mut out, end);
                member.len = end as u32 - member.offset;
            } else {
                run.end += member.len as usize;
                end += member.len as usize;
            }
        }
        if !run.is_empty() {
            copy_before(end, &previous[run], &mut out);
        }
        out.truncate(end);
        // The oracle sees only the fingerprint, so it must also cover the copied bytes.
        let mut rest = &out[size_of_val(&keys)..];
        let rows = members.iter().map(|member| rest.split_off(..member.len as usize));
        let sum = rows.map(|row| checksum(row.expect("it was written"))).fold(0, u64::wrapping_add);
        assert!(rest.is_empty(), "an encoding has nothing but its rows");
        (out, sum)
    }
}

/// Overwrites the bytes before `end` in a buffer, which grows as needed.
#[inline]
fn copy_before(end: usize, bytes: &[u8], buffer: &mut Vec<u8>) {
    if buffer.len() < end {
        buffer.resize(end, 0);
    }
    buffer[end - bytes.len()..end].copy_from_slice(bytes);
}

/// Mixes a hash (Fibonacci hashing), because adjacent keys have adjacent hashes.
#[inline]
const fn spread(hash: i32) -> usize {
    ((hash as u32 as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize
}
