//! Built-in aggregate functions: count, sum, average, collect, distinct count, minimum, maximum.

use alloc::sync::Arc;
use core::cmp::Ordering;

use super::sum;
use crate::state::{Aggregate, BuiltInAggregate};
use crate::value::Value;

/// The number of tuples.
pub const COUNT: &dyn Aggregate = &Count;
/// The sum of numbers, ignoring nulls. The result is an integer if all inputs are integers and the
/// sum fits, otherwise the float nearest to the exact sum. It does not depend on the order of
/// additions.
pub const SUM: &dyn Aggregate = &Sum;
/// The mean of numbers as a float, ignoring nulls. Null if there are no numbers.
pub const AVERAGE: &dyn Aggregate = &Average;
/// All values, in order of arrival. Sessions that merge are concatenated, the earliest first.
pub const COLLECT: &dyn Aggregate = &Collect;
/// The number of distinct values. Null counts as a value.
pub const DISTINCT: &dyn Aggregate = &Distinct;
/// The least value, ignoring nulls; null if there is none. A list is ranked by its first item, so
/// it can carry the other fields of a row. Of equal values the last wins, as with Trident's
/// `minBy`.
pub const MIN: &dyn Aggregate = &Extreme(BuiltInAggregate::Min);
/// The greatest value, by the rules of [`MIN`].
pub const MAX: &dyn Aggregate = &Extreme(BuiltInAggregate::Max);

fn is_number(item: &Value) -> bool {
    matches!(item, Value::Int(_) | Value::Float(_) | Value::Null)
}

#[derive(Debug)]
struct Count;

impl Aggregate for Count {
    fn built_in(&self) -> Option<BuiltInAggregate> {
        Some(BuiltInAggregate::Count)
    }
    fn create(&self) -> Value {
        Value::Int(0)
    }
    fn add(&self, count: &mut Value, _: &Value) {
        *count = Value::Int(count.as_int().unwrap_or(0) + 1);
    }
    fn merge(&self, count: &mut Value, other: &Value) {
        *count = Value::Int(count.as_int().unwrap_or(0) + other.as_int().unwrap_or(0));
    }
    fn result(&self, count: &Value) -> Value {
        count.clone()
    }
    fn reads_values(&self) -> bool {
        false
    }
}

#[derive(Debug)]
struct Sum;

impl Aggregate for Sum {
    fn built_in(&self) -> Option<BuiltInAggregate> {
        Some(BuiltInAggregate::Sum)
    }
    fn create(&self) -> Value {
        Value::Int(0)
    }
    fn add(&self, sum: &mut Value, item: &Value) {
        sum::add(sum, item);
    }
    fn merge(&self, sum: &mut Value, other: &Value) {
        sum::merge(sum, other);
    }
    fn result(&self, sum: &Value) -> Value {
        sum::result(sum)
    }
    fn check(&self, item: &Value) -> Result<(), &'static str> {
        is_number(item).then_some(()).ok_or("SUM adds integers and floats")
    }
}

/// The accumulator is `[sum, count]`.
#[derive(Debug)]
struct Average;

impl Aggregate for Average {
    fn built_in(&self) -> Option<BuiltInAggregate> {
        Some(BuiltInAggregate::Average)
    }
    fn create(&self) -> Value {
        Value::List(Arc::new([SUM.create(), COUNT.create()].into()))
    }
    fn add(&self, accumulator: &mut Value, item: &Value) {
        if let Value::List(pair) = accumulator
            && *item != Value::Null
            && let [sum, count] = &mut Arc::make_mut(pair)[..]
        {
            SUM.add(sum, item);
            COUNT.add(count, item);
        }
    }
    fn merge(&self, accumulator: &mut Value, other: &Value) {
        if let (Value::List(pair), Value::List(other)) = (accumulator, other)
            && let ([sum, count], [other_sum, other_count]) =
                (&mut Arc::make_mut(pair)[..], &other[..])
        {
            SUM.merge(sum, other_sum);
            COUNT.merge(count, other_count);
        }
    }
    fn result(&self, accumulator: &Value) -> Value {
        let Value::List(pair) = accumulator else { return Value::Null };
        match (sum::result(&pair[0]), pair[1].as_int().unwrap_or(0)) {
            (_, 0) => Value::Null,
            (Value::Int(sum), count) => Value::Float(sum as f64 / count as f64),
            (sum, count) => Value::Float(sum.as_float().unwrap_or(f64::NAN) / count as f64),
        }
    }
    fn check(&self, item: &Value) -> Result<(), &'static str> {
        is_number(item).then_some(()).ok_or("AVERAGE takes integers and floats")
    }
}

#[derive(Debug)]
struct Collect;

impl Aggregate for Collect {
    fn built_in(&self) -> Option<BuiltInAggregate> {
        Some(BuiltInAggregate::Collect)
    }
    fn create(&self) -> Value {
        Value::List(Arc::default())
    }
    fn add(&self, values: &mut Value, item: &Value) {
        if let Value::List(values) = values {
            Arc::make_mut(values).push(item.clone());
        }
    }
    fn merge(&self, values: &mut Value, other: &Value) {
        if let (Value::List(values), Value::List(other)) = (values, other) {
            Arc::make_mut(values).extend(other.iter().cloned());
        }
    }
    fn result(&self, values: &Value) -> Value {
        values.clone()
    }
}

/// The accumulator is the sorted list of distinct values.
#[derive(Debug)]
struct Distinct;

impl Aggregate for Distinct {
    fn built_in(&self) -> Option<BuiltInAggregate> {
        Some(BuiltInAggregate::Distinct)
    }
    fn create(&self) -> Value {
        Value::List(Arc::default())
    }
    fn add(&self, values: &mut Value, item: &Value) {
        if let Value::List(values) = values
            && let Err(index) = values.binary_search(item)
        {
            Arc::make_mut(values).insert(index, item.clone());
        }
    }
    fn merge(&self, values: &mut Value, other: &Value) {
        other.items().iter().for_each(|item| self.add(values, item));
    }
    fn result(&self, values: &Value) -> Value {
        match values {
            Value::List(values) => Value::Int(values.len() as i64),
            other => other.clone(),
        }
    }
}

/// The accumulator is a list of the winning value, or empty.
#[derive(Debug)]
struct Extreme(BuiltInAggregate);

/// Returns the part of a value by which it is compared.
fn rank(value: &Value) -> &Value {
    value.items().first().unwrap_or(value)
}

impl Aggregate for Extreme {
    fn built_in(&self) -> Option<BuiltInAggregate> {
        Some(self.0)
    }
    fn create(&self) -> Value {
        Value::List(Arc::default())
    }
    fn add(&self, winner: &mut Value, item: &Value) {
        let order = match (rank(item), winner.items().first().map(rank)) {
            (Value::Null, _) => return,
            (_, None) => Ordering::Equal,
            (Value::Int(new), Some(Value::Float(old))) => (*new as f64).total_cmp(old),
            (Value::Float(new), Some(Value::Int(old))) => new.total_cmp(&(*old as f64)),
            (new, Some(old)) => new.cmp(old),
        };
        if order.is_eq() || order.is_lt() == (self.0 == BuiltInAggregate::Min) {
            *winner = Value::List(Arc::new([item.clone()].into()));
        }
    }
    fn merge(&self, winner: &mut Value, other: &Value) {
        other.items().iter().for_each(|item| self.add(winner, item));
    }
    fn result(&self, winner: &Value) -> Value {
        winner.items().first().cloned().unwrap_or(Value::Null)
    }
}
