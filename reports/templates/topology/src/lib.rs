//! Counts the parcels that each depot has scanned.
//!
//! `scans` reads the input, `count` counts by depot, `publish` publishes every new count.

use stormglass::prelude::*;

/// Reads scans such as `p318,metz`: a parcel, and the depot that scanned it.
#[derive(Clone, Debug)]
pub struct Scans;

impl Spout for Scans {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["parcel", "depot"]);
    }

    fn record_layout(&self) -> Option<RecordLayout> {
        Some(RecordLayout::UncheckedColumns(vec!["parcel".into(), "depot".into()]))
    }

    fn next(&mut self, record: &Record, out: &mut dyn SpoutContext) -> Outcome {
        // Skips what is not a scan. After an error, the worker restarts and reads it again.
        if let [Some(parcel), Some(depot)] = &record.fields().collect::<Vec<_>>()[..] {
            out.emit(&[parcel.as_ref().into(), depot.as_ref().into()]);
        }
        Ok(())
    }
}

/// How many parcels a depot has scanned.
///
/// Declared state has one value per key, here per depot. Checkpoints contain it, so it survives a
/// crash. A field of `Count` would not. 0 is the slot: each state of a bolt has its own number.
const SCANNED: ValueState = ValueState::new(0, "scanned");

/// Counts parcels by depot.
#[derive(Clone, Debug)]
pub struct Count;

impl Bolt for Count {
    fn declare(&self, declarer: &mut Declarer) {
        declarer.stream(&["depot", "scanned"]).state(SCANNED);
    }

    fn execute(&mut self, tuple: &Tuple<'_>, cx: &mut dyn BoltContext) -> Outcome {
        let depot = tuple.values[1].clone();
        let scanned = cx.get(SCANNED).and_then(Value::as_int).unwrap_or(0) + 1;
        cx.put(SCANNED, scanned.into());
        cx.emit(&[depot, scanned.into()]);
        Ok(())
    }
}

/// The components, each with its number of tasks and its input.
pub fn topology() -> TopologyBuilder {
    let mut builder = TopologyBuilder::new("parcels");
    builder.spout("scans", Scans, 2);
    // All scans of a depot go to the same task. `depot` is also the key of the state.
    builder.bolt("count", Count, 3).fields("scans", &["depot"]);
    builder.sink("publish", 1).shuffle("count");
    builder
}

/// Topologies by the names that scenarios use.
pub fn registry() -> Registry {
    Registry::default().with("parcels", topology)
}
