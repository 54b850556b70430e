//! A small, correct engine that produces histories. All tasks run in one thread, one step at a
//! time, in a random order. It uses the real engine's routers and state, so the tests also compare
//! the checkers' own routing and state with those.

use std::collections::VecDeque;
use std::sync::Arc;

use stormglass_api::component::{Bolt, Spout};
use stormglass_api::grouping::{Locality, Router, RouterContext};
use stormglass_api::ids::{Attempt, CheckpointId, Child, Generation, Partition, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::state_table::KeyedState;
use stormglass_api::state_table::operator::OperatorState;
use stormglass_api::topology::stream::Stream;
use stormglass_api::topology::{Component, ComponentKind, Delivery, Grouping, Input, Topology};
use stormglass_api::tuple::{MessageId, Tuple};
use stormglass_api::value::{Value, fingerprint};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::{Observation as O, Resource};
use stormglass_sim::hash;
use stormglass_sim::node::NodeId;

mod context;
use context::MiniContext;

mod direct;
mod unaligned;

/// An observation and the process that reported it.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) node: NodeId,
    pub(crate) what: O,
}

/// SplitMix64 random number generator.
#[derive(Clone, Debug)]
pub(crate) struct SplitMix64(pub(crate) u64);
impl SplitMix64 {
    pub(crate) fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
    pub(crate) fn below(&mut self, n: usize) -> usize {
        (self.next_u64() % n.max(1) as u64) as usize
    }
}

#[derive(Clone, Debug)]
enum Item {
    Tuple(SentTuple),
    Barrier(CheckpointId),
}

#[derive(Clone, Debug)]
struct SentTuple {
    root: Root,
    child: Child,
    hash: i32,
    input: usize,
    values: Vec<Value>,
}

type Output = (Root, Child, u64);
type Channels = Vec<Vec<VecDeque<Item>>>;

#[derive(Clone, Debug)]
enum TaskLogic {
    Spout(Box<dyn Spout>),
    Bolt(Box<dyn Bolt>),
    Sink(Vec<Output>),
}

#[derive(Clone, Debug)]
struct Task {
    id: TaskId,
    component: usize,
    logic: TaskLogic,
    state: Option<KeyedState>,
    operator_state: Option<OperatorState>,
    routers: Vec<(usize, usize, Router)>,
    /// For a spout: next offset to read, by partition.
    positions: Vec<u64>,
    last_snapshot: Option<CheckpointId>,
    /// For a sink without transactions: number of outputs written.
    written: u32,
    /// By sender: whether its barrier has arrived.
    blocked: Vec<bool>,
}

/// All tasks of one generation and the channels between them.
#[derive(Clone, Debug)]
struct Cluster {
    generation: Generation,
    tasks: Vec<Task>,
    /// By sender, then receiver.
    channels: Channels,
    /// Snapshots and transactions of the pending checkpoint.
    pending: Vec<TaskSnapshot>,
}

/// A task's contribution to a checkpoint: its state and its pre-committed outputs.
type TaskSnapshot = (TaskId, SavedState, Vec<Output>);
/// State of a task: source offsets, keyed state and operator state.
type SavedState = (Vec<u64>, Option<KeyedState>, Option<OperatorState>);

/// The test engine and the observations that it has reported.
#[derive(Clone, Debug)]
pub(crate) struct MiniEngine {
    pub(crate) topology: Arc<Topology>,
    pub(crate) log: InputLog,
    pub(crate) events: Vec<Event>,
    pub(crate) rng: SplitMix64,
    cluster: Option<Cluster>,
    zombie: Option<Cluster>,
    generation: u32,
    checkpoint: u32,
    /// The pending checkpoint.
    triggered: Option<CheckpointId>,
    completed: Option<CheckpointId>,
    saved: Vec<SavedState>,
    /// In-flight data of the pending checkpoint.
    pending_in_flight: Channels,
    /// In-flight data of the completed checkpoint.
    saved_in_flight: Channels,
    /// Checkpoint and state that `revert_checkpoint` returns to.
    remembered: (Option<CheckpointId>, Vec<SavedState>),
    unpublished: VecDeque<(TaskId, Generation, CheckpointId, Output)>,
}

fn node(task: TaskId) -> NodeId {
    NodeId::new(task.0 % 4, 0)
}
fn locality_from(a: TaskId) -> impl Fn(TaskId) -> Locality {
    move |b| if node(a) == node(b) { Locality::Worker } else { Locality::Rack }
}

impl MiniEngine {
    pub(crate) fn new(topology: Arc<Topology>, log: InputLog, seed: u64) -> Self {
        let start = (vec![0; log.partitions.len()], None, None);
        let saved = vec![start; usize::from(topology.tasks()) + 1];
        let mut mini = MiniEngine {
            topology,
            log,
            events: Vec::new(),
            rng: SplitMix64(seed),
            cluster: None,
            zombie: None,
            generation: 0,
            checkpoint: 0,
            triggered: None,
            completed: None,
            pending_in_flight: Channels::default(),
            saved_in_flight: Channels::default(),
            remembered: (None, saved.clone()),
            saved,
            unpublished: VecDeque::new(),
        };
        mini.restart();
        mini
    }

    fn report(&mut self, node: NodeId, what: O) {
        self.events.push(Event { node, what });
    }

    /// Starts a new generation from the last completed checkpoint. The old one continues as a
    /// zombie.
    pub(crate) fn restart(&mut self) {
        let (previous, coordinator) = (Generation(self.generation), NodeId::new(0, 9));
        if let Some(checkpoint) = self.triggered.take() {
            let reason = stormglass_cluster::observation::AbortReason::Superseded;
            self.report(
                coordinator,
                O::CheckpointAborted { checkpoint, generation: previous, reason },
            );
        }
        self.generation += 1;
        let generation = Generation(self.generation);
        let restore = self.completed;
        self.report(coordinator, O::Granted { generation, workers: 4, restore });
        for (n, resource) in (0..).zip([
            Resource::Broker,
            Resource::Store,
            Resource::SinkSystem,
            Resource::Checkpoints,
        ]) {
            let node = NodeId::new(n, 7);
            self.report(node, O::Fenced { resource, node, generation });
        }
        self.zombie = self.cluster.take();
        let cluster = Cluster::new(self, generation);
        for task in (1..=self.topology.tasks()).map(TaskId) {
            let attempt = Attempt(self.generation * 100 + u32::from(task.0));
            self.report(node(task), O::Restored { task, generation, attempt, checkpoint: restore });
        }
        self.cluster = Some(cluster);
        self.report(coordinator, O::Running { generation });
    }

    /// Executes one random step. Returns false if there was nothing to do.
    pub(crate) fn step(&mut self) -> bool {
        let mut cluster = self.cluster.take().expect("a cluster");
        let progressed = cluster.step(self);
        self.try_complete(&mut cluster);
        self.cluster = Some(cluster);
        if let Some(mut zombie) = self.zombie.take()
            && self.rng.below(8) != 0
        {
            zombie.step(self);
            self.zombie = Some(zombie);
        }
        progressed
    }

    /// Starts a checkpoint unless one is pending.
    pub(crate) fn trigger(&mut self) {
        if self.triggered.is_none() {
            self.checkpoint += 1;
            let checkpoint = CheckpointId(self.checkpoint);
            let generation = Generation(self.generation);
            self.triggered = Some(checkpoint);
            let kind = CheckpointKind::Checkpoint;
            self.report(NodeId::new(0, 9), O::CheckpointTriggered { checkpoint, kind, generation });
        }
    }

    /// Publishes the oldest unpublished transaction. Returns false if there is none.
    pub(crate) fn publish(&mut self) -> bool {
        let Some(&(task, generation, checkpoint, _)) = self.unpublished.front() else {
            return false;
        };
        let (sink_system, mut records) = (NodeId::new(2, 7), 0);
        let name = (task, generation, checkpoint);
        while let Some((task, generation, checkpoint, output)) = self.unpublished.pop_front() {
            if (task, generation, checkpoint) != name {
                self.unpublished.push_front((task, generation, checkpoint, output));
                break;
            }
            let (root, child, print) = output;
            records += 1;
            self.report(
                sink_system,
                O::Staged { task, generation, checkpoint, root, child, print },
            );
        }
        self.report(sink_system, O::PreCommitted { task, generation, checkpoint, records });
        let commit = stormglass_api::ids::CommitNumber::WHOLE;
        self.report(sink_system, O::Published { task, generation, checkpoint, records, commit });
        true
    }

    fn try_complete(&mut self, cluster: &mut Cluster) {
        let tasks = cluster.tasks.len();
        let Some(checkpoint) = self.triggered.filter(|_| cluster.pending.len() == tasks) else {
            return;
        };
        let generation = cluster.generation;
        for (task, saved, outputs) in cluster.pending.drain(..) {
            let attempt = Attempt(generation.0 * 100 + u32::from(task.0));
            self.report(node(task), O::CheckpointAcked { checkpoint, task, attempt, bytes: 1 });
            self.saved[usize::from(task.0)] = saved;
            let named = outputs.into_iter().map(|output| (task, generation, checkpoint, output));
            self.unpublished.extend(named);
        }
        let (kind, bytes) = (CheckpointKind::Checkpoint, 9);
        let done = O::CheckpointCompleted { checkpoint, kind, generation, bytes };
        self.report(NodeId::new(0, 9), done);
        self.completed = Some(checkpoint);
        self.saved_in_flight = std::mem::take(&mut self.pending_in_flight);
        self.triggered = None;
        cluster.tasks.iter_mut().for_each(|task| task.last_snapshot = None);
    }

    /// Runs to the end of the log, with checkpoints and up to `restarts` restarts at random times.
    pub(crate) fn run(&mut self, restarts: usize) {
        let records = self.log.len() as usize * 4;
        let mut left = restarts;
        for _ in 0..100_000 {
            match self.rng.below(records) {
                0..4 if left > 0 => {
                    self.restart();
                    left -= 1;
                }
                4..12 => self.trigger(),
                12..80 => {
                    self.publish();
                }
                _ => {
                    if !self.step() {
                        break;
                    }
                }
            }
        }
        self.drain();
    }

    /// Triggers a checkpoint and runs until it completes.
    pub(crate) fn checkpoint(&mut self) {
        self.trigger();
        while self.triggered.is_some() {
            self.step();
        }
    }

    /// Saves the completed checkpoint for `revert_checkpoint`.
    pub(crate) fn remember_checkpoint(&mut self) {
        self.remembered = (self.completed, self.saved.clone());
    }
    /// Simulates a bug: the next restart restores the remembered checkpoint.
    pub(crate) fn revert_checkpoint(&mut self) {
        (self.completed, self.saved) = self.remembered.clone();
    }

    /// Processes all remaining input, takes the final checkpoints and publishes all outputs.
    pub(crate) fn drain(&mut self) {
        while self.step() {}
        (0..2).for_each(|_| self.checkpoint());
        while self.publish() {}
    }
}

impl Cluster {
    fn new(mini: &MiniEngine, generation: Generation) -> Self {
        let topology = &mini.topology;
        let count = usize::from(topology.tasks()) + 1;
        let task = |id: TaskId| {
            let component = topology.component_of(id);
            let (positions, state, operator_state) = mini.saved[usize::from(id.0)].clone();
            let index = id.0 - component.first_task.0;
            let groups = topology.groups();
            let range = topology.key_groups(index, component.parallelism);
            let empty = || KeyedState::new(range, groups, component.cells.len() as u16);
            let cells = &component.operator_cells;
            let empty_operator_state = || (!cells.is_empty()).then(|| OperatorState::new(cells));
            let router = |(to, at): (&Component, usize)| {
                let (task, near) = (id, &locality_from(id));
                let chance = &mut || SplitMix64(u64::from(id.0) << 32 | at as u64).next_u64();
                let mut emitting = RouterContext { task, generation, locality: near, rng: chance };
                let router = Router::new(topology, to, &to.inputs[at], &mut emitting);
                (usize::from(to.id.0), at, router)
            };
            let subscriptions = topology.components().iter().flat_map(|to| {
                let subscribed =
                    (0..to.inputs.len()).filter(|at| to.inputs[*at].from == component.id);
                subscribed.map(move |at| (to, at))
            });
            Task {
                id,
                component: usize::from(component.id.0),
                logic: match &component.kind {
                    ComponentKind::Spout(spout) => TaskLogic::Spout(spout.clone()),
                    ComponentKind::Bolt(bolt) => {
                        let mut bolt = bolt.clone();
                        bolt.prepare(id);
                        TaskLogic::Bolt(bolt)
                    }
                    ComponentKind::Sink(_) => TaskLogic::Sink(Vec::new()),
                },
                state: component.is_keyed().then(|| state.unwrap_or_else(empty)),
                operator_state: operator_state.or_else(empty_operator_state),
                routers: subscriptions.map(router).collect(),
                positions,
                last_snapshot: None,
                written: 0,
                blocked: vec![false; count],
            }
        };
        let tasks = (1..=topology.tasks()).map(TaskId).map(task).collect();
        let empty = || vec![vec![VecDeque::new(); count]; count];
        let channels =
            if mini.saved_in_flight.is_empty() { empty() } else { mini.saved_in_flight.clone() };
        Cluster { generation, tasks, channels, pending: Vec::new() }
    }

    /// Executes one step of a random task.
    fn step(&mut self, mini: &mut MiniEngine) -> bool {
        let first = mini.rng.below(self.tasks.len());
        let count = self.tasks.len();
        (0..count).any(|n| self.step_task((first + n) % count, mini))
    }

    fn step_task(&mut self, at: usize, mini: &mut MiniEngine) -> bool {
        let live = mini.generation == self.generation.0;
        let spout = matches!(self.tasks[at].logic, TaskLogic::Spout(_));
        if spout {
            let due = mini.triggered.filter(|_| live && self.tasks[at].last_snapshot.is_none());
            if let Some(checkpoint) = due
                && mini.rng.below(4) == 0
            {
                self.take_snapshot(at, checkpoint, mini);
                return true;
            }
            return self.read(at, mini) || {
                due.map(|checkpoint| self.take_snapshot(at, checkpoint, mini)).is_some()
            };
        }
        let to = usize::from(self.tasks[at].id.0);
        let count = self.channels.len();
        let first = mini.rng.below(count);
        let ready = (0..count)
            .map(|n| (first + n) % count)
            .find(|from| !self.channels[*from][to].is_empty() && !self.tasks[at].blocked[*from]);
        let Some(from) = ready else { return false };
        match self.channels[from][to].pop_front().expect("an item") {
            Item::Barrier(checkpoint) => self.align(at, from, checkpoint, mini),
            Item::Tuple(tuple) => self.execute(at, from, tuple, mini),
        }
        true
    }

    fn read(&mut self, at: usize, mini: &mut MiniEngine) -> bool {
        let task = &mut self.tasks[at];
        let component = &mini.topology.components()[task.component];
        let index = usize::from(task.id.0 - component.first_task.0);
        let partitions = mini.log.partitions.len();
        let is_assigned = |p: &usize| p % usize::from(component.parallelism) == index;
        let first = mini.rng.below(partitions);
        let partition = (0..partitions)
            .map(|n| (first + n) % partitions)
            .filter(is_assigned)
            .find(|p| task.positions[*p] < mini.log.partitions[*p].len());
        let Some(partition) = partition else { return false };
        let offset = task.positions[partition];
        task.positions[partition] += 1;
        let root = Root::new(Partition(partition as u16), offset);
        let record = SentTuple { root, child: Child::ROOT, hash: 0, input: 0, values: Vec::new() };
        self.execute(at, 0, record, mini);
        true
    }

    fn execute(&mut self, at: usize, from: usize, tuple: SentTuple, mini: &mut MiniEngine) {
        let SentTuple { root, child, hash, input, ref values } = tuple;
        let Cluster { generation, tasks, channels, .. } = self;
        let (generation, task) = (*generation, &mut tasks[at]);
        let topology = Arc::clone(&mini.topology);
        let component = &topology.components()[task.component];
        let mut group = None;
        if let (Some(state), Some(input)) = (&mut task.state, component.inputs.get(input))
            && let Grouping::Fields(fields) = &input.grouping
        {
            let key: Vec<Value> =
                fields.iter().map(|at| values[usize::from(*at)].clone()).collect();
            group = Some(state.select(hash, &key));
        }
        let id = task.id;
        let keyed = group.is_some();
        let what = O::Executed {
            task: id,
            from: TaskId(from as u16).into(),
            generation,
            root,
            child,
            group,
        };
        mini.report(node(id), what);
        let mut out = MiniContext {
            component,
            state: task.state.as_mut().filter(|_| keyed),
            operator_state: task.operator_state.as_mut(),
            clock: None,
            routers: &mut task.routers,
            channels: &mut channels[usize::from(id.0)],
            current: (id, generation, root, child),
            emitted: 0,
            used: vec![false; component.streams.len()],
            answers: Vec::new(),
            rng: mini.rng.clone(),
        };
        match &mut task.logic {
            TaskLogic::Spout(spout) => {
                let partition = usize::from(root.partition().0);
                let record = &mini.log.partitions[partition].record(root.offset()).unwrap();
                spout.next(record, &mut out).expect("a spout without errors");
            }
            TaskLogic::Bolt(bolt) => {
                let Input { from: source, stream, .. } = component.inputs[input];
                let Stream { fields, name, .. } =
                    &topology.component(source).streams[usize::from(stream.0)];
                let (stream, id) = (name, MessageId::default());
                let tuple = Tuple { values, fields, source, stream, input, root, id };
                bolt.execute(&tuple, &mut out).expect("a bolt without errors");
            }
            TaskLogic::Sink(outputs) => outputs.push((root, child, fingerprint(values))),
        }
        let bits = out.used.iter().enumerate().filter(|(_, used)| !**used);
        let unused = bits.map(|(at, _)| 1u16 << at).sum();
        let answers = out.answers;
        mini.rng.next_u64();
        if let ComponentKind::Sink(delivery) = component.kind
            && delivery != Delivery::Transactional
        {
            task.write_directly(generation, component, input, values, mini);
        }
        for word in answers {
            mini.report(node(id), O::Answered { task: id, generation, word });
        }
        if unused != 0 {
            mini.report(node(id), O::Ended { task: id, generation, root, unused });
        }
    }

    fn align(&mut self, at: usize, from: usize, checkpoint: CheckpointId, mini: &mut MiniEngine) {
        let task = &mut self.tasks[at];
        task.blocked[from] = true;
        let component = &mini.topology.components()[task.component];
        let mut senders =
            component.inputs.iter().flat_map(|input| mini.topology.component(input.from).tasks());
        if senders.all(|sender| task.blocked[usize::from(sender.0)]) {
            task.blocked.iter_mut().for_each(|blocked| *blocked = false);
            self.take_snapshot(at, checkpoint, mini);
        }
    }

    fn take_snapshot(&mut self, at: usize, checkpoint: CheckpointId, mini: &mut MiniEngine) {
        let (generation, task) = (self.generation, &mut self.tasks[at]);
        let topology = Arc::clone(&mini.topology);
        let component = &topology.components()[task.component];
        let id = task.id;
        mini.report(node(id), O::Cut { task: id, generation, checkpoint });
        if let TaskLogic::Spout(_) = task.logic {
            for (partition, next) in (0..).zip(&task.positions) {
                if partition % component.parallelism == id.0 - component.first_task.0 {
                    let next = Root::new(Partition(partition), *next);
                    mini.report(node(id), O::Position { task: id, generation, checkpoint, next });
                }
            }
        }
        for snapshot in task.state.as_mut().map(KeyedState::snapshot).unwrap_or_default().iter() {
            let print = snapshot.data.fingerprint();
            let (group, keys) = (snapshot.group, snapshot.keys);
            let what = O::GroupCut { task: id, generation, checkpoint, group, keys, print };
            mini.report(node(id), what);
        }
        if let Some(data) = task.operator_state.as_mut().map(OperatorState::snapshot) {
            let print = hash::checksum(data.bytes());
            let what = O::OperatorCut { task: id, generation, checkpoint, print };
            mini.report(node(id), what);
        }
        task.last_snapshot = Some(checkpoint);
        let outputs = match &mut task.logic {
            TaskLogic::Sink(outputs) => std::mem::take(outputs),
            _ => Vec::new(),
        };
        let mut targets: Vec<TaskId> =
            topology.subscribers(component.id).flat_map(|(to, _)| to.tasks()).collect();
        targets.sort_unstable();
        targets.dedup();
        for to in targets {
            let item = Item::Barrier(checkpoint);
            self.channels[usize::from(id.0)][usize::from(to.0)].push_back(item);
        }
        let saved = (task.positions.clone(), task.state.clone(), task.operator_state.clone());
        self.pending.push((id, saved, outputs));
    }
}
