//! Verifies that each generation after the first was necessary (`no-needless-restart`). Since the
//! previous generation, a worker with tasks was suspected, the job failed, a checkpoint was
//! unreadable, a new leader could not adopt the tasks, or an operator requested a rebalance. A
//! restart is also allowed if it spreads tasks over more workers, or if the scheduler is
//! load-based. A worker exits as a zombie only after a newer generation than its own.
//!
//! Does not verify: that a suspicion is correct (see `fair-suspicion`), that a restart helps (see
//! `progress`), or why workers register late with a new leader, for which no time is guaranteed.

use stormglass_api::ids::Generation;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{ColdSort, SortedSet};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::CheckedEvent;

use self::takeover::Takeover;
use crate::checkers::checker::{Checker, FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;

mod takeover;

/// Tracks the reasons for a restart since the last generation was granted.
#[derive(Clone, Debug)]
pub(crate) struct RestartReasonChecker {
    /// Whether the scheduler may reassign tasks because of load.
    is_load_based: bool,
    /// Whether tasks may spread over workers that have returned.
    may_spread: bool,
    /// Times of operator requests, latest first. Each request justifies one restart.
    requests: Vec<Instant>,
    /// Whether something has happened since the last grant that justifies the next restart.
    has_reason: bool,
    takeover: Takeover,
    /// Whether a new leader must repeat the micro-batches in flight.
    has_commit_phase: bool,
    /// Time that any failure detector gives a worker.
    min_silence: Span,
    deadlines: Deadlines,
    /// The workers with tasks; `None` if any can have standby replicas.
    assigned: Option<SortedSet<NodeId>>,
    /// Number of workers with tasks.
    workers: u16,
    newest: Generation,
}

impl Checker for RestartReasonChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoNeedlessRestart];

    fn new(run: &RunDescription) -> Self {
        let mut requests = run.rebalance_times.clone();
        requests.cold_sort_by(|a, b| b.cmp(a));
        let is_load_based = run.scenario.cluster.scheduler == Scheduler::Load;
        let may_spread = run.scenario.cluster.spread_tasks;
        let cluster = &run.scenario.cluster;
        let recovery = run.scenario.recovery;
        let assigned =
            (recovery.takes_checkpoints() || recovery.uses_acking()).then(SortedSet::new);
        RestartReasonChecker {
            is_load_based,
            may_spread,
            requests,
            has_reason: true,
            assigned,
            workers: 0,
            newest: Generation(0),
            takeover: Takeover::default(),
            has_commit_phase: run.scenario.has_commit_phase(),
            min_silence: cluster.heartbeat_interval.min(cluster.heartbeat_timeout),
            deadlines: Deadlines::new(run),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        self.takeover.on_detail(node, detail);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Suspected { node, .. } => {
                self.has_reason |= self.assigned.as_ref().is_none_or(|nodes| nodes.contains(&node))
            }
            Observation::JobFailed { .. }
            | Observation::CheckpointUnreadable { .. }
            | Observation::SessionExpired { .. }
            | Observation::LeaderTimedOut { .. } => self.has_reason = true,
            Observation::Leads { .. } => self.has_reason |= self.has_commit_phase,
            Observation::Assigned { node, .. } => {
                if let Some(nodes) = &mut self.assigned {
                    _ = nodes.insert(node);
                }
            }
            Observation::ZombieExit { node, generation } if generation == self.newest => {
                let finding = ClusterFinding::ExitedInVain { generation }.for_process(node);
                event.report(Subject::Role(Role::Worker), finding, []);
            }
            Observation::Granted { generation, workers, .. } => {
                self.newest = self.newest.max(generation);
                let spreads = self.may_spread && workers > self.workers;
                let timeout = self.deadlines.shortest(self.min_silence);
                let is_needed = self.has_reason
                    || self.takeover.explains(event, timeout)
                    || spreads
                    || self.is_load_based;
                // Without another reason, the restart uses up the earliest operator request that is
                // due.
                if !is_needed && self.requests.pop_if(|at| *at <= event.at).is_none() {
                    let finding =
                        ClusterFinding::RestartedInVain { generation }.for_process(event.node);
                    event.report(Subject::COORDINATOR, finding, []);
                }
                (self.has_reason, self.workers) = (false, workers);
                if let Some(nodes) = &mut self.assigned {
                    *nodes = SortedSet::new();
                }
            }
            _ => {}
        }
        self.takeover.on_observation(event);
    }
}
