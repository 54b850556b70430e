//! Records the outputs of a case on a hosted Flink. Our own parser is needed only for filesystem
//! tables.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value as Json, json};
use stormglass_api::component::Record;
use stormglass_flink_host::graph::{JobSpec, ScriptSpec, ScriptTable};
use stormglass_flink_host::installation::FlinkInstallation;
use stormglass_flink_host::job::LoadedJob;
use stormglass_flink_host::protocol::{HostFailure, HostFailureKind, RefusalPhase, WrittenRecord};
use stormglass_flink_jobs::script::HostedDriver;
use stormglass_sim::time::{Instant, Span};
use stormglass_sql_plan::TableConnector;

use super::case::{
    CaseTable, Outputs, TableChanges, initial_outputs, parse, steps_for, with_files,
};

/// Maximum real time of a request to the JVM.
const TIMEOUT: Span = Span::secs(60);
/// Maximum number of rows of `VALUES`.
const MAX_RECORDS: u64 = 10_000;

/// Runs cases on a Flink installation to record their outputs.
#[derive(Debug)]
pub struct CaseRecorder {
    /// The installation to use.
    pub flink: Arc<FlinkInstallation>,
    /// Absolute path of the folder against which relative paths are read.
    pub folder: String,
}

impl CaseRecorder {
    /// Returns the case with the outputs, the error and the operators that Flink has.
    ///
    /// # Errors
    /// If the host fails.
    pub fn record(&self, case: &Json) -> Result<Json, HostFailure> {
        let text = case["script"].as_str().unwrap_or_default().to_string();
        let options = [("parallelism.default", "1"), ("table.local-time-zone", "UTC")];
        let spec = JobSpec {
            script: Some(ScriptSpec { text, ..ScriptSpec::default() }),
            folder: self.folder.clone(),
            options: options.map(|(key, value)| (key.to_string(), value.to_string())).into(),
            max_records: MAX_RECORDS,
            ..JobSpec::default()
        };
        let (mut case, mut operators) = (case.clone(), Vec::new());
        case["system"] = "Apache Flink".into();
        case["version"] = self.flink.version.clone().into();
        let (outputs, error) = match LoadedJob::load(Arc::clone(&self.flink), spec, TIMEOUT) {
            Ok(job) => {
                let chained = job.graph.chains.iter().flat_map(|chain| &chain.operators);
                operators.extend(chained.map(|operator| json!(operator.label.split('[').next())));
                run(&case, &job)?
            }
            Err(HostFailure { kind: HostFailureKind::Refused(refusal), message, .. }) => {
                let phase = if refusal.phase == RefusalPhase::Parse { "parse" } else { "plan" };
                let statement = refusal.statement;
                let error = json!({ "phase": phase, "statement": statement, "message": message });
                (Outputs::new(), error)
            }
            Err(failure) => return Err(failure),
        };
        case["operators"] = operators.into();
        case["outputs"] = json!(outputs);
        case["error"] = error;
        Ok(case)
    }
}

fn run(case: &Json, job: &Arc<LoadedJob>) -> Result<(Outputs, Json), HostFailure> {
    let tables = &job.graph.tables;
    let sources = tables.iter().filter(|table| table.is_streamed || table.is_looked_up);
    let sinks = tables.iter().filter(|table| table.is_written);
    let mut outputs = initial_outputs(case, sinks.map(case_table));
    let (mut driver, mut error) = (HostedDriver::new(job, None), Json::Null);
    let mut changes = TableChanges::new();
    for (step, input) in (0..).zip(steps_for(case, sources.map(case_table).collect())) {
        let rows = match driver.step(&input) {
            Err(failure) if failure.kind == HostFailureKind::Exception => {
                error = json!({ "phase": "run", "step": step, "message": failure.message });
                break;
            }
            rows => rows?,
        };
        for row in rows {
            let sink = &job.graph.sinks[row.sink];
            if let Some((at, written)) = sink.table.zip(row.record)
                && !(input.end.is_crash() && sink.transactions.is_some())
            {
                case_table(&tables[at]).write(&mut outputs, step, &row.change, &record(&written));
                changes
                    .entry(tables[at].name.clone())
                    .or_default()
                    .push((step as usize, row.change));
            }
        }
    }
    outputs.values_mut().flatten().for_each(drop_defaults);
    Ok(match parse(case) {
        Ok(script) => with_files(case, &script, &changes, (outputs, error)),
        Err(_) => (outputs, error),
    })
}

fn case_table(table: &ScriptTable) -> CaseTable {
    let (connector, scheme, option) = match table.connector.as_str() {
        "kafka" | "upsert-kafka" => (TableConnector::Kafka, "kafka", "topic"),
        "filesystem" => (TableConnector::Filesystem, "file", "path"),
        "jdbc" => (TableConnector::Jdbc, "jdbc", "table-name"),
        "print" => (TableConnector::Print, "print", "print-identifier"),
        "datagen" => (TableConnector::Generator, "datagen", ""),
        other => (TableConnector::Unknown, other, ""),
    };
    let name = table.options.get(option).unwrap_or(&table.declared_name);
    let place = format!("{scheme}:{}", name.trim_start_matches("file://"));
    let key = table.key.iter().map(|at| table.columns[*at].name.clone()).collect();
    CaseTable { name: table.name.clone(), place, connector, key }
}

fn record(written: &WrittenRecord) -> Record {
    let bytes = |text: &String| BASE64_STANDARD.decode(text).unwrap_or_default();
    let value = written.value.as_ref().map(bytes);
    let mut record = Record::from_value(Instant::ZERO, value.as_deref());
    record = record.with_timestamp(written.timestamp.unwrap_or(0));
    record = written.key.iter().fold(record, |record, key| record.with_key(&bytes(key)));
    let headers = written.headers.iter();
    headers.fold(record, |record, (name, value)| record.with_header(name, &bytes(value)))
}

/// Leaves out the fields that the job has not set, and the hexadecimal form of texts.
fn drop_defaults(record: &mut Json) {
    let mut texts = ["key", "value"].into_iter().filter_map(|name| record[name].as_str());
    let is_text = !texts.any(|text| text.contains([char::REPLACEMENT_CHARACTER, '\0']));
    let Some(fields) = record.as_object_mut() else { return };
    fields.retain(|name, value| match name.as_str() {
        "timestamp" => *value != 0,
        "headers" => *value != json!([]),
        "key_hex" | "value_hex" => !is_text,
        _ => true,
    });
}
