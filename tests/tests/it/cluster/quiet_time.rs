//! Tests that skipping quiet time does not change a run's results. `QUIET_JOBS=30..200` compares
//! the generated jobs of other seeds.

use std::sync::Arc;

use stormglass_format::scenario::Scenario;
use stormglass_generators::jobs::GeneratedJob;
use stormglass_scenarios::outcome::RunOutcome;
use stormglass_scenarios::outcome::rows::{RowRecording, SinkRows};
use stormglass_scenarios::run::{Run, Setup};
use stormglass_sim::time::Span;
use stormglass_tests::runs::{
    assert_clones_share_its_future, assert_passes, range_from_env, setup,
};

/// Eight words in 27 minutes, at changing phases of the checkpoints.
const WORDS: &str = "name = 'quiet'
topology.name = 'word-count'
input.rate = '17/h'
input.words.count = 8
";
const CRASH: &str = "fault = [{ at = '1000s', crash = { who = 'worker-1' } }]";

fn setup_of(text: &str, seed: u64, skips: bool) -> Setup {
    let mut scenario = Scenario::parse(text, "job.toml").unwrap_or_else(|why| panic!("{why}"));
    // These tests perform the reference run themselves.
    (scenario.phases.skip_quiet, scenario.reference_runs) = (skips, false);
    setup(&Arc::new(scenario), seed).recording(|record| record.rows = RowRecording::All)
}

/// Returns the verdict, the number of restarts and the final rows.
fn results(outcome: &RunOutcome) -> [String; 3] {
    let rows = Vec::from_iter(outcome.rows.iter().map(SinkRows::counts));
    [outcome.verdict.name().to_string(), outcome.restarts.len().to_string(), format!("{rows:?}")]
}

fn skipped_percent(outcome: &RunOutcome) -> u64 {
    outcome.quiet.skipped.as_nanos() / (outcome.ended.nanos() / 100).max(1)
}

/// Asserts that a job skips much time, yet has the same results, faults and checkpoints. Rows may
/// shift by two checkpoint intervals, because the checkpoints' phase depends on random delays.
fn assert_skips_nothing_else(text: &str) -> RunOutcome {
    let [fast, full] = [true, false].map(|skips| setup_of(text, 1, skips).run());
    assert_eq!(results(&fast), results(&full), "{text}\n{:?}", fast.findings);
    assert!(skipped_percent(&fast) > 40 && full.quiet.is_empty(), "{text}\n{:?}", fast.quiet);
    let [counted, real] = [&fast, &full].map(|outcome| outcome.checkpoints.completed);
    assert!(counted.abs_diff(real) <= 2, "{text}\n{counted} checkpoints instead of {real}");
    let [times, real_times] = [&fast, &full].map(|outcome| {
        let rows = outcome.rows.iter().flat_map(|sink| &sink.changes).map(|change| change.at);
        Vec::from_iter(rows.chain(outcome.faults.iter().map(|fault| fault.at.unwrap())))
    });
    assert_eq!(times.len(), real_times.len(), "{text}");
    for (at, real) in times.into_iter().zip(real_times) {
        assert!(at.max(real).since(at.min(real)) <= Span::secs(4), "{text}\n{at} and {real}");
    }
    fast
}

#[test]
#[ignore = "slow: hours without skipping"]
fn each_mechanism_and_poller_skips() {
    let acking = "guarantee = 'at-least-once'\nrecovery = 'acking'";
    let group = format!(
        "{acking}\ninput.service = 'events'\n\
         services.events = {{ kind = 'kafka', group.protocol = 'consumer' }}"
    );
    for settings in [
        "checkpoint.timer = 'flink'",
        "checkpoint.interval = '3min'",
        "recovery = 'micro-batches'",
        "recovery = 'changelog'",
        "recovery = 'active-replication'",
        acking,
        "guarantee = 'at-least-once'\nrecovery = 'stateful-bolts'",
        "checkpoint.adaptive = { min = '2s', max = '20s' }",
        "cluster.coordinators = 3\nnetwork.latency = '20ms'",
        &group,
        "cluster = { brokers = 3, coordinators = 3, detector = 'phi' }",
        "clock.drift = '1%'",
        "input.medium = 'spout'",
        "services.broker.kind = 'rabbitmq'",
        "services.broker.kind = 'hdfs'\ncluster.writers = 2",
        "input.retention = '1min'",
        "sink.transaction-timeout = '1min'",
    ] {
        assert_passes(&assert_skips_nothing_else(&format!("{WORDS}{settings}\n{CRASH}")));
    }
}

#[test]
#[ignore = "slow: hours without skipping"]
fn a_long_run_simulates_no_empty_checkpoints_next_to_records() {
    let words = |count: &str| WORDS.replace("17/h", "173/h").replace("= 8", count);
    let simulated = |run: &RunOutcome| run.checkpoints.completed - run.quiet.checkpoints;
    // Six or seven of 200 gaps simulate two more checkpoints, which stand for the skipped ones.
    let expected = |limit: u64| 200 + 6 * 2..limit + 7 * 2;
    // A barrier that overtakes a record does not cover it.
    for (settings, limit) in [
        ("", 210),
        ("checkpoint.timer = 'flink'", 210),
        ("checkpoint.alignment = 'unaligned'", 235),
    ] {
        let [short, long] =
            ["= 300", "= 500"].map(|count| setup_of(&(words(count) + settings), 1, true).run());
        assert!(expected(limit).contains(&(simulated(&long) - simulated(&short))), "{settings}");
        assert_passes(&assert_skips_nothing_else(&(words("= 500") + settings)));
    }
}

#[test]
fn a_wait_of_two_seconds_is_skipped_to_its_end() {
    let words = |rate| WORDS.replace("17/h", rate).replace("= 8", "= 200");
    assert_passes(&assert_skips_nothing_else(&words("733/h")));
    let [slower, faster] = ["1450/h", "1801/h"].map(|rate| setup_of(&words(rate), 1, true).run());
    assert!(!slower.quiet.is_empty() && faster.quiet.is_empty());
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_records_that_are_seconds_apart_take_one_checkpoint_each_far_from_faults() {
    let words = |count: &str| {
        let words = WORDS.replace("17/h", "733/h").replace("= 8", count);
        format!("{words}checkpoint.interval = '2s'\n{}", CRASH.replace("1000s", "2000s"))
    };
    let simulated = |run: &RunOutcome| run.checkpoints.completed - run.quiet.checkpoints;
    let short = assert_skips_nothing_else(&words("= 600"));
    assert_passes(&short);
    let more = simulated(&setup_of(&words("= 800"), 1, true).run()) - simulated(&short);
    // Without skips, these 200 records take 491.
    assert!((200..240).contains(&more), "{more}");
}

#[test]
fn timers_and_expiries_keep_their_times() {
    assert_passes(&assert_skips_nothing_else(include_str!("../../../cases/quiet-time.toml")));
}

#[test]
fn a_trigger_counts_routine_events_in_quiet_time() {
    let fault = "{ on = { event = 'checkpoint-completed', nth = 20, since = '700s' }, \
                 crash = { who = 'worker-1' } }";
    let text = format!("{WORDS}fault = [{fault}]");
    let outcome = assert_skips_nothing_else(&text);
    let mut replay = setup_of(&text, 1, true);
    replay.plan.faults[0].clone_from(&outcome.faults[0].planned);
    assert_eq!((replay.run().digest, outcome.restarts.len()), (outcome.digest, 1));
}

#[test]
#[ignore = "slow: twenty clones"]
fn a_pause_within_a_skip_changes_nothing() {
    assert_clones_share_its_future(&setup_of(&format!("{WORDS}{CRASH}"), 1, true));
}

#[test]
fn the_cost_of_a_record_does_not_depend_on_the_time_until_the_next() {
    let [short, long] =
        ["4/h", "1/h"].map(|rate| setup_of(&WORDS.replace("17/h", rate), 1, true).run());
    assert_passes(&long);
    assert!(long.flow.kernel_events * 10 < short.flow.kernel_events * 11);
    assert!(long.checkpoints.completed > 3 * short.checkpoints.completed);
}

#[test]
fn skipped_checkpoints_take_as_long_as_empty_ones() {
    let [fast, full] = [true, false]
        .map(|skips| setup_of(WORDS, 1, skips).run().checkpoints.duration.p50.as_nanos());
    assert!(fast.abs_diff(full) * 4 < full, "{fast} ns instead of {full}");
}

#[test]
fn a_long_sample_skips_despite_losses_and_says_so() {
    let mut setup = setup_of(&format!("{WORDS}network.loss = '1%'"), 1, true);
    Arc::make_mut(&mut setup.scenario).pace.recorded = Span::hours(2);
    let quiet = setup.run().quiet;
    assert!(!quiet.is_empty() && quiet.omits_lost_heartbeats);
}

#[test]
#[ignore = "slow: a few seconds"]
fn medium_a_worker_that_has_left_keeps_no_new_leader_from_being_quiet() {
    let text = "name = 'job'
        topology.name = 'word-count'
        cluster = { workers = 2, coordinators = 1 }
        input = { rate = '4/h', words = { count = 4, vocabulary = 3 } }
        operation = [{ at = '20%', leave.who = 'supervisor-2' }]
        fault = [{ at = '21%', crash = { who = 'leader', down = '100ms' } }]";
    assert!(skipped_percent(&setup_of(text, 1, true).run()) >= 70);
}

#[test]
fn a_network_that_loses_heartbeats_is_never_quiet() {
    let text = WORDS.replace("= 8", "= 3") + "network.loss = '1%'";
    assert!(setup_of(&text, 1, true).run().quiet.is_empty());
}

/// Slows the input of a job from records per second to records per hour, and cuts it short.
fn stretched(job: &GeneratedJob) -> String {
    const LENGTH: &str = "for = '20min'";
    let stretch = |line: &str| match line.split_once("rate = '") {
        _ if line.starts_with("input.burst") || line.starts_with("input.for") => String::new(),
        Some((table, _)) if table.contains('{') => line.replace("/s'", &format!("/h', {LENGTH}")),
        Some((table, _)) => line.replace("/s'", &format!("/h'\n{table}{LENGTH}")),
        None => line.replace("input.rate=30/s", "input.rate=4/min"),
    };
    Vec::from_iter(job.text().replace(", for = '6s' }\n", " }\n").lines().map(stretch)).join("\n")
}

/// Asserts that each sink of the `fast` run matches whatever all `full` runs agree on: the table,
/// or else its distinct rows. If they agree on neither, any run may lack rows that all others have,
/// but the fast run must not lack more of them than some full run does.
fn assert_only_random_rows_differ(fast: &RunOutcome, full: &[RunOutcome]) {
    for (index, sink) in fast.rows.iter().enumerate() {
        let tables = Vec::from_iter(full.iter().map(|run| run.rows[index].counts()));
        let (found, first) = (sink.counts(), &tables[0]);
        let is_right = if tables.iter().all(|table| table == first) {
            found == *first
        } else if tables.iter().all(|table| table.keys().eq(first.keys())) {
            found.keys().eq(first.keys())
        } else {
            let all = Vec::from_iter(tables.iter().chain([&found]));
            let lacks_alone = |run: usize| {
                let rows = all[(run + 1) % all.len()].keys();
                let missing = rows.filter(|row| !all[run].contains_key(*row));
                let lacking =
                    missing.map(|row| all.iter().filter(|table| !table.contains_key(row)).count());
                lacking.filter(|runs| *runs == 1).count()
            };
            (0..tables.len()).any(|run| lacks_alone(tables.len()) <= lacks_alone(run))
        };
        assert!(is_right, "seed {}, {}: {found:?} instead of {first:?}", fast.seed, sink.sink);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn stretched_generated_jobs_have_the_same_results() {
    let (mut jobs, mut skipping, mut equal) = (0, 0, 0);
    for seed in range_from_env("QUIET_JOBS", 0..30) {
        let text = stretched(&GeneratedJob::draw_among(seed, &|_| true));
        // These clusters are never idle and healthy.
        if ["chaos", "clients", "queries.", "network.loss"].iter().any(|key| text.contains(key)) {
            continue;
        }
        let (fast, start) =
            (setup_of(&text, seed, true).run(), Run::new(setup_of(&text, seed, false)));
        jobs += 1;
        if fast.quiet.is_empty() {
            continue;
        }
        // A skip changes later random delays, as a fork of the full run does.
        let mut full = vec![start.clone().finish()];
        equal += u64::from(results(&fast) == results(&full[0]));
        let differs = |part: usize, full: &[RunOutcome]| {
            full.iter().all(|run| results(run)[part] != results(&fast)[part])
        };
        while full.len() <= 8 && (0..3).any(|part| differs(part, &full)) {
            full.push(start.fork(full.len() as u64).finish());
        }
        println!("seed {seed}: {} % skipped, {} full runs", skipped_percent(&fast), full.len());
        assert!(!differs(0, &full), "seed {seed}: {:?}\n{text}", fast.findings);
        assert!(!differs(1, &full), "seed {seed}: {} restarts\n{text}", fast.restarts.len());
        if differs(2, &full) {
            assert_only_random_rows_differ(&fast, &full);
        }
        skipping += u64::from(skipped_percent(&fast) >= 20);
    }
    assert!(
        skipping * 2 > jobs && equal * 2 > jobs,
        "of {jobs}, {skipping} skip, {equal} are equal"
    );
}
