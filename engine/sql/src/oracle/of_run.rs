//! The batch evaluation as the reference of a run: over its records, and with its hazards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_engine::api::topology::{ReadRecord, RunHazard, WholeInput, WholeRun};
use stormglass_engine::api::value::Value;
use stormglass_engine::operators::changes::RowKind;

use super::meaning::{Meaning, RowCounts};
use super::stability::unstable_columns;
use super::{
    BatchEvalError, BatchEvaluator, BatchResult, READS_THE_CLOCK, Row, TableContents, set_arrival,
};
use crate::catalog::{ChangelogMode, Table};
use crate::description::{ColumnOrigin, TableConnector};
use crate::environment::FixedEnvironment;
use crate::hazards::{HazardKind, PlanHazard};
use crate::late::LateRows;
use crate::relation::{Operator, Relation};

/// Oracle that computes the expected result of a query from the whole input.
#[derive(Clone, Debug)]
pub(crate) struct QueryOracle {
    pub(crate) tables: Arc<[Table]>,
    /// The query, including the final step that formats values for display.
    pub(crate) relation: Relation,
    /// Key columns of the sink, if it is keyed.
    pub(crate) upsert_key: Option<Vec<usize>>,
    /// The operators that can receive late rows, each with the name of its bolt.
    pub(crate) event_time_operators: Vec<(Relation, String)>,
    /// The reason why the sink's rows do not follow from the final input, if there is one.
    pub(crate) unknowable: Option<&'static str>,
    /// Whether readers of the sink find a retracted row by all of its columns.
    pub(crate) retracts_whole_rows: bool,
    pub(crate) has_updates: bool,
    pub(crate) hazards: Vec<PlanHazard>,
}

/// The oracles of all sinks of a job, by name.
#[derive(Clone, Debug)]
pub(crate) struct JobOracle(pub(crate) Vec<(String, QueryOracle)>);

/// Answers for the first sink, unless one is named.
impl WholeInput for JobOracle {
    fn for_sink(&self, sink: &str) -> Option<&dyn WholeInput> {
        self.0.iter().find(|(name, _)| name == sink).map(|(_, oracle)| oracle as &dyn WholeInput)
    }
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }
    fn upsert_key(&self) -> Option<&[usize]> {
        self.0[0].1.upsert_key()
    }
    fn column_types(&self) -> Vec<String> {
        self.0[0].1.column_types()
    }
    fn rows(&self, input: &[ReadRecord<'_>]) -> Option<Vec<Row>> {
        self.0[0].1.rows(input)
    }
    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Row>, String> {
        self.for_sink(run.sink).unwrap_or(&self.0[0].1).table(run)
    }
}

impl WholeInput for QueryOracle {
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }

    fn upsert_key(&self) -> Option<&[usize]> {
        self.upsert_key.as_deref()
    }

    fn column_types(&self) -> Vec<String> {
        self.relation.columns.iter().map(|column| column.ty.to_string()).collect()
    }

    fn rows(&self, input: &[ReadRecord<'_>]) -> Option<Vec<Row>> {
        self.table(&WholeRun { sink: "", input, in_order: true, late: &[] }).ok()
    }

    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Row>, String> {
        let rows = self.meaning(run).and_then(|meaning| match &self.upsert_key {
            _ if !meaning.unstable.is_empty() => {
                Err(BatchEvalError::TimeDependent(READS_THE_CLOCK))
            }
            Some(key) => one_row_per_key(meaning.rows, key),
            None => Ok(meaning.rows),
        });
        rows.map_err(|why| why.to_string())
    }

    fn wrong_rows(&self, run: &WholeRun<'_>, found: &RowCounts) -> Vec<Row> {
        self.difference(self.meaning(run).ok().as_ref(), found).into_keys().collect()
    }

    fn hazards(&self, run: &WholeRun<'_>) -> Vec<RunHazard> {
        let tables = self.relation.scanned_tables().into_iter();
        let of_input = tables.filter_map(|at| key_violation(&self.tables[at], run));
        let is_static =
            |at: &usize| self.tables[*at].initial.as_ref().is_some_and(|of| of.is_static);
        let changes_lookups = self.relation.any(&|part| {
            matches!(part.operator, Operator::LookupJoin { .. })
                && !part.inputs[1].scanned_tables().iter().all(is_static)
        });
        let planned = self
            .hazards
            .iter()
            .filter(|of| of.can_have_occurred(run.late, changes_lookups))
            .cloned();
        let hazard = |of: PlanHazard| RunHazard {
            name: of.kind.name(),
            offset: of.location.start,
            cause: format!("{}. Remedy: {}", of.message, of.remedy),
        };
        planned.chain(of_input).map(hazard).collect()
    }
}

impl QueryOracle {
    fn meaning(&self, run: &WholeRun<'_>) -> BatchResult<Meaning> {
        if let Some(reason) = self.unknowable {
            return Err(BatchEvalError::OrderDependent(reason));
        }
        let late =
            (!run.late.is_empty()).then(|| LateRows::new(&self.event_time_operators, run.late));
        let scanned = self.relation.scanned_tables();
        let contents = |(at, table): (usize, &Table)| match scanned.contains(&at) {
            true => materialize(table, run),
            false => Ok(TableContents::default()),
        };
        let tables =
            self.tables.iter().enumerate().map(contents).collect::<BatchResult<Vec<_>>>()?;
        BatchEvaluator {
            tables: &tables,
            is_unordered: true,
            ignores_rounding: false,
            late: late.as_ref(),
        }
        .meaning(&self.relation)
    }

    /// Returns the wrong rows of the sink, as [`Meaning::difference`] does. A retraction that
    /// differs from its row is wrong with any meaning.
    pub(crate) fn difference(&self, meaning: Option<&Meaning>, found: &RowCounts) -> RowCounts {
        let wrong = meaning.map(|of| of.difference(self.upsert_key(), found)).unwrap_or_default();
        let can_differ = self.hazards.iter().any(|of| of.kind == HazardKind::NonDeterministic);
        match wrong.is_empty() && self.retracts_whole_rows && can_differ {
            true => {
                // The rows that stay are those that equal such a retraction in the stable columns.
                let masked = |row: &Row| meaning.map_or_else(|| row.clone(), |of| of.masked(row));
                let unmatched = found.iter().filter(|(_, times)| **times < 0);
                let unmatched: BTreeSet<Row> = unmatched.map(|(row, _)| masked(row)).collect();
                found
                    .clone()
                    .into_iter()
                    .filter(|(row, _)| unmatched.contains(&masked(row)))
                    .collect()
            }
            false => wrong,
        }
    }
}

/// Finds the first change event that breaks the primary key on which Flink's plan relies.
fn key_violation(table: &Table, run: &WholeRun<'_>) -> Option<PlanHazard> {
    let is_flink_table = table.description.connector != TableConnector::Scenario;
    if table.mode != ChangelogMode::All || table.key.is_empty() || !is_flink_table {
        return None;
    }
    let (mut live, mut rows) = (BTreeSet::new(), Vec::new());
    let key = |row: &Row| table.key.iter().map(|at| row[*at].clone()).collect::<Row>();
    run.input.iter().filter(|read| read.spout == table.name).find_map(|read| {
        table.decode((read.record, read.position), &FixedEnvironment, &mut rows).ok()?;
        let is_repeated = |(change, row): &(RowKind, Row)| match change.adds() {
            true => !live.insert(key(row)),
            false => !live.remove(&key(row)),
        };
        let kind = match &rows[..] {
            [(RowKind::UpdateBefore, old), (_, new)] if key(old) != key(new) => {
                HazardKind::KeyChange
            }
            _ => rows.iter().any(is_repeated).then_some(HazardKind::Duplicates)?,
        };
        Some(PlanHazard::of_table(kind, run.sink, &table.description))
    })
}

/// Returns the rows that a keyed sink holds: equal rows are one.
fn one_row_per_key(mut rows: Vec<Row>, key: &[usize]) -> BatchResult<Vec<Row>> {
    let key_of = |row: &Row| key.iter().map(|at| row[*at].clone()).collect::<Row>();
    rows.sort_by_cached_key(key_of);
    rows.dedup();
    match rows.windows(2).any(|two| key_of(&two[0]) == key_of(&two[1])) {
        true => Err(BatchEvalError::OrderDependent("different rows have the same key in the sink")),
        false => Ok(rows),
    }
}

/// Materializes a table from the input records of a run.
fn materialize(table: &Table, run: &WholeRun<'_>) -> BatchResult<TableContents> {
    if table.mode != ChangelogMode::Insert && !run.in_order {
        return Err(BatchEvalError::OrderDependent("a queue does not keep the order of changes"));
    }
    // The copies of each row by its physical columns, because a retraction has its own metadata.
    let mut rows = BTreeMap::<Row, Vec<Row>>::new();
    let mut changes = (table.mode != ChangelogMode::Insert).then(Vec::new);
    let (mut partitions, mut inserted) = (BTreeSet::new(), Vec::new());
    // The newest row of each key, with its partition.
    let mut newest: BTreeMap<Row, (u16, Option<Row>)> = BTreeMap::new();
    let (mut decoded, mut retracted) = (Vec::new(), Vec::new());
    for entry in run.input.iter().filter(|read| read.spout == table.name) {
        table.decode((entry.record, entry.position), &FixedEnvironment, &mut decoded)?;
        let partition = entry.partition;
        for (change, row) in decoded.drain(..) {
            partitions.insert(partition);
            if let Some(changes) = &mut changes
                && table.watermark.is_some()
                && change != RowKind::UpdateBefore
            {
                changes.push((change, row.clone()));
            }
            if table.mode == ChangelogMode::Upsert {
                let key = table.key.iter().map(|at| row[*at].clone()).collect();
                let partition = partition.0;
                let last = newest.insert(key, (partition, Some(row).filter(|_| change.adds())));
                // The order across partitions is undefined.
                if last.as_ref().is_some_and(|(before, _)| *before != partition) {
                    return Err(BatchEvalError::OrderDependent(
                        "changes of one key are in different partitions",
                    ));
                }
                retracted
                    .extend(last.and_then(|(_, row)| row).filter(|_| table.watermark.is_some()));
            } else if table.mode == ChangelogMode::Insert {
                inserted.push(row);
            } else {
                if !change.adds() && table.watermark.is_some() {
                    retracted.push(row.clone());
                }
                let columns = row.iter().zip(&table.description.columns);
                let stored = columns.filter(|(_, column)| column.origin == ColumnOrigin::Physical);
                let copies =
                    rows.entry(stored.map(|(value, _)| value.clone()).collect()).or_default();
                if change.adds() {
                    copies.push(row);
                } else if copies.pop().is_none() {
                    return Err(BatchEvalError::OrderDependent(
                        "a row is retracted before it is inserted",
                    ));
                }
            }
        }
    }
    let is_flink_table = table.description.connector != TableConnector::Scenario;
    let has_arrivals = is_flink_table && run.in_order && changes.is_none() && partitions.len() <= 1;
    for (arrival, row) in inserted.iter_mut().enumerate().filter(|_| has_arrivals) {
        set_arrival(row, &table.columns, arrival);
    }
    let mut live_rows = inserted;
    live_rows.extend(newest.into_values().filter_map(|(_, row)| row));
    live_rows.extend(rows.into_values().flatten());
    let is_static = table.initial.as_ref().is_some_and(|initial| initial.is_static);
    let snapshots = Vec::from_iter(is_static.then(|| (0, live_rows.clone())));
    Ok(TableContents {
        rows: live_rows,
        changes,
        retracted,
        is_single_partition: partitions.len() <= 1,
        unstable: unstable_columns(table),
        has_arrivals,
        snapshots,
    })
}
