//! Aggregate functions, windows and orders by their definitions, over all rows at once.
//!
//! These share only scalar expressions with the operators. SQLite and Flink check those.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use stormglass_engine::api::component::ComponentError;
use stormglass_engine::api::value::Value;

use crate::aggregate::{Aggregate, AggregateCall};
use crate::expression::eval_arithmetic;
use crate::functions::json;
use crate::relation::{Order, WindowAssigner};
use crate::types::{Arithmetic, SqlType};
use crate::{cast, decimal};

/// Returns the result of a call over rows. Ranking functions need a position, and give null.
pub(super) fn aggregate(
    call: &AggregateCall,
    rows: &[Vec<Value>],
) -> Result<Value, ComponentError> {
    if call.function.is_ranking() {
        return Ok(Value::Null);
    }
    let ty = call.args.first().map_or(SqlType::Boolean, |arg| arg.ty);
    let values = arguments(call, rows, ty)?;
    let order = |a: &&Value, b: &&Value| cast::compare(a, b, ty);
    let or_null = |value: Option<&Value>| value.cloned().unwrap_or(Value::Null);
    Ok(match call.function {
        Aggregate::Count => Value::Int(values.len() as i64),
        Aggregate::Collect => {
            let mut counts = BTreeMap::<Value, i64>::new();
            values.into_iter().for_each(|value| *counts.entry(value).or_default() += 1);
            cast::list(counts.into_iter().map(|(value, count)| cast::list([value, count.into()])))
        }
        Aggregate::JsonArray => json::array(values.iter()).into(),
        Aggregate::JsonObject => {
            let members = values.iter().map(cast::items);
            json::object(members.filter_map(|of| of[0].as_str().zip(of[1].as_str()))).into()
        }
        _ if values.is_empty() => Value::Null,
        Aggregate::Sum => sum(&values, ty, call.ty)?,
        Aggregate::Average => average(&values, ty, call.ty)?,
        Aggregate::Minimum => or_null(values.iter().min_by(order)),
        Aggregate::Maximum => or_null(values.iter().rev().max_by(order)),
        Aggregate::FirstValue => or_null(values.first()),
        Aggregate::LastValue => or_null(values.last()),
        Aggregate::ArrayAgg => cast::list(values),
        Aggregate::ListAgg => {
            let separator = call.args.get(1).and_then(|of| of.as_literal()?.as_str());
            let texts: Vec<&str> = values.iter().filter_map(Value::as_str).collect();
            texts.join(separator.unwrap_or(",")).into()
        }
        Aggregate::Variance { sample: true, .. } if values.len() == 1 => Value::Null,
        Aggregate::Variance { root, sample } => {
            // Distances from the first value are exact if all values are equal.
            let (origin, count) = (cast::to_float(&values[0], ty), values.len() as f64);
            let numbers = || values.iter().map(|value| cast::to_float(value, ty) - origin);
            let mean = numbers().sum::<f64>() / count;
            let squares: f64 = numbers().map(|number| (number - mean) * (number - mean)).sum();
            let variance = squares / (count - f64::from(u8::from(sample)));
            cast::from_float(if root { variance.sqrt() } else { variance }, call.ty)
        }
        Aggregate::RowNumber | Aggregate::Rank | Aggregate::DenseRank | Aggregate::Lag(_) => {
            Value::Null
        }
    })
}

/// Returns the values that a call aggregates, in the order of their rows.
fn arguments(
    call: &AggregateCall,
    rows: &[Vec<Value>],
    ty: SqlType,
) -> Result<Vec<Value>, ComponentError> {
    let (mut values, mut seen) = (Vec::with_capacity(rows.len()), Vec::new());
    for row in rows {
        if !call.filter.as_ref().map_or(Ok(true), |filter| filter.holds(row))? {
            continue;
        }
        let value = call.args.first().map_or(Ok(Value::Bool(true)), |arg| arg.eval(row))?;
        if call.distinct {
            match seen.binary_search_by(|other| cast::compare(other, &value, ty)) {
                Ok(_) => continue,
                Err(at) => seen.insert(at, value.clone()),
            }
        }
        if value != Value::Null || call.function == Aggregate::ArrayAgg {
            values.push(value);
        }
    }
    Ok(values)
}

/// Adds values of type `from` in type `to`. A decimal that overflows is null.
fn sum(values: &[Value], from: SqlType, to: SqlType) -> Result<Value, ComponentError> {
    values.iter().try_fold(cast::from_float(0.0, to), |sum, value| match sum {
        Value::Null => Ok(sum),
        _ => eval_arithmetic(Arithmetic::Plus, (&sum, to), (value, from), to),
    })
}

fn average(values: &[Value], from: SqlType, to: SqlType) -> Result<Value, ComponentError> {
    let count = values.len() as i64;
    Ok(match from {
        SqlType::Decimal(_, scale) => match sum(values, from, SqlType::Decimal(38, scale))? {
            Value::Null => Value::Null,
            total => {
                let (units, digits) = decimal::divide(decimal::unpack(&total), count.into());
                cast::from_exact(units, digits + i32::from(scale), to)
            }
        },
        _ if from.is_integer() => {
            to.wrap(sum(values, from, SqlType::BigInt)?.as_int().unwrap_or(0) / count).into()
        }
        _ => {
            let total = sum(values, from, SqlType::Double)?.as_float().unwrap_or(0.0);
            cast::from_float(total / count as f64, to)
        }
    })
}

/// Returns the start, the end and the last instant of each window that contains a time.
pub(super) fn windows(shape: &WindowAssigner, time: i64) -> impl Iterator<Item = [i64; 3]> {
    let WindowAssigner { size, step, offset, is_cumulative, zone, .. } = *shape;
    let time = zone.map_or(time, |zone| zone.to_local(time));
    let floor = move |unit: i64| (time - offset).div_euclid(unit) * unit + offset;
    let bounds = (0..).map(move |number| match is_cumulative {
        true => (floor(size), floor(size) + size - number * step),
        false => (floor(step) - number * step, floor(step) - number * step + size),
    });
    let last = move |end: i64| zone.map_or(end - 1, |zone| zone.to_instant(end - 1));
    bounds.take_while(move |(_, end)| time < *end).map(move |(start, end)| [start, end, last(end)])
}

pub(super) fn compare_rows(order: &[Order], a: &[Value], b: &[Value]) -> Ordering {
    order.iter().fold(Ordering::Equal, |before, by| {
        before.then_with(|| {
            let (a, b) = (&a[by.column], &b[by.column]);
            let is_last = |value: &Value| (*value == Value::Null) != by.nulls_first;
            let (low, high) = if by.descending { (b, a) } else { (a, b) };
            is_last(a).cmp(&is_last(b)).then_with(|| cast::compare(low, high, by.ty))
        })
    })
}
