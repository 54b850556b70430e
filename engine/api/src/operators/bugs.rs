//! Planted bugs of the built-in operators.

crate::planted_bugs! {
    PARTNER_NOT_NOTED = "partner-not-noted" from "an outer join that forgets its matches":
        "an interval join does not mark a tuple as matched, and also emits it as unmatched",
    PARTNER_DROPPED_EARLY = "partner-dropped-early" from "a cleanup without the interval":
        "an interval join drops a tuple when the watermark reaches it, although it can still match",
    NEWEST_VERSION_JOINED = "newest-version-joined" from "a look-up by processing time":
        "a temporal join takes the newest version of a row, not the one at the tuple's time",
    PATTERN_BY_ARRIVAL = "pattern-by-arrival" from "a pattern without event time":
        "events go through a pattern in the order of their arrival",
    PATTERN_OUTLIVES_ITS_TIME = "pattern-outlives-its-time" from "a timeout by timers alone":
        "a partial match accepts events after its time limit",
    TOMBSTONE_IGNORED = "tombstone-ignored" from "a consumer that skips records without a value":
        "a view of an upsert stream keeps deleted rows",
    EVENTS_APPLIED_TWICE = "events-applied-twice"
        from "a snapshot without its place in the journal":
        "with event sourcing, the events of a snapshot are applied again after it",
    WINDOW_END_INCLUSIVE = "window-end-inclusive" from "an interval closed at the wrong end":
        "a tuple on the border of two windows goes into the earlier one",
    CLOSED_WINDOW_REOPENED = "closed-window-reopened" from "a window without a test for lateness":
        "a late tuple opens its window again, which then emits a second, partial result",
    LATE_FIRING_SKIPPED = "late-firing-skipped" from "a trigger by timers alone":
        "a tuple within the allowed lateness does not update the result of its window",
    BATCH_WINDOW_KEPT = "batch-window-kept" from "an aggregator that outlives its batch":
        "a batch window stays open after its batch, so that later tuples of its key get no result",
    UNMATCHED_RIGHT_DROPPED = "unmatched-right-dropped" from "a loop over the left input alone":
        "an outer window join emits nothing for a window without left tuples",
    RIGHT_CHANGE_NOT_JOINED = "right-change-not-joined" from "a look-up in the place of a join":
        "a join of two tables does not update its row when the right table changes",
    BROADCAST_UPDATE_IGNORED = "broadcast-update-ignored" from "`putIfAbsent` for `put`":
        "a broadcast join keeps the first row of each key of its table",
    TOMBSTONE_NOT_EMITTED = "tombstone-not-emitted" from "an early return on an empty list":
        "an upsert stream does not delete a key whose last row is retracted",
}
