//! Write pipeline of the durable store: files are split into packets and sent through a chain of
//! stores.
//!
//! As in HDFS, a file goes to the first store of a pipeline, which forwards each packet while it
//! receives the next. An extra replica therefore costs the time of one packet, not of the file. The
//! number of packets that the last store has not acknowledged is limited. If a store fails, the
//! same file is written again through another pipeline, and the partial copies are never read.

use alloc::sync::Arc;
use alloc::vec::Vec;

use stormglass_api::ids::Generation;
use stormglass_sim::hash::split_mix;
use stormglass_sim::payload::Payload;
use stormglass_sim::sorted::ColdSort;
use stormglass_sim::time::Instant;

use crate::message::store::PutPacket;
use crate::model::files::{FileId, FileRef, Replicas};

/// Maximum number of unacknowledged packets in a pipeline.
const WINDOW: u32 = 16;

/// A file and a pipeline number, which together identify one attempt to write the file.
pub type WriteId = (FileId, u32);

/// The writer's state of a file upload.
#[derive(Clone, Debug)]
pub struct Upload {
    file: FileRef,
    generation: Generation,
    data: Payload,
    packet_bytes: u64,
    pipeline: u32,
    /// Stores of the current pipeline; empty while the upload waits for stores.
    pub(super) route: Vec<u16>,
    /// Time of the pipeline's start or of its last acknowledgement.
    pub(super) active_at: Instant,
    sent: u32,
    acked: u32,
    failed: Replicas,
    /// Number of times that all stores have failed.
    failed_rounds: u16,
}

impl Upload {
    /// Creates an upload for `generation` that waits for its first pipeline.
    pub fn new(id: FileId, generation: Generation, data: Payload, packet_bytes: u64) -> Self {
        let data = data.cache_checksum();
        let file = FileRef {
            id,
            bytes: data.size(),
            checksum: data.checksum(),
            replicas: Replicas::default(),
        };
        Upload {
            file,
            generation,
            data,
            packet_bytes,
            pipeline: 0,
            route: Vec::new(),
            active_at: Instant::ZERO,
            sent: 0,
            acked: 0,
            failed: Replicas::default(),
            failed_rounds: 0,
        }
    }

    /// Sets the number of the first pipeline, which must be at least 1.
    #[must_use]
    pub fn with_first_pipeline(self, pipeline: u32) -> Self {
        Upload { pipeline: pipeline - 1, ..self }
    }

    /// Returns the file's reference, without replicas.
    pub fn file(&self) -> FileRef {
        self.file
    }
    /// Returns the number of the current pipeline, which increases with each attempt.
    pub fn pipeline(&self) -> u32 {
        self.pipeline
    }
    /// Returns the first store of the pipeline, or `None` while the upload waits for stores.
    pub fn head(&self) -> Option<u16> {
        self.route.first().copied()
    }
    /// Returns the stores that have failed this upload, and are avoided for now.
    pub fn failed(&self) -> Replicas {
        self.failed
    }

    /// Restarts the upload from the first packet through a new pipeline.
    ///
    /// # Panics
    /// If `route` is empty.
    pub fn begin(&mut self, route: Vec<u16>) {
        assert!(!route.is_empty(), "a pipeline has a store");
        self.pipeline += 1;
        (self.route, self.sent, self.acked) = (route, 0, 0);
    }

    /// Abandons the current pipeline because these stores failed.
    pub fn on_pipeline_failed(&mut self, failed: Replicas) {
        self.failed = self.failed.union(failed);
        self.route.clear();
    }

    /// Allows all stores to be tried again after every one has failed. Returns how often that has
    /// happened.
    pub fn on_all_failed(&mut self) -> u16 {
        self.failed = Replicas::default();
        self.failed_rounds += 1;
        self.failed_rounds
    }

    /// Allows a store that has failed this upload to be tried again.
    pub fn allow_retry(&mut self, store: u16) {
        self.failed = self.failed.without(store);
    }

    /// Records the number of packets that have reached the end of a pipeline.
    pub fn on_acked(&mut self, pipeline: u32, packets: u32) {
        if pipeline == self.pipeline {
            self.acked = self.acked.max(packets);
        }
    }

    /// Whether all packets have reached the end of this pipeline.
    pub fn is_acked(&self, pipeline: u32) -> bool {
        pipeline == self.pipeline && self.acked == packet_count(self.file.bytes, self.packet_bytes)
    }

    /// Returns the next packet, if the window has room for it.
    pub fn next_packet(&mut self) -> Option<Arc<PutPacket>> {
        let packets = packet_count(self.file.bytes, self.packet_bytes);
        assert!(self.sent <= packets, "no packet beyond a file is sent");
        let downstream = self.route.get(1..)?;
        if self.sent == packets || self.sent >= self.acked + WINDOW {
            return None;
        }
        self.sent += 1;
        Some(Arc::new(PutPacket {
            id: self.file.id,
            generation: self.generation,
            pipeline: self.pipeline,
            downstream: downstream.to_vec(),
            packet: self.sent - 1,
            packets,
            checksum: self.file.checksum,
            data: slice_packet(&self.data, self.packet_bytes, self.sent - 1),
        }))
    }
}

/// Maximum number of packets per file. Larger files use fewer, larger packets to save simulation
/// events.
const MAX_PACKETS: u64 = 65_536;
/// Number of packets of a file that would exceed `MAX_PACKETS`.
const LARGE_FILE_PACKETS: u64 = 1_024;

const _: () = assert!(LARGE_FILE_PACKETS <= MAX_PACKETS, "larger packets make fewer packets");

/// Returns the packet size and the number of packets (at least one) of a file.
fn packet_layout(bytes: u64, packet_bytes: u64) -> (u64, u32) {
    if bytes <= packet_bytes {
        return (packet_bytes, 1);
    }
    let packet_bytes = match bytes.div_ceil(packet_bytes) > MAX_PACKETS {
        true => bytes.div_ceil(LARGE_FILE_PACKETS),
        false => packet_bytes,
    };
    (packet_bytes, bytes.div_ceil(packet_bytes).max(1) as u32)
}

/// Returns the number of packets of a file; at least one.
pub fn packet_count(bytes: u64, packet_bytes: u64) -> u32 {
    packet_layout(bytes, packet_bytes).1
}

/// Returns one packet of a file. The real bytes come first; the rest has only a simulated size.
///
/// # Panics
/// If the file has no packet with this `number`.
pub fn slice_packet(data: &Payload, packet_bytes: u64, number: u32) -> Payload {
    let (packet_bytes, packets) = packet_layout(data.size(), packet_bytes);
    assert!(number < packets, "a packet is part of its file");
    if packets == 1 {
        return data.clone();
    }
    let len = data.bytes().len();
    let clamp = |offset: u64| offset.min(len as u64) as usize;
    let from = packet_bytes * u64::from(number);
    let to = (from + packet_bytes).min(data.size());
    // A file may have more real bytes than its simulated size.
    let end = if number + 1 == packets { len } else { clamp(to) };
    data.slice(clamp(from)..end).with_logical_size(to - from)
}

/// Returns the stores in order of preference for a file. The order is the same on every node,
/// because it is a hash of the file and the store (rendezvous hashing, Thaler and Ravishankar
/// 1998).
pub fn preferred_stores(id: FileId, stores: impl Iterator<Item = u16>) -> Vec<u16> {
    let (checkpoint, generation, attempt, task, number) = id.numbers();
    let first = (checkpoint as u64) << 32 | generation as u64;
    let second = (attempt as u64) << 32 | (task as u64) << 16 ^ number as u64;
    let mix = |mut word: u64| split_mix(&mut word);
    let weight = |store: &u16| mix(mix(first ^ mix(second)) ^ u64::from(*store));
    let mut stores: Vec<u16> = stores.collect();
    stores.cold_sort_by_key(weight);
    stores
}

#[cfg(test)]
mod tests;
