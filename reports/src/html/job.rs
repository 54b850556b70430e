//! The parts of a run's page that show the job: its graph with gauges, and its rows with the
//! lineage of their records.
//!
//! *Gauges* are periodic samples of each component's counters. A *lineage* is the path of records
//! through the job, and a `Root` identifies an input record. A run with upgrades has several
//! *deployments*, each with its own trace.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Serialize;
use stormglass_api::ids::Root;
use stormglass_api::operators::changes::RowKind;
use stormglass_api::topology::{Component, ComponentKind, HIDDEN_FIELD, Input, Topology};
use stormglass_api::value::Value;
use stormglass_scenarios::outcome::rows::SinkRows;
use stormglass_scenarios::trace::gauges::{ComponentGauges, GaugeSample};
use stormglass_scenarios::trace::{TRACED_FILTERED, TRACED_ROWS};
use stormglass_sim::time::Span;
use stormglass_studies::failure::explain::record_lineage::{
    LineageEvent, LineageFinder, RecordLineage, behind_change, is_about_data, wrong_tables,
};
use stormglass_studies::lineage::DropReason;
use stormglass_verdict::expectations::WrongTable;
use stormglass_verdict::finding::Violation;

use super::document::{Section, TableCell, TableRow};
use crate::page::Align::{self, Left, Right};
use crate::summary::Report;
use crate::text::difference::paired;
use crate::text::lineage::{EventLine, LineageWriter, shortened};
use crate::text::words::{self, Names, count, event_time, plural};

/// Maximum number of rows that are listed for a sink.
const MAX_SINK_ROWS: usize = 1_000;
/// Maximum number of rows in the tables of wrong rows, late records and dropped records. More would
/// slow down a browser.
const MAX_LISTED: usize = 10_000;

#[derive(Debug, Serialize)]
pub(super) struct JobData {
    /// Upstream ones first.
    components: Vec<ComponentJson>,
    edges: Vec<EdgeJson>,
    /// Times of the gauges, in microseconds.
    times: Vec<u64>,
    /// [`LineageJson`], as gzip in base64.
    lineage: String,
}

#[derive(Debug, Serialize)]
struct ComponentJson {
    name: String,
    kind: String,
    /// Index of its first task.
    first: u16,
    tasks: u16,
    received: Vec<u64>,
    emitted: Vec<u64>,
    /// Thousandths of the time since the previous sample, as the mean of its tasks.
    busy: Vec<u64>,
    /// Thousandths of that time under back-pressure.
    blocked: Vec<u64>,
    watermark: Vec<Option<i64>>,
    state: Vec<u64>,
}

#[derive(Debug, Serialize)]
struct EdgeJson {
    from: usize,
    to: usize,
    label: String,
}

#[derive(Debug, Default, Serialize)]
struct LineageJson {
    lines: Vec<EventLine>,
    /// A title, and indices in `lines`.
    lineages: Vec<(String, Vec<usize>)>,
}

impl JobData {
    pub(super) fn new(report: &Report<'_>, tables: &RowTables<'_>) -> JobData {
        let topology = report.topology;
        let samples = report.outcome.trace.as_ref().map_or(&[][..], |trace| &trace.gauges);
        let mut edges = Vec::new();
        for (to, reader) in topology.in_order().enumerate() {
            for (from, writer) in topology.in_order().enumerate() {
                let inputs = reader
                    .inputs
                    .iter()
                    .filter(|input| input.from == writer.id && !topology.is_watermark_input(input));
                let label =
                    Vec::from_iter(inputs.map(|input| edge_label(topology, input))).join("; ");
                if !label.is_empty() {
                    edges.push(EdgeJson { from, to, label });
                }
            }
        }
        let mut packed = GzEncoder::new(Vec::new(), Compression::new(3));
        serde_json::to_writer(std::io::BufWriter::new(&mut packed), &tables.json)
            .expect("it is plain data");
        JobData {
            components: topology
                .in_order()
                .map(|spec| component(spec, samples, &report.names()))
                .collect(),
            edges,
            times: samples.iter().map(|sample| sample.at.nanos() / 1_000).collect(),
            lineage: BASE64_STANDARD.encode(packed.finish().expect("it is written to memory")),
        }
    }
}

/// Labels an edge with its key fields or its grouping, and with its stream unless that is the
/// default one.
fn edge_label(topology: &Topology, input: &Input) -> String {
    let from = topology.component(input.from);
    let stream = &from.streams[usize::from(input.stream.0)];
    let oracle = topology.whole_input();
    let field = |index: &u16| {
        let label =
            oracle.and_then(|oracle| oracle.label(&from.name, (*index).into(), &Value::Null));
        label.map_or(stream.fields.0[usize::from(*index)].as_str(), |(name, _)| name)
    };
    let mut key = Vec::from_iter(input.key.iter().map(field));
    key.retain(|name| !name.is_empty() && *name != HIDDEN_FIELD);
    let grouping =
        if key.is_empty() { input.grouping.to_string() } else { format!("by {}", key.join(", ")) };
    if from.default_stream == Some(input.stream) {
        grouping
    } else {
        format!("{}: {grouping}", stream.name)
    }
}

fn component(component: &Component, samples: &[GaugeSample], names: &Names<'_>) -> ComponentJson {
    let gauges = |sample: &GaugeSample| sample.components[usize::from(component.id.0)];
    let shares = |time: fn(ComponentGauges) -> Span| {
        // Each sample with the one before it. The first is paired with itself.
        let pairs = samples.first().into_iter().chain(samples).zip(samples);
        Vec::from_iter(pairs.map(|(old, new)| {
            let whole = new.at.since(old.at).as_nanos() * u64::from(component.parallelism);
            let part = time(gauges(new)).as_nanos().saturating_sub(time(gauges(old)).as_nanos());
            (part / (whole / 1_000).max(1)).min(1_000)
        }))
    };
    ComponentJson {
        name: component.name.to_string(),
        kind: match component.kind {
            ComponentKind::Spout(_) => "source".into(),
            ComponentKind::Bolt(_) => {
                names.script_operator(&component.name, None).unwrap_or("bolt".into())
            }
            ComponentKind::Sink(_) => "sink".into(),
        },
        first: component.first_task.0 - 1,
        tasks: component.parallelism,
        received: samples.iter().map(|sample| gauges(sample).received).collect(),
        emitted: samples.iter().map(|sample| gauges(sample).emitted).collect(),
        busy: shares(|gauge| gauge.busy),
        blocked: shares(|gauge| gauge.back_pressured),
        watermark: samples.iter().map(|sample| gauges(sample).watermark).collect(),
        state: samples.iter().map(|sample| gauges(sample).state_bytes).collect(),
    }
}

/// Builds the tables of rows, and collects the lineage that they link to.
pub(super) struct RowTables<'a> {
    report: &'a Report<'a>,
    /// By deployment. Empty if the run was not traced.
    writers: &'a [LineageWriter<'a>],
    json: LineageJson,
    /// Index of each event of each deployment in [`LineageJson::lines`].
    known: BTreeMap<(usize, LineageEvent), usize>,
}

fn cell_text(value: &Value) -> String {
    shortened(&value.unquoted())
}

/// Describes how many of all items a table lists.
fn listed(total: usize, limit: usize, noun: &str) -> String {
    let whole = plural(total as u64, noun);
    if total > limit { format!("the first {} of {whole}", count(limit as u64)) } else { whole }
}

/// Returns the columns of a sink. Those with numbers are aligned right.
fn field_columns(rows: &SinkRows) -> impl Iterator<Item = (&str, Align)> {
    rows.fields.iter().map(|field| {
        let mut values =
            rows.changes.iter().take(TRACED_ROWS).filter_map(|change| change.row.get(&field.name));
        let is_number = field.is_decimal()
            || values.any(|value| matches!(value, Value::Int(_) | Value::Float(_)));
        (field.name.as_str(), if is_number { Right } else { Left })
    })
}

impl<'a> RowTables<'a> {
    pub(super) fn new(report: &'a Report<'a>, writers: &'a [LineageWriter<'a>]) -> Self {
        RowTables { report, writers, json: LineageJson::default(), known: BTreeMap::new() }
    }

    /// Adds a lineage from the last deployment. Returns `None` if the run was not traced.
    fn add_lineage(
        &mut self,
        find: impl FnOnce(&LineageFinder<'_>) -> RecordLineage,
    ) -> Option<u64> {
        let lineage = find(&self.writers.last()?.finder);
        Some(self.add_lineage_of(self.writers.len() - 1, &lineage))
    }

    /// Adds a lineage, and returns its index.
    fn add_lineage_of(&mut self, deployment: usize, lineage: &RecordLineage) -> u64 {
        let writer = &self.writers[deployment];
        let lines = lineage.events.iter().map(|&(at, event)| {
            *self.known.entry((deployment, event)).or_insert_with(|| {
                self.json.lines.push(writer.line((at, event)));
                self.json.lines.len() - 1
            })
        });
        self.json.lineages.push((writer.title(lineage), lines.collect()));
        self.json.lineages.len() as u64 - 1
    }

    /// Lets a click on `row` show the lineage that `find` returns.
    fn link(&mut self, row: &mut TableRow, find: impl FnOnce(&LineageFinder<'_>) -> RecordLineage) {
        row.data.extend(self.add_lineage(find).map(|number| ("lineage", number)));
    }

    pub(super) fn lineage_of_violation(&mut self, violation: &Violation) -> Option<u64> {
        is_about_data(violation)
            .then(|| self.add_lineage(|finder| finder.of_violation(violation)))?
    }

    /// Returns the tables of wrong rows, of each sink, and of late and dropped records.
    pub(super) fn sections(&mut self) -> Vec<Section> {
        let outcome = self.report.outcome;
        let wrong = self
            .writers
            .last()
            .map(|writer| wrong_tables(writer.trace, outcome))
            .unwrap_or_default();
        let mut sections = Vec::from_iter(wrong.iter().filter_map(|table| self.wrong_rows(table)));
        sections
            .extend(outcome.rows.iter().enumerate().map(|(index, rows)| self.sink(index, rows)));
        sections.extend([self.late(), self.dropped()]);
        sections
    }

    fn wrong_rows(&mut self, table: &WrongTable) -> Option<Section> {
        let name = self.report.topology.component(table.component).name.as_str();
        let sink = self.report.outcome.rows.iter().find(|rows| rows.sink == name)?;
        let surplus = Vec::from_iter(table.rows.surplus().cloned());
        let pairs = paired([&table.rows.missing, &surplus], &[], Vec::as_slice);
        let mut rows = Vec::new();
        for [expected, actual] in pairs.iter().take(MAX_LISTED) {
            let sides = [
                (expected, actual, ["missing", "expected"], "green"),
                (actual, expected, ["surplus", "actual"], "red"),
            ];
            for (values, other, [alone, in_pair], class) in sides {
                let Some(values) = values else { continue };
                let differs =
                    |column| other.is_some_and(|other| other.get(column) != values.get(column));
                let mut row = TableRow::default();
                row.cells
                    .push(TableCell::new(if other.is_some() { in_pair } else { alone }, class));
                row.cells.extend(values.iter().enumerate().map(|(column, value)| {
                    TableCell::new(cell_text(value), if differs(column) { "differs" } else { "" })
                }));
                self.link(&mut row, |finder| finder.of_wrong_row(table.component, values));
                rows.push(row);
            }
        }
        let note = format!("{}; click one for its records", listed(pairs.len(), MAX_LISTED, "row"));
        let (id, title) = (format!("wrong-{}", table.component.0), format!("Wrong rows of {name}"));
        let columns = Vec::from_iter([("", Left)].into_iter().chain(field_columns(sink)));
        Some(Section::new(&id, &title, &note).with_rows(&columns, rows))
    }

    fn sink(&mut self, number: usize, sink: &SinkRows) -> Section {
        let changes = &sink.changes;
        // The sinks of other jobs are not in this topology, and have no lineage.
        let component = self.report.topology.find(&sink.sink);
        let finders = Vec::from_iter(self.writers.iter().map(|writer| &writer.finder));
        let has_kinds = changes.iter().any(|change| change.kind != RowKind::Insert);
        let mut rows = Vec::new();
        for (index, change) in changes.iter().take(MAX_SINK_ROWS).enumerate() {
            let mut cells = vec![words::instant(change.at)];
            if has_kinds {
                cells.push(change.kind.name().to_string());
            }
            let values = sink.fields.iter().map(|field| change.row.get(&field.name));
            cells.extend(values.map(|value| value.map(cell_text).unwrap_or_default()));
            let mut row = TableRow::from_iter(cells);
            if index < TRACED_ROWS
                && let Some((deployment, lineage)) = behind_change(&finders, sink, index)
            {
                row.data.extend([("lineage", self.add_lineage_of(deployment, &lineage))]);
            }
            rows.push(row);
        }
        let mut note =
            listed(changes.len(), MAX_SINK_ROWS, if has_kinds { "change" } else { "row" });
        if component.is_some() && !finders.is_empty() {
            let among = if changes.len() > TRACED_ROWS {
                format!(" of the first {TRACED_ROWS}")
            } else {
                String::new()
            };
            note += &format!("; click one{among} for its records");
        }
        let columns = [("visible at", Right)]
            .into_iter()
            .chain(has_kinds.then_some(("change", Left)))
            .chain(field_columns(sink));
        Section::new(&format!("rows-{number}"), &format!("Rows of {}", sink.sink), &note)
            .with_rows(&Vec::from_iter(columns), rows)
    }

    fn record_row(&mut self, root: Root, cells: impl IntoIterator<Item = String>) -> TableRow {
        let name = self.report.topology.record_name(root);
        let text = self.writers.last().map(|writer| writer.record_text(root));
        let mut row = TableRow::from_iter([name].into_iter().chain(cells).chain(text));
        self.link(&mut row, |finder| finder.of_records([root].into()));
        row
    }

    fn late(&mut self) -> Section {
        let (late, topology) = (&self.report.outcome.late, self.report.topology);
        let steps = self
            .writers
            .last()
            .into_iter()
            .flat_map(|writer| writer.trace.traced_steps())
            .filter(|(_, step)| step.is_late && step.get().feeds.is_some());
        // The late records that still contributed to some output.
        let partial = BTreeSet::from_iter(
            steps.map(|(_, step)| (topology.component_of(step.task).name.as_str(), step.root)),
        );
        let rows = late.iter().take(MAX_LISTED).map(|late| {
            let status = match late.dropped {
                true if partial.contains(&(late.component.as_str(), late.root)) => {
                    "missed some windows"
                }
                true => "dropped",
                false => "processed",
            };
            let [time, watermark] = [late.time, late.watermark].map(event_time);
            self.record_row(
                late.root,
                [late.component.clone(), status.to_string(), time, watermark],
            )
        });
        let columns =
            ["record", "component", "outcome", "time, or end of window", "watermark", "text"]
                .map(|name| (name, Left));
        Section::new("late", "Late records", &listed(late.len(), MAX_LISTED, "record"))
            .with_rows(&columns, rows)
    }

    fn dropped(&mut self) -> Section {
        let Some(writer) = self.writers.last() else { return Section::default() };
        let dropped = writer.finder.dropped();
        // Show at most `TRACED_FILTERED` filtered records, but all that were dropped for other
        // reasons.
        let mut filtered = 0..;
        let shown = dropped.iter().filter(|(_, reason)| {
            **reason != DropReason::NothingEmitted || filtered.next() < Some(TRACED_FILTERED)
        });
        let rows = Vec::from_iter(shown.take(MAX_LISTED).map(|(root, reason)| {
            let reason = match reason {
                DropReason::NothingEmitted => "filtered or skipped by its source",
                DropReason::DeadLetter => "dead letter of its queue",
                DropReason::CutOff => "lost between two tasks",
                DropReason::Lost => "lost, and never read again",
                DropReason::Skipped => "never read, unlike later records",
            };
            self.record_row(*root, [reason.to_string()])
        }));
        let all = dropped.len() + writer.finder.unnamed_losses();
        let mut note = listed(all, rows.len(), "record");
        let trace = writer.trace;
        let until = if trace.is_brief { trace.filtered_until } else { trace.full_at };
        note.extend(until.map(|at| format!(", up to {}", words::instant(at))));
        Section::new("dropped", "Dropped records", &note)
            .with_rows(&["record", "reason", "text"].map(|name| (name, Left)), rows)
    }
}
