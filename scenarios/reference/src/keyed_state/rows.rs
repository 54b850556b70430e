//! Hash table that stores the rows of keyed state.

use hashbrown::HashTable;
use hashbrown::hash_table::OccupiedEntry;
use stormglass_api::value::{Value, push_row, rows_equal, truncate_row};

/// Rows in insertion order. Frequent keys therefore tend to be adjacent, regardless of their key
/// groups, which makes lookups cache-friendly.
#[derive(Clone, Debug, Default)]
pub(super) struct Rows {
    /// Key and cells of each row, padded with nulls to `width`.
    values: Vec<Value>,
    /// Number of values per row.
    width: usize,
    headers: Vec<RowHeader>,
    /// The numbers of the rows, by their [`mix`]ed hashes.
    index: HashTable<u32>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RowHeader {
    pub(super) hash: i32,
    pub(super) group: u16,
    key_len: u16,
}

/// Scrambles a hash, because similar keys have similar Java hashes.
#[inline(always)]
fn mix(hash: i32) -> u64 {
    let product = u64::from(hash as u32).wrapping_mul(0xd6e8_feb8_6659_fd93);
    product ^ product >> 32
}

impl Rows {
    pub(super) fn len(&self) -> usize {
        self.headers.len()
    }

    #[inline(always)]
    pub(super) fn header(&self, row: usize) -> RowHeader {
        self.headers[row]
    }
    /// Returns the key of a row and the values after it: the cells, then any padding.
    #[inline(always)]
    pub(super) fn row(&self, row: usize) -> (&[Value], &[Value]) {
        self.key_and_cells(row).split_at(self.headers[row].key_len.into())
    }
    #[inline(always)]
    fn key_and_cells(&self, row: usize) -> &[Value] {
        &self.values[row * self.width..][..self.width]
    }
    /// Returns the values from a row's first cell on.
    #[inline(always)]
    pub(super) fn cells_mut(&mut self, row: usize, key_len: usize) -> &mut [Value] {
        &mut self.values[row * self.width + key_len..]
    }

    #[inline(always)]
    pub(super) fn find(&self, hash: i32, key: &[Value]) -> Option<usize> {
        let row = self.index.find(mix(hash), |row| rows_equal(self.row(*row as usize).0, key))?;
        Some(*row as usize)
    }

    /// The numbers of all rows with this hash.
    pub(super) fn with_hash(&self, hash: i32) -> impl Iterator<Item = usize> {
        let rows = self.index.iter_hash(mix(hash)).map(|row| *row as usize);
        rows.filter(move |row| self.headers[*row].hash == hash)
    }

    /// Inserts a row for a new key. Moves the values out of `cells`, leaving nulls.
    pub(super) fn insert(&mut self, hash: i32, group: u16, key: &[Value], cells: &mut [Value]) {
        let (row, end) = (self.len(), key.len() + cells.len());
        if end > self.width {
            self.widen(end);
        }
        push_row(&mut self.values, key);
        let cells = cells.iter_mut().map(|cell| std::mem::replace(cell, Value::Null));
        self.values.extend(cells);
        if end < self.width {
            self.values.resize((row + 1) * self.width, Value::Null);
        }
        self.headers.push(RowHeader { hash, group, key_len: key.len() as u16 });
        self.index.insert_unique(
            mix(hash),
            row as u32,
            |row| mix(self.headers[*row as usize].hash),
        );
    }

    /// Increases the number of values per row.
    #[cold]
    fn widen(&mut self, width: usize) {
        let mut old = std::mem::take(&mut self.values).into_iter();
        for row in 1..=self.len() {
            self.values.extend(old.by_ref().take(self.width));
            self.values.resize(row * width, Value::Null);
        }
        self.width = width;
    }

    /// Removes a row. The last row takes its number.
    pub(super) fn remove(&mut self, row: usize) {
        self.index_entry(row).remove();
        let last = self.len() - 1;
        if row < last {
            *self.index_entry(last).get_mut() = row as u32;
            let (others, last_row) = self.values.split_at_mut(last * self.width);
            others[row * self.width..][..self.width].swap_with_slice(last_row);
        }
        truncate_row(&mut self.values, last * self.width);
        self.headers.swap_remove(row);
    }

    fn index_entry(&mut self, row: usize) -> OccupiedEntry<'_, u32> {
        let entry = self.index.find_entry(mix(self.headers[row].hash), |at| *at as usize == row);
        entry.expect("each row is in the index")
    }
}
