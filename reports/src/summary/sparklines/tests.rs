//! Tests of block heights and of the aggregation of buckets into columns.

use stormglass_scenarios::outcome::recording::{Bucket, TimeSeries};
use stormglass_sim::time::Span;

use super::{peaks, rates, sparkline};

#[test]
fn nothing_is_blank_and_the_most_is_full() {
    assert_eq!(sparkline(&[0, 1, 10, 11, 490, 491, 640]), " ▁▁▂▇██");
    assert_eq!(sparkline(&[1, 4, 9, 16, 25, 36, 49, 64]), "▁▂▃▄▅▆▇█");
    assert_eq!(sparkline(&[0, 0]), "  ");
    assert_eq!(sparkline(&[u64::MAX, 1]), "█▁");
}

/// A column's rate is the mean of all its buckets, and its peak is their maximum.
#[test]
fn a_sign_has_all_its_buckets() {
    let bucket = |read, lag| Bucket { read, lag, ..Bucket::default() };
    let buckets = vec![bucket(1, 5), bucket(3, 0), bucket(10, 1), bucket(0, 9), bucket(1, 2)];
    let series = TimeSeries { width: Span::millis(500), buckets };
    assert_eq!(rates(&series, 2, |bucket| bucket.read), [4_000, 7_333]);
    assert_eq!(peaks(&series, 2, |bucket| bucket.lag), [5, 9]);
    assert_eq!(rates(&series, 5, |bucket| bucket.read), [2_000, 6_000, 20_000, 0, 2_000]);
}
