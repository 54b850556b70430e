//! Input of the console of a broker or database: an operator's request, or injected damage.

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::time::Span;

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
    /// Has the connector of a database lose changes.
    LoseChanges(CaptureFault),
    /// Ends the topic that another job reads: its readers get no later records.
    Seal,
}

/// A crash of a connector that captures changes, at a point where it loses changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum CaptureFault {
    /// The connector crashes without saved offsets, and takes another snapshot after `down`.
    RepeatSnapshot { down: Span },
    /// The connector saves its offsets after the delete of a key change, and crashes.
    CutKeyChange,
    /// The connector confirms changes to its slot for `age`, and then returns to a backup of its
    /// offsets and its output.
    RestoreOffsets { age: Span },
}
