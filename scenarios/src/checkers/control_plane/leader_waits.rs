//! Verifies that the leader does not wait for a worker indefinitely. Other workers often take over
//! the tasks, so the job's progress alone would not show it.
//!
//! * In a stable period, a worker whose heartbeats reach the leader registers with it (`progress`).
//! * A healthy leader gives up a deployment that makes no progress within its timeout
//!   (`detection`).
//!
//! Does not verify: that a registered worker gets tasks again (see `rebalance`).

use stormglass_cluster::observation::Observation;
use stormglass_cluster::quiet::QuietSkip;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{
    Checker, ClusterSnapshot, FaultEffects, Frequent, LeaderStatus, RunDescription,
};
use crate::checkers::deadlines::Deadlines;

#[derive(Clone, Debug)]
pub(crate) struct LeaderWaitChecker {
    /// Time in which a worker is told of the leader, and connects to it.
    registration_time: Span,
    deploy_timeout: Span,
    deadlines: Deadlines,
    /// The last heartbeat of each worker since the last snapshot.
    heard_at: SortedMap<NodeId, Instant>,
    /// Time of the first heartbeat of each worker that is not registered.
    unregistered_since: SortedMap<NodeId, Instant>,
    /// Time since which a deployment has made no progress, if it has not been given up.
    deploying_since: Option<Instant>,
    has_suspected: bool,
}

impl Checker for LeaderWaitChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Progress, Invariant::Detection];
    const READS: &[Frequent] = &[Frequent::Heard];

    fn new(run: &RunDescription) -> Self {
        let cluster = &run.scenario.cluster;
        // The slot of a dead worker is held until its heartbeats fail or, in Flink, time out.
        let mut held = cluster.heartbeat_interval * u64::from(cluster.heartbeat_failures);
        if cluster.control_plane().is_flink() {
            held = held.max(cluster.heartbeat_timeout);
        }
        let round = cluster.heartbeat_interval + run.scenario.network.latency.max * 4;
        LeaderWaitChecker {
            registration_time: cluster.standby_time() + held + round * 3 + Deadlines::SLACK,
            deploy_timeout: cluster.deploy_timeout,
            deadlines: Deadlines::new(run),
            heard_at: SortedMap::new(),
            unregistered_since: SortedMap::new(),
            deploying_since: None,
            has_suspected: false,
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        self.unregistered_since.values_mut().for_each(|since| *since += skip.length);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Heard { node, .. } => _ = self.heard_at.insert(node, event.at),
            Observation::WorkerStarted { node, .. } => _ = self.unregistered_since.remove(&node),
            Observation::Leads { .. } => self.unregistered_since.clear(),
            Observation::Restoring { .. } => self.deploying_since = None,
            Observation::Granted { .. } => {
                (self.deploying_since, self.has_suspected) = (None, false)
            }
            Observation::Suspected { node, .. } => {
                self.unregistered_since.remove(&node);
                self.has_suspected = true;
            }
            _ => {}
        }
    }

    fn has_open_deadline(&self, snapshot: &ClusterSnapshot<'_>) -> bool {
        let is_open =
            |since: &Instant| snapshot.now <= self.deadline(*since) + Deadlines::SLACK * 2;
        snapshot.is_stable() && self.unregistered_since.values().any(is_open)
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        match &snapshot.leader {
            Some(leader) => {
                self.check_registrations(leader, snapshot, findings);
                self.check_deployment(leader, snapshot, findings);
            }
            None => (self.unregistered_since, self.deploying_since) = Default::default(),
        }
        self.heard_at.clear();
    }
}

impl LeaderWaitChecker {
    fn deadline(&self, unregistered_since: Instant) -> Instant {
        unregistered_since + self.deadlines.longest(self.registration_time)
    }

    fn check_registrations(
        &mut self,
        leader: &LeaderStatus,
        snapshot: &ClusterSnapshot<'_>,
        findings: &mut Findings,
    ) {
        self.unregistered_since.retain(|worker, since| {
            *since >= snapshot.stable_since && !leader.registered.contains(worker)
        });
        for (&worker, &heard_at) in self.heard_at.iter() {
            if leader.registered.contains(&worker) || heard_at <= snapshot.stable_since {
                continue;
            }
            let since = *self.unregistered_since.entry(worker).or_insert(heard_at);
            if heard_at > self.deadline(since) {
                let finding = ClusterFinding::NotRegistered { waited: heard_at.since(since) };
                findings.report(Subject::COORDINATOR, finding.for_process(worker), []);
            }
        }
    }

    fn check_deployment(
        &mut self,
        leader: &LeaderStatus,
        snapshot: &ClusterSnapshot<'_>,
        findings: &mut Findings,
    ) {
        if !leader.is_deploying || self.has_suspected {
            self.deploying_since = None;
            return;
        }
        let since = *self.deploying_since.get_or_insert(snapshot.now);
        let waited = snapshot.now.since(since.max(snapshot.healthy_since(leader.node)));
        if waited > self.deadlines.overdue_after(self.deploy_timeout) {
            let finding =
                ClusterFinding::DeploymentNotExpired { waited, timeout: self.deploy_timeout };
            findings.report(Subject::COORDINATOR, finding.for_process(leader.node), []);
        }
    }
}
