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
use stormglass_studies::campaign::{Next, Shard};
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{Grid, GridAxis};
use stormglass_studies::sweep::{Sweep, SweepRow};
use stormglass_topologies::Registry;

use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::command::{panics, scenario_argument};
use crate::figure::{self, Drawing};
use crate::files::{self, Files};
use crate::shell;
use crate::stderr::note;

mod manifest;
pub mod merge;
mod show;
#[cfg(test)]
mod tests;

use manifest::Manifest;

/// Default number of seeds per cell.
const DEFAULT_SEEDS: u64 = 20;

#[derive(Clone, Debug, Args)]
pub struct SweepArgs {
    /// A .sql script, a .toml scenario, a Flux .yaml file, or a name from `list`
    #[arg(required_unless_present_any = ["figure", "figures"], conflicts_with = "figure")]
    pub scenario: Option<String>,
    /// A shipped figure, with its own scenario, grid and plot (see --figures)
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
    #[arg(long, value_name = "NAME", value_parser = parse_measure, help_heading = "Grid")]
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

fn parse_measure(text: &str) -> Result<Measure, String> {
    Measure::named(text).map_err(|error| format!("{}; {}", error.message, error.help))
}

struct SweepRequest {
    /// Name of the default run folder, also shown in progress lines.
    name: String,
    figure: Option<String>,
    scenario: Scenario,
    files: Files,
    grid: Grid,
    /// Requested axis values, as `KEYS=VALUES`.
    vary: Vec<String>,
    seeds: Range<u64>,
    drawing: Drawing,
}

/// Runs a sweep, writes its files, and returns a summary.
///
/// # Errors
/// If the arguments or a file that they name are invalid, or the run folder cannot be written.
pub fn sweep(args: &SweepArgs, registry: &Registry) -> Result<CommandResult, Error> {
    if args.figures {
        return Ok(CommandResult::new(show::list_figures(), ExitStatus::Holds));
    }
    let request = parse_request(args, registry)?;
    request.drawing.check(&request.grid)?;
    let mut sweep = Sweep::new(&request.scenario, request.grid.clone(), request.seeds.clone())?;
    // An unknown topology is reported before anything runs.
    for cell in &sweep.cells {
        cell.topology(registry)?;
    }
    let manifest = Manifest::new(&request, args.shard)?;
    let path = args.out.clone().or_else(|| args.resume.clone());
    let path = path.unwrap_or_else(|| Path::new(RUNS_FOLDER).join(&request.name));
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
    sweep.recovery_time = <Manifest as folder::Manifest>::read(&path)?.needs_recovery_time();
    if let Some(last) = rows.last() {
        note!("{}: resuming, {} runs already recorded", path.display(), rows.len());
        // Repeat the last stored run, to notice a change of the code since then.
        let number = sweep.run_number(last.cell, last.seed);
        if sweep.run_one(registry, &|name| request.files.load(name), number)? != *last {
            return Err(folder::changed_result::<Manifest>(&StoredRow(last.clone())).into());
        }
    }
    let signal_status = run_missing(args, registry, &sweep, &request, &mut rows, &mut folder)?;
    let _ = panics::take_last();
    let mut result = show::write_results(&manifest, &request.scenario, rows, &path, args.json)?;
    result.exit = signal_status.unwrap_or(result.exit);
    Ok(result)
}

fn parse_request(args: &SweepArgs, registry: &Registry) -> Result<SweepRequest, Diagnostic> {
    for axis in args.vary.iter().flat_map(|text| GridAxis::parse(text)) {
        let mut settings = axis.points.iter().flat_map(|point| &point.settings);
        if settings.any(|setting| setting.secrets != Secrets::default()) {
            let message = format!("`{}` has a secret, which labels would show", axis.name);
            return Err(Diagnostic::new("--vary", message).help("give it with --set"));
        }
    }
    let Some(name) = &args.figure else {
        let name = args.scenario.as_deref().unwrap_or_default();
        let (scenario, files) = files::load_job(name, &args.settings, registry)?;
        let axes = args.vary.iter().map(|text| GridAxis::parse(text));
        let axes = axes.collect::<Result<Vec<_>, _>>()?;
        let drawing = match &args.measure[..] {
            [] if axes.len() == 1 => Drawing::Phases,
            [] => Drawing::Lines { measures: vec![Measure::RecoveryTime], says: None },
            measures => Drawing::Lines { measures: measures.to_vec(), says: None },
        };
        return Ok(SweepRequest {
            name: format!("sweep-{}", scenario.name),
            figure: None,
            scenario,
            files,
            vary: axes.iter().map(GridAxis::to_spec).collect(),
            grid: Grid { axes },
            seeds: args.seeds.clone().unwrap_or(0..DEFAULT_SEEDS),
            drawing,
        });
    };
    let preset = figure::find(name)?;
    let settings =
        Vec::from_iter(preset.set.iter().map(Override::from).chain(args.settings.clone()));
    let (scenario, files) = files::load_job(&preset.scenario, &settings, registry)?;
    Ok(SweepRequest {
        name: preset.name.clone(),
        figure: Some(preset.name.clone()),
        scenario,
        files,
        grid: preset.grid(&args.vary)?,
        vary: args.vary.clone(),
        seeds: args.seeds.clone().unwrap_or(0..preset.seeds),
        drawing: preset.draw,
    })
}

/// Executes the runs that have no row yet. Returns the exit status of a received signal, if any.
fn run_missing(
    args: &SweepArgs,
    registry: &Registry,
    sweep: &Sweep,
    request: &SweepRequest,
    rows: &mut Vec<SweepRow>,
    folder: &mut RunFolder,
) -> Result<Option<ExitStatus>, Error> {
    let recorded: BTreeSet<u64> =
        rows.iter().map(|row| sweep.run_number(row.cell, row.seed)).collect();
    let is_pending = |number: u64| args.shard.contains(number) && !recorded.contains(&number);
    let total = (0..sweep.runs()).filter(|number| is_pending(*number)).count() as u64;
    if total == 0 {
        return Ok(None);
    }
    let signals = Signals::listen();
    let mut progress = Progress::new(&request.name, total);
    let (jobs, mut write_error) = (crate::command::job_count(args.jobs), None);
    sweep.run(registry, &|name| request.files.load(name), jobs, &is_pending, |row| {
        if write_error.is_some() {
            return Next::Stop;
        }
        write_error = folder.append(&StoredRow(row.clone())).err();
        let broken = format!("an invariant at {}", row.at.join(", "));
        progress.record_run(row.seed, false, row.facts.verdict.is_failure().then_some(broken));
        rows.push(row);
        if signals.exit_status().is_some() { Next::Stop } else { Next::Continue }
    })?;
    progress.finish();
    write_error.map_or(Ok(signals.exit_status()), |error| Err(CommandError::from(error).into()))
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

impl SweepRequest {
    /// Returns the command that repeats the sweep.
    fn command(&self) -> String {
        let mut words = vec!["stormglass".to_string(), "sweep".to_string()];
        match &self.figure {
            Some(figure) => words.extend(shell::options("figure", [figure])),
            None => words.push(scenario_argument(&self.scenario, &self.files).to_string()),
        }
        words.extend(shell::options("vary", &self.vary));
        if let (None, Drawing::Lines { measures, .. }) = (&self.figure, &self.drawing) {
            words.extend(shell::options("measure", measures));
        }
        let preset = self.figure.as_ref().and_then(|name| figure::find(name).ok());
        let (_, settings) = self.scenario.origin.text_and_settings().unwrap_or_default();
        let own_settings = settings.iter().skip(preset.map_or(0, |preset| preset.set.len()));
        words.extend(shell::options("set", own_settings));
        words.extend(shell::options("seeds", [format!("{:?}", self.seeds)]));
        Vec::from_iter(words.iter().map(|word| shell::quote(word))).join(" ")
    }
}
