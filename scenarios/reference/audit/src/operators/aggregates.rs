//! Reference implementations of the Rust API's aggregates. They keep running totals, so that a
//! result after each tuple does not take linear time.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::state::{Aggregate, BuiltInAggregate};
use stormglass_api::value::Value;

use super::model::list;

/// The properties of some values that one aggregate needs.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Totals {
    count: i64,
    sum: NumberSum,
    all: Vec<Value>,
    distinct: BTreeSet<Value>,
    /// The minimum or maximum.
    extreme: Option<Value>,
    /// The accumulator of a user-defined aggregate. As in Flink, a null accumulator counts as
    /// absent.
    accumulator: Option<Value>,
}

impl Totals {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0 && self.accumulator.is_none()
    }

    pub(super) fn add(&mut self, aggregate: &dyn Aggregate, value: Value) {
        let Some(function) = aggregate.built_in() else {
            let mut accumulator = self.accumulator.take().unwrap_or_else(|| aggregate.create());
            aggregate.add(&mut accumulator, &value);
            self.accumulator = Some(accumulator).filter(|value| *value != Value::Null);
            return;
        };
        self.count += 1;
        match function {
            BuiltInAggregate::Count => {}
            BuiltInAggregate::Sum | BuiltInAggregate::Average => self.sum.add(&value),
            BuiltInAggregate::Collect => self.all.push(value),
            BuiltInAggregate::Distinct => _ = self.distinct.insert(value),
            BuiltInAggregate::Min | BuiltInAggregate::Max => self.contest(aggregate, Some(value)),
        }
    }

    /// Replaces the minimum or maximum, unless it beats the later value.
    fn contest(&mut self, aggregate: &dyn Aggregate, later: Option<Value>) {
        let candidates = [later, self.extreme.take()].into_iter().flatten();
        let ranked = candidates.filter(|value| *sort_key(value) != Value::Null);
        // Of equal candidates, `min_by` returns the first.
        self.extreme = match aggregate.built_in() {
            Some(BuiltInAggregate::Min) => ranked.min_by(compare),
            _ => ranked.min_by(|a, b| compare(b, a)),
        };
    }

    pub(super) fn append(&mut self, aggregate: &dyn Aggregate, later: Totals) {
        self.count += later.count;
        self.sum.append(later.sum);
        self.all.extend(later.all);
        self.distinct.extend(later.distinct);
        self.contest(aggregate, later.extreme);
        match (&mut self.accumulator, later.accumulator) {
            (Some(accumulator), Some(later)) => aggregate.merge(accumulator, &later),
            (None, later) => self.accumulator = later,
            (Some(_), None) => {}
        }
    }

    pub(super) fn result(&self, aggregate: &dyn Aggregate) -> Value {
        match aggregate.built_in() {
            Some(BuiltInAggregate::Count) => self.count.into(),
            Some(BuiltInAggregate::Sum) => self.sum.total(),
            Some(BuiltInAggregate::Average) => self.sum.mean(),
            Some(BuiltInAggregate::Collect) => list(self.all.clone()),
            Some(BuiltInAggregate::Distinct) => Value::Int(self.distinct.len() as i64),
            Some(BuiltInAggregate::Min | BuiltInAggregate::Max) => {
                self.extreme.clone().unwrap_or(Value::Null)
            }
            None => {
                aggregate.result(&self.accumulator.clone().unwrap_or_else(|| aggregate.create()))
            }
        }
    }
}

fn sort_key(value: &Value) -> &Value {
    if let [first, ..] = value.items() { first } else { value }
}

/// Compares values by their sort keys. An integer beside a float counts as a float.
fn compare(a: &Value, b: &Value) -> Ordering {
    let promoted = |own: &Value, other: &Value| match (sort_key(own), sort_key(other)) {
        (Value::Int(number), Value::Float(_)) => Value::Float(*number as f64),
        (key, _) => key.clone(),
    };
    promoted(a, b).cmp(&promoted(b, a))
}

/// An exact sum.
#[derive(Clone, PartialEq, Debug, Default)]
struct NumberSum {
    count: i64,
    integers: i128,
    /// The floats, as the factor of each power of two.
    powers: BTreeMap<i32, i128>,
    /// The sum of the infinities and NaNs.
    non_finite: f64,
}

impl NumberSum {
    fn add(&mut self, value: &Value) {
        match *value {
            Value::Int(number) => self.integers += i128::from(number),
            Value::Float(number) if number.is_finite() => {
                let ((fraction, exponent), digits) =
                    (libm::frexp(number), f64::MANTISSA_DIGITS as i32);
                *self.powers.entry(exponent - digits).or_default() +=
                    libm::scalbn(fraction, digits) as i128;
            }
            Value::Float(number) => self.non_finite += number,
            _ => return,
        }
        self.count += 1;
    }

    fn append(&mut self, other: NumberSum) {
        self.count += other.count;
        self.integers += other.integers;
        self.non_finite += other.non_finite;
        for (exponent, factor) in other.powers {
            *self.powers.entry(exponent).or_default() += factor;
        }
    }

    fn total(&self) -> Value {
        match i64::try_from(self.integers) {
            Ok(sum) if self.powers.is_empty() && self.non_finite.is_finite() => Value::Int(sum),
            _ => Value::Float(self.nearest_float()),
        }
    }

    fn mean(&self) -> Value {
        match self.count {
            0 => Value::Null,
            count => Value::Float(self.nearest_float() / count as f64),
        }
    }

    fn nearest_float(&self) -> f64 {
        if self.non_finite.is_nan() {
            return f64::NAN;
        } else if self.non_finite.is_infinite() {
            return self.non_finite;
        }
        // Add all parts exactly in binary, and round once. A negative sum is rounded as its
        // negation.
        let mut powers = self.powers.clone();
        *powers.entry(0).or_default() += self.integers;
        if let Some(bits) = set_bits(&powers) {
            return round(&bits);
        }
        powers.values_mut().for_each(|factor| *factor = -*factor);
        -round(&set_bits(&powers).expect("the negation of a negative sum is positive"))
    }
}

/// Returns the exponents of the 1-bits of a sum, ascending; `None` if the sum is negative.
fn set_bits(powers: &BTreeMap<i32, i128>) -> Option<Vec<i32>> {
    let (mut exponent, highest) = (*powers.keys().next()?, *powers.keys().next_back()?);
    let (mut bits, mut carry) = (Vec::new(), 0);
    while exponent <= highest || carry > 0 {
        carry += powers.get(&exponent).unwrap_or(&0);
        if carry & 1 == 1 {
            bits.push(exponent);
        }
        carry >>= 1;
        exponent += 1;
    }
    (carry == 0).then_some(bits)
}

/// Returns the float nearest to a binary number. All bits below the first 63 only break a tie.
fn round(bits: &[i32]) -> f64 {
    let lowest = bits.last().map_or(0, |highest| highest - 63);
    let leading = bits.iter().fold(0_u64, |leading, bit| leading | 1 << (bit - lowest).max(0));
    libm::scalbn(leading as f64, lowest)
}
