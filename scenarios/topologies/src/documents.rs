//! Document edits, for testing large state. A record is the name of an edited document. Each
//! document counts as a megabyte of state, but takes little real memory.

use serde::{Deserialize, Serialize};
use stormglass_api::component::ComponentError;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::typed::{Bolt, Context, Dataflow, Declarer, ValueState};

use super::words::{Word, words};

/// Number of edits of a document. Counts as 1 MB of state.
const DOCUMENT: ValueState<u64> = ValueState::new("document").weight(1_000_000);

#[derive(Serialize, Deserialize)]
struct Version {
    document: String,
    edits: u64,
}

/// Stores the documents, and emits each new version.
#[derive(Clone)]
struct Shelf;

impl Bolt for Shelf {
    type Input = Word;
    type Output = Version;

    fn declare(&self, declarer: &mut Declarer) {
        declarer.state(DOCUMENT);
    }

    fn execute(&mut self, edit: Word, cx: &mut Context<Version>) -> Result<(), ComponentError> {
        let edits = DOCUMENT.get(cx).unwrap_or(0) + 1;
        DOCUMENT.put(cx, &edits);
        cx.emit(Version { document: edit.word, edits });
        Ok(())
    }
}

/// `editors` -> `shelf` by document -> `publish`.
pub fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("documents");
    let versions = words(&flow, "editors", 1).fields(&["word"]).bolt("shelf", 4, Shelf);
    versions.sink_with("publish", 1, |sink| sink.key(&["document"]));
    flow.untyped(|builder| _ = builder.commutative());
    flow.finish()
}
