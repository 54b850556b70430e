//! CSV output of a sweep. Existing columns are stable; new ones are appended.
//!
//! `runs.csv` has one line per run. Each axis contributes its label and, if it is numeric, its
//! value in the unit that the column name ends with. `seed` and the [`COLUMNS`] follow.
//!
//! `points.csv` has a line for each cell and measure: the axes as above, then `measure`, `unit`,
//! `runs`, `samples`, `mean`, `error` (the standard error of the mean), `min`, `p5`, `p50`, `p95`
//! and `max`. A measure without a sample has no line.

use stormglass_studies::sweep::facts::{Measure, SweepFacts};
use stormglass_studies::sweep::grid::{Grid, Unit};
use stormglass_studies::sweep::statistics::Summary;
use stormglass_studies::sweep::{CellResults, SweepResults};

/// A column of `runs.csv`: its name, and the function that computes its value.
pub type Column = (&'static str, fn(&SweepFacts) -> String);

/// The columns of `runs.csv` after those of the axes and `seed`. Times are in nanoseconds of
/// virtual time; a cell is empty where nothing was measured.
pub const COLUMNS: &[Column] = &[
    ("verdict", |f| f.verdict.to_string()),
    ("digest", |f| f.digest.clone()),
    ("ended_ns", |f| f.ended_ns.to_string()),
    ("faults", |f| f.faults.to_string()),
    ("useful_ppm", |f| f.useful_ppm.to_string()),
    ("model_ppm", |f| f.model_ppm.map_or(String::new(), |ppm| ppm.to_string())),
    ("restarts", |f| f.restarts.to_string()),
    ("recovery_time_ns", |f| phase_sum(f, 0..6)),
    ("recovery_time_unknown", |f| f.recovery_unknown.map_or("", |why| why.name()).to_string()),
    ("detection_ns", |f| phase_sum(f, 0..1)),
    ("decision_ns", |f| phase_sum(f, 1..2)),
    ("restore_ns", |f| phase_sum(f, 2..3)),
    ("replay_ns", |f| phase_sum(f, 3..4)),
    ("catch_up_ns", |f| phase_sum(f, 4..5)),
    ("commit_wait_ns", |f| phase_sum(f, 5..6)),
    ("suspicions", |f| f.suspicions.to_string()),
    ("wrong_suspicions", |f| f.wrong_suspicions.to_string()),
    // Element 0 of `noticed`, `latency` and `checkpoint` is the number of samples.
    ("noticed_p50_ns", |f| if_sampled(f.noticed[0], f.noticed[1])),
    ("noticed_max_ns", |f| if_sampled(f.noticed[0], f.noticed[3])),
    ("latency_p50_ns", |f| if_sampled(f.latency[0], f.latency[1])),
    ("latency_p95_ns", |f| if_sampled(f.latency[0], f.latency[2])),
    ("latency_p99_ns", |f| if_sampled(f.latency[0], f.latency[3])),
    ("latency_max_ns", |f| if_sampled(f.latency[0], f.latency[4])),
    ("triggered", |f| f.triggered.to_string()),
    ("completed", |f| f.completed.to_string()),
    ("expired", |f| f.expired.to_string()),
    ("aborted", |f| f.aborted.to_string()),
    ("checkpoint_p50_ns", |f| if_sampled(f.checkpoint[0], f.checkpoint[1])),
    ("checkpoint_max_ns", |f| if_sampled(f.checkpoint[0], f.checkpoint[3])),
    ("state_bytes", |f| f.state_bytes.to_string()),
    ("interval_ns", |f| f.interval_ns.map_or(String::new(), |ns| ns.to_string())),
    ("read", |f| f.read.to_string()),
    ("replayed", |f| f.replayed.to_string()),
    ("rate_milli", |f| f.rate_milli.to_string()),
    ("max_lag", |f| f.max_lag.to_string()),
    ("duplicates", |f| f.duplicates.to_string()),
    ("in_flight_bytes", |f| f.in_flight_bytes.to_string()),
    ("late", |f| f.late.to_string()),
    ("network_bytes", |f| f.network_bytes.to_string()),
    ("disk_bytes", |f| f.disk_bytes.to_string()),
    ("cpu_ns", |f| f.cpu_ns.to_string()),
    ("memory_bytes", |f| f.memory_bytes.to_string()),
];

fn if_sampled(samples: u64, value: u64) -> String {
    if samples > 0 { value.to_string() } else { String::new() }
}

/// Returns the total duration of a range of phases of the run's longest recovery, in nanoseconds.
fn phase_sum(facts: &SweepFacts, range: std::ops::Range<usize>) -> String {
    facts.recovery.map_or(String::new(), |phases| phases[range].iter().sum::<u64>().to_string())
}

pub fn runs_csv(swept: &SweepResults) -> String {
    let names = COLUMNS.iter().map(|(name, _)| (*name).to_string());
    let header = axis_headers(&swept.grid).into_iter().chain(["seed".to_string()]).chain(names);
    let mut out = csv_line(header);
    for run in swept.points.iter().flat_map(|point| &point.runs) {
        let facts = COLUMNS.iter().map(|(_, column)| column(&run.facts));
        let coordinates = axis_values(&swept.grid, run.cell).into_iter();
        out += &csv_line(coordinates.chain([run.seed.to_string()]).chain(facts));
    }
    out
}

pub fn points_csv(swept: &SweepResults) -> String {
    let fixed =
        ["measure", "unit", "runs", "samples", "mean", "error", "min", "p5", "p50", "p95", "max"];
    let header = axis_headers(&swept.grid).into_iter().chain(fixed.map(str::to_string));
    let mut out = csv_line(header);
    for (cell, point) in swept.points.iter().enumerate() {
        for measure in Measure::ALL {
            let Summary { samples, mean, error, min, p5, p50, p95, max } = point.summary(*measure);
            if samples == 0 {
                continue;
            }
            let labels = [measure.name(), measure.unit().name()].map(str::to_string);
            let counts = [point.runs.len() as u64, samples].map(|n| n.to_string());
            let numbers = [mean, error, min, p5, p50, p95, max].map(|n| n.to_string());
            let cells = axis_values(&swept.grid, cell)
                .into_iter()
                .chain(labels)
                .chain(counts)
                .chain(numbers);
            out += &csv_line(cells);
        }
    }
    out
}

fn axis_headers(grid: &Grid) -> Vec<String> {
    let mut names = Vec::new();
    for axis in &grid.axes {
        names.push(axis.name.clone());
        if axis.is_numeric() {
            names.push(match axis.unit {
                Unit::Number => format!("{}_number", axis.name),
                unit => format!("{}_{unit}", axis.name),
            });
        }
    }
    names
}

/// Returns a cell's values for the columns of [`axis_headers`].
fn axis_values(grid: &Grid, cell: usize) -> Vec<String> {
    let mut values = Vec::new();
    for (axis, point) in grid.axes.iter().zip(grid.cell(cell)) {
        values.push(point.label.clone());
        if axis.is_numeric() {
            values.push(point.number.map_or(String::new(), |number| number.to_string()));
        }
    }
    values
}

/// Formats the median of a `summary` of these runs for a table in the terminal.
pub(crate) fn median_cell(measure: Measure, summary: &Summary, runs: &CellResults) -> String {
    match summary.samples {
        0 if runs.unknown_recoveries().and(measure.phases()).is_some() => "unknown".to_string(),
        0 => "-".to_string(),
        _ => crate::plot::quantity(summary.p50, measure.unit()),
    }
}

/// Joins cells into a CSV line, quoting them where necessary.
pub(crate) fn csv_line(cells: impl Iterator<Item = String>) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(cells).expect("a vector takes any record");
    String::from_utf8_lossy(&writer.into_inner().expect("a vector takes any record")).into_owned()
}
