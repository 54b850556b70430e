//! Figure of the time lost per day against the checkpoint interval.

use stormglass_scenarios::studies::sweep::grid::Unit;

use super::Advice;
use super::page::{describe_cluster, format_duration};
use crate::plot::{Axis, Colour, Dash, Layer, Panel, Plot, SeriesStyle};

/// Number of segments per curve.
const CURVE_SEGMENTS: u32 = 60;

/// Plots a curve for each kind of checkpoint, with marks for the simulated intervals.
pub(super) fn plot(advice: &Advice) -> Plot {
    let intervals = advice.answers.iter().map(|(_, answer)| answer.interval);
    let from = intervals.clone().fold(f64::MAX, f64::min) / 6.0;
    let to = intervals.fold(0.0, f64::max) * 6.0;
    let (simulated, mtbf) = (&advice.simulated, advice.cluster.mtbf);
    let mut layers = Vec::new();
    for (number, (name, answer)) in advice.answers.iter().enumerate() {
        let (look, standstill) = (SeriesStyle::nth(number), answer.standstill);
        let from = from.max(3.0 * standstill);
        let x =
            |step: u32| from * libm::pow(to / from, f64::from(step) / f64::from(CURVE_SEGMENTS));
        let lost = |interval: f64| advice.cluster.lost_per_day(simulated, standstill, interval);
        let points =
            (0..=CURVE_SEGMENTS).map(|step| (x(step) / 60.0, lost(x(step)) / 60.0)).collect();
        let label = name.to_string();
        layers.push(Layer::Line { points, look: SeriesStyle::line(look.colour, look.dash), label });
        let failures = simulated.failures.iter().filter(|failure| failure.interval >= from);
        let mark = |interval: f64| {
            let lost = simulated.lost_per_day(interval, standstill, mtbf) / 60.0;
            (interval / 60.0, lost, lost, lost)
        };
        let points = failures.map(|failure| mark(failure.interval)).collect();
        layers.push(Layer::Marks { points, look, label: String::new() });
        let look = SeriesStyle::line(Colour::Muted, Dash::Short);
        layers.push(Layer::Vertical {
            x: answer.interval / 60.0,
            look,
            label: format_duration(answer.interval),
        });
    }
    let heights = layers.iter().flat_map(Layer::y_values);
    let y = Axis::covering("minutes lost per day", Unit::Number, true, heights);
    let label = "checkpoint interval in minutes".to_string();
    let x = Axis { label, unit: Unit::Number, log: true, from: from / 60.0, to: to / 60.0 };
    Plot {
        title: title(advice),
        subtitle: format!(
            "{}. Lines: exact formula. Marks: simulated failures.",
            describe_cluster(&advice.cluster)
        ),
        legend: Vec::new(),
        panels: vec![Panel { title: String::new(), x, y, layers }],
        columns: 1,
        notes: vec![format!("Stormglass {}.", env!("CARGO_PKG_VERSION"))],
    }
}

/// Returns the recommendation as one sentence.
pub(super) fn title(advice: &Advice) -> String {
    let (_, first) = &advice.answers[0];
    let otherwise = advice.answers.get(1).map_or(String::new(), |(name, other)| {
        format!(", or every {} if checkpoints are {name}", format_duration(other.interval))
    });
    format!("Take a checkpoint every {}{otherwise}", format_duration(first.interval))
}
