//! A store's stage in write pipelines: each packet is appended to a partial file and forwarded
//! immediately.
//!
//! **Invariant:** a file with its final name is complete and durable. It is renamed after the last
//! packet is synced, and acknowledged only when the name is durable.
//!
//! As in HDFS, a *pipeline* is the chain of stores that receive one file. Packets flow
//! *downstream*, away from the writer, and acknowledgements flow *upstream*.

use alloc::vec::Vec;

use stormglass_api::ids::Generation;
use stormglass_cluster::context::Cx;
use stormglass_cluster::message::Message;
use stormglass_cluster::message::store::PutPacket;
use stormglass_cluster::model::assignment::SparedTasks;
use stormglass_cluster::model::file_names::{CHECKPOINT_DIR, id_of, partial_path, path_of};
use stormglass_cluster::model::files::Replicas;
use stormglass_cluster::probes::{Probe, Site};
use stormglass_cluster::store_client::pipeline::WriteId;
use stormglass_sim::node::{ConnId, DiskOp, DiskTicket, FileName};
use stormglass_sim::sorted::SortedMap;

use super::{MAIN, Store};
use crate::checkpoint_store::bugs;

/// Files that are being written.
#[derive(Clone, Debug, Default)]
pub(crate) struct PipelineWrites {
    active: SortedMap<WriteId, PipelineWrite>,
    pub(super) tickets: SortedMap<DiskTicket, (WriteId, DiskStep)>,
    /// Bytes buffered for the disk.
    unwritten: u64,
}

/// State of one file write in this store.
#[derive(Clone, Debug)]
struct PipelineWrite {
    partial_path: FileName,
    /// Connection to the writer or the previous store.
    upstream: ConnId,
    generation: Generation,
    /// Index of the next store, and the connection to it.
    downstream: Option<(u16, ConnId)>,
    packets: u32,
    /// Number of packets appended in this store.
    appended: u32,
    /// Number of packets that have reached the end of the pipeline.
    downstream_acked: u32,
    /// Number of packets acknowledged upstream.
    acked: u32,
    durable: bool,
    /// Downstream stores that have the file, once all of them have confirmed it.
    downstream_replicas: Option<Replicas>,
}

/// A pending disk operation of a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum DiskStep {
    /// Append of this number of bytes.
    Append(u64),
    /// Append of this number of bytes to an aborted file.
    AbortedAppend(u64),
    Sync,
    Rename,
    SyncDir,
}

impl PipelineWrites {
    /// Reserves buffer memory for a packet. Returns false if it is refused.
    fn reserve(&mut self, bytes: u64, cx: &mut Cx) -> bool {
        let granted = cx.reserve(Site::StoreBuffers, 0, self.unwritten + bytes);
        if granted {
            self.unwritten += bytes;
        } else {
            cx.probe(Site::StoreBuffers.failure_probe());
        }
        granted
    }

    pub(super) fn is_writing(&self) -> bool {
        !self.tickets.is_empty()
    }

    /// Releases the buffer memory of a packet that the disk has written.
    fn release(&mut self, bytes: u64, cx: &mut Cx) {
        assert!(bytes <= self.unwritten, "only reserved memory is released");
        self.unwritten -= bytes;
        cx.reserve(Site::StoreBuffers, 0, self.unwritten);
    }
}

impl Store {
    /// Appends a packet and forwards it downstream.
    pub(crate) fn on_packet(&mut self, conn: ConnId, put: &PutPacket, cx: &mut Cx) {
        let name = (put.id, put.pipeline);
        if put.packet == 0 {
            self.begin_write(conn, put, cx);
        }
        let Some(write) = self.writes.active.get(&name) else {
            // This incarnation has not received the earlier packets.
            cx.probe(Probe::UploadUnknown);
            let stores = Replicas::one(self.own_index(cx));
            return self.reply_put_done(conn, name, Err(stores), cx);
        };
        let file = write.partial_path.clone();
        let (downstream, bytes) = (write.downstream, put.data.size());
        if !self.writes.reserve(bytes, cx) {
            let full = Replicas::one(self.own_index(cx));
            return self.fail_write(name, full, cx);
        }
        if let Some((_, onward)) = downstream {
            let put = PutPacket {
                downstream: put.downstream[1..].to_vec(),
                data: put.data.clone(),
                ..*put
            };
            self.replies.write(onward, Message::Put(put.into()), cx);
        }
        let append = cx.disk(MAIN, DiskOp::Append { file: file.clone(), data: put.data.clone() });
        self.writes.tickets.insert(append, (name, DiskStep::Append(bytes)));
        if put.packet + 1 == put.packets {
            let sync = cx.disk(MAIN, DiskOp::Sync { file });
            self.writes.tickets.insert(sync, (name, DiskStep::Sync));
        }
    }

    /// Starts a write, and aborts earlier attempts to write the same file.
    fn begin_write(&mut self, upstream: ConnId, put: &PutPacket, cx: &mut Cx) {
        let is_superseded = |(id, pipeline): &&WriteId| *id == put.id && *pipeline < put.pipeline;
        for name in self.writes.active.keys().filter(is_superseded).copied().collect::<Vec<_>>() {
            self.abort_write(name, cx);
        }
        let downstream = put.downstream.first().map(|next| (*next, self.peer(*next, cx)));
        let write = PipelineWrite {
            partial_path: partial_path((put.id, put.pipeline)),
            upstream,
            generation: put.generation,
            downstream,
            packets: put.packets,
            appended: 0,
            // The last store of a pipeline has no downstream confirmation to wait for.
            downstream_acked: if downstream.is_some() { 0 } else { put.packets },
            acked: 0,
            durable: false,
            downstream_replicas: downstream.is_none().then(Replicas::default),
        };
        self.writes.active.insert((put.id, put.pipeline), write);
    }

    /// Aborts a write and removes its partial file.
    fn abort_write(&mut self, name: WriteId, cx: &mut Cx) -> Option<PipelineWrite> {
        let write = self.writes.active.remove(&name)?;
        // Forget the write's disk operations, except appends: their buffer memory is released when
        // they complete.
        self.writes.tickets.retain(|_, (owner, step)| match *step {
            DiskStep::Append(bytes) if *owner == name => {
                *step = DiskStep::AbortedAppend(bytes);
                true
            }
            DiskStep::AbortedAppend(_) => true,
            _ => *owner != name,
        });
        cx.disk(MAIN, DiskOp::Remove { file: write.partial_path.clone() });
        Some(write)
    }

    /// Reports the stores on which a write is durable, or those on which it has failed.
    pub(crate) fn reply_put_done(
        &mut self,
        to: ConnId,
        (id, pipeline): WriteId,
        result: Result<Replicas, Replicas>,
        cx: &mut Cx,
    ) {
        let (durable, Ok(stores) | Err(stores)) = (result.is_ok(), result);
        let done = Message::PutDone { id, pipeline, durable, stores };
        self.replies.write(to, done, cx);
    }

    /// Aborts a write and reports the failed stores upstream.
    fn fail_write(&mut self, name: WriteId, failed: Replicas, cx: &mut Cx) {
        if let Some(write) = self.abort_write(name, cx) {
            self.reply_put_done(write.upstream, name, Err(failed), cx);
        }
    }

    /// Handles a completed or failed disk operation of a write.
    pub(super) fn on_write_step(
        &mut self,
        name: WriteId,
        step: DiskStep,
        succeeded: bool,
        cx: &mut Cx,
    ) {
        if let DiskStep::Append(bytes) | DiskStep::AbortedAppend(bytes) = step
            && !(step == DiskStep::AbortedAppend(bytes) && cx.bug(bugs::STORE_MEMORY_LEAK))
        {
            self.writes.release(bytes, cx);
        }
        let Some(write) = self.writes.active.get_mut(&name) else { return };
        if !succeeded {
            let failed = Replicas::one(self.own_index(cx));
            return self.fail_write(name, failed, cx);
        }
        match step {
            DiskStep::Append(_) => write.appended += 1,
            DiskStep::AbortedAppend(_) => return,
            DiskStep::Sync => {
                let (from, to) = (write.partial_path.clone(), path_of(name.0));
                assert!(
                    !to.starts_with(CHECKPOINT_DIR) || id_of(&to) == Some(name.0),
                    "a discard can tell a file's id from its name"
                );
                let rename = cx.disk(MAIN, DiskOp::Rename { from, to });
                let sync = cx.disk(MAIN, DiskOp::SyncDir);
                self.writes.tickets.insert(rename, (name, DiskStep::Rename));
                self.writes.tickets.insert(sync, (name, DiskStep::SyncDir));
            }
            DiskStep::Rename => write.durable |= cx.bug(bugs::FILE_NAME_NOT_SYNCED),
            DiskStep::SyncDir => write.durable = true,
        }
        // The last packet is acknowledged with the whole file.
        if write.durable || write.acked + 1 < write.packets {
            self.ack_upstream(name, cx);
        }
    }

    /// Handles the number of packets that have reached the end of a pipeline.
    pub(crate) fn on_packets_acked(&mut self, name: WriteId, packets: u32, cx: &mut Cx) {
        if self.copies.on_acked(name, packets, &mut self.replies, cx) {
            return;
        }
        if let Some(write) = self.writes.active.get_mut(&name) {
            write.downstream_acked = write.downstream_acked.max(packets);
            self.ack_upstream(name, cx);
        }
    }

    /// Handles the final result from the downstream stores of a pipeline.
    pub(crate) fn on_downstream_done(
        &mut self,
        name: WriteId,
        durable: bool,
        stores: Replicas,
        cx: &mut Cx,
    ) {
        if self.copies.on_done(name, durable, &mut self.replies, cx) {
            return;
        }
        let Some(write) = self.writes.active.get_mut(&name) else { return };
        if !durable {
            return self.fail_write(name, stores, cx);
        }
        write.downstream_acked = write.packets;
        write.downstream_replicas = Some(stores);
        self.ack_upstream(name, cx);
    }

    /// Acknowledges packets, or the whole file, upstream as far as possible.
    fn ack_upstream(&mut self, name: WriteId, cx: &mut Cx) {
        let own_index = self.own_index(cx);
        let Some(write) = self.writes.active.get_mut(&name) else { return };
        let (from, packets) = (write.upstream, write.appended.min(write.downstream_acked));
        if let Some(replicas) = write.downstream_replicas
            && write.durable
        {
            self.writes.active.remove(&name);
            return self.reply_put_done(from, name, Ok(replicas.with(own_index)), cx);
        }
        if packets > write.acked && packets < write.packets {
            write.acked = packets;
            let (id, pipeline) = name;
            self.replies.write(from, Message::PutAck { id, pipeline, packets }, cx);
        }
    }

    fn matching_writes(&self, predicate: impl Fn(&PipelineWrite) -> bool) -> Vec<WriteId> {
        let writes = self.writes.active.iter();
        writes.filter(|(_, write)| predicate(write)).map(|(name, _)| *name).collect()
    }

    /// Fails the writes and copies that used a lost connection to another store.
    pub(crate) fn on_peer_lost(&mut self, index: u16, conn: ConnId, cx: &mut Cx) {
        // A write that is durable downstream no longer needs the connection.
        for name in self.matching_writes(|write| {
            write.downstream == Some((index, conn)) && write.downstream_replicas.is_none()
        }) {
            match cx.bug(bugs::PIPELINE_FAILURE_HIDDEN) {
                true => self.on_downstream_done(name, true, Replicas::one(index), cx),
                false => self.fail_write(name, Replicas::one(index), cx),
            }
        }
        self.copies.fail(|copy| copy.conn == conn, &mut self.replies, cx);
    }

    /// Aborts the writes that arrived through a closed connection.
    pub(crate) fn on_writer_lost(&mut self, conn: ConnId, cx: &mut Cx) {
        for name in self.matching_writes(|write| write.upstream == conn) {
            self.abort_write(name, cx);
        }
    }

    /// Aborts the writes of older generations and notifies their writers. The `spared` tasks keep
    /// running through the restart, so their writes continue.
    pub(crate) fn abort_writes_before(
        &mut self,
        generation: Generation,
        spared: &SparedTasks,
        cx: &mut Cx,
    ) {
        for name in self.matching_writes(|write| write.generation < generation) {
            let is_spared =
                name.0.writer().is_some_and(|(task, since)| spared.get(task) == Some(since));
            if !is_spared && let Some(write) = self.abort_write(name, cx) {
                let stale = Message::StaleGeneration { generation, spared: spared.clone() };
                self.replies.write(write.upstream, stale, cx);
            }
        }
    }
}
