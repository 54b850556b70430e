//! Encoding of a worker's timer tokens. From the most significant bit: 8 bits for the kind, 8 bits
//! for a service client's own token, 16 bits for a task, and 32 bits for a generation.

use stormglass_api::ids::{Generation, TaskId};
use stormglass_sim::node::Lane;

/// Purpose of a task's timer, with its kind in the token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TaskTimer {
    /// Send the open batches.
    Flush = 1,
    /// Fetch records from the broker, or retry row lookups at the stores.
    Poll = 2,
    /// Send the queued acks to the ackers.
    Acks = 6,
    /// Advance the message timeout of an executor's source tasks.
    Tick = 7,
    /// Commit a source's offsets, or the task's transaction.
    Commit = 8,
    /// The thread has processed the records of its last poll of the consumer group.
    GroupPoll = 29,
    /// Look for the new leader of the task's topics.
    Resubscribe = 30,
    /// The alignment of a checkpoint's barriers has timed out.
    Alignment = 10,
    ProcessingTime = 11,
    /// Resend reads of other components' state.
    Reads = 14,
    /// A bolt's periodic tick is due.
    BoltTick = 17,
    /// The asynchronous calls of a batch have ended.
    Calls = 20,
}

/// Purpose of any timer of a worker.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Token {
    Task(TaskTimer, TaskId, Generation),
    Heartbeat,
    /// Search again for the leading coordinator.
    FindLeader,
    /// The leader may have been silent for the heartbeat timeout.
    LeaderTimeout,
    /// Reconnect to the store with this index.
    Reconnect(u16, Generation),
    /// Resend requests that an object store throttled.
    Resend(Generation),
    /// Load a task's share of a savepoint, for this number of milliseconds.
    Load(Lane, u32),
    /// A task has finished loading its state, or downloading a savepoint.
    Restored,
    /// The tasks of a deployment have initialized.
    Initialized(Generation),
    /// Report the sources that have read all their input.
    EndOfInput,
    /// A timer of a service's client, with its own token.
    Client(TaskId, Generation, u8),
}

impl Token {
    #[inline]
    pub(crate) fn pack(self) -> u64 {
        let pack = |kind: u64, number: u16, generation: Generation| {
            kind << 56 | u64::from(number) << 32 | u64::from(generation.0)
        };
        match self {
            Token::Task(timer, task, generation) => pack(timer as u64, task.0, generation),
            Token::Heartbeat => pack(3, 0, Generation(0)),
            Token::FindLeader => pack(4, 0, Generation(0)),
            Token::LeaderTimeout => pack(9, 0, Generation(0)),
            Token::Reconnect(store, generation) => pack(5, store, generation),
            Token::Resend(generation) => pack(13, 0, generation),
            Token::Load(lane, millis) => pack(25, lane.0, Generation(millis)),
            Token::Restored => pack(15, 0, Generation(0)),
            Token::Initialized(generation) => pack(16, 0, generation),
            Token::EndOfInput => pack(24, 0, Generation(0)),
            Token::Client(task, generation, client_token) => {
                pack(32, task.0, generation) | u64::from(client_token) << 48
            }
        }
    }

    pub(crate) fn unpack(token: u64) -> Token {
        use TaskTimer::*;
        let (number, generation) = ((token >> 32) as u16, Generation(token as u32));
        match token >> 56 {
            3 => Token::Heartbeat,
            4 => Token::FindLeader,
            5 => Token::Reconnect(number, generation),
            9 => Token::LeaderTimeout,
            13 => Token::Resend(generation),
            15 => Token::Restored,
            16 => Token::Initialized(generation),
            24 => Token::EndOfInput,
            25 => Token::Load(Lane(number), token as u32),
            32 => Token::Client(TaskId(number), generation, (token >> 48) as u8),
            kind => {
                let timers = [
                    Flush,
                    Poll,
                    Acks,
                    Tick,
                    Commit,
                    GroupPoll,
                    Resubscribe,
                    Alignment,
                    ProcessingTime,
                    Reads,
                    BoltTick,
                    Calls,
                ];
                let timer = timers.into_iter().find(|timer| *timer as u64 == kind);
                Token::Task(timer.expect("no other token is made"), TaskId(number), generation)
            }
        }
    }
}
