//! The two-phase commit of Storm's stateful bolts: the checkpoint spout's states and transitions,
//! as in Storm 2.8's `CheckPointState`.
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
    /// The latest transaction.
    pub txid: Txid,
    /// The phase of that transaction.
    pub phase: TransactionPhase,
}

/// Step that a checkpoint tuple requests from a bolt.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum CheckpointAction {
    /// Make the changes since the last transaction durable.
    Prepare,
    /// Commit the prepared state, and ack the tuples that it covers.
    Commit,
    /// Discard the prepared state and all later changes.
    Rollback,
    /// Start executing tuples from the last committed state.
    InitState,
}

impl TxState {
    /// The state before the first transaction.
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

    /// Returns the next state if nothing fails. After a commit, the next transaction starts
    /// preparing.
    pub const fn next(self) -> TxState {
        let (txid, phase) = match self.phase {
            TransactionPhase::Preparing => (self.txid, TransactionPhase::Committing),
            TransactionPhase::Committing => (self.txid, TransactionPhase::Committed),
            TransactionPhase::Committed => (Txid(self.txid.0 + 1), TransactionPhase::Preparing),
        };
        TxState { txid, phase }
    }

    /// Returns the committed transaction at which a recovery ends.
    pub const fn recovered(self) -> TxState {
        TxState { txid: self.decided(), phase: TransactionPhase::Committed }
    }

    /// Whether the checkpoint spout can move from this state to `next` in one step.
    pub fn leads_to(self, next: TxState) -> bool {
        next != self && (next == self.next() || next == self.recovered())
    }

    /// Returns the newest transaction that can no longer be rolled back.
    pub const fn decided(self) -> Txid {
        match self.phase {
            TransactionPhase::Preparing => Txid(self.txid.0 - 1),
            TransactionPhase::Committing | TransactionPhase::Committed => self.txid,
        }
    }
}
