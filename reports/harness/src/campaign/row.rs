//! One run as a line of a run folder: its verdict and the counts that a campaign aggregates.
//!
//! A row contains nothing machine-dependent: the same run gives a byte-identical line. All output
//! of a campaign is computed from rows, so it is the same whether the runs come from this process,
//! a resumed folder or another machine.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;

#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct RunRow {
    pub scenario: String,
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub seed: u64,
    pub verdict: Verdict,
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub violation: Option<FirstViolation>,
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub unjudged: Option<UnjudgedReason>,
    /// Empty if the same seed can give another run.
    pub digest: String,
    /// Whether the run should have had faults, but none took effect.
    pub vacuous: bool,
    pub effective_faults: u64,
    /// The job's own counts, for its [`Coverage`](super::tally::Coverage).
    #[cfg_attr(feature = "cli", serde(flatten, deserialize_with = "own_keys"))]
    pub counts: Map<String, Value>,
    /// Number of times that each planted bug's code was reached.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "BTreeMap::is_empty"))]
    pub reached: BTreeMap<String, u64>,
    /// For a run that holds: messages by name, for each kind of warning and for each reason why a
    /// table was not compared with the whole input.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "BTreeMap::is_empty"))]
    pub warnings: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct FirstViolation {
    #[cfg_attr(feature = "cli", serde(flatten, with = "SignatureKeys"))]
    pub signature: Signature,
    pub sentence: String,
}

/// Why a run has no verdict.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct UnjudgedReason {
    /// Category of the reason.
    pub cause: String,
    /// Machine-readable name of the reason.
    pub reason: String,
    /// The reason as a sentence.
    pub why: String,
    /// Descriptions of permanently lost data, if that is the reason.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub proofs: Vec<String>,
}

impl RunRow {
    pub fn failure(&self) -> Option<&Signature> {
        self.violation.as_ref().map(|violation| &violation.signature)
    }
}

#[cfg(feature = "cli")]
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(remote = "Signature")]
pub(super) struct SignatureKeys {
    #[serde(rename = "law")]
    invariant: String,
    component: String,
    phase: String,
}

/// Reads the job's keys. A violation leaves its own among them, because it flattens a field.
#[cfg(feature = "cli")]
fn own_keys<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Map<String, Value>, D::Error> {
    let mut keys: Map<String, Value> = serde::Deserialize::deserialize(from)?;
    keys.retain(|key, _| !["law", "component", "phase", "sentence"].contains(&key.as_str()));
    Ok(keys)
}
