//! Timer tokens. From the top: a byte for the kind, a byte for the token of a service's client, 16
//! bits for a task, and 32 bits for a generation.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::message::service::ClientId;

/// Purpose of a timer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Token {
    /// Send the open batches.
    Flush(TaskId, Generation),
    /// Fetch records from the broker, or retry row lookups at the stores.
    Poll(TaskId, Generation),
    Alignment(TaskId, Generation),
    Heartbeat,
    /// Search again for the leading coordinator.
    FindLeader,
    /// Send the queued acks to the ackers.
    Acks(TaskId, Generation),
    /// Advance the message timeout of an executor's source tasks.
    Tick(TaskId, Generation),
    /// Commit a source's offsets, or the task's transaction.
    Commit(TaskId, Generation),
    BoltTick(TaskId, Generation),
    Reconnect(u16, Generation),
    ProcessingTime(TaskId, Generation),
    /// Resend requests that an object store throttled.
    Resend(Generation),
    /// Resend reads of other components' state.
    Reads(TaskId, Generation),
    /// A task has finished loading files into its state.
    Restored,
    /// The tasks of a deployment have initialized.
    Initialized(Generation),
    /// A timer of a service's client, with its own token.
    Client(TaskId, Generation, u8),
}

pub(crate) const fn flush(task: TaskId, generation: Generation) -> u64 {
    pack(1, task.0, generation)
}
pub(crate) const fn poll(task: TaskId, generation: Generation) -> u64 {
    pack(2, task.0, generation)
}
pub(crate) const HEARTBEAT: u64 = pack(3, 0, Generation(0));
pub(crate) const FIND_LEADER: u64 = pack(4, 0, Generation(0));
pub(crate) const fn reconnect(store: u16, generation: Generation) -> u64 {
    pack(5, store, generation)
}
pub(crate) const fn acks(task: TaskId, generation: Generation) -> u64 {
    pack(6, task.0, generation)
}
pub(crate) const fn tick(executor: TaskId, generation: Generation) -> u64 {
    pack(7, executor.0, generation)
}
pub(crate) const fn commit(task: TaskId, generation: Generation) -> u64 {
    pack(8, task.0, generation)
}
pub(crate) const fn alignment(task: TaskId, generation: Generation) -> u64 {
    pack(10, task.0, generation)
}

pub(crate) const fn processing_time(task: TaskId, generation: Generation) -> u64 {
    pack(11, task.0, generation)
}

pub(crate) const fn resend(generation: Generation) -> u64 {
    pack(13, 0, generation)
}

pub(crate) const fn reads(task: TaskId, generation: Generation) -> u64 {
    pack(14, task.0, generation)
}

pub(crate) const RESTORED: u64 = pack(15, 0, Generation(0));

pub(crate) const fn initialized(generation: Generation) -> u64 {
    pack(16, 0, generation)
}

pub(crate) const fn bolt_tick(task: TaskId, generation: Generation) -> u64 {
    pack(17, task.0, generation)
}

pub(crate) const fn client(id: ClientId, token: u8) -> u64 {
    pack(32, id.task.0, id.generation) | (token as u64) << 48
}

const fn pack(kind: u64, number: u16, generation: Generation) -> u64 {
    kind << 56 | (number as u64) << 32 | generation.0 as u64
}

pub(crate) fn unpack(token: u64) -> Token {
    let (number, generation) = ((token >> 32) as u16, Generation(token as u32));
    match token >> 56 {
        1 => Token::Flush(TaskId(number), generation),
        2 => Token::Poll(TaskId(number), generation),
        3 => Token::Heartbeat,
        4 => Token::FindLeader,
        5 => Token::Reconnect(number, generation),
        6 => Token::Acks(TaskId(number), generation),
        7 => Token::Tick(TaskId(number), generation),
        8 => Token::Commit(TaskId(number), generation),
        10 => Token::Alignment(TaskId(number), generation),
        11 => Token::ProcessingTime(TaskId(number), generation),
        13 => Token::Resend(generation),
        14 => Token::Reads(TaskId(number), generation),
        15 => Token::Restored,
        16 => Token::Initialized(generation),
        17 => Token::BoltTick(TaskId(number), generation),
        32 => Token::Client(TaskId(number), generation, (token >> 48) as u8),
        _ => unreachable!("no other token is made"),
    }
}
