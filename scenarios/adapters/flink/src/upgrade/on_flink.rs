//! Runs an upgrade on the user's Flink. Flink accepts or rejects the savepoint, and produces all
//! rows. Stormglass's own model of the upgrade adds the state of the connectors, and explains the
//! effects.

use std::sync::Arc;

use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{RestoreStatus, StateMatch};

use super::findings::RefusalPhase::{Running, Submission, TaskStart};
use super::findings::StateEffect::{Lost, Refused};
use super::findings::{StateFinding, UpgradeCause};
use super::graph::OperatorKind::{Committer, PartitionCommitter, StreamingFileWriter, Writer};

/// Both scripts as Flink has planned them.
#[derive(Clone, Debug)]
pub struct HostedUpgrade {
    pub jobs: [Arc<LoadedJob>; 2],
    /// Whether our planner has both queries. Otherwise it has only their tables.
    pub is_planned: bool,
    /// Whether the batch result of the new script is known.
    pub has_batch_result: bool,
}

/// Returns Flink's own findings, one for each operator and effect.
pub(super) fn findings(matches: Vec<StateMatch>, ignores_unclaimed: bool) -> Vec<StateFinding> {
    let finding = |StateMatch { operator, status, reason, .. }| {
        let effect = match status {
            RestoreStatus::Kept | RestoreStatus::Unknown | RestoreStatus::New => None,
            RestoreStatus::Incompatible => Some(Refused(TaskStart)),
            RestoreStatus::Unclaimed if !ignores_unclaimed => Some(Refused(Submission)),
            RestoreStatus::Unclaimed | RestoreStatus::Unused => Some(Lost),
        };
        let effects = Vec::from_iter(effect.map(|effect| (effect, UpgradeCause::Reported(reason))));
        StateFinding { table: Some(operator), effects, ..StateFinding::default() }
    };
    let saved = matches.into_iter().filter(|state| state.status != RestoreStatus::New);
    let mut state_findings = Vec::from_iter(saved.map(finding));
    state_findings.dedup_by(|later, earlier| {
        later.table == earlier.table && later.effects == earlier.effects
    });
    state_findings
}

/// Reconciles the refusals to restore that Flink has `reported` with the `modelled` ones. Those of
/// the model are preferred if Flink confirms them, because they have a place in the script.
pub(super) fn refusals(
    reported: &[StateFinding],
    mut modelled: Vec<StateFinding>,
) -> Vec<StateFinding> {
    let is_refused_in = |states: &[StateFinding], phase| {
        states.iter().flat_map(|state| &state.effects).any(|(effect, _)| *effect == Refused(phase))
    };
    let first_phase = |states: &[StateFinding]| {
        [Submission, TaskStart].into_iter().find(|phase| is_refused_in(states, *phase))
    };
    if first_phase(reported) != first_phase(&modelled) {
        modelled.retain(is_outside_host);
        let is_refusal = |state: &&StateFinding| matches!(state.effects[..], [(Refused(_), _)]);
        modelled.extend(reported.iter().filter(is_refusal).cloned());
    }
    modelled
}

/// Whether the run on Flink cannot confirm a refusal, because it comes from a sink, the cluster or
/// the backend, or needs other rows.
fn is_outside_host(refusal: &StateFinding) -> bool {
    use UpgradeCause::{Backend, MaxParallelism, Parallelism};
    let sinks = [Writer, Committer, StreamingFileWriter, PartitionCommitter];
    sinks.iter().any(|kind| kind.name() == refusal.operator)
        || matches!(
            refusal.effects[..],
            [(Refused(Running), _) | (_, Backend | MaxParallelism(_) | Parallelism(_))]
        )
}
