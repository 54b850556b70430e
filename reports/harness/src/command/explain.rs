//! The `explain` command: shows the causes of a failure, given a case file or a job and a seed.

use std::path::Path;

use super::kinds::Kinds;
use super::options::{Options, SeedOptions};
use crate::case_file::{self, CaseFile};
use crate::exit::CommandResult;
use crate::help::heading;
use crate::job::Result;

#[derive(Clone, Debug, clap::Args)]
pub struct ExplainArgs {
    /// A case file, or any job that `run` accepts
    #[arg(value_name = "JOB")]
    scenario: Option<String>,
    #[command(flatten)]
    seed: SeedOptions,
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
    if !case_file::is_case(Path::new(name)) {
        return kinds.case(name, args.seed.seed, options)?.explain(args.json);
    }
    // An option is assumed to change the run unless its help heading says otherwise.
    let changes_run = options.given.iter().any(|given| {
        let heading = given.definition.get_help_heading();
        !matches!(heading, None | Some(heading::OUTPUT | heading::GENERAL | heading::EXPLAIN))
    });
    if changes_run {
        let help = "remove the options that change the run, or name the job instead of the case";
        let message = format!("{name}: a case has its own seed, settings and bugs\nhelp: {help}");
        return Err(message.into());
    }
    kinds.read_case(&CaseFile::read(Path::new(name))?, options)?.explain(args.json)
}
