//! The project of `stormglass new` with the bug that the README shows.

use parcels::{Scan, Total};
use stormglass::prelude::*;

fn topology() -> TopologyBuilder {
    let flow = Dataflow::new("parcels");
    let scans = flow.spout::<Scan>("scans", 2).fields(&["depot"]);
    let mut counts = std::collections::BTreeMap::new();
    let totals = scans.map("count", 3, move |scan| {
        let scanned = counts.entry(scan.depot.clone()).or_default();
        *scanned += 1;
        Total { depot: scan.depot, scanned: *scanned }
    });
    totals.sink("publish", 1);
    flow.finish()
}

fn main() -> std::process::ExitCode {
    stormglass::cli::main(&Registry::default().with_topology(topology()))
}
