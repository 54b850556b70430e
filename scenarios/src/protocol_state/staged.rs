//! Buffers the outputs of sink transactions until they are committed.
//!
//! An output is *staged* when the sink system has stored it in a transaction that is not committed
//! yet. A transaction is committed as a whole (`CommitNumber::WHOLE`), or in parts by numbered
//! commits.

use std::collections::BTreeMap;

use stormglass_api::ids::CommitNumber;
use stormglass_cluster::observation::Observation;
use stormglass_reference::expected_outputs::{SinkOutput, TransactionKey};

/// Staged outputs by transaction. `T` is the part of an output that the user of the buffer keeps.
#[derive(Clone, Debug)]
pub(crate) struct StagedOutputs<T>(Vec<(TransactionKey, Vec<T>)>);

impl<T> Default for StagedOutputs<T> {
    fn default() -> Self {
        StagedOutputs(Vec::new())
    }
}

impl<T: Copy + Ord> StagedOutputs<T> {
    fn outputs_of(&mut self, key: TransactionKey) -> Option<&mut Vec<T>> {
        self.0.iter_mut().rfind(|(other, _)| *other == key).map(|(_, outputs)| outputs)
    }

    /// Records staged outputs, which all belong to one transaction.
    #[inline]
    pub(crate) fn stage(&mut self, batch: &[Observation], keep: impl Fn(SinkOutput) -> T) {
        let Some(&Observation::Staged { task, generation, checkpoint, .. }) = batch.first() else {
            return;
        };
        let key = (task, generation, checkpoint);
        let mut new = Vec::with_capacity(batch.len());
        for observation in batch {
            if let Observation::Staged { root, child, print, .. } = *observation {
                new.push(keep((root, child, print)));
            }
        }
        match self.outputs_of(key) {
            Some(outputs) => outputs.extend(new),
            None => self.0.push((key, new)),
        }
    }

    /// Keeps only the last `records` outputs of a transaction. Earlier ones were staged at a
    /// sink system that crashed, and have been staged again.
    pub(crate) fn seal(&mut self, key: TransactionKey, records: u32) {
        if let Some(outputs) = self.outputs_of(key) {
            outputs.drain(..outputs.len().saturating_sub(records as usize));
        }
    }

    pub(crate) fn abort(&mut self, key: TransactionKey) {
        self.0.retain(|(other, _)| *other != key);
    }

    pub(crate) fn take(&mut self, key: TransactionKey) -> Option<Vec<T>> {
        let index = self.0.iter().position(|(other, _)| *other == key)?;
        Some(self.0.swap_remove(index).1)
    }

    /// Removes the outputs that a commit publishes. For a numbered commit, these are the last
    /// `records` staged outputs. Earlier copies of them may have been staged too.
    pub(crate) fn take_part(
        &mut self,
        key: TransactionKey,
        records: u32,
        commit: CommitNumber,
    ) -> Option<Vec<T>> {
        let mut staged = self.take(key)?;
        if commit == CommitNumber::WHOLE {
            return Some(staged);
        }
        let part = staged.split_off(staged.len().saturating_sub(records as usize));
        // For each published output, also remove one earlier copy of it, if there is one.
        let mut copies: BTreeMap<T, u32> = BTreeMap::new();
        part.iter().for_each(|output| *copies.entry(*output).or_default() += 1);
        staged.retain(|output| {
            let Some(left) = copies.get_mut(output).filter(|left| **left > 0) else { return true };
            *left -= 1;
            false
        });
        if !staged.is_empty() {
            self.0.push((key, staged));
        }
        Some(part)
    }

    /// Returns the number of outputs of each transaction.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = (TransactionKey, u64)> {
        self.0.iter().map(|(key, outputs)| (*key, outputs.len() as u64))
    }

    pub(crate) fn size_of(&self, key: TransactionKey) -> u64 {
        self.sizes().find(|(other, _)| *other == key).map_or(0, |(_, size)| size)
    }
}
