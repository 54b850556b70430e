//! Helpers for rows and changes: weights, identities and sort order.

use std::cmp::Ordering;
use std::sync::Arc;

use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_operators::bolt::InputChange;
use stormglass_sql_operators::sort::Order;

pub(crate) type Row = Arc<[Value]>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Change {
    pub(crate) kind: RowKind,
    pub(crate) row: Row,
}

impl From<InputChange<'_>> for Change {
    fn from(input: InputChange<'_>) -> Change {
        Change { kind: input.change, row: input.row.into() }
    }
}

/// Returns the number of copies that a change adds to its row: 1 or -1.
pub(crate) fn weight(kind: RowKind) -> i64 {
    if kind.adds() { 1 } else { -1 }
}

pub(crate) fn concat(left: &[Value], right: &[Value]) -> Row {
    left.iter().chain(right).cloned().collect()
}

pub(crate) fn nulls(width: usize) -> Vec<Value> {
    vec![Value::Null; width]
}

pub(crate) fn project(row: &[Value], columns: &[usize]) -> Row {
    columns.iter().map(|column| row[*column].clone()).collect()
}

/// Returns the values by which a change finds its row: the upsert key, or else all.
pub(crate) fn identity(row: &[Value], upsert_key: Option<&[usize]>) -> Row {
    upsert_key.map_or_else(|| row.into(), |key| project(row, key))
}

/// Compares two rows by the sort keys of an `ORDER BY`.
#[inline]
pub(crate) fn compare(order: &[Order], a: &[Value], b: &[Value]) -> Ordering {
    for sort_key in order {
        let (a, b) = (&a[sort_key.column], &b[sort_key.column]);
        // Fast path for integers.
        if let (Value::Int(a), Value::Int(b)) = (a, b)
            && a != b
        {
            return if sort_key.descending { b.cmp(a) } else { a.cmp(b) };
        }
        let is_last = |value: &Value| matches!(value, Value::Null) != sort_key.nulls_first;
        let (low, high) = if sort_key.descending { (b, a) } else { (a, b) };
        let ordering =
            is_last(a).cmp(&is_last(b)).then_with(|| cast::compare(low, high, sort_key.ty));
        if ordering.is_ne() {
            return ordering;
        }
    }
    Ordering::Equal
}
