//! Reports each checkpoint that is declared unreadable (`restore-latest`). Its excuse needs a proof
//! that faults destroyed every copy of one of its files. Also tells which proofs of data loss are
//! sound. A proof excuses only the loss that it names.
//!
//! Does not verify: that the disks match a proof. `run::inspect::loss_proofs` builds each proof
//! from the disks.

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::model::file_names::INPUT_DIR;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::raft::RaftPoint;
use stormglass_format::budget::{COORDINATOR_LOG, DestroyedCopy, LossProof, quorum, service_log};
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::Instant;
use stormglass_verdict::evidence::Evidence;
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{Finding, Invariant, Subject, Violation, Witness};
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, FaultEffects, Frequent, RunDescription};

pub(crate) const CHECKPOINT_DESTROYED: Excuse = Excuse {
    name: "checkpoint-destroyed",
    covers: &[Invariant::RestoreLatest],
    rule: "A job falls back to an older checkpoint if a file of the newest has no intact copy. \
           This covers only that checkpoint. Its records count under `destroyed-checkpoint`.",
    effect: Effect::Permitted(|violation, findings| match violation.finding {
        Finding::CheckpointReadable { checkpoint } => {
            proof_for(&findings.evidence, checkpoint, violation.at).is_some()
        }
        _ => false,
    }),
};

/// Returns a proof that a file of a checkpoint had lost all its copies by the time `at`.
fn proof_for(evidence: &Evidence, wanted: CheckpointId, at: Instant) -> Option<&LossProof> {
    evidence.all().find(|proof| match proof {
        LossProof::Checkpoint { checkpoint, copies, .. } => {
            *checkpoint == wanted.0 && copies.iter().all(|copy| copy.at <= at)
        }
        _ => false,
    })
}

/// Matches checkpoints that were declared unreadable with proofs of data loss.
#[derive(Clone, Debug)]
pub(crate) struct LossProofs {
    coordinators: Vec<NodeId>,
    stores: Vec<NodeId>,
    /// The sink system and the services that sinks write to, each with the path of its log.
    output_logs: Vec<(NodeId, String)>,
    /// Without that, the barrier checker reports an unreadable checkpoint at once.
    is_store_damaged: bool,
    /// Number of voters in each membership that any replica has used.
    voter_counts: SortedSet<usize>,
    unreadable: Vec<(CheckpointId, Witness)>,
    /// The common start of the paths of each partition in which a source has met a bad copy.
    flawed_inputs: SortedSet<String>,
}

impl Checker for LossProofs {
    const INVARIANTS: &[Invariant] = &[Invariant::RestoreLatest];
    const READS: &[Frequent] = &[Frequent::Raft];

    fn new(run: &RunDescription) -> Self {
        let (coordinators, topology) = (run.coordinators.clone(), &run.dataflow.topology);
        let mut output_logs = vec![(run.sink_system, service_log(Role::SinkSystem.name()))];
        for service in topology.sinks().filter_map(|sink| sink.service) {
            // With several processes, one log need not be the only copy.
            if let Some(&[node]) = run.services.0.get(usize::from(service.0)).map(Vec::as_slice) {
                output_logs.push((node, service_log(&topology.service(service).name)));
            }
        }
        LossProofs {
            voter_counts: SortedSet::from_iter([coordinators.len()]),
            coordinators,
            stores: run.stores.clone(),
            output_logs,
            is_store_damaged: false,
            unreadable: Vec::new(),
            flawed_inputs: SortedSet::new(),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.is_store_damaged = effects.is_store_damaged;
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            // A replica reports the number of voters, not their identities.
            Observation::Raft(RaftPoint::MembershipChanged { voters, .. }) => {
                self.voter_counts.insert(voters.into());
            }
            Observation::Files(FileEvent::InputFlawed { partition, .. }) => {
                self.flawed_inputs.insert(format!("{INPUT_DIR}{}-", partition.0));
            }
            Observation::CheckpointUnreadable { checkpoint } if self.is_store_damaged => {
                self.unreadable.push((checkpoint, **event));
            }
            _ => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        for (checkpoint, seen) in &self.unreadable {
            let finding = Finding::CheckpointReadable { checkpoint: *checkpoint };
            let subject = Subject::COORDINATOR;
            findings.raise(Violation { subject, finding, at: seen.at, events: vec![*seen] });
        }
    }
}

impl LossProofs {
    /// Whether the destroyed files that a proof lists imply the loss that it claims.
    pub(crate) fn is_sound(&self, proof: &LossProof) -> bool {
        let LossProofs { coordinators, stores, output_logs, .. } = self;
        match proof {
            LossProof::Quorum { logs, .. } => {
                let is_destroyed = |node: &&NodeId| logs.iter().any(|log| log.node == **node);
                let survivors = coordinators.iter().filter(|node| !is_destroyed(node)).count();
                // The voters are unknown, so assume that all survivors are voters.
                let lacks_quorum = |voters: &usize| survivors.min(*voters) < quorum(*voters);
                logs.iter().all(|log| log.file.0 == COORDINATOR_LOG)
                    && self.voter_counts.iter().all(lacks_quorum)
            }
            LossProof::Core { .. } => true,
            LossProof::Checkpoint { file, holders, copies, .. } => {
                let lost = |holder| copies.iter().any(|copy: &DestroyedCopy| copy.node == holder);
                !holders.is_empty()
                    && holders.iter().all(|holder| stores.contains(holder) && lost(*holder))
                    && copies.iter().all(|copy| copy.file == *file)
            }
            // A file that no source misses holds up nothing.
            LossProof::Input { copies } => copies
                .iter()
                .any(|copy| self.flawed_inputs.iter().any(|start| copy.file.0.starts_with(start))),
            LossProof::Outputs { log } => {
                output_logs.iter().any(|(node, file)| log.node == *node && log.file.0 == *file)
            }
            LossProof::Assumption { outage, timeout } => outage >= timeout,
        }
    }

    /// Returns the proofs for the checkpoints that were declared unreadable.
    pub(crate) fn for_checkpoints(&self, evidence: &Evidence) -> Vec<LossProof> {
        let unreadable = self.unreadable.iter();
        unreadable.filter_map(|(id, seen)| proof_for(evidence, *id, seen.at)).cloned().collect()
    }
}
