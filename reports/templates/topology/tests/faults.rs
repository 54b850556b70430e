//! Runs the topology in a simulated cluster whose machines fail.

use parcels::{Scan, Total};
use proptest::collection::vec;
use proptest::prelude::*;
use stormglass::prelude::*;
use stormglass_proptest::{check, clusters, faults};

fn scan(number: u32) -> Scan {
    Scan {
        parcel: format!("p{number}"),
        depot: ["bern", "metz", "oulu"][number as usize % 3].into(),
    }
}

/// Each seed draws other faults. Every record is checked.
#[test]
fn counts_survive_faults() {
    let scans = Vec::from_iter((0..300).map(scan));
    let simulation = Simulation::new(parcels::topology()).input(&scans);
    simulation.passes(0..20);
    let totals: Vec<Total> = simulation.run(7).records("publish");
    assert_eq!(totals.last(), Some(&Total { depot: "oulu".into(), scanned: 100 }));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    /// A failure shrinks in its input, its faults and its cluster.
    #[test]
    fn each_scan_gives_one_total(
        scans in vec((0..9_u32).prop_map(scan), 1..50),
        faults in faults(0..4),
        cluster in clusters(),
    ) {
        let simulation = Simulation::new(parcels::topology()).input(&scans);
        let run = check(&simulation.faults(&faults).cluster(cluster), 0)?;
        prop_assert_eq!(run.records::<Total>("publish").len(), scans.len());
    }
}

/// A scenario file has the input, the cluster and the faults for the command line, too.
#[test]
fn the_rows_and_the_history_stay_the_same() {
    let simulation = Simulation::load("scenarios/faults.toml").with(parcels::registry());
    simulation.passes(0..20);
    // To accept a change: INSTA_UPDATE=always cargo test
    let run = simulation.run(7);
    insta::assert_snapshot!("rows", run.rows_snapshot());
    insta::assert_snapshot!("history", run.history_snapshot());
}
