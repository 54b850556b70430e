//! The oracle's keyed state: the rows of a component, and the fingerprint of each key group.
//!
//! `rows` stores them, and a `timer_queue` orders their timers.
//!
//! A row holds the state of one key as *cells*, one for each state that the bolt declares. A cell's
//! *slot* is its index in the row. Timers are stored in a cell too, and a *schedule* is an index
//! that finds the earliest one.

use std::ops::Range;

use stormglass_api::state_table::prefetch::{ListPart, RowPrefetcher, has_many_lists};
use stormglass_api::time::{BEGINNING, TimeDomain};
use stormglass_api::value::{
    ListPool, Value, clear_row, encode_at, fingerprint, prefetch, push_row,
};
use stormglass_sim::hash;

use super::dataflow::KeyGroupAssigner;
use super::event_time::{add_timer, decode_timer, delete_timer, find_timer, timers_in};

mod rows;
#[cfg(test)]
mod tests;
mod timer_queue;

use rows::Rows;
use timer_queue::TimerQueue;

/// Number of rows up to which a changed row stays in the CPU cache for the rest of its epoch.
const CACHED_ROWS: usize = 2_048;
/// Number of rows that are encoded before their checksums are computed.
const ENCODED_ROWS: usize = 32;

/// Keyed state of one component, across all its tasks. Clones of a run share it until it changes.
#[derive(Clone, Debug)]
pub struct OracleTable {
    rows: Rows,
    /// By row: its share of the fingerprint of its group.
    checksums: Vec<u64>,
    /// By row: whether it has changed since its checksum was computed.
    changed: Vec<bool>,
    has_changes: bool,
    groups: Vec<GroupState>,
    assigner: KeyGroupAssigner,
    /// Null cells, handed out for a key without a row.
    empty_cells: Vec<Value>,
    /// Slot of the cell that holds a key's timers, if the component has timers.
    timer_slot: Option<usize>,
    timers: TimerChanges,
    /// Loads rows into the CPU cache ahead of the tuples of a batch, or ahead of the checksum pass.
    prefetcher: RowPrefetcher,
    /// One for each task that has asked for its timers.
    schedules: Vec<TimerSchedule>,
    /// Highest watermark reached before a restart reset event time.
    pub(crate) lost_watermark: i64,
    /// Time and key of each timer that has fired at or before `lost_watermark` after the reset.
    pub(crate) refired_timers: Vec<(i64, Vec<Value>)>,
    /// Whether a result of an upstream timer arrived after the watermark had passed its time.
    pub(crate) has_late_timer_input: bool,
}

/// The context for changes of a table's timer cells.
#[derive(Clone, Debug, Default)]
pub(crate) struct TimerChanges {
    /// Timers that the current change has set.
    added: Vec<(TimeDomain, i64)>,
    pool: ListPool,
}

/// The timers of some key groups, including deleted ones that are not due yet.
#[derive(Clone, Debug)]
struct TimerSchedule {
    groups: Range<u16>,
    /// By time domain.
    timers: [TimerQueue; 2],
    /// Number of entries at which the schedule is built again, without the deleted ones.
    max_len: usize,
    prefetcher: RowPrefetcher,
}

impl TimerSchedule {
    fn add(&mut self, (domain, at): (TimeDomain, i64), hash: i32) {
        self.timers[domain as usize].push((at, hash));
    }
    fn len(&self) -> usize {
        self.timers[0].len() + self.timers[1].len()
    }
}

/// The timer at the top of a schedule.
struct DueTimer {
    time: i64,
    row: usize,
    schedule: usize,
}

/// Result of looking up a key in a table.
#[derive(Clone, Copy, Debug)]
pub struct KeyLookup<'a> {
    pub(crate) key: &'a [Value],
    hash: i32,
    /// The key group of the key.
    pub group: u16,
    row: Option<usize>,
}

/// The row of a key, to be changed in place.
#[derive(Debug)]
pub struct KeyRow<'a> {
    /// All cells; nulls if there is no row.
    pub cells: &'a mut [Value],
    pub(crate) exists: &'a mut bool,
    pub(crate) timers: &'a mut TimerChanges,
}

impl KeyRow<'_> {
    /// Returns the cells if the row exists.
    pub(crate) fn existing(&self) -> Option<&[Value]> {
        self.exists.then_some(&*self.cells)
    }
    pub(crate) fn has_value(&self) -> bool {
        // Without a branch for each cell, because the CPU cannot predict which are set.
        self.cells.iter().fold(false, |any, value| any | !matches!(value, Value::Null))
    }
    /// Sets or deletes a timer in the cell at `slot`, like [`KeyRow::update`].
    #[inline]
    pub(crate) fn change_timer(
        &mut self,
        slot: usize,
        domain: TimeDomain,
        at: i64,
        sets: bool,
    ) -> bool {
        let (existed, cell) = (*self.exists, &mut self.cells[slot]);
        if !sets {
            delete_timer(cell, domain, at, &mut self.timers.pool);
        } else if add_timer(cell, domain, at, &mut self.timers.pool) {
            self.timers.added.push((domain, at));
        }
        *self.exists = sets || self.has_value();
        existed || *self.exists
    }
    /// Changes a cell, and deletes the row if all cells are then null. Returns whether the row may
    /// have changed.
    #[inline]
    pub fn update(&mut self, slot: usize, change: &mut (impl FnMut(&mut Value) + ?Sized)) -> bool {
        let existed = *self.exists;
        change(&mut self.cells[slot]);
        *self.exists = !matches!(self.cells[slot], Value::Null) || self.has_value();
        existed || *self.exists
    }
}

#[derive(Clone, Debug, Default)]
struct GroupState {
    keys: u32,
    /// Wrapping sum of the checksums of the rows.
    fingerprint: u64,
}

impl OracleTable {
    /// Creates an empty table whose rows have `cells` state cells.
    pub fn new(assigner: KeyGroupAssigner, cells: usize) -> Self {
        let groups = vec![GroupState::default(); usize::from(assigner.groups)];
        OracleTable {
            rows: Rows::default(),
            changed: Vec::new(),
            groups,
            checksums: Vec::new(),
            has_changes: false,
            timers: TimerChanges::default(),
            prefetcher: RowPrefetcher::default(),
            assigner,
            empty_cells: vec![Value::Null; cells],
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
        for index in 0..other.rows.len() {
            let (key, cells) = other.row(index);
            self.change(self.find(other.rows.header(index).hash, key), |row| {
                row.cells.clone_from_slice(&convert(cells));
                *row.exists = row.has_value();
                (true, ())
            });
        }
    }

    pub(crate) fn keys_with_timer_in(&self, domain: TimeDomain) -> Vec<Vec<Value>> {
        let Some(slot) = self.timer_slot else { return Vec::new() };
        let is_in_domain = |timer: &Value| decode_timer(timer).0 == domain;
        let rows = (0..self.rows.len()).map(|index| self.row(index));
        let waiting = rows.filter(|(_, cells)| timers_in(&cells[slot]).iter().any(is_in_domain));
        waiting.map(|(key, _)| key.to_vec()).collect()
    }

    /// Whether these key groups have a timer up to `until`.
    pub(crate) fn has_timer(&mut self, domain: TimeDomain, until: i64, groups: Range<u16>) -> bool {
        self.next_timer(domain, until, groups).is_some()
    }

    /// Takes the earliest timer up to `until` off the schedule of these key groups. Returns its
    /// time and its row, from which the caller deletes it. The key is copied into `key`.
    #[inline]
    pub(crate) fn pop_timer<'k>(
        &mut self,
        domain: TimeDomain,
        until: i64,
        groups: Range<u16>,
        key: &'k mut Vec<Value>,
    ) -> Option<(i64, KeyLookup<'k>)> {
        let DueTimer { time, row, schedule } = self.next_timer(domain, until, groups)?;
        self.schedules[schedule].timers[domain as usize].pop();
        clear_row(key);
        let (stored, header) = (self.row(row).0, self.rows.header(row));
        push_row(key, stored);
        // A copy of the vector's length would wait for the write.
        let key = &key[..stored.len()];
        Some((time, KeyLookup { key, hash: header.hash, group: header.group, row: Some(row) }))
    }

    /// Finds the earliest timer up to `until` without removing it. Discards the entries of deleted
    /// timers on the way.
    #[inline]
    fn next_timer(
        &mut self,
        domain: TimeDomain,
        until: i64,
        groups: Range<u16>,
    ) -> Option<DueTimer> {
        let known = self
            .schedules
            .iter()
            .position(|schedule| schedule.groups == groups && schedule.len() < schedule.max_len);
        let schedule = known.or_else(|| self.build_schedule(groups))?;
        loop {
            let TimerSchedule { timers, prefetcher, .. } = &mut self.schedules[schedule];
            let (queue, rows) = (&mut timers[domain as usize], &self.rows);
            if queue.open_period(until) && has_many_lists(rows.flat(), rows.len()) {
                let hashes = queue.upcoming().map(|(_, hash)| rows.prefetch_slot(hash));
                prefetcher.start_with(rows.flat(), ListPart::All, hashes, |hash| {
                    let at = rows.likely_row(hash as i32);
                    // Many timers remove their row, and its checksum with it.
                    prefetch(self.checksums.as_ptr().wrapping_add(at));
                    Some(at)
                });
            }
            let (time, hash) = queue.peek().filter(|(time, _)| *time <= until)?;
            prefetcher.advance(rows.flat());
            if let Some(row) = self.timer_row((domain, time), hash) {
                return Some(DueTimer { time, row, schedule });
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
        let mut schedule = TimerSchedule {
            groups: groups.clone(),
            timers: Default::default(),
            max_len: 0,
            prefetcher: RowPrefetcher::default(),
        };
        for index in
            (0..self.rows.len()).filter(|index| groups.contains(&self.rows.header(*index).group))
        {
            for timer in timers_in(&self.row(index).1[slot]) {
                schedule.add(decode_timer(timer), self.rows.header(index).hash);
            }
        }
        schedule.max_len = 2 * schedule.len() + self.rows.len() + 1_000;
        self.schedules.push(schedule);
        Some(self.schedules.len() - 1)
    }

    /// Returns the row of the smallest key with this hash that has this timer.
    #[inline]
    fn timer_row(&self, timer: (TimeDomain, i64), hash: i32) -> Option<usize> {
        let (slot, mut smallest) = (self.timer_slot?, None);
        for index in self.rows.with_hash(hash) {
            let (key, cells) = self.row(index);
            if find_timer(&cells[slot], timer).is_ok()
                && smallest.is_none_or(|other| key < self.row(other).0)
            {
                smallest = Some(index);
            }
        }
        smallest
    }

    /// The key and the cells of a row.
    #[inline(always)]
    fn row(&self, index: usize) -> (&[Value], &[Value]) {
        let (key, rest) = self.rows.row(index);
        (key, &rest[..self.empty_cells.len()])
    }

    /// Loads the rows with these key hashes into the CPU cache, so that the cache misses overlap
    /// instead of stalling each tuple in turn.
    #[inline(never)]
    pub(crate) fn prefetch(&self, lookups: usize, hashes: impl Iterator<Item = i32>) {
        if lookups > 1 && !self.has_many_lists() {
            self.rows.prefetch(lookups, hashes);
        }
    }

    /// Whether an epoch needs more state than fits into the CPU cache.
    fn has_many_lists(&self) -> bool {
        has_many_lists(self.rows.flat(), self.rows.len())
    }

    /// Like [`OracleTable::prefetch`], for the next few lookups in a table with many lists.
    #[inline(never)]
    pub(crate) fn prefetch_lists(&mut self, hashes: impl Iterator<Item = i32>) {
        if self.has_many_lists() {
            let is_cached =
                |at: &usize| self.rows.len() <= CACHED_ROWS && self.changed.get(*at) == Some(&true);
            let hashes = hashes.map(|hash| self.rows.prefetch_slot(hash));
            let locate =
                |hash: u32| Some(self.rows.likely_row(hash as i32)).filter(|at| !is_cached(at));
            self.prefetcher.start_with(self.rows.flat(), ListPart::Ends, hashes, locate);
        }
    }

    /// Looks up a key. The result is valid until a row is changed.
    #[inline(always)]
    pub fn find<'k>(&self, hash: i32, key: &'k [Value]) -> KeyLookup<'k> {
        let row = self.rows.find(hash, key);
        let group =
            row.map_or_else(|| self.assigner.group(hash), |index| self.rows.header(index).group);
        KeyLookup { key, hash, group, row }
    }

    /// Passes the row of a key to `change`, which returns whether it changed the row, and a result.
    #[inline(always)]
    pub fn change<R>(
        &mut self,
        lookup: KeyLookup<'_>,
        change: impl FnOnce(KeyRow<'_>) -> (bool, R),
    ) -> R {
        self.prefetcher.advance(self.rows.flat());
        let cells = match lookup.row {
            Some(index) => {
                &mut self.rows.cells_mut(index, lookup.key.len())[..self.empty_cells.len()]
            }
            None => &mut self.empty_cells,
        };
        let mut exists = lookup.row.is_some();
        let (changed, result) =
            change(KeyRow { cells, exists: &mut exists, timers: &mut self.timers });
        if changed && let Some(index) = lookup.row {
            (self.changed[index], self.has_changes) = (true, true);
        }
        if exists != lookup.row.is_some() || !self.timers.added.is_empty() {
            self.finish_change(lookup.key, lookup.hash, lookup.group, lookup.row, exists);
        }
        result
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
            self.timers.added.iter().for_each(|timer| schedule.add(*timer, hash));
        }
        self.timers.added.clear();
        let GroupState { keys, fingerprint } = &mut self.groups[usize::from(group)];
        match row {
            Some(index) if !exists => {
                *keys -= 1;
                *fingerprint = fingerprint.wrapping_sub(self.checksums.swap_remove(index));
                self.rows.remove(index);
                self.changed.swap_remove(index);
            }
            None if exists => {
                *keys += 1;
                self.rows.insert(hash, group, key, &mut self.empty_cells);
                self.checksums.push(0);
                self.changed.push(true);
                self.has_changes = true;
            }
            _ => {}
        }
    }

    /// Returns the number of keys in a group and its fingerprint: the wrapping sum of the checksums
    /// of its rows. A row is encoded as its key and its cells, both prefixed by a 16-bit count.
    #[inline]
    pub(crate) fn group_fingerprint(&mut self, group: u16) -> (u32, u64) {
        if std::mem::take(&mut self.has_changes) {
            self.update_checksums();
        }
        self.groups.get(usize::from(group)).map_or((0, 0), |group| (group.keys, group.fingerprint))
    }

    #[inline(never)]
    fn update_checksums(&mut self) {
        let mut changed = Vec::new();
        for (first, flags) in (0usize..).step_by(64).zip(self.changed.chunks(64)) {
            // Unlike a search, this tests many flags at once.
            if flags.iter().fold(false, |any, flag| any | *flag) {
                changed
                    .extend((first..).zip(flags).filter_map(|(index, flag)| flag.then_some(index)));
            }
        }
        self.changed.fill(false);
        if changed.len() > 1 && self.has_many_lists() {
            self.prefetcher.start(self.rows.flat(), ListPart::All, changed.iter().copied());
        }
        let mut encoding = Vec::new();
        for rows in changed.chunks(ENCODED_ROWS) {
            // Encode several rows first: reading bytes just after writing them in pieces of another
            // size is slow.
            let mut starts = [0; ENCODED_ROWS + 1];
            let mut end = 0;
            for (index, next) in rows.iter().zip(&mut starts[1..]) {
                self.prefetcher.advance(self.rows.flat());
                let (key, cells) = self.row(*index);
                end = encode_values_at(key, &mut encoding, end);
                end = encode_values_at(cells, &mut encoding, end);
                *next = end;
            }
            for (index, bounds) in rows.iter().zip(starts.windows(2)) {
                let new = hash::checksum(&encoding[bounds[0]..bounds[1]]);
                let old = std::mem::replace(&mut self.checksums[*index], new);
                let sum = &mut self.groups[usize::from(self.rows.header(*index).group)].fingerprint;
                *sum = sum.wrapping_add(new).wrapping_sub(old);
            }
        }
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
    /// Whether a key group has no rows.
    pub fn is_empty(&self, group: u16) -> bool {
        self.groups.get(usize::from(group)).is_none_or(|group| group.keys == 0)
    }
    /// Whether two tables have the same rows.
    pub(crate) fn equals(&self, other: &OracleTable) -> bool {
        let same = |index: usize| {
            let (key, cells) = self.row(index);
            other
                .rows
                .find(self.rows.header(index).hash, key)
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

/// Writes a key or a row: the number of values in 16 bits, then each one. See [`encode_at`].
#[inline(always)]
pub(crate) fn encode_values_at(values: &[Value], buffer: &mut Vec<u8>, start: usize) -> usize {
    encode_at((values.len() as u16).to_le_bytes(), values, buffer, start)
}
