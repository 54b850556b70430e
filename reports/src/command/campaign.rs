//! `campaign`: runs scenarios with many seeds, and shrinks and explains each kind of failure.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_studies::campaign::manifest::{CampaignManifest, SavedScenario};
use stormglass_studies::campaign::{Campaign, Next};
use stormglass_studies::planted_bugs::worlds::{CorpusKind, SearchCorpus};
use stormglass_topologies::Registry;

use crate::command::campaign::args::CampaignArgs;
use crate::command::folder::{self, Folder};
use crate::command::panics;
use crate::command::progress::Progress;
use crate::command::result::{CommandResult, Error};
use crate::stderr::note;
use crate::{files, shell};

pub mod args;
mod failures;
mod fault_matrix;
mod junit;
mod limits;
mod manifest;
pub mod merge;
mod page;
mod report;
mod results;

use failures::Explainer;
use limits::Limits;
use report::ReportOptions;
use results::{ScenarioResults, run_row};

/// Default number of seeds per scenario.
const DEFAULT_SEEDS: u64 = 100;
/// Default number of seeds per scenario when the whole catalog runs.
const DEFAULT_CATALOG_SEEDS: u64 = 10;

/// Parsed arguments of a campaign.
struct CampaignRequest<'a> {
    args: &'a CampaignArgs,
    seeds: Range<u64>,
    bugs: Vec<PlantedBug>,
    registry: &'a Registry,
}

/// Runs scenarios with many seeds.
///
/// # Errors
/// If the arguments or an input file are invalid, or the run folder cannot be written.
pub fn campaign(args: &CampaignArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let whole_catalog = args.scenarios.is_empty();
    let seeds = args
        .seeds
        .clone()
        .unwrap_or(0..if whole_catalog { DEFAULT_CATALOG_SEEDS } else { DEFAULT_SEEDS });
    let request = CampaignRequest { args, seeds, bugs: super::bugs(&args.bugs)?, registry };
    // Load all scenarios before running any, so that errors are reported at once.
    let mut scenarios = request.load_scenarios()?;
    let mut folder = request.open_folder(&mut scenarios)?;
    let path = args.out.as_deref().or(args.resume.as_deref());
    let budget = failures::budget(args.no_shrink, args.jobs);
    let mut explainer = Explainer { registry, bugs: &request.bugs, folder: path, budget };
    for results in scenarios.iter().filter(|scenario| scenario.last_row.is_some()) {
        explainer.verify_last_row(results)?;
    }
    let mut limits = Limits::new(args, &scenarios);
    let name = if let [only] = &scenarios[..] { &only.scenario.name } else { "campaign" };
    let mut progress = Progress::new(
        name,
        scenarios.iter().map(|scenario| request.remaining_runs(scenario)).sum(),
    );
    for at in 0..scenarios.len() {
        limits.start_scenario(scenarios.len() - at);
        request.run(&mut scenarios[at], folder.as_mut(), &mut limits, &mut progress)?;
    }
    progress.finish();
    if let (Some(folder), Some(end)) = (&folder, limits.end()) {
        limits.record_write_error(folder.write_end(end));
    }
    // Panics of the engine or of user code are verdicts, and reported as such.
    let _ = panics::take_last();
    for results in &mut scenarios {
        explainer.explain(results, &|| limits.is_interrupted());
    }
    let (junit, json, coverage) = (args.junit.as_deref(), args.json, args.coverage);
    let folder = path.filter(|_| !limits.is_interrupted());
    let (max_unjudged, stop_reason) = (args.max_unjudged, limits.stop_reason());
    let options = ReportOptions { json, coverage, junit, folder, max_unjudged, stop_reason };
    let mut result = options.report(&scenarios);
    limits.apply_to(&mut result);
    if limits.is_interrupted() {
        match path {
            Some(path) => {
                let command = shell::command(&request.resume_arguments(path));
                result.notes.push_str(&format!("continue with: {command}\n"));
            }
            None => result.notes.push_str("only a campaign with --resume DIR can be continued\n"),
        }
    }
    Ok(result)
}

impl CampaignRequest<'_> {
    fn load_scenarios(&self) -> Result<Vec<ScenarioResults>, Diagnostic> {
        let mut names = self.args.scenarios.clone();
        if names.is_empty() {
            let catalog = SearchCorpus::load(CorpusKind::Random)?;
            let unique: BTreeSet<&str> = catalog.names().collect();
            names.extend(unique.into_iter().map(str::to_string));
        }
        let load = |name: &String| {
            let faults = (files::script::is_script(name) || files::flux::is_flux(name))
                .then_some(files::script::RANDOM_FAULTS);
            let settings = faults.map(Into::into).into_iter().chain(self.args.settings.clone());
            let (scenario, files) = files::load_scenario(name, &settings.collect::<Vec<_>>())?;
            scenario.topology(self.registry)?;
            let mut results = ScenarioResults::new(scenario, files, self.seed_range_text());
            results.tally.wanted = self.args.shard.count(&self.seeds);
            Ok(results)
        };
        names.iter().map(load).collect()
    }

    fn seed_range_text(&self) -> String {
        format!("{}..{}", self.seeds.start, self.seeds.end)
    }

    /// Opens the run folder, if one was requested, and adds its stored rows to `scenarios`.
    fn open_folder(
        &self,
        scenarios: &mut [ScenarioResults],
    ) -> Result<Option<Folder<CampaignManifest>>, Error> {
        let args = self.args;
        let Some(path) = args.out.as_ref().or(args.resume.as_ref()) else { return Ok(None) };
        let sources = scenarios.iter().map(|done| SavedScenario::from_scenario(&done.scenario));
        let written = sources.collect::<Result<Vec<_>, _>>()?;
        let names: BTreeSet<&String> = written.iter().map(|scenario| &scenario.name).collect();
        if names.len() < written.len() {
            let message = "two of the scenarios have the same name";
            return Err(Diagnostic::new("", message)
                .help("give one of them another `name`")
                .into());
        }
        let mut bugs: Vec<String> = self.bugs.iter().map(|bug| bug.name().to_string()).collect();
        bugs.sort_unstable();
        let shard = format!("{}/{}", args.shard.number, args.shard.total);
        let manifest = manifest::new(written, bugs, vec![self.seed_range_text()], shard);
        if args.out.is_some() {
            return Folder::create(path, &manifest).map(Some);
        }
        let folder = Folder::resume(path, &manifest, |row| {
            // Ignore rows of seeds that were not requested.
            let is_requested = self.seeds.contains(&row.seed) && args.shard.contains(row.seed);
            let matching = scenarios.iter_mut().find(|done| done.scenario.name == row.scenario);
            if let Some(done) = matching.filter(|_| is_requested) {
                done.add(row);
            }
        })?;
        let recorded: usize = scenarios.iter().map(|done| done.seeds.len()).sum();
        if recorded > 0 {
            let times = folder::read_times(path)?;
            for results in scenarios.iter_mut() {
                results.time = times.get(&results.scenario.name).copied().unwrap_or_default();
            }
            note!("{}: resuming, {recorded} runs already recorded", path.display());
        }
        Ok(Some(folder))
    }

    /// Returns the number of requested seeds that have no stored row.
    fn remaining_runs(&self, results: &ScenarioResults) -> u64 {
        self.args.shard.count(&self.seeds).saturating_sub(results.seeds.len() as u64)
    }

    /// Runs the requested seeds of a scenario that have no stored row.
    fn run(
        &self,
        results: &mut ScenarioResults,
        mut folder: Option<&mut Folder<CampaignManifest>>,
        limits: &mut Limits,
        progress: &mut Progress,
    ) -> Result<(), Diagnostic> {
        if self.remaining_runs(results) == 0 || limits.should_stop() {
            return Ok(());
        }
        progress.set_part(&results.scenario.name);
        let ScenarioResults { scenario, files, tally, seeds: recorded, .. } = results;
        let (scenario, files, there) = (&*scenario, &*files, &*recorded);
        let shard = self.args.shard;
        let is_pending = |seed: u64| shard.contains(seed) && !there.contains(&seed);
        let (jobs, seeds, bugs) =
            (super::job_count(self.args.jobs), self.seeds.clone(), self.bugs.clone());
        let campaign = Campaign { scenario: Arc::clone(scenario), seeds, jobs, bugs };
        let start = Instant::now();
        campaign.run_filtered(self.registry, &|name| files.load(name), &is_pending, |outcome| {
            // Discard runs that were still in progress, because their number depends on the
            // machine.
            if limits.should_discard_runs() {
                return Next::Stop;
            }
            let row = run_row(&outcome, scenario, self.registry);
            if let Some(folder) = &mut folder {
                limits.record_write_error(folder.append(&row));
            }
            limits.on_row(&row);
            progress.record_run(row.seed, row.vacuous, row.failure().map(ToString::to_string));
            tally.add(&row);
            if limits.should_stop() { Next::Stop } else { Next::Continue }
        })?;
        results.time += start.elapsed();
        Ok(())
    }

    /// Returns the arguments that resume this campaign.
    fn resume_arguments(&self, folder: &Path) -> Vec<String> {
        let args = self.args;
        let mut words = vec!["campaign".to_string()];
        words.extend(args.scenarios.iter().cloned());
        let mut option = |name: &str, value: &str| {
            words.extend([format!("--{name}"), value.to_string()]);
        };
        option("seeds", &self.seed_range_text());
        if args.shard.total > 1 {
            option("shard", &format!("{}/{}", args.shard.number, args.shard.total));
        }
        args.settings.iter().for_each(|setting| option("set", setting));
        args.bugs.iter().for_each(|bug| option("bug", bug));
        option("resume", &folder.display().to_string());
        words
    }
}
