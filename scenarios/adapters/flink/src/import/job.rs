//! Computes a job's metrics from the REST responses of Flink 1.20 or 2.
//!
//! Rates are per second, and times in milliseconds, as in the API.

use serde_json::Value;
use stormglass_format::problem::Diagnostic;

use super::answers::{Answers, Recording, items, number, running_since, text};
use crate::config::FlinkConfig;

/// Flink's rates are counts over this window, divided by its full length even for a younger task,
/// as in `MeterView` of Flink 1.20 and 2.3.
pub(super) const RATE_WINDOW_MILLIS: f64 = 60_000.0;
const RATE_IN: &str = "numRecordsInPerSecond";
const RATE_OUT: &str = "numRecordsOutPerSecond";
const BUSY: &str = "busyTimeMsPerSecond";
const BACK_PRESSURED: &str = "backPressuredTimeMsPerSecond";
const READ: &str = "numRecordsOut";
const PENDING: &str = "pendingRecords";
pub(super) const VERTEX_METRICS: [&str; 4] = [RATE_IN, RATE_OUT, BUSY, BACK_PRESSURED];
/// The metrics of a source operator. Its vertex counts only the records that pass chained filters.
pub(super) const SOURCE_METRICS: [&str; 3] = [RATE_OUT, READ, PENDING];

/// A reason to distrust the model.
#[derive(Clone, Debug, PartialEq)]
pub enum ImportWarning {
    /// The age of the job manager's metrics, in seconds.
    StaleMetrics(f64),
    /// Tasks have run for less time than the window of Flink's rates.
    YoungTasks,
    /// This source is saturated, but shows no backlog.
    SaturatedSource(String),
    /// The job uses this feature of Flink.
    NotSimulated(&'static str),
    /// The busiest task of this vertex is much more or less busy in the simulation.
    LoadDiffers(String),
    /// The busiest task of this vertex fits, but the mean of its tasks does not.
    MeanLoadDiffers(String),
    /// Flink or the simulation gives no busy time for this vertex.
    LoadUnknown(String),
}

pub struct FlinkJob<'a> {
    pub(super) answers: &'a Answers,
    /// `/jobs/ID`.
    path: String,
    pub config: FlinkConfig,
    /// In topological order.
    pub(super) vertices: Vec<FlinkVertex<'a>>,
    pub(super) warnings: Vec<ImportWarning>,
}

pub(super) struct FlinkVertex<'a> {
    /// Unique name in the scenario.
    pub(super) name: String,
    /// The entry in the job's `vertices`.
    pub(super) entry: &'a Value,
    pub(super) subtasks: &'a [Value],
    /// The vertex's part of the last checkpoint; null without one.
    pub(super) checkpoint: &'a Value,
    pub(super) tasks: u16,
    /// Index of each input, with its `ship_strategy`.
    pub(super) inputs: Vec<(usize, &'a str)>,
    /// Records that it receives or, as a source, reads.
    pub(super) rate_in: f64,
    pub(super) rate_out: f64,
    /// Rate at which the input of a source arrives, if a backlog makes that differ from `rate_in`.
    pub(super) arrival_rate: Option<f64>,
    /// Rate of the busiest task over the mean.
    pub(super) skew: f64,
    /// Mean and highest share of the time; `None` where Flink reports none.
    pub(super) busy: Option<[f64; 2]>,
    pub(super) is_back_pressured: bool,
}

/// Returns the completed checkpoints of the history, newest first.
pub(super) fn completed_checkpoints<'a>(
    answers: &'a Answers,
    job: &str,
) -> impl Iterator<Item = &'a Value> + use<'a> {
    let history = items(&answers.get(&format!("{job}/checkpoints"))["history"]).iter();
    history.filter(|checkpoint| {
        checkpoint["status"] == "COMPLETED" && checkpoint["is_savepoint"] != true
    })
}

/// Returns a name for the scenario: the first operator's, in lower case and with hyphens.
pub(super) fn slug(name: &str) -> String {
    let first = name.split(" -> ").next().unwrap_or_default();
    let first = first
        .trim_start_matches("Source: ")
        .trim_start_matches("Sink: ")
        .trim_end_matches(": Writer");
    let words =
        first.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let slug = words.take(5).collect::<Vec<_>>().join("-").to_lowercase();
    if slug.is_empty() { "unnamed".into() } else { slug }
}

fn unexpected(what: &str) -> Diagnostic {
    Diagnostic::new("", format!("Flink's responses lack {what}"))
        .help("import a job that runs on Flink 1.16 or later")
}

/// Returns an aggregate of a metric over the subtasks of a vertex.
fn metric(answers: &Answers, vertex: &str, id: &str, aggregate: &str) -> Option<f64> {
    let matching =
        answers.metrics(&format!("{vertex}/subtasks")).filter(|metric| metric["id"] == id);
    matching.map(|metric| number(&metric[aggregate])).reduce(|a, b| Some(a? + b?))?
}

impl<'a> FlinkJob<'a> {
    /// Reads a recording without secrets.
    ///
    /// # Errors
    /// If it is incomplete, or its job is no stream that runs under load.
    pub fn new(recording: &'a Recording) -> Result<FlinkJob<'a>, Diagnostic> {
        let (answers, path) = (&recording.latest, recording.job_path());
        let details = answers.get(&path);
        let entries = items(&details["vertices"]);
        if entries.is_empty() {
            return Err(unexpected("the vertices of the job"));
        }
        if details["job-type"] == "BATCH" {
            return Err(Diagnostic::new("", "this is a batch job").help("import a streaming job"));
        }
        let is_steady = |status: &&Value| matches!(text(status), "RUNNING" | "FINISHED");
        let stopped =
            entries.iter().map(|entry| &entry["status"]).find(|status| !is_steady(status));
        if let Some(state) =
            Some(&details["state"]).filter(|state| **state != "RUNNING").or(stopped)
        {
            return Err(Diagnostic::new("", format!("the job or one of its vertices is {state}"))
                .help("try again when all tasks have run for a minute"));
        }
        let config = answers.config();
        let mut job = FlinkJob { answers, config, path, vertices: vec![], warnings: vec![] };
        let times = number(&details["now"]).zip(answers.fetched_at(&job.path));
        let age = times.map_or(0.0, |(now, fetched_at)| (now - fetched_at).abs());
        if age > 30_000.0 {
            job.warnings.push(ImportWarning::StaleMetrics(age / 1e3));
        }
        for entry in entries {
            let vertex = job.vertex(entry, recording)?;
            job.vertices.push(vertex);
        }
        job.warnings.dedup();
        if job.sources().all(|source| source.rate_in == 0.0) {
            return Err(Diagnostic::new("", "the job has read no record in the last minute")
                .help("import it under its usual load"));
        }
        Ok(job)
    }

    /// Returns `stem`, numbered if needed so that it is neither taken nor reserved.
    fn free_name(&self, stem: &str) -> String {
        let is_taken = |name: &str| self.vertices.iter().any(|vertex| vertex.name == name);
        let is_free =
            |name: &String| name != "input" && !name.ends_with("-sink") && !is_taken(name);
        let numbered = (2..).map(|number| format!("{stem}-{number}"));
        [stem.to_string()].into_iter().chain(numbered).find(is_free).unwrap_or_default()
    }

    /// Reads the inputs, rates and load of one vertex. Its inputs must have been read already.
    fn vertex(
        &mut self,
        entry: &'a Value,
        recording: &Recording,
    ) -> Result<FlinkVertex<'a>, Diagnostic> {
        let (answers, id) = (self.answers, text(&entry["id"]));
        let name = self.free_name(&slug(text(&entry["name"])));
        let lacks = |what: &str| unexpected(&format!("{what} of the vertex `{name}`"));
        let nodes = items(&self.get("")["plan"]["nodes"]);
        let node = nodes.iter().find(|node| node["id"] == id).ok_or_else(|| lacks("the plan"))?;
        let mut inputs = Vec::new();
        for input in items(&node["inputs"]) {
            let from = self.vertices.iter().position(|vertex| vertex.entry["id"] == input["id"]);
            inputs.push((from.ok_or_else(|| lacks("an input"))?, text(&input["ship_strategy"])));
        }
        let subtasks = answers.subtasks(&self.path, entry);
        let tasks = u16::try_from(subtasks.len())
            .ok()
            .filter(|tasks| *tasks > 0 && entry["parallelism"] == *tasks)
            .ok_or_else(|| lacks("the subtasks"))?;
        let path = format!("{}/vertices/{id}", self.path);
        let get = |id: &str, aggregate| metric(answers, &path, id, aggregate);
        let source_rate = format!("Source__.{RATE_OUT}");
        let rate_metric = match inputs.is_empty() {
            true if get(&source_rate, "sum").is_some() => &source_rate,
            true => RATE_OUT,
            false => RATE_IN,
        };
        let zero_if_finished = (entry["status"] == "FINISHED").then_some(0.0);
        let reported_rate = zero_if_finished.or(get(rate_metric, "sum")).ok_or_else(|| {
            lacks("the metrics").help("try again; `metrics.fetcher.update-interval` must not be 0")
        })?;
        // The share of the last minute for which the tasks have run.
        let age = |subtask| Some(answers.fetched_at(&self.path)? - running_since(subtask)?);
        let ages =
            subtasks.iter().map(|task| age(task).map_or(1.0, |age| age / RATE_WINDOW_MILLIS));
        let coverage = ages.map(|age| age.clamp(0.05, 1.0)).sum::<f64>() / f64::from(tasks);
        if coverage < 0.97 && zero_if_finished.is_none() {
            self.warnings.push(ImportWarning::YoungTasks);
        }
        let rate_in = reported_rate / coverage;
        let mut readings = recording.earlier.values();
        let arrival_rate = readings.find_map(|earlier| self.arrival_rate(earlier, &path, rate_in));
        // Busy or back-pressured for more than 900 ms of each second.
        let is_saturated =
            get(BUSY, "max").unwrap_or(0.0) + get(BACK_PRESSURED, "avg").unwrap_or(0.0) > 900.0;
        if inputs.is_empty() && is_saturated && arrival_rate.is_none() {
            self.warnings.push(ImportWarning::SaturatedSource(name.clone()));
        }
        let mut parts = completed_checkpoints(answers, &self.path).map(|checkpoint| {
            self.get(&format!("/checkpoints/details/{}/subtasks/{id}", checkpoint["id"]))
        });
        Ok(FlinkVertex {
            entry,
            subtasks,
            checkpoint: parts.find(|part| part["state_size"].is_number()).unwrap_or(&Value::Null),
            tasks,
            inputs,
            rate_in,
            rate_out: zero_if_finished.or(get(RATE_OUT, "sum")).unwrap_or(0.0) / coverage,
            arrival_rate,
            skew: get(rate_metric, "max").filter(|_| reported_rate > 0.0).map_or(1.0, |max| {
                (max * f64::from(tasks) / reported_rate).clamp(1.0, tasks.into())
            }),
            busy: get(BUSY, "sum")
                .zip(get(BUSY, "max"))
                .map(|(sum, max)| [sum / 1e3 / f64::from(tasks), max / 1e3]),
            is_back_pressured: get(BACK_PRESSURED, "max") > Some(100.0),
            name,
        })
    }

    /// Returns the rate of reading plus the growth of the backlog since an earlier reading. `None`
    /// without a backlog, or if the job has restarted since.
    fn arrival_rate(&self, earlier: &Answers, vertex: &str, read_rate: f64) -> Option<f64> {
        let then_and_now = |name: &str| {
            let [then, now] = [earlier, self.answers]
                .map(|answers| metric(answers, vertex, &format!("Source__.{name}"), "sum"));
            then.zip(now)
        };
        let seconds =
            (self.answers.fetched_at(&self.path)? - earlier.fetched_at(&self.path)?) / 1e3;
        let is_same_run = earlier.get(&self.path)["timestamps"] == self.get("")["timestamps"];
        let (then, now) = then_and_now(PENDING).filter(|_| is_same_run && seconds >= 1.0)?;
        let read = then_and_now(READ).map(|(then, now)| (now - then) / seconds);
        // The rate of the last minute says nothing about a backlog that has gone since.
        let backlog = if read.is_some() { now.max(then) } else { now };
        (backlog > 2.0 * read_rate)
            .then(|| (read.unwrap_or(read_rate) + (now - then) / seconds).max(0.0))
    }

    /// Returns the reply for a path below that of the job.
    pub(super) fn get(&self, path: &str) -> &'a Value {
        self.answers.get(&format!("{}{path}", self.path))
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = &FlinkVertex<'a>> {
        self.vertices.iter().filter(|vertex| vertex.inputs.is_empty())
    }

    pub(super) fn subtasks(&self) -> impl Iterator<Item = &'a Value> {
        self.vertices.iter().flat_map(|vertex| vertex.subtasks)
    }

    /// Returns the vertex with the busiest task.
    pub(super) fn bottleneck(&self) -> Option<&FlinkVertex<'a>> {
        let peaks = self.vertices.iter().filter_map(|vertex| Some((vertex, vertex.busy?[1])));
        peaks.max_by(|(_, a), (_, b)| a.total_cmp(b)).map(|(vertex, _)| vertex)
    }

    pub(super) fn checkpoints(&self) -> impl Iterator<Item = &'a Value> {
        completed_checkpoints(self.answers, &self.path)
    }

    /// Returns the median of a field over the completed checkpoints.
    pub(super) fn median(&self, field: &str) -> Option<f64> {
        let mut values: Vec<f64> =
            self.checkpoints().filter_map(|checkpoint| number(&checkpoint[field])).collect();
        values.sort_by(f64::total_cmp);
        values.get(values.len() / 2).copied()
    }
}

impl FlinkVertex<'_> {
    /// Returns the longest `sync` or `async` part of a task's last snapshot.
    pub(super) fn snapshot_millis(&self, part: &str) -> f64 {
        items(&self.checkpoint["subtasks"])
            .iter()
            .filter_map(|subtask| number(&subtask["checkpoint"][part]))
            .fold(0.0, f64::max)
    }

    /// Returns the mean size of the records that it has received, in bytes.
    pub(super) fn record_bytes(&self) -> Option<f64> {
        let metrics = &self.entry["metrics"];
        Some(number(&metrics["read-bytes"])? / number(&metrics["read-records"])?)
            .filter(|bytes| bytes.is_normal())
    }
}
