//! Corrupted histories: transactions that time out. The transaction timeout is 250 ns, and there is
//! one observation per nanosecond.

use stormglass_cluster::observation::Observation as O;
use stormglass_format::scenario::Assumption;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::Finding;

use super::mini::{Event, MiniEngine};
use super::orders::fault_free_history;
use super::{Invariant, conditions, insert, last, position, with_scenario};
use crate::checkers::Checkers;

/// Checks a history, with or without the assumption that outages are shorter than the timeout.
fn check_with_timeout(mini: &MiniEngine, events: &[Event], assumed: bool) -> Checkers {
    let mut checkers = Checkers::new(&with_scenario(conditions(mini), |scenario| {
        scenario.sink.transaction_timeout = Span::nanos(250);
        let assumption = Assumption::OutageBelowTransactionTimeout;
        if assumed {
            scenario.assume.push(assumption);
        }
    }));
    for (at, event) in (1..).zip(events) {
        checkers.on_observation(Instant(at), event.node, &event.what);
    }
    checkers.finish();
    checkers
}

/// Returns a history in which the first transaction expires, and its sink learns of that `outage`
/// nanoseconds after it began.
fn expired_history(outage: usize) -> (MiniEngine, Vec<Event>) {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, |o| matches!(o, O::Published { .. }));
    let O::Published { task, generation, checkpoint, records, .. } = events.remove(at).what else {
        unreachable!("it was just found")
    };
    let (age, ends) = (Span::nanos(250), Some(checkpoint));
    let expired = O::TransactionExpired { task, generation, checkpoint: ends, records, age };
    insert(&mut events, at, expired);
    let age = Span::nanos(outage as u64);
    let reported = O::TransactionLost { task, generation, checkpoint, records, age };
    let begins = |o: &O| matches!(o, O::Restored { task: restored, .. } if *restored == task);
    let began = position(&events, begins);
    assert!(began < at && at < began + outage, "it expires before somebody comes for it");
    insert(&mut events, began + outage, reported);
    (mini, events)
}

#[test]
fn a_loss_by_a_timeout_is_a_loss() {
    let (mini, events) = expired_history(260);
    let checkers = check_with_timeout(&mini, &events, false);
    let [violation] = checkers.violations() else { panic!("{:?}", checkers.violations()) };
    assert_eq!(violation.invariant(), Invariant::NoLoss);
    let timeout = Span::nanos(250);
    assert_found!(violation, Finding::OutputsExpired { timeout: t, .. } if t == timeout);
    assert_eq!(checkers.findings().inconclusive_reasons.pop(), None);
    // The expiry causes no other output to be reported as missing.
    assert!(checkers.is_complete());
}

#[test]
fn a_violated_assumption_allows_the_loss() {
    let (mini, events) = expired_history(250);
    let checkers = check_with_timeout(&mini, &events, true);
    assert_eq!(checkers.violations(), &[]);
    let [loss] = &checkers.destroyed_data()[..] else { panic!("one loss") };
    assert!(loss.rule.name() == "expired-outputs" && loss.accepted.is_some(), "{loss:?}");
}

#[test]
fn a_satisfied_assumption_excuses_nothing() {
    let (mini, events) = expired_history(249);
    let checkers = check_with_timeout(&mini, &events, true);
    assert_eq!(checkers.violations().len(), 1, "{:?}", checkers.violations());
    assert_eq!(checkers.findings().inconclusive_reasons.pop(), None);
}

#[test]
fn what_no_completed_checkpoint_covers_is_not_lost() {
    let (mini, mut events) = fault_free_history();
    let at = last(&events, |o| matches!(o, O::Published { .. }));
    let O::Published { task, generation, .. } = events[at].what else { unreachable!() };
    let (checkpoint, age) = (Some(stormglass_api::ids::CheckpointId(77)), Span::nanos(250));
    let expired = O::TransactionExpired { task, generation, checkpoint, records: 1, age };
    insert(&mut events, at, expired);
    for assumed in [false, true] {
        let checkers = check_with_timeout(&mini, &events, assumed);
        assert_eq!(
            (checkers.violations(), checkers.findings().inconclusive_reasons.pop()),
            (&[][..], None)
        );
    }
}

/// The sink system replies as soon as it has expired a transaction, before that is on disk. So the
/// sink may report the loss before the expiry is observed. Its commit attempt still counts.
#[test]
fn a_commit_attempt_counts_before_the_expiry_is_durable() {
    let (mini, mut events) = expired_history(251);
    let reported = position(&events, |o| matches!(o, O::TransactionLost { .. }));
    let expired = position(&events, |o| matches!(o, O::TransactionExpired { .. }));
    let late = events.remove(expired);
    insert(&mut events, reported, late.what);
    let checkers = check_with_timeout(&mini, &events, true);
    assert_eq!(checkers.violations(), &[]);
    assert!(checkers.is_complete());
    assert!(checkers.recovery.has_lost_outputs());
}
