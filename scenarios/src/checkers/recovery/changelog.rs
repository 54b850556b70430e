//! Verifies, where tasks recover from changelogs: that all lives of a task consume its inputs in
//! one order (`legal-order`); that no tuple changes the same keyed state twice, and none is
//! published twice (`no-duplicate`); that in the end every record has reached every keyed component
//! and every sink, except where its tree ended (`no-loss`); that what is published is what the
//! user's own spouts and bolts make of the input in the order in which tasks consumed it
//! (`output-equals-oracle`).
//!
//! Does not verify: state of which nothing is ever published; any values where results depend on
//! time, on chance or on the user's own groupings.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use stormglass_engine::api::topology::{Component, ComponentKind};
use stormglass_engine::model::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::acking::Acking;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::mechanism::Mechanism;
use crate::checkers::checker::{Conditions, Findings, Seen};
use crate::checkers::finding::{Finding, Invariant, TupleId, Written};
use crate::checkers::pending::Pending;
use crate::checkers::recovery::record_sets::{Records, Track, duplicates};
use crate::oracle::changelog::Values;
use crate::oracle::dataflow::Dataflow;
use crate::outcome::{CheckKind, DuplicateFacts, Skipped};

#[cfg(test)]
mod tests;

/// The judge.
#[derive(Clone, Debug)]
pub(crate) struct Changelog {
    dataflow: Arc<Dataflow>,
    log: InputLog,
    /// By task.
    inboxes: Vec<Inbox>,
    /// By component.
    books: Vec<Book>,
    /// For each reading component and partition, the durable position.
    kept: BTreeMap<(ComponentId, Partition), u64>,
    /// Batches that wait for any task.
    waiting: u32,
    /// What is published now was announced before.
    again: bool,
    values: Values,
}

/// What a task consumes, over all its lives.
#[derive(Clone, Debug, Default)]
struct Inbox {
    /// Transactions that are durable, and the tuples that they cover.
    transactions: u64,
    committed: u64,
    /// The tuples behind them that some life has consumed.
    consumed: VecDeque<Consumed>,
    /// By process: how many tuples its life has consumed, with those before it.
    lives: BTreeMap<NodeId, u64>,
}

/// A tuple that a task has consumed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Consumed {
    tuple: TupleId,
    /// The emitting component.
    from: u16,
    /// Whether it changes the state of a key.
    keyed: bool,
}

/// What is known of one component.
#[derive(Clone, Debug, Default)]
struct Book {
    /// By emitting component (a keyed component), or one for all (a sink).
    done: Vec<Track>,
    /// By partition: records of which nothing need arrive here.
    excused: Records,
    repeated: u64,
}

impl Changelog {
    /// The invariants that it checks.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    pub(crate) const INVARIANTS: &[Invariant] = &[
        Invariant::NoLoss,
        Invariant::NoDuplicate,
        Invariant::LegalOrder,
        Invariant::OutputEqualsOracle,
    ];

    pub(crate) fn new(run: &Conditions) -> Self {
        let dataflow = Arc::clone(&run.dataflow);
        let book = |component: &Component| Book {
            done: Track::of(component, &dataflow),
            excused: Records::none_of(run.log.partitions.len()),
            ..Book::default()
        };
        Changelog {
            inboxes: vec![Inbox::default(); usize::from(dataflow.topology.tasks()) + 1],
            books: dataflow.topology.components().iter().map(book).collect(),
            kept: BTreeMap::new(),
            waiting: 0,
            again: false,
            values: Values::new(&dataflow, run.log.partitions.len()),
            log: run.log.clone(),
            dataflow,
        }
    }

    fn component_of(&self, task: TaskId) -> usize {
        usize::from(self.dataflow.component_of[usize::from(task.0)])
    }

    /// A life of a task consumed a tuple.
    fn consumed(&mut self, task: TaskId, node: NodeId, one: Consumed, findings: &mut Findings) {
        let inbox = &mut self.inboxes[usize::from(task.0)];
        let come = inbox.lives.entry(node).or_insert(inbox.committed);
        *come += 1;
        // What is committed is the business of no older life any more.
        let Some(place) = (*come - 1).checked_sub(inbox.committed) else { return };
        match inbox.consumed.get(place as usize) {
            None => inbox.consumed.push_back(one),
            Some(before) if *before == one => {}
            Some(before) => {
                let what = Finding::OrderChanged { task, tuple: one.tuple, expected: before.tuple };
                findings.report(self.dataflow.subject(task), what, []);
            }
        }
    }

    /// A transaction of a task is durable: what it has consumed by then counts.
    fn committed(&mut self, task: TaskId, (number, tuples): (u64, u64), seen: &mut Seen<'_>) {
        let component = self.component_of(task);
        let inbox = &mut self.inboxes[usize::from(task.0)];
        self.again = number < inbox.transactions;
        if self.again {
            return;
        }
        inbox.transactions = number + 1;
        // A life that is behind another one commits less than that has, and nothing new.
        let new = tuples.saturating_sub(inbox.committed).min(inbox.consumed.len() as u64) as usize;
        inbox.committed = inbox.committed.max(tuples);
        let kind = &self.dataflow.topology.components()[component].kind;
        let is_bolt = matches!(kind, ComponentKind::Bolt(_));
        let consumed: Vec<Consumed> = inbox.consumed.drain(..new).collect();
        if is_bolt {
            let tuples = consumed.iter().map(|one| one.tuple);
            if let Some(tuple) = self.values.execute(task, tuples) {
                let what = Finding::NeverSent { task, tuple };
                seen.report(self.dataflow.subject(task), what, []);
            }
        }
        for Consumed { tuple, from, keyed } in consumed {
            let book = &mut self.books[component];
            let counts = keyed && !book.done.is_empty();
            if !counts {
                // A broadcast changes each task's own state.
                book.excused.insert(tuple.root);
            } else if !book.done[usize::from(from)].mark(tuple.root, tuple.child) {
                book.repeated += 1;
                let what = Finding::CommittedTwice { task, tuple };
                seen.report(self.dataflow.subject(task), what, []);
            }
        }
    }

    fn published(&mut self, task: TaskId, tuple: TupleId, print: u64, seen: &mut Seen<'_>) {
        if self.again {
            return;
        }
        let component = self.component_of(task);
        let sink = &self.dataflow.topology.components()[component];
        let expected = self.values.publish(sink, tuple).filter(|_| !self.values.blind);
        if let Some(expected) = expected.filter(|expected| *expected != print) {
            let written = |fingerprint| Written { tuple, fingerprint, key: 0 };
            let (found, expected) = (written(print), written(expected));
            let what = Finding::WriteDiffers { task, found, expected };
            seen.report(self.dataflow.subject(task), what, []);
        }
        let book = &mut self.books[component];
        if book.done.first_mut().is_some_and(|done| !done.mark(tuple.root, tuple.child)) {
            book.repeated += 1;
            let what = Finding::CommittedTwice { task, tuple };
            seen.report(self.dataflow.subject(task), what, []);
        }
    }

    /// A source has committed its place in a partition.
    fn read(&mut self, component: ComponentId, next: Root) {
        let partition = next.partition();
        let kept = self.kept.entry((component, partition)).or_default();
        let log = &self.log.partitions[usize::from(partition.0)];
        let spout = self.dataflow.topology.component(component);
        let reader = spout.reader_of(partition).map(|index| TaskId(spout.first_task.0 + index));
        for offset in *kept..next.offset() {
            if let (Some(record), Some(task)) = (log.records().get(offset as usize), reader) {
                self.values.read(task, Root::new(partition, offset), record);
            }
        }
        *kept = next.offset().max(*kept);
    }

    /// The tree of a record ended at a task, on some streams.
    fn excuse(&mut self, task: TaskId, root: Root, unused: u16) {
        let dataflow = Arc::clone(&self.dataflow);
        let component = &dataflow.topology.components()[self.component_of(task)];
        for at in dataflow.only_over(component, unused) {
            self.books[at].excused.insert(root);
        }
    }

    /// What sources have not committed.
    fn unread(&self) -> Option<Pending> {
        let components = self.dataflow.topology.components().iter();
        let spouts = components.filter(|c| matches!(c.kind, ComponentKind::Spout(_)));
        let all = spouts.flat_map(|spout| {
            let partitions = (0..).zip(self.log.partitions.iter());
            let read = partitions.filter(|(partition, _)| spout.partitions.contains(partition));
            read.map(move |(partition, log)| (spout.id, Partition(partition), log.len()))
        });
        let mut all = all.map(|(spout, partition, records)| {
            let committed = self.kept.get(&(spout, partition)).copied().unwrap_or(0);
            Pending::Committed { partition, committed, records }
        });
        all.find(
            |of| matches!(of, Pending::Committed { committed, records, .. } if committed < records),
        )
    }

    /// Looks for records that never reached a component.
    fn find_lost(&self, findings: &mut Findings) {
        for ((part, book), component) in
            self.dataflow.parts.iter().zip(&self.books).zip(self.dataflow.topology.components())
        {
            let mut lost = Vec::new();
            let read = self.kept.iter().filter(|((reader, _), _)| {
                !book.done.is_empty() && part.upstream[usize::from(reader.0)]
            });
            for (&(_, partition), &end) in read {
                let excused = &book.excused.0[usize::from(partition.0)];
                let roots = (0..end).filter(|offset| !excused.contains(*offset));
                let roots = roots.map(|offset| Root::new(partition, offset));
                lost.extend(roots.filter(|root| {
                    !book.done.iter().any(|done| done.children(*root).next().is_some())
                }));
            }
            if !lost.is_empty() {
                let (component, records) = (component.id, lost.len() as u64);
                lost.truncate(5);
                let what = Finding::RecordsWithoutEffect { component, records, first: lost };
                findings.report(self.dataflow.subject_of(component), what, []);
            }
        }
    }
}

impl Mechanism for Changelog {
    fn executed(
        &mut self,
        (_, node): (Instant, NodeId),
        all: &[Observation],
        findings: &mut Findings,
    ) {
        for one in all {
            if let Observation::Executed { task, from, root, child, group, .. } = *one
                && from != TaskId::BROKER
                && from != task
            {
                let from = self.component_of(from) as u16;
                let consumed =
                    Consumed { tuple: TupleId { root, child }, from, keyed: group.is_some() };
                self.consumed(task, node, consumed, findings);
            }
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Ended { task, root, unused, .. } => self.excuse(task, root, unused),
            Observation::Acking(Acking::Began { task, tuples, .. }) => {
                self.inboxes[usize::from(task.0)].lives.insert(seen.node, tuples);
            }
            Observation::Acking(Acking::Committed { task, number, tuples, waiting }) => {
                self.waiting = waiting;
                self.committed(task, (number, tuples), seen);
            }
            Observation::Acking(Acking::Kept { component, next }) => self.read(component, next),
            Observation::Appended { task, root, child, print, .. } => {
                self.published(task, TupleId { root, child }, print, seen);
            }
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        let finished = self.pending().is_none();
        if finished {
            self.find_lost(findings);
        }
        findings.note(CheckKind::NoLoss, finished.then_some(()).ok_or(Skipped::Unfinished));
        findings.note(CheckKind::NoDuplicate, Ok(()));
        findings.note(CheckKind::State, Err(Skipped::StateNotObserved));
        findings.note(
            CheckKind::Outputs,
            (!self.values.blind).then_some(()).ok_or(Skipped::NotRepeated),
        );
        findings.note_any_order(&self.dataflow, Err(Skipped::NeedsCheckpoints));
    }

    fn pending(&self) -> Option<Pending> {
        let waiting = || (self.waiting > 0).then_some(Pending::Waiting { batches: self.waiting });
        self.unread().or_else(waiting)
    }

    fn in_flight(&self) -> u64 {
        self.inboxes.iter().map(|inbox| inbox.consumed.len() as u64).sum()
    }

    fn duplicates(&self) -> DuplicateFacts {
        duplicates(&self.dataflow, |component| self.books[component].repeated)
    }
}
