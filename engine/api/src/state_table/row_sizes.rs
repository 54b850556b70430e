//! The simulated size of rows.

use alloc::sync::Arc;

use crate::state::cell::Cell;
use crate::value::Value;

/// Rule for the simulated size of rows in snapshots.
#[derive(Clone, Debug)]
pub(super) enum RowSizes {
    Encoded,
    /// The sizes given by the declared cells, at least one of which has a weight.
    Cells(Arc<[Cell]>),
    /// A fixed number of bytes per key.
    Key(u64),
}

impl RowSizes {
    pub(super) fn weight(&self, row: &[Value]) -> u64 {
        self.row_size(row).unwrap_or_else(|| row.iter().map(Value::size).sum())
    }

    /// Returns the simulated size of a row; `None` means the size of its encoding.
    pub(super) fn row_size(&self, row: &[Value]) -> Option<u64> {
        match self {
            RowSizes::Encoded => None,
            RowSizes::Cells(cells) => {
                Some(cells.iter().zip(row).map(|(cell, value)| cell.size(value)).sum())
            }
            RowSizes::Key(bytes) => Some(*bytes),
        }
    }
}
