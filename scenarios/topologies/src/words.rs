//! Word count.
//!
//! [`topology`] reads one word per record, counts in a bolt, and publishes each new count.
//! [`lines`] first splits records into words. [`totals`] adds each micro-batch to a table that
//! outlives the job, as Trident does.
//!
//! All three call `commutative()`, which declares that the final counts do not depend on the order
//! of the input. They are then also compared with those of the whole input in one fixed order.

use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::ids::Root;
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::hash::fingerprint;

/// Number of occurrences of a word.
pub const COUNT: ValueState = ValueState::new(0, "count");

/// Emits the text of each record unchanged, in the field `word`.
#[derive(Clone, Debug)]
pub struct Words;

impl Spout for Words {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        out.emit(&[Value::from(&record.text)]);
        Ok(())
    }
}

/// Counts each word, and emits it with its count so far.
#[derive(Clone, Debug)]
pub struct Count;

impl Bolt for Count {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "count"]).state(COUNT);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let count = cx.get(COUNT).and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(COUNT, Value::Int(count));
        cx.emit(&[tuple.values[0].clone(), Value::Int(count)]);
        Ok(())
    }
}

/// `words` -> `count` by word -> `publish`.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("word-count");
    builder.spout("words", Words, 2);
    builder.bolt("count", Count, 4).fields("words", &["word"]);
    builder.sink("publish", 2).shuffle("count").key(&["word"]);
    builder.commutative();
    builder
}

/// Emits the words of a line, without punctuation and in lower case.
#[derive(Clone, Debug)]
pub struct Split;

impl Bolt for Split {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let line = tuple.values[0].as_str().unwrap_or("");
        let words = line.split(|letter: char| !letter.is_alphanumeric());
        for word in words.filter(|word| !word.is_empty()) {
            cx.emit(&[word.to_lowercase().into()]);
        }
        Ok(())
    }
}

/// `lines` -> `split` -> `count` by word -> `publish`.
pub fn lines() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("line-count");
    builder.spout("lines", Words, 2);
    builder.bolt("split", Split, 2).shuffle("lines");
    builder.bolt("count", Count, 4).fields("split", &["word"]);
    builder.sink("publish", 2).shuffle("count").key(&["word"]);
    builder.commutative();
    builder
}

/// Generates the sentence at a partition and offset, for `input.generator.name = "sentences"`.
pub fn sentence(seed: u64, at: Root) -> Option<String> {
    const PARTS: [&[&str]; 5] = [
        &["The", "A", "One", "Every", "No"],
        &["worker", "coordinator", "broker", "sink", "spout"],
        &["waits for", "restarts", "suspects", "loses", "follows"],
        &["the", "a", "one", "every", "no"],
        &["leader", "record", "checkpoint", "disk", "barrier"],
    ];
    let position = (u64::from(at.partition().0) << 48) ^ at.offset();
    // Successive digits of one hash choose the five parts of the sentence.
    let mut draw = fingerprint(&[seed.to_le_bytes(), position.to_le_bytes()].concat());
    let words = PARTS.map(|part| {
        let word = part[(draw % part.len() as u64) as usize];
        draw /= part.len() as u64;
        word
    });
    Some(words.join(" ") + ".")
}

/// Emits each word with the number 1.
#[derive(Clone, Debug)]
pub struct One;

impl Bolt for One {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["word", "number"]);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        cx.emit(&[tuple.values[0].clone(), Value::Int(1)]);
        Ok(())
    }
}

/// `words` -> `one` -> `totals`, which sums by word. Requires micro-batches.
pub fn totals() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("word-totals");
    builder.spout("words", Words, 2);
    builder.bolt("one", One, 2).shuffle("words");
    builder.sink("totals", 2).fields("one", &["word"]).aggregating();
    builder.commutative();
    builder
}
