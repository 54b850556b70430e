//! One run as a line of a run folder: its verdict and the counts that a campaign aggregates.
//!
//! A row contains nothing machine-dependent: the same run gives a byte-identical line. All output
//! of a campaign is computed from rows, so it is the same whether the runs come from this process,
//! a resumed folder or another machine.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;

/// The result of one run, reduced to what a campaign aggregates.
#[derive(Clone, Debug, Default, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct RunRow {
    /// Name of the job.
    pub scenario: String,
    /// Seed of the run. Serialized as a string, because many JSON parsers round large numbers.
    #[cfg_attr(feature = "cli", serde(with = "stormglass_sim::units::serde::quoted"))]
    pub seed: u64,
    /// Verdict of the run.
    pub verdict: Verdict,
    /// Set if the run failed.
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub violation: Option<FirstViolation>,
    /// Set if the run is inconclusive.
    #[cfg_attr(feature = "cli", serde(flatten))]
    pub inconclusive: Option<InconclusiveSummary>,
    /// Digest of the run; empty if the job is not deterministic.
    pub digest: String,
    /// Whether the run should have had faults, but none took effect.
    pub vacuous: bool,
    /// Number of faults that took effect.
    pub effective_faults: u64,
    /// Counters specific to the job kind, which its [`Coverage`](super::tally::Coverage)
    /// aggregates.
    #[cfg_attr(feature = "cli", serde(flatten, deserialize_with = "own_keys"))]
    pub counts: Map<String, Value>,
    /// Number of times that each planted bug's code was reached.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "BTreeMap::is_empty"))]
    pub reached: BTreeMap<String, u64>,
    /// Warning messages of a passed run, by name. Includes the reasons why a table was not compared
    /// with the whole input.
    #[cfg_attr(feature = "cli", serde(default, skip_serializing_if = "BTreeMap::is_empty"))]
    pub warnings: BTreeMap<String, String>,
}

/// The first invariant violation of a failed run.
#[derive(Clone, Debug, PartialEq)]
#[cfg_attr(feature = "cli", derive(serde::Serialize, serde::Deserialize))]
pub struct FirstViolation {
    /// Key by which the campaign groups this failure with others.
    #[cfg_attr(feature = "cli", serde(flatten, with = "SignatureKeys"))]
    pub signature: Signature,
    /// Human-readable description of the violation.
    pub sentence: String,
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
}

impl RunRow {
    /// Returns the signature of the first violation, or `None` if the run did not fail.
    pub fn failure(&self) -> Option<&Signature> {
        self.violation.as_ref().map(|violation| &violation.signature)
    }
}

#[cfg(feature = "cli")]
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(remote = "Signature")]
pub(super) struct SignatureKeys {
    invariant: String,
    component: String,
}

/// Deserializes the job-specific counters. Serde also passes the keys of the violation, because
/// that struct has a flattened field of its own, so they are removed here.
#[cfg(feature = "cli")]
fn own_keys<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Map<String, Value>, D::Error> {
    let mut keys: Map<String, Value> = serde::Deserialize::deserialize(from)?;
    keys.retain(|key, _| !["invariant", "component", "sentence"].contains(&key.as_str()));
    Ok(keys)
}
