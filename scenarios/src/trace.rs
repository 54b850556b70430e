//! The trace of a run: each step of each task with its values and state, and the observations about
//! records. It is made only if [`RecordOptions::trace`](crate::run::RecordOptions::trace) is set,
//! and has no effect on the run.
//!
//! In reading order: the types in this file, `step` and `concern`; `recorder`, which fills them
//! within a memory budget; [`difference`], which finds the first step or table that differs from
//! the oracle's; [`gauges`], the load of components over time; `fingerprints`, which finds keys and
//! outputs.
//!
//! A step is one action of a task, such as reading a record, executing a tuple or firing a timer. A
//! `Root` identifies an input record. Once the budget is spent the trace is full, and it keeps
//! mainly the steps that its `Focus` selects.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::{ComponentId, Root};
use stormglass_api::log::InputLog;
use stormglass_api::topology::Topology;
use stormglass_api::value::Value;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::ClientMessage;
use stormglass_cluster::observation::step::TaskStep;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

mod concern;
pub mod difference;
mod fingerprints;
pub mod gauges;
pub(crate) mod recorder;
mod step;

pub use concern::Concern;
use difference::StepDivergence;
use fingerprints::OutputIndex;
use gauges::GaugeSample;
pub use step::{StepOutline, TracedStep};
use stormglass_verdict::expectations::{WrongState, WrongTable};

/// Maximum number of later results that a stored tuple is followed to, unless it is in a join.
pub const MAX_LATER_RESULTS: usize = 3;
/// Number of rows of each sink that the trace of a long run follows.
pub const TRACED_ROWS: usize = 200;
/// Number of records without a tuple that a report lists. A filter in a source can drop most
/// records.
pub const TRACED_FILTERED: usize = 1_000;

/// The recorded steps and record-related observations of one deployment.
#[derive(Clone, Debug)]
pub struct Trace {
    /// The topology of the deployment.
    pub topology: Arc<Topology>,
    /// Its input.
    pub log: InputLog,
    /// In the order in which they happened. An index in this list identifies an entry.
    pub entries: Arc<Vec<TraceEntry>>,
    /// The keys of the steps, each once for its component.
    pub keys: Vec<(ComponentId, Vec<Value>)>,
    /// The requests of sinks and their replies, in order. A long run has only the first ones.
    pub messages: Vec<(Instant, ClientMessage)>,
    /// Time at which the memory budget ran out, or a brief trace had its first rows. After it, only
    /// steps in the [`Focus`] and reads that emit nothing are kept.
    pub full_at: Option<Instant>,
    /// Time from which reads that emit nothing are missing, too.
    pub filtered_until: Option<Instant>,
    /// Whether this is a brief trace, which lacks the oracle's steps and may end after the first
    /// rows.
    pub is_brief: bool,
    /// Whether a broker has removed records that the job had not finished.
    pub has_removed_records: bool,
    /// Time from which even the steps of the focus are missing.
    pub ends_at: Option<Instant>,
    /// Records that contributed to steps in focus, but whose own steps were not kept.
    pub missed: BTreeSet<Root>,
    /// Whether the job continues from the savepoint of another run.
    pub is_resumed: bool,
    /// Time at which its deployment started. Ids and indices are valid only within a deployment.
    pub started_at: Instant,
    /// The traces of the deployments before it, oldest first.
    pub earlier: Vec<Arc<Trace>>,
    /// Keys, and the outputs of the oracle, by their fingerprints.
    values: BTreeMap<u64, Vec<Value>>,
    outputs: OutputIndex,
    /// The first step that differs from the oracle's.
    pub divergence: Option<StepDivergence>,
    /// The tables of sinks that differ from their references.
    pub tables: Vec<WrongTable>,
    /// The key and the values behind a state violation, if they were found.
    pub wrong_state: Option<WrongState>,
    /// Samples of each component's load, watermark and state size, in chronological order.
    pub gauges: Vec<GaugeSample>,
}

impl PartialEq for Trace {
    fn eq(&self, other: &Trace) -> bool {
        self.entries == other.entries
    }
}

/// One event in a trace.
#[derive(Clone, Debug, PartialEq)]
pub struct TraceEntry {
    /// True virtual time of the event.
    pub at: Instant,
    /// The process in which it happened.
    pub node: NodeId,
    /// The traced event.
    pub event: TraceEvent,
}

/// The content of a trace entry.
#[derive(Clone, Debug, PartialEq)]
pub enum TraceEvent {
    /// A step, and the index of the step that emitted its tuple.
    Step(Arc<TracedStep>, Option<usize>),
    /// The error with which the previous step ended.
    Error(String),
    /// An observation that concerns the lineage of records.
    Observed(Observation),
}

/// The steps that a trace keeps even if it is full, together with their consequences.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Focus {
    /// Input records whose steps are kept.
    pub records: BTreeSet<Root>,
    /// Keys that start with these values, as [`key_text`] writes them.
    pub keys: BTreeSet<String>,
    /// Fingerprints of outputs and keys.
    pub values: BTreeSet<u64>,
}

impl Trace {
    /// Returns the traces of all deployments up to this one, oldest first.
    pub fn deployments(&self) -> impl Iterator<Item = &Trace> {
        self.earlier.iter().map(|trace| &**trace).chain([self])
    }

    /// Returns the decoded step of the entry at `index`; `None` if that entry is not a step.
    pub fn step(&self, index: usize) -> Option<&TaskStep> {
        self.traced(index).map(TracedStep::get)
    }

    /// Returns a step without decoding its values.
    pub fn traced(&self, index: usize) -> Option<&TracedStep> {
        match &self.entries.get(index)?.event {
            TraceEvent::Step(step, _) => Some(step),
            _ => None,
        }
    }

    /// Returns all steps with their entry indices, without decoding their values.
    pub fn traced_steps(&self) -> impl DoubleEndedIterator<Item = (usize, &TracedStep)> {
        (0..self.entries.len()).filter_map(|index| Some((index, self.traced(index)?)))
    }

    /// Returns all steps with their entry indices. It decodes each step that it visits, unlike
    /// [`Trace::traced_steps`].
    pub fn steps(&self) -> impl DoubleEndedIterator<Item = (usize, &TaskStep)> {
        self.traced_steps().map(|(index, step)| (index, step.get()))
    }

    /// Returns the steps that read a record or act on a held tuple of it, sorted by record.
    pub fn steps_by_record(&self) -> Vec<(Root, usize)> {
        let mut steps = Vec::new();
        for (index, step) in self.traced_steps() {
            if step.has_held_tuples {
                steps.extend(step.get().held_roots().map(|root| (root, index)));
            }
            if step.outline == StepOutline::Read {
                steps.push((step.root, index));
            }
        }
        steps.sort();
        steps
    }

    /// Returns an input record by its id; `None` if the log does not have it.
    pub fn record(&self, root: Root) -> Option<Record> {
        self.log.partitions.get(usize::from(root.partition().0))?.record(root.offset())
    }
}

/// Returns the key of a step with its values formatted as in the rows of sinks.
pub fn shown_key(topology: &Topology, step: &TaskStep, key: &[Value]) -> Vec<Value> {
    let input =
        topology.component_of(step.task).inputs.iter().find(|input| input.key.len() == key.len());
    let shown = |index: usize, value: &Value| {
        let input = input?;
        let from = &topology.component(input.from).name;
        topology.whole_input()?.label(from, input.key[index].into(), value).map(|(_, shown)| shown)
    };
    let fields = key.iter().enumerate();
    fields.map(|(index, value)| shown(index, value).unwrap_or_else(|| value.clone())).collect()
}

/// Writes the key of a step as people type it: `berlin,7`.
pub fn key_text(topology: &Topology, step: &TaskStep) -> Option<String> {
    let key = shown_key(topology, step, step.key.as_ref()?);
    Some(Vec::from_iter(key.iter().map(Value::unquoted)).join(","))
}

impl Focus {
    /// Whether the focus selects nothing.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty() && self.keys.is_empty() && self.values.is_empty()
    }

    /// Whether the key of a step equals one of [`Focus::keys`], or starts with one.
    pub fn has_key_of(&self, topology: &Topology, step: &TaskStep) -> bool {
        !self.keys.is_empty()
            && key_text(topology, step).is_some_and(|text| {
                let mut ends = text.match_indices(',').map(|(at, _)| at).chain([text.len()]);
                ends.any(|end| self.keys.contains(&text[..end]))
            })
    }
}

impl StepDivergence {
    /// For snapshots: returns the first key that differs, with its expected and its actual state.
    pub fn differing_key<'a>(
        &'a self,
        trace: &'a Trace,
    ) -> Option<(&'a [Value], [&'a [Value]; 2])> {
        difference::differing_key(trace.step(self.found?)?, self.expected.as_ref()?)
    }
}

/// Whether a bolt keeps the tuples of several inputs apart, unlike an aggregate over a union.
pub fn is_join(trace: &Trace, step: &TaskStep) -> bool {
    let bolt = trace.topology.component_of(step.task);
    let cells = bolt.cells.iter().filter(|cell| Some(cell.slot) != bolt.timing.timer_slot);
    cells.count() > 1 && bolt.inputs.iter().filter(|input| !input.key.is_empty()).count() > 1
}
