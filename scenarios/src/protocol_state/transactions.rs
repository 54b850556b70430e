//! Tracks sink transactions that are not visible yet, and their records.
//!
//! A transaction is identified by its task, its generation and the checkpoint that ends it. Its
//! outputs are *staged* (stored but invisible), then pre-committed, and finally *published*
//! (committed), either as a whole or in parts by numbered commits.

use std::collections::BTreeSet;

use stormglass_api::ids::{CheckpointId, CommitNumber, Root, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::Phase;
use stormglass_reference::expected_outputs::TransactionKey;
use stormglass_reference::spared::SparedHistory;

use super::staged::StagedOutputs;

#[derive(Clone, Debug, Default)]
pub(crate) struct TransactionTracker {
    staged: StagedOutputs<Root>,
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
        self.staged.stage(observations, |(root, ..)| root);
    }

    pub(super) fn on_observation(&mut self, observation: &Observation, spared: &SparedHistory) {
        match *observation {
            Observation::PreCommitted { task, generation, checkpoint, records } => {
                let key = (task, generation, checkpoint);
                let complete = self.remove_pre_committed(key);
                self.pre_committed.push((key, complete));
                self.staged.seal(key, records);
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
                self.staged.abort((task, generation, id));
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
        let index = self.pre_committed.iter().position(|(other, _)| *other == key);
        index.is_some_and(|index| self.pre_committed.remove(index).1)
    }

    /// Sets `visible` to the records of a numbered commit, or clears it if the report is a
    /// repetition.
    fn on_part_published(&mut self, key: TransactionKey, records: u32, commit: CommitNumber) {
        self.visible.clear();
        let Some(part) = self.staged.take_part(key, records, commit) else { return };
        if self.staged.size_of(key) == 0 {
            self.remove_pre_committed(key);
        }
        if self.commits.insert((key, commit)) {
            self.visible = part;
        }
    }

    /// Sets `visible` to the records of a whole transaction, or clears it if the report is a
    /// repetition.
    fn on_published(&mut self, key: TransactionKey) {
        self.visible = self.staged.take(key).unwrap_or_default();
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
        self.staged.sizes().filter(|(_, size)| *size > 0).map(|(key, _)| key)
    }

    /// Returns the sink task of the newest transaction that is pre-committed and not yet published.
    pub(crate) fn last_pre_committed(&self) -> Option<TaskId> {
        self.pre_committed.last().map(|((task, ..), _)| *task)
    }
}
