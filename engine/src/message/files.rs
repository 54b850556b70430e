//! Between the name node of a file system, those that append to its files, and sources that read
//! them.

use alloc::sync::Arc;
use alloc::vec::Vec;

use super::fetch::Records;
use crate::connectors::hdfs::name_node::namespace::FileBlock;
use crate::model::codec::Encode;
use crate::model::files::FileRef;
use crate::model::ids::Partition;

/// What a writer asks. Each partition has a folder of its own.
#[derive(Clone, Copy, Debug, Encode)]
pub enum FileRequest {
    /// To append to the newest file of a folder from now on.
    Open {
        /// The folder.
        folder: Partition,
    },
    /// To append a block that lies in the stores.
    Append {
        /// The folder.
        folder: Partition,
        /// The lease of the file.
        lease: u32,
        /// The block.
        block: FileBlock,
        /// Whether the file has its full length with it.
        closes: bool,
    },
    /// To keep the leases that it has.
    Renew,
    /// To give a temporary file its final name.
    Complete {
        /// The folder.
        folder: Partition,
        /// The lease of the file.
        lease: u32,
    },
}

/// What the name node answers a writer.
#[derive(Clone, Copy, Debug, Encode)]
pub enum FileAnswer {
    /// The file is open.
    Opened {
        /// The folder.
        folder: Partition,
        /// The lease.
        lease: u32,
        /// The offset of the next record.
        next: u64,
    },
    /// The block is part of the file, for good.
    Appended {
        /// The folder.
        folder: Partition,
        /// The lease.
        lease: u32,
        /// The offset of its first record.
        from: u64,
        /// One past the last.
        to: u64,
    },
    /// Another writer has the file.
    Held {
        /// The folder.
        folder: Partition,
    },
    /// The file has its final name, for good.
    Completed {
        /// The folder.
        folder: Partition,
        /// The lease.
        lease: u32,
        /// One past its last record.
        to: u64,
    },
}

/// Where the records lie that a source has asked for.
#[derive(Debug, Encode)]
pub struct FileBlocks {
    /// The blocks that have to be read, by partition.
    pub blocks: Vec<(Partition, FileRef)>,
    /// What is in them of what was asked for.
    pub records: Arc<Records>,
}
