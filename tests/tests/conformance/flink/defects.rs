//! Explains recorded cases that differ because of a Flink defect, which Stormglass does not
//! imitate. Each rule inspects the script and its input.
//!
//! Such a case must get a warning from `run`, and our result must be correct. The rules for records
//! and calls run two variants of the case, which both avoid the defect. The first spells out
//! Flink's interpretation and must reproduce the recording. The second spells out the correct
//! interpretation and must reproduce our result. For defects of operators and of the planner, our
//! plan is checked against the query's batch result.

use std::collections::BTreeMap;

use regex_lite::Regex;
use serde_json::{Value as Json, json};
use stormglass_api::topology::ReadPartition;
use stormglass_flink_rules::{DefectEffect, DefectKind};
use stormglass_reference_sql::flink_defects::defects_on;
use stormglass_reference_sql::run_oracle::comparison::InputComparison;
use stormglass_reference_sql::run_oracle::{JobOracle, with_reference};
use stormglass_reference_sql::table_input::ReadOrder;
use stormglass_sql_formats::SqlType;
use stormglass_sql_plan::{ChangelogMode, Script, TableConnector, TableDescription};
use stormglass_tests::differential::case::steps;
use stormglass_tests::differential::comparison::{Agreement, CaseComparison, predicts};

use super::jobs::{JobResult, difference, lines, list, parse, parsed, run_script, step_of};

type Rule = fn(&Json, &Script, &JobResult) -> bool;
/// Returns Flink's interpretation and the correct interpretation of a record, if it triggers a
/// defect.
type RecordReadings = fn(&TableDescription, &Json) -> Option<[Vec<Json>; 2]>;
/// Returns Flink's interpretation and the correct interpretation of a call with these arguments, in
/// SQL.
type CallReadings = fn(&[&str]) -> Option<[String; 2]>;

const RECORD_DEFECTS: [(RecordReadings, &str); 2] =
    [(canal_update, "canal-old-values"), (missing_key, "record-without-key")];

const CALL_DEFECTS: [(&str, CallReadings, &str); 4] = [
    ("EXTRACT", epoch, "epoch-in-zone"),
    ("FLOOR", floor_to_day, "floor-across-summer-time"),
    ("TO_TIMESTAMP_LTZ", text_with_offset, "parsed-offset"),
    ("COALESCE", coalesce, "coalesce-is-eager"),
];

const OTHER_DEFECTS: [(Rule, &str); 4] = [
    (shape_spoils_the_row, "json-wrong-nesting"),
    (required_value_is_invented, "missing-not-null"),
    (tombstone_is_refused, "tombstone-not-null"),
    (sum_starts_again, "sum-after-overflow"),
];

fn with(object: &Json, name: &str, value: impl Into<Json>) -> Json {
    let mut object = object.clone();
    object[name] = value.into();
    object
}

fn text_of(case: &Json) -> &str {
    case["script"].as_str().unwrap_or_default()
}

fn is_recorded(case: &Json, (outputs, error): &JobResult) -> bool {
    ["phase", "step"].iter().all(|field| error[field] == case["error"][field])
        && difference(case, outputs, error["step"].as_u64().unwrap_or(u64::MAX)).is_none()
}

fn with_records(case: &Json, script: &Script, readings: RecordReadings) -> [Json; 2] {
    [0, 1].map(|reading| {
        let mut variant = case.clone();
        for table in script.sources() {
            let read = |record: &Json| {
                readings(table, record).map_or(vec![record.clone()], |both| both[reading].clone())
            };
            let records = list(&case["inputs"][&table.place]).iter();
            variant["inputs"][&table.place] = records.flat_map(read).collect();
        }
        variant
    })
}

/// Splits the text after an opening parenthesis into arguments and the text after the call.
fn split_call(text: &str) -> Option<(Vec<&str>, &str)> {
    let (mut args, mut start, mut depth, mut is_quoted) = (Vec::new(), 0, 0, false);
    for (at, letter) in text.char_indices() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            ',' | ')' if depth == 0 => {
                args.push(text[start..at].trim());
                start = at + 1;
                if letter == ')' {
                    return Some((args, &text[start..]));
                }
            }
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            _ => {}
        }
    }
    None
}

fn with_calls(case: &Json, name: &str, readings: CallReadings) -> [Json; 2] {
    [0, 1].map(|reading| {
        let mut text = text_of(case).to_string();
        for (at, opening) in text_of(case).rmatch_indices(&format!("{name}(")) {
            if let Some((args, rest)) = split_call(&text[at + opening.len()..])
                && let Some(both) = readings(&args)
            {
                text = format!("{}{}{rest}", &text[..at], both[reading]);
            }
        }
        with(case, "script", text)
    })
}

fn seconds_of(time: &str) -> String {
    format!("UNIX_TIMESTAMP(DATE_FORMAT({time}, 'yyyy-MM-dd HH:mm:ss'))")
}

fn epoch(args: &[&str]) -> Option<[String; 2]> {
    let time = args[0].strip_prefix("EPOCH FROM ")?;
    Some([format!("EXTRACT(EPOCH FROM CAST({time} AS TIMESTAMP(3)))"), seconds_of(time)])
}

fn floor_to_day(args: &[&str]) -> Option<[String; 2]> {
    let time = args[0].strip_suffix(" TO DAY")?;
    let on_the_clock = format!("HOUR({time}) * 3600 + MINUTE({time}) * 60 + SECOND({time})");
    let midnight = format!("UNIX_TIMESTAMP(DATE_FORMAT({time}, 'yyyy-MM-dd') || ' 00:00:00')");
    let both = [format!("{} - ({on_the_clock})", seconds_of(time)), midnight];
    Some(both.map(|seconds| format!("TO_TIMESTAMP_LTZ({seconds}, 0)")))
}

fn text_with_offset(args: &[&str]) -> Option<[String; 2]> {
    let [text, pattern, zone @ ..] = args else { return None };
    let local_pattern = format!("{}'", pattern.strip_suffix("X'")?.trim_end_matches('X'));
    let local = format!("REGEXP_REPLACE({text}, '(Z|[+-][0-9:]+)$', '')");
    let local = [&[&local[..], &local_pattern], zone].concat().join(", ");
    let local = format!("TO_TIMESTAMP_LTZ({local})");
    let instant = format!("TO_TIMESTAMP_LTZ(UNIX_TIMESTAMP({text}, {pattern}), 0)");
    Some([local.clone(), format!("CASE WHEN {local} IS NOT NULL THEN {instant} END")])
}

fn coalesce(args: &[&str]) -> Option<[String; 2]> {
    let branches = args.iter().map(|arg| format!("WHEN ({arg}) IS NOT NULL THEN {arg}"));
    let lazy = format!("CASE {} END", Vec::from_iter(branches).join(" "));
    let eager = format!("CASE WHEN CARDINALITY(ARRAY[{}]) > 0 THEN {lazy} END", args.join(", "));
    (args.len() > 1).then_some([eager, lazy])
}

/// If any entry of `old` names a column, Flink treats that column as null in the other entries.
fn canal_update(_: &TableDescription, record: &Json) -> Option<[Vec<Json>; 2]> {
    let event = parsed(&record["value"]);
    let olds = event["old"].as_array()?;
    let names = || olds.iter().filter_map(Json::as_object).flat_map(|old| old.keys());
    let filled = |old: &Json| Json::from_iter(names().map(|name| (name, old[name].clone())));
    let single = |(row, old): (&Json, Json)| {
        let event = with(&with(&event, "data", json!([row])), "old", json!([old]));
        with(record, "value", event.to_string())
    };
    let both = [olds.iter().map(filled).collect(), olds.clone()];
    Some(both.map(|olds| list(&event["data"]).iter().zip(olds).map(single).collect()))
}

fn missing_key(table: &TableDescription, record: &Json) -> Option<[Vec<Json>; 2]> {
    let has_keys = table.key_format.as_ref()?.name == "json";
    (table.connector == TableConnector::Kafka && has_keys && record["key"].is_null())
        .then(|| [Vec::new(), vec![with(record, "key", "{}")]])
}

/// Replaces each object or array in the wrong place as Flink's tree decoder does.
fn repair_shape(value: &mut Json, ty: SqlType) {
    match (ty, &mut *value) {
        (SqlType::Char(_) | SqlType::Varchar(_), _) => {}
        (SqlType::Array(ty), Json::Array(all)) => {
            all.iter_mut().for_each(|value| repair_shape(value, *ty))
        }
        (SqlType::Map((_, ty)), Json::Object(all)) => {
            all.values_mut().for_each(|value| repair_shape(value, *ty));
        }
        (SqlType::Row(row), Json::Object(all)) => {
            for (name, ty) in &row.fields {
                if let Some(value) = all.get_mut(name) {
                    repair_shape(value, *ty);
                }
            }
        }
        (_, Json::Array(_) | Json::Object(_)) => {
            *value = (ty == SqlType::Boolean).then_some(false).into();
        }
        _ => {}
    }
}

fn wrong_shape(table: &TableDescription, record: &Json) -> Option<[Vec<Json>; 2]> {
    let mut row = parsed(&record["value"]);
    for column in &table.columns {
        if let Some(value) = row.get_mut(&column.name) {
            repair_shape(value, column.ty);
        }
    }
    (row != parsed(&record["value"]))
        .then(|| [Vec::new(), vec![with(record, "value", row.to_string())]])
}

/// Flink corrupts or drops the row of a record with a misplaced object or array. The rows of all
/// other records must be equal.
fn shape_spoils_the_row(case: &Json, script: &Script, result: &JobResult) -> bool {
    let [(others, _), right] =
        with_records(case, script, wrong_shape).map(|changed| run_script(&changed));
    let has_others = |(place, ours): (&String, &Vec<Json>)| {
        let mut recorded = lines(case, place, list(&case["outputs"][place]), u64::MAX).into_iter();
        let others = lines(case, place, &others[place], u64::MAX);
        recorded.len() <= ours.len()
            && others.iter().all(|line| recorded.any(|other| other == *line))
    };
    has_no_error(case, result) && right == *result && result.0.iter().all(has_others)
}

fn has_no_error(case: &Json, result: &JobResult) -> bool {
    case["error"].is_null() && result.1.is_null()
}

/// Our job must fail in the step of the first missing value, and name its column.
fn required_value_is_invented(case: &Json, script: &Script, (outputs, error): &JobResult) -> bool {
    let tables = script.sources().into_iter().filter(|table| table.mode == ChangelogMode::Insert);
    let missing = tables.filter_map(|table| {
        list(&case["inputs"][&table.place]).iter().find_map(|record| {
            let row = Some(parsed(&record["value"])).filter(Json::is_object)?;
            let column = table
                .columns
                .iter()
                .find(|column| column.is_not_null && row[&column.name].is_null())?;
            Some((step_of(record), format!("`{}` is NOT NULL, but has no value", column.name)))
        })
    });
    missing.min().is_some_and(|(step, why)| {
        case["error"].is_null()
            && error["step"] == step
            && error["message"].as_str().is_some_and(|message| message.contains(&why))
            && difference(case, outputs, step).is_none()
    })
}

/// Flink fails at the first tombstone, or drops all of them. Our tombstones must equal those of the
/// same script with nullable columns.
fn tombstone_is_refused(case: &Json, script: &Script, result: &JobResult) -> bool {
    let requires_values = |sink: &TableDescription| {
        sink.columns.iter().filter(|column| column.is_not_null).count() > sink.key.len()
    };
    let constraint = Regex::new("( IS NOT NULL)| NOT NULL").expect("it is valid");
    let nullable = run_script(&with(case, "script", constraint.replace_all(text_of(case), "$1")));
    let only = |tombstones: bool, (outputs, _): &JobResult| {
        let mut outputs = outputs.clone();
        outputs
            .values_mut()
            .for_each(|all| all.retain(|record| record["value"].is_null() == tombstones));
        outputs
    };
    let (tombstones, failed) = (only(true, result), case["error"]["step"].as_u64());
    let first = tombstones.values().flatten().map(step_of).min();
    script.sources().iter().any(|table| table.mode == ChangelogMode::Upsert)
        && script.outputs().iter().filter_map(|output| output.target).any(requires_values)
        && result.1.is_null()
        && tombstones == only(true, &nullable)
        && (failed.is_none() || failed == first && nullable == *result)
        && difference(case, &only(false, result), failed.unwrap_or(u64::MAX)).is_none()
}

/// Our result must equal the recording, except that each sum is null once its key has overflowed.
fn sum_starts_again(case: &Json, script: &Script, result: &JobResult) -> bool {
    let is_right = |table: &TableDescription| {
        let change =
            |record: &Json| (step_of(record), record["key"].to_string(), parsed(&record["value"]));
        let sums =
            || table.columns.iter().filter(|column| matches!(column.ty, SqlType::Decimal(38, _)));
        let (mut right, mut latest) = (Vec::new(), BTreeMap::<String, Json>::new());
        let mut overflowed = Vec::new();
        for (step, key, mut row) in list(&case["outputs"][&table.place]).iter().map(change) {
            let before = latest.entry(key.clone()).or_default();
            for name in sums().map(|column| &column.name) {
                let sum = (key.clone(), name);
                if overflowed.contains(&sum) || before[name].is_number() && row[name].is_null() {
                    row[name] = Json::Null;
                    overflowed.push(sum);
                }
            }
            if std::mem::replace(before, row.clone()) != row {
                right.push((step, key, row));
            }
        }
        !overflowed.is_empty() && result.0[&table.place].iter().map(change).eq(right)
    };
    has_no_error(case, result)
        && text_of(case).contains("SUM(")
        && script.sources().iter().all(|table| table.mode == ChangelogMode::Insert)
        && script.outputs().iter().all(|output| output.target.is_some_and(is_right))
}

/// Whether the result comes from audited operators, in a plan that gives the query's batch result
/// for these records. The batch result has no late rows or open windows, so a control run checks
/// it.
fn is_batch_result(case: &Json, script: &Script, result: &JobResult) -> bool {
    let topology = with_reference(script.plan("case").unwrap()).build().unwrap();
    let steps = steps(case, script);
    let input = script.job.tables.iter().map(|table| {
        let records = steps.iter().flat_map(|step| &step.records);
        let own = records.filter(|placed| placed.table == table.name);
        ReadPartition::only(&table.name, own.map(|placed| placed.record.clone()))
    });
    let oracle = JobOracle::of(&topology).unwrap();
    let whole = InputComparison::new(oracle, &topology, input.collect(), ReadOrder::ByPartition);
    let mut checks =
        oracle.sinks.iter().map(|sink| whole.check_plan(sink, &whole.batch_result(sink)?));
    result.1.is_null()
        && *result == run_script(case)
        && checks.all(|check| check.is_ok_and(|check| check.has_passed()))
}

fn explains(defect: &DefectKind, case: &Json, script: &Script, result: &JobResult) -> bool {
    let are_readings = |[flink, right]: [Json; 2]| {
        is_recorded(case, &run_script(&flink)) && run_script(&right) == *result
    };
    if let Some((readings, _)) = RECORD_DEFECTS.iter().find(|rule| rule.1 == defect.name) {
        are_readings(with_records(case, script, *readings))
    } else if CALL_DEFECTS.iter().any(|rule| rule.2 == defect.name) {
        // One query can have several such calls. Each needs its warning.
        let warned = defects_on(script, &steps(case, script));
        let rules =
            CALL_DEFECTS.iter().filter(|rule| warned.iter().any(|found| found.kind.name == rule.2));
        are_readings([0, 1].map(|reading| {
            rules.clone().fold(case.clone(), |case, (call, readings, _)| {
                with_calls(&case, call, *readings)[reading].clone()
            })
        }))
    } else if let Some((holds, _)) = OTHER_DEFECTS.iter().find(|rule| rule.1 == defect.name) {
        holds(case, script, result)
    } else {
        // A table can be wrong for a while, and right in the end.
        let mut until = (0..steps(case, script).len() as u64).rev().map(|step| up_to(case, step));
        let shows_defect = |case: Json| {
            let agreement = CaseComparison::new(&case).agreement;
            // Wrong rows can fail a recorded job.
            predicts(defect, agreement, &case)
                || defect.effect == DefectEffect::Rows && agreement == Agreement::FlinkFailsFirst
        };
        until.any(shows_defect) && is_batch_result(case, script, result)
    }
}

/// Returns the case without the steps after `last`, if its outputs have steps.
fn up_to(case: &Json, last: u64) -> Json {
    let mut case = case.clone();
    let has_steps = case["order"] != "final-table"
        && case["bounded"] != true
        && case["database"].is_null()
        && case["crash_after_step"].as_u64().is_none_or(|step| step < last);
    if has_steps {
        for side in ["inputs", "outputs"] {
            let places = case[side].as_object_mut().into_iter().flat_map(|all| all.values_mut());
            for records in places.filter_map(Json::as_array_mut) {
                records.retain(|record| step_of(record) <= last);
            }
        }
    }
    case
}

/// Returns the defect that `run` warns about, and that explains the difference from Flink's result.
pub(super) fn rule_for(case: &Json, result: &JobResult) -> Option<&'static str> {
    let script = parse(case).ok().filter(|script| !script.outputs().is_empty())?;
    let mut warned = defects_on(&script, &steps(case, &script)).into_iter().map(|found| found.kind);
    warned.find(|defect| explains(defect, case, &script, result)).map(|defect| defect.name)
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_no_rule_excuses_a_wrong_record() {
    let folder = crate::root().join("flink-jobs");
    let files = if folder.is_dir() { crate::entries(&folder) } else { Vec::new() };
    for case in files.iter().flat_map(|path| crate::cases(path)) {
        let mut result = run_script(&case);
        if !is_recorded(&case, &result)
            && let Some(last) = result.0.values_mut().flatten().last()
        {
            last["value"] = r#"{"wrong":1}"#.into();
            assert_eq!(rule_for(&case, &result), None, "{}", case["case"]);
        }
    }
}
