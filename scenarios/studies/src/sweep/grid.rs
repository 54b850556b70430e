//! The settings that a sweep varies: axes, their points, and the cells of the resulting grid.
//!
//! An axis is written as `KEYS=VALUES`. Keys that vary together are joined by `+`. The values are a
//! list, or a range with a count and linear (`lin`) or logarithmic (`log`) spacing.
//!
//! ```
//! use stormglass_studies::sweep::grid::GridAxis;
//!
//! let interval = GridAxis::parse("checkpoint.interval=500ms..60s:log3").unwrap();
//! let labels: Vec<&str> = interval.points.iter().map(|point| point.label.as_str()).collect();
//! assert_eq!(labels, ["500ms", "5.48s", "60s"]);
//!
//! let wrong = GridAxis::parse("checkpoint.interval=500ms..60s").unwrap_err();
//! assert!(wrong.to_string().contains("write 500ms..60s:log12"));
//! ```

use serde::{Deserialize, Serialize};
use stormglass_format::limits::MAX_RANGE_VALUES;
use stormglass_format::problem::Diagnostic;
use stormglass_format::scenario::Override;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Names, Rate, Share, Size, Text, UnitError};

#[cfg(test)]
mod tests;

const SYNTAX_HELP: &str = "write KEY=VALUES, such as checkpoint.interval=500ms..60s:log12 or \
                           state.backend=file,log,embedded";

/// Unit of a numeric value.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Names)]
#[names(what = "a unit", plural = "units")]
pub enum Unit {
    /// Seconds.
    #[name = "s"]
    Seconds,
    /// Bytes.
    Bytes,
    /// Bytes per second.
    #[name = "bytes_per_s"]
    BytesPerSecond,
    /// A count per second.
    #[name = "per_s"]
    PerSecond,
    /// A count per hour.
    #[name = "per_h"]
    PerHour,
    /// A fraction, where 1 is 100%.
    Share,
    /// A number without a unit.
    Number,
}

/// One varied setting, or several that vary together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GridAxis {
    /// Name of the axis; by default its first key.
    pub name: String,
    /// Unit of the numeric values.
    pub unit: Unit,
    /// Values in order. Invariant: there is at least one, and labels are unique.
    pub points: Vec<GridPoint>,
}

/// One value on an axis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GridPoint {
    /// The value as written, such as `500ms`.
    pub label: String,
    /// The value in the unit of the axis, if it is numeric.
    pub number: Option<f64>,
    /// The overrides that apply this value to a scenario.
    #[serde(default)]
    pub settings: Vec<Override>,
}

/// All combinations of the points of some axes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Grid {
    /// The last axis varies fastest in the numbering of cells.
    pub axes: Vec<GridAxis>,
}

impl Grid {
    /// Returns the number of cells, which is 1 if there are no axes.
    pub fn cells(&self) -> usize {
        self.axes.iter().map(|axis| axis.points.len()).fold(1, usize::saturating_mul)
    }

    /// Returns the points of a cell, one per axis.
    pub fn cell(&self, mut number: usize) -> Vec<&GridPoint> {
        let mut points: Vec<&GridPoint> = Vec::new();
        for axis in self.axes.iter().rev() {
            points.push(&axis.points[number % axis.points.len()]);
            number /= axis.points.len();
        }
        points.reverse();
        points
    }

    /// Returns the labels of a cell, one per axis.
    pub fn labels(&self, cell: usize) -> Vec<String> {
        self.cell(cell).into_iter().map(|point| point.label.clone()).collect()
    }

    /// Returns the overrides of a cell, in the order of the axes.
    pub fn settings(&self, cell: usize) -> Vec<Override> {
        self.cell(cell).into_iter().flat_map(|point| point.settings.clone()).collect()
    }
}

impl GridAxis {
    /// Parses `KEYS=VALUES`.
    ///
    /// # Errors
    /// If the text is malformed or contains a value twice.
    pub fn parse(text: &str) -> Result<GridAxis, Diagnostic> {
        let Some((keys, values)) = text.split_once('=') else {
            let message = format!("`{text}`: there is no `=`");
            return Err(Diagnostic::new("--vary", message).help(SYNTAX_HELP));
        };
        GridAxis::new(keys, values)
    }

    /// As [`GridAxis::parse`], for the two sides of the `=`.
    ///
    /// # Errors
    /// If a key or value is malformed, or a value occurs twice.
    pub fn new(keys: &str, values: &str) -> Result<GridAxis, Diagnostic> {
        GridAxis::expand(keys, values).map_err(|UnitError { message, help }| {
            Diagnostic::new("--vary", format!("`{keys}={values}`: {message}")).help(help)
        })
    }

    fn expand(keys: &str, values: &str) -> Result<GridAxis, UnitError> {
        let keys: Vec<&str> = keys.split('+').map(str::trim).collect();
        if keys.contains(&"") {
            return Err(UnitError::new("a key is empty", SYNTAX_HELP));
        }
        let values = parse_values(values.trim())?;
        let dimension = |value: &String| Quantity::parse(value).map(|quantity| quantity.kind);
        let first = dimension(&values[0]);
        // The axis is numeric only if all its values have the same unit.
        let common = first.filter(|_| values.iter().all(|value| dimension(value) == first));
        let mut points: Vec<GridPoint> = Vec::new();
        for label in values {
            if points.iter().any(|point| point.label == label) {
                let message = format!("`{label}` is listed twice");
                return Err(UnitError::new(message, "write each value once"));
            }
            let number = common.and(Quantity::parse(&label)).map(Quantity::number);
            let settings =
                keys.iter().map(|key| Override::from(format!("{key}={label}"))).collect();
            points.push(GridPoint { label, number, settings });
        }
        let unit = common.unwrap_or(Unit::Number);
        Ok(GridAxis { name: keys[0].to_string(), unit, points })
    }

    /// Whether at least two points are numeric, so that the axis can be plotted.
    pub fn is_numeric(&self) -> bool {
        self.points.iter().filter(|point| point.number.is_some()).count() > 1
    }
}

/// Expands a list or a range into its values.
fn parse_values(text: &str) -> Result<Vec<String>, UnitError> {
    let list = split_list(text);
    if list.iter().any(String::is_empty) {
        return Err(UnitError::new("a value is empty", "write values as a,b,c"));
    }
    if let [only] = &list[..] {
        if let Some((ends, spacing)) = only.rsplit_once(':').filter(|(ends, _)| ends.contains(".."))
        {
            return range_values(ends, spacing);
        }
        if parse_range(only).is_some() {
            let help = format!("write {only}:log12 for twelve log-spaced values, or {only}:lin12");
            return Err(UnitError::new("the range needs a spacing and a number of values", help));
        }
    }
    Ok(list)
}

fn range_values(ends: &str, spacing: &str) -> Result<Vec<String>, UnitError> {
    let error = |message: String, help: &str| Err(UnitError::new(message, help));
    let count = ["log", "lin"].iter().find_map(|how| spacing.strip_prefix(how)?.parse().ok());
    let Some(count) = count.filter(|count| (2..=MAX_RANGE_VALUES).contains(count)) else {
        let help = format!(
            "write log or lin and a number from 2 to {MAX_RANGE_VALUES}, such as {ends}:log12"
        );
        return error(format!("`{spacing}` is not a valid spacing"), &help);
    };
    let Some((from, to)) = parse_range(ends) else {
        let help = "write both ends with units of the same kind, such as 500ms..60s";
        return error(format!("the ends of `{ends}` need matching units"), help);
    };
    if to.base <= from.base {
        let help = "write the smaller value first";
        return error(format!("the range `{ends}` ends before it begins"), help);
    }
    let is_log = spacing.starts_with("log");
    if is_log && from.base == 0 {
        let help = format!("begin above zero, or write {ends}:lin{count}");
        return error("a logarithmic range cannot start at zero".to_string(), &help);
    }
    let values = spaced_values(from, to, count, is_log);
    if (values.len() as u64) < count {
        let help = format!("write {ends}:{}{}", &spacing[..3], values.len());
        return error(format!("there are only {} different values", values.len()), &help);
    }
    Ok(values)
}

/// Parses `FROM..TO`. Both ends must be quantities of the same kind.
fn parse_range(text: &str) -> Option<(Quantity, Quantity)> {
    let (from, to) = text.split_once("..")?;
    let (from, to) = (Quantity::parse(from)?, Quantity::parse(to)?);
    (from.kind == to.kind).then_some((from, to))
}

/// Returns up to `count` distinct values from `from` to `to` inclusive. Inner values are rounded to
/// three significant digits.
fn spaced_values(from: Quantity, to: Quantity, count: u64, is_log: bool) -> Vec<String> {
    // Rates are rounded per minute, unless an end of the range needs hours.
    let has_minutes = [from, to].iter().all(|end| end.base.is_multiple_of(60));
    let unit = if from.kind == Unit::PerSecond && has_minutes { 60 } else { 1 };
    let (low, high) = ((from.base / unit) as f64, (to.base / unit) as f64);
    let interpolate = |step: u64| {
        let fraction = step as f64 / (count - 1) as f64;
        let value = match is_log {
            true => low * libm::pow(high / low, fraction),
            false => low + (high - low) * fraction,
        };
        round(value).saturating_mul(unit)
    };
    let values = (0..count).map(|step| match step {
        0 => from.base,
        step if step == count - 1 => to.base,
        step => interpolate(step),
    });
    let mut values: Vec<u64> = values.collect();
    values.dedup();
    values.into_iter().map(|base| Quantity { kind: from.kind, base }.format()).collect()
}

/// Rounds to three significant digits.
fn round(value: f64) -> u64 {
    let mut step = 1.0;
    while value / step >= 1_000.0 {
        step *= 10.0;
    }
    (libm::round(value / step) * step) as u64
}

/// Splits at commas outside of brackets and quotes.
fn split_list(text: &str) -> Vec<String> {
    let (mut depth, mut quote, mut parts) = (0i32, None, vec![String::new()]);
    for c in text.chars() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (None, '"' | '\'') => quote = Some(c),
            (None, '[' | '{') => depth += 1,
            (None, ']' | '}') => depth -= 1,
            (None, ',') if depth == 0 => {
                parts.push(String::new());
                continue;
            }
            _ => {}
        }
        parts.last_mut().expect("there is one").push(c);
    }
    parts.iter().map(|part| part.trim().to_string()).collect()
}

/// A number with a dimension, stored as an integer number of base units.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Quantity {
    kind: Unit,
    base: u64,
}

impl Unit {
    /// Returns the number of base units of a [`Quantity`] per unit.
    const fn scale(self) -> f64 {
        match self {
            Unit::Seconds => 1e9,
            Unit::BytesPerSecond | Unit::Bytes | Unit::PerHour => 1.0,
            Unit::PerSecond => 3_600.0,
            Unit::Share => 1e6,
            Unit::Number => 1e3,
        }
    }
}

impl Quantity {
    fn parse(text: &str) -> Option<Quantity> {
        let text = text.trim();
        let quantity = |kind: Unit, base: Option<u64>| base.map(|base| Quantity { kind, base });
        let per_hour = |rate: Rate| rate.records.checked_mul(Span::hours(1).0 / rate.per.0);
        quantity(Unit::Seconds, Span::parse(text).ok().map(Span::as_nanos))
            .or_else(|| quantity(Unit::BytesPerSecond, Bandwidth::parse(text).ok().map(|b| b.0)))
            .or_else(|| quantity(Unit::Bytes, Size::parse(text).ok().map(|size| size.0)))
            .or_else(|| quantity(Unit::PerSecond, Rate::parse(text).ok().and_then(per_hour)))
            .or_else(|| quantity(Unit::Share, Share::parse(text).ok().map(|share| share.0.into())))
            .or_else(|| quantity(Unit::Number, parse_thousandths(text)))
    }

    fn number(self) -> f64 {
        self.base as f64 / self.kind.scale()
    }

    fn format(self) -> String {
        match self.kind {
            Unit::Seconds => Span::nanos(self.base).print(),
            Unit::BytesPerSecond => Bandwidth(self.base).print(),
            Unit::Bytes => Size(self.base).print(),
            Unit::PerSecond if self.base.is_multiple_of(3_600) => {
                Rate::per_second(self.base / 3_600).print()
            }
            Unit::PerSecond if self.base.is_multiple_of(60) => {
                Rate { records: self.base / 60, per: Span::mins(1) }.print()
            }
            Unit::PerSecond | Unit::PerHour => {
                Rate { records: self.base, per: Span::hours(1) }.print()
            }
            Unit::Share => Share(self.base as u32).print(),
            Unit::Number => self.number().to_string(),
        }
    }
}

/// Parses a decimal number without a unit into thousandths.
fn parse_thousandths(text: &str) -> Option<u64> {
    let text = text.replace('_', "");
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let digits = |part: &str| part.bytes().all(|b| b.is_ascii_digit());
    if whole.is_empty() || fraction.len() > 3 || !digits(whole) || !digits(fraction) {
        return None;
    }
    let whole: u64 = whole.parse().ok()?;
    whole.checked_mul(1_000)?.checked_add(format!("{fraction:0<3}").parse().ok()?)
}
