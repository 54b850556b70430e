//! The query and the plan behind wrong rows.

use std::collections::BTreeSet;

use serde::Serialize;
use stormglass_api::topology::Component;
use stormglass_format::scenario::Scenario;
use stormglass_reference_sql::run_oracle::JobOracle;
use stormglass_sql_plan::job::{Insert, Job, WrittenSource};
use stormglass_sql_plan::{physical, redact_secrets};
use stormglass_studies::failure::explain::record_lineage::{blamed_component, wrong_tables};
use stormglass_verdict::finding::{Finding, Invariant};

use crate::page::{Terminal, printable, wrap};
use crate::report::PagePart;
use crate::summary::Report;
use crate::text::words::plural;

#[derive(Serialize)]
pub(super) struct WrongQuery {
    sql: String,
    /// The physical plan; `None` if the job runs on Flink, which plans it itself.
    plan: Option<String>,
}

impl WrongQuery {
    /// Returns `None` unless the rows of a SQL job are wrong. A run with an upgrade also gives
    /// `None`, because its rows come from two queries.
    pub(super) fn find(report: &Report<'_>) -> Option<WrongQuery> {
        let oracle =
            JobOracle::of(report.topology).filter(|_| report.outcome.upgrades.is_empty())?;
        if report.scenario.origin.script().is_some_and(|parsed| parsed.unplanned.is_some()) {
            return None;
        }
        let sink = &wrong_sink(report)?.name;
        let inserts =
            Vec::from_iter(oracle.job.inserts.iter().filter(|insert| insert.sink == *sink));
        let sql = redact_secrets(&statements(report.scenario, &inserts)?);
        Some(WrongQuery { sql, plan: plan(&oracle.job, sink).filter(|_| oracle.hosted.is_none()) })
    }

    pub(super) fn sections(&self, max_lines: usize, terminal: Terminal) -> [PagePart; 2] {
        [("Query", self.sql.as_str()), ("Plan", self.plan.as_deref().unwrap_or(""))]
            .map(|(title, text)| PagePart::of_text(title, listing(text, max_lines, terminal)))
    }
}

/// Returns the first sink with a wrong table, or else one that gets wrong output.
fn wrong_sink<'a>(report: &Report<'a>) -> Option<&'a Component> {
    let (topology, outcome) = (report.topology, report.outcome);
    if let Some(table) = wrong_tables(outcome.trace.as_deref()?, outcome).first() {
        return Some(topology.component(table.component));
    }
    let mut component =
        outcome.violations().iter().find_map(|violation| match violation.finding {
            Finding::OperatorDiffers { task, .. } => Some(topology.component_of(task)),
            _ if violation.invariant() == Invariant::OutputEqualsOracle => {
                blamed_component(topology, violation)
            }
            _ => None,
        })?;
    // Follow the stream downstream to a sink.
    while let Some((subscriber, _)) = topology.subscribers(component.id).next() {
        component = subscriber;
    }
    Some(component)
}

/// Returns the text of the inserts, and then that of the views that they use, latest first.
fn statements(scenario: &Scenario, inserts: &[&Insert]) -> Option<String> {
    if inserts.is_empty() {
        return None;
    }
    let mut locations = Vec::from_iter(inserts.iter().map(|insert| &insert.location));
    let text = match (scenario.origin.script(), &scenario.topology.query) {
        (Some(parsed), _) => {
            let used = used_views(inserts);
            let views = parsed.script().view_locations();
            let views = views.filter(|view| used.iter().any(|position| view.contains(position)));
            locations.extend(Vec::from_iter(views).into_iter().rev());
            parsed.text()
        }
        (None, Some(query)) => return Some(query.clone()),
        (None, None) => scenario.topology.sql.as_deref()?,
    };
    let texts = locations.into_iter().filter_map(|location| text.get(location.clone()));
    Some(Vec::from_iter(texts).join(";\n"))
}

/// Returns the position of the query of each view that the inserts read, also through other views.
fn used_views(inserts: &[&Insert]) -> BTreeSet<usize> {
    let mut positions = BTreeSet::new();
    let mut readers = Vec::from_iter(inserts.iter().map(|insert| &insert.written.query));
    while let Some(reader) = readers.pop() {
        for source in reader.sources.values() {
            if let WrittenSource::View(view, _) | WrittenSource::Materialized(view, _) = source
                && positions.insert(view.query.location.start)
            {
                readers.push(view);
            }
        }
    }
    positions
}

/// Returns the operator trees of a sink. They are cut from the plan of the whole job, which
/// decides the names of the components.
fn plan(job: &Job, sink: &str) -> Option<String> {
    let (text, _) = physical::explain(job).ok()?;
    let lines = Vec::from_iter(text.lines());
    let trees = lines.chunk_by(|_, next| next.starts_with(' ')).zip(&job.inserts);
    let sink_trees =
        trees.filter(|(_, insert)| insert.sink == sink).map(|(tree, _)| tree.join("\n"));
    Some(Vec::from_iter(sink_trees).join("\n"))
}

/// Renders the first lines of a text. A wrapped line keeps its indentation.
fn listing(text: &str, max_lines: usize, terminal: Terminal) -> String {
    let mut lines = Vec::new();
    for line in printable(text.trim()).lines() {
        let indent = (2 + line.len() - line.trim_start().len()).min(terminal.width() / 2);
        let parts = wrap(line, terminal.width() - indent);
        lines.extend(parts.iter().map(|part| format!("{}{part}\n", " ".repeat(indent))));
    }
    let omitted = lines.len().saturating_sub(max_lines);
    if omitted > 1 {
        lines.truncate(max_lines);
        lines.push(format!("  ({} omitted; see --all)\n", plural(omitted as u64, "line")));
    }
    lines.concat()
}
