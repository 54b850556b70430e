//! The reference evaluator: computes the batch result of a query from its syntax tree,
//! independently of the planner and the operators.
//!
//! It shares the parser, the binding and evaluation of scalar expressions, and the decoding of
//! records with the job. It uses no relation, rewrite or operator, and knows neither late rows nor
//! a time to live. Each step returns a `grid`: a table of *lines* (rows that may be optional) whose
//! cells are *open* (allow several values) where the query does not determine them. A grid covers
//! every table that the query allows. The plan says which calls with `OVER` run in event time, and
//! so skip rows that have none. It also bounds the number of intermediate rows that `TO_CHANGELOG`
//! shows.
//!
//! * A `context` reads `tables` and evaluates `queries`: `from` with `joins` (by a `join_index`),
//!   `unnest`, `windows`, `changelogs` and `patterns` (by a `matcher`), then `subqueries`,
//!   `grouping`, `over` with its `frames`, `sets`, and the `sink`.
//! * `names` binds expressions to a `formula`, which computes with open cells by `ranges`.
//! * `partitions` groups open lines, `order` sorts them, and `fold` with `sums` aggregates them.

use stormglass_api::topology::ReadPartition;
use stormglass_sql_formats::table::Table;
use stormglass_sql_functions::types::SqlType;
use stormglass_sql_plan::job::{Insert, WrittenQuery};
use stormglass_sql_plan::physical::facts::{OverCallSite, PlannedJob, PlannedSink};
use stormglass_sql_plan::{OnConflict, UpsertMaterialize};
use stormglass_sql_syntax::TextRange;

use self::context::{Context, Database, Inputs, Moment};
use crate::batch_result::{BatchResult, ClockRange, NoBatchResult, QueryLosses};
use crate::cell::OpenCause;
use crate::line::Line;
use crate::overflow::OnOverflow;
use crate::table_input::{InputGaps, ReadOrder, TableInput, TableRecords};

mod changelogs;
mod context;
mod fold;
mod formula;
mod frames;
mod from;
mod grid;
mod grouping;
mod join_index;
mod joins;
mod matcher;
mod names;
mod order;
mod over;
mod partitions;
mod patterns;
mod queries;
mod ranges;
mod sets;
mod sink;
mod subqueries;
mod sums;
mod tables;
mod unnest;
mod windows;

/// The inserts into one sink.
#[derive(Clone, Debug)]
pub struct SinkQuery {
    tables: Vec<Table>,
    inserts: Vec<Insert>,
    types: Vec<SqlType>,
    upsert_key: Option<Vec<usize>>,
    can_drop_updates: bool,
    event_time_calls: Vec<OverCallSite>,
    /// Set if the order of arrival decides between the rows of a key.
    on_conflict: Option<OnConflict>,
    clock: Option<ClockRange>,
    pub(crate) gaps: InputGaps,
    /// Set for [`OnOverflow::Widen`].
    widens_overflows: bool,
    unwidened: Option<TextRange>,
}

impl SinkQuery {
    pub fn new(planned: &PlannedJob, sink: &PlannedSink) -> SinkQuery {
        let inserts = Vec::from_iter(planned.inserts_into(sink).into_iter().cloned());
        // Flink trusts a key of the query, and resolves no conflicts without its materializer.
        let resolves_conflicts = !sink.has_unique_key
            && inserts[0].settings.upsert_materialize != UpsertMaterialize::None;
        let has_one_order = inserts.len() == 1 && !sink.has_updates;
        SinkQuery {
            on_conflict: inserts[0].on_conflict.filter(|_| resolves_conflicts && has_one_order),
            tables: planned.job.tables.clone(),
            types: inserts[0].relation.columns.iter().map(|column| column.ty).collect(),
            inserts,
            upsert_key: sink.upsert_key.clone(),
            can_drop_updates: sink.can_drop_updates,
            event_time_calls: planned.event_time_calls.clone(),
            clock: None,
            gaps: InputGaps::default(),
            widens_overflows: false,
            unwidened: None,
        }
    }

    #[must_use]
    pub fn with_clock(&self, clock: ClockRange) -> SinkQuery {
        SinkQuery { clock: Some(clock), ..self.clone() }
    }

    /// Returns the query in which numbers overflow only at the place `except`.
    pub(crate) fn widened(&self, except: Option<&TextRange>) -> SinkQuery {
        SinkQuery { widens_overflows: true, unwidened: except.cloned(), ..self.clone() }
    }

    /// Returns the batch result of the sink. `inputs` has an entry for each table of the job.
    ///
    /// # Errors
    /// See [`NoBatchResult`].
    pub fn batch_result(&self, inputs: &[TableInput]) -> Result<BatchResult, NoBatchResult> {
        self.evaluate(Inputs::Decoded(inputs))
    }

    fn evaluate(&self, inputs: Inputs<'_>) -> Result<BatchResult, NoBatchResult> {
        let mut database = Database::new(&self.tables, inputs, self.clock);
        database.watermark = self.gaps.watermark;
        // The only record of an internal table triggers literal rows, and a queue can remove it
        // like any other.
        let mut internal_tables = self.tables.iter().filter(|table| table.description.is_internal);
        database.lacks_literals =
            internal_tables.any(|table| self.gaps.removed.contains_key(&table.name));
        database.event_time_calls = &self.event_time_calls;
        if self.widens_overflows {
            database.on_overflow = OnOverflow::Widen { except: self.unwidened.clone() };
        }
        let mut lines = Vec::new();
        for insert in &self.inserts {
            let context = Context::of_insert(&database, insert);
            // The watermark has stopped short, so the sink may show any earlier state of the
            // result.
            if self.gaps.watermark.is_some() && holds_back_changes(insert) {
                let earlier =
                    Context { moment: Moment::AnyTime, ..context }.written_lines(insert)?;
                let origin = OpenCause::InputGap.at(&insert.location);
                lines.extend(earlier.into_iter().map(|line| line.with_uncertainty(&origin)));
                continue;
            }
            let final_lines = context.written_lines(insert)?;
            // If the `NOT NULL` enforcer drops an update, an earlier row of its key can remain.
            if let Some(key) = self.upsert_key.as_ref()
                && self.can_drop_updates
            {
                let earlier =
                    Context { moment: Moment::AnyTime, ..context }.written_lines(insert)?;
                let origin = OpenCause::DroppedUpdate.at(&insert.location);
                let stale = sink::not_replaced(earlier, &final_lines, key).into_iter();
                lines.extend(stale.map(|line| Line { uncertainty: Some(origin.clone()), ..line }));
            }
            lines.extend(final_lines);
        }
        if let Some((key, action)) = self.upsert_key.as_ref().zip(self.on_conflict) {
            sink::remove_losers(&mut lines, key, action);
        }
        let rows = lines.len() as u64;
        let mut batch_result =
            BatchResult::new(lines, self.types.clone(), self.upsert_key.clone())?;
        batch_result.losses = QueryLosses { rows, ..database.losses.take() };
        Ok(batch_result)
    }

    /// Returns the batch result of the sink over the records of a run.
    ///
    /// # Errors
    /// See [`NoBatchResult`].
    pub fn batch_result_of_run(
        &self,
        input: &[ReadPartition<'_>],
        order: ReadOrder<'_>,
    ) -> Result<BatchResult, NoBatchResult> {
        let read =
            Vec::from_iter(self.inserts.iter().flat_map(|insert| insert.relation.scanned_tables()));
        let records = Vec::from_iter(self.tables.iter().enumerate().map(|(index, table)| {
            let partitions_of_table =
                input.iter().filter(|record| record.spout == table.name && read.contains(&index));
            TableRecords {
                table,
                partitions: partitions_of_table.collect(),
                gaps: &self.gaps,
                in_order: order.is_known_for(table),
                decoded: Default::default(),
            }
        }));
        self.evaluate(Inputs::Records(&records))
    }
}

/// Whether any change can wait for the next watermark, whatever its event time.
fn holds_back_changes(insert: &Insert) -> bool {
    insert.settings.is_batch
        || matches!(insert.on_conflict, Some(OnConflict::Nothing | OnConflict::Error))
}

/// Evaluates a query over static tables. The order of their rows decides ties and rounding.
pub(crate) fn static_batch_result(
    query: &WrittenQuery,
    tables: &[Table],
    inputs: &[TableInput],
) -> Result<BatchResult, NoBatchResult> {
    let database = Database::new(tables, Inputs::Decoded(inputs), None);
    let grid = Context::of_static_query(&database, query).query(&query.query)?;
    let types = grid.columns().map(|column| column.ty).collect();
    BatchResult::new(grid.lines, types, None)
}
