//! Plots, and their rendering as SVG and PNG by plotters.
//!
//! A [`Plot`] has a title that states its conclusion, and panels with axes. Each panel has layers
//! of lines, bands, marks and bars. [`svg`] and [`png()`] draw the same picture, and their output
//! is byte-identical on every machine.
//!
//! In reading order: the types here; `scale` (ticks, and numbers with their units); `draw`
//! (layout); `font` (two weights of DejaVu Sans).

use plotters::backend::{BitMapBackend, SVGBackend};

use crate::page::escaped;

mod draw;
mod font;
mod scale;
#[cfg(test)]
mod tests;

pub use scale::{Axis, quantity};

/// Units of an SVG per pixel of a plot. The coordinates of plotters are integers.
const SVG_SCALE: f64 = 8.0;
/// Pixels of a PNG per pixel of a plot.
const PNG_SCALE: f64 = 3.0;

/// A figure with a title, one or more panels, and footnotes.
#[derive(Clone, Debug, PartialEq)]
pub struct Plot {
    /// Conclusion of the plot, in one sentence.
    pub title: String,
    /// Scenario, axes and statistics, in a line or two.
    pub subtitle: String,
    /// Legend shared by all panels; empty if the lines are labelled directly.
    pub legend: Vec<(SeriesStyle, String)>,
    /// Panels in row-major order.
    pub panels: Vec<Panel>,
    /// Number of panels per row.
    pub columns: usize,
    /// Footnotes: parameters and seeds.
    pub notes: Vec<String>,
}

/// One pair of axes, with the layers drawn in it.
#[derive(Clone, Debug, PartialEq)]
pub struct Panel {
    /// Heading of the panel; may be empty.
    pub title: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// Layers, from back to front.
    pub layers: Vec<Layer>,
}

/// One element drawn in a panel.
#[derive(Clone, Debug, PartialEq)]
pub enum Layer {
    /// A line through points, labelled at its right end.
    Line {
        /// `(x, y)`, from left to right.
        points: Vec<(f64, f64)>,
        /// Colour, dash pattern and point markers.
        look: SeriesStyle,
        /// Label; may be empty.
        label: String,
    },
    /// A shaded area between two lines.
    Band {
        /// `(x, low, high)`, from left to right.
        points: Vec<(f64, f64, f64)>,
        /// Only the colour is used, translucently.
        look: SeriesStyle,
    },
    /// Point markers with error bars.
    Marks {
        /// `(x, y, low, high)`, in any order.
        points: Vec<(f64, f64, f64, f64)>,
        /// Colour and marker shape.
        look: SeriesStyle,
        /// Label next to the last marker; may be empty.
        label: String,
    },
    /// Vertical bars. Their width is a fraction of the smallest distance between two bars.
    Bars {
        /// `(x, low, high)`, from left to right.
        points: Vec<(f64, f64, f64)>,
        /// Colour and hatching.
        look: SeriesStyle,
        /// Label next to the last bar.
        label: String,
    },
    /// A horizontal bar from zero, with its name and its value written beside it, and an error bar.
    /// A panel with such bars has nothing else, and takes their unit from its horizontal axis.
    NamedBar {
        /// Name to the left of the bar.
        name: String,
        /// `(value, low, high)`; `None` if it is unknown.
        value: Option<(f64, f64, f64)>,
        /// Only the colour is used.
        look: SeriesStyle,
    },
    /// Texts beside points, placed so that they do not overlap.
    Names {
        /// Each `(x, y)` with its text.
        names: Vec<((f64, f64), String)>,
    },
    /// A horizontal line across the panel, labelled at its right end.
    Horizontal {
        /// Position, in the unit of the y axis.
        y: f64,
        /// Colour and dash pattern.
        look: SeriesStyle,
        /// Label of the line.
        label: String,
    },
    /// A vertical line through the panel, labelled above the panel.
    Vertical {
        /// Position, in the unit of the x axis.
        x: f64,
        /// Colour and dash pattern.
        look: SeriesStyle,
        /// Label of the line.
        label: String,
    },
}

/// Style of a series. Dashes, marks and hatching distinguish series without relying on colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeriesStyle {
    /// Colour of lines, markers and fills.
    pub colour: Colour,
    /// Dash pattern of lines.
    pub dash: Dash,
    /// Marker at each data point.
    pub mark: Mark,
    /// Hatching of bars.
    pub hatch: Hatch,
}

/// The colour-blind-safe Okabe-Ito palette, and two greys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Colour {
    /// Okabe-Ito blue, the colour of the first series.
    Blue,
    /// Okabe-Ito vermillion.
    Vermillion,
    /// Okabe-Ito bluish green.
    Green,
    /// Okabe-Ito reddish purple.
    Purple,
    /// Okabe-Ito orange.
    Orange,
    /// Okabe-Ito sky blue.
    Sky,
    /// Dark grey, also used for titles.
    Ink,
    /// Medium grey, also used for notes and axis labels.
    Muted,
}

/// Dash pattern of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dash {
    /// An unbroken line.
    Solid,
    /// Dashes of 10 pixels.
    Long,
    /// Dashes of 5 pixels.
    Short,
    /// Dots of 2 pixels.
    Dots,
}

/// Shape of the marker at a data point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mark {
    /// No marker.
    None,
    /// A filled circle.
    Circle,
    /// A filled square.
    Square,
    /// A filled triangle that points up.
    Triangle,
    /// A filled square, rotated by 45 degrees.
    Diamond,
}

/// Pattern of white lines across a bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hatch {
    /// No lines.
    Plain,
    /// Diagonals that rise to the right.
    Rising,
    /// Diagonals that fall to the right.
    Falling,
    /// Horizontal lines.
    Horizontal,
    /// Both diagonals.
    Crossed,
}

impl SeriesStyle {
    /// Styles assigned to series, in order.
    pub const SERIES: [SeriesStyle; 8] = [
        SeriesStyle::new(Colour::Blue, Dash::Solid, Mark::Circle, Hatch::Plain),
        SeriesStyle::new(Colour::Vermillion, Dash::Long, Mark::Square, Hatch::Rising),
        SeriesStyle::new(Colour::Green, Dash::Short, Mark::Triangle, Hatch::Falling),
        SeriesStyle::new(Colour::Purple, Dash::Dots, Mark::Diamond, Hatch::Horizontal),
        SeriesStyle::new(Colour::Orange, Dash::Solid, Mark::Square, Hatch::Crossed),
        SeriesStyle::new(Colour::Sky, Dash::Long, Mark::Circle, Hatch::Plain),
        SeriesStyle::new(Colour::Ink, Dash::Short, Mark::Diamond, Hatch::Rising),
        SeriesStyle::new(Colour::Muted, Dash::Dots, Mark::Triangle, Hatch::Falling),
    ];

    /// Creates a style from its parts.
    pub const fn new(colour: Colour, dash: Dash, mark: Mark, hatch: Hatch) -> SeriesStyle {
        SeriesStyle { colour, dash, mark, hatch }
    }
    /// Returns a style for a line without marks.
    pub const fn line(colour: Colour, dash: Dash) -> SeriesStyle {
        SeriesStyle::new(colour, dash, Mark::None, Hatch::Plain)
    }
    /// Returns the style of the series at `index`, cycling through [`Self::SERIES`].
    pub fn nth(index: usize) -> SeriesStyle {
        SeriesStyle::SERIES[index % SeriesStyle::SERIES.len()]
    }
}

impl Panel {
    /// Returns the x values of the vertical bars, in order.
    fn bar_places(&self) -> Vec<f64> {
        let bars = self.layers.iter().filter_map(|layer| match layer {
            Layer::Bars { points, .. } => Some(points),
            _ => None,
        });
        let mut places = Vec::from_iter(bars.flatten().map(|(x, ..)| *x));
        places.sort_by(f64::total_cmp);
        places.dedup();
        places
    }

    fn bar_names(&self) -> impl Iterator<Item = &str> {
        self.layers.iter().filter_map(|layer| match layer {
            Layer::NamedBar { name, .. } => Some(name.as_str()),
            _ => None,
        })
    }
}

impl Layer {
    /// Returns the y values that the axis must cover, including the ends of bands and error bars.
    pub fn y_values(&self) -> Vec<f64> {
        match self {
            Layer::Line { points, .. } => points.iter().map(|&(_, y)| y).collect(),
            Layer::Band { points, .. } | Layer::Bars { points, .. } => {
                points.iter().flat_map(|&(_, low, high)| [low, high]).collect()
            }
            Layer::Marks { points, .. } => {
                points.iter().flat_map(|&(_, y, low, high)| [y, low, high]).collect()
            }
            Layer::Horizontal { y, .. } => vec![*y],
            Layer::Vertical { .. } | Layer::NamedBar { .. } | Layer::Names { .. } => Vec::new(),
        }
    }
}

/// Renders a plot as an SVG document, 1,000 pixels wide.
pub fn svg(plot: &Plot) -> String {
    let mut text = String::new();
    let (width, height) =
        draw::draw(plot, SVG_SCALE, |size| SVGBackend::with_string(&mut text, size));
    // The first line of plotters has no title for screen readers, and counts units as pixels.
    let (_, shapes) = text.split_once('\n').expect("each tag has a line");
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{}\" height=\"{}\" \
         viewBox=\"0 0 {width} {height}\" role=\"img\">\n<title>{}</title>\n{shapes}",
        f64::from(width) / SVG_SCALE,
        f64::from(height) / SVG_SCALE,
        escaped(&plot.title)
    )
}

/// Renders a plot as a PNG file, 3,000 pixels wide.
pub fn png(plot: &Plot) -> Vec<u8> {
    let (mut pixels, mut file) = (Vec::new(), Vec::new());
    let (width, height) = draw::draw(plot, PNG_SCALE, |(width, height)| {
        pixels = vec![0; png::ColorType::Rgb.samples() * (width * height) as usize];
        BitMapBackend::with_buffer(&mut pixels, (width, height))
    });
    let mut encoder = png::Encoder::new(&mut file, width, height);
    encoder.set_color(png::ColorType::Rgb);
    // Plots have flat colours: every filter makes the file larger.
    encoder.set_filter(png::Filter::NoFilter);
    let written = encoder.write_header().and_then(|mut writer| writer.write_image_data(&pixels));
    written.expect("the pixels fit the header");
    file
}
