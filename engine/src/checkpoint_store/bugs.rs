//! Planted bugs of the checkpoint store.

stormglass_api::planted_bugs! {
    PING_HIDES_DISK = "ping-hides-disk" from "a health check that touches no disk":
        "a store whose disk hangs answers pings, so that writers keep waiting for it",
    ROT_OVERLOOKED = "rot-overlooked" from "a scan that lists only file names":
        "a store that verifies a replica checks only that it exists",
    FILE_NAME_NOT_SYNCED = "file-name-not-synced" from "braft#254":
        "a store acknowledges a file before its name is durable",
    PIPELINE_FAILURE_HIDDEN = "pipeline-failure-hidden" from "HDFS's write pipeline":
        "a store that loses the next store of a pipeline reports the file as durable there, too",
    STORE_MEMORY_LEAK = "store-memory-leak" from "HDFS-16633":
        "a store does not release the memory of abandoned writes",
}
