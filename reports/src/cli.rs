//! The command line: arguments, exit codes, and handling of internal errors.

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{ArgMatches, Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
pub use stormglass_harness::campaign::args::MergeArgs;
use stormglass_harness::help::heading;
pub use stormglass_harness::shrink::ShrinkArgs;
pub(crate) use stormglass_harness::values;
use stormglass_multilang::Programs;
use stormglass_topologies::Registry;

pub use crate::command::campaign::CampaignArgs;
pub use crate::command::explain::ExplainArgs;
pub use crate::command::fault_plan::FaultPlanArgs;
pub use crate::command::flink::check::CheckArgs;
pub use crate::command::flink::import::{ImportArgs, ImportCommand};
pub use crate::command::flink::review::ReviewArgs;
pub use crate::command::flink::survey::SurveyArgs;
pub use crate::command::flink::upgrade::UpgradeArgs;
pub use crate::command::list::ListArgs;
pub use crate::command::new::NewArgs;
use crate::command::panics;
pub use crate::command::pin::PinArgs;
pub use crate::command::query_state::QueryStateArgs;
pub use crate::command::replay::ReplayArgs;
pub use crate::command::result::{CommandResult, Error, ExitStatus};
pub use crate::command::run::RunArgs;
pub use crate::command::studies::advise::{AdviseArgs, JobNumbers};
pub use crate::command::studies::calibrate::CalibrateArgs;
pub use crate::command::studies::compare::CompareArgs;
pub use crate::command::studies::plot::PlotArgs;
pub use crate::command::studies::sweep::SweepArgs;
use crate::files::hosts::Hosts;
use crate::files::{Inventory, JobKind};
use crate::stderr::note;
use crate::{command, page, shell};

mod help;
pub(crate) mod jar;
mod manual;
pub(crate) mod program;
mod program_commands;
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
    /// Print the full report
    #[arg(short, long, global = true, help_heading = heading::GENERAL)]
    pub verbose: bool,
    /// Show no progress
    #[arg(short, long, global = true, help_heading = heading::GENERAL, hide_short_help = true)]
    pub quiet: bool,
    /// Let a scenario or a case start the programs that it names
    #[arg(long, global = true, help_heading = heading::GENERAL, hide_short_help = true)]
    pub allow_programs: bool,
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
    /// Run a SQL script, jar or scenario under faults, and check it
    ///
    /// The job runs once, on a simulated cluster. No real broker or database is contacted. The
    /// first line of the report is the verdict. The same seed gives the same run on any machine.
    Run(RunArgs),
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
    /// Run a job with many seeds, and save each kind of failure
    ///
    /// A run holds if all invariants hold. It is broken if an invariant is broken or a threshold of
    /// the scenario is missed; it is then shrunk, explained and saved as a case file. A hazard of a
    /// SQL script counts as broken. A run is not judged if no fault took effect, if more was lost
    /// than a cluster must survive, or if the checkers could not decide.
    ///
    /// Ctrl-C ends a campaign with the results so far; a second one ends it at once.
    Campaign(CampaignArgs),
    /// List what a Flink jar needs, and write a scenario for it
    ///
    /// Trial runs find the sources and sinks that need a stand-in, and sample records that the job
    /// takes. For job.jar, the command writes job.toml and the folder job-samples.
    Survey(SurveyArgs),
    /// Create a project with tests: SQL, Java, Python or Rust
    New(NewArgs),
    /// Show the causes of a failure, or follow a record or a key
    Explain(ExplainArgs),
    /// Run a saved case again, and check that it ends the same
    ///
    /// A case file records one run. `run` and `campaign` save one for a failure, and print its
    /// path. With the same build, the result is the same to the byte. A case of another build
    /// is still broken if its invariant breaks.
    Replay(ReplayArgs),
    /// Reduce a case to the smallest run with the same failure
    Shrink(ShrinkArgs),
    /// Keep a failing case as a regression test
    Pin(PinArgs),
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
    /// Show the faults that a seed would inject, without running
    FaultPlan(FaultPlanArgs),
    /// Show which faults a cluster must tolerate
    FaultBudget,
    /// Merge the results of a campaign or sweep that ran in shards
    Merge(MergeArgs),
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

/// Returns the whole command line of a program with this name, to generate documents from it.
pub fn definition(name: &str) -> Command {
    let root = Cli::command().bin_name(name).display_name(name).disable_help_subcommand(true);
    let mut root = HELP.apply(root, name).term_width(page::WIDTH);
    root.build();
    root
}

fn parse(arguments: impl Iterator<Item = OsString>) -> Result<(Cli, ArgMatches), clap::Error> {
    let root = HELP.apply(Cli::command(), &shell::program());
    let matches = root.try_get_matches_from(arguments)?;
    Ok((Cli::from_arg_matches(&matches)?, matches))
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
    let arguments = Vec::from_iter(arguments);
    let parsed = parse(arguments.iter().cloned()).and_then(|(cli, matches)| {
        match secrets::hide_variables(&arguments, &matches) {
            Some(hidden) => parse(hidden.into_iter()),
            None => Ok((cli, matches)),
        }
    });
    let (mut cli, matches) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => {
            // A request for help is not an error, and neither is a closed pipe.
            let _ = error.print();
            return if error.use_stderr() { ExitStatus::Usage } else { ExitStatus::Holds };
        }
    };
    if let CliCommand::Run(args) = &mut cli.command {
        args.ends_process = ends_process;
    }
    if cli.verbose {
        page::set_verbose();
    }
    if cli.quiet {
        command::progress::set_quiet();
    }
    let mut registry = registry.clone().with_hosts();
    if cli.allow_programs {
        registry = registry.with_programs(Programs::allowed());
    }
    if let Some(folder) = &cli.flink {
        registry = registry.with_flink(folder.clone());
    }
    let of_program = program_commands::execute(&cli, Cli::command(), &matches);
    match of_program.unwrap_or_else(|| execute(&cli.command, &registry)) {
        Ok(mut result) => {
            result.text.extend(footer(&cli.command, &matches, result.exit));
            result.print()
        }
        Err(Error { problem, exit }) => {
            note!("{}", format_error(&problem));
            exit
        }
    }
}

/// Returns the end of a report that names no command to replay it by itself.
fn footer(command: &CliCommand, matches: &ArgMatches, exit: ExitStatus) -> Option<String> {
    use CliCommand::{Advise, Calibrate, Campaign, Check, Compare, Plot, Review, Upgrade};
    let gap = match command {
        Check(_) | Plot(_) | Review(_) | Upgrade(_) => "",
        Advise(_) | Calibrate(_) | Compare(_) => "\n",
        Campaign(_) if exit != ExitStatus::Broken => "\n",
        _ => return None,
    };
    let rerun = rerun::command(Cli::command(), matches)?;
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

/// Returns the arguments for scripts, the named scenarios, and the settings of a command.
fn job_arguments(command: &mut CliCommand) -> Option<(&ScriptArgs, &[String], &mut Vec<Override>)> {
    match command {
        CliCommand::Run(RunArgs { script, scenario, settings, .. })
        | CliCommand::Explain(ExplainArgs { script, scenario, settings, .. })
        | CliCommand::FaultPlan(FaultPlanArgs { script, scenario, settings, .. })
        | CliCommand::Survey(SurveyArgs { script, scenario, settings })
        | CliCommand::Plot(PlotArgs { script, scenario, settings, .. })
        | CliCommand::Calibrate(CalibrateArgs { script, scenario, settings, .. })
        | CliCommand::QueryState(QueryStateArgs { script, scenario, settings, .. }) => {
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
    let mut registry = registry.clone().with_hosts();
    if let CliCommand::Run(RunArgs { more, script, .. })
    | CliCommand::Check(CheckArgs { more, script, .. }) = &mut command
    {
        script.project.scripts.append(more);
    }
    if let Some((script, names, settings)) = job_arguments(&mut command) {
        // A script names no program itself, so only the command line and its files can.
        let has_functions = !script.functions.is_empty()
            || settings.iter().any(|setting| setting.starts_with("topology.functions"));
        let has_programs = has_functions || registry.flink().is_some();
        let of_project = [settings.clone(), script.project.settings()].concat();
        let may_start = |name: &String| match JobKind::of(name) {
            JobKind::Flux { is_named: true } | JobKind::Jar => true,
            _ => has_programs && Inventory::of(name, &of_project).is_only_sql,
        };
        if !names.is_empty() && names.iter().all(may_start) {
            registry = registry.with_programs(Programs::allowed());
        }
        if let ([name], Some(_)) = (names, registry.flink()) {
            settings.extend(crate::files::jar::with_real_connectors(name, &script.jar.class_path));
        }
        // Cases and run folders record these arguments as settings.
        script.add_settings(names.first(), settings, &registry)?;
    }
    dispatch(&command, &registry)
}

fn dispatch(command: &CliCommand, registry: &Registry) -> Result<CommandResult, Error> {
    match command {
        CliCommand::Run(args) => command::run::run(args, registry),
        CliCommand::Check(args) => command::flink::check::check(args, registry),
        CliCommand::FaultPlan(args) => Ok(command::fault_plan::fault_plan(args, registry)?),
        CliCommand::QueryState(args) => Ok(command::query_state::query_state(args, registry)?),
        CliCommand::Upgrade(args) => Ok(command::flink::upgrade::upgrade(args, registry)?),
        CliCommand::Review(args) => command::flink::review::review(args, registry),
        CliCommand::Replay(args) => command::replay::replay(args, registry),
        CliCommand::Shrink(args) => command::shrink::shrink(args, registry),
        CliCommand::Explain(args) => Ok(command::explain::explain(args, registry)?),
        CliCommand::Survey(args) => command::flink::survey::survey(args, registry),
        CliCommand::Pin(args) => command::pin::pin(args, registry),
        CliCommand::Campaign(args) => command::campaign::campaign(args, registry),
        CliCommand::Merge(args) => command::campaign::merge(args, registry),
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
