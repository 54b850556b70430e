//! Validates the order of transactions on a key-value state. Follows `InMemoryKeyValueState` of
//! Storm 2.8, but a commit may be repeated, as with its `RedisKeyValueState`.

use stormglass_api::ids::Txid;
use stormglass_cluster::model::state_transaction::{TransactionPhase, TxState};

/// Committed and prepared transaction ids of one task's state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Txids {
    committed: Txid,
    prepared: Option<Txid>,
}

impl Txids {
    /// Returns the ids for a restored state. A transaction that is committing was prepared by every
    /// task.
    pub(crate) const fn restored(state: TxState) -> Self {
        match state.phase {
            TransactionPhase::Committing => {
                Txids { committed: Txid(state.txid.0 - 1), prepared: Some(state.txid) }
            }
            TransactionPhase::Preparing | TransactionPhase::Committed => {
                Txids { committed: state.decided(), prepared: None }
            }
        }
    }

    /// Prepares a transaction, possibly again. Returns false if it is already committed or an older
    /// one is prepared.
    #[must_use]
    pub(crate) fn prepare(&mut self, txid: Txid) -> bool {
        let is_valid =
            txid > self.committed && self.prepared.is_none_or(|prepared| txid <= prepared);
        if is_valid {
            self.prepared = Some(txid);
        }
        is_valid
    }

    /// Commits the prepared transaction, or repeats the last commit if none is prepared. Returns
    /// false for any other transaction.
    #[must_use]
    pub(crate) fn commit(&mut self, txid: Txid) -> bool {
        let is_valid = self.prepared.unwrap_or(self.committed) == txid;
        if is_valid {
            assert!(txid >= self.committed, "the committed transaction id never falls");
            (self.committed, self.prepared) = (txid, None);
        }
        is_valid
    }

    /// Drops the prepared transaction.
    pub(crate) fn roll_back(&mut self) {
        self.prepared = None;
    }
}

#[cfg(test)]
mod tests;
