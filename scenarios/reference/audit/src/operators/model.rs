//! The interface of a bolt model, which computes the expected tuples of each step, and the
//! comparison with the emitted tuples.
//!
//! A model is a plain reimplementation of a bolt for one key. A *step* is what the bolt does for
//! that key on one tuple, watermark or timer. `ModeledKey` turns a model into the `Specification`
//! that the auditor calls.

use std::any::Any;
use std::fmt::Debug;
use std::sync::Arc;

use stormglass_api::time::{LateKind, TimeDomain};
use stormglass_api::topology::stream::DEFAULT_STREAM;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use crate::edge_case::{EdgeCase, EdgeCaseProbe};
use crate::specification::{
    AppliedRule, Cause, Due, KeyStatus, Mismatch, Rule, Specification, Step,
};

pub(super) type Row = Vec<Value>;

/// The specified behaviour of a bolt, for one key.
pub trait BoltModel: Clone + Debug + Send + Sync + 'static {
    /// The inputs that can still matter. A key with the default value is forgotten.
    type Inputs: Clone + Debug + Default + PartialEq + Send + Sync;
    /// A stream whose tuples have no defined order within a step.
    const UNORDERED_STREAM: Option<&str> = None;
    /// See [`KeyStatus::releases_state`]. State that timers clear is already covered by the
    /// invariant `memory-released`.
    const RELEASES_STATE: bool = false;

    fn on_tuple(&self, inputs: &mut Self::Inputs, tuple: &Tuple<'_>, out: &mut ExpectedStep<'_>);
    /// Advances the time of [`BoltModel::domain`] to `now`, in milliseconds.
    fn on_time(&self, _inputs: &mut Self::Inputs, _now: i64, _out: &mut ExpectedStep<'_>) {}
    /// The earliest time at which [`BoltModel::on_time`] must be called.
    fn due(&self, _inputs: &Self::Inputs) -> Option<i64> {
        None
    }
    fn domain(&self) -> TimeDomain {
        TimeDomain::Event
    }
    /// Whether the inputs that `old` has kept before an upgrade mean the same to this bolt.
    fn continues(&self, _old: &Self) -> bool {
        true
    }
}

/// A bolt of the API. [`edge_cases!`](crate::edge_cases) defines both items.
pub(super) trait BuiltIn: BoltModel {
    const EDGE_CASES: &[EdgeCase];
    fn note_edge_cases(new: &Incoming<'_, Self>, probe: &EdgeCaseProbe);
}

/// A tuple that arrives at a bolt, and the earlier inputs of its key.
pub(super) struct Incoming<'a, M: BoltModel> {
    pub(super) bolt: &'a M,
    pub(super) kept: &'a M::Inputs,
    pub(super) tuple: &'a Tuple<'a>,
    pub(super) step: Step<'a>,
}

impl<M: BoltModel> Incoming<'_, M> {
    pub(super) fn has_null_key(&self) -> bool {
        self.step.key.contains(&Value::Null)
    }

    pub(super) fn has_null_value(&self) -> bool {
        !self.has_null_key() && self.tuple.values.contains(&Value::Null)
    }

    /// Whether the tuple deletes the row of a table with these columns.
    pub(super) fn is_tombstone(&self, columns: &[impl AsRef<str>]) -> bool {
        upserted(fields(self.tuple, columns)).is_none()
    }
}

/// Collects the tuples that a step must emit, and the rules that act in it.
pub struct ExpectedStep<'a> {
    pub step: Step<'a>,
    tuples: Vec<(&'static str, Row)>,
    late: Vec<LateKind>,
    rules: &'a mut Vec<AppliedRule>,
}

impl ExpectedStep<'_> {
    pub fn emit(&mut self, row: Vec<Value>) {
        self.emit_to(DEFAULT_STREAM, row);
    }

    pub fn emit_to(&mut self, stream: &'static str, row: Vec<Value>) {
        self.tuples.push((stream, row));
    }

    /// Emits the key, followed by `rest`.
    pub fn emit_keyed(&mut self, stream: &'static str, rest: impl IntoIterator<Item = Value>) {
        self.emit_to(stream, self.step.key.iter().cloned().chain(rest).collect());
    }

    /// Expects a call of [`late`](stormglass_api::component::BoltContext::late).
    pub fn report_late(&mut self, kind: LateKind) {
        self.late.push(kind);
    }

    /// Records that a rule, such as the dropping of a late tuple, has applied to the input `side`.
    pub fn apply(&mut self, rule: Rule, side: usize) {
        self.rules.push(AppliedRule { rule, side: side as u8 });
    }

    pub fn clock_millis(&self) -> i64 {
        self.step.clock / 1_000_000
    }

    fn compare(&self, unordered_stream: Option<&str>) -> Result<(), Mismatch> {
        let expected = self.tuples.iter().map(|(stream, row)| (*stream, &row[..]));
        let actual = self.step.effects.emitted();
        if expected.clone().eq(actual.clone()) {
            return Ok(());
        }
        let expected = normalized(expected.collect(), unordered_stream);
        let actual = normalized(actual.collect(), unordered_stream);
        if expected == actual { Ok(()) } else { Err(Mismatch::Rows { expected, actual }) }
    }
}

/// Sorts the tuples of the unordered stream, and puts the name of a side stream before its tuples.
fn normalized(mut tuples: Vec<(&str, &[Value])>, unordered_stream: Option<&str>) -> Vec<Row> {
    tuples.sort_by_key(|&(stream, row)| (Some(stream) == unordered_stream).then_some(row));
    let labeled = tuples.into_iter().map(|(stream, row)| {
        let label = (stream != DEFAULT_STREAM).then(|| format!("stream {stream}").into());
        label.into_iter().chain(row.iter().cloned()).collect()
    });
    labeled.collect()
}

/// Returns the specification of a key without inputs.
pub fn specify<M: BoltModel>(model: M) -> Box<dyn Specification> {
    let inputs = M::Inputs::default();
    Box::new(ModeledKey::<M> { model: Arc::new(model), inputs, note_edge_cases: |_, _| () })
}

pub(super) fn specify_built_in<M: BuiltIn>(definition: &dyn Any) -> Option<Box<dyn Specification>> {
    let model = Arc::new(definition.downcast_ref::<M>()?.clone());
    let inputs = M::Inputs::default();
    Some(Box::new(ModeledKey::<M> { model, inputs, note_edge_cases: M::note_edge_cases }))
}

#[derive(Clone, Debug)]
struct ModeledKey<M: BoltModel> {
    model: Arc<M>,
    inputs: M::Inputs,
    note_edge_cases: fn(&Incoming<'_, M>, &EdgeCaseProbe),
}

impl<M: BoltModel> Specification for ModeledKey<M> {
    fn check(&mut self, step: &Step<'_>, rules: &mut Vec<AppliedRule>) -> Result<(), Mismatch> {
        if let (Some(probe), Cause::Tuple(tuple)) = (step.probe, step.cause) {
            let new = Incoming::<M> { bolt: &self.model, kept: &self.inputs, tuple, step: *step };
            (self.note_edge_cases)(&new, probe);
        }
        let ModeledKey { model, inputs, .. } = self;
        let out = &mut ExpectedStep { step: *step, tuples: Vec::new(), late: Vec::new(), rules };
        match (step.cause, model.domain()) {
            (Cause::Tuple(tuple), _) => model.on_tuple(inputs, tuple, out),
            (Cause::Watermark, TimeDomain::Event) => model.on_time(inputs, step.watermark, out),
            (Cause::Clock, TimeDomain::Processing) => {
                model.on_time(inputs, out.clock_millis(), out)
            }
            _ => {}
        }
        out.compare(M::UNORDERED_STREAM)?;
        step.check_late_reports(&out.late)
    }

    fn status(&self) -> KeyStatus {
        let is_empty = self.inputs == M::Inputs::default();
        let due = match self.model.domain() {
            _ if is_empty => None,
            TimeDomain::Event => self.model.due(&self.inputs).map(Due::Watermark),
            TimeDomain::Processing => self.model.due(&self.inputs).map(Due::Clock),
        };
        KeyStatus { due, is_empty, releases_state: M::RELEASES_STATE, max_state_items: None }
    }

    fn adopt(&mut self, old: &dyn Any) -> bool {
        let old = old.downcast_ref::<Self>().filter(|old| self.model.continues(&old.model));
        old.inspect(|old| self.inputs = old.inputs.clone()).is_some()
    }
}

/// Returns null if the tuple has no such field.
pub(super) fn field(tuple: &Tuple<'_>, name: &str) -> Value {
    tuple.get(name).cloned().unwrap_or(Value::Null)
}

pub(super) fn fields(tuple: &Tuple<'_>, names: &[impl AsRef<str>]) -> Row {
    names.iter().map(|name| field(tuple, name.as_ref())).collect()
}

/// Reads a field for which the bolt has accepted only an integer.
pub(super) fn integer(tuple: &Tuple<'_>, name: &str) -> i64 {
    field(tuple, name).as_int().unwrap_or(0)
}

pub(super) fn list(items: impl IntoIterator<Item = Value>) -> Value {
    Value::List(Arc::new(items.into_iter().collect()))
}

/// Represents a tuple by its single field, or by a list of its fields.
pub(super) fn packed(row: &[Value]) -> Value {
    match row {
        [single] => single.clone(),
        _ => list(row.to_vec()),
    }
}

/// Returns the row that a table has after an upsert of these fields, or `None` if they are all
/// null, which deletes it.
pub(super) fn upserted(row: Row) -> Option<Row> {
    (row.is_empty() || row.iter().any(|value| *value != Value::Null)).then_some(row)
}
