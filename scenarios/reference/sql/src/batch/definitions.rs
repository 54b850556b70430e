//! Aggregate functions, windows and orders by their definitions.
//!
//! These share only scalar expressions with the operators. SQLite and Flink check those.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use stormglass_api::component::Outcome;
use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::expression::eval_arithmetic;
use stormglass_sql_functions::scalar::json;
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::{cast, decimal};
use stormglass_sql_operators::sort::Order;
use stormglass_sql_operators::window::WindowAssigner;

/// The values that one call aggregates, folded as far as its definition allows.
#[derive(Clone, Debug, Default)]
pub(super) struct Fold {
    count: i64,
    /// The sum, or the least, greatest, first or last value.
    folded: Option<Value>,
    lists: Option<Box<FoldLists>>,
}

#[derive(Clone, Debug, Default)]
struct FoldLists {
    /// For the other functions: all values, in the order of their rows.
    values: Vec<Value>,
    /// With `DISTINCT`: the values so far, sorted.
    seen: Vec<Value>,
}

fn argument_type(call: &AggregateCall) -> SqlType {
    call.args.first().map_or(SqlType::Boolean, |arg| arg.ty)
}

/// Returns the type in which `SUM` or `AVG` adds.
fn total_type(call: &AggregateCall) -> SqlType {
    match argument_type(call) {
        _ if call.function == Aggregate::Sum => call.ty,
        SqlType::Decimal(_, scale) => SqlType::Decimal(38, scale),
        ty if ty.is_integer() => SqlType::BigInt,
        _ => SqlType::Double,
    }
}

impl Fold {
    fn values(&self) -> &[Value] {
        self.lists.as_ref().map_or(&[], |lists| &lists.values)
    }

    #[inline(always)]
    pub(super) fn add_row(&mut self, call: &AggregateCall, row: &[Value]) -> Outcome {
        if call.function.is_ranking()
            || !call.filter.as_ref().map_or(Ok(true), |filter| filter.holds(row))?
        {
            return Ok(());
        }
        match call.args.first() {
            Some(arg) => self.add_value(call, arg.eval_ref(row, &FixedEnvironment, &mut None)?),
            None => self.add_value(call, &Value::Bool(true)),
        }
    }

    #[inline(always)]
    fn add_value(&mut self, call: &AggregateCall, value: &Value) -> Outcome {
        let ty = argument_type(call);
        if call.distinct {
            let seen = &mut self.lists.get_or_insert_default().seen;
            match seen.binary_search_by(|other| cast::compare(other, value, ty)) {
                Ok(_) => return Ok(()),
                Err(at) => seen.insert(at, value.clone()),
            }
        }
        if *value == Value::Null && call.function != Aggregate::ArrayAgg {
            return Ok(());
        }
        self.count += 1;
        self.fold(call, value, ty)
    }

    #[inline(always)]
    fn fold(&mut self, call: &AggregateCall, value: &Value, ty: SqlType) -> Outcome {
        use Aggregate::{Average, Count, FirstValue, LastValue, Maximum, Minimum, Sum};
        match (call.function, &mut self.folded) {
            (Count, _) | (FirstValue, Some(_)) => {}
            (Minimum, Some(least)) if cast::compare(least, value, ty).is_le() => {}
            (Maximum, Some(greatest)) if cast::compare(greatest, value, ty).is_ge() => {}
            (Minimum | Maximum | FirstValue | LastValue, folded) => *folded = Some(value.clone()),
            (Sum | Average, folded) => {
                let to = total_type(call);
                match (folded.get_or_insert_with(|| cast::from_float(0.0, to)), value) {
                    (Value::Int(sum), Value::Int(value)) if to.is_integer() => {
                        *sum = to.wrap(sum.wrapping_add(*value))
                    }
                    // A decimal that overflows is null.
                    (sum @ Value::Null, _) | (sum, Value::Null) => *sum = Value::Null,
                    (sum, _) => *sum = eval_arithmetic(Arithmetic::Plus, sum, to, value, ty, to)?,
                }
            }
            _ => self.lists.get_or_insert_default().values.push(value.clone()),
        }
        Ok(())
    }

    pub(super) fn merge(&mut self, call: &AggregateCall, other: &Fold) -> Outcome {
        if call.distinct {
            let mut seen = other.lists.iter().flat_map(|lists| &lists.seen);
            return seen.try_for_each(|value| self.add_value(call, value));
        }
        let is_sum = matches!(call.function, Aggregate::Sum | Aggregate::Average);
        let ty = if is_sum { total_type(call) } else { argument_type(call) };
        self.count += other.count;
        other.folded.iter().chain(other.values()).try_for_each(|value| self.fold(call, value, ty))
    }

    /// Returns the result of the call. Ranking functions need a position, and give null.
    pub(super) fn result(&self, call: &AggregateCall) -> Value {
        let (ty, values, folded) =
            (argument_type(call), self.values(), self.folded.as_ref().unwrap_or(&Value::Null));
        match call.function {
            Aggregate::Count => Value::Int(self.count),
            Aggregate::Collect => {
                let mut counts = BTreeMap::<Value, i64>::new();
                values.iter().cloned().for_each(|value| *counts.entry(value).or_default() += 1);
                cast::list(
                    counts.into_iter().map(|(value, count)| cast::list([value, count.into()])),
                )
            }
            Aggregate::JsonArray => json::array(values.iter()).into(),
            Aggregate::JsonObject => {
                let members = values.iter().map(Value::items);
                json::object(members.filter_map(|pair| pair[0].as_str().zip(pair[1].as_str())))
                    .into()
            }
            _ if self.count == 0 => Value::Null,
            Aggregate::Average => average(folded, self.count, ty, call.ty),
            Aggregate::ArrayAgg => cast::list(values.iter().cloned()),
            Aggregate::ListAgg => {
                let separator = call.args.get(1).and_then(|arg| arg.as_literal()?.as_str());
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
            _ => folded.clone(),
        }
    }
}

fn average(total: &Value, count: i64, from: SqlType, to: SqlType) -> Value {
    match (total, from) {
        (Value::Null, _) => Value::Null,
        (_, SqlType::Decimal(_, scale)) => {
            let (units, digits) = decimal::divide(decimal::unpack(total), count.into());
            cast::from_exact(units, digits + i32::from(scale), to)
        }
        (Value::Int(total), _) => to.wrap(total / count).into(),
        _ => cast::from_float(total.as_float().unwrap_or(0.0) / count as f64, to),
    }
}

/// Returns the start, the end and the last instant of each window that contains a time.
pub(super) fn windows(shape: &WindowAssigner, time: i64) -> impl Iterator<Item = [i64; 3]> {
    let WindowAssigner { size, step, offset, is_cumulative, zone, .. } = *shape;
    let time = zone.map_or(time, |zone| zone.to_local(time));
    let unit = if is_cumulative { size } else { step };
    let floor = (time - offset).div_euclid(unit) * unit + offset;
    let bounds = (0..).map(move |number| match is_cumulative {
        true => (floor, floor + size - number * step),
        false => (floor - number * step, floor - number * step + size),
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
