//! Tracks sink transactions that are not visible yet, and their records.

use std::collections::{BTreeMap, BTreeSet};

use stormglass_api::ids::{CheckpointId, CommitNumber, Root, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Phase;
use stormglass_reference::expected_outputs::TransactionKey;
use stormglass_reference::spared::SparedHistory;

/// Removes the outputs that a commit publishes from the staged ones of a transaction. A numbered
/// commit has staged its `records` outputs last, and may have staged them earlier, too.
pub(crate) fn take_part<T: Copy + Ord>(
    staged: &mut Vec<T>,
    records: u32,
    commit: CommitNumber,
) -> Vec<T> {
    if commit == CommitNumber::WHOLE {
        return std::mem::take(staged);
    }
    let part = staged.split_off(staged.len().saturating_sub(records as usize));
    let mut copies: BTreeMap<T, u32> = BTreeMap::new();
    part.iter().for_each(|output| *copies.entry(*output).or_default() += 1);
    staged.retain(|output| {
        let Some(left) = copies.get_mut(output).filter(|left| **left > 0) else { return true };
        *left -= 1;
        false
    });
    part
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionTracker {
    staged: Vec<(TransactionKey, Vec<Root>)>,
    /// Pre-committed transactions in order of pre-commit, each with whether its checkpoint is
    /// complete.
    pre_committed: Vec<(TransactionKey, bool)>,
    /// Newest published transaction of each sink task, to recognize repeated reports.
    last_published: Vec<TransactionKey>,
    /// Numbered commits that were reported.
    commits: BTreeSet<(TransactionKey, CommitNumber)>,
    /// Records of the transaction that was published last; empty if that report was a repetition.
    pub(crate) visible: Vec<Root>,
}

impl TransactionTracker {
    /// Records staged outputs, which all belong to one transaction.
    #[inline]
    pub(crate) fn on_staged(&mut self, observations: &[Observation]) {
        let Some(&Observation::Staged { task, generation, checkpoint, .. }) = observations.first()
        else {
            return;
        };
        let key = (task, generation, checkpoint);
        let mut staged = Vec::with_capacity(observations.len());
        staged.extend(observations.iter().filter_map(|observation| match observation {
            Observation::Staged { root, .. } => Some(*root),
            _ => None,
        }));
        match self.staged.iter_mut().rev().find(|(other, _)| *other == key) {
            Some((_, roots)) => roots.extend(staged),
            None => self.staged.push((key, staged)),
        }
    }

    pub(super) fn on_observation(&mut self, observation: &Observation, spared: &SparedHistory) {
        match *observation {
            Observation::PreCommitted { task, generation, checkpoint, records } => {
                let key = (task, generation, checkpoint);
                let complete = self.remove_pre_committed(key);
                self.pre_committed.push((key, complete));
                // A receiver that crashed may have staged some of them before; keep the last ones.
                if let Some((_, roots)) =
                    self.staged.iter_mut().rev().find(|(other, _)| *other == key)
                {
                    roots.drain(..roots.len().saturating_sub(records as usize));
                }
            }
            Observation::Published { task, generation, checkpoint, records, commit }
                if commit != CommitNumber::WHOLE =>
            {
                self.on_part_published((task, generation, checkpoint), records, commit);
            }
            Observation::Published { task, generation, checkpoint, .. } => {
                self.remove_pre_committed((task, generation, checkpoint));
                self.on_published((task, generation, checkpoint));
            }
            Observation::TransactionAborted { task, generation, checkpoint: Some(id), .. }
            | Observation::TransactionExpired { task, generation, checkpoint: Some(id), .. } => {
                self.remove_pre_committed((task, generation, id));
                self.staged.retain(|(other, _)| *other != (task, generation, id));
            }
            Observation::TransactionLost { task, generation, checkpoint, .. } => {
                self.remove_pre_committed((task, generation, checkpoint));
            }
            Observation::CheckpointCompleted { checkpoint, kind, generation, .. }
                if kind.notifies_tasks() =>
            {
                // The transaction of an aborted checkpoint is covered by the next checkpoint of its
                // generation.
                let covered = |(task, written_in, ended_by): TransactionKey| {
                    written_in == spared.generation_of(task, generation) && ended_by <= checkpoint
                };
                self.pre_committed
                    .iter_mut()
                    .for_each(|(key, complete)| *complete |= covered(*key));
            }
            _ => {}
        }
    }

    /// Removes a pre-committed transaction. Returns whether its checkpoint was complete.
    fn remove_pre_committed(&mut self, key: TransactionKey) -> bool {
        let at = self.pre_committed.iter().position(|(other, _)| *other == key);
        at.is_some_and(|at| self.pre_committed.remove(at).1)
    }

    fn on_part_published(&mut self, key: TransactionKey, records: u32, commit: CommitNumber) {
        self.visible.clear();
        let Some(at) = self.staged.iter().position(|(other, _)| *other == key) else { return };
        let (_, roots) = &mut self.staged[at];
        let part = take_part(roots, records, commit);
        if roots.is_empty() {
            self.staged.swap_remove(at);
            self.remove_pre_committed(key);
        }
        if self.commits.insert((key, commit)) {
            self.visible = part;
        }
    }

    fn on_published(&mut self, key: TransactionKey) {
        let at = self.staged.iter().position(|(other, _)| *other == key);
        self.visible = at.map(|at| self.staged.swap_remove(at).1).unwrap_or_default();
        match self.last_published.iter_mut().find(|(task, ..)| *task == key.0) {
            Some(newest) if *newest >= key => self.visible.clear(),
            Some(newest) => *newest = key,
            None => self.last_published.push(key),
        }
    }

    /// Returns the phase of the transactions of one checkpoint, or of all if `checkpoint` is
    /// `None`.
    pub(crate) fn phase(&self, checkpoint: Option<CheckpointId>) -> Phase {
        let is_selected = |((.., ended_by), _): &&(TransactionKey, bool)| {
            checkpoint.is_none_or(|id| id == *ended_by)
        };
        let phases = self.pre_committed.iter().filter(is_selected).map(|(_, complete)| *complete);
        match phases.max() {
            None => Phase::SinksOpen,
            Some(false) => Phase::PreCommitted,
            Some(true) => Phase::Committing,
        }
    }

    /// Returns the transactions with outputs that are not visible yet, of all generations.
    pub(crate) fn unpublished(&self) -> impl Iterator<Item = TransactionKey> {
        self.staged.iter().filter(|(_, roots)| !roots.is_empty()).map(|(key, _)| *key)
    }

    /// Returns the sink task of the newest transaction that is pre-committed and not yet published.
    pub(crate) fn last_pre_committed(&self) -> Option<TaskId> {
        self.pre_committed.last().map(|((task, ..), _)| *task)
    }
}
