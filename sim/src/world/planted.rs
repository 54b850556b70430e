//! Which planted bugs and rare events are switched on, how often each was asked for, and how often
//! it happened.

use alloc::vec;
use alloc::vec::Vec;

use crate::chance::{Chance, Draws, Purpose};
use crate::hash::fingerprint;
use crate::node::{Name, NodeId};

/// The planted bugs of a world, by their index.
#[derive(Clone, Debug)]
pub(crate) struct PlantedBugs {
    all: Vec<PlantedBug>,
    /// Whether parts that know no context are to report their occasions, too.
    pub(crate) watched: bool,
}

/// A planted bug happens whenever it is asked for, if it is on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PlantedBug {
    pub(crate) on: bool,
    /// How often it was asked for, on or off.
    pub(crate) occasions: u64,
}

impl PlantedBugs {
    /// All of them off.
    pub(crate) fn new<T: Name>() -> Self {
        PlantedBugs { all: vec![PlantedBug::default(); T::ALL.len()], watched: false }
    }

    pub(crate) fn get(&self, bug: impl Name) -> PlantedBug {
        self.all[bug.index()]
    }

    pub(crate) fn enable(&mut self, bug: impl Name) {
        self.all[bug.index()].on = true;
    }

    /// Whether a bug happens to a process that asks for it.
    #[inline]
    pub(crate) fn ask(&mut self, bug: impl Name) -> bool {
        let bug = &mut self.all[bug.index()];
        bug.occasions += 1;
        bug.on
    }
}

/// The rare events of a world, by their index.
#[derive(Clone, Debug)]
pub(crate) struct RareEvents(Vec<RareEvent>);

#[derive(Clone, Debug)]
struct RareEvent {
    /// How often it happens when it is asked for, in millionths; never if it is off.
    ppm: u32,
    /// How often it happened.
    fired: u64,
    /// How often each process asked while it was on: (process, times).
    asked: Vec<(NodeId, u64)>,
    draws: Draws,
}

impl RareEvents {
    /// All of them off.
    pub(crate) fn new<T: Name>(chance: &Chance) -> Self {
        let event = |name: &T| RareEvent {
            ppm: 0,
            fired: 0,
            asked: Vec::new(),
            draws: chance.draws(Purpose::RareEvent, fingerprint(name.name().as_bytes())),
        };
        RareEvents(T::ALL.iter().map(event).collect())
    }

    /// Gives every event new draws.
    pub(crate) fn reseed<T: Name>(&mut self, chance: &Chance) {
        let fresh = RareEvents::new::<T>(chance);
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

    /// Whether an event happens to a process that asks for it.
    #[inline]
    pub(crate) fn ask(&mut self, event: impl Name, node: NodeId) -> bool {
        let event = &mut self.0[event.index()];
        let fires = event.ppm > 0 && event.draw(node);
        event.fired += u64::from(fires);
        fires
    }
}

impl RareEvent {
    /// Each process has draws of its own, so that one that asks more often changes no other's.
    #[cold]
    fn draw(&mut self, node: NodeId) -> bool {
        let at = match self.asked.binary_search_by_key(&node, |asked| asked.0) {
            Ok(at) => at,
            Err(at) => {
                self.asked.insert(at, (node, 0));
                at
            }
        };
        let number = self.asked[at].1;
        self.asked[at].1 += 1;
        self.draws.ppm(number, node.word(), self.ppm)
    }
}
