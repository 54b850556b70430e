//! Simulations in `cargo test`: run many seeds, assert on the rows of one, save each
//! failure as a case.
//!
//! ```no_run
//! # fn topology() -> stormglass::prelude::TopologyBuilder { TopologyBuilder::new("parcels") }
//! use stormglass::prelude::*;
//!
//! let registry = Registry::default().with("parcels", topology);
//! Simulation::load("scenarios/faults.toml").with(registry).holds(0..50);
//! ```
//!
//! If a seed fails, the test fails at this line. Its message explains the failure and ends with the
//! command that runs the saved case again in the same test:
//!
//! ```text
//! STORMGLASS_REPLAY=stormglass-runs/parcels-13.case.json cargo test parcels_survive_faults
//! ```
//!
//! The replay prints a timeline, too, and writes the run as a page for a browser beside the case.
//!
//! [`Simulation::run`] returns the rows, the measurements and the report of one seed. Assert on its
//! [rows](TestRun::rows), or keep its results as a snapshot:
//! `insta::assert_snapshot!(simulation.run(7).redacted())`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass_format::problem::Problem;
use stormglass_format::scenario::{Guarantee, Scenario};
use stormglass_scenarios::failure::case::Case;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::outcome::{RunOutcome, Verdict};
use stormglass_scenarios::run::Setup;
use stormglass_scenarios::studies::planted_bugs;
use stormglass_topologies::Registry;

use crate::cli::{CommandResult, ExitStatus};
use crate::export::OutputArgs;
use crate::files::{self, Files};
use crate::page::Terminal;
use crate::stderr::note;
use crate::summary::Report;
use crate::{panics, shell};

mod rows;
#[cfg(test)]
mod tests;

pub use rows::Rows;

/// The environment variable that names a case. A test whose simulation has the scenario of that
/// case runs it, and no seed.
pub const REPLAY: &str = "STORMGLASS_REPLAY";

/// A scenario that can be run in a test.
///
/// A mistake in it fails the test with the message that the command line would print.
#[derive(Clone, Debug)]
pub struct Simulation {
    /// Name or path, as given.
    name: String,
    scenario: Arc<Scenario>,
    files: Files,
    registry: Registry,
    bugs: Vec<String>,
    cases: PathBuf,
}

/// The old name of [`Simulation`].
#[deprecated = "it is called `Simulation` now"]
pub type Storm = Simulation;

/// One run of a simulation.
#[derive(Clone, Debug)]
pub struct TestRun {
    /// Verdict and measurements.
    pub outcome: RunOutcome,
    /// The report that `stormglass run` prints, without colours.
    pub page: String,
    /// The guarantee that the run was checked for.
    guarantee: Guarantee,
    /// Sentences by the name of their kind.
    warnings: BTreeMap<String, String>,
}

impl Simulation {
    /// Loads a scenario: the name of a shipped one, or the path of a file, relative to the folder
    /// of the crate's `Cargo.toml`.
    ///
    /// # Panics
    /// If it does not exist, or has a mistake.
    #[track_caller]
    pub fn load(name: &str) -> Simulation {
        Simulation::set(name, &[])
    }

    /// Loads a scenario and changes some of its keys, such as `"input.rate=5k/s"`.
    ///
    /// # Panics
    /// If it does not exist, or has a mistake with these settings.
    #[track_caller]
    pub fn set(name: &str, settings: &[&str]) -> Simulation {
        let settings: Vec<String> = settings.iter().map(ToString::to_string).collect();
        let (scenario, files) = or_panic(files::scenario(name, &settings));
        Simulation {
            name: name.to_string(),
            scenario: Arc::new(scenario),
            files,
            registry: Registry::default(),
            bugs: Vec::new(),
            cases: PathBuf::from(files::RUNS),
        }
    }

    /// Adds topologies of your own.
    #[must_use]
    pub fn with(self, registry: Registry) -> Simulation {
        Simulation { registry, ..self }
    }

    /// Plants a bug in the engine, to see the test fail; `stormglass bugs` finds all of them.
    #[must_use]
    pub fn planted(mut self, bug: &str) -> Simulation {
        self.bugs.push(bug.to_string());
        self
    }

    /// Sets the folder for cases of failures; `stormglass-runs` by default.
    #[must_use]
    pub fn cases_into(self, folder: impl Into<PathBuf>) -> Simulation {
        Simulation { cases: folder.into(), ..self }
    }

    /// Runs one seed, or the case that [`REPLAY`] names. Saves a case if an invariant is broken.
    ///
    /// # Panics
    /// If the scenario names something that does not exist, such as a topology.
    #[track_caller]
    pub fn run(&self, seed: u64) -> TestRun {
        self.run_with(seed, RowRecording::All, true)
    }

    #[track_caller]
    fn run_with(&self, seed: u64, rows: RowRecording, recovery_time: bool) -> TestRun {
        or_panic(match or_panic(self.case()) {
            Some((path, case)) => self.replay(&path, &case),
            None => self.try_run(seed, rows, recovery_time),
        })
    }

    /// Runs seeds until one breaks an invariant. Each kind of warning, such as a result that was
    /// not compared, is written to standard error once, also if the test passes.
    ///
    /// # Panics
    /// If a seed breaks an invariant: with the report that explains it, and the command that runs
    /// its case again. Also if no seed could be judged.
    #[track_caller]
    pub fn holds(&self, seeds: Range<u64>) {
        let replays = or_panic(self.case()).is_some();
        let mut unjudged = format!("there is no seed in {seeds:?}");
        let (mut judged, mut warned) = (false, BTreeSet::new());
        for seed in seeds {
            let TestRun { outcome, page, warnings, .. } =
                self.run_with(seed, RowRecording::First, false);
            for (name, sentence) in warnings {
                if warned.insert(name) {
                    note!("warning: seed {} of {}: {sentence}", outcome.seed, self.name);
                }
            }
            match outcome.verdict {
                Verdict::Broken { .. } => {
                    panic!("seed {} of {} failed\n\n{page}", outcome.seed, self.name)
                }
                Verdict::Holds => judged = true,
                Verdict::CouldNotJudge(_) => unjudged = format!("no seed was judged\n\n{page}"),
            }
            if replays {
                println!("{page}");
                break;
            }
        }
        assert!(judged, "{unjudged}");
    }

    /// The case that [`REPLAY`] names, if it is one of this scenario.
    fn case(&self) -> Result<Option<(PathBuf, Case)>, Problem> {
        let Some(path) = std::env::var_os(REPLAY).map(PathBuf::from) else { return Ok(None) };
        let case = Case::from_json(&files::read(&path)?, &path.display().to_string())?;
        let same = case.source == self.scenario.origin.source();
        Ok(same.then_some((path, case)))
    }

    fn replay(&self, path: &Path, case: &Case) -> Result<TestRun, Problem> {
        let files = Files::of_case(case);
        let mut setup = case.setup(&self.registry, &|name| files.load(name))?;
        setup.record = true;
        setup.chronicle = true;
        setup.rows = RowRecording::All;
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        // Beside the case: `x-7.html` for `x-7.case.json`.
        let html = path.with_extension("").with_extension("html");
        let outputs = OutputArgs { html: Some(html.clone()), ..OutputArgs::default() };
        let (outcome, files) = outputs.run(setup)?;
        let report = Report {
            scenario: &scenario,
            topology: &topology,
            outcome: &outcome,
            repeat: &replay_command(path),
            timeline: true,
            shrunk: case.shrunk,
            terminal: Terminal::NONE,
        };
        let page = format!("{}page    {}\n", report.page(), html.display());
        let mut answer = CommandResult::new(page, ExitStatus::of(&outcome.verdict));
        outputs.finish(&report, files, &mut answer);
        let page = answer.text + &answer.notes;
        let warnings = report.names().warnings(&outcome);
        Ok(TestRun { outcome, page, guarantee: scenario.guarantee, warnings })
    }

    fn try_run(
        &self,
        seed: u64,
        rows: RowRecording,
        recovery_time: bool,
    ) -> Result<TestRun, Problem> {
        let load = |name: &str| self.files.load(name);
        let mut setup = Setup::new(&self.scenario, &self.registry, &load, seed)?;
        (setup.rows, setup.recovery_time) = (rows, recovery_time);
        setup.bugs =
            self.bugs.iter().map(|bug| planted_bugs::bug(bug)).collect::<Result<_, _>>()?;
        let (scenario, topology) = (Arc::clone(&setup.scenario), Arc::clone(&setup.topology));
        let (outcome, panic) = panics::quietly(|| setup.run());
        let repeat = match outcome.violations() {
            [] => shell::command(&self.words(seed)),
            _ => replay_command(&self.save(&scenario, &outcome)?),
        };
        let report = Report {
            scenario: &scenario,
            topology: &topology,
            outcome: &outcome,
            repeat: &repeat,
            timeline: false,
            shrunk: None,
            terminal: Terminal::NONE,
        };
        let panic = panic.map_or(String::new(), |panic| format!("panic   {}\n", panic.place));
        let page = report.page() + &panic;
        let warnings = report.names().warnings(&outcome);
        Ok(TestRun { outcome, page, guarantee: scenario.guarantee, warnings })
    }

    /// Writes the case of a failure.
    fn save(&self, scenario: &Scenario, outcome: &RunOutcome) -> Result<PathBuf, Problem> {
        let path = files::case_path(outcome);
        let path = self.cases.join(path.file_name().unwrap_or_default());
        files::write_case(&Case::new(scenario, outcome)?, &path)?;
        Ok(path)
    }

    /// The arguments of the command that gives the same run.
    fn words(&self, seed: u64) -> Vec<String> {
        let mut words = vec!["run".to_string(), self.name.clone()];
        words.extend(["--seed".to_string(), seed.to_string()]);
        let settings = self.scenario.origin.written().map_or(&[][..], |(_, settings)| settings);
        words.extend(settings.iter().flat_map(|set| ["--set".to_string(), set.clone()]));
        words.extend(self.bugs.iter().flat_map(|bug| ["--bug".to_string(), bug.clone()]));
        words
    }
}

/// The command that runs a case again in the test that calls this.
fn replay_command(case: &Path) -> String {
    let case = shell::quote(&case.display().to_string());
    let release = if cfg!(debug_assertions) { "" } else { " --release" };
    // Cargo names the thread of a test after it; with a single thread there is no name.
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main").unwrap_or_default();
    format!("{REPLAY}={case} cargo test{release} {test}").trim_end().to_string()
}

#[track_caller]
fn or_panic<T>(result: Result<T, Problem>) -> T {
    match result {
        Ok(value) => value,
        Err(problem) => panic!("{problem}"),
    }
}
