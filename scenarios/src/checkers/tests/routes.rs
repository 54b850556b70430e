//! Corrupted histories: tuples routed to a task that their grouping did not choose.

use stormglass_api::ids::{Root, Sender, TaskId};
use stormglass_api::topology::builder::ComponentBuilder;
use stormglass_api::value::Value;
use stormglass_cluster::observation::Observation as O;
use stormglass_format::budget::Name;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::grouping::{ExpectedTargets, GroupingRouter};
use stormglass_verdict::finding::{Finding, OrderViolation, Subject};

use super::mini::{Event, MiniEngine};
use super::topologies::{RoundRobinGrouping, log, words_by};
use super::{Invariant, Violation, check_history, expect_violation, position};

/// Returns a correct history in which words go to the 4 tasks of the bolt `to` within one
/// checkpoint interval, and the indices of the bolt's executions.
fn correct_history(
    subscribe: impl FnOnce(&mut ComponentBuilder),
) -> (MiniEngine, Vec<Event>, Vec<usize>) {
    let mut mini = MiniEngine::new(words_by(subscribe), log(3, 90), 5);
    mini.drain();
    let events = mini.events.clone();
    let checkers = check_history(&mini, &events);
    assert_eq!(checkers.violations(), &[]);
    assert!(checkers.is_complete());
    let of_bolt = |at: &usize| match events[*at].what {
        O::Executed { from, .. } => from != Sender::BROKER,
        _ => false,
    };
    let executions: Vec<usize> = (0..events.len()).filter(of_bolt).collect();
    assert!(executions.len() > 90, "enough to bend");
    (mini, events, executions)
}

/// Moves an execution to the task `by` positions further, wrapping around.
fn divert(event: &mut Event, by: u16) {
    let O::Executed { task, .. } = &mut event.what else { panic!("an execution") };
    // `to` has the first 4 tasks.
    *task = TaskId((task.0 - 1 + by) % 4 + 1);
}

/// Moves every 17th execution to another task, one at a time, and returns the violations.
fn diverted(subscribe: impl FnOnce(&mut ComponentBuilder), by: u16) -> Vec<Violation> {
    let (mini, events, executions) = correct_history(subscribe);
    let corrupt = |at: &usize| {
        let mut events = events.clone();
        divert(&mut events[*at], by);
        expect_violation(&mini, &events, Invariant::LegalOrder)
    };
    executions.iter().step_by(17).map(corrupt).collect()
}

/// Whether the violation is a tuple misrouted by the named grouping.
fn is_misrouted(violation: &Violation, by: &str) -> bool {
    matches!(&violation.finding, Finding::Misrouted { grouping, .. } if grouping.0 == by)
}

#[test]
fn a_partial_key_at_another_task_is_caught() {
    for by in 1..4 {
        for violation in diverted(
            |to| {
                to.partial_key_grouping("words", "default", &["word"]);
            },
            by,
        ) {
            assert!(is_misrouted(&violation, "partial-key"), "{violation:?}");
            assert_eq!(violation.subject, Subject::Component(Name("words".to_string())));
            assert_eq!(violation.events.len(), 2, "the emission and the execution");
        }
    }
}

#[test]
fn a_value_in_another_range_is_caught() {
    let boundaries = || ["fog", "rain", "sun"].map(Value::from);
    for by in 1..4 {
        for violation in diverted(
            |to| {
                to.range_partition("words", "default", "word", boundaries());
            },
            by,
        ) {
            assert!(is_misrouted(&violation, "range"), "{violation:?}");
        }
    }
}

#[test]
fn a_task_that_a_custom_grouping_did_not_choose_is_caught() {
    // A long word may be diverted to the task that gets its copy, which yields a different finding.
    let found = diverted(
        |to| {
            to.custom_grouping("words", "default", RoundRobinGrouping::default());
        },
        2,
    );
    let named = found.iter().filter(|violation| is_misrouted(violation, "custom"));
    assert!(named.count() > 2, "{found:#?}");
}

#[test]
fn a_far_task_is_caught_where_a_near_one_listens() {
    let found = diverted(
        |to| {
            to.local_or_shuffle_grouping("words", "default");
        },
        1,
    );
    let named = |violation: &Violation| is_misrouted(violation, "local-or-shuffle");
    assert!(found.iter().all(named), "{found:#?}");
}

/// Returns a predicate that matches the spout's execution of a record.
fn is_read_of(record: Root) -> impl Fn(&O) -> bool {
    move |o| {
        let from_broker = |from: Sender, root: Root| from == Sender::BROKER && root == record;
        matches!(o, O::Executed { from, root, .. } if from_broker(*from, *root))
    }
}

/// Changes the target that the emitter reported for the tuple executed at index `executed`.
fn set_reported_target(events: &mut [Event], executed: usize, index: u64) {
    let O::Executed { root, child, .. } = events[executed].what else { panic!("an execution") };
    let answer = position(events, is_read_of(root)) + child.0 as usize;
    let O::Answered { word, .. } = &mut events[answer].what else { panic!("an answer") };
    *word = index;
}

#[test]
fn a_target_that_does_not_exist_is_no_target() {
    let (mini, mut events, executions) = correct_history(NONDETERMINISTIC[0]);
    set_reported_target(&mut events, executions[40], 4);
    let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
    assert_found!(violation, Finding::NoSuchTask { index: 4, tasks: 4, .. });
}

type Subscribe = fn(&mut ComponentBuilder);

/// Groupings that choose the target at random or by load.
const NONDETERMINISTIC: [Subscribe; 3] = [
    |to| {
        to.none_grouping("words", "default");
    },
    |to| {
        to.random_partition("words", "default");
    },
    |to| {
        to.load_aware_shuffle_grouping("words", "default");
    },
];

#[test]
fn where_chance_or_load_decide_any_target_will_do() {
    for grouping in NONDETERMINISTIC {
        let (mini, mut events, executions) = correct_history(grouping);
        // The tuple sent last is in order at any task, provided that it is executed last.
        let sent = |at: &usize| match events[*at].what {
            O::Executed { root, child, .. } => (position(&events, is_read_of(root)), child),
            _ => unreachable!("an execution"),
        };
        let moved = *executions.iter().max_by_key(|at| sent(at)).expect("executions");
        let last = *executions.last().expect("executions");
        events[moved..=last].rotate_left(1);
        divert(&mut events[last], 1);
        let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
        assert_found!(violation, Finding::Misrouted { .. });
        let O::Executed { task: to, .. } = events[last].what else { unreachable!() };
        set_reported_target(&mut events, last, u64::from(to.0) - 1);
        assert_eq!(check_history(&mini, &events).violations(), &[]);
    }
}

#[test]
fn what_nobody_took_is_missing() {
    for grouping in NONDETERMINISTIC {
        let (mini, mut events, executions) = correct_history(grouping);
        events.remove(executions[30]);
        let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
        assert_found!(violation, Finding::OutOfOrder { why: OrderViolation::NextTuple(_), .. });
    }
}

#[test]
fn a_tuple_is_for_one_target_only() {
    for grouping in NONDETERMINISTIC {
        let (mini, mut events, executions) = correct_history(grouping);
        let at = executions[30];
        let mut copy = events[at].clone();
        divert(&mut copy, 1);
        events.insert(at, copy);
        let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
        assert_eq!(violation.subject, Subject::Component(Name("to".to_string())));
    }
}

#[test]
fn random_routing_must_preserve_order() {
    for grouping in NONDETERMINISTIC {
        let (mini, events, executions) = correct_history(grouping);
        let channel = |at: usize| match events[at].what {
            O::Executed { task, from, .. } => (task, from),
            _ => unreachable!("an execution"),
        };
        let a = executions[20];
        let b = executions[21..].iter().copied().find(|b| channel(*b) == channel(a));
        let mut events = events.clone();
        events.swap(a, b.expect("another tuple of the channel"));
        let violation = expect_violation(&mini, &events, Invariant::LegalOrder);
        assert_found!(violation, Finding::OutOfOrder { why: OrderViolation::NextTuple(_), .. });
    }
}

/// Returns the target indices that the checkers expect when one task emits `words`.
fn expected_targets(subscribe: Subscribe, words: &[&str]) -> Vec<u16> {
    let dataflow = Dataflow::new(words_by(subscribe));
    let spout = dataflow.topology.find("words").expect("a spout");
    let (from, outlet) = (spout.first_task, &dataflow.routing[usize::from(spout.id.0)].outlets[0]);
    let mut way =
        GroupingRouter::new(&dataflow, outlet, from, stormglass_api::ids::Generation(1), &|_| None);
    let due = words.iter().map(|word| way.route(outlet, from, &[Value::from(*word)]));
    due.map(|due| match due {
        ExpectedTargets::One(index) => index,
        other => panic!("{other:?}"),
    })
    .collect()
}

#[test]
fn the_checkers_route_partial_keys_and_ranges() {
    // Random(923618) draws 1, then 0 below 4 for the key "a"; Random(1051071) 3 and 0 for "hello".
    let partial: Subscribe = |to| {
        to.partial_key_grouping("words", "default", &["word"]);
    };
    assert_eq!(
        expected_targets(partial, &["a", "a", "a", "hello", "hello", "hello"]),
        [1, 0, 1, 3, 3, 0]
    );
    let range: Subscribe = |to| {
        to.range_partition("words", "default", "word", ["b", "d", "f"].map(Value::from));
    };
    assert_eq!(
        expected_targets(range, &["a", "b", "bb", "d", "e", "f", "g"]),
        [0, 0, 1, 1, 2, 2, 3]
    );
}
