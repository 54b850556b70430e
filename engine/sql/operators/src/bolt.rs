//! Runs SQL operators as bolts.
//!
//! A tuple is a change: the row kind followed by the row. Each bolt runs one `StreamOperator`,
//! followed by the stateless steps chained to it.
//!
//! A `Cell` is one keyed state of an operator, and its *slot* is its number. Operators keep rows in
//! cells as lists of values. `bug(..)` tells whether a planted bug, which exists to test the
//! checkers, is enabled.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::state::ValueState;
use stormglass_api::state::cell::Cell;
use stormglass_api::time::LateKind;
use stormglass_api::time::{BEGINNING, Timer};
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::{ListPool, Value, clear_row, push_row};
use stormglass_sql_functions::aggregate::list_mut;
use stormglass_sql_functions::datetime::MAX_TIME_MS;

use crate::bugs;
use crate::stateless::chain::Chain;

/// Encodes a row kind as the first value of a tuple between operators.
#[inline]
pub(crate) fn encode_kind(kind: RowKind) -> Value {
    Value::Int(kind as i64)
}

/// Decodes the first value of a tuple between operators.
#[inline]
pub fn decode_kind(value: &Value) -> RowKind {
    match value {
        Value::Int(1) => RowKind::UpdateBefore,
        Value::Int(2) => RowKind::UpdateAfter,
        Value::Int(3) => RowKind::Delete,
        _ => RowKind::Insert,
    }
}

/// A change that arrives at an operator.
#[derive(Clone, Copy, Debug)]
pub struct InputChange<'a> {
    /// Index of the operator's input.
    pub side: usize,
    pub change: RowKind,
    pub row: &'a [Value],
}

/// A SQL operator that processes the changes of its inputs.
pub(crate) trait StreamOperator: Debug + Send + Sync + 'static {
    fn declare(&self, _declarer: &mut Declarer) {}
    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome;
    /// Whether the current key has rows that keep its state from expiring.
    fn defers_expiry(&self, _cx: &OperatorContext<'_>) -> bool {
        false
    }
    /// Called when the watermark reaches a timer.
    fn on_timer(&self, _at: i64, _key: &[Value], _cx: &mut OperatorContext<'_>) -> Outcome {
        Ok(())
    }
}

/// Returns the first slot of keyed state that an operator does not use.
pub(crate) fn next_slot(operator: &dyn StreamOperator) -> u16 {
    let mut declarer = Declarer::default();
    operator.declare(&mut declarer);
    declarer.next_slot()
}

/// Forwards all changes unmodified.
#[derive(Clone, PartialEq, Debug)]
pub struct PassThrough;

impl StreamOperator for PassThrough {
    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        cx.emit(input.change, input.row)
    }
}

/// Replaces the last column of each row by the watermark, or by null before the first one.
#[derive(Clone, PartialEq, Debug)]
pub struct CurrentWatermark;

impl StreamOperator for CurrentWatermark {
    fn declare(&self, declarer: &mut Declarer) {
        // Only a bolt with timers receives watermarks.
        declarer.timers();
    }

    fn on_row(&self, input: InputChange<'_>, cx: &mut OperatorContext<'_>) -> Outcome {
        let InputChange { change, row, .. } = input;
        let watermark = match cx.bolt.watermark() {
            BEGINNING if cx.bolt.bug(bugs::MISSING_WATERMARK_IS_ZERO) => Value::Int(0),
            BEGINNING => Value::Null,
            _ => cx.watermark().min(MAX_TIME_MS).into(),
        };
        cx.emit(change, &[&row[..row.len() - 1], &[watermark]].concat())
    }
}

/// A bolt that runs one operator and its chained steps.
#[derive(Clone, Debug)]
pub struct SqlBolt {
    /// The `BoltDefinition` from which the other fields are derived.
    pub(crate) definition: Arc<dyn Any + Send + Sync>,
    pub(crate) operator: Arc<dyn StreamOperator>,
    /// The operator input that each subscription feeds.
    pub(crate) sides: Arc<[usize]>,
    pub(crate) steps: Chain,
    /// See `OperatorContext::with_buffer`.
    pub(crate) buffer: Vec<Value>,
    /// See `OperatorContext::with_scratch`.
    pub(crate) scratch: Vec<Value>,
    pub(crate) pool: ListPool,
    pub(crate) fields: Arc<[String]>,
    pub(crate) saves_watermark: bool,
}

impl SqlBolt {
    /// Borrows the operator, and its context for one call.
    #[inline(always)]
    fn split<'a>(
        &'a mut self,
        bolt: &'a mut dyn BoltContext,
    ) -> (&'a dyn StreamOperator, OperatorContext<'a>) {
        let SqlBolt { operator, steps, buffer, scratch, pool, .. } = self;
        let (buffer, scratch, held) = (Some(buffer), Some(scratch), None);
        (
            &**operator,
            OperatorContext { bolt, steps, buffer, scratch, pool, held, has_emitted: false },
        )
    }
}

impl Bolt for SqlBolt {
    fn declare(&self, declarer: &mut Declarer) {
        let fields: Vec<&str> = self.fields.iter().map(String::as_str).collect();
        self.operator.declare(declarer.stream(&fields));
        if self.saves_watermark {
            declarer.save_watermark();
        }
    }
    fn definition(&self) -> Option<&dyn Any> {
        Some(&*self.definition)
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let Some((kind, row)) = tuple.values.split_first() else { return Ok(()) };
        let input = InputChange { side: self.sides[tuple.input], change: decode_kind(kind), row };
        let (operator, mut cx) = self.split(cx);
        operator.on_row(input, &mut cx)
    }
    fn on_timer(&mut self, timer: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (operator, mut cx) = self.split(cx);
        operator.on_timer(timer.at, timer.key, &mut cx)
    }
}

/// State, time and output of an operator.
pub struct OperatorContext<'a> {
    pub bolt: &'a mut dyn BoltContext,
    steps: &'a mut Chain,
    /// `None` while it is lent out. The same holds for `scratch`.
    buffer: Option<&'a mut Vec<Value>>,
    scratch: Option<&'a mut Vec<Value>>,
    pool: &'a mut ListPool,
    /// The output so far, while a mini-batch is processed.
    pub held: Option<Vec<(RowKind, Vec<Value>)>>,
    pub(crate) has_emitted: bool,
}

impl OperatorContext<'_> {
    /// Reports a row as dropped, because the watermark has passed `time`.
    pub(crate) fn drop_late(&mut self, row: &[Value], time: i64) {
        self.bolt.late(LateKind::Dropped, time, row);
    }

    /// Applies the chained steps to a row and emits the results.
    pub fn emit(&mut self, change: RowKind, row: &[Value]) -> Outcome {
        self.has_emitted = true;
        if let Some(held) = &mut self.held {
            held.push((change, row.to_vec()));
            return Ok(());
        }
        // If this execution is audited, record the row before the chained steps change it.
        if let Some(effects) = self.bolt.audited() {
            effects.push_intermediate(encode_kind(change), row);
        }
        if change == RowKind::Delete
            && self.steps.drops_update_before
            && self.bolt.bug(bugs::CHAIN_DROPS_DELETES)
        {
            return Ok(());
        }
        self.steps.emit(change, row, self.bolt)
    }

    /// Lends an empty vector that keeps its capacity, for results that are built while state is
    /// borrowed.
    #[inline(always)]
    pub(crate) fn with_buffer(
        &mut self,
        work: impl FnOnce(&mut Self, &mut Vec<Value>) -> Outcome,
    ) -> Outcome {
        let buffer = self.buffer.take().expect("calls are not nested");
        let outcome = work(self, buffer);
        clear_row(buffer);
        self.buffer = Some(buffer);
        outcome
    }
    /// Lends `len` values left over from the previous call. For results of a fixed length,
    /// overwriting them is cheaper than filling and clearing a buffer.
    #[inline(always)]
    pub(crate) fn with_scratch(
        &mut self,
        len: usize,
        work: impl FnOnce(&mut Self, &mut [Value]) -> Outcome,
    ) -> Outcome {
        let scratch = self.scratch.take().expect("calls are not nested");
        if scratch.len() != len {
            scratch.resize(len, Value::Null);
        }
        let outcome = work(self, scratch);
        self.scratch = Some(scratch);
        outcome
    }
    /// Emits consecutive rows of `width` values as inserts.
    #[inline]
    pub(crate) fn insert_all(&mut self, rows: &[Value], width: usize) -> Outcome {
        rows.chunks(width).try_for_each(|row| self.emit(RowKind::Insert, row))
    }

    /// Returns the watermark. Rows with a time at or before it are late.
    #[inline]
    pub fn watermark(&self) -> i64 {
        self.bolt.watermark()
    }
    /// Returns the processing time in milliseconds.
    pub fn processing_time(&mut self) -> i64 {
        self.bolt.stamp().div_euclid(1_000_000)
    }
    #[inline]
    pub fn set_timer(&mut self, at: i64) {
        self.bolt.set_timer(at);
    }
    /// Declares the first and the last timer whose results will include the current row. This only
    /// improves the lineage that `explain` shows.
    pub fn feeds_timers(&mut self, times: impl Fn() -> [i64; 2]) {
        self.bolt.feeds_timers(&|| {
            let [first, last] = times();
            first..=last
        });
    }
    pub fn delete_timer(&mut self, at: i64) {
        self.bolt.delete_timer(at);
    }

    /// Returns the list in the current key's state; empty if there is none.
    #[inline]
    pub fn list(&self, cell: &Cell) -> &[Value] {
        self.bolt.cell(cell).map_or(&[], unpack_row)
    }
    /// Changes the list in the current key's state in place. An empty list is not stored.
    #[inline]
    pub(crate) fn update_list<T>(
        &mut self,
        cell: &ValueState,
        change: impl FnOnce(&mut Vec<Value>) -> T,
    ) -> T {
        let mut new_list = None;
        let value = match self.bolt.value_mut(cell) {
            Some(value) => value,
            None => new_list.insert(Value::List(self.pool.take())),
        };
        let items = list_mut(value);
        let old_len = items.len();
        let result = change(items);
        let new_len = items.len();
        if new_len == 0 {
            self.pool.release(value);
            self.unset(cell);
        } else if let Some(Value::List(list)) = new_list {
            self.store(cell, Some(list));
        } else if new_len > old_len {
            self.bolt.count_added_items(new_len - old_len);
        }
        result
    }
    #[inline]
    pub(crate) fn unset(&mut self, cell: &Cell) {
        self.store(cell, None);
    }
    fn store(&mut self, cell: &Cell, mut list: Option<Arc<Vec<Value>>>) {
        self.bolt
            .update(cell, &mut |value| value.set(list.take().map_or(Value::Null, Value::List)));
    }
    /// Like `update_list`, for a change that can fail. Only an error is moved out: copying a whole
    /// `Outcome` would stall the processor until all writes to the list are done.
    #[inline(always)]
    pub(crate) fn try_update_list(
        &mut self,
        cell: &ValueState,
        change: impl FnOnce(&mut Vec<Value>) -> Outcome,
    ) -> Outcome {
        let mut failure = None;
        self.update_list(cell, |items| {
            if let Err(error) = change(items) {
                failure = Some(error);
            }
        });
        failure.map_or(Ok(()), Err)
    }
    /// Removes and returns the list in the current key's state; empty if there is none.
    pub(crate) fn take_list(&mut self, cell: &Cell) -> Vec<Value> {
        let mut taken = Value::Null;
        self.bolt.update(cell, &mut |value| taken = std::mem::replace(value, Value::Null));
        match taken {
            Value::List(items) => Arc::unwrap_or_clone(items),
            _ => Vec::new(),
        }
    }
    /// Stores a list in the current key's state. Does nothing if the list is empty.
    pub(crate) fn put_list(&mut self, cell: &Cell, items: Vec<Value>) {
        if !items.is_empty() {
            self.store(cell, Some(Arc::new(items)));
        }
    }
}

/// Copies a row into a single list value.
pub fn pack_row(row: &[Value]) -> Value {
    let mut values = Vec::with_capacity(row.len());
    push_row(&mut values, row);
    Value::List(Arc::new(values))
}

/// Returns the row in a list value; empty for any other value.
#[inline]
pub fn unpack_row(value: &Value) -> &[Value] {
    value.items()
}
