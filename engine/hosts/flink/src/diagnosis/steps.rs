//! The steps that lead to the first wrong output of an operator, for `explain`.

use stormglass_runner::difference::RowDifference;

use super::replay::{OperatorAt, OperatorTrace};
use crate::input::EPOCH;
use crate::protocol::{OperatorOutput, RestoreFrom, TaskAction};
use crate::session::Session;

/// Maximum number of right outputs before the wrong one, and of outputs in one step.
const SHOWN_OUTPUTS: usize = 3;

/// Returns a line for each step. The result is empty if no call has another output than in `twin`.
pub(super) fn describe(
    session: &Session,
    at: OperatorAt,
    actual: &OperatorTrace,
    twin: &OperatorTrace,
) -> Vec<String> {
    let mut turns = Vec::from_iter(actual.turns.keys().chain(twin.turns.keys()).copied());
    turns.sort_unstable();
    let Some((turn, found, expected)) = turns.into_iter().find_map(|turn| {
        let (found, expected) = (surplus(actual, twin, turn), surplus(twin, actual, turn));
        (found != expected).then_some((turn, found, expected))
    }) else {
        return Vec::new();
    };
    let key = found.iter().chain(&expected).find_map(|output| output.key.as_ref());
    let task_of = |turn: usize| session.turns[turn].call.task;
    let subtask_of = |turn| session.deployment(task_of(turn)).subtask;
    let earlier = actual.turns.range(..turn).rev().filter_map(|(&earlier, _)| {
        let outputs = of_key(actual.outputs_in(earlier), key);
        let is_related = key.is_some() || subtask_of(earlier) == subtask_of(turn);
        (is_related && !outputs.is_empty()).then(|| (earlier, format!("emits {}", list(&outputs))))
    });
    let mut steps = Vec::from_iter(earlier.take(SHOWN_OUTPUTS));
    steps.extend(restore_steps(session, task_of(turn)));
    steps.sort();
    steps.extend(input_of(session, turn).map(|input| (turn, input)));
    let [found, expected] = [found, expected].map(|all| list(&of_key(all.into_iter(), key)));
    let for_key = key.map(|key| format!(" for the key {key:.60}")).unwrap_or_default();
    steps.push((turn, format!("emits {found}{for_key}, instead of {expected}")));
    let chain = &session.job().graph.chains[at.chain].name;
    let line = |(turn, step): (usize, String)| {
        let seconds = (session.turns[turn].call.now - EPOCH) as f64 / 1e3;
        format!("{seconds:.3}s  {chain}[{}] {step}", subtask_of(turn))
    };
    steps.into_iter().map(line).collect()
}

/// Returns the outputs of a turn that `other` lacks.
fn surplus<'a>(
    trace: &'a OperatorTrace,
    other: &'a OperatorTrace,
    turn: usize,
) -> Vec<&'a OperatorOutput> {
    let (expected, found) = (other.outputs_in(turn), trace.outputs_in(turn));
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
        all => format!("{shown} and {} more", all - SHOWN_OUTPUTS),
    }
}

/// Returns the start of a task and the snapshot that it restores, each with its turn.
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

/// Describes the input of the chain in a turn.
fn input_of(session: &Session, turn: usize) -> Option<String> {
    Some(match &session.turns[turn].call.action {
        TaskAction::Read(record) => {
            format!("reads {}:{}:{}", record.topic, record.partition, record.offset)
        }
        TaskAction::Receive { bytes, .. } => {
            let answers = session.turns[..turn].iter().rev().flat_map(|turn| &turn.answer);
            let sent = answers.flat_map(|answer| &answer.sent).find(|sent| sent.bytes == *bytes)?;
            format!("receives `{}`", sent.text)
        }
        TaskAction::Timer => "fires its processing-time timers".into(),
        TaskAction::Snapshot { .. } => "takes a snapshot".into(),
        _ => return None,
    })
}
