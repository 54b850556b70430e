//! Switches and counters of planted bugs and buggify points.
//!
//! An *occasion* is one time that execution reaches the code of a planted bug or a buggify point.

use alloc::vec;
use alloc::vec::Vec;

use crate::draw::rng::{Draws, Purpose, RngRoot};
use crate::hash::fingerprint;
use crate::node::{BugId, Name, NodeId};
use crate::sorted::SortedMap;

/// The planted bugs that a world has enabled or reached.
#[derive(Clone, Debug)]
pub(crate) struct PlantedBugs<B> {
    /// Hash table with linear probing, because bugs are looked up for every tuple and `alloc` has
    /// only trees. The length is a power of two, and at least half of the slots are free.
    slots: Vec<Option<(B, BugState)>>,
    used: usize,
    /// Whether components without a context should also report occasions of disabled bugs.
    pub(crate) watched: bool,
    pub(crate) has_enabled: bool,
}

/// State of one planted bug. An enabled bug acts on every occasion.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BugState {
    pub(crate) enabled: bool,
    /// Number of times that the bug's site was reached, enabled or not.
    pub(crate) occasions: u64,
}

impl<B: BugId> PlantedBugs<B> {
    /// Creates the set with all bugs disabled.
    pub(crate) fn new() -> Self {
        PlantedBugs { slots: vec![None; 256], used: 0, watched: false, has_enabled: false }
    }

    pub(crate) fn get(&self, bug: B) -> BugState {
        self.slots[self.position(bug)].map_or_else(BugState::default, |(_, state)| state)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (B, BugState)> {
        self.slots.iter().flatten().copied()
    }

    pub(crate) fn enable(&mut self, bug: B) {
        self.has_enabled = true;
        self.set(bug, BugState { enabled: true, ..self.get(bug) });
    }

    /// Counts an occasion and returns whether the bug is enabled.
    #[inline]
    pub(crate) fn on_occasion(&mut self, bug: B) -> bool {
        let index = self.position(bug);
        let Some((_, state)) = &mut self.slots[index] else {
            self.set(bug, BugState { enabled: false, occasions: 1 });
            return false;
        };
        state.occasions += 1;
        state.enabled
    }

    /// Returns the slot of a bug, or the free slot where it belongs.
    #[inline]
    fn position(&self, bug: B) -> usize {
        let mask = self.slots.len() - 1;
        let mut index = bug.id() as usize & mask;
        while matches!(&self.slots[index], Some((other, _)) if other.id() != bug.id()) {
            index = (index + 1) & mask;
        }
        index
    }

    #[cold]
    fn set(&mut self, bug: B, state: BugState) {
        let index = self.position(bug);
        self.used += usize::from(self.slots[index].replace((bug, state)).is_none());
        if 2 * self.used > self.slots.len() {
            let larger = vec![None; 2 * self.slots.len()];
            for (bug, state) in core::mem::replace(&mut self.slots, larger).into_iter().flatten() {
                let index = self.position(bug);
                self.slots[index] = Some((bug, state));
            }
        }
    }
}

/// The buggify points of a world, by their index.
#[derive(Clone, Debug)]
pub(crate) struct BuggifyPoints(Vec<BuggifyPointState>);

#[derive(Clone, Debug)]
struct BuggifyPointState {
    /// Probability per occasion in parts per million; zero if disabled.
    ppm: u32,
    /// Number of times that the point fired.
    fired: u64,
    /// Number of occasions per process while the point was enabled, sorted by process.
    occasions: SortedMap<NodeId, u64>,
    draws: Draws,
}

impl BuggifyPoints {
    /// Creates the set with all points disabled.
    pub(crate) fn new<T: Name>(rng: &RngRoot) -> Self {
        let initial_state = |name: &T| BuggifyPointState {
            ppm: 0,
            fired: 0,
            occasions: SortedMap::new(),
            draws: rng.draws(Purpose::BuggifyPoint, fingerprint(name.name().as_bytes())),
        };
        BuggifyPoints(T::ALL.iter().map(initial_state).collect())
    }

    /// Derives a new random stream for every point.
    pub(crate) fn reseed<T: Name>(&mut self, rng: &RngRoot) {
        let fresh = BuggifyPoints::new::<T>(rng);
        for (point, fresh) in self.0.iter_mut().zip(fresh.0) {
            point.draws = fresh.draws;
        }
    }

    pub(crate) fn enable(&mut self, point: impl Name, ppm: u32) {
        self.0[point.index()].ppm = ppm;
    }

    pub(crate) fn fired(&self, point: impl Name) -> u64 {
        self.0[point.index()].fired
    }

    /// Decides whether the point fires in `node` on this occasion.
    #[inline]
    pub(crate) fn on_occasion(&mut self, point: impl Name, node: NodeId) -> bool {
        let point = &mut self.0[point.index()];
        let fires = point.ppm > 0 && point.draw(node);
        point.fired += u64::from(fires);
        fires
    }
}

impl BuggifyPointState {
    /// Draws for the next occasion of `node`. Draws are keyed by process, so additional occasions
    /// in one process do not affect another.
    #[cold]
    fn draw(&mut self, node: NodeId) -> bool {
        let occasions = self.occasions.entry(node).or_default();
        *occasions += 1;
        self.draws.ppm(*occasions - 1, node.word(), self.ppm)
    }
}

#[cfg(test)]
mod tests {
    use super::{BugId, PlantedBugs};

    #[derive(Clone, Copy, Debug)]
    struct Colliding(u64);

    impl BugId for Colliding {
        fn id(self) -> u64 {
            (self.0 << 8) | 0xff
        }
    }

    #[test]
    fn any_number_of_bugs_keep_their_own_switches_and_counts() {
        let mut bugs = PlantedBugs::new();
        for number in 0..1_000 {
            assert!(!bugs.on_occasion(Colliding(number)));
            if number % 3 == 0 {
                bugs.enable(Colliding(number));
            }
        }
        for number in 0..1_000 {
            assert_eq!(bugs.on_occasion(Colliding(number)), number % 3 == 0);
            assert_eq!(bugs.get(Colliding(number)).occasions, 2);
        }
        assert_eq!(bugs.get(Colliding(1_000)).occasions, 0);
        assert_eq!(bugs.iter().count(), 1_000);
    }
}
