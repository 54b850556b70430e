//! Input of the broker's console: an operator's request, or injected damage to its index.

use stormglass_sim::time::Span;

use crate::model::codec::Encode;

/// A console request with a number that identifies it in observations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct ConsoleMessage {
    pub number: u32,
    pub request: ConsoleRequest,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub enum ConsoleRequest {
    /// Drops all but the newest records of each partition (Kafka's `DeleteRecords`). The new log
    /// start offset is not durable at once, so a restarted broker may have the records again (Kafka
    /// writes it every 60 s, `log.flush.start.offset.checkpoint.interval.ms`).
    Trim {
        /// Number of records to keep per partition.
        keep: u32,
    },
    /// Simulates a damaged index: fetch replies start before the requested offset.
    Rewind {
        /// Number of records by which replies start too early.
        records: u32,
        /// Duration of the fault. A restart of the broker also ends it.
        duration: Span,
    },
}
