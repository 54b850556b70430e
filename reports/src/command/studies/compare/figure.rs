//! Figure of a comparison. The title states the conclusion that the data supports.

use stormglass_studies::sweep::facts::{Measure, SweepVerdict};

use super::page::{describe_scope, short_names};
use super::results::{COMPARED_MEASURES, Results};
use crate::figure::titles::capitalize;
use crate::plot::{Axis, Layer, Panel, Plot, SeriesStyle, quantity};
use crate::text::words::{count, plural, unless_empty};

/// Measures that the title can mention, each with the phrase for the best variant.
const HEADLINES: [(Measure, &str); 2] = [
    (Measure::RecoveryTime, "the job is back to normal soonest"),
    (Measure::LatencyMedian, "latency is lowest"),
];

/// Minimum number of pairs for a confidence interval.
pub(super) const MIN_PAIRS: u64 = 6;

/// Plots one panel per measure in which the variants differ, with a bar for each variant.
pub(super) fn plot(results: &Results) -> Plot {
    let (variants, names) = (0..results.verdicts.len(), short_names(results));
    let median = |measure: Measure, variant| {
        let summary = results.summary(measure, variant);
        (summary.samples > 0).then(|| quantity(summary.p50, measure.unit()))
    };
    let (mut panels, mut equal) = (Vec::new(), Vec::new());
    for measure in COMPARED_MEASURES {
        if variants.clone().any(|at| median(measure, at) != median(measure, 0)) {
            panels.push(panel(results, &names, measure));
        } else if let Some(value) = median(measure, 0) {
            equal.push(format!("{} {value}", measure.label()));
        }
    }
    let equal = unless_empty(" Equal for all: ", &equal.join(", "), ".");
    let legend = variants.map(|at| {
        let (label, guarantee) = (results.label(at), results.verdicts[at].guarantee);
        let name =
            if label.ends_with(&names[at]) { String::new() } else { format!("{}: ", names[at]) };
        format!("{name}{label} ({guarantee})")
    });
    let legend = Vec::from_iter(legend).join("; ");
    let settings = unless_empty(" with ", &results.settings.join(", "), "");
    Plot {
        title: title(results),
        subtitle: format!(
            "Scenario {}, under the same faults, by {}. Bars: median of all seeds. Lines: 5th to \
             95th percentile.{equal}",
            describe_scope(results),
            results.runs.grid.axes[0].name
        ),
        legend: Vec::new(),
        panels,
        columns: 2,
        notes: vec![
            format!("Variants: {legend}."),
            format!(
                "Scenario {}{settings}. Seeds {:?}. Stormglass {}. {}",
                results.name,
                results.seeds,
                env!("CARGO_PKG_VERSION"),
                results.calibration
            ),
        ],
    }
}

fn panel(results: &Results, names: &[String], measure: Measure) -> Panel {
    let summaries = (0..names.len()).map(|variant| results.summary(measure, variant));
    let x = Axis::linear("", measure.unit(), summaries.clone().map(|summary| summary.p95));
    let bars = summaries.zip(names).enumerate().map(|(variant, (summary, name))| Layer::NamedBar {
        name: name.clone(),
        value: (summary.samples > 0).then_some((summary.p50, summary.p5, summary.p95)),
        look: SeriesStyle::nth(variant),
    });
    Panel { title: capitalize(measure.label()), y: x.clone(), x, layers: bars.collect() }
}

/// Returns a title that names the variants that break their guarantee or, if none does, the best
/// variants in recovery time and latency.
pub(super) fn title(results: &Results) -> String {
    let broken = results.verdicts.iter().enumerate().filter(|(_, verdict)| verdict.broken > 0);
    let broken: Vec<String> = broken
        .map(|(variant, verdicts)| {
            let (label, runs) = (results.label(variant), plural(verdicts.runs, "run"));
            let rows = results.runs.points[variant].runs.iter();
            let hazards =
                rows.filter(|run| run.facts.verdict == SweepVerdict::Hazard).count() as u64;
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
        results.verdicts.iter().all(|verdict| verdict.guarantee == results.verdicts[0].guarantee);
    let display_name =
        |variant: usize| match (results.label(variant), results.verdicts[variant].guarantee) {
            (label, _) if same_guarantee => label.to_string(),
            (label, guarantee) => format!("{label} ({guarantee})"),
        };
    let best = HEADLINES.into_iter().filter_map(|(measure, phrase)| {
        let best =
            (0..results.verdicts.len()).find(|variant| is_best(results, measure, *variant))?;
        let value = results.summary(measure, best).p50;
        if value == 0.0 && measure.phases().is_some() {
            return Some((display_name(best), "faults delay no output".to_string()));
        }
        let value = quantity(value, measure.unit());
        Some((display_name(best), format!("{phrase} ({value})")))
    });
    match &best.collect::<Vec<_>>()[..] {
        [(first, says), (other, also)] if first == other => {
            format!("With {first} {says} and {also}")
        }
        [(first, says), (other, also)] => format!("With {first} {says}, with {other} {also}"),
        [(first, says), ..] => format!("With {first} {says}"),
        [] if results.verdicts[0].runs < MIN_PAIRS => {
            format!("Fewer than {MIN_PAIRS} seeds do not tell the variants apart")
        }
        [] => "No variant is clearly best in recovery time or latency".to_string(),
    }
}

/// Whether the measure is significantly lower for `variant` than for all others.
fn is_best(results: &Results, measure: Measure, variant: usize) -> bool {
    let others = (0..results.verdicts.len()).filter(|other| *other != variant);
    others
        .map(|other| results.difference(measure, other, variant))
        .all(|difference| difference.is_significant() && difference.median > 0.0)
}
