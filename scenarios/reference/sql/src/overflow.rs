//! Finds numbers that do not fit their types. Flink reports no error: an integer wraps around, and
//! a decimal becomes null.
//!
//! A filter can remove the row of such a number, or an update replace it. So an evaluation only
//! notes that one overflows. A second evaluation then keeps each as if its type were wider, and the
//! rows in which the two results differ are those that an overflow alters.

use std::cell::RefCell;
use std::rc::Rc;

use smallvec::SmallVec;
use stormglass_api::value::Value;
use stormglass_sql_functions::expression::{Expression, Node, Operation};
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::{cast, decimal};
use stormglass_sql_syntax::TextRange;

use crate::batch_result::QueryLosses;

const MAX_DIGITS: u8 = 38;

/// The treatment of a number that overflows.
#[derive(Clone, Debug)]
pub(crate) enum OnOverflow {
    /// Computes as Flink does, and notes the first one at each place.
    Note(Rc<RefCell<QueryLosses>>),
    /// Keeps the true value, except at one place of the script.
    Widen { except: Option<TextRange> },
}

/// A call whose result does not fit its type.
pub(crate) struct Overflowing {
    /// The true result, or the closest value of the widest type.
    widened: Value,
    problem: String,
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

impl OnOverflow {
    /// Whether the outermost operation of an expression can overflow.
    pub(crate) fn is_risky(&self, call: &Expression) -> bool {
        let Node::Call(operation, args) = &call.node else { return false };
        let is_decimal = matches!(call.ty, SqlType::Decimal(..));
        let can_overflow = match operation {
            // `TRY_CAST` asks for a null, but it wraps an integer around.
            Operation::Cast { is_try: true } if is_decimal => false,
            Operation::Cast { .. } => self.narrows(args[0].ty, call.ty),
            // A shorter decimal has the digits for any result.
            Operation::Arithmetic(_) if is_decimal => {
                matches!(call.ty, SqlType::Decimal(MAX_DIGITS, _)) || self.has_wide_operands()
            }
            Operation::Arithmetic(_) | Operation::Negate => {
                call.ty.is_integer() && args.iter().all(|arg| arg.ty.is_number())
            }
            _ => false,
        };
        can_overflow && call.is_deterministic()
    }

    /// Whether a value can exceed its own type.
    const fn has_wide_operands(&self) -> bool {
        matches!(self, OnOverflow::Widen { .. })
    }

    /// Whether a cast can lose a number, also in a part of a nested value.
    fn narrows(&self, from: SqlType, to: SqlType) -> bool {
        let Some(own_limit) = limit(to) else {
            return from
                .parts()
                .into_iter()
                .zip(to.parts())
                .any(|(from, to)| self.narrows(from, to));
        };
        // A text that is too large for an integer is an error.
        if from.is_text() {
            return !to.is_integer();
        }
        let is_wider = limit(from).is_none_or(|other| other >= own_limit);
        from.is_number() && (is_wider || self.has_wide_operands())
    }

    /// Returns the risky parts of an expression.
    pub(crate) fn risky_calls(&self, expression: &Expression) -> Vec<Expression> {
        let Node::Call(operation, args) = &expression.node else { return Vec::new() };
        let unguarded = args.iter().skip(tested_arguments(operation, args));
        let mut calls = Vec::from_iter(unguarded.flat_map(|arg| self.risky_calls(arg)));
        if self.is_risky(expression) {
            calls.push(expression.clone());
        }
        calls
    }
}

/// Returns the number of leading arguments that a call tests for an overflow, as in
/// `CAST(v AS INT) = v` or `COALESCE(CAST(v AS DECIMAL(4, 2)), 99.99)`.
fn tested_arguments(operation: &Operation, args: &[Expression]) -> usize {
    match operation {
        Operation::IsNull => 1,
        Operation::Coalesce if matches!(args[0].ty, SqlType::Decimal(..)) => args.len() - 1,
        Operation::Compare(_) if without_casts(&args[0]) == without_casts(&args[1]) => 2,
        _ => 0,
    }
}

fn without_casts(expression: &Expression) -> &Expression {
    match &expression.node {
        Node::Call(Operation::Cast { .. }, args) => without_casts(&args[0]),
        _ => expression,
    }
}

/// Replaces each part that overflows on this row by its widened value, and describes those parts.
pub(crate) fn widen(
    expression: &Expression,
    row: &[Value],
    problems: &mut Vec<String>,
) -> Expression {
    let Node::Call(operation, args) = &expression.node else { return expression.clone() };
    let (tested, others) = args.split_at(tested_arguments(operation, args));
    let args = tested.iter().cloned().chain(others.iter().map(|arg| widen(arg, row, problems)));
    let call = Expression::call(operation.clone(), args.collect(), expression.ty);
    if (OnOverflow::Widen { except: None }).is_risky(&call)
        && let Some(Overflowing { widened, problem }) = find(&call, row)
    {
        problems.push(problem);
        return Expression::literal(widened, call.ty);
    }
    call
}

/// Returns the first overflow in the cast of a nested value, with all its parts widened.
fn find_in_parts(value: &Value, from: SqlType, to: SqlType) -> Option<Overflowing> {
    // A map is a list of rows, each with a key and a value.
    let item_type = |ty: SqlType, index: usize| match ty {
        SqlType::Map(_) => SqlType::row(ty.parts().into_iter().map(|part| (String::new(), part))),
        _ => ty.item_type(index),
    };
    let mut problems = Vec::new();
    let items = value.items().iter().enumerate().map(|(index, item)| {
        let item = Expression::literal(item.clone(), item_type(from, index));
        widen(&item.cast(item_type(to, index)), &[], &mut problems).eval(&[]).ok()
    });
    let widened = cast::list(items.collect::<Option<Vec<_>>>()?);
    Some(Overflowing { widened, problem: problems.into_iter().next()? })
}

/// Returns the overflow of a risky call, if it has one on this row.
pub(crate) fn find(call: &Expression, row: &[Value]) -> Option<Overflowing> {
    let Node::Call(operation, args) = &call.node else { return None };
    let operand = |arg: &Expression| arg.eval(row).ok().filter(|value| *value != Value::Null);
    let operands: SmallVec<Value, 2> = args.iter().map(operand).collect::<Option<_>>()?;
    if call.ty.is_nested() {
        return find_in_parts(&operands[0], args[0].ty, call.ty);
    }
    let number = |at: usize| cast::to_float(&operands[at], args[at].ty);
    let (estimate, symbol) = match operation {
        Operation::Arithmetic(Arithmetic::Plus) => (number(0) + number(1), " + "),
        Operation::Arithmetic(Arithmetic::Minus) => (number(0) - number(1), " - "),
        Operation::Arithmetic(Arithmetic::Times) => (number(0) * number(1), " * "),
        Operation::Arithmetic(Arithmetic::Divide) => (number(0) / number(1), " / "),
        Operation::Arithmetic(Arithmetic::Remainder) => return None,
        Operation::Negate => (-number(0), ""),
        _ => (number(0), ""),
    };
    // The estimate of a text is NaN, so a text is always converted.
    if estimate.abs() < limit(call.ty)? / 2.0 {
        return None;
    }
    let result = call.eval(row).ok()?;
    if fits(&result, call.ty, estimate) {
        return None;
    }
    let sign = if estimate < 0.0 { -1 } else { 1 };
    let (ty, closest) = match call.ty {
        SqlType::Decimal(_, scale) => {
            let units = decimal::pow10(MAX_DIGITS)? - 1;
            (SqlType::Decimal(MAX_DIGITS, scale), decimal::pack(i128::from(sign) * units))
        }
        _ => (SqlType::BigInt, Value::Int(sign * i64::MAX)),
    };
    let wide = Expression { ty, ..call.clone() }.eval(row).ok();
    let widened = wide.filter(|value| fits(value, ty, estimate)).unwrap_or(closest);
    let texts = operands.iter().zip(args).map(|(value, arg)| cast::to_text(value, arg.ty));
    let mut calculation = Vec::from_iter(texts).join(symbol);
    if *operation == Operation::Negate {
        calculation = format!("-({calculation})");
    }
    let problem = format!("{calculation} does not fit {}, and becomes {result}", call.ty);
    Some(Overflowing { widened, problem })
}

fn fits(result: &Value, ty: SqlType, estimate: f64) -> bool {
    /// The share by which a float can differ from the exact result, with a wide margin.
    const ROUNDING: f64 = 1e-9;
    if ty.is_integer() {
        (cast::to_float(result, ty) - estimate).abs() < 1.0 + estimate.abs() * ROUNDING
    } else {
        *result != Value::Null
    }
}
