//! Tests of the leader and detection metrics, with handwritten histories.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::observation::{Observation as O, OperationId, RegisterOp, Suspicion};
use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_sim::fault::{Fault, Impairment, Links};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;
use stormglass_sim::watch::Stamp;

use super::Metrics;
use super::detection::DetectionMetrics;
use super::leaders::LeaderMetrics;
use crate::checkers::tests::with_settings;
use crate::outcome::LeaderFacts;
use crate::protocol_state::{LeaderTracker, ProtocolTracker};

const A: NodeId = NodeId::new(0, 1);
const B: NodeId = NodeId::new(1, 1);
const WORKER: NodeId = NodeId::new(5, 2);

fn second(at: u64) -> Instant {
    Instant::ZERO + Span::secs(at)
}
fn stamp(at: u64, node: NodeId) -> Stamp {
    Stamp { time: second(at), node, incarnation: 1, event: at }
}
fn elected(term: u32) -> O {
    O::Raft(RaftPoint::Elected { term: Term(term) })
}
fn committed(index: u64, term: u32) -> O {
    O::Raft(RaftPoint::Committed { index: Index(index), term: Term(term) })
}
fn leads(term: u32) -> O {
    O::Leads { term: Term(term) }
}

/// Leader metrics and the leader tracker that they depend on.
#[derive(Default)]
struct Measured(LeaderMetrics, LeaderTracker);

impl Measured {
    fn on_observation(&mut self, at: Stamp, observation: &O) {
        match *observation {
            O::Raft(point) => self.1.on_raft_event(at.node, point),
            _ => self.1.on_observation(at.node, observation),
        }
        self.0.on_observation(at, observation, &self.1);
    }
    fn on_fault(&mut self, now: Instant, fault: &Fault) {
        self.0.on_fault(now, fault, &self.1);
    }
    fn facts(&self) -> LeaderFacts {
        self.0.facts(&self.1)
    }
}

/// Returns metrics in which A leads term 1 and has committed.
fn with_leader() -> Measured {
    let mut leaders = Measured::default();
    for (at, observation) in [(1, elected(1)), (2, committed(1, 1)), (3, leads(1))] {
        leaders.on_observation(stamp(at, A), &observation);
    }
    leaders
}

#[test]
fn a_leader_is_lost_until_the_next_one_commits() {
    let mut leaders = with_leader();
    assert_eq!((leaders.facts().elections, leaders.facts().changes), (1, 0));
    leaders.on_fault(second(10), &Fault::Crash { node: B });
    leaders.on_fault(second(11), &Fault::Crash { node: A });
    // Neither a follower's commit nor the election ends the leaderless time.
    for (at, observation) in
        [(13, elected(2)), (14, committed(2, 2)), (15, leads(2)), (16, leads(2))]
    {
        leaders.on_observation(stamp(at, A), &committed(9, 7));
        leaders.on_observation(stamp(at, B), &observation);
    }
    let facts = leaders.facts();
    assert_eq!((facts.elections, facts.changes), (2, 1));
    assert_eq!((facts.leaderless.count, facts.leaderless.max), (1, Span::secs(3)));
}

#[test]
fn a_leader_that_commits_again_was_not_lost() {
    let mut leaders = with_leader();
    leaders.on_fault(second(10), &Fault::Pause { node: A, duration: Span::secs(1) });
    leaders.on_observation(stamp(12, A), &committed(2, 1));
    leaders.on_observation(stamp(20, A), &O::Raft(RaftPoint::SteppedDown { term: Term(1) }));
    leaders.on_observation(stamp(22, B), &elected(2));
    leaders.on_observation(stamp(23, B), &committed(3, 2));
    let lost = leaders.facts().leaderless;
    assert_eq!((lost.count, lost.max), (1, Span::secs(3)));
}

#[test]
fn every_way_to_lose_a_leader_counts() {
    let duration = Span::secs(9);
    let two_ways = Fault::Cut { links: Links::Of(B.machine), duration };
    let one_way = Fault::Cut { links: Links::one(A.machine, B.machine), duration };
    let power = Fault::CrashMachine { machine: A.machine };
    for (fault, due) in [(two_ways, 4), (one_way, 4), (power, 4), (Fault::Start { node: A }, 2)] {
        let mut leaders = with_leader();
        leaders.on_fault(second(10), &fault);
        leaders.on_observation(stamp(12, B), &elected(2));
        leaders.on_observation(stamp(14, B), &committed(2, 2));
        assert_eq!(leaders.facts().leaderless.max, Span::secs(due), "{fault:?}");
    }
}

#[test]
fn operations_are_counted_once() {
    let mut leaders = Measured::default();
    for number in 1..=3 {
        let operation = OperationId { client: B, number };
        leaders
            .on_observation(stamp(1, B), &O::Invoked { operation, key: 0, call: RegisterOp::Read });
        for at in [4, 6] {
            if number < 3 {
                leaders.on_observation(stamp(at, B), &O::Responded { operation, value: 0 });
            }
        }
    }
    let facts = leaders.facts();
    assert_eq!((facts.operations, facts.answered), (3, 2));
    assert_eq!((facts.response.count, facts.response.max), (2, Span::secs(3)));
}

/// Returns metrics with one worker that participates in generation 1.
fn with_worker() -> DetectionMetrics {
    let mut detection = DetectionMetrics::default();
    detection.on_observation(stamp(1, WORKER), &O::WorkerStarted { node: WORKER, incarnation: 1 });
    detection.on_observation(stamp(2, A), &granted(1));
    detection
}
fn granted(generation: u32) -> O {
    O::Granted { generation: Generation(generation), workers: 1, restore: None }
}
/// Lets A suspect the worker. Returns the number of suspicions, the number of false ones, and the
/// maximum delay.
fn suspect(detection: DetectionMetrics, at: u64, reason: Suspicion) -> (u64, u64, Span) {
    suspect_dead(detection, at, reason, None)
}
/// Like `suspect`, for a worker that the simulator knows to have crashed at `died`.
fn suspect_dead(
    mut detection: DetectionMetrics,
    at: u64,
    reason: Suspicion,
    died: Option<u64>,
) -> (u64, u64, Span) {
    detection.on_observation(stamp(at, A), &O::Suspected { node: WORKER, reason });
    detection.classify(|_| died.map(second));
    let facts = detection.facts();
    assert_eq!(facts.wrong + facts.delay.count, facts.suspicions);
    (facts.suspicions, facts.wrong, facts.delay.max)
}
const SILENT: Suspicion = Suspicion::HeartbeatTimeout;

#[test]
fn suspecting_a_live_worker_is_wrong() {
    assert_eq!(suspect(with_worker(), 10, SILENT), (1, 1, Span::ZERO));
    let mut other = with_worker();
    other.on_fault(second(9), &Fault::Crash { node: NodeId::new(5, 3) });
    other.on_fault(second(9), &Fault::CrashMachine { machine: B.machine });
    assert_eq!(suspect(other, 10, Suspicion::ConnectionLost), (1, 1, Span::ZERO));
}

#[test]
fn suspecting_a_dead_worker_is_right() {
    let deaths = [Fault::Crash { node: WORKER }, Fault::CrashMachine { machine: WORKER.machine }];
    for death in deaths {
        let mut dead = with_worker();
        dead.on_fault(second(7), &death);
        assert_eq!(suspect(dead.clone(), 10, SILENT), (1, 0, Span::secs(3)));
        // The new incarnation is not the one that participated in the generation.
        dead.on_observation(stamp(8, WORKER), &O::WorkerStarted { node: WORKER, incarnation: 2 });
        assert_eq!(suspect(dead.clone(), 10, Suspicion::Reincarnated), (1, 0, Span::secs(3)));
        dead.on_observation(stamp(11, A), &granted(2));
        assert_eq!(suspect(dead, 12, SILENT), (1, 1, Span::ZERO));
    }
    let mut failed = with_worker();
    let (task, generation) = (TaskId(1), Generation(1));
    failed.on_observation(stamp(7, WORKER), &O::TaskFailed { task, generation });
    assert_eq!(suspect(failed, 8, SILENT), (1, 0, Span::secs(1)));
    let mut left = with_worker();
    left.on_observation(stamp(7, WORKER), &O::ZombieExit { node: WORKER, generation });
    assert_eq!(suspect(left, 9, SILENT), (1, 0, Span::secs(2)));
}

#[test]
fn suspecting_a_paused_or_cut_off_worker_is_right() {
    let duration = Span::secs(6);
    let mut paused = with_worker();
    paused.on_fault(second(5), &Fault::Pause { node: WORKER, duration });
    assert_eq!(suspect(paused.clone(), 10, SILENT), (1, 0, Span::secs(5)));
    assert_eq!(suspect(paused, 11, SILENT), (1, 1, Span::ZERO));
    assert_eq!(suspect_dead(with_worker(), 40, SILENT, Some(38)), (1, 0, Span::secs(2)));
    assert_eq!(suspect_dead(with_worker(), 40, SILENT, Some(41)), (1, 1, Span::ZERO));
    let mut clogged = with_worker();
    let links = Links::From(WORKER.machine);
    clogged.on_fault(second(5), &Fault::Impair { links, impairment: Impairment::clog(), duration });
    assert_eq!(suspect(clogged, 10, SILENT), (1, 0, Span::secs(5)));
    let cut = |from: NodeId, to: NodeId| {
        let links = Links::one(from.machine, to.machine);
        let mut detection = with_worker();
        detection.on_fault(second(5), &Fault::Cut { links, duration });
        detection
    };
    assert_eq!(suspect(cut(WORKER, A), 10, SILENT), (1, 0, Span::secs(5)));
    assert_eq!(suspect(cut(A, WORKER), 10, SILENT), (1, 0, Span::secs(5)));
    assert_eq!(suspect(cut(B, WORKER), 10, SILENT), (1, 1, Span::ZERO));
    assert_eq!(suspect(cut(WORKER, A), 11, SILENT), (1, 1, Span::ZERO));
}

#[test]
fn a_restart_counts_once_however_many_workers_were_suspected() {
    let run = with_settings(&[], 1);
    let acking = false;
    let mut protocols = ProtocolTracker::new(&run.dataflow.topology, acking);
    let mut metrics = Metrics::new(&run, Between { min: second(1), max: second(2) });
    let reason = Suspicion::ConnectionLost;
    let suspected = |machine| O::Suspected { node: NodeId::new(machine, 2), reason };
    let granted = |id| O::Granted { generation: Generation(id), workers: 3, restore: None };
    for observation in [granted(1), suspected(5), suspected(6), suspected(7), granted(2)] {
        protocols.on_observation(second(1), A, &observation);
        metrics.on_observation(stamp(1, A), &observation, &protocols);
    }
    assert_eq!(metrics.restarted.get(&reason), Some(&1));
}
