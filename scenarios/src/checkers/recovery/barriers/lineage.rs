//! Verifies: that no record changes the same keyed state twice and none is published twice
//! (`no-duplicate`), and that every record which completed checkpoints have passed reached every
//! keyed component and every sink (`no-loss`), except where the engine said that its tree ended.
//!
//! Does not verify: values, order, or that *all* children of a record arrived (the oracle does);
//! records that no completed checkpoint has passed (they are pending, not lost). Below the second
//! step of a tree there are too many child numbers to keep them for the sake of exactly-once: there
//! only an update for a record that an earlier checkpoint has covered in full is a duplicate.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_engine::api::topology::{Component, ComponentKind, Grouping, Input};
use stormglass_engine::model::ids::{CheckpointId, Child, ComponentId, Partition, Root, TaskId};

use super::history::{Entry, History};
use super::outputs::Output;
use crate::checkers::checker::Findings;
use crate::checkers::finding::{Finding, TupleId};
use crate::checkers::recovery::record_sets::Records;
pub(crate) use crate::checkers::recovery::record_sets::{Track, duplicates};
use crate::oracle::dataflow::Dataflow;
use crate::outcome::DuplicateFacts;

/// Child numbers are kept up to this number of steps below the root.
const EXACT_DEPTH: u32 = 2;

/// Records that the last completed checkpoint covers.
pub(crate) struct Covered<'a> {
    /// By component, then partition: the next offset of a spout.
    pub(crate) positions: &'a [Vec<u64>],
    /// Records below those offsets of which the checkpoint holds tuples in flight.
    pub(crate) in_flight: BTreeSet<Root>,
}

impl Covered<'_> {
    /// The offset that all spouts which bring a partition to a component have reached.
    fn end(&self, dataflow: &Dataflow, at: ComponentId, partition: Partition) -> u64 {
        let of =
            |spout: ComponentId| self.positions[usize::from(spout.0)].get(usize::from(partition.0));
        dataflow.readers(at, partition).filter_map(of).min().copied().unwrap_or(0)
    }
    /// Whether no tuple of a record is still to come at a component.
    fn has(&self, dataflow: &Dataflow, at: ComponentId, root: Root) -> bool {
        root.offset() < self.end(dataflow, at, root.partition()) && !self.in_flight.contains(&root)
    }
}

/// Which records count where.
#[derive(Clone, Debug)]
pub(crate) struct Lineage {
    dataflow: Arc<Dataflow>,
    /// Whether a duplicate is a violation. Otherwise duplicates are counted.
    exactly_once: bool,
    /// By component.
    books: Arc<Vec<Book>>,
}

/// What of the log counts in one component.
#[derive(Clone, Debug, Default)]
struct Book {
    /// By emitting component (a keyed component), or one for all (a sink).
    tracks: Vec<Track>,
    /// By partition: the records of which nothing need arrive here, for their tree ended upstream.
    excused: Records,
    /// Whether some of its inputs are broadcasts to a keyed component: they change each task's own
    /// state, and that is all that need become of them.
    broadcasts: bool,
    /// Updates folded, outputs published.
    counted: u64,
    /// Of them, those that counted before.
    repeated: u64,
}

impl Lineage {
    /// Nothing counts yet.
    pub(crate) fn new(dataflow: Arc<Dataflow>, partitions: usize, exactly_once: bool) -> Self {
        let components = dataflow.topology.components();
        let book = |component: &Component| {
            let timed = |input: &Input| dataflow.topology.is_timed(input);
            let all = |input: &Input| matches!(input.grouping, Grouping::All) && !timed(input);
            let broadcasts = component.is_keyed() && component.inputs.iter().any(all);
            let excused = Records::none_of(partitions);
            let tracks = Track::of(component, &dataflow);
            Book { tracks, excused, broadcasts, counted: 0, repeated: 0 }
        };
        let books = Arc::new(components.iter().map(book).collect());
        Lineage { dataflow, exactly_once, books }
    }

    /// Whether the child numbers of a component's inputs are kept.
    fn is_exact(&self, component: usize) -> bool {
        self.dataflow.parts[component].depth <= EXACT_DEPTH || !self.exactly_once
    }

    /// What counts already. Both topologies have the same components.
    pub(crate) fn inherit(&mut self, from: &Lineage) {
        let books = Arc::make_mut(&mut self.books);
        for (book, old) in books.iter_mut().zip(from.books.iter()) {
            (book.excused, book.counted) = (old.excused.clone(), old.counted);
            for (track, old) in book.tracks.iter_mut().zip(&old.tracks) {
                track.inherit(old);
            }
        }
    }

    /// Updates folded or outputs published.
    #[cfg(test)]
    pub(crate) fn counted(&self, component: stormglass_engine::model::ids::ComponentId) -> u64 {
        self.books.get(usize::from(component.0)).map_or(0, |book| book.counted)
    }

    /// Folds what a completed checkpoint covers: now it counts, each update once if it is exact.
    pub(crate) fn fold(
        &mut self,
        checkpoint: CheckpointId,
        history: &History,
        before: &Covered<'_>,
        findings: &mut Findings,
    ) {
        let dataflow = Arc::clone(&self.dataflow);
        for component in dataflow.topology.components() {
            let exact = self.is_exact(id(component));
            let is_over = |root| before.has(&dataflow, component.id, root);
            let books = Arc::make_mut(&mut self.books);
            let book = &mut books[id(component)];
            let (mut twice, mut ends) = (None, Vec::new());
            for task in component.tasks() {
                let Some(of_task) = history.task(task) else { continue };
                let Some(mark) = of_task.mark(checkpoint) else { continue };
                let pieces = || of_task.entries.until(mark.entries);
                for piece in pieces().filter(|_| component.is_keyed()) {
                    let again = book.fold_all(&dataflow, piece, exact, is_over);
                    twice = twice.or(again.map(|entry| (task, *entry)));
                }
                let ended = pieces().filter(|_| of_task.has_ends).flatten();
                ends.extend(ended.filter(|of| of.ended != 0).map(|of| (of.root, of.ended)));
            }
            if !exact {
                book.settle(&dataflow, component, checkpoint, history);
            }
            excuse(&dataflow, component, &ends, books);
            if let Some((task, entry)) = twice.filter(|_| self.exactly_once) {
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

    /// Updates that counted before, and outputs that were visible before.
    pub(crate) fn duplicates(&self) -> DuplicateFacts {
        duplicates(&self.dataflow, |component| self.books[component].repeated)
    }

    /// Counts outputs that became visible. Returns the first that was visible before.
    pub(crate) fn published(&mut self, task: TaskId, outputs: &[Output]) -> Option<TupleId> {
        let component = *self.dataflow.component_of.get(usize::from(task.0))?;
        let exact = self.is_exact(usize::from(component));
        let book = &mut Arc::make_mut(&mut self.books)[usize::from(component)];
        book.counted += outputs.len() as u64;
        let track = book.tracks.first_mut()?;
        let mut twice = None;
        for &(root, child, _) in outputs {
            let child = if exact { child } else { Child::ROOT };
            let marked = track.mark(root, child);
            book.repeated += u64::from(!marked && exact);
            if !marked && exact {
                twice = twice.or(Some(TupleId { root, child }));
            }
        }
        twice
    }

    /// Outputs that will never be visible, for a reason that another judge knows.
    pub(crate) fn missed(&mut self, task: TaskId, outputs: &[Output]) {
        let Some(component) = self.dataflow.component_of.get(usize::from(task.0)) else { return };
        let book = &mut Arc::make_mut(&mut self.books)[usize::from(*component)];
        for (root, ..) in outputs {
            book.excused.insert(*root);
        }
    }

    /// Goes back to an earlier completed checkpoint, for all later ones are gone. What became
    /// visible stays so, and may become visible once more: its checkpoint cannot say any more that
    /// it did.
    pub(crate) fn go_back(&mut self, to: &Lineage) {
        let visible = Arc::clone(&self.books);
        *self = to.clone();
        let components = self.dataflow.topology.components();
        let books = Arc::make_mut(&mut self.books);
        for (component, visible) in components.iter().zip(&*visible) {
            if let ComponentKind::Sink(_) = component.kind {
                let book = &mut books[id(component)];
                (book.tracks, book.counted) = (visible.tracks.clone(), visible.counted);
                book.tracks.iter_mut().for_each(|track| track.repeats += 1);
            }
        }
    }

    /// At the end: what of the records that completed checkpoints passed counts nowhere?
    /// Records of which something was on its way in the last one are pending, not lost.
    pub(crate) fn finish(&self, covered: &Covered<'_>, findings: &mut Findings) {
        for component in self.dataflow.topology.in_order() {
            let book = &self.books[id(component)];
            if book.tracks.is_empty() {
                continue;
            }
            let (mut lost, mut first) = (0, Vec::new());
            for partition in 0..book.excused.0.len() {
                let end = covered.end(&self.dataflow, component.id, Partition(partition as u16));
                let seen = self.seen(component, partition as u16, end);
                let holes = (0..).step_by(64).zip(&seen).filter(|(_, word)| **word != u64::MAX);
                let missing = holes.flat_map(|(from, word)| {
                    (from..end.min(from + 64)).filter(move |n| word >> (n % 64) & 1 == 0)
                });
                for offset in missing {
                    let root = Root::new(Partition(partition as u16), offset);
                    if !covered.in_flight.contains(&root) {
                        lost += 1;
                        first.extend(Some(root).filter(|_| first.len() < 5));
                    }
                }
            }
            if lost > 0 {
                let (component, records) = (component.id, lost);
                let what = Finding::RecordsWithoutEffect { component, records, first };
                findings.report(self.dataflow.subject_of(component), what, []);
            }
        }
    }

    /// One bit for each offset below `end` that counts in a component or need not.
    fn seen(&self, component: &Component, partition: u16, end: u64) -> Vec<u64> {
        let mut seen = vec![0; end.div_ceil(64) as usize];
        for track in &self.books[id(component)].tracks {
            track.add_to(Partition(partition), &mut seen);
        }
        self.books[id(component)].excused.0[usize::from(partition)].add_to(&mut seen);
        seen
    }
}

impl Book {
    /// Counts executions. Returns the first that counted before.
    #[inline(never)]
    fn fold_all<'e>(
        &mut self,
        dataflow: &Dataflow,
        all: &'e [Entry],
        exact: bool,
        is_over: impl Fn(Root) -> bool,
    ) -> Option<&'e Entry> {
        let mut first = None;
        // Inputs come in batches.
        let mut from = (TaskId::BROKER, self.tracks.first_mut());
        for entry in all {
            if entry.group().is_none() {
                if self.broadcasts {
                    self.excused.insert(entry.root);
                }
                continue;
            }
            if from.0 != entry.from {
                let component = dataflow.component_of.get(usize::from(entry.from.0));
                from =
                    (entry.from, self.tracks.get_mut(component.map_or(0, |of| usize::from(*of))));
            }
            self.counted += 1;
            let is_new = from.1.as_mut().is_none_or(|track| match exact {
                true => track.mark(entry.root, entry.child),
                false => !(track.has(entry.root, Child::ROOT) && is_over(entry.root)),
            });
            if !is_new {
                self.repeated += 1;
                first = first.or(Some(entry));
            }
        }
        first
    }

    /// Where child numbers are not kept, records are marked after the whole checkpoint is folded.
    fn settle(
        &mut self,
        dataflow: &Dataflow,
        component: &Component,
        checkpoint: CheckpointId,
        history: &History,
    ) {
        for of_task in component.tasks().filter_map(|task| history.task(task)) {
            let Some(mark) = of_task.mark(checkpoint) else { continue };
            let updates = of_task.entries.until(mark.entries).flatten();
            for entry in updates.filter(|entry| entry.group().is_some()) {
                let from =
                    dataflow.component_of.get(usize::from(entry.from.0)).copied().unwrap_or(0);
                if let Some(track) = self.tracks.get_mut(usize::from(from)) {
                    track.mark(entry.root, Child::ROOT);
                }
            }
        }
    }
}

/// The trees of these records ended at a component, on some of its streams: nothing of them need
/// arrive where only those streams lead.
fn excuse(dataflow: &Dataflow, component: &Component, ends: &[(Root, u16)], books: &mut [Book]) {
    // A component leaves few different sets of streams out.
    let mut by_streams: Vec<(u16, Vec<usize>)> = Vec::new();
    for (root, unused) in ends {
        if !by_streams.iter().any(|(of, _)| of == unused) {
            by_streams.push((*unused, dataflow.only_over(component, *unused)));
        }
        let excused = by_streams.iter().find(|(of, _)| of == unused).into_iter();
        for at in excused.flat_map(|(_, excused)| excused) {
            books[*at].excused.insert(*root);
        }
    }
}

fn id(component: &Component) -> usize {
    usize::from(component.id.0)
}
