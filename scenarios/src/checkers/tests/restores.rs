//! Corrupted histories: generations, fencing and restores.

use stormglass_api::ids::{CheckpointId, Generation, Sender, TaskId};
use stormglass_api::topology::Delivery;
use stormglass_cluster::observation::{Observation as O, Resource};
use stormglass_sim::node::NodeId;
use stormglass_verdict::finding::{Finding, OrderViolation};

use super::mini::{Event, MiniEngine};
use super::{
    Invariant, check_history, expect_violation, insert, position, run_with_stale_restore,
    topologies,
};

/// Runs word count with a restart after the second checkpoint.
fn history_with_restart() -> (MiniEngine, Vec<Event>) {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 300), 11);
    for _ in 0..2 {
        for _ in 0..60 {
            mini.step();
        }
        mini.checkpoint();
    }
    mini.restart();
    mini.run(0);
    let events = mini.events.clone();
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    let restored = |e: &Event| matches!(e.what, O::Granted { restore: Some(_), .. });
    assert!(events.iter().any(restored), "something to restore");
    (mini, events)
}

fn second_grant(events: &[Event]) -> usize {
    position(events, |o| matches!(o, O::Granted { generation: Generation(2), .. }))
}

#[test]
fn a_grant_restores_the_newest_checkpoint() {
    let (mini, mut events) = history_with_restart();
    for event in &mut events {
        match &mut event.what {
            O::Granted { restore: Some(c), .. } | O::Restored { checkpoint: Some(c), .. } => {
                c.0 -= 1
            }
            _ => {}
        }
    }
    let violation = expect_violation(&mini, &events, Invariant::RestoreLatest);
    let (found, expected) = (Some(CheckpointId(1)), Some(CheckpointId(2)));
    let what = Finding::RestoresOld { generation: Generation(2), found, expected };
    assert_eq!(violation.finding, what);
    assert_eq!(violation.events.len(), 2);
}

#[test]
fn all_tasks_restore_the_same() {
    let (mini, mut events) = history_with_restart();
    let last = super::last(&events, |o| matches!(o, O::Restored { .. }));
    let O::Restored { checkpoint, .. } = &mut events[last].what else { unreachable!() };
    *checkpoint = Some(CheckpointId(1));
    let violation = expect_violation(&mini, &events, Invariant::RestoreLatest);
    assert_found!(violation, Finding::RestoredOther { expected: Some(CheckpointId(2)), .. });
}

#[test]
fn a_task_is_restored_once() {
    let (mini, mut events) = history_with_restart();
    let last = super::last(&events, |o| matches!(o, O::Restored { .. }));
    let again = events[last].clone();
    events.insert(last + 1, again);
    let violation = expect_violation(&mini, &events, Invariant::RestoreLatest);
    assert_found!(violation, Finding::RestoredTwice { generation: Generation(2), .. });
}

#[test]
fn nobody_starts_without_a_grant() {
    let (mini, mut events) = history_with_restart();
    events.remove(second_grant(&events));
    let violation = expect_violation(&mini, &events, Invariant::RestoreLatest);
    assert_found!(violation, Finding::NeverGranted { .. });
}

#[test]
fn a_checkpoint_of_an_old_generation_does_not_complete() {
    let (mini, mut events) = history_with_restart();
    let at = second_grant(&events);
    let (checkpoint, generation) = (CheckpointId(9_999), Generation(1));
    let (kind, bytes) = (Default::default(), 0);
    insert(&mut events, at + 1, O::CheckpointCompleted { checkpoint, kind, generation, bytes });
    let violation = expect_violation(&mini, &events, Invariant::RestoreLatest);
    let newest = Generation(2);
    assert_eq!(violation.finding, Finding::CompletedTooLate { checkpoint, generation, newest });
}

#[test]
fn generations_rise() {
    let (mini, mut events) = history_with_restart();
    let at = second_grant(&events);
    let again = events[at].clone();
    events.insert(at + 1, again);
    let violation = expect_violation(&mini, &events, Invariant::Fencing);
    let (generation, newest) = (Generation(2), Generation(2));
    assert_eq!(violation.finding, Finding::GenerationReused { generation, newest });
}

#[test]
fn resources_are_fenced_before_a_restore() {
    let (mini, events) = history_with_restart();
    for resource in [Resource::Broker, Resource::Store, Resource::SinkSystem] {
        let mut corrupted = events.clone();
        corrupted.retain(|e| {
            let O::Fenced { resource: fenced, generation, .. } = e.what else { return true };
            (fenced, generation) != (resource, Generation(2))
        });
        let violation = expect_violation(&mini, &corrupted, Invariant::Fencing);
        assert_found!(
            violation,
            Finding::StartedUnfenced { resource: found, .. } if found == resource
        );
    }
}

#[test]
fn old_generations_are_refused() {
    let (mini, events) = history_with_restart();
    let accepted = |generation| O::Accepted {
        resource: Resource::Checkpoints,
        generation: Generation(generation),
        task: TaskId(1),
    };
    let mut fine = events.clone();
    insert(&mut fine, second_grant(&events), accepted(1));
    fine.push(Event { node: NodeId::new(9, 0), what: accepted(2) });
    assert_eq!(check_history(&mini, &fine).violations(), &[]);
    let mut corrupted = events.clone();
    corrupted.push(Event { node: NodeId::new(9, 0), what: accepted(1) });
    let violation = expect_violation(&mini, &corrupted, Invariant::Fencing);
    let what = Finding::AcceptedOld {
        resource: Resource::Checkpoints,
        task: TaskId(1),
        generation: Generation(1),
        newer: Generation(2),
    };
    assert_eq!(violation.finding, what);
    assert_eq!(violation.events.len(), 2);
}

#[test]
fn a_fenced_resource_refuses_older_generations() {
    let (mini, mut events) = history_with_restart();
    let at = position(&events, |o| {
        matches!(o, O::Fenced { resource: Resource::Store, generation: Generation(2), .. })
    });
    let (node, resource) = (events[at].node, Resource::Store);
    let (generation, task) = (Generation(1), TaskId(1));
    events.insert(at + 1, Event { node, what: O::Accepted { resource, generation, task } });
    let violation = expect_violation(&mini, &events, Invariant::Fencing);
    assert_found!(violation, Finding::AcceptedFenced { newer: Generation(2), .. });
}

#[test]
fn replay_after_a_restore_one_too_far_loses_a_record() {
    let (mini, mut events) = history_with_restart();
    let from = second_grant(&events);
    let first = from
        + position(&events[from..], |o| {
            matches!(o, O::Executed { generation: Generation(2), from: Sender::BROKER, .. })
        });
    let O::Executed { root: skipped, .. } = events[first].what else { unreachable!() };
    let is_of_skipped = |e: &Event| {
        let O::Executed { generation, root, .. } = e.what else { return false };
        (generation, root) == (Generation(2), skipped)
    };
    events.retain(|e| !is_of_skipped(e));
    let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
    let why = OrderViolation::NextRecord(skipped);
    assert_found!(violation, Finding::OutOfOrder { why: found, .. } if found == why);
}

/// Uses an engine that actually restores the checkpoint before the newest.
#[test]
fn replay_from_an_older_checkpoint_counts_twice() {
    let mini = run_with_stale_restore(Delivery::Transactional);
    expect_violation(&mini, &mini.events, Invariant::RestoreLatest);
    let violation = expect_violation(&mini, &mini.events, Invariant::NoDuplicate);
    assert_found!(violation, Finding::CountedTwice { .. } | Finding::PublishedTwice { .. });
}
