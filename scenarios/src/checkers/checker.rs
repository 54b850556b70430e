//! The checker interface: a checker reads observations and reports violated invariants.
//!
//! To add a checker, implement `Checker` in a new file and list it in [`checkers`](super).
//!
//! An *observation* is an event that a simulated process reports. This file also defines the other
//! inputs of a checker: the `RunDescription`, the `FaultEffects` so far, and a periodic
//! `ClusterSnapshot`.

use std::sync::Arc;

use stormglass_api::ids::{CheckpointId, Generation, Partition, ServiceId, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::operators::audit::KeySample;
use stormglass_api::planted::BuggifyPoint;
use stormglass_api::topology::Topology;
use stormglass_cluster::model::assignment::Assignment;
use stormglass_cluster::model::files::FileId;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::detail::Detail;
use stormglass_cluster::probes::Site;
use stormglass_cluster::quiet::QuietSkip;
use stormglass_connectors::cassandra::model::rows::LatestRows;
use stormglass_engine::worker::quiet::IdlenessStatus;
use stormglass_format::plan::{Plan, PlannedAction};
use stormglass_format::scenario::{Harm, Operation, Role, Scenario};
use stormglass_inputs::records;
use stormglass_reference::dataflow::Dataflow;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};
use stormglass_sim::units::Drift;
use stormglass_verdict::finding::{Invariant, Witness};
use stormglass_verdict::layout::ClusterLayout;
use stormglass_verdict::report::{CheckedEvent, Findings};

use super::checkpoints::files::FileDefect;
use super::succession::Succession;
use crate::outcome::Why;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct MembershipSize {
    /// Number of voters in the new configuration.
    pub(crate) voters: u16,
    /// Whether a Raft joint configuration is in effect, so that a change is in progress.
    pub(crate) joint: bool,
}

/// Static description of a run, from which checkers take their settings.
#[derive(Clone, Debug)]
pub(crate) struct RunDescription {
    /// The scenario, with the values that the seed selected.
    pub(crate) scenario: Arc<Scenario>,
    pub(crate) dataflow: Arc<Dataflow>,
    pub(crate) log: InputLog,
    pub(crate) audited_keys: KeySample,
    /// The input before compaction, if its topic was compacted.
    pub(crate) uncompacted: Option<InputLog>,
    /// Coordinators, indexed by Raft replica id. All are voters until the membership changes.
    pub(crate) coordinators: Vec<NodeId>,
    pub(crate) stores: Vec<NodeId>,
    pub(crate) sink_system: NodeId,
    pub(crate) services: ServiceAddresses,
    /// Whether the plan has faults that destroy durable data. This excuses no violation: it only
    /// makes checkers keep the state that they need after such a fault.
    pub(crate) may_destroy: bool,
    /// Whether a buggify point may shorten the timeout of a checkpoint to a tenth.
    pub(crate) may_hurry: bool,
    /// Maximum clock drift without faults, in parts per million.
    pub(crate) clock_ppm: u32,
    /// Retention time of records at the broker; `None` means forever.
    pub(crate) retention: Option<Span>,
    /// Times of the operations that can reassign tasks: rebalance, join and leave.
    pub(crate) rebalance_times: Vec<Instant>,
    /// Whether this deployment ends event time before it stops.
    pub(crate) drains: bool,
}

impl RunDescription {
    pub(crate) fn new(
        scenario: &Arc<Scenario>,
        topology: &Arc<Topology>,
        log: &InputLog,
        layout: &ClusterLayout,
        plan: &Plan,
    ) -> RunDescription {
        let rebalances = plan.operations.iter().filter(|spec| reassigns_tasks(&spec.operation));
        let seed = scenario.offset_seed(plan.seed);
        RunDescription {
            drains: plan.operations.iter().any(|spec| spec.operation.drains()),
            dataflow: Arc::new(Dataflow::new(Arc::clone(topology))),
            log: log.clone(),
            uncompacted: None,
            audited_keys: scenario.audited_keys(log.len(), seed),
            coordinators: layout.nodes(Role::Coordinator),
            stores: layout.nodes(Role::Store),
            sink_system: layout.single(Role::SinkSystem),
            services: ServiceAddresses(layout.services_of(topology).into()),
            may_destroy: plan.may_destroy(),
            // The checkers of a trial come from its trunk, which does not know the seed's points.
            may_hurry: plan.trial.is_some()
                || plan.buggify_points.contains(&BuggifyPoint::CheckpointHurried),
            clock_ppm: scenario.clock.drift.0,
            retention: records::retention(&scenario.input, seed),
            rebalance_times: rebalances.map(|spec| spec.at).collect(),
            scenario: Arc::clone(scenario),
        }
    }

    pub(crate) fn has_upgrades(&self) -> bool {
        self.scenario.operations.iter().any(|spec| spec.operation.is_upgrade())
    }
}

/// The processes of each service of the topology.
#[derive(Clone, Debug, Default)]
pub(crate) struct ServiceAddresses(pub(crate) Arc<[Vec<NodeId>]>);

impl ServiceAddresses {
    /// Returns the service to which a process belongs.
    pub(crate) fn service_of(&self, node: NodeId) -> Option<ServiceId> {
        self.0.iter().position(|nodes| nodes.contains(&node)).map(|at| ServiceId(at as u16))
    }
}

/// Effects of the faults injected so far. Checkers relax their rules based on these effects, never
/// based on the fault plan.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FaultEffects {
    /// Whether durable data of a store may have been destroyed. Only then may a checkpoint be
    /// unreadable.
    pub(crate) is_store_damaged: bool,
    /// Whether the broker was asked to drop records.
    pub(crate) trimmed: bool,
    /// Maximum clock drift so far, in parts per million.
    pub(crate) clock_ppm: u32,
    /// Largest rate by which a fault has slowed a clock, in parts per million.
    pub(crate) slowed_ppm: u32,
    pub(crate) clock_jumped: bool,
}

impl FaultEffects {
    /// Adds the effects of an injected fault, according to the [`Harm`] of its action.
    pub(crate) fn add(&mut self, action: &PlannedAction) {
        match action.kind().harm() {
            // The effect depends on the disk, which `Checkers::on_damaged_disk` gets.
            Harm::Corruption | Harm::LostWrites | Harm::LostDisk => {}
            Harm::LostInput => self.trimmed = true,
            Harm::WallClock => self.clock_jumped = true,
            Harm::ClockDrift => {
                let PlannedAction::DriftClock { by: Drift(ppm), .. } = action else {
                    unreachable!("the checkers need the rate error of `{}`", action.kind().name())
                };
                self.clock_ppm = self.clock_ppm.max(u32::try_from(*ppm).unwrap_or(0));
                self.slowed_ppm = self.slowed_ppm.max((*ppm).min(0).unsigned_abs());
            }
            Harm::Delay
            | Harm::ProcessCrash
            | Harm::PowerLoss
            | Harm::DiskErrors
            | Harm::LostChanges
            | Harm::Load => {}
        }
    }
}

/// Whether an operation changes which workers may run which tasks.
const fn reassigns_tasks(operation: &Operation) -> bool {
    use Operation::{Join, Leave, Rebalance};
    matches!(operation, Rebalance { .. } | Leave { .. } | Join { .. })
}

/// Cluster state that the runner samples directly, because no process reports it.
///
/// A `_since` field is the time since which the processes in question have been up, and neither
/// they nor their links have been affected by a fault.
#[derive(Clone, Debug)]
pub(crate) struct ClusterSnapshot<'a> {
    pub(crate) now: Instant,
    /// Last time at which each process was down or affected by a fault.
    pub(crate) last_disturbed: &'a SortedMap<NodeId, Instant>,
    /// Time since which a majority of coordinators has been healthy, in every membership that any
    /// coordinator knows.
    pub(crate) quorum_since: Instant,
    pub(crate) all_healthy_since: Instant,
    /// Start of the stable period, in which liveness deadlines apply: all faults have healed, all
    /// processes are up, and the network neither loses packets nor is congested.
    pub(crate) stable_since: Instant,
    /// Last time at which the network lost packets, or it or a service was congested.
    pub(crate) hindered_at: Instant,
    /// Whether the only remaining disturbance is a restarted broker that waits for its session.
    pub(crate) awaits_brokers: bool,
    /// Stores without writes in progress, with the bytes of memory that they hold.
    pub(crate) idle_stores: Vec<(NodeId, u64)>,
    /// Incomplete uploads to object stores.
    pub(crate) uploads: Vec<UploadStatus>,
    pub(crate) ackers: Vec<AckerStatus>,
    /// Tasks of the newest generation that have input, room for their output, and an idle thread.
    pub(crate) runnable: Vec<RunnableTask>,
    /// The time of a due processing-time timer of each task that is free to fire it.
    pub(crate) due_timers: Vec<(NodeId, TaskId, i64)>,
    pub(crate) idleness: Vec<(NodeId, IdlenessStatus)>,
    /// Rows of each node of the distributed table.
    pub(crate) tables: Vec<(NodeId, LatestRows)>,
    /// A worker that has tasks of the current assignment although its supervisor is not a member.
    pub(crate) non_member: Option<(Generation, NodeId)>,
    /// The membership that each coordinator uses.
    pub(crate) memberships: Vec<(NodeId, MembershipSize)>,
    /// Absent without a leader.
    pub(crate) replication: Option<Replication>,
    /// Input replicas that their leader considers in sync, except those whose disk has lost data.
    pub(crate) in_sync: Vec<ReplicaStatus>,
    pub(crate) file_defects: Vec<FileDefect>,
    /// Number of files of retained checkpoints; 0 if no file has a defect.
    pub(crate) retained_files: u64,
    /// A file of a subsumed checkpoint that a store with an idle disk and network still has.
    pub(crate) obsolete_file: Option<StoredFile>,
    pub(crate) leaked_memory: Option<LeakedMemory>,
    pub(crate) placement: Option<Placement>,
    pub(crate) leader: Option<LeaderStatus>,
}

/// What the coordinator that was elected last is doing, if it still leads.
#[derive(Clone, Debug)]
pub(crate) struct LeaderStatus {
    pub(crate) node: NodeId,
    pub(crate) is_deploying: bool,
    /// The workers that are connected to it.
    pub(crate) registered: Vec<NodeId>,
}

/// The replicas and the snapshot of the leading coordinator's log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Replication {
    /// Voters and learners.
    pub(crate) members: Vec<NodeId>,
    /// Size in bytes of the snapshot for a member that is behind the leader's log.
    pub(crate) snapshot_size: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct StoredFile {
    pub(crate) store: NodeId,
    pub(crate) id: FileId,
    pub(crate) subsumed_by: CheckpointId,
}

/// Memory that a worker has reserved at a site for which none of its tasks has data.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeakedMemory {
    pub(crate) worker: NodeId,
    pub(crate) site: Site,
    pub(crate) bytes: u64,
}

/// The newest assignment that a coordinator knows.
#[derive(Clone, Debug)]
pub(crate) struct Placement {
    pub(crate) coordinator: NodeId,
    pub(crate) assignment: Arc<Assignment>,
    /// Whether the requested placement has changed since, and an assigned worker is still usable.
    pub(crate) must_change: bool,
}

/// An incomplete upload: the object store, the file, the upload number, the number of parts
/// received, and the time of the last request.
pub(crate) type UploadStatus = (NodeId, FileId, u32, u32, Instant);

#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaStatus {
    pub(crate) partition: Partition,
    /// Epoch of the leader that considers the replica in sync.
    pub(crate) epoch: u32,
    pub(crate) broker: NodeId,
    /// Number of records on the replica's disk.
    pub(crate) records: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct AckerStatus {
    pub(crate) task: TaskId,
    pub(crate) node: NodeId,
    pub(crate) trees: u64,
    pub(crate) records_read: u64,
    /// Number of ticks of the message timeout that the task has handled in its generation.
    pub(crate) ticks: u64,
    /// Whether the task's executor works or waits for a core, so that a due tick waits too.
    pub(crate) is_busy: bool,
}

/// A task that has input and is not blocked.
#[derive(Clone, Debug)]
pub(crate) struct RunnableTask {
    pub(crate) task: TaskId,
    pub(crate) node: NodeId,
    pub(crate) executed: u64,
    /// Whether the task depends on another process, for its input or for the command to start.
    pub(crate) needs_peer: bool,
}

impl ClusterSnapshot<'_> {
    /// Whether a stable period has begun.
    pub(crate) fn is_stable(&self) -> bool {
        self.stable_since < self.now
    }

    /// Returns the start of the stable period of one process, even if others are faulty.
    pub(crate) fn stable_since_of(&self, node: NodeId) -> Instant {
        self.healthy_since(node).max(self.hindered_at)
    }

    /// Returns the time since which a process has been up and free of faults.
    pub(crate) fn healthy_since(&self, node: NodeId) -> Instant {
        self.last_disturbed.get(&node).copied().unwrap_or(Instant::ZERO)
    }
}

/// Kinds of [`Observation`] that are reported per tuple, per heartbeat, per log entry, or per task
/// and checkpoint. They cost nothing in checkers that do not read them. A *cut* is a task's
/// snapshot for a checkpoint, and `Heard` is a received heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frequent {
    Executed,
    Staged,
    Accepted,
    Heard,
    Stepped,
    Cut,
    GroupCut,
    OperatorCut,
    Position,
    CheckpointAcked,
    Raft,
    Applied,
}

impl Frequent {
    /// Returns a bit mask with one bit set for each of `kinds`.
    pub(crate) const fn bits(kinds: &[Frequent]) -> u16 {
        match kinds {
            [] => 0,
            [first, rest @ ..] => 1 << *first as u16 | Frequent::bits(rest),
        }
    }
}

/// Checks invariants that do not depend on the recovery mechanism.
pub(crate) trait Checker {
    /// The invariants that this checker verifies.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test finds those that nobody checks"))]
    const INVARIANTS: &[Invariant];

    /// The frequent observations that this checker receives, in addition to all infrequent ones. A
    /// test compares the list with the observations that the checker's source code matches.
    const READS: &[Frequent] = &[];

    fn new(run: &RunDescription) -> Self;

    /// Inherits what the previous deployment's checker knows about services, which outlive
    /// deployments.
    fn succeed(&mut self, _old: Self, _start: &Succession)
    where
        Self: Sized,
    {
    }

    /// Handles an infrequent observation, or one of those in [`Checker::READS`].
    fn on_observation(&mut self, event: &mut CheckedEvent<'_>);

    /// Handles a batch of [`Observation::Executed`], if the checker reads them. Override it to save
    /// the call per tuple.
    #[inline]
    fn on_executed(
        &mut self,
        at: Instant,
        node: NodeId,
        batch: &[Observation],
        findings: &mut Findings,
    ) {
        for &observation in batch {
            self.on_observation(&mut findings.begin_event(Witness { at, node, observation }));
        }
    }

    /// Handles a cluster snapshot. One is taken every second, and every 100 ms while a file has a
    /// defect.
    fn on_cluster_snapshot(&mut self, _snapshot: &ClusterSnapshot<'_>, _findings: &mut Findings) {}

    /// Whether the cluster has pending work with a deadline at this snapshot. A finished job then
    /// runs on for up to the convergence timeout, or the end of its input would hide a stall.
    fn has_open_deadline(&self, _snapshot: &ClusterSnapshot<'_>) -> bool {
        false
    }

    /// Handles a report that does not fit into an observation.
    fn on_detail(&mut self, _node: NodeId, _detail: &Detail) {}

    /// Handles an injected fault. The argument includes the effects of earlier faults.
    fn on_fault(&mut self, _effects: &FaultEffects) {}

    /// Handles skipped quiet time, given in true time. The heartbeats and checkpoints that were
    /// skipped must not be reported as missing.
    fn on_skip(&mut self, _skip: QuietSkip) {}

    /// Runs the checks that need the complete run.
    fn finish(&mut self, _findings: &mut Findings) {}

    /// Returns the reason why the checker could not reach a verdict, if it could not.
    fn undecided(&self) -> Option<&Why> {
        None
    }
}
