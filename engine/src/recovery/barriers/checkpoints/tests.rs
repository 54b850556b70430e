use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_cluster::cluster::CheckpointSettings;
use stormglass_cluster::cluster::control::CheckpointTimer;
use stormglass_cluster::cluster::{Alignment, Guarantee};
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::checkpoint::{CheckpointKind, CompletedCheckpoint};
use stormglass_cluster::model::files::{FileId, FileRef, Replicas, SnapshotHandle};
use stormglass_cluster::observation::AbortReason;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::failures::{self, CheckpointFailureManager};
use super::flink_timer::{FlinkTimer, TaskStart};
use super::{
    AbortedCheckpoint, AcknowledgeResult, CheckpointAck, CheckpointRegistry, CheckpointRequest,
    ClientRequestId,
};

const SETTINGS: CheckpointSettings = CheckpointSettings {
    mode: Guarantee::ExactlyOnce,
    alignment: Alignment::Aligned,
    aligned_timeout: Span::ZERO,
    interval: Span::secs(2),
    adaptive: None,
    timeout: Span::secs(10),
    min_pause: Span::secs(1),
    timer: CheckpointTimer::FullInterval,
    retained: 1,
    max_concurrent: 1,
    tolerated_failures: None,
    retries: 0,
    interruptible_timers: false,
    interval_during_backlog: None,
    event_time: true,
};
const THREE: CheckpointSettings = CheckpointSettings { max_concurrent: 3, ..SETTINGS };
const ONE: CheckpointId = CheckpointId(1);

const fn at(seconds: u64) -> Instant {
    Instant(seconds * 1_000_000_000)
}

fn asker(sequence: u64) -> ClientRequestId {
    ClientRequestId { client: NodeId::new(9, 0), sequence }
}

fn assignment() -> Assignment {
    let node = NodeId::new(4, 1);
    let (generation, attempt) = (Generation(3), Attempt(2));
    Assignment {
        generation,
        attempt,
        goal_version: 0,
        workers: [(node, 1)].into(),
        tasks: [node; 3].into(),
        executors: [1, 2, 3].map(TaskId).into(),
    }
}

fn begin(
    registry: &mut CheckpointRegistry,
    settings: &CheckpointSettings,
    id: u32,
    now: u64,
) -> Option<CheckpointRequest> {
    let request = registry.reserve(settings, at(now))?;
    registry.begin(CheckpointId(id), &assignment(), None, at(now));
    Some(request)
}

/// Returns a registry in which checkpoint 1 was triggered at second 2.
fn one_pending() -> CheckpointRegistry {
    let mut registry = CheckpointRegistry::default();
    assert_eq!(registry.restart(at(0)), []);
    assert_eq!(registry.next_trigger_time(&SETTINGS), Some(at(2)));
    assert_eq!(registry.reserve(&SETTINGS, at(1)), None, "it is not due");
    assert_eq!(registry.reserve(&SETTINGS, at(2)), Some(CheckpointRequest::Periodic));
    assert_eq!(registry.next_trigger_time(&SETTINGS), None, "an id is being asked for");
    registry.begin(ONE, &assignment(), None, at(2));
    assert_eq!(registry.next_trigger_time(&SETTINGS), None, "one is under way");
    registry
}

/// Returns a registry with checkpoints 1, 2 and 3 pending, triggered at seconds 2, 4 and 6.
fn three_pending() -> CheckpointRegistry {
    let mut registry = CheckpointRegistry::default();
    registry.restart(at(0));
    for id in 1..=3 {
        assert_eq!(
            begin(&mut registry, &THREE, id, u64::from(id) * 2),
            Some(CheckpointRequest::Periodic)
        );
    }
    registry
}

fn part(task: u16) -> Arc<SnapshotHandle> {
    let (state, stopped) = (10, Span::millis(task.into()));
    Arc::new(SnapshotHandle {
        task: TaskId(task),
        state_size: state,
        pause: stopped,
        inline: None,
        files: Vec::new(),
    })
}

fn ack_of(checkpoint: CheckpointId, task: u16) -> CheckpointAck {
    CheckpointAck { checkpoint, generation: Generation(3), attempt: Attempt(2), part: part(task) }
}

fn ack(registry: &mut CheckpointRegistry, task: u16) -> AcknowledgeResult {
    registry.acknowledge(ack_of(ONE, task), &[], false)
}

fn complete(registry: &mut CheckpointRegistry, checkpoint: u32) -> CompletedCheckpoint {
    let mut acknowledge =
        |task| registry.acknowledge(ack_of(CheckpointId(checkpoint), task), &[], false);
    match [acknowledge(1), acknowledge(2), acknowledge(3)] {
        [
            AcknowledgeResult::Accepted,
            AcknowledgeResult::Accepted,
            AcknowledgeResult::Last(completed, _),
        ] => completed,
        answers => panic!("three parts: {answers:?}"),
    }
}

fn abort(
    registry: &mut CheckpointRegistry,
    checkpoint: u32,
    reason: AbortReason,
) -> Option<AbortedCheckpoint> {
    registry.abort(CheckpointId(checkpoint), reason, None, false)
}

fn ids(aborted: &[AbortedCheckpoint]) -> Vec<(u32, AbortReason)> {
    aborted.iter().map(|given_up| (given_up.checkpoint.0, given_up.reason)).collect()
}

#[test]
fn the_last_part_completes_it() {
    let completed = complete(&mut one_pending(), 1);
    let (generation, attempt) = (Generation(3), Attempt(2));
    let (kind, ran) = (CheckpointKind::Checkpoint, Span::ZERO);
    let parts = [1, 2, 3].map(part).into();
    assert_eq!((completed.bytes(), completed.max_pause()), (30, Span::millis(3)));
    let expected = CompletedCheckpoint {
        checkpoint: ONE,
        kind,
        generation,
        attempt,
        parts,
        running_time: ran,
    };
    assert_eq!(completed, expected);
}

#[test]
fn an_acknowledgement_counts_for_one_checkpoint_task_and_attempt() {
    let mut registry = one_pending();
    let with = |checkpoint, generation, attempt, task| {
        let (checkpoint, generation) = (CheckpointId(checkpoint), Generation(generation));
        CheckpointAck { checkpoint, generation, attempt: Attempt(attempt), part: part(task) }
    };
    let table = [
        (with(1, 3, 1, 1), AcknowledgeResult::Unknown, "an older attempt"),
        (with(1, 3, 3, 1), AcknowledgeResult::Unknown, "a newer attempt"),
        (with(1, 2, 2, 1), AcknowledgeResult::Unknown, "an older generation"),
        (with(2, 3, 2, 1), AcknowledgeResult::Discarded, "another checkpoint"),
        (with(1, 3, 2, 4), AcknowledgeResult::Unknown, "there is no such task"),
        (with(1, 3, 2, 0), AcknowledgeResult::Unknown, "the broker is no task"),
        (with(1, 3, 2, 1), AcknowledgeResult::Accepted, "the first"),
        (with(1, 3, 2, 1), AcknowledgeResult::Duplicate, "it came twice"),
        (with(1, 3, 2, 2), AcknowledgeResult::Accepted, "the second"),
    ];
    for (ack, expected, why) in table {
        assert_eq!(registry.acknowledge(ack, &[], false), expected, "{why}");
    }
    assert!(matches!(ack(&mut registry, 3), AcknowledgeResult::Last(..)));
    assert_eq!(ack(&mut registry, 3), AcknowledgeResult::Duplicate, "completion is proposed once");
}

#[test]
fn the_planted_bug_takes_any_attempt() {
    let late = CheckpointAck { attempt: Attempt(1), ..ack_of(ONE, 1) };
    assert_eq!(one_pending().acknowledge(late, &[], true), AcknowledgeResult::Accepted);
}

#[test]
fn after_an_abort_acknowledgements_come_too_late() {
    let mut registry = one_pending();
    ack(&mut registry, 1);
    assert!(abort(&mut registry, 1, AbortReason::Expired).is_some());
    assert_eq!(abort(&mut registry, 1, AbortReason::Expired), None, "it is not pending any more");
    assert_eq!(ack(&mut registry, 2), AcknowledgeResult::Discarded);
    assert_eq!(
        registry.next_trigger_time(&SETTINGS),
        Some(at(4)),
        "an abort does not count for the pause"
    );
}

#[test]
fn while_completion_is_replicated_nothing_is_given_up_unless_it_is_refused() {
    let mut registry = one_pending();
    complete(&mut registry, 1);
    assert_eq!(abort(&mut registry, 1, AbortReason::Expired), None);
    assert_eq!(registry.next_trigger_time(&SETTINGS), None);
    let mut refused = registry.clone();
    assert!(abort(&mut refused, 1, AbortReason::Finalize).is_some());
    registry.complete(ONE, at(3));
    assert_eq!(registry.next_trigger_time(&SETTINGS), Some(at(4)));
}

#[test]
fn the_pause_counts_from_completion() {
    let mut registry = one_pending();
    complete(&mut registry, 1);
    registry.complete(ONE, at(9));
    assert_eq!(
        registry.next_trigger_time(&SETTINGS),
        Some(at(10)),
        "the interval is over, the pause is not"
    );
    assert_eq!(registry.reserve(&SETTINGS, at(9)), None);
}

#[test]
fn completion_of_something_else_changes_nothing() {
    let mut registry = one_pending();
    registry.complete(CheckpointId(7), at(3));
    assert_eq!(registry.next_trigger_time(&SETTINGS), None);
}

#[test]
fn a_new_generation_gives_up_what_is_pending_even_when_it_is_completing() {
    let mut registry = one_pending();
    complete(&mut registry, 1);
    assert_eq!(ids(&registry.restart(at(5))), [(1, AbortReason::Superseded)]);
    assert_eq!(ack(&mut registry, 1), AcknowledgeResult::Discarded);
    assert_eq!(registry.next_trigger_time(&SETTINGS), Some(at(7)));
    registry.complete(ONE, at(6));
    assert_eq!(registry.next_trigger_time(&SETTINGS), Some(at(7)), "it was given up before");
}

#[test]
fn a_refused_id_makes_room_for_the_next() {
    let mut registry = CheckpointRegistry::default();
    assert_eq!(registry.reserve(&SETTINGS, at(2)), Some(CheckpointRequest::Periodic));
    registry.on_reservation_refused();
    assert_eq!(registry.next_trigger_time(&SETTINGS), Some(at(2)));
}

#[test]
fn concurrent_checkpoints_are_limited() {
    let mut registry = three_pending();
    assert_eq!(registry.next_trigger_time(&THREE), None, "three are");
    assert!(abort(&mut registry, 2, AbortReason::Declined).is_some());
    assert_eq!(registry.next_trigger_time(&THREE), Some(at(8)), "from the last trigger");
}

#[test]
fn completion_subsumes_the_older_ones_and_no_newer_one() {
    let mut registry = three_pending();
    complete(&mut registry, 2);
    assert_eq!(ids(&registry.complete(CheckpointId(2), at(7))), [(1, AbortReason::Subsumed)]);
    assert_eq!(registry.acknowledge(ack_of(ONE, 1), &[], false), AcknowledgeResult::Discarded);
    complete(&mut registry, 3);
}

#[test]
fn requests_have_an_order() {
    let stop = CheckpointKind::StopWithSavepoint;
    let mut registry = CheckpointRegistry::default();
    registry.request_immediate();
    registry.request_immediate();
    assert!(registry.request_savepoint(stop, asker(1)));
    assert!(registry.request_savepoint(CheckpointKind::Savepoint, asker(2)));
    assert!(registry.request_savepoint(stop, asker(1)), "a retry");
    let mut order = Vec::new();
    for id in 1.. {
        let Some(request) = begin(&mut registry, &SETTINGS, id, 0) else { break };
        order.push(request);
        complete(&mut registry, id);
        registry.complete(CheckpointId(id), at(0));
    }
    let savepoint = CheckpointRequest::Savepoint(CheckpointKind::Savepoint, asker(2));
    assert_eq!(
        order,
        [CheckpointRequest::Savepoint(stop, asker(1)), savepoint, CheckpointRequest::Immediate]
    );
    assert_eq!(registry.next_trigger_time(&SETTINGS), Some(at(2)), "then by the interval");
}

#[test]
fn a_savepoint_begins_however_many_are_under_way_and_nothing_beside_it() {
    let mut registry = one_pending();
    registry.request_immediate();
    assert_eq!(registry.next_trigger_time(&SETTINGS), None, "who is hurried waits for room");
    assert!(registry.request_savepoint(CheckpointKind::Savepoint, asker(1)));
    let savepoint = CheckpointRequest::Savepoint(CheckpointKind::Savepoint, asker(1));
    assert_eq!(begin(&mut registry, &SETTINGS, 2, 2), Some(savepoint));
    assert_eq!(registry.next_trigger_time(&THREE), None, "though there is room");
    assert!(registry.request_savepoint(CheckpointKind::Savepoint, asker(1)), "it is under way");
    assert!(registry.request_savepoint(CheckpointKind::Savepoint, asker(2)));
    assert_eq!(registry.next_trigger_time(&THREE), None, "savepoints follow each other");
    complete(&mut registry, 2);
    assert_eq!(ids(&registry.complete(CheckpointId(2), at(3))), [(1, AbortReason::Subsumed)]);
    let next = CheckpointRequest::Savepoint(CheckpointKind::Savepoint, asker(2));
    assert_eq!(registry.reserve(&SETTINGS, at(3)), Some(next), "it needs no pause");
}

#[test]
fn the_request_queue_is_bounded() {
    let mut registry = CheckpointRegistry::default();
    let ask = |books: &mut CheckpointRegistry, n| {
        books.request_savepoint(CheckpointKind::Savepoint, asker(n))
    };
    assert!((0..1_000).all(|n| ask(&mut registry, n)));
    assert!(!ask(&mut registry, 1_000));
    assert!(ask(&mut registry, 999), "it waits already");
}

#[test]
fn the_outcome_of_a_savepoint_names_its_requester() {
    let mut registry = CheckpointRegistry::default();
    assert!(registry.request_savepoint(CheckpointKind::Savepoint, asker(1)));
    begin(&mut registry, &SETTINGS, 1, 0);
    (1..=2).for_each(|task| drop(ack(&mut registry, task)));
    let mut failed = registry.clone();
    assert!(
        matches!(ack(&mut registry, 3), AcknowledgeResult::Last(_, Some(who)) if who == asker(1))
    );
    let aborted = abort(&mut failed, 1, AbortReason::Io).unwrap();
    assert_eq!(aborted.requester, Some(asker(1)));
    assert!(!aborted.fails_job, "the job does not need it");
}

fn file(checkpoint: u32) -> FileRef {
    let (generation, attempt, task) = (Generation(3), Attempt(2), TaskId(1));
    let checkpoint = CheckpointId(checkpoint);
    let id = FileId::Snapshot { checkpoint, generation, attempt, task, number: 0 };
    FileRef { id, bytes: 10, checksum: 0, replicas: Replicas::one(0) }
}

fn part_with(task: u16, files: &[u32]) -> Arc<SnapshotHandle> {
    let files = files.iter().map(|checkpoint| file(*checkpoint)).collect();
    let stopped = Span::ZERO;
    Arc::new(SnapshotHandle {
        task: TaskId(task),
        state_size: 10,
        pause: stopped,
        inline: None,
        files,
    })
}

fn completed(checkpoint: u32, files: &[u32]) -> Arc<CompletedCheckpoint> {
    Arc::new(CompletedCheckpoint {
        checkpoint: CheckpointId(checkpoint),
        kind: CheckpointKind::Checkpoint,
        generation: Generation(3),
        attempt: Attempt(2),
        parts: [part_with(1, files)].into(),
        running_time: Span::ZERO,
    })
}

#[test]
fn a_part_may_share_files_that_are_needed_anyway() {
    let retained = [completed(4, &[3, 4])];
    let table: [(&[u32], AcknowledgeResult, &str); 5] = [
        (&[6], AcknowledgeResult::Accepted, "all anew"),
        (&[4, 6], AcknowledgeResult::Accepted, "a retained one's"),
        (&[3], AcknowledgeResult::Accepted, "a retained one's, written earlier"),
        (&[5], AcknowledgeResult::Accepted, "that of one that is under way, and acknowledged"),
        (&[2, 6], AcknowledgeResult::MissingBase, "nobody keeps it"),
    ];
    for (files, expected, why) in table {
        let mut registry = CheckpointRegistry::default();
        registry.restart(at(0));
        begin(&mut registry, &THREE, 5, 2);
        begin(&mut registry, &THREE, 6, 4);
        let ack_with =
            |checkpoint, part| CheckpointAck { part, ..ack_of(CheckpointId(checkpoint), 1) };
        registry.acknowledge(ack_with(5, part_with(1, &[5])), &retained, false);
        assert_eq!(
            registry.acknowledge(ack_with(6, part_with(1, files)), &retained, false),
            expected,
            "{why}"
        );
    }
}

#[test]
fn what_tasks_may_build_on_is_needed_while_they_are_at_work() {
    let mut registry = CheckpointRegistry::default();
    registry.restart(at(0));
    assert!(registry.reserve(&THREE, at(2)).is_some());
    let barrier =
        registry.begin(CheckpointId(5), &assignment(), Some(completed(4, &[3, 4])), at(2));
    assert_eq!(barrier.base, Some(CheckpointId(4)));
    let needed = |books: &CheckpointRegistry| {
        books
            .referenced_files(&[completed(6, &[6])])
            .iter()
            .map(|id| id.numbers().0)
            .collect::<Vec<_>>()
    };
    assert_eq!(needed(&registry), [3, 4, 6]);
    assert!(abort(&mut registry, 5, AbortReason::Expired).is_some());
    assert_eq!(needed(&registry), [6]);
}

#[test]
fn only_some_reasons_count_and_savepoints_never() {
    use AbortReason::{Async, Declined, Expired, Finalize, Io, Subsumed, Superseded};
    let plain = CheckpointKind::Checkpoint;
    for reason in [Expired, Declined, Io, Async] {
        assert!(failures::counts_as_failure(reason, plain), "{reason:?}");
        assert!(!failures::counts_as_failure(reason, CheckpointKind::Savepoint), "{reason:?}");
    }
    for reason in [Superseded, Subsumed, Finalize] {
        assert!(!failures::counts_as_failure(reason, plain), "{reason:?}");
    }
}

#[test]
fn consecutive_failures_are_tolerated_up_to_the_limit() {
    let mut failures = CheckpointFailureManager::default();
    let table = [
        (Err(1), false, "the first"),
        (Err(1), false, "it counts once"),
        (Err(2), false, "the second"),
        (Ok(3), false, "a success forgets both"),
        (Err(2), false, "it is older than the success"),
        (Err(4), false, "the first again"),
        (Err(5), false, "the second"),
        (Err(6), true, "one too many"),
        (Err(7), false, "counting begins anew"),
    ];
    for (step, fails, why) in table {
        let failed = match step {
            Ok(id) => {
                failures.on_success(CheckpointId(id));
                false
            }
            Err(id) => failures.on_failure(CheckpointId(id), Some(2)),
        };
        assert_eq!(failed, fails, "{why}");
    }
    assert!((8..100).all(|id| !failures.on_failure(CheckpointId(id), None)), "any number");
}

#[test]
fn what_fails_the_job() {
    let table = [
        (AbortReason::Expired, false, true, "none is tolerated"),
        (AbortReason::Finalize, false, false, "it says nothing about the job"),
        (AbortReason::Finalize, true, true, "the planted bug"),
    ];
    for (reason, any, fails, why) in table {
        let aborted = three_pending().abort(CheckpointId(2), reason, Some(0), any).unwrap();
        assert_eq!((aborted.fails_job, aborted.reason), (fails, reason), "{why}");
    }
    let mut registry = CheckpointRegistry::default();
    assert!(registry.request_savepoint(CheckpointKind::StopWithSavepoint, asker(1)));
    begin(&mut registry, &SETTINGS, 1, 0);
    let aborted = abort(&mut registry, 1, AbortReason::Expired).unwrap();
    assert!(aborted.fails_job, "sources stand still for it");
}

/// Checkpoint 2 is acknowledged but never completes; the next attempt also builds on checkpoint 1.
#[test]
fn a_planted_bug_keeps_the_older_of_two_increments() {
    for planted in [false, true] {
        let (base, mut registry) = (completed(1, &[1]), one_pending());
        registry.abort(ONE, AbortReason::Expired, None, false);
        if planted {
            registry.reuse_names();
        }
        let mut last = Vec::new();
        for (id, attempt) in [(2, 2), (3, 9)] {
            registry.restart(at(0));
            let request = registry.reserve(&SETTINGS, at(10));
            assert_eq!(request, Some(CheckpointRequest::Periodic));
            let generation = Generation(attempt);
            let attempt = Attempt(attempt);
            let assignment = Assignment { generation, attempt, ..assignment() };
            registry.begin(CheckpointId(id), &assignment, Some(base.clone()), at(10));
            let mut part = (*part_with(1, &[1, id])).clone();
            if let FileId::Snapshot { attempt: written_by, .. } = &mut part.files[1].id {
                *written_by = attempt;
            }
            let (checkpoint, part) = (CheckpointId(id), Arc::new(part));
            let ack = CheckpointAck { checkpoint, generation, attempt, part };
            let done = registry.acknowledge(ack, core::slice::from_ref(&base), false);
            assert_eq!(done, AcknowledgeResult::Accepted);
            last = registry.acknowledged_files().iter().map(|file| file.numbers().0).collect();
        }
        assert_eq!(last, if planted { [1, 2] } else { [1, 3] });
    }
}

#[test]
fn the_timer_of_flink_depends_on_the_kind_of_start() {
    // Tasks start running between seconds 1 and 4 of each 33; the last start is a rescaling.
    let first_ticks = |timer, pause, is_one_task| {
        let (interval, min_pause) = (Span::secs(10), Span::secs(pause));
        let settings = CheckpointSettings { timer, interval, min_pause, ..SETTINGS };
        let mut flink = FlinkTimer::default();
        [0, 33, 66, 99].map(|granted| {
            let (first, all) = (at(granted + 1), at(granted + 4));
            let first = if is_one_task { all } else { first };
            let start = TaskStart { first, all, goal_version: u32::from(granted == 99) };
            flink.on_start(&settings, start, || Span::secs(2).as_nanos());
            flink.next_tick().map_or(0, |tick| tick.nanos() / 1_000_000_000)
        })
    };
    assert_eq!(first_ticks(CheckpointTimer::Flink, 0, false), [4, 44, 74, 103]);
    assert_eq!(first_ticks(CheckpointTimer::Flink, 0, true), [4, 37, 77, 103]);
    assert_eq!(first_ticks(CheckpointTimer::Flink, 5, false), [9, 39, 79, 108]);
    assert_eq!(first_ticks(CheckpointTimer::FlinkAdaptive, 0, false), [4, 37, 70, 103]);
    assert_eq!(first_ticks(CheckpointTimer::FlinkRandom, 5, false), [11, 44, 77, 110]);
    assert_eq!(first_ticks(CheckpointTimer::FullInterval, 0, false), [0; 4]);
}

#[test]
fn triggers_of_flink_queue_up_behind_a_slow_checkpoint() {
    for (pause, expected) in [(0, [7, 7, 7, 8, 10]), (2, [9, 11, 13, 15, 17])] {
        let (timer, min_pause) = (CheckpointTimer::Flink, Span::secs(pause));
        let settings = CheckpointSettings { timer, min_pause, ..SETTINGS };
        let mut registry = CheckpointRegistry::default();
        let start = TaskStart { first: at(0), all: at(0), goal_version: 0 };
        registry.flink_timer.on_start(&settings, start, || 0);
        begin(&mut registry, &settings, 1, pause).unwrap();
        let mut now = 7;
        let triggers = [1, 2, 3, 4, 5].map(|id| {
            registry.complete(CheckpointId(id), at(now));
            now = now.max(registry.next_trigger_time(&settings).unwrap().nanos() / 1_000_000_000);
            begin(&mut registry, &settings, id + 1, now).unwrap();
            now
        });
        assert_eq!(triggers, expected);
    }
}
