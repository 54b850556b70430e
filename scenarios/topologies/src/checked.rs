//! Word count with two ways of handling malformed records.
//!
//! `checked-words` sends a malformed record to the dead letters once, with the reason, and
//! continues. `strict-words` fails on it: the worker dies, restarts, reads the record again, and
//! dies again.

use stormglass_api::component::{Bolt, BoltContext, ComponentError, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::words::{Count, Words};

/// Stream of well-formed words.
pub const WORDS: &str = "words";
/// Stream of malformed records, each with the reason.
pub const DEAD_LETTERS: &str = "dead-letters";

/// Returns the reason why `text` is not a word, if any. A word consists of lowercase ASCII letters.
fn rejection_reason(text: &str) -> Option<&'static str> {
    match text.bytes().all(|letter| letter.is_ascii_lowercase()) {
        true if text.is_empty() => Some("an empty word"),
        true => None,
        false => Some("not a word"),
    }
}

/// Forwards words, and sends malformed records to the dead letters.
#[derive(Clone, Debug)]
pub struct Check {
    /// Whether it fails on a bad record instead.
    is_strict: bool,
}

impl Bolt for Check {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.named_stream(WORDS, &["word"]);
        if !self.is_strict {
            declarer.named_stream(DEAD_LETTERS, &["text", "reason"]);
        }
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let text = &tuple.values[0];
        match rejection_reason(text.as_str().unwrap_or_default()) {
            None => cx.emit_to(WORDS, std::slice::from_ref(text)),
            Some(reason) if self.is_strict => return Err(ComponentError(reason.into())),
            Some(reason) => cx.emit_to(DEAD_LETTERS, &[text.clone(), Value::from(reason)]),
        }
        Ok(())
    }
}

/// `words` -> `check` -> `count` by word -> `publish`, and malformed records to `dead-letters`.
pub fn checked() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("checked-words");
    builder.spout("words", Words, 2);
    builder.bolt("check", Check { is_strict: false }, 2).shuffle("words");
    add_counting(&mut builder);
    builder.sink("dead-letters", 1).shuffle_stream("check", DEAD_LETTERS).key(&["text"]);
    builder
}

/// Like [`checked`], but `check` fails on a malformed record.
pub fn strict() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("strict-words");
    builder.spout("words", Words, 2);
    builder.bolt("check", Check { is_strict: true }, 2).shuffle("words");
    add_counting(&mut builder);
    builder
}

fn add_counting(builder: &mut TopologyBuilder) {
    builder.bolt("count", Count, 4).fields_stream("check", WORDS, &["word"]);
    builder.sink("publish", 2).shuffle("count").key(&["word"]);
    builder.commutative();
}
