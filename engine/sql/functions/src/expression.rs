//! Typed expressions over the columns of a row, and their evaluation.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use ethnum::I256;
use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;
use stormglass_sim::settings::SettingsError;

use crate::column::Column;
use crate::datetime::zone::Zone;
use crate::datetime::{self, Unit};
use crate::environment::{Environment, FixedEnvironment, Reading};
use crate::scalar::{Argument, BoundFunction};
use crate::types::{Arithmetic, SqlType};
use crate::user_function::UserFunction;
use crate::{cast, decimal, regex, stub};

/// An expression with resolved names and types.
#[derive(Clone, PartialEq, Debug)]
pub struct Expression {
    pub node: Node,
    pub ty: SqlType,
}

#[derive(Clone, PartialEq, Debug)]
pub enum Node {
    Column(usize),
    /// A column of the outer query.
    Outer(usize),
    Literal(Value),
    Call(Operation, Vec<Expression>),
}

#[derive(Clone, PartialEq, Debug)]
pub enum Operation {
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
    /// The field of a `ROW` at this index.
    Field(usize),
    /// The clock or a random value.
    Read(Reading),
    /// Converts an instant to a local time, or back.
    Shift {
        zone: Zone,
        to_local: bool,
    },
    /// A call of a user-defined function. Its type is `NULL` until it is inferred from the context.
    Stub(Box<UserCall>),
    /// `TRY_CAST` of a string that is tested for equality with a number, which Flink allowed until
    /// 1.12. Holds the error that later releases report.
    TextAsNumber(Box<SettingsError>),
}

/// A call of a user-defined function. Equality ignores the location.
#[derive(Clone, Debug)]
pub struct UserCall {
    pub name: String,
    pub location: Range<usize>,
    /// `None` if a stub computes the result.
    pub function: Option<Arc<UserFunction>>,
}

impl PartialEq for UserCall {
    fn eq(&self, other: &Self) -> bool {
        self.name.eq_ignore_ascii_case(&other.name)
    }
}

pub const EQUAL: Operation = Operation::Compare([false, true, false]);
pub const AT_LEAST: Operation = Operation::Compare([false, true, true]);
pub const AT_MOST: Operation = Operation::Compare([true, true, false]);

/// Selects one of the results of [`Operation::Compare`] for less, equal and greater.
#[inline(always)]
pub(crate) fn result_for(results: &[bool; 3], order: Ordering) -> bool {
    results[(order as i8 + 1) as usize]
}

fn is_nan(value: &Value) -> bool {
    matches!(value, Value::Float(number) if number.is_nan())
}

fn error(message: impl Into<String>) -> ComponentError {
    ComponentError(message.into())
}

fn out_of_range() -> ComponentError {
    error("a calculated time is more than a million years from 1970")
}

impl Expression {
    pub fn new(node: Node, ty: SqlType) -> Expression {
        Expression { node, ty }
    }
    pub fn column(index: usize, ty: SqlType) -> Expression {
        Expression::new(Node::Column(index), ty)
    }
    /// Returns a reference to each column of a row.
    pub fn columns(row: &[Column]) -> Vec<Expression> {
        row.iter().enumerate().map(|(index, column)| Expression::column(index, column.ty)).collect()
    }

    pub fn null(ty: SqlType) -> Expression {
        Expression::literal(Value::Null, ty)
    }

    pub fn literal(value: impl Into<Value>, ty: SqlType) -> Expression {
        Expression::new(Node::Literal(value.into()), ty)
    }
    pub fn call(operation: Operation, args: Vec<Expression>, ty: SqlType) -> Expression {
        Expression::new(Node::Call(operation, args), ty)
    }
    pub fn now() -> Expression {
        Expression::call(Operation::Read(Reading::Now), Vec::new(), SqlType::TimestampLtz(3))
    }
    /// Builds a boolean call.
    pub fn predicate(operation: Operation, args: Vec<Expression>) -> Expression {
        Expression::call(operation, args, SqlType::Boolean)
    }
    pub fn negated(self) -> Expression {
        Expression::predicate(Operation::Not, vec![self])
    }

    /// Casts the expression to `to`, if its type differs.
    pub fn cast(self, to: SqlType) -> Expression {
        if self.ty == to {
            return self;
        }
        // Implicit casts do not pad strings. A `COALESCE` of one argument changes only the type.
        if self.ty.is_text() && to.is_text() {
            return Expression::call(Operation::Coalesce, vec![self], to);
        }
        if self.ty == SqlType::Null {
            return Expression { ty: to, ..self };
        }
        Expression::call(Operation::Cast { is_try: false }, vec![self], to)
    }

    /// Gives the expression the type `ty` if it has none.
    pub fn typed_if_null(self, ty: SqlType) -> Expression {
        if self.ty == SqlType::Null { Expression { ty, ..self } } else { self }
    }

    /// Returns the number of nodes.
    pub fn size(&self) -> usize {
        self.size_with(&|_| 1)
    }
    /// Returns the number of nodes, if `column` returns the number that replaces each column.
    pub fn size_with(&self, column: &dyn Fn(usize) -> usize) -> usize {
        match &self.node {
            Node::Call(_, args) => 1 + args.iter().map(|arg| arg.size_with(column)).sum::<usize>(),
            Node::Column(at) => column(*at),
            _ => 1,
        }
    }

    #[inline]
    pub fn as_column(&self) -> Option<usize> {
        match self.node {
            Node::Column(at) => Some(at),
            _ => None,
        }
    }
    pub fn as_literal(&self) -> Option<&Value> {
        match &self.node {
            Node::Literal(value) => Some(value),
            _ => None,
        }
    }

    /// Returns the value of a literal that is stored as an integer.
    pub fn int_literal(&self) -> Option<i64> {
        self.as_literal()?.as_int()
    }

    /// Splits a condition into the operands of its top-level `AND`s.
    pub fn conjuncts(self) -> Vec<Expression> {
        match self.node {
            Node::Call(Operation::And, args) => {
                args.into_iter().flat_map(Expression::conjuncts).collect()
            }
            _ => vec![self],
        }
    }
    /// Combines conditions with `AND`. Returns `None` if there are none.
    pub fn conjunction(conditions: Vec<Expression>) -> Option<Expression> {
        match conditions.len() {
            0 | 1 => conditions.into_iter().next(),
            _ => Some(Expression::predicate(Operation::And, conditions)),
        }
    }

    /// Replaces, top-down, each node for which `replace` returns an expression.
    pub fn transform(&self, replace: &dyn Fn(&Node, SqlType) -> Option<Expression>) -> Expression {
        if let Some(changed) = replace(&self.node, self.ty) {
            return changed;
        }
        let node = match &self.node {
            Node::Call(operation, args) => Node::Call(
                operation.clone(),
                args.iter().map(|arg| arg.transform(replace)).collect(),
            ),
            other => other.clone(),
        };
        Expression { node, ty: self.ty }
    }
    /// Replaces each column reference with the expression at its index in `row`.
    pub fn substitute(&self, row: &[Expression]) -> Expression {
        self.transform(&|node, _| match node {
            Node::Column(at) => Some(row[*at].clone()),
            _ => None,
        })
    }
    /// Rewrites the expression over a row of `keys`. Returns `None` if it reads another column.
    pub fn over_keys(&self, keys: &[Expression]) -> Option<Expression> {
        match (keys.iter().position(|key| key == self), &self.node) {
            (Some(index), _) => Some(Expression::column(index, self.ty)),
            (None, Node::Call(operation, args)) => {
                let args = args.iter().map(|arg| arg.over_keys(keys)).collect::<Option<_>>()?;
                Some(Expression::call(operation.clone(), args, self.ty))
            }
            (None, node) => matches!(node, Node::Literal(_)).then(|| self.clone()),
        }
    }
    pub fn remap_columns(&self, new_index: &dyn Fn(usize) -> usize) -> Expression {
        self.transform(&|node, ty| match node {
            Node::Column(at) => Some(Expression::column(new_index(*at), ty)),
            _ => None,
        })
    }

    pub fn reads_column(&self, is_wanted: &dyn Fn(usize) -> bool) -> bool {
        self.any_part(&|part| part.as_column().is_some_and(is_wanted))
    }

    /// Whether `predicate` is true for the expression or any of its subexpressions.
    pub fn any_part(&self, predicate: &dyn Fn(&Expression) -> bool) -> bool {
        predicate(self)
            || matches!(&self.node, Node::Call(_, args)
                if args.iter().any(|arg| arg.any_part(predicate)))
    }
    /// Whether the expression reads neither the clock nor random numbers.
    pub fn is_deterministic(&self) -> bool {
        !self.any_part(&|part| matches!(part.node, Node::Call(Operation::Read(_), _)))
    }
    /// Whether the expression uses no clock, random number or user-defined function.
    pub fn is_pure(&self) -> bool {
        !self.any_part(&|part| {
            matches!(part.node, Node::Call(Operation::Read(_) | Operation::Stub(_), _))
        })
    }
    /// Whether the outermost call converts between an instant and a local time. It does so in UTC
    /// until the planner's `resolve` step has inserted the session's time zone.
    pub fn needs_zone(&self) -> bool {
        let is_instant = |ty| matches!(ty, SqlType::TimestampLtz(_));
        match &self.node {
            Node::Call(Operation::Cast { .. }, args) => {
                is_instant(self.ty) != is_instant(args[0].ty)
            }
            Node::Call(Operation::Function(function), args) => function.lacks_zone(args),
            Node::Call(Operation::RoundTime { .. }, _) => is_instant(self.ty),
            _ => false,
        }
    }
    /// Whether the expression reads a column of the outer query.
    pub fn is_correlated(&self) -> bool {
        self.any_part(&|part| matches!(part.node, Node::Outer(_)))
    }

    /// Whether the expression is always null when the columns selected by `null_columns` are null.
    fn is_null_given(&self, null_columns: &dyn Fn(usize) -> bool) -> bool {
        let Node::Call(operation, args) = &self.node else {
            return self.as_column().is_some_and(null_columns);
        };
        let mut nulls = args.iter().map(|arg| arg.is_null_given(null_columns));
        match operation {
            Operation::And | Operation::Or | Operation::Coalesce => nulls.all(|is_null| is_null),
            Operation::IsNull | Operation::Is(_) | Operation::IsDistinct | Operation::Case => false,
            Operation::Function(function) if !function.is_strict() => false,
            Operation::Read(_) | Operation::Stub(_) | Operation::TextAsNumber(_) => false,
            Operation::Not
            | Operation::Field(_)
            | Operation::Shift { .. }
            | Operation::Compare(_)
            | Operation::Arithmetic(_)
            | Operation::Negate
            | Operation::AddMonths
            | Operation::MonthsBetween
            | Operation::RoundTime { .. }
            | Operation::Cast { .. }
            | Operation::Like
            | Operation::Function(_) => nulls.any(|is_null| is_null),
        }
    }

    /// Whether a condition never evaluates to `truth` when the columns selected by `null_columns`
    /// are null.
    pub fn cannot_be(&self, truth: bool, null_columns: &dyn Fn(usize) -> bool) -> bool {
        match &self.node {
            Node::Call(Operation::Not, args) => args[0].cannot_be(!truth, null_columns),
            Node::Call(Operation::IsNull, args) => !truth && args[0].is_null_given(null_columns),
            Node::Call(Operation::Is(what), args) => {
                truth && args[0].cannot_be(*what, null_columns)
            }
            Node::Call(operation @ (Operation::And | Operation::Or), args) => {
                let mut parts = args.iter().map(|arg| arg.cannot_be(truth, null_columns));
                // A true `AND` and a false `OR` need every operand to have that value, so one
                // operand can rule it out.
                match (*operation == Operation::And) == truth {
                    true => parts.any(|cannot| cannot),
                    false => parts.all(|cannot| cannot),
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
    pub fn fold_constants(self) -> Outcome<Expression> {
        let Node::Call(operation, args) = &self.node else { return Ok(self) };
        if self.needs_zone()
            || matches!(
                operation,
                Operation::Read(_) | Operation::Stub(_) | Operation::TextAsNumber(_)
            )
        {
            return Ok(self);
        }
        let literals = args.iter().filter(|arg| arg.as_literal().is_some()).count();
        if literals == args.len() {
            return Ok(Expression::literal(self.eval(&[])?, self.ty));
        }
        let can_fail = match operation {
            Operation::Function(function) => function.fails_regardless_of_rows(args),
            Operation::Arithmetic(_) | Operation::AddMonths | Operation::Like => true,
            _ => false,
        };
        if can_fail && literals > 0 && !args.iter().any(|arg| arg.ty.is_nested()) {
            let sample = |arg: &Expression| match arg.ty {
                _ if arg.as_literal().is_some() => arg.clone(),
                ty if ty.is_text() => Expression::literal("1", ty),
                ty if ty.is_float() => Expression::literal(1.0, ty),
                SqlType::Boolean => Expression::literal(true, SqlType::Boolean),
                ty => Expression::literal(1_i64, ty),
            };
            Expression::call(operation.clone(), args.iter().map(sample).collect(), self.ty)
                .eval(&[])?;
        }
        Ok(self)
    }

    /// Whether the condition is true for a row. Null counts as false.
    pub fn holds(&self, row: &[Value]) -> Outcome<bool> {
        self.holds_in(row, &FixedEnvironment)
    }

    pub fn holds_in(&self, row: &[Value], environment: &dyn Environment) -> Outcome<bool> {
        Ok(self.eval_in(row, environment)? == Value::Bool(true))
    }

    /// Evaluates an expression that [is deterministic](Expression::is_deterministic).
    #[inline]
    pub fn eval(&self, row: &[Value]) -> Outcome<Value> {
        self.eval_in(row, &FixedEnvironment)
    }

    /// Evaluates the expression for a row.
    ///
    /// # Errors
    /// If a cast or a function fails, on division by zero, or if a time is out of range.
    #[inline(always)]
    pub fn eval_in(&self, row: &[Value], environment: &dyn Environment) -> Outcome<Value> {
        match self.leaf(row) {
            Some(value) => Ok(value.clone()),
            None => self.eval_call(row, environment),
        }
    }

    /// Like [`Expression::eval_in`], but borrows a column or literal. Any other result is stored in
    /// `spare`.
    #[inline(always)]
    pub fn eval_ref<'a>(
        &'a self,
        row: &'a [Value],
        environment: &dyn Environment,
        spare: &'a mut Option<Value>,
    ) -> Outcome<&'a Value> {
        match self.leaf(row) {
            Some(value) => Ok(value),
            None => Ok(spare.insert(self.eval_call(row, environment)?)),
        }
    }

    /// Returns the value of a column or a literal.
    #[inline(always)]
    fn leaf<'a>(&'a self, row: &'a [Value]) -> Option<&'a Value> {
        match &self.node {
            Node::Column(at) => Some(&row[*at]),
            Node::Literal(value) => Some(value),
            _ => None,
        }
    }

    fn eval_call(&self, row: &[Value], environment: &dyn Environment) -> Outcome<Value> {
        let eval = |arg: &Expression| arg.eval_in(row, environment);
        let Node::Call(operation, args) = &self.node else {
            return Err(error("a column of another query"));
        };
        Ok(match operation {
            Operation::And | Operation::Or => {
                let short_circuit = matches!(operation, Operation::Or);
                let mut result = Value::Bool(!short_circuit);
                for arg in args {
                    match eval(arg)? {
                        Value::Bool(truth) if truth == short_circuit => return Ok(truth.into()),
                        Value::Null => result = Value::Null,
                        _ => {}
                    }
                }
                result
            }
            Operation::Not => match eval(&args[0])? {
                Value::Bool(truth) => Value::Bool(!truth),
                other => other,
            },
            Operation::IsNull => Value::Bool(eval(&args[0])? == Value::Null),
            Operation::Is(what) => Value::Bool(eval(&args[0])? == Value::Bool(*what)),
            Operation::Compare(_) | Operation::IsDistinct | Operation::Arithmetic(_) => {
                let (mut spare_a, mut spare_b) = (None, None);
                let a = args[0].eval_ref(row, environment, &mut spare_a)?;
                let b = args[1].eval_ref(row, environment, &mut spare_b)?;
                let order = || cast::compare(a, b, args[0].ty);
                match operation {
                    Operation::IsDistinct => Value::Bool(order() != Ordering::Equal),
                    _ if *a == Value::Null || *b == Value::Null => Value::Null,
                    // NaN is neither less nor greater. It equals itself, as it does as a key.
                    Operation::Compare([less, _, greater])
                        if less != greater && (is_nan(a) || is_nan(b)) =>
                    {
                        Value::Bool(false)
                    }
                    Operation::Compare(orders) => Value::Bool(result_for(orders, order())),
                    Operation::Arithmetic(op) => {
                        eval_arithmetic(*op, a, args[0].ty, b, args[1].ty, self.ty)?
                    }
                    _ => Value::Null,
                }
            }
            Operation::Negate => match eval(&args[0])? {
                Value::Int(number) if self.ty.is_integer() => {
                    Value::Int(self.ty.wrap(number.wrapping_neg()))
                }
                Value::Float(number) => Value::Float(-number),
                Value::Null => Value::Null,
                other => decimal::pack(-decimal::unpack(&other)),
            },
            Operation::AddMonths => match (eval(&args[0])?, eval(&args[1])?) {
                (Value::Int(time), Value::Int(months)) => {
                    let unit = if self.ty == SqlType::Date { datetime::DAY } else { 1 };
                    let later = datetime::add_months(time * unit, months);
                    (later.ok_or_else(out_of_range)? / unit).into()
                }
                _ => Value::Null,
            },
            Operation::MonthsBetween => match (eval(&args[0])?, eval(&args[1])?) {
                (Value::Int(from), Value::Int(to)) => {
                    datetime::months_between(from, to).ok_or_else(out_of_range)?.into()
                }
                _ => Value::Null,
            },
            Operation::RoundTime { unit, up } => match eval(&args[0])? {
                Value::Int(moment) => unit.round(moment, *up).ok_or_else(out_of_range)?.into(),
                _ => Value::Null,
            },
            Operation::Cast { is_try } => {
                let value = eval(&args[0])?;
                match cast::cast(&value, args[0].ty, self.ty) {
                    Some(value) => value,
                    None if *is_try => Value::Null,
                    None => {
                        let text = cast::to_text(&value, args[0].ty);
                        return Err(error(format!("'{text}' is not a valid {}", self.ty)));
                    }
                }
            }
            Operation::Case => {
                for [condition, result] in args.as_chunks().0 {
                    if eval(condition)? == Value::Bool(true) {
                        return eval(result);
                    }
                }
                eval(&args[args.len() - 1])?
            }
            Operation::Coalesce => {
                for arg in args {
                    let value = eval(arg)?;
                    if value != Value::Null {
                        return Ok(value);
                    }
                }
                Value::Null
            }
            Operation::Like => {
                let mut values = [Value::Null, Value::Null, Value::Null];
                for (value, arg) in values.iter_mut().zip(args) {
                    value.set(eval(arg)?);
                }
                let values = &values[..args.len()];
                let text = |index: usize| values.get(index).and_then(Value::as_str);
                let escape = text(2).map(regex::escape_character).transpose().map_err(error)?;
                match (text(0), text(1)) {
                    (Some(text), Some(pattern)) if !values.contains(&Value::Null) => {
                        Value::Bool(regex::matches_like(text, pattern, escape))
                    }
                    _ => Value::Null,
                }
            }
            Operation::Field(index) => {
                eval(&args[0])?.items().get(*index).cloned().unwrap_or(Value::Null)
            }
            Operation::Read(reading) => reading.read(environment),
            Operation::Shift { zone, to_local } => match eval(&args[0])? {
                Value::Int(instant) if *to_local => zone.to_local(instant).into(),
                Value::Int(local) => zone.to_instant(local).into(),
                _ => Value::Null,
            },
            // Only constant rows are evaluated before `resolve` has replaced this operation.
            Operation::TextAsNumber(problem) => return Err(error(&problem.message)),
            Operation::Stub(call) => {
                let values = args.iter().map(|arg| Ok((eval(arg)?, arg.ty)));
                let values = values.collect::<Outcome<Vec<_>>>()?;
                match &call.function {
                    Some(function) => function.eval(&values)?,
                    None => stub::eval(&call.name.to_lowercase(), &values, self.ty),
                }
            }
            Operation::Function(function) => {
                const UNSET: Argument = (Value::Null, SqlType::Null);
                let call = |values: &mut [Argument]| {
                    for ((value, ty), arg) in values.iter_mut().zip(args) {
                        value.clone_from(arg.eval_ref(row, environment, &mut None)?);
                        if function.is_strict() && matches!(value, Value::Null) {
                            return Ok(Value::Null);
                        }
                        *ty = arg.ty;
                    }
                    function.eval(values, self.ty).map_err(error)
                };
                // Avoid a heap allocation for up to three arguments.
                return match args.len() {
                    1 => call(&mut [UNSET]),
                    count @ ..=3 => call(&mut [UNSET; 3][..count]),
                    count => call(&mut vec![UNSET; count]),
                };
            }
        })
    }
}

/// Applies an arithmetic operator to two non-null values. Integers wrap around; a time out of range
/// is an error.
pub fn eval_arithmetic(
    op: Arithmetic,
    a: &Value,
    a_type: SqlType,
    b: &Value,
    b_type: SqlType,
    ty: SqlType,
) -> Outcome<Value> {
    let by_zero = || error("division by zero");
    // The cases, in order: floats, times and intervals, integers, and decimals.
    if ty.is_float() {
        let narrow =
            |number: f64| if ty == SqlType::Float { f64::from(number as f32) } else { number };
        let (a, b) = (narrow(cast::to_float(a, a_type)), narrow(cast::to_float(b, b_type)));
        let result = match op {
            Arithmetic::Plus => a + b,
            Arithmetic::Minus => a - b,
            Arithmetic::Times => a * b,
            Arithmetic::Divide => a / b,
            Arithmetic::Remainder => a % b,
        };
        return Ok(cast::from_float(result, ty));
    }
    if let (Value::Int(a), Value::Int(b)) = (a, b)
        && !ty.is_number()
    {
        let result = match op {
            Arithmetic::Plus => a.checked_add(*b),
            Arithmetic::Minus => a.checked_sub(*b),
            _ => a.checked_mul(*b),
        };
        let max = datetime::MAX_TIME_MS / if ty == SqlType::Date { datetime::DAY } else { 1 };
        let result = result.filter(|time| (-max..=max).contains(time));
        return result.map(Value::Int).ok_or_else(out_of_range);
    }
    if let (Value::Int(a), Value::Int(b)) = (a, b)
        && !matches!(ty, SqlType::Decimal(..))
    {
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
        Arithmetic::Divide => return Ok(cast::from_quotient(a, b, a_scale - b_scale, ty)),
        Arithmetic::Remainder => (align(a, a_scale) % align(b, b_scale), common),
    };
    Ok(cast::from_exact(units, scale, ty))
}
