//! Panels of horizontal bars that carry their names and values.

use plotters::backend::DrawingBackend;
use plotters::style::Color;
use plotters::style::text_anchor::{HPos, VPos};

use super::{AXIS_COLOUR, BAR_ROW_HEIGHT, Frame, LABEL_SIZE, Pen};
use crate::plot::font::{Weight, text_width};
use crate::plot::{Colour, Layer, Panel, quantity};

/// Width reserved for the value after the longest bar, in pixels.
const VALUE_WIDTH: f64 = 64.0;

impl<B: DrawingBackend> Pen<B> {
    /// Draws one row per bar: its name, the bar, an error bar from `low` to `high`, and its value.
    pub(super) fn named_bars(&self, panel: &Panel, frame: Frame) {
        let widths = panel.bar_names().map(|name| text_width(name, LABEL_SIZE, Weight::Regular));
        let (left, ink) = (frame.left + widths.fold(0.0, f64::max) + 8.0, Colour::Ink.dark());
        let x = |value: f64| left + value / panel.x.to * (frame.right - VALUE_WIDTH - left);
        let write = |text: &str, at, side| {
            self.text(text, at, LABEL_SIZE, Weight::Regular, ink, (side, VPos::Center))
        };
        for (row, layer) in panel.layers.iter().enumerate() {
            let Layer::NamedBar { name, value, look } = layer else { continue };
            let y = frame.top + (row as f64 + 0.5) * BAR_ROW_HEIGHT;
            write(name, (left - 8.0, y), HPos::Right);
            let (middle, low, high) = value.unwrap_or_default();
            self.rectangle(
                Frame { left, top: y - 7.0, right: x(middle), bottom: y + 7.0 },
                look.colour.rgb().to_rgba(),
            );
            self.line(&[(x(low), y), (x(high), y)], 1.2, ink.to_rgba());
            let text = value.map_or("unknown".to_string(), |_| quantity(middle, panel.x.unit));
            write(&text, (x(high) + 6.0, y), HPos::Left);
        }
        let bottom = frame.top + panel.bar_names().count() as f64 * BAR_ROW_HEIGHT;
        self.line(&[(left, frame.top), (left, bottom)], 1.2, AXIS_COLOUR.to_rgba());
    }
}
