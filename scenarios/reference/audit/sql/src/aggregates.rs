//! Reference implementations of the aggregate functions, over a multiset of rows.
//!
//! As in Flink, an unmatched retraction counts as a negative copy. Sums and variances are folded in
//! arrival order, which defines their rounding.
//!
//! A *call* is one aggregate of a query, such as `SUM(v)`. A `Group` holds the state of all calls
//! for one key or window, and the operator models compute their expected results with it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Accumulators, Aggregate, AggregateCall};
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::expression::eval_arithmetic;
use stormglass_sql_functions::scalar::json;
use stormglass_sql_functions::types::{Arithmetic, SqlType};
use stormglass_sql_functions::{cast, decimal};

use crate::chain::satisfies;
use crate::changes::Row;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Calls<'a> {
    pub(crate) list: &'a [AggregateCall],
    /// Whether rows can be retracted. If not, a value that can never be the result is discarded.
    pub(crate) retracts: bool,
}

impl<'a> From<&'a Accumulators> for Calls<'a> {
    fn from(settings: &'a Accumulators) -> Self {
        Calls { list: &settings.calls, retracts: settings.has_retractions }
    }
}

/// The time to live of stored values, as readings of the clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ValueTtl {
    pub(crate) now: i64,
    /// The deadline of a value that is written now.
    pub(crate) deadline: i64,
}

/// The state of all calls over the rows of one group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Group {
    pub(crate) rows: i64,
    /// One for each call, from the first row on.
    arguments: Vec<Arguments>,
}

impl Group {
    /// Adds a row if `weight` is 1, and retracts it if that is -1.
    pub(crate) fn add(&mut self, calls: Calls<'_>, row: &[Value], weight: i64) -> Outcome {
        self.add_expiring(calls, row, weight, None, &[]).map(drop)
    }

    /// Like [`Group::add`], under a time to live. Returns whether any stored value that the row
    /// reads had expired. The calls whose indexes are in `monotonic` ignore retractions.
    pub(crate) fn add_expiring(
        &mut self,
        calls: Calls<'_>,
        row: &[Value],
        weight: i64,
        ttl: Option<ValueTtl>,
        monotonic: &[usize],
    ) -> Outcome<bool> {
        self.rows += weight;
        self.prepare(calls);
        let mut has_expired = false;
        for (index, (call, arguments)) in calls.list.iter().zip(&mut self.arguments).enumerate() {
            let is_monotonic = monotonic.contains(&index);
            if call.function.is_ranking() || is_monotonic && weight < 0 {
                continue;
            }
            let Some(argument) = argument_of(call, row)? else { continue };
            let deadline = ttl.map_or(i64::MAX, |ttl| ttl.deadline);
            let retracts = calls.retracts && !is_monotonic;
            let update = Update { call, retracts, argument, weight, deadline };
            has_expired |= ttl.is_some_and(|ttl| arguments.expire(&update, ttl.now));
            arguments.add(update)?;
        }
        Ok(has_expired)
    }

    /// For calls that list their values, such as `LISTAGG`, removes the expired values and renews
    /// those that `row` writes. Returns whether any had expired.
    pub(crate) fn expire_lists(
        &mut self,
        calls: Calls<'_>,
        row: &[Value],
        weight: i64,
        ttl: ValueTtl,
    ) -> Outcome<bool> {
        self.prepare(calls);
        let mut has_expired = false;
        for (call, Arguments { by_arrival, deadlines, .. }) in
            calls.list.iter().zip(&mut self.arguments)
        {
            if !call.lists_state(calls.retracts)
                || !satisfies(row, call.filter.as_ref(), &FixedEnvironment)?
            {
                continue;
            }
            deadlines.retain(|_, deadline| *deadline > ttl.now);
            let count = by_arrival.len();
            by_arrival.retain(|value| deadlines.contains_key(value));
            has_expired |= by_arrival.len() < count;
            if weight < 0 && call.function == Aggregate::ListAgg {
                deadlines.values_mut().for_each(|deadline| *deadline = ttl.deadline);
            }
            deadlines.insert(call.args[0].eval(row)?, ttl.deadline);
        }
        Ok(has_expired)
    }

    /// Returns the result of one call. Ranking functions need a position, and give null.
    pub(crate) fn result(&self, calls: Calls<'_>, index: usize) -> Value {
        match self.arguments.get(index) {
            Some(arguments) => arguments.result(&calls.list[index]),
            None => Arguments::default().result(&calls.list[index]),
        }
    }

    pub(crate) fn results(&self, calls: Calls<'_>) -> Vec<Value> {
        (0..calls.list.len()).map(|index| self.result(calls, index)).collect()
    }

    /// Returns the values of `head`, followed by the results.
    pub(crate) fn row_after(&self, head: &[Value], calls: Calls<'_>) -> Row {
        head.iter()
            .cloned()
            .chain((0..calls.list.len()).map(|index| self.result(calls, index)))
            .collect()
    }

    fn prepare(&mut self, calls: Calls<'_>) {
        if self.arguments.is_empty() {
            self.arguments = calls.list.iter().map(|_| Arguments::default()).collect();
        }
    }

    /// Returns the results, keeping each `observed` one that a different row order could explain.
    pub(crate) fn results_near(&self, calls: Calls<'_>, observed: &[Value]) -> Vec<Value> {
        let mut results = self.results(calls);
        for (index, (result, observed)) in results.iter_mut().zip(observed).enumerate() {
            if result != observed
                && self.arguments[index].allows(&calls.list[index], result, observed)
            {
                result.clone_from(observed);
            }
        }
        results
    }

    /// Whether a sum overflows in some order of its values. No retraction undoes that.
    pub(crate) fn can_overflow(&self, calls: Calls<'_>) -> bool {
        let mut pairs = self.arguments.iter().zip(calls.list);
        pairs.any(|(arguments, call)| {
            arguments.sum.as_ref().is_some_and(|sum| sum.can_overflow(call))
        })
    }
}

/// The counts, minimums and maximums of inserts that are added to and removed from a [`Group`]
/// together.
#[derive(Clone, Debug, Default)]
pub(crate) struct Summary {
    rows: i64,
    /// By call: its result, if it is covered.
    results: smallvec::SmallVec<Value, 2>,
}

/// Returns the argument of a call, unless its filter rejects the row.
#[inline(always)]
fn argument_of(call: &AggregateCall, row: &[Value]) -> Outcome<Option<Typed>> {
    if !satisfies(row, call.filter.as_ref(), &FixedEnvironment)? {
        return Ok(None);
    }
    Ok(Some(match call.args.first() {
        Some(arg) => Typed { value: arg.eval(row)?, ty: arg.ty },
        None => Typed { value: true.into(), ty: SqlType::Boolean },
    }))
}

impl Summary {
    /// Whether a call needs no more than the summary of its rows.
    pub(crate) fn covers(call: &AggregateCall) -> bool {
        is_extreme(call) || call.function == Aggregate::Count && !call.distinct
    }

    pub(crate) fn add(&mut self, calls: Calls<'_>, row: &[Value]) -> Outcome {
        if self.rows == 0 {
            self.results = calls.list.iter().map(Summary::empty_result).collect();
        }
        self.rows += 1;
        Summary::add_to(&mut self.results, calls.list, row)
    }

    pub(crate) fn empty_result(call: &AggregateCall) -> Value {
        if is_extreme(call) { Value::Null } else { Value::Int(0) }
    }

    /// Adds a row to the results of the covered calls.
    pub(crate) fn add_to(results: &mut [Value], calls: &[AggregateCall], row: &[Value]) -> Outcome {
        for (call, result) in calls.iter().zip(results).filter(|(call, _)| Summary::covers(call)) {
            if !satisfies(row, call.filter.as_ref(), &FixedEnvironment)? {
                continue;
            }
            let Some(argument) = call.args.first() else {
                Summary::merge(call, result, &Value::Int(1));
                continue;
            };
            match argument.eval_ref(row, &FixedEnvironment, &mut None)? {
                Value::Null => {}
                value if is_extreme(call) => Summary::merge(call, result, value),
                _ => Summary::merge(call, result, &Value::Int(1)),
            }
        }
        Ok(())
    }

    /// Adds the result of a covered call over other rows.
    #[inline(always)]
    pub(crate) fn merge(call: &AggregateCall, result: &mut Value, other: &Value) {
        let is_better = match (call.function, &mut *result, other) {
            (Aggregate::Count, Value::Int(count), Value::Int(more)) => return *count += more,
            (Aggregate::Minimum, Value::Int(min), Value::Int(n)) => return *min = (*min).min(*n),
            (Aggregate::Maximum, Value::Int(max), Value::Int(n)) => return *max = (*max).max(*n),
            (_, _, Value::Null) => false,
            (_, Value::Null, _) => true,
            (Aggregate::Minimum, best, _) => cast::compare(other, best, call.args[0].ty).is_lt(),
            (_, best, _) => cast::compare(other, best, call.args[0].ty).is_gt(),
        };
        if is_better {
            result.clone_from(other);
        }
    }
}

impl Group {
    /// Adds or retracts rows for the calls that their summary covers.
    pub(crate) fn add_summary(&mut self, calls: Calls<'_>, rows: &Summary, weight: i64) -> Outcome {
        self.rows += weight * rows.rows;
        self.prepare(calls);
        let pairs = calls.list.iter().zip(&mut self.arguments);
        for ((call, arguments), result) in pairs.zip(&rows.results) {
            if is_extreme(call) {
                let argument = Typed { value: result.clone(), ty: call.args[0].ty };
                arguments.add(Update::non_expiring(call, argument, weight))?;
            } else if let Value::Int(count) = result {
                arguments.count += weight * count;
            }
        }
        Ok(())
    }

    /// Adds or retracts a row for the other calls, after [`Group::add_summary`].
    pub(crate) fn add_uncovered(
        &mut self,
        calls: Calls<'_>,
        row: &[Value],
        weight: i64,
    ) -> Outcome {
        let pairs = calls.list.iter().zip(&mut self.arguments);
        for (call, arguments) in pairs.filter(|(call, _)| !Summary::covers(call)) {
            if let Some(argument) = argument_of(call, row)? {
                arguments.add(Update::non_expiring(call, argument, weight))?;
            }
        }
        Ok(())
    }
}

/// A value that is ordered by its SQL type.
#[derive(Clone, Debug)]
struct Typed {
    value: Value,
    ty: SqlType,
}

impl Ord for Typed {
    fn cmp(&self, other: &Self) -> Ordering {
        cast::compare(&self.value, &other.value, self.ty)
    }
}

impl PartialOrd for Typed {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Typed {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Typed {}

/// The argument of a call for one change.
struct Update<'a> {
    call: &'a AggregateCall,
    retracts: bool,
    argument: Typed,
    weight: i64,
    deadline: i64,
}

impl<'a> Update<'a> {
    /// Creates an update whose value stays until it is retracted.
    fn non_expiring(call: &'a AggregateCall, argument: Typed, weight: i64) -> Self {
        Update { call, retracts: true, argument, weight, deadline: i64::MAX }
    }
}

#[derive(Clone, Copy, Debug)]
struct Copies {
    count: i64,
    deadline: i64,
}

/// The arguments of one call. A function uses only the fields that it needs.
#[derive(Clone, Debug, Default)]
struct Arguments {
    count: i64,
    /// For `DISTINCT`, and for `MIN` and `MAX` with retractions.
    sorted: BTreeMap<Typed, Copies>,
    /// Under a time to live, the result of `MIN` or `MAX` is stored, and holds while `count` > 0.
    stores_extreme: bool,
    /// That stored result, or the result of a call without retractions.
    extreme: Option<Typed>,
    by_arrival: VecDeque<Value>,
    /// The deadlines of these values, if they expire.
    deadlines: BTreeMap<Value, i64>,
    /// For the functions that count values.
    copies: BTreeMap<Value, i64>,
    sum: Option<Sum>,
    mean: f64,
    squared_deviations: f64,
}

fn is_extreme(call: &AggregateCall) -> bool {
    matches!(call.function, Aggregate::Minimum | Aggregate::Maximum)
}

impl Arguments {
    fn add(&mut self, update: Update<'_>) -> Outcome {
        let Update { call, retracts, weight, .. } = update;
        if update.argument.value == Value::Null && call.function != Aggregate::ArrayAgg {
            return Ok(());
        }
        if self.stores_extreme {
            self.update_extreme(&update);
            return Ok(());
        }
        if is_extreme(call) && !retracts {
            let is_minimum = matches!(call.function, Aggregate::Minimum);
            let wanted = if is_minimum { Ordering::Less } else { Ordering::Greater };
            if self.extreme.as_ref().is_none_or(|best| update.argument.cmp(best) == wanted) {
                self.extreme = Some(update.argument);
            }
            return Ok(());
        }
        if (call.distinct || is_extreme(call)) && !self.count_copy(&update) {
            return Ok(());
        }
        self.count += weight;
        let Typed { value, ty } = update.argument;
        match call.function {
            Aggregate::Count | Aggregate::Minimum | Aggregate::Maximum => {}
            Aggregate::Sum | Aggregate::Average => {
                self.sum.get_or_insert_with(|| Sum::zero(call)).add(call, &value, weight)?;
            }
            Aggregate::Variance { .. } => self.add_deviation(cast::to_float(&value, ty), weight),
            function if function.counts_values() => {
                *self.copies.entry(value).or_default() += weight;
                self.copies.retain(|_, copies| *copies != 0);
            }
            _ if weight < 0 => {
                let oldest = self.by_arrival.iter().position(|other| *other == value);
                if let Some(at) = oldest {
                    self.by_arrival.remove(at);
                }
            }
            Aggregate::FirstValue if !retracts && self.count > 1 => {}
            Aggregate::LastValue if !retracts => self.by_arrival = [value].into(),
            Aggregate::JsonObject if !self.is_new_member(&value) => {
                return Err(ComponentError("a key of JSON_OBJECTAGG is null or repeated".into()));
            }
            _ => self.by_arrival.push_back(value),
        }
        Ok(())
    }

    /// Updates the stored result of `MIN` or `MAX`. Flink searches the stored values only when the
    /// last copy of the result is retracted.
    fn update_extreme(&mut self, update: &Update<'_>) {
        let (argument, has_flipped) = (&update.argument, self.count_copy(update));
        self.count += if has_flipped { update.weight } else { 0 };
        let candidates = match self.extreme.as_ref() {
            old if update.weight > 0 => [old, Some(argument)],
            Some(old) if has_flipped && old == argument => {
                [self.sorted.keys().next(), self.sorted.keys().next_back()]
            }
            old => [old, None],
        };
        let candidates = candidates.into_iter().flatten();
        let is_minimum = update.call.function == Aggregate::Minimum;
        let best = if is_minimum { candidates.min() } else { candidates.rev().max() };
        self.extreme = best.filter(|_| self.count > 0).cloned();
        if self.extreme.is_none() {
            self.count = 0;
        }
    }

    /// Counts a value. Returns whether it has appeared or disappeared.
    fn count_copy(&mut self, update: &Update<'_>) -> bool {
        let new = Copies { count: 0, deadline: update.deadline };
        let copies = self.sorted.entry(update.argument.clone()).or_insert(new);
        let (before, after) = (copies.count, copies.count + update.weight);
        copies.count = after;
        // Without retractions, Flink writes a distinct value only once.
        if update.retracts {
            copies.deadline = update.deadline;
        }
        if after == 0 {
            self.sorted.remove(&update.argument);
        }
        (before > 0) != (after > 0)
    }

    /// Applies Welford's recurrence, by which Flink rounds a variance.
    fn add_deviation(&mut self, number: f64, weight: i64) {
        let pull = weight as f64 * (number - self.mean);
        self.mean = if self.count == 0 { 0.0 } else { self.mean + pull / self.count as f64 };
        self.squared_deviations += pull * (number - self.mean);
    }

    /// Whether the key of a `JSON_OBJECTAGG` pair is neither null nor already present.
    fn is_new_member(&self, member: &Value) -> bool {
        let name = &member.items()[0];
        *name != Value::Null && self.by_arrival.iter().all(|other| other.items()[0] != *name)
    }

    /// Forgets the expired values that an update reads. Returns whether there were any.
    fn expire(&mut self, update: &Update<'_>, now: i64) -> bool {
        let (call, stored) = (update.call, self.sorted.len());
        self.stores_extreme = is_extreme(call) && !call.distinct && update.retracts;
        if !self.stores_extreme && (is_extreme(call) || !call.distinct) {
            return false;
        }
        if is_extreme(call) && update.weight < 0 {
            self.sorted.retain(|_, copies| copies.deadline > now);
        } else if self.sorted.get(&update.argument).is_some_and(|entry| entry.deadline <= now) {
            self.sorted.remove(&update.argument);
        }
        self.sorted.len() < stored
    }

    fn result(&self, call: &AggregateCall) -> Value {
        let present = self.sorted.iter().filter(|(_, copies)| copies.count > 0);
        let mut ascending = present.map(|(stored, _)| stored.value.clone());
        let sum = self.sum.as_ref().filter(|sum| self.count != 0 && sum.total != Value::Null);
        let result = match call.function {
            Aggregate::Count => Some(self.count.into()),
            _ if self.stores_extreme || self.extreme.is_some() => {
                self.extreme.as_ref().map(|extreme| extreme.value.clone())
            }
            Aggregate::Minimum => ascending.next(),
            Aggregate::Maximum => ascending.next_back(),
            Aggregate::Sum => sum.map(|sum| sum.total.clone()),
            Aggregate::Average => sum.map(|sum| sum.average(call, self.count)),
            Aggregate::Variance { root, sample, by_sums } => {
                let freedom = self.count - i64::from(sample);
                let (count, exact) = (self.count as f64, self.squared_deviations);
                let squares =
                    if by_sums { ((exact * count).round() / count).ceil() } else { exact };
                let variance = squares / freedom as f64;
                let spread = if root { variance.sqrt() } else { variance };
                (freedom > 0).then(|| cast::from_float(spread, call.ty))
            }
            function if function.counts_values() => {
                let counts = self.copies.iter().map(|(value, copies)| (value, *copies));
                Some(call.result_of_counts(&Vec::from_iter(counts)))
            }
            _ => list_result(call, &self.by_arrival),
        };
        result.unwrap_or(Value::Null)
    }

    /// Whether another order of the same values can give `observed` in place of `result`.
    fn allows(&self, call: &AggregateCall, result: &Value, observed: &Value) -> bool {
        let Some(sum) = self.sum.as_ref().filter(|_| self.count != 0) else {
            // Zero has two signs.
            return cast::compare(result, observed, call.ty).is_eq();
        };
        let (Value::Float(result), Value::Float(observed)) = (result, observed) else {
            return sum.can_overflow(call) && [result, observed].contains(&&Value::Null);
        };
        let epsilon = if call.ty == SqlType::Float { f32::EPSILON.into() } else { f64::EPSILON };
        let divisor = if call.function == Aggregate::Average { self.count.abs() } else { 1 };
        // The worst-case rounding error of adding the terms in any order.
        let bound = (sum.terms + 1) as f64 * epsilon * sum.magnitude / divisor as f64;
        sum.can_overflow(call) || (result - observed).abs() <= bound
    }
}

/// Returns the result of a function of the values in the order of their arrival.
fn list_result(call: &AggregateCall, values: &VecDeque<Value>) -> Option<Value> {
    Some(match call.function {
        Aggregate::Collect => {
            let mut counts = BTreeMap::<&Value, i64>::new();
            values.iter().for_each(|value| *counts.entry(value).or_default() += 1);
            let entries = counts.into_iter().map(|(value, count)| [value.clone(), count.into()]);
            cast::list(entries.map(cast::list))
        }
        Aggregate::JsonArray => json::array(values.iter()).into(),
        Aggregate::JsonObject => {
            let members = values.iter().map(Value::items);
            json::object(members.filter_map(|pair| pair[0].as_str().zip(pair[1].as_str()))).into()
        }
        Aggregate::FirstValue => values.front()?.clone(),
        Aggregate::LastValue => values.back()?.clone(),
        Aggregate::ArrayAgg if !values.is_empty() => cast::list(values.iter().cloned()),
        Aggregate::ListAgg if !values.is_empty() => {
            let separator = call.args.get(1).and_then(|arg| arg.as_literal()?.as_str());
            let texts = Vec::from_iter(values.iter().filter_map(Value::as_str));
            texts.join(separator.unwrap_or(",")).into()
        }
        _ => return None,
    })
}

#[derive(Clone, Debug)]
struct Sum {
    /// Null after a decimal has overflowed.
    total: Value,
    terms: u64,
    /// The sum of the absolute values of all terms; for a decimal, in units of its last digit.
    magnitude: f64,
}

/// Returns the type in which `SUM` or `AVG` adds.
fn total_type(call: &AggregateCall) -> SqlType {
    match call.args[0].ty {
        _ if call.function == Aggregate::Sum => call.ty,
        SqlType::Decimal(_, scale) => SqlType::Decimal(38, scale),
        ty if ty.is_integer() => SqlType::BigInt,
        _ => SqlType::Double,
    }
}

impl Sum {
    fn zero(call: &AggregateCall) -> Sum {
        Sum { total: cast::from_float(0.0, total_type(call)), terms: 0, magnitude: 0.0 }
    }

    fn add(&mut self, call: &AggregateCall, value: &Value, weight: i64) -> Outcome {
        let (from, to) = (call.args[0].ty, total_type(call));
        let operation = if weight > 0 { Arithmetic::Plus } else { Arithmetic::Minus };
        if self.total != Value::Null {
            self.total = eval_arithmetic(operation, &self.total, to, value, from, to)?;
        }
        self.terms += 1;
        self.magnitude += match value {
            Value::Float(number) => number.abs(),
            exact => decimal::unpack(exact).unsigned_abs() as f64,
        };
        Ok(())
    }

    fn average(&self, call: &AggregateCall, count: i64) -> Value {
        match (&self.total, total_type(call)) {
            (total, SqlType::Decimal(_, scale)) => {
                let (units, digits) = decimal::divide(decimal::unpack(total), count.into());
                cast::from_exact(units, digits + i32::from(scale), call.ty)
            }
            (Value::Int(total), _) => call.ty.wrap(total.wrapping_div(count)).into(),
            (total, ty) => cast::from_float(cast::to_float(total, ty) / count as f64, call.ty),
        }
    }

    fn can_overflow(&self, call: &AggregateCall) -> bool {
        match total_type(call) {
            // A decimal has 38 digits, and the magnitude is rounded.
            SqlType::Decimal(..) => self.magnitude > 0.99e38,
            SqlType::Float => !(self.magnitude as f32).is_finite(),
            _ => !self.magnitude.is_finite(),
        }
    }
}
