//! Input media of sources: topics, queues, files, or the spouts themselves.
//!
//! A file holds consecutive records of a partition, one per line. It becomes readable when its last
//! record has arrived, and never changes.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::payload::Payload;
use stormglass_sim::time::{Instant, Span};

use crate::api::component::Record;
use crate::model::files::{FileId, FileRef, Replicas, checksum};
use crate::model::ids::Partition;
use crate::model::log::{InputLog, PartitionLog};

/// Number of records in a file; the last one of a partition can have fewer.
pub const RECORDS_PER_FILE: u64 = 1_000;

/// Medium from which sources read their records.
#[derive(Clone, Debug)]
pub enum InputMedium {
    /// Topics of the broker.
    Topic,
    /// Spouts generate the records themselves.
    Spout(InputLog),
    /// Files, of which every worker's machine has a copy.
    LocalFiles(InputFiles),
    /// Files in the durable store.
    StoredFiles(InputFiles),
    /// Queues of a queue broker.
    Queue,
    /// Files to which writers append records as they arrive.
    GrowingFiles,
}

/// The whole input in files.
#[derive(Clone, Debug)]
pub struct InputFiles {
    pub log: InputLog,
    /// Files of each partition, in offset order.
    files: Arc<[Vec<(FileRef, Payload)>]>,
}

impl InputFiles {
    /// Writes all records to files, and places each file on `replication` of the `stores`.
    pub fn new(log: InputLog, stores: u16, replication: u16) -> Self {
        let partition_files = |(partition, partition_log): (u16, &PartitionLog)| {
            let chunks = partition_log.records().chunks(RECORDS_PER_FILE as usize);
            let file = |(number, records): (u32, &[Record])| {
                let mut lines = String::new();
                for record in records {
                    lines.push_str(&record.text);
                    lines.push('\n');
                }
                let data = Payload::new(lines.into_bytes());
                let first = partition as u32 + number;
                let holders = (0..replication).map(|n| (first + u32::from(n)) % u32::from(stores));
                let replicas = holders.fold(Replicas::default(), |all, at| all.with(at as u16));
                let id = FileId::Input { lease: 0, partition: Partition(partition), number };
                (FileRef { id, bytes: data.size(), checksum: checksum(&data), replicas }, data)
            };
            (0..).zip(chunks).map(file).collect()
        };
        let files = (0..).zip(log.partitions.iter()).map(partition_files).collect();
        InputFiles { log, files }
    }

    /// All files with their contents.
    pub fn all(&self) -> impl Iterator<Item = &(FileRef, Payload)> {
        self.files.iter().flatten()
    }

    /// The file that holds a record.
    pub(crate) fn file(&self, partition: Partition, offset: u64) -> &(FileRef, Payload) {
        &self.files[usize::from(partition.0)][(offset / RECORDS_PER_FILE) as usize]
    }
}

impl InputMedium {
    /// Whether records are acknowledged one by one.
    pub(crate) const fn is_queue(&self) -> bool {
        matches!(self, InputMedium::Queue)
    }

    /// Returns the records; `None` if they have to be fetched from a service.
    pub(crate) const fn log(&self) -> Option<&InputLog> {
        match self {
            InputMedium::Topic | InputMedium::Queue | InputMedium::GrowingFiles => None,
            InputMedium::Spout(log) => Some(log),
            InputMedium::LocalFiles(files) | InputMedium::StoredFiles(files) => Some(&files.log),
        }
    }

    /// Returns the input files, if the medium is a fixed set of files.
    pub(crate) const fn files(&self) -> Option<&InputFiles> {
        match self {
            InputMedium::LocalFiles(files) | InputMedium::StoredFiles(files) => Some(files),
            _ => None,
        }
    }

    /// Returns the exclusive end offset of the unit, a record or a file, that contains offset
    /// `from`. `records` is the length of the partition.
    fn end_of_unit(&self, from: u64, records: u64) -> u64 {
        match self.files() {
            None => from + 1,
            Some(_) => (from / RECORDS_PER_FILE + 1) * RECORDS_PER_FILE,
        }
        .min(records)
    }

    /// Returns the exclusive end offset of the records that one read at `from` can return now;
    /// `from` if there are none.
    pub(crate) fn readable_end(&self, partition: Partition, from: u64, now: Instant) -> u64 {
        let Some(log) = self.log() else { return from };
        let log = &log.partitions[usize::from(partition.0)];
        let arrived = log.end_at(now);
        match self.files() {
            None => arrived.max(from),
            Some(_) => {
                let end = self.end_of_unit(from, log.len());
                if end <= arrived { end.max(from) } else { from }
            }
        }
    }

    /// Returns the time until a record becomes readable at one of these positions; `None` if none
    /// ever will.
    pub(crate) fn time_to_next(&self, from: &[(Partition, u64)], now: Instant) -> Option<Span> {
        let log = self.log()?;
        let last_of_unit = |&(partition, offset): &(Partition, u64)| {
            let records = log.partitions[usize::from(partition.0)].len();
            let is_at_end = offset >= records;
            (partition, if is_at_end { offset } else { self.end_of_unit(offset, records) - 1 })
        };
        let last: Vec<_> = from.iter().map(last_of_unit).collect();
        log.next_arrival(&last, now)
    }
}
