//! Typed expressions over the columns of a row, and their evaluation.

use std::cmp::Ordering;

use ethnum::I256;
use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::value::Value;

use crate::datetime::Unit;
use crate::functions::BoundFunction;
use crate::types::{Arithmetic, SqlType};
use crate::{cast, datetime, decimal, regex};

/// An expression with resolved names and types.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Expression {
    pub(crate) node: Node,
    pub(crate) ty: SqlType,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Node {
    Column(usize),
    /// A column of the outer query.
    Outer(usize),
    Literal(Value),
    Call(Operation, Vec<Expression>),
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Operation {
    And,
    Or,
    Not,
    IsNull,
    /// `IS TRUE` or `IS FALSE`.
    Is(bool),
    /// Comparison of two values of one type. The flags are its result for less, equal and greater.
    Compare([bool; 3]),
    IsDistinct,
    Arithmetic(Arithmetic),
    Negate,
    /// Adds an interval in months to a date or timestamp.
    AddMonths,
    /// Whole months between two timestamps.
    MonthsBetween,
    /// `FLOOR` or `CEIL` of a timestamp.
    RoundTime {
        unit: Unit,
        up: bool,
    },
    Cast {
        /// Whether this is `TRY_CAST`, which returns null instead of failing.
        is_try: bool,
    },
    /// Arguments are (condition, result) pairs followed by the `ELSE` result.
    Case,
    Coalesce,
    /// Arguments are the string, the pattern and an optional escape character.
    Like,
    Function(BoundFunction),
}

pub(crate) const EQUAL: Operation = Operation::Compare([false, true, false]);

fn error(message: impl Into<String>) -> ComponentError {
    ComponentError(message.into())
}

fn out_of_range() -> ComponentError {
    error("a calculated time is more than a million years from 1970")
}

impl Expression {
    pub(crate) fn new(node: Node, ty: SqlType) -> Expression {
        Expression { node, ty }
    }
    pub(crate) fn column(index: usize, ty: SqlType) -> Expression {
        Expression::new(Node::Column(index), ty)
    }
    pub(crate) fn literal(value: impl Into<Value>, ty: SqlType) -> Expression {
        Expression::new(Node::Literal(value.into()), ty)
    }
    pub(crate) fn call(operation: Operation, args: Vec<Expression>, ty: SqlType) -> Expression {
        Expression::new(Node::Call(operation, args), ty)
    }
    /// Builds a boolean call.
    pub(crate) fn predicate(operation: Operation, args: Vec<Expression>) -> Expression {
        Expression::call(operation, args, SqlType::Boolean)
    }
    /// Casts the expression to `to`, if its type differs.
    pub(crate) fn cast(self, to: SqlType) -> Expression {
        if self.ty == to {
            return self;
        }
        // Implicit casts do not pad strings.
        if self.ty.is_text() && to.is_text() {
            return Expression::call(Operation::Coalesce, vec![self], to);
        }
        if self.ty == SqlType::Null {
            return Expression { ty: to, ..self };
        }
        Expression::call(Operation::Cast { is_try: false }, vec![self], to)
    }

    pub(crate) fn as_column(&self) -> Option<usize> {
        match self.node {
            Node::Column(at) => Some(at),
            _ => None,
        }
    }
    pub(crate) fn as_literal(&self) -> Option<&Value> {
        match &self.node {
            Node::Literal(value) => Some(value),
            _ => None,
        }
    }

    /// Splits a condition into the operands of its top-level `AND`s.
    pub(crate) fn conjuncts(self) -> Vec<Expression> {
        match self.node {
            Node::Call(Operation::And, of) => {
                of.into_iter().flat_map(Expression::conjuncts).collect()
            }
            _ => vec![self],
        }
    }
    /// Combines conditions with `AND`. Returns `None` if there are none.
    pub(crate) fn conjunction(conditions: Vec<Expression>) -> Option<Expression> {
        match conditions.len() {
            0 | 1 => conditions.into_iter().next(),
            _ => Some(Expression::predicate(Operation::And, conditions)),
        }
    }

    /// Replaces, top-down, each node for which `replace` returns an expression.
    pub(crate) fn transform(
        &self,
        replace: &dyn Fn(&Node, SqlType) -> Option<Expression>,
    ) -> Expression {
        if let Some(changed) = replace(&self.node, self.ty) {
            return changed;
        }
        let node = match &self.node {
            Node::Call(operation, of) => {
                Node::Call(operation.clone(), of.iter().map(|one| one.transform(replace)).collect())
            }
            other => other.clone(),
        };
        Expression { node, ty: self.ty }
    }
    /// Replaces each column reference with the expression at its index in `row`.
    pub(crate) fn substitute(&self, row: &[Expression]) -> Expression {
        self.transform(&|node, _| match node {
            Node::Column(at) => Some(row[*at].clone()),
            _ => None,
        })
    }
    /// Renumbers the column references.
    pub(crate) fn remap_columns(&self, new_index: &dyn Fn(usize) -> usize) -> Expression {
        self.transform(&|node, ty| match node {
            Node::Column(at) => Some(Expression::column(new_index(*at), ty)),
            _ => None,
        })
    }
    /// Whether `predicate` holds for any column reference or literal in the expression.
    pub(crate) fn any_leaf(&self, predicate: &dyn Fn(&Node) -> bool) -> bool {
        match &self.node {
            Node::Call(_, of) => of.iter().any(|one| one.any_leaf(predicate)),
            node => predicate(node),
        }
    }
    /// Whether the expression reads a column of the outer query.
    pub(crate) fn is_correlated(&self) -> bool {
        self.any_leaf(&|node| matches!(node, Node::Outer(_)))
    }

    /// Whether the expression is always null when the columns selected by `null_columns` are null.
    fn is_null_given(&self, null_columns: &dyn Fn(usize) -> bool) -> bool {
        let Node::Call(operation, args) = &self.node else {
            return self.as_column().is_some_and(null_columns);
        };
        let mut nulls = args.iter().map(|one| one.is_null_given(null_columns));
        match operation {
            Operation::And | Operation::Or | Operation::Coalesce => nulls.all(|is| is),
            Operation::IsNull | Operation::Is(_) | Operation::IsDistinct | Operation::Case => false,
            Operation::Function(function) if !function.is_strict() => false,
            Operation::Not
            | Operation::Compare(_)
            | Operation::Arithmetic(_)
            | Operation::Negate
            | Operation::AddMonths
            | Operation::MonthsBetween
            | Operation::RoundTime { .. }
            | Operation::Cast { .. }
            | Operation::Like
            | Operation::Function(_) => nulls.any(|is| is),
        }
    }

    /// Whether a condition never evaluates to `truth` when the columns selected by `null_columns`
    /// are null.
    pub(crate) fn cannot_be(&self, truth: bool, null_columns: &dyn Fn(usize) -> bool) -> bool {
        match &self.node {
            Node::Call(Operation::Not, of) => of[0].cannot_be(!truth, null_columns),
            Node::Call(Operation::IsNull, of) => !truth && of[0].is_null_given(null_columns),
            Node::Call(Operation::Is(what), of) => truth && of[0].cannot_be(*what, null_columns),
            Node::Call(operation @ (Operation::And | Operation::Or), of) => {
                let mut parts = of.iter().map(|one| one.cannot_be(truth, null_columns));
                match (*operation == Operation::And) == truth {
                    true => parts.any(|is| is),
                    false => parts.all(|is| is),
                }
            }
            _ => self.is_null_given(null_columns),
        }
    }

    /// Evaluates a call whose arguments are all literals. If only some are, the call is tried with
    /// harmless values for the others, to detect errors early.
    ///
    /// # Errors
    /// If a literal makes the call fail for every row.
    pub(crate) fn fold_constants(self) -> Result<Expression, ComponentError> {
        let Node::Call(operation, args) = &self.node else { return Ok(self) };
        let literals = args.iter().filter(|one| one.as_literal().is_some()).count();
        if literals == args.len() {
            return Ok(Expression::literal(self.eval(&[])?, self.ty));
        }
        let can_fail = matches!(
            operation,
            Operation::Function(_)
                | Operation::Arithmetic(_)
                | Operation::AddMonths
                | Operation::Like
        );
        if can_fail && literals > 0 {
            let sample = |arg: &Expression| match arg.ty {
                _ if arg.as_literal().is_some() => arg.clone(),
                ty if ty.is_text() => Expression::literal("1", ty),
                ty if ty.is_float() => Expression::literal(1.0, ty),
                ty => Expression::literal(1_i64, ty),
            };
            Expression::call(operation.clone(), args.iter().map(sample).collect(), self.ty)
                .eval(&[])?;
        }
        Ok(self)
    }

    /// Whether the condition is true for a row. Null counts as false.
    pub(crate) fn holds(&self, row: &[Value]) -> Result<bool, ComponentError> {
        Ok(self.eval(row)? == Value::Bool(true))
    }

    /// Evaluates the expression for a row.
    ///
    /// # Errors
    /// If a cast or a function fails, on division by zero, or if a time is out of range.
    pub(crate) fn eval(&self, row: &[Value]) -> Result<Value, ComponentError> {
        let (operation, args) = match &self.node {
            Node::Column(at) => return Ok(row[*at].clone()),
            Node::Literal(value) => return Ok(value.clone()),
            Node::Outer(_) => return Err(error("a column of another query")),
            Node::Call(operation, of) => (operation, of),
        };
        Ok(match operation {
            Operation::And | Operation::Or => {
                let short_circuit = *operation == Operation::Or;
                let mut result = Value::Bool(!short_circuit);
                for arg in args {
                    match arg.eval(row)? {
                        Value::Bool(is) if is == short_circuit => return Ok(is.into()),
                        Value::Null => result = Value::Null,
                        _ => {}
                    }
                }
                result
            }
            Operation::Not => match args[0].eval(row)? {
                Value::Bool(is) => Value::Bool(!is),
                other => other,
            },
            Operation::IsNull => Value::Bool(args[0].eval(row)? == Value::Null),
            Operation::Is(what) => Value::Bool(args[0].eval(row)? == Value::Bool(*what)),
            Operation::Compare(_) | Operation::IsDistinct | Operation::Arithmetic(_) => {
                let (a, b) = (args[0].eval(row)?, args[1].eval(row)?);
                let order = || cast::compare(&a, &b, args[0].ty);
                match operation {
                    Operation::IsDistinct => Value::Bool(order() != Ordering::Equal),
                    _ if a == Value::Null || b == Value::Null => Value::Null,
                    Operation::Compare(orders) => Value::Bool(orders[(order() as i8 + 1) as usize]),
                    Operation::Arithmetic(op) => {
                        eval_arithmetic(*op, (&a, args[0].ty), (&b, args[1].ty), self.ty)?
                    }
                    _ => Value::Null,
                }
            }
            Operation::Negate => match args[0].eval(row)? {
                Value::Int(number) if self.ty.is_integer() => {
                    Value::Int(self.ty.wrap(number.wrapping_neg()))
                }
                Value::Float(number) => Value::Float(-number),
                Value::Null => Value::Null,
                other => decimal::pack(-decimal::unpack(&other)),
            },
            Operation::AddMonths => match (args[0].eval(row)?, args[1].eval(row)?) {
                (Value::Int(time), Value::Int(months)) => {
                    let unit = if self.ty == SqlType::Date { datetime::DAY } else { 1 };
                    let later = datetime::add_months(time * unit, months);
                    (later.ok_or_else(out_of_range)? / unit).into()
                }
                _ => Value::Null,
            },
            Operation::MonthsBetween => match (args[0].eval(row)?, args[1].eval(row)?) {
                (Value::Int(from), Value::Int(to)) => {
                    datetime::months_between(from, to).ok_or_else(out_of_range)?.into()
                }
                _ => Value::Null,
            },
            Operation::RoundTime { unit, up } => match args[0].eval(row)? {
                Value::Int(moment) => unit.round(moment, *up).ok_or_else(out_of_range)?.into(),
                _ => Value::Null,
            },
            Operation::Cast { is_try: tries } => {
                let value = args[0].eval(row)?;
                match cast::cast(&value, args[0].ty, self.ty) {
                    Some(value) => value,
                    None if *tries => Value::Null,
                    None => {
                        let text = cast::to_text(&value, args[0].ty);
                        return Err(error(format!("'{text}' is no {}", self.ty)));
                    }
                }
            }
            Operation::Case => {
                for pair in args.chunks_exact(2) {
                    if pair[0].holds(row)? {
                        return pair[1].eval(row);
                    }
                }
                args[args.len() - 1].eval(row)?
            }
            Operation::Coalesce => {
                for arg in args {
                    let value = arg.eval(row)?;
                    if value != Value::Null {
                        return Ok(value);
                    }
                }
                Value::Null
            }
            Operation::Like => {
                let values = args.iter().map(|one| one.eval(row)).collect::<Result<Vec<_>, _>>()?;
                let text = |at: usize| values.get(at).and_then(Value::as_str);
                let escape = text(2).map(regex::escape_character).transpose().map_err(error)?;
                match (text(0), text(1)) {
                    (Some(text), Some(pattern)) if !values.contains(&Value::Null) => {
                        Value::Bool(regex::matches_like(text, pattern, escape))
                    }
                    _ => Value::Null,
                }
            }
            Operation::Function(function) => {
                let mut values = Vec::with_capacity(args.len());
                for arg in args {
                    let value = arg.eval(row)?;
                    if function.is_strict() && value == Value::Null {
                        return Ok(Value::Null);
                    }
                    values.push((value, arg.ty));
                }
                function.eval(&values, self.ty).map_err(error)?
            }
        })
    }
}

/// Applies an arithmetic operator to two non-null values. Integers wrap around; a time out of range
/// is an error.
pub(crate) fn eval_arithmetic(
    op: Arithmetic,
    (a, a_type): (&Value, SqlType),
    (b, b_type): (&Value, SqlType),
    ty: SqlType,
) -> Result<Value, ComponentError> {
    let by_zero = || error("division by zero");
    if ty.is_float() {
        let (a, b) = (cast::to_float(a, a_type), cast::to_float(b, b_type));
        let result = match op {
            Arithmetic::Plus => a + b,
            Arithmetic::Minus => a - b,
            Arithmetic::Times => a * b,
            Arithmetic::Divide => a / b,
            Arithmetic::Remainder => a % b,
        };
        return Ok(cast::from_float(result, ty));
    }
    if let (Value::Int(a), Value::Int(b), false) = (a, b, ty.is_number()) {
        let result = match op {
            Arithmetic::Plus => a.checked_add(*b),
            Arithmetic::Minus => a.checked_sub(*b),
            _ => a.checked_mul(*b),
        };
        let max = datetime::MAX_TIME_MS / if ty == SqlType::Date { datetime::DAY } else { 1 };
        let result = result.filter(|time| (-max..=max).contains(time));
        return result.map(Value::Int).ok_or_else(out_of_range);
    }
    if let (Value::Int(a), Value::Int(b), false) = (a, b, matches!(ty, SqlType::Decimal(..))) {
        return Ok(Value::Int(ty.wrap(match op {
            Arithmetic::Plus => a.wrapping_add(*b),
            Arithmetic::Minus => a.wrapping_sub(*b),
            Arithmetic::Times => a.wrapping_mul(*b),
            Arithmetic::Divide if *b != 0 => a.wrapping_div(*b),
            Arithmetic::Remainder if *b != 0 => a.wrapping_rem(*b),
            _ => return Err(by_zero()),
        })));
    }
    let scale = |ty: SqlType| ty.precision_scale().map_or(0, |(_, scale)| i32::from(scale));
    let (a_scale, b_scale) = (scale(a_type), scale(b_type));
    let (a, b) = (decimal::unpack(a), decimal::unpack(b));
    let common = a_scale.max(b_scale);
    // Operands have at most 38 digits, so neither they nor the exact result overflow 256 bits.
    let align =
        |units: i128, from| decimal::rescale(units.into(), from, common).unwrap_or_default();
    let (units, scale) = match op {
        Arithmetic::Plus => (align(a, a_scale) + align(b, b_scale), common),
        Arithmetic::Minus => (align(a, a_scale) - align(b, b_scale), common),
        Arithmetic::Times => (I256::new(a) * b, a_scale + b_scale),
        _ if b == 0 => return Err(by_zero()),
        Arithmetic::Divide => {
            let (units, scale) = decimal::divide(a, b);
            (units, scale + a_scale - b_scale)
        }
        Arithmetic::Remainder => (align(a, a_scale) % align(b, b_scale), common),
    };
    Ok(cast::from_exact(units, scale, ty))
}
