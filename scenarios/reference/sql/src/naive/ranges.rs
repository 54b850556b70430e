//! Evaluates operations on cells that allow too many values to try each one, by using their bounds.

use stormglass_api::value::Value;
use stormglass_sql_functions::cast;
use stormglass_sql_functions::expression::{Expression, Operation};
use stormglass_sql_functions::types::{Arithmetic, SqlType};

use crate::cell::{Cell, NULL, Origin, Possible, combinations};

/// Functions that are non-decreasing in their first argument.
const RISING: [&str; 6] = ["ROUND", "TRUNCATE", "FLOOR", "CEIL", "CEILING", "SQRT"];
/// Functions for which the order within their first argument does not count.
const ORDER_FREE: [&str; 7] = [
    "CARDINALITY",
    "CHAR_LENGTH",
    "CHARACTER_LENGTH",
    "ARRAY_SORT",
    "ARRAY_CONTAINS",
    "ARRAY_MIN",
    "ARRAY_MAX",
];
/// Functions whose result has at most as many elements as their first argument.
const NOT_GROWING: [&str; 8] = [
    "ARRAY_DISTINCT",
    "ARRAY_REMOVE",
    "ARRAY_REVERSE",
    "ARRAY_SLICE",
    "ARRAY_SORT",
    "MAP_ENTRIES",
    "MAP_KEYS",
    "MAP_VALUES",
];

/// A call of which some operand allows too many values to enumerate (is *wide*). Its result is a
/// cell that covers every possible value.
pub(super) struct WideCall<'a> {
    /// The operation over a row of its operands.
    pub(super) call: &'a Expression,
    pub(super) operation: &'a Operation,
    pub(super) args: &'a [Expression],
    pub(super) operands: &'a [Cell],
    pub(super) origin: &'a Origin,
}

/// Whether a type holds a number, with room for its rounding, without wrapping around.
pub(super) fn is_in_range(number: f64, ty: SqlType) -> bool {
    let twice = (2.0 * number.abs()) as i64;
    !ty.is_integer() || twice < i64::MAX && ty.wrap(twice) == twice
}

impl WideCall<'_> {
    pub(super) fn eval(&self) -> Cell {
        let is_nullable = self.operands.iter().any(Cell::is_nullable);
        let is_decided = |truth: bool| self.operands.contains(&Cell::Exact(truth.into()));
        let result = match self.operation {
            Operation::And if is_decided(false) => return Cell::Exact(false.into()),
            Operation::Or if is_decided(true) => return Cell::Exact(true.into()),
            Operation::IsNull if !is_nullable => return Cell::Exact(false.into()),
            Operation::IsDistinct if !is_nullable => return self.compare([true, false, true]),
            Operation::IsNull | Operation::Is(_) | Operation::IsDistinct => {
                return Cell::one_of(vec![false.into(), true.into()], self.origin);
            }
            _ if !self.is_strict() => None,
            _ if self.operands.iter().any(Cell::is_null) => return NULL,
            Operation::Compare(results) => Some(self.compare(*results)),
            _ => self.of_permutation().or_else(|| self.by_bounds()).or_else(|| self.not_null()),
        };
        let result = result.or_else(|| self.by_length()).unwrap_or_else(|| Cell::any(self.origin));
        if is_nullable { result.or_null(self.origin) } else { result }
    }

    /// Whether a null operand makes the result null.
    fn is_strict(&self) -> bool {
        match self.operation {
            Operation::Function(function) => function.is_strict(),
            other => !matches!(other, Operation::And | Operation::Or | Operation::Stub(_)),
        }
    }

    /// Returns the outcomes of a comparison that the bounds allow. `results` are those for less,
    /// equal and greater.
    fn compare(&self, results: [bool; 3]) -> Cell {
        let index = |a, b| (cast::compare(a, b, self.args[0].ty) as i8 + 1) as usize;
        let possible = match self.operands[0].bounds().zip(self.operands[1].bounds()) {
            Some(([a_low, a_high], [b_low, b_high])) => index(a_low, b_high)..=index(a_high, b_low),
            None => 0..=2,
        };
        Cell::one_of(possible.map(|at| results[at].into()).collect(), self.origin)
    }

    /// Whether this calls one of the functions, and only its first argument is open.
    fn is_call_of(&self, functions: &[&str]) -> bool {
        let Operation::Function(function) = self.operation else { return false };
        functions.contains(&function.name())
            && self.operands[1..].iter().all(|cell| cell.exact().is_some())
    }

    /// Evaluates a call on a value whose elements are in unknown order, if that order cannot
    /// matter.
    fn of_permutation(&self) -> Option<Cell> {
        let Possible::Permutation(example) = self.operands[0].possible()? else { return None };
        let result =
            self.call.eval(&Vec::from_iter(self.operands.iter().map(Cell::example))).ok()?;
        match self.operation {
            Operation::Cast { .. } if result == *example => Some(self.operands[0].clone()),
            _ => self.is_call_of(&ORDER_FREE).then_some(Cell::Exact(result)),
        }
    }

    /// Returns any collection of a bounded length, or null.
    fn by_length(&self) -> Option<Cell> {
        let length = match self.operands[0].possible()? {
            Possible::Permutation(Value::Str(text)) if self.is_call_of(&["SPLIT"]) => {
                text.len() + 1
            }
            _ if self.is_call_of(&NOT_GROWING) => self.operands[0].max_length()?,
            _ => return None,
        };
        Some(Cell::open(Possible::Collection(length), self.origin).or_null(self.origin))
    }

    /// Evaluates an operation whose extremes are at the bounds of its operands.
    fn by_bounds(&self) -> Option<Cell> {
        let ends =
            |cell: &Cell| Some(Cell::one_of(cell.bounds()?.map(Value::clone).into(), self.origin));
        let corners = combinations(&self.operands.iter().map(ends).collect::<Option<Vec<_>>>()?)?;
        if !self.is_monotonic() || corners.iter().any(|corner| self.can_wrap(corner)) {
            return None;
        }
        let results = corners.iter().map(|corner| self.call.eval(corner).ok());
        let results = results.collect::<Option<Vec<_>>>()?;
        Some(Cell::between(
            results.iter().min()?.clone(),
            results.iter().max()?.clone(),
            self.origin,
        ))
    }

    fn is_monotonic(&self) -> bool {
        let has_one_sign = |at: usize| {
            let number = |value| cast::to_float(value, self.args[at].ty);
            self.operands[at]
                .bounds()
                .is_some_and(|[low, high]| number(low) > 0.0 || number(high) < 0.0)
        };
        let [from, to] = [self.args[0].ty, self.call.ty];
        match self.operation {
            Operation::Arithmetic(Arithmetic::Remainder) => false,
            Operation::Arithmetic(Arithmetic::Divide) => has_one_sign(1),
            Operation::Arithmetic(_) | Operation::Negate | Operation::RoundTime { .. } => true,
            Operation::Cast { .. } => {
                from.is_number() && to.is_number()
                    || from.is_timestamp() && (to.is_timestamp() || to == SqlType::Date)
            }
            _ => self.is_call_of(&RISING) || self.is_call_of(&["ABS"]) && has_one_sign(0),
        }
    }

    /// Whether an integer result may wrap around for these operands, which would break
    /// monotonicity.
    fn can_wrap(&self, corner: &[Value]) -> bool {
        let size = |(value, arg): (&Value, &Expression)| cast::to_float(value, arg.ty).abs();
        let sizes = corner.iter().zip(self.args).map(size);
        let is_product = *self.operation == Operation::Arithmetic(Arithmetic::Times);
        !is_in_range(if is_product { sizes.product() } else { sizes.sum() }, self.call.ty)
    }

    /// Returns any value but null, for an operation that makes no null of its own.
    fn not_null(&self) -> Option<Cell> {
        let is_total = match self.operation {
            Operation::Cast { is_try } => !is_try && !self.args[0].ty.is_text(),
            other => matches!(other, Operation::Arithmetic(_) | Operation::Shift { .. }),
        };
        let can_overflow = matches!(self.call.ty, SqlType::Decimal(..));
        (is_total && !can_overflow).then(|| Cell::open(Possible::Any, self.origin))
    }
}
