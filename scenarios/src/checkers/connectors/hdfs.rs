//! Verifies, where the input lies in files that grow: that a file takes blocks only with the newest
//! lease, each where the last one ended (`single-writer`); that what was appended survives restarts
//! of the name node, and that readers see nothing else (`flushed-data`). Where files have a
//! temporary name until they are complete, only complete ones count: a new file begins where these
//! end.
//!
//! Does not verify: what is in the blocks. Their checksums tell, and the oracle.

use std::collections::BTreeMap;

use stormglass_engine::model::ids::Partition;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::growing::GrowingFileEvent;
use stormglass_format::scenario::Role;

use crate::checkers::checker::{Checker, Conditions, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject};

/// The folders of all partitions.
#[derive(Clone, Debug)]
pub(crate) struct GrowingFiles {
    folders: BTreeMap<Partition, Known>,
    /// Whether readers see complete files only.
    renames: bool,
}

/// What is known of a folder.
#[derive(Clone, Default, Debug)]
struct Known {
    /// The newest lease.
    lease: u32,
    /// One past the last record that was appended.
    end: u64,
    /// One past the last record of the files that were renamed.
    complete: u64,
}

impl Checker for GrowingFiles {
    const INVARIANTS: &[Invariant] = &[Invariant::SingleWriter, Invariant::FlushedData];

    fn new(run: &Conditions) -> Self {
        GrowingFiles { folders: BTreeMap::new(), renames: run.scenario.files.rename }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        let Observation::GrowingFile(told) = seen.what else { return };
        let (GrowingFileEvent::Leased { folder, .. }
        | GrowingFileEvent::Appended { folder, .. }
        | GrowingFileEvent::Recovered { folder, .. }
        | GrowingFileEvent::Located { folder, .. }
        | GrowingFileEvent::Created { folder, .. }
        | GrowingFileEvent::Completed { folder, .. }
        | GrowingFileEvent::FoundComplete { folder, .. }) = told;
        let known = self.folders.entry(folder).or_default();
        let Known { lease: newest, end, complete } = *known;
        let lost = |found, before| {
            let lost = ClusterFinding::AppendedLost { folder, end: found, before };
            (found < before).then_some(lost)
        };
        let finding = match told {
            GrowingFileEvent::Leased { lease, .. } => {
                known.lease = lease;
                None
            }
            GrowingFileEvent::Appended { lease, from, to, .. } => {
                known.end = end.max(to);
                if lease < newest {
                    Some(ClusterFinding::AppendedWithoutLease { folder, lease, newest })
                } else {
                    (from != end).then_some(ClusterFinding::AppendedElsewhere { folder, from, end })
                }
            }
            GrowingFileEvent::Recovered { end: found, .. } => {
                known.end = found;
                // A new temporary file replaces the last one, perhaps just before a crash.
                let is_replaced = self.renames && found == complete;
                lost(found, end).filter(|_| !is_replaced)
            }
            GrowingFileEvent::Located { task, to, .. } => {
                let end = if self.renames { complete } else { end };
                (to > end).then_some(ClusterFinding::ReadTooEarly { task, folder, to, end })
            }
            GrowingFileEvent::Created { lease, from, .. } => {
                (known.lease, known.end) = (lease, from);
                lost(from, complete)
            }
            GrowingFileEvent::Completed { lease, to, .. } => {
                known.complete = to;
                (lease < newest).then_some(ClusterFinding::AppendedWithoutLease {
                    folder,
                    lease,
                    newest,
                })
            }
            GrowingFileEvent::FoundComplete { end: found, .. } => {
                known.complete = found;
                (found < complete).then_some(ClusterFinding::RenameLost {
                    folder,
                    end: found,
                    before: complete,
                })
            }
        };
        if let Some(what) = finding {
            seen.report(Subject::Role(Role::Broker), what.of(seen.node), []);
        }
    }
}
