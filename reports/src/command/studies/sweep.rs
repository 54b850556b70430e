//! `sweep`: runs a scenario over a grid of settings, and writes a figure, tables and a page.
//!
//! Each combination of settings is a *cell*, which runs with every seed. A *row* is the result of
//! one run. Rows are stored in a run folder, so that a sweep can be resumed or split into shards.

use std::collections::BTreeSet;
use std::path::Path;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_format::secrets::Secrets;
use stormglass_harness::campaign::folder::{self, FolderRow, RunFolder};
use stormglass_harness::case_file::{BUILD, RUNS_FOLDER};
use stormglass_harness::exit::CommandError;
use stormglass_harness::signals::Signals;
use stormglass_runner::stored::Format;
use stormglass_studies::campaign::Next;
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{Grid, GridAxis};
use stormglass_studies::sweep::{Sweep, SweepResults, SweepRow, SweepRun};
use stormglass_topologies::Registry;

use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error};
use crate::command::{panics, scenario_argument};
use crate::figure::{self, Drawing};
use crate::files::{self, Files};
use crate::kinds::classify::Kind;
use crate::page::Terminal;
use crate::shell;
use crate::stderr::note;
use crate::text::words::count;

pub(super) mod args;
mod manifest;
pub mod merge;
pub(super) mod show;
#[cfg(test)]
mod tests;

pub use args::SweepArgs;
use manifest::Manifest;
use show::SweepReport;

/// Default number of seeds per cell.
const DEFAULT_SEEDS: u64 = 20;

/// Runs a sweep, writes its files, and returns a summary.
///
/// # Errors
/// If the arguments or a file that they name are invalid, or the run folder cannot be written.
pub fn sweep(args: &SweepArgs, registry: &Registry) -> Result<CommandResult, Error> {
    if args.figures {
        return Ok(CommandResult::plain(show::list_figures()));
    }
    let (manifest, scenario, files) = parse_request(args, registry)?;
    manifest.drawing.check(&manifest.grid)?;
    let mut sweep = Sweep::new(&scenario, manifest.grid.clone(), manifest.seeds())?;
    // An unknown topology is reported before anything runs.
    for cell in &sweep.cells {
        cell.scenario.topology(registry)?;
    }
    let name =
        args.figure.clone().unwrap_or(format!("sweep-{}", files::job_id(&scenario).file_stem()));
    let load = |_, file: &str| files.load(file);
    let path = args.out.clone().or_else(|| args.resume.clone());
    let path = path.unwrap_or_else(|| Path::new(RUNS_FOLDER).join(&name));
    let mut rows = Vec::new();
    let mut folder = match &args.out {
        Some(out) => RunFolder::create(out, &manifest)?,
        None => RunFolder::resume(&path, &manifest)?,
    };
    let complete_bytes = folder::read_rows(&path, |StoredRow(row), _| {
        rows.push(row);
        Ok(())
    })?;
    folder.rows.truncate(complete_bytes).map_err(CommandError::from)?;
    manifest.check_rows(&rows, &path)?;
    // Keep measuring as the folder's original request did, so that all rows are comparable.
    sweep.recovery_time =
        <Manifest as folder::Manifest>::read(&path)?.drawing.needs_recovery_time();
    if let Some(last) = rows.last() {
        note!("{}: resuming, {} runs already recorded", path.display(), rows.len());
        // Repeat the last stored run, to notice a change of the code since then.
        let number = sweep.run_number(last.cell, last.seed);
        if sweep.run_batch(registry, &load, number)?[0].row != *last {
            return Err(folder::changed_result::<Manifest>(&StoredRow(last.clone())).into());
        }
    }
    let recorded = BTreeSet::from_iter(rows.iter().map(|row| sweep.run_number(row.cell, row.seed)));
    let is_pending = |number: u64| args.shard.contains(number) && !recorded.contains(&number);
    let pending = (0..sweep.runs()).filter(|number| is_pending(*number)).count() as u64;
    let signals = Signals::listen();
    if pending > 0 {
        let (mut progress, mut written) = (Progress::new(&name, pending), Ok(()));
        sweep.run(registry, &load, crate::command::job_count(args.jobs), &is_pending, |run| {
            if written.is_ok() {
                written = folder.rows.append(&StoredRow(run.row.clone()));
            }
            record_progress(&mut progress, &run);
            rows.push(run.row);
            if written.is_err() || signals.exit_status().is_some() {
                Next::Stop
            } else {
                Next::Continue
            }
        })?;
        progress.finish();
        written.map_err(CommandError::from)?;
    }
    // Panics during the runs are already reported as verdicts.
    let _ = panics::take_last();
    let mut result = report(&manifest, &scenario, rows, &path, args.json);
    result.exit = signals.exit_status().unwrap_or(result.exit);
    Ok(result)
}

pub(super) fn record_progress(progress: &mut Progress, SweepRun { row, outcome, .. }: &SweepRun) {
    let violated = format!("invariant violated with {}", row.at.join(", "));
    progress.record_run(
        row.seed,
        outcome.is_vacuous(),
        row.facts.verdict.is_failure().then_some(violated),
    );
}

/// Builds the grid and loads the job, from a shipped figure or from `--vary`. Returns them with the
/// manifest of the run folder.
fn parse_request(
    args: &SweepArgs,
    registry: &Registry,
) -> Result<(Manifest, Scenario, Files), Diagnostic> {
    let mut axes = Vec::new();
    for text in &args.vary {
        let axis = GridAxis::parse(text)?;
        let mut settings = axis.points.iter().flat_map(|point| &point.settings);
        if settings.any(|setting| setting.secrets != Secrets::default()) {
            let message = format!("`{}` has a secret, which labels would show", axis.name);
            return Err(Diagnostic::new("--vary", message).help("give it with --set"));
        }
        axes.push(axis);
    }
    let mut drawing = match &args.measure[..] {
        [] if axes.len() == 1 => Drawing::Phases,
        [] => Drawing::Lines { measures: vec![Measure::RecoveryTime], says: None },
        measures => Drawing::Lines { measures: measures.to_vec(), says: None },
    };
    let (mut grid, mut seeds) = (Grid { axes }, DEFAULT_SEEDS);
    let (mut job, mut preset_settings) =
        (args.scenarios.first().cloned().unwrap_or_default(), Vec::new());
    if let Some(name) = &args.figure {
        let preset = figure::find(name)?;
        grid = preset.grid(&args.vary)?;
        preset_settings.extend(preset.set.iter().map(Override::from));
        (job, seeds, drawing) = (preset.scenario, preset.seeds, preset.draw);
    } else if job.is_empty() {
        return Err(Diagnostic::new("sweep", "no job is named").help("name one, or give --figure"));
    }
    let settings = [&preset_settings[..], &args.settings].concat();
    let (scenario, files) = files::load_job(&job, &settings, registry)?;
    let saved =
        files::fingerprints::saved_scenario(&scenario, Kind::of_scenario(&scenario).name())?;
    let seeds = format!("{:?}", args.seeds.clone().unwrap_or(0..seeds));

    let mut words = shell::options("figure", &args.figure);
    if args.figure.is_none() {
        words.push(scenario_argument(&scenario, &files).to_string());
    }
    words.extend(shell::options("vary", &args.vary));
    words.extend(shell::options("measure", &args.measure));
    words.extend(shell::options("set", saved.settings.iter().skip(preset_settings.len())));
    let words = Vec::from_iter(words.iter().map(|word| shell::quote(word))).join(" ");
    let manifest = Manifest {
        version: Format::RunFolder.version(),
        program: BUILD.clone(),
        figure: args.figure.clone(),
        scenario: saved,
        command: format!("stormglass sweep {words} --seeds {seeds}"),
        shard: args.shard.to_string(),
        grid,
        seeds,
        drawing,
    };
    Ok((manifest, scenario, files))
}

/// Writes the figure's files and returns a summary. Writes nothing if runs are still missing.
fn report(
    manifest: &Manifest,
    scenario: &Scenario,
    mut rows: Vec<SweepRow>,
    path: &Path,
    is_json: bool,
) -> CommandResult {
    let Manifest { grid, drawing, command, .. } = manifest;
    let mut seen = BTreeSet::new();
    rows.retain(|row| seen.insert((row.cell, row.seed)));
    let (swept, seeds) = (SweepResults::new(grid, rows), manifest.seeds());
    let total = grid.cells() as u64 * (seeds.end - seeds.start);
    if swept.runs() < total {
        let text = format!(
            "{} of {} runs are in {}; the figure needs all of them: continue with --resume, or \
             `merge` the shards",
            count(swept.runs()),
            count(total),
            path.display()
        );
        let page = show::headline(&swept, &text, &[]);
        return CommandResult::new(page.text(Terminal::of_stdout()), page.verdict);
    }
    let figure = manifest.figure.as_deref();
    let report = SweepReport {
        swept,
        scenario,
        drawing,
        figure,
        command,
        notes: Vec::new(),
        replays: Vec::new(),
    };
    let mut result = report.show(Some(path), is_json, &[]);
    if !is_json {
        result.text += &Terminal::of_stdout().rerun("rerun", command);
    }
    result
}

/// A row in the run folder.
#[derive(serde::Serialize, serde::Deserialize)]
struct StoredRow(SweepRow);

impl FolderRow for StoredRow {
    fn run_key(&self) -> (String, u64) {
        (self.0.at.join(", "), self.0.seed)
    }

    fn position(&self) -> usize {
        self.0.cell
    }
}
