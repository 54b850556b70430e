//! Word count.
//!
//! [`topology`] reads one word per record, counts in a bolt, and publishes each new count. It is
//! untyped, as the baseline of the benchmarks.
//! [`lines`] first splits records into words. [`totals`] adds each micro-batch to a table that
//! outlives the job, as Trident does.
//!
//! All three call `commutative()`, which declares that the final counts do not depend on the order
//! of the input. They are then also compared with those of the whole input in one fixed order.

use serde::{Deserialize, Serialize};
use stormglass_api::component::{Bolt, BoltContext, Outcome, Record, Spout, SpoutContext};
use stormglass_api::ids::Root;
use stormglass_api::state::ValueState;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::Declarer;
use stormglass_api::tuple::Tuple;
use stormglass_api::typed::{Dataflow, Stream};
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

/// A record with the one field `word`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Word {
    pub(crate) word: String,
}

/// Adds a spout that reads the text of each record.
pub(crate) fn words<'a>(flow: &'a Dataflow, name: &str, tasks: u16) -> Stream<'a, Word> {
    flow.spout_with(name, tasks, |record| Ok([Word { word: record.text.to_string() }]))
}

/// Adds `count` by word -> `publish`.
pub(crate) fn count(flow: &Dataflow, words: &Stream<'_, Word>) {
    #[derive(Serialize, Deserialize)]
    struct Counted {
        word: String,
        count: u64,
    }
    words
        .fields(&["word"])
        .stateful_map("count", 4, |Word { word }, count: &mut u64| {
            *count += 1;
            Counted { word, count: *count }
        })
        .sink_with("publish", 2, |sink| sink.key(&["word"]));
    flow.untyped(|builder| _ = builder.commutative());
}

/// `lines` -> `split`, without punctuation and in lower case -> `count` by word -> `publish`.
pub fn lines() -> TopologyBuilder {
    let flow = Dataflow::new("line-count");
    let split = words(&flow, "lines", 2).flat_map("split", 2, |Word { word: line }| {
        let words = line.split(|letter: char| !letter.is_alphanumeric());
        let words = words.filter(|word| !word.is_empty());
        Vec::from_iter(words.map(|word| Word { word: word.to_lowercase() }))
    });
    count(&flow, &split);
    flow.finish()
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

/// `words` -> `one` -> `totals`, which sums by word. Requires micro-batches.
pub fn totals() -> TopologyBuilder {
    #[derive(Serialize, Deserialize)]
    struct Numbered {
        word: String,
        number: u64,
    }
    let flow = Dataflow::new("word-totals");
    words(&flow, "words", 2)
        .map("one", 2, |Word { word }| Numbered { word, number: 1 })
        .fields(&["word"])
        .sink_with("totals", 2, |sink| sink.aggregating());
    flow.untyped(|builder| _ = builder.commutative());
    flow.finish()
}
