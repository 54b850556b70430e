//! The `shrink` command: reduces a failing case, or a job and a seed, to the smallest run with the
//! same failure.

use std::path::{Path, PathBuf};

use stormglass_runner::parallel::Next;
use stormglass_runner::shrink::{ShrinkBudget, ShrinkProgress};

use super::explain::case_argument;
use super::guard::{self, FileKind};
use super::kinds::{Kinds, OpenedCase};
use super::options::{Options, RecordedOption, SeedOptions};
use crate::campaign::job_count;
use crate::case_file::{self, RUNS_FOLDER};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::Result;
use crate::progress::StatusLine;
use crate::signals::Signals;
use crate::text::page::Terminal;
use crate::text::words::plural;
use crate::{shell, values};

#[derive(Clone, Debug, clap::Args)]
pub struct ShrinkArgs {
    /// The case file of a failure, or any job that `run` accepts
    #[arg(value_name = "JOB")]
    scenario: Option<String>,
    #[command(flatten)]
    seed: SeedOptions,
    #[command(flatten)]
    recorded: RecordedOption,
    /// Maximum number of smaller runs to try
    #[arg(long, value_name = "N", default_value = "1000")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..), help_heading = heading::EXECUTION)]
    runs: u64,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION)]
    jobs: Option<usize>,
    /// Write the shrunk case to this file [default: the case's name with .min]
    #[arg(long = "case", value_name = "FILE", help_heading = heading::OUTPUT)]
    small: Option<PathBuf>,
    /// Print the shrunk case as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

pub(super) fn shrink(args: &ShrinkArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    let (name, seed) = (args.scenario.as_deref().unwrap_or_default(), args.seed.seed);
    let budget = ShrinkBudget { runs: args.runs, jobs: job_count(args.jobs) };
    let (shrunk, reference, original) = match case_argument(name, options)? {
        Some(file) => {
            if args.small.is_none() {
                guard::check_file(
                    "`shrink`",
                    &case_file::shrunk_path(name.as_ref()),
                    FileKind::Case,
                )?;
            }
            let OpenedCase { case, reference, .. } = kinds.read_case(&file, options)?;
            (case.shrink(&file, budget, &mut show_progress(budget))?, reference, name.into())
        }
        None => kinds.with_failing_seed(name, options, |job, reference| {
            let run = job.rerun(seed)?;
            if run.header().invariant.is_none() {
                let help = "`campaign` finds the seeds that fail";
                return Err(
                    format!("seed {seed} of {} does not fail\nhelp: {help}", job.name()).into()
                );
            }
            let file = case_file::name(&reference.id.file_stem(), seed, &options.values("bugs"));
            let shrunk = run.shrink(budget, &mut show_progress(budget))?;
            Ok((shrunk, reference, Path::new(RUNS_FOLDER).join(file)))
        })?,
    };
    let path = args.small.clone().unwrap_or_else(|| case_file::shrunk_path(&original));
    let (text, terminal) = (shrunk.case_file()?, Terminal::of_stdout());
    reference.write_case(&path, &text)?;
    let text = reference.add_to(&text, "".as_ref());
    let page = shrunk.page(&shell::replay(&path), terminal);
    let mut result =
        CommandResult::new(if args.json { text } else { page.text(terminal) }, page.verdict);
    result.exit = Signals::listen().exit_status().unwrap_or(result.exit);
    Ok(result)
}

/// Returns a callback that shows the progress of shrinking, and stops it after a signal.
pub(crate) fn show_progress(budget: ShrinkBudget) -> impl FnMut(ShrinkProgress) -> Next {
    let (status, signals) = (StatusLine::start(), Signals::listen());
    move |ShrinkProgress { runs, pass, faults }| {
        let faults = plural(faults as u64, "fault");
        status.show(&format!("shrinking  {runs}/{}  {faults}, reducing {pass}", budget.runs));
        if signals.exit_status().is_some() { Next::Stop } else { Next::Continue }
    }
}
