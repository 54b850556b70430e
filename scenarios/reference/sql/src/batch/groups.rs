//! `GROUP BY` in the batch evaluation.

use std::collections::BTreeMap;
use std::ops::Range;

use smallvec::{SmallVec, smallvec};
use stormglass_api::value::{Value, push_row};
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_operators::late::LateRow;
use stormglass_sql_operators::window::slicing::Slicing;

use super::definitions::Fold;
use super::result::BatchResult;
use super::scan::{ByKey, Emit, Stage, time_of};
use super::{BatchEvalError, BatchEvaluator, Row};

#[derive(Clone, Copy)]
pub(super) struct GroupCalls<'a> {
    calls: &'a [AggregateCall],
    /// The reason why a group of different rows has no known result, if there is one.
    order_dependence: Option<&'static str>,
}

#[derive(Clone)]
struct Group {
    folds: SmallVec<[Fold; 2]>,
    /// With an order dependence: the row that all rows equal.
    only_row: Option<Row>,
}

impl<'a> GroupCalls<'a> {
    pub(super) fn new(calls: &'a [AggregateCall], evaluator: &BatchEvaluator<'_>) -> Self {
        let is_sum =
            |call: &AggregateCall| matches!(call.function, Aggregate::Sum | Aggregate::Average);
        let is_exact = |call: &AggregateCall| {
            call.is_commutative() || evaluator.ignores_rounding && is_sum(call)
        };
        let sensitive = calls.iter().find(|call| evaluator.is_unordered && !is_exact(call));
        let order_dependence = sensitive.map(|call| match call.function {
            Aggregate::FirstValue => "FIRST_VALUE takes the row that arrives first",
            Aggregate::LastValue => "LAST_VALUE takes the row that arrives last",
            Aggregate::ListAgg => "LISTAGG lists rows as they arrive",
            Aggregate::ArrayAgg | Aggregate::JsonArray => "an array lists rows as they arrive",
            _ => "sums of floating-point numbers are rounded after each row",
        });
        GroupCalls { calls, order_dependence }
    }

    fn empty(self) -> Group {
        Group { folds: smallvec![Fold::default(); self.calls.len()], only_row: None }
    }

    #[inline]
    fn check_order(self, group: &mut Group, row: &[Value]) -> BatchResult<()> {
        match self.order_dependence {
            Some(why) if group.only_row.get_or_insert_with(|| row.to_vec()) != row => {
                Err(BatchEvalError::OrderDependent(why))
            }
            _ => Ok(()),
        }
    }

    #[inline]
    fn add(self, group: &mut Group, row: &[Value]) -> BatchResult<()> {
        self.check_order(group, row)?;
        for (call, fold) in self.calls.iter().zip(&mut group.folds) {
            fold.add_row(call, row)?;
        }
        Ok(())
    }

    fn merge(self, group: &mut Group, other: &Group) -> BatchResult<()> {
        other.only_row.iter().try_for_each(|row| self.check_order(group, row))?;
        let mut all = self.calls.iter().zip(&mut group.folds).zip(&other.folds);
        Ok(all.try_for_each(|((call, fold), other)| fold.merge(call, other))?)
    }

    fn results(self, group: &Group) -> impl Iterator<Item = Value> {
        self.calls.iter().zip(&group.folds).map(|(call, fold)| fold.result(call))
    }
}

/// Aggregates the rows of each key.
pub(super) struct Groups<'a> {
    calls: GroupCalls<'a>,
    keys: &'a [usize],
    /// Index of the window's end among the keys.
    end: Option<usize>,
    groups: ByKey<Group, [Value; 3]>,
}

impl<'a> Groups<'a> {
    pub(super) fn new(calls: GroupCalls<'a>, keys: &'a [usize], end: Option<usize>) -> Self {
        Groups { calls, keys, end, groups: ByKey::new() }
    }
}

impl Stage for Groups<'_> {
    #[inline]
    fn add(&mut self, _: usize, row: &[Value], _: Emit<'_>) -> BatchResult<()> {
        let key = self.keys.iter().map(|at| &row[*at]);
        self.calls.add(self.groups.entry(key, || self.calls.empty()), row)
    }
    fn held(&self) -> usize {
        self.groups.len()
    }
    fn settle(&mut self, until: i64, emit: Emit<'_>) -> BatchResult<()> {
        let mut row = Row::new();
        self.groups.retain(until == i64::MAX, |key, group| {
            if time_of(key, self.end) > until {
                return Ok(true);
            }
            row.clear();
            push_row(&mut row, key);
            row.extend(self.calls.results(group));
            emit(&row).map(|()| false)
        })
    }
}

/// The rows of a key, by the end of their first window and that of the first one without them.
type Spans = BTreeMap<(i64, i64), Group>;

/// Aggregates overlapping windows over sliced rows. It halves the range of windows until all of
/// them have the same rows, and shares neither method nor accumulators with the operator.
pub(super) struct OverlappingWindows<'a> {
    calls: GroupCalls<'a>,
    slicing: Slicing,
    keys: ByKey<Spans>,
    span_count: usize,
    /// For each row that was late: the changes of its number of copies, by the end of a window.
    late: BTreeMap<Row, BTreeMap<i64, i64>>,
    /// Time up to which windows have been emitted.
    emitted: i64,
}

impl<'a> OverlappingWindows<'a> {
    pub(super) fn new(calls: GroupCalls<'a>, slicing: Slicing, late_rows: &[LateRow]) -> Self {
        let mut late = BTreeMap::<Row, BTreeMap<i64, i64>>::new();
        for LateRow { row, change, watermark, .. } in late_rows {
            let (first, end) = span_of(&slicing, row);
            let changes = late.entry(row.clone()).or_default();
            let delta = if change.adds() { 1 } else { -1 };
            // The change misses the windows that had closed when it arrived.
            *changes.entry(first).or_default() -= delta;
            let first_open = slicing.first_open_end(first, *watermark).unwrap_or(end);
            *changes.entry(first_open).or_default() += delta;
        }
        OverlappingWindows {
            calls,
            slicing,
            keys: ByKey::new(),
            span_count: 0,
            late,
            emitted: i64::MIN,
        }
    }

    fn add_to_span(&mut self, row: &[Value], span: (i64, i64)) -> BatchResult<()> {
        let spans = self.keys.entry(self.slicing.partition.iter().map(|at| &row[*at]), Spans::new);
        let new = || {
            self.span_count += 1;
            self.calls.empty()
        };
        self.calls.add(spans.entry(span).or_insert_with(new), row)
    }

    /// Emits the windows of a key with these `ends`. All of them have the rows of `common`.
    fn emit_windows(
        &self,
        key: &[Value],
        ends: Range<i64>,
        common: Option<&Group>,
        spans: &[(&(i64, i64), &Group)],
        emit: Emit<'_>,
    ) -> BatchResult<()> {
        let (mut merged, mut partial, step) = (None, Vec::new(), self.slicing.windows.step);
        for span @ (&(first, end), rows) in spans.iter().copied() {
            if first <= ends.start && ends.end <= end {
                let new = || common.cloned().unwrap_or_else(|| self.calls.empty());
                self.calls.merge(merged.get_or_insert_with(new), rows)?;
            } else if first < ends.end && ends.start < end {
                partial.push(span);
            }
        }
        let common = merged.as_ref().or(common);
        if !partial.is_empty() {
            let middle = ends.start + (ends.end - ends.start) / step / 2 * step;
            self.emit_windows(key, ends.start..middle, common, &partial, emit)?;
            return self.emit_windows(key, middle..ends.end, common, &partial, emit);
        }
        let Some(rows) = common else { return Ok(()) };
        let (results, mut row) = (Row::from_iter(self.calls.results(rows)), Row::new());
        ends.step_by(step as usize).try_for_each(|end| {
            row.clear();
            self.slicing.push_key(key, end, &mut row);
            push_row(&mut row, &results);
            emit(&row)
        })
    }
}

fn span_of(slicing: &Slicing, row: &[Value]) -> (i64, i64) {
    let slice = slicing.slice_of(row);
    (slice, slicing.last_end(slice) + slicing.windows.step)
}

impl Stage for OverlappingWindows<'_> {
    fn add(&mut self, _: usize, row: &[Value], _: Emit<'_>) -> BatchResult<()> {
        let (first, end) = span_of(&self.slicing, row);
        let Some(changes) = self.late.get_mut(row) else {
            return self.add_to_span(row, (first, end));
        };
        *changes.entry(first).or_default() += 1;
        *changes.entry(end).or_default() -= 1;
        Ok(())
    }
    fn held(&self) -> usize {
        self.span_count
    }
    fn settle(&mut self, until: i64, emit: Emit<'_>) -> BatchResult<()> {
        let complete = self.late.extract_if(.., |row, _| self.slicing.slice_of(row) <= until);
        for (row, changes) in Vec::from_iter(complete) {
            let mut copies = 0;
            for ((first, delta), end) in changes.iter().zip(changes.keys().skip(1)) {
                copies += delta;
                (0..copies).try_for_each(|_| self.add_to_span(&row, (*first, *end)))?;
            }
        }
        let (mut keys, step, mut kept) =
            (std::mem::replace(&mut self.keys, ByKey::new()), self.slicing.windows.step, 0);
        keys.retain(until == i64::MAX, |key, spans| {
            let (first, end) =
                spans.keys().fold((i64::MAX, i64::MIN), |(min, max), &(first, end)| {
                    (min.min(first), max.max(end))
                });
            // The first end of a window after a time, from `first` to `end`.
            let next_after = |time: i64| {
                first + (time.clamp(first - step, end - step) - first + step) / step * step
            };
            let ends = next_after(self.emitted)..next_after(until);
            if !ends.is_empty() {
                self.emit_windows(key, ends, None, &Vec::from_iter(&*spans), emit)?;
            }
            spans.retain(|(_, end), _| end - step > until);
            kept += spans.len();
            Ok(!spans.is_empty())
        })?;
        (self.keys, self.span_count, self.emitted) = (keys, kept, self.emitted.max(until));
        Ok(())
    }
}
