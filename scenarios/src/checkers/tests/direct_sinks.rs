//! Corrupted histories: outputs of sinks without transactions.

use stormglass_api::ids::{Partition, Root};
use stormglass_api::topology::Delivery;
use stormglass_cluster::observation::Observation as O;
use stormglass_cluster::observation::queue::{DeathReason, QueueBrokerEvent};
use stormglass_verdict::finding::Finding;

use super::mini::{Event, MiniEngine};
use super::{Invariant, check_history, expect_violation, insert, last, position, topologies};

/// Runs word count with the given sink delivery and number of restarts.
fn run_with_restarts(delivery: Delivery, restarts: usize) -> (MiniEngine, Vec<Event>) {
    let mut mini =
        MiniEngine::new(topologies::word_count_with(delivery), topologies::log(3, 90), 5);
    mini.run(restarts);
    let events = mini.events.clone();
    let checkers = check_history(&mini, &events);
    assert_eq!(checkers.violations(), &[]);
    assert!(checkers.is_complete());
    (mini, events)
}

fn is_write(o: &O) -> bool {
    matches!(o, O::Appended { .. } | O::Upserted { .. })
}

#[test]
fn honest_histories_pass_and_only_plain_sinks_repeat() {
    for seed in 0..20 {
        for delivery in [Delivery::Plain, Delivery::Idempotent] {
            let mut mini = MiniEngine::new(
                topologies::word_count_with(delivery),
                topologies::log(3, 90),
                seed,
            );
            mini.run(3);
            let checkers = check_history(&mini, &mini.events);
            assert_eq!(checkers.violations(), &[], "seed {seed}");
            let id = mini.topology.find("publish").expect("a sink").id;
            let visible = mini.events.iter().filter(|event| is_write(&event.what)).count() as u64;
            let repeated = visible - checkers.barriers().effect_count(id);
            let counted = if delivery == Delivery::Plain { repeated } else { 0 };
            assert_eq!(checkers.recovery.duplicates().outputs, counted, "seed {seed}");
        }
    }
}

#[test]
fn outputs_that_were_not_there_in_time_are_missed() {
    for delivery in [Delivery::Plain, Delivery::Idempotent] {
        let (mini, mut events) = run_with_restarts(delivery, 0);
        events.remove(last(&events, is_write));
        let violation = expect_violation(&mini, &events, Invariant::NoLoss);
        assert_found!(violation, Finding::OutputsLate { outputs: 1, .. });
    }
}

#[test]
fn other_values_are_seen() {
    for delivery in [Delivery::Plain, Delivery::Idempotent] {
        let (mini, mut events) = run_with_restarts(delivery, 1);
        let at = last(&events, is_write);
        if let O::Appended { print, .. } | O::Upserted { print, .. } = &mut events[at].what {
            *print ^= 1;
        }
        expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
    }
}

#[test]
fn writes_in_another_order_are_seen() {
    let (mini, mut events) = run_with_restarts(Delivery::Plain, 0);
    let task_of = |event: &Event| match event.what {
        O::Appended { task, .. } => Some(task),
        _ => None,
    };
    let first = position(&events, is_write);
    let next =
        (first + 1..events.len()).find(|at| task_of(&events[*at]) == task_of(&events[first]));
    events.swap(first, next.expect("it writes twice"));
    expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
}

#[test]
fn a_zombie_must_not_replace_a_newer_row() {
    let (mini, mut events) = run_with_restarts(Delivery::Idempotent, 2);
    let at = last(&events, is_write);
    let O::Upserted { task, generation, sequence, key, root, child, print } = events[at].what
    else {
        unreachable!()
    };
    assert!(generation.0 > 1);
    let generation = stormglass_api::ids::Generation(1);
    let stale = O::Upserted { task, generation, sequence, key, root, child, print: print ^ 1 };
    insert(&mut events, at + 1, stale);
    let violation = expect_violation(&mini, &events, Invariant::Fencing);
    assert_found!(violation, Finding::RowOverwritten { .. });
    let violation = expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
    assert_found!(violation, Finding::RowDiffers { .. });
}

#[test]
fn a_row_that_the_oracle_does_not_have_is_seen() {
    let (mini, mut events) = run_with_restarts(Delivery::Idempotent, 0);
    let end = events.len();
    let O::Upserted { task, generation, sequence, root, child, print, .. } =
        events[last(&events, is_write)].what
    else {
        unreachable!()
    };
    let unexpected = O::Upserted { task, generation, sequence, key: 7, root, child, print };
    insert(&mut events, end, unexpected);
    let violation = expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
    assert_found!(violation, Finding::RowUnexpected { key: 7, .. });
}

/// A dead letter can have changed the counts only if the row's generation could still read it.
#[test]
fn a_dead_letter_excuses_no_rolled_back_row_of_a_later_generation() {
    let (mini, mut events) = run_with_restarts(Delivery::Idempotent, 3);
    let is_grant = |o: &O| matches!(o, O::Granted { .. });
    let restart = last(&events, is_grant);
    let start = last(&events[..restart], is_grant);
    let O::Granted { generation, .. } = events[start].what else { unreachable!() };
    let O::Upserted { task, root, child, print, .. } = events[last(&events, is_write)].what else {
        unreachable!()
    };
    let stale = O::Upserted { task, generation, sequence: u32::MAX, key: 7, root, child, print };
    insert(&mut events, restart, stale);
    let component = mini.topology.find("words").expect("a spout").id;
    let (root, reason) = (Root::new(Partition(0), 0), DeathReason::MaxLength);
    // In the last case, the record already counts as removed while the queue still has it.
    let cases = [(vec![start], false), (vec![restart], true), (vec![restart, start], true)];
    for (deaths, is_excused) in cases {
        let mut events = events.clone();
        for at in deaths {
            insert(&mut events, at, O::Queue(QueueBrokerEvent::Died { component, root, reason }));
        }
        let checkers = check_history(&mini, &events);
        let mut findings = checkers.violations().iter().map(|violation| &violation.finding);
        let is_found =
            findings.any(|finding| matches!(finding, Finding::RowRolledBack { key: 7, .. }));
        assert_ne!(is_found, is_excused, "{:?}", checkers.violations());
    }
}

/// Returns the observations of a sink system that restarts after `events` and reports its rows.
fn recovered_rows(events: &[Event]) -> Vec<O> {
    let mut rows = std::collections::BTreeMap::new();
    for event in events {
        if let O::Upserted { task, generation, sequence, key, print, .. } = event.what {
            rows.insert(key, O::RowKept { task, generation, sequence, key, print });
        }
    }
    let count = rows.len() as u64;
    rows.into_values().chain([O::RowsKept { rows: count }]).collect()
}

#[test]
fn a_sink_system_that_starts_again_has_every_row() {
    let (mini, events) = run_with_restarts(Delivery::Idempotent, 1);
    let recovered = recovered_rows(&events);
    let with_rows = |rows: &[O]| {
        let mut events = events.clone();
        for what in rows {
            let end = events.len();
            insert(&mut events, end, *what);
        }
        events
    };
    assert_eq!(check_history(&mini, &with_rows(&recovered)).violations(), &[]);
    let violation = expect_violation(&mini, &with_rows(&recovered[1..]), Invariant::NoLoss);
    assert_found!(violation, Finding::RowForgotten { .. });
    let mut older = recovered.clone();
    if let O::RowKept { generation, .. } = &mut older[0] {
        generation.0 = 0;
    }
    let violation = expect_violation(&mini, &with_rows(&older), Invariant::NoLoss);
    assert_found!(violation, Finding::RowReverted { .. });
}
