//! Computes the expected rows of sinks from the input, with a query or a model.

use stormglass_api::topology::rules::JobInput;
use stormglass_api::topology::{Component, Topology};
use stormglass_format::host::Hosting;
use stormglass_format::problem::Diagnostic;
use stormglass_inputs::rows::{ExpectedRows, RowField};
use stormglass_reference_sql::StaticTable;
use stormglass_runner::rule::{SqlRule, is_query};
use stormglass_sim::settings::suggest;

use super::{call, fields_of, place_of, run_query, tables, untyped};
use crate::run::Setup;

/// Returns the rows that the queries and the models of a job expect for its input.
///
/// # Errors
/// If a rule is invalid or panics, or its rows do not fit its sink.
pub(crate) fn of_job(setup: &Setup) -> Result<Vec<ExpectedRows>, Diagnostic> {
    let Setup { scenario, topology, .. } = setup;
    let rules = topology.rules();
    let queries = Vec::from_iter(scenario.expected_rows.iter().filter(|(_, text)| is_query(text)));
    if queries.is_empty() && rules.expected.is_empty() {
        return Ok(Vec::new());
    }
    let input = tables::of_input(scenario, topology, &setup.read_input(), &|_| true);
    let mut all = Vec::new();
    for (name, query) in queries {
        let key = format!("expected-rows.{name}");
        let located = |message: String| scenario.origin.error_at_value(&key, message);
        let sink = find_sink(topology, name, &located)?;
        if scenario.hosting() == Hosting::Job {
            all.push(of_query(name, query, &input)?);
            continue;
        }
        let result = run_query(&SqlRule::new(query), &format!("`{name}`"), &input)?;
        let fields = matching_fields(topology, sink, &result.columns).map_err(located)?;
        all.push(ExpectedRows::computed(name, query, fields, &result.rows));
    }
    let spouts = untyped(&input);
    for rule in &rules.expected {
        let place = place_of(rule);
        let located = |message: String| Diagnostic::new(&place, message);
        let sink = find_sink(topology, &rule.name, &located)?;
        let result = call(rule, || (rule.function)(&JobInput::new(&spouts, rules)))?;
        let result = result.map_err(|error| located(error.0))?;
        let columns = Vec::from_iter(result.fields.iter().map(ToString::to_string));
        let fields = matching_fields(topology, sink, &columns).map_err(located)?;
        all.push(ExpectedRows::computed(&rule.name, &place, fields, &result.rows));
    }
    Ok(all)
}

/// Returns the rows that a query expects of a sink whose rows are JSON. Its columns name the
/// members that are compared.
///
/// # Errors
/// If the query is invalid.
pub fn of_query(
    sink: &str,
    query: &str,
    input: &[StaticTable],
) -> Result<ExpectedRows, Diagnostic> {
    let result = run_query(&SqlRule::new(query), &format!("`{sink}`"), input)?;
    if let Some(index) = result.columns.iter().position(|name| name.starts_with("EXPR$")) {
        let message = format!("column {} has no name", index + 1);
        let problem = Diagnostic::new(&format!("the query of `{sink}`"), message);
        return Err(problem.help("add AS, and the member of the sink's rows that it computes"));
    }
    Ok(ExpectedRows::computed(sink, query, fields_of(&result), &result.rows))
}

fn find_sink<'a>(
    topology: &'a Topology,
    name: &str,
    located: &dyn Fn(String) -> Diagnostic,
) -> Result<&'a Component, Diagnostic> {
    topology.sinks().find(|sink| sink.name == name).ok_or_else(|| {
        let help = suggest(name, topology.sinks().map(|sink| sink.name.as_str()), "sinks");
        located(format!("the topology has no sink `{name}`")).help(help)
    })
}

/// Returns the field of a sink for each computed column: by name if all have one, and otherwise by
/// position, as `INSERT` does.
fn matching_fields(
    topology: &Topology,
    sink: &Component,
    columns: &[String],
) -> Result<Vec<RowField>, String> {
    let input = &sink.inputs[0];
    let mut fields = RowField::for_input(topology, input);
    fields.drain(..usize::from(RowField::has_changes(topology, input)));
    let named = |name: &String| fields.iter().find(|field| field.name == *name).cloned();
    if let Some(by_name) = columns.iter().map(named).collect() {
        return Ok(by_name);
    }
    let is_in_place =
        |(name, field): (&String, &RowField)| field.name == *name || named(name).is_none();
    if columns.len() == fields.len() && columns.iter().zip(&fields).all(is_in_place) {
        return Ok(fields);
    }
    let names = Vec::from_iter(fields.iter().map(|field| field.name.as_str())).join("`, `");
    Err(format!(
        "the expected rows have `{}`, but `{}` has `{names}`; give each a name of the sink",
        columns.join("`, `"),
        sink.name
    ))
}
