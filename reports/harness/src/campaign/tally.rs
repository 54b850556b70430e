//! The sum of the rows of one scenario or protocol.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

use serde_json::Value;
use stormglass_runner::parallel::{self, Next};
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;

use super::distribution::RunDistribution;
use super::row::{FirstViolation, RunRow, UnjudgedReason};
use crate::exit::CommandError;
use crate::text::page::Terminal;

/// The sum of a subject's own counts: what its runs have exercised.
pub trait Coverage: Debug {
    /// # Errors
    /// If the row lacks the subject's counts.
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
    /// Returns what the runs had to exercise and did not, with the verdict that follows.
    fn gap(&self) -> Option<(Verdict, String)> {
        None
    }
    /// Returns the limits of the verdict "holds", each with its number of runs.
    fn caveats(&self, _tally: &Tally) -> Vec<(u64, &str)> {
        Vec::new()
    }
    /// Returns the engine that the verdict is about, if the subject can run on several.
    fn engine(&self) -> Option<&str> {
        None
    }
    /// Returns a setting that the runs have, and the subject may lack.
    fn assumption(&self) -> Option<&str> {
        None
    }
}

/// The coverage of a job that counts nothing of its own.
#[derive(Debug)]
pub struct NoCoverage;

impl Coverage for NoCoverage {}

#[derive(Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct Tally {
    pub scenario: String,
    /// Requested seed ranges, such as `0..100`.
    pub seeds: String,
    pub wanted: u64,
    /// Ranges of seeds that an interrupted or absent shard did not run.
    #[cfg_attr(feature = "cli", serde(skip_serializing_if = "String::is_empty"))]
    pub missing: String,
    pub runs: u64,
    pub holds: u64,
    pub broken: u64,
    pub could_not_judge: u64,
    /// Runs in which at least one fault took effect.
    pub disturbed: u64,
    /// Number of faults per run that took effect.
    pub effective_faults: RunDistribution,
    #[cfg_attr(feature = "cli", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub planted: BTreeMap<String, PlantedBugCounts>,
    /// Reasons why runs were not judged, one entry per kind.
    pub unjudged: Vec<UnjudgedGroup>,
    /// Warnings of runs that hold, by name.
    #[cfg_attr(feature = "cli", serde(skip_serializing_if = "BTreeMap::is_empty"))]
    pub warnings: BTreeMap<String, WarningCount>,
    /// Broken runs by signature. Not serialized: a report lists failures after shrinking them.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub failures: Vec<FailureGroup>,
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
    pub seeds: u64,
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub first_seed: u64,
    /// Warning text of `first_seed`.
    pub sentence: String,
}

/// Numbers of runs that reached and caught a planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct PlantedBugCounts {
    pub reached: u64,
    /// Runs that reached the bug and broke an invariant.
    pub caught: u64,
}

/// The runs that were not judged for one reason.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct UnjudgedGroup {
    pub seeds: u64,
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub first_seed: u64,
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub reason: UnjudgedReason,
}

/// Failed runs with the same signature, represented by the smallest of them.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct FailureGroup {
    #[cfg_attr(feature = "cli", serde(skip))]
    pub verdict: Verdict,
    #[cfg_attr(feature = "cli", serde(flatten, with = "super::row::SignatureKeys"))]
    pub signature: Signature,
    /// Number of seeds that failed with this signature.
    pub seeds: u64,
    /// Seed with the fewest effective faults. Ties go to the lowest seed.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub seed: u64,
    /// Number of faults that took effect with `seed`.
    pub faults: u64,
    pub digest: String,
    pub sentence: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterRun {
    Continue,
    /// Start no more runs, but count those in progress.
    Drain,
    /// Discard the runs in progress, because their number depends on the machine.
    Stop,
}

impl Tally {
    pub fn new(scenario: &str, seeds: String, coverage: Box<dyn Coverage>) -> Tally {
        Tally {
            scenario: scenario.to_string(),
            seeds,
            wanted: 0,
            missing: String::new(),
            runs: 0,
            holds: 0,
            broken: 0,
            could_not_judge: 0,
            disturbed: 0,
            effective_faults: RunDistribution::default(),
            planted: BTreeMap::new(),
            unjudged: Vec::new(),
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

    /// # Errors
    /// If the row lacks the subject's counts.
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
        match (row.verdict, &row.violation, &row.unjudged) {
            (Verdict::Holds, ..) => self.holds += 1,
            (_, Some(FirstViolation { signature, sentence }), _) => {
                self.count_failure(signature, sentence, row)
            }
            (_, _, Some(reason)) => self.count_unjudged(reason, row.seed),
            _ => return Err(serde_json::Error::io(std::io::Error::other("the reason is missing"))),
        }
        Ok(())
    }

    /// Returns the [`Coverage::gap`]. A shard has none: the others may close it.
    pub fn gap(&self) -> Option<(Verdict, String)> {
        self.coverage.gap().filter(|_| !self.is_shard)
    }

    fn count_unjudged(&mut self, new: &UnjudgedReason, first_seed: u64) {
        self.could_not_judge += 1;
        let is_same =
            |known: &UnjudgedReason| known.cause == new.cause && known.reason == new.reason;
        match self.unjudged.iter_mut().find(|group| is_same(&group.reason)) {
            Some(group) => group.seeds += 1,
            None => self.unjudged.push(UnjudgedGroup { seeds: 1, first_seed, reason: new.clone() }),
        }
    }

    fn count_failure(&mut self, signature: &Signature, sentence: &str, row: &RunRow) {
        self.broken += 1;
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
