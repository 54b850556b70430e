//! Records the executions of the newest generation since the last completed checkpoint.
//!
//! This is all that the checkers store of the data flow: one flat entry per execution, dropped when
//! a checkpoint covers it or a newer generation takes over. Executions of older generations are not
//! recorded, because they must never take effect.
//!
//! A task's *cut* is the point in its executions at which it took a snapshot. A `Witness` is an
//! observation with its time and process, kept as evidence for a finding. A task is *spared* if it
//! keeps running when a new generation starts.

use std::collections::BTreeMap;
use std::sync::Arc;

use stormglass_api::component::hosted::HostedEffects;
use stormglass_api::ids::{
    Attempt, CheckpointId, Child, Generation, KeyGroup, Root, Sender, TaskId,
};
use stormglass_cluster::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;
use stormglass_verdict::finding::{TupleId, Witness};

use crate::chunked_queue::ChunkedQueue;
use crate::spared::SparedHistory;

const NO_GROUP: u16 = u16::MAX;

/// One execution of an input. 32 bytes.
#[derive(Clone, Copy, Debug)]
pub struct ExecutionEntry {
    /// The input record from which the executed tuple descends.
    pub root: Root,
    at: Instant,
    /// Position of the input among the root's descendants.
    pub child: Child,
    /// The task that sent the input, or the broker.
    pub from: Sender,
    group: u16,
    /// Number of nondeterministic values (clock, random, routing) that the execution consumed.
    pub(crate) nondet_count: u16,
    /// Bit mask of the streams on which the execution emitted nothing.
    pub unused_streams: u16,
}

impl ExecutionEntry {
    /// Returns the id of the executed tuple.
    pub fn tuple(&self) -> TupleId {
        TupleId { root: self.root, child: self.child }
    }
    /// Returns the key group of the input; `None` if it has no key.
    pub fn group(&self) -> Option<KeyGroup> {
        (self.group != NO_GROUP).then_some(KeyGroup(self.group))
    }
}

/// Position in a task's history at which it took its snapshot for a checkpoint.
#[derive(Clone, Copy, Debug)]
pub struct CutPosition {
    checkpoint: CheckpointId,
    /// Position in the task's entries.
    pub entries: u64,
    /// Position in the task's nondeterministic values.
    pub(crate) nondet_values: u64,
    witness: Witness,
}

/// A read of one key's row, for a query or for saving the row to remote state.
#[derive(Clone, Copy, Debug)]
pub struct StateRead {
    /// Position in the task's entries. The row reflects all entries before it.
    pub entries: u64,
    /// Hash of the key.
    pub hash: i32,
    /// Fingerprint of the key.
    pub key: u64,
    /// Fingerprint of the row that the task returned.
    pub row: u64,
    /// The observation that reported the read.
    pub witness: Witness,
}

/// The in-flight tuples of one channel in a task's snapshot.
#[derive(Clone, Copy, Debug)]
pub struct ChannelState {
    /// The sending task.
    pub from: TaskId,
    /// The receiving task.
    pub to: TaskId,
    /// Number of tuples.
    pub tuples: u32,
    /// Fingerprint of the tuple ids, in order.
    pub fingerprint: u64,
    /// The observation that reported the channel state.
    pub witness: Witness,
}

/// The key groups that a task has reported together for one snapshot.
#[derive(Clone, Debug)]
pub(crate) struct GroupCuts {
    checkpoint: CheckpointId,
    first: Witness,
    /// Each group with its number of keys and its fingerprint.
    pub(crate) groups: Vec<(KeyGroup, u32, u64)>,
}

impl GroupCuts {
    /// Returns the observation of one of the groups.
    pub(crate) fn witness(&self, cut: (KeyGroup, u32, u64)) -> Witness {
        let mut witness = self.first;
        if let Observation::GroupCut { group, keys, print, .. } = &mut witness.observation {
            (*group, *keys, *print) = cut;
        }
        witness
    }
}

/// The history of one task in the newest generation.
#[derive(Clone, Debug)]
pub struct TaskHistory {
    /// The worker that runs the task.
    pub node: NodeId,
    /// The attempt that was restored; `None` before the restore.
    pub attempt: Option<Attempt>,
    /// Executions not yet covered by a completed checkpoint.
    pub entries: ChunkedQueue<ExecutionEntry>,
    /// Whether any execution has reported a stream on which it emitted nothing.
    pub has_unused_streams: bool,
    /// Nondeterministic values that the executions consumed, in order.
    pub(crate) nondet_values: ChunkedQueue<u64>,
    cuts: Vec<CutPosition>,
    group_cuts: Vec<GroupCuts>,
    /// Other observations about the task's snapshots: their contents and acknowledgements.
    snapshot_events: Vec<(Witness, CheckpointId)>,
    reads: Vec<StateRead>,
}

impl Default for TaskHistory {
    fn default() -> Self {
        TaskHistory {
            node: NodeId::new(0, 0),
            attempt: None,
            entries: ChunkedQueue::default(),
            has_unused_streams: false,
            nondet_values: ChunkedQueue::default(),
            cuts: Vec::new(),
            group_cuts: Vec::new(),
            snapshot_events: Vec::new(),
            reads: Vec::new(),
        }
    }
}

impl TaskHistory {
    /// Returns the position of the task's snapshot for a checkpoint.
    pub fn cut(&self, checkpoint: CheckpointId) -> Option<CutPosition> {
        self.cuts.iter().find(|cut| cut.checkpoint == checkpoint).copied()
    }
    pub(crate) fn group_cuts(&self, checkpoint: CheckpointId) -> impl Iterator<Item = &GroupCuts> {
        self.group_cuts.iter().filter(move |cuts| cuts.checkpoint == checkpoint)
    }
    /// Returns the other observations about the task's snapshot for a checkpoint.
    pub(crate) fn snapshot_events(
        &self,
        checkpoint: CheckpointId,
    ) -> impl Iterator<Item = &Witness> {
        self.snapshot_events.iter().filter(move |(_, id)| *id == checkpoint).map(|(event, _)| event)
    }
    /// Returns the next record of each partition, as stored in the task's snapshot.
    pub fn positions(&self, checkpoint: CheckpointId) -> impl Iterator<Item = Root> {
        self.snapshot_events(checkpoint).filter_map(|event| match event.observation {
            Observation::Position { next, .. } => Some(next),
            _ => None,
        })
    }
    /// Returns the state reads up to a position, in order.
    pub(crate) fn reads_until(&self, entries: u64) -> impl Iterator<Item = &StateRead> {
        self.reads.iter().filter(move |read| read.entries <= entries)
    }
    /// Returns the channel state in the task's snapshot.
    pub fn in_flight(&self, checkpoint: CheckpointId) -> impl Iterator<Item = ChannelState> {
        self.snapshot_events(checkpoint).filter_map(|event| match event.observation {
            Observation::InFlight { from, to, tuples, print, .. } => {
                Some(ChannelState { from, to, tuples, fingerprint: print, witness: *event })
            }
            _ => None,
        })
    }
    /// Whether the task has no executions before its snapshot, no state reads and no channel state.
    pub(crate) fn was_idle(&self, checkpoint: CheckpointId) -> bool {
        let start = self.entries.start();
        self.cut(checkpoint).is_none_or(|cut| cut.entries == start)
            && self.reads.is_empty()
            && self.in_flight(checkpoint).next().is_none()
    }
    /// Whether the coordinator has received the acknowledgement of the current attempt.
    pub fn has_acked(&self, checkpoint: CheckpointId) -> bool {
        self.snapshot_events(checkpoint).any(|event| match event.observation {
            Observation::CheckpointAcked { attempt, .. } => Some(attempt) == self.attempt,
            _ => false,
        })
    }

    fn drop_checkpoints(&mut self, mut should_drop: impl FnMut(CheckpointId) -> bool) {
        self.cuts.retain(|cut| !should_drop(cut.checkpoint));
        self.group_cuts.retain(|cuts| !should_drop(cuts.checkpoint));
        self.snapshot_events.retain(|(_, id)| !should_drop(*id));
    }
}

/// The histories of all tasks in the newest generation.
#[derive(Clone, Debug, Default)]
pub struct History {
    generation: Generation,
    /// The tasks that kept running through a restart.
    pub spared: SparedHistory,
    /// By task number. Numbers start at 1, so the first entry is unused.
    tasks: Vec<TaskHistory>,
    /// Whether any task has ever reported in-flight tuples.
    pub(crate) has_channel_state: bool,
    /// The effects that hosts have returned for the calls of hosted bolts, by fingerprint.
    pub hosted: BTreeMap<u64, Arc<HostedEffects>>,
}

impl History {
    /// Creates an empty history for a topology with this many tasks.
    pub fn new(tasks: u16) -> Self {
        let tasks = vec![TaskHistory::default(); usize::from(tasks) + 1];
        History { tasks, ..History::default() }
    }
    /// Returns the newest generation.
    pub fn generation(&self) -> Generation {
        self.generation
    }
    /// The generation of a task's newest attempt.
    pub fn generation_of(&self, task: TaskId) -> Generation {
        self.spared.generation_of(task, self.generation)
    }
    /// Whether the task with this number kept running when the newest generation started.
    pub fn is_spared(&self, task: usize) -> bool {
        self.generation_of(TaskId(task as u16)) != self.generation
    }
    /// Whether all tasks were idle between the last completed checkpoint and this one.
    pub(crate) fn was_idle(&self, checkpoint: CheckpointId) -> bool {
        self.tasks.iter().all(|task| task.was_idle(checkpoint))
    }
    /// Returns the history of a task; `None` if the topology has no such task.
    pub fn task(&self, task: TaskId) -> Option<&TaskHistory> {
        self.tasks.get(usize::from(task.0)).filter(|_| task.0 >= 1)
    }

    /// Returns the history of a task, unless `generation` is out of date for it.
    #[inline]
    fn current_mut(&mut self, task: TaskId, generation: Generation) -> Option<&mut TaskHistory> {
        if generation != self.generation && generation != self.generation_of(task) {
            return None;
        }
        self.tasks.get_mut(usize::from(task.0))
    }

    /// Starts a new generation and discards the uncovered history of the tasks that restart.
    pub fn on_granted(&mut self, generation: Generation) {
        self.generation = generation;
        for task in 0..self.tasks.len() {
            if !self.is_spared(task) {
                self.tasks[task] = TaskHistory::default();
            } else if let Some(attempt) = &mut self.tasks[task].attempt {
                // The task acknowledges checkpoints as a part of the new attempt.
                attempt.0 += 1;
            }
        }
    }

    /// Records executions of one task. Returns false if the task has not been restored yet.
    #[inline]
    pub fn on_executed(&mut self, at: Instant, batch: &[Observation]) -> bool {
        let Some(&Observation::Executed { task, generation, .. }) = batch.first() else {
            return true;
        };
        let Some(history) = self.current_mut(task, generation) else { return true };
        history.entries.extend(batch, |observation| {
            let Observation::Executed { from, root, child, group, .. } = *observation else {
                unreachable!("these are executions")
            };
            let group = group.map_or(NO_GROUP, |group| group.0);
            ExecutionEntry { root, at, child, from, group, nondet_count: 0, unused_streams: 0 }
        });
        history.attempt.is_some()
    }

    /// Copies the unused streams of each [`Observation::Ended`] in a batch to the execution before
    /// it. The batch's other observations are the task's last `executions`, which are already
    /// recorded.
    pub fn on_ends(&mut self, batch: &[Observation], mut executions: usize) {
        for observation in batch {
            let Observation::Ended { task, generation, root, unused } = *observation else {
                executions -= 1;
                continue;
            };
            let Some(history) = self.current_mut(task, generation) else { return };
            if let Some(entry) =
                history.entries.nth_back_mut(executions).filter(|entry| entry.root == root)
            {
                entry.unused_streams = unused;
                history.has_unused_streams = true;
            }
        }
    }

    /// Records the keyed or operator state in one task's snapshot.
    pub fn on_snapshot_state(&mut self, at: Instant, node: NodeId, batch: &[Observation]) {
        if let Some(
            &Observation::GroupCut { task, generation, checkpoint, .. }
            | &Observation::OperatorCut { task, generation, checkpoint, .. },
        ) = batch.first()
            && let Some(history) = self.current_mut(task, generation)
        {
            let first = Witness { at, node, observation: batch[0] };
            if let [Observation::OperatorCut { .. }] = batch {
                return history.snapshot_events.push((first, checkpoint));
            }
            let groups = batch.iter().map(|observation| match *observation {
                Observation::GroupCut { group, keys, print, .. } => (group, keys, print),
                _ => unreachable!("only key groups are reported together"),
            });
            history.group_cuts.push(GroupCuts { checkpoint, first, groups: groups.collect() });
        }
    }

    /// Records any other observation about a task.
    pub fn on_observation(&mut self, event: &Witness) {
        match event.observation {
            Observation::Ended { .. } => self.on_ends(&[event.observation], 0),
            Observation::Answered { task, generation, word } => {
                let Some(history) = self.current_mut(task, generation) else { return };
                if let Some(entry) = history.entries.last_mut() {
                    entry.nondet_count = entry.nondet_count.saturating_add(1);
                    history.nondet_values.push(word);
                }
            }
            Observation::Cut { task, generation, checkpoint } => {
                let Some(history) = self.current_mut(task, generation) else { return };
                let (entries, nondet_values) = (history.entries.end(), history.nondet_values.end());
                history.cuts.push(CutPosition {
                    checkpoint,
                    entries,
                    nondet_values,
                    witness: *event,
                });
            }
            Observation::Position { task, generation, checkpoint, .. }
            | Observation::InFlight { task, generation, checkpoint, .. } => {
                self.has_channel_state |= matches!(event.observation, Observation::InFlight { .. });
                let Some(history) = self.current_mut(task, generation) else { return };
                history.snapshot_events.push((*event, checkpoint));
            }
            Observation::Restored { task, generation, attempt, .. } => {
                let Some(history) = self.current_mut(task, generation) else { return };
                *history = TaskHistory {
                    node: event.node,
                    attempt: Some(attempt),
                    ..TaskHistory::default()
                };
            }
            Observation::CheckpointAcked { checkpoint, task, .. } => {
                let Some(history) = self.tasks.get_mut(usize::from(task.0)) else { return };
                history.snapshot_events.push((*event, checkpoint));
            }
            Observation::Queried { task, generation, hash, key, row, .. }
            | Observation::RowSaved { task, generation, hash, key, row } => {
                let Some(history) = self.current_mut(task, generation) else { return };
                let entries = history.entries.end();
                history.reads.push(StateRead { entries, hash, key, row, witness: *event });
            }
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.tasks.iter_mut().for_each(|task| task.drop_checkpoints(|id| id == checkpoint));
            }
            _ => {}
        }
    }

    /// Drops the executions, reads and snapshots that a completed checkpoint covers.
    pub fn drop_covered(&mut self, checkpoint: CheckpointId) {
        for task in &mut self.tasks {
            if let Some(cut) = task.cut(checkpoint) {
                task.entries.drop_to(cut.entries);
                task.nondet_values.drop_to(cut.nondet_values);
                task.reads.retain(|read| read.entries > cut.entries);
            }
            task.drop_checkpoints(|id| id <= checkpoint);
        }
    }

    /// Rebuilds the observation that reported an execution.
    pub fn witness(&self, task: TaskId, entry: &ExecutionEntry) -> Witness {
        let observation = Observation::Executed {
            task,
            from: entry.from,
            generation: self.generation,
            root: entry.root,
            child: entry.child,
            group: entry.group(),
        };
        Witness { at: entry.at, node: self.tasks[usize::from(task.0)].node, observation }
    }
    /// Returns the observation of a task's snapshot.
    pub fn cut_witness(&self, task: TaskId, checkpoint: CheckpointId) -> Option<Witness> {
        Some(self.task(task)?.cut(checkpoint)?.witness)
    }
}
