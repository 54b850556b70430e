//! Top-N.

use std::cmp::Ordering;

use stormglass_engine::api::cell::Ttl;
use stormglass_engine::api::component::Outcome;
use stormglass_engine::api::state::{ListState, MapState};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;

use super::expiry::report_expired_entries;
use super::{OperatorContext, RowKind, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::datetime::zone::{Zone, window_deadline};
use crate::relation::{Order, compare_rows};

/// The stored rows of a key, sorted.
const ROWS: ListState = ListState::new(0, "rows");
const SORT_VALUES: MapState = MapState::new(1, "sort-values");

/// Top-N strategy. The kinds of changes in the input determine which rows must be stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum RankStrategy {
    /// The input has only inserts. Stores the top N.
    AppendOnly,
    /// Any row can be retracted. Stores all rows.
    Retract,
    /// Rows are updated by this key, only move up, and are never deleted. Stores the top N.
    UpdateFast(Vec<usize>),
    /// Like `UpdateFast`, but a row can move down when a null becomes a value. Stores all rows.
    UpdateStoreAll(Vec<usize>),
}

/// Emits the rows of each key that are ranked `from..=to`, with the row number appended.
#[derive(Clone, Debug)]
pub(crate) struct TopN {
    pub(crate) order: Vec<Order>,
    /// Whether ties are broken in favor of the later row.
    pub(crate) newest_first: bool,
    pub(crate) from: i64,
    pub(crate) to: i64,
    /// Whether the row number is needed. Otherwise it is null.
    pub(crate) needs_row_number: bool,
    pub(crate) strategy: RankStrategy,
    /// The window-end column, if any. A windowed top-N is emitted once, when the watermark reaches
    /// its end.
    pub(crate) window_end: Option<usize>,
    /// The zone of the window bounds, unless it is UTC.
    pub(crate) zone: Option<Zone>,
    /// Time to live of the rows of each sort value. An expired row keeps its rank, but is no longer
    /// emitted or retracted.
    pub(crate) ttl: Option<Ttl>,
}

impl TopN {
    /// Returns the state of the sort values that have not expired, and a row's entry in it.
    fn clock(&self, row: &[Value]) -> Option<(MapState, Value)> {
        let state = SORT_VALUES.ttl(self.ttl?);
        let values: Vec<Value> = self.order.iter().map(|by| row[by.column].clone()).collect();
        Some((state, pack_row(&values)))
    }

    fn has_expired(&self, row: &[Value], cx: &mut OperatorContext<'_>) -> bool {
        self.clock(row).is_some_and(|(state, entry)| state.get(cx.bolt, &entry).is_none())
    }

    /// Emits a row with its row number, if the 0-based `index` is within the rank range.
    fn emit(
        &self,
        change: RowKind,
        packed_row: &Value,
        index: usize,
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let rank = index as i64 + 1;
        if !(self.from..=self.to).contains(&rank) || self.has_expired(unpack_row(packed_row), cx) {
            return Ok(());
        }
        let mut output = unpack_row(packed_row).to_vec();
        // The row number of a top-1 is always known.
        output.push(if self.needs_row_number || self.to == 1 { rank.into() } else { Value::Null });
        cx.emit(change, output)
    }

    /// Emits the changes from `before` to `after` at each index in `indices`.
    fn emit_changes(
        &self,
        before: &[Value],
        after: &[Value],
        indices: std::ops::Range<usize>,
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        for at in indices {
            match (before.get(at), after.get(at)) {
                (Some(before), Some(after)) => {
                    self.emit(RowKind::UpdateBefore, before, at, cx)?;
                    self.emit(RowKind::UpdateAfter, after, at, cx)?;
                }
                (Some(before), None) => self.emit(RowKind::Delete, before, at, cx)?,
                (None, Some(after)) => self.emit(RowKind::Insert, after, at, cx)?,
                (None, None) => {}
            }
        }
        Ok(())
    }

    /// Returns the index at which a new row belongs.
    fn insertion_index(&self, rows: &[Value], input: &[Value]) -> usize {
        rows.partition_point(|other| match compare_rows(&self.order, unpack_row(other), input) {
            Ordering::Equal => !self.newest_first,
            order => order.is_lt(),
        })
    }
}

impl StreamOperator for TopN {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(ROWS);
        if let Some(ttl) = self.ttl {
            declarer.state(SORT_VALUES.ttl(ttl));
        }
        if self.window_end.is_some() {
            declarer.timers();
        }
    }

    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        input: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        if let Some(end) = self.window_end {
            let end = window_deadline(input[end].as_int().unwrap_or(i64::MAX), self.zone);
            if end <= cx.watermark() {
                cx.drop_late(0, change, input, end);
                return Ok(());
            }
            cx.set_timer(end);
        }
        if !change.adds() && self.strategy != RankStrategy::Retract {
            return Ok(());
        }
        if let Some(ttl) = self.ttl {
            report_expired_entries(SORT_VALUES.ttl(ttl), 0, cx);
        }
        let is_lost = !change.adds() && self.has_expired(input, cx);
        if let Some((state, entry)) = self.clock(input).filter(|_| !is_lost) {
            state.put(cx.bolt, entry, true.into());
        }
        let before = cx.take_list(&ROWS);
        let (to, packed_row) = (usize::try_from(self.to).unwrap_or(usize::MAX), pack_row(input));
        let keeps_all =
            matches!(self.strategy, RankStrategy::Retract | RankStrategy::UpdateStoreAll(_));
        let mut after = before.clone();
        let old_index = match &self.strategy {
            RankStrategy::AppendOnly => None,
            RankStrategy::Retract if change.adds() => None,
            RankStrategy::Retract => before.iter().position(|other| unpack_row(other) == input),
            RankStrategy::UpdateFast(key) | RankStrategy::UpdateStoreAll(key) => before
                .iter()
                .position(|other| key.iter().all(|at| unpack_row(other)[*at] == input[*at])),
        };
        if let Some(was) = old_index {
            after.remove(was);
        }
        let new_index = match old_index {
            _ if !change.adds() => None,
            Some(was) if compare_rows(&self.order, unpack_row(&before[was]), input).is_eq() => {
                Some(was)
            }
            _ => Some(self.insertion_index(&after, input)),
        };
        if let Some(is) = new_index {
            after.insert(is, packed_row.clone());
        }
        // As in Flink, a list that was saved with a larger N keeps its length.
        if self.strategy == RankStrategy::AppendOnly
            && !self.needs_row_number
            && self.window_end.is_none()
            && before.len() > to
        {
            after.pop();
            cx.put_list(&ROWS, after);
            if new_index < Some(before.len()) {
                self.emit(RowKind::Delete, &before[before.len() - 1], 0, cx)?;
                self.emit(RowKind::Insert, &packed_row, 0, cx)?;
            }
            return Ok(());
        }
        if !keeps_all || after.len() > to && cx.bolt.bug(bugs::RANK_FORGETS_OTHERS) {
            after.truncate(to);
        }
        cx.put_list(&ROWS, after.clone());
        if self.window_end.is_some() || is_lost {
            return Ok(());
        }
        if self.needs_row_number || self.from > 1 {
            let indices = match (old_index, new_index) {
                (Some(was), Some(is)) => was.min(is)..was.max(is) + 1,
                (Some(at), None) | (None, Some(at)) => at..before.len().max(after.len()),
                (None, None) => 0..0,
            };
            return self.emit_changes(&before, &after, indices.start..indices.end.min(to), cx);
        }
        match (old_index, new_index) {
            (Some(old), Some(new)) if old < to && new < to => {
                self.emit(RowKind::UpdateBefore, &before[old], old, cx)?;
                self.emit(RowKind::UpdateAfter, &packed_row, new, cx)
            }
            (_, Some(new)) if new < to => {
                if let Some(last) = before.get(to - 1) {
                    self.emit(RowKind::Delete, last, to - 1, cx)?;
                }
                self.emit(RowKind::Insert, &packed_row, new, cx)
            }
            (Some(old), _) if old < to => {
                self.emit(RowKind::Delete, &before[old], old, cx)?;
                match after.get(to - 1) {
                    Some(next) => self.emit(RowKind::Insert, next, to - 1, cx),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn on_timer(&self, _: i64, _: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        for (at, packed_row) in cx.take_list(&ROWS).iter().enumerate() {
            self.emit(RowKind::Insert, packed_row, at, cx)?;
        }
        Ok(())
    }
}
