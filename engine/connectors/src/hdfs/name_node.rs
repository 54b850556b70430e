//! The name node of a distributed file system, as in HDFS. It tracks the files, their blocks and
//! the lease to append to each. The blocks are in the stores.
//!
//! A writer first uploads a block to the stores and then requests to append it. The name node
//! persists every change before it replies, and readers see only durable changes. So a visible
//! block is never lost, and a writer with an expired lease changes nothing.
//!
//! Blocks of deleted files are freed after a delay. The request is repeated until each store
//! confirms.
//!
//! With acking, the name node also keeps the committed offsets of the readers.
//!
//! Each input partition is one *folder* of files. A *store* is a process that keeps blocks, like a
//! data node.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Partition, Root, ServiceId};
use stormglass_api::log::InputLog;
use stormglass_api::topology::Topology;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::connector::source::{SourceReader, SourceSetup};
use stormglass_cluster::connector::{Connector, ServiceChecker, ServiceProcess, ServiceSetup};
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::acking::{Offsets, OffsetsRequest};
use stormglass_cluster::message::fetch::{Fetch, Records};
use stormglass_cluster::message::files::{FileAnswer, FileBlocks, FileRequest};
use stormglass_cluster::message::service::{ClientId, Envelope};
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::files::FileId;
use stormglass_cluster::observation::acking::AckingEvent;
use stormglass_cluster::observation::hdfs::GrowingFileEvent;
use stormglass_cluster::observation::{Observation, Resource};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::quiet::{IdleTimer, QuietSkip, TimerRole};
use stormglass_cluster::services::durable_value::DurableValue;
use stormglass_cluster::services::fence::Fence;
use stormglass_cluster::services::replies::Replies;
use stormglass_sim::node::{ConnId, Event, IoStep, Lane};
use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::Ranges;
use stormglass_sim::settings::settings;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::{Instant, Span};

use super::bugs;
use super::checker::{LeaseChecker, LeaseReport};
use super::source::GrowingFileReader;

pub mod namespace;

use namespace::Namespace;

const REQUEST_CPU: Span = Span::micros(5);
/// Minimum delay before the blocks of a deleted file are freed. The maximum is twice this time.
const FREE_AFTER: Span = Span::secs(5);
/// Token of the timer that frees blocks. All other timers are for waiting fetches.
const FREE_TIMER: u64 = 1;

/// Files that writers append to.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct GrowingFileSettings {
    /// Time between two blocks that a writer appends to a file.
    #[setting(default = Span::millis(500), draw = "'100ms'|'300ms'", range = POSITIVE)]
    pub flush: Span,
    /// Duration of a lease. A writer that is inactive for this time can lose its files to another
    /// writer.
    #[setting(default = Span::secs(5), draw = "'2s'")]
    pub lease: Span,
    /// Number of records after which a writer begins a new file.
    #[setting(default = 1_000, draw = "10|30", range = 1..)]
    pub records: u32,
    /// Whether writers write under a temporary name, and rename a file when it is complete:
    /// when it has its full length, or when no new records have arrived. Readers see complete
    /// files only.
    #[setting(default = false)]
    pub rename: bool,
}

impl GrowingFileSettings {
    /// Name of the service kind in scenarios.
    pub const KIND: &str = "hdfs";
}

impl Connector for GrowingFileSettings {
    fn check(&self, nodes: u16) -> Result<(), String> {
        self.check_ranges()?;
        let min_lease = self.flush * 3;
        if nodes > 1 {
            Err(format!("it has one name node, not {nodes}"))
        } else if self.lease < min_lease {
            Err(format!(
                "leases would expire between two flushes, which renew them: set `lease` to at \
                 least {min_lease}"
            ))
        } else {
            Ok(())
        }
    }

    fn steps(&self) -> &'static [IoStep] {
        &[IoStep::Written, IoStep::Renamed, IoStep::Synced, IoStep::Sent]
    }

    fn process(&self, setup: &ServiceSetup<'_>) -> Box<dyn ServiceProcess> {
        Box::new(NameNode {
            cluster: Arc::clone(setup.cluster),
            log: setup.input.clone(),
            settings: *self,
            fence: Fence::new(Resource::Broker),
            replies: Replies::default(),
            namespace: Namespace::default(),
            durable: DurableValue::new("broker/names", "broker/names.new"),
            writing_replies: Vec::new(),
            queued_replies: Vec::new(),
            last_contact: SortedMap::new(),
            started_at: Instant::ZERO,
            skipped: Span::ZERO,
            waiting: Vec::new(),
            freeing: None,
        })
    }

    fn is_fenced(&self) -> bool {
        true
    }

    fn checker(&self, _: &Arc<Topology>, _: ServiceId) -> Option<Box<dyn ServiceChecker>> {
        Some(Box::new(LeaseChecker::new(self.lease)))
    }

    fn source(&self, _: &SourceSetup<'_>) -> Result<Box<dyn SourceReader>, String> {
        Ok(Box::new(GrowingFileReader))
    }
}

#[derive(Clone, Debug)]
struct NameNode {
    cluster: Arc<Cluster>,
    log: InputLog,
    settings: GrowingFileSettings,
    fence: Fence,
    replies: Replies,
    /// Current namespace, including changes that are not durable yet.
    namespace: Namespace,
    durable: DurableValue<Namespace>,
    /// Replies that wait for the write in progress.
    writing_replies: Vec<(ConnId, Message)>,
    /// Replies that wait for the next write.
    queued_replies: Vec<(ConnId, Message)>,
    /// Time of the last request from each writer.
    last_contact: SortedMap<u16, Instant>,
    /// Start time of the process, which counts as a contact with every writer.
    started_at: Instant,
    /// Total skipped quiet time. It does not count towards lease expiry, because writers would have
    /// renewed their leases.
    skipped: Span,
    /// Fetches that wait for records, with their deadlines.
    waiting: Vec<(ConnId, ClientId, Fetch, Instant)>,
    /// Blocks to free when the timer fires; `None` if it is not set.
    freeing: Option<Vec<FileId>>,
}

fn folder_path(folder: Partition) -> String {
    format!("input/{:05}", folder.0)
}

impl NameNode {
    fn on_message(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation, spared } => {
                self.replies.write(conn, self.fence.on_request(generation, spared, cx), cx);
            }
            Message::Service(request) => self.on_reader_request(conn, &request, cx),
            Message::File { writer, request } => {
                let request = *request;
                cx.spend(Lane(0), REQUEST_CPU);
                let now = cx.elapsed() - self.skipped;
                cx.detail(&LeaseReport::Heard { writer, now });
                self.last_contact.insert(writer, now);
                self.on_file_request(conn, writer, request, cx);
            }
            _ => {}
        }
    }

    fn on_reader_request(&mut self, conn: ConnId, request: &Envelope, cx: &mut Cx) {
        let client = request.client;
        cx.spend(Lane(0), REQUEST_CPU);
        if !self.fence.admits(client.generation, client.task, conn, cx) {
            return;
        }
        if let Some(fetch) = request.body::<Fetch>() {
            let max_wait = self.cluster.recovery.fetch_wait();
            self.waiting.push((conn, client, fetch.clone(), cx.elapsed() + max_wait));
            cx.set_timer(Lane(0), max_wait, 0);
            self.serve_fetches(cx);
        } else if let Some(offsets) = request.body::<Offsets>() {
            self.on_offsets_request(conn, client, offsets.clone(), cx);
        }
    }

    /// Commits a reader's offsets, or answers a query for them. The reply waits until the offsets
    /// are durable.
    fn on_offsets_request(&mut self, conn: ConnId, client: ClientId, query: Offsets, cx: &mut Cx) {
        if query.request == OffsetsRequest::Commit {
            for &(folder, next) in &query.positions {
                let committed =
                    self.namespace.offsets.entry((query.component, folder)).or_default();
                *committed = next.max(*committed);
            }
            return self.queued_replies.push((conn, Message::service(client, query)));
        }
        // Commits of an older generation count, even if they are still being written.
        let committed =
            self.namespace.offsets.iter().filter(|((reader, _), _)| *reader == query.component);
        let positions = committed.map(|(&(_, folder), &next)| match query.request {
            OffsetsRequest::Before(window) => {
                (folder, self.log.partitions[usize::from(folder.0)].window_start(next, window))
            }
            _ => (folder, next),
        });
        let answer = Offsets { positions: positions.collect(), ..query };
        match self.durable.is_writing() {
            true => self.queued_replies.push((conn, Message::service(client, answer))),
            false => self.replies.write(conn, Message::service(client, answer), cx),
        }
    }

    /// Applies a writer's request to the namespace. A refusal is sent immediately, and a success
    /// once it is durable.
    fn on_file_request(&mut self, conn: ConnId, writer: u16, request: FileRequest, cx: &mut Cx) {
        let (FileRequest::Open { folder }
        | FileRequest::Append { folder, .. }
        | FileRequest::Complete { folder, .. }) = request
        else {
            return;
        };
        let path = folder_path(folder);
        let answer = match request {
            FileRequest::Renew => return,
            FileRequest::Open { folder } => {
                let (now, started_at, lease) =
                    (cx.elapsed() - self.skipped, self.started_at, self.settings.lease);
                let last_contact = &self.last_contact;
                let is_alive = |writer: u16| {
                    now.since(*last_contact.get(&writer).unwrap_or(&started_at)) < lease
                };
                let lease = self.namespace.open(&path, writer, self.settings.rename, is_alive);
                let next = self.namespace.end(&path);
                lease.map(|lease| FileAnswer::Opened { folder, lease, next })
            }
            FileRequest::Append { folder, lease, block, closes } => {
                let current = self.namespace.lease(&path).unwrap_or_default();
                let checked_lease = if cx.bug(bugs::LEASE_UNCHECKED) { current } else { lease };
                let (from, to) = (block.from, block.to);
                let appended = self.namespace.append(&path, checked_lease, block, closes);
                appended.then_some(FileAnswer::Appended { folder, lease, from, to })
            }
            FileRequest::Complete { folder, lease } => {
                let to = self.namespace.end(&path);
                let renamed = self.namespace.complete(&path, lease);
                renamed.then_some(FileAnswer::Completed { folder, lease, to })
            }
        };
        let report = match answer {
            Some(_) => LeaseReport::Granted { writer, request },
            None => LeaseReport::Refused { writer, request },
        };
        cx.detail(&report);
        match answer {
            Some(answer @ FileAnswer::Completed { .. }) if cx.bug(bugs::RENAME_NOT_SYNCED) => {
                self.reply(conn, answer, cx);
            }
            Some(answer) => self.queued_replies.push((conn, Message::FileDone(answer))),
            None => self.reply(conn, FileAnswer::LeaseHeld { folder }, cx),
        }
    }

    /// Replies to a writer, and reports the change as an observation.
    fn reply(&mut self, conn: ConnId, answer: FileAnswer, cx: &mut Cx) {
        let event = match answer {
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
            FileAnswer::LeaseHeld { .. } => None,
        };
        if let Some(event) = event {
            cx.observe(Observation::GrowingFile(event));
        }
        self.replies.write(conn, Message::FileDone(answer), cx);
    }

    /// Continues after the namespace was persisted, or loaded at startup.
    fn on_durable(&mut self, before: &Namespace, cx: &mut Cx) {
        for (&(component, folder), next) in self.durable.get().offsets.iter() {
            if before.offsets.get(&(component, folder)) != Some(next) {
                let next = Root::new(folder, *next);
                cx.observe(Observation::Acking(AckingEvent::Kept { component, next }));
            }
        }
        let answers = core::mem::take(&mut self.writing_replies);
        // Every write has a reply, so without one the namespace was just loaded.
        if answers.is_empty() {
            self.namespace = self.durable.get().clone();
            for folder in (0..self.log.partitions.len() as u16).map(Partition) {
                let end = self.namespace.end(&folder_path(folder));
                let complete = self.namespace.complete_end(&folder_path(folder));
                let recovered = GrowingFileEvent::Recovered { folder, end };
                cx.observe(Observation::GrowingFile(recovered));
                if self.settings.rename {
                    let complete = GrowingFileEvent::FoundComplete { folder, end: complete };
                    cx.observe(Observation::GrowingFile(complete));
                }
            }
        }
        for (conn, answer) in answers {
            match answer {
                Message::FileDone(answer) => self.reply(conn, answer, cx),
                offsets => self.replies.write(conn, offsets, cx),
            }
        }
        self.serve_fetches(cx);
        if self.freeing.is_none() && !self.namespace.deleted().is_empty() {
            self.free_blocks(cx);
        }
    }

    /// Requests the stores to free the blocks that were deleted before the last timer was set. Sets
    /// the next timer if durably deleted blocks remain.
    fn free_blocks(&mut self, cx: &mut Cx) {
        let due = self.freeing.take().unwrap_or_default();
        for block in self.namespace.deleted().iter().filter(|block| due.contains(&block.id)) {
            for store in block.replicas.iter() {
                let store = self.cluster.stores[usize::from(store)];
                cx.send(store, Message::DeleteBlock { id: block.id });
            }
        }
        let durable = self.durable.get().deleted().iter().map(|block| block.id);
        let is_unfreed = |id: &FileId| self.namespace.deleted().iter().any(|block| block.id == *id);
        let next: Vec<FileId> = durable.filter(is_unfreed).collect();
        if !next.is_empty() {
            self.freeing = Some(next);
            cx.set_timer(Lane(0), FREE_AFTER, FREE_TIMER);
        }
    }

    /// Replies to waiting fetches with the location of their records, at most one block per
    /// partition.
    fn serve_fetches(&mut self, cx: &mut Cx) {
        let now = cx.elapsed();
        let namespace = match cx.bug(bugs::UNFLUSHED_READ) {
            true => &self.namespace,
            false => self.durable.get(),
        };
        self.waiting.retain(|(conn, client, fetch, until)| {
            let (mut blocks, mut ranges) = (Vec::new(), Vec::new());
            for &(folder, from) in &fetch.from {
                let Some(block) = namespace.block(&folder_path(folder), from) else { continue };
                // A replay may ask for records in several blocks of one folder.
                if blocks.iter().any(|(other, file)| *other == folder && *file != block.file) {
                    continue;
                }
                let to = block.to.min(from + u64::from(fetch.limit));
                blocks.push((folder, block.file));
                ranges.push((folder, from, to));
            }
            if ranges.is_empty() && now < *until {
                return true;
            }
            for &(folder, _, to) in &ranges {
                let event = GrowingFileEvent::Located { task: fetch.task, folder, to };
                cx.observe(Observation::GrowingFile(event));
            }
            let reply = FileBlocks { blocks, records: Records::reply(fetch, &self.log, ranges) };
            self.replies.write(*conn, Message::service(*client, reply), cx);
            false
        });
    }
}

impl ServiceProcess for NameNode {
    fn timer_role(&self, timer: IdleTimer) -> TimerRole {
        TimerRole::Poll.only_if(timer.token != FREE_TIMER)
    }

    fn on_skip(&mut self, skip: QuietSkip) {
        self.skipped += skip.length;
    }

    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                cx.detail(&LeaseReport::Started);
                self.fence.on_start(cx);
                self.started_at = cx.elapsed();
                self.durable.start(cx);
            }
            Event::Disk { ticket, result } => {
                match self.durable.on_disk(ticket, result.as_ref(), cx) {
                    Ok(Some(before)) => self.on_durable(&before, cx),
                    Ok(None) => {}
                    Err(_) => return cx.exit(),
                }
            }
            Event::Received { conn, .. } if !self.durable.is_ready() => return cx.close(conn),
            Event::Received { conn, message, .. } => self.on_message(conn, message, cx),
            Event::Closed { conn, .. } => self.waiting.retain(|(other, ..)| *other != conn),
            Event::Datagram { message, .. } => match message {
                Message::BlockDeleted { id, store } => {
                    cx.probe(Probe::BlockFreed);
                    self.namespace.on_freed(id, store);
                }
                not_to!(names_socket) => {}
            },
            Event::Timer { token: FREE_TIMER, .. } => self.free_blocks(cx),
            Event::Timer { .. } => self.serve_fetches(cx),
            _ => {}
        }
        // Persist the namespace if replies wait for it, one write at a time.
        if !self.queued_replies.is_empty() && !self.durable.is_writing() {
            assert!(self.writing_replies.is_empty(), "every durable change was answered");
            self.writing_replies = core::mem::take(&mut self.queued_replies);
            self.durable.write(self.namespace.clone(), cx);
        }
    }
}
