//! `sql`: a query over the state of a running topology, and over what its sinks have published.

use std::sync::Arc;

use serde_json::json;
use stormglass_engine::api::value::Value;
use stormglass_format::problem::{Place, Problem};
use stormglass_scenarios::outcome::rows::{PublishedRow, RowField, RowRecording, SinkRows};
use stormglass_scenarios::outcome::{Cause, RunOutcome, Verdict};
use stormglass_scenarios::run::{ComponentTable, Run, Setup};
use stormglass_sim::time::Instant;
use stormglass_sql::{GivenTable, select};
use stormglass_topologies::Registry;

use crate::cli::{CommandResult, ExitStatus, SqlArgs};
use crate::page::{Align, Table, Terminal};
use crate::{files, rows, shell};

/// Runs a scenario, and queries the tables that it has at a moment. The whole run is judged.
///
/// # Errors
/// What is wrong with the arguments, the query, or with a file that they name.
pub fn sql(args: &SqlArgs, registry: &Registry) -> Result<CommandResult, Problem> {
    let (scenario, files) = files::scenario(&args.scenario, &args.settings)?;
    let load = |name: &str| files.load(name);
    let setup = Setup::new(&Arc::new(scenario), registry, &load, args.seed)?;
    let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
    let at = args.at.map_or(Instant::FAR, |at| Instant::ZERO + at);
    let run = Run::new(Setup { rows: RowRecording::All, ..setup });
    let (outcome, at_the_moment) = run.finish_with_tables(at);
    super::run::note_panic(&outcome);
    let (states, published) = at_the_moment;
    let has_state = states.is_some();
    let states = states.into_iter().flatten().map(of_state);
    let mut tables: Vec<GivenTable> = states.chain(published.iter().map(of_sink)).collect();
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    let mut notes: String = published.iter().map(rows::unmatched).collect();
    let no_state = "without checkpoints only sinks are tables; for the state of bolts, add --set \
                    recovery=checkpoints";
    let text = match &args.query {
        None => {
            notes.extend((!has_state).then(|| format!("note: {no_state}\n")));
            if args.json { described_in_json(&tables) } else { described(&tables) }
        }
        Some(query) => {
            let found = select(&tables, query).map_err(|mistake| {
                let named = query.get(mistake.place.clone()).unwrap_or_default().trim_matches('`');
                let is_state = !has_state && topology.find(named).is_some_and(|of| of.is_keyed());
                let help = if is_state { no_state.to_string() } else { mistake.help };
                let problem = Problem::new("the query", mistake.message).help(help);
                problem.at(Place::of(query, mistake.place))
            })?;
            result(found, args.json)
        }
    };
    let exit = exit(&outcome);
    if exit != ExitStatus::Holds {
        let report = super::run::report(&scenario, &topology, &outcome, "", false);
        let mut words =
            ["run", &args.scenario, "--seed", &args.seed.to_string()].map(String::from).to_vec();
        words.extend(args.settings.iter().flat_map(|set| ["--set".to_string(), set.clone()]));
        notes += &format!(
            "{}: {}\nThe rows may be incomplete or wrong. The whole report: {}\n",
            report.verdict(),
            report.sentence().1,
            shell::command(&words)
        );
    }
    Ok(CommandResult { text, exit, notes })
}

/// The exit code of `run`, except that the job has not failed if no fault took effect.
fn exit(outcome: &RunOutcome) -> ExitStatus {
    match &outcome.verdict {
        Verdict::CouldNotJudge(unjudged) if unjudged.cause == Cause::Vacuous => ExitStatus::Holds,
        verdict => ExitStatus::of(verdict),
    }
}

fn of_state(ComponentTable { name, columns, rows }: ComponentTable) -> GivenTable {
    GivenTable { name, columns, types: Vec::new(), rows }
}

/// The table that the changes of a sink add up to. Fields that a row lacks are null.
fn of_sink(sink: &SinkRows) -> GivenTable {
    let (columns, types): (Vec<_>, _) =
        sink.fields.iter().map(|field| (field.name.clone(), field.sql_type.clone())).unzip();
    let values = |row: PublishedRow| {
        columns.iter().map(|name| row.get(name).cloned().unwrap_or(Value::Null)).collect()
    };
    let rows = sink.table().into_iter().map(values).collect();
    GivenTable { name: sink.sink.clone(), columns, types, rows }
}

/// The result of a query as a table, or as one JSON object per row.
fn result(GivenTable { columns, types, rows, .. }: GivenTable, json: bool) -> String {
    let fields: Arc<[RowField]> = RowField::named(columns.into_iter().zip(types)).into();
    let row = |values: Vec<Value>| PublishedRow { values: values.into(), fields: fields.clone() };
    let all: Vec<PublishedRow> = rows.into_iter().map(row).collect();
    match json {
        true => all.iter().map(|row| row.json() + "\n").collect(),
        false => rows::table(&fields, &all, 0, Terminal::of_stdout()),
    }
}

fn described_in_json(tables: &[GivenTable]) -> String {
    let line = |of: &GivenTable| {
        json!({ "table": of.name, "rows": of.rows.len(), "columns": of.columns }).to_string() + "\n"
    };
    tables.iter().map(line).collect()
}

/// Which tables there are.
fn described(tables: &[GivenTable]) -> String {
    let mut table =
        Table::new(&[("table", Align::Left), ("rows", Align::Right), ("columns", Align::Left)]);
    for of in tables {
        table.row([of.name.clone(), of.rows.len().to_string(), of.columns.join(", ")]);
    }
    table.render(0, Terminal::of_stdout())
}
