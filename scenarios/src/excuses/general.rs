//! The excuses that belong to no single checker, and their evidence.

use stormglass_format::allowance::OutcomeRule;
use stormglass_format::budget::Name;
use stormglass_format::scenario::Operation;
use stormglass_runner::signature::Signature;
use stormglass_runner::verdict::Verdict;
use stormglass_sim::time::Instant;
use stormglass_verdict::decision::RunFindings;
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{Finding, Invariant, Violation};
use stormglass_verdict::inconclusive::{Cause, InconclusiveReason, OutsideFault, Why};

/// The entries of `--allow`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Allowed(pub(crate) Vec<String>);

/// Some input comes from the user's own files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnData;

/// Describes an input that affects the job's result, and is not simulated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotSimulated(pub Name);

/// Faults outside the fault model have taken effect, and the run was repeated without them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OutsideModel {
    pub(crate) faults: Vec<OutsideFault>,
    /// Time of the first of them.
    pub(crate) since: Instant,
    /// The failures of the run without them.
    pub(crate) persistent: Vec<Signature>,
}

pub(super) const ALLOWED: Excuse = Excuse {
    name: "allowed",
    covers: &[Invariant::Hazard],
    rule: "`--allow` names the warning, everywhere or at its component, or the harm of an upgrade.",
    effect: Effect::Permitted(|violation, findings| {
        findings.evidence.all().any(|Allowed(entries)| match &violation.finding {
            Finding::Harm { warning } => warning.is_allowed(entries),
            Finding::UpgradeHarmed { .. } => {
                entries.iter().any(|entry| entry == Operation::UPGRADE_HAZARD)
            }
            _ => false,
        })
    }),
};

pub(super) const NOT_REPEATABLE: Excuse = Excuse {
    name: "not-repeatable",
    covers: Invariant::ALL,
    rule: "If a second subprocess gives other replies, no comparison of its job's runs holds.",
    effect: Effect::Inconclusive(|violation, findings| {
        own_reason(violation, findings, |reason| matches!(reason.why, Why::NotRepeatable { .. }))
    }),
};

pub(super) const NOT_SIMULATED: Excuse = Excuse {
    name: "not-simulated",
    covers: &[Invariant::ExpectedRows, Invariant::Always, Invariant::Hazard, Invariant::Threshold],
    rule: "The simulated job is not the user's, so its results say nothing about that. The \
           invariants of the engine hold for any job.",
    effect: Effect::Inconclusive(|violation, findings| {
        let input: &NotSimulated = findings.evidence.first()?;
        is_own(violation).then(|| input.reason())
    }),
};

pub(super) const FAILS_WITHOUT_FAULTS: Excuse = Excuse {
    name: "fails-without-faults",
    covers: &[Invariant::Progress, Invariant::Threshold],
    rule: "A job that does not finish without faults cannot finish with them.",
    effect: Effect::Inconclusive(|violation, findings| {
        own_reason(violation, findings, |reason| reason.is_fault_free)
    }),
};

pub(super) const OUTSIDE_MODEL: Excuse = Excuse {
    name: "outside-model",
    covers: Invariant::ALL,
    rule: "No system guarantees anything after a fault outside its model, such as a lost log of \
           Raft. The violation must follow that fault, and a run without it must not have it.",
    effect: Effect::Inconclusive(|violation, findings| {
        let OutsideModel { faults, since, persistent } = findings.evidence.first()?;
        if violation.at < *since || persistent.contains(&violation.signature()) {
            return None;
        }
        let finding = Box::new(violation.finding.clone());
        let why = Why::OutsideModel { finding, faults: faults.clone() };
        Some(InconclusiveReason::out_of_budget(why, Vec::new()))
    }),
};

pub(super) const RUN_INCOMPLETE: Excuse = Excuse {
    name: "run-incomplete",
    covers: &[Invariant::Hazard],
    rule: "A job that is overloaded, fails or depends on timing also loses or alters records. This \
           covers no flaw of the input itself, and none of your records that faults destroyed.",
    effect: Effect::Inconclusive(|violation, findings| {
        if refused_rule(violation)?.follows_from_input() {
            return None;
        }
        own_reason(violation, findings, |reason| match reason.cause {
            Cause::Vacuous | Cause::Undecided => matches!(reason.why, Why::TimingDecides { .. }),
            // The job stalls because of the loss.
            Cause::OutOfBudget => !findings.evidence.has::<OwnData>(),
            _ => true,
        })
    }),
};

pub(super) const FOLLOWS_FAILURE: Excuse = Excuse {
    name: "follows-failure",
    covers: &[Invariant::Hazard],
    rule: "An engine that breaks an invariant also loses or alters records, by no fault of the \
           job.",
    effect: Effect::Symptom(|violation, findings| {
        let is_of_engine = |other: &Violation| {
            other.verdict() == Verdict::Failed && other.invariant() != Invariant::Threshold
        };
        let mut own = findings.violations.iter().filter(|other| is_own(other));
        refused_rule(violation).is_some() && own.any(is_of_engine)
    }),
};

pub(super) const CODE_NOT_DETERMINISTIC: Excuse = Excuse {
    name: "code-not-deterministic",
    covers: &[Invariant::Repeatable],
    rule: "Code whose runs differ from each other also differs from its copy in the oracle.",
    effect: Effect::Symptom(|violation, findings| {
        let is_cause =
            |found: &Violation| matches!(found.finding, Finding::RehearsalDiffers { .. });
        !is_cause(violation) && findings.violations.iter().any(is_cause)
    }),
};

impl NotSimulated {
    /// Returns the input as the reason for an inconclusive verdict.
    pub fn reason(&self) -> InconclusiveReason {
        InconclusiveReason::new(Cause::NotSimulated, Why::NotSimulated { reason: self.0.clone() })
    }
}

/// Whether a violation is of this job. That of another job was decided with its own evidence.
const fn is_own(violation: &Violation) -> bool {
    !matches!(violation.finding, Finding::Submitted { .. })
}

/// Returns the first reason of this job that `explains` a violation of this job.
fn own_reason(
    violation: &Violation,
    findings: &RunFindings,
    explains: impl Fn(&InconclusiveReason) -> bool,
) -> Option<InconclusiveReason> {
    if !is_own(violation) {
        return None;
    }
    let mut own = findings.inconclusive_reasons.iter().filter(|reason| reason.job.is_none());
    own.find(|reason| explains(reason)).cloned()
}

/// Returns the rule of a record outcome that nothing has accepted.
fn refused_rule(violation: &Violation) -> Option<OutcomeRule> {
    let Finding::OutcomeRefused { rule, .. } = &violation.finding else { return None };
    OutcomeRule::ALL.iter().copied().find(|known| known.name() == rule.0)
}
