//! Places legends and labels so that they do not overlap.

use plotters::backend::DrawingBackend;
use plotters::style::Color;
use plotters::style::text_anchor::{HPos, VPos};

use super::{
    AXIS_COLOUR, Frame, LABEL_SIZE, LINE_HEIGHT, PanelProjection, Pen, PixelPos, text_width,
};
use crate::plot::font::Weight;
use crate::plot::{Colour, Layer, Panel, SeriesStyle, quantity};

/// Gap between the end of a line and its label, in pixels.
const LABEL_GAP: f64 = 12.0;

/// Places for the label of a point, best first: the side (1 is right), and the offset in pixels.
const LABEL_PLACES: [(f64, f64); 10] = [
    (1.0, -9.0),
    (-1.0, -9.0),
    (1.0, 0.0),
    (-1.0, 0.0),
    (0.0, -14.0),
    (0.0, -22.0),
    (1.0, 9.0),
    (-1.0, 9.0),
    (0.0, 14.0),
    (0.0, 26.0),
];
/// Number of points of each piece of a line that labels keep clear of.
const LINE_SAMPLES: u32 = 100;

/// Row height of the legend, in pixels.
pub(super) const LEGEND_ROW_HEIGHT: f64 = 20.0;
/// Length of the sample line in a legend entry, in pixels.
const SAMPLE_LENGTH: f64 = 30.0;

/// Returns the row and the x position of each legend entry.
pub(super) fn layout_legend(
    entries: &[(SeriesStyle, String)],
    left: f64,
    right: f64,
) -> Vec<(usize, f64)> {
    let (mut row, mut x) = (0, left);
    let mut positions = Vec::new();
    for (_, label) in entries {
        let entry_width = SAMPLE_LENGTH + 8.0 + text_width(label, LABEL_SIZE, Weight::Bold);
        if x + entry_width > right && x > left {
            (row, x) = (row + 1, left);
        }
        positions.push((row, x));
        x += entry_width + 26.0;
    }
    positions
}

/// Returns the width that the labels right of a panel need, in pixels.
pub(super) fn right_margin(panel: &Panel) -> f64 {
    let widest = end_labels(panel).map(|(_, label, _)| text_width(label, LABEL_SIZE, Weight::Bold));
    match widest.fold(0.0, f64::max) {
        0.0 => 10.0,
        widest => widest + LABEL_GAP + 6.0,
    }
}

/// Returns the end point, label and style of each layer that is labelled at its right end.
fn end_labels(panel: &Panel) -> impl Iterator<Item = ((f64, f64), &str, SeriesStyle)> {
    panel.layers.iter().filter_map(|layer| {
        let (end, label, look) = match layer {
            Layer::Line { points, look, label } => (*points.last()?, label, look),
            Layer::Marks { points, look, label } => {
                let (x, y, ..) = *points.last()?;
                ((x, y), label, look)
            }
            Layer::Bars { points, look, label } => {
                let (x, low, high) = *points.last()?;
                ((x, (low + high) / 2.0), label, look)
            }
            Layer::Horizontal { y, look, label } => ((panel.x.to, *y), label, look),
            Layer::Band { .. }
            | Layer::NamedBar { .. }
            | Layer::Vertical { .. }
            | Layer::Names { .. } => return None,
        };
        (!label.is_empty()).then_some((end, label.as_str(), *look))
    })
}

/// Labels of a panel's vertical lines, arranged in rows so that none overlap.
pub(super) struct VerticalLabels {
    pub(super) rows: usize,
    /// Data x value, text, row and style of each label.
    labels: Vec<(f64, String, usize, SeriesStyle)>,
}

/// Assigns a row to each vertical line's label. Needs only the axis ends, so it can run before the
/// panel is laid out.
pub(super) fn layout_vertical_labels(panel: &Panel, left: f64, right: f64) -> VerticalLabels {
    let pixel_x = |x: f64| left + super::position(&panel.x, x) * (right - left);
    let mut lines: Vec<(f64, &str, SeriesStyle)> = panel
        .layers
        .iter()
        .filter_map(|layer| match layer {
            Layer::Vertical { x, look, label } => Some((*x, label.as_str(), *look)),
            _ => None,
        })
        .collect();
    lines.sort_by(|(a, ..), (b, ..)| b.total_cmp(a));
    // Go from right to left. A label extends to the right of its line, and must end before the
    // previous label in its row starts.
    let mut row_limits: Vec<f64> = Vec::new();
    let mut labels = Vec::new();
    for (x, label, look) in lines {
        let end = pixel_x(x) + 8.0 + text_width(label, LABEL_SIZE, Weight::Regular);
        let free = row_limits.iter().position(|begin| end < *begin);
        let row = free.unwrap_or(row_limits.len());
        if row == row_limits.len() {
            row_limits.push(0.0);
        }
        // The line also passes through all rows below its label.
        row_limits[..=row].fill(pixel_x(x) - 6.0);
        labels.push((x, label.to_string(), row, look));
    }
    VerticalLabels { rows: row_limits.len(), labels }
}

impl<B: DrawingBackend> Pen<B> {
    pub(super) fn legend_entry(&self, (x, y): PixelPos, style: SeriesStyle, label: &str) {
        self.dashed(&[(x, y), (x + SAMPLE_LENGTH, y)], 2.2, style);
        self.mark((x + SAMPLE_LENGTH / 2.0, y), style);
        let (at, colour) = ((x + SAMPLE_LENGTH + 8.0, y), style.colour.dark());
        self.text(label, at, LABEL_SIZE, Weight::Bold, colour, (HPos::Left, VPos::Center));
    }

    pub(super) fn vertical_lines(
        &self,
        verticals: &VerticalLabels,
        projection: &PanelProjection<'_>,
    ) {
        for (x, label, row, look) in &verticals.labels {
            let x = projection.x(*x);
            let y = projection.inner.top - 4.0 - (*row as f64 + 0.5) * LINE_HEIGHT;
            self.dashed(&[(x, y - 6.0), (x, projection.inner.bottom)], 1.4, *look);
            let (at, colour) = ((x + 5.0, y), look.colour.dark());
            self.text(label, at, LABEL_SIZE, Weight::Regular, colour, (HPos::Left, VPos::Center));
        }
    }

    /// Writes the names of points and, if `has_values`, the value of each mark of a series without
    /// a label. Each text takes the first free place around its point; without one it is left out.
    pub(super) fn point_labels(
        &self,
        panel: &Panel,
        projection: &PanelProjection<'_>,
        has_values: bool,
    ) {
        let (mut texts, mut taken) = (Vec::new(), Vec::new());
        for layer in &panel.layers {
            match layer {
                Layer::Names { names } => texts.extend_from_slice(names),
                Layer::Marks { points, label, .. } if has_values && label.is_empty() => {
                    texts.extend(
                        points.iter().map(|&(x, y, ..)| ((x, y), quantity(y, panel.y.unit))),
                    );
                }
                Layer::Line { points, .. } => {
                    for pair in points.windows(2) {
                        let [from, to] = [pair[0], pair[1]].map(|at| projection.project(at));
                        taken.extend((0..LINE_SAMPLES).map(|step| {
                            let share = f64::from(step) / f64::from(LINE_SAMPLES);
                            let at = (
                                from.0 + (to.0 - from.0) * share,
                                from.1 + (to.1 - from.1) * share,
                            );
                            Frame::around(at, 1.0, 1.0)
                        }));
                    }
                }
                Layer::Vertical { x, .. } => {
                    taken.push(Frame::around((projection.x(*x), 0.0), 1.0, f64::MAX));
                }
                _ => {}
            }
        }
        taken.extend(texts.iter().map(|(at, _)| Frame::around(projection.project(*at), 4.0, 4.0)));
        for (at, text) in texts {
            let (x, y) = projection.project(at);
            let half = text_width(&text, LABEL_SIZE, Weight::Regular) / 2.0;
            let mut places =
                LABEL_PLACES.iter().map(|(side, dy)| (x + side * (half + 7.0), y + dy));
            let frame = |at| Frame::around(at, half + 1.0, LABEL_SIZE / 2.0);
            let Frame { left, right, bottom, .. } = projection.inner;
            let is_free = |at: &PixelPos| {
                let label = frame(*at);
                left <= label.left
                    && label.right <= right
                    && label.bottom <= bottom
                    && !taken.iter().any(|other| other.overlaps(&label))
            };
            if let Some(at) = places.find(is_free) {
                taken.push(frame(at));
                let (colour, anchor) = (Colour::Ink.dark(), (HPos::Center, VPos::Center));
                self.text(&text, at, LABEL_SIZE, Weight::Regular, colour, anchor);
            }
        }
    }

    /// Draws the labels at the right ends of the layers, moved apart where they would overlap.
    pub(super) fn draw_end_labels(&self, panel: &Panel, projection: &PanelProjection<'_>) {
        let mut labels: Vec<(f64, &str, SeriesStyle)> =
            end_labels(panel).map(|((_, y), label, look)| (projection.y(y), label, look)).collect();
        labels.sort_by(|(a, ..), (b, ..)| a.total_cmp(b));
        let wanted: Vec<f64> = labels.iter().map(|(end_y, ..)| *end_y).collect();
        let positions = spread_out(&wanted, projection.inner.top, projection.inner.bottom);
        for ((end_y, label, look), y) in labels.into_iter().zip(positions) {
            let x = projection.inner.right + LABEL_GAP;
            if (y - end_y).abs() > 3.0 {
                let pointer = [(projection.inner.right + 1.0, end_y), (x - 3.0, y)];
                self.line(&pointer, 0.8, AXIS_COLOUR.mix(0.8));
            }
            let colour = look.colour.dark();
            self.text(label, (x, y), LABEL_SIZE, Weight::Bold, colour, (HPos::Left, VPos::Center));
        }
    }
}

/// Returns y positions close to `wanted` and at least one line height apart. Input and output are
/// sorted.
fn spread_out(wanted: &[f64], top: f64, bottom: f64) -> Vec<f64> {
    let mut positions: Vec<f64> = Vec::with_capacity(wanted.len());
    for y in wanted {
        let min_y = positions.last().map_or(top, |above| above + LINE_HEIGHT);
        positions.push(y.max(min_y));
    }
    let mut max_y = bottom;
    for y in positions.iter_mut().rev() {
        *y = y.min(max_y);
        max_y = *y - LINE_HEIGHT;
    }
    positions
}
