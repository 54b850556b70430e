//! Verifies: that a worker with tasks that has not been heard for its timeout, and some time more,
//! is suspected, while the same coordinator leads and hears others (`detection`).
//!
//! Does not verify: how soon a detector that adapts must suspect, or what follows.

use stormglass_engine::model::ids::Generation;
use stormglass_engine::observation::Observation;
use stormglass_engine::raft::RaftPoint;
use stormglass_format::scenario::DetectorKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;

use crate::checkers::checker::{Checker, Conditions, Findings, Inflicted, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// For messages under way, and a coordinator that is busy.
const SLACK: Span = Span::secs(1);

/// The workers of the newest generation, as the leading coordinator hears them.
#[derive(Clone, Debug)]
pub(crate) struct Silence {
    /// A worker may be silent for this time; none if the detector adapts.
    patience: Option<Span>,
    clock_ppm: u32,
    leader: Option<NodeId>,
    generation: Generation,
    /// Whether an earlier leader granted the generation: a new one first waits for its workers.
    inherited: bool,
    /// When each was heard last, or could be.
    heard: SortedMap<NodeId, Witness>,
}

impl Checker for Silence {
    const INVARIANTS: &[Invariant] = &[Invariant::Detection];

    fn new(run: &Conditions) -> Self {
        let cluster = &run.scenario.cluster;
        let patience = cluster.heartbeat_timeout + cluster.monitor_interval * 2 + SLACK;
        let fixed = cluster.detector == DetectorKind::Fixed;
        Silence {
            patience: fixed.then_some(patience),
            clock_ppm: run.clock_ppm,
            leader: None,
            generation: Generation(0),
            inherited: false,
            heard: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.clock_ppm = inflicted.clock_ppm;
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Leads { .. } => {
                (self.leader, self.inherited) = (Some(seen.node), true);
                self.heard.values_mut().for_each(|heard| *heard = **seen);
            }
            Observation::Raft(RaftPoint::SteppedDown { .. }) if self.leader == Some(seen.node) => {
                self.leader = None;
            }
            // What is suspected is about to be replaced.
            Observation::Suspected { .. }
            | Observation::FailureCounted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.heard.clear(),
            Observation::Granted { generation, .. } => {
                (self.generation, self.inherited) = (generation, false);
                self.heard.clear();
            }
            Observation::Assigned { node, .. } => drop(self.heard.insert(node, **seen)),
            _ => {}
        }
    }

    fn heard(&mut self, seen: &mut Seen<'_>) {
        if let Observation::Heard { node, .. } = seen.what
            && let Some(heard) = self.heard.get_mut(&node)
        {
            *heard = **seen;
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let (Some(patience), Some(leader)) = (self.patience, self.leader) else { return };
        // Its own clock may run slowly.
        let patience = patience.scale(1_000_000 + u64::from(self.clock_ppm), 1_000_000);
        let patience = patience * if self.inherited { 2 } else { 1 };
        let awake = look.calm_since(leader).max(look.quorum_since);
        let silent = self.heard.iter().find(|(_, heard)| {
            let since = heard.at.max(awake);
            look.now.since(since) > patience
        });
        if let Some((&worker, &heard)) = silent {
            let (silence, generation) = (look.now.since(heard.at), self.generation);
            let what = ClusterFinding::NotSuspected { silence, generation }.of(worker);
            findings.report(Subject::COORDINATOR, what, [heard]);
        }
    }
}
