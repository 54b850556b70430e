//! Figure of the state of each operator over a month.

use stormglass_flink::hazard_search::OperatorSize;
use stormglass_studies::sweep::grid::Unit;

use super::report::{DAY, Load};
use crate::plot::{Axis, Layer, Panel, Plot, SeriesStyle, quantity};

/// Returns `None` if no operator has a known size.
pub(super) fn plot(script: &str, sizes: &[OperatorSize], load: Load) -> Option<Plot> {
    let (mut layers, mut total) = (Vec::new(), 0.0);
    for size in sizes {
        let Some(bytes_after_month) = load.bytes_after(size, 30.0 * DAY) else { continue };
        let days = (0..=120).map(|quarter| f64::from(quarter) / 4.0);
        let points =
            days.filter_map(|day| Some((day, load.bytes_after(size, day * DAY)?))).collect();
        let (look, growth) = (SeriesStyle::nth(layers.len()), &size.growth);
        // Operators with the same name are distinguished by their component.
        let label =
            match sizes.iter().filter(|size| size.growth.operator == growth.operator).count() {
                1 => growth.operator.to_string(),
                _ => format!("{} ({})", growth.operator, growth.component),
            };
        layers.push(Layer::Line { points, look: SeriesStyle::line(look.colour, look.dash), label });
        total += bytes_after_month;
    }
    if layers.is_empty() {
        return None;
    }
    let y = Axis::linear("state", Unit::Bytes, layers.iter().flat_map(Layer::y_values));
    let x = Axis {
        label: "days since the start".into(),
        unit: Unit::Number,
        log: false,
        from: 0.0,
        to: 30.0,
    };
    Some(Plot {
        title: format!("After 30 days the job has about {} of state", quantity(total, Unit::Bytes)),
        subtitle: format!("{script}, if each operator gets {}.", load.words()),
        legend: Vec::new(),
        panels: vec![Panel { title: String::new(), x, y, layers }],
        columns: 1,
        notes: vec!["Sizes of generated rows, without the overhead of a state backend.".into()],
    })
}
