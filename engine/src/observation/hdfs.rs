//! Observations of files that grow.

use stormglass_derive::Facts;

use crate::model::codec::Encode;
use crate::model::ids::{Partition, TaskId};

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
    /// A block is part of a file, for good.
    #[name = "block-appended"]
    #[text = "appended records @{from} to @{to} of {folder}, with lease {lease}"]
    Appended {
        /// The folder.
        folder: Partition,
        /// The lease with which it was appended.
        lease: u32,
        /// The offset of its first record.
        from: u64,
        /// Exclusive end offset.
        to: u64,
    },
    /// A name node that was restarted has this number of records of a folder.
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
        /// One past the last record.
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
        /// The offset of its first record.
        from: u64,
    },
    /// A temporary file got its final name, for good: readers can see it.
    #[name = "file-completed"]
    #[text = "renamed the file with the records of {folder} before @{to}, with lease {lease}"]
    Completed {
        /// The folder.
        folder: Partition,
        /// The lease with which it was written.
        lease: u32,
        /// One past its last record.
        to: u64,
    },
    /// A name node that was restarted has this number of records of a folder in complete files.
    #[name = "complete-files-recovered"]
    #[text = "has recovered {end:record} of {folder} in complete files"]
    FoundComplete {
        /// The folder.
        folder: Partition,
        /// Number of records.
        end: u64,
    },
}
