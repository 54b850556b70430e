//! Stored form of a row, including its tombstones.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::cell::{NEVER, StoredCell, WriteTime};
use super::change::TableColumn;
use super::replica::LiveRow;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct StoredRow {
    /// Row marker written by an insert, which keeps a row without values alive.
    marker: Option<WriteTime>,
    /// Timestamp of the row tombstone, which covers the marker and all columns.
    pub(super) deleted_until: i64,
    columns: BTreeMap<TableColumn, Column>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Column {
    deleted_until: i64,
    /// Elements by path.
    cells: BTreeMap<Vec<u8>, StoredCell>,
    counter: Option<Counter>,
}

/// A counter. After its column is deleted, increments are silently lost until the table is
/// truncated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Counter {
    value: i64,
    timestamp: i64,
}

impl Default for StoredRow {
    fn default() -> Self {
        StoredRow { marker: None, deleted_until: NEVER, columns: BTreeMap::new() }
    }
}

impl StoredRow {
    fn column(&mut self, column: TableColumn) -> &mut Column {
        let new = || Column { deleted_until: NEVER, cells: BTreeMap::new(), counter: None };
        self.columns.entry(column).or_insert_with(new)
    }

    /// Merges another replica's copy of the row into this one.
    pub(super) fn merge(&mut self, other: &StoredRow) {
        other.marker.into_iter().for_each(|made| self.insert(made));
        self.deleted_until = self.deleted_until.max(other.deleted_until);
        for (id, remote) in &other.columns {
            self.delete_column(*id, remote.deleted_until);
            remote.cells.iter().for_each(|(path, cell)| self.set(*id, path, cell.clone()));
            let counter = &mut self.column(*id).counter;
            *counter =
                [*counter, remote.counter].into_iter().flatten().max_by_key(|of| of.timestamp);
        }
    }

    pub(super) fn insert(&mut self, written: WriteTime) {
        let rank = |of: &WriteTime| (of.timestamp, of.expires);
        if self.marker.is_none_or(|made| rank(&made) < rank(&written)) {
            self.marker = Some(written);
        }
    }

    pub(super) fn set(&mut self, column: TableColumn, path: &[u8], new: StoredCell) {
        let cells = &mut self.column(column).cells;
        if cells.get(path).is_none_or(|old| old.rank() < new.rank()) {
            cells.insert(path.to_vec(), new);
        }
    }

    pub(super) fn delete_column(&mut self, column: TableColumn, timestamp: i64) {
        let column = self.column(column);
        column.deleted_until = column.deleted_until.max(timestamp);
    }

    /// Adds to a counter. With a counter cache, the old value is used even if the row was deleted.
    pub(super) fn add(
        &mut self,
        column: TableColumn,
        delta: i64,
        timestamp: i64,
        deleted: i64,
        has_cache: bool,
    ) {
        let deleted = self.deleted_until.max(deleted);
        let column = self.column(column);
        let before = column.counter.filter(|of| has_cache || of.timestamp > deleted);
        let number = before.map_or(0, |of| of.value).wrapping_add(delta);
        column.counter = Some(Counter { value: number, timestamp });
    }

    /// Returns the cells that are newer than timestamp `deleted` and live at second `now`; `None`
    /// if the row does not exist.
    pub(super) fn read(
        &self,
        deleted: i64,
        now: i64,
        dropped: &BTreeMap<TableColumn, i64>,
    ) -> Option<LiveRow> {
        let deleted = deleted.max(self.deleted_until);
        let mut live = LiveRow::default();
        for (id, column) in &self.columns {
            let deleted = deleted.max(dropped.get(id).copied().unwrap_or(NEVER));
            let counter = column.counter.filter(|_| column.deleted_until == NEVER);
            if let Some(Counter { value: number, timestamp }) =
                counter.filter(|of| of.timestamp > deleted)
            {
                let value = Some(Arc::from(number.to_be_bytes()));
                let written = WriteTime { timestamp, expires: None };
                live.cells.insert((*id, Vec::new()), StoredCell { written, value });
            }
            let deleted = deleted.max(column.deleted_until);
            for (path, cell) in &column.cells {
                if cell.value.is_some() && cell.written.is_live(deleted, now) {
                    live.cells.insert((*id, path.clone()), cell.clone());
                }
            }
        }
        let has_live_marker = self.marker.is_some_and(|made| made.is_live(deleted, now));
        (has_live_marker || !live.cells.is_empty()).then_some(live)
    }
}
