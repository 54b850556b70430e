//! The kinds of job that run on the simulated cluster: scenarios, SQL, Flink jars and Flux files.
//!
//! Each of them is loaded as a scenario. A `job` creates the `case` of a seed, and executing that
//! gives a `run`. `explain`, `fault_plan` and [`export`] present the results. A campaign reduces
//! each run to a `row`, and sums the rows into `coverage`, which includes the `fault_matrix`.
//! `rescale` implements `run --rescale`.

use std::ops::Range;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;

use clap::{Arg, Args};
use stormglass_format::fault_overrides;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Override, Scenario};
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::case_file::CaseFile;
use stormglass_harness::command::options::{Options, definitions};
use stormglass_harness::command::project_file::IMPLYING;
use stormglass_harness::help::heading;
use stormglass_harness::job::{Case, Job, JobKind, Result, SNAPSHOT_INPUT};
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::{Setup, Trunk};
use stormglass_sim::time::Span;
use stormglass_studies::failure::case::Case as RecordedCase;
use stormglass_topologies::Registry;

use self::case::SavedCase;
use self::explain::ExplainArgs;
use self::export::OutputArgs;
use self::job::ClusterJob;
use self::run::Context;
use super::classify::{Classifier, Kind};
use crate::cli::script::{ScriptArgs, configured};
use crate::command::flink::check::verify_facts;
use crate::command::result::CommandResult;
use crate::files::hosts::comparing_rows;
use crate::files::{self, Files};
use crate::stderr::note;

mod case;
mod coverage;
pub(super) mod explain;
pub mod export;
mod fault_matrix;
mod fault_plan;
mod job;
mod rescale;
mod row;
mod run;

/// The scenario whose seeds enumerate fault plans. A catalog campaign skips it, because a few seeds
/// would cover little.
const ENUMERATED_SCENARIO: &str = "aimed";
/// Default number of seeds per scenario when the whole catalog runs.
const CATALOG_SEEDS: u64 = 10;
/// The ids of the options that cannot be used if a path contains several jobs.
const SINGLE_OUTPUTS: [&str; 8] =
    ["json", "junit", "exports", "html", "rows", "case", "plan", "snapshot"];

#[derive(Args)]
struct JobOptions {
    /// Change a key of the scenario, e.g. input.rate=5k/s; may be repeated
    ///
    /// Entries of lists have numbers, e.g. fault.1.at=20s.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    settings: Vec<Override>,
    #[command(flatten)]
    script: ScriptArgs,
    /// Plant a bug (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    bugs: Vec<String>,
}

#[derive(Args)]
struct CampaignOptions {
    /// Run each seed over the whole input, also if that is long enough for trials
    #[arg(long, help_heading = heading::FAULTS)]
    whole: bool,
}

#[derive(Args)]
pub(super) struct RunOptions {
    /// More SQL files, which run after the first in one session
    #[arg(value_name = "SQL", hide_short_help = true)]
    more: Vec<String>,
    /// Take the seed and the faults from a file that `run --dry-run --json` wrote
    #[arg(long = "fault-plan", value_name = "FILE", conflicts_with_all = ["seed", "faults"])]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    plan: Option<PathBuf>,
    /// Change the parallelism halfway through the input, with a savepoint or else by a rebalance;
    /// may be repeated
    #[arg(long, value_name = "COMPONENT=TASKS", conflicts_with = "plan")]
    #[arg(value_parser = rescale::tasks_of, help_heading = heading::FAULTS, hide_short_help = true)]
    rescale: Vec<(String, u16)>,
    /// Write the logs of subprocesses to standard error
    #[arg(long, help_heading = heading::OUTPUT, hide_short_help = true)]
    logs: bool,
}

pub(super) struct ClusterKind {
    kind: Kind,
    registry: Registry,
    classifier: Rc<Classifier>,
}

impl ClusterKind {
    pub(super) fn new(kind: Kind, registry: &Registry, classifier: &Rc<Classifier>) -> Self {
        ClusterKind { kind, registry: registry.clone(), classifier: classifier.clone() }
    }

    fn context(&self, options: &Options) -> Context {
        let registry = comparing_rows(configured(&self.registry, options));
        Context { kind: self.kind, registry, options: options.clone() }
    }

    /// Opens the jobs that the path `name` contains.
    fn open_jobs(&self, name: &str, mut context: Context) -> Result<Vec<ClusterJob>> {
        let options = &context.options.clone();
        let (_, path) = self.classifier.classify(name, options);
        let mut given = options.values("settings");
        ScriptArgs::of(options).resolve(
            std::slice::from_ref(&path),
            &mut given,
            &mut context.registry,
            options,
        )?;
        given.extend(stored_rows_setting(options));
        let (registry, command) = (&context.registry, options.command.as_str());
        let mut settings = match command {
            "campaign" => variations(self.kind, options.is_given("flink")),
            _ => Vec::new(),
        };
        settings.extend(given.iter().cloned().chain(fault_settings(options)?));
        let (mut scenario, mut files) = path.load(&settings, registry)?;
        let has_faults = options.faults()?.is_some_and(|faults| !faults.is_empty());
        if has_faults && !has_plan(&scenario, &files, registry) {
            // `--fault` may name any time of the input, even one outside the job's own fault phase.
            settings.insert(0, Override::new("phases.faults", "0%..100%"));
            (scenario, files) = path.load(&settings, registry)?;
        }
        let runs_each_job = ["run", "campaign"].contains(&command) && !options.is_given("dry_run");
        if runs_each_job {
            files::note_missing_secrets(&scenario, registry);
            verify_facts(&scenario, &files, registry)?;
        }
        if command == "campaign" {
            scenario.topology(registry)?;
        }
        let tasks = options.values("rescale");
        if !tasks.is_empty() {
            let seed = options.value("seed").unwrap_or_default();
            settings.extend(rescale::settings(scenario, &files, &tasks, seed, registry)?);
            (scenario, files) = path.load(&settings, registry)?;
        }
        // A script whose jobs have different settings is split into one scenario per job.
        let scenarios = if runs_each_job { scenario.split_jobs()? } else { vec![scenario] };
        let has_several = scenarios.len() > 1;
        if has_several && command == "run" && SINGLE_OUTPUTS.iter().any(|id| options.is_given(id)) {
            let numbers = scenarios.iter().map(|job| job.topology.job.unwrap_or(0).to_string());
            let numbers = Vec::from_iter(numbers).join(", ");
            let problem = Diagnostic::new(
                name,
                "its jobs have different settings, so each needs its own run",
            );
            return Err(problem
                .help(format!("choose one with --set topology.job=N, from {numbers}"))
                .into());
        }
        let (context, mut jobs) = (Arc::new(context), Vec::new());
        for mut scenario in scenarios {
            if command == "campaign" {
                scenario = with_trials(scenario, &files, &context)?;
            }
            let mut settings = given.clone();
            if has_several {
                settings.push(Scenario::job_setting(scenario.topology.job.unwrap_or(0).into()));
            }
            let mut job = ClusterJob::new(&context, scenario, files.clone())?;
            if command != "campaign" {
                job.repeat_as_given(&path, &settings);
            }
            jobs.push(job);
        }
        Ok(jobs)
    }

    /// Returns the job that a case refers to. `job` has the options that open it, and `options` are
    /// those of the command.
    pub(super) fn job_of_case(
        &self,
        file: &CaseFile,
        job: &Options,
        options: &Options,
    ) -> Result<(Arc<Scenario>, Files, Registry)> {
        let mut context = self.context(job);
        if self.kind == Kind::FlinkJar {
            context.registry = configured(&context.registry, options);
        }
        let mut jobs = self.open_jobs(&job.job_name(), context)?;
        // The number in a job's name changes when the script gets another job, but its sinks stay.
        let place = file.header.component.as_deref().and_then(|place| place.split(' ').next());
        let has_sink = |job: &ClusterJob| {
            let topology = job.scenario.topology(&job.context.registry);
            topology.is_ok_and(|topology| topology.sinks().any(|sink| place == Some(&*sink.name)))
        };
        let named = jobs.iter().position(|job| file.job["name"] == job.name());
        let index = jobs.iter().position(has_sink).or(named);
        match index.or((jobs.len() == 1).then_some(0)).map(|index| jobs.swap_remove(index)) {
            Some(job) => Ok((job.scenario, job.files, job.context.registry.clone())),
            None => Err(format!(
                "{}: the script no longer has the job {}",
                file.source, file.job["name"]
            )
            .into()),
        }
    }

    /// Opens the shipped scenarios that a campaign runs by default.
    fn open_catalog(&self, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        let context = Arc::new(self.context(options));
        let (script, mut settings) = (ScriptArgs::of(options), options.values("settings"));
        if !script.project.settings().is_empty() {
            return Err("the options of a project need its path\nhelp: name the project".into());
        }
        script.add_settings(None, &mut settings, &context.registry)?;
        settings.extend(fault_settings(options)?);
        let mut jobs: Vec<Box<dyn Job>> = Vec::new();
        for entry in catalog::list() {
            let needs_other_job =
                matches!(entry.scenario()?.input.source, InputSource::Topic { .. });
            if !needs_other_job && entry.name != ENUMERATED_SCENARIO {
                let scenario = catalog::load(entry.name, &settings)?;
                scenario.topology(&context.registry)?;
                let job = ClusterJob::new(&context, scenario, Files::Shipped)?;
                jobs.push(Box::new(ClusterJob { default_seeds: CATALOG_SEEDS, ..job }));
            }
        }
        Ok(jobs)
    }
}

/// Returns the settings with which `--fault` replaces all faults of a job, written and random.
fn fault_settings(options: &Options) -> Result<Vec<Override>> {
    Ok(options.faults()?.into_iter().flat_map(fault_overrides).collect())
}

/// Returns the setting with which a run reads the input that its snapshots were accepted with.
fn stored_rows_setting(options: &Options) -> Option<Override> {
    let file = options.value::<PathBuf>("snapshot")?.join(SNAPSHOT_INPUT);
    let path = std::path::absolute(&file).ok().filter(|path| path.exists())?;
    note!("note: generated rows are read from {}; delete it for new ones", file.display());
    Some(Override::at(&["stored-rows"], path.display().to_string()).with_origin("--snapshot"))
}

/// Whether a run of the scenario can be set up, which includes fitting its faults to its input.
fn has_plan(scenario: &Scenario, files: &Files, registry: &Registry) -> bool {
    Setup::new(&Arc::new(scenario.clone()), registry, &|name| files.load(name), 0).is_ok()
}

/// Makes the seeds of a campaign trials if they can be, so that at least one of them is whole.
fn with_trials(scenario: Scenario, files: &Files, context: &Context) -> Result<Scenario> {
    let (options, stated) = (&context.options, scenario.phases.trials);
    if options.is_given("whole") && stated == Some(true) {
        return Ok(scenario.set("phases.trials=false")?);
    }
    let can_be_trials = || {
        scenario.why_no_trials(Span(u64::MAX)).is_none()
            && Trunk::new(&scenario, &context.registry, &|name| files.load(name), &[]).is_ok()
    };
    if options.is_given("whole") || !stated.unwrap_or_else(can_be_trials) {
        return Ok(scenario);
    }
    let mut settings = vec!["phases.trials=true".to_string()];
    if let Some(seeds) = options.value::<Range<u64>>("seeds")
        && !seeds.clone().any(|seed| Trunk::is_whole(&scenario, seed))
    {
        settings.push(format!("phases.whole-seed={}", seeds.start % Trunk::SEEDS_PER_WHOLE_RUN));
    }
    Ok(scenario.set_all(&Vec::from_iter(settings.iter().map(String::as_str)))?)
}

/// Returns the settings that make a campaign's seeds differ, such as random faults. Empty for a
/// scenario file, which defines its own.
fn variations(kind: Kind, is_on_flink: bool) -> Vec<Override> {
    let (faults, hosted) = (files::script::RANDOM_FAULTS.into(), files::jar::VARIATIONS.into());
    match kind {
        Kind::Sql if is_on_flink => vec![faults, hosted],
        Kind::Sql | Kind::Flux => vec![faults],
        Kind::FlinkJar => vec![hosted],
        _ => Vec::new(),
    }
}

impl JobKind for ClusterKind {
    fn name(&self) -> &'static str {
        self.kind.name()
    }

    fn noun(&self) -> &'static str {
        self.kind.noun()
    }

    fn options(&self, command: &str) -> Vec<Arg> {
        let job = definitions::<JobOptions>;
        match command {
            "run" => [definitions::<RunOptions>(), job(), definitions::<OutputArgs>()].concat(),
            "campaign" => [job(), definitions::<CampaignOptions>()].concat(),
            "shrink" => job(),
            // Applications list some of these, so they would otherwise count as theirs alone.
            "plot" | "sweep" => definitions::<ScriptArgs>(),
            "explain" => [definitions::<ExplainArgs>(), job()].concat(),
            "replay" => definitions::<OutputArgs>(),
            _ => Vec::new(),
        }
    }

    fn recognizes(&self, name: &str, options: &Options) -> bool {
        // Without a name, a campaign runs the catalog, and some studies have a job of their own.
        let needs_name = IMPLYING.contains(&&*options.command) && options.command != "campaign";
        !(name.is_empty() && needs_name) && self.classifier.classify(name, options).0 == self.kind
    }

    fn open(&self, name: &str, options: &Options) -> Result<Vec<Box<dyn Job>>> {
        if name.is_empty() {
            return self.open_catalog(options);
        }
        let jobs = self.open_jobs(name, self.context(options))?;
        Ok(jobs.into_iter().map(|job| Box::new(job) as _).collect())
    }

    fn restore(
        &self,
        saved: &SavedJob,
        bugs: &[String],
        options: &Options,
    ) -> Result<Box<dyn Job>> {
        let scenario = Scenario::parse_with(&saved.text, &saved.source, &saved.settings)?;
        let files = Files::of_scenario(&saved.source, &saved.text);
        let job = ClusterJob::new(&Arc::new(self.context(options)), scenario, files)?;
        Ok(Box::new(ClusterJob { bugs: crate::command::bugs(bugs)?, ..job }))
    }

    fn read_case(
        &self,
        file: &CaseFile,
        job: Option<&Options>,
        options: &Options,
    ) -> Result<Box<dyn Case>> {
        let case = RecordedCase::from_json(&file.text, &file.source)?;
        let Some(job) = job else {
            return Ok(Box::new(SavedCase::recorded(self.context(options), case, &file.source)));
        };
        let (scenario, files, registry) = self.job_of_case(file, job, options)?;
        let context = Context { registry, ..self.context(options) };
        let recorded = SavedCase::recorded(context, case, &file.source);
        Ok(Box::new(recorded.with_job(&scenario, &files)?))
    }
}

/// Prints the output of a script that has only `EXPLAIN` statements. Returns `None` for any other
/// job.
pub(crate) fn explain_script(options: &Options) -> Option<Result<CommandResult>> {
    const HARMLESS: [&str; 4] = ["scenario", "flink_version", "verbose", "quiet"];
    let name: String = options.value("scenario")?;
    let text = files::script::explanations_only(&name, ScriptArgs::of(options).version())?;
    if options.given.iter().any(|given| !HARMLESS.contains(&given.id())) {
        let problem = Diagnostic::new(&name, "the script has nothing to run");
        return Some(Err(problem
            .help("to see its EXPLAIN, give no option but --flink-version")
            .into()));
    }
    Some(Ok(CommandResult::plain(text)))
}
