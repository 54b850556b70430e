//! Tuples that must have taken effect before a source commits a position behind their record.
//!
//! Only the last reading of a record counts. A bolt with state, timers or chance emits other tuples
//! when the record is read again, so those of an earlier reading need not come back.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;
use stormglass_engine::api::topology::Topology;
use stormglass_engine::model::ids::{Child, ComponentId, Root};

/// The executed tuples of the records that are not passed yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Owed(BTreeMap<Root, Reading>);

/// The last reading of a record.
#[derive(Clone, Debug, Default)]
struct Reading {
    /// Tuples that keyed components and sinks have executed.
    executed: SmallVec<[(ComponentId, Child); 2]>,
    /// Tuples that nobody follows: they may be lost.
    unanchored: BTreeSet<(ComponentId, Child)>,
    /// Each spout that has read the record, and whether its tree was acked.
    readers: SmallVec<[(u16, bool); 1]>,
    /// Whether further tuples are left out, because they may belong to another tree than the one
    /// that lets the position pass. Observations do not say which tree a tuple belongs to.
    closed: bool,
    /// Whether a tree has failed. Its tuples may still be executed, even after those of the next
    /// one. Only tuples that every reading repeats are owed then.
    has_failed: bool,
}

impl Owed {
    /// A spout reads a record, perhaps again.
    pub(super) fn on_read(&mut self, spout: u16, root: Root) {
        let reading = self.0.entry(root).or_default();
        match reading.readers.iter().find(|(reader, _)| *reader == spout) {
            None => reading.readers.push((spout, false)),
            // The position may pass at any time, on the strength of the tree that was acked.
            Some((_, true)) => reading.closed = true,
            Some((_, false)) => reading.executed.clear(),
        }
    }

    /// A tree was acked, at a source of the current generation or of an older one.
    pub(super) fn on_acked(&mut self, spout: u16, root: Root, is_current: bool) {
        let Some(reading) = self.0.get_mut(&root) else { return };
        let mine = reading.readers.iter_mut().filter(|(reader, _)| *reader == spout);
        mine.for_each(|(_, acked)| *acked = true);
        if !is_current {
            reading.close();
        }
    }

    pub(super) fn on_failed(&mut self, root: Root) {
        if let Some(reading) = self.0.get_mut(&root) {
            reading.executed.clear();
            reading.has_failed = true;
        }
    }

    pub(super) fn on_unanchored(&mut self, to: ComponentId, root: Root, child: Child) {
        self.0.entry(root).or_default().unanchored.insert((to, child));
    }

    /// `repeats` says whether every reading of the record leads to this tuple.
    pub(super) fn on_executed(&mut self, by: ComponentId, root: Root, child: Child, repeats: bool) {
        let counts = |reading: &&mut Reading| !reading.closed && (repeats || !reading.has_failed);
        if let Some(reading) = self.0.get_mut(&root).filter(counts) {
            reading.executed.push((by, child));
        }
    }

    /// The tuples of a record that must have taken effect at a component.
    pub(super) fn at(&self, component: ComponentId, root: Root) -> impl Iterator<Item = Child> {
        self.0.get(&root).into_iter().flat_map(move |reading| {
            let here = reading.executed.iter().filter(move |(by, _)| *by == component);
            here.filter(|tuple| !reading.unanchored.contains(tuple)).map(|(_, child)| *child)
        })
    }

    /// All spouts have passed the records before this one in its partition.
    pub(super) fn forget_before(&mut self, next: Root) {
        let passed = Root::new(next.partition(), 0)..next;
        self.0.extract_if(passed, |_, _| true).for_each(drop);
    }
}

/// By component: whether it emits the same tuples each time that a record is read, because neither
/// it nor any component before it has state.
pub(super) fn repeating(topology: &Topology) -> Vec<bool> {
    let mut repeats = vec![false; topology.components().len()];
    for component in topology.in_order() {
        let inputs = component.inputs.iter().all(|input| repeats[usize::from(input.from.0)]);
        let asks_others = !component.reads.is_empty() || component.manual_ack;
        repeats[usize::from(component.id.0)] = inputs && !component.has_state() && !asks_others;
    }
    repeats
}

impl Reading {
    fn close(&mut self) {
        self.executed.clear();
        self.closed = true;
    }
}
