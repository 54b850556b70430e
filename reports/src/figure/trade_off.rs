//! Figure of the cost and the recovery time by checkpoint interval.
//!
//! A cell holds the runs of one interval. The figure has two panels of stacked bars, overhead and
//! recovery time, and shades the range of intervals with the lowest overhead.

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{GridAxis, Unit};
use stormglass_studies::sweep::{CellResults, SweepResults};
use stormglass_studies::trade_off::NEGLIGIBLE_COST;

use super::input::{FigureInput, with_readable_name};
use super::phases::{PHASES, stacked_panel};
use super::shape::range_text;
use crate::plot::{Colour, Dash, Hatch, Layer, Panel, Plot, SeriesStyle, quantity};

pub(super) const MEASURES: [Measure; 5] = [
    Measure::Overhead,
    Measure::Snapshots,
    Measure::RepeatedWork,
    Measure::DownShare,
    Measure::RecoveryTime,
];
/// The parts of the overhead, each with the style of its bars.
const COSTS: [(Measure, Colour, Hatch); 3] = [
    (Measure::DownShare, Colour::Vermillion, Hatch::Plain),
    (Measure::RepeatedWork, Colour::Blue, Hatch::Plain),
    (Measure::Snapshots, Colour::Orange, Hatch::Rising),
];

/// The parts of the figure that no run measures.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Annotations {
    /// The assumptions about failures and load, which start the subtitle.
    pub subtitle: String,
    /// Configured intervals to mark, in seconds, each with its label.
    pub settings: Vec<(&'static str, f64)>,
    /// Optimal intervals according to formulas such as Young's, in seconds, each with its label.
    pub formulas: Vec<(&'static str, f64)>,
}

pub(super) fn cost_panel(axis: &GridAxis, swept: &SweepResults) -> Panel {
    let mut panel = stacked_panel(axis, swept, Measure::Overhead, &COSTS);
    panel.title = "Overhead".into();
    panel.y.label = "share of a task's time".into();
    panel
}

/// Returns the cheapest cell whose runs all pass and recover, and the adjacent such cells whose
/// extra cost is negligible.
fn best_range(swept: &SweepResults) -> Vec<(f64, &CellResults)> {
    let cost = |(_, cell): &(f64, &CellResults)| match cell.unknown_recoveries() {
        None if cell.failed() == 0 => cell.centre(Measure::Overhead),
        _ => f64::INFINITY,
    };
    let cells = swept.along_first_axis();
    let lowest = cells.iter().map(cost).fold(f64::MAX, f64::min);
    let mut ranges = cells.split(|cell| cost(cell) > lowest + NEGLIGIBLE_COST);
    ranges.find(|range| range.iter().any(|cell| cost(cell) == lowest)).unwrap_or_default().to_vec()
}

/// States the result. `best` is the best range, and `tried` the number of all intervals.
fn title(best: &[(f64, &CellResults)], tried: usize) -> String {
    let centres = |measure| best.iter().map(move |(_, cell)| cell.centre(measure));
    let cost = quantity(centres(Measure::Overhead).fold(0.0, f64::max), Unit::Share);
    let recovery = range_text(centres(Measure::RecoveryTime), Unit::Seconds);
    let intervals = range_text(best.iter().map(|(interval, _)| *interval), Unit::Seconds);
    if best.is_empty() {
        "At no interval tried do all runs pass and recover".into()
    } else if best.len() == tried {
        format!(
            "All intervals tried, {intervals}, cost about the same: up to {cost} of task time. \
             Recovery takes {recovery}"
        )
    } else {
        format!(
            "Overhead is lowest (within 1 percentage point) at intervals of {intervals}: up to \
             {cost} of task time. Recovery then takes {recovery}"
        )
    }
}

pub(super) fn plot(input: &FigureInput<'_>, annotations: &Annotations) -> Plot {
    let (swept, axis) = (input.swept, &with_readable_name(&input.swept.grid.axes[0]));
    let mut recovery = stacked_panel(axis, swept, Measure::RecoveryTime, &PHASES);
    recovery.title = "Recovery time".into();
    recovery.y.label = "from the failure until outputs are on time again".into();
    let (mut panels, best) = (vec![cost_panel(axis, swept), recovery], best_range(swept));
    mark(&mut panels[0], &annotations.formulas, SeriesStyle::line(Colour::Purple, Dash::Dots));
    for panel in &mut panels {
        mark(panel, &annotations.settings, SeriesStyle::line(Colour::Ink, Dash::Short));
        let (Some((first, _)), Some((last, _))) = (best.first(), best.last()) else { continue };
        // Shade the best range, widened by half a bar on each side. The axis begins half a bar
        // before the first interval, which gives that margin as a factor.
        let margin = swept.along_first_axis()[0].0 / panel.x.from;
        let end = panel.x.to.min(last * margin);
        let points = [first / margin, end].map(|x| (x, 0.0, panel.y.to)).to_vec();
        let look = SeriesStyle::line(Colour::Sky, Dash::Solid);
        panel.layers.push(Layer::Vertical { x: first / margin, look, label: "best range".into() });
        panel.layers.insert(0, Layer::Band { points, look });
    }
    let subtitle = format!(
        "{} Bars: means. Lines: 5th to 95th percentile of the seeds. Best range: within one \
         percentage point of the lowest overhead.",
        annotations.subtitle.replace('`', "\"")
    );
    let (title, notes) = (title(&best, swept.points.len()), input.notes.to_vec());
    Plot { title, subtitle, legend: Vec::new(), panels, columns: 1, notes }
}

/// Draws a line at each interval that lies on the axis.
fn mark(panel: &mut Panel, intervals: &[(&str, f64)], look: SeriesStyle) {
    for &(name, x) in intervals {
        if (panel.x.from..=panel.x.to).contains(&x) {
            let label = format!("{name} {}", quantity(x, Unit::Seconds));
            panel.layers.push(Layer::Vertical { x, look, label });
        }
    }
}
