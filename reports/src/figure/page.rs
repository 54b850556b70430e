//! The numbers of a sweep as a section of its HTML page.

use stormglass_studies::sweep::SweepResults;
use stormglass_studies::sweep::facts::Measure;

use crate::html::document::{Section, TableRow};
use crate::page::Align::{Left, Right};
use crate::plot::quantity;

pub fn numbers(swept: &SweepResults, measures: &[Measure]) -> Section {
    let axes = swept.grid.axes.iter().map(|axis| (axis.name.as_str(), Left));
    let columns = axes
        .chain([("runs", Right)])
        .chain(measures.iter().map(|measure| (measure.label(), Right)));
    let rows = swept.points.iter().enumerate().map(|(cell, point)| {
        let labels = swept.grid.cell(cell).into_iter().map(|point| point.label.clone());
        let runs = match point.failed() {
            0 => point.runs.len().to_string(),
            failed => format!("{}, {failed} failed", point.runs.len()),
        };
        let values = measures.iter().map(|measure| {
            let summary = point.summary(*measure);
            let [p5, p50, p95] =
                [summary.p5, summary.p50, summary.p95].map(|value| quantity(value, measure.unit()));
            match summary.samples {
                0 => String::new(),
                1 => p50,
                _ => format!("{p50} ({p5} to {p95})"),
            }
        });
        TableRow::from_iter(labels.chain([runs]).chain(values))
    });
    let note = "median (5th to 95th percentile); also in points.csv, and each run in runs.csv";
    Section::new("numbers", "Numbers", note).with_rows(&Vec::from_iter(columns), rows)
}
