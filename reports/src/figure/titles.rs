//! Titles of line figures: one sentence, derived from the data.

use serde::{Deserialize, Serialize};
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{GridAxis, Unit};
use stormglass_studies::sweep::statistics::DataPoint;

use super::shape::{describe_line, differ, to_point};
use crate::figure::series::{PanelData, Series};
use crate::plot::quantity;
use crate::text::words::unless_empty;

#[cfg(test)]
mod tests;

/// Subject of a title. Some subjects give a role to each line, by its position on the second axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TitleSubject {
    /// Detection time and false suspicions, by heartbeat timeout.
    Heartbeat,
    /// Checkpoints under load. The first lines are aligned, then unaligned.
    Alignment,
    /// Time to catch up, by spare capacity.
    Headroom,
    /// Records that arrive too late for their windows.
    Lateness,
    /// State that is larger than memory. The lines are remote stores, then the local disk.
    RemoteState,
}

/// Returns a title that states the conclusion of the data. It is generic if there is no `subject`,
/// or if the subject's measures are missing.
pub fn title(subject: Option<TitleSubject>, axis: &GridAxis, panels: &[PanelData]) -> String {
    let specific = subject.and_then(|subject| match subject {
        TitleSubject::Heartbeat => heartbeat_title(axis, panels),
        TitleSubject::Alignment => alignment_title(axis, panels),
        TitleSubject::Headroom => headroom_title(axis, panels),
        TitleSubject::Lateness => lateness_title(axis, panels),
        TitleSubject::RemoteState => remote_state_title(axis, panels),
    });
    // Fall back to the generic title if the subject's data is missing.
    specific.unwrap_or_else(|| generic_title(axis, panels))
}

/// A good timeout causes fewer false suspicions per hour than this limit.
const MAX_FALSE_SUSPICIONS: f64 = 1.0;

/// Returns the lines of the first panel that shows `measure`. All panels have the same lines.
fn lines_of(panels: &[PanelData], measure: Measure) -> &[Series] {
    panels.iter().find(|panel| panel.measure == measure).map_or(&[], |panel| &panel.series)
}

fn series_points(series: &Series, measure: Measure) -> Vec<DataPoint> {
    series.points.iter().map(|(x, summary)| to_point(measure, *x, summary)).collect()
}

/// Returns the points at which two series differ most. Without a significant difference, returns
/// the points at their last common x value.
fn widest_gap(a: &Series, b: &Series, measure: Measure) -> Option<(DataPoint, DataPoint)> {
    let (a, b) = (series_points(a, measure), series_points(b, measure));
    let pair_up =
        |point: &DataPoint| b.iter().find(|other| other.x == point.x).map(|other| (*point, *other));
    let pairs = || a.iter().filter_map(pair_up);
    let gap = |(point, other): &(DataPoint, DataPoint)| (point.y - other.y).abs();
    let significant = pairs().filter(|(point, other)| differ(point, other));
    significant.max_by(|p, q| gap(p).total_cmp(&gap(q))).or_else(|| pairs().next_back())
}

/// Returns the central value of a series at `x`, or `None` without samples.
fn value_at(series: &Series, measure: Measure, x: f64) -> Option<f64> {
    Some(series_points(series, measure).into_iter().find(|point| point.x == x)?.y)
}

fn max_value(measure: Measure, all_series: &[Series]) -> f64 {
    let points = all_series.iter().flat_map(|series| series_points(series, measure));
    points.map(|point| point.y).fold(0.0, f64::max)
}

/// Formats a ratio: `2.4 times`.
fn times(ratio: f64) -> String {
    format!("{} times", quantity(ratio, Unit::Number))
}

/// Names the heartbeat timeout that detects a failure soonest while false suspicions stay rare.
fn heartbeat_title(axis: &GridAxis, panels: &[PanelData]) -> Option<String> {
    let (detection, suspicions) = (Measure::Noticed, Measure::FalseSuspicions);
    let lines = lines_of(panels, suspicions);
    let choices = lines.iter().zip(lines_of(panels, detection)).filter_map(|(series, delays)| {
        // Find the shortest timeout from which all longer ones stay below the limit.
        let longest_first = series_points(series, suspicions).into_iter().rev();
        let timeout = longest_first.take_while(|point| point.y < MAX_FALSE_SUSPICIONS).last()?.x;
        Some((timeout, value_at(delays, detection, timeout)?, &series.label))
    });
    let fastest = choices.min_by(|(_, a, _), (_, b, _)| a.total_cmp(b));
    let Some((timeout, delay, label)) = fastest else {
        let points = lines.iter().flat_map(|series| series_points(series, suspicions));
        let fewest = points.min_by(|a, b| a.y.total_cmp(&b.y))?;
        return Some(format!(
            "Even with a heartbeat timeout of {} there are {} false suspicions per hour",
            quantity(fewest.x, axis.unit),
            quantity(fewest.y, Unit::Number)
        ));
    };
    let timeout_text = quantity(timeout, axis.unit);
    let heartbeats = unless_empty(" with heartbeats ", label, "");
    Some(format!(
        "A heartbeat timeout of {timeout_text}{heartbeats} gives less than one false suspicion \
         per hour, and detects a failure after {}",
        quantity(delay, detection.unit())
    ))
}

/// Compares aligned with unaligned checkpoints: by the share that expires or, if aligned ones
/// expire no more often, by duration.
fn alignment_title(axis: &GridAxis, panels: &[PanelData]) -> Option<String> {
    let (expired, duration) = (Measure::Expired, Measure::CheckpointDuration);
    let both_series = |measure| lines_of(panels, measure).first_chunk::<2>();
    let [aligned, unaligned] = both_series(expired)?;
    let (aligned, unaligned) = widest_gap(aligned, unaligned, expired)?;
    let format_x = |x: f64| quantity(x, axis.unit);
    let share = |share: f64| quantity(share, expired.unit());
    if aligned.y > unaligned.y {
        let in_flight = both_series(Measure::InFlight).map(|[_, unaligned]| unaligned);
        let held = in_flight.and_then(|line| value_at(line, Measure::InFlight, aligned.x));
        let in_flight = held.map_or(String::new(), |bytes| {
            format!(", which store {} of in-flight data", quantity(bytes, Unit::Bytes))
        });
        let unaligned_share =
            if unaligned.y > 0.0 { share(unaligned.y) } else { "none".to_string() };
        return Some(format!(
            "At a load of {}, {} of aligned checkpoints expire and {unaligned_share} of unaligned \
             ones{in_flight}",
            format_x(aligned.x),
            share(aligned.y)
        ));
    }
    let lines @ [aligned, unaligned] = both_series(duration)?;
    let (slow, fast) = widest_gap(aligned, unaligned, duration)?;
    let time = |seconds: f64| quantity(seconds, duration.unit());
    Some(match differ(&slow, &fast) {
        true => format!(
            "At a load of {} an aligned checkpoint takes {}, an unaligned one {}",
            format_x(slow.x),
            time(slow.y),
            time(fast.y)
        ),
        false => format!(
            "Up to a load of {} a checkpoint takes at most {} either way",
            format_x(slow.x),
            time(max_value(duration, lines))
        ),
    })
}

/// Names the spare capacity from which catching up takes less time than the downtime.
fn headroom_title(axis: &GridAxis, panels: &[PanelData]) -> Option<String> {
    let (catch_up, downtime) = (Measure::Arrears, Measure::Down);
    // Ratio of catch-up time to downtime, in the series where it is largest.
    let ratio = |x: f64| {
        let lines = lines_of(panels, catch_up).iter().zip(lines_of(panels, downtime));
        let ratios = lines.filter_map(|(series, down)| {
            let down_seconds = value_at(down, downtime, x)?.max(1e-9);
            Some((x, value_at(series, catch_up, x)? / down_seconds, series.label.as_str()))
        });
        ratios.max_by(|(_, a, _), (_, b, _)| a.total_cmp(b))
    };
    let ratios = Vec::from_iter(axis.points.iter().filter_map(|point| ratio(point.number?)));
    let &(first_x, first_ratio, first_label) = ratios.first()?;
    let &(last_x, last_ratio, last_label) = ratios.last()?;
    let format_x = |x: f64| quantity(x, axis.unit);
    let interval_suffix = |label| unless_empty(" with a checkpoint ", label, "");
    let enough = ratios.iter().rev().take_while(|(_, ratio, _)| *ratio <= 1.0).last();
    Some(match enough {
        Some((x, ..)) if *x == first_x => format!(
            "With {} of spare capacity, catching up takes less time than the downtime",
            format_x(*x)
        ),
        Some((x, ..)) => format!(
            "With {} of spare capacity or more, catching up takes less time than the downtime; \
             with {} it takes {} as long{}",
            format_x(*x),
            format_x(first_x),
            times(first_ratio),
            interval_suffix(first_label)
        ),
        None => format!(
            "Even with {} of spare capacity, catching up takes {} as long as the downtime{}; with \
             {} it takes {} as long",
            format_x(last_x),
            times(last_ratio),
            interval_suffix(last_label),
            format_x(first_x),
            times(first_ratio)
        ),
    })
}

/// Maximum acceptable share of late records.
const MAX_LATE_SHARE: f64 = 0.01;

/// Names how long windows must wait so that at most `MAX_LATE_SHARE` of the records are late.
fn lateness_title(axis: &GridAxis, panels: &[PanelData]) -> Option<String> {
    let late = Measure::Late;
    let completeness = quantity(1.0 - MAX_LATE_SHARE, late.unit());
    // Find the series that needs the longest wait.
    let required_wait = |series: &Series| {
        let longest_first = series_points(series, late).into_iter().rev();
        let acceptable = longest_first.take_while(|point| point.y <= MAX_LATE_SHARE);
        (acceptable.last().map_or(f64::INFINITY, |point| point.x), series.label.clone())
    };
    let waits = lines_of(panels, late).iter().map(required_wait);
    let (wait, label) = waits.max_by(|(a, _), (b, _)| a.total_cmp(b))?;
    let prefix = unless_empty("with watermarks ", &label, ", ");
    Some(capitalize(&match wait.is_finite() {
        true => {
            let wait = quantity(wait, axis.unit);
            format!("{prefix}windows must wait {wait} to count {completeness} of the records")
        }
        false => format!("{prefix}no wait that was tried counts {completeness} of the records"),
    }))
}

/// Returns the x value at which `upper` falls below `lower`, interpolated logarithmically. Returns
/// infinity if it never does, and `None` if it does not start above `lower`.
fn crossing(upper: &[DataPoint], lower: &[DataPoint]) -> Option<f64> {
    let log_ratio = |point: &DataPoint| {
        let other = lower.iter().find(|other| other.x == point.x)?;
        Some((point.x, libm::log(point.y / other.y)))
    };
    let log_ratios: Vec<(f64, f64)> = upper.iter().filter_map(log_ratio).collect();
    let ahead = log_ratios.iter().take_while(|(_, lead)| *lead > 0.0).count();
    let (x, lead) = *log_ratios.get(ahead.checked_sub(1)?)?;
    let Some((next, behind)) = log_ratios.get(ahead) else { return Some(f64::INFINITY) };
    Some(x * libm::pow(next / x, lead / (lead - behind)))
}

/// States, for each disk, up to which network latency remote state gives more throughput.
fn remote_state_title(axis: &GridAxis, panels: &[PanelData]) -> Option<String> {
    let (mut remote, mut local) = (Vec::new(), Vec::new());
    for panel in panels.iter().filter(|panel| panel.measure == Measure::Throughput) {
        let [stores, disk] = &panel.series[..] else { return None };
        match crossing(&series_points(stores, panel.measure), &series_points(disk, panel.measure)) {
            // Remote state is faster at every point, so there is no threshold to name.
            Some(x) if x.is_infinite() => return None,
            Some(x) => remote.push(format!("{} (with {})", quantity(x, axis.unit), panel.facet)),
            None => local.push(panel.facet.as_str()),
        }
    }
    let exceptions = unless_empty(", and with ", &local.join(" or "), ",");
    (!remote.is_empty()).then(|| {
        format!(
            "Keep state that is larger than memory in the stores while the network's latency is \
             below {}; else{exceptions} on the local disk",
            remote.join(" or ")
        )
    })
}

/// Describes the lowest and highest series where they differ most, or else how the first measure
/// changes along the first axis.
fn generic_title(axis: &GridAxis, panels: &[PanelData]) -> String {
    let Some(first) = panels.first() else { return "No data".to_string() };
    let name = &format!("{}{}", first.measure.label(), unless_empty(" (", &first.facet, ")"));
    let unit = first.measure.unit();
    let lines = first.series.iter().filter(|series| !series.points.is_empty());
    let lines: Vec<(&str, Vec<DataPoint>)> =
        lines.map(|series| (series.label.as_str(), series_points(series, first.measure))).collect();
    let Some((label, longest)) = lines.iter().max_by_key(|(_, line)| line.len()) else {
        return format!("No run measured the {name}");
    };
    // Lowest and highest series at an x value.
    let extremes = |x: f64| {
        let point_of = |(label, line): &(&'_ str, Vec<DataPoint>)| {
            line.iter().find(|point| point.x == x).map(|point| (label.to_string(), *point))
        };
        let mut points: Vec<(String, DataPoint)> = lines.iter().filter_map(point_of).collect();
        points.sort_by(|(_, a), (_, b)| a.y.total_cmp(&b.y));
        Some((points.first()?.clone(), points.last()?.clone()))
    };
    let gaps = longest.iter().filter_map(|point| extremes(point.x));
    let apart = gaps.filter(|((_, low), (_, high))| differ(low, high));
    let width = |((_, low), (_, high)): &((_, DataPoint), (_, DataPoint))| high.y - low.y;
    let widest = apart.max_by(|a, b| width(a).total_cmp(&width(b)));
    capitalize(&match widest {
        Some(((low_label, low), (high_label, high))) => format!(
            "{name} at {}: {} for {low_label}, {} for {high_label}",
            quantity(low.x, axis.unit),
            quantity(low.y, unit),
            quantity(high.y, unit)
        ),
        None => {
            let trend = describe_line(name, unit, axis, longest);
            match lines.len() {
                1 => trend,
                _ => format!("{trend}, for {label}; no other line differs clearly"),
            }
        }
    })
}

pub(crate) fn capitalize(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_uppercase().collect::<String>() + letters.as_str(),
        None => String::new(),
    }
}
