//! Planted bugs in ack-based recovery.

stormglass_api::planted_bugs! {
    TICK_PER_TASK = "tick-per-task" from "STORM-3693":
        "each tick of an executor advances the message timeouts once per source task, so that they \
         expire too early",
    OFFSETS_AHEAD_OF_ACKS = "offsets-ahead-of-acks" from "Kafka's enable.auto.commit":
        "a source commits the offsets that it has read, not those that are acked",
    EMITTED_BEFORE_COMMIT = "emitted-before-commit" from "a consumer that commits too late":
        "an at-most-once source commits its offsets after it has emitted the records",
    WINDOW_NOT_REPLAYED = "window-not-replayed" from "a consumer that does not seek back":
        "sources that have to rebuild state start at their committed offsets",
    COMMIT_OFF_BY_ONE = "commit-off-by-one"
        from "a consumer that commits the last offset it has read":
        "an at-most-once source starts with the last committed record, not after it",
}
