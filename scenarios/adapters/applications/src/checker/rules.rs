//! Checks the user's own rules on the topics and tables of an application.
//!
//! In a query, the members of a row's key and value are columns, and the table `db/accounts` is
//! `accounts`.

use std::collections::BTreeSet;
use std::sync::Arc;

use stormglass_api::operators::changes::RowKind;
use stormglass_inputs::rows::{PublishedRow, RowField, from_json};
use stormglass_kafka_wire::events::{BrokerEvent, ProducerKind};
use stormglass_runner::rule::SqlRule;
use stormglass_scenarios::outcome::rows::{SinkRows, VisibleChange};
use stormglass_scenarios::rules::{Always, RuleResult, StaticTable, expected, tables};
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::suggest;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::Finding;

use super::{Checks, InconclusiveKind};
use crate::cause::Cause;
use crate::input::{self, InputRecord};
use crate::job::{ApplicationJob, Guarantee};
use crate::outcome::{ApplicationEvent, ApplicationOutcome, System};
use crate::reference::Reference;
use crate::rows::{Row, Shape};

fn table_name(sink: &str) -> &str {
    sink.strip_prefix("db/").unwrap_or(sink)
}

fn published(row: &Row) -> PublishedRow {
    let values = [from_json(&row.key), from_json(&row.value)].into();
    PublishedRow { values, fields: Arc::from(RowField::of_records()) }
}

/// Returns the time of an entry of the history. Its index keeps commits of one instant apart.
fn time_of(run: &ApplicationOutcome, index: usize) -> Instant {
    Instant(run.history.get(index).map_or(run.ended, |entry| entry.at).nanos() + index as u64)
}

/// Returns the time at which readers can see a row: for one of a transaction, its commit.
fn visible_at(run: &ApplicationOutcome, row: &Row) -> Instant {
    let Some(written) = row.written else { return time_of(run, run.history.len()) };
    let request = &run.history[written];
    let ApplicationEvent::Broker(BrokerEvent::Appended {
        producer: ProducerKind::Transactional,
        ..
    }) = request.event
    else {
        return time_of(run, written);
    };
    let commit = ApplicationEvent::Broker(BrokerEvent::TransactionEnded { is_committed: true });
    let mut later = run.history[written..].iter();
    let distance =
        later.position(|entry| entry.instance == request.instance && entry.event == commit);
    time_of(run, distance.map_or(run.history.len(), |distance| written + distance))
}

impl Reference {
    /// Returns the changes that readers of each sink see in a run. Tables have all their rows.
    fn visible_rows(&self, run: &ApplicationOutcome) -> Vec<SinkRows> {
        let is_table = |sink: &String| {
            [run, &self.run].iter().any(|run| run.systems.get(sink) == Some(&System::Database))
        };
        let mut names = BTreeSet::new();
        for run in [run, &self.run] {
            names.extend(run.sinks.keys().chain(run.table_changes.keys()));
        }
        let mut sinks = Vec::new();
        for name in names {
            let mut changes = Vec::new();
            for (row, copies) in run.table_changes.get(name).into_iter().flatten() {
                let at = row.written.map_or(Instant::ZERO, |index| time_of(run, index));
                let kind = if *copies > 0 { RowKind::Insert } else { RowKind::Delete };
                let change = VisibleChange { at, kind, key: None, row: published(row) };
                changes.extend(std::iter::repeat_n(change, copies.unsigned_abs() as usize));
            }
            let is_keyed = self.rules.get(name).is_some_and(|rule| rule.shape == Shape::Table);
            for row in run.rows(name).iter().filter(|_| !is_table(name)) {
                let is_tombstone = is_keyed && row.value.is_null();
                changes.push(VisibleChange {
                    at: visible_at(run, row),
                    kind: if is_tombstone { RowKind::Delete } else { RowKind::Insert },
                    key: is_keyed.then(|| fingerprint(row.key_text().as_bytes())),
                    row: published(row),
                });
            }
            changes.sort_by_key(|change| change.at);
            let sink = table_name(name).into();
            let fields = RowField::of_records();
            sinks.push(SinkRows { sink, fields, changes, ..SinkRows::default() });
        }
        sinks
    }

    /// Adds the rules that a run violates to its checks.
    ///
    /// # Errors
    /// If a rule cannot be evaluated.
    pub(crate) fn check_rules(
        &self,
        job: &ApplicationJob,
        input: &[InputRecord],
        run: &ApplicationOutcome,
        checks: &mut Checks,
    ) -> Result<(), String> {
        if !job.has_rules() {
            return Ok(());
        }
        let input = input_tables(job, input);
        let sinks = self.visible_rows(run);
        for text in &job.always {
            let rule = Always::Query(SqlRule::new(text));
            match rule.check(&sinks, &input).map_err(|problem| problem.to_string())? {
                RuleResult::Holds => {}
                RuleResult::NeverEvaluated => {
                    checks.mark_inconclusive(Some(InconclusiveKind::NeverEvaluated(rule.name())));
                }
                RuleResult::Violated(violation) => {
                    let Finding::RuleViolated { values, lasted, sink, commit, .. } =
                        violation.finding
                    else {
                        unreachable!("a rule has this one finding");
                    };
                    let rule = rule.name();
                    let sink = sink.0;
                    let values = values.map(|row| row.0);
                    let lasts = lasted.is_none();
                    checks.report(Cause::RuleViolated { rule, sink, values, lasts, commit }, run);
                }
            }
        }
        for (sink, query) in job.expected.iter().filter(|_| run.is_complete()) {
            self.check_expected(sink, query, &input, run, checks)?;
        }
        Ok(())
    }

    fn check_expected(
        &self,
        sink: &str,
        query: &str,
        input: &[StaticTable],
        run: &ApplicationOutcome,
        checks: &mut Checks,
    ) -> Result<(), String> {
        // If faults may repeat or lose rows, the run is compared with the one without faults, so
        // that must have the expected rows.
        let rule = self.rules.iter().find(|(name, _)| table_name(name) == table_name(sink));
        let is_exact = rule.is_none_or(|(_, rule)| rule.guarantee == Guarantee::ExactlyOnce);
        let sinks = self.visible_rows(if is_exact { run } else { &self.run });
        let Some(rows) = sinks.iter().find(|rows| rows.sink == table_name(sink)) else {
            let help = suggest(sink, sinks.iter().map(|rows| rows.sink.as_str()), "sinks");
            return Err(format!(
                "--expect: the application writes no rows to `{sink}`\nhelp: {help}"
            ));
        };
        let expected = expected::of_query(sink, query, input).map_err(|error| error.to_string())?;
        let difference = expected.compare(&rows.counts());
        if !difference.is_empty() {
            checks.report(Cause::UnexpectedRows { sink: sink.into(), difference }, run);
        }
        Ok(())
    }
}

fn input_tables(job: &ApplicationJob, records: &[InputRecord]) -> Vec<StaticTable> {
    let rows = input::rows(&job.inputs, records);
    let topics = BTreeSet::from_iter(job.inputs.iter().map(|input| &input.topic));
    let table = |topic: &String| {
        let own = rows.iter().zip(records).filter(|(_, record)| record.topic == *topic);
        tables::of_json_rows(topic, own.map(|(row, _)| published(row)))
    };
    topics.into_iter().map(table).collect()
}
