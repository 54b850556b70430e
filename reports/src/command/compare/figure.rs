//! Figure of a comparison. The title states the conclusion that the data supports.

use stormglass_scenarios::studies::compare::{COMPARISON_METRICS, ComparisonMetric};
use stormglass_scenarios::studies::sweep::grid::Unit;

use super::page::describe_scope;
use super::results::Results;
use crate::figure::titles::capitalize;
use crate::plot::{Axis, Layer, Panel, Plot, SeriesStyle, quantity};
use crate::words::{count, plural};

/// Metrics that the title can mention, each with the phrase for the best variant.
const HEADLINE_METRICS: [(&str, &str); 2] =
    [("recovery-time", "the job is back to normal soonest"), ("latency-p50", "latency is lowest")];

/// Minimum number of pairs for a confidence interval.
pub(super) const MIN_PAIRS: u64 = 6;

/// Plots one panel per metric, with a mark for each variant.
pub(super) fn plot(results: &Results) -> Plot {
    let labels = (0..results.verdicts.len()).map(|variant| results.label(variant).to_string());
    let guarantees = results.verdicts.iter().map(|of| of.guarantee);
    let legend = labels.zip(guarantees).enumerate();
    let settings = match &results.settings[..] {
        [] => String::new(),
        settings => format!(" with {}", settings.join(", ")),
    };
    Plot {
        title: title(results),
        subtitle: format!(
            "Scenario {}, under the same faults, by {}. Marks: median and 5th to 95th percentile \
             of all seeds.",
            describe_scope(results),
            results.runs.grid.axes[0].name
        ),
        legend: legend
            .map(|(at, (label, guarantee))| {
                (SeriesStyle::nth(at), format!("{label} ({guarantee})"))
            })
            .collect(),
        panels: COMPARISON_METRICS.iter().map(|aspect| panel(results, aspect)).collect(),
        columns: 3,
        notes: vec![format!(
            "Scenario {}{settings}. Seeds {}..{}. Stormglass {}. {}",
            results.name,
            results.seeds.start,
            results.seeds.end,
            env!("CARGO_PKG_VERSION"),
            results.calibration
        )],
    }
}

fn panel(results: &Results, metric: &ComparisonMetric) -> Panel {
    let all =
        (0..results.verdicts.len()).map(|variant| (variant, results.summary(metric, variant)));
    let layers: Vec<Layer> = all
        .filter(|(_, summary)| summary.samples > 0)
        .map(|(variant, summary)| Layer::Marks {
            points: vec![(variant as f64, summary.p50, summary.p5, summary.p95)],
            look: SeriesStyle::nth(variant),
            label: String::new(),
        })
        .collect();
    let heights = layers.iter().flat_map(Layer::y_values);
    let y = Axis::covering(metric.label, metric.measure.unit(), false, heights);
    let (label, unit, log) = (String::new(), Unit::Number, false);
    let x = Axis { label, unit, log, from: -0.5, to: results.verdicts.len() as f64 - 0.5 };
    Panel { title: String::new(), x, y, layers }
}

/// Returns a title that names the variants that break their guarantee or, if none does, the best
/// variants in recovery time and latency.
pub(super) fn title(results: &Results) -> String {
    let broken = results.verdicts.iter().enumerate().filter(|(_, of)| of.broken > 0);
    let broken: Vec<String> = broken
        .map(|(variant, verdicts)| {
            let (label, runs) = (results.label(variant), plural(verdicts.runs, "run"));
            let all = results.runs.points[variant].runs.iter();
            let hazards = all.filter(|run| run.facts.verdict == "hazard").count() as u64;
            let (failure, times) = match verdicts.broken - hazards {
                0 => ("a hazard occurs".to_string(), hazards),
                broken => (format!("{} is broken", verdicts.guarantee), broken),
            };
            format!("{failure} in {} of {runs} with {label}", count(times))
        })
        .collect();
    if !broken.is_empty() {
        return capitalize(&broken.join(", "));
    }
    // Show the guarantees if they differ, because a variant may be faster only by guaranteeing
    // less.
    let same_guarantee =
        results.verdicts.iter().all(|of| of.guarantee == results.verdicts[0].guarantee);
    let display_name =
        |variant: usize| match (results.label(variant), results.verdicts[variant].guarantee) {
            (label, _) if same_guarantee => label.to_string(),
            (label, guarantee) => format!("{label} ({guarantee})"),
        };
    let best = HEADLINE_METRICS.iter().filter_map(|(name, phrase)| {
        let metric = COMPARISON_METRICS.iter().find(|aspect| aspect.name == *name)?;
        let best = (0..results.verdicts.len()).find(|one| is_best(results, metric, *one))?;
        let value = results.summary(metric, best).p50;
        if value == 0.0 && metric.measure.phases().is_some() {
            return Some((display_name(best), "faults delay no output".to_string()));
        }
        let value = quantity(value, metric.measure.unit());
        Some((display_name(best), format!("{phrase} ({value})")))
    });
    match &best.collect::<Vec<_>>()[..] {
        [(one, says), (other, also)] if one == other => format!("With {one} {says} and {also}"),
        [(one, says), (other, also)] => format!("With {one} {says}, with {other} {also}"),
        [(one, says), ..] => format!("With {one} {says}"),
        [] if results.verdicts[0].runs < MIN_PAIRS => {
            format!("Fewer than {MIN_PAIRS} seeds do not tell the variants apart")
        }
        [] => "No variant is clearly best in recovery time or latency".to_string(),
    }
}

/// Whether the metric is significantly lower for `variant` than for all others.
fn is_best(results: &Results, metric: &ComparisonMetric, variant: usize) -> bool {
    let others = (0..results.verdicts.len()).filter(|other| *other != variant);
    others
        .map(|other| results.difference(metric, other, variant))
        .all(|difference| difference.is_significant() && difference.median > 0.0)
}
