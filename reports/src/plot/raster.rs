//! Renders shapes as PNG: exact-area coverage (ab_glyph's rasterizer), alpha blending, and a
//! minimal PNG encoder.

use ab_glyph_rasterizer::{Point, Rasterizer, point};

use super::canvas::{Paint, Picture, PixelPoint, Shape};
use super::font::{self, EM, Weight};

/// Output pixels per picture pixel, in each dimension.
const SCALE: f32 = 2.0;
/// zlib compression level, from 0 to 10.
const COMPRESSION_LEVEL: u8 = 6;

pub(super) fn png(picture: &Picture) -> Vec<u8> {
    let (width, height) = picture.size;
    let (width, height) = ((width as f32 * SCALE) as usize, (height as f32 * SCALE) as usize);
    let mut bitmap = RgbImage { width, height, rgb: vec![255; width * height * 3] };
    for shape in &picture.shapes {
        bitmap.draw_shape(shape);
    }
    encode(&bitmap)
}

struct RgbImage {
    width: usize,
    height: usize,
    rgb: Vec<u8>,
}

/// Closed outlines that are filled together.
#[derive(Default)]
struct Area {
    lines: Vec<(Point, Point)>,
}

impl Area {
    /// Adds a polygon. All polygons get the same winding direction, so that overlaps do not cancel
    /// out.
    fn polygon(&mut self, points: &[Point]) {
        let pairs = || points.iter().zip(points.iter().cycle().skip(1));
        let signed_area: f32 = pairs().map(|(a, b)| a.x * b.y - b.x * a.y).sum();
        match signed_area >= 0.0 {
            true => self.lines.extend(pairs().map(|(a, b)| (*a, *b))),
            false => self.lines.extend(pairs().map(|(a, b)| (*b, *a))),
        }
    }

    fn disc(&mut self, at: Point, radius: f32) {
        const CORNERS: usize = 32;
        let corner = |number: usize| {
            let angle = number as f32 / CORNERS as f32 * 2.0 * core::f32::consts::PI;
            point(at.x + radius * libm::cosf(angle), at.y + radius * libm::sinf(angle))
        };
        self.polygon(&(0..CORNERS).map(corner).collect::<Vec<_>>());
    }

    fn stroke(&mut self, points: &[Point], width: f32) {
        let half = width / 2.0;
        for pair in points.windows(2) {
            let (a, b) = (pair[0], pair[1]);
            let (dx, dy) = (b.x - a.x, b.y - a.y);
            let length = libm::sqrtf(dx * dx + dy * dy);
            if length > 0.0 {
                let (x, y) = (-dy / length * half, dx / length * half);
                let corners = [(a, 1.0), (b, 1.0), (b, -1.0), (a, -1.0)];
                self.polygon(&corners.map(|(p, side)| point(p.x + x * side, p.y + y * side)));
            }
        }
        // Round joins; thin lines need none.
        if width > 2.0 {
            for joint in points.iter().skip(1).take(points.len().saturating_sub(2)) {
                self.disc(*joint, half);
            }
        }
    }
}

impl RgbImage {
    fn draw_shape(&mut self, shape: &Shape) {
        let scaled = |points: &[PixelPoint]| -> Vec<Point> {
            points.iter().map(|(x, y)| point(x * SCALE, y * SCALE)).collect()
        };
        let mut area = Area::default();
        match shape {
            Shape::Fill { points, paint } => {
                area.polygon(&scaled(points));
                self.fill(&area, *paint);
            }
            Shape::Stroke { points, width, paint } => {
                area.stroke(&scaled(points), width * SCALE);
                self.fill(&area, *paint);
            }
            Shape::Disc { at, radius, paint } => {
                area.disc(point(at.0 * SCALE, at.1 * SCALE), radius * SCALE);
                self.fill(&area, *paint);
            }
            Shape::Text { text, at, size, weight, paint } => {
                self.draw_text(text, *at, size * SCALE, *weight, *paint);
            }
        }
    }

    fn draw_text(&mut self, text: &str, at: PixelPoint, size: f32, weight: Weight, paint: Paint) {
        let scale = size / EM;
        for glyph in font::layout_line(text, weight).0 {
            let (x, y) = (at.0 * SCALE + glyph.x * scale, at.1 * SCALE);
            let to_bitmap = |p: Point| point(x + p.x * scale, y + p.y * scale);
            let (mut area, mut from) = (Area::default(), point(0.0, 0.0));
            for (command, points) in glyph.segments() {
                let to = points[points.len() - 1];
                match command {
                    "L" => area.lines.push((to_bitmap(from), to_bitmap(to))),
                    "Q" => {
                        let control = points[0];
                        area.curve(|t| {
                            to_bitmap(lerp(lerp(from, control, t), lerp(control, to, t), t))
                        });
                    }
                    _ => {}
                }
                from = to;
            }
            self.fill(&area, paint);
        }
    }

    /// Blends a colour over an area.
    fn fill(&mut self, area: &Area, paint: Paint) {
        let vertices = || area.lines.iter().flat_map(|(a, b)| [a, b]);
        let low = vertices().fold((f32::MAX, f32::MAX), |low, p| (low.0.min(p.x), low.1.min(p.y)));
        let high = vertices().fold((0.0f32, 0.0f32), |high, p| (high.0.max(p.x), high.1.max(p.y)));
        let (left, top) = (low.0.max(0.0) as usize, low.1.max(0.0) as usize);
        let right = ((high.0 + 1.0) as usize).min(self.width);
        let bottom = ((high.1 + 1.0) as usize).min(self.height);
        if left >= right || top >= bottom {
            return;
        }
        let (box_width, box_height) = (right - left, bottom - top);
        let mut raster = Rasterizer::new(box_width + 1, box_height + 1);
        let to_local = |p: &Point| {
            let (x, y) = (p.x - left as f32, p.y - top as f32);
            point(x.clamp(0.0, box_width as f32), y.clamp(0.0, box_height as f32))
        };
        area.lines.iter().for_each(|(a, b)| raster.draw_line(to_local(a), to_local(b)));
        let (width, rgb) = (self.width, &mut self.rgb);
        raster.for_each_pixel_2d(|x, y, coverage| {
            let (x, y) = (left + x as usize, top + y as usize);
            if coverage <= 0.0 || x >= right || y >= bottom {
                return;
            }
            let alpha = coverage.min(1.0) * paint.alpha;
            let offset = (y * width + x) * 3;
            let (red, green, blue) = paint.rgb;
            for (old, new) in rgb[offset..offset + 3].iter_mut().zip([red, green, blue]) {
                let mixed = f32::from(*old) + (f32::from(new) - f32::from(*old)) * alpha;
                *old = (mixed + 0.5) as u8;
            }
        });
    }
}

impl Area {
    /// Adds a parametric curve over `0..=1`, approximated by short straight segments.
    fn curve(&mut self, point_at: impl Fn(f32) -> Point) {
        const PIECES: usize = 8;
        for piece in 0..PIECES {
            let (from, to) = (piece as f32 / PIECES as f32, (piece + 1) as f32 / PIECES as f32);
            self.lines.push((point_at(from), point_at(to)));
        }
    }
}

fn lerp(a: Point, b: Point, t: f32) -> Point {
    point(a.x + (b.x - a.x) * t, a.y + (b.y - a.y) * t)
}

/// Encodes an 8-bit RGB PNG. Rows are unfiltered: plots have flat colours, and every filter makes
/// the file larger.
fn encode(bitmap: &RgbImage) -> Vec<u8> {
    const UNFILTERED: u8 = 0;
    let row = bitmap.width * 3;
    let mut data = Vec::with_capacity((row + 1) * bitmap.height);
    for line in bitmap.rgb.chunks(row) {
        data.push(UNFILTERED);
        data.extend_from_slice(line);
    }
    let mut header = Vec::new();
    header.extend((bitmap.width as u32).to_be_bytes());
    header.extend((bitmap.height as u32).to_be_bytes());
    // Bit depth 8, true colour, default compression and filter method, no interlacing.
    header.extend([8, 2, 0, 0, 0]);
    let mut out = b"\x89PNG\r\n\x1a\n".to_vec();
    write_chunk(&mut out, *b"IHDR", &header);
    write_chunk(
        &mut out,
        *b"IDAT",
        &miniz_oxide::deflate::compress_to_vec_zlib(&data, COMPRESSION_LEVEL),
    );
    write_chunk(&mut out, *b"IEND", &[]);
    out
}

fn write_chunk(out: &mut Vec<u8>, name: [u8; 4], data: &[u8]) {
    out.extend((data.len() as u32).to_be_bytes());
    let from = out.len();
    out.extend(name);
    out.extend_from_slice(data);
    let sum = checksum(&out[from..]);
    out.extend(sum.to_be_bytes());
}

/// Computes the CRC-32 of the PNG specification.
fn checksum(data: &[u8]) -> u32 {
    !data.iter().fold(!0u32, |sum, byte| {
        (0..8).fold(sum ^ u32::from(*byte), |sum, _| {
            if sum & 1 == 1 { (sum >> 1) ^ 0xedb8_8320 } else { sum >> 1 }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::checksum;

    #[test]
    fn the_checksum_is_that_of_the_standard() {
        assert_eq!(checksum(b"123456789"), 0xcbf4_3926);
        // CRC of the last chunk of every PNG.
        assert_eq!(checksum(b"IEND"), 0xae42_6082);
    }
}
