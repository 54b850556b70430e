use std::vec::Vec;

use super::*;

fn attempt(txid: u32, attempt: u32) -> BatchAttempt {
    BatchAttempt { txid: Txid(txid), attempt }
}

fn emitted(steps: &[BatchStep]) -> Vec<(u32, u32)> {
    let emitted = steps.iter().filter_map(|step| match step {
        BatchStep::Emit(of) => Some((of.txid.0, of.attempt)),
        BatchStep::Commit(_) => None,
    });
    emitted.collect()
}

#[test]
fn batches_commit_in_order() {
    let mut batches = BatchCoordinator::new(3);
    assert_eq!(emitted(&batches.next_steps(|_| true)), [(1, 0), (2, 0), (3, 0)]);
    assert!(!batches.on_step_done(attempt(2, 0)));
    assert_eq!(batches.next_steps(|_| true), [], "the first one is not processed");
    assert!(!batches.on_step_done(attempt(1, 0)));
    assert_eq!(batches.next_steps(|_| true), [BatchStep::Commit(attempt(1, 0))]);
    assert!(batches.on_step_done(attempt(1, 0)));
    let next = [BatchStep::Commit(attempt(2, 0)), BatchStep::Emit(attempt(4, 0))];
    assert_eq!(batches.next_steps(|_| true), next);
}

#[test]
fn a_failed_batch_takes_all_later_ones_with_it() {
    let mut batches = BatchCoordinator::new(4);
    batches.next_steps(|_| true);
    batches.on_step_done(attempt(1, 0));
    assert!(batches.on_step_failed(attempt(2, 0)));
    let steps = batches.next_steps(|_| true);
    assert_eq!(steps[0], BatchStep::Commit(attempt(1, 0)));
    assert_eq!(emitted(&steps), [(2, 1), (3, 1), (4, 1)]);
}

#[test]
fn what_comes_from_an_old_attempt_does_not_count() {
    let mut batches = BatchCoordinator::new(1);
    batches.next_steps(|_| true);
    assert!(batches.on_step_failed(attempt(1, 0)));
    assert_eq!(emitted(&batches.next_steps(|_| true)), [(1, 1)]);
    assert!(!batches.on_step_failed(attempt(1, 0)));
    assert!(!batches.on_step_done(attempt(1, 0)));
    assert_eq!(batches.next_steps(|_| true), []);
}

#[test]
fn a_batch_waits_for_input() {
    let mut batches = BatchCoordinator::new(2);
    assert_eq!(emitted(&batches.next_steps(|txid| txid == Txid(1))), [(1, 0)]);
    assert_eq!(emitted(&batches.next_steps(|_| true)), [(2, 0)]);
}
