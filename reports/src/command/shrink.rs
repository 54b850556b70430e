//! `shrink`: finds the smallest run that fails for the same reason.

use std::path::{Path, PathBuf};

use stormglass_format::problem::Diagnostic;
use stormglass_generators::jobs::GENERATED_SCRIPT;
use stormglass_studies::campaign::Next;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::shrink::{self, ShrinkBudget, ShrinkProgress, ShrunkCase};
use stormglass_topologies::Registry;

use crate::cli::values;
use crate::command::panics;
use crate::command::progress::StatusLine;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::command::signals::Signals;
use crate::files::{self, Files, version};
use crate::page::{Style, Terminal};
use crate::shell;
use crate::summary::{Report, failure};
use crate::text::words::plural;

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
    /// Write the shrunk case to this file [default: CASE with .min before its extension]
    #[arg(long = "case", value_name = "FILE", alias = "out")]
    pub small: Option<PathBuf>,
    /// Print the shrunk case as JSON
    #[arg(long)]
    pub json: bool,
}

/// Shrinks a case.
///
/// # Errors
/// If the case is not a failure, no longer fails, or cannot be written.
pub fn shrink(args: &ShrinkArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let source = args.case.display().to_string();
    let case = files::read_case(&args.case)?;
    let budget = ShrinkBudget { runs: args.runs, jobs: super::job_count(args.jobs) };
    let signals = Signals::listen();
    let shrunk = shrink_with_progress(&case, registry, budget)
        .map_err(|problem| files::with_source(problem, &source))?;
    let out_path = args.small.clone().unwrap_or_else(|| files::shrunk_case_path(&args.case));
    files::write_case(&shrunk.case, &out_path).map_err(Error::unwritable)?;
    let text = match args.json {
        true => shrunk.case.to_json(),
        false => page(&shrunk, &out_path, Terminal::of_stdout()),
    };
    Ok(CommandResult::new(text, signals.exit_status().unwrap_or(ExitStatus::Broken)))
}

/// Shrinks a case and shows the progress. After a signal, returns the smallest case found so far.
///
/// # Errors
/// See [`shrink::shrink`].
pub(super) fn shrink_with_progress(
    case: &Case,
    registry: &Registry,
    budget: ShrinkBudget,
) -> Result<ShrunkCase, Diagnostic> {
    let files = Files::of_case(case);
    let (status, signals) = (StatusLine::start(), Signals::listen());
    let mut shrunk =
        shrink::shrink(case, registry, &|name| files.load(name), budget, &mut |progress| {
            let ShrinkProgress { runs, pass: trying, faults } = progress;
            let faults = plural(faults as u64, "fault");
            status.show(&format!("shrinking  {runs}/{}  {faults}, fewer {trying}", budget.runs));
            if signals.exit_status().is_some() { Next::Stop } else { Next::Continue }
        });
    drop(status);
    // Panics in the engine or in user code are already reported as verdicts.
    let _ = panics::take_last();
    if let Ok(shrunk) = &mut shrunk {
        shrunk.case.program = version::program();
    }
    shrunk
}

/// Renders the shrunk scenario, its failure, and the replay command.
fn page(shrunk: &ShrunkCase, out_path: &Path, terminal: Terminal) -> String {
    let ShrunkCase { case, shrinkage, scenario, topology, outcome, .. } = shrunk;
    let repeat = &shell::replay(out_path);
    let shrunk = Some(*shrinkage);
    let report = Report {
        scenario,
        topology,
        outcome,
        rerun_command: repeat,
        show_timeline: false,
        terminal,
        shrunk,
    };
    // Shrinking changes only a script that was generated.
    let keys = case.scenario.lines().filter(|line| !line.starts_with("scripts."));
    let script = scenario.origin.script().filter(|script| script.file == GENERATED_SCRIPT);
    let keys = keys.chain(script.into_iter().flat_map(|script| script.text().lines()));
    let scenario_text: String = keys.map(|line| format!("  {line}\n")).collect();
    let parts = [
        format!(
            "{} {}\n",
            terminal.styled(Style::Green, "shrunk:"),
            failure::describe_shrinkage(shrinkage)
        ),
        format!("{}{scenario_text}", report.heading("Smallest scenario that fails")),
        report.faults_section(),
        report.operations_section(),
        failure::page(&report),
        report.footer(),
    ];
    let parts: Vec<String> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join("\n")
}
