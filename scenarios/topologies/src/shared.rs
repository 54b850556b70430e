//! A deliberately invalid topology: clones of its bolt share a counter.
//!
//! This is a planted bug, which `check_fork` must catch.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;

use super::{Registry, words};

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

#[must_use]
pub fn register(registry: Registry) -> Registry {
    registry.with("shared-counter", topology)
}
