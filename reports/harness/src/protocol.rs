//! Campaigns, shrinking and pinned cases for a protocol, from a test or from a command line.

use std::ops::Range;
use std::path::{Path, PathBuf};

use stormglass_runner::case::ProtocolCase;
use stormglass_runner::host::UserMessage;
use stormglass_runner::outcome::ProtocolOutcome;
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::run::Runner;
use stormglass_runner::search::ShrinkBudget;
use stormglass_runner::system::System;
use stormglass_runner::{failure, repeat};
use stormglass_sim::settings::suggest;

use crate::campaign::SeedTally;
use crate::case_file::{self, SUFFIX, SavedCase};
use crate::exit::ExitStatus;
use crate::output::{Unwritable, describe_io_error};
use crate::protocol::report::{ProtocolReport, facts};
use crate::text::page::Terminal;
use crate::text::words::plural;

#[cfg(feature = "cli")]
mod cli;
pub mod report;

/// Folder of the cases that campaigns save.
pub(crate) const RUNS_FOLDER: &str = "stormglass-runs";
/// Maximum number of runs for shrinking one failure.
const SHRINK_RUNS: u64 = 3_000;
/// Maximum number of events for shrinking one failure.
const SHRINK_EVENTS: u64 = 100_000_000;
/// Number of further forks with which a pinned case runs, because changed code shifts its events.
const PINNED_FORKS: u64 = 50;

/// A reason why there is no result.
#[derive(Clone, Debug)]
pub struct HarnessError {
    pub status: ExitStatus,
    pub text: String,
}

impl From<String> for HarnessError {
    fn from(mistake: String) -> Self {
        HarnessError { status: ExitStatus::Usage, text: format!("error: {mistake}\n") }
    }
}

impl From<Unwritable> for HarnessError {
    fn from(error: Unwritable) -> Self {
        HarnessError { status: ExitStatus::Unwritable, ..error.to_string().into() }
    }
}

/// A protocol under test.
#[derive(Clone)]
pub struct Harness {
    pub(crate) name: String,
    pub(crate) runner: Runner,
    /// The part of each case that is not drawn.
    pub(crate) base: ProtocolCase,
    pub(crate) jobs: usize,
    pub(crate) terminal: Terminal,
}

/// Fails a test with the text of an error.
#[track_caller]
fn or_fail<T>(result: Result<T, HarnessError>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("\n{}", error.text),
    }
}

impl Harness {
    /// Creates a harness that calls `describe` before each run.
    pub fn new<M: UserMessage>(
        name: &str,
        describe: impl Fn(&mut System<M>) + Send + Sync + 'static,
    ) -> Harness {
        let jobs = std::thread::available_parallelism().map_or(1, usize::from);
        Harness {
            name: name.to_string(),
            runner: Runner::new(describe),
            base: ProtocolCase::default(),
            jobs,
            terminal: Terminal::NONE,
        }
    }

    /// Fixes a setting for all seeds.
    #[must_use]
    pub fn set(mut self, setting: &str, value: &str) -> Harness {
        self.base.settings.insert(setting.to_string(), value.to_string());
        self
    }

    /// Switches a planted bug on.
    #[must_use]
    pub fn bug(mut self, name: &str) -> Harness {
        self.base.bugs.insert(name.to_string());
        self
    }

    /// Runs a campaign.
    ///
    /// # Panics
    /// Unless it holds. The first failure is shrunk, explained, and saved in `stormglass-runs`.
    #[track_caller]
    pub fn assert_holds(&self, seeds: Range<u64>) -> SeedTally {
        let tally = or_fail(self.campaign(seeds, 1, &mut |_| {}));
        let (status, mut text) = tally.verdict(&self.name, self.terminal);
        for (failed, _) in tally.failures.values() {
            let (shrunk, line) = or_fail(self.shrink(failed, &mut |_, _| {}));
            let path = self.case_path(RUNS_FOLDER.as_ref(), &shrunk);
            let saved = case_file::write(&path, &self.name, &shrunk)
                .map_or_else(|error| error.to_string(), |()| path.display().to_string());
            text += &format!(
                "{}\n{}",
                facts(&[("shrunk", line), ("case", saved)], self.terminal),
                self.explain(&shrunk)
            );
        }
        assert!(status == ExitStatus::Holds, "\n{text}");
        tally
    }

    /// Runs a campaign until `check` fails, and returns that run shrunk, with its journal.
    ///
    /// # Panics
    /// If it fails in no seed.
    #[track_caller]
    pub fn assert_breaks(&self, check: &str, seeds: Range<u64>) -> ProtocolOutcome {
        let first = |tally: &SeedTally| {
            tally
                .failures
                .values()
                .map(|entry| &entry.0)
                .find(|outcome| outcome.failure.iter().any(|failure| failure.check == check))
                .cloned()
        };
        let tally =
            or_fail(self.campaign_until(seeds, &|tally| first(tally).is_some(), &mut |_| {}));
        match first(&tally) {
            Some(failed) => or_fail(self.shrink(&failed, &mut |_, _| {})).0,
            None => {
                panic!("`{check}` should break\n{}", tally.verdict(&self.name, self.terminal).1)
            }
        }
    }

    /// Runs each case file of a folder, also with other latencies and random numbers.
    ///
    /// # Panics
    /// If there is none, if one does not hold without its planted bugs, or if one no longer fails
    /// with them.
    #[track_caller]
    pub fn assert_pinned(&self, folder: impl AsRef<Path>) {
        or_fail(self.check_folder(folder.as_ref()));
    }

    /// Runs one seed with a journal.
    ///
    /// # Panics
    /// If the system is invalid or does not repeat; not if a check fails.
    #[track_caller]
    pub fn run(&self, seed: u64) -> ProtocolOutcome {
        or_fail(self.traced(&self.case(seed)))
    }

    /// Like [`Harness::run`], for a case file.
    #[track_caller]
    pub fn replay(&self, file: impl AsRef<Path>) -> ProtocolOutcome {
        or_fail(self.load(file.as_ref()).and_then(|saved| self.traced(&saved.case)))
    }

    /// Gives access to the summary, the timeline, the page and the exports of a run.
    pub fn report<'a>(&'a self, outcome: &'a ProtocolOutcome) -> ProtocolReport<'a> {
        ProtocolReport { name: &self.name, outcome, terminal: self.terminal }
    }

    /// Explains the failure of a run that has a journal.
    pub fn explain(&self, failed: &ProtocolOutcome) -> String {
        if failed.failure.is_some() {
            self.report(failed).explanation(&self.runner)
        } else {
            self.report(failed).summary()
        }
    }

    /// Runs seeds in parallel, up to `max_broken` failures. The first seed runs twice before.
    ///
    /// # Errors
    /// If the system is invalid or does not repeat.
    pub fn campaign(
        &self,
        seeds: Range<u64>,
        max_broken: u64,
        on_run: &mut dyn FnMut(&ProtocolOutcome),
    ) -> Result<SeedTally, HarnessError> {
        self.campaign_until(seeds, &|tally| tally.broken >= max_broken, on_run)
    }

    fn campaign_until(
        &self,
        seeds: Range<u64>,
        is_enough: &dyn Fn(&SeedTally) -> bool,
        on_run: &mut dyn FnMut(&ProtocolOutcome),
    ) -> Result<SeedTally, HarnessError> {
        if seeds.is_empty() {
            return Err(format!("the range {seeds:?} has no seed").into());
        }
        self.checked(&self.case(seeds.start))?;
        let mut tally = SeedTally::default();
        let run = |seed| {
            self.runner.run(&self.case(seed)).map_err(|mistake| format!("seed {seed}: {mistake}"))
        };
        let result = parallel::run(&run, self.jobs, seeds, &|_| true, |outcome| {
            if !is_enough(&tally) {
                on_run(&outcome);
                tally.add(outcome);
            }
            if !is_enough(&tally) { Next::Continue } else { Next::Stop }
        });
        // The number of runs after the last failure depends on the threads, so they do not count.
        if !is_enough(&tally) {
            result?;
        }
        Ok(tally)
    }

    pub(crate) fn case(&self, seed: u64) -> ProtocolCase {
        ProtocolCase { seed, ..self.base.clone() }
    }

    pub(crate) fn load(&self, file: &Path) -> Result<SavedCase, HarnessError> {
        let mut saved = case_file::read(file)?;
        if saved.protocol != self.name {
            return Err(format!(
                "{} is a case of `{}`, not of `{}`",
                file.display(),
                saved.protocol,
                self.name
            )
            .into());
        }
        saved.case.settings.extend(self.base.settings.clone());
        saved.case.bugs.extend(self.base.bugs.clone());
        // A setting that is newer than the file has its first value.
        let mut settings = self.runner.run(&saved.case)?.defaults;
        settings.append(&mut saved.case.settings);
        saved.case.settings = settings;
        Ok(saved)
    }

    /// Runs a case, and makes sure that it repeats and that its settings exist.
    pub(crate) fn checked(&self, case: &ProtocolCase) -> Result<ProtocolOutcome, HarnessError> {
        if let Some(difference) = repeat::run_twice(&self.runner, case)? {
            let text = report::difference(&self.name, &difference, self.terminal);
            return Err(HarnessError { status: ExitStatus::CouldNotJudge, text });
        }
        let outcome = self.runner.run(case)?;
        match case.settings.keys().find(|name| !outcome.defaults.contains_key(*name)) {
            Some(name) => {
                let help = suggest(name, outcome.defaults.keys().map(String::as_str), "settings");
                Err(format!("`{name}` is not a setting; {help}").into())
            }
            None => Ok(outcome),
        }
    }

    pub(crate) fn traced(&self, case: &ProtocolCase) -> Result<ProtocolOutcome, HarnessError> {
        Ok(self.runner.trace(&self.checked(case)?)?)
    }

    /// Returns the shrunk run with its journal, and a sentence about it. `progress` receives the
    /// numbers of runs and of remaining faults.
    pub(crate) fn shrink(
        &self,
        failed: &ProtocolOutcome,
        progress: &mut dyn FnMut(u64, usize),
    ) -> Result<(ProtocolOutcome, String), HarnessError> {
        self.checked(&failed.case)?;
        let budget = ShrinkBudget {
            runs: (SHRINK_EVENTS / failed.events.max(1)).clamp(20, SHRINK_RUNS),
            jobs: self.jobs,
        };
        let (case, runs) = failure::shrink(&self.runner, failed, budget, &mut |runs, _, best| {
            progress(runs, best.plan().len());
            Next::Continue
        });
        let shrunk = self.runner.trace(&self.runner.run(&case)?)?;
        if shrunk.reason() != failed.reason() {
            let text = format!(
                "not judged: seed {} fails only sometimes; look for a `HashMap`, the real clock \
                 or a static variable\n\n{}",
                case.seed,
                self.report(failed).summary()
            );
            return Err(HarnessError { status: ExitStatus::CouldNotJudge, text });
        }
        let changed = |outcome: &ProtocolOutcome| {
            outcome
                .case
                .settings
                .iter()
                .filter(|(name, value)| outcome.defaults[*name] != **value)
                .count()
        };
        let sizes = [
            (failed.effects.len(), shrunk.effects.len(), "fault"),
            (changed(failed), changed(&shrunk), "changed setting"),
        ];
        let sizes = sizes
            .iter()
            .filter(|size| size.0 > 0)
            .map(|(from, to, noun)| format!("{} to {to}, ", plural(*from as u64, noun)));
        let limit = if runs >= budget.runs { ", which is the limit" } else { "" };
        Ok((shrunk, format!("{}in {}{limit}", String::from_iter(sizes), plural(runs, "run"))))
    }

    pub(crate) fn case_path(&self, folder: &Path, shrunk: &ProtocolOutcome) -> PathBuf {
        let bugs = String::from_iter(shrunk.case.bugs.iter().map(|bug| format!("-{bug}")));
        let name = format!("{}-{}{bugs}", self.name, shrunk.case.seed);
        folder.join(name.replace(|c: char| !c.is_alphanumeric(), "-") + ".min" + SUFFIX)
    }

    fn check_folder(&self, folder: &Path) -> Result<(), HarnessError> {
        let files =
            std::fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
        let mut files: Vec<PathBuf> = files
            .map_err(|error| format!("{}: {}", folder.display(), describe_io_error(&error)))?;
        files.retain(|file| file.extension().is_some_and(|extension| extension == "json"));
        files.sort();
        if files.is_empty() {
            return Err(format!("{} has no case file", folder.display()).into());
        }
        files.iter().try_for_each(|file| {
            let result = self.check_pinned(&self.load(file)?);
            result.map_err(|error| HarnessError {
                text: format!("{}\n{}", file.display(), error.text),
                ..error
            })
        })
    }

    fn check_pinned(&self, SavedCase { case, breaks, .. }: &SavedCase) -> Result<(), HarnessError> {
        self.checked(case)?;
        let (mut is_caught, mut has_effect) = (case.bugs.is_empty(), case.plan().is_empty());
        for fork in [case.fork].into_iter().chain(1..=PINNED_FORKS) {
            let mut case = ProtocolCase { fork, ..case.clone() };
            is_caught = is_caught
                || self
                    .runner
                    .run(&case)?
                    .failure
                    .is_some_and(|failure| Some(failure.check) == breaks.as_deref());
            case.bugs.clear();
            let outcome = self.runner.run(&case)?;
            has_effect |= outcome.effects.iter().any(|effect| effect.took_effect);
            if !outcome.holds() {
                return Err(HarnessError {
                    status: ExitStatus::Broken,
                    text: self.explain(&self.runner.trace(&outcome)?),
                });
            }
        }
        let problem = match (is_caught, has_effect || !case.bugs.is_empty()) {
            (true, true) => return Ok(()),
            (false, _) => "the case no longer catches its planted bugs",
            (_, false) => "no fault of the case has an effect any more",
        };
        Err(format!("{problem}; pin a new one from a campaign").into())
    }
}
