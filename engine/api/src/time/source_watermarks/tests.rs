//! Tests of source watermarks. The combining of watermarks is tested against recordings of Flink.

use alloc::vec::Vec;

use stormglass_sim::time::Span;

use crate::ids::{Partition, Root};
use crate::time::source_watermarks::SourceProgress;
use crate::time::task_watermark::WatermarkEvent;
use crate::time::{END, WatermarkStrategy};

const STRATEGY: WatermarkStrategy = WatermarkStrategy {
    disorder: Span::millis(5),
    every: Span::millis(10),
    batch: None,
    idle: Some(Span::secs(1)),
    drift: None,
};

fn poll(progress: &mut SourceProgress) -> Vec<WatermarkEvent> {
    progress.poll_events(&STRATEGY, |_| false).into_iter().flatten().collect()
}

fn two_partitions() -> SourceProgress {
    let mut progress = SourceProgress::default();
    progress
        .init_partitions(&[0, 1].map(|partition| Root::new(Partition(partition), 0)), |_| false);
    progress
}

#[test]
fn the_slowest_partition_decides_and_the_last_word_is_the_end() {
    let mut progress = two_partitions();
    progress.on_record(Partition(0), Some(1_000), false);
    assert_eq!(poll(&mut progress), [], "nothing is known of the other one");
    progress.on_record(Partition(1), Some(100), false);
    assert_eq!(poll(&mut progress), [WatermarkEvent::Watermark(94)]);
    progress.on_record(Partition(1), Some(109), false);
    assert_eq!(poll(&mut progress), [], "one every 10 ms");
    progress.on_record(Partition(1), Some(110), false);
    progress.on_record(Partition(1), Some(90), false);
    assert_eq!(
        poll(&mut progress),
        [WatermarkEvent::Watermark(104)],
        "a late record changes nothing"
    );
    progress.on_record(Partition(1), None, true);
    assert_eq!(
        poll(&mut progress),
        [WatermarkEvent::Watermark(994)],
        "one that has ended has no say"
    );
    progress.on_record(Partition(0), None, true);
    assert_eq!(poll(&mut progress), [WatermarkEvent::Watermark(END)]);
}

#[test]
fn an_idle_partition_holds_nobody_back() {
    let mut progress = two_partitions();
    progress.on_record(Partition(0), Some(1_000), false);
    progress.on_record(Partition(1), Some(100), false);
    assert_eq!(poll(&mut progress), [WatermarkEvent::Watermark(94)]);
    progress.mark_idle(Partition(1));
    assert_eq!(poll(&mut progress), [WatermarkEvent::Watermark(994)]);
    progress.mark_idle(Partition(0));
    assert_eq!(poll(&mut progress), [WatermarkEvent::Idle]);
    assert_eq!(progress.mark_active(Partition(0)), Some(WatermarkEvent::Active));
    assert_eq!(progress.mark_active(Partition(1)), None, "it has been said");
    progress.on_record(Partition(0), None, true);
    progress.mark_idle(Partition(1));
    assert_eq!(
        poll(&mut progress),
        [WatermarkEvent::Idle],
        "an ended one is no reason to close all windows"
    );
}

proptest::proptest! {
    #[test]
    fn polling_equals_combining_all_partitions(
        every in 0..12u64,
        steps in proptest::collection::vec((0..2u16, 0..12u8, 0..20i64), 0..40),
    ) {
        let strategy = WatermarkStrategy { every: Span::millis(every), ..STRATEGY };
        let mut progress = two_partitions();
        for (now, (partition, action, lead)) in (0..).zip(steps) {
            match action {
                0..2 => progress.mark_idle(Partition(partition)),
                2..5 => _ = progress.mark_active(Partition(partition)),
                _ => progress.on_record(Partition(partition), Some(now + lead), action == 5),
            }
            let mut general = progress.clone();
            let expected = general.combine_partitions(&strategy, strategy.disorder.as_millis());
            assert_eq!(progress.poll_events(&strategy, |_| false), expected);
            assert_eq!(progress, general);
        }
    }
}
