//! Event time in a topology: where a bolt sets timers, watermarks reach it from every spout above.
//!
//! For that, each component on the way gets a stream of watermarks, each subscriber on the way a
//! subscription to it, and a state in which its own watermark survives. A topology without timers
//! gets nothing of this.

use alloc::vec::Vec;
use alloc::{format, vec};

use smol_str::SmolStr;

use super::{By, ComponentBuilder, Subscription, TopologyError};
use crate::api::cell::{Cell, CellKind};
use crate::api::stream::{DEFAULT_STREAM, Declarer};
use crate::api::time::{Timing, WATERMARKS, WatermarkStrategy};
use crate::api::topology::{ComponentKind, Grouping};
use crate::model::ids::StreamId;

/// Adds the cell that holds the timers of a key, if the component sets any.
pub(super) fn cell(declared: &mut Declarer) -> Option<u16> {
    let Declarer { cells, timers, processing_timers, .. } = declared;
    let slot = cells.len() as u16;
    (*timers || *processing_timers).then(|| {
        cells.push(Cell::new(slot, "timers", CellKind::Value));
        slot
    })
}

/// Each component with its subscriptions to watermarks, and what it has to do with event time; none
/// if no bolt sets timers. Streams and states are added to what the components declare.
pub(super) fn spread(
    all: &[&ComponentBuilder],
    declared: &mut [Declarer],
) -> Result<Vec<(ComponentBuilder, Timing)>, TopologyError> {
    if declared.iter().all(|of| !of.timers) {
        return Ok(Vec::new());
    }
    let place = |name: &SmolStr| all.iter().position(|component| component.name == *name);
    let emitters = |of: &ComponentBuilder| -> Vec<usize> {
        let mut emitters: Vec<usize> = of.inputs.iter().filter_map(|i| place(&i.from)).collect();
        emitters.sort_unstable();
        emitters.dedup();
        emitters
    };
    // Bolts with timers, and what is above them.
    let mut needs: Vec<bool> = declared.iter().map(|of| of.timers).collect();
    for _ in all {
        for at in 0..all.len() {
            if needs[at] {
                emitters(all[at]).into_iter().for_each(|from| needs[from] = true);
            }
        }
    }
    let mut timed: Vec<ComponentBuilder> = all.iter().map(|of| (*of).clone()).collect();
    let mut timings = vec![Timing::default(); all.len()];
    for (at, component) in all.iter().enumerate().filter(|(at, _)| needs[*at]) {
        let Declarer { operator_cells, .. } = &mut declared[at];
        if component.inputs.is_empty() {
            continue;
        }
        let slot = operator_cells.len() as u16;
        timings[at].clock = Some(slot);
        operator_cells.push(Cell::new(slot, WATERMARKS, CellKind::Broadcast));
        for from in emitters(component) {
            if timings[from].stream.is_none() {
                timings[from].source = source(all[from], &declared[from], component)?;
                timings[from].stream = Some(StreamId(declared[from].streams.len() as u16));
                declared[from].named_stream(WATERMARKS, &["watermark"]);
            }
            timed[at].inputs.push(Subscription {
                from: all[from].name.clone(),
                stream: SmolStr::new_static(WATERMARKS),
                by: By::Other(Grouping::All),
                key: Vec::new(),
            });
        }
    }
    Ok(timed.into_iter().zip(timings).collect())
}

/// Where a spout has the time from; none for a bolt.
fn source(
    from: &ComponentBuilder,
    declared: &Declarer,
    to: &ComponentBuilder,
) -> Result<Option<(StreamId, u16, WatermarkStrategy)>, TopologyError> {
    let ComponentKind::Spout(_) = from.kind else { return Ok(None) };
    let Some((field, strategy)) = &from.watermarks else {
        return Err(from.error(format!(
            "`{}` or a bolt behind it sets timers, which need watermarks: add \
             `.watermarks(\"FIELD\", WatermarkStrategy::bounded(..))`",
            to.name
        )));
    };
    let stream = declared.streams.iter().position(|stream| stream.name == DEFAULT_STREAM);
    let found = stream.and_then(|at| Some((at, declared.streams[at].fields.index_of(field)?)));
    match found {
        Some((at, field)) => Ok(Some((StreamId(at as u16), field as u16, *strategy))),
        None => Err(from.error(format!(
            "it makes watermarks of field `{field}`, which its default stream does not have"
        ))),
    }
}
