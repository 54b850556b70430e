//! Bent histories: transactions that time out. The transaction timeout is 250 ns, and there is an
//! observation every nanosecond.

use stormglass_engine::observation::Observation as O;
use stormglass_format::scenario::Assumption;
use stormglass_sim::time::{Instant, Span};

use super::mini::{Event, Mini};
use super::orders::calm;
use super::{Invariant, conditions, insert, last, position, with};
use crate::checkers::Checkers;
use crate::checkers::finding::Finding;
use crate::outcome::Why;

/// Checkers with or without the assumption that outages are shorter than the timeout.
fn judge(mini: &Mini, events: &[Event], assumed: bool) -> Checkers {
    let mut checkers = Checkers::new(&with(conditions(mini), |scenario| {
        scenario.sink.transaction_timeout = Span::nanos(250);
        let assumption = Assumption::OutageBelowTransactionTimeout;
        scenario.assume.extend(Some(assumption).filter(|_| assumed));
    }));
    for (at, event) in (1..).zip(events) {
        checkers.observed(Instant(at), event.node, &event.what);
    }
    checkers.finish();
    checkers
}

/// The first transaction times out, and its sink learns of that so long after it began.
fn lost(outage: usize) -> (Mini, Vec<Event>) {
    let (mini, mut events) = calm();
    let at = position(&events, |o| matches!(o, O::Published { .. }));
    let O::Published { task, generation, checkpoint, records } = events.remove(at).what else {
        unreachable!("it was just found")
    };
    let (age, ends) = (Span::nanos(250), Some(checkpoint));
    let expired = O::TransactionExpired { task, generation, checkpoint: ends, records, age };
    insert(&mut events, at, expired);
    let age = Span::nanos(outage as u64);
    let told = O::TransactionLost { task, generation, checkpoint, records, age };
    let begins = |o: &O| matches!(o, O::Restored { task: of, .. } if *of == task);
    let began = position(&events, begins);
    assert!(began < at && at < began + outage, "it expires before somebody comes for it");
    insert(&mut events, began + outage, told);
    (mini, events)
}

#[test]
fn a_loss_by_a_timeout_is_a_loss() {
    let (mini, events) = lost(260);
    let checkers = judge(&mini, &events, false);
    let [violation] = checkers.violations() else { panic!("{:?}", checkers.violations()) };
    assert_eq!(violation.invariant(), Invariant::NoLoss);
    let timeout = Span::nanos(250);
    assert_found!(violation, Finding::OutputsExpired { timeout: t, .. } if t == timeout);
    assert_eq!(checkers.unjudged(), None);
    // Nothing else is missed for it.
    assert!(checkers.is_complete());
}

#[test]
fn an_assumption_that_was_not_so_leaves_it_open() {
    let (mini, events) = lost(250);
    let checkers = judge(&mini, &events, true);
    assert_eq!(checkers.violations(), &[]);
    let why = checkers.unjudged().expect("nobody can say").why;
    assert!(matches!(why, Why::OutputsExpired { timeout: Span(250), .. }), "{why:?}");
}

#[test]
fn an_assumption_that_was_so_excuses_nothing() {
    let (mini, events) = lost(249);
    let checkers = judge(&mini, &events, true);
    assert_eq!(checkers.violations().len(), 1, "{:?}", checkers.violations());
    assert_eq!(checkers.unjudged(), None);
}

#[test]
fn what_no_completed_checkpoint_covers_is_not_lost() {
    let (mini, mut events) = calm();
    let at = last(&events, |o| matches!(o, O::Published { .. }));
    let O::Published { task, generation, .. } = events[at].what else { return };
    let (checkpoint, age) =
        (Some(stormglass_engine::model::ids::CheckpointId(77)), Span::nanos(250));
    let expired = O::TransactionExpired { task, generation, checkpoint, records: 1, age };
    insert(&mut events, at, expired);
    for assumed in [false, true] {
        let checkers = judge(&mini, &events, assumed);
        assert_eq!((checkers.violations(), checkers.unjudged()), (&[][..], None));
    }
}

/// The receiver tells who asks as soon as it has decided, and its disk takes a while: the sink
/// came, and learnt of the loss, before the timeout was durable. It was not as if nobody had come.
#[test]
fn who_comes_before_the_timeout_is_durable_has_come() {
    let (mini, mut events) = lost(251);
    let told = position(&events, |o| matches!(o, O::TransactionLost { .. }));
    let expired = position(&events, |o| matches!(o, O::TransactionExpired { .. }));
    let late = events.remove(expired);
    insert(&mut events, told, late.what);
    let checkers = judge(&mini, &events, true);
    assert_eq!(checkers.violations(), &[]);
    assert!(checkers.is_complete());
    assert!(checkers.unjudged().is_some());
}
