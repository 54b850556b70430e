//! Rows, their changes, and their order.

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
    columns.iter().map(|at| row[*at].clone()).collect()
}

/// Returns the values by which a change finds its row: the upsert key, or else all.
pub(crate) fn identity(row: &[Value], upsert_key: Option<&[usize]>) -> Row {
    upsert_key.map_or_else(|| row.into(), |key| project(row, key))
}

#[inline]
pub(crate) fn compare(order: &[Order], a: &[Value], b: &[Value]) -> Ordering {
    for by in order {
        let (a, b) = (&a[by.column], &b[by.column]);
        if let (Value::Int(a), Value::Int(b)) = (a, b)
            && a != b
        {
            return if by.descending { b.cmp(a) } else { a.cmp(b) };
        }
        let is_last = |value: &Value| matches!(value, Value::Null) != by.nulls_first;
        let (low, high) = if by.descending { (b, a) } else { (a, b) };
        let ordering = is_last(a).cmp(&is_last(b)).then_with(|| cast::compare(low, high, by.ty));
        if ordering.is_ne() {
            return ordering;
        }
    }
    Ordering::Equal
}
