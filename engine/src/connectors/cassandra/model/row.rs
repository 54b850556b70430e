//! What is stored of a row, with all that was deleted.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::cell::{NEVER, StoredCell, WriteTime};
use super::change::TableColumn;
use super::replica::LiveRow;

/// It.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct StoredRow {
    /// An insertion, which needs no values.
    made: Option<WriteTime>,
    /// What was written until then is gone, here and below.
    pub(super) deleted: i64,
    columns: BTreeMap<TableColumn, Column>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Column {
    deleted: i64,
    /// The elements by their places.
    cells: BTreeMap<Vec<u8>, StoredCell>,
    counter: Option<Counter>,
}

/// A counter. One whose column was deleted is dead: later increments vanish without an error, until
/// the table is truncated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Counter {
    number: i64,
    timestamp: i64,
}

impl Default for StoredRow {
    fn default() -> Self {
        StoredRow { made: None, deleted: NEVER, columns: BTreeMap::new() }
    }
}

impl StoredRow {
    fn column(&mut self, column: TableColumn) -> &mut Column {
        let new = || Column { deleted: NEVER, cells: BTreeMap::new(), counter: None };
        self.columns.entry(column).or_insert_with(new)
    }

    /// Takes over what another replica has of the same row.
    pub(super) fn merge(&mut self, other: &StoredRow) {
        other.made.into_iter().for_each(|made| self.insert(made));
        self.deleted = self.deleted.max(other.deleted);
        for (id, of) in &other.columns {
            self.delete_column(*id, of.deleted);
            of.cells.iter().for_each(|(path, cell)| self.set(*id, path, cell.clone()));
            let counter = &mut self.column(*id).counter;
            *counter = [*counter, of.counter].into_iter().flatten().max_by_key(|of| of.timestamp);
        }
    }

    pub(super) fn insert(&mut self, written: WriteTime) {
        let rank = |of: &WriteTime| (of.timestamp, of.expires);
        if self.made.is_none_or(|made| rank(&made) < rank(&written)) {
            self.made = Some(written);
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
        column.deleted = column.deleted.max(timestamp);
    }

    /// Adds to a counter. A replica with a counter cache goes on with the old number even if its
    /// row was deleted.
    pub(super) fn add(
        &mut self,
        column: TableColumn,
        number: i64,
        timestamp: i64,
        deleted: i64,
        has_cache: bool,
    ) {
        let deleted = self.deleted.max(deleted);
        let column = self.column(column);
        let before = column.counter.filter(|of| has_cache || of.timestamp > deleted);
        let number = before.map_or(0, |of| of.number).wrapping_add(number);
        column.counter = Some(Counter { number, timestamp });
    }

    /// What can be read at a second, if everything up to a timestamp is deleted; none if the row is
    /// not there.
    pub(super) fn read(
        &self,
        deleted: i64,
        now: i64,
        dropped: &BTreeMap<TableColumn, i64>,
    ) -> Option<LiveRow> {
        let deleted = deleted.max(self.deleted);
        let mut live = LiveRow::default();
        for (id, column) in &self.columns {
            let deleted = deleted.max(dropped.get(id).copied().unwrap_or(NEVER));
            let counter = column.counter.filter(|_| column.deleted == NEVER);
            if let Some(Counter { number, timestamp }) = counter.filter(|of| of.timestamp > deleted)
            {
                let value = Some(Arc::from(number.to_be_bytes()));
                let written = WriteTime { timestamp, expires: None };
                live.cells.insert((*id, Vec::new()), StoredCell { written, value });
            }
            let deleted = deleted.max(column.deleted);
            for (path, cell) in &column.cells {
                if cell.value.is_some() && cell.written.is_live(deleted, now) {
                    live.cells.insert((*id, path.clone()), cell.clone());
                }
            }
        }
        let is_made = self.made.is_some_and(|made| made.is_live(deleted, now));
        (is_made || !live.cells.is_empty()).then_some(live)
    }
}
