//! A log-linear histogram of durations. With 32 buckets per power of two, quantiles are accurate to
//! 3 %.
//!
//! The crate `hdrhistogram` is not used, because it computes its buckets with the platform's
//! floats, which may differ between machines.

use stormglass_sim::time::Span;

use crate::outcome::Quantiles;

/// Number of buckets per power of two.
const SUB_BUCKETS: u64 = 32;

/// Histogram of durations in nanoseconds, with buckets that widen with the value.
#[derive(Clone, Debug, Default)]
pub(crate) struct Histogram {
    /// The lowest bucket in use, at which `counts` starts.
    first: usize,
    counts: Vec<u64>,
    total: u64,
    max: u64,
}

/// Returns the number of low bits in which the values of this value's bucket differ.
#[inline]
fn ignored_bits(value: u64) -> u32 {
    (value | SUB_BUCKETS).ilog2() - SUB_BUCKETS.ilog2()
}

#[inline]
fn bucket_of(value: u64) -> usize {
    let shift = u64::from(ignored_bits(value));
    (SUB_BUCKETS * shift + (value >> shift)) as usize
}

/// Returns the highest value that [`bucket_of`] maps to a bucket.
fn upper_bound(bucket: usize) -> u64 {
    let bucket = bucket as u64;
    if bucket < 2 * SUB_BUCKETS {
        return bucket;
    }
    let shift = bucket / SUB_BUCKETS - 1;
    ((bucket % SUB_BUCKETS + SUB_BUCKETS + 1) << shift) - 1
}

/// Calls `add` for each run of values that share a bucket, with its highest value and its length.
#[inline]
pub(super) fn for_each_run(mut values: impl Iterator<Item = u64>, mut add: impl FnMut(u64, u64)) {
    let Some(mut highest) = values.next() else { return };
    let (mut shift, mut times) = (ignored_bits(highest), 1);
    for value in values {
        if (value ^ highest) >> shift != 0 {
            add(highest, times);
            (shift, highest, times) = (ignored_bits(value), 0, 0);
        }
        (highest, times) = (highest.max(value), times + 1);
    }
    add(highest, times);
}

impl Histogram {
    #[inline(always)]
    pub(crate) fn add(&mut self, value: u64) {
        self.add_times(value, 1);
    }

    #[inline]
    pub(crate) fn add_times(&mut self, value: u64, times: u64) {
        let bucket = bucket_of(value);
        if bucket.wrapping_sub(self.first) >= self.counts.len() {
            self.cover(bucket);
        }
        self.counts[bucket - self.first] += times;
        self.total += times;
        self.max = self.max.max(value);
    }

    /// Extends `counts` so that it includes `bucket`.
    #[cold]
    fn cover(&mut self, bucket: usize) {
        if self.counts.is_empty() {
            self.first = bucket;
        } else if bucket < self.first {
            self.counts.splice(..0, std::iter::repeat_n(0, self.first - bucket));
            self.first = bucket;
        }
        self.counts.resize(self.counts.len().max(bucket + 1 - self.first), 0);
    }

    pub(crate) fn merge(&mut self, other: &Histogram) {
        let Some(last) = other.counts.len().checked_sub(1) else { return };
        self.cover(other.first);
        self.cover(other.first + last);
        for (count, more) in self.counts[other.first - self.first..].iter_mut().zip(&other.counts) {
            *count += more;
        }
        self.total += other.total;
        self.max = self.max.max(other.max);
    }

    pub(crate) fn quantiles(&self) -> Quantiles {
        let [p50, p95, p99] = [50, 95, 99].map(|percent| Span::nanos(self.percentile(percent)));
        Quantiles { count: self.total, p50, p95, p99, max: Span::nanos(self.max) }
    }

    /// Returns the upper bound of the bucket that contains the percentile, at most the maximum
    /// value.
    fn percentile(&self, percent: u64) -> u64 {
        let rank = (self.total * percent).div_ceil(100);
        let mut seen = 0;
        for (bucket, count) in (self.first..).zip(&self.counts) {
            seen += count;
            if seen >= rank && seen > 0 {
                return upper_bound(bucket).min(self.max);
            }
        }
        self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_ends_where_the_bucket_changes() {
        let values = Vec::from_iter((0..600).chain((0..600).rev()).chain([64, 128, u64::MAX, 0]));
        let mut runs = Vec::new();
        for_each_run(values.iter().copied(), |highest, times| runs.push((highest, times as usize)));
        let expected = values.chunk_by(|a, b| bucket_of(*a) == bucket_of(*b));
        assert!(expected.map(|run| (*run.iter().max().unwrap(), run.len())).eq(runs));
    }

    #[test]
    fn buckets_grow_in_both_directions() {
        let mut all = Histogram::default();
        for values in [&[20, 10][..], &[], &[5, 30]] {
            let mut part = Histogram::default();
            values.iter().for_each(|value| part.add(*value));
            all.merge(&part);
        }
        assert_eq!([25, 50, 75, 100].map(|percent| all.percentile(percent)), [5, 10, 20, 30]);
    }
}
