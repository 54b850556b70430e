//! The checkers against histories: those of a tiny honest engine must pass, bent ones must not.

/// Asserts what a violation is about.
macro_rules! assert_found {
    ($violation:expr, $($finding:tt)+) => {
        assert!(matches!($violation.finding, $($finding)+), "{:?}", $violation)
    };
}

mod cluster;
mod control;
mod cuts;
mod direct;
mod excuses;
mod expiry;
mod in_flight;
mod media;
mod mini;
mod orders;
mod outputs;
mod parts;
mod random;
mod restores;
mod routes;
mod savepoints;
mod stores;
pub(crate) mod topologies;

use std::sync::Arc;

use mini::{Event, Mini};
use stormglass_engine::api::topology::{Delivery, Topology};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_format::budget::{Destroyed, Proof};
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_format::units::Rate;
use stormglass_sim::fault::DamageKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use super::checker::{Conditions, Inflicted};
use super::finding::Name;
use super::{Checkers, Common, Recovery};
use crate::checkers::finding::{Invariant, Violation};
use crate::oracle::dataflow::Dataflow;

impl Checkers {
    fn barriers(&self) -> &super::recovery::barriers::Barriers {
        match &self.recovery {
            Recovery::Checkpoints(barriers) | Recovery::MicroBatches(barriers) => barriers,
            _ => panic!("the run recovers without checkpoints"),
        }
    }
}

/// Checkers that have seen nothing.
fn fresh(mini: &Mini) -> Checkers {
    Checkers::new(&conditions(mini))
}

/// Those of a cluster with one of everything, but for two stores that files can be destroyed in.
fn conditions(mini: &Mini) -> Conditions {
    conditions_of(&mini.topology, &mini.log)
}

pub(super) fn conditions_of(topology: &Arc<Topology>, log: &InputLog) -> Conditions {
    let source = InputSource::words(1, 1, 0.0);
    let mut scenario = Scenario::new("bent", "word-count", Rate::a_second(1), source);
    scenario.checkpoint.retained = 1;
    scenario.checkpoint.tolerated_failures = None;
    scenario.cluster.heartbeat_timeout = Span::secs(5);
    scenario.sink.transaction_timeout = Span::secs(900);
    Conditions {
        scenario: Arc::new(scenario),
        dataflow: Arc::new(Dataflow::new(Arc::clone(topology))),
        log: log.clone(),
        published: None,
        coordinators: vec![NodeId::new(0, 9)],
        stores: (20..23).map(|at| NodeId::new(at, 7)).collect(),
        receiver: NodeId::new(30, 7),
        may_destroy: false,
        clock_ppm: 0,
        retention: None,
        // Histories restart without a reason.
        requests: vec![Instant::ZERO; 100],
    }
}

/// The same with another scenario.
pub(crate) fn with(conditions: Conditions, change: impl FnOnce(&mut Scenario)) -> Conditions {
    let mut scenario = Scenario::clone(&conditions.scenario);
    change(&mut scenario);
    Conditions { scenario: Arc::new(scenario), ..conditions }
}

/// A fault destroyed a file.
fn destroyed(node: NodeId, file: &str, at: u64) -> Destroyed {
    let (who, file, how) = (Name(node.to_string()), Name(file.to_string()), DamageKind::Rotted);
    Destroyed { node, who, file, how, at: Instant(at), fault: Some(1) }
}

/// No store has a file of a checkpoint: those that had it lost it.
fn gone(checkpoint: u32, holders: &[u16], lost: &[u16]) -> Proof {
    let store = |at: &u16| NodeId::new(20 + at, 7);
    let copies = lost.iter().map(|at| destroyed(store(at), "some file", 1)).collect();
    let (holders, file) = (holders.iter().map(store).collect(), Name("some file".to_string()));
    Proof::Checkpoint { checkpoint, file, holders, copies }
}

/// Checks a whole history.
fn judge(mini: &Mini, events: &[Event]) -> Checkers {
    judge_proved(events, &conditions(mini), Vec::new())
}

/// The same when something is proved to be gone.
fn judge_proved(events: &[Event], run: &Conditions, proofs: Vec<Proof>) -> Checkers {
    let mut checkers = Checkers::new(run);
    checkers.inflict(Inflicted { destroyed: run.may_destroy, ..checkers.inflicted });
    for (at, event) in (1..).zip(events) {
        checkers.observed(Instant(at), event.node, &event.what);
    }
    proofs.into_iter().for_each(|proof| checkers.prove(proof));
    checkers.finish();
    checkers
}

/// The violation of an invariant; the test fails if there is none.
fn broken(mini: &Mini, events: &[Event], law: Invariant) -> Violation {
    let checkers = judge(mini, events);
    let found = checkers.violations().iter().find(|violation| violation.invariant() == law);
    found.unwrap_or_else(|| panic!("{law:?} holds: {:?}", checkers.violations())).clone()
}

/// Word count on an engine that goes back to the checkpoint before the newest.
fn gone_back(delivery: Delivery) -> Mini {
    let mut mini = Mini::new(topologies::words_to(delivery), topologies::log(3, 300), 11);
    for _ in 0..2 {
        mini.remember();
        for _ in 0..60 {
            mini.step();
        }
        mini.checkpoint();
        while mini.publish() {}
    }
    mini.go_back();
    mini.restart();
    mini.run(0);
    mini
}

/// Each invariant is checked: these by the code that drives the run.
#[test]
fn every_invariant_has_a_checker() {
    let by_run =
        [Invariant::Progress, Invariant::NoPanic, Invariant::ExpectedRows, Invariant::Threshold];
    let all = [Common::INVARIANTS, Recovery::INVARIANTS, &[&by_run]].concat().concat();
    let missing: Vec<_> = Invariant::ALL.iter().filter(|one| !all.contains(one)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

fn position(events: &[Event], is: impl Fn(&Observation) -> bool) -> usize {
    events.iter().position(|event| is(&event.what)).expect("such an observation")
}

fn last(events: &[Event], is: impl Fn(&Observation) -> bool) -> usize {
    events.iter().rposition(|event| is(&event.what)).expect("such an observation")
}

fn insert(events: &mut Vec<Event>, at: usize, what: Observation) {
    events.insert(at, Event { node: NodeId::new(9, 0), what });
}
