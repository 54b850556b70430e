//! Planted bugs of the SQL operators.

stormglass_api::planted_bugs! {
    RETRACTION_IGNORED = "retraction-ignored" from "an aggregate for streams that only grow":
        "a SQL aggregation ignores retractions",
    LONELY_ROW_KEPT = "lonely-row-kept" from "an outer join without its retraction":
        "a SQL outer join does not retract its null-padded row when a match arrives",
    RANK_FORGETS_OTHERS = "rank-forgets-others" from "a ranking for streams that only grow":
        "a SQL ranking keeps only the rows that it emits, so that none replaces a retracted one",
    FIRST_ROW_BY_ARRIVAL = "first-row-by-arrival" from "a deduplication by arrival":
        "a SQL deduplication emits the row of a key that arrived first, not the earliest",
}
