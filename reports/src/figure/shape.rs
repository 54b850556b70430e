//! How a line runs: flat, up, down, or with an extreme inside, in a sentence. Points are compared
//! by their own standard errors.

use stormglass_scenarios::studies::sweep::facts::Measure;
use stormglass_scenarios::studies::sweep::grid::{GridAxis, Unit};
use stormglass_scenarios::studies::sweep::statistics::{Measured, Summary};

use super::lines::middle;
use crate::plot::quantity;

#[cfg(test)]
mod tests;

/// How a line runs. Numbers are those of its points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineShape {
    /// No two points differ.
    Flat,
    /// Up or down between two points, and flat outside of them.
    Slope {
        /// Where it begins.
        from: usize,
        /// Where it ends.
        to: usize,
    },
    /// One point is higher than both ends.
    Peak(usize),
    /// One point is lower than both ends.
    Valley(usize),
    /// Neither of these.
    Uneven {
        /// The lowest point.
        low: usize,
        /// The highest one.
        high: usize,
    },
}

/// Minimum difference, as a share of the greater value.
const SLIGHT: f64 = 0.03;
/// The same for values without known errors.
const UNSURE: f64 = 0.13;
/// Minimum difference in standard errors.
const ERRORS: f64 = 3.0;

/// Whether two values differ by more than their errors explain.
pub fn differ(a: &Measured, b: &Measured) -> bool {
    let slight = if a.error > 0.0 && b.error > 0.0 { SLIGHT } else { UNSURE };
    let errors = ERRORS * libm::sqrt(a.error * a.error + b.error * b.error);
    (a.y - b.y).abs() > errors.max(slight * a.y.abs().max(b.y.abs()))
}

/// A point of a line.
pub fn measured(measure: Measure, x: f64, of: &Summary) -> Measured {
    Measured { x, y: middle(measure, of).0, error: of.error }
}

impl LineShape {
    /// Of a line; its points are in order.
    pub fn of(line: &[Measured]) -> LineShape {
        let each = || line.iter().enumerate();
        let some = each().any(|(at, a)| line[at + 1..].iter().any(|b| differ(a, b)));
        let (Some(first), Some(last), true) = (line.first(), line.last(), some) else {
            return LineShape::Flat;
        };
        let beyond = |one: &Measured, sign: f64| {
            [first, last].iter().all(|end| differ(one, end) && sign * (one.y - end.y) > 0.0)
        };
        // The farthest one, of all or of those beyond both ends.
        let farthest = |sign: f64, inside: bool| {
            let all = each().filter(|(_, one)| !inside || beyond(one, sign));
            all.max_by(|a, b| (sign * a.1.y).total_cmp(&(sign * b.1.y))).map(|(at, _)| at)
        };
        match (farthest(-1.0, true), farthest(1.0, true)) {
            (None, Some(high)) => LineShape::Peak(high),
            (Some(low), None) => LineShape::Valley(low),
            (None, None) if differ(first, last) => LineShape::slope(line),
            _ => LineShape::Uneven {
                low: farthest(-1.0, false).unwrap_or_default(),
                high: farthest(1.0, false).unwrap_or_default(),
            },
        }
    }

    fn slope(line: &[Measured]) -> LineShape {
        let end = line.len() - 1;
        let whole = line[end].y - line[0].y;
        // Flat is what changes by less than a fourth of what an even slope would.
        let flat = |a: usize, b: usize| {
            let even = (b - a) as f64 / end as f64 * whole;
            !differ(&line[a], &line[b]) && (line[b].y - line[a].y).abs() <= even.abs() / 4.0
        };
        let from = (0..end).rev().find(|at| (0..=*at).all(|b| flat(0, b))).unwrap_or(0);
        let to = (from + 1..=end).find(|at| (*at..=end).all(|a| flat(a, end))).unwrap_or(end);
        LineShape::Slope { from, to }
    }
}

/// How a line runs, in a sentence without a full stop: its name, and its unit.
pub fn sentence(name: &str, unit: Unit, axis: &GridAxis, line: &[Measured]) -> String {
    let along = &axis.name;
    let place = |at: usize| quantity(line[at].x, axis.unit);
    let value = |at: usize| quantity(line[at].y, unit);
    let end = line.len().saturating_sub(1);
    let extreme = |word: &str, at: usize| {
        format!(
            "{name} is {word}, {}, where the {along} is {}; it is {} at {} and {} at {}",
            value(at),
            place(at),
            value(0),
            place(0),
            value(end),
            place(end)
        )
    };
    match LineShape::of(line) {
        LineShape::Flat => format!("{name} is {} at any {along}", value(end)),
        LineShape::Slope { from, to } => {
            let way = if line[from].y < line[to].y { "rises" } else { "falls" };
            let steady = match (from > 0, to < end) {
                (false, false) => "",
                (true, false) => "; below that it stays the same",
                (false, true) => "; above that it stays the same",
                (true, true) => "; outside of that it stays the same",
            };
            format!(
                "{name} {way} from {} to {} as the {along} grows from {} to {}{steady}",
                value(from),
                value(to),
                place(from),
                place(to)
            )
        }
        LineShape::Peak(at) => extreme("highest", at),
        LineShape::Valley(at) => extreme("lowest", at),
        LineShape::Uneven { low, high } => format!(
            "{name} is lowest, {}, where the {along} is {}, and highest, {}, where it is {}",
            value(low),
            place(low),
            value(high),
            place(high)
        ),
    }
}
