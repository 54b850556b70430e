//! One run, reduced to its verdict and the counts that a campaign sums.
//!
//! A row contains nothing machine-dependent. A run folder keeps the rows of the runs that do not
//! pass; the others are only counted.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use stormglass_runner::difference::{AnomalyCounts, RowDifference};
use stormglass_runner::fault::ProtocolFault;
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::units::Names;

use crate::report::obligation::{Level, Obligations};

/// The result of one run, reduced to what a campaign sums.
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct RunRow {
    /// Name of the job.
    pub scenario: String,
    /// Seed of the run. Serialized as a string, because many JSON parsers round large numbers.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub seed: u64,
    /// Verdict of the run.
    pub verdict: Verdict,
    /// The independent failures of the run, each with a signature of its own.
    pub failures: Vec<RunFailure>,
    /// Set if the run is inconclusive.
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub inconclusive: Option<InconclusiveSummary>,
    /// Digest of the run; empty if the job is not deterministic.
    pub digest: String,
    /// Whether the run should have had faults, but none took effect.
    pub vacuous: bool,
    /// Number of faults that took effect.
    pub effective_faults: u64,
    /// The sums that the run contributes to.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub details: RunDetails,
}

/// The part of a row that is summed. Only `reached` is also stored.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RunDetails {
    /// The obligations that apply to the run.
    pub obligations: Obligations,
    /// Each fault that took effect, once for each protocol phase that it hit.
    pub fault_phases: Vec<(String, String)>,
    /// Counters of the job kind as nested objects, whose numbers the campaign sums. The kind's
    /// [`Coverage`](super::tally::Coverage) reads the sum.
    pub counts: Value,
    /// Number of times that each planted bug's code was reached.
    pub reached: BTreeMap<String, u64>,
    /// The kind and the sentence of each warning.
    pub warnings: Vec<(String, String)>,
    /// The limits of a pass, each in words that follow a number of runs: "with an allowed hazard".
    pub caveats: Vec<String>,
    /// The names of the excuses that have applied.
    pub excuses: BTreeSet<String>,
}

/// A violation of an invariant in one run.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize))]
pub struct RunFailure {
    /// Key by which the campaign groups this failure with others.
    #[cfg_attr(feature = "cli", serde(flatten, with = "SignatureKeys"))]
    pub signature: Signature,
    /// Human-readable description of the violation.
    pub sentence: String,
    /// The wrong rows, if the violation is about those of a sink.
    #[cfg_attr(feature = "cli", serde(skip))]
    pub rows: Option<WrongRows>,
}

/// A way in which a row is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Names)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "cli", serde(rename_all = "kebab-case"))]
pub enum Anomaly {
    /// An expected row that the sink lacks.
    Missing,
    /// A row that was not expected.
    Changed,
    /// A duplicate of an expected row.
    Repeated,
}

/// The wrong rows of a sink in one or more runs.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct WrongRows {
    pub(super) anomalies: BTreeSet<Anomaly>,
    /// The hashes of the rows that are wrong in all of these runs, as far as they are listed.
    pub(super) common: BTreeSet<u32>,
    /// Whether the runs differ in their wrong rows.
    pub(super) is_varying: bool,
    /// The number of wrong rows in the run with the fewest, and in that with the most.
    pub(super) fewest: u64,
    pub(super) most: u64,
}

impl WrongRows {
    /// Returns the wrong rows of a run that has only counted them.
    pub fn counted(counts: AnomalyCounts) -> WrongRows {
        let numbers = [counts.missing, counts.changed, counts.repeated];
        let found = Anomaly::ALL.iter().zip(numbers).filter(|(_, number)| *number > 0);
        let anomalies = found.map(|(anomaly, _)| *anomaly).collect();
        let rows = numbers.iter().sum();
        WrongRows {
            anomalies,
            common: BTreeSet::new(),
            is_varying: false,
            fewest: rows,
            most: rows,
        }
    }

    /// Returns the wrong rows of a run that lists them.
    pub fn listed(difference: &RowDifference<String>) -> WrongRows {
        let missing = difference.missing.iter().map(|row| format!("-{row}"));
        let rows = missing.chain(difference.surplus().cloned());
        let common = rows.map(|row| fingerprint(row.as_bytes()) as u32).collect();
        WrongRows { common, ..WrongRows::counted(difference.counts(0, |_| ())) }
    }

    /// Adds those of other runs.
    pub(super) fn merge(&mut self, other: WrongRows) {
        self.is_varying |= other.is_varying || self.common != other.common;
        self.common.retain(|row| other.common.contains(row));
        self.anomalies.extend(other.anomalies);
        (self.fewest, self.most) = (self.fewest.min(other.fewest), self.most.max(other.most));
    }
}

/// The reason why a run is inconclusive.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct InconclusiveSummary {
    /// Category of the reason.
    pub cause: String,
    /// Machine-readable name of the reason.
    pub reason: String,
    /// The reason as a sentence.
    pub why: String,
    /// Descriptions of permanently lost data, if that is the reason.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub proofs: Vec<String>,
    /// Whether the job gave up for good, although its settings should have survived the faults. No
    /// share of such runs is acceptable.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "std::ops::Not::not"))]
    pub gave_up: bool,
}

impl InconclusiveSummary {
    /// The `cause` of a run that exceeded its wall-clock limit.
    pub const TIMEOUT: &str = "seed-timeout";

    /// Whether a campaign counts two runs together.
    pub(super) fn is_like(&self, other: &InconclusiveSummary) -> bool {
        self.cause == other.cause && self.reason == other.reason && self.gave_up == other.gave_up
    }

    /// Creates a reason without proofs.
    pub fn new(cause: &str, reason: &str, why: String) -> Self {
        InconclusiveSummary {
            cause: cause.into(),
            reason: reason.into(),
            why,
            proofs: Vec::new(),
            gave_up: false,
        }
    }
}

/// Returns the entry of [`RunDetails::fault_phases`] for a fault outside the simulated cluster. Its
/// phase is the point in the code or the request at which it was injected.
pub fn fault_phase(fault: &ProtocolFault) -> (String, String) {
    let point = fault.point.as_ref().map_or("at a time".into(), |point| format!("on {point}"));
    (fault.kind.to_string(), point)
}

/// Adds the faults that `--fault` names as obligations. `has_effect` gets the index of a fault.
pub fn add_given_faults(
    obligations: &mut Obligations,
    faults: &[ProtocolFault],
    has_effect: impl Fn(usize) -> bool,
) {
    for (index, fault) in faults.iter().enumerate() {
        let result = if has_effect(index) { Ok(()) } else { Err("it did not take effect") };
        obligations.add(
            &format!("fault:{}", index + 1),
            Level::Declared,
            &fault.to_string(),
            result,
        );
    }
}

impl RunRow {
    /// Returns the signature of the first violation, or `None` if the run did not fail.
    pub fn failure(&self) -> Option<&Signature> {
        self.failures.first().map(|failure| &failure.signature)
    }
}

#[cfg(feature = "cli")]
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(remote = "Signature")]
pub(super) struct SignatureKeys {
    invariant: String,
    component: String,
}
