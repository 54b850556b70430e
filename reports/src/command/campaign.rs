//! `campaign` and `merge` for stream jobs. The commands themselves are in the harness.

use std::ops::Range;
use std::sync::Arc;

use stormglass_api::planted::PlantedBug;
use stormglass_flink_jobs::load_script;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::{InputSource, Override, Scenario};
use stormglass_harness::campaign::args::{CampaignOptions, MergeArgs};
use stormglass_harness::campaign::command::CampaignCommand;
use stormglass_harness::campaign::manifest::SavedScenario;
use stormglass_harness::campaign::row::RunRow;
use stormglass_harness::campaign::subject::Subject;
use stormglass_harness::campaign::tally::Coverage;
use stormglass_harness::exit::CommandError;
use stormglass_harness::help::heading;
use stormglass_harness::shrink::FailedRun;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_studies::failure::case::Case;
use stormglass_topologies::Registry;

use crate::cli::program::{PROGRAM_KEY, ProgramArgs};
use crate::cli::script::ScriptArgs;
use crate::cli::values;
use crate::command::panics;
use crate::command::result::{CommandResult, Error};
use crate::command::shrink::FailedJob;
use crate::command::studies::sweep;
use crate::files::hosts::Hosts;
use crate::files::{self, Files, Inventory, JobKind};
use crate::shell;
use crate::text::script;

mod coverage;
mod fault_matrix;
mod row;

/// Default number of seeds per scenario.
const DEFAULT_SEEDS: u64 = 100;
/// Default number of seeds per scenario when the whole catalog runs.
const DEFAULT_CATALOG_SEEDS: u64 = 10;
/// The scenario whose seeds enumerate fault plans. A few of them say little.
const ENUMERATED_SCENARIO: &str = "aimed";
const MAX_SHRINK_RUNS: u64 = 200;

#[derive(Clone, Debug, clap::Args)]
pub struct CampaignArgs {
    /// Scripts, jars, scenarios or Flux files, as for `run` [default: the general catalog]
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// Seeds of each scenario: N or A..B [default: 100; general catalog: 10]
    ///
    /// A..=B includes B. commit:HASH+N and day:2026-12-31+N are N seeds derived from a commit or a
    /// date.
    #[arg(short, long, value_name = "SEEDS", value_parser = values::seeds)]
    #[arg(help_heading = heading::FAULTS)]
    pub seeds: Option<Range<u64>>,
    #[command(flatten)]
    pub options: CampaignOptions,
    /// Change a key of each scenario, e.g. input.rate=5k/s; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::JOB)]
    pub settings: Vec<Override>,
    #[command(flatten)]
    pub script: ScriptArgs,
    #[command(flatten)]
    pub program: ProgramArgs,
    /// Plant a bug in every run (see `list --bugs`); may be repeated
    #[arg(long = "bug", value_name = "NAME")]
    #[arg(help_heading = heading::FAULTS, hide_short_help = true)]
    pub bugs: Vec<String>,
}

/// # Errors
/// If the arguments or an input file are invalid, or the run folder cannot be written.
pub fn campaign(args: &CampaignArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let whole_catalog = args.scenarios.is_empty();
    let default_seeds = if whole_catalog { DEFAULT_CATALOG_SEEDS } else { DEFAULT_SEEDS };
    let seeds = args.seeds.clone().unwrap_or(0..default_seeds);
    let planted = super::bugs(&args.bugs)?;
    let mut names = args.scenarios.clone();
    if whole_catalog {
        for entry in catalog::list() {
            let needs_other_job =
                matches!(entry.scenario()?.input.source, InputSource::Topic { .. });
            if !needs_other_job && entry.name != ENUMERATED_SCENARIO {
                names.push(entry.name.to_string());
            }
        }
    }
    // Load all scenarios before running any, so that errors are reported at once.
    let mut subjects: Vec<Box<dyn Subject>> = Vec::new();
    for name in &names {
        let Inventory { kind, has_jar, .. } = Inventory::of(name, &args.settings);
        let has_jar = has_jar && kind != JobKind::Scenario;
        let is_script = kind == JobKind::Project && !has_jar;
        let faults = (is_script || matches!(kind, JobKind::Flux { .. }))
            .then_some(files::script::RANDOM_FAULTS)
            .or(has_jar.then_some(files::jar::VARIATIONS));
        let is_hosted = is_script && registry.flink().is_some();
        let implied = faults.into_iter().chain(is_hosted.then_some(files::jar::VARIATIONS));
        let settings = implied.map(Into::into).chain(args.settings.clone());
        let (scenario, files) = match whole_catalog && kind == JobKind::Project {
            // A folder of the user has the name of this scenario.
            true => (stormglass_scenarios::catalog::load(name, &args.settings)?, Files::Shipped),
            false => files::load_job(name, &settings.collect::<Vec<_>>(), registry)?,
        };
        scenario.topology(registry)?;
        super::flink::check::verify_facts(&scenario, &files, registry)?;
        for scenario in scenario.split_jobs()?.into_iter().map(Arc::new) {
            let (files, bugs, registry) = (files.clone(), planted.clone(), registry.clone());
            subjects.push(Box::new(Job { scenario, files, bugs, registry }));
        }
    }
    let bugs = Vec::from_iter(planted.iter().map(|bug| bug.name().to_string()));
    let mut subject_arguments = args.scenarios.clone();
    subject_arguments.extend(shell::options("set", &args.settings));
    subject_arguments.extend(shell::options("flink", registry.flink().map(|it| it.display())));
    subject_arguments.extend(shell::options("bug", &bugs));
    let result =
        CampaignCommand { options: &args.options, seeds, bugs, subject_arguments }.run(subjects);
    // Panics of the engine or of user code are verdicts, and reported as such.
    let _ = panics::take_last();
    Ok(result?)
}

/// Merges the run folders of a campaign or a sweep.
///
/// # Errors
/// If the folders belong to different requests, disagree on a run, or cannot be read or written.
pub fn merge(args: &MergeArgs, registry: &Registry) -> Result<CommandResult, Error> {
    if sweep::merge::is_sweep(args) {
        return sweep::merge::merge(args);
    }
    let result = stormglass_harness::campaign::merge::merge(args, &|saved, bugs| {
        if saved.source == PROGRAM_KEY {
            return Err(
                "the shards of a Kafka program cannot be merged; read each one's report".into()
            );
        }
        let scenario = Arc::new(Scenario::parse_with(&saved.text, &saved.source, &saved.settings)?);
        let files = Files::of_scenario(&saved.source, &saved.text);
        Ok(Box::new(Job { scenario, files, bugs: super::bugs(bugs)?, registry: registry.clone() }))
    });
    let _ = panics::take_last();
    Ok(result?)
}

/// A scenario as the subject of a campaign.
struct Job {
    scenario: Arc<Scenario>,
    files: Files,
    bugs: Vec<PlantedBug>,
    registry: Registry,
}

impl Job {
    fn setup(&self, seed: u64) -> Result<Setup, Diagnostic> {
        let mut setup =
            Setup::new(&self.scenario, &self.registry, &|name| self.files.load(name), seed)?;
        setup.bugs.clone_from(&self.bugs);
        Ok(setup)
    }
}

impl Subject for Job {
    fn name(&self) -> &str {
        &self.scenario.name
    }

    fn saved(&self) -> Result<SavedScenario, CommandError> {
        Ok(files::saved_scenario(&self.scenario)?)
    }

    fn coverage(&self) -> Box<dyn Coverage> {
        let mut coverage = coverage::JobCoverage::new(&self.scenario);
        // `merge` may lack the permission to start Flink.
        let loaded = load_script(&self.scenario, self.registry.flink_host());
        let engine = loaded.map_or("Flink".into(), |loaded| script::engine(loaded.as_ref()));
        coverage.engine = self.scenario.origin.script().map(|_| engine);
        Box::new(coverage)
    }

    fn run(&self, seed: u64) -> Result<RunRow, CommandError> {
        let mut setup = self.setup(seed)?;
        setup.record.hard_inputs = self.scenario.generate.is_some();
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        Ok(row::run_row(&setup.run(), &scenario, &topology))
    }

    fn rerun(&self, seed: u64) -> Result<Box<dyn FailedRun>, CommandError> {
        let setup = self.setup(seed)?;
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        let outcome = setup.run();
        let case = Case::new(&self.scenario, &outcome)?;
        let (registry, files) = (self.registry.clone(), self.files.clone());
        Ok(Box::new(FailedJob { registry, files, case, scenario, topology, outcome }))
    }

    fn run_arguments(&self, seed: u64) -> Vec<String> {
        let name = super::scenario_argument(&self.scenario, &self.files);
        let (_, settings) = self.scenario.origin.text_and_settings().unwrap_or_default();
        let bugs = Vec::from_iter(self.bugs.iter().map(|bug| bug.name().to_string()));
        super::run_arguments(name, seed, settings, &bugs)
    }

    fn max_shrink_runs(&self) -> u64 {
        MAX_SHRINK_RUNS
    }
}
