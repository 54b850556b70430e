//! Aggregated results of a campaign.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use stormglass_engine::names::Probe;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::failure::shrink::Shrinkage;
use stormglass_scenarios::failure::signature::Signature;
use stormglass_scenarios::outcome::{Cause, RunOutcome};
use stormglass_scenarios::run::placement::ClusterLayout;

use super::RunContext;
use super::row::{RowVerdict, RunRow};
use crate::text::json::OutcomeJson;
use crate::words::{Names, count, plural};

mod coverage;
mod distribution;
#[cfg(test)]
mod tests;

pub(super) use coverage::Coverage;
pub(super) use distribution::RunDistribution;

/// Aggregated results of one scenario.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Tally {
    pub(super) scenario: String,
    /// Requested seed ranges, such as `0..100`.
    pub(super) seeds: String,
    /// Number of seeds that were requested.
    pub(super) wanted: u64,
    /// Ranges of seeds that an interrupted or absent shard did not run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) missing: String,
    /// Wall-clock time of the runs. Not serialized, because it depends on the machine.
    #[serde(skip)]
    pub(super) time: Duration,
    pub(super) runs: u64,
    pub(super) holds: u64,
    pub(super) broken: u64,
    pub(super) could_not_judge: u64,
    /// Runs without a verdict because more was lost than a cluster must survive.
    pub(super) out_of_budget: u64,
    /// Runs without a verdict because no fault took effect.
    pub(super) vacuous: u64,
    /// Runs in which at least one fault took effect.
    pub(super) disturbed: u64,
    /// Runs in which a state update or output was duplicated.
    pub(super) with_duplicates: u64,
    /// Runs in which data was lost, as their guarantee allows.
    pub(super) with_losses: u64,
    /// Number of runs by number of coordinators.
    pub(super) coordinators: BTreeMap<u16, u64>,
    /// Results for each alternative that the seeds drew, by name and label.
    pub(super) drew: BTreeMap<String, BTreeMap<String, AlternativeCounts>>,
    /// Number of aborted checkpoints per run.
    pub(super) aborted_checkpoints: RunDistribution,
    /// Number of restored checkpoints per run.
    pub(super) restored_checkpoints: RunDistribution,
    /// Number of faults per run that took effect.
    pub(super) effective_faults: RunDistribution,
    /// Number of coordinator leader changes per run.
    pub(super) leader_changes: RunDistribution,
    /// Median time without a leader, for each run that lost one.
    pub(super) leaderless_ns: RunDistribution,
    /// Total number of times that a worker was suspected.
    pub(super) suspicions: u64,
    /// Total number of suspicions of workers that were alive and reachable.
    pub(super) wrong_suspicions: u64,
    /// Median time to detect a failed worker, for each run that detected one.
    pub(super) detection_ns: RunDistribution,
    /// Total number of metadata operations that received a reply.
    pub(super) answered: u64,
    /// Total number of metadata operations that clients requested.
    pub(super) asked: u64,
    /// Planted bugs, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) planted: BTreeMap<String, PlantedBugCounts>,
    /// Run counts for each kind of fault, by name.
    pub(super) faults: BTreeMap<String, FaultCounts>,
    /// Faults by action, target and protocol phase.
    pub(super) coverage: Coverage,
    /// Rare events that the scenario can cause.
    pub(super) within_reach: Vec<&'static str>,
    /// Number of runs in which each rare event occurred.
    pub(super) rare_events: BTreeMap<String, u64>,
    /// Reasons why runs were not judged, one entry per kind.
    pub(super) unjudged: Vec<UnjudgedGroup>,
    /// Warnings of runs that hold, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) warnings: BTreeMap<String, WarningCount>,
    pub(super) failures: Vec<FailureGroup>,
}

/// Runs with one kind of warning.
#[derive(Clone, Debug, Serialize)]
pub(super) struct WarningCount {
    pub(super) seeds: u64,
    /// Serialized as a string, because JSON has no 64-bit integers.
    #[serde(serialize_with = "as_text")]
    pub(super) first_seed: u64,
    /// Warning text of `first_seed`.
    pub(super) sentence: String,
}

/// Numbers of runs that reached and caught a planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct PlantedBugCounts {
    pub(super) reached: u64,
    /// Runs that reached the bug and broke an invariant.
    pub(super) caught: u64,
}

/// Numbers of runs in which a kind of fault was planned and took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct FaultCounts {
    pub(super) planned: u64,
    /// Runs in which such a fault took effect at least once.
    pub(super) effective: u64,
}

/// Results of the runs that drew one alternative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct AlternativeCounts {
    pub(super) runs: u64,
    pub(super) holds: u64,
    pub(super) disturbed: u64,
}

/// A reason why runs were not judged, with the number of such runs.
#[derive(Clone, Debug, Serialize)]
pub(super) struct UnjudgedGroup {
    /// Machine-readable name of the reason.
    pub(super) reason: String,
    pub(super) seeds: u64,
    /// Serialized as a string, because JSON has no 64-bit integers.
    #[serde(serialize_with = "as_text")]
    pub(super) first_seed: u64,
    pub(super) cause: Cause,
    pub(super) why: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) proofs: Vec<String>,
}

/// Failed runs with the same signature, represented by the smallest of them.
#[derive(Clone, Debug)]
pub(super) struct FailureGroup {
    pub(super) signature: Signature,
    /// Number of seeds that failed with this signature.
    pub(super) seeds: u64,
    /// Seed with the fewest effective faults. Ties go to the lowest seed.
    pub(super) seed: u64,
    /// Number of faults that took effect with `seed`.
    pub(super) faults: u64,
    pub(super) digest: String,
    pub(super) sentence: String,
    /// Command that reproduces the failure.
    pub(super) replay: String,
    /// Sizes before and after shrinking, if the failure was shrunk.
    pub(super) shrunk: Option<Shrinkage>,
    /// Outcome of the shrunk or repeated run; `None` if the run could not be repeated.
    pub(super) outcome: Option<RunOutcome>,
    /// Scenario and topology of `outcome`.
    pub(super) context: Option<RunContext>,
}

impl Serialize for FailureGroup {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct FailureJson<'a> {
            #[serde(flatten)]
            signature: &'a Signature,
            seeds: u64,
            /// A string, because JSON has no 64-bit integers.
            seed: String,
            faults: u64,
            digest: &'a str,
            sentence: &'a str,
            replay: &'a str,
            #[serde(skip_serializing_if = "Option::is_none")]
            shrunk: Option<Shrinkage>,
            #[serde(skip_serializing_if = "Option::is_none")]
            outcome: Option<OutcomeJson<'a>>,
        }
        let outcome = self.outcome.as_ref().zip(self.context.as_ref());
        let outcome = outcome.map(|(outcome, (scenario, topology))| {
            OutcomeJson::new(outcome, &Names { places: ClusterLayout::new(scenario), topology })
        });
        let json = FailureJson {
            signature: &self.signature,
            seeds: self.seeds,
            seed: self.seed.to_string(),
            faults: self.faults,
            digest: &self.digest,
            sentence: &self.sentence,
            replay: &self.replay,
            shrunk: self.shrunk,
            outcome,
        };
        json.serialize(serializer)
    }
}

impl Tally {
    pub(super) fn new(scenario: &Scenario, seeds: String) -> Tally {
        Tally {
            scenario: scenario.name.clone(),
            seeds,
            wanted: 0,
            missing: String::new(),
            time: Duration::ZERO,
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
            coverage: Coverage::default(),
            within_reach: stormglass_scenarios::campaign::coverage::reachable_probes(scenario)
                .iter()
                .map(|p| p.name())
                .collect(),
            rare_events: Probe::ALL.iter().map(|probe| (probe.name().to_string(), 0)).collect(),
            unjudged: Vec::new(),
            warnings: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, row: &RunRow) {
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
        for (name, label) in &row.drew {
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
                replay: String::new(),
                shrunk: None,
                outcome: None,
                context: None,
            }),
        }
    }

    /// Formats the rare events that occurred, each with its number of runs.
    pub(super) fn format_seen_events(&self) -> String {
        let seen = self.rare_events.iter().filter(|(_, runs)| **runs > 0);
        join_or_none(seen.map(|(name, runs)| format!("{name} {}", count(*runs))))
    }

    /// Formats the reachable rare events that never occurred, and the number of unreachable ones.
    pub(super) fn format_unseen_events(&self) -> String {
        let unseen_names = |reachable: bool| {
            let unseen = self.rare_events.iter().filter(|(_, runs)| **runs == 0);
            let names = unseen.map(|(name, _)| name.as_str());
            names.filter(move |n| self.within_reach.contains(n) == reachable)
        };
        let names = join_or_none(unseen_names(true).map(str::to_string));
        match unseen_names(false).count() {
            0 => names,
            others => format!("{names}; {others} not applicable to this scenario"),
        }
    }
}

impl FailureGroup {
    /// Returns the name of the failure: its invariant, its component and, after shrinking, the
    /// kinds of faults that it needs. The name is the same in every campaign that finds the
    /// failure.
    pub(super) fn name(&self) -> String {
        let (Some(outcome), Some(shrunk)) = (&self.outcome, self.shrunk) else {
            return self.signature.to_string();
        };
        let Signature { law, component, .. } = &self.signature;
        if shrunk.ended_early {
            // Shrinking was incomplete, so some faults may be unnecessary.
            return format!("{law} of {component}");
        }
        let effective = outcome.faults.iter().filter(|fault| fault.took_effect);
        let actions = effective.map(|fault| fault.planned.action.name());
        let actions: Vec<&str> = actions.collect::<BTreeSet<_>>().into_iter().collect();
        let faults = match &actions[..] {
            [] => "without faults".to_string(),
            actions => format!("after {}", actions.join(", ")),
        };
        format!("{law} of {component} {faults}")
    }

    /// Formats the number of runs with this failure, such as `3 of 100 runs`.
    pub(super) fn format_runs(&self, tally: &Tally) -> String {
        format!("{} of {}", count(self.seeds), plural(tally.runs, "run"))
    }
}

fn as_text<S: serde::Serializer>(n: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&n.to_string())
}

fn join_or_none(texts: impl Iterator<Item = String>) -> String {
    let all = texts.collect::<Vec<_>>().join(", ");
    if all.is_empty() { "none".to_string() } else { all }
}
