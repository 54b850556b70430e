//! Assignments of tasks to workers, and load reports of workers.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::codec::Sink;
use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::{Attempt, Generation, TaskId};
use stormglass_sim::node::{Lane, NodeId};
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::time::Span;

/// Placement of all tasks on workers for one generation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Assignment {
    /// The generation that this assignment starts.
    pub generation: Generation,
    /// Execution attempt of all tasks in this generation.
    pub attempt: Attempt,
    /// Version of the placement goal (the requested workers and executors) that the assignment was
    /// made for.
    pub goal_version: u32,
    /// Assigned workers, each with its incarnation.
    pub workers: Vec<(NodeId, u32)>,
    /// The worker of each task; the first entry is that of task 1.
    pub tasks: Vec<NodeId>,
    /// The executor of each task, named by its first task: tasks of one executor share a thread.
    pub executors: Vec<TaskId>,
}

impl Assignment {
    /// Returns the worker thread that runs a task's executor.
    pub fn lane_of(&self, task: TaskId) -> Lane {
        Lane(self.executors[task.index()].0)
    }
    /// Returns the worker that runs a task.
    pub fn worker_of(&self, task: TaskId) -> NodeId {
        self.tasks[task.index()]
    }
    /// The tasks of a worker, ascending.
    pub fn tasks_of(&self, worker: NodeId) -> impl Iterator<Item = TaskId> {
        let numbered = (1..).map(TaskId).zip(&self.tasks);
        numbered.filter(move |(_, node)| **node == worker).map(|(task, _)| task)
    }

    /// Returns the workers that hold the `copies` copies of a task: its own worker, then the next
    /// ones in `workers`, preferring other machines.
    pub fn holders(&self, task: TaskId, copies: u16) -> impl Iterator<Item = NodeId> {
        let primary = self.worker_of(task);
        let index = self.workers.iter().position(|(node, _)| *node == primary).unwrap_or_default();
        let following = self.workers.iter().cycle().skip(index).take(self.workers.len());
        let mut holders: Vec<NodeId> = following.map(|(node, _)| *node).collect();
        // Move the other workers of the primary's machine to the end.
        holders.cold_sort_by_key(|node| *node != primary && node.machine == primary.machine);
        holders.into_iter().take(copies.into())
    }

    /// Returns the tasks of which a worker holds a copy, in ascending order.
    pub fn copies_at(&self, worker: NodeId, copies: u16) -> Vec<TaskId> {
        if copies == 1 {
            return self.tasks_of(worker).collect();
        }
        let tasks = (1..=self.tasks.len() as u16).map(TaskId);
        tasks.filter(|task| self.holders(*task, copies).any(|holder| holder == worker)).collect()
    }
}

/// Tasks that continue through a restart, each with the generation that deployed it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SparedTasks(Option<Arc<SortedMap<TaskId, Generation>>>);

impl SparedTasks {
    /// Returns the generation under which a task keeps running, or `None` if it is not spared.
    pub fn get(&self, task: TaskId) -> Option<Generation> {
        self.0.as_ref()?.get(&task).copied()
    }

    /// Whether no task is spared, so that the whole job restarts.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns each spared task with its generation, in task order.
    pub fn iter(&self) -> impl Iterator<Item = (TaskId, Generation)> {
        self.0.iter().flat_map(|map| map.iter()).map(|(task, since)| (*task, *since))
    }
}

impl FromIterator<(TaskId, Generation)> for SparedTasks {
    fn from_iter<I: IntoIterator<Item = (TaskId, Generation)>>(tasks: I) -> Self {
        let tasks = SortedMap::from_iter(tasks);
        SparedTasks((!tasks.is_empty()).then(|| Arc::new(tasks)))
    }
}

/// No length is written, so this must be the last field of a message.
impl Encode for SparedTasks {
    fn put(&self, to: &mut impl Sink) {
        self.iter().for_each(|task| task.put(to));
    }
}

/// Load of a worker's tasks since its previous report.
#[derive(Clone, PartialEq, Eq, Debug, Encode)]
pub struct LoadReport {
    /// Generation in which the load was measured.
    pub generation: Generation,
    /// Sequence number of the worker's report within the generation.
    pub number: u32,
    /// Time that the report covers.
    pub duration: Span,
    /// Load of each of the worker's tasks.
    pub tasks: Vec<TaskLoad>,
}

/// Load of one task since its worker's previous report.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct TaskLoad {
    /// The measured task.
    pub task: TaskId,
    /// Number of tuples executed; for a source, number of records read.
    pub executed: u64,
    /// CPU time that the task used.
    pub cpu: Span,
}
