//! Aggregate functions, which can take rows back.

use std::sync::Arc;

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::value::Value;

use crate::expression::{Expression, arithmetic};
use crate::types::{Arithmetic, STRING, SqlType};
use crate::{cast, decimal};

/// An aggregate function, or one that only `OVER` has.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Aggregate {
    Count,
    Sum,
    Average,
    Minimum,
    Maximum,
    First,
    Last,
    /// All texts, with a separator between them.
    Listing,
    /// Variance, or its root.
    Variance {
        root: bool,
        /// Divides by one less than the number of values.
        sample: bool,
    },
    RowNumber,
    Rank,
    DenseRank,
    /// The value of an earlier row: this number of rows before.
    Lag(usize),
}

/// A call of an aggregate function.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Call {
    pub(crate) function: Aggregate,
    /// Of `LISTAGG` also the separator.
    pub(crate) of: Vec<Expression>,
    pub(crate) distinct: bool,
    pub(crate) filter: Option<Expression>,
    pub(crate) ty: SqlType,
}

impl Aggregate {
    /// The function of this name, with the least and the most number of its arguments.
    pub(crate) fn find(name: &str) -> Option<(Aggregate, usize, usize)> {
        let variance = |root, sample| Aggregate::Variance { root, sample };
        Some(match name.to_ascii_uppercase().as_str() {
            "COUNT" => (Aggregate::Count, 0, 1),
            "SUM" => (Aggregate::Sum, 1, 1),
            "AVG" => (Aggregate::Average, 1, 1),
            "MIN" => (Aggregate::Minimum, 1, 1),
            "MAX" => (Aggregate::Maximum, 1, 1),
            "FIRST_VALUE" => (Aggregate::First, 1, 1),
            "LAST_VALUE" => (Aggregate::Last, 1, 1),
            "LISTAGG" => (Aggregate::Listing, 1, 2),
            "STDDEV_POP" => (variance(true, false), 1, 1),
            "STDDEV_SAMP" | "STDDEV" => (variance(true, true), 1, 1),
            "VAR_POP" => (variance(false, false), 1, 1),
            "VAR_SAMP" | "VARIANCE" => (variance(false, true), 1, 1),
            "ROW_NUMBER" => (Aggregate::RowNumber, 0, 0),
            "RANK" => (Aggregate::Rank, 0, 0),
            "DENSE_RANK" => (Aggregate::DenseRank, 0, 0),
            "LAG" => (Aggregate::Lag(1), 1, 2),
            _ => return None,
        })
    }

    /// Whether it needs the order of `OVER`.
    pub(crate) fn is_ranking(self) -> bool {
        matches!(
            self,
            Aggregate::RowNumber | Aggregate::Rank | Aggregate::DenseRank | Aggregate::Lag(_)
        )
    }

    /// The type of its result; none if it does not take the argument.
    pub(crate) fn gives(self, of: Option<SqlType>) -> Option<SqlType> {
        match (self, of) {
            (Aggregate::Count, _) => Some(SqlType::BigInt),
            (Aggregate::RowNumber | Aggregate::Rank | Aggregate::DenseRank, _) => {
                Some(SqlType::BigInt)
            }
            (Aggregate::Sum, Some(SqlType::Decimal(_, scale))) => Some(SqlType::Decimal(38, scale)),
            (Aggregate::Average, Some(SqlType::Decimal(_, scale))) => {
                Some(SqlType::Decimal(38, scale.max(6)))
            }
            (Aggregate::Variance { .. }, Some(SqlType::Decimal(..))) => None,
            (Aggregate::Sum | Aggregate::Average | Aggregate::Variance { .. }, Some(ty)) => {
                Some(ty).filter(|ty| ty.is_number())
            }
            (Aggregate::Listing, Some(ty)) => ty.is_text().then_some(STRING),
            (_, ty) => ty,
        }
    }
}

/// The calls of an operator, and how their state looks.
#[derive(Clone, Debug)]
pub(crate) struct Accumulators {
    pub(crate) calls: Arc<[Call]>,
    /// Whether rows are taken back: then all values are kept.
    pub(crate) retracts: bool,
}

/// The list in a state, which is made if there is none.
pub(crate) fn items(state: &mut Value) -> &mut Vec<Value> {
    if !matches!(state, Value::List(_)) {
        *state = Value::List(Arc::default());
    }
    match state {
        Value::List(all) => Arc::make_mut(all),
        _ => unreachable!("it is a list now"),
    }
}

/// Counts a value in a list of values and their numbers, in the order of the values. Returns the
/// new number.
fn tally(all: &mut Vec<Value>, value: &Value, ty: SqlType, by: i64) -> i64 {
    let (mut low, mut high) = (0, all.len() / 2);
    while low < high {
        let middle = low.midpoint(high);
        if cast::compare(&all[2 * middle], value, ty).is_lt() {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    let at = 2 * low;
    if all.get(at).is_none_or(|found| cast::compare(found, value, ty).is_ne()) {
        all.splice(at..at, [value.clone(), by.into()]);
        return by;
    }
    let count = all[at + 1].as_int().unwrap_or(0) + by;
    if count == 0 {
        all.drain(at..at + 2);
    } else {
        all[at + 1] = count.into();
    }
    count
}

impl Accumulators {
    /// The state before the first row.
    pub(crate) fn start(&self) -> Vec<Value> {
        vec![Value::Null; self.calls.len()]
    }

    /// Adds a row, or takes it back.
    pub(crate) fn change(
        &self,
        states: &mut [Value],
        row: &[Value],
        adds: bool,
    ) -> Result<(), ComponentError> {
        for (call, state) in self.calls.iter().zip(states) {
            if let Some(filter) = &call.filter
                && !filter.holds(row)?
            {
                continue;
            }
            let value = match call.of.first() {
                Some(of) => of.value(row)?,
                None => Value::Bool(true),
            };
            if value == Value::Null {
                continue;
            }
            let by = if adds { 1 } else { -1 };
            if !call.distinct {
                self.one(call, state, value, by)?;
                continue;
            }
            let both = items(state);
            both.resize(2, Value::Null);
            let count = tally(items(&mut both[1]), &value, call.of[0].ty, by);
            if count == i64::from(adds) {
                self.one(call, &mut both[0], value, by)?;
            }
        }
        Ok(())
    }

    fn one(
        &self,
        call: &Call,
        state: &mut Value,
        value: Value,
        by: i64,
    ) -> Result<(), ComponentError> {
        let from = call.of.first().map_or(SqlType::Null, |of| of.ty);
        match call.function {
            Aggregate::Count => *state = (state.as_int().unwrap_or(0) + by).into(),
            Aggregate::Sum | Aggregate::Average => {
                let ty = call.sums();
                let op = if by > 0 { Arithmetic::Plus } else { Arithmetic::Minus };
                let all = items(state);
                if all.is_empty() {
                    all.extend([0.into(), cast::from_float(0.0, ty)]);
                }
                all[0] = (all[0].as_int().unwrap_or(0) + by).into();
                all[1] = arithmetic(op, (&all[1], ty), (&value, from), ty)?;
            }
            Aggregate::Variance { .. } => {
                // Welford's way: the mean, and the sum of the squares of what differs from it.
                let (value, by) = (cast::float(&value, from), by as f64);
                let all = items(state);
                all.resize(3, 0.0.into());
                let number = |at: usize| all[at].as_float().unwrap_or(0.0);
                let count = number(0) + by;
                let difference = value - number(1);
                let mean = if count == 0.0 { 0.0 } else { number(1) + by * difference / count };
                let squares = number(2) + by * difference * (value - mean);
                *all = vec![count.into(), mean.into(), squares.into()];
            }
            Aggregate::Minimum | Aggregate::Maximum if self.retracts => {
                tally(items(state), &value, from, by);
            }
            Aggregate::Minimum | Aggregate::Maximum => {
                let order = cast::compare(&value, state, from);
                let wanted = if call.function == Aggregate::Minimum { -1 } else { 1 };
                if *state == Value::Null || order as i8 == wanted {
                    *state = value;
                }
            }
            _ if self.retracts => {
                let all = items(state);
                if by > 0 {
                    all.push(value);
                } else if let Some(at) = all.iter().position(|other| *other == value) {
                    all.remove(at);
                }
            }
            Aggregate::First if *state != Value::Null => {}
            Aggregate::Listing => match state {
                Value::Str(before) => {
                    let text = format!("{before}{}{}", call.separator(), cast::text(&value, from));
                    *state = text.into();
                }
                _ => *state = value,
            },
            _ => *state = value,
        }
        Ok(())
    }

    /// The results.
    pub(crate) fn results(&self, states: &[Value]) -> Vec<Value> {
        let result = |(call, state): (&Call, &Value)| match state {
            Value::List(both) if call.distinct => self.result(call, &both[0]),
            state => self.result(call, state),
        };
        self.calls.iter().zip(states).map(result).collect()
    }

    fn result(&self, call: &Call, state: &Value) -> Value {
        let all: &[Value] = match state {
            Value::List(all) => all,
            _ => &[],
        };
        match call.function {
            Aggregate::Count => state.as_int().unwrap_or(0).into(),
            Aggregate::Sum | Aggregate::Average => match all.first().and_then(Value::as_int) {
                None | Some(0) => Value::Null,
                Some(_) if call.function == Aggregate::Sum => all[1].clone(),
                Some(count) => call.mean(count, &all[1]),
            },
            Aggregate::Variance { root, sample } => {
                let number = |at: usize| all.get(at).and_then(Value::as_float).unwrap_or(0.0);
                let divisor = number(0) - f64::from(u8::from(sample));
                if divisor <= 0.0 {
                    return Value::Null;
                }
                let variance = number(2) / divisor;
                cast::from_float(if root { variance.sqrt() } else { variance }, call.ty)
            }
            Aggregate::Minimum | Aggregate::Maximum if self.retracts => {
                let mut there = all.chunks_exact(2).filter(|pair| pair[1] > Value::Int(0));
                let found = match call.function {
                    Aggregate::Minimum => there.next(),
                    _ => there.next_back(),
                };
                found.map_or(Value::Null, |pair| pair[0].clone())
            }
            Aggregate::First if self.retracts => all.first().cloned().unwrap_or(Value::Null),
            Aggregate::Last if self.retracts => all.last().cloned().unwrap_or(Value::Null),
            Aggregate::Listing if self.retracts => {
                let texts: Vec<&str> = all.iter().filter_map(Value::as_str).collect();
                if texts.is_empty() { Value::Null } else { texts.join(&call.separator()).into() }
            }
            _ => state.clone(),
        }
    }
}

impl Call {
    /// Whether its result is the same in whichever order rows come.
    pub(crate) fn is_order_free(&self) -> bool {
        match self.function {
            Aggregate::Count | Aggregate::Minimum | Aggregate::Maximum => true,
            Aggregate::Sum | Aggregate::Average => !self.of[0].ty.is_float(),
            _ => false,
        }
    }

    /// The type in which values are added up.
    fn sums(&self) -> SqlType {
        match (self.function, self.of[0].ty) {
            (Aggregate::Average, ty) if ty.is_integer() => SqlType::BigInt,
            (Aggregate::Average, SqlType::Decimal(_, scale)) => SqlType::Decimal(38, scale),
            (Aggregate::Average, _) => SqlType::Double,
            _ => self.ty,
        }
    }

    fn separator(&self) -> String {
        let given = self.of.get(1).and_then(Expression::as_literal).and_then(Value::as_str);
        given.unwrap_or(",").to_string()
    }

    /// The average of a number of values, from their sum. That of integers is one, too: what is
    /// behind the point is cut.
    fn mean(&self, count: i64, sum: &Value) -> Value {
        let ty = self.ty;
        match (self.sums(), ty) {
            (SqlType::Decimal(_, from), SqlType::Decimal(_, to)) => {
                let mean = decimal::divide(decimal::unpack(sum), count.into(), to - from);
                mean.map_or(Value::Null, |units| cast::exact(units, to, ty))
            }
            (from, _) if from.is_integer() => {
                ty.wrap(sum.as_int().unwrap_or(0).wrapping_div(count)).into()
            }
            (from, _) => cast::from_float(cast::float(sum, from) / count as f64, ty),
        }
    }
}
