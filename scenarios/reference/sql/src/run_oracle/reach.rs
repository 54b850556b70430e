//! Follows disturbed rows, such as late ones, through a plan to the rows of the sink that they can
//! change.
//!
//! A row changes only its own group, partition and join partners. An unknown value matches any
//! value, so the result can include too many rows, but never too few.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::value::Value;
use stormglass_sql_functions::cast::format_value;
use stormglass_sql_functions::column::Role;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::LengthEnforcer;
use stormglass_sql_plan::relation::determinism::is_unstable;
use stormglass_sql_plan::relation::slicing::find_slicing;
use stormglass_sql_plan::relation::upsert_keys::projection;
use stormglass_sql_plan::relation::{Operator, Relation, as_equi_join};

use crate::batch_result::Row;

/// Matches the rows that have the known values; `None` matches any value.
pub(super) type RowPattern = Vec<Option<Value>>;

pub(super) fn exact(row: &[Value]) -> RowPattern {
    row.iter().cloned().map(Some).collect()
}

/// Returns the rows of a relation that can change. `disturbed` returns those that change at an
/// operator itself.
pub(super) fn reach(
    relation: &Relation,
    disturbed: &dyn Fn(&Relation) -> Vec<RowPattern>,
) -> Vec<RowPattern> {
    let mut rows = disturbed(relation);
    for (side, input) in relation.inputs.iter().enumerate() {
        let changed = reach(input, disturbed).into_iter();
        rows.extend(changed.flat_map(|row| outputs(relation, side, row)));
    }
    BTreeSet::from_iter(rows.into_iter().map(|row| fitted(row, relation))).into_iter().collect()
}

/// Returns the outputs of an operator that depend on a row which its bolt has received.
pub(super) fn outputs_of_bolt(relation: &Relation, side: usize, row: &[Value]) -> Vec<RowPattern> {
    let row = fitted(exact(row), &relation.inputs[side]);
    let rows = windows_of_slice(relation, &row).unwrap_or_else(|| vec![row]);
    rows.into_iter().flat_map(|row| outputs(relation, side, row)).collect()
}

/// Returns a copy of a row for each window of its slice, if the aggregate works in slices.
fn windows_of_slice(group: &Relation, row: &RowPattern) -> Option<Vec<RowPattern>> {
    let Operator::Group { keys, .. } = &group.operator else { return None };
    let (slicing, input) = find_slicing(group)?;
    let (windows, first_end) = (slicing.windows, row[slicing.end_column].as_ref()?.as_int()?);
    let in_window = |number: i64| {
        let (mut row, end) = (row.clone(), first_end + number * windows.step);
        for at in keys.iter().filter(|at| !slicing.partition.contains(at)) {
            row[*at] = match input.columns[*at].role {
                Role::WindowEnd => Some(end.into()),
                Role::WindowStart if !windows.is_cumulative => Some((end - windows.size).into()),
                _ => None,
            };
        }
        row
    };
    Some((0..windows.size / windows.step).map(in_window).collect())
}

/// Gives a pattern the width of a relation. Forgets processing times, which are read later, and
/// floating-point numbers, of which different ones can be equal keys.
fn fitted(mut row: RowPattern, relation: &Relation) -> RowPattern {
    row.resize(relation.width(), None);
    for (value, column) in row.iter_mut().zip(&relation.columns) {
        value.take_if(|_| column.role == Role::Proctime || column.ty.is_float());
    }
    row
}

/// Evaluates an expression over a pattern. Returns `None` if it reads an unknown value, is
/// nondeterministic, or fails.
fn known_value(expression: &Expression, row: &RowPattern) -> Option<Value> {
    if let Some(at) = expression.as_column() {
        return row[at].clone();
    }
    if is_unstable(expression, &(0..row.len()).filter(|at| row[*at].is_none()).collect()) {
        return None;
    }
    let values = row.iter().map(|value| value.clone().unwrap_or(Value::Null));
    expression.eval(&Vec::from_iter(values)).ok()
}

/// Returns the outputs of an operator that depend on a row, without the columns that it appends.
fn outputs(relation: &Relation, side: usize, row: RowPattern) -> Vec<RowPattern> {
    if let Some(values) = projection(relation) {
        return vec![values.iter().map(|value| known_value(value, &row)).collect()];
    }
    let values_at = |columns: &[usize]| columns.iter().map(|column| row[*column].clone()).collect();
    match &relation.operator {
        Operator::Step(step) => Vec::from_iter(after_step(step, row)),
        Operator::Group { keys, .. } => vec![values_at(keys)],
        Operator::Match(pattern, _) => vec![values_at(&pattern.partition)],
        Operator::Over { partition, .. }
        | Operator::Rank { partition, .. }
        | Operator::Sessions { partition, .. } => {
            let in_partition =
                |column: usize| row[column].clone().filter(|_| partition.contains(&column));
            vec![(0..row.len()).map(in_partition).collect()]
        }
        // A version decides which other version of its key is joined.
        Operator::Join { on, as_of: Some(as_of), .. } if side == 1 => {
            let keys = Vec::from_iter(as_of.keys.iter().map(|column| on[*column].clone()));
            vec![partners(relation, &keys, side, &row)]
        }
        Operator::LookupJoin { on, .. } if side == 1 => vec![partners(relation, on, side, &row)],
        Operator::Join { join_type, on, .. } => {
            joined(*join_type, side, &row, &partners(relation, on, side, &row))
        }
        Operator::Table(_)
        | Operator::Values(_)
        | Operator::Union
        | Operator::Sort(_)
        | Operator::Changelog(..)
        | Operator::CurrentWatermark
        | Operator::LookupJoin { .. } => vec![row],
    }
}

/// Returns the pattern after a stateless step, or `None` if a filter certainly drops it.
fn after_step(step: &Step, mut row: RowPattern) -> Option<RowPattern> {
    match step {
        Step::Filter(condition) => {
            let can_pass =
                known_value(condition, &row).is_none_or(|value| value == Value::Bool(true));
            return can_pass.then_some(row);
        }
        Step::Enforce(constraints) if constraints.lengths != LengthEnforcer::Ignore => {
            let texts = constraints.columns.iter().filter(|(_, column)| column.ty.is_text());
            texts.for_each(|(at, _)| row[*at] = None);
        }
        Step::Format(columns, _) => {
            for (value, (_, ty)) in row.iter_mut().zip(columns) {
                if let Some(value) = value {
                    format_value(value, *ty);
                }
            }
        }
        _ => {}
    }
    Some(row)
}

/// Returns the rows of the other side that have the join key of a row.
fn partners(join: &Relation, on: &[Expression], side: usize, row: &RowPattern) -> RowPattern {
    let mut partners = vec![None; join.inputs[1 - side].width()];
    for (left, right, _) in on.iter().filter_map(|on| as_equi_join(on, join.inputs[0].width())) {
        let keys = [left, right];
        if let Some(at) = keys[1 - side].as_column() {
            partners[at] = known_value(&keys[side], row);
        }
    }
    partners
}

/// Returns the joined pattern, and the padded ones that an outer join can emit or retract.
fn joined(kind: JoinType, side: usize, row: &RowPattern, partners: &RowPattern) -> Vec<RowPattern> {
    let [left, right] = if side == 0 { [row, partners] } else { [partners, row] };
    let padding = |side: &RowPattern| vec![Some(Value::Null); side.len()];
    let mut rows = vec![[left.clone(), right.clone()].concat()];
    if kind.keeps_left() {
        rows.push([left.clone(), padding(right)].concat());
    }
    if kind.keeps_right() {
        rows.push([padding(left), right.clone()].concat());
    }
    rows
}

/// The values of patterns, by the columns in which they are known.
pub(super) struct PatternIndex(BTreeMap<Vec<usize>, BTreeSet<Row>>);

impl PatternIndex {
    /// Ignores all but the `compared` columns.
    pub(super) fn new(patterns: &[RowPattern], compared: &[usize]) -> Self {
        let mut index = BTreeMap::<Vec<usize>, BTreeSet<Row>>::new();
        for pattern in patterns {
            let known = compared.iter().filter_map(|at| Some((*at, pattern[*at].clone()?)));
            let (columns, values): (Vec<usize>, Row) = known.unzip();
            index.entry(columns).or_default().insert(values);
        }
        PatternIndex(index)
    }

    pub(super) fn covers(&self, row: &Row) -> bool {
        self.0.iter().any(|(columns, known)| {
            known.contains(&Row::from_iter(columns.iter().filter_map(|at| row.get(*at).cloned())))
        })
    }
}
