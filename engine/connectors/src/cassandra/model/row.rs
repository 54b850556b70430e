//! Stored form of a row, including its tombstones.
//!
//! As in Cassandra, a column consists of *cells*. A cell's *path* identifies an element of a
//! collection, and is empty for a single value. A `deleted_until` timestamp hides all writes up to
//! it.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::sorted::SortedMap;

use super::cell::{NEVER, StoredCell, WriteTime};
use super::change::TableColumn;

/// The live cells of a row. Each has a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LiveRow {
    /// By column and path. A counter is 8 bytes, big-endian.
    pub cells: BTreeMap<(TableColumn, Vec<u8>), StoredCell>,
}

/// Behavior of a replica that is not stored with its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct ReplicaRules {
    pub(super) lacks_counter_cache: bool,
    /// Planted bug.
    pub(super) last_to_arrive_wins: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
pub(super) struct StoredRow {
    /// Row marker written by an insert, which keeps a row without values alive.
    marker: Option<WriteTime>,
    /// Timestamp of the row tombstone, which covers the marker and all columns.
    pub(super) deleted_until: i64,
    columns: SortedMap<TableColumn, Column>,
}

#[derive(Clone, PartialEq, Eq, Debug, Encode, Decode)]
struct Column {
    deleted_until: i64,
    /// Elements by path.
    cells: SortedMap<Arc<[u8]>, StoredCell>,
    /// Shards of a counter, by node. After the column is deleted, increments are silently lost
    /// until the table is truncated.
    shards: SortedMap<u16, CounterShard>,
}

/// One node's part of a counter. The version with the higher clock wins (`CounterContext`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Encode, Decode)]
struct CounterShard {
    /// Number of increments.
    clock: u64,
    value: i64,
    timestamp: i64,
}

impl Default for StoredRow {
    fn default() -> Self {
        StoredRow { marker: None, deleted_until: NEVER, columns: SortedMap::new() }
    }
}

impl StoredRow {
    fn column(&mut self, column: TableColumn) -> &mut Column {
        let new =
            || Column { deleted_until: NEVER, cells: SortedMap::new(), shards: SortedMap::new() };
        self.columns.entry(column).or_insert_with(new)
    }

    /// Returns the last write of a column with a single value, even if it is not live.
    pub(super) fn cell(&self, column: TableColumn) -> Option<&StoredCell> {
        let (path, cell) = self.columns.get(&column)?.cells.iter().next()?;
        path.is_empty().then_some(cell)
    }

    /// Merges another replica's version of the row into this one.
    pub(super) fn merge(&mut self, other: &StoredRow, rules: ReplicaRules) {
        if let Some(marker) = other.marker {
            self.insert(marker);
        }
        self.deleted_until = self.deleted_until.max(other.deleted_until);
        for (id, remote) in other.columns.iter() {
            self.delete_column(*id, remote.deleted_until);
            for (path, cell) in remote.cells.iter() {
                self.set(*id, path.clone(), cell.clone(), rules);
            }
            for (node, shard) in remote.shards.iter() {
                let local = self.column(*id).shards.entry(*node).or_default();
                *local = (*local).max(*shard);
            }
        }
    }

    /// Writes the row marker, unless the existing one takes precedence.
    pub(super) fn insert(&mut self, written: WriteTime) {
        let rank = |time: &WriteTime| (time.timestamp, time.expires);
        if self.marker.is_none_or(|marker| rank(&marker) < rank(&written)) {
            self.marker = Some(written);
        }
    }

    pub(super) fn set(
        &mut self,
        column: TableColumn,
        path: Arc<[u8]>,
        new: StoredCell,
        rules: ReplicaRules,
    ) {
        let cells = &mut self.column(column).cells;
        if rules.last_to_arrive_wins || cells.get(&path).is_none_or(|old| old.rank() < new.rank()) {
            cells.insert(path, new);
        }
    }

    pub(super) fn delete_column(&mut self, column: TableColumn, timestamp: i64) {
        let column = self.column(column);
        column.deleted_until = column.deleted_until.max(timestamp);
    }

    /// Adds to a shard of a counter. With a counter cache, the old value is used even if the row
    /// was deleted.
    pub(super) fn add(
        &mut self,
        column: TableColumn,
        node: u16,
        delta: i64,
        timestamp: i64,
        deleted: i64,
        rules: ReplicaRules,
    ) {
        let deleted = self.deleted_until.max(deleted);
        let shard = self.column(column).shards.entry(node).or_default();
        let is_forgotten = rules.lacks_counter_cache && shard.timestamp <= deleted;
        let before = if is_forgotten { 0 } else { shard.value };
        *shard =
            CounterShard { clock: shard.clock + 1, value: before.wrapping_add(delta), timestamp };
    }

    /// Returns the cells that are newer than timestamp `deleted` and live at second `now`; `None`
    /// if the row does not exist.
    pub(super) fn read(
        &self,
        deleted: i64,
        now: i64,
        dropped: &SortedMap<TableColumn, i64>,
    ) -> Option<LiveRow> {
        let deleted = deleted.max(self.deleted_until);
        let mut live = LiveRow::default();
        for (id, column) in self.columns.iter() {
            let deleted = deleted.max(dropped.get(id).copied().unwrap_or(NEVER));
            let shards = || column.shards.values().filter(|shard| shard.timestamp > deleted);
            // A counter is the sum of its live shards, unless its column was ever deleted.
            if let Some(timestamp) = shards().map(|shard| shard.timestamp).max()
                && column.deleted_until == NEVER
            {
                let number = shards().map(|shard| shard.value).fold(0, i64::wrapping_add);
                let value = Some(Arc::from(number.to_be_bytes()));
                let written = WriteTime { timestamp, expires: None };
                live.cells.insert((*id, Vec::new()), StoredCell { written, value });
            }
            let deleted = deleted.max(column.deleted_until);
            for (path, cell) in column.cells.iter() {
                if cell.value.is_some() && cell.written.is_live(deleted, now) {
                    live.cells.insert((*id, path.to_vec()), cell.clone());
                }
            }
        }
        let has_live_marker = self.marker.is_some_and(|marker| marker.is_live(deleted, now));
        (has_live_marker || !live.cells.is_empty()).then_some(live)
    }
}
