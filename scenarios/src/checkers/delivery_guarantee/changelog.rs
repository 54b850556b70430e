//! Verifies, if tasks recover from changelogs:
//!
//! * All incarnations of a task consume its inputs in the same order (`legal-order`).
//! * A bolt begins with a state that it had at the end of that transaction (`restore-latest`).
//! * No tuple updates the same keyed state twice or is published twice (`no-duplicate`).
//! * Every record finally reaches every keyed component and sink, unless its tree ended earlier
//!   (`no-loss`).
//! * Published outputs equal those that the user's spouts and bolts compute in the order in which
//!   tasks consumed their inputs (`output-equals-oracle`). Each lookup returns the value that the
//!   committing incarnation received.
//!
//! Does not verify: state that never affects an output, or any values if results depend on time,
//! randomness or custom groupings. The audit checks the steps of built-in operators there, too; no
//! check does so for a user's bolts.
//!
//! A tuple is identified by its `root`, the input record that it stems from, and its `child` number
//! within that record's tuple tree. An *incarnation* is one run of a task on one process.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use stormglass_api::ids::{ComponentId, Generation, Partition, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::stream::TableAccess;
use stormglass_api::topology::{Component, ComponentKind};
use stormglass_api::value::fingerprint;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_reference::changelog::ChangelogOracle;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;
use stormglass_verdict::checks::{CheckKind, Skipped};
use stormglass_verdict::finding::{Finding, Invariant, SinkWrite, TupleId};
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::mechanism::RecoveryChecker;
use crate::checkers::checker::RunDescription;
use crate::checkers::delivery_guarantee::lost_records::LostRecords;
use crate::checkers::delivery_guarantee::record_sets::{
    RecordEffects, RecordSet, TupleSet, count_duplicates,
};
use crate::outcome::DuplicateFacts;

#[cfg(test)]
mod tests;

#[derive(Clone, Debug)]
pub(crate) struct ChangelogChecker {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    /// By task.
    inboxes: Vec<Inbox>,
    /// By component.
    effects: Vec<ComponentEffects>,
    committed_offsets: SortedMap<(ComponentId, Partition), u64>,
    /// Number of batches that all durable transactions have sent.
    emitted_batches: u64,
    /// Whether the current transaction is a repeated report, whose outputs must not be counted
    /// again.
    is_repeated_commit: bool,
    oracle: ChangelogOracle,
}

/// Input order of one task, across all its incarnations.
#[derive(Clone, Debug, Default)]
struct Inbox {
    /// Number of durable transactions.
    transactions: u64,
    /// Number of tuples that the durable transactions cover.
    committed: u64,
    committed_batches: u64,
    /// Uncommitted tuples that some incarnation has consumed.
    consumed: VecDeque<ConsumedTuple>,
    /// By process: the input position of its incarnation, counted from the task's first tuple.
    positions: SortedMap<NodeId, u64>,
    /// By position after an uncommitted tuple, and process: the recorded answers of a bolt that
    /// makes look-ups.
    answers: BTreeMap<(u64, NodeId), VecDeque<u64>>,
    /// By number of transactions: the fingerprints of the states that incarnations have logged.
    states: BTreeMap<u64, Vec<u64>>,
    /// The newest incarnation. Older ones are fenced, and commit nothing.
    newest: Option<(Generation, NodeId)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct ConsumedTuple {
    tuple: TupleId,
    /// The emitting component.
    from: u16,
    /// Whether the tuple updates keyed state.
    is_keyed: bool,
}

#[derive(Clone, Debug, Default)]
struct ComponentEffects {
    /// One set per emitting component for a keyed component; a single set for a sink.
    applied: Vec<TupleSet>,
    /// Records that need not take effect here.
    exempt: RecordSet,
    duplicates: u64,
}

impl ChangelogChecker {
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    pub(crate) const INVARIANTS: &[Invariant] = &[
        Invariant::NoLoss,
        Invariant::NoDuplicate,
        Invariant::LegalOrder,
        Invariant::RestoreLatest,
        Invariant::OutputEqualsOracle,
    ];

    pub(crate) fn new(run: &RunDescription) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        let new_effects = |component: &Component| ComponentEffects {
            applied: TupleSet::for_component(component, &dataflow),
            exempt: RecordSet::empty(run.log.partitions.len()),
            ..ComponentEffects::default()
        };
        ChangelogChecker {
            inboxes: vec![Inbox::default(); usize::from(dataflow.topology.tasks()) + 1],
            effects: dataflow.topology.components().iter().map(new_effects).collect(),
            committed_offsets: SortedMap::new(),
            emitted_batches: 0,
            is_repeated_commit: false,
            oracle: ChangelogOracle::new(&dataflow, run.log.partitions.len()),
            log: run.log.clone(),
            dataflow,
        }
    }

    fn component_of(&self, task: TaskId) -> usize {
        usize::from(self.dataflow.component_of[usize::from(task.0)])
    }

    /// Checks that an incarnation consumes the same tuple as others did at this position.
    fn on_consumed(
        &mut self,
        task: TaskId,
        node: NodeId,
        input: ConsumedTuple,
        findings: &mut Findings,
    ) {
        let inbox = &mut self.inboxes[usize::from(task.0)];
        let position = inbox.positions.entry(node).or_insert(inbox.committed);
        *position += 1;
        inbox.answers.remove(&(*position, node));
        // Skip positions that are already committed.
        let Some(index) = (*position - 1).checked_sub(inbox.committed) else { return };
        match inbox.consumed.get(index as usize) {
            None => inbox.consumed.push_back(input),
            Some(before) if *before == input => {}
            Some(before) => {
                let finding =
                    Finding::OrderChanged { task, tuple: input.tuple, expected: before.tuple };
                findings.report(self.dataflow.subject(task), finding, []);
            }
        }
    }

    /// Applies the tuples that a durable transaction covers.
    fn on_committed(
        &mut self,
        task: TaskId,
        number: u64,
        tuples: u64,
        event: &mut CheckedEvent<'_>,
    ) {
        let component = self.component_of(task);
        let inbox = &mut self.inboxes[usize::from(task.0)];
        self.is_repeated_commit = number < inbox.transactions;
        if self.is_repeated_commit {
            return;
        }
        inbox.transactions = number + 1;
        inbox.states.retain(|transactions, _| *transactions > number);
        // An incarnation that lags behind another commits nothing new.
        let newly_committed =
            tuples.saturating_sub(inbox.committed).min(inbox.consumed.len() as u64) as usize;
        let first = inbox.committed + 1;
        inbox.committed = inbox.committed.max(tuples);
        let kind = &self.dataflow.topology.components()[component].kind;
        let is_bolt = matches!(kind, ComponentKind::Bolt(_));
        // Run the newly committed tuples through the oracle, with the lookup results that the
        // newest incarnation received.
        let consumed: Vec<ConsumedTuple> = inbox.consumed.drain(..newly_committed).collect();
        if is_bolt {
            let inputs = (first..).zip(&consumed).map(|(position, record)| {
                let answers =
                    inbox.newest.and_then(|(_, node)| inbox.answers.remove(&(position, node)));
                (record.tuple, answers.unwrap_or_default())
            });
            if let Some(tuple) = self.oracle.run_bolt(task, inputs) {
                let finding = Finding::NeverSent { task, tuple };
                event.report(self.dataflow.subject(task), finding, []);
            }
            inbox.answers.retain(|(position, _), _| *position > inbox.committed);
        }
        for ConsumedTuple { tuple, from, is_keyed } in consumed {
            let effects = &mut self.effects[component];
            let is_update = is_keyed && !effects.applied.is_empty();
            if !is_update {
                // A broadcast updates only each task's broadcast state.
                effects.exempt.insert(tuple.root);
            } else if !effects.applied[usize::from(from)].insert(tuple.root, tuple.child) {
                effects.duplicates += 1;
                let finding = Finding::CommittedTwice { task, tuple };
                event.report(self.dataflow.subject(task), finding, []);
            }
        }
    }

    /// Compares a published output, whose fingerprint is `actual`, with the oracle's, and reports a
    /// duplicate.
    fn on_published(
        &mut self,
        task: TaskId,
        tuple: TupleId,
        actual: u64,
        event: &mut CheckedEvent<'_>,
    ) {
        if self.is_repeated_commit {
            return;
        }
        let component = self.component_of(task);
        let sink = &self.dataflow.topology.components()[component];
        let expected = self.oracle.publish(sink, tuple).filter(|_| !self.oracle.is_disabled);
        if let Some(values) = expected.filter(|expected| fingerprint(expected) != actual) {
            if let Some(step) = &mut event.findings.expected {
                step.outputs.push(values.to_vec());
            }
            let expected = fingerprint(&values);
            let written = |fingerprint| SinkWrite { tuple, fingerprint, key: 0 };
            let (found, expected) = (written(actual), written(expected));
            let finding = Finding::WriteDiffers { task, found, expected };
            event.report(self.dataflow.subject(task), finding, []);
        }
        let effects = &mut self.effects[component];
        if effects.applied.first_mut().is_some_and(|set| !set.insert(tuple.root, tuple.child)) {
            effects.duplicates += 1;
            let finding = Finding::CommittedTwice { task, tuple };
            event.report(self.dataflow.subject(task), finding, []);
        }
    }

    /// Evaluates the records that a source has committed, up to `next`.
    fn on_offset_committed(&mut self, component: ComponentId, next: Root) {
        let partition = next.partition();
        let committed = self.committed_offsets.entry((component, partition)).or_default();
        let log = &self.log.partitions[usize::from(partition.0)];
        let spout = self.dataflow.topology.component(component);
        let reader = spout.reader_of(partition).map(|index| TaskId(spout.first_task.0 + index));
        for offset in *committed..next.offset() {
            if let (Some(record), Some(task)) = (&log.record(offset), reader) {
                self.oracle.run_spout(task, Root::new(partition, offset), record);
            }
        }
        *committed = next.offset().max(*committed);
    }

    /// Exempts a record from the components that are reachable only over the task's `unused`
    /// streams.
    fn exempt_filtered(&mut self, task: TaskId, root: Root, unused: u16) {
        let component = &self.dataflow.topology.components()[self.component_of(task)];
        for component_index in self.dataflow.reachable_only_over(component, unused) {
            self.effects[component_index].exempt.insert(root);
        }
    }

    /// Returns the first partition that sources have not committed to its end.
    fn uncommitted_input(&self) -> Option<Pending> {
        for spout in self.dataflow.topology.spouts() {
            let logs = (0..).map(Partition).zip(self.log.partitions.iter());
            for (partition, log) in logs.filter(|(id, _)| spout.partitions.contains(&id.0)) {
                let committed = *self.committed_offsets.get(&(spout.id, partition)).unwrap_or(&0);
                if committed < log.len() {
                    return Some(Pending::Committed { partition, committed, records: log.len() });
                }
            }
        }
        None
    }

    /// Reports records that never reached a component.
    fn report_lost(&self, findings: &mut Findings) {
        for ((routing, effects), component) in
            self.dataflow.routing.iter().zip(&self.effects).zip(self.dataflow.topology.components())
        {
            let mut lost = Vec::new();
            let read = self.committed_offsets.iter().filter(|((reader, _), _)| {
                !effects.applied.is_empty() && routing.upstream[usize::from(reader.0)]
            });
            for (&(_, partition), &end) in read {
                // A wrong offset can lie beyond the last record.
                let end = end.min(self.log.partitions[usize::from(partition.0)].len());
                let roots = (0..end).map(|offset| Root::new(partition, offset));
                lost.extend(roots.filter(|root| {
                    !effects.exempt.contains(*root)
                        && !effects.applied.iter().any(|applied| applied.has_record(*root))
                }));
            }
            LostRecords { component: component.id, roots: lost }.report(&self.dataflow, findings);
        }
    }
}

impl RecoveryChecker for ChangelogChecker {
    fn on_executed(
        &mut self,
        _: Instant,
        node: NodeId,
        batch: &[Observation],
        findings: &mut Findings,
    ) {
        for observation in batch {
            if let Observation::Executed { task, from, root, child, group, .. } = *observation
                && let Some(from) = from.task()
                && from != task
            {
                let from = self.component_of(from) as u16;
                let tuple = TupleId { root, child };
                let consumed = ConsumedTuple { tuple, from, is_keyed: group.is_some() };
                self.on_consumed(task, node, consumed, findings);
            }
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Ended { task, root, unused, .. } => {
                self.exempt_filtered(task, root, unused)
            }
            Observation::Restored { task, generation, .. } => {
                let newest = &mut self.inboxes[usize::from(task.0)].newest;
                *newest = (*newest).max(Some((generation, event.node)));
            }
            Observation::Answered { task, word, .. }
                if self
                    .dataflow
                    .component(task)
                    .is_some_and(|component| component.table != TableAccess::None) =>
            {
                let inbox = &mut self.inboxes[usize::from(task.0)];
                let position = inbox.positions.get(&event.node).copied().unwrap_or(0);
                inbox.answers.entry((position, event.node)).or_default().push_back(word);
            }
            Observation::Acking(AckingEvent::StateHeld {
                task,
                transactions,
                is_restored,
                print,
            }) => {
                let inbox = &mut self.inboxes[usize::from(task.0)];
                if !is_restored && transactions > inbox.transactions {
                    inbox.states.entry(transactions).or_default().push(print);
                } else if is_restored
                    && inbox
                        .states
                        .get(&transactions)
                        .is_some_and(|logged| !logged.contains(&print))
                {
                    let finding = Finding::LoggedStateAltered { task, transactions };
                    event.report(self.dataflow.subject(task), finding, []);
                }
            }
            Observation::Acking(AckingEvent::Began { task, tuples, .. }) => {
                self.inboxes[usize::from(task.0)].positions.insert(event.node, tuples);
            }
            Observation::Acking(AckingEvent::Committed {
                task,
                number,
                tuples,
                batches,
                emitted,
            }) => {
                self.on_committed(task, number, tuples, event);
                if !self.is_repeated_commit {
                    self.emitted_batches += u64::from(emitted);
                    self.inboxes[usize::from(task.0)].committed_batches = batches;
                }
            }
            Observation::Acking(AckingEvent::Kept { component, next }) => {
                self.on_offset_committed(component, next)
            }
            Observation::Appended { task, root, child, print, .. } => {
                self.on_published(task, TupleId { root, child }, print, event);
            }
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let finished = self.pending().is_none();
        if finished {
            self.report_lost(findings);
        }
        findings.record_check(CheckKind::NoLoss, finished.then_some(()).ok_or(Skipped::Unfinished));
        findings.record_check(CheckKind::NoDuplicate, Ok(()));
        let outputs = if self.oracle.is_disabled { Err(Skipped::NotRepeated) } else { Ok(()) };
        findings.record_check(CheckKind::Outputs, outputs);
    }

    fn pending(&self) -> Option<Pending> {
        let consumed = self.inboxes.iter().map(|inbox| inbox.committed_batches).sum();
        let batches = self.emitted_batches.saturating_sub(consumed) as u32;
        self.uncommitted_input().or((batches > 0).then_some(Pending::Waiting { batches }))
    }

    fn in_flight(&self) -> u64 {
        self.inboxes.iter().map(|inbox| inbox.consumed.len() as u64).sum()
    }

    fn effects(&self, component: ComponentId) -> RecordEffects<'_> {
        let ComponentEffects { applied, exempt, duplicates, .. } =
            &self.effects[usize::from(component.0)];
        RecordEffects { applied, exempt, duplicates: *duplicates, earlier: None }
    }

    fn duplicates(&self) -> DuplicateFacts {
        count_duplicates(&self.dataflow, |component| self.effects[component].duplicates)
    }
}
