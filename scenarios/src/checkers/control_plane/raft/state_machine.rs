//! Verifies that all replicas apply the same committed entry at each index, and that each
//! incarnation applies entries in order and without gaps, starting at the beginning or after one of
//! its snapshots (`state-machine-safety`).
//!
//! Does not verify: the effect of applying an entry. `linearizable` does for registers, `fencing`
//! for generations, `restore-latest` for checkpoints, and `rebalance` for goals.

use stormglass_cluster::raft::{Index, Term};
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_verdict::finding::{LogEntry, RaftFinding, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

/// The first entry that any replica applied at each index.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedEntries {
    applied: SortedMap<Index, (Term, u64, Witness)>,
}

/// Position of one replica's state machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct ApplyProgress {
    /// Last index applied in the current incarnation.
    last: Option<Index>,
    /// Last indexes of the snapshots from which an incarnation may start.
    snapshots: SortedSet<Index>,
    /// Last index of a snapshot from the leader, to which the current incarnation may skip.
    installed: Option<Index>,
}

impl ApplyProgress {
    pub(crate) fn on_recovered(&mut self) {
        self.last = None;
        self.installed = None;
    }
    /// Records a snapshot that the replica took itself.
    pub(crate) fn on_compacted(&mut self, index: Index) {
        self.snapshots.insert(index);
    }
    /// Records a snapshot received from the leader.
    pub(crate) fn on_installed(&mut self, index: Index) {
        self.snapshots.insert(index);
        self.installed = Some(index);
    }

    /// Records an applied index. Returns false if it is not the next one.
    fn advance(&mut self, index: Index) -> bool {
        let before = Index(index.0.saturating_sub(1));
        let follows_snapshot = match self.last {
            None => before == Index(0) || self.snapshots.contains(&before),
            Some(_) => self.installed == Some(before),
        };
        let is_next = follows_snapshot || self.last == Some(before);
        if follows_snapshot {
            self.installed = None;
        }
        self.last = Some(index);
        is_next
    }
}

impl AppliedEntries {
    /// Checks that a replica applies the next index, and the same entry as the first replica that
    /// applied this index.
    pub(crate) fn on_applied(
        &mut self,
        index: Index,
        term: Term,
        fingerprint: u64,
        progress: &mut ApplyProgress,
        event: &mut CheckedEvent<'_>,
    ) {
        let (replica, entry, after) = (event.node, LogEntry { index, term }, progress.last);
        if !progress.advance(index) {
            let finding = RaftFinding::AppliedOutOfOrder { entry, after }.for_replica(replica);
            event.report(Subject::COORDINATOR, finding, []);
        }
        let (first_term, first_fingerprint, first) =
            *self.applied.entry(index).or_insert((term, fingerprint, **event));
        if (first_term, first_fingerprint) != (term, fingerprint) {
            let finding =
                RaftFinding::AppliedDifferently { entry, first: first_term }.for_replica(replica);
            event.report(Subject::COORDINATOR, finding, [first]);
        }
    }
}
