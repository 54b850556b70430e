//! The oracle's keyed state: the rows of a component, and the canonical encoding of each key group.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_engine::api::time::{BEGINNING, TimeDomain};
use stormglass_engine::api::value::{Value, fingerprint, rank};
use stormglass_sim::hash;

use super::dataflow::KeyGroupAssigner;
use super::event_time::decode_timers;

mod rows;
#[cfg(test)]
mod tests;

use rows::Rows;

/// Keyed state of one component, across all its tasks. Clones of a run share it until it changes.
#[derive(Clone, Debug)]
pub(crate) struct OracleTable {
    rows: Rows,
    /// By row: whether it has changed since its group was encoded.
    changed: Vec<bool>,
    groups: Vec<GroupState>,
    /// Number of leading rows that are in the row lists of their groups.
    listed_rows: usize,
    has_stale_group: bool,
    assigner: KeyGroupAssigner,
    /// Null cells, handed out for a key without a row.
    empty_cells: Vec<Value>,
    /// Reusable buffer for encoding a group.
    encode_buffer: Vec<u8>,
    /// Slot of the cell that holds a key's timers, if the component has timers.
    timer_slot: Option<usize>,
    /// Contents of the timer cell before the current change.
    timers_before: Value,
    /// Lower bound on the time of the next event-time timer.
    next_timer_bound: i64,
    /// Highest watermark reached before a restart reset event time.
    pub(crate) lost_watermark: i64,
    /// Time and key of each timer that has fired at or before `lost_watermark` after the reset.
    pub(crate) refired_timers: Vec<(i64, Vec<Value>)>,
    /// Whether a result of an upstream timer arrived after the watermark had passed its time.
    pub(crate) has_late_timer_input: bool,
}

/// Result of looking up a key in a table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyLookup<'a> {
    key: &'a [Value],
    hash: i32,
    pub(crate) group: u16,
    row: Option<usize>,
}

/// The row of a key, to be changed in place.
#[derive(Debug)]
pub(crate) struct KeyRow<'a> {
    /// All cells; nulls if there is no row.
    pub(crate) cells: &'a mut [Value],
    /// Whether the row exists.
    pub(crate) exists: &'a mut bool,
}

impl KeyRow<'_> {
    /// Returns the cells if the row exists.
    pub(crate) fn existing(&self) -> Option<&[Value]> {
        self.exists.then_some(&*self.cells)
    }
    pub(crate) fn has_value(&self) -> bool {
        self.cells.iter().any(|value| !matches!(value, Value::Null))
    }
    /// Changes a cell, and deletes the row if all cells are then null. Returns whether the row may
    /// have changed.
    pub(crate) fn update(&mut self, slot: usize, change: &mut dyn FnMut(&mut Value)) -> bool {
        let existed = *self.exists;
        change(&mut self.cells[slot]);
        *self.exists = self.has_value();
        existed || *self.exists
    }
}

#[derive(Clone, Debug, Default)]
struct GroupState {
    /// Number of keys in the group.
    keys: u32,
    /// Fingerprint of the encoding; `None` if rows have changed since it was computed.
    fingerprint: Option<u64>,
    /// Row list. The first `sorted` entries are in key order.
    order: Vec<RowEntry>,
    sorted: usize,
    /// Whether the row list must be rebuilt because a row was removed or renumbered.
    is_stale: bool,
    /// The last encoding.
    encoding: Vec<u8>,
    /// Timers of all keys, ordered by domain, time and key hash.
    timers: BTreeSet<(TimeDomain, i64, i32)>,
}

/// Entry in the row list of a key group.
#[derive(Clone, Copy, Debug)]
struct RowEntry {
    row: u32,
    /// The [`rank`] of the row's key.
    rank: u32,
    /// Size of the row in the last encoding, in bytes; 0 if it is not part of it.
    bytes: u32,
}

impl RowEntry {
    fn new(rows: &Rows, row: usize) -> Self {
        RowEntry { row: row as u32, rank: rank(rows.row(row).0), bytes: 0 }
    }
}

impl GroupState {
    /// Returns the time and key hash of the earliest timer in a time domain.
    fn next_timer(&self, domain: TimeDomain) -> Option<(i64, i32)> {
        let (found_domain, at, hash) = *match domain {
            TimeDomain::Event => self.timers.first()?,
            TimeDomain::Processing => self.timers.range((domain, i64::MIN, i32::MIN)..).next()?,
        };
        (found_domain == domain).then_some((at, hash))
    }

    /// Sorts the row list by key.
    fn sort(&mut self, rows: &Rows) {
        let key = |at: &RowEntry| rows.row(at.row as usize).0;
        let compare =
            |a: &RowEntry, b: &RowEntry| a.rank.cmp(&b.rank).then_with(|| key(a).cmp(key(b)));
        if self.order.len() - self.sorted > 64 {
            self.order.sort_by(compare);
        } else {
            for new in self.sorted..self.order.len() {
                let entry = self.order[new];
                let place = self.order[..new].partition_point(|at| compare(at, &entry).is_lt());
                self.order.copy_within(place..new, place + 1);
                self.order[place] = entry;
            }
        }
        self.sorted = self.order.len();
    }
}

impl OracleTable {
    pub(crate) fn new(spread: KeyGroupAssigner, cells: usize) -> Self {
        let groups = vec![GroupState::default(); usize::from(spread.groups)];
        OracleTable {
            rows: Rows::default(),
            changed: Vec::new(),
            groups,
            listed_rows: 0,
            has_stale_group: false,
            timers_before: Value::Null,
            assigner: spread,
            empty_cells: vec![Value::Null; cells],
            encode_buffer: Vec::new(),
            timer_slot: None,
            next_timer_bound: i64::MAX,
            lost_watermark: BEGINNING,
            refired_timers: Vec::new(),
            has_late_timer_input: false,
        }
    }

    /// Sets the slot of the cell that holds timers.
    pub(crate) fn with_timers(self, timers: Option<u16>) -> Self {
        OracleTable { timer_slot: timers.map(usize::from), ..self }
    }

    /// Adds the rows of another table, except those that have no value after `convert`.
    pub(crate) fn fill_from(
        &mut self,
        other: &OracleTable,
        convert: impl Fn(&[Value]) -> Vec<Value>,
    ) {
        for at in 0..other.rows.len() {
            let (key, cells) = other.row(at);
            self.with_row(other.rows.header(at).hash, key, |row| {
                row.cells.clone_from_slice(&convert(cells));
                *row.exists = row.has_value();
                (true, ())
            });
        }
    }

    /// Returns the earliest timer up to `until` in these key groups: its time, key hash and key.
    pub(crate) fn next_timer(
        &mut self,
        domain: TimeDomain,
        until: i64,
        groups: Range<u16>,
    ) -> Option<(i64, i32, Vec<Value>)> {
        let is_event_time = domain == TimeDomain::Event;
        if is_event_time && until < self.next_timer_bound {
            return None;
        }
        let next =
            groups.filter_map(|group| self.groups[usize::from(group)].next_timer(domain)).min();
        let next = next.filter(|(at, _)| *at <= until);
        let next =
            next.and_then(|(at, hash)| Some((at, hash, self.timer_key((domain, at), hash)?)));
        let next = next.map(|(at, hash, key)| (at, hash, key.to_vec()));
        if next.is_none() && is_event_time {
            // Include all groups: other tasks may still have timers to fire.
            let all = self.groups.iter().filter_map(|group| group.next_timer(domain));
            self.next_timer_bound = all.map(|(at, _)| at).min().unwrap_or(i64::MAX);
        }
        next
    }

    /// Returns the smallest key with this hash that has this timer.
    fn timer_key(&self, timer: (TimeDomain, i64), hash: i32) -> Option<&[Value]> {
        let (slot, rows) = (self.timer_slot?, self.rows.with_hash(hash).map(|row| self.row(row)));
        rows.filter(|(_, cells)| decode_timers(cells.get(slot)).contains(&timer))
            .map(|(key, _)| key)
            .min()
    }

    /// The key and the cells of a row.
    #[inline(always)]
    fn row(&self, at: usize) -> (&[Value], &[Value]) {
        let (key, rest) = self.rows.row(at);
        (key, &rest[..self.empty_cells.len()])
    }

    /// Loads the rows with these key hashes into the CPU cache, so that the cache misses overlap
    /// instead of stalling each tuple in turn.
    #[inline(never)]
    pub(crate) fn prefetch(&self, lookups: usize, hashes: impl Iterator<Item = i32>) {
        self.rows.prefetch(lookups, hashes);
    }

    /// Looks up a key. The result is valid until a row is changed.
    #[inline(always)]
    pub(crate) fn find<'k>(&self, hash: i32, key: &'k [Value]) -> KeyLookup<'k> {
        let row = self.rows.find(hash, key);
        let group = row.map_or_else(|| self.assigner.group(hash), |at| self.rows.header(at).group);
        KeyLookup { key, hash, group, row }
    }

    /// Passes the row of a key to `change`, which returns whether it changed the row, and a result.
    #[inline(always)]
    pub(crate) fn change<R>(
        &mut self,
        found: KeyLookup<'_>,
        change: impl FnOnce(KeyRow<'_>) -> (bool, R),
    ) -> R {
        let cells = match found.row {
            Some(at) => &mut self.rows.cells_mut(at, found.key.len())[..self.empty_cells.len()],
            None => &mut self.empty_cells,
        };
        if let Some(slot) = self.timer_slot {
            self.timers_before = cells[slot].clone();
        }
        let mut exists = found.row.is_some();
        let (changed, result) = change(KeyRow { cells, exists: &mut exists });
        if changed {
            // If the row was dirty already, so is its group.
            let was_dirty =
                found.row.is_some_and(|at| std::mem::replace(&mut self.changed[at], true));
            if !was_dirty {
                self.groups[usize::from(found.group)].fingerprint = None;
            }
        }
        if exists != found.row.is_some() || self.timer_slot.is_some() {
            self.finish_change(found.key, (found.hash, found.group), found.row, exists);
        }
        result
    }

    /// Calls [`OracleTable::find`], then [`OracleTable::change`].
    #[inline(always)]
    pub(crate) fn with_row<R>(
        &mut self,
        hash: i32,
        key: &[Value],
        change: impl FnOnce(KeyRow<'_>) -> (bool, R),
    ) -> R {
        self.change(self.find(hash, key), change)
    }

    /// Inserts or removes the row after a change, and updates the timer index.
    #[inline(never)]
    fn finish_change(
        &mut self,
        key: &[Value],
        (hash, group): (i32, u16),
        row: Option<usize>,
        exists: bool,
    ) {
        let before = std::mem::replace(&mut self.timers_before, Value::Null);
        let cells = row.map_or(&self.empty_cells[..], |at| self.row(at).1);
        let after = self.timer_slot.map(|slot| &cells[slot]).filter(|after| **after != before);
        if after.is_some() {
            let after = decode_timers(after);
            self.reindex_timers((hash, group), &decode_timers(Some(&before)), &after);
        }
        let keys = &mut self.groups[usize::from(group)].keys;
        match row {
            Some(at) if !exists => {
                *keys -= 1;
                for moved in [at, self.rows.len() - 1] {
                    self.groups[usize::from(self.rows.header(moved).group)].is_stale = true;
                }
                self.rows.remove(at);
                (self.listed_rows, self.has_stale_group) =
                    (self.listed_rows.min(self.rows.len()), true);
                self.changed.swap_remove(at);
            }
            None if exists => {
                *keys += 1;
                self.rows.insert((hash, group), key, &mut self.empty_cells);
                self.changed.push(true);
            }
            _ => {}
        }
    }

    /// Updates the timer index after a key's timers changed from `before` to `after`.
    fn reindex_timers(
        &mut self,
        (hash, group): (i32, u16),
        before: &[(TimeDomain, i64)],
        after: &[(TimeDomain, i64)],
    ) {
        let group = usize::from(group);
        for removed in before.iter().filter(|at| !after.contains(at)) {
            if self.timer_key(*removed, hash).is_none() {
                self.groups[group].timers.remove(&(removed.0, removed.1, hash));
            }
        }
        self.groups[group].timers.extend(after.iter().map(|(domain, at)| (*domain, *at, hash)));
        if let Some((TimeDomain::Event, at)) = after.first() {
            self.next_timer_bound = self.next_timer_bound.min(*at);
        }
    }

    /// Returns the number of keys in a group and the fingerprint of its canonical encoding. The
    /// encoding is the number of keys, then each key and its row in key order, both prefixed by a
    /// 16-bit count.
    #[inline]
    pub(crate) fn group_fingerprint(&mut self, group: u16) -> (u32, u64) {
        let Some(&GroupState { keys, fingerprint: print, .. }) =
            self.groups.get(usize::from(group))
        else {
            return (0, 0);
        };
        (keys, print.unwrap_or_else(|| self.encode(group.into())))
    }

    #[inline(never)]
    fn encode(&mut self, group: usize) -> u64 {
        self.update_row_lists();
        self.groups[group].sort(&self.rows);
        let OracleTable { rows, groups, changed, empty_cells: none, encode_buffer: spare, .. } =
            self;
        let GroupState { keys, order, encoding: last, fingerprint: print, .. } = &mut groups[group];
        let mut out = std::mem::take(spare);
        out.clear();
        out.extend(keys.to_le_bytes());
        // Copy unchanged rows from the last encoding, adjacent rows in one piece.
        let mut unchanged = 4..4;
        for RowEntry { row, bytes, .. } in order {
            if !std::mem::take(&mut changed[*row as usize]) && *bytes > 0 {
                unchanged.end += *bytes as usize;
                continue;
            }
            if !unchanged.is_empty() {
                out.extend_from_slice(&last[unchanged.clone()]);
            }
            let (after, start) = (unchanged.end + *bytes as usize, out.len());
            let (key, rest) = rows.row(*row as usize);
            encode_values(key, &mut out);
            encode_values(&rest[..none.len()], &mut out);
            (unchanged, *bytes) = (after..after, (out.len() - start) as u32);
        }
        out.extend_from_slice(last.get(unchanged).unwrap_or_default());
        last.clone_from(&out);
        *spare = out;
        *print.insert(hash::checksum(last))
    }

    /// Brings the row lists of all groups up to date.
    fn update_row_lists(&mut self) {
        if std::mem::take(&mut self.has_stale_group) {
            let mut rebuilt = vec![Vec::new(); self.groups.len()];
            for at in 0..self.listed_rows {
                let group = usize::from(self.rows.header(at).group);
                rebuilt[group]
                    .extend(self.groups[group].is_stale.then(|| RowEntry::new(&self.rows, at)));
            }
            for (group, order) in self.groups.iter_mut().zip(rebuilt).filter(|of| of.0.is_stale) {
                (group.order, group.sorted, group.is_stale) = (order, 0, false);
            }
        }
        for at in self.listed_rows..self.rows.len() {
            self.groups[usize::from(self.rows.header(at).group)]
                .order
                .push(RowEntry::new(&self.rows, at));
        }
        self.listed_rows = self.rows.len();
    }

    /// Returns the fingerprint of a key's row, or of an empty row if there is none. `key` is the
    /// fingerprint of the key.
    pub(crate) fn row_fingerprint(&self, hash: i32, key: u64) -> u64 {
        let mut rows = self.rows.with_hash(hash).map(|at| self.row(at));
        let row = rows.find(|(name, _)| fingerprint(name) == key);
        fingerprint(row.map_or(&[], |(_, cells)| cells))
    }

    pub(crate) fn key_count(&self) -> usize {
        self.rows.len()
    }
    pub(crate) fn group_count(&self) -> u16 {
        self.groups.len() as u16
    }
    /// Whether a group has no key.
    pub(crate) fn is_empty(&self, group: u16) -> bool {
        self.groups.get(usize::from(group)).is_none_or(|group| group.keys == 0)
    }
    /// Whether two tables have the same rows.
    pub(crate) fn equals(&self, other: &OracleTable) -> bool {
        let same = |at: usize| {
            let (key, cells) = self.row(at);
            other
                .rows
                .find(self.rows.header(at).hash, key)
                .is_some_and(|at| other.row(at).1 == cells)
        };
        self.rows.len() == other.rows.len() && (0..self.rows.len()).all(same)
    }
    /// All keys and their rows, in the order of the keys.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (&[Value], &[Value])> {
        let mut rows: Vec<_> = (0..self.rows.len()).map(|at| self.row(at)).collect();
        rows.sort_by(|a, b| a.0.cmp(b.0));
        rows.into_iter()
    }
}

/// Appends a key or a row: the number of values in 16 bits, then each one.
#[inline(always)]
pub(crate) fn encode_values(values: &[Value], out: &mut Vec<u8>) {
    out.extend_from_slice(&(values.len() as u16).to_le_bytes());
    for value in values {
        value.encode(out);
    }
}
