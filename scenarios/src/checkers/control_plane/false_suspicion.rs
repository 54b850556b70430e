//! Verifies: that a coordinator that accuses a worker of silence has itself heard nothing of it for
//! as long as its detector must wait, in the same life (`fair-suspicion`). The time that its own
//! clock may run fast is granted to it. One that is accused of not deploying its tasks has not said
//! for the whole deploy timeout that it reads state.
//!
//! Does not verify: that silent workers are accused (progress shows that), or accusations for other
//! reasons.

use stormglass_engine::observation::{Observation, Suspicion};
use stormglass_engine::raft::RaftPoint;
use stormglass_format::scenario::DetectorKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use crate::checkers::checker::{Checker, Conditions, Inflicted, Seen};
use crate::checkers::finding::{ClusterFinding, Finding, Invariant, Subject, Witness};

/// The last heartbeat of each worker, as each coordinator heard it.
#[derive(Clone, Debug)]
pub(crate) struct Suspicions {
    /// A worker that was heard may not be suspected of silence before this: the timeout of a fixed
    /// detector; for one that adapts, the interval of heartbeats.
    patience: Span,
    clock_ppm: u32,
    heard: SortedMap<(NodeId, NodeId), Witness>,
    /// The timeout for deploying tasks, and when each worker said last that it reads state.
    deploy_timeout: Span,
    restoring: SortedMap<NodeId, Witness>,
}

impl Checker for Suspicions {
    const INVARIANTS: &[Invariant] = &[Invariant::FairSuspicion];

    fn new(run: &Conditions) -> Self {
        let cluster = &run.scenario.cluster;
        let patience = match cluster.detector {
            DetectorKind::Fixed => cluster.heartbeat_timeout,
            DetectorKind::Phi => cluster.heartbeat_interval,
        };
        Suspicions {
            patience,
            clock_ppm: run.clock_ppm,
            heard: SortedMap::new(),
            deploy_timeout: cluster.deploy_timeout,
            restoring: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.clock_ppm = inflicted.clock_ppm;
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Raft(RaftPoint::Recovered { .. }) => {
                self.heard.retain(|(coordinator, _), _| *coordinator != seen.node);
            }
            Observation::Granted { .. } => self.restoring.clear(),
            Observation::Restoring { node } => drop(self.restoring.insert(node, **seen)),
            Observation::Suspected { node, reason: Suspicion::HeartbeatTimeout } => {
                self.suspected(node, seen);
            }
            Observation::Suspected { node, reason: Suspicion::DeployTimeout } => {
                let Some(&heard) = self.restoring.get(&node) else { return };
                let (silence, timeout) = (seen.at.since(heard.at), self.deploy_timeout);
                if is_early(silence, timeout, self.clock_ppm) {
                    let what = ClusterFinding::SuspectedWhileRestoring { silence, timeout };
                    seen.report(Subject::COORDINATOR, what.of(node), [heard]);
                }
            }
            _ => {}
        }
    }

    fn heard(&mut self, seen: &mut Seen<'_>) {
        if let Observation::Heard { node, .. } = seen.what {
            self.heard.insert((seen.node, node), **seen);
        }
    }
}

/// Whether a time is shorter than a timeout, by any clock that runs fast by so much at most.
pub(crate) fn is_early(waited: Span, timeout: Span, clock_ppm: u32) -> bool {
    // A clock cuts off parts of nanoseconds, at both ends.
    let most = u128::from(waited.as_nanos() + 2) * (1_000_000 + u128::from(clock_ppm));
    most < u128::from(timeout.as_nanos()) * 1_000_000
}

impl Suspicions {
    fn suspected(&self, node: NodeId, seen: &mut Seen<'_>) {
        let Some(&heard) = self.heard.get(&(seen.node, node)) else { return };
        let silence = seen.at.since(heard.at);
        if is_early(silence, self.patience, self.clock_ppm) {
            let (by, timeout) = (seen.node, self.patience);
            let what = Finding::SuspectedEarly { by, worker: node, silence, timeout };
            seen.report(Subject::COORDINATOR, what, [heard]);
        }
    }
}
