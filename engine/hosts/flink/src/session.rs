//! The JVM's part of a run as a value: the calls so far, from which any JVM can continue.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::job::LoadedJob;
use crate::jvm::{Jvm, with_jvm};
use crate::protocol::{
    HostFailure, HostFailureKind, HostRequest, RestoreFrom, SessionMode, StateMatch, TaskAction,
    TaskAnswer, TaskCall, TaskDeployment, WrittenFile,
};

/// Source of [`Turn::id`]. The ids decide only whether a JVM must catch up.
static TURNS: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Debug)]
pub(crate) struct Turn {
    /// Shared by the turns of one request.
    id: u64,
    pub(crate) call: TaskCall,
    /// An error is an exception of the task.
    pub(crate) answer: Result<TaskAnswer, HostFailure>,
}

impl Turn {
    /// Returns the checkpoint of a snapshot.
    pub(crate) fn checkpoint(&self) -> Option<u64> {
        match self.call.action {
            TaskAction::Snapshot { checkpoint, .. } => Some(checkpoint),
            _ => None,
        }
    }
}

/// A turn is known by its index. That of a start is the number of its task, and that of a snapshot
/// the number of the snapshot.
#[derive(Clone, Debug, Default)]
pub struct Session {
    pub(crate) mode: SessionMode,
    /// The job of each run so far. Each starts from a savepoint of the one before.
    pub(crate) jobs: Vec<Arc<LoadedJob>>,
    pub(crate) turns: Vec<Arc<Turn>>,
    /// The snapshots of the last of those savepoints.
    pub(crate) savepoint: Vec<u64>,
    /// Sum of the [`delays`](crate::delays) of all these runs, in milliseconds.
    pub(crate) delay: i64,
    fatal_failure: Option<HostFailure>,
}

/// Maximum number of calls in a request.
const BATCH: usize = 256;

/// Returns the answers to the first calls, at least one. Only the last can be an exception. The
/// outer error ends the session.
fn ask_tasks(
    jvm: &mut Jvm,
    calls: &[TaskCall],
) -> Result<Vec<Result<TaskAnswer, HostFailure>>, HostFailure> {
    let calls = &calls[..calls.len().min(BATCH)];
    let answers: Vec<Result<_, HostFailure>> = jvm.ask(&HostRequest::Tasks { calls })?;
    match answers.last() {
        Some(Err(failure)) if failure.kind != HostFailureKind::Exception => Err(failure.clone()),
        _ => Ok(answers),
    }
}

/// Returns each effect of a call as its text and its bytes.
fn effects(answer: &Result<TaskAnswer, HostFailure>) -> Vec<(&str, &str)> {
    let Ok(answer) = answer else { return vec![("an exception", "")] };
    let sent = answer.sent.iter().map(|element| (&*element.text, &*element.bytes));
    sent.chain(answer.rows.iter().map(|row| (&*row.value, row.key.as_deref().unwrap_or_default())))
        .collect()
}

impl Session {
    pub(crate) fn new(job: &Arc<LoadedJob>, mode: SessionMode) -> Session {
        Session { mode, jobs: vec![Arc::clone(job)], ..Session::default() }
    }

    pub(crate) fn job(&self) -> &Arc<LoadedJob> {
        self.jobs.last().expect("a session with tasks has a job")
    }

    /// Whether an upgrade has replaced the jar or its arguments.
    pub fn has_changed_job(&self) -> bool {
        self.jobs.iter().any(|job| job.number != self.job().number)
    }

    /// Returns the failure that has ended the session.
    pub fn fatal_failure(&self) -> Option<&HostFailure> {
        self.fatal_failure.as_ref()
    }

    /// Returns the session for a job that starts from a checkpoint of this one.
    #[must_use]
    pub fn with_savepoint(&self, id: u64) -> Session {
        let snapshots = (0..).zip(&self.turns).filter(|(_, turn)| turn.checkpoint() == Some(id));
        Session { savepoint: snapshots.map(|(index, _)| index).collect(), ..self.clone() }
    }

    /// Returns a copy for replays, in which each start has an earlier time and another seed.
    pub(crate) fn with_other_starts(&self) -> Session {
        const EARLIER_MS: i64 = 61_337;
        let mut copy = self.clone();
        for turn in &mut copy.turns {
            if let TaskAction::Start(TaskDeployment { restore: RestoreFrom::Nothing, .. }) =
                turn.call.action
            {
                let call = &mut Arc::make_mut(turn).call;
                call.now -= EARLIER_MS;
                call.seed = !call.seed;
            }
        }
        copy
    }

    /// Compares the states of the savepoint with the operators of another job, and with their
    /// requests for state if that job has run.
    ///
    /// # Errors
    /// If the JVM fails.
    pub fn match_states(&self, new: &Arc<LoadedJob>) -> Result<Vec<StateMatch>, HostFailure> {
        let mut session = self.clone();
        session.jobs.push(Arc::clone(new));
        let last_saved = self.savepoint.last().copied();
        let later = Vec::from_iter(self.turns.iter().filter_map(|turn| match turn.call.action {
            TaskAction::Snapshot { snapshot, .. }
                if Some(u64::from(turn.call.task)) > last_saved =>
            {
                Some(snapshot)
            }
            _ => None,
        }));
        let request =
            HostRequest::Match { job: new.number, snapshots: &self.savepoint, later: &later };
        with_jvm(&session.jobs, |jvm| session.catch_up(jvm).and_then(|()| jvm.ask(&request)))
    }

    pub(crate) fn files(&self) -> Result<Vec<WrittenFile>, HostFailure> {
        with_jvm(&self.jobs, |jvm| {
            self.catch_up(jvm)?;
            // The request closes finished tasks, so the JVM cannot continue this session.
            jvm.last_turn = None;
            jvm.ask(&HostRequest::Files)
        })
    }

    /// Takes a turn for each call, also after an exception. An error ends the session.
    pub(crate) fn call_all(&mut self, mut calls: &[TaskCall]) -> Result<(), HostFailure> {
        while !calls.is_empty() {
            calls = &calls[self.call_some(calls)?.len()..];
        }
        Ok(())
    }

    /// Takes a turn for each of the first calls, as [`ask_tasks`] answers them.
    pub(crate) fn call_some(&mut self, calls: &[TaskCall]) -> Result<&[Arc<Turn>], HostFailure> {
        self.fatal_failure.clone().map_or(Ok(()), Err)?;
        let id = TURNS.fetch_add(1, Ordering::Relaxed);
        let answers = with_jvm(&self.jobs, |jvm| {
            self.catch_up(jvm)?;
            jvm.last_turn = Some(id);
            ask_tasks(jvm, calls)
        });
        let answers = answers.inspect_err(|failure| self.fatal_failure = Some(failure.clone()))?;
        let first = self.turns.len();
        let turns = calls.iter().cloned().zip(answers);
        self.turns.extend(turns.map(|(call, answer)| Arc::new(Turn { id, call, answer })));
        Ok(&self.turns[first..])
    }

    pub(crate) fn calls(&self) -> Vec<TaskCall> {
        self.turns.iter().map(|turn| turn.call.clone()).collect()
    }

    fn catch_up(&self, jvm: &mut Jvm) -> Result<(), HostFailure> {
        let is_current = self.turns.last().is_some_and(|last| jvm.last_turn == Some(last.id));
        if is_current { Ok(()) } else { self.repeat(jvm) }
    }

    /// Checks that the calls have the same answers again.
    pub(crate) fn verify(&self) -> Result<(), HostFailure> {
        with_jvm(&self.jobs, |jvm| self.repeat(jvm))
    }

    fn repeat(&self, jvm: &mut Jvm) -> Result<(), HostFailure> {
        jvm.last_turn = None;
        jvm.ask::<()>(&HostRequest::Reset(self.mode))?;
        let (calls, mut answers) = (self.calls(), Vec::new());
        while answers.len() < calls.len() {
            answers.extend(ask_tasks(jvm, &calls[answers.len()..])?);
        }
        for (turn, again) in self.turns.iter().zip(answers) {
            let (first, second) = (effects(&turn.answer), effects(&again));
            let Some(at) = (0..=first.len()).find(|at| first.get(*at) != second.get(*at)) else {
                continue;
            };
            let [first, second] =
                [first, second].map(|all| all.get(at).map_or("nothing", |(text, _)| *text));
            let message = format!(
                "runs do not repeat: after the same input a task gives {first:.100} in one run, \
                 and {second:.100} in another. It may use the hash code of an object's identity, \
                 or something outside of the job"
            );
            let operator = self.chain_label(turn.call.task);
            let failure = HostFailure::new(HostFailureKind::NotRepeatable, message);
            return Err(HostFailure { operator, ..failure });
        }
        jvm.last_turn = self.turns.last().map(|turn| turn.id);
        Ok(())
    }

    fn chain_label(&self, task: u32) -> Option<String> {
        let deployment = self.deployment(task);
        let job = self.jobs.iter().find(|job| job.number == deployment.job)?;
        let operators = job.graph.chains[deployment.chain].operators.iter();
        Some(Vec::from_iter(operators.map(|operator| &*operator.label)).join(" -> "))
    }

    pub(crate) fn deployment(&self, task: u32) -> &TaskDeployment {
        match &self.turns[task as usize].call.action {
            TaskAction::Start(deployment) => deployment,
            _ => unreachable!("a task has the number of its start"),
        }
    }

    /// Returns the task that has taken a snapshot.
    pub(crate) fn owner(&self, snapshot: u64) -> u32 {
        self.turns[snapshot as usize].call.task
    }

    /// Chooses the state of a starting task: its own snapshot, or else the savepoint, if any.
    pub(crate) fn restore_from(&self, snapshot: Option<u64>) -> RestoreFrom {
        match snapshot {
            Some(snapshot) => RestoreFrom::Checkpoint { snapshot },
            None if self.savepoint.is_empty() => RestoreFrom::Nothing,
            None => RestoreFrom::Savepoint { snapshots: self.savepoint.clone() },
        }
    }

    /// Returns the indexes of the turns that have led to the present state of these tasks. The
    /// other turns were undone by restores.
    pub(crate) fn surviving(&self, tasks: impl Iterator<Item = u32>) -> Vec<usize> {
        let mut last_turns = BTreeMap::new();
        let mut open = Vec::from_iter(tasks.map(|task| (task, u64::MAX)));
        while let Some((task, last)) = open.pop() {
            last_turns.insert(task, last);
            let snapshots = match &self.deployment(task).restore {
                RestoreFrom::Nothing => &[][..],
                RestoreFrom::Checkpoint { snapshot } => std::slice::from_ref(snapshot),
                RestoreFrom::Savepoint { snapshots } => snapshots,
            };
            open.extend(snapshots.iter().map(|snapshot| (self.owner(*snapshot), *snapshot)));
        }
        let survives = |index: &usize| {
            last_turns.get(&self.turns[*index].call.task).is_some_and(|last| *index as u64 <= *last)
        };
        (0..self.turns.len()).filter(survives).collect()
    }
}
