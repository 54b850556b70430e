//! The sequence of requests that an import sends to Flink's REST API.

use serde_json::Value;
use stormglass_format::problem::Diagnostic;
use stormglass_sim::time::Span;

use super::answers::{
    Answers, CONFIG_PATH, Recording, is_named, items, number, running_since, text,
};
use super::job::{RATE_WINDOW_MILLIS, SOURCE_METRICS, VERTEX_METRICS, completed_checkpoints};

/// Time for the JobManager to fetch metrics. A request only triggers the fetch.
const FETCH_TIME: Span = Span::secs(4);

/// The connection to a job manager.
pub trait JobManager {
    /// Returns the reply for a path; null if the job manager does not know it. `metrics` are the
    /// names for the query parameter `get`.
    ///
    /// # Errors
    /// If there is no valid reply.
    fn get(&self, path: &str, metrics: &[&str]) -> Result<Value, Diagnostic>;
    /// Lets real time pass.
    fn wait(&self, time: Span);
    /// Reports progress.
    fn on_step(&self, step: RecordingStep);
}

#[derive(Clone, Copy, Debug)]
pub enum RecordingStep {
    Asking,
    /// Waiting until the tasks have run for a minute.
    Waiting,
    /// Reading the metrics twice, with this time between.
    Reading(Span),
}

impl Answers {
    /// Asks for a path, and keeps the reply.
    fn ask(&mut self, manager: &dyn JobManager, path: &str) -> Result<(), Diagnostic> {
        self.rest.insert(path.into(), manager.get(path, &[])?);
        Ok(())
    }

    fn vertex_ids(&self, job: &str) -> Vec<String> {
        items(&self.get(job)["vertices"]).iter().map(|vertex| text(&vertex["id"]).into()).collect()
    }
}

/// Returns the id of the only running job, or of the one with this name or id.
fn choose(manager: &dyn JobManager, wanted: Option<&str>) -> Result<String, Diagnostic> {
    let overview = manager.get("/jobs/overview", &[])?;
    let problem = |message: String| Diagnostic::new("", message);
    let Some(jobs) = overview["jobs"].as_array() else {
        return Err(problem("this is not the REST API of Flink: it has no list of jobs".into())
            .help("name the address of the job manager's web interface"));
    };
    let matching = jobs.iter().filter(|job| {
        job["state"] == "RUNNING" && wanted.is_none_or(|wanted| is_named(job, wanted))
    });
    let line = |job: &Value| ["jid", "state", "name"].map(|field| text(&job[field])).join(" ");
    let listing: String = jobs.iter().take(20).map(|job| format!("\n{}", line(job))).collect();
    let named = wanted.map_or(String::new(), |wanted| format!(" named `{wanted}`"));
    match matching.collect::<Vec<_>>()[..] {
        [job] => Ok(text(&job["jid"]).into()),
        [] if jobs.is_empty() => Err(problem("the cluster has no job".into())
            .help("submit one, and let it run for a minute")),
        [] => Err(problem(format!("no job{named} is running"))
            .help(format!("the cluster has these jobs:{listing}"))),
        ref several => Err(problem(format!("{} jobs{named} are running", several.len()))
            .help(format!("choose one with --job, by name or id:{listing}"))),
    }
}

/// Reads the graph and the subtasks.
fn graph(manager: &dyn JobManager, job: &str) -> Result<Answers, Diagnostic> {
    let mut answers = Answers::default();
    answers.ask(manager, job)?;
    for vertex in answers.vertex_ids(job) {
        answers.ask(manager, &format!("{job}/vertices/{vertex}"))?;
    }
    Ok(answers)
}

/// Makes the job manager fetch fresh metrics, and reads them with the graph.
fn reading(manager: &dyn JobManager, job: &str, wait: Span) -> Result<Answers, Diagnostic> {
    manager.get(&format!("{job}/metrics"), &[])?;
    manager.wait(wait);
    let mut answers = graph(manager, job)?;
    let running_time = manager.get(&format!("{job}/metrics"), &["runningTime"])?;
    answers.rest.insert(format!("{job}/metrics?get"), running_time);
    for vertex in answers.vertex_ids(job) {
        let path = format!("{job}/vertices/{vertex}/subtasks/metrics");
        let available = manager.get(&path, &[])?;
        let is_wanted = |id: &&str| {
            id.starts_with("Source__")
                && id.split_once('.').is_some_and(|(_, name)| SOURCE_METRICS.contains(&name))
        };
        let of_source =
            items(&available).iter().map(|metric| text(&metric["id"])).filter(is_wanted);
        let metrics = manager.get(&path, &Vec::from_iter(of_source.chain(VERTEX_METRICS)))?;
        answers.rest.insert(format!("{path}?get"), metrics);
    }
    Ok(answers)
}

/// Reads all that an import needs of the only running job, or of the `wanted` one. Waits until the
/// tasks have run for a minute, and reads their metrics twice, a `window` apart.
///
/// # Errors
/// If a request fails, or not exactly one such job is running.
pub fn record(
    manager: &dyn JobManager,
    wanted: Option<&str>,
    window: Span,
) -> Result<Recording, Diagnostic> {
    manager.on_step(RecordingStep::Asking);
    let mut recording = Recording { job_id: choose(manager, wanted)?, ..Recording::default() };
    let (job, wait) = (recording.job_path(), FETCH_TIME.min(window.scale(1, 3)));
    let graph = graph(manager, &job)?;
    let now = number(&graph.get(&job)["now"]).unwrap_or(0.0);
    let subtasks =
        items(&graph.get(&job)["vertices"]).iter().flat_map(|vertex| graph.subtasks(&job, vertex));
    let start = |subtask| running_since(subtask).or(number(&subtask["start-time"]));
    let age = subtasks.map(|subtask| now - start(subtask).unwrap_or(now)).fold(f64::MAX, f64::min);
    manager.on_step(RecordingStep::Waiting);
    manager.wait(Span::millis((RATE_WINDOW_MILLIS - age.max(0.0)) as u64));
    manager.on_step(RecordingStep::Reading(window));
    recording.earlier.insert("first reading".into(), reading(manager, &job, wait)?);
    manager.wait(window - wait);
    let mut latest = reading(manager, &job, wait)?;
    for path in ["/config", CONFIG_PATH, "/taskmanagers"] {
        latest.ask(manager, path)?;
    }
    for path in ["config", "checkpoints/config", "exceptions", "checkpoints"] {
        latest.ask(manager, &format!("{job}/{path}"))?;
    }
    // For an id that is not in the history, Flink may answer with another job's checkpoint.
    let newest = completed_checkpoints(&latest, &job).next();
    if let Some(id) = newest.and_then(|checkpoint| checkpoint["id"].as_u64()) {
        for vertex in graph.vertex_ids(&job) {
            latest.ask(manager, &format!("{job}/checkpoints/details/{id}/subtasks/{vertex}"))?;
        }
    }
    Ok(Recording { latest, ..recording })
}
