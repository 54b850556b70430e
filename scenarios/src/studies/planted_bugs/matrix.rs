//! The table of planted bugs: source, description, and the invariants that must catch each.
//!
//! A source is an issue or commit of a system that had the bug, or the section of Ongaro's
//! dissertation (Raft) whose rule it breaks.

use stormglass_engine::planted::PlantedBug;

use super::{Bug, BugSite, ExpectedCheck};
use crate::checkers::finding::Invariant;

/// Declares an engine bug: name, variant and source; description; the scenario and settings that
/// reach it; the invariant that breaks first there, then those that may in other runs; and
/// optionally why no checker can catch it.
macro_rules! bug {
    ($name:literal $bug:ident, $source:literal: $story:literal
     in $scenario:literal $(with $settings:expr,)? breaks $($invariant:ident)|+
     $(, harmless: $why:literal)?) => {
        Bug {
            name: $name,
            source: $source,
            description: $story,
            site: BugSite::Bug(PlantedBug::$bug),
            scenario: $scenario,
            checker: ExpectedCheck::Invariants(&[$(Invariant::$invariant),+]),
            $(settings: $settings,)?
            ..DEFAULTS
        }$(.harmless($why))?
    };
}

impl Bug {
    const fn harmless(self, why: &'static str) -> Bug {
        Bug { harmless: Some(why), ..self }
    }
}

/// Default values for the rows of the table.
const DEFAULTS: Bug = Bug {
    name: "",
    source: "",
    description: "",
    site: BugSite::Nothing,
    scenario: "",
    settings: &[],
    checker: ExpectedCheck::CheckFork,
    harmless: None,
};

/// Checkpoints share files, and only one is retained.
const INCREMENTAL: &[&str] = &[
    "state.backend=file",
    "state.incremental=true",
    "checkpoint.retained=1",
    "input.words.vocabulary=2000",
];

/// State is rebuilt from the input.
const REPLAY: &[&str] = &["draw=[]", "guarantee=at-least-once", "recovery=replay"];
/// Disables the scenario's random choices, which leaves a quorum of three nodes.
const QUORUM_TABLE: &[&str] = &["draw=[]"];
/// A distributed table that bolts only read.
const READ_ONLY: &[&str] = &["topology.settings.updates=false"];
/// A bolt uses counters, conditional writes and batches of a distributed table.
const UPDATES: &[&str] = &["draw=[]", "topology.settings.updates=true"];
/// A bolt accesses the state of another component, whose worker is paused until it has been
/// replaced.
const FOREIGN_STATE: &[&str] = &[
    "draw=[]",
    "topology={ name='word-initials' }",
    "network.latency=10ms",
    "fault=[{ at='20%..70%', pause={ who='worker-of:count', for='7s..12s' } }]",
];
/// A topology looks up what it has published to a database.
const LOOK_UPS: &[&str] =
    &["draw=[]", "guarantee=at-least-once", "recovery=acking", "topology.settings.look-ups=true"];
/// A topology publishes to a database in transactions.
const PREPARED: &[&str] = &[
    "draw=[]",
    "input.medium=database",
    "topology.sinks={ orders = 'transactional', statuses = 'transactional' }",
];
/// Records are read in micro-batches.
const BATCHES: &[&str] = &["draw=[]", "recovery=micro-batches"];
/// Offsets are committed before their records are emitted.
const AT_MOST_ONCE: &[&str] = &["draw=[]", "guarantee=at-most-once", "recovery=acking"];
/// Restart strategy that allows many failures in total, but few in quick succession.
const FAILURE_RATE: &str = "restart-strategy.failure-rate={max-failures-per-interval=3, \
                            failure-rate-interval=\"3s\"}";

pub(super) const ROWS: &[Bug] = &[
    bug!("visible-before-complete" VisibleBeforeComplete,
        "a two-phase commit without its second phase":
        "the receiver publishes a transaction when it is pre-committed"
        in "flight-delays" breaks VisibleOnlyWhenComplete),
    bug!("restore-one-too-far" RestoreOneTooFar, "an off-by-one error":
        "after a restore, a source skips one record"
        in "flight-delays" breaks LegalOrder | NoLoss),
    bug!("local-state-unchecked" LocalStateUnchecked, "KAFKA-7192":
        "a task restores files from its local disk without checking that they belong to the \
         checkpoint"
        in "power" with &["state.backend=log"], breaks StateEqualsOracle),
    bug!("local-path-shared" LocalPathShared, "FLINK-12296":
        "the tasks of a component use the same directory on the local disk, and overwrite each \
         other's state"
        in "power" breaks StateEqualsOracle),
    bug!("zombie-accepted" ZombieAccepted, "missing fencing":
        "broker, store and receiver accept requests of workers from an older generation"
        in "flight-delays" breaks Fencing),
    Bug {
        name: "shared-counter",
        source: "a user's mistake",
        description: "a bolt shares a counter between clones, so copies of a run affect each other",
        site: BugSite::Topology("shared-counter"),
        scenario: "word-count",
        ..DEFAULTS
    },
    bug!("in-flight-not-persisted" InFlightNotPersisted,
        "an unaligned checkpoint without its channels":
        "an unaligned checkpoint leaves out the tuples that its barrier overtook"
        in "overtaken" breaks ConsistentCut),
    bug!("in-flight-behind" InFlightBehind, "a restore that does not wait for its channels":
        "after a restore, tuples that were in flight are executed after newer ones"
        in "overtaken" breaks LegalOrder),
    bug!("late-barrier-ends-persisting" LateBarrierEndsPersisting, "FLINK-20654, FLINK-20645":
        "a late barrier of an aborted checkpoint ends the recording of in-flight data for the next \
         one"
        in "overtaken" breaks ConsistentCut),
    bug!("stale-tasks-kept" StaleTasksKept, "STORM-3655":
        "a worker keeps running tasks that were assigned to another worker"
        in "owners" breaks SingleOwner),
    bug!("unreadable-forgotten" UnreadableForgotten, "FLINK-7783":
        "a checkpoint that cannot be read while the store is unreachable is given up for good"
        in "unreadable" breaks RestoreLatest),
    bug!("unknown-outcome-deleted" UnknownOutcomeDeleted, "FLINK-22494":
        "the files of a checkpoint are deleted although its completion may have succeeded"
        in "unknown" breaks DurableFiles | RestoreLatest),
    bug!("operator-state-lost" OperatorStateLost, "an operator that restores only keyed state":
        "a restore ignores operator state and broadcast state"
        in "states" breaks StateEqualsOracle | LegalOrder | ConsistentCut),
    bug!("ttl-ignored" TtlIgnored, "a time-to-live that only the cleanup checks":
        "state is still returned after its time-to-live"
        in "states" breaks StateEqualsOracle),
    bug!("heartbeat-by-second" HeartbeatBySecond, "storm#8419":
        "a heartbeat counts only if it arrives in another second than the last one"
        in "owners" breaks FairSuspicion),
    bug!("acknowledged-by-any-attempt" AcknowledgedByAnyAttempt,
        "an acknowledgement without its attempt":
        "acknowledgements of an older generation count for a checkpoint of a newer one"
        in "acks" breaks Fencing | ConsistentCut),
    bug!("any-reason-counts" AnyReasonCounts, "Flink's CheckpointFailureManager":
        "failed savepoints count towards the tolerated checkpoint failures"
        in "savepoints" breaks Tolerance),
    bug!("savepoint-subsumes" SavepointSubsumes, "FLINK-21351":
        "a savepoint replaces the last checkpoint, whose files are deleted while tasks still need \
         them"
        in "savepoints" with INCREMENTAL, breaks DurableFiles | Progress | RestoreLatest),
    bug!("file-name-reused" FileNameReused, "FLINK-29095":
        "two attempts write an increment under the same name, and the older file is kept"
        in "increments" with &["cluster.workers=4"], breaks StateEqualsOracle | RestoreLatest),
    bug!("discard-outlives-restart" DiscardOutlivesRestart, "FLINK-7268":
        "a checkpoint aborted by a restart releases its files after the restore that uses them"
        in "increments" breaks RestoreLatest | Progress | DurableFiles),
    bug!("savepoint-not-restored" SavepointNotRestored, "FLINK-10354":
        "a restart ignores a savepoint although sinks have committed up to it"
        in "savepoints" breaks VisibleOnlyWhenComplete | RestoreLatest | ConsistentCut),
    bug!("deposed-cleans-up" DeposedCleansUp, "FLINK-25486":
        "a coordinator that lost leadership deletes the files of its checkpoints"
        in "deposed" breaks RestoreLatest | Progress | DurableFiles),
    bug!("query-unconfirmed" QueryUnconfirmed, "a cached owner":
        "a query client does not check that the worker that answers still owns the key"
        in "queries" breaks CurrentAnswers),
    bug!("retry-applied-twice" RetryAppliedTwice, "dissertation 6.3":
        "a client's retried request is applied twice"
        in "retries" breaks Linearizable),
    bug!("committable-forgotten" CommittableForgotten, "FLINK-23896":
        "a sink forgets a transaction after any answer to its commit, even an error"
        in "handover" breaks Progress | NoLoss),
    bug!("notify-precondition" NotifyPrecondition, "FLINK-10377":
        "a sink fails when a checkpoint completes and there is nothing to commit"
        in "handover" breaks Progress),
    bug!("aborted-with-checkpoint" AbortedWithCheckpoint,
        "TwoPhaseCommitSinkFunction: an aborted checkpoint must not abort the transaction":
        "a sink drops its transaction when the checkpoint is aborted"
        in "handover" breaks Progress | NoLoss),
    bug!("expired-unfenced" ExpiredUnfenced, "KAFKA-6119":
        "a sink can still write to a transaction that has expired"
        in "paused-writer" breaks Progress | NoLoss | OutputEqualsOracle),
    bug!("flush-not-awaited" FlushNotAwaited, "FlinkKafkaProducer: setFlushOnCheckpoint(false)":
        "a sink acknowledges a checkpoint before the receiver has confirmed its earlier records"
        in "handover" with &["topology.sinks.publish=plain", "guarantee=at-least-once"],
        breaks NoLoss),
    bug!("tick-per-task" TickPerTask, "STORM-3693":
        "each tick of an executor advances the message timeouts once per source task, so that they \
         expire too early"
        in "trees" breaks PatientSpout),
    bug!("ack-on-prepare" AckOnPrepare, "the documentation of Storm's state":
        "a stateful bolt acks its inputs when they are prepared, not when they are committed"
        in "trees" breaks NoLoss),
    bug!("rollback-keeps-prepared" RollbackKeepsPrepared, "Storm's contract for key-value state":
        "a rollback keeps prepared state"
        in "trees" breaks RestoreLatest),
    bug!("cap-blocks-retries" CapBlocksRetries, "STORM-2343":
        "records that wait for a retry count as pending, so that the limit on pending records \
         blocks them"
        in "trees" breaks NoStall | Progress),
    bug!("raft-vote-unchecked" RaftVoteUnchecked, "dissertation 3.6.1":
        "a replica votes without comparing the candidate's log with its own"
        in "points" breaks LeaderCompleteness),
    bug!("raft-vote-not-synced" RaftVoteNotSynced, "dissertation 3.8":
        "a replica sends its vote before the vote is durable"
        in "votes" breaks OneVote | ElectionSafety),
    bug!("raft-vote-kept" RaftVoteKept, "dissertation 3.4":
        "a replica keeps its vote in later terms, until no candidate can win"
        in "votes" breaks Available | Progress | ElectionSafety | Detection),
    bug!("raft-truncate-always" RaftTruncateAlways, "hashicorp/raft 0f31a01":
        "an append truncates the log behind it even without a conflict"
        in "flow" breaks StateMachineSafety | DurableQuorum | Progress),
    bug!("raft-ack-before-sync" RaftAckBeforeSync, "dissertation 3.8":
        "a follower acknowledges entries before they are durable"
        in "points" breaks DurableQuorum),
    bug!("raft-self-ack" RaftSelfAck, "etcd#14370":
        "a leader counts its own entries as durable before it has synced them"
        in "retries" with &["cluster.coordinators=1"], breaks DurableQuorum),
    bug!("raft-commit-by-counting" RaftCommitByCounting, "Raft paper, figure 8":
        "a leader commits entries of older terms by counting replicas"
        in "figure-eight" breaks LeaderCompleteness | StateMachineSafety | OneChange),
    bug!("raft-commit-unmatched" RaftCommitUnmatched, "dissertation 3.5":
        "a follower commits entries that it has not compared with its leader"
        in "points" breaks StateMachineSafety),
    bug!("raft-quorum-even" RaftQuorumEven, "hashicorp/raft 163a55f":
        "with an even number of voters, half of them count as a quorum"
        in "even" breaks DurableQuorum | ElectionSafety),
    bug!("raft-membership-late" RaftMembershipLate, "dissertation 4.1":
        "a membership change takes effect only when it is committed"
        in "membership" breaks OneChange | DurableQuorum),
    bug!("raft-membership-unguarded" RaftMembershipUnguarded, "raft-dev, July 2015":
        "membership can change during another change, or before the leader has committed in its \
         term"
        in "membership" breaks OneChange),
    bug!("raft-transfer-unchecked" RaftTransferUnchecked, "etcd raft#12134, #12163":
        "leadership is transferred to a replica that has not applied a membership change"
        in "membership" breaks ElectionSafety),
    bug!("raft-read-before-own-term" RaftReadBeforeOwnTerm, "etcd#7331":
        "a leader serves reads before it has committed in its term"
        in "reads" breaks Linearizable),
    bug!("raft-read-without-quorum" RaftReadWithoutQuorum, "dissertation 6.4":
        "a leader serves reads without asking a quorum whether it still leads"
        in "lease" with &["raft.lease=false"], breaks Linearizable),
    bug!("raft-read-retry" RaftReadRetry, "etcd#20418":
        "a retried read uses the commit index of its first attempt"
        in "lease" with &["raft.lease=false"], breaks Linearizable,
        harmless: "a client counts all attempts as one operation, for which the first answer is \
                   correct; the engine's test `raft_laws` tells attempts apart and catches the \
                   bug"),
    bug!("raft-lease-unbounded" RaftLeaseUnbounded, "dissertation 6.4.1":
        "a lease ignores the clock drift bound"
        in "lease" breaks Linearizable),
    bug!("raft-inflight-leak" RaftInflightLeak, "etcd raft e419ba5":
        "the number of bytes in flight is not reset with the number of messages"
        in "flow" breaks Available | Progress),
    bug!("raft-vote-lost-on-compaction" RaftVoteLostOnCompaction, "redisraft 46a6ad0":
        "compaction of the log loses the current term and vote"
        in "votes" breaks OneVote | ElectionSafety),
    bug!("fetched-offset-unchecked" FetchedOffsetUnchecked,
        "Kafka's fetch protocol: an answer starts with the batch that contains the offset":
        "a source does not check the offsets of the records that it receives"
        in "input" breaks NoDuplicate | LegalOrder | ConsistentCut),
    bug!("offset-reset-silent" OffsetResetSilent, "Kafka's auto.offset.reset=earliest":
        "a source whose next record was deleted silently continues with the earliest one left"
        in "input" with &["input.retention=3s", "fault.1.crash.down=6s"],
        breaks ConsistentCut | NoLoss | LegalOrder),
    bug!("published-twice" PublishedTwice, "KIP-98: a producer without sequence numbers":
        "the broker appends a record again when its producer retries"
        in "input" breaks StateEqualsOracle | LegalOrder | OutputEqualsOracle),
    bug!("sink-window-ignored" SinkWindowIgnored, "a sink without back-pressure":
        "a sink ignores back-pressure from the receiver"
        in "storm" breaks Progress,
        harmless: "it only costs memory; the test `data_plane` limits how much"),
    bug!("restored-by-name" RestoredByName, "FLINK-6284":
        "a restart takes the checkpoint whose number comes last as text, so that 9 comes after 10"
        in "increments" with &["checkpoint.retained=2"], breaks RestoreLatest),
    bug!("stop-failure-ignored" StopFailureIgnored, "FLINK-12858":
        "the job is not restarted after a failed stop with savepoint, though its sources have \
         stopped"
        in "stopping" breaks Progress),
    bug!("spread-in-vain" SpreadInVain, "like FLINK-40379":
        "the job restarts for workers that have joined although no task would move"
        in "owners" breaks NoNeedlessRestart),
    bug!("silent-from-start" SilentFromStart, "like STORM-1879":
        "a worker that falls silent before its first heartbeat is never suspected"
        in "swarm-flow" breaks Detection | Progress),
    bug!("restore-times-out" RestoreTimesOut, "like apache/kafka#2770":
        "a worker that still reads its state when the deploy timeout ends counts as dead"
        in "restoring" breaks FairSuspicion),
    bug!("restore-before-fence" RestoreBeforeFence, "like pravega#2052":
        "tasks are restored after the first service has fenced off older generations, not after all"
        in "swarm" breaks Fencing),
    bug!("pending-base-deleted" PendingBaseDeleted, "FLINK-29913":
        "files of a subsumed checkpoint are deleted although a concurrent checkpoint needs them"
        in "swarm-state" with &["input.csv.limit=1500"],
        breaks DurableFiles | RestoreLatest | Progress),
    bug!("damaged-replica-counts" DamagedReplicaCounts, "like HDFS-17798":
        "a file gets no new replica when one is found to be corrupt"
        in "replicated" breaks DurableFiles),
    bug!("credits-held-back" CreditsHeldBack, "like FLINK-16641":
        "credits for a worker wait with a batch that itself waits for credit"
        in "swarm-flow" breaks Progress | NoStall,
        harmless: "credits for half of a channel's window are sent at once, so that no sender runs \
                   out for those that wait"),
    bug!("backlog-overtaken" BacklogOvertaken, "STORM-996":
        "a small message overtakes larger ones that wait for a connection with a full buffer"
        in "thin-links" breaks DurableFiles | LegalOrder | ConsistentCut),
    bug!("source-left-throttled" SourceLeftThrottled, "STORM-1949":
        "a source is not polled again when back-pressure ends"
        in "overtaken" breaks NoStall | Progress),
    bug!("open-batch-left-behind" OpenBatchLeftBehind,
        "an unaligned checkpoint without the buffer that is being filled":
        "tuples of a batch that is not full yet are sent after the barrier, and not saved"
        in "overtaken" breaks ConsistentCut | LegalOrder),
    bug!("increment-after-failure" IncrementAfterFailure, "like FLINK-30863":
        "an increment holds only the changes since the last snapshot, even if its checkpoint failed"
        in "swarm-state" breaks StateEqualsOracle),
    bug!("broken-job-adopted" BrokenJobAdopted, "a report that a new JobManager believes":
        "a worker that has lost a connection tells a new coordinator that its tasks run"
        in "swarm-control" breaks Progress | LegalOrder | NoLoss | NoStall),
    bug!("deposed-leader-followed" DeposedLeaderFollowed, "a split brain of HDFS":
        "a worker follows a coordinator of an older term"
        in "elastic" breaks Fencing),
    bug!("offsets-ahead-of-acks" OffsetsAheadOfAcks, "Kafka's enable.auto.commit":
        "a source commits the offsets that it has read, not those that are acked"
        in "trees" breaks NoLoss),
    bug!("restored-partitions-lost" RestoredPartitionsLost, "like FLINK-6006":
        "after a change of its parallelism, a source drops the partitions that other tasks had read"
        in "savepoints" with &["input.partitions=2", "rescaled-from.words=2"],
        breaks ConsistentCut | NoLoss | Progress),
    bug!("newest-transaction-recovered" NewestTransactionRecovered, "like FLINK-29627":
        "a restored sink commits only the newest of several pre-committed transactions"
        in "handover" with &["fault.3.at=25%..40%"], breaks Progress | NoLoss),
    bug!("departed-still-used" DepartedStillUsed, "like SPARK-32653":
        "a supervisor that has left the cluster still counts as a place for tasks"
        in "elastic" breaks OnlyMembers),
    bug!("next-read-again" NextReadAgain, "storm-contrib#36":
        "a source that reads a failed record again reads the next one again, too"
        in "trees" breaks PendingLimit | ReadOnce),
    bug!("fenced-sink-continues" FencedSinkContinues, "FLINK-8086":
        "a sink whose transaction has timed out ignores that it is fenced off"
        in "paused-writer" breaks Progress | NoLoss),
    bug!("answer-dropped" AnswerDropped, "like pulsar#24926":
        "a service drops an answer that does not fit into the connection's buffer"
        in "thin-links" breaks Progress | NoStall),
    bug!("committed-by-leader-alone" CommittedByLeaderAlone, "Kafka's acks=1":
        "the leader of a partition counts records as committed that only it has"
        in "brokers" breaks CommittedRecords),
    bug!("unclean-election" UncleanElection, "Kafka's unclean.leader.election.enable":
        "a broker that is not in sync takes a partition over"
        in "out-of-sync" breaks CommittedRecords),
    bug!("failures-forgotten" FailuresForgotten, "a new JobManager of Flink":
        "a new leader does not know how often the job has failed"
        in "failures" breaks RestartStrategy),
    bug!("restarted-at-once" RestartedAtOnce, "a delay that is only reported":
        "a job that has failed does not wait for the delay of its restart strategy"
        in "failures" breaks RestartStrategy),
    bug!("fetch-awaited-forever" FetchAwaitedForever, "KAFKA-8950":
        "a source still waits for the answer of a broker that it has lost, and never asks again"
        in "data-storm" breaks NoStall),
    bug!("input-unnoticed" InputUnnoticed, "like FLINK-23223":
        "a task is not told of input that arrived while it waited for barriers"
        in "swarm-flow" breaks NoStall),
    bug!("rot-overlooked" RotOverlooked, "a scan of names, not of contents":
        "a store that verifies a replica checks only that it exists"
        in "replicated" breaks DurableFiles),
    bug!("savepoints-not-mended" SavepointsNotMended, "like xtreemfs#228":
        "lost replicas are replaced for the files of checkpoints, not for those of savepoints"
        in "replicated" breaks DurableFiles),
    bug!("pre-commits-compacted" PreCommitsCompacted, "like redpanda#5163":
        "the receiver loses pre-committed transactions when it compacts its log"
        in "handover" with &["fault.3.crash={who=\"receiver\",down=\"1s\"}"],
        breaks Progress | NoLoss),
    bug!("file-name-not-synced" FileNameNotSynced, "braft#254":
        "a store acknowledges a file before its name is durable"
        in "replicated" with &["disk.sync=50ms"], breaks DurableFiles),
    bug!("pipeline-failure-hidden" PipelineFailureHidden, "HDFS's write pipeline":
        "a store that loses the next store of a pipeline reports the file as durable there, too"
        in "replicated" breaks DurableFiles),
    bug!("store-memory-leak" StoreMemoryLeak, "HDFS-16633":
        "a store does not release the memory of abandoned writes"
        in "replicated" breaks MemoryReleased),
    bug!("slot-left-empty" SlotLeftEmpty, "STORM-255":
        "a supervisor gives a slot up whose port is still in use"
        in "swarm-control" breaks Progress | NoStall),
    bug!("rollback-keeps-txid" RollbackKeepsTxid, "Storm's BaseStatefulBoltExecutor":
        "after a rollback, a stateful bolt ignores steps of the transaction before"
        in "trees" breaks NoStall | Progress),
    bug!("late-answer-taken" LateAnswerTaken, "ARTEMIS-4936":
        "a query client takes a late answer to an earlier question for the awaited one"
        in "queries" breaks CurrentAnswers),
    bug!("local-load-ignored" LocalLoadIgnored, "STORM-3602":
        "a load-aware grouping treats all tasks of its own worker as idle"
        in "swarm-state" with &["topology.cpu.alerts=1ms", "flow.credits=100"],
        breaks Threshold,
        harmless: "it costs throughput, which no invariant demands; a threshold on the latency \
                   shows it"),
    bug!("raft-snapshot-drops-tail" RaftSnapshotDropsTail, "camunda#6092":
        "a follower that receives a snapshot drops acknowledged entries behind it"
        in "consensus" breaks DurableQuorum),
    bug!("raft-lease-outlives-transfer" RaftLeaseOutlivesTransfer, "tikv#1593":
        "a leader serves reads by its lease while it transfers leadership"
        in "transfer" breaks Linearizable),
    bug!("raft-transfer-never-ends" RaftTransferNeverEnds, "hashicorp/raft#696":
        "a leader whose transfer has failed never accepts proposals again"
        in "elastic" breaks Available),
    bug!("emitted-before-commit" EmittedBeforeCommit, "a consumer that commits too late":
        "a source that promises at most once commits after it has emitted"
        in "trees" with &["recovery=acking", "guarantee=at-most-once"], breaks ReadOnce),
    bug!("pending-forgotten" PendingForgotten, "a spout that is opened anew":
        "a source that survives a failure forgets which records are under way"
        in "trees" with &["recovery=acking"], breaks NoLoss),
    bug!("watermark-of-fastest" WatermarkOfFastest, "a minimum that is a maximum":
        "a bolt with two inputs takes the watermark of the fastest one"
        in "swarm-time" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("idle-holds-back" IdleHoldsBack, "FLINK-18934":
        "an idle input holds event time back"
        in "swarm-time" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("watermark-forgotten" WatermarkForgotten, "FLINK-5601":
        "event time starts again after a restore, and closed windows open again"
        in "swarm-time" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("watermark-overtakes-results" WatermarkOvertakesResults,
        "a watermark that is forwarded first":
        "a bolt forwards a watermark before it calls the timers up to it"
        in "swarm-time" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("timer-too-late" TimerTooLate, "an off-by-one error":
        "a timer is called when event time has passed it, not when it has reached it"
        in "swarm-time" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("timers-not-restored" TimersNotRestored, "a timer service without its snapshot":
        "restored timers are never called"
        in "swarm-time" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("deleted-timer-kept" DeletedTimerKept, "a timer that cannot be cancelled":
        "a deleted timer is called"
        in "swarm-time" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("called-timer-kept" CalledTimerKept, "a timer that only memory forgets":
        "a timer that was called is called again after a restore"
        in "swarm-time" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("stale-watermark-seen" StaleWatermarkSeen, "a watermark that is cached per batch":
        "a bolt sees a new watermark only with the next batch, and counts late tuples"
        in "swarm-time" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("source-time-forgotten" SourceTimeForgotten, "FLINK-5601, for sources":
        "a restored source has forgotten the highest event time of its partitions"
        in "swarm-time" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("disorder-ignored" DisorderIgnored, "Flink's AscendingTimestampsWatermarks":
        "a source creates watermarks as if records were in order"
        in "swarm-time" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("end-of-input-missed" EndOfInputMissed, "a bounded input without a last watermark":
        "a source does not report the end of its input, and the last windows stay open"
        in "swarm-time" breaks ConsistentCut | StateEqualsOracle | OutputEqualsOracle | LegalOrder),
    bug!("restore-cut-short" RestoreCutShort, "a restore that ends too early":
        "a task begins to work before its last key group is restored"
        in "topics" breaks OutputEqualsOracle),
    bug!("prefetched-consumed" PrefetchedConsumed, "like KAFKA-16017":
        "a task that survives a failure takes what it has only received for consumed"
        in "topics" breaks Progress | NoLoss | LegalOrder | OutputEqualsOracle),
    bug!("position-behind-state" PositionBehindState, "a commit in two steps":
        "a transaction commits the state of a task, but not its place in the input"
        in "topics" breaks NoDuplicate | Progress | LegalOrder | OutputEqualsOracle),
    bug!("acknowledged-up-to" AcknowledgedUpTo, "AMQP's `multiple`, set by mistake":
        "a queue takes the acknowledgement of one record for those of all that its reader received \
         before"
        in "queue" breaks NoLoss),
    bug!("held-records-dropped" HeldRecordsDropped, "AMQP's `no-ack`, set by mistake":
        "a queue forgets what a reader held whose connection ends"
        in "queue" breaks NoLoss),
    bug!("returned-behind-others" ReturnedBehindOthers, "a queue that publishes anew":
        "what comes back to a classic queue waits behind all others"
        in "queue" breaks QueueOrder),
    bug!("acknowledgement-forgotten" AcknowledgementForgotten, "an index that is not read":
        "a restarted queue broker delivers records again that were acknowledged"
        in "queue" breaks AcknowledgedForGood),
    bug!("confirmed-before-durable" ConfirmedBeforeDurable, "a confirmation without `fsync`":
        "a queue confirms what a sink has published before that is durable"
        in "queue" with &["disk.sync=50ms"], breaks NoLoss),
    bug!("unconfirmed-forgotten" UnconfirmedForgotten, "ruby-amqp/bunny#406":
        "a sink that has lost the connection to a queue takes all that it had published for \
         confirmed"
        in "queue" breaks NoLoss),
    bug!("message-ids-forgotten" MessageIdsForgotten, "Artemis with `persist-id-cache=false`":
        "a restarted queue that removes duplicates has forgotten which messages it has"
        in "queue" with &["disk.sync=50ms", "sink.queue.remove-duplicates=true"],
        breaks PublishedMessages),
    bug!("hint-counts" HintCounts, "Cassandra's consistency level `ANY`, set by mistake":
        "a write to a distributed table counts when enough replicas have it or get a hint"
        in "swarm-table" with QUORUM_TABLE, breaks AcknowledgedRows | ReplicasAgree),
    bug!("hint-stamped-anew" HintStampedAnew, "a hint without its timestamp":
        "a hint is delivered with the time of its delivery, and wins against later writes"
        in "table" breaks AcknowledgedRows | ReplicasAgree),
    bug!("first-answer-counts" FirstAnswerCounts, "a quorum that is asked and not compared":
        "a look-up in a distributed table takes the first answer, though it waits for a quorum"
        in "table" breaks AcknowledgedRows),
    bug!("read-repair-skipped" ReadRepairSkipped, "Cassandra's `read_repair = NONE`":
        "a look-up leaves replicas as they are that lack what it has found"
        in "swarm-table" with READ_ONLY, breaks AcknowledgedRows),
    bug!("last-to-arrive-wins" LastToArriveWins, "a replica that ignores timestamps":
        "a replica takes the write that arrives last for the last one"
        in "table" breaks AcknowledgedRows | ReplicasAgree),
    bug!("upload-not-completed" UploadNotCompleted, "a writer that never closes its stream":
        "a task acknowledges a checkpoint when an object store has all parts of its file, and does \
         not complete the upload"
        in "objects" breaks DurableFiles),
    bug!("refused-request-forgotten" RefusedRequestForgotten, "a `503 Slow Down` without a retry":
        "a task forgets a request that an object store refused because there were too many"
        in "objects" breaks Progress | NoStall),
    bug!("abandoned-upload-kept" AbandonedUploadKept, "S3 without a lifecycle rule":
        "an object store keeps the parts of uploads that were abandoned"
        in "objects" breaks MemoryReleased),
    bug!("lease-unchecked" LeaseUnchecked, "HDFS without `recoverLease`":
        "a name node lets a writer append whose lease is over"
        in "growing-files" breaks SingleWriter),
    bug!("unflushed-read" UnflushedRead, "a read past `hflush`":
        "a name node tells readers of blocks that it would forget in a crash"
        in "growing-files" breaks FlushedData),
    bug!("rename-not-synced" RenameNotSynced, "a rename without `fsync` of the directory":
        "a name node tells a writer that a file is renamed before that is durable"
        in "growing-files" with &["files.rename=true", "files.records=100"],
        breaks FlushedData),
    bug!("outdated-rows-read" OutdatedRowsRead, "an LSM tree with an old list of files":
        "with remote state, a task reads rows from the files that it has read first, though newer \
         ones have other versions"
        in "swarm-remote" breaks StateEqualsOracle | OutputEqualsOracle),
    bug!("waiting-batch-overtaken" WaitingBatchOvertaken, "asynchronous state without order":
        "with remote state, a batch overtakes one of its channel that waits for rows"
        in "swarm-remote" breaks LegalOrder | ConsistentCut),
    bug!("changed-rows-dropped" ChangedRowsDropped, "a cache that drops what it has not written":
        "with remote state, rows that no checkpoint has are dropped when there are too many"
        in "swarm-remote" breaks StateEqualsOracle | OutputEqualsOracle),
    bug!("deactivation-forgotten" DeactivationForgotten, "a status that is told once":
        "a topology that was deactivated reads again after a restart"
        in "reference" with &[
            "input.words.count=20000",
            "operation=[{ at = '20%', deactivate = {} }, { at = '60%', activate = {} }]",
        ],
        breaks Inactive),
    bug!("other-workers-killed" OtherWorkersKilled, "`pkill` on a shared machine":
        "the supervisor of a killed topology also ends the workers of others on its machine, again \
         and again"
        in "swarm-shared" breaks Progress),
    bug!("undone-changes-read" UndoneChangesRead, "a decoder that forgets who has aborted":
        "the changes of a transaction that was undone can be read"
        in "database"
        breaks LegalOrder | OutputEqualsOracle | StateEqualsOracle | ViewEqualsTables),
    bug!("old-key-missing" OldKeyMissing, "a table without replica identity":
        "an update that changes the key of a row does not tell the old one"
        in "database"
        breaks LegalOrder | OutputEqualsOracle | StateEqualsOracle | ViewEqualsTables),
    bug!("read-before-commit" ReadBeforeCommit, "PostgreSQL's `synchronous_commit = off`":
        "changes can be read before their commit is durable"
        in "database" breaks CommittedRecords),
    bug!("prepared-forgotten" PreparedForgotten, "MySQL bug 12161":
        "a database forgets prepared transactions in a crash, and takes their commit for done"
        in "database" breaks OutputEqualsOracle),
    bug!("prepared-committed-at-start" PreparedCommittedAtStart, "a \"heuristic decision\" of XA":
        "a database that starts again commits what is prepared, also for a checkpoint that never \
         completes"
        in "swarm-database" with PREPARED, breaks OutputEqualsOracle),
    bug!("conflict-ignored" ConflictIgnored, "`ON CONFLICT DO NOTHING`, set by mistake":
        "a database leaves a row as it is when an idempotent sink writes another one with its key"
        in "database" breaks NoLoss | OutputEqualsOracle),
    bug!("standby-answers" StandbyAnswers,
        "PostgreSQL's `synchronous_commit = on` without `remote_apply`":
        "look-ups in a database are answered by a standby, which is one commit behind"
        in "swarm-database" with LOOK_UPS, breaks AcknowledgedRows),
    bug!("empty-replica-answers" EmptyReplicaAnswers, "Cassandra's `auto_bootstrap = false`":
        "a node of a distributed table that lost its disk answers before it has the others' rows"
        in "table" with &["table.write=all", "table.read=one"], breaks AcknowledgedRows),
    bug!("copy-counts-too" CopyCountsToo, "a race between two leaders":
        "what a copy of a source has read counts although another copy was first"
        in "topics" with &["recovery=active-replication", "flow.fetch=3"],
        breaks LegalOrder | NoDuplicate | NoLoss),
    bug!("window-not-replayed" WindowNotReplayed, "a consumer that does not seek back":
        "sources that have to rebuild state start at their committed offsets"
        in "swarm-recovery" with REPLAY, breaks RestoreLatest),
    bug!("committed-not-retried" CommittedNotRetried, "like STORM-3301":
        "a failed record below the committed offset is not read again, though state needs it"
        in "swarm-lookups" breaks NoLoss | Progress),
    bug!("cleaned-before-batch" CleanedBeforeBatch, "SPARK-6222":
        "the files of a checkpoint are deleted when the next batch starts, not when it completes"
        in "swarm-recovery" with BATCHES, breaks RestoreLatest | DurableFiles | Progress),
    bug!("acker-without-ticks" AckerWithoutTicks, "STORM-2786":
        "an acker gets no ticks, and never forgets incomplete trees"
        in "swarm-lookups" breaks MemoryReleased),
    bug!("pending-unlimited" PendingUnlimited, "a spout without topology.max.spout.pending":
        "a source reads on when the limit on pending records is reached"
        in "swarm-acking" breaks PendingLimit),
    bug!("commit-off-by-one" CommitOffByOne, "a consumer that commits the last offset it has read":
        "a source that promises at most once starts with the last committed record, not after it"
        in "swarm-recovery" with AT_MOST_ONCE, breaks ReadOnce),
    bug!("rollback-acks-inputs" RollbackAcksInputs, "Storm's StatefulBoltExecutor":
        "a rollback acks the inputs that it undoes, instead of failing them"
        in "swarm-acking" breaks NoLoss),
    bug!("prepared-by-one" PreparedByOne, "a two-phase commit that does not wait for all":
        "a transaction is committed when the first stateful bolt has prepared it"
        in "swarm-acking" breaks RestoreLatest | ConsistentCut),
    bug!("failures-never-expire" FailuresNeverExpire, "a rate without a window":
        "the restart strategy `failure-rate` counts failures older than its interval"
        in "swarm-recovery" with &["draw=[]", FAILURE_RATE], breaks RestartStrategy),
    bug!("fail-taken-for-ack" FailTakenForAck, "a bolt wrapper that swallows FailedException":
        "a tuple that a bolt has failed is acked"
        in "swarm-lookups" breaks NoLoss),
    bug!("late-anchor-ignored" LateAnchorIgnored, "Storm's guarantee of message processing":
        "a tuple that is anchored to an earlier one is not part of its tree"
        in "swarm-lookups" breaks NoLoss),
    bug!("acked-on-return" AckedOnReturn, "Storm's BasicBoltExecutor around a rich bolt":
        "the tuples of a bolt that acks by itself are acked when `execute` returns"
        in "swarm-lookups" breaks NoLoss),
    bug!("batch-renumbered" BatchRenumbered, "a transaction id that counts attempts":
        "a batch that comes again has a new transaction id, so that its records count twice"
        in "batches" breaks NoDuplicate),
    bug!("batch-end-forgotten" BatchEndForgotten, "a transactional spout without its metadata":
        "a batch of a transactional spout comes again with other records"
        in "batches" breaks NoLoss),
    bug!("uncommitted-kept" UncommittedKept, "what KIP-892 is about":
        "a task's state on its machine's disk has what was never committed"
        in "topics" with &[
            "state.backend=log",
            // The worker's messages are lost, and then it crashes.
            r#"fault=[
                { at = "30%", isolate = { who = "worker-of:count", for = "2s" } },
                { at = "8500ms", crash = { who = "worker-of:count" } },
            ]"#,
        ],
        breaks Progress | OutputEqualsOracle | NoDuplicate | NoLoss | LegalOrder),
    bug!("partner-not-noted" PartnerNotNoted, "an outer join that forgets its matches":
        "a tuple that has found a partner is published without one, too"
        in "swarm-joins"
        breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("partner-dropped-early" PartnerDroppedEarly, "a cleanup without the interval":
        "a join drops a tuple when the watermark reaches it, not its last partner"
        in "swarm-joins"
        breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("newest-version-joined" NewestVersionJoined, "a look-up by processing time":
        "a join with the row at a time takes the newest one"
        in "swarm-joins"
        breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("pattern-by-arrival" PatternByArrival, "a pattern without event time":
        "events go through a pattern in the order of their arrival"
        in "swarm-joins"
        breaks ConsistentCut | StateEqualsOracle | OutputEqualsOracle | LegalOrder),
    bug!("pattern-outlives-its-time" PatternOutlivesItsTime, "a timeout by timers alone":
        "a partial match takes events that come after its time"
        in "swarm-joins"
        breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!("retraction-ignored" RetractionIgnored, "an aggregate for streams that only grow":
        "a group of SQL keeps rows that are taken back"
        in "swarm-sql" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("lonely-row-kept" LonelyRowKept, "an outer join without its retraction":
        "an outer join of SQL does not take back the row without a partner when one comes"
        in "swarm-sql" breaks ConsistentCut | StateEqualsOracle | OutputEqualsOracle | LegalOrder),
    bug!("rank-forgets-others" RankForgetsOthers, "a ranking for streams that only grow":
        "a ranking of SQL has no row to follow one that is taken back"
        in "swarm-sql" breaks StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!("first-row-by-arrival" FirstRowByArrival, "a deduplication by arrival":
        "SQL gives out the row of a key that arrived first, not the earliest"
        in "swarm-sql" breaks ConsistentCut | StateEqualsOracle | OutputEqualsOracle | LegalOrder),
    bug!("nonces-start-again" NoncesStartAgain, "like KRACK, CVE-2017-13077":
        "after a restart, a worker encrypts messages with nonces of its first life"
        in "swarm-wire" breaks UniqueNonces),
    bug!("damaged-frame-skipped" DamagedFrameSkipped, "a parser that looks for the next message":
        "a worker drops a damaged message, and reads on over the same connection"
        in "swarm-wire" breaks LegalOrder | NoLoss | ConsistentCut | NoStall | Progress),
    bug!("replayed-frame-taken" ReplayedFrameTaken, "an encryption without a replay window":
        "a worker takes a message that it has received before"
        in "swarm-wire" breaks ConsistentCut | NoDuplicate | LegalOrder),
    bug!("newest-record-compacted" NewestRecordCompacted, "an off-by-one error":
        "compaction of a topic removes the newest record of a key, too"
        in "accounts" breaks OutputEqualsOracle),
    bug!("tombstone-ignored" TombstoneIgnored, "a consumer that skips records without a value":
        "a view of an upsert stream keeps rows that are gone"
        in "accounts" breaks StateEqualsOracle | OutputEqualsOracle),
    bug!("events-applied-twice" EventsAppliedTwice, "a snapshot without its place in the journal":
        "with event sourcing, the events of a snapshot are applied again after it"
        in "swarm-joins" breaks LegalOrder | StateEqualsOracle | OutputEqualsOracle),
    bug!("old-owner-answers" OldOwnerAnswers, "a request without its generation":
        "a task that reads state of another component takes the answer of an owner of an older \
         generation"
        in "swarm-remote" with FOREIGN_STATE, breaks CurrentAnswers),
    bug!("writes-pass-barriers" WritesPassBarriers, "a write beside the flow of tuples":
        "a task executes what others write to its state even if the channel waits for a barrier, \
         so that it counts again after a restart"
        in "swarm-remote" with FOREIGN_STATE, breaks ConsistentCut | LegalOrder | StateEqualsOracle),
    bug!("counter-unlocked" CounterUnlocked, "a counter without its lock":
        "a node of a distributed table adds to what is durable of a counter, though more is being \
         written"
        in "swarm-table" with UPDATES, breaks AcknowledgedRows),
    bug!("first-ballot-counts" FirstBallotCounts, "a proposer that takes any ballot":
        "a conditional write takes the first value that a replica has accepted for the last one"
        in "swarm-table" with UPDATES, breaks Linearizable),
    bug!("batch-in-parts" BatchInParts, "Cassandra's unlogged batches":
        "the rows of a batch are sent to the nodes of a distributed table one by one"
        in "swarm-table" with UPDATES, breaks AcknowledgedRows | ReplicasAgree),
];
