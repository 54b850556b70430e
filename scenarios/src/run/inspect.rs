//! Inspects the world for the checkers, to find what no process reports: which processes are free
//! of faults, which files and how much memory the stores hold, and which tasks are waiting.
//!
//! The `Inspector` periodically gathers these facts into a `ClusterSnapshot`, which is unrelated to
//! checkpoints. A *lane* is a simulated thread of a process. An *armed* fault waits for an
//! operation to hit, such as the next disk write.

use stormglass_api::ids::{Generation, Partition, Root, TaskId};
use stormglass_cluster::model::input_files::RECORDS_PER_FILE;
use stormglass_cluster::raft::{Membership, ReplicaId};
use stormglass_connectors::cassandra::model::rows::LatestRows;
use stormglass_connectors::cassandra::node::TableNode;
use stormglass_connectors::kafka::broker::Broker;
use stormglass_engine::node::Node;
use stormglass_engine::worker::Worker;
use stormglass_format::budget::{Name, quorum};
use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::{ActionKind, Medium, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::time::{Instant, Span};
use stormglass_verdict::checks::Skipped;
use stormglass_verdict::finding::{ClusterFinding, Subject, Witness};
use stormglass_verdict::pending::{Obstacle, Pending};

use self::checkpoint_files::FileInspector;
use self::kafka::KafkaInspector;
use super::checks::warnings;
use super::cluster::SimulatedCluster;
use super::faults::{FaultInjector, FaultState};
use crate::checkers::checker::{
    AckerStatus, ClusterSnapshot, LeaderStatus, LeakedMemory, MembershipSize, Placement,
    ReplicaStatus, Replication, RunnableTask, UploadStatus,
};
use crate::checkers::delivery_guarantee::mechanism::StoredRows;
use crate::metrics::event_times::EventTimes;
use crate::observer::CheckpointStorageEvent;

pub(super) mod account;
pub(super) mod assumptions;
pub(super) mod checkpoint_files;
pub(super) mod endless;
pub(super) mod fields;
pub(super) mod healthy_core;
pub(super) mod job_limits;
pub(super) mod kafka;
pub(super) mod limits;
pub(super) mod load;
pub(super) mod loss_proofs;
pub mod memory;
pub(super) mod profile;
pub(super) mod quiet;
pub(super) mod repetition;
pub(super) mod state_tables;
pub(super) mod steps;

/// Inspection interval while a checkpoint file is corrupt or missing.
const DEFECT_INTERVAL: Span = Span::millis(100);
const DEFAULT_INTERVAL: Span = Span::secs(1);
/// Inspection interval while nothing is executed and no fault has been active for `IDLE_AFTER`.
const IDLE_INTERVAL: Span = Span::secs(5);
/// Time without faults after which `IDLE_INTERVAL` may apply.
const IDLE_AFTER: Span = Span::secs(30);
/// Time for which an armed fault counts as active. It hits within this time, or only once and much
/// later.
const ARMED_WINDOW: Span = Span::secs(6);
/// Utilization, in percent, from which a service counts as loaded beyond its periodic work.
const HEAVY_LOAD_PERCENT: u64 = 10;

/// Takes the cluster snapshots for the checkers, and tracks when each process was last disturbed.
#[derive(Clone, Debug, Default)]
pub(super) struct Inspector {
    next_inspection: Instant,
    /// Number of executions at the last inspection.
    executed: u64,
    /// The world's count of process starts and ends at the last check.
    turnover: u64,
    /// The processes that were down then.
    down: Vec<NodeId>,
    /// Last time at which each process was down or affected by a fault.
    disturbed: SortedMap<NodeId, Instant>,
    /// Time up to which `disturbed` is current.
    disturbed_until: Instant,
    /// Last time at which the network was lossy or congested.
    hindered_at: Instant,
    files: FileInspector,
    pub(super) kafka: KafkaInspector,
    /// Whether inspections are disabled, because the run's verdict is not used.
    pub(super) is_off: bool,
}

impl Inspector {
    /// Counts all processes of a submitted topology as down until now.
    pub(super) fn on_boot(&mut self, cluster: &SimulatedCluster) {
        let now = cluster.world.now();
        for node in Role::ALL.iter().flat_map(|role| cluster.layout.nodes(*role)) {
            self.disturbed.insert(node, now);
        }
        (self.disturbed_until, self.next_inspection) = (now, now);
    }

    /// Inspects the files of a checkpoint while its metadata is still available.
    pub(super) fn on_storage_event(
        &mut self,
        cluster: &mut SimulatedCluster,
        faults: &FaultInjector,
        event: CheckpointStorageEvent,
    ) {
        match event {
            _ if self.is_off => {}
            CheckpointStorageEvent::Completed(checkpoint) => {
                self.files.on_completed(cluster, faults, checkpoint);
            }
            CheckpointStorageEvent::ReplicaCorrupt => self.next_inspection = cluster.world.now(),
            CheckpointStorageEvent::Acked(checkpoint, task, attempt) => {
                self.files.on_acked(cluster, faults, checkpoint, task, attempt);
            }
            CheckpointStorageEvent::Unreadable(checkpoint) => {
                self.files.on_unreadable(cluster, faults, checkpoint)
            }
        }
    }

    /// Updates which processes are affected by faults, and inspects the world if that is due.
    pub(super) fn inspect(
        &mut self,
        cluster: &mut SimulatedCluster,
        faults: &FaultInjector,
        event_times: &mut EventTimes,
    ) {
        if self.is_off {
            return;
        }
        let now = cluster.world.now();
        let since = std::mem::replace(&mut self.disturbed_until, now);
        if cluster.world.watcher().checkers.aborted_at().is_some_and(|at| at >= since) {
            // The run may end before the next regular inspection.
            self.next_inspection = now;
        }
        let turnover = cluster.world.lifecycle_changes();
        let is_unchanged =
            faults.states.is_empty() && self.turnover == turnover && self.down.is_empty();
        if !is_unchanged || now >= self.next_inspection {
            self.update_disturbed(cluster, faults, since, now);
        }
        if now >= self.next_inspection {
            self.inspect_now(cluster, faults, event_times, now);
        }
    }

    /// Takes a cluster snapshot, passes it to the checkers, and schedules the next inspection.
    #[inline(never)]
    fn inspect_now(
        &mut self,
        cluster: &mut SimulatedCluster,
        faults: &FaultInjector,
        event_times: &mut EventTimes,
        now: Instant,
    ) {
        warnings::sample_watermarks(event_times, cluster);
        let files = self.files.defective_files(cluster, faults);
        let healthy_since =
            |node: &NodeId| self.disturbed.get(node).copied().unwrap_or(Instant::ZERO);
        let mut machines = cluster.layout.machines().chain(cluster.layout.shared_machines());
        if cluster.setup.scenario.network.loss.0 > 0
            || machines.any(|machine| is_congested(cluster, machine))
        {
            self.hindered_at = now;
        }
        let all_healthy_since = self.disturbed.values().copied().max().unwrap_or(Instant::ZERO);
        let quorum_since = quorum_since(cluster, &healthy_since);
        self.kafka.inspect(cluster, faults, all_healthy_since, quorum_since);
        let awaits_brokers = all_healthy_since < now && now < self.kafka.back_at;
        let all_healthy_since = all_healthy_since.max(self.kafka.back_at.min(now));
        let executed = cluster.world.watcher().metrics.work_done();
        let is_idle = executed == self.executed && now.since(all_healthy_since) > IDLE_AFTER;
        self.executed = executed;
        self.next_inspection = now
            + match files.is_empty() {
                false => DEFECT_INTERVAL,
                true if is_idle => IDLE_INTERVAL,
                true => DEFAULT_INTERVAL,
            };
        let summarize = |(node, membership): (NodeId, &Membership)| {
            let voters = membership.voters.len() as u16;
            (node, MembershipSize { voters, joint: membership.is_joint() })
        };
        let workers = Vec::from_iter(cluster.current_workers());
        let idleness = workers
            .iter()
            .flat_map(|&(node, worker)| worker.idleness().map(move |status| (node, status)));
        let snapshot = ClusterSnapshot {
            now,
            last_disturbed: &self.disturbed,
            quorum_since,
            awaits_brokers,
            all_healthy_since,
            stable_since: all_healthy_since.max(faults.healed_at).max(self.hindered_at),
            hindered_at: self.hindered_at,
            idle_stores: idle_stores(cluster),
            uploads: uploads(cluster),
            ackers: ackers(cluster, &workers),
            runnable: runnable_tasks(cluster, &workers),
            due_timers: due_timers(cluster, &workers),
            idleness: idleness.collect(),
            tables: cluster.by_component(table_nodes(cluster)),
            non_member: non_member_worker(cluster),
            memberships: memberships(cluster).map(summarize).collect(),
            replication: replication(cluster),
            in_sync: in_sync_replicas(cluster, faults),
            retained_files: if files.is_empty() {
                0
            } else {
                checkpoint_files::retained_file_count(cluster)
            },
            file_defects: files,
            obsolete_file: self.files.obsolete_file(cluster),
            leaked_memory: leaked_memory(cluster),
            placement: placement(cluster),
            leader: leader_status(cluster),
        };
        cluster.world.watcher_mut().checkers.on_cluster_snapshot(&snapshot);
    }

    /// Records which processes are down, or were affected by a fault since the last call.
    #[inline(never)]
    fn update_disturbed(
        &mut self,
        cluster: &SimulatedCluster,
        faults: &FaultInjector,
        since: Instant,
        now: Instant,
    ) {
        let turnover = cluster.world.lifecycle_changes();
        let keepalive = cluster.setup.scenario.network.to_services().keepalive;
        let is_active = |(planned, state): &(&PlannedFault, &FaultState)| {
            let after = match planned.action.kind() {
                // A silently broken connection is detected by its keepalive probes.
                ActionKind::BreakConnections => keepalive,
                _ if state.armed.is_empty() => Span::ZERO,
                _ => ARMED_WINDOW,
            };
            state.target_until.is_some_and(|(_, until)| until + after >= since)
        };
        let plan = cluster.setup.plan.faults.iter().zip(&faults.states);
        let active: Vec<_> = plan.filter(is_active).collect();
        let mut nodes = Vec::new();
        if self.turnover != turnover || now >= self.next_inspection {
            for node in std::mem::take(&mut self.down) {
                self.disturbed.insert(node, since);
            }
            let down = cluster.world.nodes_down().filter(|node| cluster.layout.depends_on(*node));
            self.turnover = turnover;
            self.down = down.collect();
            nodes.clone_from(&self.down);
        }
        // An operation that started on a slow disk can outlast the fault.
        let targets =
            faults.states.iter().filter_map(|state| state.target_until).map(|(node, _)| node);
        nodes.extend(targets.filter(|node| cluster.world.is_disk_slowed(node.machine)));
        if !active.is_empty() {
            let dependencies =
                cluster.world.nodes().filter(|node| cluster.layout.depends_on(*node));
            nodes.extend(dependencies.filter(|node| {
                active.iter().any(|(planned, state)| affects(cluster, planned, state, *node))
            }));
        }
        if !nodes.is_empty() {
            self.next_inspection = self.next_inspection.min(now + DEFAULT_INTERVAL);
        }
        nodes.into_iter().for_each(|node| _ = self.disturbed.insert(node, now));
    }
}

/// Whether a fault can affect a process, through its machine or through links to its role.
fn affects(
    cluster: &SimulatedCluster,
    planned: &PlannedFault,
    state: &FaultState,
    node: NodeId,
) -> bool {
    let Some((target, _)) = state.target_until else { return false };
    let action = &planned.action;
    let is_cluster_wide = matches!(
        action.kind(),
        ActionKind::Partition | ActionKind::PowerLoss | ActionKind::RollingRestart
    );
    let has_role = |wanted| cluster.layout.role_of(node).is_none_or(|(role, _)| role == wanted);
    is_cluster_wide
        || target.machine == node.machine
        || action.to().is_some_and(|to| to.role().is_none_or(has_role))
}

/// Returns the stores that are not writing, each with the bytes of memory that it holds.
fn idle_stores(cluster: &SimulatedCluster) -> Vec<(NodeId, u64)> {
    let stores = cluster.layout.iter_nodes(Role::Store);
    let idle = stores.filter(|node| match cluster.world.process(*node) {
        Some(Node::Store(store)) => !store.is_writing(),
        _ => false,
    });
    idle.map(|node| (node, cluster.world.memory_held(node))).collect()
}

fn table_nodes(cluster: &SimulatedCluster) -> Vec<(NodeId, LatestRows)> {
    let nodes =
        cluster.layout.iter_nodes(Role::Table).chain(cluster.layout.iter_nodes(Role::Service));
    let rows = nodes.filter_map(|node| {
        Some((node, cluster.world.process(node)?.service::<TableNode>()?.durable_rows().clone()))
    });
    rows.collect()
}

fn uploads(cluster: &SimulatedCluster) -> Vec<UploadStatus> {
    let mut uploads = Vec::new();
    for node in cluster.layout.iter_nodes(Role::Store) {
        let Some(Node::Store(store)) = cluster.world.process(node) else { continue };
        uploads.extend(
            store.uploads().map(|((file, number), parts, at)| (node, file, number, parts, at)),
        );
    }
    uploads
}

fn ackers(cluster: &SimulatedCluster, workers: &[(NodeId, &Worker)]) -> Vec<AckerStatus> {
    let mut statuses = Vec::new();
    // The reads of older generations are not counted, so their trees are not either.
    for &(node, worker) in workers {
        for pending in worker.pending_trees().filter(|pending| pending.trees > 0) {
            statuses.push(AckerStatus {
                task: pending.task,
                node,
                trees: pending.trees,
                records_read: cluster.world.watcher().metrics.work.executions(pending.task),
                ticks: pending.ticks,
                is_busy: cluster.world.is_lane_busy(node, pending.lane),
            });
        }
    }
    statuses
}

/// Returns the tasks of the newest generation that could work now.
fn runnable_tasks(cluster: &SimulatedCluster, workers: &[(NodeId, &Worker)]) -> Vec<RunnableTask> {
    let (world, now) = (&cluster.world, cluster.world.now());
    let metrics = &world.watcher().metrics;
    let mut brokers = cluster.layout.nodes(Role::Broker);
    brokers.extend(&cluster.layout.shared_topics.read_from);
    // Records arrive by the clock of a broker or of the reader's machine, which may be slow.
    let arrived_for = |reader: NodeId| {
        let machines =
            brokers.iter().chain([&reader]).filter_map(|node| world.machine(node.machine));
        let slowest_ppm = machines.map(|machine| machine.clock_ppm).fold(0, i32::min);
        let rate_ppm = 1_000_000 - u64::from(slowest_ppm.unsigned_abs());
        Instant::ZERO + now.since(Instant::ZERO).scale(rate_ppm, 1_000_000)
    };
    let mut runnable = Vec::new();
    for &(node, worker) in workers {
        let idle = worker.runnable_tasks().filter(|(_, lane)| !world.is_lane_busy(node, *lane));
        for (task, _) in idle {
            let component = cluster.setup.topology.component_of(task);
            let is_source = component.is_spout();
            let partition = is_source.then_some(Partition(component.partitions.start));
            let medium = partition.and_then(|first| cluster.setup.scenario.place_of(first).medium);
            // Only a queue knows which source gets the next record, and only the name node or a
            // named service knows which records are readable.
            let broker = cluster.setup.scenario.cluster.kind_of("broker");
            let is_lag_unknown =
                matches!((medium, broker), (None, _) | (Some(Medium::Topic), "rabbitmq" | "hdfs"));
            // A file can be read when its last record has arrived.
            let batch_size = match medium {
                Some(Medium::LocalFiles | Medium::StoredFiles) => RECORDS_PER_FILE,
                _ => 1,
            };
            if is_source
                && (is_lag_unknown || metrics.lag_of(task, arrived_for(node), batch_size) == 0)
            {
                continue;
            }
            let executed = metrics.work.executions(task);
            let needs_peer = is_source || !worker.is_running();
            runnable.push(RunnableTask { task, node, executed, needs_peer });
        }
    }
    runnable
}

/// Returns the processing-time timers that are overdue although their thread is free, each with its
/// worker, task and time.
fn due_timers(
    cluster: &SimulatedCluster,
    workers: &[(NodeId, &Worker)],
) -> Vec<(NodeId, TaskId, i64)> {
    let (world, mut due) = (&cluster.world, Vec::new());
    for &(node, worker) in workers {
        for (task, lane, at) in worker.processing_timers() {
            // A machine timer does not follow a jump of the wall clock.
            let clock = world.clock(node.machine).wall(world.now());
            let clock = clock.since(Instant::ZERO + cluster.setup.clock_jumps());
            if at < clock.as_millis() && !world.is_lane_busy(node, lane) {
                due.push((node, task, at));
            }
        }
    }
    due
}

/// Returns memory that a worker holds but no longer needs, if any.
fn leaked_memory(cluster: &SimulatedCluster) -> Option<LeakedMemory> {
    cluster.workers().find_map(|(node, worker)| {
        let site = cluster.world.find_memory_site(node, |site| !worker.needs_memory(*site))?;
        let bytes = cluster.world.memory_held_at(node, site);
        Some(LeakedMemory { worker: node, site, bytes })
    })
}

fn leader_status(cluster: &SimulatedCluster) -> Option<LeaderStatus> {
    let (node, leader) =
        cluster.world.watcher().protocols.leadership.leader.zip(cluster.leader())?;
    let registered = leader.registered_workers().collect();
    Some(LeaderStatus { node, is_deploying: leader.is_deploying(), registered })
}

/// Returns the newest assignment that any coordinator knows, and whether it is out of date.
fn placement(cluster: &SimulatedCluster) -> Option<Placement> {
    let replicas = cluster.coordinators().map(|(node, coordinator)| (node, coordinator.metadata()));
    let (coordinator, metadata) =
        replicas.max_by_key(|(_, metadata)| (metadata.generation(), metadata.goal().version))?;
    let assignment = metadata.assignment()?.clone();
    let has_tasks = |member: NodeId| {
        assignment.workers.iter().any(|(worker, _)| worker.machine == member.machine)
    };
    let must_change =
        assignment.goal_version != metadata.goal().version && metadata.supervisors().any(has_tasks);
    Some(Placement { coordinator, assignment, must_change })
}

/// Returns a worker in the current assignment whose supervisor is not a cluster member.
fn non_member_worker(cluster: &SimulatedCluster) -> Option<(Generation, NodeId)> {
    let metadata = cluster.newest_metadata()?;
    let current = metadata
        .assignment()
        .filter(|assignment| assignment.goal_version == metadata.goal().version)?;
    // Supervisors are in the order of their machines.
    let members = Vec::from_iter(metadata.supervisors().map(|supervisor| supervisor.machine));
    let is_member = |node: &NodeId| members.binary_search(&node.machine).is_ok();
    let workers = current.workers.iter().map(|(worker, _)| *worker);
    Some((current.generation, workers.into_iter().find(|node| !is_member(node))?))
}

/// Returns the time since which a majority of the coordinators has been free of faults, in
/// every membership that one of them uses.
fn quorum_since(cluster: &SimulatedCluster, healthy_since: &dyn Fn(&NodeId) -> Instant) -> Instant {
    let coordinators = cluster.layout.nodes(Role::Coordinator);
    let majority_since = |voters: &Vec<ReplicaId>| {
        let mut since: Vec<Instant> =
            voters.iter().map(|id| healthy_since(&coordinators[usize::from(id.0)])).collect();
        since.cold_sort();
        since.get(quorum(voters.len()) - 1).copied().unwrap_or(Instant::ZERO)
    };
    let since = memberships(cluster).map(|(_, membership)| {
        majority_since(&membership.voters).max(majority_since(&membership.outgoing))
    });
    since.max().unwrap_or(cluster.world.now())
}

/// Returns the membership of each coordinator that has read its log.
fn memberships(cluster: &SimulatedCluster) -> impl Iterator<Item = (NodeId, &Membership)> {
    cluster
        .coordinators()
        .filter_map(|(node, coordinator)| Some((node, coordinator.raft()?.membership())))
}

/// Returns the replicas of the leader's log.
fn replication(cluster: &SimulatedCluster) -> Option<Replication> {
    let (raft, nodes) = (cluster.leader()?.raft()?, cluster.layout.nodes(Role::Coordinator));
    let members = raft.membership().replicas().iter().map(|id| nodes[usize::from(id.0)]).collect();
    Some(Replication { members, snapshot_size: raft.snapshot_size() })
}

/// Returns the durable length of each replica that its leader lists as in sync, unless a fault may
/// have destroyed its data.
fn in_sync_replicas(cluster: &SimulatedCluster, faults: &FaultInjector) -> Vec<ReplicaStatus> {
    let process = |node| cluster.world.process(node)?.service::<Broker>();
    let nodes =
        cluster.layout.iter_nodes(Role::Broker).chain(cluster.layout.iter_nodes(Role::Service));
    let leaders = nodes.filter_map(process);
    let status = |(partition, epoch, broker)| {
        let records = process(broker)?
            .durable_end(partition)
            .filter(|_| !faults.may_have_lost_data(cluster, broker))?;
        Some(ReplicaStatus { partition, epoch, broker, records })
    };
    leaders.flat_map(|leader| leader.in_sync()).filter_map(status).collect()
}

/// Whether messages wait for the NIC of a machine, or for a heavily loaded service on it.
fn is_congested(
    SimulatedCluster { world, layout, .. }: &SimulatedCluster,
    machine: MachineId,
) -> bool {
    let heavy_load = world.now().since(Instant::ZERO).scale(HEAVY_LOAD_PERCENT, 100);
    world.is_busy(machine, Device::Network)
        || world.is_working(machine)
            && !layout.worker_machines().contains(&machine.0)
            && world.usage(machine).is_some_and(|usage| usage.cpu > heavy_load)
}

/// Passes the final rows of each service that a sink writes to, or the reason why there are none to
/// compare, to the checkers. Distributed tables have a checker of their own.
pub(super) fn inspect_database(
    cluster: &mut SimulatedCluster,
    faults: &FaultInjector,
    is_complete: bool,
) {
    // Only a checkpoint guarantees which rows are final.
    if !cluster.setup.scenario.recovery.takes_checkpoints() {
        return;
    }
    let (at, topology) = (cluster.world.now(), &cluster.setup.topology);
    let services = cluster.layout.services_of(topology);
    let written: Vec<NodeId> = topology
        .sinks()
        .filter_map(|sink| sink.service)
        .flat_map(|service| services[usize::from(service.0)].clone())
        .collect();
    let nodes = [Role::SinkSystem, Role::Service].map(|role| cluster.layout.nodes(role)).concat();
    for node in nodes.into_iter().filter(|node| written.contains(node)) {
        let process = cluster.world.process(node);
        let process = process.filter(|process| process.service::<TableNode>().is_none());
        // Kafka reports a transaction when a consumer has read it, and may then delete it.
        let process =
            process.filter(|process| process.service::<Broker>().is_none_or(Broker::lists_rows));
        let Some(Node::Service(process)) = process else { continue };
        let witness = |observation| Witness { at, node, observation };
        let rows = if !is_complete {
            Err(Skipped::Unfinished)
        } else {
            let renumbered = |row| cluster.world.watcher().renumbered(row);
            let broker = |node: &NodeId| cluster.world.process(*node)?.service::<Broker>();
            let peers = services.iter().filter(|nodes| nodes.contains(&node)).flatten();
            let rows = match broker(&node) {
                Some(kafka) => kafka.rows_among(&Vec::from_iter(peers.filter_map(broker))),
                None => Some(process.rows()),
            };
            let rows =
                Vec::from_iter(rows.into_iter().flatten().filter_map(renumbered).map(witness));
            let data_lost_until =
                cluster.world.died_at(node).filter(|_| faults.may_have_lost_data(cluster, node));
            if rows.is_empty() {
                Err(Skipped::RowsNotListed)
            } else {
                Ok(StoredRows { rows, data_lost_until })
            }
        };
        let name = cluster.layout.name(node);
        cluster.world.watcher_mut().checkers.on_final_rows(&name, rows);
    }
}

/// Returns the reason if sources wait forever because they align their watermarks with a
/// partition that has no more records but never ends: it is endless, or its last are dead letters.
pub(super) fn held_by_alignment(cluster: &SimulatedCluster, pending: Pending) -> Option<Obstacle> {
    let (Pending::Records { partition, .. }
    | Pending::Acknowledgements { partition, .. }
    | Pending::Committed { partition, .. }) = pending
    else {
        return None;
    };
    let log = &cluster.setup.log;
    let workers = cluster.current_workers();
    let mut times = Vec::from_iter(workers.flat_map(|(_, worker)| worker.aligned_partitions()));
    // A standby replica of a source is behind the task that reads.
    times.cold_sort_by_key(|time| std::cmp::Reverse((time.next, time.watermark)));
    times.dedup_by_key(|time| time.next.partition());
    times.reverse();
    let slowest = times.iter().min_by_key(|time| time.watermark)?;
    let slowest_partition = slowest.next.partition();
    let mut unread = slowest.next.offset()..log.partitions[usize::from(slowest_partition.0)].len();
    let never_ends = log.is_unbounded || !unread.is_empty();
    let removed = cluster.world.watcher().checkers.removed_records();
    let is_drained = unread.all(|offset| removed.contains(&Root::new(slowest_partition, offset)));
    // Without checkpoints, no record is covered until all partitions are read.
    let blocks = |next: Root| {
        next.partition() == partition
            || cluster.setup.scenario.checkpoint.are_off()
                && next.offset() < log.partitions[usize::from(next.partition().0)].len()
    };
    let waiting = times.iter().find(|time| {
        blocks(time.next)
            && time.watermark > slowest.watermark.saturating_add(time.drift.as_millis())
    })?;
    let partition = waiting.next.partition();
    (never_ends && is_drained).then_some(Obstacle::Alignment { partition, by: slowest_partition })
}

/// Reports state that nothing will ever clear.
pub(super) fn inspect_leaks(cluster: &mut SimulatedCluster) {
    // A timer whose code has failed is gone, and the task has stopped.
    if cluster.world.watcher().checkers.aborted_at().is_some() {
        return;
    }
    let leak =
        cluster.workers().find_map(|(node, worker)| Some((node, worker.leaked_keys().next()?)));
    let Some((node, (task, key))) = leak else { return };
    let key = Name(Vec::from_iter(key.iter().map(ToString::to_string)).join(", "));
    let name = warnings::component_name(cluster.setup.topology.component_of(task));
    let finding = ClusterFinding::StateLeaked { task, key }.for_process(node);
    cluster.world.watcher_mut().checkers.report(Subject::Component(name), finding);
}
