//! In which phase each protocol of the engine is, by what has been observed.
//!
//! It always listens, for the coverage of faults by phase is always told: so it takes note of what
//! the control plane does and of one task's step at a time, never of a tuple, and each observation
//! costs it the same however long the run is.

use stormglass_engine::api::topology::Topology;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::acking::Acking;
use stormglass_format::scenario::{Moment, Phase};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

pub(crate) mod checkpoints;
pub(crate) mod generations;
pub(crate) mod leadership;
pub(crate) mod retention;
#[cfg(test)]
mod tests;
pub(crate) mod transactions;

pub(crate) use leadership::Leadership;

pub(crate) use crate::protocol_state::checkpoints::{Checkpoint, Checkpoints};
pub(crate) use crate::protocol_state::generations::Generations;
pub(crate) use crate::protocol_state::transactions::Transactions;

/// Follows the protocols.
#[derive(Clone, Debug)]
pub(crate) struct Protocols {
    pub(crate) checkpoints: Checkpoints,
    pub(crate) transactions: Transactions,
    pub(crate) generations: Generations,
    pub(crate) leadership: Leadership,
}

/// The work that the sources have left after a restart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Backlog {
    /// Sources have not passed the offsets that they had at the fault.
    Replay,
    /// The lag is not low.
    Lag,
}

impl Protocols {
    /// `acking` tells that stateful bolts commit in the place of barriers.
    pub(crate) fn new(topology: &Topology, acking: bool) -> Protocols {
        Protocols {
            checkpoints: Checkpoints::new(topology, acking),
            transactions: Transactions::default(),
            generations: Generations::new(topology),
            leadership: Leadership::default(),
        }
    }

    /// Takes note of what is no echo, see `observer::echo`.
    #[inline]
    pub(crate) fn observed(&mut self, now: Instant, by: NodeId, what: &Observation) {
        match *what {
            // Most of what is observed, and none of it changes a phase.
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
            | Observation::Acking(Acking::Acked { .. } | Acking::Failed { .. }) => {}
            Observation::Raft(point) => self.leadership.passed(by, point),
            _ => {
                self.checkpoints.observed(now, what);
                self.transactions.observed(what);
                self.generations.observed(now, what);
                self.leadership.observed(by, what);
            }
        }
    }

    /// A fault took effect.
    pub(crate) fn struck(&mut self, now: Instant, fault: &Fault) {
        self.leadership.struck(fault);
        self.generations.struck(now, fault);
    }

    /// The phases at this moment.
    pub(crate) fn moment(&self, now: Instant, backlog: Option<Backlog>) -> Moment {
        Moment::FIRST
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
