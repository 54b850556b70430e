//! Renders a sweep as one self-contained HTML page: the figure, its numbers, and its command.

use stormglass_studies::sweep::SweepResults;
use stormglass_studies::sweep::facts::Measure;

use crate::html::document::{Document, Section, TableRow};
use crate::page::Align::{Left, Right};
use crate::plot::{Plot, quantity};

/// Contents of the page.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// Question that the figure answers, if it is a shipped figure.
    pub question: Option<&'a str>,
    pub plot: &'a Plot,
    pub swept: &'a SweepResults,
    /// Columns of the table.
    pub measures: &'a [Measure],
    /// Comparison with the formulas, as text; may be empty.
    pub formula_comparison: &'a str,
    /// Command that repeats the sweep.
    pub command: &'a str,
}

pub fn html(page: &Page<'_>) -> String {
    let formulas = Section::new("formulas", "Comparison with the formulas", "")
        .with_text(page.formula_comparison);
    let document = Document {
        title: page.plot.title.clone(),
        headline: page.question.unwrap_or(&page.plot.title).to_string(),
        command: page.command.to_string(),
        sections: vec![
            Section::figure(crate::plot::svg(page.plot)),
            formulas,
            numbers(page.swept, page.measures),
        ],
        ..Document::default()
    };
    document.html()
}

fn numbers(swept: &SweepResults, measures: &[Measure]) -> Section {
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
