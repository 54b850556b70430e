use std::sync::Arc;

use stormglass_topologies::words;

use super::*;

fn second(at: u64) -> Instant {
    Instant::ZERO + Span::secs(at)
}

/// One task of `count` has three times the work of the other, in 10 s.
#[test]
fn the_tasks_of_a_component_are_told_apart() {
    let mut builder = words::topology();
    assert!(builder.set_parallelism("count", 2) && builder.set_cpu("count", Span::millis(1)));
    let mut work = ProgressTracker::new(&Arc::new(builder.build().unwrap()));
    work.on_executed(TaskId(1), 3_000);
    work.on_executed(TaskId(2), 1_000);
    let load = LoadSampler {
        samples: 100,
        worked_until: second(15),
        back_pressured: vec![0, 25],
        waiting: vec![600, 50],
        ..LoadSampler::default()
    };
    let facts = load.facts(second(5), &work);
    let count = &facts[0];
    let [first, second] = count.by_task[..] else { panic!("{count:#?}") };
    assert_eq!((first.busy, second.busy), (300_000, 100_000));
    assert_eq!((count.busiest, count.all.busy), (300_000, 200_000));
    assert_eq!((second.back_pressured, count.all.back_pressured), (250_000, 250_000));
    assert_eq!((first.throughput, count.all.throughput), (300_000, 400_000));
    assert_eq!((first.waiting, second.waiting, count.all.waiting), (6, 0, 6));
    // 6 tuples wait at 300 per second, and half a tuple at 100 per second.
    assert_eq!((first.wait, second.wait), (Span::millis(20), Span::millis(5)));
}
