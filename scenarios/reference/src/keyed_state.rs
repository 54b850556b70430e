//! The oracle's keyed state: the rows of a component, and the canonical encoding of each key group.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use stormglass_api::time::{BEGINNING, TimeDomain};
use stormglass_api::value::{Value, fingerprint, needs_prefetch, prefetch, rank};
use stormglass_sim::hash;

use super::dataflow::KeyGroupAssigner;
use super::event_time::{decode_timer, find_timer, timers_in};

mod rows;
#[cfg(test)]
mod tests;

use rows::Rows;

/// Maximum number of rows with lists that are prefetched together.
const PREFETCH_ROWS: usize = 512;

/// Keyed state of one component, across all its tasks. Clones of a run share it until it changes.
#[derive(Clone, Debug)]
pub struct OracleTable {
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
    encode_buffer: Vec<u8>,
    /// Slot of the cell that holds a key's timers, if the component has timers.
    timer_slot: Option<usize>,
    /// Timers that the current change has set.
    new_timers: Vec<(TimeDomain, i64)>,
    /// One for each task that has asked for its timers.
    schedules: Vec<TimerSchedule>,
    /// Highest watermark reached before a restart reset event time.
    pub(crate) lost_watermark: i64,
    /// Time and key of each timer that has fired at or before `lost_watermark` after the reset.
    pub(crate) refired_timers: Vec<(i64, Vec<Value>)>,
    /// Whether a result of an upstream timer arrived after the watermark had passed its time.
    pub(crate) has_late_timer_input: bool,
}

/// The timers of some key groups, including deleted ones that are not due yet.
#[derive(Clone, Debug)]
struct TimerSchedule {
    groups: Range<u16>,
    /// By time domain. A number has the time in its high bits, and the key's hash in the low 32.
    timers: [BinaryHeap<Reverse<i128>>; 2],
    /// Number of entries at which the schedule is built again, without the deleted ones.
    max_len: usize,
}

impl TimerSchedule {
    fn add(&mut self, (domain, at): (TimeDomain, i64), hash: i32) {
        self.timers[domain as usize].push(Reverse((i128::from(at) << 32) + i128::from(hash)));
    }
    fn len(&self) -> usize {
        self.timers[0].len() + self.timers[1].len()
    }
}

/// Result of looking up a key in a table.
#[derive(Clone, Copy, Debug)]
pub struct KeyLookup<'a> {
    key: &'a [Value],
    hash: i32,
    pub group: u16,
    row: Option<usize>,
}

/// The row of a key, to be changed in place.
#[derive(Debug)]
pub struct KeyRow<'a> {
    /// All cells; nulls if there is no row.
    pub cells: &'a mut [Value],
    pub(crate) exists: &'a mut bool,
    /// Receives the timers that are added to the cells.
    pub(crate) new_timers: &'a mut Vec<(TimeDomain, i64)>,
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
    #[inline]
    pub fn update(&mut self, slot: usize, change: &mut (impl FnMut(&mut Value) + ?Sized)) -> bool {
        let existed = *self.exists;
        change(&mut self.cells[slot]);
        *self.exists = self.has_value();
        existed || *self.exists
    }
}

#[derive(Clone, Debug, Default)]
struct GroupState {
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
    /// Sorts the row list by key.
    fn sort(&mut self, rows: &Rows) {
        let key = |item: &RowEntry| rows.row(item.row as usize).0;
        let compare =
            |a: &RowEntry, b: &RowEntry| a.rank.cmp(&b.rank).then_with(|| key(a).cmp(key(b)));
        // A few new rows are faster to insert one by one.
        if self.order.len() - self.sorted > 64 {
            self.order.sort_by(compare);
        } else {
            for new in self.sorted..self.order.len() {
                let entry = self.order[new];
                let place = self.order[..new].partition_point(|item| compare(item, &entry).is_lt());
                self.order.copy_within(place..new, place + 1);
                self.order[place] = entry;
            }
        }
        self.sorted = self.order.len();
    }
}

impl OracleTable {
    pub fn new(assigner: KeyGroupAssigner, cells: usize) -> Self {
        let groups = vec![GroupState::default(); usize::from(assigner.groups)];
        OracleTable {
            rows: Rows::default(),
            changed: Vec::new(),
            groups,
            listed_rows: 0,
            has_stale_group: false,
            new_timers: Vec::new(),
            assigner,
            empty_cells: vec![Value::Null; cells],
            encode_buffer: Vec::new(),
            timer_slot: None,
            schedules: Vec::new(),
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
        self.schedules.clear();
        for at in 0..other.rows.len() {
            let (key, cells) = other.row(at);
            self.with_row(other.rows.header(at).hash, key, |row| {
                row.cells.clone_from_slice(&convert(cells));
                *row.exists = row.has_value();
                (true, ())
            });
        }
    }

    pub(crate) fn keys_with_timer_in(&self, domain: TimeDomain) -> Vec<Vec<Value>> {
        let Some(slot) = self.timer_slot else { return Vec::new() };
        let is_in_domain = |timer: &Value| decode_timer(timer).0 == domain;
        let rows = (0..self.rows.len()).map(|at| self.row(at));
        let waiting = rows.filter(|(_, cells)| timers_in(&cells[slot]).iter().any(is_in_domain));
        waiting.map(|(key, _)| key.to_vec()).collect()
    }

    /// Returns the earliest timer up to `until` in these key groups: its time, key hash and key.
    pub(crate) fn next_timer(
        &mut self,
        domain: TimeDomain,
        until: i64,
        groups: Range<u16>,
    ) -> Option<(i64, i32, Vec<Value>)> {
        let known = self
            .schedules
            .iter()
            .position(|schedule| schedule.groups == groups && schedule.len() < schedule.max_len);
        let schedule = known.or_else(|| self.build_schedule(groups))?;
        loop {
            let Reverse(next) = *self.schedules[schedule].timers[domain as usize].peek()?;
            let hash = next as i32;
            let time =
                Some(((next - i128::from(hash)) >> 32) as i64).filter(|time| *time <= until)?;
            if let Some(key) = self.timer_key((domain, time), hash) {
                return Some((time, hash, key.to_vec()));
            }
            self.schedules[schedule].timers[domain as usize].pop();
        }
    }

    /// Reads the timers of some key groups from their rows, and returns the index of the schedule.
    #[cold]
    fn build_schedule(&mut self, groups: Range<u16>) -> Option<usize> {
        let slot = self.timer_slot?;
        self.schedules.retain(|schedule| {
            schedule.groups.end <= groups.start || groups.end <= schedule.groups.start
        });
        let mut schedule =
            TimerSchedule { groups: groups.clone(), timers: Default::default(), max_len: 0 };
        for at in (0..self.rows.len()).filter(|at| groups.contains(&self.rows.header(*at).group)) {
            for timer in timers_in(&self.row(at).1[slot]) {
                schedule.add(decode_timer(timer), self.rows.header(at).hash);
            }
        }
        schedule.max_len = 2 * schedule.len() + self.rows.len() + 1_000;
        self.schedules.push(schedule);
        Some(self.schedules.len() - 1)
    }

    /// Returns the smallest key with this hash that has this timer.
    fn timer_key(&self, timer: (TimeDomain, i64), hash: i32) -> Option<&[Value]> {
        let (slot, rows) = (self.timer_slot?, self.rows.with_hash(hash).map(|row| self.row(row)));
        rows.filter(|(_, cells)| find_timer(&cells[slot], timer).is_ok()).map(|(key, _)| key).min()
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
        if !self.has_many_lists() {
            self.rows.prefetch(lookups, hashes);
        }
    }

    /// Whether an epoch needs more state than fits into the CPU cache.
    fn has_many_lists(&self) -> bool {
        self.rows.len() > 0 && needs_prefetch(self.rows.len(), self.row(self.rows.len() / 2).1)
    }

    /// Like [`OracleTable::prefetch`], for the next few lookups in a table with many lists.
    #[inline(never)]
    pub(crate) fn prefetch_lists(&self, hashes: impl Iterator<Item = i32>) {
        if self.has_many_lists() {
            let rows = Vec::from_iter(
                hashes.take(PREFETCH_ROWS).filter_map(|hash| self.rows.with_hash(hash).next()),
            );
            prefetch(rows.into_iter().map(|at| self.rows.key_and_cells(at)));
        }
    }

    /// Prefetches the rows of most timers up to `until` in these key groups.
    pub(crate) fn prefetch_timers(&self, domain: TimeDomain, until: i64, groups: &Range<u16>) {
        let is_due = |timer: &&Reverse<i128>| timer.0 >> 32 <= i128::from(until);
        if let Some(schedule) = self.schedules.iter().find(|schedule| schedule.groups == *groups)
            && let timers = &schedule.timers[domain as usize]
            && timers.peek().filter(is_due).is_some()
        {
            let due = timers.iter().take(PREFETCH_ROWS).filter(is_due);
            self.prefetch_lists(due.map(|timer| timer.0 as i32));
        }
    }

    /// Looks up a key. The result is valid until a row is changed.
    #[inline(always)]
    pub fn find<'k>(&self, hash: i32, key: &'k [Value]) -> KeyLookup<'k> {
        let row = self.rows.find(hash, key);
        let group = row.map_or_else(|| self.assigner.group(hash), |at| self.rows.header(at).group);
        KeyLookup { key, hash, group, row }
    }

    /// Passes the row of a key to `change`, which returns whether it changed the row, and a result.
    #[inline(always)]
    pub fn change<R>(
        &mut self,
        lookup: KeyLookup<'_>,
        change: impl FnOnce(KeyRow<'_>) -> (bool, R),
    ) -> R {
        let cells = match lookup.row {
            Some(at) => &mut self.rows.cells_mut(at, lookup.key.len())[..self.empty_cells.len()],
            None => &mut self.empty_cells,
        };
        let mut exists = lookup.row.is_some();
        let (changed, result) =
            change(KeyRow { cells, exists: &mut exists, new_timers: &mut self.new_timers });
        if changed {
            // If the row was dirty already, so is its group.
            let was_dirty =
                lookup.row.is_some_and(|at| std::mem::replace(&mut self.changed[at], true));
            if !was_dirty {
                self.groups[usize::from(lookup.group)].fingerprint = None;
            }
        }
        if exists != lookup.row.is_some() || !self.new_timers.is_empty() {
            self.finish_change(lookup.key, lookup.hash, lookup.group, lookup.row, exists);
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
        hash: i32,
        group: u16,
        row: Option<usize>,
        exists: bool,
    ) {
        if let Some(schedule) =
            self.schedules.iter_mut().find(|schedule| schedule.groups.contains(&group))
        {
            self.new_timers.iter().for_each(|timer| schedule.add(*timer, hash));
        }
        self.new_timers.clear();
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
                self.rows.insert(hash, group, key, &mut self.empty_cells);
                self.changed.push(true);
            }
            _ => {}
        }
    }

    /// Returns the number of keys in a group and the fingerprint of its canonical encoding. The
    /// encoding is the number of keys, then each key and its row in key order, both prefixed by a
    /// 16-bit count.
    #[inline]
    pub(crate) fn group_fingerprint(&mut self, group: u16) -> (u32, u64) {
        let Some(&GroupState { keys, fingerprint, .. }) = self.groups.get(usize::from(group))
        else {
            return (0, 0);
        };
        (keys, fingerprint.unwrap_or_else(|| self.encode(group.into())))
    }

    #[inline(never)]
    fn encode(&mut self, group: usize) -> u64 {
        self.update_row_lists();
        self.groups[group].sort(&self.rows);
        if self.has_many_lists() {
            let rows = self.groups[group].order.iter().map(|entry| entry.row as usize);
            prefetch(rows.filter(|at| self.changed[*at]).map(|at| self.rows.key_and_cells(at)));
        }
        let OracleTable { rows, groups, changed, empty_cells, encode_buffer, .. } = self;
        let GroupState { keys, order, encoding, fingerprint, .. } = &mut groups[group];
        let mut out = std::mem::take(encode_buffer);
        out.clear();
        out.extend(keys.to_le_bytes());
        // Copy unchanged rows from the last encoding, adjacent rows in one piece.
        let mut unchanged = out.len()..out.len();
        for RowEntry { row, bytes, .. } in order {
            if !std::mem::take(&mut changed[*row as usize]) && *bytes > 0 {
                unchanged.end += *bytes as usize;
                continue;
            }
            if !unchanged.is_empty() {
                out.extend_from_slice(&encoding[unchanged.clone()]);
            }
            let (after, start) = (unchanged.end + *bytes as usize, out.len());
            let (key, rest) = rows.row(*row as usize);
            encode_values(key, &mut out);
            encode_values(&rest[..empty_cells.len()], &mut out);
            (unchanged, *bytes) = (after..after, (out.len() - start) as u32);
        }
        out.extend_from_slice(encoding.get(unchanged).unwrap_or_default());
        *encode_buffer = std::mem::replace(encoding, out);
        encoding.shrink_to(2 * encoding.len());
        *fingerprint.insert(hash::checksum(encoding))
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
            for (group, order) in
                self.groups.iter_mut().zip(rebuilt).filter(|(group, _)| group.is_stale)
            {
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
        let row = rows.find(|(row_key, _)| fingerprint(row_key) == key);
        fingerprint(row.map_or(&[], |(_, cells)| cells))
    }

    pub(crate) fn key_count(&self) -> usize {
        self.rows.len()
    }
    pub(crate) fn group_count(&self) -> u16 {
        self.groups.len() as u16
    }
    pub fn is_empty(&self, group: u16) -> bool {
        self.groups.get(usize::from(group)).is_none_or(|group| group.keys == 0)
    }
    /// Whether two tables have the same rows.
    pub(crate) fn equals(&self, other: &OracleTable) -> bool {
        let same = |at: usize| {
            let (key, cells) = self.row(at);
            other
                .rows
                .find(self.rows.header(at).hash, key)
                .is_some_and(|other_row| other.row(other_row).1 == cells)
        };
        self.rows.len() == other.rows.len() && (0..self.rows.len()).all(same)
    }
    /// All keys and their rows, in the order of the keys.
    pub fn rows(&self) -> impl Iterator<Item = (&[Value], &[Value])> {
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
