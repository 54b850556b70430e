//! Bent histories: several stores, and checkpoints that none of them can give any more.

use stormglass_engine::api::topology::Delivery;
use stormglass_engine::model::ids::{CheckpointId, Generation, TaskId};
use stormglass_engine::observation::{Observation as O, Resource};
use stormglass_format::budget::Proof;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::mini::{Event, Mini};
use super::{
    Invariant, conditions, gone, gone_back, insert, judge_proved, position, topologies, with,
};
use crate::checkers::Checkers;
use crate::checkers::checker::Conditions;
use crate::checkers::finding::Finding;
use crate::outcome::{Cause, Why};

/// Checkers of a cluster with this number of fenced stores.
fn judge(mini: &Mini, events: &[Event], fenced_stores: usize, destroys: bool) -> Checkers {
    let proofs =
        if destroys { vec![gone(2, &[0, 1], &[0, 1]), gone(1, &[2], &[2])] } else { vec![] };
    judge_by(mini, events, fenced_stores, proofs)
}

fn judge_by(mini: &Mini, events: &[Event], fenced_stores: usize, proofs: Vec<Proof>) -> Checkers {
    let destroys = !proofs.is_empty();
    let run = with(conditions(mini), |scenario| {
        (scenario.cluster.stores, scenario.store.replication) = (fenced_stores as u16, 1);
        scenario.checkpoint.retained = 2;
    });
    judge_proved(events, &Conditions { may_destroy: destroys, ..run }, proofs)
}

/// Each invariant that is broken, and how.
fn found(checkers: &Checkers) -> Vec<(Invariant, Finding)> {
    checkers.violations().iter().map(|v| (v.invariant(), v.finding.clone())).collect()
}

/// A restart with three stores, the last of which can be told of generations or not. With two
/// replicas of each file, two stores that know of a generation are enough.
fn three_stores(told: usize) -> (Mini, Vec<Event>) {
    let mut mini = Mini::new(topologies::word_count(), topologies::log(3, 90), 5);
    mini.checkpoint();
    mini.restart();
    mini.run(0);
    let mut events = Vec::new();
    for event in &mini.events {
        let O::Fenced { resource: Resource::Store, generation, .. } = event.what else {
            events.push(event.clone());
            continue;
        };
        let told = if generation == Generation(1) { 3 } else { told };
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
    for told in [2, 3] {
        let (mini, events) = three_stores(told);
        assert_eq!(found(&judge(&mini, &events, 2, false)), []);
    }
    let (mini, events) = three_stores(1);
    let what = Finding::StartedUnfenced {
        task: TaskId(1),
        generation: Generation(2),
        resource: Resource::Store,
        fenced: 1,
        required: 2,
    };
    assert_eq!(found(&judge(&mini, &events, 2, false)), [(Invariant::Fencing, what)]);
}

#[test]
fn a_store_that_was_told_refuses_what_is_older() {
    let (mini, events) = three_stores(2);
    let accepted =
        O::Accepted { resource: Resource::Store, generation: Generation(1), task: TaskId(1) };
    let by = |store: u16| {
        let mut events = events.clone();
        events.push(Event { node: NodeId::new(20 + store, 7), what: accepted });
        found(&judge(&mini, &events, 2, false))
    };
    for told in [0, 1] {
        assert!(matches!(by(told)[..], [(Invariant::Fencing, _)]), "{:?}", by(told));
    }
    assert_eq!(by(2), [], "nobody could tell it: it has no whole pipeline");
}

/// It is said of a checkpoint that nobody can read it, right before the second generation.
fn say_unreadable(events: &mut Vec<Event>, checkpoint: u32) {
    let granted = |o: &O| matches!(o, O::Granted { generation: Generation(2), .. });
    let checkpoint = CheckpointId(checkpoint);
    let at = position(events, granted);
    insert(events, at, O::CheckpointUnreadable { checkpoint });
}

#[test]
fn an_older_checkpoint_is_restored_if_the_newest_is_gone() {
    let mini = gone_back(Delivery::Idempotent);
    let mut events = mini.events.clone();
    say_unreadable(&mut events, 2);
    let checkers = judge(&mini, &events, 1, true);
    assert_eq!((found(&checkers), checkers.unjudged()), (vec![], None));
    // What was visible is visible again: with transactions nobody can say what that is worth.
    let mini = gone_back(Delivery::Transactional);
    let mut events = mini.events.clone();
    say_unreadable(&mut events, 2);
    let checkers = judge(&mini, &events, 1, true);
    assert_eq!(found(&checkers), []);
    let unjudged = checkers.unjudged().expect("it is visible twice");
    let (gone_one, restored) = (CheckpointId(2), CheckpointId(1));
    assert_eq!(unjudged.why, Why::CheckpointDestroyed { gone: gone_one, restored });
    let proof = gone(2, &[0, 1], &[0, 1]);
    assert_eq!((unjudged.cause, unjudged.proofs), (Cause::OutOfBudget, vec![proof]));
}

#[test]
fn nobody_goes_back_without_need() {
    let newest = Finding::RestoresOld {
        generation: Generation(2),
        found: Some(CheckpointId(1)),
        expected: Some(CheckpointId(2)),
    };
    let kept = Finding::CheckpointUndamaged { checkpoint: CheckpointId(2) };
    let older = Finding::OldCheckpointUnreadable { checkpoint: CheckpointId(1) };
    let table = [(None, true, newest), (Some(2), false, kept), (Some(1), true, older)];
    for (unreadable, destroys, what) in table {
        let mini = gone_back(Delivery::Transactional);
        let mut events = mini.events.clone();
        if let Some(checkpoint) = unreadable {
            say_unreadable(&mut events, checkpoint);
        }
        let checkers = judge(&mini, &events, 1, destroys);
        let all = found(&checkers);
        assert!(all.contains(&(Invariant::RestoreLatest, what)), "{all:?}");
    }
}

#[test]
fn state_is_lost_only_when_no_checkpoint_can_be_read() {
    let mini = gone_back(Delivery::Idempotent);
    let mut events = mini.events.clone();
    say_unreadable(&mut events, 2);
    let lost = O::StateLost { generation: Generation(2) };
    insert(&mut events, mini.events.len(), lost);
    let what = Finding::StateDeclaredLost { generation: Generation(2) };
    let checkers = judge(&mini, &events, 1, true);
    assert_eq!(found(&checkers), [(Invariant::RestoreLatest, what)]);
}

/// A checkpoint may be given up for one whose copies are all destroyed, and for no other.
#[test]
fn only_the_checkpoint_that_is_gone_is_given_up() {
    let mini = gone_back(Delivery::Idempotent);
    let mut events = mini.events.clone();
    say_unreadable(&mut events, 2);
    let readable = Finding::CheckpointReadable { checkpoint: CheckpointId(2) };
    let late = |checkpoint: u32| match gone(checkpoint, &[0], &[0]) {
        Proof::Checkpoint { checkpoint, file, holders, mut copies } => {
            copies.iter_mut().for_each(|copy| copy.at = Instant(1 << 40));
            Proof::Checkpoint { checkpoint, file, holders, copies }
        }
        other => other,
    };
    let wrong = [
        ("another checkpoint", gone(1, &[0, 1], &[0, 1])),
        ("one copy of two", gone(2, &[0, 1], &[0])),
        ("a store that had none", gone(2, &[0, 1], &[0, 2])),
        ("nobody had it", gone(2, &[], &[])),
        ("no store", gone(2, &[7], &[7])),
        ("destroyed later", late(2)),
    ];
    for (what, proof) in wrong {
        let checkers = judge_by(&mini, &events, 1, vec![proof]);
        let all = found(&checkers);
        assert_eq!(all, [(Invariant::RestoreLatest, readable.clone())], "{what}");
    }
}
