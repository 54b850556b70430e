//! Plots as data, and as pictures: SVG and PNG without a system font or a system library.
//!
//! A [`Plot`] has a title with the message, panels with axes, and in each panel layers of lines,
//! bands, marks and bars. [`svg`] and [`png`] draw the same picture. The same plot gives the same
//! bytes on any machine.
//!
//! In reading order: the types here; `scale` (ticks, and numbers with their units); `draw` (layout,
//! by plotters); `canvas` (the list of shapes that plotters draws on); `font` (two
//! weights of DejaVu Sans, as outlines); `vector` and `raster` (shapes as SVG and as PNG).

use stormglass_scenarios::studies::sweep::grid::Unit;

mod canvas;
mod draw;
mod font;
mod raster;
mod scale;
#[cfg(test)]
mod tests;
mod vector;

pub use scale::quantity;

/// A picture with a message.
#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// The message, in a sentence.
    pub title: String,
    /// Scenario, axes and statistics, in a line or two.
    pub subtitle: String,
    /// Names of lines that all panels have; empty if names stand beside the lines.
    pub legend: Vec<(Look, String)>,
    /// The panels, row by row.
    pub panels: Vec<Panel>,
    /// Number of panels in a row.
    pub columns: usize,
    /// Small print: parameters and seeds.
    pub notes: Vec<String>,
}

/// One pair of axes.
#[derive(Clone, Debug, PartialEq)]
pub struct Panel {
    /// Its title; may be empty.
    pub title: String,
    /// The axis from left to right. Without a name it has no ticks.
    pub x: Axis,
    /// The axis from bottom to top.
    pub y: Axis,
    /// Its layers, from back to front.
    pub layers: Vec<Layer>,
}

/// An axis.
#[derive(Clone, Debug, PartialEq)]
pub struct Axis {
    /// Its name.
    pub label: String,
    /// Unit of its numbers.
    pub unit: Unit,
    /// Whether it is logarithmic. Values of zero and below then stand at its low end.
    pub log: bool,
    /// Its low end.
    pub from: f64,
    /// Its high end.
    pub to: f64,
}

/// One kind of drawing in a panel.
#[derive(Clone, Debug, PartialEq)]
pub enum Layer {
    /// A line through points, with its name at its right end.
    Line {
        /// From left to right.
        points: Vec<(f64, f64)>,
        /// How it looks.
        look: Look,
        /// Its name; may be empty.
        label: String,
    },
    /// An area between two lines: x, low, high.
    Band {
        /// From left to right.
        points: Vec<(f64, f64, f64)>,
        /// How it looks.
        look: Look,
    },
    /// Marks at points, each with a bar from low to high: x, y, low, high.
    Marks {
        /// In any order.
        points: Vec<(f64, f64, f64, f64)>,
        /// How they look.
        look: Look,
        /// Their name, beside the last one; may be empty.
        label: String,
    },
    /// Bars from low to high: x, low, high. Their width is a share of the smallest distance between
    /// two of them.
    Bars {
        /// From left to right.
        points: Vec<(f64, f64, f64)>,
        /// How they look.
        look: Look,
        /// Their name, which stands beside the last one.
        label: String,
    },
    /// A horizontal line across the panel, with its name above it.
    Across {
        /// The height.
        y: f64,
        /// How it looks.
        look: Look,
        /// Its name.
        label: String,
    },
    /// A vertical line through the panel, with its name above the panel.
    Upright {
        /// The place.
        x: f64,
        /// How it looks.
        look: Look,
        /// Its name.
        label: String,
    },
}

/// Look of a series: a colour, and dashes, marks and hatching for readers without colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Look {
    /// Its colour.
    pub colour: Colour,
    /// Dashes of its line.
    pub dash: Dash,
    /// Its mark.
    pub mark: Mark,
    /// Hatching of its area.
    pub hatch: Hatch,
}

/// The colours of Okabe and Ito, which colour-blind people can tell apart, and two greys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "colours have names")]
pub enum Colour {
    Blue,
    Vermillion,
    Green,
    Purple,
    Orange,
    Sky,
    Ink,
    Muted,
}

/// Dashes of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they say what they are")]
pub enum Dash {
    Solid,
    Long,
    Short,
    Dots,
}

/// A mark at a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they say what they are")]
pub enum Mark {
    None,
    Circle,
    Square,
    Triangle,
    Diamond,
}

/// Hatching of an area.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they say what they are")]
pub enum Hatch {
    Plain,
    Rising,
    Falling,
    Level,
    Crossed,
}

impl Look {
    /// Looks of the first series.
    pub const SERIES: [Look; 8] = [
        Look::new(Colour::Blue, Dash::Solid, Mark::Circle, Hatch::Plain),
        Look::new(Colour::Vermillion, Dash::Long, Mark::Square, Hatch::Rising),
        Look::new(Colour::Green, Dash::Short, Mark::Triangle, Hatch::Falling),
        Look::new(Colour::Purple, Dash::Dots, Mark::Diamond, Hatch::Level),
        Look::new(Colour::Orange, Dash::Solid, Mark::Square, Hatch::Crossed),
        Look::new(Colour::Sky, Dash::Long, Mark::Circle, Hatch::Plain),
        Look::new(Colour::Ink, Dash::Short, Mark::Diamond, Hatch::Rising),
        Look::new(Colour::Muted, Dash::Dots, Mark::Triangle, Hatch::Falling),
    ];

    /// A look.
    pub const fn new(colour: Colour, dash: Dash, mark: Mark, hatch: Hatch) -> Look {
        Look { colour, dash, mark, hatch }
    }
    /// A line without marks.
    pub const fn line(colour: Colour, dash: Dash) -> Look {
        Look::new(colour, dash, Mark::None, Hatch::Plain)
    }
    /// The look of a series by its number; they repeat.
    pub fn of(number: usize) -> Look {
        Look::SERIES[number % Look::SERIES.len()]
    }
}

impl Axis {
    /// An axis with room for all values.
    pub fn around(label: &str, unit: Unit, log: bool, values: impl Iterator<Item = f64>) -> Axis {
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

    /// Lets it begin and end near the values, not at zero. Its room is at least a tenth of the
    /// greatest, so that noise does not look like a difference.
    pub fn begin_near(&mut self, values: impl Iterator<Item = f64>) {
        let (low, high) = values.fold((f64::MAX, f64::MIN), |(l, h), n| (l.min(n), h.max(n)));
        if low > high {
            return;
        }
        let room = ((high - low) * 0.06).max((high * 0.1 - (high - low)) / 2.0);
        // What is near zero anyway begins there.
        let from = if low >= 0.0 { (low - room).max(0.0) } else { low - room };
        (self.from, self.to) = (from, high + room.max(f64::MIN_POSITIVE));
    }

    /// Whether a logarithmic axis fits these numbers better.
    pub fn wants_log(values: impl Iterator<Item = f64>) -> bool {
        let (mut low, mut high) = (f64::INFINITY, 0.0f64);
        for value in values {
            (low, high) = (low.min(value), high.max(value));
        }
        low > 0.0 && high / low >= 10.0
    }
}

impl Layer {
    /// All values on the vertical axis.
    pub fn heights(&self) -> Vec<f64> {
        match self {
            Layer::Line { points, .. } => points.iter().map(|point| point.1).collect(),
            Layer::Band { points, .. } | Layer::Bars { points, .. } => {
                points.iter().flat_map(|point| [point.1, point.2]).collect()
            }
            Layer::Marks { points, .. } => {
                points.iter().flat_map(|point| [point.1, point.2, point.3]).collect()
            }
            Layer::Across { y, .. } => vec![*y],
            Layer::Upright { .. } => Vec::new(),
        }
    }
}

/// A plot as SVG: text is outlines, so it looks the same everywhere.
pub fn svg(plot: &Plot) -> String {
    vector::svg(&draw::draw(plot), &plot.title)
}

/// A plot as PNG, with two pixels where the SVG has one.
pub fn png(plot: &Plot) -> Vec<u8> {
    raster::png(&draw::draw(plot))
}
