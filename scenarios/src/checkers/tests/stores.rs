//! Corrupted histories: several stores, and checkpoints that no store can provide any more.

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_api::topology::Delivery;
use stormglass_cluster::observation::{Observation as O, Resource};
use stormglass_format::budget::LossProof;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::Finding;

use super::mini::{Event, MiniEngine};
use super::{
    Invariant, check_with_proofs, checkpoint_loss_proof, conditions, insert, position,
    run_with_stale_restore, topologies, with_scenario,
};
use crate::checkers::Checkers;
use crate::checkers::checker::RunDescription;

/// Checks a history of a cluster in which `fenced_stores` stores must be fenced. With `destroys`,
/// checkpoints 1 and 2 are proven lost.
fn check_stores(
    mini: &MiniEngine,
    events: &[Event],
    fenced_stores: usize,
    destroys: bool,
) -> Checkers {
    let proofs = if destroys {
        vec![checkpoint_loss_proof(2, &[0, 1], &[0, 1]), checkpoint_loss_proof(1, &[2], &[2])]
    } else {
        vec![]
    };
    check_stores_with(mini, events, fenced_stores, proofs)
}

fn check_stores_with(
    mini: &MiniEngine,
    events: &[Event],
    fenced_stores: usize,
    proofs: Vec<LossProof>,
) -> Checkers {
    let destroys = !proofs.is_empty();
    let run = with_scenario(conditions(mini), |scenario| {
        (scenario.cluster.stores, scenario.store.replication) = (fenced_stores as u16, 1);
        scenario.checkpoint.retained = 2;
    });
    check_with_proofs(events, &RunDescription { may_destroy: destroys, ..run }, proofs)
}

fn violations(checkers: &Checkers) -> Vec<(Invariant, Finding)> {
    checkers.violations().iter().map(|v| (v.invariant(), v.finding.clone())).collect()
}

/// Returns a history with three stores and a restart, of which only `fenced` stores learn. With two
/// replicas of each file, two fenced stores are enough.
fn three_stores(fenced: usize) -> (MiniEngine, Vec<Event>) {
    let mut mini = MiniEngine::new(topologies::word_count(), topologies::log(3, 90), 5);
    mini.checkpoint();
    mini.restart();
    mini.run(0);
    let mut events = Vec::new();
    for event in &mini.events {
        let O::Fenced { resource: Resource::Store, generation, .. } = event.what else {
            events.push(event.clone());
            continue;
        };
        let told = if generation == Generation(1) { 3 } else { fenced };
        for node in (0..told as u16).map(|at| NodeId::new(20 + at, 7)) {
            events.push(Event {
                node,
                what: O::Fenced { resource: Resource::Store, node, generation },
            });
        }
    }
    (mini, events)
}

#[test]
fn enough_stores_know_of_a_generation_before_it_starts() {
    for fenced in [2, 3] {
        let (mini, events) = three_stores(fenced);
        assert_eq!(violations(&check_stores(&mini, &events, 2, false)), []);
    }
    let (mini, events) = three_stores(1);
    let what = Finding::StartedUnfenced {
        task: TaskId(1),
        generation: Generation(2),
        resource: Resource::Store,
        fenced: 1,
        required: 2,
    };
    assert_eq!(violations(&check_stores(&mini, &events, 2, false)), [(Invariant::Fencing, what)]);
}

#[test]
fn a_fenced_store_refuses_older_generations() {
    let (mini, events) = three_stores(2);
    let accepted =
        O::Accepted { resource: Resource::Store, generation: Generation(1), task: TaskId(1) };
    let accepted_by = |store: u16| {
        let mut events = events.clone();
        events.push(Event { node: NodeId::new(20 + store, 7), what: accepted });
        violations(&check_stores(&mini, &events, 2, false))
    };
    for fenced in [0, 1] {
        assert!(
            matches!(accepted_by(fenced)[..], [(Invariant::Fencing, _)]),
            "{:?}",
            accepted_by(fenced)
        );
    }
    assert_eq!(accepted_by(2), [], "nobody could tell it: it has no whole pipeline");
}

/// Inserts a report that a checkpoint is unreadable, right before the second generation.
fn report_unreadable(events: &mut Vec<Event>, checkpoint: u32) {
    let granted = |o: &O| matches!(o, O::Granted { generation: Generation(2), .. });
    let checkpoint = CheckpointId(checkpoint);
    let at = position(events, granted);
    insert(events, at, O::CheckpointUnreadable { checkpoint });
}

#[test]
fn an_older_checkpoint_is_restored_if_the_newest_is_gone() {
    let mini = run_with_stale_restore(Delivery::Idempotent);
    let mut events = mini.events.clone();
    report_unreadable(&mut events, 2);
    let checkers = check_stores(&mini, &events, 1, true);
    assert_eq!(
        (violations(&checkers), checkers.findings().inconclusive_reasons.pop()),
        (vec![], None)
    );
    // With transactions, outputs are published twice.
    let mini = run_with_stale_restore(Delivery::Transactional);
    let mut events = mini.events.clone();
    report_unreadable(&mut events, 2);
    let checkers = check_stores(&mini, &events, 1, true);
    assert_eq!(violations(&checkers), []);
    let [loss] = &checkers.destroyed_data()[..] else { panic!("one fallback") };
    assert!(loss.rule.name() == "destroyed-checkpoint" && loss.count > 0, "{loss:?}");
    assert_eq!(loss.proofs, [checkpoint_loss_proof(2, &[0, 1], &[0, 1])]);
}

#[test]
fn an_older_checkpoint_is_not_restored_without_need() {
    let newest = Finding::RestoresOld {
        generation: Generation(2),
        found: Some(CheckpointId(1)),
        expected: Some(CheckpointId(2)),
    };
    let undamaged = Finding::CheckpointUndamaged { checkpoint: CheckpointId(2) };
    let older = Finding::OldCheckpointUnreadable { checkpoint: CheckpointId(1) };
    let table = [(None, true, newest), (Some(2), false, undamaged), (Some(1), true, older)];
    for (unreadable, destroys, what) in table {
        let mini = run_with_stale_restore(Delivery::Transactional);
        let mut events = mini.events.clone();
        if let Some(checkpoint) = unreadable {
            report_unreadable(&mut events, checkpoint);
        }
        let checkers = check_stores(&mini, &events, 1, destroys);
        let all = violations(&checkers);
        assert!(all.contains(&(Invariant::RestoreLatest, what)), "{all:?}");
    }
}

#[test]
fn state_is_lost_only_when_no_checkpoint_can_be_read() {
    let mini = run_with_stale_restore(Delivery::Idempotent);
    let mut events = mini.events.clone();
    report_unreadable(&mut events, 2);
    let lost = O::StateLost { generation: Generation(2) };
    insert(&mut events, mini.events.len(), lost);
    let what = Finding::StateDeclaredLost { generation: Generation(2) };
    let checkers = check_stores(&mini, &events, 1, true);
    assert_eq!(violations(&checkers), [(Invariant::RestoreLatest, what)]);
}

/// A checkpoint may be declared unreadable only if all copies of one of its own files are
/// destroyed.
#[test]
fn only_the_checkpoint_that_is_gone_is_given_up() {
    let mini = run_with_stale_restore(Delivery::Idempotent);
    let mut events = mini.events.clone();
    report_unreadable(&mut events, 2);
    let readable = Finding::CheckpointReadable { checkpoint: CheckpointId(2) };
    let late = |checkpoint: u32| match checkpoint_loss_proof(checkpoint, &[0], &[0]) {
        LossProof::Checkpoint { checkpoint, file, holders, mut copies } => {
            copies.iter_mut().for_each(|copy| copy.at = Instant(1 << 40));
            LossProof::Checkpoint { checkpoint, file, holders, copies }
        }
        other => other,
    };
    let wrong = [
        ("another checkpoint", checkpoint_loss_proof(1, &[0, 1], &[0, 1])),
        ("one copy of two", checkpoint_loss_proof(2, &[0, 1], &[0])),
        ("a store that had none", checkpoint_loss_proof(2, &[0, 1], &[0, 2])),
        ("nobody had it", checkpoint_loss_proof(2, &[], &[])),
        ("no store", checkpoint_loss_proof(2, &[7], &[7])),
        ("destroyed later", late(2)),
    ];
    for (what, proof) in wrong {
        let checkers = check_stores_with(&mini, &events, 1, vec![proof]);
        let all = violations(&checkers);
        assert_eq!(all, [(Invariant::RestoreLatest, readable.clone())], "{what}");
    }
}
