//! Verifies that no worker is suspected too early (`fair-suspicion`). After a heartbeat, the same
//! incarnation of a coordinator must wait as long as its failure detector requires. After a worker
//! reports that it is restoring state, the coordinator must wait for the whole deploy timeout. Both
//! checks allow for a coordinator's clock that runs fast.
//!
//! Does not verify: that silent workers are suspected (see `detection`), or the cause of a lost
//! connection or a failed task. Load and user code can be one, so only a threshold on `restarts`
//! can forbid them.

use stormglass_cluster::observation::{Observation, Suspicion};
use stormglass_cluster::quiet::QuietSkip;
use stormglass_cluster::raft::RaftPoint;
use stormglass_format::scenario::DetectorKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, FaultEffects, Frequent, RunDescription};
use crate::checkers::deadlines::Deadlines;

#[derive(Clone, Debug, Default)]
pub(crate) struct SuspicionChecker {
    /// Minimum time from a heartbeat to a suspicion: the timeout of a fixed detector, or the
    /// heartbeat interval of an adaptive one.
    min_silence: Span,
    deadlines: Deadlines,
    /// Last heartbeat received, by coordinator and worker.
    last_heartbeats: SortedMap<(NodeId, NodeId), Witness>,
    deploy_timeout: Span,
    /// Last report of each worker that it is restoring state.
    restoring: SortedMap<NodeId, Witness>,
}

impl Checker for SuspicionChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::FairSuspicion];
    const READS: &[Frequent] = &[Frequent::Heard, Frequent::Raft];

    fn new(run: &RunDescription) -> Self {
        let cluster = &run.scenario.cluster;
        let min_silence = match cluster.detector {
            DetectorKind::Fixed => cluster.heartbeat_timeout,
            DetectorKind::Phi => cluster.heartbeat_interval,
        };
        SuspicionChecker {
            min_silence,
            deadlines: Deadlines::new(run),
            deploy_timeout: cluster.deploy_timeout,
            ..Default::default()
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        self.last_heartbeats.values_mut().for_each(|heard| heard.at += skip.length);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Raft(RaftPoint::Recovered { .. }) => {
                self.last_heartbeats.retain(|(coordinator, _), _| *coordinator != event.node);
            }
            Observation::Heard { node, .. } => {
                self.last_heartbeats.insert((event.node, node), **event);
            }
            Observation::Granted { .. } => self.restoring.clear(),
            Observation::Restoring { node } => drop(self.restoring.insert(node, **event)),
            Observation::Suspected { node, reason: Suspicion::HeartbeatTimeout } => {
                self.on_heartbeat_timeout(node, event);
            }
            Observation::Suspected { node, reason: Suspicion::DeployTimeout } => {
                let Some(&heard) = self.restoring.get(&node) else { return };
                let (silence, timeout) = (event.at.since(heard.at), self.deploy_timeout);
                if silence < self.deadlines.shortest(timeout) {
                    let finding = ClusterFinding::SuspectedWhileRestoring { silence, timeout };
                    event.report(Subject::COORDINATOR, finding.for_process(node), [heard]);
                }
            }
            _ => {}
        }
    }
}

impl SuspicionChecker {
    fn on_heartbeat_timeout(&self, node: NodeId, event: &mut CheckedEvent<'_>) {
        let Some(&heartbeat) = self.last_heartbeats.get(&(event.node, node)) else { return };
        let silence = event.at.since(heartbeat.at);
        if silence < self.deadlines.shortest(self.min_silence) {
            let (by, timeout) = (event.node, self.min_silence);
            let finding = Finding::SuspectedEarly { by, worker: node, silence, timeout };
            event.report(Subject::COORDINATOR, finding, [heartbeat]);
        }
    }
}
