//! Figure of variants side by side, and the conclusions that their differences support.
//!
//! Each variant is one cell of a sweep with a single axis. Runs of two variants with the same seed
//! form a *pair*, and a difference is significant if the confidence interval over the pairs
//! excludes 0.

use stormglass_runner::verdict::Verdict;
use stormglass_studies::sweep::SweepResults;
use stormglass_studies::sweep::facts::Measure;

use super::input::FigureInput;
use super::titles::capitalize;
use crate::page::columns;
use crate::plot::{Axis, Layer, Panel, Plot, SeriesStyle, quantity};
use crate::text::words::{count, plural, unless_empty};

/// The measures that are compared, in table order. Lower is better for each.
pub(super) const MEASURES: [Measure; 10] = [
    Measure::RecoveryTime,
    Measure::Overhead,
    Measure::LatencyMedian,
    Measure::Latency99,
    Measure::Duplicates,
    Measure::ReadAgain,
    Measure::Network,
    Measure::Disk,
    Measure::Cpu,
    Measure::Memory,
];

/// Measures that the title can mention, each with the phrase for the best variant.
const HEADLINES: [(Measure, &str); 2] = [
    (Measure::RecoveryTime, "the job is back to normal soonest"),
    (Measure::LatencyMedian, "latency is lowest"),
];

/// Minimum number of pairs for a confidence interval.
const MIN_PAIRS: usize = 6;
/// Maximum width of a short name, in columns.
const MAX_NAME_WIDTH: usize = 20;

fn label(swept: &SweepResults, cell: usize) -> &str {
    &swept.grid.axes[0].points[cell].label
}

/// Returns the label of a variant without its `key=`, or its number if that is too long.
pub fn short_name(swept: &SweepResults, cell: usize) -> String {
    let value = label(swept, cell).trim_start_matches(&format!("{}=", swept.grid.axes[0].name));
    if columns(value) <= MAX_NAME_WIDTH { value.into() } else { format!("variant {}", cell + 1) }
}

/// Returns a sentence for each variant whose short name is a number.
pub fn name_definitions(swept: &SweepResults) -> Vec<String> {
    let mut sentences = Vec::new();
    for cell in 0..swept.points.len() {
        let (label, name) = (label(swept, cell), short_name(swept, cell));
        if !label.ends_with(&name) {
            sentences.push(format!("{name} is {label}"));
        }
    }
    sentences
}

/// Plots one panel per measure in which the variants differ.
pub(super) fn plot(&FigureInput { swept, scenario, notes }: &FigureInput<'_>) -> Plot {
    let (mut panels, mut equal) = (Vec::new(), Vec::new());
    for measure in MEASURES {
        let (mut layers, mut medians) = (Vec::new(), Vec::new());
        let summaries = swept.points.iter().map(|point| point.summary(measure));
        for (cell, summary) in summaries.clone().enumerate() {
            let value = (summary.samples > 0).then_some((summary.p50, summary.p5, summary.p95));
            medians.push(value.map(|_| quantity(summary.p50, measure.unit())));
            let (name, look) = (short_name(swept, cell), SeriesStyle::nth(cell));
            layers.push(Layer::NamedBar { name, value, look });
        }
        medians.dedup();
        if medians.len() > 1 {
            let x = Axis::linear("", measure.unit(), summaries.map(|summary| summary.p95));
            panels.push(Panel { title: capitalize(measure.label()), y: x.clone(), x, layers });
        } else if let [Some(median)] = &medians[..] {
            equal.push(format!("{} {median}", measure.label()));
        }
    }
    let subtitle = format!(
        "Scenario {}, with the same seeds, by {}. Bars: median of all seeds. Lines: 5th to 95th \
         percentile.{}",
        scenario.name,
        swept.grid.axes[0].name,
        unless_empty(" Equal for all: ", &equal.join(", "), ".")
    );
    let title = capitalize(&title(swept));
    let mut notes = notes.to_vec();
    notes.extend(name_definitions(swept));
    Plot { title, subtitle, legend: Vec::new(), panels, columns: 2, notes }
}

/// Names the variants that violate their guarantee, or else the best in recovery time and latency.
fn title(swept: &SweepResults) -> String {
    let (mut failures, mut winners) = (Vec::new(), Vec::new());
    for (cell, point) in swept.points.iter().enumerate() {
        let (mut name, guarantee) = (label(swept, cell).to_string(), point.guarantee());
        let (failure, times) = match point.count(Verdict::Failed) {
            0 => ("a hazard occurs".to_string(), point.count(Verdict::Hazard)),
            failed => (format!("{guarantee} is violated"), failed),
        };
        if times > 0 {
            let runs = plural(point.runs.len() as u64, "run");
            failures.push(format!("{failure} in {} of {runs} with {name}", count(times)));
        }
        // A variant may be faster only by guaranteeing less.
        if swept.points.iter().any(|other| other.guarantee() != guarantee) {
            name += &format!(" ({guarantee})");
        }
        // A variant wins a measure only if every other variant is significantly worse.
        let mut merits = Vec::new();
        for (measure, phrase) in HEADLINES {
            let worse =
                swept.points.iter().filter(|other| other.difference(point, measure).is_positive());
            if worse.count() + 1 == swept.points.len() {
                merits.push(match point.summary(measure).p50 {
                    0.0 if measure == Measure::RecoveryTime => "faults delay no output".to_string(),
                    median => format!("{phrase} ({})", quantity(median, measure.unit())),
                });
            }
        }
        if !merits.is_empty() {
            winners.push(format!("with {name} {}", merits.join(" and ")));
        }
    }
    if !failures.is_empty() {
        failures.join(", ")
    } else if !winners.is_empty() {
        winners.join(", ")
    } else if swept.points[0].runs.len() < MIN_PAIRS {
        format!("with fewer than {MIN_PAIRS} seeds, differences may be noise")
    } else {
        "no variant is clearly best in recovery time or latency".to_string()
    }
}

/// Describes the significant differences, if there are exactly two variants and enough seeds.
pub fn significant_differences(swept: &SweepResults) -> Option<String> {
    let [first, second] = &swept.points[..] else { return None };
    if MEASURES.iter().all(|measure| second.difference(first, *measure).interval.is_none()) {
        return None;
    }
    let mut parts = Vec::new();
    for (direction, high, low) in [("lower", first, second), ("higher", second, first)] {
        let measures =
            MEASURES.into_iter().filter(|measure| high.difference(low, *measure).is_positive());
        let labels = Vec::from_iter(measures.map(Measure::label));
        if !labels.is_empty() {
            parts.push(format!("{direction} in {}", labels.join(", ")));
        }
    }
    let (first, second) = (label(swept, 0), label(swept, 1));
    Some(match parts.is_empty() {
        true => format!("{second} and {first} do not differ significantly"),
        false => format!("compared with {first}, {second} is significantly {}", parts.join("; ")),
    })
}
