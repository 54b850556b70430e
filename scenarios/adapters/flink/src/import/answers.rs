//! The responses of Flink's REST API, as an import saves them.
//!
//! Configurations, stack traces and plans can hold secrets under any name, so only the fields that
//! the import reads are kept.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use stormglass_flink_rules::options::table::{self, FlinkOption};
use stormglass_format::problem::Diagnostic;
use stormglass_runner::stored::Format;
use stormglass_sql_plan::FlinkVersion;

use crate::config::FlinkConfig;

/// Fields whose texts are kept. Of all others, only numbers and booleans are.
const TEXT_FIELDS: &str = "id jid key state status job-type ship_strategy flink-version mode \
    state_backend slotSharingGroupId restart-strategy taskmanager-id exceptionName name";
/// Fields that are large or have keys of the user's choice.
const DROPPED_FIELDS: [&str; 5] =
    ["user-config", "failureLabels", "stream-graph", "aggregated", "summary"];
/// Parts of messages that say how a worker was lost.
pub(super) const LOSS_MESSAGES: [&str; 3] =
    ["is no longer reachable", "Heartbeat of TaskManager", "The TaskExecutor is shutting down"];
pub(super) const CONFIG_PATH: &str = "/jobmanager/config";

/// The replies about one job.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Recording {
    #[serde(default)]
    pub(super) version: u32,
    pub(super) job_id: String,
    #[serde(flatten)]
    pub(super) latest: Answers,
    /// Earlier readings by name.
    #[serde(default)]
    pub(super) earlier: BTreeMap<String, Answers>,
}

/// The replies from one round of requests, by path.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Answers {
    pub(super) rest: BTreeMap<String, Value>,
}

/// Returns the elements of a list; none for another value.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Reads a number that may be written as text. Flink's "NaN" and -1 are `None`.
pub(super) fn number(value: &Value) -> Option<f64> {
    value
        .as_f64()
        .or_else(|| text(value).parse().ok())
        .filter(|number| (0.0..1e16).contains(number))
}

impl Answers {
    /// Returns the reply for a path; null if there is none.
    pub(super) fn get(&self, path: &str) -> &Value {
        self.rest.get(path).unwrap_or(&Value::Null)
    }

    /// Returns the metrics that were requested for the job or vertex at `path`.
    pub(super) fn metrics(&self, path: &str) -> impl Iterator<Item = &Value> + use<'_> {
        let query = format!("{path}/metrics?");
        self.rest
            .iter()
            .filter(move |(path, _)| path.starts_with(&query))
            .flat_map(|(_, reply)| items(reply))
    }

    /// Returns the time at which the job manager fetched the metrics, in milliseconds since 1970.
    pub(super) fn fetched_at(&self, job: &str) -> Option<f64> {
        let running = self.metrics(job).find(|metric| metric["id"] == "runningTime")?;
        Some(number(&self.get(job)["timestamps"]["RUNNING"])? + number(&running["value"])?)
    }

    pub(super) fn subtasks(&self, job: &str, vertex: &Value) -> &[Value] {
        items(&self.get(&format!("{job}/vertices/{}", text(&vertex["id"])))["subtasks"])
    }

    pub(super) fn config(&self) -> FlinkConfig {
        let is_flink_1 = text(&self.get("/config")["flink-version"]).starts_with("1.");
        let version = if is_flink_1 { FlinkVersion::V1_20 } else { FlinkVersion::V2_3 };
        let pairs = items(self.get(CONFIG_PATH))
            .iter()
            .map(|entry| (text(&entry["key"]).into(), text(&entry["value"]).into()));
        FlinkConfig::from_pairs(pairs, CONFIG_PATH, version)
    }

    /// Masks the options that do not affect a scenario, and reduces all other replies to their
    /// harmless fields.
    fn without_secrets(self) -> Answers {
        let config = self.config();
        let entry = |(key, value)| {
            let value = if table::find(key).is_some_and(FlinkOption::sets_scenario) {
                value
            } else {
                "******"
            };
            serde_json::json!({ "key": short_name(key), "value": value })
        };
        let replies = self.rest.into_iter().enumerate().filter_map(|(number, (path, reply))| {
            match path.split_once('?') {
                _ if path == CONFIG_PATH => Some((path, config.loaded().map(entry).collect())),
                _ if path.ends_with(CONFIG_PATH) || path.ends_with("/metrics") => None,
                // A query can name a source, so a number takes its place.
                Some((path, _)) => Some((format!("{path}?{number:04}"), harmless("", reply)?)),
                None => Some((path, harmless("", reply)?)),
            }
        });
        Answers { rest: replies.collect() }
    }
}

/// Returns the part of a field's value that may be saved.
fn harmless(field: &str, value: Value) -> Option<Value> {
    Some(match value {
        _ if DROPPED_FIELDS.contains(&field) => return None,
        Value::Array(list) => list.into_iter().filter_map(|item| harmless(field, item)).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter_map(|(key, item)| Some((key.clone(), harmless(&key, item)?)))
            .collect(),
        Value::String(trace) if field == "stacktrace" => {
            LOSS_MESSAGES.into_iter().find(|message| trace.contains(message))?.into()
        }
        Value::String(_) if field == "value" => number(&value)?.into(),
        Value::String(name) if field == "name" => {
            let short = short_name(&name.replace("-> (", "-> "));
            // The model recognises a transactional sink by this word, so it must survive.
            let lacks_committer = name.contains("Committer") && !short.contains("Committer");
            (short + if lacks_committer { " -> Committer" } else { "" }).into()
        }
        // The id of a source's metric has the source's name in it.
        Value::String(id) if id.starts_with("Source__") => {
            format!("Source__.{}", id.rsplit('.').next()?).into()
        }
        Value::String(_) if TEXT_FIELDS.split(' ').all(|known| known != field) => return None,
        Value::String(text) => text.replace(char::is_control, " ").into(),
        other => other,
    })
}

/// Cuts a name before its arguments, options, query or address.
fn short_name(name: &str) -> String {
    let is_unsafe = |word: &str| {
        word.contains('@')
            || word.starts_with("--")
            || ["select", "values"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword))
    };
    let name = name.split(' ').take_while(|word| !is_unsafe(word)).collect::<Vec<_>>().join(" ");
    let end = name.find(|letter: char| letter.is_control() || "('\"/={".contains(letter));
    name[..end.unwrap_or(name.len())].trim().chars().take(120).collect()
}

impl Recording {
    /// Reads the text of an earlier import. `wanted` is the name or id that its job must have.
    ///
    /// # Errors
    /// If the text is no recording, or that of another job.
    pub fn parse(json: &str, wanted: Option<&str>) -> Result<Recording, Diagnostic> {
        let problem = |message: String| Diagnostic::new("", message);
        Format::FlinkAnswers.version_of_json(json).map_err(problem)?;
        let recording: Recording = serde_json::from_str(json).map_err(|error| {
            problem(format!("this file was not written by `import flink` (line {})", error.line()))
                .help("name an answers.json, or an address that begins with http:// or https://")
        })?;
        match wanted.filter(|wanted| !is_named(recording.latest.get(&recording.job_path()), wanted))
        {
            Some(wanted) => Err(problem(format!("this is not the job `{wanted}`"))
                .help("a file has one job: remove --job")),
            None => Ok(recording),
        }
    }

    pub(super) fn job_path(&self) -> String {
        format!("/jobs/{}", self.job_id)
    }

    pub fn without_secrets(self) -> Recording {
        let readings = self.earlier.into_iter();
        let earlier = readings.map(|(name, answers)| (name, answers.without_secrets())).collect();
        Recording {
            version: Format::FlinkAnswers.version(),
            job_id: self.job_id,
            latest: self.latest.without_secrets(),
            earlier,
        }
    }
}

/// Whether a job has this name, or an id that begins with it.
pub(super) fn is_named(job: &Value, wanted: &str) -> bool {
    job["name"] == wanted || wanted.len() >= 4 && text(&job["jid"]).starts_with(wanted)
}

/// Returns the time at which a subtask began to run, in milliseconds since 1970.
pub(super) fn running_since(subtask: &Value) -> Option<f64> {
    Some(number(&subtask["start-time"])? + deployment_millis(subtask)?)
}

/// Returns the time that a subtask needed to start and to restore its state.
pub(super) fn deployment_millis(subtask: &Value) -> Option<f64> {
    let durations = &subtask["status-duration"];
    Some(number(&durations["DEPLOYING"])? + number(&durations["INITIALIZING"])?)
}
