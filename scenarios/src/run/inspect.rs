//! Looks at the world for the checkers: which processes are free of faults, what lies on the disks
//! of the stores, how much memory they hold, and which tasks wait. No process reports that.

use stormglass_engine::api::topology::ComponentKind;
use stormglass_engine::checkpoint_store;
use stormglass_engine::connectors::cassandra::model::rows::LatestRows;
use stormglass_engine::coordinator::metadata::Metadata;
use stormglass_engine::model::checkpoint::Completed;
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
use crate::checkers::checker::{FreeTask, Look, ReplicaLook, TreeLook, UploadLook};
use crate::checkers::checkpoints::files::FileLook;
use crate::checkers::finding::Witness;
use crate::checkers::pending::Pending;
use crate::observer::RunObserver;
use crate::outcome::Why;

/// How often checkers look at the world while a file of a checkpoint is damaged or missing.
const OFTEN: Span = Span::millis(100);
/// How often otherwise.
const SELDOM: Span = Span::secs(1);
/// How often while nothing has been executed since the last look, and no fault has struck for long.
const RARELY: Span = Span::secs(5);
/// How long that is.
const LONG: Span = Span::secs(30);
/// What is armed strikes within this time, or much later and once.
const ARMED: Span = Span::secs(6);

impl Run {
    /// Lets the checkers look at the world.
    pub(super) fn inspect(&mut self) {
        let now = self.world.now();
        let since = std::mem::replace(&mut self.disturbed_until, now);
        let turnover = self.world.turnover();
        let calm = self.faults.is_empty() && self.down.0 == turnover && self.down.1.is_empty();
        if !calm || now >= self.next_look {
            self.note_disturbances(since, now);
        }
        if now >= self.next_look {
            self.look(now);
        }
    }

    #[inline(never)]
    fn look(&mut self, now: Instant) {
        self.look_at_watermarks();
        let files = self.flawed_files();
        let calm = |node: &NodeId| self.disturbed.get(node).copied().unwrap_or(Instant::ZERO);
        let latest = |nodes: &[NodeId]| nodes.iter().map(calm).max().unwrap_or(Instant::ZERO);
        let stores = self.places.all(Role::Store);
        let all_calm_since = self.disturbed.values().copied().max().unwrap_or(Instant::ZERO);
        let executed = self.world.watcher().metrics.work_done();
        let rests = executed == self.executed && now.since(all_calm_since) > LONG;
        self.executed = executed;
        self.next_look = now
            + match files.is_empty() {
                false => OFTEN,
                true if rests => RARELY,
                true => SELDOM,
            };
        let shape =
            |(node, of): (NodeId, &Membership)| (node, (of.voters.len() as u16, of.is_joint()));
        let look = Look {
            now,
            disturbed: &self.disturbed,
            quorum_since: self.quorum_since(&calm),
            stores_calm_since: latest(&stores),
            all_calm_since,
            idle_stores: self.idle_stores(&stores),
            uploads: self.uploads(&stores),
            trees: self.trees(),
            executed,
            stalled: self.stalled(),
            free: self.free_tasks(&calm),
            tables: self.table_nodes(),
            outsider: self.outsider(),
            memberships: self.memberships().map(shape).collect(),
            in_sync: self.in_sync(),
            files_kept: if files.is_empty() { 0 } else { self.files_kept() },
            files,
        };
        self.world.watcher_mut().checkers.looked(&look);
    }

    fn idle_stores(&self, stores: &[NodeId]) -> Vec<(NodeId, u64)> {
        let idle = stores.iter().filter(|node| match self.world.process(**node) {
            Some(Node::Store(store)) => !store.is_writing(),
            _ => false,
        });
        idle.map(|node| (*node, self.world.memory_held(*node))).collect()
    }

    fn table_nodes(&self) -> Vec<(NodeId, LatestRows)> {
        let nodes = self.places.each(Role::Table);
        let rows = nodes.filter_map(|node| match self.world.process(node)? {
            Node::TableNode(table) => Some((node, table.rows().clone())),
            _ => None,
        });
        rows.collect()
    }

    /// Shows the checkers what the tables of a database have in the end, unless faults have damaged
    /// its disk.
    pub(super) fn look_at_rows(&mut self) {
        let (node, at) = (self.places.single(Role::Receiver), self.world.now());
        let Some(Node::Receiver(receiver)) = self.world.process(node) else { return };
        let rows = receiver.rows().into_iter().map(|what| Witness { at, node, what });
        let rows: Vec<Witness> = rows.collect();
        if !rows.is_empty() && !self.is_damaged(node) {
            self.world.watcher_mut().checkers.tables(&rows);
        }
    }

    fn uploads(&self, stores: &[NodeId]) -> Vec<UploadLook> {
        let mut all = Vec::new();
        for &node in stores {
            let Some(Node::Store(store)) = self.world.process(node) else { continue };
            all.extend(store.uploads().map(|((file, number), parts)| (node, file, number, parts)));
        }
        all
    }

    /// Why sources wait for good, if they align their watermarks on a partition that has given its
    /// last record and never ends.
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
        for node in self.places.each(Role::Worker) {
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
        (log.endless && is_drained && waits).then_some(Why::HeldByAlignment { partition, by })
    }

    fn trees(&self) -> Vec<TreeLook> {
        let mut all = Vec::new();
        for node in self.places.each(Role::Worker) {
            let Some(Node::Worker(worker)) = self.world.process(node) else { continue };
            // The reads of older generations are not counted, so their trees are not either.
            if worker.generation() != self.world.watcher().protocols.generations.generation {
                continue;
            }
            all.extend(worker.trees().filter(|(_, trees)| *trees > 0).map(|(task, trees)| {
                let read = self.world.watcher().metrics.executions(task);
                TreeLook { task, node, trees, read }
            }));
        }
        all
    }

    /// Tasks that wait for credit from those that they send to, while no other has anything to do.
    /// Some need seconds of CPU time.
    fn stalled(&self) -> u64 {
        let (workers, mut all) = (self.places.each(Role::Worker), 0);
        if workers.clone().any(|node| self.world.is_working(node.machine)) {
            return 0;
        }
        for node in workers {
            if let Some(Node::Worker(worker)) = self.world.process(node) {
                worker.pressure(|_| all += 1, |_, _| {});
            }
        }
        all
    }

    /// Tasks of the newest generation that could work now.
    fn free_tasks(&self, calm: &dyn Fn(&NodeId) -> Instant) -> Vec<FreeTask> {
        let (world, now) = (&self.world, self.world.now());
        let NetworkSettings { patience, keepalive, .. } = self.setup.scenario.network;
        let RunObserver { metrics, protocols, .. } = world.watcher();
        let brokers = self.places.all(Role::Broker);
        let calm_of =
            |role| self.places.each(role).map(|node| calm(&node)).fold(Instant::ZERO, Ord::max);
        let (of_brokers, of_coordinators) = (calm_of(Role::Broker), calm_of(Role::Coordinator));
        // Which source gets the next record only the queue knows, and what was appended to files
        // only their name node.
        let medium = self.setup.scenario.input.medium;
        let is_hidden = matches!(medium, Medium::Queue | Medium::GrowingFiles);
        // A file can be read when its last record has arrived.
        let in_files = matches!(medium, Medium::LocalFiles | Medium::StoredFiles);
        let together = if in_files { RECORDS_PER_FILE } else { 1 };
        // Without a broker, records arrive by the clock of the reader's machine, which may be slow.
        let slow =
            if in_files || medium == Medium::Spout { self.setup.scenario.clock.drift.0 } else { 0 };
        let arrived =
            Instant::ZERO + now.since(Instant::ZERO).scale(1_000_000 - u64::from(slow), 1_000_000);
        let of_input = match medium {
            Medium::StoredFiles => of_brokers.max(calm_of(Role::Store)),
            _ => of_brokers,
        };
        let mut all = Vec::new();
        for node in self.places.each(Role::Worker) {
            let Some(Node::Worker(worker)) = world.process(node) else { continue };
            if worker.generation() != protocols.generations.generation {
                continue;
            }
            let idle = worker.free_tasks().filter(|(_, lane)| !world.is_lane_busy(node, *lane));
            for (task, _) in idle {
                let component = self.setup.topology.component_of(task);
                let reads = matches!(component.kind, ComponentKind::Spout(_));
                // What a source asks for can wait behind much else on thin links.
                let mut ends = brokers.iter().chain([&node]);
                let is_far = |end: &NodeId| world.is_busy(end.machine, Device::Network);
                if reads
                    && (is_hidden
                        || metrics.lag_of(task, arrived, together) == 0
                        || ends.any(is_far))
                {
                    continue;
                }
                // A source may wait for the answer of a broker or store that is silent, and any
                // task for its start by a coordinator that is cut off.
                let start = (!worker.is_running()).then_some(of_coordinators);
                let calm_since = match reads.then_some(of_input).max(start) {
                    Some(awaited) => calm(&node).max(awaited) + patience.max(keepalive),
                    None => calm(&node),
                };
                all.push(FreeTask { task, node, executed: metrics.executions(task), calm_since });
            }
        }
        all
    }

    /// A worker whose tasks follow the current plan, but whose supervisor is no member.
    fn outsider(&self) -> Option<(Generation, NodeId)> {
        let metadata = self.newest_metadata()?;
        let current = metadata.assignment().filter(|of| of.basis == metadata.goal().version)?;
        let members = ascending(metadata.supervisors().map(|supervisor| supervisor.machine));
        let is_member = |node: &NodeId| members.binary_search(&node.machine).is_ok();
        let workers = current.workers.iter().map(|(worker, _)| *worker);
        Some((current.generation, workers.into_iter().find(|node| !is_member(node))?))
    }

    /// Notes which processes are down, or were struck by a fault since the last time.
    #[inline(never)]
    fn note_disturbances(&mut self, since: Instant, now: Instant) {
        let turnover = self.world.turnover();
        let keepalive = self.setup.scenario.network.keepalive;
        let is_active = |(planned, state): &(&PlannedFault, &FaultState)| {
            let after = match planned.action.kind() {
                // A connection that broke silently is found out by its probes.
                ActionKind::BreakConnections => keepalive,
                _ if state.armed.is_empty() => Span::ZERO,
                _ => ARMED,
            };
            state.lasts.is_some_and(|(_, until)| until + after >= since)
        };
        let both = self.setup.plan.faults.iter().zip(&self.faults);
        let active: Vec<_> = both.filter(is_active).collect();
        let mut nodes = Vec::new();
        if self.down.0 != turnover || now >= self.next_look {
            for node in std::mem::take(&mut self.down.1) {
                self.disturbed.insert(node, since);
            }
            let down = self.world.nodes_down().filter(|node| self.places.has(*node));
            self.down = (turnover, down.collect());
            nodes.clone_from(&self.down.1);
        }
        // What began on a slow disk can take much longer than the fault lasts.
        let struck = self.faults.iter().filter_map(|state| state.lasts).map(|(node, _)| node);
        nodes.extend(struck.filter(|node| self.world.is_disk_slowed(node.machine)));
        for (planned, state) in active {
            let own = self.world.nodes().filter(|node| self.places.has(*node));
            nodes.extend(own.filter(|node| self.touches(planned, state, *node)));
        }
        if !nodes.is_empty() {
            self.next_look = self.next_look.min(now + SELDOM);
        }
        nodes.into_iter().for_each(|node| _ = self.disturbed.insert(node, now));
    }

    /// Whether a fault can be felt by a process: it strikes its machine, or links to its role.
    fn touches(&self, planned: &PlannedFault, state: &FaultState, node: NodeId) -> bool {
        let Some((struck, _)) = state.lasts else { return false };
        let action = &planned.action;
        let wide = matches!(
            action.kind(),
            ActionKind::Partition | ActionKind::PowerLoss | ActionKind::RollingRestart
        );
        let role = || self.places.role_of(node).map(|(role, _)| role);
        wide || struck.machine == node.machine
            || action.to().is_some_and(|to| to.role().is_none() || to.role() == role())
    }

    /// Since when a majority of coordinators has been free of faults, whichever membership that one
    /// of them knows is in force.
    fn quorum_since(&self, calm: &dyn Fn(&NodeId) -> Instant) -> Instant {
        let coordinators = self.places.all(Role::Coordinator);
        let half = |voters: &Vec<ReplicaId>| {
            let mut since: Vec<Instant> =
                voters.iter().map(|id| calm(&coordinators[usize::from(id.0)])).collect();
            since.sort_unstable();
            since.get(quorum(voters.len()) - 1).copied().unwrap_or(Instant::ZERO)
        };
        let since = self.memberships().map(|(_, of)| half(&of.voters).max(half(&of.outgoing)));
        since.max().unwrap_or(self.world.now())
    }

    /// The membership that each coordinator uses, if it has read its log.
    fn memberships(&self) -> impl Iterator<Item = (NodeId, &Membership)> {
        self.places.each(Role::Coordinator).filter_map(|node| match self.world.process(node)? {
            Node::Coordinator(coordinator) => Some((node, coordinator.membership()?)),
            _ => None,
        })
    }

    fn in_sync(&self) -> Vec<ReplicaLook> {
        let process = |node| match self.world.process(node)? {
            Node::Broker(broker) => Some(broker),
            _ => None,
        };
        let leaders = self.places.each(Role::Broker).filter_map(process);
        let look = |(partition, epoch, broker)| {
            let kept = process(broker)?.kept(partition).filter(|_| !self.is_damaged(broker))?;
            Some(ReplicaLook { partition, epoch, broker, kept })
        };
        leaders.flat_map(|leader| leader.in_sync()).filter_map(look).collect()
    }

    /// The metadata that knows most checkpoints.
    fn newest_metadata(&self) -> Option<&Metadata> {
        self.metadata().max_by_key(|metadata| metadata.latest().map(|latest| latest.checkpoint))
    }

    fn files_kept(&self) -> u64 {
        let kept = |metadata: &Metadata| {
            let kept = metadata.retained().iter().chain(metadata.savepoints());
            kept.map(|completed| files_of(completed).count() as u64).sum()
        };
        self.newest_metadata().map_or(0, kept)
    }

    /// What is wrong with the files of retained checkpoints.
    pub(super) fn flawed_files(&mut self) -> Vec<FileLook> {
        let stores = self.places.each(Role::Store);
        let edits = stores.map(|store| self.world.disk_edits(store.machine)).sum();
        let newest = self.newest_metadata().and_then(Metadata::latest).map(|of| of.checkpoint);
        // A killed topology keeps none.
        let is_killed = self.world.watcher().checkers.killed().is_some();
        if is_killed || self.intact.0 == edits && self.all_intact == newest {
            return Vec::new();
        }
        let (at, mut intact) = std::mem::take(&mut self.intact);
        if at != edits {
            intact.clear();
        }
        // While nothing is written, only those of later checkpoints are not known.
        let known = self.all_intact.filter(|_| at == edits);
        let flawed = self.look_for_flaws(known, &mut intact);
        self.intact = (edits, intact);
        self.all_intact = newest.filter(|_| flawed.is_empty());
        flawed
    }

    /// Looks at those files that are not known to be intact. All up to a checkpoint may be.
    fn look_for_flaws(
        &self,
        known: Option<CheckpointId>,
        intact: &mut SortedSet<(FileId, u64)>,
    ) -> Vec<FileLook> {
        let newest = self.completed.last().map(|completed| completed.checkpoint);
        // Those that know more may all be down: what older metadata names was removed.
        let is_newest =
            |metadata: &&Metadata| metadata.latest().map(|latest| latest.checkpoint) >= newest;
        let Some(metadata) = self.newest_metadata().filter(is_newest) else { return Vec::new() };
        let kept = metadata.retained().iter().chain(metadata.savepoints());
        let kept = kept.filter(|completed| {
            Some(completed.checkpoint) > known && !self.condemned.contains(&completed.checkpoint)
        });
        let files = kept.flat_map(|completed| files_of(completed).map(|file| (&**completed, file)));
        let look = |(completed, file): (&Completed, &FileRef)| {
            let one = (file.id, file.print);
            if intact.contains(&one) {
                return None;
            }
            let flaw = self.look_at(completed, file);
            if flaw.is_none() {
                intact.insert(one);
            }
            flaw
        };
        files.filter_map(look).collect()
    }

    fn look_at(&self, completed: &Completed, file: &FileRef) -> Option<FileLook> {
        let having = self.intact_copies(file).count();
        if having >= usize::from(self.setup.scenario.store.replication) {
            return None;
        }
        let gone = (having == 0).then(|| self.is_lost(completed.checkpoint, file)).flatten();
        let short = FileLook::Short(file.id.checkpoint, file.id.task);
        Some(gone.map_or(short, FileLook::Gone))
    }

    /// Whether a fault has struck a process that may cost its machine durable data: a lying sync
    /// does so only at the next power loss.
    fn is_damaged(&self, node: NodeId) -> bool {
        let mut both = self.setup.plan.faults.iter().zip(&self.faults);
        both.any(|(planned, state)| {
            let here = |(struck, _): (NodeId, Instant)| struck.machine == node.machine;
            planned.action.destroys() && state.lasts.is_some_and(here)
        })
    }

    /// A task has acknowledged a checkpoint: notes files that a power loss could take. They may be
    /// left over from an attempt to write them elsewhere.
    pub(super) fn look_at_acked(&mut self, checkpoint: CheckpointId, task: TaskId, at: Attempt) {
        let Some(metadata) = self.newest_metadata() else { return };
        let (generation, attempt) = (metadata.generation(), at);
        let stores = self.places.all(Role::Store);
        for number in 0.. {
            let id = FileId { checkpoint, generation, attempt, task, number };
            let path = checkpoint_store::path_of(id);
            let has = |node: &&NodeId| self.world.cached_file(node.machine, &path).is_some();
            let having: Vec<NodeId> = stores.iter().filter(has).copied().collect();
            let lacks = |node: &&NodeId| {
                self.world.durable_file(node.machine, &path).is_none() && !self.is_damaged(**node)
            };
            let volatile: Vec<_> = having.iter().filter(lacks).map(|at| (id, *at)).collect();
            self.volatile.extend(volatile);
            if having.is_empty() {
                return;
            }
        }
    }

    /// A checkpoint has completed: each store that it names for a new file has that file, and none
    /// of them was volatile.
    pub(super) fn look_at_completed(&mut self) {
        let Some(completed) = self.completed.last().cloned() else { return };
        let stores = self.places.all(Role::Store);
        for file in files_of(&completed).filter(|file| file.id.checkpoint == completed.checkpoint) {
            let path = checkpoint_store::path_of(file.id);
            let lacks = |node: &NodeId| {
                self.world.cached_file(node.machine, &path).is_none() && !self.is_damaged(*node)
            };
            if let Some(store) = file.replicas.iter().map(|at| stores[usize::from(at)]).find(lacks)
            {
                let found = FileLook::Missing(completed.checkpoint, file.id.task, store);
                self.world.watcher_mut().checkers.looked_at(&found);
            }
        }
        for (id, store) in std::mem::take(&mut self.volatile) {
            let named = |file: &&FileRef| {
                file.id == id && file.replicas.iter().any(|at| stores[usize::from(at)] == store)
            };
            if files_of(&completed).any(|file| named(&file)) {
                let found = FileLook::NotDurable(completed.checkpoint, id.task, store);
                self.world.watcher_mut().checkers.looked_at(&found);
            }
        }
    }
}

fn files_of(completed: &Completed) -> impl Iterator<Item = &FileRef> {
    completed.parts.iter().flat_map(|part| &part.files)
}
