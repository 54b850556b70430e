//! Findings of the Raft checker. The safety properties are those of figure 3 in "In Search of an
//! Understandable Consensus Algorithm" (Ongaro and Ousterhout, 2014).

use stormglass_cluster::raft::{Index, ReplicaId, Term};
use stormglass_sim::node::NodeId;

use super::{Invariant, LogEntry, findings, named};

findings! {
    /// A replica's violation of the rules of Raft. `expected` is the correct value.
    RaftFinding:

    [ElectionSafety]
    /// Two leaders were elected in one term.
    TwoLeaders { term: Term, rival: NodeId }:
        "was elected in term {term}, which already had the leader {rival}",
    /// A leader was elected by less than a quorum.
    ElectedWithoutQuorum { term: Term, votes: u64, voters: u16 }:
        "was elected in term {term} with {votes} of {voters} votes",

    [OneVote]
    /// A replica restarted in an older term than one in which it had voted.
    VoteForgotten { found: Term, vote: ReplicaId, term: Term }:
        "restarted in term {found}, though it had voted for {vote} in term {term}",
    /// A replica voted in a term that it had left.
    VotedInOldTerm { vote: ReplicaId, term: Term, newest: Term }:
        "voted for {vote} in term {term}, though it was in term {newest}",
    /// A replica voted for two candidates in one term.
    VotedTwice { term: Term, first: ReplicaId, second: ReplicaId,
        restarted: bool }:
        "voted twice in term {term}: for {first} and{restarted:, after a restart,|} for {second}",

    [LogMatching]
    /// A replica restarted with a log that is longer than any log that it had before.
    LogTruncated { found: Index, expected: Index }:
        "restarted with a log that ends at entry {found}; before, it ended at entry {expected}",
    /// A replica left a gap in its log.
    AppendedWithGap { entry: LogEntry, last: Index }:
        "appended {entry} after entry {last}",
    /// A replica appended an entry of an older term than the one before it.
    AppendedOldTerm { entry: LogEntry, newer: Term }:
        "appended {entry} after an entry of term {newer}",
    /// Another log has an entry with the same index and term but different contents.
    EntriesDiffer { entry: LogEntry }:
        "appended {entry}, whose contents differ in another log",
    /// Another log has the same entry but different preceding entries.
    HistoriesDiffer { entry: LogEntry }:
        "appended {entry}, whose preceding entries differ in another log",

    [LeaderCompleteness]
    /// A leader lacks an entry that was committed in an earlier term.
    LeaderLacksEntry { term: Term, entry: LogEntry, committed_in: Term }:
        "was elected in term {term} without {entry}, which was committed in term {committed_in}",

    [StateMachineSafety]
    /// A replica's commit index is beyond the end of its log.
    CommittedBeyondLog { index: Index, last: Index }:
        "considers entry {index} committed, but its log ends at entry {last}",
    /// A replica considers an entry committed that no leader has committed.
    CommittedUnknown { index: Index }:
        "considers entry {index} committed, but no leader has committed it",
    /// A replica considers an entry committed that differs from the committed one.
    CommittedOther { entry: LogEntry, expected: Term }:
        "considers {entry} committed; expected the one of term {expected}",
    /// A replica removed committed entries from its log.
    CommittedRemoved { from: Index, committed: Index }:
        "removed its entries from {from} on, though it considered all up to {committed} committed",
    /// A replica installed a snapshot of entries that are not committed.
    SnapshotUncommitted { entry: LogEntry }:
        "installed a snapshot up to {entry}, which is not committed",
    /// A replica applied an entry that differs from the committed one.
    AppliedOther { entry: LogEntry, expected: Term }:
        "applied {entry}; the committed one is of term {expected}",
    /// A replica applied an entry that was not committed.
    AppliedUncommitted { entry: LogEntry }:
        "applied {entry}, which no leader has committed",
    /// A replica applied contents that differ from those of the log entry.
    AppliedAltered { entry: LogEntry }:
        "applied {entry} with contents that differ from its log",
    /// A replica skipped or repeated an entry; `after` is the last that it had applied since it
    /// started.
    AppliedOutOfOrder { entry: LogEntry, after: Option<Index> }:
        "applied {entry} {after:right after entry #|as the first after a restart, without a \
         snapshot before it}",
    /// Replicas applied different entries at one index.
    AppliedDifferently { entry: LogEntry, first: Term }:
        "applied {entry}, unlike another replica, which applied one of term {first}",

    [DurableQuorum]
    /// A leader committed an entry that less than a quorum had made durable.
    CommittedWithoutQuorum { index: Index, having: Vec<NodeId>, voters: u16 }:
        "committed entry {index} when only {having|no replica} of {voters} voters had made it \
        durable",

    /// A replica dropped entries that it had acknowledged, because a snapshot ended before them.
    DroppedBySnapshot { entry: LogEntry, last: Index }:
        "installed a snapshot up to {entry}, which it had, and dropped the entries after it up to \
        {last}",

    [OneChange]
    /// A replica uses a membership other than the newest one in its log.
    OtherMembership { voters: u16, joint: bool, expected: u16, expected_joint: bool }:
        "uses a {joint:joint |}membership of {voters:voter}; the newest in its log is a \
        {expected_joint:joint |}membership of {expected:voter}",
    /// A leader began a membership change before the previous one was committed.
    OverlappingChange { index: Index, pending: Index }:
        "changed the membership in entry {index} before the change in entry {pending} was \
        committed",
    /// A leader changed the membership before it had committed an entry of its term.
    EarlyChange { index: Index, term: Term }:
        "changed the membership in entry {index} before committing an entry of its term {term}",
}
