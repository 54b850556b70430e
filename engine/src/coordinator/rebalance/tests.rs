use alloc::vec;
use alloc::vec::Vec;

use proptest::prelude::*;
use stormglass_api::ids::{Generation, TaskId};
use stormglass_cluster::cluster::control::RebalanceSettings;
use stormglass_cluster::model::assignment::{LoadReport, TaskLoad};
use stormglass_sim::node::NodeId;
use stormglass_sim::time::{Instant, Span};

use crate::coordinator::rebalance::{LoadCounter, LoadMeter, RebalanceFacts, is_due};
use crate::coordinator::schedule::executors;

const A: NodeId = NodeId::new(1, 1);
const B: NodeId = NodeId::new(2, 1);
const GENERATION: Generation = Generation(3);

const SETTINGS: RebalanceSettings =
    RebalanceSettings { threshold_permille: 1_200, busy_permille: 100, cool_down: Span::secs(60) };

const fn at(seconds: u64) -> Instant {
    Instant(seconds * 1_000_000_000)
}

#[test]
fn load_is_acted_on_when_it_is_uneven_known_and_not_new() {
    let running = Some(at(100));
    type Row<'a> = (&'a str, u64, Option<Instant>, &'a [Option<u32>], bool);
    let table: [Row<'_>; 16] = [
        ("nothing runs", 999, None, &[Some(900), Some(100)], false),
        ("no workers", 999, running, &[], false),
        ("one is not measured yet", 999, running, &[Some(900), None], false),
        ("as even as can be", 999, running, &[Some(500), Some(500)], false),
        ("one worker is always even", 999, running, &[Some(900)], false),
        ("1.2 of the mean is allowed", 999, running, &[Some(600), Some(400)], false),
        ("more is not", 999, running, &[Some(601), Some(399)], true),
        ("the last of them", 999, running, &[Some(1), Some(1), Some(970)], true),
        ("two alike", 999, running, &[Some(0), Some(9_000), Some(9_000)], true),
        ("a worker that has just joined", 999, running, &[Some(300), Some(0)], true),
        ("uneven idling", 999, running, &[Some(99), Some(0)], false),
        ("busy enough", 999, running, &[Some(100), Some(0)], true),
        ("nobody does anything", 999, running, &[Some(0), Some(0)], false),
        ("too soon", 159, running, &[Some(900), Some(100)], false),
        ("soon enough", 160, running, &[Some(900), Some(100)], true),
        ("too soon does not matter to the balanced", 101, running, &[Some(5), Some(5)], false),
    ];
    for (situation, now, running_since, loads, decision) in table {
        let facts = RebalanceFacts { now: at(now), running_since, loads, settings: &SETTINGS };
        assert_eq!(is_due(&facts), decision, "{situation}");
    }
}

/// Builds a report that covers `over` milliseconds. Each task is (id, tuples, CPU milliseconds).
fn report(number: u32, over: u64, tasks: &[(u16, u64, u64)]) -> LoadReport {
    let task = |(task, executed, cpu): &(u16, u64, u64)| TaskLoad {
        task: TaskId(*task),
        executed: *executed,
        cpu: Span::millis(*cpu),
    };
    let tasks = tasks.iter().map(task).collect();
    LoadReport { generation: GENERATION, number, duration: Span::millis(over), tasks }
}

fn meter() -> LoadMeter {
    let mut meter = LoadMeter::new(Span::secs(10));
    meter.reset(GENERATION);
    meter
}

#[test]
fn counts_become_rates_once_they_cover_the_window() {
    let mut meter = meter();
    assert!(meter.on_report(A, report(1, 6_000, &[(1, 600, 3_000), (2, 60, 30)])));
    assert!(!meter.has_full_window(A));
    assert_eq!(meter.rates(A), None);
    assert_eq!(meter.worker_load(A), None);
    assert!(meter.on_report(A, report(2, 6_000, &[(1, 0, 600), (2, 60, 30)])));
    assert!(meter.has_full_window(A));
    let rates: Vec<_> = meter.rates(A).unwrap().into_iter().collect();
    let first = 300;
    let second = 5;
    assert_eq!(rates, [(TaskId(1), first), (TaskId(2), second)]);
    assert_eq!(meter.worker_load(A), Some(305));
    assert_eq!(meter.worker_load(B), None, "another was not heard");
}

#[test]
fn the_oldest_report_goes_when_the_others_cover_the_window() {
    let mut meter = meter();
    let mut loads = Vec::new();
    for (number, cpu) in (1..).zip([5_000, 0, 0, 0, 1_000]) {
        assert!(meter.on_report(A, report(number, 5_000, &[(1, 0, cpu)])));
        loads.push(meter.worker_load(A));
    }
    assert_eq!(loads, [None, Some(500), Some(0), Some(0), Some(100)]);
}

#[test]
fn reports_that_do_not_count() {
    let mut meter = meter();
    let full = |number| report(number, 10_000, &[(1, 10, 1_000)]);
    assert!(meter.on_report(A, full(5)));
    let before = meter.rates(A);
    let busy = |number| report(number, 10_000, &[(1, 999, 9_000)]);
    for (situation, load) in [
        ("doubled", busy(5)),
        ("overtaken", busy(4)),
        ("of an older generation", LoadReport { generation: Generation(2), ..busy(6) }),
        ("of a generation not heard of yet", LoadReport { generation: Generation(4), ..busy(6) }),
    ] {
        assert!(!meter.on_report(A, load), "{situation}");
        assert_eq!(meter.rates(A), before, "{situation}");
    }
    assert!(meter.on_report(B, full(5)), "numbers are each worker's own");
    assert!(meter.on_report(A, full(8)), "one that was lost leaves no hole: it was not measured");
    meter.reset(Generation(4));
    assert!(!meter.has_full_window(A));
    assert!(
        meter.on_report(A, LoadReport { generation: Generation(4), ..full(1) }),
        "numbers begin anew"
    );
}

#[test]
fn a_tally_reports_what_was_done_since() {
    let mut tally = LoadCounter::new(GENERATION, [TaskId(2), TaskId(1)], at(5));
    tally.add(TaskId(1), 10, Span::millis(4));
    tally.add(TaskId(1), 20, Span::millis(6));
    assert_eq!(tally.report(at(7)), report(1, 2_000, &[(1, 30, 10), (2, 0, 0)]));
    tally.add(TaskId(2), 5, Span::millis(1));
    assert_eq!(tally.report(at(8)), report(2, 1_000, &[(1, 0, 0), (2, 5, 1)]));
}

#[test]
fn a_schedule_is_given_the_load_of_each_executor() {
    let mut meter = meter();
    // Executors {1, 2}, {3}, {4}. Task 4 is in no report and counts as idle.
    let executors = executors(&[(3, 2), (1, 1)]);
    assert!(meter.on_report(A, report(1, 10_000, &[(1, 0, 1_000), (2, 0, 2_000)])));
    assert_eq!(meter.executor_loads(&executors, &[A, B]), None);
    assert!(meter.on_report(B, report(1, 20_000, &[(3, 0, 1_000)])));
    assert_eq!(meter.executor_loads(&executors, &[A, B]), Some(vec![300, 50, 0]));
}

#[test]
fn reports_over_no_time_or_of_absurd_loads_do_no_harm() {
    let mut meter = LoadMeter::new(Span::ZERO);
    meter.reset(GENERATION);
    assert!(meter.on_report(A, report(1, 0, &[(1, 5, 5)])));
    assert_eq!(meter.worker_load(A), Some(0));
    let absurd = TaskLoad { task: TaskId(1), executed: u64::MAX, cpu: Span(u64::MAX) };
    let load = LoadReport {
        generation: GENERATION,
        number: 2,
        duration: Span::nanos(1),
        tasks: vec![absurd],
    };
    assert!(meter.on_report(A, load));
    assert_eq!(meter.worker_load(A), Some(u32::MAX));
}

proptest! {
    /// Steady work gives the same rate however the time is split into reports.
    #[test]
    fn steady_work_has_one_rate(
        cuts in prop::collection::vec(1u64..5_000, 1..60),
        permille in 0u64..4_000,
    ) {
        let mut meter = meter();
        for (number, over) in (1..).zip(&cuts) {
            let task = TaskLoad {
                task: TaskId(1),
                executed: over * 7,
                // Milliseconds times per mille gives microseconds.
                cpu: Span::micros(over * permille),
            };
            let over = Span::millis(*over);
            let load =
                LoadReport { generation: GENERATION, number, duration: over, tasks: vec![task] };
            prop_assert!(meter.on_report(A, load));
        }
        if cuts.iter().sum::<u64>() < 10_000 {
            prop_assert!(!meter.has_full_window(A));
        } else {
            let rate = permille as u32;
            prop_assert_eq!(meter.rates(A).unwrap()[&TaskId(1)], rate);
            // No more reports are kept than the window needs.
            let kept = &meter.workers[&A].loads;
            let all_but_one: u64 = kept.iter().skip(1).map(|load| load.duration.as_nanos()).sum();
            prop_assert!(all_but_one < 10_000_000_000);
        }
    }

    /// A reassignment is due only if the most loaded worker exceeds the threshold.
    #[test]
    fn the_most_loaded_worker_decides(loads in prop::collection::vec(0u32..5_000, 1..9)) {
        let measured: Vec<_> = loads.iter().copied().map(Some).collect();
        let facts = RebalanceFacts {
            now: at(999),
            running_since: Some(at(1)),
            loads: &measured,
            settings: &SETTINGS,
        };
        let peak = *loads.iter().max().unwrap();
        let total: u32 = loads.iter().sum();
        let uneven = peak * loads.len() as u32 * 10 > total * 12;
        prop_assert_eq!(is_due(&facts), uneven && peak >= 100);
    }
}
