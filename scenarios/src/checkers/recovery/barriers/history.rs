//! What the tasks of the newest generation did since the last completed checkpoint.
//!
//! This is the checkers' whole memory of the flow: one flat entry an execution, dropped as soon as
//! a checkpoint covers it or a newer generation takes over. What older generations still do is not
//! recorded: none of it may ever count.

use stormglass_engine::model::ids::{
    Attempt, CheckpointId, Child, Generation, KeyGroup, Root, TaskId,
};
use stormglass_engine::observation::Observation;
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use super::chunks::Chunks;
use crate::checkers::finding::{TupleId, Witness};

/// No key group.
const NO_GROUP: u16 = u16::MAX;

/// One execution. 32 bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    /// The record at the root.
    pub(crate) root: Root,
    at: Instant,
    /// The input's place below the root.
    pub(crate) child: Child,
    /// Who sent the input.
    pub(crate) from: TaskId,
    group: u16,
    /// How many answers about time and chance it was given.
    pub(crate) answers: u16,
    /// The streams on which the tree ended here, as bits.
    pub(crate) ended: u16,
}

impl Entry {
    /// The input that was executed.
    pub(crate) fn tuple(&self) -> TupleId {
        TupleId { root: self.root, child: self.child }
    }
    /// The key group that was updated.
    pub(crate) fn group(&self) -> Option<KeyGroup> {
        (self.group != NO_GROUP).then_some(KeyGroup(self.group))
    }
}

/// Where a task cut its history for a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    checkpoint: CheckpointId,
    /// Position in the entries.
    pub(crate) entries: u64,
    /// Position in the answers.
    pub(crate) answers: u64,
    /// The cut as it was observed.
    seen: Witness,
}

/// A look at one key that a task was asked for, or whose row it has saved.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Look {
    /// Position in the entries: those before it are in.
    pub(crate) entries: u64,
    /// The hash of the key.
    pub(crate) hash: i32,
    /// Fingerprint of the key.
    pub(crate) key: u64,
    /// Fingerprint of the row that the task gave.
    pub(crate) row: u64,
    /// The answer as it was observed.
    pub(crate) seen: Witness,
}

/// What a task's part of a checkpoint holds of one channel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InFlight {
    /// Who sent it.
    pub(crate) from: TaskId,
    /// Who will receive it.
    pub(crate) to: TaskId,
    /// Number of tuples.
    pub(crate) tuples: u32,
    /// Fingerprint of their names, in order.
    pub(crate) print: u64,
    /// The report as it was observed.
    pub(crate) seen: Witness,
}

/// The history of one task in the newest generation.
#[derive(Clone, Debug)]
pub(crate) struct TaskHistory {
    /// Where it runs.
    pub(crate) node: NodeId,
    /// The attempt that was restored; none before that.
    pub(crate) attempt: Option<Attempt>,
    /// Executions not yet covered by a completed checkpoint.
    pub(crate) entries: Chunks<Entry>,
    /// Whether the tree of any execution has ended here.
    pub(crate) has_ends: bool,
    /// Answers to them.
    pub(crate) answers: Chunks<u64>,
    marks: Vec<Mark>,
    /// What is in its parts of checkpoints, as it was observed, and who acknowledged them.
    parts: Vec<(Witness, CheckpointId)>,
    looks: Vec<Look>,
}

impl Default for TaskHistory {
    fn default() -> Self {
        TaskHistory {
            node: NodeId::new(0, 0),
            attempt: None,
            entries: Chunks::default(),
            has_ends: false,
            answers: Chunks::default(),
            marks: Vec::new(),
            parts: Vec::new(),
            looks: Vec::new(),
        }
    }
}

impl TaskHistory {
    /// Its cut for a checkpoint.
    pub(crate) fn mark(&self, checkpoint: CheckpointId) -> Option<Mark> {
        self.marks.iter().find(|mark| mark.checkpoint == checkpoint).copied()
    }
    /// What was reported of its part of a checkpoint.
    pub(crate) fn part(&self, checkpoint: CheckpointId) -> impl Iterator<Item = &Witness> {
        self.parts.iter().filter(move |(_, id)| *id == checkpoint).map(|(seen, _)| seen)
    }
    /// The next records that its cut holds, of each partition that it reads.
    pub(crate) fn positions(&self, checkpoint: CheckpointId) -> impl Iterator<Item = Root> {
        self.part(checkpoint).filter_map(|seen| match seen.what {
            Observation::Position { next, .. } => Some(next),
            _ => None,
        })
    }
    /// The looks at its state up to a position, in order.
    pub(crate) fn looks(&self, entries: u64) -> impl Iterator<Item = &Look> {
        self.looks.iter().filter(move |look| look.entries <= entries)
    }
    /// What its part of a checkpoint holds of channels.
    pub(crate) fn in_flight(&self, of: CheckpointId) -> impl Iterator<Item = InFlight> {
        self.part(of).filter_map(|seen| match seen.what {
            Observation::InFlight { from, to, tuples, print, .. } => {
                Some(InFlight { from, to, tuples, print, seen: *seen })
            }
            _ => None,
        })
    }
    /// Whether it executed nothing before its cut, and its part holds nothing of channels.
    fn rested(&self, checkpoint: CheckpointId) -> bool {
        let start = self.entries.start();
        self.mark(checkpoint).is_none_or(|mark| mark.entries == start)
            && self.looks.is_empty()
            && self.in_flight(checkpoint).next().is_none()
    }
    /// Whether the coordinator has the acknowledgement of this very attempt.
    pub(crate) fn has_acked(&self, checkpoint: CheckpointId) -> bool {
        self.part(checkpoint).any(|seen| match seen.what {
            Observation::CheckpointAcked { attempt, .. } => Some(attempt) == self.attempt,
            _ => false,
        })
    }

    fn forget(&mut self, mut covered: impl FnMut(CheckpointId) -> bool) {
        self.marks.retain(|mark| !covered(mark.checkpoint));
        self.parts.retain(|(_, id)| !covered(*id));
    }
}

/// The histories of all tasks in the newest generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    generation: Generation,
    tasks: Vec<TaskHistory>,
}

impl History {
    /// Nothing yet, for tasks `1..=tasks`.
    pub(crate) fn new(tasks: u16) -> Self {
        let tasks = vec![TaskHistory::default(); usize::from(tasks) + 1];
        History { generation: Generation(0), tasks }
    }
    /// The newest generation.
    pub(crate) fn generation(&self) -> Generation {
        self.generation
    }
    /// Whether no task did anything between the last completed checkpoint and this one.
    pub(crate) fn rested(&self, checkpoint: CheckpointId) -> bool {
        self.tasks.iter().all(|task| task.rested(checkpoint))
    }
    /// The history of a task; none if there is no such task.
    pub(crate) fn task(&self, task: TaskId) -> Option<&TaskHistory> {
        self.tasks.get(usize::from(task.0)).filter(|_| task != TaskId::BROKER)
    }

    #[inline]
    fn live(&mut self, task: TaskId, generation: Generation) -> Option<&mut TaskHistory> {
        if generation != self.generation {
            return None;
        }
        self.tasks.get_mut(usize::from(task.0))
    }

    /// A new generation: what the old one did since the last completed checkpoint never was.
    pub(crate) fn granted(&mut self, generation: Generation) {
        self.generation = generation;
        self.tasks.iter_mut().for_each(|task| *task = TaskHistory::default());
    }

    /// Records executions of one task. False if it was not restored before.
    #[inline]
    pub(crate) fn executed(&mut self, at: Instant, all: &[Observation]) -> bool {
        let Some(&Observation::Executed { task, generation, .. }) = all.first() else {
            return true;
        };
        let Some(history) = self.live(task, generation) else { return true };
        history.entries.extend(all, |one| {
            let Observation::Executed { from, root, child, group, .. } = *one else {
                unreachable!("these are executions")
            };
            let group = group.map_or(NO_GROUP, |group| group.0);
            Entry { root, at, child, from, group, answers: 0, ended: 0 }
        });
        history.attempt.is_some()
    }

    /// Records the state in one task's part of a checkpoint.
    pub(crate) fn cut(&mut self, (at, node): (Instant, NodeId), all: &[Observation]) {
        if let Some(
            &Observation::GroupCut { task, generation, checkpoint, .. }
            | &Observation::OperatorCut { task, generation, checkpoint, .. },
        ) = all.first()
            && let Some(history) = self.live(task, generation)
        {
            history.parts.extend(all.iter().map(|&what| (Witness { at, node, what }, checkpoint)));
        }
    }

    /// Records everything else that a task does.
    pub(crate) fn observed(&mut self, seen: &Witness) {
        match seen.what {
            Observation::Ended { task, generation, root, unused } => {
                let Some(history) = self.live(task, generation) else { return };
                if let Some(entry) = history.entries.last_mut().filter(|e| e.root == root) {
                    entry.ended = unused;
                    history.has_ends = true;
                }
            }
            Observation::Answered { task, generation, word } => {
                let Some(history) = self.live(task, generation) else { return };
                if let Some(entry) = history.entries.last_mut() {
                    entry.answers = entry.answers.saturating_add(1);
                    history.answers.push(word);
                }
            }
            Observation::Cut { task, generation, checkpoint } => {
                let Some(history) = self.live(task, generation) else { return };
                let (entries, answers) = (history.entries.end(), history.answers.end());
                history.marks.push(Mark { checkpoint, entries, answers, seen: *seen });
            }
            Observation::Position { task, generation, checkpoint, .. }
            | Observation::InFlight { task, generation, checkpoint, .. } => {
                let Some(history) = self.live(task, generation) else { return };
                history.parts.push((*seen, checkpoint));
            }
            Observation::Restored { task, generation, attempt, .. } => {
                let Some(history) = self.live(task, generation) else { return };
                *history = TaskHistory {
                    node: seen.node,
                    attempt: Some(attempt),
                    ..TaskHistory::default()
                };
            }
            Observation::CheckpointAcked { checkpoint, task, .. } => {
                let Some(history) = self.tasks.get_mut(usize::from(task.0)) else { return };
                history.parts.push((*seen, checkpoint));
            }
            Observation::Queried { task, generation, hash, key, row, .. }
            | Observation::RowSaved { task, generation, hash, key, row } => {
                let Some(history) = self.live(task, generation) else { return };
                let entries = history.entries.end();
                history.looks.push(Look { entries, hash, key, row, seen: *seen });
            }
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.tasks.iter_mut().for_each(|task| task.forget(|id| id == checkpoint));
            }
            _ => {}
        }
    }

    /// A completed checkpoint covers what came before its cuts: forget it.
    pub(crate) fn covered(&mut self, checkpoint: CheckpointId) {
        for task in &mut self.tasks {
            if let Some(mark) = task.mark(checkpoint) {
                task.entries.drop_to(mark.entries);
                task.answers.drop_to(mark.answers);
                task.looks.retain(|look| look.entries > mark.entries);
            }
            task.forget(|id| id <= checkpoint);
        }
    }

    /// An execution as it was observed.
    pub(crate) fn witness(&self, task: TaskId, entry: &Entry) -> Witness {
        let what = Observation::Executed {
            task,
            from: entry.from,
            generation: self.generation,
            root: entry.root,
            child: entry.child,
            group: entry.group(),
        };
        Witness { at: entry.at, node: self.tasks[usize::from(task.0)].node, what }
    }
    /// A task's cut as it was observed.
    pub(crate) fn cut_witness(&self, task: TaskId, checkpoint: CheckpointId) -> Option<Witness> {
        Some(self.task(task)?.mark(checkpoint)?.seen)
    }
}
