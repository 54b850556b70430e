//! The specification of aggregates over fixed event-time windows.
//!
//! [`clock`] covers processing-time windows and [`sessions`] session windows. [`hopping`] is a
//! cheaper model for counts, minimums and maximums over short hopping windows.
//!
//! The audit compares each step of a running operator with a `Model`, a plain reimplementation that
//! tracks one key and records the expected output in `cx`. In `edge_cases!`, `new` is the arriving
//! change and `new.kept` the model before it. A *slice* holds the rows that share their first
//! window, and is identified by the end of that window.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::Outcome;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::time::BEGINNING;
use stormglass_api::value::Value;
use stormglass_audit::edge_case::{EdgeCase, EdgeCaseProbe};
use stormglass_audit::edge_cases;
use stormglass_audit::specification::Due;
use stormglass_sql_functions::datetime::zone::window_deadline;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_operators::window::slices::SliceAggregate;
use stormglass_sql_operators::window::slicing::Bound;

use crate::aggregates::{Calls, Group, Summary};
use crate::chain::window_time;
use crate::changes::{Change, Row, weight};
use crate::groups::{LiveRows, TrackedGroup};
use crate::model::{Expectation, Incoming, Model};

pub(crate) mod clock;
pub(crate) mod hopping;
pub(crate) mod sessions;

/// Returns the end of the first window of an input row.
fn first_end(aggregate: &SliceAggregate, row: &[Value]) -> i64 {
    row[aggregate.slicing.end_column].as_int().unwrap_or(0)
}

/// Returns the watermark that closes a window.
fn closes(aggregate: &SliceAggregate, end: i64) -> i64 {
    window_deadline(end, aggregate.slicing.windows.zone)
}

impl<M: Model<Settings = SliceAggregate>> Incoming<'_, M> {
    fn first_end(&self) -> i64 {
        first_end(self.settings, self.row)
    }

    fn first_closing(&self) -> i64 {
        closes(self.settings, self.first_end())
    }
}

fn window_start(aggregate: &SliceAggregate, end: i64) -> i64 {
    let WindowAssigner { size, offset, is_cumulative, .. } = aggregate.slicing.windows;
    if is_cumulative { (end - 1 - offset).div_euclid(size) * size + offset } else { end - size }
}

/// Returns the end of the first open window of a slice. Reports the input as late if an earlier
/// window has closed.
fn first_open_end(aggregate: &SliceAggregate, slice: i64, cx: &mut Expectation<'_>) -> Option<i64> {
    if !cx.report_if_late(closes(aggregate, slice), 0) {
        return Some(slice);
    }
    let ends = (1..).map(|steps| slice + steps * aggregate.slicing.windows.step);
    let mut ends = ends.take_while(|end| window_start(aggregate, *end) < slice);
    ends.find(|end| closes(aggregate, *end) > cx.watermark)
}

/// Returns the row of a window. `fill` writes the result of each call.
fn output_row(
    aggregate: &SliceAggregate,
    key: &[Value],
    end: i64,
    fill: impl FnOnce(&mut [Value]),
) -> Row {
    let (bounds, mut partition) = (&aggregate.slicing.key_bounds, key.iter());
    let mut row: Row =
        (0..bounds.len() + aggregate.calls.calls.len()).map(|_| Value::Null).collect();
    let (grouping, results) = Arc::make_mut(&mut row).split_at_mut(bounds.len());
    for (value, bound) in grouping.iter_mut().zip(bounds) {
        match bound {
            Some(Bound::Start) => value.set(window_start(aggregate, end).into()),
            Some(Bound::End) => value.set(end.into()),
            Some(Bound::Time) => value.set(window_time(&aggregate.slicing.windows, end).into()),
            None => value.clone_from(partition.next().unwrap_or(&Value::Null)),
        }
    }
    fill(results);
    row
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Tumbling {
    by_end: BTreeMap<i64, Arc<TrackedGroup>>,
}

impl Model for Tumbling {
    type Settings = SliceAggregate;

    edge_cases! {
        "tumbling window", new: Incoming<'_, Self>;
        "null key" => new.has_null_key();
        "null value" => new.has_null_value();
        "closed window" => new.first_closing() < new.watermark;
        "window that closes at the watermark" => new.first_closing() == new.watermark;
        "retraction of the last row" => new.retracts()
            && new.kept.by_end.get(&new.first_end()).is_some_and(|window| window.group.rows == 1);
    }

    fn on_change(
        &mut self,
        aggregate: &SliceAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let end = first_end(aggregate, input.row);
        if cx.report_if_late(closes(aggregate, end), 0) {
            return Ok(());
        }
        let window = Arc::make_mut(self.by_end.entry(end).or_default());
        window.add(Calls::from(&aggregate.calls), input, cx)
    }

    fn on_time(&mut self, aggregate: &SliceAggregate, cx: &mut Expectation<'_>) -> Outcome {
        while let Some(first) = self.by_end.first_entry()
            && closes(aggregate, *first.key()) <= cx.watermark
        {
            let (end, window) = first.remove_entry();
            if window.group.rows != 0 {
                let results = window.group.results(Calls::from(&aggregate.calls));
                let fill = |row: &mut [Value]| row.clone_from_slice(&results);
                cx.emit(RowKind::Insert, output_row(aggregate, cx.step.key, end, fill));
            }
        }
        Ok(())
    }

    fn due(&self, aggregate: &SliceAggregate) -> Option<Due> {
        self.by_end.keys().next().map(|end| Due::Watermark(closes(aggregate, *end)))
    }

    fn is_empty(&self) -> bool {
        self.by_end.is_empty()
    }
}

/// A model of overlapping windows. A slice has the inputs with the same first window.
trait Sliced: Model<Settings = SliceAggregate> {
    /// Returns the ends of the slices that have an open window, in ascending order.
    fn ends(&self) -> impl DoubleEndedIterator<Item = i64>;
}

edge_cases! {
    "overlapping windows", new: Incoming<'_, impl Sliced>;
    "null key" => new.has_null_key();
    "null value" => new.has_null_value();
    "retraction" => new.retracts();
    "closed window" => new.first_closing() < new.watermark;
    "window that closes at the watermark" => new.first_closing() == new.watermark;
    "slice of an emitted and an open window" =>
        new.first_closing() <= new.watermark && new.kept.ends().any(|end| end == new.first_end());
    "slice before all others" => new.kept.ends().next().is_some_and(|end| new.first_end() < end);
    "row after an empty slice" => new.kept.ends().next_back().is_some_and(|end| {
        new.first_end() > end.saturating_add(new.settings.slicing.windows.step)
    });
}

/// Hopping or cumulating windows: one window moves over the rows, which enter and leave it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overlapping {
    /// The inputs that have an open window, by the end of their first window.
    inputs: BTreeMap<i64, Arc<Inputs>>,
    next_end: Option<i64>,
    window: Option<MovingWindow>,
}

#[derive(Clone, Debug, Default)]
struct Inputs {
    /// Empty if the summary covers all calls.
    changes: Vec<Change>,
    /// Present for hopping windows over inserts.
    summary: Option<Summary>,
    live: LiveRows,
}

/// The aggregate of the inputs up to `end`.
#[derive(Clone, Debug, Default)]
struct MovingWindow {
    end: i64,
    group: Group,
    /// Numbers of changes that have entered and left `group` since it was built.
    entered: usize,
    left: usize,
}

/// Returns the calls for the moving window. Rows leave a hopping window, so it needs retractions
/// even for an insert-only input.
fn moving_calls(aggregate: &SliceAggregate) -> Calls<'_> {
    let calls = Calls::from(&aggregate.calls);
    Calls { retracts: calls.retracts || !aggregate.slicing.windows.is_cumulative, ..calls }
}

impl MovingWindow {
    /// Lets the summary of `inputs` and some of their changes enter (`sign` is 1) or leave (-1).
    fn add(&mut self, calls: Calls<'_>, inputs: &Inputs, changes: &[Change], sign: i64) -> Outcome {
        self.entered += if sign > 0 { changes.len() } else { 0 };
        let (group, mut changes) = (&mut self.group, changes.iter());
        let Some(summary) = &inputs.summary else {
            return changes
                .try_for_each(|change| group.add(calls, &change.row, sign * weight(change.kind)));
        };
        group.add_summary(calls, summary, sign)?;
        changes.try_for_each(|change| group.add_uncovered(calls, &change.row, sign))
    }
}

impl Overlapping {
    /// Moves the window forward to `end`, or rebuilds it if it is already there or beyond. Returns
    /// its aggregate.
    fn window_until(&mut self, calls: Calls<'_>, end: i64) -> Outcome<&Group> {
        self.window.take_if(|window| window.end >= end);
        let window =
            self.window.get_or_insert(MovingWindow { end: BEGINNING, ..Default::default() });
        for (_, inputs) in self.inputs.range(window.end + 1..=end) {
            window.add(calls, inputs, &inputs.changes, 1)?;
        }
        window.end = end;
        Ok(&window.group)
    }

    /// Drops the slices that end at or before `start`, and removes them from the moving window.
    fn forget_until(&mut self, calls: Calls<'_>, start: i64) -> Outcome {
        while let Some(first) = self.inputs.first_entry().filter(|first| *first.key() <= start) {
            let inputs = first.remove();
            let Some(window) = &mut self.window else { continue };
            window.left += inputs.changes.len();
            // Starting again keeps the rounding errors of old rows from accumulating.
            let is_worn = window.left > 0 && 2 * window.left >= window.entered;
            if is_worn || window.group.can_overflow(calls) {
                self.window = None;
                continue;
            }
            window.add(calls, &inputs, &inputs.changes, -1)?;
        }
        Ok(())
    }

    /// Merges the slices of an emitted cumulative window into one. If a restart then sets the
    /// watermark back, an earlier window no longer sees any of them.
    fn merge_until(&mut self, end: i64) {
        if self.inputs.range(..=end).nth(1).is_none() {
            return;
        }
        let parts = self.inputs.extract_if(..=end, |_, _| true).map(|(_, inputs)| inputs);
        let merged = parts.reduce(|mut merged, part| {
            Arc::make_mut(&mut merged).changes.extend_from_slice(&part.changes);
            merged
        });
        self.inputs.extend(merged.map(|inputs| (end, inputs)));
    }
}

impl Sliced for Overlapping {
    fn ends(&self) -> impl DoubleEndedIterator<Item = i64> {
        self.inputs.keys().copied()
    }
}

impl Model for Overlapping {
    type Settings = SliceAggregate;

    const EDGE_CASES: &[EdgeCase] = EDGE_CASES;

    fn note_edge_cases(new: &Incoming<'_, Self>, probe: &EdgeCaseProbe) {
        note_edge_cases(new, probe);
    }

    fn on_change(
        &mut self,
        aggregate: &SliceAggregate,
        input: InputChange<'_>,
        cx: &mut Expectation<'_>,
    ) -> Outcome {
        let first = first_end(aggregate, input.row);
        let Some(open) = first_open_end(aggregate, first, cx) else { return Ok(()) };
        self.next_end = Some(self.next_end.map_or(open, |next| next.min(open)));
        let (calls, moving) = (Calls::from(&aggregate.calls), moving_calls(aggregate));
        // If the moving window already covers this slice, it must get the change too.
        let mut window = self.window.as_mut().filter(|window| first <= window.end);
        let inputs = Arc::make_mut(self.inputs.entry(first).or_default());
        inputs.live.track(calls, input, cx);
        if !calls.retracts && !aggregate.slicing.windows.is_cumulative {
            // The new summary replaces the old one.
            if let Some(window) = &mut window {
                window.add(moving, inputs, &[], -1)?;
            }
            inputs.summary.get_or_insert_default().add(calls, input.row)?;
        }
        let known = inputs.changes.len();
        if inputs.summary.is_none() || !calls.list.iter().all(Summary::covers) {
            inputs.changes.push(Change::from(input));
        }
        window.map_or(Ok(()), |window| window.add(moving, inputs, &inputs.changes[known..], 1))
    }

    fn on_time(&mut self, aggregate: &SliceAggregate, cx: &mut Expectation<'_>) -> Outcome {
        let (calls, shape) = (moving_calls(aggregate), aggregate.slicing.windows);
        while let Some(end) = self.next_end.filter(|end| closes(aggregate, *end) <= cx.watermark) {
            let group = self.window_until(calls, end)?;
            if group.rows != 0 {
                // Flink adds partial sums, in an order that it does not define.
                let observed = cx.next_observed().get(aggregate.slicing.key_bounds.len()..);
                let results = group.results_near(calls, observed.unwrap_or_default());
                let fill = |row: &mut [Value]| row.clone_from_slice(&results);
                cx.emit(RowKind::Insert, output_row(aggregate, cx.step.key, end, fill));
            }
            if shape.is_cumulative {
                self.merge_until(end);
            }
            let next = end + shape.step;
            self.forget_until(calls, window_start(aggregate, next))?;
            self.next_end = self.inputs.keys().next().map(|first| next.max(*first));
        }
        Ok(())
    }

    fn due(&self, aggregate: &SliceAggregate) -> Option<Due> {
        self.next_end.map(|end| Due::Watermark(closes(aggregate, end)))
    }

    fn is_empty(&self) -> bool {
        self.inputs.is_empty()
    }
}
