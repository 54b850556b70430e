//! Topologies that declare their results independent of the order of the input.

use std::sync::Arc;

use stormglass_api::component::{
    Bolt, BoltContext, ComponentError, Outcome, Record, Spout, SpoutContext,
};
use stormglass_api::time::WatermarkStrategy;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup_with};
use stormglass_topologies::Registry;
use stormglass_topologies::visits::{self, PageViews};
use stormglass_topologies::words::{COUNT, Count, Words};
use stormglass_verdict::checks::{CheckKind, Skipped};
use stormglass_verdict::finding::Finding;

/// Emits the first three occurrences of each word with their partitions, so its output depends on
/// which partition is read first.
#[derive(Clone, Debug)]
struct FirstThree;

impl Bolt for FirstThree {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "partition"]).state(COUNT);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let count = cx.get(COUNT).and_then(Value::as_int).unwrap_or(0);
        if count < 3 {
            cx.put(COUNT, Value::Int(count + 1));
            let partition = i64::from(tuple.root.partition().0);
            cx.emit(&[tuple.values[0].clone(), Value::Int(partition)]);
        }
        Ok(())
    }
}

fn commutative_topology(bolt: impl Bolt + 'static) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("any-order");
    builder.spout("words", Words, 2);
    builder.bolt("by-word", bolt, 2).fields("words", &["word"]);
    builder.sink("publish", 1).shuffle("by-word").key(&["word"]);
    builder.commutative().commutative_outputs();
    builder
}

fn run(topology: fn() -> TopologyBuilder, sink: &str) -> RunOutcome {
    run_records(topology, sink, 6_000)
}

fn run_records(topology: fn() -> TopologyBuilder, sink: &str, records: u64) -> RunOutcome {
    let text = format!(
        "name = \"any-order\"\n\
         topology = {{ name = \"any-order\", sinks.publish = \"{sink}\" }}\n\
         input = {{ rate = \"1k/s\", words = {{ count = {records} }} }}\n\
         [[fault]]\nat = \"50%\"\ncrash = {{ who = \"worker\" }}"
    );
    let scenario = Arc::new(Scenario::parse(&text, "any-order.toml").unwrap());
    setup_with(&scenario, &Registry::default().with("any-order", topology), 3).run()
}

#[test]
fn results_of_any_order_pass() {
    for sink in ["transactional", "idempotent"] {
        assert_passes(&run(|| commutative_topology(Count), sink));
    }
}

#[test]
fn results_that_depend_on_the_order_are_found() {
    let outcome = run(|| commutative_topology(FirstThree), "transactional");
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "publish");
    let Finding::OutputsDependOnOrder { outputs, example, .. } = &violation.finding else {
        panic!("{violation:#?}")
    };
    assert!(*outputs > 0 && example.as_ref().is_some_and(|row| row.0.len() == 2));
}

#[derive(Clone, Debug)]
struct Stamp;

impl Bolt for Stamp {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["time"]);
    }
    fn execute(&mut self, _: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let now = cx.wall_clock();
        cx.emit(&[Value::Int(now)]);
        Ok(())
    }
}

#[test]
fn a_clock_excuses_only_the_sinks_behind_it() {
    let topology = || {
        let mut builder = commutative_topology(FirstThree);
        builder.bolt("a-stamp", Stamp, 1).shuffle("words");
        builder.sink("a-time", 1).shuffle("a-stamp");
        builder
    };
    let outcome = run(topology, "transactional");
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "publish");
}

#[derive(Clone, Debug)]
struct TimedWords;

impl Spout for TimedWords {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "time"]);
    }
    fn next(&mut self, record: &Record, cx: &mut dyn SpoutContext) -> Outcome {
        cx.emit(&[record.text.as_str().into(), Value::Int(0)]);
        Ok(())
    }
}

/// Fails at the last record of the whole input, which only a task that sees all records can reach.
#[derive(Clone, Debug, Default)]
struct Overflow {
    tuples: u32,
}

impl Bolt for Overflow {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]).state(COUNT).timers();
    }
    fn execute(&mut self, _: &Tuple<'_>, _: &mut dyn BoltContext) -> Outcome {
        self.tuples += 1;
        if self.tuples == 6000 { Err(ComponentError("too many".into())) } else { Ok(()) }
    }
}

#[test]
fn a_failure_excuses_only_the_sinks_behind_it() {
    let topology = || {
        let mut builder = TopologyBuilder::new("any-order");
        builder
            .spout("words", TimedWords, 2)
            .watermarks("time", WatermarkStrategy::bounded(Span::secs(1)));
        builder.bolt("a-overflow", Overflow::default(), 2).fields("words", &["word"]);
        builder.sink("a-sink", 1).shuffle("a-overflow");
        builder.bolt("by-word", FirstThree, 2).fields("words", &["word"]);
        builder.sink("publish", 1).shuffle("by-word");
        builder.commutative_outputs();
        builder
    };
    let outcome = run(topology, "transactional");
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "publish");
    let skipped = outcome.skipped(CheckKind::AnyOrder);
    assert!(matches!(skipped, Some(Skipped::FailsInOtherOrder { .. })), "{skipped:?}");
}

#[test]
#[ignore = "slow: many or long runs"]
fn a_long_input_with_timers_is_checked_in_slices() {
    let topology = || {
        let settings = PageViews { window: Span::secs(1), ..PageViews::default() };
        let mut builder = visits::topology(&settings);
        builder.bolt("first", FirstThree, 2).fields("visits", &["page"]);
        builder.sink("wrong", 1).shuffle("first");
        builder
    };
    let outcome = run_records(topology, "transactional", 40_000);
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "wrong");
}

/// Passes each tuple on at once, and depends on watermarks.
#[derive(Clone, Debug)]
struct Timed;

impl Bolt for Timed {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "partition"]).timers();
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(tuple.values);
        Ok(())
    }
}

#[test]
fn the_outputs_of_an_endless_input_are_among_those_of_any_order() {
    let topology = || {
        let mut builder = visits::topology(&PageViews::default());
        builder.bolt("first", FirstThree, 2).fields("visits", &["page"]);
        builder.bolt("timed", Timed, 1).fields("first", &["word"]);
        builder.sink("wrong", 1).shuffle("timed");
        builder
    };
    let text = "name = 'endless'
        topology.name = 'endless'
        input = { rate = '1k/s', endless = true, words.count = 1000 }";
    let scenario = Arc::new(Scenario::parse(text, "endless.toml").unwrap());
    let outcome = setup_with(&scenario, &Registry::default().with("endless", topology), 3).run();
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "wrong");
}
