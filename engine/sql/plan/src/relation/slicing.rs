//! Finds window aggregates that can add each row to one slice, instead of to each of its windows.
//!
//! A slice is the time between two consecutive window ends. A bound is one of the columns
//! `window_start`, `window_end` and `window_time`.

use stormglass_sql_functions::aggregate::AggregateCall;
use stormglass_sql_functions::column::has_window;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::window::WindowAssigner;
use stormglass_sql_operators::window::slicing::{Bound, Slicing};

use super::{Operator, Relation};

fn reads_bound(expression: &Expression, bounds: &[Option<Bound>]) -> bool {
    expression.reads_column(&|at| bounds[at].is_some())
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
    // `Some(None)` is a value that is independent of the bounds. `None` rules out slicing.
    let bound_of = |expr: &Expression| match expr.as_column() {
        Some(column) => Some(bounds[column]),
        None => (expr.is_deterministic() && !reads_bound(expr, &bounds)).then_some(None),
    };
    let input_bounds = bounds.iter().copied().map(Some);
    let after: Option<Vec<_>> = match step {
        Step::Filter(condition) => bound_of(condition).and(input_bounds.collect()),
        Step::Extend(more) => input_bounds.chain(more.iter().map(bound_of)).collect(),
        Step::Project(exprs) => exprs.iter().map(bound_of).collect(),
        _ => None,
    };
    Some((windows, after?))
}

/// Whether Flink's window aggregate over this input merges the accumulators of slices or sessions.
pub(crate) fn merges_windows(input: &Relation) -> bool {
    let mut below = std::iter::successors(Some(input), |part| part.inputs.first());
    // Skip the stateless steps, down to the window assignment or another operator.
    let assigner = below.find(|part| {
        !matches!(&part.operator, Operator::Step(step) if !matches!(step, Step::Windows(..)))
    });
    matches!(assigner.map(|part| &part.operator), Some(Operator::Sessions { .. }))
        || slice(&mut input.clone()).is_some_and(|(windows, _)| windows.step != windows.size)
}

/// Returns the slicing of an aggregate, and its input with slices in place of windows.
pub fn find_slicing(group: &Relation) -> Option<(Slicing, Relation)> {
    let Operator::Group { keys, calls, .. } = &group.operator else { return None };
    let mut input = has_window(&group.columns[..keys.len()]).then(|| group.inputs[0].clone())?;
    let (windows, bounds) = slice(&mut input)?;
    let column_of = |bound| keys.iter().copied().find(|at| bounds[*at] == Some(bound));
    let slicing = Slicing {
        windows,
        partition: keys.iter().copied().filter(|at| bounds[*at].is_none()).collect(),
        key_bounds: keys.iter().map(|at| bounds[*at]).collect(),
        end_column: column_of(Bound::Start).and(column_of(Bound::End))?,
    };
    // If windows share slices, each call must be able to merge them, and must not read a bound.
    let fits = |call: &AggregateCall| {
        call.merges_slices() && !call.expressions().any(|arg| reads_bound(arg, &bounds))
    };
    (!slicing.is_shared() || calls.iter().all(fits)).then_some((slicing, input))
}
