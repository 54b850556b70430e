//! Verifies `rebalance`:
//!
//! * The assignment for an accepted rebalance has the requested executors, and no more workers.
//! * After a rebalance, join or leave, a generation stops completing checkpoints once the wait for
//!   workers is over. A generation without checkpoints is replaced at that time, if the cluster is
//!   stable.
//!
//! Does not verify: the number of workers if tasks are replicated, because the replicas' need for
//! workers takes precedence.

use std::sync::Arc;

use stormglass_api::ids::{ComponentId, Generation};
use stormglass_api::topology::Topology;
use stormglass_cluster::message::ClientOperation;
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::command::Command;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_format::scenario::{RecoveryMechanism, Scenario};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::ascending;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;

#[derive(Clone, Debug)]
pub(crate) struct RebalanceChecker {
    topology: Arc<Topology>,
    may_have_copies: bool,
    deadlines: Deadlines,
    max_wait: Span,
    /// Number of checkpoints that may complete after the wait.
    max_completions: u32,
    /// Time allowed for the decision after the wait; `None` if the decision waits for a snapshot.
    decision_time: Option<Span>,
    /// The generation that runs under the current leader, unless it has failed.
    running: Option<Generation>,
    accepted: Option<AcceptedRebalance>,
    outdated: Option<OutdatedGeneration>,
}

#[derive(Clone, Debug)]
struct AcceptedRebalance {
    /// Version of the goal that includes the request.
    goal_version: u64,
    workers: Option<u16>,
    executors: Vec<(ComponentId, u16)>,
}

/// A generation that must be replaced because of a rebalance, join or leave.
#[derive(Clone, Copy, Debug)]
struct OutdatedGeneration {
    generation: Generation,
    /// Time at which it was first seen to run, by which the wait for workers has begun.
    running_at: Option<Instant>,
    late_completions: u32,
}

impl Checker for RebalanceChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Rebalance];

    fn new(run: &RunDescription) -> Self {
        let Scenario { cluster, checkpoint, recovery, .. } = &*run.scenario;
        RebalanceChecker {
            topology: Arc::clone(&run.dataflow.topology),
            may_have_copies: RecoveryMechanism::engine_config(&run.scenario).copies() > 1,
            deadlines: Deadlines::new(run),
            // Twice, because the leader may first begin and drop a rebalance of its own.
            max_wait: (cluster.worker_start_timeout + cluster.monitor_interval) * 2,
            max_completions: u32::from(checkpoint.max_concurrent) * 2,
            decision_time: (!recovery.takes_snapshots()).then_some(cluster.heartbeat_timeout),
            running: None,
            accepted: None,
            outdated: None,
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_detail(&mut self, _: NodeId, detail: &Detail) {
        if let Detail::OperationAnswered { operation, answer: Some(version) } = detail
            && let ClientOperation::Command(Command::Rebalance { workers, executors }) =
                operation.clone()
        {
            self.accepted = Some(AcceptedRebalance { goal_version: *version, workers, executors });
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Running { generation } => self.running = Some(generation),
            Observation::Leads { .. }
            | Observation::Suspected { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => {
                (self.outdated, self.running) = (None, None);
            }
            Observation::CheckpointCompleted { generation, kind, .. }
                if kind.is_recovery_point() =>
            {
                self.on_completed(generation, event)
            }
            _ => {}
        }
    }

    fn has_open_deadline(&self, snapshot: &ClusterSnapshot<'_>) -> bool {
        let runs_on = |outdated: OutdatedGeneration| self.running == Some(outdated.generation);
        snapshot.is_stable() && self.outdated.is_some_and(runs_on)
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let Some(placement) = &snapshot.placement else { return };
        if let Some(finding) = self.check_assignment(&placement.assignment) {
            findings.report(Subject::COORDINATOR, finding.for_process(placement.coordinator), []);
        }
        let generation = placement.assignment.generation;
        let known = self.outdated.filter(|outdated| outdated.generation == generation);
        let new = OutdatedGeneration { generation, running_at: None, late_completions: 0 };
        self.outdated = placement.must_change.then_some(known.unwrap_or(new));
        if let Some((outdated, decision_time)) = self.outdated.as_mut().zip(self.decision_time)
            && self.running == Some(generation)
        {
            let since = *outdated.running_at.get_or_insert(snapshot.now);
            let waited =
                snapshot.now.since(since.max(snapshot.stable_since).max(snapshot.quorum_since));
            if waited > self.deadlines.longest(self.max_wait + decision_time) {
                let finding = ClusterFinding::NotRebalanced { generation, waited };
                findings.report(
                    Subject::COORDINATOR,
                    finding.for_process(placement.coordinator),
                    [],
                );
            }
        }
    }
}

impl RebalanceChecker {
    /// Compares an assignment with the accepted rebalance request that it implements, if any.
    fn check_assignment(&self, assignment: &Assignment) -> Option<ClusterFinding> {
        let version = u64::from(assignment.goal_version);
        let request = self.accepted.as_ref().filter(|request| request.goal_version == version)?;
        let (generation, found) = (assignment.generation, assignment.workers.len() as u64);
        if let Some(requested) = request.workers.map(u64::from)
            && found > requested
            && !self.may_have_copies
        {
            return Some(ClusterFinding::TooManyWorkers { generation, found, requested });
        }
        request.executors.iter().find_map(|&(id, executors)| {
            let component = self.topology.component(id);
            let used = ascending(component.tasks().map(|task| assignment.executors[task.index()]));
            let (found, requested) = (used.len() as u64, u64::from(executors));
            (found != requested.min(component.parallelism.into()))
                .then_some(ClusterFinding::OtherExecutors { component: id, found, requested })
        })
    }

    /// Reports an outdated generation that keeps completing checkpoints after the wait for workers.
    fn on_completed(&mut self, generation: Generation, event: &mut CheckedEvent<'_>) {
        let outdated = self.outdated.as_mut().filter(|outdated| outdated.generation == generation);
        let Some(outdated) = outdated else { return };
        let waited = event.at.since(*outdated.running_at.get_or_insert(event.at));
        outdated.late_completions += u32::from(waited > self.deadlines.longest(self.max_wait));
        if outdated.late_completions > self.max_completions {
            let finding = ClusterFinding::NotRebalanced { generation, waited };
            event.report(Subject::COORDINATOR, finding.for_process(event.node), []);
        }
    }
}
