//! The excuses of a job that does not finish (`progress`). Each makes the run inconclusive.
//!
//! Besides the types here, their evidence is an [`Overload`] from the progress test, and each
//! [`LossProof`] that the simulator's disks and permanent faults give.

use stormglass_format::budget::{LossProof, service_log};
use stormglass_format::scenario::Role;
use stormglass_verdict::decision::RunFindings;
use stormglass_verdict::excuse::{Effect, Excuse};
use stormglass_verdict::finding::{Finding, Invariant, Violation};
use stormglass_verdict::inconclusive::{Cause, InconclusiveReason, Why};
use stormglass_verdict::overload::Overload;
use stormglass_verdict::pending::UnfinishedRun;

/// No checkpoint is left to restore. Has a proof for each that was unreadable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StateDestroyed(pub(crate) Vec<LossProof>);

/// Records that the job still needs are gone from their broker. Has the proofs, if faults have
/// destroyed its logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RecordsGone(pub(crate) Vec<LossProof>);

/// User code also fails on its input outside the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PermanentError(pub(crate) InconclusiveReason);

pub(super) const OVERLOADED: Excuse = Excuse {
    name: "overloaded",
    covers: &[Invariant::Progress],
    rule: "A job cannot do more than its cluster's resources allow. A copy on a faster cluster \
           must finish.",
    effect: Effect::Inconclusive(|violation, findings| {
        unfinished(violation)?;
        let what = Box::new(findings.evidence.first::<Overload>()?.clone());
        Some(InconclusiveReason::new(Cause::Overloaded, Why::Overloaded { what }))
    }),
};

pub(super) const STATE_DESTROYED: Excuse = Excuse {
    name: "state-destroyed",
    covers: &[Invariant::Progress],
    rule: "A job cannot restart if faults have destroyed each checkpoint that it has retained.",
    effect: Effect::Inconclusive(|violation, findings| {
        let StateDestroyed(proofs) = findings.evidence.first()?;
        Some(out_of_budget(unfinished(violation)?, proofs.clone()))
    }),
};

pub(super) const QUORUM_DESTROYED: Excuse = Excuse {
    name: "quorum-destroyed",
    covers: &[Invariant::Progress],
    rule: "Raft commits nothing without a majority of coordinators whose logs can be read.",
    effect: Effect::Inconclusive(|violation, findings| {
        proved(violation, findings, |proof, _| matches!(proof, LossProof::Quorum { .. }))
    }),
};

pub(super) const OUTPUT_LOG_DESTROYED: Excuse = Excuse {
    name: "output-log-destroyed",
    covers: &[Invariant::Progress],
    rule: "A service that takes outputs cannot start if its only log is destroyed. That very \
           process must keep exiting.",
    effect: Effect::Inconclusive(|violation, findings| {
        proved(violation, findings, |proof, unfinished| {
            let LossProof::Outputs { log } = proof else { return false };
            unfinished.crash_loop.is_some_and(|failing| match failing.role {
                Role::SinkSystem => log.file.0 == service_log(Role::SinkSystem.name()),
                _ => failing.node == Some(log.node),
            })
        })
    }),
};

pub(super) const NO_HEALTHY_CORE: Excuse = Excuse {
    name: "no-healthy-core",
    covers: &[Invariant::Progress],
    rule: "After permanent faults, a job needs a worker and a coordinator that reach each other \
           and enough processes of each service.",
    effect: Effect::Inconclusive(|violation, findings| {
        proved(violation, findings, |proof, _| matches!(proof, LossProof::Core { .. }))
    }),
};

pub(super) const INPUT_DESTROYED: Excuse = Excuse {
    name: "input-destroyed",
    covers: &[Invariant::Progress],
    rule: "A source cannot pass a record that it still needs, if retention or a fault has removed \
           each copy.",
    effect: Effect::Inconclusive(|violation, findings| {
        let is_file =
            |proof: &LossProof, _: &UnfinishedRun| matches!(proof, LossProof::Input { .. });
        proved(violation, findings, is_file).or_else(|| {
            let RecordsGone(proofs) = findings.evidence.first()?;
            Some(out_of_budget(unfinished(violation)?, proofs.clone()))
        })
    }),
};

pub(super) const CODE_FAILS: Excuse = Excuse {
    name: "code-fails",
    covers: &[Invariant::Progress],
    rule: "No restart gets past an error that user code also has outside the engine, on the same \
           input or after a legal replay.",
    effect: Effect::Inconclusive(|violation, findings| {
        unfinished(violation)?;
        let PermanentError(reason) = findings.evidence.first()?;
        Some(reason.clone())
    }),
};

/// Returns the work that is left, unless the violation is a hang or a failed sink.
const fn unfinished(violation: &Violation) -> Option<UnfinishedRun> {
    match violation.finding {
        Finding::Unfinished { what } => Some(what),
        _ => None,
    }
}

/// Returns the reason from the first proof that `explains` the unfinished work.
fn proved(
    violation: &Violation,
    findings: &RunFindings,
    explains: fn(&LossProof, &UnfinishedRun) -> bool,
) -> Option<InconclusiveReason> {
    let what = unfinished(violation)?;
    let proof = findings.evidence.all::<LossProof>().find(|proof| explains(proof, &what))?;
    Some(out_of_budget(what, vec![proof.clone()]))
}

fn out_of_budget(what: UnfinishedRun, proofs: Vec<LossProof>) -> InconclusiveReason {
    InconclusiveReason::out_of_budget(Why::Unfinished { what }, proofs)
}
