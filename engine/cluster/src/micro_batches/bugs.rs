//! Planted bugs of micro-batches.

stormglass_api::planted_bugs! {
    BATCH_RENUMBERED = "batch-renumbered" from "a transaction id that counts attempts":
        "a replayed batch has a new transaction id, so that its records count twice",
    FAILED_BATCH_PASSED = "failed-batch-passed" from "a batch that fails without its successors":
        "the batches in flight behind a failed one are committed, and it is not replayed",
    NEXT_BATCH_PERSISTED = "next-batch-persisted" from "one buffer for all batches in flight":
        "the commit of a batch also writes the rows of the next one that have arrived",
}
