//! The checkers that look at the world: restarts, silent workers, files, memory, tasks without
//! work.

use std::sync::Arc;

use stormglass_engine::coordinator::restart::RestartStrategy;
use stormglass_engine::model::ids::{CheckpointId, Generation, Partition, TaskId};
use stormglass_engine::observation::files::FileEvent;
use stormglass_engine::observation::input::InputEvent;
use stormglass_engine::observation::{
    AbortReason, Call, CheckpointStep, Observation as O, OperationId, Suspicion,
};
use stormglass_engine::raft::{Index, RaftPoint, Term};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::mini::Mini;
use super::{conditions, gone, topologies};
use crate::checkers::Checkers;
use crate::checkers::checker::{Conditions, FreeTask, Look, ReplicaLook};
use crate::checkers::checkpoints::files::FileLook;
use crate::checkers::finding::{ClusterFinding, Finding, Invariant};

const LEADER: NodeId = NodeId::new(0, 9);
const CLIENT: NodeId = NodeId::new(40, 1);
const WORKER: NodeId = NodeId::new(7, 2);
const STORE: NodeId = NodeId::new(20, 7);

/// A history, by seconds, and looks at the world in between.
struct History {
    checkers: Checkers,
    now: Instant,
    disturbed: SortedMap<NodeId, Instant>,
    quorum_since: Instant,
}

fn start() -> History {
    start_with(|run| run)
}

fn start_with(change: impl FnOnce(Conditions) -> Conditions) -> History {
    let mini = Mini::new(topologies::word_count(), topologies::log(1, 1), 1);
    let run = change(Conditions { requests: Vec::new(), ..conditions(&mini) });
    let (disturbed, quorum_since) = (SortedMap::new(), Instant::ZERO);
    History { checkers: Checkers::new(&run), now: Instant::ZERO, disturbed, quorum_since }
}

impl History {
    fn see(&mut self, node: NodeId, what: O) -> &mut Self {
        self.checkers.observed(self.now, node, &what);
        self
    }

    /// Time passes, and nothing happens.
    fn rest(&mut self, seconds: u64) -> &mut Self {
        self.look(seconds, |_| {})
    }

    /// The same, while somebody looks every 100 ms.
    fn look(&mut self, seconds: u64, change: impl Fn(&mut Look<'_>)) -> &mut Self {
        for _ in 0..seconds * 10 {
            self.now += Span::millis(100);
            let calm = self.disturbed.values().copied().max().unwrap_or(Instant::ZERO);
            let mut look = Look {
                now: self.now,
                disturbed: &self.disturbed,
                quorum_since: self.quorum_since,
                stores_calm_since: calm,
                all_calm_since: calm,
                idle_stores: Vec::new(),
                uploads: Vec::new(),
                trees: Vec::new(),
                executed: 0,
                stalled: 0,
                free: Vec::new(),
                tables: Vec::new(),
                outsider: None,
                memberships: Vec::new(),
                in_sync: Vec::new(),
                files: Vec::new(),
                files_kept: 0,
            };
            change(&mut look);
            self.checkers.looked(&look);
        }
        self
    }

    fn grant(&mut self, generation: u32, workers: u16) -> &mut Self {
        let generation = Generation(generation);
        self.see(LEADER, O::Granted { generation, workers, restore: None });
        self.see(LEADER, O::Assigned { generation, task: TaskId(1), node: WORKER })
    }

    fn found(&self) -> Vec<Invariant> {
        self.checkers.violations().iter().map(|violation| violation.invariant()).collect()
    }
}

fn heard() -> O {
    O::Heard { node: WORKER, generation: Generation(1), dismissed: Generation(0) }
}

fn ask(number: u32) -> O {
    O::Invoked { operation: OperationId { client: CLIENT, number }, key: 1, call: Call::Read }
}

#[test]
fn a_majority_that_can_commit_does() {
    let committed = |index| O::Raft(RaftPoint::Committed { index: Index(index), term: Term(1) });
    assert_eq!(start().rest(1).see(CLIENT, ask(1)).rest(9).found(), [Invariant::Available]);
    // Nobody wants anything, or something is committed all the time.
    assert_eq!(start().rest(9).found(), []);
    let mut busy = start();
    busy.rest(1).see(CLIENT, ask(1));
    (1..9).for_each(|index| _ = busy.see(LEADER, committed(index)).rest(1));
    // No log has these entries, which is another matter.
    assert!(!busy.found().contains(&Invariant::Available));
    // The same entry again is no progress.
    (1..9).for_each(|_| _ = busy.see(LEADER, committed(8)).rest(1));
    assert!(busy.found().contains(&Invariant::Available));
    // Without a majority nothing can be committed; a client that was struck may have given up.
    let mut few = start();
    few.quorum_since = Instant::FAR;
    assert_eq!(few.rest(1).see(CLIENT, ask(1)).rest(9).found(), []);
    let mut struck = start();
    struck.rest(1).see(CLIENT, ask(1)).disturbed.insert(CLIENT, Instant(2_000_000_000));
    assert_eq!(struck.rest(9).found(), []);
}

#[test]
fn a_coordinator_uses_the_newest_membership_in_its_log() {
    let (index, term) = (Index(1), Term(1));
    let found = |used: (u16, bool)| {
        let mut history = start();
        history.see(LEADER, O::Raft(RaftPoint::Appended { index, term, print: 0 }));
        let changed = RaftPoint::MembershipChanged { index, voters: 2, joint: false };
        history.see(LEADER, O::Raft(changed));
        history.look(1, |look| look.memberships.push((LEADER, used))).found().first().copied()
    };
    assert_eq!(found((2, false)), None);
    assert_eq!(found((1, false)), Some(Invariant::OneChange));
    assert_eq!(found((2, true)), Some(Invariant::OneChange));
}

#[test]
fn a_replica_in_sync_has_what_is_committed() {
    let partition = Partition(0);
    let found = |epoch, kept| {
        let replica = ReplicaLook { partition, epoch, broker: STORE, kept };
        let mut history = start();
        history.see(WORKER, O::Input(InputEvent::Committed { partition, epoch: 2, end: 9 }));
        history.look(1, |look| look.in_sync.push(replica)).found().first().copied()
    };
    assert_eq!([found(2, 9), found(2, 8)], [None, Some(Invariant::CommittedRecords)]);
    assert_eq!(found(1, 8), None, "a deposed leader does not say who can take over");
}

#[test]
fn a_restart_has_a_reason() {
    let in_vain = [Invariant::NoNeedlessRestart];
    assert_eq!(start().grant(1, 2).grant(2, 2).found(), in_vain);
    assert_eq!(start().grant(1, 2).grant(2, 1).found(), in_vain);
    assert_eq!(start().grant(1, 2).grant(2, 3).found(), []);
    let suspected = O::Suspected { node: WORKER, reason: Suspicion::ConnectionLost };
    assert_eq!(start().grant(1, 2).see(LEADER, suspected).grant(2, 2).found(), []);
    // A reason is good for one restart, and a request for one after it was made.
    assert_eq!(start().grant(1, 2).see(LEADER, suspected).grant(2, 2).grant(3, 2).found(), in_vain);
    let asked = |run| Conditions { requests: vec![Instant(1_500_000_000)], ..run };
    assert_eq!(start_with(asked).grant(1, 2).rest(1).grant(2, 2).found(), in_vain);
    assert_eq!(start_with(asked).grant(1, 2).rest(2).grant(2, 2).found(), []);
    assert_eq!(start_with(asked).grant(1, 2).rest(2).grant(2, 2).grant(3, 2).found(), in_vain);
}

/// A history of a job with a restart strategy: seconds, and what happens then.
fn restarts(strategy: RestartStrategy, story: &[(u64, O)]) -> Vec<Invariant> {
    let mut history =
        start_with(|run| super::with(run, |scenario| scenario.restart_strategy = Some(strategy)));
    history.grant(1, 2);
    let mut generation = 1;
    for (second, what) in story {
        history.now = Instant(second * 1_000_000_000);
        if let O::Granted { .. } = what {
            generation += 1;
            history.grant(generation, 2);
        } else {
            history.see(LEADER, *what);
        }
    }
    history.found()
}

#[test]
fn a_job_that_has_failed_follows_its_strategy() {
    let wrong = [Invariant::RestartStrategy];
    let lost = O::Suspected { node: WORKER, reason: Suspicion::ConnectionLost };
    let counted = |seconds: Option<u64>| O::FailureCounted {
        generation: Generation(1),
        delay: seconds.map(Span::secs),
    };
    let granted = O::Granted { generation: Generation(0), workers: 2, restore: None };
    let leads = O::Leads { term: Term(2) };
    let fixed = RestartStrategy::FixedDelay { attempts: 1, delay: Span::secs(3) };
    let once = [(10, lost), (10, counted(Some(3))), (13, granted)];
    let then = |rest: &[(u64, O)]| [&once[..], rest].concat();
    assert_eq!(restarts(fixed, &once), []);
    assert_eq!(restarts(fixed, &[once[0], once[1], (12, granted)]), wrong, "too early");
    assert_eq!(restarts(fixed, &[once[0], (10, counted(Some(2)))]), wrong, "another delay");
    assert_eq!(restarts(fixed, &[once[0], (10, counted(None))]), wrong, "it gives up early");
    assert_eq!(restarts(fixed, &then(&[(20, lost), (20, counted(None))])), []);
    // A new leader counts on, and so does the checker.
    let again = then(&[(15, leads), (20, lost), (20, counted(Some(3)))]);
    assert_eq!(restarts(fixed, &again), wrong, "one restart too many");

    let rate = RestartStrategy::FailureRate {
        max_failures_per_interval: 1,
        failure_rate_interval: Span::secs(60),
        delay: Span::secs(3),
    };
    assert_eq!(restarts(rate, &then(&[(60, lost), (60, counted(Some(3)))])), wrong);
    assert_eq!(restarts(rate, &then(&[(80, lost), (80, counted(None))])), wrong);
    // Nobody can tell exactly when a failure was decided on.
    for delay in [None, Some(3)] {
        assert_eq!(restarts(rate, &then(&[(70, lost), (70, counted(delay))])), []);
    }

    let growing = RestartStrategy::ExponentialDelay {
        initial_backoff: Span::secs(3),
        max_backoff: Span::secs(60),
        backoff_multiplier: 2.0,
        jitter_factor: 0.1,
        reset_backoff_threshold: Span::secs(60),
        attempts_before_reset_backoff: Some(2),
    };
    let second = |at, delay| restarts(growing, &then(&[(at, lost), (at, counted(delay))]));
    assert_eq!(second(20, Some(6)), []);
    assert_eq!(second(20, Some(3)), wrong, "it begins anew too early");
    assert_eq!(second(20, Some(7)), wrong, "more than the jitter");
    assert_eq!(second(80, Some(3)), []);
    assert_eq!(second(80, Some(6)), wrong, "it does not begin anew");
    let third = |delay| {
        let story = [(20, lost), (20, counted(Some(6))), (26, granted), (40, lost)];
        restarts(growing, &[&then(&story)[..], &[(40, counted(delay))]].concat())
    };
    assert_eq!(third(None), []);
    assert_eq!(third(Some(12)), wrong);
}

#[test]
fn a_silent_worker_is_suspected() {
    let leads = O::Leads { term: Term(1) };
    let mut silent = start();
    silent.see(LEADER, leads).grant(1, 1).rest(3).see(LEADER, heard()).rest(7);
    assert_eq!(silent.found(), []);
    assert_eq!(silent.rest(1).found(), [Invariant::Detection]);
    // Nobody listens without a leader.
    let mut leaderless = start();
    let steps_down = O::Raft(RaftPoint::SteppedDown { term: Term(1) });
    leaderless.see(LEADER, leads).grant(1, 1).see(LEADER, steps_down).rest(60);
    assert_eq!(leaderless.found(), []);
    // Another leader gives it time to be heard.
    let mut inherited = start();
    inherited.see(LEADER, leads).grant(1, 1).rest(3).see(LEADER, leads).rest(14);
    assert_eq!(inherited.found(), []);
    assert_eq!(inherited.rest(1).found(), [Invariant::Detection]);
    let suspected = O::Suspected { node: WORKER, reason: Suspicion::HeartbeatTimeout };
    assert_eq!(start().see(LEADER, leads).grant(1, 1).see(LEADER, suspected).rest(20).found(), []);
    // A coordinator that was struck needs time itself.
    let mut struck = start();
    struck.disturbed.insert(LEADER, Instant(10_000_000_000));
    assert_eq!(struck.see(LEADER, leads).grant(1, 1).rest(16).found(), []);
}

#[test]
fn a_worker_never_goes_back_to_an_old_leader() {
    let follows = |term| O::Follows { term: Term(term) };
    let mut worker = start();
    worker.see(WORKER, follows(2)).see(WORKER, follows(3)).see(WORKER, follows(3));
    assert_eq!(worker.found(), []);
    assert_eq!(worker.see(WORKER, follows(2)).found(), [Invariant::Fencing]);
    // Another life of it knows nothing.
    let started = O::WorkerStarted { node: WORKER, incarnation: 2 };
    let mut again = start();
    again.see(WORKER, follows(3)).see(WORKER, started).see(WORKER, follows(2));
    assert_eq!(again.found(), []);
}

#[test]
fn who_reads_state_is_not_suspected() {
    let restoring = O::Restoring { node: WORKER };
    let late = O::Suspected { node: WORKER, reason: Suspicion::DeployTimeout };
    let after = |seconds| start().see(LEADER, restoring).rest(seconds).see(LEADER, late).found();
    assert_eq!(after(9), [Invariant::FairSuspicion]);
    assert_eq!(after(10), []);
    assert_eq!(start().rest(1).see(LEADER, late).found(), []);
}

#[test]
fn tasks_work_while_others_wait() {
    let running = O::Running { generation: Generation(1) };
    let waits = |look: &mut Look<'_>| look.stalled = 7;
    let works = |look: &mut Look<'_>| (look.stalled, look.executed) = (7, look.now.nanos());
    assert_eq!(start().see(LEADER, running).look(20, waits).found(), [Invariant::NoStall]);
    assert_eq!(start().see(LEADER, running).look(20, works).found(), []);
    assert_eq!(start().see(LEADER, running).rest(20).found(), []);
    assert_eq!(start().look(20, waits).found(), []);
    let mut struck = start();
    struck.disturbed.insert(WORKER, Instant(15_000_000_000));
    assert_eq!(struck.see(LEADER, running).look(20, waits).found(), []);
}

#[test]
fn each_task_that_can_work_does() {
    let running = O::Running { generation: Generation(1) };
    let task = TaskId(2);
    let free = |executed: fn(Instant) -> u64| {
        move |look: &mut Look<'_>| {
            let calm_since = look.calm_since(WORKER);
            let executed = executed(look.now);
            look.free = vec![FreeTask { task, node: WORKER, executed, calm_since }];
        }
    };
    let idle = free(|_| 7);
    let mut found = start();
    found.see(WORKER, running).look(3, idle);
    assert_eq!(found.found(), [Invariant::NoStall]);
    let Finding::Cluster { process: WORKER, what } = &found.checkers.violations()[0].finding else {
        panic!("it names the worker")
    };
    assert!(matches!(what, ClusterFinding::TaskIdle { task: TaskId(2), .. }), "{what:?}");
    // It executes something, has no input for a moment, or was not started.
    assert_eq!(start().see(WORKER, running).look(9, free(Instant::nanos)).found(), []);
    assert_eq!(start().see(WORKER, running).look(1, idle).rest(1).look(1, idle).found(), []);
    assert_eq!(start().look(9, idle).found(), []);
    // A fault holds its worker.
    let mut struck = start();
    struck.disturbed.insert(WORKER, Instant(8_000_000_000));
    assert_eq!(struck.see(WORKER, running).look(9, idle).found(), []);
    // It waits for barriers, until the checkpoint is given up.
    let (generation, checkpoint) = (Generation(1), CheckpointId(1));
    let aligning = O::Stepped { step: CheckpointStep::Aligning, task, generation, checkpoint };
    let mut waits = start();
    assert_eq!(waits.see(WORKER, running).see(WORKER, aligning).look(9, idle).found(), []);
    let reason = AbortReason::Expired;
    let aborted = O::CheckpointAborted { checkpoint, generation, reason };
    assert_eq!(waits.see(LEADER, aborted).look(3, idle).found(), [Invariant::NoStall]);
}

#[test]
fn only_workers_of_members_have_tasks() {
    let with = |outsider| move |look: &mut Look<'_>| look.outsider = outsider;
    assert_eq!(start().look(1, with(None)).found(), []);
    let found = start().look(1, with(Some((Generation(2), WORKER)))).found();
    assert_eq!(found, [Invariant::OnlyMembers]);
}

#[test]
fn an_idle_store_holds_no_memory() {
    let holds = |bytes| move |look: &mut Look<'_>| look.idle_stores = vec![(STORE, bytes)];
    assert_eq!(start().look(1, holds(0)).found(), []);
    assert_eq!(start().look(1, holds(1)).found(), [Invariant::MemoryReleased]);
}

#[test]
fn files_of_checkpoints_stay() {
    let (checkpoint, task) = (CheckpointId(4), TaskId(1));
    let find = |file: FileLook| {
        let mut history = start();
        history.checkers.looked_at(&file);
        history.found()
    };
    let lost = [Invariant::DurableFiles];
    assert_eq!(find(FileLook::NotDurable(checkpoint, task, STORE)), lost);
    assert_eq!(find(FileLook::Missing(checkpoint, task, STORE)), lost);
    assert_eq!(find(FileLook::Gone(gone(4, &[0, 1], &[0]))), lost);
    assert_eq!(find(FileLook::Gone(gone(4, &[0, 1], &[0, 1]))), []);
    assert_eq!(find(FileLook::Short(checkpoint, task)), []);
}

#[test]
fn a_damaged_replica_is_replaced() {
    let (checkpoint, task) = (CheckpointId(4), TaskId(1));
    let flawed = O::Files(FileEvent::Flawed { store: STORE, checkpoint, task });
    let short = Arc::new(move |look: &mut Look<'_>| {
        look.files = vec![FileLook::Short(checkpoint, task)];
    });
    let mut history = start();
    history.look(9, *short);
    assert_eq!(history.found(), [], "nobody can know of it yet");
    history.see(LEADER, flawed).rest(1).look(9, *short);
    assert_eq!(history.found(), [], "it was replaced");
    history.see(LEADER, flawed).look(9, *short);
    assert_eq!(history.found(), [Invariant::DurableFiles]);
    let found = &history.checkers.violations()[0].finding;
    assert!(matches!(found, Finding::Cluster { process: STORE, .. }), "{found:?}");
}

#[test]
fn a_loss_that_nobody_reports_is_noticed() {
    let (checkpoint, task) = (CheckpointId(4), TaskId(1));
    let short = move |look: &mut Look<'_>| {
        look.files = vec![FileLook::Short(checkpoint, task)];
        look.files_kept = 2;
    };
    let leads = O::Leads { term: Term(1) };
    // Replicas are verified after 10 s, one every 500 ms, and again if that fails.
    assert_eq!(start().see(LEADER, leads).look(21, short).found(), []);
    assert_eq!(start().see(LEADER, leads).look(22, short).found(), [Invariant::DurableFiles]);
    let replaced = start().see(LEADER, leads).look(21, short).rest(1).look(21, short).found();
    assert_eq!(replaced, []);
    // Another leader begins anew, and nobody can mend anything without stores.
    assert_eq!(
        start().see(LEADER, leads).look(9, short).see(LEADER, leads).look(21, short).found(),
        []
    );
    let mut struck = start();
    struck.disturbed.insert(STORE, Instant(5_000_000_000));
    assert_eq!(struck.see(LEADER, leads).look(26, short).found(), []);
}
