//! The specifications of joins: [`unbounded`], [`timed`] and [`lookup`]. Side 0 is the left input.

use stormglass_api::component::Outcome;
use stormglass_api::value::Value;
use stormglass_sql_operators::join::JoinSpec;

use crate::changes::{Row, concat, nulls};

pub(crate) mod lookup;
pub(crate) mod timed;
pub(crate) mod unbounded;

/// Returns a row of `side` together with a row of the other side.
fn joined(side: usize, row: &[Value], partner: &[Value]) -> Row {
    if side == 0 { concat(row, partner) } else { concat(partner, row) }
}

fn padded(spec: &JoinSpec, side: usize, row: &[Value]) -> Row {
    joined(side, row, &nulls(spec.widths[1 - side]))
}

/// Whether a row of `side` and a row of the other side satisfy the whole condition.
fn are_partners(spec: &JoinSpec, side: usize, row: &[Value], other: &[Value]) -> Outcome<bool> {
    let has_equal_keys = spec.null_safe.iter().enumerate().all(|(at, is_null_safe)| {
        let value = &row[spec.keys[side][at]];
        *value == other[spec.keys[1 - side][at]] && (*is_null_safe || *value != Value::Null)
    });
    match &spec.on {
        Some(on) if has_equal_keys => Ok(on.eval(&joined(side, row, other))? == Value::Bool(true)),
        _ => Ok(has_equal_keys),
    }
}
