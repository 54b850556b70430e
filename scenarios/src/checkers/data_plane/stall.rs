//! Verifies, for the tasks of a running generation: that each one executes something while it has
//! input, room for what it makes of it, and a thread with nothing else to do, unless it waits for
//! barriers or a fault is in its way; that some do while others wait for credit and no fault is
//! active, as soon as broken connections have timed out (`no-stall`).
//!
//! Does not verify: how fast; that a source which waits for slower ones reads on.

use stormglass_engine::model::ids::{CheckpointId, TaskId};
use stormglass_engine::observation::{CheckpointStep, Observation};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::checkers::checker::{Checker, Conditions, Findings, Look, Seen};
use crate::checkers::finding::{ClusterFinding, Invariant, Subject, Witness};

/// Longest time without any work after broken connections have timed out, besides what a task does
/// at once.
const PATIENCE: Span = Span::secs(2);
/// The same of a task that has input, for which it needs no connection.
const TASK_PATIENCE: Span = Span::secs(1);

/// Whether the job runs, and when it did something last.
#[derive(Clone, Debug)]
pub(crate) struct Stall {
    /// How long a task may do nothing, and how long all of them.
    task_patience: Span,
    patience: Span,
    /// Tasks that could work at the last look: what each had executed, and since when.
    free: SortedMap<TaskId, (u64, Instant)>,
    /// Tasks that wait for barriers of a checkpoint.
    aligning: SortedMap<TaskId, CheckpointId>,
    running: Option<Witness>,
    executed: (u64, Instant),
}

impl Checker for Stall {
    const INVARIANTS: &[Invariant] = &[Invariant::NoStall];

    fn new(run: &Conditions) -> Self {
        // What a task does at once may take it long.
        let components = run.dataflow.topology.components().iter();
        let cpu = components.map(|component| component.cpu).max().unwrap_or(Span::ZERO);
        let pause = run.scenario.topology.snapshot_cpu.values().copied().max();
        let flow = &run.scenario.flow;
        let work = cpu * u64::from(flow.batch.max(flow.fetch)) + pause.unwrap_or(Span::ZERO);
        Stall {
            task_patience: TASK_PATIENCE + work * 2,
            patience: run.scenario.network.patience + PATIENCE + work * 2,
            free: SortedMap::new(),
            aligning: SortedMap::new(),
            running: None,
            executed: (0, Instant::ZERO),
        }
    }

    fn observed(&mut self, seen: &mut Seen<'_>) {
        match seen.what {
            Observation::Running { .. } => {
                self.running = Some(**seen);
                self.aligning.clear();
            }
            Observation::Suspected { .. }
            | Observation::Granted { .. }
            | Observation::JobFailed { .. }
            | Observation::FailureCounted { .. }
            | Observation::Stopped { .. }
            | Observation::Killed { .. } => self.running = None,
            Observation::Stepped { step: CheckpointStep::Aligning, task, checkpoint, .. } => {
                self.aligning.insert(task, checkpoint);
            }
            Observation::Cut { task, .. } => _ = self.aligning.remove(&task),
            Observation::CheckpointAborted { checkpoint, .. } => {
                self.aligning.retain(|_, of| *of != checkpoint);
            }
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.aligning.retain(|_, of| *of > checkpoint);
            }
            _ => {}
        }
    }

    fn looked(&mut self, look: &Look<'_>, findings: &mut Findings) {
        if look.executed != self.executed.0 || look.stalled == 0 {
            self.executed = (look.executed, look.now);
        }
        let Some(running) = self.running else { return };
        self.look_at_tasks(running, look, findings);
        let since = self.executed.1.max(running.at).max(look.all_calm_since);
        let waited = look.now.since(since);
        if waited > self.patience {
            let what = ClusterFinding::NothingExecuted { tasks: look.stalled, waited };
            findings.report(Subject::Cluster, what.of(running.node), [running]);
        }
    }
}

impl Stall {
    /// Looks at each task that could work.
    fn look_at_tasks(&mut self, running: Witness, look: &Look<'_>, findings: &mut Findings) {
        let before = std::mem::take(&mut self.free);
        for free in look.free.iter().filter(|free| !self.aligning.contains_key(&free.task)) {
            let same = before.get(&free.task).filter(|(executed, _)| *executed == free.executed);
            let since = same.map_or(look.now, |(_, since)| *since);
            self.free.insert(free.task, (free.executed, since));
            let waited = look.now.since(since.max(running.at).max(free.calm_since));
            if waited >= self.task_patience {
                let what = ClusterFinding::TaskIdle { task: free.task, waited };
                findings.report(Subject::Cluster, what.of(free.node), [running]);
            }
        }
    }
}
