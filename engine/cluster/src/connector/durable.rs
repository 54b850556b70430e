//! A ready-made single-process service that makes a pure state machine durable with a write-ahead
//! log.
//!
//! The process appends each request to a file, syncs it, applies it and replies. The requests of
//! one sync form a *frame*. After a crash, it replays the whole file. The file is never compacted.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::any::Any;
use core::fmt;

use stormglass_api::codec::Decode;
use stormglass_api::ids::{CheckpointId, Generation, TaskId};
use stormglass_api::planted::PlantedBug;
use stormglass_api::topology::Delivery;
use stormglass_sim::node::{ConnId, Event};
use stormglass_sim::sorted::SortedMap;

use super::output::{self, OutputId, SinkRecord};
use super::sink::SinkBatch;
use super::{ServiceProcess, ServiceSetup};
use crate::context::Cx;
use crate::message::Message;
use crate::message::service::{ClientId, Envelope, MessageBody};
use crate::observation::Observation;
use crate::services::fence::Fence;
use crate::services::journal::{Journal, JournalEvent, service_log};
use crate::services::locks::{self, LockQueue};
use crate::services::replies::Replies;

/// A model of an external system. Its state must depend only on the sequence of requests, because
/// it is rebuilt by replaying them.
pub trait ExternalSystem: Clone + fmt::Debug + Send + Sync + 'static {
    /// The message that clients send. It is also stored in the write-ahead log.
    type Request: MessageBody + Decode + Clone;
    /// The message that clients receive.
    type Reply: MessageBody;

    /// Applies a request once it is durable, and returns the reply, if any. Requests of one
    /// connection are applied in order. Also called for each logged request during recovery.
    fn apply(&mut self, request: Self::Request, cx: &mut SystemContext) -> Option<Self::Reply>;

    /// Answers a read-only request immediately, without logging it and ahead of requests that are
    /// not durable yet. Return `None` to have the request logged and passed to
    /// [`ExternalSystem::apply`].
    fn read(&self, _request: &Self::Request) -> Option<Self::Reply> {
        None
    }

    /// Returns the [`locks`] for which a request waits, if other jobs share the service.
    fn needed_locks(&self, _request: &Self::Request) -> Vec<u64> {
        Vec::new()
    }

    /// Returns the locks that this job holds. `pending` requests are admitted, but not applied yet.
    fn held_locks(&self, _pending: &[&Self::Request]) -> Vec<u64> {
        Vec::new()
    }

    /// Drops the state that the real system loses in a crash.
    fn on_restart(&mut self, _cx: &mut SystemContext) {}

    /// Returns the records that are visible to readers, which the checkers compare with the
    /// reported outputs. For a transactional sink, these are all committed records that no upsert
    /// has replaced. `None` skips that check.
    fn rows(&self) -> Option<Vec<SinkRecord>> {
        None
    }
}

/// Context through which an [`ExternalSystem`] reports to the checkers. It suppresses duplicate
/// reports while the log is replayed after a crash.
pub struct SystemContext<'a, 'b> {
    cx: &'a mut Cx<'b>,
    counts: &'a mut ReportCounts,
    pass: Pass,
}

/// Reason why a request is applied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    First,
    /// Replay of a frame that was reported before the next one was written.
    Replay,
    /// Replay of the last frame, whose reports the crash may have cut off.
    LastFrame,
}

/// Counters that number the reports to the checkers. A replay rebuilds them.
#[derive(Clone, Debug, Default)]
struct ReportCounts {
    commits: u32,
    shared_writes: u32,
    /// Newest transaction of each writer, with its number of staged records.
    staged: SortedMap<(TaskId, Generation), (CheckpointId, u32)>,
}

fn ids(records: &[SinkRecord]) -> Vec<OutputId> {
    records.iter().map(SinkRecord::checked_id).collect()
}

impl SystemContext<'_, '_> {
    /// Reports that records of a transactional sink are durable and wait for their commit.
    pub fn stage(&mut self, records: &[SinkRecord]) {
        output::for_each_transaction(&ids(records), |ids| {
            let (task, generation, checkpoint) = ids[0].transaction();
            let (newest, count) = self.counts.staged.entry((task, generation)).or_default();
            *count = ids.len() as u32 + if *newest == checkpoint { *count } else { 0 };
            *newest = checkpoint;
            // A crash before the first report also prevented the reply, so no checkpoint covers the
            // records.
            if self.pass == Pass::First {
                output::staged_part(ids, *count, self.cx);
            }
        });
    }

    /// Reports that these records are visible to readers from now on.
    pub fn publish(&mut self, records: &[SinkRecord]) {
        self.counts.commits += 1;
        if self.pass != Pass::Replay {
            let mut ids = ids(records);
            // When the last frame is replayed, report only transactional records again.
            ids.retain(|id| self.pass == Pass::First || id.delivery.is_transactional());
            output::visible(&ids, self.counts.commits, self.cx);
        }
    }

    /// Reports that the transactions of these records were discarded.
    pub fn abort(&mut self, records: &[SinkRecord]) {
        if self.pass != Pass::Replay {
            output::aborted(&ids(records), self.cx);
        }
    }

    /// Reports an event to the service's own checker. The last events before a crash may be
    /// reported again.
    pub fn report(&mut self, event: &dyn Any) {
        if self.pass != Pass::Replay {
            self.cx.detail(event);
        }
    }

    /// Reports an observation, unless the request is applied again after a crash.
    pub fn observe(&mut self, observation: Observation) {
        if self.pass == Pass::First {
            self.cx.observe(observation);
        }
    }

    /// Whether other jobs share the service, and the request is applied for the first time.
    pub fn is_new_to_other_jobs(&mut self) -> bool {
        self.pass == Pass::First && self.cx.shared_server().is_some()
    }

    /// Replaces the rows of a table that [other jobs read](locks::foreign_row). Returns false if
    /// the service is not shared, or if this was done before a crash.
    pub fn share_rows(&mut self, table: &str, batch: &SinkBatch) -> bool {
        self.counts.shared_writes += 1;
        let (port, number) = (self.cx.me().port, self.counts.shared_writes);
        let Some(server) = self.cx.shared_server() else { return false };
        if self.pass != Pass::First && server.last_writes.get(&port) >= Some(&number) {
            return false;
        }
        server.last_writes.insert(port, number);
        for record in batch.records() {
            let id = locks::row_lock(table, record.id.key);
            let row = (!batch.is_deletion(&record.values)).then_some(record);
            server.rows.insert(id, (port, row.encode()));
        }
        true
    }

    /// Returns whether a planted bug acts here.
    pub fn bug(&mut self, bug: PlantedBug) -> bool {
        self.cx.bug(bug)
    }
}

/// Requests in the order of arrival. `None` marks a restart.
#[derive(Clone, Debug)]
struct Entries<R> {
    requests: Vec<Option<R>>,
    clients: Vec<Option<(ConnId, ClientId)>>,
}

impl<R> Default for Entries<R> {
    fn default() -> Self {
        Entries { requests: Vec::new(), clients: Vec::new() }
    }
}

/// The process that hosts an [`ExternalSystem`].
#[derive(Clone, Debug)]
pub struct DurableService<S: ExternalSystem> {
    system: S,
    counts: ReportCounts,
    fence: Fence,
    is_fenced: bool,
    replies: Replies,
    locks: LockQueue,
    journal: Journal,
    /// Requests that wait for the next sync.
    queued: Entries<S::Request>,
    /// Requests of the sync in progress.
    syncing: Entries<S::Request>,
}

impl<S: ExternalSystem> DurableService<S> {
    /// Creates the process for a system in its initial state.
    pub fn new(setup: &ServiceSetup<'_>, system: S) -> Box<Self> {
        Box::new(DurableService {
            system,
            counts: ReportCounts::default(),
            fence: Fence::new(setup.resource()),
            is_fenced: setup.binding().is_fenced,
            replies: Replies::default(),
            locks: LockQueue::default(),
            journal: Journal::new(&service_log(&setup.binding().name)),
            queued: Entries::default(),
            syncing: Entries::default(),
        })
    }

    /// Returns the system, once it has recovered its state.
    pub fn system(&self) -> Option<&S> {
        self.journal.is_ready().then_some(&self.system)
    }

    /// Whether fencing lets a client's request through. For processes that wrap this one.
    pub fn admits(&self, client: ClientId, conn: ConnId, cx: &mut Cx) -> bool {
        !self.is_fenced || self.fence.admits(client.generation, client.task, conn, cx)
    }

    /// Logs and applies an admitted request, and replies to its client if it has one.
    ///
    /// # Panics
    /// If the system has not recovered its state yet.
    pub fn submit(&mut self, request: S::Request, from: Option<(ConnId, ClientId)>, cx: &mut Cx) {
        self.enqueue(Some(request), from, cx);
    }

    fn on_start(&mut self, cx: &mut Cx) {
        self.fence.on_start(cx);
        self.journal.start(cx);
    }

    /// Rebuilds the system by replaying the frames of the log.
    fn on_loaded(&mut self, frames: Vec<Vec<Option<S::Request>>>, cx: &mut Cx) {
        let count = frames.len() as u64;
        for (number, requests) in (1..).zip(frames) {
            let pass = if number == count { Pass::LastFrame } else { Pass::Replay };
            requests.into_iter().for_each(|request| drop(self.apply(request, pass, cx)));
        }
        if count > 0 {
            let rows = self.row_reports(|id| id.delivery == Delivery::Idempotent);
            // The last report is only the number of rows.
            if rows.len() > 1 {
                rows.into_iter().for_each(|row| cx.observe(row));
            }
            // Log the restart, so that a later replay repeats it.
            self.enqueue(None, None, cx);
        }
    }

    /// Returns one observation for each selected visible row, followed by one with their number.
    fn row_reports(&self, is_selected: impl Fn(&OutputId) -> bool) -> Vec<Observation> {
        let Some(rows) = self.system().and_then(S::rows) else { return Vec::new() };
        let ids = rows.iter().map(SinkRecord::checked_id).filter(is_selected);
        let mut reports: Vec<Observation> = ids.map(|id| output::row_kept(&id)).collect();
        reports.push(Observation::RowsKept { rows: reports.len() as u64 });
        reports
    }

    /// Applies a logged request, or a restart if `request` is `None`.
    fn apply(&mut self, request: Option<S::Request>, pass: Pass, cx: &mut Cx) -> Option<S::Reply> {
        let cx = &mut SystemContext { cx, counts: &mut self.counts, pass };
        match request {
            Some(request) => self.system.apply(request, cx),
            None => {
                self.system.on_restart(cx);
                None
            }
        }
    }

    fn on_request(&mut self, conn: ConnId, message: &Envelope, cx: &mut Cx) {
        let request = message.body::<S::Request>();
        let request = request.expect("a client sends the `Request` type of its service");
        let client = message.client;
        if !self.admits(client, conn, cx) {
            return;
        }
        match self.system.read(request) {
            Some(reply) => self.replies.write(conn, Message::service(client, reply), cx),
            None => self.enqueue(Some(request.clone()), Some((conn, client)), cx),
        }
    }

    /// Admits the requests that no longer wait for another job's locks, and publishes this job's
    /// locks.
    fn update_locks(&mut self, cx: &mut Cx) {
        for (conn, request) in self.locks.take_ready(cx) {
            self.on_request(conn, &request, cx);
        }
        let pending = self.syncing.requests.iter().chain(&self.queued.requests).flatten();
        locks::hold(self.system.held_locks(&Vec::from_iter(pending)), cx);
    }

    fn enqueue(
        &mut self,
        request: Option<S::Request>,
        client: Option<(ConnId, ClientId)>,
        cx: &mut Cx,
    ) {
        self.queued.requests.push(request);
        self.queued.clients.push(client);
        self.begin_sync(cx);
    }

    /// Writes the queued requests as one frame, unless a sync is in progress.
    fn begin_sync(&mut self, cx: &mut Cx) {
        if self.journal.is_syncing() || self.queued.requests.is_empty() {
            return;
        }
        self.syncing = core::mem::take(&mut self.queued);
        self.journal.write(&self.syncing.requests, 0, cx);
    }

    /// Applies the requests that have become durable, replies to them, and starts the next sync.
    fn on_synced(&mut self, cx: &mut Cx) {
        let entries = core::mem::take(&mut self.syncing);
        for (request, client) in entries.requests.into_iter().zip(entries.clients) {
            if let Some((reply, (conn, client))) = self.apply(request, Pass::First, cx).zip(client)
            {
                self.replies.write(conn, Message::service(client, reply), cx);
            }
        }
        self.begin_sync(cx);
    }
}

impl<S: ExternalSystem> ServiceProcess for DurableService<S> {
    fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        self.locks.on_event(&event);
        let is_shared = cx.shared_server().is_some();
        match event {
            Event::Start => self.on_start(cx),
            Event::Disk { ticket, result } => {
                match self.journal.on_disk(ticket, result.as_ref(), cx) {
                    Ok(JournalEvent::Nothing) => {}
                    Ok(JournalEvent::Loaded(frames)) => self.on_loaded(frames, cx),
                    Ok(JournalEvent::Synced) => self.on_synced(cx),
                    Err(_) => cx.exit(),
                }
            }
            Event::Received { conn, .. } if !self.journal.is_ready() => cx.close(conn),
            Event::Received { conn, message: Message::Fence { generation, spared }, .. } => {
                self.replies.write(conn, self.fence.on_request(generation, spared, cx), cx);
            }
            Event::Received { conn, message: Message::Service(request), .. } if is_shared => {
                let needed = request.body().map(|request| self.system.needed_locks(request));
                self.locks.push(conn, request, needed.unwrap_or_default(), cx);
            }
            Event::Received { conn, message: Message::Service(request), .. } => {
                self.on_request(conn, &request, cx);
            }
            _ => {}
        }
        if is_shared && self.journal.is_ready() {
            self.update_locks(cx);
        }
    }

    fn rows(&self) -> Vec<Observation> {
        self.row_reports(|_| true)
    }
}
