//! Line figures: medians against the first axis, with one line per point of the second axis, and
//! one panel per measure and combination of further axes.

use stormglass_studies::sweep::SweepResults;
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::GridAxis;
use stormglass_studies::sweep::statistics::Summary;

use super::titles::{self, TitleSubject};
use crate::figure::input::{FigureInput, with_readable_name};
use crate::figure::series::{PanelData, Series, centre_and_band};
use crate::plot::{Axis, Layer, Panel, Plot, SeriesStyle};

/// Builds the line plot. `subject` selects how the title is phrased.
pub fn plot(input: &FigureInput<'_>, measures: &[Measure], subject: Option<TitleSubject>) -> Plot {
    let data = collect_panels(input, measures);
    let axis = &with_readable_name(&input.swept.grid.axes[0]);
    // Panels with the same lines share a legend.
    let has_legend = data.len() > 1 && data[0].series.len() > 1;
    let lines = if has_legend { &data[0].series[..] } else { &[] };
    let legend =
        lines.iter().enumerate().map(|(index, line)| (SeriesStyle::nth(index), line.label.clone()));
    let panels: Vec<Panel> = data.iter().map(|shown| panel(axis, shown, &data)).collect();
    let columns = match panels.len() {
        1 => 1,
        3 => 3,
        _ => 2,
    };
    Plot {
        title: titles::title(subject, axis, &data),
        subtitle: subtitle(input, measures),
        legend: legend.collect(),
        panels,
        columns,
        notes: input.notes.to_vec(),
    }
}

/// Threshold above which a share is plotted as its complement: 94 % and 98 % look alike, but 6 %
/// and 2 % do not.
const COMPLEMENT_THRESHOLD: f64 = 0.8;

/// Groups the cells of the sweep into panels and lines.
fn collect_panels(input: &FigureInput<'_>, measures: &[Measure]) -> Vec<PanelData> {
    let is_nearly_one = |measure: Measure| {
        let summaries = input.swept.points.iter().map(|point| point.summary(measure));
        summaries
            .filter(|summary| summary.samples > 0)
            .all(|summary| centre_and_band(measure, &summary).0 >= COMPLEMENT_THRESHOLD)
    };
    let plotted_measure = |measure: &Measure| match measure.complement() {
        Some(missing) if is_nearly_one(*measure) => missing,
        _ => *measure,
    };
    let SweepResults { grid, points: cells } = input.swept;
    let lines = grid.axes.get(1).map_or(1, |axis| axis.points.len());
    // One panel per combination of points on the third and later axes, which vary fastest.
    let facets: usize = grid.axes.iter().skip(2).map(|axis| axis.points.len()).product();
    // Cells are in row-major order, so those of one line are `lines * facets` apart.
    let series = |measure, first_cell: usize| {
        let line_cells = cells[first_cell..].iter().step_by(lines * facets);
        let along = grid.axes[0].points.iter().zip(line_cells);
        let along = along.filter_map(|(x, cell)| Some((x.number?, cell.summary(measure))));
        let label = grid.labels(first_cell).into_iter().nth(1).unwrap_or_default();
        let mut points = Vec::from_iter(along.filter(|(_, summary)| summary.samples > 0));
        points.sort_by(|(left, _), (right, _)| left.total_cmp(right));
        Series { label, points }
    };
    let mut panels = Vec::new();
    for measure in measures.iter().map(plotted_measure) {
        panels.extend((0..facets).map(|facet| PanelData {
            measure,
            facet: grid.labels(facet).get(2..).unwrap_or_default().join(", "),
            series: (0..lines).map(|line| series(measure, line * facets + facet)).collect(),
        }));
    }
    panels
}

/// Describes the scenario, the axes and the statistics in one or two sentences.
fn subtitle(input: &FigureInput<'_>, measures: &[Measure]) -> String {
    let axes = &input.swept.grid.axes;
    let runs = input.swept.points.iter().map(|point| point.runs.len()).max().unwrap_or(0);
    let axes: Vec<String> = axes.iter().map(|axis| with_readable_name(axis).name).collect();
    let mut out = format!("Scenario {}, by {}. ", input.scenario.name, axes.join(" and "));
    out += &match runs {
        1 => "One run per point.".to_string(),
        runs => format!("Median and 5th to 95th percentile of {runs} runs per point."),
    };
    if runs > 1 && measures.iter().any(|measure| measure.is_averaged()) {
        out += " Counts and shares: mean ± 2 standard errors.";
    }
    out
}

/// Builds one panel. Panels of the same measure share their axis ranges, so that they can be
/// compared.
fn panel(axis: &GridAxis, data: &PanelData, all_panels: &[PanelData]) -> Panel {
    let same_measure = || all_panels.iter().filter(|other| other.measure == data.measure);
    let points =
        || same_measure().flat_map(|panel| &panel.series).flat_map(|series| &series.points);
    let unit = data.measure.unit();
    let stats = |summary: &Summary| centre_and_band(data.measure, summary);
    let heights = || points().flat_map(|(_, summary)| <[f64; 3]>::from(stats(summary)));
    let log = Axis::suits_log_scale(heights());
    let has_labels = all_panels.len() == 1 && data.series.len() > 1;
    let mut layers = Vec::new();
    for (number, series) in data.series.iter().enumerate() {
        let look = SeriesStyle::nth(number);
        let band = series.points.iter().map(|(x, summary)| {
            let (_, low, high) = stats(summary);
            (*x, low, high)
        });
        layers.push(Layer::Band { points: band.collect(), look });
    }
    for (number, series) in data.series.iter().enumerate() {
        let points = series.points.iter().map(|(x, summary)| (*x, stats(summary).0)).collect();
        let label = if has_labels { series.label.clone() } else { String::new() };
        layers.push(Layer::Line { points, look: SeriesStyle::nth(number), label });
    }
    let numbers = || axis.points.iter().filter_map(|point| point.number);
    let mut x = Axis::covering(&axis.name, axis.unit, Axis::suits_log_scale(numbers()), numbers());
    if !x.log {
        x.zoom_to(numbers());
    }
    let mut y = Axis::covering(data.measure.label(), unit, log, heights());
    if !log {
        y.zoom_to(heights());
    }
    Panel { title: data.facet.clone(), x, y, layers }
}
