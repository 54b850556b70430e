//! Operators as bolts.
//!
//! A tuple is a change: the row kind followed by the row. Each bolt runs one [`StreamOperator`],
//! followed by the stateless steps chained to it.

use std::fmt::Debug;
use std::sync::Arc;

use stormglass_engine::api::cell::Cell;
use stormglass_engine::api::component::{Bolt, BoltContext, Collector, Outcome};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::{BEGINNING, END, Timer};
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use crate::cast;
use crate::datetime::MAX_TIME_MS;
use crate::environment::{Environment, FixedEnvironment, TaskEnvironment};
use crate::relation::{JoinType, Step};
use crate::types::SqlType;

pub(crate) mod clock_windows;
pub(crate) mod conflicts;
pub(crate) mod deduplicate;
pub(crate) mod expiry;
pub(crate) mod group;
pub(crate) mod interval_join;
pub(crate) mod join;
pub(crate) mod lookup_join;
pub(crate) mod match_recognize;
pub(crate) mod mini_batch;
pub(crate) mod over;
pub(crate) mod rank;
pub(crate) mod slices;
pub(crate) mod sorted;
pub(crate) mod temporal_join;
pub(crate) mod upserts;

/// Encodes a row kind as the first value of a tuple between operators.
pub(crate) fn encode_kind(kind: RowKind) -> Value {
    Value::Int(kind as i64)
}

/// Decodes the first value of a tuple between operators.
pub(crate) fn decode_kind(value: &Value) -> RowKind {
    let at = value.as_int().and_then(|at| usize::try_from(at).ok()).unwrap_or(0);
    RowKind::ALL.get(at).copied().unwrap_or(RowKind::Insert)
}

/// A SQL operator that processes the changes of its inputs.
pub(crate) trait StreamOperator: Clone + Debug + Send + Sync + 'static {
    /// Declares states and timers.
    fn declare(&self, _declarer: &mut Declarer) {}
    /// Processes a change on input `side`.
    fn on_row(
        &self,
        side: usize,
        change: RowKind,
        row: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome;
    /// Called when the watermark reaches a timer.
    fn on_timer(&self, _at: i64, _key: &[Value], _cx: &mut OperatorContext<'_>) -> Outcome {
        Ok(())
    }
}

/// Returns the first slot of keyed state that an operator does not use.
fn next_slot(operator: &impl StreamOperator) -> u16 {
    let mut declarer = Declarer::default();
    operator.declare(&mut declarer);
    declarer.next_slot()
}

/// Forwards all changes unmodified.
#[derive(Clone, Debug)]
pub(crate) struct PassThrough;

impl StreamOperator for PassThrough {
    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        row: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        cx.emit(change, row.to_vec())
    }
}

/// Replaces the last column of each row by the watermark, or by null before the first one.
#[derive(Clone, Debug)]
pub(crate) struct CurrentWatermark;

impl StreamOperator for CurrentWatermark {
    fn declare(&self, declarer: &mut Declarer) {
        // Only a bolt with timers receives watermarks.
        declarer.timers();
    }

    fn on_row(
        &self,
        _: usize,
        change: RowKind,
        row: &[Value],
        cx: &mut OperatorContext<'_>,
    ) -> Outcome {
        let watermark = match cx.bolt.watermark() {
            BEGINNING => Value::Null,
            _ => cx.watermark().min(MAX_TIME_MS).into(),
        };
        cx.emit(change, [&row[..row.len() - 1], &[watermark]].concat())
    }
}

/// A bolt that runs one operator and its chained steps.
#[derive(Clone, Debug)]
pub(crate) struct SqlBolt<W> {
    pub(crate) operator: W,
    /// The operator input that each subscription feeds.
    pub(crate) sides: Arc<[usize]>,
    /// Milliseconds by which rows can be behind the watermark without being late, because an
    /// upstream interval join emits older rows.
    pub(crate) delay: i64,
    pub(crate) steps: Arc<[Step]>,
    pub(crate) fields: Arc<[String]>,
}

impl<W: StreamOperator> Bolt for SqlBolt<W> {
    fn declare(&self, declarer: &mut Declarer) {
        let fields: Vec<&str> = self.fields.iter().map(String::as_str).collect();
        self.operator.declare(declarer.stream(&fields));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let Some((kind, row)) = tuple.values.split_first() else { return Ok(()) };
        let mut cx =
            OperatorContext { bolt: cx, steps: &self.steps, delay: self.delay, held: None };
        self.operator.on_row(self.sides[tuple.input], decode_kind(kind), row, &mut cx)
    }
    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let mut cx =
            OperatorContext { bolt: cx, steps: &self.steps, delay: self.delay, held: None };
        self.operator.on_timer(timer.at.saturating_sub(self.delay), timer.key, &mut cx)
    }
}

/// State, time and output of an operator.
pub(crate) struct OperatorContext<'a> {
    pub(crate) bolt: &'a mut dyn BoltContext,
    steps: &'a [Step],
    delay: i64,
    /// The output so far, while a mini-batch is processed.
    held: Option<Vec<(RowKind, Vec<Value>)>>,
}

impl OperatorContext<'_> {
    /// Applies the chained steps to a row and emits the results.
    pub(crate) fn emit(&mut self, change: RowKind, row: Vec<Value>) -> Outcome {
        if let Some(held) = &mut self.held {
            held.push((change, row));
            return Ok(());
        }
        emit_steps(self.steps, change, row, self.bolt)
    }

    /// Returns the watermark minus `delay`. Rows with a time at or before it are late.
    pub(crate) fn watermark(&self) -> i64 {
        match self.bolt.watermark() {
            END => END,
            now => now.saturating_sub(self.delay),
        }
    }
    /// Returns the processing time in milliseconds.
    pub(crate) fn processing_time(&mut self) -> i64 {
        self.bolt.stamp().div_euclid(1_000_000)
    }
    pub(crate) fn set_timer(&mut self, at: i64) {
        self.bolt.set_timer(at.saturating_add(self.delay));
    }
    pub(crate) fn delete_timer(&mut self, at: i64) {
        self.bolt.delete_timer(at.saturating_add(self.delay));
    }

    /// Returns the list in the current key's state; empty if there is none.
    pub(crate) fn list(&self, cell: &Cell) -> &[Value] {
        self.bolt.cell(cell).map_or(&[], unpack_row)
    }
    /// Changes the list in the current key's state in place. An empty list is not stored.
    pub(crate) fn update_list<T>(
        &mut self,
        cell: &Cell,
        change: impl FnOnce(&mut Vec<Value>) -> T,
    ) -> T {
        let (mut change, mut result) = (Some(change), None);
        self.bolt.update(cell, &mut |value| {
            if !matches!(value, Value::List(_)) {
                *value = Value::List(Arc::default());
            }
            if let Value::List(items) = value {
                result = change.take().map(|change| change(Arc::make_mut(items)));
                if items.is_empty() {
                    *value = Value::Null;
                }
            }
        });
        result.expect("an update calls its change once")
    }
    /// Removes and returns the list in the current key's state; empty if there is none.
    pub(crate) fn take_list(&mut self, cell: &Cell) -> Vec<Value> {
        let mut taken = Value::Null;
        self.bolt.update(cell, &mut |value| taken = std::mem::replace(value, Value::Null));
        match taken {
            Value::List(all) => Arc::try_unwrap(all).unwrap_or_else(|all| all.to_vec()),
            _ => Vec::new(),
        }
    }
    /// Stores a list in the current key's state. Does nothing if the list is empty.
    pub(crate) fn put_list(&mut self, cell: &Cell, items: Vec<Value>) {
        if items.is_empty() {
            return;
        }
        let mut list = Value::List(Arc::new(items));
        self.bolt.update(cell, &mut |value| std::mem::swap(value, &mut list));
    }
}

/// Wraps a row in a list value.
pub(crate) fn pack_row(row: &[Value]) -> Value {
    Value::List(Arc::new(row.to_vec()))
}

/// Returns the row in a list value; empty for any other value.
pub(crate) fn unpack_row(value: &Value) -> &[Value] {
    match value {
        Value::List(row) => row,
        _ => &[],
    }
}

pub(crate) fn drops_update_before(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step, Step::DropUpdateBefore))
}

/// Applies steps to a change, and emits each result as a tuple: its row kind followed by its row.
pub(crate) fn emit_steps(
    steps: &[Step],
    change: RowKind,
    row: Vec<Value>,
    out: &mut (impl Collector + ?Sized),
) -> Outcome {
    let task = TaskEnvironment::new(out);
    if change == RowKind::UpdateBefore && drops_update_before(steps) {
        return Ok(());
    }
    let emit = |kind: Value, mut row: Vec<Value>| {
        row.insert(0, kind);
        task.emit(&row);
    };
    let [steps @ .., Step::Format(types, encoder)] = steps else {
        return apply_steps_in(steps, row, &task, &mut |row| emit(encode_kind(change), row));
    };
    let mut error = None;
    apply_steps_in(steps, row, &task, &mut |mut row| {
        error = error.take().or_else(|| encoder.as_ref()?.write(change, &row).err());
        if error.is_none() {
            format_row(&mut row, types);
            emit(change.name().into(), row);
        }
    })?;
    error.map_or(Ok(()), Err)
}

/// Applies deterministic steps to a row, and passes each resulting row to `emit`.
pub(crate) fn apply_steps(
    steps: &[Step],
    row: Vec<Value>,
    emit: &mut dyn FnMut(Vec<Value>),
) -> Outcome {
    apply_steps_in(steps, row, &FixedEnvironment, emit)
}

fn apply_steps_in(
    steps: &[Step],
    mut row: Vec<Value>,
    environment: &dyn Environment,
    emit: &mut dyn FnMut(Vec<Value>),
) -> Outcome {
    for (at, step) in steps.iter().enumerate() {
        let rest = &steps[at + 1..];
        match step {
            Step::Filter(condition) => {
                if condition.eval_in(&row, environment)? != Value::Bool(true) {
                    return Ok(());
                }
            }
            Step::Project(all) => {
                // With room for the bounds of a window and the row kind.
                let mut projected = Vec::with_capacity(all.len() + 4);
                for one in all.iter() {
                    projected.push(one.eval_in(&row, environment)?);
                }
                row = projected;
            }
            Step::Extend(more) => {
                for one in more.iter() {
                    row.push(one.eval_in(&row, environment)?);
                }
            }
            Step::Windows(time, windows) => {
                let Some(time) = row[*time].as_int() else { return Ok(()) };
                for (start, end) in windows.assign(time) {
                    let mut windowed = Vec::with_capacity(row.len() + 4);
                    windowed.extend_from_slice(&row);
                    let last = windows.zone.map_or(end - 1, |zone| zone.to_instant(end - 1));
                    windowed.extend([start, end, last].map(Value::Int));
                    apply_steps_in(rest, windowed, environment, emit)?;
                }
                return Ok(());
            }
            Step::Repeat(times) => {
                for _ in 0..times.eval_in(&row, environment)?.as_int().unwrap_or(0) {
                    apply_steps_in(rest, row.clone(), environment, emit)?;
                }
                return Ok(());
            }
            Step::Unnest(unnest) => {
                let collection = unnest.collection.eval_in(&row, environment)?;
                return unnest.join(row, &collection, &mut |row| {
                    apply_steps_in(rest, row, environment, emit)
                });
            }
            Step::LookUp { rows, on, join_type: how, width } => {
                let mut found = 0;
                for other in rows.iter() {
                    let joined_row = [&row[..], other].concat();
                    if on.as_ref().map_or(Ok(true), |on| {
                        on.eval_in(&joined_row, environment).map(|is| is == true.into())
                    })? {
                        found += 1;
                        if matches!(how, JoinType::InnerOrOuter(_)) {
                            apply_steps_in(rest, joined_row, environment, emit)?;
                        }
                    }
                }
                match how {
                    JoinType::InnerOrOuter([true, _]) if found == 0 => {
                        row.resize(row.len() + width, Value::Null);
                    }
                    JoinType::Semi if found > 0 => {}
                    JoinType::Anti if found == 0 => {}
                    _ => return Ok(()),
                }
            }
            Step::DropUpdateBefore => {}
            Step::Enforce(constraints) => {
                if !constraints.enforce(&mut row)? {
                    return Ok(());
                }
            }
            Step::Format(types, _) => format_row(&mut row, types),
        }
    }
    emit(row);
    Ok(())
}

fn format_row(row: &mut Vec<Value>, types: &[(String, SqlType)]) {
    row.truncate(types.len());
    row.iter_mut().zip(types).for_each(|(value, (_, ty))| format_value(value, *ty));
}

/// Formats a value for display. Decimals and times become strings.
fn format_value(value: &mut Value, ty: SqlType) {
    *value = match &*value {
        Value::Float(number) if !number.is_finite() => cast::to_text(value, ty).into(),
        Value::Float(_) if ty == SqlType::Float => {
            cast::to_text(value, ty).parse().map_or(Value::Null, Value::Float)
        }
        Value::List(items) => cast::list(items.iter().enumerate().map(|(at, item)| {
            let mut item = item.clone();
            match (ty, &mut item) {
                (SqlType::Map((key, value)), Value::List(entry)) => {
                    let parts = Arc::make_mut(entry).iter_mut().zip([key, value]);
                    parts.for_each(|(part, ty)| format_value(part, *ty));
                }
                (_, item) => format_value(item, ty.item_type(at)),
            }
            item
        })),
        Value::Int(_) | Value::Bytes(_) if !ty.is_integer() && ty != SqlType::Bytes => {
            let zone = if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" };
            Value::from(cast::to_text(value, ty) + zone)
        }
        _ => return,
    };
}
