//! The steps that lead to the first wrong output of an operator, for `explain`.
//!
//! An output is wrong if it differs from that in the shadow run, which replays the same calls
//! without restores. An exchange is one call of a task with its answer.

use stormglass_runner::difference::RowDifference;

use super::replay::{OperatorAt, OperatorTrace};
use crate::input::EPOCH;
use crate::protocol::{OperatorOutput, RestoreFrom, TaskAction};
use crate::session::Session;

/// Maximum number of right outputs before the wrong one, and of outputs in one step.
const SHOWN_OUTPUTS: usize = 3;

/// Returns a line for each step. Empty if every call has the same output as in `shadow`.
pub(super) fn describe(
    session: &Session,
    at: OperatorAt,
    actual: &OperatorTrace,
    shadow: &OperatorTrace,
) -> Vec<String> {
    let mut exchanges =
        Vec::from_iter(actual.exchanges.keys().chain(shadow.exchanges.keys()).copied());
    exchanges.sort_unstable();
    // Find the first exchange in which the two runs differ.
    let Some((exchange, found, expected)) = exchanges.into_iter().find_map(|exchange| {
        let (found, expected) =
            (surplus(actual, shadow, exchange), surplus(shadow, actual, exchange));
        (found != expected).then_some((exchange, found, expected))
    }) else {
        return Vec::new();
    };
    let key = found.iter().chain(&expected).find_map(|output| output.key.as_ref());
    let task_of = |exchange: usize| session.exchanges[exchange].call.task;
    let subtask_of = |exchange| session.deployment(task_of(exchange)).subtask;
    // For context, show the latest earlier outputs for the same key, or else of the same subtask.
    let earlier = actual.exchanges.range(..exchange).rev().filter_map(|(&earlier, _)| {
        let outputs = of_key(actual.outputs_in(earlier), key);
        let is_related = key.is_some() || subtask_of(earlier) == subtask_of(exchange);
        (is_related && !outputs.is_empty()).then(|| (earlier, format!("emits {}", list(&outputs))))
    });
    let mut steps = Vec::from_iter(earlier.take(SHOWN_OUTPUTS));
    steps.extend(restore_steps(session, task_of(exchange)));
    steps.sort();
    steps.extend(input_of(session, exchange).map(|input| (exchange, input)));
    let [found, expected] =
        [found, expected].map(|differing| list(&of_key(differing.into_iter(), key)));
    let for_key = key.map(|key| format!(" for the key {key:.60}")).unwrap_or_default();
    steps.push((exchange, format!("emits {found}{for_key}, instead of {expected}")));
    let chain = &session.job().graph.chains[at.chain].name;
    let line = |(exchange, step): (usize, String)| {
        let seconds = (session.exchanges[exchange].call.now - EPOCH) as f64 / 1e3;
        format!("{seconds:.3}s  {chain}[{}] {step}", subtask_of(exchange))
    };
    steps.into_iter().map(line).collect()
}

/// Returns the outputs of an exchange that `other` lacks.
fn surplus<'a>(
    trace: &'a OperatorTrace,
    other: &'a OperatorTrace,
    exchange: usize,
) -> Vec<&'a OperatorOutput> {
    let (expected, found) = (other.outputs_in(exchange), trace.outputs_in(exchange));
    RowDifference::between(expected, found, |output| &output.text).surplus().copied().collect()
}

fn of_key<'a>(
    outputs: impl Iterator<Item = &'a OperatorOutput>,
    key: Option<&String>,
) -> Vec<&'a str> {
    outputs.filter(|output| output.key.as_ref() == key).map(|output| &*output.text).collect()
}

fn list(texts: &[&str]) -> String {
    let shown = texts.iter().take(SHOWN_OUTPUTS).map(|text| format!("`{text:.200}`"));
    let shown = Vec::from_iter(shown).join(", ");
    match texts.len() {
        0 => "nothing".into(),
        1..=SHOWN_OUTPUTS => shown,
        count => format!("{shown} and {} more", count - SHOWN_OUTPUTS),
    }
}

/// Returns the start of a task and the snapshot that it restores, each with its exchange.
fn restore_steps(session: &Session, task: u32) -> Vec<(usize, String)> {
    let (start, deployment) = (task as usize, session.deployment(task));
    match deployment.restore {
        RestoreFrom::Nothing => vec![(start, "starts without state".into())],
        RestoreFrom::Checkpoint { snapshot } => vec![
            (snapshot as usize, "takes a snapshot".into()),
            (start, "restarts from that snapshot".into()),
        ],
        RestoreFrom::Savepoint { .. } => {
            let tasks = deployment.parallelism[deployment.chain];
            vec![(start, format!("starts from the savepoint, with parallelism {tasks}"))]
        }
    }
}

/// Describes the input of the chain in an exchange.
fn input_of(session: &Session, exchange: usize) -> Option<String> {
    Some(match &session.exchanges[exchange].call.action {
        TaskAction::Read(record) => {
            format!("reads {}:{}:{}", record.topic, record.partition, record.offset)
        }
        TaskAction::Receive { bytes, .. } => {
            let answers =
                session.exchanges[..exchange].iter().rev().flat_map(|exchange| &exchange.answer);
            let sent = answers.flat_map(|answer| &answer.sent).find(|sent| sent.bytes == *bytes)?;
            format!("receives `{}`", sent.text)
        }
        TaskAction::Timer => "fires its processing-time timers".into(),
        TaskAction::Snapshot { .. } => "takes a snapshot".into(),
        _ => return None,
    })
}
