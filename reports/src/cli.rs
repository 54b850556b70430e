//! The command line: arguments, exit codes, and handling of internal errors.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{ErrorKind, Write};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use stormglass_format::problem::Diagnostic;
use stormglass_format::units::Share;
use stormglass_scenarios::campaign::Shard;
use stormglass_scenarios::outcome::Verdict;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

pub use crate::command::advise::AdviseArgs;
pub use crate::command::bugs::BugsArgs;
pub use crate::command::calibrate::CalibrateArgs;
pub use crate::command::catalog::ListArgs;
pub use crate::command::compare::CompareArgs;
pub use crate::command::explain::ExplainArgs;
pub use crate::command::new::NewArgs;
pub use crate::command::pin::PinArgs;
pub use crate::command::shrink::ShrinkArgs;
pub use crate::command::sweep::SweepArgs;
use crate::export::OutputArgs;
use crate::stderr::{self, note};
use crate::{command, page};

#[cfg(test)]
mod tests;
pub(crate) mod values;

/// Exit status of the program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// All invariants hold, or the command checks none.
    Holds,
    /// An invariant is broken, or a threshold is missed.
    Broken,
    /// There is no verdict on at least one run.
    CouldNotJudge,
    /// Invalid arguments or input files.
    Usage,
    /// A bug in this program. Never a verdict on the run.
    Internal,
    /// A file or standard output could not be written.
    Unwritable,
    /// Stopped by Ctrl-C.
    Interrupted,
    /// Stopped by SIGTERM.
    Terminated,
}

impl ExitStatus {
    /// Returns the exit code of the process.
    pub const fn code(self) -> u8 {
        match self {
            ExitStatus::Holds => 0,
            ExitStatus::Broken => 1,
            ExitStatus::CouldNotJudge => 2,
            ExitStatus::Usage => 64,
            ExitStatus::Internal => 70,
            ExitStatus::Unwritable => 74,
            ExitStatus::Interrupted => 130,
            ExitStatus::Terminated => 143,
        }
    }
    /// Returns the exit status for a verdict.
    pub const fn of(verdict: &Verdict) -> ExitStatus {
        match verdict {
            Verdict::Holds => ExitStatus::Holds,
            Verdict::Broken { .. } => ExitStatus::Broken,
            Verdict::CouldNotJudge(_) => ExitStatus::CouldNotJudge,
        }
    }
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandResult {
    /// Text for standard output.
    pub text: String,
    pub exit: ExitStatus,
    /// Text for standard error, printed after `text`.
    pub notes: String,
}

impl CommandResult {
    /// Creates a result without notes.
    pub fn new(text: String, exit: ExitStatus) -> CommandResult {
        CommandResult { text, exit, notes: String::new() }
    }

    /// Records the error, if any, from writing an output. A broken invariant still determines the
    /// exit code.
    pub fn record_write_error(&mut self, result: Result<(), Diagnostic>) {
        if let Err(problem) = result {
            self.notes.push_str(&format!("{problem}\n"));
            if self.exit != ExitStatus::Broken {
                self.exit = ExitStatus::Unwritable;
            }
        }
    }
}

/// Error that prevents a command from producing a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub problem: Box<Diagnostic>,
    pub exit: ExitStatus,
}

impl Error {
    /// Creates the error for an output that could not be written.
    pub fn unwritable(problem: Diagnostic) -> Error {
        Error { problem: Box::new(problem), exit: ExitStatus::Unwritable }
    }
}

impl From<Diagnostic> for Error {
    fn from(problem: Diagnostic) -> Error {
        Error { problem: Box::new(problem), exit: ExitStatus::Usage }
    }
}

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
}

const EXITS: &str = "Exit codes: 0 holds, 1 broken, 2 not judged, 64 usage, 70 internal error, \
                     74 output could not be written";

const CAMPAIGN: &str = "\
Each run ends in one of three verdicts:
  holds       all invariants hold
  broken      an invariant is broken, or a threshold of the scenario is missed: the run is shrunk,
              explained and saved as a case
  not judged  no fault took effect (vacuous), more was lost than a cluster must survive (out of
              budget), or the checkers could not decide

Ctrl-C ends a campaign with the results so far (exit code 130); a second one ends it at once.
For long campaigns build with all optimisations: cargo run --profile campaign -- campaign ...

Exit codes: 0 all hold, 1 broken, 2 not judged or nothing ran, 64 usage, 70 internal error,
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
Example:
  advise --state 20GB --rate 50k/s --bandwidth 10Gbit/s --mtbf 2d

The best interval depends on --standstill. Without it, there are two answers: for an asynchronous
checkpoint, and for one that stops processing until it is complete.

Exit codes: 0 answered, 64 usage, 70 internal error, 74 output could not be written";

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
    /// Show the faults that a seed would inject, without running
    Plan(PlanArgs),
    /// Run a case file again and check that the result is the same to the byte
    Replay(ReplayArgs),
    /// Shrink a failing case to the smallest run that fails for the same reason
    Shrink(ShrinkArgs),
    /// Explain a failing case: its causes, the faults it depends on, and the point of no return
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
    /// Advise on checkpoint interval and heartbeat timeout of a cluster
    #[command(after_help = ADVISE)]
    Advise(AdviseArgs),
    /// Fit a scenario to measured failures of a real cluster
    #[command(after_help = CALIBRATE)]
    Calibrate(CalibrateArgs),
    /// Ask the state of a running topology a query in SQL
    #[command(after_help = SQL)]
    Sql(SqlArgs),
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

/// Arguments of `run`.
#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// A shipped scenario (see `list`), or the path of a .toml file
    pub scenario: String,
    /// Seed of all random choices: decimal, or hexadecimal after 0x
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(allow_negative_numbers = true)]
    pub seed: u64,
    /// Change a key of the scenario, e.g. input.rate=5k/s; entries of lists have numbers, e.g.
    /// fault.1.at=20s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Plant a bug (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    pub bugs: Vec<String>,
    /// Take the seed and the faults from a plan file (see `plan --json`)
    #[arg(long, value_name = "FILE", conflicts_with = "seed")]
    pub plan: Option<PathBuf>,
    /// Write the run as a case file for `replay`
    #[arg(long, value_name = "FILE")]
    pub case: Option<PathBuf>,
    /// Stop with a savepoint halfway through the input and resume with a different parallelism;
    /// may be repeated
    #[arg(long, value_name = "COMPONENT=TASKS", conflicts_with_all = ["plan", "case", "json"])]
    #[arg(conflicts_with_all = ["exports", "html"])]
    pub rescale: Vec<String>,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// Print what the control plane did, event by event
    #[arg(long, conflicts_with = "json")]
    pub timeline: bool,
    /// Other outputs.
    #[command(flatten)]
    pub outputs: OutputArgs,
}

/// Arguments of `plan`.
#[derive(Clone, Debug, Args)]
pub struct PlanArgs {
    /// A shipped scenario (see `list`), or the path of a .toml file
    pub scenario: String,
    /// Seed of all random choices: decimal, or hexadecimal after 0x
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(allow_negative_numbers = true)]
    pub seed: u64,
    /// Change a key of the scenario, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Print the plan as JSON, to edit it and give it to `run --plan`
    #[arg(long)]
    pub json: bool,
}

/// Arguments of `sql`.
#[derive(Clone, Debug, Args)]
pub struct SqlArgs {
    /// A shipped scenario (see `list`), or the path of a .toml file
    pub scenario: String,
    /// SELECT ... FROM ...
    pub query: Option<String>,
    /// Virtual time at which the state is read, e.g. 10s [default: the end]
    #[arg(long, value_name = "TIME", value_parser = values::span)]
    pub at: Option<Span>,
    /// Print each row as a JSON object on a line of its own
    #[arg(long)]
    pub json: bool,
    /// Seed of all random choices: decimal, or hexadecimal after 0x
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(allow_negative_numbers = true)]
    pub seed: u64,
    /// Change a key of the scenario, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
}

/// Arguments of `replay`.
#[derive(Clone, Debug, Args)]
pub struct ReplayArgs {
    /// A case file
    pub case: PathBuf,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
    /// Print what the control plane did, event by event
    #[arg(long, conflicts_with = "json")]
    pub timeline: bool,
    /// Other outputs.
    #[command(flatten)]
    pub outputs: OutputArgs,
}

/// Arguments of `campaign`.
#[derive(Clone, Debug, Args)]
pub struct CampaignArgs {
    /// Shipped scenarios (see `list`), or paths of .toml files [default: the general catalog]
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Seeds of each scenario: N, A..B, A..=B, or commit:HASH+N and day:2026-12-31+N for N seeds
    /// derived from a commit or a date [default: 100, or 10 for the general catalog]
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    pub seeds: Option<Range<u64>>,
    /// Parallel runs [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    pub jobs: Option<usize>,
    /// Write each verdict into a new run folder
    #[arg(short, long, value_name = "DIR", conflicts_with = "resume")]
    pub out: Option<PathBuf>,
    /// Resume the campaign in this run folder, or start it there
    #[arg(long, value_name = "DIR")]
    pub resume: Option<PathBuf>,
    /// Run shard K of N, to spread a campaign over machines (see `merge`)
    #[arg(long, value_name = "K/N", default_value = "1/1", hide_default_value = true)]
    #[arg(value_parser = values::shard)]
    pub shard: Shard,
    /// Start no new runs after this long, e.g. 10m
    #[arg(long, value_name = "TIME", alias = "until", value_parser = values::wall)]
    pub time_limit: Option<Duration>,
    /// Stop after this many broken runs
    #[arg(long, value_name = "N", visible_alias = "fail-fast")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..))]
    pub max_fail: Option<u64>,
    /// Exit with 0 although at most this share of runs could not be judged
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::share)]
    pub max_unjudged: Share,
    /// Do not shrink failures
    #[arg(long)]
    pub no_shrink: bool,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Change a key of each scenario, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub settings: Vec<String>,
    /// Plant a bug in every run (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    pub bugs: Vec<String>,
    /// Show how often each fault hit each protocol phase, and which rare events occurred
    #[arg(long, conflicts_with = "json")]
    pub coverage: bool,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// Arguments of `merge`.
#[derive(Clone, Debug, Args)]
pub struct MergeArgs {
    /// Run folders of one campaign or sweep
    #[arg(required = true, value_name = "DIR")]
    pub folders: Vec<PathBuf>,
    /// Write the merged results into a new run folder
    #[arg(short, long, value_name = "DIR")]
    pub out: PathBuf,
    /// Exit with 0 although at most this share of runs could not be judged
    #[arg(long, value_name = "SHARE", default_value = "5%", value_parser = values::share)]
    pub max_unjudged: Share,
    /// Do not shrink failures
    #[arg(long)]
    pub no_shrink: bool,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE")]
    pub junit: Option<PathBuf>,
    /// Show how often each fault hit each protocol phase, and which rare events occurred
    #[arg(long, conflicts_with = "json")]
    pub coverage: bool,
    /// Print the results as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the program with the arguments of the process.
pub fn main(registry: &Registry) -> ExitCode {
    // A panic in the engine or in a user's component is reported as a verdict. With
    // RUST_BACKTRACE=1 its backtrace is also printed, once per location, even if the run is
    // repeated.
    let (default_hook, printed) = (std::panic::take_hook(), Mutex::new(BTreeSet::new()));
    let backtrace = std::env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    std::panic::set_hook(Box::new(move |info| {
        if !backtrace {
            *LAST_PANIC.lock().unwrap_or_else(|e| e.into_inner()) = Some(info.to_string());
        } else if printed
            .lock()
            .unwrap_or_else(|e| e.into_inner())
            .insert(info.location().map(ToString::to_string))
        {
            default_hook(info);
        }
    }));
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

static LAST_PANIC: Mutex<Option<String>> = Mutex::new(None);

fn report_internal_error() -> ExitStatus {
    let panic = LAST_PANIC.lock().unwrap_or_else(|e| e.into_inner()).take();
    let panic = panic.map_or(String::new(), |panic| format!("\n{panic}"));
    note!(
        "internal error in stormglass: this run has no verdict. Please report it; \
         RUST_BACKTRACE=1 shows a backtrace{panic}"
    );
    ExitStatus::Internal
}

/// Takes the message and location of the last panic.
pub(crate) fn take_last_panic() -> Option<String> {
    LAST_PANIC.lock().unwrap_or_else(|e| e.into_inner()).take()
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
    match execute(&cli.command, registry) {
        Ok(result) => print_result(result),
        Err(Error { problem, exit }) => {
            note!("{}", format_error(&problem));
            exit
        }
    }
}

fn print_result(mut result: CommandResult) -> ExitStatus {
    match std::io::stdout().lock().write_all(result.text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            let path = std::path::Path::new("standard output");
            result.record_write_error(Err(crate::files::unwritable(path, &error)));
        }
        _ => {}
    }
    stderr::write(format_args!("{}", result.notes));
    result.exit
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

/// Runs a command.
///
/// # Errors
/// If the arguments or an input file are invalid, or an output cannot be written.
pub fn execute(command: &CliCommand, registry: &Registry) -> Result<CommandResult, Error> {
    match command {
        CliCommand::Run(args) => command::run::run(args, registry),
        CliCommand::Plan(args) => Ok(command::plan::plan(args, registry)?),
        CliCommand::Sql(args) => Ok(command::sql::sql(args, registry)?),
        CliCommand::Replay(args) => command::replay::replay(args, registry),
        CliCommand::Shrink(args) => command::shrink::shrink(args, registry),
        CliCommand::Explain(args) => Ok(command::explain::explain(args, registry)?),
        CliCommand::Pin(args) => command::pin::pin(args, registry),
        CliCommand::Campaign(args) => command::campaign::campaign(args, registry),
        CliCommand::Merge(args) => command::campaign::merge::merge(args, registry),
        CliCommand::Sweep(args) => command::sweep::sweep(args, registry),
        CliCommand::Compare(args) => command::compare::compare(args, registry),
        CliCommand::Advise(args) => command::advise::advise(args, registry),
        CliCommand::Calibrate(args) => command::calibrate::calibrate(args, registry),
        CliCommand::Bugs(args) => command::bugs::bugs(args),
        CliCommand::New(args) => command::new::new(args),
        CliCommand::Budget => Ok(command::budget::budget()),
        CliCommand::List(args) => Ok(command::catalog::list(args)),
        CliCommand::Schema { observations: false } => Ok(command::catalog::schema(registry)),
        CliCommand::Schema { observations: true } => Ok(command::catalog::observation_schema()),
        CliCommand::Completions { shell } => Ok(command::catalog::completions(*shell)),
    }
}
