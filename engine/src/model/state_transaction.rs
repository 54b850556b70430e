//! Transactions of the checkpoint spout, and their phases (SEMANTICS 1.4).
//!
//! | state | normal | recovering | after all acks, normal | recovering |
//! |---|---|---|---|---|
//! | preparing n | prepare | rollback | committing n | committed n-1 |
//! | committing n | commit | commit | committed n | committed n |
//! | committed n | when due: preparing n+1 | init-state | - | recovery is over |

use stormglass_derive::Words;

use crate::model::codec::{Decode, Encode};
use crate::model::ids::Txid;

/// How far a transaction has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode, Words)]
pub enum TransactionPhase {
    /// Tasks are to prepare it.
    #[text = "is prepared"]
    Preparing,
    /// Every task has prepared it: it will be committed, whatever happens.
    #[text = "is being committed"]
    Committing,
    /// Every task has committed it.
    #[text = "is committed"]
    Committed,
}

/// State of the checkpoint spout.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TxState {
    /// The transaction.
    pub txid: Txid,
    /// How far it has come.
    pub phase: TransactionPhase,
}

/// What a checkpoint tuple asks of a bolt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum Action {
    /// Make what has been done since the last transaction durable.
    Prepare,
    /// What is prepared holds from now on.
    Commit,
    /// Forget what is prepared and what came after it.
    Rollback,
    /// The state is as it was committed last: begin to execute.
    InitState,
}

impl TxState {
    /// Nothing was ever committed.
    pub const INITIAL: TxState = TxState { txid: Txid(0), phase: TransactionPhase::Committed };

    /// What is emitted at it. At a committed transaction only a recovery emits something.
    pub const fn action(self, recovering: bool) -> Action {
        match (self.phase, recovering) {
            (TransactionPhase::Preparing, false) => Action::Prepare,
            (TransactionPhase::Preparing, true) => Action::Rollback,
            (TransactionPhase::Committing, _) => Action::Commit,
            (TransactionPhase::Committed, _) => Action::InitState,
        }
    }

    /// What comes after it. A recovery ends at the committed transaction, and stays there.
    pub const fn next(self, recovering: bool) -> TxState {
        let TxState { txid, phase } = self;
        match (phase, recovering) {
            (TransactionPhase::Preparing, false) => {
                TxState { txid, phase: TransactionPhase::Committing }
            }
            (TransactionPhase::Preparing, true) => {
                TxState { txid: Txid(txid.0 - 1), phase: TransactionPhase::Committed }
            }
            (TransactionPhase::Committing, _) => {
                TxState { txid, phase: TransactionPhase::Committed }
            }
            (TransactionPhase::Committed, false) => {
                TxState { txid: Txid(txid.0 + 1), phase: TransactionPhase::Preparing }
            }
            (TransactionPhase::Committed, true) => self,
        }
    }

    /// Whether the checkpoint spout can go from here to there in one step.
    pub fn leads_to(self, next: TxState) -> bool {
        next != self && (next == self.next(false) || next == self.next(true))
    }

    /// The newest transaction that nothing can undo any more.
    pub const fn decided(self) -> Txid {
        match self.phase {
            TransactionPhase::Preparing => Txid(self.txid.0 - 1),
            TransactionPhase::Committing | TransactionPhase::Committed => self.txid,
        }
    }
}
