//! Tests of the checkers: histories of a small correct engine must pass, and corrupted histories
//! must fail.

/// Asserts that the finding of a violation matches a pattern.
macro_rules! assert_found {
    ($violation:expr, $($finding:tt)+) => {
        assert!(matches!($violation.finding, $($finding)+), "{:?}", $violation)
    };
}

mod building_blocks;
mod cluster;
mod control;
mod declarations;
mod direct_sinks;
mod expiry;
mod in_flight;
mod loss_proofs;
mod media;
mod mini;
mod orders;
mod outputs;
mod random;
mod restores;
mod routes;
mod savepoints;
mod snapshots;
mod stores;
pub(crate) mod topologies;

use std::sync::Arc;

use mini::{Event, MiniEngine};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Delivery, Topology};
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::{DestroyedCopy, LossProof, Name};
use stormglass_format::scenario::{InputSource, Scenario};
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::fault::DataLossKind;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Rate;
use stormglass_verdict::finding::{Invariant, Violation};

use super::checker::RunDescription;
use super::{Checkers, Common, Recovery};

impl Checkers {
    fn barriers(&self) -> &super::delivery_guarantee::barriers::BarrierChecker {
        match &self.recovery {
            Recovery::Checkpoints(barriers) | Recovery::MicroBatches(barriers) => barriers,
            _ => panic!("the run recovers without checkpoints"),
        }
    }
}

/// Creates checkers that have observed nothing.
fn new_checkers(mini: &MiniEngine) -> Checkers {
    Checkers::new(&conditions(mini))
}

/// Returns the conditions of a cluster with three stores and one process of each other service.
fn conditions(mini: &MiniEngine) -> RunDescription {
    conditions_of(&mini.topology, &mini.log)
}

pub(super) fn conditions_of(topology: &Arc<Topology>, log: &InputLog) -> RunDescription {
    let source = InputSource::words(1, 1, 0.0);
    let mut scenario = Scenario::new("bent", "word-count", Rate::per_second(1), source);
    scenario.checkpoint.retained = 1;
    scenario.checkpoint.tolerated_failures = None;
    scenario.cluster.heartbeat_timeout = Span::secs(5);
    scenario.sink.transaction_timeout = Span::secs(900);
    RunDescription {
        audited_keys: stormglass_api::operators::audit::KeySample::All,
        scenario: Arc::new(scenario),
        dataflow: Arc::new(Dataflow::new(Arc::clone(topology))),
        log: log.clone(),
        uncompacted: None,
        coordinators: vec![NodeId::new(0, 9)],
        stores: (20..23).map(|at| NodeId::new(at, 7)).collect(),
        sink_system: NodeId::new(30, 7),
        services: Default::default(),
        may_destroy: false,
        may_hurry: false,
        clock_ppm: 0,
        retention: None,
        drains: false,
        // The histories restart without a failure, so each restart needs an operator request.
        rebalance_times: vec![Instant::ZERO; 100],
    }
}

/// Returns the conditions with a modified scenario.
pub(crate) fn with_scenario(
    conditions: RunDescription,
    change: impl FnOnce(&mut Scenario),
) -> RunDescription {
    let mut scenario = Scenario::clone(&conditions.scenario);
    change(&mut scenario);
    RunDescription { scenario: Arc::new(scenario), ..conditions }
}

/// Returns the conditions of a word count over one partition, whose only service is at `1:1`.
pub(crate) fn with_settings(settings: &[&str], records: u64) -> RunDescription {
    let text = "name = 'bent'\ntopology.name = 'word-count'\n\
        input = { rate = '1/s', partitions = 1, words.count = 1 }";
    let scenario = Arc::new(Scenario::parse_with(text, "", settings).unwrap());
    let topology = scenario.topology(&stormglass_topologies::Registry::default()).unwrap();
    let services = super::checker::ServiceAddresses(Arc::new([vec![NodeId::new(1, 1)]]));
    RunDescription { scenario, services, ..conditions_of(&topology, &topologies::log(1, records)) }
}

/// Describes a file that a fault destroyed.
fn destroyed(node: NodeId, file: &str, at: u64) -> DestroyedCopy {
    let (who, file, how) = (Name(node.to_string()), Name(file.to_string()), DataLossKind::Rotted);
    DestroyedCopy { node, who, file, how, at: Instant(at), fault: Some(1) }
}

/// Builds a proof that a checkpoint file was stored on `holders` and destroyed on `lost`.
fn checkpoint_loss_proof(checkpoint: u32, holders: &[u16], lost: &[u16]) -> LossProof {
    let store = |at: &u16| NodeId::new(20 + at, 7);
    let copies = lost.iter().map(|at| destroyed(store(at), "some file", 1)).collect();
    let (holders, file) = (holders.iter().map(store).collect(), Name("some file".to_string()));
    LossProof::Checkpoint { checkpoint, file, holders, copies }
}

/// Checks a whole history.
fn check_history(mini: &MiniEngine, events: &[Event]) -> Checkers {
    check_with_proofs(events, &conditions(mini), Vec::new())
}

/// Checks a whole history, given proofs of data loss.
fn check_with_proofs(events: &[Event], run: &RunDescription, proofs: Vec<LossProof>) -> Checkers {
    let mut checkers = Checkers::new(run);
    if run.may_destroy {
        checkers.on_damaged_disk(Instant::ZERO, run.stores[0].machine);
    }
    for (at, event) in (1..).zip(events) {
        checkers.on_observation(Instant(at), event.node, &event.what);
    }
    proofs.into_iter().for_each(|proof| checkers.on_loss_proof(proof));
    checkers.finish();
    checkers
}

/// Returns the violation of an invariant. Panics if the invariant holds.
fn expect_violation(mini: &MiniEngine, events: &[Event], invariant: Invariant) -> Violation {
    let checkers = check_history(mini, events);
    let found = checkers.violations().iter().find(|violation| violation.invariant() == invariant);
    found.unwrap_or_else(|| panic!("{invariant:?} holds: {:?}", checkers.violations())).clone()
}

/// Runs word count on an engine that restores the checkpoint before the newest.
fn run_with_stale_restore(delivery: Delivery) -> MiniEngine {
    let mut mini =
        MiniEngine::new(topologies::word_count_with(delivery), topologies::log(3, 300), 11);
    for _ in 0..2 {
        mini.remember_checkpoint();
        for _ in 0..60 {
            mini.step();
        }
        mini.checkpoint();
        while mini.publish() {}
    }
    mini.revert_checkpoint();
    mini.restart();
    mini.run(0);
    mini
}

/// Every invariant is checked, either by a checker or by the run driver.
#[test]
fn every_invariant_has_a_checker() {
    let by_run = [
        Invariant::Progress,
        Invariant::NoPanic,
        Invariant::ExpectedRows,
        Invariant::Always,
        Invariant::SameRows,
        Invariant::Threshold,
        Invariant::Hazard,
        Invariant::OperatorEqualsSpecification,
    ];
    let all = [Common::INVARIANTS, Recovery::INVARIANTS, &[&by_run]].concat().concat();
    let missing: Vec<_> =
        Invariant::ALL.iter().filter(|invariant| !all.contains(invariant)).collect();
    assert!(missing.is_empty(), "{missing:?}");
}

fn position(events: &[Event], predicate: impl Fn(&Observation) -> bool) -> usize {
    events.iter().position(|event| predicate(&event.what)).expect("such an observation")
}

fn last(events: &[Event], predicate: impl Fn(&Observation) -> bool) -> usize {
    events.iter().rposition(|event| predicate(&event.what)).expect("such an observation")
}

fn insert(events: &mut Vec<Event>, at: usize, what: Observation) {
    events.insert(at, Event { node: NodeId::new(9, 0), what });
}
