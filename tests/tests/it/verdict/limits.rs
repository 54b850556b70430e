//! Jobs that would never end or would exhaust the machine end with a verdict that names the limit.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::state::ValueState;
use stormglass_api::time::Timer;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::{RunOutcome, Why};
use stormglass_scenarios::run::Run;
use stormglass_sim::time::Instant;
use stormglass_tests::runs::{assert_passes, scenario, setup, setup_with};
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;

const TEXT: ValueState = ValueState::new(0, "text");

/// A bolt that consumes unbounded time or memory.
#[derive(Clone, Copy, Debug)]
enum Runaway {
    EmitsForEver,
    /// Each timer sets another that is due immediately.
    ChainsTimers,
    DoublesState,
    /// Stores 100 kB under a new key for each tuple: little per checkpoint, but much in total.
    AccumulatesKeys,
}

impl Bolt for Runaway {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]).state(TEXT).processing_timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let text = cx.get(TEXT).and_then(Value::as_str).unwrap_or("x");
        match self {
            Runaway::EmitsForEver => loop {
                cx.emit(tuple.values);
            },
            Runaway::ChainsTimers => cx.set_processing_timer(0),
            Runaway::DoublesState => cx.put(TEXT, text.repeat(2).into()),
            Runaway::AccumulatesKeys => cx.put(TEXT, "x".repeat(100_000).into()),
        }
        Ok(())
    }
    fn on_timer(&mut self, _: &Timer<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.set_processing_timer(0);
        Ok(())
    }
}

fn topology(bolt: Runaway) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("runaway");
    builder.spout("words", Words, 1);
    builder.bolt("guilty", bolt, 1).fields("words", &["word"]);
    builder.sink("publish", 1).shuffle("guilty");
    builder
}

fn run(bolt: Runaway, settings: &str) -> RunOutcome {
    let make = match bolt {
        Runaway::EmitsForEver => || topology(Runaway::EmitsForEver),
        Runaway::ChainsTimers => || topology(Runaway::ChainsTimers),
        Runaway::DoublesState => || topology(Runaway::DoublesState),
        Runaway::AccumulatesKeys => || topology(Runaway::AccumulatesKeys),
    };
    let registry = Registry::default().with("runaway", make);
    let text = format!(
        "name = 'runaway'\ntopology.name = 'runaway'\n\
         limits = {{ events = 500_000, memory = '20MB' }}\n{settings}"
    );
    let scenario = Arc::new(Scenario::parse(&text, "runaway.toml").expect("a scenario"));
    setup_with(&scenario, &registry, 0).run()
}

#[track_caller]
fn why_inconclusive(outcome: &RunOutcome) -> &Why {
    &outcome.inconclusive_reason().unwrap_or_else(|| panic!("{:#?}", outcome.findings)).why
}

#[test]
fn a_bolt_that_runs_away_is_stopped_under_each_mechanism() {
    for (recovery, guarantee) in [
        ("checkpoints", "exactly-once"),
        ("changelog", "exactly-once"),
        ("stateful-bolts", "at-least-once"),
    ] {
        let settings = format!(
            "recovery = '{recovery}'\nguarantee = '{guarantee}'\n\
             input = {{ rate = '100/s', words = {{ count = 100, vocabulary = 1 }} }}"
        );
        let emits = run(Runaway::EmitsForEver, &settings);
        assert!(
            matches!(why_inconclusive(&emits), Why::MemoryLimit { task: Some(_), .. }),
            "{recovery}"
        );
        // No task is running if the limit is detected by measuring all state.
        let doubles = run(Runaway::DoublesState, &settings);
        assert!(matches!(why_inconclusive(&doubles), Why::MemoryLimit { .. }), "{recovery}");
    }
}

#[test]
fn timers_without_an_end_reach_the_limit_on_events() {
    let outcome = run(Runaway::ChainsTimers, "input = { rate = '1/s', words = { count = 1 } }");
    assert!(matches!(
        why_inconclusive(&outcome),
        Why::EventLimit { limit: 500_000, task: Some(_) }
    ));
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_state_counts_across_checkpoints_and_tuples_do_not() {
    let input = "input = { rate = '10/s', words = { count = 300, skew = 0.0 } }";
    assert!(matches!(
        why_inconclusive(&run(Runaway::AccumulatesKeys, input)),
        Why::MemoryLimit { .. }
    ));
    // All tuples together exceed the limit, but those between two checkpoints do not. The outputs
    // stay, and take 14 MB of it.
    for recovery in ["checkpoints", "changelog", "acking", "stateful-bolts"] {
        let (recovery, guarantee) = (format!("recovery={recovery}"), "guarantee=at-least-once");
        let settings = ["limits.memory=17MB", "fault=[]", "chaos=[]", &recovery, guarantee];
        assert_passes(&setup(&scenario("word-count", &settings), 0).run());
    }
}

#[test]
fn a_run_ends_at_the_same_event_however_it_is_driven() {
    let settings = ["cluster.heartbeat-interval=100us", "limits.events=100_000"];
    let setup = setup(&scenario("word-count", &settings), 0);
    let whole = setup.clone().run();
    assert!(matches!(why_inconclusive(&whole), Why::EventLimit { task: None, .. }));
    let mut stepped = Run::new(setup);
    while stepped.advance(Instant(stepped.now().nanos() + 1_000_000)) {}
    assert_eq!(stepped.finish(), whole);
}
