//! An object store like S3: immutable objects, without rename or append.
//!
//! A writer sends an object in parts, in any order, and then requests to complete the upload. Only
//! then does the object exist, complete and durable. Uploads are not tied to a connection, so an
//! abandoned one is removed after a timeout. Requests over the rate limit are rejected, and their
//! senders back off and retry.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::cluster::ObjectSettings;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::store::PutPacket;
use stormglass_cluster::model::file_names::{partial_path, path_of};
use stormglass_cluster::model::files::Replicas;
use stormglass_cluster::observation::Observation;
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::probes::Probe;
use stormglass_cluster::store_client::pipeline::WriteId;
use stormglass_sim::node::{ConnId, DiskOp, DiskTicket};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use crate::checkpoint_store::{MAIN, Store};

#[doc(hidden)]
pub mod bugs;

/// Token of the timer that ends a request's latency.
const LATENCY_TIMER: u64 = 0;
/// Token of the timer that removes abandoned uploads.
const SWEEP_TIMER: u64 = 1;

/// Pending requests and uploads of an object store.
#[derive(Clone, Debug)]
pub(crate) struct ObjectStore {
    pub(crate) settings: ObjectSettings,
    /// Requests that take effect when their latency is over.
    delayed: VecDeque<(ConnId, Message)>,
    /// Start of the current rate-limit window.
    window_start: Instant,
    admitted_in_window: u64,
    pub(crate) admitted: u64,
    uploads: SortedMap<WriteId, ObjectUpload>,
    tickets: SortedMap<DiskTicket, (WriteId, UploadStep)>,
    /// Whether the timer for abandoned uploads is set.
    is_sweep_scheduled: bool,
}

/// An incomplete multipart upload.
#[derive(Clone, Debug)]
struct ObjectUpload {
    /// Connection of the last request for this upload.
    from: ConnId,
    parts: u32,
    out_of_order: SortedMap<u32, Payload>,
    /// Index of the next part to append.
    next: u32,
    /// Number of parts that the disk has written.
    written: u32,
    last_request: Instant,
    /// Whether the writer has requested completion.
    is_completing: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum UploadStep {
    Append,
    Sync,
    Rename,
    SyncDir,
}

impl ObjectStore {
    pub(crate) fn new(settings: ObjectSettings) -> Self {
        ObjectStore {
            settings,
            delayed: VecDeque::new(),
            window_start: Instant::ZERO,
            admitted_in_window: 0,
            admitted: 0,
            uploads: SortedMap::new(),
            tickets: SortedMap::new(),
            is_sweep_scheduled: false,
        }
    }

    /// Counts a request. Returns false if it exceeds the rate limit.
    fn try_admit(&mut self, cx: &Cx) -> bool {
        let now = cx.elapsed();
        if now.since(self.window_start) >= cx.work_time(self.settings.requests.per) {
            (self.window_start, self.admitted_in_window) = (now, 0);
        }
        let admitted = self.admitted_in_window < self.settings.requests.records;
        self.admitted_in_window += u64::from(admitted);
        self.admitted += u64::from(admitted);
        admitted
    }

    /// Returns the incomplete uploads, each with its number of parts and its last request's time.
    /// Omits those whose completion only waits for the disk.
    pub(crate) fn uploads(&self) -> impl Iterator<Item = (WriteId, u32, Instant)> {
        let parts = |upload: &ObjectUpload| upload.next + upload.out_of_order.len() as u32;
        let awaits_disk = move |name: &WriteId| {
            self.tickets.values().any(|(ticket_owner, _)| ticket_owner == name)
        };
        let incomplete = self
            .uploads
            .iter()
            .filter(move |(name, upload)| !(upload.is_completing && awaits_disk(name)));
        incomplete.map(move |(name, upload)| (*name, parts(upload), upload.last_request))
    }
}

/// Returns the sender's task and generation if a message is subject to the rate limit.
fn sender(message: &Message) -> Option<(TaskId, Generation)> {
    match message {
        Message::Put(put) => Some((put.id.writer()?.0, put.generation)),
        Message::CompleteUpload { id, generation, .. } => Some((id.writer()?.0, *generation)),
        Message::Get(get) => Some((get.task, get.generation)),
        _ => None,
    }
}

fn upload_of(message: &Message) -> Option<WriteId> {
    match message {
        Message::Put(put) => Some((put.id, put.pipeline)),
        Message::CompleteUpload { id, pipeline, .. } => Some((*id, *pipeline)),
        _ => None,
    }
}

impl Store {
    /// Handles a message. An object store first applies its rate limit and latency to requests from
    /// tasks.
    pub(crate) fn on_message(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else {
            return self.handle_message(conn, message, cx);
        };
        let Some((task, generation)) = sender(&message) else {
            return self.handle_message(conn, message, cx);
        };
        if objects.try_admit(cx) {
            objects.delayed.push_back((conn, message));
            cx.set_timer(MAIN, cx.work_time(objects.settings.latency), LATENCY_TIMER);
        } else {
            // A throttled request shows that the writer has not abandoned its upload.
            if let Some(upload) = upload_of(&message).and_then(|id| objects.uploads.get_mut(&id)) {
                upload.last_request = cx.elapsed();
            }
            cx.observe(Observation::Files(FileEvent::SlowedDown { task, generation }));
            self.replies.write(conn, Message::SlowDown(Arc::new(message)), cx);
        }
    }

    pub(crate) fn on_object_timer(&mut self, token: u64, cx: &mut Cx) {
        if token == SWEEP_TIMER {
            return self.remove_abandoned(cx);
        }
        let arrived = self.objects.as_mut().and_then(|objects| objects.delayed.pop_front());
        assert!(arrived.is_some(), "each latency timer has its request");
        if let Some((conn, message)) = arrived {
            self.handle_message(conn, message, cx);
        }
    }

    /// Handles a part of an object. The first part starts the upload; a sole part also completes
    /// it.
    pub(crate) fn on_part(&mut self, conn: ConnId, put: &PutPacket, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else { return };
        let (name, last_request) = ((put.id, put.pipeline), cx.elapsed());
        let upload = objects.uploads.entry(name).or_insert_with(|| ObjectUpload {
            from: conn,
            parts: put.packets,
            out_of_order: SortedMap::new(),
            next: 0,
            written: 0,
            last_request,
            is_completing: false,
        });
        (upload.from, upload.last_request) = (conn, last_request);
        upload.out_of_order.insert(put.packet, put.data.clone());
        while let Some(data) = upload.out_of_order.remove(&upload.next) {
            upload.next += 1;
            let append = cx.disk(MAIN, DiskOp::Append { file: partial_path(name), data });
            objects.tickets.insert(append, (name, UploadStep::Append));
        }
        if !core::mem::replace(&mut objects.is_sweep_scheduled, true) {
            cx.set_timer(MAIN, objects.settings.abandoned_after, SWEEP_TIMER);
        }
        if put.packets == 1 {
            self.complete_upload(conn, name, cx);
        }
    }

    /// Completes an upload, or reports a failure if parts are missing.
    pub(crate) fn complete_upload(&mut self, conn: ConnId, name: WriteId, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else { return };
        match objects.uploads.get_mut(&name).filter(|upload| upload.next == upload.parts) {
            Some(upload) => {
                (upload.from, upload.is_completing) = (conn, true);
                let sync = cx.disk(MAIN, DiskOp::Sync { file: partial_path(name) });
                objects.tickets.insert(sync, (name, UploadStep::Sync));
            }
            // The upload was abandoned, or began in an earlier incarnation.
            None => {
                cx.probe(Probe::UploadUnknown);
                let stores = Replicas::one(self.own_index(cx));
                self.reply_put_done(conn, name, Err(stores), cx);
            }
        }
    }

    /// Handles a completed or failed disk operation, if it belongs to an upload.
    pub(crate) fn on_upload_step(&mut self, ticket: DiskTicket, succeeded: bool, cx: &mut Cx) {
        let here = Replicas::one(self.own_index(cx));
        let Some(objects) = &mut self.objects else { return };
        let Some((name, step)) = objects.tickets.remove(&ticket) else { return };
        let Some(upload) = objects.uploads.get_mut(&name) else { return };
        let from = upload.from;
        // The upload ends with its first failure, or with its last step.
        if !succeeded || step == UploadStep::SyncDir {
            objects.uploads.remove(&name);
            if !succeeded {
                cx.disk(MAIN, DiskOp::Remove { file: partial_path(name) });
            }
            self.reply_put_done(from, name, if succeeded { Ok(here) } else { Err(here) }, cx);
            return;
        }
        match step {
            UploadStep::Append => {
                upload.written += 1;
                let ((id, pipeline), packets) = (name, upload.written);
                if upload.parts > 1 {
                    self.replies.write(from, Message::PutAck { id, pipeline, packets }, cx);
                }
            }
            UploadStep::Sync => {
                let (from, to) = (partial_path(name), path_of(name.0));
                let rename = cx.disk(MAIN, DiskOp::Rename { from, to });
                let sync = cx.disk(MAIN, DiskOp::SyncDir);
                objects.tickets.insert(rename, (name, UploadStep::Rename));
                objects.tickets.insert(sync, (name, UploadStep::SyncDir));
            }
            UploadStep::Rename | UploadStep::SyncDir => {}
        }
    }

    /// Removes idle uploads and fails them, because a writer that was only slow would wait forever
    /// for the acknowledgement of its next parts.
    fn remove_abandoned(&mut self, cx: &mut Cx) {
        let here = Replicas::one(self.own_index(cx));
        let Some(objects) = &mut self.objects else { return };
        assert!(objects.is_sweep_scheduled, "one sweep is scheduled at a time");
        let (now, timeout) = (cx.elapsed(), objects.settings.abandoned_after);
        let is_abandoned = |upload: &ObjectUpload| {
            !upload.is_completing && now.since(upload.last_request) >= timeout
        };
        let abandoned = objects.uploads.iter().filter(|(_, upload)| is_abandoned(upload));
        let mut removed = Vec::new();
        for name in abandoned.map(|(name, _)| *name).collect::<Vec<_>>() {
            if !cx.bug(bugs::ABANDONED_UPLOAD_KEPT) {
                removed.extend(objects.uploads.remove(&name).map(|upload| (upload.from, name)));
                cx.disk(MAIN, DiskOp::Remove { file: partial_path(name) });
            }
        }
        objects.is_sweep_scheduled = !objects.uploads.is_empty();
        if objects.is_sweep_scheduled {
            cx.set_timer(MAIN, timeout, SWEEP_TIMER);
        }
        for (writer, name) in removed {
            self.reply_put_done(writer, name, Err(here), cx);
        }
    }
}
