//! How much flowed when. Buckets grow wider as a run goes on: its chronicle has a bounded size.

use stormglass_sim::time::{Instant, Span};

use super::{Histogram, SAMPLE};
use crate::outcome::recording::{Bucket, TimeSeries};

impl TimeSeries {
    /// As many buckets at most.
    pub const MOST: usize = 1_200;
}

impl Default for TimeSeries {
    fn default() -> Self {
        TimeSeries { width: SAMPLE, buckets: Vec::new() }
    }
}

/// Counts into buckets.
#[derive(Clone, Debug)]
pub(crate) struct Counter {
    width: Span,
    /// How many of today's buckets make one of the next width: 5 and 2 in turn, so that widths are
    /// round.
    next: usize,
    full: Vec<(Bucket, Histogram)>,
    current: (Bucket, Histogram),
}

impl Default for Counter {
    fn default() -> Self {
        Counter { width: SAMPLE, next: 5, full: Vec::new(), current: Default::default() }
    }
}

impl Counter {
    /// The bucket of this moment.
    #[inline]
    pub(crate) fn now(&mut self, now: Instant) -> &mut Bucket {
        while now.since(Instant::ZERO) >= self.width * (self.full.len() as u64 + 1) {
            self.close();
        }
        &mut self.current.0
    }

    /// Time from the arrival of a record until its output became visible.
    pub(crate) fn visible(&mut self, now: Instant, latency: Span) {
        self.now(now).visible += 1;
        self.current.1.add(latency.as_nanos());
    }

    fn close(&mut self) {
        let full = std::mem::take(&mut self.current);
        self.full.push(full);
        if self.full.len() < TimeSeries::MOST {
            return;
        }
        let merged = self.full.chunks(self.next).map(|chunk| {
            let mut whole = (Bucket::default(), Histogram::default());
            chunk.iter().for_each(|part| merge(&mut whole, part));
            whole
        });
        self.full = merged.collect();
        self.width = self.width * self.next as u64;
        self.next = 7 - self.next;
    }

    pub(crate) fn series(&self) -> TimeSeries {
        let all = self.full.iter().chain([&self.current]);
        let buckets = all.map(|(b, latency)| Bucket { latency: latency.quantiles(), ..*b });
        TimeSeries { width: self.width, buckets: buckets.collect() }
    }
}

fn merge(into: &mut (Bucket, Histogram), part: &(Bucket, Histogram)) {
    let (whole, part_of) = (&mut into.0, &part.0);
    whole.arrived += part_of.arrived;
    whole.read += part_of.read;
    whole.again += part_of.again;
    whole.hops += part_of.hops;
    whole.visible += part_of.visible;
    whole.lag = whole.lag.max(part_of.lag);
    into.1.merge(&part.1);
}
