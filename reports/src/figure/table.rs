//! The numbers of a sweep: a table for people, and two CSV files. A *cell* is one combination of
//! the settings that the sweep varies.
//!
//! `runs.csv` has one line per run. Each axis contributes its label and, if it is numeric, its
//! value in the unit that the column name ends with. The verdict and all measures follow.
//!
//! `points.csv` has a line for each cell and measure that has a sample. `error` is the standard
//! error of the mean. `difference` is the median of the per-seed differences from the first cell.

use stormglass_runner::verdict::Verdict;
use stormglass_studies::sweep::facts::{Measure, SweepFacts};
use stormglass_studies::sweep::grid::Grid;
use stormglass_studies::sweep::statistics::Summary;
use stormglass_studies::sweep::{CellResults, SweepResults};

use super::bars::short_name;
use crate::page::Table;
use crate::plot::quantity;
use crate::text::csv::to_csv;
use crate::text::words::count;

const RUN_COLUMNS: &str = "seed,verdict,digest,faults,restarts,recovery_time_unknown";
const POINT_COLUMNS: &str = "measure,unit,runs,samples,mean,error,min,p5,p50,p95,max,\
                             difference,difference_low,difference_high";

/// Returns a row for each cell, with the median of each measure and optionally its spread.
pub fn by_cell(swept: &SweepResults, measures: &[Measure], has_spread: bool) -> Table {
    let axes = swept.grid.axes.iter().map(|axis| axis.name.as_str());
    let header = axes.chain(["passed"]).chain(measures.iter().map(|measure| measure.label()));
    let mut table = Table::default().numbers(&Vec::from_iter(header));
    for (cell, point) in swept.points.iter().enumerate() {
        let mut row = swept.grid.labels(cell);
        row.push(runs_with(Verdict::Passed, point));
        row.extend(measures.iter().map(|measure| cell_text(*measure, point, has_spread)));
        table.row(row);
    }
    table
}

/// Returns a row for each measure and a column for each cell. With two cells, a third column shows
/// their difference, whose spread is a confidence interval.
pub fn by_measure(swept: &SweepResults, measures: &[Measure], has_spread: bool) -> Table {
    let mut table = Table::default().texts(&[&swept.grid.axes[0].name]);
    for cell in 0..swept.points.len() {
        table = table.numbers(&[&short_name(swept, cell)]);
    }
    let is_pair = swept.points.len() == 2;
    if is_pair {
        table = table.numbers(&[if has_spread {
            "difference (95 % interval)"
        } else {
            "median difference"
        }]);
    }
    let mut row = |label: &str, value: &dyn Fn(&CellResults) -> String, difference: &str| {
        let mut cells = vec![label.to_string()];
        cells.extend(swept.points.iter().map(value));
        if is_pair {
            cells.push(difference.to_string());
        }
        table.row(cells);
    };
    row("guarantee", &|point| point.guarantee().to_string(), "");
    row("passed", &|point| runs_with(Verdict::Passed, point), "");
    if swept.points.iter().any(|point| point.count(Verdict::Inconclusive) > 0) {
        row("inconclusive", &|point| runs_with(Verdict::Inconclusive, point), "");
    }
    row("faults with effect", &effective_faults, "");
    for &measure in measures {
        let signed = |value: f64| match value {
            0.0 => quantity(value, measure.unit()),
            ..0.0 => format!("-{}", quantity(-value, measure.unit())),
            _ => format!("+{}", quantity(value, measure.unit())),
        };
        let difference = swept.points[1].difference(&swept.points[0], measure);
        let mut text = if difference.pairs > 0 { signed(difference.median) } else { "-".into() };
        if has_spread && let Some((low, high)) = difference.interval {
            text += &format!(" ({} to {})", signed(low), signed(high));
        }
        row(measure.label(), &|point| cell_text(measure, point, has_spread), &text);
    }
    table
}

fn runs_with(verdict: Verdict, point: &CellResults) -> String {
    format!("{} of {}", count(point.count(verdict)), count(point.runs.len() as u64))
}

fn effective_faults(point: &CellResults) -> String {
    let effective = point.runs.iter().map(|run| run.facts.faults).sum();
    let planned = point.runs.iter().map(|run| run.facts.planned_faults).sum();
    format!("{} of {}", count(effective), count(planned))
}

fn cell_text(measure: Measure, point: &CellResults, has_spread: bool) -> String {
    let Summary { samples, p5, p95, .. } = point.summary(measure);
    let [p5, centre, p95] =
        [p5, point.centre(measure), p95].map(|value| quantity(value, measure.unit()));
    match samples {
        0 if point.unknown_recoveries().and(measure.phases()).is_some() => "unknown".to_string(),
        0 => "-".to_string(),
        2.. if has_spread => format!("{centre} ({p5} to {p95})"),
        _ => centre,
    }
}

fn or_empty(value: Option<impl ToString>) -> String {
    value.map_or(String::new(), |value| value.to_string())
}

/// Returns the contents of `runs.csv`: one line per run.
pub fn runs_csv(swept: &SweepResults) -> Vec<u8> {
    let mut lines = vec![header(&swept.grid, RUN_COLUMNS)];
    lines[0].extend(Measure::ALL.iter().map(|measure| format!("{measure}_{}", measure.unit())));
    for run in swept.points.iter().flat_map(|point| &point.runs) {
        let SweepFacts { verdict, digest, faults, restarts, recovery_unknown, .. } = &run.facts;
        let mut line = axis_values(&swept.grid, run.cell);
        line.extend([run.seed.to_string(), verdict.to_string(), digest.clone()]);
        line.extend([faults, restarts].map(u64::to_string));
        line.push(or_empty(recovery_unknown.map(|why| why.name())));
        line.extend(Measure::ALL.iter().map(|measure| or_empty(measure.sample(&run.facts))));
        lines.push(line);
    }
    to_csv(lines)
}

/// Returns the contents of `points.csv`: one line per cell and measure.
pub fn points_csv(swept: &SweepResults) -> Vec<u8> {
    let mut lines = vec![header(&swept.grid, POINT_COLUMNS)];
    for (cell, point) in swept.points.iter().enumerate() {
        for &measure in Measure::ALL {
            let Summary { samples, mean, error, min, p5, p50, p95, max } = point.summary(measure);
            if samples == 0 {
                continue;
            }
            let mut line = axis_values(&swept.grid, cell);
            line.extend([measure.name(), measure.unit().name()].map(str::to_string));
            line.extend([point.runs.len().to_string(), samples.to_string()]);
            line.extend([mean, error, min, p5, p50, p95, max].iter().map(f64::to_string));
            let difference = point.difference(&swept.points[0], measure);
            let (low, high) = difference.interval.unzip();
            line.extend(
                [(difference.pairs > 0).then_some(difference.median), low, high].map(or_empty),
            );
            lines.push(line);
        }
    }
    to_csv(lines)
}

fn header(grid: &Grid, columns: &str) -> Vec<String> {
    let mut names = Vec::new();
    for axis in &grid.axes {
        names.push(axis.name.clone());
        if axis.is_numeric() {
            names.push(format!("{}_{}", axis.name, axis.unit));
        }
    }
    names.extend(columns.split(',').map(String::from));
    names
}

/// Returns a cell's values for the columns of the axes.
fn axis_values(grid: &Grid, cell: usize) -> Vec<String> {
    let mut values = Vec::new();
    for (axis, point) in grid.axes.iter().zip(grid.cell(cell)) {
        values.push(point.label.clone());
        if axis.is_numeric() {
            values.push(or_empty(point.number));
        }
    }
    values
}
