//! The command line: arguments, exit codes, and handling of internal errors.

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;

use clap::{Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::command::kinds::{Kinds, needs_cluster};
use stormglass_harness::command::options::{GlobalOptions, Options};
use stormglass_harness::command::{JobCommand, print_usage, project_file};
use stormglass_harness::exit::CommandError;
use stormglass_harness::help::heading;
pub(crate) use stormglass_harness::values;
use stormglass_topologies::Registry;

pub use crate::command::flink::check::CheckArgs;
pub use crate::command::flink::import::{ImportArgs, ImportCommand};
pub use crate::command::flink::review::ReviewArgs;
pub use crate::command::flink::survey::SurveyArgs;
pub use crate::command::flink::upgrade::UpgradeArgs;
pub use crate::command::list::ListArgs;
pub use crate::command::new::NewArgs;
use crate::command::panics;
pub use crate::command::query_state::QueryStateArgs;
pub use crate::command::result::{CommandResult, Error, ExitStatus};
pub use crate::command::studies::advise::{AdviseArgs, JobNumbers};
pub use crate::command::studies::calibrate::CalibrateArgs;
pub use crate::command::studies::compare::CompareArgs;
pub use crate::command::studies::plot::PlotArgs;
use crate::command::studies::sweep;
pub use crate::command::studies::sweep::SweepArgs;
use crate::files::project::{Checkout, KEYS};
use crate::kinds::classify::Classifier;
use crate::stderr::note;
use crate::{command, kinds, page, shell};

mod help;
pub(crate) mod jar;
mod manual;
pub(crate) mod program;
pub(crate) mod project;
mod rerun;
pub(crate) mod script;
mod secrets;
#[cfg(test)]
mod tests;

pub use help::HELP;
pub use help::usage;
pub use jar::JarArgs;
pub use manual::ManualArgs;
pub use program::ProgramArgs;
pub use project::ProjectArgs;
pub use script::ScriptArgs;

/// Test Flink SQL scripts and other streaming jobs under simulated failures
///
/// Stormglass simulates a whole cluster in one process, injects crashes and faults of networks,
/// disks and clocks, and checks that every record counts exactly once. Any run can be repeated from
/// its seed.
#[derive(Clone, Debug, Parser)]
#[command(name = "stormglass", version)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: CliCommand,
    #[command(flatten)]
    pub global: GlobalOptions,
    /// Run scripts and jars on the Flink in this folder
    ///
    /// `auto` takes FLINK_HOME, or the Flink of PyFlink, as a jar does by default. Without the
    /// option, a script runs on the built-in engine.
    #[arg(long, global = true, value_name = "DIR")]
    #[arg(help_heading = heading::GENERAL, hide_short_help = true)]
    pub flink: Option<PathBuf>,
}

/// The subcommands. Each has its group and its examples in [`HELP`].
#[derive(Clone, Debug, Subcommand)]
pub enum CliCommand {
    #[command(flatten)]
    Job(JobCommand),
    /// Find inputs for which a Flink SQL script gives wrong rows
    ///
    /// A hazard is a way in which Flink, by design and without an error, gives other rows than the
    /// script means: for example, because state has expired. The command searches for a few rows
    /// that show each hazard, and tries a remedy. It fails if it finds a hazard that is not
    /// allowed. With --flink, the cases also run on that Flink, and show its defects.
    Check(CheckArgs),
    /// Check that a changed script or jar starts from a savepoint
    ///
    /// The old script runs until a savepoint, and the new one starts from it. The report says
    /// whether Flink restores the state, and whether the results are right afterwards. No real job
    /// is changed.
    Upgrade(UpgradeArgs),
    /// Review a change: its rows, savepoint, hazards and state
    ///
    /// The old version is another script or project, or a revision of git. The command fails if the
    /// change can break the job, its state or its readers, or adds a hazard. Changed rows alone do
    /// not fail it. An edit whose effect no row shows is not judged.
    Review(ReviewArgs),
    /// List what a Flink jar needs, and write a scenario for it
    ///
    /// Trial runs find the sources and sinks that need a stand-in, and sample records that the job
    /// takes. For job.jar, the command writes job.toml and the folder job-samples.
    Survey(SurveyArgs),
    /// Create a project with tests: SQL, Java, Python or Rust
    New(NewArgs),
    /// Write a scenario for a job that runs on a real cluster
    #[command(subcommand)]
    Import(ImportCommand),
    /// Plot cost and recovery time by checkpoint interval
    ///
    /// The intervals and failures are chosen for the job. The report says what was assumed.
    Plot(PlotArgs),
    /// Find settings that meet goals for recovery time and latency
    ///
    /// Of the settings that meet the goals, the cheapest are advised. The command fails if there
    /// are none.
    Advise(AdviseArgs),
    /// Compare settings, mechanisms or jobs under the same faults
    ///
    /// With each seed, all variants get the same faults: the same processes are struck at the same
    /// times. The command fails unless each variant keeps the strongest guarantee that its recovery
    /// mechanism can keep.
    ///
    /// All numbers are medians over the seeds. Of two variants, the differences are taken seed by
    /// seed. A difference is beyond chance if the 95 % confidence interval of its median, by the
    /// sign test, does not contain 0.
    Compare(CompareArgs),
    /// Run a job over a grid of settings, and plot the results
    Sweep(SweepArgs),
    /// Fit a scenario to measured failures of a real cluster
    ///
    /// Each line of the table is a failure: `ckpt_age_ms` is the age of the newest complete
    /// checkpoint, and `caught_up_ms` the time until outputs were on time again. Other columns
    /// change the scenario for their line: `interval_ms`, `rate`, `svc_per_subtask` (records that a
    /// task can process per second), `spare`, and any key, such as `state.bytes-per-key`.
    Calibrate(CalibrateArgs),
    /// List the shipped scenarios, the faults or the planted bugs
    List(ListArgs),
    /// Query the state and the sinks of a simulated job with SELECT
    ///
    /// Each component with keys is a table: the columns are its key and its states, as the last
    /// completed checkpoint has them. Each sink is a table of the rows that it has made visible,
    /// under any recovery mechanism; `publish` is the result of `topology.sql`.
    ///
    /// The whole run is judged, also with `--at`. If the job fails, standard error says why, and
    /// the exit code is that of `run`.
    QueryState(QueryStateArgs),
    /// Show which faults a cluster must tolerate
    FaultBudget,
    /// Print the JSON schema of scenario files, for editors
    Schema {
        /// Print the schema of the observations that `--export jsonl=FILE` writes
        #[arg(long, help_heading = heading::OUTPUT)]
        observations: bool,
    },
    /// Print completions for a shell
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page, for `man`
    Manual(ManualArgs),
}

/// Returns the commands with the options of all kinds of job.
pub(crate) fn with_all_options() -> Command {
    kinds::all(&Registry::default(), &Rc::default()).add_options(Cli::command())
}

/// Returns the whole command line of a program with this name, to generate documents from it.
pub fn definition(name: &str) -> Command {
    let root = with_all_options().bin_name(name).display_name(name).disable_help_subcommand(true);
    let mut root = HELP.apply(root, name).term_width(page::WIDTH);
    root.build();
    root
}

/// Parses a command line, and adds the keys of its project file.
fn parse(kinds: &Kinds, arguments: Vec<OsString>) -> Result<Options, CommandError> {
    let root = HELP.apply(kinds.add_options(Cli::command()), &shell::program());
    let options = project_file::expand(Options::parse(&root, arguments)?, &root, &KEYS)?;
    if let Some(file) = options.file.as_ref().filter(|_| !options.is_given("allow_programs")) {
        let (folder, checkout) = (file.parent().unwrap_or(file), Checkout::default());
        let help = "copy it there, name it on the command line, or add --allow-programs";
        let confine = |path: &String| checkout.confine(folder, path).map_err(|why| why.help(help));
        for path in &options.file_paths {
            confine(path)?;
            checkout.walk(path.as_ref(), &[]).iter().flatten().try_for_each(confine)?;
        }
    }
    secrets::hide(options, &root)
}

/// Runs the program with the arguments of the process, which should exit afterwards.
pub fn main(registry: &Registry) -> ExitCode {
    panics::install_hook();
    ExitCode::from(run_catching_panics(registry, std::env::args_os(), true).code())
}

/// Runs the program with the given arguments; the first is the program's name.
pub fn with_arguments(
    registry: &Registry,
    arguments: impl Iterator<Item = OsString>,
) -> ExitStatus {
    run_catching_panics(registry, arguments, false)
}

fn run_catching_panics(
    registry: &Registry,
    arguments: impl Iterator<Item = OsString>,
    ends_process: bool,
) -> ExitStatus {
    match catch_unwind(AssertUnwindSafe(|| parse_and_run(registry, arguments, ends_process))) {
        Ok(_) if stormglass_flink_host::jvm::has_shown_bug() => ExitStatus::Internal,
        Ok(exit) => exit,
        Err(_) => report_internal_error(),
    }
}

fn report_internal_error() -> ExitStatus {
    let panic = panics::take_last().map_or(String::new(), |panic| format!("\n{panic}"));
    note!(
        "internal error in stormglass: this run has no verdict. Please report it; \
         RUST_BACKTRACE=1 shows a backtrace{panic}"
    );
    ExitStatus::Internal
}

fn parse_and_run(
    registry: &Registry,
    arguments: impl Iterator<Item = OsString>,
    ends_process: bool,
) -> ExitStatus {
    match execute_line(registry, arguments.collect(), ends_process) {
        Ok(result) => result.print(),
        Err(error) => {
            if let Some(usage) = error.cause.downcast_ref() {
                return print_usage(usage);
            }
            let Error { problem, exit } = error.into();
            note!("{}", format_error(&problem));
            exit
        }
    }
}

/// Runs a command without printing its result. The first argument is the program's name.
///
/// # Errors
/// If the arguments or an input file are invalid, or an output cannot be written.
pub fn execute(
    arguments: impl IntoIterator<Item: Into<OsString>>,
    registry: &Registry,
) -> Result<CommandResult, Error> {
    Ok(execute_line(registry, arguments.into_iter().map(Into::into).collect(), false)?)
}

fn execute_line(
    registry: &Registry,
    arguments: Vec<OsString>,
    ends_process: bool,
) -> Result<CommandResult, CommandError> {
    let classifier = Rc::default();
    let kinds = kinds::all(registry, &classifier);
    let options = Options { ends_process, ..parse(&kinds, arguments)? };
    let Cli { mut command, global, .. } = Cli::from_arg_matches(&options.all_matches)?;
    global.apply();
    let mut registry = script::configured(registry, &options);
    resolve_jobs(&mut command, &mut registry, &kinds, &classifier, &options)?;
    let mut result = dispatch(&command, &registry, &kinds, &options)?;
    result.text.extend(footer(&command, &options, result.exit));
    // Panics of the engine or of user code are verdicts, and reported as such.
    let _ = panics::take_last();
    Ok(result)
}

/// Returns the end of a report that names no command to replay it by itself.
fn footer(command: &CliCommand, options: &Options, exit: ExitStatus) -> Option<String> {
    use CliCommand::{Advise, Calibrate, Check, Compare, Job, Plot, Review, Upgrade};
    let gap = match command {
        Check(_) | Plot(_) | Review(_) | Upgrade(_) => "",
        Advise(_) | Calibrate(_) | Compare(_) => "\n",
        Job(JobCommand::Campaign(_)) if exit != ExitStatus::Broken => "\n",
        _ => return None,
    };
    let rerun = rerun::command(options)?;
    let terminal = page::Terminal::of_stdout();
    let lead = match terminal.is_verbose() {
        true => "\n".to_string(),
        false if matches!(command, Review(_)) => String::new(),
        false => gap.to_string() + &terminal.line("details", "with --verbose"),
    };
    Some(lead + &terminal.rerun("rerun", &rerun))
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

/// Prepares the jobs of a command that works only on the simulated cluster: refuses other kinds,
/// and turns the arguments into settings.
fn resolve_jobs(
    command: &mut CliCommand,
    registry: &mut Registry,
    kinds: &Kinds,
    classifier: &Classifier,
    options: &Options,
) -> Result<(), CommandError> {
    let (names, settings) = match command {
        CliCommand::Survey(SurveyArgs { scenario, settings, .. })
        | CliCommand::Plot(PlotArgs { scenario, settings, .. })
        | CliCommand::Calibrate(CalibrateArgs { scenario, settings, .. })
        | CliCommand::QueryState(QueryStateArgs { scenario, settings, .. }) => {
            (std::slice::from_ref(scenario), Some(settings))
        }
        CliCommand::Compare(CompareArgs { scenarios, settings, .. }) => {
            (&scenarios[..], Some(settings))
        }
        CliCommand::Advise(AdviseArgs { scenario, settings, .. })
        | CliCommand::Sweep(SweepArgs { scenario, settings, .. }) => {
            (scenario.as_slice(), Some(settings))
        }
        CliCommand::Check(CheckArgs { file, more, script, .. }) => {
            script.project.scripts.append(more);
            (std::slice::from_ref(file), None)
        }
        _ => return Ok(()),
    };
    let script = ScriptArgs::of(options);
    let (mut paths, unnamed) = (Vec::new(), [String::new()]);
    for name in if names.is_empty() { &unnamed[..] } else { names } {
        let (kind, path) = classifier.classify(name, options);
        if !kind.runs_on_cluster() {
            return Err(needs_cluster(&options.command, kind.noun()));
        }
        kinds.classify(name, options)?;
        paths.push(path);
    }
    match settings {
        // `check` makes its own settings.
        None => script.allows_programs(&paths[0], &[], options).map(drop),
        Some(settings) if names.is_empty() => {
            settings.extend(script.project.settings());
            Ok(script.add_settings(None, settings, registry)?)
        }
        Some(settings) => script.resolve(&paths, settings, registry, options),
    }
}

fn dispatch(
    command: &CliCommand,
    registry: &Registry,
    kinds: &Kinds,
    options: &Options,
) -> Result<CommandResult, Error> {
    match command {
        CliCommand::Job(JobCommand::Merge(args)) if sweep::merge::is_sweep(args) => {
            sweep::merge::merge(args)
        }
        CliCommand::Job(command @ JobCommand::Run(_)) => Ok(command
            .execute(kinds, options)
            .or_else(|error| kinds::cluster::explain_script(options).unwrap_or(Err(error)))?),
        CliCommand::Job(command) => Ok(command.execute(kinds, options)?),
        CliCommand::Check(args) => command::flink::check::check(args, registry),
        CliCommand::QueryState(args) => Ok(command::query_state::query_state(args, registry)?),
        CliCommand::Upgrade(args) => Ok(command::flink::upgrade::upgrade(args, registry)?),
        CliCommand::Review(args) => command::flink::review::review(args, registry),
        CliCommand::Survey(args) => command::flink::survey::survey(args, registry),
        CliCommand::Plot(args) => command::studies::plot::plot(args, registry),
        CliCommand::Sweep(args) => command::studies::sweep::sweep(args, registry),
        CliCommand::Compare(args) => command::studies::compare::compare(args, registry),
        CliCommand::Import(ImportCommand::Flink(args)) => {
            command::flink::import::import(args, registry)
        }
        CliCommand::Advise(args) => command::studies::advise::advise(args, registry),
        CliCommand::Calibrate(args) => command::studies::calibrate::calibrate(args, registry),
        CliCommand::New(args) => command::new::new(args),
        CliCommand::FaultBudget => Ok(command::budget::budget()),
        CliCommand::List(args) => Ok(command::list::list(args)),
        CliCommand::Schema { observations: false } => Ok(command::list::schema(registry)),
        CliCommand::Schema { observations: true } => Ok(command::list::observation_schema()),
        CliCommand::Completions { shell } => Ok(command::list::completions(*shell)),
        CliCommand::Manual(args) => manual::manual(args, &definition(&shell::program_name())),
    }
}
