//! Axes and their ticks, and formatting of numbers with units.

use stormglass_studies::sweep::grid::Unit;

#[cfg(test)]
mod tests;

/// The range, scale and label of one axis of a panel.
#[derive(Clone, Debug, PartialEq)]
pub struct Axis {
    /// Label of the axis; may be empty.
    pub label: String,
    /// Unit in which tick labels are formatted.
    pub unit: Unit,
    /// Whether the scale is logarithmic. Values of zero and below are then drawn at the low end.
    pub log: bool,
    /// Lowest value shown.
    pub from: f64,
    /// Highest value shown.
    pub to: f64,
}

impl Axis {
    /// Creates a linear axis that covers zero and all `values`.
    pub fn linear(label: &str, unit: Unit, values: impl Iterator<Item = f64>) -> Axis {
        let log = false;
        Axis::covering(label, unit, log, values)
    }

    /// Creates an axis that covers all `values`, with a margin. A linear axis includes zero. Values
    /// that are not finite, or not positive on a logarithmic axis, are ignored.
    pub fn covering(label: &str, unit: Unit, log: bool, values: impl Iterator<Item = f64>) -> Axis {
        let values: Vec<f64> =
            values.filter(|value| value.is_finite() && (!log || *value > 0.0)).collect();
        let low = values.iter().copied().fold(f64::INFINITY, f64::min);
        let high = values.iter().copied().fold(f64::NEG_INFINITY, f64::max);
        let (from, to) = match (low <= high, log) {
            (false, true) => (1.0, 10.0),
            (false, false) => (0.0, 1.0),
            (true, true) => (low / 1.12, high * 1.12),
            (true, false) => (0.0f64.min(low), if high > 0.0 { high * 1.08 } else { 1.0 }),
        };
        Axis { label: label.to_string(), unit, log, from, to }
    }

    /// Narrows the range to the values instead of starting at zero. The range spans at least a
    /// tenth of the largest value, so that noise does not look like a difference.
    pub fn zoom_to(&mut self, values: impl Iterator<Item = f64>) {
        let (low, high) = values.fold((f64::MAX, f64::MIN), |(l, h), n| (l.min(n), h.max(n)));
        if low > high {
            return;
        }
        let padding = ((high - low) * 0.06).max((high * 0.1 - (high - low)) / 2.0);
        // Padding never extends non-negative values below zero.
        let from = if low >= 0.0 { (low - padding).max(0.0) } else { low - padding };
        (self.from, self.to) = (from, high + padding.max(f64::MIN_POSITIVE));
    }

    /// Whether the values suit a logarithmic axis: all positive, and spanning a factor of 10 or
    /// more.
    pub fn suits_log_scale(values: impl Iterator<Item = f64>) -> bool {
        let (mut low, mut high) = (f64::INFINITY, 0.0f64);
        for value in values {
            (low, high) = (low.min(value), high.max(value));
        }
        low > 0.0 && high / low >= 10.0
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Tick {
    pub(super) value: f64,
    /// Empty for a minor tick.
    pub(super) label: String,
}

/// Returns the place of a value on an axis, from 0 to 1.
pub(super) fn position(axis: &Axis, value: f64) -> f64 {
    let linear = |value| if axis.log { libm::log10(value) } else { value };
    let length = (linear(axis.to) - linear(axis.from)).max(f64::MIN_POSITIVE);
    (linear(value.clamp(axis.from, axis.to)) - linear(axis.from)) / length
}

/// Returns the ticks of an axis, with about `max_labels` labels at most.
pub(super) fn ticks(axis: &Axis, max_labels: usize) -> Vec<Tick> {
    if axis.log {
        let ticks = log_ticks(axis, max_labels);
        if ticks.iter().filter(|tick| !tick.label.is_empty()).count() > 1 {
            return ticks;
        }
    }
    linear_ticks(axis, max_labels)
}

/// Returns a tick at each multiple 1 to 9 of each power of ten. The densest set of leading digits
/// that fits `max_labels` gets labels.
fn log_ticks(axis: &Axis, max_labels: usize) -> Vec<Tick> {
    const DIGIT_SETS: [&[u32]; 4] = [&[1, 2, 3, 4, 5, 6, 7, 8, 9], &[1, 2, 5], &[1, 3], &[1]];
    let (from, to) = (axis.from * 0.999, axis.to * 1.001); // Tolerates rounding at the ends.
    let first = libm::floor(libm::log10(axis.from)) as i32;
    let last = libm::ceil(libm::log10(axis.to)) as i32;
    let candidates: Vec<(f64, u32, i32)> = (first..=last)
        .flat_map(|power| {
            (1..=9).map(move |digit| (times_power_of_ten(digit, power), digit, power))
        })
        .filter(|(at, ..)| (from..=to).contains(at))
        .collect();
    let fits =
        |set: &&&[u32]| candidates.iter().filter(|(_, n, _)| set.contains(n)).count() <= max_labels;
    // With very many decades, label only every second or third one.
    let set = DIGIT_SETS.iter().find(fits).unwrap_or(&DIGIT_SETS[3]);
    let decades = candidates.iter().filter(|(_, digit, _)| *digit == 1).count();
    let decade_step =
        if set.len() == 1 { decades.div_ceil(max_labels.max(1)).max(1) as i32 } else { 1 };
    let label = |(at, digit, power): (f64, u32, i32)| {
        let has_label = set.contains(&digit) && power.rem_euclid(decade_step) == 0;
        Tick { value: at, label: if has_label { tick_label(at, axis.unit) } else { String::new() } }
    };
    candidates.into_iter().map(label).collect()
}

/// Returns the `f64` closest to `digit * 10^power`.
fn times_power_of_ten(digit: u32, power: i32) -> f64 {
    let factor = libm::pow(10.0, f64::from(power.abs()));
    if power < 0 { f64::from(digit) / factor } else { f64::from(digit) * factor }
}

/// Returns ticks at the smallest step of 1, 2 or 5 times a power of ten that fits `max_labels`.
fn linear_ticks(axis: &Axis, max_labels: usize) -> Vec<Tick> {
    let span = axis.to - axis.from;
    if span.is_nan() || span <= 0.0 {
        return Vec::new();
    }
    // Long times have ticks at whole minutes or hours.
    let long_units = [(7_200.0, 3_600.0, "h"), (600.0, 60.0, "min")];
    let long =
        long_units.into_iter().find(|(from, ..)| axis.unit == Unit::Seconds && axis.to >= *from);
    if let Some((_, unit_size, name)) = long {
        let scaled = Axis {
            unit: Unit::Number,
            from: axis.from / unit_size,
            to: axis.to / unit_size,
            ..axis.clone()
        };
        let tick = |tick: Tick| Tick {
            value: tick.value * unit_size,
            label: format!("{} {name}", tick.label),
        };
        return linear_ticks(&scaled, max_labels).into_iter().map(tick).collect();
    }
    let min_step = span / max_labels.max(1) as f64;
    let power = libm::floor(libm::log10(min_step)) as i32;
    let steps = (power..power + 3)
        .flat_map(|power| [1, 2, 5].map(|digit| times_power_of_ten(digit, power)));
    let step = steps.into_iter().find(|step| *step >= min_step * 0.999).unwrap_or(span);
    let first = libm::ceil(axis.from / step - 1e-9) as i64;
    let last = libm::floor(axis.to / step + 1e-9) as i64;
    let tick = |number: i64| {
        let at = number as f64 * step;
        Tick { value: at, label: tick_label(at, axis.unit) }
    };
    (first..=last).map(tick).collect()
}

/// Formats a tick label. The label of the axis already says "per hour".
fn tick_label(value: f64, unit: Unit) -> String {
    match unit {
        Unit::PerHour => format_number(value),
        unit => quantity(value, unit),
    }
}

/// Formats a number with its unit, to three significant digits: `6.68 s`, `71.4 %`, `1.2 GB`.
pub fn quantity(value: f64, unit: Unit) -> String {
    let with_best_unit = |units: &[(f64, &str)]| {
        let (factor, name) = units
            .iter()
            .find(|(size, _)| round_significant(value) >= *size)
            .unwrap_or_else(|| units.last().expect("there are units"));
        format!("{} {name}", format_number(value / factor))
    };
    const BYTES: [(f64, &str); 5] =
        [(1e12, "TB"), (1e9, "GB"), (1e6, "MB"), (1e3, "kB"), (1.0, "B")];
    match unit {
        Unit::Seconds if value == 0.0 => "0 s".to_string(),
        Unit::Seconds if value >= 7_200.0 => format!("{} h", format_number(value / 3_600.0)),
        Unit::Seconds if value >= 600.0 => format!("{} min", format_number(value / 60.0)),
        Unit::Seconds => with_best_unit(&[(1.0, "s"), (1e-3, "ms"), (1e-6, "us")]),
        Unit::Bytes => with_best_unit(&BYTES),
        Unit::BytesPerSecond => with_best_unit(&BYTES) + "/s",
        Unit::PerSecond => format!("{}/s", format_number(value)),
        Unit::PerHour => format!("{}/h", format_number(value)),
        Unit::Share => format!("{} %", format_number(value * 100.0)),
        Unit::Number => format_number(value),
    }
}

/// Rounds to three significant digits.
fn round_significant(value: f64) -> f64 {
    if value == 0.0 || !value.is_finite() {
        return value;
    }
    let power = libm::floor(libm::log10(libm::fabs(value))) as i32 - 2;
    let step = libm::pow(10.0, f64::from(power.abs()));
    match power < 0 {
        true => libm::round(value * step) / step,
        false => libm::round(value / step) * step,
    }
}

/// Formats a number to three significant digits, with thousands separators and no trailing zeros.
fn format_number(value: f64) -> String {
    let value = round_significant(value);
    let magnitude = libm::fabs(value);
    let decimals = match magnitude {
        size if size >= 100.0 => 0,
        size if size >= 10.0 => 1,
        size if size >= 1.0 => 2,
        size if size >= 0.1 => 3,
        _ => 4,
    };
    let text = format!("{magnitude:.decimals$}");
    let (whole, rest) = text.split_once('.').unwrap_or((&text, ""));
    let whole = crate::text::words::count(whole.parse().unwrap_or(u64::MAX));
    let rest = rest.trim_end_matches('0');
    let sign = if value < 0.0 { "-" } else { "" };
    match rest {
        "" => format!("{sign}{whole}"),
        rest => format!("{sign}{whole}.{rest}"),
    }
}
