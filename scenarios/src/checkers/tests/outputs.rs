//! Corrupted histories: published outputs.

use stormglass_api::ids::{CheckpointId, Partition};
use stormglass_cluster::observation::Observation as O;
use stormglass_format::budget::Name;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{Finding, Subject};
use stormglass_verdict::pending::{Pending, UnfinishedRun};

use super::mini::Event as Told;
use super::orders::fault_free_history;
use super::{Invariant, check_history, expect_violation, last, position};

fn is_output(o: &O) -> bool {
    matches!(o, O::Staged { .. })
}

fn is_visible(o: &O) -> bool {
    matches!(o, O::Published { .. })
}

/// Returns the index range of the first transaction's observations: staged, pre-committed,
/// published.
fn first_transaction(events: &[Told]) -> std::ops::RangeInclusive<usize> {
    position(events, is_output)..=position(events, is_visible)
}

#[test]
fn early_outputs_are_seen() {
    let (mini, mut events) = fault_free_history();
    let early: Vec<Told> = events.drain(first_transaction(&events)).collect();
    let done = position(&events, |o| matches!(o, O::CheckpointCompleted { .. }));
    events.splice(done..done, early);
    let violation = expect_violation(&mini, &events, Invariant::VisibleOnlyWhenComplete);
    let checkpoint = CheckpointId(1);
    assert_found!(
        violation,
        Finding::PublishedEarly { checkpoint: c, savepoint: None, .. } if c == checkpoint
    );
    assert_eq!(violation.subject, Subject::Component(Name("publish".to_string())));
}

#[test]
fn a_restarted_sink_system_may_say_it_again() {
    let (mini, mut events) = fault_free_history();
    let transaction = first_transaction(&events);
    let (all, end) = (events[transaction.clone()].to_vec(), *transaction.end());
    // The reports repeat once in the middle of staging, and once after publishing.
    events.splice(end + 1..end + 1, all.clone());
    events.splice(*transaction.start()..*transaction.start(), all[..1].to_vec());
    assert_eq!(check_history(&mini, &events).violations(), &[]);
}

/// Regression test (seed 20): a restore committed one transaction of a generation and aborted the
/// next, and the checker dropped both.
#[test]
fn an_aborted_transaction_voids_no_other() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_visible);
    let O::Published { task, generation, .. } = events[at].what else { unreachable!() };
    let checkpoint = Some(CheckpointId(77));
    let what = O::TransactionAborted { task, generation, checkpoint, records: 1 };
    events.insert(at, Told { what, ..events[at].clone() });
    assert_eq!(check_history(&mini, &events).violations(), &[]);
}

#[test]
fn repeated_outputs_are_seen() {
    let (mini, mut events) = fault_free_history();
    let transaction = first_transaction(&events);
    for event in &mut events[transaction.clone()] {
        if let O::PreCommitted { records, .. } | O::Published { records, .. } = &mut event.what {
            *records += 1;
        }
    }
    let again = events[*transaction.start()].clone();
    events.insert(*transaction.start(), again);
    expect_violation(&mini, &events, Invariant::NoDuplicate);
    expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
}

#[test]
fn unstaged_outputs_are_seen() {
    let (mini, mut events) = fault_free_history();
    events.remove(position(&events, is_output));
    let violation = expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
    assert_found!(violation, Finding::PublishedUnstaged { .. });
}

#[test]
fn missing_outputs_are_seen() {
    let (mini, mut events) = fault_free_history();
    events.remove(last(&events, is_visible));
    let checkers = check_history(&mini, &events);
    assert!(!checkers.is_complete());
    let pending = checkers.pending().expect("something missing");
    assert!(matches!(pending, Pending::Outputs { outputs: Some(_), .. }), "{pending:?}");
    let violation = expect_violation(&mini, &events, Invariant::NoLoss);
    assert_found!(violation, Finding::OutputsMissing { .. } | Finding::RecordsWithoutEffect { .. });
}

/// Proved overload ends a run while its job still works.
#[test]
fn a_run_that_is_cut_short_loses_only_overdue_outputs() {
    let (mini, mut events) = fault_free_history();
    events.remove(last(&events, is_visible));
    let violated = |overdue_before: u64| {
        let mut checkers = super::new_checkers(&mini);
        for (at, event) in (1..).zip(&events) {
            checkers.on_observation(Instant(at), event.node, &event.what);
        }
        checkers.recovery.on_cut_short(Instant(overdue_before));
        checkers.finish();
        Vec::from_iter(checkers.violations().iter().map(|violation| violation.invariant()))
    };
    let pre_committed_at = 1 + last(&events, |o| matches!(o, O::PreCommitted { .. })) as u64;
    assert_eq!(violated(pre_committed_at), []);
    assert!(violated(pre_committed_at + 1).contains(&Invariant::NoLoss));
}

#[test]
fn other_values_are_seen() {
    let (mini, mut events) = fault_free_history();
    let at = position(&events, is_output);
    let O::Staged { print, .. } = &mut events[at].what else { unreachable!() };
    *print ^= 1;
    let violation = expect_violation(&mini, &events, Invariant::OutputEqualsOracle);
    assert_found!(violation, Finding::OutputDiffers { .. });
}

#[test]
fn the_order_within_a_transaction_is_free() {
    let (mini, mut events) = fault_free_history();
    for at in 0..events.len() - 1 {
        if is_output(&events[at].what) && is_output(&events[at + 1].what) {
            events.swap(at, at + 1);
        }
    }
    assert_eq!(check_history(&mini, &events).violations(), &[]);
}

#[test]
fn outputs_of_no_checkpoint_are_seen() {
    let (mini, mut events) = fault_free_history();
    let transaction = first_transaction(&events);
    for event in &mut events[transaction] {
        if let O::Staged { checkpoint, .. }
        | O::PreCommitted { checkpoint, .. }
        | O::Published { checkpoint, .. } = &mut event.what
        {
            *checkpoint = CheckpointId(77);
        }
    }
    expect_violation(&mini, &events, Invariant::VisibleOnlyWhenComplete);
}

#[test]
fn pending_work_is_reported() {
    let (mini, events) = fault_free_history();
    let mut checkers = super::new_checkers(&mini);
    let behind = Pending::Records { partition: Partition(0), covered: 0, records: 30 };
    assert_eq!(checkers.pending(), Some(behind));
    let done = position(&events, |o| matches!(o, O::CheckpointCompleted { .. }));
    for event in &events[..done] {
        checkers.on_observation(Instant(1), event.node, &event.what);
    }
    assert!(checkers.recovery.in_flight() > 0);
    let before = checkers.recovery.in_flight();
    checkers.on_observation(Instant(2), events[done].node, &events[done].what);
    assert!(checkers.recovery.in_flight() < before);
    let pending = checkers.pending().expect("the rest of the input");
    let what = UnfinishedRun { after: Span::secs(60), pending, crash_loop: None, obstacle: None };
    checkers.on_unfinished(what);
    let violation = checkers.violations().last().expect("no progress");
    assert_eq!(violation.invariant(), Invariant::Progress);
    assert_eq!(violation.finding, Finding::Unfinished { what });
}
