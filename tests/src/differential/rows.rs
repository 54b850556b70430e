//! The records of generated cases: few keys, with ties, nulls, disorder, late rows and deletes.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_sim::draw::{Draw, RandomStream};

use super::case::START_MS;
use crate::random_sql::pick;

/// Event time of the last row of a table with a watermark. It closes all other windows.
const LAST_TIME_MS: u64 = 50 * 60_000;

/// A source table from the grammar. It is not parsed with our planner, which might reject it.
pub(super) struct SourceTable {
    pub(super) name: String,
    pub(super) declaration: String,
}

impl SourceTable {
    fn has(&self, words: &str) -> bool {
        self.declaration.contains(words)
    }

    /// Returns the column that identifies a row, if rows change.
    fn key(&self) -> Option<&'static str> {
        let has_changes = self.has("PRIMARY KEY") || self.has("debezium-json");
        has_changes.then_some(if self.has("PRIMARY KEY (k)") { "k" } else { "id" })
    }

    fn draw_row(&self, id: u64, time_ms: u64, random: &mut RandomStream) -> Json {
        let mut columns = vec![
            ("k", json!(["a", "a", "a", "b", "b", "c"])),
            ("v", json!([-1, 0, 1, 1, 2, 2, 3, 3, 4, 5])),
            ("d", json!([0.0, 0.05, 1.5, 1.5, 2.25, -3.1, 99.99])),
            ("s", json!(["", "a", "Ab 1", "b,c", "a,b,a", " x ", "12"])),
        ];
        if self.has("arr ARRAY") {
            columns.extend([
                ("j", json!([r#"{"a":1,"o":{"b":[2]}}"#, r#"{"a":"x"}"#, "no JSON"])),
                ("arr", json!([[], [1], [2, null, 2]])),
                ("m", json!([{}, { "a": 1 }, { "a": null, "b": 2 }])),
                ("r", json!([{ "x": 1, "y": "p" }, { "x": 3 }, { "y": "q" }])),
            ]);
        }
        let (minute, second, milli) = (time_ms / 60_000, time_ms / 1_000 % 60, time_ms % 1_000);
        let time = format!("2026-01-01 00:{minute:02}:{second:02}.{milli:03}");
        let mut row = json!({ "id": id, "ts": time });
        for (name, values) in columns {
            let is_null = random.below(10) == 0 && self.key() != Some(name);
            let value = pick(random, values.as_array().expect("it is a list"));
            row[name] = if is_null { Json::Null } else { value.clone() };
        }
        row
    }

    /// Returns the record that replaces `before` by `after`. Either may be null.
    fn record(&self, before: &Json, after: &Json) -> Json {
        if self.has("debezium-json") {
            let operation = match (before, after) {
                (Json::Null, _) => "c",
                (_, Json::Null) => "d",
                _ => "u",
            };
            let event = json!({ "before": before, "after": after, "op": operation });
            return json!({ "key": null, "value": event.to_string() });
        }
        let row = if after.is_null() { before } else { after };
        let key = self.key().map(|key| json!({ key: row[key] }).to_string());
        json!({ "key": key, "value": after.is_object().then(|| after.to_string()) })
    }

    fn draw_records(&self, has_late_rows: bool, random: &mut RandomStream) -> Vec<Json> {
        let (mut live, mut records, mut highest) = (BTreeMap::new(), Vec::new(), 0_u64);
        for number in 1..=random.between(8, 16) {
            highest += *pick(random, &[0, 0, 1, 500, 999, 1_000, 1_000, 2_000, 2_000, 6_000]);
            let delays = [0, 0, 0, 0, 500, 999, 2_000, 7_000];
            let delay = *pick(random, &delays[..if has_late_rows { 8 } else { 6 }]);
            let id = if self.key().is_some() { random.between(1, 5) } else { number };
            let row = self.draw_row(id, highest.saturating_sub(delay), random);
            let key = row[self.key().unwrap_or("id")].to_string();
            let before: &mut Json = live.entry(key).or_default();
            let after = match random.below(10) {
                0..=2 if before.is_object() => Json::Null,
                3 if before.is_object() => before.clone(),
                _ => row,
            };
            records.push(self.record(before, &after));
            *before = after;
        }
        records
    }
}

/// Returns the records by place, and the number of steps. Each step feeds one table.
pub(super) fn draw_inputs(tables: &[SourceTable], random: &mut RandomStream) -> (Json, u64) {
    let has_late_rows = random.below(2) == 0;
    let records = tables.iter().map(|table| (table, table.draw_records(has_late_rows, random)));
    let (mut unread, mut steps) = (Vec::from_iter(records), Vec::new());
    while !unread.is_empty() {
        let at = random.below(unread.len() as u64) as usize;
        let (table, records) = &mut unread[at];
        let count = records.len().min(random.between(1, 4) as usize);
        steps.push((*table, Vec::from_iter(records.drain(..count))));
        unread.retain(|(_, records)| !records.is_empty());
    }
    for table in tables.iter().filter(|table| table.has("WATERMARK")) {
        let mut row = table.draw_row(999, LAST_TIME_MS, random);
        row["k"] = "zz".into();
        steps.push((table, vec![table.record(&Json::Null, &row)]));
    }
    let (mut inputs, count) = (BTreeMap::<String, Vec<Json>>::new(), steps.len() as u64);
    for (step, (table, records)) in (1_i64..).zip(steps) {
        let system = if table.has("'jdbc'") { "jdbc" } else { "kafka" };
        for mut record in records {
            record["step"] = step.into();
            record["partition"] = 0.into();
            record["timestamp"] = (START_MS + step * 1_000).into();
            inputs.entry(format!("{system}:{}", table.name)).or_default().push(record);
        }
    }
    (json!(inputs), count)
}
