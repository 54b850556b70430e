//! Word count in which a bolt reads and writes the state of other bolts.
//!
//! For each word and each count update, `compare` reads the word's current count from the state of
//! `count`. It also writes to `initials`, which counts words by their first letter.

use stormglass_api::component::{Bolt, BoltContext, ComponentError, Outcome, StateWrite};
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;

use super::words::{COUNT, Count, Words};

/// The last count that was read for a word.
const LATEST: ValueState = ValueState::new(0, "latest");
const TOTAL: ValueState = ValueState::new(0, "total");

/// Emits each word with its current count, which may have risen since the tuple was emitted.
#[derive(Clone, Debug)]
pub struct Compare;

impl Bolt for Compare {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "present"]).state(LATEST);
        declarer.reads("count", &["word"]).writes("initials", &["initial"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (word, count) = (&tuple.values[0], tuple.values.get(1));
        let current = cx.read("count", COUNT).unwrap_or(Value::Int(0));
        if let Some(count) = count.filter(|count| current < **count) {
            let message = format!("the count of `{word}` was {count}, and is {current}");
            return Err(ComponentError(message));
        }
        cx.put(LATEST, current.clone());
        // A tuple without a count comes directly from `words`, once for each occurrence of a word.
        if count.is_none() {
            let initial = word.as_str().and_then(|word| word.chars().next()).unwrap_or(' ');
            cx.write("initials", &[initial.to_string().into()], TOTAL, Value::Int(1));
        }
        cx.emit(&[word.clone(), current]);
        Ok(())
    }
}

/// Sums the values written to its state, and emits each new sum.
#[derive(Clone, Debug)]
pub struct Initials;

impl Bolt for Initials {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["initial", "total"]).state(TOTAL);
    }
    fn execute(&mut self, _: &Tuple<'_>, _: &mut dyn BoltContext) -> Outcome {
        Ok(())
    }
    fn on_write(&mut self, write: &StateWrite<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let number = |value: Option<&Value>| value.and_then(Value::as_int).unwrap_or(0);
        let total = number(cx.get(TOTAL)) + number(Some(write.value));
        cx.put(TOTAL, total.into());
        cx.emit(&[write.key[0].clone(), total.into()]);
        Ok(())
    }
}

/// `words` -> `count` by word; both -> `compare` by word -> `publish`. `compare` writes to
/// `initials`, which sends its sums to `totals`.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("word-initials");
    builder.spout("words", Words, 2);
    builder.bolt("count", Count, 2).fields("words", &["word"]);
    let compare = builder.bolt("compare", Compare, 2);
    compare.fields("count", &["word"]).fields("words", &["word"]);
    builder.bolt("initials", Initials, 2);
    builder.sink("publish", 1).shuffle("compare");
    builder.sink("totals", 1).shuffle("initials");
    builder
}
