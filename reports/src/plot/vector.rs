//! Renders shapes as SVG.
//!
//! plotters' SVG backend cannot write text as outlines, which look the same without the font.

use std::collections::BTreeMap;
use std::fmt::Write;

use tiny_skia::{Path, PathSegment};

use super::canvas::{Paint, Picture, PixelPoint, Shape};
use super::font::{self, EM, Weight};
use crate::page::escaped;

/// Renders a picture as SVG, with `title` for screen readers.
pub(super) fn svg(picture: &Picture, title: &str) -> String {
    let (width, height) = picture.size;
    let mut out = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" height=\"{height}\" \
         viewBox=\"0 0 {width} {height}\" role=\"img\">\n<title>{}</title>\n<defs>\n",
        escaped(title)
    );
    let mut used = BTreeMap::new();
    let mut body = String::new();
    for shape in &picture.shapes {
        write_shape(&mut body, shape, &mut used);
    }
    for ((bold, number), path) in used {
        let _ = writeln!(out, "<path id=\"{}\" d=\"{path}\"/>", glyph_element_id(bold, number));
    }
    out + "</defs>\n" + &body + "</svg>\n"
}

/// Outlines of the glyphs in use, keyed by boldness and glyph ID.
type UsedGlyphs = BTreeMap<(bool, u16), String>;

fn glyph_element_id(bold: bool, number: u16) -> String {
    format!("{}{number}", if bold { 'b' } else { 'r' })
}

/// Formats a number with at most three decimals.
fn format_coord(value: f32) -> String {
    let text = format!("{value:.3}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    if text == "-0" { "0".to_string() } else { text.to_string() }
}

fn paint_attributes(paint: Paint, attribute: &str) -> String {
    let (red, green, blue) = paint.rgb;
    let alpha = match paint.alpha {
        alpha if alpha >= 1.0 => String::new(),
        alpha => format!(" {attribute}-opacity=\"{}\"", format_coord(alpha)),
    };
    format!("{attribute}=\"#{red:02x}{green:02x}{blue:02x}\"{alpha}")
}

fn path_data(points: &[PixelPoint]) -> String {
    let pairs = points.iter().map(|(x, y)| format!("{} {}", format_coord(*x), format_coord(*y)));
    pairs.collect::<Vec<_>>().join("L")
}

fn outline_data(outline: &Path) -> String {
    let segment = |segment| match segment {
        PathSegment::MoveTo(to) => format!("M{} {}", to.x, to.y),
        PathSegment::LineTo(to) => format!("L{} {}", to.x, to.y),
        PathSegment::QuadTo(via, to) => format!("Q{} {} {} {}", via.x, via.y, to.x, to.y),
        PathSegment::CubicTo(..) | PathSegment::Close => unreachable!("in no glyph"),
    };
    outline.segments().map(segment).collect()
}

fn write_shape(out: &mut String, shape: &Shape, used: &mut UsedGlyphs) {
    let _ = match shape {
        Shape::Fill { points, paint } => {
            writeln!(
                out,
                "<path d=\"M{}Z\" {}/>",
                path_data(points),
                paint_attributes(*paint, "fill")
            )
        }
        Shape::Stroke { points, width, paint } => writeln!(
            out,
            "<path d=\"M{}\" fill=\"none\" {} stroke-width=\"{}\" stroke-linejoin=\"round\"/>",
            path_data(points),
            paint_attributes(*paint, "stroke"),
            format_coord(*width)
        ),
        Shape::Disc { at, radius, paint } => writeln!(
            out,
            "<circle cx=\"{}\" cy=\"{}\" r=\"{}\" {}/>",
            format_coord(at.0),
            format_coord(at.1),
            format_coord(*radius),
            paint_attributes(*paint, "fill")
        ),
        Shape::Text { text, at, size, weight, paint } => {
            let _ = write!(
                out,
                "<g aria-label=\"{}\" transform=\"translate({} {}) scale({})\" {}>",
                escaped(text),
                format_coord(at.0),
                format_coord(at.1),
                format_args!("{:.6}", size / EM),
                paint_attributes(*paint, "fill")
            );
            for glyph in font::layout_line(text, *weight).0 {
                let Some(outline) = font::outline(glyph.id, *weight) else { continue };
                let (bold, number) = (*weight == Weight::Bold, glyph.id.0);
                used.entry((bold, number)).or_insert_with(|| outline_data(&outline));
                let (name, x) = (glyph_element_id(bold, number), format_coord(glyph.x));
                let _ = write!(out, "<use href=\"#{name}\" x=\"{x}\"/>");
            }
            writeln!(out, "</g>")
        }
    };
}
