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
use stormglass_format::problem::Diagnostic;
use stormglass_sim::time::Span;
use stormglass_sim::units::{Bandwidth, Names, Rate, Share, Size, Text};

#[cfg(test)]
mod tests;

const MAX_RANGE_VALUES: u64 = 1_000;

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

/// One value of an axis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GridPoint {
    /// The value as written, such as `500ms`.
    pub label: String,
    /// The value in the unit of the axis, if it is numeric.
    pub number: Option<f64>,
    /// Setting overrides, as `key=value`.
    pub settings: Vec<String>,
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
        self.axes.iter().map(|axis| axis.points.len()).product()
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

    /// Returns the setting overrides of a cell.
    pub fn settings(&self, cell: usize) -> Vec<String> {
        self.cell(cell).into_iter().flat_map(|point| point.settings.clone()).collect()
    }
}

impl GridAxis {
    /// Parses `KEYS=VALUES`.
    ///
    /// # Errors
    /// If the text is malformed or contains a value twice.
    pub fn parse(text: &str) -> Result<GridAxis, Diagnostic> {
        let error = |message: String, help: &str| {
            Err(Diagnostic::new("--vary", format!("`{text}`: {message}")).help(help))
        };
        let syntax_help = "write KEY=VALUES, such as checkpoint.interval=500ms..60s:log12 or \
                    state.backend=file,log,embedded";
        let Some((keys, values)) = text.split_once('=') else {
            return error("there is no `=`".to_string(), syntax_help);
        };
        let keys: Vec<&str> = keys.split('+').map(str::trim).collect();
        if keys.iter().any(|key| key.is_empty()) {
            return error("a key is empty".to_string(), syntax_help);
        }
        let values = match parse_values(values.trim()) {
            Ok(values) => values,
            Err((message, help)) => return error(message, &help),
        };
        let numbers: Option<Vec<Quantity>> =
            values.iter().map(|value| Quantity::parse(value)).collect();
        let numbers = numbers.filter(|all| all.iter().all(|n| n.kind == all[0].kind));
        let unit = numbers.as_ref().map_or(Unit::Number, |numbers| numbers[0].kind.unit());
        let number = |at: usize| numbers.as_ref().map(|numbers| numbers[at].number());
        let points = values.iter().enumerate().map(|(at, value)| GridPoint {
            label: value.clone(),
            number: number(at),
            settings: keys.iter().map(|key| format!("{key}={value}")).collect(),
        });
        let axis = GridAxis { name: keys[0].to_string(), unit, points: points.collect() };
        match axis.duplicate_label() {
            Some(label) => error(format!("`{label}` is there twice"), "write each value once"),
            None => Ok(axis),
        }
    }

    /// Formats the axis as `KEYS=VALUES`. A renamed axis uses its name in place of the keys.
    pub fn to_spec(&self) -> String {
        let labels: Vec<&str> = self.points.iter().map(|point| point.label.as_str()).collect();
        let keys = self.points.first().map_or(Vec::new(), |point| {
            let keys = point.settings.iter().filter_map(|setting| setting.split_once('='));
            keys.map(|(key, _)| key).collect()
        });
        match keys.first() == Some(&self.name.as_str()) {
            true => format!("{}={}", keys.join("+"), labels.join(",")),
            false => format!("{}={}", self.name, labels.join(",")),
        }
    }

    /// Returns a label that occurs more than once, if any.
    pub fn duplicate_label(&self) -> Option<&str> {
        let labels = self.points.iter().map(|point| point.label.as_str());
        let mut seen = std::collections::BTreeSet::new();
        labels.into_iter().find(|label| !seen.insert(*label))
    }

    /// Whether at least two points are numeric, so that the axis can be plotted.
    pub fn is_numeric(&self) -> bool {
        self.points.iter().filter(|point| point.number.is_some()).count() > 1
    }
}

/// Expands a list or range into its values. The error is a message and a remedy.
fn parse_values(text: &str) -> Result<Vec<String>, (String, String)> {
    let list = split_list(text);
    if list.iter().any(String::is_empty) {
        return Err(("a value is empty".to_string(), "write values as a,b,c".to_string()));
    }
    let [only] = &list[..] else { return Ok(list) };
    let Some((ends, spacing)) = only.rsplit_once(':').filter(|(ends, _)| ends.contains(".."))
    else {
        return match parse_range(only) {
            Some(_) => Err((
                "how many values of this range are meant is not said".to_string(),
                format!("write {only}:log12 for twelve in even ratios, or {only}:lin12"),
            )),
            None => Ok(list),
        };
    };
    let count = ["log", "lin"].iter().find_map(|how| spacing.strip_prefix(how));
    let count = count.and_then(|count| count.parse::<u64>().ok());
    let Some(count) = count.filter(|count| (2..=MAX_RANGE_VALUES).contains(count)) else {
        return Err((
            format!("`{spacing}` says not how values are spaced"),
            format!(
                "write log or lin and a number from 2 to {MAX_RANGE_VALUES}, such as {ends}:log12"
            ),
        ));
    };
    let Some((from, to)) = parse_range(ends) else {
        return Err((
            format!("`{ends}` is not a range of one unit"),
            "write both ends with units of the same kind, such as 500ms..60s".to_string(),
        ));
    };
    if to.base <= from.base {
        return Err((
            format!("the range `{ends}` ends before it begins"),
            "write the smaller value first".to_string(),
        ));
    }
    let is_log = spacing.starts_with("log");
    if is_log && from.base == 0 {
        let help = format!("begin above zero, or write {ends}:lin{count}");
        return Err(("no ratio leads away from zero".to_string(), help));
    }
    let values = spaced_values(from, to, count, is_log);
    if (values.len() as u64) < count {
        return Err((
            format!("there are only {} different values", values.len()),
            format!("write {ends}:{}{}", &spacing[..3], values.len()),
        ));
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
    let (low, high) = (from.base as f64, to.base as f64);
    let interpolate = |at: u64| {
        let fraction = at as f64 / (count - 1) as f64;
        let value = match is_log {
            true => low * libm::pow(high / low, fraction),
            false => low + (high - low) * fraction,
        };
        round(value)
    };
    let all = (0..count).map(|at| match at {
        0 => from.base,
        at if at == count - 1 => to.base,
        at => interpolate(at),
    });
    let mut all: Vec<u64> = all.collect();
    all.dedup();
    all.into_iter().map(|base| Quantity { kind: from.kind, base }.format()).collect()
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

/// Dimension of a quantity.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Dimension {
    Time,
    Bandwidth,
    Size,
    Rate,
    Share,
    /// No unit; stored in thousandths.
    Unitless,
}

/// A number with a dimension, stored as an integer number of base units.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Quantity {
    kind: Dimension,
    base: u64,
}

impl Dimension {
    const fn unit(self) -> Unit {
        match self {
            Dimension::Time => Unit::Seconds,
            Dimension::Bandwidth => Unit::BytesPerSecond,
            Dimension::Size => Unit::Bytes,
            Dimension::Rate => Unit::PerSecond,
            Dimension::Share => Unit::Share,
            Dimension::Unitless => Unit::Number,
        }
    }
    /// Returns the number of base units per [`Dimension::unit`].
    const fn scale(self) -> f64 {
        match self {
            Dimension::Time => 1e9,
            Dimension::Bandwidth | Dimension::Size => 1.0,
            Dimension::Rate => 60.0,
            Dimension::Share => 1e6,
            Dimension::Unitless => 1e3,
        }
    }
}

impl Quantity {
    fn parse(text: &str) -> Option<Quantity> {
        let text = text.trim();
        let quantity =
            |kind: Dimension, base: Option<u64>| base.map(|base| Quantity { kind, base });
        let rate = |rate: Rate| rate.records * (60_000_000_000 / rate.per.as_nanos());
        quantity(Dimension::Time, Span::parse(text).ok().map(Span::as_nanos))
            .or_else(|| quantity(Dimension::Bandwidth, Bandwidth::parse(text).ok().map(|b| b.0)))
            .or_else(|| quantity(Dimension::Size, Size::parse(text).ok().map(|size| size.0)))
            .or_else(|| quantity(Dimension::Rate, Rate::parse(text).ok().map(rate)))
            .or_else(|| {
                quantity(Dimension::Share, Share::parse(text).ok().map(|share| share.0.into()))
            })
            .or_else(|| quantity(Dimension::Unitless, parse_thousandths(text)))
    }

    fn number(self) -> f64 {
        self.base as f64 / self.kind.scale()
    }

    fn format(self) -> String {
        match self.kind {
            Dimension::Time => Span::nanos(self.base).print(),
            Dimension::Bandwidth => Bandwidth(self.base).print(),
            Dimension::Size => Size(self.base).print(),
            Dimension::Rate if self.base.is_multiple_of(60) => {
                Rate::per_second(self.base / 60).print()
            }
            Dimension::Rate => Rate { records: self.base, per: Span::secs(60) }.print(),
            Dimension::Share => Share(self.base as u32).print(),
            Dimension::Unitless => match (self.base / 1_000, self.base % 1_000) {
                (whole, 0) => whole.to_string(),
                (whole, rest) => format!("{whole}.{rest:03}").trim_end_matches('0').to_string(),
            },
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
