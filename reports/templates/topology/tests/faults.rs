//! Runs the topology in a simulated cluster in which workers crash.

use stormglass::prelude::*;

/// Each seed picks different workers and times for the faults. Every record is checked.
#[test]
fn counts_survive_faults() {
    Simulation::load("scenarios/faults.toml").with(parcels::registry()).passes(0..20);
}

/// The rows that the sink made visible: each count once, up to the number of scans in the file.
#[test]
fn each_scan_is_counted_once() {
    let run = Simulation::load("scenarios/faults.toml").with(parcels::registry()).run(7);
    let metz = run.rows("publish").filter(|row| row.text("depot") == "metz");
    assert_eq!(metz.len(), 196);
    assert_eq!(metz[195], "metz, 196");
    // All rows, and each fault and recovery. To accept a change: INSTA_UPDATE=always cargo test
    insta::assert_snapshot!("rows", run.rows_snapshot());
    insta::assert_snapshot!("history", run.history_snapshot());
}
