//! Planted bugs of the worker.

stormglass_api::planted_bugs! {
    STALE_TASKS_KEPT = "stale-tasks-kept" from "STORM-3655":
        "a worker keeps running tasks that were assigned to another worker",
    SOURCE_LEFT_THROTTLED = "source-left-throttled" from "STORM-1949":
        "a source is not polled again when back-pressure ends",
    BROKEN_JOB_ADOPTED = "broken-job-adopted" from "a report that a new JobManager believes":
        "a worker that has lost a connection tells a new coordinator that its tasks run",
    DEPOSED_LEADER_FOLLOWED = "deposed-leader-followed" from "a split brain of HDFS":
        "a worker follows a coordinator of an older term",
    INPUT_UNNOTICED = "input-unnoticed" from "like FLINK-23223":
        "a task is not notified of input that arrived while it waited for barriers",
    NONCES_START_AGAIN = "nonces-start-again" from "like KRACK, CVE-2017-13077":
        "after a restart, a worker encrypts messages with nonces that it has used before",
    DAMAGED_FRAME_SKIPPED = "damaged-frame-skipped" from "a parser that looks for the next message":
        "a worker drops a corrupt message, and continues to read from the same connection",
    REPLAYED_FRAME_TAKEN = "replayed-frame-taken" from "an encryption without a replay window":
        "a worker accepts a replayed message",
    TASKS_OUTLIVE_LEADER = "tasks-outlive-leader" from "a timeout on one side only":
        "with Flink's profile, a worker keeps its tasks although the leader is silent",
}
