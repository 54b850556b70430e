//! Figure of the cost and the recovery time by checkpoint interval.
//!
//! A cell holds the runs of one interval. The figure has three panels: the overhead against the
//! recovery time, and the parts of each as stacked bars. It shades the range of intervals with the
//! best trade-off, unless the cost of a snapshot is a guess.

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{GridAxis, Unit};
use stormglass_studies::sweep::{CellResults, SweepResults};
use stormglass_studies::trade_off::NEGLIGIBLE_COST;

use super::input::{FigureInput, with_readable_name};
use super::phases::{PHASES, stacked_panel};
use super::shape::range_text;
use crate::plot::{Axis, Colour, Dash, Hatch, Layer, Panel, Plot, SeriesStyle, quantity};
use crate::text::words::unless_empty;

pub(super) const MEASURES: [Measure; 5] = [
    Measure::Overhead,
    Measure::Snapshots,
    Measure::RepeatedWork,
    Measure::DownShare,
    Measure::RecoveryTime,
];
/// Share of the recovery time up to which a difference does not matter.
const NEGLIGIBLE_DELAY: f64 = 0.1;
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
    /// Whether the job states no cost of a snapshot, so that no interval can be recommended.
    pub is_guess: bool,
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

/// The runs of one interval, which is in seconds.
type Cell<'a> = (f64, &'a CellResults);

/// Returns the intervals with the best trade-off. Of those whose runs all pass and recover, and
/// whose extra cost is negligible, it is the one that recovers soonest and its equal neighbours.
fn best_range(swept: &SweepResults) -> Vec<Cell<'_>> {
    let cost = |(_, cell): &Cell<'_>| match cell.unknown_recoveries() {
        None if cell.failed() == 0 => cell.centre(Measure::Overhead),
        _ => f64::INFINITY,
    };
    let cells = swept.along_first_axis();
    let cheap = cells.iter().map(cost).fold(f64::MAX, f64::min) + NEGLIGIBLE_COST;
    let time = |cell: &Cell<'_>| match cost(cell) <= cheap {
        true => cell.1.centre(Measure::RecoveryTime),
        false => f64::INFINITY,
    };
    let soonest = cells.iter().map(time).fold(f64::MAX, f64::min);
    let mut ranges = cells.split(|cell| time(cell) > soonest * (1.0 + NEGLIGIBLE_DELAY));
    ranges.find(|range| range.iter().any(|cell| time(cell) == soonest)).unwrap_or_default().to_vec()
}

/// States the result for some intervals: the best ones, or all if the overhead is a guess.
fn title(cells: &[Cell<'_>], is_guess: bool) -> String {
    let [cost, recovery] = [Measure::Overhead, Measure::RecoveryTime].map(|measure| {
        range_text(cells.iter().map(|(_, cell)| cell.centre(measure)), measure.unit())
    });
    let intervals = range_text(cells.iter().map(|(interval, _)| *interval), Unit::Seconds);
    if cells.is_empty() {
        "At no interval tried do all runs pass and recover".into()
    } else if is_guess {
        format!(
            "Recovery takes {recovery} at intervals of {intervals}. The overhead is a guess: \
             measure how long a snapshot blocks a task, and set topology.snapshot-cpu"
        )
    } else {
        format!(
            "The best trade-off is a checkpoint every {intervals}: the overhead is {cost} of task \
             time, and recovery takes {recovery}"
        )
    }
}

/// Returns the overhead against the recovery time, with a named point for each interval.
fn curve_panel(cells: &[Cell<'_>], best: &[Cell<'_>], annotations: &Annotations) -> Panel {
    let (mut points, mut names) = (Vec::new(), Vec::new());
    for (interval, cell) in cells {
        let point = (cell.centre(Measure::RecoveryTime), cell.centre(Measure::Overhead));
        let settings = annotations.settings.iter().filter(|(_, setting)| setting == interval);
        let mut remarks = Vec::from_iter(settings.map(|(name, _)| *name));
        remarks.extend(best.iter().find(|(other, _)| other == interval).map(|_| "best"));
        let remarks = unless_empty(" (", &remarks.join(", "), ")");
        points.push(point);
        names.push((point, quantity(*interval, Unit::Seconds) + &remarks));
    }
    let [x, y] = [Measure::RecoveryTime, Measure::Overhead].map(|measure| {
        let values = || cells.iter().map(|(_, cell)| cell.centre(measure));
        let log = Axis::suits_log_scale(values());
        let label = measure.label().to_string() + if log { " (logarithmic)" } else { "" };
        // The names need room beyond the outermost points.
        let padded = values().flat_map(|value| [value / 1.1, value * 1.1]);
        Axis::covering(&label, measure.unit(), log, padded)
    });
    let line = Layer::Line { points, look: SeriesStyle::nth(0), label: String::new() };
    let title = "Trade-off, with one point for each checkpoint interval".into();
    Panel { title, x, y, layers: vec![line, Layer::Names { names }] }
}

pub(super) fn plot(input: &FigureInput<'_>, annotations: &Annotations) -> Plot {
    let (swept, axis) = (input.swept, &with_readable_name(&input.swept.grid.axes[0]));
    let mut recovery = stacked_panel(axis, swept, Measure::RecoveryTime, &PHASES);
    recovery.title = "Recovery time".into();
    recovery.y.label = "from the failure until outputs are on time again".into();
    let mut panels = vec![cost_panel(axis, swept), recovery];
    let best = if annotations.is_guess { Vec::new() } else { best_range(swept) };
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
    let mut known = swept.along_first_axis();
    known.retain(|(_, cell)| cell.summary(Measure::RecoveryTime).samples > 0);
    panels.insert(0, curve_panel(&known, &best, annotations));
    let mut subtitle = annotations.subtitle.replace('`', "\"")
        + " Points and bars: means. Lines on bars: 5th to 95th percentile of the seeds.";
    if !best.is_empty() {
        subtitle += " Best: within one percentage point of the lowest overhead, and within 10 % \
                     of the shortest recovery among those.";
    }
    let title = title(if annotations.is_guess { &known } else { &best }, annotations.is_guess);
    let notes = input.notes.to_vec();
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
