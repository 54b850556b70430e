//! Settings of the Cassandra service.

use stormglass_sim::settings::POSITIVE;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use super::quorum::Consistency;

/// Source of the timestamps of writes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a source of timestamps", plural = "sources of timestamps")]
pub enum TimestampSource {
    /// The sequence number of the write: a later generation wins, and within a generation the later
    /// write wins. No clock is involved.
    Number,
    /// The clock of the writing worker, as in Cassandra's drivers. If that clock is behind, a write
    /// can lose against an earlier one.
    Clock,
}

/// The distributed table. Names and rules are Cassandra's.
#[settings]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TableSettings {
    /// Number of replicas that must acknowledge a write: "one", "quorum", "local-quorum" (in the
    /// zone of the node that receives the request) or "all".
    #[setting(default = Consistency::Quorum)]
    pub write: Consistency,
    /// Number of replicas that must answer a look-up: "one", "quorum", "local-quorum" or "all".
    #[setting(default = Consistency::Quorum)]
    pub read: Consistency,
    /// Source of the timestamps for last-write-wins: the "number" of the write or the "clock" of
    /// the worker.
    #[setting(default = TimestampSource::Number)]
    #[setting(when = "recovery=acking|stateful-bolts|replay")]
    pub timestamps: TimestampSource,
    /// Time after which rows expire, in whole seconds. If absent, rows never expire.
    #[setting(default, draw = "'2s'|'1h'", range = Span::secs(1)..)]
    pub time_to_live: Option<Span>,
    /// Request timeout. Without enough replies by then, a worker retries at another node, and a
    /// hint is stored for each replica that has not replied.
    #[setting(default = Span::millis(500), draw = "'300ms'|'2s'", range = POSITIVE)]
    pub timeout: Span,
    /// Time between two repairs. In a repair, a node compares its rows with those of the next node
    /// in turn and copies the rows that it lacks.
    #[setting(default = Span::millis(500), draw = "'300ms'|'2s'", range = POSITIVE)]
    pub repair_interval: Span,
}

/// Maximum number of nodes. Every node stores all rows and receives every request.
pub const MAX_NODES: u16 = 15;
