//! The specifications of top-N and of the sort by event time.
//!
//! A top-N keeps the rows of a key sorted by `ORDER BY`, and then by arrival. For each change:
//!
//! 1. The old row leaves: the one that is retracted, or that has the upsert key of the new row.
//! 2. The new row, if any, takes its place in the order.
//! 3. The rows after the first N are forgotten, unless they can move up again.
//! 4. The expected output is the difference between the first N rows before and after. A window
//!    top-N instead emits its first N rows once, when the window closes.
//!
//! [`Ranking::update`] has these steps, and [`expiry`] adds Flink's rules for a time to live. The
//! other two modules only save time: [`shortcuts`] finds rows and skips steps that have no effect,
//! and [`stored`] makes the copy for each checkpoint cheap.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::END;
use stormglass_api::value::Value;
use stormglass_audit::edge_cases;
use stormglass_audit::specification::{Due, Rule};
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::rank::{RankStrategy, TopN};
use stormglass_sql_operators::sort::EventTimeSort;

use crate::changes::{Row, compare, concat};
use crate::model::{Expectation, Incoming, Model};
use crate::ties::Ties;

mod expiry;
mod shortcuts;
mod stored;

use shortcuts::identity_hash;
use stored::{Edit, Ranked, StoredRows};

/// The rows of one key of a top-N.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ranking {
    /// The first N rows, in order.
    first: Vec<Arc<Ranked>>,
    /// The other rows, in order, and an index to find any row by its identity.
    stored: StoredRows,
    /// The last arrival number, which breaks ties.
    arrivals: i64,
    /// With a time to live and retractions: the rows that Flink still has.
    ties: Ties,
    /// With a time to live and no retractions: the deadline of each state entry.
    deadlines: BTreeMap<Row, i64>,
    /// The deadline of the operator's cache. None of those entries expires before it.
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

/// Whether the operator stores the rows after the first N, because they can move up again.
fn keeps_others(top: &TopN) -> bool {
    matches!(top.strategy, RankStrategy::Retract | RankStrategy::UpdateStoreAll(_))
}

/// Whether the output depends on the place of a row among the first N.
fn is_numbered(top: &TopN) -> bool {
    top.needs_row_number || top.from > 1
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

impl Ranking {
    /// Applies an insert, or the new version of an update.
    fn on_addition(&mut self, top: &TopN, kind: RowKind, row: &[Value], cx: &mut Expectation<'_>) {
        let is_insert = kind == RowKind::Insert;
        if !self.admits(top, row, cx) {
            if is_insert && self.best_copy(top, row).is_some() {
                cx.report(Rule::KeyConflict, 0);
            }
            return;
        }
        // With an upsert key, the row replaces the stored one with that key.
        let old = if upsert_key(top).is_some() { self.take_copy(top, row) } else { None };
        if old.is_none() && top.ttl.is_none() && self.is_out_of_reach(top, row) {
            return;
        }
        self.update(top, old.as_ref(), Some(row), cx);
        if is_insert && old.is_some() {
            cx.report(Rule::KeyConflict, 0);
        }
    }

    /// Removes the best of the rows that equal `row`.
    fn on_retraction(&mut self, top: &TopN, row: &[Value], cx: &mut Expectation<'_>) {
        match self.take_copy(top, row) {
            Some(old) => self.update(top, Some(&old), None, cx),
            None => cx.report(Rule::UnknownRetraction, 0),
        }
    }

    /// Replaces the row `old` by the row `new`, and expects the resulting changes of the first N.
    /// Either row can be missing.
    fn update(
        &mut self,
        top: &TopN,
        old: Option<&Arc<Ranked>>,
        new: Option<&[Value]>,
        cx: &mut Expectation<'_>,
    ) {
        // At most one row enters the first N, and at most one leaves them.
        let removed = old.and_then(|old| self.remove(old));
        let new = new.map(|row| self.add(top, row, old));
        let entered = self.promote(top);
        // Whether the row that enters is the new version of the row that was removed.
        let is_update = removed.is_some() && entered.as_ref().map(|row| &row.entry) == new.as_ref();
        let left = removed.or_else(|| self.demote(top));
        if !keeps_others(top) {
            self.forget_others(top);
        }
        if top.window_end.is_some() {
            // A window emits its rows when it closes.
            return;
        }
        if is_numbered(top) {
            self.expect_places(top, left, entered, is_update, cx);
            return;
        }
        let row = |moved: Move| with_number(top, &moved.entry.row, moved.index);
        if is_update {
            cx.replace(left.map(row), entered.map(row));
        } else {
            cx.replace(left.map(row), None);
            cx.replace(None, entered.map(row));
        }
    }

    /// Returns the number that places a new row after its ties, or before them.
    fn next_arrival(&mut self, top: &TopN) -> i64 {
        self.arrivals += if top.newest_first { -1 } else { 1 };
        self.arrivals
    }

    /// Adds a row to the others, the rows after the first N. A new version with the old sort values
    /// keeps its place.
    fn add(&mut self, top: &TopN, row: &[Value], old: Option<&Arc<Ranked>>) -> Arc<Ranked> {
        let tied = old.filter(|old| compare(&top.order, &old.row, row).is_eq());
        let arrival = tied.map_or(self.next_arrival(top), |old| old.arrival);
        // The rows share one copy of the sort order.
        let order =
            self.first.first().map_or_else(|| top.order[..].into(), |best| best.order.clone());
        let identity = identity_hash(top, row);
        let entry = Arc::new(Ranked { order, row: row.into(), arrival, identity });
        self.add_copy(top, &entry);
        self.stored.edit(Edit::AddOther, &entry);
        entry
    }

    /// Removes a row. Returns its place if it was one of the first N.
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

    /// Forgets the rows after the first N, from the worst upwards.
    fn forget_others(&mut self, top: &TopN) {
        // Flink keeps the tie after rank N if it numbers rows. That shows only after an expiry.
        let keeps_best_tie = top.ttl.is_some() && top.to > 1 && is_numbered(top);
        while let Some(best) = self.stored.others().first()
            && let Some(worst) = self.stored.others().last()
        {
            if keeps_best_tie && compare(&top.order, &best.row, &worst.row).is_eq() {
                break;
            }
            let worst = worst.clone();
            self.stored.edit(Edit::RemoveOther, &worst);
            self.take_copy(top, &worst.row);
        }
    }

    /// Expects a change for each rank whose row differs from before. `left` is the row that has
    /// left the first N, and `entered` the one that has entered them.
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
        // Undo both moves to get the earlier rows from `start` on.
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

    edge_cases! {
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
        if input.change.adds() {
            self.on_addition(top, input.change, input.row, cx);
        } else if top.strategy == RankStrategy::Retract {
            self.on_retraction(top, input.row, cx);
        } else {
            // With an upsert key, the next version of the row replaces it.
            return Ok(());
        }
        self.expire_ties(top, input, cx);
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

/// The sort by event time. Rows wait for the watermark, and are late once their time is emitted.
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

    edge_cases! {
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
