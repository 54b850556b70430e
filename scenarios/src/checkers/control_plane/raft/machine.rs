//! Verifies: that whatever replicas apply at a place is the same entry everywhere, the one that is
//! in the log and is committed; that each life applies in order, without gaps, from the beginning
//! or from behind a snapshot of its own (`state-machine-safety`).
//!
//! Does not verify: what applying an entry does.

use stormglass_engine::raft::{Index, Term};
use stormglass_sim::sorted::{SortedMap, SortedSet};

use crate::checkers::checker::Seen;
use crate::checkers::finding::{LogEntry, RaftFinding, Subject, Witness};

/// What was applied anywhere.
#[derive(Clone, Debug, Default)]
pub(crate) struct Machines {
    applied: SortedMap<Index, (Term, u64, Witness)>,
}

/// How far one replica has come.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// The last entry applied in this life.
    last: Option<Index>,
    /// The last places of snapshots that a life may begin behind.
    snapshots: SortedSet<Index>,
    /// A leader's snapshot, which this life may go on behind.
    installed: Option<Index>,
}

impl Progress {
    /// A new life begins.
    pub(crate) fn recovered(&mut self) {
        self.last = None;
        self.installed = None;
    }
    /// It has a snapshot of its own.
    pub(crate) fn compacted(&mut self, index: Index) {
        self.snapshots.insert(index);
    }
    /// It got a snapshot.
    pub(crate) fn installed(&mut self, index: Index) {
        self.snapshots.insert(index);
        self.installed = Some(index);
    }

    /// Takes note that an entry is applied. False if it is not the next one.
    fn applies(&mut self, index: Index) -> bool {
        let before = Index(index.0.saturating_sub(1));
        let behind_snapshot = match self.last {
            None => before == Index(0) || self.snapshots.contains(&before),
            Some(_) => self.installed == Some(before),
        };
        let is_next = behind_snapshot || self.last == Some(before);
        if behind_snapshot {
            self.installed = None;
        }
        self.last = Some(index);
        is_next
    }
}

impl Machines {
    /// A replica applies an entry.
    pub(crate) fn applies(
        &mut self,
        (index, term, print): (Index, Term, u64),
        progress: &mut Progress,
        seen: &mut Seen<'_>,
    ) {
        let (replica, entry, after) = (seen.node, LogEntry { index, term }, progress.last);
        if !progress.applies(index) {
            let what = RaftFinding::AppliedOutOfOrder { entry, after }.of(replica);
            seen.report(Subject::COORDINATOR, what, []);
        }
        let (of, known, first) = *self.applied.entry(index).or_insert((term, print, **seen));
        if (of, known) != (term, print) {
            let what = RaftFinding::AppliedDifferently { entry, first: of }.of(replica);
            seen.report(Subject::COORDINATOR, what, [first]);
        }
    }
}
