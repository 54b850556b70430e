//! The figure of a comparison. Its title is the answer, found from the data.

use stormglass_scenarios::studies::compare::{ASPECTS, Aspect};
use stormglass_scenarios::studies::sweep::grid::Unit;

use super::page::scope;
use super::results::Results;
use crate::figure::titles::capital;
use crate::plot::{Axis, Layer, Look, Panel, Plot, quantity};
use crate::words::{count, plural};

/// Aspects that the title is about, and what it says of the least.
const MATTERS: [(&str, &str); 2] =
    [("recovery-time", "the job is back to normal soonest"), ("latency-p50", "latency is lowest")];

/// Fewer pairs have no confidence interval.
pub(super) const FEWEST: u64 = 6;

/// A panel for each aspect, in which each variant has a mark.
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
            scope(results),
            results.runs.grid.axes[0].name
        ),
        legend: legend
            .map(|(at, (label, guarantee))| (Look::of(at), format!("{label} ({guarantee})")))
            .collect(),
        panels: ASPECTS.iter().map(|aspect| panel(results, aspect)).collect(),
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

fn panel(results: &Results, aspect: &Aspect) -> Panel {
    let all =
        (0..results.verdicts.len()).map(|variant| (variant, results.summary(aspect, variant)));
    let layers: Vec<Layer> = all
        .filter(|(_, summary)| summary.samples > 0)
        .map(|(variant, of)| Layer::Marks {
            points: vec![(variant as f64, of.p50, of.p5, of.p95)],
            look: Look::of(variant),
            label: String::new(),
        })
        .collect();
    let heights = layers.iter().flat_map(Layer::heights);
    let y = Axis::around(aspect.label, aspect.measure.unit(), false, heights);
    let (label, unit, log) = (String::new(), Unit::Number, false);
    let x = Axis { label, unit, log, from: -0.5, to: results.verdicts.len() as f64 - 0.5 };
    Panel { title: String::new(), x, y, layers }
}

/// Who breaks its guarantee, or else who is best at what matters most.
pub(super) fn title(results: &Results) -> String {
    let broken = results.verdicts.iter().enumerate().filter(|(_, of)| of.broken > 0);
    let broken: Vec<String> = broken
        .map(|(variant, of)| {
            let (label, runs) = (results.label(variant), plural(of.runs, "run"));
            format!("{} is broken in {} of {runs} with {label}", of.guarantee, count(of.broken))
        })
        .collect();
    if !broken.is_empty() {
        return capital(&broken.join(", "));
    }
    // What is fast may be so because it guarantees less.
    let same = results.verdicts.iter().all(|of| of.guarantee == results.verdicts[0].guarantee);
    let called =
        |variant: usize| match (results.label(variant), results.verdicts[variant].guarantee) {
            (label, _) if same => label.to_string(),
            (label, guarantee) => format!("{label} ({guarantee})"),
        };
    let best = MATTERS.iter().filter_map(|(name, says)| {
        let aspect = ASPECTS.iter().find(|aspect| aspect.name == *name)?;
        let best = (0..results.verdicts.len()).find(|one| leads(results, aspect, *one))?;
        let value = results.summary(aspect, best).p50;
        if value == 0.0 && aspect.measure.phases().is_some() {
            return Some((called(best), "faults delay no output".to_string()));
        }
        let value = quantity(value, aspect.measure.unit());
        Some((called(best), format!("{says} ({value})")))
    });
    match &best.collect::<Vec<_>>()[..] {
        [(one, says), (other, also)] if one == other => format!("With {one} {says} and {also}"),
        [(one, says), (other, also)] => format!("With {one} {says}, with {other} {also}"),
        [(one, says), ..] => format!("With {one} {says}"),
        [] if results.verdicts[0].runs < FEWEST => {
            format!("Fewer than {FEWEST} seeds do not tell the variants apart")
        }
        [] => "No variant is clearly best in recovery time or latency".to_string(),
    }
}

/// Whether a variant has less than any other, beyond chance.
fn leads(results: &Results, aspect: &Aspect, one: usize) -> bool {
    let others = (0..results.verdicts.len()).filter(|other| *other != one);
    others
        .map(|other| results.difference(aspect, other, one))
        .all(|difference| difference.is_beyond_chance() && difference.median > 0.0)
}
