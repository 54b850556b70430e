//! Physical planning of sinks: adds the steps before each sink, and rejects queries that the sink
//! cannot accept.

use std::sync::Arc;

use stormglass_sql_formats::table::description::{ChangelogMode, TableConnector, TableDescription};
use stormglass_sql_functions::column::Role;
use stormglass_sql_operators::stateless::{SinkEncoder, Step};
use stormglass_sql_syntax::{SqlResult, fail_at};

use super::bolts::field_names;
use super::explain::name_list;
use super::facts::{CaveatKind, PlannedSink};
use super::scans::scans_change_events;
use super::upserts::upsert_columns;
use super::{PhysicalPlanner, Repetition, Stream};
use crate::job::Insert;
use crate::relation::upsert_keys::ColumnSet;
use crate::relation::{Operator, Relation};

/// The rows of one insert on their way into its sink.
pub(super) struct SinkInput {
    pub(super) stream: Stream,
    pub(super) key: Option<Vec<usize>>,
    /// The query, with the steps that check and format its rows.
    relation: Relation,
    can_drop_updates: bool,
}

impl<'a> PhysicalPlanner<'a> {
    /// Plans the current insert up to the input of its sink.
    pub(super) fn plan_insert(&mut self) -> SqlResult<SinkInput> {
        let (insert, target) = (self.insert, self.target());
        let (query, columns) = (&insert.relation, &insert.relation.columns);
        self.check_windows_fire()?;
        // Reset the two flags that the operators of this insert read and set while they are
        // planned.
        self.sinks_change_events = insert.is_keyed && scans_change_events(query, self.tables);
        self.has_mini_batch = false;
        let format = self.format_step();
        let constraints = target.and_then(|table| insert.constraints(table));
        // Whether the `NOT NULL` check drops rows instead of failing, which can lose an update.
        let drops_updates = insert.settings.drops_nulls
            && constraints.as_ref().is_some_and(|constraints| constraints.needs_whole_rows);
        let checks =
            Vec::from_iter(constraints.map(|constraints| Step::Enforce(Arc::new(constraints))));
        let steps = [checks.clone(), vec![format.clone()]].concat();
        let add_step = |input: Relation, step: &Step| input.step(step.clone(), columns.clone());
        let relation = steps.iter().fold(query.clone(), add_step);
        let mut key = target.and_then(|table| upsert_columns(table));
        let stream = match (target, &key) {
            (Some(table), Some(key)) => self.plan_upserts(table, key, checks, format)?,
            _ if insert.on_conflict.is_some() => {
                let message = "ON CONFLICT needs an upsert table with a primary key";
                let help = "remove the clause, or write to such a table, for example upsert-kafka";
                return fail_at(&insert.location, message, help);
            }
            _ if insert.is_keyed => {
                let (stream, columns) = self.plan_keyed_query(format)?;
                key = Some(columns);
                stream
            }
            _ => {
                let stream = self.plan(query, &steps)?;
                if let Some(table) = target
                    && stream.changes.has_updates
                {
                    self.check_accepts_updates(table)?;
                }
                let all_columns = (0..columns.len()).collect();
                self.check_retractions(&all_columns, &all_columns)?;
                stream
            }
        };
        if target.is_some() && stream.changes.follows_watermark {
            self.check_one_event_time()?;
        }
        self.check_united_times()?;
        let can_drop_updates = drops_updates && stream.changes.has_updates && key.is_some();
        Ok(SinkInput { stream, key, relation, can_drop_updates })
    }

    /// Returns the last step of the current insert, which gives rows the form of their sink.
    fn format_step(&self) -> Step {
        let columns = &self.insert.relation.columns;
        let named = field_names(columns).into_iter().zip(columns);
        let table = self.insert.target.map(|at| &self.tables[at]);
        let encoder = table
            .filter(|table| table.writes_records())
            .map(|table| SinkEncoder(Arc::new(table.clone())));
        Step::Format(named.map(|(name, column)| (name, column.ty)).collect(), encoder)
    }

    /// Whether the rows of the current insert are unique by exactly these columns.
    fn is_upsert_key(&self, key: &[usize]) -> bool {
        self.upsert_keys().of(&self.insert.relation).contains(&key.iter().copied().collect())
    }

    /// Refuses rows with two times that could each become the timestamp of their record.
    fn check_one_event_time(&mut self) -> SqlResult {
        let Insert { relation, settings, location, .. } = self.insert;
        let times = (0..relation.width()).filter(|at| relation.columns[*at].role == Role::Rowtime);
        let times = Vec::from_iter(times);
        let is_disabled = settings.sets.iter().any(|set| {
            set.key == "table.exec.sink.rowtime-inserter"
                && set.value.eq_ignore_ascii_case("DISABLED")
        });
        if times.len() < 2 || is_disabled {
            return Ok(());
        }
        let message =
            format!("a sink accepts one event-time column, not {}", name_list(relation, &times));
        self.refuse_as_flink(location, &message, "write CAST(... AS TIMESTAMP(3)) for all but one")
    }

    /// Rejects a result column that is a union of an event-time attribute and a column that has
    /// lost that attribute. Before it optimizes the query, Flink casts only the times whose types
    /// differ.
    fn check_united_times(&mut self) -> SqlResult {
        let insert = self.insert;
        let is_mixed = |(part, at): (&Relation, usize)| {
            let is_time = |side: &Relation| {
                side.columns[at].role == Role::Rowtime && self.follows_watermark(side)
            };
            matches!(part.operator, Operator::Union)
                && part.inputs.iter().all(|side| side.stems_from_rowtime(at))
                && is_time(&part.inputs[0]) != is_time(&part.inputs[1])
        };
        if !(0..insert.relation.width()).flat_map(|at| insert.relation.lineage(at)).any(is_mixed) {
            return Ok(());
        }
        let message = "only one side of a UNION has kept its event time";
        let help = "write CAST(... AS TIMESTAMP(3)) on both sides";
        self.refuse_as_flink(&insert.location, message, help)
    }

    fn check_accepts_updates(&mut self, table: &TableDescription) -> SqlResult {
        let name = &table.declared_name;
        if table.accepts != ChangelogMode::Insert || self.insert.settings.is_batch {
            return Ok(());
        }
        let help = match table.connector {
            TableConnector::Kafka => {
                "use 'upsert-kafka' with a PRIMARY KEY, or 'debezium-json', or aggregate in windows"
            }
            TableConnector::Filesystem => "use the format 'debezium-json', or aggregate in windows",
            _ => "declare a PRIMARY KEY for it, or aggregate in windows",
        };
        let message =
            format!("`{name}` accepts only inserts, but the query updates or deletes rows");
        fail_at(&self.insert.location, message, help)
    }

    /// Looks for retractions that can differ from their rows. The sink finds a row by the columns
    /// `compared`; with `TRY_RESOLVE`, Flink demands that the columns `required` are deterministic.
    pub(super) fn check_retractions(
        &mut self,
        compared: &ColumnSet,
        required: &ColumnSet,
    ) -> SqlResult {
        if self.insert.settings.try_resolve {
            let values =
                self.unstable_values(&self.insert.relation, required, Repetition::Retraction);
            if let Some(value) = values.iter().find(|value| !value.is_lookup) {
                let message = format!("TRY_RESOLVE refuses this query: {}", value.in_retraction());
                return fail_at(&self.insert.location, message, value.remedy());
            }
        }
        for value in self.unstable_values(&self.insert.relation, compared, Repetition::Retraction) {
            let location = value.location.clone();
            self.add_caveat(CaveatKind::UnstableRetraction(value), location.as_ref());
        }
        Ok(())
    }

    /// Adds the sink of these inserts, and describes it.
    pub(super) fn add_sink(&mut self, inputs: Vec<(&'a Insert, SinkInput)>) -> PlannedSink {
        let (_, first_input) = &inputs[0];
        let (last_insert, _) = inputs[inputs.len() - 1];
        self.insert = last_insert;
        let (target, key) = (self.target(), first_input.key.clone());
        let sink = self.topology.sink(&self.insert.sink, 1);
        for from in inputs.iter().flat_map(|(_, input)| &input.stream.emitters) {
            // The first field is the kind of the change.
            let names = key.iter().flatten().map(|at| self.fields[from][at + 1].as_str());
            match key {
                Some(_) => sink.fields(from, &names.collect::<Vec<_>>()),
                None => sink.shuffle(from),
            };
        }
        if key.is_some() {
            sink.upserts();
        }
        // A sink is transactional by default.
        if !target.is_some_and(|table| table.is_transactional()) {
            if key.is_some() {
                sink.idempotent();
            } else if target.is_some_and(|table| table.connector != TableConnector::Scenario) {
                sink.plain();
            }
        }
        let has_updates = inputs.iter().any(|(_, input)| input.stream.changes.has_updates);
        if let Some(table) = target
            && key.is_some()
            && inputs.len() > 1
            && has_updates
        {
            self.add_caveat(CaveatKind::SharedSink(table.clone()), None);
        }
        // Whether a failed attempt can write a row that the replay does not overwrite.
        let has_transient_rows = inputs
            .iter()
            .any(|(_, input)| input.stream.changes.has_deletes || input.relation.uses_event_time());
        let is_unique =
            inputs.len() == 1 && key.as_ref().is_some_and(|key| self.is_upsert_key(key));
        let replay_can_differ =
            self.is_order_sensitive || has_transient_rows || (has_updates && !is_unique);
        let can_drop_updates = inputs.iter().any(|(_, input)| input.can_drop_updates);
        let mut queries = Vec::from_iter(inputs.into_iter().map(|(_, input)| input.relation));
        let relation = match queries.len() {
            1 => queries.remove(0),
            _ => {
                let columns = queries[0].columns.clone();
                Relation { operator: Operator::Union, inputs: queries, columns }
            }
        };
        PlannedSink {
            name: self.insert.sink.clone(),
            relation,
            upsert_key: key,

            has_updates,
            can_drop_updates,
            replay_can_differ,
            has_unique_key: is_unique,
        }
    }
}
