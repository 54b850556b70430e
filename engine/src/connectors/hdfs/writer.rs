//! Writers: they append the records that arrive to files of the distributed file system.
//!
//! Each partition has a folder, and one writer at a time has the lease of its newest file. What has
//! arrived since the last time it puts into the stores as a block, and then asks the name node to
//! append that. The others ask for the lease again and again: they get it when the writer has been
//! silent for too long, and continue after the last record that was appended.
//!
//! Writers can also use temporary names: a file is renamed when it is complete, and what was left
//! of an incomplete one is written anew.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use crate::cluster::Cluster;
use crate::connectors::hdfs::name_node::GrowingFileSettings;
use crate::connectors::hdfs::name_node::namespace::FileBlock;
use crate::message::files::{FileAnswer, FileRequest};
use crate::message::{Message, not_to};
use crate::model::files::{FileId, FileRef, Replicas};
use crate::model::ids::{Attempt, CheckpointId, Generation, Partition, TaskId};
use crate::model::log::InputLog;
use crate::protocol::Cx;
use crate::task::links::Link;
use crate::task::store_client::{Done, Stores};

const MAIN: Lane = Lane(0);
/// How long to wait before connecting again.
const RECONNECT: Span = Span::millis(200);
/// Timer: append what has arrived.
const FLUSH: u64 = 0;
/// Timer: connect to the name node again. The stores have the next numbers.
const NAMES: u64 = 1;

/// A writer.
#[derive(Clone, Debug)]
pub struct FileWriter {
    cluster: Arc<Cluster>,
    log: InputLog,
    settings: GrowingFileSettings,
    /// Its place among the writers, and how many there are.
    place: (u16, u16),
    /// The connections; none before the start.
    links: Option<(Link, Stores)>,
    /// By partition.
    folders: Vec<Folder>,
}

/// What a writer knows of a folder.
#[derive(Clone, Default, Debug)]
struct Folder {
    /// The lease of its newest file, if this writer has it.
    lease: Option<u32>,
    /// It has asked for it, or for the final name of the file, and has no answer.
    asks: bool,
    /// The file has records.
    begun: bool,
    /// The offset of the next record.
    next: u64,
    /// Number of blocks that were written.
    blocks: u32,
    /// The block that is on its way.
    block: Option<FileBlock>,
}

impl FileWriter {
    /// A writer with this number, and the number of all writers.
    pub fn new(
        cluster: Arc<Cluster>,
        log: InputLog,
        settings: GrowingFileSettings,
        place: (u16, u16),
    ) -> Self {
        let folders = log.partitions.iter().map(|_| Folder::default()).collect();
        FileWriter { cluster, log, settings, place, links: None, folders }
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        if let Event::Start = event {
            let names = Link::connect(self.cluster.brokers[0], cx);
            self.links = Some((names, Stores::connect(&self.cluster, cx)));
            cx.set_timer(MAIN, self.settings.flush, FLUSH);
        }
        let Some((names, stores)) = &mut self.links else { return };
        match event {
            Event::Opened { conn, .. } => match stores.at(conn) {
                Some(store) => stores.opened(store, cx),
                None => names.open |= names.conn == Some(conn),
            },
            Event::Writable { conn } => {
                let links = stores.links.iter_mut().chain([names]);
                links.filter(|link| link.conn == Some(conn)).for_each(|link| link.drain(cx));
            }
            Event::Closed { conn, .. } => self.closed(conn, cx),
            Event::Timer { token: FLUSH, .. } => {
                self.flush(cx);
                cx.set_timer(MAIN, self.settings.flush, FLUSH);
            }
            Event::Timer { token: NAMES, .. } => names.reconnect(cx),
            Event::Timer { token, .. } => {
                stores.links[(token - NAMES - 1) as usize].reconnect(cx);
            }
            Event::Received { message, .. } => self.received(message, cx),
            _ => {}
        }
    }

    /// What the name node has not answered it may have done or not: the lease tells.
    fn closed(&mut self, conn: ConnId, cx: &mut Cx) {
        let Some((names, stores)) = &mut self.links else { return };
        if let Some(store) = stores.at(conn) {
            stores.lost(store, cx);
            cx.set_timer(MAIN, RECONNECT, NAMES + 1 + u64::from(store));
        } else if names.conn == Some(conn) {
            (names.conn, names.open) = (None, false);
            cx.set_timer(MAIN, RECONNECT, NAMES);
            for partition in (0..self.folders.len() as u16).map(Partition) {
                self.lose(partition);
            }
        }
    }

    /// It has no lease any more.
    fn lose(&mut self, partition: Partition) {
        let folder = &mut self.folders[usize::from(partition.0)];
        (folder.lease, folder.asks, folder.block) = (None, false, None);
        if let Some((_, stores)) = &mut self.links {
            stores.forget(TaskId(partition.0), CheckpointId(0));
        }
    }

    fn ask(&mut self, request: FileRequest, cx: &mut Cx) {
        if let Some((names, _)) = &mut self.links {
            names.send(Message::File { writer: self.place.0, request: Arc::new(request) }, cx);
        }
    }

    /// Sends what has arrived to the stores, and asks for the files that it has not.
    fn flush(&mut self, cx: &mut Cx) {
        if !self.links.as_ref().is_some_and(|(names, _)| names.open) {
            return;
        }
        self.ask(FileRequest::Renew, cx);
        // At first each writer takes its share.
        let may_take = cx.elapsed().nanos() >= self.settings.lease.as_nanos();
        for partition in (0..self.folders.len() as u16).map(Partition) {
            let folder = &mut self.folders[usize::from(partition.0)];
            let is_mine = partition.0 % self.place.1 == self.place.0;
            match folder.lease {
                Some(lease) if folder.block.is_none() && !folder.asks => {
                    self.write(partition, lease, cx);
                }
                None if !folder.asks && (is_mine || may_take) => {
                    folder.asks = true;
                    self.ask(FileRequest::Open { folder: partition }, cx);
                }
                _ => {}
            }
        }
    }

    /// Puts the next block of a file into the stores.
    fn write(&mut self, partition: Partition, lease: u32, cx: &mut Cx) {
        let (log, now) = (&self.log.partitions[usize::from(partition.0)], cx.elapsed());
        let folder = &mut self.folders[usize::from(partition.0)];
        let records = u64::from(self.settings.records);
        let (from, to) = (folder.next, log.end_at(now).min((folder.next / records + 1) * records));
        if from == to && folder.begun && self.settings.rename {
            return self.complete(partition, lease, cx);
        }
        let Some((_, stores)) = self.links.as_mut().filter(|_| from < to) else { return };
        let mut lines = String::new();
        for record in &log.records()[from as usize..to as usize] {
            lines.push_str(&record.text);
            lines.push('\n');
        }
        folder.blocks += 1;
        let id = FileId {
            checkpoint: CheckpointId(0),
            generation: Generation(0),
            attempt: Attempt(lease),
            task: TaskId(partition.0),
            number: folder.blocks,
        };
        // It belongs to no generation of the job, and none ends it.
        let newest = Generation(u32::MAX);
        let file: FileRef = stores.put(id, newest, Payload::new(lines.into_bytes()), cx);
        folder.block = Some(FileBlock { file, from, to });
    }

    /// Asks for the final name of a file.
    fn complete(&mut self, folder: Partition, lease: u32, cx: &mut Cx) {
        self.folders[usize::from(folder.0)].asks = true;
        self.ask(FileRequest::Complete { folder, lease }, cx);
    }

    fn received(&mut self, message: Message, cx: &mut Cx) {
        let Some((_, stores)) = &mut self.links else { return };
        match message {
            Message::PutTaken { id, pipeline, packets } => {
                stores.taken(id, pipeline, packets, cx);
            }
            Message::PutDone { id, pipeline, durable, stores: having } => {
                match stores.done(id, pipeline, durable, having, cx) {
                    Done::Durable => self.stored(id, having, cx),
                    Done::Failed => self.folders[usize::from(id.task.0)].block = None,
                    Done::Waiting => {}
                }
            }
            Message::FileDone(answer) => self.answered(answer, cx),
            not_to!(file_writer) => {}
        }
    }

    /// A block is durable: it can be part of its file.
    fn stored(&mut self, id: FileId, replicas: Replicas, cx: &mut Cx) {
        let folder = Partition(id.task.0);
        let known = &mut self.folders[usize::from(folder.0)];
        let block = known.block.as_mut().filter(|block| block.file.id == id);
        let (Some(block), Some(lease)) = (block, known.lease) else { return };
        block.file.replicas = replicas;
        let closes = block.to % u64::from(self.settings.records) == 0 && !self.settings.rename;
        let block = *block;
        self.ask(FileRequest::Append { folder, lease, block, closes }, cx);
    }

    fn answered(&mut self, answer: FileAnswer, cx: &mut Cx) {
        match answer {
            FileAnswer::Held { folder } => self.lose(folder),
            FileAnswer::Opened { folder, lease, next } => {
                let folder = &mut self.folders[usize::from(folder.0)];
                (folder.lease, folder.asks, folder.begun) = (Some(lease), false, false);
                (folder.next, folder.block) = (next, None);
            }
            FileAnswer::Appended { folder: partition, lease, to, .. } => {
                let folder = &mut self.folders[usize::from(partition.0)];
                if folder.lease == Some(lease) {
                    (folder.next, folder.block, folder.begun) = (to, None, true);
                    let is_full = to % u64::from(self.settings.records) == 0;
                    if is_full && self.settings.rename {
                        self.complete(partition, lease, cx);
                    } else if is_full {
                        folder.lease = None;
                    }
                }
            }
            FileAnswer::Completed { folder, lease, .. } => {
                let folder = &mut self.folders[usize::from(folder.0)];
                if folder.lease == Some(lease) {
                    (folder.lease, folder.asks) = (None, false);
                }
            }
        }
    }
}
