//! Renders shapes as PNG.

use tiny_skia::{FillRule, LineJoin, Path, PathBuilder, Pixmap, Stroke, Transform};

use super::canvas::{Paint, Picture, PixelPoint, Shape};
use super::font::{self, EM};

/// Output pixels per picture pixel, in each dimension.
const SCALE: u32 = 2;

pub(super) fn png(picture: &Picture) -> Vec<u8> {
    let (width, height) = picture.size;
    let mut pixmap = Pixmap::new(width * SCALE, height * SCALE).expect("a plot has an area");
    pixmap.data_mut().fill(u8::MAX);
    for shape in &picture.shapes {
        draw(&mut pixmap, shape);
    }
    encode(&pixmap).expect("the pixels fit the header")
}

/// Draws a shape. Returns `None` if it is empty.
fn draw(pixmap: &mut Pixmap, shape: &Shape) -> Option<()> {
    let to_output = Transform::from_scale(SCALE as f32, SCALE as f32);
    let mut fill = |path: &Path, paint: &Paint, transform| {
        pixmap.fill_path(path, &solid(paint), FillRule::Winding, transform, None);
    };
    match shape {
        Shape::Fill { points, paint } => fill(&polyline(points)?, paint, to_output),
        Shape::Stroke { points, width, paint } => {
            let stroke = Stroke { width: *width, line_join: LineJoin::Round, ..Stroke::default() };
            fill(&polyline(points)?.stroke(&stroke, SCALE as f32)?, paint, to_output);
        }
        Shape::Disc { at, radius, paint } => {
            fill(&PathBuilder::from_circle(at.0, at.1, *radius)?, paint, to_output);
        }
        Shape::Text { text, at, size, weight, paint } => {
            let line = to_output.pre_translate(at.0, at.1).pre_scale(size / EM, size / EM);
            for glyph in font::layout_line(text, *weight).0 {
                if let Some(outline) = font::outline(glyph.id, *weight) {
                    fill(&outline, paint, line.pre_translate(glyph.x, 0.0));
                }
            }
        }
    }
    Some(())
}

fn polyline(points: &[PixelPoint]) -> Option<Path> {
    let ((x, y), rest) = points.split_first()?;
    let mut path = PathBuilder::new();
    path.move_to(*x, *y);
    rest.iter().for_each(|(x, y)| path.line_to(*x, *y));
    path.finish()
}

fn solid(paint: &Paint) -> tiny_skia::Paint<'static> {
    let (red, green, blue) = paint.rgb;
    let mut solid = tiny_skia::Paint::default();
    solid.set_color_rgba8(red, green, blue, (paint.alpha * 255.0).round() as u8);
    solid
}

/// Encodes opaque pixels, for which premultiplied and straight alpha are the same.
fn encode(pixmap: &Pixmap) -> Result<Vec<u8>, png::EncodingError> {
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, pixmap.width(), pixmap.height());
    encoder.set_color(png::ColorType::Rgba);
    // Plots have flat colours: every filter makes the file larger.
    encoder.set_filter(png::Filter::NoFilter);
    let mut writer = encoder.write_header()?;
    writer.write_image_data(pixmap.data())?;
    writer.finish()?;
    Ok(file)
}
