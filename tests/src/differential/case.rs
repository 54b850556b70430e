//! A test case: a script with its inputs and Flink's outputs, in the format of
//! `tests/golden/flink-jobs`.
//!
//! Input is fed in steps. The records of a step are followed by the watermark, and then by a
//! checkpoint. The partitions of outputs and the texts of `EXPLAIN` are not compared.

use std::collections::BTreeMap;

use regex_lite::Regex;
use serde_json::{Value as Json, json};
use stormglass_api::component::{ComponentError, Record};
use stormglass_api::ids::{Partition, Root};
use stormglass_api::value::Value;
use stormglass_flink_rules::options::FlinkOptions;
use stormglass_generated_rows::generate;
use stormglass_reference_sql::schedule::{InputStep, ScheduleDriver, StepEnd, StepRecord};
use stormglass_reference_sql::sink_files::SinkFiles;
use stormglass_sim::time::Instant;
use stormglass_sql_plan::{
    FlinkVersion, Script, ScriptError, ScriptPhase, TableConnector, TableDescription,
};

/// The wall clock at the first step: 2026-01-01.
pub(super) const START_MS: i64 = 1_767_225_600_000;

/// A record of a source, with its step and its position.
type Input = (u64, Root, Record);
/// Records by topic, table or folder, in the format of the recordings.
pub type Outputs = BTreeMap<String, Vec<Json>>;
/// The outputs of a script, and its error or null.
pub type JobResult = (Outputs, Json);

/// Returns the elements of a JSON array, or an empty slice for any other value.
pub fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the step to which a record belongs; 0 if it names none.
pub fn step_of(record: &Json) -> u64 {
    record["step"].as_u64().unwrap_or(0)
}

/// Parses the JSON text in a string.
pub fn parsed(text: &Json) -> Json {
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

/// A table as either engine describes it.
pub(super) struct CaseTable {
    pub(super) name: String,
    /// The key of its records in a case, such as `kafka:orders`.
    pub(super) place: String,
    pub(super) connector: TableConnector,
    /// Names of the columns of the primary key.
    pub(super) key: Vec<String>,
}

impl From<&TableDescription> for CaseTable {
    fn from(table: &TableDescription) -> CaseTable {
        let key = table.key.iter().map(|at| table.columns[*at].name.to_string()).collect();
        let (name, place) = (table.name.clone(), table.place.clone());
        CaseTable { name, place, connector: table.connector, key }
    }
}

/// Returns the records that a table reads.
fn inputs_of(case: &Json, table: &CaseTable) -> Vec<Input> {
    if table.connector == TableConnector::Generator
        && let Ok(script) = parse(case)
    {
        let tables = generate(&script, 1, 100).unwrap_or_default().into_iter();
        let records =
            tables.filter(|input| input.table == table.name).flat_map(|input| input.records);
        let records =
            records.map(|record| Record::from_value(Instant::ZERO, record.value.as_deref()));
        return (0..).zip(records).map(|(offset, record)| (0, Root(offset), record)).collect();
    }
    let topics = Vec::from_iter(TableDescription::topics(&table.place));
    let topic_of = |place: &str| topics.iter().position(|topic| place == format!("kafka:{topic}"));
    let is_read = |place: &str| {
        table.connector.is_kafka() && topic_of(place).is_some()
            || place
                .strip_prefix(&table.place)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    let places = case["inputs"].as_object().into_iter().flatten();
    let places = places.filter(|(place, _)| is_read(place));
    if table.connector == TableConnector::Filesystem
        && let Ok(script) = parse(case)
        && let Some(codec) = script.codec(&table.name)
    {
        let mut inputs = Vec::new();
        for (place, lines) in places {
            let path = place[table.place.len()..].trim_start_matches('/');
            let text = String::from_iter(
                list(lines)
                    .iter()
                    .flat_map(|line| [line["value"].as_str().unwrap_or_default(), "\n"]),
            );
            for record in codec.0.file_records(path, &text) {
                inputs.push((step_of(&lines[0]), Root(inputs.len() as u64), record));
            }
        }
        return inputs;
    }
    let records = places.flat_map(|(place, all)| list(all).iter().map(move |json| (place, json)));
    let mut offsets = BTreeMap::new();
    let input = |(place, json): (&String, &Json)| {
        let partition = json["partition"].as_u64().unwrap_or(0) as usize * topics.len();
        let partition = Partition((partition + topic_of(place).unwrap_or(0)) as u16);
        let offset = *offsets.entry(partition).and_modify(|last| *last += 1).or_insert(0);
        let mut record = to_record(json);
        if table.connector == TableConnector::Jdbc && json["value"].is_null() {
            let mut deleted = parsed(&json["key"]);
            deleted["row_kind"] = "-D".into();
            record = Record::new(Instant::ZERO, deleted.to_string());
        }
        (step_of(json), Root::new(partition, offset), record)
    };
    let job = parse(case).map(|script| script.job).unwrap_or_default();
    let scanned =
        (0..job.tables.len()).find(|at| job.tables[*at].name == table.name && !job.looks_up(*at));
    let is_scanned = |input: &Input| {
        scanned.is_none_or(|at| job.tables[at].description.scans_record(input.0 == 0))
    };
    records.map(input).filter(is_scanned).collect()
}

/// Returns the steps in which these tables read the inputs of a case.
pub(super) fn steps_for(case: &Json, mut sources: Vec<CaseTable>) -> Vec<InputStep> {
    // The tables of a database come first, so that look-ups find their rows.
    sources.sort_by_key(|table| table.connector != TableConnector::Jdbc);
    let inputs = Vec::from_iter(sources.iter().map(|table| inputs_of(case, table)));
    let (crash, times) = (case["crash_after_step"].as_u64(), &case["step_at_ms"]);
    let fed = inputs.iter().flatten().map(|input| input.0);
    let last = fed.chain(crash.map(|step| step + 1)).max().unwrap_or(0);
    let input = |step: u64| {
        let time = (0..=step).rev().find_map(|step| times[step.to_string()].as_i64());
        let time = time.unwrap_or(if times.is_null() { step as i64 * 1_000 } else { 0 });
        let end = if crash == Some(step) { StepEnd::Crash } else { StepEnd::Checkpoint };
        let mut input = InputStep { clock: START_MS + time, end, ..InputStep::default() };
        for (table, inputs) in sources.iter().zip(&inputs) {
            for (_, position, record) in inputs.iter().filter(|input| input.0 == step).cloned() {
                input.records.push(StepRecord { table: table.name.clone(), position, record });
            }
            let has_ended = step == last && case["bounded"] == true;
            if has_ended {
                input.ended.push(table.name.clone());
            }
        }
        input
    };
    (0..=last).map(input).collect()
}

/// Returns the steps in which a script reads the inputs of its case.
pub fn steps(case: &Json, script: &Script) -> Vec<InputStep> {
    steps_for(case, script.sources().into_iter().map(CaseTable::from).collect())
}

/// Returns the rows that these sinks have before the job starts.
pub(super) fn initial_outputs(case: &Json, sinks: impl Iterator<Item = CaseTable>) -> Outputs {
    let initial = |table: CaseTable| {
        let rows = list(&case["inputs"][&table.place]).iter();
        let rows = rows.filter(|_| table.connector == TableConnector::Jdbc);
        let rows = Vec::from_iter(rows.map(|row| json!({ "value": row["value"] })));
        (table.place, rows)
    };
    sinks.map(initial).collect()
}

impl CaseTable {
    /// Adds the record of a change that has become visible.
    pub(super) fn write(
        &self,
        outputs: &mut Outputs,
        step: u64,
        change: &[Value],
        record: &Record,
    ) {
        let records = outputs.entry(self.place.clone()).or_default();
        let record = to_json(record, step);
        match self.connector {
            TableConnector::Jdbc => {
                let adds = change[0].as_str().is_some_and(|kind| kind.starts_with('+'));
                write_to_database(records, &self.key, parsed(&record["value"]), adds);
            }
            _ => records.push(record),
        }
    }
}

/// Changes with their steps, by the name of their table.
pub(super) type TableChanges = BTreeMap<String, Vec<(usize, Vec<Value>)>>;

/// Replaces the records of file sinks by the lines of their visible files.
pub(super) fn with_files(
    case: &Json,
    script: &Script,
    changes: &TableChanges,
    (mut outputs, mut error): JobResult,
) -> JobResult {
    for (at, table) in script.job.tables.iter().enumerate() {
        let own = changes
            .get(&table.name)
            .filter(|_| table.description.connector == TableConnector::Filesystem);
        let written = own.and_then(|own| SinkFiles::of(&script.job, at, &steps(case, script), own));
        let Some(SinkFiles { files, failure }) = written else { continue };
        let lines = outputs.entry(table.description.place.clone()).or_default();
        let records = std::mem::take(lines);
        for file in files {
            let values = file.lines.iter().filter_map(|line| records.get(*line)?.get("value"));
            for value in values.chain(file.lines.is_empty().then_some(&Json::Null)) {
                lines.push(json!({ "step": file.step, "file": file.path, "value": value }));
            }
        }
        if let Some((step, why)) = failure.filter(|_| error.is_null()) {
            error = json!({ "phase": "run", "step": step, "message": why.0 });
        }
    }
    (outputs, error)
}

/// Inserts, updates or deletes a row of a database. An update keeps the columns that it lacks.
fn write_to_database(rows: &mut Vec<Json>, key: &[String], row: Json, adds: bool) {
    let is_same = |old: &Json| key.iter().all(|name| parsed(&old["value"])[name] == row[name]);
    let old = rows.iter().position(is_same).filter(|_| !key.is_empty());
    let mut new = old.map_or(Json::Null, |at| parsed(&rows.remove(at)["value"]));
    row.as_object().into_iter().flatten().for_each(|(name, value)| new[name] = value.clone());
    if adds {
        rows.push(json!({ "value": new.to_string() }));
    }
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

/// Returns one line per record, in a deterministic order.
pub fn lines(case: &Json, place: &str, records: &[Json], end: u64) -> Vec<String> {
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

/// Plans the script for the Flink release that recorded the case.
///
/// # Errors
/// If the planner rejects the script.
pub fn parse(case: &Json) -> Result<Script, Vec<ScriptError>> {
    let is_old = case["version"].as_str().is_some_and(|version| version.starts_with("1."));
    let version = if is_old { FlinkVersion::V1_20 } else { FlinkVersion::V2_3 };
    let options = FlinkOptions::new(version).for_script();
    Script::parse(case["script"].as_str().unwrap_or_default(), &options)
}

/// Runs a case on our engine.
///
/// # Panics
/// If an operator differs from its specification.
pub fn run_script(case: &Json) -> JobResult {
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
    let targets =
        script.outputs().into_iter().filter_map(|output| Some((output.sink, output.target?)));
    let targets = BTreeMap::from_iter(targets);
    let mut outputs = initial_outputs(case, targets.values().copied().map(CaseTable::from));
    let mut driver = ScheduleDriver::new(&script.job, &topology);
    let mut written = TableChanges::new();
    let mut run_step = |step: u64, input: &InputStep| -> Result<(), ComponentError> {
        for (sink, changes) in driver.step(input)? {
            let Some(&table) = targets.get(sink.as_str()) else { continue };
            let Some(codec) = script.codec(&table.name) else { continue };
            for change in changes {
                CaseTable::from(table).write(&mut outputs, step, &change, &codec.write(&change)?);
                written.entry(table.name.clone()).or_default().push((step as usize, change));
            }
        }
        Ok(())
    };
    let error = (0..).zip(steps(case, &script)).find_map(|(step, input)| {
        let why = run_step(step, &input).err()?;
        Some(json!({ "phase": "run", "step": step, "message": why.0 }))
    });
    assert_eq!(driver.violation().map(|violation| violation.to_string()), None);
    with_files(case, &script, &written, (outputs, error.unwrap_or_default()))
}

/// Describes the first difference from the recorded outputs in the steps before `end`.
pub fn difference(case: &Json, outputs: &Outputs, end: u64) -> Option<String> {
    let places = case["outputs"].as_object().into_iter().flatten().map(|(place, _)| place);
    places.chain(outputs.keys()).filter(|place| is_compared(place)).find_map(|place| {
        let got = lines(case, place, outputs.get(place).map_or(&[], Vec::as_slice), end);
        let recorded = lines(case, place, list(&case["outputs"][place]), end);
        let at = (0..got.len().max(recorded.len())).find(|at| got.get(*at) != recorded.get(*at))?;
        let rest = |lines: &[String]| lines[at..lines.len().min(at + 6)].join("\n             ");
        Some(format!("  {place}\n    got      {}\n    recorded {}", rest(&got), rest(&recorded)))
    })
}

pub(super) fn is_compared(place: &str) -> bool {
    !place.starts_with("explain") && !place.starts_with("describe")
}
