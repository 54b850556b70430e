//! Settings of a table on several machines.

use stormglass_sim::time::Span;

use super::quorum::Consistency;

stormglass_sim::names! {
    /// Where the timestamps of writes come from.
    TimestampSource, "a source of timestamps", "sources of timestamps":
    /// From the number of the write: a write of a later generation wins, and of one generation the
    /// later one. No clock has a part in it.
    Number = "number",
    /// From the clock of the worker that writes, as Cassandra's drivers do. A write of a worker
    /// whose clock is behind can lose against an earlier one.
    Clock = "clock",
}

stormglass_sim::settings! {
    /// The distributed table. Names and rules are Cassandra's.
    #[derive(Copy, Eq)]
    pub struct TableSettings {
        /// Number of replicas that must have a write before it counts: "one", "quorum",
        /// "local-quorum" (in the zone of the node that is asked) or "all".
        pub write: Consistency = Consistency::Quorum,
        /// Number of replicas that are read in a look-up, likewise.
        pub read: Consistency = Consistency::Quorum,
        /// Where timestamps come from, by which the last write wins: from the "number" of the
        /// write, or from the "clock" of the worker.
        pub timestamps: TimestampSource = TimestampSource::Number,
        /// Rows expire after this time, in whole seconds. If absent, they last.
        pub time_to_live: Option<Span> = None,
        /// After this time without enough answers a worker repeats its request at another node, and
        /// replicas that have not answered get a hint.
        pub timeout: Span = Span::millis(500),
        /// Each node compares its rows with those of another one after this time, in turns, and
        /// takes over what it lacks.
        pub repair_interval: Span = Span::millis(500),
    }
}
