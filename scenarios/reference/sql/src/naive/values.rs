//! Expressions and aggregates by their definitions in the SQL standard, as Flink documents them.

use std::collections::BTreeSet;
use std::mem::discriminant;

use stormglass_api::value::Value;
use stormglass_sql_functions::types::{Arithmetic, STRING, SqlType};
use stormglass_sql_syntax::{Expr, ExprKind, FunctionCall, Over, SelectItem};

use self::Datum::{Array, Bool, Int, Interval, Null, Text, Time};
use super::{Env, Known, Line, unknown};

/// A value. Times and intervals are in milliseconds.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Datum {
    Null,
    Bool(bool),
    Int(i64),
    Text(String),
    Time(i64),
    Interval(i64),
    Array(Vec<Datum>),
    /// A value of another type, which may be passed on but not used.
    Other(SqlType),
}

pub(crate) fn is_known_type(ty: SqlType) -> bool {
    use SqlType::{BigInt, Boolean, Char, Timestamp, Varchar};
    matches!(
        ty,
        SqlType::Null | SqlType::Int | BigInt | Boolean | Char(_) | Varchar(_) | Timestamp(3)
    )
}

impl Datum {
    pub(super) fn new(value: &Value, ty: SqlType) -> Datum {
        match value {
            _ if !is_known_type(ty) || matches!(ty, SqlType::Char(_)) => Datum::Other(ty),
            Value::Int(time) if ty == SqlType::Timestamp(3) => Time(*time),
            Value::Int(number) => Int(*number),
            Value::Bool(truth) => Bool(*truth),
            Value::Str(text) => Text(text.to_string()),
            _ => Null,
        }
    }

    pub(super) fn shown(self) -> Known<Value> {
        Ok(match self {
            Null => Value::Null,
            Bool(truth) => truth.into(),
            Int(number) => number.into(),
            Text(text) => text.into(),
            Time(time) => stormglass_sql::timestamp_text(time).into(),
            _ => return unknown("the types of this result"),
        })
    }
}

pub(super) fn require_known(row: &[Datum]) -> Known<()> {
    row.iter().try_for_each(|value| if let Datum::Other(ty) = value { unknown(ty) } else { Ok(()) })
}

/// Gives up on values of different types, which SQL would convert.
fn require_alike<'v>(values: impl IntoIterator<Item = &'v Datum>) -> Known<()> {
    let mut types = values.into_iter().filter(|value| **value != Null).map(discriminant);
    let first = types.next();
    if types.all(|ty| Some(ty) == first) { Ok(()) } else { unknown("implicit casts") }
}

/// Gives up outside of `INT`, where the result depends on the types.
fn int(number: Option<i64>) -> Known<Datum> {
    match number.map(i32::try_from) {
        Some(Ok(number)) => Ok(Int(number.into())),
        _ => unknown("results beyond the range of INT"),
    }
}

/// `results` are those for less, equal and greater.
fn compare(a: &Datum, results: [bool; 3], b: &Datum) -> Known<Datum> {
    require_alike([a, b])?;
    match (a, b) {
        (Null, _) | (_, Null) => Ok(Null),
        (Array(_), _) => unknown("comparisons of arrays"),
        _ => Ok(Bool(results[(a.cmp(b) as i8 + 1) as usize])),
    }
}

const EQUAL: [bool; 3] = [false, true, false];

/// `OR` if `decisive` is true, and otherwise `AND`.
fn connect(decisive: bool, truths: &[Datum]) -> Datum {
    [Bool(decisive), Null]
        .into_iter()
        .find(|truth| truths.contains(truth))
        .unwrap_or(Bool(!decisive))
}

fn is_among<'v>(value: &Datum, all: impl Iterator<Item = &'v Datum>) -> Known<Datum> {
    Ok(connect(true, &all.map(|other| compare(value, EQUAL, other)).collect::<Known<Line>>()?))
}

/// Returns the expressions directly within one, except those of subqueries.
pub(super) fn operands(expr: &Expr) -> Vec<&Expr> {
    use ExprKind::*;
    match &expr.kind {
        Not(operand)
        | Negative(operand)
        | IsNull(operand)
        | Is(_, operand)
        | InQuery(operand, _)
        | Field(operand, _)
        | Cast { operand, .. } => vec![operand],
        And(all) | Or(all) | Compare(_, all) | Arithmetic(_, all) | IsDistinct(all) => {
            all.iter().collect()
        }
        Between(all) => all.iter().collect(),
        Like(all) | Similar(all) | UserCall(_, all, _) => all.iter().collect(),
        In(operand, all) => [&**operand].into_iter().chain(all).collect(),
        Case { operand, when, otherwise } => {
            let arms = when.iter().flat_map(|(test, result)| [test, result]);
            operand.as_deref().into_iter().chain(arms).chain(otherwise.as_deref()).collect()
        }
        Call(call) => call.args.iter().collect(),
        _ => Vec::new(),
    }
}

fn is_aggregate(call: &FunctionCall) -> bool {
    ["COUNT", "SUM", "MIN", "MAX", "AVG"]
        .iter()
        .any(|name| call.name.name.eq_ignore_ascii_case(name))
}

pub(super) fn has_aggregate(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Call(call) if call.over.is_none() && is_aggregate(call))
        || operands(expr).into_iter().any(has_aggregate)
}

fn calculate(a: &Datum, operator: Arithmetic, b: &Datum) -> Known<Datum> {
    match (a, operator, b) {
        (Null, ..) | (.., Null) => Ok(Null),
        (Time(time), Arithmetic::Plus, Interval(by)) => Ok(Time(time + by)),
        (Time(time), Arithmetic::Minus, Interval(by)) => Ok(Time(time - by)),
        (Int(a), _, Int(b)) => int(match operator {
            Arithmetic::Plus => a.checked_add(*b),
            Arithmetic::Minus => a.checked_sub(*b),
            Arithmetic::Times => a.checked_mul(*b),
            Arithmetic::Divide => a.checked_div(*b),
            Arithmetic::Remainder => a.checked_rem(*b),
        }),
        _ => unknown("this arithmetic"),
    }
}

fn function(name: &str, arguments: &[Datum]) -> Known<Datum> {
    require_alike(arguments).or_else(|_| unknown(format!("this call of {name}")))?;
    let mut values = arguments.iter().cloned();
    Ok(match (name, arguments) {
        ("ARRAY", _) => Array(values.collect()),
        ("COALESCE" | "IFNULL", _) => values.find(|value| *value != Null).unwrap_or(Null),
        ("NULLIF", [a, b]) if a == b => Null,
        ("NULLIF", [a, _]) => a.clone(),
        ("MOD", [a, b]) => calculate(a, Arithmetic::Remainder, b)?,
        ("GREATEST" | "ABS" | "CONCAT" | "CHAR_LENGTH", _) if arguments.contains(&Null) => Null,
        ("GREATEST", _) => values.max().unwrap_or(Null),
        ("LEAST", _) => values.min().unwrap_or(Null),
        ("ABS", [Int(number)]) => int(number.checked_abs())?,
        ("CHAR_LENGTH", [Text(text)]) => Int(text.chars().count() as i64),
        ("CONCAT", [Text(_), ..]) => Text(
            values.map(|value| if let Text(text) = value { text } else { String::new() }).collect(),
        ),
        _ => return unknown(format!("this call of {name}")),
    })
}

fn interval(number: &str, unit: &str) -> Known<Datum> {
    let units = [("SECOND", 1e3), ("MINUTE", 6e4), ("HOUR", 3.6e6), ("DAY", 8.64e7)];
    let length =
        units.iter().find(|(name, _)| unit.trim_end_matches(['S', 's']).eq_ignore_ascii_case(name));
    match length.zip(number.parse::<f64>().ok()).map(|(&(_, millis), number)| millis * number) {
        Some(millis) if millis.fract() == 0.0 => Ok(Interval(millis as i64)),
        _ => unknown("this interval"),
    }
}

impl Env<'_> {
    pub(super) fn holds(&self, condition: Option<&Expr>) -> Known<bool> {
        match condition.map(|condition| (condition, &condition.kind)) {
            Some((_, ExprKind::And(both))) => {
                Ok(self.holds(Some(&both[0]))? && self.holds(Some(&both[1]))?)
            }
            Some((condition, _)) => Ok(self.value(condition)? == Bool(true)),
            None => Ok(true),
        }
    }

    pub(super) fn values<'e>(&self, all: impl IntoIterator<Item = &'e Expr>) -> Known<Line> {
        all.into_iter().map(|expr| self.value(expr)).collect()
    }

    pub(super) fn value(&self, expr: &Expr) -> Known<Datum> {
        let value = self.any_value(expr)?;
        require_known(std::slice::from_ref(&value)).map(|()| value)
    }

    pub(super) fn millis(&self, expr: &Expr) -> Known<i64> {
        match self.value(expr)? {
            Time(millis) | Interval(millis) => Ok(millis),
            _ => unknown("this time"),
        }
    }

    pub(super) fn column(&self, expr: &Expr) -> Option<usize> {
        let ExprKind::Name(path) = &expr.kind else { return None };
        self.labels.iter().position(|(table, column)| match &path[..] {
            [name] => name.name == *column,
            [qualifier, name] => {
                name.name == *column && (qualifier.name == *table || table == ANY_TABLE)
            }
            _ => false,
        })
    }

    /// As [`Env::value`], but a column can have any type. All branches of `CASE` are evaluated, so
    /// that none of another type goes unnoticed.
    pub(super) fn any_value(&self, expr: &Expr) -> Known<Datum> {
        self.step()?;
        if let Some(value) = self.matched.and_then(|rows| self.navigate(expr, rows)) {
            return value;
        }
        match &expr.kind {
            ExprKind::Name(path) => {
                let is_alias = |item: &SelectItem| match item {
                    SelectItem::Expr(_, Some(alias)) => alias.name == path[0].name,
                    _ => false,
                };
                return match (self.column(expr), self.outer) {
                    (Some(at), _) => Ok(self.row[at].clone()),
                    (None, Some(outer))
                        if !self.select.is_some_and(|select| select.items.iter().any(is_alias)) =>
                    {
                        outer.any_value(expr)
                    }
                    _ => unknown(format!("the name `{}` here", path[0].name)),
                };
            }
            ExprKind::Call(call) => return self.call(call),
            _ => {}
        }
        let values = self.values(operands(expr))?;
        let column = |query| -> Known<Line> {
            let values = self.subquery(query)?.rows.concat();
            require_known(&values).map(|()| values)
        };
        Ok(match (&expr.kind, &values[..]) {
            (ExprKind::Null, _) | (ExprKind::Not(_), [Null]) => Null,
            (ExprKind::Bool(truth), _) => Bool(*truth),
            (ExprKind::Number(digits), _) => {
                Int(digits.parse().or_else(|_| unknown("fractions"))?)
            }
            (ExprKind::Text(text), _) if !text.ends_with(' ') => Text(text.clone()),
            (ExprKind::Interval(number, unit), _) => interval(number, &unit.name)?,
            (ExprKind::Not(_), [Bool(truth)]) => Bool(!truth),
            (ExprKind::Negative(_), [value]) => calculate(&Int(0), Arithmetic::Minus, value)?,
            (ExprKind::And(_), both) => connect(false, both),
            (ExprKind::Or(_), both) => connect(true, both),
            (ExprKind::Compare(results, _), [a, b]) => compare(a, *results, b)?,
            (ExprKind::Arithmetic(operator, _), [a, b]) => calculate(a, *operator, b)?,
            (ExprKind::IsNull(_), [value]) => Bool(*value == Null),
            (ExprKind::Is(truth, _), [value]) => Bool(*value == Bool(*truth)),
            (ExprKind::IsDistinct(_), [a, b]) => require_alike([a, b]).map(|()| Bool(a != b))?,
            (ExprKind::Between(_), [value, low, high]) => {
                let at_most = [true, true, false];
                connect(false, &[compare(low, at_most, value)?, compare(value, at_most, high)?])
            }
            (ExprKind::In(..), [value, all @ ..]) => is_among(value, all.iter())?,
            (ExprKind::InQuery(_, query), [value]) => is_among(value, column(query)?.iter())?,
            (ExprKind::Exists(query), _) => Bool(!self.subquery(query)?.rows.is_empty()),
            (ExprKind::Query(query), _) => column(query)?.pop().unwrap_or(Null),
            (ExprKind::Case { operand, .. }, _) => {
                // An arm is a test and its result. `ELSE` has only a result.
                let (wanted, arms) = values.split_at(operand.is_some().into());
                require_alike(arms.chunks(2).filter_map(<[Datum]>::last))?;
                for arm in arms.chunks(2) {
                    if arm.len() == 1
                        || compare(wanted.first().unwrap_or(&Bool(true)), EQUAL, &arm[0])?
                            == Bool(true)
                    {
                        return Ok(arm[arm.len() - 1].clone());
                    }
                }
                Null
            }
            (ExprKind::Cast { to, .. }, [value]) => match (value, *to) {
                (Null, to) if is_known_type(to) => Null,
                (Int(number), SqlType::Int | SqlType::BigInt) => int(Some(*number))?,
                (Text(digits), SqlType::Int | SqlType::BigInt)
                    if let Ok(number) = digits.parse() =>
                {
                    int(Some(number))?
                }
                (Int(number), STRING) => Text(number.to_string()),
                (Text(_), STRING) | (Time(_), SqlType::Timestamp(3)) => value.clone(),
                _ => return unknown(format!("this cast to {to}")),
            },
            _ => return unknown("an expression of this query"),
        })
    }

    fn call(&self, call: &FunctionCall) -> Known<Datum> {
        let name = call.name.name.to_ascii_uppercase();
        match (&call.over, self.group) {
            (Some(over), _) => self.over(&name, call, over),
            (None, Some((rows, _))) if is_aggregate(call) => self.aggregate(call, rows),
            (None, Some((_, left_out))) if name == "GROUPING" => {
                let bit = |key| self.column(key).is_some_and(|at| left_out.contains(&at));
                Ok(Int(call.args.iter().fold(0, |bits, key| 2 * bits + i64::from(bit(key)))))
            }
            _ => function(&name, &self.values(&call.args)?),
        }
    }

    pub(super) fn aggregate(&self, call: &FunctionCall, rows: &[&Line]) -> Known<Datum> {
        let mut kept = Vec::new();
        for env in rows.iter().map(|row| self.at(self.labels, row)) {
            let values = env.values(&call.args)?;
            if env.holds(call.filter.as_ref())? && !values.contains(&Null) {
                kept.push(values);
            }
        }
        if call.distinct {
            kept = BTreeSet::from_iter(kept).into_iter().collect();
        }
        let (count, values) = (Int(kept.len() as i64), kept.concat().into_iter());
        let sum = || {
            values.clone().try_fold(Int(0), |sum, value| calculate(&sum, Arithmetic::Plus, &value))
        };
        match call.name.name.to_ascii_uppercase().as_str() {
            "COUNT" => Ok(count),
            "MIN" => Ok(values.min().unwrap_or(Null)),
            "MAX" => Ok(values.max().unwrap_or(Null)),
            "SUM" | "AVG" if kept.is_empty() => Ok(Null),
            "SUM" => sum(),
            "AVG" => calculate(&sum()?, Arithmetic::Divide, &count),
            other => unknown(other),
        }
    }

    fn over(&self, name: &str, call: &FunctionCall, over: &Over) -> Known<Datum> {
        let (Some((rows, own)), Some(select)) = (self.peers, self.select) else {
            return unknown("OVER beside GROUP BY");
        };
        let mut over = over.clone();
        while let Some(name) = over.base.take() {
            let Some((_, base)) = select.windows.iter().find(|(known, _)| known.name == name.name)
            else {
                return unknown("this window");
            };
            over.partition.extend(base.partition.clone());
            over.order.extend(base.order.clone());
            (over.base, over.frame) = (base.base.clone(), over.frame.or(base.frame.clone()));
        }
        let (by_rows, start) = over.frame.unwrap_or_default();
        let partition = self
            .partitions(rows, &over.partition)?
            .into_iter()
            .find(|partition| partition.contains(&own));
        let is_strict = by_rows || !is_aggregate(call);
        let order = self.sorted(rows, partition.unwrap_or_default(), &over.order, is_strict)?;
        let place = order.iter().position(|(_, at)| *at == own).unwrap_or(0);
        let key = &order[place].0;
        let end = if by_rows {
            place
        } else {
            order.iter().rposition(|(other, _)| other == key).unwrap_or(place)
        };
        let first = match (start.map(|start| self.value(&start)).transpose()?, &key[..]) {
            (None, _) => 0,
            (Some(Int(back)), _) if by_rows => place.saturating_sub(back as usize),
            (Some(Interval(back)), [Time(now)]) => {
                order.partition_point(|(other, _)| other[0] < Time(now - back))
            }
            _ => return unknown("this frame"),
        };
        match (name, &call.args[..]) {
            ("ROW_NUMBER", _) => Ok(Int(place as i64 + 1)),
            ("LAG", [_]) if place == 0 => Ok(Null),
            ("LAG", [value]) if end == place => {
                self.at(self.labels, &rows[order[place - 1].1]).value(value)
            }
            _ => self.aggregate(
                call,
                &Vec::from_iter(order[first..=end].iter().map(|(_, at)| &rows[*at])),
            ),
        }
    }
}

/// The alias of columns that any variable of a pattern can qualify.
pub(super) const ANY_TABLE: &str = "*";
