//! Models the sink system's uncommitted transactions, so that their outputs are known when they
//! become visible. Verifies nothing by itself.
//!
//! Does not verify: the order in which outputs are staged, since they become visible together, or
//! that they are ever published (see `no-loss` and `progress`).

use std::collections::BTreeSet;

use stormglass_api::ids::CommitNumber;
use stormglass_reference::expected_outputs::{SinkOutput, TransactionKey};

use crate::protocol_state::staged::StagedOutputs;

/// Outputs that the sink system holds in uncommitted transactions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Staging {
    pub(super) uncommitted: StagedOutputs<SinkOutput>,
    /// Committed transactions. A restarted sink system may report them again.
    visible: BTreeSet<(TransactionKey, CommitNumber)>,
}

#[derive(Debug)]
pub(crate) enum PublishResult {
    /// The transaction becomes visible with these outputs.
    Committed(Vec<SinkOutput>),
    AlreadyVisible,
    /// The published count differs from this number of staged outputs.
    CountMismatch(u64),
}

impl Staging {
    /// Returns the number of outputs of each transaction that is not visible.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (TransactionKey, u64)> {
        self.uncommitted
            .sizes()
            .filter(|(key, _)| !self.visible.contains(&(*key, CommitNumber::WHOLE)))
    }

    /// Commits a whole transaction, which should have `records` outputs, if `commit` is
    /// `CommitNumber::WHOLE`. Any other number identifies a partial commit of `records` outputs.
    pub(crate) fn publish(
        &mut self,
        key: TransactionKey,
        records: u32,
        commit: CommitNumber,
    ) -> PublishResult {
        if commit != CommitNumber::WHOLE {
            let part = self.uncommitted.take_part(key, records, commit).unwrap_or_default();
            return match self.visible.insert((key, commit)) {
                true => PublishResult::Committed(part),
                false => PublishResult::AlreadyVisible,
            };
        }
        if self.visible.contains(&(key, commit)) {
            self.uncommitted.abort(key);
            return PublishResult::AlreadyVisible;
        }
        let staged = self.uncommitted.size_of(key);
        if staged != u64::from(records) {
            return PublishResult::CountMismatch(staged);
        }
        self.visible.insert((key, commit));
        PublishResult::Committed(self.uncommitted.take(key).unwrap_or_default())
    }
}
