//! Output of a sweep: the files in its folder, and a summary.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Serialize;
use stormglass_format::scenario::Scenario;
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::Grid;
use stormglass_studies::sweep::statistics::Summary;
use stormglass_studies::sweep::{SweepResults, SweepRow};

use super::Manifest;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::figure::{self, Drawing, FigureInput, page, table, work};
use crate::files as disk;
use crate::html::document::{Document, Section};
use crate::page::{self as text_page, Style, Table, Terminal};
use crate::plot::{Plot, png, svg};
use crate::text::words;

pub(super) fn list_figures() -> String {
    let presets = figure::presets();
    let widest = presets.iter().map(|preset| preset.name.len()).max().unwrap_or(0);
    let mut out = format!("{:widest$}  question\n", "figure");
    for preset in presets {
        out += &format!("{:widest$}  {}\n", preset.name, preset.asks);
    }
    out
}

/// Writes the figure's files and returns a summary. Writes nothing if runs are still missing.
pub(super) fn write_results(
    manifest: &Manifest,
    scenario: &Scenario,
    mut rows: Vec<SweepRow>,
    path: &Path,
    json: bool,
) -> Result<CommandResult, Error> {
    let mut seen = BTreeSet::new();
    rows.retain(|row| seen.insert((row.cell, row.seed)));
    let is_broken = rows.iter().any(|row| row.facts.verdict.is_failure());
    let exit = if is_broken { ExitStatus::Broken } else { ExitStatus::Holds };
    let swept = &SweepResults::new(&manifest.grid, rows);
    let missing = manifest.total_runs() - swept.runs();
    if missing > 0 {
        let text = format!(
            "{} of {} runs are in {}; the figure needs all of them: continue with --resume, or \
             `merge` the shards\n",
            words::count(swept.runs()),
            words::count(manifest.total_runs()),
            path.display()
        );
        return Ok(CommandResult::new(text, exit));
    }

    let input = FigureInput { swept, scenario, notes: &footnotes(manifest, scenario, swept) };
    let plot = manifest.drawing.plot(&input);
    let work = (manifest.drawing == Drawing::Work).then(|| work::analyse(&input)).flatten();
    let work = work.as_ref();
    let files = render_files(manifest, swept, &plot, work);
    let written = files.iter().try_for_each(|(name, bytes)| disk::write(&path.join(name), bytes));
    let text = match json {
        true => figure_json(manifest, swept, &plot, work),
        false => terminal_summary(manifest, &input, &plot, work, path),
    };
    let mut result = CommandResult::new(text, exit);
    result.record_write_error(written);
    Ok(result)
}

/// Returns names and contents, which do not depend on the machine.
pub(super) fn render_files(
    manifest: &Manifest,
    swept: &SweepResults,
    plot: &Plot,
    work: Option<&work::MeasuredWork>,
) -> Vec<(&'static str, Vec<u8>)> {
    let preset = manifest.figure.as_ref().and_then(|name| figure::find(name).ok());
    let formulas = Section::new("formulas", "Comparison with the formulas", "")
        .with_text(&work.map_or(String::new(), |work| work.page()));
    let numbers = page::numbers(swept, &measures(&manifest.drawing));
    let document = Document {
        title: plot.title.clone(),
        headline: preset.map_or(plot.title.clone(), |preset| preset.asks),
        command: manifest.command.clone(),
        sections: vec![Section::figure(svg(plot)), formulas, numbers],
        ..Document::default()
    };
    vec![
        ("runs.csv", table::runs_csv(swept).into_bytes()),
        ("points.csv", table::points_csv(swept).into_bytes()),
        ("figure.json", figure_json(manifest, swept, plot, work).into_bytes()),
        ("figure.svg", svg(plot).into_bytes()),
        ("figure.png", png(plot)),
        ("index.html", document.html().into_bytes()),
    ]
}

/// Returns the measures that the figure's table shows.
pub(super) fn measures(drawing: &Drawing) -> Vec<Measure> {
    match drawing {
        Drawing::Work => vec![Measure::UsefulWork, Measure::CheckpointDuration],
        Drawing::Phases => vec![
            Measure::RecoveryTime,
            Measure::Detection,
            Measure::Decision,
            Measure::Restore,
            Measure::Replay,
            Measure::CatchUp,
            Measure::CommitWait,
        ],
        Drawing::Lines { measures, .. } => measures.clone(),
    }
}

pub(super) fn footnotes(
    manifest: &Manifest,
    scenario: &Scenario,
    swept: &SweepResults,
) -> Vec<String> {
    let failed: usize = swept.points.iter().map(|point| point.failed()).sum();
    let verdicts = match failed {
        0 => "all of which hold".to_string(),
        failed => format!("{failed} of which did not hold"),
    };
    let settings_text = words::unless_empty(" with ", &manifest.scenario.settings.join(", "), "");
    let varied = manifest.grid.axes.iter().map(|axis| {
        let labels: Vec<&str> = axis.points.iter().map(|point| point.label.as_str()).collect();
        format!("{}: {}", axis.name, labels.join(", "))
    });
    let mut notes = vec![
        format!(
            "Scenario {}{settings_text}. Seeds {}: {} runs, {verdicts}. {}.",
            manifest.scenario.name,
            manifest.seeds,
            words::count(swept.runs()),
            manifest.program
        ),
        format!(
            "{}. {}",
            varied.collect::<Vec<_>>().join("; "),
            figure::calibration_note(scenario)
        ),
    ];
    notes.extend(unknown_recovery_note(swept));
    notes
}

fn unknown_recovery_note(swept: &SweepResults) -> Option<String> {
    let per_cell = swept.points.iter().filter_map(|point| point.unknown_recoveries());
    let total = per_cell.reduce(|(runs, first), (more, _)| (runs + more, first))?;
    Some(format!("The {}.", crate::text::recovery::unknown_runs_note(total, swept.runs())))
}

#[derive(Serialize)]
struct FigureJson<'a> {
    title: &'a str,
    subtitle: &'a str,
    figure: Option<&'a str>,
    scenario: &'a str,
    settings: &'a [String],
    seeds: &'a str,
    runs: u64,
    command: &'a str,
    grid: &'a Grid,
    points: Vec<PointJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    work: Option<work::UsefulWorkJson>,
}

#[derive(Serialize)]
struct PointJson {
    at: Vec<String>,
    runs: usize,
    failed: usize,
    measures: BTreeMap<&'static str, Summary>,
}

fn figure_json(
    manifest: &Manifest,
    swept: &SweepResults,
    plot: &Plot,
    work: Option<&work::MeasuredWork>,
) -> String {
    let points = swept.points.iter().enumerate().map(|(cell, point)| {
        let summaries =
            Measure::ALL.iter().map(|measure| (measure.name(), point.summary(*measure)));
        PointJson {
            at: swept.grid.labels(cell),
            runs: point.runs.len(),
            failed: point.failed(),
            measures: summaries.filter(|(_, summary)| summary.samples > 0).collect(),
        }
    });
    crate::command::to_json(&FigureJson {
        title: &plot.title,
        subtitle: &plot.subtitle,
        figure: manifest.figure.as_deref(),
        scenario: &manifest.scenario.name,
        settings: &manifest.scenario.settings,
        seeds: &manifest.seeds,
        runs: swept.runs(),
        command: &manifest.command,
        grid: &manifest.grid,
        points: points.collect(),
        work: work.map(work::MeasuredWork::to_json),
    })
}

fn terminal_summary(
    manifest: &Manifest,
    input: &FigureInput<'_>,
    plot: &Plot,
    work: Option<&work::MeasuredWork>,
    path: &Path,
) -> String {
    let swept = input.swept;
    let terminal = Terminal::of_stdout();
    let mut out = terminal.styled(Style::Bold, &plot.title) + "\n\n";
    match work {
        Some(work) => out += &work.page(),
        None => out += &median_table(swept, &measures(&manifest.drawing)),
    }
    let failed: usize = swept.points.iter().map(|point| point.failed()).sum();
    if failed > 0 {
        out += &format!("\n{}\n", words::plural(failed as u64, "run") + " did not hold");
    }
    let notes = match terminal.is_verbose() {
        true => input.notes.to_vec(),
        false => Vec::from_iter(unknown_recovery_note(swept)),
    };
    out.extend(notes.iter().map(|sentence| format!("\n{sentence}\n")));
    out += &format!(
        "\n{} runs; figure.svg, figure.png, index.html, points.csv, runs.csv and figure.json are \
         in {}\n",
        words::count(swept.runs()),
        path.display()
    );
    let lines = out.lines().flat_map(|line| match text_page::columns(line) > terminal.width() {
        true => text_page::wrap(line, terminal.width()),
        false => vec![line.to_string()],
    });
    lines.collect::<Vec<_>>().join("\n") + "\n" + &terminal.rerun("rerun", &manifest.command)
}

/// Renders the median of each measure, one row per cell.
fn median_table(swept: &SweepResults, measures: &[Measure]) -> String {
    let names = swept.grid.axes.iter().map(|axis| axis.name.as_str());
    let header = names.chain(measures.iter().map(|measure| measure.name()));
    let mut table = Table::default().numbers(&Vec::from_iter(header));
    for (cell, point) in swept.points.iter().enumerate() {
        let values = measures
            .iter()
            .map(|&measure| table::median_cell(measure, &point.summary(measure), point));
        table.row(swept.grid.labels(cell).into_iter().chain(values));
    }
    table.render(0, Terminal::NONE)
}
