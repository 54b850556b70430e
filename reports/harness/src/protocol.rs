//! Campaigns, shrinking and pinned cases for a protocol, from a test or from a command line.

use std::ops::Range;
use std::path::Path;

use stormglass_runner::case::ProtocolCase;
use stormglass_runner::failure::{self, repeat};
use stormglass_runner::host::UserMessage;
use stormglass_runner::outcome::ProtocolOutcome;
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::run::Runner;
use stormglass_runner::shrink::{ShrinkBudget, ShrinkProgress};
use stormglass_runner::signature::Signature;
use stormglass_runner::system::System;
use stormglass_runner::verdict::Verdict;
use stormglass_sim::settings::suggest;
use stormglass_sim::units::Share;

use self::case::SavedCase;
use self::coverage::CheckCoverage;
use self::report::ProtocolReport;
use crate::campaign::job_count;
use crate::campaign::row::RunRow;
use crate::campaign::summary::CampaignSummary;
use crate::campaign::tally::{AfterRun, Tally};
use crate::case_file::{self, CaseFile, RUNS_FOLDER};
use crate::exit::{CommandError, ExitStatus};
use crate::report::{Page, PagePart, Urgency};
use crate::text::page::Terminal;
use crate::text::words::plural;

#[cfg(feature = "cli")]
mod adapter;
mod case;
pub(crate) mod coverage;
#[cfg(feature = "cli")]
mod help;
pub mod report;

/// Maximum number of runs for shrinking one failure.
const SHRINK_RUNS: u64 = 3_000;
/// Maximum number of events for shrinking one failure.
const SHRINK_EVENTS: u64 = 100_000_000;
/// Number of further forks with which a pinned case runs, because changed code shifts its events.
const PINNED_FORKS: u64 = 50;

/// A protocol under test.
#[derive(Clone)]
pub struct Harness {
    name: String,
    runner: Runner,
    /// The part of each case that is not drawn.
    base: ProtocolCase,
    terminal: Terminal,
}

/// Fails a test with the text of an error.
#[track_caller]
fn or_fail<T>(result: Result<T, CommandError>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("\n{}", error.text()),
    }
}

struct ShrunkRun {
    /// The run, with its journal.
    outcome: ProtocolOutcome,
    runs: u64,
    ended_early: bool,
    /// The sizes before and after.
    sizes: String,
}

impl ShrunkRun {
    fn sentence(&self) -> String {
        let limit = if self.ended_early { ", which is the limit" } else { "" };
        format!("{}in {}{limit}", self.sizes, plural(self.runs, "run"))
    }
}

impl Harness {
    /// Creates a harness that calls `describe` before each run.
    pub fn new<M: UserMessage>(
        name: &str,
        describe: impl Fn(&mut System<M>) + Send + Sync + 'static,
    ) -> Harness {
        Harness {
            name: name.to_string(),
            runner: Runner::new(describe),
            base: ProtocolCase::default(),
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
    pub fn assert_holds(&self, seeds: Range<u64>) -> Tally {
        let tally = or_fail(self.campaign(seeds, &|row| row.failure().is_some()));
        let mut page = self.page(&tally);
        for group in &tally.failures {
            let shrunk = or_fail(self.shrink_seed(group.seed));
            let name = case_file::name(&self.name, group.seed, &self.base.bugs);
            let path = case_file::shrunk_path(&Path::new(RUNS_FOLDER).join(name));
            let saved = case_file::write(&path, &case::to_json(&self.name, &shrunk.outcome))
                .map_or_else(|error| error.to_string(), |()| path.display().to_string());
            page.add(PagePart::of_lines("", vec![("shrunk", shrunk.sentence()), ("case", saved)]));
            page.add(PagePart::of_text("Smallest run", self.explain(&shrunk.outcome)));
        }
        assert!(page.verdict == Verdict::Holds, "\n{}", page.text(self.terminal));
        tally
    }

    /// Runs a campaign until `check` fails, and returns that run shrunk, with its journal.
    ///
    /// # Panics
    /// If it fails in no seed.
    #[track_caller]
    pub fn assert_breaks(&self, check: &str, seeds: Range<u64>) -> ProtocolOutcome {
        let breaks = |signature: &Signature| signature.invariant == check;
        let tally = or_fail(self.campaign(seeds, &|row| row.failure().is_some_and(breaks)));
        match tally.failures.iter().find(|group| breaks(&group.signature)) {
            Some(group) => or_fail(self.shrink_seed(group.seed)).outcome,
            None => {
                let mut page = self.page(&tally);
                for group in &tally.failures {
                    let text = format!("{}, e.g. seed {}", group.signature, group.seed);
                    page.line(Urgency::Failure, "broken", text);
                }
                panic!("`{check}` should break\n{}", page.text(self.terminal))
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
        or_fail(self.load_path(file.as_ref()).and_then(|saved| self.traced(&saved.case)))
    }

    /// Gives access to the summary, the timeline, the page and the exports of a run.
    pub fn report<'a>(&'a self, outcome: &'a ProtocolOutcome) -> ProtocolReport<'a> {
        ProtocolReport { name: &self.name, outcome, terminal: self.terminal }
    }

    /// Explains the failure of a run that has a journal.
    pub fn explain(&self, failed: &ProtocolOutcome) -> String {
        if failed.failure.is_some() {
            self.report(failed).explanation(&self.runner).text(self.terminal)
        } else {
            self.report(failed).summary()
        }
    }

    /// Runs seeds in parallel, and passes their outcomes to `on_run` in order, until it says stop.
    /// Checks beforehand that the first seed repeats.
    ///
    /// # Panics
    /// If the system is invalid or does not repeat; not if a check fails.
    #[track_caller]
    pub fn for_each_run(&self, seeds: Range<u64>, on_run: &mut dyn FnMut(ProtocolOutcome) -> Next) {
        or_fail(self.check_first(&seeds));
        let mut next = Next::Continue;
        let run = |seed| self.run_seed(seed);
        or_fail(parallel::run(&run, job_count(None), seeds, &|_| true, |outcome| {
            if next != Next::Stop {
                next = on_run(outcome);
            }
            next
        }));
    }

    fn campaign(
        &self,
        seeds: Range<u64>,
        is_last: &dyn Fn(&RunRow) -> bool,
    ) -> Result<Tally, CommandError> {
        self.check_first(&seeds)?;
        let mut tally =
            Tally::new(&self.name, format!("{seeds:?}"), Box::<CheckCoverage>::default());
        let mut on_row =
            |row: &RunRow| if is_last(row) { AfterRun::Stop } else { AfterRun::Continue };
        tally.run(&|seed| self.row(seed), job_count(None), seeds, &|_| true, &mut on_row)?;
        Ok(tally)
    }

    fn page(&self, tally: &Tally) -> Page {
        let summary =
            CampaignSummary { tallies: vec![tally], stop_reason: None, max_unjudged: Share(0) };
        let mut page = summary.page();
        summary.add_coverage(&mut page, self.terminal);
        page
    }

    fn check_first(&self, seeds: &Range<u64>) -> Result<(), CommandError> {
        let first = seeds.clone().next().ok_or(format!("the range {seeds:?} has no seed"))?;
        self.checked(&self.case(first)).map(drop)
    }

    fn run_seed(&self, seed: u64) -> Result<ProtocolOutcome, CommandError> {
        let outcome = self.runner.run(&self.case(seed));
        Ok(outcome.map_err(|mistake| format!("seed {seed}: {mistake}"))?)
    }

    fn row(&self, seed: u64) -> Result<RunRow, CommandError> {
        Ok(coverage::run_row(self.report(&self.run_seed(seed)?)))
    }

    fn case(&self, seed: u64) -> ProtocolCase {
        ProtocolCase { seed, ..self.base.clone() }
    }

    fn load_path(&self, path: &Path) -> Result<SavedCase, CommandError> {
        self.load(&CaseFile::read(path)?)
    }

    fn load(&self, file: &CaseFile) -> Result<SavedCase, CommandError> {
        let mut saved = case::parse(file).map_err(|why| format!("{}: {why}", file.source))?;
        if saved.protocol != self.name {
            let found = format!("{} is a case of `{}`", file.source, saved.protocol);
            return Err(format!("{found}, not of `{}`", self.name).into());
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
    fn checked(&self, case: &ProtocolCase) -> Result<ProtocolOutcome, CommandError> {
        if let Some(difference) = repeat::run_twice(&self.runner, case)? {
            let text = report::difference(&self.name, &difference, self.terminal);
            return Err(CommandError::new(ExitStatus::CouldNotJudge, text));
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

    fn traced(&self, case: &ProtocolCase) -> Result<ProtocolOutcome, CommandError> {
        Ok(self.runner.trace(&self.checked(case)?)?)
    }

    fn shrink_seed(&self, seed: u64) -> Result<ShrunkRun, CommandError> {
        let budget = ShrinkBudget { runs: SHRINK_RUNS, jobs: job_count(None) };
        self.shrink(&self.run_seed(seed)?, budget, &mut |_| Next::Continue)
    }

    fn shrink(
        &self,
        failed: &ProtocolOutcome,
        mut budget: ShrinkBudget,
        on_progress: &mut dyn FnMut(ShrinkProgress) -> Next,
    ) -> Result<ShrunkRun, CommandError> {
        self.checked(&failed.case)?;
        budget.runs = budget.runs.min((SHRINK_EVENTS / failed.events.max(1)).max(20));
        let (case, runs) = failure::shrink(&self.runner, failed, budget, on_progress);
        let shrunk = self.runner.trace(&self.runner.run(&case)?)?;
        if shrunk.signature() != failed.signature() {
            let text = format!(
                "not judged: seed {} fails only sometimes; look for a `HashMap`, the real clock \
                 or a static variable\n\n{}",
                case.seed,
                self.report(failed).summary()
            );
            return Err(CommandError::new(ExitStatus::CouldNotJudge, text));
        }
        let changed = |ProtocolOutcome { case, defaults, .. }: &ProtocolOutcome| {
            case.settings.iter().filter(|(name, value)| defaults[*name] != **value).count()
        };
        let sizes = [
            (failed.effects.len(), shrunk.effects.len(), "fault"),
            (changed(failed), changed(&shrunk), "changed setting"),
        ];
        let sizes = sizes
            .iter()
            .filter(|(from, ..)| *from > 0)
            .map(|(from, to, noun)| format!("{} to {to}, ", plural(*from as u64, noun)));
        let ended_early = runs >= budget.runs;
        Ok(ShrunkRun { sizes: sizes.collect(), outcome: shrunk, runs, ended_early })
    }

    fn check_folder(&self, folder: &Path) -> Result<(), CommandError> {
        case_file::paths_in(folder)?.iter().try_for_each(|file| {
            let result = self.check_pinned(&self.load_path(file)?);
            result.map_err(|CommandError { status, cause }| {
                CommandError::new(status, format!("{}\n{cause}", file.display()))
            })
        })
    }

    fn check_pinned(&self, SavedCase { case, header, .. }: &SavedCase) -> Result<(), CommandError> {
        self.checked(case)?;
        // A case without bugs need not catch one, and a case without faults needs no effect.
        let (mut is_caught, mut has_effect) = (case.bugs.is_empty(), case.plan().is_empty());
        for fork in [case.fork].into_iter().chain(1..=PINNED_FORKS) {
            let mut case = ProtocolCase { fork, ..case.clone() };
            if !is_caught && let Some(failure) = self.runner.run(&case)?.failure {
                is_caught = Some(failure.check) == header.invariant.as_deref();
            }
            case.bugs.clear();
            let outcome = self.runner.run(&case)?;
            has_effect |= outcome.effects.iter().any(|effect| effect.took_effect);
            if !outcome.holds() {
                let text = self.explain(&self.runner.trace(&outcome)?);
                return Err(CommandError::new(outcome.verdict().into(), text));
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
