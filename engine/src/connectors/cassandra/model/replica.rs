//! One replica of a table.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::{Bound, RangeBounds};

use super::cell::{NEVER, StoredCell};
use super::change::{TableChange, TableColumn};
use super::row::StoredRow;

/// What can be read of a row: the elements of its columns. All of them have a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LiveRow {
    /// By column and path.
    pub cells: BTreeMap<(TableColumn, Vec<u8>), StoredCell>,
}

/// What can be read of a partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LivePartition<R> {
    /// The static columns, if they have any values.
    pub fixed: Option<LiveRow>,
    /// The rows, ascending.
    pub rows: BTreeMap<R, LiveRow>,
}

/// A partition with all that was deleted.
#[derive(Clone, PartialEq, Eq, Debug)]
struct StoredPartition<R> {
    deleted: i64,
    ranges: Vec<(Bound<R>, Bound<R>, i64)>,
    fixed: StoredRow,
    rows: BTreeMap<R, StoredRow>,
}

/// A replica of a table. `P` is the key of a partition, `R` that of a row in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TableReplica<P, R> {
    partitions: BTreeMap<P, StoredPartition<R>>,
    /// Columns that were dropped, and until when their values are gone.
    dropped: BTreeMap<TableColumn, i64>,
    /// Whether counters are cached.
    has_cache: bool,
}

impl<P: Ord + Clone, R: Ord + Clone> TableReplica<P, R> {
    /// An empty table. Whether counters are cached decides what an increment does after the
    /// counter's row was deleted: with a cache, the old number comes back.
    pub fn new(has_cache: bool) -> Self {
        TableReplica { partitions: BTreeMap::new(), dropped: BTreeMap::new(), has_cache }
    }

    /// Changes a partition. The order of changes does not matter, except for counters.
    pub fn apply(&mut self, partition: &P, changes: impl IntoIterator<Item = TableChange<R>>) {
        let new = || StoredPartition {
            deleted: NEVER,
            ranges: Vec::new(),
            fixed: StoredRow::default(),
            rows: BTreeMap::new(),
        };
        let of = self.partitions.entry(partition.clone()).or_insert_with(new);
        changes.into_iter().for_each(|change| of.apply(change, self.has_cache));
    }

    /// Changes a partition if a condition holds for what can be read of it (a lightweight
    /// transaction). All changes have one timestamp; in such a write the deletion of a row does not
    /// cover what is written with it. True says that the condition held, not that the changes can
    /// be seen: something with a later timestamp may hide them.
    pub fn apply_if(
        &mut self,
        partition: &P,
        now: i64,
        holds: impl FnOnce(&LivePartition<R>) -> bool,
        changes: impl IntoIterator<Item = TableChange<R>>,
    ) -> bool {
        let holds = holds(&self.read(partition, now));
        if holds {
            self.apply(partition, changes.into_iter().map(TableChange::of_conditional));
        }
        holds
    }

    /// Deletes everything. Only this makes counters start again in any case.
    pub fn truncate(&mut self) {
        self.partitions.clear();
    }

    /// Drops a column. What was written to it until then is gone, also if it is written later, and
    /// if there is a new column with its number.
    pub fn drop_column(&mut self, column: TableColumn, timestamp: i64) {
        self.dropped.insert(column, timestamp);
    }

    /// Takes over what another replica has of a partition.
    pub(super) fn merge(&mut self, partition: &P, other: &TableReplica<P, R>) {
        let Some(theirs) = other.partitions.get(partition) else { return };
        let Some(mine) = self.partitions.get_mut(partition) else {
            self.partitions.insert(partition.clone(), theirs.clone());
            return;
        };
        mine.deleted = mine.deleted.max(theirs.deleted);
        for range in &theirs.ranges {
            if !mine.ranges.contains(range) {
                mine.ranges.push(range.clone());
            }
        }
        mine.fixed.merge(&theirs.fixed);
        for (key, row) in &theirs.rows {
            mine.rows.entry(key.clone()).or_default().merge(row);
        }
    }

    /// All partitions that were ever written, ascending.
    pub fn partitions(&self) -> impl Iterator<Item = &P> {
        self.partitions.keys()
    }

    /// What can be read of a partition at a second.
    pub fn read(&self, partition: &P, now: i64) -> LivePartition<R> {
        let Some(of) = self.partitions.get(partition) else {
            return LivePartition { fixed: None, rows: BTreeMap::new() };
        };
        let live = |(key, row): (&R, &StoredRow)| {
            let row = row.read(of.deleted_until(key), now, &self.dropped)?;
            Some((key.clone(), row))
        };
        LivePartition {
            fixed: of.fixed.read(of.deleted, now, &self.dropped),
            rows: of.rows.iter().filter_map(live).collect(),
        }
    }
}

impl<R: Ord + Clone> StoredPartition<R> {
    /// What was written to a row until then is gone with others.
    fn deleted_until(&self, row: &R) -> i64 {
        let ranges =
            self.ranges.iter().filter(|(from, to, _)| (from.as_ref(), to.as_ref()).contains(row));
        ranges.map(|(_, _, timestamp)| *timestamp).fold(self.deleted, i64::max)
    }

    /// The row, or the static columns.
    fn row(&mut self, row: Option<R>) -> &mut StoredRow {
        match row {
            Some(row) => self.rows.entry(row).or_default(),
            None => &mut self.fixed,
        }
    }

    fn apply(&mut self, change: TableChange<R>, has_cache: bool) {
        match change {
            TableChange::Insert { row, written } => self.row(Some(row)).insert(written),
            TableChange::Set { row, column, path, value, written } => {
                self.row(row).set(column, &path, StoredCell { written, value });
            }
            TableChange::Add { row, column, number, timestamp } => {
                let deleted = row.as_ref().map_or(self.deleted, |row| self.deleted_until(row));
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
                row.deleted = row.deleted.max(timestamp);
            }
            TableChange::DeleteRows { from, to, timestamp } => {
                self.ranges.push((from, to, timestamp));
            }
            TableChange::DeletePartition { timestamp } => {
                self.deleted = self.deleted.max(timestamp);
            }
        }
    }
}
