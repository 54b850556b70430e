//! Transport properties of messages: wire size, receiving thread, and digest.
//!
//! A *lane* is a thread of the receiving process. Lane 0 is the main thread. The numbers in the
//! sizes are estimates in bytes.

use stormglass_api::codec::{Encode, Sink};
use stormglass_api::ids::{Addressee, Generation, Partition, TaskId};
use stormglass_api::value::Value;
use stormglass_sim::hash::Mixer;
use stormglass_sim::node::{self, Lane};
use stormglass_sim::payload::Payload;

use super::acking::Offsets;
use super::fetch::Fetch;
use super::files::FileBlocks;
use super::service::MessageBody;
use super::{Message, Records, not_to};

/// Header bytes of every message (Ethernet, IP, TCP and the engine's own).
const HEADER: u64 = 66;

impl Records {
    /// Size of the records in bytes.
    pub fn size(&self) -> u64 {
        let size = |&(p, from, to): &(Partition, u64, u64)| {
            self.log.partitions[usize::from(p.0)].size(from, to)
        };
        self.ranges.iter().map(size).sum()
    }
}

impl MessageBody for Fetch {
    fn size(&self) -> u64 {
        16 + 10 * self.from.len() as u64
    }
}

impl MessageBody for Records {
    fn size(&self) -> u64 {
        16 + 18 * self.ranges.len() as u64 + Records::size(self)
    }
}

impl MessageBody for Offsets {
    fn size(&self) -> u64 {
        16 + 10 * self.positions.len() as u64
    }
}

impl MessageBody for FileBlocks {
    fn size(&self) -> u64 {
        16 + 60 * self.blocks.len() as u64
    }
}

impl Message {
    /// Returns the target tasks and their generation, for messages that task recovery handles.
    pub fn addressee(&self) -> Option<(Addressee, Generation)> {
        let (task, generation) = match self {
            Message::Trigger { generation, to, .. }
            | Message::CommitBatch { generation, to, .. }
            | Message::AbortCheckpoint { generation, to, .. } => return Some((*to, *generation)),
            Message::Complete { permit, to } => return Some((*to, permit.generation())),
            Message::Step(step) => return Some((step.to, step.generation)),
            Message::Acks(acks) => (acks.to, acks.generation),
            Message::Offsets(offsets) => (offsets.task, offsets.generation),
            not_to!(participation) => return None,
        };
        Some((Addressee::Task(task), generation))
    }

    /// Returns a copy of the message that is addressed to `task` on thread `on_lane`.
    pub fn for_task(&self, task: TaskId, on_lane: Lane) -> Message {
        let mut message = self.clone();
        match &mut message {
            Message::Trigger { to, .. }
            | Message::CommitBatch { to, .. }
            | Message::AbortCheckpoint { to, .. }
            | Message::Complete { to, .. } => *to = Addressee::Task(task),
            Message::Step(step) => (step.to, step.lane) = (Addressee::Task(task), on_lane),
            _ => {}
        }
        message
    }
}

impl node::Message for Message {
    /// Estimates the size: bytes for the fixed fields, plus bytes for each element of a list.
    fn wire_size(&self) -> u64 {
        HEADER
            + match self {
                Message::Load(load) => 24 + 18 * load.tasks.len() as u64,
                Message::Raft(message) => message.wire_size(),
                Message::Deploy(deployment) => 16 + 8 * deployment.assignment.tasks.len() as u64,
                Message::Data(data) => 24 + data.batch.size() + 12 * data.credits.len() as u64,
                Message::Credit(credits) => 12 * credits.len() as u64,
                Message::Records(records) => MessageBody::size(&**records),
                Message::Placement { assignment, .. } => {
                    8 + assignment
                        .as_ref()
                        .map_or(0, |assignment| 12 + 8 * assignment.tasks.len() as u64)
                }
                Message::Query(query) => query.wire_size(),
                Message::QueryReply { row, .. } => {
                    12 + row.iter().flat_map(|row| row.iter()).map(Value::size).sum::<u64>()
                }
                Message::Acks(acks) => 16 + 20 * acks.acks.len() as u64,
                Message::Offsets(offsets) => offsets.size(),
                Message::Frame { bytes, .. } => bytes.size(),
                Message::SlowDown(_) => 40,
                Message::Service(envelope) => envelope.size(),
                Message::Put(put) => 48 + 2 * put.downstream.len() as u64 + put.data.size(),
                Message::Inventory { files, .. } => 8 + 20 * files.len() as u64,
                Message::Acknowledge { part, .. } => 24 + part.wire_size(),
                Message::Discard(discard) => 16 + 20 * discard.keep.len() as u64,
                Message::Lookup(lookup) => lookup.wire_size(),
                Message::LookupReply(reply) => reply.wire_size(),
                Message::GetDone(got) => 24 + got.data.as_ref().map_or(0, Payload::size),
                _ => 24,
            }
    }

    /// Returns the thread that handles the message. A store's reply to a write goes to the main
    /// thread, so that a snapshot is uploaded and acknowledged while the task keeps working
    /// (Flink's asynchronous snapshot phase).
    fn lane(&self) -> Lane {
        Lane(match self {
            Message::Data(data) => data.lane.0,
            Message::Frame { lane, .. } => lane.0,
            Message::Records(records) => records.lane.0,
            Message::Step(step) => step.lane.0,
            Message::Service(envelope) => envelope.lane.0,
            Message::Acks(acks) => acks.lane.0,
            Message::Offsets(offsets) => offsets.lane.0,
            Message::GetDone(got) => got.task.0,
            Message::Resume { task, .. } | Message::Wake { task, .. } => task.0,
            other => match other.addressee() {
                Some((Addressee::Task(task), _)) => task.0,
                Some((Addressee::AllTasks, _)) | None => 0,
            },
        })
    }

    fn digest(&self, into: &mut Mixer) {
        Encode::digest(self, into);
    }

    fn corrupt(&self, bit: u64) -> Option<Self> {
        let Message::Frame { lane, bytes } = self else { return None };
        let mut bytes = bytes.bytes().to_vec();
        let bit = bit % (8 * bytes.len() as u64);
        bytes[bit as usize / 8] ^= 1 << (bit % 8);
        Some(Message::Frame { lane: *lane, bytes: Payload::new(bytes) })
    }

    fn truncate(&self, by: u64) -> Option<Self> {
        let Message::Frame { lane, bytes } = self else { return None };
        let remaining = bytes.bytes().len() as u64 - 1 - by % bytes.bytes().len() as u64;
        Some(Message::Frame { lane: *lane, bytes: bytes.slice(0..remaining as usize) })
    }
}

/// Leaves out the texts of the records. The digest covers their effects in state and outputs.
impl Encode for Records {
    fn put(&self, to: &mut impl Sink) {
        (self.task, self.generation).put(to);
        for &(partition, from, until) in &self.ranges {
            (partition, from, until).put(to);
            let log = &self.log.partitions[usize::from(partition.0)];
            to.number(log.size(from, until), 8);
        }
        self.trimmed.put(to);
    }
}
