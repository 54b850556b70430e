//! The specification of the stateless steps: it applies them one by one, without fusing them.
//!
//! The steps (filters, projections and so on) form the *chain* that follows an operator in its
//! bolt. The operator's own output, before the chain, is recorded as intermediate tuples.

use std::cell::{Cell, RefCell};

use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::operators::audit::{Effects, Reading};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::Value;
use stormglass_audit::edge_case::{EdgeCase, EdgeCaseProbe};
use stormglass_audit::edge_cases;
use stormglass_sql_functions::environment::{Environment, FixedEnvironment};
use stormglass_sql_functions::expression::Expression;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::bolt::decode_kind;
use stormglass_sql_operators::join::JoinType;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::stateless::chain::format_row;
use stormglass_sql_operators::stateless::constraints::{LengthEnforcer, SinkConstraints};
use stormglass_sql_operators::stateless::unnest::Unnest;
use stormglass_sql_operators::window::WindowAssigner;

use crate::changes::{concat, nulls};

type Consumer<'a> = &'a mut dyn FnMut(&[Value]) -> Outcome;

/// The clock and the random numbers that a bolt has read in one step.
pub(crate) struct RecordedEnvironment<'a> {
    millis: i64,
    readings: RefCell<std::slice::Iter<'a, Reading>>,
    /// Number of rows that the `NOT NULL` enforcer has dropped.
    pub(crate) dropped: Cell<usize>,
    pub(crate) probe: Option<&'a EdgeCaseProbe>,
}

impl Environment for RecordedEnvironment<'_> {
    fn now(&self) -> i64 {
        self.millis
    }
    fn random(&self) -> u64 {
        let number = |reading: &Reading| match reading {
            Reading::Random(number) => Some(*number),
            _ => None,
        };
        self.readings.borrow_mut().find_map(number).unwrap_or(0)
    }
}

/// Computes the tuples of a bolt from the changes that its operator has really emitted, and
/// compares them with the real ones.
pub(crate) struct ChainReplay<'a> {
    pub(crate) steps: &'a [Step],
    pub(crate) environment: RecordedEnvironment<'a>,
    pub(crate) effects: &'a Effects,
    processed: usize,
    /// Number of computed tuples before the first that differs from the emitted one.
    matched: usize,
    /// The computed tuples from that one on.
    differing: Vec<Vec<Value>>,
}

impl<'a> ChainReplay<'a> {
    /// `clock` is in nanoseconds.
    pub(crate) fn new(
        steps: &'a [Step],
        effects: &'a Effects,
        clock: i64,
        probe: Option<&'a EdgeCaseProbe>,
    ) -> Self {
        let environment = RecordedEnvironment {
            millis: clock.div_euclid(1_000_000),
            readings: effects.readings.iter().into(),
            dropped: Cell::default(),
            probe,
        };
        ChainReplay { steps, environment, effects, processed: 0, matched: 0, differing: Vec::new() }
    }

    /// Whether the computed tuples are the emitted ones.
    pub(crate) fn agrees(&self) -> bool {
        self.differing.is_empty() && self.matched == self.effects.emitted().len()
    }

    /// Returns the computed tuples.
    pub(crate) fn outputs(&self) -> Vec<Vec<Value>> {
        let matched = self.effects.emitted().take(self.matched).map(|(_, tuple)| tuple.to_vec());
        matched.chain(self.differing.iter().cloned()).collect()
    }

    /// Runs the chain on the intermediate tuples that it has not processed yet, up to the first
    /// `count`.
    pub(crate) fn advance_to(&mut self, count: usize) -> Outcome {
        let drops_before = |step: &Step| matches!(step, Step::DropUpdateBefore);
        while self.processed < count
            && let Some(tuple) = self.effects.intermediate_at(self.processed)
        {
            self.processed += 1;
            let kind = decode_kind(&tuple[0]);
            if kind == RowKind::UpdateBefore && self.steps.iter().any(drops_before) {
                continue;
            }
            // A final `Format` step writes the change kind as text, such as `+I`.
            let is_named = matches!(self.steps.last(), Some(Step::Format(..)));
            let head = if is_named { kind.name().into() } else { tuple[0].clone() };
            apply(self.steps, &tuple[1..], &self.environment, &mut |row| {
                let emitted =
                    self.effects.emitted_at(self.matched).and_then(<[Value]>::split_first);
                if self.differing.is_empty() && emitted == Some((&head, row)) {
                    self.matched += 1;
                } else {
                    self.differing.push([std::slice::from_ref(&head), row].concat());
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// The time of a row that is assigned to windows.
struct IncomingTime {
    shape: WindowAssigner,
    time: i64,
}

impl IncomingTime {
    fn millis_into_step(&self) -> i64 {
        let local = self.shape.zone.map_or(self.time, |zone| zone.to_local(self.time));
        (local - self.shape.offset).rem_euclid(self.shape.step)
    }
}

edge_cases! {
    "window assignment", new: IncomingTime;
    "first millisecond of a window" => new.millis_into_step() == 0;
    "last millisecond of a window" => new.millis_into_step() == new.shape.step - 1;
    "edge of a window with an offset" => new.shape.offset != 0 && new.millis_into_step() == 0;
    "time before 1970" => new.time < 0;
}

pub(crate) fn declared_edge_cases() -> Vec<EdgeCase> {
    EDGE_CASES.to_vec()
}

/// Passes a row through all steps, depth first. Random numbers are drawn in that order.
pub(crate) fn apply(
    steps: &[Step],
    row: &[Value],
    environment: &RecordedEnvironment<'_>,
    emit: Consumer<'_>,
) -> Outcome {
    let Some((step, rest)) = steps.split_first() else { return emit(row) };
    let next = &mut |row: &[Value]| apply(rest, row, environment, emit);
    let eval = |expr: &Expression| expr.eval_in(row, environment);
    match step {
        Step::Filter(condition) if eval(condition)? != Value::Bool(true) => Ok(()),
        Step::Filter(_) | Step::DropUpdateBefore => next(row),
        Step::Project(exprs) => next(&exprs.iter().map(eval).collect::<Outcome<Vec<_>>>()?),
        Step::Extend(exprs) => {
            let mut row = row.to_vec();
            for expr in exprs {
                row.push(expr.eval_in(&row, environment)?);
            }
            next(&row)
        }
        Step::Windows(column, shape) => {
            let Some(time) = row[*column].as_int() else { return Ok(()) };
            if let Some(probe) = environment.probe {
                note_edge_cases(&IncomingTime { shape: *shape, time }, probe);
            }
            for window in windows_around(shape, time) {
                let bounds = [window.start, window.end, window_time(shape, window.end)];
                next(&concat(row, &bounds.map(Value::Int)))?;
            }
            Ok(())
        }
        Step::Repeat(times) => (0..eval(times)?.as_int().unwrap_or(0)).try_for_each(|_| next(row)),
        Step::Unnest(unnest) => {
            let rows = &elements(unnest, &eval(&unnest.collection)?);
            let join_type = if unnest.is_outer { JoinType::Left } else { JoinType::Inner };
            let join = ListJoin { rows, on: unnest.on.as_ref(), join_type, width: unnest.width };
            join.apply(row, &FixedEnvironment, next)
        }
        Step::LookUp { rows, on, join_type, width } => {
            let join = ListJoin { rows, on: on.as_ref(), join_type: *join_type, width: *width };
            join.apply(row, environment, next)
        }
        Step::Enforce(constraints) => {
            let row = enforce(constraints, row)?;
            environment.dropped.update(|dropped| dropped + usize::from(row.is_none()));
            row.map_or(Ok(()), |row| next(&row))
        }
        Step::Format(columns, _) => {
            let mut row = row[..columns.len()].to_vec();
            format_row(&mut row, columns);
            next(&row)
        }
    }
}

/// Whether a row satisfies an optional condition.
#[inline(always)]
pub(crate) fn satisfies(
    row: &[Value],
    condition: Option<&Expression>,
    environment: &dyn Environment,
) -> Outcome<bool> {
    let Some(condition) = condition else { return Ok(true) };
    Ok(condition.eval_in(row, environment)? == Value::Bool(true))
}

/// Returns the local times of each window that contains an instant, the nearest start or end first.
#[inline]
pub(crate) fn windows_around(
    shape: &WindowAssigner,
    time: i64,
) -> impl Iterator<Item = std::ops::Range<i64>> {
    let WindowAssigner { size, step, offset, is_cumulative, zone, .. } = *shape;
    let time = zone.map_or(time, |zone| zone.to_local(time));
    let unit = if is_cumulative { size } else { step };
    let start = (time - offset).div_euclid(unit) * unit + offset;
    let nearest = if is_cumulative { (time - start) / step + 1 } else { 0 };
    let windows = (nearest..).map(move |steps: i64| match is_cumulative {
        true => start..start + steps * step,
        false => start - steps * step..start - steps * step + size,
    });
    windows.take_while(move |window| window.contains(&time) && window.end <= start + size)
}

/// Returns the last instant of a window.
pub(crate) fn window_time(shape: &WindowAssigner, end: i64) -> i64 {
    shape.zone.map_or(end - 1, |zone| zone.to_instant(end - 1))
}

/// A join of single rows with a list of rows that have `width` columns.
struct ListJoin<'a> {
    rows: &'a [Vec<Value>],
    on: Option<&'a Expression>,
    join_type: JoinType,
    width: usize,
}

impl ListJoin<'_> {
    fn apply(&self, row: &[Value], environment: &dyn Environment, emit: Consumer<'_>) -> Outcome {
        let mut partners = 0;
        for joined in self.rows.iter().map(|other| concat(row, other)) {
            if satisfies(&joined, self.on, environment)? {
                partners += 1;
                if self.join_type.has_right_columns() {
                    emit(&joined)?;
                }
            }
        }
        match (self.join_type, partners) {
            (JoinType::Left | JoinType::Full, 0) => emit(&concat(row, &nulls(self.width))),
            (JoinType::Semi, 1..) | (JoinType::Anti, 0) => emit(row),
            _ => Ok(()),
        }
    }
}

/// Returns the rows into which `UNNEST` expands a collection.
fn elements(unnest: &Unnest, collection: &Value) -> Vec<Vec<Value>> {
    let as_row = |(element, position): (&Value, i64)| {
        let mut row =
            if unnest.flattens { element.items().to_vec() } else { vec![element.clone()] };
        row.resize(unnest.width, Value::Null);
        if unnest.has_ordinality {
            row[unnest.width - 1] = position.into();
        }
        row
    };
    collection.items().iter().zip(1..).map(as_row).collect()
}

/// Returns the row as the sink takes it, or `None` if it is dropped.
fn enforce(constraints: &SinkConstraints, row: &[Value]) -> Outcome<Option<Vec<Value>>> {
    let violation = |name| Err(ComponentError(format!("`{name}` violates its constraint")));
    for (index, column) in &constraints.columns {
        if column.is_not_null && row[*index] == Value::Null {
            return if constraints.drops_nulls { Ok(None) } else { violation(&column.name) };
        }
    }
    let mut row = row.to_vec();
    for (index, column) in &constraints.columns {
        let Some(text) = row[*index].as_str() else { continue };
        let mut characters = Vec::from_iter(text.chars());
        match column.ty {
            SqlType::Char(length) => characters.resize(length as usize, ' '),
            SqlType::Varchar(length) => characters.truncate(length as usize),
            _ => {}
        }
        let fitted = String::from_iter(characters);
        match constraints.lengths {
            LengthEnforcer::Error if fitted != text => return violation(&column.name),
            LengthEnforcer::TrimPad => row[*index] = fitted.into(),
            _ => {}
        }
    }
    Ok(Some(row))
}

/// Returns the types by which to show the result of steps. `NULL` shows a value as it is.
pub(crate) fn types_after(steps: &[Step], mut types: Vec<SqlType>) -> Vec<SqlType> {
    for step in steps {
        match step {
            Step::Project(exprs) => types = exprs.iter().map(|expr| expr.ty).collect(),
            Step::Extend(exprs) => types.extend(exprs.iter().map(|expr| expr.ty)),
            Step::Windows(..) => types.extend([SqlType::Timestamp(3); 3]),
            Step::Unnest(unnest) => types.extend(vec![SqlType::Null; unnest.width]),
            Step::LookUp { join_type, width, .. } if join_type.has_right_columns() => {
                types.extend(vec![SqlType::Null; *width]);
            }
            Step::Format(..) => types.clear(),
            _ => {}
        }
    }
    types
}
