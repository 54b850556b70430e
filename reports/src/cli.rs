//! The command line: arguments, exit codes, and handling of internal errors.

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
pub use stormglass_harness::campaign::args::MergeArgs;
pub use stormglass_harness::shrink::ShrinkArgs;
pub(crate) use stormglass_harness::values;
use stormglass_multilang::Programs;
use stormglass_topologies::Registry;

pub use crate::command::bugs::BugsArgs;
pub use crate::command::campaign::CampaignArgs;
pub use crate::command::explain::ExplainArgs;
pub use crate::command::flink::check::CheckArgs;
pub use crate::command::flink::import::{ImportArgs, ImportCommand};
pub use crate::command::flink::upgrade::UpgradeArgs;
pub use crate::command::list::ListArgs;
pub use crate::command::new::NewArgs;
use crate::command::panics;
pub use crate::command::pin::PinArgs;
pub use crate::command::plan::PlanArgs;
pub use crate::command::replay::ReplayArgs;
pub use crate::command::result::{CommandResult, Error, ExitStatus};
pub use crate::command::run::RunArgs;
pub use crate::command::sql::SqlArgs;
pub use crate::command::studies::advise::{AdviseArgs, JobNumbers};
pub use crate::command::studies::calibrate::CalibrateArgs;
pub use crate::command::studies::compare::CompareArgs;
pub use crate::command::studies::sweep::SweepArgs;
use crate::files;
use crate::stderr::note;
use crate::{command, page};

pub(crate) mod script;
#[cfg(test)]
mod tests;

pub use script::ScriptArgs;

/// Simulate a stream-processing cluster under faults, check exactly-once, and replay any run from
/// its seed
#[derive(Clone, Debug, Parser)]
#[command(name = "stormglass", version, max_term_width = 100, after_help = EXITS)]
#[command(propagate_version = false)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: CliCommand,
    /// Show no progress
    #[arg(short, long, global = true)]
    pub quiet: bool,
    /// Let a scenario or a case start the programs that it names
    #[arg(long, global = true)]
    pub allow_programs: bool,
}

const EXITS: &str = "Exit codes: 0 holds, 1 broken, 2 not judged, 64 usage, 70 internal error, \
                     74 output could not be written";

const CAMPAIGN: &str = "\
Each run ends in one of these verdicts:
  holds       all invariants hold
  broken      an invariant is broken, or a threshold of the scenario is missed: the run is shrunk,
              explained and saved as a case
  hazard      a SQL script gives other rows than it means, by Flink's design; counts as broken
  not judged  no fault took effect (vacuous), more was lost than a cluster must survive (out of
              budget), or the checkers could not decide

Ctrl-C ends a campaign with the results so far (exit code 130); a second one ends it at once.
For long campaigns build with all optimisations: cargo run --release -- campaign ...

Exit codes: 0 all hold, 1 broken, 2 not judged or nothing ran, 64 usage, 70 internal error,
74 output could not be written";

const CHECK: &str = "\
Exit codes: 0 no hazard that is not allowed, 1 hazard, 2 not judged, 64 usage, 70 internal error,
74 output could not be written";

const COMPARE: &str = "\
What to compare:
  compare word-count --recovery all
  compare word-count --set checkpoint.interval=1s --against checkpoint.interval=10s
  compare ONE.toml OTHER.toml

With each seed, all variants get the same faults: the same processes are struck at the same times.
Each variant must keep the strongest guarantee that its recovery mechanism can keep. All numbers are
medians over the seeds. Of two variants, the differences are taken seed by seed. A difference is
beyond chance if the 95 % confidence interval of its median, by the sign test, does not contain 0.

Exit codes: 0 each variant keeps its guarantee, 1 one does not, 2 too many runs were not judged,
64 usage, 70 internal error, 74 output could not be written";

const ADVISE: &str = "\
Examples:
  advise orders/scenario.toml --mtbf 2d --max-recovery 5min --max-latency 2min
  advise --state 20GB --rate 50k/s --bandwidth 10Gbit/s --mtbf 2d

Exit codes: 0 the advice meets the goals, 1 no settings do, 64 usage, 70 internal error, 74 output
could not be written";

const CALIBRATE: &str = "\
Example:
  calibrate cluster.toml --measured failures.csv --out costs.toml
  sweep cluster.toml --set costs.toml --vary checkpoint.interval=1s..60s:log8

Each line of the table is a failure: ckpt_age_ms is the age of the newest complete checkpoint, and
caught_up_ms the time until outputs were on time again. Other columns change the scenario for their
line: interval_ms, rate, svc_per_subtask (records that a task can process per second), spare, and
any key, such as state.bytes-per-key.

Exit codes: 0 answered, 64 usage, 70 internal error, 74 output could not be written";

const SQL: &str = "\
Example:
  sql word-count 'SELECT word, count FROM count ORDER BY count DESC LIMIT 5' --at 10s

Each component with keys is a table: the columns are its key and its states, as the last
completed checkpoint has them. Each sink is a table of the rows that it has made visible, under any
recovery mechanism; `publish` is the result of `topology.sql`. Without a query, the tables are
listed.

The whole run is judged, also with --at. If the job fails, standard error says why, and the exit
code is that of `run`.";

/// The subcommands.
#[derive(Clone, Debug, Subcommand)]
pub enum CliCommand {
    /// Run a scenario once, check it and report what happened
    Run(RunArgs),
    /// Search for small inputs with which a Flink SQL script gives other rows than it means
    #[command(after_help = CHECK)]
    Check(CheckArgs),
    /// Show the faults that a seed would inject, without running
    Plan(PlanArgs),
    /// Run a case file again and check that the result is the same to the byte
    Replay(ReplayArgs),
    /// Shrink a failing case to the smallest run that fails for the same reason
    Shrink(ShrinkArgs),
    /// Explain a failure by its records and its faults, or follow a record or a key in any run
    Explain(ExplainArgs),
    /// Keep a failing case as a regression test
    Pin(PinArgs),
    /// Run scenarios with many seeds; shrink and explain each kind of failure
    #[command(after_help = CAMPAIGN)]
    Campaign(CampaignArgs),
    /// Merge the run folders of a campaign or sweep that ran in shards
    Merge(MergeArgs),
    /// Run a scenario over a grid of settings and plot the results
    Sweep(SweepArgs),
    /// Compare recovery mechanisms, settings or scenarios under the same faults
    #[command(after_help = COMPARE)]
    Compare(CompareArgs),
    /// Write a scenario for a job that runs on a real cluster
    #[command(subcommand)]
    Import(ImportCommand),
    /// Find the cheapest settings that meet goals for recovery time and latency
    #[command(after_help = ADVISE)]
    Advise(AdviseArgs),
    /// Fit a scenario to measured failures of a real cluster
    #[command(after_help = CALIBRATE)]
    Calibrate(CalibrateArgs),
    /// Query the state of a running topology with SQL
    #[command(after_help = SQL)]
    Sql(SqlArgs),
    /// Show what Flink does with a savepoint when the SQL script of its job changes
    Upgrade(UpgradeArgs),
    /// Check that every planted bug is caught by the expected checker
    Bugs(BugsArgs),
    /// Create a crate with a topology of your own, a scenario and a test
    New(NewArgs),
    /// Show which faults must be tolerated and which are out of scope
    Budget,
    /// List the shipped scenarios, the planted bugs or the faults
    List(ListArgs),
    /// Print the JSON schema of scenario files, for editors
    Schema {
        /// Print the schema of the observations that `--export jsonl=FILE` writes
        #[arg(long)]
        observations: bool,
    },
    /// Print completions for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

/// Runs the program with the arguments of the process.
pub fn main(registry: &Registry) -> ExitCode {
    panics::install_hook();
    ExitCode::from(with_arguments(registry, std::env::args_os()).code())
}

/// Runs the program with the given arguments; the first is the program's name.
pub fn with_arguments(
    registry: &Registry,
    arguments: impl Iterator<Item = OsString>,
) -> ExitStatus {
    catch_unwind(AssertUnwindSafe(|| parse_and_run(registry, arguments)))
        .unwrap_or_else(|_| report_internal_error())
}

fn report_internal_error() -> ExitStatus {
    let panic = panics::take_last().map_or(String::new(), |panic| format!("\n{panic}"));
    note!(
        "internal error in stormglass: this run has no verdict. Please report it; \
         RUST_BACKTRACE=1 shows a backtrace{panic}"
    );
    ExitStatus::Internal
}

fn parse_and_run(registry: &Registry, arguments: impl Iterator<Item = OsString>) -> ExitStatus {
    let cli = match Cli::try_parse_from(arguments) {
        Ok(cli) => cli,
        Err(error) => {
            // A request for help is not an error, and neither is a closed pipe.
            let _ = error.print();
            return if error.use_stderr() { ExitStatus::Usage } else { ExitStatus::Holds };
        }
    };
    if cli.quiet {
        command::progress::set_quiet();
    }
    let allowing = cli.allow_programs.then(|| registry.clone().with_programs(Programs::Allowed));
    match execute(&cli.command, allowing.as_ref().unwrap_or(registry)) {
        Ok(result) => result.print(),
        Err(Error { problem, exit }) => {
            note!("{}", format_error(&problem));
            exit
        }
    }
}

/// Formats an error with long lines wrapped. Quoted source lines are not wrapped.
fn format_error(problem: &Diagnostic) -> String {
    let text = page::printable(&problem.to_string());
    let width = command::progress::terminal_width();
    let lines = text.lines().flat_map(|line| match line.contains(" |") {
        true => vec![line.to_string()],
        false => page::wrap(line, width),
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the arguments for scripts, the named scenarios, and the settings of a command.
fn job_arguments(command: &mut CliCommand) -> Option<(&ScriptArgs, &[String], &mut Vec<Override>)> {
    match command {
        CliCommand::Run(RunArgs { script, scenario, settings, .. })
        | CliCommand::Explain(ExplainArgs { script, scenario, settings, .. })
        | CliCommand::Plan(PlanArgs { script, scenario, settings, .. })
        | CliCommand::Calibrate(CalibrateArgs { script, scenario, settings, .. })
        | CliCommand::Sql(SqlArgs { script, scenario, settings, .. }) => {
            Some((script, std::slice::from_ref(scenario), settings))
        }
        CliCommand::Campaign(CampaignArgs { script, scenarios, settings, .. })
        | CliCommand::Compare(CompareArgs { script, scenarios, settings, .. }) => {
            Some((script, scenarios, settings))
        }
        CliCommand::Advise(AdviseArgs { script, scenario, settings, .. })
        | CliCommand::Sweep(SweepArgs { script, scenario, settings, .. }) => {
            Some((script, scenario.as_slice(), settings))
        }
        _ => None,
    }
}

/// # Errors
/// If the arguments or an input file are invalid, or an output cannot be written.
pub fn execute(command: &CliCommand, registry: &Registry) -> Result<CommandResult, Error> {
    let mut command = command.clone();
    let mut registry = registry.clone();
    if let Some((script, names, settings)) = job_arguments(&mut command) {
        // A script names no program itself, so only the command line and its files can.
        let has_functions = !script.functions.is_empty()
            || settings.iter().any(|setting| setting.starts_with("topology.functions"));
        let may_start = |name: &String| {
            files::flux::is_flux(name) || files::script::is_script(name) && has_functions
        };
        if !names.is_empty() && names.iter().all(may_start) {
            registry = registry.with_programs(Programs::Allowed);
        }
        // Cases and run folders record these arguments as settings.
        script.add_settings(names.first(), settings)?;
    }
    dispatch(&command, &registry)
}

fn dispatch(command: &CliCommand, registry: &Registry) -> Result<CommandResult, Error> {
    match command {
        CliCommand::Run(args) => command::run::run(args, registry),
        CliCommand::Check(args) => command::flink::check::check(args, registry),
        CliCommand::Plan(args) => Ok(command::plan::plan(args, registry)?),
        CliCommand::Sql(args) => Ok(command::sql::sql(args, registry)?),
        CliCommand::Upgrade(args) => Ok(command::flink::upgrade::upgrade(args, registry)?),
        CliCommand::Replay(args) => command::replay::replay(args, registry),
        CliCommand::Shrink(args) => command::shrink::shrink(args, registry),
        CliCommand::Explain(args) => Ok(command::explain::explain(args, registry)?),
        CliCommand::Pin(args) => command::pin::pin(args, registry),
        CliCommand::Campaign(args) => command::campaign::campaign(args, registry),
        CliCommand::Merge(args) => command::campaign::merge(args, registry),
        CliCommand::Sweep(args) => command::studies::sweep::sweep(args, registry),
        CliCommand::Compare(args) => command::studies::compare::compare(args, registry),
        CliCommand::Import(ImportCommand::Flink(args)) => {
            command::flink::import::import(args, registry)
        }
        CliCommand::Advise(args) => command::studies::advise::advise(args, registry),
        CliCommand::Calibrate(args) => command::studies::calibrate::calibrate(args, registry),
        CliCommand::Bugs(args) => command::bugs::bugs(args),
        CliCommand::New(args) => command::new::new(args),
        CliCommand::Budget => Ok(command::budget::budget()),
        CliCommand::List(args) => Ok(command::list::list(args)),
        CliCommand::Schema { observations: false } => Ok(command::list::schema(registry)),
        CliCommand::Schema { observations: true } => Ok(command::list::observation_schema()),
        CliCommand::Completions { shell } => Ok(command::list::completions(*shell)),
    }
}
