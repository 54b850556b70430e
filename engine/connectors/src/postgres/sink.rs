//! The sink that writes to a database, like Flink's JDBC sink.

use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::connector::sink::{
    Committable, SinkBatch, SinkCommitter, SinkContext, SinkWriter,
};

use super::sink_tables::{GlobalId, SinkStatement};

#[derive(Clone, Debug, Default)]
pub(super) struct DatabaseWriter {
    /// Transaction of the rows written since the last flush or preparation, if there are any.
    open: Option<GlobalId>,
    /// Upserts of that transaction. They are sent at its end, because they lock their rows.
    upserts: Vec<SinkBatch>,
}

impl SinkWriter for DatabaseWriter {
    fn write(&mut self, batch: &SinkBatch, cx: &mut SinkContext) {
        self.open = Some((cx.id().task, batch.generation, batch.checkpoint));
        if batch.delivery.is_transactional() && !batch.keys.is_empty() {
            return self.upserts.push(batch.clone());
        }
        cx.await_acceptance(batch.len() as u32);
        cx.send(SinkStatement::Write(batch.clone()));
    }

    fn flush(&mut self, checkpoint: CheckpointId, cx: &mut SinkContext) -> bool {
        let Some(_) = self.open.take() else { return false };
        cx.send(SinkStatement::Flush(checkpoint));
        true
    }

    fn committer(&mut self) -> Option<&mut dyn SinkCommitter> {
        Some(self)
    }
}

impl SinkCommitter for DatabaseWriter {
    fn prepare_commit(
        &mut self,
        checkpoint: CheckpointId,
        cx: &mut SinkContext,
    ) -> Vec<Committable> {
        let Some(id) = self.open.take() else { return Vec::new() };
        let batches = core::mem::take(&mut self.upserts);
        if batches.is_empty() {
            cx.send(SinkStatement::Prepare { id, checkpoint });
        } else {
            cx.send(SinkStatement::PrepareUpserts { id, checkpoint, batches });
        }
        Vec::from([Committable::new(checkpoint, &id)])
    }

    fn commit(&mut self, checkpoint: CheckpointId, due: &[Committable], cx: &mut SinkContext) {
        let ids = due.iter().map(Committable::value).collect();
        cx.send(SinkStatement::Commit { ids, checkpoint });
    }

    fn recover(&mut self, restored: &[Committable], cx: &mut SinkContext) {
        let ids = restored.iter().map(Committable::value).collect();
        let (task, generation) = (cx.id().task, cx.id().generation);
        cx.send(SinkStatement::Recover { ids, task, generation });
    }
}
