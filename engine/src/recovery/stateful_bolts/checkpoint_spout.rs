//! The checkpoint spout: Storm's commit of stateful bolts in three phases.
//!
//! Rules after Storm's `CheckpointSpout` and `CheckPointState` (SEMANTICS 1.4). What it stands at,
//! (txid, phase), is persisted before each step is emitted. It begins in recovery, and any failure
//! of a step leads back into it:
//!
//! | stands at | normal | recovering | once acked, normal | recovering |
//! |---|---|---|---|---|
//! | preparing n | prepare | rollback | committing n | committed n-1 |
//! | committing n | commit | commit | committed n | committed n |
//! | committed n | when due: preparing n+1 | init-state | - | recovery is over |
//!
//! An emission of a step has a number of its own, so that an answer to one that was given up counts
//! for no other.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};

use crate::model::files::Part;
use crate::model::ids::TaskId;
use crate::model::state_transaction::{Action, TransactionPhase, TxState};

/// The spout, for as long as one coordinator leads one generation.
#[derive(Clone, Debug)]
pub struct CheckpointSpout {
    recovering: bool,
    step: Step,
    emissions: u32,
    /// The last transaction was begun, or the generation began to run.
    last_begun: Instant,
    /// The next one is due at once.
    hurried: bool,
}

/// What is being waited for.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Step {
    Nothing,
    /// A state is being replicated.
    Persisting,
    /// These tasks have not answered an emission.
    Emitted {
        emission: u32,
        missing: SortedSet<TaskId>,
        parts: Vec<Arc<Part>>,
    },
    /// All have; this is what they prepared.
    Acked(Vec<Arc<Part>>),
}

/// What to do next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SpoutDecision {
    /// Something is under way.
    Wait,
    /// Nothing is due before this instant.
    WaitUntil(Instant),
    /// Persist this, with what the tasks have prepared.
    Persist(TxState, Vec<Arc<Part>>),
    /// Emit this step.
    Emit(Action),
}

impl CheckpointSpout {
    /// A spout that has just been opened: it recovers first.
    pub const fn new(now: Instant) -> Self {
        CheckpointSpout {
            recovering: true,
            step: Step::Nothing,
            emissions: 0,
            last_begun: now,
            hurried: false,
        }
    }

    /// A new generation runs. Emissions are counted on, so that no timer of an old one is mistaken.
    pub fn reopen(&mut self, now: Instant) {
        *self = CheckpointSpout { emissions: self.emissions, ..CheckpointSpout::new(now) };
    }

    /// The next transaction is due at once.
    pub fn hurry(&mut self) {
        self.hurried = true;
    }

    /// Decides what to do at what is persisted.
    pub fn decide(&mut self, at: TxState, now: Instant, interval: Span) -> SpoutDecision {
        if let Step::Acked(parts) = &mut self.step {
            let (next, parts) = (at.next(self.recovering), core::mem::take(parts));
            if next != at {
                self.step = Step::Persisting;
                return SpoutDecision::Persist(next, parts);
            }
            (self.recovering, self.step) = (false, Step::Nothing);
        }
        if self.step != Step::Nothing {
            return SpoutDecision::Wait;
        }
        if self.recovering || at.phase != TransactionPhase::Committed {
            return SpoutDecision::Emit(at.action(self.recovering));
        }
        let due = self.last_begun + interval;
        if now < due && !self.hurried {
            return SpoutDecision::WaitUntil(due);
        }
        (self.last_begun, self.hurried, self.step) = (now, false, Step::Persisting);
        SpoutDecision::Persist(at.next(false), Vec::new())
    }

    /// What was to be persisted is.
    pub fn persisted(&mut self) {
        self.step = Step::Nothing;
    }

    /// A step is emitted to these tasks; returns the emission's number.
    pub fn emit(&mut self, to: SortedSet<TaskId>) -> u32 {
        self.emissions += 1;
        let parts = Vec::new();
        self.step = match to.is_empty() {
            true => Step::Acked(parts),
            false => Step::Emitted { emission: self.emissions, missing: to, parts },
        };
        self.emissions
    }

    /// A task has done a step. True if it was the last one.
    pub fn ack(&mut self, of: u32, task: TaskId) -> bool {
        self.take(Some(of), task, None)
    }

    /// What a task prepares is durable; `at` is the very transaction that it is for. True if it was
    /// the last one.
    pub fn prepared(&mut self, at: TxState, part: Arc<Part>) -> bool {
        let awaited = at.action(self.recovering) == Action::Prepare;
        awaited && self.take(None, part.task, Some(part))
    }

    /// Whether some tasks have prepared their parts, and others have not.
    pub(crate) fn awaits_parts(&self) -> bool {
        matches!(&self.step, Step::Emitted { parts, .. } if !parts.is_empty())
    }

    /// The step that is under way is taken for done.
    pub(crate) fn await_no_more(&mut self) {
        if let Step::Emitted { parts, .. } = &mut self.step {
            self.step = Step::Acked(core::mem::take(parts));
        }
    }

    fn take(&mut self, of: Option<u32>, task: TaskId, part: Option<Arc<Part>>) -> bool {
        let Step::Emitted { emission, missing, parts } = &mut self.step else { return false };
        if of.is_some_and(|of| *emission != of) || !missing.remove(&task) {
            return false;
        }
        parts.extend(part);
        if !missing.is_empty() {
            return false;
        }
        self.step = Step::Acked(core::mem::take(parts));
        true
    }

    /// A step failed at some task, or was not acked in time. True if that is news.
    pub fn fail(&mut self, of: u32) -> bool {
        let news = matches!(&self.step, Step::Emitted { emission, .. } if *emission == of);
        if news {
            (self.recovering, self.step) = (true, Step::Nothing);
        }
        news
    }
}

#[cfg(test)]
mod tests;
