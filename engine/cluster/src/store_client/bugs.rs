//! Planted bugs of the client of the durable store.

stormglass_api::planted_bugs! {
    UPLOAD_NOT_COMPLETED = "upload-not-completed" from "a writer that never closes its stream":
        "a task acknowledges a checkpoint when an object store has all parts of its file, and does \
         not complete the upload",
    REFUSED_REQUEST_FORGOTTEN = "refused-request-forgotten"
        from "a `503 Slow Down` without a retry":
        "a task forgets a request that an object store refused because there were too many",
}
