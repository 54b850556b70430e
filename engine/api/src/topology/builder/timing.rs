//! Wiring of event time: a bolt that sets timers receives watermarks from every upstream spout.
//!
//! Each component on the path gets a watermark stream. Each subscriber on the path gets a
//! subscription to that stream, and a state that checkpoints its own watermark. A topology without
//! event-time timers is left unchanged.

use alloc::format;

use super::{ComponentBuilder, TopologyError};
use crate::ids::StreamId;
use crate::state::cell::{Cell, CellKind};
use crate::time::{WATERMARKS, WatermarkSource};
use crate::topology::ComponentKind;
use crate::topology::stream::DEFAULT_STREAM;

/// Gives each bolt with timers a keyed state (a cell) that holds them, and subscribes those with
/// event-time timers to watermarks.
pub(super) fn wire_timers(components: &mut [ComponentBuilder]) -> Result<(), TopologyError> {
    for index in 0..components.len() {
        let declared = &mut components[index].declared;
        if declared.has_event_timers || declared.timing.has_processing_timers {
            let slot = declared.next_slot();
            declared.cells.push(Cell::new(slot, "timers", CellKind::Value));
            declared.timing.timer_slot = Some(slot);
        }
        if declared.has_event_timers {
            subscribe_to_watermarks(components, index)?;
        }
    }
    Ok(())
}

/// Subscribes the component at index `to`, and every bolt upstream of it, to watermarks.
fn subscribe_to_watermarks(
    components: &mut [ComponentBuilder],
    to: usize,
) -> Result<(), TopologyError> {
    let ComponentBuilder { inputs, declared, .. } = &mut components[to];
    // Stop at a spout, or at a bolt that is already wired.
    if inputs.is_empty() || declared.timing.watermark_slot.is_some() {
        return Ok(());
    }
    let slot = declared.operator_cells.len() as u16;
    declared.operator_cells.push(Cell::new(slot, WATERMARKS, CellKind::Broadcast));
    declared.timing.watermark_slot = Some(slot);
    for from in 0..components.len() {
        // A subscription to itself is refused later, as a cycle.
        let Ok([emitter, subscriber]) = components.get_disjoint_mut([from, to]) else { continue };
        let is_input = subscriber.inputs.iter().any(|input| input.from == emitter.name);
        if !is_input || subscriber.untimed_inputs.contains(&emitter.name) {
            continue;
        }
        if let ComponentKind::Spout(_) = emitter.kind {
            emitter.declared.timing.source = Some(watermark_source(emitter, &subscriber.name)?);
        }
        let declared = &mut emitter.declared;
        if declared.timing.stream.is_none() {
            declared.timing.stream = Some(StreamId(declared.streams.len() as u16));
            declared.named_stream(WATERMARKS, &["watermark"]);
        }
        subscriber.all(&emitter.name, WATERMARKS);
        subscribe_to_watermarks(components, from)?;
    }
    Ok(())
}

/// Resolves the event-time field of a spout. `subscriber` is only named in the error.
fn watermark_source(
    spout: &ComponentBuilder,
    subscriber: &str,
) -> Result<WatermarkSource, TopologyError> {
    let Some((field, strategy)) = &spout.watermarks else {
        return Err(spout.error(format!(
            "`{subscriber}` or a downstream bolt sets timers, which need watermarks: add \
             `.watermarks(\"FIELD\", WatermarkStrategy::bounded(..))`"
        )));
    };
    for (id, stream) in (0..).zip(&spout.declared.streams) {
        if stream.name == DEFAULT_STREAM
            && let Some(field) = stream.fields.index_of(field)
        {
            return Ok(WatermarkSource {
                stream: StreamId(id),
                field: field as u16,
                strategy: *strategy,
            });
        }
    }
    Err(spout.error(format!(
        "it derives watermarks from field `{field}`, which its default stream does not have"
    )))
}
