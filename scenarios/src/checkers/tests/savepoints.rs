//! Corrupted histories: savepoints, stop-with-savepoint, and failovers after failed checkpoints.

use stormglass_api::ids::{CheckpointId, Generation};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::{AbortReason, Observation as O};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{Finding, Violation, Witness};
use stormglass_verdict::report::Findings;

use super::mini::{Event, MiniEngine};
use super::{
    Invariant, check_history, conditions, expect_violation, last, position, topologies,
    with_scenario,
};
use crate::checkers::checker::Checker;
use crate::checkers::checkpoints::tolerated_failures::ToleranceChecker;

/// Runs word count with two checkpoints, of which the first has the kind `first`. Its outputs are
/// published between the two if `between` is set, otherwise after the second.
fn two_checkpoints(first: CheckpointKind, between: bool) -> (MiniEngine, Vec<Event>) {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 300), 11);
    for at in 0..2 {
        for _ in 0..60 {
            mini.step();
        }
        mini.checkpoint();
        while (between || at == 1) && mini.publish() {}
    }
    mini.run(0);
    let mut events = mini.events.clone();
    set_kind(&mut events, CheckpointId(1), first);
    (mini, events)
}

fn set_kind(events: &mut [Event], which: CheckpointId, to: CheckpointKind) {
    for event in events {
        if let O::CheckpointTriggered { checkpoint, kind, .. }
        | O::CheckpointCompleted { checkpoint, kind, .. } = &mut event.what
            && *checkpoint == which
        {
            *kind = to;
        }
    }
}

#[test]
fn a_savepoint_publishes_nothing() {
    let (mini, events) = two_checkpoints(CheckpointKind::Checkpoint, true);
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    // The next checkpoint also publishes the outputs that the savepoint covers.
    let (mini, events) = two_checkpoints(CheckpointKind::Savepoint, false);
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    let (mini, events) = two_checkpoints(CheckpointKind::Savepoint, true);
    let violation = expect_violation(&mini, &events, Invariant::VisibleOnlyWhenComplete);
    assert_found!(violation, Finding::PublishedEarly { savepoint: Some(CheckpointId(1)), .. });
    assert_eq!(violation.events.len(), 2);
}

/// Runs a checkpoint, a savepoint and a failover. With `ignores_savepoint`, the engine restores the
/// older checkpoint, as if savepoints were not used for recovery (FLINK-10354).
fn failover_history(ignores_savepoint: bool) -> (MiniEngine, Vec<Event>) {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 300), 11);
    for _ in 0..2 {
        mini.remember_checkpoint();
        for _ in 0..60 {
            mini.step();
        }
        mini.checkpoint();
    }
    if ignores_savepoint {
        mini.revert_checkpoint();
    }
    mini.restart();
    mini.run(0);
    let mut events = mini.events.clone();
    set_kind(&mut events, CheckpointId(2), CheckpointKind::Savepoint);
    (mini, events)
}

#[test]
fn a_newer_savepoint_is_restored() {
    let (mini, events) = failover_history(false);
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    let (mini, events) = failover_history(true);
    let violation = expect_violation(&mini, &events, Invariant::RestoreLatest);
    let (found, expected) = (Some(CheckpointId(1)), Some(CheckpointId(2)));
    let what = Finding::RestoresOld { generation: Generation(2), found, expected };
    assert_eq!(violation.finding, what);
}

fn at_coordinator(what: O) -> Event {
    Event { node: NodeId::new(0, 9), what }
}

/// Runs word count that stops with a savepoint.
fn stopped_history() -> (MiniEngine, Vec<Event>) {
    let (mini, mut events) = two_checkpoints(CheckpointKind::Checkpoint, false);
    let at = last(&events, |o| matches!(o, O::CheckpointCompleted { .. }));
    let O::CheckpointCompleted { checkpoint, generation, .. } = events[at].what else {
        unreachable!("it was just found")
    };
    set_kind(&mut events, checkpoint, CheckpointKind::StopWithSavepoint);
    events.push(at_coordinator(O::Stopped { checkpoint, generation }));
    assert_eq!(check_history(&mini, &events).violations(), &[]);
    (mini, events)
}

#[test]
fn nothing_runs_after_the_end() {
    let (mini, events) = stopped_history();
    let mut corrupted = events.clone();
    let executed = position(&events, |o| matches!(o, O::Executed { .. }));
    corrupted.push(events[executed].clone());
    let violation = expect_violation(&mini, &corrupted, Invariant::ConsistentCut);
    assert_found!(violation, Finding::ExecutedAfterEnd { .. });
    // A worker of an older generation may not know yet that the job has ended.
    let mut zombie = events[executed].clone();
    let O::Executed { generation, .. } = &mut zombie.what else { unreachable!("it is one") };
    *generation = Generation(0);
    corrupted.truncate(events.len());
    corrupted.push(zombie);
    assert_eq!(check_history(&mini, &corrupted).violations(), &[]);

    let (generation, restore) = (Generation(2), Some(CheckpointId(2)));
    corrupted.truncate(events.len());
    corrupted.push(at_coordinator(O::Granted { generation, workers: 4, restore }));
    let violation = expect_violation(&mini, &corrupted, Invariant::ConsistentCut);
    assert_eq!(violation.finding, Finding::GrantedAfterEnd { generation });
}

#[test]
fn no_checkpoint_completes_behind_the_savepoint_that_ends_the_job() {
    let (mini, mut events) = stopped_history();
    let (checkpoint, kind, generation) =
        (CheckpointId(9_999), CheckpointKind::Checkpoint, Generation(1));
    events.push(at_coordinator(O::CheckpointCompleted { checkpoint, kind, generation, bytes: 1 }));
    let violation = expect_violation(&mini, &events, Invariant::ConsistentCut);
    assert_eq!(violation.finding, Finding::CompletedAfterEnd { checkpoint });
}

#[test]
fn a_job_ends_with_its_savepoint_and_with_everything_visible() {
    let (mini, events) = stopped_history();
    let mut corrupted = events.clone();
    let O::Stopped { checkpoint, .. } = &mut corrupted.last_mut().expect("its end").what else {
        unreachable!("it is its end")
    };
    *checkpoint = CheckpointId(1);
    let violation = expect_violation(&mini, &corrupted, Invariant::ConsistentCut);
    let checkpoint = CheckpointId(1);
    assert_eq!(violation.finding, Finding::EndedWithoutSavepoint { checkpoint });

    let mut corrupted = events;
    let published = last(&corrupted, |o| matches!(o, O::Published { .. }));
    let stopped = corrupted.pop().expect("its end");
    corrupted.insert(published, stopped);
    let violation = expect_violation(&mini, &corrupted, Invariant::NoLoss);
    assert_found!(violation, Finding::EndedEarly { .. });
}

/// Returns the failure count at each premature failover of a job that tolerates two consecutive
/// checkpoint failures.
fn early_failovers(history: &[O]) -> Vec<u64> {
    let mini = MiniEngine::new(topologies::word_count(), topologies::log(1, 1), 1);
    let two = with_scenario(conditions(&mini), |scenario| {
        scenario.checkpoint.tolerated_failures = Some(2)
    });
    let (mut tolerance, mut findings) = (ToleranceChecker::new(&two), Findings::default());
    for what in history {
        let seen = Witness { at: Instant(1), node: NodeId::new(0, 9), observation: *what };
        tolerance.on_observation(&mut findings.begin_event(seen));
    }
    assert!(
        findings.violations().iter().all(|violation| violation.invariant() == Invariant::Tolerance)
    );
    let failed = |violation: &Violation| match violation.finding {
        Finding::FailedOverEarly { failed, tolerated: Some(2) } => failed,
        _ => panic!("{violation:?}"),
    };
    findings.violations().iter().map(failed).collect()
}

const GENERATION: Generation = Generation(1);
fn triggered(checkpoint: u32, kind: CheckpointKind) -> O {
    let checkpoint = CheckpointId(checkpoint);
    O::CheckpointTriggered { checkpoint, kind, generation: GENERATION }
}
fn aborted(checkpoint: u32, reason: AbortReason) -> O {
    let checkpoint = CheckpointId(checkpoint);
    O::CheckpointAborted { checkpoint, generation: GENERATION, reason }
}
fn completed(checkpoint: u32) -> O {
    let (checkpoint, kind) = (CheckpointId(checkpoint), CheckpointKind::Checkpoint);
    O::CheckpointCompleted { checkpoint, kind, generation: GENERATION, bytes: 1 }
}
fn job_failed(checkpoint: u32) -> O {
    let (checkpoint, reason) = (CheckpointId(checkpoint), AbortReason::Expired);
    O::JobFailed { generation: GENERATION, checkpoint, reason }
}

#[test]
fn a_job_is_given_up_for_more_failures_in_a_row_than_it_tolerates() {
    use AbortReason::{Async, Declined, Expired, Finalize, Io, Subsumed, Superseded};
    let in_a_row = |reasons: [AbortReason; 3]| {
        let aborted = (1..).zip(reasons).map(|(at, reason)| aborted(at, reason));
        aborted.chain([job_failed(3)]).collect::<Vec<_>>()
    };
    assert_eq!(early_failovers(&in_a_row([Expired, Declined, Io])), [0; 0]);
    assert_eq!(early_failovers(&in_a_row([Async, Async, Async])), [0; 0]);
    for other in [Subsumed, Superseded, Finalize] {
        assert_eq!(
            early_failovers(&in_a_row([Expired, other, Io])),
            [2],
            "{other:?} does not count"
        );
    }
    // Each checkpoint counts once, and a success resets the count.
    let twice = [aborted(1, Expired), aborted(2, Io), aborted(2, Declined), job_failed(2)];
    assert_eq!(early_failovers(&twice), [2]);
    let success =
        [aborted(1, Expired), completed(2), aborted(3, Io), aborted(4, Io), job_failed(4)];
    assert_eq!(early_failovers(&success), [2]);
}

#[test]
fn savepoints_count_only_if_sources_stand_still_for_them() {
    use AbortReason::Expired;
    let history = |kind| {
        let failed = (1..=3).flat_map(|at| [triggered(at, kind), aborted(at, Expired)]);
        failed.chain([job_failed(3)]).collect::<Vec<_>>()
    };
    assert_eq!(early_failovers(&history(CheckpointKind::Checkpoint)), [0; 0]);
    assert_eq!(early_failovers(&history(CheckpointKind::Savepoint)), [0]);
    assert_eq!(early_failovers(&history(CheckpointKind::StopWithSavepoint)[4..]), [0; 0]);
}
