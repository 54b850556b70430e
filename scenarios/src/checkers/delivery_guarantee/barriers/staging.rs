//! Models the receiver's uncommitted transactions, so that their outputs are known when they become
//! visible. Verifies nothing by itself.
//!
//! Does not verify: the order in which outputs are staged, since they become visible together, or
//! that they are ever published (see `no-loss` and `progress`).

use std::collections::BTreeSet;

use stormglass_api::ids::CommitNumber;
use stormglass_reference::expected_outputs::{SinkOutput, TransactionKey};

use crate::protocol_state::transactions::take_part;

/// Outputs that the receiver holds in uncommitted transactions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Staging {
    uncommitted: Vec<(TransactionKey, Vec<SinkOutput>)>,
    /// Committed transactions. A restarted receiver may report them again.
    visible: BTreeSet<(TransactionKey, CommitNumber)>,
}

#[derive(Debug)]
pub(crate) enum PublishResult {
    /// The transaction becomes visible with these outputs.
    Committed(Vec<SinkOutput>),
    AlreadyVisible,
    /// The published count differs from this number of staged outputs.
    CountMismatch(usize),
}

impl Staging {
    #[inline]
    pub(crate) fn stage(&mut self, key: TransactionKey, new_outputs: Vec<SinkOutput>) {
        match self.uncommitted.iter_mut().rev().find(|(other, _)| *other == key) {
            Some((_, outputs)) => outputs.extend(new_outputs),
            None => self.uncommitted.push((key, new_outputs)),
        }
    }

    /// Keeps only the last `records` outputs of a transaction. Earlier ones were staged at a
    /// receiver that crashed, and have been staged again.
    pub(crate) fn seal(&mut self, key: TransactionKey, records: u32) {
        if let Some((_, outputs)) =
            self.uncommitted.iter_mut().rev().find(|(other, _)| *other == key)
        {
            let surplus = outputs.len().saturating_sub(records as usize);
            outputs.drain(..surplus);
        }
    }

    pub(crate) fn abort(&mut self, key: TransactionKey) {
        self.uncommitted.retain(|(other, _)| *other != key);
    }

    pub(crate) fn take(&mut self, key: TransactionKey) -> Vec<SinkOutput> {
        let at = self.uncommitted.iter().position(|(other, _)| *other == key);
        at.map(|at| self.uncommitted.swap_remove(at).1).unwrap_or_default()
    }

    pub(crate) fn uncommitted(&self) -> impl Iterator<Item = TransactionKey> {
        self.uncommitted.iter().map(|(key, _)| *key)
    }

    /// Returns the number of outputs of each transaction that is not visible.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (TransactionKey, u64)> {
        let open = self.uncommitted.iter();
        let open = open.filter(|(key, _)| !self.visible.contains(&(*key, CommitNumber::WHOLE)));
        open.map(|(key, outputs)| (*key, outputs.len() as u64))
    }

    /// Commits a transaction that should have `records` outputs, or a part of that size.
    pub(crate) fn publish(
        &mut self,
        key: TransactionKey,
        records: u32,
        commit: CommitNumber,
    ) -> PublishResult {
        if commit != CommitNumber::WHOLE {
            let mut staged = self.take(key);
            let part = take_part(&mut staged, records, commit);
            self.uncommitted.extend((!staged.is_empty()).then_some((key, staged)));
            return match self.visible.insert((key, commit)) {
                true => PublishResult::Committed(part),
                false => PublishResult::AlreadyVisible,
            };
        }
        if self.visible.contains(&(key, commit)) {
            self.abort(key);
            return PublishResult::AlreadyVisible;
        }
        let staged = self.uncommitted.iter().find(|(other, _)| *other == key);
        let staged = staged.map_or(0, |(_, outputs)| outputs.len());
        if staged != records as usize {
            return PublishResult::CountMismatch(staged);
        }
        self.visible.insert((key, commit));
        PublishResult::Committed(self.take(key))
    }
}
