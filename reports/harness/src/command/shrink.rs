//! The `shrink` command: reduces a failing case to the smallest run with the same failure.

use std::path::PathBuf;

use stormglass_runner::parallel::Next;
use stormglass_runner::shrink::{ShrinkBudget, ShrinkProgress};

use super::kinds::Kinds;
use super::options::Options;
use crate::campaign::job_count;
use crate::case_file::{self, CaseFile};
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
    /// The case file of a failure
    case: PathBuf,
    /// Maximum number of smaller runs to try
    #[arg(long, value_name = "N", default_value = "1000")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..), help_heading = heading::EXECUTION)]
    runs: u64,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = heading::EXECUTION)]
    jobs: Option<usize>,
    /// Write the shrunk case to this file [default: CASE with .min before its extension]
    #[arg(long = "case", value_name = "FILE", help_heading = heading::OUTPUT)]
    small: Option<PathBuf>,
    /// Print the shrunk case as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

pub(super) fn shrink(args: &ShrinkArgs, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
    let file = CaseFile::read(&args.case)?;
    let budget = ShrinkBudget { runs: args.runs, jobs: job_count(args.jobs) };
    let case = kinds.read_case(&file, options)?;
    let shrunk = case.shrink(&file, budget, &mut show_progress(budget))?;
    let path = args.small.clone().unwrap_or_else(|| case_file::shrunk_path(&args.case));
    let (text, terminal) = (shrunk.case_file()?, Terminal::of_stdout());
    case_file::write(&path, &text)?;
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
