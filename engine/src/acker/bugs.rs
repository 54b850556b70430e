//! Planted bugs in tuple tree tracking.

stormglass_api::planted_bugs! {
    CAP_BLOCKS_RETRIES = "cap-blocks-retries" from "STORM-2343":
        "records that wait for a retry count as pending, so that the limit on pending records \
         blocks them",
    COMMITTED_NOT_RETRIED = "committed-not-retried" from "like STORM-3301":
        "a failed record below the committed offset is not replayed, although the state needs it",
    PENDING_UNLIMITED = "pending-unlimited" from "a spout without topology.max.spout.pending":
        "a source continues to read when the limit on pending records is reached",
}
