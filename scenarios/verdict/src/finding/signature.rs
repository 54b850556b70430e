//! The signature of a violation, and the rule for which violations can follow from another.

use stormglass_api::topology::{Component, Topology};
use stormglass_runner::signature::{Signature, without_values};

use super::{Finding, FindingTopology, Invariant, Subject, Violation};

impl Violation {
    /// Returns the invariant and the place. If no component is at fault, the place is the role of
    /// the responsible processes, or `cluster`.
    pub fn signature(&self) -> Signature {
        if let Finding::Application { place, what } = &self.finding {
            return Signature { invariant: what.name.to_string(), component: place.0.clone() };
        }
        let component = place(&self.subject, &self.finding);
        Signature { invariant: self.invariant().name().to_string(), component }
    }

    /// Whether this violation can make `subject` go wrong too. A component affects neither the
    /// components beside or before it, nor the processes of the cluster.
    pub fn may_affect(&self, subject: &Subject, topology: &Topology) -> bool {
        match (&self.subject, subject) {
            (Subject::Component(from), Subject::Component(to)) => {
                from == to || topology.find(&to.0).is_some_and(|to| reaches(topology, &from.0, to))
            }
            (Subject::Component(_), Subject::Role(_)) => false,
            _ => true,
        }
    }

    /// Whether a violation that is listed after this one repeats it, or can be its consequence.
    pub fn explains(&self, later: &Violation, topology: &Topology) -> bool {
        use Invariant::{Always, ExpectedRows, Hazard, NoPanic, Progress, SameRows, Threshold};
        let may_cause = match self.invariant() {
            // These are found when the run has ended, and each is diagnosed by itself.
            NoPanic | ExpectedRows | Always | SameRows | Hazard | Threshold => false,
            _ if later.invariant() == Progress => true,
            _ if self.job() != later.job() => !matches!(self.subject, Subject::Component(_)),
            _ => self.may_affect(&later.subject, self.job().map_or(topology, |job| &job.topology)),
        };
        may_cause || self.signature() == later.signature()
    }

    /// Returns the job that the violation is about, unless that is the scenario's own.
    fn job(&self) -> Option<&FindingTopology> {
        match &self.finding {
            Finding::Submitted { of, .. } => Some(of),
            _ => None,
        }
    }
}

/// Returns the subject, with what tells its hazards or panics apart.
fn place(subject: &Subject, finding: &Finding) -> String {
    let detail = match finding {
        Finding::Submitted { of, finding } => {
            return format!("{}/{}", of.name, place(subject, finding));
        }
        // The subject is a whole chain of operators.
        Finding::OperatorDiverged { operator, .. } => return operator.0.clone(),
        Finding::Panicked { message, .. }
        | Finding::AssertionFailed { message, .. }
        | Finding::CheckPanicked { message, .. } => without_values(&message.0),
        Finding::HazardOccurred { hazard: name, .. }
        | Finding::OutcomeRefused { rule: name, .. }
        | Finding::FaultsChangeRows { rule: name, .. }
        | Finding::UpgradeRefused { effect: name, .. }
        | Finding::UpgradeHarmed { effect: name, .. } => name.0.clone(),
        Finding::Harm { warning } => warning.allowance().unwrap_or(warning.name()).to_string(),
        _ => return subject.to_string(),
    };
    format!("{subject} ({detail})")
}

/// Whether `to` is the component named `from`, or downstream of it.
pub fn reaches(topology: &Topology, from: &str, to: &Component) -> bool {
    to.name == from
        || to.inputs.iter().any(|input| reaches(topology, from, topology.component(input.from)))
}
