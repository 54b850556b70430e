//! Word count that publishes its counts to a table, where another bolt looks them up.
//!
//! `known` makes asynchronous look-ups in a distributed table or a database. With `updates`,
//! `tally` uses the counters, conditional writes and batches of a distributed table.

use std::collections::BTreeMap;

use stormglass_api::component::{Bolt, BoltContext, LookupRequest, Outcome, TableUpdate};
use stormglass_api::ids::TaskId;
use stormglass_api::topology::builder::TopologyBuilder;
use stormglass_api::topology::stream::{Declarer, TableAccess};
use stormglass_api::tuple::Tuple;
use stormglass_api::value::Value;
use stormglass_sim::settings::settings;

use super::words::{Count, Words};

/// Settings of the `known-words` topology.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct TableUse {
    /// Whether a bolt looks the words up. It needs a distributed table or a database.
    #[setting(default = true, structural)]
    pub look_ups: bool,
    /// Whether another bolt uses counters, conditional writes and batches in the distributed table.
    #[setting(default = false, structural)]
    pub updates: bool,
}

/// Maximum number of unanswered look-ups of a task: enough for a table in another data centre.
const CAPACITY: u32 = 1_000;

/// Looks up each key, and emits it with the second column of its published row.
#[derive(Clone, Debug)]
pub struct KnownRows {
    /// The sink that publishes the rows.
    pub table: &'static str,
    /// Value emitted for a key that has no row.
    pub default_value: Value,
}

impl Bolt for KnownRows {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["key", "value"]).table(TableAccess::LookUps).lookup_capacity(CAPACITY);
    }
    fn request(&mut self, tuple: &Tuple<'_>) -> Option<LookupRequest> {
        Some(LookupRequest::row(self.table, &tuple.values[..1]))
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let value = cx.looked_up().map_or(self.default_value.clone(), |row| row[1].clone());
        cx.emit(&[tuple.values[0].clone(), value]);
        Ok(())
    }
}

/// Rotates through three kinds of table update: counting the word, conditionally recording it as
/// the last word with its initial, and writing the word and its length in one batch.
#[derive(Clone, Debug, Default)]
pub struct WordTally {
    words: u64,
    /// Last known table row for each initial.
    last: BTreeMap<Value, Vec<Value>>,
    task: u16,
}

/// Name of the `tally` bolt and of its table.
const TALLY: &str = "tally";

impl Bolt for WordTally {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["key", "row"]).table(TableAccess::Updates).lookup_capacity(CAPACITY);
    }
    fn prepare(&mut self, task: TaskId) {
        self.task = task.0;
    }
    fn request(&mut self, tuple: &Tuple<'_>) -> Option<LookupRequest> {
        let word = &tuple.values[0];
        self.words += 1;
        let (key, update) = match self.words % 3 {
            0 => (["count".into(), word.clone()], TableUpdate::Add(1)),
            1 => {
                let (generation, task) = (tuple.id.generation().0, self.task);
                let unique = format!("{task} {generation} {}", self.words);
                let values = vec![word.clone(), unique.as_str().into()];
                let expected = self.last.get(&initial(word)).cloned();
                (["last".into(), initial(word)], TableUpdate::WriteIf { expected, values })
            }
            _ => {
                let length = word.as_str().map_or(0, str::len) as i64;
                let key = ["word".into(), word.clone()];
                let rows = vec![
                    (key.to_vec(), vec![word.clone()]),
                    (vec!["length".into(), word.clone()], vec![Value::Int(length)]),
                ];
                (key, TableUpdate::Batch(rows))
            }
        };
        Some(LookupRequest::update(TALLY, &key, update))
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let (word, row) = (&tuple.values[0], cx.looked_up().unwrap_or_default());
        cx.emit(&[word.clone(), row.first().cloned().unwrap_or(Value::Null)]);
        // Only conditional writes have two values.
        if row.len() == 2 {
            self.last.insert(initial(word), row);
        }
        Ok(())
    }
}

fn initial(word: &Value) -> Value {
    word.as_str().and_then(|word| word.get(..1)).unwrap_or("").into()
}

/// `words` -> `count` by word -> `publish`, which writes a row for each word; and `words` ->
/// `known` by word -> `seen`.
pub fn topology(settings: &TableUse) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("known-words");
    builder.spout("words", Words, 2);
    builder.bolt("count", Count, 2).fields("words", &["word"]);
    builder.sink("publish", 2).fields("count", &["word"]).idempotent();
    if settings.look_ups {
        let known = KnownRows { table: "publish", default_value: Value::Int(0) };
        builder.bolt("known", known, 2).fields("words", &["word"]);
        builder.sink("seen", 1).shuffle("known");
    }
    if settings.updates {
        builder.bolt(TALLY, WordTally::default(), 2).shuffle("words");
        builder.sink("tallied", 1).shuffle(TALLY);
    }
    builder.commutative();
    builder
}
