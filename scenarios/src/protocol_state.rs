//! Tracks the phase of each of the engine's protocols from observations.
//!
//! The tracker is always on, because every run reports the phases in which its faults were
//! injected. So it handles only control-plane events and checkpoint steps, never tuples, and its
//! cost per observation does not grow with the length of the run.

use stormglass_api::topology::Topology;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_format::scenario::{Phase, ProtocolPhases};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

pub(crate) mod checkpoints;
pub(crate) mod generations;
pub(crate) mod leadership;
pub(crate) mod retention;
pub(crate) mod staged;
#[cfg(test)]
mod tests;
pub(crate) mod transactions;

pub(crate) use leadership::LeaderTracker;

pub(crate) use crate::protocol_state::checkpoints::{CheckpointTracker, TrackedCheckpoint};
pub(crate) use crate::protocol_state::generations::GenerationTracker;
pub(crate) use crate::protocol_state::transactions::TransactionTracker;

/// Tracks checkpoints, sink transactions, generations and leadership.
#[derive(Clone, Debug)]
pub(crate) struct ProtocolTracker {
    pub(crate) checkpoints: CheckpointTracker,
    pub(crate) transactions: TransactionTracker,
    pub(crate) generations: GenerationTracker,
    pub(crate) leadership: LeaderTracker,
}

/// The work that the sources have left after a restart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Backlog {
    /// Sources have not passed the offsets that they had at the fault.
    Replay,
    /// The lag is not low.
    Lag,
}

impl ProtocolTracker {
    /// Creates a tracker. `acking` means that stateful bolts commit their state instead of using
    /// barriers.
    pub(crate) fn new(topology: &Topology, acking: bool) -> ProtocolTracker {
        ProtocolTracker {
            checkpoints: CheckpointTracker::new(topology, acking),
            transactions: TransactionTracker::default(),
            generations: GenerationTracker::new(topology),
            leadership: LeaderTracker::default(),
        }
    }

    /// Handles an observation. Repeated reports of a decision must be filtered out first, see
    /// `observer::dedup`.
    #[inline]
    pub(crate) fn on_observation(&mut self, now: Instant, node: NodeId, observation: &Observation) {
        match *observation {
            // These are most observations, and none of them changes a phase.
            Observation::Executed { .. }
            | Observation::Ended { .. }
            | Observation::Answered { .. }
            | Observation::Staged { .. }
            | Observation::Appended { .. }
            | Observation::Upserted { .. }
            | Observation::Aggregated { .. }
            | Observation::RowSaved { .. }
            | Observation::Accepted { .. }
            | Observation::Heard { .. }
            | Observation::Acking(AckingEvent::Acked { .. } | AckingEvent::Failed { .. }) => {}
            Observation::Raft(point) => self.leadership.on_raft_event(node, point),
            _ => {
                self.checkpoints.on_observation(now, observation);
                self.transactions.on_observation(observation, &self.generations.spared);
                self.generations.on_observation(now, observation);
                self.leadership.on_observation(node, observation);
            }
        }
    }

    /// Handles a fault that took effect.
    pub(crate) fn on_fault(&mut self, now: Instant, fault: &Fault) {
        self.leadership.on_fault(fault);
        self.generations.on_fault(now, fault);
    }

    pub(crate) fn phases(&self, now: Instant, backlog: Option<Backlog>) -> ProtocolPhases {
        ProtocolPhases::INITIAL
            .with(self.checkpoints.phase())
            .with(self.transactions.phase(None))
            .with(match (self.generations.phase(now), backlog) {
                (Phase::Running, Some(Backlog::Replay)) => Phase::Replay,
                (Phase::Running, Some(Backlog::Lag)) => Phase::CatchUp,
                (phase, _) => phase,
            })
            .with(self.leadership.phase())
    }
}
