//! A source without a broker: reads generated records, or records from complete files.

use alloc::boxed::Box;
use alloc::vec::Vec;

use stormglass_api::ids::Partition;
use stormglass_cluster::connector::client::ClientEvent;
use stormglass_cluster::connector::source::{OffsetCommitter, SourceContext, SourceReader};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::model::file_names::path_of;
use stormglass_cluster::model::files::FileId;
use stormglass_cluster::model::input_files::RECORDS_PER_FILE;
use stormglass_sim::sorted::SortedMap;

/// The storage from which a source without a broker reads its records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordStorage {
    /// No storage: each record is generated when it arrives.
    Generated,
    /// Files, of which every worker's machine has a copy.
    LocalFiles,
    /// Files in the durable store.
    StoredFiles,
}

/// Serves each fetch itself. Like a broker, it answers with no records after a maximum wait.
#[derive(Clone, Debug)]
pub struct BrokerlessReader {
    storage: RecordStorage,
    /// With acking: the reader of the service that stores the committed offsets.
    offsets: Option<Box<dyn SourceReader>>,
    /// Whether the current fetch has already waited for a record.
    has_waited: bool,
    /// Last file of each partition that was read from the local disk.
    local_files: SortedMap<Partition, FileId>,
}

impl BrokerlessReader {
    /// Creates a reader that uses the committer of `offsets`.
    pub fn new(storage: RecordStorage, offsets: Option<Box<dyn SourceReader>>) -> Self {
        BrokerlessReader { storage, offsets, has_waited: false, local_files: SortedMap::new() }
    }

    /// Returns the exclusive end of the records that become readable together with `offset`: one
    /// generated record, or a whole file.
    fn end_of_unit(&self, offset: u64, records: u64) -> u64 {
        let unit = if self.storage == RecordStorage::Generated { 1 } else { RECORDS_PER_FILE };
        ((offset / unit + 1) * unit).min(records)
    }

    /// Returns whether the file that contains a record is loaded. If not, the fetch has ended.
    fn load_file(&mut self, partition: Partition, offset: u64, cx: &mut SourceContext) -> bool {
        if self.storage == RecordStorage::Generated {
            return true;
        }
        let (file, data) = cx.cluster().input_files.file(partition, offset);
        if self.storage == RecordStorage::StoredFiles {
            return cx.load_stored_file(partition, file);
        }
        if self.local_files.get(&partition) != Some(&file.id) {
            let (mut contents, lane) = (alloc::vec![0; data.bytes().len()], cx.id().lane);
            let read = cx.host().blocking_disk(lane).read_at(&path_of(file.id), 0, &mut contents);
            if read.is_err() || contents != data.bytes() {
                cx.retry();
                return false;
            }
            self.local_files.insert(partition, file.id);
        }
        true
    }
}

impl SourceReader for BrokerlessReader {
    fn fetch(&mut self, fetch: Fetch, cx: &mut SourceContext) {
        let (input, now) = (&cx.cluster().input, cx.host().elapsed());
        let log = |partition: Partition| &input.partitions[usize::from(partition.0)];
        // The range to deliver from a partition. A file is readable only once its last record has
        // arrived.
        let readable = |&(partition, from): &(Partition, u64)| {
            let arrived = log(partition).end_at(now);
            let unit_end = self.end_of_unit(from, log(partition).len());
            let end = if self.storage == RecordStorage::Generated { arrived } else { unit_end };
            let end = end.min(from + u64::from(fetch.limit));
            (from < end && unit_end <= arrived).then_some((partition, from, end))
        };
        let ranges: Vec<_> = fetch.from.iter().filter_map(readable).collect();
        // Nothing is readable: wait once, until the next record or file is complete or the maximum
        // wait is over. The repeated fetch is answered even if it is empty.
        if ranges.is_empty() && !core::mem::replace(&mut self.has_waited, true) {
            let last_of_unit = |&(partition, from): &(Partition, u64)| {
                (partition, self.end_of_unit(from, log(partition).len()).max(from + 1) - 1)
            };
            let last: Vec<_> = fetch.from.iter().map(last_of_unit).collect();
            let next = input.next_arrival(&last, now);
            let max_wait = cx.cluster().recovery.fetch_wait();
            return cx.retry_after(next.map_or(max_wait, |next| next.min(max_wait)));
        }
        if ranges.iter().all(|&(partition, from, _)| self.load_file(partition, from, cx)) {
            self.has_waited = false;
            cx.deliver(Records::reply(&fetch, input, ranges));
        }
    }

    fn on_event(&mut self, event: ClientEvent<'_>, cx: &mut SourceContext) {
        if let Some(offsets) = &mut self.offsets {
            offsets.on_event(event, cx);
        }
    }

    fn committer(&mut self) -> Option<&mut dyn OffsetCommitter> {
        self.offsets.as_mut()?.committer()
    }
}
