//! Figure of the recovery time, split into its six phases, against a numeric setting.

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::GridAxis;
use stormglass_studies::sweep::statistics::Summary;

use super::shape::{FALLBACK_RELATIVE_DIFF, describe_line, to_point};
use super::titles::capitalize;
use crate::figure::input::{FigureInput, with_readable_name};
use crate::plot::{Axis, Colour, Dash, Hatch, Layer, Mark, Panel, Plot, SeriesStyle, quantity};

#[cfg(test)]
mod tests;

/// Measure and bar style of each phase, in chronological order.
pub(super) const PHASES: [(Measure, Colour, Hatch); 6] = [
    (Measure::Detection, Colour::Vermillion, Hatch::Plain),
    (Measure::Decision, Colour::Purple, Hatch::Crossed),
    (Measure::Restore, Colour::Orange, Hatch::Rising),
    (Measure::Replay, Colour::Blue, Hatch::Plain),
    (Measure::CatchUp, Colour::Sky, Hatch::Falling),
    (Measure::CommitWait, Colour::Green, Hatch::Horizontal),
];

/// Recovery times at one x value, in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RecoveryBreakdown {
    pub x: f64,
    /// Median duration of each phase.
    pub phases: [f64; 6],
    pub total: Summary,
}

impl RecoveryBreakdown {
    /// Returns the longest phase, with those that are nearly as long.
    fn longest_phases(&self) -> Vec<&'static str> {
        let least = self.phases.into_iter().fold(0.0, f64::max) * (1.0 - FALLBACK_RELATIVE_DIFF);
        let longest = self.phases.into_iter().zip(PHASES).filter(|(length, _)| *length > least);
        longest.map(|(_, (measure, ..))| measure.label()).collect()
    }

    /// Returns the share of replay and catch-up in the sum of the phase medians.
    fn reprocessing_share(&self) -> f64 {
        let [.., replay, catch_up, _] = self.phases;
        (replay + catch_up) / self.phases.iter().sum::<f64>().max(1e-12)
    }
}

pub fn plot(input: &FigureInput<'_>) -> Plot {
    let axis = &with_readable_name(&input.swept.grid.axes[0]);
    let breakdowns =
        input.swept.along_first_axis().into_iter().map(|(x, point)| RecoveryBreakdown {
            x,
            phases: PHASES.map(|(measure, ..)| point.summary(measure).p50),
            total: point.summary(Measure::RecoveryTime),
        });
    let mut known: Vec<RecoveryBreakdown> =
        breakdowns.filter(|breakdown| breakdown.total.samples > 0).collect();
    known.sort_by(|a, b| a.x.total_cmp(&b.x));
    let samples: u64 = known.iter().map(|breakdown| breakdown.total.samples).sum();
    let subtitle = format!(
        "Scenario {}, by {}: time from a fault until outputs are as timely as without faults. \
         Bars: median of each phase; medians need not add up. Marks: median and 5th to 95th \
         percentile of the total. The longest recovery of each of {} runs.",
        input.scenario.name,
        axis.name,
        crate::text::words::count(samples)
    );
    Plot {
        title: title(axis, &known),
        subtitle,
        legend: Vec::new(),
        panels: vec![panel(axis, &known)],
        columns: 1,
        notes: input.notes.to_vec(),
    }
}

fn panel(axis: &GridAxis, breakdowns: &[RecoveryBreakdown]) -> Panel {
    let parts = PHASES.map(|(measure, colour, hatch)| (measure.label(), colour, hatch));
    let bars = Vec::from_iter(breakdowns.iter().map(|breakdown| (breakdown.x, breakdown.phases)));
    let log = Axis::suits_log_scale(bars.iter().map(|(x, _)| *x));
    let (x, mut layers) = stacked_bars(axis, parts, &bars, log);
    let totals = breakdowns
        .iter()
        .map(|RecoveryBreakdown { x, total, .. }| (*x, total.p50, total.p5, total.p95));
    let look = SeriesStyle::new(Colour::Ink, Dash::Solid, Mark::Diamond, Hatch::Plain);
    layers.push(Layer::Marks { points: totals.collect(), look, label: String::new() });
    let heights = layers.iter().flat_map(Layer::y_values);
    let y = Axis::linear("recovery time", Measure::RecoveryTime.unit(), heights);
    Panel { title: String::new(), x, y, layers }
}

/// Returns the horizontal axis and the layers of bars, each with its x and its parts' heights.
pub(super) fn stacked_bars<const N: usize>(
    axis: &GridAxis,
    parts: [(&str, Colour, Hatch); N],
    bars: &[(f64, [f64; N])],
    log: bool,
) -> (Axis, Vec<Layer>) {
    let mut layers = Vec::new();
    for (part, (label, colour, hatch)) in parts.into_iter().enumerate() {
        let points = bars.iter().map(|(x, heights)| {
            let below: f64 = heights[..part].iter().sum();
            (*x, below, below + heights[part])
        });
        let look = SeriesStyle::new(colour, Dash::Solid, Mark::None, hatch);
        layers.push(Layer::Bars { points: points.collect(), look, label: label.to_string() });
    }
    // Leave room for half a bar at both ends.
    let mut x = Axis::covering(&axis.name, axis.unit, log, bars.iter().map(|(x, _)| *x));
    if let [(first, _), .., (last, _)] = bars {
        let half_step = 0.45 / (bars.len() - 1) as f64;
        let (factor, margin) = (libm::pow(last / first, half_step), (last - first) * half_step);
        (x.from, x.to) =
            if log { (first / factor, last * factor) } else { (first - margin, last + margin) };
    }
    x.label += if log { " (logarithmic)" } else { "" };
    (x, layers)
}

/// Describes how the recovery time changes along the axis, and which phases dominate.
pub fn title(axis: &GridAxis, breakdowns: &[RecoveryBreakdown]) -> String {
    let Some(last) = breakdowns.last() else {
        return "No run has a known recovery time".to_string();
    };
    let measure = Measure::RecoveryTime;
    let line: Vec<_> = breakdowns
        .iter()
        .map(|breakdown| to_point(measure, breakdown.x, &breakdown.total))
        .collect();
    let trend = capitalize(&describe_line(measure.label(), measure.unit(), axis, &line));
    let is_reprocessing = |breakdown: &RecoveryBreakdown| breakdown.reprocessing_share() > 0.5;
    let first = breakdowns.iter().position(is_reprocessing);
    match first.filter(|from| breakdowns[*from..].iter().all(is_reprocessing)) {
        Some(0) => format!("{trend}; most of it is replay and catch-up"),
        Some(from) => {
            let x = quantity(breakdowns[from].x, axis.unit);
            format!("{trend}; from {x} on most of it is replay and catch-up")
        }
        None => {
            let longest = last.longest_phases();
            let place = match breakdowns.iter().all(|bar| bar.longest_phases() == longest) {
                true => String::new(),
                false => format!("at {} ", quantity(last.x, axis.unit)),
            };
            match &longest[..] {
                [] => trend,
                [only] => format!("{trend}; {place}the longest phase is {only}"),
                [others @ .., last] => {
                    let others = others.join(", ");
                    format!("{trend}; {place}the longest phases are {others} and {last}")
                }
            }
        }
    }
}
