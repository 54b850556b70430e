//! Bolts whose results depend on more than their input and their saved state.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_tests::runs::{assert_passes, setup_with};
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;
use stormglass_verdict::finding::Finding;

/// Counts all words in a place that checkpoints do not cover.
#[derive(Clone, Debug)]
enum Counter {
    Field(i64),
    Shared(Arc<AtomicI64>),
}

impl Bolt for Counter {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "count"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let count = match self {
            Counter::Field(count) => {
                *count += 1;
                *count
            }
            Counter::Shared(count) => count.fetch_add(1, Ordering::Relaxed),
        };
        cx.emit(&[tuple.values[0].clone(), Value::Int(count)]);
        Ok(())
    }
}

fn counting(counter: Counter) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("counting");
    builder.spout("words", Words, 2);
    builder.bolt("counter", counter, 2).fields("words", &["word"]);
    builder.sink("publish", 1).shuffle("counter");
    builder
}

fn run(topology: fn() -> TopologyBuilder, faults: &str) -> RunOutcome {
    let text = format!(
        "name = \"counting\"\ntopology.name = \"counting\"\n\
         input = {{ rate = \"1k/s\", words = {{ count = 6000 }} }}\n{faults}"
    );
    let scenario = Arc::new(Scenario::parse(&text, "counting.toml").unwrap());
    setup_with(&scenario, &Registry::default().with("counting", topology), 3).run()
}

const CRASH: &str = "[[fault]]\nat = \"50%\"\ncrash = { who = \"worker\" }";

#[test]
fn state_in_a_field_is_found_by_one_crash() {
    let in_field = || counting(Counter::Field(0));
    assert_passes(&run(in_field, ""));
    let outcome = run(in_field, CRASH);
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "counter");
    assert!(matches!(violation.finding, Finding::StateInField { .. }), "{violation:#?}");
}

#[test]
fn results_that_nobody_can_repeat_are_found_without_a_crash() {
    let outcome = run(|| counting(Counter::Shared(Arc::default())), "");
    let [violation] = outcome.violations() else { panic!("{:#?}", outcome.findings) };
    assert_eq!(violation.subject.to_string(), "counter");
    assert!(matches!(violation.finding, Finding::NotRepeatable { .. }), "{violation:#?}");
}
