//! Defects of Flink that Stormglass does not imitate. Each rule looks at the script and its input.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use stormglass_sql::formats::SqlType;
use stormglass_sql::{ChangelogMode, Script, TableConnector, TableDescription};

use super::jobs::{JobResult, difference, lines, list, parse, parsed, run_script, step_of};

/// Whether a record of a table triggers a defect.
type Trigger = fn(&Script, &TableDescription, &Json) -> bool;

/// Defects that a record triggers. The steps before that record must be equal.
const RECORD_DEFECTS: [(Trigger, &str); 5] = [
    (has_wrong_shape, "an object or an array in the wrong place spoils only its own field"),
    (lacks_required_value, "a missing value of a NOT NULL column is an error, not -1"),
    (changes_different_columns, "each row of a Canal event has its own old values"),
    (lacks_key, "a Kafka record without a key has null in the key's columns"),
    (is_tombstone_for_required_column, "a tombstone needs no values for NOT NULL columns"),
];

/// Defects of functions, by the texts that a script has. Only the number of records is compared
/// here; the tests of the functions have the values.
const FUNCTION_DEFECTS: [(&[&str], &str); 3] = [
    (&["EXTRACT(EPOCH", "local-time-zone"], "the epoch of an instant is the same in all zones"),
    (&["FLOOR(", "TO DAY", "local-time-zone"], "a day begins at midnight, also in summer time"),
    (&["TO_TIMESTAMP_LTZ(", "XXX"], "the offset in a text counts"),
];

fn has_wrong_shape(_: &Script, table: &TableDescription, record: &Json) -> bool {
    let value = parsed(&record["value"]);
    table.columns.iter().any(|column| match column.ty {
        SqlType::Char(_) | SqlType::Varchar(_) => false,
        SqlType::Array(_) => value[&column.name].is_object(),
        SqlType::Row(_) | SqlType::Map(_) => value[&column.name].is_array(),
        _ => value[&column.name].is_object() || value[&column.name].is_array(),
    })
}

fn lacks_required_value(_: &Script, table: &TableDescription, record: &Json) -> bool {
    let value = parsed(&record["value"]);
    let mut required = table.columns.iter().filter(|column| column.is_not_null);
    table.mode == ChangelogMode::Insert
        && value.is_object()
        && required.any(|column| value[&column.name].is_null())
}

fn changes_different_columns(_: &Script, _: &TableDescription, record: &Json) -> bool {
    let names = |old: &Json| old.as_object().map(|old| old.keys().cloned().collect::<Vec<_>>());
    list(&parsed(&record["value"])["old"]).windows(2).any(|two| names(&two[0]) != names(&two[1]))
}

fn lacks_key(_: &Script, table: &TableDescription, record: &Json) -> bool {
    let has_keys = table.key_format.as_ref().is_some_and(|format| format.name != "raw");
    table.connector == TableConnector::Kafka && has_keys && record["key"].is_null()
}

fn is_tombstone_for_required_column(script: &Script, of: &TableDescription, record: &Json) -> bool {
    let requires_values = |sink: &TableDescription| {
        sink.columns.iter().filter(|column| column.is_not_null).count() > sink.key.len()
    };
    of.mode == ChangelogMode::Upsert
        && record["value"].is_null()
        && script.outputs().iter().filter_map(|output| output.target).any(requires_values)
}

/// Returns the case with only inserts: one for each row that its tables have at the end.
fn with_final_rows(case: &Json, script: &Script) -> Json {
    let mut case = case.clone();
    for table in script.sources().into_iter().filter(|of| of.mode != ChangelogMode::Insert) {
        let mut live: Vec<Json> = Vec::new();
        for record in list(&case["inputs"][&table.place]) {
            let (event, mut record) = (parsed(&record["value"]), record.clone());
            let is_replaced = |old: &Json| match table.mode {
                ChangelogMode::Upsert => old["key"] == record["key"],
                _ => parsed(&old["value"])["after"] == event["before"],
            };
            live.retain(|old| !is_replaced(old));
            if table.mode == ChangelogMode::All {
                let insert = json!({ "after": event["after"], "op": "c" }).to_string();
                record["value"] = event["after"].is_object().then_some(insert).into();
            }
            live.extend(record["value"].is_string().then_some(record));
        }
        case["inputs"][&table.place] = live.into();
    }
    case
}

/// Returns the rows that an upsert sink has at the end.
fn final_table(case: &Json, place: &str, records: &[Json]) -> Vec<String> {
    let key = |record: &Json| record[if record["key"].is_null() { "value" } else { "key" }].clone();
    let last: BTreeMap<_, _> = records.iter().map(|of| (key(of).to_string(), of)).collect();
    let live = last.into_values().filter(|record| !record["value"].is_null());
    let live: Vec<Json> =
        live.map(|of| json!({ "key": of["key"], "value": of["value"] })).collect();
    lines(case, place, &live, u64::MAX)
}

/// Whether Flink's join leaves an upsert sink with other rows than the final input gives, and ours
/// does not. Flink's plan leaves out the old versions of rows that the join needs.
fn join_leaves_stale_rows(case: &Json, script: &Script, result: &JobResult) -> bool {
    let has_join =
        list(&case["operators"]).iter().any(|name| name == "Join" || name == "LookupJoin");
    let is_constant = |table: &&TableDescription| {
        table.connector != TableConnector::Jdbc
            || list(&case["inputs"][&table.place]).iter().all(|row| step_of(row) == 0)
    };
    let is_timeless = case["step_at_ms"].is_null() && case["crash_after_step"].is_null();
    if !(has_join && is_timeless && script.sources().iter().all(is_constant)) {
        return false;
    }
    let (right, _) = run_script(&with_final_rows(case, script));
    let is_right = |place: &String, records: &[Json]| {
        final_table(case, place, records) == final_table(case, place, &right[place])
    };
    script
        .outputs()
        .iter()
        .all(|of| of.target.is_some_and(|of| of.accepts == ChangelogMode::Upsert))
        && result.0.iter().all(|(place, records)| is_right(place, records))
        && right.keys().any(|place| !is_right(place, list(&case["outputs"][place])))
}

/// Returns the rule by which the result of a case differs from Flink's, if there is one.
pub(super) fn rule_for(case: &Json, result: &JobResult) -> Option<&'static str> {
    let (script, (outputs, error)) = (parse(case).ok()?, result);
    let is_equal_before = |step| difference(case, outputs, step).is_none();
    let has_run = case["error"].is_null() || case["error"]["phase"] == "run";
    let is_required = error["message"].as_str().is_some_and(|why| why.contains("is NOT NULL, but"));
    if !has_run || !(error.is_null() || is_required) {
        return None;
    }
    for (trigger, rule) in RECORD_DEFECTS {
        let steps = script.sources().into_iter().filter_map(|table| {
            let mut records = list(&case["inputs"][&table.place]).iter();
            records.find(|record| trigger(&script, table, record)).map(step_of)
        });
        if steps.min().is_some_and(is_equal_before) {
            return Some(rule);
        }
    }
    let has = |texts: &[&str]| {
        texts.iter().all(|text| case["script"].as_str().is_some_and(|all| all.contains(text)))
    };
    if let Some(step) = case["error"]["step"].as_u64() {
        let is_lazy = has(&["COALESCE(", "CAST("]) && error.is_null() && is_equal_before(step);
        return is_lazy
            .then_some("COALESCE evaluates no argument after the first that has a value");
    }
    if !error.is_null() {
        return None;
    }
    let overflow = outputs
        .values()
        .flatten()
        .last()
        .filter(|last| last["value"].as_str().is_some_and(|value| value.ends_with(":null}")));
    if has(&["SUM(", "DECIMAL(38"]) && overflow.is_some_and(|of| is_equal_before(step_of(of) + 1)) {
        return Some("a sum that has overflowed stays null");
    }
    let is_as_long =
        outputs.iter().all(|(place, of)| of.len() == list(&case["outputs"][place]).len());
    let function = FUNCTION_DEFECTS.iter().find(|(texts, _)| is_as_long && has(texts));
    function.map(|(_, rule)| *rule).or_else(|| {
        let rule = "a join keeps an upsert sink equal to the result of the final input";
        join_leaves_stale_rows(case, &script, result).then_some(rule)
    })
}
