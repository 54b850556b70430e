//! Operators as bolts.
//!
//! A tuple is a change: its first value is the kind, the others are the row. Each bolt does one
//! stateful piece of [`Work`], and then the steps behind it that need no state.

use std::fmt::Debug;
use std::sync::Arc;

use stormglass_engine::api::cell::Cell;
use stormglass_engine::api::component::{Bolt, BoltContext, Outcome};
use stormglass_engine::api::stream::Declarer;
use stormglass_engine::api::time::{END, Timer};
use stormglass_engine::api::tuple::Tuple;
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use crate::cast;
use crate::relation::{JoinType, Step};
use crate::types::SqlType;

pub(crate) mod deduplicate;
pub(crate) mod group;
pub(crate) mod interval_join;
pub(crate) mod join;
pub(crate) mod match_recognize;
pub(crate) mod over;
pub(crate) mod rank;
pub(crate) mod sorted;
pub(crate) mod temporal_join;

/// The kind of a change as the first value of a tuple between operators.
pub(crate) fn coded(kind: RowKind) -> Value {
    Value::Int(kind as i64)
}

/// The kind of a change in a tuple.
pub(crate) fn kind_of(value: &Value) -> RowKind {
    let at = value.as_int().and_then(|at| usize::try_from(at).ok()).unwrap_or(0);
    RowKind::ALL.get(at).copied().unwrap_or(RowKind::Insert)
}

/// What an operator does with the changes of its inputs.
pub(crate) trait Work: Clone + Debug + Send + Sync + 'static {
    /// Declares states and timers.
    fn declare(&self, _declarer: &mut Declarer) {}
    /// A row of an input has changed.
    fn change(&self, side: usize, change: RowKind, row: &[Value], cx: &mut Context<'_>) -> Outcome;
    /// Event time has reached a timer.
    fn time(&self, _at: i64, _key: &[Value], _cx: &mut Context<'_>) -> Outcome {
        Ok(())
    }
}

/// Passes all changes on.
#[derive(Clone, Debug)]
pub(crate) struct Pass;

impl Work for Pass {
    fn change(&self, _: usize, change: RowKind, row: &[Value], cx: &mut Context<'_>) -> Outcome {
        cx.emit(change, row.to_vec())
    }
}

/// A bolt that does one piece of work.
#[derive(Clone, Debug)]
pub(crate) struct SqlBolt<W> {
    pub(crate) work: W,
    /// The side of each subscription.
    pub(crate) sides: Arc<[usize]>,
    /// By how many milliseconds rows can be behind the watermark without being late: joins by
    /// interval give out older rows.
    pub(crate) delay: i64,
    pub(crate) steps: Arc<[Step]>,
    pub(crate) fields: Arc<[String]>,
}

impl<W: Work> Bolt for SqlBolt<W> {
    fn declare(&self, declarer: &mut Declarer) {
        let fields: Vec<&str> = self.fields.iter().map(String::as_str).collect();
        self.work.declare(declarer.stream(&fields));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let Some((kind, row)) = tuple.values.split_first() else { return Ok(()) };
        let mut cx = Context { bolt: cx, steps: &self.steps, delay: self.delay };
        self.work.change(self.sides[tuple.input], kind_of(kind), row, &mut cx)
    }
    fn timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let mut cx = Context { bolt: cx, steps: &self.steps, delay: self.delay };
        self.work.time(timer.at.saturating_sub(self.delay), timer.key, &mut cx)
    }
}

/// State, time and output of an operator.
pub(crate) struct Context<'a> {
    pub(crate) bolt: &'a mut dyn BoltContext,
    steps: &'a [Step],
    delay: i64,
}

impl Context<'_> {
    /// Does the steps behind the operator, and emits what is left.
    pub(crate) fn emit(&mut self, change: RowKind, row: Vec<Value>) -> Outcome {
        run(self.steps, change, row, &mut |row| {
            self.bolt.emit(row);
            Ok(())
        })
    }

    /// The watermark: rows with a time up to it are late.
    pub(crate) fn now(&self) -> i64 {
        match self.bolt.watermark() {
            END => END,
            now => now.saturating_sub(self.delay),
        }
    }
    pub(crate) fn set_timer(&mut self, at: i64) {
        self.bolt.set_timer(at.saturating_add(self.delay));
    }
    pub(crate) fn delete_timer(&mut self, at: i64) {
        self.bolt.delete_timer(at.saturating_add(self.delay));
    }

    /// Takes a list out of the state of the current key; empty if there is none.
    pub(crate) fn take(&mut self, cell: &Cell) -> Vec<Value> {
        let mut taken = Value::Null;
        self.bolt.update(cell, &mut |value| taken = std::mem::replace(value, Value::Null));
        match taken {
            Value::List(all) => Arc::try_unwrap(all).unwrap_or_else(|all| all.to_vec()),
            _ => Vec::new(),
        }
    }
    /// Puts a list into the state of the current key.
    pub(crate) fn put(&mut self, cell: &Cell, all: Vec<Value>) {
        if all.is_empty() {
            return;
        }
        let mut all = Value::List(Arc::new(all));
        self.bolt.update(cell, &mut |value| std::mem::swap(value, &mut all));
    }
}

/// A row as one value.
pub(crate) fn packed(row: &[Value]) -> Value {
    Value::List(Arc::new(row.to_vec()))
}

/// The row in a value.
pub(crate) fn row(value: &Value) -> &[Value] {
    match value {
        Value::List(row) => row,
        _ => &[],
    }
}

/// Does steps to a row, and gives out what is left: the kind of the change, then the row.
pub(crate) fn run(
    steps: &[Step],
    change: RowKind,
    mut row: Vec<Value>,
    to: &mut dyn FnMut(&[Value]) -> Outcome,
) -> Outcome {
    let mut kind = coded(change);
    for (at, step) in steps.iter().enumerate() {
        let rest = &steps[at + 1..];
        match step {
            Step::Filter(condition) => {
                if !condition.holds(&row)? {
                    return Ok(());
                }
            }
            Step::Project(all) => {
                row = all.iter().map(|one| one.value(&row)).collect::<Result<_, _>>()?;
            }
            Step::Extend(more) => {
                let more = more.iter().map(|one| one.value(&row)).collect::<Result<Vec<_>, _>>()?;
                row.extend(more);
            }
            Step::Windows(time, windows) => {
                let Some(time) = row[*time].as_int() else { return Ok(()) };
                for (start, end) in windows.of(time) {
                    let mut row = row.clone();
                    row.extend([start, end, end - 1].map(Value::Int));
                    run(rest, change, row, to)?;
                }
                return Ok(());
            }
            Step::Repeat(times) => {
                for _ in 0..times.value(&row)?.as_int().unwrap_or(0) {
                    run(rest, change, row.clone(), to)?;
                }
                return Ok(());
            }
            Step::LookUp { rows, on, how, width } => {
                let mut found = 0;
                for other in rows.iter() {
                    let both = [&row[..], other].concat();
                    if on.as_ref().map_or(Ok(true), |on| on.holds(&both))? {
                        found += 1;
                        if matches!(how, JoinType::Both(_)) {
                            run(rest, change, both, to)?;
                        }
                    }
                }
                match how {
                    JoinType::Both([true, _]) if found == 0 => {
                        row.resize(row.len() + width, Value::Null);
                    }
                    JoinType::Semi if found > 0 => {}
                    JoinType::Anti if found == 0 => {}
                    _ => return Ok(()),
                }
            }
            Step::Present(types) => {
                kind = Value::from(change.name());
                let values = row.iter().zip(types);
                row = values.map(|(value, (_, ty))| present(value, *ty)).collect();
            }
        }
    }
    row.insert(0, kind);
    to(&row)
}

/// A value as people read it: decimals and times are texts.
fn present(value: &Value, ty: SqlType) -> Value {
    match value {
        Value::Null => Value::Null,
        Value::Float(number) if !number.is_finite() => cast::text(value, ty).into(),
        Value::Float(_) if ty == SqlType::Float => {
            cast::text(value, ty).parse().map_or(Value::Null, Value::Float)
        }
        Value::Int(_) | Value::Bytes(_) if !ty.is_integer() => {
            let zone = if matches!(ty, SqlType::TimestampLtz(_)) { "Z" } else { "" };
            Value::from(cast::text(value, ty) + zone)
        }
        value => value.clone(),
    }
}
