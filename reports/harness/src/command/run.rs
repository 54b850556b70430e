//! The `run` command: runs a job with one seed and prints the verdict, or with `--dry-run` prints
//! only the fault plan.

use std::path::{Path, PathBuf};

use clap::Args;

use super::job_reference::JobReference;
use super::kinds::Kinds;
use super::options::{Options, OutputOptions, SeedOptions};
use super::output::RunReport;
use crate::case_file::{self, RUNS_FOLDER};
use crate::exit::{CommandResult, ExitStatus};
use crate::help::heading;
use crate::job::{Job, Result, Run};
use crate::report::obligation::Policy;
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
    /// Print the faults that the seed would inject, without running the job
    ///
    /// With --json, the plan of a simulated cluster can be edited and given to --fault-plan.
    #[arg(long, help_heading = heading::FAULTS)]
    dry_run: bool,
    /// Write the run as a case file for `replay`
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT, hide_short_help = true)]
    case: Option<PathBuf>,
    #[command(flatten)]
    policy: Policy,
    #[command(flatten)]
    outputs: OutputOptions,
}

pub(super) fn run(args: &RunArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    if args.dry_run {
        return dry_run(args, kinds, options);
    }
    let jobs = kinds.open(args.scenario.as_deref().unwrap_or_default(), options)?;
    if let [job] = &jobs[..] {
        return run_job(args, &**job, options);
    }
    // Several jobs: concatenate their reports. The exit status is "failed" if any job failed, and
    // otherwise the first status other than "passed".
    let mut combined = CommandResult::plain(String::new());
    for job in &jobs {
        let CommandResult { text, exit, notes } = run_job(args, &**job, options)?;
        let separator = if combined.text.is_empty() { "" } else { "\n" };
        combined.text += &format!("{separator}{}\n{text}", job.heading());
        combined.notes += &notes;
        if combined.exit == ExitStatus::Passed || exit == ExitStatus::Failed {
            combined.exit = exit;
        }
    }
    Ok(combined)
}

fn run_job(args: &RunArgs, job: &dyn Job, options: &Options) -> Result<CommandResult> {
    let seed = args.seed.seed;
    let reference = JobReference::new(options, &options.job_name(), job.name());
    report(job, &reference, seed, job.case(seed)?.run()?, args.case.clone(), &args.outputs, options)
}

/// Reports the run of a seed. Saves its case at `path`, or at the default path if it has failed.
pub(crate) fn report(
    job: &dyn Job,
    reference: &JobReference,
    seed: u64,
    run: Box<dyn Run>,
    path: Option<PathBuf>,
    outputs: &OutputOptions,
    options: &Options,
) -> Result<CommandResult> {
    let has_failed = run.header().invariant.is_some();
    let name = case_file::name(
        &reference.id.file_stem(),
        run.seed().unwrap_or(seed),
        &options.values("bugs"),
    );
    let path = path.or(has_failed.then(|| Path::new(RUNS_FOLDER).join(name)));
    let mut save_result = Ok(());
    if let Some(path) = &path {
        save_result = reference.write_case(path, &run.case_file()?);
    }
    let command = match &path {
        Some(path) if has_failed && save_result.is_ok() && run.is_replayable() => {
            shell::replay(path)
        }
        _ => shell::command(&job.run_arguments(seed)),
    };
    let report = RunReport { name: &reference.id.in_project(), run, command, reproduction: None };
    let mut result = report.finish(outputs)?;
    result.record_write_error(save_result);
    Ok(result)
}

fn dry_run(args: &RunArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    for given in &options.given {
        let is_output = given.definition.get_help_heading() == Some(heading::OUTPUT);
        if is_output && given.id() != "json" {
            return Err(given.no_effect_on("a dry run"));
        }
    }
    let case = kinds.single(&options.job_name(), options)?.case(args.seed.seed)?;
    Ok(CommandResult::plain(case.describe_plan(args.outputs.json)?))
}
