//! Aggregate functions, with support for retraction.
//!
//! Each call has one accumulator, called its *state*, which is a `Value` that starts as null. A row
//! is added with a `delta` of 1, and retracted with -1. `update_one` first tries the fast paths in
//! `update_in_place`; `update_call` is the general case.

use std::sync::Arc;

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;

use crate::environment::FixedEnvironment;
use crate::expression::{Expression, eval_arithmetic};
use crate::scalar::{bitmap, json};
use crate::types::{Arithmetic, STRING, SqlType};
use crate::{cast, decimal};

mod counted;

/// An aggregate function, or a ranking function that requires `OVER`.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Aggregate {
    Count,
    Sum,
    Average,
    Minimum,
    Maximum,
    FirstValue,
    LastValue,
    /// `LISTAGG`: concatenates all values with a separator.
    ListAgg,
    /// `ARRAY_AGG`: all values, including nulls.
    ArrayAgg,
    /// `COLLECT`: a map from each value to its count.
    Collect,
    /// `JSON_ARRAYAGG` of JSON texts.
    JsonArray,
    /// `JSON_OBJECTAGG` of arrays that hold a key and a JSON text.
    JsonObject,
    /// Variance, or standard deviation if `root` is set.
    Variance {
        root: bool,
        /// Whether to divide by `n - 1` instead of `n`.
        sample: bool,
        /// Whether it is `(SUM(x * x) - SUM(x) * SUM(x) / n) / n` in integers. The inner division
        /// rounds the squared deviations up.
        by_sums: bool,
    },
    /// `PERCENTILE` of numbers, or of rows of a number and its frequency. The second argument is a
    /// literal: a fraction, or an array of them.
    Percentile,
    /// `BITMAP_OR_AGG`, `BITMAP_OR_CARDINALITY_AGG` and the related functions.
    Bitmap {
        merge: BitmapMerge,
        is_cardinality: bool,
    },
    RowNumber,
    Rank,
    DenseRank,
    /// The value from this number of rows earlier, or else the optional second argument.
    Lag(usize),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BitmapMerge {
    /// Collects integers. The others combine bitmaps.
    Build,
    And,
    Or,
    Xor,
}

#[derive(Clone, PartialEq, Debug)]
pub struct AggregateCall {
    pub function: Aggregate,
    /// The arguments. For `LISTAGG`, the second is the separator.
    pub args: Vec<Expression>,
    pub distinct: bool,
    pub filter: Option<Expression>,
    pub ty: SqlType,
}

impl Aggregate {
    /// Returns a name that functions share only if their accumulators are the same.
    pub fn accumulator_name(self) -> &'static str {
        match self {
            Aggregate::Count => "COUNT",
            Aggregate::Sum => "SUM",
            Aggregate::Average => "AVG",
            Aggregate::Minimum => "MIN",
            Aggregate::Maximum => "MAX",
            Aggregate::FirstValue => "FIRST_VALUE",
            Aggregate::LastValue => "LAST_VALUE",
            Aggregate::ListAgg => "LISTAGG",
            Aggregate::ArrayAgg => "ARRAY_AGG",
            Aggregate::Collect => "COLLECT",
            Aggregate::JsonArray => "JSON_ARRAYAGG",
            Aggregate::JsonObject => "JSON_OBJECTAGG",
            Aggregate::Variance { .. } => "VARIANCE",
            Aggregate::Percentile => "PERCENTILE",
            Aggregate::Bitmap { merge: BitmapMerge::Build, .. } => "BITMAP_BUILD_AGG",
            Aggregate::Bitmap { merge: BitmapMerge::And, .. } => "BITMAP_AND_AGG",
            Aggregate::Bitmap { merge: BitmapMerge::Or, .. } => "BITMAP_OR_AGG",
            Aggregate::Bitmap { merge: BitmapMerge::Xor, .. } => "BITMAP_XOR_AGG",
            Aggregate::RowNumber => "ROW_NUMBER",
            Aggregate::Rank => "RANK",
            Aggregate::DenseRank => "DENSE_RANK",
            Aggregate::Lag(_) => "LAG",
        }
    }

    /// Returns the function with this name, and its minimum and maximum number of arguments.
    pub fn find(name: &str) -> Option<(Aggregate, usize, usize)> {
        let variance = |root, sample| Aggregate::Variance { root, sample, by_sums: false };
        let bitmap = |merge, is_cardinality| (Aggregate::Bitmap { merge, is_cardinality }, 1, 1);
        Some(match name.to_ascii_uppercase().as_str() {
            "COUNT" => (Aggregate::Count, 0, 1),
            "SUM" => (Aggregate::Sum, 1, 1),
            "AVG" => (Aggregate::Average, 1, 1),
            "MIN" => (Aggregate::Minimum, 1, 1),
            "MAX" => (Aggregate::Maximum, 1, 1),
            "FIRST_VALUE" => (Aggregate::FirstValue, 1, 1),
            "LAST_VALUE" => (Aggregate::LastValue, 1, 1),
            "LISTAGG" => (Aggregate::ListAgg, 1, 2),
            "ARRAY_AGG" => (Aggregate::ArrayAgg, 1, 1),
            "COLLECT" => (Aggregate::Collect, 1, 1),
            "JSON_ARRAYAGG" => (Aggregate::JsonArray, 1, 1),
            "JSON_OBJECTAGG" => (Aggregate::JsonObject, 1, 1),
            "STDDEV_POP" => (variance(true, false), 1, 1),
            "STDDEV_SAMP" | "STDDEV" => (variance(true, true), 1, 1),
            "VAR_POP" => (variance(false, false), 1, 1),
            "VAR_SAMP" | "VARIANCE" => (variance(false, true), 1, 1),
            "PERCENTILE" => (Aggregate::Percentile, 2, 3),
            "BITMAP_BUILD_AGG" => bitmap(BitmapMerge::Build, false),
            "BITMAP_BUILD_CARDINALITY_AGG" => bitmap(BitmapMerge::Build, true),
            "BITMAP_AND_AGG" => bitmap(BitmapMerge::And, false),
            "BITMAP_AND_CARDINALITY_AGG" => bitmap(BitmapMerge::And, true),
            "BITMAP_OR_AGG" => bitmap(BitmapMerge::Or, false),
            "BITMAP_OR_CARDINALITY_AGG" => bitmap(BitmapMerge::Or, true),
            "BITMAP_XOR_AGG" => bitmap(BitmapMerge::Xor, false),
            "BITMAP_XOR_CARDINALITY_AGG" => bitmap(BitmapMerge::Xor, true),
            "ROW_NUMBER" => (Aggregate::RowNumber, 0, 0),
            "RANK" => (Aggregate::Rank, 0, 0),
            "DENSE_RANK" => (Aggregate::DenseRank, 0, 0),
            "LAG" => (Aggregate::Lag(1), 1, 3),
            _ => return None,
        })
    }

    /// Whether the function is valid only with `OVER`.
    pub fn is_ranking(self) -> bool {
        matches!(
            self,
            Aggregate::RowNumber | Aggregate::Rank | Aggregate::DenseRank | Aggregate::Lag(_)
        )
    }

    /// Whether the result is built from a list of all values.
    pub fn collects(self) -> bool {
        use Aggregate::{ArrayAgg, Collect, JsonArray, JsonObject};
        matches!(self, ArrayAgg | Collect | JsonArray | JsonObject)
    }

    /// Whether the accumulator counts the occurrences of each value, even without retractions.
    pub fn counts_values(self) -> bool {
        matches!(self, Aggregate::Percentile | Aggregate::Bitmap { .. })
    }

    /// Returns the result type, or `None` if the function does not accept the argument type.
    pub fn result_type(self, arg: Option<SqlType>) -> Option<SqlType> {
        match (self, arg) {
            (Aggregate::Count, _) => Some(SqlType::BigInt),
            (Aggregate::RowNumber | Aggregate::Rank | Aggregate::DenseRank, _) => {
                Some(SqlType::BigInt)
            }
            (Aggregate::Sum, Some(SqlType::Decimal(_, scale))) => Some(SqlType::Decimal(38, scale)),
            (Aggregate::Average | Aggregate::Variance { .. }, Some(SqlType::Decimal(_, scale))) => {
                Some(SqlType::Decimal(38, scale.max(6)))
            }
            (Aggregate::Minimum | Aggregate::Maximum, Some(ty)) if ty.is_opaque() => None,
            (Aggregate::Percentile, Some(ty)) => ty.is_number().then_some(SqlType::Double),
            (Aggregate::Bitmap { merge, is_cardinality }, Some(ty)) => {
                let fits = match merge {
                    BitmapMerge::Build => bitmap::is_member_type(ty),
                    _ => ty == SqlType::Bitmap,
                };
                fits.then_some(if is_cardinality { SqlType::BigInt } else { SqlType::Bitmap })
            }
            (Aggregate::Sum | Aggregate::Average | Aggregate::Variance { .. }, Some(ty)) => {
                Some(ty).filter(|ty| ty.is_number())
            }
            (Aggregate::ListAgg, Some(ty)) => ty.is_text().then_some(STRING),
            (Aggregate::ArrayAgg, Some(ty)) => Some(SqlType::array(ty)),
            (Aggregate::Collect, Some(ty)) => Some(SqlType::map(ty, SqlType::Int)),
            (Aggregate::JsonArray | Aggregate::JsonObject, _) => Some(STRING),
            (_, ty) => ty,
        }
    }
}

/// The aggregate calls of an operator, with the logic that updates their state.
///
/// The state of `SUM` and `AVG` is the list `[count, sum]`. That of a `DISTINCT` call is the list
/// of the function's own state and the counts of the values, as `update_count` keeps them.
#[derive(Clone, PartialEq, Debug)]
pub struct Accumulators {
    pub calls: Arc<[AggregateCall]>,
    /// Whether the input has retractions. If so, `MIN`, `MAX`, `FIRST_VALUE`, `LAST_VALUE` and
    /// `LISTAGG` store all values.
    pub has_retractions: bool,
}

/// Returns the list in `state`, first replacing any other value with an empty list.
#[inline]
pub fn list_mut(state: &mut Value) -> &mut Vec<Value> {
    if !matches!(state, Value::List(_)) {
        state.set(Value::List(Arc::default()));
    }
    match state {
        Value::List(items) => Arc::make_mut(items),
        _ => unreachable!("it is a list now"),
    }
}

/// Adds `delta` to the count of `value` in a flat list of (value, count) pairs sorted by value.
/// Returns the new count.
fn update_count(counts: &mut Vec<Value>, value: &Value, ty: SqlType, delta: i64) -> i64 {
    let (mut low, mut high) = (0, counts.len() / 2);
    while low < high {
        let middle = low.midpoint(high);
        if cast::compare(&counts[2 * middle], value, ty).is_lt() {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    let index = 2 * low;
    if counts.get(index).is_none_or(|stored| cast::compare(stored, value, ty).is_ne()) {
        counts.splice(index..index, [value.clone(), delta.into()]);
        return delta;
    }
    let count = counts[index + 1].as_int().unwrap_or(0) + delta;
    if count == 0 {
        counts.drain(index..index + 2);
    } else {
        counts[index + 1] = count.into();
    }
    count
}

/// Adds or retracts a value of `MIN` or `MAX` in a list of (value, count) pairs. If the list has an
/// odd length, its last item is the `[result, size]` that [`Accumulators::store_result`] appends,
/// which is updated too.
fn update_extreme(call: &AggregateCall, counts: &mut Vec<Value>, value: &Value, delta: i64) {
    let stored = if counts.len() % 2 == 1 { counts.pop() } else { None };
    let count = update_count(counts, value, call.args[0].ty, delta);
    let Some([result, Value::Int(size)]) = stored.as_ref().map(Value::items) else { return };
    let (mut result, mut size) = (result.clone(), *size);
    let is_minimum = call.function == Aggregate::Minimum;
    let order = (size > 0).then(|| cast::compare(value, &result, call.args[0].ty));
    if delta > 0 {
        if order.is_none_or(|order| if is_minimum { order.is_lt() } else { order.is_gt() }) {
            result = value.clone();
        }
        size += i64::from(count == 1);
    } else if count == 0 {
        size -= 1;
        if order.is_some_and(|order| order.is_eq()) {
            // Flink also returns a value whose count is negative.
            match counts.get(if is_minimum { 0 } else { counts.len().saturating_sub(2) }) {
                Some(next) => result = next.clone(),
                None => size = 0,
            }
        }
    }
    counts.push(cast::list([if size > 0 { result } else { Value::Null }, size.into()]));
}

/// Checks the key of a new member of `JSON_OBJECTAGG`.
fn check_new_key(members: &[Value], member: &Value) -> Outcome {
    let key = member.items().first();
    match key.and_then(Value::as_str) {
        None => Err(ComponentError("a key of JSON_OBJECTAGG is null".into())),
        Some(name) if members.iter().any(|other| other.items().first() == key) => {
            Err(ComponentError(format!("JSON_OBJECTAGG has the key '{name}' twice")))
        }
        Some(_) => Ok(()),
    }
}

impl Accumulators {
    pub fn initial_states(&self) -> Vec<Value> {
        vec![Value::Null; self.calls.len()]
    }

    /// Accumulates a row, or retracts it if `adds` is false.
    #[inline]
    pub fn update(&self, states: &mut [Value], row: &[Value], adds: bool) -> Outcome {
        for (call, state) in self.calls.iter().zip(states) {
            self.update_one(call, state, row, adds)?;
        }
        Ok(())
    }

    #[inline(always)]
    fn update_one(
        &self,
        call: &AggregateCall,
        state: &mut Value,
        row: &[Value],
        adds: bool,
    ) -> Outcome {
        let value = match call.args.first() {
            Some(arg) => arg.as_column().map_or(&Value::Null, |at| &row[at]),
            None => &Value::Bool(true),
        };
        // The fast path needs a non-null column, or no argument as in `COUNT(*)`. Any other
        // expression reads as null here, and is evaluated in the slow path.
        let is_plain = call.filter.is_none() && !call.distinct && !matches!(value, Value::Null);
        match is_plain && self.update_in_place(call, state, value, if adds { 1 } else { -1 }) {
            true => Ok(()),
            false => self.update_evaluated(call, state, row, adds),
        }
    }

    /// The slow path of `update_one`: evaluates the filter and the argument, and handles
    /// `DISTINCT`.
    #[inline(never)]
    fn update_evaluated(
        &self,
        call: &AggregateCall,
        state: &mut Value,
        row: &[Value],
        adds: bool,
    ) -> Outcome {
        if let Some(filter) = &call.filter
            && !filter.holds(row)?
        {
            return Ok(());
        }
        let mut spare = None;
        let value = match call.args.first() {
            Some(arg) => arg.eval_ref(row, &FixedEnvironment, &mut spare)?,
            None => &Value::Bool(true),
        };
        if *value == Value::Null && call.function != Aggregate::ArrayAgg {
            return Ok(());
        }
        let delta = if adds { 1 } else { -1 };
        if !call.distinct {
            if !self.update_in_place(call, state, value, delta) {
                self.update_call(call, state, value.clone(), delta)?;
            }
            return Ok(());
        }
        let distinct_state = list_mut(state);
        distinct_state.resize(2, Value::Null);
        let count = update_count(list_mut(&mut distinct_state[1]), value, call.args[0].ty, delta);
        // Only the first copy of a value is added, and only the last one is retracted.
        if count == i64::from(adds) {
            self.update_call(call, &mut distinct_state[0], value.clone(), delta)?;
        }
        Ok(())
    }

    /// As [`Self::update`], but the calls of `MIN` and `MAX` at `monotonic` ignore retractions.
    #[inline]
    pub fn update_monotonic(
        &self,
        monotonic: &[usize],
        states: &mut [Value],
        row: &[Value],
        adds: bool,
    ) -> Outcome {
        if monotonic.is_empty() {
            return self.update(states, row, adds);
        }
        for (index, (call, state)) in self.calls.iter().zip(states).enumerate() {
            let is_monotonic = monotonic.contains(&index);
            if adds || !is_monotonic {
                self.update_one(call, state, row, adds)?;
            }
            // Without retractions only the extreme value matters, so drop the other counts.
            if is_monotonic && state.items().len() > 2 {
                *state = cast::list([self.result(call, state), 1.into()]);
            }
        }
        Ok(())
    }

    /// Handles the frequent cases of [`Self::update_call`] in place. Returns false for all others.
    #[inline(always)]
    fn update_in_place(
        &self,
        call: &AggregateCall,
        state: &mut Value,
        value: &Value,
        delta: i64,
    ) -> bool {
        let Value::Int(result) = state else { return self.update_other(call, state, value, delta) };
        match (call.function, value) {
            (Aggregate::Count, _) => *result += delta,
            (Aggregate::Minimum, Value::Int(new)) => *result = *new.min(result),
            (Aggregate::Maximum, Value::Int(new)) => *result = *new.max(result),
            _ => return false,
        }
        true
    }

    /// As [`Self::update_in_place`], for states that are not integers: a new accumulator, and those
    /// of `SUM` and `AVG`.
    fn update_other(
        &self,
        call: &AggregateCall,
        state: &mut Value,
        value: &Value,
        delta: i64,
    ) -> bool {
        if matches!(state, Value::Null) {
            let first = match (call.function, value) {
                (Aggregate::Count, _) => delta,
                (Aggregate::Minimum | Aggregate::Maximum, Value::Int(new))
                    if !self.has_retractions =>
                {
                    *new
                }
                _ => return false,
            };
            state.set(Value::Int(first));
            return true;
        }
        match (call.function, state, value) {
            (Aggregate::Sum | Aggregate::Average, Value::List(fields), Value::Float(new))
                if matches!(call.sum_type(), SqlType::Double) && !new.is_nan() =>
            {
                let [Value::Int(count), Value::Float(sum)] = &mut Arc::make_mut(fields)[..] else {
                    return false;
                };
                *count += delta;
                *sum = if delta > 0 { *sum + new } else { *sum - new };
            }
            (Aggregate::Sum | Aggregate::Average, Value::List(fields), Value::Int(new))
                if call.ty.is_integer() =>
            {
                let [Value::Int(count), Value::Int(sum)] = &mut Arc::make_mut(fields)[..] else {
                    return false;
                };
                *count += delta;
                *sum = call.sum_type().wrap(sum.wrapping_add(new.wrapping_mul(delta)));
            }
            // A decimal sum with the scale of its terms and at least 19 digits: any result that
            // fits an `i64` also fits the type.
            (Aggregate::Sum | Aggregate::Average, Value::List(fields), Value::Int(new))
                if matches!((call.sum_type(), call.args[0].ty),
                    (SqlType::Decimal(19.., a), SqlType::Decimal(_, b)) if a == b) =>
            {
                let [Value::Int(count), Value::Int(sum)] = &mut Arc::make_mut(fields)[..] else {
                    return false;
                };
                let total = new.checked_mul(delta).and_then(|term| sum.checked_add(term));
                let Some(total) = total else { return false };
                (*count, *sum) = (*count + delta, total);
            }
            _ => return false,
        }
        true
    }

    /// Adds (`delta` is 1) or retracts (-1) one value, for any function.
    fn update_call(
        &self,
        call: &AggregateCall,
        state: &mut Value,
        value: Value,
        delta: i64,
    ) -> Outcome {
        let arg_type = call.args.first().map_or(SqlType::Null, |arg| arg.ty);
        match call.function {
            Aggregate::Count => *state = (state.as_int().unwrap_or(0) + delta).into(),
            Aggregate::Sum | Aggregate::Average => {
                let ty = call.sum_type();
                let op = if delta > 0 { Arithmetic::Plus } else { Arithmetic::Minus };
                let fields = list_mut(state);
                if fields.is_empty() {
                    fields.extend([0.into(), cast::from_float(0.0, ty)]);
                }
                fields[0] = (fields[0].as_int().unwrap_or(0) + delta).into();
                // A decimal that overflows is null, and stays so: a partial sum would look right.
                if fields[1] != Value::Null {
                    fields[1] = eval_arithmetic(op, &fields[1], ty, &value, arg_type, ty)?;
                }
            }
            Aggregate::Variance { .. } => {
                // Welford's algorithm: count, mean, and sum of squared deviations from the mean.
                let (value, weight) = (cast::to_float(&value, arg_type), delta as f64);
                let fields = list_mut(state);
                fields.resize(3, 0.0.into());
                let [count, old_mean, squares] =
                    [0, 1, 2].map(|index| fields[index].as_float().unwrap_or(0.0));
                let count = count + weight;
                let difference = value - old_mean;
                let mean = if count == 0.0 { 0.0 } else { old_mean + weight * difference / count };
                let squares = squares + weight * difference * (value - mean);
                *fields = vec![count.into(), mean.into(), squares.into()];
            }
            Aggregate::Minimum | Aggregate::Maximum if self.has_retractions => {
                update_extreme(call, list_mut(state), &value, delta);
            }
            Aggregate::Minimum | Aggregate::Maximum => {
                let order = cast::compare(&value, state, arg_type);
                let wins =
                    if call.function == Aggregate::Minimum { order.is_lt() } else { order.is_gt() };
                if *state == Value::Null || wins {
                    *state = value;
                }
            }
            function if function.counts_values() => {
                update_count(list_mut(state), &value, arg_type, delta);
            }
            function if self.has_retractions || function.collects() => {
                let values = list_mut(state);
                if function == Aggregate::JsonObject && delta > 0 {
                    check_new_key(values, &value)?;
                }
                if delta > 0 {
                    values.push(value);
                } else if let Some(index) = values.iter().position(|other| *other == value) {
                    values.remove(index);
                }
            }
            Aggregate::FirstValue if *state != Value::Null => {}
            Aggregate::ListAgg => match state {
                Value::Str(before) => {
                    let text =
                        format!("{before}{}{}", call.separator(), cast::to_text(&value, arg_type));
                    *state = text.into();
                }
                _ => *state = value,
            },
            _ => *state = value,
        }
        Ok(())
    }

    /// Adds the rows of other accumulators. See [`AggregateCall::merges_slices`].
    pub fn merge(&self, states: &mut [Value], others: &[Value]) -> Outcome {
        let int = |value: &Value| value.as_int().unwrap_or(0);
        for ((call, state), other) in self.calls.iter().zip(states).zip(others) {
            // Fast path for integer states. `other` serves as both the value, for `MIN` and `MAX`,
            // and the delta, for `COUNT`.
            if let (Value::Int(_), &Value::Int(rows)) = (&*state, other)
                && self.update_in_place(call, state, other, rows)
            {
                continue;
            }
            let parts = other.items();
            match call.function {
                _ if *other == Value::Null => {}
                _ if *state == Value::Null => state.clone_from(other),
                _ if call.distinct => {
                    let fields = list_mut(state);
                    for [value, added] in parts[1].items().as_chunks().0 {
                        let (counts, added) = (list_mut(&mut fields[1]), int(added));
                        let count = update_count(counts, value, call.args[0].ty, added);
                        let (was_present, is_present) = (count > added, count > 0);
                        if is_present != was_present {
                            self.update_call(call, &mut fields[0], value.clone(), added.signum())?;
                        }
                    }
                }
                Aggregate::Sum | Aggregate::Average => {
                    let (fields, ty) = (list_mut(state), call.sum_type());
                    fields[0] = (int(&fields[0]) + int(&parts[0])).into();
                    fields[1] = match (&fields[1], &parts[1]) {
                        (Value::Null, _) | (_, Value::Null) => Value::Null,
                        (a, b) => eval_arithmetic(Arithmetic::Plus, a, ty, b, ty, ty)?,
                    };
                }
                Aggregate::Minimum | Aggregate::Maximum if self.has_retractions => {
                    for [value, added] in parts.as_chunks().0 {
                        update_count(list_mut(state), value, call.args[0].ty, int(added));
                    }
                }
                _ => self.update_call(call, state, other.clone(), 1)?,
            }
        }
        Ok(())
    }

    /// Appends the result and the number of values to the counts of `MIN` or `MAX`. As in Flink,
    /// both are then updated with each row, and outlive the counts that expire.
    pub fn store_result(&self, call: &AggregateCall, state: &mut Value) {
        if state.items().len().is_multiple_of(2) {
            let size = state.items().chunks(2).filter(|pair| pair[1] > Value::Int(0)).count();
            let stored = cast::list([self.result(call, state), Value::Int(size as i64)]);
            list_mut(state).push(stored);
        }
    }

    /// Forgets all copies of a stored value.
    pub fn forget(&self, call: &AggregateCall, state: &mut Value, value: &Value) {
        let counts = match state {
            Value::Null => return,
            _ if call.lists_state(self.has_retractions) => {
                return list_mut(state).retain(|other| other != value);
            }
            _ if call.distinct => list_mut(&mut list_mut(state)[1]),
            _ => list_mut(state),
        };
        if let Some(index) = counts.as_chunks().0.iter().position(|[counted, _]| counted == value) {
            counts.drain(2 * index..2 * index + 2);
        }
    }

    /// Returns the current result of each call.
    pub fn results(&self, states: &[Value]) -> Vec<Value> {
        let mut results = Vec::with_capacity(states.len());
        self.push_results(states, &mut results);
        results
    }

    /// Appends the current result of each call to `row`.
    #[inline]
    pub fn push_results(&self, states: &[Value], row: &mut Vec<Value>) {
        for (call, state) in self.calls.iter().zip(states) {
            self.push_result(call, state, row);
        }
    }

    /// Overwrites `results` with the current result of each call.
    #[inline(always)]
    pub fn write_results(&self, states: &[Value], results: &mut [Value]) {
        let accumulators = self.calls.iter().zip(&states[..self.calls.len()]);
        for ((call, state), result) in accumulators.zip(results) {
            self.write_result(call, state, result);
        }
    }

    #[inline(always)]
    fn push_result(&self, call: &AggregateCall, state: &Value, row: &mut Vec<Value>) {
        let index = row.len();
        Value::Int(0).push_to(row);
        self.write_result(call, state, &mut row[index]);
    }

    #[inline(always)]
    fn write_result(&self, call: &AggregateCall, state: &Value, result: &mut Value) {
        match state {
            // An accumulator that is one integer is its own result.
            Value::Int(_) => result.clone_from(state),
            _ => self.write_derived(call, state, result),
        }
    }

    /// Writes the result of a state that is not a plain integer.
    #[inline(never)]
    fn write_derived(&self, call: &AggregateCall, state: &Value, result: &mut Value) {
        match state {
            Value::List(fields) if call.distinct => result.set(self.result(call, &fields[0])),
            Value::List(fields)
                if let (Aggregate::Sum, [Value::Int(1..), sum]) = (call.function, &fields[..]) =>
            {
                result.clone_from(sum)
            }
            _ => result.set(self.result(call, state)),
        }
    }

    /// Appends the result of each call over some rows to `row`.
    pub fn push_results_over<'a>(
        &self,
        rows: impl Iterator<Item = &'a [Value]> + Clone,
        row: &mut Vec<Value>,
    ) -> Outcome {
        for call in self.calls.iter() {
            // A sum of an integer column needs no accumulator on the heap.
            if matches!(call.function, Aggregate::Sum | Aggregate::Average)
                && call.ty.is_integer()
                && !call.distinct
                && call.filter.is_none()
                && let Some(column) = call.args[0].as_column()
            {
                let values = rows.clone().filter_map(|row| row[column].as_int());
                let (count, sum) =
                    values.fold((0, 0), |(count, sum), new| (count + 1, new.wrapping_add(sum)));
                let sum = call.sum_type().wrap(sum);
                match call.function {
                    Aggregate::Sum if count > 0 => Value::Int(sum).push_to(row),
                    _ => call.total(count, &sum.into()).push_to(row),
                }
                continue;
            }
            let mut state = Value::Null;
            rows.clone().try_for_each(|row| self.update_one(call, &mut state, row, true))?;
            self.push_result(call, &state, row);
        }
        Ok(())
    }

    /// Computes the result of a call from its state, which excludes the counts of `DISTINCT`.
    fn result(&self, call: &AggregateCall, state: &Value) -> Value {
        let values = state.items();
        match call.function {
            Aggregate::Count => state.as_int().unwrap_or(0).into(),
            Aggregate::Sum | Aggregate::Average => match values {
                [Value::Int(count), sum] => call.total(*count, sum),
                _ => Value::Null,
            },
            Aggregate::Variance { root, sample, by_sums } => {
                let [Value::Float(count), _, Value::Float(mut squares)] = *values else {
                    return Value::Null;
                };
                let divisor = count - f64::from(u8::from(sample));
                if divisor <= 0.0 {
                    return Value::Null;
                }
                if by_sums {
                    // The product is an integer, apart from rounding.
                    squares = ((squares * count).round() / count).ceil();
                }
                let variance = squares / divisor;
                cast::from_float(if root { variance.sqrt() } else { variance }, call.ty)
            }
            Aggregate::Minimum | Aggregate::Maximum if self.has_retractions => {
                let (pairs, rest) = values.as_chunks();
                if let [stored] = rest {
                    return stored.items()[0].clone();
                }
                let mut present = pairs.iter().filter(|[_, count]| *count > Value::Int(0));
                let extreme = match call.function {
                    Aggregate::Minimum => present.next(),
                    _ => present.next_back(),
                };
                extreme.map_or(Value::Null, |pair| pair[0].clone())
            }
            Aggregate::FirstValue if self.has_retractions => {
                values.first().cloned().unwrap_or(Value::Null)
            }
            Aggregate::LastValue if self.has_retractions => {
                values.last().cloned().unwrap_or(Value::Null)
            }
            Aggregate::ListAgg if self.has_retractions => {
                let texts: Vec<&str> = values.iter().filter_map(Value::as_str).collect();
                if texts.is_empty() { Value::Null } else { texts.join(&call.separator()).into() }
            }
            function if function.counts_values() => {
                let pairs = values.as_chunks().0.iter();
                let counts = pairs.map(|[value, count]| (value, count.as_int().unwrap_or(0)));
                call.result_of_counts(&Vec::from_iter(counts))
            }
            Aggregate::ArrayAgg if values.is_empty() => Value::Null,
            Aggregate::Collect => {
                let mut sorted = values.to_vec();
                sorted.sort();
                let entry = |same: &[Value]| [same[0].clone(), (same.len() as i64).into()];
                cast::list(sorted.chunk_by(Value::eq).map(entry).map(cast::list))
            }
            Aggregate::JsonArray => json::array(values.iter()).into(),
            Aggregate::JsonObject => {
                let members = cast::entries(state);
                json::object(members.filter_map(|(key, value)| key.as_str().zip(value.as_str())))
                    .into()
            }
            _ => state.clone(),
        }
    }
}

impl AggregateCall {
    /// Returns a call without `DISTINCT` and `FILTER`.
    pub fn new(function: Aggregate, arg: Expression, ty: SqlType) -> AggregateCall {
        AggregateCall { function, args: vec![arg], distinct: false, filter: None, ty }
    }

    /// Returns the arguments and the filter.
    pub fn expressions(&self) -> impl Iterator<Item = &Expression> {
        self.args.iter().chain(&self.filter)
    }

    /// Returns the result of `LAG` for a row that has too few rows before it.
    pub fn lag_default(&self, row: &[Value]) -> Outcome<Value> {
        self.args.get(1).map_or(Ok(Value::Null), |default| default.eval(row))
    }

    /// Whether the result is independent of the order of rows.
    pub fn is_commutative(&self) -> bool {
        match self.function {
            Aggregate::Count | Aggregate::Minimum | Aggregate::Maximum => true,
            Aggregate::Collect | Aggregate::JsonObject => true,
            Aggregate::Sum | Aggregate::Average => !self.args[0].ty.is_float(),
            function => function.counts_values(),
        }
    }

    /// Whether the accumulators of slices can be merged into that of a window.
    pub fn merges_slices(&self) -> bool {
        use Aggregate::{Average, Count, Maximum, Minimum, Sum};
        matches!(self.function, Count | Sum | Average | Minimum | Maximum)
    }

    /// Whether Flink computes each result from the stored values, so that expired values drop out.
    pub fn lists_state(&self, has_retractions: bool) -> bool {
        let is_list = self.function == Aggregate::ListAgg && has_retractions;
        !self.distinct && (is_list || self.function == Aggregate::Collect)
    }

    /// Whether Flink can aggregate in two phases.
    pub fn can_merge(&self) -> bool {
        !matches!(self.function, Aggregate::FirstValue | Aggregate::LastValue)
    }

    /// Returns the type in which `SUM` or `AVG` accumulates its sum.
    pub fn sum_type(&self) -> SqlType {
        match (self.function, self.args[0].ty) {
            (Aggregate::Average, ty) if ty.is_integer() => SqlType::BigInt,
            (Aggregate::Average, SqlType::Decimal(_, scale)) => SqlType::Decimal(38, scale),
            (Aggregate::Average, _) => SqlType::Double,
            _ => self.ty,
        }
    }

    fn separator(&self) -> String {
        let given = self.args.get(1).and_then(Expression::as_literal).and_then(Value::as_str);
        given.unwrap_or(",").to_string()
    }

    /// Returns the result of `SUM` or `AVG` from count and sum.
    #[inline]
    fn total(&self, count: i64, sum: &Value) -> Value {
        match self.function {
            _ if count == 0 => Value::Null,
            Aggregate::Sum => sum.clone(),
            _ => self.mean(count, sum),
        }
    }

    /// Computes the average from count and sum. The average of integers is truncated to an integer.
    fn mean(&self, count: i64, sum: &Value) -> Value {
        let ty = self.ty;
        match (self.sum_type(), ty) {
            _ if *sum == Value::Null => Value::Null,
            (SqlType::Decimal(_, from), _) => {
                cast::from_quotient(decimal::unpack(sum), count.into(), from.into(), ty)
            }
            (from, _) if from.is_integer() => {
                ty.wrap(sum.as_int().unwrap_or(0).wrapping_div(count)).into()
            }
            (from, _) => cast::from_float(cast::to_float(sum, from) / count as f64, ty),
        }
    }
}
