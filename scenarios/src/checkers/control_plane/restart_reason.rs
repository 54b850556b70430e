//! Verifies that each generation after the first has a reason (`no-needless-restart`). Since the
//! previous generation, a worker was suspected, the job failed, a checkpoint was unreadable, the
//! leader changed, or an operator requested a rebalance. A restart is also allowed if it spreads
//! tasks over more workers, or if the scheduler is load-based.
//!
//! Does not verify: that a suspicion is correct (see `fair-suspicion`), or that a restart helps.

use stormglass_engine::coordinator::schedule::Scheduler;
use stormglass_engine::observation::Observation;
use stormglass_sim::time::Instant;

use crate::checkers::checker::{CheckedEvent, Checker, RunDescription};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// Tracks the reasons for a restart since the last generation was granted.
#[derive(Clone, Debug)]
pub(crate) struct RestartReasonChecker {
    /// Whether the scheduler may reassign tasks because of load.
    is_load_based: bool,
    /// Whether tasks may spread over workers that have returned.
    may_spread: bool,
    /// Times of operator requests, latest first. Each request justifies one restart.
    requests: Vec<Instant>,
    has_reason: bool,
    /// Number of workers with tasks.
    workers: u16,
}

impl Checker for RestartReasonChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoNeedlessRestart];

    fn new(run: &RunDescription) -> Self {
        let mut requests = run.rebalance_times.clone();
        requests.sort_by(|a, b| b.cmp(a));
        let is_load_based = run.scenario.cluster.scheduler == Scheduler::Load;
        let may_spread = run.scenario.cluster.spread_tasks;
        RestartReasonChecker { is_load_based, may_spread, requests, has_reason: true, workers: 0 }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Suspected { .. }
            | Observation::JobFailed { .. }
            | Observation::CheckpointUnreadable { .. }
            | Observation::Leads { .. } => self.has_reason = true,
            Observation::Granted { generation, workers, .. } => {
                let spreads = self.may_spread && workers > self.workers;
                if !self.has_reason
                    && !spreads
                    && !self.is_load_based
                    && !self.take_request(event.at)
                {
                    let finding =
                        ClusterFinding::RestartedInVain { generation }.for_process(event.node);
                    event.report(Subject::COORDINATOR, finding, []);
                }
                (self.has_reason, self.workers) = (false, workers);
            }
            _ => {}
        }
    }
}

impl RestartReasonChecker {
    /// Consumes the oldest operator request made up to `now`. Returns whether there was one.
    fn take_request(&mut self, now: Instant) -> bool {
        let due = self.requests.last().is_some_and(|at| *at <= now);
        if due {
            self.requests.pop();
        }
        due
    }
}
