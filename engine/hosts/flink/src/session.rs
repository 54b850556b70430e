//! A session: the log of all calls that a run has made to the JVM. Any JVM can replay it and
//! continue the run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::calls::CalledSystems;
use crate::job::LoadedJob;
use crate::jvm::{Jvm, with_jvm};
use crate::protocol::{
    HostFailure, HostFailureKind, HostRequest, RestoreFrom, SessionMode, StateMatch, TaskAction,
    TaskAnswer, TaskCall, TaskDeployment, WrittenFile,
};
use crate::stubs;

/// Source of [`Exchange::id`]. The ids decide only whether a JVM must catch up.
static EXCHANGES: AtomicU64 = AtomicU64::new(0);

/// One call of a task, with its answer.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    /// Shared by the exchanges of one request.
    id: u64,
    pub(crate) call: TaskCall,
    /// An error is an exception of the task.
    pub(crate) answer: Result<TaskAnswer, HostFailure>,
}

impl Exchange {
    /// Returns the checkpoint of a snapshot.
    pub(crate) fn checkpoint(&self) -> Option<u64> {
        match self.call.action {
            TaskAction::Snapshot { checkpoint, .. } => Some(checkpoint),
            _ => None,
        }
    }
}

/// The calls and answers of a run. An exchange is identified by its index. The index of a start is
/// also the task's number, and that of a snapshot the snapshot's number.
#[derive(Clone, Debug, Default)]
pub struct Session {
    pub(crate) mode: SessionMode,
    /// The job of each run so far. Each starts from a savepoint of the one before.
    pub(crate) jobs: Vec<Arc<LoadedJob>>,
    pub(crate) exchanges: Vec<Arc<Exchange>>,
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
    let mut answers: Vec<Result<_, HostFailure>> = jvm.ask(&HostRequest::Tasks { calls })?;
    if let Some(Err(failure)) = answers.last_mut() {
        jvm.conceal(failure);
    }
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
        let snapshots =
            (0..).zip(&self.exchanges).filter(|(_, exchange)| exchange.checkpoint() == Some(id));
        Session { savepoint: snapshots.map(|(index, _)| index).collect(), ..self.clone() }
    }

    /// Returns a copy for replays, in which each start has an earlier time and another seed.
    pub(crate) fn with_other_starts(&self) -> Session {
        const EARLIER_MS: i64 = 61_337;
        let mut copy = self.clone();
        for exchange in &mut copy.exchanges {
            if let TaskAction::Start(TaskDeployment { restore: RestoreFrom::Nothing, .. }) =
                exchange.call.action
            {
                let call = &mut Arc::make_mut(exchange).call;
                call.now -= EARLIER_MS;
                call.seed = !call.seed;
            }
        }
        copy
    }

    /// Compares the savepoint's states with the operators of another job, and with the states that
    /// they have registered if that job has run.
    ///
    /// # Errors
    /// If the JVM fails.
    pub fn match_states(&self, new: &Arc<LoadedJob>) -> Result<Vec<StateMatch>, HostFailure> {
        let mut session = self.clone();
        session.jobs.push(Arc::clone(new));
        let last_saved = self.savepoint.last().copied();
        // The snapshots of tasks that started after the savepoint, which belong to the new job.
        let later =
            Vec::from_iter(self.exchanges.iter().filter_map(
                |exchange| match exchange.call.action {
                    TaskAction::Snapshot { snapshot, .. }
                        if Some(u64::from(exchange.call.task)) > last_saved =>
                    {
                        Some(snapshot)
                    }
                    _ => None,
                },
            ));
        let request =
            HostRequest::Match { job: new.number, snapshots: &self.savepoint, later: &later };
        with_jvm(&session.jobs, |jvm| session.catch_up(jvm).and_then(|()| jvm.ask(&request)))
    }

    pub(crate) fn files(&self) -> Result<Vec<WrittenFile>, HostFailure> {
        with_jvm(&self.jobs, |jvm| {
            self.catch_up(jvm)?;
            // The request closes finished tasks, so the JVM cannot continue this session.
            jvm.last_exchange = None;
            let mut files: Vec<WrittenFile> = jvm.ask(&HostRequest::Files)?;
            if !self.job().spec.stubs.is_empty() {
                files.extend(stubs::tables(&self.job().spec, jvm.ask(&HostRequest::Requests)?));
            }
            Ok(files)
        })
    }

    /// Returns the systems that the operators have called.
    ///
    /// # Errors
    /// If the JVM fails.
    pub fn called_systems(&self) -> Result<CalledSystems, HostFailure> {
        self.fatal_failure.clone().map_or(Ok(()), Err)?;
        with_jvm(&self.jobs, |jvm| self.catch_up(jvm).and_then(|()| jvm.ask(&HostRequest::Systems)))
    }

    /// Returns the same calls in another mode, with their new answers.
    pub(crate) fn replayed(&self, mode: SessionMode) -> Result<Session, HostFailure> {
        let mut again = Session::new(self.job(), mode);
        again.call_all(&self.calls()).map(|()| again)
    }

    /// Executes each call, also after an exception. An error ends the session.
    pub(crate) fn call_all(&mut self, mut calls: &[TaskCall]) -> Result<(), HostFailure> {
        while !calls.is_empty() {
            calls = &calls[self.call_some(calls)?.len()..];
        }
        Ok(())
    }

    /// Executes the first calls, as [`ask_tasks`] answers them.
    pub(crate) fn call_some(
        &mut self,
        calls: &[TaskCall],
    ) -> Result<&[Arc<Exchange>], HostFailure> {
        self.fatal_failure.clone().map_or(Ok(()), Err)?;
        let id = EXCHANGES.fetch_add(1, Ordering::Relaxed);
        let answers = with_jvm(&self.jobs, |jvm| {
            self.catch_up(jvm)?;
            jvm.last_exchange = Some(id);
            ask_tasks(jvm, calls)
        });
        let answers = answers.inspect_err(|failure| self.fatal_failure = Some(failure.clone()))?;
        let first = self.exchanges.len();
        let exchanges = calls.iter().cloned().zip(answers);
        self.exchanges
            .extend(exchanges.map(|(call, answer)| Arc::new(Exchange { id, call, answer })));
        Ok(&self.exchanges[first..])
    }

    pub(crate) fn calls(&self) -> Vec<TaskCall> {
        self.exchanges.iter().map(|exchange| exchange.call.clone()).collect()
    }

    /// Brings a JVM to the end of this session. Replays the session, unless the JVM's last request
    /// was this session's last.
    fn catch_up(&self, jvm: &mut Jvm) -> Result<(), HostFailure> {
        let is_current =
            self.exchanges.last().is_some_and(|last| jvm.last_exchange == Some(last.id));
        if is_current { Ok(()) } else { self.repeat(jvm) }
    }

    /// Replays the calls, and checks that they get the same answers.
    pub(crate) fn verify(&self) -> Result<(), HostFailure> {
        with_jvm(&self.jobs, |jvm| self.repeat(jvm))
    }

    /// Resets the JVM, and replays all calls. Fails if a call has other effects than before.
    fn repeat(&self, jvm: &mut Jvm) -> Result<(), HostFailure> {
        jvm.last_exchange = None;
        jvm.ask::<()>(&HostRequest::Reset(self.mode))?;
        let (calls, mut answers) = (self.calls(), Vec::new());
        while answers.len() < calls.len() {
            answers.extend(ask_tasks(jvm, &calls[answers.len()..])?);
        }
        for (exchange, again) in self.exchanges.iter().zip(answers) {
            let (first, second) = (effects(&exchange.answer), effects(&again));
            let Some(index) =
                (0..=first.len()).find(|index| first.get(*index) != second.get(*index))
            else {
                continue;
            };
            let [first, second] =
                [first, second].map(|all| all.get(index).map_or("nothing", |(text, _)| *text));
            let message = format!(
                "runs do not repeat: after the same input a task gives {first:.100} in one run, \
                 and {second:.100} in another. It may use an identity hash code, \
                 or something outside of the job"
            );
            let operator = self.chain_label(exchange.call.task);
            let failure = HostFailure::new(HostFailureKind::NotRepeatable, message);
            return Err(HostFailure { operator, ..failure });
        }
        jvm.last_exchange = self.exchanges.last().map(|exchange| exchange.id);
        Ok(())
    }

    fn chain_label(&self, task: u32) -> Option<String> {
        let deployment = self.deployment(task);
        let job = self.jobs.iter().find(|job| job.number == deployment.job)?;
        let operators = job.graph.chains[deployment.chain].operators.iter();
        Some(Vec::from_iter(operators.map(|operator| &*operator.label)).join(" -> "))
    }

    pub(crate) fn deployment(&self, task: u32) -> &TaskDeployment {
        match &self.exchanges[task as usize].call.action {
            TaskAction::Start(deployment) => deployment,
            _ => unreachable!("a task has the number of its start"),
        }
    }

    /// Returns the task that has taken a snapshot.
    pub(crate) fn owner(&self, snapshot: u64) -> u32 {
        self.exchanges[snapshot as usize].call.task
    }

    /// Chooses the state of a starting task: its own snapshot, or else the savepoint, if any.
    pub(crate) fn restore_from(&self, snapshot: Option<u64>) -> RestoreFrom {
        match snapshot {
            Some(snapshot) => RestoreFrom::Checkpoint { snapshot },
            None if self.savepoint.is_empty() => RestoreFrom::Nothing,
            None => RestoreFrom::Savepoint { snapshots: self.savepoint.clone() },
        }
    }

    /// Returns the indexes of the exchanges that have led to the present state of these tasks. The
    /// other exchanges were undone by restores.
    pub(crate) fn surviving(&self, tasks: impl Iterator<Item = u32>) -> Vec<usize> {
        // Follow each task back through the snapshots that it was restored from. An earlier attempt
        // counts only up to that snapshot.
        let mut last_exchanges = BTreeMap::new();
        let mut pending = Vec::from_iter(tasks.map(|task| (task, u64::MAX)));
        while let Some((task, last)) = pending.pop() {
            last_exchanges.insert(task, last);
            let snapshots = match &self.deployment(task).restore {
                RestoreFrom::Nothing => &[][..],
                RestoreFrom::Checkpoint { snapshot } => std::slice::from_ref(snapshot),
                RestoreFrom::Savepoint { snapshots } => snapshots,
            };
            pending.extend(snapshots.iter().map(|snapshot| (self.owner(*snapshot), *snapshot)));
        }
        let survives = |index: &usize| {
            last_exchanges
                .get(&self.exchanges[*index].call.task)
                .is_some_and(|last| *index as u64 <= *last)
        };
        (0..self.exchanges.len()).filter(survives).collect()
    }
}
