//! Verifies that a worker with tasks is suspected once its heartbeats have been missing for the
//! timeout plus some slack, provided that the leader is unchanged and healthy (`detection`).
//!
//! The phi-accrual detector has no timeout. Its bound follows from the longest interval between two
//! heartbeats that the leader has seen.
//!
//! Does not verify: the reaction to a suspicion (see `restart-strategy` and `progress`).

use stormglass_api::ids::Generation;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::quiet::QuietSkip;
use stormglass_cluster::raft::RaftPoint;
use stormglass_format::scenario::DetectorKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, ClusterSnapshot, FaultEffects, Frequent, RunDescription};
use crate::checkers::deadlines::Deadlines;

/// Tracks the heartbeats of the newest generation's workers at the leading coordinator.
#[derive(Clone, Debug, Default)]
pub(crate) struct DetectionChecker {
    timeout: Span,
    heartbeat_interval: Span,
    /// With the phi detector: the standard deviations, in thousandths, that reach its threshold.
    deviations: Option<u64>,
    /// Time that the leader may take to notice a silence that is too long.
    slack: Span,
    /// By worker process: its last heartbeat at this leader, and its longest interval.
    intervals: SortedMap<NodeId, (Instant, Span)>,
    /// Time for which a new leader may be a standby, or lack a worker that replaces a silent one.
    takeover_time: Span,
    deadlines: Deadlines,
    leader: Option<NodeId>,
    generation: Generation,
    /// Whether an earlier leader granted the generation. A new leader first waits for the workers.
    is_inherited: bool,
    /// By worker: the last heartbeat, or the assignment or election that restarted its timeout.
    last_heartbeat: SortedMap<NodeId, Witness>,
}

impl DetectionChecker {
    /// Returns the longest silence of a worker that its detector may accept.
    fn max_silence(&self, worker: NodeId) -> Span {
        let Some(deviations) = self.deviations else { return self.timeout + self.slack };
        // The detector starts from an estimate of up to 5/4 of the configured interval, and accepts
        // a pause of one more. Intervals up to `longest` deviate by at most half of it.
        let longest = self.intervals.get(&worker).map_or(Span::ZERO, |(_, longest)| *longest);
        let longest = longest.max(self.heartbeat_interval.scale(5, 4));
        longest + self.heartbeat_interval + longest.scale(deviations, 2_000) + self.slack
    }

    fn on_heartbeat(&mut self, worker: NodeId, now: Instant) {
        let max_silence = self.max_silence(worker);
        let (last, longest) = self.intervals.entry(worker).or_insert((now, Span::ZERO));
        let interval = now.since(std::mem::replace(last, now));
        // The detector does not learn from a silence that it suspects.
        if interval <= max_silence {
            *longest = interval.max(*longest);
        }
    }
}

impl Checker for DetectionChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::Detection];
    const READS: &[Frequent] = &[Frequent::Heard, Frequent::Raft];

    fn new(run: &RunDescription) -> Self {
        let cluster = &run.scenario.cluster;
        // By the Chernoff bound, y deviations give a phi of at least y² / (2 ln 10).
        let deviations = ((cluster.phi_threshold * 4_606_000.0) as u64).isqrt();
        DetectionChecker {
            timeout: cluster.heartbeat_timeout,
            heartbeat_interval: cluster.heartbeat_interval,
            deviations: (cluster.detector == DetectorKind::Phi).then_some(deviations),
            slack: cluster.monitor_interval * 2 + Deadlines::SLACK,
            takeover_time: cluster.standby_time() + cluster.restart_delay,
            deadlines: Deadlines::new(run),
            ..Default::default()
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.deadlines.on_fault(effects);
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        self.last_heartbeat.values_mut().for_each(|heard| heard.at += skip.length);
        self.intervals.values_mut().for_each(|(last, _)| *last += skip.length);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Leads { .. } => {
                (self.leader, self.is_inherited) = (Some(event.node), true);
                self.last_heartbeat.values_mut().for_each(|heard| *heard = **event);
                self.intervals.clear();
            }
            Observation::WorkerStarted { node, .. } => drop(self.intervals.remove(&node)),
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
                self.on_heartbeat(node, event.at);
                if let Some(last) = self.last_heartbeat.get_mut(&node) {
                    *last = **event;
                }
            }
            Observation::Assigned { node, .. } => drop(self.last_heartbeat.insert(node, **event)),
            _ => {}
        }
    }

    fn on_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        let Some(leader) = self.leader else { return };
        let healthy_since = snapshot.healthy_since(leader).max(snapshot.quorum_since);
        let silent = self.last_heartbeat.iter().find(|(worker, last)| {
            let mut allowed = self.max_silence(**worker);
            if self.is_inherited {
                allowed = allowed.max(self.timeout + self.slack) * 2 + self.takeover_time;
            }
            snapshot.now.since(last.at.max(healthy_since)) > self.deadlines.longest(allowed)
        });
        if let Some((&worker, &last)) = silent {
            let (silence, generation) = (snapshot.now.since(last.at), self.generation);
            let finding = ClusterFinding::NotSuspected { silence, generation }.for_process(worker);
            findings.report(Subject::COORDINATOR, finding, [last]);
        }
    }
}
