//! A failed assertion of the engine fails the run, and is not confused with a panic of user code.

use std::collections::BTreeMap;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_format::budget::Name;
use stormglass_format::scenario::{Operation, Role};
use stormglass_scenarios::run::Setup;
use stormglass_sim::time::Instant;
use stormglass_tests::runs::{scenario, setup, setup_with, short};
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;
use stormglass_verdict::finding::{Finding, Invariant, Subject};
use stormglass_verdict::layout::ClusterLayout;

/// Returns a run whose operator asks for zero workers, which no checked plan does.
fn rebalance_to_zero(seed: u64) -> Setup {
    let mut setup = setup(&scenario("elastic", &[]), seed);
    setup.plan.faults.clear();
    setup.plan.operations.truncate(1);
    setup.plan.operations[0].operation =
        Operation::Rebalance { workers: Some(0), executors: BTreeMap::new() };
    setup
}

#[test]
fn a_failed_assertion_names_process_instant_and_invariant() {
    let setup = rebalance_to_zero(1);
    let layout = ClusterLayout::new(&setup.scenario);
    let outcome = setup.run();
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    // The shrinker keeps a smaller run if invariant, subject and message are the same.
    assert_eq!(violation.invariant(), Invariant::NoPanic);
    assert_eq!(violation.subject, Subject::COORDINATOR);
    let Finding::AssertionFailed { process: Some(process), message, seed: 1, .. } =
        &violation.finding
    else {
        panic!("{violation:?}")
    };
    assert_eq!(message.0, "tasks need a worker");
    assert!(layout.nodes(Role::Coordinator).contains(process));
    assert!(violation.at > Instant::ZERO);
    assert_eq!(rebalance_to_zero(1).run().violations(), outcome.violations(), "it replays");
}

#[derive(Clone, Debug)]
struct Unprepared;

impl Bolt for Unprepared {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn prepare(&mut self, task: TaskId) {
        assert_eq!(task.0, 0, "the user's own assertion");
    }
    fn execute(&mut self, _: &Tuple<'_>, _: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
}

fn unprepared() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("unprepared");
    builder.spout("words", Words, 1);
    builder.bolt("unprepared", Unprepared, 1).shuffle("words");
    builder.sink("publish", 1).shuffle("unprepared");
    builder
}

#[test]
fn an_assertion_of_user_code_is_not_blamed_on_the_engine() {
    let mut fault_free = (*scenario("word-count", short("word-count"))).clone();
    fault_free.faults.clear();
    fault_free.topology.name = "unprepared".to_string();
    fault_free.topology.parallelism.clear();
    let registry = Registry::default().with("unprepared", unprepared);
    let outcome = setup_with(&fault_free.into(), &registry, 1).run();
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject, Subject::Component(Name("unprepared".to_string())));
    let Finding::Panicked { message, executing: None, .. } = &violation.finding else {
        panic!("{violation:?}")
    };
    assert!(message.0.contains("the user's own assertion"), "{message}");
}
