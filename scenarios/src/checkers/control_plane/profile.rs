//! Verifies the rules of the control plane that a profile imitates (`engine-profile`).
//!
//! * Flink: a worker drops its tasks one heartbeat timeout after it has lost its leader. A standby
//!   waits for the session timeout. The adaptive scheduler waits before it shrinks the job.
//! * Storm: no task moves while Nimbus is down.
//!
//! Does not verify: the session of a sole JobManager, which began before its process restarted, or
//! that the job recovers (see `progress`).

use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{Observation, Suspicion};
use stormglass_cluster::raft::RaftPoint;
use stormglass_format::budget::Name;
use stormglass_format::scenario::ClusterSettings;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, Frequent, RunDescription};
use crate::checkers::deadlines::Deadlines;

#[derive(Clone, Debug)]
pub(crate) struct ProfileChecker {
    cluster: ClusterSettings,
    /// Whether an operator can ask for fewer workers.
    has_operations: bool,
    deadlines: Deadlines,
    /// The last election of a leader.
    election: Option<Witness>,
    /// Workers that have started tasks, and have not followed a leader since that election.
    orphans: SortedSet<NodeId>,
    /// Workers whose process has started the tasks of the newest generation.
    started: SortedSet<NodeId>,
    /// Whether that generation is cancelled. A delayed command can still start its tasks.
    is_cancelled: bool,
    /// The last failure of the newest generation, as the current leader has counted it.
    failure: Option<Witness>,
    workers: u16,
    /// The worker of each task.
    placement: SortedMap<u16, NodeId>,
    /// The workers of the generation before the newest.
    old_workers: SortedSet<NodeId>,
    /// Whether a task has moved to a worker that had other tasks.
    pub(crate) has_joined_tasks: bool,
    /// The last failure of Nimbus, and its duration.
    nimbus_down: Option<(Witness, Span)>,
    /// Whether a standby has taken over.
    pub(crate) has_taken_over: bool,
    /// Whether the adaptive scheduler has continued on fewer workers after a failure.
    pub(crate) has_scaled_down: bool,
    /// Whether a worker fell silent while Nimbus was down.
    pub(crate) has_hung_without_nimbus: bool,
}

impl Checker for ProfileChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::EngineProfile];
    const READS: &[Frequent] = &[Frequent::Raft];

    fn new(run: &RunDescription) -> Self {
        ProfileChecker {
            cluster: run.scenario.cluster.clone(),
            has_operations: !run.rebalance_times.is_empty(),
            deadlines: Deadlines::new(run),
            election: None,
            orphans: SortedSet::new(),
            started: SortedSet::new(),
            is_cancelled: false,
            failure: None,
            workers: 0,
            placement: SortedMap::new(),
            old_workers: SortedSet::new(),
            has_joined_tasks: false,
            nimbus_down: None,
            has_taken_over: false,
            has_scaled_down: false,
            has_hung_without_nimbus: false,
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_detail(&mut self, node: NodeId, detail: &Detail) {
        if matches!(detail, Detail::TasksStarted { .. }) && !self.is_cancelled {
            self.started.insert(node);
        }
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Leads { .. } => {
                (self.election, self.failure) = (Some(**event), None);
                self.orphans = self.started.clone();
            }
            Observation::Follows { .. } => _ = self.orphans.remove(&event.node),
            Observation::LeaderTimedOut { .. } | Observation::WorkerStarted { .. } => {
                self.started.remove(&event.node);
                self.orphans.remove(&event.node);
            }
            Observation::SessionExpired { .. } => {
                self.has_taken_over = self.cluster.survives_coordinator();
                let election = self.election.filter(|_| self.cluster.coordinators.min > 1);
                self.check_wait(election, self.cluster.session_timeout, "took over", event);
            }
            Observation::FailureCounted { .. } => {
                self.failure = Some(**event);
                self.on_tasks_cancelled();
            }
            Observation::Stopped { .. } | Observation::Killed { .. } => self.on_tasks_cancelled(),
            Observation::Granted { workers, .. } => self.on_granted(workers, event),
            Observation::NimbusDown { duration } => self.nimbus_down = Some((**event, duration)),
            Observation::Suspected { reason: Suspicion::HeartbeatTimeout, .. } => {
                self.has_hung_without_nimbus |=
                    self.nimbus_down.is_some_and(|(down, duration)| event.at < down.at + duration);
            }
            // The process has restarted, and with it Nimbus.
            Observation::Raft(RaftPoint::Recovered { .. }) => self.nimbus_down = None,
            Observation::Assigned { task, node, .. } => {
                let has_moved = self.placement.insert(task.0, node).is_some_and(|old| old != node);
                self.has_joined_tasks |= has_moved && self.old_workers.contains(&node);
                // A decision that was under way when Nimbus failed still takes effect.
                if let Some((down, duration)) = self.nimbus_down
                    && has_moved
                    && event.at.since(down.at) > Deadlines::SLACK
                {
                    self.check_wait(Some(down), duration, "moved a task", event);
                }
            }
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let Some(election) = self.election.filter(|_| self.cluster.control_plane().is_flink())
        else {
            return;
        };
        let timeout = self.cluster.heartbeat_timeout;
        let allowed = self.deadlines.overdue_after(timeout);
        // A deposed leader that is cut off from the others may answer until it notices.
        let since = |worker| -> Instant {
            election.at.max(snapshot.healthy_since(worker)) + Deadlines::SLACK
        };
        if let Some(&worker) =
            self.orphans.iter().find(|worker| snapshot.now > since(**worker) + allowed)
        {
            let finding = ClusterFinding::TasksOutliveLeader { timeout }.for_process(worker);
            findings.report(Subject::COORDINATOR, finding, [election]);
        }
    }
}

impl ProfileChecker {
    fn on_tasks_cancelled(&mut self) {
        (self.started, self.orphans) = Default::default();
        self.is_cancelled = true;
    }

    fn on_granted(&mut self, workers: u16, event: &mut CheckedEvent<'_>) {
        self.on_tasks_cancelled();
        self.is_cancelled = false;
        self.old_workers = self.placement.values().copied().collect();
        let (failure, before) =
            (self.failure.take(), std::mem::replace(&mut self.workers, workers));
        let has_shrunk = failure.is_some() && workers < before;
        let Some(adaptive) =
            self.cluster.adaptive.filter(|_| has_shrunk && self.cluster.control_plane().is_flink())
        else {
            return;
        };
        self.has_scaled_down = true;
        // The scheduler `load` may pack the tasks onto fewer workers although none is missing.
        if !self.has_operations && self.cluster.scheduler != Scheduler::Load {
            self.check_wait(failure, adaptive.wait_for_missing_workers(), "scaled down", event);
        }
    }

    /// Reports an `action` that comes sooner than `least` after `start`.
    fn check_wait(
        &self,
        start: Option<Witness>,
        least: Span,
        action: &str,
        event: &mut CheckedEvent<'_>,
    ) {
        let Some(start) = start else { return };
        let waited = event.at.since(start.at);
        if waited < self.deadlines.shortest(least) {
            let action = Name(action.into());
            let finding = ClusterFinding::ActedEarly { action, waited, least };
            event.report(Subject::COORDINATOR, finding.for_process(event.node), [start]);
        }
    }
}
