//! The requests of an import to Flink's REST API, in their order.

use serde_json::Value;
use stormglass_format::problem::Diagnostic;
use stormglass_sim::time::Span;

use super::answers::{
    Answers, CONFIG_PATH, Recording, is_named, items, number, running_since, text,
};
use super::job::{RATE_WINDOW_MILLIS, SOURCE_METRICS, VERTEX_METRICS, completed_checkpoints};

/// Time that the job manager gets to fetch metrics. A request only starts that.
const FETCH_TIME: Span = Span::secs(4);

/// The connection to a job manager.
pub trait JobManager {
    /// Returns the reply for a path; null if the job manager does not know it. `metrics` is the
    /// list of the query `get`.
    ///
    /// # Errors
    /// If there is no valid reply.
    fn get(&self, path: &str, metrics: &[&str]) -> Result<Value, Diagnostic>;
    /// Lets real time pass.
    fn wait(&self, time: Span);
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

/// Asks for a path, and adds the reply to `answers`.
fn add(
    manager: &dyn JobManager,
    answers: &mut Answers,
    path: &str,
    metrics: &[&str],
) -> Result<Value, Diagnostic> {
    let reply = manager.get(path, metrics)?;
    answers
        .rest
        .insert(format!("{path}{}", if metrics.is_empty() { "" } else { "?get" }), reply.clone());
    Ok(reply)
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
    let all = jobs
        .iter()
        .take(20)
        .map(|job| {
            format!("\n{} {} {}", text(&job["jid"]), text(&job["state"]), text(&job["name"]))
        })
        .collect::<String>();
    let named = wanted.map_or(String::new(), |wanted| format!(" named `{wanted}`"));
    match matching.collect::<Vec<_>>()[..] {
        [job] => Ok(text(&job["jid"]).into()),
        [] if jobs.is_empty() => Err(problem("the cluster has no job".into())
            .help("submit one, and let it run for a minute")),
        [] => Err(problem(format!("no job{named} is running"))
            .help(format!("the cluster has these jobs:{all}"))),
        ref several => Err(problem(format!("{} jobs{named} are running", several.len()))
            .help(format!("choose one with --job, by name or id:{all}"))),
    }
}

/// Reads the graph and the subtasks.
fn graph(manager: &dyn JobManager, job: &str) -> Result<Answers, Diagnostic> {
    let mut answers = Answers::default();
    for vertex in items(&add(manager, &mut answers, job, &[])?["vertices"]) {
        add(manager, &mut answers, &format!("{job}/vertices/{}", text(&vertex["id"])), &[])?;
    }
    Ok(answers)
}

/// Makes the job manager fetch fresh metrics, and reads them with the graph.
fn reading(manager: &dyn JobManager, job: &str, wait: Span) -> Result<Answers, Diagnostic> {
    manager.get(&format!("{job}/metrics"), &[])?;
    manager.wait(wait);
    let mut answers = graph(manager, job)?;
    add(manager, &mut answers, &format!("{job}/metrics"), &["runningTime"])?;
    for vertex in items(&answers.get(job)["vertices"].clone()) {
        let path = format!("{job}/vertices/{}/subtasks/metrics", text(&vertex["id"]));
        let known = manager.get(&path, &[])?;
        let is_wanted = |id: &&str| {
            id.starts_with("Source__")
                && id.split_once('.').is_some_and(|(_, name)| SOURCE_METRICS.contains(&name))
        };
        let of_source = items(&known).iter().map(|metric| text(&metric["id"])).filter(is_wanted);
        add(manager, &mut answers, &path, &of_source.chain(VERTEX_METRICS).collect::<Vec<_>>())?;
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
    let age = subtasks
        .map(|subtask| {
            now - running_since(subtask).or(number(&subtask["start-time"])).unwrap_or(now)
        })
        .fold(f64::MAX, f64::min);
    manager.on_step(RecordingStep::Waiting);
    manager.wait(Span::millis((RATE_WINDOW_MILLIS - age.max(0.0)) as u64));
    manager.on_step(RecordingStep::Reading(window));
    recording.earlier.insert("first reading".into(), reading(manager, &job, wait)?);
    manager.wait(window - wait);
    let mut latest = reading(manager, &job, wait)?;
    let of_job = ["config", "checkpoints/config", "exceptions", "checkpoints"]
        .map(|name| format!("{job}/{name}"));
    for path in ["/config", CONFIG_PATH, "/taskmanagers"]
        .into_iter()
        .chain(of_job.iter().map(String::as_str))
    {
        add(manager, &mut latest, path, &[])?;
    }
    // For an id that is not in the history, Flink may answer with another job's checkpoint.
    let id = completed_checkpoints(&latest, &job)
        .next()
        .and_then(|checkpoint| checkpoint["id"].as_u64());
    for vertex in items(&graph.get(&job)["vertices"]) {
        let Some(id) = id else { break };
        add(
            manager,
            &mut latest,
            &format!("{job}/checkpoints/details/{id}/subtasks/{}", text(&vertex["id"])),
            &[],
        )?;
    }
    Ok(Recording { latest, ..recording })
}
