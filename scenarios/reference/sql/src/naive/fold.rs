//! Evaluates aggregate functions from their definitions, over rows that may be optional and cells
//! that may allow several values (*open* cells).
//!
//! Part of the reference evaluator. An `Aggregator` describes one call, and a `Fold` accumulates
//! rows (*lines*) for it. The result is a cell that covers every choice of rows and values.

use std::cell::RefCell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use stormglass_api::value::Value;
use stormglass_sql_functions::aggregate::{Aggregate, AggregateCall};
use stormglass_sql_functions::cast;
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::scalar::json;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_syntax::TextRange;

use super::context::Context;
use super::formula::{Formula, all_hold};
use super::sums::{ExactSum, FloatSum, Rounding, Spread, average};
use crate::batch_result::QueryLosses;
use crate::cell::{Cell, NULL, OpenCause, Origin, Possible};
use crate::line::{Line, Truth};

/// A call of an aggregate function.
#[derive(Clone)]
pub(super) struct Aggregator {
    pub(super) call: AggregateCall,
    pub(super) argument: Formula,
    /// The result of `LAG` for a line with too few lines before it.
    pub(super) default: Formula,
    pub(super) filter: Vec<Formula>,
    pub(super) rounding: Rounding,
    /// The reason why the result can be open although all lines are exact.
    origin: Origin,
    location: TextRange,
    pub(super) losses: Rc<RefCell<QueryLosses>>,
    /// Number of windows that share the current result.
    pub(super) copies: std::cell::Cell<u64>,
}

/// The result of [`Aggregator::of_exact`] for the last range of a list of lines.
#[derive(Clone, Default)]
pub(super) struct Visited {
    range: Range<usize>,
    /// Number of values that are not null.
    count: i64,
    /// The last line with the result of `MIN` or `MAX`.
    best: Option<usize>,
}

impl Visited {
    /// Whether a range only loses lines at the start, but not the best, and gains some at the end.
    fn can_slide_to(&self, range: &Range<usize>) -> bool {
        self.range.contains(&range.start)
            && self.range.end <= range.end
            && self.best.is_none_or(|best| range.contains(&best))
    }
}

impl Context<'_> {
    pub(super) fn aggregator(&self, call: AggregateCall, location: &TextRange) -> Aggregator {
        let every_row = Expression::literal(true, SqlType::Boolean);
        let cause = match call.function {
            Aggregate::Sum | Aggregate::Average | Aggregate::Variance { .. } => OpenCause::Rounding,
            _ => OpenCause::ArrivalOrder,
        };
        Aggregator {
            argument: self.formula(call.args.first().unwrap_or(&every_row), location),
            default: self.formula(call.args.get(1).unwrap_or(&Expression::null(call.ty)), location),
            filter: self.formulas(call.filter.as_slice(), location),
            rounding: if self.is_static() { Rounding::InOrder } else { Rounding::AnyOrder },
            origin: cause.at(location),
            location: location.clone(),
            losses: self.losses(),
            copies: 1.into(),
            call,
        }
    }
}

impl Aggregator {
    pub(super) fn is_rounded(&self) -> bool {
        match self.call.function {
            Aggregate::Sum | Aggregate::Average => self.argument.ty().is_float(),
            other => matches!(other, Aggregate::Variance { .. }),
        }
    }

    /// Records the headroom of an exact sum in `losses`, and whether it overflows.
    fn count_sum(&self, sum: i128) {
        let maximum: i128 = match self.sum_type() {
            SqlType::TinyInt => i8::MAX.into(),
            SqlType::SmallInt => i16::MAX.into(),
            SqlType::Int => i32::MAX.into(),
            SqlType::Decimal(..) => 10_i128.pow(38) - 1,
            _ => i64::MAX.into(),
        };
        let mut losses = self.losses.borrow_mut();
        let headroom = maximum.unsigned_abs().checked_div(sum.unsigned_abs());
        losses.headroom = losses.headroom.into_iter().chain(headroom).min();
        losses.sums += self.copies.get();
        if !(-maximum - 1..=maximum).contains(&sum) {
            losses.wrapped_sums += self.copies.get();
            let problem = if self.sum_type().is_integer() {
                format!("is {sum}; widen its argument with CAST, and its column")
            } else {
                "has over 38 digits, and is null; CAST its argument to DOUBLE or a smaller scale"
                    .into()
            };
            losses.first_sum.get_or_insert((self.location.clone(), problem));
        }
    }

    /// Returns the type in which numbers are added.
    fn sum_type(&self) -> SqlType {
        match self.argument.ty() {
            ty if self.call.function == Aggregate::Sum => ty,
            _ if self.is_rounded() => SqlType::Double,
            ty if ty.is_integer() => SqlType::BigInt,
            ty => ty,
        }
    }

    /// Declares that the order of the additions is known. A variance depends on its method, too.
    pub(super) fn add_in_order(&mut self) {
        if matches!(self.call.function, Aggregate::Sum | Aggregate::Average) {
            self.rounding = Rounding::InOrder;
        }
    }

    pub(super) fn start(&self) -> Fold<'_> {
        Fold { aggregator: self, state: FoldState::default() }
    }

    /// Returns the result over lines that all exist, in their order.
    pub(super) fn of_sequence<'l>(&self, lines: impl IntoIterator<Item = &'l Line>) -> Cell {
        let mut fold = self.start();
        lines.into_iter().zip(0..).for_each(|(line, rank)| fold.add(line, Truth::Yes, rank));
        fold.result()
    }

    /// Returns `COUNT`, `MIN` or `MAX` of a column or a constant without a [`Fold`], if all lines
    /// in `range` are certain and their values exact. The result is updated from `last`, the
    /// previous range, so that a sliding window does not visit all its lines again.
    pub(super) fn of_exact(
        &self,
        lines: &[Line],
        range: Range<usize>,
        last: &mut Visited,
    ) -> Option<Cell> {
        let better = match self.call.function {
            _ if self.call.distinct || !self.filter.is_empty() => return None,
            Aggregate::Count => None,
            Aggregate::Minimum => Some(Ordering::Less),
            Aggregate::Maximum => Some(Ordering::Greater),
            _ => return None,
        };
        let (column, literal) = (self.argument.as_column(), self.argument.as_literal());
        let value_at = |index: usize| {
            let value = column.map_or(literal, |column| lines[index].cells[column].exact());
            value.filter(|_| lines[index].is_certain())
        };
        if !last.can_slide_to(&range) {
            *last = Visited { range: range.start..range.start, ..Visited::default() };
        }
        let Visited { mut count, mut best, .. } = *last;
        for index in last.range.start..range.start {
            count -= i64::from(!matches!(value_at(index)?, Value::Null));
        }
        let mut extreme = best.and_then(value_at);
        for index in last.range.end..range.end {
            let value = value_at(index)?;
            if matches!(value, Value::Null) {
                continue;
            }
            count += 1;
            let Some(better) = better else { continue };
            match extreme.map_or(better, |other| cast::compare(value, other, self.argument.ty())) {
                // The two zeros are a tie.
                Ordering::Equal if extreme != Some(value) => return None,
                order if order == better.reverse() => {}
                _ => (extreme, best) = (Some(value), Some(index)),
            }
        }
        *last = Visited { range, count, best };
        let extreme = extreme.cloned().unwrap_or(Value::Null);
        Some(Cell::Exact(if better.is_some() { extreme } else { count.into() }))
    }

    /// Returns the results over all subsets of the lines, in any order.
    pub(super) fn of_any_subset(&self, lines: &[Line], origin: &Origin) -> Cell {
        let unordered = Aggregator { rounding: Rounding::AnyOrder, ..self.clone() };
        let mut fold = unordered.start();
        lines.iter().for_each(|line| fold.add(line, Truth::Maybe(origin.clone()), 0));
        fold.result()
    }
}

#[derive(Clone)]
pub(super) struct Fold<'a> {
    aggregator: &'a Aggregator,
    state: FoldState,
}

#[derive(Clone, Default)]
struct FoldState {
    /// Minimum and maximum number of values.
    least: i64,
    most: i64,
    /// Whether there is a value, although no single one is certain.
    has_value: bool,
    /// Whether a line can exist without giving a value.
    has_gaps: bool,
    /// The reason why a value is open or optional.
    origin: Option<Origin>,
    /// With `DISTINCT`: the exact values so far, and whether each is certain.
    seen: BTreeMap<Value, bool>,
    exact_sum: ExactSum,
    float_sum: FloatSum,
    /// The values that can be the result or are a part of it, each with its rank.
    items: Vec<(Cell, usize)>,
    /// For `MIN` and `MAX`: a value that the result certainly reaches.
    reached: Option<Value>,
    /// The rank of the first value that is certain.
    first_rank: Option<usize>,
}

/// Whether `PERCENTILE` counts a row of a number and its frequency.
fn has_weight(pair: &Cell) -> Truth {
    let counts = |row: &[Value]| matches!(row, [number, Value::Int(1..)] if *number != Value::Null);
    match pair.map(&|value| Ok(Value::Bool(counts(value.items())))) {
        Some(cell) => Truth::of_cell(&cell),
        None => Truth::Maybe(pair.origin().expect("an exact cell can be mapped").clone()),
    }
}

impl Fold<'_> {
    /// Adds a line. `exists` says whether it belongs to the group. `rank` is its position in the
    /// order, which never decreases; lines of the same rank can be in any order.
    pub(super) fn add(&mut self, line: &Line, exists: Truth, rank: usize) {
        let Aggregator { call, argument, filter, .. } = self.aggregator;
        let (mut value, mut counts) = (argument.eval(&line.cells), all_hold(filter, &line.cells));
        if call.function != Aggregate::ArrayAgg && value.is_nullable() {
            counts = counts.and(Truth::is_not_null(&value));
            value = value.without_null();
        }
        if call.function == Aggregate::Percentile && !argument.ty().is_number() {
            counts = counts.and(has_weight(&value));
        }
        self.state.has_gaps |= counts != Truth::Yes;
        let mut exists = exists.and(counts);
        self.state.has_value |= exists == Truth::Yes;
        if call.distinct && exists != Truth::No {
            exists = self.as_new_value(&value, exists);
        }
        if exists == Truth::No {
            return;
        }
        let state = &mut self.state;
        state.least += i64::from(exists == Truth::Yes);
        state.most += 1;
        state.origin = state.origin.take().max(exists.uncertainty().max(value.origin()).cloned());
        self.add_value(value, &exists, rank);
    }

    /// Notes that at least one of the lines exists.
    pub(super) fn require_a_line(&mut self) {
        self.state.has_value |= !self.state.has_gaps && self.state.most > 0;
    }

    /// For `DISTINCT`: returns whether a value exists and differs from the earlier ones.
    fn as_new_value(&mut self, value: &Cell, exists: Truth) -> Truth {
        let mut value = match value {
            Cell::Exact(value) => value.clone(),
            Cell::Open(open) => return exists.and(Truth::Maybe(open.origin.clone())),
        };
        if let Value::Float(number) = &mut value {
            // Both zeros are one value.
            *number += 0.0;
        }
        let is_certain = exists == Truth::Yes;
        if self.state.seen.get(&value).is_some_and(|was_certain| *was_certain || !is_certain) {
            return Truth::No;
        }
        self.state.seen.insert(value, is_certain);
        exists
    }

    fn add_value(&mut self, value: Cell, exists: &Truth, rank: usize) {
        let (aggregator, state) = (self.aggregator, &mut self.state);
        let is_certain = *exists == Truth::Yes;
        match aggregator.call.function {
            Aggregate::Count => {}
            _ if aggregator.is_rounded() => {
                state.float_sum.add(
                    &value,
                    exists,
                    aggregator.argument.ty(),
                    aggregator.sum_type(),
                );
            }
            Aggregate::Sum | Aggregate::Average => state.exact_sum.add(&value, exists),
            Aggregate::Minimum | Aggregate::Maximum => self.add_extreme(value, exists),
            Aggregate::FirstValue if state.first_rank.is_some_and(|first| first < rank) => {}
            function => {
                let is_later = state.items.first().is_some_and(|(_, first)| *first < rank);
                if function == Aggregate::LastValue && is_certain && is_later {
                    state.items.retain(|(_, other)| *other == rank);
                }
                state.first_rank = state.first_rank.or(is_certain.then_some(rank));
                state.items.push((value, rank));
            }
        }
    }

    /// Whether `MIN` or `MAX` prefers the value that it has certainly reached to this one.
    fn is_beaten(&self, value: &Value) -> bool {
        let Aggregator { call, argument, .. } = self.aggregator;
        let Some(reached) = &self.state.reached else { return false };
        let order = cast::compare(value, reached, argument.ty());
        if call.function == Aggregate::Minimum { order.is_gt() } else { order.is_lt() }
    }

    /// Returns the bounds of a cell, beginning with the one that is furthest from winning `MIN` or
    /// `MAX`.
    fn worst_and_best<'c>(&self, cell: &'c Cell) -> Option<[&'c Value; 2]> {
        let [low, high] = cell.exact().map(|value| [value; 2]).or_else(|| cell.bounds())?;
        Some(if self.aggregator.call.function == Aggregate::Minimum {
            [high, low]
        } else {
            [low, high]
        })
    }

    /// Keeps the values that can still be the result of `MIN` or `MAX`.
    fn add_extreme(&mut self, value: Cell, exists: &Truth) {
        let mut items = std::mem::take(&mut self.state.items);
        let can_win = |fold: &Self, cell: &Cell| {
            fold.worst_and_best(cell).is_none_or(|[_, best]| !fold.is_beaten(best))
        };
        if let Some([worst, _]) = self.worst_and_best(&value)
            && *exists == Truth::Yes
            && !self.is_beaten(worst)
            && self.state.reached.as_ref() != Some(worst)
        {
            self.state.reached = Some(worst.clone());
            items.retain(|(cell, _)| can_win(self, cell));
        }
        if can_win(self, &value) && items.last().is_none_or(|(last, _)| *last != value) {
            items.push((value, 0));
        }
        self.state.items = items;
    }

    fn origin(&self) -> &Origin {
        self.state.origin.as_ref().unwrap_or(&self.aggregator.origin)
    }

    pub(super) fn result(&self) -> Cell {
        let (Aggregator { call, rounding, .. }, state) = (self.aggregator, &self.state);
        let (least, origin) = (state.least.max(state.has_value.into()), self.origin());
        let needed = match call.function {
            Aggregate::Count
            | Aggregate::Collect
            | Aggregate::JsonArray
            | Aggregate::JsonObject => 0,
            Aggregate::Variance { sample: true, .. } => 2,
            _ => 1,
        };
        let one_item = || Cell::union(state.items.iter().map(|(cell, _)| cell), origin);
        let result = match call.function {
            _ if state.most < needed => return NULL,
            Aggregate::Count => Cell::between(least, state.most, origin),
            Aggregate::Sum => self.sum(),
            Aggregate::Average => self.average([least.max(1), state.most]),
            Aggregate::Variance { root, sample, .. } => {
                let divisor = (state.most - i64::from(sample)) as f64;
                let spread = Spread { is_root: root, divisor, ty: call.ty };
                state.float_sum.variance(&spread, *rounding, origin)
            }
            Aggregate::Minimum | Aggregate::Maximum => self.without_beaten(one_item()),
            Aggregate::FirstValue | Aggregate::LastValue => one_item(),
            _ => self.collection(),
        };
        if least < needed { result.or_null(origin) } else { result }
    }

    fn sum(&self) -> Cell {
        let ty = self.aggregator.sum_type();
        if let Some(sum) = self.state.exact_sum.unwrapped(ty) {
            self.aggregator.count_sum(sum);
        } else if self.state.exact_sum.can_wrap(ty) {
            self.aggregator.losses.borrow_mut().has_unknown_wraps = true;
        }
        match ty.is_float() {
            true => self.state.float_sum.total(ty, self.aggregator.rounding, self.origin()),
            false => self.state.exact_sum.total(ty, self.origin()),
        }
    }

    fn average(&self, counts: [i64; 2]) -> Cell {
        let (sum, aggregator) = (self.sum(), self.aggregator);
        let divide = |sum, count| average(sum, count, aggregator.sum_type(), aggregator.call.ty);
        if let Some(sum) = sum.exact()
            && counts[0] == counts[1]
        {
            return Cell::Exact(divide(sum, counts[0]));
        }
        let Some(sums) = sum.bounds() else { return Cell::any(self.origin()) };
        let mut corners = sums.map(|sum| counts.map(|count| divide(sum, count))).concat();
        corners.sort();
        Cell::between(corners[0].clone(), corners[3].clone(), self.origin())
    }

    /// Replaces the values that cannot win `MIN` or `MAX` by the one that is certainly reached.
    fn without_beaten(&self, cell: Cell) -> Cell {
        let Some(reached) = &self.state.reached else { return cell };
        let limited =
            |value: &Value| if self.is_beaten(value) { reached.clone() } else { value.clone() };
        match cell.possible() {
            Some(Possible::Between([low, high])) => {
                Cell::between(limited(low), limited(high), self.origin())
            }
            _ => cell.map(&|value| Ok(limited(value))).unwrap_or(cell),
        }
    }

    /// Returns the result of a function that lists its values.
    fn collection(&self) -> Cell {
        let (call, items) = (&self.aggregator.call, &self.state.items);
        if let Some(origin) = &self.state.origin {
            let values = match call.function {
                Aggregate::ArrayAgg | Aggregate::Collect => Possible::Collection(items.len()),
                _ => Possible::Any,
            };
            return Cell::open(values, origin);
        }
        let values = items.iter().filter_map(|(cell, _)| cell.exact());
        let listed = match call.function {
            function if function.counts_values() => {
                let counts = Vec::from_iter(values.map(|value| (value, 1)));
                return Cell::Exact(call.result_of_counts(&counts));
            }
            Aggregate::Collect => {
                let mut counts = BTreeMap::<&Value, i64>::new();
                values.for_each(|value| *counts.entry(value).or_default() += 1);
                let entry =
                    |(value, count): (&Value, i64)| cast::list([value.clone(), count.into()]);
                return Cell::Exact(cast::list(counts.into_iter().map(entry)));
            }
            Aggregate::JsonObject => {
                let members = values
                    .map(Value::items)
                    .filter_map(|pair| pair[0].as_str().zip(pair[1].as_str()));
                return Cell::Exact(json::object(members).into());
            }
            Aggregate::JsonArray => json::array(values).into(),
            Aggregate::ListAgg => {
                let separator = call.args.get(1).and_then(|arg| arg.as_literal()?.as_str());
                Vec::from_iter(values.filter_map(Value::as_str))
                    .join(separator.unwrap_or(","))
                    .into()
            }
            _ => cast::list(values.cloned()),
        };
        // Different values of the same rank can be listed in any order.
        let mut pairs = items.iter().zip(items.iter().skip(1));
        match pairs.any(|((a, a_rank), (b, b_rank))| a_rank == b_rank && a != b) {
            true => Cell::open(Possible::Permutation(listed), self.origin()),
            false => Cell::Exact(listed),
        }
    }
}
