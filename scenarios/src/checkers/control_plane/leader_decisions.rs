//! Verifies the leader's decisions against what has happened at the workers. The engine often
//! survives a decision that rests on a stale report, so its consequences alone would not show it.
//!
//! * A generation starts only when each of its workers has deployed it (`fencing`).
//! * A failure is counted only if a task, a worker or the job has failed, or if a new leader has
//!   waited in vain for its workers (`no-needless-restart`).
//!
//! Does not verify: that a suspicion is correct (see `fair-suspicion`).

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;

#[derive(Clone, Debug)]
pub(crate) struct DecisionChecker {
    /// Time that a new leader gives its workers at least.
    min_wait: Span,
    deadlines: Deadlines,
    generation: Generation,
    /// The incarnation of each worker to which `generation` was granted.
    granted: SortedMap<NodeId, u32>,
    /// The newest incarnation of each worker.
    started: SortedMap<NodeId, u32>,
    /// The workers that have deployed `generation`.
    deployed: SortedSet<NodeId>,
    /// Whether something has failed since the grant.
    has_failed: bool,
    /// The time at which each coordinator last became leader since the grant.
    elected_at: SortedMap<NodeId, Instant>,
}

impl Checker for DecisionChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Fencing, Invariant::NoNeedlessRestart];

    fn new(run: &RunDescription) -> Self {
        let cluster = &run.scenario.cluster;
        DecisionChecker {
            min_wait: cluster.heartbeat_interval.min(cluster.heartbeat_timeout),
            deadlines: Deadlines::new(run),
            generation: Generation(0),
            granted: SortedMap::new(),
            started: SortedMap::new(),
            deployed: SortedSet::new(),
            has_failed: false,
            elected_at: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        match *detail {
            Detail::WorkerGranted { generation, worker, incarnation } => {
                if generation > self.generation {
                    (self.generation, self.has_failed) = (generation, false);
                    (self.granted, self.deployed, self.elected_at) = Default::default();
                }
                if generation == self.generation {
                    self.granted.insert(worker, incarnation);
                }
            }
            Detail::TasksDeployed { generation } if generation == self.generation => {
                _ = self.deployed.insert(node)
            }
            _ => {}
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::WorkerStarted { node, incarnation } => {
                _ = self.started.insert(node, incarnation)
            }
            Observation::Leads { .. } => _ = self.elected_at.insert(event.node, event.at),
            Observation::Suspected { .. }
            | Observation::TaskFailed { .. }
            | Observation::JobFailed { .. }
            | Observation::SessionExpired { .. } => self.has_failed = true,
            Observation::Running { generation } if generation == self.generation => {
                let mut workers = self.granted.keys();
                if let Some(worker) = workers.find(|worker| !self.deployed.contains(worker)) {
                    let finding = ClusterFinding::StartedUndeployed { generation };
                    event.report(Subject::COORDINATOR, finding.for_process(*worker), []);
                }
            }
            Observation::FailureCounted { generation, .. } if generation == self.generation => {
                if !self.may_count_failure(event.at) {
                    let finding = ClusterFinding::CountedInVain { generation };
                    event.report(Subject::COORDINATOR, finding.for_process(event.node), []);
                }
                self.has_failed = true;
            }
            _ => {}
        }
    }
}

impl DecisionChecker {
    fn may_count_failure(&self, now: Instant) -> bool {
        let is_replaced = |(worker, granted)| self.started.get(worker) != Some(granted);
        // A later leader can commit the decision of an earlier one.
        let has_waited = |at: &Instant| now.since(*at) >= self.deadlines.shortest(self.min_wait);
        self.has_failed
            || self.granted.iter().any(is_replaced)
            || self.elected_at.values().any(has_waited)
    }
}
