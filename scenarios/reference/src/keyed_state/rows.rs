//! Hash table that stores the rows of keyed state.

use stormglass_api::state_table::prefetch::FlatRows;
use stormglass_api::value::{Value, prefetch, push_row, truncate_row};

const EMPTY_SLOT: u32 = 0;
const MIN_SLOTS: usize = 8;

/// Rows in insertion order. Frequent keys therefore tend to be adjacent, regardless of their key
/// groups, which makes lookups cache-friendly.
#[derive(Clone, Debug, Default)]
pub(super) struct Rows {
    /// Key and cells of each row, padded with nulls to `width`.
    values: Vec<Value>,
    /// Number of values per row.
    width: usize,
    headers: Vec<RowHeader>,
    /// Index with linear probing, starting at the low bits of the [`mix`]ed hash. A slot holds the
    /// row number plus one in these low bits, and the hash in the remaining bits. The length is a
    /// power of two and at least twice the number of rows, or 0 before the first insert.
    slots: Vec<u32>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RowHeader {
    pub(super) hash: i32,
    pub(super) group: u16,
    key_len: u16,
}

/// Scrambles a hash, because similar keys have similar Java hashes.
#[inline(always)]
fn mix(hash: i32) -> usize {
    (u64::from(hash as u32).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 32) as usize
}

/// Reads one element from each CPU cache line of a slice.
#[inline(always)]
fn touch<T>(items: &[T], read: impl Fn(&T) -> bool) {
    let lines = items.iter().step_by(64 / size_of::<T>());
    std::hint::black_box(lines.fold(false, |sum, line| sum ^ read(line)));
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
    pub(super) fn flat(&self) -> FlatRows<'_> {
        (&self.values, self.width)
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
        let (mask, mixed) = (self.slots.len().checked_sub(1)?, mix(hash));
        let mut slot = mixed & mask;
        loop {
            let entry = self.slots[slot] as usize;
            if entry == EMPTY_SLOT as usize {
                return None;
            }
            let has_same_high_bits = entry ^ mixed <= mask;
            if has_same_high_bits {
                let row = (entry & mask).wrapping_sub(1);
                let is_match = match key {
                    [only] => {
                        self.values[row.wrapping_mul(self.width)] == *only
                            && self.headers[row].key_len == 1
                    }
                    _ => self.row(row).0 == key,
                };
                if is_match {
                    return Some(row);
                }
            }
            slot = (slot + 1) & mask;
        }
    }

    /// Reads the first row that a lookup of each hash would probe. If there are many lookups for
    /// the size of the table, reads the whole table, because sequential access is faster.
    #[inline(always)]
    pub(super) fn prefetch(&self, lookups: usize, hashes: impl Iterator<Item = i32>) {
        let Some(mask) = self.slots.len().checked_sub(1) else { return };
        if self.values.len() <= 8 * lookups {
            touch(&self.slots, |slot| *slot == EMPTY_SLOT);
            touch(&self.headers, |head| head.key_len == 0);
            return touch(&self.values, |value| matches!(value, Value::Null));
        }
        let mut nulls = false;
        for hash in hashes {
            let row = (self.slots[mix(hash) & mask] as usize & mask).saturating_sub(1);
            let first = row.wrapping_mul(self.width);
            if let Some([key, .., cell]) = self.values.get(first..first.wrapping_add(self.width)) {
                nulls ^= matches!(key, Value::Null) ^ matches!(cell, Value::Null);
            }
        }
        std::hint::black_box(nulls);
    }

    /// Prefetches the first slot of a hash, and returns the hash. The table must have rows.
    #[inline(always)]
    pub(super) fn prefetch_slot(&self, hash: i32) -> u32 {
        prefetch(self.slots.as_ptr().wrapping_add(mix(hash) & self.mask()));
        hash as u32
    }

    /// Guesses the row of a hash without a branch, and prefetches its header. Returns the number
    /// of rows if there seems to be none. The table must have rows.
    #[inline(always)]
    pub(super) fn likely_row(&self, hash: i32) -> usize {
        let (mask, mixed) = (self.mask(), mix(hash));
        // The XOR clears the hash bits of a matching slot, leaving its row number. Any other slot
        // gives a huge number, so the minimum picks the match.
        let candidate = |step: usize| {
            (self.slots[mixed.wrapping_add(step) & mask] as usize ^ mixed & !mask).wrapping_sub(1)
        };
        let row = candidate(0).min(candidate(1)).min(candidate(2)).min(self.len());
        prefetch(self.headers.as_ptr().wrapping_add(row));
        row
    }

    /// The numbers of all rows with this hash.
    pub(super) fn with_hash(&self, hash: i32) -> impl Iterator<Item = usize> {
        let slots = self.slots.len();
        let entries = (0..slots).map(move |n| self.slots[(mix(hash) + n) & (slots - 1)]);
        let probed = entries.take_while(|entry| *entry != EMPTY_SLOT);
        let similar = probed.filter(move |entry| *entry as usize ^ mix(hash) < slots);
        let rows = similar.map(|entry| self.row_of_entry(entry));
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
        match self.slots.len() < 2 * self.len() {
            true => self.rebuild_index(),
            false => self.index_row(row),
        }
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

    fn mask(&self) -> usize {
        self.slots.len() - 1
    }
    /// Returns the slot at which probing for a row starts.
    fn home_slot(&self, row: usize) -> usize {
        mix(self.headers[row].hash) & self.mask()
    }
    /// Returns the slot contents that refer to a row.
    fn slot_entry(&self, row: usize) -> u32 {
        (mix(self.headers[row].hash) & !self.mask() | (row + 1)) as u32
    }
    fn row_of_entry(&self, entry: u32) -> usize {
        (entry as usize & self.mask()) - 1
    }

    fn index_row(&mut self, row: usize) {
        let mut slot = self.home_slot(row);
        while self.slots[slot] != EMPTY_SLOT {
            slot = (slot + 1) & self.mask();
        }
        self.slots[slot] = self.slot_entry(row);
    }

    fn rebuild_index(&mut self) {
        self.slots = vec![EMPTY_SLOT; (2 * self.len()).next_power_of_two().max(MIN_SLOTS)];
        (0..self.len()).for_each(|row| self.index_row(row));
    }

    /// Removes a row. The last row takes its number.
    pub(super) fn remove(&mut self, row: usize) {
        let mask = self.mask();
        let mut hole = self.slot_of(row);
        let mut next = (hole + 1) & mask;
        // Shift later entries back, but never to before their home slot.
        while self.slots[next] != EMPTY_SLOT {
            let home = self.home_slot(self.row_of_entry(self.slots[next]));
            if next.wrapping_sub(home) & mask >= next.wrapping_sub(hole) & mask {
                self.slots[hole] = self.slots[next];
                hole = next;
            }
            next = (next + 1) & mask;
        }
        self.slots[hole] = EMPTY_SLOT;
        let last = self.len() - 1;
        let moved = (row < last).then(|| self.slot_of(last));
        if row < last {
            let (others, last_row) = self.values.split_at_mut(last * self.width);
            others[row * self.width..][..self.width].swap_with_slice(last_row);
        }
        truncate_row(&mut self.values, last * self.width);
        self.headers.swap_remove(row);
        if let Some(slot) = moved {
            self.slots[slot] = self.slot_entry(row);
        }
    }

    fn slot_of(&self, row: usize) -> usize {
        let mut slot = self.home_slot(row);
        while self.slots[slot] != self.slot_entry(row) {
            slot = (slot + 1) & self.mask();
        }
        slot
    }
}
