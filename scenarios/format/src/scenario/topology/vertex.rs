//! A job without code: vertices that are described by their costs.

use std::collections::BTreeMap;

use stormglass_api::topology::Delivery;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Names, Size};

/// A component that takes time, emits records and holds state, but computes nothing. One without
/// inputs is a source: it reads the topic with its name, or else `input`.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct Vertex {
    /// Number of tasks.
    #[setting(default = 1)]
    pub tasks: u16,
    /// Highest number of tasks that can be advised. If absent, `topology.max-parallelism`.
    #[setting(default, not_drawn = "only `advise` reads it")]
    pub max_tasks: Option<u16>,
    /// The vertices whose records it receives, each with the exchange: "forward", "rescale",
    /// "rebalance", "shuffle", "hash", "broadcast" or "global".
    #[setting(default)]
    pub inputs: BTreeMap<String, Exchange>,
    /// Time for which a task is busy with one record.
    #[setting(default = Span::ZERO, draw = "'1ms'")]
    pub cpu: Span,
    /// Number of records that it emits for each one that it receives.
    #[setting(default = 1.0, draw = "0.5|1.5")]
    pub selectivity: f64,
    /// Number of records that it receives for each one that its inputs emit. It is below 1 behind
    /// a side output.
    #[setting(default = 1.0, draw = "0.5", when = "inputs")]
    pub intake: f64,
    /// With "hash": the records of the busiest task, as a multiple of the mean.
    #[setting(default = 1.0)]
    pub skew: f64,
    /// Size of the state of all tasks together. A source has none.
    #[setting(default = Size(0))]
    pub state: Size,
    /// Rate at which the state changes, for incremental checkpoints. If absent, 100B per record.
    #[setting(default, draw = "'200B/s'", when = "state")]
    pub changes: Option<Bandwidth>,
    /// Time for which a snapshot blocks each task.
    #[setting(default = Span::ZERO, draw = "'5ms'")]
    pub snapshot_cpu: Span,
    /// Delivery mode of the sink NAME-sink behind this vertex. If absent, only a vertex that no
    /// other reads has a sink, and that is "transactional".
    #[setting(default, structural)]
    pub sink: Option<Delivery>,
}

/// Distribution of records over the tasks of a vertex, with Flink's names.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Names)]
#[names(what = "an exchange", plural = "exchanges")]
pub enum Exchange {
    /// To the task with the same index.
    Forward,
    /// Round robin over the sender's share of the tasks.
    Rescale,
    /// Round robin over all tasks.
    Rebalance,
    /// To a random task.
    Shuffle,
    /// By key.
    Hash,
    /// To every task.
    Broadcast,
    /// To the first task.
    Global,
}
