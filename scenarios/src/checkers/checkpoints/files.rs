//! Verifies: that what a task has written for a checkpoint is durable when it acknowledges it; that
//! each file of a retained checkpoint lies on some store, unless faults destroyed every copy; and,
//! while stores and coordinators are free of faults, that a lost or damaged replica is replaced:
//! soon if it was reported, else as soon as the stores have verified all of theirs
//! (`durable-files`).

use stormglass_engine::coordinator::file_copies::VERIFIED_PER_SECOND;
use stormglass_engine::model::ids::{CheckpointId, TaskId};
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::files::FileEvent;
use stormglass_format::budget::Proof;
use stormglass_format::scenario::Role;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Bandwidth;

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// A coordinator looks, a copy is ordered, read, sent and synced.
const COPYING: Span = Span::millis(300);

/// Data, name and folder of the copy, and what others have begun before.
const SYNCS: u64 = 8;
const MIB: u64 = 1 << 20;

/// What a look at the disks of the stores shows of a file.
#[derive(Clone, Debug)]
pub(crate) enum FileLook {
    /// A task acknowledged a checkpoint, and this store has a file of it that is not durable.
    NotDurable(CheckpointId, TaskId, NodeId),
    /// A checkpoint has completed that names this store for a file which the store does not have.
    Missing(CheckpointId, TaskId, NodeId),
    /// No store has a file of a retained checkpoint any more. It was destroyed as the proof says.
    Gone(Proof),
    /// Fewer stores have a file of a retained checkpoint than should.
    Short(CheckpointId, TaskId),
}

/// Lost and damaged replicas that were not replaced.
#[derive(Clone, Debug)]
pub(crate) struct Files {
    patience: Span,
    /// After this time a replica has been verified, unless others are due: one at each look of the
    /// coordinator.
    verified_after: Span,
    monitor_interval: Span,
    /// How long a copy may take for each mebibyte, and the largest checkpoint in mebibytes.
    copied: Span,
    largest: u64,
    /// How long a store needs to sync a copy, and the number of files that lack one.
    synced: Span,
    missing: u64,
    /// The number of checkpoints that are kept.
    retained: u64,
    /// The leading coordinator.
    leader: Option<Witness>,
    /// Files with too few intact replicas, and since when.
    short: SortedMap<(CheckpointId, TaskId), Instant>,
    /// A new generation ends copies that were ordered before it: they begin anew.
    granted: Instant,
    flawed: Vec<(NodeId, CheckpointId, TaskId, Witness)>,
}

impl Checker for Files {
    const INVARIANTS: &[Invariant] = &[Invariant::DurableFiles];

    fn new(run: &Conditions) -> Self {
        let monitor_interval = run.scenario.cluster.monitor_interval;
        let (network, disk) = (&run.scenario.network, run.scenario.disk.bandwidth);
        let takes = |speed: Bandwidth| Span::secs(1).scale(MIB, speed.0.max(1));
        let answers = (network.latency.max + network.between_zones) * 2;
        let packets = MIB / run.scenario.store.packet.0.max(1) + 1;
        let sent = network.bandwidth.map_or(Span::ZERO, takes) + answers * packets;
        Files {
            // Others use the devices, too.
            copied: (takes(disk) * 2 + sent) * 3,
            largest: 0,
            retained: u64::from(run.scenario.checkpoint.retained),
            patience: monitor_interval + COPYING,
            synced: run.scenario.disk.sync * SYNCS,
            missing: 0,
            // Once the disk may fail to read it.
            verified_after: run.scenario.store.lost_after * 2,
            monitor_interval,
            leader: None,
            short: SortedMap::new(),
            granted: Instant::ZERO,
            flawed: Vec::new(),
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Files(FileEvent::Flawed { store, checkpoint, task }) => {
                self.flawed.push((store, checkpoint, task, **seen));
            }
            Observation::Granted { .. } => self.granted = seen.at,
            Observation::CheckpointCompleted { bytes, .. } => {
                self.largest = self.largest.max(bytes / MIB);
            }
            // A new leader has not heard of it.
            Observation::Leads { .. } => {
                self.flawed.clear();
                self.leader = Some(**seen);
            }
            _ => {}
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let is_short = |checkpoint: CheckpointId, task: TaskId| {
            let short = |file: &FileLook| match file {
                FileLook::Short(of, by) => (*of, *by) == (checkpoint, task),
                _ => false,
            };
            look.files.iter().any(short)
        };
        // A store that has lost all of its files gets them one after the other.
        self.missing = match look.files.len() as u64 {
            0 => 0,
            files => self.missing.max(files),
        };
        // What replaces a replica may be damaged by a later fault, and has to be reported again. So
        // has what a coordinator knew that was struck: the next one may not be elected yet.
        self.flawed.retain(|(_, checkpoint, task, seen)| {
            let calm = look.stores_calm_since.max(look.calm_since(seen.node));
            is_short(*checkpoint, *task) && seen.at >= calm
        });
        for &(store, checkpoint, task, seen) in &self.flawed {
            let waited = look.now.since(seen.at.max(self.granted).max(look.quorum_since));
            let patience = self.patience + self.copying();
            if waited > patience {
                let waited = patience;
                let what = ClusterFinding::ReplicaNotReplaced { checkpoint, task, waited };
                findings.report(Subject::COORDINATOR, what.of(store), [seen]);
            }
        }
        self.look_at_unreported(look, findings);
    }
}

impl Files {
    /// How long it may take to copy all files that lack a replica.
    fn copying(&self) -> Span {
        self.copied * self.largest + self.synced * (self.missing + 1)
    }

    /// Looks at losses that nobody may have noticed.
    fn look_at_unreported(&mut self, look: &Look<'_>, findings: &mut Findings) {
        let before = std::mem::take(&mut self.short);
        for file in &look.files {
            if let FileLook::Short(checkpoint, task) = *file {
                let since = before.get(&(checkpoint, task)).copied().unwrap_or(look.now);
                self.short.insert((checkpoint, task), since);
            }
        }
        let Some(leader) = self.leader else { return };
        let verified = Span::secs(1).scale(self.largest * MIB, VERIFIED_PER_SECOND);
        let patience = self.verified_after
            + self.monitor_interval * look.files_kept
            + self.patience
            + verified * (self.retained + 1)
            + self.copying();
        let calm = leader.at.max(self.granted).max(look.quorum_since).max(look.stores_calm_since);
        for (&(checkpoint, task), &since) in self.short.iter() {
            let waited = look.now.since(since.max(calm));
            if waited > patience {
                let what = ClusterFinding::TooFewReplicas { checkpoint, task, waited };
                findings.report(Subject::COORDINATOR, what.of(leader.node), [leader]);
            }
        }
    }

    /// A file was acknowledged that a store does not have, or not durably.
    pub(crate) fn not_durable(file: &FileLook, findings: &mut Findings) {
        let what = match *file {
            FileLook::NotDurable(checkpoint, task, store) => {
                ClusterFinding::FileNotDurable { checkpoint, task }.of(store)
            }
            FileLook::Missing(checkpoint, task, store) => {
                ClusterFinding::ReplicaMissing { checkpoint, task }.of(store)
            }
            FileLook::Gone(_) | FileLook::Short(..) => return,
        };
        findings.report(Subject::Role(Role::Store), what, []);
    }

    /// No store has a file, and there is no proof that faults destroyed it.
    pub(crate) fn gone(proof: &Proof, findings: &mut Findings) {
        if let Proof::Checkpoint { checkpoint, file, holders, .. } = proof
            && let Some(store) = holders.first()
        {
            let (checkpoint, file) = (CheckpointId(*checkpoint), file.clone());
            let what = ClusterFinding::FileGone { checkpoint, file }.of(*store);
            findings.report(Subject::Role(Role::Store), what, []);
        }
    }
}
