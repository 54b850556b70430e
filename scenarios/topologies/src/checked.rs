//! Word count with two ways of handling malformed records.
//!
//! `checked-words` sends a malformed record to the dead letters once, with the reason, and
//! continues. `strict-words` fails on it: the worker dies, restarts, reads the record again, and
//! dies again.

use serde::{Deserialize, Serialize};
use stormglass_api::component::{ComponentError, Outcome};
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::typed::{Bolt, Context, Dataflow, Declarer, SideOutput};

use super::words::{Word, count, words};

const DEAD_LETTERS: SideOutput<Rejected> = SideOutput::new("dead-letters");

#[derive(Serialize, Deserialize)]
struct Rejected {
    text: String,
    reason: String,
}

/// Returns the reason why `text` is not a word, if any. A word consists of lowercase ASCII letters.
fn rejection_reason(text: &str) -> Option<&'static str> {
    match text.bytes().all(|letter| letter.is_ascii_lowercase()) {
        true if text.is_empty() => Some("an empty word"),
        true => None,
        false => Some("not a word"),
    }
}

/// Forwards words, and sends malformed records to the dead letters.
#[derive(Clone)]
struct Check {
    /// Whether it fails on a bad record instead.
    is_strict: bool,
}

impl Bolt for Check {
    type Input = Word;
    type Output = Word;

    fn declare(&self, declarer: &mut Declarer) {
        if !self.is_strict {
            declarer.side_output(DEAD_LETTERS);
        }
    }

    fn execute(&mut self, record: Word, cx: &mut Context<Word>) -> Outcome {
        match rejection_reason(&record.word) {
            None => cx.emit(record),
            Some(reason) if self.is_strict => return Err(ComponentError(reason.into())),
            Some(reason) => {
                cx.emit_to(DEAD_LETTERS, Rejected { text: record.word, reason: reason.into() });
            }
        }
        Ok(())
    }
}

/// `words` -> `check` -> `count` by word -> `publish`, and malformed records to `dead-letters`.
pub fn checked() -> TopologyBuilder {
    let flow = Dataflow::new("checked-words");
    let checked = words(&flow, "words", 2).bolt("check", 2, Check { is_strict: false });
    count(&flow, &checked);
    checked.side_output(DEAD_LETTERS).sink_with("dead-letters", 1, |sink| sink.key(&["text"]));
    flow.finish()
}

/// Like [`checked`], but `check` fails on a malformed record.
pub fn strict() -> TopologyBuilder {
    let flow = Dataflow::new("strict-words");
    count(&flow, &words(&flow, "words", 2).bolt("check", 2, Check { is_strict: true }));
    flow.finish()
}
