//! Aggregates the runs of one job in a campaign: counts per verdict, failures grouped by signature,
//! warnings and coverage.
//!
//! A signature is the invariant and component of a run's first violation. Coverage is what
//! the runs exercised; each job kind counts its own.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

use serde_json::Value;
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;

use super::distribution::RunDistribution;
use super::row::{FirstViolation, InconclusiveSummary, RunRow};
use crate::exit::CommandError;
use crate::text::page::Terminal;

/// Aggregates the counters specific to a job kind, which show what the runs exercised.
pub trait Coverage: Debug {
    /// Adds the counters of one run.
    ///
    /// # Errors
    /// If the row lacks the counters of this job kind.
    fn add(&mut self, _row: &RunRow) -> Result<(), serde_json::Error> {
        Ok(())
    }
    /// Renders the section of `--coverage`, without its heading.
    fn text(&self, _tally: &Tally, _terminal: Terminal) -> String {
        String::new()
    }
    /// Returns an object with further keys for `--json`.
    fn json(&self, _tally: &Tally) -> Value {
        serde_json::Map::new().into()
    }
    /// Describes something that the runs were required to exercise but did not, with the resulting
    /// verdict.
    fn gap(&self) -> Option<(Verdict, String)> {
        None
    }
    /// Returns the caveats of a "passed" verdict, each with the number of runs that it applies to.
    fn caveats(&self, _tally: &Tally) -> Vec<(u64, &str)> {
        Vec::new()
    }
    /// Returns the engine that the verdict is about, if the job can run on several.
    fn engine(&self) -> Option<&str> {
        None
    }
    /// Describes a setting that the runs assumed, and that the real job may not have.
    fn assumption(&self) -> Option<&str> {
        None
    }
}

/// Coverage for a job kind without counters of its own.
#[derive(Debug)]
pub struct NoCoverage;

impl Coverage for NoCoverage {}

/// Aggregated results of one job's runs.
#[derive(Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct Tally {
    /// Name of the job.
    pub scenario: String,
    /// Requested seed ranges, such as `0..100`.
    pub seeds: String,
    /// Number of runs that were requested.
    pub wanted: u64,
    /// Ranges of seeds that an interrupted or absent shard did not run.
    #[cfg_attr(feature = "cli", serde(skip_serializing_if = "String::is_empty"))]
    pub missing: String,
    /// Number of runs that finished.
    pub runs: u64,
    /// Number of runs that passed.
    pub passed: u64,
    /// Number of runs that failed, including those with a hazard.
    pub failed: u64,
    /// Number of inconclusive runs.
    pub inconclusive: u64,
    /// Runs in which at least one fault took effect.
    pub disturbed: u64,
    /// Number of faults per run that took effect.
    pub effective_faults: RunDistribution,
    /// Detection counts of each planted bug, by name.
    #[cfg_attr(feature = "cli", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub planted: BTreeMap<String, PlantedBugCounts>,
    /// Reasons why runs were inconclusive, one entry per kind.
    pub inconclusive_reasons: Vec<InconclusiveGroup>,
    /// Warnings of runs that pass, by name.
    #[cfg_attr(feature = "cli", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub warnings: BTreeMap<String, WarningCount>,
    /// Failed runs by signature. Not serialized: a report lists failures after shrinking them.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub failures: Vec<FailureGroup>,
    /// Aggregated counters that are specific to the job kind.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub coverage: Box<dyn Coverage>,
    /// Whether other shards run the other seeds.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub is_shard: bool,
}

/// Runs with one kind of warning.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct WarningCount {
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
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct PlantedBugCounts {
    /// Runs that executed the bug's code.
    pub reached: u64,
    /// Runs that reached the bug and violated an invariant.
    pub caught: u64,
}

/// The runs that were inconclusive for one reason.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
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
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct FailureGroup {
    /// Verdict of the representative run: failed or hazard.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub verdict: Verdict,
    /// Signature that the runs share.
    #[cfg_attr(feature = "cli", serde(flatten, with = "super::row::SignatureKeys"))]
    pub signature: Signature,
    /// Number of seeds that failed with this signature.
    pub seeds: u64,
    /// Seed with the fewest effective faults. Ties go to the lowest seed.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub seed: u64,
    /// Number of faults that took effect with `seed`.
    pub faults: u64,
    /// Digest of the run with `seed`.
    pub digest: String,
    /// Description of the violation in the run with `seed`.
    pub sentence: String,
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

impl Tally {
    /// Creates an empty tally for the job named `scenario`.
    pub fn new(scenario: &str, seeds: String, coverage: Box<dyn Coverage>) -> Tally {
        Tally {
            scenario: scenario.to_string(),
            seeds,
            wanted: 0,
            missing: String::new(),
            runs: 0,
            passed: 0,
            failed: 0,
            inconclusive: 0,
            disturbed: 0,
            effective_faults: RunDistribution::default(),
            planted: BTreeMap::new(),
            inconclusive_reasons: Vec::new(),
            warnings: BTreeMap::new(),
            failures: Vec::new(),
            coverage,
            is_shard: false,
        }
    }

    /// Runs the `seeds` that are pending on `jobs` threads, and adds their rows in seed order.
    pub(crate) fn run(
        &mut self,
        run: &(dyn Fn(u64) -> Result<RunRow, CommandError> + Sync),
        jobs: usize,
        seeds: Range<u64>,
        is_pending: &(dyn Fn(u64) -> bool + Sync),
        on_row: &mut dyn FnMut(&RunRow) -> AfterRun,
    ) -> Result<(), CommandError> {
        let mut decision = AfterRun::Continue;
        let result = parallel::run(&run, jobs, seeds, is_pending, |row| {
            if decision != AfterRun::Stop {
                self.add(&row).expect("a subject reads its own counts");
                decision = on_row(&row);
            }
            if decision == AfterRun::Continue { Next::Continue } else { Next::Stop }
        });
        if decision == AfterRun::Stop { Ok(()) } else { result }
    }

    /// Adds the result of one run.
    ///
    /// # Errors
    /// If the row lacks the counters of its job kind, or the reason why it did not pass.
    pub fn add(&mut self, row: &RunRow) -> Result<(), serde_json::Error> {
        self.coverage.add(row)?;
        self.runs += 1;
        self.disturbed += u64::from(row.effective_faults > 0);
        self.effective_faults.add(row.effective_faults);
        for (bug, times) in &row.reached {
            let planted = self.planted.entry(bug.clone()).or_default();
            planted.reached += u64::from(*times > 0);
            planted.caught += u64::from(*times > 0 && row.failure().is_some());
        }
        for (name, sentence) in &row.warnings {
            let first =
                || WarningCount { seeds: 0, first_seed: row.seed, sentence: sentence.clone() };
            self.warnings.entry(name.clone()).or_insert_with(first).seeds += 1;
        }
        match (row.verdict, &row.violation, &row.inconclusive) {
            (Verdict::Passed, ..) => self.passed += 1,
            (_, Some(FirstViolation { signature, sentence }), _) => {
                self.count_failure(signature, sentence, row)
            }
            (_, _, Some(reason)) => self.count_inconclusive(reason, row.seed),
            _ => return Err(serde_json::Error::io(std::io::Error::other("the reason is missing"))),
        }
        Ok(())
    }

    /// Returns the [`Coverage::gap`]. Returns `None` for a shard, because other shards may close
    /// the gap.
    pub fn gap(&self) -> Option<(Verdict, String)> {
        self.coverage.gap().filter(|_| !self.is_shard)
    }

    fn count_inconclusive(&mut self, new: &InconclusiveSummary, first_seed: u64) {
        self.inconclusive += 1;
        let is_same =
            |known: &InconclusiveSummary| known.cause == new.cause && known.reason == new.reason;
        match self.inconclusive_reasons.iter_mut().find(|group| is_same(&group.reason)) {
            Some(group) => group.seeds += 1,
            None => self.inconclusive_reasons.push(InconclusiveGroup {
                seeds: 1,
                first_seed,
                reason: new.clone(),
            }),
        }
    }

    fn count_failure(&mut self, signature: &Signature, sentence: &str, row: &RunRow) {
        self.failed += 1;
        let new = FailureGroup {
            verdict: row.verdict,
            signature: signature.clone(),
            seeds: 1,
            seed: row.seed,
            faults: row.effective_faults,
            digest: row.digest.clone(),
            sentence: sentence.to_string(),
        };
        match self.failures.iter_mut().find(|known| known.signature == *signature) {
            Some(known) if (new.faults, new.seed) < (known.faults, known.seed) => {
                *known = FailureGroup { seeds: known.seeds + 1, ..new };
            }
            Some(known) => known.seeds += 1,
            None => self.failures.push(new),
        }
    }
}
