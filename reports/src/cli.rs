//! The command line: arguments, exit codes, and handling of internal errors.

use std::ffi::OsString;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitCode;
use std::rc::Rc;

use clap::{Command, CommandFactory, FromArgMatches, Parser, Subcommand};
use stormglass_format::problem::Diagnostic;
use stormglass_harness::case_file::VERSION_AND_COMMIT;
use stormglass_harness::command::guard::OutputGuard;
use stormglass_harness::command::kinds::{Kinds, needs_cluster};
use stormglass_harness::command::options::{GlobalOptions, Options};
use stormglass_harness::command::{JobCommand, print_usage, project_file};
use stormglass_harness::exit::CommandError;
use stormglass_harness::help::heading;
pub(crate) use stormglass_harness::values;
use stormglass_topologies::Registry;

pub use crate::command::flink::check::CheckArgs;
pub use crate::command::flink::import::ImportArgs;
pub use crate::command::flink::review::ReviewArgs;
pub use crate::command::flink::survey::SurveyArgs;
pub use crate::command::flink::upgrade::SavepointArgs;
pub use crate::command::list::ListArgs;
pub use crate::command::new::NewArgs;
use crate::command::panics;
pub use crate::command::result::{CommandResult, Error, ExitStatus};
pub use crate::command::studies::advise::{AdviseArgs, JobNumbers};
pub use crate::command::studies::calibrate::CalibrateArgs;
pub use crate::command::studies::plot::PlotArgs;
use crate::command::studies::sweep;
pub use crate::command::studies::sweep::SweepArgs;
use crate::files::project::{Checkout, KEYS};
use crate::kinds::classify::Classifier;
use crate::stderr::note;
use crate::{command, kinds, page, shell};

pub(crate) mod application;
mod generate;
mod help;
pub(crate) mod jar;
mod manual;
pub(crate) mod project;
mod rerun;
pub(crate) mod script;
mod secrets;
#[cfg(test)]
mod tests;
mod unused;

pub use application::ApplicationArgs;
pub use generate::GenerateArgs;
pub use help::HELP;
pub use help::usage;
pub use jar::JarArgs;
pub use project::ProjectArgs;
pub use script::ScriptArgs;

/// Test Flink SQL scripts and other streaming jobs under simulated failures
///
/// Stormglass simulates a whole cluster in one process, injects crashes and network, disk and clock
/// faults, and checks that every record counts exactly once. Any run can be repeated from its seed.
#[derive(Clone, Debug, Parser)]
#[command(name = "stormglass", version = VERSION_AND_COMMIT)]
pub struct Cli {
    /// The subcommand to run.
    #[command(subcommand)]
    pub command: CliCommand,
    /// The options that all commands accept.
    #[command(flatten)]
    pub global: GlobalOptions,
    /// Run scripts and jars on the Flink in this folder
    ///
    /// `auto` uses FLINK_HOME or PyFlink's Flink, as a jar does by default. Without the
    /// option, a script runs on the built-in engine.
    #[arg(long, global = true, value_name = "DIR")]
    #[arg(help_heading = heading::GENERAL, hide_short_help = true)]
    pub flink: Option<PathBuf>,
}

/// The subcommands. Each has its group and its examples in [`HELP`].
#[derive(Clone, Debug, Subcommand)]
pub enum CliCommand {
    /// The commands that work for every kind of job, such as `run` and `campaign`.
    #[command(flatten)]
    Job(JobCommand),
    /// Find inputs for which a Flink SQL script gives wrong rows
    ///
    /// A hazard is a way in which Flink, by design and without an error, gives rows that differ
    /// from the batch result: for example, because state has expired. The command searches for a
    /// few rows that show each hazard, and tries a remedy. It fails if it finds a hazard that is
    /// not allowed. With --flink, the cases also run on that Flink, and show its defects.
    Check(CheckArgs),
    /// Review a change: its rows, savepoint, hazards and state
    ///
    /// The old version is another script or project, or a Git revision. The command fails if the
    /// change can break the job, its state or its readers, or adds a hazard. Changed rows alone do
    /// not fail it. If no row shows the effect of an edit, the review is inconclusive. No real job
    /// is changed.
    Review(ReviewArgs),
    /// Create a project with tests: SQL, Java, Python or Rust
    New(NewArgs),
    /// Write a scenario from a running job, a jar or measured failures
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
    /// Measure a grid of settings, or compare variants of a job
    ///
    /// With --vary or --figure, the job runs in each cell of a grid, and the results are plotted.
    ///
    /// With --against, --recovery or several jobs, all variants get the same faults for each seed.
    /// The command fails unless each variant keeps the strongest guarantee of its recovery
    /// mechanism. The numbers are medians over the seeds. Two variants are compared seed by seed: a
    /// difference is significant if the 95 % confidence interval of its median, by the sign test,
    /// does not contain 0.
    Sweep(SweepArgs),
    /// List the shipped scenarios, the faults or the planted bugs
    List(ListArgs),
    /// Print a JSON schema, shell completions or the manual page
    Generate(GenerateArgs),
}

/// The sources from which `import` writes a scenario.
#[derive(Clone, Debug, Subcommand)]
pub enum ImportCommand {
    /// Model a running job, by reading the REST API of its Flink JobManager
    Flink(ImportArgs),
    /// List what a Flink jar needs, and write a scenario for it
    ///
    /// Trial runs find the sources and sinks that need a stub, and sample records that the job
    /// accepts. For job.jar, the command writes job.toml and the folder job-samples.
    Jar(SurveyArgs),
    /// Calibrate a scenario with measured failures of a real cluster
    ///
    /// Each line of the table is a failure: `ckpt_age_ms` is the age of the newest complete
    /// checkpoint, and `caught_up_ms` the time until outputs were on time again. Other columns
    /// change the scenario for their line: `interval_ms`, `rate`, `svc_per_subtask` (records that a
    /// task can process per second), `spare`, and any key, such as `state.bytes-per-key`.
    Failures(CalibrateArgs),
}

/// Returns the commands with the options of all `kinds` of job, and with their help.
fn commands(kinds: &Kinds, name: &str) -> Command {
    HELP.apply(unused::hide(kinds.add_options(Cli::command())), name)
}

/// Returns the whole command line of a binary with this name, to generate documents from it.
pub fn definition(name: &str) -> Command {
    let root = commands(&kinds::all(&Registry::default(), &Rc::default()), name);
    let root = root.bin_name(name).display_name(name).disable_help_subcommand(true);
    let mut root = root.term_width(page::WIDTH);
    root.build();
    root
}

/// Parses a command line, and adds the keys of its project file.
pub(crate) fn parse(
    kinds: &Kinds,
    arguments: impl IntoIterator<Item: Into<OsString>>,
) -> Result<Options, CommandError> {
    let root = commands(kinds, &shell::invocation()).into();
    expand(Options::parse(&root, arguments.into_iter().map(Into::into).collect())?)
}

/// Adds the keys of the project file to a command line, and hides its secrets.
fn expand(options: Options) -> Result<Options, CommandError> {
    let unused = unused::refuse(&options)?;
    let options = project_file::expand(options, &KEYS, &unused)?;
    // A project file is untrusted: without `--allow-programs`, the paths that it names, and the
    // files below them, must stay inside its repository.
    if let Some(file) = options.file.as_ref()
        && !options.is_given("allow_programs")
    {
        let (folder, checkout) = (file.parent().unwrap_or(file), Checkout::default());
        let help = "copy it there, name it on the command line, or add --allow-programs";
        let confine = |path: &String| checkout.confine(folder, path).map_err(|why| why.help(help));
        for path in &options.file_paths {
            confine(path)?;
            checkout.walk(path.as_ref(), &[]).iter().flatten().try_for_each(confine)?;
        }
    }
    Ok(Options { expand: Some(expand), ..secrets::hide(options)? })
}

/// Runs Stormglass with the arguments of the process, which should exit afterwards.
pub fn main(registry: &Registry) -> ExitCode {
    panics::install_hook();
    ExitCode::from(run_catching_panics(registry, std::env::args_os(), true).code())
}

/// Runs Stormglass with the given arguments; the first is the binary's name.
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
    let registry = &crate::testing::new_process::enter(registry.clone());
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

/// Runs a command without printing its result. The first argument is the binary's name.
///
/// # Errors
/// If the arguments or an input file are invalid, or an output cannot be written.
pub fn execute(
    arguments: impl IntoIterator<Item: Into<OsString>>,
    registry: &Registry,
) -> Result<CommandResult, Error> {
    Ok(execute_line(registry, arguments.into_iter().map(Into::into).collect(), false)?)
}

/// Parses and runs a command line. `ends_process` says that the process exits afterwards, so that
/// memory need not be freed.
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
    let _guard = OutputGuard::new(&options)?;
    if let Some(result) = study_application(&command, &kinds, &classifier, &options) {
        return result;
    }
    let mut registry = script::configured(registry, &options);
    resolve_jobs(&mut command, &mut registry, &kinds, &classifier, &options)?;
    let mut result = dispatch(&command, &registry, &kinds, &options)?;
    result.text.extend(footer(&command, &options, result.exit));
    // Panics of the engine or of user code are verdicts, and reported as such.
    let _ = panics::take_last();
    Ok(result)
}

/// Runs `plot` or `sweep` if its one job is an application.
fn study_application(
    command: &CliCommand,
    kinds: &Kinds,
    classifier: &Classifier,
    options: &Options,
) -> Option<Result<CommandResult, CommandError>> {
    let name = match command {
        CliCommand::Plot(args) => args.scenario.as_str(),
        CliCommand::Sweep(args) if args.scenarios.len() < 2 => {
            args.scenarios.first().map_or("", String::as_str)
        }
        _ => return None,
    };
    let (kind, _) = classifier.classify(name, options);
    (!kind.runs_on_cluster()).then(|| {
        let job_options = kinds.classify(name, options)?.options(&options.command);
        kinds::application::study(kind, (name, &job_options), options)
    })
}

/// Returns the rerun footer for commands whose report does not print its own.
fn footer(command: &CliCommand, options: &Options, exit: ExitStatus) -> Option<String> {
    use CliCommand::{Advise, Check, Import, Job, Plot, Review, Sweep};
    let gap = match command {
        Check(_) | Plot(_) | Review(_) => "",
        Advise(_) | Import(ImportCommand::Failures(_)) => "\n",
        Sweep(args) if args.is_comparison() => "\n",
        Job(JobCommand::Campaign(_)) if exit != ExitStatus::Failed => "\n",
        _ => return None,
    };
    let rerun = rerun::command(options)?;
    let terminal = page::Terminal::of_stdout();
    let lead = match terminal.is_verbose() {
        true => "\n".to_string(),
        false if matches!(command, Review(args) if !args.savepoint_only) => String::new(),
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
        CliCommand::Plot(PlotArgs { scenario, settings, .. })
        | CliCommand::Import(
            ImportCommand::Jar(SurveyArgs { scenario, settings, .. })
            | ImportCommand::Failures(CalibrateArgs { scenario, settings, .. }),
        ) => (std::slice::from_ref(scenario), Some(settings)),
        CliCommand::Sweep(SweepArgs { scenarios, settings, .. }) => {
            (&scenarios[..], Some(settings))
        }
        CliCommand::Advise(AdviseArgs { scenario, settings, .. }) => {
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
        // `check` builds its own settings, so only the consent to programs is checked here.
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
        CliCommand::Check(args) => command::flink::check::check(args, registry, options),
        CliCommand::Review(args) => command::flink::review::review(args, registry, options),
        CliCommand::Plot(args) => command::studies::plot::plot(args, registry),
        CliCommand::Sweep(args) if args.is_comparison() => {
            command::studies::compare::compare(args, registry)
        }
        CliCommand::Sweep(args) => sweep::sweep(args, registry),
        CliCommand::Advise(args) => command::studies::advise::advise(args, registry),
        CliCommand::Import(ImportCommand::Flink(args)) => {
            command::flink::import::import(args, registry)
        }
        CliCommand::Import(ImportCommand::Jar(args)) => {
            command::flink::survey::survey(args, registry)
        }
        CliCommand::Import(ImportCommand::Failures(args)) => {
            command::studies::calibrate::calibrate(args, registry)
        }
        CliCommand::New(args) => command::new::new(args),
        CliCommand::List(args) => Ok(command::list::list(args)),
        CliCommand::Generate(args) => {
            generate::generate(args, definition(&shell::executable_name()), registry)
        }
    }
}
