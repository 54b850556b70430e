//! The catalog and the data files of the tables.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, ComponentId, Generation, TaskId};
use stormglass_cluster::cluster::deployments::Deployments;
use stormglass_cluster::connector::durable::{ExternalSystem, SystemContext};
use stormglass_cluster::connector::output::SinkRecord;
use stormglass_cluster::connector::sink::SinkProgress;
use stormglass_cluster::message::service::MessageBody;
use stormglass_sim::sorted::SortedMap;

use super::checker::SnapshotAdded;

/// Name of a data file: its writer, and its number among that writer's files.
pub(super) type DataFile = (TaskId, Generation, u32);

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
        rows: Vec<SinkRecord>,
    },
    /// Asks for a reply when the earlier files are durable.
    Flush(CheckpointId),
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
    /// Deletes the files of the writer's older generations that no snapshot has.
    RemoveOrphans {
        table: ComponentId,
        writer: TaskId,
        generation: Generation,
    },
}

impl MessageBody for CatalogRequest {
    fn size(&self) -> u64 {
        match self {
            CatalogRequest::WriteFile { rows, .. } => rows.iter().map(SinkRecord::size).sum(),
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
    files: BTreeMap<DataFile, Vec<SinkRecord>>,
    /// Snapshots of each table, oldest first.
    tables: SortedMap<ComponentId, Vec<TableSnapshot>>,
}

/// Returns the checkpoint in the latest snapshot of a writer, in any job unless one is given.
fn last_commit(
    snapshots: &[TableSnapshot],
    writer: TaskId,
    job_id: Option<u16>,
) -> Option<CheckpointId> {
    let mut own = snapshots.iter().filter(|snapshot| snapshot.writer == writer);
    let latest = own.rfind(|snapshot| job_id.is_none_or(|id| id == snapshot.job_id));
    latest.map(|snapshot| snapshot.checkpoint)
}

impl TableCatalog {
    pub(super) fn new(deployments: Deployments, commits_by_job_id: bool) -> Self {
        let (files, tables) = Default::default();
        TableCatalog { deployments, commits_by_job_id, files, tables }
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

    fn rows_of(&self, snapshot: &TableSnapshot) -> Vec<SinkRecord> {
        snapshot.files.iter().filter_map(|name| self.files.get(name)).flatten().cloned().collect()
    }
}

impl ExternalSystem for TableCatalog {
    type Request = CatalogRequest;
    type Reply = CatalogReply;

    fn apply(&mut self, request: CatalogRequest, cx: &mut SystemContext) -> Option<CatalogReply> {
        Some(match request {
            CatalogRequest::WriteFile { name, rows } => {
                cx.stage(&rows);
                let progress = SinkProgress::Accepted(rows.len() as u32);
                assert!(self.files.insert(name, rows).is_none(), "a data file is written once");
                CatalogReply::Progress(progress)
            }
            CatalogRequest::Flush(id) => CatalogReply::Progress(SinkProgress::Flushed(id)),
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
                    cx.publish(&self.rows_of(&snapshot));
                    self.tables.entry(table).or_default().push(snapshot);
                }
                self.metadata(table, writer, job_id)
            }
            CatalogRequest::RemoveOrphans { table, writer, generation } => {
                let listed = self.snapshots(table).iter().flat_map(|snapshot| &snapshot.files);
                let committed: BTreeSet<DataFile> = listed.copied().collect();
                self.files.retain(|name, rows| {
                    let (owner, written_in, _) = *name;
                    let is_orphan = !committed.contains(name)
                        && self.deployments.succeeds((writer, generation), (owner, written_in));
                    if is_orphan {
                        cx.abort(rows);
                    }
                    !is_orphan
                });
                CatalogReply::Progress(SinkProgress::Opened)
            }
        })
    }

    fn read(&self, request: &CatalogRequest) -> Option<CatalogReply> {
        let &CatalogRequest::Load { table, writer, job_id } = request else { return None };
        Some(self.metadata(table, writer, job_id))
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        Some(self.tables.values().flatten().flat_map(|snapshot| self.rows_of(snapshot)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the checkpoint that a writer reads after these commits of writers and checkpoints.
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
