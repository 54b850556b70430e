//! The checkpoint spout: drives Storm's three-phase commit of stateful bolts.
//!
//! Follows `CheckpointSpout` and `CheckPointState` of Storm 2.8. The state, (txid, phase), is
//! persisted before each step is emitted. The spout starts in recovery, and returns to it whenever
//! a step fails:
//!
//! | state | normal | recovering | once acked, normal | recovering |
//! |---|---|---|---|---|
//! | preparing n | prepare | rollback | committing n | committed n-1 |
//! | committing n | commit | commit | committed n | committed n |
//! | committed n | when due: preparing n+1 | init-state | - | recovery is over |
//!
//! Each emission of a step has its own number, so a late reply to an abandoned emission is ignored.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::TaskId;
use stormglass_cluster::model::files::SnapshotHandle;
use stormglass_cluster::model::state_transaction::{CheckpointAction, TransactionPhase, TxState};
use stormglass_cluster::quiet::TimerRole;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};

/// State machine of the checkpoint spout, for one coordinator term and one generation.
#[derive(Clone, Debug)]
pub struct CheckpointSpout {
    pub(super) recovering: bool,
    step: StepState,
    emissions: u32,
    /// Time at which the last transaction or the generation started.
    last_start: Instant,
    /// Whether the next transaction is due immediately.
    is_requested: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum StepState {
    Idle,
    /// A transaction state is being replicated.
    Persisting,
    /// The step was emitted, and the tasks in `missing` have not replied.
    Emitted {
        emission: u32,
        missing: SortedSet<TaskId>,
        parts: Vec<Arc<SnapshotHandle>>,
    },
    /// All tasks have replied. Holds the snapshots that they prepared.
    Acked(Vec<Arc<SnapshotHandle>>),
}

/// Next action of the checkpoint spout.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SpoutDecision {
    /// Wait for the step in progress.
    Wait,
    /// Nothing is due before this instant.
    WaitUntil(Instant),
    /// Persist this state, with the snapshots that the tasks have prepared.
    Persist(TxState, Vec<Arc<SnapshotHandle>>),
    /// Emit a checkpoint tuple with this action.
    Emit(CheckpointAction),
}

impl CheckpointSpout {
    /// Creates a spout that starts in recovery.
    pub const fn new(now: Instant) -> Self {
        CheckpointSpout {
            recovering: true,
            step: StepState::Idle,
            emissions: 0,
            last_start: now,
            is_requested: false,
        }
    }

    /// Resets the spout for a new generation. Emission numbers continue, so that old timers match
    /// no new emission.
    pub fn reopen(&mut self, now: Instant) {
        *self = CheckpointSpout { emissions: self.emissions, ..CheckpointSpout::new(now) };
    }

    /// Makes the next transaction due immediately.
    pub fn request_immediate(&mut self) {
        self.is_requested = true;
    }

    pub(super) fn last_emission(&self) -> u32 {
        self.emissions
    }

    pub(super) fn is_idle(&self) -> bool {
        self.step == StepState::Idle && !self.recovering && !self.is_requested
    }

    pub(super) fn timer_role(&self, period: Span) -> TimerRole {
        TimerRole::Checkpoint { due: self.last_start + period, period }
    }

    pub(super) fn delay(&mut self, delay: Span) {
        self.last_start += delay;
    }

    /// Returns the next action, given the persisted transaction state.
    pub fn decide(&mut self, state: TxState, now: Instant, interval: Span) -> SpoutDecision {
        if let StepState::Acked(parts) = &mut self.step {
            // If the state does not change, the acked step was init-state, which ends recovery.
            let next = if self.recovering { state.recovered() } else { state.next() };
            let parts = core::mem::take(parts);
            if next != state {
                self.step = StepState::Persisting;
                return SpoutDecision::Persist(next, parts);
            }
            (self.recovering, self.step) = (false, StepState::Idle);
        }
        if self.step != StepState::Idle {
            return SpoutDecision::Wait;
        }
        if self.recovering || state.phase != TransactionPhase::Committed {
            return SpoutDecision::Emit(state.action(self.recovering));
        }
        let due = self.last_start + interval;
        if now < due && !self.is_requested {
            return SpoutDecision::WaitUntil(due);
        }
        (self.last_start, self.is_requested, self.step) = (now, false, StepState::Persisting);
        SpoutDecision::Persist(state.next(), Vec::new())
    }

    /// Records that the requested state is persisted.
    ///
    /// # Panics
    /// If no state was being persisted.
    pub fn on_persisted(&mut self) {
        assert!(self.step == StepState::Persisting, "only a requested state is persisted");
        self.step = StepState::Idle;
    }

    /// Records that a step is emitted to these tasks. Returns the emission's number.
    ///
    /// # Panics
    /// If another step is in progress.
    pub fn emit(&mut self, to: SortedSet<TaskId>) -> u32 {
        assert!(self.step == StepState::Idle, "one step is emitted at a time");
        self.emissions += 1;
        let parts = Vec::new();
        self.step = match to.is_empty() {
            true => StepState::Acked(parts),
            false => StepState::Emitted { emission: self.emissions, missing: to, parts },
        };
        self.emissions
    }

    /// Records a task's ack of an emission. Returns true if it was the last missing one.
    pub fn ack(&mut self, number: u32, task: TaskId) -> bool {
        self.record_reply(Some(number), task, None)
    }

    /// Records that a task's snapshot for the transaction in `state` is durable. Returns true if it
    /// was the last missing one.
    pub fn on_prepared(&mut self, state: TxState, part: Arc<SnapshotHandle>) -> bool {
        let awaited = state.action(self.recovering) == CheckpointAction::Prepare;
        awaited && self.record_reply(None, part.task, Some(part))
    }

    /// Whether some, but not all, tasks have prepared their snapshots.
    pub(crate) fn is_partly_prepared(&self) -> bool {
        matches!(&self.step, StepState::Emitted { parts, .. } if !parts.is_empty())
    }

    /// Treats the current step as acked by all tasks.
    pub(crate) fn force_acked(&mut self) {
        if let StepState::Emitted { parts, .. } = &mut self.step {
            self.step = StepState::Acked(core::mem::take(parts));
        }
    }

    /// Records a task's reply, unless it is a duplicate or `number` is not the current emission.
    /// Returns true if it was the last missing one.
    fn record_reply(
        &mut self,
        number: Option<u32>,
        task: TaskId,
        part: Option<Arc<SnapshotHandle>>,
    ) -> bool {
        let StepState::Emitted { emission, missing, parts } = &mut self.step else { return false };
        if number.is_some_and(|number| *emission != number) || !missing.remove(&task) {
            return false;
        }
        parts.extend(part);
        if !missing.is_empty() {
            return false;
        }
        self.step = StepState::Acked(core::mem::take(parts));
        true
    }

    /// Enters recovery because an emission failed or timed out. Returns false if it is not the
    /// current emission.
    pub fn fail(&mut self, number: u32) -> bool {
        let is_current =
            matches!(&self.step, StepState::Emitted { emission, .. } if *emission == number);
        if is_current {
            (self.recovering, self.step) = (true, StepState::Idle);
        }
        is_current
    }
}

#[cfg(test)]
mod tests;
