//! Tests of time buckets and process lifetimes.

use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::metrics::recorder::HistoryRecorder;
use crate::metrics::series::SeriesBuilder;
use crate::outcome::recording::*;

fn at(millis: u64) -> Instant {
    Instant::ZERO + Span::millis(millis)
}

#[test]
fn events_are_counted_in_their_bucket() {
    let mut recorder = HistoryRecorder::default();
    recorder.on_read(at(20), 1, 0);
    recorder.on_read(at(99), 0, 1);
    recorder.on_sample(at(100), 5, 3);
    recorder.series.bucket_at(at(100)).hops += 1;
    recorder.series.on_visible(at(310), Span::millis(7), 1);
    let TimeSeries { width, buckets } = recorder.series.series();
    assert_eq!((width, buckets.len()), (Span::millis(100), 4));
    let Bucket { arrived, read, replayed: again, hops, lag, .. } = buckets[0];
    assert_eq!((arrived, read, again, hops, lag), (5, 1, 1, 0, 3));
    assert_eq!((buckets[1].hops, buckets[2]), (1, Bucket::default()));
    assert_eq!((buckets[3].visible, buckets[3].latency.max), (1, Span::millis(7)));
}

/// Merging buckets loses no counts, and keeps their number within the limit.
#[test]
fn a_long_run_has_wider_buckets() {
    let widths =
        [(100, 100), (119, 100), (121, 500), (601, 1_000), (1_201, 5_000), (6_001, 10_000)];
    for (seconds, width) in widths {
        let mut counter = SeriesBuilder::default();
        for now in (0..seconds * 10).map(|tenth| at(tenth * 100)) {
            counter.on_visible(now, Span::nanos(now.nanos()), 1);
        }
        let series = counter.series();
        assert_eq!(series.width, Span::millis(width), "after {seconds} s");
        assert!(series.buckets.len() <= TimeSeries::MAX_BUCKETS);
        assert_eq!(series.buckets.iter().map(|b| b.visible).sum::<u64>(), seconds * 10);
        assert_eq!(series.buckets.iter().map(|b| b.latency.count).sum::<u64>(), seconds * 10);
        let last = series.buckets.last().unwrap().latency.max;
        assert_eq!(last, Span::millis((seconds * 10 - 1) * 100));
    }
}

#[test]
fn lifetimes_begin_and_end_when_they_are_observed() {
    let mut recorder = HistoryRecorder::default();
    let (one, two) = (NodeId::new(1, 1), NodeId::new(2, 1));
    recorder.on_liveness(at(100), one, 1, true);
    recorder.on_liveness(at(100), two, 1, true);
    recorder.on_liveness(at(150), one, 1, false);
    recorder.on_liveness(at(200), one, 1, false);
    recorder.on_liveness(at(300), one, 2, true);
    // The process crashed and restarted between two samples.
    recorder.on_liveness(at(300), two, 2, true);
    let lifetime = |node, incarnation, from, until: Option<u64>| ProcessLifetime {
        node,
        incarnation,
        from: at(from),
        until: until.map(at),
    };
    let lifetimes = [
        lifetime(one, 1, 100, Some(150)),
        lifetime(two, 1, 100, Some(300)),
        lifetime(one, 2, 300, None),
        lifetime(two, 2, 300, None),
    ];
    assert_eq!(recorder.lifetimes, lifetimes);
}
