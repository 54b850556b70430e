//! Administrative requests and injected faults for a broker or database, sent through its console.

use stormglass_api::codec::{Decode, Encode};
use stormglass_sim::time::Span;

/// A console request with a number that identifies it in observations.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub struct ConsoleMessage {
    /// Identifies the request in the observations that it causes.
    pub number: u32,
    /// What the broker or database must do.
    pub request: ConsoleRequest,
}

/// An administrative operation or an injected fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode)]
pub enum ConsoleRequest {
    /// Drops all but the newest records of each partition (Kafka's `DeleteRecords`). The new log
    /// start offset is not durable at once, so a restarted broker may have the records again (Kafka
    /// writes it every 60 s, `log.flush.start.offset.checkpoint.interval.ms`).
    Trim {
        /// Number of records to keep per partition.
        keep: u32,
    },
    /// Simulates a corrupt index: fetch replies start before the requested offset.
    Rewind {
        /// Number of records by which replies start too early.
        records: u32,
        /// Duration of the fault. A restart of the broker also ends it.
        duration: Span,
    },
    /// Makes a database's change data capture (CDC) connector lose changes.
    LoseChanges(CaptureFault),
    /// Ends the topic that another job reads: its readers get no later records.
    Seal,
}

/// A crash of a change data capture (CDC) connector at a point where it loses changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Encode, Decode)]
pub enum CaptureFault {
    /// The connector crashes without saved offsets, and takes another snapshot after `down`.
    RepeatSnapshot {
        /// Time for which the connector is down.
        down: Span,
    },
    /// The connector saves its offsets between the delete and the insert of a primary key change,
    /// and crashes.
    CutKeyChange,
    /// The connector confirms changes to its replication slot for `age`, and is then restored from
    /// a backup of its offsets and its output.
    RestoreOffsets {
        /// Age of the backup when it is restored.
        age: Span,
    },
}
