//! Planted bugs of the HDFS connector.

stormglass_api::planted_bugs! {
    LEASE_UNCHECKED = "lease-unchecked" from "HDFS without `recoverLease`":
        "a name node lets a writer append after its lease has expired",
    UNFLUSHED_READ = "unflushed-read" from "a read past `hflush`":
        "a name node tells readers of blocks that it would forget in a crash",
    RENAME_NOT_SYNCED = "rename-not-synced" from "a rename without `fsync` of the directory":
        "a name node tells a writer that a file is renamed before that is durable",
}
