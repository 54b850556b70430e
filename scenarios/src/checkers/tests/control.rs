//! Tests of the control-plane checkers: suspicions, task ownership, queries and table updates.

use std::sync::Arc;

use stormglass_api::ids::{ComponentId, Generation, TaskId};
use stormglass_api::topology::ServiceBinding;
use stormglass_cluster::connector::BoundConnector;
use stormglass_cluster::observation::table::TableEvent;
use stormglass_cluster::observation::{Observation as O, OperationId, RegisterOp, Suspicion};
use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_connectors::cassandra::model::settings::TableSettings;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{ClusterFinding, Finding, Invariant, Witness};
use stormglass_verdict::report::Findings;

use super::mini::{Event, MiniEngine};
use super::{check_history, conditions_of, expect_violation, new_checkers, topologies};
use crate::checkers::Common;
use crate::checkers::checker::RunDescription;

const LEADER: NodeId = NodeId::new(0, 1);
const OTHER: NodeId = NodeId::new(1, 1);
const WORKER: NodeId = NodeId::new(7, 2);
const SILENT: O = O::Suspected { node: WORKER, reason: Suspicion::HeartbeatTimeout };

/// Returns the violations in a history whose times are in milliseconds.
fn violations(clock_ppm: u32, history: &[(u64, NodeId, O)]) -> Vec<(Invariant, Finding)> {
    let mut topology = Arc::unwrap_or_clone(topologies::word_count());
    let table = ServiceBinding::new("table", "cassandra", 3, Arc::new(TableSettings::default()));
    topology
        .bind_services(vec![table], |component| (component.name == "publish").then_some("table"))
        .unwrap();
    let conditions = conditions_of(&Arc::new(topology), &topologies::log(1, 1));
    let run = RunDescription { coordinators: vec![LEADER, OTHER], clock_ppm, ..conditions };
    let mut control = Common::new(&run);
    let mut findings = Findings::default();
    for (at, node, what) in history {
        let at = Instant(at * 1_000_000);
        let mut seen = findings.begin_event(Witness { at, node: *node, observation: *what });
        control.on_observation(&mut seen);
    }
    control.finish(&mut findings);
    assert_eq!(control.undecided(), None);
    findings.violations().iter().map(|v| (v.invariant(), v.finding.clone())).collect()
}

fn heartbeat(generation: u32) -> O {
    O::Heard { node: WORKER, generation: Generation(generation), dismissed: Generation(9) }
}
fn running(generation: u32) -> O {
    O::Running { generation: Generation(generation) }
}

#[test]
fn nobody_is_accused_whose_heartbeat_came() {
    let early = [(1_000, LEADER, heartbeat(1)), (5_900, LEADER, SILENT)];
    let (silence, timeout) = (Span::millis(4_900), Span::secs(5));
    let what = Finding::SuspectedEarly { by: LEADER, worker: WORKER, silence, timeout };
    assert_eq!(violations(0, &early), [(Invariant::FairSuspicion, what)]);
    assert_eq!(violations(0, &[early[0], (6_000, LEADER, SILENT)]), []);
    // A later heartbeat counts.
    let again = [early[0], (2_000, LEADER, heartbeat(1)), (6_500, LEADER, SILENT)];
    assert_eq!(violations(0, &again).len(), 1);
}

#[test]
fn a_clock_may_run_fast() {
    let history = [(1_000, LEADER, heartbeat(1)), (5_990, LEADER, SILENT)];
    assert_eq!(violations(1_000, &history).len(), 1);
    assert_eq!(violations(2_010, &history), []);
}

#[test]
fn heartbeats_to_another_coordinator_or_incarnation_do_not_count() {
    assert_eq!(violations(0, &[(1_000, OTHER, heartbeat(1)), (2_000, LEADER, SILENT)]), []);
    let back = O::Raft(RaftPoint::Recovered { term: Term(0), last: Index(0) });
    let heard_and_back =
        [(1_000, LEADER, heartbeat(1)), (1_500, LEADER, back), (2_000, LEADER, SILENT)];
    assert_eq!(violations(0, &heard_and_back), []);
    let other = [(1_000, LEADER, heartbeat(1)), (1_500, OTHER, back), (2_000, LEADER, SILENT)];
    assert_eq!(violations(0, &other).len(), 1);
}

#[test]
fn other_suspicions_need_no_silence() {
    for reason in [Suspicion::ConnectionLost, Suspicion::Reincarnated, Suspicion::TaskFailed] {
        let suspected = O::Suspected { node: WORKER, reason };
        assert_eq!(violations(0, &[(1_000, LEADER, heartbeat(1)), (1_001, LEADER, suspected)]), []);
    }
}

/// Heartbeats once a second from `from` to `to`, both included.
fn heartbeats(generation: u32, from: u64, to: u64) -> Vec<(u64, NodeId, O)> {
    (from..=to).map(|at| (at * 1_000, LEADER, heartbeat(generation))).collect()
}

#[test]
fn an_old_claim_is_given_up_soon() {
    let start = [(500, LEADER, running(1)), (900, LEADER, running(2))];
    let stubborn = [&start[..], &heartbeats(1, 1, 12)].concat();
    let (generation, lasted, newest) = (Generation(1), Span::secs(11), Generation(2));
    let what = Finding::ClaimsOldTasks { worker: WORKER, generation, lasted, newest };
    assert_eq!(violations(0, &stubborn), [(Invariant::SingleOwner, what)]);
    let soon = [&start[..], &heartbeats(1, 1, 11), &heartbeats(0, 12, 20), &heartbeats(2, 21, 50)]
        .concat();
    assert_eq!(violations(0, &soon), []);
}

#[test]
fn a_gap_in_heartbeats_resets_the_age_of_a_claim() {
    let start = [(500, LEADER, running(2))];
    // The worker is cut off for a while, which resets the age of its claim.
    let cut = [&start[..], &heartbeats(1, 1, 8), &heartbeats(1, 15, 24)].concat();
    assert_eq!(violations(0, &cut), []);
    let heard_all_the_time = [&start[..], &heartbeats(1, 1, 8), &heartbeats(1, 13, 24)].concat();
    assert_eq!(violations(0, &heard_all_the_time).len(), 1);
}

/// Regression test (five coordinators, seed 131): a one-way partition lasted twelve seconds. The
/// worker's heartbeats arrived, but the coordinator's messages did not reach the worker.
#[test]
fn an_unreachable_worker_is_not_blamed() {
    let start = [(500, LEADER, running(1)), (1_000, LEADER, running(2))];
    let untold = O::Heard { node: WORKER, generation: Generation(1), dismissed: Generation(1) };
    let beats = (2..=30).map(|at| (at * 1_000, LEADER, untold));
    assert_eq!(violations(0, &start.into_iter().chain(beats).collect::<Vec<_>>()), []);
}

#[test]
fn claims_of_what_runs_or_is_to_run_are_right() {
    let history =
        [&[(500, LEADER, running(2))][..], &heartbeats(2, 1, 30), &heartbeats(3, 31, 60)].concat();
    assert_eq!(violations(0, &history), []);
    // Further new generations do not reset the age of the old claim.
    let mut history = heartbeats(1, 1, 20);
    history.insert(0, (500, LEADER, running(2)));
    history.insert(8, (7_500, LEADER, running(3)));
    history.insert(16, (15_500, LEADER, running(4)));
    assert_eq!(violations(0, &history).len(), 1);
}

/// Each control-plane checker is wired into the checkers of a run.
#[test]
fn all_control_plane_checkers_are_called() {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 90), 3);
    mini.run(0);
    assert_eq!(check_history(&mini, &mini.events).violations(), &[]);
    let operation = OperationId { client: OTHER, number: 1 };
    let bad: [(Invariant, &[O]); 5] = [
        (
            Invariant::OneVote,
            &[
                O::Raft(RaftPoint::Recovered { term: Term(4), last: Index(0) }),
                O::Raft(RaftPoint::Campaigned { term: Term(2) }),
            ],
        ),
        (Invariant::StateMachineSafety, &[O::Applied { index: Index(2), term: Term(1), print: 0 }]),
        (
            Invariant::Linearizable,
            &[
                O::Invoked { operation, key: 0, call: RegisterOp::Read },
                O::Responded { operation, value: 1 },
            ],
        ),
        (Invariant::FairSuspicion, &[heartbeat(1), SILENT]),
        (
            Invariant::LogMatching,
            &[O::Raft(RaftPoint::Recovered { term: Term(0), last: Index(9) })],
        ),
    ];
    for (invariant, what) in bad {
        let mut events = mini.events.clone();
        let node = NodeId::new(0, 9);
        events.extend(what.iter().map(|what| Event { node, what: *what }));
        expect_violation(&mini, &events, invariant);
    }
    let mut checkers = new_checkers(&mini);
    for second in 1..=12 {
        let at = Instant(second * 1_000_000_000);
        let what = if second == 1 { running(2) } else { heartbeat(1) };
        checkers.on_observation(at, LEADER, &what);
    }
    assert_eq!(checkers.violations(), []);
    checkers.on_observation(Instant(13_000_000_000), LEADER, &heartbeat(1));
    assert_eq!(
        checkers.violations().iter().map(|v| v.invariant()).collect::<Vec<_>>(),
        [Invariant::SingleOwner]
    );
}

const CLIENT: NodeId = NodeId::new(9, 1);

fn granted(generation: u32) -> O {
    O::Granted { generation: Generation(generation), workers: 1, restore: None }
}
fn queried(question: u32, generation: u32, row: u64) -> O {
    let operation = OperationId { client: CLIENT, number: question };
    let (task, generation) = (TaskId(1), Generation(generation));
    O::Queried { operation, task, generation, hash: 7, key: 8, row }
}
fn answered(question: u32, generation: u32, row: u64) -> O {
    let operation = OperationId { client: CLIENT, number: 1 };
    O::QueryAnswered { operation, question, generation: Generation(generation), row }
}

#[test]
fn an_answer_is_current_if_its_owner_was_the_newest_when_it_gave_it() {
    let in_order =
        [(1, LEADER, granted(1)), (2, WORKER, queried(1, 1, 5)), (3, CLIENT, answered(1, 1, 5))];
    assert_eq!(violations(0, &in_order), []);
    // The answer arrives after a new grant, but was current when the task gave it.
    let late = [in_order[0], in_order[1], (3, LEADER, granted(2)), (4, CLIENT, answered(1, 1, 5))];
    assert_eq!(violations(0, &late), []);
    let zombie = [
        in_order[0],
        (2, LEADER, granted(2)),
        (3, WORKER, queried(1, 1, 5)),
        (4, CLIENT, answered(1, 1, 5)),
    ];
    let what = Finding::ValueOutdated { generation: Generation(1), newer: Generation(2) };
    assert_eq!(violations(0, &zombie), [(Invariant::CurrentAnswers, what)]);
    // No violation as long as the client does not report the answer as current.
    assert_eq!(violations(0, &zombie[..3]), []);
}

#[test]
fn a_task_reads_what_an_owner_of_its_generation_gave() {
    let read = |generation, row| {
        let (task, generation) = (TaskId(2), Generation(generation));
        (3, CLIENT, O::StateRead { task, generation, question: 1, row })
    };
    let start = [(1, LEADER, granted(1)), (2, WORKER, queried(1, 1, 5))];
    assert_eq!(violations(0, &[start[0], start[1], read(1, 5)]), []);
    for wrong in [read(1, 6), read(2, 5)] {
        let O::StateRead { task, generation, .. } = wrong.2 else { unreachable!("it is one") };
        let what = Finding::ReadInvented { task, generation };
        let history = [start[0], start[1], wrong];
        assert_eq!(violations(0, &history), [(Invariant::CurrentAnswers, what)]);
    }
}

#[test]
fn an_answer_is_one_that_an_owner_gave() {
    let start = [(1, LEADER, granted(1)), (2, WORKER, queried(1, 1, 5))];
    for made_up in [answered(2, 1, 5), answered(1, 1, 6)] {
        let history = [start[0], start[1], (3, CLIENT, made_up)];
        let what = Finding::ValueInvented { generation: Generation(1) };
        assert_eq!(violations(0, &history), [(Invariant::CurrentAnswers, what)]);
    }
    // The query was executed twice and the row changed in between, so either answer is valid.
    for either in [answered(1, 1, 5), answered(1, 1, 6)] {
        let history = [start[0], start[1], (3, WORKER, queried(1, 1, 6)), (4, CLIENT, either)];
        assert_eq!(violations(0, &history), []);
    }
}

#[test]
fn conditional_writes_of_a_row_follow_one_another() {
    let (table, key) = (ComponentId(1), 7);
    let asks =
        |from, to| O::Table(TableEvent::ConditionalWrite { request: 1, table, key, from, to });
    let gets = |value| O::Table(TableEvent::ConditionalAnswer { request: 1, table, key, value });
    let start = [(1, WORKER, asks(0, 5)), (2, WORKER, gets(5)), (3, CLIENT, asks(0, 6))];
    for (answer, fits) in [(5, true), (6, false), (0, false), (8, false)] {
        let history = [start[0], start[1], start[2], (4, CLIENT, gets(answer))];
        let ignored = ClusterFinding::ConditionIgnored { table, key }.for_process(CLIENT);
        let expected = (!fits).then_some((Invariant::Linearizable, ignored));
        assert_eq!(violations(0, &history).first(), expected.as_ref(), "{answer}");
    }
    // A request that is concurrent with the write may still see the old value.
    let history = [(0, CLIENT, asks(9, 6)), start[0], start[1], (4, CLIENT, gets(0))];
    assert_eq!(violations(0, &history), []);
}

#[test]
fn a_counter_has_what_was_acknowledged_and_no_more_than_was_sent() {
    let (table, key, number) = (ComponentId(1), 7, 2);
    let sent = (1, WORKER, O::Table(TableEvent::IncrementSent { table, key, number }));
    let done = O::Table(TableEvent::IncrementAcknowledged { table, key, number });
    let asked = O::Table(TableEvent::CounterAsked { request: 1, table, key });
    for (value, fits) in [(1, false), (2, true), (4, true), (5, false)] {
        let read = O::Table(TableEvent::CounterRead { request: 1, table, key, value });
        let history = [sent, sent, (2, WORKER, done), (3, WORKER, asked), (4, WORKER, read)];
        let off = ClusterFinding::CounterOff { table, key, found: value, least: 2, most: 4 };
        let expected = [(Invariant::AcknowledgedRows, off.for_process(WORKER))];
        assert_eq!(violations(0, &history), if fits { &[][..] } else { &expected }, "{value}");
    }
}
