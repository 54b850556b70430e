//! Measures how long a job takes to catch up with its initial backlog (`input.backlog`), or with
//! the backlog after an upgrade.
//!
//! The job is behind until every task has executed the backlog. Records that arrive meanwhile and
//! are executed late extend that period. A later outage does not.

use stormglass_api::log::InitialBacklog;
use stormglass_format::scenario::RecoveryMechanism;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::RunDescription;

#[derive(Clone, Debug)]
pub(crate) struct InitialCatchUp {
    /// Longest delay of a record that waits in no queue.
    usual_delay: Span,
    backlog_end: Instant,
    pub(crate) behind_until: Instant,
    /// The latest arrival of an executed record.
    newest: Instant,
}

impl InitialCatchUp {
    pub(super) fn new(run: &RunDescription) -> Self {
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
        let end = InitialBacklog::END;
        InitialCatchUp { usual_delay, backlog_end: end, behind_until: end, newest: Instant::ZERO }
    }

    /// Treats all records that arrived up to this time as backlog.
    pub(super) fn start_at(&mut self, at: Instant) {
        (self.backlog_end, self.behind_until) = (at, at);
    }

    /// Returns `None` while the job can still be behind.
    pub(crate) fn caught_up_at(&self, is_complete: bool) -> Option<Instant> {
        (is_complete || self.newest > self.behind_until).then_some(self.behind_until)
    }

    /// Handles the execution of a record that arrived at `arrival`. A late record that arrived
    /// while the job was behind extends that period until `now`.
    pub(super) fn on_executed(&mut self, now: Instant, arrival: Instant) {
        self.newest = self.newest.max(arrival);
        let is_late = arrival <= self.backlog_end || now.since(arrival) > self.usual_delay;
        if is_late && arrival <= self.behind_until {
            self.behind_until = self.behind_until.max(now);
        }
    }
}
