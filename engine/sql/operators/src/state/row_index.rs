//! A hash table of rows in one cell of state, which remembers the order of their arrival.
//!
//! The cell is a list: the number of arrivals, the number of rows, and pages of equally many
//! buckets. A change to a shared cell therefore copies only one page. A bucket has the values of
//! each distinct row, followed by its arrival number. A row with duplicates has a sorted list of
//! arrival numbers instead, which can begin with nulls.

use stormglass_api::value::{Value, fingerprint, push_row};
use stormglass_sql_functions::aggregate::list_mut;

use crate::bolt::{pack_row, unpack_row};
use crate::sort::{Order, compare_rows};

// The positions of the two counters in the cell, and the number of values before the pages.
const ARRIVALS: usize = 0;
const COUNT: usize = 1;
const HEADER: usize = 2;

/// Mean number of rows in a bucket after the table is resized.
const BUCKET_ROWS: usize = 5;
const PAGE_BUCKETS: usize = 128;

/// The rows in a cell. A *numbered* row has `width` values and then its arrival number.
pub(crate) struct RowIndex<'a> {
    pub(crate) cell: &'a mut Vec<Value>,
    pub(crate) width: usize,
    /// The columns that identify a row. With `None`, all columns do, and a row can have duplicates.
    pub(crate) key: Option<&'a [usize]>,
}

impl RowIndex<'_> {
    pub(crate) fn len(&self) -> usize {
        self.cell.get(COUNT).and_then(Value::as_int).unwrap_or(0) as usize
    }

    /// Adds to a number in the header, and returns the sum.
    fn increase(&mut self, position: usize, amount: i64) -> i64 {
        if self.cell.is_empty() {
            self.cell.extend([0.into(), 0.into(), pack_row(&[pack_row(&[])])]);
        }
        let sum = self.cell[position].as_int().unwrap_or(0) + amount;
        self.cell[position] = sum.into();
        sum
    }

    /// Returns the next arrival number. The numbers are positive and increase.
    pub(crate) fn next_arrival(&mut self) -> i64 {
        self.increase(ARRIVALS, 1)
    }

    /// Returns the bucket of a row, and the start of its entry if it has one.
    fn find(&mut self, row: &[Value]) -> (&mut Vec<Value>, Option<usize>) {
        let (row, key) = (&row[..self.width], self.key);
        let mix = |hash: u64, at: &usize| hash.rotate_left(7) ^ fingerprint(&row[*at..=*at]);
        let hash = key.map_or_else(|| fingerprint(row), |key| key.iter().fold(0, mix));
        // The low half of the hash selects the page, and the high half the bucket.
        let page = choose(&mut self.cell[HEADER..], hash as u32);
        let bucket = choose(page, (hash >> 32) as u32);
        let entry_index = bucket.chunks(row.len() + 1).position(|entry| match key {
            Some(key) => key.iter().all(|at| entry[*at] == row[*at]),
            None => entry.starts_with(row),
        });
        (bucket, entry_index.map(|at| at * (row.len() + 1)))
    }

    pub(crate) fn insert(&mut self, numbered: &[Value]) {
        self.increase(COUNT, 1);
        let (width, number) = (self.width, &numbered[self.width]);
        match self.find(numbered) {
            (bucket, None) => push_row(bucket, numbered),
            (bucket, Some(start)) => {
                if let Value::Int(only) = bucket[start + width] {
                    bucket[start + width] = pack_row(&[only.into()]);
                }
                let numbers = list_mut(&mut bucket[start + width]);
                let place = numbers.partition_point(|other| other.as_int() < number.as_int());
                numbers.insert(place, number.clone());
            }
        }
        self.resize();
    }

    /// Removes the first copy of the row with the same key, and appends it to `numbered`.
    pub(crate) fn remove(&mut self, row: &[Value], numbered: &mut Vec<Value>) {
        let width = self.width;
        let (bucket, Some(start)) = self.find(row) else { return };
        if let Value::Int(_) = bucket[start + width] {
            numbered.extend(bucket.drain(start..=start + width));
        } else {
            push_row(numbered, &bucket[start..start + width]);
            let numbers = list_mut(&mut bucket[start + width]);
            // Replace the first number with a null instead of shifting the rest. The nulls are
            // dropped once they are half of the list.
            let first = numbers.partition_point(|number| *number == Value::Null);
            numbered.push(std::mem::replace(&mut numbers[first], Value::Null));
            if first + 1 == numbers.len() {
                bucket.drain(start..=start + width);
            } else if 2 * first >= numbers.len() {
                numbers.drain(..=first);
            }
        }
        self.increase(COUNT, -1);
        self.resize();
    }

    /// Rehashes all rows if the number of buckets is off by more than a factor of two.
    fn resize(&mut self) {
        let wanted = self.len() / BUCKET_ROWS + 1;
        let buckets = (self.cell.len() - HEADER) * unpack_row(&self.cell[HEADER]).len();
        if wanted > 2 * buckets || buckets > 2 * wanted {
            let old = self.cell.split_off(HEADER);
            let pages = wanted.div_ceil(PAGE_BUCKETS);
            self.cell.resize(HEADER + pages, pack_row(&vec![pack_row(&[]); wanted / pages]));
            for entry in entries(&old, self.width) {
                let (bucket, _) = self.find(entry);
                push_row(bucket, entry);
            }
        }
    }
}

fn choose(lists: &mut [Value], hash: u32) -> &mut Vec<Value> {
    list_mut(&mut lists[(hash % lists.len() as u32) as usize])
}

fn entries(pages: &[Value], width: usize) -> impl Iterator<Item = &[Value]> {
    pages.iter().flat_map(unpack_row).flat_map(move |bucket| unpack_row(bucket).chunks(width + 1))
}

/// Returns the first `count` rows of a cell with their numbers, by `order` and then by number.
pub fn first_rows<'a>(
    cell: &'a [Value],
    width: usize,
    order: &[Order],
    count: usize,
) -> Vec<(&'a [Value], i64)> {
    let mut rows = Vec::new();
    for entry in entries(cell.get(HEADER..).unwrap_or_default(), width) {
        let (row, mut numbers) = entry.split_at(width);
        if let [Value::List(copies)] = numbers {
            numbers = copies;
        }
        rows.extend(numbers.iter().filter_map(|number| Some((row, number.as_int()?))));
    }
    let compare = |a: &(_, i64), b: &(_, i64)| compare_rows(order, a.0, b.0).then(a.1.cmp(&b.1));
    if count < rows.len() {
        rows.select_nth_unstable_by(count, compare);
        rows.truncate(count);
    }
    rows.sort_unstable_by(compare);
    rows
}
