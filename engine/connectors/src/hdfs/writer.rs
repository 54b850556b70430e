//! Writers that append arriving records to files of the distributed file system.
//!
//! Each partition has a folder, and one writer at a time holds the lease of its newest file. At
//! each flush, the holder puts the new records into the stores as a block, and then asks the name
//! node to append that block. The other writers keep requesting the lease. They get it when the
//! holder has been silent for too long, and continue after the last appended record.
//!
//! Writers can also use temporary names: a file is renamed when it is complete, and the records of
//! an incomplete file are written again.
//!
//! A block never changes, so in an object store it is one object.
//!
//! The *stores* are the processes that keep blocks, like data nodes.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Generation, Partition};
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::ServiceProcess;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::files::{FileAnswer, FileBlock, FileRequest};
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::files::{FileId, FileRef, Replicas};
use stormglass_cluster::quiet::{IdleTimer, TimerRole};
use stormglass_cluster::services::link::Link;
use stormglass_cluster::store_client::{Stores, UploadStatus};
use stormglass_sim::node::{ConnId, Event, Lane};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use crate::hdfs::name_node::GrowingFileSettings;

const MAIN: Lane = Lane(0);
const RECONNECT_DELAY: Span = Span::millis(200);
/// Timer token: append the new records.
const FLUSH_TIMER: u64 = 0;
/// Timer token: reconnect to the name node. The following tokens reconnect to the stores.
const NAME_NODE_TIMER: u64 = 1;

/// A writer process, which appends input records to the files whose leases it holds.
#[derive(Clone, Debug)]
pub struct FileWriter {
    cluster: Arc<Cluster>,
    /// Input partitions that are stored in growing files.
    partitions: Vec<Partition>,
    settings: GrowingFileSettings,
    index_and_count: (u16, u16),
    /// Connections to the name node and the stores; `None` before the start.
    links: Option<(Link, Stores)>,
    /// Indexed by partition.
    folders: Vec<Folder>,
}

/// A writer's view of the folder of one partition.
#[derive(Clone, Default, Debug)]
struct Folder {
    /// Lease of the newest file, if this writer holds it.
    lease: Option<u32>,
    /// Whether a request for the lease or for the file's final name awaits its reply.
    request_pending: bool,
    /// Whether a block has been appended under the current lease.
    has_records: bool,
    next_offset: u64,
    blocks_written: u32,
    /// Block that is being stored or appended.
    pending_block: Option<FileBlock>,
}

impl FileWriter {
    /// Creates a writer. `index_and_count` holds its index and the number of writers.
    pub fn new(
        cluster: Arc<Cluster>,
        partitions: Vec<Partition>,
        settings: GrowingFileSettings,
        index_and_count: (u16, u16),
    ) -> Self {
        let folders = cluster.input.partitions.iter().map(|_| Folder::default()).collect();
        FileWriter { cluster, partitions, settings, index_and_count, links: None, folders }
    }
}

impl ServiceProcess for FileWriter {
    fn timer_role(&self, timer: IdleTimer) -> TimerRole {
        let has_work = |partition: &Partition| {
            let index = usize::from(partition.0);
            let (folder, arrived) =
                (&self.folders[index], self.cluster.input.partitions[index].end_at(timer.elapsed));
            let must_rename = folder.has_records && self.settings.rename;
            folder.lease.is_some() && (folder.next_offset < arrived || must_rename)
        };
        TimerRole::Heartbeat
            .only_if(timer.token == FLUSH_TIMER && !self.partitions.iter().any(has_work))
    }

    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        if let Event::Start = event {
            let name_node = Link::connect(self.cluster.brokers[0], cx);
            self.links = Some((name_node, Stores::connect(&self.cluster, cx)));
            cx.set_timer(MAIN, self.settings.flush, FLUSH_TIMER);
        }
        let Some((name_node, stores)) = &mut self.links else { return };
        match event {
            Event::Opened { conn, .. } => match stores.index_of(conn) {
                Some(store) => stores.on_store_opened(store, cx),
                None => name_node.is_open |= name_node.conn == Some(conn),
            },
            Event::Writable { conn } => {
                let links = stores.links.iter_mut().chain([name_node]);
                links.filter(|link| link.conn == Some(conn)).for_each(|link| link.drain(cx));
            }
            Event::Closed { conn, .. } => self.on_closed(conn, cx),
            Event::Timer { token: FLUSH_TIMER, .. } => {
                self.flush(cx);
                cx.set_timer(MAIN, self.settings.flush, FLUSH_TIMER);
            }
            Event::Timer { token: NAME_NODE_TIMER, .. } => name_node.reconnect(cx),
            Event::Timer { token, .. } => {
                stores.links[(token - NAME_NODE_TIMER - 1) as usize].reconnect(cx);
            }
            Event::Received { message, .. } => self.on_message(message, cx),
            _ => {}
        }
    }
}

impl FileWriter {
    /// Schedules a reconnect. If the connection was to the name node, pending requests may or may
    /// not have taken effect, so all leases are dropped and requested again.
    fn on_closed(&mut self, conn: ConnId, cx: &mut Cx) {
        let Some((name_node, stores)) = &mut self.links else { return };
        if let Some(store) = stores.index_of(conn) {
            stores.on_store_lost(store, cx);
            cx.set_timer(MAIN, RECONNECT_DELAY, NAME_NODE_TIMER + 1 + u64::from(store));
        } else if name_node.conn == Some(conn) {
            (name_node.conn, name_node.is_open) = (None, false);
            cx.set_timer(MAIN, RECONNECT_DELAY, NAME_NODE_TIMER);
            for partition in (0..self.folders.len() as u16).map(Partition) {
                self.drop_lease(partition);
            }
        }
    }

    /// Drops the lease of a partition, together with its pending request and block.
    fn drop_lease(&mut self, partition: Partition) {
        let folder = &mut self.folders[usize::from(partition.0)];
        (folder.lease, folder.request_pending, folder.pending_block) = (None, false, None);
        if let Some((_, stores)) = &mut self.links {
            stores.abort_uploads(
                |id| matches!(id, FileId::Input { partition: other, .. } if other == partition),
            );
        }
    }

    fn send_request(&mut self, request: FileRequest, cx: &mut Cx) {
        if let Some((name_node, _)) = &mut self.links {
            let (writer, _) = self.index_and_count;
            name_node.send(Message::File { writer, request: Arc::new(request) }, cx);
        }
    }

    /// Renews the leases, sends new records to the stores, and requests the leases that this writer
    /// lacks.
    fn flush(&mut self, cx: &mut Cx) {
        if !self.links.as_ref().is_some_and(|(name_node, _)| name_node.is_open) {
            return;
        }
        self.send_request(FileRequest::Renew, cx);
        // During the first lease period, each writer requests only its own partitions.
        let may_take_over = cx.elapsed().nanos() >= self.settings.lease.as_nanos();
        for partition in self.partitions.clone() {
            let folder = &mut self.folders[usize::from(partition.0)];
            let (writer, writers) = self.index_and_count;
            let is_assigned = partition.0 % writers == writer;
            match folder.lease {
                Some(lease) if folder.pending_block.is_none() && !folder.request_pending => {
                    self.write_block(partition, lease, cx);
                }
                None if !folder.request_pending && (is_assigned || may_take_over) => {
                    folder.request_pending = true;
                    self.send_request(FileRequest::Open { folder: partition }, cx);
                }
                _ => {}
            }
        }
    }

    /// Puts the next block of a file into the stores.
    fn write_block(&mut self, partition: Partition, lease: u32, cx: &mut Cx) {
        let (log, now) = (&self.cluster.input.partitions[usize::from(partition.0)], cx.elapsed());
        let folder = &mut self.folders[usize::from(partition.0)];
        let records_per_file = u64::from(self.settings.records);
        let from = folder.next_offset;
        // A block ends with the last record that has arrived, or at the end of its file.
        let to = log.end_at(now).min((from / records_per_file + 1) * records_per_file);
        // Without new records, a temporary file counts as complete.
        if from == to && folder.has_records && self.settings.rename {
            return self.complete_file(partition, lease, cx);
        }
        let Some((_, stores)) = self.links.as_mut().filter(|_| from < to) else { return };
        let mut lines = String::new();
        for record in (from..to).filter_map(|offset| log.record(offset)) {
            lines.push_str(&record.text);
            lines.push('\n');
        }
        folder.blocks_written += 1;
        let id = FileId::Input { lease, partition, number: folder.blocks_written };
        // The block belongs to no generation of the job, so none may fence it.
        let newest = Generation(u32::MAX);
        let file: FileRef = stores.put(id, newest, Payload::new(lines.into_bytes()), cx);
        folder.pending_block = Some(FileBlock { file, from, to });
    }

    /// Asks the name node to give a file its final name.
    fn complete_file(&mut self, folder: Partition, lease: u32, cx: &mut Cx) {
        self.folders[usize::from(folder.0)].request_pending = true;
        self.send_request(FileRequest::Complete { folder, lease }, cx);
    }

    fn on_message(&mut self, message: Message, cx: &mut Cx) {
        let Some((_, stores)) = &mut self.links else { return };
        match message {
            Message::PutAck { id, pipeline, packets } => {
                stores.on_packets_acked(id, pipeline, packets, cx);
            }
            Message::PutDone { id, pipeline, durable, stores: replicas } => {
                let FileId::Input { partition, .. } = id else { return };
                match stores.on_put_done(id, pipeline, durable, replicas, cx) {
                    UploadStatus::Durable => self.on_block_durable(partition, id, replicas, cx),
                    UploadStatus::Failed => {
                        self.folders[usize::from(partition.0)].pending_block = None
                    }
                    UploadStatus::Pending => {}
                }
            }
            Message::FileDone(answer) => self.on_file_reply(answer, cx),
            not_to!(file_writer) => {}
        }
    }

    /// Asks the name node to append a block that has become durable.
    fn on_block_durable(&mut self, folder: Partition, id: FileId, replicas: Replicas, cx: &mut Cx) {
        let state = &mut self.folders[usize::from(folder.0)];
        let block = state.pending_block.as_mut().filter(|block| block.file.id == id);
        let (Some(block), Some(lease)) = (block, state.lease) else { return };
        block.file.replicas = replicas;
        let closes = block.to % u64::from(self.settings.records) == 0 && !self.settings.rename;
        let block = *block;
        self.send_request(FileRequest::Append { folder, lease, block, closes }, cx);
    }

    fn on_file_reply(&mut self, answer: FileAnswer, cx: &mut Cx) {
        match answer {
            FileAnswer::LeaseHeld { folder } => self.drop_lease(folder),
            FileAnswer::Opened { folder, lease, next } => {
                let folder = &mut self.folders[usize::from(folder.0)];
                (folder.lease, folder.request_pending, folder.has_records) =
                    (Some(lease), false, false);
                (folder.next_offset, folder.pending_block) = (next, None);
            }
            FileAnswer::Appended { folder: partition, lease, to, .. } => {
                let folder = &mut self.folders[usize::from(partition.0)];
                if folder.lease == Some(lease) {
                    (folder.next_offset, folder.pending_block, folder.has_records) =
                        (to, None, true);
                    let is_full = to % u64::from(self.settings.records) == 0;
                    if is_full && self.settings.rename {
                        self.complete_file(partition, lease, cx);
                    } else if is_full {
                        folder.lease = None;
                    }
                }
            }
            FileAnswer::Completed { folder, lease, .. } => {
                let folder = &mut self.folders[usize::from(folder.0)];
                if folder.lease == Some(lease) {
                    (folder.lease, folder.request_pending) = (None, false);
                }
            }
        }
    }
}
