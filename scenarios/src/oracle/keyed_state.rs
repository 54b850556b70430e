//! The oracle's keyed state: the rows of a component, and the canonical encoding of each key group.

use std::collections::BTreeSet;
use std::ops::Range;

use stormglass_engine::api::time::{BEGINNING, TimeDomain};
use stormglass_engine::api::value::{Value, fingerprint, rank};
use stormglass_sim::hash;

use super::dataflow::KeySpread;
use super::event_time::timers;

mod rows;
#[cfg(test)]
mod tests;

use rows::Rows;

/// The keyed state of one component, over all its tasks. Clones of a run share it until it changes.
#[derive(Clone, Debug)]
pub(crate) struct Table {
    rows: Rows,
    /// By row: whether it has changed since its group was encoded.
    changed: Vec<bool>,
    groups: Vec<Group>,
    /// Number of rows, from the first one on, that their groups list.
    listed: usize,
    /// Some group is stale.
    stale: bool,
    spread: KeySpread,
    /// The cells of a key without a row: nulls.
    none: Vec<Value>,
    /// Where the next group is encoded.
    spare: Vec<u8>,
    /// The cell that holds the timers of a key, if there are any.
    timers: Option<usize>,
    /// What that cell held before the row was handed out.
    before: Value,
    /// No timer is due before this time.
    calm_until: i64,
    /// How far event time had come before it began anew.
    pub(crate) passed: i64,
    /// The timers that were called again since: their times and keys.
    pub(crate) again: Vec<(i64, Vec<Value>)>,
    /// What timers elsewhere had emitted came here after its time.
    pub(crate) overtaken: bool,
}

/// A key, and where it is in a table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundKey<'a> {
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
    /// Whether there is one.
    pub(crate) exists: &'a mut bool,
}

impl KeyRow<'_> {
    /// Its cells, if there is one.
    pub(crate) fn existing(&self) -> Option<&[Value]> {
        self.exists.then_some(&*self.cells)
    }
    pub(crate) fn holds_something(&self) -> bool {
        self.cells.iter().any(|value| !matches!(value, Value::Null))
    }
    /// Changes a cell; a row without any value is none. Whether it may have changed.
    pub(crate) fn update(&mut self, slot: usize, change: &mut dyn FnMut(&mut Value)) -> bool {
        let existed = *self.exists;
        change(&mut self.cells[slot]);
        *self.exists = self.holds_something();
        existed || *self.exists
    }
}

#[derive(Clone, Debug, Default)]
struct Group {
    /// Number of its rows.
    keys: u32,
    /// Fingerprint of the encoding; none if the rows changed since it was made.
    print: Option<u64>,
    /// Its listed rows. The first `sorted` of them are in the order of their keys.
    order: Vec<Listed>,
    sorted: usize,
    /// One of its rows was removed since, or has another number: they have to be listed again.
    stale: bool,
    /// The encoding that was made last.
    encoding: Vec<u8>,
    /// The timers of all keys, in the order of time and then of the hashes of keys.
    due: BTreeSet<(TimeDomain, i64, i32)>,
}

/// A row in the list of its group.
#[derive(Clone, Copy, Debug)]
struct Listed {
    row: u32,
    /// The [`rank`] of its key.
    rank: u32,
    /// Number of its bytes in the last encoding; zero if it is not in there.
    bytes: u32,
}

impl Listed {
    fn new(rows: &Rows, row: usize) -> Self {
        Listed { row: row as u32, rank: rank(rows.row(row).0), bytes: 0 }
    }
}

impl Group {
    /// The first timer by a clock: its time and the hash of the key.
    fn next_due(&self, domain: TimeDomain) -> Option<(i64, i32)> {
        let (of, at, hash) = *self.due.range((domain, i64::MIN, i32::MIN)..).next()?;
        (of == domain).then_some((at, hash))
    }

    /// Puts all of its listed rows in order.
    fn sort(&mut self, rows: &Rows) {
        let key = |at: &Listed| rows.row(at.row as usize).0;
        let compare = |a: &Listed, b: &Listed| a.rank.cmp(&b.rank).then_with(|| key(a).cmp(key(b)));
        if self.order.len() - self.sorted > 64 {
            self.order.sort_by(compare);
        } else {
            for new in self.sorted..self.order.len() {
                let own = self.order[new];
                let place = self.order[..new].partition_point(|at| compare(at, &own).is_lt());
                self.order.copy_within(place..new, place + 1);
                self.order[place] = own;
            }
        }
        self.sorted = self.order.len();
    }
}

impl Table {
    /// Empty state.
    pub(crate) fn new(spread: KeySpread, cells: usize) -> Self {
        let groups = vec![Group::default(); usize::from(spread.groups)];
        Table {
            rows: Rows::default(),
            changed: Vec::new(),
            groups,
            listed: 0,
            stale: false,
            before: Value::Null,
            spread,
            none: vec![Value::Null; cells],
            spare: Vec::new(),
            timers: None,
            calm_until: i64::MAX,
            passed: BEGINNING,
            again: Vec::new(),
            overtaken: false,
        }
    }

    /// The same, with timers in this cell.
    pub(crate) fn with_timers(self, timers: Option<u16>) -> Self {
        Table { timers: timers.map(usize::from), ..self }
    }

    /// The first timer by a clock up to a time in these groups: its time, and the hash and the
    /// values of its key.
    pub(crate) fn next_timer(
        &mut self,
        domain: TimeDomain,
        until: i64,
        groups: Range<u16>,
    ) -> Option<(i64, i32, Vec<Value>)> {
        let of_event = domain == TimeDomain::Event;
        if of_event && until < self.calm_until {
            return None;
        }
        let next =
            groups.filter_map(|group| self.groups[usize::from(group)].next_due(domain)).min();
        let next = next.filter(|(at, _)| *at <= until);
        let next = next.and_then(|(at, hash)| Some((at, hash, self.holder((domain, at), hash)?)));
        let next = next.map(|(at, hash, key)| (at, hash, key.to_vec()));
        if next.is_none() && of_event {
            // Others may still have to call theirs.
            let all = self.groups.iter().filter_map(|group| group.next_due(domain));
            self.calm_until = all.map(|(at, _)| at).min().unwrap_or(i64::MAX);
        }
        next
    }

    /// The first key with this hash that has a timer at this time.
    fn holder(&self, at: (TimeDomain, i64), hash: i32) -> Option<&[Value]> {
        let (slot, rows) = (self.timers?, self.rows.with_hash(hash).map(|row| self.row(row)));
        rows.filter(|(_, cells)| timers(cells.get(slot)).contains(&at)).map(|(key, _)| key).min()
    }

    /// The key and the cells of a row.
    #[inline(always)]
    fn row(&self, at: usize) -> (&[Value], &[Value]) {
        let (key, rest) = self.rows.row(at);
        (key, &rest[..self.none.len()])
    }

    /// Reads the rows of the keys with these hashes into the processor's cache. It waits for all of
    /// them at once, where executing one tuple after the other would wait for each.
    #[inline(never)]
    pub(crate) fn prefetch(&self, searches: usize, hashes: impl Iterator<Item = i32>) {
        self.rows.prefetch(searches, hashes);
    }

    /// Looks up the key with this hash. What is found is valid until a row is changed.
    #[inline(always)]
    pub(crate) fn find<'k>(&self, hash: i32, key: &'k [Value]) -> FoundKey<'k> {
        let row = self.rows.find(hash, key);
        let group = row.map_or_else(|| self.spread.group(hash), |at| self.rows.head(at).group);
        FoundKey { key, hash, group, row }
    }

    /// Hands out the row of a key, to be changed in place. `change` returns whether it changed
    /// anything, and a result.
    #[inline(always)]
    pub(crate) fn change<R>(
        &mut self,
        found: FoundKey<'_>,
        change: impl FnOnce(KeyRow<'_>) -> (bool, R),
    ) -> R {
        let cells = match found.row {
            Some(at) => &mut self.rows.after_key(at, found.key.len())[..self.none.len()],
            None => &mut self.none,
        };
        if let Some(slot) = self.timers {
            self.before = cells[slot].clone();
        }
        let mut exists = found.row.is_some();
        let (changed, result) = change(KeyRow { cells, exists: &mut exists });
        if changed {
            // A row that has changed before has told its group.
            let known = found.row.is_some_and(|at| std::mem::replace(&mut self.changed[at], true));
            if !known {
                self.groups[usize::from(found.group)].print = None;
            }
        }
        if exists != found.row.is_some() || self.timers.is_some() {
            self.settle(found.key, (found.hash, found.group), found.row, exists);
        }
        result
    }

    /// [`Table::find`], then [`Table::change`].
    #[inline(always)]
    pub(crate) fn with_row<R>(
        &mut self,
        hash: i32,
        key: &[Value],
        change: impl FnOnce(KeyRow<'_>) -> (bool, R),
    ) -> R {
        self.change(self.find(hash, key), change)
    }

    /// After a change: the row may be new or gone, and have other timers.
    #[inline(never)]
    fn settle(
        &mut self,
        key: &[Value],
        (hash, group): (i32, u16),
        row: Option<usize>,
        exists: bool,
    ) {
        let before = std::mem::replace(&mut self.before, Value::Null);
        let cells = row.map_or(&self.none[..], |at| self.row(at).1);
        let after = self.timers.map(|slot| &cells[slot]).filter(|after| **after != before);
        if after.is_some() {
            let after = timers(after);
            self.retime((hash, group), &timers(Some(&before)), &after);
        }
        let keys = &mut self.groups[usize::from(group)].keys;
        match row {
            Some(at) if !exists => {
                *keys -= 1;
                for moved in [at, self.rows.len() - 1] {
                    self.groups[usize::from(self.rows.head(moved).group)].stale = true;
                }
                self.rows.remove(at);
                (self.listed, self.stale) = (self.listed.min(self.rows.len()), true);
                self.changed.swap_remove(at);
            }
            None if exists => {
                *keys += 1;
                self.rows.insert((hash, group), key, &mut self.none);
                self.changed.push(true);
            }
            _ => {}
        }
    }

    /// The timers of a key are these now.
    fn retime(
        &mut self,
        (hash, group): (i32, u16),
        before: &[(TimeDomain, i64)],
        after: &[(TimeDomain, i64)],
    ) {
        let group = usize::from(group);
        for gone in before.iter().filter(|at| !after.contains(at)) {
            if self.holder(*gone, hash).is_none() {
                self.groups[group].due.remove(&(gone.0, gone.1, hash));
            }
        }
        self.groups[group].due.extend(after.iter().map(|(domain, at)| (*domain, *at, hash)));
        if let Some((TimeDomain::Event, at)) = after.first() {
            self.calm_until = self.calm_until.min(*at);
        }
    }

    /// Number of keys in a group, and the fingerprint of its canonical encoding: the number of
    /// keys, then for each key in order its values and its row, each with a 16-bit count.
    #[inline]
    pub(crate) fn print(&mut self, group: u16) -> (u32, u64) {
        let Some(&Group { keys, print, .. }) = self.groups.get(usize::from(group)) else {
            return (0, 0);
        };
        (keys, print.unwrap_or_else(|| self.encode(group.into())))
    }

    #[inline(never)]
    fn encode(&mut self, group: usize) -> u64 {
        self.list();
        self.groups[group].sort(&self.rows);
        let Table { rows, groups, changed, none, spare, .. } = self;
        let Group { keys, order, encoding: last, print, .. } = &mut groups[group];
        let mut out = std::mem::take(spare);
        out.clear();
        out.extend(keys.to_le_bytes());
        // Rows that have not changed are copied from the last encoding, neighbours together.
        let mut kept = 4..4;
        for Listed { row, bytes, .. } in order {
            if !std::mem::take(&mut changed[*row as usize]) && *bytes > 0 {
                kept.end += *bytes as usize;
                continue;
            }
            if !kept.is_empty() {
                out.extend_from_slice(&last[kept.clone()]);
            }
            let (after, start) = (kept.end + *bytes as usize, out.len());
            let (key, rest) = rows.row(*row as usize);
            encode_values(key, &mut out);
            encode_values(&rest[..none.len()], &mut out);
            (kept, *bytes) = (after..after, (out.len() - start) as u32);
        }
        out.extend_from_slice(last.get(kept).unwrap_or_default());
        last.clone_from(&out);
        *spare = out;
        *print.insert(hash::checksum(last))
    }

    /// Lists all rows in their groups.
    fn list(&mut self) {
        if std::mem::take(&mut self.stale) {
            let mut again = vec![Vec::new(); self.groups.len()];
            for at in 0..self.listed {
                let group = usize::from(self.rows.head(at).group);
                again[group].extend(self.groups[group].stale.then(|| Listed::new(&self.rows, at)));
            }
            for (group, order) in self.groups.iter_mut().zip(again).filter(|of| of.0.stale) {
                (group.order, group.sorted, group.stale) = (order, 0, false);
            }
        }
        for at in self.listed..self.rows.len() {
            self.groups[usize::from(self.rows.head(at).group)]
                .order
                .push(Listed::new(&self.rows, at));
        }
        self.listed = self.rows.len();
    }

    /// The fingerprint of the row of the key with this hash and fingerprint; that of an empty row
    /// if there is none.
    pub(crate) fn row_print(&self, hash: i32, key: u64) -> u64 {
        let mut rows = self.rows.with_hash(hash).map(|at| self.row(at));
        let row = rows.find(|(name, _)| fingerprint(name) == key);
        fingerprint(row.map_or(&[], |(_, cells)| cells))
    }

    /// Number of keys.
    pub(crate) fn keys(&self) -> usize {
        self.rows.len()
    }
    /// Number of groups.
    pub(crate) fn groups(&self) -> u16 {
        self.groups.len() as u16
    }
    /// Whether a group has no key.
    pub(crate) fn is_empty(&self, group: u16) -> bool {
        self.groups.get(usize::from(group)).is_none_or(|group| group.keys == 0)
    }
    /// Whether two tables hold the same.
    pub(crate) fn equals(&self, other: &Table) -> bool {
        let same = |at: usize| {
            let (key, cells) = self.row(at);
            other.rows.find(self.rows.head(at).hash, key).is_some_and(|at| other.row(at).1 == cells)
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
