//! `check`: searches a Flink SQL script for hazards, runs it under faults, and estimates the growth
//! of its state.
//!
//! `report` builds the messages, which `page` renders as text or JSON. `figure` plots the state
//! size. `saved` writes and replays the case of a finding. `job` selects the engine, `user_data`
//! reads facts and samples, and `runs` adds the runs on a simulated cluster.
//!
//! A *hazard* is a Flink behaviour that silently makes the output differ from the batch result. The
//! search runs *trials*, each of which generates small cases under one condition, such as a late
//! row or a crash. *Facts* are what the user states about a table, and *samples* are real records
//! of it.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use stormglass_flink::hazard_search::{
    OperatorSize, SinkCheck, search_hazards, stale_allowances, state_sizes,
};
use stormglass_flink_rules::options::DEFAULTS;
use stormglass_flink_rules::{HazardKind, flink_defects, script_hazards};
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_harness::campaign::job_count;
use stormglass_harness::command::job_reference::JobReference;
use stormglass_harness::command::options::Options;
use stormglass_harness::help::heading;
use stormglass_multilang::Programs;
use stormglass_scenarios::run::Setup;
use stormglass_sim::units::Rate;
use stormglass_topologies::Registry;

use self::job::CheckedJob;
use self::report::{CheckReport, Load, trial_words};
use self::runs::JobRun;
use self::user_data::GivenData;
use super::saved_job::{default_path, with_script, write_case};
use crate::cli::script::{self, ScriptArgs};
use crate::cli::values;
use crate::command::progress::StatusLine;
use crate::command::result::{CommandResult, Error};
use crate::files::hosts::Hosts;
use crate::files::{self, Files};
use crate::page::Terminal;
use crate::plot::{png, svg};
use crate::summary::script_notes::NoteKind;

mod figure;
mod job;
mod page;
pub(super) mod report;
pub(super) mod runs;
pub(crate) mod saved;
pub(super) mod user_data;

/// The default of `--seeds`.
const DEFAULT_SEEDS: &str = "300";

/// Arguments of `check`.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("facts", |facts| facts.hide_short_help(false)))]
pub struct CheckArgs {
    /// A .sql script, a project, or a scenario that names a script
    pub file: String,
    /// More SQL files, which run after the first in one session
    #[arg(value_name = "SQL", hide_short_help = true)]
    pub more: Vec<String>,
    /// Seeds for each kind of generated input: N, A..B or A..=B
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    #[arg(default_value = DEFAULT_SEEDS)]
    #[arg(help_heading = "Search")]
    pub seeds: Range<u64>,
    /// Also test a hazard (a cause of silently wrong rows) that is off by default, e.g. duplicates,
    /// late-rows or `all`; may be repeated
    #[arg(long = "try", value_name = "HAZARD", value_parser = asked, value_delimiter = ',')]
    #[arg(help_heading = "Search")]
    pub asked: Vec<String>,
    /// Sinks that are searched in parallel [default: number of CPUs]
    #[arg(short, long, value_name = "N", value_parser = values::jobs)]
    #[arg(help_heading = "Search", hide_short_help = true)]
    pub jobs: Option<usize>,
    /// Arguments for a script.
    #[command(flatten)]
    pub script: ScriptArgs,
    /// Input rate of each operator, for estimating its state size
    #[arg(long, value_name = "RATE", default_value = "1k/s", value_parser = values::unit::<Rate>)]
    #[arg(help_heading = "Size of the state", hide_short_help = true)]
    pub rate: Rate,
    /// Number of different keys or distinct values in an operator [default: one for each row]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    #[arg(help_heading = "Size of the state", hide_short_help = true)]
    pub keys: Option<u64>,
    /// Write the smallest cases, the scripts with remedies and a figure into a new folder
    #[arg(short, long, value_name = "DIR", help_heading = heading::OUTPUT)]
    pub out: Option<PathBuf>,
    /// Print the results as JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub json: bool,
    /// Also write the results as JUnit XML
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    pub junit: Option<PathBuf>,
}

impl CheckArgs {
    /// Returns the settings that `--try` stands for.
    pub(super) fn settings(&self) -> Vec<Override> {
        let is_off = self.asked.iter().any(|name| name == HazardKind::NoCheckpoints.name());
        // With Flink's defaults, only a job that sets an interval has checkpoints.
        let defaults = Override::at(&["topology", "flink-options", DEFAULTS], "flink");
        Vec::from_iter(is_off.then(|| defaults.with_origin("--try")))
    }

    fn load(&self) -> Load {
        Load { rate: self.rate, keys: self.keys }
    }
}

/// Parses a value of `--try`: the name of a hazard, or `all`.
fn asked(text: &str) -> Result<String, String> {
    if text == "all" { Ok(text.to_string()) } else { script::hazard(text) }
}

fn hazards_named(names: &[String]) -> Vec<HazardKind> {
    let is_named =
        |kind: &HazardKind| names.iter().any(|name| name == "all" || name == kind.name());
    HazardKind::ALL.iter().copied().filter(is_named).collect()
}

/// Fails if a stated fact about a table is invalid, or if its sample contradicts it.
pub(crate) fn verify_facts(
    scenario: &Scenario,
    files: &Files,
    registry: &Registry,
) -> Result<(), Diagnostic> {
    let facts = &scenario.topology.facts[..];
    let (Some(parsed), Files::Folder(folder), [_, ..]) = (scenario.origin.script(), files, facts)
    else {
        return Ok(());
    };
    let mut given = GivenData::of_facts(parsed.script(), scenario)?;
    let topics = scenario.script_topics();
    let mut paths = topics.iter().filter_map(|(_, topic)| Some(folder.join(topic.source.file()?)));
    if paths.any(|path| path.exists() && !path.is_file() && !path.is_dir()) {
        crate::stderr::note!("note: a pipe is read only once, so the facts are not verified");
        return Ok(());
    }
    given.add_samples(parsed.script(), scenario, files, registry, 0)
}

/// The results of a check.
pub(super) struct Examined {
    pub(super) scenario: Scenario,
    pub(super) sinks: Vec<SinkCheck>,
    pub(super) sizes: Vec<OperatorSize>,
    pub(super) report: CheckReport,
}

/// Loads and checks a job. Creates the output folder, but writes no file.
fn examine(args: &CheckArgs, registry: &Registry) -> Result<Examined, Error> {
    let mut settings = Vec::new();
    let path = args.script.add_named(&args.file, &mut settings, registry)?;
    settings.extend(args.settings());
    let (scenario, files) = path.load(&settings, registry)?;
    // A script cannot name a program, so any program was named on the command line.
    let is_script = path.is_only_sql;
    let programs = if is_script { &Programs::allowed() } else { registry.programs() };
    let registry = &registry.clone().with_programs(programs.clone());
    let scenario = with_script(scenario)?.prepared(registry, 0)?;
    if let Some(folder) = &args.out {
        crate::command::create_output_folder(folder)?;
    }
    examine_job(args, scenario, &files, registry)
}

/// Checks a job that has a script.
pub(super) fn examine_job(
    args: &CheckArgs,
    scenario: Scenario,
    files: &Files,
    registry: &Registry,
) -> Result<Examined, Error> {
    let registry = &files::hosts::comparing_rows(registry.clone());
    let job = CheckedJob::load(&scenario, registry)?;
    let parsed = job.parsed;
    let mut given = GivenData::of_facts(parsed.script(), &scenario)?;
    given.add_samples(parsed.script(), &scenario, files, registry, args.seeds.start)?;
    let jobs = scenario.split_jobs()?;
    // Reuse the setup that has already read the samples, because a sample can be a pipe, which is
    // read only once.
    let mut setups = Vec::from_iter(given.setup.take().filter(|_| jobs.len() == 1));
    for job in &jobs[setups.len()..] {
        let job = Arc::new(job.clone());
        setups.push(Setup::new(&job, registry, &|name| files.load(name), args.seeds.start)?);
    }
    let asked = hazards_named(&args.asked);
    let allowed = &scenario.allow_hazards;
    let (script, status) = (parsed.script(), StatusLine::start());
    let on_trial = |sink: &str, trial| status.show(&format!("{sink}: {}", trial_words(trial)));
    let (data, seeds, threads) = (&given.data, &args.seeds, job_count(args.jobs));
    let sinks = match &job.flink {
        Some(flink) => flink.search(data, seeds, &asked, threads, &on_trial),
        None => search_hazards(script, &job.text, data, seeds, &asked, threads, &on_trial),
    };
    let sinks = sinks.map_err(|error| parsed.locate(error))?;
    let sizes = match parsed.unplanned {
        Some(_) => Vec::new(),
        None => state_sizes(script).map_err(|error| parsed.locate(error))?,
    };
    status.show("runs with faults");
    let runs = setups.into_iter().map(|setup| JobRun::new(setup, files, registry));
    let runs = runs.collect::<Result<Vec<_>, _>>()?;
    drop(status);
    let mut defects = flink_defects(script);
    defects.retain(|defect| !defect.kind.is_allowed(&scenario.allow_hazards));
    let mut report = CheckReport::new(&job, &sinks, &sizes, args.load(), allowed, defects, &given);
    // Warn about each `--try` that no trial covered, and each `--allow` that no case needed.
    let trials = sinks.iter().flat_map(|sink| &sink.tried).filter_map(|(trial, _)| trial.hazard());
    let tried: Vec<_> =
        trials.chain(script_hazards(script).into_iter().map(|hazard| hazard.kind)).collect();
    let off = HazardKind::NoCheckpoints.name();
    let was_tried =
        |name: &str| name == "all" || name == off || tried.iter().any(|kind| kind.name() == name);
    let untried = args.asked.iter().filter(|name| !was_tried(name));
    let reason = match job.why_no_batch_result {
        Some(_) => "this needs the batch result of the script",
        None => "the job cannot have this hazard",
    };
    let stale = stale_allowances(parsed, &sinks, allowed).into_iter();
    let stale = stale.map(|name| format!("`{name}` is allowed, but these seeds never trigger it"));
    for text in untried.map(|name| format!("--try {name}: {reason}")).chain(stale) {
        report.brief.push((NoteKind::Warning, text));
    }
    report.conclude(parsed, &sinks, allowed, runs);
    Ok(Examined { scenario, sinks, sizes, report })
}

/// Runs the `check` command.
///
/// # Errors
/// If the arguments or the script are invalid, or the output folder cannot be created.
pub fn check(
    args: &CheckArgs,
    registry: &Registry,
    options: &Options,
) -> Result<CommandResult, Error> {
    let Examined { scenario, sinks, sizes, report } = examine(args, registry)?;
    let terminal = Terminal::of_stdout();
    let text =
        if args.json { page::json(&report) } else { page::page(&report, terminal).text(terminal) };
    let mut result = CommandResult::new(text, report.decision);
    let job = JobReference::for_run(options, None, &scenario.name, &["inputs"]);
    if let Some(path) = &args.junit {
        let page = page::page(&report, Terminal::NONE);
        result.write_file(path, &page.junit(&job.id.in_project(), "check"));
    }
    // Save the case of each finding. Without `--out`, those of allowed hazards are not saved.
    for (finding, reported) in
        sinks.iter().flat_map(SinkCheck::serious_findings).zip(&report.findings)
    {
        let name = format!("{}-{}", reported.sink, reported.hazard);
        let in_folder = args.out.as_ref().map(|folder| folder.join(format!("{name}.json")));
        if let Some(path) =
            in_folder.or((!reported.allowed).then(|| default_path(&scenario, &name)))
        {
            write_case(&path, &saved::case_json(&scenario, finding, reported), &job, &mut result);
        }
    }
    for failure in &report.failed_runs {
        let in_folder =
            args.out.as_ref().map(|folder| folder.join(format!("{}-run.json", failure.job)));
        let path = in_folder.unwrap_or(failure.path.clone());
        // `run` cannot open a job with the settings of `--try`, so that case runs its own copy.
        let job = args
            .settings()
            .is_empty()
            .then(|| JobReference::for_run(options, None, &failure.job, &[]));
        write_case(&path, &failure.case, &job.unwrap_or_default(), &mut result);
    }
    if let Some(folder) = &args.out {
        let mut written = vec![("check.json".to_string(), page::json(&report).into_bytes())];
        for finding in &report.findings {
            let name = format!("{}-{}", finding.sink, finding.hazard);
            if let Some(text) = &finding.cured_script {
                written.push((format!("{name}.remedy.sql"), text.clone().into_bytes()));
            }
        }
        if let Some(plot) = figure::plot(&report.script, &sizes, args.load()) {
            written.push(("state.svg".into(), svg(&plot).into_bytes()));
            written.push(("state.png".into(), png(&plot)));
        }
        write_all(folder, &written, &mut result);
    }
    Ok(result)
}

fn write_all(folder: &Path, files: &[(String, Vec<u8>)], result: &mut CommandResult) {
    let written =
        files.iter().try_for_each(|(name, bytes)| files::write(&folder.join(name), bytes));
    if written.is_ok() {
        let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
        result.notes += &format!("written to {}: {}\n", folder.display(), names.join(", "));
    }
    result.record_write_error(written);
}
