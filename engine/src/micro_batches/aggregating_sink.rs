//! Writes of an aggregating sink, with micro-batches.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::value::Value;
use crate::message::{Data, ReceiverRequest};
use crate::micro_batches::batch_sums::OpenSums;
use crate::micro_batches::bugs;
use crate::micro_batches::spouts::SpoutKind;
use crate::model::checkpoint::Barrier;
use crate::model::files::TransactionId;
use crate::model::ids::Txid;
use crate::model::sink_output::SinkOutput;
use crate::model::sums::BatchUpdate;
use crate::task::links::Env;

/// The sums of a batch, by the fingerprint of a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sums {
    sums: OpenSums,
    /// Records received since the last barrier.
    records: Vec<SinkOutput>,
}

impl Sums {
    /// Adds the last field of each tuple.
    pub(crate) fn add(&mut self, keys: &[u64], data: &Data) {
        self.records.extend(data.batch.heads().map(SinkOutput::new));
        for (key, (_, values)) in keys.iter().zip(data.batch.iter()) {
            self.sums.add(*key, values.last().and_then(Value::as_int).unwrap_or(0));
        }
    }

    /// Ends the batch at a barrier, possibly again, and returns the update to write.
    pub(crate) fn end_batch(
        &mut self,
        barrier: &Barrier,
        writer: TransactionId,
        env: &mut Env,
    ) -> ReceiverRequest {
        let (txid, sums) = self.sums.end_batch(barrier.base);
        let settings = env.cluster.recovery.micro_batches().copied().unwrap_or_default();
        let renumbered = settings.spout == SpoutKind::Plain || env.cx.bug(bugs::BATCH_RENUMBERED);
        let batch = if renumbered { Txid(barrier.checkpoint.0) } else { txid };
        let (task, kind) = (writer.task, settings.state);
        let batch = Arc::new(BatchUpdate { task, batch, kind, sums });
        ReceiverRequest::Aggregate { writer, batch, records: core::mem::take(&mut self.records) }
    }
}
