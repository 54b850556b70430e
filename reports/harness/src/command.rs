//! The commands that work for every kind of job. Each is written against [`crate::job`].
//!
//! [`options`] are the parsed command line, to which a [`project_file`] adds its keys. [`kinds`]
//! finds the kind of a path or a file. `output` reports a run, and compares its `snapshot`.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Command, FromArgMatches, Subcommand};

use self::kinds::Kinds;
use self::options::{GlobalOptions, Options};
use crate::campaign::args::MergeArgs;
use crate::exit::{CommandResult, ExitStatus};
use crate::help::ProgramHelp;
use crate::job::Result;
use crate::{campaign, shell, stderr};

mod explain;
pub mod kinds;
pub mod options;
mod output;
mod pin;
pub mod project_file;
pub mod replay;
pub(crate) mod run;
pub(crate) mod shrink;
mod snapshot;

/// The commands that need a simulated cluster. The program `stormglass` has them.
pub const CLUSTER_COMMANDS: [&str; 3] = ["plot", "sweep", "advise"];

#[derive(Clone, Debug, Subcommand)]
pub enum JobCommand {
    /// Run a job once under faults, and check it
    ///
    /// No real broker or database is contacted. The first line of the report is the verdict. The
    /// same seed gives the same run on any machine, except for a command that runs in real time.
    Run(run::RunArgs),
    /// Run a job with many seeds, and save each kind of failure
    ///
    /// A run holds if all invariants hold. It is broken if an invariant is broken or a threshold of
    /// the scenario is missed; it is then shrunk, explained and saved as a case file. A hazard of a
    /// SQL script counts as broken. A run is not judged if no fault took effect, if more was lost
    /// than a cluster must survive, or if the checkers could not decide.
    ///
    /// Ctrl-C ends a campaign with the results so far; a second one ends it at once.
    Campaign(campaign::args::CampaignArgs),
    /// Show the causes of a failure, or follow a record or a key
    Explain(explain::ExplainArgs),
    /// Run a saved case again, and check that it ends the same
    ///
    /// A case file records one run. `run` and `campaign` save one for a failure, and print its
    /// path. With the same build, the result is the same to the byte. A case of another build
    /// is still broken if its invariant breaks.
    Replay(replay::ReplayArgs),
    /// Reduce a case to the smallest run with the same failure
    Shrink(shrink::ShrinkArgs),
    /// Keep a failing case as a regression test
    Pin(pin::PinArgs),
    /// Show the faults that a seed would inject
    FaultPlan(run::FaultPlanArgs),
    /// Merge the results of a campaign or sweep that ran in shards
    Merge(MergeArgs),
}

impl JobCommand {
    /// # Errors
    /// If an argument or a file is invalid, or an output cannot be written.
    pub fn execute(&self, kinds: &Kinds, options: &Options) -> Result<CommandResult> {
        match self {
            JobCommand::Run(args) => run::run(args, kinds, options),
            JobCommand::Campaign(args) => campaign::command::campaign(args, kinds, options),
            JobCommand::Explain(args) => explain::explain(args, kinds, options),
            JobCommand::Replay(args) => replay::replay(args, kinds, options),
            JobCommand::Shrink(args) => shrink::shrink(args, kinds, options),
            JobCommand::Pin(args) => pin::pin(args, kinds, options),
            JobCommand::FaultPlan(args) => run::fault_plan(args, kinds, options),
            JobCommand::Merge(args) => campaign::merge::merge(args, kinds, options),
        }
    }
}

/// Runs the command line of a program that has these commands and no others. `adjust` changes its
/// descriptions and defaults.
pub fn main(kinds: &Kinds, help: Option<&ProgramHelp>, adjust: fn(Command) -> Command) -> ExitCode {
    let root = <GlobalOptions as clap::Args>::augment_args(Command::new("stormglass"));
    let root = JobCommand::augment_subcommands(root).subcommand_required(true);
    let mut root = adjust(kinds.add_options(root.arg_required_else_help(true)));
    if let Some(help) = help {
        root = help.apply(root, &shell::program());
    }
    let error = match parse_and_execute(&root, kinds, Vec::from_iter(std::env::args_os())) {
        Ok(result) => return result.print().code().into(),
        Err(error) => error,
    };
    let status = match error.cause.downcast_ref() {
        Some(error) => print_usage(error),
        None if error.status == ExitStatus::CouldNotJudge => {
            CommandResult { exit: error.status, ..CommandResult::plain(error.text()) }.print()
        }
        None => {
            stderr::write(format_args!("{}", error.text()));
            error.status
        }
    };
    status.code().into()
}

fn parse_and_execute(root: &Command, kinds: &Kinds, words: Vec<OsString>) -> Result<CommandResult> {
    let name = words.get(1).and_then(|word| word.to_str());
    if let Some(name) = name.filter(|name| CLUSTER_COMMANDS.contains(name)) {
        return Err(kinds::needs_cluster(name, kinds.0[0].noun()));
    }
    let options = project_file::expand(Options::parse(root, words)?, root, &[])?;
    options.parsed::<GlobalOptions>()?.apply();
    JobCommand::from_arg_matches(&options.all_matches)?.execute(kinds, &options)
}

/// Prints the help, or a mistake in the arguments.
pub fn print_usage(error: &clap::Error) -> ExitStatus {
    // A request for help is not an error, and neither is a closed pipe.
    let _ = error.print();
    if error.use_stderr() { ExitStatus::Usage } else { ExitStatus::Holds }
}
