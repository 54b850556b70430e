//! Verifies that no record updates the same keyed state twice or is published twice
//! (`no-duplicate`), and that every record that completed checkpoints cover has reached every keyed
//! component and sink (`no-loss`), unless the engine reported that its tree ended earlier.
//!
//! Does not verify: values, order, or that *all* children of a record arrived (the oracle does).
//! Records that no completed checkpoint covers are pending, not lost.
//!
//! Under exactly-once, child numbers are tracked only two levels deep, because deeper levels have
//! too many. At deeper levels, an update is a duplicate only if an earlier checkpoint has fully
//! covered its record.
//!
//! A tuple is identified by its `root`, the input record that it stems from, and its `child` number
//! within that record's tuple tree. A checkpoint *covers* the work that precedes its barrier.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Child, ComponentId, Partition, Root, Sender, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Component, ComponentKind, Grouping, Input};
use stormglass_reference::dataflow::{CoveredInput, Dataflow};
use stormglass_reference::expected_outputs::SinkOutput;
use stormglass_reference::history::{ExecutionEntry, History};
use stormglass_verdict::finding::{Finding, TupleId};
use stormglass_verdict::report::Findings;

use crate::checkers::delivery_guarantee::lost_records::LostRecords;
use crate::checkers::delivery_guarantee::record_sets::{
    RecordEffects, RecordSet, TupleSet, count_duplicates,
};
use crate::outcome::DuplicateFacts;

/// Maximum depth below the root at which child numbers are tracked.
const EXACT_DEPTH: u32 = 2;

/// Tracks which records have taken effect in which component.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    dataflow: Arc<Dataflow>,
    /// Whether a duplicate is a violation. Otherwise duplicates are counted.
    exactly_once: bool,
    /// By component.
    effects: Arc<Vec<ComponentEffects>>,
}

#[derive(Clone, Debug, Default)]
struct ComponentEffects {
    /// One set per emitting component for a keyed component; a single set for a sink.
    applied: Vec<TupleSet>,
    /// Records that need not arrive here, because their tree ended upstream.
    exempt: RecordSet,
    /// Records that an earlier deployment has accounted for.
    earlier: RecordSet,
    /// Whether the component is keyed and has broadcast inputs, which need only update each task's
    /// broadcast state.
    has_broadcasts: bool,
    /// Number of checkpointed updates or published outputs.
    total: u64,
    /// Number of duplicates included in `total`.
    duplicates: u64,
}

impl Lineage {
    pub(crate) fn new(dataflow: Arc<Dataflow>, partitions: usize, exactly_once: bool) -> Self {
        let components = dataflow.topology.components();
        let new_effects = |component: &Component| {
            let timed = |input: &Input| dataflow.topology.is_watermark_input(input);
            let is_broadcast =
                |input: &Input| matches!(input.grouping, Grouping::All) && !timed(input);
            let has_broadcasts = component.is_keyed() && component.inputs.iter().any(is_broadcast);
            let exempt = RecordSet::empty(partitions);
            let applied = TupleSet::for_component(component, &dataflow);
            ComponentEffects {
                applied,
                earlier: exempt.clone(),
                exempt,
                has_broadcasts,
                total: 0,
                duplicates: 0,
            }
        };
        let effects = Arc::new(components.iter().map(new_effects).collect());
        Lineage { dataflow, exactly_once, effects }
    }

    /// Whether the component's tuples are tracked by child number, and not only by record.
    fn tracks_children(&self, component: usize) -> bool {
        self.dataflow.routing[component].depth <= EXACT_DEPTH || !self.exactly_once
    }

    /// Takes over the state of a previous run. Both topologies must have the same components.
    pub(crate) fn inherit(&mut self, from: &Lineage) {
        let all_effects = Arc::make_mut(&mut self.effects);
        for (effects, old) in all_effects.iter_mut().zip(from.effects.iter()) {
            (effects.exempt, effects.total) = (old.exempt.clone(), old.total);
            effects.earlier.clone_from(&old.earlier);
            for (applied, old) in effects.applied.iter_mut().zip(&old.applied) {
                applied.inherit(old);
            }
        }
    }

    /// Converts the state for a changed job, which need not process the records before `positions`.
    /// These must not take effect again, except downstream of a spout that has no saved offsets.
    /// `saved` gives, by new component, the old component whose state it restores.
    pub(super) fn upgraded(
        &self,
        job: &Arc<Dataflow>,
        partitions: usize,
        saved: &[Option<&Component>],
        positions: &[Vec<u64>],
    ) -> Lineage {
        let mut new = Lineage::new(Arc::clone(job), partitions, self.exactly_once);
        let covered = CoveredInput { positions, in_flight: BTreeSet::new() };
        for (component, effects) in
            job.topology.components().iter().zip(Arc::make_mut(&mut new.effects))
        {
            let mut is_replayed = false;
            for partition in (0..partitions as u16).map(Partition) {
                let before = 0..covered.end(job, component.id, partition);
                before.for_each(|offset| effects.earlier.insert(Root::new(partition, offset)));
                is_replayed |= job
                    .readers(component.id, partition)
                    .any(|spout| saved[usize::from(spout.0)].is_none());
            }
            let Some(old) = saved[index_of(component)].filter(|_| !is_replayed) else { continue };
            for (applied, sender) in effects.applied.iter_mut().zip(saved) {
                let at = if component.is_keyed() { sender.map(index_of) } else { Some(0) };
                if let Some(old) = at.and_then(|at| self.effects[index_of(old)].applied.get(at)) {
                    applied.inherit(old);
                }
            }
        }
        new
    }

    /// Returns the number of checkpointed updates or published outputs of a component.
    #[cfg(test)]
    pub(crate) fn effect_count(&self, component: ComponentId) -> u64 {
        self.effects.get(usize::from(component.0)).map_or(0, |effects| effects.total)
    }

    /// Counts the updates that a completed checkpoint covers, and reports duplicates under
    /// exactly-once.
    pub(crate) fn apply_checkpoint(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        covered_before: &CoveredInput<'_>,
        findings: &mut Findings,
    ) {
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.components() {
            let tracks_children = self.tracks_children(index_of(component));
            let was_covered = |root| covered_before.is_complete(&dataflow, component.id, root);
            let all_effects = Arc::make_mut(&mut self.effects);
            let effects = &mut all_effects[index_of(component)];
            let (mut duplicate, mut filtering_chunks) = (None, Vec::new());
            for task in component.tasks() {
                let Some(task_history) = history.task(task) else { continue };
                let Some(cut) = task_history.cut(checkpoint) else { continue };
                let chunks = || task_history.entries.until(cut.entries);
                if component.is_keyed() {
                    for chunk in chunks() {
                        let repeated =
                            effects.count_updates(&dataflow, chunk, tracks_children, was_covered);
                        duplicate = duplicate.or(repeated.map(|entry| (task, *entry)));
                    }
                }
                filtering_chunks.extend(chunks().filter(|_| task_history.has_unused_streams));
            }
            if !tracks_children {
                effects.mark_records(&dataflow, component, checkpoint, history);
            }
            exempt_filtered(&dataflow, component, &filtering_chunks, all_effects);
            if let Some((task, entry)) = duplicate
                && self.exactly_once
            {
                let finding = Finding::CountedTwice {
                    task,
                    tuple: entry.tuple(),
                    from: entry.from,
                    checkpoint,
                    generation: history.generation(),
                };
                findings.report(dataflow.subject(task), finding, [history.witness(task, &entry)]);
            }
        }
    }

    pub(super) fn effects(&self, component: ComponentId) -> RecordEffects<'_> {
        let ComponentEffects { applied, exempt, duplicates, earlier, .. } =
            &self.effects[usize::from(component.0)];
        RecordEffects { applied, exempt, duplicates: *duplicates, earlier: Some(earlier) }
    }

    pub(crate) fn duplicates(&self) -> DuplicateFacts {
        count_duplicates(&self.dataflow, |component| self.effects[component].duplicates)
    }

    /// Counts newly visible outputs. Returns the first duplicate.
    pub(crate) fn on_published(&mut self, task: TaskId, outputs: &[SinkOutput]) -> Option<TupleId> {
        let component = *self.dataflow.component_of.get(usize::from(task.0))?;
        let tracks_children = self.tracks_children(usize::from(component));
        let effects = &mut Arc::make_mut(&mut self.effects)[usize::from(component)];
        effects.total += outputs.len() as u64;
        let applied = effects.applied.first_mut()?;
        let mut duplicate = None;
        for &(root, child, _) in outputs {
            let child = if tracks_children { child } else { Child::ROOT };
            let is_new = applied.insert(root, child);
            effects.duplicates += u64::from(!is_new && tracks_children);
            if !is_new && tracks_children {
                duplicate = duplicate.or(Some(TupleId { root, child }));
            }
        }
        duplicate
    }

    /// Exempts outputs that will never be visible, because another checker accounts for them.
    pub(crate) fn exempt_outputs(&mut self, task: TaskId, outputs: &[SinkOutput]) {
        let Some(component) = self.dataflow.component_of.get(usize::from(task.0)) else { return };
        let effects = &mut Arc::make_mut(&mut self.effects)[usize::from(*component)];
        for (root, ..) in outputs {
            effects.exempt.insert(*root);
        }
    }

    /// Exempts the covered records from reaching a sink, because another deployment accounts for
    /// their outputs.
    pub(super) fn exempt_at_sinks(&mut self, covered: &CoveredInput<'_>) {
        for sink in self.dataflow.topology.sinks() {
            let exempt = &mut Arc::make_mut(&mut self.effects)[index_of(sink)].earlier;
            for partition in (0..exempt.0.len() as u16).map(Partition) {
                let before = 0..covered.end(&self.dataflow, sink.id, partition);
                before.for_each(|offset| exempt.insert(Root::new(partition, offset)));
            }
        }
    }

    /// Rolls back to an earlier checkpoint after all later ones were lost. Published outputs stay
    /// visible and may be published once more, because the record of their commit was lost with the
    /// checkpoint.
    pub(crate) fn roll_back(&mut self, to: &Lineage) {
        let visible = Arc::clone(&self.effects);
        *self = to.clone();
        let components = self.dataflow.topology.components();
        let all_effects = Arc::make_mut(&mut self.effects);
        for (component, visible) in components.iter().zip(&*visible) {
            if let ComponentKind::Sink(_) = component.kind {
                let effects = &mut all_effects[index_of(component)];
                (effects.applied, effects.total) = (visible.applied.clone(), visible.total);
                effects.applied.iter_mut().for_each(|tuples| tuples.allowed_repeats += 1);
            }
        }
    }

    /// Reports covered records that have no effect in a component. Records with in-flight tuples in
    /// the last checkpoint are pending, not lost.
    pub(crate) fn finish(
        &self,
        covered: &CoveredInput<'_>,
        log: &InputLog,
        findings: &mut Findings,
    ) {
        for component in self.dataflow.topology.in_order() {
            let effects = &self.effects[index_of(component)];
            if effects.applied.is_empty() {
                continue;
            }
            let mut roots = Vec::new();
            for partition in 0..effects.exempt.0.len() {
                let end = covered.end(&self.dataflow, component.id, Partition(partition as u16));
                // A wrong offset can lie beyond the last record.
                let end = end.min(log.partitions[partition].len());
                let bitmap = self.effect_bitmap(component, partition as u16, end);
                // Find the unset bits, skipping full words.
                let holes = (0..).step_by(64).zip(&bitmap).filter(|(_, word)| **word != u64::MAX);
                let missing = holes.flat_map(|(from, word)| {
                    (from..end.min(from + 64)).filter(move |n| word >> (n % 64) & 1 == 0)
                });
                for offset in missing {
                    let root = Root::new(Partition(partition as u16), offset);
                    if !covered.in_flight.contains(&root) {
                        roots.push(root);
                    }
                }
            }
            LostRecords { component: component.id, roots }.report(&self.dataflow, findings);
        }
    }

    /// Returns a bitmap of the offsets below `end` that have an effect in a component or are
    /// exempt.
    fn effect_bitmap(&self, component: &Component, partition: u16, end: u64) -> Vec<u64> {
        let mut bitmap = vec![0; end.div_ceil(64) as usize];
        for applied in &self.effects[index_of(component)].applied {
            applied.add_to(Partition(partition), &mut bitmap);
        }
        let ComponentEffects { exempt, earlier, .. } = &self.effects[index_of(component)];
        exempt.add_to(Partition(partition), &mut bitmap);
        earlier.add_to(Partition(partition), &mut bitmap);
        bitmap
    }
}

impl ComponentEffects {
    /// Counts the updates among `entries`. Returns the first duplicate.
    #[inline(never)]
    fn count_updates<'e>(
        &mut self,
        dataflow: &Dataflow,
        entries: &'e [ExecutionEntry],
        tracks_children: bool,
        was_covered: impl Fn(Root) -> bool,
    ) -> Option<&'e ExecutionEntry> {
        let mut first = None;
        // Cache the sender's set, because inputs arrive in batches.
        let (mut sender, mut applied) = (Sender::BROKER, self.applied.first_mut());
        for entry in entries {
            if entry.group().is_none() {
                if self.has_broadcasts {
                    self.exempt.insert(entry.root);
                }
                continue;
            }
            if sender != entry.from {
                sender = entry.from;
                applied = self.applied.get_mut(sender_index(dataflow, sender));
            }
            self.total += 1;
            let is_new = applied.as_mut().is_none_or(|tuples| match tracks_children {
                true => tuples.insert(entry.root, entry.child),
                false => !(tuples.contains(entry.root, Child::ROOT) && was_covered(entry.root)),
            });
            if !is_new {
                self.duplicates += 1;
                first = first.or(Some(entry));
            }
        }
        first
    }

    /// Marks the updated records if child numbers are not tracked. Must run after all updates of
    /// the checkpoint are counted.
    fn mark_records(
        &mut self,
        dataflow: &Dataflow,
        component: &Component,
        checkpoint: CheckpointId,
        history: &History,
    ) {
        for task_history in component.tasks().filter_map(|task| history.task(task)) {
            let Some(cut) = task_history.cut(checkpoint) else { continue };
            let updates = task_history.entries.until(cut.entries).flatten();
            for entry in updates.filter(|entry| entry.group().is_some()) {
                if let Some(applied) = self.applied.get_mut(sender_index(dataflow, entry.from)) {
                    applied.insert(entry.root, Child::ROOT);
                }
            }
        }
    }
}

/// Exempts records from the components that are reachable only over streams on which `component`
/// emitted nothing for them.
fn exempt_filtered(
    dataflow: &Dataflow,
    component: &Component,
    chunks: &[&[ExecutionEntry]],
    effects: &mut [ComponentEffects],
) {
    // A component has few distinct sets of unused streams, so cache the result for each.
    let mut by_streams = BTreeMap::new();
    let runs =
        chunks.iter().flat_map(|chunk| chunk.chunk_by(|a, b| a.unused_streams == b.unused_streams));
    for run in runs.filter(|run| run[0].unused_streams != 0) {
        let unused = run[0].unused_streams;
        let find_excused = || dataflow.reachable_only_over(component, unused);
        for at in by_streams.entry(unused).or_insert_with(find_excused) {
            let exempt = &mut effects[*at].exempt;
            run.iter().for_each(|entry| exempt.insert(entry.root));
        }
    }
}

fn index_of(component: &Component) -> usize {
    usize::from(component.id.0)
}

/// Returns the index of the set that holds a sender's tuples: that of its component, or 0 for the
/// broker.
fn sender_index(dataflow: &Dataflow, from: Sender) -> usize {
    let component = from.task().and_then(|task| dataflow.component_of.get(usize::from(task.0)));
    component.map_or(0, |component| usize::from(*component))
}
