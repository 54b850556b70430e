//! Reduces a run on the simulated cluster to its row in a campaign's results.
//!
//! The row keeps the verdict and the `RunCounts`, which `coverage` sums over all runs. A scenario
//! can list *alternatives* for a setting, of which each seed *draws* one at random.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use stormglass_api::topology::Topology;
use stormglass_format::scenario::{Phase, ProtocolPhases, ProtocolRole, Scenario};
use stormglass_generators::jobs::SEPARATOR;
use stormglass_harness::campaign::row::{FirstViolation, InconclusiveSummary, RunRow};
use stormglass_scenarios::outcome::audit::AuditCounts;
use stormglass_scenarios::outcome::{Quantiles, RunOutcome};
use stormglass_studies::failure::signature::signature;
use stormglass_verdict::checks::Skipped;

use crate::text::describe_proof;
use crate::text::words::Names;

#[cfg(test)]
mod tests;

/// The counts of one run that its row keeps.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RunCounts {
    pub(super) coordinators: u16,
    /// Alternatives that the seed drew, as a map from name to label.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) drew: BTreeMap<String, String>,
    /// For each kind of fault in the plan, whether one took effect.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) faults: BTreeMap<String, bool>,
    /// The faults that took effect, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) struck: Vec<EffectiveFault>,
    /// Whether any state update or output was duplicated.
    pub(super) duplicates: bool,
    /// Whether any data was lost, as the guarantee allows.
    pub(super) losses: bool,
    #[serde(default, skip_serializing_if = "has_no_sinks")]
    pub(super) audit: AuditCounts,
    /// Number of sinks that were not audited, by the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) unaudited: BTreeMap<String, u64>,
    /// The edge cases that have arrived at the operators of a generated job.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) edge_cases: Vec<String>,
    pub(super) aborted_checkpoints: u64,
    pub(super) restored_checkpoints: u64,
    pub(super) leader_changes: u64,
    /// Median time without a leader, in nanoseconds; `None` if no leader was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) leaderless_ns: Option<u64>,
    pub(super) suspicions: u64,
    pub(super) wrong_suspicions: u64,
    /// Median time to detect a failed worker, in nanoseconds; `None` if none was detected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) detection_ns: Option<u64>,
    /// Number of metadata operations that clients requested.
    pub(super) asked: u64,
    /// Number of metadata operations that received a reply.
    pub(super) answered: u64,
    /// Names of the probes that were reached.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) seen: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) sometimes: BTreeMap<String, bool>,
}

pub(super) fn has_no_sinks(counts: &AuditCounts) -> bool {
    counts.sinks == 0
}

/// Counts the sinks that were not audited, by reason. If the oracle declined to compute a result,
/// its own explanation is the reason.
fn unaudited_by_reason(outcome: &RunOutcome) -> BTreeMap<String, u64> {
    let mut sinks = BTreeMap::new();
    for (_, why) in outcome.unaudited_sinks() {
        let reason = match why {
            Skipped::Abstained { reason } => &reason.0,
            other => other.name(),
        };
        *sinks.entry(reason.to_string()).or_default() += 1;
    }
    sinks
}

/// A fault that took effect: its action, the role of its target if it has one, and the phases that
/// the protocols were in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct EffectiveFault(
    pub(super) String,
    pub(super) Option<ProtocolRole>,
    pub(super) Vec<Phase>,
);

/// Returns the drawn alternatives, and the operations that were triggered at their target steps.
/// For a scenario that draws its `job`, the alternative `waits` is kept only if the run skipped
/// idle time.
fn alternatives(outcome: &RunOutcome) -> BTreeMap<String, String> {
    let triggered = BTreeSet::from_iter(outcome.aimed.iter().filter_map(|planned| {
        Some(format!("{} at {}", planned.operation.name(), planned.step.as_ref()?.event_name()))
    }));
    let mut drew = outcome.drew.clone();
    drew.remove("aimed operations");
    if outcome.quiet.is_empty() && drew.contains_key("job") {
        drew.remove("waits");
    }
    if !triggered.is_empty() {
        drew.insert("aimed operations".to_string(), Vec::from_iter(triggered).join(SEPARATOR));
    }
    drew
}

/// Returns the row of a run. `scenario` is the one that the seed drew.
pub(super) fn run_row(outcome: &RunOutcome, scenario: &Scenario, topology: &Topology) -> RunRow {
    let names = || Names::new(scenario, topology);
    let violation = outcome.violations().first().map(|first| FirstViolation {
        signature: signature(outcome).expect("a failed run has a signature"),
        sentence: names().finding(&first.finding),
    });
    let inconclusive = outcome.inconclusive_reason().map(|reason| InconclusiveSummary {
        cause: reason.cause.name().to_string(),
        reason: reason.why.name().to_string(),
        why: names().inconclusive_reason(reason),
        proofs: reason.proofs.iter().map(describe_proof).collect(),
    });
    let has_warnings = !outcome.warnings.is_empty()
        || outcome.record_outcomes.harms().next().is_some()
        || !outcome.assumptions.is_empty()
        || outcome.uncompared().is_some()
        || outcome.deviations().next().is_some();
    let counts = serde_json::to_value(RunCounts::new(outcome)).and_then(serde_json::from_value);
    RunRow {
        scenario: outcome.scenario.clone(),
        seed: outcome.seed,
        verdict: outcome.verdict,
        violation,
        inconclusive,
        digest: outcome.digest.to_string(),
        vacuous: outcome.is_vacuous(),
        effective_faults: outcome.effective_faults() as u64,
        counts: counts.expect("counts are plain data"),
        reached: outcome.reached.iter().map(|(name, n)| (name.to_string(), *n)).collect(),
        warnings: if has_warnings { names().warnings(outcome) } else { BTreeMap::new() },
    }
}

impl RunCounts {
    fn new(outcome: &RunOutcome) -> RunCounts {
        let mut faults: BTreeMap<String, bool> = BTreeMap::new();
        for fault in &outcome.faults {
            *faults.entry(fault.planned.kind()).or_default() |= fault.took_effect;
        }
        let effective = outcome.faults.iter().filter(|fault| fault.took_effect).map(|fault| {
            let action = fault.planned.action.name().to_string();
            EffectiveFault(
                action,
                fault.part,
                fault.phases.into_iter().flat_map(ProtocolPhases::all).collect(),
            )
        });
        let RunOutcome { leaders, detection, duplicates, .. } = outcome;
        let median =
            |quantiles: &Quantiles| (quantiles.count > 0).then(|| quantiles.p50.as_nanos());
        let seen = outcome.probes.iter().filter(|(_, times)| *times > 0);
        RunCounts {
            coordinators: outcome.coordinators,
            drew: alternatives(outcome),
            faults,
            struck: effective.collect(),
            duplicates: duplicates.updates + duplicates.outputs > 0,
            losses: duplicates.lost > 0,
            audit: outcome.audit_counts(),
            unaudited: unaudited_by_reason(outcome),
            edge_cases: outcome.edge_cases.keys().map(ToString::to_string).collect(),
            aborted_checkpoints: outcome.aborted_checkpoints(),
            restored_checkpoints: outcome.restored_checkpoints(),
            leader_changes: leaders.changes,
            leaderless_ns: median(&leaders.leaderless),
            suspicions: detection.suspicions,
            wrong_suspicions: detection.wrong,
            detection_ns: median(&detection.delay),
            asked: leaders.operations,
            answered: leaders.answered,
            sometimes: outcome
                .sometimes
                .iter()
                .map(|(name, is_reached)| (name.to_string(), *is_reached))
                .collect(),
            seen: seen.map(|(name, _)| name.to_string()).collect(),
        }
    }
}
