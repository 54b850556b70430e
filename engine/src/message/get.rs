//! Reading a file from a store.

use stormglass_sim::payload::Payload;

use crate::model::codec::Encode;
use crate::model::files::{FileId, Flaw};
use crate::model::ids::{Generation, TaskId};

/// A request for a file of the durable store.
#[derive(Debug, Encode)]
pub struct Get {
    /// Its name.
    pub id: FileId,
    /// Its checksum.
    pub print: u64,
    /// The task that asks.
    pub task: TaskId,
    /// The generation that asks.
    pub generation: Generation,
}

/// A store's answer to a [`Get`].
#[derive(Debug, Encode)]
pub struct GetDone {
    /// The task.
    pub task: TaskId,
    /// The generation that asked.
    pub generation: Generation,
    /// Which file.
    pub id: FileId,
    /// The number of the packet, from 0, and the number of packets.
    pub packet: (u32, u32),
    /// The packet, or why there is none.
    pub data: Result<Payload, Flaw>,
}
