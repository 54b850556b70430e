//! Settings of a table on several machines.

use alloc::format;
use alloc::string::String;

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
    #[setting(default, draw = "'2s'|'1h'")]
    pub time_to_live: Option<Span>,
    /// Request timeout. Without enough replies by then, a worker retries at another node, and a
    /// hint is stored for each replica that has not replied.
    #[setting(default = Span::millis(500), draw = "'300ms'|'2s'")]
    pub timeout: Span,
    /// Time between two repairs. In a repair, a node compares its rows with those of the next node
    /// in turn and copies the rows that it lacks.
    #[setting(default = Span::millis(500), draw = "'300ms'|'2s'")]
    pub repair_interval: Span,
}

/// Maximum number of nodes. Every node stores all rows and receives every request.
const MAX_NODES: u16 = 15;

impl TableSettings {
    /// Validates the settings of a table with this number of nodes.
    ///
    /// # Errors
    /// The key, the broken rule and the remedy.
    pub fn validate(&self, nodes: u16) -> Result<(), (&'static str, String, String)> {
        let spans = [("timeout", self.timeout), ("repair-interval", self.repair_interval)];
        if nodes > MAX_NODES {
            let remedy = format!("write at most {MAX_NODES}");
            Err(("nodes", format!("{nodes} nodes are too many"), remedy))
        } else if let Some((key, _)) = spans.into_iter().find(|(_, span)| span.is_zero()) {
            let remedy = "write a duration such as \"500ms\"".into();
            Err((key, format!("`{key}` must be greater than 0"), remedy))
        } else if self.time_to_live.is_some_and(|lasts| lasts < Span::secs(1)) {
            let remedy = "write at least 1s, or remove it".into();
            Err(("time-to-live", "rows expire after whole seconds".into(), remedy))
        } else {
            Ok(())
        }
    }
}
