//! Reduces a run on the simulated cluster to its row in a campaign's results.
//!
//! The row has the verdict and the `RunCounts`, which a campaign sums over all runs. A scenario can
//! list *alternatives* for a setting, of which each seed *draws* one at random.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::json;
use stormglass_format::allowance::Concern;
use stormglass_format::scenario::{ProtocolPhases, ProtocolRole};
use stormglass_generators::jobs::SEPARATOR;
use stormglass_harness::campaign::distribution::RunDistribution;
use stormglass_harness::campaign::row::{
    InconclusiveSummary, RunDetails, RunFailure, RunRow, WrongRows,
};
use stormglass_harness::report::obligation::Obligations;
use stormglass_runner::difference::RowDifference;
use stormglass_scenarios::outcome::audit::AuditCounts;
use stormglass_scenarios::outcome::{InconclusiveReason, Quantiles, RunOutcome, Verdict, Why};
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::finding::Finding;

use crate::summary::Report;
use crate::text::Wording;

#[cfg(test)]
mod tests;

/// The kinds of warning that limit a pass, each with the words for the campaign's first line.
const CAVEATS: [(&str, &str); 10] = [
    ("unstable-rows", "with a sink whose rows differ even without faults"),
    ("no-rows", "in which no sink received a row"),
    ("open-rows", "checked only for correct operator restores"),
    ("untested-sink", "tested only up to the input of a sink"),
    ("untested-source", "tested only from the output of a source"),
    ("fields-unchecked", "without a check of state in fields"),
    ("setting-assumed", "with an assumed setting"),
    ("hazard-allowed", "with an allowed hazard"),
    ("rows-differ", "with row differences that the guarantee allows"),
    ("data-lost", "with accepted data loss or changes"),
];

/// The counts of one run, or their sum over several.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct RunCounts {
    /// Runs in which a state update or output was duplicated.
    pub(super) with_duplicates: u64,
    /// Runs in which data was lost, as their guarantee allows.
    pub(super) with_losses: u64,
    pub(super) audit: AuditCounts,
    /// Number of sinks that were not audited, by the reason.
    pub(super) unaudited: BTreeMap<String, u64>,
    /// Number of passed or failed runs in which each edge case has arrived. Empty unless jobs are
    /// generated.
    pub(super) edge_cases: BTreeMap<String, u64>,
    /// Number of runs by number of coordinators.
    pub(super) coordinators: BTreeMap<u16, u64>,
    /// Results for each alternative that the seeds drew, by name and label.
    pub(super) drew: BTreeMap<String, BTreeMap<String, AlternativeCounts>>,
    pub(super) aborted_checkpoints: RunDistribution,
    pub(super) restored_checkpoints: RunDistribution,
    /// Number of coordinator leader changes per run.
    pub(super) leader_changes: RunDistribution,
    /// Median time without a leader, for each run that lost one.
    pub(super) leaderless_ns: RunDistribution,
    pub(super) suspicions: u64,
    /// Total number of suspicions of workers that were alive and reachable.
    pub(super) wrong_suspicions: u64,
    /// Median time to detect a failed worker, for each run that detected one.
    pub(super) detection_ns: RunDistribution,
    /// Total number of metadata operations that received a reply.
    pub(super) answered: u64,
    /// Total number of metadata operations that clients requested.
    pub(super) asked: u64,
    /// Run counts for each kind of fault, by name.
    pub(super) faults: BTreeMap<String, FaultCounts>,
    /// Number of runs that reached each probe.
    pub(super) probes: BTreeMap<String, u64>,
    /// Number of runs that reached each `sometimes`.
    pub(super) sometimes: BTreeMap<String, u64>,
}

/// Numbers of runs in which a kind of fault was planned and took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FaultCounts {
    pub(super) planned: u64,
    /// Runs in which such a fault took effect at least once.
    pub(super) effective: u64,
}

/// Results of the runs that drew one alternative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AlternativeCounts {
    pub(super) runs: u64,
    pub(super) passed: u64,
    /// Runs in which at least one fault took effect.
    pub(super) disturbed: u64,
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

fn wrong_rows(finding: &Finding) -> Option<WrongRows> {
    match finding {
        Finding::ResultRepeated { example, .. }
        | Finding::TableDiffers { example, .. }
        | Finding::FlinkDiffers { example, .. }
        | Finding::OperatorDiverged { example, .. }
        | Finding::HazardOccurred { example, .. } => {
            let mut difference = RowDifference::default();
            for (row, copies) in &example.0 {
                difference.add(
                    Vec::from_iter(row.iter().map(ToString::to_string)).join(", "),
                    0,
                    copies.signum(),
                );
            }
            Some(WrongRows::listed(&difference))
        }
        _ => {
            let listed = finding.listed_rows().map(|(_, rows)| WrongRows::listed(rows));
            listed.or_else(|| finding.wrong_rows().map(|(_, counts)| WrongRows::counted(counts)))
        }
    }
}

/// Returns the row of a run.
pub(super) fn run_row(report: &Report<'_>, obligations: Obligations) -> RunRow {
    let (outcome, names) = (report.outcome, report.names());
    let failures = outcome.signatures(report.topology).into_iter().map(|(signature, violation)| {
        let finding = &violation.finding;
        RunFailure { signature, sentence: names.finding(finding), rows: wrong_rows(finding) }
    });
    let inconclusive = outcome.inconclusive_reason().map(|reason| InconclusiveSummary {
        gave_up: has_given_up_early(report),
        ..names.reason(reason)
    });
    let mut fault_phases = Vec::new();
    for fault in outcome.faults.iter().filter(|fault| fault.took_effect) {
        let role = fault.part.map_or("nobody", ProtocolRole::name);
        let name = format!("{} {role}", fault.planned.action.name());
        let phases = fault.phases.into_iter().flat_map(ProtocolPhases::all);
        fault_phases.extend(phases.map(|phase| (name.clone(), phase.name().to_string())));
    }
    let mut warnings = report.warnings();
    let is_passed = outcome.verdict == Verdict::Passed;
    let caveats = if is_passed { caveats(report, &warnings) } else { Vec::new() };
    if is_generated(outcome) {
        // Nobody can act on a warning about a generated job, unless it is about Stormglass itself.
        warnings.retain(|(kind, _)| kind == "measurements");
    }
    if outcome.is_short_trial {
        // The whole runs of the campaign compare the result, and its first line counts the others.
        warnings.retain(|(kind, _)| kind != Skipped::Unfinished.name());
    }
    RunRow {
        scenario: outcome.scenario.clone(),
        seed: outcome.seed,
        verdict: outcome.verdict,
        failures: failures.collect(),
        inconclusive,
        digest: outcome.digest.to_string(),
        vacuous: outcome.is_vacuous(),
        effective_faults: outcome.effective_faults() as u64,
        details: RunDetails {
            obligations,
            fault_phases,
            counts: json!(RunCounts::new(outcome)),
            reached: outcome.reached.iter().map(|(name, n)| (name.to_string(), *n)).collect(),
            caveats,
            warnings,
            excuses: outcome.findings.excuse_names(),
        },
    }
}

/// Whether the job has ended for good, although its settings should have survived the faults.
fn has_given_up_early(report: &Report<'_>) -> bool {
    let outcome = report.outcome;
    let concern = Concern::GivesUp;
    // The last failure has no restart that names its fault.
    let harmful = BTreeSet::from_iter(outcome.restarts.iter().filter_map(|restart| restart.fault));
    let faults = outcome.effective_faults().min(harmful.len() + 1);
    let is_early = |reason: &InconclusiveReason| match reason.why {
        Why::JobFailed { failures, .. } => failures > faults as u64,
        Why::CodeFails { .. } => true,
        _ => false,
    };
    outcome.findings.inconclusive_reasons.iter().any(is_early)
        && concern.scope().includes(report.scenario)
        && !concern.is_allowed(None, &report.scenario.allow_hazards)
}

fn is_generated(outcome: &RunOutcome) -> bool {
    outcome.drew.contains_key("job")
}

/// Returns the limits of a run that passes.
fn caveats(report: &Report<'_>, warnings: &[(String, String)]) -> Vec<String> {
    let limits = CAVEATS.iter().filter(|(kind, _)| warnings.iter().any(|(name, _)| name == kind));
    let mut caveats = Vec::from_iter(limits.map(|(_, words)| words.to_string()));
    if report.outcome.is_short_trial {
        caveats.push("in a short trial".into());
    } else if report.outcome.plan.trial.is_some() {
        caveats.push("over the whole input".into());
    }
    if report.outcome.uncompared().is_some() && !report.outcome.is_short_trial {
        caveats.push("with a result that was not compared".into());
    }
    if report.scenario.why_no_batch_result().is_some() {
        caveats.push("compared only with a run without faults".into());
    }
    if !is_generated(report.outcome) {
        caveats.extend(
            report.scenario.input_caveat().map(|caveat| format!("with a limit ({caveat})")),
        );
    }
    caveats
}

/// Returns the median of a run with three significant digits, so that the distribution over a
/// million runs stays small.
fn median(quantiles: &Quantiles) -> RunDistribution {
    let nanos = quantiles.p50.as_nanos();
    let unit = 10_u64.pow(nanos.max(100).ilog10() - 2);
    (quantiles.count > 0).then_some(nanos / unit * unit).into_iter().collect()
}

impl RunCounts {
    fn new(outcome: &RunOutcome) -> RunCounts {
        let mut faults: BTreeMap<String, FaultCounts> = BTreeMap::new();
        for fault in &outcome.faults {
            let counts = faults.entry(fault.planned.kind()).or_default();
            (counts.planned, counts.effective) =
                (1, counts.effective | u64::from(fault.took_effect));
        }
        let run = AlternativeCounts {
            runs: 1,
            passed: (outcome.verdict == Verdict::Passed).into(),
            disturbed: (outcome.effective_faults() > 0).into(),
        };
        let drew = alternatives(outcome).into_iter().map(|(name, labels)| {
            (name, labels.split(SEPARATOR).map(|label| (label.into(), run)).collect())
        });
        let RunOutcome { leaders, detection, duplicates, .. } = outcome;
        let is_conclusive = u64::from(outcome.inconclusive_reason().is_none());
        let seen = outcome.probes.iter().filter(|(_, times)| *times > 0);
        let sometimes = outcome.sometimes.iter();
        RunCounts {
            coordinators: [(outcome.coordinators, 1)].into(),
            drew: drew.collect(),
            faults,
            with_duplicates: (duplicates.updates + duplicates.outputs > 0).into(),
            with_losses: (duplicates.lost > 0).into(),
            audit: outcome.audit_counts(),
            unaudited: unaudited_by_reason(outcome),
            edge_cases: outcome
                .edge_cases
                .keys()
                .map(|name| (name.to_string(), is_conclusive))
                .collect(),
            aborted_checkpoints: [outcome.aborted_checkpoints()].into_iter().collect(),
            restored_checkpoints: [outcome.restored_checkpoints()].into_iter().collect(),
            leader_changes: [leaders.changes].into_iter().collect(),
            leaderless_ns: median(&leaders.leaderless),
            suspicions: detection.suspicions,
            wrong_suspicions: detection.wrong,
            detection_ns: median(&detection.delay),
            asked: leaders.operations,
            answered: leaders.answered,
            sometimes: sometimes
                .map(|(name, is_reached)| (name.to_string(), (*is_reached).into()))
                .collect(),
            probes: seen.map(|(name, _)| (name.to_string(), 1)).collect(),
        }
    }
}
