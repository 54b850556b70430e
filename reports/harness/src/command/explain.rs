//! The `explain` command: shows the causes of a failure, given a case file or a job and a seed.

use std::path::Path;

use super::kinds::Kinds;
use super::options::{Options, RecordedOption, SeedOptions};
use crate::case_file::{self, CaseFile};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::Result;

#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("recorded", |recorded| recorded.hide_short_help(true)))]
pub struct ExplainArgs {
    /// A case file, or any job that `run` accepts
    #[arg(value_name = "JOB")]
    scenario: Option<String>,
    #[command(flatten)]
    seed: SeedOptions,
    #[command(flatten)]
    recorded: RecordedOption,
    /// Print the explanation as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
}

pub(super) fn explain(
    args: &ExplainArgs,
    kinds: &Kinds,
    options: &Options,
) -> Result<CommandResult> {
    let name = args.scenario.as_deref().unwrap_or_default();
    match case_argument(name, options)? {
        Some(file) => kinds.read_case(&file, options)?.case.explain(args.json),
        None => kinds.with_failing_seed(name, options, |job, _| {
            job.case(args.seed.seed)?.explain(args.json)
        }),
    }
}

/// Reads the case that the argument `name` is, or returns `None` if it names a job.
///
/// # Errors
/// If the case is invalid, or an option does not apply to what `name` is.
pub(super) fn case_argument(name: &str, options: &Options) -> Result<Option<CaseFile>> {
    if !case_file::is_case(Path::new(name)) {
        let recorded = options.given.iter().find(|given| given.id() == "recorded");
        return recorded.map_or(Ok(None), |given| Err(given.no_effect_on("a job")));
    }
    // An option is assumed to change the run unless its help heading says otherwise.
    let changes_run = options.given.iter().any(|given| {
        let harmless = [heading::OUTPUT, heading::GENERAL, heading::EXPLAIN, heading::EXECUTION];
        given.definition.get_help_heading().is_some_and(|heading| !harmless.contains(&heading))
    });
    if changes_run {
        let help = "remove the options that change the run, or name the job instead of the case";
        let message = format!("{name}: a case has its own seed, settings and bugs\nhelp: {help}");
        return Err(message.into());
    }
    Ok(Some(CaseFile::read(Path::new(name))?))
}
