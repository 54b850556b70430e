//! Verifies that a worker with tasks is suspected once its heartbeats have been missing for the
//! timeout plus some slack, provided that the leader is unchanged and healthy (`detection`).
//!
//! Does not verify: the detection time of an adaptive detector, which has no fixed bound, or the
//! reaction to a suspicion (see `restart-strategy` and `progress`).

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::quiet::QuietSkip;
use stormglass_cluster::raft::RaftPoint;
use stormglass_format::scenario::DetectorKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, Frequent, RunDescription};

/// Allowance for in-flight messages and a busy coordinator.
const SLACK: Span = Span::secs(1);

/// Tracks the heartbeats of the newest generation's workers at the leading coordinator.
#[derive(Clone, Debug, Default)]
pub(crate) struct DetectionChecker {
    /// Maximum time without a heartbeat; `None` if the detector is adaptive.
    max_silence: Option<Span>,
    /// Time for which a new leader may be a standby.
    standby_time: Span,
    clock_ppm: u32,
    leader: Option<NodeId>,
    generation: Generation,
    /// Whether an earlier leader granted the generation. A new leader first waits for the workers.
    is_inherited: bool,
    /// By worker: the last heartbeat, or the assignment or election that restarted its timeout.
    last_heartbeat: SortedMap<NodeId, Witness>,
}

impl Checker for DetectionChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Detection];
    const READS: &[Frequent] = &[Frequent::Heard, Frequent::Raft];

    fn new(run: &RunDescription) -> Self {
        let cluster = &run.scenario.cluster;
        let max_silence = cluster.heartbeat_timeout + cluster.monitor_interval * 2 + SLACK;
        let fixed = cluster.detector == DetectorKind::Fixed;
        DetectionChecker {
            max_silence: fixed.then_some(max_silence),
            standby_time: cluster.standby_time(),
            clock_ppm: run.clock_ppm,
            ..Default::default()
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.clock_ppm = effects.clock_ppm;
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        self.last_heartbeat.values_mut().for_each(|heard| heard.at += skip.length);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Leads { .. } => {
                (self.leader, self.is_inherited) = (Some(event.node), true);
                self.last_heartbeat.values_mut().for_each(|heard| *heard = **event);
            }
            Observation::Raft(RaftPoint::SteppedDown { .. }) if self.leader == Some(event.node) => {
                self.leader = None;
            }
            // The generation is about to be replaced or has ended.
            Observation::Suspected { .. }
            | Observation::FailureCounted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.last_heartbeat.clear(),
            Observation::Granted { generation, .. } => {
                (self.generation, self.is_inherited) = (generation, false);
                self.last_heartbeat.clear();
            }
            Observation::Heard { node, .. } => {
                if let Some(last) = self.last_heartbeat.get_mut(&node) {
                    *last = **event;
                }
            }
            Observation::Assigned { node, .. } => drop(self.last_heartbeat.insert(node, **event)),
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let (Some(max_silence), Some(leader)) = (self.max_silence, self.leader) else { return };
        // Allow for a leader clock that runs slow.
        let allowed =
            if self.is_inherited { max_silence * 2 + self.standby_time } else { max_silence };
        let max_silence = allowed.scale(1_000_000 + u64::from(self.clock_ppm), 1_000_000);
        let healthy_since = snapshot.healthy_since(leader).max(snapshot.quorum_since);
        let silent = self.last_heartbeat.iter().find(|(_, last)| {
            let since = last.at.max(healthy_since);
            snapshot.now.since(since) > max_silence
        });
        if let Some((&worker, &last)) = silent {
            let (silence, generation) = (snapshot.now.since(last.at), self.generation);
            let finding = ClusterFinding::NotSuspected { silence, generation }.for_process(worker);
            findings.report(Subject::COORDINATOR, finding, [last]);
        }
    }
}
