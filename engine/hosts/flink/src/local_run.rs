//! Runs a job without the simulated cluster: in one process, with channels that deliver instantly.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_sim::hash::fingerprint;

use crate::input::{self, EPOCH, InputPartition};
use crate::job::LoadedJob;
use crate::protocol::{
    HostFailure, HostedRow, SessionMode, StateMatch, TaskAction, TaskCall, TaskDeployment,
};
use crate::session::Session;

/// An element in a channel.
#[derive(Debug)]
struct Delivery {
    sender: u32,
    receiver: u32,
    action: TaskAction,
}

/// A run of a job in one process. Each method returns when all channels are empty. An error ends
/// the run.
#[derive(Clone, Debug, Default)]
pub struct LocalRun {
    pub(crate) session: Session,
    /// The session's number for each running task, by chain and subtask.
    tasks: Vec<Vec<u32>>,
    pub(crate) now: i64,
    /// Makes the random numbers depend on the time of the start.
    salt: u32,
    /// Seeds the order in which elements of different tasks overtake each other; `None` keeps the
    /// order.
    pub race: Option<u64>,
    /// The next timer by task.
    timers: BTreeMap<u32, Option<i64>>,
    /// The snapshots of the last checkpoint, by chain and subtask.
    snapshots: BTreeMap<(usize, u16), u64>,
    checkpoints: u64,
    attempts: u32,
    /// The rows that have reached a sink, until they are taken.
    pub rows: Vec<HostedRow>,
}

impl LocalRun {
    /// Returns a run whose tasks have not started.
    pub fn new(job: &Arc<LoadedJob>, mode: SessionMode, now: i64) -> LocalRun {
        LocalRun {
            session: Session::new(job, mode),
            now,
            salt: now.wrapping_sub(EPOCH) as u32,
            ..LocalRun::default()
        }
    }

    /// Returns the tasks of a chain by subtask.
    pub fn tasks(&self, chain: usize) -> &[u32] {
        &self.tasks[chain]
    }

    pub fn has_checkpoint(&self) -> bool {
        !(self.snapshots.is_empty() && self.session.savepoint.is_empty())
    }

    /// Starts all tasks without splits, from the last checkpoint if there is one.
    pub fn start(&mut self) -> Result<(), HostFailure> {
        self.start_with(&[])
    }

    pub(crate) fn start_with(&mut self, partitions: &[InputPartition]) -> Result<(), HostFailure> {
        let job = Arc::clone(self.session.job());
        let parallelism = Vec::from_iter(job.graph.chains.iter().map(|chain| chain.parallelism));
        self.tasks = vec![Vec::new(); parallelism.len()];
        self.timers.clear();
        let mut starts = Vec::new();
        for (chain, &tasks) in parallelism.iter().enumerate() {
            for subtask in 0..tasks {
                let deployment = TaskDeployment {
                    job: job.number,
                    chain,
                    subtask,
                    parallelism: parallelism.clone(),
                    attempt: self.attempts,
                    is_superseded: false,
                    worker: 0,
                    restore: self
                        .session
                        .restore_from(self.snapshots.get(&(chain, subtask)).copied()),
                    splits: input::splits(partitions, chain, subtask, tasks),
                };
                let task = (self.session.exchanges.len() + starts.len()) as u32;
                self.tasks[chain].push(task);
                starts.push((task, TaskAction::Start(deployment)));
            }
        }
        self.attempts += 1;
        self.call(starts)
    }

    /// Begins a checkpoint, which flushes buffers. Returns the snapshots by chain and subtask.
    pub fn snapshot(&mut self) -> Result<BTreeMap<(usize, u16), u64>, HostFailure> {
        self.checkpoints += 1;
        let (checkpoint, mut snapshots) = (self.checkpoints, BTreeMap::new());
        for chain in 0..self.tasks.len() {
            let mut calls = Vec::new();
            for (subtask, task) in (0..).zip(&self.tasks[chain]) {
                let snapshot = (self.session.exchanges.len() + calls.len()) as u64;
                snapshots.insert((chain, subtask), snapshot);
                calls.push((*task, TaskAction::Snapshot { checkpoint, snapshot }));
            }
            self.call(calls)?;
        }
        Ok(snapshots)
    }

    /// Takes a checkpoint, and completes it.
    pub fn checkpoint(&mut self) -> Result<(), HostFailure> {
        self.snapshots = self.snapshot()?;
        let completed = TaskAction::Completed { checkpoint: self.checkpoints };
        self.call_each(&self.tasks.concat(), &completed)
    }

    /// Takes a savepoint, from which another job starts at `now`. Returns the restore status of
    /// each state.
    pub fn upgrade_to(
        &mut self,
        new: &Arc<LoadedJob>,
        now: i64,
    ) -> Result<Vec<StateMatch>, HostFailure> {
        self.checkpoint()?;
        self.snapshots.clear();
        self.session = self.session.with_savepoint(self.checkpoints);
        let states = self.session.match_states(new)?;
        self.session.jobs.push(Arc::clone(new));
        self.now = now;
        Ok(states)
    }

    /// Advances the clock to `until`, and fires each timer on the way at its own time.
    pub(crate) fn advance_to(&mut self, until: i64) -> Result<(), HostFailure> {
        while let Some((at, task)) =
            self.timers.iter().filter_map(|(task, at)| at.zip(Some(*task))).min()
            && at <= until
        {
            self.now = self.now.max(at);
            self.call(vec![(task, TaskAction::Timer)])?;
        }
        self.now = until;
        Ok(())
    }

    /// Sets the clock, and then fires the timers that are due. A periodic timer fires once.
    pub fn jump_to(&mut self, time: i64) -> Result<(), HostFailure> {
        self.now = time;
        self.advance_to(time)
    }

    pub fn call_each(&mut self, tasks: &[u32], action: &TaskAction) -> Result<(), HostFailure> {
        self.call(tasks.iter().map(|task| (*task, action.clone())).collect())
    }

    /// Calls tasks, and delivers all that they send. Each hop takes one request.
    pub fn call(&mut self, mut calls: Vec<(u32, TaskAction)>) -> Result<(), HostFailure> {
        while !calls.is_empty() {
            let mut sent = self.request(calls)?;
            if let Some(seed) = self.race {
                let hop = self.session.exchanges.len() as u64;
                let delay = |task: u32| {
                    fingerprint(&[seed, hop, task.into()].map(u64::to_le_bytes).concat())
                };
                // The sort is stable, so each channel keeps its order.
                sent.sort_by_key(|delivery| delay(delivery.sender));
            }
            calls = sent.into_iter().map(|delivery| (delivery.receiver, delivery.action)).collect();
        }
        Ok(())
    }

    /// Executes calls in the JVM, records their timers and sink rows, and returns the elements that
    /// they send.
    fn request(&mut self, calls: Vec<(u32, TaskAction)>) -> Result<Vec<Delivery>, HostFailure> {
        let first = self.session.exchanges.len();
        let calls =
            Vec::from_iter((first as u32..).zip(calls).map(|(exchange, (task, action))| {
                TaskCall {
                    task,
                    now: self.now,
                    delay: self.session.delay,
                    seed: exchange ^ self.salt,
                    action,
                }
            }));
        self.session.call_all(&calls)?;
        let mut sent = Vec::new();
        for exchange in &self.session.exchanges[first..] {
            let (sender, answer) =
                (exchange.call.task, exchange.answer.as_ref().map_err(Clone::clone)?);
            let subtask = self.session.deployment(sender).subtask;
            self.timers.insert(sender, answer.timer.map(|at| at.max(self.now + 1)));
            self.rows.extend_from_slice(&answer.rows);
            sent.extend(answer.sent.iter().map(|element| Delivery {
                sender,
                receiver: self.tasks[element.chain][usize::from(element.subtask)],
                action: TaskAction::Receive {
                    gate: element.gate,
                    subtask,
                    bytes: element.bytes.clone(),
                },
            }));
        }
        Ok(sent)
    }
}
