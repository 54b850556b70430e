//! Figure of useful work against the checkpoint interval, compared with the formulas of Young and
//! Daly and with the exact formula.
//!
//! *Useful work* is the share of a task's time that is not lost to checkpoints, restarts and
//! repeated work. The formulas predict the interval that maximizes it from the checkpoint cost and
//! the mean time between failures (MTBF).

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{GridAxis, Unit};
use stormglass_studies::sweep::statistics::DataPoint;
use stormglass_studies::sweep::useful_work::{FormulaParameters, UsefulWorkComparison, compare};

use super::shape::{differ, range_text};
use super::trade_off::cost_panel;
use crate::figure::input::{FigureInput, with_readable_name};
use crate::page::Table;
use crate::plot::{Axis, Colour, Dash, Hatch, Layer, Mark, Panel, Plot, SeriesStyle, quantity};
use crate::report::PagePart;

#[cfg(test)]
mod tests;

/// Useful work as measured and as predicted by the formulas.
#[derive(Clone, Debug)]
pub struct MeasuredWork {
    /// The checkpoint cost, MTBF and restart time that the formulas use.
    pub assumptions: FormulaParameters,
    /// Measurement and prediction at each interval, shortest first.
    pub compared: Vec<UsefulWorkComparison>,
    /// Result with an adaptive interval, if that was run: the share of useful work, its standard
    /// error, and the median final interval in seconds.
    pub adaptive: Option<(f64, f64, f64)>,
}

/// Computes useful work from a sweep over intervals, or returns `None` if the formulas do not apply
/// to the scenario.
pub fn analyse(input: &FigureInput<'_>) -> Option<MeasuredWork> {
    let assumptions = FormulaParameters::of(input.scenario)?;
    let mut points = input.swept.along_first_axis();
    points.retain(|(_, point)| !point.runs.is_empty());
    let compared = compare(assumptions, &points);
    let grid = &input.swept.grid;
    // The adaptive interval is the point of the axis that has no number.
    let adaptive_cell = (0..grid.cells()).find(|cell| grid.cell(*cell)[0].number.is_none());
    let adaptive = adaptive_cell.map(|cell| {
        let point = &input.swept.points[cell];
        let work = point.summary(Measure::UsefulWork);
        (work.mean, work.error, point.summary(Measure::Interval).p50)
    });
    Some(MeasuredWork { assumptions, compared, adaptive })
}

impl MeasuredWork {
    /// Returns the parameters, the predicted intervals and the measurements. Times are in seconds.
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!({
            "assumptions": self.assumptions,
            "young": self.assumptions.young(),
            "daly": self.assumptions.daly(),
            "exact": self.assumptions.optimal_period(),
            "points": self.compared,
        })
    }

    /// Renders the table of intervals, followed by the verdict.
    pub fn section(&self) -> PagePart {
        let columns =
            ["interval", "failures", "useful work", "error", "formula", "diff", "corrected"];
        let mut table = Table::default().numbers(&columns);
        for row in &self.compared {
            let [work, error, formula, corrected] =
                [row.measured, row.error, row.formula, row.adjusted_formula()]
                    .map(|share| format!("{share:.4}"));
            let (failures, diff) = (row.failures.to_string(), format!("{:.1} se", row.z_score()));
            table.row([time(row.interval), failures, work, error, formula, diff, corrected]);
        }
        let mut part = PagePart::of_table("Comparison with the formulas", table);
        if let Some((work, error, interval)) = self.adaptive {
            part.line(
                "adaptive",
                format!("{work:.4}, error {error:.4}; ends at {}", time(interval)),
            );
        }
        part.paragraph(&self.verdict());
        part
    }

    /// Describes whether the measurements agree with the formula, and if not, the size
    /// and causes of the difference.
    pub fn verdict(&self) -> String {
        let outliers = self.compared.iter().filter(|point| point.z_score() > 3.0).count();
        let max_of = |measure: &dyn Fn(&UsefulWorkComparison) -> f64| {
            self.compared.iter().map(measure).fold(0.0, f64::max)
        };
        match outliers {
            0 => format!(
                "Measurements agree with the exact formula within 3 standard errors (max {}).",
                percent(max_of(&|point| point.error))
            ),
            outliers => format!(
                "Measurements differ from the exact formula by more than 3 standard errors at \
                 {outliers} of {} intervals (max {}). Up to {} is work done during checkpoints, \
                 up to {} is downtime beyond the restart.",
                self.compared.len(),
                percent(max_of(&|point| (point.measured - point.formula).abs())),
                percent(max_of(&|point| point.gap.during_checkpoint)),
                percent(max_of(&|point| point.gap.extra_downtime)),
            ),
        }
    }
}

fn time(seconds: f64) -> String {
    quantity(seconds, Unit::Seconds)
}
fn percent(share: f64) -> String {
    quantity(share, Unit::Share)
}

/// Builds the plot. Falls back to a line plot if the formulas do not apply.
pub fn plot(input: &FigureInput<'_>) -> Plot {
    let axis = &with_readable_name(&input.swept.grid.axes[0]);
    let Some(analysis) = analyse(input) else {
        return super::lines::plot(input, &[Measure::UsefulWork], None);
    };
    let FormulaParameters { cost, mtbf, restart } = analysis.assumptions;
    let subtitle = format!(
        "Scenario {}: a checkpoint blocks its task for {}; the worker crashes every {} on average \
         and restarts in {}. Spread: 2 standard errors on the left, 5th to 95th percentile on the \
         right. {}",
        input.scenario.name,
        time(cost),
        time(mtbf),
        time(restart),
        analysis.verdict(),
    );
    Plot {
        title: title(&analysis),
        subtitle,
        legend: Vec::new(),
        panels: vec![useful_work_panel(axis, &analysis), cost_panel(axis, input.swept)],
        columns: 2,
        notes: input.notes.to_vec(),
    }
}

fn useful_work_panel(axis: &GridAxis, analysis: &MeasuredWork) -> Panel {
    let intervals = analysis.compared.iter().map(|point| point.interval);
    let x = Axis::covering(&axis.name, axis.unit, true, intervals);
    let mut layers = Vec::new();
    const STEPS: u32 = 120;
    let x_at = |step: u32| x.from * libm::pow(x.to / x.from, f64::from(step) / f64::from(STEPS));
    let formula =
        (0..=STEPS).map(|step| (x_at(step), analysis.assumptions.useful_work(x_at(step))));
    layers.push(Layer::Line {
        points: formula.collect(),
        look: SeriesStyle::line(Colour::Muted, Dash::Solid),
        label: "exact formula".to_string(),
    });
    let needs_correction =
        analysis.compared.iter().any(|point| point.formula - point.adjusted_formula() > 0.01);
    if needs_correction {
        let points =
            analysis.compared.iter().map(|point| (point.interval, point.adjusted_formula()));
        let look = SeriesStyle::line(Colour::Purple, Dash::Dots);
        let label = "corrected formula".to_string();
        layers.push(Layer::Line { points: points.collect(), look, label });
    }
    if let Some((work, ..)) = analysis.adaptive {
        let look = SeriesStyle::line(Colour::Green, Dash::Long);
        layers.push(Layer::Horizontal { y: work, look, label: "adaptive".to_string() });
    }
    let markers = [
        (analysis.assumptions.young(), "Young", Colour::Vermillion, Dash::Short),
        (analysis.assumptions.daly(), "Daly", Colour::Purple, Dash::Long),
        (analysis.assumptions.optimal_period(), "exact", Colour::Muted, Dash::Solid),
    ];
    for (x, name, colour, dash) in markers {
        let label = format!("{name} {}", time(x));
        layers.push(Layer::Vertical { x, look: SeriesStyle::line(colour, dash), label });
    }
    let measured = analysis.compared.iter().map(|point| {
        let UsefulWorkComparison { interval, measured, error, .. } = *point;
        (interval, measured, measured - 2.0 * error, measured + 2.0 * error)
    });
    let look = SeriesStyle::new(Colour::Blue, Dash::Solid, Mark::Circle, Hatch::Plain);
    let label = "measured".to_string();
    layers.push(Layer::Marks { points: measured.collect(), look, label });
    let heights = || layers.iter().flat_map(Layer::y_values);
    let mut y = Axis::linear("share of the task's CPU time", Unit::Share, heights());
    y.zoom_to(heights());
    Panel { title: "Useful work".to_string(), x, y, layers }
}

/// Returns a title that names the best interval, and all that do not differ significantly from it.
pub fn title(analysis: &MeasuredWork) -> String {
    // Compare the lost share, because shares near 1 have only tiny relative differences.
    let loss = |point: &UsefulWorkComparison| DataPoint {
        x: point.interval,
        y: 1.0 - point.measured,
        error: point.error,
    };
    let line: Vec<DataPoint> = analysis.compared.iter().map(loss).collect();
    let Some(best) = line.iter().min_by(|a, b| a.y.total_cmp(&b.y)) else {
        return "No data".to_string();
    };
    let equals = line.iter().filter(|point| !differ(point, best)).map(|point| point.x);
    let intervals = range_text(equals.clone(), Unit::Seconds);
    if equals.count() == line.len() {
        format!("From {intervals} the checkpoint interval makes no measurable difference")
    } else {
        format!("Of the checkpoint intervals tried, useful work is highest at {intervals}")
    }
}
