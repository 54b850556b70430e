//! Planted bugs of the clients.

stormglass_api::planted_bugs! {
    QUERY_UNCONFIRMED = "query-unconfirmed" from "a cached owner":
        "a query client does not check that the worker that answers still owns the key",
    LATE_ANSWER_TAKEN = "late-answer-taken" from "ARTEMIS-4936":
        "a query client mistakes a late reply to an earlier query for the current one",
}
