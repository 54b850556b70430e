//! Computes the minimum time that transferring restored state must take, as a self-check of the
//! simulator.

use stormglass_api::ids::TaskId;
use stormglass_format::scenario::Scenario;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::protocol_state::GenerationTracker;

/// Share of the time that must pass, in percent. The rest allows for rounding and clock drift.
const MIN_PERCENT: u64 = 90;

#[derive(Clone, Debug)]
pub(crate) struct MovedState {
    /// Bytes per second that can reach a task.
    rate: u64,
    /// By task: the earliest time at which it can work.
    pub(super) loaded_at: Vec<Instant>,
}

impl MovedState {
    pub(super) fn new(scenario: &Scenario, tasks: u16) -> Self {
        let link = scenario.network.worker_bandwidth.or(scenario.network.bandwidth);
        let limits = link.into_iter().chain(scenario.cluster.restore_bandwidth);
        MovedState {
            rate: limits.map(|limit| limit.0).fold(u64::MAX, u64::min).max(1),
            loaded_at: vec![Instant::ZERO; tasks.into()],
        }
    }

    /// Notes the earliest time at which `task` can have loaded `bytes` of state, counted from the
    /// decision to start the newest generation.
    pub(crate) fn on_restored(
        &mut self,
        node: NodeId,
        task: TaskId,
        bytes: u64,
        generations: &GenerationTracker,
    ) {
        if generations.worker(task) == Some(node)
            && let Some(newest) = generations.history.last()
        {
            let time = Span::secs(1).scale(bytes, self.rate).scale(MIN_PERCENT, 100);
            self.loaded_at[task.index()] = newest.granted + time;
        }
    }
}
