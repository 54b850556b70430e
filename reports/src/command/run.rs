//! `run`: one run with its verdict and summary.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use stormglass_format::host::Hosting;
use stormglass_format::plan::Plan;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{
    Operation, OperationSpec, Override, RecoveryMechanism, Scenario, Time,
};
use stormglass_generators::DrawScenario;
use stormglass_harness::help::heading;
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::run::Setup;
use stormglass_sim::settings::{SettingsTree, SettingsValue};
use stormglass_sim::units::{Between, Share};
use stormglass_studies::failure::case::Case;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Invariant;

use crate::cli::program::ProgramArgs;
use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::result::{CommandResult, Error, ExitStatus};
use crate::command::{panics, snapshot};
use crate::export::OutputArgs;
use crate::files::settings::{input_setting, topic_setting};
use crate::page::{Terminal, printable};
use crate::report::{PagePart, Urgency};
use crate::stderr::note;
use crate::summary::Report;
use crate::summary::script_notes::distinct;
use crate::summary::snapshot::story;
use crate::{files, shell};

#[derive(Clone, Debug, Args)]
pub struct RunArgs {
    /// A .sql script, a project, a .jar, a scenario, a Flux file, or a name from `list`
    #[arg(required_unless_present = "program", default_value = "", hide_default_value = true)]
    pub scenario: String,
    /// More files of SQL, which run after the first in one session
    #[arg(value_name = "SQL", hide_short_help = true)]
    pub more: Vec<String>,
    /// Seed of all random choices
    ///
    /// It is decimal, or hexadecimal after 0x. The same seed gives the same run on any machine.
    #[arg(short, long, value_name = "N", default_value = "0", value_parser = values::seed)]
    #[arg(allow_negative_numbers = true, help_heading = heading::FAULTS)]
    pub seed: u64,
    /// Change a key of the scenario, e.g. input.rate=5k/s; may be repeated
    ///
    /// Entries of lists have numbers, e.g. fault.1.at=20s.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    #[command(flatten)]
    pub script: ScriptArgs,
    #[command(flatten)]
    pub program: ProgramArgs,
    /// Plant a bug (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub bugs: Vec<String>,
    /// Take the seed and the faults from a file that `fault-plan --json` wrote
    #[arg(long = "fault-plan", value_name = "FILE", conflicts_with = "seed")]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub plan: Option<PathBuf>,
    /// Write the run as a case file for `replay`
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub case: Option<PathBuf>,
    /// Change the parallelism halfway through the input, with a savepoint or else by a rebalance;
    /// may be repeated
    #[arg(long, value_name = "COMPONENT=TASKS", conflicts_with = "plan", value_parser = tasks_of)]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub rescale: Vec<(String, u16)>,
    /// Print the result as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// Print what the control plane did, event by event
    #[arg(long, conflicts_with = "json", help_heading = heading::OUTPUT, hide_short_help = true)]
    pub timeline: bool,
    /// Print the faults, elections, restarts and recoveries as stable text
    #[arg(long, conflicts_with_all = ["json", "timeline"], help_heading = heading::OUTPUT)]
    pub story: bool,
    /// Compare the rows and the story with the snapshots in this folder
    ///
    /// The command fails if rows.txt or story.txt differs from the run, or is missing.
    #[arg(long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub snapshot: Option<PathBuf>,
    /// With --snapshot: store the rows and the story of this run
    #[arg(long, requires = "snapshot", help_heading = heading::OUTPUT)]
    pub accept: bool,
    /// Write the logs of child processes to standard error
    #[arg(long, help_heading = heading::OUTPUT, hide_short_help = true)]
    pub logs: bool,
    #[command(flatten)]
    pub outputs: OutputArgs,
    /// Whether the process exits after this command, so that memory need not be freed.
    #[arg(skip)]
    pub ends_process: bool,
}

fn tasks_of(text: &str) -> Result<(String, u16), &'static str> {
    const HELP: &str = "write the component and its number of tasks: count=7";
    let (component, tasks) = text.split_once('=').ok_or(HELP)?;
    Ok((component.trim().into(), tasks.trim().parse().map_err(|_| HELP)?))
}

/// Loads the scenario, to whose operations `--rescale` adds one.
fn load_job(args: &RunArgs, registry: &Registry) -> Result<(Scenario, files::Files), Diagnostic> {
    let (scenario, files) = files::load_job(&args.scenario, &args.settings, registry)?;
    files::note_missing_secrets(&scenario, registry);
    super::flink::check::verify_facts(&scenario, &files, registry)?;
    if args.rescale.is_empty() {
        return Ok((scenario, files));
    }
    let mut settings = args.settings.clone();
    if scenario.recovery == RecoveryMechanism::ActiveReplication {
        settings.extend(spare_tasks(&scenario, &args.rescale, registry)?);
    }
    let operation = Operation::rescale(args.rescale.iter().cloned().collect(), scenario.recovery);
    let operations = if scenario.operations.is_empty() {
        let at = Time::Share(Between::just(Share::percent(50)));
        vec![OperationSpec { at, on: None, operation, patience: None }]
    } else {
        // Only the times of a seed tell its place among the others.
        let mut setup =
            Setup::new(&Arc::new(scenario), registry, &|name| files.load(name), args.seed)?;
        let middle = setup.scenario.pace.busy.middle(setup.input_duration());
        setup.plan.add_rescale(operation, middle);
        setup.plan.operation_specs()
    };
    let operations = operations.iter().map(SettingsValue::write);
    let setting = Override::new("operation", SettingsTree::List(operations.collect()));
    settings.push(setting.with_origin("--rescale"));
    files::load_job(&args.scenario, &settings, registry)
}

/// Returns the settings that give a job the tasks for a rescale, on as many threads as before.
/// Such tasks stand for the hash ranges of VoltDB, which has many more of them than threads.
fn spare_tasks(
    scenario: &Scenario,
    rescale: &[(String, u16)],
    registry: &Registry,
) -> Result<Vec<Override>, Diagnostic> {
    let topology = scenario.topology(registry)?;
    let mut settings = Vec::new();
    for (name, tasks) in rescale {
        if let Some(component) = topology.find(name).filter(|found| found.parallelism < *tasks) {
            let threads = scenario.topology.executors.get(name).unwrap_or(&component.parallelism);
            settings.push(Override::at(&["topology", "parallelism", name], tasks.write()));
            settings.push(Override::at(&["topology", "executors", name], threads.write()));
        }
    }
    Ok(settings)
}

/// # Errors
/// If the arguments, or a file that they name, are invalid.
pub fn run(args: &RunArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let (scenario, files) = match load_job(args, registry) {
        Ok(loaded) => loaded,
        Err(problem) => return Ok(explain_script(args, problem)?),
    };
    let mut jobs = scenario.split_jobs()?;
    if jobs.len() == 1 {
        return run_job(args, jobs.remove(0), &files, registry);
    }
    let OutputArgs { html, exports, rows, .. } = &args.outputs;
    let files_of_one = [html, rows, &args.case, &args.plan, &args.snapshot];
    if args.json || !exports.is_empty() || files_of_one.iter().any(|path| path.is_some()) {
        let numbers =
            Vec::from_iter(jobs.iter().map(|job| job.topology.job.unwrap_or(0).to_string()));
        let message = "its jobs have different settings, and so a run each";
        let help = format!("choose one with --set topology.job=N, from {}", numbers.join(", "));
        return Err(Diagnostic::new(&args.scenario, message).help(help).into());
    }
    let mut all = CommandResult::plain(String::new());
    for job in jobs {
        let mut args = RunArgs { ends_process: false, ..args.clone() };
        args.settings.push(Scenario::job_setting(job.topology.job.unwrap_or(0).into()));
        let sinks = job.origin.script().map_or(Vec::new(), |parsed| parsed.script().outputs());
        let names = sinks.iter().map(|it| it.target.map_or(it.sink, |table| &table.declared_name));
        let sinks = distinct(names).join(", ");
        let CommandResult { text, exit, notes } = run_job(&args, job, &files, registry)?;
        let gap = if all.text.is_empty() { "" } else { "\n" };
        all.text += &format!("{gap}The jobs that write {sinks}\n{text}");
        all.notes += &notes;
        if all.exit == ExitStatus::Holds || exit == ExitStatus::Broken {
            all.exit = exit;
        }
    }
    Ok(all)
}

fn run_job(
    args: &RunArgs,
    scenario: Scenario,
    files: &files::Files,
    registry: &Registry,
) -> Result<CommandResult, Error> {
    let scenario = Arc::new(scenario);
    let bugs = super::bugs(&args.bugs)?;
    let can_replay = AtomicBool::new(true);
    let load = |name: &str| {
        let is_open = scenario.topology.jar.is_some() || files.is_open_to_cases(name);
        can_replay.fetch_and(is_open, Ordering::Relaxed);
        files.load(name)
    };
    let mut setup = match &args.plan {
        Some(path) => {
            let source = path.display().to_string();
            let plan = Plan::from_json(&files::read(path)?, &source)?;
            plan.check(&scenario.try_drawn(plan.seed)?, &source)?;
            Setup::with_plan(&scenario, registry, &load, plan)?
        }
        None => Setup::new(&scenario, registry, &load, args.seed)?,
    };
    setup.bugs = bugs;
    setup.record.control_events = args.timeline;
    setup.record.history = !args.json;
    if args.snapshot.is_some() {
        setup.record.rows = RowRecording::All;
    }
    let scenario = &setup.scenario;
    setup.record.omits_file_digest = !args.json && args.case.is_none();
    let (mut outcome, outputs) = args.outputs.run(setup.clone())?;
    if setup.record.omits_file_digest && !outcome.violations().is_empty() {
        outcome.input.digest = setup.file_digest();
    }
    print_panic_location(&outcome);
    for (at, task, text) in outcome.children.logs().into_iter().filter(|_| args.logs) {
        let task = setup.topology.task_name(task);
        note!("{:9.3} s  {task}  {}", at.as_secs_f64(), printable(text.trim_end()));
    }
    let saved_case = save_case(scenario, &outcome, args.case.as_deref());
    let rerun_command = match &saved_case {
        Ok(Some(path))
            if !outcome.violations().is_empty() && can_replay.load(Ordering::Relaxed) =>
        {
            shell::replay(path)
        }
        _ if scenario.hosting() == Hosting::Subprocesses
            && !files::script::is_script(&args.scenario)
            && files::JobKind::of(&args.scenario) != (files::JobKind::Flux { is_named: true })
            && (scenario.topology.jar.is_none() || args.scenario.ends_with(".toml")) =>
        {
            shell::command(&rerun_args(args)) + " --allow-programs"
        }
        _ => shell::command(&rerun_args(args)),
    };
    let mut report = Report::of_run(&setup, &outcome, &rerun_command);
    report.show_timeline = args.timeline;
    report.has_usable_case = saved_case.is_ok() && can_replay.load(Ordering::Relaxed);
    let mut result = command_result(&report, args)?;
    args.outputs.finish(&report, outputs, &mut result);
    result.record_write_error(saved_case.map(|_| ()));
    if args.ends_process {
        // The exit frees many small values faster. They own nothing but memory.
        std::mem::forget((outcome.rows, outcome.trace.map(|trace| Arc::clone(&trace.entries))));
    }
    Ok(result)
}

/// Shows the `EXPLAIN` of a script that has no job. Any other scenario keeps its `problem`.
fn explain_script(args: &RunArgs, problem: Diagnostic) -> Result<CommandResult, Diagnostic> {
    let text = files::script::explanations_only(&args.scenario, args.script.version());
    let text = text.ok_or(problem)?;
    let has_files = args.case.is_some() || args.plan.is_some() || args.snapshot.is_some();
    // `--flink-version` has become a setting, which does not count.
    let has_settings = args.settings.len() > usize::from(args.script.flink_version.is_some());
    if args.json || args.story || has_files || has_settings || !args.bugs.is_empty() {
        let problem = Diagnostic::new(&args.scenario, "the script has nothing to run");
        return Err(problem.help("to see its EXPLAIN, give no option but --flink-version"));
    }
    Ok(CommandResult::plain(text))
}

/// Saves the case if the run is broken or a path was requested, and returns the path.
pub(super) fn save_case(
    scenario: &Scenario,
    outcome: &RunOutcome,
    requested_path: Option<&Path>,
) -> Result<Option<PathBuf>, Diagnostic> {
    if requested_path.is_none() && outcome.violations().is_empty() {
        return Ok(None);
    }
    let path = requested_path.map_or_else(|| files::case_path(outcome), Path::to_path_buf);
    files::write_case(&Case::new(scenario, outcome)?, &path)?;
    Ok(Some(path))
}

/// Prints the location of a panic in the engine or in user code. The outcome has only the message.
pub(super) fn print_panic_location(outcome: &RunOutcome) {
    let panicked = outcome.violations().iter().any(|found| found.invariant() == Invariant::NoPanic);
    if let Some(panic) = panics::take_last().filter(|_| panicked) {
        note!("note: {panic}\nnote: RUST_BACKTRACE=1 shows a backtrace");
    }
}

/// Renders the report in the requested form, and compares or stores its snapshots.
fn command_result(report: &Report<'_>, args: &RunArgs) -> Result<CommandResult, Diagnostic> {
    let (mut page, mut changes, mut written) =
        (report.page(), PagePart::new(Urgency::Error), Ok(()));
    match &args.snapshot {
        Some(_) if args.accept && page.verdict != Verdict::Holds => {
            note!("note: --accept stores nothing, because the run does not hold");
        }
        Some(folder) if args.accept => written = snapshot::accept(report, folder),
        Some(folder) => snapshot::compare(report, folder, &mut changes)?,
        None => {}
    }
    let diff = changes.text(Terminal::NONE);
    if !diff.is_empty() {
        // The mildest failure: any failure of the run explains the change.
        page.weigh(Verdict::Hazard, "changed", "if the following is intended, add --accept".into());
        page.add(changes);
    }
    let text = if args.json {
        report.json(&diff)
    } else if args.story {
        diff + &story(report)
    } else {
        page.text(report.terminal)
    };
    let mut result = CommandResult::new(text, page.verdict);
    result.record_write_error(written);
    Ok(result)
}

pub(super) fn rerun_args(args: &RunArgs) -> Vec<String> {
    let mut words = vec!["run".to_string(), args.scenario.clone()];
    words.extend(shell::options("fault-plan", args.plan.iter().map(|plan| plan.display())));
    words.extend(shell::options("seed", args.plan.is_none().then_some(args.seed)));
    let inputs = &args.script.inputs;
    let files = inputs.iter().map(|(table, file)| format!("{table}={}", file.display()));
    words.extend(shell::options("input", files));
    let is_input = |setting: &Override| {
        inputs.iter().any(|(table, file)| {
            [input_setting(table, file, ""), topic_setting(table, "")]
                .iter()
                .any(|input| input.key() == setting.key())
        })
    };
    let is_shown = |it: &&Override| !is_input(it) && it.origin.as_deref() != Some("--flink");
    words.extend(shell::options("set", args.settings.iter().filter(is_shown)));
    let rescale = args.rescale.iter().map(|(component, tasks)| format!("{component}={tasks}"));
    words.extend(shell::options("rescale", rescale));
    words.extend(shell::options("bug", &args.bugs));
    words
}
