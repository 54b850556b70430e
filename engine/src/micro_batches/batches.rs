//! The batches under way: which one is emitted next, and which one may commit.
//!
//! Rules after Trident's `MasterBatchCoordinator`: transaction ids have no gaps; a batch commits
//! when it is processed and all before it are committed; a batch that fails takes all later ones
//! with it. In Trident, the late failure of an old attempt also ends the new one.

use alloc::vec::Vec;

use stormglass_sim::sorted::SortedMap;

use crate::model::ids::Txid;

/// One attempt of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchAttempt {
    /// Transaction id of the batch, from 1.
    pub txid: Txid,
    /// Number of attempts before this one.
    pub attempt: u32,
}

/// What to do next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BatchStep {
    /// Read and process the batch.
    Emit(BatchAttempt),
    /// Commit it.
    Commit(BatchAttempt),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Processing,
    Processed,
    Committing,
}

/// The batches of a job.
#[derive(Clone, Debug)]
pub struct Batches {
    /// The first one that is not committed.
    current: Txid,
    /// Maximum number of batches under way.
    most: u32,
    under_way: SortedMap<Txid, (u32, Phase)>,
    /// The next attempt of each batch that was emitted and is not committed.
    attempts: SortedMap<Txid, u32>,
}

impl Batches {
    /// No batch was emitted yet. `most` is the maximum number of batches under way (Storm's
    /// `topology.max.spout.pending`, 1 by default).
    pub fn new(most: u32) -> Self {
        let (under_way, attempts) = (SortedMap::new(), SortedMap::new());
        Batches { current: Txid(1), most, under_way, attempts }
    }

    /// What can be done now. `is_ready` says whether there is input for a batch.
    pub fn steps(&mut self, is_ready: impl Fn(Txid) -> bool) -> Vec<BatchStep> {
        let mut steps = Vec::new();
        if let Some((attempt, phase)) = self.under_way.get_mut(&self.current)
            && *phase == Phase::Processed
        {
            *phase = Phase::Committing;
            let attempt = BatchAttempt { txid: self.current, attempt: *attempt };
            steps.push(BatchStep::Commit(attempt));
        }
        for txid in (self.current.0..self.current.0 + self.most).map(Txid) {
            if self.under_way.contains_key(&txid) || !is_ready(txid) {
                continue;
            }
            let next = self.attempts.entry(txid).or_default();
            let attempt = core::mem::replace(next, *next + 1);
            self.under_way.insert(txid, (attempt, Phase::Processing));
            steps.push(BatchStep::Emit(BatchAttempt { txid, attempt }));
        }
        steps
    }

    /// A step is done. True if the batch is committed by it.
    pub fn done(&mut self, of: BatchAttempt) -> bool {
        let Some((attempt, phase)) = self.under_way.get_mut(&of.txid) else { return false };
        let commits = *attempt == of.attempt && *phase == Phase::Committing;
        if *attempt == of.attempt && *phase == Phase::Processing {
            *phase = Phase::Processed;
        }
        if commits {
            self.under_way.remove(&of.txid);
            self.attempts.remove(&of.txid);
            self.current = Txid(of.txid.0 + 1);
        }
        commits
    }

    /// A step has failed: the batch and all later ones will be emitted again. False if that attempt
    /// is over.
    pub fn failed(&mut self, of: BatchAttempt) -> bool {
        let attempt = self.under_way.get(&of.txid).map(|(attempt, _)| *attempt);
        let counts = attempt == Some(of.attempt);
        if counts {
            self.under_way.retain(|txid, _| *txid < of.txid);
        }
        counts
    }
}

#[cfg(test)]
mod tests;
