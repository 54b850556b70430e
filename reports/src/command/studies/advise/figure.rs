//! Figure of the recovery time and the latency against the checkpoint interval.

use stormglass_sim::time::Span;
use stormglass_studies::advise::Advice;
use stormglass_studies::failover::TriedSettings;
use stormglass_studies::sweep::grid::Unit;

use super::page::AdvicePage;
use crate::plot::{Axis, Colour, Dash, Layer, Panel, Plot, SeriesStyle};

/// Label of a line, and its value for some settings.
type Series = (&'static str, fn(&TriedSettings) -> f64);

/// Plots the advised settings at each interval of `curve`, and marks today's and the advised ones.
pub(super) fn plot(page: &AdvicePage<'_>, curve: &[TriedSettings]) -> Plot {
    let Advice { today, advised, .. } = page.advice;
    let panel = |label: &str, series: &[Series], goal: Option<Span>| {
        let lines = series.iter().zip([Dash::Solid, Dash::Long]).map(|((label, value), dash)| {
            let points = curve
                .iter()
                .map(|settings| (settings.interval(), value(settings)))
                .filter(|(_, y)| y.is_finite());
            Layer::Line {
                points: points.collect(),
                look: SeriesStyle::line(Colour::Blue, dash),
                label: label.to_string(),
            }
        });
        let mut layers: Vec<Layer> = lines.filter(|line| !line.y_values().is_empty()).collect();
        let muted = SeriesStyle::line(Colour::Muted, Dash::Short);
        layers.extend(goal.map(|goal| Layer::Horizontal {
            y: goal.as_secs_f64(),
            look: muted,
            label: "goal".into(),
        }));
        for (style_index, settings) in [(1, today), (2, advised)] {
            let (_, value) = series[0];
            let y = value(settings);
            layers.extend(y.is_finite().then(|| Layer::Marks {
                points: vec![(settings.interval(), y, y, y)], // No error bar.
                look: SeriesStyle::nth(style_index),
                label: String::new(),
            }));
        }
        let intervals =
            curve.iter().chain([today]).map(TriedSettings::interval).filter(|x| *x > 0.0);
        let is_log = true;
        let x = Axis::covering("checkpoint interval", Unit::Seconds, is_log, intervals);
        let heights = layers.iter().flat_map(Layer::y_values).chain([0.0, 0.001]);
        let y = Axis::linear(label, Unit::Seconds, heights);
        Panel { title: String::new(), x, y, layers }
    };
    let recovery: [Series; 2] = [
        ("worst", TriedSettings::worst_recovery),
        ("median", |settings| {
            settings.outages.map_or(f64::INFINITY, |outages| outages.typical.recovery)
        }),
    ];
    Plot {
        title: page.title(),
        subtitle: format!("{}. Lines: the advised settings at other intervals.", page.job()),
        legend: vec![
            (SeriesStyle::nth(1), "today".into()),
            (SeriesStyle::nth(2), page.advised_label().into()),
        ],
        panels: vec![
            panel("recovery time", &recovery, page.goals.max_recovery),
            panel("latency", &[("", TriedSettings::latency)], page.goals.max_latency),
        ],
        columns: 2,
        notes: vec![format!("Stormglass {}.", env!("CARGO_PKG_VERSION"))],
    }
}
