//! Verifies, where acking and stateful bolts take the place of barriers: that every record which a
//! durable position has passed is in the committed state of every keyed component, with all the
//! updates of its last reading, and was shown by every sink, except where its tree ended
//! (`no-loss`); that a transaction is decided only when every keyed task has prepared it
//! (`consistent-cut`); that a task starts with, and rolls back to, the state that was committed
//! last (`restore-latest`); that no tree is given up before the message timeout is over
//! (`patient-spout`); that a source has no more records under way than it may (`pending-limit`);
//! that a record is read once in a generation, by one task, unless its tree fails, or as often as a
//! queue delivers it (`read-once`). Counts what is committed or shown twice: that is allowed.
//!
//! With acking alone nothing is committed: what a keyed component has executed counts, and updates
//! that are lost with their worker are counted too. At most once means that no record is ever read
//! again (`read-once`), and those without an effect are counted.
//!
//! Where state is rebuilt from the input, sources must begin early enough (`restore-latest`), and
//! in the end state must have every record that they have read since (`no-loss`). Those that came
//! before are counted as lost.
//!
//! Tuples without an anchor may be lost, and what comes of them.
//!
//! Does not verify: values; order; children of a record that nobody ever executed. After a tree has
//! failed, a component behind a bolt with state need only have some effect of the record.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::{Component, ComponentKind};
use stormglass_engine::model::ids::{
    CheckpointId, Child, ComponentId, Generation, Partition, Root, TaskId,
};
use stormglass_engine::model::state_transaction::TransactionPhase;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::acking::{Acking, Versioning};
use stormglass_engine::observation::queue::Queueing;
use stormglass_format::scenario::{Guarantee, Medium, RecoveryMechanism};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::mechanism::Mechanism;
use crate::checkers::checker::{Conditions, Findings, Inflicted, Seen};
use crate::checkers::finding::{ClusterFinding, Finding, Invariant};
use crate::checkers::pending::Pending;
pub(crate) use crate::checkers::recovery::barriers::lineage::Track;
use crate::checkers::recovery::record_sets::{Records, duplicates};
use crate::oracle::dataflow::Dataflow;
use crate::outcome::{CheckKind, DuplicateFacts, Skipped};

mod owed;
mod replayed;
#[cfg(test)]
mod tests;

use owed::Owed;
use replayed::Replayed;

/// The judge.
#[derive(Clone, Debug)]
pub(crate) struct StatefulBolts {
    dataflow: Arc<Dataflow>,
    /// Whether state is committed.
    commits: bool,
    /// Whether records may be lost, and none read twice.
    at_most_once: bool,
    /// Where state is rebuilt from the input.
    replayed: Option<Replayed>,
    /// A tree is not given up before this is over, by true time.
    patience: Span,
    message_timeout: Span,
    generation: Generation,
    /// By task.
    tasks: Vec<Keyed>,
    /// By component.
    books: Vec<Book>,
    /// The version that was decided last.
    decided: Option<CheckpointId>,
    /// What each task's state looked like when it prepared a version, and when it had none.
    prints: BTreeMap<(TaskId, Option<CheckpointId>), u64>,
    /// For each reading component and partition, the durable position.
    kept: BTreeMap<(ComponentId, Partition), u64>,
    /// What the readers of this generation have read and not given up.
    once: BTreeSet<(u16, Root)>,
    /// With a queue: how often it has delivered each record that was not read since.
    delivered: Option<BTreeMap<(u16, Root), u32>>,
    /// When each record that is not done was read last.
    read: BTreeMap<(TaskId, Root), Instant>,
    /// By source task: records under way that were read in this generation, and how many there may
    /// be.
    pending: Vec<u64>,
    max_pending: u32,
    owed: Owed,
    /// By component: see [`owed::repeating`].
    repeating: Vec<bool>,
    /// By partition: the number of records.
    ends: Vec<u64>,
}

/// A keyed task's updates that no decision covers.
#[derive(Clone, Debug, Default)]
struct Keyed {
    updates: Vec<Update>,
    prepared: Option<(CheckpointId, Vec<Update>)>,
    /// How many its state has, if nothing is committed.
    held: u64,
    /// It continues in this generation with what it had.
    continues: bool,
}

/// An update of keyed state.
#[derive(Clone, Copy, Debug)]
struct Update {
    root: Root,
    child: Child,
    /// The emitting component.
    from: u16,
}

/// What is known of one component.
#[derive(Clone, Debug, Default)]
struct Book {
    /// By emitting component (a keyed component), or one for all (a sink): committed, or shown.
    done: Vec<Track>,
    /// Of a keyed component whose state is rebuilt from the input: what is in it.
    state: Vec<Track>,
    /// By partition: records of which nothing need arrive here.
    excused: Records,
    counted: u64,
    repeated: u64,
    lost: u64,
}

/// The true time in which a timeout can expire on a clock that is fast by `clock_ppm` millionths.
fn patience(timeout: Span, clock_ppm: u32) -> Span {
    timeout.scale(1_000_000 - u64::from(clock_ppm).min(500_000), 1_000_000)
}

impl Book {
    /// An update took effect.
    fn count(&mut self, Update { root, child, from }: Update) {
        self.counted += 1;
        if let Some(done) = self.done.get_mut(usize::from(from)) {
            let is_new = done.mark(root, child);
            self.repeated += u64::from(!is_new && self.state.is_empty());
        }
    }

    /// An update is part of the state that is being rebuilt.
    fn rebuild(&mut self, Update { root, child, from }: Update) {
        if let Some(state) = self.state.get_mut(usize::from(from)) {
            self.repeated += u64::from(!state.mark(root, child));
        }
    }

    /// Whether a record has an effect here, or need not have one.
    fn has(&self, root: Root) -> bool {
        let effects = if self.state.is_empty() { &self.done } else { &self.state };
        self.excused.0[usize::from(root.partition().0)].contains(root.offset())
            || effects.iter().any(|of| of.children(root).next().is_some())
    }
}

impl StatefulBolts {
    /// The invariants that it checks.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    pub(super) const INVARIANTS: &[Invariant] = &[
        Invariant::NoLoss,
        Invariant::ConsistentCut,
        Invariant::RestoreLatest,
        Invariant::PendingLimit,
        Invariant::PatientSpout,
        Invariant::ReadOnce,
    ];

    pub(super) fn new(run: &Conditions) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        let components = dataflow.topology.components();
        let ends: Vec<u64> = run.log.partitions.iter().map(|partition| partition.len()).collect();
        let replays = run.scenario.recovery == RecoveryMechanism::Replay;
        let book = |component: &Component| {
            let (tracks, excused) = (Track::of(component, &dataflow), Records::none_of(ends.len()));
            let state = if replays && component.is_keyed() { tracks.clone() } else { Vec::new() };
            Book { done: tracks, state, excused, ..Book::default() }
        };
        let timeout = run.scenario.acking.message_timeout;
        let tasks = usize::from(dataflow.topology.tasks()) + 1;
        StatefulBolts {
            patience: patience(timeout, run.clock_ppm),
            message_timeout: timeout,
            commits: !replays && run.scenario.recovery != RecoveryMechanism::Acking,
            at_most_once: run.scenario.guarantee == Guarantee::AtMostOnce,
            replayed: replays.then(|| Replayed::new(&run.log, run.scenario.replay.window)),
            generation: Generation(0),
            tasks: vec![Keyed::default(); tasks],
            books: components.iter().map(book).collect(),
            decided: None,
            prints: BTreeMap::new(),
            kept: BTreeMap::new(),
            once: BTreeSet::new(),
            delivered: (run.scenario.input.medium == Medium::Queue).then(BTreeMap::new),
            read: BTreeMap::new(),
            pending: vec![0; tasks],
            max_pending: run.scenario.acking.max_pending,
            owed: Owed::default(),
            repeating: owed::repeating(&dataflow.topology),
            ends,
            dataflow,
        }
    }

    fn acking(&mut self, acking: Acking, seen: &mut Seen<'_>) {
        match acking {
            Acking::Stepped { phase: TransactionPhase::Committing, version, .. } => {
                self.decide(version, seen);
            }
            Acking::Stepped { .. } | Acking::Committed { .. } | Acking::Began { .. } => {}
            Acking::Versioned { task, generation, version, how, print } => {
                if generation == self.generation {
                    self.versioned(task, (version, print), how, seen);
                }
            }
            Acking::Acked { task, generation, root } => {
                if generation == self.generation {
                    self.read.remove(&(task, root));
                    self.ended(task);
                }
                self.owed.on_acked(self.component_of(task), root, generation == self.generation);
            }
            Acking::Failed { task, generation, root, timed_out } => {
                self.owed.on_failed(root);
                if generation == self.generation {
                    self.once.remove(&(self.component_of(task), root));
                    self.ended(task);
                }
                let since = self.read.get(&(task, root)).filter(|_| timed_out).copied();
                let Some(since) = since.filter(|_| generation == self.generation) else { return };
                let waited = seen.at.since(since);
                if waited < self.patience {
                    let timeout = self.patience;
                    let what = Finding::FailedEarly { task, root, waited, timeout };
                    seen.report(self.dataflow.subject(task), what, []);
                }
                // Another task may receive it from a queue.
                if self.delivered.is_some() {
                    self.read.remove(&(task, root));
                }
            }
            Acking::Kept { component, next } => self.pass(component, next, seen),
            Acking::Continued { task, generation } => {
                self.tasks[usize::from(task.0)].continues = generation == self.generation;
            }
            Acking::Unanchored { task, root, child, .. } => {
                for outlet in &self.dataflow.parts[usize::from(self.component_of(task))].outlets {
                    for index in 0..outlet.tasks {
                        let child = outlet.child_at(child, index);
                        self.owed.on_unanchored(ComponentId(outlet.to), root, child);
                    }
                }
            }
        }
    }

    /// Whether a source may read a record now: once, or as often as a queue has delivered it.
    fn may_read(&mut self, task: TaskId, root: Root) -> bool {
        let key = (self.component_of(task), root);
        let Some(delivered) = &mut self.delivered else { return self.once.insert(key) };
        let times = delivered.get_mut(&key).filter(|times| **times > 0);
        times.map(|times| *times -= 1).is_some()
    }

    fn queue(&mut self, queueing: Queueing) {
        match queueing {
            Queueing::Delivered { task, root, .. } => {
                let key = (self.component_of(task), root);
                *self.delivered.get_or_insert_default().entry(key).or_default() += 1;
            }
            // Nothing of a dead letter need arrive anywhere.
            Queueing::Died { root, .. } => {
                self.books.iter_mut().for_each(|book| book.excused.insert(root));
            }
            // It may not have been seen before its broker's restart.
            Queueing::Found { task, root, child } => {
                let component = usize::from(self.component_of(task));
                let book = &mut self.books[component];
                if book.done.first_mut().is_some_and(|done| done.mark(root, child)) {
                    book.counted += 1;
                }
            }
            Queueing::Returned { .. }
            | Queueing::Acknowledged { .. }
            | Queueing::Settled { .. }
            | Queueing::Recovered { .. } => {}
        }
    }

    fn shown(&mut self, task: TaskId, root: Root, child: Child) {
        let component = usize::from(self.component_of(task));
        let book = &mut self.books[component];
        book.counted += 1;
        if let Some(done) = book.done.first_mut() {
            book.repeated += u64::from(!done.mark(root, child));
        }
    }

    /// Whether what a task of this generation does has an effect. Where tasks continue, that of
    /// older generations has, too.
    fn counts(&self, generation: Generation) -> bool {
        generation == self.generation || !self.commits
    }

    fn component_of(&self, task: TaskId) -> u16 {
        self.dataflow.component_of[usize::from(task.0)]
    }

    fn is_sink(&self, task: TaskId) -> bool {
        let component = self.component_of(task);
        matches!(
            self.dataflow.topology.component(ComponentId(component)).kind,
            ComponentKind::Sink(_)
        )
    }

    /// A record of a source task is not under way any more. It may be one of an older generation.
    fn ended(&mut self, task: TaskId) {
        let pending = &mut self.pending[usize::from(task.0)];
        *pending = pending.saturating_sub(1);
    }

    /// Whether a task is that of a spout with state by partition.
    fn remembers(&self, task: TaskId) -> bool {
        self.dataflow.topology.component(ComponentId(self.component_of(task))).remembers
    }

    /// A source reads a record. If it rebuilds state, it must have begun early enough.
    fn replay(&mut self, task: TaskId, root: Root, findings: &mut Findings) {
        let by = ComponentId(self.component_of(task));
        let committed = self.kept.get(&(by, root.partition())).copied().unwrap_or(0);
        let Some(replayed) = &mut self.replayed else { return };
        if let Some(expected) = replayed.read(by, root, committed) {
            let what = Finding::BegunTooLate { task, root, expected, window: replayed.window };
            findings.report(self.dataflow.subject(task), what, []);
        }
    }

    /// A keyed component or a sink executed something.
    fn reached(&mut self, (task, generation): (TaskId, Generation), update: Update, keyed: bool) {
        let component = usize::from(self.component_of(task));
        if generation == self.generation && !self.at_most_once {
            let (by, repeats) =
                (ComponentId(component as u16), self.repeating[usize::from(update.from)]);
            self.owed.on_executed(by, update.root, update.child, repeats);
        }
        if keyed && self.commits {
            self.tasks[usize::from(task.0)].updates.push(update);
        } else if keyed {
            self.tasks[usize::from(task.0)].held += 1;
            self.books[component].count(update);
            if generation == self.generation {
                self.books[component].rebuild(update);
            }
        }
    }

    /// A task has its state: with acking alone either what it had, or none.
    fn restored(&mut self, task: TaskId) {
        let component = usize::from(self.component_of(task));
        let keyed = &mut self.tasks[usize::from(task.0)];
        if !self.commits && !keyed.continues && self.replayed.is_none() {
            self.books[component].lost += std::mem::take(&mut keyed.held);
        }
    }

    /// What a keyed component takes without a key changes each task's own state, and is not
    /// counted.
    fn broadcast(&mut self, task: TaskId, root: Root) {
        let component = usize::from(self.component_of(task));
        self.books[component].excused.insert(root);
    }

    /// The tree of a record ended at a task, on some streams: nothing of it need arrive where only
    /// those lead.
    fn excuse(&mut self, task: TaskId, root: Root, unused: u16) {
        let dataflow = Arc::clone(&self.dataflow);
        let component = dataflow.topology.component(ComponentId(self.component_of(task)));
        for at in dataflow.only_over(component, unused) {
            self.books[at].excused.insert(root);
        }
    }

    fn versioned(
        &mut self,
        task: TaskId,
        (version, print): (Option<CheckpointId>, u64),
        how: Versioning,
        seen: &mut Seen<'_>,
    ) {
        let keyed = &mut self.tasks[usize::from(task.0)];
        if let (Versioning::Prepared, Some(prepared)) = (how, version) {
            let mut all = keyed.prepared.take().map_or(Vec::new(), |(_, updates)| updates);
            all.append(&mut keyed.updates);
            keyed.prepared = Some((prepared, all));
            self.prints.insert((task, version), print);
            return;
        }
        *keyed = Keyed::default();
        let who = self.dataflow.subject(task);
        if version != self.decided {
            let what = Finding::VersionDiffers { task, found: version, expected: self.decided };
            seen.report(who, what, []);
            return;
        }
        if version.is_none() {
            self.prints.entry((task, None)).or_insert(print);
        }
        if self.prints.get(&(task, version)) != Some(&print) {
            seen.report(who, Finding::VersionAltered { task, version }, []);
        }
    }

    /// A version is decided: what its tasks have prepared counts.
    fn decide(&mut self, version: CheckpointId, seen: &mut Seen<'_>) {
        self.decided = Some(version);
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.components().iter().filter(|c| c.is_keyed()) {
            let book = &mut self.books[usize::from(component.id.0)];
            for task in component.tasks() {
                let prepared = self.tasks[usize::from(task.0)].prepared.take();
                let Some((_, updates)) = prepared.filter(|(of, _)| *of == version) else {
                    let what = Finding::CommittedUnprepared { version, task };
                    seen.report(dataflow.subject(task), what, []);
                    continue;
                };
                updates.into_iter().for_each(|update| book.count(update));
            }
        }
        self.prints.retain(|(_, of), _| of.is_none_or(|of| of >= version));
    }

    /// Counts the records that have no effect in a component which they should have reached. State
    /// that was rebuilt must have those that were read for it.
    fn count_lost(&mut self, findings: &mut Findings) {
        let finished = self.pending().is_none();
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.in_order().map(|component| component.id) {
            for partition in (0..self.ends.len() as u16).map(Partition) {
                let end = self.passed_at(component, partition);
                let book = &mut self.books[usize::from(component.0)];
                let all = (0..end).map(|offset| Root::new(partition, offset));
                let lost: Vec<Root> =
                    all.filter(|root| !book.done.is_empty() && !book.has(*root)).collect();
                book.lost += lost.len() as u64;
                let Some(replayed) = self.replayed.as_ref().filter(|_| finished) else { continue };
                let is_due = |root: &Root| {
                    dataflow.readers(component, partition).all(|reader| {
                        let (first, next) = replayed.range(reader, partition);
                        (first..next).contains(&root.offset())
                    })
                };
                if let Some(root) = lost.into_iter().find(is_due) {
                    let who = dataflow.subject_of(component);
                    findings.report(who, Finding::NotRebuilt { root, component }, []);
                }
            }
        }
    }

    /// The offset that the durable positions of all spouts have reached which bring a partition to
    /// a component.
    fn passed_at(&self, component: ComponentId, partition: Partition) -> u64 {
        let kept = |reader| self.kept.get(&(reader, partition)).copied().unwrap_or(0);
        self.dataflow.readers(component, partition).map(kept).min().unwrap_or(0)
    }

    /// A position passes records: their effects must be there.
    fn pass(&mut self, reader: ComponentId, next: Root, seen: &mut Seen<'_>) {
        let (dataflow, partition) = (Arc::clone(&self.dataflow), next.partition());
        let all = dataflow.topology.in_order().map(|component| component.id);
        let counts = all.filter(|id| !self.books[usize::from(id.0)].done.is_empty());
        let before: Vec<_> = counts.map(|id| (id, self.passed_at(id, partition))).collect();
        let kept = self.kept.entry((reader, partition)).or_default();
        *kept = next.offset().max(*kept);
        if self.at_most_once {
            return;
        }
        for (component, from) in before {
            let book = &self.books[usize::from(component.0)];
            let passed = from..self.passed_at(component, partition);
            let missing = passed.map(|offset| Root::new(partition, offset)).find(|&root| {
                let none = !book.done.iter().any(|done| done.children(root).next().is_some());
                let is_open = |child| !book.done.iter().any(|done| done.has(root, child));
                none && !book.excused.0[usize::from(partition.0)].contains(root.offset())
                    || self.owed.at(component, root).any(is_open)
            });
            if let Some(root) = missing {
                let who = dataflow.subject_of(component);
                seen.report(who, Finding::PassedEarly { root, component }, []);
            }
        }
        let spouts = dataflow.topology.components().iter();
        let readers = spouts.filter(|spout| spout.partitions.contains(&partition.0));
        let kept = readers.map(|spout| self.kept.get(&(spout.id, partition)).copied().unwrap_or(0));
        self.owed.forget_before(Root::new(partition, kept.min().unwrap_or(0)));
    }
}

impl Mechanism for StatefulBolts {
    fn executed(
        &mut self,
        (at, by): (Instant, NodeId),
        all: &[Observation],
        findings: &mut Findings,
    ) {
        for one in all {
            let Observation::Executed { task, from, generation, root, child, group } = *one else {
                continue;
            };
            let is_read = from == TaskId::BROKER;
            if !self.counts(generation) || is_read && generation != self.generation {
                continue;
            }
            let update = Update { root, child, from: self.component_of(from) };
            if is_read && child.is_tick() {
                // A source tells of event time, and reads nothing.
                continue;
            }
            if is_read {
                self.owed.on_read(self.component_of(task), root);
                self.read.insert((task, root), at);
                self.replay(task, root, findings);
                let pending = &mut self.pending[usize::from(task.0)];
                *pending += 1;
                if *pending > self.max_pending.into() {
                    let (pending, most) = (*pending, self.max_pending);
                    let what = Finding::TooManyPending { task, pending, most };
                    findings.report(self.dataflow.subject(task), what, []);
                }
                if !self.may_read(task, root) {
                    let what = ClusterFinding::ReadAgain { task, root, generation }.of(by);
                    findings.report(self.dataflow.subject(task), what, []);
                }
            } else if group.is_some() || self.is_sink(task) {
                self.reached((task, generation), update, group.is_some());
            } else {
                self.broadcast(task, root);
            }
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            // A source of an older generation may continue with what it has read. Only a spout
            // with state can emit something for the same record in another generation.
            Observation::Ended { task, generation, root, unused }
                if self.counts(generation)
                    && (generation == self.generation || !self.remembers(task)) =>
            {
                self.excuse(task, root, unused);
            }
            Observation::Granted { generation, .. } if generation > self.generation => {
                self.generation = generation;
                for task in &mut self.tasks {
                    *task = Keyed { held: task.held, ..Keyed::default() };
                }
                self.read.clear();
                self.pending.fill(0);
                if !self.at_most_once {
                    self.once.clear();
                }
                self.replayed.iter_mut().for_each(Replayed::restart);
                self.books.iter_mut().flat_map(|of| &mut of.state).for_each(Track::clear);
            }
            Observation::Restored { task, generation, .. } if generation == self.generation => {
                self.restored(task);
            }
            // Whoever wrote it: what is visible is visible.
            Observation::Appended { task, root, child, .. }
            | Observation::Upserted { task, root, child, .. } => self.shown(task, root, child),
            Observation::Acking(acking) => self.acking(acking, seen),
            Observation::Queue(queueing) => self.queue(queueing),
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if self.at_most_once || self.replayed.is_some() {
            self.count_lost(findings);
        }
        let guarantee =
            if self.at_most_once { Guarantee::AtMostOnce } else { Guarantee::AtLeastOnce };
        findings.note_guarantee(guarantee);
        findings.note(CheckKind::State, Err(Skipped::NoOracle));
        findings.note(CheckKind::Outputs, Err(Skipped::NoOracle));
        findings.note_any_order(&self.dataflow, Err(Skipped::NeedsCheckpoints));
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.patience = patience(self.message_timeout, inflicted.clock_ppm);
    }

    fn pending(&self) -> Option<Pending> {
        let components = self.dataflow.topology.components().iter();
        let spouts = components.filter(|c| matches!(c.kind, ComponentKind::Spout(_)));
        let all = spouts.flat_map(|spout| (0..).zip(&self.ends).map(move |of| (spout, of)));
        let read = all.filter(|(spout, (partition, _))| spout.partitions.contains(partition));
        let mut all = read.map(|(spout, (partition, records))| {
            let partition = Partition(partition);
            let done = self.kept.get(&(spout.id, partition)).copied().unwrap_or(0);
            let rebuilt = self.replayed.as_ref().map(|of| of.range(spout.id, partition).1);
            (partition, done.min(rebuilt.unwrap_or(done)), *records)
        });
        let Some((partition, done, records)) = all.find(|(_, done, records)| done < records) else {
            // State that is being rebuilt has what is acknowledged.
            let (_, root) = self.read.keys().next().filter(|_| self.replayed.is_some())?;
            let (partition, done) = (root.partition(), root.offset());
            let records = self.ends[usize::from(partition.0)];
            return Some(Pending::Acknowledgements { partition, done, records });
        };
        Some(Pending::Acknowledgements { partition, done, records })
    }

    fn in_flight(&self) -> u64 {
        self.read.len() as u64
    }

    fn duplicates(&self) -> DuplicateFacts {
        let lost = self.books.iter().map(|book| book.lost).sum();
        let repeated = duplicates(&self.dataflow, |component| self.books[component].repeated);
        DuplicateFacts { lost, ..repeated }
    }
}
