//! Time series of a run. Buckets widen as the run gets longer, which bounds their number.

use stormglass_sim::time::{Instant, Span};

use super::histogram::Histogram;
use crate::outcome::recording::{Bucket, TimeSeries};

pub(crate) const SAMPLE_INTERVAL: Span = Span::millis(100);

impl TimeSeries {
    /// Maximum number of buckets. Beyond it, neighbouring buckets are merged.
    pub const MAX_BUCKETS: usize = 1_200;

    /// Converts all counts to real records, of which a simulated one stands for `scale`.
    pub(crate) fn in_real_records(mut self, scale: u64) -> TimeSeries {
        for Bucket { arrived, read, replayed, hops, visible, lag, .. } in &mut self.buckets {
            for count in [arrived, read, replayed, hops, visible, lag] {
                *count *= scale;
            }
        }
        self
    }
}

impl Default for TimeSeries {
    fn default() -> Self {
        TimeSeries { width: SAMPLE_INTERVAL, buckets: Vec::new() }
    }
}

/// Accumulates measurements in time buckets.
#[derive(Clone, Debug)]
pub(crate) struct SeriesBuilder {
    width: Span,
    /// Number of buckets that the next widening merges into one. It alternates between 5 and 2, so
    /// that widths are round numbers.
    merge_factor: usize,
    /// Each bucket with the latencies of its outputs.
    closed: Vec<(Bucket, Histogram)>,
    current: (Bucket, Histogram),
}

impl Default for SeriesBuilder {
    fn default() -> Self {
        SeriesBuilder {
            width: SAMPLE_INTERVAL,
            merge_factor: 5,
            closed: Vec::new(),
            current: Default::default(),
        }
    }
}

impl SeriesBuilder {
    /// Returns the bucket that contains `now`, closing earlier ones.
    #[inline]
    pub(crate) fn bucket_at(&mut self, now: Instant) -> &mut Bucket {
        while now.since(Instant::ZERO) >= self.width * (self.closed.len() as u64 + 1) {
            self.close_bucket();
        }
        &mut self.current.0
    }

    /// Counts visible outputs. `latency` is the time since the arrival of their records.
    pub(crate) fn on_visible(&mut self, now: Instant, latency: Span, outputs: u64) {
        self.bucket_at(now).visible += outputs;
        self.current.1.add_times(latency.as_nanos(), outputs);
    }

    /// Closes the current bucket, and merges neighbouring buckets once there are `MAX_BUCKETS`.
    fn close_bucket(&mut self) {
        let full = std::mem::take(&mut self.current);
        self.closed.push(full);
        if self.closed.len() < TimeSeries::MAX_BUCKETS {
            return;
        }
        let merged = self.closed.chunks(self.merge_factor).map(|chunk| {
            let mut whole = (Bucket::default(), Histogram::default());
            chunk.iter().for_each(|part| merge(&mut whole, part));
            whole
        });
        self.closed = merged.collect();
        self.width = self.width * self.merge_factor as u64;
        self.merge_factor = if self.merge_factor == 5 { 2 } else { 5 };
    }

    pub(crate) fn series(&self) -> TimeSeries {
        let all = self.closed.iter().chain([&self.current]);
        let buckets = all.map(|(b, latency)| Bucket { latency: latency.quantiles(), ..*b });
        TimeSeries { width: self.width, buckets: buckets.collect() }
    }
}

fn merge((total, latencies): &mut (Bucket, Histogram), (addend, added): &(Bucket, Histogram)) {
    total.arrived += addend.arrived;
    total.read += addend.read;
    total.replayed += addend.replayed;
    total.hops += addend.hops;
    total.visible += addend.visible;
    total.lag = total.lag.max(addend.lag);
    latencies.merge(added);
}
