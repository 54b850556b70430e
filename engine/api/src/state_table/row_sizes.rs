//! Simulated sizes ("weights") of state rows, and a cache of them.
//!
//! A row is the state of one key, with one *cell* per declared state. A declared weight lets a
//! small value count as a large one in snapshots.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::state::cell::Cell;
use crate::value::{Value, prefetch, prefetch_header, prefetch_values};

/// Distance, in cells, between the three prefetch stages: the cell, the header of its list, and the
/// list's items.
const PREFETCH_GAP: usize = 3;

/// Rule for the simulated size of rows in snapshots.
#[derive(Clone, Debug)]
pub(super) enum RowSizes {
    /// The size of the row's encoding.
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

/// A cell whose cached weight is missing or out of date.
pub(super) struct UnweighedCell<'a> {
    /// Position among the cells of all rows.
    pub(super) index: usize,
    pub(super) slot: usize,
    pub(super) value: &'a Value,
}

impl UnweighedCell<'_> {
    fn weight(&self, sizes: &RowSizes) -> u64 {
        match sizes {
            RowSizes::Encoded => self.value.size(),
            RowSizes::Cells(cells) => cells.get(self.slot).map_or(0, |cell| cell.size(self.value)),
            RowSizes::Key(_) => 0,
        }
    }
}

/// The weights that the cells of a table had at the last update, and their sum.
#[derive(Clone, Debug, Default)]
pub(super) struct WeightCache {
    weights: Vec<u64>,
    sum: u64,
}

impl WeightCache {
    /// Returns the cached weight of the first `len` cells.
    fn sum_of_first(&self, len: usize) -> u64 {
        self.sum - self.weights.iter().skip(len).sum::<u64>()
    }

    /// Returns the weight of a table that now has `len` cells.
    pub(super) fn total<'a>(
        &self,
        sizes: &RowSizes,
        len: usize,
        changed: impl Iterator<Item = UnweighedCell<'a>>,
    ) -> u64 {
        changed.fold(self.sum_of_first(len), |sum, cell| {
            sum + cell.weight(sizes) - self.weights.get(cell.index).unwrap_or(&0)
        })
    }

    /// Resizes the cache to `len` cells, and recomputes the weights of the `changed` ones.
    #[expect(clippy::disallowed_methods, reason = "the address is only a hint for the cache")]
    pub(super) fn update(&mut self, sizes: &RowSizes, len: usize, changed: &[UnweighedCell<'_>]) {
        self.sum = self.sum_of_first(len);
        self.weights.resize(len, 0);
        for (position, cell) in changed.iter().enumerate() {
            // Prefetch later cells in three stages, because each stage needs the pointer that the
            // previous one has loaded.
            let ahead =
                |gaps: usize| changed.get(position + gaps * PREFETCH_GAP).unwrap_or(cell).value;
            prefetch(core::ptr::from_ref(ahead(3)));
            prefetch_header(ahead(2));
            if let Value::List(items) = ahead(1) {
                prefetch_values(&items[..]);
            }
            let weight = cell.weight(sizes);
            self.sum =
                self.sum + weight - core::mem::replace(&mut self.weights[cell.index], weight);
        }
    }
}
