//! `explain --query`: a query over the state of a running topology, and over the rows of its sinks.

use std::sync::Arc;

use serde_json::json;
use stormglass_api::value::Value;
use stormglass_format::problem::{Diagnostic, SourceLocation};
use stormglass_format::scenario::ScenarioScript;
use stormglass_inputs::rows::{PublishedRow, RowField};
use stormglass_reference_sql::{StaticTable, select};
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::rows::{RowRecording, SinkRows};
use stormglass_scenarios::run::{ComponentTable, Run, Setup};
use stormglass_sim::time::Instant;

use crate::command::result::CommandResult;
use crate::page::{Table, Terminal};
use crate::summary::Report;
use crate::text::{rows, script};

/// Runs the job, and queries its tables at the instant `at`. Without a query, lists the tables.
///
/// The whole run is checked. If it does not pass, a note names the `command` that reports it.
///
/// # Errors
/// If the query is invalid.
pub(super) fn query_state(
    setup: &Setup,
    query: Option<&str>,
    at: Instant,
    is_json: bool,
    command: &str,
) -> Result<CommandResult, Diagnostic> {
    let run = |setup: Setup| {
        Run::new(setup.recording(|record| record.rows = RowRecording::All)).finish_with_tables(at)
    };
    let (outcome, (mut states, mut published)) = run(setup.clone());
    let mut notes = String::new();
    if let Some(old) = setup.old_job_at(at, &outcome) {
        (_, (states, published)) = run(old);
        notes += "note: these are the tables of the job before the upgrade\n";
    }
    crate::command::panics::print_location(&outcome);
    let has_state = states.is_some();
    let states = states.into_iter().flatten().map(state_table);
    let mut tables: Vec<StaticTable> = states.chain(published.iter().map(sink_table)).collect();
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    notes.extend(published.iter().map(rows::unmatched_note));
    let no_state_hint = "without checkpoints only sinks are tables; for the state of bolts, add \
                         --set recovery=checkpoints";
    let text = match query {
        None => {
            if !has_state {
                notes += &format!("note: {no_state_hint}\n");
            }
            if is_json {
                list_tables_json(&tables)
            } else {
                list_tables(&tables, setup.scenario.origin.script())
            }
        }
        Some(query) => {
            let selected = select(&tables, query).map_err(|error| {
                let table_name =
                    query.get(error.span.clone()).unwrap_or_default().trim_matches('`');
                let needs_state = !has_state
                    && setup
                        .topology
                        .find(table_name)
                        .is_some_and(|component| component.is_keyed());
                let help = if needs_state { no_state_hint.to_string() } else { error.help };
                let problem = Diagnostic::new("the query", error.message).help(help);
                problem.at(SourceLocation::from_range(query, error.span))
            })?;
            render_result(selected, is_json)
        }
    };
    // A state query is valid even if no fault took effect.
    let verdict = if outcome.passes_or_is_vacuous() { Verdict::Passed } else { outcome.verdict };
    if verdict != Verdict::Passed {
        let report = Report::of_run(setup, &outcome, "");
        notes += &format!(
            "{}: {}\nThe rows may be incomplete or wrong. The whole report: {command}\n",
            report.verdict_label(),
            report.verdict_sentence().1
        );
    }
    Ok(CommandResult { notes, ..CommandResult::new(text, verdict) })
}

fn state_table(ComponentTable { name, columns, rows }: ComponentTable) -> StaticTable {
    StaticTable { name, columns, types: Vec::new(), rows }
}

/// Materializes the changes of a sink as a table. Fields that a row lacks are null.
fn sink_table(sink: &SinkRows) -> StaticTable {
    let (columns, types): (Vec<_>, _) =
        sink.fields.iter().map(|field| (field.name.clone(), field.sql_type.clone())).unzip();
    let values = |row: PublishedRow| {
        columns.iter().map(|name| row.get(name).cloned().unwrap_or(Value::Null)).collect()
    };
    let rows = sink.table().into_iter().map(values).collect();
    StaticTable { name: sink.sink.clone(), columns, types, rows }
}

/// Renders a query result as a table, or as one JSON object per row.
fn render_result(StaticTable { columns, types, rows, .. }: StaticTable, json: bool) -> String {
    let fields: Arc<[RowField]> = RowField::from_columns(columns.into_iter().zip(types)).into();
    let row = |values: Vec<Value>| PublishedRow { values: values.into(), fields: fields.clone() };
    let result_rows: Vec<PublishedRow> = rows.into_iter().map(row).collect();
    match json {
        true => result_rows.iter().map(|row| row.json() + "\n").collect(),
        false => rows::table(&fields, &result_rows, 0, Terminal::of_stdout()),
    }
}

fn list_tables_json(tables: &[StaticTable]) -> String {
    let line = |table: &StaticTable| {
        json!({ "table": table.name, "rows": table.rows.len(), "columns": table.columns })
            .to_string()
            + "\n"
    };
    tables.iter().map(line).collect()
}

fn list_tables(tables: &[StaticTable], parsed: Option<&ScenarioScript>) -> String {
    let mut table = Table::default().texts(&["table"]).numbers(&["rows"]).texts(&["columns"]);
    for given in tables {
        table.row([given.name.clone(), given.rows.len().to_string(), given.columns.join(", ")]);
    }
    let origins = tables.iter().filter_map(|StaticTable { name, .. }| {
        Some(format!("`{name}` is the state of the {}\n", script::operator(parsed?, name, None)?))
    });
    table.render(0, Terminal::of_stdout()) + &String::from_iter(origins)
}
