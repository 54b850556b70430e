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
#[ignore = "slow: a few seconds"]
fn medium_the_same_plot_gives_the_same_bytes() {
    assert_eq!(svg(&plot()), svg(&plot()));
    assert_eq!(png(&plot()), png(&plot()));
}

#[test]
fn svg_tells_its_title() {
    let svg = svg(&plot());
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
    assert!(svg.contains("<title>A title that is long enough"));
    assert!(svg.contains("series 0 &amp; &lt;co&gt;"));
    // All tags are closed.
    for tag in ["svg", "text", "title"] {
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
    assert_eq!((frame.width, frame.color_type), (3_000, ::png::ColorType::Rgb));
    assert_eq!(pixels[..3], [255; 3]);
    let svg = svg(&plot());
    let (_, last_disc) = svg.rsplit_once("<circle").unwrap();
    let [x, y] = ["cx", "cy"].map(|name| (pixels_of(last_disc, name) * PNG_SCALE) as usize);
    let [red, green, blue] = pixels.as_chunks().0[y * 3_000 + x];
    assert_eq!(format!("#{red:02X}{green:02X}{blue:02X}"), attribute(last_disc, "fill"));
}

fn attribute<'a>(tag: &'a str, name: &str) -> &'a str {
    tag.split_once(&format!(" {name}=\"")).unwrap().1.split('"').next().unwrap()
}

fn pixels_of(tag: &str, name: &str) -> f64 {
    attribute(tag, name).parse::<f64>().unwrap() / SVG_SCALE
}

#[test]
fn the_fonts_have_every_character_that_figures_use() {
    for weight in [font::Weight::Regular, font::Weight::Bold] {
        assert_eq!(weight.font().units_per_em(), Some(font::EM));
        for c in ('!'..='~').chain("\u{2212}\u{2013}\u{b7}\u{b1}\u{d7}\u{b5}\u{2264}".chars()) {
            let id = weight.font().glyph_id(c);
            assert!(id.0 != 0 && weight.font().outline(id).is_some(), "{c:?} in {weight:?}");
        }
    }
}

/// No two labels overlap, and all are inside the picture.
#[test]
fn labels_stand_apart() {
    let (svg, mut boxes) = (svg(&plot()), Vec::new());
    for element in svg.split("<text").skip(1) {
        let (tag, rest) = element.split_once('\n').unwrap();
        let text = rest.lines().next().unwrap().replace("&amp; &lt;co&gt;", "& <co>");
        let [x, y, size] = ["x", "y", "font-size"].map(|name| pixels_of(tag, name));
        let weight = if tag.contains("bold") { font::Weight::Bold } else { font::Weight::Regular };
        let width = font::text_width(&text, size, weight);
        let left = match attribute(tag, "text-anchor") {
            "start" => x,
            "middle" => x - width / 2.0,
            _ => x - width,
        };
        let top = if attribute(tag, "dy") == "0.5ex" { y - size / 2.0 } else { y };
        boxes.push((text, left, top, left + width, top + size * 0.95));
    }
    assert!(boxes.len() > 20);
    let [width, height] = ["width", "height"].map(|name| pixels_of(&svg, name) * SVG_SCALE);
    for (at, (text, left, top, right, bottom)) in boxes.iter().enumerate() {
        assert!(*left >= 0.0 && *right <= width && *top >= 0.0 && *bottom <= height, "{text}");
        for (other, l, t, r, b) in &boxes[at + 1..] {
            let apart = right <= l || r <= left || bottom <= t || b <= top;
            assert!(apart, "`{text}` touches `{other}`");
        }
    }
}
