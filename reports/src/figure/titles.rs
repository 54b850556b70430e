//! Titles of figures with lines: a sentence that is found from the data.

use serde::{Deserialize, Serialize};
use stormglass_scenarios::studies::sweep::facts::Measure;
use stormglass_scenarios::studies::sweep::grid::{GridAxis, Unit};
use stormglass_scenarios::studies::sweep::statistics::Measured;

use super::lines::{Series, Shown, middle};
use super::shape::{differ, measured, sentence};
use crate::plot::quantity;

#[cfg(test)]
mod tests;

/// Subject of a title.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TitleSubject {
    /// Nothing in particular.
    Plain,
    /// Time to restore large state.
    StateSize,
    /// Heartbeat timeout.
    Heartbeat,
    /// Latency of each kind of sink.
    Latency,
    /// Aligned and unaligned checkpoints under load.
    Alignment,
    /// Time to catch up, by spare capacity.
    Headroom,
    /// Records that come too late for their windows.
    Lateness,
    /// State in the stores and on the local disk.
    RemoteState,
}

/// The sentence.
pub fn title(subject: Option<TitleSubject>, axis: &GridAxis, shown: &[Shown]) -> String {
    match subject.unwrap_or(TitleSubject::Plain) {
        TitleSubject::Plain => None,
        TitleSubject::StateSize => state_size(axis, shown),
        TitleSubject::Heartbeat => heartbeat(axis, shown),
        TitleSubject::Latency => latency(axis, shown),
        TitleSubject::Alignment => alignment(axis, shown),
        TitleSubject::Headroom => headroom(axis, shown),
        TitleSubject::Lateness => lateness(axis, shown),
        TitleSubject::RemoteState => remote_state(axis, shown),
    }
    // Without the data for its own sentence it gets a general one.
    .unwrap_or_else(|| plain(axis, shown))
}

/// Maximum number of false suspicions per hour for a good timeout.
const TOO_MANY: f64 = 1.0;

/// The series of a measure by the beginning of its name, in the first panel that shows it.
fn of<'a>(shown: &'a [Shown], measure: Measure, label: &str) -> Option<&'a Series> {
    let panel = shown.iter().find(|shown| shown.measure == measure)?;
    panel.series.iter().find(|series| series.label.starts_with(label) && !series.points.is_empty())
}

/// The points of a series.
fn line(series: &Series, measure: Measure) -> Vec<Measured> {
    series.points.iter().map(|(x, of)| measured(measure, *x, of)).collect()
}

/// Two series where they differ most, or else at their last common number.
fn widest(a: &Series, b: &Series, measure: Measure) -> Option<(Measured, Measured)> {
    let (a, b) = (line(a, measure), line(b, measure));
    let both = |one: &Measured| b.iter().find(|other| other.x == one.x).map(|other| (*one, *other));
    let pairs = || a.iter().filter_map(both);
    let apart = |pair: &(Measured, Measured)| (pair.0.y - pair.1.y).abs();
    let most = pairs().filter(|(one, other)| differ(one, other));
    most.max_by(|p, q| apart(p).total_cmp(&apart(q))).or_else(|| pairs().next_back())
}

/// The middle of the samples at a number; none without samples.
fn at(series: &Series, measure: Measure, x: f64) -> Option<f64> {
    let (_, summary) = series.points.iter().find(|(at, _)| *at == x)?;
    Some(middle(measure, summary).0)
}

/// The greatest value of some series.
fn most(measure: Measure, of: &[&Series]) -> f64 {
    let all = of.iter().flat_map(|series| line(series, measure));
    all.map(|point| point.y).fold(0.0, f64::max)
}

/// `2.4 times`.
fn times(ratio: f64) -> String {
    format!("{} times", quantity(ratio, Unit::Number))
}

fn state_size(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let measure = shown.first()?.measure;
    let time = |seconds: f64| quantity(seconds, measure.unit());
    // Full and incremental checkpoints of the same backend over the same links.
    let mut pairs = Vec::new();
    for panel in shown {
        for full in panel.series.iter().filter(|series| series.label.starts_with("full")) {
            let links = full.label.trim_start_matches("full, ").to_string();
            let same = format!("increments, {links}");
            let Some(increments) = panel.series.iter().find(|of| of.label == same) else {
                continue;
            };
            let (whole, parts) = widest(full, increments, measure)?;
            pairs.push((whole, parts, links, panel.besides.clone()));
        }
    }
    // The pair with the greatest ratio, of those that differ.
    let ratio = |slow: &Measured, fast: &Measured| slow.y / fast.y.max(1e-12);
    let apart = pairs.iter().filter(|(whole, parts, ..)| differ(whole, parts));
    let apart = apart.map(|(whole, parts, _, besides)| match whole.y < parts.y {
        true => {
            (ratio(parts, whole), parts, "incremental checkpoints as from full", whole, besides)
        }
        false => {
            (ratio(whole, parts), whole, "full checkpoints as from incremental", parts, besides)
        }
    });
    if let Some((ratio, slow, which, fast, besides)) = apart.max_by(|a, b| a.0.total_cmp(&b.0)) {
        return Some(format!(
            "Restoring {} of state takes {} as long from {which} ones: {} instead of {} \
             ({besides})",
            quantity(slow.x, axis.unit),
            times(ratio),
            time(slow.y),
            time(fast.y),
        ));
    }
    let slow = pairs.iter().max_by(|a, b| a.0.y.total_cmp(&b.0.y))?;
    let fast = pairs.iter().min_by(|a, b| a.0.y.total_cmp(&b.0.y))?;
    Some(format!(
        "Restoring {} of state takes {} over {} and {} over {}, from full or incremental \
         checkpoints",
        quantity(slow.0.x, axis.unit),
        time(fast.0.y),
        fast.2,
        time(slow.0.y),
        slow.2
    ))
}

fn heartbeat(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let (noticed, wrong) = (Measure::Noticed, Measure::FalseSuspicions);
    let panel = shown.iter().find(|shown| shown.measure == wrong)?;
    let mut found: Option<(f64, f64, &str)> = None;
    for series in &panel.series {
        // From there on none is too many.
        let few = series.points.iter().rev();
        let few = few.take_while(|(_, summary)| middle(wrong, summary).0 < TOO_MANY);
        let Some((timeout, _)) = few.last() else { continue };
        let Some(after) =
            of(shown, noticed, &series.label).and_then(|of| at(of, noticed, *timeout))
        else {
            continue;
        };
        if found.is_none_or(|(_, best, _)| after < best) {
            found = Some((*timeout, after, &series.label));
        }
    }
    let Some((timeout, after, label)) = found else {
        let all = panel.series.iter().flat_map(|series| line(series, wrong));
        let fewest = all.min_by(|a, b| a.y.total_cmp(&b.y))?;
        return Some(format!(
            "Even with a heartbeat timeout of {} there are {} false suspicions per hour",
            quantity(fewest.x, axis.unit),
            quantity(fewest.y, Unit::Number)
        ));
    };
    let place = quantity(timeout, axis.unit);
    let beats = if label.is_empty() { String::new() } else { format!(" with heartbeats {label}") };
    Some(format!(
        "A heartbeat timeout of {place}{beats} gives less than one false suspicion per hour, and \
         detects a failure after {}",
        quantity(after, noticed.unit())
    ))
}

fn latency(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let measure = Measure::LatencyMedian;
    let lines = [of(shown, measure, "transactional")?, of(shown, measure, "idempotent")?];
    let (slow, fast) = widest(lines[0], lines[1], measure)?;
    let time = |seconds: f64| quantity(seconds, measure.unit());
    let place = quantity(slow.x, axis.unit);
    Some(match differ(&slow, &fast) {
        true => format!(
            "At a checkpoint interval of {place} the median latency is {} with a transactional \
             sink, {} with an idempotent one",
            time(slow.y),
            time(fast.y)
        ),
        false => format!(
            "Up to a checkpoint interval of {place} the median latency is at most {} with either \
             sink",
            time(most(measure, &lines))
        ),
    })
}

fn alignment(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let (expired, long) = (Measure::Expired, Measure::CheckpointDuration);
    let both = |measure| Some([of(shown, measure, "aligned")?, of(shown, measure, "unaligned")?]);
    let lines = both(expired)?;
    let (aligned, unaligned) = widest(lines[0], lines[1], expired)?;
    let place = |x: f64| quantity(x, axis.unit);
    let share = |share: f64| quantity(share, expired.unit());
    if aligned.y > unaligned.y {
        let held = of(shown, Measure::InFlight, "unaligned");
        let held = held.and_then(|of| at(of, Measure::InFlight, aligned.x));
        let held = held.map_or(String::new(), |bytes| {
            format!(", which store {} of in-flight data", quantity(bytes, Unit::Bytes))
        });
        let few = if unaligned.y > 0.0 { share(unaligned.y) } else { "none".to_string() };
        return Some(format!(
            "At a load of {}, {} of aligned checkpoints expire and {few} of unaligned ones{held}",
            place(aligned.x),
            share(aligned.y)
        ));
    }
    let lines = both(long)?;
    let (slow, fast) = widest(lines[0], lines[1], long)?;
    let time = |seconds: f64| quantity(seconds, long.unit());
    Some(match differ(&slow, &fast) {
        true => format!(
            "At a load of {} an aligned checkpoint takes {}, an unaligned one {}",
            place(slow.x),
            time(slow.y),
            time(fast.y)
        ),
        false => format!(
            "Up to a load of {} a checkpoint takes at most {} either way",
            place(slow.x),
            time(most(long, &lines))
        ),
    })
}

fn headroom(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let (again, down) = (Measure::Arrears, Measure::Down);
    let panel = shown.iter().find(|shown| shown.measure == again)?;
    // By the series in which it takes longest: as many times as long as the outage itself.
    let ratio = |x: f64| {
        let each = panel.series.iter().filter_map(|series| {
            let whole = of(shown, down, &series.label).and_then(|of| at(of, down, x))?;
            Some((at(series, again, x)? / whole.max(1e-9), series.label.as_str()))
        });
        each.max_by(|a, b| a.0.total_cmp(&b.0))
    };
    let all: Vec<(f64, f64, &str)> = axis
        .points
        .iter()
        .filter_map(|point| point.number)
        .filter_map(|x| ratio(x).map(|(ratio, label)| (x, ratio, label)))
        .collect();
    let (first, last) = (all.first()?, all.last()?);
    let place = |x: f64| quantity(x, axis.unit);
    let by = |label: &str| match label {
        "" => String::new(),
        label => format!(" with a checkpoint {label}"),
    };
    let enough = all.iter().rev().take_while(|(_, ratio, _)| *ratio <= 1.0).last();
    Some(match enough {
        Some((x, ..)) if *x == first.0 => format!(
            "With {} of spare capacity, catching up takes less time than the downtime",
            place(*x)
        ),
        Some((x, ..)) => format!(
            "With {} of spare capacity or more, catching up takes less time than the downtime; \
             with {} it takes {} as long{}",
            place(*x),
            place(first.0),
            times(first.1),
            by(first.2)
        ),
        None => format!(
            "Even with {} of spare capacity, catching up takes {} as long as the downtime{}; with \
             {} it takes {} as long",
            place(last.0),
            times(last.1),
            by(last.2),
            place(first.0),
            times(first.1)
        ),
    })
}

/// The highest share of late records that is called few.
const FEW: f64 = 0.01;

fn lateness(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let late = Measure::Late;
    let panel = shown.iter().find(|shown| shown.measure == late)?;
    let all = quantity(1.0 - FEW, late.unit());
    // The line that needs the longest time.
    let enough = |series: &Series| {
        let few = line(series, late).into_iter().rev().take_while(|point| point.y <= FEW);
        (few.last().map_or(f64::INFINITY, |point| point.x), series.label.clone())
    };
    let (wait, label) =
        panel.series.iter().map(enough).max_by(|one, other| one.0.total_cmp(&other.0))?;
    let which = if label.is_empty() { label } else { format!("with watermarks {label}, ") };
    Some(capital(&match wait.is_finite() {
        true => {
            let wait = quantity(wait, axis.unit);
            format!("{which}windows must wait {wait} to count {all} of the records")
        }
        false => format!("{which}windows never count {all} of the records"),
    }))
}

/// Where a line that begins above another one comes to lie below it, between two points by the
/// ratio of both; the last number if it does not. None if it begins below.
fn crossing(upper: &[Measured], lower: &[Measured]) -> Option<f64> {
    let lead = |one: &Measured| {
        let other = lower.iter().find(|other| other.x == one.x)?;
        Some((one.x, libm::log(one.y / other.y)))
    };
    let leads: Vec<(f64, f64)> = upper.iter().filter_map(lead).collect();
    let ahead = leads.iter().take_while(|(_, lead)| *lead > 0.0).count();
    let (x, lead) = *leads.get(ahead.checked_sub(1)?)?;
    let Some((next, behind)) = leads.get(ahead) else { return Some(x) };
    Some(x * libm::pow(next / x, lead / (lead - behind)))
}

/// Up to which latency of the network state in the stores gives more throughput, for each disk.
fn remote_state(axis: &GridAxis, shown: &[Shown]) -> Option<String> {
    let (mut remote, mut local) = (Vec::new(), Vec::new());
    for panel in shown.iter().filter(|panel| panel.measure == Measure::Throughput) {
        let find = |label: &str| panel.series.iter().find(|series| series.label == label);
        let (stores, disk) = (find("in the stores")?, find("on the local disk")?);
        let (stores, disk) = (line(stores, panel.measure), line(disk, panel.measure));
        match crossing(&stores, &disk) {
            Some(x) => {
                remote.push(format!("{} (with {})", quantity(x, axis.unit), panel.besides));
            }
            None => local.push(panel.besides.as_str()),
        }
    }
    let but = match local.is_empty() {
        true => String::new(),
        false => format!(", and with {},", local.join(" or ")),
    };
    (!remote.is_empty()).then(|| {
        format!(
            "Keep state that is larger than memory in the stores while the network's latency is \
             below {}; else{but} on the local disk",
            remote.join(" or ")
        )
    })
}

/// How the first measure changes along the first axis, or the best and worst series where they
/// differ most.
fn plain(axis: &GridAxis, shown: &[Shown]) -> String {
    let Some(first) = shown.first() else { return "No data".to_string() };
    let (name, unit) = (first.measure.label(), first.measure.unit());
    let lines = first.series.iter().filter(|series| !series.points.is_empty());
    let lines: Vec<(&str, Vec<Measured>)> =
        lines.map(|series| (series.label.as_str(), line(series, first.measure))).collect();
    let Some((_, longest)) = lines.iter().max_by_key(|(_, line)| line.len()) else {
        return format!("No run measured the {name}");
    };
    // The lowest and the highest line at a number.
    let ends = |x: f64| {
        let there = |(label, line): &(&'_ str, Vec<Measured>)| {
            line.iter().find(|point| point.x == x).map(|point| (label.to_string(), *point))
        };
        let mut all: Vec<(String, Measured)> = lines.iter().filter_map(there).collect();
        all.sort_by(|a, b| a.1.y.total_cmp(&b.1.y));
        Some((all.first()?.clone(), all.last()?.clone()))
    };
    let apart = longest.iter().filter_map(|point| ends(point.x));
    let apart = apart.filter(|(low, high)| differ(&low.1, &high.1));
    let widest = apart.max_by(|a, b| (a.1.1.y - a.0.1.y).total_cmp(&(b.1.1.y - b.0.1.y)));
    capital(&match widest {
        Some(((least, low), (most, high))) => format!(
            "{name} at {}: {} for {least}, {} for {most}",
            quantity(low.x, axis.unit),
            quantity(low.y, unit),
            quantity(high.y, unit)
        ),
        None => {
            let alike = if lines.len() > 1 { ", for all lines alike" } else { "" };
            sentence(name, unit, axis, longest) + alike
        }
    })
}

/// A text with a capital letter.
pub(crate) fn capital(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) => first.to_uppercase().collect::<String>() + letters.as_str(),
        None => String::new(),
    }
}
