//! Messages of the HDFS-like file system, between its name node, file writers and sources.

use alloc::vec::Vec;

use stormglass_api::codec::{Decode, Encode};
use stormglass_api::ids::Partition;

use super::fetch::Records;
use crate::model::files::FileRef;

/// A writer's request to the name node. Each partition has its own folder.
#[derive(Clone, Copy, Debug, Encode)]
pub enum FileRequest {
    /// Opens the newest file of a folder for appending.
    Open {
        /// The partition whose folder contains the file.
        folder: Partition,
    },
    /// Appends a block that is already written to the stores.
    Append {
        /// The partition whose folder contains the file.
        folder: Partition,
        /// The writer's lease on the file.
        lease: u32,
        /// Location and offsets of the new block.
        block: FileBlock,
        /// Whether this block fills the file.
        closes: bool,
    },
    /// Renews the writer's leases.
    Renew,
    /// Renames a temporary file to its final name.
    Complete {
        /// The partition whose folder contains the file.
        folder: Partition,
        /// The writer's lease on the file.
        lease: u32,
    },
}

/// The name node's reply to a writer.
#[derive(Clone, Copy, Debug, Encode)]
pub enum FileAnswer {
    /// The file is open for appending.
    Opened {
        /// The partition whose folder contains the file.
        folder: Partition,
        /// Number of the granted lease, which later requests must carry.
        lease: u32,
        /// The offset of the next record.
        next: u64,
    },
    /// The block is durably part of the file.
    Appended {
        /// The partition whose folder contains the file.
        folder: Partition,
        /// The lease from the request.
        lease: u32,
        /// Offset of the block's first record.
        from: u64,
        /// Exclusive end offset.
        to: u64,
    },
    /// Another writer holds the file's lease.
    LeaseHeld {
        /// The partition whose folder contains the file.
        folder: Partition,
    },
    /// The file is durably renamed to its final name.
    Completed {
        /// The partition whose folder contains the file.
        folder: Partition,
        /// The lease from the request.
        lease: u32,
        /// Exclusive end offset of the file.
        to: u64,
    },
}

/// Locations of the records that a source has requested.
#[derive(Debug, Encode)]
pub struct FileBlocks {
    /// The blocks that have to be read, by partition.
    pub blocks: Vec<(Partition, FileRef)>,
    /// Ranges of the requested records that the blocks contain.
    pub records: Records,
}

/// A block of a file: records that were appended together.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub struct FileBlock {
    /// Reference to the block's data in the stores.
    pub file: FileRef,
    /// Offset of the first record.
    pub from: u64,
    /// Offset after the last record.
    pub to: u64,
}
