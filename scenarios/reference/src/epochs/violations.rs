//! Builds the violations that the oracle reports for an epoch. Mostly cold code.
//!
//! An epoch is the interval between two completed checkpoints. An *entry* is one execution that the
//! engine has reported, and a *channel* holds the elements that the oracle expects from one sender.
//! A *witness* is an observation that serves as evidence, and a task's *cut* is its snapshot.

use stormglass_api::component::Outcome;
use stormglass_api::ids::{ComponentId, Partition, TaskId};
use stormglass_cluster::observation::Observation;
use stormglass_format::budget::Name;
use stormglass_verdict::finding::{
    ElementKind, Finding, OrderViolation, StreamElement, UserText, Violation, Witness,
};

use super::collector::{MisroutedTuple, OracleChannel, OracleCollector, RoutingError, SentTuple};
use super::epoch::{CheckResult, EpochReplay};
use super::repeatability::ExecutionResult;
use crate::history::{ExecutionEntry, StateRead};

impl EpochReplay<'_> {
    pub(crate) fn violation(&self, finding: Finding, events: Vec<Witness>) -> Box<Violation> {
        let subject = self.dataflow.subject(self.task);
        Box::new(Violation { subject, finding, at: self.at, events })
    }

    /// Builds the violation for a record or tick that a spout has read out of order.
    #[cold]
    pub(crate) fn source_violation(
        &self,
        entry: &ExecutionEntry,
        why: OrderViolation,
    ) -> Box<Violation> {
        let kind = if entry.child.is_tick() { ElementKind::Tick } else { ElementKind::Tuple };
        self.order_violation(entry, kind, why)
    }

    fn order_violation(
        &self,
        entry: &ExecutionEntry,
        kind: ElementKind,
        why: OrderViolation,
    ) -> Box<Violation> {
        let (task, tuple) = (self.task, StreamElement { id: entry.tuple(), kind });
        let generation = self.history.generation();
        let finding = Finding::OutOfOrder { task, tuple, from: entry.from, generation, why };
        self.violation(finding, self.evidence(entry, kind))
    }

    /// Returns the observation that witnesses an execution. Such an observation names a record, so
    /// for inputs that are not tuples, the snapshot that ends the epoch is used instead.
    fn evidence(&self, entry: &ExecutionEntry, kind: ElementKind) -> Vec<Witness> {
        match kind {
            ElementKind::Tuple => vec![self.history.witness(self.task, entry)],
            _ => Vec::from_iter(self.history.cut_witness(self.task, self.checkpoint)),
        }
    }

    /// Returns the kind of an input that is not the next on its channel.
    fn kind_of(&self, entry: &ExecutionEntry, channel: &OracleChannel) -> ElementKind {
        let mut components = self.dataflow.topology.components().iter();
        match channel.sent.iter().find(|sent| sent.tuple() == entry.tuple()) {
            Some(sent) => sent.kind,
            None if components.any(|spout| spout.timing.source.is_some()) => ElementKind::Unknown,
            None => ElementKind::Tuple,
        }
    }

    /// Reports the next element of a channel as missing, if it was caused by event time and the
    /// task did not execute it later either.
    fn missing_element(&self, from: TaskId, channel: &OracleChannel) -> Option<Finding> {
        let (received, due) = channel.sent.split_at(channel.next);
        let next = due.first().filter(|next| next.kind != ElementKind::Tuple)?;
        let entries = self.task_history.entries.until(u64::MAX).flatten();
        let mut later =
            entries.filter(|entry| entry.from.task() == Some(from)).skip(received.len());
        if later.any(|entry| entry.tuple() == next.tuple()) {
            return None;
        }
        // The result of another timer that the same record has fired, which the finding also names.
        let is_sibling = |last: &&SentTuple| {
            matches!(last.kind, ElementKind::TimerResult(_))
                && last.root == next.root
                && last.kind != next.kind
        };
        let earlier = received.last().filter(is_sibling).map(SentTuple::element);
        let (task, generation) = (self.task, self.history.generation());
        Some(Finding::ElementMissing { task, from, generation, missing: next.element(), earlier })
    }

    /// Builds the violation for a state read that returned a row different from the oracle's.
    #[cold]
    pub(crate) fn read_violation(&self, read: &StateRead) -> Box<Violation> {
        let generation = self.history.generation();
        let task = self.task;
        let finding = match read.witness.observation {
            Observation::RowSaved { .. } => Finding::SavedRowDiffers { task, generation },
            _ => Finding::QueryDiffers { task, generation },
        };
        self.violation(finding, vec![read.witness])
    }

    /// Builds the violation for an input that is not the next tuple on its channel.
    #[cold]
    pub(crate) fn channel_violation(
        &self,
        channel: &OracleChannel,
        entry: &ExecutionEntry,
    ) -> Box<Violation> {
        let kind = self.kind_of(entry, channel);
        // An element that is due later shows that the next one was skipped.
        let is_due = channel.sent[channel.next..].iter().any(|sent| sent.tuple() == entry.tuple());
        if is_due
            && let Some(finding) =
                entry.from.task().and_then(|from| self.missing_element(from, channel))
        {
            return self.violation(finding, self.evidence(entry, kind));
        }
        if let Some(next) = channel.sent.get(channel.next) {
            return self.order_violation(entry, kind, OrderViolation::NextTuple(next.element()));
        }
        // The channel is empty. Find out whether the sender emitted the tuple only after its
        // snapshot.
        let sender = entry.from.task().and_then(|from| Some((from, self.history.task(from)?)));
        let Some((from, emitter)) = sender else {
            return self.order_violation(entry, kind, OrderViolation::NoChannel);
        };
        let Some(cut) = emitter.cut(self.checkpoint) else {
            return self.order_violation(entry, kind, OrderViolation::NothingSent);
        };
        let mut later = emitter.entries.range(cut.entries, u64::MAX).flatten();
        let Some(cause) = later.find(|other| other.root == entry.root) else {
            return self.order_violation(entry, kind, OrderViolation::NothingSent);
        };
        let (task, tuple) = (self.task, StreamElement { id: entry.tuple(), kind });
        let finding = Finding::SentAfterSnapshot { task, tuple, from, checkpoint: self.checkpoint };
        let mut events = vec![self.history.witness(from, cause)];
        events.extend(self.history.cut_witness(from, self.checkpoint));
        events.push(self.history.witness(self.task, entry));
        self.violation(finding, events)
    }

    /// Checks that two copies of a bolt produced the same result from the same input and state. If
    /// the second copy has survived a restart, a difference means that the bolt keeps state in a
    /// field.
    #[inline]
    pub(crate) fn check_repeatable(
        &self,
        entry: &ExecutionEntry,
        result: &ExecutionResult,
        (other, is_survivor): &(ExecutionResult, bool),
    ) -> CheckResult<()> {
        if result == other {
            return Ok(());
        }
        let (component, root) = (self.component.id, entry.root);
        let finding = match *is_survivor {
            true => Finding::StateInField { component, root },
            false => Finding::NotRepeatable { component, root },
        };
        Err(self.violation(finding, vec![self.history.witness(self.task, entry)]))
    }

    /// Builds the violation for an update of the wrong key group.
    #[cold]
    pub(crate) fn key_group_violation(
        &self,
        entry: &ExecutionEntry,
        sent: &SentTuple,
        expected: Option<u16>,
    ) -> Box<Violation> {
        let (task, tuple) = (self.task, sent.element());
        let found = entry.group().map(|group| group.0);
        // If a timer is missing or extra, a watermark and a timer's result swap ids.
        let finding = match (sent.kind, found) {
            (ElementKind::TimerResult(_), None) => {
                Finding::WatermarkBeforeResult { task, from: entry.from, missing: tuple }
            }
            (ElementKind::Watermark(_), Some(_)) => {
                Finding::TupleBeforeWatermark { task, from: entry.from, watermark: tuple }
            }
            _ => Finding::WrongKeyGroup { task, tuple, found, expected },
        };
        self.violation(finding, self.evidence(entry, sent.kind))
    }

    /// Checks that user code behaved in the oracle as the engine reported.
    #[inline(always)]
    pub(crate) fn check_execution(
        &self,
        entry: &ExecutionEntry,
        outcome: Outcome,
        collector: &OracleCollector<'_>,
        undeclared: Option<u16>,
    ) -> CheckResult<()> {
        // In the mask of an entry, bit 15 stands for all streams from 15 on.
        let high = || u16::from(collector.streams_used >> 15 != 0) << 15;
        let used = || collector.streams_used as u16 & 0x7fff | high();
        let emitted_on_unused = entry.unused_streams != 0 && entry.unused_streams & used() != 0;
        let is_consistent = outcome.is_ok()
            && collector.nondet_calls == collector.nondet_values.len()
            && undeclared.is_none();
        if is_consistent && !emitted_on_unused && collector.misrouted.is_none() {
            return Ok(());
        }
        if let Some(misrouted) = collector.misrouted
            && collector.nondet_calls == collector.nondet_values.len()
        {
            return Err(self.routing_violation(entry, collector.kind, misrouted));
        }
        Err(self.execution_violation(entry, outcome, collector, undeclared))
    }

    #[cold]
    fn execution_violation(
        &self,
        entry: &ExecutionEntry,
        outcome: Outcome,
        collector: &OracleCollector<'_>,
        undeclared: Option<u16>,
    ) -> Box<Violation> {
        let (task, tuple) = (self.task, StreamElement { id: entry.tuple(), kind: collector.kind });
        let finding = if let Err(error) = outcome {
            Finding::FailsInOracle { task, tuple, error: UserText::from(&error) }
        } else if collector.nondet_calls != collector.nondet_values.len() {
            let (found, expected) =
                (collector.nondet_values.len() as u64, collector.nondet_calls as u64);
            Finding::CallsDiffer { task, tuple, found, expected }
        } else if let Some(cell) = undeclared {
            Finding::UndeclaredState { task, tuple, cell }
        } else {
            Finding::EmitsInOracle { task, tuple }
        };
        self.violation(finding, self.evidence(entry, collector.kind))
    }

    /// Builds the violation for a tuple that was sent to a target that its grouping does not allow.
    #[cold]
    fn routing_violation(
        &self,
        entry: &ExecutionEntry,
        kind: ElementKind,
        wrong: MisroutedTuple,
    ) -> Box<Violation> {
        let routing = &self.dataflow.routing[usize::from(self.component.id.0)];
        let outlet = &routing.outlets[usize::from(wrong.outlet)];
        let (grouping, child) = (Name(outlet.grouping.to_string()), wrong.child);
        let (task, tuple) = (self.task, StreamElement { id: entry.tuple(), kind });
        let target = |index: u16| TaskId(outlet.first_task + index);
        let mut events = self.evidence(entry, kind);
        let (found, expected) = match wrong.error {
            RoutingError::WrongTarget(actual, expected) => (target(actual), target(expected)),
            RoutingError::InvalidIndex(index) => {
                let (to, tasks) = (ComponentId(outlet.to), outlet.tasks);
                let finding =
                    Finding::NoSuchTask { task, tuple, child, grouping, to, index, tasks };
                return self.violation(finding, events);
            }
        };
        let finding = Finding::Misrouted { task, tuple, child, grouping, found, expected };
        let consumed = self.history.task(found).and_then(|task_history| {
            let mut entries = task_history.entries.until(u64::MAX).flatten();
            entries.find(|other| {
                (other.from, other.root, other.child) == (self.task.into(), entry.root, child)
            })
        });
        events.extend(consumed.map(|taken| self.history.witness(found, taken)));
        self.violation(finding, events)
    }

    /// Checks that the offset in a spout task's snapshot is the next one to read.
    #[cold]
    pub(crate) fn check_offset(&self, partition: usize, next: u64) -> CheckResult<()> {
        let partition = Partition(partition as u16);
        let mut reported = self.task_history.positions(self.checkpoint);
        let found = reported.find(|root| root.partition() == partition).map(|root| root.offset());
        if found == Some(next) {
            return Ok(());
        }
        let finding = Finding::OffsetDiffers {
            task: self.task,
            checkpoint: self.checkpoint,
            generation: self.history.generation(),
            partition,
            found,
            expected: next,
        };
        let events = self.history.cut_witness(self.task, self.checkpoint);
        Err(self.violation(finding, events.into_iter().collect()))
    }

    #[cold]
    pub(crate) fn left_out_violation(
        &self,
        from: TaskId,
        first: &SentTuple,
        tuples: u64,
    ) -> Box<Violation> {
        let finding = Finding::TuplesLeftOut {
            from,
            to: self.task,
            tuples,
            checkpoint: self.checkpoint,
            first: first.element(),
        };
        self.cut_violation(finding, from, Vec::new())
    }
}
