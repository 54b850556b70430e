//! Ready-made bolts: filter and map tuples, remove duplicates, aggregate by key, enrich from a
//! table, answer requests.
//!
//! ```
//! use stormglass_api::operators::basic::{RunningAggregate, Transform};
//! use stormglass_api::test_driver::BoltHarness;
//! use stormglass_api::operators::window::SUM;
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
//! The bolts that depend on event time are in [`window`](crate::operators::window),
//! [`join`](crate::operators::join) and [`pattern`](crate::operators::pattern).

use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

use smol_str::SmolStr;

use crate::component::{Bolt, BoltContext, ComponentError, Outcome};
use crate::operators::bugs;
use crate::operators::window::{check_aggregate_input, field};
use crate::state::cell::{Cell, CellKind, Ttl};
use crate::state::{Aggregate, BroadcastState, ValueState};
use crate::topology::stream::Declarer;
use crate::tuple::Tuple;
use crate::value::Value;

#[cfg(test)]
mod tests;

pub(crate) fn owned_names(names: &[&str]) -> Vec<SmolStr> {
    names.iter().map(SmolStr::new).collect()
}

/// Declares the default stream, whose fields are the concatenation of `lists`.
pub(crate) fn declare_stream(declarer: &mut Declarer, lists: &[&[SmolStr]]) {
    let fields: Vec<&str> = lists.iter().copied().flatten().map(SmolStr::as_str).collect();
    declarer.stream(&fields);
}

/// Returns the values of the named fields. Fails if the tuple lacks one of them.
pub(crate) fn project(tuple: &Tuple<'_>, fields: &[SmolStr]) -> Result<Vec<Value>, ComponentError> {
    fields.iter().map(|name| field(tuple, name).cloned()).collect()
}

/// Whether the fields of a row, without its key, stand for a deletion. A table that has only a key
/// has no deletions.
pub(crate) fn is_tombstone(fields: &[Value]) -> bool {
    !fields.is_empty() && fields.iter().all(|value| *value == Value::Null)
}

type TupleFn<T> = Arc<dyn Fn(&Tuple<'_>) -> T + Send + Sync>;

/// The user's function in a [`Transform`].
#[derive(Clone)]
pub enum TransformFn {
    /// Returns whether to keep the tuple.
    Filter(TupleFn<bool>),
    /// Returns the rows to emit for the tuple.
    FlatMap(TupleFn<Vec<Vec<Value>>>),
}

/// Stateless filter, map or flat-map bolt. The input can have any grouping.
#[derive(Clone)]
pub struct Transform {
    /// Names of the output fields.
    pub fields: Vec<SmolStr>,
    /// The function that is applied to each tuple.
    pub function: TransformFn,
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
        Transform { fields: owned_names(fields), function: TransformFn::Filter(Arc::new(keep)) }
    }
    /// Emits one tuple per input tuple. `row` returns a value for each of `fields`.
    pub fn map(
        fields: &[&str],
        row: impl Fn(&Tuple<'_>) -> Vec<Value> + Send + Sync + 'static,
    ) -> Transform {
        Transform::flat_map(fields, move |tuple| vec![row(tuple)])
    }
    /// Emits any number of tuples per input tuple. Each row has a value for each of `fields`.
    pub fn flat_map(
        fields: &[&str],
        rows: impl Fn(&Tuple<'_>) -> Vec<Vec<Value>> + Send + Sync + 'static,
    ) -> Transform {
        Transform { fields: owned_names(fields), function: TransformFn::FlatMap(Arc::new(rows)) }
    }
}

impl Bolt for Transform {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        declare_stream(declarer, &[&self.fields]);
        if let TransformFn::Filter(_) = self.function {
            declarer.input_fields(.., &self.fields);
        }
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        match &self.function {
            TransformFn::Filter(keep) if keep(tuple) => cx.emit(&project(tuple, &self.fields)?),
            TransformFn::Filter(_) => {}
            TransformFn::FlatMap(rows) => rows(tuple).iter().for_each(|row| cx.emit(row)),
        }
        Ok(())
    }
}

/// Emits the first tuple of each key, and drops the later ones.
#[derive(Clone, Debug)]
pub struct Deduplicate {
    /// Fields that identify duplicates. They are emitted first.
    pub keys: Vec<SmolStr>,
    /// Fields that are emitted after the key.
    pub fields: Vec<SmolStr>,
    /// The state that marks a key as seen, with its time-to-live.
    pub seen: ValueState,
}

impl Deduplicate {
    /// Creates the bolt. `keys` are the fields that identify a tuple, and by which the input is
    /// grouped. The output has `keys` followed by `fields`.
    pub fn new(keys: &[&str], fields: &[&str]) -> Deduplicate {
        Deduplicate {
            keys: owned_names(keys),
            fields: owned_names(fields),
            seen: ValueState::new(0, "seen"),
        }
    }
    /// Forgets a key after a time-to-live, in processing time. By default keys are kept for ever.
    #[must_use]
    pub fn ttl(self, ttl: Ttl) -> Deduplicate {
        Deduplicate { seen: self.seen.ttl(ttl), ..self }
    }
}

impl Bolt for Deduplicate {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        declare_stream(declarer, &[&self.keys, &self.fields]);
        declarer.state(self.seen).input_key(.., &self.keys).input_fields(.., &self.fields);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if self.seen.get(cx).is_none() {
            self.seen.put(cx, true.into());
            cx.emit(&[project(tuple, &self.keys)?, project(tuple, &self.fields)?].concat());
        }
        Ok(())
    }
}

/// Aggregates a field over all tuples of a key. Emits the new result after each tuple, or only on
/// request, see [`RunningAggregate::on_request`].
#[derive(Clone, Debug)]
pub struct RunningAggregate {
    /// Fields by which the input is grouped.
    pub keys: Vec<SmolStr>,
    /// The field to aggregate; also the name of the result field.
    pub field: SmolStr,
    /// The aggregate function.
    pub aggregate: &'static dyn Aggregate,
    /// Field that identifies a request; `None` if every tuple emits a result.
    pub request_field: Option<SmolStr>,
}

/// Accumulator of a key.
const ACCUMULATOR: Cell = Cell::new(0, "aggregated", CellKind::Aggregating);

impl RunningAggregate {
    /// Creates the bolt. `keys` are the fields by which the input is grouped. The result is named
    /// after `field`. [`COUNT`](crate::operators::window::COUNT) reads no field and accepts any
    /// name.
    pub fn new(keys: &[&str], (field, aggregate): (&str, &'static dyn Aggregate)) -> Self {
        RunningAggregate {
            keys: owned_names(keys),
            field: field.into(),
            aggregate,
            request_field: None,
        }
    }
    /// Emits results as replies only. The bolt subscribes to a second input by the same key: each
    /// of its tuples is a request. The reply consists of the request's field with this name, the
    /// key and the result at that moment, as with Storm's DRPC.
    #[must_use]
    pub fn on_request(self, field: &str) -> Self {
        RunningAggregate { request_field: Some(field.into()), ..self }
    }
}

impl Bolt for RunningAggregate {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        let request = self.request_field.as_slice();
        declare_stream(declarer, &[request, &self.keys, core::slice::from_ref(&self.field)]);
        declarer.cell(ACCUMULATOR).input_key(.., &self.keys).input_fields(1.., request);
        if self.request_field.is_some() {
            let (min, max) = (2, usize::MAX);
            declarer.input_count = Some((min, max, "2: first the tuples, then the requests"));
        }
        if self.aggregate.reads_values() {
            let inputs = if self.request_field.is_some() { 1 } else { usize::MAX };
            declarer.input_fields(..inputs, &[&self.field]);
        }
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let is_request = self.request_field.is_some() && tuple.input > 0;
        if !is_request {
            let item = tuple.get(&self.field).unwrap_or(&Value::Null);
            check_aggregate_input(item, &self.field, self.aggregate)?;
            cx.update(&ACCUMULATOR, &mut |accumulator| {
                if *accumulator == Value::Null {
                    *accumulator = self.aggregate.create();
                }
                self.aggregate.add(accumulator, item);
            });
        }
        if is_request || self.request_field.is_none() {
            let accumulator =
                cx.cell(&ACCUMULATOR).cloned().unwrap_or_else(|| self.aggregate.create());
            let mut row = project(tuple, self.request_field.as_slice())?;
            row.extend(project(tuple, &self.keys)?);
            row.push(self.aggregate.result(&accumulator));
            cx.emit(&row);
        }
        Ok(())
    }
}

/// Adds columns of a table to each tuple of the first input (a broadcast join). The table is the
/// second input, grouped by `all`: every task stores the whole table, so the first input needs no
/// key. A row whose columns are all null deletes the row of its key.
///
/// For large tables, use [`Join::look_up`](crate::operators::join::Join::look_up), which spreads
/// the rows over all tasks.
#[derive(Clone, Debug)]
pub struct Enrich {
    /// Fields of the first input that are copied to the output.
    pub fields: Vec<SmolStr>,
    /// The join field, present in both inputs.
    pub key: SmolStr,
    /// Columns of the table that are appended to the output.
    pub columns: Vec<SmolStr>,
}

/// Columns of each table row, by key.
const TABLE: BroadcastState = BroadcastState::new(0, "table");

impl Enrich {
    /// Emits `fields` followed by `columns`. `key` is the join field, present in both inputs. The
    /// columns of a missing row are null.
    pub fn new(fields: &[&str], key: &str, columns: &[&str]) -> Enrich {
        Enrich { fields: owned_names(fields), key: key.into(), columns: owned_names(columns) }
    }
}

impl Bolt for Enrich {
    fn definition(&self) -> Option<&dyn Any> {
        Some(self)
    }
    fn declare(&self, declarer: &mut Declarer) {
        declare_stream(declarer, &[&self.fields, &self.columns]);
        declarer.state(TABLE).input_fields(.., &[&self.key]);
        declarer.input_fields(..1, &self.fields).input_fields(1.., &self.columns);
        let (min, max) = (2, usize::MAX);
        declarer.input_count = Some((min, max, "2: first the tuples, then the table"));
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let key = field(tuple, &self.key)?;
        if tuple.input > 0 {
            let row = project(tuple, &self.columns)?;
            match is_tombstone(&row) {
                true => TABLE.remove(cx, key),
                false if TABLE.get(cx, key).is_some() && cx.bug(bugs::BROADCAST_UPDATE_IGNORED) => {
                }
                false => TABLE.put(cx, key.clone(), Value::List(Arc::new(row))),
            }
            return Ok(());
        }
        let mut row = project(tuple, &self.fields)?;
        match TABLE.get(cx, key) {
            Some(Value::List(columns)) => row.extend(columns.iter().cloned()),
            _ => row.resize(row.len() + self.columns.len(), Value::Null),
        }
        cx.emit(&row);
        Ok(())
    }
}
