//! Compares micro-batches with Trident's: the rows that each batch attempt reads, stores and emits.
//!
//! Cases of sums drive the parts that sources and aggregating sinks use. The others run in a
//! cluster. A case does not name its topology, so that is inferred from the field names in the
//! output and their numbers of values.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};
use stormglass_api::ids::Txid;
use stormglass_cluster::micro_batches::batch_table::{BatchTable, TableKind};

use crate::{Outcome, first_difference};

mod batches;
mod cluster;
mod operators;

/// Intended deviation from Trident: see [`BatchTable::roll_back`].
const UNDO_RULE: &str = "a new attempt of a batch first takes back what the one before has stored";
const ACK_RULE: &str = "a source keeps offsets, and does not ack or fail single records of a batch";
const WINDOW_RULE: &str = "windows return to the end of the last batch, so no row counts twice";

/// Whether a case was recorded from Trident.
pub(crate) fn handles_case(folder: &str, _: &str) -> bool {
    folder == "trident"
}

pub(crate) fn run(case: &Json) -> Outcome {
    if cluster::handles_case(case) {
        return run_in_cluster(case);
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

fn rows_in<'a>(results: &'a Json, list: &str) -> &'a [Json] {
    results[list].as_array().map_or(&[], Vec::as_slice)
}

fn run_in_cluster(case: &Json) -> Outcome {
    let results = cluster::replay(case);
    for list in ["emitted", "processed", "committed"] {
        if let Some(first) = first_difference(&[], rows_in(case, list), rows_in(&results, list)) {
            return Outcome::Differs(first);
        }
    }
    let rows = rows_in(&results, "output");
    let Some(first) = difference(case, rows, usize::MAX) else { return Outcome::Equal };
    let without = |rows: &[Json], fields: &[&str]| {
        let is_kept = |row: &&Json| fields.iter().all(|field| row.get(field).is_none());
        Vec::from_iter(rows.iter().filter(is_kept).cloned())
    };
    let recorded = rows_in(case, "output");
    if without(recorded, &["spoutAck", "spoutFail"]) == rows {
        return Outcome::DiffersByDesign(ACK_RULE);
    }
    let failure = recorded.iter().position(|row| row.get("fails").is_some());
    if failure.is_some_and(|at| difference(case, rows, at).is_none())
        && without(recorded, &["window"]) == without(rows, &["window"])
    {
        let mut fault_free = case.clone();
        fault_free["parameters"]["fails"] = Json::Null;
        let windows = |rows: &[Json]| {
            let fired = rows.iter().filter(|row| row.get("window").is_some());
            BTreeSet::from_iter(fired.map(|row| format!("{} {}", row["batch"], row["window"])))
        };
        if windows(rows) == windows(rows_in(&cluster::replay(&fault_free), "output")) {
            return Outcome::DiffersByDesign(WINDOW_RULE);
        }
    }
    Outcome::Differs(first)
}

/// Returns the field names that occur in a case's output rows.
fn output_fields(case: &Json) -> BTreeSet<&str> {
    let rows = case["output"].as_array().into_iter().flatten().filter_map(Json::as_object);
    rows.flat_map(|row| row.keys().map(String::as_str)).collect()
}

/// Whether some batch attempt has several rows with this name.
fn has_several_per_batch(case: &Json, name: &str) -> bool {
    let rows = rows_in(case, "output").iter().filter(|row| row.get(name).is_some());
    let attempts = Vec::from_iter(rows.map(|row| (&row["batch"], &row["attempt"])));
    attempts.windows(2).any(|pair| pair[0] == pair[1])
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
