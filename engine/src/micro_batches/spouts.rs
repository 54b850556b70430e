//! Assignment of records to batches and to their replays.
//!
//! Follows Trident's `PartitionedTridentSpoutExecutor` (transactional),
//! `OpaquePartitionedTridentSpoutExecutor` and `RichSpoutBatchExecutor` (plain). Two behaviors of
//! Trident are not reproduced: an opaque spout with several pending batches reads records twice if
//! their partition was unavailable for one batch, and a plain spout neither acks nor fails the
//! records of a batch that exceeds the message timeout.

use alloc::vec::Vec;
use core::ops::Range;

use stormglass_sim::sorted::SortedMap;
use stormglass_sim::units::Names;

use crate::model::ids::{Partition, Root, Txid};

/// Records that a batch has when it is replayed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a kind of spout", plural = "kinds of spouts")]
pub enum SpoutKind {
    /// Exactly the same records.
    Transactional,
    /// The records available since the last committed batch.
    Opaque,
    /// A plain spout does not know which batch a record belonged to: it is replayed in a new batch.
    Plain,
}

/// Offset range of each partition in one batch.
pub type BatchRanges = SortedMap<Partition, Range<u64>>;

/// The batches of a spout that reads partitions in order.
#[derive(Clone, Debug)]
pub struct PartitionBatches {
    /// Whether the spout is transactional, replaying each batch exactly, rather than opaque.
    is_transactional: bool,
    uncommitted: SortedMap<Txid, BatchRanges>,
    /// End offset of the last committed batch in each partition.
    committed: SortedMap<Partition, u64>,
}

impl PartitionBatches {
    /// Creates a spout that replays a batch exactly.
    pub fn transactional() -> Self {
        PartitionBatches {
            is_transactional: true,
            uncommitted: SortedMap::new(),
            committed: SortedMap::new(),
        }
    }
    /// Creates a spout that starts every attempt at the end of the previous batch.
    pub fn opaque() -> Self {
        PartitionBatches { is_transactional: false, ..PartitionBatches::transactional() }
    }

    /// Returns the ranges that an attempt of a batch must read. `partitions` are those available
    /// now, and `end` maps a partition and a start offset to the end offset.
    pub fn read(
        &mut self,
        txid: Txid,
        partitions: &[Partition],
        mut end: impl FnMut(Partition, u64) -> u64,
    ) -> BatchRanges {
        if self.is_transactional
            && let Some(known) = self.uncommitted.get(&txid)
        {
            return known.clone();
        }
        // Later batches begin where this one ends.
        self.uncommitted.retain(|of, _| *of < txid);
        let mut ranges = BatchRanges::new();
        for partition in partitions {
            let last = self.uncommitted.values().filter_map(|of| of.get(partition)).last();
            let committed = || self.committed.get(partition).copied();
            let from = last.map(|range| range.end).or_else(committed).unwrap_or(0);
            ranges.insert(*partition, from..end(*partition, from));
        }
        self.uncommitted.insert(txid, ranges.clone());
        ranges
    }

    /// Records that a batch is committed.
    pub fn on_committed(&mut self, txid: Txid) {
        let ranges = self.uncommitted.remove(&txid).unwrap_or_default();
        self.committed.extend(ranges.into_iter().map(|(partition, range)| (partition, range.end)));
    }
}

/// The batches of a plain spout, which tracks only individual records.
#[derive(Clone, Debug, Default)]
pub struct RecordBatches {
    uncommitted: SortedMap<Txid, Vec<Root>>,
}

impl RecordBatches {
    /// Starts an attempt of a batch. Returns the records of the previous attempt, which have
    /// failed; the spout may emit them in this batch or a later one.
    pub fn begin(&mut self, txid: Txid) -> Vec<Root> {
        self.uncommitted.insert(txid, Vec::new()).unwrap_or_default()
    }
    /// Adds an emitted record to a batch.
    pub fn on_emitted(&mut self, txid: Txid, root: Root) {
        self.uncommitted.entry(txid).or_default().push(root);
    }
    /// Removes a committed batch and returns its records.
    pub fn on_committed(&mut self, txid: Txid) -> Vec<Root> {
        self.uncommitted.remove(&txid).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
