//! `plot`: a sweep whose grid and faults are chosen for the job. `question` adapts shipped figures.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_harness::case_file::RUNS_FOLDER;
use stormglass_harness::help::heading;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Span;
use stormglass_studies::advise::as_vertices;
use stormglass_studies::campaign::Next;
use stormglass_studies::failover::FailoverStudy;
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{Grid, Unit};
use stormglass_studies::sweep::useful_work::FormulaParameters;
use stormglass_studies::sweep::{Sweep, SweepResults, SweepRun};
use stormglass_studies::{failover, trade_off};
use stormglass_topologies::Registry;
use stormglass_verdict::finding::{Finding, Invariant};

use super::advise::numbers::require_positive;
use super::compare::add_run;
use super::failure::{FailureArgs, describe_duration};
use super::sweep::record_progress;
use super::sweep::show::SweepReport;
use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error};
use crate::figure::trade_off::Annotations;
use crate::figure::{self, Drawing};
use crate::plot::quantity;
use crate::text::words::Names;
use crate::{files, shell};

mod question;

/// With more workers than this, fewer seeds run by default, because each run is slow.
const MANY_WORKERS: u16 = 8;
const DEFAULT_MTBF: Span = Span::hours(1);

/// Arguments of `plot`.
#[derive(Clone, Debug, Args)]
pub struct PlotArgs {
    /// A .sql script, a Flink .jar, a .toml scenario, a Flux .yaml file, or a name from `list`
    #[arg(default_value = "", hide_default_value = true)]
    pub scenario: String,
    /// Draw another figure for the job (see `sweep --figures`)
    #[arg(long, value_name = "NAME", help_heading = heading::OUTPUT)]
    pub figure: Option<String>,
    /// Mean time between failures [default: that of the job's `poisson` crashes, or 1h]
    #[arg(long, value_name = "TIME", value_parser = values::span, help_heading = heading::FAULTS)]
    pub mtbf: Option<Span>,
    /// The failure to simulate.
    #[command(flatten)]
    pub failure: FailureArgs,
    /// Seeds of each point: N or A..B [default: 5, or 3 above 8 workers]
    #[arg(short, long, value_parser = values::seeds, help_heading = heading::FAULTS)]
    pub seeds: Option<Range<u64>>,
    /// Change a key of the scenario, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    /// Arguments for a script or a jar.
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION, hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Write the figure, tables and page into a new folder [default: in stormglass-runs]
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
}

/// Runs the `plot` command. Without `--figure`, it plots the trade-off between checkpoint cost and
/// recovery time over the checkpoint interval.
///
/// # Errors
/// If the arguments are invalid, the figure does not apply, or the folder cannot be written.
pub fn plot(args: &PlotArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let (given, inputs) = files::load_job(&args.scenario, &args.settings, registry)?;
    let preset = args.figure.as_deref().map(figure::find).transpose()?;
    let preset = preset.filter(|preset| preset.draw != Drawing::Work);
    // Fail early if the job has no interval to vary.
    if preset.is_none() {
        trade_off::interval_keys(&given)?;
    }
    let stated = FormulaParameters::of(&given).map(|formula| failover::span(formula.mtbf));
    let mtbf = args.mtbf.or(stated).unwrap_or(DEFAULT_MTBF);
    require_positive(&[("--mtbf", mtbf.0, "2d")])?;
    let failure = args.failure.failure(&given)?;
    let jobs = crate::command::job_count(args.jobs);
    let study = FailoverStudy::new(registry, failure, jobs, &|_| {});
    let seeds = args.seeds.clone().unwrap_or(default_seeds(&given));

    let (mut job, mut notes) = (given.clone(), Vec::new());
    let mut findings = Vec::new();
    // Unless the figure needs the job's real code, sweep a model of the job that is measured in one
    // run.
    let needs_code = preset.as_ref().is_some_and(|preset| preset.job.needs.is_some());
    if !needs_code && given.topology.vertices.is_empty() {
        let setup = Setup::new(&Arc::new(job), registry, &|file| inputs.load(file), 0)?;
        let (model, failure) = measure(&setup, registry, &inputs)?;
        job = model;
        if let Some((verdict, text)) = failure {
            findings.push(verdict);
            notes.push(("failed", text));
        }
        let text = "A simplified job with the rates, costs and peak state size measured in one \
                    run; windows and external services are left out.";
        notes.push(("model", text.to_string()));
    }
    if let Some(setting) = failure.assumed_coordinators(&job) {
        job = job.set_all(&[setting])?;
        let text = "High availability is assumed (three coordinators): without it, the job ends.";
        notes.push(("simulated", text.to_string()));
    }
    let (sweep, drawing) = match &preset {
        Some(preset) => {
            (question::sweep(preset, &study, &job, mtbf, seeds, &mut notes)?, preset.draw.clone())
        }
        None => {
            let (sweep, mut annotations) = plan_trade_off(&study, &job, mtbf, seeds)?;
            annotations.settings.push(("your setting", trade_off::interval(&job)));
            notes.push(("assumed", annotations.subtitle.clone()));
            (sweep, Drawing::TradeOff(annotations))
        }
    };
    drawing.check(&sweep.grid)?;
    let figure = args.figure.as_deref().unwrap_or("plot");
    let name = format!("{figure}-{}", files::job_id(&given).file_stem());
    let folder = args.out.clone().unwrap_or(Path::new(RUNS_FOLDER).join(&name));
    crate::command::create_output_folder(&folder)?;
    let words = [
        vec!["plot".to_string(), args.scenario.clone()],
        shell::options("figure", &args.figure),
        shell::options("mtbf", [mtbf]),
        shell::options("failure", [failure.kind.name()]),
        shell::options("down", failure.down),
        shell::options("seeds", [format!("{:?}", sweep.seeds)]),
        shell::options("set", &args.settings),
    ];
    let mut report = SweepReport {
        swept: SweepResults::new(&sweep.grid, []),
        scenario: &given,
        drawing: &drawing,
        figure: args.figure.as_deref(),
        command: &shell::command(&words.concat()),
        notes,
        replays: Vec::new(),
    };
    if preset.is_none() {
        report.swept.show_means();
    }
    let mut progress = Progress::new(&name, sweep.runs());
    let on_run = |run: SweepRun| {
        record_progress(&mut progress, &run);
        add_run(run, &mut report, Some(&folder));
        Next::Continue
    };
    if drawing.needs_recovery_time() {
        study.sweep(&sweep, mtbf, on_run)?;
    } else {
        sweep.run(registry, &|_, file| inputs.load(file), jobs, &|_| true, on_run)?;
    }
    progress.finish();
    let cells = &report.swept.points;
    if cells.iter().any(|cell| cell.summary(Measure::RecoveryTime).p50 > mtbf.as_secs_f64() / 2.0) {
        let text = "The next failure often comes during the longest of these recoveries (--mtbf); \
                    that is not simulated.";
        report.notes.push(("warning", text.into()));
    }
    let is_empty = cells.iter().all(|cell| cell.samples(drawing.measures()[0]).is_empty());
    if is_empty {
        findings.push(Verdict::Inconclusive);
    }
    Ok(report.show(Some(&folder), args.json, &findings))
}

/// Runs a job once, and returns a model of it with any violation of that run, which the model
/// cannot reproduce.
pub(super) fn measure(
    setup: &Setup,
    registry: &Registry,
    inputs: &files::Files,
) -> Result<(Scenario, Option<(Verdict, String)>), Diagnostic> {
    let (model, outcome) = as_vertices(setup.clone(), registry, &|file| inputs.load(file))?;
    // These findings are about the settings, which a study replaces.
    let first = outcome.violations().iter().find(|violation| {
        violation.invariant() != Invariant::Threshold
            && !matches!(violation.finding, Finding::NoCheckpoints { .. })
    });
    let names = Names::new(&setup.scenario, &setup.topology);
    Ok((model, first.map(|first| (first.verdict(), names.finding(&first.finding)))))
}

pub(super) fn default_seeds(job: &Scenario) -> Range<u64> {
    if job.cluster.workers > MANY_WORKERS { 0..3 } else { 0..5 }
}

/// Returns the sweep of a job over its intervals, and the assumptions of its figure.
pub(super) fn plan_trade_off(
    study: &FailoverStudy<'_>,
    job: &Scenario,
    mtbf: Span,
    seeds: Range<u64>,
) -> Result<(Sweep, Annotations), Diagnostic> {
    let assumed = trade_off::assumed_cost(job);
    let job = &job.set_all(assumed.as_slice())?;
    let sweep = Sweep::new(job, Grid { axes: vec![study.intervals(job, mtbf)?] }, seeds)?;
    let (vertex, load) = trade_off::busiest_vertex(job);
    let cost = failover::longest_snapshot(job).as_secs_f64();
    let formula = FormulaParameters { cost, ..trade_off::formula(job, mtbf) };
    let snapshot = failover::snapshot_time(job, vertex).as_secs_f64();
    let elsewhere = match snapshot < formula.cost {
        true => format!(", others for up to {}", quantity(formula.cost, Unit::Seconds)),
        false => String::new(),
    };
    let subtitle = format!(
        "One {} every {} (--mtbf); no other faults, rescales or upgrades. {} The tasks of \
         `{vertex}` have a mean load of {}, and a snapshot blocks them for {}{elsewhere}{}.",
        study.failure.kind.noun(),
        quantity(mtbf.as_secs_f64(), Unit::Seconds),
        describe_duration(&study.failure, job),
        quantity(load, Unit::Share),
        quantity(snapshot, Unit::Seconds),
        if assumed.is_some() { " (a guess)" } else { "" },
    );
    let mut annotations =
        Annotations { subtitle, is_guess: assumed.is_some(), ..Annotations::default() };
    // The formulas of Young and Daly describe a single task, so they apply only if the busiest
    // vertex also has the longest snapshot.
    if job.recovery.takes_checkpoints() && snapshot == formula.cost && assumed.is_none() {
        annotations.formulas =
            vec![("Young at this load", formula.young()), ("Daly", formula.daly())];
    }
    Ok((sweep, annotations))
}
