//! Which records belong to a batch, and to its next attempt.
//!
//! Rules after Trident's `PartitionedTridentSpoutExecutor` (transactional),
//! `OpaquePartitionedTridentSpoutExecutor` and `RichSpoutBatchExecutor` (plain). Two differences:
//! in Trident, an opaque spout with several batches under way reads records twice if their
//! partition was away for one batch; and the records of a plain spout whose batch takes longer than
//! the message timeout are neither acked nor failed.

use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::sorted::SortedMap;

use crate::model::ids::{Partition, Root, Txid};

stormglass_sim::names! {
    /// Which records a batch has when it comes again.
    SpoutKind, "a kind of spout", "kinds of spouts":
    /// The same.
    Transactional = "transactional",
    /// What there is since the last committed batch.
    Opaque = "opaque",
    /// A plain spout does not know which batch a record belonged to: it comes in a new batch.
    Plain = "plain",
}

/// The offsets that a spout has read of each partition.
pub type BatchRanges = SortedMap<Partition, Range<u64>>;

/// The batches of a spout that reads partitions in order.
#[derive(Clone, Debug)]
pub struct PartitionBatches {
    /// Transactional: a batch has the same records each time. Opaque otherwise.
    repeats: bool,
    /// Batches that are not committed.
    read: SortedMap<Txid, BatchRanges>,
    /// By partition, the end of the last committed batch.
    committed: SortedMap<Partition, u64>,
}

impl PartitionBatches {
    /// A spout that repeats a batch exactly.
    pub fn transactional() -> Self {
        PartitionBatches { repeats: true, read: SortedMap::new(), committed: SortedMap::new() }
    }
    /// A spout that reads again from the end of the batch before.
    pub fn opaque() -> Self {
        PartitionBatches { repeats: false, ..PartitionBatches::transactional() }
    }

    /// What an attempt of a batch has to read. `partitions` are those that can be read now, and
    /// `end` says up to which offset a partition is read from another one.
    pub fn read(
        &mut self,
        txid: Txid,
        partitions: &[Partition],
        mut end: impl FnMut(Partition, u64) -> u64,
    ) -> BatchRanges {
        if self.repeats
            && let Some(known) = self.read.get(&txid)
        {
            return known.clone();
        }
        // Later batches begin where this one ends.
        self.read.retain(|of, _| *of < txid);
        let mut ranges = BatchRanges::new();
        for partition in partitions {
            let last = self.read.values().filter_map(|of| of.get(partition)).last();
            let committed = || self.committed.get(partition).copied();
            let from = last.map(|range| range.end).or_else(committed).unwrap_or(0);
            ranges.insert(*partition, from..end(*partition, from));
        }
        self.read.insert(txid, ranges.clone());
        ranges
    }

    /// A batch is committed.
    pub fn committed(&mut self, txid: Txid) {
        let ranges = self.read.remove(&txid).unwrap_or_default();
        self.committed.extend(ranges.into_iter().map(|(partition, range)| (partition, range.end)));
    }
}

/// The batches of a plain spout, which knows single records only.
#[derive(Clone, Debug, Default)]
pub struct RecordBatches {
    read: SortedMap<Txid, Vec<Root>>,
}

impl RecordBatches {
    /// An attempt of a batch begins. Returns the records of the attempt before: they have failed,
    /// and the spout may emit them in this batch or in any later one.
    pub fn begin(&mut self, txid: Txid) -> Vec<Root> {
        self.read.insert(txid, Vec::new()).unwrap_or_default()
    }
    /// The spout has emitted a record for a batch.
    pub fn emitted(&mut self, txid: Txid, root: Root) {
        self.read.entry(txid).or_default().push(root);
    }
    /// A batch is committed. Returns its records, which are done.
    pub fn committed(&mut self, txid: Txid) -> Vec<Root> {
        self.read.remove(&txid).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
