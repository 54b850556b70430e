//! Connects the simulated cluster to the JVM: turns the calls of simulated tasks into calls of a
//! [`Session`], and its answers into their effects.
//!
//! An exchange is one call with its answer. The session identifies a task attempt or a snapshot by
//! the index of the exchange that created it.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use stormglass_api::component::hosted::{HostedCall, HostedEffects, HostedInput, HostedTuple};
use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Component, Topology};
use stormglass_api::value::Value;
use stormglass_sim::node::NodeId;

use crate::calls::CallPlan;
use crate::chain::binding_of;
use crate::delays::Delays;
use crate::input::{self, EPOCH, InputPartition};
use crate::job::LoadedJob;
use crate::protocol::{
    HostFailure, HostedRow, SentElement, SessionMode, SourceRecord, TaskAction, TaskAnswer,
    TaskCall, TaskDeployment,
};
use crate::session::Session;

/// The simulated size of a snapshot is rounded up to a multiple of this number of bytes.
const SNAPSHOT_BLOCK: u64 = 1024;

/// The host of all chains of one run.
#[derive(Clone, Debug)]
pub struct ClusterHost {
    pub session: Session,
    topology: Arc<Topology>,
    pub(crate) partitions: Vec<InputPartition>,
    /// The records of lookup tables; see [`input::stored_records`].
    pub(crate) stored: Arc<[(i64, SourceRecord)]>,
    /// The job's clock at the start of the run, which is also its offset from the cluster's clocks.
    pub(crate) epoch: i64,
    /// Milliseconds that are added to a worker's clock to get the job's clock, apart from this
    /// run's `delays`.
    clock_lead: i64,
    delays: Delays,
    /// Number of exchanges of the runs before this one.
    inherited_exchanges: u64,
    /// The session's number for each attempt of a task.
    attempts: BTreeMap<TaskId, BTreeMap<Generation, u32>>,
    /// The session's number for each incarnation of a worker: that of its first task.
    workers: BTreeMap<(NodeId, u32), u32>,
    buffer_timeout_ms: i64,
    /// The unsent calls of each attempt, by the session's number for it.
    buffers: BTreeMap<u32, CallBuffer>,
}

/// The calls of a task that have not been sent to the JVM yet. They keep their times, so only their
/// effects are delayed, as by a network buffer. Times are milliseconds since 1970.
#[derive(Clone, Debug, Default)]
struct CallBuffer {
    calls: Vec<TaskCall>,
    last_call_at: i64,
    /// Number of lookup table records that the task has received.
    stored: usize,
    /// The timer of the last answer.
    timer: Option<i64>,
}

impl ClusterHost {
    /// Returns `None` unless the topology hosts a job.
    pub fn new(topology: &Arc<Topology>, log: &InputLog, seed: u64) -> Option<ClusterHost> {
        let binding = binding_of(topology)?;
        let partitions = input::partitions(&binding.job.graph, topology, log);
        let records = partitions.iter().map(|input| input.split.end).sum();
        let mode = SessionMode {
            uses_rocksdb: binding.options.uses_rocksdb,
            fences_zombies: binding.options.fences_zombies,
            failed_call: CallPlan::draw(binding.options.failed_call, seed, records),
            ..SessionMode::default()
        };
        Some(ClusterHost {
            session: Session::new(&binding.job, mode),
            topology: Arc::clone(topology),
            partitions,
            stored: input::stored_records(&binding.job.graph, topology, log).into(),
            epoch: binding.options.clock_epoch.unwrap_or(EPOCH),
            clock_lead: binding.options.clock_epoch.map_or(EPOCH, |_| 0),
            delays: Delays::new(binding.options.restore_delay),
            inherited_exchanges: 0,
            attempts: BTreeMap::new(),
            workers: BTreeMap::new(),
            buffer_timeout_ms: binding.options.buffer_timeout.as_millis(),
            buffers: BTreeMap::new(),
        })
    }

    /// Runs another job with the same chains in place of the topology's.
    pub fn replace_job(&mut self, job: &Arc<LoadedJob>) {
        self.session = Session::new(job, self.session.mode);
    }

    /// Continues the session of the savepoint from which this run starts.
    pub fn inherit(&mut self, earlier: &Session) {
        let fresh = std::mem::replace(&mut self.session, earlier.clone());
        self.session.jobs.extend(fresh.jobs);
        self.inherited_exchanges = earlier.exchanges.len() as u64;
        self.clock_lead += earlier.delay;
    }

    /// Describes the time that passed only on the operators' clock, if any did.
    pub fn delay_note(&self) -> Option<String> {
        self.delays.describe(&self.session)
    }

    /// Returns the indexes of the exchanges that no restore has undone.
    pub(crate) fn surviving(&self) -> Vec<usize> {
        let newest = self.attempts.values().filter_map(|attempts| attempts.values().next_back());
        self.session.surviving(newest.copied())
    }

    /// Whether the sources have reached the end of the input.
    pub fn has_read_all(&self) -> bool {
        let mut unread: u64 = self.partitions.iter().map(|input| input.split.end).sum();
        for index in self.surviving() {
            let is_read = matches!(self.session.exchanges[index].call.action, TaskAction::Read(_));
            unread = unread.saturating_sub(is_read.into());
        }
        unread == 0
    }

    /// Returns the rows in the tables of a sink, as JSON; `None` unless it has written one.
    pub fn table(&self, sink: &str) -> Option<Vec<String>> {
        let sinks = &self.session.job().graph.sinks;
        let index =
            sinks.iter().position(|candidate| candidate.name == sink && candidate.is_real())?;
        let files = self.session.files().ok()?.into_iter();
        let tables = files.filter(|file| file.is_table && file.sink == Some(index));
        tables.filter_map(|table| table.lines).reduce(|lines, more| [lines, more].concat())
    }

    /// Executes the call of a task in this incarnation of a worker.
    ///
    /// # Errors
    /// If an operator throws an exception, or the session has a fatal failure.
    pub fn answer(
        &mut self,
        node: NodeId,
        incarnation: u32,
        call: &HostedCall,
    ) -> Result<Arc<HostedEffects>, String> {
        let error = HostFailure::to_string;
        self.session.fatal_failure().map_or(Ok(()), |failure| Err(error(failure)))?;
        let next_exchange = self.session.exchanges.len() as u32;
        let task = *self
            .attempts
            .entry(call.task)
            .or_default()
            .entry(call.generation)
            .or_insert(next_exchange);
        let action = match &call.input {
            HostedInput::Start(state) => {
                let worker = *self.workers.entry((node, incarnation)).or_insert(task);
                TaskAction::Start(self.deployment(call.task, worker, state.as_ref()))
            }
            HostedInput::Tuple { input, from, values } => {
                self.delivery(task, *input, *from, values)
            }
            HostedInput::Timer => TaskAction::Timer,
            HostedInput::Snapshot(id) => {
                let snapshot = u64::from(next_exchange) + self.buffers[&task].calls.len() as u64;
                TaskAction::Snapshot { checkpoint: id.0.into(), snapshot }
            }
            HostedInput::Completed(id) => TaskAction::Completed { checkpoint: id.0.into() },
            HostedInput::Aborted(id) => TaskAction::Aborted { checkpoint: id.0.into() },
        };
        self.delays.wait_before(&action, task, call.generation, &mut self.session);
        let lead = self.clock_lead + self.delays.seen_by(call.generation);
        // A notification keeps the time of the task's last call, and so fires no timer: the task
        // may have stopped with a savepoint.
        let is_notification =
            matches!(call.input, HostedInput::Completed(_) | HostedInput::Aborted(_));
        let buffer = self.buffers.entry(task).or_default();
        let now = if is_notification { buffer.last_call_at } else { lead + call.now };
        buffer.last_call_at = now;
        // A run from a savepoint draws the same seeds as the previous run, but must not repeat its
        // UUIDs.
        let seed = call.seed as u32 ^ self.inherited_exchanges as u32;
        // Send the lookup table records that are due. Each attempt gets all of them, because the
        // calls of another may be undone.
        let has_input = matches!(call.input, HostedInput::Start(_) | HostedInput::Tuple { .. });
        let elapsed = (now - self.epoch).max(0);
        let unsent = &self.stored[buffer.stored..];
        let stored = &unsent[..unsent.partition_point(|(due, _)| has_input && *due <= elapsed)];
        buffer.stored += stored.len();
        let stored = stored.iter().map(|(_, record)| TaskAction::Store(record.clone()));
        let literals = input::literal_reads(&self.partitions, &action);
        let actions = [action].into_iter().chain(stored).chain(literals);
        let delay = self.session.delay;
        let seeded = |(action, at): (TaskAction, u32)| TaskCall {
            task,
            now,
            delay,
            seed: seed ^ at,
            action,
        };
        buffer.calls.extend(actions.zip(0..).map(seeded));
        // The buffer must be flushed at its timeout, or at the task's next timer if that is
        // earlier.
        let timeout = buffer.calls[0].now + self.buffer_timeout_ms;
        let due = buffer.timer.map_or(timeout, |timer| timer.min(timeout));
        // A tuple is only buffered, and sets a timer for the flush. If it flushed earlier calls, it
        // would be blamed for their exceptions.
        if matches!(call.input, HostedInput::Tuple { .. }) && self.buffer_timeout_ms > 0 {
            return Ok(Arc::new(HostedEffects { timer: Some(due - lead), ..Default::default() }));
        }
        let mut effects = self.flush(task).map_err(|failure| error(&failure))?;
        effects.timer = self.buffers[&task].timer.map(|at| at.saturating_sub(lead));
        Ok(Arc::new(effects))
    }

    /// Executes the buffered calls of a task, up to the first exception.
    fn flush(&mut self, task: u32) -> Result<HostedEffects, HostFailure> {
        let calls = std::mem::take(&mut self.buffers.entry(task).or_default().calls);
        let (mut effects, mut done) = (HostedEffects::default(), 0);
        while done < calls.len() {
            let exchanges = self.session.call_some(&calls[done..])?.to_vec();
            done += exchanges.len();
            for exchange in exchanges {
                let answer = exchange.answer.as_ref().map_err(Clone::clone)?;
                self.buffers.entry(task).or_default().timer = answer.timer;
                self.add_effects(&exchange.call, answer, &mut effects);
            }
        }
        Ok(effects)
    }

    fn component(&self, name: &str) -> &Component {
        self.topology.find(name).expect("each chain and each sink is a component")
    }

    fn subtask(&self, task: TaskId) -> u16 {
        task.0 - self.topology.component_of(task).first_task.0
    }

    /// Describes a starting attempt to the JVM. `state` is its restored state, as `add_effects` has
    /// stored it.
    fn deployment(&self, task: TaskId, worker: u32, state: Option<&Value>) -> TaskDeployment {
        let (job, component) = (self.session.job(), self.topology.component_of(task));
        let chains = &job.graph.chains;
        let chain = chains
            .iter()
            .position(|chain| chain.name == component.name)
            .expect("a hosted bolt is a chain");
        let snapshot =
            state.and_then(|state| state.items().first()?.as_int()).map(|number| number as u64);
        let restore = self
            .session
            .restore_from(snapshot.filter(|snapshot| *snapshot >= self.inherited_exchanges));
        let subtask = self.subtask(task);
        let attempts = &self.attempts[&task];
        TaskDeployment {
            job: job.number,
            chain,
            subtask,
            parallelism: chains
                .iter()
                .map(|chain| self.component(&chain.name).parallelism)
                .collect(),
            attempt: attempts.len() as u32 - 1,
            // Numbers grow in start order, so the two differ if an older generation starts last.
            is_superseded: attempts.values().next_back() != attempts.values().max(),
            worker,
            restore,
            splits: input::splits(&self.partitions, chain, subtask, component.parallelism),
        }
    }

    /// Converts a tuple into an action: receiving an element from an upstream chain, or reading the
    /// record that a spout names.
    fn delivery(&self, task: u32, input: usize, from: TaskId, values: &[Value]) -> TaskAction {
        match values {
            [_, Value::Bytes(bytes)] => TaskAction::Receive {
                gate: input,
                subtask: self.subtask(from),
                bytes: BASE64_STANDARD.encode(bytes),
            },
            [Value::Int(partition), Value::Int(offset), _] => {
                let chain = self.session.deployment(task).chain;
                let mut topic = self
                    .partitions
                    .iter()
                    .filter(|known| (known.chain, known.input) == (chain, Some(input)));
                // The source of `VALUES` subscribes to a reader only for its barriers.
                let Some(partition) = topic.nth(*partition as usize) else {
                    return TaskAction::Timer;
                };
                TaskAction::Read(partition.source_record(*offset as u64))
            }
            _ => unreachable!("a chain subscribes to chains and readers"),
        }
    }

    /// Adds the elements, sink rows and snapshot of an answer to `effects`.
    fn add_effects(&self, call: &TaskCall, answer: &TaskAnswer, effects: &mut HostedEffects) {
        let subtask = self.session.deployment(call.task).subtask;
        let sent = answer.sent.iter().map(|element| self.element_tuple(element));
        let rows = answer.rows.iter().map(|row| self.row_tuple(row, subtask));
        effects.state = match call.action {
            // The snapshot stays in the JVM. The store holds its number, padded with zeros to its
            // size.
            TaskAction::Snapshot { snapshot, .. } => {
                let zeros = vec![0; answer.size.next_multiple_of(SNAPSHOT_BLOCK) as usize];
                Some(Value::List(Arc::new(vec![
                    Value::Int(snapshot as i64),
                    Value::Bytes(zeros.into()),
                ])))
            }
            _ => None,
        };
        effects.emitted.extend(sent.chain(rows));
    }

    fn element_tuple(&self, element: &SentElement) -> HostedTuple {
        let target = &self.session.job().graph.chains[element.chain];
        let bytes = BASE64_STANDARD.decode(&element.bytes).expect("the host writes Base64");
        HostedTuple {
            stream: target.gate_stream(element.gate).into(),
            to: TaskId(self.component(&target.name).first_task.0 + element.subtask),
            values: vec![element.text.as_str().into(), Value::Bytes(bytes.into())],
        }
    }

    fn row_tuple(&self, row: &HostedRow, subtask: u16) -> HostedTuple {
        let sink = &self.session.job().graph.sinks[row.sink];
        let component = self.component(&sink.name);
        let key = sink.is_kafka().then(|| row.key.as_deref().map_or(Value::Null, Value::from));
        let value = if row.retracts { format!("-{}", row.value) } else { row.value.clone() };
        HostedTuple {
            stream: component.name.clone(),
            to: TaskId(component.first_task.0 + subtask % component.parallelism),
            values: match sink.table {
                Some(_) => vec![Value::List(Arc::new(row.change.clone()))],
                None => key.into_iter().chain([value.as_str().into()]).collect(),
            },
        }
    }
}
