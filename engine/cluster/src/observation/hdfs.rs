//! Observations of the HDFS-like name node: leases, appended blocks and completed files.
//!
//! Each input partition has its own folder of files, so a `folder` is identified by a partition.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Partition, TaskId};
use stormglass_derive::Facts;

/// An event that the name node reports about a folder.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Facts, Encode)]
pub enum GrowingFileEvent {
    /// A writer got a lease, which ends all earlier leases.
    #[name = "lease-granted"]
    #[text = "grants lease {lease} for the file of {folder}"]
    Leased {
        /// The folder.
        folder: Partition,
        /// The number of the lease.
        lease: u32,
    },
    /// A block was durably appended to a file.
    #[name = "block-appended"]
    #[text = "appended records @{from} to @{to} of {folder}, with lease {lease}"]
    Appended {
        /// The folder.
        folder: Partition,
        /// The lease under which the block was appended.
        lease: u32,
        /// Offset of the first record.
        from: u64,
        /// Exclusive end offset.
        to: u64,
    },
    /// A restarted name node reports the number of records that it recovered in a folder.
    #[name = "files-recovered"]
    #[text = "has recovered {end:record} of {folder}"]
    Recovered {
        /// The folder.
        folder: Partition,
        /// Number of records.
        end: u64,
    },
    /// A reader receives the locations of records.
    #[name = "blocks-located"]
    #[text = "tells {task} where the records of {folder} before @{to} are"]
    Located {
        /// The source task.
        task: TaskId,
        /// The folder.
        folder: Partition,
        /// Exclusive end offset of the located records.
        to: u64,
    },
    /// A writer begins a file under a temporary name. Any leftovers of a lost writer are deleted.
    #[name = "file-created"]
    #[text = "creates a temporary file for the records of {folder} from @{from} on, with lease \
              {lease}"]
    Created {
        /// The folder.
        folder: Partition,
        /// The number of the lease.
        lease: u32,
        /// Offset of the first record.
        from: u64,
    },
    /// A temporary file was durably renamed to its final name: readers can see it.
    #[name = "file-completed"]
    #[text = "renamed the file with the records of {folder} before @{to}, with lease {lease}"]
    Completed {
        /// The folder.
        folder: Partition,
        /// The lease under which the file was written.
        lease: u32,
        /// Exclusive end offset of the file.
        to: u64,
    },
    /// A restarted name node reports the number of records in the complete files of a folder.
    #[name = "complete-files-recovered"]
    #[text = "has recovered {end:record} of {folder} in complete files"]
    FoundComplete {
        /// The folder.
        folder: Partition,
        /// Number of records.
        end: u64,
    },
}
