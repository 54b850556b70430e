//! Verifies:
//!
//! * A new generation restores the newest completed checkpoint. If faults destroy durable data, it
//!   restores the newest one that was not found unreadable. All its tasks restore that checkpoint,
//!   each once (`restore-latest`).
//! * Checkpoints complete with increasing ids, in the newest generation, with a snapshot and an
//!   acknowledgement from every task (`consistent-cut`).
//! * A job ends with its newest completed savepoint (`consistent-cut`).
//! * An output becomes visible only after the checkpoint that ends its transaction, or a later one,
//!   has completed in the same generation (`visible-only-when-complete`). A plain savepoint counts
//!   only if a generation started from it, because sinks are not notified of it.
//!
//! Does not verify: that a task loads the state that was stored. The oracle does, at the next
//! checkpoint.
//!
//! A *grant* is the coordinator's decision to start a generation. A *cut* is a task's snapshot for
//! a checkpoint.

use std::collections::BTreeSet;

use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_cluster::model::checkpoint::CheckpointKind;
use stormglass_cluster::observation::Observation;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::expected_outputs::TransactionKey;
use stormglass_reference::history::History;
use stormglass_reference::spared::SparedHistory;
use stormglass_verdict::finding::{Finding, MissingStep, Subject, Witness};
use stormglass_verdict::report::CheckedEvent;

/// Tracks completed checkpoints, and the checkpoint that each generation restores.
#[derive(Clone, Debug, Default)]
pub(crate) struct RestoreChecker {
    completed: Vec<CompletedEntry>,
    /// Completed checkpoints of which no store had an intact copy.
    unreadable: Vec<CheckpointId>,
    /// Whether no checkpoint is left to restore. Later grants are then not checked, because their
    /// generations cannot start.
    pub(crate) is_unrecoverable: bool,
    pub(crate) last_completion: Option<Witness>,
    grants: Vec<Grant>,
    pub(crate) spared: SparedHistory,
}

#[derive(Clone, Copy, Debug)]
struct CompletedEntry {
    checkpoint: CheckpointId,
    generation: Generation,
    kind: CheckpointKind,
    /// Whether the covered outputs may become visible: sinks were notified of the completion, or a
    /// generation started from the checkpoint.
    may_publish: bool,
}

#[derive(Clone, Debug)]
struct Grant {
    generation: Generation,
    restore: Option<CheckpointId>,
    witness: Witness,
    /// The tasks that have restored their state.
    restored: BTreeSet<TaskId>,
}

impl RestoreChecker {
    /// Registers the savepoint from which the run starts. The outputs that it covers may be
    /// visible.
    pub(crate) fn inherit(&mut self, checkpoint: CheckpointId) {
        let (generation, kind) = (Generation(0), CheckpointKind::Savepoint);
        self.completed.push(CompletedEntry { checkpoint, generation, kind, may_publish: true });
    }
    /// The newest completed checkpoint that is not known to be unreadable.
    pub(crate) fn last_completed(&self) -> Option<CheckpointId> {
        let readable = |entry: &&CompletedEntry| !self.unreadable.contains(&entry.checkpoint);
        self.completed.iter().rev().find(readable).map(|entry| entry.checkpoint)
    }

    /// Handles a checkpoint that was declared unreadable. Returns false if it was not the newest,
    /// or if no fault has damaged a store.
    pub(crate) fn on_unreadable(
        &mut self,
        checkpoint: CheckpointId,
        is_store_damaged: bool,
        event: &mut CheckedEvent<'_>,
    ) -> bool {
        let is_newest = self.last_completed() == Some(checkpoint);
        if !is_store_damaged || !is_newest {
            let finding = match is_newest {
                true => Finding::CheckpointUndamaged { checkpoint },
                false => Finding::OldCheckpointUnreadable { checkpoint },
            };
            event.report(Subject::COORDINATOR, finding, self.last_completion);
        }
        self.unreadable.push(checkpoint);
        is_store_damaged && is_newest
    }
    /// Whether a checkpoint was found unreadable after it had completed.
    pub(crate) fn is_unreadable(&self, checkpoint: CheckpointId) -> bool {
        self.unreadable.contains(&checkpoint)
    }
    pub(crate) fn has_fallen_back(&self) -> bool {
        !self.unreadable.is_empty()
    }
    #[cfg(test)]
    pub(crate) fn completed_count(&self) -> usize {
        self.completed.len()
    }
    /// Returns the completed checkpoint that covers a transaction: its checkpoint
    /// itself or, if it was aborted, the next one that completed in that generation.
    #[inline]
    pub(crate) fn covering(&self, transaction: TransactionKey) -> Option<CheckpointId> {
        self.completed_since(transaction).last().map(|completed| completed.checkpoint)
    }
    /// Returns the checkpoint that allows a transaction to become visible. If there is none, the
    /// error has the plain savepoint that covers the transaction, if any.
    #[inline]
    pub(crate) fn check_publish(
        &self,
        transaction: TransactionKey,
    ) -> Result<CheckpointId, Option<CheckpointId>> {
        let covering = self.covering(transaction);
        let may_publish = self.completed_since(transaction).any(|completed| completed.may_publish);
        covering.filter(|_| may_publish).ok_or(covering)
    }
    /// Returns the checkpoints that completed in a transaction's generation, newest first, down to
    /// the one that ends the transaction.
    #[inline]
    fn completed_since(
        &self,
        (task, generation, from): TransactionKey,
    ) -> impl Iterator<Item = &CompletedEntry> {
        let later = self.completed.iter().rev().take_while(move |c| c.checkpoint >= from);
        later.filter(move |completed| {
            self.spared.generation_of(task, completed.generation) == generation
        })
    }

    /// Allows the outputs that `restore` covers to become visible, because a generation starts from
    /// it.
    pub(super) fn on_start_from(&mut self, restore: Option<CheckpointId>) {
        if let Some(start) = self.completed.iter_mut().find(|c| Some(c.checkpoint) == restore) {
            start.may_publish = true;
        }
    }

    /// Handles the grant of a newer generation. Returns false if it does not restore the newest
    /// checkpoint.
    pub(crate) fn on_granted(
        &mut self,
        generation: Generation,
        restore: Option<CheckpointId>,
        event: &mut CheckedEvent<'_>,
    ) -> bool {
        let restored = BTreeSet::new();
        self.on_start_from(restore);
        self.grants.push(Grant { generation, restore, witness: **event, restored });
        if self.is_unrecoverable {
            return false;
        }
        let newest = self.last_completed();
        if restore != newest {
            let finding = Finding::RestoresOld { generation, found: restore, expected: newest };
            event.report(Subject::COORDINATOR, finding, self.last_completion);
        }
        restore == newest
    }

    /// Checks that a task restores its generation's checkpoint, and only once.
    pub(crate) fn on_restored(&mut self, dataflow: &Dataflow, event: &mut CheckedEvent<'_>) {
        let Observation::Restored { task, generation, checkpoint, .. } = event.observation else {
            return;
        };
        let mut report = |finding: Finding, grant: Option<Witness>| {
            event.report(dataflow.subject(task), finding, grant);
        };
        let grant = self.grants.iter_mut().rev().find(|grant| grant.generation == generation);
        let Some(grant) = grant else {
            return report(Finding::NeverGranted { task, generation }, None);
        };
        if grant.restore != checkpoint {
            let (found, expected) = (checkpoint, grant.restore);
            let finding = Finding::RestoredOther { task, generation, found, expected };
            report(finding, Some(grant.witness));
        }
        if !grant.restored.insert(task) {
            report(Finding::RestoredTwice { task, generation }, Some(grant.witness));
        }
    }

    /// Checks that the job ended with a completed stop savepoint.
    pub(crate) fn on_stopped(&self, event: &mut CheckedEvent<'_>) {
        let Observation::Stopped { checkpoint, .. } = event.observation else { return };
        let expected = self.completed.last().filter(|last| last.kind.stops_job());
        if expected.map(|last| last.checkpoint) != Some(checkpoint) {
            let finding = Finding::EndedWithoutSavepoint { checkpoint };
            event.report(Subject::COORDINATOR, finding, self.last_completion);
        }
    }

    /// Handles a completed checkpoint. Returns false if it is invalid and cannot be evaluated.
    pub(crate) fn on_completed(
        &mut self,
        dataflow: &Dataflow,
        history: &History,
        event: &mut CheckedEvent<'_>,
    ) -> bool {
        let Observation::CheckpointCompleted { checkpoint, kind, generation, .. } =
            event.observation
        else {
            return false;
        };
        let previous = self.completed.last().map(|last| last.checkpoint);
        let ended = self.completed.last().is_some_and(|last| last.kind.stops_job());
        let may_publish = kind.notifies_tasks();
        self.completed.push(CompletedEntry { checkpoint, generation, kind, may_publish });
        self.last_completion = Some(**event);
        let (subject, finding) = if let Some(previous) = previous.filter(|p| *p >= checkpoint) {
            let finding = Finding::CompletedOutOfOrder { checkpoint, previous };
            (Subject::COORDINATOR, finding)
        } else if ended {
            (Subject::COORDINATOR, Finding::CompletedAfterEnd { checkpoint })
        } else if generation != history.generation() {
            let newest = history.generation();
            let finding = Finding::CompletedTooLate { checkpoint, generation, newest };
            (Subject::COORDINATOR, finding)
        } else if let Some((task, omission)) = first_incomplete_task(dataflow, history, checkpoint)
        {
            let finding = Finding::CompletedWithout { checkpoint, generation, task, omission };
            (dataflow.subject(task), finding)
        } else {
            return true;
        };
        event.report(subject, finding, []);
        false
    }
}

/// Returns the first task without a snapshot or an acknowledgement.
fn first_incomplete_task(
    dataflow: &Dataflow,
    history: &History,
    checkpoint: CheckpointId,
) -> Option<(TaskId, MissingStep)> {
    let missing_step = |task: TaskId| {
        let task_history = history.task(task)?;
        if task_history.cut(checkpoint).is_none() {
            return Some((task, MissingStep::Snapshot));
        }
        let acked = task_history.has_acked(checkpoint);
        (!acked).then_some((task, MissingStep::Acknowledgement))
    };
    (1..=dataflow.topology.tasks()).map(TaskId).find_map(missing_step)
}
