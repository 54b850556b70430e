//! Finds the first step that differs from the expected one.
//!
//! A step is one action of a task, such as executing a tuple or firing a timer. The oracle repeats
//! the inputs of each task and supplies the expected steps.

use std::collections::BTreeMap;

use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::Value;
use stormglass_cluster::observation::step::{KeyAndState, SnapshotScope, StepKind, TaskStep};
use stormglass_sim::sorted::{SortedMap, SortedSet};
use stormglass_verdict::expectations::Expectations;

/// A step in which a task differs from the oracle, though all its inputs so far were right.
#[derive(Clone, Debug)]
pub struct StepDivergence {
    /// Index of the task's step in the trace; `None` if it took no further step.
    pub found: Option<usize>,
    /// Index of the last right step of the task in its generation.
    pub previous: Option<usize>,
    /// `None` if the task should have been done with its input.
    pub expected: Option<TaskStep>,
}

/// Returns a tuple of a component with its values formatted as in the rows of sinks.
pub fn shown_values(topology: &Topology, component: &Component, values: &[Value]) -> Vec<Value> {
    let shown =
        |index, value| Some(topology.whole_input()?.label(&component.name, index, value)?.1);
    let fields = values.iter().enumerate();
    fields.map(|(index, value)| shown(index, value).unwrap_or_else(|| value.clone())).collect()
}

/// Returns the first key in which two snapshots differ, with its expected and its actual state.
pub(super) fn differing_key<'a>(
    found: &'a TaskStep,
    expected: &'a TaskStep,
) -> Option<(&'a [Value], [&'a [Value]; 2])> {
    let (
        StepKind::Snapshot { rows: Some(found), scope, .. },
        StepKind::Snapshot { rows: Some(expected), .. },
    ) = (&found.kind, &expected.kind)
    else {
        return None;
    };
    let states = |key: &[Value]| [state_of(expected, key), state_of(found, key)];
    let keys = expected.iter().filter(|_| *scope != SnapshotScope::Changed).chain(found);
    keys.map(|(key, _)| (&key[..], states(&key[..])))
        .find(|(_, [expected_state, actual_state])| expected_state != actual_state)
}

/// Returns the cells of a key among sorted rows; none if all are empty.
fn state_of<'a>(rows: &'a [KeyAndState], key: &[Value]) -> &'a [Value] {
    match rows.binary_search_by(|(other, _)| other.as_slice().cmp(key)) {
        Ok(index) if rows[index].1.iter().any(|cell| *cell != Value::Null) => &rows[index].1,
        _ => &[],
    }
}

/// Finds the first stateful bolt whose restored state differs from what it saved for that
/// checkpoint.
pub(super) fn first_altered_restore(steps: &[(usize, &TaskStep)]) -> Option<StepDivergence> {
    let mut saved = BTreeMap::new();
    steps.iter().find_map(|(index, step)| {
        let StepKind::Snapshot { checkpoint, scope, .. } = step.kind else { return None };
        if scope != SnapshotScope::Restored {
            saved.insert((step.task, checkpoint), *step);
            return None;
        }
        let expected = *saved.get(&(step.task, checkpoint))?;
        differing_key(step, expected)?;
        let expected = Some(expected.clone());
        Some(StepDivergence { found: Some(*index), previous: None, expected })
    })
}

fn agrees(found: &TaskStep, expected: &TaskStep) -> bool {
    let is_same_kind = match (&found.kind, &expected.kind) {
        (StepKind::Snapshot { .. }, StepKind::Snapshot { .. }) => {
            differing_key(found, expected).is_none()
        }
        (found_kind, expected_kind) => found_kind == expected_kind && found.input == expected.input,
    };
    is_same_kind
        && found.key == expected.key
        && found.watermark == expected.watermark
        && found.before == expected.before
        && found.after == expected.after
        && found.emitted == expected.emitted
}

/// Compares the steps of each task with the oracle's. `is_whole` is false if `found` ends early.
pub(super) fn first_divergence(
    found: &[(usize, &TaskStep)],
    is_whole: bool,
    expected: &Expectations,
) -> Option<StepDivergence> {
    let checkpoint_of = |step: &TaskStep| match step.kind {
        StepKind::Snapshot { checkpoint, .. } => Some((step.task, checkpoint)),
        _ => None,
    };
    let completed: SortedSet<_> = expected.steps.iter().filter_map(checkpoint_of).collect();
    // The remaining steps of each task, last first.
    let mut queues = SortedMap::<(TaskId, Generation), Vec<(usize, &TaskStep)>>::new();
    for (index, step) in found.iter().rev() {
        if checkpoint_of(step).is_none_or(|id| completed.contains(&id)) {
            queues.entry((step.task, step.generation)).or_default().push((*index, step));
        }
    }
    for (nth, step) in expected.steps.iter().enumerate() {
        let queue = queues.entry((step.task, step.generation)).or_default();
        let next = queue.last().map_or(usize::MAX, |(index, _)| *index);
        let differs = |index, expected: Option<&TaskStep>| {
            let previous = found.iter().rfind(|(earlier, other)| {
                *earlier < next && (other.task, other.generation) == (step.task, step.generation)
            });
            let previous = previous.map(|(index, _)| *index);
            Some(StepDivergence { found: index, previous, expected: expected.cloned() })
        };
        match queue.pop() {
            None if !is_whole => return None,
            Some((_, actual)) if agrees(actual, step) => {}
            // The step is missing if the task has gone on to another input.
            actual => {
                let expects_follow_up = is_follow_up(step);
                let actual = actual.filter(|(_, actual)| {
                    !expects_follow_up
                        || actual.input == step.input && checkpoint_of(actual).is_none()
                });
                let is_surplus =
                    !expects_follow_up && actual.is_some_and(|(_, actual)| is_follow_up(actual));
                return differs(actual.map(|(index, _)| index), (!is_surplus).then_some(step));
            }
        }
        // After the oracle's last step for this input, a further follow-up step of the task is
        // surplus.
        let is_last =
            expected.steps.get(nth + 1).map_or(expected.has_room(), |next| next.task != step.task);
        if let Some((index, actual)) = queue.last()
            && is_last
            && checkpoint_of(step).is_none()
            && is_follow_up(actual)
            && actual.input == step.input
        {
            return differs(Some(*index), None);
        }
    }
    None
}

/// Whether the task itself decides to take the step. The oracle takes all other steps only because
/// the task did.
const fn is_follow_up(step: &TaskStep) -> bool {
    matches!(step.kind, StepKind::Timer { .. } | StepKind::Advance { .. } | StepKind::Mark(_))
}
