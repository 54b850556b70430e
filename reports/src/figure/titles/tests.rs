use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::statistics::Summary;

use super::*;

pub(in crate::figure) fn series(label: &str, points: &[(f64, f64)]) -> Series {
    let summary =
        |y: f64| Summary { samples: 5, mean: y, p5: y, p50: y, p95: y, ..Summary::default() };
    let points = points.iter().map(|(x, y)| (*x, summary(*y))).collect();
    Series { label: label.to_string(), points }
}
fn panel_data(measure: Measure, series: Vec<Series>) -> PanelData {
    PanelData { measure, facet: String::new(), series }
}
fn axis() -> GridAxis {
    GridAxis::parse("interval=1s,10s").unwrap()
}

#[test]
fn one_line_is_described_by_its_ends() {
    let title_for = |low: f64, high: f64| {
        let only = vec![series("", &[(1.0, low), (10.0, high)])];
        title(None, &axis(), &[panel_data(Measure::RecoveryTime, only)])
    };
    assert_eq!(
        title_for(2.0, 9.5),
        "Recovery time rises from 2 s to 9.5 s as the interval grows from 1 s to 10 s"
    );
    assert_eq!(
        title_for(9.5, 2.0),
        "Recovery time falls from 9.5 s to 2 s as the interval grows from 1 s to 10 s"
    );
    assert_eq!(title_for(2.0, 2.1), "Recovery time is 2 s to 2.1 s at each interval tried");
}

#[test]
fn several_lines_are_compared_where_they_differ_most() {
    let title_for = |a: f64, b: f64| {
        let both =
            vec![series("file", &[(1.0, 1.0), (10.0, a)]), series("log", &[(1.0, 1.0), (10.0, b)])];
        title(None, &axis(), &[panel_data(Measure::RecoveryTime, both)])
    };
    assert_eq!(title_for(4.0, 8.0), "Recovery time at 10 s: 4 s for file, 8 s for log");
    assert_eq!(title_for(8.0, 4.0), "Recovery time at 10 s: 4 s for log, 8 s for file");
    assert_eq!(
        title_for(8.0, 8.1),
        "Recovery time rises from 1 s to 8.1 s as the interval grows from 1 s to 10 s, for log; no \
         other line differs clearly"
    );
    let inside = [("file", [1.0, 9.0, 1.0]), ("log", [1.0, 2.0, 1.0])];
    let inside = inside.map(|(label, y)| series(label, &[(1.0, y[0]), (5.0, y[1]), (10.0, y[2])]));
    assert_eq!(
        title(None, &axis(), &[panel_data(Measure::RecoveryTime, inside.to_vec())]),
        "Recovery time at 5 s: 2 s for log, 9 s for file"
    );
}

#[test]
fn windows_wait_for_as_long_as_the_slowest_line_needs() {
    let title_for = |behind: f64, further: f64| {
        let lines = vec![
            series("1 s behind", &[(1.0, 0.05), (5.0, 0.005), (10.0, behind)]),
            series("5 s behind", &[(1.0, 0.01), (5.0, further), (10.0, 0.0)]),
        ];
        title(Some(TitleSubject::Lateness), &axis(), &[panel_data(Measure::Late, lines)])
    };
    let waits = |label: &str, wait: &str| {
        format!(
            "With watermarks {label} behind, windows must wait {wait} to count 99 % of the records"
        )
    };
    assert_eq!(title_for(0.0, 0.0), waits("1 s", "5 s"));
    assert_eq!(title_for(0.0, 0.02), waits("5 s", "10 s"));
    assert_eq!(
        title_for(0.02, 0.0),
        "With watermarks 1 s behind, no wait that was tried counts 99 % of the records"
    );
}

#[test]
fn missing_data_is_stated_in_the_title() {
    assert_eq!(title(None, &axis(), &[]), "No data");
    let empty = vec![series("", &[])];
    let text = title(None, &axis(), &[panel_data(Measure::RecoveryTime, empty)]);
    assert_eq!(text, "No run measured the recovery time");
}

fn title_for(subject: TitleSubject, axis: &str, panels: &[PanelData]) -> String {
    title(Some(subject), &GridAxis::parse(axis).unwrap(), panels)
}

#[test]
fn the_best_timeout_avoids_false_suspicions() {
    let title_with = |wrong: [f64; 3]| {
        let points = |y: [f64; 3]| [(2.0, y[0]), (5.0, y[1]), (20.0, y[2])];
        let noticed = vec![series("every second", &points([1.8, 4.6, 19.5]))];
        let wrong = vec![series("every second", &points(wrong))];
        let shown =
            [panel_data(Measure::Noticed, noticed), panel_data(Measure::FalseSuspicions, wrong)];
        title_for(TitleSubject::Heartbeat, "timeout=2s,5s,20s", &shown)
    };
    assert_eq!(
        title_with([40.0, 0.5, 0.0]),
        "A heartbeat timeout of 5 s with heartbeats every second gives less than one false \
         suspicion per hour, and detects a failure after 4.6 s"
    );
    // A short timeout does not count if a longer one still causes false suspicions.
    assert!(title_with([0.0, 3.0, 0.0]).contains("timeout of 20 s with heartbeats every second"));
    assert_eq!(
        title_with([90.0, 30.0, 7.0]),
        "Even with a heartbeat timeout of 20 s there are 7 false suspicions per hour"
    );
}

#[test]
fn alignment_title_prefers_expiry_over_duration() {
    let title_with = |expired: [f64; 2], durations: [f64; 2]| {
        let lines = |y: [f64; 2]| {
            let each = [("aligned", y[0]), ("unaligned", y[1])];
            each.map(|(label, y)| series(label, &[(0.5, 0.0), (1.5, y)])).to_vec()
        };
        let shown = [
            panel_data(Measure::CheckpointDuration, lines(durations)),
            panel_data(Measure::InFlight, lines([0.0, 20_000.0])),
            panel_data(Measure::Expired, lines(expired)),
        ];
        let mut axis = GridAxis::parse("load=50%,100%").unwrap();
        axis.points[1].number = Some(1.5);
        title(Some(TitleSubject::Alignment), &axis, &shown)
    };
    assert_eq!(
        title_with([0.9, 0.0], [0.9, 0.1]),
        "At a load of 150 %, 90 % of aligned checkpoints expire and none of unaligned ones, which \
         store 20 kB of in-flight data"
    );
    assert_eq!(
        title_with([0.0, 0.0], [0.9, 0.1]),
        "At a load of 150 % an aligned checkpoint takes 900 ms, an unaligned one 100 ms"
    );
    assert_eq!(
        title_with([0.0, 0.0], [0.1, 0.1]),
        "Up to a load of 150 % a checkpoint takes at most 100 ms either way"
    );
}

#[test]
fn headroom_title_names_the_sufficient_capacity() {
    let title_with = |catch_up: [f64; 3]| {
        let points = |y: [f64; 3]| [(0.1, y[0]), (0.25, y[1]), (0.5, y[2])];
        let shown = [
            panel_data(Measure::Arrears, vec![series("every 8 s", &points(catch_up))]),
            panel_data(Measure::Down, vec![series("every 8 s", &points([5.0; 3]))]),
        ];
        title_for(TitleSubject::Headroom, "room=10%,25%,50%", &shown)
    };
    assert_eq!(
        title_with([60.0, 4.0, 2.0]),
        "With 25 % of spare capacity or more, catching up takes less time than the downtime; with \
         10 % it takes 12 times as long with a checkpoint every 8 s"
    );
    assert_eq!(
        title_with([4.0, 3.0, 2.0]),
        "With 10 % of spare capacity, catching up takes less time than the downtime"
    );
    assert_eq!(
        title_with([60.0, 20.0, 10.0]),
        "Even with 50 % of spare capacity, catching up takes 2 times as long as the downtime with \
         a checkpoint every 8 s; with 10 % it takes 12 times as long"
    );
}

#[test]
fn remote_state_title_names_the_break_even_latency() {
    let panel = |disk: &str, stores: [f64; 3]| {
        let series_of =
            |label, y: [f64; 3]| series(label, &[(0.001, y[0]), (0.01, y[1]), (0.1, y[2])]);
        let lines =
            vec![series_of("in the stores", stores), series_of("on the local disk", [10.0; 3])];
        PanelData { facet: disk.to_string(), ..panel_data(Measure::Throughput, lines) }
    };
    let title_with = |fast: [f64; 3]| {
        let panels = [panel("a fast disk", fast), panel("a slow disk", [1_000.0, 100.0, 1.0])];
        title_for(TitleSubject::RemoteState, "latency=1ms,10ms,100ms", &panels)
    };
    assert_eq!(
        title_with([20.0, 5.0, 1.0]),
        "Keep state that is larger than memory in the stores while the network's latency is below \
         3.16 ms (with a fast disk) or 31.6 ms (with a slow disk); else on the local disk"
    );
    assert_eq!(
        title_with([9.0, 5.0, 1.0]),
        "Keep state that is larger than memory in the stores while the network's latency is below \
         31.6 ms (with a slow disk); else, and with a fast disk, on the local disk"
    );
    assert!(title_with([40.0, 30.0, 20.0]).starts_with("Throughput in records/s (a fast disk)"));
}

/// Snapshots the titles of all shipped line figures for four data shapes: interior extreme, slope,
/// plateau and no difference.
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
                    let factor = match name {
                        "no difference" => 1.0,
                        _ => libm::pow(0.66, (number + panel) as f64),
                    };
                    let steps = (numbers.len() - 1) as f64;
                    let points = numbers.iter().enumerate();
                    let points = points.map(|(at, x)| (*x, factor * shape(at as f64 / steps)));
                    series(&label, &points.collect::<Vec<_>>())
                });
                each.collect()
            };
            let all =
                measures.iter().enumerate().map(|(at, measure)| panel_data(*measure, lines(at)));
            let all = all.map(|panel| PanelData { facet: "log".to_string(), ..panel });
            let all: Vec<PanelData> = all.collect();
            out += &format!("  {name}: {}\n", title(*says, &grid.axes[0], &all));
        }
    }
    insta::assert_snapshot!(out);
}
