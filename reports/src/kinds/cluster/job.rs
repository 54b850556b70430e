//! Implements `Job` for a scenario, and `Case` for one of its seeds.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use stormglass_api::planted::PlantedBug;
use stormglass_flink_jobs::load_script;
use stormglass_format::host::Hosting;
use stormglass_format::plan::Plan;
use stormglass_format::scenario::{Override, Scenario};
use stormglass_generators::DrawScenario;
use stormglass_harness::campaign::manifest::SavedJob;
use stormglass_harness::campaign::tally::Coverage;
use stormglass_harness::job::{CampaignSize, Case, Job, Result, Run};
use stormglass_scenarios::run::{Setup, Trunk};
use stormglass_studies::campaign::trials::Trials;

use super::run::{ClusterRun, Context};
use super::{coverage, explain, fault_plan};
use crate::command::result::CommandResult;
use crate::files::hosts::Hosts;
use crate::files::settings::{input_setting, topic_setting};
use crate::files::{self, Files, JobPath, PathFormat};
use crate::summary::script_notes::distinct;
use crate::text::script;
use crate::{command, shell};

#[derive(Clone)]
pub(super) struct ClusterJob {
    pub(super) context: Arc<Context>,
    pub(super) scenario: Arc<Scenario>,
    pub(super) files: Files,
    pub(super) bugs: Vec<PlantedBug>,
    pub(super) default_seeds: u64,
    /// The path and the options with which a printed `run` command opens this job again.
    pub(super) arguments: (String, Vec<String>),
    /// The trials of a campaign, once it has scheduled seeds.
    pub(super) trials: Arc<OnceLock<Option<Trials>>>,
}

impl ClusterJob {
    pub(super) fn new(context: &Arc<Context>, scenario: Scenario, files: Files) -> Result<Self> {
        let (_, settings) = scenario.origin.text_and_settings().unwrap_or_default();
        let name = command::scenario_argument(&scenario, &files).to_string();
        if scenario.hosting() == Hosting::Subprocesses {
            // A case starts today's subprocesses.
            let replay = vec!["--allow-programs".into()];
            shell::set_needed_options(shell::NeededOptions { run: Vec::new(), replay });
        }
        Ok(ClusterJob {
            arguments: (name, shell::options("set", settings)),
            bugs: command::bugs(&context.options.values("bugs"))?,
            context: context.clone(),
            scenario: Arc::new(scenario),
            files,
            default_seeds: CampaignSize::default().seeds,
            trials: Arc::default(),
        })
    }

    /// Makes printed commands repeat the user's own arguments, instead of the settings that they
    /// expand to.
    pub(super) fn repeat_as_given(&mut self, path: &JobPath, settings: &[Override]) {
        let options = &self.context.options;
        let words_of = |id| {
            let given = options.given.iter().filter(move |given| given.id() == id);
            given.flat_map(|given| given.words())
        };
        let inputs: Vec<(String, PathBuf)> = options.values("inputs");
        let is_input = |setting: &Override| {
            inputs.iter().any(|(table, file)| {
                let keys = [input_setting(table, file, ""), topic_setting(table, "")];
                keys.iter().any(|input| input.key() == setting.key())
            })
        };
        let shown = settings
            .iter()
            .filter(|setting| !is_input(setting) && setting.origin.as_deref() != Some("--flink"));
        let mut words = Vec::from_iter(words_of("plan").chain(words_of("inputs")));
        words.extend(shell::options("set", shown));
        words.extend(words_of("rescale").chain(words_of("faults")));
        // Naming such a file on the command line implies `--allow-programs`.
        let is_consent = files::script::is_script(&path.name)
            || path.format == PathFormat::Flux { is_named: true }
            || self.scenario.topology.jar.is_some() && !path.name.ends_with(".toml");
        if self.scenario.hosting() == Hosting::Subprocesses && !is_consent {
            words.push("--allow-programs".into());
        }
        self.arguments = (path.name.clone(), words);
    }

    /// Sets up the run of a seed. Also returns whether a case file may open its input files.
    fn setup(&self, seed: u64) -> Result<(Setup, bool)> {
        let (scenario, registry) = (&self.scenario, &self.context.registry);
        let can_replay = AtomicBool::new(true);
        let load = |name: &str| {
            let is_open = scenario.topology.jar.is_some() || self.files.is_open_to_cases(name);
            can_replay.fetch_and(is_open, Ordering::Relaxed);
            self.files.load(name)
        };
        let mut setup = match self.context.options.value::<PathBuf>("plan") {
            Some(path) => {
                let source = path.display().to_string();
                let plan = Plan::from_json(&files::read(&path)?, &source)?;
                plan.check(&scenario.try_drawn(plan.seed)?, &source)?;
                Setup::with_plan(scenario, registry, &load, plan)?
            }
            None => Setup::new(scenario, registry, &load, seed)?,
        };
        setup.bugs.clone_from(&self.bugs);
        Ok((setup, can_replay.into_inner()))
    }
}

impl Job for ClusterJob {
    fn name(&self) -> &str {
        &self.scenario.name
    }

    fn saved(&self) -> Result<SavedJob> {
        Ok(files::fingerprints::saved_scenario(&self.scenario, self.context.kind.name())?)
    }

    fn case(&self, seed: u64) -> Result<Box<dyn Case>> {
        let (setup, can_replay) = self.setup(seed)?;
        Ok(Box::new(SeedCase { job: self.clone(), setup, can_replay }))
    }

    fn run_arguments(&self, seed: u64) -> Vec<String> {
        let (name, options) = self.arguments.clone();
        let seed = shell::options("seed", (!self.context.options.is_given("plan")).then_some(seed));
        let bugs = shell::options("bug", self.bugs.iter().map(|bug| bug.name()));
        [vec!["run".into(), name], seed, options, bugs].concat()
    }

    fn heading(&self) -> String {
        let script = self.scenario.origin.script();
        let outputs = script.map_or(Vec::new(), |parsed| parsed.script().outputs());
        let sinks = outputs
            .iter()
            .map(|output| output.target.map_or(output.sink, |table| &table.declared_name));
        format!("The jobs that write {}", distinct(sinks).join(", "))
    }

    fn campaign_size(&self) -> CampaignSize {
        CampaignSize { seeds: self.default_seeds, ..CampaignSize::default() }
    }

    fn coverage(&self) -> Box<dyn Coverage> {
        let mut coverage = coverage::JobCoverage::new(&self.scenario);
        // `merge` may lack the permission to start Flink.
        let loaded = load_script(&self.scenario, self.context.registry.flink_host());
        let engine = loaded.map_or("Flink".into(), |loaded| script::engine(loaded.as_ref()));
        coverage.engine = self.scenario.origin.script().map(|_| engine);
        Box::new(coverage)
    }

    fn schedule(&self, seeds: &mut [u64]) {
        // If the trunk cannot be set up, each seed reports why.
        let create = || {
            self.scenario.phases.trials.filter(|is_on| *is_on)?;
            let (registry, load) = (&self.context.registry, |name: &str| self.files.load(name));
            Trunk::new(&self.scenario, registry, &load, &self.bugs).ok().map(Trials::new)
        };
        if let Some(trials) = self.trials.get_or_init(create) {
            trials.schedule(seeds);
        }
    }

    fn campaign_run(&self, seed: u64) -> Result<Box<dyn Run>> {
        let trials = self.trials.get().and_then(Option::as_ref);
        let Some((setup, run)) = trials.and_then(|trials| trials.take(seed)) else {
            return self.rerun(seed);
        };
        let mut outcome = run.finish().unless_rule_is_invalid()?;
        if !outcome.violations().is_empty() {
            outcome.input.digest = setup.file_digest();
        }
        let run = ClusterRun::new(&self.context, &self.files, &setup, outcome);
        Ok(Box::new(run.with_obligations(&self.scenario, &setup)))
    }

    fn rerun(&self, seed: u64) -> Result<Box<dyn Run>> {
        let (mut setup, _) = self.setup(seed)?;
        setup.record.edge_cases = self.scenario.generate.is_some();
        let outcome = setup.clone().run().unless_rule_is_invalid()?;
        let run = ClusterRun::new(&self.context, &self.files, &setup, outcome);
        Ok(Box::new(run.with_obligations(&self.scenario, &setup)))
    }
}

struct SeedCase {
    job: ClusterJob,
    setup: Setup,
    /// Whether a case file may open the input files.
    can_replay: bool,
}

impl Case for SeedCase {
    fn run(&self) -> Result<Box<dyn Run>> {
        let (context, mut setup) = (&self.job.context, self.setup.clone());
        // The digest of the input files is needed only for JSON and case files, so otherwise it is
        // computed only if the run fails.
        let omits_digest = !["json", "case"].iter().any(|id| context.options.is_given(id));
        setup.record.omits_file_digest = omits_digest;
        let mut run = ClusterRun::with_outputs(context, &self.job.files, setup)?;
        if omits_digest && !run.outcome.violations().is_empty() {
            run.outcome.input.digest = self.setup.file_digest();
        }
        run.can_replay = self.can_replay;
        Ok(Box::new(run.with_obligations(&self.job.scenario, &self.setup)))
    }

    fn describe_plan(&self, is_json: bool) -> Result<String> {
        Ok(fault_plan::describe(&self.job.scenario, &self.setup, is_json))
    }

    fn explain(&self, is_json: bool) -> Result<CommandResult> {
        let job = &self.job;
        let mut args: explain::ExplainArgs = job.context.options.parsed()?;
        (args.scenario, args.json) = (job.arguments.0.clone(), is_json);
        args.command = shell::command(&job.run_arguments(self.setup.plan.run_seed()));
        Ok(explain::explain(self.setup.clone(), None, &args)?)
    }
}
