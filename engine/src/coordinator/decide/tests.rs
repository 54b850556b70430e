use alloc::vec::Vec;

use stormglass_cluster::cluster::control::Detector;
use stormglass_cluster::cluster::control::Scheduler;
use stormglass_cluster::cluster::{ControlSettings, ReplacementSettings};
use stormglass_cluster::observation::Suspicion;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::{Decision, JobFacts, Rebalance, SlotFacts, Stage, decide};

const SETTINGS: ControlSettings = ControlSettings {
    plane: stormglass_cluster::cluster::control::ControlPlane::Own,
    adaptive: None,
    heartbeat_interval: Span::secs(1),
    detector: Detector::Fixed { timeout: Span::secs(5) },
    monitor_interval: Span::millis(500),
    restart_delay: Span::secs(1),
    worker_start_timeout: Span::secs(10),
    deploy_timeout: Span::secs(30),
    replacement: ReplacementSettings {
        init_time: Span::ZERO,
        tasks_stay: false,
        spares: 0,
        heartbeat_failures: 0,
        peer_report_delay: Span::ZERO,
        deploy_cpu: Span::ZERO,
        first_deploy_cpu: Span::ZERO,
        restore_rate: None,
        changelog_read_rate: None,
        link_rate: None,
    },
    scheduler: Scheduler::Even,
};

const fn at(seconds: u64) -> Instant {
    Instant(seconds * 1_000_000_000)
}

fn node(number: u16) -> NodeId {
    NodeId::new(number, 1)
}

/// A slot whose worker runs its part of the generation.
fn healthy(number: u16) -> SlotFacts {
    SlotFacts {
        node: node(number),
        usable: true,
        ready: true,
        assigned: true,
        same_incarnation: true,
        runs_generation: true,
        suspected: None,
        supervised: true,
    }
}
/// A slot with a worker that has no tasks.
fn spare(number: u16) -> SlotFacts {
    SlotFacts {
        assigned: false,
        same_incarnation: false,
        runs_generation: false,
        ..healthy(number)
    }
}
/// A slot without a registered worker.
fn empty(number: u16) -> SlotFacts {
    SlotFacts { ready: false, ..spare(number) }
}
/// A slot whose worker is gone, and suspected since second 100.
fn gone(number: u16, reason: Suspicion) -> SlotFacts {
    SlotFacts { ready: false, suspected: Some((at(100), reason)), ..healthy(number) }
}
/// A slot that is suspected since second 100, and has a registered worker again.
fn returned(number: u16, reason: Suspicion) -> SlotFacts {
    SlotFacts { ready: true, ..gone(number, reason) }
}

/// The facts `seconds` after second 100.
fn facts(seconds: u64, stage: Stage, slots: &[SlotFacts]) -> JobFacts<'_> {
    let (now, settings) = (at(100 + seconds), &SETTINGS);
    JobFacts {
        has_uncounted_regions: false,
        may_move_tasks: true,
        now,
        stage,
        slots,
        settings,
        rebalancing: None,
        checkpoints_failed: false,
        has_restart_strategy: false,
    }
}

/// Returns the decision `seconds` after second 100.
fn decide_after(seconds: u64, stage: Stage, slots: &[SlotFacts]) -> Decision {
    decide(&facts(seconds, stage, slots))
}

fn reassign_to(numbers: &[u16]) -> Decision {
    Decision::Reassign(numbers.iter().map(|n| node(*n)).collect::<Vec<_>>())
}

#[test]
fn before_the_first_generation() {
    use Decision::Wait;
    let waiting = Stage::Waiting(at(100));
    let table = [
        ("every slot has a worker", 0, [spare(1), spare(2)], reassign_to(&[1, 2])),
        ("one is missing, and may come", 9, [spare(1), empty(2)], Wait),
        ("one is missing for too long", 10, [spare(1), empty(2)], reassign_to(&[1])),
        ("nobody came at all", 99, [empty(1), empty(2)], Wait),
    ];
    for (situation, seconds, slots, decision) in table {
        assert_eq!(decide_after(seconds, waiting, &slots), decision, "{situation}");
    }
}

#[test]
fn while_a_decision_is_replicated_nothing_else_is_decided() {
    let slots = [gone(1, Suspicion::HeartbeatTimeout), spare(2)];
    assert_eq!(decide_after(99, Stage::Deciding, &slots), Decision::Wait);
}

#[test]
fn a_generation_that_an_earlier_coordinator_left() {
    use Decision::{Adopt, Wait};
    let inherited = Stage::Inherited(at(100));
    let unregistered = |n| SlotFacts {
        ready: false,
        same_incarnation: false,
        runs_generation: false,
        ..healthy(n)
    };
    let not_running = |n| SlotFacts { runs_generation: false, ..healthy(n) };
    let table = [
        ("all its workers run it", 0, [healthy(1), healthy(2)], Adopt),
        ("its only worker runs it, another slot is empty", 0, [healthy(1), empty(2)], Adopt),
        ("one has not been heard from yet", 4, [healthy(1), unregistered(2)], Wait),
        ("one stays silent", 5, [healthy(1), unregistered(2)], reassign_to(&[1])),
        ("one is there and does not run it", 0, [healthy(1), not_running(2)], reassign_to(&[1, 2])),
        (
            "one does not run it, another has not been heard",
            4,
            [not_running(1), unregistered(2)],
            Wait,
        ),
        ("all are silent and nobody is there", 99, [unregistered(1), unregistered(2)], Wait),
        ("all are silent and a spare is there", 5, [unregistered(1), spare(2)], reassign_to(&[2])),
    ];
    for (situation, seconds, slots, decision) in table {
        assert_eq!(decide_after(seconds, inherited, &slots), decision, "{situation}");
    }
}

#[test]
fn a_generation_that_is_placed() {
    use Decision::Wait;
    use Suspicion::{ConnectionLost, DeployTimeout, HeartbeatTimeout, Reincarnated, TaskFailed};
    let orphan = SlotFacts { supervised: false, ..gone(2, ConnectionLost) };
    let unassigned = SlotFacts { assigned: false, ..gone(2, HeartbeatTimeout) };
    let table = [
        ("all is well", 99, [healthy(1), healthy(2)], Wait),
        ("who has no tasks does not matter", 99, [healthy(1), unassigned], Wait),
        ("a spare worker changes nothing", 99, [healthy(1), spare(2)], Wait),
        (
            "one fell silent: not waited for",
            0,
            [healthy(1), gone(2, HeartbeatTimeout)],
            reassign_to(&[1]),
        ),
        (
            "one did not deploy: not waited for",
            0,
            [healthy(1), gone(2, DeployTimeout)],
            reassign_to(&[1]),
        ),
        ("one died and will be restarted", 9, [healthy(1), gone(2, ConnectionLost)], Wait),
        (
            "one died and is not restarted",
            10,
            [healthy(1), gone(2, ConnectionLost)],
            reassign_to(&[1]),
        ),
        ("one died and so did its supervisor", 0, [healthy(1), orphan], reassign_to(&[1])),
        (
            "one died and is back",
            1,
            [healthy(1), returned(2, ConnectionLost)],
            reassign_to(&[1, 2]),
        ),
        ("a task failed, its worker is restarted", 9, [healthy(1), gone(2, TaskFailed)], Wait),
        (
            "a task failed, its worker is back",
            2,
            [healthy(1), returned(2, TaskFailed)],
            reassign_to(&[1, 2]),
        ),
        (
            "one was found to be new",
            0,
            [healthy(1), returned(2, Reincarnated)],
            reassign_to(&[1, 2]),
        ),
        (
            "one fell silent while another may be back: waited for it",
            3,
            [gone(1, ConnectionLost), gone(2, HeartbeatTimeout)],
            Wait,
        ),
        ("nobody is left", 99, [gone(1, HeartbeatTimeout), gone(2, HeartbeatTimeout)], Wait),
    ];
    for (situation, seconds, slots, decision) in table {
        assert_eq!(decide_after(seconds, Stage::Deploying, &slots), decision, "{situation}");
    }
}

#[test]
fn workers_are_taken_in_the_order_of_the_slots() {
    let slots = [spare(3), healthy(1), gone(4, Suspicion::HeartbeatTimeout), spare(2)];
    assert_eq!(decide_after(0, Stage::Deploying, &slots), reassign_to(&[3, 1, 2]));
}

#[test]
fn a_generation_that_does_not_follow_the_goal() {
    use Decision::{Prepare, Wait};
    let departed = |n| SlotFacts { usable: false, ..healthy(n) };
    let staffing = Rebalance::AwaitingWorkers { since: at(100) };
    let covering = Rebalance::AwaitingCheckpoint { since: at(100) };
    let failed = gone(1, Suspicion::HeartbeatTimeout);
    let table = [
        ("all who are to take part are there", 0, staffing, [healthy(1), spare(2)], Prepare),
        ("a new one is not there yet", 9, staffing, [healthy(1), empty(2)], Wait),
        ("a new one does not come", 10, staffing, [healthy(1), empty(2)], Prepare),
        ("one has left, and runs on until then", 0, staffing, [healthy(1), departed(2)], Prepare),
        ("a checkpoint is on the way", 29, covering, [healthy(1), spare(2)], Wait),
        ("a checkpoint takes too long", 30, covering, [healthy(1), spare(2)], reassign_to(&[1, 2])),
        (
            "a checkpoint is complete",
            0,
            Rebalance::Checkpointed,
            [healthy(1), spare(2)],
            reassign_to(&[1, 2]),
        ),
        (
            "who has left gets nothing",
            0,
            Rebalance::Checkpointed,
            [healthy(1), departed(2)],
            reassign_to(&[1]),
        ),
        (
            "a failure does not wait for the checkpoint",
            0,
            covering,
            [failed, spare(2)],
            reassign_to(&[2]),
        ),
    ];
    for (situation, seconds, rebalancing, slots, decision) in table {
        let rebalancing = Some(rebalancing);
        let facts = JobFacts { rebalancing, ..facts(seconds, Stage::Running, &slots) };
        assert_eq!(decide(&facts), decision, "{situation}");
    }
}

#[test]
fn a_restart_strategy_is_asked_after_every_failure() {
    use Decision::{Adopt, Fail, Wait};
    use Suspicion::{ConnectionLost, HeartbeatTimeout, TaskFailed};
    let inherited = Stage::Inherited(at(100));
    let restarted = SlotFacts { same_incarnation: false, runs_generation: false, ..healthy(2) };
    let silent = SlotFacts { ready: false, ..restarted };
    let idle = SlotFacts { runs_generation: false, ..healthy(2) };
    let table = [
        (
            "no worker comes at the start",
            10,
            Stage::Waiting(at(100)),
            [spare(1), empty(2)],
            reassign_to(&[1]),
        ),
        ("a worker falls silent", 0, Stage::Running, [healthy(1), gone(2, HeartbeatTimeout)], Fail),
        (
            "one died and will return",
            0,
            Stage::Running,
            [healthy(1), gone(2, ConnectionLost)],
            Fail,
        ),
        ("a task failed", 0, Stage::Running, [healthy(1), returned(2, TaskFailed)], Fail),
        ("one dies early", 0, Stage::Deploying, [healthy(1), gone(2, ConnectionLost)], Fail),
        ("one dies even earlier", 0, Stage::Fencing, [healthy(1), gone(2, ConnectionLost)], Fail),
        ("a leader finds all well", 0, inherited, [healthy(1), healthy(2)], Adopt),
        ("a leader finds a new worker", 0, inherited, [healthy(1), restarted], Fail),
        ("a leader waits for a worker", 4, inherited, [healthy(1), silent], Wait),
        ("a leader misses a worker", 5, inherited, [healthy(1), silent], Fail),
        (
            "a leader was lost before the job ran",
            0,
            inherited,
            [healthy(1), idle],
            reassign_to(&[1, 2]),
        ),
        ("the delay is not over", 2, Stage::Failed(at(103)), [healthy(1), healthy(2)], Wait),
        (
            "the delay is over",
            3,
            Stage::Failed(at(103)),
            [healthy(1), healthy(2)],
            reassign_to(&[1, 2]),
        ),
        (
            "the delay is over, and one is still to return",
            3,
            Stage::Failed(at(103)),
            [healthy(1), gone(2, ConnectionLost)],
            Wait,
        ),
    ];
    for (situation, seconds, stage, slots, decision) in table {
        let facts = JobFacts { has_restart_strategy: true, ..facts(seconds, stage, &slots) };
        assert_eq!(decide(&facts), decision, "{situation}");
    }
    let slots = [healthy(1), healthy(2)];
    let failed = JobFacts { checkpoints_failed: true, ..facts(0, Stage::Running, &slots) };
    assert_eq!(decide(&failed), reassign_to(&[1, 2]));
    assert_eq!(
        decide(&JobFacts { has_restart_strategy: true, ..failed }),
        Fail,
        "too many checkpoints failed"
    );
    let rebalancing = Some(Rebalance::Checkpointed);
    let planned =
        JobFacts { rebalancing, has_restart_strategy: true, ..facts(0, Stage::Running, &slots) };
    assert_eq!(decide(&planned), reassign_to(&[1, 2]), "an operator's wish is no failure");
}
