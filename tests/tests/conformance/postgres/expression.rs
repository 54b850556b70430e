//! Parsing and evaluation of SQL expressions.

use stormglass_api::value::Value;

use super::syntax::{Parser, Token};
use super::{Failure, refused, unknown};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SqlType {
    Int,
    Bool,
    Float,
    /// Fixed-point number with this many decimal places.
    Numeric(usize),
    /// Text padded with spaces to this length.
    Char(usize),
    Text,
    /// Every type without a variant of its own. A value is its text.
    Other,
}

#[derive(Clone, Debug)]
pub(super) enum Expression {
    Value(Value),
    /// `t.c` or `c`.
    Column(Option<String>, String),
    /// A function or an operator.
    Call(String, Vec<Expression>),
    Cast(Box<Expression>, SqlType),
    /// `WHEN` conditions with their results, and the `ELSE` result.
    Case(Vec<(Expression, Expression)>, Box<Expression>),
    /// `DEFAULT`
    Default,
}

/// Rows in which column names are resolved, each as (table name, column names, values). The first
/// match wins.
pub(super) type Scope<'a> = [(&'a str, &'a [String], &'a [Value])];

/// Binary operators, from lowest to highest precedence.
const OPERATORS: &[&[&str]] = &[
    &["or"],
    &["and"],
    &["=", "<>", "!=", "<=", ">=", "<", ">"],
    &["||", "->>", "->"],
    &["+", "-"],
    &["*", "/", "%"],
];
const COMPARISON_LEVEL: usize = 2;

impl Parser {
    pub(super) fn expression(&mut self) -> Result<Expression, Failure> {
        self.binary(0)
    }

    fn binary(&mut self, level: usize) -> Result<Expression, Failure> {
        let Some(operators) = OPERATORS.get(level) else { return self.unary() };
        if level == COMPARISON_LEVEL && self.eat("not") {
            return Ok(call("not", vec![self.binary(level)?]));
        }
        let mut left = self.binary(level + 1)?;
        loop {
            if let Some(operator) = self.eat_any(operators) {
                left = call(operator, vec![left, self.binary(level + 1)?]);
            } else if level == COMPARISON_LEVEL
                && let Some(test) = self.postfix_predicate(&left)?
            {
                left = test;
            } else {
                return Ok(left);
            }
        }
    }

    /// Parses an optional `is null`, `in (...)`, `between` or `like` that follows `operand`.
    fn postfix_predicate(&mut self, operand: &Expression) -> Result<Option<Expression>, Failure> {
        let subject = || operand.clone();
        if self.eat("is") {
            let is_not = self.eat("not");
            let test = if self.eat("distinct from") {
                call("not", vec![call("same", vec![subject(), self.binary(COMPARISON_LEVEL + 1)?])])
            } else {
                call("same", vec![subject(), self.primary()?])
            };
            return Ok(Some(if is_not { call("not", vec![test]) } else { test }));
        }
        let is_not = ["not in", "not between", "not like"].iter().any(|test| self.is_next(test));
        if is_not {
            self.next();
        }
        let test = if self.eat("in") {
            let equal = |item| call("=", vec![subject(), item]);
            let all = self.paren_list(Parser::expression)?.into_iter().map(equal);
            all.reduce(|one, other| call("or", vec![one, other]))
        } else if self.eat("between") {
            let low = call(">=", vec![subject(), self.binary(COMPARISON_LEVEL + 1)?]);
            self.expect("and")?;
            let high = call("<=", vec![subject(), self.binary(COMPARISON_LEVEL + 1)?]);
            Some(call("and", vec![low, high]))
        } else if self.eat("like") {
            Some(call("like", vec![subject(), self.binary(COMPARISON_LEVEL + 1)?]))
        } else {
            None
        };
        Ok(test.map(|test| if is_not { call("not", vec![test]) } else { test }))
    }

    fn unary(&mut self) -> Result<Expression, Failure> {
        if self.eat("-") {
            let zero = Expression::Value(Value::Int(0));
            return Ok(call("-", vec![zero, self.unary()?]));
        }
        self.eat("+");
        let mut value = self.primary()?;
        while self.eat("::") {
            value = Expression::Cast(Box::new(value), self.sql_type()?);
        }
        Ok(value)
    }

    fn primary(&mut self) -> Result<Expression, Failure> {
        if self.eat("(") {
            let inner = self.expression()?;
            self.expect(")")?;
            return Ok(inner);
        }
        let word = match self.next() {
            Some(Token::Text(text)) => return Ok(Expression::Value(text.as_str().into())),
            Some(Token::Number(number)) => {
                let value = number.parse().map(Value::Int);
                let value = value.or_else(|_| number.parse().map(Value::Float));
                return value.map_or(unknown(number), |value| Ok(Expression::Value(value)));
            }
            Some(Token::Word(word)) => word,
            other => return unknown(format!("{other:?} in an expression")),
        };
        match word.as_str() {
            "null" => return Ok(Expression::Value(Value::Null)),
            "true" | "false" => return Ok(Expression::Value((word == "true").into())),
            "default" => return Ok(Expression::Default),
            "row" if self.is_next("(") => return unknown("row values"),
            "case" => return self.case(),
            "cast" => {
                self.expect("(")?;
                let value = self.expression()?;
                self.expect("as")?;
                let to = self.sql_type()?;
                self.expect(")")?;
                return Ok(Expression::Cast(Box::new(value), to));
            }
            // `date '2026-01-01'`
            _ if matches!(self.peek(), Some(Token::Text(_))) => return self.primary(),
            _ => {}
        }
        if self.eat("(") {
            let mut arguments = Vec::new();
            if !self.eat(")") {
                arguments = self.list(Parser::expression)?;
                self.expect(")")?;
            }
            return Ok(call(&word, arguments));
        }
        if self.eat(".") {
            return Ok(Expression::Column(Some(word), self.name()?));
        }
        Ok(Expression::Column(None, word))
    }

    fn case(&mut self) -> Result<Expression, Failure> {
        let operand = if self.is_next("when") { None } else { Some(self.expression()?) };
        let mut cases = Vec::new();
        while self.eat("when") {
            let when = self.expression()?;
            let when =
                operand.iter().fold(when, |when, operand| call("=", vec![operand.clone(), when]));
            self.expect("then")?;
            cases.push((when, self.expression()?));
        }
        let otherwise =
            if self.eat("else") { self.expression()? } else { Expression::Value(Value::Null) };
        self.expect("end")?;
        Ok(Expression::Case(cases, Box::new(otherwise)))
    }

    pub(super) fn sql_type(&mut self) -> Result<SqlType, Failure> {
        let name = self.name()?;
        self.eat_any(&["precision", "varying"]);
        let mut numbers = Vec::new();
        if self.is_next("(") {
            let number = |parser: &mut Parser| match parser.next() {
                Some(Token::Number(number)) => Ok(number.parse().unwrap_or_default()),
                other => unknown(format!("{other:?} in a type")),
            };
            numbers = self.paren_list(number)?;
        }
        self.eat_any(&["with time zone", "without time zone"]);
        if self.eat("[") {
            self.next();
            return Ok(SqlType::Other);
        }
        Ok(match name.as_str() {
            "int" | "integer" | "bigint" | "smallint" | "int2" | "int4" | "int8" | "serial"
            | "bigserial" | "smallserial" | "oid" => SqlType::Int,
            "bool" | "boolean" => SqlType::Bool,
            "double" | "real" | "float" | "float4" | "float8" => SqlType::Float,
            "numeric" | "decimal" if numbers.is_empty() => SqlType::Float,
            "numeric" | "decimal" => SqlType::Numeric(numbers.get(1).copied().unwrap_or(0)),
            "char" | "character" | "bpchar" => SqlType::Char(numbers.first().copied().unwrap_or(1)),
            "text" | "varchar" => SqlType::Text,
            _ => SqlType::Other,
        })
    }
}

fn call(name: &str, arguments: Vec<Expression>) -> Expression {
    Expression::Call(name.into(), arguments)
}

impl Expression {
    /// Returns the names of the columns that the expression references.
    pub(super) fn columns(&self) -> Vec<&str> {
        match self {
            Expression::Value(_) | Expression::Default => Vec::new(),
            Expression::Column(_, name) => vec![name],
            Expression::Call(_, all) => all.iter().flat_map(Expression::columns).collect(),
            Expression::Cast(value, _) => value.columns(),
            Expression::Case(cases, other) => {
                let cases = cases.iter().flat_map(|(when, then)| [when, then]);
                cases.chain([&**other]).flat_map(Expression::columns).collect()
            }
        }
    }

    pub(super) fn evaluate(&self, scope: &Scope) -> Result<Value, Failure> {
        match self {
            Expression::Value(value) => Ok(value.clone()),
            Expression::Default => unknown("DEFAULT in an expression"),
            Expression::Column(table, name) => {
                let matches_table = |(owner, _, _): &&(&str, &[String], &[Value])| {
                    table.as_deref().is_none_or(|table| table == *owner)
                };
                let value = |(_, names, values): &(&str, &[String], &[Value])| {
                    let at = names.iter().position(|own| own == name)?;
                    Some(values.get(at)?.clone())
                };
                let found = scope.iter().filter(matches_table).find_map(value);
                found.ok_or_else(|| Failure::Unknown(format!("the column {name}")))
            }
            Expression::Cast(value, to) => cast(value.evaluate(scope)?, *to),
            Expression::Case(cases, other) => {
                for (when, then) in cases {
                    if when.evaluate(scope)? == Value::Bool(true) {
                        return then.evaluate(scope);
                    }
                }
                other.evaluate(scope)
            }
            Expression::Call(name, arguments) => {
                let values = arguments.iter().map(|argument| argument.evaluate(scope));
                apply(name, &values.collect::<Result<Vec<Value>, Failure>>()?)
            }
        }
    }
}

/// Whether a condition is true for a row. An absent condition is true.
pub(super) fn holds(condition: Option<&Expression>, scope: &Scope) -> Result<bool, Failure> {
    condition.map_or(Ok(true), |condition| Ok(condition.evaluate(scope)? == Value::Bool(true)))
}

/// Formats a value as PostgreSQL does.
pub(super) fn text(value: &Value) -> String {
    match value {
        Value::Bool(value) => if *value { "t" } else { "f" }.into(),
        Value::Str(text) => text.to_string(),
        Value::Float(number) => format!("{number}"),
        other => other.to_string(),
    }
}

fn number(value: &Value) -> Option<f64> {
    match value {
        Value::Int(number) => Some(*number as f64),
        other => text(other).trim().parse().ok(),
    }
}

pub(super) fn cast(value: Value, to: SqlType) -> Result<Value, Failure> {
    if value == Value::Null {
        return Ok(value);
    }
    let failed = || Failure::Refused(format!("{value} as {to:?}"));
    Ok(match to {
        SqlType::Int => match &value {
            Value::Int(_) => value,
            Value::Bool(value) => Value::Int((*value).into()),
            other => Value::Int(number(other).ok_or_else(failed)?.round_ties_even() as i64),
        },
        SqlType::Bool => {
            let text = text(&value);
            Value::Bool(["t", "true", "yes", "on", "1"].contains(&text.as_str()))
        }
        SqlType::Float => Value::Float(number(&value).ok_or_else(failed)?),
        SqlType::Numeric(decimals) => {
            format!("{:.decimals$}", number(&value).ok_or_else(failed)?).into()
        }
        SqlType::Char(length) => format!("{:length$}", text(&value)).into(),
        SqlType::Text | SqlType::Other => text(&value).into(),
    })
}

/// Applies a function or an operator to evaluated arguments.
fn apply(name: &str, values: &[Value]) -> Result<Value, Failure> {
    match (name, values) {
        ("same", [one, other]) => return Ok((one == other).into()),
        ("coalesce", _) => {
            let found = values.iter().find(|value| **value != Value::Null);
            return Ok(found.cloned().unwrap_or(Value::Null));
        }
        ("concat", _) => {
            let all = values.iter().filter(|value| **value != Value::Null).map(text);
            return Ok(all.collect::<String>().into());
        }
        ("and", [one, other]) | ("or", [one, other]) => {
            let decisive = Value::Bool(name == "or");
            return Ok(if *one == decisive || *other == decisive {
                decisive
            } else if *one == Value::Null || *other == Value::Null {
                Value::Null
            } else {
                (name == "and").into()
            });
        }
        _ if values.contains(&Value::Null) => return Ok(Value::Null),
        ("now" | "current_timestamp" | "clock_timestamp", []) => return Ok("now".into()),
        _ => {}
    }
    Ok(match (name, values) {
        ("not", [value]) => (*value != Value::Bool(true)).into(),
        ("=" | "<>" | "!=" | "<" | ">" | "<=" | ">=", [one, other]) => {
            let order = match (one, other) {
                (Value::Str(one), Value::Str(other)) => one.cmp(other),
                (Value::Bool(_), _) | (_, Value::Bool(_)) => text(one).cmp(&text(other)),
                _ => match (number(one), number(other)) {
                    (Some(one), Some(other)) => one.total_cmp(&other),
                    _ => text(one).cmp(&text(other)),
                },
            };
            let holds = match name {
                "=" => order.is_eq(),
                "<" => order.is_lt(),
                ">" => order.is_gt(),
                "<=" => order.is_le(),
                ">=" => order.is_ge(),
                _ => order.is_ne(),
            };
            holds.into()
        }
        ("+" | "-" | "*" | "/" | "%" | "mod", [Value::Int(one), Value::Int(other)]) => {
            let result = match name {
                "+" => one.checked_add(*other),
                "-" => one.checked_sub(*other),
                "*" => one.checked_mul(*other),
                "/" => one.checked_div(*other),
                _ => one.checked_rem(*other),
            };
            Value::Int(result.ok_or(Failure::Refused(format!("{one} {name} {other}")))?)
        }
        ("+" | "-" | "*" | "/", [one, other]) => {
            let (Some(a), Some(b)) = (number(one), number(other)) else {
                return refused(format!("{one} {name} {other}"));
            };
            Value::Float(match name {
                "+" => a + b,
                "-" => a - b,
                "*" => a * b,
                _ => a / b,
            })
        }
        ("||", [one, other]) => (text(one) + &text(other)).into(),
        ("repeat", [arg, Value::Int(times)]) => text(arg).repeat((*times).max(0) as usize).into(),
        ("length" | "char_length", [arg]) => Value::Int(text(arg).chars().count() as i64),
        ("upper", [arg]) => text(arg).to_uppercase().into(),
        ("lower", [arg]) => text(arg).to_lowercase().into(),
        ("abs", [Value::Int(arg)]) => Value::Int(arg.abs()),
        ("greatest", _) => values.iter().max().cloned().unwrap_or(Value::Null),
        ("least", _) => values.iter().min().cloned().unwrap_or(Value::Null),
        ("like", [arg, pattern]) => is_like(&text(arg), &text(pattern)).into(),
        _ => return unknown(format!("{name} of {} values", values.len())),
    })
}

/// Whether `text` matches a `LIKE` pattern, in which `%` matches any string and `_` one character.
fn is_like(text: &str, pattern: &str) -> bool {
    let mut rest = pattern.chars();
    match rest.next() {
        None => text.is_empty(),
        Some('%') => {
            let mut starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
            starts.any(|at| is_like(&text[at..], rest.as_str()))
        }
        Some(first) => {
            let mut chars = text.chars();
            chars.next().is_some_and(|own| first == '_' || first == own)
                && is_like(chars.as_str(), rest.as_str())
        }
    }
}
