//! `campaign`: scenarios with many seeds; each kind of failure is shrunk and explained.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::planted::PlantedBug;
use stormglass_format::problem::Problem;
use stormglass_format::scenario::Scenario;
use stormglass_format::units::Share;
use stormglass_scenarios::campaign::{Campaign, Next};
use stormglass_scenarios::studies::planted_bugs::worlds::{Source, Worlds};
use stormglass_topologies::Registry;

use crate::cli::{CampaignArgs, CommandResult, Error, ExitStatus};
use crate::command::folder::{self, Folder};
use crate::command::progress::Progress;
use crate::files::{self, Files};
use crate::page::Terminal;
use crate::shell;
use crate::stderr::note;

mod failures;
mod junit;
mod limits;
mod manifest;
pub mod merge;
mod page;
mod row;
mod tally;

use failures::Explainer;
use limits::Limits;
use manifest::Manifest;
pub(super) use manifest::Written;
use row::Row;
use tally::Tally;

/// What a run is of: the scenario as its seed draws it, and the topology.
type Of = (Arc<Scenario>, Arc<Topology>);

/// Default number of seeds of a scenario.
const SEEDS: u64 = 100;
/// The same if the whole catalog runs.
const SEEDS_OF_ALL: u64 = 10;
/// Report of a run folder: the summary with the coverage of faults.
const REPORT: &str = "report.txt";

/// A scenario with its results.
struct Done {
    scenario: Arc<Scenario>,
    /// None if this program does not know it.
    topology: Option<Arc<Topology>>,
    files: Files,
    tally: Tally,
    /// Seeds that have a row.
    seeds: BTreeSet<u64>,
    /// The last row of a resumed campaign.
    last: Option<Row>,
}

/// What to run.
struct Request<'a> {
    args: &'a CampaignArgs,
    seeds: Range<u64>,
    bugs: Vec<PlantedBug>,
    registry: &'a Registry,
}

/// How to show the results.
struct Show<'a> {
    json: bool,
    coverage: bool,
    junit: Option<&'a Path>,
    folder: Option<&'a Path>,
    /// This share of runs may lack a verdict.
    unjudged: Share,
    /// Why not all seeds ran, if so.
    stopped: Option<String>,
}

/// Runs scenarios with many seeds.
///
/// # Errors
/// What is wrong with the arguments or with a file that they name, or that the run folder cannot be
/// written.
pub fn campaign(args: &CampaignArgs, registry: &Registry) -> Result<CommandResult, Error> {
    let all = args.scenarios.is_empty();
    let seeds = args.seeds.clone().unwrap_or(0..if all { SEEDS_OF_ALL } else { SEEDS });
    let request = Request { args, seeds, bugs: super::bugs(&args.bugs)?, registry };
    // All are read before the first one runs: a mistake in the last one is reported at once.
    let mut done = request.scenarios()?;
    let mut folder = request.open(&mut done)?;
    let path = args.out.as_deref().or(args.resume.as_deref());
    let budget = failures::budget(args.no_shrink, args.jobs);
    let mut explainer = Explainer { registry, bugs: &request.bugs, folder: path, budget };
    for one in done.iter().filter(|one| one.last.is_some()) {
        explainer.is_as_it_was(one)?;
    }
    let mut limits = Limits::new(args, &done);
    let name = if let [one] = &done[..] { &one.scenario.name } else { "campaign" };
    let mut progress = Progress::new(name, done.iter().map(|one| request.left(one)).sum());
    for at in 0..done.len() {
        limits.share(done.len() - at);
        request.run(&mut done[at], folder.as_mut(), &mut limits, &mut progress)?;
    }
    progress.finish();
    if let (Some(folder), Some(end)) = (&folder, limits.end()) {
        limits.unwritable(folder.end(end));
    }
    // Panics of the engine or of user code are verdicts, and reported as such.
    let _ = crate::cli::last_panic();
    for one in &mut done {
        explainer.explain(one, &|| limits.is_cut_short());
    }
    let (junit, json, coverage) = (args.junit.as_deref(), args.json, args.coverage);
    let folder = path.filter(|_| !limits.is_cut_short());
    let (unjudged, stopped) = (args.max_unjudged, limits.words());
    let show = Show { json, coverage, junit, folder, unjudged, stopped };
    let mut answer = show.answer(&done);
    limits.finish(&mut answer);
    if limits.is_cut_short() {
        match path {
            Some(path) => {
                let command = shell::command(&request.resume(path));
                answer.notes.push_str(&format!("continue with: {command}\n"));
            }
            None => answer.notes.push_str("only a campaign with --resume DIR can be continued\n"),
        }
    }
    Ok(answer)
}

impl Show<'_> {
    /// The results as text or JSON, and as JUnit and a report if requested.
    fn answer(&self, done: &[Done]) -> CommandResult {
        let tallies: Vec<&Tally> = done.iter().map(|done| &done.tally).collect();
        let exit = exit(&tallies, self.unjudged);
        let end = (self.stopped.as_deref(), exit);
        let page = |coverage, terminal| page::page(done, end, coverage, terminal);
        let text = match self.json {
            true => super::json(&tallies),
            false => page(self.coverage, Terminal::of_stdout()),
        };
        let mut answer = CommandResult::new(text, exit);
        if let Some(path) = self.junit {
            answer.unwritten(files::write(path, junit::xml(&tallies).as_bytes()));
        }
        if let Some(folder) = self.folder {
            let report = page(true, Terminal::NONE);
            answer.unwritten(files::write(&folder.join(REPORT), report.as_bytes()));
        }
        answer
    }
}

impl Request<'_> {
    fn scenarios(&self) -> Result<Vec<Done>, Problem> {
        let mut names = self.args.scenarios.clone();
        if names.is_empty() {
            let catalog = Worlds::of(Source::Random)?;
            let each: BTreeSet<&str> = catalog.names().collect();
            names.extend(each.into_iter().map(str::to_string));
        }
        let load = |name: &String| {
            let (scenario, files) = files::scenario(name, &self.args.settings)?;
            let topology = Some(scenario.topology(self.registry)?);
            let mut done = Done::new(scenario, topology, files, self.written_seeds());
            done.tally.wanted = self.args.shard.count(&self.seeds);
            Ok(done)
        };
        names.iter().map(load).collect()
    }

    fn written_seeds(&self) -> String {
        format!("{}..{}", self.seeds.start, self.seeds.end)
    }

    /// Opens the run folder, if one was requested, and counts the rows that it has.
    fn open(&self, done: &mut [Done]) -> Result<Option<Folder<Manifest>>, Error> {
        let args = self.args;
        let Some(path) = args.out.as_ref().or(args.resume.as_ref()) else { return Ok(None) };
        let written = done.iter().map(|done| Written::of(&done.scenario));
        let written = written.collect::<Result<Vec<_>, _>>()?;
        let names: BTreeSet<&String> = written.iter().map(|scenario| &scenario.name).collect();
        if names.len() < written.len() {
            let message = "two of the scenarios have the same name";
            return Err(Problem::new("", message).help("give one of them another `name`").into());
        }
        let mut bugs: Vec<String> = self.bugs.iter().map(|bug| bug.name().to_string()).collect();
        bugs.sort_unstable();
        let shard = format!("{}/{}", args.shard.number, args.shard.of);
        let manifest = Manifest::new(written, bugs, vec![self.written_seeds()], shard);
        if args.out.is_some() {
            return Folder::begin(path, &manifest).map(Some);
        }
        let folder = Folder::resume(path, &manifest, |row| {
            // A row of a seed that nobody asked for stands for none that was.
            let wanted = self.seeds.contains(&row.seed) && args.shard.has(row.seed);
            let of = done.iter_mut().find(|done| done.scenario.name == row.scenario);
            if let Some(done) = of.filter(|_| wanted) {
                done.add(row);
            }
        })?;
        let there: usize = done.iter().map(|done| done.seeds.len()).sum();
        if there > 0 {
            let times = folder::times(path)?;
            for one in done.iter_mut() {
                one.tally.time = times.get(&one.scenario.name).copied().unwrap_or_default();
            }
            note!("{}: resuming, {there} runs already recorded", path.display());
        }
        Ok(Some(folder))
    }

    /// Number of seeds of a scenario that have no row.
    fn left(&self, done: &Done) -> u64 {
        self.args.shard.count(&self.seeds).saturating_sub(done.seeds.len() as u64)
    }

    /// Runs the seeds of a scenario that have no row.
    fn run(
        &self,
        done: &mut Done,
        mut folder: Option<&mut Folder<Manifest>>,
        limits: &mut Limits,
        progress: &mut Progress,
    ) -> Result<(), Problem> {
        if self.left(done) == 0 || limits.reached() {
            return Ok(());
        }
        progress.part(&done.scenario.name);
        let Done { scenario, topology: Some(topology), files, tally, seeds: there, .. } = done
        else {
            return Ok(());
        };
        let (scenario, topology, files, there) = (&*scenario, &*topology, &*files, &*there);
        let shard = self.args.shard;
        let wanted = |seed: u64| shard.has(seed) && !there.contains(&seed);
        let (jobs, seeds, bugs) =
            (super::jobs(self.args.jobs), self.seeds.clone(), self.bugs.clone());
        let campaign = Campaign { scenario: Arc::clone(scenario), seeds, jobs, bugs };
        let began = Instant::now();
        campaign.run_those(self.registry, &|name| files.load(name), &wanted, |outcome| {
            // How many runs were in progress depends on the machine: those do not count.
            if limits.is_over() {
                return Next::Stop;
            }
            let row = Row::of(&outcome, scenario, topology);
            if let Some(folder) = &mut folder {
                limits.unwritable(folder.add(&row));
            }
            limits.step(&row);
            progress.step(row.seed, row.vacuous, row.failure().map(ToString::to_string));
            tally.add(&row);
            if limits.reached() { Next::Stop } else { Next::Continue }
        })?;
        tally.time += began.elapsed();
        Ok(())
    }

    /// The command that continues this campaign.
    fn resume(&self, folder: &Path) -> Vec<String> {
        let args = self.args;
        let mut words = vec!["campaign".to_string()];
        words.extend(args.scenarios.iter().cloned());
        let mut option = |name: &str, value: &str| {
            words.extend([format!("--{name}"), value.to_string()]);
        };
        option("seeds", &self.written_seeds());
        if args.shard.of > 1 {
            option("shard", &format!("{}/{}", args.shard.number, args.shard.of));
        }
        args.settings.iter().for_each(|setting| option("set", setting));
        args.bugs.iter().for_each(|bug| option("bug", bug));
        option("resume", &folder.display().to_string());
        words
    }
}

impl Done {
    fn new(
        scenario: Scenario,
        topology: Option<Arc<Topology>>,
        files: Files,
        seeds: String,
    ) -> Done {
        let tally = Tally::new(&scenario, seeds);
        let (scenario, seeds) = (Arc::new(scenario), BTreeSet::new());
        Done { scenario, topology, files, tally, seeds, last: None }
    }

    /// Counts a row that was read from a folder.
    fn add(&mut self, row: Row) {
        if self.seeds.insert(row.seed) {
            self.tally.add(&row);
            self.last = Some(row);
        }
    }
}

/// The exit code of a campaign. Runs that could not be judged are many if they are above this
/// share.
fn exit(tallies: &[&Tally], unjudged: Share) -> ExitStatus {
    let sum = |of: &dyn Fn(&Tally) -> u64| tallies.iter().map(|tally| of(tally)).sum::<u64>();
    if sum(&|tally| tally.broken) > 0 {
        ExitStatus::Broken
    } else if sum(&|tally| tally.runs) == 0
        || tallies.iter().any(|tally| !tally.missing.is_empty())
        || sum(&|tally| tally.could_not_judge) * 1_000_000
            > sum(&|tally| tally.runs) * u64::from(unjudged.0)
    {
        ExitStatus::CouldNotJudge
    } else {
        ExitStatus::Holds
    }
}
