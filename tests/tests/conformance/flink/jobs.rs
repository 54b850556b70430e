//! Runs whole Flink SQL scripts, and compares the records that they write with Flink's.
//!
//! A case is fed in steps. The watermark follows the records of a step, and a checkpoint ends it.
//! The partition of an output is not compared, and neither are the texts of `EXPLAIN`.

use std::collections::BTreeMap;

use regex_lite::Regex;
use serde_json::{Value as Json, json};
use stormglass_api::component::{ComponentError, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_generated_rows::generate;
use stormglass_sim::time::Instant;
use stormglass_sql::{
    FlinkVersion, Script, ScriptError, ScriptPhase, TableConnector, TableDescription,
};
use stormglass_sql_reference::schedule::{
    InputStep, ScheduleDriver, SinkChanges, StepEnd, StepRecord,
};

use super::defects;
use crate::Outcome;

/// The wall clock at the first step: 2026-01-01.
const START_MS: i64 = 1_767_225_600_000;

/// A record of a source, with its step and its position.
type Input = (u64, Root, Record);
/// Records by place, in the form of the recordings.
type Outputs = BTreeMap<String, Vec<Json>>;
/// The outputs of a script, and its error or null.
pub(super) type JobResult = (Outputs, Json);

pub(super) fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn step_of(record: &Json) -> u64 {
    record["step"].as_u64().unwrap_or(0)
}

/// Parses the JSON text in a string.
pub(super) fn parsed(text: &Json) -> Json {
    serde_json::from_str(text.as_str().unwrap_or_default()).unwrap_or_default()
}

fn to_record(json: &Json) -> Record {
    let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    let bytes = |name: &str| match json[format!("{name}_hex")].as_str() {
        Some(hex) => hex.as_bytes().chunks(2).map(byte).collect(),
        None => json[name].as_str().map(Vec::from),
    };
    let mut record = Record::from_value(Instant::ZERO, bytes("value").as_deref());
    record = bytes("key").iter().fold(record, |record, key| record.with_key(key));
    record = json["timestamp"].as_i64().into_iter().fold(record, Record::with_timestamp);
    list(&json["headers"]).iter().fold(record, |record, header| {
        let text = |at: usize| header[at].as_str().unwrap_or_default();
        record.with_header(text(0), text(1).as_bytes())
    })
}

fn to_json(record: &Record, step: u64) -> Json {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let headers = record.headers().iter().map(|(name, value)| json!([name, text(value)]));
    let mut json = json!({ "step": step, "timestamp": record.timestamp() });
    json["headers"] = headers.collect();
    for (name, bytes) in [("key", record.key()), ("value", record.value())] {
        let Some(bytes) = bytes else { continue };
        json[format!("{name}_hex")] =
            bytes.iter().map(|b| format!("{b:02x}")).collect::<String>().into();
        json[name] = text(bytes).into();
    }
    json
}

/// Returns the records that a table reads.
fn inputs_of(case: &Json, script: &Script, table: &TableDescription) -> Vec<Input> {
    if table.connector == TableConnector::Generator {
        let tables = generate(script, 1, 100).unwrap_or_default().into_iter();
        let records =
            tables.filter(|input| input.table == table.name).flat_map(|input| input.records);
        let records =
            records.map(|record| Record::from_value(Instant::ZERO, record.value.as_deref()));
        return (0..).zip(records).map(|(offset, record)| (0, Root(offset), record)).collect();
    }
    let is_read = |place: &str| {
        place
            .strip_prefix(&table.place)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let places = case["inputs"].as_object().into_iter().flatten();
    let records = places.filter(|(place, _)| is_read(place)).flat_map(|(_, all)| list(all));
    let mut offsets = BTreeMap::new();
    let input = |json: &Json| {
        let partition = Partition(json["partition"].as_u64().unwrap_or(0) as u16);
        let offset = *offsets.entry(partition).and_modify(|last| *last += 1).or_insert(0);
        let mut record = to_record(json);
        if table.connector == TableConnector::Jdbc && json["value"].is_null() {
            let mut deleted = parsed(&json["key"]);
            deleted["row_kind"] = "-D".into();
            record = Record::new(Instant::ZERO, deleted.to_string());
        }
        (step_of(json), Root::new(partition, offset), record)
    };
    records.map(input).collect()
}

/// A script that is being run.
struct JobRun<'a> {
    case: &'a Json,
    script: &'a Script,
    job: ScheduleDriver<'a>,
    /// The tables of a database come first, so that look-ups find their rows.
    sources: Vec<(&'a TableDescription, Vec<Input>)>,
    outputs: Outputs,
}

impl JobRun<'_> {
    fn input(&self, step: u64, is_last: bool) -> InputStep {
        let times = &self.case["step_at_ms"];
        let time = (0..=step).rev().find_map(|step| times[step.to_string()].as_i64());
        let time = time.unwrap_or(if times.is_null() { step as i64 * 1_000 } else { 0 });
        let crashes = self.case["crash_after_step"] == step;
        let end = if crashes { StepEnd::Crash } else { StepEnd::Checkpoint };
        let mut input = InputStep { clock: START_MS + time, end, ..InputStep::default() };
        for (table, inputs) in &self.sources {
            for (_, position, record) in inputs.iter().filter(|input| input.0 == step).cloned() {
                input.records.push(StepRecord { table: table.name.clone(), position, record });
            }
            input
                .ended
                .extend((is_last && self.case["bounded"] == true).then(|| table.name.clone()));
        }
        input
    }

    fn write(&mut self, step: u64, published: SinkChanges) -> Result<(), ComponentError> {
        for (sink, tuples) in published {
            let table = self
                .script
                .outputs()
                .iter()
                .find(|output| output.sink == sink)
                .and_then(|output| output.target);
            let Some((table, codec)) =
                table.and_then(|table| Some((table, self.script.codec(&table.name)?)))
            else {
                continue;
            };
            let records = self.outputs.entry(table.place.clone()).or_default();
            for tuple in tuples {
                let record = to_json(&codec.write(&tuple)?, step);
                match table.connector {
                    TableConnector::Jdbc => {
                        let adds = tuple[0].as_str().is_some_and(|kind| kind.starts_with('+'));
                        write_to_database(records, table, parsed(&record["value"]), adds);
                    }
                    _ => records.push(record),
                }
            }
        }
        Ok(())
    }

    /// Runs all steps. Returns the step that failed, and the error.
    fn run(&mut self) -> Option<(u64, ComponentError)> {
        let inputs = self.sources.iter().flat_map(|(_, inputs)| inputs);
        let crash = self.case["crash_after_step"].as_u64();
        let last = inputs.map(|input| input.0).chain(crash.map(|step| step + 1)).max().unwrap_or(0);
        (0..=last).find_map(|step| {
            let published = self.job.step(&self.input(step, step == last));
            published
                .and_then(|published| self.write(step, published))
                .err()
                .map(|error| (step, error))
        })
    }
}

/// Inserts, updates or deletes a row of a database. An update keeps the columns that it lacks.
fn write_to_database(rows: &mut Vec<Json>, table: &TableDescription, row: Json, adds: bool) {
    let key = || table.key.iter().map(|at| &table.columns[*at].name);
    let is_same = |old: &Json| key().all(|name| parsed(&old["value"])[name] == row[name]);
    let old = rows.iter().position(is_same).filter(|_| !table.key.is_empty());
    let mut new = old.map_or(Json::Null, |at| parsed(&rows.remove(at)["value"]));
    row.as_object().into_iter().flatten().for_each(|(name, value)| new[name] = value.clone());
    rows.extend(adds.then(|| json!({ "value": new.to_string() })));
}

/// Returns a row of a database without its nulls, and with one notation for numbers and times.
fn database_row(row: &Json) -> String {
    let value = |value: &Json| match value {
        Json::Number(number) => json!(number.as_f64()),
        Json::String(text) if text.get(10..11) == Some("T") => json!(text.replacen('T', " ", 1)),
        other => other.clone(),
    };
    let columns = row.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    Json::Object(columns.map(|(name, json)| (name.clone(), value(json))).collect()).to_string()
}

/// Returns one line per record, in an order that does not depend on chance.
pub(super) fn lines(case: &Json, place: &str, records: &[Json], end: u64) -> Vec<String> {
    let (script, recorded) = (case["script"].as_str().unwrap_or(""), &case["outputs"][place]);
    // The keys of a map come in the order of Java's hash table.
    let has_maps = ["MAP<", "MULTISET<"].iter().any(|name| script.contains(name));
    let has = |name: &str| list(recorded).iter().any(|record| !record[name].is_null());
    let masks = list(&case["mask"]).iter().filter_map(|mask| Regex::new(mask.as_str()?).ok());
    let masks: Vec<Regex> = masks.collect();
    let line = |record: &Json| {
        let text = |name: &str| match (&record[name], parsed(&record[name])) {
            _ if has(&format!("{name}_hex")) => record[format!("{name}_hex")].to_string(),
            (_, row) if place.starts_with("jdbc:") && row.is_object() => database_row(&row),
            (_, object) if has_maps && object.is_object() => object.to_string(),
            (text, _) => text.as_str().unwrap_or("-").to_string(),
        };
        let more = ["timestamp", "headers", "file"].into_iter().filter(|name| has(name));
        let more = more.map(|name| format!(" {name} {}", record[name]).replace("[]", "null"));
        let mask = |text: String, mask: &Regex| mask.replace_all(&text, "<masked>").into_owned();
        let [key, value] = ["key", "value"].map(|name| masks.iter().fold(text(name), mask));
        let step = if case["order"] == "final-table" { 0 } else { step_of(record) };
        (step, key, value + &more.collect::<String>())
    };
    let mut lines: Vec<_> =
        records.iter().filter(|record| step_of(record) < end).map(line).collect();
    match case["order"].as_str() {
        Some("exact") if !place.starts_with("jdbc:") => {}
        Some("per-key") if has("key") => lines.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1))),
        _ => lines.sort(),
    }
    lines.into_iter().map(|(step, key, value)| format!("step {step}: {key} {value}")).collect()
}

pub(super) fn parse(case: &Json) -> Result<Script, Vec<ScriptError>> {
    let options = FlinkOptions::new(FlinkVersion::V2_3).for_script();
    Script::parse(case["script"].as_str().unwrap_or_default(), &options)
}

pub(super) fn run_script(case: &Json) -> JobResult {
    let text = case["script"].as_str().unwrap_or_default();
    let script = match parse(case) {
        Ok(script) => script,
        Err(errors) => {
            let (first, error) = (&errors[0], &errors[0].error);
            let phase = if first.phase == ScriptPhase::Parse { "parse" } else { "plan" };
            let place: String = text[error.span.clone()].chars().take(60).collect();
            let message = format!("{} ({}) at {place:?}", error.message, error.help);
            let error = json!({ "phase": phase, "statement": first.statement, "message": message });
            return (Outputs::new(), error);
        }
    };
    if script.outputs().is_empty() {
        return (Outputs::new(), Json::Null);
    }
    let topology = script.plan("case").expect("it is planned").build().expect("it is valid");
    let sources = script.sources().into_iter().filter(|table| topology.find(&table.name).is_some());
    let mut sources: Vec<_> =
        sources.map(|source| (source, inputs_of(case, &script, source))).collect();
    sources.sort_by_key(|(table, _)| table.connector != TableConnector::Jdbc);
    let mut outputs = Outputs::new();
    for table in script.outputs().iter().filter_map(|output| output.target) {
        let rows = list(&case["inputs"][&table.place]).iter();
        let rows = rows.filter(|_| table.connector == TableConnector::Jdbc);
        outputs.insert(
            table.place.clone(),
            rows.map(|row| json!({ "value": row["value"] })).collect(),
        );
    }
    let job = ScheduleDriver::new(&script.job, &topology);
    let mut job = JobRun { case, script: &script, job, sources, outputs };
    let error =
        job.run().map(|(step, why)| json!({ "phase": "run", "step": step, "message": why.0 }));
    assert_eq!(job.job.violation().map(|violation| violation.to_string()), None);
    (job.outputs, error.unwrap_or_default())
}

/// Describes the first difference from the recorded outputs in the steps before `end`.
pub(super) fn difference(case: &Json, outputs: &Outputs, end: u64) -> Option<String> {
    let places = case["outputs"].as_object().into_iter().flatten().map(|(place, _)| place);
    let is_compared =
        |place: &&String| !place.starts_with("explain") && !place.starts_with("describe");
    places.chain(outputs.keys()).filter(is_compared).find_map(|place| {
        let got = lines(case, place, outputs.get(place).map_or(&[], Vec::as_slice), end);
        let recorded = lines(case, place, list(&case["outputs"][place]), end);
        let at = (0..got.len().max(recorded.len())).find(|at| got.get(*at) != recorded.get(*at))?;
        let rest = |lines: &[String]| lines[at..lines.len().min(at + 6)].join("\n             ");
        Some(format!("  {place}\n    got      {}\n    recorded {}", rest(&got), rest(&recorded)))
    })
}

pub(crate) fn run(case: &Json) -> Outcome {
    let result = run_script(case);
    let ((outputs, error), recorded) = (&result, &case["error"]);
    // A refusal for a feature that we lack is not Flink's refusal, even at the same statement.
    let is_lacking = error["message"].as_str().is_some_and(|why| why.contains(" supported"));
    let is_same_error =
        ["phase", "statement", "step"].iter().all(|field| error[field] == recorded[field]);
    let first = match is_same_error && !is_lacking {
        true => difference(case, outputs, error["step"].as_u64().unwrap_or(u64::MAX)),
        false => Some(format!("  error\n    got      {error}\n    recorded {recorded}")),
    };
    let Some(first) = first else { return Outcome::Equal };
    defects::rule_for(case, &result).map_or(Outcome::Differs(first), Outcome::DiffersByDesign)
}
