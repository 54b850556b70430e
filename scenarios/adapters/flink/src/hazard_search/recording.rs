//! Exports a finding as a case that can be run on a real Flink cluster.

use serde_json::{Value as Json, json};
use stormglass_reference_sql::schedule::{InputStep, StepEnd, StepRecord};
use stormglass_sql_plan::{ColumnOrigin, Script, TableConnector};

use super::finding::CheckCase;

/// Timestamp of records whose job does not read it: 2026-01-01.
const RECORD_TIME: i64 = 1_767_225_600_000;

pub fn text_of(bytes: Option<&[u8]>) -> Option<String> {
    bytes.map(|bytes| String::from_utf8_lossy(bytes).into_owned())
}

/// Merges the steps between which no watermark advances. Omits those that read ahead, because a
/// real job cannot be forced to.
fn joined_steps(steps: &[InputStep]) -> Vec<InputStep> {
    let join = |steps: &[InputStep]| InputStep {
        records: steps.iter().flat_map(|step| step.records.clone()).collect(),
        ..steps[steps.len() - 1].clone()
    };
    let steps =
        Vec::from_iter(steps.iter().filter(|step| step.end != StepEnd::CrashAhead).cloned());
    steps.split_inclusive(|step| !step.holds_watermarks).map(join).collect()
}

/// Returns a case in the form of the recordings of Flink in `tests/golden/flink-jobs`.
pub fn recorded_case(script: &Script, text: &str, check_case: &CheckCase) -> Json {
    let mut case = json!({ "script": text, "order": "per-key", "inputs": {} });
    let (steps, sources) = (joined_steps(&check_case.disturbed.schedule.steps), script.sources());
    let numbered = steps.iter().enumerate();
    let records = numbered.flat_map(|(index, step)| std::iter::repeat(index).zip(&step.records));
    let closing = (steps.len()..).zip(&check_case.closing);
    for (step, StepRecord { table, record, .. }) in records.chain(closing) {
        let Some(table) = sources.iter().find(|source| source.name == *table) else { continue };
        let (mut key, mut value) = (text_of(record.key()), text_of(record.value()));
        // A change to a database is written as a key and a value; a delete has no value.
        if table.connector == TableConnector::Jdbc
            && let Ok(Json::Object(mut row)) = serde_json::from_str(&record.text)
        {
            let deletes = row.remove("row_kind").is_some_and(|kind| kind == "-D");
            value = (!deletes).then(|| json!(row).to_string());
            row.retain(|name, _| table.key.iter().any(|index| table.columns[*index].name == *name));
            key = (!row.is_empty()).then(|| json!(row).to_string());
        }
        // Kafka 4 refuses a timestamp that is more than an hour ahead of its clock.
        let mut origins = table.columns.iter().map(|column| &column.origin);
        let reads_time = origins.any(|origin| matches!(origin, ColumnOrigin::Metadata { .. }))
            || table.options.iter().any(|option| option.key.ends_with("timestamp-millis"));
        let timestamp = if reads_time { record.timestamp() } else { step as i64 + RECORD_TIME };
        let mut entry = json!({ "step": step, "timestamp": timestamp, "key": key, "value": value });
        let headers =
            record.headers().iter().map(|(name, value)| json!([name, text_of(Some(value))]));
        if !record.headers().is_empty() {
            entry["headers"] = headers.collect();
        }
        match &mut case["inputs"][&table.place] {
            // Two tables can read the same topic, whose record is written only once.
            Json::Array(entries) if entries.last() == Some(&entry) => {}
            Json::Array(entries) => entries.push(entry),
            none => *none = json!([entry]),
        }
    }
    for (number, step) in steps.iter().enumerate().skip(1) {
        if check_case.is_paced {
            case["step_at_ms"][number.to_string()] = (step.clock - steps[1].clock).into();
        }
        if step.end == StepEnd::Crash {
            case["crash_after_step"] = number.into();
        }
    }
    case
}
