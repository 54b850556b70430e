//! Planted bugs of the file sink.

stormglass_api::planted_bugs! {
    PART_NOT_TRUNCATED = "part-not-truncated" from "Flink's `BucketingSink` before Hadoop 2.7":
        "a restored file sink keeps the records that it appended after the checkpoint",
    OPEN_PART_FORGOTTEN = "open-part-forgotten" from "a file sink without the state of its writer":
        "a restored file sink deletes the file that was open at the checkpoint",
}
