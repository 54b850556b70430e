//! Single-value rows, as table nodes store and exchange them.

use stormglass_sim::hash::fingerprint;
use stormglass_sim::sorted::SortedMap;

use super::cell::StoredCell;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::ComponentId;

/// Unique key of a row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct RowKey {
    /// Sink that writes the row.
    pub table: ComponentId,
    /// Fingerprint of the row's key.
    pub key: u64,
}

/// First table id for internal rows (counter shards and Paxos state), which clients do not see.
const INTERNAL_TABLES: u16 = 1 << 13;

impl RowKey {
    const fn internal(self, kind: u16, key: u64) -> RowKey {
        RowKey { table: ComponentId(self.table.0 | (kind * INTERNAL_TABLES)), key }
    }
    /// Returns the key that selects all shards of this counter.
    pub(crate) const fn all_shards(self) -> RowKey {
        self.internal(1, self.key)
    }
    /// Returns the key of one node's shard of this counter.
    pub(crate) const fn shard(self, node: u16) -> RowKey {
        self.internal(1, self.key.wrapping_add(1 + node as u64))
    }
    /// Returns the key of the highest Paxos ballot that a node has promised for this row.
    pub(crate) const fn promise(self) -> RowKey {
        self.internal(2, self.key)
    }
    /// Returns the key of the last Paxos value that a node has accepted for this row, and its
    /// ballot.
    pub(crate) const fn vote(self) -> RowKey {
        self.internal(3, self.key)
    }
    /// Whether the row is hidden from clients.
    pub const fn is_internal(&self) -> bool {
        self.table.0 >= INTERNAL_TABLES
    }
}

/// Maximum number of nodes of a table.
const MAX_NODES: u16 = 16;

/// The latest write of each row, independent of the order of arrival.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct LatestRows(SortedMap<RowKey, StoredCell>);

impl LatestRows {
    /// Writes a row, unless it has a later write. Returns whether the row changed.
    pub fn write(&mut self, key: RowKey, cell: StoredCell) -> bool {
        let is_newer = self.0.get(&key).is_none_or(|old| old.rank() < cell.rank());
        if is_newer {
            self.0.insert(key, cell);
        }
        is_newer
    }

    /// Merges the later writes of `other`. Returns whether any row changed.
    pub fn merge(&mut self, other: &LatestRows) -> bool {
        let writes = other.0.iter().map(|(key, cell)| self.write(*key, cell.clone()));
        writes.fold(false, |any, one| any | one)
    }

    /// The last write of a row.
    pub fn get(&self, key: &RowKey) -> Option<&StoredCell> {
        self.0.get(key)
    }

    /// Returns the row with this key, if present, or all shards if the key selects a counter.
    #[must_use]
    pub fn select(&self, key: &RowKey) -> LatestRows {
        let row = |key: RowKey| Some((key, self.0.get(&key)?.clone()));
        let nodes = if key.is_internal() { 0..MAX_NODES } else { 0..0 };
        let shards =
            nodes.map(|node| RowKey { key: key.key.wrapping_add(1 + u64::from(node)), ..*key });
        LatestRows(shards.chain([*key]).filter_map(row).collect())
    }

    /// Returns the Paxos state of a row: the promised ballot and the accepted value.
    pub(crate) fn ballots(&self, row: &RowKey) -> LatestRows {
        let lookup = |key: RowKey| Some((key, self.0.get(&key)?.clone()));
        LatestRows([row.promise(), row.vote()].into_iter().filter_map(lookup).collect())
    }

    /// All rows, ascending.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&RowKey, &StoredCell)> {
        self.0.iter()
    }

    /// Returns the sum of all rows, read as counter shards.
    pub(crate) fn sum(&self) -> i64 {
        self.0.values().map(StoredCell::counter_value).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Size in bytes.
    pub fn size(&self) -> u64 {
        let size = |cell: &StoredCell| 27 + cell.value.as_ref().map_or(0, |of| of.len() as u64);
        self.0.values().map(size).sum()
    }

    pub(crate) fn fingerprint(&self) -> u64 {
        fingerprint(&self.encode())
    }

    /// Sets the write timestamp of all rows.
    pub(crate) fn set_timestamps(&mut self, timestamp: i64) {
        self.0.values_mut().for_each(|cell| cell.written.timestamp = timestamp);
    }

    /// Copies all rows of `other`, even those that are older. Always returns true.
    pub(crate) fn overwrite(&mut self, other: &LatestRows) -> bool {
        other.iter().for_each(|(key, cell)| _ = self.0.insert(*key, cell.clone()));
        true
    }
}
