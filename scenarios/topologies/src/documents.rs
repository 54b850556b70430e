//! Document edits, for testing large state. A record is the name of an edited document. Each
//! document counts as a megabyte of state, but takes little real memory.

use stormglass_api::component::{Bolt, BoltContext, Outcome};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::words::Words;

/// Number of edits of a document. Counts as 1 MB of state.
pub const DOCUMENT: ValueState = ValueState::new(0, "document").weight(1_000_000);

/// Stores the documents, and emits the name and edit count of each edited one.
#[derive(Clone, Debug)]
pub struct Shelf;

impl Bolt for Shelf {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["document", "edits"]).state(DOCUMENT);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let edits = cx.get(DOCUMENT).and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(DOCUMENT, Value::Int(edits));
        cx.emit(&[tuple.values[0].clone(), Value::Int(edits)]);
        Ok(())
    }
}

/// `editors` -> `shelf` by document -> `publish`.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("documents");
    builder.spout("editors", Words, 1);
    builder.bolt("shelf", Shelf, 4).fields("editors", &["word"]);
    builder.sink("publish", 1).shuffle("shelf").key(&["document"]);
    builder.commutative();
    builder
}
