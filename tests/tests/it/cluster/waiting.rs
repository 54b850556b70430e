//! Tests of vertices that wait for external calls, of network buffers sized in bytes, and of an
//! initial backlog.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_sim::time::Span;
use stormglass_tests::runs::{assert_passes, setup};

/// Four tasks on two cores manage 80 records/s, so the backlog takes 30 s.
const JOB: &str = "name = 'enrich'
input = { rate = '40/s', partitions = 2, for = '80s', backlog = '30s' }
cluster = { profile = 'flink', workers = 1 }
checkpoint = { interval = '5s', timeout = '10min' }
[topology]
name = 'enrich'
vertices.read.tasks = 2
[topology.vertices.fetch]
tasks = 4
inputs.read = 'rebalance'
wait = '50ms'
record-size = '4kB'";
const ASYNCHRONOUS: [&str; 3] = ["fetch.wait=300ms..1s", "fetch.mean-wait=400ms", "fetch.calls=8"];
const DEBLOAT: &str = "flow.buffers.debloat=true";
const UNALIGNED: &str = "checkpoint.alignment=unaligned";

fn run(job: &str, settings: &[&str]) -> RunOutcome {
    let settings = settings.iter().map(|text| text.replace("fetch.", "topology.vertices.fetch."));
    let settings = Vec::from_iter(settings);
    let settings = Vec::from_iter(settings.iter().map(String::as_str));
    let scenario = Arc::new(Scenario::parse_with(job, "enrich", &settings).unwrap());
    let outcome = setup(&scenario, 1).run();
    assert_passes(&outcome);
    outcome
}

#[test]
fn the_capacity_decides_when_a_job_has_caught_up() {
    let on_shared_cores = ["fetch.wait=0s", "fetch.cpu=25ms"];
    let large = ["input.rate=40k/s", "fetch.calls=1000", "scale=2000"];
    for settings in [&[][..], &["scale=4"], &ASYNCHRONOUS, &on_shared_cores, &large, &[DEBLOAT]] {
        let seconds = run(JOB, settings).input.caught_up_ns.unwrap() / 1_000_000_000;
        assert!((27..35).contains(&seconds), "{seconds} s with {settings:?}");
    }
}

#[test]
fn the_result_of_an_asynchronous_call_comes_after_it() {
    let plain = ["guarantee=at-least-once", "fetch.sink=plain", "input.backlog=1s"];
    let outcome = run(JOB, &[&plain[..], &["fetch.wait=2s", "fetch.calls=100"]].concat());
    assert!((2_000..2_400).contains(&outcome.flow.latency.p50.as_millis()));
}

#[test]
fn full_buffers_delay_an_aligned_checkpoint_and_enlarge_an_unaligned_one() {
    let [full, debloated, unaligned] =
        [&[][..], &[DEBLOAT], &[UNALIGNED]].map(|settings| run(JOB, settings).checkpoints);
    // A task has two channels with 10 buffers of 8 records.
    assert!((7_000..11_000).contains(&full.duration.max.as_millis()), "{full:?}");
    assert!(debloated.duration.max < Span::secs(2), "{debloated:?}");
    assert!(unaligned.duration.max < Span::secs(1), "{unaligned:?}");
    assert!(unaligned.in_flight_bytes > 5_000_000, "{unaligned:?}");
}

#[test]
fn a_backlog_has_its_own_interval() {
    let [usual, longer, never] = ["5s", "10s", "0s"].map(|interval| {
        let interval = format!("checkpoint.interval-during-backlog={interval}");
        run(JOB, &[DEBLOAT, &interval]).checkpoints.triggered
    });
    assert!(usual > longer && longer > never, "{usual}, {longer}, {never}");
}

#[test]
fn a_crash_loses_no_result_of_a_call() {
    let crash = ["cluster.workers=2", "fault=[{ at = '12s', crash = { who = 'worker-1' } }]"];
    for mode in [DEBLOAT, UNALIGNED] {
        let outcome = run(JOB, &[&ASYNCHRONOUS[..], &crash, &[mode]].concat());
        assert!(outcome.checkpoints.restored > 0);
    }
}

#[test]
#[ignore = "slow: 48,000 records in 20 minutes"]
fn a_job_that_lacks_cores_keeps_up_if_it_only_waits() {
    let job = include_str!("../../../cases/combinations/inconclusive/backlog-in-the-channels.toml");
    let outcome = run(job, &["fetch.cpu=1ms", "fetch.wait=500ms..15s", "fetch.mean-wait=750ms"]);
    assert!(outcome.warnings.is_empty(), "{:?}", outcome.warnings);
}

#[test]
fn results_do_not_wait_for_the_calls_of_later_records() {
    // The last record of the backlog is number 1,200, at 80 records/s.
    let job = JOB.replace("record-size = '4kB'", "sink = 'plain'");
    let latency = run(&job, &["guarantee=at-least-once"]).flow.latency;
    assert!((15_000..17_000).contains(&latency.max.as_millis()), "{latency:?}");
}

#[test]
fn a_long_call_holds_up_an_ordered_queue() {
    let calls = ["fetch.wait=0s..1s", "fetch.calls=20", "input.for=30s"];
    let [unordered, ordered] = ["fetch.ordered=false", "fetch.ordered=true"]
        .map(|order| run(JOB, &[&calls[..], &[order, DEBLOAT]].concat()).flow.latency.max);
    assert!(ordered > unordered + Span::secs(3), "{ordered}, {unordered}");
}

#[test]
fn a_fault_strikes_while_a_job_works_on_nothing_but_backlog() {
    let crash = "fault=[{ at = '50%', crash.who = 'worker-1' }]";
    assert!(run(JOB, &["input.for=30s", DEBLOAT, crash]).checkpoints.restored > 0);
}
