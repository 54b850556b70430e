//! Draws lines, bands, marks and bars.

use plotters::backend::DrawingBackend;
use plotters::style::{Color, RGBAColor, WHITE};

use super::{Frame, PanelProjection, Pen, PixelPos};
use crate::plot::{Dash, Hatch, Layer, Mark, SeriesStyle};

/// Line width, in pixels.
const STROKE_WIDTH: f64 = 2.2;
const MARK_SIZE: f64 = 4.0;
/// Spacing of hatch lines, in pixels.
const HATCH_SPACING: f64 = 6.0;

impl<B: DrawingBackend> Pen<B> {
    /// Draws one layer of a panel. `bars` has the x values of all the panel's bars, which share one
    /// width.
    pub(super) fn layer(&self, layer: &Layer, projection: &PanelProjection<'_>, bars: &[f64]) {
        match layer {
            Layer::Line { points, look, .. } => {
                let path: Vec<PixelPos> =
                    points.iter().map(|point| projection.project(*point)).collect();
                self.dashed(&path, STROKE_WIDTH, *look);
                path.iter().for_each(|at| self.mark(*at, *look));
            }
            Layer::Band { points, look } => {
                let low = points.iter().map(|(x, low, _)| projection.project((*x, *low)));
                let high = points.iter().rev().map(|(x, _, high)| projection.project((*x, *high)));
                let outline: Vec<PixelPos> = low.chain(high).collect();
                self.polygon(&outline, look.colour.rgb().mix(0.15));
            }
            Layer::Marks { points, look, .. } => {
                for (x, y, low, high) in points {
                    let [middle, low, high] = [y, low, high].map(|y| projection.project((*x, *y)));
                    self.error_bar(low, high, *look);
                    self.mark(middle, *look);
                }
            }
            Layer::Bars { points, look, .. } => {
                let half = bar_width(bars, projection) / 2.0;
                for (x, low, high) in points.iter().filter(|(_, low, high)| high > low) {
                    let ((x, bottom), (_, top)) =
                        (projection.project((*x, *low)), projection.project((*x, *high)));
                    let bar = Frame { left: x - half, top, right: x + half, bottom };
                    self.rectangle(bar, look.colour.rgb().to_rgba());
                    self.hatch(bar, look.hatch);
                }
            }
            Layer::Horizontal { y, look, .. } => {
                let y = projection.y(*y);
                let path = [(projection.inner.left, y), (projection.inner.right, y)];
                self.dashed(&path, 1.6, *look);
            }
            // Drawn last, together with their labels.
            Layer::Vertical { .. } | Layer::NamedBar { .. } | Layer::Names { .. } => {}
        }
    }

    pub(super) fn dashed(&self, path: &[PixelPos], width: f64, style: SeriesStyle) {
        let colour = style.colour.rgb().to_rgba();
        let (on, off) = match style.dash {
            Dash::Solid => return self.line(path, width, colour),
            Dash::Long => (10.0, 5.0),
            Dash::Short => (5.0, 4.0),
            Dash::Dots => (2.0, 3.5),
        };
        split_dashes(path, on, off).iter().for_each(|piece| self.line(piece, width, colour));
    }

    /// Draws a mark with a white rim, which sets it off from lines behind it.
    pub(super) fn mark(&self, at: PixelPos, style: SeriesStyle) {
        let colour = style.colour.rgb().to_rgba();
        let rim = WHITE.to_rgba();
        for (size, colour) in [(MARK_SIZE + 1.2, rim), (MARK_SIZE, colour)] {
            let polygon = |corners: &[PixelPos]| {
                let scaled = corners.iter().map(|(x, y)| (at.0 + x * size, at.1 + y * size));
                self.polygon(&Vec::from_iter(scaled), colour);
            };
            match style.mark {
                Mark::None => {}
                Mark::Circle => self.disc(at, size, colour),
                Mark::Square => polygon(&[(-0.9, -0.9), (0.9, -0.9), (0.9, 0.9), (-0.9, 0.9)]),
                Mark::Triangle => polygon(&[(0.0, -1.2), (1.1, 0.8), (-1.1, 0.8)]),
                Mark::Diamond => polygon(&[(0.0, -1.3), (1.3, 0.0), (0.0, 1.3), (-1.3, 0.0)]),
            }
        }
    }

    fn error_bar(&self, low: PixelPos, high: PixelPos, style: SeriesStyle) {
        let colour = style.colour.rgb().to_rgba();
        self.line(&[low, high], 1.3, colour);
        for (x, y) in [low, high] {
            self.line(&[(x - 3.5, y), (x + 3.5, y)], 1.3, colour);
        }
    }

    fn hatch(&self, bar: Frame, hatch: Hatch) {
        let colour: RGBAColor = WHITE.mix(0.6);
        let kinds: &[Hatch] = match hatch {
            Hatch::Crossed => &[Hatch::Rising, Hatch::Falling],
            Hatch::Plain => &[],
            _ => std::slice::from_ref(&hatch),
        };
        for kind in kinds {
            hatch_lines(bar, *kind).iter().for_each(|line| self.line(line, 1.1, colour));
        }
        // A white line separates this bar from the one stacked on top.
        self.line(&[(bar.left, bar.top), (bar.right, bar.top)], 1.0, WHITE.to_rgba());
    }
}

/// Returns the common width of a panel's bars: a fraction of the smallest distance between them.
fn bar_width(bars: &[f64], projection: &PanelProjection<'_>) -> f64 {
    let positions = Vec::from_iter(bars.iter().map(|x| projection.x(*x)));
    let min_distance = positions.windows(2).map(|pair| pair[1] - pair[0]).fold(90.0, f64::min);
    min_distance * 0.72
}

/// Splits a path into dashes of length `on`, separated by gaps of length `off`.
/// The dashed lines of `plotters` are not used, because they depend on the platform's `hypot`, so
/// figures would differ between machines.
fn split_dashes(path: &[PixelPos], on: f64, off: f64) -> Vec<Vec<PixelPos>> {
    let (mut pieces, mut piece) = (Vec::new(), Vec::from_iter(path.first().copied()));
    let (mut drawing, mut remaining) = (true, on);
    for pair in path.windows(2) {
        let (mut from, to) = (pair[0], pair[1]);
        loop {
            let (dx, dy) = (to.0 - from.0, to.1 - from.1);
            let length = libm::sqrt(dx * dx + dy * dy);
            if length <= remaining {
                remaining -= length;
                if drawing {
                    piece.push(to);
                }
                break;
            }
            from = (from.0 + dx / length * remaining, from.1 + dy / length * remaining);
            if drawing {
                piece.push(from);
                pieces.push(std::mem::take(&mut piece));
            } else {
                piece = vec![from];
            }
            drawing = !drawing;
            remaining = if drawing { on } else { off };
        }
    }
    if drawing {
        pieces.push(piece);
    }
    pieces.retain(|piece| piece.len() > 1);
    pieces
}

fn hatch_lines(bar: Frame, hatch: Hatch) -> Vec<[PixelPos; 2]> {
    let Frame { left, top, right, bottom } = bar;
    let (width, height) = (right - left, bottom - top);
    let mut lines = Vec::new();
    if hatch == Hatch::Horizontal {
        let mut y = top + HATCH_SPACING / 2.0;
        while y < bottom {
            lines.push([(left, y), (right, y)]);
            y += HATCH_SPACING / 1.4;
        }
        return lines;
    }
    // Diagonals `x + y = c` from the top left corner, mirrored for a falling hatch.
    let mut c = HATCH_SPACING;
    while c < width + height {
        let (upper, lower) = ((c.min(width), c - c.min(width)), (c - c.min(height), c.min(height)));
        let to_absolute = |(x, y): PixelPos| match hatch {
            Hatch::Falling => (right - x, top + y),
            _ => (left + x, top + y),
        };
        lines.push([to_absolute(upper), to_absolute(lower)]);
        c += HATCH_SPACING * 1.4;
    }
    lines
}
