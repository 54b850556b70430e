//! Records how much flows when, and how long processes live.

use stormglass_engine::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::watch::Stamp;

use super::series::Counter;
use crate::outcome::recording::{Life, TimeSeries};

#[cfg(test)]
mod tests;

/// The recording so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recorder {
    counter: Counter,
    /// Records that had arrived at the last sample.
    arrived: u64,
    pub(crate) lives: Vec<Life>,
    /// Where the newest life of a process stands in the list.
    newest: SortedMap<NodeId, usize>,
}

impl Recorder {
    /// A source read a record, for the first time or again.
    pub(crate) fn read(&mut self, now: Instant, first: bool) {
        let bucket = self.counter.now(now);
        match first {
            true => bucket.read += 1,
            false => bucket.again += 1,
        }
    }

    /// A bolt or sink executed tuples.
    pub(crate) fn hops(&mut self, now: Instant, tuples: u64) {
        self.counter.now(now).hops += tuples;
    }

    /// Time from the arrival of a record until its output became visible.
    pub(crate) fn visible(&mut self, now: Instant, latency: Span) {
        self.counter.visible(now, latency);
    }

    /// What had arrived by now, and how much of it was not read. What arrived since the last look
    /// belongs to the time before this one.
    pub(crate) fn sampled(&mut self, now: Instant, arrived: u64, lag: u64) {
        let before = Instant(now.nanos().saturating_sub(1));
        let bucket = self.counter.now(before);
        bucket.arrived += arrived - self.arrived;
        bucket.lag = bucket.lag.max(lag);
        self.arrived = arrived;
    }

    /// Whether a process was seen to be up.
    pub(crate) fn looked(&mut self, now: Instant, node: NodeId, incarnation: u32, up: bool) {
        let newest = self.newest.get(&node).copied();
        let current = newest.map(|at| &mut self.lives[at]).filter(|life| life.until.is_none());
        match current {
            Some(life) if life.incarnation == incarnation && up => return,
            Some(life) => life.until = Some(now),
            None => {}
        }
        if up {
            self.newest.insert(node, self.lives.len());
            self.lives.push(Life { node, incarnation, from: now, until: None });
        }
    }

    /// Takes note of lives that begin or end.
    pub(crate) fn observed(&mut self, at: Stamp, observation: &Observation) {
        let now = at.time;
        match *observation {
            Observation::WorkerStarted { node, incarnation } if node == at.node => {
                self.looked(now, node, incarnation, true);
            }
            Observation::ZombieExit { node, .. } => self.looked(now, node, at.incarnation, false),
            _ => {}
        }
    }

    /// How much flowed.
    pub(crate) fn series(&self) -> TimeSeries {
        self.counter.series()
    }
}
