//! `GROUP BY` aggregation, without windows or with windows that cannot be sliced.

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::{MapState, ValueState};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::{Value, rows_equal};
use stormglass_sim::time::Span;
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate};
use stormglass_sql_functions::datetime::zone::{Zone, window_deadline};

use crate::bolt::{InputChange, OperatorContext, StreamOperator, pack_row, unpack_row};
use crate::bugs;
use crate::state::SqlCell;
use crate::state::expiry::{deadline_after, has_passed, report_expiry};

/// The row count, followed by the accumulator of each aggregate call.
const GROUP: ValueState = ValueState::new(0, SqlCell::Group.name());
/// With a time to live: the deadline of each value that a call stores, by (call, value).
const DEADLINES: MapState = MapState::new(1, SqlCell::Values.name());

/// Aggregates the rows of each key.
///
/// As in `GroupAggFunction` of Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct GroupAggregate {
    pub keys: Vec<usize>,
    pub calls: Accumulators,
    /// The window-end column, if any. A windowed group is emitted once, when the watermark reaches
    /// its end.
    pub window_end: Option<usize>,
    /// The zone of the window bounds, unless it is UTC.
    pub zone: Option<Zone>,
    /// Time to live of each stored value. With one, unchanged results are emitted too.
    pub ttl: Option<Span>,
    /// Whether a retraction for a missing group makes its count negative, as in Flink's two-phase
    /// aggregation. Otherwise it is ignored.
    pub is_two_phase: bool,
    /// The calls of `MIN` and `MAX` that ignore retractions, because an update only improves them.
    pub monotonic: Vec<usize>,
}

impl GroupAggregate {
    /// Whether a row changes the sums of a variance. Flink's aggregate emits these sums, and a
    /// later step divides them, so it emits an update even if the variance stays the same.
    pub fn feeds_variance(&self, row: &[Value]) -> Outcome<bool> {
        for call in self.calls.calls.iter() {
            if matches!(call.function, Aggregate::Variance { .. })
                && !call.distinct
                && call.filter.as_ref().map_or(Ok(true), |filter| filter.holds(row))?
                && call.args[0].eval(row)? != Value::Null
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes the result of the group of a row, unless it waits for the end of its window.
    #[inline(always)]
    fn write_output(&self, row: &[Value], states: &[Value], output: &mut [Value]) {
        if self.window_end.is_none() {
            let (key, results) = output.split_at_mut(self.keys.len());
            for (value, column) in key.iter_mut().zip(&self.keys) {
                value.clone_from(&row[*column]);
            }
            self.calls.write_results(states, results);
        }
    }

    /// Removes the expired values that processing this row would read, and renews the time to live
    /// of those it writes. Without retractions, a distinct value is written only once.
    #[inline(never)]
    fn expire_values(
        &self,
        ttl: Span,
        adds: bool,
        row: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let (now, retracts) = (cx.bolt.stamp(), self.calls.has_retractions);
        for (index, call) in self.calls.calls.iter().enumerate() {
            // Only calls that store individual values are affected: `DISTINCT`, `MIN` and `MAX`
            // with retractions, and those computed from a list.
            let is_extreme = matches!(call.function, Aggregate::Minimum | Aggregate::Maximum);
            let stores_values = if is_extreme { retracts && !call.distinct } else { call.distinct };
            let is_listed = call.lists_state(retracts);
            if !(stores_values || is_listed)
                || self.monotonic.contains(&index)
                || !call.filter.as_ref().map_or(Ok(true), |filter| filter.holds(row))?
            {
                continue;
            }
            // Applies a change to this call's accumulator.
            let change = |cx: &mut OperatorContext<'_>, change: &dyn Fn(&mut Value)| {
                cx.update_list(&GROUP, |state| {
                    if let Some(value) = state.get_mut(index + 1) {
                        change(value);
                    }
                });
            };
            if is_extreme {
                change(cx, &|state| self.calls.store_result(call, state));
            }
            let row_entry = pack_row(&[Value::Int(index as i64), call.args[0].eval(row)?]);
            // Only a retraction makes MIN or MAX look at its other values.
            let read_entries: Vec<Value> = match is_listed || is_extreme && !adds {
                true => DEADLINES.entries(cx.bolt).map(|(entry, _)| entry.clone()).collect(),
                false => vec![row_entry.clone()],
            };
            let is_of_call = |entry: &&Value| unpack_row(entry)[0] == unpack_row(&row_entry)[0];
            for entry in read_entries.iter().filter(is_of_call) {
                if DEADLINES.get(cx.bolt, entry).is_some_and(|deadline| has_passed(deadline, now)) {
                    change(cx, &|state| self.calls.forget(call, state, &unpack_row(entry)[1]));
                    DEADLINES.remove(cx.bolt, entry);
                    report_expiry(0, cx);
                } else if is_listed && !adds && call.function == Aggregate::ListAgg {
                    // A retraction writes the whole list again.
                    let deadline = deadline_after(ttl, cx);
                    DEADLINES.put(cx.bolt, entry.clone(), deadline.into());
                }
            }
            if retracts || is_listed || DEADLINES.get(cx.bolt, &row_entry).is_none() {
                let deadline = deadline_after(ttl, cx);
                DEADLINES.put(cx.bolt, row_entry, deadline.into());
            }
        }
        Ok(())
    }
}

impl StreamOperator for GroupAggregate {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(GROUP);
        if self.ttl.is_some() {
            declarer.state(DEADLINES);
        }
        if self.window_end.is_some() {
            declarer.timers().clears_by_timer();
        }
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        if !change.adds() && cx.bolt.bug(bugs::RETRACTION_IGNORED) {
            return Ok(());
        }
        let end = self
            .window_end
            .map(|column| window_deadline(row[column].as_int().unwrap_or(i64::MAX), self.zone));
        if let Some(end) = end.filter(|end| *end <= cx.watermark()) {
            cx.drop_late(row, end);
            return Ok(());
        }
        match end {
            Some(end) if cx.list(&GROUP).is_empty() => cx.set_timer(end),
            // Ignore a retraction for a group that does not exist.
            None if !change.adds() && !self.is_two_phase && cx.list(&GROUP).is_empty() => {
                return Ok(());
            }
            _ => {}
        }
        if let Some(ttl) = self.ttl {
            self.expire_values(ttl, change.adds(), row, cx)?;
        }
        let (keys, width) = (self.keys.len(), self.keys.len() + self.calls.calls.len());
        // Update the accumulators, and compute the output row before and after the change.
        cx.with_scratch(2 * width, |cx, outputs| {
            let (before, after) = outputs.split_at_mut(width);
            let mut is_new = false;
            let rows = cx.update_list(&GROUP, |state| {
                is_new = state.is_empty();
                match is_new {
                    true => state.resize(1 + self.calls.calls.len(), Value::Null),
                    false => self.write_output(row, &state[1..], before),
                }
                let rows = state[0].as_int().unwrap_or(0) + if change.adds() { 1 } else { -1 };
                state[0].set(rows.into());
                self.calls.update_monotonic(
                    &self.monotonic,
                    &mut state[1..],
                    row,
                    change.adds(),
                )?;
                self.write_output(row, &state[1..], after);
                if end.is_none() && rows == 0 {
                    state.clear();
                }
                Ok::<_, ComponentError>(rows)
            })?;
            if end.is_some() {
                return Ok(());
            } else if is_new {
                return cx.emit(RowKind::Insert, after);
            } else if rows == 0 && !cx.bolt.bug(bugs::EMPTY_GROUP_KEPT) {
                return cx.emit(RowKind::Delete, before);
            }
            // Suppress an update that changes nothing, where Flink does.
            if rows_equal(&before[keys..], &after[keys..])
                && self.ttl.is_none()
                && !self.feeds_variance(row)?
            {
                return Ok(());
            }
            cx.emit(RowKind::UpdateBefore, before)?;
            cx.emit(RowKind::UpdateAfter, after)
        })
    }

    fn on_timer(&self, _: i64, key: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let state = cx.take_list(&GROUP);
        if state.first().and_then(Value::as_int).unwrap_or(0) == 0 {
            return Ok(());
        }
        let results = self.calls.results(&state[1..]);
        cx.emit(RowKind::Insert, &key.iter().cloned().chain(results).collect::<Vec<_>>())
    }
}
