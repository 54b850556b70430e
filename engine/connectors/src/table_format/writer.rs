//! The writer and committer of a table sink.
//!
//! The writer puts rows into data files. When a checkpoint completes, the committer reads the
//! table's metadata from the catalog, skips the files that are already committed, and commits the
//! rest as a snapshot. It repeats this if another commit got there first.

use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, ComponentId, TaskId};
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkProgress, SinkWriter,
};

use super::bugs;
use crate::table_format::snapshot_catalog::{
    CatalogReply, CatalogRequest, DataFile, FileRow, TableSnapshot,
};

/// A commit in progress, which has one request to the catalog in flight.
#[derive(Clone, Debug)]
struct CommitAttempt {
    files: Vec<Committable>,
    /// The completed checkpoint; `None` during a restore.
    up_to: Option<CheckpointId>,
    /// Whether a snapshot has been sent.
    was_sent: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct TableWriter {
    file_rows: usize,
    /// Rows of the current data file.
    rows: Vec<FileRow>,
    /// Data files written since the last checkpoint.
    written: Vec<DataFile>,
    /// Number of data files written.
    files: u32,
    attempt: Option<CommitAttempt>,
    /// Whether rows were merged since the last flush.
    has_merged: bool,
}

/// Returns the table of the task's sink, and the id of its job.
fn table_and_job(cx: &SinkContext) -> (ComponentId, u16) {
    let (deployments, client) = (&cx.cluster().deployments, cx.id());
    let sink = deployments.component_of(client.task, client.generation);
    (deployments.stable_id(sink), deployments.of(client.generation).job_id)
}

fn request_flush(checkpoint: CheckpointId, cx: &mut SinkContext) {
    let writer = (cx.id().task, cx.id().generation);
    cx.send(CatalogRequest::Flush(writer, checkpoint));
}

fn writer_of(file: &Committable) -> TaskId {
    let (writer, ..): DataFile = file.value();
    writer
}

/// Returns the writer under whose identity the next commit is made. After a rescale, a task may
/// hold the files of several writers.
fn next_writer(files: &[Committable], cx: &SinkContext) -> TaskId {
    files.first().map_or(cx.id().task, writer_of)
}

impl TableWriter {
    pub(super) fn new(file_rows: usize) -> Self {
        TableWriter { file_rows, ..TableWriter::default() }
    }

    fn write_file(&mut self, cx: &mut SinkContext) {
        let rows = self.rows.len();
        assert!((1..=self.file_rows).contains(&rows), "a data file has 1 to `file-rows` rows");
        self.files += 1;
        let name = (cx.id().task, cx.id().generation, self.files);
        self.written.push(name);
        cx.await_acceptance(rows as u32);
        cx.send(CatalogRequest::WriteFile { name, rows: core::mem::take(&mut self.rows) });
    }

    /// Begins a commit, or extends the one in progress.
    fn begin(&mut self, files: &[Committable], up_to: Option<CheckpointId>, cx: &mut SinkContext) {
        match &self.attempt {
            Some(attempt) if attempt.up_to >= up_to => return,
            Some(_) => {}
            None => {
                let ((table, job_id), writer) = (table_and_job(cx), next_writer(files, cx));
                cx.send(CatalogRequest::Load { table, writer, job_id });
            }
        }
        self.attempt = Some(CommitAttempt { files: files.to_vec(), up_to, was_sent: false });
    }

    /// Commits the files that the table does not have yet, or ends the attempt if there are none.
    /// `base` is the table's number of snapshots, and `last` the checkpoint in the writer's latest
    /// one.
    fn on_metadata(&mut self, base: u32, last: Option<CheckpointId>, cx: &mut SinkContext) {
        let mut attempt = self.attempt.take().expect("only a commit reads metadata");
        let ((table, job_id), writer) = (table_and_job(cx), next_writer(&attempt.files, cx));
        // A snapshot has the files of one writer; those of other writers follow in later commits.
        let file_count = attempt.files.iter().take_while(|file| writer_of(file) == writer).count();
        let others = attempt.files.split_off(file_count);
        let is_committed = |file: &Committable| Some(file.checkpoint) <= last;
        let skips_check = attempt.up_to.is_none()
            && !attempt.was_sent
            && attempt.files.iter().any(is_committed)
            && cx.host().bug(bugs::LAST_COMMIT_UNCHECKED);
        attempt.files.retain(|file| skips_check || !is_committed(file));
        if attempt.was_sent && !attempt.files.is_empty() && cx.host().bug(bugs::LOST_RACE_IGNORED) {
            attempt.files.clear();
        }
        match (attempt.files.last(), attempt.up_to) {
            (Some(newest), _) => {
                let files = attempt.files.iter().map(Committable::value).collect();
                let snapshot =
                    TableSnapshot { writer, job_id, checkpoint: newest.checkpoint, files };
                cx.send(CatalogRequest::Commit { table, base, snapshot });
                attempt.files.extend(others);
                self.attempt = Some(CommitAttempt { was_sent: true, ..attempt });
            }
            (None, up_to) if !others.is_empty() => self.begin(&others, up_to, cx),
            (None, Some(checkpoint)) => cx.report(SinkProgress::Committed(checkpoint)),
            (None, None) => self.open(cx),
        }
    }
}

impl SinkWriter for TableWriter {
    fn open(&mut self, cx: &mut SinkContext) {
        let ((table, _), writer, generation) =
            (table_and_job(cx), cx.id().task, cx.id().generation);
        cx.send(CatalogRequest::RemoveOrphans { table, writer, generation });
    }

    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        let rows = batch
            .records()
            .map(|record| FileRow { is_deletion: batch.is_deletion(&record.values), record });
        if !batch.delivery.is_transactional() {
            let ((table, _), writer) = (table_and_job(cx), (cx.id().task, batch.generation));
            self.has_merged = true;
            cx.await_acceptance(batch.len() as u32);
            return cx.send(CatalogRequest::Merge { table, writer, rows: rows.collect() });
        }
        for row in rows {
            self.rows.push(row);
            if self.rows.len() == self.file_rows {
                self.write_file(cx);
            }
        }
    }

    fn flush(&mut self, checkpoint: CheckpointId, cx: &mut SinkContext) -> bool {
        if self.has_merged {
            request_flush(checkpoint, cx);
        }
        core::mem::take(&mut self.has_merged)
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SinkContext) {
        let ClientEvent::Reply { message, .. } = event else { return cx.fail() };
        match *message.body().expect("only the catalog replies") {
            CatalogReply::Progress(progress) => cx.report(progress),
            CatalogReply::Metadata { snapshots, last_checkpoint } => {
                self.on_metadata(snapshots, last_checkpoint, cx);
            }
        }
    }

    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for TableWriter {
    fn prepare_commit(
        &mut self,
        checkpoint: CheckpointId,
        cx: &mut SinkContext,
    ) -> Vec<Committable> {
        if !self.rows.is_empty() {
            self.write_file(cx);
        }
        if !self.written.is_empty() {
            request_flush(checkpoint, cx);
        }
        self.written.drain(..).map(|file| Committable::new(checkpoint, &file)).collect()
    }

    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        self.begin(due, Some(checkpoint), cx);
    }

    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        self.begin(restored, None, cx);
    }
}
