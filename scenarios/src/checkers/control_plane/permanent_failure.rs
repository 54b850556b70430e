//! Verifies that a job exhausts its restart strategy only for a reason (`no-needless-restart`). If
//! its last failure is a lost connection, that must closely follow a fault, a process exit or
//! another kind of failure.
//!
//! Does not verify: the cause of a timeout, or of a failed task, sink or channel. Load, settings
//! and user code can be one.
//!
//! A *grant* is the coordinators' decision to start a new generation.

use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::{Observation, Suspicion};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, RunDescription};
use crate::checkers::deadlines::Deadlines;

/// The scenario's network loses packets, or limits the bandwidth of workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LossyNetwork;

pub(crate) const LOSSY_NETWORK: Excuse = Excuse {
    name: "lossy-network",
    covers: &[Invariant::NoNeedlessRestart],
    rule: "On a network that loses or limits packets, TCP can give up at any time. This covers \
           only the lost connection on which a job exhausts its restart strategy.",
    effect: Effect::Permitted(|violation, findings| match violation.finding {
        Finding::Cluster { what: ClusterFinding::FailedInVain { .. }, .. } => {
            findings.evidence.has::<LossyNetwork>()
        }
        _ => false,
    }),
};

#[derive(Clone, Debug)]
pub(crate) struct PermanentFailureChecker {
    /// Time until a dead connection is noticed, and the slot of its worker is released.
    settling_time: Span,
    deadlines: Deadlines,
    had_fault: bool,
    /// Whether a sink or a channel has failed since the last grant.
    are_tasks_disconnected: bool,
    /// Time of the last observation that explains a failure.
    last_cause: Option<Instant>,
    /// First suspicion for a lost connection since the last grant.
    lost_connection: Option<Witness>,
    /// The decision to stop restarting, which is checked at the next cluster snapshot.
    gave_up: Option<Witness>,
}

impl Checker for PermanentFailureChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoNeedlessRestart];

    fn new(run: &RunDescription) -> Self {
        let (network, cluster) = (&run.scenario.network, &run.scenario.cluster);
        PermanentFailureChecker {
            settling_time: network.keepalive
                + network.tcp_timeout
                + cluster.heartbeat_timeout
                + cluster.peer_report_delay,
            deadlines: Deadlines::new(run),
            had_fault: false,
            are_tasks_disconnected: false,
            last_cause: None,
            lost_connection: None,
            gave_up: None,
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
        self.had_fault = true;
    }

    fn on_detail(&mut self, _: NodeId, detail: &Detail) {
        self.are_tasks_disconnected |= matches!(detail, Detail::TasksDisconnected { .. });
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Suspected { reason: Suspicion::ConnectionLost, .. }
                if !self.are_tasks_disconnected =>
            {
                self.lost_connection.get_or_insert(**event);
            }
            Observation::Suspected { .. }
            | Observation::TaskFailed { .. }
            | Observation::JobFailed { .. }
            | Observation::LeaderTimedOut { .. }
            | Observation::WorkerStarted { incarnation: 2.., .. } => {
                self.last_cause = Some(event.at)
            }
            Observation::Granted { .. } => {
                self.are_tasks_disconnected = false;
                self.lost_connection = None;
            }
            Observation::FailureCounted { delay: None, .. } => self.gave_up = Some(**event),
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        if let Some(gave_up) = self.gave_up.take()
            && let Some(lost) = self.lost_connection
            && !self.is_explained(lost.at, snapshot.all_healthy_since)
        {
            let healthy = lost.at.since(snapshot.all_healthy_since);
            let finding = ClusterFinding::FailedInVain { healthy }.for_process(gave_up.node);
            findings.report(Subject::COORDINATOR, finding, [lost, gave_up]);
        }
    }
}

impl PermanentFailureChecker {
    /// Whether a connection that was lost at `failed_at` has a cause: a fault that had not healed
    /// yet, or a fault or other failure within `settling_time` before.
    fn is_explained(&self, failed_at: Instant, healthy_since: Instant) -> bool {
        let is_recent =
            |cause: Instant| failed_at.since(cause) <= self.deadlines.longest(self.settling_time);
        failed_at <= healthy_since
            || self.had_fault && is_recent(healthy_since)
            || self.last_cause.is_some_and(is_recent)
    }
}
