//! Corrupted histories: stalled runs, and proofs of permanent data loss.

use stormglass_cluster::observation::Observation as O;
use stormglass_cluster::raft::{Index, RaftPoint, Term};
use stormglass_format::budget::{COORDINATOR_LOG, LossProof, service_log};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::pending::UnfinishedRun;

use super::mini::{Event, MiniEngine};
use super::orders::fault_free_history;
use super::{Invariant, conditions, destroyed, last, position};
use crate::checkers::Checkers;
use crate::checkers::checker::RunDescription;
use crate::outcome::{Cause, Why};

/// Checks a run that stalls after `events`, given these proofs.
fn check_stalled(
    mini: &MiniEngine,
    events: &[Event],
    coordinators: u16,
    proofs: &[LossProof],
) -> Checkers {
    let coordinators = (0..coordinators).map(|at| NodeId::new(at, 9)).collect();
    let mut checkers = Checkers::new(&RunDescription { coordinators, ..conditions(mini) });
    for (at, event) in (1..).zip(events) {
        checkers.on_observation(Instant(at), event.node, &event.what);
    }
    proofs.iter().for_each(|proof| checkers.on_loss_proof(proof.clone()));
    if let Some(pending) = checkers.pending() {
        checkers.on_unfinished(UnfinishedRun {
            after: Span::secs(60),
            pending,
            crash_loop: None,
            obstacle: None,
        });
    }
    checkers.finish();
    checkers
}

fn violated(checkers: &Checkers) -> Vec<Invariant> {
    checkers.violations().iter().map(|violation| violation.invariant()).collect()
}

/// Returns a word count history in which no transaction is ever published.
fn stuck() -> (MiniEngine, Vec<Event>) {
    let (mini, mut events) = fault_free_history();
    events.retain(|event| !matches!(event.what, O::Published { .. }));
    (mini, events)
}

/// Builds a proof that the logs of the coordinators in `corrupted` are destroyed.
fn no_quorum(voters: usize, corrupted: &[u16]) -> LossProof {
    let log = |at: &u16| destroyed(NodeId::new(*at, 9), COORDINATOR_LOG, 3);
    LossProof::Quorum { voters, logs: corrupted.iter().map(log).collect() }
}

#[test]
fn a_run_that_stands_still_without_a_proof_fails() {
    let (mini, events) = stuck();
    let checkers = check_stalled(&mini, &events, 3, &[]);
    assert_eq!(violated(&checkers), [Invariant::Progress, Invariant::NoLoss]);
    assert_eq!(checkers.findings().inconclusive_reasons.pop(), None);
}

#[test]
fn without_a_quorum_nothing_goes_on() {
    let (mini, events) = stuck();
    for (coordinators, out) in [(1, &[0][..]), (2, &[1]), (3, &[0, 2]), (5, &[0, 1, 4])] {
        let proof = no_quorum(coordinators.into(), out);
        let checkers = check_stalled(&mini, &events, coordinators, std::slice::from_ref(&proof));
        assert_eq!(checkers.violations(), &[], "{out:?} of {coordinators}");
        let reason = checkers.findings().inconclusive_reasons.pop().expect("it stands still");
        assert_eq!((reason.cause, reason.proofs), (Cause::OutOfBudget, vec![proof]));
        assert!(matches!(reason.why, Why::Unfinished { .. }), "{:?}", reason.why);
    }
}

#[test]
fn a_quorum_that_is_left_has_no_excuse() {
    let (mini, events) = stuck();
    let elsewhere = LossProof::Quorum {
        voters: 3,
        logs: vec![destroyed(NodeId::new(0, 9), "checkpoint/1", 3); 3],
    };
    let twice = no_quorum(3, &[1, 1, 1]);
    for proof in
        [no_quorum(3, &[0]), no_quorum(5, &[0, 1]), no_quorum(3, &[8, 9]), elsewhere, twice]
    {
        let checkers =
            check_stalled(&mini, &events, 3.max(quorum_of(&proof)), std::slice::from_ref(&proof));
        assert_eq!(violated(&checkers), [Invariant::Progress, Invariant::NoLoss], "{proof:?}");
    }
}

fn quorum_of(proof: &LossProof) -> u16 {
    match proof {
        LossProof::Quorum { voters, .. } => *voters as u16,
        _ => 0,
    }
}

/// Three of five coordinators are voters, but observations do not say which. A proof must hold for
/// every choice of three, and for the previous membership.
#[test]
fn a_proof_holds_for_every_membership() {
    let (mini, mut events) = stuck();
    let changed = RaftPoint::MembershipChanged { index: Index(9), voters: 3, joint: false };
    events.push(Event { node: NodeId::new(0, 9), what: O::Raft(changed) });
    let violated_without =
        |out: &[u16]| violated(&check_stalled(&mini, &events, 5, &[no_quorum(5, out)]));
    assert!(violated_without(&[0, 1]).contains(&Invariant::Progress));
    assert!(violated_without(&[2, 3, 4]).contains(&Invariant::Progress));
    assert!(!violated_without(&[0, 1, 2, 4]).contains(&Invariant::Progress));
}

/// Exceeding the fault budget excuses missing results, but never wrong ones.
#[test]
fn no_proof_excuses_what_is_wrong() {
    let (mini, mut events) = stuck();
    let update = position(&events, super::orders::is_update);
    let twice = events[update].clone();
    events.insert(update, twice);
    let proofs = [no_quorum(1, &[0]), sink_system_loss_proof(events.len() as u64)];
    let checkers = check_stalled(&mini, &events, 1, &proofs);
    assert!(!violated(&checkers).contains(&Invariant::Progress), "{:?}", checkers.violations());
    assert!(violated(&checkers).contains(&Invariant::LegalOrder), "{:?}", checkers.violations());
    // Two leaders in one term are a violation even without a quorum.
    let (mini, mut events) = stuck();
    for at in 0..2 {
        let what = O::Raft(RaftPoint::Elected { term: Term(7) });
        events.push(Event { node: NodeId::new(at, 9), what });
    }
    let checkers = check_stalled(&mini, &events, 1, &[no_quorum(1, &[0])]);
    assert!(
        violated(&checkers).contains(&Invariant::ElectionSafety),
        "{:?}",
        checkers.violations()
    );
}

/// Builds a proof that the sink system's log was destroyed at `at`.
fn sink_system_loss_proof(at: u64) -> LossProof {
    LossProof::Outputs { log: destroyed(NodeId::new(30, 7), &service_log("sink-system"), at) }
}

/// The loss of the sink system's log excuses only unpublished outputs that were pre-committed
/// before it.
#[test]
fn outputs_are_lost_with_the_only_copy_of_them() {
    let (mini, mut events) = fault_free_history();
    let at = last(&events, |o| matches!(o, O::Published { .. }));
    let O::Published { task, checkpoint, .. } = events.remove(at).what else { unreachable!() };
    let is_its_precommit = |o: &O| match *o {
        O::PreCommitted { task: t, checkpoint: c, .. } => (t, c) == (task, checkpoint),
        _ => false,
    };
    let precommitted = 1 + position(&events, is_its_precommit) as u64;
    let checkers = check_stalled(&mini, &events, 1, &[sink_system_loss_proof(precommitted)]);
    assert_eq!(checkers.violations(), &[]);
    let [loss] = &checkers.destroyed_data()[..] else { panic!("one loss") };
    assert_eq!((loss.rule.name(), loss.proofs.len()), ("destroyed-outputs", 1));
    let another = LossProof::Outputs {
        log: destroyed(NodeId::new(20, 7), &service_log("sink-system"), precommitted),
    };
    let file = LossProof::Outputs { log: destroyed(NodeId::new(30, 7), "some file", precommitted) };
    for proof in [sink_system_loss_proof(precommitted - 1), another, file] {
        let checkers = check_stalled(&mini, &events, 1, std::slice::from_ref(&proof));
        assert_eq!(violated(&checkers), [Invariant::Progress, Invariant::NoLoss], "{proof:?}");
        assert_eq!(checkers.findings().inconclusive_reasons.pop(), None);
    }
}
