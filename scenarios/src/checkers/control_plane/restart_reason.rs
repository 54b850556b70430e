//! Verifies that each generation after the first was necessary (`no-needless-restart`). Since the
//! previous generation, a worker with tasks was suspected, the job failed, a checkpoint was
//! unreadable, a new leader has not triggered a checkpoint, or an operator requested a rebalance. A
//! restart is also allowed if it spreads tasks over more workers, or if the scheduler is
//! load-based.
//!
//! Does not verify: that a suspicion is correct (see `fair-suspicion`), that a restart helps, or
//! the first restart under a new leader of a job without checkpoints.

use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{ColdSort, SortedSet};
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};

/// Tracks the reasons for a restart since the last generation was granted.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestartReasonChecker {
    /// Whether the scheduler may reassign tasks because of load.
    is_load_based: bool,
    /// Whether tasks may spread over workers that have returned.
    may_spread: bool,
    /// Times of operator requests, latest first. Each request justifies one restart.
    requests: Vec<Instant>,
    has_reason: bool,
    /// Whether a new leader has not yet triggered a checkpoint in the generation that it found.
    is_inherited: bool,
    /// The workers with tasks; `None` if any can have standby replicas.
    assigned: Option<SortedSet<NodeId>>,
    /// Number of workers with tasks.
    workers: u16,
}

impl Checker for RestartReasonChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoNeedlessRestart];

    fn new(run: &RunDescription) -> Self {
        let mut requests = run.rebalance_times.clone();
        requests.cold_sort_by(|a, b| b.cmp(a));
        let is_load_based = run.scenario.cluster.scheduler == Scheduler::Load;
        let may_spread = run.scenario.cluster.spread_tasks;
        let recovery = run.scenario.recovery;
        let assigned =
            (recovery.takes_checkpoints() || recovery.uses_acking()).then(SortedSet::new);
        RestartReasonChecker {
            is_load_based,
            may_spread,
            requests,
            has_reason: true,
            assigned,
            ..Default::default()
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Suspected { node, .. } => {
                self.has_reason |= self.assigned.as_ref().is_none_or(|nodes| nodes.contains(&node))
            }
            Observation::JobFailed { .. } | Observation::CheckpointUnreadable { .. } => {
                self.has_reason = true
            }
            Observation::Leads { .. } => self.is_inherited = true,
            Observation::CheckpointTriggered { .. } => self.is_inherited = false,
            Observation::Assigned { node, .. } => {
                self.assigned.iter_mut().for_each(|nodes| _ = nodes.insert(node))
            }
            Observation::Granted { generation, workers, .. } => {
                let spreads = self.may_spread && workers > self.workers;
                let is_needed =
                    self.has_reason || self.is_inherited || spreads || self.is_load_based;
                if !is_needed && self.requests.pop_if(|at| *at <= event.at).is_none() {
                    let finding =
                        ClusterFinding::RestartedInVain { generation }.for_process(event.node);
                    event.report(Subject::COORDINATOR, finding, []);
                }
                (self.has_reason, self.is_inherited, self.workers) = (false, false, workers);
                self.assigned.iter_mut().for_each(|nodes| *nodes = SortedSet::new());
            }
            _ => {}
        }
    }
}
