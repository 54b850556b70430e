//! Planted bugs of micro-batches.

stormglass_api::planted_bugs! {
    BATCH_RENUMBERED = "batch-renumbered" from "a transaction id that counts attempts":
        "a replayed batch has a new transaction id, so that its records count twice",
}
