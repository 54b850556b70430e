//! An upgrade on the user's Flink. Flink decides on the savepoint, and gives all rows. The model
//! adds the state of the connectors, and explains the effects.

use std::sync::Arc;

use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{StateFate, StateMatch};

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
    /// Whether the meaning of the new script is known.
    pub has_meaning: bool,
}

/// Returns Flink's own findings, one for each operator and effect.
pub(super) fn findings(matches: Vec<StateMatch>, ignores_unclaimed: bool) -> Vec<StateFinding> {
    let finding = |StateMatch { operator, fate, reason, .. }| {
        let effect = match fate {
            StateFate::Kept | StateFate::Unknown | StateFate::New => None,
            StateFate::Incompatible => Some(Refused(TaskStart)),
            StateFate::Unclaimed if !ignores_unclaimed => Some(Refused(Submission)),
            StateFate::Unclaimed | StateFate::Unused => Some(Lost),
        };
        let effects = Vec::from_iter(effect.map(|effect| (effect, UpgradeCause::Reported(reason))));
        StateFinding { table: Some(operator), effects, ..StateFinding::default() }
    };
    let saved = matches.into_iter().filter(|state| state.fate != StateFate::New);
    let mut all = Vec::from_iter(saved.map(finding));
    all.dedup_by(|one, other| one.table == other.table && one.effects == other.effects);
    all
}

/// Returns the refusals that stand. Those of the model are preferred if Flink confirms them,
/// because they have a place in the script.
pub(super) fn refusals(
    reported: &[StateFinding],
    mut modelled: Vec<StateFinding>,
) -> Vec<StateFinding> {
    let has = |states: &[StateFinding], phase| {
        states.iter().flat_map(|state| &state.effects).any(|(effect, _)| *effect == Refused(phase))
    };
    let first_phase = |states: &[StateFinding]| {
        [Submission, TaskStart].into_iter().find(|phase| has(states, *phase))
    };
    if first_phase(reported) != first_phase(&modelled) {
        modelled.retain(is_outside_host);
        let is_refusal = |state: &&StateFinding| matches!(state.effects[..], [(Refused(_), _)]);
        modelled.extend(reported.iter().filter(is_refusal).cloned());
    }
    modelled
}

/// Whether a refusal comes from a sink, the cluster or the backend, or needs other rows.
fn is_outside_host(refusal: &StateFinding) -> bool {
    use UpgradeCause::{Backend, MaxParallelism, Parallelism};
    let sinks = [Writer, Committer, StreamingFileWriter, PartitionCommitter];
    sinks.iter().any(|kind| kind.name() == refusal.operator)
        || matches!(
            refusal.effects[..],
            [(Refused(Running), _) | (_, Backend | MaxParallelism(_) | Parallelism(_))]
        )
}
