//! Tracks the leader of the coordinators, and elections.
//!
//! An elected leader is *serving* once it has applied all entries of earlier terms, which it
//! reports as `Observation::Leads`.

use stormglass_cluster::observation::Observation;
use stormglass_cluster::raft::{Index, RaftPoint, ReplicaId, Term};
use stormglass_format::scenario::Phase;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;

#[derive(Clone, Debug, Default)]
pub(crate) struct LeaderTracker {
    /// The newest serving leader, unless it has stepped down or crashed.
    pub(crate) leader: Option<NodeId>,
    /// Newest term in which a leader has served.
    term: Term,
    pub(crate) changes: u64,
    /// The coordinator that was elected last.
    pub(crate) elected: Option<(NodeId, Term)>,
    /// Candidate or winner of the newest election, until a leader serves in that term.
    candidate: Option<Candidate>,
    pub(crate) last_voter: Option<NodeId>,
    is_transferring: bool,
    /// Log index of the newest membership, if that is a joint configuration.
    joint_index: Option<Index>,
    /// Replica to which the leader is sending a snapshot.
    snapshot_target: Option<ReplicaId>,
}

#[derive(Clone, Copy, Debug)]
struct Candidate {
    node: NodeId,
    term: Term,
    is_elected: bool,
}

impl LeaderTracker {
    pub(crate) fn on_observation(&mut self, reporter: NodeId, observation: &Observation) {
        // A leader of an older term may report late that it leads; it has no followers.
        let Observation::Leads { term } = *observation else { return };
        if term < self.term {
            return;
        }
        self.changes += u64::from(self.term > Term(0) && term > self.term);
        (self.leader, self.term) = (Some(reporter), term);
        self.candidate = self.candidate.filter(|candidate| candidate.term > term);
        self.clear_activity();
    }

    /// Clears the leadership transfer and the snapshot transfer.
    fn clear_activity(&mut self) {
        (self.is_transferring, self.snapshot_target) = (false, None);
    }

    pub(crate) fn on_raft_event(&mut self, reporter: NodeId, point: RaftPoint) {
        let is_leader = self.leader == Some(reporter);
        if let RaftPoint::Elected { term } = point {
            self.elected = Some((reporter, term));
        }
        match point {
            RaftPoint::Campaigned { term } if self.is_newer(term) => {
                self.candidate = Some(Candidate { node: reporter, term, is_elected: false });
            }
            RaftPoint::Elected { term } if term > self.term => {
                self.candidate = Some(Candidate { node: reporter, term, is_elected: true });
            }
            RaftPoint::VoteGranted { .. } => self.last_voter = Some(reporter),
            // A restarted coordinator is no longer leader.
            RaftPoint::SteppedDown { .. } | RaftPoint::Recovered { .. } => {
                if is_leader {
                    self.leader = None;
                    self.clear_activity();
                }
                self.candidate = self.candidate.filter(|candidate| candidate.node != reporter);
            }
            RaftPoint::TransferBegan { .. } if is_leader => self.is_transferring = true,
            // A leader appends nothing during a transfer, so the transfer was aborted.
            RaftPoint::Appended { .. } if is_leader => self.is_transferring = false,
            RaftPoint::MembershipChanged { index, joint, .. }
                if self.joint_index.is_none_or(|old| index >= old) =>
            {
                self.joint_index = joint.then_some(index);
            }
            RaftPoint::Truncated { from } => {
                self.joint_index = self.joint_index.filter(|joint| *joint < from)
            }
            RaftPoint::SnapshotSent { to, .. } if is_leader => self.snapshot_target = Some(to),
            RaftPoint::SnapshotInstalled { .. } => self.snapshot_target = None,
            _ => {}
        }
    }

    /// Whether `term` is newer than the terms of the leader and of the candidate.
    fn is_newer(&self, term: Term) -> bool {
        term > self.term && self.candidate.is_none_or(|candidate| term > candidate.term)
    }

    /// Handles a fault that took effect: a crashed coordinator is neither leader nor candidate.
    pub(crate) fn on_fault(&mut self, fault: &Fault) {
        let dead = |coordinator: NodeId| match fault {
            Fault::Crash { node } => coordinator == *node,
            Fault::CrashMachine { machine } => coordinator.machine == *machine,
            _ => false,
        };
        if self.leader.is_some_and(dead) {
            self.leader = None;
            self.clear_activity();
        }
        self.candidate = self.candidate.filter(|candidate| !dead(candidate.node));
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.candidate {
            Some(Candidate { is_elected: true, .. }) => Phase::ElectedNotServing,
            Some(_) => Phase::Election,
            None if self.leader.is_none() => Phase::Election,
            None if self.is_transferring => Phase::Transferring,
            None if self.joint_index.is_some() => Phase::MembershipChange,
            None if self.snapshot_target.is_some() => Phase::SendingSnapshot,
            None => Phase::Serving,
        }
    }

    /// Returns the coordinator that is campaigning, or was elected and does not serve yet.
    pub(crate) fn candidate(&self) -> Option<NodeId> {
        self.candidate.map(|candidate| candidate.node)
    }
    /// Returns the coordinator that was elected and does not serve yet, or else the leader.
    pub(crate) fn new_leader(&self) -> Option<NodeId> {
        let elected = self.candidate.filter(|candidate| candidate.is_elected);
        elected.map(|candidate| candidate.node).or(self.leader)
    }
}
