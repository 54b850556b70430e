//! Physical planning of inserts into upsert sinks.
//!
//! The *upsert key* of a query identifies its rows across updates. If the sink's primary key does
//! not contain it, several rows can share a primary key, and a *materializer* (Flink's
//! `SinkUpsertMaterializer`) decides which of them the sink holds.

use std::sync::Arc;

use stormglass_sim::time::Span;
use stormglass_sql_formats::table::description::{ChangelogMode, TableDescription};
use stormglass_sql_operators::bolt::PassThrough;
use stormglass_sql_operators::conflicts::FirstRowWins;
use stormglass_sql_operators::definition::OperatorDefinition;
use stormglass_sql_operators::mini_batch::{BatchLimits, KeyResult};
use stormglass_sql_operators::state::expiry::Renewal;
use stormglass_sql_operators::stateless::Step;
use stormglass_sql_operators::upserts::Upserts;
use stormglass_sql_syntax::{OnConflict, SqlResult, fail_at};

use super::explain::name_list;
use super::facts::{CaveatKind, StateContent, StatefulBolt};
use super::rankings::filters_results;
use super::retention::expiring;
use super::{PhysicalPlanner, PlanResult, Repetition, Stream};
use crate::job::Insert;
use crate::relation::changelog_mode::ChangelogTraits;
use crate::relation::is_streamed;
use crate::relation::upsert_keys::{ColumnSet, UpsertKeys};
use crate::settings::{
    FlinkVersion, NoteTopic, ScriptNote, ScriptNoteKind, UpsertMaterialize, parse_duration,
};

/// Returns the primary key of a table among its written columns, if the table accepts upserts.
pub fn upsert_columns(table: &TableDescription) -> Option<Vec<usize>> {
    let index =
        |at: &usize| table.columns[..*at].iter().filter(|column| column.is_written()).count();
    let is_keyed = table.accepts == ChangelogMode::Upsert && !table.key.is_empty();
    is_keyed.then(|| table.key.iter().map(index).collect())
}

/// Returns the time for which a sink holds the last change of a key, if its options ask for that.
fn flush_interval(table: &TableDescription) -> Option<Span> {
    let rows = table.option("sink.buffer-flush.max-rows");
    let interval = table.option("sink.buffer-flush.interval");
    if rows.or(interval).is_none() || rows == Some("1") {
        return None;
    }
    parse_duration(interval.unwrap_or("1 s")).filter(|interval| interval.0 > 0)
}

impl PhysicalPlanner<'_> {
    /// Plans a query without a target as upserts by its own key, or by all columns if it has none.
    pub(super) fn plan_keyed_query(&mut self, format: Step) -> SqlResult<(Stream, Vec<usize>)> {
        let query = &self.insert.relation;
        let input = self.plan(query, &[])?;
        let ChangelogTraits { has_updates, has_deletes, pairs_updates, key, .. } = &input.changes;
        let drops_update_before = key.is_some() && (*pairs_updates || !*has_deletes);
        // A primary key is not enforced, so a table can have several rows with one key.
        let materializes = *has_updates && (!drops_update_before || self.sinks_change_events);
        let operator = Upserts { drops_update_before, materializes, row_key: None }.into();
        let key = key.clone().unwrap_or_else(|| (0..query.width()).collect());
        let bolt = self.add_bolt("upserts", operator, &[input.by(&key)], &query.columns, &[format]);
        Ok((Stream { emitters: vec![bolt], ..input }, key))
    }

    /// Plans an insert into a table that takes upserts by `key`. The rows pass `checks`, a
    /// materializer and a buffer if they need them, and then `format`.
    pub(super) fn plan_upserts(
        &mut self,
        table: &Arc<TableDescription>,
        key: &[usize],
        checks: Vec<Step>,
        format: Step,
    ) -> PlanResult {
        let (insert, query) = (self.insert, &self.insert.relation);
        let sink_key = ColumnSet::from_iter(key.to_vec());
        self.check_on_conflict(table, &sink_key)?;
        // `query_keys` are the correct upsert keys. `flink_keys` are those that Flink derives, some
        // of which are wrong. The sink relies on a key only if both agree.
        let query_keys = self.upsert_keys().of(query);
        let flink_keys = UpsertKeys { is_lenient: true, ..self.upsert_keys() }.of(query);
        let is_covered = |keys: &[ColumnSet]| keys.iter().any(|key| key.is_subset(&sink_key));
        let has_key = is_covered(&query_keys);
        let has_updates = self.has_updates(query);
        let materializes = match insert.settings.upsert_materialize {
            UpsertMaterialize::None => false,
            UpsertMaterialize::Auto => {
                !(has_key && is_covered(&flink_keys)) && (has_updates || insert.keeps_first_row())
            }
            UpsertMaterialize::Force => has_updates || insert.keeps_first_row(),
        };
        let buffer = flush_interval(table);
        // `format` runs in whichever stage is last: the query, the materializer or the buffer.
        let format_if = |is_last: bool| Vec::from_iter(is_last.then(|| format.clone()));

        let mut steps = checks;
        // A sink whose key is exactly an upsert key needs no `-U`, if the query can omit it.
        if has_updates
            && query_keys.contains(&sink_key)
            && flink_keys.contains(&sink_key)
            && !(self.job.version == FlinkVersion::V1_20 && filters_results(query))
            && self.upsert_keys().can_omit_update_before(query)
        {
            steps.push(Step::DropUpdateBefore);
        }
        steps.extend(format_if(!materializes && buffer.is_none()));
        let mut stream = self.plan(query, &steps)?;
        if materializes {
            let steps = format_if(buffer.is_none());
            stream.emitters = vec![self.add_materializer(table, &stream, key, &steps)];
        }
        if let Some(latency) = buffer {
            let batch = BatchLimits { latency, size: u64::MAX, result: KeyResult::LastChange };
            let buffer = OperatorDefinition { batch: Some(batch), ..PassThrough.into() };
            let inputs = [stream.by(key)];
            let bolt = self.add_bolt("buffer", buffer, &inputs, &query.columns, &[format]);
            stream.emitters = vec![bolt];
        }

        if materializes {
            // The materializer finds a retracted row by its upsert key, or else by all columns.
            let row = (0..query.width()).collect();
            self.check_retractions(&(&sink_key | query_keys.first().unwrap_or(&row)), &row)?;
        } else {
            self.check_retractions(&sink_key, &sink_key)?;
        }
        if has_updates && !has_key && (insert.keeps_first_row() || !materializes) {
            self.add_caveat(CaveatKind::NoUpsertKey(table.clone(), name_list(query, key)), None);
        }
        if !table.is_transactional() {
            self.check_replay(table, &sink_key);
        }
        Ok(stream)
    }

    /// Adds the bolt that resolves conflicts between the rows that have the same `key`.
    fn add_materializer(
        &mut self,
        table: &TableDescription,
        input: &Stream,
        key: &[usize],
        steps: &[Step],
    ) -> String {
        let (insert, query) = (self.insert, &self.insert.relation);
        let row_key = self.upsert_keys().of(query).into_iter().next().map(Vec::from_iter);
        let operator = if insert.keeps_first_row() {
            let columns = key.iter().map(|at| (*at, query.columns[*at].clone())).collect();
            let fails = insert.on_conflict == Some(OnConflict::Error);
            let fails = fails.then(|| (table.declared_name.clone(), columns));
            FirstRowWins { row_key, fails }.into()
        } else {
            Upserts { drops_update_before: false, materializes: true, row_key }.into()
        };
        let ttl = self.ttl(None, None, StateContent::Materializer);
        let operator = expiring(operator, ttl, Renewal::EachRow);
        let name = self.add_bolt("materializer", operator, &[input.by(key)], &query.columns, steps);
        self.materializer = Some(name.clone());
        self.stateful_bolts.push(StatefulBolt {
            name: name.clone(),
            offset: insert.location.start,
            relation: None,
            interval: None,
            retracts: input.changes.has_updates,
        });
        name
    }

    /// Applies Flink 2.3's rules for the presence of `ON CONFLICT`.
    fn check_on_conflict(&mut self, table: &TableDescription, sink_key: &ColumnSet) -> SqlResult {
        let Insert { relation: query, settings, on_conflict, location, .. } = self.insert;
        if self.insert.keeps_first_row() {
            let lacks_watermark = |at: &usize| {
                self.tables[*at].description.watermark.is_none() && is_streamed(query, *at)
            };
            if let Some(at) = (0..self.tables.len()).find(lacks_watermark) {
                let name = &self.tables[at].description.declared_name;
                let message =
                    format!("this ON CONFLICT waits for watermarks, but `{name}` has none");
                return fail_at(location, message, "declare a WATERMARK, or use DO DEDUPLICATE");
            }
        }
        let keys = UpsertKeys { is_lenient: true, ..self.upsert_keys() }.of(query);
        let skips_check = on_conflict.is_some()
            || settings.allows_missing_on_conflict
            || settings.is_batch
            || settings.upsert_materialize != UpsertMaterialize::Auto
            || self.job.version == FlinkVersion::V1_20;
        if skips_check || keys.iter().any(|key| key.is_subset(sink_key)) {
            return Ok(());
        }
        let found = match keys.first() {
            Some(key) => format!("the query has the upsert key {}", name_list(query, key)),
            None => "the query has no upsert key".to_string(),
        };
        let (name, key) = (&table.declared_name, name_list(query, sink_key));
        let message =
            format!("Flink 2.3 needs ON CONFLICT: `{name}` has the primary key {key}, but {found}");
        let help = "append ON CONFLICT DO DEDUPLICATE, or SET \
                    'table.exec.sink.require-on-conflict' = 'false'";
        if self.job.version == FlinkVersion::V2_3 {
            return fail_at(location, message, help);
        }
        let note = ScriptNoteKind::Version.at(location, format!("{message}; {help}"));
        self.notes.push(ScriptNote { topic: NoteTopic::OnConflict, ..note });
        Ok(())
    }

    /// Looks for keys that a failed attempt writes to an upsert sink but its replay does not.
    fn check_replay(&mut self, table: &Arc<TableDescription>, sink_key: &ColumnSet) {
        if self.has_mini_batch {
            self.add_caveat(CaveatKind::ReplayedMiniBatch(table.clone()), None);
        }
        for value in self.unstable_values(&self.insert.relation, sink_key, Repetition::Replay) {
            let location = value.location.clone();
            self.add_caveat(CaveatKind::UnstableReplay(table.clone(), value), location.as_ref());
        }
    }
}
