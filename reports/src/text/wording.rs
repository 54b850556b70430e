//! The words for the findings of a run. All kinds of job have the same findings, but each names
//! its own processes and sinks.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use stormglass_harness::campaign::row::InconclusiveSummary;
use stormglass_scenarios::outcome::{InconclusiveReason, RunFindings};
use stormglass_verdict::excuse::Effect;
use stormglass_verdict::finding::{Finding, Witness};

use super::words::{Names, how_often};
use super::{describe_proof, facts};

/// Describes the findings of one run.
pub trait Wording {
    /// Returns the sentence of a finding.
    fn sentence(&self, finding: &Finding) -> String;

    /// Returns the names and the sentence of a reason to be inconclusive.
    fn reason(&self, reason: &InconclusiveReason) -> InconclusiveSummary;

    /// Returns an observation as JSON. Only a simulated cluster has any.
    fn witness(&self, _witness: &Witness) -> Value {
        Value::Null
    }
}

impl Wording for Names<'_> {
    fn sentence(&self, finding: &Finding) -> String {
        self.finding(finding)
    }

    fn reason(&self, reason: &InconclusiveReason) -> InconclusiveSummary {
        let why = self.inconclusive_reason(reason);
        InconclusiveSummary {
            proofs: reason.proofs.iter().map(describe_proof).collect(),
            ..InconclusiveSummary::new(reason.cause.name(), reason.why.name(), why)
        }
    }

    fn witness(&self, witness: &Witness) -> Value {
        let mut object = Map::new();
        object.insert("at_ns".to_string(), witness.at.nanos().into());
        object.insert("node".to_string(), self.node(witness.node).into());
        object.insert("what".to_string(), facts::name(&witness.observation).into());
        for (name, value) in facts::facts(&witness.observation, self) {
            object.insert(name.to_string(), value);
        }
        Value::Object(object)
    }
}

/// Counts the violations of each excuse that lets a run pass. The verdict states the others.
pub(crate) fn permitted_violations(findings: &RunFindings) -> Option<String> {
    let mut counts = BTreeMap::<_, u64>::new();
    for excused in &findings.excused {
        if let Effect::Permitted(_) = excused.excuse.effect {
            *counts.entry(excused.excuse.name).or_default() += excused.times;
        }
    }
    let entries = counts.iter().map(|(name, times)| format!("{name} ({})", how_often(*times)));
    (!counts.is_empty()).then(|| Vec::from_iter(entries).join(", "))
}
