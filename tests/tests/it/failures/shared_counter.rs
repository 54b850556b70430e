//! A deliberately invalid topology: clones of its bolt share a counter.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_tests::runs::{clones_are_independent, scenario, setup, setup_with, short};
use stormglass_topologies::{Registry, words};

/// Counts all words in a cell that all clones share. The simulator cannot see or fork this state.
#[derive(Clone, Debug, Default)]
struct SharedCounter {
    seen: Arc<AtomicI64>,
}

impl Bolt for SharedCounter {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "count"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let count = self.seen.fetch_add(1, Ordering::Relaxed);
        cx.emit(&[tuple.values[0].clone(), count.into()]);
        Ok(())
    }
}

fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("shared-counter");
    builder.spout("words", words::Words, 2);
    builder.bolt("count", SharedCounter::default(), 4).fields("words", &["word"]);
    builder.sink("publish", 2).shuffle("count");
    builder
}

#[test]
fn a_shared_counter_makes_clones_diverge() {
    let mut scenario = scenario("word-count", short("word-count"));
    assert!(clones_are_independent(&setup(&scenario, 0)));
    Arc::make_mut(&mut scenario).topology.name = "shared-counter".to_string();
    let registry = Registry::default().with("shared-counter", topology);
    assert!(!clones_are_independent(&setup_with(&scenario, &registry, 0)));
}
