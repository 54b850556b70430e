//! Corrupted histories: the order and the effects of executions.

use stormglass_api::ids::{Child, Generation, KeyGroup, Root, Sender, TaskId};
use stormglass_cluster::observation::Observation as O;
use stormglass_format::budget::Name;
use stormglass_verdict::finding::{Finding, OrderViolation, Subject};

use super::mini::{Event, MiniEngine};
use super::{Invariant, check_history, expect_violation, last, position, topologies};

/// Runs word count without a failure.
pub(crate) fn fault_free_history() -> (MiniEngine, Vec<Event>) {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 90), 5);
    mini.run(0);
    let events = mini.events.clone();
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    (mini, events)
}

pub(crate) fn is_update(o: &O) -> bool {
    matches!(o, O::Executed { group: Some(_), .. })
}
fn is_read(o: &O) -> bool {
    matches!(o, O::Executed { from: Sender::BROKER, .. })
}

#[test]
fn fault_free_runs_do_something() {
    let (mini, events) = fault_free_history();
    let checkers = check_history(&mini, &events);
    let id = |name: &str| mini.topology.find(name).expect("a component").id;
    assert!(checkers.barriers().completed_checkpoints() > 1);
    assert!(checkers.barriers().effect_count(id("count")) > 90);
    assert_eq!(
        checkers.barriers().effect_count(id("count")),
        checkers.barriers().effect_count(id("publish"))
    );
    let table =
        checkers.barriers().oracle.states[usize::from(id("count").0)].table.as_ref().unwrap();
    let state: Vec<String> = table.rows().map(|(key, row)| format!("{key:?} {row:?}")).collect();
    assert_eq!(state.len(), 5, "{state:?}");
    assert!(state.is_sorted());
}

#[test]
fn a_lost_tuple_breaks_the_order() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_update);
    events.remove(at);
    let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
    assert_found!(violation, Finding::OutOfOrder { why: OrderViolation::NextTuple(_), .. });
    assert_eq!(violation.events.len(), 1);
}

#[test]
fn swapped_tuples_break_the_order() {
    let (mini, mut events) = fault_free_history();
    let same_channel = |a: &O, b: &O| match (a, b) {
        (
            O::Executed { task, from, root, .. },
            O::Executed { task: task_b, from: from_b, root: root_b, .. },
        ) => task == task_b && from == from_b && root != root_b && *from != Sender::BROKER,
        _ => false,
    };
    let (a, b) = (0..events.len())
        .flat_map(|a| (a + 1..(a + 9).min(events.len())).map(move |b| (a, b)))
        .find(|(a, b)| same_channel(&events[*a].what, &events[*b].what))
        .expect("two tuples of a channel");
    events.swap(a, b);
    expect_violation(&mini, &events, Invariant::LegalOrder);
}

#[test]
fn a_repeated_update_is_a_duplicate() {
    let (mini, mut events) = fault_free_history();
    let at = last(&events, is_update);
    let again = events[at].clone();
    events.insert(at, again);
    let violation = expect_violation(&mini, &events, Invariant::NoDuplicate);
    assert_found!(violation, Finding::CountedTwice { .. });
    assert_eq!(violation.subject, Subject::Component(Name("count".to_string())));
    expect_violation(&mini, &events, Invariant::LegalOrder);
}

#[test]
fn a_skipped_record_is_lost() {
    let (mini, mut events) = fault_free_history();
    let at = (0..events.len())
        .filter(|at| is_read(&events[*at].what))
        .find(|at| matches!(events[at + 1].what, O::Executed { .. } | O::Cut { .. }))
        .expect("a record with words");
    let O::Executed { root: skipped, .. } = events[at].what else { unreachable!() };
    events.retain(|e| !matches!(e.what, O::Executed { root, .. } if root == skipped));
    let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
    let why = OrderViolation::NextRecord(skipped);
    assert_found!(violation, Finding::OutOfOrder { why: found, .. } if found == why);
    let violation = expect_violation(&mini, &events, Invariant::NoLoss);
    let lost = vec![skipped];
    assert_found!(&violation, Finding::RecordsWithoutEffect { ref first, .. } if *first == lost);
}

#[test]
fn a_record_of_another_task_is_refused() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_read);
    let O::Executed { root, .. } = &mut events[at].what else { unreachable!() };
    root.0 ^= 1 << 48;
    expect_violation(&mini, &events, Invariant::LegalOrder);
    let O::Executed { root, .. } = &mut events[at].what else { unreachable!() };
    *root = Root(root.0 | 77 << 48);
    expect_violation(&mini, &events, Invariant::LegalOrder);
}

#[test]
fn an_invented_tuple_is_refused() {
    let (mini, mut events) = fault_free_history();
    let at = last(&events, is_update);
    let O::Executed { child, .. } = &mut events[at].what else { unreachable!() };
    *child = Child(4_711);
    expect_violation(&mini, &events, Invariant::LegalOrder);
    let O::Executed { from, .. } = &mut events[at].what else { unreachable!() };
    *from = TaskId(999).into();
    let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
    assert_found!(violation, Finding::OutOfOrder { why: OrderViolation::NoChannel, .. });
}

#[test]
fn an_update_of_another_group_is_wrong_state() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_update);
    let O::Executed { group, .. } = &mut events[at].what else { unreachable!() };
    *group = Some(KeyGroup(15));
    expect_violation(&mini, &events, Invariant::StateEqualsOracle);
}

#[test]
fn a_task_must_be_restored_first() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_update);
    let O::Executed { task: early, .. } = events[at].what else { unreachable!() };
    events.retain(|e| !matches!(e.what, O::Restored { task, .. } if task == early));
    let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
    assert_found!(violation, Finding::ExecutedBeforeRestore { .. });
}

#[test]
fn executions_of_an_unknown_generation_are_ignored() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_update);
    let mut ghost = events[at].clone();
    let O::Executed { generation, .. } = &mut ghost.what else { unreachable!() };
    *generation = Generation(0);
    events.insert(at, ghost);
    assert_eq!(check_history(&mini, &events).violations(), &[]);
}

#[test]
fn answers_are_counted() {
    let mut mini = MiniEngine::new(topologies::various(), topologies::log(3, 90), 5);
    mini.run(0);
    let mut events = mini.events.clone();
    let at = position(&events, |o| matches!(o, O::Answered { .. }));
    events.remove(at);
    let violation = expect_violation(&mini, &events, Invariant::StateEqualsOracle);
    assert_found!(violation, Finding::CallsDiffer { .. });
}

#[test]
fn other_answers_make_another_state() {
    let mut mini = MiniEngine::new(topologies::various(), topologies::log(3, 90), 5);
    mini.run(0);
    let mut events = mini.events.clone();
    for event in &mut events {
        if let O::Answered { word, .. } = &mut event.what {
            *word += 1;
        }
    }
    assert!(!check_history(&mini, &events).violations().is_empty());
}
