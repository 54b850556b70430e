//! Benchmark of the cost of one tuple hop, with the digest, observations and all checkers enabled.
//!
//!     cargo bench -p stormglass-scenarios [-- --json]
//!
//! A hop is the execution of a tuple by a bolt or a sink. Costs are CPU time of this thread, or
//! wall time if the system does not report CPU time. Each is the median of several measurements of
//! about 300 ms.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::disallowed_macros,
    reason = "a benchmark reads the machine's clock and prints"
)]

use std::hint::black_box;
use std::sync::Arc;
use std::time::{Duration, Instant as Clock};

use stormglass_scenarios::catalog;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Instant;
use stormglass_topologies::Registry;

mod clock;

use clock::cpu_time;

/// Number of measurements from which the median is taken.
const SAMPLES: usize = 7;
/// Minimum duration of a measurement, well above the clock's resolution.
const MIN_SAMPLE_TIME: Duration = Duration::from_millis(300);
const FORKS: u32 = 200;

/// Returns the median CPU time of one call of `work`, in seconds.
fn median_seconds(mut work: impl FnMut()) -> f64 {
    let start = Clock::now();
    work();
    let mut samples: Vec<f64> = (0..SAMPLES)
        .map(|_| {
            let (began, mut calls) = (cpu_time(start), 0);
            loop {
                work();
                calls += 1;
                let elapsed = cpu_time(start) - began;
                if elapsed >= MIN_SAMPLE_TIME {
                    return elapsed.as_secs_f64() / f64::from(calls);
                }
            }
        })
        .collect();
    samples.sort_by(f64::total_cmp);
    samples[SAMPLES / 2]
}

fn setup(name: &str, settings: &[&str], without_faults: bool) -> Setup {
    let mut scenario = catalog::load(name, settings).expect("a scenario of the catalog");
    if without_faults {
        scenario.faults.clear();
    }
    let (scenario, registry) = (Arc::new(scenario), Registry::default());
    Setup::new(&scenario, &registry, &catalog::file, 7).expect("it is well")
}

fn run_checked(setup: &Setup) -> RunOutcome {
    let outcome = setup.clone().run();
    assert!(outcome.verdict.name() == "passed", "{:?}", outcome.findings);
    outcome
}

/// A benchmarked run with its outcome and CPU time.
struct Row {
    name: &'static str,
    outcome: RunOutcome,
    cpu_seconds: f64,
}

impl Row {
    fn new(name: &'static str, setup: &Setup) -> Row {
        let outcome = run_checked(setup);
        let cpu = median_seconds(|| {
            black_box(setup.clone().run());
        });
        Row { name, outcome, cpu_seconds: cpu }
    }
    fn hops(&self) -> f64 {
        self.outcome.flow.hops as f64
    }
    fn nanos_per_hop(&self) -> f64 {
        self.cpu_seconds * 1e9 / self.hops()
    }
    fn events_per_hop(&self) -> f64 {
        self.outcome.flow.kernel_events as f64 / self.hops()
    }
    fn speedup(&self) -> f64 {
        self.outcome.ended.nanos() as f64 / 1e9 / self.cpu_seconds
    }
}

/// Returns the microseconds needed to clone a half-finished run, and to clone and drop it.
fn fork_micros(setup: &Setup) -> (f64, f64) {
    let mut run = Run::new(setup.clone());
    let middle = run_checked(setup).ended.nanos() / 2;
    assert!(run.advance(Instant(middle)), "the middle is before the end");
    let start = Clock::now();
    let clones: Vec<Run> = (0..FORKS).map(|_| run.clone()).collect();
    let cloned = start.elapsed();
    drop(black_box(clones));
    let micros = |taken: Duration| taken.as_secs_f64() * 1e6 / f64::from(FORKS);
    (micros(cloned), micros(start.elapsed()))
}

fn main() {
    let fault_free_words = setup("word-count", &["input.words.count=100_000"], true);
    let rows = [
        Row::new("word-count, no faults, 100,000 words", &fault_free_words),
        Row::new("word-count", &setup("word-count", &[], false)),
        Row::new("reference", &setup("reference", &[], false)),
        Row::new("flight-delays", &setup("flight-delays", &[], false)),
    ];
    let input = median_seconds(|| {
        black_box(setup("flight-delays", &[], false));
    });
    let (clone, clone_and_drop) = fork_micros(&setup("flight-delays", &[], false));
    if std::env::args().any(|argument| argument == "--json") {
        for row in &rows {
            println!(
                "{{\"run\":\"{}\",\"cpu_seconds\":{:.4},\"hops\":{},\"ns_per_hop\":{:.1},\
                 \"events_per_hop\":{:.3},\"virtual_seconds_per_cpu_second\":{:.0}}}",
                row.name,
                row.cpu_seconds,
                row.outcome.flow.hops,
                row.nanos_per_hop(),
                row.events_per_hop(),
                row.speedup(),
            );
        }
        println!(
            "{{\"input_cpu_seconds\":{input:.4},\"clone_us\":{clone:.1},\
             \"clone_and_drop_us\":{clone_and_drop:.1}}}"
        );
        return;
    }
    println!(
        "{:<32} {:>8} {:>9} {:>7} {:>10} {:>14}",
        "run", "CPU s", "hops", "ns/hop", "events/hop", "virtual s/CPU s"
    );
    for row in &rows {
        println!(
            "{:<32} {:>8.4} {:>9} {:>7.0} {:>10.3} {:>15.0}",
            row.name,
            row.cpu_seconds,
            row.outcome.flow.hops,
            row.nanos_per_hop(),
            row.events_per_hop(),
            row.speedup(),
        );
    }
    println!("reading and planning flight-delays takes {input:.4} CPU s more");
    println!(
        "a fork of flight-delays in mid-run takes {clone:.0} us, {clone_and_drop:.0} us with its \
         end"
    );
}
