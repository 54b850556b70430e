//! `shrink`: the smallest run that fails for the same reason.

use std::path::{Path, PathBuf};

use stormglass_format::problem::Problem;
use stormglass_scenarios::campaign::Next;
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::failure::shrink;
use stormglass_scenarios::failure::shrink::{Budget, Progress, Shrunk};
use stormglass_topologies::Registry;

use crate::cli::{self, CommandResult, Error, ExitStatus, values};
use crate::command::progress::Status;
use crate::command::signals::Signals;
use crate::files::{self, Files};
use crate::page::{Style, Terminal};
use crate::summary::Report;
use crate::words::plural;
use crate::{failure, shell, version};

/// Arguments of `shrink`.
#[derive(Clone, Debug, clap::Args)]
pub struct ShrinkArgs {
    /// The case file of a failure
    pub case: PathBuf,
    /// Maximum number of smaller runs to try
    #[arg(long, value_name = "N", default_value = "1000")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: u64,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
    /// Write the small case to this file [default: CASE with .min before its ending]
    #[arg(long = "case", value_name = "FILE", alias = "out")]
    pub small: Option<PathBuf>,
    /// Print the small case as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shrinks a case.
///
/// # Errors
/// If it is not the case of a failure, does not fail any more, or cannot be written.
pub fn shrink(args: &ShrinkArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let source = args.case.display().to_string();
    let case = files::case(&args.case)?;
    let budget = Budget { runs: args.runs, jobs: super::jobs(args.jobs) };
    let signals = Signals::listen();
    let shrunk =
        smallest(&case, registry, budget).map_err(|problem| files::of(problem, &source))?;
    let out = args.small.clone().unwrap_or_else(|| files::small(&args.case));
    files::write_case(&shrunk.case, &out).map_err(Error::unwritable)?;
    let text = match args.json {
        true => shrunk.case.to_json(),
        false => page(&shrunk, &out, Terminal::of_stdout()),
    };
    Ok(CommandResult::new(text, signals.exit().unwrap_or(ExitStatus::Broken)))
}

/// Shrinks a case, and shows the progress. After a signal it returns the smallest case so far.
///
/// # Errors
/// As [`shrink::shrink`].
pub(super) fn smallest(
    case: &Case,
    registry: &Registry,
    budget: Budget,
) -> Result<Shrunk, Problem> {
    let files = Files::of_case(case);
    let (status, signals) = (Status::new(), Signals::listen());
    let mut shrunk = shrink::shrink(case, registry, &|name| files.load(name), budget, &mut |now| {
        let Progress { runs, trying, faults } = now;
        let faults = plural(faults as u64, "fault");
        status.show(&format!("shrinking  {runs}/{}  {faults}, fewer {trying}", budget.runs));
        if signals.exit().is_some() { Next::Stop } else { Next::Continue }
    });
    drop(status);
    // Panics of the engine or of user code are verdicts, and reported as such.
    let _ = cli::last_panic();
    if let Ok(shrunk) = &mut shrunk {
        shrunk.case.program = version::program();
    }
    shrunk
}

/// The remaining scenario, why it fails, and how to repeat it.
fn page(shrunk: &Shrunk, out: &Path, terminal: Terminal) -> String {
    let Shrunk { case, shrinkage, scenario, topology, outcome, .. } = shrunk;
    let repeat = &shell::replay(out);
    let shrunk = Some(*shrinkage);
    let report = Report { scenario, topology, outcome, repeat, timeline: false, terminal, shrunk };
    let left: String = case.scenario.lines().map(|line| format!("  {line}\n")).collect();
    let parts = [
        format!("{} {}\n", terminal.text(Style::Green, "shrunk:"), failure::shrunk(shrinkage)),
        format!("{}{left}", report.heading("Smallest scenario that fails")),
        report.disturbed(),
        report.asked(),
        failure::page(&report),
        report.tail(),
    ];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join("\n")
}
