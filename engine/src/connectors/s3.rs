//! An object store, as S3 is one: whole objects under names that never change. It can neither
//! rename nor append.
//!
//! A writer sends an object in parts, in any order, and then asks to complete the upload. Only then
//! is the object there, whole and durable. An upload that its writer has abandoned is removed after
//! a while, for no connection belongs to it. Requests beyond a limit are refused: their senders
//! slow down and ask again.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, DiskOp, DiskTicket};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use crate::checkpoint_store::pipeline::Put;
use crate::checkpoint_store::pipeline_stage::{Name, partial};
use crate::checkpoint_store::{MAIN, Store, path_of};
use crate::cluster::ObjectSettings;
use crate::message::Message;
use crate::model::files::Replicas;
use crate::model::ids::{Generation, TaskId};
use crate::observation::Observation;
use crate::observation::files::FileEvent;
use crate::planted::PlantedBug;
use crate::protocol::Cx;

/// Timer: a request has arrived.
const ARRIVED: u64 = 0;
/// Timer: uploads may have been abandoned.
const SWEEP: u64 = 1;

/// What an object store has besides its objects.
#[derive(Clone, Debug)]
pub(crate) struct Objects {
    settings: ObjectSettings,
    /// Requests that take effect when their latency is over.
    arriving: VecDeque<(ConnId, Message)>,
    /// Since when requests are counted, and how many there were.
    counted: (Instant, u64),
    /// Number of requests that it has taken.
    pub(crate) taken: u64,
    uploads: SortedMap<Name, ObjectUpload>,
    tickets: SortedMap<DiskTicket, (Name, Step)>,
    /// The timer for abandoned uploads is set.
    sweeps: bool,
}

/// An upload that is not complete.
#[derive(Clone, Debug)]
struct ObjectUpload {
    /// Who sent the last request for it.
    from: ConnId,
    parts: u32,
    /// Parts that came before their turn.
    early: SortedMap<u32, Payload>,
    /// The part that goes to the disk next.
    next: u32,
    /// Parts that the disk has.
    written: u32,
    /// When the last request for it came.
    touched: Instant,
    /// Its writer has asked to complete it.
    completes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    Append,
    Sync,
    Rename,
    SyncName,
}

impl Objects {
    pub(crate) fn new(settings: ObjectSettings) -> Self {
        Objects {
            settings,
            arriving: VecDeque::new(),
            counted: (Instant::ZERO, 0),
            taken: 0,
            uploads: SortedMap::new(),
            tickets: SortedMap::new(),
            sweeps: false,
        }
    }

    /// Counts a request. False if there are too many.
    fn admits(&mut self, now: Instant) -> bool {
        if now.since(self.counted.0) >= self.settings.requests.per {
            self.counted = (now, 0);
        }
        let admitted = self.counted.1 < self.settings.requests.records;
        self.counted.1 += u64::from(admitted);
        self.taken += u64::from(admitted);
        admitted
    }

    /// The uploads that are not complete, each with its number of parts that have come.
    pub(crate) fn uploads(&self) -> impl Iterator<Item = (Name, u32)> {
        let parts = |upload: &ObjectUpload| upload.next + upload.early.len() as u32;
        self.uploads.iter().map(move |(name, upload)| (*name, parts(upload)))
    }
}

/// The task and the generation of a request that counts.
fn sender(message: &Message) -> Option<(TaskId, Generation)> {
    match message {
        Message::Put(put) => Some((put.id.task, put.generation)),
        Message::CompleteUpload { id, generation, .. } => Some((id.task, *generation)),
        Message::Get(get) => Some((get.task, get.generation)),
        _ => None,
    }
}

impl Store {
    /// A message comes. To an object store, what a task sends is a request.
    pub(crate) fn arrives(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else { return self.received(conn, message, cx) };
        let Some((task, generation)) = sender(&message) else {
            return self.received(conn, message, cx);
        };
        if objects.admits(cx.elapsed()) {
            objects.arriving.push_back((conn, message));
            cx.set_timer(MAIN, objects.settings.latency, ARRIVED);
        } else {
            cx.observe(Observation::Files(FileEvent::SlowedDown { task, generation }));
            self.replies.write(conn, Message::SlowDown(Arc::new(message)), cx);
        }
    }

    pub(crate) fn object_timer(&mut self, token: u64, cx: &mut Cx) {
        if token == SWEEP {
            return self.sweep(cx);
        }
        let arrived = self.objects.as_mut().and_then(|objects| objects.arriving.pop_front());
        if let Some((conn, message)) = arrived {
            self.received(conn, message, cx);
        }
    }

    /// A part of an object comes. The first one begins the upload; one that is alone is the whole
    /// object.
    pub(crate) fn part(&mut self, conn: ConnId, put: &Put, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else { return };
        let (name, touched) = ((put.id, put.pipeline), cx.elapsed());
        let upload = objects.uploads.entry(name).or_insert_with(|| ObjectUpload {
            from: conn,
            parts: put.packets,
            early: SortedMap::new(),
            next: 0,
            written: 0,
            touched,
            completes: false,
        });
        (upload.from, upload.touched) = (conn, touched);
        upload.early.insert(put.packet, put.data.clone());
        while let Some(data) = upload.early.remove(&upload.next) {
            upload.next += 1;
            let append = cx.disk(MAIN, DiskOp::Append { file: partial(name), data });
            objects.tickets.insert(append, (name, Step::Append));
        }
        if !core::mem::replace(&mut objects.sweeps, true) {
            cx.set_timer(MAIN, objects.settings.abandoned_after, SWEEP);
        }
        if put.packets == 1 {
            self.complete(conn, name, cx);
        }
    }

    /// All parts have come, says the writer: they become an object.
    pub(crate) fn complete(&mut self, conn: ConnId, name: Name, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else { return };
        match objects.uploads.get_mut(&name).filter(|upload| upload.next == upload.parts) {
            Some(upload) => {
                (upload.from, upload.completes) = (conn, true);
                let sync = cx.disk(MAIN, DiskOp::Sync { file: partial(name) });
                objects.tickets.insert(sync, (name, Step::Sync));
            }
            // It was abandoned, or began in an earlier life.
            None => {
                let stores = Replicas::one(self.place(cx));
                self.answer(conn, name, false, stores, cx);
            }
        }
    }

    /// The disk has done something for an upload, or not. False if it did that for something else.
    pub(crate) fn part_written(&mut self, ticket: DiskTicket, done: bool, cx: &mut Cx) -> bool {
        let here = Replicas::one(self.place(cx));
        let Some(objects) = &mut self.objects else { return false };
        let Some((name, step)) = objects.tickets.remove(&ticket) else { return false };
        let Some(upload) = objects.uploads.get_mut(&name) else { return true };
        let from = upload.from;
        if !done || step == Step::SyncName {
            objects.uploads.remove(&name);
            if !done {
                cx.disk(MAIN, DiskOp::Remove { file: partial(name) });
            }
            self.answer(from, name, done, here, cx);
            return true;
        }
        match step {
            Step::Append => {
                upload.written += 1;
                let ((id, pipeline), packets) = (name, upload.written);
                if upload.parts > 1 {
                    self.replies.write(from, Message::PutTaken { id, pipeline, packets }, cx);
                }
            }
            Step::Sync => {
                let (from, to) = (partial(name), path_of(name.0));
                let rename = cx.disk(MAIN, DiskOp::Rename { from, to });
                let sync = cx.disk(MAIN, DiskOp::SyncDir);
                objects.tickets.insert(rename, (name, Step::Rename));
                objects.tickets.insert(sync, (name, Step::SyncName));
            }
            Step::Rename | Step::SyncName => {}
        }
        true
    }

    /// Removes the uploads that were abandoned.
    fn sweep(&mut self, cx: &mut Cx) {
        let Some(objects) = &mut self.objects else { return };
        let (now, after) = (cx.elapsed(), objects.settings.abandoned_after);
        let is_over =
            |upload: &ObjectUpload| !upload.completes && now.since(upload.touched) >= after;
        let over = objects.uploads.iter().filter(|(_, upload)| is_over(upload));
        for name in over.map(|(name, _)| *name).collect::<Vec<_>>() {
            if !cx.bug(PlantedBug::AbandonedUploadKept) {
                objects.uploads.remove(&name);
                cx.disk(MAIN, DiskOp::Remove { file: partial(name) });
            }
        }
        objects.sweeps = !objects.uploads.is_empty();
        if objects.sweeps {
            cx.set_timer(MAIN, after, SWEEP);
        }
    }
}
