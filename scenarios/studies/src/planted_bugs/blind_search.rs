//! Blind search for planted bugs, in scenarios that were not written for them. Many bugs are
//! searched together, seed after seed, until each is caught.
//!
//! One clean run shows which bugs a seed reaches, because a run with a bug equals the clean run
//! until the bug is first reached. A seed that does not reach a bug counts as a miss without being
//! run again.
//!
//! The output is one row of machine-independent data per seed. The result for a bug
//! ([`BugProgress`]) is derived from the rows alone, in seed order.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use serde::{Deserialize, Serialize};
use stormglass_api::planted::PlantedBug;
use stormglass_format::problem::Diagnostic;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_topologies::{Registry, shared};
use stormglass_verdict::finding::Invariant;

use super::fork::check_fork;
use super::worlds::{CorpusKind, SearchCorpus};
use super::{Bug, BugEvidence, BugSite, DescribeEvidence, ExpectedCheck};
use crate::campaign::{self, Next};

#[cfg(test)]
mod tests;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SeedRow {
    /// The corpus that the seed belongs to.
    pub source: CorpusKind,
    /// The block of consecutive seeds that this seed is counted in.
    pub block: u64,
    /// The seed.
    pub number: u64,
    pub scenario: String,
    /// Verdict of the clean run.
    pub clean: String,
    /// The invariant that the clean run broke, if any. No bugs are tried in that case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broke: Option<String>,
    /// Kernel events of the clean run.
    pub events: u64,
    /// Runs with the bugs that were still uncaught and that the seed reaches.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tries: Vec<BugTrial>,
}

/// A run with a planted bug.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BugTrial {
    pub bug: String,
    /// Kernel events up to the first violation, or in total.
    pub events: u64,
    /// The invariant that broke first, if one did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "law")]
    pub invariant: Option<String>,
    /// Description of the violation.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub sentence: String,
}

/// CPU time spent on a row, in the unit of [`SearchHooks::stopwatch`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CpuTimes {
    /// Time of the clean run.
    pub clean: u64,
    /// Time of each run with a bug.
    pub tries: Vec<u64>,
}

/// Callbacks that the caller of a search provides.
#[derive(Clone, Copy)]
pub struct SearchHooks<'a> {
    /// Reads the CPU time that the calling thread has taken so far.
    pub stopwatch: &'a (dyn Fn() -> u64 + Sync),
    pub describe: &'a DescribeEvidence<'a>,
}

/// Progress of the search for one bug in one block of seeds.
#[derive(Clone, Debug)]
pub struct BugProgress {
    pub bug: &'static Bug,
    /// Number of seeds searched, up to the one that caught the bug.
    pub seeds: u64,
    /// Number of seeds that reached the bug.
    pub reached: u64,
    /// First violation of an expected invariant.
    pub caught: Option<BugCatch>,
    /// First violation of any other invariant.
    pub caught_by_other: Option<BugCatch>,
    /// Kernel events spent so far. A seed that does not reach the bug counts with its clean run.
    pub events: u64,
    /// CPU time spent so far, counted like `events`.
    pub cpu: u64,
}

/// An invariant violation caused by a planted bug.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BugCatch {
    pub invariant: String,
    pub seed: u64,
    pub scenario: String,
    pub description: String,
    /// Position of the seed in its block, counted from 1.
    pub seeds_tried: u64,
}

impl BugProgress {
    pub fn new(bug: &'static Bug) -> BugProgress {
        BugProgress {
            bug,
            seeds: 0,
            reached: 0,
            caught: None,
            caught_by_other: None,
            events: 0,
            cpu: 0,
        }
    }

    /// Whether the search for the bug continues. A harmless bug gets only a few seeds.
    pub fn is_open(&self) -> bool {
        const HARMLESS_SEEDS: u64 = 50;
        self.caught.is_none() && (self.bug.harmless.is_none() || self.seeds < HARMLESS_SEEDS)
    }

    /// Records the results of the next seed.
    pub fn record(&mut self, row: &SeedRow, times: &CpuTimes) {
        if !self.is_open() {
            return;
        }
        self.seeds += 1;
        let Some(index) = row.tries.iter().position(|tried| tried.bug == self.bug.name) else {
            self.events += row.events;
            self.cpu += times.clean;
            return;
        };
        let trial = &row.tries[index];
        self.reached += 1;
        self.events += trial.events;
        self.cpu += times.tries.get(index).copied().unwrap_or_default();
        let Some(invariant) = &trial.invariant else { return };
        let catch = BugCatch {
            invariant: invariant.clone(),
            seed: row.number,
            scenario: row.scenario.clone(),
            description: trial.sentence.clone(),
            seeds_tried: self.seeds,
        };
        match self.bug.checker.expects(invariant) {
            true => self.caught = Some(catch),
            false => self.caught_by_other = self.caught_by_other.take().or(Some(catch)),
        }
    }
}

impl ExpectedCheck {
    /// Whether the invariant with this name is expected to catch the bug.
    pub(super) fn expects(self, invariant: &str) -> bool {
        match self {
            ExpectedCheck::Invariants(expected) => {
                expected.iter().any(|one| one.name() == invariant)
            }
            ExpectedCheck::CheckFork => invariant == FORK_CHECK,
        }
    }
}

/// Name of the fork check, used in place of an invariant name.
const FORK_CHECK: &str = "check-fork";

/// Searches a range of seeds for all open bugs, and passes each row to `on_row` in seed order.
/// Stops when no bug is open or `on_row` asks to.
///
/// # Errors
/// If a scenario is invalid, which no shipped scenario is.
pub fn search(
    corpus: &SearchCorpus,
    block: u64,
    seeds: Range<u64>,
    jobs: usize,
    progress: &mut [BugProgress],
    hooks: SearchHooks<'_>,
    mut on_row: impl FnMut(&SeedRow, &CpuTimes, &[BugProgress]) -> Next,
) -> Result<(), Diagnostic> {
    let bugs: Vec<&'static Bug> = progress.iter().map(|entry| entry.bug).collect();
    let open: Vec<AtomicBool> = progress.iter().map(|s| AtomicBool::new(s.is_open())).collect();
    let work = |seed: u64| {
        let wanted = bugs.iter().zip(&open).filter(|(_, open)| open.load(Ordering::Relaxed));
        let wanted: Vec<&Bug> = wanted.map(|(bug, _)| *bug).collect();
        run_seed(corpus, block, seed, &wanted, hooks)
    };
    if !progress.iter().any(BugProgress::is_open) {
        return Ok(());
    }
    let mut stopped = false;
    campaign::run(&work, jobs, seeds, &|_| true, |(mut row, mut times)| {
        // Ignore runs that were in flight when the search ended.
        if stopped {
            return Next::Stop;
        }
        // Threads run ahead, so drop their trials of bugs that an earlier seed has caught.
        let open_names: Vec<&str> =
            progress.iter().filter(|s| s.is_open()).map(|s| s.bug.name).collect();
        let trials = row.tries.into_iter().zip(times.tries);
        (row.tries, times.tries) =
            trials.filter(|(trial, _)| open_names.contains(&trial.bug.as_str())).unzip();
        for (entry, open) in progress.iter_mut().zip(&open) {
            entry.record(&row, &times);
            open.store(entry.is_open(), Ordering::Relaxed);
        }
        let is_done = !progress.iter().any(BugProgress::is_open);
        stopped = on_row(&row, &times, progress) == Next::Stop || is_done;
        if stopped { Next::Stop } else { Next::Continue }
    })
}

/// Runs one seed without bugs, and then with each of `bugs` that the seed reaches.
fn run_seed(
    corpus: &SearchCorpus,
    block: u64,
    seed: u64,
    bugs: &[&Bug],
    hooks: SearchHooks<'_>,
) -> Result<(SeedRow, CpuTimes), Diagnostic> {
    let setup = corpus.setup(seed)?.recording(|record| record.disabled_bugs = true);
    let mut times = CpuTimes::default();
    let clean = timed(hooks, &mut times.clean, || setup.clone().run());
    let mut row = SeedRow {
        source: corpus.kind,
        block,
        number: seed,
        scenario: clean.scenario.clone(),
        clean: clean.verdict.name().to_string(),
        broke: first_broken(&clean).map(|invariant| invariant.name().to_string()),
        events: clean.flow.kernel_events,
        tries: Vec::new(),
    };
    if row.broke.is_some() {
        return Ok((row, times));
    }
    let registry = shared::register(Registry::default());
    for bug in bugs {
        let mut cpu_time = 0;
        let trial = timed(hooks, &mut cpu_time, || match bug.site {
            BugSite::Bug(planted) => {
                is_reached(&clean, planted).then(|| try_engine_bug(bug, &setup, planted, hooks))
            }
            BugSite::Nothing => Some(to_trial(bug, &setup, &setup.clone().run(), hooks)),
            BugSite::Topology(topology) => {
                let buggy = corpus.setup_with_topology(seed, topology, &registry)?;
                Some(try_fork(bug, &buggy, &clean, hooks))
            }
        });
        if let Some(tried) = trial {
            row.tries.push(tried);
            times.tries.push(cpu_time);
        }
    }
    Ok((row, times))
}

fn timed<T>(hooks: SearchHooks<'_>, cpu_time: &mut u64, work: impl FnOnce() -> T) -> T {
    let began = (hooks.stopwatch)();
    let result = work();
    *cpu_time = (hooks.stopwatch)().saturating_sub(began);
    result
}

fn is_reached(clean: &RunOutcome, bug: PlantedBug) -> bool {
    clean.bug_occasions.iter().any(|(name, _)| *name == bug.name())
}

fn first_broken(outcome: &RunOutcome) -> Option<Invariant> {
    outcome.violations().first().map(|violation| violation.invariant())
}

/// Runs a seed with a bug. Events are counted up to the first violation, but the reported invariant
/// comes from a full run, because a user who replays the seed sees that one.
fn try_engine_bug(
    bug: &Bug,
    setup: &Setup,
    planted: PlantedBug,
    hooks: SearchHooks<'_>,
) -> BugTrial {
    let setup = Setup { bugs: vec![planted], fail_fast: true, ..setup.clone() }
        .recording(|record| record.disabled_bugs = false);
    let short_run = setup.clone().run();
    match first_broken(&short_run) {
        None | Some(Invariant::Progress) => to_trial(bug, &setup, &short_run, hooks),
        Some(_) => {
            let events = short_run.flow.kernel_events;
            let full_run = Setup { fail_fast: false, ..setup.clone() }.run();
            BugTrial { events, ..to_trial(bug, &setup, &full_run, hooks) }
        }
    }
}

fn to_trial(bug: &Bug, setup: &Setup, outcome: &RunOutcome, hooks: SearchHooks<'_>) -> BugTrial {
    let violation = outcome.violations().first();
    let sentence = violation.map(|violation| {
        (hooks.describe)(BugEvidence::Broken(violation, &setup.scenario, &setup.topology))
    });
    BugTrial {
        bug: bug.name.to_string(),
        events: outcome.flow.kernel_events,
        invariant: violation.map(|violation| violation.invariant().name().to_string()),
        sentence: sentence.unwrap_or_default(),
    }
}

/// Compares a run with its own clone.
fn try_fork(bug: &Bug, buggy: &Setup, clean: &RunOutcome, hooks: SearchHooks<'_>) -> BugTrial {
    let differs = check_fork(buggy).err();
    BugTrial {
        bug: bug.name.to_string(),
        // The check takes three runs.
        events: 3 * clean.flow.kernel_events,
        invariant: differs.as_ref().map(|_| FORK_CHECK.to_string()),
        sentence: differs.map_or(String::new(), |fork| (hooks.describe)(BugEvidence::Fork(&fork))),
    }
}
