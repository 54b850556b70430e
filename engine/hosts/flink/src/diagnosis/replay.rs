//! Traced replays of a session: as it ran, and as its shadow run.
//!
//! The shadow run gets the calls that no restore has undone, in the same order, at the same times
//! and with the same seeds. But its tasks are never restored: they keep their objects. So if an
//! operator's output differs from that of its shadow operator, the cause is the restore, and not
//! record order, the clock or random numbers.
//!
//! An *exchange* is one call with its answer, and the *surviving* exchanges are those that no
//! restore has undone. The *substitutes* of a task attempt are the shadow tasks that receive its
//! calls.

use std::collections::{BTreeMap, BTreeSet};

use super::results::Bag;
use crate::protocol::{
    HostFailure, HostFailureKind, Influence, OperatorField, OperatorOutput, RestoreFrom,
    SessionMode, TaskAction, TaskAnswer, TaskCall, TaskDeployment, WrittenFile,
};
use crate::session::Session;

/// The mode in which a job behaves as its author would see it in an IDE.
pub(super) const IDEAL: SessionMode = SessionMode {
    uses_rocksdb: false,
    shares_statics_of_main: true,
    fences_zombies: false,
    is_traced: true,
    is_stepped: false,
    keeps_state: false,
    failed_call: None,
};

/// The position of an operator: its chain, and its index in that chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OperatorAt {
    pub(super) chain: usize,
    pub(super) index: usize,
}

/// The outputs and inputs of one operator in a replay, over all of its tasks.
#[derive(Debug, Default)]
pub(super) struct OperatorTrace {
    pub(super) outputs: Vec<OperatorOutput>,
    /// Indexes of `outputs`, by the exchange that has emitted them.
    pub(super) exchanges: BTreeMap<usize, Vec<usize>>,
    pub(super) uses: BTreeSet<Influence>,
    pub(super) uses_at_start: BTreeSet<Influence>,
    /// The operator's fields after each task start, by the exchange of that start and the field
    /// name.
    pub(super) fields: BTreeMap<(usize, String), OperatorField>,
    pub(super) altered_states: Vec<OperatorField>,
}

impl OperatorTrace {
    pub(super) fn outputs_in(&self, exchange: usize) -> impl Iterator<Item = &OperatorOutput> {
        self.exchanges.get(&exchange).into_iter().flatten().map(|index| &self.outputs[*index])
    }

    pub(super) fn output(&self) -> Bag {
        self.outputs.iter().map(|output| &output.text).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Replay {
    /// By chain and operator.
    operators: Vec<Vec<OperatorTrace>>,
    /// The highest watermark that each chain has sent before its end.
    pub(super) watermarks: BTreeMap<usize, i64>,
    /// Number of records that were dropped as late.
    pub(super) late: u64,
    /// The first exception by chain.
    pub(super) exceptions: BTreeMap<usize, HostFailure>,
    /// `None` for the shadow run of a rescaled job, which is made of several sessions.
    pub(super) files: Option<Vec<WrittenFile>>,
}

impl std::ops::Index<OperatorAt> for Replay {
    type Output = OperatorTrace;
    fn index(&self, at: OperatorAt) -> &OperatorTrace {
        &self.operators[at.chain][at.index]
    }
}

/// Returns the number of tasks of a chain, if a savepoint has changed it.
pub(super) fn rescaled_to(session: &Session, chain: usize) -> Option<u16> {
    let [old, new] = [session.exchanges.first()?, session.exchanges.last()?]
        .map(|exchange| session.deployment(exchange.call.task).parallelism[chain]);
    (old != new).then_some(new)
}

/// How a shadow run handles restores. By default, at a rescale all old tasks of a keyed chain
/// continue side by side for each new task. That is exact unless an operator combines several keys.
#[derive(Debug, Default)]
pub(super) struct AtRestore {
    /// Chains whose tasks are restored from the savepoint instead, as in the run.
    pub(super) restored_chains: Vec<usize>,
    /// Whether each old task restarts from its own snapshot before it continues.
    pub(super) restarts_old_tasks: bool,
    /// Whether tasks keep even their watermarks at each restore from a checkpoint.
    pub(super) keeps_watermarks: bool,
}

/// Whether new tasks of a chain get the keys of several old tasks.
pub(super) fn merges_keys(session: &Session, chain: usize) -> bool {
    rescaled_to(session, chain).is_some() && session.job().graph.chains[chain].operators[0].is_keyed
}

impl Replay {
    fn empty(session: &Session) -> Replay {
        let chains = session.job().graph.chains.iter();
        let operators =
            chains.map(|chain| chain.operators.iter().map(|_| OperatorTrace::default()).collect());
        Replay { operators: operators.collect(), ..Replay::default() }
    }

    /// Whether a chain has sent a higher watermark than any that it sends in the `other` replay.
    pub(super) fn is_ahead(&self, other: &Replay, chain: usize) -> bool {
        self.watermarks.get(&chain) > other.watermarks.get(&chain)
    }

    /// Repeats all exchanges, and keeps the traces of the `surviving` ones.
    pub(super) fn as_it_ran(session: &Session, surviving: &[usize]) -> Result<Replay, HostFailure> {
        let mut replay = Replay::empty(session);
        let again = session.replayed(SessionMode { is_traced: true, ..session.mode })?;
        for &index in surviving {
            let answer = &again.exchanges[index].answer;
            if let (Ok(_), Err(exception)) = (&session.exchanges[index].answer, answer) {
                return Err(HostFailure {
                    kind: HostFailureKind::NotRepeatable,

                    message: format!("it fails only in a traced replay: {}", exception.message),
                    ..exception.clone()
                });
            }
            replay.add(session, index, answer.clone());
        }
        Ok(replay)
    }

    /// Performs the shadow run. An old task can continue only once, so a rescale takes a pass for
    /// each new subtask.
    pub(super) fn shadow(
        session: &Session,
        surviving: &[usize],
        mode: SessionMode,
        at_restore: &AtRestore,
    ) -> Result<Replay, HostFailure> {
        let mut replay = Replay::empty(session);
        let passes =
            (0..replay.operators.len()).filter_map(|chain| rescaled_to(session, chain)).max();
        for number in 0..passes.unwrap_or(1) {
            let mut pass = ShadowPass {
                session,
                at_restore,
                number,
                calls: Vec::new(),
                recorded: Vec::new(),
                substitutes: BTreeMap::new(),
            };
            surviving.iter().for_each(|index| pass.plan_exchange(*index));
            let mut shadow = Session::new(session.job(), mode);
            shadow.call_all(&pass.calls)?;
            for RecordedCall { exchange, shadow_exchange, is_first } in pass.recorded {
                let mut answer = shadow.exchanges[shadow_exchange].answer.clone();
                if let (false, Ok(TaskAnswer { trace: Some(trace), .. })) = (is_first, &mut answer)
                {
                    // All substitutes give the same output for an unkeyed input.
                    trace.outputs.retain(|output| output.key.is_some());
                }
                replay.add(session, exchange, answer);
            }
            replay.files = passes.is_none().then(|| shadow.files()).transpose()?;
        }
        Ok(replay)
    }

    /// Adds an answer to the call that `session` has at `index`.
    fn add(&mut self, session: &Session, index: usize, answer: Result<TaskAnswer, HostFailure>) {
        let call = &session.exchanges[index].call;
        let chain = session.deployment(call.task).chain;
        let trace = match answer {
            Ok(answer) => {
                self.late += answer.late;
                let times = answer.sent.iter().filter_map(|element| element.watermark);
                for time in times.filter(|time| *time < i64::MAX) {
                    let highest = self.watermarks.entry(chain).or_insert(time);
                    *highest = time.max(*highest);
                }
                answer.trace.unwrap_or_default()
            }
            Err(exception) => {
                self.exceptions.entry(chain).or_insert(exception);
                return;
            }
        };
        let operators = &mut self.operators[chain];
        for output in trace.outputs {
            let operator = &mut operators[output.operator];
            operator.exchanges.entry(index).or_default().push(operator.outputs.len());
            operator.outputs.push(output);
        }
        for used in trace.uses {
            if matches!(call.action, TaskAction::Start(_)) {
                operators[used.operator].uses_at_start.insert(used.what);
            } else {
                operators[used.operator].uses.insert(used.what);
            }
        }
        for field in trace.fields {
            operators[field.operator].fields.insert((index, field.name.clone()), field);
        }
        for state in trace.altered_states {
            operators[state.operator].altered_states.push(state);
        }
    }
}

/// The shadow tasks that receive the calls of one attempt.
#[derive(Clone, Debug)]
struct Substitutes {
    tasks: Vec<u32>,
    /// False if an earlier pass has recorded the same calls.
    is_recorded: bool,
}

/// A call of the shadow run whose answer stands for that of `exchange`.
struct RecordedCall {
    exchange: usize,
    shadow_exchange: usize,
    /// Whether it goes to the first of the substitutes.
    is_first: bool,
}

/// Builds the list of calls for one pass of a shadow run.
struct ShadowPass<'a> {
    session: &'a Session,
    at_restore: &'a AtRestore,
    /// The new subtask that this pass follows in rescaled chains.
    number: u16,
    calls: Vec<TaskCall>,
    recorded: Vec<RecordedCall>,
    /// By the number of the attempt in `session`.
    substitutes: BTreeMap<u32, Substitutes>,
}

impl ShadowPass<'_> {
    /// Adds the call of an exchange for each substitute of its task. A start from a snapshot
    /// normally becomes a `Resume`.
    fn plan_exchange(&mut self, index: usize) {
        let mut call = self.session.exchanges[index].call.clone();
        if let TaskAction::Start(deployment) = &call.action {
            let substitutes = self.substitutes_for(deployment);
            if self.at_restore.restarts_old_tasks && merges_keys(self.session, deployment.chain) {
                self.plan_restarts(&call, deployment, &substitutes);
            }
            self.substitutes.insert(call.task, substitutes);
            let is_failover = matches!(deployment.restore, RestoreFrom::Checkpoint { .. });
            if is_failover && self.at_restore.keeps_watermarks {
                return;
            }
            if !self.is_restored(deployment) && !matches!(deployment.restore, RestoreFrom::Nothing)
            {
                call.action = TaskAction::Resume(deployment.clone());
            }
        }
        let Substitutes { tasks, is_recorded } = &self.substitutes[&call.task];
        for (nth, &task) in tasks.iter().enumerate() {
            let recorded = RecordedCall {
                exchange: index,
                shadow_exchange: self.calls.len(),
                is_first: nth == 0,
            };
            if *is_recorded {
                self.recorded.push(recorded);
            }
            self.calls.push(TaskCall { task, ..call.clone() });
        }
    }

    /// Whether the shadow run really restores this task from the savepoint, instead of resuming old
    /// tasks.
    fn is_restored(&self, new: &TaskDeployment) -> bool {
        matches!(new.restore, RestoreFrom::Savepoint { .. })
            && self.at_restore.restored_chains.contains(&new.chain)
    }

    /// Restarts the substitutes of a task that starts from a savepoint. They keep their numbers.
    fn plan_restarts(&mut self, start: &TaskCall, new: &TaskDeployment, substitutes: &Substitutes) {
        let RestoreFrom::Savepoint { snapshots } = &new.restore else { return };
        for &snapshot in snapshots {
            let owner = self.session.owner(snapshot);
            let task = self.substitutes[&owner].tasks[0];
            if substitutes.tasks.contains(&task) {
                let restore = RestoreFrom::Checkpoint { snapshot };
                let old = TaskDeployment { restore, ..self.session.deployment(owner).clone() };
                self.calls.push(TaskCall { task, action: TaskAction::Start(old), ..*start });
            }
        }
    }

    /// Chooses the shadow tasks for a starting attempt: a new task, or those that took the
    /// snapshots from which it is restored.
    fn substitutes_for(&self, new: &TaskDeployment) -> Substitutes {
        let (session, is_first_pass) = (self.session, self.number == 0);
        let snapshots = match &new.restore {
            RestoreFrom::Nothing => {
                return Substitutes {
                    tasks: vec![self.calls.len() as u32],
                    is_recorded: is_first_pass,
                };
            }
            RestoreFrom::Checkpoint { snapshot } => {
                return self.substitutes[&session.owner(*snapshot)].clone();
            }
            RestoreFrom::Savepoint { snapshots } => snapshots,
        };
        if self.is_restored(new) {
            let tasks = Vec::from_iter(is_first_pass.then_some(self.calls.len() as u32));
            return Substitutes { tasks, is_recorded: true };
        }
        // Each new task is followed in one pass only. It continues all old tasks of a rescaled
        // keyed chain, and otherwise one of them.
        let is_rescaled = rescaled_to(session, new.chain).is_some();
        let is_followed = if is_rescaled { new.subtask == self.number } else { is_first_pass };
        let merges_keys = merges_keys(session, new.chain);
        let continues = |task: &u32| {
            let old = session.deployment(*task);
            is_followed
                && old.chain == new.chain
                && (merges_keys || old.subtask == new.subtask % old.parallelism[old.chain])
        };
        let old_tasks = snapshots.iter().map(|snapshot| session.owner(*snapshot)).filter(continues);
        Substitutes {
            tasks: old_tasks.flat_map(|task| self.substitutes[&task].tasks.clone()).collect(),
            is_recorded: true,
        }
    }
}
