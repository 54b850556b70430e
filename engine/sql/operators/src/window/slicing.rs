//! Finds window aggregates that can add each row to one slice, instead of to each of its windows.
//!
//! A slice is the time between two consecutive window ends. It is named by its end, which is also
//! the end of its first window. All bounds are local times.

use stormglass_api::value::Value;

use crate::aggregate::AggregateCall;
use crate::datetime::zone::window_deadline;
use crate::expression::{Expression, Node};
use crate::relation::{Operator, Relation, Step, WindowAssigner, has_window};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Bound {
    Start,
    End,
    Time,
}

/// The slices and windows of a `GROUP BY`.
#[derive(Clone, Debug)]
pub(crate) struct Slicing {
    pub(crate) windows: WindowAssigner,
    /// The grouping columns that are no window bounds.
    pub(crate) partition: Vec<usize>,
    /// Per grouping column: the bound that it holds.
    key_bounds: Vec<Option<Bound>>,
    pub(crate) end_column: usize,
}

fn reads_bound(expression: &Expression, bounds: &[Option<Bound>]) -> bool {
    expression.any_leaf(&|node| matches!(node, Node::Column(at) if bounds[*at].is_some()))
}

/// Replaces the windows below some steps by their slices. Returns the windows and the bound in each
/// column, or `None` if a step computes with a bound.
fn slice(relation: &mut Relation) -> Option<(WindowAssigner, Vec<Option<Bound>>)> {
    let Operator::Step(step) = &mut relation.operator else { return None };
    if let Step::Windows(_, assigner) = step {
        let (windows, mut bounds) = (*assigner, vec![None; relation.inputs[0].width()]);
        *assigner = WindowAssigner { size: windows.step, is_cumulative: false, ..windows };
        bounds.extend([Bound::Start, Bound::End, Bound::Time].map(Some));
        return (windows.size % windows.step == 0).then_some((windows, bounds));
    }
    let (windows, bounds) = slice(&mut relation.inputs[0])?;
    let bound_of = |expr: &Expression| match expr.as_column() {
        Some(at) => Some(bounds[at]),
        None => (expr.is_deterministic() && !reads_bound(expr, &bounds)).then_some(None),
    };
    let kept = bounds.iter().copied().map(Some);
    let after: Option<Vec<_>> = match step {
        Step::Filter(condition) => bound_of(condition).and(kept.collect()),
        Step::Extend(more) => kept.chain(more.iter().map(bound_of)).collect(),
        Step::Project(all) => all.iter().map(bound_of).collect(),
        _ => None,
    };
    Some((windows, after?))
}

impl Slicing {
    /// Returns the slicing of an aggregate, and its input with slices in place of windows.
    pub(crate) fn find(group: &Relation) -> Option<(Slicing, Relation)> {
        let Operator::Group { keys, calls, .. } = &group.operator else { return None };
        let mut input =
            has_window(&group.columns[..keys.len()]).then(|| group.inputs[0].clone())?;
        let (windows, bounds) = slice(&mut input)?;
        let column_of = |bound| keys.iter().copied().find(|at| bounds[*at] == Some(bound));
        let slicing = Slicing {
            windows,
            partition: keys.iter().copied().filter(|at| bounds[*at].is_none()).collect(),
            key_bounds: keys.iter().map(|at| bounds[*at]).collect(),
            end_column: column_of(Bound::Start).and(column_of(Bound::End))?,
        };
        let fits = |call: &AggregateCall| {
            call.merges_slices()
                && !call.args.iter().chain(&call.filter).any(|expr| reads_bound(expr, &bounds))
        };
        (!slicing.is_shared() || calls.iter().all(fits)).then_some((slicing, input))
    }

    /// Whether a slice can be in several windows.
    pub(crate) fn is_shared(&self) -> bool {
        self.windows.size > self.windows.step
    }

    pub(crate) fn slice_of(&self, row: &[Value]) -> i64 {
        row[self.end_column].as_int().unwrap_or(0)
    }

    /// Returns the watermark that completes the window with this end.
    pub(crate) fn deadline(&self, end: i64) -> i64 {
        window_deadline(end, self.windows.zone)
    }

    /// Returns the start of the window with this end.
    pub(crate) fn start(&self, end: i64) -> i64 {
        let WindowAssigner { size, offset, is_cumulative, .. } = self.windows;
        if is_cumulative { end - 1 - (end - 1 - offset).rem_euclid(size) } else { end - size }
    }

    /// Returns the end of the last window of a slice.
    pub(crate) fn last_end(&self, slice: i64) -> i64 {
        let WindowAssigner { size, step, is_cumulative, .. } = self.windows;
        size + if is_cumulative { self.start(slice) } else { slice - step }
    }

    /// Returns the end of the first window of a slice that a watermark does not complete.
    pub(crate) fn first_open_end(&self, slice: i64, watermark: i64) -> Option<i64> {
        if self.deadline(slice) > watermark {
            return Some(slice);
        }
        let (step, last) = (self.windows.step, self.last_end(slice));
        let ends = std::iter::successors(Some(slice), |end| (*end < last).then(|| end + step));
        let mut ends = (self.deadline(last) > watermark).then_some(ends)?;
        ends.find(|end| self.deadline(*end) > watermark)
    }

    /// Appends the grouping columns of a window to `row`, given the values of the partition.
    pub(crate) fn push_key(&self, partition: &[Value], end: i64, row: &mut Vec<Value>) {
        let (mut partition, zone) = (partition.iter(), self.windows.zone);
        row.extend(self.key_bounds.iter().map(|bound| match bound {
            None => partition.next().cloned().unwrap_or(Value::Null),
            Some(Bound::Start) => self.start(end).into(),
            Some(Bound::End) => end.into(),
            Some(Bound::Time) => zone.map_or(end - 1, |zone| zone.to_instant(end - 1)).into(),
        }));
    }
}
