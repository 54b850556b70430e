//! Compares micro-batches with Trident's: the rows that each batch attempt reads, stores and emits.
//!
//! The engine provides batches, spouts, tables and aggregates. A case does not name its topology,
//! so that is inferred from the field names in the output and their numbers of values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use stormglass_engine::micro_batches::batch_table::{BatchRow, BatchTable, TableKind};
use stormglass_engine::model::ids::Txid;

use crate::{Outcome, first_difference};

mod batches;
mod columns;
mod records;

/// Intended deviation from Trident: see [`BatchTable::take_back`].
const UNDO_RULE: &str = "a new attempt of a batch first takes back what the one before has stored";

/// Supported field names in the output rows of a case.
#[rustfmt::skip]
const KNOWN_FIELDS: [&str; 23] = [
    "after", "aggregates", "attempt", "batch", "count", "emits", "error", "fails", "max", "min",
    "new", "newValues", "partition", "query", "returns", "spoutAck", "spoutEmits", "spoutFail",
    "stored", "stores", "sum", "update", "value",
];

/// Whether a case was recorded from Trident.
pub(crate) fn handles_case(folder: &str, _: &str) -> bool {
    folder == "trident"
}

pub(crate) fn run(case: &Json) -> Outcome {
    let columns = output_fields(case);
    if !columns.iter().all(|name| KNOWN_FIELDS.contains(name)) {
        return Outcome::NotRun("windows, joins and further operators of Trident");
    }
    let play = |undoes_attempts| {
        let output = match &case["parameters"]["spout"] {
            _ if case["input"][0].get("batch").is_some() => replay_table_calls(case),
            Json::String(spout) if spout.starts_with("ordinary") => records::replay(case),
            _ if case["parameters"].get("maxSpoutPending").is_some() => {
                batches::replay_pipelined(case)
            }
            _ => batches::replay(case, undoes_attempts),
        };
        output.map_or_else(|unknown| Some(format!("  {unknown}")), |rows| difference(case, &rows))
    };
    match play(true) {
        None => Outcome::Equal,
        Some(_) if play(false).is_none() => Outcome::DiffersByDesign(UNDO_RULE),
        Some(difference) => Outcome::Differs(difference),
    }
}

/// Returns the field names that occur in a case's output rows.
fn output_fields(case: &Json) -> BTreeSet<&str> {
    let rows = case["output"].as_array().into_iter().flatten().filter_map(Json::as_object);
    rows.flat_map(|row| row.keys().map(String::as_str)).collect()
}

/// Returns the first difference in the output or in the lists `emitted`, `processed` and
/// `committed`.
fn difference(case: &Json, rows: &[Json]) -> Option<String> {
    let input = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    let lists = ["emitted", "processed", "committed"].map(|name| case[name].as_array());
    let recorded = case["output"].as_array().into_iter().chain(lists.into_iter().flatten());
    let recorded: Vec<Json> = recorded.flatten().cloned().collect();
    // Several tasks or sources produce the rows of a batch concurrently, in any order.
    if case["note"].as_str().is_some_and(|note| note.contains("sorted")) {
        let sorted = |rows: &[Json]| {
            let mut rows = rows.to_vec();
            rows.sort_by_key(|row| {
                let number = |name: &str| row[name].as_u64();
                (number("batch"), number("attempt"), row["fails"].is_string(), row.to_string())
            });
            rows
        };
        return first_difference(input, &sorted(&recorded), &sorted(rows));
    }
    first_difference(input, &recorded, rows)
}

fn kind(case: &Json) -> TableKind {
    match case["parameters"]["state"].as_str() {
        Some("opaque") => TableKind::Opaque,
        Some("plain") => TableKind::Plain,
        _ => TableKind::Transactional,
    }
}

/// Converts a stored row to the format of the recording.
fn stored(kind: TableKind, row: &BatchRow<i64>) -> Json {
    let (txid, value) = (row.txid.0, row.value);
    match kind {
        TableKind::Plain => json!(value),
        TableKind::Transactional => json!({"txid": txid, "value": value}),
        TableKind::Opaque => json!({"txid": txid, "value": value, "previous": row.previous}),
    }
}

/// Replays a case that calls a table directly, without a topology.
fn replay_table_calls(case: &Json) -> Result<Vec<Json>, String> {
    let (kind, mut rows) = (kind(case), Vec::new());
    let mut table: BatchTable<&str, i64> = BatchTable::new(kind);
    for (after, step) in case["input"].as_array().into_iter().flatten().enumerate() {
        if let Some(key) = step["get"].as_str() {
            rows.push(json!({"after": after, "value": table.row(&key).map(|row| row.value)}));
            continue;
        }
        let batch = Txid(step["batch"].as_u64().ok_or("a step is neither batch nor get")? as u32);
        table.begin(batch);
        let (mut returns, mut refused) = (BTreeMap::new(), false);
        for update in step["updates"].as_array().into_iter().flatten() {
            let key = update["key"].as_str().ok_or("an update has no key")?;
            let number = update["add"].as_i64().ok_or("an update adds nothing")?;
            refused |= table.update(key, |old| old.unwrap_or(&0) + number).is_err();
            returns.insert(key, table.row(&key).map(|row| row.value));
        }
        if refused {
            rows.push(json!({"after": after, "error": "RuntimeException"}));
            continue;
        }
        let all: BTreeMap<&str, Json> =
            table.rows().map(|(key, row)| (*key, stored(kind, row))).collect();
        rows.push(json!({"after": after, "returns": returns, "stored": all}));
    }
    Ok(rows)
}
