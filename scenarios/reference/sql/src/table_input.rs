//! The input of the naive evaluation: the decoded changes of each table.

use stormglass_api::component::{Outcome, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{SourceKind, Topology};
use stormglass_api::value::Value;
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::ColumnOrigin;
use stormglass_sql_functions::environment::FixedEnvironment;

#[derive(Clone, Debug, Default)]
pub struct TableInput {
    pub changes: Vec<InputChange>,
    /// Whether each partition is read in order; false for a shared queue.
    pub in_order: bool,
}

#[derive(Clone, Debug)]
pub struct InputChange {
    pub kind: RowKind,
    /// All declared columns, as [`Table::decode`] returns them.
    pub row: Vec<Value>,
    pub partition: Partition,
    /// The step of a schedule. It orders the changes of all tables, and a look-up sees those up to
    /// its own step. Without it, only the order within a partition is known.
    pub step: Option<u64>,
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
        let (mut rows, partition) = (Vec::new(), position.partition());
        table.decode(record, position, &FixedEnvironment, &mut rows)?;
        let change = |(kind, row)| InputChange { kind, row, partition, step };
        self.changes.extend(rows.into_iter().map(change));
        Ok(())
    }
}
