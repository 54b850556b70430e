//! Which transaction may follow which in a key-value state (Storm's `InMemoryKeyValueState`; a
//! commit may come again, as with its `RedisKeyValueState`).

use crate::model::ids::Txid;
use crate::model::state_transaction::{TransactionPhase, TxState};

/// The transactions of one task's state.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Txids {
    committed: Txid,
    prepared: Option<Txid>,
}

impl Txids {
    /// Those of a restored state. One that is to be committed is prepared everywhere.
    pub(crate) const fn restored(at: TxState) -> Self {
        match at.phase {
            TransactionPhase::Committing => {
                Txids { committed: Txid(at.txid.0 - 1), prepared: Some(at.txid) }
            }
            TransactionPhase::Preparing | TransactionPhase::Committed => {
                Txids { committed: at.decided(), prepared: None }
            }
        }
    }

    /// Prepares a transaction, perhaps again. False if it is committed already, or an older one is
    /// prepared.
    #[must_use]
    pub(crate) fn prepare(&mut self, txid: Txid) -> bool {
        let fits = txid > self.committed && self.prepared.is_none_or(|prepared| txid <= prepared);
        if fits {
            self.prepared = Some(txid);
        }
        fits
    }

    /// Commits the prepared transaction, or does nothing if it is committed already. False for any
    /// other.
    #[must_use]
    pub(crate) fn commit(&mut self, txid: Txid) -> bool {
        let fits = self.prepared.unwrap_or(self.committed) == txid;
        if fits {
            (self.committed, self.prepared) = (txid, None);
        }
        fits
    }

    /// Drops what is prepared.
    pub(crate) fn roll_back(&mut self) {
        self.prepared = None;
    }
}

#[cfg(test)]
mod tests;
