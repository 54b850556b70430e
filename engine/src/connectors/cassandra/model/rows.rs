//! Rows as the nodes of a table keep and exchange them: a single value each.

use stormglass_sim::hash::fingerprint;
use stormglass_sim::sorted::SortedMap;

use super::cell::StoredCell;
use crate::model::codec::{Decode, Encode};
use crate::model::ids::ComponentId;

/// What tells a row from all others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct RowKey {
    /// The sink that writes it.
    pub table: ComponentId,
    /// Fingerprint of its key.
    pub key: u64,
}

/// Tables from this one on have what only nodes see of a row.
const INNER: u16 = 1 << 13;

impl RowKey {
    const fn inner(self, kind: u16, key: u64) -> RowKey {
        RowKey { table: ComponentId(self.table.0 | (kind * INNER)), key }
    }
    /// All shares of a counter.
    pub(crate) const fn shares(self) -> RowKey {
        self.inner(1, self.key)
    }
    /// What one node has added to a counter.
    pub(crate) const fn share(self, node: u16) -> RowKey {
        self.inner(1, self.key.wrapping_add(1 + node as u64))
    }
    /// The newest ballot that a node has promised to heed.
    pub(crate) const fn promise(self) -> RowKey {
        self.inner(2, self.key)
    }
    /// The last value that a node has accepted, with its ballot.
    pub(crate) const fn vote(self) -> RowKey {
        self.inner(3, self.key)
    }
    /// Whether only nodes see it.
    pub const fn is_inner(&self) -> bool {
        self.table.0 >= INNER
    }
}

/// Maximum number of nodes that a table can have.
const NODES_MOST: u16 = 16;

/// Rows, each with its last write. It does not matter in which order these came.
#[derive(Clone, PartialEq, Eq, Default, Debug, Encode, Decode)]
pub struct LatestRows(SortedMap<RowKey, StoredCell>);

impl LatestRows {
    /// Writes a row, unless there is a later write of it. True if that has changed anything.
    pub fn write(&mut self, key: RowKey, cell: StoredCell) -> bool {
        let is_last = self.0.get(&key).is_none_or(|old| old.rank() < cell.rank());
        if is_last {
            self.0.insert(key, cell);
        }
        is_last
    }

    /// Takes over what others have written later. True if that has changed anything.
    pub fn merge(&mut self, other: &LatestRows) -> bool {
        let writes = other.0.iter().map(|(key, cell)| self.write(*key, cell.clone()));
        writes.fold(false, |any, one| any | one)
    }

    /// The last write of a row.
    pub fn get(&self, key: &RowKey) -> Option<&StoredCell> {
        self.0.get(key)
    }

    /// One row of these, if it is there; or all shares of a counter.
    #[must_use]
    pub fn only(&self, key: &RowKey) -> LatestRows {
        let row = |key: RowKey| Some((key, self.0.get(&key)?.clone()));
        let shares = if key.is_inner() { 0..NODES_MOST } else { 0..0 };
        let shares =
            shares.map(|node| RowKey { key: key.key.wrapping_add(1 + u64::from(node)), ..*key });
        LatestRows(shares.chain([*key]).filter_map(row).collect())
    }

    /// What a node has promised and accepted for a row.
    pub(crate) fn ballots(&self, row: &RowKey) -> LatestRows {
        let known = |key: RowKey| Some((key, self.0.get(&key)?.clone()));
        LatestRows([row.promise(), row.vote()].into_iter().filter_map(known).collect())
    }

    /// All rows, ascending.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&RowKey, &StoredCell)> {
        self.0.iter()
    }

    /// The sum of shares of a counter.
    pub(crate) fn sum(&self) -> i64 {
        self.0.values().map(StoredCell::number).sum()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Size in bytes.
    pub fn size(&self) -> u64 {
        let size = |cell: &StoredCell| 27 + cell.value.as_ref().map_or(0, |of| of.len() as u64);
        self.0.values().map(size).sum()
    }

    /// Fingerprint of all of them.
    pub(crate) fn print(&self) -> u64 {
        fingerprint(&self.encode())
    }

    /// Gives all rows another time.
    pub(crate) fn restamp(&mut self, timestamp: i64) {
        self.0.values_mut().for_each(|cell| cell.written.timestamp = timestamp);
    }

    /// Takes over what others have, even if it was written earlier.
    pub(crate) fn overwrite(&mut self, other: &LatestRows) -> bool {
        other.iter().for_each(|(key, cell)| _ = self.0.insert(*key, cell.clone()));
        true
    }
}
