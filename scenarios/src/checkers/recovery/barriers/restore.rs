//! Verifies: that a new generation restores the newest completed checkpoint, or the newest one that
//! was not found unreadable in a run whose faults destroy what is durable; that all its tasks
//! start from that one, and each starts once (`restore-latest`); that checkpoints complete with
//! rising ids, in the newest generation, with a cut and an acknowledgement of every task
//! (`consistent-cut`); that a job ends with its newest complete savepoint (`consistent-cut`); that
//! an output becomes visible only after the checkpoint that ends its transaction, or a later one,
//! has completed in the generation that wrote it (`visible-only-when-complete`). A plain savepoint
//! counts only if a generation started from it: sinks are not told of it.
//!
//! Does not verify: that what a task loads is what was stored (the oracle does, by the next cut).

use stormglass_engine::model::checkpoint::CheckpointKind;
use stormglass_engine::model::ids::{CheckpointId, Generation, TaskId};
use stormglass_engine::observation::Observation;

use super::history::History;
use super::outputs::Name;
use crate::checkers::checker::Seen;
use crate::checkers::finding::{Finding, Omission, Subject, Witness};
use crate::oracle::dataflow::Dataflow;

/// Which checkpoints completed, and what generations start from.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restores {
    completed: Vec<Completed>,
    /// Of these, the ones that no store had a sound copy of.
    unreadable: Vec<CheckpointId>,
    /// None is left that could be restored.
    pub(crate) stranded: bool,
    pub(crate) last: Option<Witness>,
    granted: Vec<Grant>,
}

#[derive(Clone, Copy, Debug)]
struct Completed {
    checkpoint: CheckpointId,
    generation: Generation,
    kind: CheckpointKind,
    /// What it covers may be shown: its completion was told to the sinks, or a generation started
    /// from it.
    public: bool,
}

#[derive(Clone, Debug)]
struct Grant {
    generation: Generation,
    restore: Option<CheckpointId>,
    seen: Witness,
    /// One bit a task.
    restored: Vec<u64>,
}

impl Restores {
    /// The run starts from a savepoint, and what that covers is public.
    pub(crate) fn inherit(&mut self, checkpoint: CheckpointId) {
        let (generation, kind) = (Generation(0), CheckpointKind::Savepoint);
        self.completed.push(Completed { checkpoint, generation, kind, public: true });
    }
    /// The newest completed checkpoint that is not known to be unreadable.
    pub(crate) fn last_completed(&self) -> Option<CheckpointId> {
        let readable = |one: &&Completed| !self.unreadable.contains(&one.checkpoint);
        self.completed.iter().rev().find(readable).map(|one| one.checkpoint)
    }

    /// A checkpoint was found unreadable. False if it was not the newest, or nothing that was
    /// durable can have been destroyed.
    pub(crate) fn unreadable(&mut self, destroys: bool, seen: &mut Seen<'_>) -> bool {
        let Observation::CheckpointUnreadable { checkpoint } = seen.what else { return true };
        let newest = self.last_completed() == Some(checkpoint);
        if !destroys || !newest {
            let what = match newest {
                true => Finding::CheckpointUndamaged { checkpoint },
                false => Finding::OldCheckpointUnreadable { checkpoint },
            };
            seen.report(Subject::COORDINATOR, what, self.last);
        }
        self.unreadable.push(checkpoint);
        destroys && newest
    }
    /// Whether a checkpoint was found unreadable after it had completed.
    pub(crate) fn is_unreadable(&self, checkpoint: CheckpointId) -> bool {
        self.unreadable.contains(&checkpoint)
    }
    /// No checkpoint is left that could be restored: what generations are granted for is of no
    /// matter any more, for none of them can start.
    pub(crate) fn strand(&mut self) {
        self.stranded = true;
    }
    /// How many completed.
    #[cfg(test)]
    pub(crate) fn completed(&self) -> usize {
        self.completed.len()
    }
    /// The checkpoint that covers what `checkpoint` ended in a generation: itself, or if it was
    /// given up, the next one of that generation that completed.
    #[inline]
    pub(crate) fn covering(
        &self,
        checkpoint: CheckpointId,
        generation: Generation,
    ) -> Option<CheckpointId> {
        self.later(checkpoint, generation).last().map(|completed| completed.checkpoint)
    }
    /// The checkpoint that covers a transaction which becomes visible; if it may not, the plain
    /// savepoint that covers it, if there is one: that shows nothing by itself.
    #[inline]
    pub(crate) fn publishes(
        &self,
        (_, generation, checkpoint): Name,
    ) -> Result<CheckpointId, Option<CheckpointId>> {
        let covering = self.covering(checkpoint, generation);
        let is_public = self.later(checkpoint, generation).any(|completed| completed.public);
        covering.filter(|_| is_public).ok_or(covering)
    }
    /// The completed checkpoints of a generation from one on, newest first.
    #[inline]
    fn later(
        &self,
        from: CheckpointId,
        generation: Generation,
    ) -> impl Iterator<Item = &Completed> {
        let later = self.completed.iter().rev().take_while(move |c| c.checkpoint >= from);
        later.filter(move |completed| completed.generation == generation)
    }

    /// A newer generation was granted. False if it does not restore the newest checkpoint.
    pub(crate) fn granted(&mut self, dataflow: &Dataflow, seen: &mut Seen<'_>) -> bool {
        let Observation::Granted { generation, restore, .. } = seen.what else { return true };
        let restored = vec![0; usize::from(dataflow.topology.tasks()) / 64 + 1];
        if let Some(start) = self.completed.iter_mut().find(|c| Some(c.checkpoint) == restore) {
            start.public = true;
        }
        self.granted.push(Grant { generation, restore, seen: **seen, restored });
        if self.stranded {
            return false;
        }
        let newest = self.last_completed();
        if restore != newest {
            let what = Finding::RestoresOld { generation, found: restore, expected: newest };
            seen.report(Subject::COORDINATOR, what, self.last);
        }
        restore == newest
    }

    /// A task starts in a generation.
    pub(crate) fn restored(&mut self, dataflow: &Dataflow, seen: &mut Seen<'_>) {
        let Observation::Restored { task, generation, checkpoint, .. } = seen.what else { return };
        let mut report = |what: Finding, grant: Option<Witness>| {
            seen.report(dataflow.subject(task), what, grant);
        };
        let grant = self.granted.iter_mut().rev().find(|grant| grant.generation == generation);
        let Some(grant) = grant else {
            return report(Finding::NeverGranted { task, generation }, None);
        };
        if grant.restore != checkpoint {
            let (found, expected) = (checkpoint, grant.restore);
            let what = Finding::RestoredOther { task, generation, found, expected };
            report(what, Some(grant.seen));
        }
        let Some(word) = grant.restored.get_mut(usize::from(task.0) / 64) else { return };
        let bit = 1 << (task.0 % 64);
        if *word & bit != 0 {
            report(Finding::RestoredTwice { task, generation }, Some(grant.seen));
        }
        *word |= bit;
    }

    /// The job ended.
    pub(crate) fn stopped(&self, seen: &mut Seen<'_>) {
        let Observation::Stopped { checkpoint, .. } = seen.what else { return };
        let due = self.completed.last().filter(|last| last.kind.stops());
        if due.map(|last| last.checkpoint) != Some(checkpoint) {
            let what = Finding::EndedWithoutSavepoint { checkpoint };
            seen.report(Subject::COORDINATOR, what, self.last);
        }
    }

    /// A checkpoint completed. False if it cannot be folded.
    pub(crate) fn completes(
        &mut self,
        dataflow: &Dataflow,
        history: &History,
        seen: &mut Seen<'_>,
    ) -> bool {
        let Observation::CheckpointCompleted { checkpoint, kind, generation, .. } = seen.what
        else {
            return false;
        };
        let previous = self.completed.last().map(|last| last.checkpoint);
        let ended = self.completed.last().is_some_and(|last| last.kind.stops());
        let public = kind.publishes();
        self.completed.push(Completed { checkpoint, generation, kind, public });
        self.last = Some(**seen);
        let (who, what) = if let Some(previous) = previous.filter(|p| *p >= checkpoint) {
            let what = Finding::CompletedOutOfOrder { checkpoint, previous };
            (Subject::COORDINATOR, what)
        } else if ended {
            (Subject::COORDINATOR, Finding::CompletedAfterEnd { checkpoint })
        } else if generation != history.generation() {
            let newest = history.generation();
            let what = Finding::CompletedTooLate { checkpoint, generation, newest };
            (Subject::COORDINATOR, what)
        } else if let Some((task, omission)) = incomplete(dataflow, history, checkpoint) {
            let what = Finding::CompletedWithout { checkpoint, generation, task, omission };
            (dataflow.subject(task), what)
        } else {
            return true;
        };
        seen.report(who, what, []);
        false
    }
}

/// The first task without a snapshot or an acknowledgement.
fn incomplete(
    dataflow: &Dataflow,
    history: &History,
    checkpoint: CheckpointId,
) -> Option<(TaskId, Omission)> {
    let lacks = |task: TaskId| {
        let of_task = history.task(task)?;
        if of_task.mark(checkpoint).is_none() {
            return Some((task, Omission::Snapshot));
        }
        let acked = of_task.has_acked(checkpoint);
        (!acked).then_some((task, Omission::Acknowledgement))
    };
    (1..=dataflow.topology.tasks()).map(TaskId).find_map(lacks)
}
