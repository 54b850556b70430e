//! A decision counts once, no matter which coordinator applies it first.

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::observation::Observation as O;
use stormglass_cluster::raft::{Index, Term};
use stormglass_sim::node::NodeId;

use super::DecisionDeduplicator;

const A: NodeId = NodeId::new(0, 1);
const B: NodeId = NodeId::new(1, 1);

fn applied(index: u64) -> O {
    O::Applied { index: Index(index), term: Term(1), print: index }
}
fn granted(generation: u32) -> O {
    O::Granted { generation: Generation(generation), workers: 1, restore: None }
}
fn assigned(generation: u32) -> O {
    O::Assigned { generation: Generation(generation), task: TaskId(1), node: B }
}
fn completed(checkpoint: u32) -> O {
    let (checkpoint, generation) = (CheckpointId(checkpoint), Generation(1));
    O::CheckpointCompleted { checkpoint, kind: Default::default(), generation, bytes: 0 }
}

/// Returns the observations that are not repetitions.
fn deduplicated(history: &[(NodeId, O)]) -> Vec<O> {
    let mut decisions = DecisionDeduplicator::default();
    history
        .iter()
        .filter(|(node, observation)| !decisions.is_repeat(*node, observation))
        .map(|(_, o)| *o)
        .collect()
}

#[test]
fn only_the_first_report_of_a_decision_counts() {
    let history = [
        (A, applied(1)),
        (A, granted(1)),
        (A, assigned(1)),
        (B, applied(1)),
        (B, granted(1)),
        (B, assigned(1)),
        // The follower happens to be first.
        (B, applied(2)),
        (B, completed(1)),
        (A, applied(2)),
        (A, completed(1)),
    ];
    let once = [applied(1), granted(1), assigned(1), applied(1), applied(2), completed(1)];
    assert_eq!(deduplicated(&history), [&once[..], &[applied(2)]].concat());
}

#[test]
fn a_restarted_coordinator_echoes_itself() {
    let incarnation = [(A, applied(1)), (A, granted(1)), (A, applied(2)), (A, completed(1))];
    let again = deduplicated(&[incarnation, incarnation].concat());
    assert_eq!(again.iter().filter(|o| **o == granted(1)).count(), 1);
    assert_eq!(again.iter().filter(|o| **o == completed(1)).count(), 1);
    assert_eq!(again.len(), 6, "entries applied are told each time");
}

/// A coordinator crashes between two decisions of an entry, or before the first.
#[test]
fn another_coordinator_completes_an_interrupted_report() {
    let history = [
        (A, applied(1)),
        (B, applied(1)),
        (B, granted(1)),
        (A, applied(1)),
        (A, granted(1)),
        (A, assigned(1)),
        (B, applied(1)),
        (B, granted(1)),
        (B, assigned(1)),
    ];
    let known = deduplicated(&history);
    let decisions: Vec<&O> = known.iter().filter(|o| !matches!(o, O::Applied { .. })).collect();
    assert_eq!(decisions, [&granted(1), &assigned(1)]);
}

#[test]
fn a_new_decision_after_a_repetition_counts() {
    let history = [
        (A, applied(1)),
        (A, granted(1)),
        (A, applied(1)),
        (A, granted(1)),
        (A, applied(2)),
        (A, granted(2)),
    ];
    let known = deduplicated(&history);
    assert_eq!(known.last(), Some(&granted(2)));
    assert_eq!(known.iter().filter(|o| matches!(o, O::Granted { .. })).count(), 2);
}

#[test]
fn nothing_else_is_an_echo() {
    let (checkpoint, generation) = (CheckpointId(1), Generation(1));
    let other = O::CheckpointTriggered { checkpoint, kind: Default::default(), generation };
    let history = [(A, applied(1)), (A, applied(1)), (A, other), (B, granted(1))];
    assert_eq!(deduplicated(&history).len(), 4);
}
