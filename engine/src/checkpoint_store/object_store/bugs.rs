//! Planted bugs of the S3 connector.

stormglass_api::planted_bugs! {
    ABANDONED_UPLOAD_KEPT = "abandoned-upload-kept" from "S3 without a lifecycle rule":
        "an object store keeps the parts of uploads that were abandoned",
}
