//! Corrupted histories: checkpoints.

use stormglass_api::ids::{Attempt, CheckpointId};
use stormglass_cluster::observation::Observation as O;
use stormglass_format::budget::Name;
use stormglass_verdict::finding::{Finding, MissingStep, Subject};

use super::mini::{Event, MiniEngine};
use super::orders::{fault_free_history, is_update};
use super::{Invariant, expect_violation, last, position, topologies};

fn is_snapshot(o: &O) -> bool {
    matches!(o, O::Cut { .. })
}

/// Moves the first update after a task's snapshot to before that snapshot.
fn move_update_before_snapshot(events: &mut Vec<Event>) {
    let done = last(events, |o| matches!(o, O::CheckpointCompleted { .. }));
    let mut pairs = (0..done).filter(|at| is_snapshot(&events[*at].what)).filter_map(|cut| {
        let O::Cut { task: cut_task, .. } = events[cut].what else { return None };
        let next = events[cut..done].iter().position(|event| match event.what {
            O::Executed { task, group, .. } => task == cut_task && group.is_some(),
            _ => false,
        })?;
        Some((cut, cut + next))
    });
    let (cut, late) = pairs.next_back().expect("an update after a cut");
    let event = events.remove(late);
    events.insert(cut, event);
}

#[test]
fn a_tuple_from_behind_the_barrier_is_not_in_the_cut() {
    let (mini, mut events) = fault_free_history();
    move_update_before_snapshot(&mut events);
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::SentAfterSnapshot { .. });
    assert_eq!(violation.subject, Subject::Component(Name("count".to_string())));
    assert_eq!(violation.events.len(), 3);
}

#[test]
fn a_tuple_before_the_barrier_is_in_the_cut() {
    let (mini, mut events) = fault_free_history();
    // Moves the last update before a task's first snapshot to after that snapshot.
    let cut = (0..events.len())
        .rev()
        .find(|at| match events[*at].what {
            O::Cut { task: cut_task, .. } => events[..*at].iter().any(
                |e| matches!(e.what, O::Executed { task, group: Some(_), .. } if task == cut_task),
            ),
            _ => false,
        })
        .expect("a cut of count");
    let O::Cut { task: cut_task, .. } = events[cut].what else { unreachable!() };
    let first_cut = position(&events, |o| matches!(o, O::Cut { task, .. } if *task == cut_task));
    let late = last(
        &events[..first_cut],
        |o| matches!(o, O::Executed { task, group: Some(_), .. } if *task == cut_task),
    );
    let event = events.remove(late);
    events.insert(first_cut, event);
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::TuplesLeftOut { tuples: 1, .. });
}

#[test]
fn every_task_cuts_and_acknowledges() {
    let (mini, events) = fault_free_history();
    let mut uncut = events.clone();
    uncut.remove(last(&events, is_snapshot));
    let violation = expect_violation(&mini, &uncut, Invariant::ConsistentCut);
    assert_found!(violation, Finding::CompletedWithout { omission: MissingStep::Snapshot, .. });
    let mut unacked = events.clone();
    let at = last(&events, |o| matches!(o, O::CheckpointAcked { .. }));
    if let O::CheckpointAcked { attempt, .. } = &mut unacked[at].what {
        *attempt = Attempt(0);
    }
    let violation = expect_violation(&mini, &unacked, Invariant::ConsistentCut);
    let omission = MissingStep::Acknowledgement;
    assert_found!(violation, Finding::CompletedWithout { omission: o, .. } if o == omission);
}

#[test]
fn a_cut_holds_the_next_offset() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, |o| matches!(o, O::Position { .. }));
    let O::Position { next, .. } = &mut events[at].what else { unreachable!() };
    next.0 += 1;
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::OffsetDiffers { found: Some(_), .. });
    events.remove(at);
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::OffsetDiffers { found: None, .. });
}

#[test]
fn groups_equal_the_oracles() {
    let (mini, events) = fault_free_history();
    let at = last(&events, |o| matches!(o, O::GroupCut { .. }));
    let mut corrupted = events.clone();
    if let O::GroupCut { print, .. } = &mut corrupted[at].what {
        *print ^= 1;
    }
    let violation = expect_violation(&mini, &corrupted, Invariant::StateEqualsOracle);
    assert_found!(violation, Finding::KeyGroupDiffers { task, owner, .. } if task == owner);
    corrupted.remove(at);
    let violation = expect_violation(&mini, &corrupted, Invariant::StateEqualsOracle);
    assert_found!(violation, Finding::KeyGroupMissing { .. });
}

#[test]
fn operator_state_equals_the_oracles() {
    let mut mini = MiniEngine::new(topologies::states(), topologies::log(3, 90), 5);
    mini.run(2);
    let events = std::mem::take(&mut mini.events);
    assert_eq!(super::check_history(&mini, &events).violations(), &[]);
    let at = last(&events, |o| matches!(o, O::OperatorCut { .. }));
    let mut corrupted = events.clone();
    if let O::OperatorCut { print, .. } = &mut corrupted[at].what {
        *print ^= 1;
    }
    let violation = expect_violation(&mini, &corrupted, Invariant::StateEqualsOracle);
    assert_found!(violation, Finding::OperatorStateDiffers { found: Some(_), .. });
    assert_eq!(violation.subject, Subject::Component(Name("keep".to_string())));
    assert_eq!(violation.events.len(), 1);
    corrupted.remove(at);
    let violation = expect_violation(&mini, &corrupted, Invariant::StateEqualsOracle);
    assert_found!(violation, Finding::OperatorStateDiffers { found: None, .. });
}

#[test]
fn a_group_belongs_to_one_task() {
    let (mini, mut events) = fault_free_history();
    let at = last(&events, |o| matches!(o, O::GroupCut { .. }));
    let O::GroupCut { task, .. } = &mut events[at].what else { unreachable!() };
    let count = mini.topology.find("count").expect("count");
    let other = count.tasks().find(|other| other != task).expect("another task");
    *task = other;
    expect_violation(&mini, &events, Invariant::StateEqualsOracle);
}

#[test]
fn checkpoints_complete_once() {
    let (mini, mut events) = fault_free_history();
    let at = last(&events, |o| matches!(o, O::CheckpointCompleted { .. }));
    let again = events[at].clone();
    events.insert(at + 1, again.clone());
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::CompletedOutOfOrder { .. });
    let O::CheckpointCompleted { kind, generation, bytes, .. } = again.what else { unreachable!() };
    let checkpoint = CheckpointId(1);
    events[at + 1].what = O::CheckpointCompleted { checkpoint, kind, generation, bytes };
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::CompletedOutOfOrder { .. });
}

#[test]
fn a_false_end_is_noticed() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_update);
    let O::Executed { task, generation, root, .. } = events[at].what else { unreachable!() };
    super::insert(&mut events, at + 1, O::Ended { task, generation, root, unused: 1 });
    let violation = expect_violation(&mini, &events, Invariant::StateEqualsOracle);
    assert_found!(violation, Finding::EmitsInOracle { .. });
}
