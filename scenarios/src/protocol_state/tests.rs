use stormglass_api::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::{AbortReason, CheckpointStep, Suspicion};
use stormglass_cluster::raft::{Index, RaftPoint, ReplicaId, Term};
use stormglass_format::scenario::{ProtocolKind, Scenario};
use stormglass_sim::fault::Links;
use stormglass_sim::time::Span;
use stormglass_topologies::Registry;

use super::*;
use crate::outcome::recording::CheckpointEnd;

/// Number of tasks of the word count: two for each of its three components.
const TASKS: u16 = 6;
const LEADER: NodeId = NodeId::new(0, 1);
const OTHER: NodeId = NodeId::new(1, 1);

fn tracker() -> ProtocolTracker {
    let text = "name = 'x'\ninput = { rate = '1k/s', words = { count = 10 } }\n\
                topology = { name = 'word-count', parallelism = { count = 2 } }";
    let scenario = Scenario::parse(text, "x.toml").unwrap();
    let topology = scenario.topology(&Registry::default()).unwrap();
    assert_eq!(topology.tasks(), TASKS);
    ProtocolTracker::new(&topology, false)
}

/// Returns the worker of a task. Each task has its own.
fn worker(task: u16) -> NodeId {
    NodeId::new(10 + task, 2)
}

impl ProtocolTracker {
    fn observe(&mut self, observation: Observation) -> &mut Self {
        self.on_observation(Instant::ZERO, LEADER, &observation);
        self
    }
    fn observe_raft(&mut self, by: NodeId, point: RaftPoint) -> Phase {
        self.on_observation(Instant::ZERO, by, &Observation::Raft(point));
        self.phase_of(ProtocolKind::Leadership)
    }
    fn phase_of(&self, protocol: ProtocolKind) -> Phase {
        self.phases(Instant::ZERO, None).phase_of(protocol)
    }
    fn trigger(&mut self, checkpoint: u32) -> &mut Self {
        let (checkpoint, kind) = (CheckpointId(checkpoint), CheckpointKind::Checkpoint);
        self.observe(Observation::CheckpointTriggered { checkpoint, kind, generation: FIRST })
    }
    fn step(&mut self, step: CheckpointStep, task: u16, checkpoint: u32) -> &mut Self {
        let (task, checkpoint) = (TaskId(task), CheckpointId(checkpoint));
        self.observe(Observation::Stepped { step, task, generation: FIRST, checkpoint })
    }
    fn snapshot(&mut self, task: u16, checkpoint: u32) -> &mut Self {
        let (task, checkpoint) = (TaskId(task), CheckpointId(checkpoint));
        self.observe(Observation::Cut { task, generation: FIRST, checkpoint })
    }
    fn ack(&mut self, task: u16, checkpoint: u32) -> &mut Self {
        let (task, checkpoint, attempt) = (TaskId(task), CheckpointId(checkpoint), Attempt(1));
        self.observe(Observation::CheckpointAcked { checkpoint, task, attempt, bytes: 0 })
    }
    fn complete(&mut self, checkpoint: u32, kind: CheckpointKind) -> &mut Self {
        let (checkpoint, generation) = (CheckpointId(checkpoint), FIRST);
        self.observe(Observation::CheckpointCompleted { checkpoint, kind, generation, bytes: 0 })
    }
    fn grant(&mut self, generation: u32) -> &mut Self {
        let generation = Generation(generation);
        self.observe(Observation::Granted { generation, workers: TASKS, restore: None });
        for task in 1..=TASKS {
            let node = worker(task);
            self.observe(Observation::Assigned { generation, task: TaskId(task), node });
        }
        self
    }
    fn restored(&mut self, task: u16, generation: u32) -> &mut Self {
        let (task, generation, attempt) = (TaskId(task), Generation(generation), Attempt(1));
        self.observe(Observation::Restored { task, generation, attempt, checkpoint: None })
    }
    fn run(&mut self, generation: u32) -> &mut Self {
        self.observe(Observation::Running { generation: Generation(generation) })
    }
    fn suspect(&mut self, task: u16) -> &mut Self {
        let (node, reason) = (worker(task), Suspicion::HeartbeatTimeout);
        self.observe(Observation::Suspected { node, reason })
    }
}

const FIRST: Generation = Generation(1);

#[test]
fn phases_belong_to_one_protocol_each() {
    for protocol in ProtocolKind::ALL {
        assert!(Phase::ALL.iter().filter(|phase| phase.protocol() == *protocol).count() > 2);
        assert_eq!(ProtocolPhases::INITIAL.phase_of(*protocol).protocol(), *protocol);
    }
    assert_eq!(tracker().phases(Instant::ZERO, None), ProtocolPhases::INITIAL);
}

#[test]
fn a_checkpoint_goes_through_its_phases() {
    let mut tracker = tracker();
    let at = |tracker: &ProtocolTracker| tracker.phase_of(ProtocolKind::Checkpoint);
    assert_eq!(at(&tracker), Phase::BetweenCheckpoints);
    assert_eq!(at(tracker.trigger(7)), Phase::Triggered);
    assert_eq!(
        at(tracker.snapshot(1, 7).step(CheckpointStep::BarrierSent, 1, 7)),
        Phase::BarriersTravelling
    );
    assert_eq!(at(tracker.step(CheckpointStep::Aligning, 3, 7)), Phase::Aligning);
    assert_eq!(at(tracker.snapshot(2, 7)), Phase::Aligning, "another one still waits");
    assert_eq!(at(tracker.snapshot(3, 7)), Phase::BarriersTravelling);
    tracker.snapshot(4, 7).snapshot(5, 7).step(CheckpointStep::Uploading, 3, 7).ack(1, 7).ack(2, 7);
    assert_eq!(at(&tracker), Phase::BarriersTravelling, "task 6 has seen no barrier");
    assert_eq!(at(tracker.snapshot(6, 7)), Phase::Uploading);
    assert_eq!(at(tracker.ack(2, 7)), Phase::Uploading, "said twice");
    assert_eq!(at(tracker.ack(3, 7)), Phase::HalfAcknowledged);
    assert_eq!(at(tracker.ack(4, 7).ack(5, 7)), Phase::HalfAcknowledged);
    assert_eq!(at(tracker.ack(6, 7)), Phase::AllAcknowledged);
    assert_eq!(at(tracker.complete(7, CheckpointKind::Checkpoint)), Phase::CompletedNotNotified);
    assert_eq!(at(tracker.step(CheckpointStep::Notified, 5, 7)), Phase::CompletedNotNotified);
    assert_eq!(
        at(tracker.step(CheckpointStep::Notified, 6, 7)),
        Phase::BetweenCheckpoints,
        "all sinks"
    );
}

#[test]
fn a_checkpoint_that_is_given_up_is_under_way_no_more() {
    let (mut tracker, generation) = (tracker(), FIRST);
    let at = |tracker: &ProtocolTracker| tracker.phase_of(ProtocolKind::Checkpoint);
    tracker.trigger(7).snapshot(1, 7).trigger(8);
    assert_eq!(at(&tracker), Phase::Triggered, "the newest counts");
    let (checkpoint, reason) = (CheckpointId(8), AbortReason::Expired);
    tracker.observe(Observation::CheckpointAborted { checkpoint, generation, reason });
    assert_eq!(at(&tracker), Phase::BarriersTravelling);
    tracker.observe(Observation::Leads { term: Term(2) });
    assert_eq!(at(&tracker), Phase::BetweenCheckpoints, "a new leader knows nothing of it");
    tracker.trigger(9).snapshot(1, 9).grant(2);
    assert_eq!(at(&tracker), Phase::BetweenCheckpoints);
}

#[test]
fn a_savepoint_has_no_notification_phase() {
    let mut tracker = tracker();
    tracker.trigger(3);
    (1..=TASKS).for_each(|task| _ = tracker.snapshot(task, 3).ack(task, 3));
    // A new leader may commit the completion that its predecessor proposed.
    tracker.observe(Observation::Leads { term: Term(2) });
    assert_eq!(tracker.phase_of(ProtocolKind::Checkpoint), Phase::AllAcknowledged);
    tracker.complete(3, CheckpointKind::Savepoint);
    assert_eq!(tracker.phase_of(ProtocolKind::Checkpoint), Phase::BetweenCheckpoints);
}

#[test]
fn the_slowest_task_of_a_checkpoint_is_known() {
    let mut tracker = tracker();
    assert!(tracker.checkpoints.newest().is_none());
    tracker.trigger(1).snapshot(1, 1).snapshot(2, 1).snapshot(3, 1).ack(2, 1);
    let round = tracker.checkpoints.newest().unwrap();
    assert_eq!((round.last_barrier_holder(), round.slowest()), (Some(TaskId(4)), Some(TaskId(4))));
    assert_eq!(round.last_acknowledged(), Some(TaskId(2)));
    tracker.snapshot(6, 1).snapshot(4, 1).snapshot(5, 1);
    let round = tracker.checkpoints.newest().unwrap();
    assert_eq!((round.last_barrier_holder(), round.slowest()), (Some(TaskId(5)), Some(TaskId(1))));
    (1..=TASKS).for_each(|task| _ = tracker.ack(task, 1));
    assert_eq!(tracker.checkpoints.newest().unwrap().slowest(), None);
}

#[test]
fn sinks_are_between_pre_commit_and_commit() {
    let (mut tracker, records, generation) = (tracker(), 1, FIRST);
    let at = |tracker: &ProtocolTracker| tracker.phase_of(ProtocolKind::Sink);
    let pre = |task, checkpoint| {
        let (task, checkpoint) = (TaskId(task), CheckpointId(checkpoint));
        Observation::PreCommitted { task, generation, checkpoint, records }
    };
    let published = |task, checkpoint| {
        let (task, checkpoint) = (TaskId(task), CheckpointId(checkpoint));
        let commit = stormglass_api::ids::CommitNumber::WHOLE;
        Observation::Published { task, generation, checkpoint, records, commit }
    };
    assert_eq!(at(&tracker), Phase::SinksOpen);
    assert_eq!(at(tracker.observe(pre(5, 1)).observe(pre(6, 1))), Phase::PreCommitted);
    assert_eq!(tracker.transactions.last_pre_committed(), Some(TaskId(6)));
    assert_eq!(at(tracker.complete(1, CheckpointKind::Savepoint)), Phase::PreCommitted);
    assert_eq!(at(tracker.observe(pre(5, 2))), Phase::PreCommitted);
    assert_eq!(at(tracker.complete(1, CheckpointKind::Checkpoint)), Phase::Committing);
    assert_eq!(
        at(tracker.observe(pre(6, 1))),
        Phase::Committing,
        "a restarted sink system says it again"
    );
    assert_eq!(at(tracker.observe(published(5, 1))), Phase::Committing);
    assert_eq!(at(tracker.observe(published(6, 1))), Phase::PreCommitted);
    let (task, checkpoint) = (TaskId(5), Some(CheckpointId(2)));
    tracker.observe(Observation::TransactionAborted { task, generation, checkpoint, records });
    assert_eq!((at(&tracker), tracker.transactions.last_pre_committed()), (Phase::SinksOpen, None));
}

#[test]
fn an_outage_goes_through_its_phases() {
    let mut tracker = tracker();
    let at = |tracker: &ProtocolTracker| tracker.phase_of(ProtocolKind::Recovery);
    assert_eq!(at(tracker.grant(1)), Phase::Deployment);
    assert_eq!(tracker.generations.restoring_task(), Some(TaskId(1)));
    assert_eq!(at(tracker.run(1)), Phase::Running);
    assert_eq!(tracker.generations.restoring_task(), None, "it runs");
    tracker.on_fault(Instant::ZERO, &Fault::Crash { node: worker(3) });
    assert_eq!(at(&tracker), Phase::Detection);
    assert_eq!(at(tracker.suspect(3)), Phase::Rescheduling);
    assert_eq!(at(tracker.grant(2)), Phase::Restore);
    assert_eq!(at(tracker.run(1)), Phase::Restore, "an older generation runs");
    tracker.restored(1, 2).restored(2, 1).restored(3, 2);
    assert_eq!(
        tracker.generations.restoring_task(),
        Some(TaskId(2)),
        "that was an older generation's"
    );
    assert_eq!(at(tracker.suspect(2)), Phase::Rescheduling);
    assert_eq!(at(tracker.grant(3)), Phase::Restore);
    (1..=TASKS).for_each(|task| _ = tracker.restored(task, 3));
    assert_eq!(tracker.generations.restoring_task(), Some(TaskId(TASKS)), "it was the last");
    tracker.run(3);
    for (backlog, phase) in [
        (Some(Backlog::Replay), Phase::Replay),
        (Some(Backlog::Lag), Phase::CatchUp),
        (None, Phase::Running),
    ] {
        assert_eq!(tracker.phases(Instant::ZERO, backlog).phase_of(ProtocolKind::Recovery), phase);
    }
    assert_eq!(at(tracker.grant(4)), Phase::Rescale, "nobody had failed");
    assert_eq!(at(tracker.run(4)), Phase::Running);
    let checkpoint = CheckpointId(1);
    tracker.observe(Observation::Stopped { generation: Generation(4), checkpoint });
    assert_eq!(at(tracker.suspect(1)), Phase::JobEnded);
}

#[test]
fn detection_lasts_while_a_fault_silences_a_worker() {
    let duration = Span::secs(2);
    let pause = |node| Fault::Pause { node, duration };
    let machine = worker(2).machine;
    let slow = Fault::SlowDisk { machine, factor: 10, duration };
    for (fault, now, later) in [
        (pause(worker(2)), Phase::Detection, Phase::Running),
        (slow, Phase::Running, Phase::Running),
        (pause(LEADER), Phase::Running, Phase::Running),
        (Fault::CrashMachine { machine }, Phase::Detection, Phase::Detection),
        (Fault::Cut { links: Links::Of(machine), duration }, Phase::Detection, Phase::Running),
        (
            Fault::Cut { links: Links::From(LEADER.machine), duration },
            Phase::Running,
            Phase::Running,
        ),
    ] {
        let mut tracker = tracker();
        tracker.grant(1).run(1).on_fault(Instant::ZERO, &fault);
        assert_eq!(tracker.phase_of(ProtocolKind::Recovery), now, "{fault:?}");
        let healed = tracker.phases(Instant::ZERO + duration, None);
        assert_eq!(healed.phase_of(ProtocolKind::Recovery), later, "{fault:?}");
    }
}

#[test]
fn a_suspicion_dies_with_the_leader_that_had_it() {
    let mut tracker = tracker();
    tracker.grant(1).run(1).suspect(2).suspect(3);
    tracker.observe(Observation::Leads { term: Term(2) });
    assert_eq!(tracker.phase_of(ProtocolKind::Recovery), Phase::Running);
    assert_eq!(tracker.suspect(2).grant(2).phase_of(ProtocolKind::Recovery), Phase::Restore);
}

#[test]
fn leadership_goes_through_its_phases() {
    let mut tracker = tracker();
    let term = Term(1);
    assert_eq!(tracker.phase_of(ProtocolKind::Leadership), Phase::Election);
    assert_eq!(tracker.observe_raft(LEADER, RaftPoint::Campaigned { term }), Phase::Election);
    assert_eq!(tracker.leadership.candidate(), Some(LEADER));
    tracker.observe_raft(OTHER, RaftPoint::VoteGranted { term, to: ReplicaId(0) });
    assert_eq!(tracker.leadership.last_voter, Some(OTHER));
    assert_eq!(tracker.observe_raft(LEADER, RaftPoint::Elected { term }), Phase::ElectedNotServing);
    assert_eq!(tracker.leadership.new_leader(), Some(LEADER));
    tracker.observe(Observation::Leads { term });
    assert_eq!(tracker.phase_of(ProtocolKind::Leadership), Phase::Serving);
    assert_eq!(tracker.leadership.candidate(), None);

    let snapshot = RaftPoint::SnapshotSent { to: ReplicaId(1), index: Index(9) };
    assert_eq!(tracker.observe_raft(OTHER, snapshot), Phase::Serving, "it does not lead");
    assert_eq!(tracker.observe_raft(LEADER, snapshot), Phase::SendingSnapshot);
    let installed = RaftPoint::SnapshotInstalled { index: Index(9), term };
    assert_eq!(tracker.observe_raft(OTHER, installed), Phase::Serving);

    let member =
        |index, joint| RaftPoint::MembershipChanged { index: Index(index), voters: 3, joint };
    assert_eq!(tracker.observe_raft(LEADER, member(10, true)), Phase::MembershipChange);
    assert_eq!(tracker.observe_raft(LEADER, member(11, false)), Phase::Serving);
    assert_eq!(tracker.observe_raft(OTHER, member(10, true)), Phase::MembershipChange);
    assert_eq!(
        tracker.observe_raft(OTHER, RaftPoint::Truncated { from: Index(10) }),
        Phase::Serving
    );

    let begins = RaftPoint::TransferBegan { to: ReplicaId(1) };
    assert_eq!(tracker.observe_raft(LEADER, begins), Phase::Transferring);
    let appended = RaftPoint::Appended { index: Index(12), term, print: 0 };
    assert_eq!(tracker.observe_raft(OTHER, appended), Phase::Transferring);
    assert_eq!(tracker.observe_raft(LEADER, appended), Phase::Serving, "it was given up");
    assert_eq!(tracker.observe_raft(LEADER, RaftPoint::SteppedDown { term }), Phase::Election);
}

#[test]
fn a_dead_coordinator_neither_leads_nor_stands() {
    let mut tracker = tracker();
    tracker.observe(Observation::Leads { term: Term(1) });
    tracker.observe_raft(OTHER, RaftPoint::Campaigned { term: Term(2) });
    assert_eq!(tracker.phase_of(ProtocolKind::Leadership), Phase::Election);
    tracker.on_fault(Instant::ZERO, &Fault::Crash { node: OTHER });
    assert_eq!(tracker.phase_of(ProtocolKind::Leadership), Phase::Serving);
    tracker.on_fault(Instant::ZERO, &Fault::Crash { node: LEADER });
    assert_eq!(tracker.phase_of(ProtocolKind::Leadership), Phase::Election);
}

#[test]
fn checkpoint_steps_are_recorded_per_task() {
    let at = |millis| Instant::ZERO + Span::millis(millis);
    let mut protocols = tracker();
    protocols.checkpoints.start_recording();
    let (generation, checkpoint, kind) =
        (Generation(1), CheckpointId(4), CheckpointKind::Checkpoint);
    let (task, attempt) = (TaskId(2), Attempt(1));
    let aborted = CheckpointId(5);
    let history = [
        (10, Observation::CheckpointTriggered { checkpoint, kind, generation }),
        (11, Observation::Stepped { step: CheckpointStep::Aligning, task, generation, checkpoint }),
        (12, Observation::Cut { task, generation, checkpoint }),
        (13, Observation::Cut { task: TaskId(1), generation, checkpoint }),
        (14, Observation::CheckpointAcked { checkpoint, task, attempt, bytes: 9 }),
        (15, Observation::CheckpointTriggered { checkpoint: aborted, kind, generation }),
        (16, Observation::CheckpointCompleted { checkpoint, kind, generation, bytes: 9 }),
        (
            17,
            Observation::CheckpointAborted {
                checkpoint: aborted,
                generation,
                reason: AbortReason::Io,
            },
        ),
        // A new coordinator reports the completion again.
        (18, Observation::CheckpointCompleted { checkpoint, kind, generation, bytes: 9 }),
    ];
    for (millis, observation) in history {
        protocols.on_observation(at(millis), LEADER, &observation);
    }
    let checkpoints = protocols.checkpoints.recorded();
    assert_eq!(checkpoints[0].end, Some((at(16), CheckpointEnd::Completed { bytes: 9 })));
    assert_eq!(checkpoints[1].end, Some((at(17), CheckpointEnd::Aborted(AbortReason::Io))));
    let [first, second] = checkpoints[0].parts[..] else { panic!("two tasks took part") };
    assert_eq!((first.task, first.snapshot, first.acked), (TaskId(1), Some(at(13)), None));
    assert_eq!((second.aligning, second.snapshot), (Some(at(11)), Some(at(12))));
    assert_eq!((second.acked, second.bytes, second.barriers_sent), (Some(at(14)), 9, None));
}
