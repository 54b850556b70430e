//! Planted bugs in changelog-based recovery.

stormglass_api::planted_bugs! {
    RESTORE_CUT_SHORT = "restore-cut-short" from "a restore that ends too early":
        "with changelogs, a task begins to work before its last key group is restored",
    PREFETCHED_CONSUMED = "prefetched-consumed" from "like KAFKA-16017":
        "a task that survives a failure counts received but unprocessed batches as consumed",
    POSITION_BEHIND_STATE = "position-behind-state" from "a commit in two steps":
        "a transaction commits the state of a task, but not its input offsets",
    LOST_TASK_KEEPS_STATE = "lost-task-keeps-state" from "Kafka Streams' `handleLostAll`":
        "a thread that has left its consumer group aborts its transaction, but keeps its state",
    UNCOMMITTED_KEPT = "uncommitted-kept" from "what KIP-892 is about":
        "with changelogs, a task writes uncommitted state to its local disk",
}
