//! The catalog and the data files of the tables.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{CheckpointId, ComponentId, Generation, TaskId};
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

#[derive(Clone, Debug, Default)]
pub(super) struct TableCatalog {
    files: BTreeMap<DataFile, Vec<SinkRecord>>,
    /// Snapshots of each table, oldest first.
    tables: SortedMap<ComponentId, Vec<TableSnapshot>>,
}

impl TableCatalog {
    fn snapshots(&self, table: ComponentId) -> &[TableSnapshot] {
        self.tables.get(&table).map_or(&[], Vec::as_slice)
    }

    fn metadata(&self, table: ComponentId, writer: TaskId) -> CatalogReply {
        let snapshots = self.snapshots(table);
        let latest = snapshots.iter().rfind(|snapshot| snapshot.writer == writer);
        let last_checkpoint = latest.map(|snapshot| snapshot.checkpoint);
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
            CatalogRequest::Load { table, writer } => self.metadata(table, writer),
            CatalogRequest::Commit { table, base, snapshot } => {
                let TableSnapshot { writer, checkpoint, .. } = snapshot;
                if self.snapshots(table).len() == base as usize {
                    cx.report(&SnapshotAdded { snapshot: base + 1, writer, checkpoint });
                    cx.publish(&self.rows_of(&snapshot));
                    self.tables.entry(table).or_default().push(snapshot);
                }
                self.metadata(table, writer)
            }
            CatalogRequest::RemoveOrphans { table, writer, generation } => {
                let listed = self.snapshots(table).iter().flat_map(|snapshot| &snapshot.files);
                let committed: BTreeSet<DataFile> = listed.copied().collect();
                self.files.retain(|name, rows| {
                    let (owner, written_in, _) = *name;
                    let is_orphan =
                        owner == writer && written_in < generation && !committed.contains(name);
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
        let &CatalogRequest::Load { table, writer } = request else { return None };
        Some(self.metadata(table, writer))
    }

    fn rows(&self) -> Option<Vec<SinkRecord>> {
        Some(self.tables.values().flatten().flat_map(|snapshot| self.rows_of(snapshot)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: ComponentId = ComponentId(0);

    /// Returns the checkpoint that a writer reads after these commits of writers and checkpoints.
    fn last_checkpoint(commits: &[(u16, u32)], writer: u16) -> Option<u32> {
        let snapshot = |&(writer, checkpoint): &(u16, u32)| TableSnapshot {
            writer: TaskId(writer),
            checkpoint: CheckpointId(checkpoint),
            files: Vec::new(),
        };
        let mut catalog = TableCatalog::default();
        catalog.tables.insert(TABLE, commits.iter().map(snapshot).collect());
        match catalog.metadata(TABLE, TaskId(writer)) {
            CatalogReply::Metadata { last_checkpoint, .. } => last_checkpoint.map(|id| id.0),
            CatalogReply::Progress(_) => unreachable!(),
        }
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
