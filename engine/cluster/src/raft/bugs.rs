//! Planted bugs of Raft. "Dissertation" is Ongaro's, with the section whose rule the bug breaks.

stormglass_api::planted_bugs! {
    RAFT_VOTE_UNCHECKED = "raft-vote-unchecked" from "dissertation 3.6.1":
        "a replica votes without comparing the candidate's log with its own",
    RAFT_VOTE_NOT_SYNCED = "raft-vote-not-synced" from "dissertation 3.8":
        "a replica sends its vote before the vote is durable",
    RAFT_VOTE_KEPT = "raft-vote-kept" from "dissertation 3.4":
        "a replica keeps its vote in later terms, until no candidate can win",
    RAFT_TRUNCATE_ALWAYS = "raft-truncate-always" from "hashicorp/raft 0f31a01":
        "an append truncates the log behind it even without a conflict",
    RAFT_ACK_BEFORE_SYNC = "raft-ack-before-sync" from "dissertation 3.8":
        "a follower acknowledges entries before they are durable",
    RAFT_SELF_ACK = "raft-self-ack" from "etcd#14370":
        "a leader counts its own entries as durable before it has synced them",
    RAFT_COMMIT_BY_COUNTING = "raft-commit-by-counting" from "Raft paper, figure 8":
        "a leader commits entries of older terms by counting replicas",
    RAFT_COMMIT_UNMATCHED = "raft-commit-unmatched" from "dissertation 3.5":
        "a follower commits entries that it has not compared with its leader",
    RAFT_QUORUM_EVEN = "raft-quorum-even" from "hashicorp/raft 163a55f":
        "with an even number of voters, half of them count as a quorum",
    RAFT_MEMBERSHIP_LATE = "raft-membership-late" from "dissertation 4.1":
        "a membership change takes effect only when it is committed",
    RAFT_MEMBERSHIP_UNGUARDED = "raft-membership-unguarded" from "raft-dev, July 2015":
        "membership can change during another change, or before the leader has committed in its \
         term",
    RAFT_TRANSFER_UNCHECKED = "raft-transfer-unchecked" from "etcd raft#12134, #12163":
        "leadership is transferred to a replica that has not applied a membership change",
    RAFT_READ_BEFORE_OWN_TERM = "raft-read-before-own-term" from "etcd#7331":
        "a leader serves reads before it has committed in its term",
    RAFT_READ_WITHOUT_QUORUM = "raft-read-without-quorum" from "dissertation 6.4":
        "a leader serves reads without asking a quorum whether it still leads",
    RAFT_READ_RETRY = "raft-read-retry" from "etcd#20418":
        "a retried read uses the commit index of its first attempt",
    RAFT_LEASE_UNBOUNDED = "raft-lease-unbounded" from "dissertation 6.4.1":
        "a lease ignores the clock drift bound",
    RAFT_INFLIGHT_LEAK = "raft-inflight-leak" from "etcd raft e419ba5":
        "the number of bytes in flight is not reset with the number of messages",
    RAFT_VOTE_LOST_ON_COMPACTION = "raft-vote-lost-on-compaction" from "redisraft 46a6ad0":
        "compaction of the log loses the current term and vote",
    RAFT_SNAPSHOT_DROPS_TAIL = "raft-snapshot-drops-tail" from "camunda#6092":
        "a follower that receives a snapshot drops acknowledged entries behind it",
    RAFT_LEASE_OUTLIVES_TRANSFER = "raft-lease-outlives-transfer" from "tikv#1593":
        "a leader serves reads by its lease while it transfers leadership",
    RAFT_TRANSFER_NEVER_ENDS = "raft-transfer-never-ends" from "hashicorp/raft#696":
        "a leader whose transfer has failed never accepts proposals again",
    RAFT_PREVIOUS_TERM_UNCHECKED = "raft-previous-term-unchecked" from "dissertation 3.5":
        "a follower appends entries after one of an older term than the leader has there",
}
