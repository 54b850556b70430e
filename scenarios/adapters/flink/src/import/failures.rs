//! Extracts the failures from a job's exception history, as a table for `import failures`.

use super::answers::{LOSS_MESSAGES, deployment_millis, items, number, running_since, text};
use super::job::FlinkJob;

/// Exceptions of a restart on a dead worker. They belong to the failure before them.
const REPEATS: [&str; 4] = [
    "RecipientUnreachableException",
    "NoResourceAvailableException",
    "PartitionConnectionException",
    "PartitionNotFoundException",
];
/// Longest time between two exceptions of one failure, in milliseconds.
const MAX_GAP: f64 = 70_000.0;

/// One failure of the real job, which may span several exceptions. Times are in milliseconds.
pub struct PastFailure<'a> {
    /// Times of the first and the last exception, since 1970.
    first: f64,
    last: f64,
    exceptions: u32,
    /// Class of the first exception.
    cause: &'a str,
    pub is_worker_loss: bool,
    /// Time from the first exception until all tasks ran, and the part of it in which they were
    /// deployed. The API has these only for the tasks that have not restarted since.
    pub restart: Option<[f64; 2]>,
}

/// Returns the failures, oldest first. The death of a worker counts as one failure, however many
/// restarts it took.
pub fn failure_history<'a>(job: &FlinkJob<'a>) -> Vec<PastFailure<'a>> {
    let (mut failures, mut awaits_removal) = (Vec::<PastFailure<'a>>::new(), false);
    for entry in items(&job.get("/exceptions")["exceptionHistory"]["entries"]).iter().rev() {
        let Some(at) = number(&entry["timestamp"]) else { continue };
        let cause =
            text(&entry["exceptionName"]).rsplit(['.', ',', '"']).next().unwrap_or_default();
        // After such a message, the job manager no longer uses the worker.
        let is_removal = LOSS_MESSAGES.contains(&text(&entry["stacktrace"]));
        let is_repeat = REPEATS.contains(&cause);
        // An exception continues a recent worker loss if it comes from a restart on the dead
        // worker, or is the removal that was still awaited.
        let continues = is_repeat || is_removal && awaits_removal;
        match failures.last_mut() {
            Some(failure) if continues && failure.is_worker_loss && at - failure.last < MAX_GAP => {
                failure.last = at;
                failure.exceptions += 1;
            }
            _ => failures.push(PastFailure {
                first: at,
                last: at,
                exceptions: 1,
                cause,
                is_worker_loss: is_repeat || is_removal || cause.ends_with("TransportException"),
                restart: None,
            }),
        }
        awaits_removal = !is_removal;
    }
    // Attribute each subtask to the failure after which it started. The slowest one gives the
    // restart times.
    let mut until = f64::MAX;
    for failure in failures.iter_mut().rev() {
        let restarted = job.subtasks().filter(|subtask| {
            number(&subtask["start-time"]).is_some_and(|at| (failure.last..until).contains(&at))
        });
        let times = restarted.filter_map(|subtask| {
            Some([running_since(subtask)? - failure.first, deployment_millis(subtask)?])
        });
        failure.restart = times.reduce(|a, b| [a[0].max(b[0]), a[1].max(b[1])]);
        until = failure.first;
    }
    failures
}

/// Returns the header and the lines of `failures.csv`. Unknown times are empty.
pub fn failure_table(failures: &[PastFailure<'_>]) -> Vec<Vec<String>> {
    let header = ["noticed_at", "cause", "exceptions", "noticed_to_running_ms", "deploy_ms"];
    let mut table = vec![header.map(String::from).to_vec()];
    for PastFailure { first, exceptions, cause, restart, .. } in failures {
        let [resumed, deploy] =
            restart.map(|times| times.map(|time| time.to_string())).unwrap_or_default();
        table.push(vec![
            first.to_string(),
            cause.to_string(),
            exceptions.to_string(),
            resumed,
            deploy,
        ]);
    }
    table
}
