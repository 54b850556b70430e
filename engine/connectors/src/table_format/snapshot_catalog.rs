//! The catalog service of the table sink: stores the tables' snapshots and data files.
//!
//! As in Iceberg or Paimon, a *snapshot* is a commit that adds data files to a table and makes
//! their rows visible. A commit succeeds only if no other snapshot was added since its writer read
//! the metadata.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, ComponentId, Generation, TaskId};
use stormglass_cluster::cluster::deployments::{Deployments, deployment_of};
use stormglass_cluster::connector::durable::{ExternalSystem, SystemContext};
use stormglass_cluster::connector::output::SinkRecord;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::service::MessageBody;
use stormglass_cluster::services::locks::row_lock;
use stormglass_sim::sorted::SortedMap;

use super::bugs;
use super::checker::SnapshotAdded;

/// Name of a data file: its writer, and its number among that writer's files.
pub(super) type DataFile = (TaskId, Generation, u32);

#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct FileRow {
    pub(super) record: SinkRecord,
    pub(super) is_deletion: bool,
}

fn records(rows: &[FileRow]) -> Vec<SinkRecord> {
    rows.iter().map(|row| row.record.clone()).collect()
}

/// A commit of files to a table.
#[derive(Clone, Debug, Encode, Decode)]
pub(super) struct TableSnapshot {
    /// Identity of the writer, which outlives restarts.
    pub(super) writer: TaskId,
    /// Id of the job that has made the commit.
    pub(super) job_id: u16,
    /// Newest checkpoint whose files are included.
    pub(super) checkpoint: CheckpointId,
    pub(super) files: Vec<DataFile>,
}

#[derive(Clone, Debug, Encode, Decode)]
pub(super) enum CatalogRequest {
    WriteFile {
        name: DataFile,
        rows: Vec<FileRow>,
    },
    /// Asks for a reply when the earlier files are durable. A fenced writer gets none, because its
    /// merges were dropped.
    Flush((TaskId, Generation), CheckpointId),
    /// Reads the metadata of a table.
    Load {
        table: ComponentId,
        writer: TaskId,
        job_id: u16,
    },
    /// Adds a snapshot if the table still has `base` snapshots. Replies with the metadata.
    Commit {
        table: ComponentId,
        base: u32,
        snapshot: TableSnapshot,
    },
    /// Fences the writer's older generations, and deletes their files that no snapshot has.
    RemoveOrphans {
        table: ComponentId,
        writer: TaskId,
        generation: Generation,
    },
    /// Applies rows by key at once. A fenced writer gets no reply.
    Merge {
        table: ComponentId,
        writer: (TaskId, Generation),
        rows: Vec<FileRow>,
    },
}

impl MessageBody for CatalogRequest {
    fn size(&self) -> u64 {
        match self {
            CatalogRequest::WriteFile { rows, .. } | CatalogRequest::Merge { rows, .. } => {
                rows.iter().map(|row| row.record.size()).sum()
            }
            _ => 24,
        }
    }
}

#[derive(Clone, Copy, Debug, Encode)]
pub(super) enum CatalogReply {
    Progress(SinkProgress),
    /// The number of snapshots of a table, and the checkpoint in the writer's latest one.
    Metadata {
        snapshots: u32,
        last_checkpoint: Option<CheckpointId>,
    },
}

impl MessageBody for CatalogReply {}

#[derive(Clone, Debug)]
pub(super) struct TableCatalog {
    deployments: Deployments,
    commits_by_job_id: bool,
    files: BTreeMap<DataFile, Vec<FileRow>>,
    /// The visible rows that have a key, by table and key.
    merged: BTreeMap<(ComponentId, u64), SinkRecord>,
    /// The newest generation of each writer.
    writers: SortedMap<TaskId, Generation>,
    /// Snapshots of each table, oldest first.
    tables: SortedMap<ComponentId, Vec<TableSnapshot>>,
}

/// Returns the checkpoint in the latest snapshot of a writer, in any job unless one is given.
fn last_commit(
    snapshots: &[TableSnapshot],
    writer: TaskId,
    job_id: Option<u16>,
) -> Option<CheckpointId> {
    let mut by_writer = snapshots.iter().filter(|snapshot| snapshot.writer == writer);
    let latest = by_writer.rfind(|snapshot| job_id.is_none_or(|id| id == snapshot.job_id));
    latest.map(|snapshot| snapshot.checkpoint)
}

impl TableCatalog {
    pub(super) fn new(deployments: Deployments, commits_by_job_id: bool) -> Self {
        let (files, merged, writers, tables) = Default::default();
        TableCatalog { deployments, commits_by_job_id, files, merged, writers, tables }
    }

    fn snapshots(&self, table: ComponentId) -> &[TableSnapshot] {
        self.tables.get(&table).map_or(&[], Vec::as_slice)
    }

    fn metadata(&self, table: ComponentId, writer: TaskId, job_id: u16) -> CatalogReply {
        let snapshots = self.snapshots(table);
        let last_checkpoint =
            last_commit(snapshots, writer, self.commits_by_job_id.then_some(job_id));
        CatalogReply::Metadata { snapshots: snapshots.len() as u32, last_checkpoint }
    }

    fn rows_of<'a>(&self, files: impl Iterator<Item = &'a DataFile>) -> Vec<FileRow> {
        files.filter_map(|name| self.files.get(name)).flatten().cloned().collect()
    }

    /// Whether a newer generation of this writer, or any writer of a later deployment, has opened
    /// the catalog.
    fn is_fenced(&self, (task, generation): (TaskId, Generation)) -> bool {
        let is_later_job = |other: &Generation| deployment_of(*other) > deployment_of(generation);
        self.writers.get(&task) > Some(&generation) || self.writers.values().any(is_later_job)
    }

    fn add_snapshot(&mut self, table: ComponentId, new: TableSnapshot, cx: &mut SystemContext) {
        let mut rows = self.rows_of(new.files.iter());
        cx.publish(&records(&rows));
        if rows.iter().any(|row| row.record.id.has_key()) && cx.bug(bugs::FILES_MERGED_BACKWARDS) {
            rows = self.rows_of(new.files.iter().rev());
        }
        self.merge(table, rows, cx);
        self.tables.entry(table).or_default().push(new);
    }

    /// Upserts or deletes the rows that have a key.
    fn merge(&mut self, table: ComponentId, rows: Vec<FileRow>, cx: &mut SystemContext) {
        for row in rows.into_iter().filter(|row| row.record.id.has_key()) {
            let key = (table, row.record.id.key);
            if !row.is_deletion {
                self.merged.insert(key, row.record);
            } else if !cx.bug(bugs::DELETES_NOT_MERGED) {
                self.merged.remove(&key);
            }
        }
    }
}

impl ExternalSystem for TableCatalog {
    type Request = CatalogRequest;
    type Reply = CatalogReply;

    fn apply(&mut self, request: CatalogRequest, cx: &mut SystemContext) -> Option<CatalogReply> {
        Some(match request {
            CatalogRequest::WriteFile { name, rows } => {
                cx.stage(&records(&rows));
                let progress = SinkProgress::Accepted(rows.len() as u32);
                assert!(self.files.insert(name, rows).is_none(), "a data file is written once");
                CatalogReply::Progress(progress)
            }
            CatalogRequest::Flush(writer, _) if self.is_fenced(writer) => return None,
            CatalogRequest::Flush(_, id) => CatalogReply::Progress(SinkProgress::Flushed(id)),
            CatalogRequest::Load { table, writer, job_id } => self.metadata(table, writer, job_id),
            CatalogRequest::Commit { table, base, snapshot } => {
                let TableSnapshot { writer, job_id, checkpoint, .. } = snapshot;
                if self.snapshots(table).len() == base as usize {
                    let generation = snapshot.files[0].1;
                    cx.report(&SnapshotAdded {
                        snapshot: base + 1,
                        writer,
                        generation,
                        checkpoint,
                    });
                    self.add_snapshot(table, snapshot, cx);
                }
                self.metadata(table, writer, job_id)
            }
            CatalogRequest::Merge { writer, .. } if self.is_fenced(writer) => return None,
            CatalogRequest::Merge { table, rows, .. } => {
                let progress = SinkProgress::Accepted(rows.len() as u32);
                cx.publish(&records(&rows));
                self.merge(table, rows, cx);
                CatalogReply::Progress(progress)
            }
            CatalogRequest::RemoveOrphans { table, writer, generation } => {
                let newest = self.writers.entry(writer).or_insert(generation);
                *newest = generation.max(*newest);
                let listed = self.snapshots(table).iter().flat_map(|snapshot| &snapshot.files);
                let committed: BTreeSet<DataFile> = listed.copied().collect();
                self.files.retain(|name, rows| {
                    let (owner, written_in, _) = *name;
                    let is_orphan = !committed.contains(name)
                        && self.deployments.succeeds((writer, generation), (owner, written_in));
                    if is_orphan {
                        cx.abort(&records(rows));
                    }
                    !is_orphan
                });
                CatalogReply::Progress(SinkProgress::Opened)
            }
        })
    }

    /// A commit locks the table's entry in the catalog, as with a Hive metastore.
    fn needed_locks(&self, request: &CatalogRequest) -> Vec<u64> {
        let (task, generation) = match request {
            CatalogRequest::Commit { snapshot, .. } => (snapshot.writer, snapshot.files[0].1),
            CatalogRequest::Merge { writer, .. } => *writer,
            _ => return Vec::new(),
        };
        Vec::from([row_lock(&self.deployments.component_of(task, generation).name, 0)])
    }

    fn held_locks(&self, pending: &[&CatalogRequest]) -> Vec<u64> {
        let commits =
            pending.iter().filter(|request| matches!(request, CatalogRequest::Commit { .. }));
        commits.flat_map(|commit| self.needed_locks(commit)).collect()
    }

    fn read(&self, request: &CatalogRequest) -> Option<CatalogReply> {
        let &CatalogRequest::Load { table, writer, job_id } = request else { return None };
        Some(self.metadata(table, writer, job_id))
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        let files = self.tables.values().flatten().flat_map(|snapshot| &snapshot.files);
        let written = self.rows_of(files).into_iter().map(|row| row.record);
        let appended = written.filter(|record| !record.id.has_key());
        Some(appended.chain(self.merged.values().cloned()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the last committed checkpoint that `writer` sees after these (writer, checkpoint)
    /// commits.
    fn last_checkpoint(commits: &[(u16, u32)], writer: u16) -> Option<u32> {
        let snapshot = |&(writer, checkpoint): &(u16, u32)| TableSnapshot {
            writer: TaskId(writer),
            job_id: 0,
            checkpoint: CheckpointId(checkpoint),
            files: Vec::new(),
        };
        let snapshots = Vec::from_iter(commits.iter().map(snapshot));
        last_commit(&snapshots, TaskId(writer), None).map(|id| id.0)
    }

    #[test]
    fn a_commit_is_known_by_its_writer_and_its_checkpoint() {
        let commits = [(1, 3), (2, 4)];
        assert_eq!(
            [1, 2, 3].map(|writer| last_checkpoint(&commits, writer)),
            [Some(3), Some(4), None]
        );
    }

    /// As in Paimon's `filterAndCommit`.
    #[test]
    fn the_latest_commit_of_a_writer_counts_and_not_its_highest() {
        assert_eq!(last_checkpoint(&[(1, 5), (1, 1)], 1), Some(1));
    }
}
