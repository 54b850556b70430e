//! Parses the records of a table segment by segment, once for the tasks and the oracles.

use std::collections::VecDeque;
use std::fmt;
use std::sync::{Arc, PoisonError};

use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::log::RecordRange;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::value::{Value, prefetch, push_new};
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::environment::FixedEnvironment;

use crate::bolt::encode_kind;

/// Number of cached segments. An oracle that is further behind the tasks parses again.
const CAPACITY: usize = 64;

/// The changes in the records of a segment, up to the first record that does not fit the table.
pub struct ParsedSegment {
    first: Root,
    records: Arc<Vec<Record>>,
    /// For each change its encoded kind, then its row.
    tuples: Vec<Value>,
    /// Number of values in a tuple.
    width: usize,
    /// Number of leading records with exactly one change, which need no index.
    regular: usize,
    /// Start of each later parsed record in `tuples`, and the end of the last.
    starts: Vec<usize>,
    has_heap_values: bool,
}

/// Skips the destructors of inline values, which have left the CPU cache by now.
impl Drop for ParsedSegment {
    fn drop(&mut self) {
        if !self.has_heap_values {
            std::mem::take(&mut self.tuples).into_iter().for_each(std::mem::forget);
        }
    }
}

impl ParsedSegment {
    fn new(table: &Table, first: Root, records: Arc<Vec<Record>>) -> Self {
        let width = 1 + table.columns.len();
        let mut tuples = Vec::with_capacity(records.len() * width);
        let (mut regular, mut starts, mut rows) = (0, Vec::new(), Vec::new());
        let is_plain = table.has_plain_records();
        // The spout reports the error when it reaches that record.
        let _: Outcome =
            records.iter().zip((first.0..).map(Root)).try_for_each(|(record, root)| {
                let start = tuples.len();
                prefetch_after(&tuples, start);
                push_new(&mut tuples, || encode_kind(RowKind::Insert));
                if !is_plain || table.scan_row(record, &mut tuples).is_none() {
                    tuples.truncate(start);
                    table.decode(record, root, &FixedEnvironment, &mut rows)?;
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
                Ok(())
            });
        let has_heap_values = tuples.iter().any(Value::owns_memory);
        ParsedSegment { first, records, tuples, width, regular, starts, has_heap_values }
    }

    /// Whether these records are part of the segment.
    pub fn contains(&self, partition: Partition, records: &RecordRange) -> bool {
        let (offset, segment) = records.segment();
        self.first == Root::new(partition, offset) && Arc::ptr_eq(&self.records, segment)
    }

    /// Returns the tuples of a record, if it is one of this segment and was parsed.
    #[inline]
    pub fn tuples_of(&self, record: &Record, offset: u64) -> Option<&[Value]> {
        let at = offset.checked_sub(self.first.offset())? as usize;
        let [start, end] = match at.checked_sub(self.regular) {
            None => [at * self.width, (at + 1) * self.width],
            Some(later) => *self.starts.get(later..)?.first_chunk()?,
        };
        prefetch_after(&self.tuples, end);
        std::ptr::eq(record, &self.records[at]).then(|| &self.tuples[start..end])
    }
}

/// Prefetches the place of a tuple that comes a few records after this position.
#[inline(always)]
fn prefetch_after(tuples: &[Value], position: usize) {
    for bytes in [512, 576, 640] {
        prefetch(tuples.as_ptr().wrapping_add(position).wrapping_byte_add(bytes));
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
pub struct RowCache(Shared<VecDeque<Arc<ParsedSegment>>>);

impl RowCache {
    /// Returns the parsed segment of some records. The clock and random numbers read as 0.
    pub fn get(
        &self,
        table: &Table,
        partition: Partition,
        records: &RecordRange,
    ) -> Arc<ParsedSegment> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(found) = lock().iter().find(|rows| rows.contains(partition, records)) {
            return Arc::clone(found);
        }
        let (offset, segment) = records.segment();
        let parsed =
            Arc::new(ParsedSegment::new(table, Root::new(partition, offset), Arc::clone(segment)));
        let mut cached = lock();
        cached.truncate(CAPACITY - 1);
        cached.push_front(Arc::clone(&parsed));
        parsed
    }
}
