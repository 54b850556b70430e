//! What every process of a cluster is told: who is where, what runs, and how it is tuned.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Rate, Size};

use crate::api::topology::{Delivery, Topology};
use crate::connectors::cassandra::model::quorum::Consistency;
use crate::connectors::cassandra::model::settings::TableSettings;
use crate::coordinator::detector::Detector;
use crate::coordinator::interval::Adaptive;
use crate::coordinator::rebalance;
use crate::coordinator::restart::RestartStrategy;
use crate::coordinator::schedule::Scheduler;
use crate::micro_batches::batch_table::TableKind;
use crate::micro_batches::spouts::SpoutKind;
use crate::model::checkpoint::{Barriers, Origin};
use crate::model::files::Replicas;
use crate::model::ids::TaskId;
use crate::model::input_files::InputMedium;
use crate::raft;
use crate::state::backend::Backend;
use crate::wire::settings::WireSettings;

/// A cluster's members and settings. Immutable; shared by all processes.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// What runs.
    pub topology: Arc<Topology>,
    /// Partitions of the input log.
    pub partitions: u16,
    /// Where sources have their records from.
    pub medium: InputMedium,
    /// The coordinators: replica `n` of the metadata is the `n`-th of them, from 0.
    pub coordinators: Vec<NodeId>,
    /// The brokers: each has a copy of the input log.
    pub brokers: Vec<NodeId>,
    /// The durable store of checkpoints: store `n` of a file's replicas is the `n`-th of these,
    /// from 0.
    pub stores: Vec<NodeId>,
    /// The receiving side of the transactional sinks.
    pub receiver: NodeId,
    /// Whether the receiver is a queue broker. Sinks publish again what that has not confirmed, and
    /// the job survives a lost connection.
    pub publishes: bool,
    /// Whether the receiver is a relational database.
    pub database: bool,
    /// The distributed table, if there is one: idempotent sinks write to it instead.
    pub table: Option<TableCluster>,
    /// The supervisors that belong to the cluster from the beginning; others may join.
    pub supervisors: Vec<NodeId>,
    /// Worker processes that each supervisor keeps alive, at the ports that follow its own.
    pub slots: u16,
    /// How the coordinators replicate the metadata.
    pub raft: RaftSettings,
    /// Failure detection and restarts.
    pub control: ControlSettings,
    /// Checkpoints.
    pub checkpoint: CheckpointSettings,
    /// Where keyed state lies, and what of it a checkpoint saves.
    pub state: StateSettings,
    /// What tasks do with barriers.
    pub barriers: Barriers,
    /// How the durable store keeps files.
    pub store: StoreSettings,
    /// The savepoint that the job starts from, if it is not its first.
    pub origin: Option<Arc<Origin>>,
    /// Batching and flow control.
    pub flow: FlowSettings,
    /// How workers write messages to each other.
    pub wire: WireSettings,
    /// The key of their encryption: a secret that all workers have.
    pub wire_key: [u8; 32],
    /// How a failure is recovered from.
    pub recovery: Recovery,
    /// Whether and when the job restarts after a failure. If absent, it always does, at once.
    pub restart: Option<RestartStrategy>,
    /// The directory for files of its workers, with a `/` at its end. Topologies that share
    /// machines have different ones; the only topology needs none.
    pub directory: SmolStr,
}

/// A worker repeats a look-up in a database after this time.
const DATABASE_WAIT: Span = Span::millis(500);

/// A distributed table.
#[derive(Clone, Debug)]
pub struct TableCluster {
    /// Its nodes, each with its zone. A zone is a data centre.
    pub nodes: Vec<(NodeId, u16)>,
    /// The zones of the workers' machines.
    pub workers: SortedMap<MachineId, u16>,
    /// Consistency levels and times.
    pub settings: TableSettings,
}

impl TableCluster {
    /// Whether the nodes that have answered are enough, for one that has asked them.
    pub(crate) fn is_enough(&self, level: Consistency, answered: Replicas, by: NodeId) -> bool {
        let zone = self.nodes.iter().find(|(node, _)| *node == by).map(|(_, zone)| *zone);
        let (mut all, mut have) = (0, 0);
        for (at, (_, of)) in (0..).zip(&self.nodes) {
            if level != Consistency::LocalQuorum || Some(*of) == zone {
                all += 1;
                have += usize::from(answered.has(at));
            }
        }
        have >= level.needed(all)
    }

    /// The node that a worker asks when it has tried this number of times: first those of its zone.
    pub(crate) fn node_for(&self, worker: NodeId, tries: usize) -> NodeId {
        let zone = self.workers.get(&worker.machine);
        let nodes = self.nodes.iter().copied();
        let (mut near, far): (Vec<_>, Vec<_>) = nodes.partition(|(_, of)| Some(of) == zone);
        let first = usize::from(worker.machine.0) % near.len().max(1);
        near.rotate_left(first);
        near.extend(&far);
        near[tries % near.len()].0
    }
}

/// How a failure is recovered from: the mechanisms are interchangeable for the same topology.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Recovery {
    /// Barriers, consistent cuts and transactional sinks: exactly once.
    Checkpoints,
    /// The same, with sources that read only when a checkpoint begins: exactly once, unless sinks
    /// add up what the settings let count twice.
    MicroBatches(MicroBatchSettings),
    /// Acking, and Storm's commit of stateful bolts through a checkpoint spout: at least once.
    StatefulBolts(AckingSettings),
    /// Acking alone: at least once, with state that is lost with its worker.
    Acking(AckingSettings),
    /// Positions are committed before their records are emitted, and nobody follows these: at most
    /// once.
    Unfollowed(AckingSettings),
    /// Topics between tasks, changelogs of their states, and a transaction of each task over both:
    /// exactly once.
    Changelog(ChangelogSettings),
    /// The same topics, with several copies of each task at work: exactly once.
    ActiveReplication(ReplicationSettings),
    /// Acking, and sources that begin before their committed positions, so that bolts regain the
    /// state of that time: at least once.
    Replay(AckingSettings, ReplaySettings),
}

stormglass_sim::settings! {
    /// Acking, for recovery = "acking", recovery = "stateful-bolts" and recovery = "replay".
    #[derive(Copy, Eq)]
    pub struct AckingSettings {
        /// A record is replayed if its tuple tree is not complete after this time, or after twice
        /// this time at the latest (Storm's `topology.message.timeout.secs`). With stateful bolts,
        /// trees are acked when state is committed: this must be longer than the checkpoint
        /// interval.
        pub message_timeout: Span = Span::secs(30),
        /// Maximum number of records of one source task whose trees are not complete (Storm's
        /// `topology.max.spout.pending`).
        pub max_pending: u32 = 10_000,
        /// How often a source commits its position.
        pub commit_interval: Span = Span::secs(1),
    }
}

stormglass_sim::settings! {
    /// Batches, for recovery = "micro-batches".
    #[derive(Copy, Eq)]
    pub struct MicroBatchSettings {
        /// Which records a batch has when it comes again after a failure: the same
        /// ("transactional"), or what there is by then ("opaque"); or its records come in a new
        /// batch ("plain").
        pub spout: SpoutKind = SpoutKind::Opaque,
        /// What aggregating sinks keep of each row besides its sum: the batch that wrote it
        /// ("transactional"), also the sum before that batch ("opaque"), or nothing ("plain").
        pub state: TableKind = TableKind::Opaque,
    }
}

stormglass_sim::settings! {
    /// Changelogs, for recovery = "changelog".
    #[derive(Copy, Eq)]
    pub struct ChangelogSettings {
        /// How often a task commits what it has made of its inputs (Kafka Streams'
        /// `commit.interval.ms`, 100ms with exactly-once).
        pub commit_interval: Span = Span::millis(100),
        /// Number of other workers that follow the changelog of each task, to take it over with its
        /// state (Kafka Streams' `num.standby.replicas`).
        pub standby_replicas: u16 = 0,
    }
}

stormglass_sim::settings! {
    /// Copies of tasks, for recovery = "active-replication".
    #[derive(Copy, Eq)]
    pub struct ReplicationSettings {
        /// Number of copies of each task, on as many workers, at least 1 (VoltDB's k-factor plus
        /// one).
        pub copies: u16 = 2,
    }
}

stormglass_sim::settings! {
    /// Rebuilding state from the input, for recovery = "replay".
    #[derive(Copy, Eq)]
    pub struct ReplaySettings {
        /// After a failure, sources read again from this time before their committed offset, by the
        /// arrival times of records. State holds what this window of the input gives.
        pub window: Span = Span::secs(10),
    }
}

impl Recovery {
    /// How often a task commits to topics, if what is between tasks lies there. A copy commits each
    /// batch, so that all copies make the same transactions.
    pub const fn commit_interval(&self) -> Option<Span> {
        match self {
            Recovery::Changelog(settings) => Some(settings.commit_interval),
            Recovery::ActiveReplication(_) => Some(Span::ZERO),
            _ => None,
        }
    }

    /// Number of workers that have the state of each task.
    pub const fn copies(&self) -> u16 {
        match self {
            Recovery::ActiveReplication(settings) => settings.copies,
            Recovery::Changelog(settings) => 1 + settings.standby_replicas,
            _ => 1,
        }
    }

    /// Whether all copies of a task work, and not only one.
    pub(crate) const fn all_copies_work(&self) -> bool {
        matches!(self, Recovery::ActiveReplication(_))
    }

    /// The settings of micro-batches, if they are used.
    pub(crate) const fn batches(&self) -> Option<&MicroBatchSettings> {
        match self {
            Recovery::MicroBatches(settings) => Some(settings),
            _ => None,
        }
    }

    /// Whether a batch that comes again has the same records.
    pub(crate) fn repeats_batches(&self) -> bool {
        self.batches().is_some_and(|batches| batches.spout == SpoutKind::Transactional)
    }

    /// The settings of acking, if it is used.
    pub const fn acking(&self) -> Option<&AckingSettings> {
        match self {
            Recovery::Checkpoints
            | Recovery::MicroBatches(_)
            | Recovery::Changelog(_)
            | Recovery::ActiveReplication(_) => None,
            Recovery::StatefulBolts(settings)
            | Recovery::Acking(settings)
            | Recovery::Unfollowed(settings)
            | Recovery::Replay(settings, _) => Some(settings),
        }
    }

    /// How long before their committed positions sources begin.
    pub(crate) const fn replays(&self) -> Span {
        match self {
            Recovery::Replay(_, replay) => replay.window,
            _ => Span::ZERO,
        }
    }

    /// Whether state is committed apart from checkpoints.
    pub(crate) const fn commits(&self) -> bool {
        matches!(self, Recovery::StatefulBolts(_))
    }

    /// How a sink delivers: without checkpoints there is nothing that could end a transaction.
    pub const fn delivers(&self, wanted: Delivery) -> Delivery {
        if self.acking().is_some() && wanted.waits() { Delivery::Plain } else { wanted }
    }

    /// Whether tasks continue in a new generation with what they have, if their worker lives.
    pub(crate) const fn keeps_tasks(&self) -> bool {
        matches!(self, Recovery::Acking(_) | Recovery::Unfollowed(_))
            || self.commit_interval().is_some()
    }

    /// Whether sources follow what becomes of their records.
    pub(crate) const fn follows(&self) -> bool {
        matches!(self, Recovery::StatefulBolts(_) | Recovery::Acking(_) | Recovery::Replay(..))
    }
}

/// Failure detection and restarts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ControlSettings {
    /// How often workers and supervisors say that they live.
    pub heartbeat_interval: Span,
    /// When silence makes a worker suspect.
    pub detector: Detector,
    /// How often the coordinator looks at its facts.
    pub monitor_interval: Span,
    /// How long a supervisor waits before it starts a dead worker again.
    pub restart_delay: Span,
    /// How long the coordinator waits for a worker to be started (again).
    pub worker_start_timeout: Span,
    /// How long a worker may take to deploy its tasks with restored state.
    pub deploy_timeout: Span,
    /// What it takes to replace a worker.
    pub replacement: ReplacementSettings,
    /// Which worker gets which task.
    pub scheduler: Scheduler,
    /// With [`Scheduler::Load`]: over which time load is measured, and when it is acted on.
    pub load: LoadSettings,
}

/// What it takes to replace a lost worker.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ReplacementSettings {
    /// Number of workers that have no tasks until others are lost.
    pub spares: u16,
    /// A worker whose connection is lost keeps its slots until this number of heartbeat calls to it
    /// have failed. A new generation can have tasks there, and fails.
    pub failed_calls: u16,
    /// CPU time of a worker for each deployment.
    pub deploy: Span,
    /// CPU time of a worker process for its first deployment, besides.
    pub load: Span,
    /// Bytes of state that a task restores in a second, if that takes CPU time.
    pub restored: Option<u64>,
    /// Whether tasks stay where they are when lost workers return. Otherwise the job restarts to
    /// spread them again.
    pub tasks_stay: bool,
}

/// When load moves tasks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LoadSettings {
    /// Load is measured over this time.
    pub window: Span,
    /// When it is acted on.
    pub act: rebalance::RebalanceSettings,
}

impl LoadSettings {
    /// Over 5 s; if a worker carries 1.3 times the mean and 5 % of a core; every 15 s at most.
    pub const DEFAULT: LoadSettings = LoadSettings {
        window: Span::secs(5),
        act: rebalance::RebalanceSettings {
            threshold_permille: 1_300,
            busy_permille: 50,
            cool_down: Span::secs(15),
        },
    };
}

/// How the coordinators replicate the metadata.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RaftSettings {
    /// The protocol's own settings.
    pub protocol: raft::ReplicaSettings,
    /// The log is cut behind a snapshot when it holds so many applied entries.
    pub snapshot_after: u32,
}

stormglass_sim::settings! {
    /// Checkpoints.
    #[derive(Copy, Eq)]
    pub struct CheckpointSettings {
        /// Time between the triggers of two checkpoints. With `adaptive`, the interval to start
        /// with.
        pub interval: Span = Span::secs(2),
        /// Adapts the interval to the failures and costs observed during the run. If absent, the
        /// interval is fixed.
        pub adaptive: Option<Adaptive> = None,
        /// A checkpoint that is not complete after this time is aborted.
        pub timeout: Span = Span::secs(10),
        /// Minimum time between the end of a checkpoint and the next trigger.
        pub min_pause: Span = Span::ZERO,
        /// Number of complete checkpoints that are kept, at least 1.
        pub retained: u16 = 1,
        /// Maximum number of checkpoints in progress at the same time, at least 1.
        pub max_concurrent: u16 = 1,
        /// Number of consecutive checkpoint failures that are tolerated before the job restarts. If
        /// absent, there is no limit.
        pub tolerated_failures: Option<u32> = None,
        /// Number of times that a task retries to write a file before it declines the checkpoint.
        pub retries: u16 = 2,
        /// Whether event time is part of checkpoints. In Flink it is not: after a restart it begins
        /// anew, and a window that was closed can open again and give a second result.
        pub event_time: bool = true,
    }
}

/// Where keyed state lies, and what of it a checkpoint saves.
#[derive(Clone, Debug)]
pub struct StateSettings {
    /// Where it lies.
    pub backend: Backend,
    /// Whether a checkpoint saves only what has changed since the last one that is complete.
    pub incremental: bool,
    /// Maximum number of keys whose rows a task has in memory, where others lie in the stores or on
    /// the machine's disk. If absent, there is none.
    pub cache: Option<u32>,
    /// Maximum number of keys for which a task asks the stores at a time.
    pub in_flight: u32,
}

stormglass_sim::settings! {
    /// The durable store, which keeps checkpoints.
    #[derive(Copy, Eq)]
    pub struct StoreSettings {
        /// Number of stores that keep a copy of each file, at least 1.
        pub replication: u16 = 1,
        /// Maximum size of one message when a file is transferred. A connection has at most 256KiB
        /// in flight: with much larger packets the link is idle between them.
        pub packet: Size = Size(32 << 10),
        /// A store that cannot be reached for this time counts as lost: its files are copied to
        /// others. Replicas on the other stores are verified after this time, again and again.
        pub lost_after: Span = Span::secs(10),
        /// Makes the store an object store, as S3 is one: a single service with whole objects,
        /// which are uploaded in parts of the size `packet`. If absent, stores keep files as HDFS
        /// does.
        pub objects: Option<ObjectSettings> = None,
    }
}

stormglass_sim::settings! {
    /// An object store.
    #[derive(Copy, Eq)]
    pub struct ObjectSettings {
        /// Time until a request takes effect, besides the network and the disk.
        pub latency: Span = Span::millis(30),
        /// Maximum number of requests in a time. Those beyond it are refused (S3's `503 Slow
        /// Down`): their senders wait longer each time, and ask again.
        pub requests: Rate = Rate::a_second(3_500),
        /// An upload that is not complete is removed when there was no request for it for this
        /// time.
        pub abandoned_after: Span = Span::secs(60),
    }
}

stormglass_sim::settings! {
    /// Batching and flow control between tasks.
    #[derive(Copy, Eq)]
    pub struct FlowSettings {
        /// A batch that is not full is sent after this time.
        pub flush: Span = Span::millis(100),
        /// Number of tuples in a full batch.
        pub batch: u32 = 100,
        /// Maximum number of tuples in flight on a channel.
        pub credits: u32 = 1_024,
        /// A source that found no new records asks the broker again after this time.
        pub poll: Span = Span::millis(100),
        /// Maximum number of records that a source fetches at once.
        pub fetch: u32 = 500,
    }
}

impl Cluster {
    /// How many stores must have raised their fence before a generation may run. Every pipeline of
    /// an older one then has a store that refuses it: none of its files becomes durable any more.
    pub fn fenced_stores(&self) -> usize {
        self.stores.len() + 1 - usize::from(self.store.replication)
    }

    /// Whether the job depends on the broker: for its records, or to keep its positions.
    pub fn uses_broker(&self) -> bool {
        matches!(self.medium, InputMedium::Topic | InputMedium::GrowingFiles)
            || self.recovery.acking().is_some()
    }

    /// The broker that a worker asks first.
    pub fn broker_of(&self, worker: NodeId) -> NodeId {
        self.brokers[usize::from(worker.machine.0) % self.brokers.len()]
    }

    /// The broker that is asked if this one cannot be reached.
    pub fn next_broker(&self, after: NodeId) -> NodeId {
        let at = self.brokers.iter().position(|broker| *broker == after);
        self.brokers[at.map_or(0, |at| (at + 1) % self.brokers.len())]
    }

    /// Where a worker looks a row up when it has asked this number of times, and how long it waits
    /// for the answer. None if there is no table.
    pub(crate) fn row_at(&self, worker: NodeId, tries: usize) -> Option<(NodeId, Span)> {
        match &self.table {
            Some(table) => Some((table.node_for(worker, tries), table.settings.timeout)),
            None => self.database.then_some((self.receiver, DATABASE_WAIT)),
        }
    }

    /// The place of a store among the stores.
    pub fn store_at(&self, node: NodeId) -> Option<u16> {
        self.stores.iter().position(|store| *store == node).map(|at| at as u16)
    }

    /// All tasks, ascending.
    pub fn tasks(&self) -> impl Iterator<Item = TaskId> + use<> {
        (1..=self.topology.tasks()).map(TaskId)
    }
}
