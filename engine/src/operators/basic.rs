//! Ready-made bolts: filter and map tuples, remove duplicates, aggregate by key, enrich from a
//! table, answer requests.
//!
//! ```
//! use stormglass_engine::operators::basic::{RunningAggregate, Transform};
//! use stormglass_engine::api::harness::BoltHarness;
//! use stormglass_engine::operators::window::SUM;
//!
//! let long = Transform::filter(&["word"], |tuple| tuple.values[1].as_int() > Some(3));
//! let mut task = BoltHarness::new(long, &["word", "length"], &["word"]);
//! task.execute(0, &["storm".into(), 5.into()]).unwrap();
//! task.execute(0, &["sea".into(), 3.into()]).unwrap();
//! assert_eq!(format!("{:?}", task.take_emitted()[0].values), r#"["storm"]"#);
//!
//! let letters = RunningAggregate::new(&["word"], ("length", SUM));
//! let mut task = BoltHarness::new(letters, &["word", "length"], &["word"]);
//! task.execute(0, &["storm".into(), 5.into()]).unwrap();
//! task.execute(0, &["storm".into(), 5.into()]).unwrap();
//! assert_eq!(format!("{:?}", task.take_emitted()[1].values), r#"["storm", 10]"#);
//! ```
//!
//! [`window`](crate::operators::window), [`join`](crate::operators::join) and [`pattern`](crate::operators::pattern)
//! have those that depend on event time.

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use smol_str::SmolStr;

use crate::api::cell::{Cell, CellKind, Ttl};
use crate::api::component::{Bolt, BoltContext, ComponentError, Outcome};
use crate::api::state::{Aggregate, BroadcastState, ValueState};
use crate::api::stream::Declarer;
use crate::api::tuple::Tuple;
use crate::api::value::Value;
use crate::operators::window::{aggregated, place};

#[cfg(test)]
mod tests;

pub(crate) fn names(all: &[&str]) -> Vec<SmolStr> {
    all.iter().map(SmolStr::new).collect()
}

/// Declares a stream with the fields of several lists.
pub(crate) fn declare(declarer: &mut Declarer, lists: &[&[SmolStr]]) {
    let fields: Vec<&str> = lists.iter().copied().flatten().map(SmolStr::as_str).collect();
    declarer.stream(&fields);
}

/// The values of some fields.
pub(crate) fn pick(tuple: &Tuple<'_>, fields: &[SmolStr]) -> Result<Vec<Value>, ComponentError> {
    let value = |name| Ok(tuple.values[place(tuple.fields, name)?].clone());
    fields.iter().map(value).collect()
}

type Rows = dyn Fn(&Tuple<'_>) -> Result<Vec<Vec<Value>>, ComponentError> + Send + Sync;

/// Makes tuples of each tuple. It has no state, and its input can have any grouping.
#[derive(Clone)]
pub struct Transform {
    fields: Vec<SmolStr>,
    /// Whether the fields are those of the input.
    copies: bool,
    rows: Arc<Rows>,
}

impl fmt::Debug for Transform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Transform").field(&self.fields).finish()
    }
}

impl Transform {
    /// Emits these fields of the tuples for which `keep` holds.
    pub fn filter(
        fields: &[&str],
        keep: impl Fn(&Tuple<'_>) -> bool + Send + Sync + 'static,
    ) -> Transform {
        let kept = names(fields);
        let rows = move |tuple: &Tuple<'_>| match keep(tuple) {
            true => Ok(vec![pick(tuple, &kept)?]),
            false => Ok(vec![]),
        };
        Transform { fields: names(fields), copies: true, rows: Arc::new(rows) }
    }
    /// Emits one tuple for each: `row` gives a value for each of these fields.
    pub fn map(
        fields: &[&str],
        row: impl Fn(&Tuple<'_>) -> Vec<Value> + Send + Sync + 'static,
    ) -> Transform {
        Transform::flat_map(fields, move |tuple| vec![row(tuple)])
    }
    /// Emits any number of tuples for each, with a value for each of these fields.
    pub fn flat_map(
        fields: &[&str],
        rows: impl Fn(&Tuple<'_>) -> Vec<Vec<Value>> + Send + Sync + 'static,
    ) -> Transform {
        let rows = Arc::new(move |tuple: &Tuple<'_>| Ok(rows(tuple)));
        Transform { fields: names(fields), copies: false, rows }
    }
}

impl Bolt for Transform {
    fn declare(&self, declarer: &mut Declarer) {
        declare(declarer, &[&self.fields]);
        if self.copies {
            declarer.input_fields(.., &self.fields);
        }
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        (self.rows)(tuple)?.iter().for_each(|row| cx.emit(row));
        Ok(())
    }
}

/// Emits the first tuple of each key, and drops the later ones.
#[derive(Clone, Debug)]
pub struct Deduplicate {
    keys: Vec<SmolStr>,
    fields: Vec<SmolStr>,
    seen: ValueState,
}

impl Deduplicate {
    /// `keys` are the fields that identify a tuple, and by which the input is grouped. The bolt
    /// emits them, and then `fields`.
    pub fn new(keys: &[&str], fields: &[&str]) -> Deduplicate {
        Deduplicate { keys: names(keys), fields: names(fields), seen: ValueState::new(0, "seen") }
    }
    /// Forgets a key after a time-to-live, in processing time. By default keys are kept for ever.
    #[must_use]
    pub fn ttl(self, ttl: Ttl) -> Deduplicate {
        Deduplicate { seen: self.seen.ttl(ttl), ..self }
    }
}

impl Bolt for Deduplicate {
    fn declare(&self, declarer: &mut Declarer) {
        declare(declarer, &[&self.keys, &self.fields]);
        declarer.state(self.seen).input_key(.., &self.keys).input_fields(.., &self.fields);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if self.seen.get(cx).is_none() {
            self.seen.put(cx, true.into());
            cx.emit(&[pick(tuple, &self.keys)?, pick(tuple, &self.fields)?].concat());
        }
        Ok(())
    }
}

/// Aggregates a field of all tuples of a key. Each tuple gives a new result, or only a request
/// does, see [`RunningAggregate::on_request`].
#[derive(Clone, Debug)]
pub struct RunningAggregate {
    keys: Vec<SmolStr>,
    field: SmolStr,
    aggregate: &'static dyn Aggregate,
    /// The field that names a request.
    request: Option<SmolStr>,
}

/// What the aggregate keeps of a key.
const AGGREGATED: Cell = Cell::new(0, "aggregated", CellKind::Aggregating);

impl RunningAggregate {
    /// `keys` are the fields by which the input is grouped. The result is called like the field;
    /// [`COUNT`](crate::operators::window::COUNT) reads none, and takes any name.
    pub fn new(keys: &[&str], (field, aggregate): (&str, &'static dyn Aggregate)) -> Self {
        RunningAggregate { keys: names(keys), field: field.into(), aggregate, request: None }
    }
    /// Emits results as replies only. The bolt subscribes to a second input by the same key: each
    /// of its tuples is a request. The reply consists of the request's field with this name, the
    /// key and the result at that moment, as with Storm's DRPC.
    #[must_use]
    pub fn on_request(self, field: &str) -> Self {
        RunningAggregate { request: Some(field.into()), ..self }
    }
}

impl Bolt for RunningAggregate {
    fn declare(&self, declarer: &mut Declarer) {
        let request = self.request.as_slice();
        declare(declarer, &[request, &self.keys, core::slice::from_ref(&self.field)]);
        declarer.cell(AGGREGATED).input_key(.., &self.keys).input_fields(1.., request);
        if self.request.is_some() {
            declarer.input_count = Some((2, usize::MAX, "2: first the tuples, then the requests"));
        }
        if self.aggregate.reads_values() {
            let inputs = if self.request.is_some() { 1 } else { usize::MAX };
            declarer.input_fields(..inputs, &[&self.field]);
        }
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let is_request = self.request.is_some() && tuple.input > 0;
        if !is_request {
            let item = tuple.get(&self.field).unwrap_or(&Value::Null);
            aggregated(item, &self.field, self.aggregate)?;
            cx.update(&AGGREGATED, &mut |all| {
                if *all == Value::Null {
                    *all = self.aggregate.create();
                }
                self.aggregate.add(all, item);
            });
        }
        if is_request || self.request.is_none() {
            let all = cx.cell(&AGGREGATED).cloned().unwrap_or_else(|| self.aggregate.create());
            let mut row = pick(tuple, self.request.as_slice())?;
            row.extend(pick(tuple, &self.keys)?);
            row.push(self.aggregate.result(&all));
            cx.emit(&row);
        }
        Ok(())
    }
}

/// Adds columns of a table to each tuple of its first input. The table is the second input, which
/// is grouped by `all`: every task has all of it, so that the first input needs no key. A row whose
/// columns are all null deletes the row of its key.
///
/// For large tables, use [`Join::look_up`](crate::operators::join::Join::look_up), which spreads the rows
/// over all tasks.
#[derive(Clone, Debug)]
pub struct Enrich {
    fields: Vec<SmolStr>,
    key: SmolStr,
    columns: Vec<SmolStr>,
}

/// The columns of each row, by its key.
const TABLE: BroadcastState = BroadcastState::new(0, "table");

impl Enrich {
    /// Emits these fields and columns. `key` is the field of both inputs that says which row
    /// belongs to a tuple. The columns of a missing row are null.
    pub fn new(fields: &[&str], key: &str, columns: &[&str]) -> Enrich {
        Enrich { fields: names(fields), key: key.into(), columns: names(columns) }
    }
}

impl Bolt for Enrich {
    fn declare(&self, declarer: &mut Declarer) {
        declare(declarer, &[&self.fields, &self.columns]);
        declarer.state(TABLE).input_fields(.., &[&self.key]);
        declarer.input_fields(..1, &self.fields).input_fields(1.., &self.columns);
        declarer.input_count = Some((2, usize::MAX, "2: first the tuples, then the table"));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let key = &tuple.values[place(tuple.fields, &self.key)?];
        if tuple.input > 0 {
            let row = pick(tuple, &self.columns)?;
            match row.iter().all(|value| *value == Value::Null) {
                true => TABLE.remove(cx, key),
                false => TABLE.put(cx, key.clone(), Value::List(Arc::new(row))),
            }
            return Ok(());
        }
        let mut row = pick(tuple, &self.fields)?;
        match TABLE.get(cx, key) {
            Some(Value::List(columns)) => row.extend(columns.iter().cloned()),
            _ => row.resize(row.len() + self.columns.len(), Value::Null),
        }
        cx.emit(&row);
        Ok(())
    }
}
