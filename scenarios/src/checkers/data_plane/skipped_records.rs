//! Verifies that the broker drops no record before its retention expires, and that a source skips
//! only records that the broker has dropped (`no-loss`).
//!
//! Also diagnoses runs that cannot finish because of their input, and proves the cause: either the
//! only copy of a record is gone, or a spout or bolt also fails outside the engine.
//!
//! Does not verify: errors that occur only in the engine. They are not excused: they violate
//! `progress` if they persist, and count for a threshold on `errors`.
//!
//! A `Root` identifies an input record. To fail *outside the engine* is to fail when the
//! component's code is run directly on the input, without a cluster. A *hosted* component is real
//! JVM code, which cannot be run that way.

use std::cmp::Reverse;
use std::sync::Arc;

use stormglass_api::component::ComponentError;
use stormglass_api::ids::{ComponentId, Partition, Root, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::{Component, SourceKind};
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_external::SubprocessFailure;
use stormglass_format::scenario::{Guarantee, Role, Scenario};
use stormglass_inputs::records;
use stormglass_reference::dataflow::Dataflow;
use stormglass_reference::order_free::{error_of_bolt, fails_alone, fails_on_input};
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::finding::{Finding, Invariant, Subject, UserText};
use stormglass_verdict::pending::Pending;
use stormglass_verdict::report::{CheckedEvent, Findings};

use crate::checkers::checker::{Checker, FaultEffects, Frequent, RunDescription};
use crate::checkers::deadlines::Deadlines;
use crate::checkers::succession::Succession;
use crate::outcome::record_outcomes::{OutcomeEffect, OutcomeRule, RecordOutcome};
use crate::outcome::{CodeFailure, ErrorFacts, InconclusiveReason, Why};

const BROKER: Subject = Subject::Role(Role::Broker);
/// Number of failures after which an error is considered permanent.
const PERMANENT_AFTER: u32 = 3;

/// Number of records that are evaluated in the search for the one whose replay fails.
const MAX_EVALUATED_RECORDS: u64 = 1_000_000;

const MAX_REPORTED_ERRORS: usize = 5;
const MAX_RECORD_CHARS: usize = 100;

/// Tracks input records that were dropped or that make user code fail.
#[derive(Clone, Debug)]
pub(crate) struct PoisonInputChecker {
    dataflow: Arc<Dataflow>,
    scenario: Arc<Scenario>,
    log: InputLog,
    retention: Option<Span>,
    /// Whether the broker was asked to drop records.
    trim_requested: bool,
    deadlines: Deadlines,
    last_executed: Option<(TaskId, Root)>,
    /// The error of the task that is about to fail, and whether it came from a callback.
    pending_error: Option<(ComponentError, bool)>,
    /// The failures of subprocesses since a task last failed.
    subprocess_failures: Vec<SubprocessFailure>,
    /// By component and record: the number of failures, and the last error.
    failures: SortedMap<(ComponentId, Root), (u32, ComponentError)>,
    /// By component and error.
    repeated: SortedMap<(ComponentId, String), RepeatedError>,
    /// The first error that was proved permanent, and the time of the proof.
    permanent_error: Option<(Instant, Why)>,
    last_failure: Option<TaskError>,
    /// By partition: the first record that was not dropped on request.
    truncated: SortedMap<Partition, u64>,
    /// By partition: the broker's last reported start offset.
    starts: SortedMap<Partition, u64>,
    /// By partition: the record at which a source stopped, and the first offset still available.
    lost: SortedMap<Partition, (Root, u64)>,
}

#[derive(Clone, Debug)]
struct TaskError {
    at: Instant,
    root: Root,
    component: ComponentId,
    error: ComponentError,
}

/// Failures of a component with one error.
#[derive(Clone, Debug)]
struct RepeatedError {
    /// The last failing record; `None` if the error comes from timers or their results.
    root: Option<Root>,
    error: ComponentError,
    times: u32,
}

impl Checker for PoisonInputChecker {
    const INVARIANTS: &[Invariant] = &[Invariant::NoLoss];
    const READS: &[Frequent] = &[Frequent::Executed];

    fn new(run: &RunDescription) -> Self {
        PoisonInputChecker {
            dataflow: Arc::clone(&run.dataflow),
            log: run.log.clone(),
            retention: run.retention,
            scenario: Arc::clone(&run.scenario),
            trim_requested: false,
            pending_error: None,
            subprocess_failures: Vec::new(),
            repeated: SortedMap::new(),
            permanent_error: None,
            last_failure: None,
            deadlines: Deadlines::new(run),
            last_executed: None,
            failures: SortedMap::new(),
            truncated: SortedMap::new(),
            starts: SortedMap::new(),
            lost: SortedMap::new(),
        }
    }

    fn on_fault(&mut self, effects: &FaultEffects) {
        self.trim_requested = effects.trimmed;
        self.deadlines.on_fault(effects);
    }

    fn succeed(&mut self, old: Self, _: &Succession) {
        (self.truncated, self.starts) = (old.truncated, old.starts);
    }

    fn on_observation(&mut self, event: &mut CheckedEvent<'_>) {
        match event.observation {
            Observation::Input(input) => self.on_input_event(input, event),
            Observation::TaskFailed { task, .. } => self.on_task_failed(task, event.at),
            _ => {}
        }
    }

    fn on_detail(&mut self, _: NodeId, detail: &Detail) {
        if let Detail::Error { error, in_callback, .. } = detail {
            self.pending_error = Some((error.clone(), *in_callback));
        }
    }

    #[inline]
    fn on_executed(&mut self, _: Instant, _: NodeId, batch: &[Observation], _: &mut Findings) {
        if let Some(&Observation::Executed { task, root, .. }) = batch.last() {
            self.last_executed = Some((task, root));
        }
    }
}

impl PoisonInputChecker {
    pub(crate) fn on_subprocess_failure(&mut self, failure: &SubprocessFailure) {
        self.subprocess_failures.push(failure.clone());
    }

    /// Handles an error that a spout or bolt returned for the record that it was executing.
    fn on_task_failed(&mut self, task: TaskId, now: Instant) {
        let mut subprocess_failures = std::mem::take(&mut self.subprocess_failures);
        let Some((error, in_callback)) = self.pending_error.take() else { return };
        let Some((_, root)) = self.last_executed.filter(|(last, _)| *last == task) else { return };
        let dataflow = Arc::clone(&self.dataflow);
        let Some(component) = dataflow.component(task) else { return };
        // A bolt outlives its subprocess, so other subprocesses can have failed since.
        subprocess_failures
            .retain(|failure| !component.is_external || failure.message() == error.0);
        if component.is_external || !subprocess_failures.is_empty() {
            let failure = subprocess_failures.pop().unwrap_or_else(|| error.0.into());
            let [error, output] = [failure.why, failure.last_output].map(UserText);
            let failure = CodeFailure {
                subprocess_output: Some(output),
                ..CodeFailure::new(component.id, error)
            };
            self.permanent_error.get_or_insert((now, failure.into()));
            return;
        }
        self.last_failure =
            Some(TaskError { at: now, root, component: component.id, error: error.clone() });
        let times = self.failures.get(&(component.id, root)).map_or(0, |(times, _)| *times);
        self.failures.insert((component.id, root), (times + 1, error.clone()));
        // A timer's results are attributed to whichever record's watermark fired the timer.
        let after_timers =
            dataflow.upstream(component).any(|source| source.timing.timer_slot.is_some());
        let root = Some(root).filter(|root| !in_callback && !after_timers && !root.is_timer());
        let times =
            self.repeated.get(&(component.id, error.0.clone())).map_or(0, |repeat| repeat.times);
        let failure = RepeatedError { root, error, times: times + 1 };
        if self.permanent_error.is_none() && self.is_permanent(component, &failure) {
            self.permanent_error = Some((now, self.failure_reason(component.id, &failure)));
        }
        self.repeated.insert((component.id, failure.error.0.clone()), failure);
    }

    /// Whether an error is a bug in the job that no restart can get past. Without state, it
    /// suffices that the record fails on its own. With state, the error must have occurred several
    /// times, and the component must also fail outside the engine.
    fn is_permanent(&self, component: &Component, failure: &RepeatedError) -> bool {
        let (dataflow, log) = (&self.dataflow, &self.log);
        if component.is_hosted() || dataflow.topology.externals().next().is_some() {
            // Nothing can be executed outside of the engine.
            return failure.times >= PERMANENT_AFTER;
        }
        let same_error = Some((usize::from(component.id.0), failure.error.clone()));
        let fails_in_isolation =
            || failure.root.is_some_and(|root| fails_alone(dataflow, log, root) == same_error);
        if !dataflow.upstream(component).chain([component]).any(Component::has_state) {
            return fails_in_isolation();
        }
        let times = |root| self.failures.get(&(component.id, root)).map_or(0, |(times, _)| *times);
        let stuck = failure.root.is_none_or(|root| times(root) >= PERMANENT_AFTER);
        // Evaluate the whole input at most once per doubling of the failure count.
        let fails_on_whole_input = || {
            let is_due = failure.times == PERMANENT_AFTER || failure.times.is_power_of_two();
            let is_same_component =
                |(failing, _): (usize, ComponentError)| failing == usize::from(component.id.0);
            is_due && fails_on_input(dataflow, log).is_some_and(is_same_component)
        };
        failure.times >= PERMANENT_AFTER
            && (fails_in_isolation() || stuck && fails_on_whole_input())
    }

    fn failure_reason(&self, component: ComponentId, failure: &RepeatedError) -> Why {
        let record = failure.root.map(|root| (root, UserText(self.text_prefix(root))));
        CodeFailure { record, ..CodeFailure::new(component, UserText::from(&failure.error)) }.into()
    }

    /// Returns the beginning of a record's text.
    fn text_prefix(&self, root: Root) -> String {
        let log = self.log.partitions.get(usize::from(root.partition().0));
        let record = log.and_then(|log| log.record(root.offset()));
        record.map_or(String::new(), |record| record.text.chars().take(MAX_RECORD_CHARS).collect())
    }

    /// Returns the error that ends the run, and its time. The run continues if the scenario has a
    /// restart strategy to demonstrate, or if the job can get past a record: with at-most-once, or
    /// with a queue, which can dead-letter it.
    pub(crate) fn fatal_error(&self) -> Option<&(Instant, Why)> {
        let Scenario { restart_strategy, guarantee, .. } = &*self.scenario;
        let reads_log = |spout: &Component| spout.source.kind == SourceKind::Log;
        self.permanent_error.as_ref().filter(|(_, why)| {
            matches!(why, Why::CodeFails { failure } if failure.subprocess_output.is_some())
                || restart_strategy.is_none()
                    && *guarantee != Guarantee::AtMostOnce
                    && self.dataflow.topology.spouts().all(reads_log)
        })
    }

    /// Checks a report of the broker or a source that records are gone.
    fn on_input_event(&mut self, input: InputEvent, event: &mut CheckedEvent<'_>) {
        match input {
            InputEvent::Trimmed { partition, start, .. } => {
                let known = self.starts.entry(partition).or_default();
                *known = start.max(*known);
                let first_retained = self.first_retained(partition, event.at);
                if start > first_retained {
                    let finding =
                        Finding::DroppedEarly { root: Root::new(partition, first_retained) };
                    event.report(BROKER, finding, []);
                }
            }
            InputEvent::Truncated { partition, start, .. } if self.trim_requested => {
                let known = self.truncated.entry(partition).or_default();
                *known = start.max(*known);
            }
            InputEvent::Truncated { .. } => {
                event.report(BROKER, Finding::DroppedUnasked, []);
            }
            InputEvent::Rewound { .. }
            | InputEvent::ChangesLost { .. }
            | InputEvent::TakenOver { .. }
            | InputEvent::PartitionAssigned { .. }
            | InputEvent::PartitionRevoked { .. }
            | InputEvent::OffsetsRefused { .. }
            | InputEvent::Resumed { .. }
            | InputEvent::Acknowledged { .. }
            | InputEvent::BatchCommitted { .. }
            | InputEvent::Committed { .. } => {}
            InputEvent::Lost { next, start, .. } => {
                let known = self.starts.get(&next.partition()).copied().unwrap_or(0);
                if start > known || next.offset() >= start {
                    let subject = Subject::Role(Role::Worker);
                    event.report(subject, Finding::SkippedRecord { root: next }, []);
                } else {
                    self.lost.insert(next.partition(), (next, start));
                }
            }
        }
    }

    /// Returns the first offset of a partition that the broker must still have.
    fn first_retained(&self, partition: Partition, now: Instant) -> u64 {
        let truncated = self.truncated.get(&partition).copied().unwrap_or(0);
        let Some(retention) = self.retention else { return truncated };
        // Allow for a broker clock that runs fast.
        let slack = self.deadlines.gain(now.since(Instant::ZERO));
        let log = &self.log.partitions[usize::from(partition.0)];
        match (now + slack).nanos().checked_sub(retention.as_nanos()) {
            Some(before) => log.end_at(Instant(before)).max(truncated),
            None => truncated,
        }
    }

    /// Returns the input problem that keeps the run from finishing, if there is one. `committed`
    /// returns the offset that completed checkpoints have reached in a partition.
    pub(crate) fn pending(&self, committed: impl Fn(Partition) -> u64) -> Option<Pending> {
        if let Some((next, start)) = self.uncommitted_loss(committed) {
            return Some(Pending::RecordsGone { next, records: start - next.offset() });
        }
        let permanent = self.failures.iter().filter(|(_, (times, _))| *times >= PERMANENT_AFTER);
        let (&(component, root), &(times, _)) = permanent.max_by_key(|(_, (times, _))| *times)?;
        Some(Pending::RecordFails { root, component, times: times.into() })
    }

    /// The records on which a component returned an error, the most frequent first.
    pub(crate) fn errors(&self) -> Vec<ErrorFacts> {
        let mut failures: Vec<_> = self.failures.iter().collect();
        failures.cold_sort_by_key(|(_, (times, _))| Reverse(*times));
        failures.truncate(MAX_REPORTED_ERRORS);
        let may_replay = self.scenario.may_repeat_updates() || self.scenario.allows("upgrade");
        let facts = failures.into_iter().map(|(&(component, root), (times, error))| ErrorFacts {
            component: self.dataflow.topology.component(component).name.to_string(),
            record: self.dataflow.topology.record_name(root),
            text: self.text_prefix(root),
            error: error.0.clone(),
            times: (*times).into(),
            needs_replay: self.scenario.generated_files
                && may_replay
                && self.needs_replay(component, root, error),
        });
        facts.collect()
    }

    /// Returns an entry of `lost` whose record completed checkpoints have not passed.
    fn uncommitted_loss(&self, committed: impl Fn(Partition) -> u64) -> Option<(Root, u64)> {
        self.lost.values().copied().find(|(next, _)| committed(next.partition()) <= next.offset())
    }

    /// Returns the reason why a job still fails at `now`, if a legal replay explains that.
    pub(crate) fn replay_proof(&self, now: Instant) -> Option<InconclusiveReason> {
        let TaskError { at, root, component, error } = self.last_failure.as_ref()?;
        let convergence_timeout = self.scenario.drain_timeout(records::duration(&self.log));
        let is_recent = now < *at + convergence_timeout.scale(1, 2);
        let failure = CodeFailure::new(*component, error.into());
        (is_recent
            && self.scenario.may_repeat_updates()
            && self.needs_replay(*component, *root, error))
        .then(|| {
            InconclusiveReason::job_failed(CodeFailure { needs_replay: true, ..failure }.into())
        })
    }

    /// Whether a replay explains an error: outside the engine, the bolt accepts the input as it is,
    /// but returns the same error if one record is delivered twice.
    fn needs_replay(&self, component: ComponentId, root: Root, error: &ComponentError) -> bool {
        let Self { dataflow, log, .. } = self;
        if dataflow.topology.externals().next().is_some() {
            return false;
        }
        // Downstream of a buffering bolt, the failing tuple can stem from any record.
        let upstream = dataflow.upstream(dataflow.topology.component(component));
        let spouts = upstream.filter(|component| component.inputs.is_empty());
        let records = spouts.flat_map(|spout| spout.partitions.clone()).flat_map(|partition| {
            let offsets = 0..log.partitions[usize::from(partition)].len();
            offsets.map(move |offset| Root::new(Partition(partition), offset))
        });
        let others = records.take((MAX_EVALUATED_RECORDS / log.len().max(1)) as usize);
        let error_with = |repeated| error_of_bolt(dataflow, log, component, repeated);
        let explains = |root| error_with(Some(root)).as_ref() == Some(error);
        error_with(None).is_none() && [root].into_iter().chain(others).any(explains)
    }

    /// Returns the outcome of the records that the broker has dropped before the job committed
    /// them.
    pub(crate) fn dropped_records(
        &self,
        committed: impl Fn(Partition) -> u64,
    ) -> Option<RecordOutcome> {
        let (first, start) = self.uncommitted_loss(committed)?;
        let on_request = self.truncated.get(&first.partition()) >= Some(&start);
        let detail = Some(match self.retention.filter(|_| !on_request) {
            Some(retention) => format!("the broker dropped them after {retention}"),
            None => "a fault made the broker drop them".to_string(),
        });
        let (topic, _) = self.dataflow.topology.topic_of(first.partition());
        let records = self.lost.values().map(|(next, start)| start - next.offset()).sum();
        Some(RecordOutcome {
            detail,
            ..RecordOutcome::new(OutcomeRule::Retention, OutcomeEffect::Lost, topic, records)
        })
    }

    /// Returns the reason why the run cannot finish, if it is proved.
    pub(crate) fn proof(&self) -> Option<InconclusiveReason> {
        let repeats = self.repeated.values().any(|failure| failure.times >= PERMANENT_AFTER);
        self.permanent_error
            .clone()
            .filter(|_| repeats)
            .map(|(_, why)| InconclusiveReason::job_failed(why))
    }
}
