//! The commands that work for every kind of job, implemented on the traits of [`crate::job`].
//!
//! [`options`] holds the parsed command line, which a [`project_file`] can extend. [`kinds`]
//! determines the job kind of a path or a case file, whose [`job_reference`] leads to today's job.
//! A [`job_id`] tells jobs apart, and the [`guard`] checks the outputs before anything runs.
//! `output` prints the report of a run, and `snapshot` compares the run with stored snapshots.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Command, FromArgMatches, Subcommand};

use self::kinds::Kinds;
use self::options::{GlobalOptions, Options};
use crate::campaign::args::MergeArgs;
use crate::exit::{CommandResult, ExitStatus};
use crate::help::CliHelp;
use crate::job::Result;
use crate::text::page::printable;
use crate::{campaign, shell, stderr};

mod explain;
pub mod guard;
pub mod job_id;
pub mod job_reference;
pub mod kinds;
pub mod options;
mod output;
pub(crate) mod pin;
pub mod project_file;
pub mod regression;
pub mod replay;
pub(crate) mod run;
pub(crate) mod shrink;
mod snapshot;

/// The commands that need a simulated cluster. Only the `stormglass` binary provides them.
pub const CLUSTER_COMMANDS: [&str; 3] = ["plot", "sweep", "advise"];

/// The subcommands that every job kind supports.
#[derive(Clone, Debug, Subcommand)]
pub enum JobCommand {
    /// Run a job once under faults, and check it
    ///
    /// No real broker or database is contacted. The first line of the report is the verdict. The
    /// same seed reproduces the same run on any machine, except for a command that runs in real
    /// time.
    Run(run::RunArgs),
    /// Run a job with many seeds, and save each kind of failure
    ///
    /// A run passes if all invariants hold. It fails if an invariant is violated, a threshold is
    /// missed or a SQL hazard occurs; it is then shrunk, explained and saved as a case file. A run
    /// is inconclusive if no fault took effect, if the faults destroyed more than a cluster must
    /// tolerate, or if the checkers could not decide. So is the campaign, if no run exercised a
    /// fault, an expected result or a threshold that the job declares.
    ///
    /// Ctrl-C stops the campaign and prints the results so far; a second Ctrl-C exits at once.
    Campaign(campaign::args::CampaignArgs),
    /// Show the causes of a failure, or follow a record or a key
    Explain(explain::ExplainArgs),
    /// Run a saved case again, on today's job
    ///
    /// A case file records the seed, faults and input of one run, and names the job's files. `run`
    /// and `campaign` save one for each failure, and print its path. The same job and build
    /// reproduce the run exactly. Once the job is fixed, the case passes.
    Replay(replay::ReplayArgs),
    /// Reduce a case to the smallest run with the same failure
    Shrink(shrink::ShrinkArgs),
    /// Keep a failing case as a regression test
    Pin(pin::PinArgs),
    /// Merge the results of a campaign or sweep that ran in shards
    Merge(MergeArgs),
}

impl JobCommand {
    /// Runs the command.
    ///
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
            JobCommand::Merge(args) => campaign::merge::merge(args, kinds, options),
        }
    }
}

/// Entry point of a binary that offers only these commands. `adjust` can change their help texts
/// and defaults.
pub fn main(kinds: &Kinds, help: Option<&CliHelp>, adjust: fn(Command) -> Command) -> ExitCode {
    let root = <GlobalOptions as clap::Args>::augment_args(Command::new("stormglass"));
    let root = JobCommand::augment_subcommands(root).subcommand_required(true);
    let mut root = adjust(kinds.add_options(root.arg_required_else_help(true)));
    if let Some(help) = help {
        root = help.apply(root, &shell::invocation());
    }
    let error = match parse_and_execute(root, kinds, Vec::from_iter(std::env::args_os())) {
        Ok(result) => return result.print().code().into(),
        Err(error) => error,
    };
    let status = match error.cause.downcast_ref() {
        Some(error) => print_usage(error),
        None if error.status == ExitStatus::Inconclusive => {
            CommandResult { exit: error.status, ..CommandResult::plain(error.text()) }.print()
        }
        None => {
            stderr::write(format_args!("{}", error.text()));
            error.status
        }
    };
    status.code().into()
}

fn parse_and_execute(root: Command, kinds: &Kinds, words: Vec<OsString>) -> Result<CommandResult> {
    let name = words.get(1).and_then(|word| word.to_str());
    if let Some(name) = name.filter(|name| CLUSTER_COMMANDS.contains(name)) {
        return Err(kinds::needs_cluster(name, kinds.0[0].noun()));
    }
    let options = project_file::expand(Options::parse(&root.into(), words)?, &[], &[])?;
    options.parsed::<GlobalOptions>()?.apply();
    let _guard = guard::OutputGuard::new(&options)?;
    JobCommand::from_arg_matches(&options.all_matches)?.execute(kinds, &options)
}

/// Prints the help, or an error in the arguments.
pub fn print_usage(error: &clap::Error) -> ExitStatus {
    let text = error.to_string();
    if printable(&text) == text {
        // A request for help is not an error, and neither is a closed pipe.
        let _ = error.print();
    } else {
        stderr::write(format_args!("{text}"));
    }
    if error.use_stderr() { ExitStatus::Usage } else { ExitStatus::Passed }
}
