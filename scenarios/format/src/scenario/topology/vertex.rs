//! Vertices: the components of a job that is described only by its rates, costs and state sizes.

use std::collections::BTreeMap;

use stormglass_api::topology::Delivery;
use stormglass_api::topology::calls::Calls;
use stormglass_sim::hash::fingerprint;
use stormglass_sim::settings::settings;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Between, Names, Size};

/// A component that takes time, emits records and holds state, but computes nothing. One without
/// inputs is a source: it reads the topic with its name, or else `input`.
#[settings]
#[derive(Clone, PartialEq, Debug)]
pub struct Vertex {
    /// Number of tasks.
    #[setting(default = 1, range = 1..=32_768)]
    pub tasks: u16,
    /// Maximum number of tasks that `advise` may recommend. If absent, `topology.max-parallelism`.
    #[setting(default, not_drawn = "only `advise` reads it")]
    pub max_tasks: Option<u16>,
    /// The vertices whose records it receives, each with the exchange: "forward", "rescale",
    /// "rebalance", "shuffle", "hash", "broadcast" or "global".
    #[setting(default)]
    pub inputs: BTreeMap<String, Exchange>,
    /// CPU time per record. The tasks of a machine share `cluster.cores`.
    #[setting(default = Span::ZERO, draw = "'1ms'")]
    pub cpu: Span,
    /// Duration of the external call made for each record, which uses no CPU. Each call draws its
    /// duration from a range such as "500ms..15s". If absent, there is no call.
    #[setting(default, draw = "'5ms'|'1ms..20ms'")]
    pub wait: Option<Between<Span>>,
    /// Mean of the range `wait`. Near its minimum, most calls are short and a few are long. If
    /// absent, all durations are equally likely.
    #[setting(default, draw = "'4ms'", when = "wait")]
    pub mean_wait: Option<Span>,
    /// Maximum number of asynchronous calls that a task has in flight. If absent, a call blocks
    /// its task.
    #[setting(default, draw = "1|4", when = "wait", range = 1..=1_000_000)]
    pub calls: Option<u32>,
    /// Whether a completed call still counts towards `calls` until all earlier ones have completed,
    /// as in Flink's `orderedWait` and by default in its lookup joins.
    #[setting(default = false, when = "wait")]
    pub ordered: bool,
    /// Mean size of the records that it receives. If absent, `flow.buffers.record-size`.
    #[setting(default, draw = "'10kB'", when = "state", range = Size(1)..=Size(1 << 30))]
    pub record_size: Option<Size>,
    /// Number of records that it emits for each one that it receives.
    #[setting(default = 1.0, draw = "0.5|1.5", range = 0.0..=1e9)]
    pub selectivity: f64,
    /// Number of records that it receives for each one that its inputs emit. It is below 1 for a
    /// vertex that reads a side output.
    #[setting(default = 1.0, draw = "0.5", when = "inputs", range = 0.0..=1e9)]
    pub intake: f64,
    /// With "hash": the records of the busiest task, as a multiple of the mean.
    #[setting(default = 1.0, range = 1.0..=32_768.0)]
    pub skew: f64,
    /// Size of the state of all tasks together. A source has none.
    #[setting(default = Size(0), range = Size(0)..=Size(1_000_000_000_000_000))]
    pub state: Size,
    /// Rate at which the state changes, for incremental checkpoints and changelogs. If absent, 100B
    /// per record.
    #[setting(default, draw = "'200B/s'", when = "state")]
    pub changes: Option<Bandwidth>,
    /// Time for which a snapshot blocks each task.
    #[setting(default = Span::ZERO, draw = "'5ms'")]
    pub snapshot_cpu: Span,
    /// Delivery mode of the sink NAME-sink that follows this vertex. If absent, the vertex has a
    /// "transactional" sink if no other vertex reads it, and otherwise none.
    #[setting(default, structural)]
    pub sink: Option<Delivery>,
    /// Number of equal parts into which the state is split, fixed so that it is the same in all
    /// deployments of the job.
    #[setting(skip)]
    pub state_parts: Option<u16>,
}

impl Vertex {
    /// Returns the calls of a simulated record that stands for `scale` real ones.
    ///
    /// Fewer calls are in flight, but at least one. Their duration is adjusted so that a task keeps
    /// its throughput, and varies like the mean of `scale` real calls.
    pub(crate) fn scaled_calls(&self, scale: f64) -> Option<Calls> {
        let Between { min, max } = self.wait?;
        let mean = self.mean_wait.unwrap_or((min + max).scale(1, 2));
        // The mean number of real calls in progress. In an ordered queue, completed calls also
        // occupy places.
        let real_calls = match self.calls.unwrap_or(1).max(1) {
            calls @ 2.. if self.ordered && min < mean && mean < max => {
                active_ordered_calls(Between { min, max }, mean, calls)
            }
            calls => calls.into(),
        };
        let calls = libm::round(real_calls / scale).max(1.0);
        let [min, mean, max] = [min, mean, max].map(|time| {
            let deviation = (time.0 as f64 - mean.0 as f64) / libm::sqrt(scale.max(1.0));
            let nanos = (mean.0 as f64 + deviation) * scale * calls / real_calls;
            Span::nanos(nanos as u64).min(Span::hours(24))
        });
        let in_flight = self.calls.map(|_| calls as u32);
        Some(Calls { time: Between { min, max }, mean, in_flight })
    }
}

/// Returns the mean number of unfinished calls in a full ordered queue (`OrderedStreamElementQueue`
/// in Flink 1.20). No closed formula is known, so this simulates the queue over a fixed sample of
/// the engine's distribution.
fn active_ordered_calls(Between { min, max }: Between<Span>, mean: Span, capacity: u32) -> f64 {
    const SAMPLES: usize = 20_000;
    let exponent = (max - mean).as_secs_f64() / (mean - min).as_secs_f64();
    // In a longer queue, the share of active calls hardly changes.
    let places = capacity.min(1_000) as usize;
    let (mut free_at, mut last_end, mut total) = (vec![0.0; places], 0.0_f64, 0.0);
    // Each call starts when its place in the queue is free, and frees it once it and all earlier
    // calls have ended.
    for call in 0..SAMPLES {
        let uniform = fingerprint(&(call as u64).to_le_bytes()) as f64 / u64::MAX as f64;
        let time = min.as_secs_f64() + (max - min).as_secs_f64() * libm::pow(uniform, exponent);
        last_end = last_end.max(free_at[call % places] + time);
        free_at[call % places] = last_end;
        total += time;
    }
    (total / last_end * f64::from(capacity) / places as f64).max(1.0)
}

/// How records are distributed over the tasks of a vertex. The names follow the `StreamPartitioner`
/// subclasses of Flink 1.20.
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
