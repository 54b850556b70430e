//! The batch evaluation as the reference of a run: over its records, and with its hazards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use stormglass_api::component::Record;
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::{ReadPartition, RunHazard, TableChecksum, WholeInput, WholeRun};
use stormglass_api::value::{Value, fingerprint};
use stormglass_flink_rules::{HazardKind, PlanHazard, sink_hazards};
use stormglass_sql::job::{Insert, WrittenQuery};
use stormglass_sql::physical::facts::{EmittedRelation, PlannedJob, PlannedSink, StatefulBolt};
use stormglass_sql::relation::determinism::unstable_columns;
use stormglass_sql::relation::{Operator, Relation};
use stormglass_sql_formats::table::Table;
use stormglass_sql_formats::table::description::{ChangelogMode, ColumnOrigin, TableConnector};
use stormglass_sql_functions::column::Column;
use stormglass_sql_functions::environment::FixedEnvironment;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_operators::segment_cache::RowCache;
use stormglass_sql_operators::stateless::constraints::LengthEnforcer;

use crate::batch::meaning::{Meaning, RowCounts};
use crate::batch::result::BatchResult;
use crate::batch::scan::{Settling, collect_rows, for_each_row};
use crate::batch::table_scan::TableScan;
use crate::batch::{BatchEvalError, BatchEvaluator, READS_THE_CLOCK, Row, TableContents};
use crate::late_rows::LateRows;

use crate::stability::Instability;
use crate::stages::{Stage, label_kind};

/// Number of rows or groups that an operator holds before it settles any.
const MIN_HELD: usize = 4_096;

/// Oracle that computes the expected result of a query from the whole input.
#[derive(Clone, Debug)]
pub struct QueryOracle {
    pub tables: Arc<[Table]>,
    /// By table; shared with its spout.
    pub row_caches: Vec<RowCache>,
    /// The query, including the final step that formats values for display.
    pub relation: Relation,
    /// Key columns of the sink, if it is keyed.
    pub upsert_key: Option<Vec<usize>>,
    /// The operators that can receive late rows, each with the name of its bolt.
    pub event_time_operators: Vec<(Relation, String)>,
    /// Names of the job's bolts that detect patterns.
    pattern_bolts: Vec<String>,
    /// The reason why the sink's rows do not follow from the final input, if there is one.
    pub unknowable: Option<&'static str>,
    /// Whether readers of the sink find a retracted row by all of its columns.
    pub retracts_whole_rows: bool,
    pub has_updates: bool,
    pub hazards: Vec<PlanHazard>,
}

/// The oracles of all sinks of a job, by name.
#[derive(Clone, Debug)]
pub struct JobOracle {
    pub sinks: Vec<(String, QueryOracle)>,
    pub stages: Vec<Stage>,
}

/// Returns the topology of a job, with the oracle that judges its sinks.
pub fn with_reference(planned: PlannedJob) -> TopologyBuilder {
    let oracle = |sink: &PlannedSink| (sink.name.clone(), QueryOracle::new(&planned, sink));
    let stage = |EmittedRelation { component, relation, steps }: &EmittedRelation| {
        Stage::new(component, relation, steps, &planned.job.tables)
    };
    let sinks = planned.sinks.iter().map(oracle).collect();
    let stages = planned.emitters.iter().filter_map(stage).collect();
    let mut topology = planned.topology;
    topology.whole_input(Arc::new(JobOracle { sinks, stages }));
    topology
}

impl JobOracle {
    fn stage(&self, component: &str) -> Option<&Stage> {
        self.stages.iter().rfind(|stage| stage.component == component)
    }
}

/// Answers for the first sink, unless one is named.
impl WholeInput for JobOracle {
    fn for_sink(&self, sink: &str) -> Option<&dyn WholeInput> {
        self.sinks
            .iter()
            .find(|(name, _)| name == sink)
            .map(|(_, oracle)| oracle as &dyn WholeInput)
    }
    fn change<'a>(&self, output: &'a [Value]) -> (i64, &'a [Value]) {
        RowKind::count(output)
    }
    fn upsert_key(&self) -> Option<&[usize]> {
        self.sinks[0].1.upsert_key()
    }
    fn column_types(&self) -> Vec<String> {
        self.sinks[0].1.column_types()
    }
    fn table_of(&self, component: &str, run: &WholeRun<'_>) -> Option<Vec<Row>> {
        let stage = self.stage(component).filter(|stage| stage.adds_up)?;
        let (_, oracle) = self.sinks.iter().find(|(name, _)| name == run.sink)?;
        // A spout emits its records as they are, also those that replace others.
        if oracle.tables.iter().any(|table| table.name == component) {
            return None;
        }
        let meaning = oracle.evaluate(run, |evaluator| evaluator.meaning(&stage.relation)).ok()?;
        let shown =
            |row: &Row| (1..).zip(row).map(|(at, value)| Some(stage.label(at, value)?.1)).collect();
        meaning.unstable.is_empty().then(|| meaning.rows.iter().map(shown).collect())?
    }
    fn label(&self, component: &str, field: usize, value: &Value) -> Option<(&str, Value)> {
        match self.stage(component) {
            Some(stage) => stage.label(field, value),
            None if field == 0 => Some(label_kind(value)),
            None => None,
        }
    }
    fn reads_watermarks(&self) -> bool {
        false
    }
    fn table(&self, run: &WholeRun<'_>) -> Result<Vec<Row>, String> {
        self.for_sink(run.sink).unwrap_or(&self.sinks[0].1).table(run)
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

    fn has_checksum(&self) -> bool {
        let unstable = Instability::of(&self.relation, &|at| unstable_columns(&self.tables[at]));
        self.upsert_key.is_none() && unstable.columns.is_empty() && !self.can_retract_other_rows()
    }

    fn checksum(&self, run: &WholeRun<'_>) -> Result<TableChecksum, String> {
        let checksum = self.evaluate(run, |evaluator| {
            let mut checksum = TableChecksum::default();
            for_each_row(evaluator.scan(&self.relation)?, |row| checksum.add(1, fingerprint(row)))?;
            Ok(checksum)
        });
        checksum.map_err(|why| why.to_string())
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
        let changes_lookups = self.relation.any(&|part| {
            matches!(part.operator, Operator::LookupJoin { .. })
                && !part.inputs[1].scanned_tables().iter().all(|at| is_static(&self.tables[*at]))
        });
        let planned = self
            .hazards
            .iter()
            .filter(|hazard| hazard.can_have_occurred(run.late, changes_lookups))
            .cloned();
        let hazard = |hazard: PlanHazard| RunHazard {
            name: hazard.kind.name(),
            offset: hazard.location.start,
            cause: format!("{}. Remedy: {}", hazard.message, hazard.remedy),
        };
        planned.chain(of_input).map(hazard).collect()
    }
}

impl QueryOracle {
    pub fn new(planned: &PlannedJob, sink: &PlannedSink) -> QueryOracle {
        let (tables, inserts) = (&planned.job.tables, planned.inserts_into(sink));
        let last = inserts[inserts.len() - 1];
        let as_meant = |table: &Table| match last.settings.normalizes(table) {
            true => Table { mode: ChangelogMode::Upsert, ..table.clone() },
            false => table.clone(),
        };
        let target = last.target.map(|at| &tables[at].description);
        QueryOracle {
            tables: tables.iter().map(as_meant).collect(),
            row_caches: planned.row_caches.clone(),
            relation: sink.relation.clone(),

            upsert_key: sink.upsert_key.clone(),
            event_time_operators: sink.event_time_operators.clone(),
            pattern_bolts: planned
                .stateful_bolts
                .iter()
                .filter(|bolt| is_pattern(bolt))
                .map(|bolt| bolt.name.clone())
                .collect(),
            unknowable: sink
                .can_drop_updates
                .then_some("an update that the NOT NULL enforcer drops leaves the row before it"),
            has_updates: sink.has_updates,
            retracts_whole_rows: target.is_none_or(|table| {
                table.key.is_empty() && table.connector != TableConnector::Blackhole
            }),
            hazards: sink_hazards(planned, sink),
        }
    }

    fn meaning(&self, run: &WholeRun<'_>) -> BatchResult<Meaning> {
        self.evaluate(run, |evaluator| evaluator.meaning(&self.relation))
    }

    /// Calls `evaluate` over the input of a run, and again if it has settled rows too early.
    fn evaluate<T>(
        &self,
        run: &WholeRun<'_>,
        evaluate: impl Fn(BatchEvaluator<'_>) -> BatchResult<T>,
    ) -> BatchResult<T> {
        if let Some(reason) = self.unknowable {
            return Err(BatchEvalError::OrderDependent(reason));
        }
        let scanned = self.relation.scanned_tables();
        let contents = |(at, table): (usize, &Table)| match table.mode {
            _ if !scanned.contains(&at) => Ok(TableContents::default()),
            ChangelogMode::Insert => inserts(table, &self.row_caches[at], run),
            _ => materialize(table, run),
        };
        let tables =
            self.tables.iter().enumerate().map(contents).collect::<BatchResult<Vec<_>>>()?;
        let mut disorder = 0;
        loop {
            let late =
                (!run.late.is_empty()).then(|| LateRows::new(&self.event_time_operators, run.late));
            let (late, settling) = (late.as_ref(), Some(Settling { min_held: MIN_HELD, disorder }));
            match evaluate(BatchEvaluator {
                tables: &tables,
                is_unordered: true,
                ignores_rounding: false,
                late,
                settling,
            }) {
                // After a second mistake, nothing is settled.
                Err(BatchEvalError::SettledEarly(_)) if disorder > 0 => disorder = i64::MAX,
                Err(BatchEvalError::SettledEarly(found)) => disorder = found.saturating_mul(2),
                result => return result,
            }
        }
    }

    /// Whether the sink can get a retraction that differs from its row, and then misses that row.
    fn can_retract_other_rows(&self) -> bool {
        self.retracts_whole_rows
            && self.hazards.iter().any(|hazard| hazard.kind == HazardKind::NonDeterministic)
    }

    /// Returns the wrong rows of the sink, as [`Meaning::difference`] does. A retraction that
    /// differs from its row is wrong with any meaning.
    pub fn difference(&self, meaning: Option<&Meaning>, found: &RowCounts) -> RowCounts {
        let wrong =
            meaning.map(|meaning| meaning.difference(self.upsert_key(), found)).unwrap_or_default();
        match wrong.is_empty() && self.can_retract_other_rows() {
            true => {
                // The rows that stay are those that equal such a retraction in the stable columns.
                let masked =
                    |row: &Row| meaning.map_or_else(|| row.clone(), |meaning| meaning.masked(row));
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

fn is_pattern(bolt: &StatefulBolt) -> bool {
    bolt.relation.as_ref().is_some_and(|relation| matches!(relation.operator, Operator::Match(_)))
}

/// Finds the first change event that breaks the primary key on which Flink's plan relies.
fn key_violation(table: &Table, run: &WholeRun<'_>) -> Option<PlanHazard> {
    let is_flink_table = table.description.connector != TableConnector::Scenario;
    if table.mode != ChangelogMode::All || table.key.is_empty() || !is_flink_table {
        return None;
    }
    let (mut live, mut rows) = (BTreeSet::new(), Vec::new());
    let key = |row: &Row| table.key.iter().map(|at| row[*at].clone()).collect::<Row>();
    records(table, run).find_map(|(record, position)| {
        table.decode(&record, position, &FixedEnvironment, &mut rows).ok()?;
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

fn partitions<'a>(
    table: &Table,
    run: &WholeRun<'a>,
) -> impl Iterator<Item = &'a ReadPartition<'a>> {
    run.input.iter().filter(|partition| partition.spout == table.name)
}

/// Returns the records of a table with their positions, partition by partition.
fn records(table: &Table, run: &WholeRun<'_>) -> impl Iterator<Item = (Record, Root)> {
    partitions(table, run).flat_map(|partition| {
        partition.log.records().zip((0..).map(|at| Root::new(partition.in_topic, at)))
    })
}

fn is_static(table: &Table) -> bool {
    table.initial.as_ref().is_some_and(|initial| initial.is_static)
}

/// Returns a table of inserts, whose rows stay in the input.
fn inserts(table: &Table, cache: &RowCache, run: &WholeRun<'_>) -> BatchResult<TableContents> {
    let partitions = partitions(table, run)
        .map(|partition| (partition.in_topic, partition.log.clone()))
        .collect();
    let records = TableScan { table: table.clone(), cache: cache.clone(), partitions };
    let is_single_partition = records.is_single_partition()?;
    let is_flink_table = table.description.connector != TableConnector::Scenario;
    let has_arrivals = is_flink_table && run.in_order && is_single_partition;
    let snapshot =
        is_static(table).then(|| collect_rows(records.scan(has_arrivals))).transpose()?;
    Ok(TableContents {
        records: Some(records),
        is_single_partition,
        unstable: unstable_columns(table),
        has_arrivals,
        snapshots: Vec::from_iter(snapshot.map(|rows| (0, rows))),
        ..TableContents::default()
    })
}

/// Materializes a table with updates from the input records of a run.
fn materialize(table: &Table, run: &WholeRun<'_>) -> BatchResult<TableContents> {
    if !run.in_order {
        return Err(BatchEvalError::OrderDependent("a queue does not keep the order of changes"));
    }
    // The copies of each row by its physical columns, because a retraction has its own metadata.
    let mut rows = BTreeMap::<Row, Vec<Row>>::new();
    let (mut changes, mut partitions) = (Vec::new(), BTreeSet::new());
    // The newest row of each key, with its partition.
    let mut newest: BTreeMap<Row, (u16, Option<Row>)> = BTreeMap::new();
    let (mut decoded, mut retracted) = (Vec::new(), Vec::new());
    for (record, position) in records(table, run) {
        table.decode(&record, position, &FixedEnvironment, &mut decoded)?;
        let partition = position.partition();
        for (change, row) in decoded.drain(..) {
            partitions.insert(partition);
            if table.watermark.is_some() && change != RowKind::UpdateBefore {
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
    let live_rows = newest.into_values().filter_map(|(_, row)| row);
    let live_rows = Vec::from_iter(live_rows.chain(rows.into_values().flatten()));
    Ok(TableContents {
        snapshots: Vec::from_iter(is_static(table).then(|| (0, live_rows.clone()))),
        rows: live_rows,
        changes: Some(changes),
        retracted,
        is_single_partition: partitions.len() <= 1,
        unstable: unstable_columns(table),
        ..TableContents::default()
    })
}
