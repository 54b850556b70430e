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
    let mut batches = Batches::new(3);
    assert_eq!(emitted(&batches.steps(|_| true)), [(1, 0), (2, 0), (3, 0)]);
    assert!(!batches.done(attempt(2, 0)));
    assert_eq!(batches.steps(|_| true), [], "the first one is not processed");
    assert!(!batches.done(attempt(1, 0)));
    assert_eq!(batches.steps(|_| true), [BatchStep::Commit(attempt(1, 0))]);
    assert!(batches.done(attempt(1, 0)));
    let next = [BatchStep::Commit(attempt(2, 0)), BatchStep::Emit(attempt(4, 0))];
    assert_eq!(batches.steps(|_| true), next);
}

#[test]
fn a_failed_batch_takes_all_later_ones_with_it() {
    let mut batches = Batches::new(4);
    batches.steps(|_| true);
    batches.done(attempt(1, 0));
    assert!(batches.failed(attempt(2, 0)));
    let steps = batches.steps(|_| true);
    assert_eq!(steps[0], BatchStep::Commit(attempt(1, 0)));
    assert_eq!(emitted(&steps), [(2, 1), (3, 1), (4, 1)]);
}

#[test]
fn what_comes_from_an_old_attempt_does_not_count() {
    let mut batches = Batches::new(1);
    batches.steps(|_| true);
    assert!(batches.failed(attempt(1, 0)));
    assert_eq!(emitted(&batches.steps(|_| true)), [(1, 1)]);
    assert!(!batches.failed(attempt(1, 0)));
    assert!(!batches.done(attempt(1, 0)));
    assert_eq!(batches.steps(|_| true), []);
}

#[test]
fn a_batch_waits_for_input() {
    let mut batches = Batches::new(2);
    assert_eq!(emitted(&batches.steps(|txid| txid == Txid(1))), [(1, 0)]);
    assert_eq!(emitted(&batches.steps(|_| true)), [(2, 0)]);
}
