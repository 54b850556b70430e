//! Verifies: that a checkpoint is given up as unreadable only when no store has a sound copy of one
//! of its files, and faults destroyed those that there were (`restore-latest`); that what is
//! missing at the end of the lull is missing because something is proved to be gone for good
//! (`progress`). A proof excuses exactly what it is about: never another checkpoint, never a broken
//! safety invariant.
//!
//! Does not verify: that the disks are as a proof says. Whoever drives the run looks at them.

use stormglass_engine::model::ids::CheckpointId;
use stormglass_engine::observation::Observation;
use stormglass_engine::raft::RaftPoint;
use stormglass_format::budget::{COORDINATOR_LOG, Destroyed, Proof, RECEIVER_LOG, quorum};
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedSet;

use crate::checkers::checker::{Checker, Conditions, Findings, Inflicted, Seen};
use crate::checkers::finding::{Finding, Invariant, Subject, Violation, Witness};
use crate::checkers::pending::Standstill;

/// What was given up, and what was proved.
#[derive(Clone, Debug)]
pub(crate) struct Excuses {
    coordinators: Vec<NodeId>,
    stores: Vec<NodeId>,
    receiver: NodeId,
    /// Whether a fault has struck that destroys durable data.
    destroyed: bool,
    /// How many voted: in every membership that was in force anywhere.
    voters: SortedSet<usize>,
    /// Checkpoints that were given up.
    claims: Vec<(CheckpointId, Witness)>,
    proofs: Vec<Proof>,
}

impl Checker for Excuses {
    const INVARIANTS: &[Invariant] = &[Invariant::RestoreLatest];

    fn new(run: &Conditions) -> Self {
        let coordinators = run.coordinators.clone();
        Excuses {
            voters: SortedSet::from_iter([coordinators.len()]),
            coordinators,
            stores: run.stores.clone(),
            receiver: run.receiver,
            destroyed: false,
            claims: Vec::new(),
            proofs: Vec::new(),
        }
    }

    fn on_fault(&mut self, inflicted: &Inflicted) {
        self.destroyed = inflicted.destroyed;
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            // A replica says how many vote; it does not say who.
            Observation::Raft(RaftPoint::MembershipChanged { voters, .. }) => {
                self.voters.insert(voters.into());
            }
            Observation::CheckpointUnreadable { checkpoint } if self.destroyed => {
                self.claims.push((checkpoint, **seen));
            }
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        for (checkpoint, seen) in &self.claims {
            if self.of_checkpoint(*checkpoint, *seen).is_none() {
                let what = Finding::CheckpointReadable { checkpoint: *checkpoint };
                let (subject, events) = (Subject::COORDINATOR, vec![*seen]);
                findings.raise(Violation { subject, finding: what, at: seen.at, events });
            }
        }
    }
}

impl Excuses {
    /// Takes a sound proof that something is gone.
    pub(crate) fn accept(&mut self, proof: Proof) {
        self.proofs.push(proof);
    }

    /// Whether a proof follows from what was destroyed.
    pub(crate) fn is_sound(&self, proof: &Proof) -> bool {
        let Excuses { coordinators, stores, receiver, .. } = self;
        match proof {
            Proof::Quorum { logs, .. } => {
                let gone = |node: &&NodeId| logs.iter().any(|log| log.node == **node);
                let left = coordinators.iter().filter(|node| !gone(node)).count();
                // Whoever they are: those that are left may all be among them.
                let stuck = |voters: &usize| left.min(*voters) < quorum(*voters);
                logs.iter().all(|log| log.file.0 == COORDINATOR_LOG)
                    && self.voters.iter().all(stuck)
            }
            Proof::Checkpoint { file, holders, copies, .. } => {
                let lost = |holder| copies.iter().any(|copy: &Destroyed| copy.node == holder);
                !holders.is_empty()
                    && holders.iter().all(|holder| stores.contains(holder) && lost(*holder))
                    && copies.iter().all(|copy| copy.file == *file)
            }
            Proof::Outputs { log } => log.node == *receiver && log.file.0 == RECEIVER_LOG,
            Proof::Assumption { outage, timeout } => outage >= timeout,
        }
    }

    fn of_checkpoint(&self, wanted: CheckpointId, by: Witness) -> Option<&Proof> {
        self.proofs.iter().find(|proof| match proof {
            Proof::Checkpoint { checkpoint, copies, .. } => {
                *checkpoint == wanted.0 && copies.iter().all(|copy| copy.at <= by.at)
            }
            _ => false,
        })
    }

    /// Why a run cannot go on: a quorum is gone, or the only copy of something.
    pub(crate) fn of_standstill(&self, what: &Standstill) -> Option<&Proof> {
        let receiver_fails = what.failing.is_some_and(|failing| failing.role == Role::Receiver);
        self.proofs.iter().find(|proof| match proof {
            Proof::Quorum { .. } => true,
            // There is no other copy of its log.
            Proof::Outputs { .. } => receiver_fails,
            _ => false,
        })
    }

    /// Why the checkpoints that were given up are gone.
    pub(crate) fn of_checkpoints(&self) -> Vec<Proof> {
        let proofs = self.claims.iter().filter_map(|(id, seen)| self.of_checkpoint(*id, *seen));
        proofs.cloned().collect()
    }
}
