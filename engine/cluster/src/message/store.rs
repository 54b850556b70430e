//! Writes, reads and copies of files in the durable store.

use alloc::vec::Vec;
use stormglass_api::codec::Encode;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_sim::node::NodeId;
use stormglass_sim::payload::Payload;

use crate::model::files::{FileId, FileReadError, FileRef};

/// A request for a file of the durable store.
#[derive(Debug, Encode)]
pub struct Get {
    pub id: FileId,
    /// Expected checksum of the file.
    pub checksum: u64,
    pub task: TaskId,
    pub generation: Generation,
}

#[derive(Debug, Encode)]
pub struct GetDone {
    pub task: TaskId,
    /// Generation of the requesting task.
    pub generation: Generation,
    pub id: FileId,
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
    pub packets: u32,
    /// Checksum of the whole file.
    pub checksum: u64,
    pub data: Payload,
}

/// A test of a chain of stores and of the links between them.
#[derive(Clone, Debug, Encode)]
pub struct StorePing {
    /// Indices of the stores.
    pub route: Vec<u16>,
    /// Processes that the ping has yet to visit, last first.
    pub hops: Vec<NodeId>,
}

/// Orders a store to copy one of its files to another store, or to verify that store's copy.
#[derive(Debug, Encode)]
pub struct CopyRequest {
    pub file: FileRef,
    /// Index of the target store.
    pub to: u16,
    /// Generation in which the coordinator ordered the copy.
    pub generation: Generation,
    /// Unique number for the pipeline of this copy.
    pub pipeline: u32,
}

#[derive(Clone, Copy, Debug, Encode)]
pub struct PacketNumber {
    /// From 0.
    pub index: u32,
    pub count: u32,
}
