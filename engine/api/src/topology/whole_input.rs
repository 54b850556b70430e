//! Batch reference implementations, which compute the expected table of a sink from the whole
//! input.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

use stormglass_sim::hash::Mixer;

use crate::component::Record;
use crate::ids::{Partition, Root};
use crate::log::PartitionLog;
use crate::time::{BEGINNING, LateTuple};
use crate::value::Value;

/// Independent reference implementation of a topology: computes the published result from the whole
/// input at once, without the bolts. The sink's outputs are treated as changes to a table.
///
/// A run fails if the tables differ, or if one of these methods panics.
pub trait WholeInput: Any + fmt::Debug + Send + Sync {
    /// Interprets a sink output as a change to the table: returns the change in the row's count
    /// (such as +1 or -1), and the row.
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]);
    /// Returns the key columns of the table if outputs are upserts: each then replaces or deletes
    /// the row of its key.
    fn upsert_key(&self) -> Option<&[usize]> {
        None
    }
    /// The SQL type of each column of the table; empty if columns have no declared types.
    fn column_types(&self) -> Vec<String> {
        Vec::new()
    }
    /// Returns the final rows of the table. `None` if they cannot be determined, for example
    /// because they depend on the order of records; the report then says that they were not
    /// compared.
    fn rows(&self, _input: &[ReadRecord<'_>]) -> Option<Vec<Vec<Value>>> {
        None
    }
    /// As [`WholeInput::rows`], for checks that need the name of the sink or the late tuples.
    ///
    /// # Errors
    /// The reason why the rows cannot be determined, for the report.
    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Vec<Value>>, String> {
        run.with_records(|input| self.rows(input))
            .ok_or_else(|| "the topology's check returned no rows".to_string())
    }
    /// Whether the table can be compared by its [`TableChecksum`], which requires that it has no
    /// upsert key. A large run then does not have to keep its rows.
    fn has_checksum(&self) -> bool {
        false
    }
    /// Whether any sink's reference reads [`ReadRecord::watermark`], which takes memory per tuple.
    fn reads_watermarks(&self) -> bool {
        true
    }
    /// Returns the display name and the formatted value of a field of a component's tuples, for
    /// explanations. `None` keeps the default.
    fn label(&self, _component: &str, _field: usize, _value: &Value) -> Option<(&str, Value)> {
        None
    }
    /// Returns the reference for one sink, if sinks differ in their columns or keys. The table of
    /// such a sink is computed, whatever [`WholeInput::sinks`] returns.
    fn for_sink(&self, _sink: &str) -> Option<&dyn WholeInput> {
        None
    }
    /// Names of the sinks whose tables are computed. If empty, the sink `publish` is used, or else
    /// the first sink by name that reads a default stream.
    fn sinks(&self) -> &[&str] {
        &[]
    }
}

/// The input of a finished run, for a [`WholeInput`].
#[derive(Clone, Copy, Debug)]
pub struct WholeRun<'a> {
    /// Name of the sink whose table is wanted.
    pub sink: &'a str,
    /// The partitions of each spout.
    pub input: &'a [ReadPartition<'a>],
    /// Whether the records of each partition were read in order; false for a queue.
    pub in_order: bool,
    /// The tuples that bolts have reported as late.
    pub late: &'a [&'a LateTuple],
}

/// An input record, with the spout that read it.
#[derive(Clone, Copy, Debug)]
pub struct ReadRecord<'a> {
    /// Name of the spout.
    pub spout: &'a str,
    /// The partition, numbered over all topics of the input.
    pub partition: Partition,
    /// See [`SpoutContext::position`](crate::component::SpoutContext::position).
    pub position: Root,
    /// The record's contents.
    pub record: &'a Record,
    /// Highest watermark of any bolt that received a tuple of the record. Without exactly-once
    /// checkpoints it is known only for records that a bolt has reported as late.
    pub watermark: i64,
}

/// A partition of the input, with the spout that reads it.
#[derive(Clone, Debug)]
pub struct ReadPartition<'a> {
    /// Name of the spout.
    pub spout: &'a str,
    /// The partition, numbered over all topics of the input.
    pub partition: Partition,
    /// Number of the partition within its topic.
    pub in_topic: Partition,
    /// The partition's records.
    pub log: PartitionLog,
    /// [`ReadRecord::watermark`] by offset, as far as it is known.
    pub watermarks: Vec<i64>,
}

impl<'a> ReadPartition<'a> {
    /// Creates the only partition of a spout.
    pub fn only(spout: &'a str, records: impl IntoIterator<Item = Record>) -> Self {
        let (partition, log) = (Partition(0), records.into_iter().collect());
        ReadPartition { spout, partition, in_topic: partition, log, watermarks: Vec::new() }
    }
}

impl WholeRun<'_> {
    /// Loads all records into memory, and passes them to `read` by spout, partition and offset.
    pub fn with_records<T>(&self, read: impl FnOnce(&[ReadRecord<'_>]) -> T) -> T {
        let loaded = Vec::from_iter(
            self.input.iter().map(|partition| Vec::from_iter(partition.log.records())),
        );
        let records = self.input.iter().zip(&loaded).flat_map(|(partition, records)| {
            records.iter().enumerate().map(|(offset, record)| ReadRecord {
                spout: partition.spout,
                partition: partition.partition,
                position: Root::new(partition.in_topic, offset as u64),
                record,
                watermark: partition.watermarks.get(offset).copied().unwrap_or(BEGINNING),
            })
        });
        read(&Vec::from_iter(records))
    }
}

/// A checksum of rows that does not depend on their order: the sum of their mixed fingerprints, as
/// in MSet-Add-Hash (Clarke and others, 2003).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TableChecksum(u128);

impl TableChecksum {
    /// Adds copies of the row with this fingerprint. A negative number removes them.
    #[inline]
    pub fn add(&mut self, copies: i64, row: u64) {
        let mut mixer = Mixer::new();
        mixer.word(row);
        self.0 = self.0.wrapping_add(mixer.finish().wrapping_mul(copies as u128));
    }
}

/// The [`WholeInput::label`] of a field that explanations leave out.
pub const HIDDEN_FIELD: &str = "(hidden)";
