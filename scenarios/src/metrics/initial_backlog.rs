//! Measures the time that a job needs to catch up with `input.backlog`.
//!
//! The job is behind until each task has executed the backlog. That period extends to each late
//! execution of a record that has arrived within it. A later outage is no part of it.

use stormglass_api::log::InitialBacklog;
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::RunDescription;

#[derive(Clone, Debug)]
pub(crate) struct InitialCatchUp {
    /// Longest delay of a record that waits in no queue.
    usual_delay: Span,
    pub(crate) behind_until: Instant,
}

impl InitialCatchUp {
    /// Returns `None` for a job that starts without a backlog.
    pub(super) fn new(run: &RunDescription) -> Option<Self> {
        run.scenario.input.backlog?;
        let flow = run.scenario.simulated_flow();
        let poll = match run.scenario.recovery {
            RecoveryMechanism::MicroBatches => {
                run.scenario.checkpoint.interval * run.scenario.checkpoints_per_record()
            }
            _ => flow.poll,
        };
        let components = run.dataflow.topology.components().iter();
        let hops = components.map(|component| flow.flush + component.longest_time());
        let usual_delay = hops.fold(poll * 2, |sum, hop| sum + hop);
        Some(InitialCatchUp { usual_delay, behind_until: InitialBacklog::END })
    }

    pub(super) fn on_executed(&mut self, now: Instant, arrival: Instant) {
        let is_late = arrival <= InitialBacklog::END || now.since(arrival) > self.usual_delay;
        if is_late && arrival <= self.behind_until {
            self.behind_until = self.behind_until.max(now);
        }
    }
}
