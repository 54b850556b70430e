//! One run as a line of a run folder: its verdict and the counts that a campaign aggregates.
//!
//! A row contains nothing machine-dependent: the same run gives a byte-identical line. All output
//! of a campaign is computed from rows, so it is the same whether the runs come from this process,
//! a resumed folder or another machine.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_format::budget::LossProof;
use stormglass_format::scenario::{Phase, ProtocolPhases, ProtocolRole};
use stormglass_scenarios::checkers::finding::Finding;
use stormglass_scenarios::outcome::{Cause, Quantiles, RunOutcome, Verdict, Why};

use crate::failure::signature::Signature;

/// Source of the sentences that a row stores for its readers.
pub trait RowSentences {
    fn finding(&self, finding: &Finding) -> String;
    fn unjudged_reason(&self, why: &Why) -> String;
    fn proof(&self, proof: &LossProof) -> String;
    /// Returns the value of [`RunRow::warnings`].
    fn warnings(&self, outcome: &RunOutcome) -> BTreeMap<String, String>;
}

/// Result of one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunRow {
    pub scenario: String,
    /// Serialized as a string, because JSON has no 64-bit integers.
    #[serde(with = "text")]
    pub seed: u64,
    #[serde(flatten)]
    pub said: RowVerdict,
    pub digest: String,
    /// Whether the run should have had faults, but none took effect.
    pub vacuous: bool,
    pub effective_faults: u64,
    pub coordinators: u16,
    /// Alternatives that the seed drew, as a map from name to label.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub drew: BTreeMap<String, String>,
    /// For each kind of fault in the plan, whether one took effect.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub faults: BTreeMap<String, bool>,
    /// The faults that took effect, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub struck: Vec<EffectiveFault>,
    /// Whether any state update or output was duplicated.
    pub duplicates: bool,
    /// Whether any data was lost, as the guarantee allows.
    #[serde(default)]
    pub losses: bool,
    pub aborted_checkpoints: u64,
    pub restored_checkpoints: u64,
    pub leader_changes: u64,
    /// Median time without a leader, in nanoseconds; `None` if no leader was lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaderless_ns: Option<u64>,
    pub suspicions: u64,
    pub wrong_suspicions: u64,
    /// Median time to detect a failed worker, in nanoseconds; `None` if none was detected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detection_ns: Option<u64>,
    /// Number of metadata operations that clients requested.
    pub asked: u64,
    /// Number of metadata operations that received a reply.
    pub answered: u64,
    /// Names of the rare events that occurred.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen: Vec<String>,
    /// Number of times that each planted bug's code was reached.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reached: BTreeMap<String, u64>,
    /// For a run that holds: messages by name, for each kind of warning and for each reason why a
    /// table was not compared with the whole input.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub warnings: BTreeMap<String, String>,
}

/// A fault that took effect: its action, the role of its target if it has one, and the phases that
/// the protocols were in.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EffectiveFault(pub String, pub Option<ProtocolRole>, pub Vec<Phase>);

/// Verdict of a run, as stored in its row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "verdict")]
pub enum RowVerdict {
    /// All invariants held.
    Holds,
    /// At least one invariant was broken.
    Broken {
        #[serde(flatten)]
        signature: Signature,
        /// Description of the first violation.
        sentence: String,
    },
    /// The run has no verdict.
    CouldNotJudge {
        /// Category of the reason.
        cause: Cause,
        /// Machine-readable name of the reason.
        #[serde(default)]
        reason: String,
        /// The reason as a sentence.
        why: String,
        /// Descriptions of permanently lost data, if that is the reason.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        proofs: Vec<String>,
    },
}

impl RunRow {
    pub fn new(outcome: &RunOutcome, sentences: &impl RowSentences) -> RunRow {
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
        let verdict = match &outcome.verdict {
            Verdict::Holds => RowVerdict::Holds,
            Verdict::Broken { violations } => RowVerdict::Broken {
                signature: Signature::of(outcome).expect("a broken run has a signature"),
                sentence: sentences.finding(&violations[0].finding),
            },
            Verdict::CouldNotJudge(unjudged) => RowVerdict::CouldNotJudge {
                cause: unjudged.cause,
                reason: unjudged.why.name().to_string(),
                why: sentences.unjudged_reason(&unjudged.why),
                proofs: unjudged.proofs.iter().map(|proof| sentences.proof(proof)).collect(),
            },
        };
        let RunOutcome { leaders, detection, duplicates, .. } = outcome;
        let median =
            |quantiles: &Quantiles| (quantiles.count > 0).then(|| quantiles.p50.as_nanos());
        let seen = outcome.probes.iter().filter(|(_, times)| *times > 0);
        RunRow {
            scenario: outcome.scenario.clone(),
            seed: outcome.seed,
            said: verdict,
            digest: outcome.digest.to_string(),
            vacuous: outcome.is_vacuous(),
            effective_faults: outcome.effective_faults() as u64,
            coordinators: outcome.coordinators,
            drew: outcome.drew.clone(),
            faults,
            struck: effective.collect(),
            duplicates: duplicates.updates + duplicates.outputs > 0,
            losses: duplicates.lost > 0,
            aborted_checkpoints: outcome.aborted_checkpoints(),
            restored_checkpoints: outcome.restored_checkpoints(),
            leader_changes: leaders.changes,
            leaderless_ns: median(&leaders.leaderless),
            suspicions: detection.suspicions,
            wrong_suspicions: detection.wrong,
            detection_ns: median(&detection.delay),
            asked: leaders.operations,
            answered: leaders.answered,
            seen: seen.map(|(name, _)| name.to_string()).collect(),
            reached: outcome.reached.iter().map(|(name, n)| (name.to_string(), *n)).collect(),
            warnings: sentences.warnings(outcome),
        }
    }

    /// Returns the failure signature, if the run is broken.
    pub fn failure(&self) -> Option<&Signature> {
        match &self.said {
            RowVerdict::Broken { signature, .. } => Some(signature),
            _ => None,
        }
    }
}

/// A `u64` as a JSON string.
pub(super) mod text {
    use serde::{Deserialize, Deserializer, Serializer, de};

    pub(crate) fn serialize<S: Serializer>(n: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&n.to_string())
    }
    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(|_| de::Error::custom(format!("`{text}` is no number")))
    }
}
