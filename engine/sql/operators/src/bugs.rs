//! Planted bugs of the SQL operators.

stormglass_api::planted_bugs! {
    RETRACTION_IGNORED = "retraction-ignored" from "an aggregate for append-only streams":
        "a SQL aggregation ignores retractions",
    LONELY_ROW_KEPT = "lonely-row-kept" from "an outer join without its retraction":
        "a SQL outer join does not retract its null-padded row when a match arrives",
    RANK_FORGETS_OTHERS = "rank-forgets-others" from "a ranking for append-only streams":
        "a SQL ranking keeps only the rows that it emits, so that none replaces a retracted one",
    FIRST_ROW_BY_ARRIVAL = "first-row-by-arrival" from "a deduplication by arrival":
        "a SQL deduplication emits the row of a key that arrived first, not the earliest",
    EMPTY_GROUP_KEPT = "empty-group-kept" from "an aggregate without a count of its rows":
        "a SQL aggregation updates a group that has lost its last row, and does not delete it",
    TTL_NOT_RENEWED = "ttl-not-renewed" from "a time to live that counts from creation":
        "the state of a SQL key expires although it is still written",
    BATCH_KEEPS_LAST_UPDATE = "batch-keeps-last-update" from "a buffer for upserts":
        "a mini-batch retracts a row that it has never emitted",
    OLD_SLICE_MERGED = "old-slice-merged" from "an inclusive start of a window":
        "a hopping SQL window includes the slice that ends at its start",
    QUIET_WINDOW_SKIPPED = "quiet-window-skipped" from "timers that only rows set":
        "a hopping or cumulating SQL window is not emitted if its last slice is empty",
    SESSION_START_MOVED = "session-start-moved" from "a merge that only extends the end":
        "a SQL session starts at the row that arrived last",
    SHARED_ROWS_PURGED = "shared-rows-purged" from "the clean-up of tumbling windows":
        "a SQL window in processing time drops the rows that later windows need",
    PEERS_SPLIT = "peers-split" from "a frame of rows":
        "rows with the same time are missing from the SQL RANGE frames of each other",
    LATER_FRAMES_STALE = "later-frames-stale" from "an OVER for rows in order":
        "a SQL OVER does not update the rows after a new one",
    NULL_KEYS_JOINED = "null-keys-joined" from "a hash table in which null equals null":
        "a SQL join matches rows whose keys are null",
    EQUAL_ROWS_STORED_ONCE = "equal-rows-stored-once" from "a set in place of a multiset":
        "a SQL join keeps one of several equal rows",
    PADDING_NOT_RESTORED = "padding-not-restored" from "an outer join for append-only streams":
        "a SQL outer join emits no null-padded row when the last match is retracted",
    SEMI_MATCH_NOT_COUNTED = "semi-match-not-counted"
        from "a semi join that is derived from an inner join":
        "a SQL semi join does not note a match that arrives after its left row",
    ONE_SIDED_WINDOW_SKIPPED = "one-sided-window-skipped" from "a shortcut of inner joins":
        "an outer SQL window join emits nothing if one side is empty",
    EARLIER_PARTNER_FORGOTTEN = "earlier-partner-forgotten" from "a flag that only later rows set":
        "an outer SQL interval join also pads a row that matched at its arrival",
    VALID_VERSION_DROPPED = "valid-version-dropped"
        from "a clean-up of all rows behind the watermark":
        "a temporal SQL join drops the version that is still valid",
    FILTERED_ANSWER_COUNTS = "filtered-answer-counts"
        from "a condition that is applied after the join":
        "an outer SQL look-up loses a row whose match fails the condition",
    DISPLACED_ROW_KEPT = "displaced-row-kept" from "a ranking for sinks that are keyed by rank":
        "a SQL ranking does not delete a row that leaves the top",
    TIE_KEEPS_OLDER_ROW = "tie-keeps-older-row" from "a strict comparison of times":
        "a SQL deduplication keeps the first of the latest rows with equal times",
    SORTED_BY_TIME_ONLY = "sorted-by-time-only" from "a sort that relies on its timers":
        "a SQL sort by event time ignores its secondary sort keys",
    MEASURE_IGNORES_VARIABLE = "measure-ignores-variable" from "a match as one list of rows":
        "a measure of MATCH_RECOGNIZE reads the rows of all variables",
    EARLIER_ROW_NOT_RESTORED = "earlier-row-not-restored" from "upserts without a materializer":
        "a retraction deletes a key of a SQL sink that has another row",
    CONFLICT_OVERWRITES = "conflict-overwrites" from "an ordinary upsert":
        "the last row wins under ON CONFLICT DO NOTHING",
    MISSING_WATERMARK_IS_ZERO = "missing-watermark-is-zero" from "a default in place of null":
        "CURRENT_WATERMARK is 1970 before the first watermark",
    CHAIN_DROPS_DELETES = "chain-drops-deletes" from "a filter for all retractions":
        "the SQL step that drops the old rows of updates also drops deletes",
    SOURCE_CHAIN_SKIPS_ROWS = "source-chain-skips-rows" from "a loop that is unrolled wrongly":
        "the SQL steps that are chained to a source skip each fourth record",
}
