//! Single-value rows, as table nodes store and exchange them.

use alloc::collections::BTreeMap;

use stormglass_sim::hash::fingerprint;

use super::cell::StoredCell;
use crate::model::codec::{Decode, Encode, Reader, Sink};
use crate::model::ids::ComponentId;

/// Unique key of a row.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct RowKey {
    /// Sink that writes the row.
    pub table: ComponentId,
    /// Fingerprint of the row's key.
    pub key: u64,
}

/// Key of anything that a node stores: a row, or internal data about one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct StorageKey {
    pub kind: StorageKind,
    pub row: RowKey,
}

/// Kind of data that a node stores under a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StorageKind {
    /// A row that clients see.
    Row,
    /// One node's shard of a counter.
    CounterShard,
    /// The highest Paxos ballot that the node has promised for the row.
    Promise,
    /// The last Paxos value that the node has accepted for the row, and its ballot.
    Vote,
}

/// Number of bits that the table has in an encoded key. The kind has the rest of two bytes.
const TABLE_BITS: u32 = 13;

impl Encode for StorageKey {
    fn put(&self, to: &mut impl Sink) {
        ((self.kind as u16) << TABLE_BITS | self.row.table.0, self.row.key).put(to);
    }
}

impl Decode for StorageKey {
    fn take(reader: &mut Reader<'_>) -> Option<Self> {
        use StorageKind::{CounterShard, Promise, Row, Vote};
        let (packed, key) = <(u16, u64)>::take(reader)?;
        let kind = *[Row, CounterShard, Promise, Vote].get(usize::from(packed >> TABLE_BITS))?;
        let table = ComponentId(packed % (1 << TABLE_BITS));
        Some(StorageKey { kind, row: RowKey { table, key } })
    }
}

impl From<RowKey> for StorageKey {
    fn from(row: RowKey) -> Self {
        StorageKey { kind: StorageKind::Row, row }
    }
}

impl RowKey {
    /// Returns the key that selects all shards of this counter.
    pub(crate) const fn all_shards(self) -> StorageKey {
        StorageKey { kind: StorageKind::CounterShard, row: self }
    }
    /// Returns the key of one node's shard of this counter.
    pub(crate) const fn shard(self, node: u16) -> StorageKey {
        RowKey { key: self.key.wrapping_add(1 + node as u64), ..self }.all_shards()
    }
    pub(crate) const fn promise(self) -> StorageKey {
        StorageKey { kind: StorageKind::Promise, row: self }
    }
    pub(crate) const fn vote(self) -> StorageKey {
        StorageKey { kind: StorageKind::Vote, row: self }
    }
}

/// Maximum number of nodes of a table.
const MAX_NODES: u16 = 16;

/// The latest write of each row, independent of the order of arrival.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct LatestRows(BTreeMap<StorageKey, StoredCell>);

impl LatestRows {
    /// Writes a row, unless it has a later write. Returns whether the row changed.
    pub fn write(&mut self, key: impl Into<StorageKey>, cell: StoredCell) -> bool {
        let key = key.into();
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
    pub fn get(&self, key: impl Into<StorageKey>) -> Option<&StoredCell> {
        self.0.get(&key.into())
    }

    /// Returns the row with this key, if present, or all shards if the key selects a counter.
    #[must_use]
    pub fn select(&self, key: &StorageKey) -> LatestRows {
        let row = |key: StorageKey| Some((key, self.0.get(&key)?.clone()));
        let nodes = if key.kind == StorageKind::CounterShard { 0..MAX_NODES } else { 0..0 };
        let shards = nodes.map(|node| key.row.shard(node));
        LatestRows(shards.chain([*key]).filter_map(row).collect())
    }

    /// Returns the Paxos state of a row: the promised ballot and the accepted value.
    pub(crate) fn ballots(&self, row: &RowKey) -> LatestRows {
        let lookup = |key: StorageKey| Some((key, self.0.get(&key)?.clone()));
        LatestRows([row.promise(), row.vote()].into_iter().filter_map(lookup).collect())
    }

    /// All rows, ascending.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&StorageKey, &StoredCell)> {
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
