//! Tuples that must have taken effect before a source commits an offset past their record.
//!
//! Only the last delivery of a record counts. A bolt with state, timers or randomness emits
//! different tuples when the record is read again, so the tuples of an earlier delivery need not
//! recur.
//!
//! A tuple is identified by its `root`, the input record that it stems from, and its `child` number
//! within that record's tuple tree.

use std::collections::{BTreeMap, BTreeSet};

use smallvec::SmallVec;
use stormglass_api::ids::{Child, ComponentId, Generation, Root};
use stormglass_api::topology::Topology;
use stormglass_api::topology::stream::TableAccess;

/// The executed tuples of the records whose offsets are not committed yet.
#[derive(Clone, Debug, Default)]
pub(super) struct RequiredTuples(BTreeMap<Root, LastDelivery>);

#[derive(Clone, Debug, Default)]
struct LastDelivery {
    /// Tuples that keyed components and sinks have executed.
    executed: SmallVec<(ComponentId, Child), 2>,
    /// Unanchored tuples, which may be lost.
    unanchored: BTreeSet<(ComponentId, Child)>,
    /// Each spout that has read the record, when it last did, and whether its tree was acked.
    readers: SmallVec<(u16, Generation, bool), 1>,
    /// Whether further tuples are ignored, because they may belong to a tree other than the one
    /// whose ack allows the commit. Observations do not identify the tree of a tuple.
    is_closed: bool,
    /// Whether a tree has failed. Its tuples may still be executed, even after those of the next
    /// tree. Only tuples that every delivery repeats are required then.
    has_failed: bool,
    /// Components that have read a clock or a random number in any delivery of the record.
    random_components: SmallVec<u16, 2>,
}

impl RequiredTuples {
    /// Handles a spout's first or repeated read of a record.
    pub(super) fn on_read(&mut self, spout: u16, root: Root, generation: Generation) {
        let delivery = self.0.entry(root).or_default();
        match delivery.readers.iter_mut().find(|(reader, ..)| *reader == spout) {
            None => delivery.readers.push((spout, generation, false)),
            // The earlier tree was acked, so the offset may be committed at any time.
            Some((_, _, true)) => delivery.is_closed = true,
            Some((_, last_read, false)) => {
                // The broker can hand the record to another task without a restart. The earlier
                // tree has then failed, though no source reports it.
                delivery.has_failed |= *last_read == generation;
                *last_read = generation;
                delivery.executed.clear();
            }
        }
    }

    /// Handles a read by a source of a replaced generation. It replaces no other delivery, but its
    /// tree can fail, or be acked and allow the commit, like one that began before the restart.
    pub(super) fn on_stale_read(&mut self, spout: u16, root: Root, generation: Generation) {
        let readers = &mut self.0.entry(root).or_default().readers;
        if readers.iter().all(|(reader, ..)| *reader != spout) {
            readers.push((spout, generation, false));
        }
    }

    /// Handles an acked tree, at a source of the current or an older generation.
    pub(super) fn on_acked(&mut self, spout: u16, root: Root, is_current: bool) {
        let Some(delivery) = self.0.get_mut(&root) else { return };
        let matching = delivery.readers.iter_mut().filter(|(reader, ..)| *reader == spout);
        matching.for_each(|(_, _, acked)| *acked = true);
        if !is_current {
            delivery.close();
        }
    }

    pub(super) fn on_failed(&mut self, root: Root) {
        if let Some(delivery) = self.0.get_mut(&root) {
            delivery.executed.clear();
            delivery.has_failed = true;
        }
    }

    pub(super) fn has_failed(&self, root: Root) -> bool {
        self.0.get(&root).is_some_and(|delivery| delivery.has_failed)
    }

    /// Handles a record that the broker has dropped, so that lost tuples of it cannot recur.
    pub(super) fn on_dead_letter(&mut self, root: Root) {
        self.0.entry(root).or_default().close();
    }

    pub(super) fn on_unanchored(&mut self, to: ComponentId, root: Root, child: Child) {
        self.0.entry(root).or_default().unanchored.insert((to, child));
    }

    /// Handles a component's reading of a clock or a random number for a record.
    pub(super) fn on_random_input(&mut self, component: u16, root: Root) {
        if let Some(delivery) = self.0.get_mut(&root)
            && !delivery.random_components.contains(&component)
        {
            delivery.random_components.push(component);
        }
    }

    /// Records an executed tuple. `is_deterministic` receives the record's random components, and
    /// returns whether every delivery of the record produces the tuple.
    pub(super) fn on_executed(
        &mut self,
        component: ComponentId,
        root: Root,
        child: Child,
        is_deterministic: impl Fn(&[u16]) -> bool,
    ) {
        let is_required = |delivery: &&mut LastDelivery| {
            !delivery.is_closed
                && (!delivery.has_failed || is_deterministic(&delivery.random_components))
        };
        if let Some(delivery) = self.0.get_mut(&root).filter(is_required) {
            delivery.executed.push((component, child));
        }
    }

    /// Returns the tuples of a record that must have taken effect at a component.
    pub(super) fn at_component(
        &self,
        component: ComponentId,
        root: Root,
    ) -> impl Iterator<Item = Child> {
        self.0.get(&root).into_iter().flat_map(move |delivery| {
            let received =
                delivery.executed.iter().filter(move |(receiver, _)| *receiver == component);
            received.filter(|tuple| !delivery.unanchored.contains(tuple)).map(|(_, child)| *child)
        })
    }

    /// Drops the records before `next` in its partition, which all spouts have committed.
    pub(super) fn drop_before(&mut self, next: Root) {
        let passed = Root::new(next.partition(), 0)..next;
        self.0.extract_if(passed, |_, _| true).for_each(drop);
    }
}

/// Returns, by component, whether it emits the same tuples on every delivery of a record. This
/// holds if neither it nor an upstream component has state, reads other state, or acks manually.
/// Clocks and random numbers are not declared: see [`RequiredTuples::on_random_input`].
pub(super) fn deterministic_components(topology: &Topology) -> Vec<bool> {
    let mut is_deterministic = vec![false; topology.components().len()];
    for component in topology.in_order() {
        let inputs =
            component.inputs.iter().all(|input| is_deterministic[usize::from(input.from.0)]);
        let has_side_inputs = !component.reads.is_empty()
            || component.manual_ack
            || component.is_external
            || component.table != TableAccess::None;
        is_deterministic[usize::from(component.id.0)] =
            inputs && !component.has_state() && !has_side_inputs;
    }
    is_deterministic
}

/// Returns, by component, the amounts by which the id of a tuple that it receives can differ
/// between deliveries. An idle source emits `Active` before the tuples of its next record, which
/// raises their ids by one.
pub(super) fn id_shifts(topology: &Topology) -> Vec<BTreeSet<u32>> {
    let after_bolt = |shift: &u32| Child(*shift).step(0).0.wrapping_sub(Child::ROOT.step(0).0);
    let mut shifts = vec![BTreeSet::<u32>::new(); topology.components().len()];
    for component in topology.in_order() {
        let mut received = BTreeSet::new();
        for input in &component.inputs {
            let watermarks = topology.component(input.from).timing.source.as_ref();
            if watermarks.is_some_and(|source| source.strategy.idle.is_some()) {
                received.extend([1, 1_u32.wrapping_neg()]);
            }
            received.extend(shifts[usize::from(input.from.0)].iter().map(after_bolt));
        }
        shifts[usize::from(component.id.0)] = received;
    }
    shifts
}

impl LastDelivery {
    fn close(&mut self) {
        self.executed.clear();
        self.is_closed = true;
    }
}
