//! Mutations of a table.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use stormglass_api::codec::{Decode, Encode};

use super::cell::WriteTime;

/// Id of a column within its table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Encode, Decode)]
pub struct TableColumn(pub u16);

/// A change of one partition. `R` is the key of a row; static columns belong to no row.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TableChange<R> {
    /// Creates a row that exists even without values. Setting a value also creates a row, but such
    /// a row disappears with its last value.
    Insert {
        /// Clustering key of the row.
        row: R,
        /// Timestamp and expiry time of the row marker.
        written: WriteTime,
    },
    /// Writes or deletes an element of a column.
    Set {
        /// The row; none for a static column.
        row: Option<R>,
        /// Column to write.
        column: TableColumn,
        /// Path of the element in a collection; empty for a single value.
        path: Vec<u8>,
        /// New value; `None` deletes the element.
        value: Option<Arc<[u8]>>,
        /// Timestamp and expiry time of the write.
        written: WriteTime,
    },
    /// Adds to a counter.
    Add {
        /// The row; none for a static column.
        row: Option<R>,
        /// The counter column.
        column: TableColumn,
        /// Index of the node that leads the increment. Only that node changes its shard.
        shard: u16,
        /// Amount to add, which can be negative.
        number: i64,
        /// Write timestamp in microseconds.
        timestamp: i64,
    },
    /// Deletes a column of a row, with all its elements. To replace a collection, delete the
    /// earlier writes and write the new elements.
    DeleteColumn {
        /// The row; none for a static column.
        row: Option<R>,
        /// Column to delete.
        column: TableColumn,
        /// Writes up to this timestamp are deleted.
        timestamp: i64,
    },
    /// Deletes rows. Static columns stay.
    DeleteRows {
        /// The first row.
        from: Bound<R>,
        /// The last row.
        to: Bound<R>,
        /// Writes up to this timestamp are deleted.
        timestamp: i64,
    },
    /// Deletes the whole partition, including its static columns.
    DeletePartition {
        /// Writes up to this timestamp are deleted.
        timestamp: i64,
    },
}

impl<R> TableChange<R> {
    /// Adapts the change to a conditional write, in which deletions of rows and partitions take
    /// effect just before the other changes, regardless of statement order.
    #[must_use]
    pub(super) fn into_conditional(mut self) -> Self {
        if let TableChange::DeleteRows { timestamp, .. }
        | TableChange::DeletePartition { timestamp } = &mut self
        {
            *timestamp -= 1;
        }
        self
    }
}
