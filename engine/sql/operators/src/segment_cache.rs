//! Parses the records of a table one segment at a time, and caches the rows for tasks and oracles.
//!
//! A segment is a block of consecutive records of one partition. An oracle computes the expected
//! output from the same records. A `Root` is the partition and offset of a record.

use std::collections::VecDeque;
use std::fmt;
use std::mem::{forget, take};
use std::sync::{Arc, PoisonError};

use stormglass_api::component::Record;
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::RecordRange;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, prefetch, push_new};
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::environment::FixedEnvironment;

use crate::bolt::encode_kind;

/// Number of cached segments. An oracle that is further behind the tasks parses again.
const CAPACITY: usize = 64;

/// Consecutive tuples of one width.
struct TupleBlock {
    values: Vec<Value>,
    width: usize,
    has_heap_values: bool,
}

impl TupleBlock {
    /// Only the values in `heap_columns` may own memory.
    fn new(
        values: Vec<Value>,
        width: usize,
        mut heap_columns: impl Iterator<Item = usize>,
    ) -> Self {
        let has_heap_values = heap_columns
            .any(|column| values.chunks_exact(width).any(|tuple| tuple[column].owns_memory()));
        TupleBlock { values, width, has_heap_values }
    }

    /// Returns a tuple, and prefetches one that comes a few later.
    #[inline(always)]
    fn get(&self, index: usize) -> Option<&[Value]> {
        let tuple = self.values.get(index * self.width..)?.get(..self.width)?;
        prefetch_later_tuple(tuple);
        Some(tuple)
    }
}

/// Prefetches the three cache lines that begin a few tuples after this one.
#[inline(always)]
fn prefetch_later_tuple(tuple: &[Value]) {
    for bytes in [768, 832, 896] {
        prefetch(tuple.as_ptr().wrapping_byte_add(bytes));
    }
}

/// Skips the destructors of inline values, which have left the CPU cache by now.
impl Drop for TupleBlock {
    fn drop(&mut self) {
        if !self.has_heap_values {
            take(&mut self.values).into_iter().for_each(forget);
        }
    }
}

/// The changes in the records of a segment, up to the first record that does not fit the table.
#[derive(Clone)]
pub struct ParsedSegment {
    first: Root,
    records: Arc<Vec<Record>>,
    /// For each change its encoded kind, then its row.
    tuples: Arc<TupleBlock>,
    /// Number of leading records with exactly one change, which need no index.
    regular: usize,
    /// Start of each later parsed record in `tuples`, and the end of the last.
    starts: Vec<usize>,
}

impl ParsedSegment {
    fn new(table: &Table, first: Root, records: Arc<Vec<Record>>) -> Self {
        let width = 1 + table.columns.len();
        let mut tuples = Vec::with_capacity(records.len() * width);
        let (mut regular, mut starts, mut rows) = (0, Vec::new(), Vec::new());
        let is_plain = table.has_plain_records();
        for (record, root) in records.iter().zip((first.0..).map(Root)) {
            let start = tuples.len();
            prefetch_later_tuple(&tuples[start..]);
            push_new(&mut tuples, || encode_kind(RowKind::Insert));
            // Try the fast path, which gives exactly one insert, and otherwise decode in full.
            if !is_plain || table.scan_row(record, &mut tuples).is_none() {
                tuples.truncate(start);
                if table.decode(record, root, &FixedEnvironment, &mut rows).is_err() {
                    // The spout reports the error when it reaches that record.
                    break;
                }
                for (kind, row) in &mut rows {
                    tuples.push(encode_kind(*kind));
                    tuples.append(row);
                }
            }
            match starts.is_empty() {
                true if tuples.len() == start + width => regular += 1,
                true => starts.extend([start, tuples.len()]),
                false => starts.push(tuples.len()),
            }
        }
        let heap_columns = (1..width).filter(|at| {
            let ty = table.columns[at - 1].ty;
            !ty.is_integer() && !ty.is_timestamp()
        });
        let tuples = Arc::new(TupleBlock::new(tuples, width, heap_columns));
        ParsedSegment { first, records, tuples, regular, starts }
    }

    /// Whether these records are part of the segment.
    pub fn contains(&self, partition: Partition, records: &RecordRange) -> bool {
        let (offset, segment) = records.segment();
        self.first == Root::new(partition, offset) && Arc::ptr_eq(&self.records, segment)
    }

    /// Returns the tuples of a record, if it is one of this segment and was parsed.
    #[inline]
    pub fn tuples_of(&self, record: &Record, offset: u64) -> Option<&[Value]> {
        let index = self.index_of(record, offset)?;
        let Some(irregular_index) = index.checked_sub(self.regular) else {
            return self.tuples.get(index);
        };
        let [start, end] = *self.starts.get(irregular_index..)?.first_chunk()?;
        Some(&self.tuples.values[start..end])
    }

    /// Returns the index of a record in the segment, if it is the very same object.
    #[inline(always)]
    fn index_of(&self, record: &Record, offset: u64) -> Option<usize> {
        let index = offset.wrapping_sub(self.first.offset()) as usize;
        std::ptr::eq(record, self.records.get(index)?).then_some(index)
    }
}

/// Prints no contents, because they depend on other readers of the cache.
impl fmt::Debug for ParsedSegment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ParsedSegment")
    }
}

#[expect(clippy::disallowed_types, reason = "a cache of a pure function: no run can observe it")]
type Shared<T> = Arc<std::sync::Mutex<T>>;

/// The segments of one table that were parsed last, newest first. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct RowCache(Shared<VecDeque<ParsedSegment>>);

impl RowCache {
    /// Returns the parsed segment that contains `records`. The clock and random numbers read as 0.
    pub fn get(&self, table: &Table, partition: Partition, records: &RecordRange) -> ParsedSegment {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(segment_hit) = lock().iter().find(|rows| rows.contains(partition, records)) {
            return segment_hit.clone();
        }
        let (offset, segment) = records.segment();
        let parsed = ParsedSegment::new(table, Root::new(partition, offset), Arc::clone(segment));
        let mut cached = lock();
        cached.truncate(CAPACITY - 1);
        cached.push_front(parsed.clone());
        parsed
    }
}
