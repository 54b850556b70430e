//! The checkpoint store: a storage node, like an HDFS DataNode, that keeps checkpoint files on its
//! machine's disk.
//!
//! A file is identified by checkpoint, generation, attempt, task and number. It arrives in packets
//! through a pipeline of stores (see `pipeline_stage`), and has a temporary name until it is
//! complete and durable. It is acknowledged when contents and name are durable on every store of
//! the pipeline. A failed write has an unknown outcome: it is reported as not durable, but no file
//! with its final name is deleted. Every read is verified against the checksum in the request.
//!
//! The leading coordinator tracks which store has which file. Stores report their inventories to
//! it, and copy files to each other at its request (see `re_replication`). With remote keyed state,
//! tasks look up rows in files (see `lookups`).
//!
//! A cluster can have a single object store instead (see `object_store`).

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::Generation;
use stormglass_api::planted::BuggifyPoint;
use stormglass_cluster::cluster::Cluster;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::lookup::Lookup;
use stormglass_cluster::message::store::{CopyRequest, PacketNumber};
use stormglass_cluster::message::store::{Get, GetDone};
use stormglass_cluster::message::{Message, not_to};
use stormglass_cluster::model::assignment::SparedTasks;
use stormglass_cluster::model::file_names::{CHECKPOINT_DIR, PARTIAL_DIR, id_of, path_of};
use stormglass_cluster::model::files::{Discard, FileId, FileReadError};
use stormglass_cluster::observation::files::FileEvent;
use stormglass_cluster::observation::{Observation, Resource};
use stormglass_cluster::probes::Probe;
use stormglass_cluster::services::fence::Fence;
use stormglass_cluster::services::read_retry::{RereadResult, SuspectRead};
use stormglass_cluster::services::replies::Replies;
use stormglass_cluster::store_client::forward_ping;
use stormglass_cluster::store_client::pipeline::{Upload, packet_count, slice_packet};
use stormglass_sim::node::{
    ConnId, DiskError, DiskOp, DiskReply, DiskTicket, Event, FileName, Lane, NodeId,
};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;
use stormglass_sim::time::Instant;

use crate::checkpoint_store::object_store::ObjectStore;

#[doc(hidden)]
pub mod bugs;
mod lookups;
#[doc(hidden)] // Only its `bugs` are public.
pub mod object_store;
pub(crate) mod pipeline_stage;
mod re_replication;

use lookups::Lookups;
use pipeline_stage::PipelineWrites;
use re_replication::{Copies, OutgoingCopy};

/// The store's only thread.
pub(crate) const MAIN: Lane = Lane(0);

/// The store process, which holds checkpoint files.
#[derive(Clone, Debug)]
pub struct Store {
    cluster: Arc<Cluster>,
    /// Rejects the requests of generations that have been replaced.
    fence: Fence,
    pub(crate) replies: Replies,
    /// Outgoing connections to other stores, by store index.
    peers: SortedMap<u16, ConnId>,
    writes: PipelineWrites,
    copies: Copies,
    lookups: Lookups,
    /// Pending disk reads, each with the previous result if that failed its checksum.
    reading: SortedMap<DiskTicket, (ReadPurpose, Option<SuspectRead>)>,
    listing: SortedMap<DiskTicket, ListPurpose>,
    /// Pending removals of freed blocks, each with its requester.
    freeing: SortedMap<DiskTicket, (NodeId, FileId)>,
    pub(crate) objects: Option<ObjectStore>,
}

#[derive(Clone, Debug)]
enum ReadPurpose {
    /// A worker's download.
    Get(ConnId, Arc<Get>),
    /// A copy to another store.
    Copy(ConnId, Arc<CopyRequest>),
    /// Row lookups in the file with this id and checksum.
    Rows(FileId, u64),
}

impl ReadPurpose {
    /// Returns the id and the expected checksum of the file.
    fn file(&self) -> (FileId, u64) {
        match self {
            ReadPurpose::Get(_, get) => (get.id, get.checksum),
            ReadPurpose::Copy(_, copy) => (copy.file.id, copy.file.checksum),
            ReadPurpose::Rows(id, checksum) => (*id, *checksum),
        }
    }
}

#[derive(Clone, Debug)]
enum ListPurpose {
    /// Removal of the partial files of an earlier incarnation.
    Partial,
    /// A coordinator's order to discard unreferenced files.
    Discard(ConnId, Arc<Discard>),
}

impl Store {
    /// Creates a store that has not started yet.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Store {
            objects: cluster.store.objects.map(ObjectStore::new),
            cluster,
            fence: Fence::new(Resource::Store),
            replies: Replies::default(),
            peers: SortedMap::new(),
            writes: PipelineWrites::default(),
            copies: Copies::default(),
            lookups: Lookups::default(),
            reading: SortedMap::new(),
            listing: SortedMap::new(),
            freeing: SortedMap::new(),
        }
    }

    /// Whether a pipelined write has pending disk operations.
    pub fn is_writing(&self) -> bool {
        self.writes.is_writing()
    }

    /// Returns an object store's incomplete uploads, each with its number of received parts and
    /// the time of its last request on the store's clock.
    pub fn uploads(&self) -> impl Iterator<Item = ((FileId, u32), u32, Instant)> {
        self.objects.iter().flat_map(ObjectStore::uploads)
    }

    /// Returns the number of requests that an object store has admitted.
    pub fn requests(&self) -> u64 {
        self.objects.as_ref().map_or(0, |objects| objects.admitted)
    }

    /// Handles one event from the host: a message, a timer or a completed disk operation.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.on_start(cx);
                self.list(PARTIAL_DIR, ListPurpose::Partial, cx);
            }
            Event::Datagram { from, message } => match message {
                Message::DeleteBlock { id } => {
                    cx.disk(MAIN, DiskOp::Remove { file: path_of(id) });
                    self.freeing.insert(cx.disk(MAIN, DiskOp::SyncDir), (from, id));
                }
                Message::StorePing(ping) => {
                    if !cx.disk_hangs() || cx.bug(bugs::PING_HIDES_DISK) {
                        forward_ping(Arc::unwrap_or_clone(ping), cx);
                    }
                }
                not_to!(store_socket) => {}
            },
            Event::Received { conn, message, .. } => self.on_message(conn, message, cx),
            Event::Disk { ticket, result } => self.on_disk(ticket, result, cx),
            Event::Closed { conn, .. } => self.on_closed(conn, cx),
            Event::Timer { token, .. } => self.on_object_timer(token, cx),
            _ => {}
        }
    }

    /// Serves a request, unless it comes from a generation that is fenced off.
    pub(crate) fn handle_message(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation, spared } => {
                self.raise_fence(generation, &spared, cx);
                self.replies.write(conn, self.fence.on_request(generation, spared, cx), cx);
            }
            // The next store of a pipeline knows a newer generation.
            Message::StaleGeneration { generation, spared } => {
                self.raise_fence(generation, &spared, cx)
            }
            Message::Put(put) => {
                // Input files belong to no generation, so they are never fenced.
                let is_admitted = |(task, _)| self.fence.admits(put.generation, task, conn, cx);
                if put.id.writer().is_none_or(is_admitted) {
                    match self.objects {
                        Some(_) => self.on_part(conn, &put, cx),
                        None => self.on_packet(conn, &put, cx),
                    }
                }
            }
            Message::CompleteUpload { id, pipeline, generation } => {
                if id.writer().is_none_or(|(task, _)| self.fence.admits(generation, task, conn, cx))
                {
                    self.complete_upload(conn, (id, pipeline), cx);
                }
            }
            Message::PutAck { id, pipeline, packets } => {
                self.on_packets_acked((id, pipeline), packets, cx);
            }
            Message::PutDone { id, pipeline, durable, stores } => {
                self.on_downstream_done((id, pipeline), durable, stores, cx);
            }
            Message::Get(get) if self.fence.admits(get.generation, get.task, conn, cx) => {
                self.read(ReadPurpose::Get(conn, get), None, cx);
            }
            Message::Lookup(lookup)
                if self.fence.admits(lookup.generation, lookup.task, conn, cx) =>
            {
                self.look_up(conn, lookup, cx);
            }
            Message::Copy(copy) if copy.generation >= self.fence.newest() => {
                self.read(ReadPurpose::Copy(conn, copy), None, cx);
            }
            Message::Discard(discard) if discard.generation >= self.fence.newest() => {
                self.list(CHECKPOINT_DIR, ListPurpose::Discard(conn, discard), cx);
            }
            // The copy request is from an older generation. Reply anyway: its coordinator may also
            // lead the newer generation, and would keep waiting for the copy.
            Message::Copy(copy) => {
                cx.probe(Probe::StaleCopy);
                let done = Message::Copied { id: copy.file.id, to: copy.to, durable: false };
                self.replies.write(conn, done, cx);
            }
            Message::Get(_) | Message::Lookup(_) | Message::Discard(_) => {}
            not_to!(store) => {}
        }
    }

    /// Starts to read a file. `before` is the previous reading, if that failed its checksum.
    fn read(&mut self, purpose: ReadPurpose, before: Option<SuspectRead>, cx: &mut Cx) {
        let file = path_of(purpose.file().0);
        self.reading.insert(cx.disk(MAIN, DiskOp::Read { file }), (purpose, before));
    }

    fn look_up(&mut self, conn: ConnId, lookup: Arc<Lookup>, cx: &mut Cx) {
        if let Some((id, checksum)) = self.lookups.look_up(conn, lookup, &mut self.replies, cx) {
            self.read(ReadPurpose::Rows(id, checksum), None, cx);
        }
    }

    fn list(&mut self, prefix: &str, listing: ListPurpose, cx: &mut Cx) {
        let prefix = FileName::from(prefix);
        self.listing.insert(cx.disk(MAIN, DiskOp::List { prefix }), listing);
    }

    /// Fences off the generations before `generation`, and aborts their writes and copies. The
    /// `spared` tasks keep running through the restart, and are exempt.
    fn raise_fence(&mut self, generation: Generation, spared: &SparedTasks, cx: &mut Cx) {
        if self.fence.raise(generation, spared, cx) {
            self.abort_writes_before(generation, spared, cx);
        }
        // Other stores would reject copies of older generations. The coordinator orders them again.
        self.copies.fail(|copy| copy.generation < generation, &mut self.replies, cx);
    }

    fn on_closed(&mut self, conn: ConnId, cx: &mut Cx) {
        let peer = self
            .peers
            .iter()
            .find(|(_, peer_conn)| **peer_conn == conn)
            .map(|(store_index, _)| *store_index);
        if let Some(store_index) = peer {
            self.peers.remove(&store_index);
            self.on_peer_lost(store_index, conn, cx);
        }
        self.on_writer_lost(conn, cx);
    }

    /// Returns the connection to another store, opening it on first use.
    fn peer(&mut self, index: u16, cx: &mut Cx) -> ConnId {
        let node = self.cluster.stores[usize::from(index)];
        *self.peers.entry(index).or_insert_with(|| cx.connect(node))
    }

    pub(crate) fn own_index(&self, cx: &Cx) -> u16 {
        self.cluster.store_index(cx.me()).expect("this node is a store")
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: Result<DiskReply, DiskError>, cx: &mut Cx) {
        if let Some((name, step)) = self.writes.tickets.remove(&ticket) {
            self.on_write_step(name, step, result.is_ok(), cx);
        } else if let Some((purpose, before)) = self.reading.remove(&ticket) {
            let (_, expected) = purpose.file();
            // A checksum mismatch may be a transient read error, so the file is read again. It
            // counts as corrupt only if both readings agree.
            let suspect = match &result {
                Ok(DiskReply::Data(data)) if data.checksum() != expected => Some(data.clone()),
                _ => None,
            };
            let result = match suspect.map(|data| SuspectRead::check(before, &data)) {
                Some(RereadResult::Retry(misread)) => {
                    cx.probe(Probe::FileReread);
                    return self.read(purpose, Some(misread), cx);
                }
                Some(RereadResult::Differs) => Err(DiskError::Io),
                Some(RereadResult::Confirmed) | None => result,
            };
            let is_refused =
                !matches!(purpose, ReadPurpose::Copy(..)) && cx.buggify(BuggifyPoint::ReadRefused);
            let data = if is_refused {
                Err(FileReadError::Unknown)
            } else {
                verify_read(result, expected)
            };
            match purpose {
                ReadPurpose::Get(conn, get) => {
                    self.send_file(conn, &get, data, cx);
                }
                ReadPurpose::Rows(id, _) => {
                    for (conn, lookup) in self.lookups.on_file_read(id, data, &mut self.replies, cx)
                    {
                        self.look_up(conn, lookup, cx);
                    }
                }
                ReadPurpose::Copy(conn, copy) => {
                    self.on_copy_read(conn, &copy, data, cx);
                }
            }
        } else if let Some(listing) = self.listing.remove(&ticket) {
            let Ok(DiskReply::Names(names)) = result else { return };
            match listing {
                ListPurpose::Partial => {
                    for file in names {
                        cx.disk(MAIN, DiskOp::Remove { file });
                    }
                }
                ListPurpose::Discard(conn, order) => self.discard_listed(conn, names, &order, cx),
            }
        } else if let Some((to, id)) = self.freeing.remove(&ticket) {
            if result.is_ok() {
                cx.send(to, Message::BlockDeleted { id, store: self.own_index(cx) });
            }
        } else {
            self.on_upload_step(ticket, result.is_ok(), cx);
        }
    }

    /// Starts a copy once the source file is read, or reports the result of a verification or
    /// failed read.
    fn on_copy_read(
        &mut self,
        requester: ConnId,
        copy: &CopyRequest,
        data: Result<Payload, FileReadError>,
        cx: &mut Cx,
    ) {
        let CopyRequest { file, to, generation, pipeline } = *copy;
        let is_corrupt = matches!(data, Err(FileReadError::Rotten));
        // A copy to this store itself is an order to verify the file.
        if to == self.own_index(cx) && (data.is_ok() || is_corrupt && cx.bug(bugs::ROT_OVERLOOKED))
        {
            let done = Message::Copied { id: file.id, to, durable: true };
            return self.replies.write(requester, done, cx);
        }
        let data = match data {
            Ok(data) => data,
            Err(error) => {
                if error != FileReadError::Unknown {
                    let store = self.own_index(cx);
                    self.replies.write(
                        requester,
                        Message::ReplicaCorrupt { id: file.id, store },
                        cx,
                    );
                }
                let done = Message::Copied { id: file.id, to, durable: false };
                return self.replies.write(requester, done, cx);
            }
        };
        let packet = self.cluster.store.packet.0;
        let mut upload =
            Upload::new(file.id, generation, data, packet).with_first_pipeline(pipeline);
        upload.begin(Vec::from([to]));

        let copy = OutgoingCopy { requester, to, conn: self.peer(to, cx), generation, upload };
        self.copies.start((file.id, pipeline), copy, &mut self.replies, cx);
    }

    /// Sends a worker a file packet by packet, or the read error.
    fn send_file(
        &mut self,
        conn: ConnId,
        get: &Get,
        data: Result<Payload, FileReadError>,
        cx: &mut Cx,
    ) {
        let Get { id, task, generation, .. } = *get;
        let size = self.cluster.store.packet.0;
        let count = data.as_ref().map_or(1, |data| packet_count(data.size(), size));
        for index in 0..count {
            let data = data.as_ref().map(|data| slice_packet(data, size, index));
            let data = data.map_err(|error| *error);
            let packet = PacketNumber { index, count };
            let done = Message::GetDone(Arc::new(GetDone { task, generation, id, packet, data }));
            self.replies.write(conn, done, cx);
        }
    }

    /// Removes the unreferenced files and, if there are several stores, reports the remaining ones.
    fn discard_listed(&mut self, conn: ConnId, files: Vec<FileName>, order: &Discard, cx: &mut Cx) {
        let up_to = order.up_to;
        let is_unreferenced = |id: &FileId| {
            id.checkpoint().is_some_and(|checkpoint| checkpoint <= up_to)
                && !order.keep.contains(id)
        };
        self.lookups.forget(is_unreferenced);
        let reports_inventory = self.cluster.stores.len() > 1;
        let (mut inventory, mut removed) = (Vec::new(), 0);
        for file in files {
            match id_of(&file) {
                Some(id) if is_unreferenced(&id) => {
                    removed += 1;
                    cx.disk(MAIN, DiskOp::Remove { file });
                }
                Some(id) if reports_inventory => inventory.push(id),
                _ => {}
            }
        }
        if removed > 0 {
            let generation = order.generation;
            let discarded = FileEvent::Discarded { up_to, generation, files: removed };
            cx.observe(Observation::Files(discarded));
        }
        if reports_inventory {
            self.replies.write(conn, Message::Inventory { up_to, files: inventory.into() }, cx);
        }
    }
}

/// Returns the data of a read if it matches the expected checksum.
fn verify_read(
    result: Result<DiskReply, DiskError>,
    expected: u64,
) -> Result<Payload, FileReadError> {
    match result {
        Ok(DiskReply::Data(data)) if data.checksum() == expected => Ok(data),
        Ok(DiskReply::Data(_)) => Err(FileReadError::Rotten),
        Err(DiskError::NotFound) => Err(FileReadError::Missing),
        _ => Err(FileReadError::Unknown),
    }
}
