use stormglass_scenarios::studies::sweep::facts::Measure;
use stormglass_scenarios::studies::sweep::statistics::Summary;

use super::*;

pub(in crate::figure) fn series(label: &str, points: &[(f64, f64)]) -> Series {
    let summary =
        |y: f64| Summary { samples: 5, mean: y, p5: y, p50: y, p95: y, ..Summary::default() };
    let points = points.iter().map(|(x, y)| (*x, summary(*y))).collect();
    Series { label: label.to_string(), points }
}
fn shown(measure: Measure, series: Vec<Series>) -> Shown {
    Shown { measure, besides: String::new(), series }
}
fn axis() -> GridAxis {
    GridAxis::parse("interval=1s,10s").unwrap()
}

#[test]
fn one_line_is_told_by_its_ends() {
    let says = |low: f64, high: f64| {
        let only = vec![series("", &[(1.0, low), (10.0, high)])];
        title(None, &axis(), &[shown(Measure::RecoveryTime, only)])
    };
    assert_eq!(
        says(2.0, 9.5),
        "Recovery time rises from 2 s to 9.5 s as the interval grows from 1 s to 10 s"
    );
    assert_eq!(
        says(9.5, 2.0),
        "Recovery time falls from 9.5 s to 2 s as the interval grows from 1 s to 10 s"
    );
    assert_eq!(says(2.0, 2.1), "Recovery time is 2.1 s at any interval");
}

#[test]
fn several_lines_are_told_where_they_differ_most() {
    let says = |a: f64, b: f64| {
        let both =
            vec![series("file", &[(1.0, 1.0), (10.0, a)]), series("log", &[(1.0, 1.0), (10.0, b)])];
        title(None, &axis(), &[shown(Measure::RecoveryTime, both)])
    };
    assert_eq!(says(4.0, 8.0), "Recovery time at 10 s: 4 s for file, 8 s for log");
    assert_eq!(says(8.0, 4.0), "Recovery time at 10 s: 4 s for log, 8 s for file");
    assert_eq!(
        says(8.0, 8.1),
        "Recovery time rises from 1 s to 8.1 s as the interval grows from 1 s to 10 s, for all \
         lines alike"
    );
    let inside = [("file", [1.0, 9.0, 1.0]), ("log", [1.0, 2.0, 1.0])];
    let inside = inside.map(|(label, y)| series(label, &[(1.0, y[0]), (5.0, y[1]), (10.0, y[2])]));
    assert_eq!(
        title(None, &axis(), &[shown(Measure::RecoveryTime, inside.to_vec())]),
        "Recovery time at 5 s: 2 s for log, 9 s for file"
    );
}

#[test]
fn windows_wait_for_as_long_as_the_slowest_line_needs() {
    let says = |behind: f64, further: f64| {
        let lines = vec![
            series("1 s behind", &[(1.0, 0.05), (5.0, 0.005), (10.0, behind)]),
            series("5 s behind", &[(1.0, 0.01), (5.0, further), (10.0, 0.0)]),
        ];
        title(Some(TitleSubject::Lateness), &axis(), &[shown(Measure::Late, lines)])
    };
    let waits = |label: &str, wait: &str| {
        format!(
            "With watermarks {label} behind, windows must wait {wait} to count 99 % of the records"
        )
    };
    assert_eq!(says(0.0, 0.0), waits("1 s", "5 s"));
    assert_eq!(says(0.0, 0.02), waits("5 s", "10 s"));
    assert_eq!(
        says(0.02, 0.0),
        "With watermarks 1 s behind, windows never count 99 % of the records"
    );
}

#[test]
fn nothing_is_told_as_nothing() {
    assert_eq!(title(None, &axis(), &[]), "No data");
    let empty = vec![series("", &[])];
    let says = title(None, &axis(), &[shown(Measure::RecoveryTime, empty)]);
    assert_eq!(says, "No run measured the recovery time");
}

fn says(subject: TitleSubject, axis: &str, shown: &[Shown]) -> String {
    title(Some(subject), &GridAxis::parse(axis).unwrap(), shown)
}

#[test]
fn state_size_is_told_by_what_takes_longest() {
    let panel = |full: f64, increments: f64| {
        let lines = [("full, 1 Gbit/s", full), ("increments, 1 Gbit/s", increments)];
        let series = lines.map(|(label, y)| series(label, &[(1e8, 1.0), (3e9, y)])).to_vec();
        Shown { besides: "log".to_string(), ..shown(Measure::Down, series) }
    };
    let of =
        |full, increments| says(TitleSubject::StateSize, "s=100MB,3GB", &[panel(full, increments)]);
    assert_eq!(
        of(20.0, 50.0),
        "Restoring 3 GB of state takes 2.5 times as long from incremental checkpoints as from full \
         ones: 50 s instead of 20 s (log)"
    );
    assert_eq!(
        of(20.0, 10.0),
        "Restoring 3 GB of state takes 2 times as long from full checkpoints as from incremental \
         ones: 20 s instead of 10 s (log)"
    );
    assert_eq!(
        of(20.0, 20.5),
        "Restoring 3 GB of state takes 20 s over 1 Gbit/s and 20 s over 1 Gbit/s, from full or \
         incremental checkpoints"
    );
}

#[test]
fn the_best_timeout_accuses_nobody_wrongly() {
    let of = |wrong: [f64; 3]| {
        let points = |y: [f64; 3]| [(2.0, y[0]), (5.0, y[1]), (20.0, y[2])];
        let noticed = vec![series("every second", &points([1.8, 4.6, 19.5]))];
        let wrong = vec![series("every second", &points(wrong))];
        let shown = [shown(Measure::Noticed, noticed), shown(Measure::FalseSuspicions, wrong)];
        says(TitleSubject::Heartbeat, "timeout=2s,5s,20s", &shown)
    };
    assert_eq!(
        of([40.0, 0.5, 0.0]),
        "A heartbeat timeout of 5 s with heartbeats every second gives less than one false \
         suspicion per hour, and detects a failure after 4.6 s"
    );
    // One that is right by luck is no good.
    assert!(of([0.0, 3.0, 0.0]).contains("timeout of 20 s with heartbeats every second"));
    assert_eq!(
        of([90.0, 30.0, 7.0]),
        "Even with a heartbeat timeout of 20 s there are 7 false suspicions per hour"
    );
}

#[test]
fn latency_is_told_where_the_interval_is_longest() {
    let of = |transactional: f64| {
        let lines = [("idempotent", 0.1), ("transactional", transactional)];
        let lines = lines.map(|(label, y)| series(label, &[(1.0, 0.1), (32.0, y)])).to_vec();
        says(TitleSubject::Latency, "interval=1s,32s", &[shown(Measure::LatencyMedian, lines)])
    };
    assert_eq!(
        of(16.4),
        "At a checkpoint interval of 32 s the median latency is 16.4 s with a transactional sink, \
         100 ms with an idempotent one"
    );
    assert_eq!(
        of(0.11),
        "Up to a checkpoint interval of 32 s the median latency is at most 110 ms with either sink"
    );
}

#[test]
fn alignment_is_told_by_what_expires_and_else_by_what_it_takes() {
    let of = |expired: [f64; 2], long: [f64; 2]| {
        let lines = |y: [f64; 2]| {
            let each = [("aligned", y[0]), ("unaligned", y[1])];
            each.map(|(label, y)| series(label, &[(0.5, 0.0), (1.5, y)])).to_vec()
        };
        let shown = [
            shown(Measure::CheckpointDuration, lines(long)),
            shown(Measure::InFlight, lines([0.0, 20_000.0])),
            shown(Measure::Expired, lines(expired)),
        ];
        let mut axis = GridAxis::parse("load=50%,100%").unwrap();
        axis.points[1].number = Some(1.5);
        title(Some(TitleSubject::Alignment), &axis, &shown)
    };
    assert_eq!(
        of([0.9, 0.0], [0.9, 0.1]),
        "At a load of 150 %, 90 % of aligned checkpoints expire and none of unaligned ones, which \
         store 20 kB of in-flight data"
    );
    assert_eq!(
        of([0.0, 0.0], [0.9, 0.1]),
        "At a load of 150 % an aligned checkpoint takes 900 ms, an unaligned one 100 ms"
    );
    assert_eq!(
        of([0.0, 0.0], [0.1, 0.1]),
        "Up to a load of 150 % a checkpoint takes at most 100 ms either way"
    );
}

#[test]
fn head_room_is_told_by_where_it_is_enough() {
    let of = |again: [f64; 3]| {
        let points = |y: [f64; 3]| [(0.1, y[0]), (0.25, y[1]), (0.5, y[2])];
        let shown = [
            shown(Measure::Arrears, vec![series("every 8 s", &points(again))]),
            shown(Measure::Down, vec![series("every 8 s", &points([5.0; 3]))]),
        ];
        says(TitleSubject::Headroom, "room=10%,25%,50%", &shown)
    };
    assert_eq!(
        of([60.0, 4.0, 2.0]),
        "With 25 % of spare capacity or more, catching up takes less time than the downtime; with \
         10 % it takes 12 times as long with a checkpoint every 8 s"
    );
    assert_eq!(
        of([4.0, 3.0, 2.0]),
        "With 10 % of spare capacity, catching up takes less time than the downtime"
    );
    assert_eq!(
        of([60.0, 20.0, 10.0]),
        "Even with 50 % of spare capacity, catching up takes 2 times as long as the downtime with \
         a checkpoint every 8 s; with 10 % it takes 12 times as long"
    );
}

#[test]
fn remote_state_is_told_by_where_it_becomes_slower() {
    let panel = |disk: &str, stores: [f64; 3]| {
        let of = |label, y: [f64; 3]| series(label, &[(0.001, y[0]), (0.01, y[1]), (0.1, y[2])]);
        let lines = vec![of("in the stores", stores), of("on the local disk", [10.0; 3])];
        Shown { besides: disk.to_string(), ..shown(Measure::Throughput, lines) }
    };
    let of = |fast: [f64; 3]| {
        let panels = [panel("a fast disk", fast), panel("a slow disk", [1_000.0, 100.0, 1.0])];
        says(TitleSubject::RemoteState, "latency=1ms,10ms,100ms", &panels)
    };
    assert_eq!(
        of([20.0, 5.0, 1.0]),
        "Keep state that is larger than memory in the stores while the network's latency is below \
         3.16 ms (with a fast disk) or 31.6 ms (with a slow disk); else on the local disk"
    );
    assert_eq!(
        of([9.0, 5.0, 1.0]),
        "Keep state that is larger than memory in the stores while the network's latency is below \
         31.6 ms (with a slow disk); else, and with a fast disk, on the local disk"
    );
}

/// The titles of all shipped figures with lines, for data with an extreme inside, a slope, a
/// plateau, and no difference.
#[test]
fn titles_of_shipped_figures_follow_their_data() {
    type Shape = fn(f64) -> f64;
    let shapes: [(&str, Shape); 4] = [
        ("highest inside", |at| 1.0 - (2.0 * at - 1.0) * (2.0 * at - 1.0) * 0.8),
        ("slope", |at| 0.1 + 0.9 * at),
        ("plateau", |at| (0.1 + 2.0 * at).min(1.0)),
        ("no difference", |_| 0.5),
    ];
    let mut out = String::new();
    for preset in crate::figure::presets() {
        let crate::figure::Drawing::Lines { measures, says } = &preset.draw else { continue };
        let grid = preset.grid(&[]).unwrap();
        out += &format!("{}\n", preset.name);
        for (name, shape) in shapes {
            let numbers: Vec<f64> =
                grid.axes[0].points.iter().filter_map(|point| point.number).collect();
            // Each line is a third lower than the one before, unless nothing differs.
            let lines = |panel: usize| {
                let labels = grid.axes.get(1).map_or(vec![String::new()], |axis| {
                    axis.points.iter().map(|point| point.label.clone()).collect()
                });
                let each = labels.into_iter().enumerate().map(|(number, label)| {
                    let less = match name {
                        "no difference" => 1.0,
                        _ => libm::pow(0.66, (number + panel) as f64),
                    };
                    let steps = (numbers.len() - 1) as f64;
                    let points = numbers.iter().enumerate();
                    let points = points.map(|(at, x)| (*x, less * shape(at as f64 / steps)));
                    series(&label, &points.collect::<Vec<_>>())
                });
                each.collect()
            };
            let all = measures.iter().enumerate().map(|(at, of)| shown(*of, lines(at)));
            let all = all.map(|one| Shown { besides: "log".to_string(), ..one });
            let all: Vec<Shown> = all.collect();
            out += &format!("  {name}: {}\n", title(*says, &grid.axes[0], &all));
        }
    }
    insta::assert_snapshot!(out);
}
