//! Invariants of a task between two events.
//!
//! A task is *settled* if all work that it could do is done, requested or scheduled. This is
//! asserted because the next batch or a timeout would mask most missed work, so the job's results
//! would not reveal it.

use super::Task;
use crate::task::links::{Env, TaskResult};
use crate::task::runtime::Role;
use crate::worker::bugs;

/// The gap between two checks grows by one event per this number of events handled.
const EVENTS_PER_GAP: u64 = 128;
/// A check visits each channel, so the gap also grows by one event per this number of tasks.
const TASKS_PER_GAP: u16 = 32;

/// Selects the events after which a task is checked: most of a short run, and few of a long one.
#[derive(Clone, Debug, Default)]
pub(super) struct CheckSchedule {
    events: u64,
    next_check: u64,
    /// Whether a handler has failed midway. The worker still receives events until it has exited.
    has_failed: bool,
}

impl Task {
    /// Runs the handler of an event, which must leave the task settled.
    #[inline]
    pub(crate) fn handle(
        &mut self,
        handler: impl FnOnce(&mut Task, &mut Env) -> TaskResult,
        env: &mut Env,
    ) -> TaskResult {
        handler(self, env).inspect_err(|_| self.checks.has_failed = true)?;
        let CheckSchedule { events, next_check, .. } = &mut self.checks;
        *events += 1;
        if *events > *next_check {
            let gap_for_tasks = u64::from(env.cluster.topology.tasks() / TASKS_PER_GAP);
            *next_check = *events + *events / EVENTS_PER_GAP + gap_for_tasks;
            self.assert_settled(env);
        }
        Ok(())
    }

    #[inline(never)]
    pub(crate) fn assert_settled(&mut self, env: &Env) {
        if self.checks.has_failed {
            return;
        }
        self.runtime.assert_settled(env);
        if env.is_running && self.runtime.is_ready() {
            self.assert_work_is_scheduled(env);
        }
    }

    /// Asserts that a task with work to do has a timer or a wake-up pending.
    fn assert_work_is_scheduled(&mut self, env: &Env) {
        let runtime = &mut self.runtime;
        if let Role::Bolt(bolt) = &mut runtime.role {
            bolt.assert_timer_is_armed(runtime.id, env);
        }
        if self.is_wake_pending || env.cx.bug_is_on(bugs::INPUT_UNNOTICED) {
            return;
        }
        assert!(!runtime.outbox.is_firing(), "a task that fires timers is woken");
        assert!(runtime.due_barrier(env).is_none(), "a task with an overtaking barrier is woken");
        let can_execute = match &runtime.role {
            Role::Source(_) => false,
            Role::Bolt(bolt) => bolt.has_ready_batch() && !runtime.outbox.is_stalled(),
            Role::Sink(sink) => sink.inputs.has_next() && sink.has_room(),
        };
        assert!(
            !(can_execute && self.recovery.may_execute()),
            "a task that can execute a batch is woken"
        );
    }
}
