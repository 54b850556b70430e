//! Names of rare situations and of allocation sites, as used in code and in reports.

use stormglass_sim::names;

names! {
    /// Rare situations of a correct run. A campaign counts in how many seeds each occurred.
    Probe, "a rare situation", "rare situations":
    /// A barrier arrived while its task still aligned an older checkpoint.
    BarrierOvertook = "barrier-overtook",
    /// A batch waited for the alignment of its channel.
    AlignmentBlocked = "alignment-blocked",
    /// A channel ran out of credits.
    CreditExhausted = "credit-exhausted",
    /// A task of an older generation acknowledged a checkpoint.
    LateAcknowledgement = "late-acknowledgement",
    /// A newer generation started before a proposed checkpoint completion was applied.
    CompletionOvertaken = "completion-overtaken",
    /// A service refused a request of an older generation.
    ZombieRefused = "zombie-refused",
    /// A worker exited because its generation was obsolete.
    ZombieExit = "zombie-exit",
    /// A restore committed a transaction whose completion notice had been lost.
    CommitRecovered = "commit-recovered",
    /// A restore aborted transactions of an older generation.
    TransactionsAborted = "transactions-aborted",
    /// A worker failed while a generation was being deployed.
    FailedWhileDeploying = "failed-while-deploying",
    /// A new leader took over a running generation without a restart.
    GenerationAdopted = "generation-adopted",
    /// A checkpoint timed out.
    CheckpointExpired = "checkpoint-expired",
    /// A checkpoint completed while an older one was in progress.
    CheckpointSubsumed = "checkpoint-subsumed",
    /// A task declined a checkpoint.
    CheckpointDeclined = "checkpoint-declined",
    /// A barrier of an aborted checkpoint arrived.
    AbortedBarrier = "aborted-barrier",
    /// More checkpoints failed than the job tolerates, so it restarted.
    FailuresNotTolerated = "failures-not-tolerated",
    /// A generation was restored from a savepoint.
    SavepointRestored = "savepoint-restored",
    /// A worker was restarted on the same machine with the same tasks.
    RestartedInPlace = "restarted-in-place",
    /// A coordinator found an incomplete entry at the end of its log.
    LogTorn = "log-torn",
    /// A coordinator or the receiver found its log corrupt, and stays down.
    LogRotten = "log-rotten",
    /// The job restarted because its workers or its requested parallelism had changed.
    Rebalanced = "rebalanced",
    /// The job restarted because some workers had much more load than others.
    LoadMoved = "load-moved",
    /// The job restarted because a worker was back that it could use.
    Spread = "spread",
    /// A task restored its state from the local disk.
    LocalStateTaken = "local-state-taken",
    /// The state on the local disk belonged to another checkpoint.
    LocalStateRefused = "local-state-refused",
    /// A task's snapshot was too large for the coordinators' memory.
    MemoryRefused = "memory-refused",
    /// A state backend on the local disk failed, so its task restarted.
    LocalStoreFailed = "local-store-failed",
    /// A checkpoint reused files of earlier ones.
    IncrementTaken = "increment-taken",
    /// A barrier overtook data.
    BarrierOvertookData = "barrier-overtook-data",
    /// An alignment took too long, and the checkpoint continued unaligned.
    AlignmentTimedOut = "alignment-timed-out",
    /// A checkpoint contains data that was in flight.
    InFlightPersisted = "in-flight-persisted",
    /// A restore put in-flight data back on its channel.
    InFlightRestored = "in-flight-restored",
    /// A barrier arrived before restored in-flight data had been executed.
    BarrierWhileRefilled = "barrier-while-refilled",
    /// A client's retried request was not applied again.
    RetryRecognised = "retry-recognised",
    /// The receiver was too busy to commit, and the sink retried.
    CommitRetried = "commit-retried",
    /// A transaction timed out at the receiver.
    TransactionExpired = "transaction-expired",
    /// The receiver compacted its log.
    LogRewritten = "log-rewritten",
    /// A worker answered a query and lost the key before its ownership was confirmed.
    QueryOvertaken = "query-overtaken",
    /// A query reached a worker that does not own the key.
    QueryNotOwned = "query-not-owned",
    /// A step of the checkpoint spout failed or timed out.
    StepFailed = "step-failed",
    /// A tuple's tree was not acked in time.
    TreeTimedOut = "tree-timed-out",
    /// A tree was acked or failed after it had timed out.
    LateTree = "late-tree",
    /// A transaction of stateful bolts was rolled back.
    RolledBack = "rolled-back",
    /// A store lacked a file, or its copy was corrupt.
    ReplicaFlawed = "replica-flawed",
    /// A lost replica of a file was replaced.
    FileCopied = "file-copied",
    /// A task could not allocate memory for its state, and its worker exited.
    TaskStateRefused = "task-state-refused",
    /// A task could not allocate memory for a snapshot, and declined the checkpoint.
    SnapshotRefused = "snapshot-refused",
    /// A task could not allocate memory for blocked input, and aborted the checkpoint.
    InputBuffersRefused = "input-buffers-refused",
    /// A task could not allocate memory for in-flight data, and declined the checkpoint.
    InFlightRefused = "in-flight-refused",
    /// A source could not allocate memory for records, and waited before it retried.
    FetchRefused = "fetch-refused",
    /// A store could not allocate memory for a packet, and dropped the file.
    StoreBuffersRefused = "store-buffers-refused",
    /// A worker exceeded its memory limit.
    WorkerOutOfMemory = "worker-out-of-memory",
    /// The broker recognised a repeated record by its sequence number.
    RepeatRecognised = "repeat-recognised",
    /// A source requested records that the broker had already deleted.
    InputTrimmed = "input-trimmed",
    /// The broker answered with older records than requested.
    FetchRewound = "fetch-rewound",
    /// A source skipped records that it had already read.
    OldRecordsSkipped = "old-records-skipped",
    /// A sink waited for the receiver.
    SinkStalled = "sink-stalled",
    /// Another broker became the leader of a partition.
    PartitionTakenOver = "partition-taken-over",
    /// A replica of a partition fell behind, and no longer counted as in sync.
    ReplicaOutOfSync = "replica-out-of-sync",
    /// A batch waited until the rows of its keys had come from the stores.
    RowsAwaited = "rows-awaited",
    /// A task read all files of its remote state to write them anew.
    FilesMerged = "files-merged",
    /// A sink published messages again that a queue had not confirmed.
    PublishedAgain = "published-again",
    /// A store removed a block of a deleted file.
    BlockFreed = "block-freed",
}

names! {
    /// Places that allocate memory, where a fault can make the allocation fail.
    Site, "a use of memory", "uses of memory":
    /// State of a task, as of its latest snapshot.
    TaskState = "task-state",
    /// Snapshot of a task, until it is durable.
    Snapshot = "snapshot",
    /// Input of channels that wait for a barrier.
    InputBuffers = "input-buffers",
    /// Data that a barrier overtook, until it is part of a snapshot.
    InFlight = "in-flight",
    /// Records that a source requests.
    Fetch = "fetch",
    /// Packets that a store has not written to its disk yet.
    StoreBuffers = "store-buffers",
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
