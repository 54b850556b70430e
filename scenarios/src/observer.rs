//! The observer of a run: passes each observation to the checkers and the metrics, and fires the
//! triggers of the fault plan.
//!
//! An *observation* is an event that a simulated process reports, and a *detail* is a report of any
//! other type. The observer answers each observation with a `Watch`: continue, yield to the driver
//! of the run after the current handler, or crash the reporting process at once.

use std::sync::Arc;

use stormglass_api::component::hosted::{HostedCall, HostedInput};
use stormglass_api::ids::{Attempt, CheckpointId, Root, TaskId};
use stormglass_api::operators::audit::AuditEvent;
use stormglass_api::topology::Topology;
use stormglass_cluster::message::Message;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::detail::{Detail, StateLoaded};
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::observation::hdfs::GrowingFileEvent;
use stormglass_cluster::observation::input::InputEvent;
use stormglass_cluster::observation::wire::WireEvent;
use stormglass_cluster::observation::{CheckpointStep, Observation};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::raft::RaftPoint;
use stormglass_cluster::services::locks::{HeldBack, LockWait};
use stormglass_connectors::postgres::checker::SharedTableReport;
use stormglass_engine::node::Node;
use stormglass_external::SubprocessFailure;
use stormglass_format::plan::{PlannedFault, Resolved, Trigger};
use stormglass_format::scenario::{EventKind, EventSubject, ProtocolPhases, Target};
use stormglass_sim::fault::Fault;
use stormglass_sim::node::{Event, IoStep, MachineId, NodeId};
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Between;
use stormglass_sim::watch::{Stamp, Watch, Watcher, watch_each};
use stormglass_verdict::layout::ClusterLayout;

use crate::checkers::Checkers;
use crate::checkers::checker::{Frequent, RunDescription};
use crate::metrics::Metrics;
use crate::outcome::recording::{FaultInterval, RunHistory};
use crate::outcome::rows::RowRecorder;
use crate::outcome::steps::{ProtocolStep, StepKind};
use crate::protocol_state::ProtocolTracker;
use crate::run::host::HostRun;
use crate::trace::recorder::TraceRecorder;

mod activity;
mod dedup;
mod deployments;
pub(crate) mod queue_reader;
mod sums;
pub(crate) mod targets;
pub(crate) mod trigger;

use activity::Activity;
use dedup::{BatchDeduplicator, DecisionDeduplicator};
use queue_reader::QueueReader;
use sums::SumValidator;
use targets::{TargetResolver, TriggerContext};
use trigger::{ConditionalTrigger, TriggerInput};

/// Number of event kinds that triggers can wait for.
const EVENT_KINDS: usize = EventKind::ALL.len();
/// Trigger count that means that no trigger is waiting.
const NEVER: u64 = u64::MAX;
/// Maximum number of observations kept for a timeline; later ones are dropped.
const MAX_CONTROL_EVENTS: usize = 100_000;
/// Maximum number of protocol steps that a run keeps. The oldest are dropped.
const MAX_STEPS: usize = 1_000_000;

#[derive(Clone, Debug)]
pub(crate) struct RunObserver {
    pub(crate) checkers: Checkers,
    pub(crate) metrics: Metrics,
    pub(crate) activity: Activity,
    /// Whether observations are passed to the checkers and metrics, which need the whole input.
    pub(crate) is_checking: bool,
    /// Whether the checkers take the `Ended` of a batch after all of its executions.
    can_defer_ends: bool,
    /// Buffer for the executions of such a batch. Empty between batches.
    executions: Vec<Observation>,
    decisions: DecisionDeduplicator,
    batches: BatchDeduplicator,
    triggers: Vec<PendingFault>,
    /// Number of observations so far.
    count: u64,
    /// Number of observations so far, by event kind.
    counts: [u64; EVENT_KINDS],
    /// Total count at which the next trigger fires.
    next_total: u64,
    /// Count at which the next trigger fires, by event kind.
    next_by_kind: [u64; EVENT_KINDS],
    /// Whether a trigger waits for a protocol to enter a phase.
    awaits_phase: bool,
    pub(crate) protocols: ProtocolTracker,
    layout: ClusterLayout,
    topology: Arc<Topology>,
    /// The topologies of the earlier deployments.
    earlier: Vec<Arc<Topology>>,
    /// Tasks that have uploaded files for a pending checkpoint.
    uploads: SortedSet<(CheckpointId, TaskId)>,
    /// Checkpoint events of the last handler for which the driver must inspect the disks.
    pub(crate) storage_events: Vec<CheckpointStorageEvent>,
    /// Faults whose triggers fired in the last handler.
    pub(crate) fired: Vec<FiredFault>,
    /// Times at which the operator has sent its requests.
    pub(crate) request_times: Vec<Instant>,
    /// Plan indices of the faults whose console request to a process had an effect.
    pub(crate) effective_requests: SortedSet<u32>,
    /// Task, record and kernel event of the last execution, for the report of a panic.
    pub(crate) last_executed: Option<(TaskId, Root, u64)>,
    /// Task whose user code has panicked.
    pub(crate) panicked_task: Option<TaskId>,
    /// Control-plane observations, if requested.
    pub(crate) control_events: Option<Vec<(Stamp, Observation)>>,
    /// The period in which `steps` are kept, if requested.
    pub(crate) step_period: Option<Between<Instant>>,
    pub(crate) steps: Vec<ProtocolStep>,
    /// All observations since the driver last drained this buffer, if requested.
    pub(crate) buffered: Option<Vec<(Stamp, Observation)>>,
    /// Reads the queue of a sink, if it is the input of another run.
    pub(crate) queue: Option<Box<QueueReader>>,
    /// Collects the rows that sinks make visible, if requested.
    pub(crate) rows: Option<Box<RowRecorder>>,
    /// Records the steps of tasks, if requested.
    pub(crate) trace: Option<Box<TraceRecorder>>,
    /// Checks the values that aggregating sinks add, if there are such sinks.
    pub(crate) sums: Option<SumValidator>,
    /// The longest wait for a lock of another job, and its service.
    pub(crate) lock_wait: Option<(Span, NodeId)>,
    /// The age of the oldest open transaction of another job that has hidden committed records, and
    /// its broker.
    pub(crate) held_back: Option<(Span, NodeId)>,
    /// The last time at which such records were hidden.
    pub(crate) held_back_at: Instant,
    transaction_timeout: Span,
    pub(crate) host: Option<Box<dyn HostRun>>,
    /// The observers of the other jobs. Each gets the events of the processes in its layout.
    pub(crate) submitted: Vec<RunObserver>,
}

#[derive(Clone, Debug)]
struct PendingFault {
    /// Index in the plan.
    fault: usize,
    trigger: TriggerCondition,
    /// Whether the fault kills its target. If the target reports the triggering observation, its
    /// handler stops right there.
    crashes: bool,
    target: Target,
}

#[derive(Clone, Debug)]
enum TriggerCondition {
    /// The n-th observation of a kind.
    OfKind(EventKind, u64),
    /// The n-th observation of the whole run.
    OfAll(u64),
    Conditional(Box<ConditionalTrigger>),
}

/// A checkpoint event after which the driver inspects the stores' disks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CheckpointStorageEvent {
    Completed(CheckpointId),
    /// This attempt of a task acknowledged the checkpoint.
    Acked(CheckpointId, TaskId, Attempt),
    ReplicaCorrupt,
    Unreadable(CheckpointId),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct FiredFault {
    /// Index in the plan.
    pub(crate) fault: usize,
    pub(crate) target: Option<NodeId>,
    /// The observation that fired the trigger; empty for a timed fault.
    pub(crate) context: TriggerContext,
    /// Number of that observation, from 1; 0 for a timed fault.
    pub(crate) observation: u64,
}

impl RunObserver {
    pub(crate) fn new(
        run: &RunDescription,
        layout: &ClusterLayout,
        faults: &[PlannedFault],
        fault_phase: Between<Instant>,
    ) -> Self {
        let topology = &run.dataflow.topology;
        let acking = !run.scenario.recovery.takes_checkpoints();
        let mut observer = RunObserver {
            checkers: Checkers::new(run),
            metrics: Metrics::new(run, fault_phase),
            is_checking: true,
            activity: Activity::default(),
            can_defer_ends: false,
            executions: Vec::new(),
            decisions: DecisionDeduplicator::default(),
            batches: BatchDeduplicator::default(),
            triggers: Vec::new(),
            count: 0,
            counts: [0; EVENT_KINDS],
            next_total: NEVER,
            next_by_kind: [NEVER; EVENT_KINDS],
            awaits_phase: false,
            protocols: ProtocolTracker::new(topology, acking),
            layout: layout.clone(),
            topology: Arc::clone(topology),
            earlier: Vec::new(),
            uploads: SortedSet::new(),
            storage_events: Vec::new(),
            fired: Vec::new(),
            request_times: Vec::new(),
            effective_requests: SortedSet::new(),
            last_executed: None,
            panicked_task: None,
            control_events: None,
            step_period: None,
            steps: Vec::new(),
            buffered: None,
            queue: None,
            rows: None,
            trace: None,
            lock_wait: None,
            held_back: None,
            held_back_at: Instant::ZERO,
            transaction_timeout: run.scenario.sink.transaction_timeout,
            host: None,
            sums: SumValidator::for_topology(topology),
            submitted: Vec::new(),
        };
        observer.can_defer_ends = observer.checkers.recovery.history_mut().is_some();
        observer.await_triggers(faults);
        observer
    }

    /// Starts to wait for the triggers of a plan's faults.
    pub(crate) fn await_triggers(&mut self, faults: &[PlannedFault]) {
        for (fault, planned) in faults.iter().enumerate() {
            if let Some(trigger) = trigger_condition(planned, &self.targets()) {
                let crashes = planned.action.kind().kills();
                let target = planned.effective_target();
                self.triggers.push(PendingFault { fault, trigger, crashes, target });
            }
        }
        self.arm_triggers();
    }

    /// Drops the faults that still wait for their triggers, also those of submitted jobs.
    pub(crate) fn cancel_triggers(&mut self) {
        self.triggers.clear();
        self.arm_triggers();
        self.submitted.iter_mut().for_each(Self::cancel_triggers);
    }

    /// Returns the last time at which a killed or failed job may legitimately have hidden this
    /// job's records. Its open transactions end only by their timeout.
    pub(crate) fn blocked_at(&self) -> Instant {
        let expiry = |job: &Self| Some(job.checkers.aborted_at()? + job.transaction_timeout);
        let last = self.submitted.iter().filter_map(expiry).fold(Instant::ZERO, Ord::max);
        last.min(self.held_back_at)
    }

    /// Swaps this observer with that of another job, which then watches the world.
    pub(crate) fn swap_with_submitted(&mut self, index: usize) {
        let mut others = std::mem::take(&mut self.submitted);
        std::mem::swap(self, &mut others[index]);
        self.checkers.swap_shared_tables(&mut others[index].checkers);
        self.submitted = others;
    }

    /// Computes the counts at which the next triggers fire. A conditional trigger must see every
    /// observation of its kind.
    fn arm_triggers(&mut self) {
        self.next_total = NEVER;
        self.next_by_kind = [NEVER; EVENT_KINDS];
        self.awaits_phase = false;
        for waiting in &self.triggers {
            let (next, nth) = match &waiting.trigger {
                TriggerCondition::OfAll(nth) => (&mut self.next_total, *nth),
                TriggerCondition::OfKind(kind, nth) => {
                    (&mut self.next_by_kind[*kind as usize], *nth)
                }
                TriggerCondition::Conditional(trigger) => match trigger.kind() {
                    Some(kind) => {
                        (&mut self.next_by_kind[kind as usize], self.counts[kind as usize] + 1)
                    }
                    None => {
                        self.awaits_phase = true;
                        continue;
                    }
                },
            };
            *next = nth.min(*next);
        }
    }

    /// Returns how often the event has occurred for which the fault at this plan index still waits.
    pub(crate) fn occurrences(&self, fault: usize) -> Option<u64> {
        match &self.triggers.iter().find(|waiting| waiting.fault == fault)?.trigger {
            TriggerCondition::OfAll(_) => None,
            TriggerCondition::OfKind(kind, _) => Some(self.counts[*kind as usize]),
            TriggerCondition::Conditional(trigger) => Some(trigger.occurrences()),
        }
    }

    /// Returns a resolver of fault targets for the current state.
    pub(crate) fn targets(&self) -> TargetResolver<'_> {
        let RunObserver { layout, topology, protocols, .. } = self;
        TargetResolver { layout, topology, protocols }
    }

    /// Returns the process that a target currently refers to.
    pub(crate) fn resolve(&self, target: &Target, context: TriggerContext) -> Option<NodeId> {
        self.targets().resolve(target, context)
    }

    /// Reports a fault that is being injected to the metrics and the checkers.
    pub(crate) fn on_fault(&mut self, now: Instant, fault: &Fault) {
        self.metrics.on_fault(now, fault, &self.protocols);
        self.checkers.on_fault_step(fault);
        self.activity.first_expiry = None;
    }

    /// Tells the checkers of all jobs that a fault has destroyed durable data on a machine, or is
    /// armed to do so.
    pub(crate) fn on_damaged_disk(&mut self, now: Instant, machine: MachineId) {
        self.checkers.on_damaged_disk(now, machine);
        for other in &mut self.submitted {
            other.checkers.on_damaged_disk(now, machine);
        }
    }

    /// Starts recording the run's history, with checkpoints unless `skip_checkpoints` is set.
    pub(crate) fn start_recording(&mut self, skip_checkpoints: bool) {
        self.metrics.recorder = Some(Box::default());
        if !skip_checkpoints {
            self.protocols.checkpoints.start_recording();
        }
    }

    /// Returns the recorded history with the given fault intervals, or `None` if recording is off.
    pub(crate) fn history(&self, faults: Vec<FaultInterval>) -> Option<RunHistory> {
        let recorder = self.metrics.recorder.as_ref()?;
        Some(RunHistory {
            series: recorder.series.series().in_real_records(self.metrics.scale),
            checkpoints: self.protocols.checkpoints.recorded().to_vec(),
            generations: self.protocols.generations.history.to_vec(),
            lifetimes: recorder.lifetimes.to_vec(),
            faults,
        })
    }

    /// Returns the observer of the submitted topology to which a process belongs, if any.
    #[inline]
    fn submitted_observer(&mut self, node: NodeId) -> Option<&mut RunObserver> {
        if self.submitted.is_empty() {
            return None;
        }
        self.submitted.iter_mut().find(|other| other.layout.contains(node))
    }

    pub(crate) fn phases(&self, now: Instant) -> ProtocolPhases {
        self.protocols.phases(now, self.metrics.restarts.backlog())
    }

    /// Queues the checkpoint events after which the driver inspects the disks.
    #[inline(always)]
    fn queue_storage_event(&mut self, observation: &Observation) {
        match *observation {
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.uploads.retain(|(id, _)| *id > checkpoint);
                self.storage_events.push(CheckpointStorageEvent::Completed(checkpoint));
            }
            Observation::Stepped { step: CheckpointStep::Uploading, task, checkpoint, .. } => {
                self.uploads.insert((checkpoint, task));
            }
            // A task that uploaded nothing reuses the files of earlier checkpoints.
            Observation::CheckpointAcked { checkpoint, task, attempt, .. }
                if self.uploads.contains(&(checkpoint, task)) =>
            {
                self.storage_events.push(CheckpointStorageEvent::Acked(checkpoint, task, attempt));
            }
            Observation::Files(FileEvent::Flawed { .. } | FileEvent::InputFlawed { .. }) => {
                self.storage_events.push(CheckpointStorageEvent::ReplicaCorrupt)
            }
            Observation::CheckpointUnreadable { checkpoint } => {
                self.storage_events.push(CheckpointStorageEvent::Unreadable(checkpoint));
            }
            _ => {}
        }
    }

    /// Stores a control-plane observation, if requested.
    #[inline]
    fn record_control_event(&mut self, at: Stamp, observation: &Observation) {
        let Some(events) = &mut self.control_events else { return };
        let is_high_volume = is_per_record(observation)
            || matches!(
                observation,
                Observation::Assigned { .. }
                    | Observation::Spared { .. }
                    | Observation::Applied { .. }
                    | Observation::Invoked { .. }
                    | Observation::Responded { .. }
                    | Observation::Raft(
                        RaftPoint::Appended { .. }
                            | RaftPoint::Persisted { .. }
                            | RaftPoint::Committed { .. }
                    )
            );
        if !is_high_volume && events.len() < MAX_CONTROL_EVENTS {
            events.push((at, *observation));
        }
    }

    /// Stores a protocol step, if requested.
    fn record_step(&mut self, at: Stamp, kind: impl FnOnce() -> Option<StepKind>) {
        if self.step_period.is_some_and(|period| (period.min..=period.max).contains(&at.time))
            && let Some(kind) = kind()
        {
            if self.steps.len() == MAX_STEPS {
                self.steps.drain(..MAX_STEPS / 2);
            }
            let phases = self.phases(at.time);
            self.steps.push(ProtocolStep { at: at.time, node: at.node, phases, kind });
        }
    }

    /// Fires the triggers whose count this observation reaches.
    #[cold]
    fn fire_triggers(&mut self, at: Stamp, observation: &Observation) -> Watch {
        let (kind, is_repeat) = (EventKind::of(observation), false);
        self.fire_on_event(at, kind, EventSubject::of(observation), is_repeat)
    }

    /// Fires the triggers that an event completes, and resolves their targets. Returns `Stop` if a
    /// fault kills the reporting process, and `Yield` if any other fault has fired.
    #[cold]
    fn fire_on_event(
        &mut self,
        at: Stamp,
        kind: Option<EventKind>,
        subject: EventSubject,
        is_repeat: bool,
    ) -> Watch {
        let backlog = self.metrics.restarts.backlog();
        let RunObserver { layout, topology, protocols, triggers, count, counts, .. } = self;
        let targets = TargetResolver { layout, topology, protocols };
        let input = TriggerInput { at, subject, kind, targets, backlog };
        let mut due = Vec::new();
        triggers.retain_mut(|waiting| {
            let context = match &mut waiting.trigger {
                TriggerCondition::OfAll(nth) => (nth == count).then(|| input.context()),
                TriggerCondition::OfKind(wanted, nth) => {
                    let is_reached = Some(*wanted) == kind && *nth == counts[*wanted as usize];
                    is_reached.then(|| input.context())
                }
                TriggerCondition::Conditional(_) if is_repeat => None,
                TriggerCondition::Conditional(trigger) => trigger.on_observation(&input),
            };
            due.extend(context.map(|context| (waiting.clone(), context)));
            context.is_none()
        });
        self.arm_triggers();
        let mut answer = Watch::Continue;
        for (PendingFault { fault, crashes, target, .. }, context) in due {
            let target = self.resolve(&target, context);
            self.fired.push(FiredFault { fault, target, context, observation: self.count.max(1) });
            let stops_reporter = crashes && target == Some(at.node);
            answer =
                if stops_reporter || answer == Watch::Stop { Watch::Stop } else { Watch::Yield };
        }
        answer
    }
}

/// Returns the condition on which a fault fires, or `None` for a timed fault. A fault that was
/// resolved in an earlier run fires at exactly the same observation number.
fn trigger_condition(
    planned: &PlannedFault,
    targets: &TargetResolver<'_>,
) -> Option<TriggerCondition> {
    // I/O steps have no observation numbers, so their triggers are evaluated again.
    let is_io = matches!(&planned.trigger, Trigger::On(on) if on.is_io());
    match (planned.resolved.as_ref().filter(|_| !is_io), &planned.trigger) {
        (Some(Resolved { observation, .. }), _) => observation.map(TriggerCondition::OfAll),
        (None, Trigger::At(_)) => None,
        (None, Trigger::On(on)) => Some(match on.unconditional_event() {
            Some(kind) => TriggerCondition::OfKind(kind, on.nth.into()),
            None => TriggerCondition::Conditional(Box::new(ConditionalTrigger::new(on, targets))),
        }),
    }
}

/// Whether an observation recurs with each record, key or heartbeat.
fn is_per_record(observation: &Observation) -> bool {
    matches!(
        observation,
        Observation::Executed { .. }
            | Observation::Staged { .. }
            | Observation::GroupCut { .. }
            | Observation::OperatorCut { .. }
            | Observation::Heard { .. }
            | Observation::Accepted { .. }
            | Observation::Ended { .. }
            | Observation::Answered { .. }
            | Observation::RowSaved { .. }
            | Observation::PreCommitted { .. }
            | Observation::Published { .. }
            | Observation::Appended { .. }
            | Observation::Upserted { .. }
            | Observation::Aggregated { .. }
            | Observation::RowKept { .. }
            | Observation::RowsKept { .. }
            | Observation::Input(
                InputEvent::BatchCommitted { .. } | InputEvent::Acknowledged { .. }
            )
            | Observation::Acking(
                AckingEvent::Acked { .. }
                    | AckingEvent::Failed { .. }
                    | AckingEvent::Unanchored { .. }
                    | AckingEvent::RowUsed { .. }
                    | AckingEvent::StateHeld { .. }
            )
            | Observation::Queue(_)
            | Observation::Table(_)
            | Observation::GrowingFile(GrowingFileEvent::Located { .. })
            | Observation::Wire(WireEvent::Sealed { .. })
    )
}

impl Watcher<Node> for RunObserver {
    fn on_observation(&mut self, at: Stamp, observation: &Observation) -> Watch {
        if let Some(other) = self.submitted_observer(at.node) {
            return other.on_observation(at, observation);
        }
        if let Some(deployment) = self.earlier_deployment(observation) {
            return self.on_earlier(deployment, at, observation);
        }
        let current;
        let observation = if self.earlier.is_empty() {
            observation
        } else {
            current = self.with_current_spout(*observation);
            let Some(current) = &current else { return Watch::Continue };
            current
        };
        self.count += 1;
        if let Some(buffered) = &mut self.buffered {
            buffered.push((at, *observation));
        }
        if self.step_period.is_some() && !is_per_record(observation) {
            self.record_step(at, || Some(StepKind::Observed(*observation)));
        }
        let batch = std::slice::from_ref(observation);
        // Dispatch the frequent observations here once, instead of in each consumer.
        let due = match observation {
            Observation::Executed { .. } => {
                self.on_executed(at, batch);
                let executed = EventKind::Executed as usize;
                self.counts[executed] == self.next_by_kind[executed]
            }
            Observation::Staged { .. } => {
                self.on_staged(at, batch);
                self.awaits_phase
            }
            Observation::Heard { node, generation, .. } => {
                if self.is_checking {
                    if *generation == self.protocols.generations.generation {
                        self.metrics.restarts.on_heartbeat(at.time, *node);
                    }
                    self.checkers.on_frequent(Frequent::Heard, at.time, at.node, batch);
                }
                let heard = EventKind::Heard as usize;
                self.counts[heard] += 1;
                self.counts[heard] == self.next_by_kind[heard] || self.awaits_phase
            }
            Observation::GroupCut { .. } | Observation::OperatorCut { .. } => {
                if self.is_checking {
                    self.checkers.on_snapshots(at.time, at.node, batch);
                }
                self.awaits_phase
            }
            Observation::Stepped { .. } => {
                if self.is_checking {
                    self.checkers.on_frequent(Frequent::Stepped, at.time, at.node, batch);
                }
                return self.track_checkpoint(at, observation);
            }
            Observation::Accepted { .. } => {
                if self.is_checking {
                    self.checkers.on_frequent(Frequent::Accepted, at.time, at.node, batch);
                }
                return self.count_and_fire(at, observation, self.awaits_phase);
            }
            // In separate arms, the compiler removes the matches of the inlined consumers.
            Observation::Cut { .. } => return self.on_task_snapshot(at, observation),
            Observation::Position { .. } => return self.on_task_snapshot(at, observation),
            Observation::CheckpointAcked { .. } => return self.on_task_snapshot(at, observation),
            _ => return self.on_infrequent(at, observation),
        };
        match due || self.count == self.next_total {
            true => self.fire_triggers(at, observation),
            false => Watch::Continue,
        }
    }

    /// Handles observations of one batch together, unless a trigger waits for one of them.
    fn on_observations(&mut self, at: Stamp, observations: &[Observation]) -> Watch {
        if let Some(other) = self.submitted_observer(at.node) {
            return other.on_observations(at, observations);
        }
        let (len, executed) = (observations.len() as u64, EventKind::Executed as usize);
        let may_fire = self.count + len >= self.next_total
            || self.counts[executed] + len >= self.next_by_kind[executed]
            || self.awaits_phase;
        let is_end = |observation: &Observation| matches!(observation, Observation::Ended { .. });
        let can_batch = !may_fire && self.buffered.is_none();
        match observations.first() {
            Some(Observation::Executed { .. }) if can_batch && !observations.iter().any(is_end) => {
                self.on_executed(at, observations)
            }
            Some(Observation::Executed { .. }) if can_batch && self.can_defer_ends => {
                self.on_executed_with_ends(at, observations)
            }
            Some(first @ Observation::Staged { .. })
                if can_batch && self.earlier_deployment(first).is_none() =>
            {
                self.on_staged(at, observations)
            }
            Some(Observation::GroupCut { .. }) if can_batch && self.is_checking => {
                self.checkers.on_snapshots(at.time, at.node, observations);
            }
            _ => {
                return watch_each(observations, |observation| {
                    self.on_observation(at, observation)
                });
            }
        }
        self.count += len;
        Watch::Continue
    }

    #[inline]
    fn on_io(&mut self, at: Stamp, step: IoStep) -> bool {
        if let Some(other) = self.submitted_observer(at.node) {
            return other.on_io(at, step);
        }
        let (kind, subject, is_repeat) = (EventKind::from(step), EventSubject::default(), false);
        self.next_by_kind[kind as usize] != NEVER
            && self.fire_on_event(at, Some(kind), subject, is_repeat) != Watch::Continue
    }

    fn on_probe(&mut self, at: Stamp, probe: Probe) {
        self.record_step(at, || Some(StepKind::Probe(probe)));
    }

    fn on_delivery(&mut self, at: Stamp, event: &Event<Message>) {
        self.record_step(at, || StepKind::of_event(event));
    }

    fn is_audited(&self) -> bool {
        !self.checkers.audit.is_off || !self.submitted.is_empty()
    }

    fn traces_values(&self) -> bool {
        self.trace.as_ref().is_some_and(|trace| trace.needs_values())
    }

    fn is_tracing(&self) -> bool {
        self.trace.is_some()
    }

    fn on_detail(&mut self, at: Stamp, detail: &dyn std::any::Any) {
        // The most frequent types come first, because each test of a type is a dynamic call.
        if self.is_checking && self.submitted.is_empty() && detail.is::<AuditEvent>() {
            return self.checkers.on_report(at.time, at.node, detail);
        }
        if let Some(spent) = detail.downcast_ref()
            && self.submitted_observer(at.node).is_none()
        {
            return self.metrics.on_time_spent(at, spent, &self.protocols.generations);
        }
        if self.submitted_observer(at.node).is_none()
            && let Some(trace) = &mut self.trace
            && let Some(steps) = detail.downcast_ref()
        {
            return trace.on_counted_steps(at, steps);
        }
        if let Some(&Detail::Panicked { task }) = detail.downcast_ref() {
            self.panicked_task = Some(task);
            return;
        }
        if let Some(other) = self.submitted_observer(at.node)
            && !detail.is::<SharedTableReport>()
        {
            return other.on_detail(at, detail);
        }
        if let Some((root, tuple)) = self.host.as_ref().and_then(|host| host.carried_tuple(detail))
        {
            self.checkers.recovery.on_carried(root, tuple);
        }
        if self.host.as_mut().is_some_and(|host| host.on_detail(at, detail)) {
            return;
        }
        if let Some(message) = detail.downcast_ref() {
            if let Some(trace) = &mut self.trace {
                trace.on_client_message(at, message);
            }
            return;
        }
        if let Some(step) = detail.downcast_ref() {
            if let Some(trace) = &mut self.trace {
                trace.on_step(at, step);
            }
            return;
        }
        if let Some(Detail::OperationRequested(_)) = detail.downcast_ref() {
            self.request_times.push(at.time);
        }
        if let (Some(trace), Some(Detail::Error { task, error, .. })) =
            (&mut self.trace, detail.downcast_ref())
        {
            trace.on_error(at, *task, &error.0);
        }
        if let Some(&HeldBack(age)) = detail.downcast_ref() {
            self.held_back = self.held_back.max(Some((age, at.node)));
            self.held_back_at = at.time;
        }
        if let Some(&LockWait(waited)) = detail.downcast_ref() {
            self.lock_wait = self.lock_wait.max(Some((waited, at.node)));
        }
        if let Some(&StateLoaded { task, bytes }) = detail.downcast_ref() {
            let generations = &self.protocols.generations;
            return self.metrics.moved_state.on_restored(at.node, task, bytes, generations);
        }
        match detail.downcast_ref() {
            _ if !self.is_checking => {}
            Some(&Detail::Increment { request, incarnation, table, key, number }) => {
                let Some(table) = self.storage_owner(table) else { return };
                let detail = Detail::Increment { request, incarnation, table, key, number };
                self.checkers.on_detail(at.node, &detail);
            }
            Some(detail) => self.checkers.on_detail(at.node, detail),
            None => self.checkers.on_report(at.time, at.node, detail),
        }
    }

    fn on_call(&mut self, at: Stamp, call: &mut dyn std::any::Any) {
        if let Some(other) = self.submitted_observer(at.node) {
            return other.on_call(at, call);
        }
        let Some((host, call)) = self.host.as_mut().zip(call.downcast_mut::<HostedCall>()) else {
            return;
        };
        let fatal_failure = host.on_call(at, call);
        if !matches!(call.input, HostedInput::Snapshot(_) | HostedInput::Completed(_)) {
            self.activity.on_work(at.time);
        }
        if let Some(failure) = fatal_failure {
            self.checkers.on_report(at.time, at.node, &SubprocessFailure::from(failure));
        }
        if let (Ok(effects), Some(history)) = (&call.answer, self.checkers.recovery.history_mut()) {
            history.hosted.insert(effects.fingerprint(), Arc::clone(effects));
        }
    }

    fn on_message(&mut self, at: Stamp, message: &Message) {
        if let Some(other) = self.submitted_observer(at.node) {
            return other.on_message(at, message);
        }
        if let Message::Data(data) = message {
            self.checkers.recovery.on_sink_batch(data);
        }
        if let (Some(rows), Message::Data(data)) = (&mut self.rows, message) {
            rows.on_batch(data);
        }
        if let (Some(trace), Message::Data(data)) = (&mut self.trace, message) {
            trace.on_batch(at, data);
        }
        if let (Some(sums), Message::Data(data)) = (&mut self.sums, message) {
            sums.on_batch(&self.topology, data);
        }
        if let Some(queue) = &mut self.queue {
            queue.on_accepted(at.time, message);
        }
    }
}

impl RunObserver {
    #[inline]
    fn add_to_trace(&mut self, at: Stamp, observations: &[Observation]) {
        if let Some(trace) = &mut self.trace {
            trace.on_observations(at, observations);
        }
    }

    #[inline]
    fn on_executed(&mut self, at: Stamp, batch: &[Observation]) {
        if self.is_checking {
            self.checkers.on_executed(at.time, at.node, batch);
            self.metrics.on_executed(at, batch, &self.protocols.generations);
        }
        if let Some(Observation::Executed { task, root, .. }) = batch.last() {
            self.last_executed = Some((*task, *root, at.event));
            // A task that runs JVM code also executes for each checkpoint, so `on_call` records its
            // activity instead.
            if self.host.is_none() || !self.topology.component_of(*task).is_hosted() {
                self.activity.on_executed(at.time, *task);
            }
        }
        self.counts[EventKind::Executed as usize] += batch.len() as u64;
    }

    /// Handles the executions of one batch, some of which an [`Observation::Ended`] follows.
    fn on_executed_with_ends(&mut self, at: Stamp, batch: &[Observation]) {
        let mut executions = std::mem::take(&mut self.executions);
        executions.extend(
            batch.iter().filter(|observation| matches!(observation, Observation::Executed { .. })),
        );
        self.on_executed(at, &executions);
        if self.is_checking
            && let Some(history) = self.checkers.recovery.history_mut()
        {
            history.on_ends(batch, executions.len());
        }
        executions.clear();
        self.executions = executions;
    }

    /// Handles outputs that were staged in one transaction.
    #[inline]
    fn on_staged(&mut self, at: Stamp, batch: &[Observation]) {
        if self.is_checking {
            self.checkers.on_staged(at.time, at.node, batch);
        }
        self.protocols.transactions.on_staged(batch);
        self.add_to_trace(at, batch);
        if let Some(rows) = &mut self.rows {
            rows.on_staged(batch);
        }
    }

    /// Handles a task's snapshot, source position or checkpoint acknowledgement.
    #[inline(always)]
    fn on_task_snapshot(&mut self, at: Stamp, observation: &Observation) -> Watch {
        if let Observation::Cut { task, .. } = observation {
            self.activity.on_snapshot(*task);
        }
        if let (Some(rows), Observation::Position { .. }) = (&mut self.rows, observation) {
            rows.on_observation(at.time, observation);
        }
        self.add_to_trace(at, std::slice::from_ref(observation));
        if self.is_checking {
            self.checkers.on_other(at.time, at.node, observation);
            self.metrics.on_observation(at, observation, &self.protocols);
        }
        self.track_checkpoint(at, observation)
    }

    #[inline(always)]
    fn track_checkpoint(&mut self, at: Stamp, observation: &Observation) -> Watch {
        self.protocols.checkpoints.on_observation(at.time, observation);
        self.queue_storage_event(observation);
        self.count_and_fire(at, observation, self.awaits_phase)
    }

    /// Handles all observations that have no fast path.
    #[inline(never)]
    fn on_infrequent(&mut self, at: Stamp, observation: &Observation) -> Watch {
        if self.decisions.is_repeat(at.node, observation)
            || self.batches.is_repeat(at.node, observation)
        {
            // A repeated report counts only toward the total number of observations.
            if self.count != self.next_total {
                return Watch::Continue;
            }
            let (subject, is_repeat) = (EventSubject::of(observation), true);
            return self.fire_on_event(at, None, subject, is_repeat);
        }
        self.add_to_trace(at, std::slice::from_ref(observation));
        if let Some(rows) = &mut self.rows {
            rows.on_observation(at.time, observation);
        }
        if self.is_checking {
            self.checkers.on_observation(at.time, at.node, observation);
        }
        self.protocols.on_observation(at.time, at.node, observation);
        self.activity.on_observation(at.time, observation);
        if self.is_checking {
            self.metrics.on_observation(at, observation, &self.protocols);
            self.metrics.abort_orphans(at, observation, &mut self.protocols);
        }
        self.record_control_event(at, observation);
        let mut may_enter_phase = false;
        match *observation {
            Observation::Input(
                InputEvent::Truncated { request, .. }
                | InputEvent::Rewound { request }
                | InputEvent::ChangesLost { request },
            ) => {
                self.effective_requests.insert(request);
            }
            _ => {
                may_enter_phase = self.awaits_phase;
                self.queue_storage_event(observation);
            }
        }
        self.count_and_fire(at, observation, may_enter_phase)
    }

    /// Counts an observation, fires the triggers that wait for it, and decides whether the run
    /// pauses.
    #[inline(always)]
    fn count_and_fire(
        &mut self,
        at: Stamp,
        observation: &Observation,
        may_enter_phase: bool,
    ) -> Watch {
        if let Some(kind) = EventKind::of(observation) {
            let count = &mut self.counts[kind as usize];
            *count += 1;
            if *count == self.next_by_kind[kind as usize] {
                return self.fire_triggers(at, observation);
            }
        }
        let may_fire = self.count == self.next_total || may_enter_phase;
        let answer = if may_fire { self.fire_triggers(at, observation) } else { Watch::Continue };
        match answer {
            Watch::Continue
                if !self.storage_events.is_empty() || self.checkers.has_fatal_error() =>
            {
                Watch::Yield
            }
            answer => answer,
        }
    }
}
