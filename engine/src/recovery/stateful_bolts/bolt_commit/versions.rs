//! The working, prepared and committed states of a keyed task, and the unacked inputs in each.

use alloc::vec::Vec;

use stormglass_api::ids::{CheckpointId, Txid};
use stormglass_cluster::model::state_transaction::TxState;

use super::txids::Txids;

/// A state with its checkpoint id in the store; `None` for the initial, empty state.
type Version<S> = (Option<CheckpointId>, S);

/// Prepared and committed copies of a task's state `S`; the task owns the working state. `A` is the
/// ack of one input.
#[derive(Clone, Debug)]
pub struct StateVersions<S, A> {
    initialised: bool,
    txids: Txids,
    committed: Version<S>,
    prepared: Option<Version<S>>,
    /// Acks of the inputs executed since the last prepare.
    executed: Vec<A>,
    /// Acks of the inputs executed between the last commit and the last prepare.
    awaiting_commit: Vec<A>,
}

impl<S: Clone, A> StateVersions<S, A> {
    /// Creates the versions of a restored task, with `state` as the committed one. The task may not
    /// execute tuples until [`Self::initialise`] is called.
    pub fn restored(state: S, version: Option<CheckpointId>, tx_state: TxState) -> Self {
        StateVersions {
            initialised: false,
            txids: Txids::restored(tx_state),
            committed: (version, state),
            prepared: None,
            executed: Vec::new(),
            awaiting_commit: Vec::new(),
        }
    }

    /// Whether the task may execute tuples.
    pub fn is_initialised(&self) -> bool {
        self.initialised
    }
    /// Handles the init-state step, after which the task may execute tuples.
    pub fn initialise(&mut self) {
        self.initialised = true;
    }
    pub(crate) fn committed_version(&self) -> Option<CheckpointId> {
        self.committed.0
    }
    pub(crate) fn has_prepared(&self) -> bool {
        self.prepared.is_some()
    }
    /// Holds the ack of an executed input until its transaction commits.
    ///
    /// # Panics
    /// If the state is not initialized.
    #[inline]
    pub fn on_executed(&mut self, ack: A) {
        assert!(self.initialised, "no tuple is executed before the state is initialized");
        self.executed.push(ack);
    }

    /// Prepares a copy of the working state. Returns false if the state is not initialized or
    /// `txid` is out of order.
    #[must_use]
    pub fn prepare(&mut self, txid: Txid, version: CheckpointId, state: &S) -> bool {
        if !self.initialised || !self.txids.prepare(txid) {
            return false;
        }
        self.prepared = Some((Some(version), state.clone()));
        self.awaiting_commit.append(&mut self.executed);
        true
    }

    /// Commits the prepared state and returns the acks of its inputs, or `None` if `txid` is out of
    /// order.
    #[must_use]
    pub fn commit(&mut self, txid: Txid) -> Option<Vec<A>> {
        if !self.txids.commit(txid) {
            return None;
        }
        assert!(
            self.prepared.is_some() || self.awaiting_commit.is_empty(),
            "a commit acks only the inputs of a prepared state"
        );
        if let Some(prepared) = self.prepared.take() {
            self.committed = prepared;
        }
        Some(self.take_prepared())
    }

    /// Removes and returns the acks of the inputs in the prepared state.
    pub(crate) fn take_prepared(&mut self) -> Vec<A> {
        core::mem::take(&mut self.awaiting_commit)
    }

    /// Resets `state` to the committed version. Returns that version's id and the uncommitted
    /// inputs, which must be failed. `keeps_prepared` is a planted bug that restores the prepared
    /// state instead.
    pub fn roll_back(
        &mut self,
        state: &mut S,
        keeps_prepared: bool,
    ) -> (Option<CheckpointId>, Vec<A>) {
        let mut lost = self.take_prepared();
        lost.append(&mut self.executed);
        self.txids.roll_back();
        let prepared = self.prepared.take();
        let (version, committed) = &self.committed;
        *state = match prepared.filter(|_| keeps_prepared) {
            Some((_, prepared)) => prepared,
            None => committed.clone(),
        };
        (*version, lost)
    }
}

#[cfg(test)]
mod tests;
