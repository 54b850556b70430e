//! Switches and counters of planted bugs and rare events.

use alloc::vec;
use alloc::vec::Vec;

use crate::hash::fingerprint;
use crate::node::{Name, NodeId};
use crate::rng::{Draws, Purpose, RngRoot};

/// The planted bugs of a world, by their index.
#[derive(Clone, Debug)]
pub(crate) struct PlantedBugs {
    all: Vec<BugState>,
    /// Whether components without a context should also report occasions of disabled bugs.
    pub(crate) watched: bool,
}

/// State of one planted bug. An enabled bug acts on every occasion.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BugState {
    pub(crate) enabled: bool,
    /// Number of times that the bug's site was reached, enabled or not.
    pub(crate) occasions: u64,
}

impl PlantedBugs {
    /// Creates the set with all bugs disabled.
    pub(crate) fn new<T: Name>() -> Self {
        PlantedBugs { all: vec![BugState::default(); T::ALL.len()], watched: false }
    }

    pub(crate) fn get(&self, bug: impl Name) -> BugState {
        self.all[bug.index()]
    }

    pub(crate) fn enable(&mut self, bug: impl Name) {
        self.all[bug.index()].enabled = true;
    }

    /// Counts an occasion and returns whether the bug is enabled.
    #[inline]
    pub(crate) fn on_occasion(&mut self, bug: impl Name) -> bool {
        let bug = &mut self.all[bug.index()];
        bug.occasions += 1;
        bug.enabled
    }
}

/// The rare events of a world, by their index.
#[derive(Clone, Debug)]
pub(crate) struct RareEvents(Vec<RareEventState>);

#[derive(Clone, Debug)]
struct RareEventState {
    /// Probability per occasion in parts per million; zero if disabled.
    ppm: u32,
    /// Number of times that the event happened.
    fired: u64,
    /// Number of occasions per process while the event was enabled, sorted by process.
    occasions: Vec<(NodeId, u64)>,
    draws: Draws,
}

impl RareEvents {
    /// Creates the set with all events disabled.
    pub(crate) fn new<T: Name>(rng: &RngRoot) -> Self {
        let event = |name: &T| RareEventState {
            ppm: 0,
            fired: 0,
            occasions: Vec::new(),
            draws: rng.draws(Purpose::RareEvent, fingerprint(name.name().as_bytes())),
        };
        RareEvents(T::ALL.iter().map(event).collect())
    }

    /// Derives a new random stream for every event.
    pub(crate) fn reseed<T: Name>(&mut self, rng: &RngRoot) {
        let fresh = RareEvents::new::<T>(rng);
        for (event, fresh) in self.0.iter_mut().zip(fresh.0) {
            event.draws = fresh.draws;
        }
    }

    pub(crate) fn enable(&mut self, event: impl Name, ppm: u32) {
        self.0[event.index()].ppm = ppm;
    }

    pub(crate) fn fired(&self, event: impl Name) -> u64 {
        self.0[event.index()].fired
    }

    /// Decides whether the event happens to `node` on this occasion.
    #[inline]
    pub(crate) fn on_occasion(&mut self, event: impl Name, node: NodeId) -> bool {
        let event = &mut self.0[event.index()];
        let fires = event.ppm > 0 && event.draw(node);
        event.fired += u64::from(fires);
        fires
    }
}

impl RareEventState {
    /// Draws for the next occasion of `node`. Draws are keyed by process, so additional occasions
    /// in one process do not affect another.
    #[cold]
    fn draw(&mut self, node: NodeId) -> bool {
        let at = match self.occasions.binary_search_by_key(&node, |asked| asked.0) {
            Ok(at) => at,
            Err(at) => {
                self.occasions.insert(at, (node, 0));
                at
            }
        };
        let number = self.occasions[at].1;
        self.occasions[at].1 += 1;
        self.draws.ppm(number, node.word(), self.ppm)
    }
}
