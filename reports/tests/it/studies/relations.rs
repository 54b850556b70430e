//! Relations between the recovery times of generated jobs, after a permanent failure.
//!
//! * A lost machine recovers no sooner than a killed process.
//! * A longer interval, a longer heartbeat timeout or a larger state never shortens the mean
//!   recovery by more than the spread of the seeds. For the interval this holds without the wait
//!   for the next commit, since a longer interval can happen to end just after the catch-up.
//! * `run`, `sweep`, `plot` and `advise` agree within 10 %.
//!
//! The snapshots of these jobs are cheap. Where they take much of the spare capacity, a longer
//! interval does shorten the catch-up.

use std::panic::catch_unwind;
use std::sync::Arc;

use serde_json::Value;
use stormglass_format::scenario::Scenario;
use stormglass_scenarios::catalog;
use stormglass_scenarios::run::Setup;
use stormglass_sim::hash::Mixer;
use stormglass_sim::time::Span;
use stormglass_studies::advise::as_vertices;
use stormglass_studies::campaign::Next;
use stormglass_studies::failover::{FailoverStudy, FailureKind, span};
use stormglass_studies::sweep::facts::Measure;
use stormglass_studies::sweep::grid::{Grid, GridAxis};
use stormglass_studies::sweep::{CellResults, Sweep, SweepResults};
use stormglass_studies::trade_off::assumed_cost;
use stormglass_topologies::Registry;

use crate::executable::Folder;

/// Delays up to this many seconds are not measured.
const RESOLUTION: f64 = 0.1;

/// A small job with a generated profile, topology, sink, load and state.
struct Job {
    text: String,
    interval: f64,
    /// A longer timeout and a larger state.
    worse: [String; 2],
    /// The fault that loses a machine, written as a user would.
    loss: &'static str,
}

impl Job {
    fn generate(seed: u64) -> Job {
        let pick = |purpose: &str, values: &[u64]| {
            let mut mixer = Mixer::new();
            purpose.bytes().for_each(|byte| mixer.pair(seed, byte.into()));
            values[mixer.finish64() as usize % values.len()]
        };
        // Five seeds in a row have each profile, each sink and both kinds of topology.
        let (profile, timeout) = [("catalog", 5), ("flink", 50), ("storm", 30)][seed as usize % 3];
        let (sink, guarantee) =
            [("transactional", "exactly-once"), ("plain", "at-least-once")][seed as usize % 2];
        let has_code = seed % 5 >= 3;
        let (interval, spares) =
            (pick("interval", &[4, 5, 8, 10, 15, 20]), pick("spares", &[0, 1]));
        let (cpu, megabytes) = (pick("cpu", &[10, 30, 50, 100, 150]), pick("state", &[1, 20, 100]));
        let (topology, larger_state) = match has_code {
            true => (
                format!(
                    "input.words = {{ count = 1_600, vocabulary = 20, skew = 0.0 }}
                    state.bytes-per-key = '{}kB'
                    topology.name = 'word-count'
                    topology.parallelism = {{ words = 2, count = 2, publish = 2 }}
                    topology.cpu.count = '{cpu}ms'
                    topology.sinks.publish = '{sink}'",
                    megabytes * 50
                ),
                format!("state.bytes-per-key={}kB", megabytes * 150),
            ),
            false => (
                format!(
                    "input.for = '400s'
                    topology.name = 'job'
                    topology.vertices.read.tasks = 2
                    [topology.vertices.sum]
                    tasks = 2
                    inputs.read = 'hash'
                    cpu = '{cpu}ms'
                    state = '{megabytes}MB'
                    sink = '{sink}'"
                ),
                format!("topology.vertices.sum.state={}MB", megabytes * 3),
            ),
        };
        let text = format!(
            "name = 'job'
            guarantee = '{guarantee}'
            cluster = {{ profile = '{profile}', workers = {}, spares = {spares} }}
            checkpoint = {{ interval = '{interval}s', timeout = '10min' }}
            phases.faults = '0%..100%'
            input.rate = '4/s'
            input.partitions = 2
            {topology}",
            2 + spares
        );
        let worse = [format!("cluster.heartbeat-timeout={}s", 2 * timeout), larger_state];
        let loss = match (profile, spares) {
            ("flink", 0) => "wipe-and-rejoin={who='worker-1',down='60s'}",
            _ => "crash-machine={who='worker-1',down='forever'}",
        };
        Job { text, interval: interval as f64, worse, loss }
    }

    /// Does the runs of `plot` at the intervals of another plot, without the time to draw them.
    fn replot(&self, plot: &[Point], kind: FailureKind, settings: &[&str]) -> Vec<Point> {
        let registry = &Registry::default();
        let mut job = Scenario::parse_with(&self.text, "job.toml", settings).unwrap();
        if job.topology.vertices.is_empty() {
            let setup = Setup::new(&Arc::new(job), registry, &catalog::file, 0).unwrap();
            job = as_vertices(setup, registry, &catalog::file).unwrap().0;
        }
        let job = job.set_all(assumed_cost(&job).as_slice()).unwrap();
        let intervals = Vec::from_iter(plot.iter().map(|point| span(point.interval).to_string()));
        let axes = vec![GridAxis::new("checkpoint.interval", &intervals.join(",")).unwrap()];
        let (sweep, mut rows) = (Sweep::new(&job, Grid { axes }, 0..3).unwrap(), Vec::new());
        let study = FailoverStudy::new(registry, kind, 1, &|_| {});
        let result = study.sweep(&sweep, Span::hours(1), |run| {
            rows.push(run.row);
            Next::Continue
        });
        result.unwrap();
        let point = |(interval, cell): (f64, &CellResults)| {
            let time = cell.summary(Measure::RecoveryTime);
            assert_eq!((time.samples, cell.failed()), (3, 0), "{settings:?} at {interval} s");
            let commit_wait = cell.summary(Measure::CommitWait).mean;
            Point { interval, mean: time.mean, spread: time.max - time.min, commit_wait }
        };
        SweepResults::new(&sweep.grid, rows).along_first_axis().into_iter().map(point).collect()
    }
}

/// The recovery times at one interval, in seconds.
#[derive(Clone, Copy, Debug)]
struct Point {
    interval: f64,
    mean: f64,
    spread: f64,
    /// The part of `mean` between the catch-up and the next commit.
    commit_wait: f64,
}

impl Point {
    fn until_caught_up(self) -> Point {
        Point { mean: self.mean - self.commit_wait, commit_wait: 0.0, ..self }
    }

    fn is_sooner_than(self, other: Point) -> bool {
        self.mean < other.mean - self.spread.max(other.spread) - RESOLUTION
    }
}

fn points(figure: &Value) -> Vec<Point> {
    let intervals = figure["grid"]["axes"][0]["points"].as_array().unwrap();
    let point = |(cell, interval): (usize, &Value)| {
        let measure = |measure: &str, name: &str| {
            let time = figure["points"][cell]["measures"][measure][name].as_f64();
            time.unwrap_or_else(|| panic!("no {measure} at {interval}: {}", figure["notes"]))
        };
        let time = |name| measure("recovery-time", name);
        Point {
            interval: interval["number"].as_f64().unwrap(),
            mean: time("mean"),
            spread: time("max") - time("min"),
            commit_wait: measure("commit-wait", "mean"),
        }
    };
    intervals.iter().enumerate().map(point).collect()
}

/// Returns the relations that the job of a seed violates.
fn violations(test: &str, seed: u64) -> Vec<String> {
    let (job, folder) = (Job::generate(seed), Folder::new(&format!("{test}-{seed}")));
    folder.write("job.toml", &job.text);
    let json = |arguments: &str| -> Value {
        let output = folder.run(&Vec::from_iter(arguments.split(' ').chain(["--json", "-q"])));
        assert_eq!(output.code, Some(0), "seed {seed}: {arguments}\n{}{}", output.out, output.err);
        serde_json::from_str(&output.out).unwrap()
    };
    let machine = points(&json("plot job.toml -j1 --seeds 3 --failure machine"));
    let mut found = Vec::new();

    let mut compare = |relation: &str, mild: Point, severe: Point| {
        if severe.is_sooner_than(mild) {
            found.push(format!("seed {seed}, {relation}: {severe:?} before {mild:?}"));
        }
    };
    for (index, shorter) in machine.iter().enumerate() {
        for longer in &machine[index..] {
            compare("interval", shorter.until_caught_up(), longer.until_caught_up());
        }
    }
    for (process, lost) in job.replot(&machine, FailureKind::Process, &[]).iter().zip(&machine) {
        compare("machine", *process, *lost);
    }
    for setting in &job.worse {
        let worse = job.replot(&machine, FailureKind::Machine, &[setting]);
        machine.iter().zip(worse).for_each(|(usual, worse)| compare(setting, *usual, worse));
    }

    // `plot` and `advise` average over the time of the failure; `run` and `sweep` are given one.
    let advised = &json("advise job.toml -j1 --mtbf 1h")["today"]["recovery"];
    let time = |path: &str| advised.pointer(path).and_then(Value::as_f64).unwrap();
    let fault = format!("--set fault=[{{at='{:.3}s',{}}}]", time("/typical/at"), job.loss);
    let run = json(&format!("run job.toml {fault}"))["recovery_time_ns"].as_f64().unwrap() / 1e9;
    let vary = format!("--vary checkpoint.interval={}s,1min", job.interval);
    let swept = points(&json(&format!("sweep job.toml -j1 --seeds 1 {vary} {fault}")));
    let plotted = machine.iter().find(|point| point.interval == job.interval).unwrap();
    for (command, measured, expected) in [
        ("plot", plotted.mean, time("/mean")),
        ("run", run, time("/typical/recovery")),
        ("sweep", swept[0].mean, time("/typical/recovery")),
    ] {
        if (measured - expected).abs() > 0.1 * measured.max(expected) {
            found.push(format!("seed {seed}: {command} has {measured} s, advise {expected} s"));
        }
    }
    found
}

fn assert_relations(test: &str, seeds: impl IntoIterator<Item = u64>) {
    let mut failed = Vec::new();
    for seed in seeds {
        let check = || {
            let found = violations(test, seed);
            assert!(found.is_empty(), "{}", found.join("\n"));
        };
        failed.extend(catch_unwind(check).err().map(|_| seed));
    }
    assert!(failed.is_empty(), "seeds {failed:?}");
}

/// The jobs of these two seeds have each sink and both kinds of topology.
#[test]
#[ignore = "slow: a few seconds"]
fn medium_recovery_times_of_two_generated_jobs_are_consistent() {
    assert_relations("relations-few", 2..4);
}

#[test]
#[ignore = "slow: minutes"]
fn recovery_times_of_fifty_generated_jobs_are_consistent() {
    assert_relations("relations-many", 0..50);
}
