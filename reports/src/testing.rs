//! Simulations in `cargo test`: run many seeds, assert on the rows of one, save each
//! failure as a case.
//!
//! ```
//! use stormglass::prelude::*;
//!
//! let flow = Dataflow::new("sums");
//! flow.spout::<u32>("numbers", 1)
//!     .key_by(|number| number % 2)
//!     .stateful_map("sum", 2, |number, sum: &mut u32| {
//!         *sum += number;
//!         *sum
//!     })
//!     .sink("publish", 1);
//! let simulation = Simulation::new(flow.finish()).input(&Vec::from_iter(1..=100));
//! simulation.passes(0..5);
//! assert_eq!(simulation.run(7).records::<u32>("publish").last(), Some(&2550));
//! ```
//!
//! [`Simulation::load`] takes the input, the cluster and the faults from a scenario file instead.
//!
//! If a seed fails, the test fails at this line. Its message explains the shrunk failure, and ends
//! with the command that runs the saved case again in the same test:
//!
//! ```text
//! STORMGLASS_REPLAY=stormglass-runs/parcels-13.min.case.json cargo test parcels_survive_faults
//! ```
//!
//! The replay also prints a timeline, and writes an HTML report next to the case.
//!
//! [`Simulation::run`] returns the rows, the measurements and the report of one seed. Assert on its
//! [rows](TestRun::rows), or keep its two snapshots with `insta::assert_snapshot!`:
//! [`TestRun::rows_snapshot`] and [`TestRun::history_snapshot`].

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Scenario;
use stormglass_harness::case_file::RUNS_FOLDER;
use stormglass_harness::command::job_reference::JobReference;
use stormglass_harness::report::obligation::{Obligations, Policy};
use stormglass_multilang::Programs;
use stormglass_scenarios::outcome::rows::RowRecording;
use stormglass_scenarios::outcome::{Cause, RunOutcome, Verdict};
use stormglass_scenarios::run::Setup;
use stormglass_sim::units::Share;
use stormglass_studies::failure::case::Case;
use stormglass_studies::failure::explain::record_lineage;
use stormglass_studies::planted_bugs;
use stormglass_topologies::Registry;
use stormglass_verdict::finding::Invariant;

use crate::command::result::CommandResult;
use crate::command::{case_setup, run_arguments};
use crate::files::hosts::{Hosts, comparing_rows};
use crate::files::{self, Files};
use crate::kinds::classify::Kind;
use crate::kinds::cluster::export::OutputArgs;
use crate::page::Terminal;
use crate::stderr::note;
use crate::summary::{Report, obligations, snapshot};
use crate::{cli, kinds, panics, shell};

mod failure;
mod input;
pub(crate) mod new_process;
mod rows;
#[cfg(test)]
mod tests;
mod values;

use new_process::test_name;
pub use rows::Rows;
pub use values::{Action, Cluster, Fault, Target, Trigger};

/// Environment variable that names a case file. A test that uses the case's scenario replays the
/// case instead of running its seeds.
pub const REPLAY: &str = "STORMGLASS_REPLAY";

/// The share of seeds that may reach no verdict, as in `campaign`.
const MAX_INCONCLUSIVE: Share = Share(50_000);

/// The options of the command line that a report can advise, and their forms in a test.
const OPTIONS_IN_TESTS: [(&str, &str); 3] = [
    ("--rows FILE", "`.run(SEED).records(SINK)`"),
    ("`--set ", "`.setting(\"KEY=VALUE\")`"),
    ("`--allow ", "`.setting(\"allow-hazards=['NAME']\")`"),
];

/// A scenario that can be run in a test.
///
/// An error in the scenario fails the test with the message that the command line would print.
#[derive(Clone, Debug)]
pub struct Simulation {
    /// Scenario name or path, as given.
    name: String,
    scenario: Arc<Scenario>,
    files: Files,
    registry: Registry,
    bugs: Vec<String>,
    cases_dir: PathBuf,
    /// Whether the topology was given as a value, and so is in no other registry.
    owns_topology: bool,
    /// The topics whose records the test has given.
    topics: Vec<input::GivenTopic>,
    policy: Policy,
}

/// The result of running one seed in a test.
#[derive(Clone, Debug)]
pub struct TestRun {
    /// Verdict and measurements.
    pub outcome: RunOutcome,
    /// The report that `stormglass run` prints, without colours.
    pub page: String,
    history: String,
    /// The kind and the message of each warning.
    warnings: Vec<(String, String)>,
    obligations: Obligations,
    simulation: Simulation,
    setup: Setup,
    /// The line of the report with the place of a panic; empty without one.
    panic_line: String,
    /// Whether the run is that of a saved case.
    is_replay: bool,
}

impl Simulation {
    /// Loads a scenario: the name of a shipped one, or the path of a file, relative to the folder
    /// of the crate's `Cargo.toml`.
    ///
    /// # Panics
    /// If the scenario does not exist or is invalid.
    #[track_caller]
    pub fn load(name: &str) -> Simulation {
        Simulation::set(name, &[])
    }

    /// Loads a scenario and changes some of its keys, such as `"input.rate=5k/s"`.
    ///
    /// # Panics
    /// If the scenario does not exist, or is invalid with these settings.
    #[track_caller]
    pub fn set(name: &str, settings: &[&str]) -> Simulation {
        let settings = Vec::from_iter(settings.iter().copied().map(Into::into));
        let (scenario, files) = or_panic(files::load_scenario(name, &settings));
        let programs =
            if files::jar::is_jar(name) { Programs::allowed() } else { Programs::Refused };
        Simulation::of(name, scenario, files, Registry::default().with_programs(programs))
    }

    fn of(name: &str, scenario: Scenario, files: Files, registry: Registry) -> Simulation {
        Simulation {
            name: name.to_string(),
            scenario: Arc::new(scenario),
            files,
            registry: comparing_rows(registry),
            topics: Vec::new(),
            bugs: Vec::new(),
            cases_dir: RUNS_FOLDER.into(),
            owns_topology: false,
            policy: Policy::default(),
        }
    }

    /// Sets the registry, which makes your own topologies and connectors available.
    #[must_use]
    pub fn with(self, mut registry: Registry) -> Simulation {
        if let Some(topology) = self.registry.get(&self.name).filter(|_| self.owns_topology) {
            registry = registry.with_topology(topology);
        }
        let registry = new_process::enter(comparing_rows(registry.with_hosts()));
        Simulation { registry, ..self }
    }

    /// Plants a bug in the engine, to check that the test fails. See `list --bugs` for all
    /// bugs.
    #[must_use]
    pub fn planted(mut self, bug: &str) -> Simulation {
        self.bugs.push(bug.to_string());
        self
    }

    /// Accepts that no seed exercises an obligation, such as `fault:2` or `sometimes:NAME`.
    #[must_use]
    pub fn allow_untested(mut self, name: &str) -> Simulation {
        self.policy.allow_untested.push(name.to_string());
        self
    }

    /// Sets the folder in which failing cases are saved; `stormglass-runs` by default.
    #[must_use]
    pub fn cases_into(self, folder: impl Into<PathBuf>) -> Simulation {
        Simulation { cases_dir: folder.into(), ..self }
    }

    /// Runs one seed, or the case that [`REPLAY`] names. If an invariant is violated, it saves a
    /// case and still returns, so that a test can expect that.
    ///
    /// # Panics
    /// If the scenario names something that does not exist, such as a topology.
    #[track_caller]
    pub fn run(&self, seed: u64) -> TestRun {
        new_process::note_run();
        self.run_with(seed, RowRecording::All, true)
    }

    /// As [`run`](Self::run), for a property test, which shrinks and repeats its failures itself.
    /// Each failure replaces the saved case, so the smallest stays.
    ///
    /// # Errors
    /// The short report, if the run violates an invariant or does not finish.
    #[track_caller]
    pub fn run_as_property(&self, seed: u64) -> Result<TestRun, String> {
        let registry = new_process::for_property_test(self.registry.clone());
        let simulation = Simulation { registry, ..self.clone() };
        let run = or_panic(simulation.try_run(seed, RowRecording::All, false));
        if run.outcome.passes_or_is_vacuous() { Ok(run) } else { Err(run.brief_report()) }
    }

    #[track_caller]
    fn run_with(&self, seed: u64, rows: RowRecording, recovery_time: bool) -> TestRun {
        or_panic(match or_panic(self.replay_case()) {
            Some((path, case)) => self.replay(&path, &case),
            None => self.try_run(seed, rows, recovery_time),
        })
    }

    /// Runs seeds until one violates an invariant. Each kind of warning, such as a result that was
    /// not compared, is written to standard error once, also if the test passes.
    ///
    /// # Panics
    /// If a seed violates an invariant, with its shrunk run and the command that replays the case.
    /// Also if the job fails for good in a seed, more than 5 % of the seeds reach no verdict, or
    /// none exercises a declared fault, expected result, threshold or `sometimes`.
    #[track_caller]
    pub fn passes(&self, seeds: Range<u64>) {
        if new_process::is_waiting() {
            return;
        }
        let is_replay = or_panic(self.replay_case()).is_some();
        let mut inconclusive_message = format!("there is no seed in {seeds:?}");
        let (mut any_passed, mut warned) = (false, BTreeSet::new());
        let (mut exercised, mut undecided) = (Obligations::default(), Vec::new());
        for seed in seeds.clone() {
            let run = self.run_with(seed, RowRecording::First, false);
            let TestRun { outcome, page, warnings, obligations, .. } = &run;
            for (name, sentence) in warnings {
                if warned.insert(name.clone()) {
                    note!("warning: seed {} of {}: {sentence}", outcome.seed, self.name);
                }
            }
            exercised.merge(obligations.clone());
            let mut reasons = outcome.findings.inconclusive_reasons.iter();
            if outcome.verdict.is_failure() || reasons.any(|why| why.cause == Cause::JobFailed) {
                panic!("seed {} of {} failed\n\n{}", outcome.seed, self.name, run.shrunk_report());
            } else if outcome.verdict == Verdict::Passed {
                any_passed = true;
            } else if outcome.passes_or_is_vacuous() {
                inconclusive_message = format!("all seeds are inconclusive\n\n{page}");
            } else {
                undecided.push(page.clone());
            }
            if is_replay {
                println!("{page}");
                break;
            }
        }
        let runs = (!is_replay).then_some(seeds.end.saturating_sub(seeds.start));
        if let Some(page) = undecided.first() {
            let (count, all) = (undecided.len() as u64, runs.unwrap_or(1));
            let are_few = Verdict::of_inconclusive(count, all, MAX_INCONCLUSIVE) == Verdict::Passed;
            assert!(are_few, "{count} of {all} seeds are inconclusive; the first:\n\n{page}");
        }
        assert!(any_passed, "{inconclusive_message}");
        let gaps = exercised.untested(runs, &self.policy).gaps;
        assert!(
            gaps.is_empty(),
            "the seeds {seeds:?} of {} are inconclusive\n{}\n\
             if that is intended, pass the name to `allow_untested`",
            self.name,
            gaps.join("\n")
        );
    }

    /// Loads the case that [`REPLAY`] names, if it belongs to this scenario.
    fn replay_case(&self) -> Result<Option<(PathBuf, Case)>, Diagnostic> {
        let Some(path) = std::env::var_os(REPLAY).map(PathBuf::from) else { return Ok(None) };
        let case = files::read_case(&path)?;
        let is_same_scenario = case.source == self.scenario.origin.source();
        if !is_same_scenario {
            return Ok(None);
        }
        let topology = self.scenario.topology(&self.registry)?;
        let case = case.with_job(&self.scenario, &|name| topology.find(name).is_some())?;
        Ok(Some((path, case)))
    }

    fn replay(&self, path: &Path, case: &Case) -> Result<TestRun, Diagnostic> {
        let mut setup = case_setup(case, &self.registry)?;
        setup.record.control_events = true;
        setup.record.history = true;
        setup.record.rows = RowRecording::All;
        // Next to the case: `x-7.html` for `x-7.case.json`.
        let html = path.with_extension("").with_extension("html");
        let outputs = OutputArgs { html: Some(html.clone()), ..OutputArgs::default() };
        let (outcome, files) = outputs.run(setup.clone())?;
        let outcome = outcome.unless_rule_is_invalid()?;
        let command = replay_command(path);
        let mut report = Report::of_run(&setup, &outcome, &command);
        report.terminal = Terminal::NONE;
        report.show_timeline = true;
        report.shrunk = case.shrunk;
        let page = format!("{}page     {}\n", report.page().text(report.terminal), html.display());
        let mut result = CommandResult::new(page, outcome.verdict);
        outputs.finish(&report, files, &mut result);
        let page = result.text + &result.notes;
        let warnings = report.warnings();
        let history = snapshot::history(&report);
        let obligations = Obligations::default();
        let simulation = self.clone();
        Ok(TestRun {
            outcome,
            page,
            history,
            warnings,
            obligations,
            simulation,
            setup,
            panic_line: String::new(),
            is_replay: true,
        })
    }

    fn try_run(
        &self,
        seed: u64,
        rows: RowRecording,
        recovery_time: bool,
    ) -> Result<TestRun, Diagnostic> {
        let load = |name: &str| self.files.load(name);
        let mut setup = Setup::new(&self.scenario, &self.registry, &load, seed)?;
        (setup.record.rows, setup.record.recovery_time) = (rows, recovery_time);
        setup.bugs = planted_bugs::find_engine_bugs(&self.bugs)?;
        let (outcome, panic) = panics::capture_panics(|| setup.clone().run());
        let mut outcome = outcome.unless_rule_is_invalid()?;
        add_trace_of_wrong_values(&setup, &mut outcome);
        let (_, settings) = self.scenario.origin.text_and_settings().unwrap_or_default();
        let rerun_command = if !outcome.violations().is_empty() {
            let path = self.case_path(&setup.scenario, &outcome);
            self.save_case(&path, Case::new(&setup.scenario, &outcome)?, &setup.scenario)?;
            replay_command(&path)
        } else if self.owns_topology {
            test_command()
        } else {
            shell::command(&run_arguments(&self.name, seed, settings, &self.bugs))
        };
        let mut report = Report::of_run(&setup, &outcome, &rerun_command);
        report.terminal = Terminal::NONE;
        let panic_line =
            panic.map_or(String::new(), |panic| format!("panic    {}\n", panic.location));
        let mut page = report.page().text(report.terminal) + &panic_line;
        if outcome.verdict != Verdict::Passed {
            page = with_options_in_tests(&page);
        }
        let warnings = report.warnings();
        let history = snapshot::history(&report);
        let obligations = obligations::of_run(&self.scenario, &setup, &outcome);
        let simulation = self.clone();
        Ok(TestRun {
            outcome,
            page,
            history,
            warnings,
            obligations,
            simulation,
            setup,
            panic_line,
            is_replay: false,
        })
    }

    fn case_path(&self, scenario: &Scenario, outcome: &RunOutcome) -> PathBuf {
        self.cases_dir.join(files::case_path(scenario, outcome).file_name().unwrap_or_default())
    }

    fn save_case(
        &self,
        path: &Path,
        mut case: Case,
        scenario: &Scenario,
    ) -> Result<(), Diagnostic> {
        // The process that has started this one has the case, and may be reading it.
        if new_process::is_waiting() {
            return Ok(());
        }
        files::copies::add_to(&mut case, scenario, &self.files, &self.registry);
        let (_, settings) = self.scenario.origin.text_and_settings().unwrap_or_default();
        let arguments = run_arguments(&self.name, case.plan.run_seed(), settings, &[]);
        let kinds = kinds::all(&self.registry, &Default::default());
        let options = cli::parse(&kinds, ["stormglass".into()].into_iter().chain(arguments));
        let job = JobReference::new(&options.unwrap_or_default(), &self.name, &scenario.name);
        let written =
            job.write_case(path, &files::case_text(case, Kind::of_scenario(scenario).name()));
        written.map_err(|error| Diagnostic::new(&error.path, error.message))
    }
}

/// Repeats a run that differs from the oracle with a trace. Its findings have only the fingerprints
/// of the wrong and the expected values.
fn add_trace_of_wrong_values(setup: &Setup, outcome: &mut RunOutcome) {
    let of_values = [Invariant::OutputEqualsOracle, Invariant::StateEqualsOracle];
    if outcome.violations().iter().all(|violation| !of_values.contains(&violation.invariant())) {
        return;
    }
    let setup = setup.clone().recording(|record| record.skips_repetitions = true);
    let (traced, _) = panics::capture_panics(|| {
        let mut traced = record_lineage::traced(setup.clone()).run();
        record_lineage::complete_trace(&setup, &mut traced);
        traced
    });
    if traced.digest == outcome.digest {
        outcome.trace = traced.trace;
    }
}

/// Says, before the last lines of a report, what a test writes for each option that it names.
fn with_options_in_tests(page: &str) -> String {
    let mut lines = String::new();
    for (advice, form) in OPTIONS_IN_TESTS.iter().filter(|(advice, _)| page.contains(advice)) {
        lines += &format!("\nin Rust  {} is {form}", advice.trim_matches(['`', ' ']));
    }
    let last_lines = if page.contains("\ndigest ") { "\ndigest " } else { "\nreplay " };
    page.replacen(last_lines, &format!("{lines}{last_lines}"), 1)
}

/// Returns the command that replays a case in the calling test.
fn replay_command(case: &Path) -> String {
    format!("{REPLAY}={} {}", shell::quote(&case.display().to_string()), test_command())
}

fn test_command() -> String {
    let release = if cfg!(debug_assertions) { "" } else { " --release" };
    format!("cargo test{release} {}", test_name().unwrap_or_default()).trim_end().to_string()
}

#[track_caller]
fn or_panic<T>(result: Result<T, Diagnostic>) -> T {
    match result {
        Ok(value) => value,
        Err(problem) => panic!("{problem}"),
    }
}
