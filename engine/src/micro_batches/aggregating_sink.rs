//! What an aggregating sink adds up, with micro-batches.
//!
//! A batch is what comes between two completed checkpoints. When a checkpoint is given up, the next
//! one ends the same batch: all of it is written again, under the same transaction id. So it is
//! when a new generation starts from the checkpoint before the batch.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::api::value::Value;
use crate::connectors::receiver::log::Output;
use crate::message::{Data, Transaction};
use crate::micro_batches::spouts::SpoutKind;
use crate::model::checkpoint::Barrier;
use crate::model::files::TransactionId;
use crate::model::ids::{CheckpointId, Txid};
use crate::model::sums::{BatchUpdate, Sum};
use crate::planted::PlantedBug;
use crate::task::links::Env;

/// The sums of a batch, by the fingerprint of a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sums {
    /// The completed checkpoint before the batch.
    after: Option<CheckpointId>,
    /// Up to the last barrier, and since then.
    written: BTreeMap<u64, Sum>,
    unwritten: BTreeMap<u64, Sum>,
    /// What has come since the last barrier.
    records: Vec<Output>,
}

impl Sums {
    /// Adds the last field of each tuple.
    pub(crate) fn add(&mut self, keys: &[u64], data: &Data) {
        self.records.extend(data.batch.heads().map(Output::new));
        for (key, (_, values)) in keys.iter().zip(data.batch.iter()) {
            let value = values.last().and_then(Value::as_int).unwrap_or(0);
            add(&mut self.unwritten, *key, Sum { value, records: 1 });
        }
    }

    /// A barrier ends the batch, or ends it again: what is to be written.
    pub(crate) fn end(
        &mut self,
        barrier: &Barrier,
        writer: TransactionId,
        env: &mut Env,
    ) -> Transaction {
        if core::mem::replace(&mut self.after, barrier.base) != barrier.base {
            self.written.clear();
        }
        for (key, sum) in core::mem::take(&mut self.unwritten) {
            add(&mut self.written, key, sum);
        }
        let settings = env.cluster.recovery.batches().copied().unwrap_or_default();
        let renumbered =
            settings.spout == SpoutKind::Plain || env.cx.bug(PlantedBug::BatchRenumbered);
        let batch = match renumbered {
            true => barrier.checkpoint.0,
            false => barrier.base.map_or(0, |before| before.0) + 1,
        };
        let sums = self.written.iter().map(|(key, sum)| (*key, *sum)).collect();
        let (task, batch, kind) = (writer.task, Txid(batch), settings.state);
        let batch = Arc::new(BatchUpdate { task, batch, kind, sums });
        Transaction::Aggregate { writer, batch, records: core::mem::take(&mut self.records) }
    }
}

fn add(sums: &mut BTreeMap<u64, Sum>, key: u64, sum: Sum) {
    let of_key = sums.entry(key).or_default();
    *of_key = of_key.plus(sum);
}
