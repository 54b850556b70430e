//! One replica of a table.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::{Bound, RangeBounds};

use super::cell::{NEVER, StoredCell};
use super::change::{TableChange, TableColumn};
use super::row::StoredRow;

/// The live cells of a row. Each has a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LiveRow {
    /// By column and path.
    pub cells: BTreeMap<(TableColumn, Vec<u8>), StoredCell>,
}

/// The live data of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LivePartition<R> {
    /// The static columns, if they have any values.
    pub static_row: Option<LiveRow>,
    /// The rows, ascending.
    pub rows: BTreeMap<R, LiveRow>,
}

/// A partition, including its tombstones.
#[derive(Clone, PartialEq, Eq, Debug)]
struct StoredPartition<R> {
    deleted_until: i64,
    range_tombstones: Vec<(Bound<R>, Bound<R>, i64)>,
    static_row: StoredRow,
    rows: BTreeMap<R, StoredRow>,
}

/// A replica of a table. `P` is the key of a partition, `R` that of a row in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableReplica<P, R> {
    partitions: BTreeMap<P, StoredPartition<R>>,
    /// Dropped columns, each with the timestamp of the drop.
    dropped_columns: BTreeMap<TableColumn, i64>,
    has_counter_cache: bool,
}

impl<P: Ord + Clone, R: Ord + Clone> TableReplica<P, R> {
    /// Creates an empty table. With a counter cache, an increment after the deletion of the
    /// counter's row continues from the old value.
    pub fn new(has_counter_cache: bool) -> Self {
        TableReplica {
            partitions: BTreeMap::new(),
            dropped_columns: BTreeMap::new(),
            has_counter_cache,
        }
    }

    /// Changes a partition. The order of changes does not matter, except for counters.
    pub fn apply(&mut self, partition: &P, changes: impl IntoIterator<Item = TableChange<R>>) {
        let new = || StoredPartition {
            deleted_until: NEVER,
            range_tombstones: Vec::new(),
            static_row: StoredRow::default(),
            rows: BTreeMap::new(),
        };
        let stored = self.partitions.entry(partition.clone()).or_insert_with(new);
        changes.into_iter().for_each(|change| stored.apply(change, self.has_counter_cache));
    }

    /// Applies changes if `condition` holds for the partition's live data (a lightweight
    /// transaction). All changes have one timestamp, and the deletion of a row does not cover the
    /// values written with it.
    ///
    /// Returns whether the condition held. Data with a later timestamp may still hide the changes.
    pub fn apply_if(
        &mut self,
        partition: &P,
        now: i64,
        condition: impl FnOnce(&LivePartition<R>) -> bool,
        changes: impl IntoIterator<Item = TableChange<R>>,
    ) -> bool {
        let holds = condition(&self.read(partition, now));
        if holds {
            self.apply(partition, changes.into_iter().map(TableChange::into_conditional));
        }
        holds
    }

    /// Deletes all data. This is the only operation that reliably resets counters.
    pub fn truncate(&mut self) {
        self.partitions.clear();
    }

    /// Drops a column. Writes up to `timestamp` are hidden, even if they arrive later or a new
    /// column reuses the number.
    pub fn drop_column(&mut self, column: TableColumn, timestamp: i64) {
        self.dropped_columns.insert(column, timestamp);
    }

    /// Merges another replica's copy of a partition into this one.
    pub(super) fn merge(&mut self, partition: &P, other: &TableReplica<P, R>) {
        let Some(remote) = other.partitions.get(partition) else { return };
        let Some(local) = self.partitions.get_mut(partition) else {
            self.partitions.insert(partition.clone(), remote.clone());
            return;
        };
        local.deleted_until = local.deleted_until.max(remote.deleted_until);
        for range in &remote.range_tombstones {
            if !local.range_tombstones.contains(range) {
                local.range_tombstones.push(range.clone());
            }
        }
        local.static_row.merge(&remote.static_row);
        for (key, row) in &remote.rows {
            local.rows.entry(key.clone()).or_default().merge(row);
        }
    }

    /// All partitions that were ever written, ascending.
    pub fn partitions(&self) -> impl Iterator<Item = &P> {
        self.partitions.keys()
    }

    /// Returns the live data of a partition at second `now`.
    pub fn read(&self, partition: &P, now: i64) -> LivePartition<R> {
        let Some(stored) = self.partitions.get(partition) else {
            return LivePartition { static_row: None, rows: BTreeMap::new() };
        };
        let live = |(key, row): (&R, &StoredRow)| {
            let row = row.read(stored.covering_deletion(key), now, &self.dropped_columns)?;
            Some((key.clone(), row))
        };
        LivePartition {
            static_row: stored.static_row.read(stored.deleted_until, now, &self.dropped_columns),
            rows: stored.rows.iter().filter_map(live).collect(),
        }
    }
}

impl<R: Ord + Clone> StoredPartition<R> {
    /// Returns the latest timestamp of the partition and range tombstones that cover a row.
    fn covering_deletion(&self, row: &R) -> i64 {
        let ranges = self
            .range_tombstones
            .iter()
            .filter(|(from, to, _)| (from.as_ref(), to.as_ref()).contains(row));
        ranges.map(|(_, _, timestamp)| *timestamp).fold(self.deleted_until, i64::max)
    }

    /// The row, or the static columns.
    fn row(&mut self, row: Option<R>) -> &mut StoredRow {
        match row {
            Some(row) => self.rows.entry(row).or_default(),
            None => &mut self.static_row,
        }
    }

    fn apply(&mut self, change: TableChange<R>, has_cache: bool) {
        match change {
            TableChange::Insert { row, written } => self.row(Some(row)).insert(written),
            TableChange::Set { row, column, path, value, written } => {
                self.row(row).set(column, &path, StoredCell { written, value });
            }
            TableChange::Add { row, column, number, timestamp } => {
                let deleted =
                    row.as_ref().map_or(self.deleted_until, |row| self.covering_deletion(row));
                self.row(row).add(column, number, timestamp, deleted, has_cache);
            }
            TableChange::DeleteColumn { row, column, timestamp } => {
                self.row(row).delete_column(column, timestamp);
            }
            TableChange::DeleteRows {
                from: Bound::Included(row),
                to: Bound::Included(to),
                timestamp,
            } if row == to => {
                let row = self.row(Some(row));
                row.deleted_until = row.deleted_until.max(timestamp);
            }
            TableChange::DeleteRows { from, to, timestamp } => {
                self.range_tombstones.push((from, to, timestamp));
            }
            TableChange::DeletePartition { timestamp } => {
                self.deleted_until = self.deleted_until.max(timestamp);
            }
        }
    }
}
