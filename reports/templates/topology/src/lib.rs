//! Counts the parcels that each depot has scanned.

use serde::{Deserialize, Serialize};
use stormglass::prelude::*;

/// A record of the input: a parcel, and the depot that has scanned it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scan {
    pub parcel: String,
    pub depot: String,
}

/// A record of the output: how many parcels a depot has scanned so far.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Total {
    pub depot: String,
    pub scanned: u64,
}

/// Each component has a name and a number of tasks.
pub fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("parcels");
    // All scans of a depot go to the same task, and each depot has its own `scanned`.
    let scans = flow.spout::<Scan>("scans", 2).fields(&["depot"]);
    // Checkpoints contain this state. A variable of the closure would be lost in a crash.
    let totals = scans.stateful_map("count", 3, |scan, scanned: &mut u64| {
        *scanned += 1;
        Total { depot: scan.depot, scanned: *scanned }
    });
    totals.sink("publish", 1);
    flow.finish()
}

/// The topologies that scenario files can name.
pub fn registry() -> Registry {
    Registry::default().with_topology(topology())
}
