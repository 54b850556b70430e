//! Planted bugs, which prove that the checkers detect defects, and rare events.
//!
//! Each is one line in the engine: `cx.bug(PlantedBug::NAME)` or `cx.rare(RareEvent::NAME)` returns
//! true where it takes effect. `grep -rn PlantedBug::NAME engine` finds all of its effects.

use stormglass_sim::names;
use stormglass_sim::node::Name;

names! {
    /// A defect. It is off unless a run switches it on.
    PlantedBug, "a planted bug", "planted bugs":
    /// The receiver publishes a transaction when it is pre-committed.
    VisibleBeforeComplete = "visible-before-complete",
    /// After a restore, a source skips one record.
    RestoreOneTooFar = "restore-one-too-far",
    /// Broker, store and receiver accept requests of workers from an older generation.
    ZombieAccepted = "zombie-accepted",
    /// A worker keeps running tasks that were assigned to another worker (STORM-3655).
    StaleTasksKept = "stale-tasks-kept",
    /// A restore ignores operator state and broadcast state.
    OperatorStateLost = "operator-state-lost",
    /// State is still returned after its time-to-live.
    TtlIgnored = "ttl-ignored",
    /// A heartbeat counts only if it arrives in another second than the last one (storm#8419).
    HeartbeatBySecond = "heartbeat-by-second",
    /// Acknowledgements of an older generation count for a checkpoint of a newer one.
    AcknowledgedByAnyAttempt = "acknowledged-by-any-attempt",
    /// Failed savepoints count towards the tolerated checkpoint failures.
    AnyReasonCounts = "any-reason-counts",
    /// A savepoint replaces the last checkpoint, whose files are deleted while tasks still need
    /// them (FLINK-21351).
    SavepointSubsumes = "savepoint-subsumes",
    /// Two attempts write an increment under the same name, and the older file is kept
    /// (FLINK-29095).
    FileNameReused = "file-name-reused",
    /// A checkpoint aborted by a restart releases its files after the restore that uses them
    /// (FLINK-7268).
    DiscardOutlivesRestart = "discard-outlives-restart",
    /// A restart ignores a savepoint although sinks have committed up to it (FLINK-10354).
    SavepointNotRestored = "savepoint-not-restored",
    /// A coordinator that lost leadership deletes the files of its checkpoints (FLINK-25486).
    DeposedCleansUp = "deposed-cleans-up",
    /// A checkpoint that cannot be read while the store is unreachable is given up for good
    /// (FLINK-7783).
    UnreadableForgotten = "unreadable-forgotten",
    /// The files of a checkpoint are deleted although its completion may have succeeded
    /// (FLINK-22494).
    UnknownOutcomeDeleted = "unknown-outcome-deleted",
    /// A client's retried request is applied twice.
    RetryAppliedTwice = "retry-applied-twice",
    /// A sink forgets a transaction after any answer to its commit, even an error
    /// (FLINK-23896).
    CommittableForgotten = "committable-forgotten",
    /// A sink fails when a checkpoint completes and there is nothing to commit (FLINK-10377).
    NotifyPrecondition = "notify-precondition",
    /// A sink drops its transaction when the checkpoint is aborted.
    AbortedWithCheckpoint = "aborted-with-checkpoint",
    /// A sink can still write to a transaction that has expired (KAFKA-6119).
    ExpiredUnfenced = "expired-unfenced",
    /// A sink acknowledges a checkpoint before the receiver has confirmed its earlier records.
    FlushNotAwaited = "flush-not-awaited",
    /// A query client does not check that the worker that answers still owns the key.
    QueryUnconfirmed = "query-unconfirmed",
    /// A task restores files from its local disk without checking that they belong to the
    /// checkpoint (KAFKA-7192).
    LocalStateUnchecked = "local-state-unchecked",
    /// The tasks of a component use the same directory on the local disk, and overwrite each
    /// other's state (FLINK-12296).
    LocalPathShared = "local-path-shared",
    /// Each tick of an executor advances the message timeouts once per source task, so that
    /// they expire too early (STORM-3693).
    TickPerTask = "tick-per-task",
    /// A stateful bolt acks its inputs when they are prepared, not when they are committed.
    AckOnPrepare = "ack-on-prepare",
    /// A rollback keeps prepared state.
    RollbackKeepsPrepared = "rollback-keeps-prepared",
    /// Records that wait for a retry count as pending, so that the limit on pending records
    /// blocks them (STORM-2343).
    CapBlocksRetries = "cap-blocks-retries",
    /// An unaligned checkpoint leaves out the tuples that its barrier overtook.
    InFlightNotPersisted = "in-flight-not-persisted",
    /// After a restore, tuples that were in flight are executed after newer ones.
    InFlightBehind = "in-flight-behind",
    /// A late barrier of an aborted checkpoint ends the recording of in-flight data for the
    /// next one (FLINK-20654, FLINK-20645).
    LateBarrierEndsPersisting = "late-barrier-ends-persisting",
    /// Raft: a replica votes without comparing the candidate's log with its own.
    RaftVoteUnchecked = "raft-vote-unchecked",
    /// Raft: a replica sends its vote before the vote is durable.
    RaftVoteNotSynced = "raft-vote-not-synced",
    /// Raft: a replica keeps its vote in later terms, until no candidate can win.
    RaftVoteKept = "raft-vote-kept",
    /// Raft: an append truncates the log behind it even without a conflict (hashicorp/raft
    /// 0f31a01).
    RaftTruncateAlways = "raft-truncate-always",
    /// Raft: a follower acknowledges entries before they are durable.
    RaftAckBeforeSync = "raft-ack-before-sync",
    /// Raft: a leader counts its own entries as durable before it has synced them (etcd#14370).
    RaftSelfAck = "raft-self-ack",
    /// Raft: a leader commits entries of older terms by counting replicas (figure 8 of the Raft
    /// paper).
    RaftCommitByCounting = "raft-commit-by-counting",
    /// Raft: a follower commits entries that it has not compared with its leader.
    RaftCommitUnmatched = "raft-commit-unmatched",
    /// Raft: with an even number of voters, half of them count as a quorum (hashicorp/raft
    /// 163a55f).
    RaftQuorumEven = "raft-quorum-even",
    /// Raft: a membership change takes effect only when it is committed.
    RaftMembershipLate = "raft-membership-late",
    /// Raft: membership can change during another change, or before the leader has committed in
    /// its term.
    RaftMembershipUnguarded = "raft-membership-unguarded",
    /// Raft: leadership is transferred to a replica that has not applied a membership change
    /// (etcd raft#12134, #12163).
    RaftTransferUnchecked = "raft-transfer-unchecked",
    /// Raft: a leader serves reads before it has committed in its term (etcd#7331).
    RaftReadBeforeOwnTerm = "raft-read-before-own-term",
    /// Raft: a leader serves reads without asking a quorum whether it still leads.
    RaftReadWithoutQuorum = "raft-read-without-quorum",
    /// Raft: a retried read uses the commit index of its first attempt (etcd#20418).
    RaftReadRetry = "raft-read-retry",
    /// Raft: a lease ignores the clock drift bound.
    RaftLeaseUnbounded = "raft-lease-unbounded",
    /// Raft: the number of bytes in flight is not reset with the number of messages (etcd raft
    /// e419ba5).
    RaftInflightLeak = "raft-inflight-leak",
    /// Raft: compaction of the log loses the current term and vote (redisraft 46a6ad0).
    RaftVoteLostOnCompaction = "raft-vote-lost-on-compaction",
    /// A source does not check the offsets of the records that it receives.
    FetchedOffsetUnchecked = "fetched-offset-unchecked",
    /// A source whose next record was deleted silently continues with the earliest one left
    /// (Kafka's `auto.offset.reset=earliest`).
    OffsetResetSilent = "offset-reset-silent",
    /// The broker appends a record again when its producer retries (Kafka with
    /// `enable.idempotence=false`).
    PublishedTwice = "published-twice",
    /// A sink ignores back-pressure from the receiver.
    SinkWindowIgnored = "sink-window-ignored",
    /// A restart takes the retained checkpoint whose number comes last as text, so that 9 comes
    /// after 10 (FLINK-6284).
    RestoredByName = "restored-by-name",
    /// A savepoint that the job was to end with fails, and the job continues although its sources
    /// have stopped (FLINK-12858).
    StopFailureIgnored = "stop-failure-ignored",
    /// A job restarts for workers that have joined although no task would move to them, again and
    /// again (FLINK-40379).
    SpreadInVain = "spread-in-vain",
    /// A worker that falls silent before its first heartbeat is never suspected (STORM-1879).
    SilentFromStart = "silent-from-start",
    /// A worker that still reads its state when the deploy timeout is over is taken for dead
    /// (apache/kafka#2770).
    RestoreTimesOut = "restore-times-out",
    /// A new generation restores its tasks when the first service refuses older generations, not
    /// when all do (pravega#2052).
    RestoreBeforeFence = "restore-before-fence",
    /// The files of a subsumed checkpoint are deleted although increments of a concurrent
    /// checkpoint build on them (FLINK-29913).
    PendingBaseDeleted = "pending-base-deleted",
    /// A file gets no new copy when one of its replicas is found damaged (HDFS-17798).
    DamagedReplicaCounts = "damaged-replica-counts",
    /// Credits for a worker wait together with a batch that itself waits for credit (FLINK-16641).
    CreditsHeldBack = "credits-held-back",
    /// A small message overtakes larger ones that wait for room in the connection's buffer
    /// (STORM-996).
    BacklogOvertaken = "backlog-overtaken",
    /// A source is not notified that back-pressure is over, and stops for good (STORM-1949).
    SourceLeftThrottled = "source-left-throttled",
    /// A barrier that overtakes data leaves the batch that is being filled behind: its tuples are
    /// neither before the barrier nor in the checkpoint (Flink finishes its buffers for that).
    OpenBatchLeftBehind = "open-batch-left-behind",
    /// An increment holds what has changed since the last cut, even if that checkpoint failed
    /// (an aborted checkpoint of Flink's changelog, FLINK-30863).
    IncrementAfterFailure = "increment-after-failure",
    /// A worker that has lost a peer tells a new coordinator that its tasks run, and is left alone
    /// (as a TaskManager whose report a new JobManager believes).
    BrokenJobAdopted = "broken-job-adopted",
    /// A worker follows a coordinator of an older term that does not know yet that it was deposed
    /// (as an HDFS DataNode that still obeys the old NameNode).
    DeposedLeaderFollowed = "deposed-leader-followed",
    /// A supervisor that has left the cluster still counts as a place for tasks (SPARK-32653).
    DepartedStillUsed = "departed-still-used",
    /// A source goes back to a record that failed, and reads what comes after it again, too
    /// (storm-contrib#36).
    NextReadAgain = "next-read-again",
    /// A source with acking commits the offsets of what it has read, not of what is acked (Kafka's
    /// `enable.auto.commit`).
    OffsetsAheadOfAcks = "offsets-ahead-of-acks",
    /// After a change of parallelism, a source drops the partitions that other tasks had read
    /// (FLINK-6006).
    RestoredPartitionsLost = "restored-partitions-lost",
    /// A restored sink commits only the newest of several pre-committed transactions
    /// (FLINK-29627).
    NewestTransactionRecovered = "newest-transaction-recovered",
    /// A sink whose transaction has timed out ignores that it is fenced, and writes on
    /// (FLINK-8086).
    FencedSinkContinues = "fenced-sink-continues",
    /// A service drops an answer that does not fit into the connection's buffer (pulsar#24926).
    AnswerDropped = "answer-dropped",
    /// The receiver loses pre-committed transactions when it compacts its log (redpanda#5163).
    PreCommitsCompacted = "pre-commits-compacted",
    /// A store acknowledges a file before its name is durable (braft#254).
    FileNameNotSynced = "file-name-not-synced",
    /// A store that loses the next store of a pipeline reports the file as durable there, too.
    PipelineFailureHidden = "pipeline-failure-hidden",
    /// A store does not release the memory of writes that were given up (HDFS-16633).
    StoreMemoryLeak = "store-memory-leak",
    /// A supervisor gives a slot up if the port is still in use when it starts a worker there
    /// (STORM-255).
    SlotLeftEmpty = "slot-left-empty",
    /// After a rollback, a stateful bolt ignores steps of the transaction before (Storm's
    /// `BaseStatefulBoltExecutor` lowers `lastTxid` for that).
    RollbackKeepsTxid = "rollback-keeps-txid",
    /// A query client takes a late answer to an earlier question for the awaited one
    /// (ARTEMIS-4936).
    LateAnswerTaken = "late-answer-taken",
    /// A load-aware grouping takes the tasks of its own worker for idle, however loaded they are
    /// (STORM-3602).
    LocalLoadIgnored = "local-load-ignored",
    /// Raft: a follower that receives a snapshot drops all entries, even those behind it that it
    /// has acknowledged (camunda#6092).
    RaftSnapshotDropsTail = "raft-snapshot-drops-tail",
    /// Raft: a leader serves reads by its lease while it hands leadership over (tikv#1593).
    RaftLeaseOutlivesTransfer = "raft-lease-outlives-transfer",
    /// Raft: a leader that could not hand leadership over never accepts proposals again
    /// (hashicorp/raft#696).
    RaftTransferNeverEnds = "raft-transfer-never-ends",
    /// A task with several inputs takes the watermark of the fastest one.
    WatermarkOfFastest = "watermark-of-fastest",
    /// An input that is idle holds event time back.
    IdleHoldsBack = "idle-holds-back",
    /// After a restore, event time begins anew, and windows that were closed open again (as in
    /// Flink, where a watermark is no part of a checkpoint).
    WatermarkForgotten = "watermark-forgotten",
    /// A task passes a watermark on before the timers up to it have been called: what they emit is
    /// late for the tasks behind.
    WatermarkOvertakesResults = "watermark-overtakes-results",
    /// A timer is called when event time has passed it, not when it has reached it.
    TimerTooLate = "timer-too-late",
    /// The timers in restored state are never called.
    TimersNotRestored = "timers-not-restored",
    /// A timer that was deleted is called.
    DeletedTimerKept = "deleted-timer-kept",
    /// A timer that was called stays in the state, and is called again after a restore.
    CalledTimerKept = "called-timer-kept",
    /// A bolt sees a new watermark only with the next batch, and counts what is late.
    StaleWatermarkSeen = "stale-watermark-seen",
    /// After a restore, a source has forgotten how far event time had come in its partitions.
    SourceTimeForgotten = "source-time-forgotten",
    /// A source makes watermarks as if records came in the order of their times.
    DisorderIgnored = "disorder-ignored",
    /// A source does not say that its input has ended: the last windows stay open.
    EndOfInputMissed = "end-of-input-missed",
    /// A leading broker counts records as committed that only it has.
    CommittedByLeaderAlone = "committed-by-leader-alone",
    /// A broker takes a partition over although it is not in sync.
    UncleanElection = "unclean-election",
    /// A source that promises at most once commits its position after it has emitted the records.
    EmittedBeforeCommit = "emitted-before-commit",
    /// A source that continues in a new generation forgets which of its records are under way.
    PendingForgotten = "pending-forgotten",
    /// A new leader begins anew to count the job's failures (as a new JobManager of Flink does).
    FailuresForgotten = "failures-forgotten",
    /// A failed job restarts without waiting for the delay of its restart strategy.
    RestartedAtOnce = "restarted-at-once",
    /// A source that has lost the broker still waits for its answer, and never asks again
    /// (KAFKA-8950).
    FetchAwaitedForever = "fetch-awaited-forever",
    /// A task is not notified of input that arrived while it waited for barriers (FLINK-23223).
    InputUnnoticed = "input-unnoticed",
    /// A store that verifies a replica looks only whether it is there.
    RotOverlooked = "rot-overlooked",
    /// Lost replicas are replaced for files of retained checkpoints, not for those of savepoints
    /// (xtreemfs#228 leaves out some files, too).
    SavepointsNotMended = "savepoints-not-mended",
    /// With changelogs: a task begins to work before its last key group is restored.
    RestoreCutShort = "restore-cut-short",
    /// A task that continues counts the batches as consumed that it has only received.
    PrefetchedConsumed = "prefetched-consumed",
    /// A transaction commits the state of a task, but not how far it has come with its input.
    PositionBehindState = "position-behind-state",
    /// With active replication: what a copy of a source has read counts, though another copy was
    /// first.
    CopyCountsToo = "copy-counts-too",
    /// Sources that are to rebuild state begin at their committed positions.
    WindowNotReplayed = "window-not-replayed",
    /// A record that rebuilds state is not read again if it fails, because it lies below the
    /// committed position (STORM-3301 skips such records, too).
    CommittedNotRetried = "committed-not-retried",
    /// With micro-batches, the files of the last checkpoint are deleted when the next batch begins,
    /// not when it is complete (SPARK-6222).
    CleanedBeforeBatch = "cleaned-before-batch",
    /// An acker gets no ticks, and never forgets a tree that stays incomplete (STORM-2786).
    AckerWithoutTicks = "acker-without-ticks",
    /// A source reads on although the limit on pending records is reached.
    PendingUnlimited = "pending-unlimited",
    /// A source that promises at most once starts with the last committed record, not behind it (a
    /// Kafka consumer that commits the offset of the last record).
    CommitOffByOne = "commit-off-by-one",
    /// A rollback of a stateful bolt acks the inputs that it undoes.
    RollbackAcksInputs = "rollback-acks-inputs",
    /// A transaction of stateful bolts is committed when the first of them has prepared it.
    PreparedByOne = "prepared-by-one",
    /// The restart strategy `failure-rate` counts failures that are older than its interval.
    FailuresNeverExpire = "failures-never-expire",
    /// A tuple that a bolt has failed is acked.
    FailTakenForAck = "fail-taken-for-ack",
    /// A tuple that is emitted later than its anchor was executed is not part of the anchor's tree.
    LateAnchorIgnored = "late-anchor-ignored",
    /// The tuples of a bolt that acks by itself are acked when `execute` returns.
    AckedOnReturn = "acked-on-return",
    /// With micro-batches: a batch that comes again has a new transaction id.
    BatchRenumbered = "batch-renumbered",
    /// A restored transactional spout does not know where its batch ends.
    BatchEndForgotten = "batch-end-forgotten",
    /// With changelogs on the machine's disk: what is not durable yet is written there, too.
    UncommittedKept = "uncommitted-kept",
    /// A join by interval does not note that a tuple has found a partner, and gives it out alone,
    /// too.
    PartnerNotNoted = "partner-not-noted",
    /// A join by interval drops a tuple when the watermark reaches it, not its last partner.
    PartnerDroppedEarly = "partner-dropped-early",
    /// A join with the version of a row at a time takes the newest one.
    NewestVersionJoined = "newest-version-joined",
    /// Events go through a pattern in the order of their arrival.
    PatternByArrival = "pattern-by-arrival",
    /// A partial match is ended by the watermark alone, and takes events that come after its time.
    PatternOutlivesItsTime = "pattern-outlives-its-time",
    /// A queue takes the acknowledgement of one record for those of all that its reader received
    /// before (AMQP's `multiple`).
    AcknowledgedUpTo = "acknowledged-up-to",
    /// A queue forgets what a reader held whose connection ends (AMQP's `no-ack`).
    HeldRecordsDropped = "held-records-dropped",
    /// A record that is returned to a classic queue waits behind all others.
    ReturnedBehindOthers = "returned-behind-others",
    /// A queue broker that was restarted delivers records again whose acknowledgement is durable.
    AcknowledgementForgotten = "acknowledgement-forgotten",
    /// A group of SQL keeps rows that are taken back.
    RetractionIgnored = "retraction-ignored",
    /// An outer join of SQL does not take back the row without a partner when one comes.
    LonelyRowKept = "lonely-row-kept",
    /// A ranking of SQL keeps only the rows that it gives out: none follows when one is taken back.
    RankForgetsOthers = "rank-forgets-others",
    /// SQL gives out the row of a key that arrived first, not the one with the earliest time.
    FirstRowByArrival = "first-row-by-arrival",
    /// A node of a table answers when replicas and hints together are as many as are needed
    /// (Cassandra's level `ANY`).
    HintCounts = "hint-counts",
    /// A hint is delivered with the time of its delivery.
    HintStampedAnew = "hint-stamped-anew",
    /// A look-up takes the first replica's answer, though it waits for a quorum.
    FirstAnswerCounts = "first-answer-counts",
    /// A look-up does not repair the replicas that lack what it has found.
    ReadRepairSkipped = "read-repair-skipped",
    /// A replica takes the write that arrives last for the last one.
    LastToArriveWins = "last-to-arrive-wins",
    /// A task takes a file for durable when an object store has all its parts, and does not
    /// complete the upload.
    UploadNotCompleted = "upload-not-completed",
    /// A task forgets a request that an object store refused because there were too many.
    RefusedRequestForgotten = "refused-request-forgotten",
    /// An object store keeps the parts of uploads that were abandoned.
    AbandonedUploadKept = "abandoned-upload-kept",
    /// A name node lets a writer append whose lease is over.
    LeaseUnchecked = "lease-unchecked",
    /// A name node tells readers of blocks that it would forget in a crash.
    UnflushedRead = "unflushed-read",
    /// With remote state: a task continues to read rows from the files that it has read first,
    /// though newer ones have other versions.
    OutdatedRowsRead = "outdated-rows-read",
    /// With remote state: a batch whose rows are here overtakes one of its channel that waits.
    WaitingBatchOvertaken = "waiting-batch-overtaken",
    /// With remote state: when there are too many rows in memory, some are dropped that no
    /// checkpoint has.
    ChangedRowsDropped = "changed-rows-dropped",
    /// A topology that was deactivated reads again after a restart.
    DeactivationForgotten = "deactivation-forgotten",
    /// To end the workers of a killed topology, its supervisor ends all processes of the machine.
    OtherWorkersKilled = "other-workers-killed",
    /// The changes of a transaction that is undone can be read.
    UndoneChangesRead = "undone-changes-read",
    /// An update that changes the key of a row does not tell the old one.
    OldKeyMissing = "old-key-missing",
    /// Changes can be read before their commit is durable.
    ReadBeforeCommit = "read-before-commit",
    /// A replica that has lost its disk answers before it has the rows of the others.
    EmptyReplicaAnswers = "empty-replica-answers",
    /// After a restart, a worker encrypts with nonces of its first life ("KRACK", CVE-2017-13077,
    /// makes wireless stations use theirs again).
    NoncesStartAgain = "nonces-start-again",
    /// A worker drops a damaged message, and reads on over the same connection.
    DamagedFrameSkipped = "damaged-frame-skipped",
    /// A worker takes a message that it has received before.
    ReplayedFrameTaken = "replayed-frame-taken",
    /// A name node tells a writer that a file is renamed before that is durable.
    RenameNotSynced = "rename-not-synced",
    /// A queue confirms what a sink has published before that is durable.
    ConfirmedBeforeDurable = "confirmed-before-durable",
    /// A sink that has lost the connection to a queue takes all that it had published for confirmed
    /// (ruby-amqp/bunny#406).
    UnconfirmedForgotten = "unconfirmed-forgotten",
    /// A queue that removes duplicates has forgotten after a restart which messages it has
    /// (Artemis' `persist-id-cache=false`).
    MessageIdsForgotten = "message-ids-forgotten",
    /// Compaction of a topic removes the newest record of a key, too.
    NewestRecordCompacted = "newest-record-compacted",
    /// A view of an upsert stream keeps rows that are gone.
    TombstoneIgnored = "tombstone-ignored",
    /// The events of a snapshot are applied again after it.
    EventsAppliedTwice = "events-applied-twice",
    /// A task that reads state of another component takes the answer of an owner of an older
    /// generation.
    OldOwnerAnswers = "old-owner-answers",
    /// A task executes what others write to its state even if the channel waits for a barrier.
    WritesPassBarriers = "writes-pass-barriers",
    /// A node of a table adds to what is durable of a counter, though more is being written.
    CounterUnlocked = "counter-unlocked",
    /// A conditional write takes the first value that a replica has accepted for the last one.
    FirstBallotCounts = "first-ballot-counts",
    /// The rows of a batch are sent to the nodes of a table one by one.
    BatchInParts = "batch-in-parts",
    /// A database forgets prepared transactions in a crash (MySQL bug 12161).
    PreparedForgotten = "prepared-forgotten",
    /// A database that starts again commits what is prepared ("heuristic decision" of XA).
    PreparedCommittedAtStart = "prepared-committed-at-start",
    /// Look-ups in a database are answered by a standby, which applies each commit when the next
    /// one comes.
    StandbyAnswers = "standby-answers",
    /// A database leaves a row as it is when a sink writes another one with its key (`ON CONFLICT
    /// DO NOTHING`).
    ConflictIgnored = "conflict-ignored",
}

names! {
    /// A legal path that is seldom taken. It is off unless a run switches it on; a correct engine
    /// holds however often it happens.
    RareEvent, "a rare event", "rare events":
    /// A broker answers a fetch with one record per partition.
    FetchShort = "fetch-short",
    /// A task sends a batch before it is full or its flush interval is over.
    BatchLeavesEarly = "batch-leaves-early",
    /// A worker skips a heartbeat.
    HeartbeatSkipped = "heartbeat-skipped",
    /// A task declines a checkpoint.
    PartDeclined = "part-declined",
    /// A task does not find its state on the local disk.
    LocalStateForgotten = "local-state-forgotten",
    /// A store fails to read a file, but can read it later.
    ReadRefused = "read-refused",
    /// The receiver is too busy to commit.
    CommitBusy = "commit-busy",
    /// A checkpoint gets a tenth of its timeout.
    CheckpointHurried = "checkpoint-hurried",
    /// The workers are notified twice that a checkpoint is complete.
    NoticeTwice = "notice-twice",
    /// A leader transfers leadership when a checkpoint completes.
    LeadershipPassedOn = "leadership-passed-on",
    /// A coordinator compacts its log although it is short.
    LogCompactedEarly = "log-compacted-early",
}

impl RareEvent {
    /// Returns the probability per opportunity, in millionths.
    pub const fn probability_ppm(self) -> u32 {
        match self {
            RareEvent::FetchShort | RareEvent::HeartbeatSkipped => 250_000,
            RareEvent::LocalStateForgotten
            | RareEvent::CommitBusy
            | RareEvent::NoticeTwice
            | RareEvent::ReadRefused => 200_000,
            RareEvent::BatchLeavesEarly
            | RareEvent::CheckpointHurried
            | RareEvent::LeadershipPassedOn => 100_000,
            RareEvent::LogCompactedEarly => 50_000,
            RareEvent::PartDeclined => 5_000,
        }
    }
}

/// Set of the planted bugs that are switched on, for code without a context, such as Raft.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct BugSwitches {
    /// One bit per planted bug.
    bugs: [u128; 2],
    /// Whether the sites of planted bugs are reported even if the bug is off.
    reports_all: bool,
}

const _: () = assert!(PlantedBug::ALL.len() <= 256, "one bit each");

impl BugSwitches {
    /// No planted bug.
    pub const NONE: BugSwitches = BugSwitches { bugs: [0; 2], reports_all: false };

    /// Returns the set of planted bugs for which `is_on` returns true.
    pub fn from_fn(mut is_on: impl FnMut(PlantedBug) -> bool) -> Self {
        let mut switches = BugSwitches::NONE;
        for bug in PlantedBug::ALL.iter().filter(|bug| is_on(**bug)) {
            switches.bugs[bug.index() / 128] |= 1 << (bug.index() % 128);
        }
        switches
    }
    /// Sets whether the sites of planted bugs are reported even if the bug is off.
    #[must_use]
    pub fn with_reports_all(self, watched: bool) -> Self {
        BugSwitches { reports_all: watched, ..self }
    }
    /// Whether a planted bug is on.
    #[must_use]
    pub fn has(self, bug: PlantedBug) -> bool {
        self.bugs[bug.index() / 128] >> (bug.index() % 128) & 1 == 1
    }
    /// Whether reaching the site of this planted bug is reported.
    #[must_use]
    pub fn reports(self, bug: PlantedBug) -> bool {
        self.reports_all || self.has(bug)
    }
    /// Whether any planted bug is on.
    #[must_use]
    pub fn any(self) -> bool {
        self.bugs != [0; 2]
    }
}
