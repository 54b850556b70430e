//! A store: one of the nodes that keep the files of checkpoints, each on its machine's disk.
//!
//! A file is named by checkpoint, generation, attempt, task and number. It comes in packets through
//! a pipeline of stores (see `pipeline_stage`), lies under a temporary name until it is whole and durable,
//! and is acknowledged when contents and name are durable in all of the pipeline. A failed write
//! has an unknown outcome: it is reported as not durable, and nothing that has its name is deleted
//! for it. What a store reads it compares with the checksum that it is asked for.
//!
//! The coordinator that leads knows which store has which file: stores tell it what lies on their
//! disks, and copy files to one another when it says so (see `re_replication`). Where keyed state is
//! remote, tasks ask for rows of files (see `lookups`).
//!
//! A store can be an object store instead (see `s3`). There is one then.

use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_sim::node::{
    ConnId, DiskError, DiskOp, DiskReply, DiskTicket, Event, FileName, Lane, NodeId,
};
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::SortedMap;

use crate::checkpoint_store::pipeline::Copy;
use crate::cluster::Cluster;
use crate::connectors::s3::Objects;
use crate::message::{Get, GetDone, Message, not_to};
use crate::model::files::{Discard, FileId, Flaw, checksum};
use crate::model::ids::{Attempt, CheckpointId, Generation, TaskId};
use crate::observation::files::FileEvent;
use crate::observation::{Observation, Resource};
use crate::planted::RareEvent;
use crate::protocol::Cx;
use crate::services::fence::Fence;
use crate::services::read_retry::{Misread, SecondReading};
use crate::services::replies::Replies;

mod lookups;
pub mod pipeline;
pub(crate) mod pipeline_stage;
mod re_replication;

use lookups::Lookups;
use pipeline_stage::Flows;
use re_replication::Copies;

pub(crate) const MAIN: Lane = Lane(0);
/// Where files lie that are not whole.
const WRITING: &str = "writing/";
/// Where whole ones lie.
const WHOLE: &str = "checkpoint/";

/// The store process.
#[derive(Clone, Debug)]
pub struct Store {
    cluster: Arc<Cluster>,
    fence: Fence,
    pub(crate) replies: Replies,
    /// Connections that it opened to other stores, by their places.
    peers: SortedMap<u16, ConnId>,
    flows: Flows,
    copies: Copies,
    lookups: Lookups,
    /// What is being read, and what was read before if that was not sound.
    reading: SortedMap<DiskTicket, (Reading, Option<Misread>)>,
    listing: SortedMap<DiskTicket, Listing>,
    /// Blocks of deleted files that are being removed, and who has asked for it.
    freeing: SortedMap<DiskTicket, (NodeId, FileId)>,
    /// If it is an object store.
    pub(crate) objects: Option<Objects>,
}

/// A file is being read.
#[derive(Clone, Debug)]
enum Reading {
    /// For a worker.
    Get(ConnId, Arc<Get>),
    /// To be copied.
    Copy(ConnId, Arc<Copy>),
    /// For its rows: a file and its checksum.
    Rows(FileId, u64),
}

impl Reading {
    /// Which file, and its checksum.
    fn file(&self) -> (FileId, u64) {
        match self {
            Reading::Get(_, get) => (get.id, get.print),
            Reading::Copy(_, copy) => (copy.file.id, copy.file.print),
            Reading::Rows(id, print) => (*id, *print),
        }
    }
}

/// Names are being listed.
#[derive(Clone, Debug)]
enum Listing {
    /// Partial files of an earlier life.
    Partial,
    /// All files, for the coordinator, which does not need all of them.
    Whole(ConnId, Arc<Discard>),
}

/// Where a file lies on the disk. Sorts by checkpoint. Files of the input, which belong to none,
/// lie apart.
pub fn path_of(id: FileId) -> FileName {
    let FileId { checkpoint, attempt, task, number, .. } = id;
    if checkpoint == CheckpointId(0) {
        return FileName::from(match attempt {
            Attempt(0) => format!("input/{}-{number:06}", task.0),
            Attempt(lease) => format!("input/{}-{lease}-{number:06}", task.0),
        });
    }
    file_name(WHOLE, id, &[])
}

/// `FOLDER0000000007/g2-a1-t3-0`, then more numbers, each behind its mark. Written by hand, because
/// `format!` takes several times as long, and each checkpoint needs many names.
fn file_name(folder: &str, id: FileId, more: &[(&str, u32)]) -> FileName {
    let FileId { checkpoint, generation, attempt, task, number } = id;
    let mut name = String::with_capacity(64);
    let mut add = |mark: &str, number: u32, places: usize| {
        let (mut digits, mut first, mut rest) = ([b'0'; 10], 10, number);
        while rest > 0 {
            first -= 1;
            digits[first] = b'0' + (rest % 10) as u8;
            rest /= 10;
        }
        name.push_str(mark);
        name.extend(digits[first.min(10 - places)..].iter().map(|digit| char::from(digit & 0x7f)));
    };
    add(folder, checkpoint.0, 10);
    let of_id = [("/g", generation.0), ("-a", attempt.0), ("-t", task.0.into()), ("-", number)];
    of_id.iter().chain(more).for_each(|(mark, number)| add(mark, *number, 1));
    FileName::from(name)
}

/// Which file lies there.
fn id_of(path: &str) -> Option<FileId> {
    let mut rest = path.strip_prefix(WHOLE)?.as_bytes();
    let mut number = |mark: &str| {
        rest = rest.strip_prefix(mark.as_bytes())?;
        let (mut number, mut digits) = (0u64, 0);
        // A `u32` has no more than ten digits.
        while let [digit @ b'0'..=b'9', after @ ..] = rest
            && digits < 10
        {
            (number, digits, rest) = (10 * number + u64::from(digit & 15), digits + 1, after);
        }
        u32::try_from(number).ok().filter(|_| digits > 0)
    };
    let id = FileId {
        checkpoint: CheckpointId(number("")?),
        generation: Generation(number("/g")?),
        attempt: Attempt(number("-a")?),
        task: TaskId(u16::try_from(number("-t")?).ok()?),
        number: number("-")?,
    };
    rest.is_empty().then_some(id)
}

impl Store {
    /// A store of this cluster.
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Store {
            objects: cluster.store.objects.map(Objects::new),
            cluster,
            fence: Fence::new(Resource::Store),
            replies: Replies::default(),
            peers: SortedMap::new(),
            flows: Flows::default(),
            copies: Copies::default(),
            lookups: Lookups::default(),
            reading: SortedMap::new(),
            listing: SortedMap::new(),
            freeing: SortedMap::new(),
        }
    }

    /// Whether the disk has something to do for a file that is being written.
    pub fn is_writing(&self) -> bool {
        self.flows.is_writing()
    }

    /// The uploads to an object store that are not complete, each with its number of parts that
    /// have come.
    pub fn uploads(&self) -> impl Iterator<Item = ((FileId, u32), u32)> {
        self.objects.iter().flat_map(Objects::uploads)
    }

    /// The number of requests that an object store has taken.
    pub fn requests(&self) -> u64 {
        self.objects.as_ref().map_or(0, |objects| objects.taken)
    }

    /// Reacts to one event.
    pub fn on_event(&mut self, event: Event<Message>, cx: &mut Cx) {
        self.replies.on_event(&event, cx);
        match event {
            Event::Start => {
                self.fence.started(cx);
                self.list(WRITING, Listing::Partial, cx);
            }
            Event::Datagram { from, message } => match message {
                Message::Free { id } => {
                    cx.disk(MAIN, DiskOp::Remove { file: path_of(id) });
                    self.freeing.insert(cx.disk(MAIN, DiskOp::SyncDir), (from, id));
                }
                not_to!(store_socket) => {}
            },
            Event::Received { conn, message, .. } => self.arrives(conn, message, cx),
            Event::Disk { ticket, result } => self.on_disk(ticket, result, cx),
            Event::Closed { conn, .. } => self.closed(conn, cx),
            Event::Timer { token, .. } => self.object_timer(token, cx),
            _ => {}
        }
    }

    pub(crate) fn received(&mut self, conn: ConnId, message: Message, cx: &mut Cx) {
        match message {
            Message::Fence { generation } => {
                self.raise(generation, cx);
                self.replies.write(conn, Message::FenceRaised { generation }, cx);
            }
            // The next store of a pipeline knows of a newer generation.
            Message::Stale { generation } => self.raise(generation, cx),
            Message::Put(put) => {
                // The input belongs to no generation.
                let is_input = put.id.checkpoint == CheckpointId(0);
                if is_input || self.fence.admits(put.generation, put.id.task, conn, cx) {
                    match self.objects {
                        Some(_) => self.part(conn, &put, cx),
                        None => self.put(conn, &put, cx),
                    }
                }
            }
            Message::CompleteUpload { id, pipeline, generation } => {
                if self.fence.admits(generation, id.task, conn, cx) {
                    self.complete(conn, (id, pipeline), cx);
                }
            }
            Message::PutTaken { id, pipeline, packets } => {
                self.taken((id, pipeline), packets, cx);
            }
            Message::PutDone { id, pipeline, durable, stores } => {
                self.done_onward((id, pipeline), durable, stores, cx);
            }
            Message::Get(get) if self.fence.admits(get.generation, get.task, conn, cx) => {
                self.read(Reading::Get(conn, get), None, cx);
            }
            Message::Lookup(of) if self.fence.admits(of.generation, of.task, conn, cx) => {
                self.look_up(conn, of, cx);
            }
            Message::Copy(copy) if copy.generation >= self.fence.newest() => {
                self.read(Reading::Copy(conn, copy), None, cx);
            }
            Message::Discard(discard) if discard.generation >= self.fence.newest() => {
                self.list(WHOLE, Listing::Whole(conn, discard), cx);
            }
            // From an older generation. Its coordinator may lead the newer one, too, and would wait
            // for the copy.
            Message::Copy(copy) => {
                let done = Message::Copied { id: copy.file.id, to: copy.to, durable: false };
                self.replies.write(conn, done, cx);
            }
            Message::Get(_) | Message::Lookup(_) | Message::Discard(_) => {}
            not_to!(store) => {}
        }
    }

    fn read(&mut self, reading: Reading, before: Option<Misread>, cx: &mut Cx) {
        let file = path_of(reading.file().0);
        self.reading.insert(cx.disk(MAIN, DiskOp::Read { file }), (reading, before));
    }

    fn list(&mut self, prefix: &str, listing: Listing, cx: &mut Cx) {
        let prefix = FileName::from(prefix);
        self.listing.insert(cx.disk(MAIN, DiskOp::List { prefix }), listing);
    }

    /// Learns of a generation: what older ones are writing comes to nothing.
    fn raise(&mut self, generation: Generation, cx: &mut Cx) {
        if self.fence.raise(generation, cx) {
            self.end_flows_before(generation, cx);
        }
        self.end_copies_before(generation, cx);
    }

    fn closed(&mut self, conn: ConnId, cx: &mut Cx) {
        let peer = self.peers.iter().find(|(_, own)| **own == conn).map(|(at, _)| *at);
        if let Some(at) = peer {
            self.peers.remove(&at);
            self.peer_lost(at, conn, cx);
        }
        self.writer_lost(conn, cx);
    }

    /// The connection to another store; it is opened when it is needed first.
    fn peer(&mut self, at: u16, cx: &mut Cx) -> ConnId {
        let node = self.cluster.stores[usize::from(at)];
        *self.peers.entry(at).or_insert_with(|| cx.connect(node))
    }

    /// Its own place among the stores.
    pub(crate) fn place(&self, cx: &Cx) -> u16 {
        self.cluster.store_at(cx.me()).expect("a store is one of the stores")
    }

    fn on_disk(&mut self, ticket: DiskTicket, result: Result<DiskReply, DiskError>, cx: &mut Cx) {
        if let Some((reading, before)) = self.reading.remove(&ticket) {
            let print = reading.file().1;
            let flawed = match &result {
                Ok(DiskReply::Data(data)) if checksum(data) != print => Some(data.clone()),
                _ => None,
            };
            let result = match flawed.map(|data| Misread::look(before, &data)) {
                Some(SecondReading::Again(misread)) => {
                    return self.read(reading, Some(misread), cx);
                }
                Some(SecondReading::Differs) => Err(DiskError::Io),
                Some(SecondReading::Sure) | None => result,
            };
            match reading {
                Reading::Get(conn, get) => {
                    let refused = cx.rare(RareEvent::ReadRefused).then_some(Err(Flaw::Unknown));
                    let data = refused.unwrap_or_else(|| sound(result, get.print));
                    self.give(conn, &get, data, cx);
                }
                Reading::Rows(id, print) => {
                    let refused = cx.rare(RareEvent::ReadRefused).then_some(Err(Flaw::Unknown));
                    self.rows_read(id, refused.unwrap_or_else(|| sound(result, print)), cx);
                }
                Reading::Copy(conn, copy) => {
                    self.copy(conn, &copy, sound(result, copy.file.print), cx);
                }
            }
        } else if let Some(listing) = self.listing.remove(&ticket) {
            let Ok(DiskReply::Names(names)) = result else { return };
            match listing {
                Listing::Partial => {
                    for file in names {
                        cx.disk(MAIN, DiskOp::Remove { file });
                    }
                }
                Listing::Whole(conn, order) => self.listed(conn, names, &order, cx),
            }
        } else if let Some((to, id)) = self.freeing.remove(&ticket) {
            if result.is_ok() {
                cx.send(to, Message::Freed { id, store: self.place(cx) });
            }
        } else if !self.part_written(ticket, result.is_ok(), cx) {
            self.written(ticket, result.is_ok(), cx);
        }
    }

    /// Answers a worker, packet by packet.
    fn give(&mut self, conn: ConnId, get: &Get, data: Result<Payload, Flaw>, cx: &mut Cx) {
        let Get { id, task, generation, .. } = *get;
        let size = self.cluster.store.packet.0;
        let packets = data.as_ref().map_or(1, |data| pipeline::packets(data.size(), size));
        for packet in 0..packets {
            let data = data.as_ref().map(|data| pipeline::cut(data, size, packet));
            let data = data.map_err(|flaw| *flaw);
            let done = Message::GetDone(Arc::new(GetDone {
                task,
                generation,
                id,
                packet: (packet, packets),
                data,
            }));
            self.replies.write(conn, done, cx);
        }
    }

    /// Removes what nobody needs, and tells what is left.
    fn listed(&mut self, conn: ConnId, files: Vec<FileName>, order: &Discard, cx: &mut Cx) {
        let up_to = order.up_to;
        let needless = |id: &FileId| id.checkpoint <= up_to && !order.keep.contains(id);
        self.lookups.forget(needless);
        let (mut kept, mut removed) = (Vec::new(), 0);
        for file in files {
            match id_of(&file) {
                Some(id) if needless(&id) => {
                    removed += 1;
                    cx.disk(MAIN, DiskOp::Remove { file });
                }
                Some(id) => kept.push(id),
                None => {}
            }
        }
        if removed > 0 {
            let generation = order.generation;
            let discarded = FileEvent::Discarded { up_to, generation, files: removed };
            cx.observe(Observation::Files(discarded));
        }
        if self.cluster.stores.len() > 1 {
            self.replies.write(conn, Message::Inventory { up_to, files: kept.into() }, cx);
        }
    }
}

/// What was read, if it is what was written.
fn sound(result: Result<DiskReply, DiskError>, print: u64) -> Result<Payload, Flaw> {
    match result {
        Ok(DiskReply::Data(data)) if checksum(&data) == print => Ok(data),
        Ok(DiskReply::Data(_)) => Err(Flaw::Rotten),
        Err(DiskError::NotFound) => Err(Flaw::Missing),
        _ => Err(Flaw::Unknown),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_its_file() {
        for (checkpoint, number, path) in [
            (7, 0, "0000000007/g2-a0-t65535-0"),
            (u32::MAX, u32::MAX, "4294967295/g2-a0-t65535-4294967295"),
        ] {
            let (checkpoint, task) = (CheckpointId(checkpoint), TaskId(u16::MAX));
            let id =
                FileId { checkpoint, generation: Generation(2), attempt: Attempt(0), task, number };
            assert_eq!(path_of(id).strip_prefix(WHOLE), Some(path));
            assert_eq!(id_of(&path_of(id)), Some(id));
        }
        for wrong in ["7/g2-a0-t1-", "7/g2-a0-t1-4294967296", "7/g2-a0-t1-0~1"] {
            assert_eq!(id_of(&format!("{WHOLE}{wrong}")), None, "{wrong}");
        }
    }
}
