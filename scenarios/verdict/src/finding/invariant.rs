//! The invariants that the checkers verify.

use stormglass_sim::units::Names;

/// A property that must always hold in a cluster that claims exactly-once. Reports print the
/// comment of a variant as its statement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "an invariant", plural = "invariants")]
pub enum Invariant {
    /// every record that will not be read again has its full effect
    NoLoss,
    /// no record updates the same state twice or is published twice
    NoDuplicate,
    /// the state in a checkpoint is what the bolts compute from the input that it covers
    StateEqualsOracle,
    /// published outputs are what the bolts compute from the input
    OutputEqualsOracle,
    /// a built-in operator emits what its specification computes from the same inputs
    OperatorEqualsSpecification,
    /// a bolt gives the same results for the same input and state, also after a restart
    Repeatable,
    /// a drain, or a simulator shortcut such as skipping quiet time, gives the same result as its
    /// reference run
    EqualsReference,
    /// a task receives exactly the tuples and watermarks that were sent to it, in order
    LegalOrder,
    /// a completed checkpoint contains exactly what was sent before it
    ConsistentCut,
    /// an output becomes visible only after its checkpoint has completed
    VisibleOnlyWhenComplete,
    /// once a generation or a leader is replaced, no process accepts its requests
    Fencing,
    /// every task restores the newest completed checkpoint, once
    RestoreLatest,
    /// a task downloads no snapshot that is intact on the disk of its machine
    LocalRecovery,
    /// the files of completed checkpoints are durable, and lost replicas are replaced
    DurableFiles,
    /// a term has at most one leader, and a quorum has elected it
    ElectionSafety,
    /// a replica votes at most once per term, also across restarts
    OneVote,
    /// two logs that have the same entry are identical up to it
    LogMatching,
    /// a new leader has every entry that was committed in an earlier term
    LeaderCompleteness,
    /// all replicas apply the same committed entries in the same order, each once
    StateMachineSafety,
    /// an entry is committed only after a quorum has made it durable
    DurableQuorum,
    /// replicas use the newest membership in their logs; it changes one step at a time, after the
    /// leader has committed an entry of its term
    OneChange,
    /// one order of all operations on a register explains every answer
    Linearizable,
    /// while a majority of coordinators is up and connected, requests are committed; a leader steps
    /// down only for a reason
    Available,
    /// no worker is suspected while its heartbeats arrive in time
    FairSuspicion,
    /// a worker that falls silent is suspected in time
    Detection,
    /// the job restarts only after a failure, or for a better assignment
    NoNeedlessRestart,
    /// a job that has failed restarts with the attempts and delays of its restart strategy
    RestartStrategy,
    /// with a profile, the control plane waits and gives up as that of Flink or Storm does
    EngineProfile,
    /// a worker that lost its tasks soon stops claiming them
    SingleOwner,
    /// tasks run only on workers of supervisors that are members
    OnlyMembers,
    /// the job fails over exactly when more checkpoints fail in a row than it tolerates
    Tolerance,
    /// checkpoints begin and expire when their settings say
    CheckpointSchedule,
    /// a change of workers or executors takes effect as it was requested
    Rebalance,
    /// an operator's request is served unless a fault prevents it, and the reply is correct
    Operations,
    /// a query result that claims to be current comes from the task that owns the key
    CurrentAnswers,
    /// a record is read again only after a failure
    ReadOnce,
    /// a task that has input and is not blocked makes progress
    NoStall,
    /// a partition has one leader per epoch, and in-sync replicas have all committed records
    CommittedRecords,
    /// a queue delivers records in its order, and only to its active reader
    QueueOrder,
    /// a queue never delivers a record again whose acknowledgement is durable
    AcknowledgedForGood,
    /// an output queue has exactly the messages that sinks published, each once if it deduplicates
    PublishedMessages,
    /// a look-up in a table finds the last acknowledged write of a row, or a later one, and nothing
    /// else
    AcknowledgedRows,
    /// when faults are over, each replica of a distributed table soon has all acknowledged writes
    ReplicasAgree,
    /// each record is appended to a file once, by the writer that holds its lease
    SingleWriter,
    /// what was appended to a file stays, and readers see nothing else
    FlushedData,
    /// an inactive topology reads nothing, and a killed one does not run
    Inactive,
    /// a copy of a database's tables equals them once all changes are applied
    ViewEqualsTables,
    /// each service keeps the rules that its connector checks
    ServiceRules,
    /// no message between workers is encrypted with the nonce of an earlier one
    UniqueNonces,
    /// stores and workers hold no memory without data, stores remove obsolete files and abandoned
    /// uploads, ackers drop expired tuple trees, and closed windows leave no state
    MemoryReleased,
    /// a source has no more pending records than `acking.max-pending`
    PendingLimit,
    /// no record times out before its message timeout
    NoEarlyTimeout,
    /// once faults stop, nothing hangs and the job finishes, unless the faults made that impossible
    Progress,
    /// neither the engine nor user code panics
    NoPanic,
    /// in the end, the table of a sink has the rows that its scenario expects
    ExpectedRows,
    /// after each commit, the rows that readers can see meet the rules that the job states
    Always,
    /// a job must end with the rows on which its runs without faults agree
    SameRows,
    /// even on a correct engine, the job's design must not lose, alter or repeat data unless that
    /// is allowed
    Hazard,
    /// the metrics of the run meet the thresholds of its scenario
    Threshold,
}

impl Invariant {
    /// Returns the invariant as a sentence in lower case, without a full stop.
    pub const fn statement(self) -> &'static str {
        Self::DOCS[self as usize]
    }
}
