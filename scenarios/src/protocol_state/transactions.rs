//! Transactions of sinks that are not visible yet, and what is in them.

use stormglass_engine::model::ids::{CheckpointId, Generation, Root, TaskId};
use stormglass_engine::observation::Observation;
use stormglass_format::scenario::Phase;

/// A transaction: the sink task, its generation, and the checkpoint that ends it.
type Name = (TaskId, Generation, CheckpointId);

/// The transactions at the receiver.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transactions {
    /// The records of each, as far as they are staged.
    staged: Vec<(Name, Vec<Root>)>,
    /// Those between pre-commit and commit, the latest pre-committed last, and whether their
    /// checkpoint is complete.
    waiting: Vec<(Name, bool)>,
    /// The newest published one of each sink task. A receiver may report it again.
    newest: Vec<Name>,
    /// The records that became visible when a transaction was published last.
    pub(crate) visible: Vec<Root>,
}

impl Transactions {
    /// Takes note of outputs of one transaction.
    #[inline]
    pub(crate) fn staged(&mut self, all: &[Observation]) {
        let Some(&Observation::Staged { task, generation, checkpoint, .. }) = all.first() else {
            return;
        };
        let name = (task, generation, checkpoint);
        let mut staged = Vec::with_capacity(all.len());
        staged.extend(all.iter().filter_map(|one| match one {
            Observation::Staged { root, .. } => Some(*root),
            _ => None,
        }));
        match self.staged.iter_mut().rev().find(|(of, _)| *of == name) {
            Some((_, roots)) => roots.extend(staged),
            None => self.staged.push((name, staged)),
        }
    }

    pub(super) fn observed(&mut self, what: &Observation) {
        match *what {
            Observation::PreCommitted { task, generation, checkpoint, records } => {
                let name = (task, generation, checkpoint);
                let complete = self.gone(name);
                self.waiting.push((name, complete));
                // A receiver that died had begun to stage them before: the last ones count.
                if let Some((_, roots)) = self.staged.iter_mut().rev().find(|(of, _)| *of == name) {
                    roots.drain(..roots.len().saturating_sub(records as usize));
                }
            }
            Observation::Published { task, generation, checkpoint, .. } => {
                self.gone((task, generation, checkpoint));
                self.published((task, generation, checkpoint));
            }
            Observation::TransactionAborted { task, generation, checkpoint: Some(c), .. }
            | Observation::TransactionExpired { task, generation, checkpoint: Some(c), .. } => {
                self.gone((task, generation, c));
                self.staged.retain(|(of, _)| *of != (task, generation, c));
            }
            Observation::TransactionLost { task, generation, checkpoint, .. } => {
                self.gone((task, generation, checkpoint));
            }
            Observation::CheckpointCompleted { checkpoint, kind, generation, .. }
                if kind.publishes() =>
            {
                // One that was given up is covered by the next of its generation.
                let covered = |(_, by, ends): Name| by == generation && ends <= checkpoint;
                self.waiting.iter_mut().for_each(|(name, complete)| *complete |= covered(*name));
            }
            _ => {}
        }
    }

    /// It does not wait any more; whether its checkpoint was complete.
    fn gone(&mut self, name: Name) -> bool {
        let at = self.waiting.iter().position(|(of, _)| *of == name);
        at.is_some_and(|at| self.waiting.remove(at).1)
    }

    fn published(&mut self, name: Name) {
        let at = self.staged.iter().position(|(of, _)| *of == name);
        self.visible = at.map(|at| self.staged.swap_remove(at).1).unwrap_or_default();
        match self.newest.iter_mut().find(|(task, ..)| *task == name.0) {
            Some(newest) if *newest >= name => self.visible.clear(),
            Some(newest) => *newest = name,
            None => self.newest.push(name),
        }
    }

    /// The phase of all, or of those that a checkpoint ends.
    pub(crate) fn phase(&self, of: Option<CheckpointId>) -> Phase {
        let ended = |((.., ends), _): &&(Name, bool)| of.is_none_or(|of| of == *ends);
        let phases = self.waiting.iter().filter(ended).map(|(_, complete)| *complete);
        match phases.max() {
            None => Phase::SinksOpen,
            Some(false) => Phase::PreCommitted,
            Some(true) => Phase::Committing,
        }
    }

    /// The sink whose transaction was pre-committed last.
    pub(crate) fn latest(&self) -> Option<TaskId> {
        self.waiting.last().map(|((task, ..), _)| *task)
    }
}
