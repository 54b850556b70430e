//! Aggregated results of a campaign.

use std::collections::BTreeMap;

use serde::Serialize;
use stormglass_engine::names::Probe;
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::SEPARATOR;
use stormglass_scenarios::outcome::Cause;

use super::coverage::reachable_probes;
use super::distribution::RunDistribution;
use super::fault_coverage::FaultCoverage;
use super::row::{RowVerdict, RunRow, text};
use crate::failure::signature::Signature;

/// Aggregated results of one scenario.
#[derive(Clone, Debug, Serialize)]
pub struct Tally {
    pub scenario: String,
    /// Requested seed ranges, such as `0..100`.
    pub seeds: String,
    /// Number of seeds that were requested.
    pub wanted: u64,
    /// Ranges of seeds that an interrupted or absent shard did not run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub missing: String,
    pub runs: u64,
    pub holds: u64,
    pub broken: u64,
    pub could_not_judge: u64,
    /// Runs without a verdict because more was lost than a cluster must survive.
    pub out_of_budget: u64,
    /// Runs without a verdict because no fault took effect.
    pub vacuous: u64,
    /// Runs in which at least one fault took effect.
    pub disturbed: u64,
    /// Runs in which a state update or output was duplicated.
    pub with_duplicates: u64,
    /// Runs in which data was lost, as their guarantee allows.
    pub with_losses: u64,
    /// Number of runs by number of coordinators.
    pub coordinators: BTreeMap<u16, u64>,
    /// Results for each alternative that the seeds drew, by name and label.
    pub drew: BTreeMap<String, BTreeMap<String, AlternativeCounts>>,
    /// Number of aborted checkpoints per run.
    pub aborted_checkpoints: RunDistribution,
    /// Number of restored checkpoints per run.
    pub restored_checkpoints: RunDistribution,
    /// Number of faults per run that took effect.
    pub effective_faults: RunDistribution,
    /// Number of coordinator leader changes per run.
    pub leader_changes: RunDistribution,
    /// Median time without a leader, for each run that lost one.
    pub leaderless_ns: RunDistribution,
    /// Total number of times that a worker was suspected.
    pub suspicions: u64,
    /// Total number of suspicions of workers that were alive and reachable.
    pub wrong_suspicions: u64,
    /// Median time to detect a failed worker, for each run that detected one.
    pub detection_ns: RunDistribution,
    /// Total number of metadata operations that received a reply.
    pub answered: u64,
    /// Total number of metadata operations that clients requested.
    pub asked: u64,
    /// Planted bugs, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub planted: BTreeMap<String, PlantedBugCounts>,
    /// Run counts for each kind of fault, by name.
    pub faults: BTreeMap<String, FaultCounts>,
    /// Faults by action, target and protocol phase.
    pub coverage: FaultCoverage,
    /// Rare events that the scenario can cause.
    pub within_reach: Vec<&'static str>,
    /// Number of runs in which each rare event occurred.
    pub rare_events: BTreeMap<String, u64>,
    /// Reasons why runs were not judged, one entry per kind.
    pub unjudged: Vec<UnjudgedGroup>,
    /// Warnings of runs that hold, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: BTreeMap<String, WarningCount>,
    /// Broken runs by signature. Not serialized: a report lists failures after shrinking them.
    #[serde(skip)]
    pub failures: Vec<FailureGroup>,
}

/// Runs with one kind of warning.
#[derive(Clone, Debug, Serialize)]
pub struct WarningCount {
    pub seeds: u64,
    /// Serialized as a string, because JSON has no 64-bit integers.
    #[serde(serialize_with = "text::serialize")]
    pub first_seed: u64,
    /// Warning text of `first_seed`.
    pub sentence: String,
}

/// Numbers of runs that reached and caught a planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PlantedBugCounts {
    pub reached: u64,
    /// Runs that reached the bug and broke an invariant.
    pub caught: u64,
}

/// Numbers of runs in which a kind of fault was planned and took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct FaultCounts {
    pub planned: u64,
    /// Runs in which such a fault took effect at least once.
    pub effective: u64,
}

/// Results of the runs that drew one alternative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct AlternativeCounts {
    pub runs: u64,
    pub holds: u64,
    pub disturbed: u64,
}

/// A reason why runs were not judged, with the number of such runs.
#[derive(Clone, Debug, Serialize)]
pub struct UnjudgedGroup {
    /// Machine-readable name of the reason.
    pub reason: String,
    pub seeds: u64,
    /// Serialized as a string, because JSON has no 64-bit integers.
    #[serde(serialize_with = "text::serialize")]
    pub first_seed: u64,
    pub cause: Cause,
    pub why: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub proofs: Vec<String>,
}

/// Failed runs with the same signature, represented by the smallest of them.
#[derive(Clone, Debug, Serialize)]
pub struct FailureGroup {
    #[serde(flatten)]
    pub signature: Signature,
    /// Number of seeds that failed with this signature.
    pub seeds: u64,
    /// Seed with the fewest effective faults. Ties go to the lowest seed.
    #[serde(serialize_with = "text::serialize")]
    pub seed: u64,
    /// Number of faults that took effect with `seed`.
    pub faults: u64,
    pub digest: String,
    pub sentence: String,
}

impl Tally {
    pub fn new(scenario: &Scenario, seeds: String) -> Tally {
        Tally {
            scenario: scenario.name.clone(),
            seeds,
            wanted: 0,
            missing: String::new(),
            runs: 0,
            holds: 0,
            broken: 0,
            could_not_judge: 0,
            out_of_budget: 0,
            vacuous: 0,
            disturbed: 0,
            with_duplicates: 0,
            with_losses: 0,
            coordinators: BTreeMap::new(),
            drew: BTreeMap::new(),
            aborted_checkpoints: RunDistribution::default(),
            restored_checkpoints: RunDistribution::default(),
            effective_faults: RunDistribution::default(),
            leader_changes: RunDistribution::default(),
            leaderless_ns: RunDistribution::default(),
            suspicions: 0,
            wrong_suspicions: 0,
            detection_ns: RunDistribution::default(),
            answered: 0,
            asked: 0,
            planted: BTreeMap::new(),
            faults: BTreeMap::new(),
            coverage: FaultCoverage::default(),
            within_reach: reachable_probes(scenario).iter().map(|p| p.name()).collect(),
            rare_events: Probe::ALL.iter().map(|probe| (probe.name().to_string(), 0)).collect(),
            unjudged: Vec::new(),
            warnings: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    pub fn add(&mut self, row: &RunRow) {
        self.runs += 1;
        self.disturbed += u64::from(row.effective_faults > 0);
        self.effective_faults.add(row.effective_faults);
        self.with_duplicates += u64::from(row.duplicates);
        self.with_losses += u64::from(row.losses);
        *self.coordinators.entry(row.coordinators).or_default() += 1;
        self.aborted_checkpoints.add(row.aborted_checkpoints);
        self.restored_checkpoints.add(row.restored_checkpoints);
        self.count_alternatives(row);
        for (kind, took_effect) in &row.faults {
            let counts = self.faults.entry(kind.clone()).or_default();
            counts.planned += 1;
            counts.effective += u64::from(*took_effect);
        }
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
        self.coverage.add(&row.struck);
        self.count_control_plane(row);
        for name in &row.seen {
            *self.rare_events.entry(name.clone()).or_default() += 1;
        }
        match &row.said {
            RowVerdict::Holds => self.holds += 1,
            RowVerdict::CouldNotJudge { cause, reason, why, proofs } => {
                self.could_not_judge += 1;
                self.out_of_budget += u64::from(*cause == Cause::OutOfBudget);
                self.vacuous += u64::from(*cause == Cause::Vacuous);
                let same_reason = |d: &&mut UnjudgedGroup| (d.cause, &d.reason) == (*cause, reason);
                match self.unjudged.iter_mut().find(same_reason) {
                    Some(group) => group.seeds += 1,
                    None => self.unjudged.push(UnjudgedGroup {
                        reason: reason.clone(),
                        seeds: 1,
                        first_seed: row.seed,
                        cause: *cause,
                        why: why.clone(),
                        proofs: proofs.clone(),
                    }),
                }
            }
            RowVerdict::Broken { signature, sentence } => {
                self.broken += 1;
                self.count_failure(signature, sentence, row);
            }
        }
    }

    /// Counts leader changes and suspicions.
    fn count_control_plane(&mut self, row: &RunRow) {
        self.leader_changes.add(row.leader_changes);
        self.answered += row.answered;
        self.asked += row.asked;
        self.suspicions += row.suspicions;
        self.wrong_suspicions += row.wrong_suspicions;
        row.leaderless_ns.into_iter().for_each(|n| self.leaderless_ns.add(n));
        row.detection_ns.into_iter().for_each(|n| self.detection_ns.add(n));
    }

    /// Counts the run under each alternative that it drew.
    fn count_alternatives(&mut self, row: &RunRow) {
        for (name, label) in row
            .drew
            .iter()
            .flat_map(|(name, all)| all.split(SEPARATOR).map(move |part| (name, part.to_string())))
        {
            let by_label = self.drew.entry(name.clone()).or_default();
            let counts = by_label.entry(label.clone()).or_default();
            counts.runs += 1;
            counts.holds += u64::from(row.said == RowVerdict::Holds);
            counts.disturbed += u64::from(row.effective_faults > 0);
        }
    }

    fn count_failure(&mut self, signature: &Signature, sentence: &str, row: &RunRow) {
        match self.failures.iter_mut().find(|failure| failure.signature == *signature) {
            Some(failure) => {
                failure.seeds += 1;
                if (row.effective_faults, row.seed) < (failure.faults, failure.seed) {
                    (failure.seed, failure.faults) = (row.seed, row.effective_faults);
                    failure.digest.clone_from(&row.digest);
                    failure.sentence = sentence.to_string();
                }
            }
            None => self.failures.push(FailureGroup {
                signature: signature.clone(),
                seeds: 1,
                seed: row.seed,
                faults: row.effective_faults,
                digest: row.digest.clone(),
                sentence: sentence.to_string(),
            }),
        }
    }
}
