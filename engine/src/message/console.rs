//! What comes over the broker's console: an operator's request, or damage to its index.

use stormglass_sim::time::Span;

use crate::model::codec::Encode;

/// A request with a number, by which whoever made it knows what became of it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct Console {
    /// The number.
    pub number: u32,
    /// What is asked for.
    pub request: ConsoleRequest,
}

/// What is asked of the broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub enum ConsoleRequest {
    /// To drop all but the newest records of each partition (Kafka's `DeleteRecords`). Where the
    /// log starts is not durable at once: a broker that is started again may have them again
    /// (Kafka writes it every 60 s, `log.flush.start.offset.checkpoint.interval.ms`).
    Trim {
        /// How many are kept of each.
        keep: u32,
    },
    /// To take offsets for older ones, as with an index that is damaged: answers to fetches begin
    /// so many records too early.
    Rewind {
        /// How many.
        records: u32,
        /// For how long, or until it is started again.
        lasting: Span,
    },
}
