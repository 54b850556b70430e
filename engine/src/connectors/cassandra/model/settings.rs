//! Settings of a table on several machines.

use stormglass_sim::settings::Settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::Names;

use super::quorum::Consistency;

/// Where the timestamps of writes come from.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a source of timestamps", plural = "sources of timestamps")]
pub enum TimestampSource {
    /// From the number of the write: a write of a later generation wins, and of one generation the
    /// later one. No clock has a part in it.
    Number,
    /// From the clock of the worker that writes, as Cassandra's drivers do. A write of a worker
    /// whose clock is behind can lose against an earlier one.
    Clock,
}

/// The distributed table. Names and rules are Cassandra's.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Settings)]
pub struct TableSettings {
    /// Number of replicas that must have a write before it counts: "one", "quorum",
    /// "local-quorum" (in the zone of the node that is asked) or "all".
    #[setting(default = Consistency::Quorum)]
    pub write: Consistency,
    /// Number of replicas that are read in a look-up, likewise.
    #[setting(default = Consistency::Quorum)]
    pub read: Consistency,
    /// Where timestamps come from, by which the last write wins: from the "number" of the
    /// write, or from the "clock" of the worker.
    #[setting(default = TimestampSource::Number)]
    pub timestamps: TimestampSource,
    /// Rows expire after this time, in whole seconds. If absent, they last.
    #[setting(default)]
    pub time_to_live: Option<Span>,
    /// After this time without enough answers a worker repeats its request at another node, and
    /// replicas that have not answered get a hint.
    #[setting(default = Span::millis(500))]
    pub timeout: Span,
    /// Each node compares its rows with those of another one after this time, in turns, and
    /// takes over what it lacks.
    #[setting(default = Span::millis(500))]
    pub repair_interval: Span,
}
