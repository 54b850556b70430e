//! Campaign coverage: the faults, probes and edge cases that the runs of a scenario exercised.
//!
//! A *probe* marks a code path of the engine, and a `sometimes` a condition that at least one run
//! must reach. A scenario can list *alternatives* for a setting, of which each seed *draws* one at
//! random.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use stormglass_cluster::probes::Probe;
use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::SEPARATOR;
use stormglass_harness::campaign::distribution::RunDistribution;
use stormglass_harness::campaign::row::RunRow;
use stormglass_harness::campaign::tally::{Coverage, Tally};
use stormglass_runner::verdict::Verdict;
use stormglass_scenarios::outcome::Cause;
use stormglass_scenarios::outcome::audit::{AuditCounts, declared_edge_cases};
use stormglass_studies::campaign::coverage::reachable_probes;
use stormglass_verdict::checks::Skipped;

use super::fault_matrix::FaultCoverage;
use super::row::{RunCounts, has_no_sinks};
use crate::page::Terminal;
use crate::summary::checkpoints;
use crate::text::never_reached;

mod page;

/// The sum of the [`RunCounts`] of one scenario.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct JobCoverage {
    /// The engine of a script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) engine: Option<String>,
    /// Whether the rows of a script are compared only with those of a run without faults.
    #[serde(skip)]
    lacks_batch_result: bool,
    /// The caveat about parts of the job that are not simulated.
    #[serde(skip)]
    limit: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    assumed: Option<String>,
    /// Runs in which a state update or output was duplicated.
    with_duplicates: u64,
    /// Runs in which data was lost, as their guarantee allows.
    with_losses: u64,
    #[serde(skip_serializing_if = "has_no_sinks")]
    audit: AuditCounts,
    /// Number of sinks that were not audited, by the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    unaudited: BTreeMap<String, u64>,
    /// Number of passed or failed runs in which each edge case has arrived. Empty unless jobs are
    /// generated.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    edge_cases: BTreeMap<String, u64>,
    /// Number of runs by number of coordinators.
    coordinators: BTreeMap<u16, u64>,
    /// Results for each alternative that the seeds drew, by name and label.
    drew: BTreeMap<String, BTreeMap<String, AlternativeCounts>>,
    aborted_checkpoints: RunDistribution,
    restored_checkpoints: RunDistribution,
    /// Number of coordinator leader changes per run.
    leader_changes: RunDistribution,
    /// Median time without a leader, for each run that lost one.
    leaderless_ns: RunDistribution,
    suspicions: u64,
    /// Total number of suspicions of workers that were alive and reachable.
    wrong_suspicions: u64,
    /// Median time to detect a failed worker, for each run that detected one.
    detection_ns: RunDistribution,
    /// Total number of metadata operations that received a reply.
    answered: u64,
    /// Total number of metadata operations that clients requested.
    asked: u64,
    /// Run counts for each kind of fault, by name.
    faults: BTreeMap<String, FaultCounts>,
    /// Faults by action, target and protocol phase.
    coverage: FaultCoverage,
    /// Probes that the scenario can reach.
    within_reach: Vec<&'static str>,
    /// Number of runs that reached each probe.
    probes: BTreeMap<String, u64>,
    /// Number of runs that reached each `sometimes`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    sometimes: BTreeMap<String, u64>,
}

/// Numbers of runs in which a kind of fault was planned and took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct FaultCounts {
    planned: u64,
    /// Runs in which such a fault took effect at least once.
    effective: u64,
}

/// Results of the runs that drew one alternative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct AlternativeCounts {
    runs: u64,
    passed: u64,
    /// Runs in which at least one fault took effect.
    disturbed: u64,
}

impl JobCoverage {
    pub(super) fn new(scenario: &Scenario) -> JobCoverage {
        let declared = if scenario.generate.is_some() { declared_edge_cases() } else { vec![] };
        JobCoverage {
            assumed: checkpoints::assumption(scenario, checkpoints::TURN_OFF),
            limit: scenario.input_caveat().map(|caveat| format!("with a limit ({caveat})")),
            lacks_batch_result: scenario.why_no_batch_result().is_some(),
            edge_cases: declared.iter().map(|input| (input.to_string(), 0)).collect(),
            within_reach: reachable_probes(scenario).iter().map(|p| p.name()).collect(),
            probes: Probe::ALL.iter().map(|probe| (probe.name().to_string(), 0)).collect(),
            ..JobCoverage::default()
        }
    }
}

impl Coverage for JobCoverage {
    fn add(&mut self, row: &RunRow) -> Result<(), serde_json::Error> {
        let run = RunCounts::deserialize(&row.counts)?;
        self.with_duplicates += u64::from(run.duplicates);
        self.with_losses += u64::from(run.losses);
        self.audit += run.audit;
        for (reason, sinks) in run.unaudited {
            *self.unaudited.entry(reason).or_default() += sinks;
        }
        let is_conclusive = row.inconclusive.is_none();
        for input in run.edge_cases {
            *self.edge_cases.entry(input).or_default() += u64::from(is_conclusive);
        }
        *self.coordinators.entry(run.coordinators).or_default() += 1;
        self.aborted_checkpoints.add(run.aborted_checkpoints);
        self.restored_checkpoints.add(run.restored_checkpoints);
        self.leader_changes.add(run.leader_changes);
        self.answered += run.answered;
        self.asked += run.asked;
        self.suspicions += run.suspicions;
        self.wrong_suspicions += run.wrong_suspicions;
        if let Some(n) = run.leaderless_ns {
            self.leaderless_ns.add(n);
        }
        if let Some(n) = run.detection_ns {
            self.detection_ns.add(n);
        }
        for (kind, took_effect) in &run.faults {
            let counts = self.faults.entry(kind.clone()).or_default();
            counts.planned += 1;
            counts.effective += u64::from(*took_effect);
        }
        self.coverage.add(&run.struck);
        for (name, is_reached) in run.sometimes {
            *self.sometimes.entry(name).or_default() += u64::from(is_reached);
        }
        for name in &run.seen {
            *self.probes.entry(name.clone()).or_default() += 1;
        }
        for (name, labels) in &run.drew {
            for label in labels.split(SEPARATOR) {
                let counts =
                    self.drew.entry(name.clone()).or_default().entry(label.into()).or_default();
                counts.runs += 1;
                counts.passed += u64::from(row.verdict == Verdict::Passed);
                counts.disturbed += u64::from(row.effective_faults > 0);
            }
        }
        Ok(())
    }

    fn text(&self, tally: &Tally, terminal: Terminal) -> String {
        page::render(self, tally, terminal)
    }

    fn json(&self, tally: &Tally) -> Value {
        let mut json = json!(self);
        for (key, cause) in [("out_of_budget", Cause::OutOfBudget), ("vacuous", Cause::Vacuous)] {
            let groups = tally
                .inconclusive_reasons
                .iter()
                .filter(|group| group.reason.cause == cause.name());
            json[key] = groups.map(|group| group.seeds).sum::<u64>().into();
        }
        json
    }

    fn gap(&self) -> Option<(Verdict, String)> {
        Some((Verdict::Failed, never_reached(&self.sometimes)?))
    }

    fn caveats(&self, tally: &Tally) -> Vec<(u64, &str)> {
        let runs = |name: &&str| tally.warnings.get(*name).map_or(0, |warning| warning.seeds);
        let allowed = runs(&"hazard-allowed");
        let uncompared = Skipped::NAMES.iter().map(runs).sum();
        vec![
            (uncompared, "with a result that was not compared"),
            (
                tally.passed * u64::from(self.lacks_batch_result),
                "compared only with a run without faults",
            ),
            (runs(&"no-rows"), "in which no sink received a row"),
            (runs(&"open-rows"), "checked only for correct operator restores"),
            (runs(&"untested-sink"), "tested only up to the input of a sink"),
            (runs(&"untested-source"), "tested only from the output of a source"),
            (runs(&"setting-assumed"), "with an assumed setting"),
            self.limit.as_deref().map_or((0, ""), |limit| (tally.passed, limit)),
            (allowed, "with an allowed hazard"),
            (runs(&"rows-differ"), "with row differences that the guarantee allows"),
            (runs(&"data-lost"), "with accepted data loss or changes"),
        ]
    }

    fn assumption(&self) -> Option<&str> {
        self.assumed.as_deref()
    }

    fn engine(&self) -> Option<&str> {
        self.engine.as_deref()
    }
}
