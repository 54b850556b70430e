//! Lays out a plot from top to bottom (title, subtitle, legend, a grid of panels, notes) and draws
//! it on a `plotters` back end.

use std::cell::RefCell;

use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};
use stormglass_harness::html::document::PALETTE;

use super::font::{Lettering, Weight, text_width};
use super::scale::{Tick, position, ticks};
use super::{Axis, Colour, Panel, Plot, quantity};

mod labels;
mod layers;
mod named_bars;

/// Width of the plot. All sizes here are in pixels.
const WIDTH: f64 = 1_000.0;
const MARGIN: f64 = 32.0;
/// Horizontal gap between panels.
const PANEL_GAP: f64 = 28.0;
const TITLE_SIZE: f64 = 19.0;
const SUBTITLE_SIZE: f64 = 12.5;
const LABEL_SIZE: f64 = 11.0;
const NOTE_SIZE: f64 = 9.5;
const LINE_HEIGHT: f64 = 15.0;
/// Minimum distance between bars at which each gets its own tick and value label.
const BAR_LABEL_WIDTH: f64 = 60.0;
const BAR_ROW_HEIGHT: f64 = 22.0;

const IN_MEMORY: &str = "drawing in memory cannot fail";

const GRID_COLOUR: RGBColor = RGBColor(230, 234, 239);
const AXIS_COLOUR: RGBColor = RGBColor(123, 135, 148);
const TOP_LEFT: (HPos, VPos) = (HPos::Left, VPos::Top);

/// A position in pixels.
type PixelPos = (f64, f64);

/// A rectangle in pixels.
#[derive(Clone, Copy)]
struct Frame {
    left: f64,
    top: f64,
    right: f64,
    bottom: f64,
}

impl Frame {
    /// Returns the rectangle that reaches this far from its centre.
    fn around((x, y): PixelPos, width: f64, height: f64) -> Frame {
        Frame { left: x - width, top: y - height, right: x + width, bottom: y + height }
    }

    fn overlaps(&self, other: &Frame) -> bool {
        self.left < other.right
            && other.left < self.right
            && self.top < other.bottom
            && other.top < self.bottom
    }
}

/// Draws on a back end of plotters, in pixel coordinates.
struct Pen<B> {
    backend: RefCell<B>,
    /// Units of the back end per pixel.
    scale: f64,
}

/// Draws a plot on a new back end, and returns the width and height of that.
pub(super) fn draw<B: DrawingBackend>(
    plot: &Plot,
    scale: f64,
    new_backend: impl FnOnce((u32, u32)) -> B,
) -> (u32, u32) {
    let content_width = WIDTH - 2.0 * MARGIN;
    let title = wrap(&plot.title, TITLE_SIZE, Weight::Bold, content_width);
    let subtitle = wrap(&plot.subtitle, SUBTITLE_SIZE, Weight::Regular, content_width);
    let wrapped = |note: &String| wrap(note, NOTE_SIZE, Weight::Regular, content_width);
    let notes: Vec<String> = plot.notes.iter().flat_map(wrapped).collect();
    let columns = plot.columns.max(1);
    let rows = plot.panels.len().div_ceil(columns);
    let bars = plot.panels.iter().map(|panel| panel.bar_names().count()).max().unwrap_or(0);
    let row_height = match (columns, rows) {
        _ if bars > 0 => 48.0 + bars as f64 * BAR_ROW_HEIGHT,
        (1, 1) => 430.0,
        (_, 1) => 390.0,
        _ => 320.0,
    };
    let legend_places = labels::layout_legend(&plot.legend, MARGIN, MARGIN + content_width);
    let legend_rows = legend_places.last().map_or(0, |(row, _)| row + 1);
    let [title_top, title_line, text_line, note_line]: [f64; 4] = [24.0, 25.0, 18.0, 14.0];
    let title_bottom = title_top + title.len() as f64 * title_line;
    let legend_top = title_bottom + subtitle.len() as f64 * text_line;
    let header_height = legend_top + legend_rows as f64 * labels::LEGEND_ROW_HEIGHT + 14.0;
    let footer_height = notes.len() as f64 * note_line + 26.0;
    let height = header_height + rows as f64 * row_height + footer_height;

    let size = ((WIDTH * scale) as u32, (height * scale) as u32);
    let pen = Pen { backend: RefCell::new(new_backend(size)), scale };
    pen.rectangle(Frame { left: 0.0, top: 0.0, right: WIDTH, bottom: height }, WHITE.to_rgba());
    let paragraph = |lines: &[String], top: f64, line_height: f64, size, weight, colour: Colour| {
        for (row, line) in lines.iter().enumerate() {
            let at = (MARGIN, top + row as f64 * line_height);
            pen.text(line, at, size, weight, colour.dark(), TOP_LEFT);
        }
    };
    paragraph(&title, title_top, title_line, TITLE_SIZE, Weight::Bold, Colour::Ink);
    paragraph(&subtitle, title_bottom, text_line, SUBTITLE_SIZE, Weight::Regular, Colour::Muted);
    for ((row, x), (look, label)) in legend_places.iter().zip(&plot.legend) {
        let y = legend_top + 14.0 + *row as f64 * labels::LEGEND_ROW_HEIGHT;
        pen.legend_entry((*x, y), *look, label);
    }
    let panel_width = (content_width - PANEL_GAP * (columns - 1) as f64) / columns as f64;
    for (number, panel) in plot.panels.iter().enumerate() {
        let (row, column) = (number / columns, number % columns);
        let left = MARGIN + column as f64 * (panel_width + PANEL_GAP);
        let top = header_height + row as f64 * row_height;
        let bottom = top + row_height - 18.0;
        let aligned = if columns == 1 { &plot.panels[..] } else { std::slice::from_ref(panel) };
        pen.panel(panel, aligned, Frame { left, top, right: left + panel_width, bottom });
    }
    let notes_top = height - footer_height + 6.0;
    paragraph(&notes, notes_top, note_line, NOTE_SIZE, Weight::Regular, Colour::Muted);
    pen.backend.into_inner().present().expect(IN_MEMORY);
    size
}

/// Wraps a text into lines of at most `max_width` pixels.
fn wrap(text: &str, size: f64, weight: Weight, max_width: f64) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    let mut words = text.split(' ').filter(|word| !word.is_empty()).peekable();
    while let Some(word) = words.next() {
        // A number stays with its unit.
        let unit =
            words.next_if(|next| word.ends_with(|c: char| c.is_ascii_digit()) && next.len() <= 4);
        let word = &unit.map_or_else(|| word.to_string(), |unit| format!("{word} {unit}"));
        match lines.last_mut() {
            Some(line) if text_width(&format!("{line} {word}"), size, weight) <= max_width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_string()),
        }
    }
    lines
}

impl Colour {
    const fn rgb(self) -> RGBColor {
        let [red, green, blue] = PALETTE[self as usize];
        RGBColor(red, green, blue)
    }
    /// Returns a darker shade that is readable as text on white.
    const fn dark(self) -> RGBColor {
        match self {
            Colour::Blue => RGBColor(0, 90, 145),
            Colour::Vermillion => RGBColor(170, 72, 0),
            Colour::Green => RGBColor(0, 115, 84),
            Colour::Purple => RGBColor(150, 70, 115),
            Colour::Orange => RGBColor(150, 100, 0),
            Colour::Sky => RGBColor(30, 110, 160),
            Colour::Ink => RGBColor(31, 41, 51),
            Colour::Muted => RGBColor(97, 110, 124),
        }
    }
}

impl<B: DrawingBackend> Pen<B> {
    fn length(&self, pixels: f64) -> i32 {
        libm::round(pixels * self.scale) as i32
    }

    fn point(&self, &(x, y): &PixelPos) -> (i32, i32) {
        (self.length(x), self.length(y))
    }

    fn text(
        &self,
        text: &str,
        at: PixelPos,
        size: f64,
        weight: Weight,
        colour: RGBColor,
        (h, v): (HPos, VPos),
    ) {
        let (size, colour) = (size * self.scale, colour.to_backend_color());
        let style = Lettering { size, weight, colour, anchor: Pos::new(h, v) };
        if !text.is_empty() {
            self.backend.borrow_mut().draw_text(text, &style, self.point(&at)).expect(IN_MEMORY);
        }
    }

    fn line(&self, points: &[PixelPos], width: f64, colour: RGBAColor) {
        let style = colour.stroke_width(self.length(width) as u32);
        let mut points = Vec::from_iter(points.iter().map(|at| self.point(at)));
        points.dedup();
        if points.len() > 1 {
            self.backend.borrow_mut().draw_path(points, &style).expect(IN_MEMORY);
        }
    }

    fn polygon(&self, points: &[PixelPos], colour: RGBAColor) {
        let points = points.iter().map(|at| self.point(at));
        self.backend.borrow_mut().fill_polygon(points, &colour.filled()).expect(IN_MEMORY);
    }

    fn disc(&self, at: PixelPos, radius: f64, colour: RGBAColor) {
        let (at, radius) = (self.point(&at), self.length(radius) as u32);
        self.backend.borrow_mut().draw_circle(at, radius, &colour.filled(), true).expect(IN_MEMORY);
    }

    fn rectangle(&self, Frame { left, top, right, bottom }: Frame, colour: RGBAColor) {
        let (from, to) = (self.point(&(left, top)), self.point(&(right, bottom)));
        self.backend.borrow_mut().draw_rect(from, to, &colour.filled(), true).expect(IN_MEMORY);
    }

    /// Draws a panel. Its margins are wide enough for all `aligned` panels, so that their axes line
    /// up.
    fn panel(&self, panel: &Panel, aligned: &[Panel], frame: Frame) {
        let mut top = frame.top;
        if !panel.title.is_empty() {
            let (at, colour) = ((frame.left, top), Colour::Ink.dark());
            self.text(&panel.title, at, SUBTITLE_SIZE, Weight::Bold, colour, TOP_LEFT);
            top += 21.0;
        }
        if panel.bar_names().next().is_some() {
            return self.named_bars(panel, Frame { top, ..frame });
        }
        let label = |text: &str, at, anchor| {
            self.text(text, at, LABEL_SIZE, Weight::Regular, Colour::Muted.dark(), anchor);
        };
        label(&panel.y.label, (frame.left, top), TOP_LEFT);
        top += 20.0;
        let ticks_of = |panel: &Panel| ticks(&panel.y, ((frame.bottom - top) / 42.0) as usize);
        let (y_ticks, all_ticks) = (ticks_of(panel), aligned.iter().flat_map(ticks_of));
        let widths = all_ticks.map(|tick| text_width(&tick.label, LABEL_SIZE, Weight::Regular));
        let left = frame.left + widths.fold(0.0, f64::max) + 10.0;
        let right = frame.right - aligned.iter().map(labels::right_margin).fold(0.0, f64::max);
        let vertical_labels = labels::layout_vertical_labels(panel, left, right);
        top += vertical_labels.rows as f64 * LINE_HEIGHT + 4.0;
        let inner = Frame { left, top, right, bottom: frame.bottom - 40.0 };
        let projection = PanelProjection { x: &panel.x, y: &panel.y, inner };
        // Put a tick at each bar if the bars are far enough apart; otherwise allow one label per 74
        // pixels.
        let (bars, max_labels) = (panel.bar_places(), ((right - left) / 74.0) as usize);
        let labels_bars = !bars.is_empty()
            && bars.is_sorted_by(|a, b| projection.x(*a) + BAR_LABEL_WIDTH < projection.x(*b));
        let x_ticks = if labels_bars {
            bars.iter().map(|&value| Tick { value, label: quantity(value, panel.x.unit) }).collect()
        } else {
            ticks(&panel.x, max_labels)
        };
        for tick in y_ticks.iter().filter(|tick| !tick.label.is_empty()) {
            let y = projection.y(tick.value);
            self.line(&[(left, y), (right, y)], 1.0, GRID_COLOUR.to_rgba());
            label(&tick.label, (left - 7.0, y), (HPos::Right, VPos::Center));
        }
        for tick in x_ticks.iter().filter(|tick| !tick.label.is_empty()) {
            let x = projection.x(tick.value);
            self.line(&[(x, top), (x, inner.bottom)], 1.0, GRID_COLOUR.to_rgba());
        }
        for layer in &panel.layers {
            self.layer(layer, &projection, &bars);
        }
        self.line(&[(left, inner.bottom), (right, inner.bottom)], 1.2, AXIS_COLOUR.to_rgba());
        let mut free_from = f64::MIN;
        for tick in &x_ticks {
            let x = projection.x(tick.value);
            let length = if tick.label.is_empty() { 3.0 } else { 5.0 };
            self.line(&[(x, inner.bottom), (x, inner.bottom + length)], 1.0, AXIS_COLOUR.to_rgba());
            // The ticks of a logarithmic axis crowd together before each power of ten.
            let half = text_width(&tick.label, LABEL_SIZE, Weight::Regular) / 2.0;
            if half > 0.0 && x - half >= free_from {
                label(&tick.label, (x, inner.bottom + 9.0), (HPos::Center, VPos::Top));
                free_from = x + half + 4.0;
            }
        }
        let at = ((left + right) / 2.0, inner.bottom + 26.0);
        label(&panel.x.label, at, (HPos::Center, VPos::Top));
        self.vertical_lines(&vertical_labels, &projection);
        self.draw_end_labels(panel, &projection);
        self.point_labels(panel, &projection, labels_bars);
    }
}

/// Maps data values to pixels.
struct PanelProjection<'a> {
    x: &'a Axis,
    y: &'a Axis,
    inner: Frame,
}

impl PanelProjection<'_> {
    fn project(&self, (x, y): (f64, f64)) -> PixelPos {
        (self.x(x), self.y(y))
    }
    fn x(&self, x: f64) -> f64 {
        self.inner.left + position(self.x, x) * (self.inner.right - self.inner.left)
    }
    fn y(&self, y: f64) -> f64 {
        self.inner.bottom - position(self.y, y) * (self.inner.bottom - self.inner.top)
    }
}
