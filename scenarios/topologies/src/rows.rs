//! Word count that publishes its counts to a table, where another bolt looks them up.
//!
//! With a distributed table (`cluster.table-nodes`) or a database (`sink.database`), lookups are
//! asynchronous: `known` buffers its words in a field and acks them only when the reply arrives.
//! With `updates`, `tally` uses the counters, conditional writes and batches of a distributed
//! table.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use stormglass_engine::api::builder::TopologyBuilder;
use stormglass_engine::api::component::{Bolt, BoltContext, FoundRow, Outcome, TableUpdate};
use stormglass_engine::api::stream::{DEFAULT_STREAM, Declarer, TableAccess};
use stormglass_engine::api::tuple::{MessageId, Tuple};
use stormglass_engine::api::value::Value;
use stormglass_sim::settings::Settings;

use super::words::{Count, Words};

/// Settings of the `known-words` topology.
#[derive(Clone, PartialEq, Debug, Settings, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct TableUse {
    /// Whether a bolt looks the words up. It needs a distributed table.
    #[setting(default = true)]
    pub look_ups: bool,
    /// Whether another bolt uses counters, conditional writes and batches in the distributed table.
    #[setting(default = false)]
    pub updates: bool,
}

/// Looks up each key, and emits it with the second column of its published row.
#[derive(Clone, Debug)]
pub struct KnownRows {
    /// The sink that publishes the rows.
    pub table: &'static str,
    /// Value emitted for a key that has no row.
    pub default_value: Value,
    /// Tuples whose lookups are pending, with their keys.
    pub waiting: Vec<(MessageId, Value)>,
}

impl Bolt for KnownRows {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["key", "value"]).manual_ack().table(TableAccess::LookUps);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let key = &tuple.values[0];
        self.waiting.push((tuple.id, key.clone()));
        cx.look_up(self.table, std::slice::from_ref(key));
        Ok(())
    }
    fn on_row(&mut self, row: &FoundRow<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let value = row.values.map_or(&self.default_value, |values| &values[1]).clone();
        // One reply serves all tuples that wait for this key.
        self.waiting.retain(|(id, key)| {
            let is_other_key = *key != row.key[0];
            if !is_other_key {
                cx.emit_anchored(Some(*id), DEFAULT_STREAM, &[key.clone(), value.clone()]);
                cx.ack(*id);
            }
            is_other_key
        });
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
    waiting: Vec<(MessageId, Vec<Value>)>,
}

/// Name of the `tally` bolt and of its table.
const TALLY: &str = "tally";

impl Bolt for WordTally {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["key", "row"]).manual_ack().table(TableAccess::Updates);
    }
    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let word = &tuple.values[0];
        self.words += 1;
        let (key, update) = match self.words % 3 {
            0 => {
                let key = vec!["count".into(), word.clone()];
                (key.clone(), TableUpdate::Add { key, number: 1 })
            }
            1 => {
                let initial = word.as_str().and_then(|word| word.get(..1)).unwrap_or("");
                let key = vec!["last".into(), initial.into()];
                let expected = self.last.get(&key[1]).cloned();
                // The random value makes each write unique.
                let values = vec![word.clone(), Value::Int(cx.random() as i64)];
                (key.clone(), TableUpdate::WriteIf { key, expected, values })
            }
            _ => {
                let length = word.as_str().map_or(0, str::len) as i64;
                let key = vec!["word".into(), word.clone()];
                let rows = vec![
                    (key.clone(), vec![word.clone()]),
                    (vec!["length".into(), word.clone()], vec![Value::Int(length)]),
                ];
                (key, TableUpdate::Batch(rows))
            }
        };
        // Requests from before a restart get no replies.
        self.waiting.retain(|(id, _)| id.generation() == tuple.id.generation());
        self.waiting.push((tuple.id, key));
        cx.update_table(TALLY, update);
        Ok(())
    }
    fn on_row(&mut self, row: &FoundRow<'_>, cx: &mut dyn BoltContext) -> Outcome {
        if let (Some("last"), Some(values)) = (row.key[0].as_str(), row.values) {
            self.last.insert(row.key[1].clone(), values.to_vec());
        }
        if let Some(at) = self.waiting.iter().position(|(_, key)| key == row.key) {
            let (id, _) = self.waiting.remove(at);
            let values = row.values.map(|values| values[0].clone()).unwrap_or(Value::Null);
            cx.emit_anchored(Some(id), DEFAULT_STREAM, &[row.key[1].clone(), values]);
            cx.ack(id);
        }
        Ok(())
    }
}

/// `words` -> `count` by word -> `publish`, which writes a row for each word; and `words` ->
/// `known` by word -> `seen`.
pub fn topology(settings: &TableUse) -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("known-words");
    builder.spout("words", Words, 2);
    builder.bolt("count", Count, 2).fields("words", &["word"]);
    builder.sink("publish", 2).fields("count", &["word"]).idempotent();
    if settings.look_ups {
        let known =
            KnownRows { table: "publish", default_value: Value::Int(0), waiting: Vec::new() };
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
