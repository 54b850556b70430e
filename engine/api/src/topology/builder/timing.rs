//! Wiring of event time: a bolt that sets timers receives watermarks from every upstream spout.
//!
//! Each component on the path gets a watermark stream. Each subscriber on the path gets a
//! subscription to that stream, and a state that checkpoints its own watermark. A topology without
//! event-time timers is left unchanged.

use alloc::vec::Vec;
use alloc::{format, vec};

use smol_str::SmolStr;

use stormglass_sim::sorted::ColdSort;

use super::{ComponentBuilder, GroupingSpec, Subscription, TopologyError};
use crate::ids::StreamId;
use crate::state::cell::{Cell, CellKind};
use crate::time::{Timing, WATERMARKS, WatermarkSource};
use crate::topology::stream::{DEFAULT_STREAM, Declarer};
use crate::topology::{ComponentKind, Grouping};

/// Adds the cell that stores a key's timers, if the component sets any. Returns its slot.
pub(super) fn add_timer_cell(declared: &mut Declarer) -> Option<u16> {
    let Declarer { cells, has_event_timers, has_processing_timers, .. } = declared;
    let slot = cells.len() as u16;
    (*has_event_timers || *has_processing_timers).then(|| {
        cells.push(Cell::new(slot, "timers", CellKind::Value));
        slot
    })
}

/// Returns each component with its watermark subscriptions and its [`Timing`]. Empty if no bolt
/// sets event-time timers. Adds the watermark streams and states to `declared`.
pub(super) fn wire_watermarks(
    builders: &[&ComponentBuilder],
    declared: &mut [Declarer],
) -> Result<Vec<(ComponentBuilder, Timing)>, TopologyError> {
    if declared.iter().all(|declared| !declared.has_event_timers) {
        return Ok(Vec::new());
    }
    let index_of = |name: &SmolStr| builders.iter().position(|component| component.name == *name);
    let emitters = |component: &ComponentBuilder| -> Vec<usize> {
        let timed = component.inputs.iter().filter(|i| !component.untimed_inputs.contains(&i.from));
        let mut emitters: Vec<usize> = timed.filter_map(|i| index_of(&i.from)).collect();
        emitters.cold_sort();
        emitters.dedup();
        emitters
    };
    // Mark the bolts with timers, and everything upstream of them.
    let mut needs_watermarks: Vec<bool> =
        declared.iter().map(|declared| declared.has_event_timers).collect();
    // Each pass marks at least one more step of every path.
    for _ in builders {
        for at in 0..builders.len() {
            if needs_watermarks[at] {
                emitters(builders[at]).into_iter().for_each(|from| needs_watermarks[from] = true);
            }
        }
    }
    let mut components: Vec<ComponentBuilder> =
        builders.iter().map(|builder| (*builder).clone()).collect();
    let mut timings = vec![Timing::default(); builders.len()];
    for (at, component) in builders.iter().enumerate().filter(|(at, _)| needs_watermarks[*at]) {
        let Declarer { operator_cells, .. } = &mut declared[at];
        if component.inputs.is_empty() {
            continue;
        }
        let slot = operator_cells.len() as u16;
        timings[at].watermark_slot = Some(slot);
        operator_cells.push(Cell::new(slot, WATERMARKS, CellKind::Broadcast));
        for from in emitters(component) {
            if timings[from].stream.is_none() {
                timings[from].source =
                    watermark_source(builders[from], &declared[from], component)?;
                timings[from].stream = Some(StreamId(declared[from].streams.len() as u16));
                declared[from].named_stream(WATERMARKS, &["watermark"]);
            }
            components[at].inputs.push(Subscription {
                from: builders[from].name.clone(),
                stream: SmolStr::new_static(WATERMARKS),
                grouping: GroupingSpec::Other(Grouping::All),
                key: Vec::new(),
            });
        }
    }
    Ok(components.into_iter().zip(timings).collect())
}

/// Returns `None` for a bolt.
fn watermark_source(
    from: &ComponentBuilder,
    declared: &Declarer,
    to: &ComponentBuilder,
) -> Result<Option<WatermarkSource>, TopologyError> {
    let ComponentKind::Spout(_) = from.kind else { return Ok(None) };
    let Some((field, strategy)) = &from.watermarks else {
        return Err(from.error(format!(
            "`{}` or a bolt behind it sets timers, which need watermarks: add \
             `.watermarks(\"FIELD\", WatermarkStrategy::bounded(..))`",
            to.name
        )));
    };
    let stream = declared.streams.iter().position(|stream| stream.name == DEFAULT_STREAM);
    let positions = stream.and_then(|at| Some((at, declared.streams[at].fields.index_of(field)?)));
    let source = positions.map(|(at, field)| WatermarkSource {
        stream: StreamId(at as u16),
        field: field as u16,
        strategy: *strategy,
    });
    match source {
        Some(_) => Ok(source),
        None => Err(from.error(format!(
            "it makes watermarks of field `{field}`, which its default stream does not have"
        ))),
    }
}
