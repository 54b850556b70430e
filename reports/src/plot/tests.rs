use ab_glyph::Font;
use stormglass_studies::sweep::grid::Unit;

use super::*;

fn plot() -> Plot {
    let points: Vec<(f64, f64)> = (0..6).map(|n| (f64::from(1 << n), f64::from(n))).collect();
    let line = |number: usize| Layer::Line {
        points: points.iter().map(|(x, y)| (*x, y * (1.0 + number as f64 / 50.0))).collect(),
        look: SeriesStyle::nth(number),
        label: format!("series {number} & <co>"),
    };
    let mut layers = vec![
        Layer::Band {
            points: points.iter().map(|(x, y)| (*x, y * 0.8, y * 1.3)).collect(),
            look: SeriesStyle::nth(0),
        },
        Layer::Bars {
            points: points.iter().map(|(x, y)| (*x, 0.0, y / 2.0)).collect(),
            look: SeriesStyle::nth(4),
            label: "bars".to_string(),
        },
    ];
    layers.extend((0..4).map(line));
    layers.push(Layer::Marks {
        points: points.iter().map(|(x, y)| (*x, *y, y - 0.5, y + 0.5)).collect(),
        look: SeriesStyle::nth(5),
        label: "marks".to_string(),
    });
    for (x, label) in [(4.0, "Young 4 s"), (4.1, "Daly 4.1 s"), (5.0, "exact 5 s")] {
        let (look, label) = (SeriesStyle::line(Colour::Ink, Dash::Dots), label.to_string());
        layers.push(Layer::Vertical { x, look, label });
    }
    let x = Axis::covering("interval", Unit::Seconds, true, points.iter().map(|point| point.0));
    let heights = layers.iter().flat_map(Layer::y_values).collect::<Vec<_>>();
    let y = Axis::linear("outage", Unit::Seconds, heights.into_iter());
    Plot {
        title: "A title that is long enough to be broken into two lines, which it has to be, for \
                it goes on and on"
            .to_string(),
        subtitle: "made up".to_string(),
        legend: (0..8).map(|n| (SeriesStyle::nth(n), format!("a line of the name {n}"))).collect(),
        panels: vec![Panel { title: "one".to_string(), x, y, layers }],
        columns: 1,
        notes: vec!["stormglass sweep".to_string()],
    }
}

#[test]
fn the_same_plot_gives_the_same_bytes() {
    assert_eq!(svg(&plot()), svg(&plot()));
    assert_eq!(png(&plot()), png(&plot()));
}

#[test]
fn svg_has_no_font_and_tells_its_title() {
    let svg = svg(&plot());
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
    assert!(svg.contains("<title>A title that is long enough"));
    assert!(!svg.contains("<text") && !svg.contains("font-family"));
    assert!(svg.contains("aria-label=\"series 0 &amp; &lt;co&gt;\""));
    // All tags are closed.
    for tag in ["svg", "g", "defs", "title"] {
        let (open, close) = (format!("<{tag}"), format!("</{tag}>"));
        assert_eq!(
            svg.matches(&format!("{open} ")).count() + svg.matches(&format!("{open}>")).count(),
            svg.matches(&close).count(),
            "{tag}"
        );
    }
}

#[test]
fn png_is_opaque_and_shows_the_shapes() {
    let mut reader = ::png::Decoder::new(std::io::Cursor::new(png(&plot()))).read_info().unwrap();
    let mut pixels = vec![0; reader.output_buffer_size().unwrap()];
    let frame = reader.next_frame(&mut pixels).unwrap();
    let picture = draw::draw(&plot());
    assert_eq!((frame.width, frame.height), (2_000, 2 * picture.size.1));
    assert!(pixels.chunks(4).all(|pixel| pixel[3] == 255));
    assert_eq!(pixels[..4], [255; 4]);
    let last_disc = picture.shapes.iter().rev().find_map(|shape| match shape {
        canvas::Shape::Disc { at, paint, .. } => Some((*at, paint.rgb)),
        _ => None,
    });
    let ((x, y), (red, green, blue)) = last_disc.unwrap();
    let at = ((2.0 * y) as usize * 2_000 + (2.0 * x) as usize) * 4;
    assert_eq!(pixels[at..at + 3], [red, green, blue]);
}

#[test]
fn the_fonts_have_every_character_that_figures_use() {
    for weight in [font::Weight::Regular, font::Weight::Bold] {
        assert_eq!(weight.font().units_per_em(), Some(font::EM));
        for c in ('!'..='~').chain("\u{2212}\u{2013}\u{b7}\u{b1}\u{d7}\u{b5}\u{2264}".chars()) {
            let id = weight.font().glyph_id(c);
            assert!(id.0 != 0 && font::outline(id, weight).is_some(), "{c:?} in {weight:?}");
        }
    }
}

/// No two labels overlap, and all are inside the picture.
#[test]
fn labels_stand_apart() {
    let picture = draw::draw(&plot());
    let boxes: Vec<(String, f32, f32, f32, f32)> = picture
        .shapes
        .iter()
        .filter_map(|shape| match shape {
            canvas::Shape::Text { text, at, size, weight, .. } => {
                let width = canvas::text_width(text, f64::from(*size), *weight) as f32;
                let (left, base) = *at;
                Some((text.clone(), left, base - size * 0.75, left + width, base + size * 0.2))
            }
            _ => None,
        })
        .collect();
    assert!(boxes.len() > 20);
    let (width, height) = (picture.size.0 as f32, picture.size.1 as f32);
    for (at, (text, left, top, right, bottom)) in boxes.iter().enumerate() {
        assert!(*left >= 0.0 && *right <= width && *top >= 0.0 && *bottom <= height, "{text}");
        for (other, l, t, r, b) in &boxes[at + 1..] {
            let apart = right <= l || r <= left || bottom <= t || b <= top;
            assert!(apart, "`{text}` touches `{other}`");
        }
    }
}
