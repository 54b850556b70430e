//! Unaligned checkpoints give the same guarantees as aligned ones and are not delayed by
//! backpressure.

use std::sync::Arc;

use stormglass_cluster::observation::AbortReason;
use stormglass_format::scenario::Scenario;
use stormglass_inputs::file::InputFile;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::Setup;
use stormglass_tests::runs::{assert_passes, scenario, setup, short};
use stormglass_topologies::Registry;

/// Settings under which a bolt temporarily falls behind, with channel buffers for half a second of
/// its work.
const BACKPRESSURE: [&str; 12] = [
    "topology.parallelism.count=1",
    "topology.parallelism.publish=1",
    "topology.cpu.count=1ms",
    "input.words.count=10000",
    "input.rate=1200/s",
    "flow.batch=20",
    "flow.credits=500",
    "flow.fetch=200",
    "flow.flush=10ms",
    "checkpoint.interval=500ms",
    "checkpoint.timeout=1s",
    "phases.recovery=60s",
];

fn hits(outcome: &RunOutcome, name: &str) -> u64 {
    outcome.probes.iter().find(|(probe, _)| *probe == name).expect("such a probe").1
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_unaligned_checkpoints_pass_under_faults() {
    for timeout in ["checkpoint.aligned-timeout=0s", "checkpoint.aligned-timeout=50ms"] {
        for name in ["storm", "reference", "word-count", "flight-delays"] {
            let short = if name == "storm" { &[] } else { short(name) };
            let settings = [short, &["checkpoint.alignment=unaligned", timeout]].concat();
            let scenario = scenario(name, &settings);
            for seed in 0..2 {
                assert_passes(&setup(&scenario, seed).run());
            }
        }
    }
}

#[test]
fn back_pressure_delays_aligned_ones_only() {
    let run = |how: &[&str]| {
        let outcome = setup(&scenario("word-count", &[&BACKPRESSURE, how].concat()), 3).run();
        assert_passes(&outcome);
        outcome
    };
    let expired = |outcome: &RunOutcome| {
        outcome.checkpoints.aborted.get(&AbortReason::Expired).copied().unwrap_or_default()
    };
    let aligned = run(&[]);
    assert!(expired(&aligned) >= 8, "{:?}", aligned.checkpoints);
    for how in ["checkpoint.aligned-timeout=0s", "checkpoint.aligned-timeout=200ms"] {
        let unaligned = run(&["checkpoint.alignment=unaligned", how]);
        // A slow disk in the store delays checkpoints of either kind.
        assert!(expired(&unaligned) <= 4, "{how}: {:?}", unaligned.checkpoints);
        assert!(unaligned.checkpoints.completed >= 2 * aligned.checkpoints.completed);
        assert!(hits(&unaligned, "in-flight-persisted") > 0);
        assert!(hits(&unaligned, "in-flight-restored") > 0);
    }
}

/// The thread that sends heartbeats also decodes the frames of all tasks.
#[test]
fn a_busy_task_delays_no_heartbeat() {
    let settings = [
        "fault=[]",
        "input.words.count=6",
        "topology.cpu.count=8s",
        "topology.parallelism.count=1",
        "cluster.cores=1",
        "wire.thrift=binary",
        "wire.encryption=true",
        "checkpoint.alignment=unaligned",
    ];
    let outcome = setup(&scenario("word-count", &settings), 0).run();
    assert_passes(&outcome);
    assert!(outcome.restarts.is_empty(), "{:?}", outcome.restarts);
}

/// A checkpoint that begins while restored in-flight data is still queued persists the remainder
/// again.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_restored_in_flight_data_is_persisted_again() {
    let often = ["checkpoint.alignment=unaligned", "checkpoint.interval=100ms"];
    let scenario =
        scenario("word-count", &[&BACKPRESSURE[..9], &BACKPRESSURE[10..], &often].concat());
    let again = (0..6).map(|seed| {
        let outcome = setup(&scenario, seed).run();
        assert_passes(&outcome);
        hits(&outcome, "barrier-while-refilled")
    });
    assert!(again.sum::<u64>() > 0, "no barrier came in time");
}

/// One watermark closes 300 windows.
const WINDOWS: &str = r#"
name = "windows"
input = { rate = "50/s", partitions = 1, endless = true, csv.file = "keys.csv" }
checkpoint = { interval = "500ms", timeout = "2s", alignment = "unaligned" }
flow = { batch = 10, credits = 20 }
[topology]
name = "windows"
parallelism = { group = 1, publish = 1 }
sql = """
CREATE TABLE readings (k STRING, t TIMESTAMP(3), WATERMARK FOR t AS t - INTERVAL '1' SECOND);
SELECT k, COUNT(*) AS n FROM TABLE(TUMBLE(TABLE readings, DESCRIPTOR(t), INTERVAL '1' MINUTE))
GROUP BY k, window_start, window_end
"""
"#;

#[test]
#[ignore = "slow: a few seconds"]
fn medium_firing_timers_holds_up_barriers_unless_they_are_interruptible() {
    let rows = (0..500).map(|key| format!("k{key},2026-01-01 00:0{}:30\n", key / 300));
    let file = "k,t\n".to_string() + &rows.collect::<String>();
    let expired = |settings: &[&str]| {
        let scenario = Arc::new(Scenario::parse_with(WINDOWS, "windows.toml", settings).unwrap());
        let load = |_: &str| Ok(InputFile::from_text(file.clone()));
        let outcome = Setup::new(&scenario, &Registry::default(), &load, 1).unwrap().run();
        assert_passes(&outcome);
        assert_eq!(outcome.published["publish"], 300);
        outcome.checkpoints.aborted.contains_key(&AbortReason::Expired)
    };
    let cure = "checkpoint.interruptible-timers=true";
    let crash = "fault=[{ at = '8s', crash.who = 'worker-1' }]";
    for cost in ["topology.cpu.group=15ms", "topology.cpu.publish=15ms"] {
        for timeout in ["checkpoint.aligned-timeout=0s", "checkpoint.aligned-timeout=50ms"] {
            assert!(expired(&[cost, timeout]), "{cost} {timeout}");
            assert!(!expired(&[cost, timeout, cure]), "{cost} {timeout}");
        }
        expired(&[cost, crash]);
        expired(&[cost, crash, cure]);
    }
}
