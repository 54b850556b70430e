//! Two weights of DejaVu Sans as outlines; see `reports/fonts/LICENSE`.
//!
//! `reports/fonts/*.glyphs` has one line per character, with tab-separated fields: character, glyph
//! ID, advance width, outline as SVG path data, and kerning pairs (the next character and an
//! offset). The first line is the fallback for unknown characters. A test generates these files
//! from the fonts, so that the program needs no font parser.

use ab_glyph_rasterizer::{Point, point};

/// Font units per em.
pub(super) const EM: f32 = 2048.0;

/// Font weight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Weight {
    Regular,
    Bold,
}

/// A positioned glyph in a line of text.
pub(super) struct Glyph {
    /// Glyph ID in the font.
    pub(super) id: u16,
    /// Offset of the origin from the start of the line, in font units.
    pub(super) x: f32,
    /// Outline as SVG path data, with y pointing down; empty for a space.
    pub(super) path: &'static str,
}

/// Lays out a line of text, and returns its glyphs and its width in font units.
pub(super) fn layout_line(text: &str, weight: Weight) -> (Vec<Glyph>, f32) {
    let data = match weight {
        Weight::Regular => include_str!("../../fonts/DejaVuSans.glyphs"),
        Weight::Bold => include_str!("../../fonts/DejaVuSans-Bold.glyphs"),
    };
    let (mut glyphs, mut x, mut kerning) = (Vec::new(), 0.0, "");
    for c in text.chars() {
        let line = data.lines().find(|line| line.starts_with(c)).or(data.lines().next());
        let mut parts = line.unwrap_or_default().splitn(5, '\t').skip(1);
        let mut part = || parts.next().unwrap_or_default();
        let id = part().parse().unwrap_or_default();
        let (advance, path) = (part(), part());
        x += kerning.split('\t').find_map(|pair| pair.strip_prefix(c)).map_or(0.0, parse_units);
        glyphs.push(Glyph { id, x, path });
        x += parse_units(advance);
        kerning = part();
    }
    (glyphs, x)
}

impl Glyph {
    /// Returns the segments of the outline: the SVG command (`M`, `L` or `Q`) and its points.
    pub(super) fn segments(&self) -> impl Iterator<Item = (&'static str, Vec<Point>)> {
        let path = self.path;
        path.match_indices(char::is_alphabetic).map(move |(at, letter)| {
            let rest = &path[at + 1..];
            let end = rest.find(char::is_alphabetic).unwrap_or(rest.len());
            let numbers: Vec<f32> = rest[..end].split(' ').map(parse_units).collect();
            (letter, numbers.chunks(2).map(|pair| point(pair[0], pair[1])).collect())
        })
    }
}

fn parse_units(number: &str) -> f32 {
    number.parse().expect("a test writes numbers")
}
