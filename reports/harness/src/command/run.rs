//! `run`: one run with its verdict. `fault-plan`: the faults of that run.

use std::path::{Path, PathBuf};

use clap::Args;

use super::kinds::Kinds;
use super::options::{Options, OutputOptions, SeedOptions};
use super::output::RunReport;
use crate::case_file::{self, RUNS_FOLDER};
use crate::exit::{CommandResult, ExitStatus};
use crate::help::heading;
use crate::job::{Job, Result, Run};
use crate::shell;

#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// A .sql script, a project, a .jar, a scenario, a Flux file, or a name from `list`
    ///
    /// The default is the job that stormglass.toml describes.
    #[arg(value_name = "JOB")]
    scenario: Option<String>,
    #[command(flatten)]
    seed: SeedOptions,
    /// Write the run as a case file for `replay`
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT, hide_short_help = true)]
    case: Option<PathBuf>,
    #[command(flatten)]
    outputs: OutputOptions,
}

#[derive(Clone, Debug, Args)]
pub struct FaultPlanArgs {
    /// A job, as for `run`
    #[arg(value_name = "JOB")]
    scenario: Option<String>,
    #[command(flatten)]
    seed: SeedOptions,
    /// Print the plan as JSON; that of a cluster can be edited and given to `run --fault-plan`
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

pub(super) fn run(args: &RunArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    let jobs = kinds.open(args.scenario.as_deref().unwrap_or_default(), options)?;
    if let [job] = &jobs[..] {
        return run_job(args, &**job, options);
    }
    let mut all = CommandResult::plain(String::new());
    for job in &jobs {
        let CommandResult { text, exit, notes } = run_job(args, &**job, options)?;
        let gap = if all.text.is_empty() { "" } else { "\n" };
        all.text += &format!("{gap}{}\n{text}", job.heading());
        all.notes += &notes;
        if all.exit == ExitStatus::Holds || exit == ExitStatus::Broken {
            all.exit = exit;
        }
    }
    Ok(all)
}

fn run_job(args: &RunArgs, job: &dyn Job, options: &Options) -> Result<CommandResult> {
    let seed = args.seed.seed;
    report(job, seed, job.case(seed)?.run()?, args.case.clone(), &args.outputs, options)
}

/// Reports the run of a seed. Saves its case at `path`, or at the default path if it has failed.
pub(crate) fn report(
    job: &dyn Job,
    seed: u64,
    run: Box<dyn Run>,
    path: Option<PathBuf>,
    outputs: &OutputOptions,
    options: &Options,
) -> Result<CommandResult> {
    let has_failed = run.header().invariant.is_some();
    let name = case_file::name(job.name(), run.seed().unwrap_or(seed), &options.values("bugs"));
    let path = path.or(has_failed.then(|| Path::new(RUNS_FOLDER).join(name)));
    let mut saved = Ok(());
    if let Some(path) = &path {
        saved = case_file::write(path, &run.case_file()?);
    }
    let command = match &path {
        Some(path) if has_failed && saved.is_ok() && run.is_replayable() => shell::replay(path),
        _ => shell::command(&job.run_arguments(seed)),
    };
    let report = RunReport { name: job.name(), run, command, reproduction: None };
    let mut result = report.finish(outputs)?;
    result.record_write_error(saved);
    Ok(result)
}

pub(super) fn fault_plan(
    args: &FaultPlanArgs,
    kinds: &Kinds,
    options: &Options,
) -> Result<CommandResult> {
    let case = kinds.case(args.scenario.as_deref().unwrap_or_default(), args.seed.seed, options)?;
    Ok(CommandResult::plain(case.describe_plan(args.json)?))
}
