//! Compares micro-batches with Trident's: the rows that each batch attempt reads, stores and emits.
//!
//! The cases drive the parts that sources and aggregating sinks of a cluster use. A case does not
//! name its topology, so that is inferred from the field names in the output and their numbers of
//! values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use stormglass_api::ids::Txid;
use stormglass_cluster::micro_batches::batch_table::{BatchTable, TableKind};

use crate::{Outcome, first_difference};

mod batches;

/// Intended deviation from Trident: see [`BatchTable::roll_back`].
const UNDO_RULE: &str = "a new attempt of a batch first takes back what the one before has stored";

/// Supported field names in the output rows of a case.
#[rustfmt::skip]
const KNOWN_FIELDS: [&str; 17] = [
    "after", "aggregates", "attempt", "batch", "count", "emits", "error", "fails", "new",
    "newValues", "partition", "query", "returns", "stored", "stores", "sum", "value",
];

/// Whether a case was recorded from Trident.
pub(crate) fn handles_case(folder: &str, _: &str) -> bool {
    folder == "trident"
}

pub(crate) fn run(case: &Json) -> Outcome {
    let columns = output_fields(case);
    if !columns.iter().all(|name| KNOWN_FIELDS.contains(name)) {
        return Outcome::NotRun("windows, joins, acks of records and further operators of Trident");
    }
    if case["parameters"].get("maxSpoutPending").is_some() {
        return Outcome::NotRun("several batches at a time");
    }
    let (rows, undone_after) = match case["input"][0].get("batch") {
        Some(_) => (replay_table_calls(case).unwrap_or_else(|error| panic!("{error}")), None),
        None => batches::replay(case),
    };
    let agrees_until = |end| difference(case, &rows, end).is_none();
    match difference(case, &rows, usize::MAX) {
        None => Outcome::Equal,
        Some(_) if undone_after.is_some_and(agrees_until) => Outcome::DiffersByDesign(UNDO_RULE),
        Some(difference) => Outcome::Differs(difference),
    }
}

/// Returns the field names that occur in a case's output rows.
fn output_fields(case: &Json) -> BTreeSet<&str> {
    let rows = case["output"].as_array().into_iter().flatten().filter_map(Json::as_object);
    rows.flat_map(|row| row.keys().map(String::as_str)).collect()
}

/// Returns the first difference among the first `end` rows of the output.
fn difference(case: &Json, rows: &[Json], end: usize) -> Option<String> {
    let input = case["input"].as_array().map_or(&[][..], Vec::as_slice);
    let recorded: Vec<Json> =
        case["output"].as_array().into_iter().flatten().take(end).cloned().collect();
    let rows = &rows[..end.min(rows.len())];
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
fn stored(kind: TableKind, txid: u32, value: i64, previous: Option<i64>) -> Json {
    match kind {
        TableKind::Plain => json!(value),
        TableKind::Transactional => json!({"txid": txid, "value": value}),
        TableKind::Opaque => json!({"txid": txid, "value": value, "previous": previous}),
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
        let all: BTreeMap<&str, Json> = table
            .rows()
            .map(|(key, row)| (*key, stored(kind, row.txid.0, row.value, row.previous)))
            .collect();
        rows.push(json!({"after": after, "returns": returns, "stored": all}));
    }
    Ok(rows)
}
