//! Bounds of sums, averages and variances.
//!
//! Each addition of floating-point numbers is off by at most half an epsilon of its result. So `n`
//! additions in any order differ from ours by less than `n * epsilon * sum(|x|)` (Higham, Accuracy
//! and Stability of Numerical Algorithms, section 4.2).
//!
//! Part of the reference evaluator. A term can be optional, and its cell *open* (a set or range of
//! values), so each result is a range.

use stormglass_api::value::Value;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_functions::{cast, decimal};

use super::ranges::is_in_range;
use crate::cell::{Cell, NULL, Origin};
use crate::line::Truth;

/// Multiples of this power of two add up without rounding, as long as their sum is small.
const GRAIN: f64 = 1.0 / 256.0;

/// A summary of the numbers that pass through an accumulator, enough to bound its rounding error.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Traffic {
    pub(super) operations: f64,
    /// Sum of the absolute values.
    magnitude: f64,
    largest: f64,
    /// Whether a number may not be a multiple of [`GRAIN`].
    has_fractions: bool,
}

fn float_bounds(cell: &Cell, ty: SqlType) -> [f64; 2] {
    let bounds = cell.exact().map(|value| [value; 2]).or_else(|| cell.bounds());
    bounds
        .map_or([f64::NEG_INFINITY, f64::INFINITY], |both| both.map(|end| cast::to_float(end, ty)))
}

impl Traffic {
    pub(super) fn add(&mut self, cell: &Cell, ty: SqlType) {
        let [low, high] = float_bounds(cell, ty);
        let size = low.abs().max(high.abs());
        self.operations += 1.0;
        self.magnitude += size;
        self.largest = self.largest.max(size);
        self.has_fractions |= low != high || (low / GRAIN).fract() != 0.0;
    }

    /// Returns the maximum difference between two sums in the type `ty`.
    fn sum_error(&self, ty: SqlType) -> f64 {
        let (epsilon, largest) = match ty {
            SqlType::Float => (f32::EPSILON.into(), f32::MAX.into()),
            _ => (f64::EPSILON, f64::MAX),
        };
        // The order cannot matter for two terms, or for small multiples of `GRAIN`.
        if self.operations <= 2.0 || !self.has_fractions && self.magnitude * epsilon < GRAIN {
            0.0
        } else if self.magnitude < largest / 2.0 {
            self.operations * epsilon * self.magnitude
        } else {
            f64::INFINITY
        }
    }
}

/// The rounding that an aggregate of floating-point numbers has to allow for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rounding {
    /// None: the rows are added in their order.
    InOrder,
    AnyOrder,
    /// Rows that were added and retracted leave their errors behind.
    WithRetractions(Traffic),
}

/// The bounds of a sum of integers or decimals, in units of the last digit.
#[derive(Clone, Debug, Default)]
pub(super) struct ExactSum {
    low: i128,
    high: i128,
    /// Saturates.
    magnitude: u128,
}

fn fits(units: i128, integer: SqlType) -> bool {
    i128::from(integer.wrap(units as i64)) == units
}

impl ExactSum {
    pub(super) fn add(&mut self, cell: &Cell, exists: &Truth) {
        let Some(bounds) = cell.exact().map(|value| [value; 2]).or_else(|| cell.bounds()) else {
            self.magnitude = u128::MAX;
            return;
        };
        let [mut low, mut high] = bounds.map(decimal::unpack);
        if *exists != Truth::Yes {
            (low, high) = (low.min(0), high.max(0));
        }
        self.low = self.low.saturating_add(low);
        self.high = self.high.saturating_add(high);
        self.magnitude = self.magnitude.saturating_add(low.unsigned_abs().max(high.unsigned_abs()));
    }

    /// Returns the sum of integers or decimals, without an overflow, if it has only one possible
    /// value.
    pub(super) fn unwrapped(&self, ty: SqlType) -> Option<i128> {
        let is_exact = !ty.is_float() && self.low == self.high && self.magnitude < u128::MAX;
        is_exact.then_some(self.low)
    }

    /// Whether a bound of a sum of integers is outside its type.
    pub(super) fn can_wrap(&self, ty: SqlType) -> bool {
        ty.is_integer() && !(fits(self.low, ty) && fits(self.high, ty))
    }

    pub(super) fn total(&self, ty: SqlType, origin: &Origin) -> Cell {
        const OVERFLOW: u128 = 10_u128.pow(38);
        let ExactSum { low, high, magnitude } = *self;
        match low == high {
            true if low.unsigned_abs() >= OVERFLOW && magnitude < u128::MAX => NULL,
            // A decimal stays null if it overflows on the way.
            _ if magnitude >= OVERFLOW => Cell::any(origin),
            true if ty.is_integer() => Cell::Exact(ty.wrap(low as i64).into()),
            true => Cell::Exact(decimal::pack(low)),
            false if !self.can_wrap(ty) => {
                Cell::between(decimal::pack(low), decimal::pack(high), origin)
            }
            false => Cell::any(origin),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct FloatSum {
    bounds: [f64; 2],
    traffic: Traffic,
    is_open: bool,
    /// The first number. Distances from it keep a variance precise.
    first: Option<f64>,
    distances: f64,
    squared_distances: f64,
}

/// The kind of a variance.
pub(super) struct Spread {
    pub(super) is_root: bool,
    /// The number of values, less one for a sample. At least 1.
    pub(super) divisor: f64,
    pub(super) ty: SqlType,
}

impl FloatSum {
    /// Adds a number of the type `from` to a sum of the type `to`.
    pub(super) fn add(&mut self, cell: &Cell, exists: &Truth, from: SqlType, to: SqlType) {
        let [mut low, mut high] = float_bounds(cell, from);
        if *exists != Truth::Yes && !low.is_nan() {
            (low, high) = (low.min(0.0), high.max(0.0));
        }
        for (sum, number) in self.bounds.iter_mut().zip([low, high]) {
            *sum = cast::to_float(&cast::from_float(*sum + number, to), to);
        }
        self.traffic.add(cell, from);
        self.is_open |= *exists != Truth::Yes || cell.exact().is_none();
        let distance = low - *self.first.get_or_insert(low);
        self.distances += distance;
        self.squared_distances += distance * distance;
    }

    fn traffic(&self, rounding: Rounding) -> Traffic {
        match rounding {
            Rounding::InOrder => Traffic::default(),
            Rounding::AnyOrder => self.traffic,
            Rounding::WithRetractions(traffic) => traffic,
        }
    }

    pub(super) fn total(&self, ty: SqlType, rounding: Rounding, origin: &Origin) -> Cell {
        let ([low, high], error) = (self.bounds, self.traffic(rounding).sum_error(ty));
        if !self.is_open && error == 0.0 {
            return Cell::Exact(Value::Float(low));
        }
        Cell::between(cast::from_float(low - error, ty), cast::from_float(high + error, ty), origin)
    }

    /// Returns the range of a variance or standard deviation. With open or optional terms, only the
    /// largest term bounds it.
    pub(super) fn variance(&self, spread: &Spread, rounding: Rounding, origin: &Origin) -> Cell {
        let Spread { is_root, divisor, ty } = *spread;
        let Traffic { operations, magnitude, largest, .. } = self.traffic(rounding);
        let retracts = matches!(rounding, Rounding::WithRetractions(_));
        let squares =
            self.squared_distances - self.distances * self.distances / self.traffic.operations;
        // Each step multiplies two distances of at most `2 * largest`, from a mean that is rounded.
        let error = 16.0 * operations * f64::EPSILON * magnitude * largest;
        let [low, high] = match self.is_open {
            true => [-error, 2.0 * self.traffic.largest * self.traffic.largest + error],
            false if self.squared_distances == 0.0 && !retracts => [0.0; 2],
            // A method that divides integers rounds the squares up.
            false if ty.is_integer() => {
                [squares - error, (squares + error).ceil()].map(|bound| bound / divisor)
            }
            false => [(squares - error) / divisor, (squares + error) / divisor],
        };
        let can_be_nan = high.is_nan() || retracts && is_root && low < 0.0 && ty.is_float();
        let low = if retracts && !is_root { low } else { low.max(0.0) };
        let [low, high] = [low, high.max(0.0)].map(|end| if is_root { end.sqrt() } else { end });
        if can_be_nan || low != high && !is_in_range(high, ty) {
            return Cell::any(origin);
        }
        Cell::between(cast::from_float(low, ty), cast::from_float(high, ty), origin)
    }
}

/// Divides a sum of the type `from`. The average of integers is truncated.
pub(super) fn average(sum: &Value, count: i64, from: SqlType, to: SqlType) -> Value {
    match (sum, from) {
        (Value::Null, _) => Value::Null,
        (_, SqlType::Decimal(_, scale)) => {
            let (units, digits) = decimal::divide(decimal::unpack(sum), count.into());
            cast::from_exact(units, digits + i32::from(scale), to)
        }
        (Value::Int(sum), _) => Value::Int(sum / count),
        _ => cast::from_float(cast::to_float(sum, from) / count as f64, to),
    }
}
