//! Reads a table of inserts from the input of a run, with one segment per partition in memory.

use std::sync::Arc;

use stormglass_api::ids::Partition;
use stormglass_api::log::{PartitionLog, RecordRange};
use stormglass_sim::time::Instant;
use stormglass_sql_formats::table::Table;
use stormglass_sql_operators::segment_cache::{ParsedSegment, RowCache};

use super::result::BatchResult;
use super::scan::{Emit, Scan};
use super::set_arrival;

#[derive(Clone, Debug)]
pub struct TableScan {
    pub(crate) table: Table,
    pub(crate) cache: RowCache,
    /// Each with its number in the topic.
    pub(crate) partitions: Vec<(Partition, PartitionLog)>,
}

/// The next record of a partition.
struct PartitionCursor {
    partition: usize,
    records: RecordRange,
    parsed: Arc<ParsedSegment>,
    /// Index in `records`.
    next: usize,
}

impl TableScan {
    fn open(&self, partition: usize, offset: u64) -> Option<PartitionCursor> {
        let (number, log) = &self.partitions[partition];
        let records = log.read_from(offset)?;
        let parsed = self.cache.get(&self.table, *number, &records);
        Some(PartitionCursor { partition, records, parsed, next: 0 })
    }

    /// Emits the rows of a segment that arrive up to `until`. Returns the cursor after them.
    fn read(
        &self,
        mut cursor: PartitionCursor,
        until: Instant,
        emit: Emit<'_>,
    ) -> BatchResult<Option<PartitionCursor>> {
        cursor.parsed.error.clone().map_or(Ok(()), Err)?;
        for (record, offset) in
            cursor.records.iter().zip(cursor.records.offsets()).skip(cursor.next)
        {
            if record.arrival > until {
                return Ok(Some(cursor));
            }
            let tuples = cursor.parsed.tuples_of(record, offset).expect("the segment is parsed");
            // Each tuple begins with the kind of its change.
            tuples.chunks(1 + self.table.columns.len()).try_for_each(|tuple| emit(&tuple[1..]))?;
            cursor.next += 1;
        }
        Ok(self.open(cursor.partition, cursor.records.offsets().end))
    }

    /// Whether at most one partition has rows.
    pub(crate) fn is_single_partition(&self) -> BatchResult<bool> {
        let mut with_rows = 0;
        for partition in 0..self.partitions.len() {
            let (mut next, mut has_rows) = (self.open(partition, 0), false);
            while let Some(cursor) = next.filter(|_| !has_rows) {
                next = self.read(cursor, Instant::FAR, &mut |_| {
                    has_rows = true;
                    Ok(())
                })?;
            }
            with_rows += usize::from(has_rows);
        }
        Ok(with_rows <= 1)
    }

    /// Scans all partitions in step with their arrival times. With `has_arrivals`, columns of
    /// processing time get the number of their row.
    pub(crate) fn scan(&self, has_arrivals: bool) -> Scan<'_> {
        let mut open = Vec::from_iter((0..self.partitions.len()).filter_map(|at| self.open(at, 0)));
        let mut arrivals = 0..;
        Box::new(move |emit| {
            let ends = open.iter().filter_map(|cursor| cursor.records.last());
            let Some(until) = ends.map(|last| last.arrival).min() else { return Ok(false) };
            for cursor in std::mem::take(&mut open) {
                open.extend(match has_arrivals {
                    false => self.read(cursor, until, emit)?,
                    true => self.read(cursor, until, &mut |row| {
                        let mut row = row.to_vec();
                        set_arrival(&mut row, &self.table.columns, arrivals.next().unwrap_or(0));
                        emit(&row)
                    })?,
                });
            }
            Ok(true)
        })
    }
}
