//! The columns by which a query gives at most one row, whichever of its inputs are late.

use std::collections::BTreeMap;

use stormglass_runner::difference::add_up;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::column::{Role, has_window};
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_plan::relation::upsert_keys::{
    ColumnSet, UpsertKeys, projection, source_column,
};
use stormglass_sql_plan::relation::{Operator, Relation};

use crate::batch_result::{Row, RowCounts};

/// The columns of a window aggregate's rows that tell its results apart.
struct WindowColumns {
    group: Vec<usize>,
    /// The start, end and time of the window, as far as they are left.
    bounds: Vec<usize>,
}

/// Returns the candidates for keys. The caller must drop those that the batch result repeats: a
/// source can break its key, and cumulating windows share their start.
pub(super) fn result_keys(relation: &Relation, tables: &[Table]) -> Vec<ColumnSet> {
    if let Operator::Step(Step::Enforce(_) | Step::Format(..) | Step::DropUpdateBefore) =
        relation.operator
    {
        return result_keys(&relation.inputs[0], tables);
    }
    let mut keys = UpsertKeys { tables, is_lenient: false }.of(relation);
    if let Some(WindowColumns { group, bounds }) = window_columns(relation)
        && !bounds.is_empty()
    {
        keys.push(group.into_iter().chain(bounds).collect());
    }
    keys
}

/// Unlike an upsert key, these need only one bound of the window.
fn window_columns(relation: &Relation) -> Option<WindowColumns> {
    if let Some(row) = projection(relation) {
        let WindowColumns { group, bounds } = window_columns(&relation.inputs[0])?;
        let place = |column| row.iter().position(|value| source_column(value) == Some(column));
        let group = group.into_iter().map(place).collect::<Option<_>>()?;
        let bounds = bounds.into_iter().filter_map(place).collect();
        return Some(WindowColumns { group, bounds });
    }
    match &relation.operator {
        Operator::Step(Step::Filter(_)) => window_columns(&relation.inputs[0]),
        Operator::Group { keys, .. } if has_window(&relation.columns[..keys.len()]) => {
            let (group, bounds) =
                (0..keys.len()).partition(|at| relation.columns[*at].role == Role::Plain);
            Some(WindowColumns { group, bounds })
        }
        _ => None,
    }
}

pub(super) fn values_at(row: &Row, key: &ColumnSet) -> Row {
    key.iter().map(|at| row[*at].clone()).collect()
}

/// Returns the values of a key that several rows share, each with its number of further rows.
pub(super) fn repeated_keys(rows: &RowCounts, key: &ColumnSet) -> BTreeMap<Row, i64> {
    let by_key = add_up(rows.iter().map(|(row, copies)| (values_at(row, key), *copies)));
    let repeated = by_key.into_iter().filter(|(_, rows)| *rows > 1);
    repeated.map(|(values, rows)| (values, rows - 1)).collect()
}
