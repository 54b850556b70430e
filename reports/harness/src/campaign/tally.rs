//! The totals of one job's runs in a campaign: counts per verdict, failures grouped by signature,
//! obligations, warnings and coverage.
//!
//! Tallies add up in any order, so shards store and merge their tallies instead of their runs.

use std::collections::BTreeMap;
use std::fmt::Debug;

use serde_json::Value;
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;
use stormglass_sim::hash::fingerprint;

pub use self::extent::Extent;
use super::distribution::RunDistribution;
use super::row::{InconclusiveSummary, RunDetails, RunFailure, RunRow, WrongRows};
use super::seeds::Seeds;
use crate::exit::CommandError;
use crate::report::obligation::Obligations;
use crate::text::page::Terminal;

mod extent;
#[cfg(test)]
mod tests;

/// Number of seeds that a job may reorder at a time. Threads wait for each other after each batch.
const BATCH_SEEDS: usize = 1_000;

/// Presents the counters of a job kind, which [`Tally::counts`] has summed.
pub trait Coverage: Debug {
    /// Renders the section of `--coverage`, without its heading.
    fn text(&self, _tally: &Tally, _terminal: Terminal) -> String {
        String::new()
    }
    /// Returns an object with further keys for `--json`.
    fn json(&self, tally: &Tally) -> Value {
        tally.counts.clone()
    }
    /// Returns the protocol phases in their order, also those that no fault has hit.
    fn phases(&self) -> Vec<&'static str> {
        Vec::new()
    }
    /// Returns the engine that the verdict is about, if the job can run on several.
    fn engine(&self) -> Option<&str> {
        None
    }
    /// Describes a setting that the runs assumed, and that the real job may not have.
    fn assumption<'a>(&'a self, _tally: &'a Tally) -> Option<&'a str> {
        None
    }
}

/// Coverage for a job kind without counters of its own.
#[derive(Debug)]
struct NoCoverage;

impl Coverage for NoCoverage {}

impl Default for Box<dyn Coverage> {
    fn default() -> Self {
        Box::new(NoCoverage)
    }
}

/// The summed results of one job's runs.
#[derive(Debug, Default)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct Tally {
    /// Name of the job.
    pub scenario: String,
    /// Requested seed ranges, such as `0..100`.
    pub seeds: String,
    /// Number of runs that were requested.
    pub wanted: u64,
    /// Ranges of seeds that an interrupted or absent shard did not run.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "String::is_empty"))]
    pub missing: String,
    /// The seeds that have run.
    pub done: Seeds,
    /// Wall-clock time of the runs, in milliseconds.
    pub wall_ms: u64,
    /// Number of runs that finished.
    pub runs: u64,
    /// Number of runs that passed.
    pub passed: u64,
    /// Number of runs that failed, including those with a hazard.
    pub failed: u64,
    /// Number of inconclusive runs.
    pub inconclusive: u64,
    /// The sum of the hashed digests of all runs, by which two campaigns can be compared.
    #[cfg_attr(feature = "cli", serde(default))]
    pub digest_sum: u64,
    /// Runs in which at least one fault took effect.
    pub disturbed: u64,
    /// Number of faults per run that took effect.
    pub effective_faults: RunDistribution,
    /// The obligations, each with the number of runs that exercised it.
    pub obligations: Obligations,
    /// Number of effective faults by their kind, and by the protocol phase that they hit.
    pub fault_phases: BTreeMap<String, BTreeMap<String, u64>>,
    /// Detection counts of each planted bug, by name.
    pub planted: BTreeMap<String, PlantedBugCounts>,
    /// Reasons why runs were inconclusive, one entry per kind, in the order of their first seeds.
    pub inconclusive_reasons: Vec<InconclusiveGroup>,
    /// The warnings. Those that differ only in their numbers share an entry.
    pub warnings: Vec<WarningGroup>,
    /// Number of passed runs with each caveat.
    pub caveats: BTreeMap<String, u64>,
    /// Number of runs in which each excuse has applied.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "BTreeMap::is_empty"))]
    pub excuses: BTreeMap<String, u64>,
    /// Failed runs by signature, in the order of the signatures.
    pub failures: Vec<FailureGroup>,
    /// The results of the job's pinned cases, by path.
    pub pinned: BTreeMap<String, PinnedRun>,
    /// The sum of [`RunDetails::counts`].
    pub counts: Value,
    /// The presenter of `counts`.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub coverage: Box<dyn Coverage>,
    /// The signatures that the baseline has for this job, by [`Signature::id`]. One without an
    /// extent covers any wrong rows.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub known: BTreeMap<String, Option<Extent>>,
    /// The known signatures that the finished campaign has not shown.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub resolved: Vec<String>,
    /// Whether other shards run the other seeds.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub is_shard: bool,
}

/// The runs with one warning.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct WarningGroup {
    /// The name of the warning.
    pub kind: String,
    /// Number of runs with this warning.
    pub seeds: u64,
    /// Seed of the first such run.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub first_seed: u64,
    /// Warning text of `first_seed`.
    pub sentence: String,
}

/// Numbers of runs that reached and caught a planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct PlantedBugCounts {
    /// Runs that executed the bug's code.
    pub reached: u64,
    /// Runs that reached the bug and violated an invariant.
    pub caught: u64,
}

/// The runs that were inconclusive for one reason.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct InconclusiveGroup {
    /// Number of runs.
    pub seeds: u64,
    /// Seed of the first such run.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub first_seed: u64,
    /// The reason, as the first run reported it.
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub reason: InconclusiveSummary,
}

/// Failed runs with the same signature, represented by the smallest of them.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct FailureGroup {
    /// Verdict of the representative run: failed or hazard.
    pub verdict: Verdict,
    /// Signature that the runs share.
    #[cfg_attr(feature = "cli", serde(flatten, with = "super::row::SignatureKeys"))]
    pub signature: Signature,
    /// Number of seeds that failed with this signature.
    pub seeds: u64,
    /// Seed with the fewest effective faults. Ties go to the lowest seed.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub seed: u64,
    /// Position of this failure among those of the run with `seed`, from 0.
    pub position: usize,
    /// Number of faults that took effect with `seed`.
    pub faults: u64,
    /// Digest of the run with `seed`.
    pub digest: String,
    /// Description of the violation in the run with `seed`.
    pub sentence: String,
    /// The wrong rows of all these runs.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "Option::is_none"))]
    pub rows: Option<WrongRows>,
}

impl FailureGroup {
    fn absorb(&mut self, other: FailureGroup) {
        self.seeds += other.seeds;
        if let Some(more) = other.rows {
            let rows = self.rows.get_or_insert_with(|| more.clone());
            rows.merge(more);
        }
    }
}

/// The result of a pinned case that a campaign ran before its seeds.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct PinnedRun {
    /// Verdict of the regression test.
    pub verdict: Verdict,
    /// Why the test does not pass.
    pub reason: String,
    /// The [`Signature::id`] of each failure that the case has today.
    pub signatures: Vec<String>,
}

/// How a campaign proceeds after a run has finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRun {
    /// Keep starting runs.
    Continue,
    /// Start no more runs, but count those in progress.
    Drain,
    /// Discard the runs in progress, because their number depends on the machine.
    Stop,
}

/// Adds the numbers of one JSON value to those at the same keys of another. Any other value is
/// kept as it was first seen.
fn add_counts(sum: &mut Value, more: Value) {
    match (sum, more) {
        (Value::Object(sums), Value::Object(more)) => {
            for (key, value) in more {
                add_counts(sums.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Number(sum), Value::Number(more)) => {
            *sum = sum.as_u64().unwrap_or(0).saturating_add(more.as_u64().unwrap_or(0)).into();
        }
        (sum @ Value::Null, more) => *sum = more,
        _ => {}
    }
}

impl WarningGroup {
    /// Returns the words that are the same in all seeds: those without digits, except the unit or
    /// noun after a number.
    fn stable_words(&self) -> impl Iterator<Item = &str> {
        let has_digit = |word: &str| word.contains(|letter: char| letter.is_ascii_digit());
        let words = self.sentence.split(' ');
        let pairs = [""].into_iter().chain(words.clone()).zip(words);
        pairs
            .filter(move |(before, word)| !has_digit(before) && !has_digit(word))
            .map(|pair| pair.1)
    }

    fn is_like(&self, other: &WarningGroup) -> bool {
        self.kind == other.kind && self.stable_words().eq(other.stable_words())
    }
}

/// Adds groups of runs to those in `groups`. Of two that are alike, the one with the lower `rank`
/// stays, and `absorb` adds the other to it.
fn add_groups<G, R: Ord>(
    groups: &mut Vec<G>,
    more: Vec<G>,
    is_like: fn(&G, &G) -> bool,
    rank: fn(&G) -> R,
    absorb: fn(&mut G, G),
) {
    for mut new in more {
        let Some(known) = groups.iter_mut().find(|known| is_like(known, &new)) else {
            groups.push(new);
            continue;
        };
        if rank(&new) < rank(known) {
            std::mem::swap(known, &mut new);
        }
        absorb(known, new);
    }
}

impl Tally {
    /// Creates an empty tally for the job named `scenario`.
    pub fn new(scenario: &str, seeds: String, coverage: Box<dyn Coverage>) -> Tally {
        Tally { scenario: scenario.to_string(), seeds, coverage, ..Tally::default() }
    }

    /// Runs `seeds` on `jobs` threads, in batches whose order `schedule` can change, and adds their
    /// rows in that order. A run without a row was abandoned, and ends the work.
    pub(crate) fn run(
        &mut self,
        run: &(dyn Fn(u64) -> Result<Option<RunRow>, CommandError> + Sync),
        jobs: usize,
        mut seeds: impl Iterator<Item = u64>,
        schedule: &dyn Fn(&mut [u64]),
        on_row: &mut dyn FnMut(&mut Tally, &RunRow) -> AfterRun,
    ) -> Result<(), CommandError> {
        loop {
            let mut batch = Vec::from_iter(seeds.by_ref().take(BATCH_SEEDS));
            if batch.is_empty() {
                return Ok(());
            }
            schedule(&mut batch);
            if !self.run_batch(run, jobs, &batch, on_row)? {
                return Ok(());
            }
        }
    }

    /// Returns whether further seeds should run.
    fn run_batch(
        &mut self,
        run: &(dyn Fn(u64) -> Result<Option<RunRow>, CommandError> + Sync),
        jobs: usize,
        seeds: &[u64],
        on_row: &mut dyn FnMut(&mut Tally, &RunRow) -> AfterRun,
    ) -> Result<bool, CommandError> {
        let mut decision = AfterRun::Continue;
        let run = |index: u64| run(seeds[index as usize]);
        let result = parallel::run(&run, jobs, 0..seeds.len() as u64, &|_| true, |row| {
            decision = match row.filter(|_| decision != AfterRun::Stop) {
                Some(mut row) => {
                    self.add(&mut row);
                    on_row(self, &row)
                }
                None => AfterRun::Stop,
            };
            if decision == AfterRun::Continue { Next::Continue } else { Next::Stop }
        });
        if !seeds.is_sorted() {
            self.done.sort();
        }
        if decision != AfterRun::Stop {
            result?;
        }
        Ok(decision == AfterRun::Continue)
    }

    /// Adds the result of one run, and takes the details other than `reached` out of its row.
    pub fn add(&mut self, row: &mut RunRow) {
        let RunDetails { obligations, fault_phases, counts, reached, warnings, caveats, excuses } =
            std::mem::take(&mut row.details);
        row.details.reached.clone_from(&reached);
        let (seed, has_failed) = (row.seed, row.verdict.is_failure());
        let mut run = Tally {
            runs: 1,
            passed: (row.verdict == Verdict::Passed).into(),
            failed: has_failed.into(),
            inconclusive: (row.verdict == Verdict::Inconclusive).into(),
            digest_sum: fingerprint(row.digest.as_bytes()),
            disturbed: (row.effective_faults > 0).into(),
            obligations,
            counts,
            caveats: caveats.into_iter().map(|caveat| (caveat, 1)).collect(),
            excuses: excuses.into_iter().map(|excuse| (excuse, 1)).collect(),
            ..Tally::default()
        };
        run.effective_faults.add(row.effective_faults);
        for (fault, phase) in fault_phases {
            *run.fault_phases.entry(fault).or_default().entry(phase).or_default() += 1;
        }
        for (bug, times) in reached {
            let (reached, caught) = ((times > 0).into(), (times > 0 && has_failed).into());
            run.planted.insert(bug, PlantedBugCounts { reached, caught });
        }
        for (kind, sentence) in warnings {
            let warning = WarningGroup { kind, seeds: 1, first_seed: seed, sentence };
            if !run.warnings.iter().any(|known| known.is_like(&warning)) {
                run.warnings.push(warning);
            }
        }
        if let Some(reason) = row.inconclusive.clone() {
            run.inconclusive_reasons.push(InconclusiveGroup { seeds: 1, first_seed: seed, reason });
        }
        for (position, RunFailure { signature, sentence, rows }) in
            row.failures.iter().cloned().enumerate()
        {
            let (verdict, faults, digest) = (row.verdict, row.effective_faults, row.digest.clone());
            let group = FailureGroup {
                verdict,
                signature,
                seeds: 1,
                seed,
                position,
                faults,
                digest,
                sentence,
                rows,
            };
            run.failures.push(group);
        }
        self.done.push(seed);
        self.merge(run);
    }

    /// Adds the results of other runs of the same job. Their seeds are left to the caller.
    pub fn merge(&mut self, other: Tally) {
        self.wall_ms += other.wall_ms;
        self.runs += other.runs;
        self.passed += other.passed;
        self.failed += other.failed;
        self.inconclusive += other.inconclusive;
        self.digest_sum = self.digest_sum.wrapping_add(other.digest_sum);
        self.disturbed += other.disturbed;
        self.effective_faults.merge(other.effective_faults);
        self.obligations.merge(other.obligations);
        self.add_pinned(other.pinned);
        add_counts(&mut self.counts, other.counts);
        for (fault, phases) in other.fault_phases {
            let sums = self.fault_phases.entry(fault).or_default();
            for (phase, faults) in phases {
                *sums.entry(phase).or_default() += faults;
            }
        }
        for (bug, counts) in other.planted {
            let sum = self.planted.entry(bug).or_default();
            sum.reached += counts.reached;
            sum.caught += counts.caught;
        }
        for (caveat, runs) in other.caveats {
            *self.caveats.entry(caveat).or_default() += runs;
        }
        for (excuse, runs) in other.excuses {
            *self.excuses.entry(excuse).or_default() += runs;
        }
        add_groups(
            &mut self.warnings,
            other.warnings,
            WarningGroup::is_like,
            |group| group.first_seed,
            |group, other| group.seeds += other.seeds,
        );
        add_groups(
            &mut self.inconclusive_reasons,
            other.inconclusive_reasons,
            |a, b| a.reason.is_like(&b.reason),
            |group| group.first_seed,
            |group, other| group.seeds += other.seeds,
        );
        add_groups(
            &mut self.failures,
            other.failures,
            |a, b| a.signature == b.signature,
            |group| (group.faults, group.seed),
            FailureGroup::absorb,
        );
        self.warnings.sort_by(|a, b| (a.first_seed, &a.sentence).cmp(&(b.first_seed, &b.sentence)));
        self.inconclusive_reasons.sort_by_key(|group| group.first_seed);
        self.failures.sort_by(|a, b| a.signature.cmp(&b.signature));
    }

    /// Whether the baseline lacks a failure, or has it with other wrong rows.
    pub fn is_new(&self, group: &FailureGroup) -> bool {
        let Some(known) = self.known.get(&group.signature.id()) else { return true };
        known.as_ref().is_some_and(|known| !known.covers(group, self.decided()))
    }

    /// Returns the number of runs that have passed or failed.
    pub(crate) const fn decided(&self) -> u64 {
        self.passed + self.failed
    }

    /// Returns the number of runs with a new failure. A run with several can count more than once,
    /// but the result never exceeds the number of failed runs.
    pub fn newly_failed(&self) -> u64 {
        let new = self.failures.iter().filter(|group| self.is_new(group));
        new.map(|group| group.seeds).sum::<u64>().min(self.failed)
    }

    /// Adds the results of pinned cases. Of two results of one case, a pass never wins.
    pub fn add_pinned(&mut self, runs: BTreeMap<String, PinnedRun>) {
        for (path, run) in runs {
            if self.pinned.get(&path).is_none_or(|known| known.verdict < run.verdict) {
                self.pinned.insert(path, run);
            }
        }
    }

    /// Whether a pinned case still fails, but only with failures that the baseline has.
    pub fn is_ongoing(&self, PinnedRun { signatures, .. }: &PinnedRun) -> bool {
        !signatures.is_empty() && signatures.iter().all(|id| self.known.contains_key(id))
    }
}
