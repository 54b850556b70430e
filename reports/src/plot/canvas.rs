//! Drawing backend for plotters that records shapes, from back to front.
//!
//! plotters' own backends cannot place lines and text between pixels. Here, one unit of its integer
//! coordinates is an eighth of a pixel.

use std::convert::Infallible;

use plotters_backend::text_anchor::{HPos, VPos};
use plotters_backend::{
    BackendColor, BackendCoord, BackendStyle, BackendTextStyle, DrawingBackend, DrawingErrorKind,
    FontStyle,
};

use super::font::{self, EM, Weight};

/// Number of coordinate units per pixel.
pub(super) const UNITS_PER_PIXEL: f64 = 8.0;

pub(super) type PixelPoint = (f32, f32);

/// A colour with its opacity.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Paint {
    pub(super) rgb: (u8, u8, u8),
    pub(super) alpha: f32,
}

/// A drawing primitive. Lengths are in pixels.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Shape {
    Fill {
        points: Vec<PixelPoint>,
        paint: Paint,
    },
    Stroke {
        points: Vec<PixelPoint>,
        width: f32,
        paint: Paint,
    },
    Disc {
        at: PixelPoint,
        radius: f32,
        paint: Paint,
    },
    /// Text whose baseline starts at `at`.
    Text {
        text: String,
        at: PixelPoint,
        size: f32,
        weight: Weight,
        paint: Paint,
    },
}

/// Shapes of an image, from back to front.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Picture {
    /// Width and height in pixels.
    pub(super) size: (u32, u32),
    pub(super) shapes: Vec<Shape>,
}

/// Returns the width of a line of text, in pixels.
pub(super) fn text_width(text: &str, size: f64, weight: Weight) -> f64 {
    f64::from(font::layout_line(text, weight).1 / EM) * size
}

/// plotters backend that draws into a [`Picture`].
pub(super) struct Canvas<'a>(pub(super) &'a mut Picture);

type DrawResult = Result<(), DrawingErrorKind<Infallible>>;

fn to_pixel_point((x, y): BackendCoord) -> PixelPoint {
    ((f64::from(x) / UNITS_PER_PIXEL) as f32, (f64::from(y) / UNITS_PER_PIXEL) as f32)
}
fn to_pixels(length: u32) -> f32 {
    (f64::from(length) / UNITS_PER_PIXEL) as f32
}
fn paint(colour: BackendColor) -> Paint {
    Paint { rgb: colour.rgb, alpha: colour.alpha as f32 }
}
fn weight(style: FontStyle) -> Weight {
    if matches!(style, FontStyle::Bold) { Weight::Bold } else { Weight::Regular }
}

impl Canvas<'_> {
    fn push_shape(&mut self, shape: Shape) -> DrawResult {
        self.0.shapes.push(shape);
        Ok(())
    }
}

impl DrawingBackend for Canvas<'_> {
    type ErrorType = Infallible;

    fn get_size(&self) -> (u32, u32) {
        let (width, height) = self.0.size;
        (width * UNITS_PER_PIXEL as u32, height * UNITS_PER_PIXEL as u32)
    }

    fn ensure_prepared(&mut self) -> DrawResult {
        Ok(())
    }

    fn present(&mut self) -> DrawResult {
        Ok(())
    }

    fn draw_pixel(&mut self, at: BackendCoord, colour: BackendColor) -> DrawResult {
        self.draw_rect(at, (at.0 + 1, at.1 + 1), &colour, true)
    }

    fn draw_line<S: BackendStyle>(
        &mut self,
        from: BackendCoord,
        to: BackendCoord,
        style: &S,
    ) -> DrawResult {
        self.draw_path([from, to], style)
    }

    fn draw_rect<S: BackendStyle>(
        &mut self,
        (left, top): BackendCoord,
        (right, bottom): BackendCoord,
        style: &S,
        fill: bool,
    ) -> DrawResult {
        let corners = [(left, top), (right, top), (right, bottom), (left, bottom)];
        match fill {
            true => self.fill_polygon(corners, style),
            false => self.draw_path(corners.into_iter().chain([(left, top)]), style),
        }
    }

    fn draw_path<S: BackendStyle, I: IntoIterator<Item = BackendCoord>>(
        &mut self,
        path: I,
        style: &S,
    ) -> DrawResult {
        let points = path.into_iter().map(to_pixel_point).collect();
        let (width, paint) = (to_pixels(style.stroke_width()), paint(style.color()));
        self.push_shape(Shape::Stroke { points, width, paint })
    }

    fn draw_circle<S: BackendStyle>(
        &mut self,
        centre: BackendCoord,
        radius: u32,
        style: &S,
        _fill: bool,
    ) -> DrawResult {
        let (at, radius, paint) = (to_pixel_point(centre), to_pixels(radius), paint(style.color()));
        self.push_shape(Shape::Disc { at, radius, paint })
    }

    fn fill_polygon<S: BackendStyle, I: IntoIterator<Item = BackendCoord>>(
        &mut self,
        corners: I,
        style: &S,
    ) -> DrawResult {
        let (points, paint) =
            (corners.into_iter().map(to_pixel_point).collect(), paint(style.color()));
        self.push_shape(Shape::Fill { points, paint })
    }

    fn draw_text<T: BackendTextStyle>(
        &mut self,
        text: &str,
        style: &T,
        at: BackendCoord,
    ) -> DrawResult {
        let (size, weight) = (style.size() / UNITS_PER_PIXEL, weight(style.style()));
        let (x, y) = to_pixel_point(at);
        let length = text_width(text, size, weight);
        let x_offset = match style.anchor().h_pos {
            HPos::Left => 0.0,
            HPos::Center => length / 2.0,
            HPos::Right => length,
        };
        // Offset from the anchor down to the baseline, in em: from cap height and descender depth.
        let baseline_offset = match style.anchor().v_pos {
            VPos::Top => 0.73,
            VPos::Center => 0.365,
            VPos::Bottom => -0.22,
        };
        let at = (x - x_offset as f32, y + (baseline_offset * size) as f32);
        let (text, paint) = (text.to_string(), paint(style.color()));
        self.push_shape(Shape::Text { text, at, size: size as f32, weight, paint })
    }

    fn estimate_text_size<T: BackendTextStyle>(
        &self,
        text: &str,
        style: &T,
    ) -> Result<(u32, u32), DrawingErrorKind<Infallible>> {
        let size = style.size();
        Ok((text_width(text, size, weight(style.style())) as u32, size as u32))
    }
}
