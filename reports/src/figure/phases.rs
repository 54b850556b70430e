//! Recovery time in its five phases, against a number.

use stormglass_scenarios::studies::sweep::facts::Measure;
use stormglass_scenarios::studies::sweep::grid::GridAxis;
use stormglass_scenarios::studies::sweep::statistics::Summary;

use super::Seen;
use super::shape::{measured, sentence};
use super::titles::capital;
use crate::plot::{Axis, Colour, Dash, Hatch, Layer, Look, Mark, Panel, Plot, quantity};

#[cfg(test)]
mod tests;

/// The phases, from the first one on.
const PHASES: [(Measure, Colour, Hatch); 5] = [
    (Measure::Detection, Colour::Vermillion, Hatch::Plain),
    (Measure::Decision, Colour::Purple, Hatch::Crossed),
    (Measure::Restore, Colour::Orange, Hatch::Rising),
    (Measure::Replay, Colour::Blue, Hatch::Plain),
    (Measure::CatchUp, Colour::Sky, Hatch::Falling),
];

/// Recovery times at one number, in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Recoveries {
    /// The number.
    pub x: f64,
    /// The median of each phase.
    pub phases: [f64; 5],
    /// Recovery time.
    pub whole: Summary,
}

impl Recoveries {
    /// Share of replay and catch-up in the medians.
    fn again(&self) -> f64 {
        let all: f64 = self.phases.iter().sum();
        (self.phases[3] + self.phases[4]) / all.max(1e-12)
    }
}

/// The plot.
pub fn plot(seen: &Seen<'_>) -> Plot {
    let axis = &super::in_words(&seen.swept.grid.axes[0]);
    let others = vec![0; seen.swept.grid.axes.len() - 1];
    let recoveries = |(x, point): (f64, &stormglass_scenarios::studies::sweep::Point)| Recoveries {
        x,
        phases: PHASES.map(|(measure, ..)| point.summary(measure).p50),
        whole: point.summary(Measure::RecoveryTime),
    };
    let all = seen.swept.along(0, &others).into_iter().map(recoveries);
    let all: Vec<Recoveries> = all.filter(|recoveries| recoveries.whole.samples > 0).collect();
    let samples: u64 = all.iter().map(|recoveries| recoveries.whole.samples).sum();
    let subtitle = format!(
        "Scenario {}, by {}: time from a fault until outputs are as timely as without faults. \
         Bars: median of each phase. Marks: median and 5th to 95th percentile of the total. The \
         longest recovery of each of {} runs.",
        seen.scenario.name,
        axis.name,
        crate::words::count(samples)
    );
    Plot {
        title: title(axis, &all),
        subtitle,
        legend: Vec::new(),
        panels: vec![panel(axis, &all)],
        columns: 1,
        notes: seen.notes.to_vec(),
    }
}

fn panel(axis: &GridAxis, all: &[Recoveries]) -> Panel {
    let mut layers = Vec::new();
    for (at, (measure, colour, hatch)) in PHASES.into_iter().enumerate() {
        let points = all.iter().map(|recoveries| {
            let below: f64 = recoveries.phases[..at].iter().sum();
            (recoveries.x, below, below + recoveries.phases[at])
        });
        let look = Look::new(colour, Dash::Solid, Mark::None, hatch);
        let label = measure.label().to_string();
        layers.push(Layer::Bars { points: points.collect(), look, label });
    }
    let whole = all.iter().map(|one| (one.x, one.whole.p50, one.whole.p5, one.whole.p95));
    let look = Look::new(Colour::Ink, Dash::Solid, Mark::Diamond, Hatch::Plain);
    layers.push(Layer::Marks { points: whole.collect(), look, label: String::new() });
    let numbers = || all.iter().map(|recoveries| recoveries.x);
    let log = Axis::wants_log(numbers());
    // Room for half a bar at both ends.
    let mut x = Axis::around(&axis.name, axis.unit, log, numbers());
    if log && all.len() > 1 {
        let (first, last) = (all[0].x, all[all.len() - 1].x);
        let half = libm::pow(last / first, 0.5 / (all.len() - 1) as f64);
        (x.from, x.to) = (first / half, last * half);
    }
    let heights = layers.iter().flat_map(Layer::heights);
    let unit = Measure::RecoveryTime.unit();
    let y = Axis::around("recovery time", unit, false, heights);
    Panel { title: String::new(), x, y, layers }
}

/// How the recovery time changes, and its longest phases.
pub fn title(axis: &GridAxis, all: &[Recoveries]) -> String {
    if all.is_empty() {
        return "No run has a known recovery time".to_string();
    }
    let place = |x: f64| quantity(x, axis.unit);
    let measure = Measure::RecoveryTime;
    let line: Vec<_> = all.iter().map(|one| measured(measure, one.x, &one.whole)).collect();
    let runs = capital(&sentence(measure.label(), measure.unit(), axis, &line));
    let mostly = all.iter().position(|recoveries| recoveries.again() > 0.5);
    let stays = |from: usize| all[from..].iter().all(|recoveries| recoveries.again() > 0.5);
    match mostly {
        Some(0) if stays(0) => format!("{runs}; most of it is replay and catch-up"),
        Some(from) if stays(from) => {
            let x = place(all[from].x);
            format!("{runs}; from {x} on most of it is replay and catch-up")
        }
        _ => {
            let sums: Vec<f64> =
                (0..5).map(|phase| all.iter().map(|one| one.phases[phase]).sum()).collect();
            let (most, _) = sums
                .iter()
                .enumerate()
                .max_by(|a, b| a.1.total_cmp(b.1))
                .expect("there are five phases");
            format!("{runs}; the longest phase is {}", PHASES[most].0.label())
        }
    }
}
