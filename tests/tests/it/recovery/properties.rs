//! Properties of recovery times and restarts, checked on generated jobs. Each property is measured
//! from observations or command output, independently of the code that computes the numbers.
//!
//! `RECOVERY_JOBS=200 INTERVAL_JOBS=20 cargo test -p stormglass-tests --test it
//! recovery::properties -- --include-ignored --nocapture` tries more jobs; `1000..1200` tries
//! other ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::Value;
use stormglass::cli;
use stormglass_cluster::cluster::deployments::deployment_of;
use stormglass_cluster::observation::Observation;
use stormglass_format::scenario::UnknownRecovery;
use stormglass_generators::jobs::{Feature, GeneratedJob};
use stormglass_scenarios::outcome::{RecoveryTime, RestartFacts, RestartReason, RunOutcome};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::{Instant, Span};
use stormglass_tests::generated::setup_of;
use stormglass_tests::runs::{draw, range_from_env};
use stormglass_topologies::Registry;

/// Delays shorter than this do not count, as documented in the guide.
const RESOLUTION: Span = Span::millis(100);
/// Checkpoint intervals in seconds.
const INTERVALS: [u64; 8] = [1, 2, 5, 20, 60, 300, 1_200, 3_600];
/// Faults with and without a restart. `FOR` is replaced by a duration.
const FAULTS: [&str; 10] = [
    "crash = { who = 'worker-1' }",
    "crash = { who = 'worker-2' }",
    "crash-machine = { who = 'worker-1', down = 'FOR' }",
    "isolate = { who = 'worker-1', for = 'FOR' }",
    "pause = { who = 'worker-1', for = '2s' }",
    "pause = { who = 'worker-1', for = 'FOR' }",
    "pause = { who = 'sink-system', for = 'FOR' }",
    "crash = { who = 'sink-system', down = 'FOR' }",
    "crash = { who = 'leader', down = 'FOR' }",
    "pause = { who = 'store', for = 'FOR' }",
];

/// Times of a run's outputs and restores, taken from its observations.
#[derive(Default)]
struct Timeline {
    outputs: Vec<Instant>,
    /// Time of the first task restore in each generation.
    restores: BTreeMap<u32, Instant>,
    /// The first generation of each deployment.
    starts: BTreeMap<usize, u32>,
    /// All other generations.
    restarts: BTreeSet<u32>,
}

impl Timeline {
    fn record(setup: Setup) -> (Timeline, RunOutcome) {
        let (mut seen, mut transactions) = (Timeline::default(), BTreeSet::new());
        let outcome = Run::new(setup).finish_with_listener(true, |_, all| {
            for (at, observation) in all {
                match *observation {
                    Observation::Appended { .. } | Observation::Upserted { .. } => {
                        seen.outputs.push(at.time);
                    }
                    // A restarted sink system reports its transactions again.
                    Observation::Published {
                        task, generation, checkpoint, records: 1.., ..
                    } if transactions.insert((task, generation, checkpoint)) => {
                        seen.outputs.push(at.time);
                    }
                    Observation::Restored { generation, .. } => {
                        seen.restores.entry(generation.0).or_insert(at.time);
                    }
                    Observation::Granted { generation, .. } => {
                        let start = seen.starts.entry(deployment_of(generation));
                        if *start.or_insert(generation.0) != generation.0 {
                            seen.restarts.insert(generation.0);
                        }
                    }
                    _ => {}
                }
            }
        });
        (seen, outcome)
    }

    fn longest_gap(&self) -> Span {
        self.outputs.windows(2).map(|two| two[1].since(two[0])).max().unwrap_or_default()
    }
}

/// Returns settings that stretch a job's input from six seconds to `seconds`.
fn stretched(job: &GeneratedJob, seconds: u64) -> Vec<String> {
    let rate = |line: &str| {
        let (key, rate) = line.split_once(".rate = '")?;
        let rate: u64 = rate.strip_suffix("/s'")?.parse().ok()?;
        Some(format!("{key}.rate={}/h", rate * 6 * 3_600 / seconds))
    };
    job.text().lines().filter_map(rate).collect()
}

/// Returns settings for a checkpoint interval, with a transaction timeout long enough for it.
fn with_interval(seconds: u64) -> Vec<String> {
    let timeout = 4 * seconds + 600;
    vec![format!("checkpoint.interval={seconds}s"), format!("sink.transaction-timeout={timeout}s")]
}

fn setup(job: &GeneratedJob, settings: &[String]) -> Option<Setup> {
    setup_of(job, &settings.iter().map(String::as_str).collect::<Vec<_>>()).ok()
}

/// Whether a feature leaves faults and timing to this test, which replaces the key `fault`.
fn is_undisturbed(feature: Feature) -> bool {
    match feature {
        ("fault" | "tampering" | "stale members", name)
        | ("local state" | "remote state", name)
        | ("edge case of a service" | "edge case of the engine", name)
        | ("declared keys" | "new query", name)
        | ("chaos" | "consensus" | "buggify points" | "limits", name) => name == "none",
        // Its input has a fixed duration, and a failure restarts only a part of it.
        ("shipped topology", name) => name != "vertices",
        ("run", name) => name == "any faults",
        ("permanent faults", _) => false,
        _ => feature != ("recovery", "concurrent"),
    }
}

/// Generates a job with one fault and a checkpoint interval between 1 s and 1 h. Returns the job,
/// its settings and the interval in seconds.
fn with_one_fault(number: u64) -> (GeneratedJob, Vec<String>, u64) {
    let attempts = (0..).map(|attempt| number * 100 + attempt).find_map(|seed| {
        let interval = INTERVALS[(number % INTERVALS.len() as u64) as usize];
        // With long intervals, heartbeats among coordinators would dominate the running time.
        let is_idle = |feature: Feature| {
            interval > 60 && matches!(feature, ("coordinators", "three" | "four"))
        };
        let job = GeneratedJob::draw_among(seed, &|point| is_undisturbed(point) && !is_idle(point));
        let seconds = [6, 3 * interval + 20, 2 * interval + 40][draw("input", seed, 3) as usize];
        let fault = FAULTS[draw("fault", seed, FAULTS.len() as u64) as usize];
        let fault = fault.replace("FOR", &format!("{}s", 1 + draw("lasts", seed, 25)));
        let mut settings = [stretched(&job, seconds), with_interval(interval)].concat();
        if job.features.contains(&("recovery", "stateful bolts")) {
            settings.push(format!("acking.message-timeout={}s", 3 * interval));
        }
        settings.push("phases.faults='0%..100%'".to_string());
        settings.push(format!("fault=[{{ at = '2%..98%', {fault} }}]"));
        // The settings must also be valid with a longer interval.
        setup(&job, &[settings.clone(), with_interval(interval + 1)].concat())?;
        setup(&job, &settings).map(|_| (job, settings, interval))
    });
    attempts.expect("the attempts have no end")
}

/// Runs a command on a scenario file and returns its JSON output.
fn command_json(command: &str, file: &Path, settings: &[String], extra_args: &[String]) -> Value {
    let first =
        ["stormglass", command, file.to_str().unwrap(), "--json", "--quiet"].map(String::from);
    let settings = settings.iter().map(|setting| format!("--set={setting}"));
    let words = first.into_iter().chain(settings).chain(extra_args.iter().cloned());
    let answer = cli::execute(words, &Registry::default());
    let answer = answer.unwrap_or_else(|error| panic!("{command}: {}", error.problem));
    serde_json::from_str(&answer.text).unwrap()
}

/// Returns the recovery times in seconds that `run` and both forms of `sweep` print for a job's
/// seed.
fn printed_recovery_times(
    job: &GeneratedJob,
    settings: &[String],
    interval: u64,
) -> [Option<f64>; 3] {
    let folder =
        PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("properties-{}", job.seed));
    let _ = std::fs::remove_dir_all(&folder);
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join("generated.toml");
    std::fs::write(&file, job.text()).unwrap();
    let seeds = format!("--seeds={0}..={0}", job.seed);
    let run = command_json("run", &file, settings, &[format!("--seed={}", job.seed)]);
    let against = ["--against=fault=[]".to_string(), seeds.clone()];
    let compare = command_json("sweep", &file, settings, &against);
    let out = format!("--out={}", folder.join("sweep").display());
    // The first cell is the job itself. `sweep` refuses a key that has no effect on it.
    let scenario = setup(job, settings).unwrap().scenario;
    let (key, own) = if scenario.recovery.takes_checkpoints() {
        ("checkpoint.interval".into(), Span::secs(interval))
    } else if let Some((service, group)) = scenario.stream_groups().next() {
        (format!("services.{service}.group.session-timeout"), group.session_timeout)
    } else {
        ("cluster.heartbeat-timeout".into(), scenario.cluster.heartbeat_timeout)
    };
    let vary = [format!("--vary={key}={own},{}", own - Span::millis(1)), seeds, out];
    let sweep = command_json("sweep", &file, settings, &vary);
    std::fs::remove_dir_all(&folder).unwrap();
    let median = |point: &Value| {
        let summary = &point["measures"]["recovery-time"];
        summary["p50"].as_f64().filter(|_| summary["samples"] == 1)
    };
    let run = run["recovery_time_ns"].as_u64().map(|ns| ns as f64 / 1e9);
    [run, median(&compare["points"][0]), median(&sweep["points"][0])]
}

/// Returns the properties that job `number` violates, and adds its coverage statistics to `counts`.
fn violated_properties(number: u64, counts: &mut BTreeMap<String, u64>) -> Vec<String> {
    let (job, settings, interval) = with_one_fault(number);
    let mut faulty = setup(&job, &settings).unwrap();
    let mut fault_free = faulty.clone();
    fault_free.plan.faults.clear();
    faulty.record.recovery_time = true;
    let ((seen, outcome), (baseline, baseline_outcome)) =
        (Timeline::record(faulty), Timeline::record(fault_free));
    let mut count = |what: &str, by: usize| *counts.entry(what.into()).or_default() += by as u64;
    let mut violated = Vec::new();
    job.features
        .iter()
        .filter(|feature| feature.0 == "recovery")
        .for_each(|feature| count(feature.1, 1));

    let added = seen.longest_gap().as_nanos().saturating_sub(baseline.longest_gap().as_nanos());
    let added = Span::nanos(added);
    match outcome.recovery_time {
        RecoveryTime::Known(time) => {
            count("known", 1);
            count("with a longer gap", usize::from(added > RESOLUTION));
            count(
                "delayed without a restart",
                usize::from(seen.restarts.is_empty() && !time.is_zero()),
            );
            if added > time.max(RESOLUTION) {
                violated.push(format!("recovery time {time}, but the longest gap grew by {added}"));
            }
        }
        RecoveryTime::Unknown(why) => {
            count(&format!("unknown ({why})"), 1);
            let both_pass = [&outcome, &baseline_outcome]
                .iter()
                .all(|outcome| outcome.verdict.name() == "passed");
            let is_true = match why {
                UnknownRecovery::BaselineSilent => baseline.outputs.is_empty(),
                UnknownRecovery::BaselineRestarts => !baseline.restarts.is_empty(),
                UnknownRecovery::JobEnded => !outcome.plan.operations.is_empty(),
                _ => !both_pass,
            };
            if !is_true {
                violated.push(format!("unknown for a wrong reason: {why}"));
            }
        }
        RecoveryTime::NoFaults if outcome.effective_faults() == 0 => count("without effect", 1),
        other => violated.push(format!("recovery time {other:?}")),
    }

    count("restarts", outcome.restarts.len());
    let reported: Vec<u32> = outcome.restarts.iter().map(|restart| restart.generation).collect();
    if !seen.restarts.iter().eq(&reported) {
        violated.push(format!("generations {:?}, but restarts {reported:?}", seen.restarts));
    }
    for (generation, at) in seen
        .restores
        .iter()
        .filter(|(generation, _)| seen.starts.values().all(|start| start != *generation))
    {
        let restart = outcome.restarts.iter().find(|restart| restart.generation == *generation);
        let restart = restart.filter(|restart| restart.reason != RestartReason::Unexplained);
        let during = |restart: &&RestartFacts| {
            restart.decided() <= *at
                && (restart.interrupted || *at <= restart.began + restart.downtime())
        };
        if restart.filter(during).is_none() {
            violated.push(format!("a restore at {at} in generation {generation} has no restart"));
        }
    }

    // A comparison omits runs that are inconclusive, and a failed run would write a case file.
    if outcome.verdict.name() == "passed" && baseline_outcome.verdict.name() == "passed" {
        count("compared among commands", 1);
        let expected = outcome.recovery_time.known().map(|time| time.as_nanos() as f64 / 1e9);
        let printed = printed_recovery_times(&job, &settings, interval);
        let micros = |seconds: Option<f64>| seconds.map(|seconds| (seconds * 1e6).round() as u64);
        if printed.map(micros) != [micros(expected); 3] {
            violated.push(format!("{expected:?}, but run, compare and sweep print {printed:?}"));
        }
    } else {
        let [with, without] = [&outcome, &baseline_outcome].map(|outcome| outcome.summary());
        println!(
            "job {number}, seed {}: {with}; without faults: {without}; {settings:?}",
            job.seed
        );
        let runs = [("with", &outcome), ("without", &baseline_outcome)];
        for (faults, run) in runs.iter().filter(|(_, run)| !run.violations().is_empty()) {
            violated.push(format!("{} {faults} the fault", run.summary()));
        }
    }
    let scenario = format!("seed {}, --set {settings:?}\n{}", job.seed, job.text());
    violated.into_iter().map(|invariant| format!("job {number}: {invariant}\n{scenario}")).collect()
}

#[test]
#[ignore = "slow: many or long runs"]
fn recovery_times_cover_gaps_agree_among_commands_and_restores_have_restarts() {
    let (jobs, mut counts) = (range_from_env("RECOVERY_JOBS", 0..6), BTreeMap::new());
    let violated: Vec<String> =
        jobs.clone().flat_map(|job| violated_properties(job, &mut counts)).collect();
    println!("jobs {jobs:?}: {counts:?}; {} properties violated", violated.len());
    assert!(violated.is_empty(), "{}", violated.join("\n"));
    let all = jobs.end - jobs.start;
    let often = |what: &str, share: u64| counts.get(what).copied().unwrap_or(0) >= all / share;
    assert!(often("known", 2) && often("restarts", 4), "{counts:?}");
    assert!(all < 40 || often("with a longer gap", 8), "{counts:?}");
}

/// Number of points within an interval at which the fault is injected.
const MOMENTS: u64 = 6;

/// Returns a job's recovery times in seconds, for three doubling intervals and each injection
/// point. Returns `None` if checkpoints take 5% of the interval or more, or if a recovery time is
/// unknown.
fn by_interval(seed: u64) -> Option<Vec<Vec<f64>>> {
    let allowed = |feature: Feature| match feature {
        ("recovery", name) => ["aligned", "unaligned", "micro-batches"].contains(&name),
        ("operation", name) => name == "none",
        ("coordinators", name) => name == "one",
        _ => is_undisturbed(feature),
    };
    let job = GeneratedJob::draw_among(seed, &allowed);
    let shortest = [2, 5, 15][draw("shortest", seed, 3) as usize];
    let down = format!("{}s", 14 * shortest);
    let fault = [FAULTS[0], FAULTS[2]][draw("fault", seed, 2) as usize].replace("FOR", &down);
    let mut common = stretched(&job, 20 * shortest);
    common.push("phases.faults='0%..100%'".to_string());
    // Busy sources make a replay take time.
    let topology = setup(&job, &[])?.topology;
    let source = &topology.components().iter().find(|component| component.inputs.is_empty())?.name;
    common.push(format!("topology.cpu.{source}={}ms", 20 * shortest));
    let time = |interval: u64, moment: u64| {
        let at = 4_000 * shortest + 1_000 * interval * (2 * moment + 1) / (2 * MOMENTS);
        let fault = format!("fault=[{{ at = '{at}ms', {fault} }}]");
        let settings = [common.clone(), with_interval(interval), vec![fault]].concat();
        let outcome = setup(&job, &settings)?.recording(|record| record.recovery_time = true).run();
        let is_quick = outcome.checkpoints.duration.p50 * 20 < Span::secs(interval);
        outcome.recovery_time.known().filter(|_| is_quick).map(Span::as_secs_f64)
    };
    let times = |factor: u64| -> Option<Vec<f64>> {
        (0..MOMENTS).map(|moment| time(factor * shortest, moment)).collect()
    };
    [1, 2, 4].into_iter().map(times).collect()
}

#[test]
#[ignore = "slow: many seeds"]
fn the_mean_recovery_time_does_not_fall_when_the_interval_grows() {
    let mean = |all: &[f64]| all.iter().sum::<f64>() / all.len() as f64;
    let mut fallen = Vec::new();
    for number in range_from_env("INTERVAL_JOBS", 0..2) {
        let mut seeds = (0..100).map(|attempt| number * 100 + attempt);
        let (seed, times) = seeds.find_map(|seed| Some((seed, by_interval(seed)?))).unwrap();
        let means: Vec<f64> = times.iter().map(|times| mean(times)).collect();
        println!("job {number}, seed {seed}: mean recovery times {means:.2?} s");
        for pair in times.windows(2) {
            let falls: Vec<f64> = pair[0].iter().zip(&pair[1]).map(|(a, b)| a - b).collect();
            let fall = mean(&falls);
            let squares: Vec<f64> =
                falls.iter().map(|sample| (sample - fall) * (sample - fall)).collect();
            let error = (mean(&squares) / (MOMENTS - 1) as f64).sqrt();
            // Student's t for five degrees of freedom, at 97.5%.
            if fall > 2.57 * error + RESOLUTION.as_secs_f64() {
                fallen.push(format!("job {number}, seed {seed}: {times:.2?}"));
            }
        }
    }
    assert!(fallen.is_empty(), "{}", fallen.join("\n"));
}
