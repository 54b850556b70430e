//! Aggregation over windows in event time, with state per key and slice.
//!
//! A summary is a list: a time, a number of rows, and the accumulator of each call. Hopping windows
//! merge a constant number of summaries on average, as in the algorithm Two-Stacks (Tangwongsan,
//! Hirzel and Schneider, 2017).

use stormglass_engine::api::component::{ComponentError, Outcome};
use stormglass_engine::api::state::ValueState;
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::value::Value;

use super::{OperatorContext, RowKind, StreamOperator, unpack_row};
use crate::aggregate::{Accumulators, list_mut};
use crate::slicing::Slicing;
use crate::{bugs, cast};

/// The summary of each slice, sorted by their ends.
const SLICES: ValueState = ValueState::new(0, "slices");
/// The end of the next window to emit.
const NEXT_END: ValueState = ValueState::new(1, "next-end");
/// A cache for hopping windows, split at an earlier window end, the pivot. First comes the summary
/// of the slices from the pivot to the last emitted end, then an empty one with the pivot's time.
/// For each older slice, newest first, follows the summary from it to the pivot.
const MERGED: ValueState = ValueState::new(2, "merged");

/// Adds each row to its slice, and emits a window when the watermark reaches its end.
#[derive(Clone, Debug)]
pub(crate) struct SliceAggregate {
    pub(crate) slicing: Slicing,
    pub(crate) calls: Accumulators,
}

fn time_of(summary: &Value) -> i64 {
    unpack_row(summary)[0].as_int().unwrap_or(0)
}

fn rows_of(summary: &Value) -> i64 {
    unpack_row(summary)[1].as_int().unwrap_or(0)
}

/// Returns the number of slices that end at or before a time.
fn count_until(slices: &[Value], time: i64) -> usize {
    slices.partition_point(|slice| time_of(slice) <= time)
}

fn next_end(cx: &OperatorContext<'_>) -> Option<i64> {
    cx.bolt.get(NEXT_END).and_then(Value::as_int)
}

impl SliceAggregate {
    fn empty(&self, time: i64) -> Value {
        cast::list([time.into(), 0.into()].into_iter().chain(self.calls.initial_states()))
    }

    fn add(&self, summary: &mut Value, row: &[Value], adds: bool) -> Outcome {
        let rows = rows_of(summary) + if adds { 1 } else { -1 };
        let fields = list_mut(summary);
        fields[1] = rows.into();
        self.calls.update(&mut fields[2..], row, adds)
    }

    fn merge<'a>(
        &self,
        time: i64,
        parts: impl IntoIterator<Item = &'a Value>,
    ) -> Result<Value, ComponentError> {
        let (mut merged, mut rows) = (self.empty(time), 0);
        let fields = list_mut(&mut merged);
        for part in parts {
            rows += rows_of(part);
            self.calls.merge(&mut fields[2..], &unpack_row(part)[2..])?;
        }
        fields[1] = rows.into();
        Ok(merged)
    }

    /// Returns the summary of a hopping window.
    fn hop(&self, end: i64, cx: &mut OperatorContext<'_>) -> Result<Value, ComponentError> {
        let (start, mut merged) = (self.slicing.start(end), cx.take_list(&MERGED));
        if merged.is_empty() || start > time_of(&merged[1]) || end <= time_of(&merged[0]) {
            cx.update_list(&SLICES, |slices| drop(slices.drain(..count_until(slices, start))));
            let slices = cx.list(&SLICES);
            merged = vec![self.empty(end); 2];
            for slice in slices[..count_until(slices, end)].iter().rev() {
                merged.push(self.merge(time_of(slice), [&merged[merged.len() - 1], slice])?);
            }
        }
        let slices = cx.list(&SLICES);
        let added = &slices[count_until(slices, time_of(&merged[0]))..count_until(slices, end)];
        merged[0] = self.merge(end, merged[..1].iter().chain(added))?;
        merged.truncate(2 + merged[2..].partition_point(|older| time_of(older) > start));
        let window = self.merge(end, [&merged[merged.len() - 1], &merged[0]]);
        cx.put_list(&MERGED, merged);
        window
    }

    /// Returns the summary of a tumbling or cumulative window, which replaces those of its slices.
    fn cumulate(&self, end: i64, slices: &mut Vec<Value>) -> Result<Value, ComponentError> {
        let count = count_until(slices, end);
        if count != 1 {
            let window = self.merge(end, &slices[..count])?;
            slices.splice(..count, [window]);
        }
        Ok(slices[0].clone())
    }

    fn schedule(&self, end: Option<i64>, cx: &mut OperatorContext<'_>) {
        cx.bolt.update(&NEXT_END, &mut |next| *next = end.map_or(Value::Null, Value::Int));
        if let Some(end) = end {
            cx.set_timer(self.slicing.deadline(end));
        }
    }
}

impl StreamOperator for SliceAggregate {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(SLICES).state(NEXT_END).state(MERGED).timers();
    }

    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        row: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        if !change.adds() && cx.bolt.bug(bugs::RETRACTION_IGNORED) {
            return Ok(());
        }
        let slice = self.slicing.slice_of(row);
        let first_end = self.slicing.first_open_end(slice, cx.watermark());
        // One report stands for all windows that the row has missed.
        if first_end != Some(slice) {
            cx.drop_late(0, change, row, self.slicing.deadline(slice));
        }
        let Some(first_end) = first_end else { return Ok(()) };
        if next_end(cx).is_none_or(|next| first_end < next) {
            self.schedule(Some(first_end), cx);
        }
        match cx.list(&MERGED) {
            [_, pivot, ..] if slice <= time_of(pivot) => drop(cx.take_list(&MERGED)),
            [newer, ..] if slice <= time_of(newer) => {
                cx.update_list(&MERGED, |merged| self.add(&mut merged[0], row, change.adds()))?;
            }
            _ => {}
        }
        cx.update_list(&SLICES, |slices| {
            let at = slices.binary_search_by_key(&slice, time_of).unwrap_or_else(|at| {
                slices.insert(at, self.empty(slice));
                at
            });
            self.add(&mut slices[at], row, change.adds())
        })
    }

    fn on_timer(&self, at: i64, key: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let (slicing, mut next) = (&self.slicing, next_end(cx));
        // The windows that end in an hour that clocks skip have the same deadline.
        while let Some(end) = next.filter(|end| slicing.deadline(*end) <= at) {
            let window = match slicing.is_shared() && !slicing.windows.is_cumulative {
                true => self.hop(end, cx)?,
                false => cx.update_list(&SLICES, |slices| self.cumulate(end, slices))?,
            };
            if rows_of(&window) != 0 {
                let results = self.calls.results(&unpack_row(&window)[2..]);
                cx.emit(RowKind::Insert, slicing.output(key, end, results))?;
            }
            let slices = cx.list(&SLICES);
            let count = count_until(slices, end);
            if slices[..count].last().is_some_and(|last| slicing.last_end(time_of(last)) > end) {
                next = Some(end + slicing.windows.step);
            } else {
                next = slices.get(count).map(time_of);
                cx.update_list(&SLICES, |slices| drop(slices.drain(..count)));
                cx.take_list(&MERGED);
            }
        }
        self.schedule(next, cx);
        Ok(())
    }
}
