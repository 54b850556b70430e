//! The name node of a distributed file system, as HDFS has one: it knows which files there are, of
//! which blocks they consist, and who may append to them. The blocks lie in the stores.
//!
//! Writers put a block into the stores first and then ask to append it. All that the name node
//! decides is on its disk before it answers, and readers see nothing else. So a block that is
//! visible stays, and a writer whose lease is over changes nothing.
//!
//! Blocks of deleted files are freed after a while. Stores are asked for it again and again, until
//! they have answered.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Event, Lane};
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use crate::cluster::Cluster;
use crate::message::fetch::{FETCH_WAIT, Fetch, Records};
use crate::message::files::{FileAnswer, FileBlocks, FileRequest};
use crate::message::{Message, not_to};
use crate::model::files::FileId;
use crate::model::ids::Partition;
use crate::model::log::InputLog;
use crate::names::Probe;
use crate::observation::growing::GrowingFileEvent;
use crate::observation::{Observation, Resource};
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::services::durable_value::KeptValue;
use crate::services::fence::Fence;
use crate::services::replies::Replies;

pub mod namespace;

use namespace::Namespace;

/// CPU time to serve a request.
const REQUEST_CPU: Span = Span::micros(5);
/// The blocks of a deleted file are freed after this time, or after twice this time at the latest.
const FREE_AFTER: Span = Span::secs(5);
/// Timer: free blocks. All others are for readers that wait.
const FREE: u64 = 1;

stormglass_sim::settings! {
    /// Files that grow.
    #[derive(Copy, Eq)]
    pub struct GrowingFileSettings {
        /// Time between two blocks that a writer appends to a file.
        pub flush: Span = Span::millis(500),
        /// A writer that is silent for this time can lose its files to another one.
        pub lease: Span = Span::secs(5),
        /// Number of records after which a writer begins a new file.
        pub records: u32 = 1_000,
        /// Whether writers write under a temporary name, and rename a file when it is complete:
        /// when it has its full length, or when no new records have arrived. Readers see complete
        /// files only.
        pub rename: bool = false,
    }
}

/// The name node process.
#[derive(Clone, Debug)]
pub struct NameNode {
    cluster: Arc<Cluster>,
    log: InputLog,
    settings: GrowingFileSettings,
    fence: Fence,
    replies: Replies,
    /// What is decided, and may not be durable yet.
    names: Namespace,
    kept: KeptValue<Namespace>,
    /// Answers to what is being written, and to what is decided since.
    written: Vec<(ConnId, FileAnswer)>,
    decided: Vec<(ConnId, FileAnswer)>,
    /// When each writer was heard last.
    heard: SortedMap<u16, Instant>,
    /// When the process began: all writers count as heard then.
    began: Instant,
    /// Sources that wait for records, and until when.
    waiting: Vec<(ConnId, Arc<Fetch>, Instant)>,
    /// Blocks that are to be freed when the timer fires, if it is set.
    freeing: Option<Vec<FileId>>,
}

/// The folder of a partition.
fn path(folder: Partition) -> String {
    format!("input/{:05}", folder.0)
}

impl NameNode {
    /// A name node for files with the records of this log.
    pub fn new(cluster: Arc<Cluster>, log: InputLog, settings: GrowingFileSettings) -> Self {
        NameNode {
            cluster,
            log,
            settings,
            fence: Fence::new(Resource::Broker),
            replies: Replies::default(),
            names: Namespace::default(),
            kept: KeptValue::new("broker/names", "broker/names.new"),
            written: Vec::new(),
            decided: Vec::new(),
            heard: SortedMap::new(),
            began: Instant::ZERO,
            waiting: Vec::new(),
            freeing: None,
        }
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.started(cx);
                self.began = cx.elapsed();
                self.kept.start(cx);
            }
            Event::Disk { ticket, result } => {
                match self.kept.on_disk(ticket, result.as_ref(), cx) {
                    Ok(Some(_)) => self.durable(cx),
                    Ok(None) => {}
                    Err(_) => return cx.exit(),
                }
            }
            Event::Received { conn, .. } if !self.kept.is_ready() => return cx.close(conn),
            Event::Received { conn, message, .. } => self.received(conn, message, cx),
            Event::Closed { conn, .. } => self.waiting.retain(|(of, ..)| *of != conn),
            Event::Datagram { message, .. } => match message {
                Message::Freed { id, store } => {
                    cx.probe(Probe::BlockFreed);
                    self.names.freed(id, store);
                }
                not_to!(names_socket) => {}
            },
            Event::Timer { token: FREE, .. } => self.free(cx),
            Event::Timer { .. } => self.locate(cx),
            _ => {}
        }
        if !self.decided.is_empty() && !self.kept.is_writing() {
            self.written = core::mem::take(&mut self.decided);
            self.kept.write(self.names.clone(), cx);
        }
    }

    fn received(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation } => {
                self.fence.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
            }
            Message::Fetch(fetch) => {
                cx.spend(Lane(0), REQUEST_CPU);
                if self.fence.admits(fetch.generation, fetch.task, conn, cx) {
                    self.waiting.push((conn, fetch, cx.elapsed() + FETCH_WAIT));
                    cx.set_timer(Lane(0), FETCH_WAIT, 0);
                    self.locate(cx);
                }
            }
            Message::File { writer, request } => {
                let request = *request;
                cx.spend(Lane(0), REQUEST_CPU);
                self.heard.insert(writer, cx.elapsed());
                self.asked(conn, writer, request, cx);
            }
            Message::CommitOffsets(_)
            | Message::Console(_)
            | Message::Replicated(_)
            | Message::Settle(_)
            | not_to!(broker) => {}
        }
    }

    /// A writer asks for something.
    fn asked(&mut self, conn: ConnId, writer: u16, request: FileRequest, cx: &mut Cx) {
        let answer = match request {
            FileRequest::Renew => return,
            FileRequest::Open { folder } => {
                let (now, began, lease) = (cx.elapsed(), self.began, self.settings.lease);
                let heard = &self.heard;
                let lives = |of: u16| now.since(*heard.get(&of).unwrap_or(&began)) < lease;
                let path = path(folder);
                let lease = self.names.open(&path, writer, self.settings.rename, lives);
                let next = self.names.end(&path);
                lease.map(|lease| FileAnswer::Opened { folder, lease, next })
            }
            FileRequest::Append { folder, lease, block, closes } => {
                let path = path(folder);
                let current = self.names.lease(&path).unwrap_or_default();
                let counts = if cx.bug(PlantedBug::LeaseUnchecked) { current } else { lease };
                let (from, to) = (block.from, block.to);
                let appended = self.names.append(&path, counts, block, closes);
                appended.then_some(FileAnswer::Appended { folder, lease, from, to })
            }
            FileRequest::Complete { folder, lease } => {
                let path = path(folder);
                let to = self.names.end(&path);
                let renamed = self.names.complete(&path, lease);
                renamed.then_some(FileAnswer::Completed { folder, lease, to })
            }
        };
        match (answer, request) {
            (Some(answer @ FileAnswer::Completed { .. }), _)
                if cx.bug(PlantedBug::RenameNotSynced) =>
            {
                self.answer(conn, answer, cx);
            }
            (Some(answer), _) => self.decided.push((conn, answer)),
            (
                None,
                FileRequest::Open { folder }
                | FileRequest::Append { folder, .. }
                | FileRequest::Complete { folder, .. },
            ) => {
                self.replies.write(conn, Message::FileDone(FileAnswer::Held { folder }), cx);
            }
            (None, FileRequest::Renew) => {}
        }
    }

    /// Answers a writer, and reports what it has asked for.
    fn answer(&mut self, conn: ConnId, answer: FileAnswer, cx: &mut Cx) {
        let told = match answer {
            FileAnswer::Opened { folder, lease, next: from } if self.settings.rename => {
                Some(GrowingFileEvent::Created { folder, lease, from })
            }
            FileAnswer::Opened { folder, lease, .. } => {
                Some(GrowingFileEvent::Leased { folder, lease })
            }
            FileAnswer::Appended { folder, lease, from, to } => {
                Some(GrowingFileEvent::Appended { folder, lease, from, to })
            }
            FileAnswer::Completed { folder, lease, to } => {
                Some(GrowingFileEvent::Completed { folder, lease, to })
            }
            FileAnswer::Held { .. } => None,
        };
        told.into_iter().for_each(|told| cx.observe(Observation::GrowingFile(told)));
        self.replies.write(conn, Message::FileDone(answer), cx);
    }

    /// What was written is durable, or was found on the disk.
    fn durable(&mut self, cx: &mut Cx) {
        let answers = core::mem::take(&mut self.written);
        if answers.is_empty() {
            self.names = self.kept.get().clone();
            for folder in (0..self.log.partitions.len() as u16).map(Partition) {
                let (end, complete) =
                    (self.names.end(&path(folder)), self.names.complete_end(&path(folder)));
                let recovered = GrowingFileEvent::Recovered { folder, end };
                cx.observe(Observation::GrowingFile(recovered));
                if self.settings.rename {
                    let complete = GrowingFileEvent::FoundComplete { folder, end: complete };
                    cx.observe(Observation::GrowingFile(complete));
                }
            }
        }
        answers.into_iter().for_each(|(conn, answer)| self.answer(conn, answer, cx));
        self.locate(cx);
        if self.freeing.is_none() && !self.names.deleted().is_empty() {
            self.free(cx);
        }
    }

    /// Has stores free the blocks that were deleted before the last timer was set, and sets the
    /// next one for those that were deleted since, and durably.
    fn free(&mut self, cx: &mut Cx) {
        let due = self.freeing.take().unwrap_or_default();
        for block in self.names.deleted().iter().filter(|block| due.contains(&block.id)) {
            for store in block.replicas.iter() {
                let store = self.cluster.stores[usize::from(store)];
                cx.send(store, Message::Free { id: block.id });
            }
        }
        let durable = self.kept.get().deleted().iter().map(|block| block.id);
        let is_there = |id: &FileId| self.names.deleted().iter().any(|block| block.id == *id);
        let next: Vec<FileId> = durable.filter(is_there).collect();
        if !next.is_empty() {
            self.freeing = Some(next);
            cx.set_timer(Lane(0), FREE_AFTER, FREE);
        }
    }

    /// Tells sources where the records are that they have asked for, as far as there are some: of
    /// each partition a block at a time.
    fn locate(&mut self, cx: &mut Cx) {
        let now = cx.elapsed();
        let names = match cx.bug(PlantedBug::UnflushedRead) {
            true => &self.names,
            false => self.kept.get(),
        };
        let mut waiting = core::mem::take(&mut self.waiting);
        waiting.retain(|(conn, fetch, until)| {
            let (mut blocks, mut ranges) = (Vec::new(), Vec::new());
            for &(folder, from) in &fetch.from {
                let Some(block) = names.block(&path(folder), from) else { continue };
                let to = block.to.min(from + u64::from(fetch.limit));
                blocks.push((folder, block.file));
                ranges.push((folder, from, to));
            }
            if ranges.is_empty() && now < *until {
                return true;
            }
            let (task, generation, lane) = (fetch.task, fetch.generation, fetch.lane);
            for &(folder, _, to) in &ranges {
                let told = GrowingFileEvent::Located { task, folder, to };
                cx.observe(Observation::GrowingFile(told));
            }
            let (log, gone) = (self.log.clone(), Vec::new());
            let records = Records { task, generation, log, ranges, gone, lane }.into();
            let found = Message::Located(Arc::new(FileBlocks { blocks, records }));
            self.replies.write(*conn, found, cx);
            false
        });
        self.waiting = waiting;
    }
}
