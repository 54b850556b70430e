//! Planted bugs of tasks.

stormglass_api::planted_bugs! {
    RESTORE_ONE_TOO_FAR = "restore-one-too-far" from "an off-by-one error":
        "after a restore, a source skips one record",
    ONE_STATE_PER_EXECUTOR = "one-state-per-executor" from "Storm's namespace for each task":
        "without checkpoints, only the first task of an executor gets its state after a rescale",
    LOCAL_STATE_UNCHECKED = "local-state-unchecked" from "KAFKA-7192":
        "a task restores files from its local disk without checking that they belong to the \
         checkpoint",
    LOCAL_PATH_SHARED = "local-path-shared" from "FLINK-12296":
        "the tasks of a component use the same directory on the local disk, and overwrite each \
         other's state",
    IN_FLIGHT_NOT_PERSISTED = "in-flight-not-persisted"
        from "an unaligned checkpoint without its channels":
        "an unaligned checkpoint leaves out the tuples that its barrier overtook",
    IN_FLIGHT_BEHIND = "in-flight-behind" from "a restore that does not wait for its channels":
        "after a restore, tuples that were in flight are executed after newer ones",
    LATE_BARRIER_ENDS_PERSISTING = "late-barrier-ends-persisting" from "FLINK-20654, FLINK-20645":
        "a late barrier of an aborted checkpoint ends the recording of in-flight data for the next \
         one",
    UNREADABLE_FORGOTTEN = "unreadable-forgotten" from "FLINK-7783":
        "a checkpoint is discarded as lost when its store is only unreachable",
    OPERATOR_STATE_LOST = "operator-state-lost" from "an operator that restores only keyed state":
        "a restore ignores operator state and broadcast state",
    TTL_IGNORED = "ttl-ignored" from "a time-to-live that only the cleanup checks":
        "state is still returned after its time-to-live",
    COMMITTABLE_FORGOTTEN = "committable-forgotten" from "FLINK-23896":
        "a sink forgets a transaction after any answer to its commit, even an error",
    NOTIFY_PRECONDITION = "notify-precondition" from "FLINK-10377":
        "a sink fails when a checkpoint completes and there is nothing to commit",
    ABORTED_WITH_CHECKPOINT = "aborted-with-checkpoint"
        from "TwoPhaseCommitSinkFunction: an aborted checkpoint must not abort the transaction":
        "a sink drops its transaction when the checkpoint is aborted",
    FLUSH_NOT_AWAITED = "flush-not-awaited" from "FlinkKafkaProducer: setFlushOnCheckpoint(false)":
        "a sink acknowledges a checkpoint before the sink system has confirmed its earlier records",
    FETCHED_OFFSET_UNCHECKED = "fetched-offset-unchecked"
        from "Kafka's fetch protocol: an answer starts with the batch that contains the offset":
        "a source does not check the offsets of the records that it receives",
    SOURCE_NOTIFIED_EARLY = "source-notified-early" from "an acknowledgement in `snapshotState`":
        "a source acknowledges records at a checkpoint's barrier, before the checkpoint completes",
    OFFSET_RESET_SILENT = "offset-reset-silent" from "Kafka's auto.offset.reset=earliest":
        "a source whose next record was deleted silently continues with the earliest one left",
    SINK_WINDOW_IGNORED = "sink-window-ignored" from "a sink without back-pressure":
        "a sink ignores back-pressure from the sink system",
    CREDITS_HELD_BACK = "credits-held-back" from "like FLINK-16641":
        "credits are piggybacked on a batch that itself waits for credit",
    OPEN_BATCH_LEFT_BEHIND = "open-batch-left-behind"
        from "an unaligned checkpoint without the buffer that is being filled":
        "a barrier overtakes the batch that is being filled, whose tuples are neither before the \
         barrier nor in the checkpoint",
    INCREMENT_AFTER_FAILURE = "increment-after-failure" from "like FLINK-30863":
        "an increment holds only the changes since the last snapshot, even if its checkpoint \
         failed",
    RESTORED_PARTITIONS_LOST = "restored-partitions-lost" from "like FLINK-6006":
        "after a change of its parallelism, a source drops the partitions that other tasks had \
         read",
    NEWEST_TRANSACTION_RECOVERED = "newest-transaction-recovered" from "like FLINK-29627":
        "a restored sink commits only the newest of several pre-committed transactions",
    NEXT_READ_AGAIN = "next-read-again" from "storm-contrib#36":
        "a source that replays a failed record also replays the next one",
    LOCAL_LOAD_IGNORED = "local-load-ignored" from "STORM-3602":
        "a load-aware grouping treats all tasks of its own worker as idle",
    PENDING_FORGOTTEN = "pending-forgotten" from "a spout that is opened anew":
        "a source that survives a failure forgets which of its records are pending",
    WATERMARK_FORGOTTEN = "watermark-forgotten" from "FLINK-5601":
        "event time starts again after a restore, and closed windows open again",
    WATERMARK_OVERTAKES_RESULTS = "watermark-overtakes-results"
        from "a watermark that is forwarded first":
        "a bolt forwards a watermark before it fires the timers that are due",
    TIMER_TOO_LATE = "timer-too-late" from "an off-by-one error":
        "a timer fires when the watermark passes its time, not when it reaches it",
    TIMERS_NOT_RESTORED = "timers-not-restored" from "a timer service without its snapshot":
        "restored timers never fire",
    DELETED_TIMER_KEPT = "deleted-timer-kept" from "a timer that cannot be cancelled":
        "a deleted timer still fires",
    CALLED_TIMER_KEPT = "called-timer-kept" from "a timer deleted only in memory":
        "a fired timer stays in the state, and fires again after a restore",
    STALE_WATERMARK_SEEN = "stale-watermark-seen" from "a watermark that is cached per batch":
        "a bolt sees a new watermark only with the next batch, and counts late tuples",
    SOURCE_TIME_FORGOTTEN = "source-time-forgotten" from "FLINK-5601, for sources":
        "a restored source has forgotten the highest event time of its partitions",
    DRAIN_ENDS_ONE_PARTITION = "drain-ends-one-partition" from "a last watermark for one split":
        "a drained source ends only its first partition, so the last windows never close",
    IDLENESS_SKIPPED = "idleness-skipped" from "a deadline that has no timer":
        "skipping quiet time misses a partition's idleness timeout, so rows are late",
    END_OF_INPUT_MISSED = "end-of-input-missed" from "a bounded input without a last watermark":
        "a source does not report the end of its input, and the last windows stay open",
    OUTDATED_ROWS_READ = "outdated-rows-read" from "an LSM tree with an old list of files":
        "with remote state, a task keeps reading stale rows from its first files, although newer \
         files replace them",
    WAITING_BATCH_OVERTAKEN = "waiting-batch-overtaken" from "asynchronous state without order":
        "with remote state, a batch overtakes an earlier one on its channel that waits for rows",
    CHANGED_ROWS_DROPPED = "changed-rows-dropped" from "a cache that drops what it has not written":
        "with remote state, a full cache evicts rows that are in no checkpoint yet",
    ACKER_WITHOUT_TICKS = "acker-without-ticks" from "STORM-2786":
        "an acker gets no ticks, and never forgets incomplete trees",
    FAIL_TAKEN_FOR_ACK = "fail-taken-for-ack" from "a bolt wrapper that swallows FailedException":
        "a tuple that a bolt has failed is acked",
    LATE_ANCHOR_IGNORED = "late-anchor-ignored" from "Storm's guarantee of message processing":
        "a tuple that is anchored to an earlier one is not part of its tree",
    ACKED_ON_RETURN = "acked-on-return" from "Storm's BasicBoltExecutor around a rich bolt":
        "the tuples of a bolt that acks manually are acked when `execute` returns",
    BATCH_END_FORGOTTEN = "batch-end-forgotten" from "a transactional spout without its metadata":
        "a restored transactional spout does not know where its batch ends, and replays it with \
         other records",
    OLD_OWNER_ANSWERS = "old-owner-answers" from "a request without its generation":
        "a task that reads another component's state accepts a reply from an older generation",
    WRITES_PASS_BARRIERS = "writes-pass-barriers" from "a write that bypasses barrier alignment":
        "a task applies other components' writes to its state during barrier alignment, so they \
         are applied twice after a restart",
    LOCAL_STATE_OVERLOOKED = "local-state-overlooked" from "a range that ends too early":
        "a task does not look for the local snapshot of the last generation, and downloads it",
}
