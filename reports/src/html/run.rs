//! Assembles the HTML page of a run.

use minijinja::context;
use stormglass_scenarios::outcome::recording::{CheckpointEnd, CheckpointHistory, RunHistory};
use stormglass_scenarios::outcome::{ComponentFacts, LoadFacts, RecoveryFacts};
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::explain::record_lineage;

use super::data::ChartData;
use super::document::{Document, Section, TableCell, TableRow};
use super::job::{JobData, RowTables};
use super::player;
use crate::page::Align::{Left, Right};
use crate::page::Terminal;
use crate::summary::{PHASE_IDS, PHASES, Report, failure};
use crate::text::lineage::LineageWriter;
use crate::text::lineage::difference::Difference;
use crate::text::recovery as text;
use crate::text::words::{self, count, plural};

const SCRIPTS: [&str; 2] =
    [include_str!("../../web/vendor/dagre.min.js"), include_str!("../../web/job.js")];
/// Minimum number of records for the top tiles to show rates and percentiles.
const MIN_RECORDS_FOR_STATS: u64 = 100;

/// Returns the setup with all the recording that a page shows. The outcome of a long run then
/// needs [`record_lineage::complete_trace`].
#[must_use]
pub fn recording(setup: Setup) -> Setup {
    record_lineage::briefly_traced(setup).recording(|record| {
        (record.control_events, record.causes, record.recovery_time) = (true, true, true);
        (record.history, record.brief_history) = (true, false);
    })
}

/// Renders a run as an HTML page. Parts that the run has not recorded (see [`recording`]) are left
/// out.
pub fn page(report: &Report<'_>) -> String {
    let (outcome, empty) = (report.outcome, RunHistory::default());
    let history = outcome.recording.as_ref().unwrap_or(&empty);
    let writers = LineageWriter::by_deployment(report, false);
    let mut tables = RowTables::new(report, &writers);
    let lineage =
        outcome.violations().iter().find_map(|violation| tables.lineage_of_violation(violation));
    let mut sections = tables.sections();
    let plan = if outcome.faults.is_empty() { String::new() } else { outcome.plan.to_json() };
    sections.extend([
        Section::new("checks", "Checks", "").with_labelled(&report.check_lines()),
        Section::of_part("faults", &report.faults_section()),
        recoveries(report),
        Section::of_part("restarts", &report.restarts_section()),
        checkpoints(report, history),
        Section::new("flow", "Throughput and latency", "").with_labelled(&report.metric_lines()),
        components(report),
    ]);
    let data = ChartData::new(report, history, JobData::new(report, &tables));
    let mut page = report.headline();
    page.add(failure::section(&Report { terminal: Terminal::NONE, ..*report }));
    page.extend(
        writers
            .last()
            .filter(|_| outcome.verdict.is_failure())
            .map(|writer| Difference::section(&writer.differences())),
    );
    report.add_footer(&mut page);
    sections.insert(0, Section::of_part("scope", &page.lead));
    let title = format!("{}, seed {}", outcome.scenario, outcome.seed);
    let document = Document::new(title, page, lead(report), sections);
    let values = context! {
        tiles => tiles(report),
        lineage,
        plan,
        omitted => (data.omitted > 0).then(|| plural(data.omitted as u64, "event")),
        legend => legend(report, history),
    };
    player::render(
        document,
        include_str!("../../web/job.html"),
        &SCRIPTS,
        include_str!("../../web/vendor/LICENSES"),
        &data,
        values,
    )
}

fn lead(report: &Report<'_>) -> String {
    let outcome = report.outcome;
    let mut parts = vec![outcome.scenario.clone(), format!("seed {}", outcome.seed)];
    parts.extend(outcome.drew.iter().map(|(choice, label)| format!("{choice} {label}")));
    parts.extend(outcome.bugs.iter().map(|bug| format!("planted bug {bug}")));
    format!(
        "{}; {} of virtual time. Digest {}",
        parts.join(", "),
        words::instant(outcome.ended),
        outcome.digest
    )
}

/// Returns the colours of the timeline by their names in the style sheet, with their meanings.
fn legend(report: &Report<'_>, history: &RunHistory) -> Vec<(&'static str, &'static str)> {
    let mut legend = vec![("restore", "generation starting")];
    if !history.checkpoints.is_empty() {
        legend.extend([
            ("checkpoint", "checkpoint"),
            ("fault", "aborted checkpoint"),
            ("alignment", "barrier alignment"),
        ]);
    }
    if !report.outcome.recoveries.is_empty() {
        legend.extend(PHASE_IDS.into_iter().zip(PHASES.map(|(name, _)| name)));
    }
    legend
}

/// Returns the key figures at the top of the page, each with its caption.
fn tiles(report: &Report<'_>) -> Vec<(String, String)> {
    let outcome = report.outcome;
    let (flow, checkpoints) = (&outcome.flow, &outcome.checkpoints);
    let mut tiles = vec![(count(outcome.input.records), "records".to_string())];
    let mut tile = |number: String, caption: String| tiles.push((number, caption));
    if outcome.input.records >= MIN_RECORDS_FOR_STATS {
        let rate = words::thousandths(flow.records_per_second_milli);
        tile(format!("{rate}/s"), format!("throughput; {} records replayed", count(flow.replayed)));
        let p99 = words::span(flow.latency.p99);
        tile(words::span(flow.latency.p50), format!("latency p50; p99 {p99}"));
        let baseline_lag = count(flow.warm_up_lag);
        tile(
            count(flow.max_lag),
            format!("max lag in records; {baseline_lag} (p99) without faults"),
        );
    }
    if !outcome.faults.is_empty() {
        let effective = outcome.effective_faults();
        tile(format!("{effective} of {}", outcome.faults.len()), "faults took effect".to_string());
    }
    let restarts = words::plural_or_no(outcome.restarts.len() as u64, "restart");
    if let Some(time) = text::format_time(outcome.recovery_time) {
        tile(time, format!("recovery time; {restarts}"));
    } else if !outcome.restarts.is_empty() {
        tile(restarts, "of the job".to_string());
    }
    if checkpoints.triggered > 0 {
        let (completed, triggered) = (count(checkpoints.completed), count(checkpoints.triggered));
        let p50 = words::span(checkpoints.duration.p50);
        tile(format!("{completed} of {triggered}"), format!("checkpoints completed; p50 {p50}"));
    }
    tiles
}

/// Returns the table of recoveries, each with a bar of its phases, scaled to the longest recovery.
fn recoveries(report: &Report<'_>) -> Section {
    let recoveries = &report.outcome.recoveries;
    let longest = recoveries.iter().map(RecoveryFacts::length).max().unwrap_or_default();
    let bar = |recovery: &RecoveryFacts| {
        let phases = recovery.phases().into_iter().zip(PHASES).zip(PHASE_IDS);
        let blocks = phases.map(|((length, (name, _)), id)| {
            let share = length.as_nanos() as f64 * 100.0 / longest.as_nanos().max(1) as f64;
            (
                format!("{name} {}", words::span(length)),
                format!("width:{share:.2}%;background:var(--{id})"),
            )
        });
        TableCell { blocks: blocks.collect(), ..TableCell::new("", "phases") }
    };
    let note = |recovery| TableCell::new(text::restarts_note(recovery, report.outcome), "");
    Section::of_part("recoveries", &report.recoveries_section())
        .with_column("restarts", recoveries.iter().map(note))
        .with_column("phases", recoveries.iter().map(bar))
}

fn checkpoints(report: &Report<'_>, run_history: &RunHistory) -> Section {
    let checkpoint_row = |history: &CheckpointHistory| {
        let end = history.end.map(|(at, _)| at);
        let (result, bytes) = match history.end {
            Some((_, CheckpointEnd::Completed { bytes })) => {
                (TableCell::new("completed", ""), Some(bytes))
            }
            Some((_, CheckpointEnd::Aborted(reason))) => {
                (TableCell::new(reason.text(), "red"), None)
            }
            None => (TableCell::new("in progress", ""), None),
        };
        let topology = report.outcome.old_topology_at(history.triggered).unwrap_or(report.topology);
        let acked = history.parts.iter().filter_map(|part| part.acked.zip(Some(part.task)));
        let cells = [
            history.checkpoint.0.to_string(),
            history.kind.name().to_string(),
            history.generation.0.to_string(),
            words::instant(history.triggered),
            end.map_or("-".to_string(), |at| words::span(at.since(history.triggered))),
            bytes.map_or("-".to_string(), words::bytes),
            acked.clone().count().to_string(),
            acked.max().map_or("-".to_string(), |(_, task)| topology.task_name(task)),
        ];
        let mut row = TableRow::from_iter(cells)
            .zooming(Some([history.triggered, end.unwrap_or(report.outcome.ended)]));
        row.cells.push(result);
        row.data.push(("checkpoint", history.checkpoint.0.into()));
        row
    };
    let facts = &report.outcome.checkpoints;
    let note = format!("{} of {} completed", count(facts.completed), count(facts.triggered));
    let columns = [
        ("id", Right),
        ("kind", Left),
        ("generation", Right),
        ("triggered", Right),
        ("duration", Right),
        ("size", Right),
        ("tasks acknowledged", Right),
        ("slowest task", Left),
        ("result", Left),
    ];
    Section::new("checkpoints", "Checkpoints", &note)
        .with_rows(&columns, run_history.checkpoints.iter().map(checkpoint_row))
}

fn components(report: &Report<'_>) -> Section {
    let note = "wait is an estimate: waiting tuples, divided by the throughput";
    Section::new("components", "Components", note)
        .with_table(&report.components())
        .with_column("busy, by task", report.outcome.components.iter().map(task_load_strip))
}

/// Returns a strip with one block per task of a component, darker for busier tasks.
fn task_load_strip(component: &ComponentFacts) -> TableCell {
    let block = |(number, task): (usize, &LoadFacts)| {
        let share = |ppm: u64| words::percent(ppm.min(1_000_000), 1_000_000);
        let title = format!(
            "{}[{number}]: busy {}, back-pressure {}, {} waiting for {}, {}/s",
            component.component,
            share(task.busy),
            share(task.back_pressured),
            plural(task.waiting, "tuple"),
            words::span(task.wait),
            words::thousandths(task.throughput)
        );
        (title, format!("opacity:{:.2}", 0.08 + 0.92 * task.busy.min(1_000_000) as f64 / 1e6))
    };
    TableCell {
        blocks: component.by_task.iter().enumerate().map(block).collect(),
        ..TableCell::new("", "strip")
    }
}
