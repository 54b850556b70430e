//! Compares the advice with the exact formula, for clusters that meet its assumptions.

use stormglass_engine::coordinator::interval::formulas;

use super::*;

fn cluster(state: &str, bandwidth: &str, mtbf: &str, workers: u16, load: u32) -> ClusterProfile {
    ClusterProfile {
        state: Size::parse(state).unwrap(),
        rate: Rate::per_second(50_000),
        bandwidth: Bandwidth::parse(bandwidth).unwrap(),
        mtbf: Span::parse(mtbf).unwrap(),
        standstill: None,
        workers,
        load: Share::percent(load),
        pause: Span::secs(5),
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_interval_is_that_of_the_exact_formula() {
    let clusters =
        [cluster("200MB", "1Gbit/s", "6h", 2, 50), cluster("5GB", "10Gbit/s", "12h", 3, 30)];
    for cluster in clusters {
        cluster.check().unwrap();
        let simulated = cluster.simulate(&Registry::default(), 2, &mut |_| {}).unwrap();
        for standstill in cluster.blocking_times(&simulated) {
            let mtbf = cluster.mtbf.as_secs_f64();
            let exact = formulas::optimum(standstill, mtbf) + standstill;
            let best = simulated.best_interval(standstill, cluster.mtbf);
            assert!((best / exact - 1.0).abs() < 0.05, "{best} s instead of {exact} s");
        }
    }
}
