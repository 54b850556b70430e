//! Planted bugs of the receiver.

crate::planted_bugs! {
    VISIBLE_BEFORE_COMPLETE = "visible-before-complete"
        from "a two-phase commit without its second phase":
        "the receiver publishes a transaction when it is pre-committed",
    EXPIRED_UNFENCED = "expired-unfenced" from "KAFKA-6119":
        "a sink can still write to a transaction that has expired",
    PRE_COMMITS_COMPACTED = "pre-commits-compacted" from "like redpanda#5163":
        "the receiver loses pre-committed transactions when it compacts its log",
}
