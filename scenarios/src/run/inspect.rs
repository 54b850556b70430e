//! Inspects the world for the checkers, to find what no process reports: which processes are free
//! of faults, which files and how much memory the stores hold, and which tasks are waiting.

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::checkpoint_store;
use stormglass_engine::connectors::cassandra::model::rows::LatestRows;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::model::checkpoint::CompletedCheckpoint;
use stormglass_engine::model::files::{FileId, FileRef};
use stormglass_engine::model::ids::{Attempt, CheckpointId, Generation, TaskId};
use stormglass_engine::model::input_files::RECORDS_PER_FILE;
use stormglass_engine::node::Node;
use stormglass_engine::raft::{Membership, ReplicaId};
use stormglass_format::budget::quorum;
use stormglass_format::plan::PlannedFault;
use stormglass_format::scenario::{ActionKind, Medium, NetworkSettings, Role};
use stormglass_sim::machine::Device;
use stormglass_sim::node::NodeId;
use stormglass_sim::sorted::{SortedSet, ascending};
use stormglass_sim::time::{Instant, Span};

use super::Run;
use super::fault_effects::FaultState;
use crate::checkers::checker::{
    AckerStatus, ClusterSnapshot, ReplicaStatus, RunnableTask, UploadStatus,
};
use crate::checkers::checkpoints::files::FileDefect;
use crate::checkers::finding::Witness;
use crate::checkers::pending::Pending;
use crate::observer::RunObserver;
use crate::outcome::Why;

/// Inspection interval while a checkpoint file is damaged or missing.
const DAMAGED_INTERVAL: Span = Span::millis(100);
/// Default inspection interval.
const DEFAULT_INTERVAL: Span = Span::secs(1);
/// Inspection interval while nothing is executed and no fault has been active for `IDLE_AFTER`.
const IDLE_INTERVAL: Span = Span::secs(5);
/// Time without faults after which `IDLE_INTERVAL` may apply.
const IDLE_AFTER: Span = Span::secs(30);
/// Time for which an armed fault counts as active. It hits within this time, or only once and much
/// later.
const ARMED_WINDOW: Span = Span::secs(6);

impl Run {
    /// Updates which processes are affected by faults, and inspects the world if that is due.
    pub(super) fn inspect(&mut self) {
        let now = self.world.now();
        let since = std::mem::replace(&mut self.disturbed_until, now);
        let turnover = self.world.lifecycle_changes();
        let is_unchanged =
            self.faults.is_empty() && self.down.0 == turnover && self.down.1.is_empty();
        if !is_unchanged || now >= self.next_inspection {
            self.update_disturbed(since, now);
        }
        if now >= self.next_inspection {
            self.inspect_now(now);
        }
    }

    #[inline(never)]
    fn inspect_now(&mut self, now: Instant) {
        self.sample_watermarks();
        let files = self.damaged_files();
        let calm_since = |node: &NodeId| self.disturbed.get(node).copied().unwrap_or(Instant::ZERO);
        let latest = |nodes: &[NodeId]| nodes.iter().map(calm_since).max().unwrap_or(Instant::ZERO);
        let stores = self.layout.nodes(Role::Store);
        let all_calm_since = self.disturbed.values().copied().max().unwrap_or(Instant::ZERO);
        let executed = self.world.watcher().metrics.work_done();
        let is_idle = executed == self.executed && now.since(all_calm_since) > IDLE_AFTER;
        self.executed = executed;
        self.next_inspection = now
            + match files.is_empty() {
                false => DAMAGED_INTERVAL,
                true if is_idle => IDLE_INTERVAL,
                true => DEFAULT_INTERVAL,
            };
        let summarize =
            |(node, of): (NodeId, &Membership)| (node, (of.voters.len() as u16, of.is_joint()));
        let look = ClusterSnapshot {
            now,
            last_disturbed: &self.disturbed,
            quorum_since: self.quorum_since(&calm_since),
            stores_healthy_since: latest(&stores),
            all_healthy_since: all_calm_since,
            idle_stores: self.idle_stores(&stores),
            uploads: self.uploads(&stores),
            ackers: self.trees(),
            executed,
            stalled_tasks: self.stalled_tasks(),
            runnable: self.runnable_tasks(&calm_since),
            tables: self.table_nodes(),
            non_member: self.non_member_worker(),
            memberships: self.memberships().map(summarize).collect(),
            in_sync: self.in_sync_replicas(),
            retained_files: if files.is_empty() { 0 } else { self.retained_file_count() },
            file_defects: files,
        };
        self.world.watcher_mut().checkers.on_cluster_snapshot(&look);
    }

    fn idle_stores(&self, stores: &[NodeId]) -> Vec<(NodeId, u64)> {
        let idle = stores.iter().filter(|node| match self.world.process(**node) {
            Some(Node::Store(store)) => !store.is_writing(),
            _ => false,
        });
        idle.map(|node| (*node, self.world.memory_held(*node))).collect()
    }

    fn table_nodes(&self) -> Vec<(NodeId, LatestRows)> {
        let nodes = self.layout.iter_nodes(Role::Table);
        let rows = nodes.filter_map(|node| match self.world.process(node)? {
            Node::TableNode(table) => Some((node, table.rows().clone())),
            _ => None,
        });
        rows.collect()
    }

    /// Passes the final rows of a database to the checkers, unless faults have damaged its disk.
    pub(super) fn inspect_database(&mut self) {
        let (node, at) = (self.layout.single(Role::Receiver), self.world.now());
        let Some(Node::Receiver(receiver)) = self.world.process(node) else { return };
        let rows = receiver.rows().into_iter().map(|what| Witness { at, node, observation: what });
        let rows: Vec<Witness> = rows.collect();
        if !rows.is_empty() && !self.may_have_lost_data(node) {
            self.world.watcher_mut().checkers.on_final_rows(&rows);
        }
    }

    fn uploads(&self, stores: &[NodeId]) -> Vec<UploadStatus> {
        let mut all = Vec::new();
        for &node in stores {
            let Some(Node::Store(store)) = self.world.process(node) else { continue };
            all.extend(store.uploads().map(|((file, number), parts)| (node, file, number, parts)));
        }
        all
    }

    /// Returns the reason if sources wait forever because they align their watermarks with a
    /// partition that has no more records but never ends.
    pub(super) fn held_by_alignment(&self, pending: Pending) -> Option<Why> {
        let (Pending::Records { partition, .. }
        | Pending::Acknowledgements { partition, .. }
        | Pending::Committed { partition, .. }) = pending
        else {
            return None;
        };
        let (log, newest) =
            (&self.setup.log, self.world.watcher().protocols.generations.generation);
        let mut all = Vec::new();
        for node in self.layout.iter_nodes(Role::Worker) {
            match self.world.process(node) {
                Some(Node::Worker(worker)) if worker.generation() == newest => {
                    all.extend(worker.aligned_partitions());
                }
                _ => {}
            }
        }
        let slowest = all.iter().min_by_key(|of| of.watermark)?;
        let by = slowest.next.partition();
        let is_drained = slowest.next.offset() == log.partitions[usize::from(by.0)].len();
        let waits = all.iter().any(|of| {
            of.next.partition() == partition
                && of.watermark > slowest.watermark.saturating_add(of.drift.as_millis())
        });
        (log.is_unbounded && is_drained && waits).then_some(Why::HeldByAlignment { partition, by })
    }

    fn trees(&self) -> Vec<AckerStatus> {
        let mut all = Vec::new();
        for node in self.layout.iter_nodes(Role::Worker) {
            let Some(Node::Worker(worker)) = self.world.process(node) else { continue };
            // The reads of older generations are not counted, so their trees are not either.
            if worker.generation() != self.world.watcher().protocols.generations.generation {
                continue;
            }
            all.extend(worker.pending_trees().filter(|(_, trees)| *trees > 0).map(
                |(task, trees)| {
                    let read = self.world.watcher().metrics.executions(task);
                    AckerStatus { task, node, trees, records_read: read }
                },
            ));
        }
        all
    }

    /// Returns the number of tasks that wait for credit from downstream. Returns 0 while any worker
    /// machine is working, because some tasks need seconds of CPU time.
    fn stalled_tasks(&self) -> u64 {
        let (workers, mut count) = (self.layout.iter_nodes(Role::Worker), 0);
        if workers.clone().any(|node| self.world.is_working(node.machine)) {
            return 0;
        }
        for node in workers {
            if let Some(Node::Worker(worker)) = self.world.process(node) {
                worker.visit_backpressure(|_| count += 1, |_, _| {});
            }
        }
        count
    }

    /// Returns the tasks of the newest generation that could work now.
    fn runnable_tasks(&self, calm_since_of: &dyn Fn(&NodeId) -> Instant) -> Vec<RunnableTask> {
        let (world, now) = (&self.world, self.world.now());
        let NetworkSettings { patience, keepalive, .. } = self.setup.scenario.network;
        let RunObserver { metrics, protocols, .. } = world.watcher();
        let brokers = self.layout.nodes(Role::Broker);
        let role_calm_since = |role| {
            self.layout
                .iter_nodes(role)
                .map(|node| calm_since_of(&node))
                .fold(Instant::ZERO, Ord::max)
        };
        let (brokers_calm, coordinators_calm) =
            (role_calm_since(Role::Broker), role_calm_since(Role::Coordinator));
        // The lag is unknown here: only the queue knows which source gets the next record, and only
        // the name node knows what was appended to files.
        let medium = self.setup.scenario.input.medium;
        let is_lag_unknown = matches!(medium, Medium::Queue | Medium::GrowingFiles);
        // A file can be read when its last record has arrived.
        let in_files = matches!(medium, Medium::LocalFiles | Medium::StoredFiles);
        let batch_size = if in_files { RECORDS_PER_FILE } else { 1 };
        // Without a broker, records arrive by the clock of the reader's machine, which may be slow.
        let drift_ppm =
            if in_files || medium == Medium::Spout { self.setup.scenario.clock.drift.0 } else { 0 };
        let arrived = Instant::ZERO
            + now.since(Instant::ZERO).scale(1_000_000 - u64::from(drift_ppm), 1_000_000);
        let input_calm = match medium {
            Medium::StoredFiles => brokers_calm.max(role_calm_since(Role::Store)),
            _ => brokers_calm,
        };
        let mut all = Vec::new();
        for node in self.layout.iter_nodes(Role::Worker) {
            let Some(Node::Worker(worker)) = world.process(node) else { continue };
            if worker.generation() != protocols.generations.generation {
                continue;
            }
            let idle = worker.runnable_tasks().filter(|(_, lane)| !world.is_lane_busy(node, *lane));
            for (task, _) in idle {
                let component = self.setup.topology.component_of(task);
                let is_source = matches!(component.kind, ComponentKind::Spout(_));
                // On a congested link, a source's fetch can queue behind other traffic.
                let mut ends = brokers.iter().chain([&node]);
                let is_congested = |end: &NodeId| world.is_busy(end.machine, Device::Network);
                if is_source
                    && (is_lag_unknown
                        || metrics.lag_of(task, arrived, batch_size) == 0
                        || ends.any(is_congested))
                {
                    continue;
                }
                // A source may wait for an unresponsive broker or store, and any task may wait to
                // be started by a coordinator that is cut off.
                let start = (!worker.is_running()).then_some(coordinators_calm);
                let calm_since = match is_source.then_some(input_calm).max(start) {
                    Some(awaited) => calm_since_of(&node).max(awaited) + patience.max(keepalive),
                    None => calm_since_of(&node),
                };
                all.push(RunnableTask {
                    task,
                    node,
                    executed: metrics.executions(task),
                    healthy_since: calm_since,
                });
            }
        }
        all
    }

    /// Returns a worker in the current assignment whose supervisor is not a cluster member.
    fn non_member_worker(&self) -> Option<(Generation, NodeId)> {
        let metadata = self.newest_metadata()?;
        let current =
            metadata.assignment().filter(|of| of.goal_version == metadata.goal().version)?;
        let members = ascending(metadata.supervisors().map(|supervisor| supervisor.machine));
        let is_member = |node: &NodeId| members.binary_search(&node.machine).is_ok();
        let workers = current.workers.iter().map(|(worker, _)| *worker);
        Some((current.generation, workers.into_iter().find(|node| !is_member(node))?))
    }

    /// Records which processes are down, or were affected by a fault since the last call.
    #[inline(never)]
    fn update_disturbed(&mut self, since: Instant, now: Instant) {
        let turnover = self.world.lifecycle_changes();
        let keepalive = self.setup.scenario.network.keepalive;
        let is_active = |(planned, state): &(&PlannedFault, &FaultState)| {
            let after = match planned.action.kind() {
                // A silently broken connection is detected by its keepalive probes.
                ActionKind::BreakConnections => keepalive,
                _ if state.armed.is_empty() => Span::ZERO,
                _ => ARMED_WINDOW,
            };
            state.target_until.is_some_and(|(_, until)| until + after >= since)
        };
        let both = self.setup.plan.faults.iter().zip(&self.faults);
        let active: Vec<_> = both.filter(is_active).collect();
        let mut nodes = Vec::new();
        if self.down.0 != turnover || now >= self.next_inspection {
            for node in std::mem::take(&mut self.down.1) {
                self.disturbed.insert(node, since);
            }
            let down = self.world.nodes_down().filter(|node| self.layout.contains(*node));
            self.down = (turnover, down.collect());
            nodes.clone_from(&self.down.1);
        }
        // An operation that started on a slow disk can outlast the fault.
        let targets =
            self.faults.iter().filter_map(|state| state.target_until).map(|(node, _)| node);
        nodes.extend(targets.filter(|node| self.world.is_disk_slowed(node.machine)));
        for (planned, state) in active {
            let own = self.world.nodes().filter(|node| self.layout.contains(*node));
            nodes.extend(own.filter(|node| self.affects(planned, state, *node)));
        }
        if !nodes.is_empty() {
            self.next_inspection = self.next_inspection.min(now + DEFAULT_INTERVAL);
        }
        nodes.into_iter().for_each(|node| _ = self.disturbed.insert(node, now));
    }

    /// Whether a fault can affect a process, through its machine or through links to its role.
    fn affects(&self, planned: &PlannedFault, state: &FaultState, node: NodeId) -> bool {
        let Some((target, _)) = state.target_until else { return false };
        let action = &planned.action;
        let is_cluster_wide = matches!(
            action.kind(),
            ActionKind::Partition | ActionKind::PowerLoss | ActionKind::RollingRestart
        );
        let role = || self.layout.role_of(node).map(|(role, _)| role);
        is_cluster_wide
            || target.machine == node.machine
            || action.to().is_some_and(|to| to.role().is_none() || to.role() == role())
    }

    /// Returns the time since which a majority of the coordinators has been free of faults, in
    /// every membership that one of them uses.
    fn quorum_since(&self, calm_since: &dyn Fn(&NodeId) -> Instant) -> Instant {
        let coordinators = self.layout.nodes(Role::Coordinator);
        let majority_since = |voters: &Vec<ReplicaId>| {
            let mut since: Vec<Instant> =
                voters.iter().map(|id| calm_since(&coordinators[usize::from(id.0)])).collect();
            since.sort_unstable();
            since.get(quorum(voters.len()) - 1).copied().unwrap_or(Instant::ZERO)
        };
        let since = self
            .memberships()
            .map(|(_, of)| majority_since(&of.voters).max(majority_since(&of.outgoing)));
        since.max().unwrap_or(self.world.now())
    }

    /// Returns the membership of each coordinator that has read its log.
    fn memberships(&self) -> impl Iterator<Item = (NodeId, &Membership)> {
        self.layout.iter_nodes(Role::Coordinator).filter_map(|node| {
            match self.world.process(node)? {
                Node::Coordinator(coordinator) => Some((node, coordinator.membership()?)),
                _ => None,
            }
        })
    }

    fn in_sync_replicas(&self) -> Vec<ReplicaStatus> {
        let process = |node| match self.world.process(node)? {
            Node::Broker(broker) => Some(broker),
            _ => None,
        };
        let leaders = self.layout.iter_nodes(Role::Broker).filter_map(process);
        let look = |(partition, epoch, broker)| {
            let kept = process(broker)?
                .durable_end(partition)
                .filter(|_| !self.may_have_lost_data(broker))?;
            Some(ReplicaStatus { partition, epoch, broker, records: kept })
        };
        leaders.flat_map(|leader| leader.in_sync()).filter_map(look).collect()
    }

    /// Returns the metadata with the newest checkpoint.
    fn newest_metadata(&self) -> Option<&Metadata> {
        self.metadata().max_by_key(|metadata| metadata.latest().map(|latest| latest.checkpoint))
    }

    fn retained_file_count(&self) -> u64 {
        let kept = |metadata: &Metadata| {
            let kept = metadata.retained().iter().chain(metadata.savepoints());
            kept.map(|completed| files_of(completed).count() as u64).sum()
        };
        self.newest_metadata().map_or(0, kept)
    }

    /// Returns the damaged or missing files of retained checkpoints.
    pub(super) fn damaged_files(&mut self) -> Vec<FileDefect> {
        let stores = self.layout.iter_nodes(Role::Store);
        let edits = stores.map(|store| self.world.disk_edits(store.machine)).sum();
        let newest = self.newest_metadata().and_then(Metadata::latest).map(|of| of.checkpoint);
        // A killed topology retains no checkpoints.
        let is_killed = self.world.watcher().checkers.killed_at().is_some();
        if is_killed || self.intact.0 == edits && self.all_intact == newest {
            return Vec::new();
        }
        let (known_edits, mut intact) = std::mem::take(&mut self.intact);
        if known_edits != edits {
            intact.clear();
        }
        // If the disks are unchanged, only the files of newer checkpoints need a check.
        let known = self.all_intact.filter(|_| known_edits == edits);
        let damaged = self.find_damaged(known, &mut intact);
        self.intact = (edits, intact);
        self.all_intact = newest.filter(|_| damaged.is_empty());
        damaged
    }

    /// Checks the files that are not in `intact`, and adds the sound ones. Checkpoints up to
    /// `known` are skipped.
    fn find_damaged(
        &self,
        known: Option<CheckpointId>,
        intact: &mut SortedSet<(FileId, u64)>,
    ) -> Vec<FileDefect> {
        let newest = self.completed.last().map(|completed| completed.checkpoint);
        // All up-to-date coordinators may be down. Older metadata names files that were deleted
        // since.
        let is_newest =
            |metadata: &&Metadata| metadata.latest().map(|latest| latest.checkpoint) >= newest;
        let Some(metadata) = self.newest_metadata().filter(is_newest) else { return Vec::new() };
        let kept = metadata.retained().iter().chain(metadata.savepoints());
        let kept = kept.filter(|completed| {
            Some(completed.checkpoint) > known && !self.unreadable.contains(&completed.checkpoint)
        });
        let files = kept.flat_map(|completed| files_of(completed).map(|file| (&**completed, file)));
        let check = |(completed, file): (&CompletedCheckpoint, &FileRef)| {
            let key = (file.id, file.checksum);
            if intact.contains(&key) {
                return None;
            }
            let flaw = self.check_file(completed, file);
            if flaw.is_none() {
                intact.insert(key);
            }
            flaw
        };
        files.filter_map(check).collect()
    }

    fn check_file(&self, completed: &CompletedCheckpoint, file: &FileRef) -> Option<FileDefect> {
        let copies = self.intact_copies(file).count();
        if copies >= usize::from(self.setup.scenario.store.replication) {
            return None;
        }
        let gone =
            (copies == 0).then(|| self.file_loss_proof(completed.checkpoint, file)).flatten();
        let short = FileDefect::UnderReplicated(file.id.checkpoint, file.id.task);
        Some(gone.map_or(short, FileDefect::Lost))
    }

    /// Whether the machine of a process was the target of a fault that can destroy durable data. A
    /// lying sync does so only at the next power loss.
    fn may_have_lost_data(&self, node: NodeId) -> bool {
        let mut both = self.setup.plan.faults.iter().zip(&self.faults);
        both.any(|(planned, state)| {
            let here = |(struck, _): (NodeId, Instant)| struck.machine == node.machine;
            planned.action.destroys() && state.target_until.is_some_and(here)
        })
    }

    /// Records the files of an acknowledged checkpoint that a power loss could destroy. They may be
    /// leftovers of an upload that was retried on other stores.
    pub(super) fn inspect_acked(&mut self, checkpoint: CheckpointId, task: TaskId, at: Attempt) {
        let Some(metadata) = self.newest_metadata() else { return };
        let (generation, attempt) = (metadata.generation(), at);
        let stores = self.layout.nodes(Role::Store);
        for number in 0.. {
            let id = FileId { checkpoint, generation, attempt, task, number };
            let path = checkpoint_store::path_of(id);
            let has = |node: &&NodeId| self.world.cached_file(node.machine, &path).is_some();
            let holders: Vec<NodeId> = stores.iter().filter(has).copied().collect();
            let lacks = |node: &&NodeId| {
                self.world.durable_file(node.machine, &path).is_none()
                    && !self.may_have_lost_data(**node)
            };
            let volatile: Vec<_> = holders.iter().filter(lacks).map(|at| (id, *at)).collect();
            self.volatile.extend(volatile);
            if holders.is_empty() {
                return;
            }
        }
    }

    /// Checks that every store listed for a new file of the completed checkpoint has that file, and
    /// that no such copy was volatile at the acknowledgement.
    pub(super) fn inspect_completed(&mut self) {
        let Some(completed) = self.completed.last().cloned() else { return };
        let stores = self.layout.nodes(Role::Store);
        for file in files_of(&completed).filter(|file| file.id.checkpoint == completed.checkpoint) {
            let path = checkpoint_store::path_of(file.id);
            let lacks = |node: &NodeId| {
                self.world.cached_file(node.machine, &path).is_none()
                    && !self.may_have_lost_data(*node)
            };
            if let Some(store) = file.replicas.iter().map(|at| stores[usize::from(at)]).find(lacks)
            {
                let found = FileDefect::Missing(completed.checkpoint, file.id.task, store);
                self.world.watcher_mut().checkers.check_file(&found);
            }
        }
        for (id, store) in std::mem::take(&mut self.volatile) {
            let named = |file: &&FileRef| {
                file.id == id && file.replicas.iter().any(|at| stores[usize::from(at)] == store)
            };
            if files_of(&completed).any(|file| named(&file)) {
                let found = FileDefect::NotDurable(completed.checkpoint, id.task, store);
                self.world.watcher_mut().checkers.check_file(&found);
            }
        }
    }
}

fn files_of(completed: &CompletedCheckpoint) -> impl Iterator<Item = &FileRef> {
    completed.parts.iter().flat_map(|part| &part.files)
}
