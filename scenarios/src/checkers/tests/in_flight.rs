//! Corrupted histories: in-flight data of unaligned checkpoints.

use stormglass_cluster::observation::Observation as O;
use stormglass_verdict::finding::{Finding, OrderViolation};
use stormglass_verdict::pending::Pending;

use super::mini::{Event, MiniEngine};
use super::{Invariant, check_history, expect_violation, last, position, topologies};

/// Runs word count with unaligned checkpoints and random restarts.
fn run_unaligned(seed: u64) -> MiniEngine {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 90), seed);
    for _ in 0..6 {
        let steps = 10 + mini.rng.below(60);
        (0..steps).for_each(|_| {
            mini.step();
        });
        mini.unaligned_checkpoint();
        if mini.rng.below(2) == 0 {
            mini.restart();
        }
    }
    mini.drain();
    mini
}

/// Returns a history with a restart from a checkpoint that contains in-flight data.
fn history() -> (MiniEngine, Vec<Event>) {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 90), 7);
    (0..60).for_each(|_| {
        mini.step();
    });
    mini.unaligned_checkpoint();
    mini.restart();
    mini.drain();
    let events = mini.events.clone();
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    (mini, events)
}

fn is_in_flight(o: &O) -> bool {
    matches!(o, O::InFlight { .. })
}

#[test]
fn honest_checkpoints_that_wait_for_nothing_pass() {
    let mut persisted = 0;
    for seed in 0..60 {
        let mini = run_unaligned(seed);
        let checkers = check_history(&mini, &mini.events);
        assert_eq!(checkers.violations(), &[], "seed {seed}");
        assert!(checkers.is_complete(), "seed {seed}: {:?}", checkers.pending());
        persisted += mini.events.iter().filter(|event| is_in_flight(&event.what)).count();
    }
    assert!(persisted > 500, "{persisted} pieces");
}

#[test]
fn what_is_in_flight_is_pending_and_not_lost() {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 90), 3);
    (0..60).for_each(|_| {
        mini.step();
    });
    mini.unaligned_checkpoint();
    while mini.publish() {}
    assert!(mini.events.iter().any(|event| is_in_flight(&event.what)));
    let checkers = check_history(&mini, &mini.events);
    assert_eq!(checkers.violations(), &[]);
    assert!(!checkers.is_complete());
    let pending = checkers.pending().expect("something");
    let is_known = matches!(pending, Pending::InFlight { .. } | Pending::Records { .. });
    assert!(is_known, "{pending:?}");
}

#[test]
fn in_flight_data_is_persisted() {
    let (mini, mut events) = history();
    let at = position(&events, is_in_flight);
    let O::InFlight { from, to, .. } = events[at].what else { unreachable!() };
    let of_channel =
        |o: &O| matches!(o, O::InFlight { from: a, to: b, .. } if (*a, *b) == (from, to));
    events.retain(|event| !of_channel(&event.what));
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::TuplesLeftOut { .. });
}

#[test]
fn in_flight_data_is_complete() {
    let (mini, mut events) = history();
    let at = last(&events, |o| matches!(o, O::InFlight { tuples, .. } if *tuples > 1));
    let O::InFlight { tuples, .. } = &mut events[at].what else { unreachable!() };
    *tuples -= 1;
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::InFlightMiscounted { .. });
    assert!(violation.events.iter().any(|event| is_in_flight(&event.observation)));
}

#[test]
fn in_flight_data_is_persisted_in_order() {
    let (mini, mut events) = history();
    let at = last(&events, is_in_flight);
    let O::InFlight { print, .. } = &mut events[at].what else { unreachable!() };
    *print ^= 1;
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_found!(violation, Finding::InFlightDiffers { .. });
}

#[test]
fn in_flight_data_is_not_invented() {
    let (mini, events) = history();
    let at = last(&events, is_in_flight);
    let O::InFlight { task, .. } = events[at].what else { unreachable!() };
    let mut corrupted = events.clone();
    corrupted.insert(at, corrupted[at].clone());
    let violation = expect_violation(&mini, &corrupted, Invariant::ConsistentCut);
    assert_found!(violation, Finding::InFlightMiscounted { .. });
    let mut corrupted = events;
    let O::InFlight { from, to, .. } = &mut corrupted[at].what else { unreachable!() };
    (*from, *to) = (task, task);
    let violation = expect_violation(&mini, &corrupted, Invariant::ConsistentCut);
    assert_found!(
        violation,
        Finding::InFlightInvented { .. }
            | Finding::InFlightMiscounted { .. }
            | Finding::TuplesLeftOut { .. }
    );
}

/// Returns the indices of the first two executions on one channel in the last generation.
fn first_two(events: &[Event]) -> (usize, usize) {
    let granted = last(events, |o| matches!(o, O::Granted { .. }));
    let O::Granted { generation: newest, .. } = events[granted].what else { unreachable!() };
    let channel = |at: &usize| match events[*at].what {
        O::Executed { task, from, generation, .. } if generation == newest => {
            Some((task, from.task()?))
        }
        _ => None,
    };
    let tuple = |at: &usize| match events[*at].what {
        O::Executed { root, child, .. } => Some((root, child)),
        _ => None,
    };
    let all: Vec<usize> = (granted..events.len()).filter(|at| channel(at).is_some()).collect();
    let pair = all.iter().find_map(|first| {
        let mut later = all.iter().filter(|at| *at > first);
        let next = later.find(|at| channel(at) == channel(first))?;
        (tuple(first) != tuple(next)).then_some((*first, *next))
    });
    pair.expect("a channel with two tuples")
}

#[test]
fn restored_in_flight_data_comes_first_and_in_order() {
    let (mini, events) = history();
    let (first, second) = first_two(&events);
    let mut corrupted = events.clone();
    corrupted.swap(first, second);
    let violation = expect_violation(&mini, &corrupted, Invariant::LegalOrder);
    assert_found!(violation, Finding::OutOfOrder { why: OrderViolation::NextTuple(_), .. });
    let mut lost = events;
    lost.remove(first);
    let violation = expect_violation(&mini, &lost, Invariant::LegalOrder);
    assert_found!(violation, Finding::OutOfOrder { why: OrderViolation::NextTuple(_), .. });
}
