//! Two weights of DejaVu Sans, cut down to Latin-1 and some signs; see `reports/fonts/LICENSE`.

use std::sync::LazyLock;

use ab_glyph::{Font, FontRef, GlyphId, OutlineCurve, Point};
use tiny_skia::{Path, PathBuilder};

/// Font units per em.
pub(super) const EM: f32 = 2048.0;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Weight {
    Regular,
    Bold,
}

impl Weight {
    pub(super) fn font(self) -> &'static FontRef<'static> {
        static FONTS: LazyLock<[FontRef<'static>; 2]> = LazyLock::new(|| {
            let regular: &[u8] = include_bytes!("../../fonts/DejaVuSans.ttf");
            let bold = include_bytes!("../../fonts/DejaVuSans-Bold.ttf");
            [regular, bold].map(|file| FontRef::try_from_slice(file).expect("a valid font"))
        });
        &FONTS[self as usize]
    }
}

/// A positioned glyph in a line of text.
pub(super) struct Glyph {
    pub(super) id: GlyphId,
    /// Offset of the origin from the start of the line, in font units.
    pub(super) x: f32,
}

/// Lays out a line of text, and returns its glyphs and its width in font units.
pub(super) fn layout_line(text: &str, weight: Weight) -> (Vec<Glyph>, f32) {
    let font = weight.font();
    let (mut glyphs, mut x) = (Vec::<Glyph>::new(), 0.0);
    for id in text.chars().map(|c| font.glyph_id(c)) {
        x += glyphs.last().map_or(0.0, |previous| font.kern_unscaled(previous.id, id));
        glyphs.push(Glyph { id, x });
        x += font.h_advance_unscaled(id);
    }
    (glyphs, x)
}

/// Returns the outline of a glyph in font units, with y pointing down; `None` for a space.
pub(super) fn outline(id: GlyphId, weight: Weight) -> Option<Path> {
    let down = |point: Point| 0.0 - point.y; // Unlike a negation, this never gives -0.
    let (mut path, mut end) = (PathBuilder::new(), None);
    for curve in weight.font().outline(id)?.curves {
        let (from, control, to) = match curve {
            OutlineCurve::Line(from, to) => (from, None, to),
            OutlineCurve::Quad(from, control, to) => (from, Some(control), to),
            OutlineCurve::Cubic(..) => unreachable!("TrueType has no cubic curves"),
        };
        // A curve that does not start at the end of the previous one begins a new contour.
        if end.replace(to) != Some(from) {
            path.move_to(from.x, down(from));
        }
        match control {
            Some(control) => path.quad_to(control.x, down(control), to.x, down(to)),
            None => path.line_to(to.x, down(to)),
        }
    }
    path.finish()
}
