//! The checks of a run: which of them ran, why the others did not, and warnings about the job.

use stormglass_format::budget::Name;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use crate::finding::{OutputRow, UserText, named};

mod classes;

/// A part of the verdict.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a check", plural = "checks")]
pub enum CheckKind {
    /// Every record takes effect.
    NoLoss,
    /// No record takes effect twice.
    NoDuplicate,
    /// Saved state equals that of the oracle, which runs the same spouts and bolts.
    State,
    /// Published outputs equal those of the oracle.
    Outputs,
    /// Listed as skipped for a killed job: the four checks above end at its last commit.
    AfterLastCommit,
    /// Where `state` cannot tell: the job publishes the same rows if a bolt loses its fields.
    StateInFields,
    /// The job publishes the same rows if a new process continues from its state.
    StateInMemory,
    /// The built-in operators before a sink emit what their specifications compute.
    Audit,
    /// Like `audit`, but only for a random sample of keys, as `audit` asks for.
    SampledAudit,
    /// State or outputs that the topology declares commutative are the same in another order.
    AnyOrder,
    /// The table of a sink equals the batch result, computed from the whole input without bolts.
    WholeInput,
    /// The plan of a query gives its batch result in a control run: without expiry, late rows or
    /// faults.
    Plan,
    /// The table of a sink equals the rows that a file, a query or a model expects.
    ExpectedRows,
    /// A rule of the user holds after each commit.
    Always,
    /// A sink has the rows and fields on which runs without faults agree.
    StableRows,
    /// The sinks of a job with subprocesses have the rows of the run without faults.
    SameRows,
    /// A service has in the end the rows that it has reported as visible.
    FinalRows,
    /// The copy of a database's tables equals the original tables.
    View,
    /// The invariants of coordinators, workers, brokers and stores.
    Cluster,
    /// The thresholds of the scenario.
    Thresholds,
    /// Skipped time or a branch equals the run without that shortcut.
    ReferenceRun,
}

/// A check, and whether it ran. Failures of checks that ran are in the verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckFacts {
    /// Which check this is.
    pub check: CheckKind,
    /// The sink, metric or submitted topology that was checked; `None` for the whole job.
    pub subject: Option<String>,
    /// The reason, if the check did not run.
    pub skipped: Option<Skipped>,
}

named! {
    /// The reason why a check did not run. A check of something that the job does not guarantee is
    /// not listed at all.
    Skipped:
    /// The oracle for changelogs cannot repeat what the job did.
    NotRepeated:
        "with changelogs or active replication the oracle cannot repeat timers, clocks, random \
        numbers, custom groupings or best-effort bolts",
    /// The job ended early, or did not finish.
    Unfinished: "the job did not process its whole input",
    /// A finding has ended the check, and the verdict names it. No run that passes has this reason.
    AlreadyDecided: "the run has failed or is inconclusive",
    /// After a restart without event time, bolts cannot tell which records are late.
    EventTimeLost:
        "watermarks were reset by a restart (`checkpoint.event-time`), so late records may \
        have passed unnoticed",
    /// The watermark of a bolt overtook results of an upstream bolt.
    Overtaken: "timer results arrived late at a downstream bolt",
    /// User code asked for the time or for a random number.
    UsesClock: "a spout or bolt uses the clock or random numbers",
    /// User code fails when the records are reordered.
    FailsInOtherOrder { error: UserText }:
        "a spout or bolt fails when the records are reordered: {error}",
    /// The job cannot be executed without a cluster.
    NeedsCluster { component: Name }:
        "{component} has ticks, look-ups or external code, which need a cluster",
    /// A bolt draws more or fewer random numbers without its fields, and the job's rows differ.
    DrawsDiffer { bolt: Name }:
        "the rows change with the fields of {bolt}, but so does its number of random draws",
    /// A queue has dead letters, or the job lost a checkpoint whose records were acknowledged.
    InputRemoved: "a queue has removed records that the job may not have read",
    /// An upgrade changed or drained the job, or discarded its state.
    Upgraded: "the upgrade changed the job or its state, so no single batch result applies",
    /// `audit` asks for a sample, and nothing suggests wrong rows.
    LargeInput { records: u64 }:
        "`audit` asks for a sample, so the plan was checked on the first {records:record}; \
        `--audit all` compares all rows",
    /// Effects were repeated or lost, as the guarantee allows.
    EffectsRepeated { restarts: u64, replayed: u64 }:
        "after {restarts:restart} and {replayed:replayed record} the guarantee allows different \
         results",
    /// The topology has no reference computation for this result.
    NoReference:
        "the topology defines no `whole_input` reference, so bugs in its own logic go undetected",
    /// The reference computation gave no result.
    Abstained { reason: UserText }: "{reason}",
    /// The service has no `rows`, or was still recovering.
    RowsNotListed:
        "the service lists no `rows`, so outputs that it drops after their commit go undetected",
    /// A fault may have destroyed rows of the service.
    DiskDataLost:
        "the disk of the service lost data, so it may lack rows from before its last crash",
    /// An operator has restored a state that no known inputs explain, as after an upgrade that
    /// changes it. Its other keys are audited.
    UnknownState { bolt: Name, key: OutputRow }:
        "the inputs behind the state that {bolt} restored for the key {key} are unknown",
    /// Runs without faults disagree on the number of a sink's rows.
    UnstableRows: "its rows differ even between runs without faults",
    /// The metric of a threshold was never measured.
    NoSample: "the run never measured this metric",
}

named! {
    /// A condition that the author of a job probably did not intend. Its
    /// [class](Warning::class) decides whether the run can pass.
    Warning:
    /// A sink has published nothing from an input with records.
    NothingPublished { sink: Name, records: u64 }:
        "{sink} published nothing; the input has {records:record}",
    /// A remark on a component's code, which runs in a subprocess or a JVM.
    UserCode { component: Name, note: UserText }: "{component}: {note}",
    /// A subprocess has emitted a tuple that a worker of Storm does not survive.
    WorkerEnds { component: Name, cause: UserText }: "{component}: {cause}",
    /// The state of a jar expires in an outage, and that changes the rows of a sink.
    StateExpires { sink: Name, effect: UserText }: "{sink}: {effect}",
    /// A job takes no checkpoints. Its input ends, or the user allows it.
    NoCheckpoints { effects: UserText }: "checkpoints are off, so {effects}",
    /// A request has waited for a lock of another job in a shared service.
    LockWait { service: Name, waited: Span }:
        "a write to {service} waited {waited} for a lock that another job's transaction held",
    /// An unfinished job has waited for a lock for longer than a checkpoint may take.
    LockNotReleased { service: Name, waited: Span }:
        "a write to {service} waited {waited} for another job's lock: that job is down, or both \
        are in a deadlock, which a restart by `checkpoint.tolerated-failures = 0` would end",
    /// Another job that writes the same topic has held back the last stable offset.
    HeldBack { service: Name, age: Span }:
        "committed records in {service} were hidden from `read_committed` by another job's \
        transaction, which was open for at least {age}",
    /// Transactions of tasks with changelogs have timed out.
    TransactionsExpired { count: u64, timeout: Span }:
        "{count:transaction} exceeded `sink.transaction-timeout` ({timeout}), so tasks dropped \
        their state and restored it from the changelog",
    /// Transactions have expired during a restart, and none of them happened to be pre-committed.
    OutageExceedsTransactions { outage: Span, timeout: Span }:
        "the job was down for {outage}, beyond its transaction timeout ({timeout}): such an \
        outage just after a checkpoint loses rows",
    /// A time to live is not much longer than a recovery. The oracle expires state as the run did.
    RecoveryOutlastsTtl { bolt: Name, state: Name, ttl: Span, delay: Span }:
        "a restart or upgrade has delayed records by about {delay}, but `{state}` of {bolt} \
        expires after {ttl}: they can find it empty, which can change the rows",
    /// Threads of a job with changelogs left their consumer group, as after Kafka's
    /// `max.poll.interval.ms`.
    GroupLeft { count: u64, service: Name, interval: Span }:
        "processing a poll exceeded `services.{service}.group.max-poll-interval` ({interval}), so \
        tasks left the group and restored their state in {count:rebalance}; raise it, or lower \
        `flow.fetch`",
    /// The real engine is known to behave differently under a fault that took effect.
    ProfileDiffers { engine: Name, fault: Option<u64>, difference: UserText }:
        "{engine} differs from this run{fault: under fault *|}: {difference}",
    /// A standby has taken over from Flink's JobManager, and nothing says that the cluster has one.
    HighAvailabilityAssumed:
        "high availability is assumed, because there are several coordinators; without it the job \
        ends with its JobManager (`high-availability.type`, `cluster.high-availability`)",
    /// A job with Flink's profile stalls under a permanent fault that heartbeats do not reveal.
    FlinkKeepsWorker { left: u64 }:
        "Flink stalls here, too, with {left:worker} left: it deploys to a faulty machine again \
        until that is taken offline, because only batch jobs have a blocklist (FLIP-224)",
    /// A job with Storm's profile stalls under a permanent fault that heartbeats do not reveal.
    StormKeepsWorker { left: u64 }:
        "Storm stalls here, too, with {left:worker} left: its `BlacklistScheduler` avoids lost \
        supervisors and slots, but not a worker that still sends heartbeats",
    /// A job stalls because the disk of a partition's leader hangs.
    KafkaKeepsLeader { broker: Name }:
        "Kafka stalls here, too, until {broker} is stopped: it stays the leader while its disk \
        hangs, because only an I/O error takes a log directory offline (KIP-858, KAFKA-8733)",
    /// A partition has had too few in-sync replicas.
    KafkaLacksReplicas { service: Name }:
        "Kafka stalls here, too: with fewer than `services.{service}.min-insync-replicas` in sync, \
        it refuses `acks=all` and shows no new records",
    /// A cut between two leaders has held up transaction markers.
    KafkaMarkersWait { service: Name }:
        "Kafka stalls here, too: transactions wait for the link between two brokers of \
        `{service}`, and no leader moves while both reach the controller",
    /// A broker with the input was fenced without closing its connections.
    KafkaConsumersWait { service: Name }:
        "Kafka's consumers wait 30s for a silent leader of `{service}`, and for a fenced one until \
        it reaches the controller; sources here read from any replica, and can recover sooner",
    /// A broker was stopped in an orderly way.
    KafkaShutsDown { service: Name }:
        "Kafka's controlled shutdown is not simulated: the leaders of `{service}` move only when a \
        session ends, so the job waits longer than it would",
    /// A broker was fenced late, because the coordinators had a fault.
    KafkaControllerShared { service: Name }:
        "the coordinators are also the controller of `{service}`, so their fault has delayed a \
        broker's failover; Kafka has controllers of its own",
    /// A job with Flink's profile waits for workers that are lost for good.
    FlinkLacksSlots { left: u64, needed: u64 }:
        "Flink's default scheduler stalls on {left} of {needed:worker}, unless they have free \
        slots or new ones start; its adaptive scheduler continues (FLIP-160)",
    /// A sink has neither committed nor aborted the transactions of a failed attempt.
    TransactionsLeft { sink: Name, count: u64 }:
        "{sink} leaves {count:prepared transaction} of failed attempts open, which can hold locks \
        or block readers; abort them when a task recovers",
    /// The script has the shape of a known defect of Flink.
    FlinkDefect { place: Name, defect: UserText }: "{place}: {defect}",
    /// The user's rows meet a known defect of Flink, which has the name `kind`.
    FlinkDefectMet { place: Name, sink: Name, kind: Name, defect: UserText }:
        "{place}: your rows meet {defect}",
    /// The script has the shape of a known defect of Flink, and not all of the user's rows could be
    /// searched for it.
    FlinkDefectUnsearched { place: Name, sink: Name, kind: Name, defect: UserText }:
        "{place}: not all of your rows could be searched for {defect}",
    /// The subprocess of a spout has emitted all its tuples before the first fault.
    SpoutRanDry { spout: Name, tuples: u64 }:
        "{spout} had only {tuples:tuple}, all before the first fault: set `words.count` of its \
         input to {tuples}, or raise `topology.storm.idle-calls` if it only pauses",
    /// The job has finished, but its backlog grew until the end of its input.
    FallsBehind { job: Name, most: u64, arrive: u64 }:
        "the latency of {job} grows as long as input arrives: even without faults it manages \
        about {most:milli} of {arrive:milli} records/s",
    /// One partition held back the watermark of a bolt while others advanced.
    WatermarkStood { bolt: Name, time: Span, spout: Name, topic: Name,
        partition: u16, newest: Option<Name>, idles: bool }:
        "the watermark of {bolt} stood still for {time}, because {spout} read {newest:no event \
        time after *|no event time} from partition {partition} of topic {topic}{idles:|; an idle \
        timeout (`scan.watermark.idle-timeout`, `.idle_after(..)`) ignores idle partitions}",
    /// At the end of an endless input, one partition holds back the watermark of a bolt.
    WatermarkStands { bolt: Name, waiting: u64, spout: Name, topic: Name,
        partition: u16, newest: Option<Name>, idles: bool }:
        "the watermark of {bolt} stands still with {waiting:record} ahead of it, because {spout} \
        read {newest:no event time after *|no event time} from partition {partition} of topic \
        {topic}{idles:|; an idle timeout (`scan.watermark.idle-timeout`, \
        `.idle_after(..)`) ignores idle partitions}",
    /// A bolt looks up rows in a service that no component fills.
    NothingToLookUp { bolt: Name, service: Name }:
        "{bolt} finds no row in {service}, because nothing writes there; name that service for an \
        idempotent sink in `topology.services`, with a `recovery` whose sinks write to services",
    /// No record has a value for a column that the job needs.
    EmptyColumn { table: Name, column: Name, place: Name, cause: UserText }:
        "column `{column}` of table {table} is null in all records of {place}: {cause}",
    /// Columns of a sink's final table have no value in any row.
    NullColumns { sink: Name, columns: Name, is_generated: bool, cause: UserText }:
        "every row of sink {sink} has null in {columns}{is_generated: on generated input|}: \
        {cause}",
    /// The numbers of a column or field become times in the wrong unit.
    MisreadTime { table: Name, column: Name, error: UserText }:
        "as a time, `{column}` of table {table} is {error}",
    /// The sample of a table is further out of order than its watermark allows.
    TightWatermark { table: Name, delay: Name, records: u64, disorder: Name }:
        "the WATERMARK of table {table} allows a delay of {delay}, too little for \
         {records:record}; raise it above their out-of-orderness of {disorder}",
    /// Records of a sample do not arrive at their recorded timestamps.
    UnusedTimes { table: Name, records: u64 }:
        "the clock ignores {records:record} of {table} with a placeholder or far out-of-order \
         timestamp, so state may not expire; sort the file by time, oldest first",
    /// The sample of a table has values for a metadata column, and they are ignored.
    MetadataIgnored { table: Name, column: Name, place: Name }:
        "metadata column `{column}` of table {table} does not get the values in {place}: a line \
        sets only the timestamp and the headers of its record, with values of the column's type",
    /// A file sink has added rows to a partition that its watermark had committed. With
    /// `is_generated`, only generated rows are to blame.
    RowsAfterCommit { sink: Name, rows: u64, file: Name, is_generated: bool }:
        "{sink} shows {rows:row} after the commit of their partition, first in {file}: a reader \
        that starts at the commit misses them; raise `sink.partition-commit.delay`",
    /// A file sink cannot tell when to commit a partition.
    PartitionCommitFails { sink: Name, error: UserText, is_generated: bool }:
        "with these rows, Flink fails at a checkpoint of {sink}: {error}",
    /// A setting of the sink system has no effect on this job.
    SettingUnused { setting: Name, is_database: bool }:
        "`{setting}` has no effect, because {is_database:the sink system is a database, which has \
         its own `write-time`|no sink writes to the sink system}",
    /// A setting applies only under a condition that the scenario does not meet.
    SettingInapplicable { setting: Name, condition: Name }:
        "`{setting}` has no effect without {condition}",
    /// A Kafka service has a setting for spouts or for sinks, and none of them uses it.
    KafkaSettingUnused { setting: Name, is_for_spouts: bool }:
        "`{setting}` has no effect, because {is_for_spouts:no spout reads from|no sink writes to} \
        that service",
    /// The job that publishes the input has a setting that does not apply to such a job.
    UpstreamSettingUnused { setting: Name, is_of_topic: bool }:
        "`{setting}` of the job that publishes the input has no effect, because \
        {is_of_topic:its topic has `input.partitions` partitions and is never rewritten|the \
        reader's scenario describes the cluster}",
    /// Simulated records are too large for the network buffers.
    CoarseScale { scale: u64, fitting: u64 }:
        "at a scale of {scale}, channels hold more than their buffers, so checkpoints under \
        back-pressure take too long; lower `scale` to {fitting}",
    /// The checkpoint interval depends on a report that few sources of Flink make.
    BacklogReported { setting: Name }:
        "`{setting}` assumes a source that reports its backlog; Flink's Kafka source does not",
    /// A planted bug was switched on, and its code never ran.
    BugNotReached { bug: Name }:
        "the planted bug {bug} was never reached, so this run says nothing about it",
    /// An upgrade has lost or repeated the effects of records.
    UpgradeAnomaly { effect: Name, component: Name, state: Name }:
        "{effect} after the upgrade: `{state}` of {component}",
    /// A job starts from a savepoint that has the name and length of an open file.
    OpenFileChanged { sink: Name }:
        "the open file of {sink} may have changed since the savepoint: Flink then fails to start, \
        or commits a torn row; roll files at each checkpoint, or stop with the savepoint",
    /// A job starts without the state that names the open file of a sink.
    OpenFileAbandoned { sink: Name }:
        "on Flink the open or uncompacted files of {sink} stay hidden after a start without \
        state, so their rows are lost; drain the job, or start from a savepoint",
    /// The last deployment of a job stops without draining.
    OpenFileHidden { sink: Name }:
        "on Flink the last rows of {sink} can stay hidden in open or uncompacted files until the \
        job starts again; stop it with `drain = true`",
    /// A job starts from a savepoint again, after a checkpoint has subsumed it.
    SavepointClaimed:
        "an earlier job has started from the same savepoint: in the claim mode CLAIM, Flink has \
        deleted it at that job's first checkpoint, and this start fails; keep NO_CLAIM",
    /// A job whose asynchronous calls have a retry strategy is drained.
    RetriesEnded { operator: Name }:
        "on Flink a drain gives each waiting retry of {operator} one last attempt: its result is \
        final, and an exception fails the stop; stop without draining",
    /// The startup mode of a source differs from `upgrade.from`.
    StartsElsewhere { source: Name, position: Name, has_offsets: bool }:
        "without state, Flink starts {source} at {position}, not at {has_offsets:the committed \
         offsets|the first record}, so it loses or repeats different rows; change its startup \
         mode, or `upgrade.from`",
    /// A job starts from a savepoint that a restart has restored. Flink takes the last checkpoint.
    FailoverBehindSavepoint { sink: Name }:
        "the job restarted between the savepoint and the next checkpoint: on Flink, {sink} can \
        then get the rows before the savepoint twice, or lose them; take a new savepoint",
    /// A job starts from the offsets of a checkpoint that completed while a broker was away.
    OffsetsNotCommitted { source: Name, records: u64 }:
        "a broker was unreachable, so the offset commit may have failed: on Flink, {source} then \
         rereads {records:record} and repeats their outputs; start from the checkpoint",
    /// A planted bug acted, and no invariant was violated.
    BugNotNoticed { bug: Name, times: u64 }:
        "the planted bug {bug} was reached {times:time}, and violated no invariant",
}

impl Warning {
    /// Prefixes the warning's component with a submitted topology: `TOPOLOGY/COMPONENT`.
    pub fn in_topology(mut self, topology: &str) -> Warning {
        if let Warning::NothingPublished { sink: name, .. }
        | Warning::NothingToLookUp { bolt: name, .. }
        | Warning::HeldBack { service: name, .. }
        | Warning::LockWait { service: name, .. }
        | Warning::LockNotReleased { service: name, .. }
        | Warning::MetadataIgnored { table: name, .. }
        | Warning::RowsAfterCommit { sink: name, .. }
        | Warning::PartitionCommitFails { sink: name, .. }
        | Warning::EmptyColumn { table: name, .. }
        | Warning::NullColumns { sink: name, .. }
        | Warning::MisreadTime { table: name, .. }
        | Warning::UnusedTimes { table: name, .. }
        | Warning::TightWatermark { table: name, .. }
        | Warning::WatermarkStood { bolt: name, .. }
        | Warning::WatermarkStands { bolt: name, .. } = &mut self
        {
            name.0.insert_str(0, &format!("{topology}/"));
        }
        self
    }
}

impl CheckFacts {
    /// Creates a check of the whole job.
    pub fn new(check: CheckKind, result: Result<(), Skipped>) -> CheckFacts {
        CheckFacts { check, subject: None, skipped: result.err() }
    }
    /// Restricts the check to one sink or metric.
    #[must_use]
    pub fn with_subject(self, subject: &str) -> CheckFacts {
        CheckFacts { subject: Some(subject.to_string()), ..self }
    }
}
