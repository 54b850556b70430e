//! Figure of the recovery time, split into its phases, against a numeric setting.

use stormglass_studies::sweep::SweepResults;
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
pub(super) const PHASES: [(Measure, Colour, Hatch); 7] = [
    (Measure::Detection, Colour::Vermillion, Hatch::Plain),
    (Measure::Rescheduling, Colour::Purple, Hatch::Crossed),
    (Measure::Restore, Colour::Orange, Hatch::Rising),
    (Measure::Stalled, Colour::Muted, Hatch::Plain),
    (Measure::Replay, Colour::Blue, Hatch::Plain),
    (Measure::CatchUp, Colour::Sky, Hatch::Falling),
    (Measure::CommitWait, Colour::Green, Hatch::Horizontal),
];

/// Recovery times at one x value, in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RecoveryBreakdown {
    /// The value of the varied setting, in the unit of its axis.
    pub x: f64,
    /// Median duration of each phase.
    pub phases: [f64; 7],
    /// Statistics of the whole recovery time.
    pub total: Summary,
}

impl RecoveryBreakdown {
    /// Returns the longest phase, with those that are nearly as long.
    fn longest_phases(&self) -> Vec<&'static str> {
        let least = self.phases.into_iter().fold(0.0, f64::max) * (1.0 - FALLBACK_RELATIVE_DIFF);
        let longest = self.phases.into_iter().zip(PHASES).filter(|(length, _)| *length > least);
        longest.map(|(_, (measure, ..))| measure.label()).collect()
    }
}

/// Builds the plot: a stacked bar of the phases for each point of the first axis.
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
        panels: vec![stacked_panel(axis, input.swept, Measure::RecoveryTime, &PHASES)],
        columns: 1,
        notes: input.notes.to_vec(),
    }
}

/// Returns a bar of `parts` for each cell, and a mark with the spread of `total`.
pub(super) fn stacked_panel(
    axis: &GridAxis,
    swept: &SweepResults,
    total: Measure,
    parts: &[(Measure, Colour, Hatch)],
) -> Panel {
    let mut cells = swept.along_first_axis();
    cells.sort_by(|(a, _), (b, _)| a.total_cmp(b));
    let x_values = Vec::from_iter(cells.iter().map(|(x, _)| *x));
    // Use a logarithmic axis if the first three values grow by a roughly constant factor.
    let is_geometric = matches!(x_values[..], [a, b, c, ..] if (a * c / (b * b) - 1.0).abs() < 0.1);
    let log = is_geometric || Axis::suits_log_scale(x_values.iter().copied());
    // Leave room for half a bar at both ends.
    let mut x = Axis::covering(&axis.name, axis.unit, log, x_values.iter().copied());
    if let [first, .., last] = x_values[..] {
        let half_step = 0.45 / (x_values.len() - 1) as f64;
        let (factor, margin) = (libm::pow(last / first, half_step), (last - first) * half_step);
        (x.from, x.to) =
            if log { (first / factor, last * factor) } else { (first - margin, last + margin) };
    }
    x.label += if log { " (logarithmic)" } else { "" };
    cells.retain(|(_, cell)| cell.summary(total).samples > 0);
    let (mut layers, mut tops) = (Vec::new(), vec![0.0; cells.len()]);
    for &(part, colour, hatch) in parts {
        if cells.iter().all(|(_, cell)| cell.centre(part) == 0.0) {
            continue;
        }
        let mut points = Vec::new();
        for ((x, cell), top) in cells.iter().zip(&mut tops) {
            let bottom = *top;
            *top += cell.centre(part);
            points.push((*x, bottom, *top));
        }
        let look = SeriesStyle::new(colour, Dash::Solid, Mark::None, hatch);
        layers.push(Layer::Bars { points, look, label: part.label().to_string() });
    }
    let totals = cells.iter().map(|(x, cell)| {
        let Summary { p5, p95, .. } = cell.summary(total);
        (*x, cell.centre(total), p5, p95)
    });
    let look = SeriesStyle::new(Colour::Ink, Dash::Solid, Mark::Diamond, Hatch::Plain);
    layers.push(Layer::Marks { points: totals.collect(), look, label: String::new() });
    let y = Axis::linear(total.label(), total.unit(), layers.iter().flat_map(Layer::y_values));
    Panel { title: String::new(), x, y, layers }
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
    let longest = last.longest_phases();
    let place = match breakdowns.iter().all(|bar| bar.longest_phases() == longest) {
        true => String::new(),
        false => format!("at {} ", quantity(last.x, axis.unit)),
    };
    // If output waits for a commit anyway, a faster replay or catch-up may only lengthen that wait,
    // so these phases are not named as the cause.
    let is_longest = |phase: &Measure| longest == [phase.label()];
    let [.., commit_wait] = last.phases;
    if commit_wait > 0.0 && [Measure::Replay, Measure::CatchUp].iter().any(is_longest) {
        return format!(
            "{trend}; at {} recovery ends only with the next commit",
            quantity(last.x, axis.unit)
        );
    }
    match &longest[..] {
        [] => trend,
        [only] => format!("{trend}; {place}the longest phase is {only}"),
        [others @ .., last] => {
            format!("{trend}; {place}the longest phases are {} and {last}", others.join(", "))
        }
    }
}
