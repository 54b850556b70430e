//! Coverage probes, which count rare situations, and the allocation sites at which faults can be
//! injected.

use stormglass_sim::units::Names;

/// Rare situations of a correct run. A campaign counts in how many seeds each occurred.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a rare situation", plural = "rare situations")]
pub enum Probe {
    /// A barrier arrived while its task still aligned an older checkpoint.
    BarrierOvertook,
    /// A batch waited because its channel was blocked for barrier alignment.
    AlignmentBlocked,
    /// A channel ran out of credits.
    CreditExhausted,
    /// A task of an older generation acknowledged a checkpoint.
    LateAcknowledgement,
    /// A newer generation started before a proposed checkpoint completion was applied.
    CompletionOvertaken,
    /// A service refused a request of an older generation.
    ZombieRefused,
    /// A worker exited because its generation was obsolete.
    ZombieExit,
    /// A restore committed a transaction whose completion notice had been lost.
    CommitRecovered,
    /// A restore aborted transactions of an older generation.
    TransactionsAborted,
    /// A worker failed while a generation was being deployed.
    FailedWhileDeploying,
    /// A new leader took over a running generation without a restart.
    GenerationAdopted,
    /// A checkpoint timed out.
    CheckpointExpired,
    /// A checkpoint completed while an older one was in progress.
    CheckpointSubsumed,
    /// A task declined a checkpoint.
    CheckpointDeclined,
    /// A barrier of an aborted checkpoint arrived.
    AbortedBarrier,
    /// More checkpoints failed than the job tolerates, so it restarted.
    FailuresNotTolerated,
    /// A generation was restored from a savepoint.
    SavepointRestored,
    /// A worker was restarted on the same machine with the same tasks.
    RestartedInPlace,
    /// A coordinator found an incomplete entry at the end of its log.
    LogTorn,
    /// A coordinator or the sink system found its log corrupt, and stays down.
    LogRotten,
    /// The job restarted because its workers or its requested parallelism had changed.
    Rebalanced,
    /// The job restarted because some workers had much more load than others.
    LoadMoved,
    /// The job restarted to use a worker that had returned.
    Spread,
    /// A task restored its state from the local disk.
    LocalStateTaken,
    /// The state on the local disk belonged to another checkpoint.
    LocalStateRefused,
    /// A task's snapshot was too large for the coordinators' memory.
    MemoryRefused,
    /// A state backend on the local disk failed, so its task restarted.
    LocalStoreFailed,
    /// A checkpoint reused files of earlier ones.
    IncrementTaken,
    /// A barrier overtook data.
    BarrierOvertookData,
    /// An alignment took too long, and the checkpoint continued unaligned.
    AlignmentTimedOut,
    /// A checkpoint contains data that was in flight.
    InFlightPersisted,
    /// A restore put in-flight data back on its channel.
    InFlightRestored,
    /// A barrier arrived before restored in-flight data had been executed.
    BarrierWhileRefilled,
    /// A client's retried request was not applied again.
    RetryRecognised,
    /// The sink system was too busy to commit, and the sink retried.
    CommitRetried,
    /// A transaction timed out at the sink system.
    TransactionExpired,
    /// The sink system compacted its log.
    LogRewritten,
    /// A worker answered a query and lost the key before its ownership was confirmed.
    QueryOvertaken,
    /// A query reached a worker that does not own the key.
    QueryNotOwned,
    /// A step of the checkpoint spout failed or timed out.
    StepFailed,
    /// A tuple's tree was not acked in time.
    TreeTimedOut,
    /// A tree was acked or failed after it had timed out.
    LateTree,
    /// A transaction of stateful bolts was rolled back.
    RolledBack,
    /// A store lacked a file, or its copy was corrupt.
    ReplicaFlawed,
    /// A lost replica of a file was replaced.
    FileCopied,
    /// A task could not allocate memory for its state, and its worker exited.
    TaskStateRefused,
    /// A task could not allocate memory for a snapshot, and declined the checkpoint.
    SnapshotRefused,
    /// A task could not allocate memory for blocked input, and aborted the checkpoint.
    InputBuffersRefused,
    /// A task could not allocate memory for in-flight data, and declined the checkpoint.
    InFlightRefused,
    /// A source could not allocate memory for records, and waited before it retried.
    FetchRefused,
    /// A store could not allocate memory for a packet, and dropped the file.
    StoreBuffersRefused,
    /// A worker exceeded its memory limit.
    WorkerOutOfMemory,
    /// The broker recognised a repeated record by its sequence number.
    RepeatRecognised,
    /// A source requested records that the broker had already deleted.
    InputTrimmed,
    /// The broker answered with older records than requested.
    FetchRewound,
    /// A source skipped records that it had already read.
    OldRecordsSkipped,
    /// A sink waited for the sink system.
    SinkStalled,
    /// Another broker became the leader of a partition.
    PartitionTakenOver,
    /// A replica of a partition fell behind, and no longer counted as in sync.
    ReplicaOutOfSync,
    /// A batch waited until the rows of its keys had been fetched from the stores.
    RowsAwaited,
    /// A task read all files of its remote state to compact them.
    FilesMerged,
    /// A sink published messages again that a queue had not confirmed.
    PublishedAgain,
    /// A store removed a block of a deleted file.
    BlockFreed,
    /// A member of a consumer group gave partitions up in a rebalance.
    PartitionsRevoked,
    /// A task found that it had dropped out of its consumer group, and lost its partitions.
    PartitionsLost,
    /// A consumer group refused offsets, because the membership was outdated.
    OffsetCommitRefused,
    /// A query of state, or a request to a distributed table, was not answered in time.
    RequestTimedOut,
}

impl Probe {
    /// Probes that can only fire after a fault, an overload or a restart.
    pub const FAILURE_SYMPTOMS: &[Probe] = &[
        Probe::CheckpointDeclined,
        Probe::CheckpointExpired,
        Probe::CommitRecovered,
        Probe::FetchRewound,
        Probe::FileCopied,
        Probe::GenerationAdopted,
        Probe::LocalStoreFailed,
        Probe::LogRotten,
        Probe::LogTorn,
        Probe::PartitionTakenOver,
        Probe::PartitionsLost,
        Probe::QueryOvertaken,
        Probe::ReplicaFlawed,
        Probe::ReplicaOutOfSync,
        Probe::RequestTimedOut,
        Probe::RolledBack,
        Probe::StepFailed,
        Probe::TransactionExpired,
        Probe::TransactionsAborted,
        Probe::TreeTimedOut,
        Probe::ZombieExit,
        Probe::ZombieRefused,
    ];
}

/// Places that allocate memory, where a fault can make the allocation fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an allocation site", plural = "allocation sites")]
pub enum Site {
    /// State of a task, as of its latest snapshot.
    TaskState,
    /// Snapshot of a task, until it is durable.
    Snapshot,
    /// Input of channels that wait for a barrier.
    InputBuffers,
    /// Data that a barrier overtook, until it is part of a snapshot.
    InFlight,
    /// Records that a source requests.
    Fetch,
    /// Packets that a store has not written to its disk yet.
    StoreBuffers,
}

impl Site {
    /// Returns the rare situation that a failed allocation at this site counts as.
    pub fn failure_probe(self) -> Probe {
        match self {
            Site::TaskState => Probe::TaskStateRefused,
            Site::Snapshot => Probe::SnapshotRefused,
            Site::InputBuffers => Probe::InputBuffersRefused,
            Site::InFlight => Probe::InFlightRefused,
            Site::Fetch => Probe::FetchRefused,
            Site::StoreBuffers => Probe::StoreBuffersRefused,
        }
    }
}
