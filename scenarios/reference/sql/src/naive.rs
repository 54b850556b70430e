//! Evaluates the syntax tree of a query over its whole input.
//!
//! It shares the parser, the binding and evaluation of scalar expressions, and the decoding of
//! records with the job. It uses no relation, rewrite or operator, and knows neither late rows nor
//! a time to live. Each step returns a `grid` that covers every table which the query allows.
//! The plan says which calls with `OVER` run in event time, and so skip rows that have none.
//! It also bounds the number of intermediate rows that `TO_CHANGELOG` shows.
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

use self::context::{Context, Database, Inputs, Moment};
use crate::cell::OpenCause;
use crate::line::Line;
use crate::meaning::{ClockRange, Meaning, NoMeaning};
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
        }
    }

    #[must_use]
    pub fn with_clock(&self, clock: ClockRange) -> SinkQuery {
        SinkQuery { clock: Some(clock), ..self.clone() }
    }

    /// Returns the meaning of the sink. `inputs` has an entry for each table of the job.
    ///
    /// # Errors
    /// See [`NoMeaning`].
    pub fn meaning(&self, inputs: &[TableInput]) -> Result<Meaning, NoMeaning> {
        self.evaluate(Inputs::Decoded(inputs))
    }

    fn evaluate(&self, inputs: Inputs<'_>) -> Result<Meaning, NoMeaning> {
        let mut database = Database::new(&self.tables, inputs, self.clock);
        database.watermark = self.gaps.watermark;
        let mut starts = self.tables.iter().filter(|table| table.description.is_internal);
        database.lacks_literals = starts.any(|table| self.gaps.removed.contains_key(&table.name));
        database.event_time_calls = &self.event_time_calls;
        let mut lines = Vec::new();
        for insert in &self.inserts {
            let context = Context::of_insert(&database, insert);
            if self.gaps.watermark.is_some() && holds_back_changes(insert) {
                let earlier =
                    Context { moment: Moment::AnyTime, ..context }.written_lines(insert)?;
                let origin = OpenCause::InputGap.at(&insert.location);
                lines.extend(earlier.into_iter().map(|line| line.doubted(&origin)));
                continue;
            }
            let last = context.written_lines(insert)?;
            if let Some(key) = self.upsert_key.as_ref().filter(|_| self.can_drop_updates) {
                let earlier =
                    Context { moment: Moment::AnyTime, ..context }.written_lines(insert)?;
                let origin = OpenCause::DroppedUpdate.at(&insert.location);
                let stale = sink::not_replaced(earlier, &last, key).into_iter();
                lines.extend(stale.map(|line| Line { doubt: Some(origin.clone()), ..line }));
            }
            lines.extend(last);
        }
        if let Some((key, action)) = self.upsert_key.as_ref().zip(self.on_conflict) {
            sink::remove_losers(&mut lines, key, action);
        }
        let mut meaning = Meaning::new(lines, self.types.clone(), self.upsert_key.clone())?;
        meaning.losses = database.losses.take();
        Ok(meaning)
    }

    /// Returns the meaning of the sink over the records of a run.
    ///
    /// # Errors
    /// See [`NoMeaning`].
    pub fn meaning_of_run(
        &self,
        input: &[ReadPartition<'_>],
        order: ReadOrder<'_>,
    ) -> Result<Meaning, NoMeaning> {
        let read =
            Vec::from_iter(self.inserts.iter().flat_map(|insert| insert.relation.scanned_tables()));
        let records = Vec::from_iter(self.tables.iter().enumerate().map(|(at, table)| {
            let own = input.iter().filter(|it| it.spout == table.name && read.contains(&at));
            TableRecords {
                table,
                partitions: own.collect(),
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
pub(crate) fn static_meaning(
    query: &WrittenQuery,
    tables: &[Table],
    inputs: &[TableInput],
) -> Result<Meaning, NoMeaning> {
    let database = Database::new(tables, Inputs::Decoded(inputs), None);
    let grid = Context::of_static_query(&database, query).query(&query.query)?;
    let types = grid.columns().map(|column| column.ty).collect();
    Meaning::new(grid.lines, types, None)
}
