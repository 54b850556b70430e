//! The client of the durable store: connections to all stores, and uploads through a [`pipeline`].
//!
//! Requests that an object store throttles are resent with exponential backoff and jitter. A slow
//! request is not restarted while its stores answer pings, because that would add to their load. If
//! they do not answer, the request moves to other stores, if there are any.
//!
//! A *store* is one process of the durable store, which keeps checkpoint files. A *route* is the
//! list of stores that an upload or a ping passes through.

use alloc::vec::Vec;
use core::slice;

use crate::probes::Probe;
use stormglass_api::ids::Generation;
use stormglass_sim::node::{ConnId, Lane, NodeId};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::{ColdSort, SortedMap};
use stormglass_sim::time::{Instant, Span};

use crate::cluster::{Cluster, StoreSettings};
use crate::context::Cx;
use crate::message::Message;
use crate::message::lookup::Lookup;
use crate::message::store::{Get, StorePing};
use crate::model::files::{FileId, FileRef, Replicas};
use crate::services::link::Link;
use crate::store_client::pipeline::{Upload, preferred_stores};

#[doc(hidden)]
pub mod bugs;
pub mod pipeline;

/// Minimum delay in milliseconds before a throttled request is resent. Doubles with each round.
const BACKOFF_MS: u64 = 100;
const MAX_BACKOFF_DOUBLINGS: u32 = 5;
/// Time without an answer after which a store is avoided.
const FIRST_TIMEOUT: Span = Span::secs(5);
/// Share of that time, in percent, after which a request is late and its stores are pinged.
const LATE_PERCENT: u64 = 40;

/// State of an upload after a store's reply.
pub enum UploadStatus {
    /// The file is durable on all stores of its pipeline.
    Durable,
    /// The upload continues, is being retried, or is no longer needed.
    Pending,
    /// All retries are exhausted.
    Failed,
}

/// Connections to the stores, by index, and the uploads in progress.
#[derive(Clone, Debug)]
pub struct Stores {
    /// The connection to each store, by store index.
    pub links: Vec<Link>,
    settings: StoreSettings,
    /// Number of retries of a write that failed on every store.
    retries: u16,
    uploads: Vec<Upload>,
    /// Requests that an object store throttled.
    throttled: Vec<Message>,
    /// Number of consecutive rounds of throttling.
    backoff_rounds: u32,
    first_timeout: Span,
    /// Time without an answer after which a request moves away from an unresponsive store. Doubles
    /// each time, because pings may only be waiting behind packets on a slow network.
    timeout: Span,
    /// Time of the first unanswered ping, by route.
    pings: SortedMap<Vec<u16>, Instant>,
    /// Suspicion level by store, which grows with each unanswered ping. Stores with lower levels
    /// are preferred.
    pub suspicion: SortedMap<u16, u32>,
    /// Whether a read has found a replica missing or corrupt.
    pub has_seen_bad_replica: bool,
    /// Outstanding reads by store; tracked only if files have several replicas.
    reads: SortedMap<u16, PendingReads>,
}

#[derive(Clone, Debug)]
struct PendingReads {
    count: u32,
    /// Time of the first request or of the last answer.
    active_at: Instant,
}

impl Stores {
    /// Starts connecting to all stores of the cluster.
    pub fn connect(cluster: &Cluster, cx: &mut Cx) -> Self {
        let links = cluster.stores.iter().map(|node| Link::connect(*node, cx)).collect();
        let retries = cluster.checkpoint.retries;
        let (uploads, throttled) = (Vec::new(), Vec::new());
        let first_timeout = FIRST_TIMEOUT.min(cluster.checkpoint.timeout.scale(1, 2));
        Stores {
            links,
            has_seen_bad_replica: false,
            settings: cluster.store,
            retries,
            uploads,
            throttled,
            backoff_rounds: 0,
            first_timeout,
            timeout: first_timeout,
            pings: SortedMap::new(),
            suspicion: SortedMap::new(),
            reads: SortedMap::new(),
        }
    }

    /// Restarts the uploads that have timed out on unresponsive stores. If a read has timed out,
    /// returns its connection, which the caller must close.
    pub fn expire(&mut self, cx: &mut Cx) -> Option<(ConnId, NodeId)> {
        let (open_count, now) = (self.links.iter().filter(|link| link.is_open).count(), cx.now());
        let late_after = self.first_timeout.scale(LATE_PERCENT, 100);
        let silent = self.suspect_silent(self.first_timeout - late_after, now);
        let mut has_expired = false;
        // Move an upload away from a silent store only if a spare store is connected.
        for upload in &mut self.uploads {
            if upload.active_at + self.timeout <= now
                && upload.route.iter().any(|store| silent.contains(*store))
                && open_count > usize::from(self.settings.replication)
            {
                cx.probe(Probe::UploadMoved);
                upload.route.clear();
                has_expired = true;
            }
        }
        let expired = self.reads.iter().filter(|(_, reads)| reads.active_at + self.timeout <= now);
        let abandoned_store = expired
            .map(|(store, _)| *store)
            .find(|store| silent.contains(*store) && open_count > 1);
        if has_expired || abandoned_store.is_some() {
            self.timeout = self.timeout * 2;
            self.start_waiting(cx);
        }
        self.ping_late_stores(late_after, cx);
        let link = &self.links[usize::from(abandoned_store?)];
        Some((link.conn?, link.node))
    }

    /// Ends the pings that have timed out, and returns the stores that may be the cause.
    fn suspect_silent(&mut self, timeout: Span, now: Instant) -> Replicas {
        let mut silent = Replicas::default();
        let highest = self.suspicion.values().copied().max().unwrap_or(0);
        for (route, _) in self.pings.iter().filter(|(_, since)| **since + timeout <= now) {
            if let [store] = route[..] {
                self.suspicion.insert(store, highest + 1);
                silent = silent.with(store);
            } else if !route.iter().any(|store| self.pings.contains_key(&Vec::from([*store]))) {
                // Each store answers, so a link between two of them has failed. The stores at its
                // ends are in every affected pipeline, and so accumulate more suspicion than the
                // others.
                for store in route {
                    *self.suspicion.entry(*store).or_default() += 1;
                    silent = silent.with(*store);
                }
            }
        }
        self.pings.retain(|_, since| *since + timeout > now);
        silent
    }

    /// Pings each store and each pipeline of a late request. A ping is repeated until its answer
    /// or its timeout, even if a checkpoint aborts the request.
    fn ping_late_stores(&mut self, late_after: Span, cx: &mut Cx) {
        let now = cx.now();
        let uploads = self.uploads.iter().map(|upload| (&upload.route[..], upload.active_at));
        let reads =
            self.reads.iter().map(|(store, reads)| (slice::from_ref(store), reads.active_at));
        for (route, active_at) in uploads.chain(reads) {
            if active_at + late_after <= now && !route.is_empty() {
                for route in route.chunks(1).chain([route]) {
                    self.pings.entry(route.to_vec()).or_insert(now);
                }
            }
        }
        for route in self.pings.keys() {
            let there_and_back = route.iter().chain(route.iter().rev().skip(1));
            let mut hops = Vec::from([cx.me()]);
            hops.extend(there_and_back.map(|store| self.links[usize::from(*store)].node));
            forward_ping(StorePing { route: route.clone(), hops }, cx);
        }
    }

    /// Records that a ping has returned, so that its stores are not suspected.
    pub fn on_ping_returned(&mut self, ping: &StorePing) {
        self.pings.remove(&ping.route);
    }

    /// Handles the answer to a lookup, or a packet of a file.
    pub fn on_read_answered(&mut self, conn: ConnId, answer: &Message, now: Instant) {
        let Some(store) = self.index_of(conn) else { return };
        let Some(reads) = self.reads.get_mut(&store) else { return };
        reads.active_at = now;
        // A read is complete unless further packets of its file follow.
        if !matches!(answer, Message::GetDone(done) if done.packet.index + 1 < done.packet.count) {
            reads.count -= 1;
        }
        self.reads.retain(|_, reads| reads.count > 0);
    }

    fn send_read(&mut self, store: u16, request: Message, cx: &mut Cx) {
        if self.settings.replication > 1 {
            let no_reads = PendingReads { count: 0, active_at: cx.now() };
            self.reads.entry(store).or_insert(no_reads).count += 1;
        }
        self.links[usize::from(store)].send(request, cx);
    }

    /// Returns the stores in order of preference for a file.
    fn preferred(&self, id: FileId, stores: impl Iterator<Item = u16>) -> Vec<u16> {
        let mut order = preferred_stores(id, stores);
        order.cold_sort_by_key(|store| self.suspicion.get(store).copied());
        order
    }

    /// Returns the index of the store behind a connection, or `None` if it is not a store
    /// connection.
    pub fn index_of(&self, conn: ConnId) -> Option<u16> {
        self.links.iter().position(|link| link.conn == Some(conn)).map(|index| index as u16)
    }

    /// Whether any store is connected. That suffices to begin a restore, because the others may be
    /// down for a long time.
    pub fn is_any_open(&self) -> bool {
        self.links.iter().any(|link| link.is_open)
    }

    /// Starts uploading a file, and returns a provisional reference to it. [`Stores::on_put_done`]
    /// reports when it is durable.
    pub fn put(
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

    /// Chooses a pipeline among the reachable stores that have not failed this file. With too few
    /// such stores the upload waits: fewer replicas would not fence writers of older generations
    /// (see [`Cluster::fence_quorum`]).
    fn start(&mut self, upload: &mut Upload, cx: &mut Cx) {
        assert!(upload.head().is_none(), "an upload has one pipeline at a time");
        let usable = |store: &u16| {
            self.links[usize::from(*store)].is_open && !upload.failed().contains(*store)
        };
        let stores = 0..self.links.len() as u16;
        let mut route = self.preferred(upload.file().id, stores.filter(usable));
        let replication = usize::from(self.settings.replication);
        if route.len() >= replication {
            route.truncate(replication);
            upload.begin(route);
            send_packets(&mut self.links, upload, cx);
        }
    }

    /// Starts the uploads that have no pipeline.
    fn start_waiting(&mut self, cx: &mut Cx) {
        let mut uploads = core::mem::take(&mut self.uploads);
        for upload in uploads.iter_mut().filter(|upload| upload.head().is_none()) {
            self.start(upload, cx);
            // Only a reconnect clears a failure, and a store that is still connected never
            // reconnects. So try all stores again.
            if upload.head().is_none() && self.are_enough_open() {
                upload.on_all_failed();
                self.start(upload, cx);
            }
        }
        self.uploads = uploads;
    }

    fn are_enough_open(&self) -> bool {
        let open = self.links.iter().filter(|link| link.is_open).count();
        open >= usize::from(self.settings.replication)
    }

    /// Handles the acknowledgement of packets by the end of a pipeline. With an object store,
    /// completes the upload after the last packet.
    pub fn on_packets_acked(
        &mut self,
        id: FileId,
        pipeline: u32,
        packets: u32,
        cx: &mut Cx,
    ) -> UploadStatus {
        self.backoff_rounds = 0;
        let index = self.uploads.iter().position(|upload| upload.file().id == id);
        let Some(index) = index else { return UploadStatus::Pending };
        let upload = &mut self.uploads[index];
        upload.on_acked(pipeline, packets);
        send_packets(&mut self.links, upload, cx);
        if self.settings.objects.is_some() && upload.is_acked(pipeline) {
            // Input files belong to no generation, and are never fenced.
            let generation = id.writer().map_or(Generation(0), |(_, generation)| generation);
            if cx.bug(bugs::UPLOAD_NOT_COMPLETED) {
                self.uploads.remove(index);
                return UploadStatus::Durable;
            }
            self.links[0].send(Message::CompleteUpload { id, pipeline, generation }, cx);
        }
        UploadStatus::Pending
    }

    /// Schedules the resend of a request that an object store throttled. When the timer fires,
    /// the caller calls [`Stores::resend_throttled`].
    pub fn on_throttled(&mut self, request: &Message, timer_token: u64, cx: &mut Cx) {
        if cx.bug(bugs::REFUSED_REQUEST_FORGOTTEN) {
            return;
        }
        if self.throttled.is_empty() {
            let after = BACKOFF_MS << self.backoff_rounds.min(MAX_BACKOFF_DOUBLINGS);
            let after = after + cx.random() % after;
            self.backoff_rounds += 1;
            cx.set_timer(Lane(0), cx.work_time(Span::millis(after)), timer_token);
        }
        cx.probe(Probe::RequestThrottled);
        self.throttled.push(request.clone());
    }

    /// Resends the throttled requests that are still needed.
    pub fn resend_throttled(&mut self, cx: &mut Cx) {
        let Stores { links, uploads, throttled, .. } = self;
        let is_current = |id: FileId, pipeline: u32| {
            uploads.iter().any(|upload| upload.file().id == id && upload.pipeline() == pipeline)
        };
        throttled.retain(|request| match request {
            Message::Put(put) => is_current(put.id, put.pipeline),
            Message::CompleteUpload { id, pipeline, .. } => is_current(*id, *pipeline),
            _ => true,
        });
        throttled.drain(..).for_each(|request| links[0].send(request, cx));
    }

    /// Handles the result of a pipeline. On failure, tries stores that have not failed this file.
    /// If too few remain, tries all stores again, up to the configured number of retries.
    pub fn on_put_done(
        &mut self,
        id: FileId,
        pipeline: u32,
        durable: bool,
        stores: Replicas,
        cx: &mut Cx,
    ) -> UploadStatus {
        self.backoff_rounds = 0;
        let is_current = |upload: &Upload| upload.file().id == id && upload.pipeline() == pipeline;
        let Some(index) = self.uploads.iter().position(is_current) else {
            cx.probe(Probe::LateUploadResult);
            return UploadStatus::Pending;
        };
        let mut upload = self.uploads.remove(index);
        if durable {
            return UploadStatus::Durable;
        }
        cx.probe(Probe::UploadRetried);
        // A store that cannot reach its peers blames each of them in turn. It would stay first in
        // each pipeline of this file, and of the next ones.
        if let Some(head) = upload.head()
            && upload.failed().count() > 0
            && !stores.contains(head)
        {
            *self.suspicion.entry(head).or_default() += 1;
        }
        upload.on_pipeline_failed(stores);
        self.start(&mut upload, cx);
        if upload.head().is_none() && self.are_enough_open() {
            if upload.on_all_failed() > self.retries {
                return UploadStatus::Failed;
            }
            self.start(&mut upload, cx);
        }
        self.uploads.push(upload);
        UploadStatus::Pending
    }

    /// Restarts the uploads that were sent to a store whose connection is lost.
    pub fn on_store_lost(&mut self, store: u16, cx: &mut Cx) {
        let link = &mut self.links[usize::from(store)];
        (link.conn, link.is_open) = (None, false);
        self.throttled.clear();
        self.reads.remove(&store);
        for upload in self.uploads.iter_mut().filter(|upload| upload.head() == Some(store)) {
            cx.probe(Probe::UploadInterrupted);
            upload.on_pipeline_failed(Replicas::default());
        }
        self.start_waiting(cx);
    }

    /// Marks a store as reachable, and starts the waiting uploads.
    pub fn on_store_opened(&mut self, store: u16, cx: &mut Cx) {
        self.links[usize::from(store)].is_open = true;
        self.uploads.iter_mut().for_each(|upload| upload.allow_retry(store));
        self.start_waiting(cx);
    }

    /// Abandons the uploads of the files for which `is_aborted` returns true.
    pub fn abort_uploads(&mut self, is_aborted: impl Fn(FileId) -> bool) {
        self.uploads.retain(|upload| !is_aborted(upload.file().id));
    }

    /// Requests a file from the store with this index.
    pub fn get(&mut self, store: u16, get: Get, cx: &mut Cx) {
        self.send_read(store, Message::Get(get.into()), cx);
    }

    /// Requests one row of remote state from the store with this index.
    pub fn look_up(&mut self, store: u16, lookup: Lookup, cx: &mut Cx) {
        self.send_read(store, Message::Lookup(lookup.into()), cx);
    }

    /// Returns the stores to read a file from, best first: its replicas, then all others.
    pub fn read_order(&self, file: &FileRef) -> Vec<u16> {
        let stores = 0..self.links.len() as u16;
        let mut order = self.preferred(file.id, file.replicas.iter());
        order.retain(|store| stores.contains(store));
        order.extend(stores.filter(|store| !file.replicas.contains(*store)));
        order
    }

    /// Whether requests can be sent to a store. A sole store accepts them while its connection is
    /// still opening.
    pub fn is_reachable(&self, store: u16) -> bool {
        let link = &self.links[usize::from(store)];
        link.is_open || self.links.len() == 1 && link.conn.is_some()
    }
}

/// Sends a ping to its next hop, if it has one.
pub fn forward_ping(mut ping: StorePing, cx: &mut Cx) {
    if let Some(next) = ping.hops.pop() {
        cx.send(next, Message::StorePing(ping.into()));
    }
}

/// Sends the packets of an upload that fit into its window.
fn send_packets(links: &mut [Link], upload: &mut Upload, cx: &mut Cx) {
    let Some(head) = upload.head() else { return };
    upload.active_at = cx.now();
    while let Some(put) = upload.next_packet() {
        links[usize::from(head)].send(Message::Put(put), cx);
    }
}
