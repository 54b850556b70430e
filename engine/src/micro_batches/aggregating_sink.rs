//! Per-batch sums of an aggregating sink, with micro-batches.
//!
//! A batch is the input between two completed checkpoints. If a checkpoint is aborted, the next one
//! ends the same batch, and the whole batch is rewritten under the same transaction id. This also
//! happens when a new generation restores the checkpoint before the batch.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::value::Value;
use crate::message::{Data, ReceiverRequest};
use crate::micro_batches::bugs;
use crate::micro_batches::spouts::SpoutKind;
use crate::model::checkpoint::Barrier;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, Txid};
use crate::model::sink_output::SinkOutput;
use crate::model::sums::{BatchUpdate, Sum};
use crate::task::links::Env;

/// The sums of a batch, by the fingerprint of a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sums {
    /// The completed checkpoint before the batch.
    base: Option<CheckpointId>,
    /// Sums up to the last barrier.
    written: BTreeMap<u64, Sum>,
    /// Sums since the last barrier.
    unwritten: BTreeMap<u64, Sum>,
    /// Records received since the last barrier.
    records: Vec<SinkOutput>,
}

impl Sums {
    /// Adds the last field of each tuple.
    pub(crate) fn add(&mut self, keys: &[u64], data: &Data) {
        self.records.extend(data.batch.heads().map(SinkOutput::new));
        for (key, (_, values)) in keys.iter().zip(data.batch.iter()) {
            let value = values.last().and_then(Value::as_int).unwrap_or(0);
            add(&mut self.unwritten, *key, Sum { value, records: 1 });
        }
    }

    /// Ends the batch at a barrier, possibly again, and returns the update to write.
    pub(crate) fn end_batch(
        &mut self,
        barrier: &Barrier,
        writer: TransactionId,
        env: &mut Env,
    ) -> ReceiverRequest {
        if core::mem::replace(&mut self.base, barrier.base) != barrier.base {
            self.written.clear();
        }
        for (key, sum) in core::mem::take(&mut self.unwritten) {
            add(&mut self.written, key, sum);
        }
        let settings = env.cluster.recovery.micro_batches().copied().unwrap_or_default();
        let renumbered = settings.spout == SpoutKind::Plain || env.cx.bug(bugs::BATCH_RENUMBERED);
        let batch = match renumbered {
            true => barrier.checkpoint.0,
            false => barrier.base.map_or(0, |before| before.0) + 1,
        };
        let sums = self.written.iter().map(|(key, sum)| (*key, *sum)).collect();
        let (task, batch, kind) = (writer.task, Txid(batch), settings.state);
        let batch = Arc::new(BatchUpdate { task, batch, kind, sums });
        ReceiverRequest::Aggregate { writer, batch, records: core::mem::take(&mut self.records) }
    }
}

fn add(sums: &mut BTreeMap<u64, Sum>, key: u64, sum: Sum) {
    let total = sums.entry(key).or_default();
    *total = total.plus(sum);
}
