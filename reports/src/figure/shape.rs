//! Classifies a line as flat, rising, falling, or having an interior extreme, and describes it in a
//! sentence. Points are compared using their own standard errors.

use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{GridAxis, Unit};
use stormglass_studies::sweep::statistics::{DataPoint, Summary};

use crate::figure::series::centre_and_band;
use crate::plot::quantity;

#[cfg(test)]
mod tests;

/// Shape of a line. The numbers are indices of its points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineShape {
    /// No two points differ significantly.
    Flat,
    /// Rising or falling between two points, and flat outside them.
    Slope {
        /// The last point of the flat start.
        from: usize,
        /// The first point of the flat end.
        to: usize,
    },
    /// One point is higher than both ends.
    Peak(usize),
    /// One point is lower than both ends.
    Valley(usize),
    /// None of the other shapes.
    Uneven {
        /// The lowest point.
        low: usize,
        /// The highest point.
        high: usize,
    },
}

/// Minimum significant difference, as a share of the larger value.
const MIN_RELATIVE_DIFF: f64 = 0.03;
/// Replaces [`MIN_RELATIVE_DIFF`] if a standard error is unknown.
pub(super) const FALLBACK_RELATIVE_DIFF: f64 = 0.13;
/// Minimum significant difference, in standard errors.
const MIN_STANDARD_ERRORS: f64 = 3.0;

/// Whether two values differ by more than their errors explain.
pub fn differ(a: &DataPoint, b: &DataPoint) -> bool {
    let min_relative =
        if a.error > 0.0 && b.error > 0.0 { MIN_RELATIVE_DIFF } else { FALLBACK_RELATIVE_DIFF };
    let min_absolute = MIN_STANDARD_ERRORS * libm::sqrt(a.error * a.error + b.error * b.error);
    (a.y - b.y).abs() > min_absolute.max(min_relative * a.y.abs().max(b.y.abs()))
}

/// Converts the sample statistics at `x` to a point of a line.
pub fn to_point(measure: Measure, x: f64, summary: &Summary) -> DataPoint {
    DataPoint { x, y: centre_and_band(measure, summary).0, error: summary.error }
}

impl LineShape {
    /// Classifies a line whose points are sorted by x.
    pub fn classify(line: &[DataPoint]) -> LineShape {
        let indexed = || line.iter().enumerate();
        let any_differ = indexed().any(|(index, a)| line[index + 1..].iter().any(|b| differ(a, b)));
        let (Some(first), Some(last), true) = (line.first(), line.last(), any_differ) else {
            return LineShape::Flat;
        };
        let exceeds_both_ends = |point: &DataPoint, sign: f64| {
            [first, last].iter().all(|end| differ(point, end) && sign * (point.y - end.y) > 0.0)
        };
        // Index of the extreme point, optionally only among the points that exceed both ends.
        let extreme = |sign: f64, interior_only: bool| {
            let points =
                indexed().filter(|(_, point)| !interior_only || exceeds_both_ends(point, sign));
            points
                .max_by(|(_, a), (_, b)| (sign * a.y).total_cmp(&(sign * b.y)))
                .map(|(index, _)| index)
        };
        let (lowest, highest) = (-1.0, 1.0);
        match (extreme(lowest, true), extreme(highest, true)) {
            (None, Some(high)) => LineShape::Peak(high),
            (Some(low), None) => LineShape::Valley(low),
            (None, None) if differ(first, last) => LineShape::slope(line),
            _ => LineShape::Uneven {
                low: extreme(lowest, false).unwrap_or_default(),
                high: extreme(highest, false).unwrap_or_default(),
            },
        }
    }

    /// Finds the flat start and the flat end of a line that rises or falls.
    fn slope(line: &[DataPoint]) -> LineShape {
        let end = line.len() - 1;
        let total_change = line[end].y - line[0].y;
        // A segment is flat if it changes by at most a quarter of what a constant slope would give.
        let is_flat = |a: usize, b: usize| {
            let linear_change = (b - a) as f64 / end as f64 * total_change;
            !differ(&line[a], &line[b])
                && (line[b].y - line[a].y).abs() <= linear_change.abs() / 4.0
        };
        // Cut off the longest flat start, then the longest flat end.
        let from = (0..end).rev().find(|index| (0..=*index).all(|b| is_flat(0, b))).unwrap_or(0);
        let to =
            (from + 1..=end).find(|index| (*index..=end).all(|a| is_flat(a, end))).unwrap_or(end);
        LineShape::Slope { from, to }
    }
}

/// Formats the lowest and the highest of some values: `2 s to 8 s`.
pub(super) fn range_text(values: impl Iterator<Item = f64> + Clone, unit: Unit) -> String {
    let [low, high] = [f64::min, f64::max]
        .map(|pick| quantity(values.clone().reduce(pick).unwrap_or_default(), unit));
    if low == high { low } else { format!("{low} to {high}") }
}

/// Describes the shape of a line in a sentence without a full stop. `name` and `unit` refer to the
/// y values.
pub fn describe_line(name: &str, unit: Unit, axis: &GridAxis, line: &[DataPoint]) -> String {
    let axis_name = &axis.name;
    let format_x = |index: usize| quantity(line[index].x, axis.unit);
    let format_y = |index: usize| quantity(line[index].y, unit);
    let end = line.len().saturating_sub(1);
    let extreme = |word: &str, index: usize| {
        format!(
            "{name} is {word}, {}, where the {axis_name} is {}; it is {} at {} and {} at {}",
            format_y(index),
            format_x(index),
            format_y(0),
            format_x(0),
            format_y(end),
            format_x(end)
        )
    };
    match LineShape::classify(line) {
        // A difference that is not significant may still be real, so no part is called constant.
        LineShape::Flat => {
            let range = range_text(line.iter().map(|point| point.y), unit);
            format!("{name} is {range} at each {axis_name} tried")
        }
        LineShape::Slope { from, to } => {
            let direction = if line[0].y < line[end].y { "rises" } else { "falls" };
            let steepest = match (from > 0, to < end) {
                (false, false) => String::new(),
                (true, false) => format!(", mostly above {}", format_x(from)),
                (false, true) => format!(", mostly below {}", format_x(to)),
                (true, true) => format!(", mostly between {} and {}", format_x(from), format_x(to)),
            };
            format!(
                "{name} {direction} from {} to {} as the {axis_name} grows from {} to {}{steepest}",
                format_y(0),
                format_y(end),
                format_x(0),
                format_x(end)
            )
        }
        LineShape::Peak(index) => extreme("highest", index),
        LineShape::Valley(index) => extreme("lowest", index),
        LineShape::Uneven { low, high } => format!(
            "{name} is lowest, {}, where the {axis_name} is {}, and highest, {}, where it is {}",
            format_y(low),
            format_x(low),
            format_y(high),
            format_x(high)
        ),
    }
}
