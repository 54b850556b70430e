//! Per-batch sums of an aggregating sink.
//!
//! A batch is the input between two completed checkpoints. If a checkpoint is aborted, the next one
//! ends the same batch, and the whole batch is rewritten under the same transaction id. This also
//! happens when a new generation restores the checkpoint before the batch.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use stormglass_api::ids::CheckpointId;

use crate::model::sums::Sum;

/// The sums of a batch, by the fingerprint of a key.
#[derive(Clone, Debug, Default)]
pub struct OpenSums {
    /// The completed checkpoint before the batch.
    base: Option<CheckpointId>,
    /// Sums up to the last barrier.
    written: BTreeMap<u64, Sum>,
    /// Sums since the last barrier.
    unwritten: BTreeMap<u64, Sum>,
}

impl OpenSums {
    /// Adds one record's value to the sum of the key with this fingerprint.
    pub fn add(&mut self, key: u64, value: i64) {
        add(&mut self.unwritten, key, Sum { value, records: 1 });
    }

    /// Ends the batch after the completed checkpoint `base`, possibly again. Returns its sums.
    pub fn end_batch(&mut self, base: Option<CheckpointId>) -> Vec<(u64, Sum)> {
        if core::mem::replace(&mut self.base, base) != base {
            self.written.clear();
        }
        for (key, sum) in core::mem::take(&mut self.unwritten) {
            add(&mut self.written, key, sum);
        }
        self.written.iter().map(|(key, sum)| (*key, *sum)).collect()
    }
}

fn add(sums: &mut BTreeMap<u64, Sum>, key: u64, sum: Sum) {
    let total = sums.entry(key).or_default();
    *total = total.plus(sum);
}
