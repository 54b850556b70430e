//! Scheduling of pending batches: the order in which they are emitted and committed.
//!
//! Follows Trident's `MasterBatchCoordinator`. Transaction ids are consecutive. A batch commits
//! when it is processed and all earlier ones are committed. A failed batch also fails all later
//! ones. Unlike in Trident, the late failure of an old attempt does not end the new one.

use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;

use crate::model::ids::Txid;

/// One attempt of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchAttempt {
    /// Transaction id of the batch, starting at 1.
    pub txid: Txid,
    /// Number of attempts before this one.
    pub attempt: u32,
}

/// Next action for a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BatchStep {
    /// Read and process the batch.
    Emit(BatchAttempt),
    /// Commit the batch.
    Commit(BatchAttempt),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BatchPhase {
    Processing,
    Processed,
    Committing,
}

/// Decides when the batches of a job are emitted and committed.
#[derive(Clone, Debug)]
pub struct BatchCoordinator {
    /// Oldest uncommitted batch.
    current: Txid,
    max_pending: u32,
    /// Attempt number and phase of each pending batch.
    pending: SortedMap<Txid, (u32, BatchPhase)>,
    /// Next attempt number of each batch that was emitted and is not committed.
    attempts: SortedMap<Txid, u32>,
}

impl BatchCoordinator {
    /// Creates a coordinator that allows `max_pending` batches at a time (Storm's
    /// `topology.max.spout.pending`, 1 by default).
    pub fn new(max_pending: u32) -> Self {
        let (pending, attempts) = (SortedMap::new(), SortedMap::new());
        BatchCoordinator { current: Txid(1), max_pending, pending, attempts }
    }

    /// Returns the steps that can start now. `is_ready` returns whether there is input for a batch.
    pub fn next_steps(&mut self, is_ready: impl Fn(Txid) -> bool) -> Vec<BatchStep> {
        let mut steps = Vec::new();
        if let Some((attempt, phase)) = self.pending.get_mut(&self.current)
            && *phase == BatchPhase::Processed
        {
            *phase = BatchPhase::Committing;
            let attempt = BatchAttempt { txid: self.current, attempt: *attempt };
            steps.push(BatchStep::Commit(attempt));
        }
        for txid in (self.current.0..self.current.0 + self.max_pending).map(Txid) {
            if self.pending.contains_key(&txid) || !is_ready(txid) {
                continue;
            }
            let next = self.attempts.entry(txid).or_default();
            let attempt = core::mem::replace(next, *next + 1);
            self.pending.insert(txid, (attempt, BatchPhase::Processing));
            steps.push(BatchStep::Emit(BatchAttempt { txid, attempt }));
        }
        steps
    }

    /// Records a finished step. Returns true if the step committed the batch.
    pub fn on_step_done(&mut self, batch: BatchAttempt) -> bool {
        let Some((attempt, phase)) = self.pending.get_mut(&batch.txid) else { return false };
        let commits = *attempt == batch.attempt && *phase == BatchPhase::Committing;
        if *attempt == batch.attempt && *phase == BatchPhase::Processing {
            *phase = BatchPhase::Processed;
        }
        if commits {
            self.pending.remove(&batch.txid);
            self.attempts.remove(&batch.txid);
            self.current = Txid(batch.txid.0 + 1);
        }
        commits
    }

    /// Records a failed step: the batch and all later ones will be emitted again. Returns false if
    /// the attempt is no longer pending.
    pub fn on_step_failed(&mut self, batch: BatchAttempt) -> bool {
        let attempt = self.pending.get(&batch.txid).map(|(attempt, _)| *attempt);
        let is_current = attempt == Some(batch.attempt);
        if is_current {
            self.pending.retain(|txid, _| *txid < batch.txid);
        }
        is_current
    }
}

#[cfg(test)]
mod tests;
