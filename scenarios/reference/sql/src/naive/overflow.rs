//! Finds numbers that do not fit their types. Flink reports no error: an integer wraps around, and
//! a decimal becomes null.
//!
//! SQL does not say whether a value is computed for a row that a filter removes. So an evaluation
//! only notes that some number overflows. A second one then leaves each such number open, and the
//! open parts of its result are those that an overflow reaches.

use std::cell::RefCell;
use std::rc::Rc;

use smallvec::SmallVec;
use stormglass_api::value::Value;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::{cast, decimal};

use crate::batch_result::QueryLosses;

/// What an evaluation does with a number that overflows.
#[derive(Clone, Debug)]
pub(super) enum OnOverflow {
    /// It computes as Flink does, and notes the first one.
    Note(Rc<RefCell<QueryLosses>>),
    LeaveOpen,
}

/// Returns the magnitude at which an integer or a decimal overflows.
fn limit(ty: SqlType) -> Option<f64> {
    Some(match ty {
        SqlType::TinyInt => i8::MAX.into(),
        SqlType::SmallInt => i16::MAX.into(),
        SqlType::Int => i32::MAX.into(),
        SqlType::BigInt => i64::MAX as f64,
        SqlType::Decimal(digits, scale) => decimal::pow10(digits - scale)? as f64,
        _ => return None,
    })
}

/// Whether the outermost operation of an expression can overflow.
pub(super) fn can_overflow(call: &Expression) -> bool {
    let Node::Call(operation, args) = &call.node else { return false };
    let Some(own_limit) = limit(call.ty) else { return false };
    let is_decimal = !call.ty.is_integer();
    let has_numbers = args.iter().all(|arg| arg.ty.is_number());
    match operation {
        // A text that is too large for an integer is an error.
        Operation::Cast { is_try: false } if args[0].ty.is_text() => is_decimal,
        Operation::Cast { is_try: false } => {
            has_numbers && limit(args[0].ty).is_none_or(|other| other >= own_limit)
        }
        // A shorter decimal has the digits for any result.
        Operation::Arithmetic(_) if is_decimal => matches!(call.ty, SqlType::Decimal(38, _)),
        Operation::Arithmetic(_) => has_numbers,
        _ => false,
    }
}

/// Returns the parts of an expression that [`can_overflow`], innermost first.
pub(super) fn risky_calls(expression: &Expression) -> Vec<Expression> {
    let Node::Call(_, args) = &expression.node else { return Vec::new() };
    let mut calls = Vec::from_iter(args.iter().flat_map(risky_calls));
    if can_overflow(expression) {
        calls.push(expression.clone());
    }
    calls
}

/// Describes the overflow of a call that [`can_overflow`], if it has one on this row.
pub(super) fn find(call: &Expression, row: &[Value]) -> Option<String> {
    /// The share by which a float can differ from the exact result, with a wide margin.
    const ROUNDING: f64 = 1e-9;
    let Node::Call(operation, args) = &call.node else { return None };
    let operand = |arg: &Expression| arg.eval(row).ok().filter(|value| *value != Value::Null);
    let operands: SmallVec<Value, 2> = args.iter().map(operand).collect::<Option<_>>()?;
    let number = |at: usize| cast::to_float(&operands[at], args[at].ty);
    let (estimate, symbol) = match operation {
        Operation::Arithmetic(Arithmetic::Plus) => (number(0) + number(1), " + "),
        Operation::Arithmetic(Arithmetic::Minus) => (number(0) - number(1), " - "),
        Operation::Arithmetic(Arithmetic::Times) => (number(0) * number(1), " * "),
        Operation::Arithmetic(Arithmetic::Divide) => (number(0) / number(1), " / "),
        Operation::Arithmetic(Arithmetic::Remainder) => return None,
        _ => (number(0), ""),
    };
    // A text has no estimate, so it is always converted.
    if estimate.abs() < limit(call.ty)? / 2.0 {
        return None;
    }
    let result = call.eval(row).ok()?;
    let fits = if call.ty.is_integer() {
        (cast::to_float(&result, call.ty) - estimate).abs() < 1.0 + estimate.abs() * ROUNDING
    } else {
        result != Value::Null
    };
    if fits {
        return None;
    }
    let texts = operands.iter().zip(args).map(|(value, arg)| cast::to_text(value, arg.ty));
    let calculation = Vec::from_iter(texts).join(symbol);
    let result = if result == Value::Null { "null".into() } else { result.to_string() };
    Some(format!("{calculation} does not fit {}, and becomes {result}", call.ty))
}
