//! Planted bugs of the Kafka connector.

stormglass_api::planted_bugs! {
    PUBLISHED_TWICE = "published-twice" from "KIP-98: a producer without sequence numbers":
        "the broker appends a record again when its producer retries",
    COMMITTED_BY_LEADER_ALONE = "committed-by-leader-alone" from "Kafka's acks=1":
        "a partition leader counts records as committed before they are replicated",
    MIN_INSYNC_IGNORED = "min-insync-ignored" from "KIP-966: the high watermark stops, too":
        "a partition leader commits records with fewer in-sync replicas than the minimum",
    LAGGING_REPLICA_KEPT = "lagging-replica-kept" from "Kafka's replica.lag.time.max.ms":
        "a partition leader waits forever for a follower that it cannot reach",
    FENCED_LEADER_HOLDS_CLIENTS = "fenced-leader-holds-clients" from "Kafka's request.timeout.ms":
        "a fenced leader lets no request time out, so its clients never look for its successor",
    ACKED_BEFORE_REPLICATED = "acked-before-replicated" from "Kafka's acks=1":
        "a partition leader answers a sink with `acks=all` before it has replicated the records",
    COPY_COUNTS_TOO = "copy-counts-too" from "a race between two leaders":
        "with active replication, a source replica's records are committed although another \
         replica committed first",
    SEGMENT_EXPIRES_EARLY = "segment-expires-early" from "KIP-33: the largest timestamp counts":
        "retention deletes a segment as soon as its first record is old enough",
    ASSIGNED_BEFORE_REVOKED = "assigned-before-revoked" from "KIP-848: revocation comes first":
        "a member of a consumer group gets a partition that another member has not given up",
    NEWEST_RECORD_COMPACTED = "newest-record-compacted" from "an off-by-one error":
        "compaction of a topic removes the newest record of a key, too",
    VISIBLE_BEFORE_COMPLETE = "visible-before-complete"
        from "a two-phase commit without its second phase":
        "the broker publishes a transaction when it is pre-committed",
    EXPIRED_UNFENCED = "expired-unfenced" from "KAFKA-6119":
        "a sink can still write to a transaction that has expired",
    PRE_COMMITS_COMPACTED = "pre-commits-compacted" from "like redpanda#5163":
        "the broker loses pre-committed transactions when it compacts its log",
    FENCED_SINK_CONTINUES = "fenced-sink-continues" from "FLINK-8086":
        "a sink whose transaction has timed out ignores that it is fenced off",
    RETRY_APPENDED_AGAIN = "retry-appended-again" from "KIP-98: sequence numbers are replicated":
        "a new partition leader duplicates the records that a sink resends",
    ABORT_MARKER_SKIPPED = "abort-marker-skipped" from "KIP-664: hanging transactions":
        "a partition confirms the marker of an aborted transaction, but does not write it",
    COMMIT_COMPLETED_TWICE = "commit-completed-twice" from "KIP-98: a successor repeats the commit":
        "a task's inbox duplicates the records that a transaction coordinator resends",
    STABLE_OFFSET_STUCK = "stable-offset-stuck" from "an offset that only its holder advances":
        "a partition hides committed records although the transaction of another job has ended",
    FETCH_AWAITED_FOREVER = "fetch-awaited-forever" from "KAFKA-8950":
        "a source keeps waiting for a reply from a disconnected broker, and never retries",
}
