//! The credit window: the number of tuples that may be in flight on a channel.
//!
//! It is `flow.credits`, or the number that fits into `flow.buffers`. With buffer debloating
//! (FLIP-183, `BufferDebloater` of Flink 1.20) it is the throughput times the target time. Flink's
//! receiver measures the throughput and announces a buffer size; here the sender measures the
//! credit that returns.

use stormglass_api::topology::Component;
use stormglass_cluster::cluster::FlowSettings;
use stormglass_sim::time::{Instant, Span};

use crate::task::links::Env;

/// Flink's `taskmanager.memory.min-segment-size`.
const MIN_BUFFER_BYTES: u64 = 256;
/// Flink's `taskmanager.memory.starting-segment-size`.
const FIRST_BUFFER_BYTES: u64 = 1_024;
/// Time constant of the moving average of the throughput. Flink's has 20 samples of 200 ms.
const AVERAGE_SECONDS: f64 = 2.0;
/// With a smaller window, a receiver would wait after each tuple.
const MIN_TUPLES: u32 = 2;

#[derive(Clone, Debug, Default)]
pub(super) struct CreditWindow {
    pub(super) tuples: u32,
    debloater: Option<Debloater>,
}

#[derive(Clone, Debug)]
struct Debloater {
    target: Span,
    min_tuples: u32,
    max_tuples: u32,
    /// Tuples per second.
    throughput: f64,
    measured_at: Instant,
}

impl CreditWindow {
    /// Creates the window for one of the `outputs` channels from a task of component `from` to the
    /// tasks of component `to`.
    pub(super) fn new(
        from: &Component,
        to: &Component,
        outputs: usize,
        flow: &FlowSettings,
        now: Instant,
    ) -> Self {
        let Some(buffers) = &flow.buffers else {
            return CreditWindow { tuples: flow.credits, debloater: None };
        };
        // The number of channels from `from` that end at each task of `to`.
        let inputs = outputs * usize::from(from.parallelism) / usize::from(to.parallelism);
        let tuples_per_byte = buffers.count(outputs, inputs) / buffers.tuple_bytes(to) as f64;
        let [min_tuples, first, max_tuples] = [MIN_BUFFER_BYTES, FIRST_BUFFER_BYTES, u64::MAX]
            .map(|bytes| bytes.min(buffers.size.0) as f64 * tuples_per_byte)
            .map(|tuples| (tuples as u32).max(MIN_TUPLES));
        let debloater = buffers.debloat.then_some(Debloater {
            target: buffers.debloat_target,
            min_tuples,
            max_tuples,
            throughput: 0.0,
            measured_at: now,
        });
        CreditWindow { tuples: if buffers.debloat { first } else { max_tuples }, debloater }
    }

    /// Handles returned credit. Returns the number of tuples by which the window has grown.
    pub(super) fn on_credit(&mut self, tuples: u32, env: &Env) -> i64 {
        let Some(debloater) = &mut self.debloater else { return 0 };
        let now = env.cx.now();
        let elapsed = now.since(core::mem::replace(&mut debloater.measured_at, now));
        debloater.throughput = (debloater.throughput * AVERAGE_SECONDS + f64::from(tuples))
            / (AVERAGE_SECONDS + elapsed.as_secs_f64());
        let wanted = libm::ceil(debloater.throughput * debloater.target.as_secs_f64()) as u32;
        let before = self.tuples;
        self.tuples = wanted.clamp(debloater.min_tuples, debloater.max_tuples);
        i64::from(self.tuples) - i64::from(before)
    }

    /// Returns the approximate number of tuples in one buffer.
    pub(super) fn buffer_tuples(&self) -> usize {
        self.tuples.div_ceil(8) as usize
    }
}
