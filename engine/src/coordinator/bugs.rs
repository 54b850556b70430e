//! Planted bugs of the coordinator.

stormglass_api::planted_bugs! {
    DROPPED_WORKER_FORGOTTEN = "dropped-worker-forgotten" from "an earlier version of this engine":
        "the leader does not cancel the tasks of a worker that a rebalance has dropped",
    UNCLEAN_ELECTION = "unclean-election" from "Kafka's unclean.leader.election.enable":
        "a broker that is not in sync takes a partition over",
    BROKER_NEVER_FENCED = "broker-never-fenced" from "KIP-631: sessions expire":
        "Kafka's controller leaves its partitions to a broker whose heartbeats have stopped",
    HEARTBEAT_BY_SECOND = "heartbeat-by-second" from "storm#8419":
        "a heartbeat is ignored if it arrives in the same second as the previous one",
    RESCALE_AWAITS_CHECKPOINT = "rescale-awaits-checkpoint" from "what FLIP-461 must avoid":
        "a rebalance waits for a checkpoint in a job that takes none",
    SAVEPOINT_NOT_RESTORED = "savepoint-not-restored" from "FLINK-10354":
        "a restart ignores a savepoint although sinks have committed up to it",
    DEPOSED_CLEANS_UP = "deposed-cleans-up" from "FLINK-25486":
        "a coordinator that lost leadership deletes the files of its checkpoints",
    RETRY_APPLIED_TWICE = "retry-applied-twice" from "dissertation 6.3":
        "a client's retried request is applied twice",
    RESTORED_BY_NAME = "restored-by-name" from "FLINK-6284":
        "a restart sorts checkpoint ids as text, and so restores 9 instead of 10",
    SPREAD_IN_VAIN = "spread-in-vain" from "like FLINK-40379":
        "the job restarts for workers that have joined although no task would move",
    SILENT_FROM_START = "silent-from-start" from "like STORM-1879":
        "a worker that falls silent before its first heartbeat is never suspected",
    RESTORE_TIMES_OUT = "restore-times-out" from "like apache/kafka#2770":
        "a worker that is still restoring state at the deploy timeout counts as dead",
    RESTORE_BEFORE_FENCE = "restore-before-fence" from "like pravega#2052":
        "tasks are restored after the first service has fenced off older generations, not after \
         all",
    DAMAGED_REPLICA_COUNTS = "damaged-replica-counts" from "like HDFS-17798":
        "a file gets no new replica when one is found to be corrupt",
    DEPARTED_STILL_USED = "departed-still-used" from "like SPARK-32653":
        "tasks are still scheduled on a supervisor that has left the cluster",
    FAILURES_FORGOTTEN = "failures-forgotten" from "a new JobManager of Flink":
        "a new leader does not know how often the job has failed",
    RESTARTED_AT_ONCE = "restarted-at-once" from "a delay that is only reported":
        "a job that has failed does not wait for the delay of its restart strategy",
    SAVEPOINTS_NOT_MENDED = "savepoints-not-mended" from "like xtreemfs#228":
        "checkpoint files are re-replicated, but savepoint files are not",
    DEACTIVATION_FORGOTTEN = "deactivation-forgotten" from "a status that is sent once":
        "a topology that was deactivated reads again after a restart",
    FAILURES_NEVER_EXPIRE = "failures-never-expire" from "a rate without a window":
        "the restart strategy `failure-rate` counts failures older than its interval",
    REBALANCE_KEEPS_WORKERS = "rebalance-keeps-workers" from "an option that is not passed on":
        "a rebalance ignores the requested number of workers",
    ACTIVATION_ONLY_CONFIRMED = "activation-only-confirmed" from "a reply sent before the commit":
        "the leader confirms an activation or a deactivation without committing it",
    SESSION_NOT_AWAITED = "session-not-awaited" from "a lease that is not waited for":
        "with Flink's profile, a standby takes over before the JobManager's session has expired",
    REGIONS_COUNTED_ONCE = "regions-counted-once" from "an earlier version of this engine":
        "with Flink's profile, a worker with several regions uses only one restart attempt",
    SCALED_DOWN_AT_ONCE = "scaled-down-at-once" from "a timeout that is not passed on":
        "the adaptive scheduler does not wait for missing workers",
    MOVED_WITHOUT_NIMBUS = "moved-without-nimbus" from "a supervisor that schedules":
        "with Storm's profile, tasks move to another worker while Nimbus is down",
    BLACKLIST_NOT_RELEASED = "blacklist-not-released" from "a blacklist without an exception":
        "with Storm's profile, a blacklisted supervisor gets no tasks although no other is left",
}
