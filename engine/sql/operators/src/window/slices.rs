//! Aggregation over windows in event time, with state per key and slice.
//!
//! A *summary* is a partial aggregate: a time, a row count, and the accumulator of each call. A
//! state cell stores its summaries in one flat list. Hopping windows merge a constant number of
//! summaries on average, as in the algorithm Two-Stacks (Tangwongsan, Hirzel and Schneider, 2017).

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::value::{Value, clear_row, push_new, push_row, remove_values, truncate_row};
use stormglass_sql_functions::aggregate::Accumulators;

use super::slicing::Slicing;
use crate::bolt::{InputChange, OperatorContext, StreamOperator};
use crate::bugs;
use crate::state::SqlCell;
use crate::state::paged_rows::partition_point;

/// The summary of each slice, sorted by their ends.
const SLICES: ValueState = ValueState::new(0, SqlCell::Slices.name());
/// The end of the next window to emit.
const NEXT_END: ValueState = ValueState::new(1, "next-end");
/// A cache for hopping windows, split at an earlier window end called the pivot. It holds the
/// summary of the slices from the pivot to the last emitted end, then an empty summary with the
/// pivot's time, and then, for each older slice from newest to oldest, the summary from that slice
/// to the pivot.
const MERGED: ValueState = ValueState::new(2, "merged");

/// Positions in a summary. Its time is at position 0.
const ROW_COUNT: usize = 1;
const ACCUMULATORS: usize = 2;

/// Adds each row to its slice, and emits a window when the watermark reaches its end.
///
/// The slices are those of `SliceAssigners` in Flink 2.3.
#[derive(Clone, PartialEq, Debug)]
pub struct SliceAggregate {
    pub slicing: Slicing,
    pub calls: Accumulators,
}

/// Returns the time of the first of these summaries.
fn time_of(summaries: &[Value]) -> Option<i64> {
    summaries.first()?.as_int()
}

fn rows_of(summary: &[Value]) -> i64 {
    summary[ROW_COUNT].as_int().unwrap_or(0)
}

fn next_end(cx: &OperatorContext<'_>) -> Option<i64> {
    cx.bolt.cell(&NEXT_END).and_then(Value::as_int)
}

impl SliceAggregate {
    /// Number of values in a summary.
    fn width(&self) -> usize {
        ACCUMULATORS + self.calls.calls.len()
    }

    fn last<'a>(&self, summaries: &'a [Value]) -> &'a [Value] {
        &summaries[summaries.len().saturating_sub(self.width())..]
    }

    /// Returns the slices that end at or before a time.
    #[inline(always)]
    fn until<'a>(&self, mut slices: &'a [Value], time: i64) -> &'a [Value] {
        // Rows and watermarks are mostly near the newest slice.
        for _ in 0..3 {
            if time_of(self.last(slices)) <= Some(time) {
                return slices;
            }
            slices = &slices[..slices.len().saturating_sub(self.width())];
        }
        self.search_until(slices, time)
    }

    #[inline(never)]
    fn search_until<'a>(&self, slices: &'a [Value], time: i64) -> &'a [Value] {
        let is_before = |index: usize| time_of(&slices[index * self.width()..]) <= Some(time);
        &slices[..partition_point(slices.len() / self.width(), is_before) * self.width()]
    }

    fn push_empty(&self, time: i64, summaries: &mut Vec<Value>) {
        summaries.reserve(self.width());
        push_new(summaries, || time.into());
        push_new(summaries, || 0.into());
        summaries.resize_with(summaries.len() + self.calls.calls.len(), || Value::Null);
    }

    /// Adds a row to the first of these summaries.
    #[inline(always)]
    fn add(&self, summaries: &mut [Value], row: &[Value], adds: bool) -> Outcome {
        let rows = rows_of(summaries) + if adds { 1 } else { -1 };
        summaries[ROW_COUNT].set(rows.into());
        self.calls.update(&mut summaries[ACCUMULATORS..], row, adds)
    }

    /// Adds all summaries in `parts` to the first of `summaries`.
    fn merge(&self, summaries: &mut [Value], parts: &[Value]) -> Outcome {
        parts.chunks(self.width()).try_for_each(|part| {
            let rows = rows_of(summaries) + rows_of(part);
            summaries[ROW_COUNT].set(rows.into());
            self.calls.merge(&mut summaries[ACCUMULATORS..], &part[ACCUMULATORS..])
        })
    }

    /// Writes the summary of a hopping window to the empty buffer `window`.
    fn hop(&self, end: i64, window: &mut Vec<Value>, cx: &mut OperatorContext<'_>) -> Outcome {
        let (start, width, merged) = (self.slicing.start(end), self.width(), cx.list(&MERGED));
        // If the cache covers the window's start, only the slices since the last emitted end are
        // new. Otherwise rebuild it.
        match time_of(merged) {
            Some(emitted) if emitted < end && Some(start) <= time_of(&merged[width..]) => {
                let slices = self.until(cx.list(&SLICES), end);
                push_row(window, &slices[self.until(slices, emitted).len()..]);
            }
            _ => self.move_pivot(end, cx)?,
        }
        let start = start - i64::from(cx.bolt.bug(bugs::OLD_SLICE_MERGED));
        // Add the new slices to the first summary, and drop the summaries that start before the
        // window. The window is the oldest remaining summary merged with the first.
        cx.try_update_list(&MERGED, |merged| {
            merged[0].set(end.into());
            self.merge(merged, window)?;
            while merged.len() > 2 * width && time_of(self.last(merged)) <= Some(start) {
                let len = merged.len() - width;
                truncate_row(merged, len);
            }
            clear_row(window);
            push_row(window, self.last(merged));
            self.merge(window, &merged[..width])
        })
    }

    /// Keeps [`MERGED`] valid for a change of a slice.
    fn update_merged(
        &self,
        slice: i64,
        input: InputChange<'_>,
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        // A row up to the pivot invalidates the cache. A later one may belong to its first summary.
        match cx.list(&MERGED) {
            merged if time_of(merged) < Some(slice) => {}
            merged if Some(slice) <= time_of(&merged[self.width()..]) => cx.unset(&MERGED),
            _ => {
                cx.update_list(&MERGED, |merged| self.add(merged, input.row, input.change.adds()))?;
            }
        }
        Ok(())
    }

    /// Drops the slices before the window with this end, and builds [`MERGED`] from those in it.
    fn move_pivot(&self, end: i64, cx: &mut OperatorContext<'_>) -> Outcome {
        let (start, width) = (self.slicing.start(end), self.width());
        cx.update_list(&SLICES, |slices| {
            let count = self.until(slices, start).len();
            remove_values(slices, 0..count);
        });
        let slices = self.until(cx.list(&SLICES), end);
        let mut merged = Vec::with_capacity(2 * width + slices.len());
        (0..2).for_each(|_| self.push_empty(end, &mut merged));
        for slice in slices.rchunks(width) {
            let offset = merged.len();
            self.push_empty(0, &mut merged);
            let (newer, summary) = merged.split_at_mut(offset);
            summary.clone_from_slice(self.last(newer));
            summary[0].clone_from(&slice[0]);
            self.merge(summary, slice)?;
        }
        cx.put_list(&MERGED, merged);
        Ok(())
    }

    /// Writes the summary of a tumbling or cumulative window to the empty buffer `window`. It
    /// replaces those of its slices.
    fn cumulate(&self, end: i64, window: &mut Vec<Value>, slices: &mut Vec<Value>) -> Outcome {
        let parts = self.until(slices, end);
        if parts.len() == self.width() {
            push_row(window, parts);
        } else {
            self.push_empty(end, window);
            self.merge(window, parts)?;
            slices.splice(..parts.len(), window.iter().cloned());
        }
        Ok(())
    }

    /// Drops the slices whose windows have all been emitted. After a restart has set the watermark
    /// back, a row can open such a window again.
    #[inline(never)]
    fn drop_finished_slices(&self, cx: &mut OperatorContext<'_>) {
        let Some(next) = next_end(cx) else { return };
        let count = self.until(cx.list(&SLICES), self.slicing.start(next)).len();
        if count > 0 {
            cx.update_list(&SLICES, |slices| remove_values(slices, 0..count));
        }
    }

    /// Stores the end of the next window to emit, and sets its timer.
    fn schedule(&self, end: Option<i64>, cx: &mut OperatorContext<'_>) {
        cx.bolt.update(&NEXT_END, &mut |next| next.set(end.map_or(Value::Null, Value::Int)));
        if let Some(end) = end {
            cx.set_timer(self.slicing.deadline(end));
        }
    }
}

impl StreamOperator for SliceAggregate {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(SLICES).state(NEXT_END).state(MERGED).timers().clears_by_timer();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        if !change.adds() && cx.bolt.bug(bugs::RETRACTION_IGNORED) {
            return Ok(());
        }
        let slice = self.slicing.slice_of(row);
        let first_end = self.slicing.first_open_end(slice, cx.watermark());
        // One report stands for all windows that the row has missed.
        if first_end != Some(slice) {
            cx.drop_late(row, self.slicing.deadline(slice));
        }
        let Some(first_end) = first_end else { return Ok(()) };
        cx.feeds_timers(|| {
            [first_end, self.slicing.last_end(slice)].map(|end| self.slicing.deadline(end))
        });
        if next_end(cx).is_none_or(|next| first_end < next) {
            self.drop_finished_slices(cx);
            self.schedule(Some(first_end), cx);
        }
        if self.slicing.is_shared() {
            self.update_merged(slice, input, cx)?;
        }
        cx.try_update_list(&SLICES, |slices| {
            let mut end = self.until(slices, slice).len();
            if time_of(self.last(&slices[..end])) != Some(slice) {
                self.push_empty(slice, slices);
                slices[end..].rotate_right(self.width());
                end += self.width();
            }
            self.add(&mut slices[end - self.width()..], row, change.adds())
        })
    }

    fn on_timer(&self, at: i64, key: &[Value], cx: &mut OperatorContext<'_>) -> Outcome {
        let (slicing, mut next) = (&self.slicing, next_end(cx));
        // Windows that end in an hour skipped by daylight saving time have the same deadline.
        while let Some(end) = next.filter(|end| slicing.deadline(*end) <= at) {
            cx.with_buffer(|cx, window| {
                match slicing.is_shared() && !slicing.windows.is_cumulative {
                    true => self.hop(end, window, cx)?,
                    false => {
                        cx.update_list(&SLICES, |slices| self.cumulate(end, window, slices))?
                    }
                }
                let keys = slicing.key_bounds.len();
                cx.with_scratch(keys + self.calls.calls.len(), |cx, row| {
                    slicing.write_key(key, end, row);
                    self.calls.write_results(&window[ACCUMULATORS..], &mut row[keys..]);
                    if rows_of(window) == 0 { Ok(()) } else { cx.emit(RowKind::Insert, row) }
                })
            })?;
            let slices = cx.list(&SLICES);
            let count = self.until(slices, end).len();
            // If the emitted slices also belong to a later window, that one is next. Otherwise drop
            // them, and skip to the next slice.
            if time_of(self.last(&slices[..count])).is_some_and(|last| slicing.last_end(last) > end)
            {
                let with_rows = time_of(&slices[count..]);
                next = Some(end + slicing.windows.step);
                if next != with_rows && cx.bolt.bug(bugs::QUIET_WINDOW_SKIPPED) {
                    next = with_rows;
                }
            } else {
                next = time_of(&slices[count..]);
                cx.update_list(&SLICES, |slices| remove_values(slices, 0..count));
                cx.unset(&MERGED);
            }
        }
        self.schedule(next, cx);
        Ok(())
    }
}
