//! Transactions of the checkpoint spout and their phases, as in Storm's `CheckPointState`.
//!
//! | state | normal | recovering | after all acks, normal | recovering |
//! |---|---|---|---|---|
//! | preparing n | prepare | rollback | committing n | committed n-1 |
//! | committing n | commit | commit | committed n | committed n |
//! | committed n | when due: preparing n+1 | init-state | - | recovery is over |

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::Txid;
use stormglass_derive::IsFact;
use stormglass_sim::units::Names;

/// Phase of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode, Names, IsFact)]
#[form = "phase"]
pub enum TransactionPhase {
    /// Tasks are preparing the transaction.
    #[text = "is prepared"]
    Preparing,
    /// Every task has prepared the transaction, so it will be committed in any case.
    #[text = "is being committed"]
    Committing,
    /// Every task has committed the transaction.
    #[text = "is committed"]
    Committed,
}

/// State of the checkpoint spout.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct TxState {
    pub txid: Txid,
    pub phase: TransactionPhase,
}

/// Step that a checkpoint tuple requests from a bolt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum CheckpointAction {
    /// Make the changes since the last transaction durable.
    Prepare,
    Commit,
    /// Discard the prepared state and all later changes.
    Rollback,
    /// Start executing tuples from the last committed state.
    InitState,
}

impl TxState {
    pub const INITIAL: TxState = TxState { txid: Txid(0), phase: TransactionPhase::Committed };

    /// Returns the step to emit in this state. In the committed phase, only a recovery emits a
    /// step.
    pub const fn action(self, recovering: bool) -> CheckpointAction {
        match (self.phase, recovering) {
            (TransactionPhase::Preparing, false) => CheckpointAction::Prepare,
            (TransactionPhase::Preparing, true) => CheckpointAction::Rollback,
            (TransactionPhase::Committing, _) => CheckpointAction::Commit,
            (TransactionPhase::Committed, _) => CheckpointAction::InitState,
        }
    }

    /// Returns the following state. A recovery ends at the committed transaction and stays there.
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

    /// Whether the checkpoint spout can move from this state to `next` in one step.
    pub fn leads_to(self, next: TxState) -> bool {
        next != self && (next == self.next(false) || next == self.next(true))
    }

    /// Returns the newest transaction that can no longer be rolled back.
    pub const fn decided(self) -> Txid {
        match self.phase {
            TransactionPhase::Preparing => Txid(self.txid.0 - 1),
            TransactionPhase::Committing | TransactionPhase::Committed => self.txid,
        }
    }
}
