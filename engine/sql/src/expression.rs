//! Expressions over the columns of a row, with their types.

use std::cmp::Ordering;

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::value::Value;

use crate::datetime::Unit;
use crate::functions::Function;
use crate::types::{Arithmetic, SqlType};
use crate::{cast, datetime, decimal};

/// An expression whose names and types are known.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Expression {
    pub(crate) node: Node,
    pub(crate) ty: SqlType,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Node {
    Column(usize),
    /// A column of the query around this one.
    Outer(usize),
    Literal(Value),
    Call(Operation, Vec<Expression>),
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Operation {
    And,
    Or,
    Not,
    IsNull,
    /// `IS TRUE` or `IS FALSE`.
    Is(bool),
    /// Whether two values of one type are in one of these orders: less, equal, greater.
    Compare([bool; 3]),
    IsDistinct,
    Arithmetic(Arithmetic),
    Negate,
    /// A moment and a duration in months.
    AddMonths,
    /// Whole months from one moment to another.
    MonthsBetween,
    /// `FLOOR` or `CEIL` of a moment.
    RoundTime {
        unit: Unit,
        up: bool,
    },
    Cast {
        /// What does not fit is null instead of an error.
        tries: bool,
    },
    /// Conditions, each with its result, then the result of all other cases.
    Case,
    Coalesce,
    /// A text, a pattern, and perhaps what escapes its wildcards.
    Like,
    Function(&'static Function),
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
    pub(crate) fn column(at: usize, ty: SqlType) -> Expression {
        Expression::new(Node::Column(at), ty)
    }
    pub(crate) fn literal(value: impl Into<Value>, ty: SqlType) -> Expression {
        Expression::new(Node::Literal(value.into()), ty)
    }
    pub(crate) fn call(operation: Operation, of: Vec<Expression>, ty: SqlType) -> Expression {
        Expression::new(Node::Call(operation, of), ty)
    }
    /// A condition.
    pub(crate) fn test(operation: Operation, of: Vec<Expression>) -> Expression {
        Expression::call(operation, of, SqlType::Boolean)
    }
    /// The same in another type.
    pub(crate) fn cast(self, to: SqlType) -> Expression {
        if self.ty == to {
            return self;
        }
        // Texts are not padded unless somebody asks for it.
        if self.ty.is_text() && to.is_text() {
            return Expression::call(Operation::Coalesce, vec![self], to);
        }
        if self.ty == SqlType::Null {
            return Expression { ty: to, ..self };
        }
        Expression::call(Operation::Cast { tries: false }, vec![self], to)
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

    /// The parts that have to be true at the same time.
    pub(crate) fn conditions(self) -> Vec<Expression> {
        match self.node {
            Node::Call(Operation::And, of) => {
                of.into_iter().flat_map(Expression::conditions).collect()
            }
            _ => vec![self],
        }
    }
    /// A condition that holds if all of these do; none if there are none.
    pub(crate) fn all(conditions: Vec<Expression>) -> Option<Expression> {
        match conditions.len() {
            0 | 1 => conditions.into_iter().next(),
            _ => Some(Expression::test(Operation::And, conditions)),
        }
    }

    /// Puts something else in the place of columns.
    pub(crate) fn map(&self, change: &dyn Fn(&Node, SqlType) -> Option<Expression>) -> Expression {
        if let Some(changed) = change(&self.node, self.ty) {
            return changed;
        }
        let node = match &self.node {
            Node::Call(operation, of) => {
                Node::Call(*operation, of.iter().map(|one| one.map(change)).collect())
            }
            other => other.clone(),
        };
        Expression { node, ty: self.ty }
    }
    /// The same over a row in which these expressions stand.
    pub(crate) fn over(&self, row: &[Expression]) -> Expression {
        self.map(&|node, _| match node {
            Node::Column(at) => Some(row[*at].clone()),
            _ => None,
        })
    }
    /// The same over a row in which columns are elsewhere.
    pub(crate) fn moved(&self, to: &dyn Fn(usize) -> usize) -> Expression {
        self.map(&|node, ty| match node {
            Node::Column(at) => Some(Expression::column(to(*at), ty)),
            _ => None,
        })
    }
    /// Whether this holds for any of its columns and those of the query around it.
    pub(crate) fn any(&self, is: &dyn Fn(&Node) -> bool) -> bool {
        match &self.node {
            Node::Call(_, of) => of.iter().any(|one| one.any(is)),
            node => is(node),
        }
    }
    /// Whether it reads a column of the query around it.
    pub(crate) fn is_correlated(&self) -> bool {
        self.any(&|node| matches!(node, Node::Outer(_)))
    }

    /// Whether it is certainly null when the columns of a kind are null.
    fn is_null_without(&self, columns: &dyn Fn(usize) -> bool) -> bool {
        let Node::Call(operation, of) = &self.node else {
            return self.as_column().is_some_and(columns);
        };
        let mut nulls = of.iter().map(|one| one.is_null_without(columns));
        match operation {
            Operation::And | Operation::Or | Operation::Coalesce => nulls.all(|is| is),
            Operation::IsNull | Operation::Is(_) | Operation::IsDistinct | Operation::Case => false,
            Operation::Function(function) if !function.strict => false,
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

    /// Whether a condition certainly does not have this truth value when the columns of a kind are
    /// null. It is then the other truth value, or null.
    pub(crate) fn cannot_be(&self, truth: bool, columns: &dyn Fn(usize) -> bool) -> bool {
        match &self.node {
            Node::Call(Operation::Not, of) => of[0].cannot_be(!truth, columns),
            Node::Call(Operation::IsNull, of) => !truth && of[0].is_null_without(columns),
            Node::Call(Operation::Is(what), of) => truth && of[0].cannot_be(*what, columns),
            Node::Call(operation @ (Operation::And | Operation::Or), of) => {
                let mut parts = of.iter().map(|one| one.cannot_be(truth, columns));
                match (*operation == Operation::And) == truth {
                    true => parts.any(|is| is),
                    false => parts.all(|is| is),
                }
            }
            _ => self.is_null_without(columns),
        }
    }

    /// Calculates an operation whose arguments are all literals. If only some are, it is tried with
    /// harmless values for the others.
    ///
    /// # Errors
    /// If a literal makes it fail for every row.
    pub(crate) fn folded(self) -> Result<Expression, ComponentError> {
        let Node::Call(operation, of) = &self.node else { return Ok(self) };
        let literals = of.iter().filter(|one| one.as_literal().is_some()).count();
        if literals == of.len() {
            return Ok(Expression::literal(self.value(&[])?, self.ty));
        }
        let can_fail = matches!(
            operation,
            Operation::Function(_)
                | Operation::Arithmetic(_)
                | Operation::AddMonths
                | Operation::Like
        );
        if can_fail && literals > 0 {
            let sample = |one: &Expression| match one.ty {
                _ if one.as_literal().is_some() => one.clone(),
                ty if ty.is_text() => Expression::literal("1", ty),
                ty if ty.is_float() => Expression::literal(1.0, ty),
                ty => Expression::literal(1_i64, ty),
            };
            Expression::call(*operation, of.iter().map(sample).collect(), self.ty).value(&[])?;
        }
        Ok(self)
    }

    /// Whether it is true for a row.
    pub(crate) fn holds(&self, row: &[Value]) -> Result<bool, ComponentError> {
        Ok(self.value(row)? == Value::Bool(true))
    }

    /// Its value for a row.
    ///
    /// # Errors
    /// If a text cannot become what it is cast to, or something is divided by zero.
    pub(crate) fn value(&self, row: &[Value]) -> Result<Value, ComponentError> {
        let (operation, of) = match &self.node {
            Node::Column(at) => return Ok(row[*at].clone()),
            Node::Literal(value) => return Ok(value.clone()),
            Node::Outer(_) => return Err(error("a column of another query")),
            Node::Call(operation, of) => (operation, of),
        };
        Ok(match operation {
            Operation::And | Operation::Or => {
                let decides = *operation == Operation::Or;
                let mut result = Value::Bool(!decides);
                for one in of {
                    match one.value(row)? {
                        Value::Bool(is) if is == decides => return Ok(is.into()),
                        Value::Null => result = Value::Null,
                        _ => {}
                    }
                }
                result
            }
            Operation::Not => match of[0].value(row)? {
                Value::Bool(is) => Value::Bool(!is),
                other => other,
            },
            Operation::IsNull => Value::Bool(of[0].value(row)? == Value::Null),
            Operation::Is(what) => Value::Bool(of[0].value(row)? == Value::Bool(*what)),
            Operation::Compare(_) | Operation::IsDistinct | Operation::Arithmetic(_) => {
                let (a, b) = (of[0].value(row)?, of[1].value(row)?);
                let order = || cast::compare(&a, &b, of[0].ty);
                match operation {
                    Operation::IsDistinct => Value::Bool(order() != Ordering::Equal),
                    _ if a == Value::Null || b == Value::Null => Value::Null,
                    Operation::Compare(orders) => Value::Bool(orders[(order() as i8 + 1) as usize]),
                    Operation::Arithmetic(op) => {
                        arithmetic(*op, (&a, of[0].ty), (&b, of[1].ty), self.ty)?
                    }
                    _ => Value::Null,
                }
            }
            Operation::Negate => match of[0].value(row)? {
                Value::Int(number) if self.ty.is_integer() => {
                    Value::Int(self.ty.wrap(number.wrapping_neg()))
                }
                Value::Float(number) => Value::Float(-number),
                Value::Null => Value::Null,
                other => decimal::pack(-decimal::unpack(&other)),
            },
            Operation::AddMonths => match (of[0].value(row)?, of[1].value(row)?) {
                (Value::Int(time), Value::Int(months)) => {
                    let unit = if self.ty == SqlType::Date { datetime::DAY } else { 1 };
                    let later = datetime::add_months(time * unit, months);
                    (later.ok_or_else(out_of_range)? / unit).into()
                }
                _ => Value::Null,
            },
            Operation::MonthsBetween => match (of[0].value(row)?, of[1].value(row)?) {
                (Value::Int(from), Value::Int(to)) => {
                    datetime::months_between(from, to).ok_or_else(out_of_range)?.into()
                }
                _ => Value::Null,
            },
            Operation::RoundTime { unit, up } => match of[0].value(row)? {
                Value::Int(moment) => unit.round(moment, *up).ok_or_else(out_of_range)?.into(),
                _ => Value::Null,
            },
            Operation::Cast { tries } => {
                let value = of[0].value(row)?;
                match cast::cast(&value, of[0].ty, self.ty) {
                    Some(value) => value,
                    None if *tries => Value::Null,
                    None => {
                        let text = cast::text(&value, of[0].ty);
                        return Err(error(format!("'{text}' is no {}", self.ty)));
                    }
                }
            }
            Operation::Case => {
                for pair in of.chunks_exact(2) {
                    if pair[0].holds(row)? {
                        return pair[1].value(row);
                    }
                }
                of[of.len() - 1].value(row)?
            }
            Operation::Coalesce => {
                for one in of {
                    let value = one.value(row)?;
                    if value != Value::Null {
                        return Ok(value);
                    }
                }
                Value::Null
            }
            Operation::Like => {
                let values = of.iter().map(|one| one.value(row)).collect::<Result<Vec<_>, _>>()?;
                let text = |at: usize| values.get(at).and_then(Value::as_str);
                if let Some(escape) = text(2).filter(|escape| escape.chars().count() != 1) {
                    return Err(error(format!("ESCAPE takes one character, not '{escape}'")));
                }
                let escape = text(2).and_then(|text| text.chars().next());
                match (text(0), text(1)) {
                    (Some(text), Some(pattern)) if !values.contains(&Value::Null) => {
                        let pattern: Vec<char> = pattern.chars().collect();
                        Value::Bool(is_like(&text.chars().collect::<Vec<_>>(), &pattern, escape))
                    }
                    _ => Value::Null,
                }
            }
            Operation::Function(function) => {
                let mut values = Vec::with_capacity(of.len());
                for one in of {
                    let value = one.value(row)?;
                    if function.strict && value == Value::Null {
                        return Ok(Value::Null);
                    }
                    values.push((value, one.ty));
                }
                (function.run)(&values, self.ty).map_err(error)?
            }
        })
    }
}

/// Whether a text is like a pattern with the wildcards `%` and `_`.
fn is_like(text: &[char], pattern: &[char], escape: Option<char>) -> bool {
    let Some((first, rest)) = pattern.split_first() else { return text.is_empty() };
    match first {
        letter if escape == Some(*letter) && !rest.is_empty() => {
            text.first() == rest.first() && is_like(&text[1..], &rest[1..], escape)
        }
        '%' => (0..=text.len()).any(|at| is_like(&text[at..], rest, escape)),
        '_' => !text.is_empty() && is_like(&text[1..], rest, escape),
        letter => text.first() == Some(letter) && is_like(&text[1..], rest, escape),
    }
}

/// An operation on two values that are not null. Integers wrap around, times do not.
pub(crate) fn arithmetic(
    op: Arithmetic,
    (a, from): (&Value, SqlType),
    (b, of): (&Value, SqlType),
    ty: SqlType,
) -> Result<Value, ComponentError> {
    let by_zero = || error("division by zero");
    if ty.is_float() {
        let (a, b) = (cast::float(a, from), cast::float(b, of));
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
        let most = datetime::FARTHEST / if ty == SqlType::Date { datetime::DAY } else { 1 };
        let result = result.filter(|time| (-most..=most).contains(time));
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
    let scale = |ty: SqlType| ty.exact().map_or(0, |(_, scale)| scale);
    let (s, t, to) = (scale(from), scale(of), scale(ty));
    let (a, b) = (decimal::unpack(a), decimal::unpack(b));
    let common = s.max(t);
    let both = decimal::rescale(a, s, common).zip(decimal::rescale(b, t, common));
    let (units, scale) = match op {
        Arithmetic::Plus => (both.and_then(|(a, b)| a.checked_add(b)), common),
        Arithmetic::Minus => (both.and_then(|(a, b)| a.checked_sub(b)), common),
        Arithmetic::Times => (a.checked_mul(b), s + t),
        _ if b == 0 => return Err(by_zero()),
        Arithmetic::Divide => (decimal::divide(a, b, (to + t).saturating_sub(s)), to),
        Arithmetic::Remainder => (both.map(|(a, b)| a % b), common),
    };
    Ok(units.map_or(Value::Null, |units| cast::exact(units, scale, ty)))
}
