//! `sweep`: runs a scenario over a grid of settings, and writes a figure, tables and a page.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_format::secrets::Secrets;
use stormglass_harness::campaign::folder::{self, FolderRow, RunFolder};
use stormglass_harness::case_file::RUNS_FOLDER;
use stormglass_harness::exit::CommandError;
use stormglass_harness::help::heading;
use stormglass_harness::signals::Signals;
use stormglass_runner::case_header::PROGRAM;
use stormglass_studies::campaign::{Next, Shard};
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{Grid, GridAxis};
use stormglass_studies::sweep::{Sweep, SweepResults, SweepRow, SweepRun};
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::cli::values;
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

mod manifest;
pub mod merge;
pub(super) mod show;
#[cfg(test)]
mod tests;

use manifest::Manifest;
use show::SweepReport;

/// Default number of seeds per cell.
const DEFAULT_SEEDS: u64 = 20;

#[derive(Clone, Debug, Args)]
pub struct SweepArgs {
    /// A .sql script, a .toml scenario, a Flux .yaml file, or a name from `list`
    #[arg(conflicts_with = "figure")]
    pub scenario: Option<String>,
    /// A shipped figure, with its own scenario, grid and plot; `plot` draws it for your job
    #[arg(long, value_name = "NAME", conflicts_with = "measure", help_heading = "Grid")]
    pub figure: Option<String>,
    /// List the shipped figures
    #[arg(long, exclusive = true, help_heading = "Grid")]
    pub figures: bool,
    /// Setting to vary, e.g. state.backend=file,log; may be repeated
    ///
    /// A range is written as checkpoint.interval=500ms..60s:log12. The first setting is the x axis,
    /// the second gives the lines, others give panels. Keys joined by + get the same value. With
    /// --figure, these values replace those of its axis.
    #[arg(long, value_name = "KEYS=VALUES", help_heading = "Grid")]
    pub vary: Vec<String>,
    /// Measure to plot, e.g. useful-work or latency-p95; repeatable [default: recovery-time]
    #[arg(long, value_name = "NAME", value_parser = values::unit::<Measure>, help_heading = "Grid")]
    pub measure: Vec<Measure>,
    /// Seeds of each cell: N, A..B, A..=B or commit:HASH+N [default: 20, or those of the figure]
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    #[arg(help_heading = heading::FAULTS)]
    pub seeds: Option<Range<u64>>,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Write the results into a new run folder
    #[arg(short, long, value_name = "DIR", conflicts_with = "resume")]
    #[arg(help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Resume the sweep in this run folder, or start it there [default: a folder in
    /// stormglass-runs with the name of the figure or scenario]
    #[arg(long, value_name = "DIR", help_heading = heading::EXECUTION, hide_short_help = true)]
    pub resume: Option<PathBuf>,
    /// Run shard K of N, to spread a sweep over machines (see `merge`)
    #[arg(long, value_name = "K/N", default_value = "1/1", hide_default_value = true)]
    #[arg(value_parser = values::shard, help_heading = heading::EXECUTION, hide_short_help = true)]
    pub shard: Shard,
    /// Change a key in all cells, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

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
    let name = args.figure.clone().unwrap_or(format!("sweep-{}", scenario.name));
    let load = |_, file: &str| files.load(file);
    let path = args.out.clone().or_else(|| args.resume.clone());
    let path = path.unwrap_or_else(|| Path::new(RUNS_FOLDER).join(&name));
    let mut rows = Vec::new();
    let mut folder = match &args.out {
        Some(out) => RunFolder::create(out, &manifest)?,
        None => RunFolder::resume(&path, &manifest, |row| {
            rows.push(row.0);
            Ok(())
        })?,
    };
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
                written = folder.append(&StoredRow(run.row.clone()));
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
    let _ = panics::take_last();
    let mut result = report(&manifest, &scenario, rows, &path, args.json);
    result.exit = signals.exit_status().unwrap_or(result.exit);
    Ok(result)
}

pub(super) fn record_progress(progress: &mut Progress, SweepRun { row, outcome, .. }: &SweepRun) {
    let broken = format!("an invariant with {}", row.at.join(", "));
    progress.record_run(
        row.seed,
        outcome.is_vacuous(),
        row.facts.verdict.is_failure().then_some(broken),
    );
}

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
    let (mut job, mut preset_settings) = (args.scenario.clone().unwrap_or_default(), Vec::new());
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
    let saved = files::saved_scenario(&scenario, Kind::of_scenario(&scenario).name())?;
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
        version: folder::VERSION,
        program: PROGRAM.to_string(),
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
