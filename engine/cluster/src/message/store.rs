//! Messages that write, read and copy files in the durable checkpoint store.
//!
//! The store consists of several processes, each also called a store. A file is written in packets
//! through a *pipeline*: a chain of stores, each of which forwards the packets to the next. A
//! *generation* is one numbered assignment of tasks to workers; every restart begins a higher one.

use alloc::vec::Vec;
use stormglass_api::codec::Encode;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_sim::node::NodeId;
use stormglass_sim::payload::Payload;

use crate::model::files::{FileId, FileReadError, FileRef};

/// A request for a file of the durable store.
#[derive(Debug, Encode)]
pub struct Get {
    /// The file to read.
    pub id: FileId,
    /// Expected checksum of the file.
    pub checksum: u64,
    /// The requesting task.
    pub task: TaskId,
    /// Generation of the requesting task.
    pub generation: Generation,
}

/// A store's reply to a [`Get`]: one packet of the file, or an error.
#[derive(Debug, Encode)]
pub struct GetDone {
    /// The requesting task.
    pub task: TaskId,
    /// Generation of the requesting task.
    pub generation: Generation,
    /// The file that is being read.
    pub id: FileId,
    /// Position of this packet in the file.
    pub packet: PacketNumber,
    /// Contents of the packet, or the read error.
    pub data: Result<Payload, FileReadError>,
}

/// A packet of a file for the durable store.
#[derive(Debug, Encode)]
pub struct PutPacket {
    /// Identifier of the file, which includes its writer.
    pub id: FileId,
    /// Generation of the writing task, or of the coordinator that ordered a copy.
    pub generation: Generation,
    /// Number of the pipeline, which increases with each attempt to write the file.
    pub pipeline: u32,
    /// Indices of the remaining stores in the pipeline.
    pub downstream: Vec<u16>,
    /// Index of this packet, starting at 0.
    pub packet: u32,
    /// Total number of packets of the file.
    pub packets: u32,
    /// Checksum of the whole file.
    pub checksum: u64,
    /// Contents of this packet.
    pub data: Payload,
}

/// A liveness probe for a chain of stores and the links between them.
#[derive(Clone, Debug, Encode)]
pub struct StorePing {
    /// Indices of the stores.
    pub route: Vec<u16>,
    /// Processes that the ping has yet to visit, in reverse order.
    pub hops: Vec<NodeId>,
}

/// Orders a store to copy one of its files to another store, or to verify that store's copy.
#[derive(Debug, Encode)]
pub struct CopyRequest {
    /// The file to copy, with its expected checksum.
    pub file: FileRef,
    /// Index of the target store.
    pub to: u16,
    /// Generation in which the coordinator ordered the copy.
    pub generation: Generation,
    /// Unique number for the pipeline of this copy.
    pub pipeline: u32,
}

/// Position of a packet among the packets of a file.
#[derive(Clone, Copy, Debug, Encode)]
pub struct PacketNumber {
    /// Index of the packet, from 0.
    pub index: u32,
    /// Total number of packets.
    pub count: u32,
}
