//! The states of a keyed task: what it works on, what is prepared, what is committed; and the
//! inputs that are in each and not yet acked.

use alloc::vec::Vec;

use super::txids::Txids;
use crate::model::ids::{CheckpointId, Txid};
use crate::model::state_transaction::TxState;

/// A state under the name by which the store knows it; none for no state at all.
type Version<S> = (Option<CheckpointId>, S);

/// They. The state that the task works on is its own. `A` is what acks an input.
#[derive(Clone, Debug)]
pub struct Versions<S, A> {
    initialised: bool,
    txids: Txids,
    committed: Version<S>,
    prepared: Option<Version<S>>,
    /// Executed since the last prepare.
    executed: Vec<A>,
    /// Executed before the last prepare, and after the last commit.
    awaiting_commit: Vec<A>,
}

impl<S: Clone, A> Versions<S, A> {
    /// Those of a restored task.
    pub fn restored(state: S, version: Option<CheckpointId>, at: TxState) -> Self {
        Versions {
            initialised: false,
            txids: Txids::restored(at),
            committed: (version, state),
            prepared: None,
            executed: Vec::new(),
            awaiting_commit: Vec::new(),
        }
    }

    /// Whether the task may execute.
    pub fn is_initialised(&self) -> bool {
        self.initialised
    }
    /// The state is as it was committed last: the task may execute.
    pub fn initialise(&mut self) {
        self.initialised = true;
    }
    pub(crate) fn has_prepared(&self) -> bool {
        self.prepared.is_some()
    }
    /// An input was executed.
    #[inline]
    pub fn executed(&mut self, ack: A) {
        self.executed.push(ack);
    }

    /// Prepares the state as it is. False if it cannot be.
    #[must_use]
    pub fn prepare(&mut self, txid: Txid, version: CheckpointId, state: &S) -> bool {
        if !self.initialised || !self.txids.prepare(txid) {
            return false;
        }
        self.prepared = Some((Some(version), state.clone()));
        self.awaiting_commit.append(&mut self.executed);
        true
    }

    /// Commits what is prepared. Returns the inputs in it, to be acked; none if it cannot be.
    #[must_use]
    pub fn commit(&mut self, txid: Txid) -> Option<Vec<A>> {
        if !self.txids.commit(txid) {
            return None;
        }
        if let Some(prepared) = self.prepared.take() {
            self.committed = prepared;
        }
        Some(self.take_prepared())
    }

    /// The inputs in the prepared state, which are not acked yet.
    pub(crate) fn take_prepared(&mut self) -> Vec<A> {
        core::mem::take(&mut self.awaiting_commit)
    }

    /// Goes back to what is committed. Returns its name, and the inputs that are not in it: they
    /// fail. One that `keeps` goes back to what is prepared (a planted bug).
    pub fn roll_back(&mut self, state: &mut S, keeps: bool) -> (Option<CheckpointId>, Vec<A>) {
        let mut lost = self.take_prepared();
        lost.append(&mut self.executed);
        self.txids.roll_back();
        let prepared = self.prepared.take();
        let (version, committed) = &self.committed;
        *state = match prepared.filter(|_| keeps) {
            Some((_, prepared)) => prepared,
            None => committed.clone(),
        };
        (*version, lost)
    }
}

#[cfg(test)]
mod tests;
