//! Example for application developers: fault injection into a custom topology.
//!
//! Two bolts, four lines of wiring, one fault, ten seeds. Each run is checked record by record
//! against the results that the same bolts compute from the input.

use std::sync::Arc;

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_format::scenario::{ActionSpec, FaultSpec, InputSource, Scenario, Target, Time};
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sim::units::{Rate, Text};
use stormglass_tests::runs::clones_are_independent;
use stormglass_topologies::Registry;
use stormglass_topologies::words::Words;

/// Emits each word with its first letter as the key.
#[derive(Clone, Debug)]
struct Initial;

impl Bolt for Initial {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["letter", "word"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let word = tuple.values[0].as_str().unwrap_or_default();
        cx.emit(&[word[..1].into(), word.into()]);
        Ok(())
    }
}

/// Length of the longest word so far. State is keyed, so there is one value per letter.
const LONGEST: ValueState = ValueState::new(0, "longest");

/// Emits every word that is longer than all earlier words with the same first letter.
#[derive(Clone, Debug)]
struct Longest;

impl Bolt for Longest {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["letter", "word"]).state(LONGEST);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let [letter, word] = tuple.values else { return Ok(()) };
        let length = word.as_str().map_or(0, str::len) as i64;
        if cx.get(LONGEST).and_then(Value::as_int) < Some(length) {
            cx.put(LONGEST, length.into());
            cx.emit(&[letter.clone(), word.clone()]);
        }
        Ok(())
    }
}

fn longest_words() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("longest-words");
    builder.spout("words", Words, 2);
    builder.bolt("initial", Initial, 2).shuffle("words");
    builder.bolt("longest", Longest, 3).fields("initial", &["letter"]);
    builder.sink("publish", 1).shuffle("longest");
    builder
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_the_longest_words_survive_a_crash() {
    let registry = Registry::default().with("longest-words", longest_words);
    let words = InputSource::words(8_000, 2_000, 1.0);
    let rate = Rate::parse("1k/s").unwrap();
    let mut scenario = Scenario::new("mine", "longest-words", rate, words);
    let target = Target::WorkerOf("longest".to_string());
    scenario.faults.push(FaultSpec::once(
        Time::FaultPhase,
        ActionSpec::Crash { down: None },
        target,
    ));
    let scenario = Arc::new(scenario);
    for seed in 0..10 {
        let setup = Setup::new(&scenario, &registry, &catalog::file, seed).unwrap();
        // Checks that the bolts are plain values, which they must be.
        assert!(clones_are_independent(&setup));
        let outcome = setup.run();
        assert_eq!(outcome.verdict.name(), "passed", "{:#?}", outcome.findings);
        assert_eq!(outcome.effective_faults(), 1);
        assert!(outcome.published["publish"] > 0);
    }
}
