//! Static configuration that every process of a cluster receives: addresses, topology and settings.
//!
//! A *store* is a process of the durable store, which keeps checkpoint files as HDFS or S3 does. A
//! *service* is an external system that the job reads or writes. In a `#[setting]` attribute,
//! `draw` lists the values that runs with randomised settings may choose, and `when` restricts that
//! choice.

use alloc::sync::Arc;
use alloc::vec::Vec;

use smol_str::SmolStr;
use stormglass_api::ids::{ComponentId, ServiceId, TaskId};
use stormglass_api::log::InputLog;
use stormglass_api::operators::audit::KeySample;
use stormglass_api::storage_engine::StorageEngine;
use stormglass_api::topology::{Delivery, Topology};
use stormglass_sim::node::{MachineId, NodeId};
use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::settings;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;
use stormglass_sim::units::{Rate, Size};

use crate::cluster::buffers::BufferSettings;
use crate::cluster::control::Adaptive;
use crate::cluster::control::CheckpointTimer;
use crate::cluster::control::Detector;
use crate::cluster::control::MIN_PERIOD;
use crate::cluster::control::RebalanceSettings;
use crate::cluster::control::RestartStrategy;
use crate::cluster::control::Scheduler;
use crate::cluster::deployments::{Deployments, InheritedMetadata};
use crate::cluster::regions::FailoverRegions;
use crate::cluster::topics_between_jobs::SharedTopics;
use crate::cluster::wire::WireSettings;
use crate::micro_batches::batch_table::TableKind;
use crate::micro_batches::spouts::SpoutKind;
use crate::model::checkpoint::{BarrierMode, InitialSavepoint};
use crate::model::input_files::InputFiles;

pub mod buffers;
pub mod control;
pub mod deployments;
pub mod regions;
pub mod state;
pub mod topics_between_jobs;
pub mod wire;

/// A cluster's members and settings. Immutable; shared by all processes.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The job that this deployment runs.
    pub topology: Arc<Topology>,
    /// All versions of the job, including `topology`. Services outlive a deployment, so they use
    /// this list.
    pub deployments: Deployments,
    /// Metadata taken over from the previous deployment; the default for the first.
    pub inherited: InheritedMetadata,
    /// Number of input partitions, over all topics.
    pub partitions: u16,
    /// The keys for which built-in operators report their steps.
    pub audited_keys: KeySample,
    /// All input records of the run.
    pub input: InputLog,
    /// The input of the topics that are read from static files.
    pub input_files: InputFiles,
    /// Addresses of the coordinators, indexed by metadata replica number.
    pub coordinators: Vec<NodeId>,
    /// Addresses of the brokers; the first is also the name node of growing files.
    pub brokers: Vec<NodeId>,
    /// Addresses of the durable stores for checkpoints, indexed by store number.
    pub stores: Vec<NodeId>,
    /// Age at which Kafka deletes records of the input; `None` keeps them.
    pub retention: Option<Span>,
    /// Settings of the sink system.
    pub sink: SinkSystemSettings,
    /// Zone (data centre) of each machine; empty if there is only one.
    pub zones: SortedMap<MachineId, u16>,
    /// Addresses of the processes of each service of the topology.
    pub services: Vec<Vec<NodeId>>,
    /// Initial supervisors of the cluster; others may join later.
    pub supervisors: Vec<NodeId>,
    /// Number of worker processes per supervisor. They use the ports that follow the supervisor's.
    pub slots: u16,
    /// Initial number of executors by component. Unlisted components have one executor per task.
    pub executors: SortedMap<ComponentId, u16>,
    /// Replication of the metadata.
    pub raft: control::ConsensusSettings,
    /// Failure detection and restarts.
    pub control: ControlSettings,
    /// Checkpoint interval, timeout, mode and retention.
    pub checkpoint: CheckpointSettings,
    /// State backend and checkpointing of keyed state.
    pub state: state::KeyedStateSettings,
    /// Present if the state backend is `embedded`.
    pub storage_engine: Option<Arc<dyn StorageEngine>>,
    /// Simulated bytes of state that each tuple changes, for components that model a large state
    /// with a few rows.
    pub changes_per_tuple: SortedMap<ComponentId, u64>,
    /// Handling of checkpoint barriers in tasks.
    pub barriers: BarrierMode,
    /// Replication and transfer of files in the durable store.
    pub store: StoreSettings,
    /// Savepoint from which the job starts, if any.
    pub origin: Option<Arc<InitialSavepoint>>,
    /// Batching and flow control.
    pub flow: FlowSettings,
    /// Wire format of messages between workers.
    pub wire: WireSettings,
    /// Encryption key for messages between workers; a secret that all workers share.
    pub wire_key: [u8; 32],
    /// The fault tolerance mechanism, which determines the delivery guarantee.
    pub recovery: Recovery,
    /// `max.poll.interval.ms`, if the threads of a changelog job form a consumer group. The
    /// coordinator then acts as the group coordinator, and its heartbeat timeout as the session
    /// timeout.
    pub max_poll_interval: Option<Span>,
    /// Auto-commit interval of the spouts that resume from their committed offsets when there is no
    /// checkpoint.
    pub auto_commits: SortedMap<ComponentId, Span>,
    /// Row count and delay after which a buffering sink flushes. Zero means no limit.
    pub sink_buffers: SortedMap<ComponentId, (usize, Span)>,
    /// Restart strategy. With `None` the job always restarts immediately.
    pub restart: Option<RestartStrategy>,
    /// Sets of tasks that restart together.
    pub regions: FailoverRegions,
    /// Directory for the workers' files, ending in `/`. Topologies that share machines have
    /// different directories; a single topology needs none.
    pub directory: SmolStr,
    /// The topics that connect this job to other jobs.
    pub shared_topics: SharedTopics,
}

/// Recovery mechanism. The mechanisms are interchangeable for the same topology.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Recovery {
    /// Barriers, consistent snapshots and transactional sinks: exactly once.
    Checkpoints,
    /// Checkpoints, with sources that read only when a checkpoint begins: exactly once, unless the
    /// settings let aggregating sinks count a batch twice.
    MicroBatches(MicroBatchSettings),
    /// Acking, and Storm's commit of stateful bolts through a checkpoint spout: at least once.
    StatefulBolts(AckingSettings),
    /// Acking alone: at least once, with state that is lost with its worker.
    Acking(AckingSettings),
    /// Offsets are committed before their records are emitted, and tuples are not tracked: at most
    /// once.
    AtMostOnce(AckingSettings),
    /// Topics between tasks, changelogs of their states, and one transaction per task across both:
    /// exactly once.
    Changelog(ChangelogSettings),
    /// Topics between tasks, with several active copies of each task: exactly once.
    ActiveReplication(ReplicationSettings),
    /// Acking, and sources that restart before their committed offsets, so that bolts rebuild the
    /// state of that period: at least once.
    Replay(AckingSettings, ReplaySettings),
}

/// Acking, for recovery = "acking", recovery = "stateful-bolts" and recovery = "replay".
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct AckingSettings {
    /// A record is replayed if its tuple tree is not complete after this time, or after twice
    /// this time at the latest (Storm's `topology.message.timeout.secs`). With stateful bolts,
    /// trees are acked when state is committed: this must be longer than the checkpoint
    /// interval.
    #[setting(default = Span::secs(30), range = POSITIVE)]
    pub message_timeout: Span,
    /// Maximum number of records of one source task whose trees are not complete (Storm's
    /// `topology.max.spout.pending`).
    #[setting(default = 10_000, draw = "20|60", range = 1..)]
    pub max_pending: u32,
    /// Time between two offset commits of a source.
    #[setting(default = Span::secs(1), draw = "'200ms'|'2s'", range = POSITIVE)]
    pub commit_interval: Span,
}

/// Batches, for recovery = "micro-batches".
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MicroBatchSettings {
    /// Contents of a batch that is replayed after a failure: the same records ("transactional") or
    /// the records available by then ("opaque"). With "plain", its records are replayed in a new
    /// batch.
    #[setting(default = SpoutKind::Opaque, structural)]
    pub spout: SpoutKind,
    /// Data that aggregating sinks store with the sum of each row: the batch that wrote it
    /// ("transactional"), also the sum before that batch ("opaque"), or nothing ("plain").
    #[setting(default = TableKind::Opaque, structural)]
    pub state: TableKind,
    /// Whether plain and idempotent sinks write each batch as a whole, at its commit, as with
    /// Trident's `partitionPersist`. Otherwise they write each tuple when it arrives.
    #[setting(default = false, structural)]
    pub partition_persist: bool,
}

impl MicroBatchSettings {
    /// Returns the guarantee of aggregating sinks; `None` if they can both lose and repeat records.
    pub const fn guarantee(&self) -> Option<Guarantee> {
        match (self.spout, self.state) {
            (SpoutKind::Plain, _) | (_, TableKind::Plain) => Some(Guarantee::AtLeastOnce),
            (SpoutKind::Opaque, TableKind::Transactional) => None,
            (SpoutKind::Transactional, _) | (_, TableKind::Opaque) => Some(Guarantee::ExactlyOnce),
        }
    }

    /// Whether a sink with this delivery writes only whole batches.
    pub const fn persists(&self, delivery: Delivery) -> bool {
        match delivery {
            Delivery::Aggregating => true,
            Delivery::Plain | Delivery::Idempotent => self.partition_persist,
            Delivery::Transactional => false,
        }
    }
}

/// Changelogs, for recovery = "changelog".
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChangelogSettings {
    /// Time between two commits of a task's results (Kafka Streams' `commit.interval.ms`, 100ms
    /// with exactly-once).
    #[setting(default = Span::millis(100), draw = "'40ms'|'250ms'")]
    pub commit_interval: Span,
    /// Number of other workers that follow the changelog of each task, so that they can take over
    /// the task with its state (Kafka Streams' `num.standby.replicas`).
    #[setting(default = 0, range = 0..=100)]
    pub standby_replicas: u16,
    /// Time for which a new assignment blocks the tasks that stay on their worker. Their
    /// transactions remain open. A task whose transaction outlasts `sink.transaction-timeout` loses
    /// its state, and restores it from the changelog (KAFKA-19853).
    #[setting(default = Span::ZERO, draw = "'300ms'|'2s'")]
    pub rebalance_pause: Span,
}

/// Copies of tasks, for recovery = "active-replication".
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplicationSettings {
    /// Number of copies of each task, each on a different worker; at least 1 (VoltDB's k-factor
    /// plus one).
    #[setting(default = 2, draw = "1|3")]
    pub copies: u16,
}

/// Rebuilding state from the input, for recovery = "replay".
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ReplaySettings {
    /// Length of the input that sources replay after a failure, measured back from their committed
    /// offset by the arrival times of records. State is rebuilt from this window only.
    #[setting(default = Span::secs(10), range = POSITIVE)]
    pub window: Span,
}

impl Recovery {
    /// Interval at which a task commits to topics, if tasks communicate through topics. With active
    /// replication every batch is committed, so that all copies make the same transactions.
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

    /// Whether all copies of a task process input, instead of only one.
    pub const fn is_active_replication(&self) -> bool {
        matches!(self, Recovery::ActiveReplication(_))
    }

    /// Maximum time for which a fetch waits for records.
    pub const fn fetch_wait(&self) -> Span {
        match self {
            // An idle task holds up the whole batch. This is the poll timeout of Storm's spouts.
            Recovery::MicroBatches(_) => Span::millis(200),
            // Four times Kafka's `fetch.max.wait.ms`, so that idle sources cost little.
            _ => Span::secs(2),
        }
    }

    /// Returns the micro-batch settings, or `None` for any other mechanism.
    pub const fn micro_batches(&self) -> Option<&MicroBatchSettings> {
        match self {
            Recovery::MicroBatches(settings) => Some(settings),
            _ => None,
        }
    }

    /// Whether the coordinator orders the commit of each micro-batch. A batch that fails then
    /// restarts the job.
    pub fn has_commit_phase(&self, checkpoint: &CheckpointSettings) -> bool {
        self.micro_batches()
            .is_some_and(|batches| batches.partition_persist || checkpoint.max_concurrent > 1)
    }

    /// Whether a replayed batch has the same records.
    pub fn repeats_batches(&self) -> bool {
        self.micro_batches().is_some_and(|batches| batches.spout == SpoutKind::Transactional)
    }

    /// Returns the acking settings, or `None` for mechanisms that use barriers or topics between
    /// tasks.
    pub const fn acking(&self) -> Option<&AckingSettings> {
        match self {
            Recovery::Checkpoints
            | Recovery::MicroBatches(_)
            | Recovery::Changelog(_)
            | Recovery::ActiveReplication(_) => None,
            Recovery::StatefulBolts(settings)
            | Recovery::Acking(settings)
            | Recovery::AtMostOnce(settings)
            | Recovery::Replay(settings, _) => Some(settings),
        }
    }

    /// Returns how far before their committed offsets sources restart; zero except for
    /// [`Recovery::Replay`].
    pub const fn replay_window(&self) -> Span {
        match self {
            Recovery::Replay(_, replay) => replay.window,
            _ => Span::ZERO,
        }
    }

    /// Whether state is committed by the stateful-bolt protocol instead of by checkpoints.
    pub const fn has_stateful_bolts(&self) -> bool {
        matches!(self, Recovery::StatefulBolts(_))
    }

    /// Returns the delivery that a sink really uses. With acking, transactional sinks become plain,
    /// because no checkpoint could commit their transactions.
    pub const fn effective_delivery(&self, wanted: Delivery) -> Delivery {
        if self.acking().is_some() && wanted.is_transactional() { Delivery::Plain } else { wanted }
    }

    /// Whether tasks on surviving workers keep their state in a new generation.
    pub const fn keeps_tasks(&self) -> bool {
        matches!(self, Recovery::Acking(_) | Recovery::AtMostOnce(_))
            || self.commit_interval().is_some()
    }

    /// Whether checkpoint barriers flow through the topology.
    pub const fn has_barriers(&self) -> bool {
        matches!(self, Recovery::Checkpoints | Recovery::MicroBatches(_))
    }

    /// Whether a record counts as done before it is emitted.
    pub const fn is_at_most_once(&self) -> bool {
        matches!(self, Recovery::AtMostOnce(_))
    }

    /// Whether ackers track tuple trees, so that failed records are replayed.
    pub const fn tracks_tuples(&self) -> bool {
        matches!(self, Recovery::StatefulBolts(_) | Recovery::Acking(_) | Recovery::Replay(..))
    }
}

/// Failure detection and restarts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ControlSettings {
    /// Interval between the heartbeats of workers and supervisors.
    pub heartbeat_interval: Span,
    /// The failure detector that evaluates heartbeats.
    pub detector: Detector,
    /// Interval at which the coordinator checks for failures.
    pub monitor_interval: Span,
    /// Delay before a supervisor restarts a dead worker.
    pub restart_delay: Span,
    /// Maximum time that the coordinator waits for a worker to start or restart.
    pub worker_start_timeout: Span,
    /// Maximum time for a worker to deploy its tasks and restore their state.
    pub deploy_timeout: Span,
    /// Policy and cost of replacing a worker.
    pub replacement: ReplacementSettings,
    /// Policy for assigning tasks to workers.
    pub scheduler: Scheduler,
    /// The engine that is imitated.
    pub plane: control::ControlPlane,
    /// Timing of the job's rescaling with its workers, if it has Flink's adaptive scheduler.
    pub adaptive: Option<control::AdaptiveScheduler>,
}

/// Policy and cost of replacing a lost worker.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ReplacementSettings {
    /// Number of spare workers, which have no tasks until others are lost.
    pub spares: u16,
    /// Number of failed heartbeat calls for which a disconnected worker keeps its slots. A new
    /// generation may be assigned to those slots, and then fails.
    pub heartbeat_failures: u16,
    /// Time until the leader suspects a worker that a peer has reported as lost.
    pub peer_report_delay: Span,
    /// CPU time of a worker for each deployment.
    pub deploy_cpu: Span,
    /// Additional CPU time of a worker process for its first deployment.
    pub first_deploy_cpu: Span,
    /// Time for which restored tasks initialize, without blocking heartbeats.
    pub init_time: Span,
    /// Bytes of state that a task restores per second; `None` if restoring takes no CPU time.
    pub restore_rate: Option<u64>,
    /// Bytes per second at which a broker reads changelogs; `None` if reading takes no time.
    pub changelog_read_rate: Option<u64>,
    /// Bytes per second of a worker's link, for state that comes with a deployment.
    pub link_rate: Option<u64>,
    /// Whether tasks stay where they are when lost workers return. Otherwise the job restarts to
    /// spread them again.
    pub tasks_stay: bool,
}

impl StoreSettings {
    /// Returns how many of `stores` stores must be available so that new files can be written and
    /// every existing file can be read.
    pub fn needed(&self, stores: usize) -> usize {
        let replication = usize::from(self.replication);
        // A write needs `replication` stores, and a read tolerates the loss of `replication - 1`.
        replication.max(stores + 1 - replication)
    }
}

/// Period over which load is measured.
pub const LOAD_WINDOW: Span = Span::secs(5);

/// Rebalances at most every 15 s if a worker has 1.3 times the mean load and uses 5 % of a core.
pub const REBALANCE: RebalanceSettings =
    RebalanceSettings { threshold_permille: 1_300, busy_permille: 50, cool_down: Span::secs(15) };

/// Processing guarantee of a run or a checkpoint, from strongest to weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a guarantee", plural = "guarantees")]
pub enum Guarantee {
    /// Every record takes effect exactly once, in state and in published output.
    ExactlyOnce,
    /// No record is lost; after a failure some may take effect again.
    AtLeastOnce,
    /// No record takes effect twice; after a failure some may be lost.
    AtMostOnce,
}

/// Whether barriers wait for the data before them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an alignment", plural = "alignments")]
pub enum Alignment {
    /// A task blocks each channel after its barrier until the barriers of all channels have
    /// arrived.
    Aligned,
    /// Barriers overtake the data, which becomes part of the checkpoint.
    Unaligned,
}

/// Checkpoints.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CheckpointSettings {
    /// Time between the triggers of two checkpoints. With `adaptive`, the interval to start
    /// with. "0s" turns checkpoints off until the input ends: a restart reads all records again,
    /// and transactions commit only at a stop or at the end.
    #[setting(default = Span::secs(2))]
    pub interval: Span,
    /// Adapts the interval to the failures and costs observed during the run. If absent, the
    /// interval is fixed.
    #[setting(default)]
    pub adaptive: Option<Adaptive>,
    /// A checkpoint that is not complete after this time is aborted.
    #[setting(default = Span::secs(10), range = POSITIVE)]
    pub timeout: Span,
    /// Minimum time between the end of a checkpoint and the next trigger.
    #[setting(default = Span::ZERO)]
    #[setting(draw = "'50ms'|'400ms'", when = "recovery=checkpoints|micro-batches")]
    pub min_pause: Span,
    /// Rule for the times of checkpoints after a start, a failover or a slow checkpoint. With
    /// `cluster.profile = "flink"`, the default is "flink".
    #[setting(default = CheckpointTimer::FullInterval)]
    #[setting(draw = "'flink'|'flink-adaptive'|'flink-random'", when = "recovery=checkpoints")]
    pub timer: CheckpointTimer,
    /// Number of complete checkpoints that are kept, at least 1.
    #[setting(default = 1)]
    #[setting(draw = "2|3", when = "recovery=checkpoints|micro-batches", range = 1..)]
    pub retained: u16,
    /// Maximum number of checkpoints or micro-batches in progress at the same time, at least 1.
    #[setting(default = 1, range = 1..)]
    pub max_concurrent: u16,
    /// Number of consecutive checkpoint failures that are tolerated before the job restarts. If
    /// absent, there is no limit.
    #[setting(default)]
    #[setting(draw = "0|2", when = "fault, recovery=checkpoints|micro-batches")]
    pub tolerated_failures: Option<u32>,
    /// Number of times that a task retries to write a file before it declines the checkpoint.
    #[setting(default = 2)]
    #[setting(draw = "0|1", when = "fault, recovery=checkpoints|micro-batches")]
    pub retries: u16,
    /// Whether watermarks are part of checkpoints. In Flink they are not: a restart resets them, so
    /// a closed window can open again and emit a second result. SQL window functions keep their own
    /// watermark. A SQL script with checkpoints sets this to false.
    #[setting(default = true, structural)]
    pub event_time: bool,
    /// Whether an unaligned barrier may interrupt a task that fires timers. Otherwise it waits
    /// until all due timers have fired and their results are sent, as by default in Flink.
    #[setting(default = false, when = "alignment=unaligned")]
    pub interruptible_timers: bool,
    /// A longer interval that applies while a source reads `input.backlog`, for recovery =
    /// "checkpoints". With 0, only the first checkpoint after a start is taken. If absent,
    /// `interval` applies.
    #[setting(default)]
    pub interval_during_backlog: Option<Span>,
    /// Guarantee of a checkpoint: "exactly-once", or "at-least-once", with which no channel
    /// waits for the barriers of others (Flink's `CheckpointingMode`). "at-most-once" is refused.
    #[setting(default = Guarantee::ExactlyOnce)]
    #[setting(structural, not_drawn = "it is refused", values = "at-most-once")]
    pub mode: Guarantee,
    /// Whether barriers wait for the data before them ("aligned") or overtake it ("unaligned").
    #[setting(default = Alignment::Aligned, structural)]
    pub alignment: Alignment,
    /// With unaligned checkpoints: barriers wait for this time before they overtake data.
    #[setting(default = Span::ZERO)]
    pub aligned_timeout: Span,
}

impl CheckpointSettings {
    /// Whether periodic checkpoints are disabled by an interval of zero.
    pub const fn are_off(&self) -> bool {
        self.interval.is_zero()
    }

    /// Returns the time between two triggers. If checkpoints are off, it applies after the end of
    /// the input, where a checkpoint models Flink's final commit.
    pub const fn period(&self) -> Span {
        if self.are_off() { Span::secs(1) } else { self.interval }
    }
}

/// The durable store, which keeps checkpoints.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StoreSettings {
    /// Number of stores that keep a copy of each file, at least 1.
    #[setting(default = 1, range = 1..)]
    pub replication: u16,
    /// Maximum size of one message when a file is transferred. A connection has at most 256KiB
    /// in flight: with much larger packets the link is idle between them.
    #[setting(default = Size(32 << 10))]
    #[setting(draw = "'256B'|'1KiB'", when = "!state.bytes-per-key", range = Size(1)..)]
    pub packet: Size,
    /// Time after which an unreachable store counts as lost and its files are copied to other
    /// stores. Also the interval at which the replicas on the other stores are verified.
    #[setting(default = Span::secs(10), range = POSITIVE)]
    pub lost_after: Span,
    /// Makes the store an object store like S3: a single service with whole objects, which are
    /// uploaded in parts of the size `packet`. If absent, stores keep files as HDFS does.
    #[setting(default)]
    pub objects: Option<ObjectSettings>,
}

/// An object store.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ObjectSettings {
    /// Time until a request takes effect, in addition to network and disk time.
    #[setting(default = Span::millis(30), draw = "'5ms'|'80ms'")]
    pub latency: Span,
    /// Maximum request rate. Excess requests are refused (S3's `503 Slow Down`), and their senders
    /// retry with a growing backoff.
    #[setting(default = Rate::per_second(3_500))]
    pub requests: Rate,
    /// Time without a request after which an incomplete upload is removed.
    #[setting(default = Span::secs(60), range = POSITIVE)]
    pub abandoned_after: Span,
}

/// The external system that sinks write to: a Kafka broker, unless `services.sink-system` names
/// another kind.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SinkSystemSettings {
    /// A transaction that is not committed this long after it began is discarded. 15min is the
    /// most that a Kafka broker allows by default. Scenarios with long checkpoint intervals get
    /// a longer default.
    #[setting(default = Span::secs(900), range = POSITIVE)]
    pub transaction_timeout: Span,
    /// CPU time to accept one record.
    #[setting(default = Span::ZERO, draw = "'200us'", when = "!topology.services")]
    pub service: Span,
    /// A Kafka broker compacts its log after this many bytes were written to it.
    #[setting(default = Size(4 << 20))]
    pub rewrite_after: Size,
}

/// Batching and flow control between tasks.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FlowSettings {
    /// A batch that is not full is sent after this time.
    #[setting(default = Span::millis(100), draw = "'1ms'|'20ms'", range = POSITIVE)]
    pub flush: Span,
    /// Number of tuples in a full batch.
    #[setting(default = 100, draw = "1|3|7", range = 1..)]
    pub batch: u32,
    /// Maximum number of tuples in flight on a channel.
    #[setting(default = 1_024, draw = "16|40", range = 1..)]
    pub credits: u32,
    /// A source that found no new records asks the broker again after this time.
    #[setting(default = Span::millis(100), draw = "'40ms'|'250ms'", range = MIN_PERIOD..)]
    pub poll: Span,
    /// Maximum number of records that a source fetches at once. With checkpoints or micro-batches
    /// it fetches at most 4 times `credits`.
    #[setting(default = 500, draw = "7|25", range = 1..)]
    pub fetch: u32,
    /// Limits channels by bytes. If absent, `credits` limits them, unless a vertex has a
    /// `record-size`.
    #[setting(default, when = "!credits")]
    #[setting(draw = "{ size = '1KiB', per-channel = 1, floating = 2, record-size = '40B' }|\
        { debloat = true, debloat-target = '300ms' }")]
    pub buffers: Option<BufferSettings>,
}

impl Cluster {
    /// See [`Recovery::has_commit_phase`].
    pub fn has_commit_phase(&self) -> bool {
        self.recovery.has_commit_phase(&self.checkpoint)
    }

    /// Number of stores that must be fenced before a generation may run. Every write pipeline of an
    /// older generation then contains a store that rejects it, so none of its files becomes
    /// durable.
    pub fn fence_quorum(&self) -> usize {
        self.stores.len() + 1 - usize::from(self.store.replication)
    }

    /// Returns the service that hosts the topics between tasks, if the recovery mechanism uses any.
    /// It is the sinks' service, because their outputs are part of the tasks' transactions.
    pub fn changelog_service(&self) -> Option<ServiceId> {
        self.recovery.commit_interval()?;
        let sink_service = self.topology.sinks().find_map(|sink| sink.service);
        sink_service.or_else(|| self.topology.find_service("sink-system"))
    }

    /// Returns the process addresses of each service that rejects older generations.
    pub fn fenced_services(&self) -> impl Iterator<Item = &[NodeId]> {
        let bindings = self.topology.services().iter().zip(&self.services);
        bindings.filter(|(service, _)| service.is_fenced).map(|(_, nodes)| &nodes[..])
    }

    /// Returns the zone of a process; 0 if there is only one.
    pub fn zone_of(&self, node: NodeId) -> u16 {
        self.zones.get(&node.machine).copied().unwrap_or(0)
    }

    /// Returns the position of a process in `stores`, or `None` if it is not a store.
    pub fn store_index(&self, node: NodeId) -> Option<u16> {
        self.stores.iter().position(|store| *store == node).map(|index| index as u16)
    }

    /// All tasks, ascending.
    pub fn tasks(&self) -> impl Iterator<Item = TaskId> + use<> {
        (1..=self.topology.tasks()).map(TaskId)
    }
}
