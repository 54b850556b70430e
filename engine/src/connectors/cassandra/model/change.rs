//! What can be asked of a table.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use super::cell::WriteTime;

/// Number of a column.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TableColumn(pub u16);

/// A change of one partition. `R` is the key of a row; static columns belong to no row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TableChange<R> {
    /// Makes a row that is there even if it has no values. Values alone make a row, too, which is
    /// gone with the last of them.
    Insert {
        /// The row.
        row: R,
        /// When it is written.
        written: WriteTime,
    },
    /// Writes or deletes an element of a column.
    Set {
        /// The row; none for a static column.
        row: Option<R>,
        /// The column.
        column: TableColumn,
        /// Place of the element in a collection; empty for a single value.
        path: Vec<u8>,
        /// The bytes; none deletes the element.
        value: Option<Arc<[u8]>>,
        /// When it is written.
        written: WriteTime,
    },
    /// Adds to a counter.
    Add {
        /// The row; none for a static column.
        row: Option<R>,
        /// The column.
        column: TableColumn,
        /// The number, which can be negative.
        number: i64,
        /// When it is written.
        timestamp: i64,
    },
    /// Deletes a column of a row, with all elements. To replace a collection, delete what was
    /// written before, and write the new elements.
    DeleteColumn {
        /// The row; none for a static column.
        row: Option<R>,
        /// The column.
        column: TableColumn,
        /// What was written until then is gone.
        timestamp: i64,
    },
    /// Deletes rows. Static columns stay.
    DeleteRows {
        /// The first row.
        from: Bound<R>,
        /// The last row.
        to: Bound<R>,
        /// What was written until then is gone.
        timestamp: i64,
    },
    /// Deletes the whole partition.
    DeletePartition {
        /// What was written until then is gone.
        timestamp: i64,
    },
}

impl<R> TableChange<R> {
    /// The same change in a conditional write: rows are deleted just before the rest is written,
    /// whatever the order of the statements.
    #[must_use]
    pub(super) fn of_conditional(mut self) -> Self {
        if let TableChange::DeleteRows { timestamp, .. }
        | TableChange::DeletePartition { timestamp } = &mut self
        {
            *timestamp -= 1;
        }
        self
    }
}
