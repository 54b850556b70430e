//! What a checker is: a part that reads observations and reports broken invariants.
//!
//! To add one, write a file with the invariants that it checks, what it needs to know of the run,
//! and the observations that it needs; and list it in [`checkers`](super).

use std::ops::Deref;
use std::sync::Arc;

use stormglass_engine::api::topology::Topology;
use stormglass_engine::connectors::cassandra::model::rows::LatestRows;
use stormglass_engine::model::files::FileId;
use stormglass_engine::model::ids::{Generation, Partition, TaskId};
use stormglass_engine::model::log::InputLog;
use stormglass_engine::observation::Observation;
use stormglass_engine::observation::detail::Detail;
use stormglass_format::input;
use stormglass_format::plan::{Plan, PlannedAction};
use stormglass_format::scenario::{ActionKind, Guarantee, Operation, Role, Scenario};
use stormglass_format::units::Drift;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::checkpoints::files::FileLook;
use super::finding::{Finding, Invariant, Name, Subject, Violation, Witness};
use crate::oracle::dataflow::Dataflow;
use crate::outcome::{CheckFacts, CheckKind, Skipped, Why};
use crate::run::placement::Places;

/// What a run is, from its beginning on. Checkers take their settings from it.
#[derive(Clone, Debug)]
pub(crate) struct Conditions {
    /// The scenario, as the seed has it.
    pub(crate) scenario: Arc<Scenario>,
    /// The topology.
    pub(crate) dataflow: Arc<Dataflow>,
    /// The input.
    pub(crate) log: InputLog,
    /// All that was published, if the topic that the input comes from was compacted.
    pub(crate) published: Option<InputLog>,
    /// The coordinators as Raft counts them. All vote until a membership says otherwise.
    pub(crate) coordinators: Vec<NodeId>,
    /// The stores.
    pub(crate) stores: Vec<NodeId>,
    /// The receiver.
    pub(crate) receiver: NodeId,
    /// Whether the plan has faults that destroy durable data. It excuses nothing: it only tells
    /// checkers to keep what they need if such a fault strikes.
    pub(crate) may_destroy: bool,
    /// Without faults, a clock is off by this many millionths at most.
    pub(crate) clock_ppm: u32,
    /// How long the broker keeps a record; forever if absent.
    pub(crate) retention: Option<Span>,
    /// When operators ask for other workers or executors.
    pub(crate) requests: Vec<Instant>,
}

impl Conditions {
    /// Those of a run of `topology` over `log`.
    pub(crate) fn new(
        scenario: &Arc<Scenario>,
        topology: &Arc<Topology>,
        log: &InputLog,
        places: &Places,
        plan: &Plan,
    ) -> Conditions {
        Conditions {
            dataflow: Arc::new(Dataflow::new(Arc::clone(topology))),
            log: log.clone(),
            published: None,
            coordinators: places.all(Role::Coordinator),
            stores: places.all(Role::Store),
            receiver: places.single(Role::Receiver),
            may_destroy: plan.faults.iter().any(|fault| fault.action.destroys()),
            clock_ppm: scenario.clock.drift.0,
            retention: input::retention(&scenario.input, plan.seed),
            requests: plan
                .operations
                .iter()
                .filter(|of| moves(&of.operation))
                .map(|of| of.at)
                .collect(),
            scenario: Arc::clone(scenario),
        }
    }
}

/// The effects of the faults that have struck so far. Checkers excuse by these, never by the plan.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Inflicted {
    /// Durable data may be gone: only then may a checkpoint be unreadable.
    pub(crate) destroyed: bool,
    /// The broker was asked to drop records.
    pub(crate) trimmed: bool,
    /// A clock has been off by this many millionths at most.
    pub(crate) clock_ppm: u32,
    /// A wall clock has jumped.
    pub(crate) clock_jumped: bool,
}

impl Inflicted {
    /// Adds a fault that strikes.
    pub(crate) fn add(&mut self, action: &PlannedAction) {
        use ActionKind::{FreezeClock, SetClock, SmearClock, StepClock, StrobeClock};
        self.destroyed |= action.destroys();
        self.trimmed |= matches!(action, PlannedAction::Trim { .. });
        self.clock_jumped |=
            matches!(action.kind(), StepClock | SetClock | FreezeClock | SmearClock | StrobeClock);
        if let PlannedAction::DriftClock { by: Drift(ppm), .. } = action {
            self.clock_ppm = self.clock_ppm.max(u32::try_from(*ppm).unwrap_or(0));
        }
    }
}

/// Whether an operation changes which workers may run which tasks.
const fn moves(operation: &Operation) -> bool {
    use Operation::{Join, Leave, Rebalance};
    matches!(operation, Rebalance { .. } | Leave { .. } | Join { .. })
}

/// What a look at the world shows that no process reports. An instant "since" is one since which
/// faults have neither struck some processes and their links, nor kept them down.
#[derive(Clone, Debug)]
pub(crate) struct Look<'a> {
    pub(crate) now: Instant,
    /// The last instant at which each process was down or struck by a fault.
    pub(crate) disturbed: &'a SortedMap<NodeId, Instant>,
    /// Of a majority of coordinators, in every membership that one of them knows.
    pub(crate) quorum_since: Instant,
    pub(crate) stores_calm_since: Instant,
    pub(crate) all_calm_since: Instant,
    /// Stores that write nothing, with the bytes of memory that they hold.
    pub(crate) idle_stores: Vec<(NodeId, u64)>,
    /// Uploads to an object store that are not complete, with the number of parts that have come.
    pub(crate) uploads: Vec<UploadLook>,
    /// What the ackers remember.
    pub(crate) trees: Vec<TreeLook>,
    /// Tuples executed so far, and tasks that wait for credit.
    pub(crate) executed: u64,
    pub(crate) stalled: u64,
    /// Tasks of the newest generation that have input, room for what they make of it, and a thread
    /// with nothing else to do.
    pub(crate) free: Vec<FreeTask>,
    /// What each node of the distributed table has.
    pub(crate) tables: Vec<(NodeId, LatestRows)>,
    /// A worker whose tasks follow the current plan, but whose supervisor is no member.
    pub(crate) outsider: Option<(Generation, NodeId)>,
    /// The membership that each coordinator uses: the number of voters, and whether it is joint.
    pub(crate) memberships: Vec<(NodeId, (u16, bool))>,
    /// Each replica of the input that its leader counts as in sync, unless its disk was damaged.
    pub(crate) in_sync: Vec<ReplicaLook>,
    /// What is wrong with files of retained checkpoints.
    pub(crate) files: Vec<FileLook>,
    /// Number of files of retained checkpoints, if something is wrong with any.
    pub(crate) files_kept: u64,
}

/// An upload: the object store, the file, the number of the upload, and that of parts that came.
pub(crate) type UploadLook = (NodeId, FileId, u32, u32);

/// A replica of a partition of the input.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaLook {
    pub(crate) partition: Partition,
    /// The epoch of the leader that counts it.
    pub(crate) epoch: u32,
    pub(crate) broker: NodeId,
    /// Records on its disk.
    pub(crate) kept: u64,
}

/// The acker of a source task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TreeLook {
    pub(crate) task: TaskId,
    /// Its worker.
    pub(crate) node: NodeId,
    /// Trees that it remembers.
    pub(crate) trees: u64,
    /// Records that the task has read so far.
    pub(crate) read: u64,
}

/// A task that could work.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FreeTask {
    pub(crate) task: TaskId,
    /// Its worker.
    pub(crate) node: NodeId,
    /// Records or tuples that it has executed so far.
    pub(crate) executed: u64,
    /// Since when all that it needs for its input has been up and free of faults.
    pub(crate) calm_since: Instant,
}

impl Look<'_> {
    /// Since when a process has been up and free of faults.
    pub(crate) fn calm_since(&self, node: NodeId) -> Instant {
        self.disturbed.get(&node).copied().unwrap_or(Instant::ZERO)
    }
}

/// Checks invariants on its own, whatever the job recovers by.
pub(crate) trait Checker {
    /// The invariants.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    const INVARIANTS: &[Invariant];

    /// At the beginning of a run.
    fn new(run: &Conditions) -> Self;

    /// Takes note of an observation. Its `match` says which ones it needs. What a task's part of a
    /// checkpoint holds comes to the recovery mechanism alone.
    fn observed(&mut self, seen: &mut Seen<'_>);

    /// Takes note of [`Observation::Executed`], which is most of what is observed: all inputs of a
    /// batch. They come to those that ask for them, and cost the others nothing.
    #[inline]
    fn executed(&mut self, _all: &[Observation]) {}

    /// Takes note of [`Observation::Heard`], which is most of what a cluster at rest does.
    #[inline]
    fn heard(&mut self, _seen: &mut Seen<'_>) {}

    /// Takes note of a look at the world: every second, and every 100 ms while something is wrong
    /// with a file.
    fn looked(&mut self, _look: &Look<'_>, _findings: &mut Findings) {}

    /// Takes note of a report that does not fit into an observation.
    fn on_detail(&mut self, _node: NodeId, _detail: &Detail) {}

    /// A fault strikes; `inflicted` includes the earlier ones.
    fn on_fault(&mut self, _inflicted: &Inflicted) {}

    /// Checks what needs the whole run.
    fn finish(&mut self, _findings: &mut Findings) {}

    /// The reason, if something could not be judged.
    fn undecided(&self) -> Option<&Why> {
        None
    }
}

/// The first violation of each invariant, in the order of discovery.
#[derive(Clone, Debug, Default)]
pub(crate) struct Findings {
    violations: Vec<Violation>,
    /// At the end of the run: the checks that ran, and those that did not.
    pub(crate) checks: Vec<CheckFacts>,
    /// When the last observation was made.
    pub(crate) now: Instant,
}

impl Findings {
    /// The next observation, to check.
    #[inline]
    pub(crate) fn at(&mut self, seen: Witness) -> Seen<'_> {
        self.now = seen.at;
        Seen { seen, findings: self }
    }
    /// Keeps the violation unless its invariant was broken before.
    #[cold]
    pub(crate) fn raise(&mut self, violation: Violation) {
        let known = |known: &Violation| known.invariant() == violation.invariant();
        if !self.violations.iter().any(known) {
            self.violations.push(violation);
        }
    }
    /// Reports what was found now, with the observations that matter.
    #[cold]
    pub(crate) fn report(
        &mut self,
        subject: Subject,
        finding: Finding,
        events: impl IntoIterator<Item = Witness>,
    ) {
        let events = events.into_iter().collect();
        self.raise(Violation { subject, finding, at: self.now, events });
    }
    /// Notes that a check ran, or why it did not.
    pub(crate) fn note(&mut self, check: CheckKind, result: Result<(), Skipped>) {
        self.checks.push(CheckFacts::new(check, result));
    }
    /// The same for the checks of loss and duplicates, which run as far as a guarantee has them.
    pub(crate) fn note_guarantee(&mut self, guarantee: Guarantee) {
        let unless = |weaker| match guarantee == weaker {
            true => Err(Skipped::NotClaimed { guarantee: Name(guarantee.name().to_string()) }),
            false => Ok(()),
        };
        self.note(CheckKind::NoLoss, unless(Guarantee::AtMostOnce));
        self.note(CheckKind::NoDuplicate, unless(Guarantee::AtLeastOnce));
    }
    /// The same for the comparison with another order, if the topology asks for one.
    pub(crate) fn note_any_order(&mut self, dataflow: &Dataflow, result: Result<(), Skipped>) {
        if dataflow.topology.is_commutative() || dataflow.topology.has_commutative_outputs() {
            self.note(CheckKind::AnyOrder, result);
        }
    }
    /// All violations.
    pub(crate) fn all(&self) -> &[Violation] {
        &self.violations
    }
}

/// The observation that is being checked.
#[derive(Debug)]
pub(crate) struct Seen<'a> {
    seen: Witness,
    pub(crate) findings: &'a mut Findings,
}

impl Deref for Seen<'_> {
    type Target = Witness;
    fn deref(&self) -> &Witness {
        &self.seen
    }
}

impl Seen<'_> {
    /// Reports what it shows. `before` are other observations that matter.
    #[cold]
    pub(crate) fn report(
        &mut self,
        subject: Subject,
        finding: Finding,
        before: impl IntoIterator<Item = Witness>,
    ) {
        let mut events: Vec<Witness> = before.into_iter().collect();
        if events.last() != Some(&self.seen) {
            events.push(self.seen);
        }
        self.findings.report(subject, finding, events);
    }
}
