//! The figure: time lost a day against the checkpoint interval.

use stormglass_scenarios::studies::sweep::grid::Unit;

use super::Advice;
use super::page::{question, time};
use crate::plot::{Axis, Colour, Dash, Layer, Look, Panel, Plot};

/// Points of a curve.
const POINTS: u32 = 60;

/// A curve for each kind of checkpoint, with marks for what was simulated.
pub(super) fn plot(advice: &Advice) -> Plot {
    let intervals = advice.answers.iter().map(|(_, answer)| answer.interval);
    let from = intervals.clone().fold(f64::MAX, f64::min) / 6.0;
    let to = intervals.fold(0.0, f64::max) * 6.0;
    let (simulated, mtbf) = (&advice.simulated, advice.cluster.mtbf);
    let mut layers = Vec::new();
    for (number, (name, answer)) in advice.answers.iter().enumerate() {
        let (look, standstill) = (Look::of(number), answer.standstill);
        let from = from.max(3.0 * standstill);
        let x = |step: u32| from * libm::pow(to / from, f64::from(step) / f64::from(POINTS));
        let lost = |interval: f64| advice.cluster.lost(simulated, standstill, interval);
        let points = (0..=POINTS).map(|step| (x(step) / 60.0, lost(x(step)) / 60.0)).collect();
        let label = name.to_string();
        layers.push(Layer::Line { points, look: Look::line(look.colour, look.dash), label });
        let failures = simulated.failures.iter().filter(|failure| failure.interval >= from);
        let mark = |interval: f64| {
            let lost = simulated.lost(interval, standstill, mtbf) / 60.0;
            (interval / 60.0, lost, lost, lost)
        };
        let points = failures.map(|failure| mark(failure.interval)).collect();
        layers.push(Layer::Marks { points, look, label: String::new() });
        let look = Look::line(Colour::Muted, Dash::Short);
        layers.push(Layer::Upright {
            x: answer.interval / 60.0,
            look,
            label: time(answer.interval),
        });
    }
    let heights = layers.iter().flat_map(Layer::heights);
    let y = Axis::around("minutes lost per day", Unit::Number, true, heights);
    let label = "checkpoint interval in minutes".to_string();
    let x = Axis { label, unit: Unit::Number, log: true, from: from / 60.0, to: to / 60.0 };
    Plot {
        title: title(advice),
        subtitle: format!(
            "{}. Lines: exact formula. Marks: simulated failures.",
            question(&advice.cluster)
        ),
        legend: Vec::new(),
        panels: vec![Panel { title: String::new(), x, y, layers }],
        columns: 1,
        notes: vec![format!("Stormglass {}.", env!("CARGO_PKG_VERSION"))],
    }
}

/// The answer in a sentence.
pub(super) fn title(advice: &Advice) -> String {
    let (_, first) = &advice.answers[0];
    let otherwise = advice.answers.get(1).map_or(String::new(), |(name, other)| {
        format!(", or every {} if checkpoints are {name}", time(other.interval))
    });
    format!("Take a checkpoint every {}{otherwise}", time(first.interval))
}
