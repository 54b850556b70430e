//! Verifies: that each generation after the first has a reason: since the one before it, a worker
//! was suspected, the job failed, a checkpoint turned out to be unreadable, another coordinator
//! took over, or an operator asked for another number of workers or executors; or it spreads the
//! tasks over more workers, or follows a scheduler that measures load (`no-needless-restart`).
//!
//! Does not verify: that a suspicion is right (see `suspicion`), or that a restart helps.

use stormglass_engine::coordinator::schedule::Scheduler;
use stormglass_engine::observation::Observation;
use stormglass_sim::time::Instant;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// What has happened since the last generation was granted.
#[derive(Clone, Debug)]
pub(crate) struct Restarts {
    /// Whether load may be a reason.
    by_load: bool,
    /// Whether tasks may spread over workers that have returned.
    may_spread: bool,
    /// When operators ask for something else, latest first. Each request is good for one restart.
    requests: Vec<Instant>,
    /// Whether there is a reason.
    justified: bool,
    /// Number of workers with tasks.
    workers: u16,
}

impl Checker for Restarts {
    const INVARIANTS: &[Invariant] = &[Invariant::NoNeedlessRestart];

    fn new(run: &Conditions) -> Self {
        let mut requests = run.requests.clone();
        requests.sort_by(|a, b| b.cmp(a));
        let by_load = run.scenario.cluster.scheduler == Scheduler::Load;
        let may_spread = run.scenario.cluster.spread_tasks;
        Restarts { by_load, may_spread, requests, justified: true, workers: 0 }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Suspected { .. }
            | Observation::JobFailed { .. }
            | Observation::CheckpointUnreadable { .. }
            | Observation::Leads { .. } => self.justified = true,
            Observation::Granted { generation, workers, .. } => {
                let spreads = self.may_spread && workers > self.workers;
                if !self.justified && !spreads && !self.by_load && !self.was_asked(seen.at) {
                    let what = ClusterFinding::RestartedInVain { generation }.of(seen.node);
                    seen.report(Subject::COORDINATOR, what, []);
                }
                (self.justified, self.workers) = (false, workers);
            }
            _ => {}
        }
    }
}

impl Restarts {
    /// Whether an operator has asked for something since the last restart for an operator.
    fn was_asked(&mut self, now: Instant) -> bool {
        let due = self.requests.last().is_some_and(|at| *at <= now);
        if due {
            self.requests.pop();
        }
        due
    }
}
