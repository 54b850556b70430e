//! The writer of a file sink, like `FileWriterBucket` and `FileCommitter` of Flink 1.20.
//!
//! A task appends to one open *part* file, and *rolls* (closes) it by size or age. A checkpoint
//! syncs the files, and its completion renames the closed ones, which makes them visible.

use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkWriter,
};
use stormglass_sim::time::Instant;

use super::PartFileSettings;
use super::bugs;
use super::checker::{WriterReport, WriterStep};
use super::file_system::{FileOperation, Part};

/// The file that a task appends to.
#[derive(Clone, Copy, Debug)]
struct OpenPart {
    part: Part,
    bytes: u64,
    opened_at: Instant,
    /// Last checkpoint at which it was synced.
    synced_for: CheckpointId,
}

#[derive(Clone, Debug, Default)]
pub(super) struct PartWriter {
    settings: PartFileSettings,
    open: Option<OpenPart>,
    /// Files that were closed since the last checkpoint.
    closed: Vec<Part>,
    /// Number of files begun.
    files: u32,
    has_unsynced: bool,
}

fn report(step: WriterStep, cx: &mut SinkContext) {
    let (client, now) = (cx.id(), cx.host().now());
    cx.host().detail(&WriterReport { client, now, step });
}

impl PartWriter {
    pub(super) fn new(settings: PartFileSettings) -> Self {
        PartWriter { settings, ..PartWriter::default() }
    }

    /// Closes the open file if `is_due` holds for it.
    fn roll_if(&mut self, is_due: impl FnOnce(&mut OpenPart) -> bool) {
        let closed = self.open.take_if(is_due);
        self.closed.extend(closed.map(|file| Part { is_open: false, ..file.part }));
    }

    /// Closes the open file if it is old enough or the job stops, and syncs the new records.
    /// Returns the closed files, and whether a sync was requested.
    fn roll_and_sync(
        &mut self,
        checkpoint: CheckpointId,
        cx: &mut SinkContext,
    ) -> (Vec<Part>, bool) {
        let (now, interval) = (cx.host().now(), self.settings.roll_interval);
        let stops = cx.barrier().is_some_and(|barrier| barrier.kind.stops_job());
        report(if stops { WriterStep::Stopped } else { WriterStep::Flushed }, cx);
        self.roll_if(|file| stops || now.since(file.opened_at) >= interval);
        let closed = core::mem::take(&mut self.closed);
        let syncs = core::mem::take(&mut self.has_unsynced) || !closed.is_empty();
        if syncs {
            if let Some(file) = &mut self.open {
                file.synced_for = checkpoint;
            }
            let parts = closed.iter().chain(self.open.as_ref().map(|file| &file.part));
            cx.send(FileOperation::Sync {
                names: parts.map(|part| part.name).collect(),
                checkpoint,
            });
        }
        (closed, syncs)
    }
}

impl SinkWriter for PartWriter {
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        if self.files == 0 {
            report(WriterStep::Started, cx);
        }
        let file = self.open.get_or_insert_with(|| {
            self.files += 1;
            let name = (cx.id().task, cx.id().generation, self.files);
            let part = Part { name, records: 0, is_open: true };
            OpenPart { part, bytes: 0, opened_at: cx.host().now(), synced_for: CheckpointId(0) }
        });
        file.part.records += batch.len() as u32;
        let bytes = batch.data.batch.values_size();
        file.bytes += bytes;
        report(WriterStep::Appended { file: self.files, bytes }, cx);
        cx.await_acceptance(batch.len() as u32);
        cx.send(FileOperation::Append { name: file.part.name, batch: batch.clone() });
        self.has_unsynced = true;
        let roll_size = self.settings.roll_size.0;
        self.roll_if(|file| file.bytes >= roll_size);
    }

    fn flush(&mut self, checkpoint: CheckpointId, cx: &mut SinkContext) -> bool {
        let (_, awaits_sync) = self.roll_and_sync(checkpoint, cx);
        awaits_sync
    }

    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for PartWriter {
    fn prepare_commit(
        &mut self,
        checkpoint: CheckpointId,
        cx: &mut SinkContext,
    ) -> Vec<Committable> {
        let (closed, _) = self.roll_and_sync(checkpoint, cx);
        closed.iter().map(|part| Committable::new(checkpoint, part)).collect()
    }

    fn snapshot(&self, pending: &[Committable]) -> Vec<Committable> {
        let open = self.open.map(|file| Committable::new(file.synced_for, &file.part));
        pending.iter().cloned().chain(open).collect()
    }

    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        let parts = due.iter().map(Committable::value).collect();
        cx.send(FileOperation::Rename { parts, checkpoint });
    }

    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        let mut parts: Vec<Part> = restored.iter().map(Committable::value).collect();
        parts.retain(|part| !part.is_open || !cx.host().bug(bugs::OPEN_PART_FORGOTTEN));
        let (task, generation) = (cx.id().task, cx.id().generation);
        cx.send(FileOperation::Recover { parts, task, generation });
    }
}
