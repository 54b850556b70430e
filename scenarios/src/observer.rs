//! The one listener of a run: hands each observation to the checkers and to the metrics, and fires
//! the triggers of the plan.

use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::message::Message;
use stormglass_engine::model::ids::{Attempt, CheckpointId, Root, TaskId};
use stormglass_engine::node::Node;
use stormglass_engine::observation::acking::Acking;
use stormglass_engine::observation::files::FileEvent;
use stormglass_engine::observation::growing::GrowingFileEvent;
use stormglass_engine::observation::input::InputEvent;
use stormglass_engine::observation::wire::WireEvent;
use stormglass_engine::observation::{CheckpointStep, Observation};
use stormglass_engine::raft::RaftPoint;
use stormglass_format::plan::{PlannedFault, Resolved, Trigger};
use stormglass_format::scenario::{EventKind, Moment, Target};
use stormglass_format::units::Between;
use stormglass_sim::fault::Fault;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedSet;
use stormglass_sim::time::Instant;
use stormglass_sim::watch::{Stamp, Watch, Watcher, one_by_one};

use crate::checkers::Checkers;
use crate::checkers::checker::Conditions;
use crate::checkers::finding::Witness;
use crate::metrics::Metrics;
use crate::outcome::recording::{Band, Chronicle};
use crate::outcome::rows::RowRecorder;
use crate::protocol_state::Protocols;
use crate::run::placement::Places;
use crate::run::published_topic::TopicReader;

mod echo;
mod sums;
pub(crate) mod targets;
pub(crate) mod trigger;

use echo::Echoes;
use sums::SummedValues;
use targets::TargetResolver;
use trigger::{Aim, Seen};

pub(crate) use crate::observer::targets::TriggerContext;

/// Kinds of observations that triggers wait for.
const KINDS: usize = EventKind::ALL.len();
/// No trigger waits.
const NEVER: u64 = u64::MAX;
/// As many observations are kept for a timeline, the first ones.
const RECORDED: usize = 100_000;

/// Listens to a run.
#[derive(Clone, Debug)]
pub(crate) struct RunObserver {
    pub(crate) checkers: Checkers,
    pub(crate) metrics: Metrics,
    echoes: Echoes,
    triggers: Vec<Waiting>,
    /// Observations so far: all of them, and by kind.
    count: u64,
    counts: [u64; KINDS],
    /// The counts at which the next trigger fires.
    next_any: u64,
    next: [u64; KINDS],
    /// Whether a trigger waits for a phase.
    awaits_phase: bool,
    /// How far the protocols have come.
    pub(crate) protocols: Protocols,
    places: Places,
    topology: Arc<Topology>,
    /// Tasks that have written something for a checkpoint that is not complete.
    uploads: SortedSet<(CheckpointId, TaskId)>,
    /// What became of checkpoints in the handler that has just run, if somebody has to look.
    pub(crate) durable: Vec<Durable>,
    /// Faults that fired in the handler that has just run.
    pub(crate) fired: Vec<Fired>,
    /// Faults whose request to a process had an effect, by their place in the plan.
    pub(crate) done: SortedSet<u32>,
    /// What was executed last, and in which kernel event, for the report of a panic.
    pub(crate) last_executed: Option<(TaskId, Root, u64)>,
    /// What the control plane did, if somebody asked for it.
    pub(crate) record: Option<Vec<(Stamp, Observation)>>,
    /// All that was observed since it was taken away last, if somebody asked for it.
    pub(crate) told: Option<Vec<(Stamp, Observation)>>,
    /// Reads what a sink publishes, if another run has it for its input.
    pub(crate) topic: Option<Box<TopicReader>>,
    /// Collects the rows that sinks make visible, if they are wanted.
    pub(crate) rows: Option<Box<RowRecorder>>,
    /// Checks the values that aggregating sinks add, if there are such sinks.
    pub(crate) sums: Option<SummedValues>,
    /// The observers of submitted topologies: each has what the processes at its places observe.
    pub(crate) others: Vec<(Places, RunObserver)>,
}

/// A fault that waits for its trigger.
#[derive(Clone, Debug)]
struct Waiting {
    /// Its place in the plan.
    fault: usize,
    at: Count,
    /// A crash of the process that makes the observation is exact: it stops the handler there.
    crashes: bool,
    target: Target,
}

#[derive(Clone, Debug)]
enum Count {
    OfKind(EventKind, u64),
    OfAll(u64),
    /// A count with conditions.
    Of(Box<Aim>),
}

/// What became of a checkpoint.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Durable {
    /// One completed.
    Completed,
    /// This attempt of a task acknowledged it.
    Acked(CheckpointId, TaskId, Attempt),
    /// A replica of a file was reported as damaged.
    Flawed,
    /// This one was given up as unreadable.
    Unreadable(CheckpointId),
}

/// A fault whose trigger fired.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fired {
    /// Its place in the plan.
    pub(crate) fault: usize,
    /// The process that it strikes, if there is one.
    pub(crate) target: Option<NodeId>,
    /// The observation that fired it; of a time there is none.
    pub(crate) context: TriggerContext,
    /// The number of the observation.
    pub(crate) observation: u64,
}

impl RunObserver {
    pub(crate) fn new(
        run: &Conditions,
        places: &Places,
        faults: &[PlannedFault],
        storm: Between<Instant>,
    ) -> Self {
        let topology = &run.dataflow.topology;
        let acking = !run.scenario.recovery.takes_checkpoints();
        let mut observer = RunObserver {
            checkers: Checkers::new(run),
            metrics: Metrics::new(run, storm),
            echoes: Echoes::default(),
            triggers: Vec::new(),
            count: 0,
            counts: [0; KINDS],
            next_any: NEVER,
            next: [NEVER; KINDS],
            awaits_phase: false,
            protocols: Protocols::new(topology, acking),
            places: places.clone(),
            topology: Arc::clone(topology),
            uploads: SortedSet::new(),
            durable: Vec::new(),
            fired: Vec::new(),
            done: SortedSet::new(),
            last_executed: None,
            record: None,
            told: None,
            topic: None,
            rows: None,
            sums: SummedValues::of(topology),
            others: Vec::new(),
        };
        for (fault, planned) in faults.iter().enumerate() {
            if let Some(at) = count_of(planned, &observer.targets()) {
                let crashes = planned.action.kind().kills();
                observer.triggers.push(Waiting { fault, at, crashes, target: planned.whom() });
            }
        }
        observer.arm();
        observer
    }

    /// Finds the counts at which the next triggers fire. One with conditions sees all of a kind.
    fn arm(&mut self) {
        self.next_any = NEVER;
        self.next = [NEVER; KINDS];
        self.awaits_phase = false;
        for waiting in &self.triggers {
            let (next, nth) = match &waiting.at {
                Count::OfAll(nth) => (&mut self.next_any, *nth),
                Count::OfKind(kind, nth) => (&mut self.next[*kind as usize], *nth),
                Count::Of(aim) => match aim.kind() {
                    Some(kind) => (&mut self.next[kind as usize], self.counts[kind as usize] + 1),
                    None => {
                        self.awaits_phase = true;
                        continue;
                    }
                },
            };
            *next = nth.min(*next);
        }
    }

    /// What targets mean at this moment.
    pub(crate) fn targets(&self) -> TargetResolver<'_> {
        let RunObserver { places, topology, protocols, .. } = self;
        TargetResolver { places, topology, protocols }
    }

    /// The process that a target means at this moment.
    pub(crate) fn resolve(&self, target: &Target, context: TriggerContext) -> Option<NodeId> {
        self.targets().resolve(target, context)
    }

    /// A fault takes effect.
    pub(crate) fn injected(&mut self, now: Instant, fault: &Fault) {
        self.metrics.injected(now, fault, &self.protocols);
    }

    /// From now on, what happens is recorded; checkpoints, unless it is to be `brief`.
    pub(crate) fn start_recording(&mut self, brief: bool) {
        self.metrics.recorder = Some(Box::default());
        if !brief {
            self.protocols.checkpoints.record();
        }
    }

    /// The recording, with what the driver knows of the faults.
    pub(crate) fn chronicle(&self, bands: Vec<Band>) -> Option<Chronicle> {
        let recorder = self.metrics.recorder.as_ref()?;
        Some(Chronicle {
            series: recorder.series(),
            checkpoints: self.protocols.checkpoints.recorded().to_vec(),
            generations: self.protocols.generations.all.to_vec(),
            lives: recorder.lives.to_vec(),
            bands,
        })
    }

    /// The observer of a process, if that belongs to a submitted topology.
    #[inline]
    fn other(&mut self, node: NodeId) -> Option<&mut RunObserver> {
        if self.others.is_empty() {
            return None;
        }
        self.others.iter_mut().find(|(places, _)| places.has(node)).map(|(_, observer)| observer)
    }

    /// In which phase each protocol is.
    pub(crate) fn moment(&self, now: Instant) -> Moment {
        self.protocols.moment(now, self.metrics.restarts.backlog())
    }

    /// What became of a checkpoint, for whoever looks at the disks.
    fn look(&mut self, observation: &Observation) {
        match *observation {
            Observation::CheckpointCompleted { checkpoint, .. } => {
                self.uploads.retain(|(of, _)| *of > checkpoint);
                self.durable.push(Durable::Completed);
            }
            Observation::Stepped { step: CheckpointStep::Uploading, task, checkpoint, .. } => {
                self.uploads.insert((checkpoint, task));
            }
            // One that has written nothing shares the files of its part with earlier ones.
            Observation::CheckpointAcked { checkpoint, task, attempt, .. }
                if self.uploads.contains(&(checkpoint, task)) =>
            {
                self.durable.push(Durable::Acked(checkpoint, task, attempt));
            }
            Observation::Files(FileEvent::Flawed { .. }) => self.durable.push(Durable::Flawed),
            Observation::CheckpointUnreadable { checkpoint } => {
                self.durable.push(Durable::Unreadable(checkpoint));
            }
            _ => {}
        }
    }

    /// Keeps what the control plane did, if somebody asked for it.
    #[inline]
    fn keep(&mut self, at: Stamp, observation: &Observation) {
        let Some(record) = &mut self.record else { return };
        let of_data = matches!(
            observation,
            Observation::Ended { .. }
                | Observation::Answered { .. }
                | Observation::RowSaved { .. }
                | Observation::Accepted { .. }
                | Observation::PreCommitted { .. }
                | Observation::Published { .. }
                | Observation::Appended { .. }
                | Observation::Upserted { .. }
                | Observation::Aggregated { .. }
                | Observation::RowKept { .. }
                | Observation::RowsKept { .. }
                | Observation::Acking(
                    Acking::Acked { .. } | Acking::Failed { .. } | Acking::Unanchored { .. }
                )
                | Observation::Queue(_)
                | Observation::Table(_)
                | Observation::GrowingFile(GrowingFileEvent::Located { .. })
                | Observation::Wire(WireEvent::Sealed { .. })
                | Observation::Assigned { .. }
                | Observation::Applied { .. }
                | Observation::Invoked { .. }
                | Observation::Responded { .. }
                | Observation::Raft(
                    RaftPoint::Appended { .. }
                        | RaftPoint::Persisted { .. }
                        | RaftPoint::Committed { .. }
                )
        );
        if !of_data && record.len() < RECORDED {
            record.push((at, *observation));
        }
    }

    /// Fires the triggers that an observation makes full. Of an echo only its place among all
    /// observations counts.
    #[cold]
    fn fire(&mut self, at: Stamp, what: &Observation, echo: bool) -> Watch {
        let kind = EventKind::of(what).filter(|_| !echo);
        let backlog = self.metrics.restarts.backlog();
        let RunObserver { places, topology, protocols, triggers, count, counts, .. } = self;
        let targets = TargetResolver { places, topology, protocols };
        let seen = Seen { at, what, kind, targets, backlog };
        let mut due = Vec::new();
        triggers.retain_mut(|waiting| {
            let context = match &mut waiting.at {
                Count::OfAll(nth) => (nth == count).then(|| seen.context()),
                Count::OfKind(of, nth) => {
                    let full = Some(*of) == kind && *nth == counts[*of as usize];
                    full.then(|| seen.context())
                }
                Count::Of(_) if echo => None,
                Count::Of(aim) => aim.sees(&seen),
            };
            due.extend(context.map(|context| (waiting.clone(), context)));
            context.is_none()
        });
        self.arm();
        let mut answer = Watch::Continue;
        for (Waiting { fault, crashes, target, .. }, context) in due {
            let target = self.resolve(&target, context);
            self.fired.push(Fired { fault, target, context, observation: self.count });
            let exact = crashes && target == Some(at.node);
            answer = if exact || answer == Watch::Stop { Watch::Stop } else { Watch::Yield };
        }
        answer
    }
}

/// The observation at which a fault strikes, if it is not a time. A fault that has struck before is
/// repeated exactly: at the same observation of the whole run.
fn count_of(planned: &PlannedFault, targets: &TargetResolver<'_>) -> Option<Count> {
    match (&planned.resolved, &planned.trigger) {
        (Some(Resolved { observation, .. }), _) => observation.map(Count::OfAll),
        (None, Trigger::At(_)) => None,
        (None, Trigger::On(on)) => Some(match on.plain() {
            Some(kind) => Count::OfKind(kind, on.nth.into()),
            None => Count::Of(Box::new(Aim::new(on, targets))),
        }),
    }
}

impl Watcher<Node> for RunObserver {
    #[inline]
    fn observed(&mut self, at: Stamp, observation: &Observation) -> Watch {
        if let Some(other) = self.other(at.node) {
            return other.observed(at, observation);
        }
        self.count += 1;
        if let Some(told) = &mut self.told {
            told.push((at, *observation));
        }
        let one = std::slice::from_ref(observation);
        // Most of what is observed comes to few: it is told apart here once, not by each of them.
        let due = match observation {
            Observation::Executed { .. } => {
                self.executed(at, one);
                let executed = EventKind::Executed as usize;
                self.counts[executed] == self.next[executed]
            }
            Observation::Staged { .. } => {
                self.staged(at, one);
                self.awaits_phase
            }
            Observation::Heard { node, generation, .. } => {
                if *generation == self.protocols.generations.generation {
                    self.metrics.restarts.heard(at.time, *node);
                }
                self.checkers.heard(Witness { at: at.time, node: at.node, what: *observation });
                let heard = EventKind::Heard as usize;
                self.counts[heard] += 1;
                self.counts[heard] == self.next[heard] || self.awaits_phase
            }
            Observation::GroupCut { .. } | Observation::OperatorCut { .. } => {
                self.checkers.cut(at.time, at.node, one);
                self.awaits_phase
            }
            Observation::Stepped { .. } => {
                self.checkers.stepped(Witness { at: at.time, node: at.node, what: *observation });
                return self.follow(at, observation);
            }
            Observation::Cut { .. }
            | Observation::Position { .. }
            | Observation::CheckpointAcked { .. } => return self.part(at, observation),
            _ => return self.seldom(at, observation),
        };
        match due || self.count == self.next_any {
            true => self.fire(at, observation, false),
            false => Watch::Continue,
        }
    }

    /// Handles observations of one batch together, unless a trigger waits for one of them.
    fn observed_all(&mut self, at: Stamp, observations: &[Observation]) -> Watch {
        if let Some(other) = self.other(at.node) {
            return other.observed_all(at, observations);
        }
        let (all, executed) = (observations.len() as u64, EventKind::Executed as usize);
        let awaited = self.count + all >= self.next_any
            || self.counts[executed] + all >= self.next[executed]
            || self.awaits_phase;
        let together = !awaited && self.told.is_none();
        match observations.first() {
            Some(Observation::Executed { .. }) if together => self.executed(at, observations),
            Some(Observation::Staged { .. }) if together => self.staged(at, observations),
            Some(Observation::GroupCut { .. }) if together => {
                self.checkers.cut(at.time, at.node, observations);
            }
            _ => return one_by_one(observations, |one| self.observed(at, one)),
        }
        self.count += all;
        Watch::Continue
    }

    fn on_detail(&mut self, at: Stamp, detail: &dyn std::any::Any) {
        if let Some(other) = self.other(at.node) {
            return other.on_detail(at, detail);
        }
        if let Some(detail) = detail.downcast_ref() {
            self.checkers.on_detail(at.node, detail);
        }
    }

    fn shown(&mut self, at: Stamp, message: &Message) {
        if let Some(other) = self.other(at.node) {
            return other.shown(at, message);
        }
        if let (Some(rows), Message::Data(data)) = (&mut self.rows, message) {
            rows.on_batch(data);
        }
        if let (Some(sums), Message::Data(data)) = (&mut self.sums, message) {
            sums.on_batch(&self.topology, data);
        }
        if let Some(topic) = &mut self.topic {
            topic.accepted(at.time, message);
        }
    }
}

impl RunObserver {
    /// A task executed inputs.
    #[inline]
    fn executed(&mut self, at: Stamp, all: &[Observation]) {
        self.checkers.executed(at.time, at.node, all);
        self.metrics.executed(at.time, all, self.protocols.generations.generation);
        if let Some(Observation::Executed { task, root, .. }) = all.last() {
            self.last_executed = Some((*task, *root, at.event));
        }
        self.counts[EventKind::Executed as usize] += all.len() as u64;
    }

    /// Outputs lie in a transaction.
    #[inline]
    fn staged(&mut self, at: Stamp, all: &[Observation]) {
        self.checkers.staged(at.time, all);
        self.protocols.transactions.staged(all);
        if let Some(rows) = &mut self.rows {
            rows.on_staged(all);
        }
    }

    /// A task does its part for a checkpoint.
    #[inline(never)]
    fn part(&mut self, at: Stamp, observation: &Observation) -> Watch {
        self.checkers.observed(at.time, at.node, observation);
        self.metrics.observed(at, observation, &self.protocols);
        self.follow(at, observation)
    }

    /// Follows how far a checkpoint has come.
    #[inline(never)]
    fn follow(&mut self, at: Stamp, observation: &Observation) -> Watch {
        self.protocols.checkpoints.observed(at.time, observation);
        self.look(observation);
        self.answer(at, observation, self.awaits_phase)
    }

    /// What is observed of anything but the flow of tuples and checkpoints.
    #[inline(never)]
    fn seldom(&mut self, at: Stamp, observation: &Observation) -> Watch {
        if self.echoes.is_echo(at.node, observation) {
            let due = self.count == self.next_any;
            return if due { self.fire(at, observation, true) } else { Watch::Continue };
        }
        if let Some(topic) = &mut self.topic {
            topic.observed(at.time, observation);
        }
        if let Some(rows) = &mut self.rows {
            rows.on_observation(at.time, observation);
        }
        self.checkers.observed(at.time, at.node, observation);
        self.protocols.observed(at.time, at.node, observation);
        self.metrics.observed(at, observation, &self.protocols);
        let mut may_enter = false;
        match *observation {
            Observation::Input(
                InputEvent::Truncated { request, .. } | InputEvent::Rewound { request },
            ) => {
                self.done.insert(request);
                self.keep(at, observation);
            }
            _ => {
                self.keep(at, observation);
                may_enter = self.awaits_phase;
                self.look(observation);
            }
        }
        self.answer(at, observation, may_enter)
    }

    /// Counts an observation, and fires what waits for it.
    #[inline]
    fn answer(&mut self, at: Stamp, observation: &Observation, may_enter: bool) -> Watch {
        if let Some(kind) = EventKind::of(observation) {
            let count = &mut self.counts[kind as usize];
            *count += 1;
            if *count == self.next[kind as usize] {
                return self.fire(at, observation, false);
            }
        }
        let may_fire = self.count == self.next_any || may_enter;
        match if may_fire { self.fire(at, observation, false) } else { Watch::Continue } {
            Watch::Continue if !self.durable.is_empty() || self.checkers.has_fatal_error() => {
                Watch::Yield
            }
            answer => answer,
        }
    }
}
