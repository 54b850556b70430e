//! The counts of a campaign.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use stormglass_engine::names::Probe;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::failure::shrink::Shrinkage;
use stormglass_scenarios::failure::signature::Signature;
use stormglass_scenarios::outcome::{Cause, RunOutcome};
use stormglass_scenarios::run::placement::Places;

use super::Of;
use super::row::{Row, Said};
use crate::text::json::Judged;
use crate::words::{Names, count, plural};

mod coverage;
mod spread;
#[cfg(test)]
mod tests;

pub(super) use coverage::Coverage;
pub(super) use spread::Spread;

/// The counts of one scenario.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Tally {
    pub(super) scenario: String,
    /// Written as text: JSON has no 64-bit integers.
    pub(super) seeds: String,
    /// Number of seeds that were requested.
    pub(super) wanted: u64,
    /// Seeds that a killed shard has not run, as ranges.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) missing: String,
    /// How long the runs took, in the time of the machine. Never compared.
    #[serde(skip)]
    pub(super) time: Duration,
    pub(super) runs: u64,
    pub(super) holds: u64,
    pub(super) broken: u64,
    pub(super) could_not_judge: u64,
    /// Of these: more was lost than a cluster must survive.
    pub(super) out_of_budget: u64,
    /// Of these: no fault took effect.
    pub(super) vacuous: u64,
    /// Runs in which at least one fault took effect.
    pub(super) disturbed: u64,
    /// Runs in which something took effect more than once.
    pub(super) with_duplicates: u64,
    /// Runs in which something was lost, as their guarantee allows.
    pub(super) with_losses: u64,
    /// Number of runs by number of coordinators.
    pub(super) coordinators: BTreeMap<u16, u64>,
    /// Results by what the seeds drew of the scenario's alternatives: by name and label.
    pub(super) drew: BTreeMap<String, BTreeMap<String, Fared>>,
    /// Checkpoints that a run aborted, and restores.
    pub(super) aborted_checkpoints: Spread,
    pub(super) restored_checkpoints: Spread,
    /// Faults of a run that took effect.
    pub(super) effective_faults: Spread,
    /// Leader changes of the coordinators in a run.
    pub(super) leader_changes: Spread,
    /// Median time without a leader, of runs that lost one.
    pub(super) leaderless_ns: Spread,
    /// Suspicions of workers in all runs, and those of workers that were alive and reachable.
    pub(super) suspicions: u64,
    pub(super) wrong_suspicions: u64,
    /// Median time to detect a failed worker, of runs that had one.
    pub(super) detection_ns: Spread,
    /// Operations of clients on the metadata that were answered, of those asked.
    pub(super) answered: u64,
    pub(super) asked: u64,
    /// Planted bugs, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) planted: BTreeMap<String, Planted>,
    /// Each kind of fault, by name.
    pub(super) faults: BTreeMap<String, Strikes>,
    /// Faults by action, target and protocol phase.
    pub(super) coverage: Coverage,
    /// Rare events that the scenario can cause.
    pub(super) within_reach: Vec<&'static str>,
    /// Runs in which each rare event was seen.
    pub(super) rare_events: BTreeMap<String, u64>,
    /// Why runs were not judged, each kind of reason once.
    pub(super) unjudged: Vec<Doubt>,
    /// Warnings of runs that hold, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) warnings: BTreeMap<String, Warned>,
    pub(super) failures: Vec<Failure>,
}

/// Runs with one kind of warning.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Warned {
    pub(super) seeds: u64,
    /// Written as text: JSON has no 64-bit integers.
    #[serde(serialize_with = "as_text")]
    pub(super) first_seed: u64,
    /// The warning of that seed.
    pub(super) sentence: String,
}

/// Runs in which a planted bug could act.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Planted {
    pub(super) reached: u64,
    /// Of these: an invariant broke.
    pub(super) caught: u64,
}

/// Number of runs with a kind of fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Strikes {
    pub(super) planned: u64,
    /// It took effect at least once.
    pub(super) effective: u64,
}

/// Results of runs that have something in common.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Fared {
    pub(super) runs: u64,
    pub(super) holds: u64,
    pub(super) disturbed: u64,
}

/// A reason why runs were not judged.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Doubt {
    /// Its name.
    pub(super) reason: String,
    pub(super) seeds: u64,
    /// Written as text: JSON has no 64-bit integers.
    #[serde(serialize_with = "as_text")]
    pub(super) first_seed: u64,
    pub(super) cause: Cause,
    pub(super) why: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) proofs: Vec<String>,
}

/// A kind of failure.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) signature: Signature,
    /// Number of seeds that failed like this.
    pub(super) seeds: u64,
    /// The seed with the fewest effective faults; the lowest of several.
    pub(super) seed: u64,
    /// Number of faults that took effect.
    pub(super) faults: u64,
    pub(super) digest: String,
    pub(super) sentence: String,
    /// The command that repeats it.
    pub(super) replay: String,
    /// How far it was shrunk, if it was.
    pub(super) shrunk: Option<Shrinkage>,
    /// The run, shrunk or repeated; none if it cannot be run here.
    pub(super) outcome: Option<RunOutcome>,
    /// What that is a run of.
    pub(super) of: Option<Of>,
}

impl Serialize for Failure {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Told<'a> {
            #[serde(flatten)]
            signature: &'a Signature,
            seeds: u64,
            /// JSON has no 64-bit integers.
            seed: String,
            faults: u64,
            digest: &'a str,
            sentence: &'a str,
            replay: &'a str,
            #[serde(skip_serializing_if = "Option::is_none")]
            shrunk: Option<Shrinkage>,
            #[serde(skip_serializing_if = "Option::is_none")]
            outcome: Option<Judged<'a>>,
        }
        let outcome = self.outcome.as_ref().zip(self.of.as_ref());
        let outcome = outcome.map(|(outcome, (scenario, topology))| {
            Judged::new(outcome, &Names { places: Places::new(scenario), topology })
        });
        let told = Told {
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
        told.serialize(to)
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
            aborted_checkpoints: Spread::default(),
            restored_checkpoints: Spread::default(),
            effective_faults: Spread::default(),
            leader_changes: Spread::default(),
            leaderless_ns: Spread::default(),
            suspicions: 0,
            wrong_suspicions: 0,
            detection_ns: Spread::default(),
            answered: 0,
            asked: 0,
            planted: BTreeMap::new(),
            faults: BTreeMap::new(),
            coverage: Coverage::default(),
            within_reach: stormglass_scenarios::campaign::coverage::within_reach(scenario)
                .iter()
                .map(|p| p.name())
                .collect(),
            rare_events: Probe::ALL.iter().map(|probe| (probe.name().to_string(), 0)).collect(),
            unjudged: Vec::new(),
            warnings: BTreeMap::new(),
            failures: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, row: &Row) {
        self.runs += 1;
        self.disturbed += u64::from(row.effective_faults > 0);
        self.effective_faults.add(row.effective_faults);
        self.with_duplicates += u64::from(row.duplicates);
        self.with_losses += u64::from(row.losses);
        *self.coordinators.entry(row.coordinators).or_default() += 1;
        self.aborted_checkpoints.add(row.aborted_checkpoints);
        self.restored_checkpoints.add(row.restored_checkpoints);
        self.fared(row);
        for (kind, took_effect) in &row.faults {
            let strikes = self.faults.entry(kind.clone()).or_default();
            strikes.planned += 1;
            strikes.effective += u64::from(*took_effect);
        }
        for (bug, times) in &row.reached {
            let planted = self.planted.entry(bug.clone()).or_default();
            planted.reached += u64::from(*times > 0);
            planted.caught += u64::from(*times > 0 && row.failure().is_some());
        }
        for (name, sentence) in &row.warnings {
            let first = || Warned { seeds: 0, first_seed: row.seed, sentence: sentence.clone() };
            self.warnings.entry(name.clone()).or_insert_with(first).seeds += 1;
        }
        self.coverage.add(&row.struck);
        self.control(row);
        for name in &row.seen {
            *self.rare_events.entry(name.clone()).or_default() += 1;
        }
        match &row.said {
            Said::Holds => self.holds += 1,
            Said::CouldNotJudge { cause, reason, why, proofs } => {
                self.could_not_judge += 1;
                self.out_of_budget += u64::from(*cause == Cause::OutOfBudget);
                self.vacuous += u64::from(*cause == Cause::Vacuous);
                let alike = |d: &&mut Doubt| (d.cause, &d.reason) == (*cause, reason);
                match self.unjudged.iter_mut().find(alike) {
                    Some(doubt) => doubt.seeds += 1,
                    None => self.unjudged.push(Doubt {
                        reason: reason.clone(),
                        seeds: 1,
                        first_seed: row.seed,
                        cause: *cause,
                        why: why.clone(),
                        proofs: proofs.clone(),
                    }),
                }
            }
            Said::Broken { signature, sentence } => {
                self.broken += 1;
                self.failed(signature, sentence, row);
            }
        }
    }

    /// Counts leader changes and suspicions.
    fn control(&mut self, row: &Row) {
        self.leader_changes.add(row.leader_changes);
        self.answered += row.answered;
        self.asked += row.asked;
        self.suspicions += row.suspicions;
        self.wrong_suspicions += row.wrong_suspicions;
        row.leaderless_ns.into_iter().for_each(|n| self.leaderless_ns.add(n));
        row.detection_ns.into_iter().for_each(|n| self.detection_ns.add(n));
    }

    /// Counts the run with those that drew the same.
    fn fared(&mut self, row: &Row) {
        for (name, label) in &row.drew {
            let fared = self.drew.entry(name.clone()).or_default();
            let fared = fared.entry(label.clone()).or_default();
            fared.runs += 1;
            fared.holds += u64::from(row.said == Said::Holds);
            fared.disturbed += u64::from(row.effective_faults > 0);
        }
    }

    fn failed(&mut self, signature: &Signature, sentence: &str, row: &Row) {
        match self.failures.iter_mut().find(|failure| failure.signature == *signature) {
            Some(failure) => {
                failure.seeds += 1;
                if (row.effective_faults, row.seed) < (failure.faults, failure.seed) {
                    (failure.seed, failure.faults) = (row.seed, row.effective_faults);
                    failure.digest.clone_from(&row.digest);
                    failure.sentence = sentence.to_string();
                }
            }
            None => self.failures.push(Failure {
                signature: signature.clone(),
                seeds: 1,
                seed: row.seed,
                faults: row.effective_faults,
                digest: row.digest.clone(),
                sentence: sentence.to_string(),
                replay: String::new(),
                shrunk: None,
                outcome: None,
                of: None,
            }),
        }
    }

    /// Rare events that occurred, each with its number of runs.
    pub(super) fn seen(&self) -> String {
        let seen = self.rare_events.iter().filter(|(_, runs)| **runs > 0);
        listed(seen.map(|(name, runs)| format!("{name} {}", count(*runs))))
    }

    /// Rare events that the scenario can cause but that never occurred, and the number of others.
    pub(super) fn never_seen(&self) -> String {
        let never = |within: bool| {
            let unseen = self.rare_events.iter().filter(|(_, runs)| **runs == 0);
            let names = unseen.map(|(name, _)| name.as_str());
            names.filter(move |n| self.within_reach.contains(n) == within)
        };
        let names = listed(never(true).map(str::to_string));
        match never(false).count() {
            0 => names,
            others => format!("{names}; {others} not applicable to this scenario"),
        }
    }
}

impl Failure {
    /// The kind of failure: invariant, component and, once it is shrunk, the kinds of faults that
    /// it needs. It is the same in all campaigns that find it.
    pub(super) fn name(&self) -> String {
        let (Some(outcome), Some(shrunk)) = (&self.outcome, self.shrunk) else {
            return self.signature.to_string();
        };
        let Signature { law, component, .. } = &self.signature;
        if shrunk.ended_early {
            // Some of the faults are not needed.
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

    /// The number of runs that failed like this.
    pub(super) fn runs(&self, of: &Tally) -> String {
        format!("{} of {}", count(self.seeds), plural(of.runs, "run"))
    }
}

fn as_text<S: serde::Serializer>(n: &u64, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(&n.to_string())
}

fn listed(texts: impl Iterator<Item = String>) -> String {
    let all = texts.collect::<Vec<_>>().join(", ");
    if all.is_empty() { "none".to_string() } else { all }
}
