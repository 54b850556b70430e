//! Sources without a broker, whose records are generated or read from files.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::Lane;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use super::Source;
use crate::checkpoint_store::path_of;
use crate::message::Message;
use crate::message::fetch::{FETCH_WAIT, Fetch, Records};
use crate::message::files::FileBlocks;
use crate::model::files::{FileId, FileReadError, FileRef};
use crate::model::ids::Partition;
use crate::model::input_files::InputMedium;
use crate::task::links::Env;
use crate::task::restore::{DownloadStatus, FileDownload};
use crate::task::timer_tokens;

/// State of a source that reads without a broker.
#[derive(Clone, Debug, Default)]
pub(super) struct Brokerless {
    /// Whether the current fetch has already waited for a record.
    has_waited: bool,
    /// Loaded file of each partition.
    open_files: SortedMap<Partition, FileId>,
    /// File being downloaded from the stores, and its partition.
    download: Option<Box<(Partition, FileDownload)>>,
}

impl Source {
    /// Serves a fetch locally: immediately if records are available, and otherwise when the next
    /// ones are. Like a broker, replies with no records after a maximum wait.
    pub(super) fn fetch_brokerless(&mut self, fetch: &Fetch, env: &mut Env) {
        let medium = &env.cluster.medium;
        let &Fetch { task, generation, ref from, limit, lane } = fetch;
        let now = env.cx.elapsed();
        let due = |&(partition, from): &(Partition, u64)| {
            let end = medium.readable_end(partition, from, now).min(from + u64::from(limit));
            (from < end).then_some((partition, from, end))
        };
        let ranges: Vec<_> = from.iter().filter_map(due).collect();
        if ranges.is_empty() && !self.brokerless.has_waited {
            (self.brokerless.has_waited, self.is_poll_timer_set) = (true, true);
            let after =
                medium.time_to_next(from, now).map_or(FETCH_WAIT, |next| next.min(FETCH_WAIT));
            env.cx.set_timer(lane, after, timer_tokens::poll(task, generation));
            return;
        }
        for &(partition, from, _) in &ranges {
            if !self.open_file(partition, from, medium, env) {
                return;
            }
        }
        (self.brokerless.has_waited, self.is_fetching) = (false, true);
        let log = medium.log().expect("without a broker somebody has the records").clone();
        let gone = Vec::new();
        let records = Records { task, generation, log, ranges, trimmed: gone, lane };
        env.cx.post(lane, Message::Records(Arc::new(records)));
    }

    /// Returns whether the file that contains a record is loaded. If not, starts a download or
    /// schedules a retry.
    fn open_file(
        &mut self,
        partition: Partition,
        from: u64,
        medium: &InputMedium,
        env: &mut Env,
    ) -> bool {
        let Some(files) = medium.files() else { return true };
        let (file, data) = files.file(partition, from);
        if self.brokerless.open_files.get(&partition) == Some(&file.id) {
            return true;
        }
        if let InputMedium::StoredFiles(_) = medium {
            self.is_fetching = true;
            let reading = FileDownload::begin(self.task, core::slice::from_ref(file), env);
            self.brokerless.download = Some(Box::new((partition, reading)));
            return false;
        }
        let is_loaded = read_local_file(file, data, env.lane(self.task), env);
        if is_loaded {
            self.brokerless.open_files.insert(partition, file.id);
        } else {
            self.set_poll_timer(env);
        }
        is_loaded
    }

    /// Handles the name node's reply with the locations of the next records. A block that is not
    /// loaded is downloaded first, and then the name node is asked again.
    pub(crate) fn on_blocks_located(&mut self, reply: &FileBlocks, env: &mut Env) {
        let open = &self.brokerless.open_files;
        let unloaded = reply.blocks.iter().find(|(of, file)| open.get(of) != Some(&file.id));
        if let Some((partition, file)) = unloaded {
            let reading = FileDownload::begin(self.task, core::slice::from_ref(file), env);
            self.brokerless.download = Some(Box::new((*partition, reading)));
        } else {
            env.cx.post(reply.records.lane, Message::Records(Arc::clone(&reply.records)));
        }
    }

    /// Returns the download in progress, if any.
    pub(crate) fn download(&mut self) -> Option<&mut FileDownload> {
        self.brokerless.download.as_mut().map(|reading| &mut reading.1)
    }

    /// Handles a packet of an input file, or the store's error. Returns whether the file is now
    /// loaded.
    pub(crate) fn on_file_packet(
        &mut self,
        id: FileId,
        packets: (u32, u32),
        data: Result<Payload, FileReadError>,
        env: &mut Env,
    ) -> bool {
        let Some(reading) = &mut self.brokerless.download else { return false };
        let (partition, reading) = &mut **reading;
        let is_complete = match reading.on_packet(id, packets, data, env) {
            DownloadStatus::InProgress => return false,
            DownloadStatus::Complete(_) => true,
            DownloadStatus::Unreadable => false,
        };
        if is_complete {
            self.brokerless.open_files.insert(*partition, id);
        } else {
            self.set_poll_timer(env);
        }
        (self.brokerless.download, self.is_fetching) = (None, false);
        is_complete
    }
}

/// Reads a file from the local disk. Returns false if the read fails or the contents differ.
fn read_local_file(file: &FileRef, data: &Payload, lane: Lane, env: &mut Env) -> bool {
    let mut contents = alloc::vec![0; data.bytes().len()];
    let read = env.cx.blocking_disk(lane).read_at(&path_of(file.id), 0, &mut contents);
    read.is_ok() && contents == data.bytes()
}
