//! Two weights of DejaVu Sans, cut down to Latin-1 and some signs; see `reports/fonts/LICENSE`.
//!
//! plotters' own use of `ab_glyph` ignores the left bearing of glyphs, which spaces them unevenly.

use std::convert::Infallible;
use std::sync::LazyLock;

use ab_glyph::{Font, FontRef, Glyph, ScaleFont};
use plotters_backend::text_anchor::Pos;
use plotters_backend::{BackendColor, BackendCoord, BackendTextStyle, FontFamily, FontStyle};

/// Font units per em.
pub(super) const EM: f32 = 2048.0;
/// Height of a capital letter, in em.
const CAP_HEIGHT: f64 = 0.73;
/// Size of a font in plotters, in em.
const PLOTTERS_SIZE: f64 = 1.24;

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

/// Returns the glyphs of a line of text, and its width.
fn layout_line(text: &str, size: f64, weight: Weight) -> (Vec<Glyph>, f32) {
    let font = weight.font().as_scaled(size as f32 * weight.font().height_unscaled() / EM);
    let (mut glyphs, mut x) = (Vec::<Glyph>::new(), 0.0);
    for id in text.chars().map(|c| font.glyph_id(c)) {
        x += glyphs.last().map_or(0.0, |previous| font.kern(previous.id, id));
        glyphs.push(id.with_scale_and_position(font.scale, (x, 0.0)));
        x += font.h_advance(id);
    }
    (glyphs, x)
}

pub(super) fn text_width(text: &str, size: f64, weight: Weight) -> f64 {
    layout_line(text, size, weight).1.into()
}

pub(super) struct Lettering {
    pub(super) size: f64,
    pub(super) weight: Weight,
    pub(super) colour: BackendColor,
    pub(super) anchor: Pos,
}

impl BackendTextStyle for Lettering {
    type FontError = Infallible;

    fn color(&self) -> BackendColor {
        self.colour
    }
    fn size(&self) -> f64 {
        self.size * PLOTTERS_SIZE
    }
    fn style(&self) -> FontStyle {
        if self.weight == Weight::Bold { FontStyle::Bold } else { FontStyle::Normal }
    }
    fn anchor(&self) -> Pos {
        self.anchor
    }
    /// Verdana has nearly the same widths, and other fonts are narrower.
    fn family(&self) -> FontFamily<'_> {
        FontFamily::Name("DejaVu Sans, Verdana, sans-serif")
    }

    fn layout_box(&self, text: &str) -> Result<(BackendCoord, BackendCoord), Infallible> {
        let width = text_width(text, self.size, self.weight);
        Ok(((0, (-CAP_HEIGHT * self.size) as i32), (width as i32, 0)))
    }

    fn draw<E, F: FnMut(i32, i32, BackendColor) -> Result<(), E>>(
        &self,
        text: &str,
        (left, baseline): BackendCoord,
        mut draw_pixel: F,
    ) -> Result<Result<(), E>, Infallible> {
        let mut result = Ok(());
        for glyph in layout_line(text, self.size, self.weight).0 {
            let Some(outline) = self.weight.font().outline_glyph(glyph) else { continue };
            let corner = outline.px_bounds().min;
            let (left, top) = (left + corner.x as i32, baseline + corner.y as i32);
            outline.draw(|x, y, coverage| {
                if result.is_ok() {
                    let colour = BackendColor { alpha: coverage.into(), ..self.colour };
                    result = draw_pixel(left + x as i32, top + y as i32, colour);
                }
            });
        }
        Ok(result)
    }
}
