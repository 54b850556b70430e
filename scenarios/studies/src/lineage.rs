//! Follows records forward to their rows, and rows backward to their records.
//!
//! A step is one action of a task in the trace, and is referred to by its index there. The children
//! of a step execute the tuples that it emitted. `state_links` adds the links that lead through a
//! bolt's state. A `Root` identifies an input record. A held tuple is one that a bolt keeps without
//! acking it yet.

use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::num::NonZeroUsize;

use stormglass_api::ids::{CheckpointId, ComponentId, Root, TaskId};
use stormglass_api::topology::{Component, ComponentKind, Delivery};
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::{AckingEvent, StateVersionChange};
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::queue::QueueBrokerEvent;
use stormglass_cluster::observation::step::{StepKind, TaskStep};
use stormglass_scenarios::trace::{
    Concern, MAX_LATER_RESULTS, StepOutline, Trace, TraceEvent, TracedStep,
};

mod state_links;

use state_links::KeyHistory;

/// Maximum number of steps that one search visits.
const MAX_VISITS: usize = 5_000;
/// Maximum number of tuples of one step that are searched for a stored tuple.
const MAX_RESULTS: usize = 200;
/// Maximum number of observations about the key of an output, after that output.
const MAX_KEY_EVENTS: usize = 2;

/// The reason why a record has no effect, or only a part of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropReason {
    /// The source emitted nothing: a filter, or a record that cannot be parsed.
    NothingEmitted,
    /// A queue removed it as a dead letter.
    DeadLetter,
    /// None of its tuples reached a task downstream of its source.
    CutOff,
    /// No source read it, though records before and after it were read.
    Skipped,
    /// A checker has found its effect missing.
    Lost,
}

/// Indexes over a trace. Each list has indices of entries, in ascending order.
#[derive(Debug)]
pub struct Lineage<'a> {
    /// The trace that is indexed.
    pub trace: &'a Trace,
    /// The steps that read a record, or act on a held tuple of it. Sorted.
    by_record: Vec<(Root, usize)>,
    /// By entry: its first child, and the next child of its parent.
    first_child: Vec<Option<NonZeroUsize>>,
    next_sibling: Vec<Option<NonZeroUsize>>,
    /// By index in [`Trace::keys`].
    by_key: Vec<KeyHistory>,
    key_indices: BTreeMap<(ComponentId, &'a [Value]), usize>,
    /// The steps of bolts that have only operator state.
    by_task: BTreeMap<TaskId, KeyHistory>,
    /// The steps that hold a tuple without an ack.
    holding: BTreeMap<(TaskId, Root), Vec<usize>>,
    observed: BTreeMap<Concern, Vec<usize>>,
    /// The steps of sinks, by their rows without the kind of change.
    outputs: BTreeMap<(ComponentId, &'a [Value]), Vec<usize>>,
}

fn listed<'l, K: Ord>(lists: &'l BTreeMap<K, Vec<usize>>, key: &K) -> &'l [usize] {
    lists.get(key).map_or(&[], Vec::as_slice)
}

/// Returns the part of a sorted list of entries that comes after `index`.
fn after(list: &[usize], index: usize) -> &[usize] {
    &list[list.partition_point(|entry_index| *entry_index <= index)..]
}

impl<'a> Lineage<'a> {
    /// Builds the indexes over a trace.
    pub fn new(trace: &'a Trace) -> Lineage<'a> {
        let keys = trace.keys.iter().map(|(component, key)| (*component, &key[..]));
        let mut lineage = Lineage {
            trace,
            by_record: trace.steps_by_record(),
            first_child: vec![None; trace.entries.len()],
            next_sibling: vec![None; trace.entries.len()],
            by_key: trace.keys.iter().map(|_| KeyHistory::default()).collect(),
            key_indices: keys.zip(0..).collect(),
            by_task: BTreeMap::new(),
            holding: BTreeMap::new(),
            observed: BTreeMap::new(),
            outputs: BTreeMap::new(),
        };
        for (index, entry) in trace.entries.iter().enumerate().rev() {
            let parent = match entry.event {
                TraceEvent::Step(_, Some(parent)) => parent,
                // An error directly follows the step that reported it.
                TraceEvent::Error(_) => index - 1,
                _ => continue,
            };
            lineage.next_sibling[index] = lineage.first_child[parent];
            lineage.first_child[parent] = NonZeroUsize::new(index);
        }
        for (index, entry) in trace.entries.iter().enumerate() {
            match &entry.event {
                TraceEvent::Step(step, _) => lineage.add_step(index, step),
                TraceEvent::Error(_) => {}
                TraceEvent::Observed(observation) => {
                    if let Some(concern) = Concern::of(observation) {
                        lineage.observed.entry(concern).or_default().push(index);
                    }
                }
            }
        }
        lineage
    }

    fn add_step(&mut self, index: usize, step: &'a TracedStep) {
        let component = self.trace.topology.component_of(step.task);
        if step.has_held_tuples && step.get().is_held {
            self.holding.entry((step.task, step.root)).or_default().push(index);
        }
        if step.changes_state && !component.is_keyed() {
            self.by_task.entry(step.task).or_default().steps.push(index);
        }
        if let Some(key) = step.key {
            self.by_key[key as usize].steps.push(index);
        }
        if component.is_sink()
            && let StepKind::Tuple { from, stream, values } = &step.get().kind
        {
            let fields =
                &self.trace.topology.component_of(*from).streams[usize::from(stream.0)].fields;
            let row = &values[usize::from(fields.has_changes())..];
            self.outputs.entry((component.id, row)).or_default().push(index);
        }
    }

    fn component(&self, step: &TaskStep) -> &'a Component {
        self.trace.topology.component_of(step.task)
    }

    /// Returns the steps that execute the tuples of a step, and its error.
    fn children(&self, index: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.first_child[index], |entry_index| {
            self.next_sibling[entry_index.get()]
        })
        .map(NonZeroUsize::get)
    }

    fn steps_of_record(&self, root: Root) -> impl Iterator<Item = usize> {
        let rest = &self.by_record[self.by_record.partition_point(|(other, _)| *other < root)..];
        rest.iter()
            .take_while(move |(other, _)| *other == root)
            .map(|(_, entry_index)| *entry_index)
    }

    fn reading(&self, index: usize) -> Option<&'a TracedStep> {
        self.trace.traced(index).filter(|step| step.outline == StepOutline::Read)
    }

    /// Returns the steps in which a spout read a record. Replays add further ones.
    pub fn readings(&self, root: Root) -> impl Iterator<Item = usize> {
        self.steps_of_record(root).filter(|entry_index| self.reading(*entry_index).is_some())
    }

    /// Returns the steps of a component that no restore of a checkpoint has undone.
    pub fn surviving_steps(&self, component: ComponentId) -> Vec<usize> {
        // A cut is the point at which a task takes its snapshot for a checkpoint. A restore undoes
        // the task's steps after that cut.
        let (mut steps, mut cuts, mut generations) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (index, entry) in self.trace.entries.iter().enumerate() {
            match entry.event {
                TraceEvent::Step(ref step, _)
                    if self.trace.topology.component_of(step.task).id == component
                        && generations.get(&step.task) == Some(&step.get().generation) =>
                {
                    steps.push((step.task, index));
                }
                TraceEvent::Observed(Observation::Cut { task, checkpoint, .. }) => {
                    cuts.insert((task, Some(checkpoint)), index);
                }
                TraceEvent::Observed(Observation::Restored {
                    task,
                    generation,
                    checkpoint,
                    ..
                }) if generations.get(&task) < Some(&generation) => {
                    let cut = cuts.get(&(task, checkpoint));
                    steps.retain(|(other, index)| *other != task || Some(index) < cut);
                    generations.insert(task, generation);
                }
                _ => {}
            }
        }
        steps.into_iter().map(|(_, index)| index).collect()
    }

    /// Returns the steps of a component for one key, in order; empty if the key is unknown.
    pub fn steps_of_key(&self, component: ComponentId, key: &[Value]) -> Vec<usize> {
        self.key_indices
            .get(&(component, key))
            .map(|key_index| self.by_key[*key_index].steps.clone())
            .unwrap_or_default()
    }

    /// Returns the steps of each key of each component.
    pub fn keys(&self) -> impl Iterator<Item = &[usize]> {
        self.key_indices.values().map(|key_index| &self.by_key[*key_index].steps[..])
    }

    /// Whether a sink adds up its tuples by key.
    pub fn is_aggregating(&self, sink: ComponentId) -> bool {
        matches!(
            self.trace.topology.component(sink).kind,
            ComponentKind::Sink(Delivery::Aggregating)
        )
    }

    /// Whether an entry is the rollback of a stateful bolt.
    pub fn is_rollback(&self, index: usize) -> bool {
        use {AckingEvent::Versioned, StateVersionChange::RolledBack};
        let TraceEvent::Observed(Observation::Acking(event)) = self.trace.entries[index].event
        else {
            return false;
        };
        matches!(event, Versioned { how: RolledBack, .. })
    }

    /// Whether a step has emitted a tuple for a subscriber, and no task has executed any.
    pub fn is_cut_off(&self, index: usize) -> bool {
        self.first_child[index].is_none()
            && self.trace.full_at.is_none()
            && self.trace.step(index).is_some_and(|step| {
                let mut readers = self.trace.topology.subscribers(self.component(step).id);
                readers.any(|(_, input)| {
                    step.emitted.iter().any(|(stream, _)| *stream == input.stream)
                })
            })
    }

    /// Returns the records that were dropped for another reason than lateness.
    pub fn dropped(&self) -> BTreeMap<Root, DropReason> {
        let mut dropped = BTreeMap::new();
        let mut previous = None::<Root>;
        for steps in self.by_record.chunk_by(|one, other| one.0 == other.0) {
            let root = steps[0].0;
            if let Some(previous) = previous.replace(root)
                && previous.partition() == root.partition()
                && self.trace.full_at.is_none()
            {
                let between = (previous.0 + 1..root.0).map(Root);
                dropped.extend(between.map(|skipped| (skipped, DropReason::Skipped)));
            }
            let readings = || {
                steps.iter().filter_map(|(_, entry_index)| {
                    Some((*entry_index, self.reading(*entry_index)?))
                })
            };
            if readings().all(|(_, step)| !step.emits) {
                dropped.insert(root, DropReason::NothingEmitted);
            } else if readings().all(|(entry_index, _)| self.is_cut_off(entry_index)) {
                dropped.insert(root, DropReason::CutOff);
            }
        }
        for entry in self.trace.entries.iter() {
            if let TraceEvent::Observed(Observation::Queue(event)) = entry.event
                && let QueueBrokerEvent::Died { root, .. } = event
            {
                dropped.insert(root, DropReason::DeadLetter);
            }
        }
        dropped
    }

    /// Whether readers have seen the output of a sink's step.
    pub fn became_visible(&self, index: usize) -> bool {
        use Observation::{Appended, Published, Upserted};
        let Some(step) = self.trace.step(index) else { return false };
        let mut entries = BTreeSet::new();
        self.add_output(index, step, &mut entries);
        entries.iter().any(|entry_index| match self.trace.entries[*entry_index].event {
            TraceEvent::Observed(
                Published { generation, .. }
                | Appended { generation, .. }
                | Upserted { generation, .. },
            ) => generation == step.generation,
            _ => false,
        })
    }

    /// Returns a step and those that its tuple has gone through, latest first.
    pub fn path_to(&self, index: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(Some(index), |entry_index| {
            match self.trace.entries[*entry_index].event {
                TraceEvent::Step(_, parent) => parent,
                _ => None,
            }
        })
    }

    /// Returns these steps, and those that their tuples go through before and after them.
    pub fn tuples_around(&self, mut open: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut visited =
            BTreeSet::from_iter(open.iter().flat_map(|entry_index| self.path_to(*entry_index)));
        while let Some(index) = open.pop_first() {
            visited.insert(index);
            open.extend(self.children(index));
        }
        visited
    }

    /// Returns the steps in which a sink wrote a row.
    pub fn writes_of(&self, sink: ComponentId, row: &[Value]) -> Vec<usize> {
        listed(&self.outputs, &(sink, row)).to_vec()
    }

    /// Returns the entries whose observations are about `concern`, in order.
    pub fn observations(&self, concern: Concern) -> &[usize] {
        listed(&self.observed, &concern)
    }

    fn observations_after(
        &self,
        concern: Concern,
        index: usize,
    ) -> impl Iterator<Item = (usize, Observation)> {
        after(self.observations(concern), index).iter().filter_map(|entry_index| {
            match self.trace.entries[*entry_index].event {
                TraceEvent::Observed(observation) => Some((*entry_index, observation)),
                _ => None,
            }
        })
    }

    /// Returns the steps of a bolt that share their state with a step.
    fn history(&self, index: usize) -> Option<&KeyHistory> {
        let step = self.trace.traced(index)?;
        match step.key.filter(|_| self.trace.topology.component_of(step.task).is_keyed()) {
            Some(key) => self.by_key.get(key as usize),
            None => self.by_task.get(&step.task),
        }
    }

    /// Returns the next few steps of a bolt for the key of a tuple that is in no window.
    pub fn next_of_key(&self, index: usize) -> impl Iterator<Item = usize> {
        let is_plain = self.trace.step(index).is_some_and(|step| {
            matches!(step.kind, StepKind::Tuple { .. })
                && step.feeds.is_none()
                && step.late.is_none()
        });
        let steps =
            self.history(index).filter(|_| is_plain).map_or(&[][..], |history| &history.steps);
        after(steps, index).iter().copied().take(MAX_LATER_RESULTS)
    }

    /// Whether a step finds no state for its key, though the key had some before a restart.
    pub fn finds_state_gone(&self, index: usize) -> bool {
        let previous = || {
            let steps = &self.history(index)?.steps;
            self.trace
                .step(*steps[..steps.partition_point(|entry_index| *entry_index < index)].last()?)
        };
        let is_empty = |state: &[Value]| state.iter().all(|value| *value == Value::Null);
        self.trace.full_at.is_none()
            && self.trace.step(index).zip(previous()).is_some_and(|(step, previous)| {
                matches!(step.kind, StepKind::Tuple { .. })
                    && previous.generation < step.generation
                    && is_empty(&step.before)
                    && !is_empty(&previous.after)
                    && !self.is_saved(step)
            })
    }

    fn changes_state(&self, index: usize) -> bool {
        self.trace.traced(index).is_some_and(|step| step.changes_state)
    }

    /// Whether the trace has any snapshot or commit of the step's task.
    pub fn is_saved(&self, step: &TaskStep) -> bool {
        !self.observations(Concern::Saves(step.task)).is_empty()
    }

    /// Returns the steps that follow from records.
    pub fn descendants(&self, records: impl IntoIterator<Item = Root>) -> BTreeSet<usize> {
        let first = records.into_iter().flat_map(|root| self.steps_of_record(root));
        self.consequences(first.collect())
    }

    /// Returns these steps and those that follow from them.
    pub fn consequences(&self, mut open: BTreeSet<usize>) -> BTreeSet<usize> {
        let mut visited = BTreeSet::new();
        while let Some(index) = open.pop_first()
            && visited.len() < MAX_VISITS
        {
            visited.insert(index);
            let Some(step) = self.trace.step(index) else { continue };
            // A step that releases held tuples emits those of other records, too.
            let is_followed =
                |root| self.readings(root).any(|entry_index| visited.contains(&entry_index));
            let is_consequence = |entry_index: &usize| {
                self.trace.step(*entry_index).is_none_or(|child| {
                    step.held_roots().all(|root| root != child.root()) || is_followed(child.root())
                })
            };
            open.extend(self.children(index).filter(is_consequence));
            // Follow a stored tuple through the state to the later results that include it.
            let Some(history) = self.history(index) else { continue };
            for later in history.results_of(self.trace, index) {
                let results = self.children(later);
                let includes_tuple =
                    |entry_index: &usize| history.is_in(self.trace, index, later, *entry_index);
                let including = Vec::from_iter(results.take(MAX_RESULTS).filter(includes_tuple));
                if self.first_child[later].is_none() || !including.is_empty() {
                    visited.insert(later);
                }
                open.extend(including);
            }
        }
        visited
    }

    /// Returns the steps that lead to `results` from their latest records, at most `max_records`.
    /// Also returns whether there are more.
    pub fn ancestors(&self, results: &[usize], max_records: usize) -> (BTreeSet<usize>, bool) {
        let (mut visited, mut records) = (BTreeSet::new(), BTreeSet::new());
        // Pairs of `is_result` and a step, so results are popped first. The other steps stored a
        // tuple in state, and their key has been searched already.
        let mut open =
            BinaryHeap::from_iter(results.iter().map(|entry_index| (true, *entry_index)));
        while let Some((is_result, start)) = open.pop() {
            let path = Vec::from_iter(self.path_to(start));
            let record = path
                .last()
                .and_then(|entry_index| self.reading(*entry_index))
                .map(|step| step.root);
            let is_known = record.is_some_and(|root| records.contains(&root));
            if !is_known && (records.len() >= max_records || visited.len() >= MAX_VISITS) {
                return (visited, true);
            }
            records.extend(record);
            let mut result = None;
            for index in path {
                let mut stored = self.held_before(index, start);
                stored.retain(|entry_index| !visited.contains(entry_index));
                if visited.insert(index)
                    && (is_result || index != start)
                    && let Some(history) = self.history(index)
                {
                    // A replay can repeat each tuple.
                    let limit = 4 * max_records;
                    stored.extend(history.tuples_behind(self.trace, index, result, limit));
                }
                open.extend(stored.into_iter().map(|entry_index| (false, entry_index)));
                result = Some(index);
            }
        }
        (visited, false)
    }

    /// Returns the steps whose held tuples a step uses; only the anchor of `result`, if it has one.
    fn held_before(&self, index: usize, result: usize) -> Vec<usize> {
        let Some(step) = self.trace.step(index) else { return Vec::new() };
        let mut roots = Vec::from_iter(step.held_roots());
        if let Some(anchor) = self.trace.step(result).map(TaskStep::root)
            && roots.contains(&anchor)
        {
            roots.retain(|root| *root == anchor);
        }
        let holding = roots.into_iter().map(|root| listed(&self.holding, &(step.task, root)));
        holding
            .filter_map(|steps| steps.iter().copied().rfind(|entry_index| *entry_index < index))
            .collect()
    }

    /// Adds the steps for the other tuples that `steps` send to the keys among them.
    pub fn add_siblings(&self, steps: &mut BTreeSet<usize>) {
        let place = |entry_index: &usize| {
            self.trace.step(*entry_index).map(|step| (self.component(step).id, &step.key))
        };
        let places = BTreeSet::from_iter(steps.iter().map(place));
        let children = steps.iter().flat_map(|entry_index| self.children(*entry_index));
        steps.extend(Vec::from_iter(
            children.filter(|entry_index| places.contains(&place(entry_index))),
        ));
    }

    /// Returns the records that spouts read in these steps.
    pub fn records_of(&self, steps: &BTreeSet<usize>) -> BTreeSet<Root> {
        steps.iter().filter_map(|entry_index| Some(self.reading(*entry_index)?.root)).collect()
    }

    /// Adds the observations about `records` and about the steps among `entries`: deliveries,
    /// acknowledgements, the checkpoints that cover them, and the outcome of their outputs.
    pub fn add_observations(&self, records: &BTreeSet<Root>, entries: &mut BTreeSet<usize>) {
        for index in entries.clone() {
            let Some(step) = self.trace.step(index) else { continue };
            let is_sink = self.component(step).is_sink();
            if is_sink {
                self.add_output(index, step, entries);
            }
            if step.kind == StepKind::Read {
                self.add_offsets(step.root(), index, entries);
            }
            if is_sink || self.changes_state(index) {
                self.add_saves(index, step, entries);
            }
        }
        for root in records {
            entries.extend(self.observations(Concern::Record(*root)));
            if self.readings(*root).next().is_none() && !self.trace.is_resumed {
                self.add_offsets(*root, 0, entries);
            }
        }
    }

    /// Adds the decisions about a checkpoint, and returns whether it has completed.
    fn add_checkpoint(
        &self,
        checkpoint: CheckpointId,
        index: usize,
        entries: &mut BTreeSet<usize>,
    ) -> bool {
        let ends = || self.observations_after(Concern::Checkpoint(checkpoint), index);
        entries.extend(ends().map(|(entry_index, _)| entry_index));
        ends().any(|(_, end)| matches!(end, Observation::CheckpointCompleted { .. }))
    }

    /// Adds the saves of offsets past a record that follow a step, up to the first save that is not
    /// rolled back.
    fn add_offsets(&self, root: Root, index: usize, entries: &mut BTreeSet<usize>) {
        let reading = self.trace.step(index).filter(|step| step.root() == root);
        let is_reader = |spout| reading.is_none_or(|step| self.component(step).id == spout);
        let is_past = |(_, observation): &(usize, Observation)| match *observation {
            Observation::Position { task, next, .. } => {
                next > root && is_reader(self.trace.topology.component_of(task).id)
            }
            Observation::Acking(AckingEvent::Kept { component, next }) => {
                next > root && is_reader(component)
            }
            Observation::Input(
                InputEvent::Truncated { start, .. }
                | InputEvent::Trimmed { start, .. }
                | InputEvent::Lost { start, .. },
            ) => start > root.offset(),
            _ => false,
        };
        for (entry_index, observation) in
            self.observations_after(Concern::Offsets(root.partition()), index).filter(is_past)
        {
            entries.insert(entry_index);
            let Observation::Position { checkpoint, .. } = observation else { break };
            if self.add_checkpoint(checkpoint, entry_index, entries) {
                break;
            }
        }
    }

    /// Adds the snapshots or commits of a task after a step, up to the first that is not rolled
    /// back.
    fn add_saves(&self, index: usize, step: &TaskStep, entries: &mut BTreeSet<usize>) {
        for (entry_index, observation) in self.observations_after(Concern::Saves(step.task), index)
        {
            let is_last = match observation {
                Observation::Cut { generation, .. }
                | Observation::Acking(AckingEvent::Versioned { generation, .. })
                    if generation != step.generation =>
                {
                    break;
                }
                Observation::InFlight { .. } => continue,
                Observation::Cut { .. } if !self.changes_state(index) => break,
                Observation::Cut { checkpoint, .. } => {
                    self.add_checkpoint(checkpoint, entry_index, entries)
                }
                Observation::Acking(AckingEvent::Versioned { version: Some(version), .. }) => {
                    self.add_checkpoint(version, entry_index, entries);
                    true
                }
                _ => true,
            };
            entries.insert(entry_index);
            if is_last {
                break;
            }
        }
    }

    /// Adds what became of the output of a sink's step: its write, its transaction and its row.
    fn add_output(&self, index: usize, step: &TaskStep, entries: &mut BTreeSet<usize>) {
        use Observation as O;
        let TaskStep { task, input: (root, child), .. } = *step;
        let mut is_open = true;
        for (entry_index, observation) in
            self.observations_after(Concern::Output(task, root, child), index)
        {
            let O::Staged { generation, checkpoint, .. } = observation else {
                entries.insert(entry_index);
                continue;
            };
            self.add_checkpoint(checkpoint, entry_index, entries);
            let transaction_events =
                self.observations(Concern::Transaction(task, generation, Some(checkpoint)));
            is_open &= generation != step.generation || transaction_events.is_empty();
            entries.extend(transaction_events);
        }
        if is_open {
            entries.extend(self.observations(Concern::Transaction(task, step.generation, None)));
        }
        if let Some(key) = &step.key {
            let events = self.observations_after(Concern::Key(fingerprint(key)), index);
            let changes = events.filter(|(_, event)| !matches!(event, O::RowKept { .. }));
            entries.extend(changes.take(MAX_KEY_EVENTS).map(|(entry_index, _)| entry_index));
        }
    }
}
