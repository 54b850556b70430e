//! Reading a file from a store.

use stormglass_api::codec::Encode;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_sim::payload::Payload;

use crate::model::files::{FileId, FileReadError};

/// A request for a file of the durable store.
#[derive(Debug, Encode)]
pub struct Get {
    pub id: FileId,
    /// Expected checksum of the file.
    pub checksum: u64,
    pub task: TaskId,
    pub generation: Generation,
}

/// A store's answer to a [`Get`].
#[derive(Debug, Encode)]
pub struct GetDone {
    pub task: TaskId,
    /// Generation of the requesting task.
    pub generation: Generation,
    pub id: FileId,
    /// The number of the packet, from 0, and the number of packets.
    pub packet: (u32, u32),
    /// Contents of the packet, or the read error.
    pub data: Result<Payload, FileReadError>,
}
