//! A worker's way to the durable store: connections to all stores, and the files that its tasks
//! write there.
//!
//! What an object store refuses is sent again: later each time, and not by all workers at once.

use alloc::vec::Vec;

use stormglass_sim::node::{ConnId, Lane};
use stormglass_sim::payload::Payload;
use stormglass_sim::time::Span;

use super::links::Link;
use crate::checkpoint_store::pipeline::{Upload, preferred};
use crate::cluster::{Cluster, StoreSettings};
use crate::message::lookup::Lookup;
use crate::message::{Get, Message};
use crate::model::files::{FileId, FileRef, Replicas};
use crate::model::ids::{CheckpointId, Generation, TaskId};
use crate::planted::PlantedBug;
use crate::protocol::Cx;
use crate::task::timer_tokens;

/// Milliseconds after which a refused request is sent again at the earliest. They double each time.
const SLOWER: u64 = 100;
/// Number of times that they double at most.
const MOST_SLOWER: u32 = 5;

/// What became of a file at the end of a pipeline.
pub(crate) enum Done {
    /// It is durable.
    Durable,
    /// It is on its way again, or nobody waits for it.
    Waiting,
    /// It was tried often enough.
    Failed,
}

/// The stores, by their places, and what is being written to them.
#[derive(Clone, Debug)]
pub(crate) struct Stores {
    pub(crate) links: Vec<Link>,
    settings: StoreSettings,
    /// How often a write that failed everywhere is tried again.
    retries: u16,
    uploads: Vec<Upload>,
    /// Requests that an object store refused.
    refused: Vec<Message>,
    /// Number of times in a row that some were refused.
    refusals: u32,
}

impl Stores {
    /// Connects to all of them.
    pub(crate) fn connect(cluster: &Cluster, cx: &mut Cx) -> Self {
        let links = cluster.stores.iter().map(|node| Link::connect(*node, cx)).collect();
        let retries = cluster.checkpoint.retries;
        let (uploads, refused) = (Vec::new(), Vec::new());
        Stores { links, settings: cluster.store, retries, uploads, refused, refusals: 0 }
    }

    /// The store at the other end of a connection.
    pub(crate) fn at(&self, conn: ConnId) -> Option<u16> {
        self.links.iter().position(|link| link.conn == Some(conn)).map(|at| at as u16)
    }

    /// Whether a restore can begin: with one of them, for the others may be down for long.
    pub(crate) fn are_open(&self) -> bool {
        self.links.iter().any(|link| link.open)
    }

    /// Starts to write a file; [`Stores::done`] tells when it is durable. Gives back what is known
    /// of it now.
    pub(crate) fn put(
        &mut self,
        id: FileId,
        generation: Generation,
        data: Payload,
        cx: &mut Cx,
    ) -> FileRef {
        let mut upload = Upload::new(id, generation, data, self.settings.packet.0);
        let file = upload.file();
        self.start(&mut upload, cx);
        self.uploads.push(upload);
        file
    }

    /// Chooses a pipeline among the stores that can be reached and have not failed the file. A file
    /// that finds too few of them waits: with fewer replicas it would not be safe from writers of
    /// older generations (see [`Cluster::fenced_stores`]).
    fn start(&mut self, upload: &mut Upload, cx: &mut Cx) {
        let usable = |at: &u16| self.links[usize::from(*at)].open && !upload.failed().has(*at);
        let all = 0..self.links.len() as u16;
        let mut route = preferred(upload.file().id, all.filter(usable));
        let replication = usize::from(self.settings.replication);
        if route.len() >= replication {
            route.truncate(replication);
            upload.begin(route);
            pump(&mut self.links, upload, cx);
        }
    }

    /// Starts what waits.
    fn start_waiting(&mut self, cx: &mut Cx) {
        let mut uploads = core::mem::take(&mut self.uploads);
        for upload in uploads.iter_mut().filter(|upload| upload.head().is_none()) {
            self.start(upload, cx);
        }
        self.uploads = uploads;
    }

    /// Packets have come to the end of a pipeline. Objects have to be completed then.
    pub(crate) fn taken(&mut self, id: FileId, pipeline: u32, packets: u32, cx: &mut Cx) -> Done {
        self.refusals = 0;
        let at = self.uploads.iter().position(|upload| upload.file().id == id);
        let Some(at) = at else { return Done::Waiting };
        let upload = &mut self.uploads[at];
        upload.taken(pipeline, packets);
        pump(&mut self.links, upload, cx);
        if self.settings.objects.is_some() && upload.is_taken(pipeline) {
            if cx.bug(PlantedBug::UploadNotCompleted) {
                self.uploads.remove(at);
                return Done::Durable;
            }
            let generation = id.generation;
            self.links[0].send(Message::CompleteUpload { id, pipeline, generation }, cx);
        }
        Done::Waiting
    }

    /// An object store has refused a request, for there are too many.
    pub(crate) fn refused(&mut self, request: &Message, generation: Generation, cx: &mut Cx) {
        if cx.bug(PlantedBug::RefusedRequestForgotten) {
            return;
        }
        if self.refused.is_empty() {
            let after = SLOWER << self.refusals.min(MOST_SLOWER);
            let after = after + cx.random() % after;
            self.refusals += 1;
            cx.set_timer(Lane(0), Span::millis(after), timer_tokens::resend(generation));
        }
        self.refused.push(request.clone());
    }

    /// Sends again what was refused, unless nobody waits for it any more.
    pub(crate) fn send_again(&mut self, cx: &mut Cx) {
        let Stores { links, uploads, refused, .. } = self;
        let is_current = |id: FileId, pipeline: u32| {
            uploads.iter().any(|upload| upload.file().id == id && upload.pipeline() == pipeline)
        };
        refused.retain(|request| match request {
            Message::Put(put) => is_current(put.id, put.pipeline),
            Message::CompleteUpload { id, pipeline, .. } => is_current(*id, *pipeline),
            _ => true,
        });
        refused.drain(..).for_each(|request| links[0].send(request, cx));
    }

    /// A pipeline is done. If the file is not durable, another pipeline is tried, if there are
    /// stores for one that have not failed it; else the same again, as often as the settings say.
    pub(crate) fn done(
        &mut self,
        id: FileId,
        pipeline: u32,
        durable: bool,
        stores: Replicas,
        cx: &mut Cx,
    ) -> Done {
        self.refusals = 0;
        let current = |upload: &Upload| upload.file().id == id && upload.pipeline() == pipeline;
        let Some(at) = self.uploads.iter().position(current) else { return Done::Waiting };
        let mut upload = self.uploads.remove(at);
        if durable {
            return Done::Durable;
        }
        upload.broken(stores);
        self.start(&mut upload, cx);
        let open = self.links.iter().filter(|link| link.open).count();
        if upload.head().is_none() && open >= usize::from(self.settings.replication) {
            if upload.failed_everywhere() > self.retries {
                return Done::Failed;
            }
            self.start(&mut upload, cx);
        }
        self.uploads.push(upload);
        Done::Waiting
    }

    /// The connection to a store is gone.
    pub(crate) fn lost(&mut self, store: u16, cx: &mut Cx) {
        let link = &mut self.links[usize::from(store)];
        (link.conn, link.open) = (None, false);
        self.refused.clear();
        for upload in self.uploads.iter_mut().filter(|upload| upload.head() == Some(store)) {
            upload.broken(Replicas::default());
        }
        self.start_waiting(cx);
    }

    /// A store can be reached.
    pub(crate) fn opened(&mut self, store: u16, cx: &mut Cx) {
        self.links[usize::from(store)].open = true;
        self.uploads.iter_mut().for_each(|upload| upload.forgive(store));
        self.start_waiting(cx);
    }

    /// A task's part of a checkpoint is given up.
    pub(crate) fn forget(&mut self, task: TaskId, checkpoint: CheckpointId) {
        let over = |id: FileId| id.task == task && id.checkpoint == checkpoint;
        self.uploads.retain(|upload| !over(upload.file().id));
    }

    /// Asks a store for a file.
    pub(crate) fn get(&mut self, store: u16, get: Get, cx: &mut Cx) {
        self.links[usize::from(store)].send(Message::Get(get.into()), cx);
    }

    /// Asks a store for a row.
    pub(crate) fn look_up(&mut self, store: u16, lookup: Lookup, cx: &mut Cx) {
        self.links[usize::from(store)].send(Message::Lookup(lookup.into()), cx);
    }

    /// The stores to ask for a file, best first: those that should have it, then all others.
    pub(crate) fn readers(&self, file: &FileRef) -> Vec<u16> {
        let all = 0..self.links.len() as u16;
        let mut order = preferred(file.id, file.replicas.iter());
        order.retain(|store| all.contains(store));
        order.extend(all.filter(|store| !file.replicas.has(*store)));
        order
    }

    /// Whether a store can be asked now. The only one is asked while the connection to it opens.
    pub(crate) fn reachable(&self, store: u16) -> bool {
        let link = &self.links[usize::from(store)];
        link.open || self.links.len() == 1 && link.conn.is_some()
    }
}

/// Sends what may be under way of a file.
fn pump(links: &mut [Link], upload: &mut Upload, cx: &mut Cx) {
    let Some(head) = upload.head() else { return };
    while let Some(put) = upload.packet() {
        links[usize::from(head)].send(Message::Put(put), cx);
    }
}
