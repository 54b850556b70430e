//! The table of all planted bugs, with the scenario and the invariants that must catch each.
//!
//! Name, source and description are in the `bugs.rs` beside the code that a bug breaks. Reports
//! list the bugs in the order of this table.

use stormglass_api::planted::PlantedBug;
use stormglass_api::{operators, time};
use stormglass_cluster::{micro_batches, raft, services, store_client};
use stormglass_connectors::{cassandra, hdfs, kafka, part_files, postgres, rabbitmq, table_format};
use stormglass_engine::checkpoint_store::{self, object_store};
use stormglass_engine::recovery::{acking, barriers, changelog, stateful_bolts};
use stormglass_engine::{acker, clients, coordinator, supervisor, task, worker};
use stormglass_sql_operators as sql;
use stormglass_verdict::finding::Invariant;

use super::Bug;

/// A row: the bug; the scenario and settings that reach it; the invariant that is violated first
/// there, then those that may in other runs; and optionally why no checker can catch it.
macro_rules! bug {
    ($($bug:ident)::+ in $scenario:literal $(with $settings:expr,)? violates $($invariant:ident)|+
     $(, harmless: $why:literal)?) => {
        Bug {
            $(settings: $settings,)?
            $(harmless: Some($why),)?
            ..row($($bug)::+, $scenario, &[$(Invariant::$invariant),+])
        }
    };
}

const fn row(planted: PlantedBug, scenario: &'static str, invariants: &'static [Invariant]) -> Bug {
    Bug { planted, scenario, settings: &[], invariants, harmless: None }
}

/// Checkpoints share files, and only one is retained.
const INCREMENTAL: &[&str] = &[
    "state.backend=file",
    "state.incremental=true",
    "checkpoint.retained=1",
    "input.words.vocabulary=2000",
];

/// The disk of one of four stores hangs permanently.
const HANGING_STORE: &[&str] = &[
    "cluster.stores=4",
    "store.replication=3",
    "input={ rate='5/s', words={ count=100, vocabulary=30 } }",
    "fault=[{ at='30%', stall-disk={ who='store', for='forever' } }]",
];
/// Flink's workers give up their leader before its standby takes over.
const FLINK: &[&str] = &["cluster={ profile='flink', workers=2, coordinators=3, \
    heartbeat-interval='500ms', heartbeat-timeout='3s', session-timeout='8s' }"];
/// Flink's adaptive scheduler loses a machine.
const ADAPTIVE: &[&str] = &[
    "cluster={ profile='flink', workers=2, heartbeat-interval='500ms', heartbeat-timeout='3s', \
     adaptive={} }",
    "fault=[{ at='20%', crash-machine={ who='worker', down='25s' } }]",
];
/// Storm loses a machine while Nimbus is down.
const NO_NIMBUS: &[&str] = &[
    "cluster={ profile='storm', coordinators=1, heartbeat-timeout='3s', monitor-interval='1s' }",
    "fault=[{ at='20%', crash={ who='leader', down='15s' } }, \
     { at='25%', crash-machine={ who='worker', down='20s' } }]",
];
/// Storm's only supervisor is away long enough to be blacklisted. Then its worker dies.
const ONE_SUPERVISOR: &[&str] = &[
    "cluster={ profile='storm', workers=1, monitor-interval='1s' }",
    "fault=[{ at='20%', crash={ who='supervisor', down='20s' } }, \
     { at='80%', crash.who='worker' }]",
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
/// Several checkpoints are pending at once.
const CONCURRENT: &[&str] = &[
    "checkpoint.max-concurrent=4",
    "checkpoint.interval=100ms",
    "disk.sync=50ms",
    "input.words.count=1000",
];
/// Short windows, for which some page views come late.
const LATE_VIEWS: &[&str] = &[
    "topology.settings={ disorder='300ms', window='1s', delay='2s', lateness='700ms' }",
    "input={ rate='250/s', words={ count=2000, vocabulary=30 } }",
    "checkpoint.interval=700ms",
];
/// A bolt sets and deletes a timer for each visitor.
const VISITORS: &[&str] = &[
    "topology.name=visitors",
    "topology.settings={ disorder='300ms', window='400ms', delay='500ms', visitors=60 }",
    "input={ rate='250/s', words={ count=2000, vocabulary=30 } }",
    "checkpoint.interval=700ms",
    "fault.2.crash.who=worker",
];
/// Page views are so rare that sources become idle.
const IDLE_SOURCES: &[&str] = &[
    "topology.settings={ disorder='300ms', window='2s', delay='500ms', idle='200ms' }",
    "input.rate=4/s",
    "input.words.count=80",
];
/// A job with open windows is drained.
const DRAINED: &[&str] = &[
    "reference-runs=true",
    "fault=[]",
    "input={ rate='50/s', partitions=4, words={ count=300, vocabulary=5 } }",
    "operation=[{ at='50%', stop-with-savepoint={ drain=true } }]",
];
/// Sources become idle in the minutes between two page views.
const QUIET: &[&str] = &[
    "reference-runs=true",
    "fault=[]",
    "topology.settings={ window='2s', idle='1min' }",
    "input={ rate='20/h', partitions=2, words={ count=6, vocabulary=5 } }",
];
/// A deduplication by event time.
const FIRST_BIDS: &str = "topology.query='SELECT auction, price FROM (\
    SELECT *, ROW_NUMBER() OVER (PARTITION BY auction ORDER BY at) n FROM bid) WHERE n = 1'";
/// A file sink whose files stay open across checkpoints.
const PART_FILES: &[&str] =
    &["topology.services.publish=out", "services.out={ kind='file-sink', roll-interval='5s' }"];
/// The leader of a sink's partition replicates records, and crashes before its answer.
const UNANSWERED_SINK: &[&str] = &[
    "topology.services.publish=out",
    "topology.sinks.publish=idempotent",
    "services.out={ kind='kafka', nodes=3, partitions=5 }",
    "input={ rate='50/s', words={ count=600, vocabulary=30 } }",
    "fault=[{ at='4s', stall-disk={ who='out-2', for='2s' } }, \
     { at='5s', crash={ who='out-2', down='2s' } }]",
];
/// Tasks commit on three brokers, whose answers to each other are late.
const CHANGELOG_BROKERS: &[&str] = &[
    "recovery=changelog",
    "topology.services.publish=out",
    "services.out={ kind='kafka', nodes=3 }",
    "input={ rate='10/s', words={ count=60, vocabulary=30 } }",
    "fault=[{ at='2s', slow-link={ from='out-1', to='out-2', extra='700ms', for='2s' } }]",
];
const FEW_WORDS: &str = "input={ rate='5/s', words={ count=100, vocabulary=30 } }";
/// A broker is cut off from the controller for good.
const FENCED_LEADER: &[&str] = &[
    FEW_WORDS,
    "guarantee=at-least-once",
    "topology={ name='word-count', services.publish='out', sinks.publish='plain' }",
    "services.out={ kind='kafka', nodes=3, partitions=3 }",
    "fault=[{ at='20%', cut={ from='out-2', to='leader', for='forever' } }]",
];
/// A sink leaves an open transaction on three brokers.
const SINK_BROKERS: &[&str] = &[
    "topology.services.publish=out",
    "services.out={ kind='kafka', nodes=3 }",
    "input={ rate='50/s', words={ count=600, vocabulary=30 } }",
    "fault=[{ at='50%', crash.who='worker-of:publish' }]",
];
/// A table sink.
const TABLE_FORMAT: &[&str] = &["topology.services.publish=out", "services.out.kind=table-format"];
/// A table sink upserts the words that were seen an odd number of times, and deletes the others.
const KEYED_TABLE: &[&str] = &[
    "submit=[]",
    "topology={ name='odd', upserts=['publish'], services.publish='out', \
     sql='CREATE TABLE input (word STRING)', \
     query='SELECT word, COUNT(*) n FROM input GROUP BY word HAVING MOD(COUNT(*), 2) = 1' }",
    "services.out={ kind='table-format', file-rows=7 }",
    "input={ rate='100/s', words={ count=600, vocabulary=30 } }",
    "fault=[{ at='20%..70%', crash.who='worker' }]",
];
/// A job upserts and looks up rows that another one upserts in transactions.
const FOREIGN_ROWS: &[&str] = &[
    "topology.name=known-words",
    "services.sink-system.kind=postgres",
    "input={ rate='50/s', words={ count=300, vocabulary=9 } }",
    "fault=[{ at='20%..70%', crash={ who='sink-system', down='1s' } }]",
    "submit=[{ scenario='word-count', at='0s', settings=['services.sink-system.kind=postgres', \
     'topology.upserts=[\"publish\"]', 'checkpoint.interval=200ms', 'input.rate=50/s', \
     'input.words.count=300'] }]",
];
/// Two jobs upsert the same rows of a database, the first in transactions.
const SHARED_ROWS: &[&str] = &[
    "topology.upserts=['publish']",
    "services.sink-system.kind=postgres",
    "input={ rate='50/s', words={ count=200, vocabulary=9 } }",
    "fault=[{ at='20%..70%', crash.who='worker' }]",
    "submit=[{ scenario='word-count', at='50%', settings=['services.sink-system.kind=postgres', \
     'topology.sinks.publish=idempotent', 'input.rate=20/s', 'input.words.count=200'] }]",
];
/// The tasks of the spout are members of a consumer group with the protocol of KIP-848.
const CONSUMER_GROUP: &[&str] = &[
    "guarantee=at-least-once",
    "recovery=acking",
    "input.service=events",
    "services.events={ kind='kafka', group={ protocol='consumer' } }",
];
/// Some events are behind the watermark, and some also behind the allowed lateness.
const LATE_EVENTS: &[&str] = &["input.generator.name=late"];
const BATCH_WINDOWS: &[&str] = &[
    "recovery=micro-batches",
    "checkpoint.interval=50ms",
    "topology.settings.components=[{ name='in', kind='spout', from=['input'] }, \
     { name='sums', kind='batch-window', from=['in'] }, \
     { name='publish', kind='sink', from=['sums'] }]",
];
/// Two jobs write one topic in transactions.
const SHARED_TOPIC: &[&str] = &[
    "topology.services.publish=out",
    "services.out.kind=kafka",
    "input={ rate='50/s', words={ count=400, vocabulary=9 } }",
    "checkpoint.interval=300ms",
    "fault=[{ at='20%..70%', crash.who='worker' }]",
    "submit=[{ scenario='word-count', at='0s', settings=['services.out.kind=kafka', \
     'topology.services.publish=out', 'input.rate=20/s', 'input.words.count=40'] }]",
];
/// Several micro-batches are in flight, and one of them times out.
const PIPELINED: &[&str] = &[
    "checkpoint={ interval = '20ms', timeout = '1s', max-concurrent = 4 }",
    "input.words.count=1500",
    "fault=[{ at = '40%', pause = { who = 'store', for = '1500ms' } }]",
];
/// Records are read in micro-batches.
const BATCHES: &[&str] = &["draw=[]", "recovery=micro-batches"];
/// Offsets are committed before their records are emitted.
const AT_MOST_ONCE: &[&str] = &["draw=[]", "guarantee=at-most-once", "recovery=acking"];
/// Restart strategy that allows many failures in total, but few in quick succession.
const FAILURE_RATE: &str = "restart-strategy.failure-rate={max-failures-per-interval=3, \
                            failure-rate-interval=\"3s\"}";

pub(super) const ROWS: &[Bug] = &[
    bug!(kafka::bugs::VISIBLE_BEFORE_COMPLETE in "flight-delays" violates VisibleOnlyWhenComplete),
    bug!(task::bugs::RESTORE_ONE_TOO_FAR in "flight-delays" violates LegalOrder | NoLoss),
    bug!(task::bugs::LOCAL_STATE_UNCHECKED in "power" with &["state.backend=log"],
        violates StateEqualsOracle),
    bug!(task::bugs::LOCAL_PATH_SHARED in "power"
        with &["input.words.count=200", "input.rate=20/s"],
        violates Progress | StateEqualsOracle),
    bug!(services::bugs::ZOMBIE_ACCEPTED in "flight-delays" violates Fencing),
    bug!(task::bugs::IN_FLIGHT_NOT_PERSISTED in "overtaken" violates ConsistentCut),
    bug!(task::bugs::IN_FLIGHT_BEHIND in "overtaken" violates LegalOrder),
    bug!(task::bugs::LATE_BARRIER_ENDS_PERSISTING in "overtaken" violates ConsistentCut),
    bug!(worker::bugs::STALE_TASKS_KEPT in "owners" violates SingleOwner),
    bug!(checkpoint_store::bugs::PING_HIDES_DISK in "word-count" with HANGING_STORE,
        violates Progress),
    bug!(coordinator::bugs::DROPPED_WORKER_FORGOTTEN in "owners"
        with &["fault=[]", "operation=[{ at='10%', rebalance.workers=1 }]"], violates SingleOwner),
    bug!(task::bugs::UNREADABLE_FORGOTTEN in "unreadable" violates RestoreLatest),
    bug!(barriers::bugs::UNKNOWN_OUTCOME_DELETED in "unknown"
        violates DurableFiles | RestoreLatest),
    bug!(task::bugs::OPERATOR_STATE_LOST in "states"
        violates StateEqualsOracle | LegalOrder | ConsistentCut),
    bug!(task::bugs::TTL_IGNORED in "states" violates StateEqualsOracle),
    bug!(coordinator::bugs::HEARTBEAT_BY_SECOND in "owners" violates FairSuspicion),
    bug!(barriers::bugs::ACKNOWLEDGED_BY_ANY_ATTEMPT in "acks" violates Fencing | ConsistentCut),
    bug!(barriers::bugs::ANY_REASON_COUNTS in "savepoints" violates Tolerance),
    bug!(barriers::bugs::SAVEPOINT_SUBSUMES in "savepoints" with INCREMENTAL,
        violates DurableFiles | Progress | RestoreLatest),
    bug!(barriers::bugs::FILE_NAME_REUSED in "increments" with &["cluster.workers=4"],
        violates StateEqualsOracle | RestoreLatest),
    bug!(barriers::bugs::DISCARD_OUTLIVES_RESTART in "increments"
        violates RestoreLatest | Progress | DurableFiles),
    bug!(coordinator::bugs::SAVEPOINT_NOT_RESTORED in "savepoints"
        violates VisibleOnlyWhenComplete | RestoreLatest | ConsistentCut),
    bug!(coordinator::bugs::DEPOSED_CLEANS_UP in "deposed"
        violates RestoreLatest | Progress | DurableFiles),
    bug!(clients::bugs::QUERY_UNCONFIRMED in "queries" violates CurrentAnswers),
    bug!(coordinator::bugs::RETRY_APPLIED_TWICE in "retries" violates Linearizable),
    bug!(task::bugs::COMMITTABLE_FORGOTTEN in "handover" violates NoLoss | Progress),
    bug!(task::bugs::NOTIFY_PRECONDITION in "handover" violates Progress),
    bug!(task::bugs::ABORTED_WITH_CHECKPOINT in "handover" violates NoLoss | Progress),
    bug!(kafka::bugs::EXPIRED_UNFENCED in "paused-writer"
        violates NoLoss | Progress | OutputEqualsOracle),
    bug!(task::bugs::FLUSH_NOT_AWAITED in "handover"
        with &["topology.sinks.publish=plain", "guarantee=at-least-once"],
        violates NoLoss),
    bug!(acking::bugs::TICK_PER_TASK in "trees" violates NoEarlyTimeout),
    bug!(stateful_bolts::bugs::ACK_ON_PREPARE in "trees" violates NoLoss),
    bug!(stateful_bolts::bugs::ROLLBACK_KEEPS_PREPARED in "trees" violates RestoreLatest),
    bug!(acker::bugs::CAP_BLOCKS_RETRIES in "trees" violates NoStall | Progress),
    bug!(raft::bugs::RAFT_VOTE_UNCHECKED in "points" violates LeaderCompleteness),
    bug!(raft::bugs::RAFT_VOTE_NOT_SYNCED in "votes" violates OneVote | ElectionSafety),
    bug!(raft::bugs::RAFT_VOTE_KEPT in "votes"
        violates Available | Progress | ElectionSafety | Detection),
    bug!(raft::bugs::RAFT_TRUNCATE_ALWAYS in "flow"
        violates StateMachineSafety | DurableQuorum | Progress),
    bug!(raft::bugs::RAFT_ACK_BEFORE_SYNC in "points" violates DurableQuorum),
    bug!(raft::bugs::RAFT_SELF_ACK in "retries" with &["cluster.coordinators=1"],
        violates DurableQuorum),
    bug!(raft::bugs::RAFT_COMMIT_BY_COUNTING in "figure-eight"
        violates LeaderCompleteness | StateMachineSafety | OneChange),
    bug!(raft::bugs::RAFT_COMMIT_UNMATCHED in "points" violates StateMachineSafety),
    bug!(raft::bugs::RAFT_QUORUM_EVEN in "even" violates DurableQuorum | ElectionSafety),
    bug!(raft::bugs::RAFT_MEMBERSHIP_LATE in "membership" violates OneChange | DurableQuorum),
    bug!(raft::bugs::RAFT_MEMBERSHIP_UNGUARDED in "membership" violates OneChange),
    bug!(raft::bugs::RAFT_TRANSFER_UNCHECKED in "membership" violates ElectionSafety),
    bug!(raft::bugs::RAFT_READ_BEFORE_OWN_TERM in "reads" violates Linearizable),
    bug!(raft::bugs::RAFT_READ_WITHOUT_QUORUM in "lease" with &["raft.lease=false"],
        violates Linearizable),
    bug!(raft::bugs::RAFT_READ_RETRY in "lease" with &["raft.lease=false"], violates Linearizable,
        harmless: "a client counts all attempts as one operation, for which the first answer is \
                   correct; the checker in `tests/raft-faults` tells attempts apart and catches \
                   the bug"),
    bug!(raft::bugs::RAFT_LEASE_UNBOUNDED in "lease" violates Linearizable),
    bug!(raft::bugs::RAFT_INFLIGHT_LEAK in "flow" violates Available | Progress),
    bug!(raft::bugs::RAFT_VOTE_LOST_ON_COMPACTION in "votes" violates OneVote | ElectionSafety),
    bug!(task::bugs::FETCHED_OFFSET_UNCHECKED in "input"
        violates NoDuplicate | LegalOrder | ConsistentCut),
    bug!(task::bugs::OFFSET_RESET_SILENT in "input"
        with &["input.retention=3s", "fault.1.crash.down=6s"],
        violates LegalOrder | ConsistentCut | NoLoss),
    bug!(kafka::bugs::PUBLISHED_TWICE in "input"
        violates StateEqualsOracle | LegalOrder | OutputEqualsOracle),
    bug!(task::bugs::SINK_WINDOW_IGNORED in "storm" violates Progress,
        harmless: "it only costs memory; the test `data_plane` limits how much"),
    bug!(coordinator::bugs::RESTORED_BY_NAME in "increments" with &["checkpoint.retained=2"],
        violates RestoreLatest),
    bug!(barriers::bugs::STOP_FAILURE_IGNORED in "stopping" violates Progress),
    bug!(coordinator::bugs::SPREAD_IN_VAIN in "owners" violates NoNeedlessRestart),
    bug!(coordinator::bugs::SILENT_FROM_START in "back-pressure" violates Detection | Progress),
    bug!(coordinator::bugs::RESTORE_TIMES_OUT in "restoring" violates FairSuspicion),
    bug!(coordinator::bugs::RESTORE_BEFORE_FENCE in "swarm" violates Fencing),
    bug!(barriers::bugs::PENDING_BASE_DELETED in "increments" with CONCURRENT,
        violates DurableFiles | RestoreLatest | Progress),
    bug!(coordinator::bugs::DAMAGED_REPLICA_COUNTS in "replicated" violates DurableFiles),
    bug!(task::bugs::CREDITS_HELD_BACK in "back-pressure" violates Progress | NoStall,
        harmless: "credits are sent at once when they reach half of a channel's window, so the \
                   delayed ones never starve a sender"),
    bug!(services::bugs::BACKLOG_OVERTAKEN in "thin-links"
        violates DurableFiles | LegalOrder | ConsistentCut),
    bug!(worker::bugs::SOURCE_LEFT_THROTTLED in "overtaken" violates NoStall | Progress),
    bug!(task::bugs::OPEN_BATCH_LEFT_BEHIND in "overtaken" violates ConsistentCut | LegalOrder),
    bug!(task::bugs::INCREMENT_AFTER_FAILURE in "increments" with CONCURRENT,
        violates StateEqualsOracle),
    bug!(worker::bugs::BROKEN_JOB_ADOPTED in "swarm-control"
        violates Progress | LegalOrder | NoLoss | NoStall),
    bug!(worker::bugs::DEPOSED_LEADER_FOLLOWED in "elastic" violates Fencing),
    bug!(acking::bugs::OFFSETS_AHEAD_OF_ACKS in "trees" violates NoLoss),
    bug!(task::bugs::RESTORED_PARTITIONS_LOST in "savepoints"
        with &["input.partitions=2", "rescaled-from.words=2"],
        violates ConsistentCut | NoLoss | Progress),
    bug!(task::bugs::NEWEST_TRANSACTION_RECOVERED in "handover" with &[
        "fault.3={on={event='checkpoint-completed',since='62%'},crash.who='worker-of:publish'}"],
        violates NoLoss | Progress),
    bug!(coordinator::bugs::DEPARTED_STILL_USED in "elastic" violates OnlyMembers),
    bug!(task::bugs::NEXT_READ_AGAIN in "trees" violates ReadOnce | PendingLimit),
    bug!(kafka::bugs::FENCED_SINK_CONTINUES in "paused-writer" violates Progress | NoLoss),
    bug!(services::bugs::ANSWER_DROPPED in "thin-links" violates Progress | NoStall),
    bug!(kafka::bugs::COMMITTED_BY_LEADER_ALONE in "brokers" violates CommittedRecords),
    bug!(coordinator::bugs::UNCLEAN_ELECTION in "out-of-sync" violates CommittedRecords),
    bug!(coordinator::bugs::BROKER_NEVER_FENCED in "brokers"
        with &[FEW_WORDS, "fault=[{ at='30%', crash={ who='broker', down='forever' } }]"],
        violates Progress),
    bug!(kafka::bugs::LAGGING_REPLICA_KEPT in "brokers"
        with &[FEW_WORDS,
            "fault=[{ at='30%', cut={ from='broker-1', to='broker-2', for='forever' } }]"],
        violates Progress),
    bug!(kafka::bugs::MIN_INSYNC_IGNORED in "brokers"
        with &[FEW_WORDS, "services.broker.min-insync-replicas=3"],
        violates CommittedRecords),
    bug!(kafka::bugs::FENCED_LEADER_HOLDS_CLIENTS in "word-count"
        with &[FEW_WORDS, "recovery=changelog", "topology.services.publish=out",
            "services.out={ kind='kafka', nodes=3 }",
            "fault=[{ at='20%', cut={ from='out-1', to='leader', for='forever' } }]"],
        violates Progress),
    bug!(kafka::bugs::ACKED_BEFORE_REPLICATED in "word-count" with FENCED_LEADER,
        violates NoLoss),
    bug!(coordinator::bugs::FAILURES_FORGOTTEN in "failures" violates RestartStrategy),
    bug!(coordinator::bugs::RESTARTED_AT_ONCE in "failures" violates RestartStrategy),
    bug!(coordinator::bugs::SESSION_NOT_AWAITED in "failures" with FLINK, violates EngineProfile),
    bug!(worker::bugs::TASKS_OUTLIVE_LEADER in "failures" with FLINK, violates EngineProfile),
    bug!(coordinator::bugs::REGIONS_COUNTED_ONCE in "regions"
        with &["restart-strategy.fixed-delay.attempts=3"],
        violates RestartStrategy),
    bug!(coordinator::bugs::SCALED_DOWN_AT_ONCE in "failures" with ADAPTIVE,
        violates EngineProfile),
    bug!(coordinator::bugs::MOVED_WITHOUT_NIMBUS in "failures" with NO_NIMBUS,
        violates EngineProfile),
    bug!(supervisor::bugs::ORPHAN_NOT_WATCHED in "failures" with ONE_SUPERVISOR, violates Progress),
    bug!(coordinator::bugs::BLACKLIST_NOT_RELEASED in "failures" with ONE_SUPERVISOR,
        violates Progress),
    bug!(kafka::bugs::FETCH_AWAITED_FOREVER in "data-storm" violates NoStall),
    bug!(worker::bugs::INPUT_UNNOTICED in "back-pressure" violates NoStall),
    bug!(checkpoint_store::bugs::ROT_OVERLOOKED in "replicated" violates DurableFiles),
    bug!(coordinator::bugs::SAVEPOINTS_NOT_MENDED in "replicated" violates DurableFiles),
    bug!(kafka::bugs::PRE_COMMITS_COMPACTED in "handover"
        with &["fault.3.crash={who=\"sink-system\",down=\"1s\"}"],
        violates NoLoss | Progress),
    bug!(checkpoint_store::bugs::FILE_NAME_NOT_SYNCED in "replicated" with &["disk.sync=50ms"],
        violates DurableFiles),
    bug!(checkpoint_store::bugs::PIPELINE_FAILURE_HIDDEN in "replicated" violates DurableFiles),
    bug!(checkpoint_store::bugs::STORE_MEMORY_LEAK in "replicated" violates MemoryReleased),
    bug!(supervisor::bugs::SLOT_LEFT_EMPTY in "swarm-control" violates Progress | NoStall),
    bug!(stateful_bolts::bugs::ROLLBACK_KEEPS_TXID in "trees" violates Progress | NoStall),
    bug!(clients::bugs::LATE_ANSWER_TAKEN in "queries" violates CurrentAnswers),
    bug!(task::bugs::LOCAL_LOAD_IGNORED in "states"
        with &["topology.cpu.alerts=1ms", "flow.credits=100"],
        violates Threshold,
        harmless: "it costs throughput, which no invariant demands; a threshold on the latency \
                   shows it"),
    bug!(raft::bugs::RAFT_SNAPSHOT_DROPS_TAIL in "consensus" violates DurableQuorum),
    bug!(raft::bugs::RAFT_LEASE_OUTLIVES_TRANSFER in "transfer" violates Linearizable),
    bug!(raft::bugs::RAFT_TRANSFER_NEVER_ENDS in "elastic" violates Available),
    bug!(acking::bugs::EMITTED_BEFORE_COMMIT in "trees"
        with &["recovery=acking", "guarantee=at-most-once"], violates ReadOnce),
    bug!(task::bugs::PENDING_FORGOTTEN in "trees" with &["recovery=acking"], violates NoLoss),
    bug!(time::bugs::WATERMARK_OF_FASTEST in "page-views" with LATE_VIEWS,
        violates LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!(time::bugs::IDLE_HOLDS_BACK in "page-views" with IDLE_SOURCES,
        violates LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!(task::bugs::WATERMARK_FORGOTTEN in "page-views" with VISITORS,
        violates LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!(task::bugs::WATERMARK_OVERTAKES_RESULTS in "page-views" with LATE_VIEWS,
        violates StateEqualsOracle | LegalOrder | OutputEqualsOracle | ConsistentCut),
    bug!(task::bugs::TIMER_TOO_LATE in "operators"
        violates OperatorEqualsSpecification | LegalOrder | StateEqualsOracle | OutputEqualsOracle
            | ConsistentCut),
    bug!(task::bugs::TIMERS_NOT_RESTORED in "page-views" with LATE_VIEWS,
        violates OperatorEqualsSpecification | StateEqualsOracle | OutputEqualsOracle | LegalOrder
            | ConsistentCut),
    bug!(task::bugs::DELETED_TIMER_KEPT in "page-views" with VISITORS,
        violates LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!(task::bugs::CALLED_TIMER_KEPT in "page-views" with VISITORS,
        violates StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!(task::bugs::STALE_WATERMARK_SEEN in "page-views" with LATE_VIEWS,
        violates OperatorEqualsSpecification | StateEqualsOracle | OutputEqualsOracle | LegalOrder
            | ConsistentCut),
    bug!(task::bugs::SOURCE_TIME_FORGOTTEN in "page-views" with LATE_VIEWS,
        violates LegalOrder | StateEqualsOracle | OutputEqualsOracle | ConsistentCut),
    bug!(time::bugs::DISORDER_IGNORED in "page-views" with LATE_VIEWS,
        violates StateEqualsOracle | OutputEqualsOracle | LegalOrder | ConsistentCut),
    bug!(task::bugs::DRAIN_ENDS_ONE_PARTITION in "page-views" with DRAINED,
        violates EqualsReference),
    bug!(task::bugs::IDLENESS_SKIPPED in "page-views" with QUIET, violates EqualsReference),
    bug!(task::bugs::END_OF_INPUT_MISSED in "page-views" with LATE_VIEWS,
        violates ConsistentCut | StateEqualsOracle | OutputEqualsOracle | LegalOrder),
    bug!(changelog::bugs::RESTORE_CUT_SHORT in "topics" violates OutputEqualsOracle),
    bug!(changelog::bugs::PREFETCHED_CONSUMED in "topics"
        violates Progress | NoLoss | LegalOrder | OutputEqualsOracle),
    bug!(changelog::bugs::POSITION_BEHIND_STATE in "topics"
        violates NoDuplicate | Progress | LegalOrder | OutputEqualsOracle),
    bug!(rabbitmq::bugs::ACKNOWLEDGED_UP_TO in "queue" violates NoLoss),
    bug!(rabbitmq::bugs::HELD_RECORDS_DROPPED in "queue" violates NoLoss),
    bug!(rabbitmq::bugs::RETURNED_BEHIND_OTHERS in "queue" violates QueueOrder),
    bug!(rabbitmq::bugs::ACKNOWLEDGEMENT_FORGOTTEN in "queue" violates AcknowledgedForGood),
    bug!(rabbitmq::bugs::CONFIRMED_BEFORE_DURABLE in "queue" with &["disk.sync=50ms"],
        violates NoLoss),
    bug!(task::bugs::SOURCE_NOTIFIED_EARLY in "word-count" with &["services.broker.kind=rabbitmq"],
        violates NoLoss),
    bug!(rabbitmq::bugs::UNCONFIRMED_FORGOTTEN in "queue" violates NoLoss),
    bug!(rabbitmq::bugs::MESSAGE_IDS_FORGOTTEN in "queue"
        with &["disk.sync=50ms", "services.sink-system.remove-duplicates=true"],
        violates PublishedMessages),
    bug!(cassandra::bugs::HINT_COUNTS in "swarm-table" with QUORUM_TABLE,
        violates AcknowledgedRows | ReplicasAgree),
    bug!(cassandra::bugs::HINT_STAMPED_ANEW in "table" violates AcknowledgedRows | ReplicasAgree),
    bug!(cassandra::bugs::FIRST_ANSWER_COUNTS in "table" violates AcknowledgedRows),
    bug!(cassandra::bugs::READ_REPAIR_SKIPPED in "swarm-table" with READ_ONLY,
        violates AcknowledgedRows),
    bug!(cassandra::bugs::LAST_TO_ARRIVE_WINS in "table" violates ReplicasAgree | AcknowledgedRows),
    bug!(store_client::bugs::UPLOAD_NOT_COMPLETED in "objects" violates DurableFiles),
    bug!(store_client::bugs::REFUSED_REQUEST_FORGOTTEN in "objects" violates Progress | NoStall),
    bug!(object_store::bugs::ABANDONED_UPLOAD_KEPT in "objects" violates MemoryReleased),
    bug!(hdfs::bugs::LEASE_UNCHECKED in "growing-files" violates SingleWriter),
    bug!(hdfs::bugs::UNFLUSHED_READ in "growing-files" violates FlushedData),
    bug!(hdfs::bugs::RENAME_NOT_SYNCED in "growing-files"
        with &["services.broker.rename=true", "services.broker.records=100"],
        violates FlushedData),
    bug!(task::bugs::OUTDATED_ROWS_READ in "swarm-remote"
        violates StateEqualsOracle | OutputEqualsOracle),
    bug!(task::bugs::WAITING_BATCH_OVERTAKEN in "swarm-remote" violates ConsistentCut | LegalOrder),
    bug!(task::bugs::CHANGED_ROWS_DROPPED in "swarm-remote"
        violates StateEqualsOracle | OutputEqualsOracle),
    bug!(coordinator::bugs::DEACTIVATION_FORGOTTEN in "reference" with &[
            "input.words.count=20000",
            "operation=[{ at = '20%', deactivate = {} }, { at = '60%', activate = {} }]",
        ],
        violates Inactive),
    bug!(supervisor::bugs::OTHER_WORKERS_KILLED in "shared-cluster" violates Progress),
    bug!(postgres::bugs::UNDONE_CHANGES_READ in "database" violates ServiceRules),
    bug!(postgres::bugs::OLD_KEY_MISSING in "database" violates ServiceRules),
    bug!(postgres::bugs::READ_BEFORE_COMMIT in "database" violates ServiceRules),
    bug!(postgres::bugs::PREPARED_FORGOTTEN in "database" violates NoLoss | Progress),
    bug!(postgres::bugs::COMMIT_PREPARED_DISCARDS in "database" violates OutputEqualsOracle),
    bug!(postgres::bugs::PREPARED_COMMITTED_AT_START in "database"
        violates VisibleOnlyWhenComplete),
    bug!(part_files::bugs::PART_NOT_TRUNCATED in "word-count" with PART_FILES,
        violates VisibleOnlyWhenComplete),
    bug!(part_files::bugs::OPEN_PART_FORGOTTEN in "word-count" with PART_FILES,
        violates NoLoss | Progress),
    bug!(table_format::bugs::LAST_COMMIT_UNCHECKED in "word-count" with TABLE_FORMAT,
        violates ServiceRules | NoDuplicate),
    bug!(table_format::bugs::LOST_RACE_IGNORED in "word-count" with TABLE_FORMAT,
        violates NoLoss | Progress),
    bug!(table_format::bugs::FILES_MERGED_BACKWARDS in "shared-cluster" with KEYED_TABLE,
        violates OutputEqualsOracle),
    bug!(table_format::bugs::DELETES_NOT_MERGED in "shared-cluster" with KEYED_TABLE,
        violates OutputEqualsOracle),
    bug!(services::bugs::LAST_LOCKS_KEPT in "word-count" with SHARED_ROWS, violates Progress),
    bug!(kafka::bugs::STABLE_OFFSET_STUCK in "word-count" with SHARED_TOPIC,
        violates NoLoss | Progress),
    bug!(services::bugs::LOCKS_IGNORED in "shared-cluster" with FOREIGN_ROWS,
        violates ServiceRules),
    bug!(postgres::bugs::OWN_ROWS_CACHED in "shared-cluster" with FOREIGN_ROWS,
        violates ServiceRules),
    bug!(postgres::bugs::CONFLICT_IGNORED in "database" violates NoLoss | OutputEqualsOracle),
    bug!(postgres::bugs::STANDBY_ANSWERS in "look-ups" violates AcknowledgedRows),
    bug!(cassandra::bugs::EMPTY_REPLICA_ANSWERS in "table"
        with &["services.table.write=all", "services.table.read=one"], violates AcknowledgedRows),
    bug!(kafka::bugs::COPY_COUNTS_TOO in "topics"
        with &["recovery=active-replication", "flow.fetch=3"],
        violates LegalOrder | NoDuplicate | NoLoss),
    bug!(acking::bugs::WINDOW_NOT_REPLAYED in "swarm-recovery" with REPLAY, violates RestoreLatest),
    bug!(acker::bugs::COMMITTED_NOT_RETRIED in "swarm-lookups" violates NoLoss | Progress),
    bug!(barriers::bugs::CLEANED_BEFORE_BATCH in "swarm-recovery" with BATCHES,
        violates RestoreLatest | DurableFiles | Progress),
    bug!(task::bugs::ACKER_WITHOUT_TICKS in "swarm-lookups" violates MemoryReleased),
    bug!(acker::bugs::PENDING_UNLIMITED in "swarm-acking" violates PendingLimit),
    bug!(acking::bugs::COMMIT_OFF_BY_ONE in "swarm-recovery" with AT_MOST_ONCE, violates ReadOnce),
    bug!(stateful_bolts::bugs::ROLLBACK_ACKS_INPUTS in "swarm-acking" violates NoLoss),
    bug!(stateful_bolts::bugs::PREPARED_BY_ONE in "swarm-acking"
        violates RestoreLatest | ConsistentCut),
    bug!(coordinator::bugs::FAILURES_NEVER_EXPIRE in "swarm-recovery"
        with &["draw=[]", FAILURE_RATE], violates RestartStrategy),
    bug!(task::bugs::FAIL_TAKEN_FOR_ACK in "swarm-lookups" violates NoLoss),
    bug!(task::bugs::LATE_ANCHOR_IGNORED in "swarm-lookups" violates NoLoss),
    bug!(task::bugs::ACKED_ON_RETURN in "swarm-lookups" violates NoLoss),
    bug!(micro_batches::bugs::BATCH_RENUMBERED in "batches" violates NoDuplicate),
    bug!(micro_batches::bugs::FAILED_BATCH_PASSED in "batches" with PIPELINED,
        violates Tolerance | NoLoss | Progress),
    bug!(micro_batches::bugs::NEXT_BATCH_PERSISTED in "batches" with PIPELINED,
        violates VisibleOnlyWhenComplete),
    bug!(task::bugs::BATCH_END_FORGOTTEN in "batches" violates NoLoss),
    bug!(task::bugs::ONE_STATE_PER_EXECUTOR in "topics"
        with &["rescaled-from.count=2", "topology.executors.count=1", "input.words.count=2000"],
        violates RestoreLatest | OutputEqualsOracle),
    bug!(coordinator::bugs::RESCALE_AWAITS_CHECKPOINT in "topics" with &[
            "rescaled-from.count=1",
            "fault=[]",
            "cluster.worker-start-timeout=500ms",
            "input={ rate='20/s', words={ count=500 } }",
        ],
        violates Rebalance),
    bug!(changelog::bugs::LOST_TASK_KEEPS_STATE in "topics" with &[
            "services.broker={ kind='kafka', group.max-poll-interval='1s' }",
            "input.words.count=2000",
            "fault=[{ at='40%', slow-cpu={ who='worker-of:count', factor=50, for='3s' } }]",
        ],
        violates OutputEqualsOracle | LegalOrder | NoDuplicate | NoLoss),
    bug!(changelog::bugs::UNCOMMITTED_KEPT in "topics" with &[
            "state.backend=log",
            // The worker's messages are lost, and then it crashes.
            r#"fault=[
                { at = "30%", isolate = { who = "worker-of:count", for = "2s" } },
                { at = "8500ms", crash = { who = "worker-of:count" } },
            ]"#,
        ],
        violates Progress | OutputEqualsOracle | NoDuplicate | NoLoss | LegalOrder),
    bug!(operators::bugs::PARTNER_NOT_NOTED in "operators" violates OperatorEqualsSpecification),
    bug!(operators::bugs::PARTNER_DROPPED_EARLY in "operators"
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::NEWEST_VERSION_JOINED in "operators"
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::PATTERN_BY_ARRIVAL in "operators" violates OperatorEqualsSpecification),
    bug!(operators::bugs::PATTERN_OUTLIVES_ITS_TIME in "operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::RETRACTION_IGNORED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::LONELY_ROW_KEPT in "sellers" violates OperatorEqualsSpecification),
    bug!(sql::bugs::RANK_FORGETS_OTHERS in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::FIRST_ROW_BY_ARRIVAL in "sellers" with &[FIRST_BIDS],
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::EMPTY_GROUP_KEPT in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::TTL_NOT_RENEWED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::BATCH_KEEPS_LAST_UPDATE in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::OLD_SLICE_MERGED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::QUIET_WINDOW_SKIPPED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::SESSION_START_MOVED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::SHARED_ROWS_PURGED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::PEERS_SPLIT in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::LATER_FRAMES_STALE in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::NULL_KEYS_JOINED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::EQUAL_ROWS_STORED_ONCE in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::PADDING_NOT_RESTORED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::SEMI_MATCH_NOT_COUNTED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::ONE_SIDED_WINDOW_SKIPPED in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::EARLIER_PARTNER_FORGOTTEN in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::VALID_VERSION_DROPPED in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::FILTERED_ANSWER_COUNTS in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::DISPLACED_ROW_KEPT in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::TIE_KEEPS_OLDER_ROW in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::SORTED_BY_TIME_ONLY in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::MEASURE_IGNORES_VARIABLE in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::EARLIER_ROW_NOT_RESTORED in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::CONFLICT_OVERWRITES in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::MISSING_WATERMARK_IS_ZERO in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(sql::bugs::CHAIN_DROPS_DELETES in "sql-operators" violates OperatorEqualsSpecification),
    bug!(sql::bugs::SOURCE_CHAIN_SKIPS_ROWS in "sql-operators"
        violates OperatorEqualsSpecification),
    bug!(worker::bugs::NONCES_START_AGAIN in "swarm-wire" violates UniqueNonces),
    bug!(worker::bugs::DAMAGED_FRAME_SKIPPED in "swarm-wire"
        violates LegalOrder | NoLoss | ConsistentCut | NoStall | Progress),
    bug!(worker::bugs::REPLAYED_FRAME_TAKEN in "swarm-wire"
        violates ConsistentCut | NoDuplicate | LegalOrder),
    bug!(kafka::bugs::SEGMENT_EXPIRES_EARLY in "input"
        with &["input.retention=3s", "fault.1.crash.down=6s"], violates NoLoss),
    bug!(kafka::bugs::ASSIGNED_BEFORE_REVOKED in "word-count" with CONSUMER_GROUP,
        violates ServiceRules),
    bug!(kafka::bugs::RETRY_APPENDED_AGAIN in "word-count" with UNANSWERED_SINK,
        violates NoDuplicate | OutputEqualsOracle | NoLoss),
    bug!(kafka::bugs::ABORT_MARKER_SKIPPED in "word-count" with SINK_BROKERS,
        violates NoLoss | Progress),
    bug!(kafka::bugs::COMMIT_COMPLETED_TWICE in "word-count" with CHANGELOG_BROKERS,
        violates NoDuplicate | LegalOrder | OutputEqualsOracle),
    bug!(kafka::bugs::NEWEST_RECORD_COMPACTED in "accounts" violates OutputEqualsOracle),
    bug!(operators::bugs::TOMBSTONE_IGNORED in "accounts" violates OperatorEqualsSpecification),
    bug!(operators::bugs::EVENTS_APPLIED_TWICE in "operators" violates OperatorEqualsSpecification),
    bug!(operators::bugs::WINDOW_END_INCLUSIVE in "operators" violates OperatorEqualsSpecification),
    bug!(operators::bugs::CLOSED_WINDOW_REOPENED in "operators" with LATE_EVENTS,
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::LATE_FIRING_SKIPPED in "operators" with LATE_EVENTS,
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::BATCH_WINDOW_KEPT in "operators" with BATCH_WINDOWS,
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::UNMATCHED_RIGHT_DROPPED in "operators"
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::RIGHT_CHANGE_NOT_JOINED in "operators"
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::BROADCAST_UPDATE_IGNORED in "operators"
        violates OperatorEqualsSpecification),
    bug!(operators::bugs::TOMBSTONE_NOT_EMITTED in "operators"
        violates OperatorEqualsSpecification),
    bug!(task::bugs::OLD_OWNER_ANSWERS in "swarm-remote" with FOREIGN_STATE,
        violates CurrentAnswers),
    bug!(task::bugs::WRITES_PASS_BARRIERS in "swarm-remote" with FOREIGN_STATE,
        violates ConsistentCut | LegalOrder | StateEqualsOracle),
    bug!(cassandra::bugs::COUNTER_UNLOCKED in "swarm-table" with UPDATES,
        violates AcknowledgedRows),
    bug!(cassandra::bugs::FIRST_BALLOT_COUNTS in "swarm-table" with UPDATES, violates Linearizable),
    bug!(cassandra::bugs::BATCH_IN_PARTS in "swarm-table" with UPDATES,
        violates ReplicasAgree | AcknowledgedRows),
    bug!(task::bugs::LOCAL_STATE_OVERLOOKED in "word-count"
        with &["state.backend=log", "fault=[{ at='50%', crash.who='worker' }]"],
        violates LocalRecovery),
    bug!(barriers::bugs::CHECKPOINT_NEVER_EXPIRES in "word-count"
        with &["fault=[{ at='20%', pause={ who='store', for='30s' } }]"],
        violates CheckpointSchedule),
    bug!(coordinator::bugs::REBALANCE_KEEPS_WORKERS in "word-count"
        with &["operation=[{ at='10%', rebalance.workers=1 }]"], violates Rebalance),
    bug!(coordinator::bugs::ACTIVATION_ONLY_CONFIRMED in "word-count"
        with &["operation=[{ at='10%', activate={} }]"], violates Operations),
    bug!(raft::bugs::RAFT_PREVIOUS_TERM_UNCHECKED in "figure-eight"
        violates LogMatching | StateMachineSafety | DurableQuorum),
];
