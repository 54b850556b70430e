//! Tracks the generations of the job, from a failure until the next generation runs.
//!
//! A *generation* is one assignment of tasks to workers, which the coordinator *grants*. A *spared*
//! task keeps running through a partial failover, and so keeps its older generation.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_api::topology::Topology;
use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Phase;
use stormglass_reference::spared::SparedHistory;
use stormglass_sim::fault::{Fault, Links};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::Instant;

use crate::outcome::recording::GenerationHistory;

/// State of the newest generation, and the history of all generations.
#[derive(Clone, Debug)]
pub(crate) struct GenerationTracker {
    pub(crate) generation: Generation,
    /// All generations, the newest last.
    pub(crate) history: Vec<GenerationHistory>,
    pub(crate) spared: SparedHistory,
    state: JobState,
    /// Reason for the newest generation.
    cause: GenerationCause,
    /// The worker of each task, as last assigned.
    workers: Vec<Option<NodeId>>,
    /// By task: whether it has restored its state in this generation.
    restored: Vec<bool>,
    last_restored: Option<TaskId>,
    /// Time until which faults keep a worker of this generation silent.
    silenced_until: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum JobState {
    /// The tasks of the newest generation are being deployed.
    Starting,
    Running,
    /// The generation must be replaced. `ran` is whether it had reached `Running`.
    Failed {
        ran: bool,
    },
    /// The generation has failed, and the job waits for its restart delay.
    Delayed,
    Ended,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum GenerationCause {
    First,
    Failure,
    Planned,
}

impl GenerationTracker {
    pub(crate) fn new(topology: &Topology) -> GenerationTracker {
        let tasks = usize::from(topology.tasks());
        GenerationTracker {
            generation: Generation(0),
            history: Vec::new(),
            spared: SparedHistory::default(),
            state: JobState::Starting,
            cause: GenerationCause::First,
            workers: vec![None; tasks],
            restored: vec![false; tasks],
            last_restored: None,
            silenced_until: Instant::ZERO,
        }
    }

    pub(crate) fn on_observation(&mut self, now: Instant, observation: &Observation) {
        match *observation {
            Observation::Granted { generation, restore, .. } => {
                self.cause = match self.state {
                    JobState::Failed { .. } | JobState::Delayed => GenerationCause::Failure,
                    _ if self.generation == Generation(0) => GenerationCause::First,
                    // The previous generation neither failed nor ran, so its cause still applies.
                    JobState::Starting => self.cause,
                    _ => GenerationCause::Planned,
                };
                (self.generation, self.state) = (generation, JobState::Starting);
                self.restored.fill(false);
                self.spared.tasks(generation).for_each(|task| self.restored[task.index()] = true);
                self.last_restored = None;
                self.silenced_until = Instant::ZERO;
                let running = None;
                let tasks = Vec::new();
                let entry = GenerationHistory { generation, granted: now, running, restore, tasks };
                self.history.push(entry);
            }
            Observation::Spared { .. } => self.spared.on_observation(observation),
            Observation::Assigned { generation, task, node } => {
                let last = self.history.last_mut().filter(|last| last.generation == generation);
                if let Some(last) = last {
                    last.tasks.push((task, node));
                }
                self.workers[task.index()] = Some(node);
            }
            Observation::Restored { task, generation, .. } if generation == self.generation => {
                self.restored[task.index()] = true;
                self.last_restored = Some(task);
            }
            Observation::Running { generation } => {
                if generation == self.generation {
                    self.state = JobState::Running;
                }
                if let Some(entry) =
                    self.history.iter_mut().rfind(|entry| entry.generation == generation)
                {
                    entry.running.get_or_insert(now);
                }
            }
            Observation::Suspected { .. } | Observation::JobFailed { .. } => {
                let ran = match self.state {
                    JobState::Failed { ran } => ran,
                    state => state == JobState::Running,
                };
                let is_over = matches!(self.state, JobState::Ended | JobState::Delayed);
                if !is_over && self.generation > Generation(0) {
                    self.state = JobState::Failed { ran };
                }
            }
            // A new leader does not inherit suspicions; it detects failures itself.
            Observation::Leads { .. } => {
                if let JobState::Failed { ran } = self.state {
                    self.state = if ran { JobState::Running } else { JobState::Starting };
                }
            }
            Observation::FailureCounted { delay: Some(_), .. } => self.state = JobState::Delayed,
            Observation::FailureCounted { delay: None, .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.state = JobState::Ended,
            _ => {}
        }
    }

    /// Records for how long a fault silences a worker that has tasks. Until then, or until the
    /// failure is detected, the job is in the phase `Detection`.
    pub(crate) fn on_fault(&mut self, now: Instant, fault: &Fault) {
        let (node, machine, until) = match fault {
            Fault::Crash { node } => (Some(*node), node.machine, Instant::FAR),
            Fault::Pause { node, duration } => (Some(*node), node.machine, now + *duration),
            Fault::CrashMachine { machine } => (None, *machine, Instant::FAR),
            // The machine is isolated from all others.
            Fault::Cut {
                links: Links::Of(machine) | Links::From(machine) | Links::To(machine),
                duration,
            } => (None, *machine, now + *duration),
            _ => return,
        };
        let mut workers = self.workers.iter().flatten().filter(|worker| worker.machine == machine);
        if workers.any(|worker| node.is_none_or(|node| node == *worker)) {
            self.silenced_until = self.silenced_until.max(until);
        }
    }

    /// Returns the recovery phase. Replay and catch-up are reported as `Running`.
    pub(crate) fn phase(&self, now: Instant) -> Phase {
        match (self.state, self.cause) {
            (JobState::Ended, _) => Phase::JobEnded,
            (JobState::Failed { .. } | JobState::Delayed, _) => Phase::Rescheduling,
            (JobState::Starting, GenerationCause::First) => Phase::Deployment,
            (JobState::Starting, GenerationCause::Failure) => Phase::Restore,
            (JobState::Starting, GenerationCause::Planned) => Phase::Rescale,
            (JobState::Running, _) if now < self.silenced_until => Phase::Detection,
            (JobState::Running, _) => Phase::Running,
        }
    }

    /// Whether an observation of a task in `generation` is from its newest attempt.
    #[inline]
    pub(crate) fn is_current(&self, task: TaskId, generation: Generation) -> bool {
        generation == self.generation
            || generation == self.spared.generation_of(task, self.generation)
    }

    /// Whether a report is from the newest attempt of a task, and from no further copy of it.
    #[inline]
    pub(crate) fn is_assigned(&self, task: TaskId, generation: Generation, node: NodeId) -> bool {
        self.is_current(task, generation) && self.worker(task) == Some(node)
    }

    /// Returns the worker to which a task was last assigned.
    pub(crate) fn worker(&self, task: TaskId) -> Option<NodeId> {
        self.workers[task.index()]
    }

    /// While a generation starts, returns a task that has not restored its state, or else the task
    /// that restored last.
    pub(crate) fn restoring_task(&self) -> Option<TaskId> {
        if self.state != JobState::Starting || self.generation == Generation(0) {
            return None;
        }
        let missing = (1..).map(TaskId).zip(&self.restored).find(|(_, restored)| !**restored);
        missing.map(|(task, _)| task).or(self.last_restored)
    }
}
