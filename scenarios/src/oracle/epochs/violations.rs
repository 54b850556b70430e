//! What the oracle says when an epoch is not legal: cold, and careful to name the place.

use stormglass_engine::api::component::Outcome;
use stormglass_engine::model::ids::{ComponentId, Partition, TaskId};
use stormglass_engine::observation::Observation;

use super::collector::{Astray, OracleCollector, Sent, Wrong};
use super::epoch::{EpochReplay, Judged};
use super::repeatability::Deed;
use crate::checkers::finding::{Disorder, Finding, Name, UserText, Violation, Witness};
use crate::checkers::recovery::barriers::history::{Entry, Look};

impl EpochReplay<'_> {
    pub(crate) fn violation(&self, finding: Finding, events: Vec<Witness>) -> Box<Violation> {
        let subject = self.dataflow.subject(self.task);
        Box::new(Violation { subject, finding, at: self.at, events })
    }

    /// An execution that the order does not allow.
    #[cold]
    pub(crate) fn illegal(&self, entry: &Entry, why: Disorder) -> Box<Violation> {
        let what = Finding::OutOfOrder {
            task: self.task,
            tuple: entry.tuple(),
            from: entry.from,
            generation: self.history.generation(),
            why,
        };
        let events = vec![self.history.witness(self.task, entry)];
        self.violation(what, events)
    }

    /// A look at a key that saw another row than the oracle's.
    #[cold]
    pub(crate) fn wrong_look(&self, look: &Look) -> Box<Violation> {
        let generation = self.history.generation();
        let task = self.task;
        let what = match look.seen.what {
            Observation::RowSaved { .. } => Finding::SavedRowDiffers { task, generation },
            _ => Finding::QueryDiffers { task, generation },
        };
        self.violation(what, vec![look.seen])
    }

    /// An input that is not the first one on its channel.
    #[cold]
    pub(crate) fn out_of_order(&self, due: Option<&Sent>, entry: &Entry) -> Box<Violation> {
        if let Some(due) = due {
            return self.illegal(entry, Disorder::NextTuple(due.tuple()));
        }
        let Some(emitter) = self.history.task(entry.from) else {
            return self.illegal(entry, Disorder::NoChannel);
        };
        let Some(cut) = emitter.mark(self.checkpoint) else {
            return self.illegal(entry, Disorder::NothingSent);
        };
        let mut later = emitter.entries.range(cut.entries, u64::MAX).flatten();
        let Some(cause) = later.find(|other| other.root == entry.root) else {
            return self.illegal(entry, Disorder::NothingSent);
        };
        let (task, tuple, from) = (self.task, entry.tuple(), entry.from);
        let what = Finding::SentAfterSnapshot { task, tuple, from, checkpoint: self.checkpoint };
        let mut events = vec![self.history.witness(entry.from, cause)];
        events.extend(self.history.cut_witness(entry.from, self.checkpoint));
        events.push(self.history.witness(self.task, entry));
        self.violation(what, events)
    }

    /// Two copies of a bolt executed the same input with the same state.
    #[inline]
    pub(crate) fn compare(
        &self,
        entry: &Entry,
        mine: &Deed,
        (other, survived): &(Deed, bool),
    ) -> Judged<()> {
        if mine == other {
            return Ok(());
        }
        let (component, root) = (self.component.id, entry.root);
        let what = match *survived {
            true => Finding::StateInField { component, root },
            false => Finding::NotRepeatable { component, root },
        };
        Err(self.violation(what, vec![self.history.witness(self.task, entry)]))
    }

    /// An update of another key group than the key's.
    #[cold]
    pub(crate) fn wrong_group(&self, entry: &Entry, due: Option<u16>) -> Box<Violation> {
        let (task, tuple) = (self.task, entry.tuple());
        let found = entry.group().map(|group| group.0);
        let what = Finding::WrongKeyGroup { task, tuple, found, expected: due };
        let events = vec![self.history.witness(self.task, entry)];
        self.violation(what, events)
    }

    /// After an execution: did user code do here what the engine says that it did?
    #[inline(always)]
    pub(crate) fn check(
        &self,
        entry: &Entry,
        outcome: Outcome,
        after: &OracleCollector<'_>,
        undeclared: Option<u16>,
    ) -> Judged<()> {
        let high = || u16::from(after.streams_used >> 15 != 0) << 15;
        let used = || after.streams_used as u16 & 0x7fff | high();
        let false_end = entry.ended != 0 && entry.ended & used() != 0;
        let calm = outcome.is_ok() && after.asked == after.answers.len() && undeclared.is_none();
        if calm && !false_end && after.astray.is_none() {
            return Ok(());
        }
        if let Some(astray) = after.astray.filter(|_| after.asked == after.answers.len()) {
            return Err(self.astray(entry, astray));
        }
        Err(self.disagreement(entry, outcome, after, undeclared))
    }

    #[cold]
    fn disagreement(
        &self,
        entry: &Entry,
        outcome: Outcome,
        after: &OracleCollector<'_>,
        undeclared: Option<u16>,
    ) -> Box<Violation> {
        let (task, tuple) = (self.task, entry.tuple());
        let what = if let Err(error) = outcome {
            Finding::FailsInOracle { task, tuple, error: UserText::from(&error) }
        } else if after.asked != after.answers.len() {
            let (found, expected) = (after.answers.len() as u64, after.asked as u64);
            Finding::CallsDiffer { task, tuple, found, expected }
        } else if let Some(cell) = undeclared {
            Finding::UndeclaredState { task, tuple, cell }
        } else {
            Finding::EmitsInOracle { task, tuple }
        };
        let events = vec![self.history.witness(self.task, entry)];
        self.violation(what, events)
    }

    /// A tuple took a way that its grouping does not allow.
    #[cold]
    fn astray(&self, entry: &Entry, astray: Astray) -> Box<Violation> {
        let part = &self.dataflow.parts[usize::from(self.component.id.0)];
        let outlet = &part.outlets[usize::from(astray.outlet)];
        let (grouping, child) = (Name(outlet.grouping.to_string()), astray.child);
        let (task, tuple) = (self.task, entry.tuple());
        let target = |index: u16| TaskId(outlet.first + index);
        let mut events = vec![self.history.witness(self.task, entry)];
        let (found, expected) = match astray.how {
            Wrong::Target(got, due) => (target(got), target(due)),
            Wrong::Index(index) => {
                let (to, tasks) = (ComponentId(outlet.to), outlet.tasks);
                let what = Finding::NoSuchTask { task, tuple, child, grouping, to, index, tasks };
                return self.violation(what, events);
            }
        };
        let what = Finding::Misrouted { task, tuple, child, grouping, found, expected };
        let taken = self.history.task(found).and_then(|of_task| {
            let mut entries = of_task.entries.until(u64::MAX).flatten();
            entries.find(|other| {
                (other.from, other.root, other.child) == (self.task, entry.root, child)
            })
        });
        events.extend(taken.map(|taken| self.history.witness(found, taken)));
        self.violation(what, events)
    }

    /// The offset that the cut of a spout task holds must be the next one to read.
    #[cold]
    pub(crate) fn wrong_position(&self, partition: usize, next: u64) -> Judged<()> {
        let partition = Partition(partition as u16);
        let mut said = self.of_task.positions(self.checkpoint);
        let found = said.find(|root| root.partition() == partition).map(|root| root.offset());
        if found == Some(next) {
            return Ok(());
        }
        let what = Finding::OffsetDiffers {
            task: self.task,
            checkpoint: self.checkpoint,
            generation: self.history.generation(),
            partition,
            found,
            expected: next,
        };
        let events = self.history.cut_witness(self.task, self.checkpoint);
        Err(self.violation(what, events.into_iter().collect()))
    }

    #[cold]
    pub(crate) fn undrained(&self, from: TaskId, first: &Sent, rest: u64) -> Box<Violation> {
        let what = Finding::TuplesLeftOut {
            from,
            to: self.task,
            tuples: rest,
            checkpoint: self.checkpoint,
            first: first.tuple(),
        };
        self.cut_violation(what, from, Vec::new())
    }
}
