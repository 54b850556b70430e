//! The top-N operator: `ROW_NUMBER` with a bound on the row number, or `ORDER BY` with `LIMIT`.
//!
//! A change takes one of three paths in `TopN::apply`: `update` for the sorted rows alone,
//! `update_indexed` for a large key whose rows are all stored, and `update_expiring`, which
//! imitates Flink's state under a time to live. Each appends its output changes to `tuples`. A
//! *tie* is a group of rows with equal sort values.

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::cell::Ttl;
use stormglass_api::state::{MapState, ValueState};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::{Value, push_new, push_row};
use stormglass_sql_functions::datetime::zone::{Zone, window_deadline};

use crate::bolt::{
    InputChange, OperatorContext, StreamOperator, decode_kind, encode_kind, pack_row,
};
use crate::bugs;
use crate::sort::{Order, compare_rows};
use crate::state::SqlCell;
use crate::state::expiry::{deadline_after, has_passed, report_expiry};
use crate::state::paged_rows::{PagedRows, RowCursor, rows_in};
use crate::state::row_index::{RowIndex, first_rows};
use crate::state::ties::{TIE_SUFFIX, TiedRows};

/// The stored rows of a key, as sorted [`PagedRows`]. If the key has an [`INDEX`], these are only
/// its first rows (more than N, if it has as many), and each is followed by its arrival number.
const ROWS: ValueState = ValueState::new(0, SqlCell::Ranked.name());
/// All rows of a key that has grown large, as a [`RowIndex`]. Most changes of such a key are far
/// from the top, and need no sorting.
const INDEX: ValueState = ValueState::new(1, SqlCell::AllRows.name());
/// With retractions and a time to live: the ties of [`TiedRows`].
const TIES: ValueState = ValueState::new(2, SqlCell::SortValues.name());
/// Without retractions: the deadline of each entry of Flink's state. See [`TopN::entry`].
const DEADLINES: MapState = MapState::new(2, SqlCell::Values.name());
/// When the key leaves Flink's cache. Its rows expire only when they are loaded from state again.
const CACHE: ValueState = ValueState::new(3, SqlCell::Cache.name());

/// Number of rows above which a strategy that stores all of them uses an index.
const MAX_UNINDEXED: usize = 32;
/// For every this many indexed rows, one spare row beyond the top N is kept sorted. When the spares
/// run out, the whole index is read, so this is the mean number of rows read per retraction from
/// the top.
const ROWS_PER_SPARE: usize = 32;

/// Top-N strategy. The kinds of changes in the input determine which rows must be stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RankStrategy {
    /// The input has only inserts. Stores the top N, as `AppendOnlyTopNFunction` of Flink 2.3 does.
    AppendOnly,
    /// Any row can be retracted. Stores all rows, as `RetractableTopNFunction` of Flink 2.3 does.
    Retract,
    /// Rows are updated by this key, only move up, and are never deleted. Stores the top N, as
    /// `UpdatableTopNFunction` of Flink 2.3 does.
    UpdateFast(Vec<usize>),
    /// Like `UpdateFast`, but a row can move down when a null becomes a value. Stores all rows.
    UpdateStoreAll(Vec<usize>),
}

/// Emits the rows of each key that are ranked `from..=to`, with the row number appended.
#[derive(Clone, PartialEq, Debug)]
pub struct TopN {
    pub order: Vec<Order>,
    /// Whether ties are broken in favor of the later row.
    pub newest_first: bool,
    /// Number of input columns.
    pub width: usize,
    pub from: i64,
    pub to: i64,
    /// Whether the row number is needed. Otherwise it is null.
    pub needs_row_number: bool,
    pub strategy: RankStrategy,
    /// The window-end column, if any. A windowed top-N is emitted once, when the watermark reaches
    /// its end.
    pub window_end: Option<usize>,
    /// The zone of the window bounds, unless it is UTC.
    pub zone: Option<Zone>,
    /// Time to live of single rows or ties, besides that of the key.
    pub ttl: Option<Ttl>,
}

impl TopN {
    /// Whether each change of a row's rank is emitted.
    fn is_numbered(&self) -> bool {
        self.needs_row_number || self.from > 1
    }

    /// Returns the key under which Flink stores a row of a top-N without retractions.
    fn entry(&self, row: &[Value]) -> Value {
        let columns = match &self.strategy {
            _ if self.to == 1 => Vec::new(),
            RankStrategy::UpdateFast(key) => key.clone(),
            _ => self.order.iter().map(|sort_key| sort_key.column).collect(),
        };
        pack_row(&Vec::from_iter(columns.into_iter().map(|column| row[column].clone())))
    }

    /// Removes the expired rows, unless Flink has them in its cache.
    fn load(&self, deadline: i64, cx: &mut OperatorContext<'_>) {
        let now = cx.bolt.stamp();
        if self.to > 1 {
            if cx.bolt.get(CACHE).and_then(Value::as_int).is_some_and(|cached| now < cached) {
                return;
            }
            cx.bolt.put(CACHE, deadline.into());
        }
        let expired = DEADLINES.entries(cx.bolt).filter(|(_, deadline)| has_passed(deadline, now));
        let mut removed = Vec::new();
        for entry in Vec::from_iter(expired.map(|(entry, _)| entry.clone())) {
            DEADLINES.remove(cx.bolt, &entry);
            cx.update_list(&ROWS, |pages| {
                let mut rows = PagedRows { pages, width: self.width };
                let is_expired = |row: &[Value]| self.entry(row) == entry;
                while let Some(at) = rows.find(RowCursor::default()..rows.end(), is_expired) {
                    rows.remove(at, &mut removed);
                }
            });
        }
        if !removed.is_empty() {
            report_expiry(0, cx);
        }
    }

    /// Adds a row under a time to live, without retractions. Returns the entries that it writes.
    fn update_cached(
        &self,
        rows: &mut PagedRows<'_>,
        input: &[Value],
        tuples: &mut Vec<Value>,
    ) -> Vec<Value> {
        let count = rows.index_of(rows.end(), usize::MAX);
        let last = rows.get(rows.nth(count.saturating_sub(1))).filter(|_| count >= self.limit());
        let enters = last.is_none_or(|last| compare_rows(&self.order, input, last).is_lt());
        let old = match &self.strategy {
            RankStrategy::UpdateFast(key) => rows.find(RowCursor::default()..rows.end(), |other| {
                key.iter().all(|at| other[*at] == input[*at])
            }),
            _ => None,
        };
        // A top-1 ignores a version of its row that is a repeat, or that restarted after state
        // expired.
        let is_stale =
            |last: &[Value]| last == input || compare_rows(&self.order, input, last).is_gt();
        if !enters && (old.is_none() || self.to == 1 && last.is_some_and(is_stale)) {
            return Vec::new();
        }
        let mut written = Vec::from_iter((enters || self.to > 1).then(|| self.entry(input)));
        // Without row numbers, the new row simply displaces the last one.
        if !self.is_numbered() && old.is_none() {
            written.extend(last.map(|last| self.entry(last)));
            self.push_change(RowKind::Delete, last, 0, tuples);
            self.push_change(RowKind::Insert, Some(input), 0, tuples);
            rows.insert(self.place(rows, input), input);
            rows.truncate(count.max(self.limit()));
            return written;
        }
        self.replace(rows, old, Some(input), tuples);
        if self.to == 1 {
            rows.truncate(1);
        } else if let Some(spare) = rows.get(rows.nth(self.limit())) {
            // Flink also keeps the tie at rank N + 1.
            let is_kept = |row: &[Value]| compare_rows(&self.order, row, spare).is_le();
            let end = rows.search(RowCursor::default(), is_kept);
            rows.truncate(rows.index_of(end, usize::MAX));
        }
        written
    }

    /// Applies a change under a time to live.
    #[inline(never)]
    fn update_expiring(
        &self,
        ttl: Ttl,
        input: InputChange<'_>,
        tuples: &mut Vec<Value>,
        cx: &mut OperatorContext<'_>,
    ) {
        let (width, now, deadline) = (self.width, cx.bolt.stamp(), deadline_after(ttl.after, cx));
        if self.strategy != RankStrategy::Retract {
            self.load(deadline, cx);
            let written = cx.update_list(&ROWS, |pages| {
                self.update_cached(&mut PagedRows { pages, width }, input.row, tuples)
            });
            // Each checkpoint writes the row of a top-1 again, until it has left the cache.
            let cached = if self.to == 1 { ttl.after.0 } else { 0 };
            for entry in written {
                DEADLINES.put(cx.bolt, entry, deadline.saturating_add_unsigned(cached).into());
            }
            return;
        }
        let mut ties = cx.take_list(&TIES);
        let has_expired = cx.update_list(&ROWS, |pages| {
            let mut state = TiedRows {
                order: &self.order,
                limit: self.limit(),
                is_numbered: self.is_numbered(),
                rows: PagedRows { pages, width },
                ties: PagedRows { pages: &mut ties, width: width + TIE_SUFFIX },
                now,
                has_expired: false,
                emit: &mut |change, row, index| self.push_change(change, Some(row), index, tuples),
            };
            state.update(input.change.adds(), input.row, deadline);
            state.has_expired
        });
        cx.put_list(&TIES, ties);
        if has_expired {
            report_expiry(0, cx);
        }
    }

    /// Returns N, the highest rank that is emitted.
    fn limit(&self) -> usize {
        usize::try_from(self.to).unwrap_or(usize::MAX)
    }

    /// Appends a change as a tuple with the row number, if the 0-based `index` is within the range.
    fn push_change(
        &self,
        change: RowKind,
        row: Option<&[Value]>,
        index: usize,
        tuples: &mut Vec<Value>,
    ) {
        let rank = index as i64 + 1;
        let Some(row) = row.filter(|_| (self.from..=self.to).contains(&rank)) else { return };
        push_new(tuples, || encode_kind(change));
        push_row(tuples, &row[..self.width]);
        // The row number of a top-1 is always known.
        match self.needs_row_number || self.to == 1 {
            true => push_new(tuples, || Value::Int(rank)),
            false => push_new(tuples, || Value::Null),
        }
    }

    /// Emits the tuples of [`TopN::push_change`].
    fn emit(&self, tuples: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        for tuple in tuples.chunks(self.width + 2) {
            let change = decode_kind(&tuple[0]);
            let is_lost = change == RowKind::Delete && cx.bolt.bug(bugs::DISPLACED_ROW_KEPT);
            if !is_lost {
                cx.emit(change, &tuple[1..])?;
            }
        }
        Ok(())
    }

    fn stores_all(&self) -> bool {
        matches!(self.strategy, RankStrategy::Retract | RankStrategy::UpdateStoreAll(_))
    }

    /// Returns the position at which to insert a row or, if it has an arrival number, its current
    /// position.
    fn place(&self, rows: &PagedRows<'_>, row: &[Value]) -> RowCursor {
        rows.search(RowCursor::default(), |other| self.is_before(other, row))
    }

    /// Whether `stored` ranks before `row`. Ties are broken by arrival number if the rows have one,
    /// and otherwise by `newest_first`.
    #[inline]
    fn is_before(&self, stored: &[Value], row: &[Value]) -> bool {
        let order = compare_rows(&self.order, stored, row);
        let wins_tie =
            || row.get(self.width).map_or(!self.newest_first, |value| stored[self.width] < *value);
        order.is_lt() || order.is_eq() && wins_tie()
    }

    fn index<'a>(&'a self, cell: &'a mut Vec<Value>) -> RowIndex<'a> {
        let key = match &self.strategy {
            RankStrategy::UpdateStoreAll(key) => Some(&key[..]),
            _ => None,
        };
        RowIndex { cell, width: self.width, key }
    }

    /// Returns the number of sorted rows for an index with `count` rows.
    fn sorted_count(&self, count: usize) -> usize {
        self.limit().saturating_add(MAX_UNINDEXED / 4 + count / ROWS_PER_SPARE)
    }

    /// Moves the stored rows into an index.
    #[inline(never)]
    fn create_index(&self, cx: &mut OperatorContext<'_>) {
        let (pages, mut cell) = (cx.take_list(&ROWS), Vec::new());
        let mut index = self.index(&mut cell);
        for row in rows_in(&pages, self.width) {
            let number = index.next_arrival();
            index.insert(&[row, &[number.into()]].concat());
        }
        let count = index.len();
        cx.put_list(&INDEX, cell);
        self.sort_first_rows(count, cx);
    }

    /// Fills [`ROWS`] from an index with `count` rows.
    fn sort_first_rows(&self, count: usize, cx: &mut OperatorContext<'_>) {
        let mut pages = Vec::new();
        let mut rows = PagedRows { pages: &mut pages, width: self.width + 1 };
        for (row, number) in
            first_rows(cx.list(&INDEX), self.width, &self.order, self.sorted_count(count))
        {
            rows.insert(rows.end(), &[row, &[number.into()]].concat());
        }
        cx.put_list(&ROWS, pages);
    }

    /// Applies a change to an index. Appends the removed row and the added row to `numbered`, if
    /// there are any, and returns the number of rows afterwards.
    fn update_index(
        &self,
        mut index: RowIndex<'_>,
        change: RowKind,
        input: &[Value],
        numbered: &mut Vec<Value>,
    ) -> usize {
        if !change.adds() || index.key.is_some() {
            index.remove(input, numbered);
        }
        if change.adds() {
            let (start, sign) = (numbered.len(), if self.newest_first { -1 } else { 1 });
            // An update that keeps the sort values keeps its arrival number.
            let old_number =
                numbered.last().filter(|_| compare_rows(&self.order, numbered, input).is_eq());
            let number =
                old_number.and_then(Value::as_int).unwrap_or_else(|| sign * index.next_arrival());
            push_row(numbered, input);
            numbered.push(number.into());
            index.insert(&numbered[start..]);
        } else if index.len() == 0 {
            index.cell.clear();
        }
        index.len()
    }

    /// Applies a change to a key that has an index. `tuples` is empty before.
    #[inline(never)]
    fn update_indexed(
        &self,
        change: RowKind,
        input: &[Value],
        tuples: &mut Vec<Value>,
        cx: &mut OperatorContext<'_>,
    ) {
        let mut numbered = std::mem::take(tuples);
        let count = cx.update_list(&INDEX, |cell| {
            self.update_index(self.index(cell), change, input, &mut numbered)
        });
        let (width, adds) = (self.width + 1, change.adds());
        let (old, new) = numbered.split_at(numbered.len() - if adds { width } else { 0 });
        let last = rows_in(cx.list(&ROWS), width).next_back();
        // Whether a row is among the first ones, which `ROWS` keeps sorted. If neither the old nor
        // the new row is, the top N is unchanged.
        let is_sorted = |row: &&[Value]| {
            !row.is_empty()
                && (count.saturating_sub(1) <= self.limit()
                    || last.is_some_and(|last| !self.is_before(last, row)))
        };
        let [old, new] = [old, new].map(|row| Some(row).filter(is_sorted));
        if old.or(new).is_none() {
            numbered.clear();
            *tuples = numbered;
            return;
        }
        let has_spare = cx.update_list(&ROWS, |pages| {
            let mut rows = PagedRows { pages, width };
            let old = old.map(|old| self.place(&rows, old)).filter(|at| *at < rows.end());
            self.replace(&mut rows, old, new, tuples);
            if old.is_none() {
                rows.truncate(self.sorted_count(count));
            }
            rows.nth(self.limit()) < rows.end()
        });
        if !has_spare && count > self.limit() {
            self.sort_first_rows(count, cx);
        }
    }

    /// Whether a row is known to belong between the neighbors of a position.
    fn fits_at(&self, rows: &PagedRows<'_>, at: RowCursor, row: &[Value]) -> bool {
        rows.neighbors(at).is_some_and(|[previous, next]| {
            previous.is_none_or(|previous| self.is_before(previous, row))
                && next.is_none_or(|next| !self.is_before(next, row))
        })
    }

    /// Whether exactly N rows are stored in one page, and an added row changes none of them.
    #[inline]
    fn misses_top(&self, pages: &[Value], row: &[Value]) -> bool {
        let ([page], width) = (pages, self.width) else { return false };
        let values = page.items();
        if values.len() != self.limit().saturating_mul(width)
            || compare_rows(&self.order, &values[values.len() - width..], row).is_ge()
        {
            return false;
        }
        let RankStrategy::UpdateFast(key) = &self.strategy else { return true };
        self.find_version(key, values, row).is_none()
    }

    /// Returns the index of the row in a page that has the same key as `row`.
    #[inline(always)]
    fn find_version(&self, key: &[usize], page: &[Value], row: &[Value]) -> Option<usize> {
        match *key {
            // Fast path for a key that is one integer.
            [column] if let Value::Int(id) = row[column] => {
                let mut offset = column;
                while !matches!(page.get(offset)?, Value::Int(other) if *other == id) {
                    offset += self.width;
                }
                Some(offset / self.width)
            }
            _ => page
                .chunks(self.width)
                .position(|other| key.iter().all(|column| other[*column] == row[*column])),
        }
    }

    /// Removes the row at `old`, inserts `new`, and appends the changes of the result to `tuples`.
    fn replace(
        &self,
        rows: &mut PagedRows<'_>,
        old: Option<RowCursor>,
        new: Option<&[Value]>,
        tuples: &mut Vec<Value>,
    ) {
        let (to, mut removed) = (self.limit(), Vec::new());
        let old_index = old.map(|cursor| rows.index_of(cursor, to));
        let old_row = old.and_then(|cursor| rows.get(cursor));
        // An update that keeps its rank is applied in place.
        if let (Some(cursor), Some(index), Some(old_row), Some(new)) =
            (old, old_index, old_row, new)
            && (self.fits_at(rows, cursor, new) || compare_rows(&self.order, old_row, new).is_eq())
        {
            if self.window_end.is_none() {
                self.push_change(RowKind::UpdateBefore, Some(old_row), index, tuples);
                self.push_change(RowKind::UpdateAfter, Some(new), index, tuples);
            }
            return rows.replace(cursor, new);
        }
        if let Some(cursor) = old {
            rows.remove(cursor, &mut removed);
        }
        let new_index = new.map(|new| {
            let cursor = self.place(rows, new);
            let index = rows.index_of(cursor, to);
            rows.insert(cursor, new);
            index
        });
        // These return the row at an index after and before the change. The earlier order is
        // reconstructed by undoing the insertion and the removal.
        let after = |index: usize| rows.get(rows.nth(index));
        let before = |index: usize| {
            let others = index - usize::from(old_index.is_some_and(|old| old < index));
            match old_index == Some(index) {
                true => Some(&removed[..]),
                false => after(others + usize::from(new_index.is_some_and(|new| new <= others))),
            }
        };
        let mut push =
            |change, row: Option<&[Value]>, index| self.push_change(change, row, index, tuples);
        match (old_index, new_index) {
            _ if self.window_end.is_some() => {}
            _ if self.is_numbered() => {
                // Each rank between the old and the new position gets another row.
                let (old_rank, new_rank) = (old_index.unwrap_or(to), new_index.unwrap_or(to));
                // A row that moves up is retracted before its new version is emitted.
                let moves_up = new_rank < old_rank && old_rank < to;
                for index in
                    old_rank.min(new_rank)..old_rank.max(new_rank).saturating_add(1).min(to)
                {
                    match (before(index), after(index)) {
                        (None, None) => break,
                        (before, None) => push(RowKind::Delete, before, index),
                        (None, after) => push(RowKind::Insert, after, index),
                        (before, after) => {
                            if !moves_up || index < old_rank {
                                push(RowKind::UpdateBefore, before, index);
                            }
                            if moves_up && index == new_rank {
                                push(RowKind::UpdateBefore, Some(&removed), old_rank);
                            }
                            push(RowKind::UpdateAfter, after, index);
                        }
                    }
                }
            }
            // Without row numbers, a row is updated within the top N, enters it, or leaves it.
            (Some(old_rank), Some(new_rank)) if old_rank < to && new_rank < to => {
                push(RowKind::UpdateBefore, Some(&removed), old_rank);
                push(RowKind::UpdateAfter, new, new_rank);
            }
            (_, Some(new_rank)) if new_rank < to => {
                push(RowKind::Delete, before(to - 1), to - 1);
                push(RowKind::Insert, new, new_rank);
            }
            (Some(old_rank), _) if old_rank < to => {
                push(RowKind::Delete, Some(&removed), old_rank);
                push(RowKind::Insert, after(to - 1), to - 1);
            }
            _ => {}
        }
    }

    /// Applies a change to a key without an index.
    fn update(
        &self,
        rows: &mut PagedRows<'_>,
        change: RowKind,
        input: &[Value],
        tuples: &mut Vec<Value>,
    ) {
        let has_more = |rows: &PagedRows<'_>| rows.nth(self.limit()) < rows.end();
        let (all_rows, keeps_all) = (RowCursor::default()..rows.end(), self.stores_all());
        let old = match &self.strategy {
            // As in Flink, a list that was saved with a larger N keeps its length.
            RankStrategy::AppendOnly
                if !self.needs_row_number && self.window_end.is_none() && has_more(rows) =>
            {
                let (at, count) = (self.place(rows, input), rows.index_of(rows.end(), usize::MAX));
                if at < rows.end() {
                    self.push_change(RowKind::Delete, rows.get(rows.nth(count - 1)), 0, tuples);
                    self.push_change(RowKind::Insert, Some(input), 0, tuples);
                    rows.insert(at, input);
                    rows.truncate(count);
                }
                return;
            }
            RankStrategy::AppendOnly => None,
            RankStrategy::Retract if change.adds() => None,
            RankStrategy::Retract => rows.find(all_rows, |other| other == input),
            RankStrategy::UpdateFast(key) | RankStrategy::UpdateStoreAll(key) => {
                rows.find_by_page(|page| self.find_version(key, page, input))
            }
        };
        // Most rows do not reach the top.
        let last = || rows.get(rows.nth(self.limit().saturating_sub(1)));
        if keeps_all
            || old.is_some()
            || last().is_none_or(|last| compare_rows(&self.order, last, input).is_ge())
        {
            self.replace(rows, old, change.adds().then_some(input), tuples);
        }
        if !keeps_all && has_more(rows) {
            rows.truncate(self.limit());
        }
    }

    /// Applies a change to the state, and emits the results.
    #[inline(never)]
    fn apply(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        cx.with_buffer(|cx, tuples| {
            let width = self.width;
            if self.stores_all() && !cx.list(&INDEX).is_empty() {
                self.update_indexed(change, row, tuples, cx);
            } else {
                match self.ttl {
                    Some(ttl) => self.update_expiring(ttl, input, tuples, cx),
                    None => cx.update_list(&ROWS, |pages| {
                        self.update(&mut PagedRows { pages, width }, change, row, tuples)
                    }),
                }
                let count =
                    if self.stores_all() { rows_in(cx.list(&ROWS), width).count() } else { 0 };
                if count > self.limit() && cx.bolt.bug(bugs::RANK_FORGETS_OTHERS) {
                    cx.update_list(&ROWS, |pages| {
                        PagedRows { pages, width }.truncate(self.limit())
                    });
                } else if count > MAX_UNINDEXED && self.ttl.is_none() {
                    self.create_index(cx);
                }
            }
            self.emit(tuples, cx)
        })
    }
}

impl StreamOperator for TopN {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS);
        declarer.state(INDEX);
        if self.ttl.is_some() && self.strategy == RankStrategy::Retract {
            declarer.state(TIES);
        } else if self.ttl.is_some() {
            declarer.state(DEADLINES).state(CACHE);
        }
        if self.window_end.is_some() {
            declarer.timers().clears_by_timer();
        }
    }

    fn defers_expiry(&self, _: &OperatorContext<'_>) -> bool {
        self.ttl.is_some() && self.to == 1 && self.strategy != RankStrategy::Retract
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        if let Some(end) = self.window_end {
            let end = window_deadline(row[end].as_int().unwrap_or(i64::MAX), self.zone);
            if end <= cx.watermark() {
                cx.drop_late(row, end);
                return Ok(());
            }
            cx.set_timer(end);
        }
        if !change.adds() && !matches!(self.strategy, RankStrategy::Retract) {
            return Ok(());
        }
        if self.ttl.is_some() || self.stores_all() {
            return self.apply(input, cx);
        }
        // Each row counts as a write to the state backend, also if it misses the top.
        let misses =
            cx.bolt.value_mut(&ROWS).is_some_and(|pages| self.misses_top(pages.items(), row));
        if misses { Ok(()) } else { self.apply(input, cx) }
    }

    fn on_timer(&self, _: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let width = self.width + usize::from(!cx.take_list(&INDEX).is_empty());
        let mut tuples = Vec::new();
        for (index, row) in rows_in(&cx.take_list(&ROWS), width).enumerate() {
            self.push_change(RowKind::Insert, Some(row), index, &mut tuples);
        }
        self.emit(&tuples, cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stormglass_sql_functions::dice::Dice;
    use stormglass_sql_functions::types::SqlType;

    #[test]
    fn short_paths_equal_a_stable_sort() {
        for seed in 0..40 {
            let top = TopN {
                order: vec![Order {
                    column: 1,
                    descending: false,
                    nulls_first: true,
                    ty: SqlType::Int,
                }],
                newest_first: false,
                width: 2,
                from: 1,
                to: 1 + seed as i64 % 5,
                needs_row_number: seed < 20,
                strategy: RankStrategy::UpdateFast(vec![0]),
                window_end: None,
                zone: None,
                ttl: None,
            };
            let (mut dice, mut model) = (Dice::new(seed, &[]), Vec::<[Value; 2]>::new());
            let mut rows = PagedRows { pages: &mut Vec::new(), width: 2 };
            for _ in 0..100 {
                let row = [8, 6].map(|end| Value::Int(dice.below(end) as i64));
                if !model.contains(&row) {
                    model.retain(|old| old[0] != row[0]);
                    model.push(row.clone());
                    model.sort_by_key(|row| row[1].as_int());
                    model.truncate(top.limit());
                }
                let (misses, mut tuples) = (top.misses_top(rows.pages, &row), Vec::new());
                top.update(&mut rows, RowKind::UpdateAfter, &row, &mut tuples);
                assert!(!misses || tuples.is_empty());
                assert!(rows_in(rows.pages, 2).eq(&model));
            }
        }
    }
}
