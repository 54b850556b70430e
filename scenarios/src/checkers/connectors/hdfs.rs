//! Verifies, if the input is stored in growing files:
//!
//! * A file accepts blocks only under the newest lease, each starting where the last one ended
//!   (`single-writer`).
//! * Appended records survive restarts of the name node, and readers see no others
//!   (`flushed-data`).
//! * A new file begins when the previous one holds `records` records (`service-rules`).
//!
//! If files have a temporary name until they are complete, only complete files count, and a new
//! file begins where they end.
//!
//! A download verifies the checksum of a block. The connector checks the period of leases. Does not
//! verify that deleted blocks are freed: no record depends on that.
//!
//! Each input partition is a *folder* of files, and positions are record offsets in that partition.

use stormglass_api::ids::Partition;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::hdfs::GrowingFileEvent;
use stormglass_connectors::hdfs::name_node::GrowingFileSettings;
use stormglass_format::scenario::Role;
use stormglass_sim::sorted::SortedMap;
use stormglass_verdict::finding::{ClusterFinding, Invariant, Subject};
use stormglass_verdict::report::CheckedEvent;

use crate::checkers::checker::{Checker, RunDescription};
use crate::checkers::succession::Succession;

/// Tracks the lease and length of each partition's folder.
#[derive(Clone, Debug)]
pub(crate) struct GrowingFilesChecker {
    folders: SortedMap<Partition, FolderState>,
    /// Whether readers see complete files only.
    renames: bool,
    records_per_file: u64,
}

#[derive(Clone, Default, Debug)]
struct FolderState {
    lease: u32,
    /// One past the last record that was appended.
    end: u64,
    /// One past the last record of the files that were renamed.
    completed_end: u64,
    /// First record that was appended under the newest lease.
    lease_start: Option<u64>,
}

impl Checker for GrowingFilesChecker {
    const INVARIANTS: &[Invariant] =
        &[Invariant::SingleWriter, Invariant::FlushedData, Invariant::ServiceRules];

    fn new(run: &RunDescription) -> Self {
        let files: GrowingFileSettings = run.scenario.cluster.settings_of(Role::Broker);
        GrowingFilesChecker {
            folders: SortedMap::new(),
            renames: files.rename,
            records_per_file: files.records.into(),
        }
    }

    fn succeed(&mut self, old: Self, _: &Succession) {
        *self = old;
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        let Observation::GrowingFile(file_event) = event.observation else { return };
        let (GrowingFileEvent::Leased { folder, .. }
        | GrowingFileEvent::Appended { folder, .. }
        | GrowingFileEvent::Recovered { folder, .. }
        | GrowingFileEvent::Located { folder, .. }
        | GrowingFileEvent::Created { folder, .. }
        | GrowingFileEvent::Completed { folder, .. }
        | GrowingFileEvent::FoundComplete { folder, .. }) = file_event;
        let state = self.folders.entry(folder).or_default();
        let FolderState { lease: newest, end, completed_end, .. } = *state;
        // Returns a finding if the folder ends at `reported_end`, short of its earlier end
        // `before`.
        let check_loss = |reported_end, before| {
            let finding = ClusterFinding::AppendedLost { folder, end: reported_end, before };
            (reported_end < before).then_some(finding)
        };
        let finding = match file_event {
            GrowingFileEvent::Leased { lease, .. } => {
                (state.lease, state.lease_start) = (lease, None);
                None
            }
            GrowingFileEvent::Appended { lease, from, to, .. } => {
                state.end = end.max(to);
                let first = *state.lease_start.get_or_insert(from);
                // The file that was begun under this lease must end at the next multiple of the
                // file length.
                let file_end = (first + 1).next_multiple_of(self.records_per_file);
                if lease < newest {
                    Some(ClusterFinding::AppendedWithoutLease { folder, lease, newest })
                } else if from != end {
                    Some(ClusterFinding::AppendedElsewhere { folder, from, end })
                } else {
                    (to > file_end).then_some(ClusterFinding::FileTooLong { folder, end: file_end })
                }
            }
            GrowingFileEvent::Recovered { end: reported_end, .. } => {
                state.end = reported_end;
                // A new temporary file replaces the last one, perhaps just before a crash.
                let is_replaced = self.renames && reported_end == completed_end;
                check_loss(reported_end, end).filter(|_| !is_replaced)
            }
            GrowingFileEvent::Located { task, to, .. } => {
                let end = if self.renames { completed_end } else { end };
                (to > end).then_some(ClusterFinding::ReadTooEarly { task, folder, to, end })
            }
            GrowingFileEvent::Created { lease, from, .. } => {
                (state.lease, state.end, state.lease_start) = (lease, from, None);
                check_loss(from, completed_end)
            }
            GrowingFileEvent::Completed { lease, to, .. } => {
                state.completed_end = to;
                let finding = ClusterFinding::AppendedWithoutLease { folder, lease, newest };
                (lease < newest).then_some(finding)
            }
            GrowingFileEvent::FoundComplete { end: reported_end, .. } => {
                state.completed_end = reported_end;
                let finding =
                    ClusterFinding::RenameLost { folder, end: reported_end, before: completed_end };
                (reported_end < completed_end).then_some(finding)
            }
        };
        if let Some(finding) = finding {
            event.report(Subject::Role(Role::Broker), finding.for_process(event.node), []);
        }
    }
}
