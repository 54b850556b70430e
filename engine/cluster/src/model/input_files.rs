//! Input topics that are stored as static files in the durable store.
//!
//! A file holds consecutive records of a partition, one per line. It becomes readable when its last
//! record has arrived, and never changes.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::component::Record;
use stormglass_api::ids::Partition;
use stormglass_api::log::{InputLog, PartitionLog};
use stormglass_sim::payload::Payload;

use crate::model::files::{FileId, FileRef, Replicas};

/// Number of records in a file; the last one of a partition can have fewer.
pub const RECORDS_PER_FILE: u64 = 1_000;

/// The input files of all partitions, with their contents. Cloning shares them.
#[derive(Clone, Debug, Default)]
pub struct InputFiles {
    /// Files of each partition, in offset order.
    files: Arc<[Vec<(FileRef, Payload)>]>,
}

impl InputFiles {
    /// Writes the records of the selected partitions to files, and places each file on
    /// `replication` of the `stores`.
    pub fn new(
        log: &InputLog,
        is_selected: impl Fn(Partition) -> bool,
        stores: u16,
        replication: u16,
    ) -> Self {
        let partition_files = |(partition, partition_log): (u16, &PartitionLog)| {
            if !is_selected(Partition(partition)) {
                return Vec::new();
            }
            let records = Vec::from_iter(partition_log.records());
            let chunks = records.chunks(RECORDS_PER_FILE as usize);
            let file = |(number, records): (u32, &[Record])| {
                let mut lines = String::new();
                for record in records {
                    lines.push_str(&record.text);
                    lines.push('\n');
                }
                let data = Payload::new(lines.into_bytes());
                // Place the replicas on consecutive stores, starting one store further for each
                // file and partition.
                let first_store = partition as u32 + number;
                let holders =
                    (0..replication).map(|n| (first_store + u32::from(n)) % u32::from(stores));
                let replicas =
                    holders.fold(Replicas::default(), |set, store| set.with(store as u16));
                let id = FileId::Input { lease: 0, partition: Partition(partition), number };
                (FileRef { id, bytes: data.size(), checksum: data.checksum(), replicas }, data)
            };
            (0..).zip(chunks).map(file).collect()
        };
        let files = (0..).zip(log.partitions.iter()).map(partition_files).collect();
        InputFiles { files }
    }

    /// The files of a partition, with their contents.
    pub fn of_partition(&self, partition: Partition) -> &[(FileRef, Payload)] {
        &self.files[usize::from(partition.0)]
    }

    /// The file that holds a record.
    pub fn file(&self, partition: Partition, offset: u64) -> &(FileRef, Payload) {
        &self.files[usize::from(partition.0)][(offset / RECORDS_PER_FILE) as usize]
    }
}
