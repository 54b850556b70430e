//! The input of the reference evaluator: the decoded changes of each table.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{ReadPartition, SourceKind, Topology};
use stormglass_api::value::Value;
use stormglass_sql_formats::DecodedRows;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ColumnOrigin;
use stormglass_sql_functions::environment::FixedEnvironment;

#[derive(Clone, Debug, Default)]
pub struct TableInput {
    pub changes: Vec<InputChange>,
    /// Whether each partition is read in order; false for a shared queue.
    pub in_order: bool,
    /// The indexes of the changes that may have had no effect.
    pub uncertain: BTreeSet<usize>,
    /// Made for the first record.
    pub decoder: Option<RecordDecoder>,
}

#[derive(Clone, Debug)]
pub struct InputChange {
    pub kind: RowKind,
    /// All declared columns. A computed one is null unless the plan reads it.
    pub row: Vec<Value>,
    pub partition: Partition,
    /// The step of a schedule. It orders the changes of all tables, and a look-up sees those up to
    /// its own step. Without it, only the order within a partition is known.
    pub step: Option<u64>,
}

/// The parts of its input that a finished run has not carried through to a sink.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct InputGaps {
    /// A watermark that all operators have reached, unless they have got the final one.
    pub watermark: Option<i64>,
    /// The records that a queue has removed, by spout and by position in the topic.
    pub removed: BTreeMap<String, BTreeMap<Root, Removal>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removal {
    Unread,
    PerhapsRead,
}

impl InputGaps {
    pub fn is_empty(&self) -> bool {
        self.watermark.is_none() && self.removed.is_empty()
    }

    pub fn removal(&self, spout: &str, position: Root) -> Option<Removal> {
        self.removed.get(spout)?.get(&position).copied()
    }
}

/// The order in which a run has read its records.
#[derive(Clone, Copy, Debug)]
pub enum ReadOrder<'a> {
    ByPartition,
    /// By partition, except for the spouts of this topology that read a shared queue.
    OfSources(&'a Topology),
}

impl ReadOrder<'_> {
    pub(crate) fn is_known_for(self, table: &Table) -> bool {
        let ReadOrder::OfSources(topology) = self else { return true };
        topology.find(&table.name).is_none_or(|spout| spout.source.kind != SourceKind::SharedQueue)
    }
}

/// The records of a table in a run, which are decoded when a query reads them.
pub(crate) struct TableRecords<'a> {
    pub(crate) table: &'a Table,
    pub(crate) partitions: Vec<&'a ReadPartition<'a>>,
    pub(crate) gaps: &'a InputGaps,
    pub(crate) in_order: bool,
    pub(crate) decoded: OnceCell<Outcome<TableInput>>,
}

impl TableRecords<'_> {
    pub(crate) fn count(&self) -> usize {
        self.partitions.iter().map(|partition| partition.log.len() as usize).sum()
    }

    pub(crate) fn all(&self) -> Outcome<&TableInput> {
        self.decoded.get_or_init(|| self.decode(&mut |_| {})).as_ref().map_err(Clone::clone)
    }

    /// Decodes all records. `drain` is called after each one, and may remove changes. Returns those
    /// that remain.
    pub(crate) fn decode(&self, drain: &mut dyn FnMut(&mut TableInput)) -> Outcome<TableInput> {
        let mut input = TableInput { in_order: self.in_order, ..TableInput::default() };
        for partition in &self.partitions {
            let mut offsets = 0..;
            for records in partition.log.ranges() {
                for (record, offset) in records.iter().zip(&mut offsets) {
                    let position = Root::new(partition.in_topic, offset);
                    let removal = self.gaps.removal(&self.table.name, position);
                    input.push_unless_unread(self.table, record, position, removal)?;
                    drain(&mut input);
                }
            }
        }
        Ok(input)
    }
}

/// Returns the columns by which a retraction finds its row. It can have its own metadata.
pub(crate) fn physical_columns(table: &Table) -> Vec<usize> {
    let columns = &table.description.columns;
    (0..columns.len()).filter(|at| columns[*at].origin == ColumnOrigin::Physical).collect()
}

impl TableInput {
    /// Appends the changes in a record.
    ///
    /// # Errors
    /// If the record does not fit the table.
    pub fn push_record(
        &mut self,
        table: &Table,
        record: &Record,
        position: Root,
        step: Option<u64>,
    ) -> Outcome {
        let decoder = self.decoder.get_or_insert_with(|| RecordDecoder::new(table));
        decoder.decode(table, record, position)?;
        let change = |(kind, row)| InputChange { kind, row, partition: position.partition(), step };
        self.changes.extend(decoder.rows.drain(..).map(change));
        Ok(())
    }

    fn push_unless_unread(
        &mut self,
        table: &Table,
        record: &Record,
        position: Root,
        removal: Option<Removal>,
    ) -> Outcome {
        let start = self.changes.len();
        if removal != Some(Removal::Unread) {
            self.push_record(table, record, position, None)?;
        }
        if removal == Some(Removal::PerhapsRead) {
            self.uncertain.extend(start..self.changes.len());
        }
        Ok(())
    }
}

/// Decodes records, including the values that the plan does not read, so that a wrongly pruned
/// column shows as a difference. They stay null if they are invalid, which does not fail the job.
#[derive(Clone, Debug)]
pub struct RecordDecoder {
    /// The stored columns that the plan does not read.
    pruned: Vec<usize>,
    /// If there are any: a copy of the table that reads all stored columns.
    unpruned: Option<Table>,
    /// Whether the rows of that copy have all values of the plan's rows.
    is_copy_enough: bool,
    /// The rows of the last record.
    rows: DecodedRows,
}

impl RecordDecoder {
    fn new(table: &Table) -> RecordDecoder {
        let width = table.columns.len();
        let is_pruned = |at: &usize| !table.used[*at] && table.computed[*at].is_none();
        let pruned = Vec::from_iter((0..width).filter(is_pruned));
        let unpruned = (!pruned.is_empty()).then(|| {
            let mut copy = table.clone();
            copy.set_used_columns(table.computed.iter().map(Option::is_none).collect());
            copy
        });
        let is_copy_enough = table.has_plain_records()
            && !table.ignores_errors()
            && unpruned.iter().all(|copy| (0..width).all(|at| copy.used[at] || !table.used[at]));
        RecordDecoder { pruned, unpruned, is_copy_enough, rows: Vec::new() }
    }

    fn decode(&mut self, table: &Table, record: &Record, position: Root) -> Outcome {
        let decode = |table: &Table, rows: &mut DecodedRows| {
            table.decode(record, position, &FixedEnvironment, rows)
        };
        if self.unpruned.as_ref().is_none_or(|copy| decode(copy, &mut self.rows).is_err()) {
            return decode(table, &mut self.rows);
        } else if self.is_copy_enough {
            return Ok(());
        }
        // Decode as the plan does, and fill in the pruned columns from the full rows.
        let full_rows = std::mem::take(&mut self.rows);
        decode(table, &mut self.rows)?;
        if full_rows.len() == self.rows.len() {
            for ((_, row), (_, full)) in self.rows.iter_mut().zip(full_rows) {
                self.pruned.iter().for_each(|at| row[*at] = full[*at].clone());
            }
        }
        Ok(())
    }
}
