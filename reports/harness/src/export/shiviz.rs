//! A log with vector clocks for ShiViz. <https://bestchai.bitbucket.io/shiviz/> parses it with its
//! suggested expression, `(?<event>.*)\n(?<host>\S*) (?<clock>{.*})`.
//!
//! Every observation in the window is an event of its process. Each process counts its own events
//! from 1. Messages and other causes propagate clocks between processes, even through simulator
//! events without an observation.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_sim::node::NodeId;
use stormglass_sim::watch::Stamp;
use stormglass_sim::world::causality::CausalLog;

use crate::text::words;

#[cfg(test)]
mod tests;

/// Number of known events per process.
type VectorClock = Arc<BTreeMap<NodeId, u64>>;

/// Renders the texts of observations, which are in the order of their events, as a ShiViz log.
pub fn log(
    past: &CausalLog,
    observations: &[(Stamp, String)],
    name: impl Fn(NodeId) -> String,
) -> String {
    let mut out = String::new();
    for ((stamp, observation), clock) in observations.iter().zip(vector_clocks(past, observations))
    {
        let host = name(stamp.node);
        out.push_str(&format!("{} at {}\n", observation, words::instant(stamp.time)));
        let entries = clock.iter().map(|(node, n)| format!("\"{}\":{n}", name(*node)));
        out.push_str(&format!("{host} {{{}}}\n", entries.collect::<Vec<_>>().join(",")));
    }
    out
}

fn vector_clocks(past: &CausalLog, observations: &[(Stamp, String)]) -> Vec<VectorClock> {
    let [(first, _), ..] = observations else { return Vec::new() };
    let mut clocks = ClockTracker::default();
    let mut next_event = first.event;
    let mut out = Vec::with_capacity(observations.len());
    for (stamp, _) in observations {
        while next_event <= stamp.event {
            clocks.on_event(past, next_event);
            next_event += 1;
        }
        out.push(clocks.tick(stamp));
    }
    out
}

/// Current vector clock of each process, and the clock at each simulator event.
#[derive(Debug, Default)]
struct ClockTracker {
    nodes: BTreeMap<NodeId, VectorClock>,
    events: BTreeMap<u64, VectorClock>,
}

impl ClockTracker {
    /// Merges the clock of an event's cause into the clock of the event's process.
    fn on_event(&mut self, past: &CausalLog, event: u64) {
        let Some(recorded) = past.get(event) else { return };
        let Some(node) = recorded.node else { return };
        let mut clock = self.nodes.get(&node).cloned().unwrap_or_default();
        if let Some(cause) = recorded.cause.and_then(|cause| self.events.get(&cause)) {
            let is_newer =
                |(node, n): &(&NodeId, &u64)| clock.get(node).is_none_or(|known| known < n);
            let newer: Vec<(NodeId, u64)> =
                cause.iter().filter(is_newer).map(|(node, n)| (*node, *n)).collect();
            if !newer.is_empty() {
                Arc::make_mut(&mut clock).extend(newer);
            }
        }
        self.store(node, event, clock);
    }

    /// Increments the process's own entry, and returns the resulting clock.
    fn tick(&mut self, stamp: &Stamp) -> VectorClock {
        let mut clock = self.nodes.get(&stamp.node).cloned().unwrap_or_default();
        *Arc::make_mut(&mut clock).entry(stamp.node).or_default() += 1;
        self.store(stamp.node, stamp.event, clock.clone());
        clock
    }

    /// Stores the clock for the event and its process, unless it is empty.
    fn store(&mut self, node: NodeId, event: u64, clock: VectorClock) {
        if !clock.is_empty() {
            self.events.insert(event, clock.clone());
            self.nodes.insert(node, clock);
        }
    }
}
