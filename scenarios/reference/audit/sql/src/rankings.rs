//! Top-N over its [`stored`] rows, and the sort by event time.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::END;
use stormglass_api::value::{Value, fingerprint};
use stormglass_audit::hard_inputs;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::rank::{RankStrategy, TopN};
use stormglass_sql_operators::sort::EventTimeSort;

use crate::changes::{Row, compare, concat, identity};
use crate::model::{Expectation, Incoming, Model};
use crate::ties::Ties;

mod stored;

use stored::{Edit, Ranked, StoredRows};

/// The largest N for which reading all rows is cheaper than an index of their identities.
const MAX_SCANNED: i64 = 32;

#[derive(Clone, Debug, Default)]
pub(crate) struct Ranking {
    /// The first N rows, in order.
    first: Vec<Arc<Ranked>>,
    stored: StoredRows,
    arrivals: i64,
    /// With a time to live and retractions: the rows that Flink still has.
    ties: Ties,
    /// With a time to live and no retractions: the deadline of each [`state_entry`].
    deadlines: BTreeMap<Row, i64>,
    /// The deadline of the cache, before which no row of these expires.
    cached_until: Option<i64>,
    /// Whether the one row of a top-1 has a deadline that can be later than that of its key.
    outlives_key: bool,
    /// The watermark that closes the window.
    closes: Option<i64>,
}

/// A row that enters or leaves the first N, and its index there.
struct Move {
    index: usize,
    entry: Arc<Ranked>,
}

fn upsert_key(top: &TopN) -> Option<&[usize]> {
    match &top.strategy {
        RankStrategy::UpdateFast(key) | RankStrategy::UpdateStoreAll(key) => Some(key),
        RankStrategy::AppendOnly | RankStrategy::Retract => None,
    }
}

fn keeps_others(top: &TopN) -> bool {
    matches!(top.strategy, RankStrategy::Retract | RankStrategy::UpdateStoreAll(_))
}

/// Returns the upsert key of a ranking that has only a few first rows, and so needs no index.
fn scanned_key(top: &TopN) -> Option<&[usize]> {
    let RankStrategy::UpdateFast(key) = &top.strategy else { return None };
    (top.to <= MAX_SCANNED && top.ttl.is_none()).then_some(&key[..])
}

fn row_number(top: &TopN, index: usize) -> Value {
    let is_known = top.needs_row_number || top.to == 1;
    if is_known { Value::Int(index as i64 + 1) } else { Value::Null }
}

fn with_number(top: &TopN, row: &[Value], index: usize) -> Row {
    concat(row, &[row_number(top, index)])
}

/// Returns the number of rows before the first one that is emitted.
fn offset(top: &TopN) -> usize {
    (top.from - 1).max(0) as usize
}

/// Returns the values that rows share if they expire together.
fn state_entry(top: &TopN, row: &[Value]) -> Row {
    let sorted = Vec::from_iter(top.order.iter().map(|by| by.column));
    identity(row, Some(if top.to == 1 { &[] } else { upsert_key(top).unwrap_or(&sorted) }))
}

/// Returns a hash of the [`identity`] of a row.
#[inline]
fn identity_hash(top: &TopN, row: &[Value]) -> u64 {
    let Some(key) = upsert_key(top) else { return fingerprint(row) };
    key.iter().fold(0, |hash: u64, at| hash.rotate_left(21) ^ fingerprint(&row[*at..=*at]))
}

impl Ranking {
    /// Returns the index of the first row with the [`scanned_key`] of `row`.
    #[inline]
    fn scan(&self, top: &TopN, key: &[usize], row: &[Value]) -> Option<usize> {
        let identity = identity_hash(top, row);
        self.first.iter().position(|first| {
            first.identity == identity && key.iter().all(|at| first.row[*at] == row[*at])
        })
    }

    /// Applies an update that overtakes none of the first rows. If false, nothing has changed.
    fn update_in_place(&mut self, top: &TopN, row: &[Value], cx: &mut Expectation<'_>) -> bool {
        let Some(key) = scanned_key(top) else { return false };
        let Some(index) = self.scan(top, key, row) else { return self.is_out_of_reach(top, row) };
        let against = |other: &Arc<Ranked>| compare(&top.order, row, &other.row);
        if self.first[..index].last().is_some_and(|better| against(better).is_le())
            || against(&self.first[index]).is_ge()
        {
            return false;
        }
        let arrival = self.next_arrival(top);
        let entry = Arc::make_mut(&mut self.first[index]);
        if index >= offset(top) {
            cx.replace(
                Some(with_number(top, &entry.row, index)),
                Some(with_number(top, row, index)),
            );
        }
        entry.row.clone_from_slice(row);
        entry.arrival = arrival;
        true
    }

    fn next_arrival(&mut self, top: &TopN) -> i64 {
        self.arrivals += if top.newest_first { -1 } else { 1 };
        self.arrivals
    }

    /// Returns the best row with the identity of `row`.
    fn best_copy(&self, top: &TopN, row: &[Value]) -> Option<&Arc<Ranked>> {
        if let Some(key) = scanned_key(top) {
            return self.first.get(self.scan(top, key, row)?);
        }
        self.stored.best_copy(identity_hash(top, row), |copy| match upsert_key(top) {
            Some(key) => key.iter().all(|at| copy[*at] == row[*at]),
            None => copy == row,
        })
    }

    /// Returns that row, and forgets its identity.
    fn take_copy(&mut self, top: &TopN, row: &[Value]) -> Option<Arc<Ranked>> {
        let best = self.best_copy(top, row)?.clone();
        if scanned_key(top).is_none() {
            self.stored.edit(Edit::RemoveCopy, &best);
        }
        Some(best)
    }

    /// Adds a row to the others. A new version with the old sort values keeps its place.
    fn add(&mut self, top: &TopN, row: &[Value], old: Option<&Arc<Ranked>>) -> Arc<Ranked> {
        let tied = old.filter(|old| compare(&top.order, &old.row, row).is_eq());
        let arrival = tied.map_or(self.next_arrival(top), |old| old.arrival);
        let order =
            self.first.first().map_or_else(|| top.order[..].into(), |best| best.order.clone());
        let identity = identity_hash(top, row);
        let entry = Arc::new(Ranked { order, row: row.into(), arrival, identity });
        if top.strategy != RankStrategy::AppendOnly && scanned_key(top).is_none() {
            self.stored.edit(Edit::AddCopy, &entry);
        }
        self.stored.edit(Edit::AddOther, &entry);
        entry
    }

    fn remove(&mut self, entry: &Arc<Ranked>) -> Option<Move> {
        let Ok(index) = self.first.binary_search(entry) else {
            self.stored.edit(Edit::RemoveOther, entry);
            return None;
        };
        Some(Move { index, entry: self.first.remove(index) })
    }

    /// Moves the best of the other rows to the first N, if it belongs there.
    fn promote(&mut self, top: &TopN) -> Option<Move> {
        let best = self.stored.others().first()?;
        let index = self.first.partition_point(|first| first < best);
        if index as i64 >= top.to {
            return None;
        }
        let entry = best.clone();
        self.stored.edit(Edit::RemoveOther, &entry);
        self.first.insert(index, entry.clone());
        Some(Move { index, entry })
    }

    /// Moves a row beyond the first N to the others.
    fn demote(&mut self, top: &TopN) -> Option<Move> {
        if self.first.len() as i64 <= top.to {
            return None;
        }
        let entry = self.first.pop()?;
        self.stored.edit(Edit::AddOther, &entry);
        Some(Move { index: self.first.len() - 1, entry })
    }

    /// Whether a new row would be forgotten at once.
    fn is_out_of_reach(&self, top: &TopN, row: &[Value]) -> bool {
        !keeps_others(top)
            && self.first.len() as i64 == top.to
            && self.first.last().is_some_and(|last| compare(&top.order, &last.row, row).is_lt())
    }

    /// Replaces the row `old` by the row `new`. Either can be missing.
    fn update(
        &mut self,
        top: &TopN,
        old: Option<&Arc<Ranked>>,
        new: Option<&[Value]>,
        cx: &mut Expectation<'_>,
    ) {
        let removed = old.and_then(|old| self.remove(old));
        let new = new.map(|row| self.add(top, row, old));
        let entered = self.promote(top);
        let is_update = removed.is_some() && entered.as_ref().map(|row| &row.entry) == new.as_ref();
        let left = removed.or_else(|| self.demote(top));
        // Flink keeps the tie after rank N if it numbers rows. That shows only after an expiry.
        let has_spare = top.ttl.is_some() && top.to > 1 && (top.needs_row_number || top.from > 1);
        while !keeps_others(top)
            && let Some((best, worst)) =
                self.stored.others().first().zip(self.stored.others().last())
            && (!has_spare || compare(&top.order, &best.row, &worst.row).is_ne())
        {
            let other = worst.clone();
            self.stored.edit(Edit::RemoveOther, &other);
            self.take_copy(top, &other.row);
        }
        if top.window_end.is_some() {
            return;
        }
        if top.needs_row_number || top.from > 1 {
            return self.expect_places(top, left, entered, is_update, cx);
        }
        let row = |moved: Move| with_number(top, &moved.entry.row, moved.index);
        if is_update {
            cx.replace(left.map(row), entered.map(row));
        } else {
            cx.replace(left.map(row), None);
            cx.replace(None, entered.map(row));
        }
    }

    /// Expects a change of each place that has another row than before.
    fn expect_places(
        &self,
        top: &TopN,
        left: Option<Move>,
        entered: Option<Move>,
        is_update: bool,
        cx: &mut Expectation<'_>,
    ) {
        let moves = left.iter().chain(&entered);
        let Some(start) = moves.map(|moved| moved.index).min() else { return };
        let mut before = Vec::from_iter(&self.first[start..]);
        if let Some(entered) = &entered {
            before.remove(entered.index - start);
        }
        if let Some(left) = &left {
            before.insert(left.index - start, &left.entry);
        }
        for index in start.max(offset(top))..=self.first.len() {
            let (old, new) = (before.get(index - start).copied(), self.first.get(index));
            if old.map(Arc::as_ptr) != new.map(Arc::as_ptr) {
                let row = |entry: &Arc<Ranked>| with_number(top, &entry.row, index);
                cx.replace(old.map(row), new.map(row));
            }
        }
        // The old version of a row that moves up is retracted before any row is added.
        if is_update
            && let (Some(left), Some(entered)) = (left, entered)
            && entered.index < left.index
            && left.index >= offset(top)
        {
            let old_version = cx.changes.remove(cx.changes.len() - 2);
            cx.changes.insert(usize::from(entered.index >= offset(top)), old_version);
        }
    }

    /// Forgets the expired rows. The others move up without a change.
    fn expire(&mut self, top: &TopN, cx: &mut Expectation<'_>) {
        self.deadlines.retain(|_, deadline| *deadline > cx.clock);
        for entry in Vec::from_iter(self.first.iter().chain(self.stored.others()).cloned()) {
            if !self.deadlines.contains_key(&state_entry(top, &entry.row)) {
                self.remove(&entry);
                self.take_copy(top, &entry.row);
                cx.report(Rule::Expiry, 0);
            }
        }
        while self.promote(top).is_some() {}
    }

    /// Applies the time to live of a top-N without retractions. Returns whether it takes the row.
    fn admits(&mut self, top: &TopN, row: &[Value], cx: &mut Expectation<'_>) -> bool {
        let Some(ttl) = top.ttl.filter(|_| !keeps_others(top)) else { return true };
        let deadline = cx.deadline(ttl.after);
        if top.to == 1 || self.cached_until.is_none_or(|until| until <= cx.clock) {
            self.expire(top, cx);
            self.cached_until = Some(deadline);
        }
        let worst = self.stored.others().last().or(self.first.get(top.to as usize - 1));
        let order = worst.map_or(Ordering::Less, |worst| compare(&top.order, row, &worst.row));
        let is_known = self.best_copy(top, row).is_some();
        let own = state_entry(top, row);
        if top.to == 1 {
            self.outlives_key = true;
            if order.is_lt() {
                self.deadlines.insert(own, deadline.saturating_add_unsigned(ttl.after.0));
            }
            return order.is_lt() || order.is_eq() && is_known && *self.first[0].row != *row;
        }
        if order.is_ge() && !is_known {
            return false;
        }
        self.deadlines.insert(own, deadline);
        // The rest of the tie of a displaced row is written again.
        let displaced = worst.filter(|_| !is_known && !top.needs_row_number && top.from <= 1);
        self.deadlines.extend(displaced.map(|worst| (state_entry(top, &worst.row), deadline)));
        true
    }
}

impl Incoming<'_, Ranking> {
    fn deadline(&self) -> Option<i64> {
        self.closes(self.settings.window_end, self.settings.zone)
    }

    /// Compares the row with the one at rank N, if there is one.
    fn against_n(&self) -> Option<Ordering> {
        let first = &self.kept.first;
        let last = first.last().filter(|_| first.len() as i64 == self.settings.to)?;
        Some(compare(&self.settings.order, self.row, &last.row))
    }

    fn stored_rows(&self) -> usize {
        self.kept.first.len() + self.kept.stored.other_count()
    }
}

impl Model for Ranking {
    type Settings = TopN;

    hard_inputs! {
        "top-N", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "delete" => new.kind == RowKind::Delete;
        "update" => new.kind == RowKind::UpdateAfter;
        "closed window" => new.is_behind_watermark(new.deadline());
        "window that closes at the watermark" => new.deadline() == Some(new.watermark);
        "null in the order" =>
            new.settings.order.iter().any(|by| new.row[by.column] == Value::Null);
        "row that displaces rank N" => new.kind.adds() && new.against_n() == Some(Ordering::Less);
        "tie with rank N" => new.kind.adds() && new.against_n() == Some(Ordering::Equal);
        "retraction at rank N" => new.retracts() && new.against_n() == Some(Ordering::Equal);
        "retraction beyond rank N" => new.retracts() && new.against_n() == Some(Ordering::Greater);
        "retraction of the last row" => new.retracts() && new.stored_rows() == 1;
        "retraction among more than 32 rows" => new.retracts() && new.stored_rows() > 32;
    }

    fn on_change(
        &mut self,
        top: &TopN,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        if let Some(column) = top.window_end {
            let closes = window_deadline(input.row[column].as_int().unwrap_or(END), top.zone);
            if cx.report_if_late(closes, 0) {
                return Ok(());
            }
            self.closes = Some(closes);
        } else if input.change == RowKind::UpdateAfter && self.update_in_place(top, input.row, cx) {
            return Ok(());
        }
        self.stored.load();
        let new = input.change.adds().then_some(input.row);
        if new.is_some_and(|row| !self.admits(top, row, cx)) {
            if input.change == RowKind::Insert && self.best_copy(top, input.row).is_some() {
                cx.report(Rule::KeyConflict, 0);
            }
            return Ok(());
        }
        let old = match (&top.strategy, new) {
            (RankStrategy::AppendOnly | RankStrategy::Retract, Some(_)) => None,
            (RankStrategy::Retract, None) | (_, Some(_)) => self.take_copy(top, input.row),
            // The next version of the row replaces it.
            (_, None) => return Ok(()),
        };
        match (&old, new) {
            (None, None) => cx.report(Rule::UnknownRetraction, 0),
            (None, Some(row)) if top.ttl.is_none() && self.is_out_of_reach(top, row) => {}
            _ => self.update(top, old.as_ref(), new, cx),
        }
        if old.is_some() && input.change == RowKind::Insert {
            cx.report(Rule::KeyConflict, 0);
        }
        if let Some(ttl) = top.ttl.filter(|_| keeps_others(top))
            && let Some(changes) = self.ties.apply(top, input, cx.deadline(ttl.after), cx)
        {
            cx.changes.clear();
            for (kind, row, index) in changes {
                if (top.from..=top.to).contains(&(index as i64 + 1)) {
                    cx.emit(kind, with_number(top, &row, index));
                }
            }
        }
        Ok(())
    }

    fn on_time(&mut self, top: &TopN, cx: &mut Expectation<'_>) -> Outcome {
        if self.closes.is_some_and(|closes| closes <= cx.watermark) {
            for (index, entry) in std::mem::take(self).first.iter().enumerate().skip(offset(top)) {
                cx.emit(RowKind::Insert, with_number(top, &entry.row, index));
            }
        }
        Ok(())
    }

    fn due(&self, _: &TopN) -> Option<Due> {
        self.closes.map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.first.is_empty() && self.stored.other_count() == 0 && self.ties.is_empty()
    }

    fn clear_cache(&mut self) {
        self.cached_until = None;
    }

    fn defers_expiry(&self) -> bool {
        self.outlives_key
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Sort {
    waiting: BTreeMap<i64, Vec<Row>>,
    last_emitted: Option<i64>,
}

impl Incoming<'_, Sort> {
    fn time(&self) -> Option<i64> {
        self.row[self.settings.order[0].column].as_int()
    }
}

impl Model for Sort {
    type Settings = EventTimeSort;

    hard_inputs! {
        "sort", new: Incoming<'_, Self>;
        "null value" => new.has_null_value();
        "time behind the watermark" => new.is_behind_watermark(new.time());
        "time of the last emitted row" =>
            new.time().is_some() && new.time() == new.kept.last_emitted;
        "equal times" => new.time().is_some_and(|time| new.kept.waiting.contains_key(&time));
    }

    fn on_change(
        &mut self,
        sort: &EventTimeSort,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        match input.row[sort.order[0].column].as_int() {
            Some(time) if Some(time) <= self.last_emitted => cx.drop_late(0),
            Some(time) => self.waiting.entry(time).or_default().push(input.row.into()),
            None => {}
        }
        Ok(())
    }

    fn on_time(&mut self, sort: &EventTimeSort, cx: &mut Expectation<'_>) -> Outcome {
        for (time, mut rows) in self.waiting.extract_if(..=cx.watermark, |_, _| true) {
            self.last_emitted = Some(time);
            rows.sort_by(|a, b| compare(&sort.order, a, b));
            rows.into_iter().for_each(|row| cx.emit(RowKind::Insert, row));
        }
        Ok(())
    }

    fn due(&self, _: &EventTimeSort) -> Option<Due> {
        self.waiting.keys().next().copied().map(Due::Watermark)
    }

    fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.last_emitted.is_none()
    }
}
