//! Micro-batches that a sink task holds until the coordinator orders their commit.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;
use stormglass_cluster::connector::sink::SinkBatch;
use stormglass_cluster::model::checkpoint::Barrier;

/// A batch is due when both its barrier and the order to commit it have arrived.
#[derive(Clone, Debug, Default)]
pub(super) struct HeldBatches {
    /// Rows since the last barrier.
    pub(super) open: Vec<SinkBatch>,
    /// Batches whose barriers have arrived, oldest first.
    ended: VecDeque<(CheckpointId, Vec<SinkBatch>)>,
    /// Barrier of the last commit request. Its base is the checkpoint of the preceding batch.
    pub(super) order: Option<Barrier>,
}

impl HeldBatches {
    pub(super) fn end_batch(&mut self, checkpoint: CheckpointId) {
        self.ended.push_back((checkpoint, core::mem::take(&mut self.open)));
    }

    pub(super) fn oldest(&self) -> Option<CheckpointId> {
        self.ended.front().map(|(checkpoint, _)| *checkpoint)
    }

    /// Removes the oldest batch if it is due. If a barrier or commit request was lost, no batch is
    /// due until a timeout restarts the job.
    pub(super) fn take_due(&mut self) -> Option<(Barrier, Vec<SinkBatch>)> {
        let order = self.order?;
        let (_, rows) = self.ended.pop_front_if(|(oldest, _)| *oldest == order.checkpoint)?;
        Some((order, rows))
    }

    /// Returns the rows of the oldest batch, whether it has ended or not.
    pub(super) fn next_rows(&mut self) -> &mut Vec<SinkBatch> {
        self.ended.front_mut().map_or(&mut self.open, |(_, rows)| rows)
    }
}
